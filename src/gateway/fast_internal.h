/* Shared by the files that implement fast_link.h. */
#ifndef FL_GATEWAY_FAST_INTERNAL_H
#define FL_GATEWAY_FAST_INTERNAL_H

#include "base/alloc.h"
#include "base/map.h"
#include "gateway/fast_link.h"
#include "gateway/internal.h"

/* Number of released tokens kept for each session, so that a repeated release succeeds. */
#define RELEASED_TOKENS 16
/* A3, as on the leader. */
#define ANOTHER_OWNER "the session belongs to another identity: use the credential of that identity"

/* A session that requested a fast lock here. */
struct fast_session {
    struct fl_fast_link *link;
    struct fl_session_id id;
    char client[FL_CLIENT_MAX + 1];
    char owner[FL_IDENTITY_MAX + 1]; /* the identity that may use it; empty: any */
    uint32_t ttl_ms;                 /* 0: not known yet */
    struct fl_routed_request routed; /* GET_SESSION, then AWAIT_SESSION_END */
    uint64_t moved_ms;               /* when the leader last reported a resume at another gateway */
    struct fl_timer move_check, stream_check;
    unsigned n_streamless; /* checks in a row that found no stream here */
    struct fl_list claims; /* claim.in_session */
    fl_token released[RELEASED_TOKENS];
    unsigned n_released;
};

/* A request for a name, and its grant. */
struct claim {
    struct fl_fast_hold hold;
    struct fl_fast_link *link;
    struct fast_session *session; /* NULL: abandoned */
    struct fl_list in_session;
    struct fl_list calls;               /* calls that wait for an answer */
    char *name;                         /* owned */
    uint64_t request_id;                /* of the client; Redis gets hold.request (K7) */
    uint16_t call_id;                   /* 0: it came on a stream */
    char identity[FL_IDENTITY_MAX + 1]; /* of the caller */
    /* Copied from the session, because Redis still needs them when the session is already freed. */
    char owner[FL_SESSION_ID_TEXT_SIZE];
    char client[FL_CLIENT_MAX + 1];
    bool is_held, is_queued; /* as counted by quotas; waiting locks also count as held */
};

struct call {
    struct fl_list in_claim;
    uint64_t tag;
    enum fl_request_type type;
};

struct fl_fast_link {
    struct fl_gateway *gateway;
    struct fl_fast *fast;
    struct fl_map sessions; /* by ID */
    struct fl_map claims;   /* by session and name */
    struct fl_quotas quotas;
    struct fl_map usage; /* counters for quotas */
    struct fl_hash_key usage_key;
    uint64_t last_attempt;  /* starts at random (K7) */
    struct fl_buf requests; /* received in this turn of the loop: each frame with its length */
    struct fl_turn_hook turn;
    uint64_t next_check_ms;
    enum fl_fast_cause logged_causes[FL_FAST_NODES_MAX]; /* of each shard */
    uint64_t logged_refusals[FL_FAST_CAUSES];
    bool has_logged_unchecked;
};

static inline uint32_t clamp_ms(uint64_t ms)
{
    return ms > UINT32_MAX ? UINT32_MAX : (uint32_t)ms;
}

static inline struct claim *claim_of(struct fl_fast_hold *hold)
{
    return FL_CONTAINER_OF(hold, struct claim, hold);
}

/* --- fast_sessions.c --- */

bool fl_fast_link__has_other_owner(const struct fast_session *session, struct fl_str identity);
void fl_claim__begin(struct claim *claim);
struct fast_session *fl_fast_link__find_session(const struct fl_fast_link *link,
                                                struct fl_session_id id);
struct fast_session *fl_fast_link__get_session(struct fl_fast_link *link, struct fl_session_id id);
void fl_fast_link__free_sessions(struct fl_fast_link *link);

/* --- fast_quotas.c --- */

void fl_claim__count(struct claim *claim, bool is_held, bool is_queued);
bool fl_claim__is_over_quota(const struct claim *claim, bool is_queued,
                             struct fl_quota_refusal *ret_refusal);

/* --- fast_claims.c --- */

uint64_t fl_claim__hash(struct fl_session_id id, struct fl_str name);
struct claim *fl_claim__find(const struct fl_fast_link *link, const struct fl_request *request,
                             uint64_t request_id, fl_token token);
void fl_claim__free(struct claim *claim);
void fl_claim__on_done(struct fl_fast_hold *hold);
void fl_claim__drop(struct claim *claim);
void fl_fast_link__answer_call(struct fl_fast_link *link, uint64_t tag, enum fl_request_type type,
                               struct fl_reply reply);
/* Answers all calls of the claim. */
void fl_claim__reply(struct claim *claim, struct fl_reply *reply);
void fl_claim__add_call(struct claim *claim, const struct fl_request *request);
void fl_claim__answer(struct claim *claim, enum fl_answer answer);
void fl_claim__refuse(struct claim *claim, enum fl_reply_status status, const char *text);
void fl_claim__refuse_quota(struct claim *claim, const struct fl_quota_refusal *refusal);
/* Only callers with the right to read the name may see its holder. */
bool fl_claim__may_read(const struct claim *claim, struct fl_str name);
void fl_claim__answer_held(struct claim *claim, enum fl_answer answer,
                           const struct fl_fast_holder *holder);
void fl_claim__notify_lost(struct claim *claim, const char *why);
/* For requests that never reached Redis. */
void fl_claim__fail(struct claim *claim, int error);
struct claim *fl_claim__new(struct fl_fast_link *link, const struct fl_request *request,
                            const struct fl_fast_handler *handler);

/* --- fast_locks.c --- */

void fl_fast_link__acquire(struct fl_fast_link *link, const struct fl_request *request);
void fl_fast_link__release(struct fl_fast_link *link, const struct fl_request *request);
/* As in the strict tier: ending a call does not cancel a request that another call repeated, and a
 * grant stays unless its call was abandoned. */
void fl_fast_link__cancel(struct fl_fast_link *link, const struct fl_request *request);

/* --- fast_queries.c --- */

void fl_fast_link__describe(struct fl_fast_link *link, const struct fl_request *request);
void fl_fast_link__list(struct fl_fast_link *link, const struct fl_request *request);

#endif
