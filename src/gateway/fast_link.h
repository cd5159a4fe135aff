/* The fast tier on Redis, for clients without the SDK. The router sends requests for fast locks to
 * this object instead of a node, so calls and streams handle both tiers alike. It decides nothing
 * about locks: it carries out the effects of fast_sessions.h, at the end of each turn. */
#ifndef FL_GATEWAY_FAST_LINK_H
#define FL_GATEWAY_FAST_LINK_H

#include "base/arena.h"
#include "fast/fast.h"
#include "gateway/fast/fast_sessions.h"
#include "gateway/strict.h"
#include "lock.pb-c.h"

struct fl_fast_link;
struct fl_gateway;

/* On failure `why` (256 bytes) has the reason. */
int fl_fast_link_new(struct fl_gateway *gateway, const struct fl_fast_config *config,
                     struct fl_fast_link **ret_link, char *why);
/* Releases no lock (K1). The loop must run once more, but the gateway is not used any more. */
void fl_fast_link_free(struct fl_fast_link *link);

/* Takes a request's frame from the router; copies it. The answer goes to fl_router_answer(), never
 * during this call. */
void fl_fast_link_send(struct fl_fast_link *link, const void *data, size_t len);
/* Adds the time to the event. No effect is carried out during this call. */
void fl_fast_link_step(struct fl_fast_link *link, struct fl_fast_event event);
/* For the leader's answer to a heartbeat or resume. True: beat->done follows, unless
 * fl_fast_beat_deinit() comes first. False: the session has no fast locks. */
bool fl_fast_link_await_round(struct fl_fast_link *link, struct fl_fast_beat *beat,
                              const struct fl_reply *reply);
struct fl_fast_sessions *fl_fast_link_sessions(const struct fl_fast_link *link);

/* Stores the gateway's strict prefixes in Redis, and its tag. */
void fl_fast_link_store_prefixes(struct fl_fast_link *link);
/* Writes what must be equal on all gateways. False: Redis has not said yet whether it is a cluster,
 * whose nodes may have any names. */
bool fl_fast_link_setting(const struct fl_fast_link *link, char text[FL_REDIS_SETTING_MAX + 1]);
/* The servers at loopback addresses, as `local_servers` in protocol/message.h. 0: there is no such
 * address, or one of these servers is not ready. */
uint64_t fl_fast_link_local_servers(const struct fl_fast_link *link);
/* Tells a client how to reach the servers directly. */
void fl_fast_link_announce(const struct fl_fast_link *link, struct fl_arena *arena,
                           Fencelock__V1__GetFastTierResponse *response);
/* Borrowed until the next call. */
const struct fl_fast_counts *fl_fast_link_counts(struct fl_fast_link *link);
/* Like fl_fast_server(). */
bool fl_fast_link_server(const struct fl_fast_link *link, size_t nth,
                         struct fl_fast_server *ret_server);
/* Call regularly: logs which servers fail, and when they work again. */
void fl_fast_link_tick(struct fl_fast_link *link, uint64_t now_ms);

#endif
