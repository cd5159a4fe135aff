/* One identity fills the leader's queue (N13), a pool of watches or the memory, and another still
 * gets its share. */
#include "../seeded.h"

#include <stdio.h>
#include <stdlib.h>

#include "node/internal.h"
#include "node_rig.h"
#include "protocol/team_connections.h"

#define PREFIX_WATCHES_MAX 10000

static void open_session(struct rig *rig, const char *who, uint64_t session)
{
    rig_ask(rig, 1,
            (struct fl_request){.type = FL_REQ_OPEN_SESSION,
                                .identity = fl_str_from(who),
                                .session = rig_session(session),
                                .open.client = FL_STR("worker"),
                                .open.ttl_ms = 60000});
    rig_settle(rig);
}

static struct rig *setup(void)
{
    struct rig *rig = rig_new(0);

    rig_lead(rig);
    open_session(rig, "flood", 1);
    open_session(rig, "quiet", 2);
    open_session(rig, "", 3);
    return rig;
}

FIXTURE(setup, rig_free)

static uint64_t acquire(struct rig *rig, const char *who, uint64_t session)
{
    char name[32];

    snprintf(name, sizeof name, "%s/%llu", who, (unsigned long long)rig->next_tag);
    return rig_ask(rig, 1,
                   (struct fl_request){.type = FL_REQ_ACQUIRE,
                                       .identity = fl_str_from(who),
                                       .session = rig_session(session),
                                       .name = fl_str_from(name),
                                       .acquire.request_id = rig->next_tag,
                                       .acquire.mode = FL_MODE_EXCLUSIVE});
}

/* Returns the tag of the last acquire that waits in the queue. */
static uint64_t flood(struct rig *rig, unsigned n_entries)
{
    uint64_t tag = acquire(rig, "flood", 1);

    rig_flush(rig);
    for (unsigned i = 0; i < n_entries * RIG_BATCH_MAX; i++)
        tag = acquire(rig, "flood", 1);
    assert_null(rig_reply(rig, tag));
    return tag;
}

static uint64_t index_of(const struct rig *rig, uint64_t tag)
{
    assert_true(rig_has_reply(rig, tag, FL_ANS_GRANTED));
    return rig_reply(rig, tag)->index;
}

TEST_WITH(only_a_proven_identity_that_sends_little_passes_the_queue, struct rig *rig)
{
    uint64_t last = flood(rig, 4), quiet = acquire(rig, "quiet", 2);
    uint64_t unproven = acquire(rig, "", 3), own = acquire(rig, "flood", 1);

    rig_settle(rig);
    assert_true(index_of(rig, quiet) + 3 <= index_of(rig, last));
    assert_true(index_of(rig, unproven) >= index_of(rig, last));
    assert_true(index_of(rig, own) >= index_of(rig, last));
}

TEST_WITH(the_commands_of_an_identity_keep_their_order, struct rig *rig)
{
    uint64_t tags[10];

    flood(rig, 4);
    for (size_t i = 0; i < 10; i++)
        tags[i] = acquire(rig, "quiet", 2);
    rig_settle(rig);
    for (size_t i = 1; i < 10; i++)
        assert_true(rig_reply(rig, tags[i - 1])->acquire.token <
                    rig_reply(rig, tags[i])->acquire.token);
    assert_true(index_of(rig, tags[0]) + 3 <= index_of(rig, tags[9]));
}

/* Forgets the earlier frames, of which the rig keeps only a few thousand. */
static const struct fl_reply *watch_prefix(struct rig *rig, const char *who)
{
    uint64_t tag;

    while (rig->n_frames != 0)
        free(rig->frames[--rig->n_frames].data);
    tag = rig_ask(rig, 1,
                  (struct fl_request){.type = FL_REQ_WATCH,
                                      .identity = fl_str_from(who),
                                      .name = FL_STR("a/"),
                                      .is_prefix = true});
    rig_settle(rig);
    return rig_reply(rig, tag);
}

TEST_WITH(a_full_pool_of_watches_has_a_reserve_for_others, struct rig *rig)
{
    const struct fl_reply *refusal;

    for (unsigned i = 0; i < PREFIX_WATCHES_MAX; i++)
        assert_int_equal(watch_prefix(rig, "flood")->status, FL_REPLY_ANSWER);
    refusal = watch_prefix(rig, "flood");
    assert_int_equal(refusal->status, FL_REPLY_BUSY);
    assert_true(fl_str_contains(refusal->refusal.text, FL_STR("10000 watches of prefixes")));
    for (unsigned i = 0; i < PREFIX_WATCHES_MAX / 100; i++)
        assert_int_equal(watch_prefix(rig, "quiet")->status, FL_REPLY_ANSWER);
    assert_int_equal(watch_prefix(rig, "quiet")->status, FL_REPLY_BUSY);
}

/* --- Memory --- */

#define LEFT_BYTES 20000

static void run_short(struct rig *rig)
{
    fl_node_set_refusal(rig->node, FL_REPLY_MEMORY_FULL);
    fl_node_set_memory_room(rig->node, (struct fl_room){-1000, LEFT_BYTES + 1000});
}

static bool is_granted(struct rig *rig, const char *who, uint64_t session)
{
    uint64_t tag = acquire(rig, who, session);

    rig_settle(rig);
    assert_true(rig_has_reply(rig, tag, FL_ANS_GRANTED) ||
                rig_has_status(rig, tag, FL_REPLY_MEMORY_FULL));
    return rig_has_reply(rig, tag, FL_ANS_GRANTED);
}

static uint64_t memory_of(const struct rig *rig, const char *who)
{
    return fl_machine_client_memory(fl_node_machine(rig->node),
                                    fl_user_of(fl_str_from(who), FL_STR("")));
}

static uint64_t ask_as_flood(struct rig *rig, struct fl_request request)
{
    uint64_t tag;

    request.identity = FL_STR("flood");
    tag = rig_ask(rig, 1, request);
    rig_settle(rig);
    return tag;
}

TEST_WITH(a_shortage_of_memory_refuses_the_large_team_but_ends_none_of_its_locks, struct rig *rig)
{
    struct fl_request keeps = {.session = rig_session(1), .name = FL_STR("held")};
    struct fl_request held = keeps;
    uint64_t tag;

    held.type = FL_REQ_ACQUIRE;
    held.acquire = (struct fl_acquire_request){.request_id = 9999, .mode = FL_MODE_EXCLUSIVE};
    tag = ask_as_flood(rig, held);
    flood(rig, 2);
    rig_settle(rig);
    run_short(rig);
    assert_false(is_granted(rig, "flood", 1));
    assert_true(is_granted(rig, "quiet", 2));
    assert_false(is_granted(rig, "", 3));
    assert_false(is_granted(rig, "quiet", 3)); /* its locks would count for no team */

    assert_true(rig_has_reply(rig, ask_as_flood(rig, held), FL_ANS_GRANTED));
    keeps.type = FL_REQ_RESUME_SESSION;
    assert_true(rig_has_reply(rig, ask_as_flood(rig, keeps), FL_ANS_OK));
    keeps.type = FL_REQ_KEEP_ALIVE;
    assert_true(rig_has_reply(rig, ask_as_flood(rig, keeps), FL_ANS_OK));
    keeps.type = FL_REQ_RELEASE;
    keeps.release.token = rig_reply(rig, tag)->acquire.token;
    assert_true(rig_has_reply(rig, ask_as_flood(rig, keeps), FL_ANS_OK));

    fl_node_set_memory_room(rig->node, (struct fl_room){0});
    assert_false(is_granted(rig, "quiet", 2));
}

TEST_WITH(other_refusals_spare_nobody, struct rig *rig)
{
    uint64_t tag;

    run_short(rig);
    fl_node_set_refusal(rig->node, FL_REPLY_STATES_DIFFER);
    tag = acquire(rig, "quiet", 2);
    assert_true(rig_has_status(rig, tag, FL_REPLY_STATES_DIFFER));
}

TEST_WITH(ended_leases_count_until_they_are_forgotten, struct rig *rig)
{
    for (unsigned i = 0; i < 90; i++) {
        char id[40];

        snprintf(id, sizeof id, "%032x", 100 + i);
        rig_call(
            rig, "flood", FL_REQ_RELEASE_LEASE,
            RIG_MESSAGE(ReleaseLeaseRequest, release_lease_request, .lease_id = id, .name = ""));
    }
    rig_settle(rig);
    run_short(rig);
    assert_false(is_granted(rig, "flood", 1));
    rig_stall(rig, FL_LEASE_REMEMBERED_MS + 1000);
    rig_live(rig, 1000);
    assert_in_range(memory_of(rig, "flood"), 0, 1000);
}

TEST_WITH(a_value_counts_until_its_release, struct rig *rig)
{
    static char value[1000];
    struct fl_request request = {
        .type = FL_REQ_ACQUIRE,
        .session = rig_session(1),
        .name = FL_STR("held"),
        .acquire = {.request_id = 1,
                    .mode = FL_MODE_EXCLUSIVE,
                    .terms.value = {memset(value, 'v', sizeof value), sizeof value}}};
    uint64_t before = memory_of(rig, "flood"), tag = ask_as_flood(rig, request);

    assert_in_range(memory_of(rig, "flood") - before, sizeof value, 2 * sizeof value);
    request.type = FL_REQ_RELEASE;
    request.acquire = (struct fl_acquire_request){0};
    request.release.token = rig_reply(rig, tag)->acquire.token;
    ask_as_flood(rig, request);
    assert_in_range(memory_of(rig, "flood") - before, 0, 100); /* it remembers the request */
}

static void report_connections(struct rig *rig, bool has_node, uint64_t bytes)
{
    struct fl_buf report = FL_BUF_INIT;

    fl_buf_put_u8(&report, has_node);
    fl_team_connections_put(&report, &(struct fl_team_connections){FL_STR("quiet"), 1, 1});
    fl_team_connections_put(&report, &(struct fl_team_connections){FL_STR("flood"), 9, bytes});
    rig_ask(rig, 2,
            (struct fl_request){.type = FL_REQ_REPORT_CONNECTIONS,
                                .report.counts = fl_buf_str(&report)});
    fl_buf_deinit(&report);
}

TEST_WITH(connections_count_if_they_use_the_memory_of_a_node, struct rig *rig)
{
    run_short(rig);
    report_connections(rig, false, LEFT_BYTES);
    assert_true(is_granted(rig, "flood", 1));
    report_connections(rig, true, LEFT_BYTES);
    assert_false(is_granted(rig, "flood", 1));
    assert_true(is_granted(rig, "quiet", 2));
}

static bool is_named(struct rig *rig, const char *who)
{
    Fencelock__V1__ListTeamsResponse__Team row = {.identity = (char *)who};
    struct fl_arena arena;

    fl_arena_init(&arena);
    fl_node__describe_shares(rig->node, &arena, &row);
    fl_arena_deinit(&arena);
    return row.n_shortages != 0;
}

TEST_WITH(a_refused_team_is_still_named_between_two_shortages, struct rig *rig)
{
    report_connections(rig, true, 2 << 20);
    run_short(rig);
    assert_false(is_granted(rig, "flood", 1));
    fl_node_set_refusal(rig->node, FL_REPLY_ANSWER);
    fl_node_set_memory_room(rig->node, (struct fl_room){0});
    assert_true(is_granted(rig, "flood", 1));
    rig_live(rig, 50000);
    assert_true(is_named(rig, "flood"));
    assert_false(is_named(rig, "quiet"));
    rig_live(rig, 11000);
    assert_false(is_named(rig, "flood"));
}

SEEDED_BUGS(FL_BUG_SHARE_REFUSES_SMALL_TEAM, FL_BUG_SHARE_FOR_ANY_REFUSAL,
            FL_BUG_SHARE_WITHOUT_CONNECTIONS, FL_BUG_SHARE_WITHOUT_ENDED_LEASES)
