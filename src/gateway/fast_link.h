/* The fast tier on Redis, for clients without the SDK. The router sends requests for fast locks to
 * this object instead of a node, so calls and streams handle both tiers alike.
 *
 *   K1  A lock belongs to a session of the cluster: the gateway asks the leader once for the
 *       session, and the leader reports its end. Then all locks of the session here are released.
 *   K2  A Redis key lives longer than the client relies on its lock, even if this gateway dies:
 *       each renewal sets two session TTLs. Each heartbeat promises the client one TTL, so a lock
 *       whose key has less left is reported as lost, and its key stays for that time.
 *   K3  The gateway that acquired a lock keeps it. When the session is resumed at another gateway,
 *       the client does not see the lock there, and it is released once its stream here has ended.
 *       A client that still uses this stream keeps the lock: the other gateway was outdated (G10).
 *       The leader may miss a move, so a stream's locks also end after a TTL without a stream here.
 *   K4  The client is notified of a lost lock: when the key is gone or has another owner, when
 *       Redis does not answer in time, when the name now allows only strict locks, and when this
 *       gateway stops.
 *   K5  The leader does not see these requests, so the gateway authorizes them: by the cluster's
 *       access rules (calls.c), and by the session's owner that the leader reported.
 *   K6  Quotas count only the locks at this gateway.
 *   K7  The clean-up of a failed attempt does not delete the key of its retry. Each attempt of a
 *       stream has a number of its own in Redis. Unary calls of one request share a key, and so a
 *       grant: only a release, or the end or move of the session, deletes it. Else it expires. */
#ifndef FL_GATEWAY_FAST_LINK_H
#define FL_GATEWAY_FAST_LINK_H

#include "base/arena.h"
#include "fast/fast.h"
#include "gateway/strict.h"
#include "lock.pb-c.h"
#include "node/quotas.h"
#include "protocol/message.h"

struct fl_fast_link;
struct fl_gateway;

/* On failure `why` (256 bytes) has the reason. */
int fl_fast_link_new(struct fl_gateway *gateway, const struct fl_fast_config *config,
                     struct fl_fast_link **ret_link, char *why);
/* Notifies all holders of lost locks (K4), and releases the locks. */
void fl_fast_link_stop(struct fl_fast_link *link);
/* Releases the remaining locks in the background, so the loop must continue. Does not use the
 * gateway any more. */
void fl_fast_link_free(struct fl_fast_link *link);

/* Takes a request's frame from the router; copies it. The answer goes to fl_router_answer(), never
 * during this call. */
void fl_fast_link_send(struct fl_fast_link *link, const void *data, size_t len);
/* Sets the names that allow only strict locks. */
void fl_fast_link_set_strict(struct fl_fast_link *link, const struct fl_strict *strict);
void fl_fast_link_set_quotas(struct fl_fast_link *link, const struct fl_quotas *quotas);
/* Adds the session's fast locks and waits to a node's reply. Allocates the list in the arena; its
 * strings are borrowed. */
void fl_fast_link_add_locks(const struct fl_fast_link *link, struct fl_arena *arena,
                            struct fl_session_reply *reply);

/* Tells a client how to reach the servers directly. */
void fl_fast_link_announce(const struct fl_fast_link *link, struct fl_arena *arena,
                           Fencelock__V1__GetFastTierResponse *response);
const struct fl_fast_counts *fl_fast_link_counts(const struct fl_fast_link *link);
/* Like fl_fast_server(). */
bool fl_fast_link_server(const struct fl_fast_link *link, size_t nth,
                         struct fl_fast_server *ret_server);
/* Call regularly: logs which servers fail, and when they work again. */
void fl_fast_link_tick(struct fl_fast_link *link, uint64_t now_ms);

#endif
