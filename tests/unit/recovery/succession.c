/* What a new cluster checks before it succeeds an old one, and how long it waits. */
#include "recovery/succession.h"

#include <string.h>

#include "../seeded.h"
#include "base/alloc.h"
#include "base/error.h"
#include "core/command.h"
#include "identity/token_line.h"

#define OLD_ID  UINT64_C(0x91c0a53d7e2210fa)
#define HOUR_MS 3600000u

static const struct fl_member_peer peers[] = {{1, "new-1:3363"}, {2, "old-2:3363"}};

/* Only the address "old-3:3363", which is in the backup, or "old-2:3363" has a process. */
struct site {
    const char *address;
    struct fl_sighting now, after_wait;
    uint64_t wall_ms;
    struct fl_restore restore;
    struct fl_restore_source source;
    struct fl_store_fault fault;
};

static void probe(void *ctx, struct fl_probed *nodes, unsigned n)
{
    const struct site *site = ctx;

    for (unsigned i = 0; i < n; i++)
        if (strcmp(nodes[i].address, site->address) == 0)
            nodes[i].sighting = site->now;
}

static void wait_for(void *ctx, uint32_t ms, const char *text)
{
    struct site *site = ctx;

    (void)text;
    site->wall_ms += ms;
    site->now = site->after_wait;
}

static uint64_t wall_ms(void *ctx)
{
    return ((const struct site *)ctx)->wall_ms;
}

static const struct fl_succession_ops ops = {probe, wait_for, wall_ms};

static struct site *site_new(void)
{
    struct site *site = fl_xalloc(sizeof *site);

    *site = (struct site){
        .address = "old-3:3363",
        .restore = {.cluster = "eu", .address = "new-1:3363", .peers = peers, .n_peers = 2},
        .source = {.machine = fl_machine_new((uint64_t[]){1, 2}),
                   .instance = OLD_ID,
                   .members = "2=old-2:3363,3=old-3:3363"}};
    fl_handshake_cluster_id("eu", site->source.cluster_id);
    return site;
}

static void site_free(struct site *site)
{
    fl_machine_free(site->source.machine);
    free(site);
}

FIXTURE(site_new, site_free)

static int check(struct site *site, enum fl_presence presence, uint64_t cluster_id)
{
    site->now = (struct fl_sighting){presence, cluster_id};
    return fl_succession_check(&site->restore, &site->source, &ops, site, &site->fault);
}

static int outwait(struct site *site)
{
    return fl_succession_outwait(&site->restore, &site->source, &ops, site, &site->fault);
}

TEST_WITH(no_word_of_the_operator_restores_beside_an_old_node, struct site *site)
{
    site->restore.is_old_stopped = true;
    assert_int_equal(check(site, FL_PRESENCE_NODE, OLD_ID), FL_E_BUSY);
    assert_non_null(strstr(site->fault.text, "old-3:3363"));
}

TEST_WITH(what_may_hide_an_old_node_needs_the_word_of_the_operator, struct site *site)
{
    for (int expected = FL_E_BUSY, pass = 0; pass < 2; pass++, expected = FL_OK) {
        assert_int_equal(check(site, FL_PRESENCE_HANGS, 0), expected);
        assert_int_equal(check(site, FL_PRESENCE_CLOSES, 0), expected);
        assert_int_equal(check(site, FL_PRESENCE_NODE, OLD_ID + 1), expected);
        site->restore.is_old_stopped = true;
    }
}

TEST_WITH(lost_machines_and_empty_nodes_stop_no_restore, struct site *site)
{
    assert_int_equal(check(site, FL_PRESENCE_UNREACHABLE, 0), FL_OK);
    site->source.instance = 0; /* a backup of release 0.1.0 */
    assert_int_equal(check(site, FL_PRESENCE_NODE, 0), FL_OK);
}

TEST_WITH(a_copy_for_tests_runs_beside_the_old_cluster, struct site *site)
{
    site->restore.cluster = "test";
    assert_int_equal(check(site, FL_PRESENCE_NODE, OLD_ID), FL_OK);
}

TEST_WITH(an_old_node_that_starts_during_the_wait_stops_the_restore, struct site *site)
{
    site->restore.old_ttl.have_leases_ended = true;
    site->after_wait = (struct fl_sighting){FL_PRESENCE_NODE, OLD_ID};
    assert_int_equal(outwait(site), FL_E_BUSY);
}

static void ignore_effect(void *ctx, const struct fl_effect *effect)
{
    (void)ctx, (void)effect;
}

static void record_lease_max(struct site *site, uint32_t ms)
{
    struct fl_machine *machine = site->source.machine;
    struct fl_buf entry = FL_BUF_INIT;

    fl_batch_begin(&entry, 2, 0);
    fl_batch_add(&entry, &(struct fl_command){.type = FL_CMD_SET_LEASE_MAX, .terms.lease_ms = ms});
    assert_int_equal(fl_machine_apply(machine, fl_machine_index(machine) + 1, 1, entry.data,
                                      entry.len, ignore_effect, NULL),
                     FL_OK);
    fl_buf_deinit(&entry);
}

static int wait_ms(struct site *site)
{
    return fl_restore_wait_ms(&site->restore, &site->source, site->fault.text);
}

TEST_WITH(a_restore_counts_the_recorded_lease_max_or_a_larger_setting, struct site *site)
{
    assert_int_equal(wait_ms(site), FL_E_INVALID);
    site->restore.lease_max_ms = 30000;
    assert_int_equal(wait_ms(site), FL_E_INVALID);
    record_lease_max(site, 60000);
    assert_int_equal(wait_ms(site), 60000);
    site->restore.lease_max_ms = 0;
    assert_int_equal(wait_ms(site), 60000);
    site->restore.lease_max_ms = 90000;
    assert_int_equal(wait_ms(site), 90000);
}

TEST_WITH(a_copy_for_tests_waits_for_no_lease, struct site *site)
{
    site->restore.cluster = "test";
    assert_int_equal(wait_ms(site), 0);
    site->restore.old_ttl = (struct fl_old_ttl){.is_given = true, .ms = 5000};
    assert_int_equal(wait_ms(site), 5000);
}

TEST_WITH(a_damaged_log_may_hide_a_lease_from_a_placement_table_too, struct site *site)
{
    const char *table = "table 00000000000000aa\nversion 1\ncoordinator eu\n"
                        "cluster eu eu:1 id=00000000000000e1\nprefix * eu\n";
    struct fl_command command = {
        .type = FL_CMD_SET_PLACEMENT, .instance = 0xe1, .placement = fl_str_from(table)};
    struct fl_buf entry = FL_BUF_INIT;

    fl_batch_begin(&entry, 1, 0);
    fl_batch_add(&entry, &command);
    assert_int_equal(
        fl_machine_apply(site->source.machine, 1, 1, entry.data, entry.len, NULL, NULL), FL_OK);
    fl_buf_deinit(&entry);
    assert_int_equal(outwait(site), FL_OK);
    assert_int_equal(site->wall_ms, 0);

    site->source.is_salvaged = true;
    record_lease_max(site, 30000);
    assert_int_equal(outwait(site), FL_E_INVALID);
    site->restore.lease_max_ms = 60000;
    assert_int_equal(outwait(site), FL_OK);
    assert_int_equal(site->wall_ms, 60000);
}

TEST_WITH(tokens_start_at_the_time_after_the_wait, struct site *site)
{
    site->restore.old_ttl.have_leases_ended = true;
    assert_int_equal(outwait(site), FL_OK);
    assert_int_equal(site->restore.now_ms, 10000);
}

static int check_alone(struct site *site, enum fl_presence presence, uint64_t cluster_id)
{
    site->now = (struct fl_sighting){presence, cluster_id};
    return fl_succession_check_alone(peers, 2, 1, OLD_ID, &ops, site, &site->fault);
}

TEST_WITH(of_two_nodes_that_were_restored_separately_none_starts, struct site *site)
{
    site->address = "old-2:3363";
    assert_int_equal(check_alone(site, FL_PRESENCE_NODE, OLD_ID + 1), FL_E_BUSY);
    assert_int_equal(check_alone(site, FL_PRESENCE_HANGS, 0), FL_E_BUSY);
    assert_int_equal(check_alone(site, FL_PRESENCE_NODE, OLD_ID), FL_OK);
    assert_int_equal(check_alone(site, FL_PRESENCE_NODE, 0), FL_OK);
    assert_int_equal(check_alone(site, FL_PRESENCE_CLOSES, 0), FL_OK);
    site->address = "new-1:3363"; /* its own port, which is open and not served yet */
    assert_int_equal(check_alone(site, FL_PRESENCE_HANGS, 0), FL_OK);
}

TEST_WITH(whatever_answers_at_an_old_address_stops_a_conversion, struct site *site)
{
    const char *const old[] = {site->address, NULL};

    assert_int_equal(fl_succession_check_old_release(&site->restore, old, &ops, site, &site->fault),
                     FL_OK);
    site->now.presence = FL_PRESENCE_CLOSES;
    assert_int_equal(fl_succession_check_old_release(&site->restore, old, &ops, site, &site->fault),
                     FL_E_BUSY);
}

TEST(tokens_do_not_start_at_a_clock_that_was_never_set)
{
    uint64_t floor;
    char why[512];

    assert_int_equal(fl_token_floor(HOUR_MS, 0, 0, &floor, why, sizeof why), FL_E_INVALID);
}

TEST(a_region_that_is_cut_off_is_not_replaced_without_the_word_of_the_operator)
{
    const struct fl_sighting silence = {FL_PRESENCE_UNREACHABLE, 0};

    assert_int_equal(fl_predecessor_find(FL_OCCASION_REPLACE, OLD_ID, silence, false),
                     FL_FINDING_MAY_RUN);
    assert_int_equal(fl_predecessor_find(FL_OCCASION_REPLACE, OLD_ID, silence, true),
                     FL_FINDING_STOPPED);
}

TEST(the_wait_is_the_longest_time_that_an_old_holder_may_trust_its_lock)
{
    static const struct {
        struct fl_old_ttl vouched;
        struct fl_old_locks known;
        int wait_ms;
    } cases[] = {
        {{0}, {.longest_ms = 2000}, 10000},
        {{0}, {.longest_ms = 30000}, 30000},
        {{.is_given = true, .ms = 1000}, {.longest_ms = 30000}, 30000},
        {{.is_given = true, .ms = 60000}, {.longest_ms = 30000}, 60000},
        {{.is_given = true}, {2 * HOUR_MS, 30000, 2 * HOUR_MS}, 0},
        {{0}, {.lease_max_ms = 60000}, 60000},
        {{.have_leases_ended = true}, {.lease_max_ms = 60000}, 10000},
        {{.is_given = true, .ms = 1000}, {.longest_ms = 2 * HOUR_MS}, FL_E_INVALID},
        {{.have_leases_ended = true}, {.longest_ms = 2 * HOUR_MS}, FL_E_INVALID},
        {{true, true, 1000}, {.longest_ms = 2 * HOUR_MS, .session_ms = 5000}, 5000},
    };
    char text[512];

    for (size_t i = 0; i < FL_ARRAY_LEN(cases); i++)
        assert_int_equal(fl_old_ttl_wait_ms(cases[i].vouched, cases[i].known, text, sizeof text),
                         cases[i].wait_ms);
}

SEEDED_BUGS(FL_BUG_IDENTITY_CONVERTS_BESIDE_OLD, FL_BUG_IDENTITY_UNSET_CLOCK,
            FL_BUG_IDENTITY_IGNORES_OLD_NODE, FL_BUG_IDENTITY_WORD_OVERRULES_ANSWER,
            FL_BUG_IDENTITY_TWO_RESTORES_START, FL_BUG_IDENTITY_SILENCE_MEANS_LOST,
            FL_BUG_IDENTITY_HANG_MEANS_LOST, FL_BUG_IDENTITY_IGNORES_OTHER_CLUSTER,
            FL_BUG_IDENTITY_NO_DEFAULT_WAIT, FL_BUG_IDENTITY_IGNORES_OPEN_SESSIONS,
            FL_BUG_IDENTITY_IGNORES_LEASE_MAX, FL_BUG_IDENTITY_IGNORES_RECORD)
