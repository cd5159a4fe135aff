/* Watch: changes of holders of a name or prefix, without a gap.
 *
 * A watch survives a leader change: the next leader sends the changes of the last log entry again,
 * and all later ones. The gateway skips the changes that the client has: all nodes send an entry's
 * changes in the same order. The watch ends with WATCH_INTERRUPTED if the client does not have all
 * present holders yet, or if the node no longer has the changes since then.
 *
 * The client sets the pace: a node sends at most FL_WATCH_WINDOW events before the client has
 * received some. So each watch needs little memory here, and a slow client only delays its own
 * watch. */
#include <stdlib.h>

#include "base/alloc.h"
#include "base/error.h"
#include "gateway/internal.h"
#include "gateway/watch.h"
#include "protocol/wire.h"

struct fl_watch {
    struct fl_long_call base;
    struct fl_gateway *gateway;
    const struct fl_watch_sink *sink;
    void *ctx;
    struct fl_routed_request routed;
    struct fl_charge charge;
    char *name; /* owned; NULL: no request yet */
    bool is_prefix, is_ended;
    bool is_caught_up;       /* the present node has sent CAUGHT_UP */
    bool was_caught_up;      /* any node has: the client got it */
    bool is_complete;        /* the client has all changes so far, and can continue from there */
    bool is_slow_reader;     /* the client is slow */
    unsigned n_received;     /* events of this node since the last WATCH_MORE */
    uint64_t complete_index; /* the client has all changes up to here */
    uint64_t index;          /* of the last entry with sent changes; 0: none yet */
    unsigned n_sent;         /* number of its changes that the client has */
    unsigned n_skip;         /* of those: the present node has yet to repeat them */
    uint64_t rule_changes;   /* the gateway's count at the last request */
};

static void watch_detach(struct fl_watch *watch)
{
    fl_router_abandon(watch->gateway->router, &watch->routed);
    watch->is_ended = true;
}

static void watch_finish(struct fl_watch *watch, const struct fl_rpc_status *status)
{
    struct fl_gateway *gateway = watch->gateway;

    fl_audit_refusal(&gateway->audit, fl_loop_now_ms(gateway->loop), &watch->base.caller, "Watch",
                     status);
    watch_detach(watch);
    watch->sink->end(watch->ctx, status);
}

static void watch_fail(struct fl_watch *watch, enum fl_reason reason)
{
    struct fl_outcome outcome;

    fl_outcome_set(&outcome, reason);
    watch_finish(watch, &outcome.status);
}

static void watch_end(struct fl_long_call *call, const struct fl_rpc_status *status)
{
    struct fl_watch *watch = FL_CONTAINER_OF(call, struct fl_watch, base);

    if (!watch->is_ended)
        watch_finish(watch, status);
}

/* The log index to continue from; 0: start. */
static uint64_t next_index(const struct fl_watch *watch)
{
    return watch->index > watch->complete_index ? watch->index : watch->complete_index;
}

static void send_request(struct fl_watch *watch)
{
    struct fl_request request = {.type = FL_REQ_WATCH,
                                 .identity = watch->base.caller.identity,
                                 .name = fl_str_from(watch->name),
                                 .is_prefix = watch->is_prefix,
                                 .watch.from_index = next_index(watch)};
    struct fl_outcome outcome;
    int r = fl_router_send(watch->gateway->router, fl_loop_now_ms(watch->gateway->loop),
                           &watch->routed, &request, FL_ROUTE_LEADER, 0);

    watch->is_caught_up = false;
    watch->n_received = 0;
    watch->rule_changes = watch->gateway->rule_changes;
    if (r == FL_OK)
        return;
    fl_gateway__not_sent(watch->gateway, &request, r, &outcome);
    fl_gateway__count_refusal(watch->gateway, &watch->base.caller, &request, &outcome);
    watch_finish(watch, &outcome.status);
}

/* Whether to continue at the next node: the leader changed, or this node no longer has the
 * changes. */
static bool can_continue(const struct fl_watch *watch, enum fl_routed_result how,
                         const struct fl_reply *reply)
{
    if (!watch->is_complete)
        return false;
    if (how == FL_ROUTED_LEADER_CHANGED)
        return true;
    return how == FL_ROUTED_REPLIED && reply->status == FL_REPLY_ANSWER &&
           reply->answer == FL_ANS_ENDED && watch->is_caught_up;
}

static void on_done(struct fl_routed_request *routed, enum fl_routed_result how,
                    const struct fl_reply *reply)
{
    struct fl_watch *watch = FL_CONTAINER_OF(routed, struct fl_watch, routed);
    struct fl_outcome outcome;

    fl_gateway__settle(watch->gateway, &watch->charge, how, reply);
    if (can_continue(watch, how, reply)) {
        /* After a change of the access rules, the node may omit some names below a prefix: better
         * send some changes again than skip one. */
        if (watch->is_prefix && watch->rule_changes != watch->gateway->rule_changes)
            watch->n_sent = 0;
        watch->n_skip = watch->n_sent;
        send_request(watch);
        return;
    }
    if (fl_outcome_of(&outcome, how, reply))
        fl_outcome_set(&outcome, FL_REASON_INTERNAL);
    fl_client_meter_failed(
        watch->gateway->clients, fl_loop_now_ms(watch->gateway->loop), watch->base.caller.peer,
        &(struct fl_request){.type = FL_REQ_WATCH, .identity = watch->base.caller.identity},
        &outcome);
    watch_finish(watch, &outcome.status);
}

/* Whether the client already has this change. */
static bool is_known(struct fl_watch *watch, const struct fl_push *push)
{
    if (push->watch.index <= watch->complete_index)
        return true;
    if (push->watch.index != watch->index) {
        watch->complete_index = push->watch.index - 1;
        watch->index = push->watch.index;
        watch->n_sent = watch->n_skip = 0;
    }
    if (watch->n_skip == 0) {
        watch->n_sent++;
        return false;
    }
    watch->n_skip--;
    return true;
}

static Fencelock__V1__WatchResponse__Kind kind_of(const struct fl_push *push)
{
    if (push->type == FL_PUSH_CAUGHT_UP)
        return FENCELOCK__V1__WATCH_RESPONSE__KIND__CAUGHT_UP;
    if (push->watch.present)
        return FENCELOCK__V1__WATCH_RESPONSE__KIND__PRESENT;
    return push->watch.granted ? FENCELOCK__V1__WATCH_RESPONSE__KIND__GRANTED
                               : FENCELOCK__V1__WATCH_RESPONSE__KIND__ENDED;
}

static void send_event(struct fl_watch *watch, const struct fl_push *push)
{
    Fencelock__V1__WatchResponse response = FENCELOCK__V1__WATCH_RESPONSE__INIT;
    struct fl_arena arena;
    int r;

    fl_arena_init(&arena);
    response.kind = kind_of(push);
    response.name = fl_arena_text(&arena, push->watch.name);
    response.token = push->watch.token;
    response.client = fl_arena_text(&arena, push->watch.client);
    if (push->watch.granted)
        response.value = fl_arena_text(&arena, push->watch.value);
    else
        response.cause_text = fl_arena_text(&arena, push->watch.why);
    response.mode = fl_wire_mode(push->watch.mode);
    response.cause = fl_wire_cause(push->watch.cause);
    response.index = push->watch.index;
    if (push->type == FL_PUSH_CAUGHT_UP && watch->is_prefix)
        response.other_homes =
            fl_call_other_homes(&arena, watch->gateway->placement, watch->gateway->instance,
                                fl_str_from(watch->name), &response.n_other_homes);
    r = watch->sink->event(watch->ctx, &response.base);
    fl_arena_deinit(&arena);
    if (r == FL_E_BUSY)
        watch->is_slow_reader = true;
    else if (r < 0)
        watch_fail(watch, FL_REASON_OUT_OF_MEMORY);
}

/* Tells the node that the client received events. */
static void request_more(struct fl_watch *watch)
{
    while (!watch->is_slow_reader && watch->n_received >= FL_WATCH_WINDOW / 2) {
        watch->n_received -= FL_WATCH_WINDOW / 2;
        fl_router_watch_more(watch->gateway->router, &watch->routed);
    }
}

void fl_watch_resume(struct fl_watch *watch)
{
    watch->is_slow_reader = false;
    request_more(watch);
}

/* True: the client has no CAUGHT_UP yet. */
static bool on_caught_up(struct fl_watch *watch, const struct fl_push *push)
{
    bool is_first = !watch->was_caught_up;

    watch->is_caught_up = watch->was_caught_up = watch->is_complete = true;
    if (push->watch.index > watch->complete_index)
        watch->complete_index = push->watch.index;
    return is_first;
}

static void on_pushed(struct fl_routed_request *routed, const struct fl_push *push)
{
    struct fl_watch *watch = FL_CONTAINER_OF(routed, struct fl_watch, routed);
    bool is_new = push->type == FL_PUSH_CAUGHT_UP ? on_caught_up(watch, push)
                                                  : push->watch.present || !is_known(watch, push);

    watch->n_received++;
    request_more(watch);
    if (is_new)
        send_event(watch, push); /* may end the watch */
}

void fl_watch_begin(struct fl_watch *watch, const Fencelock__V1__WatchRequest *message,
                    const struct fl_caller *caller)
{
    struct fl_request request = {.type = FL_REQ_WATCH, .identity = caller->identity};
    struct fl_outcome outcome;

    watch->base.caller = fl_caller_copy(caller);
    if (!fl_gateway__read(watch->gateway, &message->base, false, &request, &outcome) ||
        !fl_gateway__admit(watch->gateway, caller, &request, &watch->charge, &outcome)) {
        fl_gateway__count_refusal(watch->gateway, caller, &request, &outcome);
        watch_finish(watch, &outcome.status);
        return;
    }
    watch->name = fl_xstrdup(message->name);
    watch->is_prefix = request.is_prefix;
    /* The client may have a part of this entry: send all of it again. */
    watch->index = request.watch.from_index;
    watch->complete_index = request.watch.from_index != 0 ? request.watch.from_index - 1 : 0;
    watch->is_complete = request.watch.from_index != 0;
    send_request(watch);
}

struct fl_watch *fl_watch_new(struct fl_gateway *gateway, const struct fl_watch_sink *sink,
                              void *ctx)
{
    struct fl_watch *watch = fl_xcalloc(1, sizeof *watch);

    watch->gateway = gateway;
    watch->sink = sink;
    watch->ctx = ctx;
    watch->routed.done = on_done;
    watch->routed.pushed = on_pushed;
    watch->base.request_type = FL_REQ_WATCH;
    watch->base.end = watch_end;
    fl_list_append(&gateway->long_calls, &watch->base.in_gateway);
    gateway->n_watches++;
    return watch;
}

void fl_watch_free(struct fl_watch *watch)
{
    watch_detach(watch);
    fl_list_remove(&watch->base.in_gateway);
    watch->gateway->n_watches--;
    fl_caller_deinit(&watch->base.caller);
    fl_charge_deinit(&watch->charge);
    free(watch->name);
    free(watch);
}

/* --- gRPC: the call's data is its watch until the call ends --- */

static int call_event(void *ctx, const ProtobufCMessage *event)
{
    return fl_gateway__send(ctx, event);
}

static void call_end(void *ctx, const struct fl_rpc_status *status)
{
    fl_rpc_call_finish(ctx, status);
}

static const struct fl_watch_sink call_sink = {call_event, call_end};

static void on_open(struct fl_rpc_call *call)
{
    const struct fl_gateway_method *method = fl_rpc_call_method_ctx(call);
    struct fl_watch *watch = fl_watch_new(method->gateway, &call_sink, call);

    fl_rpc_call_set_data(call, watch);
    if (watch->gateway->is_draining)
        watch_fail(watch, FL_REASON_SHUTTING_DOWN);
}

static void on_message(struct fl_rpc_call *call, const uint8_t *data, size_t len)
{
    struct fl_watch *watch = fl_rpc_call_data(call);
    struct fl_caller caller;
    struct fl_outcome outcome;
    ProtobufCMessage *message = NULL;
    struct fl_arena arena;

    if (watch->is_ended)
        return;
    if (watch->name != NULL) {
        watch_fail(watch, FL_REASON_BAD_MESSAGE);
        return;
    }
    fl_arena_init(&arena);
    if (fl_gateway__identify_call(call, watch->gateway, &caller, &outcome))
        message = fl_gateway__unpack(&arena, &fencelock__v1__watch_request__descriptor, data, len,
                                     &outcome);
    if (message != NULL)
        fl_watch_begin(watch, (const Fencelock__V1__WatchRequest *)message, &caller);
    else
        watch_finish(watch, &outcome.status);
    fl_arena_deinit(&arena);
}

static void on_writable(struct fl_rpc_call *call)
{
    fl_watch_resume(fl_rpc_call_data(call));
}

static void on_gone(struct fl_rpc_call *call, enum fl_rpc_gone why)
{
    (void)why;
    fl_watch_free(fl_rpc_call_data(call));
}

const struct fl_rpc_handler fl_gateway__watch_handler = {
    .on_open = on_open,
    .on_message = on_message,
    .on_writable = on_writable,
    .on_gone = on_gone,
};
