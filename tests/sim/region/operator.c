/* What the operator does when, and the repair at the end. */
#include "operator.h"

#include "base/alloc.h"
#include "base/error.h"
#include "tables.h"

/* Longer than a lease of a backup and a wait together. */
#define PATIENCE_S 90

static uint64_t between(struct operator_desk *desk, uint64_t low, uint64_t high)
{
    return timeline_between(desk->time, low, high);
}

static bool one_in(struct operator_desk *desk, uint64_t n)
{
    return timeline_one_in(desk->time, n);
}

static bool has_table(const struct operator_desk *desk)
{
    return desk->options.placed > 1;
}

/* Names must be idle now and then, or none would move. */
static void draw_load(struct region_options *o, struct timeline *t)
{
    o->apps = (unsigned)timeline_between(t, 1, 2);
    o->lessees = o->lessees > 1;
    o->app.workers = (unsigned)timeline_between(t, 1, 3);
    o->app.names = APP_NAMES;
    o->app.hold_ms_max = 1u << timeline_between(t, 7, 12);
    o->app.think_ms_max = 1u << timeline_between(t, 8, 10);
    o->app.look_one_in = 3;
    o->router.requests_max = o->replica.pending_max = 0;
}

void operator_draw(struct operator_options *options, bool has_table, struct timeline *t)
{
    struct region_options *o = &options->region;

    *options = (struct operator_options){.placed = 1, .spares = 1, .acts = 24};
    region_draw(o, t);
    draw_load(o, t);
    o->nodes = 5;
    o->replica.voters = timeline_one_in(t, 2) ? 1 : 3;
    if (has_table) {
        options->placed = timeline_one_in(t, 4) ? 2 : OPERATOR_PLACED_MAX;
        options->spares = (unsigned)timeline_between(t, 1, 2);
        o->nodes = o->replica.voters;
        o->replica.terms.needs_table = timeline_one_in(t, 2);
        o->replica.terms.needs_confirmation = timeline_one_in(t, 2);
    }
    if (timeline_one_in(t, 3))
        options->may_be_false = 1u << timeline_between(t, 0, 3);
    o->gateways = o->nodes;
    o->has_gateways_in_nodes = o->replica.needs_init = true;
    o->replica.auto_replace_ms = timeline_one_in(t, 2) ? 2000 : 0;
    o->fault_every_us = timeline_between(t, 2, 12) * S;
    o->has_changes = o->has_rot = o->has_full_disks = o->has_force = o->clocks_are_off = false;
}

/* As docs/operations/placement.md says, all clusters get the same document. */
static void copy_document(struct operator_desk *desk)
{
    struct world *w = desk->world;
    const struct fl_document *document = rights_add(&w->rights, 0);

    desk->process.identity = RIGHTS_TEAM;
    w->checker.has_cluster_rules = true;
    for (struct region *g = w->regions; g != w->regions + w->n_regions; g++)
        for (unsigned i = 0; i < g->options.gateways; i++) {
            g->gateways[i].has_cluster_rules = true;
            gateway_host_apply(&g->gateways[i], document);
        }
}

void operator_init(struct operator_desk *desk, struct world *world,
                   const struct operator_options *options)
{
    struct region_options region = options->region;

    *desk =
        (struct operator_desk){.world = world,
                               .time = &world->time,
                               .options = *options,
                               .process = {.name = "operator", .is_up = true, .rate_ppm = 1000000},
                               .is_calm = true};
    net_add(&world->net, &desk->process);
    gateway_host__loop_init(&desk->loop, &desk->process);
    for (unsigned i = 0; i < OPERATOR_TOOLS; i++)
        desk->tools[i].desk = desk;
    region.replica.terms = (struct fl_identity_terms){0}; /* they are set after the first table */
    for (unsigned i = 0; i < options->placed + options->spares; i++)
        operator_lose(desk, world_add_region(world, &region));
    if (region.has_rules)
        copy_document(desk);
    for (unsigned i = 0; i < options->placed; i++)
        (void)operator_start_successor(desk, &world->regions[i], NULL);
    desk->first_used = world->regions[between(desk, 0, options->placed - 1)].truth;
    operator_tend_clients(desk);
}

void operator_deinit(struct operator_desk *desk)
{
    gateway_host__loop_deinit(&desk->loop);
    for (unsigned i = 0; i < desk->n_backups && i < OPERATOR_BACKUPS_MAX; i++)
        truth_backup_deinit(&desk->backups[i]);
    for (unsigned i = 0; i < OPERATOR_TOOLS; i++)
        fl_buf_deinit(&desk->tools[i].response);
    for (unsigned i = 0; i < OPERATOR_LATE_MAX; i++)
        fl_buf_deinit(&desk->late[i].text);
}

void operator_wait(struct operator_desk *desk, uint64_t ms)
{
    timeline_run(desk->time, desk->time->now_us + ms * MS);
}

void operator_calm(struct operator_desk *desk)
{
    if (desk->is_calm)
        return;
    desk->is_calm = true;
    timeline_tell(desk->time, "--- no faults");
    for (unsigned i = 0; i < desk->world->n_regions; i++) {
        region_faults_end(&desk->world->regions[i]);
        region_heal(&desk->world->regions[i]);
    }
    operator_wait(desk, REGION_SETTLE_US / MS);
}

void operator_storm(struct operator_desk *desk)
{
    if (!desk->is_calm)
        return;
    desk->is_calm = false;
    timeline_tell(desk->time, "--- faults");
    for (unsigned i = 0; i < desk->world->n_regions; i++)
        region_faults_begin(&desk->world->regions[i]);
}

struct region *operator_some_region(struct operator_desk *desk)
{
    return &desk->world->regions[between(desk, 0, desk->world->n_regions - 1)];
}

/* --- Disasters --- */

static bool serves(const struct region *g)
{
    return g->truth->lost_us == 0 && g->truth->ceiling == 0;
}

static bool answers(struct operator_desk *desk, const struct region *g)
{
    Fencelock__V1__GetPlacementRequest request = FENCELOCK__V1__GET_PLACEMENT_REQUEST__INIT;

    return tool_call(desk, fl_str_from(g->endpoints), g->truth->instance,
                     "/fencelock.v1.LockService/GetPlacement", &request.base) == FL_OK;
}

/* NULL: none. */
static struct region *some_region(struct operator_desk *desk, bool is_serving)
{
    unsigned n = desk->world->n_regions, first = (unsigned)between(desk, 0, n - 1);

    for (unsigned i = 0; i < n; i++)
        if (serves(&desk->world->regions[(first + i) % n]) == is_serving)
            return &desk->world->regions[(first + i) % n];
    return NULL;
}

/* Mostly one of the line of that cluster; sometimes none. */
static const struct truth_backup *some_backup(struct operator_desk *desk, const struct truth *old)
{
    unsigned n = desk->n_backups < OPERATOR_BACKUPS_MAX ? desk->n_backups : OPERATOR_BACKUPS_MAX;
    const struct truth_backup *backup = NULL;

    if (one_in(desk, 4))
        return NULL;
    for (unsigned i = 0; i < n && (backup == NULL || backup->origin->line != old->line); i++)
        backup = &desk->backups[between(desk, 0, n - 1)];
    return backup;
}

static void start_successor(struct operator_desk *desk, const struct truth *old)
{
    struct region *g = some_region(desk, false);

    if (g != NULL)
        (void)operator_start_successor(desk, g, some_backup(desk, old));
}

/* One cluster that runs must know the table. */
static bool may_lose(struct operator_desk *desk, const struct region *g)
{
    for (unsigned i = 0; i < desk->world->n_regions; i++) {
        const struct region *other = &desk->world->regions[i];

        if (other != g && serves(other) && other->truth->line != 0 &&
            other->truth->table_version >= other->truth->listed_version)
            return true;
    }
    return !has_table(desk);
}

static void lose_cluster(struct operator_desk *desk)
{
    struct region *g = some_region(desk, true);

    if (g == NULL || !may_lose(desk, g))
        return;
    operator_lose(desk, g);
    operator_wait(desk, one_in(desk, 3) ? between(desk, 0, 5000) : 0);
    if (has_table(desk) && one_in(desk, 4))
        return;
    start_successor(desk, g->truth);
    if (has_table(desk) && desk->depth == 0 && !one_in(desk, 3))
        operator_replace(desk);
}

static void restart_nodes(void *ctx, uint64_t a, const void *data, size_t len)
{
    (void)a, (void)data, (void)len;
    operator_start_nodes(ctx);
}

/* `restore` takes a cluster that it cannot reach for stopped; `replace` only if it is told to. */
static void begin_outage(struct operator_desk *desk, struct region *g)
{
    if (one_in(desk, 2) && (has_table(desk) || desk->options.may_be_false == OLD_IS_GONE)) {
        region_isolate(g);
        if (!has_table(desk))
            world_note_false(desk->world, OLD_IS_GONE);
    } else if (one_in(desk, 2) && g->truth->longest_ms != 0 && !has_table(desk) &&
               desk->options.may_be_false != HOLDERS_HAVE_STOPPED) {
        for (unsigned id = 1; id <= g->options.nodes; id++)
            replica_crash(&g->replicas[id], false);
        timeline_in(desk->time, 500 * MS, restart_nodes, g, 0); /* by their supervisor */
    } else if (one_in(desk, 2)) {
        for (unsigned id = 1; id <= g->options.nodes; id++)
            replica_pause(&g->replicas[id], desk->time->now_us + 5 * S);
    } else {
        region_cut_gateways(g);
    }
}

static void take_outage_for_loss(struct operator_desk *desk)
{
    struct region *g = some_region(desk, true), *spare = some_region(desk, false);
    struct truth_backup backup;

    if (g == NULL || spare == NULL || !may_lose(desk, g))
        return;
    operator_calm(desk);
    if (!answers(desk, g))
        return;
    desk->world->happened[FAULT_OUTAGE_MISTAKEN]++;
    truth_back_up(g->truth, &backup);
    if (has_table(desk))
        (void)operator_start_successor(desk, spare, &backup);
    begin_outage(desk, g);
    if (has_table(desk))
        operator_replace_line(desk, g);
    else
        (void)operator_start_successor(desk, spare, &backup);
    truth_backup_deinit(&backup);
    operator_wait(desk, 5000);
    net_heal(g->net);
}

/* --- One act --- */

static void act_on_table(struct operator_desk *desk)
{
    switch (between(desk, 0, 7)) {
    case 0:
        lose_cluster(desk);
        break;
    case 1:
        operator_replace(desk);
        break;
    default:
        operator_change_table(desk);
    }
}

/* Another operator, or a disaster, comes between two requests of a command. */
static void interfere(struct tool *tool)
{
    struct operator_desk *desk = tool->desk;

    /* What the operator has vouched for must stay true until the command has relied on it. */
    if (desk->depth == 1 && !desk->is_calm && desk->is_founded &&
        (tool->task->n_replacements == 0 || tool->n_changes > 1) && one_in(desk, 30))
        act_on_table(desk);
}

static void act(struct operator_desk *desk)
{
    struct region *g = some_region(desk, true);

    switch (between(desk, 0, 15)) {
    case 0:
    case 1:
        operator_back_up(desk, operator_some_region(desk));
        break;
    case 2:
    case 3:
        lose_cluster(desk);
        break;
    case 4:
        take_outage_for_loss(desk);
        break;
    case 5:
    case 6:
        operator_start_old_clusters(desk);
        break;
    default:
        if (has_table(desk))
            act_on_table(desk);
        else if (g != NULL)
            operator_change_nodes(desk, g);
        else
            start_successor(desk, desk->first_used);
    }
}

/* --- The end --- */

/* A client cannot tell which of two restores of one cluster is the later. A forgotten node or
 * gateway can lead it to the earlier one. It never goes back, and asks to be restarted. */
static void restart_misled_clients(struct region *g)
{
    for (struct app *app = g->apps; app != g->apps + g->options.apps; app++) {
        if (!app->process.is_up ||
            !fl_lineage_has(&app->service.routing.configured->past, g->truth->instance))
            continue;
        app_crash(app, false);
        app_start(app);
    }
}

/* Whether it works, and must have found the clusters that serve now. */
static bool must_follow(struct operator_desk *desk, const struct region *g, const struct app *app)
{
    if (!app->process.is_up || app->takes_leases)
        return false;
    for (unsigned i = 0; i < app->n_sessions && has_table(desk); i++) {
        const struct truth *t =
            checker_cluster(g->checker, app->sessions[i].cluster->target.instance);

        if (t != NULL && t->lost_us == 0 && t->line != 0 && t->ceiling == 0)
            return true;
    }
    return !has_table(desk) && serves(g);
}

static bool has_followed(struct operator_desk *desk, const struct app *app, uint64_t since_us)
{
    for (unsigned name = 0; name < APP_NAMES && has_table(desk); name++) {
        const struct fl_target *home = fl_routing_home(&app->service.routing, wish_name(name));
        const struct truth *cluster = checker_cluster(app->checker, home->instance);

        if (cluster == NULL || !tables_may_grant(cluster, name))
            return false;
    }
    return app->done_us > since_us;
}

/* NULL: none. */
static const struct app *find_stray_client(struct operator_desk *desk, uint64_t since_us)
{
    for (const struct region *g = desk->world->regions;
         g != desk->world->regions + desk->world->n_regions; g++)
        for (const struct app *app = g->apps; app != g->apps + g->options.apps; app++)
            if (must_follow(desk, g, app) && !has_followed(desk, app, since_us))
                return app;
    return NULL;
}

static void check_clients(struct operator_desk *desk)
{
    uint64_t since_us = desk->time->now_us, grants = desk->world->checker.grants;
    const struct app *stray = NULL;

    for (unsigned i = 0; i < PATIENCE_S && (stray != NULL || desk->world->checker.grants == grants);
         i++) {
        for (unsigned k = 0; k < desk->world->n_regions && !has_table(desk); k++)
            restart_misled_clients(&desk->world->regions[k]);
        operator_wait(desk, 1000);
        stray = find_stray_client(desk, since_us);
    }
    if (stray != NULL)
        timeline_fail(desk->time, "V3: %s does not find its clusters", stray->process.name);
    if (desk->world->checker.grants == grants)
        timeline_fail(desk->time, "V3, P5: nothing is granted after the repair");
}

static void repair_cluster(struct operator_desk *desk)
{
    struct region *g = some_region(desk, true);

    if (g != NULL && !answers(desk, g)) {
        if (!desk->has_lost_disks)
            timeline_fail(desk->time, "V1: the cluster is stuck, but has all its disks");
        operator_lose(desk, g);
    }
    if (g == NULL || !serves(g)) {
        g = operator_some_region(desk);
        if (!operator_start_successor(desk, g, some_backup(desk, g->truth)))
            timeline_fail(desk->time, "a restore is refused without a reason");
    }
}

static void repair(struct operator_desk *desk)
{
    struct world *w = desk->world;

    operator_calm(desk);
    timeline_tell(desk->time, "--- the mistakes end");
    desk->options.may_be_false = 0;
    for (unsigned i = 0; i < w->n_regions; i++)
        if (!serves(&w->regions[i]))
            operator_lose(desk, &w->regions[i]);
    if (has_table(desk))
        operator_repair_table(desk);
    else
        repair_cluster(desk);
    for (unsigned i = 0; i < w->n_regions; i++)
        if (serves(&w->regions[i]))
            operator_grow(desk, &w->regions[i], w->regions[i].options.nodes);
    operator_tend_clients(desk);
    if (has_table(desk))
        operator_check_homes(desk);
    check_clients(desk);
}

static void check_end(struct operator_desk *desk)
{
    struct world *w = desk->world;

    for (unsigned i = 0; i < w->n_regions; i++)
        region_stop_clients(&w->regions[i]);
    for (unsigned i = 0; i < w->n_regions; i++)
        if (serves(&w->regions[i]))
            region_check_end(&w->regions[i]);
}

void operator_play(struct operator_desk *desk)
{
    struct world *w = desk->world;

    desk->before_request = interfere;
    desk->is_founded = !has_table(desk);
    operator_wait(desk, between(desk, 500, 3000));
    if (!has_table(desk))
        operator_grow(desk, &w->regions[0], (unsigned)between(desk, 3, 5));
    operator_back_up(desk, &w->regions[0]);
    if (has_table(desk))
        operator_create_table(desk);
    for (unsigned i = 0; i < desk->options.acts && !timeline_has_failed(desk->time); i++) {
        if (one_in(desk, 8))
            operator_calm(desk);
        else
            operator_storm(desk);
        act(desk);
        operator_tend_clients(desk);
        operator_wait(desk, between(desk, 0, 2000));
        tool_deliver_late(desk);
    }
    if (timeline_has_failed(desk->time)) /* maybe before the first table, which a repair needs */
        return;
    /* No command is promised to undo two homes. */
    if (has_table(desk) && (w->checker.false_statements & ONE_HOME) != 0) {
        checker_end(&w->checker);
        return;
    }
    repair(desk);
    check_end(desk);
}
