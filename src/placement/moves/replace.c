/* Gives the places of lost clusters to new ones, which is what `fencelock placement replace` does.
 *
 * Several clusters share the lock names by a placement table. One of them, the coordinator, creates
 * each version of the table. When a cluster is lost, a new cluster, its heir, must take over its
 * names. But the lost cluster can no longer hand them over. It may be only cut off, its holders may
 * still be working, and nobody knows its last token. If it was the coordinator, nobody even knows
 * the table's last version.
 *
 * The command therefore takes these steps, and can be repeated if it is interrupted:
 *
 * 1. It surveys the clusters, and refuses if a node of the lost cluster answers. An address that is
 *    silent proves nothing, so the operator must then confirm that the cluster has stopped.
 * 2. It waits for the longest known TTL and the longest possible lease, so that the old holders no
 *    longer trust their locks. Then it surveys again, in case a supervisor has restarted the old
 *    nodes.
 * 3. It chooses a floor for tokens from the clock, which rises faster than any cluster can grant.
 *    The heir's tokens are therefore higher than the lost cluster's.
 * 4. It writes a table with the heirs and that floor, and copies it to all clusters.
 *
 * If the coordinator is lost, the last step needs a seal. Suppose that `eu` was the coordinator.
 * The cluster `asia` has version 7 of the table, `us` has version 8, and an interrupted command may
 * still deliver version 9. The survey finds version 8. The command chooses a version that is at
 * least a million higher, and seals each cluster, which from then on refuses all lower versions. It
 * then reads the clusters again. If version 9 arrived before the seal, the command finds it now,
 * and builds on it. If version 9 arrives later, it is refused. The new table goes to `us` and
 * `asia` first, and to the new `eu` last.
 *
 * So the heir gets its names only after the old cluster and its holders have stopped, and it grants
 * higher tokens. The seal ensures that no cluster acts on a version that the new table has
 * overlooked. All this relies on the operator's confirmation being true: a cluster that is only cut
 * off keeps granting. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/error.h"
#include "base/terms.h"
#include "identity/token_line.h"
#include "placement/moves/internal.h"

/* How far the version jumps when the coordinator is replaced. A lost coordinator cannot have
 * created this many versions after the last one that we know. */
#define VERSION_JUMP (UINT64_C(1) << 20)

struct replacement {
    const struct fl_placed_cluster *named; /* the new clusters that the operator has named */
    unsigned n_named;
    /* Whether the coordinator is among the clusters to replace. */
    bool has_coordinator;
    /* For each cluster of the table, the cluster that answers in its place now. */
    struct fl_placed_cluster present[FL_PLACEMENT_CLUSTERS_MAX];
    /* For each named cluster, the longest lease that the lost cluster may have granted. */
    uint32_t lease_max_ms[FL_PLACEMENT_CLUSTERS_MAX];
    uint64_t token, version_min;   /* the highest values that any cluster has reported */
    struct fl_old_locks old_locks; /* the longest TTLs that any cluster has reported */
    uint64_t coordinator_version;
    uint64_t floor;
};

static const struct fl_placed_cluster *find_named(const struct replacement *rep, struct fl_str name)
{
    for (unsigned i = 0; i < rep->n_named; i++)
        if (fl_str_equal(rep->named[i].name, name))
            return &rep->named[i];
    return NULL;
}

static uint64_t max_of(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

/* --- Reading --- */

static void note_ttls(struct replacement *rep, const struct cluster_state *state)
{
    struct fl_old_locks *known = &rep->old_locks;

    known->longest_ms = (uint32_t)max_of(known->longest_ms, state->longest_ttl_ms);
    known->session_ms = (uint32_t)max_of(known->session_ms, state->longest_session_ms);
}

/* Only an heir that was restored from the lost cluster, with its table, knows that cluster's limit
 * on leases. Any other heir reports its own setting. */
static uint32_t lost_lease_max_ms(const struct fl_placed_cluster *lost,
                                  const struct cluster_state *heir)
{
    bool is_known =
        heir->restored_from == lost->instance && heir->table != NULL && heir->lease_max_ms != 0;

    return is_known ? heir->lease_max_ms : FL_TERMS_LEASE_MS_MAX;
}

/* Refuses an heir that is really an old cluster, which was replaced earlier and is running again.
 * The cluster that replaced it is then probably not lost. More likely, a load balancer or a DNS
 * name points at the old nodes again. */
static int check_not_replaced(const struct driver *d, const struct fl_placed_cluster *successor,
                              const struct cluster_state *state)
{
    if (state->table == NULL || state->table->id != d->table->id ||
        state->version >= d->table->version ||
        fl_placement_find(state->table, state->instance) < 0 ||
        fl_placement_find(d->table, state->instance) >= 0 || d->task->is_old_stopped)
        return FL_OK;
    return fl_driver__fail(
        d, FL_E_EXISTS,
        "an old cluster, which was replaced, is running again at %.*s: stop it, and point the "
        "endpoints at its successor. If the successor is lost for good, give --old-is-stopped to "
        "confirm that the successor has stopped; nothing was changed",
        FL_STR_ARGS(successor->endpoints));
}

/* Refuses an heir that was restored from another cluster's backup. It would have that cluster's
 * access rules, and know none of the lost cluster's TTLs and leases. If the backup's cluster has
 * been replaced since, its name is looked up in the backup's own table. */
static int check_origin(const struct driver *d, const struct fl_placed_cluster *heir,
                        const struct cluster_state *state)
{
    const struct fl_placement *table =
        fl_placement_find(d->table, state->restored_from) >= 0 ? d->table : state->table;
    int origin = table != NULL ? fl_placement_find(table, state->restored_from) : -1;

    if (state->restored_from == 0 || origin < 0 ||
        fl_str_equal(table->clusters[origin].name, heir->name) || d->task->may_protection_differ)
        return FL_OK;
    return fl_driver__fail(
        d, FL_E_CONFLICT,
        "the new cluster %.*s was restored from a backup of %.*s, which is probably the wrong "
        "backup: it lacks the leases and access rules of the lost cluster %.*s. Check the "
        "endpoints and the backup, or give --protection-may-differ; nothing was changed",
        FL_STR_ARGS(heir->name), FL_STR_ARGS(table->clusters[origin].name),
        FL_STR_ARGS(heir->name));
}

static int read_cluster(const struct driver *d, struct replacement *rep, unsigned i,
                        struct cluster_state *ret_state)
{
    const struct fl_placed_cluster *named = find_named(rep, d->table->clusters[i].name);
    struct fl_placed_cluster *present = &rep->present[i];
    int r = FL_OK;

    *present = d->table->clusters[i];
    if (named == NULL && !rep->has_coordinator)
        return FL_OK;
    if (named == NULL) {
        r = fl_driver__get(d, present, ret_state);
    } else {
        present->endpoints = named->endpoints;
        present->url = named->url.len != 0 ? named->url : present->url;
    }
    /* If a different cluster answers for one that the operator has not named, that one is lost too.
     * A later command may replace it. */
    if (named != NULL || r == FL_E_WRONG_PEER) {
        present->instance = 0;
        r = fl_driver__identify(d, present, ret_state);
        present->instance = ret_state->instance;
        if (r == FL_OK && named != NULL)
            r = check_not_replaced(d, present, ret_state);
        if (r == FL_OK && named != NULL && present->instance != d->table->clusters[i].instance)
            r = check_origin(d, present, ret_state);
    } else if (r < 0) {
        return fl_driver__fail(
            d, r, "%.200s. If %.*s is lost too, add its name and new endpoints to this command",
            d->why, FL_STR_ARGS(present->name));
    }
    rep->token = max_of(rep->token, ret_state->token);
    note_ttls(rep, ret_state);
    rep->lease_max_ms[i] = lost_lease_max_ms(&d->table->clusters[i], ret_state);
    rep->version_min = max_of(rep->version_min, ret_state->version_min);
    if (i == d->table->coordinator)
        rep->coordinator_version = ret_state->version;
    return r;
}

/* Reads the clusters that the replacement needs. If the coordinator is lost, any of them may have a
 * newer table. That table can list other clusters and endpoints, so the reading then starts
 * again. */
static int read_clusters(struct driver *d, struct replacement *rep)
{
    int result = FL_OK;

    for (unsigned i = 0; i < d->table->n_clusters;) {
        struct cluster_state state = {0};
        int r = read_cluster(d, rep, i++, &state);

        if (r < 0)
            result = r;
        if (r < 0 || !rep->has_coordinator || state.table == NULL ||
            state.table->id != d->table->id || state.version <= d->table->version) {
            free(state.table);
            continue;
        }
        free(d->table);
        d->table = state.table;
        result = FL_OK;
        i = 0;
    }
    return result;
}

/* `placement apply` also replaces clusters, if its file gives the endpoints of restored ones. That
 * file must not change the number of clusters or the prefixes as well. */
static int check_wanted(const struct driver *d)
{
    if (d->wanted->n_clusters == d->table->n_clusters &&
        fl_placement_has_same_prefixes(d->table, d->wanted))
        return FL_OK;
    return fl_driver__fail(d, FL_E_CONFLICT,
                           "the coordinator, which manages the placement table, was restored from "
                           "a backup: run `fencelock placement replace` before other changes");
}

static int check_clusters(const struct driver *d, const struct replacement *rep)
{
    int r = d->wanted != NULL ? check_wanted(d) : FL_OK;

    for (unsigned i = 0; i < rep->n_named; i++) {
        struct fl_str name = rep->named[i].name;

        if (fl_placement_find_name(d->table, name) < 0)
            return fl_driver__fail(d, FL_E_NOT_FOUND, "the placement table has no cluster %.*s",
                                   FL_STR_ARGS(name));
        if (find_named(rep, name) != &rep->named[i])
            return fl_driver__fail(d, FL_E_INVALID, "cluster %.*s is given twice",
                                   FL_STR_ARGS(name));
    }
    for (unsigned i = 0; i < d->table->n_clusters && r == FL_OK; i++) {
        for (unsigned k = 0; k < i; k++)
            if (rep->present[k].instance == rep->present[i].instance)
                return fl_driver__fail(
                    d, FL_E_INVALID, "%.*s and %.*s are the same cluster: check the endpoints",
                    FL_STR_ARGS(rep->present[k].name), FL_STR_ARGS(rep->present[i].name));
        if (rep->present[i].instance != d->table->clusters[i].instance)
            r = fl_driver__check_gone(d, &d->table->clusters[i]);
    }
    return r;
}

static int survey(struct driver *d, struct replacement *rep)
{
    int r = read_clusters(d, rep);

    return r < 0 ? r : check_clusters(d, rep);
}

/* Chooses the floor for the heirs' tokens. Call this after the survey. The floor comes from the
 * clock, so it is above the lost clusters' tokens only if they have already stopped. */
static int find_floor(const struct driver *d, struct replacement *rep)
{
    return fl_token_floor(d->ops->wall_ms(d->ctx), max_of(rep->token, d->table->floor),
                          d->task->min_token, &rep->floor, d->why, FL_PLACEMENT_WHY_BYTES);
}

/* Whether this command gives place `i` of the table to a new cluster. */
static bool is_heir(const struct driver *d, const struct replacement *rep, unsigned i)
{
    return find_named(rep, d->table->clusters[i].name) != NULL &&
           rep->present[i].instance != d->table->clusters[i].instance;
}

/* A lost cluster cannot report its access rules and strict prefixes, so the heir is compared with a
 * remaining cluster. The coordinator is the first choice, because then no other cluster needs to
 * answer. */
static int check_protection(const struct driver *d, const struct replacement *rep, unsigned heir)
{
    for (unsigned i = 0; i < d->table->n_clusters && !d->task->may_protection_differ; i++) {
        unsigned at = (d->table->coordinator + i) % d->table->n_clusters;
        struct fl_placed_cluster model =
            rep->has_coordinator ? rep->present[at] : fl_driver__cluster(d, at);

        if (model.instance == d->table->clusters[at].instance)
            return fl_driver__check_heir(d, heir, &rep->present[heir], &model);
    }
    return FL_OK;
}

/* Waits until the old holders no longer trust their locks. Then it surveys again, because a
 * supervisor may have restarted the old nodes meanwhile. */
static int outwait_holders(struct driver *d, struct replacement *rep)
{
    int wait_ms =
        fl_old_ttl_wait_ms(d->task->old_ttl, rep->old_locks, d->why, FL_PLACEMENT_WHY_BYTES);

    if (wait_ms <= 0)
        return wait_ms;
    fl_driver__say(d, "%s", d->why);
    d->ops->sleep(d->ctx, (uint32_t)wait_ms);
    return survey(d, rep);
}

/* The heirs' protection and the floor are checked before the wait, so that these checks do not make
 * the operator wait in vain. A later survey can still refuse the command. */
static int prepare_heirs(struct driver *d, struct replacement *rep)
{
    unsigned n_heirs = 0;
    int r = FL_OK;

    for (unsigned i = 0; i < d->table->n_clusters && r == FL_OK; i++) {
        if (!is_heir(d, rep, i))
            continue;
        n_heirs++;
        rep->old_locks.lease_max_ms =
            (uint32_t)max_of(rep->old_locks.lease_max_ms, rep->lease_max_ms[i]);
        r = check_protection(d, rep, i);
    }
    if (r < 0 || n_heirs == 0)
        return r;
    if (n_heirs == d->table->n_clusters)
        fl_driver__say(
            d,
            "Warning: this placement table comes from a backup, and may be outdated. If a cluster "
            "was added after the backup, two clusters would grant the same locks. In that case, "
            "interrupt now, and repeat the command with the added cluster in --endpoints.");
    r = find_floor(d, rep);
    return r < 0 ? r : outwait_holders(d, rep);
}

/* --- Writing --- */

static const struct fl_placed_cluster *new_line(const struct driver *d,
                                                const struct replacement *rep, unsigned i)
{
    return find_named(rep, d->table->clusters[i].name) != NULL ? &rep->present[i]
                                                               : &d->table->clusters[i];
}

/* Whether an earlier run of the command has already written this replacement into the table. */
static bool is_entered(const struct driver *d, const struct replacement *rep)
{
    for (unsigned i = 0; i < d->table->n_clusters; i++)
        if (new_line(d, rep, i)->instance != d->table->clusters[i].instance ||
            !fl_str_equal(new_line(d, rep, i)->endpoints, d->table->clusters[i].endpoints))
            return false;
    return d->task->min_token <= d->table->floor &&
           (!rep->has_coordinator || (rep->coordinator_version == d->table->version &&
                                      rep->version_min <= d->table->version));
}

/* Writes the text of the new table. It drops any unfinished move of names, which the operator must
 * start again. */
static void write_replaced(const struct driver *d, const struct replacement *rep, uint64_t version,
                           struct fl_buf *text)
{
    FL_ASSERT(rep->floor >= d->table->floor && rep->floor >= rep->token);
    fl_placement_write_head(d->table->id, version, rep->floor, coordinator(d->table)->name, text);
    for (unsigned i = 0; i < d->table->n_clusters; i++)
        fl_placement_write_cluster(new_line(d, rep, i), text);
    fl_placement_write_homes(d->table, text);
}

static bool has_instance(const uint64_t *instances, uint64_t instance)
{
    for (unsigned i = 0; i < FL_PLACEMENT_CLUSTERS_MAX; i++)
        if (instances[i] == instance)
            return true;
    return false;
}

/* Makes all clusters refuse versions below `version`, and reads them again. Afterwards the driver
 * has the newest table that any cluster received before its seal. Returns FL_E_STALE if that table
 * has a cluster that was not sealed, or another command has set a higher seal. */
static int seal(struct driver *d, struct replacement *rep, uint64_t version)
{
    uint64_t sealed[FL_PLACEMENT_CLUSTERS_MAX] = {0};
    int r = FL_OK;

    FL_ASSERT(rep->has_coordinator && version > d->table->version);
    for (unsigned i = 0; i < d->table->n_clusters && r == FL_OK; i++) {
        char why[256] = "it does not answer";

        sealed[i] = rep->present[i].instance;
        r = fl_driver__result(d, &rep->present[i],
                              d->ops->seal(d->ctx, &rep->present[i], version, why), why);
    }
    if (r == FL_OK)
        r = survey(d, rep);
    for (unsigned i = 0; i < d->table->n_clusters && r == FL_OK; i++)
        if (!has_instance(sealed, rep->present[i].instance) || rep->version_min > version)
            r = FL_E_STALE;
    return r;
}

/* Replaces clusters when the coordinator is among them. The new coordinator gets the table after
 * all remaining clusters, so it grants nothing before they know of it, and no later replacement can
 * overlook it. Any other heirs get the table afterwards, from spread(). */
static int replace_with_seal(struct driver *d, struct replacement *rep)
{
    uint64_t version =
        max_of(d->table->version, rep->version_min) + VERSION_JUMP + d->task->random % VERSION_JUMP;
    struct fl_buf text = FL_BUF_INIT;
    int r = seal(d, rep, version);

    if (r == FL_OK)
        r = find_floor(d, rep);
    if (r < 0)
        return r;
    write_replaced(d, rep, version, &text);
    for (unsigned i = 0; i < d->table->n_clusters && r == FL_OK; i++)
        if (i != d->table->coordinator &&
            rep->present[i].instance == d->table->clusters[i].instance)
            r = fl_driver__set(d, &rep->present[i], &text);
    if (r == FL_OK)
        r = fl_driver__set(d, &rep->present[d->table->coordinator], &text);
    fl_buf_deinit(&text);
    return r;
}

static int enter(struct driver *d, struct replacement *rep)
{
    struct fl_buf text = FL_BUF_INIT;
    int r = find_floor(d, rep);

    if (r == FL_OK && rep->has_coordinator) {
        r = replace_with_seal(d, rep);
    } else if (r == FL_OK) {
        write_replaced(d, rep, d->table->version + 1, &text);
        r = fl_driver__propose(d, &text);
    }
    fl_buf_deinit(&text);
    return r == FL_E_STALE
               ? fl_driver__fail(d, r, "somebody else has changed the placement table: try again")
               : r;
}

/* Copies the coordinator's table to all clusters. The remaining clusters get it before the heirs,
 * because if the coordinator is lost next, only they can tell a later command of the heirs. A
 * remaining cluster that does not answer must not block the repair. */
static int spread(struct driver *d, const struct replacement *rep)
{
    uint32_t named = 0;
    int r = fl_driver__read_table(d);

    if (r < 0)
        return r;
    if (d->table == NULL)
        return fl_driver__fail(d, FL_E_NOT_FOUND, "this cluster has no placement table any more");
    for (unsigned i = 0; i < d->table->n_clusters; i++)
        if (find_named(rep, d->table->clusters[i].name) != NULL)
            named |= UINT32_C(1) << i;
    r = fl_driver__copy(d, ~named);
    /* Another command has replaced the coordinator, or has begun to. The new coordinator may not
     * know this table, so the heirs must not get it. */
    if (r == FL_E_EXISTS || r == FL_E_CONFLICT)
        return r;
    if (r < 0)
        fl_driver__say(
            d, "Not all clusters have the new table, so run `fencelock placement sync` later: %s",
            d->why);
    return fl_driver__copy(d, named);
}

static int find_table(struct driver *d, struct replacement *rep)
{
    struct cluster_state state;
    int r = fl_driver__get(d, &(struct fl_placed_cluster){.endpoints = d->endpoints}, &state);
    const struct fl_placed_cluster *new_coordinator;

    note_ttls(rep, &state);
    d->table = state.table;
    if (d->table == NULL)
        return r;
    new_coordinator = find_named(rep, coordinator(d->table)->name);
    if (new_coordinator != NULL) {
        rep->has_coordinator = true;
        d->endpoints = new_coordinator->endpoints;
        return FL_OK;
    }
    r = fl_driver__read_table(d);
    if (r == FL_E_UNREACHABLE || r == FL_E_WRONG_PEER)
        return fl_driver__fail(d, r,
                               "%.250s. If the coordinator is lost too, add its name and new "
                               "endpoints to this command",
                               d->why);
    return r;
}

int fl_driver__replace(struct driver *d, const struct fl_placed_cluster *clusters, unsigned n)
{
    struct replacement rep = {.named = clusters, .n_named = n};
    int r = find_table(d, &rep);

    if (r < 0)
        return r;
    if (d->table == NULL)
        return fl_driver__fail(
            d, FL_E_NOT_FOUND,
            "this cluster has no placement table: point --endpoints at a cluster that has one");
    r = survey(d, &rep);
    if (r == FL_OK)
        r = prepare_heirs(d, &rep);
    if (r == FL_OK && !is_entered(d, &rep))
        r = enter(d, &rep);
    return r < 0 ? r : spread(d, &rep);
}

/* Whether the file of `placement apply` asks to replace the coordinator. For that, the file must
 * give the coordinator new endpoints, at which a cluster runs that was restored from a backup of
 * this service. Each other cluster in the file must either answer with its old ID, or have been
 * restored at new endpoints too. */
bool fl_driver__wants_restored(const struct driver *d)
{
    bool is_wanted = d->wanted->id != 0;

    for (unsigned i = 0; i < d->wanted->n_clusters && is_wanted; i++) {
        unsigned at = (d->wanted->coordinator + i) % d->wanted->n_clusters;
        const struct fl_placed_cluster *line = &d->wanted->clusters[at];
        struct cluster_state state;
        int old;

        (void)fl_driver__get(d, &(struct fl_placed_cluster){.endpoints = line->endpoints}, &state);
        old = state.table != NULL ? fl_placement_find(state.table, line->instance) : -1;
        if (old < 0)
            is_wanted = false;
        else if (state.instance == line->instance)
            is_wanted = at != d->wanted->coordinator;
        else
            is_wanted = fl_placement_find(state.table, state.instance) < 0 &&
                        !fl_str_equal(state.table->clusters[old].endpoints, line->endpoints);
        free(state.table);
    }
    return is_wanted;
}
