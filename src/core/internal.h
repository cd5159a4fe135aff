/* The internals of the lock state machine, shared by the files of this folder and their tests.
 *
 * Records are addressed by 32-bit handles (core/slab.h). Most names are held exclusively by one
 * session. They need a lock record, the text of the name and a claim. Names that are contended,
 * shared, counted or closed need a lock_queue too. */
#ifndef FL_CORE_INTERNAL_H
#define FL_CORE_INTERNAL_H

#include "base/alloc.h"
#include "base/hash.h"
#include "base/heap.h"
#include "base/list.h"
#include "base/map.h"
#include "core/handle_set.h"
#include "core/machine.h"
#include "core/order.h"
#include "core/slab.h"
#include "placement/placement.h"

typedef uint32_t fl_handle; /* 0: none */

/* The highest log time of a claim: a thousand years. */
#define SINCE_MS_MAX (UINT64_MAX >> 19)

/* A request that holds or waits. */
struct claim {
    uint64_t request_id;
    union {
        fl_token token;  /* hold */
        struct due *due; /* wait: its deadline; owned */
    };
    uint64_t since_ms : 45; /* log time */
    uint64_t call_id : 16;  /* 0: no call can cancel it */
    uint64_t mode : 2;
    uint64_t is_wait : 1;
    fl_handle lock;
    uint32_t session; /* index in machine.sessions */
    /* Circular lists: the head's `prev` is the last element. A session has one list of holds and
     * one of waits, and a name has one of holders and one of waiters. They are in order of tokens,
     * or of `seq`. */
    fl_handle session_prev, session_next;
    fl_handle lock_prev, lock_next;
};

/* An event at a log time: a wait times out, or a lock-delay ends. */
struct due {
    struct fl_heap_node node; /* by log time */
    fl_handle owner;          /* the waiting claim or the closed lock */
    uint32_t min_hold_ms;     /* of a wait: applies after its grant */
    bool is_closing;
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
    uint32_t limit;      /* counted; 0: exclusive or shared */
    struct due *closing; /* lock-delay; owned; NULL: open */
};

/* A further call for a request that holds or waits. */
struct further_call {
    uint64_t request_id;
    uint16_t call_id;
};

/* A finished request, remembered for late retries. */
struct finished {
    uint64_t request_id;
    uint64_t name_hash; /* 0: cancelled before it arrived */
    fl_token token;     /* of its grant; 0: none */
    uint32_t limit;
    uint8_t mode, answer; /* the enum fl_answer for a retry */
    bool was_released;    /* ENDED because its own session released it */
    /* Only late copies of this call get the answer. A request that was not granted, or whose grant
     * reached no client, can be repeated in another call. 0: every call gets the answer. */
    uint16_t call_id;
};

/* The combined usage of a client's live sessions (usage.c). */
struct client_usage {
    struct fl_usage usage;
    bool is_proven; /* an authenticated identity; otherwise a self-declared client name */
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
    char *client;   /* owned, not terminated; followed by the identity that owns the session */
    uint8_t client_len, owner_len;
    bool is_dead;
    uint8_t cause; /* why it died */
    uint32_t ttl_ms, lock_delay_ms, silence_ms;
    uint64_t opened_ms;
    fl_handle holds, waits; /* circular lists */
    uint32_t n_holds, n_waits;
    struct client_usage *client_usage; /* NULL: dead */
    struct fl_list in_list;            /* live or dead */
    /* A ring of the last FL_REQUESTS_REMEMBERED; grows when needed. */
    struct finished *finished; /* owned */
    uint32_t finished_capacity, n_finished,
        finished_at;              /* `at`: the oldest, when the ring is full */
    struct further_call *further; /* owned */
    uint32_t n_further, further_capacity;
};

#define TEXT_CLASSES (FL_NAME_MAX / 4)

struct fl_machine {
    uint64_t index, now_ms, digest, grants;
    fl_token token;
    uint64_t next_seq;
    uint16_t level; /* the highest level of all applied entries; snapshots use it */

    struct fl_slab locks, claims, queues;
    struct fl_slab texts[TEXT_CLASSES]; /* by (length + 3) / 4 - 1 */
    struct fl_handle_set by_name, by_request;
    struct fl_handle_set by_token; /* holds of shared and counted names */
    struct order order;
    struct fl_heap due; /* waits and lock-delays */
    struct fl_hash_key hash_key;

    struct session **sessions; /* by place; NULL: unused */
    uint32_t sessions_capacity, n_places, free_places;
    uint32_t *free_place;     /* stack */
    struct fl_map by_session; /* live sessions */
    struct fl_list live;      /* in the order in which the digest reads them */
    struct fl_list dead;      /* with holds or waits left, in order of death */
    fl_handle next_read;      /* the claim that the digest reads next; 0: a session */
    uint64_t n_sessions, n_holds, n_waits;
    struct fl_rules *rules; /* owned; NULL: none */
    struct {
        struct fl_placement *table; /* owned; NULL: none, and this cluster grants every name */
        struct fl_buf text;         /* the same, in canonical form */
        uint64_t hash;              /* of all this, for the digest */
        uint64_t instance;          /* the ID of this cluster */
        uint64_t version_min;       /* of the next table */
        int self;                   /* its index in the table; -1: it has no names */
    } placed;
    struct fl_map client_usages;
    struct fl_predecessors predecessors;
    uint32_t longest_ttl_ms;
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

/* The order of a session's claims: holds by token, then waits by arrival. */
#define FL_RANK_WAITS (UINT64_C(1) << 63)

static inline uint64_t fl_claim_rank(const struct claim *claim)
{
    return claim->is_wait ? claim->due->seq | FL_RANK_WAITS : claim->token;
}

/* --- Names (name.c) --- */

struct fl_str fl_lock_name(const struct fl_machine *m, const struct lock *lock);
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
/* The shared or counted hold with that token, or 0. */
fl_handle fl_claim_by_token(const struct fl_machine *m, fl_token token);
fl_handle fl_claim_hold(struct fl_machine *m, struct session *session, uint64_t request_id,
                        fl_handle lock, enum fl_mode mode);
fl_handle fl_claim_wait(struct fl_machine *m, struct session *session, uint64_t request_id,
                        fl_handle lock, enum fl_mode mode, uint64_t deadline_ms);
/* Turns a wait into a hold. */
void fl_claim_promote(struct fl_machine *m, fl_handle claim);
/* The session's next claim: holds, then waits; 0: none. */
fl_handle fl_claim_next(const struct fl_machine *m, fl_handle claim);
/* Another call sent the same request. */
void fl_claim_add_call(struct fl_machine *m, struct claim *claim, uint16_t call_id);
/* That call is cancelled. True: no other call needs the claim. */
bool fl_claim_drop_call(struct fl_machine *m, struct claim *claim, uint16_t call_id);
/* Removes the claim from all lists and frees it. Remembers the request as finished with `answer`,
 * unless its session is dead. */
void fl_claim_end(struct fl_machine *m, fl_handle claim, enum fl_answer answer,
                  enum fl_cause cause);
struct due *fl_due_new(struct fl_machine *m, fl_handle owner, bool is_closing, uint64_t at_ms,
                       uint64_t seq);
void fl_due_free(struct fl_machine *m, struct due *due);
void fl_claims_init(struct fl_machine *m);
void fl_claims_deinit(struct fl_machine *m);
/* For loading, without effects: adds a claim after those that hold or wait for its name. Then
 * fl_claim_join_session() adds it to its session, and fl_claims_restored() builds the indexes;
 * false: two claims are the same request. */
fl_handle fl_claim_restore(struct fl_machine *m, const struct claim *model, uint64_t deadline_ms,
                           uint64_t seq);
void fl_claim_join_session(struct fl_machine *m, fl_handle claim);
bool fl_claims_restored(struct fl_machine *m);

/* --- Granting locks (grant.c) --- */

enum fl_mode fl_lock_mode(const struct fl_machine *m, const struct lock *lock);
/* Whether a request with `mode` can share the lock with its holders, and the lock is open. */
bool fl_lock_admits(const struct fl_machine *m, const struct lock *lock, enum fl_mode mode);
/* Whether the first waiter could hold the lock now. Never true between two entries. */
bool fl_lock_missed_grant(const struct fl_machine *m, const struct lock *lock);
/* Ends the holds of dead sessions, grants the lock to waiters that can have it, and deletes an idle
 * name. Stops when the entry's work limit is reached, and continues in the next entry. */
void fl_lock_grant_waiters(struct fl_machine *m, fl_handle lock);
/* Ends a dead session's hold. The caller then calls fl_lock_grant_waiters(). */
void fl_lock_end_dead(struct fl_machine *m, fl_handle claim);
/* Grants the lock to no one before `until_ms`. The latest end applies. */
void fl_lock_close(struct fl_machine *m, fl_handle lock, uint64_t until_ms, uint64_t seq);
void fl_lock_close_for(struct fl_machine *m, fl_handle lock,
                       uint32_t ms); /* from now on; 0: no effect */
void fl_lock_open(struct fl_machine *m, fl_handle lock);

/* --- Sessions (session.c) --- */

struct session *fl_session_find(const struct fl_machine *m, struct fl_session_id id); /* live */
struct session *fl_session_add(struct fl_machine *m, struct fl_session_id id, struct fl_str client,
                               struct fl_str owner);
struct fl_str fl_session_client(const struct session *session);
struct fl_str fl_session_owner(const struct session *session);
/* Whether the access rules allow the session's owner to take the name. For a session without an
 * owner only the leader's node checks the client, when the request arrives. */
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
                                           uint16_t call_id);
const struct finished *fl_session_finished_at(const struct session *session,
                                              uint32_t i); /* oldest: 0 */
/* False: the session has too many further calls. */
bool fl_session_add_call(struct fl_machine *m, struct session *session, uint64_t request_id,
                         uint16_t call_id);
/* Removes one further call of the request and returns its call_id, or 0. `call_id` 0: any call. */
uint16_t fl_session_take_call(struct session *session, uint64_t request_id, uint16_t call_id);
void fl_sessions_deinit(struct fl_machine *m);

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

void fl_usage_began(struct fl_machine *m, struct session *session);
/* The session died: its claims no longer count for the client. */
void fl_usage_ended(struct fl_machine *m, struct session *session);
void fl_usage__count_name(struct fl_machine *m, fl_handle lock, bool is_wait, int by);
void fl_usage_deinit(struct fl_machine *m);

/* Adds (1) or removes (-1) a hold or a wait. */
static inline void fl_usage_count(struct fl_machine *m, struct session *session, fl_handle lock,
                                  bool is_wait, int by)
{
    struct client_usage *client_usage = session->client_usage;

    if (client_usage != NULL)
        *(is_wait ? &client_usage->usage.waits : &client_usage->usage.holds) +=
            (uint64_t)(int64_t)by;
    if (m->prefixes.n != 0)
        fl_usage__count_name(m, lock, is_wait, by);
}

/* --- The digest (snapshot.c) --- */

/* After each entry: adds the counters and the next part of the state to the digest. `passed_ms`:
 * log time since the previous entry. */
void fl_machine_update_digest(struct fl_machine *m, uint64_t passed_ms);

/* --- Effects --- */

/* Sends the effect, with index, sub and command filled in. */
void fl_machine_emit(struct fl_machine *m, struct fl_effect *effect);
/* Sends an effect about a claim. */
void fl_machine_emit_claim(struct fl_machine *m, enum fl_effect_type type, fl_handle claim,
                           enum fl_cause cause);
/* For fl_machine_longest_ttl_ms(). */
void fl_machine__note_ttl(struct fl_machine *m, uint32_t ttl_ms);
uint32_t fl_machine__longest_live_ttl_ms(const struct fl_machine *m);
/* Ends a wait with NAME_MOVING. */
void fl_machine__send_away(struct fl_machine *m, fl_handle claim);
/* Sends the grant of a request that has waited. */
void fl_machine_emit_promoted(struct fl_machine *m, fl_handle claim, uint64_t waited_ms);

/* For tests: lower values than FL_MACHINE_WORK_PER_ENTRY and FL_MACHINE_HOLDER_SCAN_MAX. */
void fl_machine__set_work(struct fl_machine *m, uint32_t work_per_entry, uint32_t holder_scan_max);

#endif
