/* The internals of the lock state machine, shared by the files of this folder and their tests.
 *
 * Records are addressed by 32-bit handles (core/index/slab.h). Most names are held exclusively by
 * one session. They need a lock record, the text of the name and a claim. Names that are contended,
 * shared, counted or closed need a lock_queue too, and claims that are more than a plain lock an
 * extra. */
#ifndef FL_CORE_INTERNAL_H
#define FL_CORE_INTERNAL_H

#include "base/alloc.h"
#include "base/hash.h"
#include "base/heap.h"
#include "base/list.h"
#include "base/map.h"
#include "core/index/handle_set.h"
#include "core/index/order.h"
#include "core/index/slab.h"
#include "core/machine.h"
#include "placement/placement.h"

typedef uint32_t fl_handle; /* 0: none */

#define SESSION_PLACE_MAX (UINT32_MAX >> 1)

/* The highest log time of a claim: five hundred years. */
#define SINCE_MS_MAX (UINT64_MAX >> 20)

/* A request that holds or waits. */
struct claim {
    uint64_t request_id;
    union {
        fl_token token;  /* hold; of a set: see set.c */
        struct due *due; /* wait: its deadline; owned */
    };
    uint64_t since_ms : 44; /* log time */
    uint64_t has_call : 1;  /* call.c; without a call, none can cancel it */
    uint64_t mode : 2;
    uint64_t is_wait : 1;
    uint64_t has_extra : 1;
    fl_handle lock;
    uint32_t session : 31;    /* index in machine.sessions */
    uint32_t is_stand_in : 1; /* terms.replaces_fast */
    /* Circular lists: the head's `prev` is the last element. A session has one list of holds and
     * one of waits, and a name has one of holders and one of waiters. They are in order of tokens,
     * or of `seq`. */
    fl_handle session_prev, session_next;
    fl_handle lock_prev, lock_next;
};

/* What a claim waits for, or what a hold or block has. Other modes than counted: ONE_PERMIT. */
struct permits {
    uint32_t n;
    uint32_t n_ranges; /* of slots; 0: it waits, is reserved, or is of level 1 */
    uint32_t limit;    /* of its request; 0: it waits, or is not counted */
    union {
        struct fl_slot_range only;
        struct fl_slot_range *ranges; /* several; owned */
    };
};
#define ONE_PERMIT ((struct permits){.n = 1})

struct extra {
    fl_handle claim;
    struct permits permits;
    uint64_t terms_hash;     /* recognises a repeated request; 0: name, mode and limit do */
    fl_token set_token;      /* of the holds of a set */
    uint64_t lost_name_hash; /* of a broken set; 0: several, or lost before format level 3 */
    struct fl_list reserved; /* of a waiting set: block.in_owner, in the order of names */
    uint32_t min_hold_ms;    /* of a hold */
    uint16_t value_len, parts_len;
    bool is_follower;    /* a hold of a set, but not its first: fl_claim_find() does not find it */
    bool waits_for_self; /* of a waiting set, for the names that it has not reached */
    bool is_broken;      /* an operator has released another name of its set */
    char bytes[];        /* the value; then, of a waiting set, all parts in byte order */
};

/* The session whose holds left blocks. It stays until the last of them ends. */
struct block_owner {
    struct fl_session_id id;
    struct fl_list blocks;
    struct client_usage *client_usage;
    uint8_t client_len;
    char client[];
};

struct block {
    struct fl_list in_lock, in_owner;
    struct fl_list in_machine; /* unless reserved */
    struct block_owner *owner; /* NULL: reserved */
    struct due *due;           /* owned; NULL: reserved */
    fl_token token;
    fl_handle self, lock;
    fl_handle wait; /* reserved: the claim of its set */
    struct permits permits;
    uint8_t kind, mode;
};

/* With the kind of its owner. */
enum due_kind {
    DUE_WAIT,    /* a claim */
    DUE_CLOSING, /* a lock */
    DUE_BLOCK,
    DUE_LEASE,    /* the place of a session */
    DUE_DETACHED, /* the same */
};

/* An event at a log time. */
struct due {
    struct fl_heap_node node; /* by log time */
    fl_handle owner;
    uint32_t min_hold_ms; /* of a wait: applies after its grant */
    uint32_t limit;       /* of a counted wait */
    enum due_kind kind;
    uint64_t seq; /* order of arrival, over all names */
};

struct lock {
    fl_handle holders; /* circular list of claims */
    fl_handle text;    /* in the slab for its length */
    uint32_t leaf;     /* order.c */
    fl_handle queue;
    uint16_t name_len;
};

/* For names that are contended, shared, counted, or closed. */
struct lock_queue {
    fl_handle waiters; /* circular list of claims */
    uint32_t n_holders, n_waiters;
    uint32_t limit;        /* counted: that of the name's first request (limit.c); else 0 */
    struct due *closing;   /* unfinished work, or a lock-delay of level 1; owned; NULL: open */
    struct fl_list blocks; /* oldest first */
    uint32_t n_blocks;
    uint32_t n_surplus;                /* the permits of holders and blocks beyond one each */
    fl_handle newest;                  /* the waiter with newest_only */
    struct slots *slots;               /* owned; may be NULL */
    struct other_limits *other_limits; /* owned; NULL: all holders and blocks have `limit` */
};

/* A further call for a request that holds or waits. */
struct further_call {
    uint64_t request_id;
    fl_call_id call_id;
};

/* A finished request, remembered for late retries. */
struct finished {
    uint64_t request_id;
    uint64_t name_hash; /* 0: cancelled before it arrived; with mode 0: the hash of its terms */
    fl_token token;     /* of its grant; 0: none */
    uint32_t limit;
    uint8_t mode, answer; /* the enum fl_answer for a retry */
    bool was_released;    /* ENDED because its own session released it */
    /* Only late copies of this call get the answer. A request that was not granted, or whose grant
     * reached no client, can be repeated in another call. 0: every call gets the answer. */
    fl_call_id call_id;
};

/* The combined usage of a client's live sessions (usage.c). */
struct client_usage {
    struct fl_usage usage;
    uint32_t n_users; /* sessions, leases and owners of blocks */
    uint32_t n_leases;
    uint64_t charged_bytes; /* the sum over its sessions */
    bool is_proven;         /* an authenticated identity; otherwise a self-declared client name */
    uint8_t name_len;
    char name[];
};

/* The usage of the names under one prefix. */
struct prefix_usage {
    struct fl_usage usage;
    uint8_t prefix_len;
    char prefix[FL_USAGE_PREFIX_BYTES_MAX];
};

struct session {
    struct fl_session_id id;
    uint32_t place; /* index in machine.sessions */
    char *client;   /* owned, not terminated; followed by the owner, or by the caller */
    uint8_t client_len, owner_len, caller_len; /* only a session without an owner has a caller */
    bool is_dead, is_lease;
    uint8_t cause; /* why it died */
    uint32_t ttl_ms, lock_delay_ms, silence_ms;
    uint64_t opened_ms;
    uint64_t mark, list_place;
    fl_handle holds, waits; /* circular lists */
    uint32_t n_holds, n_waits;
    uint32_t n_promised;               /* further names of its waiting sets */
    struct due *due;                   /* of a lease: it runs out, or is forgotten; owned */
    struct due *detached;              /* of a lease without a call (I14); owned; may be NULL */
    struct client_usage *client_usage; /* NULL: dead */
    uint64_t charged_bytes;            /* see fl_usage_charge() */
    struct fl_list in_list;            /* live or dead */
    /* A ring of the last FL_REQUESTS_REMEMBERED; grows when needed. */
    struct finished *finished; /* owned */
    uint32_t finished_capacity, n_finished,
        finished_at;              /* `at`: the oldest, when the ring is full */
    uint64_t finished_id_max;     /* no request in the ring has a higher ID */
    struct further_call *further; /* owned */
    uint32_t n_further, further_capacity;
};

#define TEXT_CLASSES (FL_NAME_MAX / 4)

struct fl_machine {
    uint64_t index, now_ms, digest, grants;
    fl_token token;
    uint64_t next_seq;
    uint16_t level; /* the highest level of all applied entries; snapshots use it */

    struct fl_slab locks, claims, queues, blocks, calls;
    struct fl_slab texts[TEXT_CLASSES]; /* by (length + 3) / 4 - 1 */
    struct fl_handle_set by_name, by_request, calls_by_claim;
    struct fl_handle_set by_token; /* holds of shared and counted names, and of sets */
    struct order order;
    struct fl_heap due;
    struct fl_map extras, block_owners;
    struct fl_list owned_blocks; /* by arrival */
    struct fl_list *next_block;  /* the one that the digest reads next, or the head of the list */
    struct fl_list slot_tables, limit_tables;
    struct fl_hash_key hash_key;

    struct session **sessions; /* by place; NULL: unused */
    uint32_t sessions_capacity, n_places, free_places;
    uint32_t *free_place;     /* stack */
    struct fl_map by_session; /* live sessions */
    struct fl_list live;      /* in the order in which the digest reads them */
    struct fl_list dead;      /* with holds or waits left, in order of death */
    fl_handle next_read;      /* the claim that the digest reads next; 0: a session */
    uint64_t n_sessions, n_holds, n_waits;
    uint64_t n_leases; /* among the sessions */
    uint32_t lease_max_ms;
    bool has_granted_lease;
    struct fl_rules *rules;                /* owned; NULL: none */
    struct fl_access *access;              /* owned; NULL: the cluster has no access document */
    struct fl_access_change access_change; /* not part of the state */
    struct {
        struct fl_placement *table; /* owned; NULL: none, and this cluster grants every name */
        struct fl_buf text;         /* the same, in canonical form */
        uint64_t hash;              /* of all this, for the digest */
        uint64_t instance;          /* the ID of this cluster */
        uint64_t version_min;       /* of the next table */
        int self;                   /* its index in the table; -1: it has no names */
    } placed;
    struct {
        uint64_t last_mark, changes;
        uint64_t n_stand_ins;
        struct fl_buf redis;
    } fast;
    struct fl_map client_usages;
    struct fl_predecessors predecessors;
    uint32_t longest_ttl_ms;
    uint32_t longest_session_ms; /* of those opened at level 3 */
    struct {
        struct prefix_usage *list; /* owned */
        unsigned n;
        bool is_counting; /* names after `counted` are not included yet */
        uint16_t counted_len;
        char counted[FL_NAME_MAX];
    } prefixes;
    size_t other_memory; /* of everything that is not in slabs */
    uint32_t work_per_entry, holder_scan_max;

    /* During an apply. */
    fl_machine_sink sink;
    void *sink_ctx;
    uint32_t sub, work_left;
    int32_t command;
    bool has_deferred; /* a command has made something due at once */
};

/* --- Access --- */

static inline struct lock *fl_lock_at(const struct fl_machine *m, fl_handle handle)
{
    return fl_slab_at(&m->locks, handle);
}

static inline struct claim *fl_claim_at(const struct fl_machine *m, fl_handle handle)
{
    return fl_slab_at(&m->claims, handle);
}

static inline struct lock_queue *fl_lock_queue_at(const struct fl_machine *m, fl_handle handle)
{
    return fl_slab_at(&m->queues, handle);
}

static inline struct lock_queue *fl_lock_queue(const struct fl_machine *m, const struct lock *lock)
{
    return lock->queue != 0 ? fl_lock_queue_at(m, lock->queue) : NULL;
}

static inline struct session *fl_claim_session(const struct fl_machine *m,
                                               const struct claim *claim)
{
    return m->sessions[claim->session];
}

/* The claim's session is dead; the claim still has to be removed, and its lock granted to
 * waiters. */
static inline bool fl_claim_is_dead(const struct fl_machine *m, const struct claim *claim)
{
    return fl_claim_session(m, claim)->is_dead;
}

/* Counts work that cannot be split against the entry's limit. */
static inline void fl_machine_spend(struct fl_machine *m, uint32_t work)
{
    m->work_left -= work < m->work_left ? work : m->work_left;
}

/* The order of a session's claims: holds by token, then waits by arrival. */
#define FL_RANK_WAITS (UINT64_C(1) << 63)

static inline uint64_t fl_claim_rank(const struct claim *claim)
{
    return claim->is_wait ? claim->due->seq | FL_RANK_WAITS : claim->token;
}

/* --- Extras (extra.c) --- */

struct extra *fl_extra__find(const struct fl_machine *m, fl_handle claim);
/* NULL: a plain claim. */
static inline struct extra *fl_extra(const struct fl_machine *m, fl_handle claim)
{
    return fl_claim_at(m, claim)->has_extra ? fl_extra__find(m, claim) : NULL;
}
struct extra *fl_extra_add(struct fl_machine *m, fl_handle claim, struct fl_str value,
                           struct fl_str parts);
struct extra *fl_extra_need(struct fl_machine *m, fl_handle claim);
/* The caller frees it. */
struct extra *fl_extra_take(struct fl_machine *m, fl_handle claim);
/* These accept NULL. */
struct fl_str fl_extra_value(const struct extra *extra);
struct fl_str fl_extra_parts(const struct extra *extra);
void fl_extras_deinit(struct fl_machine *m);

static inline bool fl_claim_is_of_set(const struct fl_machine *m, fl_handle claim)
{
    const struct extra *extra = fl_extra(m, claim);

    return extra != NULL && (extra->set_token != 0 || extra->parts_len != 0);
}

static inline uint32_t fl_claim_permits(const struct fl_machine *m, fl_handle claim)
{
    const struct extra *extra = fl_extra(m, claim);

    return extra != NULL ? extra->permits.n : 1;
}

/* The token that its holder knows; 0: it waits. */
static inline fl_token fl_claim_token(const struct fl_machine *m, fl_handle handle)
{
    const struct claim *claim = fl_claim_at(m, handle);
    const struct extra *extra = fl_extra(m, handle);

    if (claim->is_wait)
        return 0;
    return extra != NULL && extra->set_token != 0 ? extra->set_token : claim->token;
}

/* --- Names (name.c) --- */

struct fl_str fl_name_of(const struct fl_machine *m, const struct lock *lock);
fl_handle fl_name_find(const struct fl_machine *m, struct fl_str name);
fl_handle fl_name_add(struct fl_machine *m, struct fl_str name);
/* For loading, in the order of names: `last` is the previous one, or 0. fl_name_find() finds the
 * names only after fl_names_restored(). */
fl_handle fl_name_restore(struct fl_machine *m, struct fl_str name, fl_handle last);
void fl_names_restored(struct fl_machine *m);
/* Deletes the lock when it has no holder, no waiter and no lock-delay (I5). */
void fl_name_drop_if_idle(struct fl_machine *m, fl_handle lock);
struct lock_queue *fl_name_need_queue(struct fl_machine *m, fl_handle lock);
/* The same on every replica, unlike the hash of the name table. */
uint64_t fl_name_stable_hash(struct fl_str name);
void fl_names_init(struct fl_machine *m);
void fl_names_deinit(struct fl_machine *m);

/* --- Claims (claim.c) --- */

enum ring { IN_SESSION, IN_LOCK };
/* The next claim in the circular list, or 0 at the end. */
fl_handle fl_ring_next(const struct fl_machine *m, enum ring ring, fl_handle head, fl_handle claim);

fl_handle fl_claim_find(const struct fl_machine *m, const struct session *session,
                        uint64_t request_id);
/* The hold in `by_token` with that token, or 0. */
fl_handle fl_claim_by_token(const struct fl_machine *m, fl_token token);
fl_handle fl_claim_hold(struct fl_machine *m, struct session *session, uint64_t request_id,
                        fl_handle lock, enum fl_mode mode);
fl_handle fl_claim_wait(struct fl_machine *m, struct session *session, uint64_t request_id,
                        fl_handle lock, struct fl_part part, uint64_t deadline_ms);
/* Moves a wait to the end of another queue. */
void fl_claim_requeue(struct fl_machine *m, fl_handle claim, fl_handle lock, struct fl_part part);
/* Gives a new wait the place of an older one in the same queue, which the caller then ends. */
void fl_claim_take_place(struct fl_machine *m, fl_handle claim, fl_handle older);
/* Makes a new hold part of a set. */
void fl_claim_join_set(struct fl_machine *m, fl_handle claim, fl_token token, bool follows);
/* The next hold of the same set; 0: none. */
fl_handle fl_claim_follower(const struct fl_machine *m, fl_handle claim);
/* What the claim asks of its name. */
struct fl_part fl_claim_part(const struct fl_machine *m, fl_handle claim);
/* What a repetition of its request must match: request_id, name_hash, mode and limit. */
struct finished fl_claim_request(const struct fl_machine *m, fl_handle claim);
/* Frees the claim, but its request goes on. */
void fl_claim_drop(struct fl_machine *m, fl_handle claim);
/* Turns a wait into a hold. */
void fl_claim_promote(struct fl_machine *m, fl_handle claim);
/* The session's next claim: holds, then waits; 0: none. */
fl_handle fl_claim_next(const struct fl_machine *m, fl_handle claim);
/* One of the calls that sent the request; its session has any further ones. 0: none. */
fl_call_id fl_claim_call(const struct fl_machine *m, const struct claim *claim);
void fl_claim_set_call(struct fl_machine *m, struct claim *claim, fl_call_id call_id);
void fl_claim_calls_init(struct fl_machine *m);
void fl_claim_calls_deinit(struct fl_machine *m);
/* Another call sent the same request. */
void fl_claim_add_call(struct fl_machine *m, struct claim *claim, fl_call_id call_id);
/* That call is cancelled. True: no other call needs the claim. */
bool fl_claim_drop_call(struct fl_machine *m, struct claim *claim, fl_call_id call_id);
/* Removes the claim from all lists and frees it. Remembers the request as finished with `answer`,
 * unless its session is dead. */
void fl_claim_end(struct fl_machine *m, fl_handle claim, enum fl_answer answer,
                  enum fl_cause cause);
struct due *fl_due_new(struct fl_machine *m, fl_handle owner, enum due_kind kind, uint64_t at_ms,
                       uint64_t seq);
void fl_due_free(struct fl_machine *m, struct due *due);
void fl_claims_init(struct fl_machine *m);
void fl_claims_deinit(struct fl_machine *m);
void fl_claim_make_stand_in(struct fl_machine *m, fl_handle claim);
/* For loading, without effects: adds a claim after those that hold or wait for its name. Then
 * fl_claim_join_session() adds it to its session, and fl_claims_restored() builds the indexes;
 * false: two claims are the same request. */
fl_handle fl_claim_restore(struct fl_machine *m, const struct claim *model, uint64_t deadline_ms,
                           uint64_t seq);
void fl_claim_join_session(struct fl_machine *m, fl_handle claim);
bool fl_claims_restored(struct fl_machine *m);

/* --- Granting locks (grant.c) --- */

enum fl_mode fl_lock_mode(const struct fl_machine *m, const struct lock *lock);
/* Whether a request can share the lock with its holders and blocks. */
bool fl_lock_has_room(const struct fl_machine *m, const struct lock *lock, struct fl_part part);
/* The same, and the lock is open. */
bool fl_lock_admits(const struct fl_machine *m, const struct lock *lock, struct fl_part part);
/* Whether the first waiter could hold the lock now. Never true between two entries. */
bool fl_lock_missed_grant(const struct fl_machine *m, const struct lock *lock);
/* Ends the holds of dead sessions, grants the lock to waiters that can have it, and deletes an idle
 * name. Stops when the entry's work limit is reached, and continues in the next entry. */
void fl_lock_grant_waiters(struct fl_machine *m, fl_handle lock);
/* The same after the present command: for changes that touch several names. */
void fl_lock_wake(struct fl_machine *m, fl_handle lock);
/* Gives a new hold its slots and minimum hold, and starts its lease. */
void fl_lock_begin_hold(struct fl_machine *m, fl_handle claim, struct fl_part part,
                        uint32_t min_hold_ms);
/* Ends a dead session's hold. The caller then calls fl_lock_grant_waiters(). */
void fl_lock_end_dead(struct fl_machine *m, fl_handle claim);
/* Grants the lock to no one before `until_ms`. The latest end applies. */
void fl_lock_close(struct fl_machine *m, fl_handle lock, uint64_t until_ms, uint64_t seq);
void fl_lock_close_for(struct fl_machine *m, fl_handle lock,
                       uint32_t ms); /* from now on; 0: no effect */
void fl_lock_open(struct fl_machine *m, fl_handle lock);

/* --- Requests (plan.c, acquire.c, release.c) --- */

/* The names of a request, in byte order. */
struct plan {
    unsigned n;
    unsigned first; /* those before it are reserved already */
    unsigned stop;  /* the first name that is busy, or the cause of a refusal; n: all are free */
    bool waits_for_self; /* a hold of the session in another mode is no conflict */
    struct fl_part parts[FL_TERMS_PARTS_MAX];
    fl_handle locks[FL_TERMS_PARTS_MAX]; /* 0: idle */
};

/* Sets `locks` and `stop`. Returns OK, or why the session cannot even wait for these names. `wait`:
 * its claim, whose turn has come; 0: it is new. */
enum fl_answer fl_plan_check(const struct fl_machine *m, const struct session *session,
                             struct plan *plan, fl_handle wait);
/* For a checked plan with a busy name: whether it would be granted now if only the limits were the
 * same. */
bool fl_plan_only_limits_differ(const struct fl_machine *m, const struct plan *plan);
/* Whether its names have different homes; then sets `stop`. */
bool fl_plan_is_split(const struct fl_machine *m, struct plan *plan);
/* Creates the lock of a part if need be. A name that nobody uses gets the part's limit. */
fl_handle fl_plan_lock(struct fl_machine *m, const struct plan *plan, unsigned i);

void fl_machine__acquire(struct fl_machine *m, const struct fl_command *command);
void fl_machine__release(struct fl_machine *m, const struct fl_command *command);
void fl_machine__release_by_token(struct fl_machine *m, const struct fl_command *command);
void fl_machine__force_release(struct fl_machine *m, const struct fl_command *command);
void fl_machine__cancel(struct fl_machine *m, const struct fl_command *command);
/* Ends a wait, or takes back a grant that no client has seen. The caller then calls
 * fl_lock_grant_waiters() with the result. `command` may be NULL. */
fl_handle fl_machine__withdraw(struct fl_machine *m, fl_handle claim,
                               const struct fl_command *command);
/* Ends a hold and its followers. The caller then calls fl_lock_grant_waiters() with the result.
 * `command` may be NULL. */
fl_handle fl_machine__end_holds(struct fl_machine *m, fl_handle claim, enum fl_cause cause,
                                const struct fl_command *command);

/* --- Sets (set.c) --- */

/* What each hold of a request gets. */
struct grant {
    struct session *session;
    uint64_t request_id, terms_hash, waited_ms;
    uint32_t min_hold_ms;
    fl_call_id call_id;
    struct fl_str value;
};

/* Grants all names of the plan, which may be just one. Returns the first hold. */
fl_handle fl_set_grant(struct fl_machine *m, const struct plan *plan, const struct grant *grant);
/* Reserves the names from `first` to before `stop`, where `wait` is queued. */
void fl_set_reserve(struct fl_machine *m, const struct plan *plan, fl_handle wait);
/* The name that the set waits for admits it. */
void fl_set_advance(struct fl_machine *m, fl_handle wait);
/* Its wait ends without a grant. */
void fl_set_give_up(struct fl_machine *m, fl_handle wait);
/* The first hold of the live set with this token; 0: none. */
fl_handle fl_set_find(const struct fl_machine *m, fl_token token);
/* An operator has released another name of this hold's set. */
bool fl_claim_is_broken(const struct fl_machine *m, fl_handle handle);
/* I10 for a wait; for a hold, that it has its place among the others. */
bool fl_set_is_in_order(const struct fl_machine *m, fl_handle claim);
/* After a new placement table. */
void fl_sets_end_split(struct fl_machine *m);
/* Idle names that would move without the rest of their waiting set: at most `max`, borrowed. */
size_t fl_sets_idle_names(const struct fl_machine *m, struct fl_str *ret_names, size_t max);

/* --- Blocks (block.c) --- */

static inline struct block *fl_block_of(const struct fl_list *in_lock)
{
    return FL_CONTAINER_OF(in_lock, struct block, in_lock);
}
struct block *fl_block_new(struct fl_machine *m, fl_handle lock, enum fl_block_kind kind,
                           enum fl_mode mode);
void fl_block_own(struct fl_machine *m, struct block *block, struct fl_session_id id,
                  struct fl_str client, struct fl_str identity);
/* Call before a hold ends: what is left of its minimum hold, or its lock-delay, takes its place. */
void fl_block_leave(struct fl_machine *m, fl_handle claim, enum fl_cause cause, uint32_t delay_ms);
/* Returns its lock, which the caller hands on. */
fl_handle fl_block_free(struct fl_machine *m, struct block *block);
struct block *fl_block_find(const struct fl_machine *m, fl_handle lock, fl_token token);
struct block_owner *fl_block_owner(const struct fl_machine *m, struct fl_session_id id);
/* Ends the blocks that a session has left. False: it has none. */
bool fl_blocks_end(struct fl_machine *m, struct fl_session_id id);
void fl_blocks_deinit(struct fl_machine *m);

/* --- Permits and their slots (slot.c) --- */

static inline uint32_t fl_permits_taken(const struct lock_queue *queue)
{
    return queue->n_holders + queue->n_blocks + queue->n_surplus;
}
static inline struct fl_slot_ranges fl_permits_slots(const struct permits *permits)
{
    return (struct fl_slot_ranges){permits->n_ranges > 1 ? permits->ranges : &permits->only,
                                   permits->n_ranges};
}
/* These three are for a hold or block that is in the queue's count already. */
struct permits fl_permits_reserve(struct fl_machine *m, struct lock_queue *queue, uint32_t n,
                                  uint32_t limit); /* without slots */
struct permits fl_permits_take_lowest(struct fl_machine *m, struct lock_queue *queue, uint32_t n,
                                      uint32_t limit);
/* For loading. False: a slot is taken, or not below the limit. */
bool fl_permits_restore(struct fl_machine *m, struct lock_queue *queue, struct fl_slot_ranges slots,
                        uint32_t limit, struct permits *ret_permits);
void fl_permits_release(struct fl_machine *m, struct lock_queue *queue, struct permits *permits);
void fl_permits_deinit(struct permits *permits);
/* Whether the lowest `n` free slots are more than FL_TERMS_RANGES_MAX ranges. */
bool fl_slots_are_scattered(const struct lock_queue *queue, uint32_t n);
uint32_t fl_slots_taken(const struct lock_queue *queue);
/* Gives slots to the counted holds of level 1, in the order of their tokens. */
void fl_slots_assign(struct fl_machine *m);
void fl_slots_deinit(struct fl_machine *m);

/* --- The limits of a pool (limit.c) --- */

/* A holder or block with this limit comes or goes. */
void fl_limits_add(struct fl_machine *m, struct lock_queue *queue, uint32_t limit);
void fl_limits_remove(struct fl_machine *m, struct lock_queue *queue, uint32_t limit);
/* The smallest limit of the holders and blocks; without these, that of the first waiter. 0: the
 * name is not counted. */
uint32_t fl_limit_in_force(const struct fl_machine *m, const struct lock_queue *queue);
/* The limit of its request; 0: it is not counted. */
uint32_t fl_claim_limit(const struct fl_machine *m, fl_handle claim);
void fl_limits_deinit(struct fl_machine *m);

/* --- Leases (lease.c) --- */

/* The lease of an ACQUIRE, new if need be. NULL: answered, because its ID cannot be used. */
struct session *fl_lease_open(struct fl_machine *m, const struct fl_command *command);
void fl_lease_begin(struct fl_machine *m, struct session *lease);
/* Its request has ended. A retry may still come until a while after `from_ms`. */
void fl_lease_rest(struct fl_machine *m, struct session *lease, uint64_t from_ms);
void fl_lease_due(struct fl_machine *m, struct session *lease);
/* A call has sent the request of this claim again; `call_id` 0: its holder knows of the grant. */
void fl_lease_attach(struct fl_machine *m, fl_handle claim, fl_call_id call_id);
/* Nobody has repeated the request of a detached lease. */
void fl_lease_withdraw(struct fl_machine *m, struct session *lease);
/* Ends its holds or its wait for good. False: it had none. */
bool fl_lease_end(struct fl_machine *m, struct session *lease, enum fl_cause cause,
                  const struct fl_command *command);
bool fl_lease_is_valid(const struct fl_machine *m, const struct session *lease); /* I13, I14 */
void fl_machine__detach_call(struct fl_machine *m, const struct fl_command *command);
void fl_machine__withdraw_lease(struct fl_machine *m, const struct fl_command *command);
void fl_machine__extend_lease(struct fl_machine *m, const struct fl_command *command);
void fl_machine__release_lease(struct fl_machine *m, const struct fl_command *command);

/* --- Sessions (session.c) --- */

struct session *fl_session_find(const struct fl_machine *m, struct fl_session_id id); /* live */
struct session *fl_session_add(struct fl_machine *m, struct fl_session_id id, struct fl_str client,
                               struct fl_str owner, bool is_lease);
struct fl_str fl_session_client(const struct session *session);
struct fl_str fl_session_owner(const struct session *session);
/* See fl_machine_session_caller(). */
struct fl_str fl_session_caller(const struct session *session);
/* Only for a session without an owner. */
void fl_session_set_caller(struct fl_machine *m, struct session *session, struct fl_str caller);
/* Whether the access rules allow the session's caller to take the name. Before level 3, the state
 * does not know the caller of a session without an owner, and allows it. */
bool fl_session_may_take(const struct fl_machine *m, const struct session *session,
                         struct fl_str name);
/* Invalidates all claims of the session. fl_sessions_reap() then removes them and grants the locks
 * to waiters. */
void fl_session_end(struct fl_machine *m, struct session *session, enum fl_cause cause);
/* The same, but keeps the session even if it has no claims. */
void fl_session_mark_dead(struct fl_machine *m, struct session *session, enum fl_cause cause);
/* Removes claims of dead sessions and grants their locks to waiters, up to the entry's work
 * limit. */
void fl_sessions_reap(struct fl_machine *m);
/* Frees a dead session that has no claims left. */
void fl_session_forget_if_done(struct fl_machine *m, struct session *session);
void fl_session_remember(struct fl_machine *m, struct session *session,
                         const struct finished *finished);
const struct finished *fl_session_finished(const struct session *session, uint64_t request_id,
                                           fl_call_id call_id);
const struct finished *fl_session_finished_at(const struct session *session,
                                              uint32_t i); /* oldest: 0 */
/* False: the session has too many further calls. */
bool fl_session_add_call(struct fl_machine *m, struct session *session, uint64_t request_id,
                         fl_call_id call_id);
/* Removes one further call of the request and returns its call_id, or 0. `call_id` 0: any call. */
fl_call_id fl_session_take_call(struct session *session, uint64_t request_id, fl_call_id call_id);
void fl_sessions_deinit(struct fl_machine *m);

/* --- Fast locks (mark.c) --- */

/* MARK_SESSION, MARK_WITH_PLACE or UNMARK_SESSION. The answer has the session's mark as its token,
 * or 0 if its list is not at the command's place. */
void fl_machine__mark(struct fl_machine *m, const struct fl_command *command);
void fl_machine__set_redis(struct fl_machine *m, const struct fl_command *command);

/* --- Placement (home.c) --- */

/* With a table: whether this cluster may grant the name. `is_used`: it has a holder, a waiter or a
 * lock-delay. OK, WRONG_HOME or NAME_MOVING. */
enum fl_answer fl_machine__refuse_home(const struct fl_machine *m, struct fl_str name,
                                       bool is_used);
/* A name that stayed after one move gets no new holder during the next: with waiters, it would
 * never be idle. */
bool fl_machine__is_draining(const struct fl_machine *m, struct fl_str name);
enum fl_answer fl_machine__set_placement(struct fl_machine *m, const struct fl_command *command);
/* Takes the table (NULL: none) without checks, for loading. */
void fl_machine__place(struct fl_machine *m, struct fl_placement *table, uint64_t instance,
                       uint64_t version_min);

/* --- Usage (usage.c) --- */

struct client_usage *fl_usage_ref(struct fl_machine *m, struct fl_user client);
void fl_usage_unref(struct fl_machine *m, struct client_usage *client_usage);
/* Adds (1) or removes (-1) the other names of a waiting set: they count as holds already. */
void fl_usage_count_set(struct fl_machine *m, fl_handle wait, int by);
void fl_usage_began(struct fl_machine *m, struct session *session);
/* The session died: its claims no longer count for the client. */
void fl_usage_ended(struct fl_machine *m, struct session *session);
void fl_usage__count_name(struct fl_machine *m, fl_handle lock, bool is_wait, int by);
void fl_usage_deinit(struct fl_machine *m);

/* Counts the memory that varies between sessions: names, values and remembered requests. */
static inline void fl_usage_charge(struct session *session, int64_t bytes)
{
    if (session->client_usage == NULL)
        return;
    session->charged_bytes += (uint64_t)bytes;
    session->client_usage->charged_bytes += (uint64_t)bytes;
}

/* Adds (1) or removes (-1) a hold or a wait. */
static inline void fl_usage_count(struct fl_machine *m, struct session *session, fl_handle lock,
                                  bool is_wait, int by)
{
    struct client_usage *client_usage = session->client_usage;

    if (client_usage != NULL)
        *(is_wait ? &client_usage->usage.waits : &client_usage->usage.holds) +=
            (uint64_t)(int64_t)by;
    fl_usage_charge(session, by * fl_lock_at(m, lock)->name_len);
    if (m->prefixes.n != 0)
        fl_usage__count_name(m, lock, is_wait, by);
}

/* --- The digest (snapshot.c) --- */

/* After each entry: adds the counters and the next part of the state to the digest. `passed_ms`:
 * log time since the previous entry. */
void fl_machine_update_digest(struct fl_machine *m, uint64_t passed_ms);

/* --- Effects (effect.c) --- */

/* Sends the effect, with index, sub and command filled in. */
void fl_machine_emit(struct fl_machine *m, struct fl_effect *effect);
void fl_effect_fill(const struct fl_machine *m, fl_handle claim, struct fl_effect *effect);
void fl_machine_answer(struct fl_machine *m, const struct fl_command *command, enum fl_answer what);
void fl_machine_answer_token(struct fl_machine *m, const struct fl_command *command,
                             enum fl_answer what, fl_token token);
/* GRANTED or QUEUED. */
void fl_machine_answer_claim(struct fl_machine *m, fl_handle claim, uint32_t position);
/* Sends an effect about a claim. */
void fl_machine_emit_claim(struct fl_machine *m, enum fl_effect_type type, fl_handle claim,
                           enum fl_cause cause);
/* For fl_machine_longest_ttl_ms(). */
void fl_machine__note_ttl(struct fl_machine *m, uint32_t ttl_ms);
void fl_machine__note_session(struct fl_machine *m, uint32_t ttl_ms);
uint32_t fl_machine__longest_live_ttl_ms(const struct fl_machine *m);
/* Ends a wait with a refusal. `plan`: of a set, whose `stop` is the cause; else NULL. */
void fl_machine__send_away(struct fl_machine *m, fl_handle claim, enum fl_answer why,
                           const struct plan *plan);
/* Names the cause of a refusal, and who holds that lock. */
void fl_effect_fill_refusal(const struct fl_machine *m, const struct plan *plan,
                            struct fl_effect *effect);
/* Sends the grant of a name. */
void fl_machine_emit_grant(struct fl_machine *m, fl_handle claim, uint64_t waited_ms);

/* For tests: lower values than FL_MACHINE_WORK_PER_ENTRY and FL_MACHINE_HOLDER_SCAN_MAX. */
void fl_machine__set_work(struct fl_machine *m, uint32_t work_per_entry, uint32_t holder_scan_max);

#endif
