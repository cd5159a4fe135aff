#include "client/wait.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/backoff.h"
#include "client/client.h"
#include "client/clock.h"
#include "client/cluster.h"
#include "client/lease.h"

struct report {
    struct fl_callback callback;
    struct fl_lock *lock;
    struct fl_error_info error;
};

static void run_report(struct fl_callback *callback)
{
    struct report *report = FL_CONTAINER_OF(callback, struct report, callback);
    struct fl_lock *lock = report->lock;
    bool is_waiting = !atomic_load(&lock->long_wait.is_over);

    if (is_waiting && lock->long_wait.on_error != NULL)
        lock->long_wait.on_error(lock->ctx, &report->error);
    else if (is_waiting)
        fprintf(stderr, "fencelock: still waiting for %s after an error: %s\n", lock->name,
                report->error.message);
    fl_lock__unref(lock);
    free(report);
}

static void report_error(struct fl_lock *lock, const struct fl_error_info *error)
{
    /* A wait with a limit returns the error in the end. */
    bool is_needed = lock->long_wait.on_error != NULL || lock->long_wait.until_ms == UINT64_MAX;
    bool is_new_stranger =
        fl_routing_is_wrong_cluster(error) && !lock->long_wait.has_reported_stranger;
    struct report *report;

    if (!is_needed || (lock->long_wait.reported_code == error->code && !is_new_stranger))
        return;
    report = fl_client__need_callbacks(lock->client) == FL_OK ? malloc(sizeof *report) : NULL;
    if (report == NULL)
        return; /* the next check reports it */
    *report = (struct report){.callback.run = run_report, .lock = lock, .error = *error};
    lock->long_wait.reported_code = error->code;
    lock->long_wait.has_reported_stranger |= is_new_stranger;
    atomic_fetch_add(&lock->refs, 1);
    fl_client__call_back(lock->client, &report->callback);
}

static void check_connection(struct fl_lock *lock)
{
    struct fl_error_info error = lock->cluster->connection_error;

    if (lock->lease != NULL)
        fl_lease__connection_error(lock, &error);
    if (lock->is_direct)
        fl_direct__connection_error(lock, &error);
    else
        fl_cluster__add_connect_error(lock->cluster, &error);
    if (error.code == FL_OK)
        lock->long_wait.reported_code = FL_OK;
    else
        report_error(lock, &error);
}

static void limit_request(struct fl_lock *lock, uint64_t now_ms)
{
    uint64_t left_ms = lock->long_wait.until_ms > now_ms ? lock->long_wait.until_ms - now_ms : 1;

    lock->request.wait_ms =
        left_ms < FL_TERMS_WAIT_MS_MAX ? (uint32_t)left_ms : FL_TERMS_WAIT_MS_MAX;
}

/* Only the first call can fail: the timer keeps its place until fl_wait__end(). */
static int set_timer(struct fl_lock *lock, uint64_t after_ms)
{
    return fl_timer_set(lock->client->loop, &lock->long_wait.timer, fl_client_now_ms() + after_ms);
}

static void on_timer(struct fl_timer *timer, uint64_t now_ms)
{
    struct fl_lock *lock = FL_CONTAINER_OF(timer, struct fl_lock, long_wait.timer);

    (void)now_ms;
    (void)set_timer(lock, lock->client->timeout_ms);
    if (lock->long_wait.is_paused) {
        lock->long_wait.is_paused = false;
        limit_request(lock, fl_client_now_ms());
        fl_lock__request(lock);
    } else {
        check_connection(lock);
    }
}

int fl_wait__begin(struct fl_lock *lock)
{
    uint32_t wait_ms = lock->request.wait_ms;
    uint64_t now_ms;

    if (wait_ms == 0)
        return FL_OK;
    now_ms = fl_client_now_ms();
    lock->long_wait.timer = FL_TIMER_INIT(on_timer);
    lock->long_wait.until_ms = wait_ms == FL_WAIT_FOREVER ? UINT64_MAX : now_ms + wait_ms;
    limit_request(lock, now_ms);
    return set_timer(lock, lock->client->timeout_ms);
}

bool fl_wait__queues_once(const struct fl_lock *lock)
{
    return lock->request.terms.newest_only && lock->request.wait_ms != 0;
}

struct home_search {
    struct fl_query query;
    struct fl_lock *lock;
};

static void on_home_found(struct fl_call *call, void *response, const struct fl_error_info *error)
{
    struct home_search *search = FL_CONTAINER_OF(call, struct home_search, query.call);
    const Fencelock__V1__GetPlacementResponse *placement = response;
    struct fl_long_wait *wait = &search->lock->long_wait;

    fl_list_remove(&search->query.job.op.link);
    if (error == NULL)
        (void)fl_home__learn(call->cluster, placement->cluster_id, placement->table);
    if (wait->is_paused && !atomic_load(&wait->is_over))
        on_timer(&wait->timer, fl_client_now_ms());
    fl_unpacked_free(response);
    fl_lock__unref(search->lock);
    free(search);
}

/* WRONG_HOME does not say whether the request has waited there. So a wait that queues once cannot
 * follow it, and reads the table first. Without an answer, it uses the table that the client has.
 */
void fl_wait__start(struct fl_lock *lock)
{
    struct home_search *search = fl_wait__queues_once(lock) ? calloc(1, sizeof *search) : NULL;

    if (search == NULL) {
        fl_lock__request(lock);
        return;
    }
    search->lock = lock;
    search->query.job.op.cancel = fl_query__cancel;
    search->query.call.done = on_home_found;
    fl_list_append(&lock->client->running, &search->query.job.op.link);
    atomic_fetch_add(&lock->refs, 1);
    lock->long_wait.is_paused = true;
    (void)set_timer(lock, lock->request.wait_ms);
    fl_home__read(fl_home__source(lock->client), &search->query.call);
}

bool fl_wait__continues(struct fl_lock *lock, const struct fl_error_info *error)
{
    enum fl_lost_cause cause = lock->cluster->session.end_cause;

    if (fl_wait__queues_once(lock))
        return false;
    if (error->code == FL_E_SESSION_GONE) /* not if somebody ended the session on purpose */
        return (cause == FL_LOST_LEASE || cause == FL_LOST_EXPIRED) &&
               fl_client_now_ms() < lock->long_wait.until_ms;
    if (lock->long_wait.until_ms != UINT64_MAX)
        return false;
    if (error->code != FL_E_UNREACHABLE && error->code != FL_E_NO_LEADER)
        return error->code == FL_E_TIMEOUT;
    report_error(lock, error);
    return true;
}

void fl_wait__pause(struct fl_lock *lock)
{
    lock->long_wait.is_paused = true;
    (void)set_timer(lock, fl_backoff_ms(FL_BACKOFF_REQUEST, 0, &lock->client->random));
}

void fl_wait__end(struct fl_lock *lock)
{
    atomic_store(&lock->long_wait.is_over, true);
    fl_timer_clear(lock->client->loop, &lock->long_wait.timer);
}
