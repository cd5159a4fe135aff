#include "gateway/answers.h"

#include "base/wire.h"
#include "protocol/page.h"
#include "protocol/wire.h"

/* A token goes into the field of its tier, so that one of the fast tier cannot pass for a fence of
 * the strict one. `CASE` is the message's name in its constants. */
#define PUT_TOKEN(message, CASE, is_of, value)                                                     \
    do {                                                                                           \
        if ((is_of) == FL_TIER_STRICT) {                                                           \
            (message)->token = (value);                                                            \
        } else {                                                                                   \
            (message)->has_fast_token_case = FENCELOCK__V1__##CASE##__HAS_FAST_TOKEN_FAST_TOKEN;   \
            (message)->fast_token = (value);                                                       \
        }                                                                                          \
    } while (0)

static Fencelock__V1__Tier tier_of(enum fl_request_tier tier)
{
    return tier == FL_TIER_FAST ? FENCELOCK__V1__TIER__FAST : FENCELOCK__V1__TIER__STRICT;
}

/* --- Sessions --- */

ProtobufCMessage *fl_answer_create_session(struct fl_arena *arena, const struct fl_reply *reply)
{
    FL_WIRE_NEW(arena, response, CreateSessionResponse, CREATE_SESSION_RESPONSE);

    response->session_id = fl_wire_session(arena, reply->session.id);
    response->ttl_ms = reply->session.ttl_ms;
    return &response->base;
}

ProtobufCMessage *fl_answer_keep_alive(struct fl_arena *arena, const struct fl_reply *reply)
{
    FL_WIRE_NEW(arena, response, KeepAliveResponse, KEEP_ALIVE_RESPONSE);

    response->ttl_ms = reply->session.ttl_ms;
    return &response->base;
}

static Fencelock__V1__OpenSessionResponse__Hold *hold_of(struct fl_arena *arena,
                                                         const struct fl_reply_request *request)
{
    FL_WIRE_NEW(arena, hold, OpenSessionResponse__Hold, OPEN_SESSION_RESPONSE__HOLD);

    hold->name = fl_arena_text(arena, request->name);
    PUT_TOKEN(hold, OPEN_SESSION_RESPONSE__HOLD, request->tier, request->token);
    hold->request_id = request->request_id;
    hold->mode = fl_wire_mode(request->mode);
    FL_WIRE_SLOT(hold, OPEN_SESSION_RESPONSE__HOLD, request);
    return hold;
}

static Fencelock__V1__OpenSessionResponse__Wait *wait_of(struct fl_arena *arena,
                                                         const struct fl_reply_request *request)
{
    FL_WIRE_NEW(arena, wait, OpenSessionResponse__Wait, OPEN_SESSION_RESPONSE__WAIT);

    wait->name = fl_arena_text(arena, request->name);
    wait->request_id = request->request_id;
    wait->mode = fl_wire_mode(request->mode);
    wait->tier = tier_of(request->tier);
    return wait;
}

Fencelock__V1__OpenSessionResponse__Opened *
fl_answer_opened(struct fl_arena *arena, struct fl_request_place page, const struct fl_reply *reply)
{
    FL_WIRE_NEW(arena, opened, OpenSessionResponse__Opened, OPEN_SESSION_RESPONSE__OPENED);

    opened->session_id = fl_wire_session(arena, reply->session.id);
    opened->ttl_ms = reply->session.ttl_ms;
    opened->promises_releases = true;
    if (page.key != 0)
        opened->page_token = fl_page_of_place(arena, page);
    if (reply->session.more)
        opened->next_page_token = fl_page_of_place(arena, reply->session.place);
    if (reply->session.n_requests == 0)
        return opened;
    opened->holds = fl_arena_alloc(arena, reply->session.n_requests * sizeof *opened->holds);
    opened->waits = fl_arena_alloc(arena, reply->session.n_requests * sizeof *opened->waits);
    for (size_t i = 0; i < reply->session.n_requests; i++) {
        if (reply->session.requests[i].token != 0)
            opened->holds[opened->n_holds++] = hold_of(arena, &reply->session.requests[i]);
        else
            opened->waits[opened->n_waits++] = wait_of(arena, &reply->session.requests[i]);
    }
    return opened;
}

/* --- Locks --- */

/* Field numbers of AcquireResponse and ReleaseResponse. */
enum {
    ACQUIRE_GRANTED = 1,
    ACQUIRE_TOKEN = 2,
    ACQUIRE_LEASE_MS = 3,
    ACQUIRE_LEASE_UNTIL_MS = 4,
    ACQUIRE_REQUEST_ID = 5,
    ACQUIRE_LOG_INDEX = 8,
    ACQUIRE_TIER = 9,
    ACQUIRE_FAST_TOKEN = 10,
    ACQUIRE_WAITED_MS = 12,
    RELEASE_LOG_INDEX = 1,
};

static Fencelock__V1__Holder *present_holder(struct fl_arena *arena, const struct fl_reply *reply)
{
    if (reply->acquire.holder.token == 0) /* closed by a lock-delay */
        return NULL;
    FL_WIRE_NEW(arena, holder, Holder, HOLDER);
    holder->client = fl_arena_text(arena, reply->acquire.holder.client);
    PUT_TOKEN(holder, HOLDER, reply->tier, reply->acquire.holder.token);
    holder->held_for_ms = reply->acquire.holder.held_for_ms;
    holder->mode = fl_wire_mode(reply->acquire.mode);
    return holder;
}

/* Starts with the fields that the node has packed. */
static Fencelock__V1__AcquireResponse *begin_acquired(struct fl_arena *arena, struct fl_str body)
{
    const char *field;
    ProtobufCMessage *details =
        body.len != 0 ? fl_wire_unpack(arena, &fencelock__v1__acquire_response__descriptor,
                                       body.data, body.len, &field)
                      : NULL;

    if (details != NULL)
        return (Fencelock__V1__AcquireResponse *)details;
    FL_WIRE_NEW(arena, response, AcquireResponse, ACQUIRE_RESPONSE);
    return response;
}

/* A message may come in parts, so the node's fields follow ours as the node has packed them. Of two
 * values for a field, the last one counts. */
static void put_grant(struct fl_buf *out, const struct fl_reply *reply,
                      const struct fl_acquire_call *call)
{
    const struct fl_acquire_reply *grant = &reply->acquire;

    fl_wire_put_varint(out, ACQUIRE_GRANTED, true);
    fl_wire_put_nonzero(out, ACQUIRE_TOKEN, reply->tier == FL_TIER_STRICT ? grant->token : 0);
    fl_wire_put_nonzero(out, ACQUIRE_LEASE_MS, grant->lease_ms);
    fl_wire_put_nonzero(out, ACQUIRE_LEASE_UNTIL_MS, call->wall_ms + grant->lease_ms);
    fl_wire_put_nonzero(out, ACQUIRE_REQUEST_ID, call->request_id);
    fl_wire_put_nonzero(out, ACQUIRE_LOG_INDEX, reply->index);
    fl_wire_put_nonzero(out, ACQUIRE_TIER, (uint64_t)tier_of(reply->tier));
    if (reply->tier == FL_TIER_FAST || call->wants_fast_token)
        fl_wire_put_varint(out, ACQUIRE_FAST_TOKEN, grant->token);
    fl_buf_put(out, grant->details.data, grant->details.len);
    if (call->waited_ms != 0)
        fl_wire_put_varint(out, ACQUIRE_WAITED_MS,
                           call->waited_ms + fl_wire_number(grant->details, ACQUIRE_WAITED_MS));
}

/* Unpacks the node's fields, because the holder may need a fast_token. */
static void put_refusal(struct fl_buf *out, const struct fl_reply *reply,
                        const struct fl_acquire_call *call)
{
    Fencelock__V1__AcquireResponse *response;
    struct fl_arena arena;

    fl_arena_init(&arena);
    response = begin_acquired(&arena, reply->acquire.details);
    response->request_id = call->request_id;
    response->log_index = reply->index;
    response->cause = reply->answer == FL_ANS_CANCELLED    ? FENCELOCK__V1__CAUSE__CANCELLED
                      : reply->answer == FL_ANS_SUPERSEDED ? FENCELOCK__V1__CAUSE__SUPERSEDED
                                                           : FENCELOCK__V1__CAUSE__TIMED_OUT;
    if (response->holder == NULL)
        response->holder = present_holder(&arena, reply);
    if (call->wants_fast_token && response->holder != NULL && response->holder->token != 0)
        PUT_TOKEN(response->holder, HOLDER, FL_TIER_FAST, response->holder->token);
    fl_wire_put_fields(out, &response->base);
    fl_arena_deinit(&arena);
}

void fl_answer_acquire(struct fl_buf *out, const struct fl_reply *reply,
                       const struct fl_acquire_call *call)
{
    if (reply->answer == FL_ANS_GRANTED)
        put_grant(out, reply, call);
    else
        put_refusal(out, reply, call);
}

Fencelock__V1__OpenSessionResponse__Lost *fl_answer_lost(struct fl_arena *arena,
                                                         const struct fl_push *push)
{
    FL_WIRE_NEW(arena, lost, OpenSessionResponse__Lost, OPEN_SESSION_RESPONSE__LOST);

    lost->name = fl_arena_text(arena, push->notice.name);
    PUT_TOKEN(lost, OPEN_SESSION_RESPONSE__LOST, push->tier, push->notice.token);
    lost->request_id = push->notice.request_id;
    lost->cause = fl_wire_cause(push->notice.cause);
    lost->by = fl_arena_text(arena, push->notice.actor);
    lost->reason = fl_arena_text(arena, push->notice.reason);
    return lost;
}

Fencelock__V1__OpenSessionResponse__Contended *fl_answer_contended(struct fl_arena *arena,
                                                                   const struct fl_push *push)
{
    FL_WIRE_NEW(arena, contended, OpenSessionResponse__Contended, OPEN_SESSION_RESPONSE__CONTENDED);

    contended->name = fl_arena_text(arena, push->notice.name);
    contended->token = push->notice.token;
    contended->waiters = push->notice.waiters;
    return contended;
}

void fl_answer_release(struct fl_buf *out, const struct fl_reply *reply)
{
    fl_wire_put_nonzero(out, RELEASE_LOG_INDEX, reply->index);
}
