/* All disks are lost, except a backup: a new cluster starts with it. Its tokens must be above all
 * earlier ones (L20), and clients must notice that their sessions ended. */
#include "base/error.h"
#include "base/token_line.h"
#include "recovery/restore_state.h"
#include "region.h"

#define STARTED_AT_MS UINT64_C(1800000000000)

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
    timeline_fail(&g->time, "node %u cannot join the restored cluster", id);
}

static void lose_all(struct region *g)
{
    for (unsigned i = 1; i <= g->options.nodes; i++) {
        replica_crash(&g->replicas[i], true);
        replica_renew(&g->replicas[i]);
    }
}

void region_restore(struct region *g, const struct truth_backup *backup)
{
    uint64_t index = g->truth.committed + timeline_between(&g->time, 1, 100);
    uint64_t gone_us = timeline_between(&g->time, 0, 2 * (uint64_t)g->options.app.ttl_ms * MS);
    fl_token floor;

    g->phase = "a backup is restored";
    timeline_tell(&g->time, "--- all disks are lost; the backup ends at entry %llu of %llu",
                  (unsigned long long)backup->index, (unsigned long long)g->truth.committed);
    lose_all(g);
    region_run(g, gone_us);
    /* Former holders may still rely on their locks, if the operator was quick: the fence must
     * protect. */
    g->checker.clocks_are_off = true;
    floor = fl_token_line(STARTED_AT_MS + g->time.now_us / MS);
    replica_restore(&g->replicas[1], backup, index, floor);
    truth_restored(&g->truth, backup, index, floor);
    if (timeline_has_failed(&g->time))
        return;
    timeline_tell(&g->time, "node 1 starts with the backup; new tokens are above %llu",
                  (unsigned long long)floor);
    replica_start(&g->replicas[1]);
    for (unsigned id = 2; id <= g->options.replica.voters; id++)
        join(g, id);
    region_run(g, (uint64_t)g->options.app.ttl_ms * MS);
    g->checker.clocks_are_off = g->options.clocks_are_off;
}

void region_check_restore(struct region *g, const struct truth_backup *backup)
{
    uint64_t since_us;

    for (unsigned i = 0; i < g->options.lessees; i++)
        lessee_stop(&g->lessees[i]);
    region_restore(g, backup);
    for (unsigned i = 0; i < g->options.lessees; i++)
        lessee_start(&g->lessees[i]);
    since_us = g->time.now_us;
    region_run(g, (uint64_t)(g->options.app.wait_ms_max + 2 * g->options.app.ttl_ms) * MS + 10 * S);
    for (unsigned i = 0; i < g->options.apps && !timeline_has_failed(&g->time); i++)
        if (g->apps[i].done_us < since_us && !region_is_crowded(g))
            timeline_fail(&g->time, "L20, V3: %s gets no answers after a restore",
                          g->apps[i].process.name);
}
