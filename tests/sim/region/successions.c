#include "successions.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "base/error.h"
#include "identity/token_line.h"
#include "protocol/check_cluster.h"
#include "recovery/restore_state.h"

/* Regions. With a table, A has the coordinator, and region i grants the name "ni". */
enum { A, B, C, D, E };

#define TTL_MS 12000 /* above what a command waits at least */
/* For a node to start and ask twice, or to be asked. */
#define ROUNDS_MS 5000
#define YEAR_MS   (UINT64_C(365) * 24 * 3600 * 1000)

static struct region *at(struct operator_desk *desk, unsigned region)
{
    return &desk->world->regions[region];
}

static struct fl_str endpoints_of(struct operator_desk *desk, unsigned region)
{
    return fl_str_from(at(desk, region)->endpoints);
}

static void require(struct operator_desk *desk, bool holds, const char *failure)
{
    if (!holds)
        timeline_fail(desk->time, "%s", failure);
}

static void cut_regions(struct operator_desk *desk, unsigned one, unsigned other)
{
    const struct region *g = at(desk, one), *h = at(desk, other);

    for (unsigned a = g->first_process; a < g->first_process + g->n_processes; a++)
        for (unsigned b = h->first_process; b < h->first_process + h->n_processes; b++)
            g->net->cut[a][b] = g->net->cut[b][a] = true;
}

static void pause_region(struct operator_desk *desk, unsigned region, uint64_t ms)
{
    struct region *g = at(desk, region);

    region_disturb(g, ms * MS + REGION_SETTLE_US);
    for (unsigned i = 0; i < g->options.nodes; i++) {
        replica_pause(&g->replicas[i + 1], g->time->now_us + ms * MS);
        g->gateways[i].process.paused_until_us = g->time->now_us + ms * MS;
    }
}

static void crash(struct operator_desk *desk, unsigned region)
{
    struct region *g = at(desk, region);

    for (unsigned id = 1; id <= g->options.nodes; id++)
        replica_crash(&g->replicas[id], false);
}

/* --- With a placement table --- */

static int apply(struct operator_desk *desk, const struct fl_buf *text)
{
    char why[FL_PLACEMENT_WHY_BYTES];
    struct fl_placement *table;
    int r;

    FL_REQUIRE(fl_placement_parse(fl_buf_str(text), &table, why) == FL_OK);
    r = tool_place(
        desk,
        (struct fl_placement_task){.endpoints = table->clusters[0].endpoints, .wanted = table},
        why);
    free(table);
    return r;
}

/* `more_endpoints` follows those of the coordinator. */
static int try_apply(struct operator_desk *desk, const char *more_endpoints, const char *more_lines)
{
    struct fl_buf text = FL_BUF_INIT;
    int r;

    fl_buf_printf(&text, "version %llu\ncoordinator c0\n",
                  (unsigned long long)at(desk, A)->truth->table_version);
    for (unsigned i = 0; i < desk->options.placed; i++)
        fl_buf_printf(&text, "cluster c%u %s%s\nprefix n%u c%u\n", i, at(desk, i)->endpoints,
                      i == A ? more_endpoints : "", i, i);
    fl_buf_printf(&text, "prefix * c0\n%s", more_lines);
    r = apply(desk, &text);
    fl_buf_deinit(&text);
    return r;
}

static void create_table_with(struct operator_desk *desk, const char *more_endpoints)
{
    require(desk, try_apply(desk, more_endpoints, "") == FL_OK, "P5: the first table is refused");
    operator_tend_clients(desk);
}

/* Afterwards all clusters are confirmed. */
static void create_table(struct operator_desk *desk)
{
    create_table_with(desk, "");
    operator_wait(desk, FL_IDENTITY_EVERY_MS + ROUNDS_MS);
}

static void start_empty(struct operator_desk *desk, unsigned region)
{
    (void)operator_start_successor(desk, at(desk, region), NULL);
}

/* The clusters of the regions from `first` on take the places of the `n` from `lost` on. */
static int try_replace(struct operator_desk *desk, unsigned lost, unsigned n, unsigned first)
{
    static const char *const lines[] = {"c0", "c1", "c2"};
    struct fl_placed_cluster named[OPERATOR_PLACED_MAX];
    struct fl_placement_task task = {.endpoints = endpoints_of(desk, lost == A ? C : A),
                                     .replacements = named,
                                     .n_replacements = n,
                                     .old_ttl = operator_vouch_for_holders(desk, 0)};
    char why[FL_PLACEMENT_WHY_BYTES];

    for (unsigned i = 0; i < n; i++)
        named[i] = (struct fl_placed_cluster){.name = fl_str_from(lines[lost + i]),
                                              .endpoints = endpoints_of(desk, first + i)};
    return tool_place(desk, task, why);
}

static void replace(struct operator_desk *desk, unsigned lost, unsigned n)
{
    for (unsigned i = 0; i < n; i++)
        operator_lose(desk, at(desk, lost + i));
    for (unsigned i = 0; i < n; i++) {
        at(desk, D + i)->options.replica.terms.needs_table = true;
        start_empty(desk, D + i);
    }
    require(desk, try_replace(desk, lost, n, D) == FL_OK, "P5: a replacement is refused");
}

static void restart(struct operator_desk *desk, unsigned region, bool needs_confirmation)
{
    desk->world->happened[FAULT_OLD_RETURNS]++;
    at(desk, region)->options.replica.terms.needs_confirmation = needs_confirmation;
    operator_start_nodes(at(desk, region));
}

/* Whether the cluster of the region answers for the name of `line` within `ms`. A node applies the
 * same rule to Describe as to Acquire. */
static bool serves(struct operator_desk *desk, unsigned region, unsigned line, uint64_t ms)
{
    Fencelock__V1__DescribeRequest request = FENCELOCK__V1__DESCRIBE_REQUEST__INIT;
    uint64_t end_us = desk->time->now_us + ms * MS;

    request.name = (char *)(uintptr_t)wish_name(line);
    while (tool_call(desk, endpoints_of(desk, region), at(desk, region)->truth->instance,
                     "/fencelock.v1.LockService/Describe", &request.base) != FL_OK) {
        if (desk->time->now_us >= end_us || timeline_has_failed(desk->time))
            return false;
        operator_wait(desk, 50);
    }
    return true;
}

/* Without waiting for a round of questions. */
static bool serves_at_once(struct operator_desk *desk, unsigned region, unsigned line)
{
    uint64_t end_us = desk->time->now_us + FL_IDENTITY_ROUND_MS / 3 * (uint64_t)MS;

    return serves(desk, region, line, 0) && desk->time->now_us < end_us;
}

static void require_stopped(struct operator_desk *desk, unsigned region, const char *rule)
{
    if (serves(desk, region, region, ROUNDS_MS))
        timeline_fail(desk->time, "%s: a replaced cluster serves its old names", rule);
}

static void the_answers_come_after_the_election(struct operator_desk *desk)
{
    create_table(desk);
    replace(desk, B, 1);
    restart(desk, B, false);
    while (region_leader(at(desk, B)) == NULL && !timeline_has_failed(desk->time))
        operator_wait(desk, 1);
    pause_region(desk, A, 500);
    pause_region(desk, C, 500);
    require_stopped(desk, B, "ID1, ID2");
}

static void a_replaced_cluster_returns_while_cut_off(struct operator_desk *desk)
{
    create_table(desk);
    replace(desk, B, 1);
    cut_regions(desk, B, A);
    cut_regions(desk, B, C);
    restart(desk, B, true);
    require_stopped(desk, B, "ID6");
}

static void a_replaced_cluster_grants_until_the_cut_heals(struct operator_desk *desk)
{
    create_table(desk);
    replace(desk, B, 1);
    cut_regions(desk, B, A);
    cut_regions(desk, B, C);
    world_note_false(desk->world, OLD_IS_GONE);
    restart(desk, B, false);
    require(desk, serves(desk, B, B, ROUNDS_MS), "V3: a region that is cut off serves nothing");
    net_heal(&desk->world->net);
    operator_wait(desk, FL_IDENTITY_EVERY_MS + ROUNDS_MS);
    require_stopped(desk, B, "ID2");
}

static enum fl_identity_listing listing(struct operator_desk *desk, struct fl_str asked,
                                        unsigned about)
{
    const struct fl_buf *response = &desk->tools[0].response;
    struct fl_arena arena;
    int r;

    fl_arena_init(&arena);
    r = tool_call(desk, asked, 0, FL_CHECK_CLUSTER_PATH,
                  fl_check_cluster_request(&arena, at(desk, about)->truth->instance));
    fl_arena_deinit(&arena);
    require(desk, r == FL_OK, "V3: CheckCluster gets no answer");
    return fl_check_cluster_read_response(response->data, response->len).listing;
}

static void two_replaced_clusters_return_together(struct operator_desk *desk)
{
    create_table(desk);
    replace(desk, A, 2);
    cut_regions(desk, A, C);
    cut_regions(desk, B, C);
    restart(desk, A, true);
    restart(desk, B, true);
    require_stopped(desk, A, "ID3");
    require_stopped(desk, B, "ID3");
    net_heal(&desk->world->net);
    operator_wait(desk, ROUNDS_MS);
    require(desk, listing(desk, endpoints_of(desk, A), B) == FL_LISTING_UNKNOWN,
            "ID5: a replaced cluster calls its table current");
}

/* C keeps running, and learns nothing of the replacement. */
static void replace_without_c(struct operator_desk *desk)
{
    struct region *g = at(desk, C);

    for (unsigned i = 0; i < g->options.gateways; i++)
        region_cut(g, &desk->process, &g->gateways[i].process, true);
    replace(desk, B, 1);
    cut_regions(desk, B, A);
    restart(desk, B, true);
}

static void a_cluster_has_missed_the_replacement(struct operator_desk *desk)
{
    create_table(desk);
    replace_without_c(desk);
    require_stopped(desk, B, "ID3");
    require(desk, serves(desk, D, B, ROUNDS_MS), "ID2: an older table stops a successor");
}

/* C still lists B, so it also calls D absent, and its answer comes last. */
static void a_cluster_has_missed_two_replacements(struct operator_desk *desk)
{
    create_table(desk);
    replace_without_c(desk);
    operator_lose(desk, at(desk, B));
    operator_lose(desk, at(desk, D));
    at(desk, E)->options.replica.terms.needs_table = true;
    start_empty(desk, E);
    require(desk, try_replace(desk, B, 1, E) == FL_OK, "P5: a replacement is refused");
    pause_region(desk, C, 500);
    restart(desk, D, false);
    require(desk, !serves(desk, D, B, ROUNDS_MS), "ID2: an older table revives a replaced cluster");
}

/* `apply` cannot notice the mistake, because that node is down. */
static void an_endpoint_of_the_coordinator_is_mistyped(struct operator_desk *desk)
{
    struct replica *stranger = &at(desk, C)->replicas[3];

    replica_crash(stranger, false);
    create_table_with(desk, ",c3:1");
    replica_start(stranger);
    operator_wait(desk, FL_IDENTITY_EVERY_MS + ROUNDS_MS);
    replace_without_c(desk);
    operator_lose(desk, at(desk, A));
    require_stopped(desk, B, "ID4");
}

static void a_node_of_the_coordinator_is_cut_off(struct operator_desk *desk)
{
    struct region *g = at(desk, A);
    struct process *const lonely[] = {&g->replicas[3].process, &g->gateways[2].process};

    create_table(desk);
    region_disturb(g, 10 * REGION_SETTLE_US);
    for (unsigned i = 0; i < 2; i++) {
        for (unsigned k = 0; k < FL_ARRAY_LEN(lonely); k++) {
            region_cut(g, lonely[k], &g->replicas[i + 1].process, true);
            region_cut(g, lonely[k], &g->gateways[i].process, true);
        }
    }
    /* It soon misses its leader, but counts as caught up for a while. */
    for (unsigned ms = 0; ms <= 2500; ms += 100) {
        struct fl_gateway_stats stats;

        fl_gateway_stats(g->gateways[2].gateway, &stats);
        if (ms == 2500 || !stats.has_leader)
            require(desk,
                    listing(desk, fl_str_from(g->gateways[2].address), B) == FL_LISTING_UNKNOWN,
                    "ID5: a node without a leader calls its table current");
        operator_wait(desk, 100);
    }
    operator_wait(desk, ROUNDS_MS);
    replace(desk, B, 1);
    for (unsigned id = 1; id <= 2; id++)
        replica_crash(&g->replicas[id], false);
    cut_regions(desk, B, C);
    restart(desk, B, true);
    require_stopped(desk, B, "ID5");
}

static void another_service_takes_the_address_of_a_lost_cluster(struct operator_desk *desk)
{
    const struct truth *ours = at(desk, A)->truth;

    create_table(desk);
    for (unsigned i = A; i <= C; i++)
        region_stop_clients(at(desk, i));
    start_empty(desk, C);
    at(desk, C)->truth->is_of_another_service = true;
    for (uint64_t version = 0; version <= ours->table_version;) {
        const struct fl_placement *theirs;
        struct fl_buf text = FL_BUF_INIT;

        fl_buf_printf(
            &text, "version %llu\ncoordinator x\ncluster x %s\nprefix * x\nprefix %llu x\n",
            (unsigned long long)version, at(desk, C)->endpoints, (unsigned long long)version);
        require(desk, apply(desk, &text) == FL_OK, "P5: the table of another service is refused");
        fl_buf_deinit(&text);
        theirs = fl_machine_placement(at(desk, C)->truth->machine);
        version = timeline_has_failed(desk->time) ? UINT64_MAX : theirs->version;
    }
    operator_wait(desk, FL_IDENTITY_EVERY_MS + ROUNDS_MS);
    require(desk, serves(desk, B, B, ROUNDS_MS), "ID2: another service stops a cluster");
}

static void an_empty_successor_waits_for_its_table_and_for_proof(struct operator_desk *desk)
{
    create_table(desk);
    at(desk, D)->options.replica.terms = (struct fl_identity_terms){true, true};
    start_empty(desk, D);
    require(desk, !serves(desk, D, B, 0), "ID6: a cluster serves without a table");
    require(desk, listing(desk, endpoints_of(desk, D), A) == FL_LISTING_UNKNOWN,
            "ID2: a cluster without a table calls another absent");
    operator_lose(desk, at(desk, B));
    cut_regions(desk, D, A);
    require(desk, try_replace(desk, B, 1, D) == FL_OK, "P5: a replacement is refused");
    require(desk, !serves(desk, D, B, ROUNDS_MS), "ID6: a cluster serves without confirmation");
    net_heal(&desk->world->net);
    operator_wait(desk, FL_IDENTITY_ROUND_MS + 5 * FL_IDENTITY_TICK_MS);
    require(desk, serves_at_once(desk, D, B), "V3: a confirmed cluster serves nothing");
}

static void the_first_table_arrives_while_regions_are_cut_off(struct operator_desk *desk)
{
    cut_regions(desk, A, B);
    create_table_with(desk, "");
    require(desk, serves_at_once(desk, B, B), "V3: the first table pauses a cluster");
}

static void clusters_that_need_confirmation_restart(struct operator_desk *desk)
{
    create_table(desk);
    for (unsigned i = A; i <= C; i++)
        crash(desk, i);
    for (unsigned i = A; i <= C; i++)
        restart(desk, i, true);
    operator_wait(desk, ROUNDS_MS);
    require(desk, serves(desk, B, B, 0), "ID3: clusters that start together confirm nobody");
    crash(desk, C);
    for (unsigned i = A; i <= B; i++) {
        crash(desk, i);
        restart(desk, i, true);
        require(desk, serves(desk, i, i, ROUNDS_MS), "ID3: a cluster waits for one that is down");
        operator_wait(desk, ROUNDS_MS);
    }
}

static void a_confirmed_cluster_is_cut_off(struct operator_desk *desk)
{
    create_table(desk);
    crash(desk, B);
    restart(desk, B, true);
    require(desk, serves(desk, B, B, ROUNDS_MS), "V3: a confirmed cluster serves nothing");
    cut_regions(desk, B, A);
    cut_regions(desk, B, C);
    operator_wait(desk, FL_IDENTITY_EVERY_MS + ROUNDS_MS);
    require(desk, serves(desk, B, B, 0), "ID2: silence stops a cluster");
}

static void a_cluster_starts_while_the_others_hang(struct operator_desk *desk)
{
    create_table(desk);
    pause_region(desk, A, 4 * ROUNDS_MS);
    pause_region(desk, C, 4 * ROUNDS_MS);
    crash(desk, B);
    restart(desk, B, false);
    require(desk, serves(desk, B, B, ROUNDS_MS), "V3: a cluster waits for others that hang");
}

static void restart_with_snapshots(struct operator_desk *desk, unsigned region, uint64_t every)
{
    struct region *g = at(desk, region);

    region_disturb(g, REGION_SETTLE_US);
    crash(desk, region);
    g->options.replica.snapshot_every = every;
    operator_start_nodes(g);
}

/* From now on, B starts with the present table, and finds later ones in its log. */
static void take_last_snapshot_of_b(struct operator_desk *desk)
{
    const uint64_t never = at(desk, B)->options.replica.snapshot_every;

    restart_with_snapshots(desk, B, 2);
    operator_wait(desk, ROUNDS_MS);
    restart_with_snapshots(desk, B, never);
    operator_wait(desk, ROUNDS_MS);
}

static void a_snapshot_has_an_older_table_than_the_log(struct operator_desk *desk)
{
    create_table(desk);
    take_last_snapshot_of_b(desk);
    replace(desk, C, 1);
    restart_with_snapshots(desk, B, at(desk, B)->options.replica.snapshot_every);
    operator_wait(desk, FL_IDENTITY_ROUND_MS);
    require(desk, serves(desk, B, B, 0), "V3: a node does not ask about its newest table");
}

/* The questions about the table of the snapshot are cancelled when those about the log begin. */
static void a_round_begins_while_calls_are_open(struct operator_desk *desk)
{
    create_table(desk);
    take_last_snapshot_of_b(desk);
    require(desk, try_apply(desk, "", "prefix n7 c2\n") == FL_OK, "P5: a move is refused");
    replace(desk, B, 1);
    pause_region(desk, A, 1000);
    pause_region(desk, C, 1000);
    restart(desk, B, false);
    require_stopped(desk, B, "ID1");
}

/* The command cannot see the successor, as behind a load balancer that has failed back. */
static void a_replaced_cluster_is_named_as_a_successor(struct operator_desk *desk)
{
    create_table(desk);
    replace(desk, B, 1);
    operator_lose(desk, at(desk, D));
    restart(desk, B, true);
    operator_wait(desk, ROUNDS_MS);
    require(desk, try_replace(desk, B, 1, B) < 0, "ID8: a replaced cluster gets its place back");
}

static void a_cluster_that_runs_is_named_as_lost(struct operator_desk *desk)
{
    create_table(desk);
    start_empty(desk, D);
    require(desk, try_replace(desk, B, 1, D) < 0, "ID7: a cluster is replaced while it answers");
    region_isolate(at(desk, B));
    require(desk, try_replace(desk, B, 1, D) < 0, "ID8: a region that is cut off is replaced");
}

/* C misses the first replacement, so its table still has the lost cluster at these endpoints. */
static void an_outdated_table_names_a_successor_as_lost(struct operator_desk *desk)
{
    create_table(desk);
    crash(desk, C);
    operator_lose(desk, at(desk, B));
    for (unsigned region = B; region <= D + 1; region++)
        at(desk, region)->options.replica.terms.needs_table = true;
    start_empty(desk, B);
    require(desk, try_replace(desk, B, 1, B) == FL_OK, "P5: a replacement is refused");
    operator_lose(desk, at(desk, A));
    operator_start_nodes(at(desk, C));
    start_empty(desk, D);
    start_empty(desk, D + 1);
    require(desk, try_replace(desk, A, 2, D) == FL_E_EXISTS, "P1: a place gets a second successor");
    for (unsigned id = 2; id <= at(desk, B)->options.nodes; id++)
        replica_crash(&at(desk, B)->replicas[id], false);
    operator_wait(desk, ROUNDS_MS);
    require(desk, try_replace(desk, A, 2, D) == FL_E_EXISTS,
            "P1: a successor without a leader counts as stopped");
}

static void an_endpoint_of_the_successor_has_no_leader(struct operator_desk *desk)
{
    struct region *g = at(desk, B);
    const struct gateway_host *last = &g->gateways[g->options.gateways - 1];

    create_table(desk);
    operator_lose(desk, g);
    g->options.replica.terms.needs_table = true;
    start_empty(desk, B);
    operator_wait(desk, ROUNDS_MS);
    for (unsigned id = 1; id <= g->options.nodes; id++)
        region_cut(g, &last->process, &g->replicas[id].process, true);
    require(desk, try_replace(desk, B, 1, B) == FL_OK, "P5: a replacement is refused");
}

static void give_guest(struct operator_desk *desk, unsigned region, unsigned names)
{
    region_stop_clients(at(desk, region)); /* or the rules keep changing */
    rights_give(&desk->world->rights, &at(desk, region)->gateways[0], names);
    operator_wait(desk, ROUNDS_MS);
}

static void names_move_to_a_cluster_with_other_rules(struct operator_desk *desk)
{
    create_table(desk);
    give_guest(desk, A, 0);
    give_guest(desk, B, 1);
    require(desk, try_apply(desk, "", "prefix n00 c1\n") == FL_E_CONFLICT,
            "A2: a move gives the guest further names");
    give_guest(desk, A, 1);
    require(desk, try_apply(desk, "", "prefix n00 c1\n") == FL_OK, "P5: a move is refused");
}

static void a_successor_lacks_the_document(struct operator_desk *desk)
{
    create_table(desk);
    operator_lose(desk, at(desk, B));
    at(desk, D)->gateways[0].document = NULL;
    at(desk, D)->gateways[0].has_cluster_rules = false;
    at(desk, D)->options.replica.terms.needs_table = true;
    start_empty(desk, D);
    region_stop_clients(at(desk, D));
    require(desk, try_replace(desk, B, 1, D) == FL_E_CONFLICT, "A1: a successor is open to all");
    give_guest(desk, D, 0);
    require(desk, try_replace(desk, B, 1, D) == FL_OK, "P5: a replacement is refused");
}

/* --- Without a table --- */

static struct truth_backup *back_up(struct operator_desk *desk, unsigned region)
{
    operator_back_up(desk, at(desk, region));
    return &desk->backups[desk->n_backups - 1];
}

/* Without --leases-ended, the default lease_max makes every restore refuse. */
static const struct fl_old_ttl no_leases = {.have_leases_ended = true};
static const struct fl_old_ttl whole_ttl = {
    .is_given = true, .have_leases_ended = true, .ms = TTL_MS};

/* Of region A, from before its first client. */
static const struct truth_backup *first_backup(const struct operator_desk *desk)
{
    return &desk->backups[0];
}

static bool write_node(struct operator_desk *desk, unsigned region,
                       const struct truth_backup *backup, struct fl_restore command)
{
    operator_empty_region(desk, at(desk, region), 0);
    return region_restore_node(at(desk, region), backup, &command, desk->clock_behind_ms);
}

/* `old` is the cluster that has run last. */
static void restore(struct operator_desk *desk, unsigned region, const struct truth_backup *backup,
                    struct truth *old, struct fl_restore command)
{
    struct region *g = at(desk, region);

    require(desk, write_node(desk, region, backup, command),
            "a restore is refused without a reason");
    if (timeline_has_failed(desk->time))
        return;
    checker_replaced(g->checker, old, fl_machine_token(g->truth->machine));
    operator_start_nodes(g);
    operator_tend_clients(desk);
}

static void start_nodes_later(void *ctx, uint64_t a, const void *data, size_t len)
{
    (void)a, (void)data, (void)len;
    operator_start_nodes(ctx);
}

static void a_backup_is_restored_beside_its_cluster(struct operator_desk *desk)
{
    const struct truth_backup *backup = first_backup(desk);

    require(desk,
            !write_node(desk, B, backup,
                        (struct fl_restore){.old_ttl = no_leases, .is_old_stopped = true}),
            "ID7: a backup is restored while its cluster answers");
    require(desk, !region_may_convert(at(desk, B), "a1:2"),
            "ID7: a directory is converted while an old node answers");
    at(desk, A)->needs_tls = true;
    require(desk, !write_node(desk, B, backup, (struct fl_restore){.old_ttl = no_leases}),
            "ID8: a backup is restored while its cluster needs TLS");
    at(desk, A)->needs_tls = false;
    pause_region(desk, A, 2 * TTL_MS);
    require(desk, !write_node(desk, B, backup, (struct fl_restore){.old_ttl = no_leases}),
            "ID8: a backup is restored while its cluster hangs");
    require(desk, !region_may_convert(at(desk, B), "a1:2"),
            "ID8: a directory is converted while an old node hangs");
    operator_wait(desk, 2 * TTL_MS);
    crash(desk, A);
    timeline_in(desk->time, S, start_nodes_later, at(desk, A), 0);
    require(desk, !write_node(desk, B, backup, (struct fl_restore){.old_ttl = no_leases}),
            "ID7: a backup is restored although its cluster has started again");
}

static void a_backup_is_restored_twice(struct operator_desk *desk)
{
    const struct truth_backup *backup = first_backup(desk);
    struct fl_restore command = {.old_ttl = whole_ttl};

    restore(desk, A, backup, backup->origin, command);
    operator_wait(desk, ROUNDS_MS);
    require(desk, !write_node(desk, B, backup, command),
            "ID8: a backup is restored beside an earlier successor");
    command.is_old_stopped = true;
    require(desk, write_node(desk, B, backup, command), "a restore is refused without a reason");
    require(desk, !region_may_start_alone(at(desk, B), &(struct fl_member_peer){1, "a1:2"}),
            "ID7: two nodes that were restored separately both start");
    pause_region(desk, A, 500); /* as in its own check */
    require(desk, !region_may_start_alone(at(desk, B), &(struct fl_member_peer){1, "a1:2"}),
            "ID8: two nodes that were restored separately start at once");
}

static void lose_and_restore(struct operator_desk *desk, const struct truth_backup *backup,
                             struct fl_restore command, uint64_t trusted_ms)
{
    uint64_t lost_us;

    operator_wait(desk, ROUNDS_MS);
    operator_lose(desk, at(desk, A));
    lost_us = desk->time->now_us;
    restore(desk, B, backup, backup->origin, command);
    require(desk, desk->time->now_us >= lost_us + trusted_ms * MS,
            "T1: a successor starts while old holders may trust their locks");
    operator_wait(desk, ROUNDS_MS);
}

static void the_backup_is_older_than_all_sessions(struct operator_desk *desk)
{
    region_stop_clients(at(desk, A));
    at(desk, A)->options.app.ttl_ms = 9000;
    region_start_clients(at(desk, A));
    lose_and_restore(desk, first_backup(desk), (struct fl_restore){.old_ttl = no_leases}, 9000);
}

static void the_operator_knows_a_longer_ttl_than_the_backup(struct operator_desk *desk)
{
    lose_and_restore(desk, first_backup(desk), (struct fl_restore){.old_ttl = whole_ttl}, TTL_MS);
}

/* The clients of A stay stopped. */
static struct truth_backup *back_up_after_clients(struct operator_desk *desk, uint64_t ms)
{
    operator_wait(desk, ROUNDS_MS);
    region_stop_clients(at(desk, A));
    operator_wait(desk, ms);
    return back_up(desk, A);
}

static void the_backup_has_only_the_record_of_a_long_ttl(struct operator_desk *desk)
{
    const struct truth_backup *backup = back_up_after_clients(desk, 2 * TTL_MS);

    region_start_clients(at(desk, A));
    lose_and_restore(desk, backup, (struct fl_restore){.old_ttl = no_leases}, TTL_MS);
}

static const struct fl_old_ttl too_short = {.is_given = true, .have_leases_ended = true, .ms = 1};

static void the_backup_is_of_release_0_2_0(struct operator_desk *desk)
{
    struct truth_backup *backup = back_up_after_clients(desk, 2 * TTL_MS);

    truth_backup_as_of_0_2_0(backup);
    region_start_clients(at(desk, A));
    lose_and_restore(desk, backup, (struct fl_restore){.old_ttl = too_short}, TTL_MS);
}

static void the_backup_has_leases_and_no_open_session(struct operator_desk *desk)
{
    const struct truth_backup *backup = back_up_after_clients(desk, 2 * APP_LEASE_MS_MAX);

    app_start(&at(desk, A)->apps[0]);
    lose_and_restore(desk, backup, (struct fl_restore){.old_ttl = too_short}, TTL_MS);
}

static void the_backup_is_older_than_all_leases(struct operator_desk *desk)
{
    const struct fl_restore commands[] = {{0}, {.lease_max_ms = APP_LEASE_MS_MAX}};

    operator_wait(desk, ROUNDS_MS);
    operator_lose(desk, at(desk, A));
    for (size_t i = 0; i < FL_ARRAY_LEN(commands); i++)
        require(desk, !write_node(desk, B, first_backup(desk), commands[i]),
                "T1: a restore ignores the leases that began after its backup");
}

static void leases_may_last_for_hours(struct operator_desk *desk)
{
    static const struct fl_old_ttl incomplete[] = {
        {0}, {.is_given = true, .ms = TTL_MS}, {.have_leases_ended = true}};
    const struct truth_backup *backup;

    operator_wait(desk, 2 * APP_LEASE_MS_MAX);
    backup = back_up(desk, A);
    region_stop_clients(at(desk, A));
    operator_lose(desk, at(desk, A));
    for (size_t i = 0; i < FL_ARRAY_LEN(incomplete) && backup->longest_ms != TTL_MS; i++)
        require(desk, !write_node(desk, B, backup, (struct fl_restore){.old_ttl = incomplete[i]}),
                "T1: a restore ignores the leases on record");
    require(desk, !write_node(desk, B, first_backup(desk), (struct fl_restore){0}),
            "V3: a restore waits for hours instead of asking the operator");
}

/* The tokens of a test cluster are small, so they do not show that the clock is behind. */
static void the_clock_was_never_set(struct operator_desk *desk)
{
    struct region *g = at(desk, A);

    region_stop_clients(g);
    operator_empty_region(desk, g, 0);
    g->options.replica.needs_init = false;
    operator_start_nodes(g);
    operator_wait(desk, ROUNDS_MS);
    (void)back_up(desk, A);
    desk->clock_behind_ms = desk->backups[desk->n_backups - 1].clock_behind_ms = 5 * YEAR_MS;
    require(desk,
            !write_node(desk, A, &desk->backups[desk->n_backups - 1],
                        (struct fl_restore){.old_ttl = no_leases}),
            "L20: tokens restart at a clock that was never set");
}

/* Of a cluster from `init` in place of A. */
static fl_token first_token(struct operator_desk *desk)
{
    region_stop_clients(at(desk, A));
    operator_lose(desk, at(desk, A));
    start_empty(desk, B);
    operator_wait(desk, ROUNDS_MS);
    return fl_machine_token(at(desk, B)->truth->machine);
}

static void a_new_cluster_must_start_ahead_of_the_clock(struct operator_desk *desk)
{
    fl_token ahead = fl_token_line(timeline_wall_ms(desk->time) + YEAR_MS);

    at(desk, B)->options.replica.min_token = ahead;
    require(desk, first_token(desk) >= ahead, "L20: a new cluster starts below min_token");
}

static void the_clock_of_a_new_cluster_is_centuries_ahead(struct operator_desk *desk)
{
    at(desk, B)->options.replica.clock_ahead_ms = 275 * YEAR_MS;
    require(desk, first_token(desk) < FL_TOKEN_FLOOR_MAX + 1000000,
            "L20: a new cluster has too few tokens left");
}

static bool answers_at(struct operator_desk *desk, const struct gateway_host *host)
{
    Fencelock__V1__GetPlacementRequest request = FENCELOCK__V1__GET_PLACEMENT_REQUEST__INIT;

    operator_wait(desk, ROUNDS_MS);
    return tool_call(desk, fl_str_from(host->address), 0, "/fencelock.v1.LockService/GetPlacement",
                     &request.base) == FL_OK;
}

/* Node 3 was forgotten in a restore, and is the first that a new gateway without a node reaches. */
static void a_gateway_meets_a_forgotten_node_first(struct operator_desk *desk)
{
    struct region *g = at(desk, A);
    struct gateway_host *host = &g->gateways[2];

    region_stop_clients(g);
    operator_empty_region(desk, g, 3);
    require(
        desk,
        region_restore_node(g, first_backup(desk), &(struct fl_restore){.old_ttl = no_leases}, 0),
        "a restore is refused without a reason");
    for (unsigned id = 1; id <= 2; id++) {
        g->replicas[id].is_gone = false;
        replica_start(&g->replicas[id]);
        region_cut(g, &host->process, &g->replicas[id].process, true);
    }
    operator_wait(desk, ROUNDS_MS);
    operator_add_node(desk, g, 2, 2, "voter", 0);
    operator_wait(desk, ROUNDS_MS);
    g->replicas[3].gateway = NULL;
    operator_start_nodes(g);
    host->chooses_cluster = true;
    gateway_host_start(host, &(struct fl_gateway_config){.address = "0.0.0.0:1"});
    operator_wait(desk, ROUNDS_MS);
    net_heal(g->net);
    region_cut(g, &host->process, &g->replicas[2].process, true);
    require(desk, !answers_at(desk, host), "ID9: one node chooses the cluster of a gateway");
    net_heal(g->net);
    require(desk, answers_at(desk, host), "ID9: a gateway keeps to a forgotten node");
}

static void the_clock_of_the_operator_is_behind(struct operator_desk *desk)
{
    const struct truth_backup *backup = first_backup(desk);
    struct fl_restore command = {.old_ttl = whole_ttl};
    struct truth *second;

    restore(desk, A, backup, backup->origin, command);
    operator_wait(desk, ROUNDS_MS);
    second = at(desk, A)->truth;
    backup = back_up(desk, A);
    operator_wait(desk, 4 * ROUNDS_MS);
    operator_lose(desk, at(desk, A));
    desk->clock_behind_ms = 300000;
    require(desk, !write_node(desk, B, backup, command), "L20: tokens restart below known ones");
    command.token_floor = FL_TOKEN_MAX - 1;
    require(desk, !write_node(desk, B, backup, command), "L20: a successor has no tokens left");
    command.token_floor = fl_token_line(timeline_wall_ms(desk->time));
    restore(desk, B, backup, second, command);
    operator_wait(desk, ROUNDS_MS);
}

/* --- The table of stories --- */

static const struct story {
    void (*play)(struct operator_desk *desk);
    const char *title;
    unsigned placed, spares, voters, lessees;
    bool needs_rules;
} stories[] = {
#define STORY(play, ...) {play, #play, __VA_ARGS__}
    STORY(a_backup_is_restored_beside_its_cluster, 1, 1, 1),
    STORY(a_backup_is_restored_twice, 1, 1, 1),
    STORY(the_backup_is_older_than_all_sessions, 1, 1, 1),
    STORY(the_backup_has_only_the_record_of_a_long_ttl, 1, 1, 1),
    STORY(the_operator_knows_a_longer_ttl_than_the_backup, 1, 1, 1),
    STORY(the_backup_is_of_release_0_2_0, 1, 1, 1),
    STORY(the_backup_has_leases_and_no_open_session, 1, 1, 1, 1),
    STORY(the_backup_is_older_than_all_leases, 1, 1, 1, 1),
    STORY(the_clock_of_the_operator_is_behind, 1, 1, 1),
    STORY(the_clock_was_never_set, 1, 1, 1),
    STORY(a_new_cluster_must_start_ahead_of_the_clock, 1, 1, 1),
    STORY(the_clock_of_a_new_cluster_is_centuries_ahead, 1, 1, 1),
    STORY(leases_may_last_for_hours, 1, 1, 1, 1),
    STORY(a_gateway_meets_a_forgotten_node_first, 1, 1, 3),
    STORY(the_first_table_arrives_while_regions_are_cut_off, 2, 0, 1),
    STORY(clusters_that_need_confirmation_restart, 3, 0, 1),
    STORY(a_confirmed_cluster_is_cut_off, 3, 0, 1),
    STORY(a_cluster_starts_while_the_others_hang, 3, 0, 1),
    STORY(a_replaced_cluster_is_named_as_a_successor, 3, 1, 1),
    STORY(a_cluster_that_runs_is_named_as_lost, 3, 1, 1),
    STORY(an_outdated_table_names_a_successor_as_lost, 3, 2, 3),
    STORY(an_empty_successor_waits_for_its_table_and_for_proof, 3, 1, 1),
    STORY(a_replaced_cluster_returns_while_cut_off, 3, 1, 1),
    STORY(a_replaced_cluster_grants_until_the_cut_heals, 3, 1, 1),
    STORY(two_replaced_clusters_return_together, 3, 2, 1),
    STORY(a_cluster_has_missed_the_replacement, 3, 1, 1),
    STORY(a_cluster_has_missed_two_replacements, 3, 2, 1),
    STORY(a_round_begins_while_calls_are_open, 3, 1, 1),
    STORY(names_move_to_a_cluster_with_other_rules, 2, 0, 1, .needs_rules = true),
    STORY(a_successor_lacks_the_document, 3, 1, 1, .needs_rules = true),
    STORY(another_service_takes_the_address_of_a_lost_cluster, 3, 0, 1),
    STORY(the_answers_come_after_the_election, 3, 1, 3),
    STORY(an_endpoint_of_the_coordinator_is_mistyped, 3, 1, 3),
    STORY(a_node_of_the_coordinator_is_cut_off, 3, 1, 3),
    STORY(a_snapshot_has_an_older_table_than_the_log, 3, 1, 3),
    STORY(an_endpoint_of_the_successor_has_no_leader, 3, 0, 3),
#undef STORY
};

void successions_play(struct operator_desk *desk, struct world *world, uint64_t number)
{
    const struct story *story = &stories[number % FL_ARRAY_LEN(stories)];
    struct operator_options options;
    struct region_options *o = &options.region;

    timeline_tell(&world->time, "--- %s", story->title);
    operator_draw(&options, false, &world->time);
    options.placed = story->placed;
    options.spares = story->spares;
    options.may_be_false = 0;
    o->nodes = o->gateways = o->replica.voters = story->voters;
    o->replica.snapshot_every = 100000; /* so a node starts without its table */
    o->apps = o->app.workers = 1;
    o->lessees = story->lessees;
    o->app.ttl_ms = TTL_MS;
    o->app.wait_ms_max = 1000;
    o->has_rogue = false;
    o->has_rules |= story->needs_rules;
    operator_init(desk, world, &options);
    region_stop_clients(desk->first_used->ctx);
    operator_wait(desk, ROUNDS_MS);
    (void)back_up(desk, A);
    if (story->placed == 1)
        operator_tend_clients(desk);
    story->play(desk);
    checker_end(&world->checker);
}
