/* All disks are lost, except a backup: a new cluster starts with it. Its tokens must be above all
 * earlier ones (L20), and clients must notice that their sessions ended. */
#include <string.h>

#include "base/error.h"
#include "raft/formation.h"
#include "recovery/restore_state.h"
#include "world.h"

static bool is_voter(const struct replica *leader, unsigned id)
{
    struct fl_member_info members[REPLICAS_MAX];
    unsigned n = fl_engine_members(leader->engine, members, REPLICAS_MAX);

    for (unsigned i = 0; i < n; i++)
        if (fl_server_node(members[i].id) == id)
            return members[i].role == FL_MEMBER_VOTER;
    return false;
}

/* Like an operator: one after the other, each repeated until it succeeds. */
static void join(struct region *g, unsigned id)
{
    replica_start(&g->replicas[id]);
    for (unsigned tries = 0; tries < 100; tries++) {
        struct replica *leader = region_leader(g);

        if (leader != NULL && is_voter(leader, id))
            return;
        if (leader != NULL && replica_add(leader, id) != FL_OK)
            replica_promote(leader, id);
        region_run(g, 200 * MS);
    }
    timeline_fail(g->time, "node %u cannot join the restored cluster", id);
}

static void lose_all(struct region *g)
{
    for (unsigned i = 1; i <= g->options.nodes; i++) {
        replica_crash(&g->replicas[i], true);
        replica_renew(&g->replicas[i]);
    }
}

/* What `fencelock restore` does to the empty directory of a stopped node. */
static void restore_node(struct region *g, struct replica *r, const struct truth_backup *backup)
{
    struct fl_store_config config = replica_store_config(r);
    const struct fl_restore restore = {
        .cluster = REPLICA_CLUSTER_NAME, .address = "n1:1", .now_ms = world_wall_ms(g->world)};
    struct fl_restore_source source = {.machine = truth_backup_load(backup),
                                       .index = backup->index,
                                       .term = backup->term,
                                       .made_at_ms = restore.now_ms -
                                                     (g->time->now_us - backup->made_us) / MS,
                                       .instance = backup->origin->instance};
    const struct fl_member_info self = {.id = fl_server_id(config.identity.directory, r->id)};
    char why[512];

    memcpy(source.cluster_id, config.identity.cluster_id, sizeof source.cluster_id);
    if (fl_restore_prepare(&restore, &source, why) != FL_OK ||
        fl_restore_write(&config, restore.address, source.machine, source.term, why) != FL_OK)
        timeline_fail(g->time, "%s cannot be restored: %.200s", r->process.name, why);
    replica__join(r, fl_formation_instance(&self, 1));
    truth_restored(r->truth, backup, source.machine);
}

void region_restore(struct region *g, const struct truth_backup *backup)
{
    g->phase = "a backup is restored";
    timeline_tell(g->time, "--- all disks are lost; the backup ends at entry %llu of %llu",
                  (unsigned long long)backup->index, (unsigned long long)g->truth->committed);
    lose_all(g);
    region_run(g, timeline_between(g->time, 0, 2 * (uint64_t)g->options.app.ttl_ms * MS));
    /* Former holders may still rely on their locks, if the operator was quick: the fence must
     * protect. */
    g->checker->false_statements |= HOLDERS_HAVE_STOPPED;
    restore_node(g, &g->replicas[1], backup);
    checker_replaced(g->checker, backup->origin, fl_machine_token(g->truth->machine));
    if (timeline_has_failed(g->time))
        return;
    replica_start(&g->replicas[1]);
    for (unsigned id = 2; id <= g->options.replica.voters; id++)
        join(g, id);
    region_run(g, (uint64_t)g->options.app.ttl_ms * MS);
}

void region_check_restore(struct region *g, const struct truth_backup *backup)
{
    uint64_t since_us;

    for (unsigned i = 0; i < g->options.lessees; i++)
        lessee_stop(&g->lessees[i]);
    region_restore(g, backup);
    for (unsigned i = 0; i < g->options.lessees; i++)
        lessee_start(&g->lessees[i]);
    since_us = g->time->now_us;
    region_run(g, (uint64_t)(g->options.app.wait_ms_max + 2 * g->options.app.ttl_ms) * MS + 10 * S);
    for (unsigned i = 0; i < g->options.apps && !timeline_has_failed(g->time); i++)
        if (g->apps[i].done_us < since_us && !region_is_crowded(g))
            timeline_fail(g->time, "L20, V3: %s gets no answers after a restore",
                          g->apps[i].process.name);
}
