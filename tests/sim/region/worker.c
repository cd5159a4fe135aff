/* A worker of an application: owns one real hold at a time, as client/api/lock.c does, and checks
 * the rules H1 to H7 of client/README.md. */
#include "app.h"
#include "base/alloc.h"
#include "base/assert.h"
#include "fake_system.h"
#include "fast_tier.h"

/* The model has room for few sessions, and remembers an ended lease for longer than a run. */
#define LEASES_MAX 32
/* Long leases have a name of their own, so that the sessions get their turns. */
#define LONG_NAME          APP_NAMES
#define SHORT_LEASE_MS_MAX 2500

static uint64_t between(const struct app_worker *worker, uint64_t low, uint64_t high)
{
    return timeline_between(worker->app->process.time, low, high);
}

static bool one_in(const struct app_worker *worker, uint64_t n)
{
    return timeline_one_in(worker->app->process.time, n);
}

static uint64_t now_ms(const struct app_worker *worker)
{
    return process_now_ms(&worker->app->process);
}

static uint64_t now_us(const struct app_worker *worker)
{
    return worker->app->process.time->now_us;
}

static void act_in(struct app_worker *worker, uint64_t least_ms, uint64_t most_ms)
{
    if (!worker->app->config->is_scripted)
        alarm_set(&worker->alarm, now_ms(worker) + between(worker, least_ms, most_ms));
}

static void require(const struct app_worker *worker, bool holds, const char *rule)
{
    if (!holds)
        timeline_fail(worker->app->process.time, "%s (%s, %s)", rule, worker->app->process.name,
                      worker->wanted.name);
}

static struct app_worker *worker_of(struct fl_hold *hold)
{
    return FL_CONTAINER_OF(hold, struct app_worker, hold);
}

static void step(struct app_worker *worker, struct fl_hold_event event)
{
    fake_system_enter(&worker->app->process);
    event.now_ms = now_ms(worker);
    fl_hold_step(&worker->hold, &event);
}

/* Of the session or lease of its last request. */
static uint32_t number_of(const struct app_worker *worker)
{
    struct fl_session_id id;

    if (!worker->app->takes_leases)
        return app__session_of(&worker->hold)->number;
    FL_REQUIRE(fl_session_id_parse(fl_str_from(worker->lease.id), &id) == FL_OK);
    return (uint32_t)id.low;
}

static void hold_off(struct app_worker *worker)
{
    if (worker->is_held && worker->app->fast == NULL)
        wish_given_up(&worker->hold.request, worker->app->checker, worker->number);
    worker->is_held = false;
}

static void believe_in_lease(struct app_worker *worker, uint64_t from_us, uint32_t lease_ms)
{
    struct app *app = worker->app;
    uint64_t until_ms = fl_hold_trusted_until_ms(&worker->hold);

    checker_lease_lasts(app->checker, worker->number, from_us, lease_ms);
    if (until_ms > now_ms(worker))
        checker_believes(app->checker, worker->number, process_when_us(&app->process, until_ms));
}

/* --- Events of the back ends: the linker sends them here --- */

void __real_fl_hold_step(struct fl_hold *hold, const struct fl_hold_event *event);
void __wrap_fl_hold_step(struct fl_hold *hold, const struct fl_hold_event *event);

/* No log has the ID of a refused lease, so its cluster is known only if there is no other. */
static void note_holder(const struct app_worker *worker, fl_token token)
{
    struct checker *checker = worker->app->checker;

    if (!worker->app->takes_leases)
        promises_shown(checker_cluster_of(checker, number_of(worker)), token, worker->requested_us,
                       "a refusal");
    else if (checker->n_clusters == 1)
        promises_shown(checker->clusters[0], token, worker->asked_us, "the refusal of a lease");
}

static void note_refusal(struct app_worker *worker, const struct fl_hold_event *event)
{
    struct app *app = worker->app;
    uint64_t id = worker->hold.request.id;
    int code = event->error->code;

    worker->refusal = (struct fl_hold_event){.now_ms = event->now_ms, .cause = event->cause};
    if (code == FL_E_HELD || code == FL_E_TIMEOUT || code == FL_E_SUPERSEDED)
        app->done_us = now_us(worker);
    if (app->fast != NULL)
        return;
    if (event->error->holder.token != 0 && !worker->hold.request.has_overtaken) /* H7 */
        note_holder(worker, event->error->holder.token);
    if (code == FL_E_SUPERSEDED) {
        require(worker, worker->wanted.terms.newest_only, "L7: a plain wait was superseded");
        checker_refused(app->checker, number_of(worker), id, FL_ANS_SUPERSEDED);
    }
    if (app->takes_leases)
        return; /* the other refusals leave its ID free */
    if (code == FL_E_HELD)
        checker_refused(app->checker, number_of(worker), id, FL_ANS_HELD);
    else if (code == FL_E_TIMEOUT)
        checker_refused(app->checker, number_of(worker), id, FL_ANS_TIMED_OUT);
    else if (fl_routing_is_wrong_home(event->error))
        checker_refused(app->checker, number_of(worker), id, FL_ANS_WRONG_HOME);
}

void __wrap_fl_hold_step(struct fl_hold *hold, const struct fl_hold_event *event)
{
    struct app_worker *worker = worker_of(hold);

    if (!worker->app->process.is_up)
        return;
    if (hold->state == FL_HOLD_REQUESTED && !worker->repeats &&
        hold->request.id != worker->given_up_id)
        checker_waited(worker->app->checker, number_of(worker), hold->request.id);
    if (event->type == FL_HOLD_EV_REFUSED)
        note_refusal(worker, event);
    if (event->type == FL_HOLD_EV_REFUSED && !worker->app->takes_leases)
        worker->given_up_id = hold->request.id;
    if (event->type == FL_HOLD_EV_GRANTED)
        require(worker, worker->state == WORKER_ASKS, "H4: a grant after a refusal is kept");
    if (event->type == FL_HOLD_EV_RELEASED)
        worker->app->done_us = now_us(worker);
    if (event->type == FL_HOLD_EV_RELEASED && event->error->code == 0 &&
        worker->app->takes_leases &&
        hold->state == FL_HOLD_RELEASING) /* app.c checks those of sessions, with their index */
        checker_released(worker->app->checker, worker->number, hold->request.token, 0, 0);
    if (event->type == FL_HOLD_EV_RELEASED && event->error->code == 0 &&
        hold->request.tier == FL_STRICT && worker->app->released != NULL)
        worker->app->released(worker->app->ctx, &hold->request);
    __real_fl_hold_step(hold, event);
    if (event->type == FL_HOLD_EV_GRANTED)
        fast_tier_check(worker->app->fast);
}

/* --- Effects of the hold --- */

static void note_request(struct app_worker *worker)
{
    uint32_t wait_ms = worker->hold.request.wait_ms;

    require(worker, wait_ms <= 1 || now_ms(worker) + wait_ms <= worker->wait_until_ms,
            "H2: a request waits beyond the end of its wait");
    require(worker,
            !worker->wanted.terms.newest_only || wait_ms == 0 || worker->refusal.now_ms == 0,
            "H3: a newest-only wait is requested again");
    worker->requested_us = now_us(worker);
    worker->app->n_leases += worker->app->takes_leases && !worker->lease.has_given_id;
}

/* Called with each change of the state. */
static void set_timer(struct fl_hold *hold, uint64_t at_ms)
{
    struct app_worker *worker = worker_of(hold);
    struct app *app = worker->app;
    enum fl_hold_state state = hold->state;

    alarm_set(&worker->timer, at_ms);
    if (state == worker->seen)
        return;
    app->checker->hold_changes.n[app->takes_leases][worker->seen][state]++;
    worker->seen = state;
    if (state == FL_HOLD_REQUESTED)
        note_request(worker);
    if ((state == FL_HOLD_ROUTING || state == FL_HOLD_PAUSED) && !app->config->is_scripted &&
        (one_in(worker, app->config->cancel_one_in) || app->n_leases >= LEASES_MAX))
        act_in(worker, 0, 0); /* it cancels */
}

static void on_wait_failed(struct fl_hold *hold, const struct fl_error_info *error)
{
    const struct process *process = &worker_of(hold)->app->process;

    timeline_tell(process->time, "%s still waits: %s", process->name, error->message);
}

static void check_refusal(const struct app_worker *worker, int code)
{
    enum fl_lost_cause cause = worker->refusal.cause;
    bool has_expired =
        code == FL_E_SESSION_GONE && (cause == FL_LOST_LEASE || cause == FL_LOST_EXPIRED);
    bool is_unanswered = code == FL_E_TIMEOUT || code == FL_E_UNREACHABLE || code == FL_E_NO_LEADER;

    if (worker->wanted.terms.newest_only)
        return;
    require(worker, !has_expired || now_ms(worker) >= worker->wait_until_ms,
            "H2: a wait ends with its session");
    require(worker, !is_unanswered || worker->wait_until_ms != UINT64_MAX,
            "H2: a wait without a limit ends with its request");
}

static void on_answered(struct fl_hold *hold, const struct fl_error_info *error)
{
    struct app_worker *worker = worker_of(hold);
    struct app *app = worker->app;

    require(worker, worker->state == WORKER_ASKS, "H1: an acquire has two answers");
    worker->state = error == NULL ? WORKER_HOLDS : WORKER_RELEASES;
    if (error != NULL) {
        app->counts.refused++;
        check_refusal(worker, error->code);
        if (error->code == FL_E_UNREACHABLE)
            fast_tier_note_failure(app->fast, &app->process, hold->request.name, false);
        return;
    }
    app->counts.granted++;
    worker->number = number_of(worker);
    if (app->takes_leases) /* an earlier hold of the same lease */
        wish_given_up(&hold->request, app->checker, worker->number);
    if (app->fast == NULL)
        wish_granted(&hold->request, app->checker, worker->number);
    worker->is_held = true;
    worker->has_written = false;
    timeline_tell(app->process.time, "%s has %s, token %llu, in %u", app->process.name,
                  hold->request.name, (unsigned long long)hold->request.token, worker->number);
    if (app->takes_leases)
        believe_in_lease(worker, worker->asked_us, worker->wanted.terms.lease_ms);
    act_in(worker, 0,
           app->takes_leases ? worker->wanted.terms.lease_ms : app->config->hold_ms_max / 2);
}

static void on_contended(struct fl_hold *hold)
{
    (void)hold;
}

static void on_lost(struct fl_hold *hold, const char *by, const char *reason)
{
    struct app_worker *worker = worker_of(hold);
    struct app *app = worker->app;

    (void)by, (void)reason;
    require(worker, hold->lost_cause != 0 && fl_hold_trusted_until_ms(hold) == 0,
            "H5: a lost lock is valid, or has no cause");
    app->counts.lost += worker->is_held;
    fast_tier_note_failure(app->fast, &app->process, hold->request.name, true);
    timeline_tell(app->process.time, "%s loses %s: %s", app->process.name, hold->request.name,
                  fl_lost_cause_name(hold->lost_cause));
    hold_off(worker);
}

static void on_released(struct fl_hold *hold, const struct fl_error_info *error)
{
    struct app_worker *worker = worker_of(hold);

    require(worker, hold->lost_cause == 0 || error->code == FL_E_LOST,
            "H6: the release of a lost lock does not report the loss");
    worker->app->counts.failed += error->code != FL_OK;
    if (hold->state != FL_HOLD_ENDED && worker->app->takes_leases)
        act_in(worker, 10, 500); /* it tries again, or gives up */
}

static void rest(struct app_worker *worker)
{
    if (!worker->app->takes_leases)
        act_in(worker, 0, worker->app->config->think_ms_max);
    else if (worker->may_repeat)
        act_in(worker, 0, 1000);
    else
        act_in(worker, 1000, 8000);
}

static void on_done(struct fl_hold *hold)
{
    struct app_worker *worker = worker_of(hold);

    require(worker, worker->state != WORKER_ASKS, "H1: an acquire has no answer");
    require(worker, !worker->is_held || hold->state == FL_HOLD_DETACHED,
            "T10: a lock is lost without a notification");
    worker->is_held = false; /* the work under a detached lease goes on until it runs out */
    worker->state = WORKER_IDLE;
    worker->may_repeat &= one_in(worker, 2);
    rest(worker);
}

static void on_timer(void *ctx)
{
    step(ctx, (struct fl_hold_event){.type = FL_HOLD_EV_TICK});
}

/* --- Acquiring --- */

static void start_hold(struct app_worker *worker, uint32_t max_hold_ms, bool only_finds)
{
    static const struct fl_hold_effects effects = {.set_timer = set_timer,
                                                   .wait_failed = on_wait_failed,
                                                   .answered = on_answered,
                                                   .contended = on_contended,
                                                   .lost = on_lost,
                                                   .released = on_released,
                                                   .done = on_done};
    struct app *app = worker->app;
    const struct fl_client_request *wanted = &worker->wanted;
    struct fl_part first = {fl_str_from(wanted->name), (unsigned)wanted->mode, wanted->limit,
                            wanted->terms.take};
    struct fl_part parts[FL_TERMS_PARTS_MAX];
    struct fl_hold *hold = &worker->hold;

    fl_hold_deinit(hold);
    *hold = (struct fl_hold){
        .request = *wanted,
        .first_backend = app->takes_leases ? &fl_lease_backend : &fl_session_backend,
        .backend_data = &worker->lease,
        .effects = &effects,
        .routing = &app->service.routing,
        .request_wait_ms_max =
            wanted->wait_ms == FL_WAIT_FOREVER ? app->config->wait_ms_max : wanted->wait_ms,
        .max_hold_ms = max_hold_ms};
    if (app->fast != NULL) {
        worker->direct = (struct fl_direct_hold){0};
        hold->first_backend = &fl_direct_backend;
        hold->backend_data = &worker->direct;
        hold->tier = hold->request.tier = FL_FAST;
    }
    hold->request.n_members = 0; /* the wish owns these */
    FL_REQUIRE(fl_hold_set_members(hold, parts, fl_parts_sort(first, wanted->terms.also, parts)) ==
               FL_OK);
    if (only_finds)
        hold->request.terms.lease_ms = 0;
    worker->state = WORKER_ASKS;
    worker->seen = FL_HOLD_NEW;
    worker->refusal.now_ms = 0;
    worker->wait_until_ms =
        wanted->wait_ms == FL_WAIT_FOREVER ? UINT64_MAX : now_ms(worker) + wanted->wait_ms;
    app->counts.asked++;
    step(worker, (struct fl_hold_event){.type = FL_HOLD_EV_START});
}

/* Also sets the time at which the worker cancels the wait. */
static void draw_patience(struct app_worker *worker)
{
    const struct app_config *config = worker->app->config;

    if (worker->wanted.wait_ms == FL_WAIT_FOREVER)
        act_in(worker, 0, 4 * (uint64_t)config->wait_ms_max);
    else if (worker->wanted.wait_ms > 0 && one_in(worker, config->cancel_one_in))
        act_in(worker, 0, worker->wanted.wait_ms);
    else if (worker->app->takes_leases && one_in(worker, 4))
        act_in(worker, 1, 30); /* its next call races with this one */
}

static void draw_wish(struct app_worker *worker)
{
    worker->wanted = wish_draw(&worker->wish, worker->app->config, worker->app->process.time);
    if (!worker->wanted.terms.newest_only && one_in(worker, 6))
        worker->wanted.wait_ms = FL_WAIT_FOREVER;
    worker->asked_us = now_us(worker);
}

static void ask_in_session(struct app_worker *worker)
{
    draw_wish(worker);
    draw_patience(worker);
    start_hold(worker,
               one_in(worker, 8) ? (uint32_t)between(worker, 1, worker->app->config->hold_ms_max)
                                 : 0,
               false);
}

static void ask_for_fast_lock(struct app_worker *worker)
{
    const struct app_config *config = worker->app->config;
    unsigned name = (unsigned)between(worker, 0, config->names - 1);
    uint32_t wait_ms = one_in(worker, 3) ? 0 : (uint32_t)between(worker, 1, config->wait_ms_max);

    worker->wanted = wish_plain(&worker->wish, name, FL_EXCLUSIVE, wait_ms);
    worker->asked_us = now_us(worker);
    draw_patience(worker);
    start_hold(worker, 0, false);
}

static uint32_t draw_lease_ms(const struct app_worker *worker)
{
    bool is_long = wish_number(worker->wanted.name) == LONG_NAME;

    return (uint32_t)between(worker, FL_TERMS_LEASE_MS_MIN,
                             is_long ? APP_LEASE_MS_MAX : SHORT_LEASE_MS_MAX);
}

static void draw_lease(struct app_worker *worker)
{
    draw_wish(worker);
    if (one_in(worker, 4))
        worker->wanted = wish_plain(&worker->wish, LONG_NAME, FL_COUNTED, worker->wanted.wait_ms);
    worker->wanted.id = FL_LEASE_REQUEST_ID;
    worker->wanted.terms.lease_ms = draw_lease_ms(worker);
    worker->may_repeat = worker->lease.has_given_id = one_in(worker, 2);
    if (!worker->lease.has_given_id)
        return;
    FL_REQUIRE(fl_lease_new_id(worker->lease.id) == FL_OK);
    worker->app->n_leases++;
}

/* With the ID of its last lease, it repeats the acquire or finds the lease, as after a restart. */
static void ask_for_lease(struct app_worker *worker)
{
    bool repeats = worker->repeats = worker->may_repeat;

    if (!repeats && worker->app->n_leases >= LEASES_MAX)
        return;
    if (!repeats)
        draw_lease(worker);
    worker->lease.until_ms = 0;
    draw_patience(worker);
    start_hold(worker, 0, repeats && one_in(worker, 3));
}

void worker_cancel(struct app_worker *worker)
{
    static const struct fl_error_info cancelled = {.code = FL_E_CLOSED, .reason = "CANCELLED"};

    if (worker->state == WORKER_ASKS)
        step(worker, (struct fl_hold_event){.type = FL_HOLD_EV_CANCEL, .error = &cancelled});
}

/* --- Holding --- */

static void give_back(struct app_worker *worker, enum fl_hold_event_type type)
{
    if (worker->state == WORKER_IDLE)
        return;
    if (type == FL_HOLD_EV_RELEASE || !worker->app->takes_leases) {
        hold_off(worker);
        worker->may_repeat = false;
        worker->app->counts.released++;
    }
    worker->state = WORKER_RELEASES;
    step(worker, (struct fl_hold_event){.type = type});
}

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

/* The classic mistake: writes without checking its lease. After a stop, only the store's fence
 * prevents it. */
static void write_to_store(struct app_worker *worker)
{
    struct app *app = worker->app;
    const struct fl_client_request *request = &worker->hold.request;
    struct store_write write = {wish_number(request->name), request->token};
    uint64_t at_us = now_us(worker) + between(worker, 100, 5 * MS);

    if (request->mode != FL_EXCLUSIVE || app->fast != NULL)
        return;
    if (!app->config->is_scripted && one_in(worker, 30))
        at_us += between(worker, 0, 20 * S); /* stuck in some queue */
    timeline_at(app->process.time, at_us, on_write, app->fence, 0, &write, sizeof write);
}

static void work_in_session(struct app_worker *worker)
{
    if (worker->has_written) {
        give_back(worker, one_in(worker, 3) ? FL_HOLD_EV_FORGET : FL_HOLD_EV_RELEASE);
        return;
    }
    write_to_store(worker);
    worker->has_written = true;
    worker->hold.progress_ms = now_ms(worker);
    act_in(worker, 0, worker->app->config->hold_ms_max / 2);
}

static void on_extended(void *ctx, const struct fl_error_info *error)
{
    struct app_worker *worker = ctx;

    worker->is_extending = false;
    worker->app->counts.failed += error != NULL;
    if (error == NULL)
        believe_in_lease(worker, worker->extended_us, worker->extension_ms);
    act_in(worker, 0, worker->wanted.terms.lease_ms);
}

static void extend(struct app_worker *worker, uint32_t ms)
{
    worker->is_extending = true;
    worker->extended_us = now_us(worker);
    worker->extension_ms = ms;
    fl_lease__extend(&worker->hold, ms, on_extended, worker);
}

static void work_under_lease(struct app_worker *worker)
{
    uint64_t choice = between(worker, 0, 2);

    require(worker,
            worker->hold.state != FL_HOLD_HELD ||
                now_ms(worker) <= fl_hold_trusted_until_ms(&worker->hold),
            "H5: the deadline of a lease passes without a notification");
    if (choice == 0 && worker->state == WORKER_HOLDS) {
        extend(worker, one_in(worker, 4) ? 0 : draw_lease_ms(worker));
    } else {
        give_back(worker, choice == 1 ? FL_HOLD_EV_FORGET : FL_HOLD_EV_RELEASE);
    }
}

/* --- Life --- */

static void begin_work(struct app_worker *worker)
{
    struct app *app = worker->app;
    const struct gateway_host *gateway = app_gateway(app);

    if (app->takes_leases) {
        ask_for_lease(worker);
    } else if (app->fast != NULL) {
        ask_for_fast_lock(worker);
    } else if (one_in(worker, app->config->look_one_in)) {
        look_start(&app->look, gateway != NULL ? gateway->address : app->endpoints,
                   (unsigned)between(worker, 0, app->config->names - 1));
        rest(worker);
    } else {
        ask_in_session(worker);
    }
}

static void act(void *ctx)
{
    struct app_worker *worker = ctx;
    struct app *app = worker->app;

    fake_system_enter(&app->process);
    if (app->service.is_stopping || (worker->state == WORKER_IDLE && app__closes(app)))
        return;
    if (worker->state == WORKER_IDLE)
        begin_work(worker);
    else if (worker->state == WORKER_ASKS)
        worker_cancel(worker);
    else if (app->takes_leases)
        work_under_lease(worker);
    else if (worker->state == WORKER_HOLDS)
        work_in_session(worker);
}

void worker_init(struct app_worker *worker, struct app *app)
{
    worker->app = app;
    alarm_init(&worker->alarm, &app->process, act, worker);
    alarm_init(&worker->timer, &app->process, on_timer, worker);
}

void worker_start(struct app_worker *worker)
{
    worker->may_repeat = false;
    rest(worker);
}

void worker_close(struct app_worker *worker)
{
    bool counts_as_released = one_in(worker, 2);

    if (worker->state == WORKER_IDLE)
        return;
    if (counts_as_released)
        hold_off(worker);
    step(worker, (struct fl_hold_event){.type = FL_HOLD_EV_CLOSE,
                                        .cause = counts_as_released ? 0 : FL_LOST_CLIENT_CLOSED});
}

void worker_end(struct app_worker *worker)
{
    if (!worker->app->takes_leases) /* a lease outlasts its process */
        hold_off(worker);
    worker->is_held = false;
    worker->state = WORKER_IDLE;
    fl_hold_deinit(&worker->hold);
    worker->hold.request.n_members = 0;
    alarm_set(&worker->alarm, UINT64_MAX);
    alarm_set(&worker->timer, UINT64_MAX);
}

static void try_once(struct app_worker *worker, unsigned name, int mode)
{
    worker->wanted = wish_plain(&worker->wish, name, mode, 0);
    worker->asked_us = now_us(worker);
    alarm_set(&worker->alarm, UINT64_MAX);
    if (worker->app->takes_leases) {
        worker->wanted.id = FL_LEASE_REQUEST_ID;
        worker->wanted.terms.lease_ms = draw_lease_ms(worker);
        worker->repeats = worker->may_repeat = worker->lease.has_given_id = false;
        worker->lease.until_ms = 0;
    }
    start_hold(worker, 0, false);
}

void app_rival(struct app *app, unsigned name, int mode)
{
    unsigned n_workers = app->takes_leases ? 1 : app->config->workers;
    struct app_worker *worker = &app->workers[between(app->workers, 0, n_workers - 1)];
    const struct gateway_host *gateway = app_gateway(app);

    if (!app->process.is_up || process_is_paused(&app->process) || app->service.is_stopping)
        return;
    fake_system_enter(&app->process);
    if (worker->state != WORKER_IDLE || app->n_leases >= LEASES_MAX / 2 || one_in(worker, 3))
        look_start(&app->look, gateway != NULL ? gateway->address : app->endpoints, name);
    else if (!app__closes(app))
        try_once(worker, name, mode);
}

/* --- Scripts --- */

void app_ask(struct app *app, unsigned worker, unsigned name, int mode, uint32_t wait_ms)
{
    struct app_worker *w = &app->workers[worker];

    FL_REQUIRE(w->state == WORKER_IDLE);
    w->wanted = wish_plain(&w->wish, name, mode, wait_ms);
    start_hold(w, 0, false);
}

void app_ask_for_lease(struct app *app, unsigned name, uint32_t wait_ms, bool newest_only)
{
    struct app_worker *w = &app->workers[0];

    FL_REQUIRE(app->takes_leases && w->state == WORKER_IDLE);
    w->wanted = wish_plain(&w->wish, name, FL_EXCLUSIVE, wait_ms);
    w->wanted.id = FL_LEASE_REQUEST_ID;
    w->wanted.terms.lease_ms = APP_LEASE_MS_MAX;
    w->wanted.terms.newest_only = newest_only;
    w->lease.until_ms = 0;
    w->asked_us = now_us(w);
    start_hold(w, 0, false);
}

void app_extend_lease(struct app *app)
{
    fake_system_enter(&app->process);
    extend(&app->workers[0], APP_LEASE_MS_MAX);
}

void app_give_back(struct app *app, unsigned worker)
{
    give_back(&app->workers[worker], FL_HOLD_EV_RELEASE);
}

void app_free_lock(struct app *app, unsigned worker)
{
    give_back(&app->workers[worker], FL_HOLD_EV_FORGET);
}

void app_write(struct app *app, unsigned worker)
{
    write_to_store(&app->workers[worker]);
}

bool app_holds(const struct app *app, unsigned worker)
{
    return app->workers[worker].state == WORKER_HOLDS;
}
