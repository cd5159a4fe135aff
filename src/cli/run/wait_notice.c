#include "cli/run/wait_notice.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <fencelock/inspect.h>

#include "base/clock.h"
#include "cli/pool.h"

/* How long a job waits before it prints who holds the lock. A job that gets its lock sooner prints
 * nothing. */
#define NOTICE_AFTER_MS 2000
/* The number of waiters that are fetched to find this job's place in the queue. A job that is
 * further back learns only the queue's length. */
#define WAITERS_MAX 1000
/* The interval between the reads that check the connection after an error. It is longer than the
 * interval between heartbeats, so that a long queue of jobs adds little load. */
#define PROBE_EVERY_MS 10000

static struct {
    struct fl_client *client;
    const struct lock_request *request; /* The waiting request, or NULL once the wait has ended. */
    /* When the wait began, and when to describe the lock next. `look_at_ms` is UINT64_MAX if no
     * description is planned, or if one has been requested and has not arrived. */
    uint64_t began_ms, look_at_ms;
    /* When to probe the connection next, or UINT64_MAX if no probe is planned. */
    uint64_t probe_at_ms;
    size_t member; /* The index of the request's lock that is described next. */
    /* All locks have been described once already, without finding this request in a queue. */
    bool has_looked_twice;
    bool has_warned_of_limits;
} notice;

static uint32_t limit_of(const struct fl_set_member *member)
{
    return member->mode != 0 ? member->limit : notice.request->options.limit;
}

static void warn_if_limits_differ(const struct fl_set_member *member,
                                  const struct fl_description *pool)
{
    char text[CLI_POOL_TEXT_SIZE];

    if (!cli_pool_limits_differ(pool, limit_of(member), text))
        return;
    cli_error("warning: %s: %s", member->name, text);
    notice.has_warned_of_limits = true;
}

/* Returns this job's place in the lock's queue, counting from 1, or 0 if it is not among the
 * described waiters. A description has no request IDs, and several jobs may share a client name. In
 * that case we pick the waiter whose time in the queue is closest to ours. */
static size_t own_place(const struct fl_description *d)
{
    int64_t waited_ms = (int64_t)(fl_boot_ms() - notice.began_ms), closest_ms = INT64_MAX;
    size_t place = 0;

    for (size_t i = 0; i < d->n_waiters; i++) {
        int64_t distance_ms = llabs((int64_t)d->waiters[i].waiting_for_ms - waited_ms);

        if (strcmp(d->waiters[i].client, notice.request->client_name) == 0 &&
            distance_ms < closest_ms) {
            closest_ms = distance_ms;
            place = i + 1;
        }
    }
    return place;
}

static void print_holders(FILE *to, const struct fl_description *d)
{
    const struct fl_holder *oldest = &d->holders[0];
    char time[32];

    fprintf(to, "held by %s for %s%s", oldest->client[0] != '\0' ? oldest->client : "a client",
            fl_description_holder_may_be_longer(d, 0) ? "at least " : "",
            cli_format_duration(oldest->held_for_ms, time));
    if (oldest->kind == FL_HOLD_LEASE)
        fprintf(to, ", as a lease with %s left", cli_format_duration(oldest->lease_left_ms, time));
    if (oldest->value != NULL)
        fprintf(to, " (%.160s)", oldest->value);
    if (d->n_holders > 1)
        fprintf(to, ", and by %zu more", d->n_holders - 1);
    if (d->mode == FL_COUNTED)
        fprintf(to, "; %" PRIu32 " of %" PRIu32 " permits are taken", cli_pool_permits_taken(d),
                d->limit);
}

static void print_blocker(FILE *to, const struct fl_holder *blocker)
{
    char time[32];

    if (blocker->kind == FL_HOLD_RESERVED)
        fprintf(to, "reserved by %s, which is waiting for the other locks of its set",
                blocker->client);
    else
        fprintf(to, "blocked for another %s by the %s of %s",
                cli_format_duration(blocker->lease_left_ms, time),
                blocker->kind == FL_HOLD_MIN_HOLD ? "minimum hold" : "lock delay", blocker->client);
}

static void say_why(const struct fl_set_member *member, const struct fl_description *d,
                    size_t place)
{
    char text[1024] = "";
    FILE *to = fmemopen(text, sizeof text - 1, "w");

    if (to == NULL)
        return;
    if (d->n_holders != 0)
        print_holders(to, d);
    else
        print_blocker(to, fl_description_blocker(d, 0));
    if (place != 0)
        fprintf(to, "; this job is number %zu of %" PRIu32 " in the queue", place, d->waiter_count);
    else if (d->waiter_count != 0)
        fprintf(to, "; the queue has %" PRIu32 " requests", d->waiter_count);
    fclose(to);
    cli_error("waiting for %s: %s", member->name, text);
    warn_if_limits_differ(member, d);
}

static void look_again_later(void)
{
    notice.member = 0;
    notice.look_at_ms = fl_boot_ms() + NOTICE_AFTER_MS;
}

/* Examines the description of one of the request's locks, and prints the notice if that lock
 * explains the wait. A set waits in the queue of only one of its locks. If the request is in no
 * queue, it may still be on its way, as after an outage, so we look again later. If it is still
 * missing then, the first busy lock is reported. */
static void examine(const struct fl_description *d)
{
    const struct lock_request *request = notice.request;
    bool is_busy = d->n_holders != 0 || fl_description_blocker(d, 0) != NULL;
    size_t place = own_place(d);

    if (is_busy && (place != 0 || notice.has_looked_twice || request->options.tier == FL_FAST)) {
        say_why(&request->members[notice.member], d, place);
    } else if (notice.member < request->n_also) {
        notice.member++;
        notice.look_at_ms = 0;
    } else {
        notice.has_looked_twice = true;
        look_again_later();
    }
}

static bool is_outage(int code)
{
    return code == FL_E_UNREACHABLE || code == FL_E_NO_LEADER;
}

static void on_described(void *ctx, int code, void *result, const struct fl_error_info *error)
{
    (void)ctx;
    if (notice.request == NULL)
        ; /* the wait has already ended */
    else if (code == FL_OK)
        examine(result);
    else if (is_outage(code) || code == FL_E_LIMITED)
        look_again_later();
    else
        cli_error("waiting for %s: cannot see who holds it: %s",
                  notice.request->members[notice.member].name, error->message);
    fl_description_free(result);
}

static void say_error(const struct fl_error_info *error)
{
    cli_error("still waiting for %s after an error: %s", notice.request->members[0].name,
              error->message);
}

/* Handles the result of a probe, and reports an outage. After a successful probe another one is
 * scheduled, because the library does not report an outage that closely follows a brief error with
 * the same code. */
static void on_probed(void *ctx, int code, void *result, const struct fl_error_info *error)
{
    (void)ctx;
    if (code == FL_OK)
        notice.probe_at_ms = fl_boot_ms() + PROBE_EVERY_MS;
    else if (notice.request != NULL && is_outage(code))
        say_error(error);
    fl_description_free(result);
}

void cli_wait_notice_begin(struct fl_client *client, const struct lock_request *request)
{
    bool is_silent = request->is_quiet || request->options.wait_ms == 0;

    notice.client = client;
    notice.request = request;
    notice.began_ms = fl_boot_ms();
    notice.member = 0;
    notice.probe_at_ms = UINT64_MAX;
    notice.look_at_ms = is_silent ? UINT64_MAX : notice.began_ms + NOTICE_AFTER_MS;
}

static void describe_if_due(uint64_t *at_ms, uint32_t waiters_max, fl_done_callback done)
{
    const struct lock_request *request = notice.request;

    if (fl_boot_ms() < *at_ms)
        return;
    *at_ms = UINT64_MAX;
    (void)fl_describe_async(notice.client, request->members[notice.member].name,
                            request->options.tier, waiters_max, done, NULL, NULL);
}

uint64_t cli_wait_notice_step(void)
{
    describe_if_due(&notice.look_at_ms, WAITERS_MAX, on_described);
    describe_if_due(&notice.probe_at_ms, 1, on_probed);
    return notice.look_at_ms < notice.probe_at_ms ? notice.look_at_ms : notice.probe_at_ms;
}

/* The library reports even a momentary error, as during a reconnect. So an outage is printed only
 * if a read fails too, which happens only after the read has tried the endpoints for the client's
 * whole timeout. */
void cli_wait_notice_error(void *ctx, const struct fl_error_info *error)
{
    (void)ctx;
    if (notice.request == NULL)
        return;
    if (is_outage(error->code) && strcmp(error->reason, "WRONG_CLUSTER") != 0)
        notice.probe_at_ms = 0;
    else
        say_error(error);
}

void cli_wait_notice_end(bool is_granted)
{
    const struct lock_request *request = notice.request;
    bool may_warn = is_granted && !request->is_quiet && !notice.has_warned_of_limits;

    for (size_t i = 0; may_warn && i <= request->n_also; i++) {
        const struct fl_set_member *member = &request->members[i];
        struct fl_description *pool;

        if (limit_of(member) == 0 ||
            fl_describe(notice.client, member->name, false, 1, &pool, NULL) < 0)
            continue;
        warn_if_limits_differ(member, pool);
        fl_description_free(pool);
    }
    notice.request = NULL;
}
