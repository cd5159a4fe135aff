/* The fast tier on Redis, for one event loop: locks that take about a millisecond, but that can
 * have two holders after a failover of Redis (docs/guide/fast-tier.md). Used by libfencelock and
 * the gateway.
 *
 *     struct fl_fast *fast;
 *     fl_fast_new(loop, &(struct fl_fast_config){.servers = "10.0.0.1:6379,10.0.0.2:6379"}, &fast,
 *                 why);
 *     hold->fast = (struct fl_fast_hold){.name = "thumbnail/17", .owner = "s_7f2c91", .request = 1,
 *                                        .client = "resizer", .ttl_ms = 10000, .timeout_ms = 5000,
 *                                        .handler = &handler};
 *     fl_fast_acquire(fast, &hold->fast);      ->  handler.on_acquired(), code 0
 *     fl_fast_release(fast, &hold->fast);      ->  handler.on_released(), handler.on_done()
 *
 * A hold is embedded in the caller's data, and must exist until on_done (see fast/tier.h for the
 * struct and its callbacks). It is renewed in the background, every third of its ttl, until it is
 * released or lost. A request is identified by its owner and number: a repeated one, also from
 * another process, gets the same grant.
 *
 * Call all functions on the loop's thread. All but fl_fast_free() and fl_fast_configure() may be
 * called from callbacks. Connections are opened when they are needed. */
#ifndef FL_FAST_FAST_H
#define FL_FAST_FAST_H

#include "fast/config.h"
#include "fast/tier.h"
#include "net/loop.h"

struct fl_fast;

/* Copies the configuration, except for `tls`. FL_E_INVALID: see `why` (256 bytes). FL_E_NOMEM. */
int fl_fast_new(struct fl_loop *loop, const struct fl_fast_config *config,
                struct fl_fast **ret_fast, char *why);
/* Continues with other servers or keys, if `config` has others. Waits go there, and held locks are
 * renewed there at once, or lost. Errors as for fl_fast_new(). */
int fl_fast_configure(struct fl_fast *fast, const struct fl_fast_config *config, char *why);
/* Releases all locks, for at most `wait_ms`, and frees `fast`. Calls on_done for each hold, and
 * then `on_freed`, which may be NULL. The loop must run until then. */
void fl_fast_free(struct fl_fast *fast, unsigned wait_ms, void (*on_freed)(void *ctx), void *ctx);

/* Reserves names with these prefixes ("invoice/,payout/"; "": none) for the strict tier. Refuses
 * requests for them, and gives up their holds and waits. For gateways: also stores the list on the
 * servers, which then refuse clients that do not know it. FL_E_NOMEM: nothing has changed. */
int fl_fast_enforce_strict_prefixes(struct fl_fast *fast, const char *prefixes);
/* The same without storing the list. For clients. NULL: all names. */
int fl_fast_set_strict_prefixes(struct fl_fast *fast, const char *prefixes);

/* Calls on_acquired later, unless it returns FL_E_CONFLICT (the name is reserved for the strict
 * tier), FL_E_NOMEM or FL_E_CLOSED. */
int fl_fast_acquire(struct fl_fast *fast, struct fl_fast_hold *hold);
/* For a hold that is held or being released. Calls on_released. */
void fl_fast_release(struct fl_fast *fast, struct fl_fast_hold *hold);
/* Releases a grant that another process of the same owner got. Set `name`, `owner` and `token`, or
 * `request` if the token is unknown. Calls on_released later, unless it returns FL_E_NOMEM or
 * FL_E_CLOSED. */
int fl_fast_release_by_token(struct fl_fast *fast, struct fl_fast_hold *hold);
/* Gets the holder of hold->name, and the waiters in hold->shown. Calls on_acquired with FL_E_HELD
 * and the holder, or with FL_E_NOT_FOUND; then on_done. FL_E_NOMEM, FL_E_CLOSED: no callbacks. */
int fl_fast_look(struct fl_fast *fast, struct fl_fast_hold *hold);
/* Returns the client of the nth waiter, borrowed from `waiters`. */
struct fl_str fl_fast_waiter(const struct fl_fast_waiters *waiters, size_t nth,
                             uint64_t *ret_waiting_for_ms);
/* Lists locks with the prefix hold->name, starting at hold->scan. Calls on_scanned with one page,
 * or on_acquired with an error; then on_done. FL_E_INVALID (invalid hold->scan), FL_E_NOMEM,
 * FL_E_CLOSED: no callbacks. */
int fl_fast_scan(struct fl_fast *fast, struct fl_fast_hold *hold);
/* Returns the name of the nth lock of a page, and its holder. Both are borrowed from the page. */
struct fl_str fl_fast_page_lock(const struct fl_fast_page *page, size_t nth,
                                struct fl_fast_holder *ret_holder);
/* For gateways: one command whose key is neither renewed nor deleted afterwards. Calls on_acquired
 * once, then on_done. Errors as for fl_fast_acquire().
 *   FL_FAST_ERRAND_ACQUIRE  as fl_fast_acquire(); hold->sent_ms is the time of the granted attempt
 *   FL_FAST_ERRAND_RENEW    of `owner` and `token`. FL_E_NOT_FOUND, FL_E_HELD: the key is lost
 *   FL_FAST_ERRAND_LIST     the result is in hold->token, or on_scanned gets a page instead */
int fl_fast_errand(struct fl_fast *fast, struct fl_fast_hold *hold, enum fl_fast_kind kind);
/* Ends the wait of such an acquire with FL_E_CLOSED, unless Redis may have granted it already. */
void fl_fast_stop_wait(struct fl_fast *fast, struct fl_fast_hold *hold);
/* The nth entry of a session's list. Borrowed from the page. */
struct fl_str fl_fast_page_entry(const struct fl_fast_page *page, size_t nth);
/* Abandons a request: cancels a wait, or releases a grant. Only on_done is called. */
void fl_fast_forget(struct fl_fast *fast, struct fl_fast_hold *hold);

/* Whether the lock and the list at this place are on one server. */
bool fl_fast_is_beside(const struct fl_fast *fast, const char *name, uint64_t place);
const struct fl_fast_counts *fl_fast_counts(const struct fl_fast *fast);
/* The nth server. False: no more servers. With fl_fast_enforce_strict_prefixes() all are connected.
 */
bool fl_fast_server(const struct fl_fast *fast, size_t nth, struct fl_fast_server *ret_server);
/* The server of a hold, until its on_done. */
struct fl_fast_server fl_fast_server_of(const struct fl_fast *fast,
                                        const struct fl_fast_hold *hold);
/* Which Sentinels were passed over since the last call, and why. False: none. */
bool fl_fast_take_warning(struct fl_fast *fast, char ret_text[FL_FAST_WHY_BYTES]);
/* Borrowed until fl_fast_configure(). */
const struct fl_fast_config *fl_fast_config_of(const struct fl_fast *fast);
/* As far as it is known yet. */
bool fl_fast_is_cluster(const struct fl_fast *fast);
/* No lock is held or requested. */
bool fl_fast_is_idle(const struct fl_fast *fast);

#endif
