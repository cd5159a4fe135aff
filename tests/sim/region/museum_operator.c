/* Stories of operators, in moments that few seeds hit. The clusters c0 to c2 have one node each, in
 * the regions a to c; region d is spare. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "museum.h"
#include "operator.h"
#include "tables.h"

#define CLUSTERS "coordinator c0\ncluster c0 a1:1\ncluster c1 b1:1\ncluster c2 c1:1\n"
#define TABLE    CLUSTERS "prefix * c0\n"

enum { A, B, C, D };

static struct operator_desk desk;
static char why[FL_PLACEMENT_WHY_BYTES];

static void a_world_of(unsigned clusters, unsigned nodes)
{
    struct operator_options options = {
        .placed = clusters, .spares = 1, .region = story_options(nodes)};

    options.region.gateways = nodes;
    options.region.lessees = 1;
    options.region.has_gateways_in_nodes = options.region.replica.needs_init = true;
    options.region.replica.voters = 1;
    operator_init(&desk, world_new(1, getenv("TELL") != NULL), &options);
    region = &desk.world->regions[A];
    after(2000);
}

static void the_world_ends(void)
{
    after(1000);
    world_free(desk.world);
    operator_deinit(&desk);
}

static struct region *at(unsigned letter)
{
    return &desk.world->regions[letter];
}

static const struct fl_placement *table_at(unsigned letter)
{
    return fl_machine_placement(at(letter)->truth->machine);
}

static unsigned home_of(const char *name)
{
    return fl_placement_home(&table_at(A)->now, fl_str_from(name));
}

static int apply(const char *text)
{
    struct fl_placement *table = NULL;
    int r;

    assert_int_equal(fl_placement_parse(fl_str_from(text), &table, why), FL_OK);
    r = tool_place(&desk, (struct fl_placement_task){.wanted = table}, why);
    free(table);
    return r;
}

static void three_clusters_have(const char *text)
{
    a_world_of(3, 1);
    assert_int_equal(apply(text), FL_OK);
    operator_tend_clients(&desk);
}

static int replace(const char *name, unsigned successor, unsigned asked)
{
    const struct fl_placed_cluster named = {fl_str_from(name),
                                            fl_str_from(at(successor)->endpoints)};

    return tool_place(&desk,
                      (struct fl_placement_task){.endpoints = fl_str_from(at(asked)->endpoints),
                                                 .replacements = &named,
                                                 .n_replacements = 1,
                                                 .old_ttl.have_leases_ended = true},
                      why);
}

static void set_placement(unsigned letter, const char *table, uint64_t version_min)
{
    Fencelock__V1__SetPlacementRequest request = FENCELOCK__V1__SET_PLACEMENT_REQUEST__INIT;

    request.table = (char *)(uintptr_t)table;
    request.version_min = version_min;
    (void)tool_call(&desk, fl_str_from(at(letter)->endpoints), 0,
                    "/fencelock.v1.AdminService/SetPlacement", &request.base);
}

/* --- Moves --- */

static void a_cluster_is_removed_together_with_its_prefix(void)
{
    three_clusters_have("version 0\n" TABLE "prefix n0 c2\n");
    assert_int_equal(apply("version 1\ncoordinator c0\ncluster c0 a1:1\nprefix * c0\n"), FL_OK);
    assert_int_equal(table_at(A)->n_clusters, 1);
    assert_false(fl_placement_is_moving(table_at(C)));
    the_world_ends();
}

static void another_operator_is_faster(struct tool *tool)
{
    if (tool->n_changes == 0)
        return;
    desk.before_request = NULL;
    assert_int_equal(apply("version 1\n" TABLE "prefix n0 c2\n"), FL_OK);
}

static void the_slower_of_two_operators_changes_nothing(void)
{
    three_clusters_have("version 0\n" TABLE);
    desk.before_request = another_operator_is_faster;
    assert_int_equal(apply("version 1\n" TABLE "prefix n1 c1\n"), FL_E_STALE);
    assert_int_equal(home_of("n0"), 2);
    assert_int_equal(home_of("n1"), 0);
    the_world_ends();
}

static unsigned n_paused;

static void count_pause(struct tool *tool)
{
    (void)tool;
    n_paused += !tables_may_grant(at(A)->truth, L) && !tables_may_grant(at(C)->truth, L);
}

/* Regions are far from each other: each request prolongs the pause. */
static void idle_names_wait_for_six_requests_of_a_move(void)
{
    three_clusters_have("version 0\n" TABLE);
    desk.before_request = count_pause;
    assert_int_equal(apply("version 1\n" TABLE "prefix n0 c2\n"), FL_OK);
    assert_int_equal(n_paused, 6);
    the_world_ends();
}

static uint64_t last_version;

static void kill_at_last_version(struct tool *tool)
{
    const struct region *newest = operator_newest(&desk);

    tool->is_killed = newest != NULL && newest->truth->table_version == last_version;
}

/* The command is killed when the coordinator has this version. */
static void apply_up_to(uint64_t version, const char *text)
{
    last_version = version;
    desk.before_request = kill_at_last_version;
    assert_int_equal(apply(text), FL_E_UNREACHABLE);
    desk.before_request = NULL;
}

/* The coordinator's clients learn the first table before the other clusters have it. */
static void tokens_rise_when_the_first_apply_is_interrupted(void)
{
    struct app *app;

    a_world_of(3, 1);
    region_start_clients(at(C));
    app = &at(C)->apps[ANN];
    app_ask(app, 0, L, FL_EXCLUSIVE, 0);
    after(500);
    app_give_back(app, 0);
    after(500);
    apply_up_to(1, "version 0\ncoordinator c2\ncluster c0 a1:1\ncluster c2 c1:1\nprefix * c0\n");
    app_ask(app, 0, L, FL_EXCLUSIVE, 30000);
    after(2000);
    assert_int_equal(
        tool_place(&desk, (struct fl_placement_task){.endpoints = FL_STR("c1:1")}, why), FL_OK);
    after(2000);
    assert_true(app_holds(app, 0));
    the_world_ends();
}

static void a_change_does_not_undo_an_open_move(void)
{
    three_clusters_have("version 0\n" TABLE);
    apply_up_to(2, "version 1\n" TABLE "prefix n1 c1\n");
    assert_int_equal(apply("version 2\n" TABLE "prefix n0 c2\n"), FL_E_STALE);
    assert_int_equal(home_of("n1"), 1);
    the_world_ends();
}

/* The new home has learnt of the end of the move, and the old one has not. */
static void an_old_home_does_not_call_a_moved_name_free(void)
{
    three_clusters_have("version 0\n" CLUSTERS "prefix * c1\n");
    apply_up_to(3, "version 1\n" TABLE);
    asks(ANN, 0);
    after(500);
    assert_true(holds(ANN));
    look_start(&at(B)->apps[BOB].look, at(B)->endpoints, L);
    the_world_ends();
}

/* `fencelock placement show` has `name` lines then. */
static void a_table_with_names_that_stayed_can_be_changed(void)
{
    struct fl_buf text = FL_BUF_INIT;

    three_clusters_have("version 0\n" TABLE);
    asks(ANN, 0);
    after(500);
    assert_int_equal(apply("version 1\n" TABLE "prefix n0 c1\n"), FL_OK);
    fl_placement_write_changed(table_at(A), FL_STR("n1"), FL_STR("c2"), &text);
    fl_buf_put_u8(&text, 0);
    assert_int_equal(apply((const char *)text.data), FL_OK);
    assert_int_equal(home_of("n0"), 0);
    assert_int_equal(home_of("n1"), 2);
    fl_buf_deinit(&text);
    the_world_ends();
}

/* Nobody answered at the mistyped endpoint when it was entered. */
static void a_move_asks_no_other_cluster_for_the_names_in_use(void)
{
    static const char clusters[] = "coordinator c0\ncluster c0 a1:1\ncluster c1 b1:1,d1:1\n";
    char text[256];

    snprintf(text, sizeof text, "version 0\n%scluster c2 c1:1\nprefix * c1\n", clusters);
    three_clusters_have(text);
    operator_lose(&desk, at(C));
    operator_start_successor(&desk, at(D), NULL);
    assert_int_equal(replace("c2", D, A), FL_OK);
    app_ask(&at(B)->apps[ANN], 0, L, FL_EXCLUSIVE, 0);
    for (unsigned i = 0; i < 24; i++) { /* the tool picks an endpoint at random */
        snprintf(text, sizeof text, "version %llu\n%scluster c2 d1:1\nprefix * c%u\n",
                 (unsigned long long)table_at(A)->version, clusters, i % 2);
        assert_int_equal(apply(text), FL_OK);
    }
    the_world_ends();
}

static void a_wait_leaves_a_home_that_does_not_answer(void)
{
    three_clusters_have("version 0\n" CLUSTERS "prefix * c1\n");
    asks_as(ANN, 1, M, FL_EXCLUSIVE, 5000); /* so it has the table */
    after(1000);
    region_cut(region, &region->apps[ANN].process, &at(B)->gateways[0].process, true);
    after(TTL_MS);
    asks(ANN, 60000);
    assert_int_equal(apply("version 1\n" CLUSTERS "prefix * c1\nprefix n0 c2\n"), FL_OK);
    after(2 * TTL_MS);
    assert_true(holds(ANN));
    the_world_ends();
}

/* The application's ID is the same at both homes. The resets leave the new request without a call.
 */
static void a_lease_that_leaves_a_silent_home_keeps_its_new_place(void)
{
    struct app *lessee;

    three_clusters_have("version 0\n" CLUSTERS "prefix * c1\n");
    lessee = &region->lessees[0];
    app_ask_for_lease(lessee, M, 5000, false); /* so it has the table */
    after(1000);
    app_give_back(lessee, 0);
    after(1000);
    region_cut(region, &lessee->process, &at(B)->gateways[0].process, true);
    lessee->workers[0].lease.has_given_id = true;
    assert_int_equal(fl_lease_new_id(lessee->workers[0].lease.id), FL_OK);
    app_ask_for_lease(lessee, L, 60000, false);
    assert_int_equal(apply("version 1\n" CLUSTERS "prefix * c1\nprefix n0 c2\n"), FL_OK);
    asks(BOB, 5000);
    for (unsigned i = 0; i < 1000; i++) {
        after(20);
        gateway_host_reset_acquires(&at(C)->gateways[0]);
    }
    assert_true(holds(BOB));
    gives_back(BOB);
    after(1000);
    assert_true(app_holds(lessee, 0));
    the_world_ends();
}

/* --- Replacements --- */

/* Also when the coordinator itself waits for the replacement. */
static void a_move_that_an_interrupted_replacement_blocks_can_be_completed(void)
{
    three_clusters_have("version 0\n" TABLE);
    apply_up_to(2, "version 1\n" CLUSTERS "prefix * c1\n");
    set_placement(A, "", 100);
    assert_int_equal(
        tool_place(&desk, (struct fl_placement_task){.endpoints = FL_STR("a1:1")}, why),
        FL_E_CONFLICT);
    assert_non_null(strstr(why, "`fencelock placement replace c0 a1:1` was interrupted"));
    operator_repair_table(&desk); /* as the message says */
    assert_false(fl_placement_is_moving(table_at(A)));
    the_world_ends();
}

static void a_cluster_without_a_leader_is_not_lost(void)
{
    three_clusters_have("version 0\n" TABLE);
    operator_start_successor(&desk, at(D), NULL);
    region_cut_gateways(at(B));
    assert_int_equal(replace("c1", D, A), FL_E_EXISTS);
    the_world_ends();
}

static void coordinator_is_replaced(struct tool *tool)
{
    if (tool->n_changes < 2)
        return;
    desk.before_request = NULL;
    operator_start_successor(&desk, at(A), NULL);
    operator_repair_table(&desk);
}

static void no_cluster_is_entered_behind_the_back_of_a_new_coordinator(void)
{
    three_clusters_have("version 0\n" CLUSTERS "prefix * c1\n");
    operator_start_successor(&desk, at(B), NULL);
    operator_start_successor(&desk, at(D), NULL);
    desk.before_request = coordinator_is_replaced;
    assert_int_equal(replace("c1", D, A), FL_E_EXISTS);
    assert_null(table_at(D));
    the_world_ends();
}

static char late_table[1024];

static void late_table_arrives(struct tool *tool)
{
    if (tool->n_changes == 0)
        return;
    desk.before_request = NULL;
    set_placement(C, late_table, 0);
}

/* The end of a move is on its way to the new home while the coordinator is replaced. */
static void a_late_table_of_a_lost_coordinator_moves_no_name(void)
{
    three_clusters_have("version 0\n" CLUSTERS "prefix * c1\n");
    apply_up_to(3, "version 1\n" CLUSTERS "prefix * c2\n");
    snprintf(late_table, sizeof late_table, "%.*s",
             FL_STR_ARGS(fl_machine_placement_text(at(A)->truth->machine)));
    operator_start_successor(&desk, at(A), NULL);
    desk.before_request = late_table_arrives;
    assert_int_equal(replace("c0", A, B), FL_OK);
    assert_int_equal(home_of("n0"), 1);
    the_world_ends();
}

/* --- Nodes --- */

static bool has_node_4(void)
{
    struct fl_member_list list = fl_member_list_of(leader()->engine);

    return fl_member_list_find(&list, 4) != NULL;
}

/* Node 4 is replaced before it hears of the cluster, so its directory is still empty. */
static void a_replaced_node_can_be_added_again(void)
{
    a_world_of(1, 4);
    operator_grow(&desk, region, 3);
    operator_add_node(&desk, region, 4, 4, "standby", 0);
    while (!has_node_4())
        timeline_run(region->time, region->time->now_us + 100);
    cut_off(&region->replicas[4]);
    after(500);
    operator_add_node(&desk, region, 1, 1, "same", 4);
    after(2000);
    assert_false(has_node_4());
    assert_int_equal(region->replicas[4].instance, 0);
    net_heal(region->net);
    operator_add_node(&desk, region, 4, 4, "voter", 0);
    after(10000);
    assert_true(has_node_4());
    the_world_ends();
}

const struct exhibit museum_operator[] = {
    EXHIBIT(a_cluster_is_removed_together_with_its_prefix, NONE),
    EXHIBIT(the_slower_of_two_operators_changes_nothing, NONE),
    EXHIBIT(idle_names_wait_for_six_requests_of_a_move, PLACEMENT_LIST_BEFORE_COPY),
    EXHIBIT(tokens_rise_when_the_first_apply_is_interrupted, PLACEMENT_FIRST_APPLY_BLIND),
    EXHIBIT(a_change_does_not_undo_an_open_move, NONE),
    EXHIBIT(an_old_home_does_not_call_a_moved_name_free, PLACEMENT_READS_WHILE_MOVING),
    EXHIBIT(a_table_with_names_that_stayed_can_be_changed, PLACEMENT_USED_NAMES_MOVE),
    EXHIBIT(a_move_asks_no_other_cluster_for_the_names_in_use, PLACEMENT_TRUSTS_ADDRESS),
    EXHIBIT(a_wait_leaves_a_home_that_does_not_answer, CLIENT_WAIT_STAYS),
    EXHIBIT(a_lease_that_leaves_a_silent_home_keeps_its_new_place, CLIENT_WITHDRAWAL_FOLLOWS),
    EXHIBIT(a_move_that_an_interrupted_replacement_blocks_can_be_completed, NONE),
    EXHIBIT(a_cluster_without_a_leader_is_not_lost, PLACEMENT_ERROR_MEANS_LOST),
    EXHIBIT(no_cluster_is_entered_behind_the_back_of_a_new_coordinator, NONE),
    EXHIBIT(a_late_table_of_a_lost_coordinator_moves_no_name, PLACEMENT_REPLACE_WITHOUT_SEAL),
    EXHIBIT(a_replaced_node_can_be_added_again, NONE),
    {NULL},
};
