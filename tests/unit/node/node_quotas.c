/* Quotas: checked by the leader before a request enters the log, and never for releases. */
#include "../test.h"

#include <stdio.h>
#include <string.h>

#include "../seeded.h"
#include "base/error.h"
#include "node_rig.h"

#define TTL 10000u

static struct rig *setup(void)
{
    struct rig *rig = rig_new(0);

    rig_lead(rig);
    rig_open(rig, 1, TTL);
    rig_open(rig, 2, TTL); /* of the same client */
    return rig;
}

FIXTURE(setup, rig_free)

static uint64_t release(struct rig *rig, uint64_t session, const char *name, fl_token token)
{
    return rig_ask(rig, 1,
                   (struct fl_request){.type = FL_REQ_RELEASE,
                                       .session = rig_session(session),
                                       .name = fl_str_from(name),
                                       .release.token = token});
}

static unsigned count_status(const struct rig *rig, const uint64_t *tags, unsigned n,
                             enum fl_reply_status status)
{
    unsigned found = 0;

    for (unsigned i = 0; i < n; i++)
        found += rig_has_status(rig, tags[i], status);
    return found;
}

/* They arrive in one turn of the loop and would go into one entry, before the machine counts them.
 */
TEST_WITH(simultaneous_requests_cannot_exceed_a_quota, struct rig *rig)
{
    uint64_t tags[50];

    rig_set_limits(rig, 0, 10, 0);
    for (unsigned i = 0; i < 50; i++) {
        char name[16];

        snprintf(name, sizeof name, "name-%u", i);
        tags[i] = rig_acquire(rig, 1 + i % 2, i + 1, name, 0);
    }
    rig_settle(rig);
    assert_int_equal(count_status(rig, tags, 50, FL_REPLY_ANSWER), 10);
    assert_int_equal(count_status(rig, tags, 50, FL_REPLY_OVER_QUOTA), 40);
}

TEST_WITH(a_release_frees_quota, struct rig *rig)
{
    uint64_t first, second, again;

    rig_set_limits(rig, 0, 1, 0);
    first = rig_acquire(rig, 1, 1, "a", 0);
    rig_settle(rig);
    second = rig_acquire(rig, 2, 1, "b", 0);
    assert_true(rig_has_status(rig, second, FL_REPLY_OVER_QUOTA));
    assert_int_equal(rig_reply(rig, second)->refusal.retry_ms, 0); /* waiting does not help */
    release(rig, 1, "a", rig_reply(rig, first)->acquire.token);
    rig_settle(rig);
    again = rig_acquire(rig, 2, 1, "b", 0);
    rig_settle(rig);
    assert_true(rig_has_reply(rig, again, FL_ANS_GRANTED));
}

TEST_WITH(a_repeated_request_is_not_refused, struct rig *rig)
{
    uint64_t tag;

    rig_acquire(rig, 1, 1, "a", 0);
    rig_settle(rig);
    rig_set_limits(rig, 1, 1, 0);
    tag = rig_acquire(rig, 1, 1, "a", 0);
    rig_settle(rig);
    assert_true(rig_has_reply(rig, tag, FL_ANS_GRANTED));
    tag = rig_open(rig, 1, TTL);
    assert_true(rig_has_reply(rig, tag, FL_ANS_OK));
}

/* --- The link between a gateway and the leader breaks while an entry is on its way, and the
 * gateway repeats its requests: the answer is that of the log. --- */

static uint64_t acquire_on(struct rig *rig, uint64_t link, uint64_t session, uint64_t request_id,
                           const char *name)
{
    return rig_ask(rig, link,
                   (struct fl_request){.type = FL_REQ_ACQUIRE,
                                       .session = rig_session(session),
                                       .acquire.request_id = request_id,
                                       .name = fl_str_from(name),
                                       .acquire.mode = FL_MODE_EXCLUSIVE});
}

static void assert_granted_when_repeated(struct rig *rig)
{
    uint64_t again;

    fl_node_link_down(rig->node, rig->now_ms, 1);
    again = acquire_on(rig, 2, 1, 7, "invoice/1");
    rig_settle(rig);
    assert_true(rig_has_reply(rig, again, FL_ANS_GRANTED));
}

TEST_WITH(the_request_that_fills_a_quota_can_be_repeated, struct rig *rig)
{
    rig_set_limits(rig, 0, 1, 0);
    acquire_on(rig, 1, 1, 7, "invoice/1");
    rig_flush(rig);
    assert_granted_when_repeated(rig);
}

TEST_WITH(a_request_in_flight_is_not_refused_because_of_a_full_disk, struct rig *rig)
{
    acquire_on(rig, 1, 1, 7, "invoice/1");
    rig_flush(rig);
    fl_node_set_refusal(rig->node, FL_REPLY_DISK_FULL);
    assert_granted_when_repeated(rig);
}

TEST_WITH(a_request_in_flight_is_not_refused_because_of_load, struct rig *rig)
{
    enum { N = 1200, SESSIONS = 40 };
    uint64_t first[N], again[N];
    unsigned n_taken;
    char name[8];

    for (uint64_t s = 3; s <= SESSIONS; s++)
        rig_open(rig, s, TTL);
    for (unsigned i = 0; i < N; i++) {
        snprintf(name, sizeof name, "n%u", i);
        first[i] = acquire_on(rig, 1, 1 + i % SESSIONS, 1000 + i, name);
        if (i == 0)
            rig_flush(rig); /* one entry is in flight; the others wait in batches */
    }
    fl_node_link_down(rig->node, rig->now_ms, 1);
    for (unsigned i = 0; i < N; i++) {
        snprintf(name, sizeof name, "n%u", i);
        again[i] = acquire_on(rig, 2, 1 + i % SESSIONS, 1000 + i, name);
    }
    n_taken = N - count_status(rig, first, N, FL_REPLY_BUSY);
    assert_in_range(n_taken, 1, N - 1);
    rig_settle(rig);
    assert_int_equal(count_status(rig, again, N, FL_REPLY_ANSWER), n_taken);
}

TEST_WITH(sessions_are_counted_by_client, struct rig *rig)
{
    uint64_t tag;

    rig_set_limits(rig, 2, 0, 0);
    assert_true(rig_has_status(rig, rig_open(rig, 3, TTL), FL_REPLY_OVER_QUOTA));
    tag = rig_ask(rig, 1,
                  (struct fl_request){.type = FL_REQ_OPEN_SESSION,
                                      .session = rig_session(4),
                                      .open.client = FL_STR("another"),
                                      .open.ttl_ms = TTL});
    rig_settle(rig);
    assert_true(rig_has_reply(rig, tag, FL_ANS_OK));
}

/* Any client may use the name "payments", but only one can authenticate as it. */
TEST_WITH(a_client_name_does_not_use_the_quota_of_an_identity, struct rig *rig)
{
    struct fl_request open = {
        .type = FL_REQ_OPEN_SESSION, .open.client = FL_STR("payments"), .open.ttl_ms = TTL};
    uint64_t tag;

    rig_set_limits(rig, 2, 1, 0);
    for (unsigned i = 3; i < 5; i++) {
        open.session = rig_session(i);
        rig_ask(rig, 1, open);
    }
    open.session = rig_session(5);
    open.identity = FL_STR("payments");
    tag = rig_ask(rig, 1, open); /* while the others are in flight */
    rig_settle(rig);
    assert_true(rig_has_reply(rig, tag, FL_ANS_OK));
    open.session = rig_session(6);
    tag = rig_ask(rig, 1, open);
    rig_settle(rig);
    assert_true(rig_has_reply(rig, tag, FL_ANS_OK));
    rig_acquire(rig, 3, 1, "a", 0);
    rig_settle(rig);
    tag = rig_ask(rig, 1,
                  (struct fl_request){.type = FL_REQ_ACQUIRE,
                                      .session = rig_session(5),
                                      .identity = FL_STR("payments"),
                                      .acquire.request_id = 1,
                                      .name = FL_STR("b"),
                                      .acquire.mode = FL_MODE_EXCLUSIVE});
    rig_settle(rig);
    assert_true(rig_has_reply(rig, tag, FL_ANS_GRANTED));
}

TEST_WITH(a_queue_has_a_quota_and_a_free_name_has_no_queue, struct rig *rig)
{
    uint64_t tags[3], other;

    rig_acquire(rig, 1, 1, "a", 0);
    rig_settle(rig);
    rig_set_limits(rig, 0, 0, 2);
    fl_node_set_quotas(rig->node, &(struct fl_quotas){.name_waits = 2});
    for (unsigned i = 0; i < 3; i++)
        tags[i] = rig_acquire(rig, 2, i + 1, "a", 5000);
    rig_settle(rig);
    assert_int_equal(count_status(rig, tags, 3, FL_REPLY_OVER_QUOTA), 1);
    assert_true(rig_has_status(rig, tags[2], FL_REPLY_OVER_QUOTA));
    assert_true(rig_reply(rig, tags[2])->refusal.retry_ms > 0);
    /* Its client already has the maximum of two waits, but this request is granted at once. */
    other = rig_acquire(rig, 2, 9, "b", 5000);
    rig_settle(rig);
    assert_true(rig_has_reply(rig, other, FL_ANS_GRANTED));
}

static const struct fl_quotas team = {
    .prefixes = {{.prefix = "payout/", .holds = 2}},
    .n_prefixes = 1,
};

TEST_WITH(prefix_quotas_survive_a_leader_change, struct rig *rig)
{
    uint64_t tag, other;

    rig_acquire(rig, 1, 1, "payout/1", 0);
    rig_acquire(rig, 2, 1, "payout/2", 0);
    rig_settle(rig);
    fl_node_set_quotas(rig->node, &team); /* the next tick counts existing locks */
    rig_follow(rig);
    rig_pass(rig, 100);
    rig_lead(rig);
    rig_hear(rig, 1);
    rig_hear(rig, 2);
    tag = rig_acquire(rig, 1, 2, "payout/3", 0);
    other = rig_acquire(rig, 1, 3, "pay", 0);
    rig_settle(rig);
    assert_true(rig_has_status(rig, tag, FL_REPLY_OVER_QUOTA));
    assert_non_null(strstr(rig_reply(rig, tag)->refusal.text.data, "payout/"));
    assert_true(rig_has_reply(rig, other, FL_ANS_GRANTED));
}

/* Each character is a name. */
static bool is_refused(struct rig *rig, const char *names, struct fl_terms terms)
{
    struct fl_buf also = FL_BUF_INIT;
    uint64_t tag;

    for (const char *name = names + 1; *name != '\0'; name++)
        fl_part_put(&also, (struct fl_part){{name, 1}, FL_MODE_EXCLUSIVE, 0});
    terms.also = fl_buf_str(&also);
    tag = rig_ask(
        rig, 1,
        (struct fl_request){.type = FL_REQ_ACQUIRE,
                            .session = rig_session(terms.lease_ms != 0 ? (uint64_t)names[0] : 2),
                            .acquire.request_id =
                                terms.lease_ms != 0 ? FL_LEASE_REQUEST_ID : (uint64_t)names[0],
                            .name = {names, 1},
                            .acquire.mode = FL_MODE_EXCLUSIVE,
                            .acquire.wait_ms = 5000,
                            .acquire.terms = terms});
    fl_buf_deinit(&also);
    rig_settle(rig);
    assert_false(rig_has_status(rig, tag, FL_REPLY_INVALID));
    return rig_has_status(rig, tag, FL_REPLY_OVER_QUOTA);
}

TEST_WITH(each_name_of_a_set_counts_also_while_it_waits, struct rig *rig)
{
    rig_set_limits(rig, 0, 4, 0);
    rig_hold(rig, 1, "a");
    assert_true(is_refused(rig, "bcde", (struct fl_terms){0}));
    assert_false(is_refused(rig, "abc", (struct fl_terms){0}));
    assert_true(is_refused(rig, "z", (struct fl_terms){0}));
}

TEST_WITH(a_lease_counts, struct rig *rig)
{
    rig_set_limits(rig, 0, 1, 0);
    assert_false(is_refused(rig, "a", (struct fl_terms){.lease_ms = 9000}));
    assert_true(is_refused(rig, "b", (struct fl_terms){.lease_ms = 9000}));
}

TEST_WITH(a_minimum_hold_counts_until_it_ends, struct rig *rig)
{
    rig_set_limits(rig, 0, 1, 0);
    assert_false(is_refused(rig, "a", (struct fl_terms){.min_hold_ms = 500}));
    release(rig, 2, "a", 1);
    rig_settle(rig);
    assert_true(is_refused(rig, "b", (struct fl_terms){0}));
    rig_live(rig, 700);
    assert_false(is_refused(rig, "c", (struct fl_terms){0}));
}

TEST_WITH(releases_are_never_refused, struct rig *rig)
{
    uint64_t held, tags[4];

    held = rig_acquire(rig, 1, 1, "a", 0);
    rig_acquire(rig, 2, 1, "a", 5000);
    rig_settle(rig);
    rig_set_limits(rig, 1, 1, 1);
    fl_node_set_quotas(rig->node, &(struct fl_quotas){.name_waits = 1});
    tags[0] = rig_beat(rig, 1);
    tags[1] =
        rig_ask(rig, 1,
                (struct fl_request){
                    .type = FL_REQ_CANCEL, .session = rig_session(2), .cancel.request_id = 1});
    tags[2] = release(rig, 1, "a", rig_reply(rig, held)->acquire.token);
    tags[3] = rig_ask(rig, 1,
                      (struct fl_request){.type = FL_REQ_CLOSE_SESSION, .session = rig_session(2)});
    rig_settle(rig);
    assert_int_equal(count_status(rig, tags, 4, FL_REPLY_ANSWER), 4);
}

SEEDED_BUGS(FL_BUG_NODE_QUOTA_IGNORES_BATCH, FL_BUG_NODE_REFUSES_WHAT_WAITS,
            FL_BUG_KIND_QUOTA_OF_FIRST_NAME, FL_BUG_KIND_WAITING_SET_COUNTS_ONCE,
            FL_BUG_KIND_LEASE_WITHOUT_QUOTA, FL_BUG_KIND_BLOCK_WITHOUT_QUOTA)
