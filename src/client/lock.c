#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "client/client.h"
#include "client/clock.h"
#include "client/cluster.h"
#include "client/error_info.h"
#include "client/job.h"
#include "client/lease.h"
#include "client/request.h"

#define BLOCKED_MS 500u

void fl_lock__unref(struct fl_lock *lock)
{
    struct fl_client *client = lock->client;

    if (atomic_fetch_sub(&lock->refs, 1) != 1)
        return;
    free(lock->lost_by);
    free(lock->lost_reason);
    free(lock->holder_value);
    fl_request__free_lock(lock);
    fl_client__unref(client);
}

/* ---- The loop thread ---- */

static void answer_acquire(struct fl_lock *lock, const struct fl_error_info *error)
{
    struct fl_op *op = lock->acquire_op;

    lock->acquire_op = NULL;
    fl_list_remove(&lock->follower.link);
    fl_wait__end(lock);
    if (op != NULL)
        fl_client__finish(lock->client, op, error);
}

void fl_lock__refused(struct fl_lock *lock, const struct fl_error_info *error)
{
    struct fl_error_info fuller = *error;

    if (!lock->is_direct)
        fl_cluster__add_connect_error(lock->cluster, &fuller);
    if (lock->acquire_op == NULL || fl_wait__continues(lock, &fuller))
        return;
    if (fl_request_is_too_new(&lock->request, error))
        fl_error_set(
            &fuller, FL_E_UNSUPPORTED, "UNSUPPORTED",
            "this endpoint runs release 0.1.0, which lacks sets, leases, values, newest-only and "
            "minimum holds above 10 minutes: upgrade all nodes and gateways");
    if (fuller.holder.value != NULL)
        fuller.holder.value = lock->holder_value = strdup(fuller.holder.value);
    answer_acquire(lock, &fuller);
}

static void answer_releases(struct fl_lock *lock, const struct fl_error_info *error)
{
    while (!fl_list_is_empty(&lock->release_ops)) {
        struct fl_op *op = FL_CONTAINER_OF(fl_list_first(&lock->release_ops), struct fl_op, link);

        fl_client__finish(lock->client, op, error->code != 0 ? error : NULL);
    }
}

void fl_lock__end_error(const struct fl_lock *lock, struct fl_error_info *error)
{
    fl_error_set(error, lock->end_code, lock->end_code != 0 ? "LOST" : NULL, "%s: %s", lock->name,
                 lock->end_code == FL_E_LOST ? fl_lost_cause_text(lock->lost_cause)
                                             : fl_error_text(lock->end_code));
}

static void run_lost(struct fl_callback *callback)
{
    struct fl_lock *lock = FL_CONTAINER_OF(callback, struct fl_lock, lost_callback);

    if (atomic_load(&lock->has_owner))
        lock->on_lost(lock->on_lost_ctx, lock, lock->lost_cause,
                      lock->lost_by != NULL ? lock->lost_by : "",
                      lock->lost_reason != NULL ? lock->lost_reason : "");
    fl_lock__unref(lock);
}

/* The loss cannot overtake it: programs rely on one callback at a time, and share data without a
 * mutex. */
static void warn_of_blocked_callback(const struct fl_lock *lock)
{
    uint64_t since_ms = lock->client->on_elected_since_ms;

    if (since_ms != 0 && fl_client_now_ms() - since_ms >= BLOCKED_MS)
        fprintf(stderr,
                "fencelock: lost %s, but cannot report it until on_elected returns: do the "
                "leader's work on another thread\n",
                lock->name);
}

void fl_lock__lost(struct fl_lock *lock, enum fl_lost_cause cause, const char *by,
                   const char *reason)
{
    if (lock->end_code == FL_E_LOST)
        return; /* already reported; the session ended during the release */
    lock->end_code = FL_E_LOST;
    lock->lost_cause = cause; /* first, for a thread that sees the lock invalid */
    atomic_store(&lock->is_over, true);
    if (lock->on_lost == NULL || !atomic_load(&lock->has_owner))
        return;
    warn_of_blocked_callback(lock);
    lock->lost_by = strdup(by);
    lock->lost_reason = strdup(reason);
    lock->lost_callback.run = run_lost;
    atomic_fetch_add(&lock->refs, 1);
    fl_client__call_back(lock->client, &lock->lost_callback);
}

static void run_waiter(struct fl_callback *callback)
{
    struct fl_lock *lock = FL_CONTAINER_OF(callback, struct fl_lock, waiter_callback);

    if (fl_lock_valid(lock, 0))
        lock->on_waiter(lock->ctx, lock);
    fl_lock__unref(lock);
}

/* on_waiter runs when both are true. Two threads report them, in any order. */
enum waiter_condition { HAS_WAITER = 1, IS_DELIVERED = 2 };

static void note_waiter_condition(struct fl_lock *lock, enum waiter_condition condition)
{
    unsigned other = condition == HAS_WAITER ? IS_DELIVERED : HAS_WAITER;

    if (lock->on_waiter == NULL || atomic_fetch_or(&lock->waiter_conditions, condition) != other)
        return;
    lock->waiter_callback.run = run_waiter;
    atomic_fetch_add(&lock->refs, 1);
    fl_client__call_back(lock->client, &lock->waiter_callback);
}

void fl_lock__ended(struct fl_lock *lock)
{
    struct fl_error_info error;

    if (lock->acquire_op != NULL) {
        fl_wait__pause(lock);
        return;
    }
    fl_list_remove(&lock->link);
    fl_timer_clear(lock->client->loop, &lock->hold_timer);
    atomic_store(&lock->is_over, true);
    fl_lock__end_error(lock, &error);
    answer_releases(lock, &error);
    fl_lock__unref(lock);
}

static void start_hold_timer(struct fl_lock *lock)
{
    uint64_t now_ms = fl_client_now_ms();

    if (lock->max_hold_ms == 0)
        return;
    atomic_store(&lock->progress_ms, now_ms);
    /* Cannot fail: start_acquire() has set the timer before. */
    (void)fl_timer_set(lock->client->loop, &lock->hold_timer, now_ms + lock->max_hold_ms);
}

void fl_lock__granted(struct fl_lock *lock)
{
    fl_list_append(&lock->client->granted, &lock->link);
    start_hold_timer(lock);
    answer_acquire(lock, NULL);
}

void fl_lock__released(struct fl_lock *lock, const struct fl_error_info *error)
{
    struct fl_error_info lost;

    if (lock->lost_cause == FL_LOST_NO_PROGRESS || lock->request.is_broken) { /* lost before */
        fl_lock__end_error(lock, &lost);
        error = &lost;
    }
    if (error->code != FL_E_UNREACHABLE) {
        if (lock->end_code != FL_E_LOST)
            lock->end_code = error->code;
        atomic_store(&lock->is_over, true);
    }
    answer_releases(lock, error);
}

/* The request may follow its name to another cluster, for as long as any acquire waits for an
 * answer. */
static void limit_route(struct fl_lock *lock)
{
    if (lock->route.give_up_ms == 0)
        lock->route.give_up_ms = lock->request.wait_until_ms + lock->client->timeout_ms;
}

static void refused_in_session(struct fl_lock *lock, const struct fl_error_info *error)
{
    /* A wait outlasts its session by itself. */
    bool may_follow = fl_routing_is_wrong_home(error) ||
                      (error->code == FL_E_SESSION_GONE && lock->request.wait_ms == 0);

    limit_route(lock);
    if (!may_follow || fl_wait__queues_once(lock) ||
        !fl_home__retry(lock->cluster, &lock->route, error, true))
        fl_lock__refused(lock, error);
}

static void granted_in_session(struct fl_lock *lock)
{
    struct fl_client *client = lock->client;

    lock->lease_session = atomic_load(&lock->cluster->lease_session);
    if (client->latest != lock->cluster) {
        pthread_mutex_lock(&client->mutex);
        client->latest = lock->cluster;
        pthread_mutex_unlock(&client->mutex);
    }
    fl_lock__granted(lock);
}

void fl_lock__effect(const struct fl_session_effect *effect)
{
    struct fl_lock *lock = FL_CONTAINER_OF(effect->request, struct fl_lock, request);

    switch (effect->type) {
    case FL_SESSION_FX_GRANTED:
        granted_in_session(lock);
        break;
    case FL_SESSION_FX_REFUSED:
        refused_in_session(lock, effect->error);
        break;
    case FL_SESSION_FX_RELEASED:
        fl_lock__released(lock, effect->error);
        break;
    case FL_SESSION_FX_UNRELEASED:
        answer_releases(lock, effect->error);
        break;
    case FL_SESSION_FX_LOST:
        fl_lock__lost(lock, effect->cause, effect->by, effect->reason);
        break;
    case FL_SESSION_FX_CONTENDED:
        note_waiter_condition(lock, HAS_WAITER);
        break;
    default:                                       /* FL_SESSION_FX_DONE */
        if (!fl_list_is_linked(&lock->route.link)) /* else it waits for its home */
            fl_lock__ended(lock);
    }
}

static void step_request(struct fl_lock *lock, enum fl_session_event_type type)
{
    fl_cluster__step(lock->cluster,
                     &(struct fl_session_event){.type = type, .request = &lock->request});
}

void fl_lock__acquire_in_session(struct fl_lock *lock)
{
    step_request(lock, FL_SESSION_EV_ACQUIRE);
}

/* ---- Locks of the session or on Redis ---- */

static bool is_held(const struct fl_lock *lock)
{
    return lock->is_direct ? lock->fast.state == FL_FAST_HELD
                           : lock->request.state == FL_REQUEST_HELD;
}

/* Whether a release must be sent. Redis may still have the key of a lock whose lease ended on the
 * client's clock; the result of deleting it does not matter to the holder. */
static bool needs_release(const struct fl_lock *lock)
{
    return lock->is_direct ? lock->fast.state != FL_FAST_OVER && lock->end_code != FL_E_LOST
                           : lock->request.state != FL_REQUEST_DONE;
}

static void send_release(struct fl_lock *lock)
{
    if (lock->is_direct)
        fl_direct__release(lock);
    else
        step_request(lock, FL_SESSION_EV_RELEASE);
}

/* C73. Reports the loss, then releases the lock. */
static void check_progress(struct fl_timer *timer, uint64_t now_ms)
{
    struct fl_lock *lock = FL_CONTAINER_OF(timer, struct fl_lock, hold_timer);
    uint64_t due_ms = atomic_load(&lock->progress_ms) + lock->max_hold_ms;

    if (!is_held(lock) || (now_ms < due_ms && fl_timer_set(lock->client->loop, timer, due_ms) == 0))
        return;
    fl_lock__lost(lock, FL_LOST_NO_PROGRESS, "", "");
    send_release(lock);
}

static void acquire_at(struct fl_client_route *route, struct fl_target *target)
{
    struct fl_lock *lock = FL_CONTAINER_OF(route, struct fl_lock, route);
    struct fl_client_request *request = &lock->request;
    uint64_t now_ms;

    if (route->give_up_ms != 0 && request->wait_ms != 0) {
        now_ms = fl_client_now_ms();
        request->wait_ms =
            request->wait_until_ms > now_ms ? (uint32_t)(request->wait_until_ms - now_ms) : 1;
    }
    lock->cluster = fl_cluster__of(target);
    if (lock->lease != NULL)
        fl_lease__acquire(lock);
    else if (request->tier == FL_FAST)
        fl_direct__acquire(lock);
    else
        fl_lock__acquire_in_session(lock);
}

static void reroute_acquire(struct fl_follower *follower)
{
    struct fl_lock *lock = FL_CONTAINER_OF(follower, struct fl_lock, follower);
    struct fl_cluster *home = fl_home__of(lock->client, lock->name);

    if (home == lock->cluster || !fl_session_withdraw(&lock->request))
        return;
    step_request(lock, FL_SESSION_EV_TICK); /* the old session may need no stream now */
    limit_route(lock);
    acquire_at(&lock->route, &home->target);
}

void fl_lock__request(struct fl_lock *lock)
{
    lock->is_direct = false;
    lock->route.give_up_ms = 0;
    acquire_at(&lock->route, fl_routing_home(&lock->client->routing, lock->name));
}

/* A late grant is released. */
static void cancel_acquire(struct fl_op *op, struct fl_client *client,
                           const struct fl_error_info *error)
{
    struct fl_lock *lock = op->lock;
    bool is_outside_session = fl_list_is_linked(&lock->route.link);

    (void)client;
    answer_acquire(lock, error);
    fl_list_remove(&lock->route.link);
    if (lock->long_wait.is_paused || (is_outside_session && !lock->is_direct))
        fl_lock__ended(lock);
    else if (lock->lease != NULL)
        fl_lease__cancel(lock, error);
    else if (is_outside_session)
        fl_direct__forget(lock);
    else if (!lock->is_direct) /* else Redis has refused, and the request ends by itself */
        step_request(lock, FL_SESSION_EV_CANCEL);
}

bool fl_lock__end_holds(struct fl_client *client, const pthread_t *releaser)
{
    bool has_callback = false;

    FL_LIST_EACH(link, &client->granted)
    {
        struct fl_lock *lock = FL_CONTAINER_OF(link, struct fl_lock, link);

        if (lock->lease != NULL) {
            fl_lease__detach(lock);
            continue;
        }
        if (!is_held(lock))
            continue;
        if (releaser != NULL && pthread_equal(*releaser, lock->requester)) {
            atomic_store(&lock->has_owner, false);
            atomic_store(&lock->is_over, true);
        } else {
            fl_lock__lost(lock, FL_LOST_CLIENT_CLOSED, "", "");
            has_callback |= lock->on_lost != NULL;
        }
    }
    return has_callback;
}

static void start_acquire(struct fl_op *op, struct fl_client *client)
{
    struct fl_lock *lock = op->lock;
    struct fl_error_info error;

    if (fl_wait__begin(lock) < 0 ||
        (lock->max_hold_ms != 0 && fl_timer_set(client->loop, &lock->hold_timer, UINT64_MAX) < 0)) {
        fl_wait__end(lock);
        fl_error_set_nomem(&error);
        fl_client__finish(client, op, &error);
        return;
    }
    lock->acquire_op = op;
    fl_routing_follow(&client->routing, &lock->follower);
    atomic_fetch_add(&lock->refs, 1); /* of the session, until FL_SESSION_FX_DONE */
    fl_wait__start(lock);             /* last, since it may free the lock */
}

static void start_release(struct fl_op *op, struct fl_client *client)
{
    struct fl_lock *lock = op->lock;
    struct fl_error_info error;

    if (lock->lease != NULL) {
        fl_lease__release(lock, op);
        return;
    }
    if (needs_release(lock)) {
        fl_list_append(&lock->release_ops, &op->link);
        send_release(lock);
        return;
    }
    fl_lock__end_error(lock, &error);
    fl_client__finish(client, op, error.code != 0 ? &error : NULL);
}

static void start_free(struct fl_op *op, struct fl_client *client)
{
    (void)client;
    if (op->lock->lease != NULL)
        fl_lease__detach(op->lock);
    else if (is_held(op->lock))
        send_release(op->lock);
    fl_lock__unref(op->lock);
}

/* ---- Callers ---- */

static void init_lock(struct fl_lock *lock, struct fl_client *client,
                      const struct fl_acquire_options *options)
{
    lock->client = client;
    lock->cluster = client->configured;
    lock->wants_fast = options->tier == FL_FAST;
    lock->max_hold_ms = options->max_hold_ms;
    lock->hold_timer = FL_TIMER_INIT(check_progress);
    lock->on_lost = options->on_lost != NULL ? options->on_lost : client->on_lost;
    lock->on_lost_ctx = options->on_lost != NULL ? options->ctx : client->on_lost_ctx;
    lock->on_waiter = options->on_waiter;
    lock->long_wait.on_error = options->on_wait_error;
    lock->ctx = options->ctx;
    lock->requester = pthread_self();
    atomic_init(&lock->refs, 1);
    fl_list_init(&lock->link);
    fl_list_init(&lock->release_ops);
    lock->route =
        (struct fl_client_route){.kind = FL_ROUTE_ACQUIRE, .name = lock->name, .send = acquire_at};
    fl_list_init(&lock->route.link);
    lock->follower.reroute = reroute_acquire;
    fl_list_init(&lock->follower.link);
    fl_client__ref(client);
}

/* Checks the arguments and creates the lock. */
static int prepare(struct fl_client *client, const struct fl_set_member *members, size_t n_members,
                   const struct fl_acquire_options *options, struct fl_lock **ret_lock,
                   struct fl_error_info *error)
{
    static const struct fl_acquire_options defaults;
    int r = fl_client__check(client, error);

    if (options == NULL)
        options = &defaults;
    if (r < 0)
        return r;
    if ((options->on_lost != NULL || options->on_waiter != NULL ||
         options->on_wait_error != NULL) &&
        fl_client__need_callbacks(client) < 0)
        return fl_error_set_nomem(error);
    *ret_lock = fl_request__new_lock(members, n_members, options, &r, error);
    if (*ret_lock != NULL)
        init_lock(*ret_lock, client, options);
    return r;
}

/* Makes the application the owner, unless the lock was lost since the grant: this thread may run
 * much later, if the process was stopped or other callbacks were slow (T10). */
static int deliver_grant(struct fl_lock *lock, struct fl_error_info *error)
{
    int r;

    atomic_store(&lock->has_owner, true); /* first: a later loss is reported, or seen here */
    if (fl_lock_valid(lock, 0)) {
        note_waiter_condition(lock, IS_DELIVERED);
        return FL_OK;
    }
    if (lock->lost_cause == FL_LOST_CLIENT_CLOSED)
        r = fl_error_set_closed(error);
    else
        r = fl_error_set(error, FL_E_LOST, "LOST",
                         "the lock on %s was lost before the grant was reported: acquire it again",
                         lock->name);
    fl_lock_free(lock);
    return r;
}

/* An error has no room for the value, and outlives the refused lock. */
static void keep_holder_value(struct fl_error_info *error)
{
    static _Thread_local char value[FL_TERMS_VALUE_MAX + 1];

    if (error == NULL || error->holder.value == NULL)
        return;
    fl_error_copy_text(value, sizeof value, error->holder.value);
    error->holder.value = value;
}

int fl_acquire(struct fl_client *client, const char *name, const struct fl_acquire_options *options,
               struct fl_lock **ret_lock, struct fl_error_info *error)
{
    return fl_acquire_all(client, &(struct fl_set_member){.name = name}, 1, options, ret_lock,
                          error);
}

int fl_acquire_all(struct fl_client *client, const struct fl_set_member *members, size_t n_members,
                   const struct fl_acquire_options *options, struct fl_lock **ret_lock,
                   struct fl_error_info *error)
{
    struct fl_op op = {.start = start_acquire, .cancel = cancel_acquire, .error = error};
    int r;

    if (ret_lock == NULL)
        return fl_error_set_null(error, "ret_lock");
    *ret_lock = NULL;
    r = prepare(client, members, n_members, options, &op.lock, error);
    if (r < 0)
        return r;
    r = fl_client__run(client, &op);
    if (r < 0) {
        keep_holder_value(error);
        fl_lock__unref(op.lock);
        return r;
    }
    r = deliver_grant(op.lock, error);
    if (r == 0)
        *ret_lock = op.lock;
    return r;
}

/* That the lock was lost matters more to the caller than that its client is closed. */
static int prefer_loss(const struct fl_lock *lock, int code, struct fl_error_info *error)
{
    if (code != FL_E_CLOSED || lock->lost_cause == 0)
        return code;
    fl_lock__end_error(lock, error);
    return FL_E_LOST;
}

int fl_release(struct fl_lock *lock, struct fl_error_info *error)
{
    struct fl_op op = {.start = start_release, .lock = lock, .error = error};
    int r;

    if (lock == NULL)
        return fl_error_set_invalid(error, "lock", "is NULL: check the result of fl_acquire()");
    r = fl_client__check(lock->client, error);
    if (r < 0)
        return r;
    atomic_store(&lock->has_owner, false);
    return prefer_loss(lock, fl_client__run(lock->client, &op), error);
}

void fl_lock_free(struct fl_lock *lock)
{
    if (lock == NULL || !fl_client__is_usable(lock->client))
        return;
    atomic_store(&lock->has_owner, false);
    lock->free_op = (struct fl_op){.start = start_free, .lock = lock};
    /* A lost set may still hold names. */
    if ((atomic_load(&lock->is_over) && lock->request.n_members == 1) ||
        fl_client__post(lock->client, &lock->free_op) < 0)
        fl_lock__unref(lock);
}

static uint64_t trusted_until_ms(const struct fl_lock *lock)
{
    uint64_t until_ms;

    if (lock->lease != NULL)
        return fl_lease__until_ms(lock);
    if (lock->is_direct)
        return atomic_load(&lock->fast.until_ms);
    until_ms = atomic_load(&lock->cluster->lease_until_ms);
    return atomic_load(&lock->cluster->lease_session) == lock->lease_session ? until_ms : 0;
}

uint64_t fl_lock_remaining_ms(const struct fl_lock *lock)
{
    uint64_t until_ms, now_ms;

    if (lock == NULL || atomic_load(&lock->is_over) || !atomic_load(&lock->has_owner) ||
        !fl_client__is_usable(lock->client))
        return 0;
    until_ms = trusted_until_ms(lock);
    now_ms = fl_client_now_ms();
    return until_ms > now_ms ? until_ms - now_ms : 0;
}

bool fl_lock_valid(const struct fl_lock *lock, uint32_t need_ms)
{
    return fl_lock_remaining_ms(lock) > need_ms;
}

uint64_t fl_lock_token(const struct fl_lock *lock)
{
    return lock != NULL && lock->request.tier == FL_STRICT ? lock->request.token : 0;
}

struct fl_fast_token fl_lock_fast_token(const struct fl_lock *lock)
{
    if (lock == NULL || !lock->wants_fast)
        return (struct fl_fast_token){0};
    return (struct fl_fast_token){lock->is_direct ? lock->fast.token : lock->request.token};
}

enum fl_lost_cause fl_lock_lost_cause(const struct fl_lock *lock)
{
    bool has_expired;

    if (lock == NULL)
        return 0;
    if (!fl_client__is_usable(lock->client))
        return FL_LOST_FORKED;
    /* After a pause of the process, this thread can run before the loop thread. */
    has_expired = !fl_lock_valid(lock, 0) && atomic_load(&lock->has_owner);
    if (lock->lost_cause != 0 || !has_expired)
        return lock->lost_cause;
    return lock->lease != NULL ? FL_LOST_LEASE_ENDED : FL_LOST_LEASE;
}

void fl_lock_progress(struct fl_lock *lock)
{
    if (lock != NULL)
        atomic_store(&lock->progress_ms, fl_client_now_ms());
}

const char *fl_lock_name(const struct fl_lock *lock)
{
    return lock != NULL ? lock->name : "";
}

/* ---- Asynchronous calls ---- */

struct async {
    struct fl_job job;
    fl_acquired_callback acquired;
    fl_released_callback released;
    void *ctx;
};

static void run_acquired(void *ctx, int code, void *result, const struct fl_error_info *error)
{
    struct async *async = ctx;
    struct fl_lock *lock = async->job.op.lock;

    (void)result, (void)error;
    if (code < 0) {
        async->acquired(async->ctx, code, NULL, &async->job.error);
        fl_lock__unref(lock); /* last: it has the holder's value */
        return;
    }
    code = deliver_grant(lock, &async->job.error);
    async->acquired(async->ctx, code, code == 0 ? lock : NULL, &async->job.error);
}

static void run_released(void *ctx, int code, void *result, const struct fl_error_info *error)
{
    const struct async *async = ctx;

    (void)result;
    async->released(async->ctx, async->job.op.lock, code, error);
}

int fl_acquire_async(struct fl_client *client, const char *name,
                     const struct fl_acquire_options *options, fl_acquired_callback done, void *ctx,
                     struct fl_error_info *error)
{
    return fl_acquire_all_async(client, &(struct fl_set_member){.name = name}, 1, options, done,
                                ctx, error);
}

/* NULL: out of memory. */
static struct fl_job *new_acquire_job(struct fl_lock *lock, fl_acquired_callback done, void *ctx)
{
    struct fl_op op = {.start = start_acquire,
                       .cancel = cancel_acquire,
                       .key = ctx,
                       .has_key = true,
                       .lock = lock};
    struct async *async = malloc(sizeof *async);

    if (async != NULL)
        *async = (struct async){.job.op = op, .acquired = done, .ctx = ctx};
    return (struct fl_job *)async;
}

int fl_acquire_all_async(struct fl_client *client, const struct fl_set_member *members,
                         size_t n_members, const struct fl_acquire_options *options,
                         fl_acquired_callback done, void *ctx, struct fl_error_info *error)
{
    struct fl_lock *lock = NULL;
    struct fl_job *job;
    int r = done != NULL ? prepare(client, members, n_members, options, &lock, error)
                         : fl_error_set_null(error, "done");

    if (r < 0)
        return r;
    job = new_acquire_job(lock, done, ctx);
    r = fl_job__start(client, job, run_acquired, job, error);
    if (r < 0)
        fl_lock__unref(lock);
    return r;
}

int fl_acquire_eagerly(struct fl_client *client, const char *name,
                       const struct fl_acquire_options *options, struct fl_lock **ret_lock,
                       fl_acquired_callback done, void *ctx, struct fl_error_info *error)
{
    struct fl_lock *lock = NULL;
    struct fl_job *job;
    int r;

    if (ret_lock == NULL || done == NULL)
        return fl_error_set_null(error, done == NULL ? "done" : "ret_lock");
    *ret_lock = NULL;
    r = prepare(client, &(struct fl_set_member){.name = name}, 1, options, &lock, error);
    if (r < 0)
        return r;
    job = new_acquire_job(lock, done, ctx);
    r = fl_job__start_eagerly(client, job, run_acquired, job, error);
    if (r < 0) {
        keep_holder_value(error);
        fl_lock__unref(lock);
    }
    if (r != FL_AT_ONCE)
        return r;
    r = deliver_grant(lock, error);
    if (r < 0)
        return r;
    *ret_lock = lock;
    return FL_AT_ONCE;
}

/* Ends the application's ownership. NULL: out of memory. */
static struct fl_job *new_release_job(struct fl_lock *lock, fl_released_callback done, void *ctx)
{
    struct async *async =
        fl_client__need_callbacks(lock->client) == FL_OK ? malloc(sizeof *async) : NULL;

    if (async == NULL)
        return NULL;
    *async = (struct async){
        .job.op = {.start = start_release, .lock = lock}, .released = done, .ctx = ctx};
    atomic_store(&lock->has_owner, false);
    return &async->job;
}

int fl_release_async(struct fl_lock *lock, fl_released_callback done, void *ctx)
{
    struct fl_job *job;

    if (lock == NULL || done == NULL)
        return FL_E_INVALID;
    if (!fl_client__is_usable(lock->client))
        return FL_E_FORKED;
    job = new_release_job(lock, done, ctx);
    return prefer_loss(lock, fl_job__start(lock->client, job, run_released, job, NULL), NULL);
}

int fl_release_eagerly(struct fl_lock *lock, fl_released_callback done, void *ctx,
                       struct fl_error_info *error)
{
    struct fl_job *job;
    int r;

    if (lock == NULL || done == NULL)
        return fl_error_set_null(error, done == NULL ? "done" : "lock");
    r = fl_client__check(lock->client, error);
    if (r < 0)
        return r;
    job = new_release_job(lock, done, ctx);
    return prefer_loss(lock, fl_job__start_eagerly(lock->client, job, run_released, job, error),
                       error);
}
