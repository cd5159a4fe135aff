/* Backups, lost clusters and their successors, and what the operator vouches for then. */
#include <stdlib.h>

#include "base/alloc.h"
#include "base/error.h"
#include "identity/token_line.h"
#include "operator.h"
#include "recovery/survivor.h"

/* What `restore` and `replace` wait at least, without --old-ttl. */
#define DEFAULT_WAIT_MS 10000u

static bool dares(struct operator_desk *desk, enum statement statement)
{
    return desk->options.may_be_false == statement && timeline_one_in(desk->time, 2);
}

/* --- Statements --- */

/* How long clients of lost clusters may still trust their locks. */
static uint32_t trust_left_ms(const struct operator_desk *desk)
{
    const struct checker *j = &desk->world->checker;
    uint64_t until_us = desk->time->now_us;

    for (unsigned i = 0; i < j->n_clusters; i++) {
        const struct truth *t = j->clusters[i];

        /* Without a table, the operator takes any other cluster for lost. */
        uint64_t lost_us =
            t->lost_us == 0 && desk->options.placed == 1 ? desk->time->now_us : t->lost_us;

        if (lost_us != 0 && lost_us + t->longest_ms * (uint64_t)MS > until_us)
            until_us = lost_us + t->longest_ms * (uint64_t)MS;
    }
    return (uint32_t)((until_us - desk->time->now_us + MS - 1) / MS);
}

struct fl_old_ttl operator_vouch_for_holders(struct operator_desk *desk, uint32_t on_record_ms)
{
    uint32_t left_ms = trust_left_ms(desk);

    if (left_ms != 0 && dares(desk, HOLDERS_HAVE_STOPPED)) {
        world_note_false(desk->world, HOLDERS_HAVE_STOPPED);
        return (struct fl_old_ttl){.is_given = true};
    }
    /* No command waits for the longest possible lease. Once a lease is on record, the commands
     * also need a TTL. */
    if (desk->options.region.lessees == 0 && left_ms != 0 &&
        (left_ms <= DEFAULT_WAIT_MS || left_ms <= on_record_ms))
        return (struct fl_old_ttl){.have_leases_ended = true};
    return (struct fl_old_ttl){.is_given = true, .have_leases_ended = true, .ms = left_ms};
}

/* Sets the clock of the operator's machine for the next command. */
uint64_t operator_vouch_for_tokens(struct operator_desk *desk)
{
    const struct checker *j = &desk->world->checker;
    fl_token highest = 0;

    desk->clock_behind_ms =
        dares(desk, CLOCK_IS_RIGHT) ? timeline_between(desk->time, 1, 300000) : 0;
    if (desk->clock_behind_ms == 0)
        return 0;
    if (timeline_one_in(desk->time, 2)) {
        world_note_false(desk->world, CLOCK_IS_RIGHT);
        return 0;
    }
    for (unsigned i = 0; i < j->n_clusters; i++)
        if (fl_machine_token(j->clusters[i]->machine) > highest)
            highest = fl_machine_token(j->clusters[i]->machine);
    return highest + 10000; /* the clusters that run grant meanwhile */
}

uint64_t operator_wall_ms(const struct operator_desk *desk)
{
    return timeline_wall_ms(desk->time) - desk->clock_behind_ms;
}

void operator_tend_clients(struct operator_desk *desk)
{
    for (unsigned i = 0; i < desk->world->n_regions; i++) {
        struct region *g = &desk->world->regions[i];

        if (!g->has_clients && g->truth->lost_us == 0 &&
            (desk->is_founded || g->truth == desk->first_used || g->truth->table_version != 0))
            region_start_clients(g);
    }
}

/* --- Backups --- */

static bool read_survivor(const struct replica *r, struct truth_backup *ret_backup)
{
    struct mem_disk *disk = mem_disk_copy(r->disk);
    struct fl_restore_source source = {0};
    struct fl_store_fault fault;
    int e =
        fl_survivor_read(&disk->disk, MEM_DIRECTORY, (const uint64_t[2]){1, 2}, &source, &fault);

    mem_disk_free(disk);
    if (e < 0)
        return false;
    truth_back_up_state(r->truth, source.machine, source.index, source.term, ret_backup);
    fl_machine_free(source.machine);
    return true;
}

/* Of a lost cluster: the directory of any of its nodes. */
void operator_back_up(struct operator_desk *desk, struct region *g)
{
    const struct replica *r = &g->replicas[timeline_between(g->time, 1, g->options.nodes)];
    struct truth_backup backup, *slot = &desk->backups[desk->n_backups % OPERATOR_BACKUPS_MAX];

    if (g->truth->lost_us == 0 && g->truth->committed != 0)
        truth_back_up(g->truth, &backup);
    else if (r->truth == NULL || r->process.is_up || !read_survivor(r, &backup))
        return;
    timeline_tell(g->time, "a backup of region %s ends at entry %llu", g->letter,
                  (unsigned long long)backup.index);
    if (desk->n_backups++ >= OPERATOR_BACKUPS_MAX)
        truth_backup_deinit(slot);
    *slot = backup;
}

/* --- Losses --- */

void operator_lose(struct operator_desk *desk, struct region *g)
{
    timeline_tell(g->time, "all nodes of region %s are stopped for good", g->letter);
    for (unsigned id = 1; id <= g->options.nodes; id++) {
        replica_crash(&g->replicas[id], timeline_one_in(g->time, 2));
        g->replicas[id].is_gone = true;
    }
    if (g->truth->lost_us != 0)
        return;
    g->truth->lost_us = g->time->now_us + 1;
    g->world->happened[FAULT_CLUSTER_LOST] += g->truth->instance != 0;
    if (timeline_one_in(g->time, 2))
        operator_back_up(desk, g);
}

void operator_start_nodes(struct region *g)
{
    for (unsigned id = 1; id <= g->options.nodes; id++) {
        g->replicas[id].is_gone = false;
        replica_start(&g->replicas[id]);
    }
}

void operator_empty_region(struct operator_desk *desk, struct region *g, unsigned spared)
{
    operator_lose(desk, g);
    for (unsigned id = 1; id <= g->options.nodes; id++) {
        if (id != spared)
            replica_renew(&g->replicas[id]);
        g->replicas[id].is_gone = true;
    }
}

/* A forgotten node of an old cluster must do no harm, unless it is a majority by itself. */
static void wipe_lone_voters(struct region *g)
{
    for (unsigned id = 2; id <= g->options.nodes; id++) {
        struct fl_member_list list = {0};
        unsigned voters = 0;

        if (replica_is_up(&g->replicas[id]))
            list = fl_member_list_of(g->replicas[id].engine);
        for (unsigned i = 0; i < list.n; i++)
            voters += list.at[i].role == FL_MEMBER_VOTER;
        if (voters == 1)
            operator_wipe(&g->replicas[id]);
    }
}

/* Without a table, a new cluster succeeds all others. `successor` NULL: it has not formed yet. */
static void note_succession(struct operator_desk *desk, const struct truth *successor,
                            fl_token floor)
{
    struct checker *j = &desk->world->checker;

    for (unsigned i = 0; i < j->n_clusters && desk->options.placed == 1; i++)
        if (j->clusters[i] != successor && j->clusters[i]->instance != 0)
            checker_replaced(j, j->clusters[i], floor);
}

static bool restore(struct operator_desk *desk, struct region *g, const struct truth_backup *backup)
{
    struct fl_restore command = {.token_floor = operator_vouch_for_tokens(desk)};

    if (desk->options.placed == 1)
        command.old_ttl = operator_vouch_for_holders(desk, backup->longest_ms);
    if (!region_restore_node(g, backup, &command, desk->clock_behind_ms))
        return false;
    note_succession(desk, g->truth, fl_machine_token(g->truth->machine));
    operator_start_nodes(g);
    wipe_lone_voters(g);
    for (unsigned id = 2; id <= g->options.replica.voters; id++)
        operator_add_node(desk, g, id, id, "voter", 0);
    return true;
}

/* No command waits for the old holders here: without a table, the operator must. */
static void form(struct operator_desk *desk, struct region *g)
{
    uint32_t left_ms = desk->options.placed == 1 ? trust_left_ms(desk) : 0;

    operator_calm(desk);
    if (left_ms != 0 && dares(desk, HOLDERS_HAVE_STOPPED))
        world_note_false(desk->world, HOLDERS_HAVE_STOPPED);
    else
        operator_wait(desk, left_ms);
    note_succession(desk, NULL, fl_token_line(timeline_wall_ms(desk->time)));
    operator_start_nodes(g);
    operator_form(desk, g);
    if (g->replicas[1].truth == NULL)
        timeline_fail(g->time, "`init` forms no cluster");
}

/* Clients follow a table to a new cluster before that has the table itself. */
static void require_table(struct operator_desk *desk, struct region *g)
{
    struct fl_identity_terms *terms = &g->options.replica.terms;

    if (!terms->needs_table && dares(desk, BACKUP_KNOWS_ALL))
        world_note_false(desk->world, BACKUP_KNOWS_ALL);
    else
        terms->needs_table = true;
}

bool operator_start_successor(struct operator_desk *desk, struct region *g,
                              const struct truth_backup *backup)
{
    struct truth_backup copy;
    bool has_started = true;

    if (backup != NULL)
        truth_backup_copy(backup, &copy); /* a new backup may take its place */
    if (desk->options.placed > 1 && desk->is_founded && (backup == NULL || !backup->has_table))
        require_table(desk, g);
    operator_empty_region(desk, g,
                          backup != NULL && desk->options.placed == 1 && timeline_one_in(g->time, 3)
                              ? (unsigned)timeline_between(g->time, 2, g->options.nodes)
                              : 0);
    if (backup != NULL) {
        has_started = restore(desk, g, &copy);
        truth_backup_deinit(&copy);
    } else {
        desk->has_begun_anew = desk->options.placed == 1 && desk->is_founded;
        form(desk, g);
    }
    for (unsigned i = 0; i < desk->world->n_regions && desk->has_begun_anew && has_started; i++)
        region_stop_clients(&desk->world->regions[i]);
    desk->has_lost_disks &= !has_started;
    operator_tend_clients(desk);
    return has_started;
}

/* --- An old cluster returns --- */

static bool can_return(const struct region *g)
{
    return g->truth->ceiling != 0 && g->truth->lost_us != 0 && g->replicas[1].truth == g->truth;
}

/* Whether its own table names a cluster that still runs, and so knows of the replacement. */
static bool can_find_out(const struct region *g)
{
    const struct fl_placement *table = fl_machine_placement(g->truth->machine);

    for (unsigned i = 0; table != NULL && i < table->n_clusters; i++) {
        const struct truth *other = checker_cluster(g->checker, table->clusters[i].instance);

        if (other->lost_us == 0 && other->ceiling == 0)
            return true;
    }
    return false;
}

void operator_start_old_clusters(struct operator_desk *desk)
{
    struct world *w = desk->world;
    bool is_promised = desk->options.placed > 1 && operator_is_settled(desk), has_any = false;
    bool is_cut_off = timeline_one_in(desk->time, 2);

    for (struct region *g = w->regions; g != w->regions + w->n_regions; g++) {
        has_any |= can_return(g);
        is_promised &= !can_return(g) || can_find_out(g);
    }
    if (!has_any)
        return;
    if (dares(desk, OLD_IS_GONE))
        world_note_false(w, OLD_IS_GONE);
    else if (!is_promised)
        return;
    else if (!desk->options.region.replica.terms.needs_confirmation)
        is_cut_off = false;
    operator_calm(desk);
    w->happened[FAULT_OLD_RETURNS]++;
    for (struct region *g = w->regions; g != w->regions + w->n_regions; g++) {
        if (can_return(g)) {
            timeline_tell(g->time, "the old cluster of region %s starts again", g->letter);
            operator_start_nodes(g);
        } else if (is_cut_off && g->truth->ceiling == 0) {
            region_isolate(g);
        }
    }
    operator_wait(desk, timeline_between(desk->time, 3000, 15000));
    for (struct region *g = w->regions; g != w->regions + w->n_regions; g++)
        if (can_return(g) && (w->checker.false_statements & OLD_IS_GONE) == 0)
            operator_lose(desk, g);
    net_heal(&w->net);
}
