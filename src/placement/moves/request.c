/* The driver's requests to the clusters, which read the placement table and distribute new versions
 * of it. */
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/error.h"
#include "placement/moves/internal.h"

int fl_driver__fail(const struct driver *d, int code, const char *format, ...)
{
    /* Format into a separate buffer, because an argument may be d->why itself. */
    char text[FL_PLACEMENT_WHY_BYTES];
    va_list args;

    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    memcpy(d->why, text, strlen(text) + 1);
    return code;
}

void fl_driver__say(const struct driver *d, const char *format, ...)
{
    char text[FL_PLACEMENT_WHY_BYTES];
    va_list args;

    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    d->ops->say(d->ctx, text);
}

int fl_driver__result(const struct driver *d, const struct fl_placed_cluster *cluster, int code,
                      const char *why)
{
    if (code >= 0)
        return code;
    if (code == FL_E_WRONG_PEER)
        return fl_driver__fail(
            d, code,
            "a different cluster now answers at %.*s, instead of %.*s with the ID %016" PRIx64
            ". Correct the endpoints, or run `fencelock placement replace` if the cluster was "
            "restored",
            FL_STR_ARGS(cluster->endpoints), FL_STR_ARGS(cluster->name), cluster->instance);
    if (cluster->name.len == 0)
        return fl_driver__fail(d, code, "%s", why);
    return fl_driver__fail(d, code, "cluster %.*s: %s", FL_STR_ARGS(cluster->name), why);
}

struct fl_placed_cluster fl_driver__cluster(const struct driver *d, unsigned index)
{
    struct fl_placed_cluster cluster = d->table->clusters[index];

    if (index == d->table->coordinator)
        cluster.endpoints = d->coordinator_at;
    return cluster;
}

int fl_driver__get(const struct driver *d, const struct fl_placed_cluster *cluster,
                   struct cluster_state *ret_state)
{
    struct fl_placement_copy copy = {.table = FL_BUF_INIT};
    char why[256] = "it does not answer";
    int r = fl_driver__result(d, cluster, d->ops->get(d->ctx, cluster, &copy, why), why);

    *ret_state = (struct cluster_state){.instance = copy.instance,
                                        .restored_from = copy.restored_from,
                                        .token = copy.token,
                                        .grants = copy.grants,
                                        .version_min = copy.version_min,
                                        .longest_ttl_ms = copy.longest_ttl_ms,
                                        .longest_session_ms = copy.longest_session_ms,
                                        .lease_max_ms = copy.lease_max_ms};
    if (r == FL_OK && copy.table.len != 0) {
        r = fl_placement_parse(fl_buf_str(&copy.table), &ret_state->table, why);
        if (r < 0)
            r = fl_driver__fail(d, r, "a cluster has an invalid table (%s): update fencelock", why);
        else
            ret_state->version = ret_state->table->version;
    }
    fl_buf_deinit(&copy.table);
    return r;
}

int fl_driver__set(const struct driver *d, const struct fl_placed_cluster *cluster,
                   const struct fl_buf *text)
{
    char why[256] = "it does not answer";

    return fl_driver__result(d, cluster, d->ops->set(d->ctx, cluster, fl_buf_str(text), why), why);
}

static int fail_interrupted(const struct driver *d, const struct fl_placed_cluster *cluster)
{
    return fl_driver__fail(d, FL_E_CONFLICT,
                           "`fencelock placement replace %.*s %.*s` was interrupted: repeat it",
                           FL_STR_ARGS(cluster->name), FL_STR_ARGS(cluster->endpoints));
}

/* Sends the newer table to a cluster that was replaced but is running again. It keeps granting its
 * names until it has that table. */
static int retire(const struct driver *d, const struct fl_placed_cluster *cluster,
                  const struct fl_placement *newer)
{
    struct fl_buf text = FL_BUF_INIT;
    int r;

    fl_placement_write(newer, &text);
    r = fl_driver__set(d, cluster, &text);
    fl_buf_deinit(&text);
    fl_driver__say(d,
                   "The cluster %.*s with the ID %016" PRIx64
                   " is no longer in the table, and %s: stop its nodes.",
                   FL_STR_ARGS(cluster->name), cluster->instance,
                   r == FL_OK ? "grants nothing from now on" : "may still grant locks");
    return r;
}

/* Reads the table from the coordinator that `asked` names. `asked` is the answer of a cluster that
 * is not the coordinator itself. */
static int follow_to_coordinator(struct driver *d, const struct cluster_state *asked)
{
    int self = fl_placement_find(asked->table, asked->instance);
    struct cluster_state state;
    int r = fl_driver__get(d, coordinator(asked->table), &state);

    if (r < 0)
        return r;
    d->table = state.table;
    if (d->table == NULL || coordinator(d->table)->instance != state.instance ||
        state.version_min > state.version)
        return fail_interrupted(d, coordinator(state.version > asked->version && d->table != NULL
                                                   ? d->table
                                                   : asked->table));
    d->coordinator_at = coordinator(d->table)->endpoints;
    if (self >= 0 && state.version > asked->version &&
        fl_placement_find(d->table, asked->instance) < 0) {
        struct fl_placed_cluster replaced = asked->table->clusters[self];

        replaced.endpoints = d->endpoints;
        return retire(d, &replaced, d->table);
    }
    return FL_OK;
}

int fl_driver__read_table(struct driver *d)
{
    struct cluster_state state;
    int r = fl_driver__get(d, &(struct fl_placed_cluster){.endpoints = d->endpoints}, &state);

    free(d->table);
    d->table = NULL;
    d->coordinator_at = d->endpoints;
    if (state.table == NULL || coordinator(state.table)->instance == state.instance) {
        d->table = state.table;
        if (d->table != NULL && state.version_min > state.version)
            r = fail_interrupted(d, coordinator(d->table));
    } else {
        r = follow_to_coordinator(d, &state);
        free(state.table);
    }
    fl_buf_clear(&d->text);
    if (d->table != NULL)
        fl_placement_write(d->table, &d->text);
    return r;
}

/* Stores the table at one cluster. It returns FL_E_STALE only if another driver was faster. A
 * cluster also refuses a table as stale while it waits for a new coordinator's table, and once it
 * has that table, so those two cases are turned into other errors. */
static int store(const struct driver *d, unsigned index, const struct fl_buf *text)
{
    struct fl_placed_cluster cluster = fl_driver__cluster(d, index);
    struct fl_placed_cluster ours = fl_driver__cluster(d, d->table->coordinator);
    struct cluster_state state;
    int r = fl_driver__set(d, &cluster, text);

    if (r != FL_E_STALE)
        return r;
    r = fl_driver__get(d, &cluster, &state);
    if (state.table != NULL && state.version > d->table->version &&
        coordinator(state.table)->instance != ours.instance) {
        (void)retire(d, &ours, state.table);
        r = fl_driver__fail(
            d, FL_E_EXISTS, "the coordinator %.*s was replaced: use the endpoints %.*s",
            FL_STR_ARGS(ours.name), FL_STR_ARGS(coordinator(state.table)->endpoints));
    } else if (state.version_min > state.version) {
        r = fail_interrupted(d, coordinator(d->table));
    }
    free(state.table);
    return r < 0 ? r : FL_E_STALE;
}

int fl_driver__propose(const struct driver *d, const struct fl_buf *text)
{
    return store(d, d->table->coordinator, text);
}

/* Checks that the caller is an administrator, by a read that needs the same right as a change. Only
 * an administrator sees all names that stayed at their old home, so anybody else must get an error,
 * and not a run that finds nothing to do. */
static int check_right(const struct driver *d, const struct fl_placed_cluster *cluster)
{
    struct fl_buf names = FL_BUF_INIT;
    char why[256] = "it does not answer";
    uint64_t token;
    int r = d->ops->list(d->ctx, cluster, d->table->version, NULL, 0, &names, &names, &token, why);

    fl_buf_deinit(&names);
    return fl_driver__result(d, cluster, r, why);
}

static int store_if_outdated(const struct driver *d, unsigned index, const struct fl_buf *text)
{
    const struct fl_placed_cluster *cluster = &d->table->clusters[index];
    struct cluster_state state;
    int r = fl_driver__get(d, cluster, &state);
    bool is_current = state.table != NULL && state.table->id == d->table->id &&
                      state.version == d->table->version;

    free(state.table);
    if (r < 0)
        return r;
    return is_current ? check_right(d, cluster) : store(d, index, text);
}

static int copy_with(const struct driver *d, uint32_t mask,
                     int (*send)(const struct driver *d, unsigned index, const struct fl_buf *text))
{
    char later_why[FL_PLACEMENT_WHY_BYTES];
    struct driver copier = *d;
    int result = FL_OK;

    copier.why = later_why;
    for (unsigned i = 0; i < d->table->n_clusters && result != FL_E_EXISTS; i++) {
        int r =
            (mask >> i & 1) != 0 && i != d->table->coordinator ? send(&copier, i, &d->text) : FL_OK;

        if (r < 0 && r != FL_E_STALE)
            result = fl_driver__fail(d, r, "%s", later_why);
    }
    return result;
}

int fl_driver__copy(const struct driver *d, uint32_t mask)
{
    return copy_with(d, mask, store);
}

int fl_driver__copy_to_outdated(const struct driver *d)
{
    return copy_with(d, UINT32_MAX, store_if_outdated);
}
