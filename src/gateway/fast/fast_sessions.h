/* What a gateway decides about fast locks. Pure: events come in with the time, and effects are
 * queued for the driver (fast_link.h). README.md follows one lock from its grant to its end, and
 * defines the nouns.
 *
 *   K1  A key is deleted only for its client's Release or withdrawing Cancel, or on the leader's
 *       word that the session has ended. After anything else it expires.
 *   K2  Each grant and each renewal gives the key two TTLs, and the session's lock delay.
 *   K3  A grant is answered only if the log has marked its session, and its entry was confirmed
 *       within a quarter of the TTL after the acquire was sent. An undone call removes only its own
 *       entry. A Release removes the token's entries, then the key. If the list's server fails, a
 *       stream continues without it, and gets a grant only if its key is fresh.
 *   K4  Each heartbeat or resume of a marked session starts a round, which renews the keys in the
 *       list. For a stream, the gateway also renews the keys that it knows, and no renewal needs
 *       an answer of another server. Fresh keys are renewed a few at a time.
 *   K5  Before its acknowledgement, a stream gets `lost` for each lock whose key is not fresh. A
 *       unary heartbeat succeeds only if a reading of the whole list, and each listed key, is
 *       fresh.
 *   K6  A mark ends only after its empty list was sealed, so that Redis refuses its entries. The
 *       seal lasts two TTLs longer, and a gateway uses a mark for one TTL after it has asked for
 *       it.
 *   K7  The leader does not see these requests, so the gateway authorizes them: by the access rules
 *       (calls.c, and again when Redis grants), and by the session's owner. Quotas count the grants
 *       of this gateway.
 *   K8  Nodes of 0.2.0 write no marks, and their gateways run no rounds. Until all are upgraded,
 *       the gateway that granted a lock to a unary call also renews it without heartbeats.
 *   K9  A list is opened on the server of the session's first lock, and only after the leader has
 *       said that the session has no mark. The mark then records that place. So a marked session
 *       without a list has lost it. Its unary heartbeats then fail, until its next Release.
 *   K10 Each gateway repairs the list for its own grants, releases and undone calls: a failover can
 *       take them back, and the list's server can be down.
 *   K11 A lock that an accepted resume names is held once Redis has renewed its key for that
 *       session and token. It needs no entry and no right, and counts for the quotas. Neither
 *       that resume nor the stream's heartbeats wait for the round that it starts.
 *   K12 A unary acquire sets or extends its key only if the list's server has just accepted a
 *       write. So the retries of a refused call do not keep its name blocked.
 *   K13 If a stream has announced that each resume will name its locks, its grants and releases do
 *       not wait for their entries. Any other stream waits, since only the list would tell the next
 *       gateway of its locks. */
#ifndef FL_GATEWAY_FAST_FAST_SESSIONS_H
#define FL_GATEWAY_FAST_FAST_SESSIONS_H

#include "base/hash.h"
#include "base/list.h"
#include "core/rules.h"
#include "node/quotas.h"
#include "protocol/message.h"

struct fl_fast_sessions;

/* --- Effects --- */

enum fl_fast_effect_type {
    /* Notices. */
    FL_FAST_FX_ANSWER, /* `reply` */
    FL_FAST_FX_LOST,   /* to the session's stream: `name`, `request_id`, the token, the reason */
    FL_FAST_FX_RELIST, /* that stream gets `opened` again */
    FL_FAST_FX_CLEANED_UP, /* to the leader */
    /* Orders: each gets one FL_FAST_EV_RESULT. These four get the leader's `reply`. */
    FL_FAST_FX_IDENTIFY,
    FL_FAST_FX_AWAIT_END,
    FL_FAST_FX_MARK,   /* asks for a mark above `number`, which has ended, for a list at `place` */
    FL_FAST_FX_UNMARK, /* the mark */
    /* On the key of `name`. FL_E_NOT_FOUND: it is gone. FL_E_HELD: another client has it.
     * FL_E_CONFLICT: the name allows only strict locks. */
    FL_FAST_FX_ACQUIRE, /* `request_id`, `wait_ms`, the client's name; again if `is_stopped` */
    FL_FAST_FX_RENEW,   /* the token */
    FL_FAST_FX_DELETE,  /* the token */
    /* On the session's list at `place`: see fast/lua/list.lua. */
    FL_FAST_FX_OPEN,
    FL_FAST_FX_CHECK,
    FL_FAST_FX_PROBE, /* succeeds without Redis if the list is beside the key of `name` */
    FL_FAST_FX_READ,
    FL_FAST_FX_READ_ALL,
    FL_FAST_FX_ADD,
    FL_FAST_FX_UNDO,
    FL_FAST_FX_REMOVE,
    FL_FAST_FX_FIND,
    FL_FAST_FX_SEAL,
    FL_FAST_FX_EXPIRE,
    FL_FAST_FX_CLEAR,
};

struct fl_fast_event;

/* A notice is valid until the next effect is taken, an order until its result. */
struct fl_fast_effect {
    enum fl_fast_effect_type type;
    struct fl_session_id session;
    const char *name, *text;
    uint64_t request_id;
    uint64_t number; /* a token, a mark or a cursor */
    uint64_t place;  /* selects a Redis server; 0: the session's ID does */
    /* A key gets the sum of these. In the list, a note lasts for `outlast_ms`. */
    uint32_t ttl_ms, outlast_ms;
    bool is_own; /* REMOVE: leaves no note, unless the grant has several entries */
    uint32_t wait_ms;
    uint32_t timeout_ms; /* for Redis; 0: the driver's, which is also the longest */
    bool is_stopped;     /* make no further attempt; without a grant, the result is FL_E_CLOSED */
    struct fl_reply reply;
    void *driver; /* for the driver; NULL at first */

    /* Private. */
    struct fl_list link;
    void *subject;
    void (*done)(void *subject, const struct fl_fast_event *result);
};

/* --- Events --- */

/* A heartbeat or resume that the leader has answered, and that waits for K5. Embedded in its
 * owner. */
struct fl_fast_beat {
    enum fl_fast_beat_kind {
        FL_FAST_BEAT_CALL,   /* a unary KeepAlive: waits for its round, and for the renewals */
        FL_FAST_BEAT_RESUME, /* waits like a call, except for K11 */
        FL_FAST_BEAT_STREAM, /* waits only for what is not fresh */
    } kind;
    uint64_t asked_ms;   /* when it was sent to the leader */
    struct fl_str named; /* of a resume, from fl_fast_name_hold(); borrowed during the step */
    bool has_names;      /* the client has named its locks, even if it has none */
    enum fl_fast_verdict {
        FL_FAST_RENEWED,
        FL_FAST_UNKNOWN, /* a key or the list is not fresh; a stream needs `opened` */
        FL_FAST_LOST,    /* only for a call: a listed key, or the list, is gone */
    } verdict;
    char *why; /* of a call that fails; owned */
    void (*done)(struct fl_fast_beat *beat);

    /* Private. */
    struct fl_list link;
    uint64_t round, until_ms;
};

enum fl_fast_event_type {
    FL_FAST_EV_TICK,
    FL_FAST_EV_REQUEST, /* an Acquire, Release or Cancel */
    FL_FAST_EV_BEAT,
    FL_FAST_EV_STREAM_ENDED,
    FL_FAST_EV_SESSION_ENDED, /* the leader asks for its clean-up */
    FL_FAST_EV_SETTING,       /* the leader has reported which Redis counts */
    FL_FAST_EV_QUEUED,        /* the acquire of `order` waits */
    FL_FAST_EV_RESULT,
};

/* Borrowed during the step. */
struct fl_fast_event {
    enum fl_fast_event_type type;
    uint64_t now_ms, leaderless_ms;
    uint64_t n_disconnects;       /* from Redis, so far */
    const struct fl_rules *rules; /* NULL: none */
    struct fl_session_id session; /* BEAT, STREAM_ENDED, SESSION_ENDED */

    const struct fl_request *request;
    bool resumes_with_names; /* K13 applies to the session's stream */

    struct fl_fast_beat *beat;
    uint32_t delay_ms; /* SESSION_ENDED: the rest of its lock delay */
    uint32_t ttl_ms;   /* SESSION_ENDED; 0: unknown */
    uint64_t place;    /* SESSION_ENDED: of its list. A grant: of a list beside the key */
    bool is_mixed;     /* SETTING: an older gateway is connected */

    struct fl_fast_effect *order;
    const struct fl_reply *reply; /* of the leader, also for BEAT; NULL: there is no leader */
    int code;                     /* of Redis */
    const char *why;  /* of an error. SETTING: why this gateway's Redis does not count */
    uint64_t number;  /* the token of a grant, or the result of a list's operation */
    uint64_t sent_ms; /* of the attempt that was answered */
    struct {          /* the holder, if an acquire is refused */
        struct fl_str client;
        fl_token token;
        uint64_t held_for_ms;
    } holder;
    const struct fl_str *entries; /* of a page; `number` is the cursor of the next one, or 0 */
    size_t n_entries;
};

/* `random` makes hashes unpredictable. */
struct fl_fast_sessions *fl_fast_sessions_new(struct fl_hash_key key, uint32_t random);
/* Also frees the orders that have no result yet. */
void fl_fast_sessions_free(struct fl_fast_sessions *sessions);
void fl_fast_sessions_set_quotas(struct fl_fast_sessions *sessions, const struct fl_quotas *quotas);

void fl_fast_sessions_step(struct fl_fast_sessions *sessions, const struct fl_fast_event *event);
/* NULL: none is left. */
struct fl_fast_effect *fl_fast_sessions_take_effect(struct fl_fast_sessions *sessions);
/* A beat that has its verdict. Take all effects first: they have the losses that it relies on. */
struct fl_fast_beat *fl_fast_sessions_take_beat(struct fl_fast_sessions *sessions);
/* The time of the next tick; UINT64_MAX: none. */
uint64_t fl_fast_sessions_next_ms(const struct fl_fast_sessions *sessions);

/* Whether this answer of the leader must wait for K5. */
bool fl_fast_sessions_need_round(const struct fl_fast_sessions *sessions,
                                 const struct fl_fast_beat *beat,
                                 const struct fl_session_reply *reply);
static inline bool fl_fast_beat_is_pending(const struct fl_fast_beat *beat)
{
    return fl_list_is_linked(&beat->link);
}
/* Appends a lock that a resume names (K11). False: no grant has such a name or token. */
bool fl_fast_name_hold(struct fl_buf *named, const char *name, fl_token token, uint64_t request_id);
/* Also for a beat that is pending, or was never used. */
void fl_fast_beat_deinit(struct fl_fast_beat *beat);

/* Fast locks follow the leader's pages of `opened`, in pages with this rank. */
#define FL_FAST_PAGE_RANK UINT64_MAX
#define FL_FAST_PAGE_MAX  1000
struct fl_arena;
/* Appends the fast locks after the place `key` (0: all), and sets `more` and `place`. The list is
 * in the arena, and its strings are borrowed. */
void fl_fast_sessions_add_page(const struct fl_fast_sessions *sessions, uint64_t key,
                               struct fl_arena *arena, struct fl_session_reply *reply);

/* Locks that their holders have lost, as in struct fl_fast_counts. */
struct fl_fast_losses {
    uint64_t overlaps, vanished, expired_leases, late_grants;
};
struct fl_fast_losses fl_fast_sessions_losses(const struct fl_fast_sessions *sessions);

#endif
