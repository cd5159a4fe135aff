/* The metrics of a node, from effects made by the tests. */
#include "../test.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "node/meter.h"
#include "node_rig.h"

static const struct fl_hash_key key = {1, 2};

static void acquire(struct fl_meter *meter, const char *name, enum fl_answer answer)
{
    struct fl_effect effect = {.type = FL_EFF_ANSWER, .answer = answer, .name = fl_str_from(name)};

    fl_meter_effect(meter, &effect, true);
}

static struct fl_figures *figures_of(const struct fl_meter *meter)
{
    return fl_meter_figures(meter, FL_STR(""), FL_STR(""));
}

TEST(a_lease_that_runs_out_is_no_expired_hold)
{
    struct fl_meter *meter = fl_meter_new(NULL, 0, key);
    struct fl_effect end = {.type = FL_EFF_HOLD_END, .cause = FL_CAUSE_EXPIRED, .is_lease = true};
    struct fl_figures *figures;

    fl_meter_effect(meter, &end, true);
    figures = figures_of(meter);
    assert_int_equal(figures->leases_run_out, 1);
    assert_int_equal(figures->hold_ends[FL_CAUSE_EXPIRED], 0);
    free(figures);
    fl_meter_free(meter);
}

/* Frequent names are found among a million that occur once (C78). */
TEST(the_busiest_of_a_million_names_are_found)
{
    struct fl_meter *meter = fl_meter_new(NULL, 0, key);
    struct fl_figures *figures;

    for (unsigned i = 0; i < 1000000; i++) {
        char name[32];

        if (i % 500 == 0)
            fl_meter_tick(meter, i / 500);
        snprintf(name, sizeof name, "invoice/%u", i);
        acquire(meter, name, FL_ANS_GRANTED);
        if (i % 20 == 0)
            acquire(meter, "hot", i % 40 == 0 ? FL_ANS_QUEUED : FL_ANS_GRANTED);
    }
    figures = figures_of(meter);
    assert_int_equal(figures->n_busiest, 1);
    assert_string_equal(figures->busiest[0].name, "hot");
    assert_int_equal(figures->n_contended, 1);
    assert_string_equal(figures->contended[0].name, "hot");
    assert_true(figures->contended[0].per_s < figures->busiest[0].per_s);
    free(figures);
    fl_meter_free(meter);
}

/* The lists are cut only when a reader's rights are known. */
TEST(a_name_is_kept_with_its_rank_behind_many_busier_ones)
{
    struct fl_meter *meter = fl_meter_new(NULL, 0, key);
    struct fl_figures *figures;

    for (unsigned i = 0; i < 200; i++) {
        char name[32];

        snprintf(name, sizeof name, "other/%u", i % 100);
        acquire(meter, name, FL_ANS_HELD);
    }
    acquire(meter, "own", FL_ANS_HELD);
    figures = figures_of(meter);
    assert_int_equal(figures->n_busiest, 101);
    assert_string_equal(figures->busiest[100].name, "own");
    assert_string_equal(figures->contended[100].name, "own");
    assert_int_equal(figures->contended[100].rank, 100);
    free(figures);
    fl_meter_free(meter);
}

static void grant(struct fl_meter *meter, const char *team, const char *name)
{
    struct fl_effect effect = {.type = FL_EFF_ANSWER,
                               .answer = FL_ANS_GRANTED,
                               .owner = fl_str_from(team),
                               .name = fl_str_from(name)};

    fl_meter_effect(meter, &effect, true);
}

/* Each of `n_teams` teams acquires `n_each` names that never occur again. */
static void grant_distinct_names(struct fl_meter *meter, unsigned n_teams, unsigned n_each)
{
    static unsigned serial;

    for (unsigned i = 0; i < n_teams * n_each; i++) {
        char team[32], name[32];

        snprintf(team, sizeof team, "team-%u", i % n_teams);
        snprintf(name, sizeof name, "invoice/%u", serial++);
        grant(meter, team, name);
    }
}

/* Returns 0 if the name is missing, and fails if it occurs twice. */
static double rate_in(const struct fl_figures_name *names, unsigned n, const char *name)
{
    double per_s = 0;

    for (unsigned i = 0; i < n; i++) {
        if (strcmp(names[i].name, name) != 0)
            continue;
        assert_true(per_s == 0);
        per_s = names[i].per_s;
    }
    return per_s;
}

TEST(the_busiest_lock_of_a_team_is_listed_among_150_busy_teams)
{
    struct fl_meter *meter = fl_meter_new(NULL, 0, key);
    struct fl_figures *figures;

    for (uint64_t ms = 0; ms < 62000; ms += 200) {
        fl_meter_tick(meter, ms);
        grant_distinct_names(meter, 150, 12);
        grant(meter, "team-7", "frequent");
        if (ms % 1000 == 0) {
            grant(meter, "small", "shared");
            grant(meter, "other", "shared");
        }
        if (ms % 10000 == 0)
            grant(meter, "small", "rare");
    }
    figures = figures_of(meter);
    assert_int_equal(figures->n_busiest, 3);
    assert_string_equal(figures->busiest[0].name, "frequent");
    assert_float_equal(rate_in(figures->busiest, 3, "shared"), 2, 0.4);
    assert_float_equal(rate_in(figures->busiest, 3, "rare"), 0.1, 0.03);
    free(figures);
    fl_meter_free(meter);
}

TEST(names_that_a_team_takes_in_turn_share_its_rate)
{
    struct fl_meter *meter = fl_meter_new(NULL, 0, key);
    struct fl_figures *figures;
    char name[16];

    for (unsigned n = 0; n < 6200; n++) {
        if (n % 20 == 0)
            fl_meter_tick(meter, n * 10ull);
        snprintf(name, sizeof name, "shard/%u", n % 4);
        grant(meter, "team", name);
    }
    figures = figures_of(meter);
    for (unsigned n = 0; n < 4; n++) {
        snprintf(name, sizeof name, "shard/%u", n);
        assert_float_equal(rate_in(figures->busiest, figures->n_busiest, name), 25, 5);
    }
    free(figures);
    fl_meter_free(meter);
}

TEST(the_counted_teams_are_bounded_and_idle_ones_make_room)
{
    struct fl_meter *meter = fl_meter_new(NULL, 0, key);
    struct fl_figures *figures;

    fl_meter_tick(meter, 1000);
    grant_distinct_names(meter, 20000, 1);
    figures = figures_of(meter);
    assert_in_range(figures->n_busiest, 500, 1000);
    free(figures);
    for (uint64_t ms = 2000; ms <= 32000; ms += 1000)
        fl_meter_tick(meter, ms);
    grant_distinct_names(meter, 1, 20001);
    grant(meter, "late", "own");
    figures = figures_of(meter);
    assert_true(rate_in(figures->busiest, figures->n_busiest, "own") > 0);
    free(figures);
    fl_meter_free(meter);
}

/* The effect of a refusal has no owner. */
TEST(a_refused_acquire_counts_for_the_team_of_its_session)
{
    struct fl_meter *meter = fl_meter_new(NULL, 0, key);
    struct fl_effect refusal = {.type = FL_EFF_ANSWER,
                                .answer = FL_ANS_HELD,
                                .session = rig_session(1),
                                .name = FL_STR("polled")};
    struct rig *rig = rig_new(0);
    struct fl_figures *figures;

    rig_lead(rig);
    rig_ask(rig, 1,
            (struct fl_request){.type = FL_REQ_OPEN_SESSION,
                                .session = rig_session(1),
                                .identity = FL_STR("small"),
                                .open.client = FL_STR("client"),
                                .open.ttl_ms = 3600000});
    rig_settle(rig);
    fl_meter_look(meter, rig->node);
    fl_meter_effect(meter, &refusal, true);
    for (unsigned i = 0; i < 999; i++) {
        char name[32];

        snprintf(name, sizeof name, "other/%u", i);
        acquire(meter, name, FL_ANS_HELD);
    }
    figures = figures_of(meter);
    assert_true(rate_in(figures->busiest, figures->n_busiest, "polled") > 0);
    assert_true(rate_in(figures->contended, figures->n_contended, "polled") > 0);
    free(figures);
    fl_meter_free(meter);
    rig_free(rig);
}

/* Session 1 holds the name, and sessions from 2 on wait. */
static void form_queue(struct rig *rig, uint64_t request_id, const char *name, unsigned waiters)
{
    for (unsigned session = 1; session <= 1 + waiters; session++)
        rig_acquire(rig, session, request_id, name, 3600000);
    rig_settle(rig);
}

static struct rig *rig_with_sessions(unsigned n)
{
    struct rig *rig = rig_new(0);

    rig_lead(rig);
    for (unsigned session = 1; session <= n; session++)
        rig_open(rig, session, 3600000);
    return rig;
}

/* The meter sees no effect of that queue, as after a start from a snapshot. */
TEST(a_queue_that_stands_still_ranks_first_until_its_last_waiter_leaves)
{
    struct fl_meter *meter = fl_meter_new(NULL, 0, key);
    struct rig *rig = rig_with_sessions(2);
    struct fl_figures *figures;

    form_queue(rig, 1, "stuck", 1);
    rig_live(rig, 60000);
    acquire(meter, "brief", FL_ANS_HELD);
    fl_meter_look(meter, rig->node);
    figures = figures_of(meter);
    assert_int_equal(figures->n_contended, 2);
    assert_string_equal(figures->contended[0].name, "stuck");
    assert_int_equal(figures->contended[0].waiters, 1);
    assert_in_range(figures->contended[0].longest_wait_ms, 59000, 61000);
    free(figures);
    rig_release(rig, "stuck", 1);
    fl_meter_look(meter, rig->node);
    figures = figures_of(meter);
    assert_int_equal(figures->n_contended, 1);
    assert_string_equal(figures->contended[0].name, "brief");
    free(figures);
    fl_meter_free(meter);
    rig_free(rig);
}

TEST(many_queues_hide_neither_the_oldest_nor_the_longest)
{
    struct fl_queues queues = {0};
    struct rig *rig = rig_with_sessions(12);

    form_queue(rig, 1, "oldest", 1);
    rig_live(rig, 1000);
    for (unsigned i = 2; i < 120; i++) { /* more waits than one look visits */
        char name[16];

        snprintf(name, sizeof name, "%u", i);
        form_queue(rig, i, name, 10);
    }
    rig_live(rig, 1000);
    form_queue(rig, 120, "longest", 11);
    fl_queues_look(&queues, fl_node_machine(rig->node));
    fl_queues_look(&queues, fl_node_machine(rig->node));
    assert_int_equal(queues.n, FL_QUEUES_MAX);
    assert_string_equal(queues.at[0].name, "oldest");
    assert_string_equal(queues.at[FL_QUEUES_MAX - 1].name, "longest");
    rig_free(rig);
}

TEST(a_single_waiter_is_seen_among_many_grants)
{
    struct fl_meter *meter = fl_meter_new(NULL, 0, key);
    struct fl_figures *figures;

    for (unsigned i = 0; i < 5000; i++)
        acquire(meter, "busy", FL_ANS_GRANTED);
    acquire(meter, "rare", FL_ANS_QUEUED);
    figures = figures_of(meter);
    assert_int_equal(figures->n_contended, 1);
    assert_string_equal(figures->contended[0].name, "rare");
    free(figures);
    fl_meter_free(meter);
}

/* Rates are also correct when only a sample is counted. */
TEST(a_steady_rate_is_correct_with_and_without_sampling)
{
    static const unsigned rates[] = {100, 1000, 50000};

    for (size_t r = 0; r < FL_ARRAY_LEN(rates); r++) {
        struct fl_meter *meter = fl_meter_new(NULL, 0, key);
        struct fl_figures *figures;

        for (uint64_t ms = 0; ms < 120000; ms += 200) {
            fl_meter_tick(meter, ms);
            for (unsigned i = 0; i < rates[r] / 5; i++)
                acquire(meter, "steady", FL_ANS_GRANTED);
        }
        figures = figures_of(meter);
        assert_true(figures->busiest[0].per_s > 0.75 * rates[r]);
        assert_true(figures->busiest[0].per_s < 1.3 * rates[r]);
        free(figures);
        fl_meter_free(meter);
    }
}

/* Ticks each second of this time. Returns how many names are listed then. */
static unsigned names_after(struct fl_meter *meter, uint64_t from_ms, uint64_t until_ms)
{
    struct fl_figures *figures;
    unsigned n;

    for (uint64_t ms = from_ms; ms <= until_ms; ms += 1000)
        fl_meter_tick(meter, ms);
    figures = figures_of(meter);
    n = figures->n_busiest;
    free(figures);
    return n;
}

TEST(entries_that_a_node_catches_up_on_are_no_traffic)
{
    struct fl_meter *meter = fl_meter_new(NULL, 0, key);

    acquire(meter, "replayed", FL_ANS_GRANTED);
    fl_meter_restart_rates(meter, 10000);
    assert_int_equal(names_after(meter, 10000, 10000), 0);
    acquire(meter, "present", FL_ANS_GRANTED);
    assert_int_equal(names_after(meter, 11000, 20000), 1);

    assert_int_equal(names_after(meter, 80000, 80000), 0); /* the process was frozen */
    acquire(meter, "missed", FL_ANS_GRANTED);
    assert_int_equal(names_after(meter, 81000, 86000), 0);
    acquire(meter, "present", FL_ANS_GRANTED);
    assert_int_equal(names_after(meter, 87000, 87000), 1);
    fl_meter_free(meter);
}

TEST(old_events_fade)
{
    struct fl_meter *meter = fl_meter_new(NULL, 0, key);
    struct fl_figures *figures;

    for (unsigned i = 0; i < 100; i++)
        acquire(meter, "past", FL_ANS_HELD);
    for (uint64_t ms = 0; ms < 600000; ms += 1000)
        fl_meter_tick(meter, ms);
    figures = figures_of(meter);
    assert_int_equal(figures->n_busiest + figures->n_contended, 0);
    free(figures);
    fl_meter_free(meter);
}

TEST(a_name_that_is_idle_for_half_a_minute_is_not_listed)
{
    struct fl_meter *meter = fl_meter_new(NULL, 0, key);
    struct fl_figures *figures;

    acquire(meter, "idle", FL_ANS_HELD);
    for (uint64_t ms = 0; ms <= 30000; ms += 1000) {
        acquire(meter, "busy", FL_ANS_GRANTED);
        fl_meter_tick(meter, ms);
    }
    figures = figures_of(meter);
    assert_int_equal(figures->n_busiest, 1);
    assert_string_equal(figures->busiest[0].name, "busy");
    assert_int_equal(figures->n_contended, 0);
    free(figures);
    fl_meter_free(meter);
}

static void hold_end(struct fl_meter *meter, const char *name, uint64_t for_ms, bool is_leader)
{
    struct fl_effect effect = {.type = FL_EFF_HOLD_END,
                               .cause = FL_CAUSE_EXPIRED,
                               .name = fl_str_from(name),
                               .for_ms = for_ms};

    fl_meter_effect(meter, &effect, is_leader);
}

/* Followers count nothing, so that the sum over all nodes is correct. */
TEST(only_the_leader_counts)
{
    struct fl_meter *meter = fl_meter_new(NULL, 0, key);
    struct fl_figures *figures;

    fl_meter_role(meter, true);
    fl_meter_role(meter, true);
    hold_end(meter, "a", 5, true);
    hold_end(meter, "a", 5, false);
    figures = figures_of(meter);
    assert_int_equal(figures->leaderships, 1);
    assert_int_equal(figures->hold_ends[FL_CAUSE_EXPIRED], 1);
    assert_int_equal(fl_timing_count(&figures->prefixes[0].hold), 1);
    free(figures);
    fl_meter_free(meter);
}

TEST(the_longest_prefix_gets_the_duration)
{
    static const char *const prefixes[] = {"pay/", "pay/eu/"};
    struct fl_meter *meter = fl_meter_new(prefixes, 2, key);
    struct fl_figures *figures;

    hold_end(meter, "pay/1", 1500, true);
    hold_end(meter, "pay/eu/1", 40, true);
    hold_end(meter, "pay/eu/2", 40, true);
    hold_end(meter, "other", 90000, true);
    figures = figures_of(meter);
    assert_int_equal(figures->n_prefixes, 3);
    assert_int_equal(figures->prefixes[0].hold.sum_us, 1500000);
    assert_int_equal(fl_timing_count(&figures->prefixes[1].hold), 2);
    assert_int_equal(figures->prefixes[1].hold.sum_us, 80000);
    assert_int_equal(figures->prefixes[2].hold.sum_us, 90000000);
    assert_string_equal(figures->prefixes[2].prefix, "");
    free(figures);
    fl_meter_free(meter);
}

static double oldest_hold_s(struct fl_meter *meter, const struct rig *rig, unsigned prefix)
{
    struct fl_figures *figures;
    double seconds;

    fl_meter_look(meter, rig->node);
    figures = figures_of(meter);
    seconds = (double)figures->prefixes[prefix].oldest_hold_ms / 1000;
    free(figures);
    return seconds;
}

TEST(the_oldest_present_hold_of_each_prefix_is_reported)
{
    static const char *const prefixes[] = {"backup/", "backup/big/"};
    struct fl_meter *meter = fl_meter_new(prefixes, 2, key);
    struct rig *rig = rig_new(0);

    rig_lead(rig);
    rig_open(rig, 1, 3600000);
    rig_acquire(rig, 1, 1, "backup/big/a", 0);
    rig_live(rig, 10000);
    rig_acquire(rig, 1, 2, "backup/a", 0);
    rig_live(rig, 10000);
    rig_acquire(rig, 1, 3, "backup/b", 0);
    rig_live(rig, 10000);
    assert_float_equal(oldest_hold_s(meter, rig, 0), 20, 0.2);
    assert_float_equal(oldest_hold_s(meter, rig, 1), 30, 0.2);
    assert_float_equal(oldest_hold_s(meter, rig, 2), 0, 0);
    rig_ask(rig, 1,
            (struct fl_request){.type = FL_REQ_RELEASE,
                                .session = rig_session(1),
                                .name = FL_STR("backup/a"),
                                .release.token = 2});
    rig_settle(rig);
    assert_float_equal(oldest_hold_s(meter, rig, 0), 10, 0.2);
    fl_meter_free(meter);
    rig_free(rig);
}

/* Only some names are visited per tick, so that heartbeats are not delayed. */
TEST(the_oldest_of_many_holds_is_found_after_some_ticks)
{
    struct fl_meter *meter = fl_meter_new(NULL, 0, key);
    struct rig *rig = rig_new(0);
    unsigned looks = 0;

    rig_lead(rig);
    rig_open(rig, 1, 3600000);
    for (unsigned i = 0; i < 3000; i++) {
        char name[16];

        snprintf(name, sizeof name, "%u", 9999 - i);
        rig_acquire(rig, 1, i + 1, name, 0);
        if (i % 100 == 0)
            rig_live(rig, i == 0 ? 60000 : 50);
    }
    rig_settle(rig);
    while (oldest_hold_s(meter, rig, 0) < 50)
        assert_true(++looks < 10);
    assert_true(looks > 1);
    fl_meter_free(meter);
    rig_free(rig);
}
