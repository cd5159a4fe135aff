/* Shared by the files that implement tier.h. */
#ifndef FL_FAST_TIER_INTERNAL_H
#define FL_FAST_TIER_INTERNAL_H

#include "base/alloc.h"
#include "fast/faults.h"
#include "fast/tier.h"

#define REFUSAL_BYTES 400

/* The requests of this process that wait for a lock, and share its subscriptions. */
struct fl_fast_queue {
    struct fl_list chain, link; /* by name; of the shard */
    struct fl_list waiters;     /* of fl_fast_hold.queue */
    unsigned shard;
    uint64_t hash;
    bool hears_releases; /* it has subscribed to FL_FAST_RELEASES, too */
    char name[];
};

static inline bool is_errand(const struct fl_fast_hold *hold)
{
    return hold->kind >= FL_FAST_ERRAND_ACQUIRE;
}

static inline bool takes_lock(const struct fl_fast_hold *hold)
{
    return hold->kind == FL_FAST_KIND_LOCK || hold->kind == FL_FAST_ERRAND_ACQUIRE;
}

static inline struct fl_fast_hold *hold_of(struct fl_list *link)
{
    return FL_CONTAINER_OF(link, struct fl_fast_hold, place_link);
}

static inline struct fl_tier_shard *state_of(struct fl_tier *tier, const struct fl_fast_hold *hold)
{
    return &tier->states[hold->shard];
}

static inline unsigned bucket_of(const struct fl_tier *tier, const struct fl_fast_hold *hold)
{
    return hold->list.place != 0 ? fl_fast_bucket_at(tier->shards, hold->list.place)
                                 : fl_fast_bucket_of(tier->shards, fl_str_from(hold->name));
}

/* Differs from hold->shard only after ASK, and while a response is due. */
static inline unsigned owner_of(const struct fl_tier *tier, const struct fl_fast_hold *hold)
{
    return tier->shards->owners[hold->bucket];
}

static inline void move_to(struct fl_list *list, struct fl_fast_hold *hold,
                           enum fl_fast_place place)
{
    fl_list_move(list, &hold->place_link);
    hold->place = place;
}

static inline struct fl_fast_hold *first_waiter(const struct fl_fast_queue *queue)
{
    return FL_CONTAINER_OF(queue->waiters.next, struct fl_fast_hold, queue);
}

static inline uint64_t min_u64(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static inline uint64_t max_u64(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

/* --- tier.c --- */

/* FL_E_CLOSED, FL_E_NOMEM. */
int fl_tier__begin_request(struct fl_tier *tier, struct fl_fast_hold *hold, unsigned bucket,
                           uint64_t now_ms);

/* --- tier_errands.c --- */

void fl_tier__end_errand(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t result);

/* --- tier_holds.c --- */

/* Calls `act` for each hold in `list` that `is_meant` selects. Callbacks may change the list. */
void fl_tier__act_on(struct fl_tier *tier, struct fl_list *list,
                     bool (*is_meant)(const struct fl_tier *tier, const struct fl_fast_hold *hold),
                     void (*act)(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t now_ms),
                     uint64_t now_ms);
/* Updates the timer. Call it after each change. */
void fl_tier__plan(struct fl_tier *tier, struct fl_fast_hold *hold);
void fl_tier__send_now(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t now_ms);
void fl_tier__send_command(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t now_ms);
/* Schedules the next command. No effect while a command is in progress. */
void fl_tier__schedule_command(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t at_ms);
int fl_tier__begin(struct fl_tier *tier, struct fl_fast_hold *hold, unsigned bucket,
                   enum fl_fast_state state);
/* The caller must call on_done. */
void fl_tier__detach(struct fl_tier *tier, struct fl_fast_hold *hold);
void fl_tier__finish(struct fl_tier *tier, struct fl_fast_hold *hold);
/* Releases the lock without reporting the result. Gives up after one ttl, when the key has expired.
 */
void fl_tier__release_quietly(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t now_ms);
/* Ends a wait. Returns whether the hold has ended: then the caller must call on_done. */
bool fl_tier__abandon(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t now_ms);
void fl_tier__refuse(struct fl_tier *tier, struct fl_fast_hold *hold, const struct fl_fast_why *why,
                     uint64_t now_ms);
void fl_tier__refuse_as(struct fl_tier *tier, struct fl_fast_hold *hold, int code, const char *text,
                        uint64_t now_ms);
/* Ends a hold or a wait, because the name is now reserved for the strict tier. */
void fl_tier__revoke(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t now_ms);
/* Counts a request that fails with the last error of its shard, and describes the error. */
void fl_tier__note_refusal(struct fl_tier *tier, const struct fl_fast_hold *hold,
                           char text[REFUSAL_BYTES]);
void fl_tier__refuse_for_fault(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t now_ms);

/* --- tier_renewals.c --- */

/* For an idle hold whose grant or renewal has succeeded. */
void fl_tier__schedule_renewal(struct fl_tier *tier, struct fl_fast_hold *hold);
/* For a hold that stops being idle, or ends. */
void fl_tier__unlist_renewal(struct fl_tier *tier, struct fl_fast_hold *hold);
/* Renews the hold, and others with it (X3). */
void fl_tier__renew(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t now_ms);
/* When locks must be renewed before their timers; UINT64_MAX: no need. */
uint64_t fl_tier__early_renewal_ms(const struct fl_tier *tier);
/* Call it after the timers, which end the expired leases. */
void fl_tier__renew_early(struct fl_tier *tier, uint64_t now_ms);

/* --- tier_queues.c --- */

/* Joins the waiters of this process, or stays there, and plans the next attempt. FL_E_NOMEM. */
int fl_tier__stay_in_queue(struct fl_tier *tier, struct fl_fast_hold *hold,
                           const struct fl_fast_reply *refusal, uint64_t now_ms);
/* Leaves the waiters of this process. The place on the server stays. */
void fl_tier__leave_queue(struct fl_tier *tier, struct fl_fast_hold *hold);
/* See fl_tier_wake(). */
void fl_tier__wake_queue(struct fl_tier *tier, struct fl_str name, struct fl_str waiter,
                         uint64_t now_ms);
/* Subscribes to all channels of the queue, or unsubscribes. */
void fl_tier__listen_for(struct fl_tier *tier, const struct fl_fast_queue *queue, bool is_on);
/* Subscribes at the shard that has the lock now. */
void fl_tier__reroute_queue(struct fl_tier *tier, struct fl_fast_queue *queue);

/* --- tier_conns.c --- */

void fl_tier__reconnect(struct fl_tier *tier, unsigned shard, const char *why, uint64_t now_ms);
void fl_tier__tick_conns(struct fl_tier *tier, uint64_t now_ms);
uint64_t fl_tier__next_conn_ms(const struct fl_tier *tier);
void fl_tier__note_cause(struct fl_tier_shard *shard, enum fl_fast_cause cause, const char *detail);

/* --- tier_strict.c --- */

bool fl_tier__is_strict(const struct fl_tier *tier, const struct fl_fast_hold *hold);
void fl_tier__stop_guards(struct fl_tier *tier);
/* FL_E_NOMEM. */
int fl_tier__start_guards(struct fl_tier *tier, uint64_t now_ms);
void fl_tier__guard_stored(struct fl_tier *tier, struct fl_fast_hold *guard, uint64_t now_ms);

/* --- tier_routes.c --- */

/* One for each of `shards`, including future ones. NULL: out of memory. */
struct fl_tier_shard *fl_tier__new_states(const struct fl_fast_shards *shards);
/* Makes the hold an idle one of the shard that has its bucket. */
void fl_tier__return_to_owner(struct fl_tier *tier, struct fl_fast_hold *hold);
/* Passes on the holds of a list of `shard` that belong to another shard now. */
void fl_tier__reroute_holds(struct fl_tier *tier, unsigned shard, struct fl_list *holds,
                            uint64_t now_ms);
/* Follows MOVED or ASK. False: the nodes disagree, so the caller must wait. */
bool fl_tier__redirect(struct fl_tier *tier, struct fl_fast_hold *hold,
                       const struct fl_fast_reply *reply, uint64_t now_ms);
/* When to request the slots; UINT64_MAX: not needed. */
uint64_t fl_tier__slots_due_ms(const struct fl_tier *tier);
void fl_tier__tick_slots(struct fl_tier *tier, uint64_t now_ms);

#endif
