#include "app.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/error.h"
#include "base/lease.h"
#include "client/error_info.h"
#include "client/routing.h"
#include "lock.pb-c.h"

/* The checker stores this many requests per session. */
#define REQUESTS_PER_SESSION (CHECKER_REQUESTS_MAX - 40)

static void on_worker(void *ctx);
static void settle(struct app *app);

static uint64_t now_us(const struct app *app)
{
    return app->process.time->now_us;
}

static void worker_in(struct app_worker *worker, uint64_t least_ms, uint64_t most_ms)
{
    struct process *process = &worker->app->process;

    alarm_set(&worker->alarm,
              process_now_ms(process) + timeline_between(process->time, least_ms, most_ms));
}

/* --- The stream --- */

static void step(struct app *app, struct fl_session_event *event)
{
    event->now_ms = process_now_ms(&app->process);
    fl_session_step(&app->session, event);
    settle(app);
}

static void step_down(struct app *app, const struct fl_rpc_status *status)
{
    struct fl_error_info error;
    struct fl_session_event event = {.type = FL_SESSION_EV_DOWN, .error = &error};

    fl_wire_error(status, &error);
    step(app, &event);
}

static const struct fl_rpc_status unreachable = {.code = FL_RPC_UNAVAILABLE,
                                                 .message = "the connection broke"};

/* Reports an answer of the log, with its index. */
static void note_answer(struct app *app, const uint8_t *data, size_t len)
{
    Fencelock__V1__OpenSessionResponse *response =
        fencelock__v1__open_session_response__unpack(NULL, len, data);
    struct truth *cluster = checker_cluster_of(app->checker, app->number);
    uint64_t id = 0, index = 0;

    if (response == NULL) {
        timeline_fail(app->process.time, "%s received an invalid message", app->process.name);
        return;
    }
    if (response->message_case == FENCELOCK__V1__OPEN_SESSION_RESPONSE__MESSAGE_ACQUIRED) {
        id = response->acquired->request_id;
        index = response->acquired->response->log_index;
    }
    timeline_mix(app->process.time, (uint64_t)response->message_case << 32 ^ index ^ id);
    for (unsigned i = 0; i < app->config->workers && index != 0 && cluster != NULL; i++) {
        struct app_worker *worker = &app->workers[i];

        if (worker->request.id == id && worker->state == WORKER_ASKS)
            linear_add(&cluster->linear, index, false, worker->asked_us, now_us(app));
    }
    fencelock__v1__open_session_response__free_unpacked(response, NULL);
}

static void hear_kept(struct app *app, bool is_message, bool is_open)
{
    if (is_message) {
        fl_session_return_to_kept(&app->session, process_now_ms(&app->process));
        app->stream = app->kept;
        app->host = app->kept_host;
    } else {
        fl_session_forget_kept(&app->session);
        if (is_open)
            conn_close(app->kept, &app->process);
    }
    app->kept = NULL;
}

static void hear_stream(void *ctx, struct conn *conn, const void *data, size_t len)
{
    struct app *app = ctx;
    const uint8_t *bytes = data;
    struct fl_rpc_status status = unreachable;

    if (conn == app->kept)
        hear_kept(app, data != NULL && bytes[0] == RPC_MESSAGE, data != NULL);
    if (conn != app->stream)
        return;
    if (data != NULL && bytes[0] == RPC_MESSAGE) {
        note_answer(app, bytes + 1, len - 1);
        if (fl_wire_deliver(&app->session, process_now_ms(&app->process), bytes + 1, len - 1) < 0)
            timeline_fail(app->process.time, "%s received an invalid message", app->process.name);
        settle(app);
        return;
    }
    if (data != NULL) {
        gateway_host_read_status(bytes + 1, len - 1, &status);
        conn_close(conn, &app->process);
    }
    app->stream = NULL;
    app->lost_us = now_us(app);
    step_down(app, &status);
}

static void move_on(struct app *app)
{
    app->host = (app->host + 1) % app->n_gateways;
}

static void begin_stream(struct app *app)
{
    app->stream_number++;
    if (app->back_us < app->lost_us)
        app->back_us = now_us(app);
    app->stream = gateway_host_call(&app->gateways[app->host], &app->process, hear_stream, app,
                                    "/fencelock.v1.LockService/OpenSession");
    app->is_refused = app->stream == NULL;
}

static void drop_stream(struct app *app)
{
    if (app->stream != NULL)
        conn_abort(app->stream, &app->process);
    app->stream = NULL;
    app->is_refused = false;
}

static void send_effect(struct app *app, const struct fl_session_effect *effect)
{
    uint8_t *message;
    size_t len;

    if (app->stream == NULL || fl_wire_pack(effect, &app->wire, &message, &len) < 0)
        return;
    gateway_host_say(app->stream, &app->process, RPC_MESSAGE, message, len);
    free(message);
    if (effect->type == FL_SESSION_FX_SEND_CLOSE)
        gateway_host_say(app->stream, &app->process, RPC_HALF_CLOSE, NULL, 0);
}

/* --- What the session says --- */

static struct app_worker *worker_of(struct fl_client_request *request)
{
    return FL_CONTAINER_OF(request, struct app_worker, request);
}

static void hold_on(struct app_worker *worker)
{
    struct app *app = worker->app;

    app->counts.granted++;
    if (app->session.believe_until_ms <= process_now_ms(&app->process))
        timeline_fail(app->process.time, "T10: %s got a grant of %s after its lease",
                      app->process.name, worker->request.name);
    wish_granted(&worker->request, app->checker, app->number);
    worker->is_held = true;
    worker->state = WORKER_HOLDS;
    worker->will_release = false;
    timeline_tell(app->process.time, "%s has %s, token %llu", app->process.name,
                  worker->request.name, (unsigned long long)worker->request.token);
}

static void hold_off(struct app_worker *worker)
{
    if (worker->is_held)
        wish_given_up(&worker->request, worker->app->checker, worker->app->number);
    worker->is_held = false;
}

static void on_refused(struct app_worker *worker, const struct fl_error_info *error)
{
    struct app *app = worker->app;

    app->counts.refused++;
    if (error->code == FL_E_HELD || error->code == FL_E_TIMEOUT || error->code == FL_E_SUPERSEDED)
        app->done_us = now_us(app);
    if (error->code == FL_E_HELD)
        checker_refused(app->checker, app->number, worker->request.id, FL_ANS_HELD);
    else if (error->code == FL_E_TIMEOUT)
        checker_refused(app->checker, app->number, worker->request.id, FL_ANS_TIMED_OUT);
    else if (fl_routing_is_wrong_home(error))
        checker_refused(app->checker, app->number, worker->request.id, FL_ANS_WRONG_HOME);
    else if (error->code == FL_E_SUPERSEDED && !worker->request.terms.newest_only)
        timeline_fail(app->process.time, "L7: a plain wait was superseded");
    else if (error->code == FL_E_SUPERSEDED)
        checker_refused(app->checker, app->number, worker->request.id, FL_ANS_SUPERSEDED);
}

static void on_belief(struct app *app, uint64_t until_ms)
{
    struct fl_session_id id;

    if (until_ms == 0) {
        app->counts.ended += !app->session.is_closing;
        return;
    }
    if (fl_session_id_parse(fl_str_from(app->session.id), &id) < 0) {
        timeline_fail(app->process.time, "no session id: %s", app->session.id);
        return;
    }
    if (app->number != (uint32_t)id.low) {
        app->number = (uint32_t)id.low;
        app->n_asked = 0;
        app->counts.sessions++;
        timeline_tell(app->process.time, "%s opens session %u", app->process.name, app->number);
    }
    if (until_ms > app->beat_ms + fl_lease_validity_ms(app->session.ttl_ms))
        timeline_fail(app->process.time, "T6: %s relies on its lease %llu ms too long",
                      app->process.name,
                      (unsigned long long)(until_ms - app->beat_ms -
                                           fl_lease_validity_ms(app->session.ttl_ms)));
    if (until_ms != app->believed_ms)
        checker_believes(app->checker, app->number, process_when_us(&app->process, until_ms));
    app->believed_ms = until_ms;
}

static void on_effect(void *ctx, const struct fl_session_effect *effect)
{
    struct app *app = ctx;
    struct app_worker *worker = effect->request != NULL ? worker_of(effect->request) : NULL;

    switch (effect->type) {
    case FL_SESSION_FX_CONNECT:
        begin_stream(app);
        break;
    case FL_SESSION_FX_DROP:
        drop_stream(app);
        if (effect->move_on)
            move_on(app);
        break;
    case FL_SESSION_FX_KEEP:
        app->kept = app->stream;
        app->kept_host = app->host;
        app->stream = NULL;
        move_on(app);
        break;
    case FL_SESSION_FX_DROP_KEPT:
        conn_abort(app->kept, &app->process);
        app->kept = NULL;
        break;
    case FL_SESSION_FX_BELIEF:
        on_belief(app, effect->until_ms);
        break;
    case FL_SESSION_FX_GRANTED:
        hold_on(worker);
        break;
    case FL_SESSION_FX_REFUSED:
        on_refused(worker, effect->error);
        break;
    case FL_SESSION_FX_LOST:
        app->counts.lost++;
        timeline_tell(app->process.time, "%s loses %s", app->process.name, worker->request.name);
        hold_off(worker);
        break;
    case FL_SESSION_FX_RELEASED:
        app->counts.released++;
        app->done_us = now_us(app);
        break;
    case FL_SESSION_FX_UNRELEASED:
    case FL_SESSION_FX_CONTENDED:
        break;
    case FL_SESSION_FX_DONE:
        if (worker->is_held && !app->session.is_closing)
            timeline_fail(app->process.time, "T10: %s lost %s without a notification",
                          app->process.name, worker->request.name);
        hold_off(worker);
        worker->state = WORKER_IDLE;
        break;
    default:
        if (effect->type == FL_SESSION_FX_SEND_HEARTBEAT || effect->type == FL_SESSION_FX_SEND_OPEN)
            app->beat_ms = process_now_ms(&app->process);
        send_effect(app, effect);
    }
}

/* Call after each step, outside of all session functions. */
static void settle(struct app *app)
{
    const char *broken = fl_session__check(&app->session);

    if (broken != NULL)
        timeline_fail(app->process.time, "the SDK's invariant %s", broken);
    if (app->session.state == FL_SESSION_LIVE) /* with or without a close message */
        on_belief(app, app->session.believe_until_ms);
    if (app->is_refused) {
        app->is_refused = false;
        step_down(app, &unreachable);
        move_on(app);
        return;
    }
    alarm_set(&app->tick, fl_session_next_ms(&app->session));
    if (app->config->is_scripted)
        return;
    for (unsigned i = 0; i < app->config->workers; i++) {
        struct app_worker *worker = &app->workers[i];

        if (worker->alarm.at_us != UINT64_MAX)
            continue;
        if (worker->state == WORKER_IDLE)
            worker_in(worker, 0, app->config->think_ms_max);
        else if (worker->state == WORKER_HOLDS)
            worker_in(worker, 0, app->config->hold_ms_max / 2);
    }
}

static void on_tick(void *ctx)
{
    struct app *app = ctx;
    struct fl_session_event event = {.type = FL_SESSION_EV_TICK};

    if (app->process.is_up)
        step(app, &event);
}

/* --- The workers --- */

static void do_ask(struct app_worker *worker)
{
    struct app *app = worker->app;
    struct fl_session_event event = {.type = FL_SESSION_EV_ACQUIRE, .request = &worker->request};

    worker->state = WORKER_ASKS;
    worker->asked_us = now_us(app);
    app->counts.asked++;
    app->n_asked++;
    step(app, &event);
    if (worker->state == WORKER_ASKS && app->number != 0)
        checker_asked(app->checker, app->number, worker->request.id, worker->request.wait_ms);
}

static void ask(struct app_worker *worker)
{
    struct app *app = worker->app;
    struct timeline *t = app->process.time;

    worker->request = wish_draw(&worker->wish, app->config, t);
    do_ask(worker);
    if (worker->request.wait_ms > 0 && timeline_one_in(t, app->config->cancel_one_in))
        worker_in(worker, 0, worker->request.wait_ms);
}

static void cancel(struct app_worker *worker)
{
    struct fl_session_event event = {.type = FL_SESSION_EV_CANCEL, .request = &worker->request};

    step(worker->app, &event);
}

static void give_back(struct app_worker *worker)
{
    struct fl_session_event event = {.type = FL_SESSION_EV_RELEASE, .request = &worker->request};

    hold_off(worker);
    worker->state = WORKER_RELEASES;
    step(worker->app, &event);
}

/* The classic mistake: writes without checking its lease. After a stop, only the store's fence
 * prevents it. */
struct store_write {
    unsigned resource;
    fl_token token;
};

static void on_write(void *ctx, uint64_t a, const void *data, size_t len)
{
    const struct store_write *write = data;

    (void)a;
    (void)len;
    fence_write(ctx, write->resource, write->token);
}

static void write_to_store(struct app_worker *worker)
{
    struct app *app = worker->app;
    struct store_write write = {wish_number(worker->request.name), worker->request.token};
    uint64_t at_us = now_us(app) + timeline_between(app->process.time, 100, 5 * MS);

    if (worker->request.mode != FL_EXCLUSIVE)
        return;
    if (!app->config->is_scripted && timeline_one_in(app->process.time, 30))
        at_us += timeline_between(app->process.time, 0, 20 * S); /* stuck in some queue */
    timeline_at(app->process.time, at_us, on_write, app->fence, 0, &write, sizeof write);
}

static void close_session(struct app *app)
{
    struct fl_session_event event = {.type = FL_SESSION_EV_CLOSE};

    if (app->session.is_closing && process_now_ms(&app->process) < app->close_by_ms)
        return;
    if (app->session.is_closing)
        event = (struct fl_session_event){.type = FL_SESSION_EV_ENDED, .cause = FL_LOST_LEASE};
    app->close_by_ms = process_now_ms(&app->process) + app->config->timeout_ms;
    timeline_tell(app->process.time, "%s closes session %u", app->process.name, app->number);
    step(app, &event);
}

static bool is_idle(const struct app *app)
{
    for (unsigned i = 0; i < app->config->workers; i++)
        if (app->workers[i].state != WORKER_IDLE)
            return false;
    return true;
}

static void init_session(struct app *app)
{
    fl_session_init(&app->session, app->config->ttl_ms, app->config->timeout_ms,
                    fl_random_u64(&app->process.time->random), on_effect, app);
    app->number = 0;
    app->n_asked = 0;
    app->wants_close = false;
}

/* Waits for the other workers, closes the session, and opens another. */
static bool is_renewing(struct app *app)
{
    if (app->n_asked > REQUESTS_PER_SESSION || timeline_one_in(app->process.time, 150))
        app->wants_close = true;
    if (!app->wants_close)
        return false;
    if (!is_idle(app))
        return true;
    if (fl_session_is_closed(&app->session))
        init_session(app);
    else
        close_session(app);
    return true;
}

static void on_worker(void *ctx)
{
    struct app_worker *worker = ctx;
    struct app *app = worker->app;

    if (!app->process.is_up)
        return;
    switch (worker->state) {
    case WORKER_IDLE:
        if (app->is_stopping)
            return;
        if (is_renewing(app))
            worker_in(worker, 50, 200);
        else if (timeline_one_in(app->process.time, app->config->look_one_in))
            look_start(&app->look, app->gateways[app->host].address,
                       (unsigned)timeline_between(app->process.time, 0, app->config->names - 1));
        else
            ask(worker);
        break;
    case WORKER_ASKS:
        cancel(worker);
        break;
    case WORKER_HOLDS:
        if (worker->will_release) {
            give_back(worker);
        } else {
            write_to_store(worker);
            worker->will_release = true;
        }
        break;
    case WORKER_RELEASES:
        break;
    }
    settle(app);
}

/* --- Scripts --- */

void app_ask(struct app *app, unsigned worker, unsigned name, int mode, uint32_t wait_ms)
{
    struct app_worker *w = &app->workers[worker];

    w->request = wish_plain(&w->wish, name, mode, wait_ms);
    do_ask(w);
}

void app_give_back(struct app *app, unsigned worker)
{
    give_back(&app->workers[worker]);
}

void app_write(struct app *app, unsigned worker)
{
    write_to_store(&app->workers[worker]);
}

bool app_holds(const struct app *app, unsigned worker)
{
    return app->workers[worker].state == WORKER_HOLDS;
}

/* --- Life --- */

void app_init(struct app *app, struct net *net, struct checker *checker, struct fence *fence,
              struct gateway_host *gateways, unsigned n_gateways, const struct app_config *config)
{
    app->process.time = net->time;
    app->net = net;
    app->checker = checker;
    app->fence = fence;
    app->gateways = gateways;
    app->n_gateways = n_gateways;
    app->config = config;
    app->wire = (struct fl_wire_options){.name = app->process.name,
                                         .ttl_ms = config->ttl_ms,
                                         .lock_delay_ms = config->lock_delay_ms};
    look_init(&app->look, &app->process, checker);
    alarm_init(&app->tick, &app->process, on_tick, app);
    for (unsigned i = 0; i < APP_WORKERS_MAX; i++) {
        app->workers[i].app = app;
        alarm_init(&app->workers[i].alarm, &app->process, on_worker, &app->workers[i]);
    }
}

void app_start(struct app *app)
{
    if (app->process.is_up)
        return;
    app->process.is_up = true;
    app->process.life++;
    app->process.paused_until_us = 0;
    app->host = (unsigned)timeline_between(app->process.time, 0, app->n_gateways - 1);
    init_session(app);
    settle(app);
}

void app_crash(struct app *app, bool is_silent)
{
    if (!app->process.is_up)
        return;
    timeline_tell(app->process.time, "%s crashes", app->process.name);
    app->counts.crashes++;
    for (unsigned i = 0; i < APP_WORKERS_MAX; i++) {
        hold_off(&app->workers[i]);
        app->workers[i].state = WORKER_IDLE;
        alarm_set(&app->workers[i].alarm, UINT64_MAX);
    }
    alarm_set(&app->tick, UINT64_MAX);
    look_cancel(&app->look);
    app->process.is_up = false;
    app->process.life++;
    net_end_place(app->net, &app->process, is_silent);
    app->stream = app->kept = NULL;
}

void app_pause(struct app *app, uint64_t until_us)
{
    if (until_us > app->process.paused_until_us)
        app->process.paused_until_us = until_us;
}

void app_wake(struct app *app)
{
    uint64_t now_ms = process_now_ms(&app->process);

    if (!app->process.is_up || !process_is_paused(&app->process))
        return;
    app->process.paused_until_us = 0;
    alarm_set(&app->tick, now_ms);
    for (unsigned i = 0; i < app->config->workers; i++)
        alarm_set(&app->workers[i].alarm, now_ms);
}

void app_deinit(struct app *app)
{
    look_deinit(&app->look);
    app->process.is_up = false;
}
