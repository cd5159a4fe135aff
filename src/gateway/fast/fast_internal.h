/* The state and the functions that the files of this folder share. fast_sessions.h is their
 * interface.
 *
 * A fast lock is a key in Redis. Each session has a list in Redis, with an entry for each grant,
 * and a mark in the cluster's log says where that list is. A round is one reading of the list. An
 * order is a command for Redis or the leader, whose result arrives as a later event. */
#ifndef FL_GATEWAY_FAST_FAST_INTERNAL_H
#define FL_GATEWAY_FAST_FAST_INTERNAL_H

#include "base/alloc.h"
#include "base/error.h"
#include "base/heap.h"
#include "base/lease.h"
#include "base/map.h"
#include "gateway/fast/fast_sessions.h"

/* Number of released tokens kept for each session, so that a repeated release succeeds. */
#define RELEASED_TOKENS 16

#define WAS_UNLISTED                                                                               \
    "the session has released the lock through another gateway, or Redis has lost it"

struct fl_fast_sessions {
    struct fl_map sessions;        /* by ID */
    struct fl_map holds, acquires; /* by session and name */
    struct fl_map releases;        /* recent releases, to repeat if Redis loses them */
    size_t n_releases;
    struct fl_heap timers;          /* of sessions */
    struct fl_list effects, orders; /* not taken yet; without a result yet */
    struct fl_fast_effect *notice;  /* that was taken last; owned */
    struct fl_list beats;           /* with a verdict */
    uint64_t now_ms, leaderless_ms; /* of the last event */
    uint64_t n_disconnects;
    char *refusal; /* why this gateway must not use its Redis; NULL if it may */
    bool is_mixed;
    struct fl_hash_key key;
    uint32_t random;
    struct fl_fast_losses losses;
    struct fl_quotas quotas;
    struct fl_map usage; /* counters for quotas */
};

/* What has started a round. If several kinds are wanted for the next round, it gets the highest. */
enum round_kind {
    ROUND_NONE,
    /* No heartbeat has started it. It repairs the list and reports losses like any round, but no
     * heartbeat is acknowledged because of it. It renews only keys whose entries it restores, and
     * during an upgrade from 0.2.0 the keys of unary calls. */
    ROUND_LOOK,
    ROUND_CALL,
    ROUND_STREAM,
};

struct round {
    enum { ROUND_IDLE, ROUND_READING, ROUND_RESTORING } state;
    enum round_kind kind, next_kind;
    uint64_t number, began_ms, cursor;
    size_t n_orders;
    bool began_mixed;
    bool has_failed; /* the round reads no further, and proves nothing */
};

/* What this gateway knows about the session's list. */
struct list {
    uint64_t place;
    uint64_t read_ms; /* the start of the last complete round for a heartbeat; 0: none */
    bool is_down;     /* the last order for it has failed */
    bool is_lost;     /* the last check found a mark, but no list */
    /* The last attempt to add an entry has failed. A full server refuses entries, but still answers
     * all other orders. */
    bool refuses_entries;
    uint64_t added_ms; /* when the last entry was sent */
};

/* The steps that get a session its mark. */
struct marking {
    bool is_running;
    uint64_t place;    /* for a new list */
    uint64_t empty_ms; /* when the list that it has opened had no entries; 0: it had some */
};

/* Renewals that are not sent yet (fast_renewals.c). */
struct renewal_queue {
    struct fl_list holds;
    size_t len;
    uint64_t paced_ms; /* when it was begun, or when the clock has last released some */
    uint64_t end_ms;   /* by then, all are sent */
};

/* Deletes the keys of an ended session. */
struct cleanup {
    size_t n_orders; /* 0: it does not run */
    uint64_t place, cursor;
    uint32_t delay_ms; /* the keys stay this long */
    bool is_ordered;   /* by the leader, which waits for its end */
    bool has_failed;
};

struct fast_session {
    struct fl_fast_sessions *all;
    struct fl_session_id id;
    enum {
        SESSION_ANONYMOUS, /* only heartbeats have come */
        SESSION_IDENTIFYING,
        SESSION_IDENTIFIED, /* the leader reports its end */
        SESSION_ENDED,
    } state;
    char client[FL_CLIENT_MAX + 1];
    char owner[FL_IDENTITY_MAX + 1]; /* the identity that may use it; empty: any */
    uint32_t ttl_ms, lock_delay_ms;

    uint64_t mark, sealed_mark; /* 0: none */
    uint64_t mark_until_ms;     /* after this time, the leader is asked for the mark again */
    /* Until then a list may be opened, because the leader has just said that there is no mark. */
    uint64_t may_open_until_ms;
    enum fl_list_rule list_rule;
    struct marking marking;
    struct list list;
    bool is_upgrading; /* gateways of 0.2.0 may still get its heartbeats */

    struct fl_list calls, holds, beats, releases, undos; /* in their order of arrival */
    size_t n_own_holds, n_renewals, n_undos, n_orders;
    uint64_t last_place, beat_ms;
    enum fl_fast_beat_kind beat_kind; /* of the last one */
    char *error;                 /* the last one of Redis, since a heartbeat succeeded; owned */
    struct renewal_queue unsent; /* they count in n_renewals */
    struct round round;
    uint64_t named_round; /* of the last resume, if that has named all its locks; else 0 */
    struct cleanup cleanup;
    struct fl_heap_node timer;
    fl_token released[RELEASED_TOKENS];
    unsigned n_released;
};

/* What a hold or an acquire counts for quotas. A wait also counts as held. */
struct share {
    bool is_held, is_queued;
};

/* A key of the session, as far as this gateway knows. */
struct hold {
    struct fl_list in_session, in_unsent;
    struct fast_session *session;
    enum hold_state {
        HOLD_UNCONFIRMED, /* no entry or key is proven: it is kept only for a call or a round */
        HOLD_HELD,
        HOLD_LOST,     /* its key is gone, but its entry stays */
        HOLD_RELEASED, /* kept only for a call or a round */
    } state;
    fl_token token;
    uint64_t request_id;
    uint64_t place;      /* its position when the session's locks are sent to a stream in pages */
    uint64_t round;      /* the last round that listed it, or that began before its grant */
    uint64_t renewed_ms; /* when this gateway sent its last grant or renewal that succeeded */
    uint64_t seen_ms;    /* when it was last known to be held */
    /* The result of its last renewal. A lost hold keeps the error that showed the loss. */
    int fault;
    unsigned n_calls; /* the number of calls that use it */
    bool is_of_stream;
    /* The last round for a heartbeat found its entry, so a unary heartbeat succeeds only if its key
     * is fresh. */
    bool is_listed;
    bool is_renewing;  /* a renewal runs, or the lookup of why its key is gone */
    bool renews_again; /* a heartbeat has come meanwhile */
    bool is_named;     /* the client has named it in a resume */
    bool is_told;      /* the session's present stream knows it */
    /* The calls for which this gateway has added entries, 64 bits each. It is empty if another
     * gateway has granted the lock. */
    struct fl_buf call_ids;
    struct share share;
    char name[];
};

/* The acquire in Redis that all calls of one request share. */
struct acquire {
    struct fast_session *session;
    struct fl_fast_effect *order;
    struct fl_list calls;
    struct share share;
    struct fl_quota_refusal *refusal; /* why it may not wait; owned */
};

/* An Acquire or Release that has no answer yet. */
struct call {
    struct fl_list in_session, in_acquire;
    struct fast_session *session;
    enum call_state {
        CALL_IDENTIFYING, /* waits for the leader's information about the session */
        CALL_RECOUNTING,  /* is over its quota, and waits for a round to count again */
        CALL_ACQUIRING,
        CALL_LOCATING, /* asks the leader whether the list has another place now */
        CALL_PROBING,  /* checks that the list's server accepts writes */
        CALL_MARKING,
        CALL_LISTING,
        CALL_UNLISTING, /* a release: first the entries, ... */
        CALL_DELETING,  /* ... then the key */
    } state;
    /* Why the call should end early. An attempt that Redis has already received may still be
     * granted. */
    enum call_end {
        END_NONE,
        END_CANCELLED, /* its client still takes a grant */
        END_UNHEARD,   /* its client may never see a grant, but may repeat the request */
        END_UNDONE,    /* a unary call that its client has given up */
        END_WITHDRAWN, /* its client wants no grant */
    } end;
    enum fl_request_type type;
    uint64_t tag; /* 0: nobody gets the answer */
    uint64_t request_id;
    fl_call_id call_id; /* 0: it came on a stream */
    uint32_t wait_ms;
    uint64_t wait_until_ms;
    fl_token token;   /* of a release */
    bool was_queued;  /* an acquire: it has waited for another holder */
    bool was_held;    /* a release: its key must exist */
    bool is_unary;    /* a release: it did not come on the stream */
    bool leaves_note; /* a release: another gateway has granted the lock */
    bool needs_list;  /* a release: it fails without the list */
    bool skips_list;  /* it does not wait for its entry to be added or removed */
    bool has_located, has_probed;
    struct acquire *acquire;
    struct hold *hold;
    uint64_t sent_ms, place; /* when the acquire was sent, and which server granted it */
    uint64_t mark, round;    /* the mark of its entry, and the round that it waits for */
    char identity[FL_IDENTITY_MAX + 1];
    char name[];
};

/* A quarter of the TTL, less a margin for the rates of the clocks. A grant may take one quarter to
 * be listed, and a reading of the list stays fresh for the other three. */
static inline uint64_t quarter_ms(const struct fast_session *session)
{
    return fl_lease_validity_ms(session->ttl_ms) / 4;
}

/* Whether a renewal or a reading of the list that was sent at `sent_ms` is recent enough to
 * acknowledge a heartbeat. 0 means that there was none. */
static inline bool is_fresh(const struct fast_session *session, uint64_t sent_ms)
{
    return sent_ms != 0 && session->all->now_ms < sent_ms + 3 * quarter_ms(session) &&
           session->all->refusal == NULL;
}

/* Whether the hold was seen so recently that its key cannot have expired. If it was released since,
 * the note of that release is still in the list. */
static inline bool is_recent(const struct hold *hold)
{
    return hold->session->all->now_ms < hold->seen_ms + 2 * (uint64_t)hold->session->ttl_ms;
}

static inline bool may_restore_own_entry(const struct hold *hold)
{
    return hold->call_ids.len != 0 && is_recent(hold);
}

/* --- fast_sessions.c --- */

/* Queues a copy of the effect and its strings. It may be changed until the step ends. */
struct fl_fast_effect *fl_fast__emit(struct fast_session *session, struct fl_fast_effect effect);
/* An order for the key of a lock. If the order grants or renews the key, the key then lasts for two
 * TTLs and the session's lock delay. */
struct fl_fast_effect *fl_fast__order_key(struct fast_session *session,
                                          struct fl_fast_effect order);
void fl_fast__stop_order(struct fast_session *session, struct fl_fast_effect *order);
/* A `done` for orders whose failure only costs time. */
void fl_fast__ignore_result(void *subject, const struct fl_fast_event *result);
void fl_fast__identify(struct fast_session *session);
/* NULL: the leader has answered OK. Else the answer for the calls that have waited. Ends the
 * session if the leader says that it has ended. */
const struct fl_reply *fl_fast__failure_of_leader(struct fast_session *session,
                                                  const struct fl_fast_event *result);
/* Copies `why`, which may be NULL. */
void fl_fast__note_error(struct fast_session *session, const char *why);
uint64_t fl_fast__hash(const struct fast_session *session, struct fl_str name);
struct fast_session *fl_fast__find_session(const struct fl_fast_sessions *all,
                                           struct fl_session_id id);

/* --- fast_marks.c --- */

uint32_t fl_fast__note_ms(const struct fast_session *session);
/* An order for the session's list, at its present place. */
struct fl_fast_effect *fl_fast__order_list(struct fast_session *session,
                                           struct fl_fast_effect order);
/* Gets the session's mark from the leader. If the session has none, this first opens a list at
 * `place`, and then has the leader write a mark for it. */
void fl_fast__mark(struct fast_session *session, uint64_t place);
void fl_fast__note_mark(struct fast_session *session, uint64_t mark, uint64_t place,
                        uint64_t asked_ms);
/* For the leader's answer to FL_FAST_FX_IDENTIFY. */
void fl_fast__note_list_info(struct fast_session *session, const struct fl_fast_event *result);
/* Redis refuses the entries of this mark. */
void fl_fast__note_seal(struct fast_session *session, uint64_t mark);
void fl_fast__end_mark_if_unused(struct fast_session *session);
/* Only if it has no entries or notes. */
void fl_fast__expire_list(struct fast_session *session, uint64_t place, uint64_t in_ms);

/* --- fast_holds.c --- */

/* An entry of the list: "TOKEN REQUEST CALL NAME". */
struct entry {
    fl_token token;
    uint64_t request_id, call; /* call 0: a stream */
    struct fl_str name;
};
/* Results of FL_FAST_FX_ADD. */
enum { ENTRY_WAS_REMOVED, ENTRY_IS_LISTED, LIST_IS_SEALED };
/* False: no gateway has written this. */
bool fl_fast__read_entry(struct fl_str text, struct entry *ret_entry);
/* FL_FAST_FX_ADD or FL_FAST_FX_UNDO, for the entry of one of this gateway's calls. */
struct fl_fast_effect *fl_fast__order_entry(const struct hold *hold, enum fl_fast_effect_type type,
                                            fl_call_id call_id);
/* Removes all entries of the hold. A note tells the gateway that granted it not to restore them. */
struct fl_fast_effect *fl_fast__order_removal(const struct hold *hold, bool leaves_note);

/* By its token, or with token 0 by its request. NULL: none. */
struct hold *fl_fast__find_hold(const struct fast_session *session, struct fl_str name,
                                fl_token token, uint64_t request_id);
/* A new one is unconfirmed. */
struct hold *fl_fast__get_hold(struct fast_session *session, const struct entry *entry);
/* In any state but HELD, it is no longer this gateway's own, nor told. */
void fl_fast__set_hold(struct hold *hold, enum hold_state state);
void fl_fast__add_own_call(struct hold *hold, fl_call_id call_id);
/* False: the hold has no entry of this call. The last one leaves it unconfirmed. */
bool fl_fast__drop_own_call(struct hold *hold, fl_call_id call_id);
fl_call_id fl_fast__last_own_call(const struct hold *hold);
/* Notifies the session's stream, and sets the state. */
void fl_fast__lose_hold(struct hold *hold, enum hold_state state, const char *why);
/* Only notifies the stream. The caller ends the hold. */
void fl_fast__tell_loss(const struct hold *hold, const char *why);
/* Counts a key that was FL_E_NOT_FOUND or FL_E_HELD although its holder relied on it. */
void fl_fast__count_fault(struct fast_session *session, int code);
/* Frees it, if nothing needs it. */
void fl_fast__tidy_hold(struct hold *hold);
void fl_fast__free_hold(struct hold *hold);

/* --- fast_locks.c --- */

void fl_fast__request(struct fast_session *session, const struct fl_fast_event *event);
/* Continues the calls that wait in this state, after the leader has answered FL_FAST_FX_IDENTIFY or
 * FL_FAST_FX_MARK, or a round has ended. If `failure` is not NULL, the calls fail with it. */
void fl_fast__continue_calls(struct fast_session *session, enum call_state state,
                             const struct fl_reply *failure);
struct fl_reply fl_fast__failure_of_redis(const struct fl_fast_event *result);
void fl_fast__acquire_waits(struct acquire *acquire);
/* Ends the acquires of the session's stream: all, or only those of the hold's request. */
void fl_fast__end_stream_calls(struct fast_session *session, const struct hold *hold);
/* Starts a release whose answer nobody waits for. */
void fl_fast__release_hold(struct hold *hold);
/* Ends all calls of a session that has ended. */
void fl_fast__end_calls(struct fast_session *session);
void fl_fast__free_calls(struct fast_session *session);

/* --- fast_beats.c --- */

void fl_fast__beat(struct fast_session *session, struct fl_fast_beat *beat);
/* Gives each beat its verdict, if it has waited long enough. */
void fl_fast__decide_beats(struct fast_session *session);
/* Why Redis has not done what the session needs. Borrowed. */
const char *fl_fast__last_error(const struct fast_session *session);
/* How long a heartbeat waits for Redis, and a stream's request for the list. */
uint32_t fl_fast__patience_ms(const struct fast_session *session);
/* Sends a stream its locks again if it has not been told of one of them. That lock was granted on a
 * stream that the client had already left, or Redis has lost its release. The client releases any
 * lock that it does not expect. */
void fl_fast__relist_if_untold(struct fast_session *session);

/* --- fast_renewals.c --- */

/* No effect while its renewal runs. */
void fl_fast__renew(struct hold *hold);
void fl_fast__renew_known_keys(struct fast_session *session);
/* Sends the queued renewals whose turn has come. Returns when to call it again at the latest;
 * UINT64_MAX: none are left. */
uint64_t fl_fast__send_renewals(struct fast_session *session);
const char *fl_fast__text_of_loss(int code);

/* --- fast_resumes.c --- */

bool fl_fast__names_all_locks(const struct fl_fast_beat *beat);
void fl_fast__renew_named_keys(struct fast_session *session, struct fl_str named);
/* No effect until Redis has confirmed the hold, and the leader has said whose quotas apply. */
void fl_fast__count_if_named(struct hold *hold);

/* --- fast_rounds.c --- */

/* Starts a round now, or after the present one. Returns its number. */
uint64_t fl_fast__want_round(struct fast_session *session, enum round_kind kind);
/* If a round is running, discards its result, and starts another one after it. */
void fl_fast__repeat_round(struct fast_session *session);

/* --- fast_undos.c --- */

/* Turns the entry of one of this gateway's unary calls into a note. */
void fl_fast__undo(const struct hold *hold, fl_call_id call_id);
void fl_fast__repeat_undos(struct fast_session *session);
/* For an ended session: those keys that its list may lack. */
void fl_fast__free_undone_keys(struct fast_session *session, uint32_t delay_ms);
void fl_fast__forget_undos(struct fast_session *session);

/* --- fast_releases.c --- */

void fl_fast__remember_release(struct fast_session *session, struct fl_str name, fl_token token);
bool fl_fast__was_released(const struct fast_session *session, struct fl_str name, fl_token token);
/* Forgets those whose keys had expired on each replica when the list was read. UINT64_MAX: all. */
void fl_fast__forget_releases(struct fast_session *session, uint64_t read_ms);

/* --- fast_cleanup.c --- */

/* No effect while one runs. */
void fl_fast__clean_up(struct fast_session *session, struct cleanup cleanup);
/* Deletes the key, or shortens it to a lock delay. */
struct fl_fast_effect *fl_fast__free_key(struct fast_session *session, const struct entry *entry,
                                         uint32_t delay_ms);

/* --- fast_quotas.c --- */

void fl_fast__count(struct fast_session *session, const char *name, struct share *share,
                    struct share now);
bool fl_fast__is_over_quota(const struct fast_session *session, const char *name, bool is_queued,
                            struct fl_quota_refusal *ret_refusal);

#endif
