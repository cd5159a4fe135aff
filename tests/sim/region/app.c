#include "app.h"

#include "base/alloc.h"
#include "base/assert.h"
#include "base/lease.h"
#include "fake_system.h"
#include "fast_tier.h"

/* The checker stores this many requests per session. */
#define REQUESTS_PER_SESSION (CHECKER_REQUESTS_MAX - 80)

static uint64_t now_us(const struct app *app)
{
    return app->process.time->now_us;
}

static unsigned n_workers(const struct app *app)
{
    return app->takes_leases ? 1 : app->config->workers;
}

/* --- Observing the sessions: the linker sends the library's calls here --- */

void __real_fl_session_init(struct fl_session *session, uint32_t ttl_ms, uint32_t timeout_ms,
                            uint64_t seed, fl_session_emit emit, void *ctx);
void __wrap_fl_session_init(struct fl_session *session, uint32_t ttl_ms, uint32_t timeout_ms,
                            uint64_t seed, fl_session_emit emit, void *ctx);
void __real_fl_session_step(struct fl_session *session, const struct fl_session_event *event);
void __wrap_fl_session_step(struct fl_session *session, const struct fl_session_event *event);
int __real_fl_wire_deliver(struct fl_session *session, uint64_t now_ms, const uint8_t *data,
                           size_t len);
int __wrap_fl_wire_deliver(struct fl_session *session, uint64_t now_ms, const uint8_t *data,
                           size_t len);

/* No application has a credential. */
bool fl_credential_renew(struct fl_credential_source *source)
{
    (void)source;
    return false;
}

void fl_credential_poll(struct fl_credential_source *source)
{
    (void)source;
}

bool fl_credential_is_pending(struct fl_credential_source *source, uint64_t now_ms)
{
    (void)source, (void)now_ms;
    return false;
}

/* Tokens rise only from a cluster to its restores, and to clusters that a table has entered. */
static void check_successor(struct app_session *s)
{
    const struct truth *cluster = checker_cluster_of(s->app->checker, s->number);

    if (s->served_by != NULL && cluster != NULL && cluster != s->served_by && cluster->line == 0 &&
        !cluster->is_restored)
        timeline_fail(cluster->time, "P3: %s follows an address to an unrelated cluster",
                      s->app->process.name);
    s->served_by = cluster;
}

static void on_belief(struct app_session *s, uint64_t until_ms)
{
    struct app *app = s->app;
    const struct fl_session *session = &s->cluster->session;
    uint64_t allowed_ms = s->beat_ms + fl_lease_validity_ms(session->ttl_ms);
    struct fl_session_id id;

    if (until_ms == 0) {
        app->counts.ended += !session->is_closing;
        return;
    }
    if (fl_session_id_parse(fl_str_from(session->id), &id) < 0) {
        timeline_fail(app->process.time, "no session id: %s", session->id);
        return;
    }
    if (s->number != (uint32_t)id.low) {
        s->number = (uint32_t)id.low;
        s->n_asked = 0;
        app->counts.sessions++;
        check_successor(s);
        timeline_tell(app->process.time, "%s opens session %u", app->process.name, s->number);
    }
    if (until_ms > allowed_ms)
        timeline_fail(app->process.time, "T6: %s relies on its lease %llu ms too long",
                      app->process.name, (unsigned long long)(until_ms - allowed_ms));
    /* A waiter that was stopped may read an acknowledgement whose lease is already over. */
    if (until_ms != s->believed_ms && until_ms > process_now_ms(&app->process))
        checker_believes(app->checker, s->number, process_when_us(&app->process, until_ms));
    s->believed_ms = until_ms;
}

static void note_release(struct app_session *s, const struct fl_session_effect *effect)
{
    struct app_release *release = &s->releases[effect->request_id % APP_RELEASES_MAX];

    if (release->request_id != effect->request_id || release->token != effect->token)
        *release = (struct app_release){effect->request_id, now_us(s->app), effect->token};
}

static void check_answer(const struct app_session *s, const struct fl_session_effect *effect,
                         uint64_t now_ms)
{
    const struct fl_hold *hold = FL_CONTAINER_OF(effect->request, struct fl_hold, request);
    const struct fl_session *session = &s->cluster->session;
    const struct process *process = &s->app->process;
    bool is_exempt =
        hold->request.wait_ms == 0 && now_ms <= hold->request.wait_until_ms + session->ttl_ms / 2;

    if (effect->type == FL_SESSION_FX_GRANTED && hold->tier != FL_FAST && !is_exempt &&
        session->believe_until_ms < now_ms + session->ttl_ms / 2)
        timeline_fail(process->time, "S7: %s got a grant of %s near the end of its lease",
                      process->name, hold->request.name);
    if (effect->type == FL_SESSION_FX_REFUSED && effect->error->code == FL_E_SESSION_GONE &&
        !hold->request.was_sent && !session->is_closing)
        timeline_fail(process->time, "S9: a request of %s ends with a session that never had it",
                      process->name);
}

static void on_session_effect(void *ctx, const struct fl_session_effect *effect)
{
    struct app_session *s = ctx;
    struct app *app = s->app;
    uint64_t now_ms = process_now_ms(&app->process);

    if (effect->type == FL_SESSION_FX_CONNECT && app->back_us < app->lost_us)
        app->back_us = now_us(app);
    if (effect->type == FL_SESSION_FX_SEND_HEARTBEAT || effect->type == FL_SESSION_FX_SEND_OPEN)
        s->beat_ms = now_ms;
    app->counts.probes += effect->type == FL_SESSION_FX_PROBE;
    app->counts.switches += effect->type == FL_SESSION_FX_KEEP;
    if (effect->type == FL_SESSION_FX_SEND_RELEASE)
        note_release(s, effect);
    if (effect->type == FL_SESSION_FX_BELIEF)
        on_belief(s, effect->until_ms);
    if (effect->type == FL_SESSION_FX_GRANTED && s->cluster->session.believe_until_ms <= now_ms)
        timeline_fail(app->process.time, "T10: %s got a grant of %s after its lease",
                      app->process.name, effect->request->name);
    if (effect->type == FL_SESSION_FX_GRANTED || effect->type == FL_SESSION_FX_REFUSED)
        check_answer(s, effect, now_ms);
    s->emit(s->cluster, effect);
}

void __wrap_fl_session_init(struct fl_session *session, uint32_t ttl_ms, uint32_t timeout_ms,
                            uint64_t seed, fl_session_emit emit, void *ctx)
{
    struct fl_cluster *cluster = ctx;
    struct app *app = FL_CONTAINER_OF(cluster->service, struct app, service);
    struct app_session *s = &app->sessions[app->n_sessions++];

    FL_REQUIRE(app->n_sessions <= FL_ARRAY_LEN(app->sessions));
    *s = (struct app_session){.app = app, .cluster = cluster, .emit = emit};
    __real_fl_session_init(session, ttl_ms, timeout_ms, seed, on_session_effect, s);
}

void __wrap_fl_session_step(struct fl_session *session, const struct fl_session_event *event)
{
    struct app_session *s = session->ctx;
    struct app *app = s->app;
    const char *broken;

    if (event->type == FL_SESSION_EV_DOWN && !session->is_closing)
        app->lost_us = now_us(app);
    __real_fl_session_step(session, event);
    s->n_asked += event->type == FL_SESSION_EV_ACQUIRE;
    if (event->type == FL_SESSION_EV_ACQUIRE && s->number != 0 && app->fast == NULL)
        checker_asked(app->checker, s->number, event->request->id, event->request->wait_ms);
    broken = fl_session__check(session);
    if (broken != NULL)
        timeline_fail(app->process.time, "the SDK's invariant %s", broken);
    if (session->state == FL_SESSION_LIVE) /* with or without a close message */
        on_belief(s, session->believe_until_ms);
}

static void note_released(struct app_session *s,
                          const Fencelock__V1__OpenSessionResponse__Released *released)
{
    const struct app_release *release = &s->releases[released->request_id % APP_RELEASES_MAX];

    if (release->request_id == released->request_id && s->app->fast == NULL)
        checker_released(s->app->checker, s->number, release->token, released->response->log_index,
                         release->asked_us);
}

static void note_promised(struct app_session *s, uint64_t request_id)
{
    const struct app_release *release = &s->releases[request_id % APP_RELEASES_MAX];

    if (release->request_id == request_id)
        promises_returned(checker_cluster_of(s->app->checker, s->number), s->app, release->token);
}

/* Reports an answer of the log, with its index. */
static void note_answer(struct app_session *s, const Fencelock__V1__OpenSessionResponse *response)
{
    struct app *app = s->app;
    struct truth *cluster = checker_cluster_of(app->checker, s->number);
    uint64_t id = 0, index = 0;

    if (response->message_case == FENCELOCK__V1__OPEN_SESSION_RESPONSE__MESSAGE_ACQUIRED) {
        id = response->acquired->request_id;
        index = response->acquired->response->log_index;
    }
    if (response->message_case == FENCELOCK__V1__OPEN_SESSION_RESPONSE__MESSAGE_RELEASED)
        note_released(s, response->released);
    if (response->message_case == FENCELOCK__V1__OPEN_SESSION_RESPONSE__MESSAGE_PROMISED)
        note_promised(s, response->promised->request_id);
    timeline_mix(app->process.time, (uint64_t)response->message_case << 32 ^ index ^ id);
    for (unsigned i = 0; i < n_workers(app) && index != 0 && cluster != NULL; i++) {
        struct app_worker *worker = &app->workers[i];

        if (worker->hold.request.id == id && worker->state == WORKER_ASKS)
            linear_add(&cluster->linear, index, false, worker->requested_us, now_us(app));
    }
}

int __wrap_fl_wire_deliver(struct fl_session *session, uint64_t now_ms, const uint8_t *data,
                           size_t len)
{
    struct app_session *s = session->ctx;
    Fencelock__V1__OpenSessionResponse *response =
        fencelock__v1__open_session_response__unpack(NULL, len, data);

    if (response != NULL)
        note_answer(s, response);
    fencelock__v1__open_session_response__free_unpacked(response, NULL);
    if (__real_fl_wire_deliver(session, now_ms, data, len) < 0)
        timeline_fail(s->app->process.time, "%s received an invalid message", s->app->process.name);
    fast_tier_check(s->app->fast);
    return FL_OK;
}

struct app_session *app__session_of(const struct fl_hold *hold)
{
    return fl_cluster__of(hold->target)->session.ctx;
}

uint32_t app_session_at(const struct app *app, const struct truth *cluster)
{
    for (unsigned i = 0; i < app->n_sessions; i++) {
        const struct app_session *s = &app->sessions[i];

        if (s->cluster->session.state == FL_SESSION_LIVE &&
            checker_cluster_of(app->checker, s->number) == cluster)
            return s->number;
    }
    return 0;
}

struct gateway_host *app_gateway(const struct app *app)
{
    const struct fl_cluster *cluster = app->n_sessions != 0 ? app->sessions[0].cluster : NULL;

    return cluster != NULL && cluster->stream != NULL ? gateway_host_of(cluster->stream) : NULL;
}

/* --- The client, as in client/api/open.c and close.c --- */

static void on_change(struct fl_service *service)
{
    struct app *app = FL_CONTAINER_OF(service, struct app, service);

    if (service->is_stopping)
        alarm_set(&app->reopen, 0);
}

static void open_client(struct app *app)
{
    app->service = (struct fl_service){.loop = &app->loop,
                                       .wire = {.name = app->process.name,
                                                .ttl_ms = app->config->ttl_ms,
                                                .lock_delay_ms = app->config->lock_delay_ms},
                                       .timeout_ms = app->config->timeout_ms,
                                       .heartbeat_ms =
                                           app->config->renews_often ? app->config->ttl_ms / 10 : 0,
                                       .redis.uses_gateway = !app->is_direct,
                                       .on_change = on_change};
    FL_REQUIRE(fl_home__start(&app->service, app->endpoints,
                              fl_random_u64(&app->process.time->random), NULL) == FL_OK);
    for (unsigned i = 0; i < n_workers(app); i++)
        worker_start(&app->workers[i]);
}

static void free_client(struct app *app)
{
    fake_system_enter(&app->process);
    fl_call__stop_all(&app->service);
    while (!fl_list_is_empty(&app->service.calls)) /* it has crashed */
        fl_call__cancel(FL_CONTAINER_OF(app->service.calls.next, struct fl_client_call, link),
                        &(struct fl_error_info){.code = FL_E_CLOSED});
    fl_home__disconnect(&app->service);
    if (app->fast != NULL) { /* it has crashed */
        app->service.timeout_ms = 0;
        fl_direct__stop(app->sessions[0].cluster);
        gateway_host__loop_flush(&app->loop);
    }
    fl_home__deinit(&app->service);
    app->n_sessions = 0;
    alarm_set(&app->reopen, UINT64_MAX);
    for (unsigned i = 0; i < n_workers(app); i++)
        worker_end(&app->workers[i]);
}

static void reopen_if_closed(void *ctx)
{
    struct app *app = ctx;

    if (!fl_list_is_empty(&app->service.calls))
        return;
    for (unsigned i = 0; i < app->n_sessions; i++)
        if (!fl_session_is_closed(&app->sessions[i].cluster->session))
            return;
    for (unsigned i = 0; i < n_workers(app); i++)
        if (app->workers[i].state != WORKER_IDLE)
            timeline_fail(app->process.time, "H1: a hold of %s outlives its client",
                          app->process.name);
    free_client(app);
    open_client(app);
}

bool app__closes(struct app *app)
{
    bool closes = timeline_one_in(app->process.time, 150);

    for (unsigned i = 0; i < app->n_sessions; i++)
        closes |= app->sessions[i].n_asked > REQUESTS_PER_SESSION;
    if (!closes || app->fast != NULL)
        return false;
    timeline_tell(app->process.time, "%s closes its client", app->process.name);
    app->service.is_stopping = true;
    for (unsigned i = 0; i < n_workers(app); i++)
        worker_cancel(&app->workers[i]);
    fl_call__stop_all(&app->service);
    for (unsigned i = 0; i < n_workers(app); i++)
        worker_close(&app->workers[i]);
    for (unsigned i = 0; i < app->n_sessions; i++)
        fl_cluster__close(app->sessions[i].cluster);
    return true;
}

/* --- Life --- */

void app_init(struct app *app, struct checker *checker, struct fence *fence, const char *endpoints,
              const struct app_config *config)
{
    app->checker = checker;
    app->fence = fence;
    app->endpoints = endpoints;
    app->config = config;
    gateway_host__loop_init(&app->loop, &app->process);
    alarm_init(&app->reopen, &app->process, reopen_if_closed, app);
    look_init(&app->look, &app->process, checker);
    for (unsigned i = 0; i < APP_WORKERS_MAX; i++)
        worker_init(&app->workers[i], app);
}

void app_start(struct app *app)
{
    if (app->process.is_up)
        return;
    app->process.is_up = true;
    app->process.life++;
    app->process.paused_until_us = 0;
    open_client(app);
}

void app_crash(struct app *app, bool is_silent)
{
    if (!app->process.is_up)
        return;
    timeline_tell(app->process.time, "%s crashes", app->process.name);
    look_cancel(&app->look);
    app->process.is_up = false;
    app->process.life++;
    free_client(app);
    net_end_place(app->process.net, &app->process, is_silent);
}

void app_pause(struct app *app, uint64_t until_us)
{
    if (until_us > app->process.paused_until_us)
        app->process.paused_until_us = until_us;
}

void app_wake(struct app *app)
{
    if (!app->process.is_up || !process_is_paused(&app->process))
        return;
    app->process.paused_until_us = 0;
    alarm_wake(&app->loop.alarm);
    alarm_wake(&app->loop.end_of_turn);
    alarm_wake(&app->reopen);
    for (unsigned i = 0; i < n_workers(app); i++) {
        alarm_wake(&app->workers[i].timer);
        alarm_wake(&app->workers[i].alarm);
    }
}

void app_deinit(struct app *app)
{
    bool has_client = app->process.is_up;

    app->process.is_up = false;
    if (has_client)
        free_client(app);
    look_deinit(&app->look);
    gateway_host__loop_deinit(&app->loop);
}
