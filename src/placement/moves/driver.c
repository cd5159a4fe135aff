#include "placement/moves/driver.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "base/error.h"
#include "base/hash.h"
#include "placement/moves/internal.h"

/* Attempts while other drivers change the table. */
#define ROUNDS_MAX 20

/* Between two reads of the names in use, while a move waits for a release. */
#define POLL_MS 100
/* The same, while another driver waits. */
#define PATIENT_POLL_MS 1000

/* Of the table after a move. The next move needs the rest for its future homes. */
#define SETTLED_BYTES_MAX (FL_PLACEMENT_BYTES_MAX / 2)

static void begin_change(struct driver *d)
{
    d->has_changed = true;
    if (d->task->on_change != NULL)
        d->task->on_change();
}

static bool is_interrupted(const struct driver *d)
{
    return d->task->is_interrupted != NULL && d->task->is_interrupted();
}

/* Creates the version. The next round reads it again, since another driver may have been faster. */
static int propose(struct driver *d, const struct fl_buf *text)
{
    int r;

    begin_change(d);
    r = fl_driver__propose(d, text);
    if (r == FL_OK && d->base == d->table->version)
        d->base++;
    return r == FL_E_STALE ? FL_OK : r;
}

/* --- Lists of names --- */

static int compare_texts(const void *a, const void *b)
{
    return fl_str_compare(*(const struct fl_str *)a, *(const struct fl_str *)b);
}

struct names {
    struct fl_str *items; /* owned; the texts are borrowed */
    size_t n;
};

/* The names that fl_buf_put_str() has added to `buf`, without duplicates. */
static struct names names_sorted(const struct fl_buf *buf)
{
    struct fl_reader counter = fl_reader_from(buf->data, buf->len), reader = counter;
    struct names names = {0};
    size_t n = 0;

    for (; fl_reader_left(&counter) != 0; n++)
        (void)fl_reader_str(&counter, SIZE_MAX);
    names.items = fl_xcalloc(n + 1, sizeof *names.items);
    for (size_t i = 0; i < n; i++)
        names.items[i] = fl_reader_str(&reader, SIZE_MAX);
    qsort(names.items, n, sizeof *names.items, compare_texts);
    for (size_t i = 0; i < n; i++)
        if (names.n == 0 || !fl_str_equal(names.items[i], names.items[names.n - 1]))
            names.items[names.n++] = names.items[i];
    return names;
}

static bool names_have(struct names names, struct fl_str name)
{
    return bsearch(&name, names.items, names.n, sizeof name, compare_texts) != NULL;
}

/* --- Moves --- */

struct difference {
    uint32_t old_clusters, new_clusters;
    struct fl_str *prefixes; /* owned; sorted, none within another */
    size_t n_prefixes;
    const struct fl_homes *next;
};

static void note_difference(void *ctx, struct fl_str text, bool is_prefix, uint32_t old_clusters)
{
    struct difference *difference = ctx;

    difference->old_clusters |= old_clusters;
    difference->new_clusters |= fl_placement_homes_of_prefix(difference->next, text);
    if (!is_prefix)
        return;
    difference->prefixes = fl_xrealloc(difference->prefixes,
                                       (difference->n_prefixes + 1) * sizeof *difference->prefixes);
    difference->prefixes[difference->n_prefixes++] = text;
}

/* What the open move changes. */
static struct difference difference_of(const struct fl_placement *table)
{
    struct difference difference = {.next = &table->next};
    size_t n = 0;

    FL_ASSERT(fl_placement_is_moving(table));
    fl_placement_compare(table, &table->now, table, &table->next, note_difference, &difference);
    if (difference.n_prefixes != 0)
        qsort(difference.prefixes, difference.n_prefixes, sizeof *difference.prefixes,
              compare_texts);
    for (size_t i = 0; i < difference.n_prefixes; i++)
        if (n == 0 || !fl_str_has_prefix(difference.prefixes[i], difference.prefixes[n - 1]))
            difference.prefixes[n++] = difference.prefixes[i];
    difference.n_prefixes = n;
    return difference;
}

/* Begins the next version. `clusters` NULL: those of the table. */
static void begin_version(const struct fl_placement *table, uint64_t floor,
                          const struct fl_buf *clusters, struct fl_buf *text)
{
    fl_placement_write_head(table->id, table->version + 1,
                            floor > table->floor ? floor : table->floor, coordinator(table)->name,
                            text);
    if (clusters != NULL)
        fl_buf_put(text, clusters->data, clusters->len);
    for (unsigned i = 0; i < table->n_clusters && clusters == NULL; i++)
        fl_placement_write_cluster(&table->clusters[i], text);
}

/* Keeps the error that is the reason. */
static int cancel_move(struct driver *d, int reason)
{
    char why[FL_PLACEMENT_WHY_BYTES];
    struct fl_buf text = FL_BUF_INIT;
    bool have_all;
    int r;

    FL_ASSERT(reason < 0 && fl_placement_is_moving(d->table));
    memcpy(why, d->why, sizeof why);
    begin_version(d->table, 0, NULL, &text);
    fl_placement_write_homes(d->table, &text);
    r = fl_driver__propose(d, &text);
    fl_buf_deinit(&text);
    if (r == FL_E_STALE || r == FL_E_CONFLICT)
        return r;
    have_all = fl_driver__read_table(d) == FL_OK && d->table != NULL &&
               fl_driver__copy(d, UINT32_MAX) == FL_OK;
    if (r < 0)
        return fl_driver__fail(d, r,
                               "%.300s. The move is unfinished, so the locks that it was moving "
                               "cannot be acquired until `fencelock placement sync` succeeds",
                               why);
    if (reason == FL_E_TOO_BIG) /* another attempt would fail too */
        return fl_driver__fail(d, reason, "%.300s. The move was cancelled%s", why,
                               have_all ? "" : ": run `fencelock placement sync`");
    if (d->has_moved_prefix && d->wait_began_ms != 0)
        return fl_driver__fail(d, reason,
                               "%.300s. The prefixes have moved, but some names that were in use "
                               "are still at their old cluster: run `fencelock placement sync`",
                               why);
    return fl_driver__fail(d, reason,
                           "%.300s. The move was cancelled, and no name has moved: %stry again, "
                           "with the current table (fencelock placement show)",
                           why, have_all ? "" : "run `fencelock placement sync`, then ");
}

/* Adds a `name` line for each name in `used` that the open move would take away. */
static size_t write_stayed(const struct fl_placement *move, const struct fl_buf *used,
                           struct fl_buf *text)
{
    struct names names = names_sorted(used);
    size_t n_written = 0;

    for (size_t i = 0; i < names.n; i++) {
        unsigned home = fl_placement_home(&move->now, names.items[i]);

        if (home == fl_placement_home(&move->next, names.items[i]))
            continue;
        fl_placement_write_name(names.items[i], move->clusters[home].name, text);
        n_written++;
    }
    free(names.items);
    return n_written;
}

/* The version that ends the open move. FL_E_TOO_BIG: too many names are in use. */
static int write_settled(const struct driver *d, const struct fl_placement *move, uint64_t floor,
                         const struct fl_buf *used, struct fl_buf *text)
{
    size_t n_stayed;

    begin_version(move, floor, NULL, text);
    fl_placement_write_prefixes(move, &move->next, false, text);
    n_stayed = write_stayed(move, used, text);
    if (text->len <= SETTLED_BYTES_MAX)
        return FL_OK;
    return fl_driver__fail(
        d, FL_E_TOO_BIG,
        "%zu names are in use and would stay at their old cluster, counting earlier moves. That is "
        "too many: the table has 512 KiB for them, or about 7,500 names of 60 bytes. Long-held "
        "locks cost no writes, so leave them where they are, and move only the busy prefixes",
        n_stayed);
}

/* FL_E_STALE: the cluster has another version by now. */
static int list(const struct driver *d, struct fl_placed_cluster home,
                const struct difference *difference, struct fl_buf *ret_used,
                struct fl_buf *ret_idle, uint64_t *ret_floor)
{
    char why[256] = "it does not answer";
    uint64_t token = 0;
    int r =
        d->ops->list(d->ctx, &home, d->table != NULL ? d->table->version : 0, difference->prefixes,
                     difference->n_prefixes, ret_used, ret_idle, &token, why);

    if (token > *ret_floor)
        *ret_floor = token;
    return fl_driver__result(d, &home, r, why);
}

struct forecast {
    struct fl_buf used;
    struct names idle;
};

static void add_unless_idle(void *ctx, struct fl_str name, unsigned home)
{
    struct forecast *forecast = ctx;

    (void)home;
    if (!names_have(forecast->idle, name))
        fl_buf_put_str(&forecast->used, name);
}

/* Rehearses steps 4 and 5 of the move that `text` would open, so that a move that is too large
 * pauses no name. Step 5 still has the last word: more names may come into use. */
static int check_size(const struct driver *d, const struct fl_buf *text)
{
    struct fl_buf idle = FL_BUF_INIT, settled = FL_BUF_INIT;
    struct forecast forecast = {.used = FL_BUF_INIT};
    struct difference difference;
    struct fl_placement *move;
    uint64_t floor = 0;
    int r = fl_placement_parse(fl_buf_str(text), &move, d->why);

    if (r < 0)
        return r;
    difference = difference_of(move);
    for (unsigned i = 0; i < move->n_clusters && r == FL_OK; i++)
        if ((difference.old_clusters >> i & 1) != 0)
            r = list(d, move->clusters[i], &difference, &forecast.used, &idle, &floor);
    forecast.idle = names_sorted(&idle);
    fl_placement_each_name(&move->now, add_unless_idle, &forecast);
    if (r == FL_OK)
        r = write_settled(d, move, floor, &forecast.used, &settled);
    if (r == FL_E_TOO_BIG)
        r = fl_driver__fail(d, r, "%.300s. The move was cancelled before it paused any name",
                            d->why);
    free(forecast.idle.items);
    free(difference.prefixes);
    free(move);
    fl_buf_deinit(&forecast.used);
    fl_buf_deinit(&idle);
    fl_buf_deinit(&settled);
    return r == FL_E_STALE ? FL_OK : r;
}

/* Step 2. `clusters` NULL: those of the table. */
static int start_move(struct driver *d, uint64_t floor, const struct fl_buf *clusters,
                      const struct fl_placement *next)
{
    struct fl_buf text = FL_BUF_INIT;
    int r;

    FL_ASSERT(!fl_placement_is_moving(d->table));
    begin_version(d->table, floor, clusters, &text);
    fl_placement_write_homes(d->table, &text);
    fl_placement_write_prefixes(next, &next->now, true, &text);
    r = next != d->table ? check_size(d, &text) : FL_OK;
    if (r == FL_OK)
        r = propose(d, &text);
    fl_buf_deinit(&text);
    return r;
}

/* Step 4. */
static int list_old_homes(const struct driver *d, const struct difference *difference,
                          struct fl_buf *ret_used, struct fl_buf *ret_idle, uint64_t *ret_floor)
{
    int r = FL_OK;

    for (unsigned i = 0; i < d->table->n_clusters && r == FL_OK; i++)
        if ((difference->old_clusters >> i & 1) != 0)
            r = list(d, fl_driver__cluster(d, i), difference, ret_used, ret_idle, ret_floor);
    return r;
}

static uint32_t allowed_wait_ms(const struct driver *d)
{
    if (d->has_moved_prefix && d->task->wait_ms < d->task->wait_after_move_ms)
        return d->task->wait_after_move_ms;
    return d->task->wait_ms;
}

static bool has_time(const struct driver *d)
{
    return allowed_wait_ms(d) - d->waited_ms >= POLL_MS && !is_interrupted(d);
}

/* False: the operator's time to wait is used up. */
static bool wait_briefly(struct driver *d)
{
    if (!has_time(d))
        return false;
    d->waited_ms += POLL_MS;
    d->ops->sleep(d->ctx, POLL_MS);
    return true;
}

/* Step 4, for names that stayed. While the move is open they admit no new holder, so even a
 * contended name becomes idle. The first idle name ends the wait, because its clients wait for the
 * move. But each move waits once: among many names, some are always idle. */
static int drain_old_homes(struct driver *d, const struct difference *difference,
                           struct fl_buf *ret_used, struct fl_buf *ret_idle, uint64_t *ret_floor)
{
    int r;

    (void)wait_briefly(d);
    do {
        fl_buf_clear(ret_used);
        r = list_old_homes(d, difference, ret_used, ret_idle, ret_floor);
    } while (r == FL_OK && ret_idle->len == 0 && ret_used->len != 0 && wait_briefly(d));
    return r;
}

/* Steps 3 to 6, for any driver's move. */
static int finish_move(struct driver *d)
{
    struct difference difference = difference_of(d->table);
    struct fl_buf used = FL_BUF_INIT, idle = FL_BUF_INIT, text = FL_BUF_INIT;
    uint64_t floor = 0;
    int r;

    begin_change(d);
    r = fl_driver__copy(d, difference.old_clusters | difference.new_clusters);
    if (r == FL_OK && d->is_waiting && difference.n_prefixes == 0)
        r = drain_old_homes(d, &difference, &used, &idle, &floor);
    else if (r == FL_OK)
        r = list_old_homes(d, &difference, &used, &idle, &floor);
    d->is_waiting = false;
    if (r == FL_OK)
        r = write_settled(d, d->table, floor, &used, &text);
    if (r == FL_OK) {
        r = propose(d, &text);
        if (r == FL_OK)
            r = fl_driver__read_table(d);
        if (r == FL_OK && d->table != NULL) /* before all other requests: idle names wait for it */
            r = fl_driver__copy(d, difference.new_clusters);
    } else if (r != FL_E_STALE && r != FL_E_EXISTS) {
        r = cancel_move(d, r);
    }
    free(difference.prefixes);
    fl_buf_deinit(&used);
    fl_buf_deinit(&idle);
    fl_buf_deinit(&text);
    return r == FL_E_STALE ? FL_OK : r;
}

/* --- The wanted table --- */

/* The clusters of `wanted`, and those that the table still needs. */
static void write_clusters(const struct driver *d, const struct found *found, struct fl_buf *text)
{
    uint32_t needed =
        d->table != NULL ? fl_placement_homes_of_prefix(&d->table->now, FL_STR("")) : 0;

    for (unsigned i = 0; i < d->wanted->n_clusters; i++) {
        struct fl_placed_cluster cluster = found->clusters[i];
        int known = d->table != NULL ? fl_placement_find_name(d->table, cluster.name) : -1;

        fl_placement_write_cluster(&cluster, text);
        if (known >= 0)
            needed &= ~(UINT32_C(1) << known);
    }
    for (unsigned k = 0; d->table != NULL && k < d->table->n_clusters; k++)
        if ((needed >> k & 1) != 0)
            fl_placement_write_cluster(&d->table->clusters[k], text);
}

/* The first version. `home` keeps all names, and the wanted homes are an open move; -1: no move. */
static void write_first(const struct driver *d, const struct found *found, int home,
                        struct fl_buf *text)
{
    fl_placement_write_head(d->task->random, 1, found->token, coordinator(d->wanted)->name, text);
    write_clusters(d, found, text);
    if (home >= 0)
        fl_buf_printf(text, "prefix * %.*s\n", FL_STR_ARGS(found->clusters[home].name));
    fl_placement_write_prefixes(d->wanted, &d->wanted->now, home >= 0, text);
}

static int check_first_protection(const struct driver *d, const struct found *found, int home)
{
    struct fl_buf text = FL_BUF_INIT;
    struct fl_placement *before = NULL;
    int r;

    write_first(d, found, home, &text);
    r = fl_placement_parse(fl_buf_str(&text), &before, d->why);
    if (r == FL_OK)
        r = fl_driver__check_protection(d, before, found);
    free(before);
    fl_buf_deinit(&text);
    return r;
}

/* A cluster that has clients grants every name until it has the table, so names leave it by a move.
 * Also the coordinator: its clients would follow the table to a cluster that lacks the floor. */
static int create_table(struct driver *d)
{
    int first = (int)d->wanted->coordinator, home = -1, r;
    struct fl_buf text = FL_BUF_INIT;
    struct found found;

    if (d->wanted->version != 0)
        return fl_driver__fail(d, FL_E_STALE,
                               "there is no placement table yet: to create the first one, write "
                               "\"version 0\" in your file");
    r = fl_driver__find_clusters(d, &found);
    if (r == FL_OK)
        r = fl_driver__find_first_home(d, &found, &home);
    if (r == FL_OK)
        r = check_first_protection(d, &found, home >= 0 ? home : first);
    if (r < 0)
        return r;
    write_first(d, &found, home, &text);
    if (home >= 0)
        r = check_size(d, &text);
    if (r == FL_OK) {
        begin_change(d);
        r = fl_driver__set(d, &found.clusters[first], &text);
    }
    d->base = 1;
    d->has_moved_prefix = home >= 0;
    fl_buf_deinit(&text);
    return r;
}

/* After an interrupted first `apply`, clusters without the table may have granted more tokens. */
static int raise_first_floor(struct driver *d)
{
    struct fl_buf text = FL_BUF_INIT;
    uint64_t floor = d->table->floor;
    int r;

    FL_ASSERT(d->table->version == 1 && !fl_placement_is_moving(d->table));
    for (unsigned i = 0; i < d->table->n_clusters; i++) {
        struct cluster_state state = {0};

        if (i != d->table->coordinator &&
            fl_driver__get(d, &d->table->clusters[i], &state) == FL_OK && state.table == NULL &&
            state.token > floor)
            floor = state.token;
        free(state.table);
    }
    if (floor == d->table->floor)
        return FL_OK;
    begin_version(d->table, floor, NULL, &text);
    fl_placement_write_homes(d->table, &text);
    r = propose(d, &text);
    fl_buf_deinit(&text);
    return r < 0 ? r : fl_driver__read_table(d);
}

uint64_t fl_placement_checksum(const struct fl_placement *table)
{
    struct fl_buf text = FL_BUF_INIT;
    uint64_t checksum;

    for (unsigned i = 0; i < table->n_clusters; i++)
        fl_placement_write_cluster(&table->clusters[i], &text);
    fl_placement_write_prefixes(table, &table->now, false, &text);
    checksum = fl_hash_siphash((struct fl_hash_key){.k0 = table->id}, text.data, text.len);
    fl_buf_deinit(&text);
    return checksum | 1;
}

/* Whether the versions since the operator read the table have only moved names that stayed. */
static bool has_only_synced(const struct driver *d)
{
    return d->task->wanted != NULL && d->table->version > d->task->wanted->version &&
           fl_placement_checksum(d->table) == d->task->base_checksum;
}

/* Another operator's change must not be undone. A removal of clusters follows the two versions of
 * the move that empties them, which an earlier run may have made. */
static int check_base(const struct driver *d, bool is_move)
{
    if (d->table->version == d->base || (!is_move && d->table->version == d->wanted->version + 2 &&
                                         d->wanted->n_clusters < d->table->n_clusters))
        return FL_OK;
    return fl_driver__fail(d, FL_E_STALE,
                           "the placement table has version %" PRIu64
                           " now: repeat your edit on the current table (fencelock placement show)",
                           d->table->version);
}

/* Step 1. Those clusters may be silent that the wanted table gives other endpoints, or removes
 * while they have no names. */
static int copy_before_change(const struct driver *d)
{
    uint32_t homes = fl_placement_homes_of_prefix(&d->table->now, FL_STR("")), needed = 0;
    int r;

    for (unsigned i = 0; i < d->table->n_clusters; i++) {
        int at = fl_placement_find_name(d->wanted, d->table->clusters[i].name);

        if (at >= 0
                ? fl_str_equal(d->wanted->clusters[at].endpoints, d->table->clusters[i].endpoints)
                : (homes >> i & 1) != 0)
            needed |= UINT32_C(1) << i;
    }
    r = fl_driver__copy(d, ~needed);
    return r == FL_E_EXISTS ? r : fl_driver__copy(d, needed);
}

/* One step towards `wanted`. Sets it to NULL when it is reached, maybe by an earlier driver. */
static int approach(struct driver *d)
{
    struct fl_buf clusters = FL_BUF_INIT, text = FL_BUF_INIT, old_text = FL_BUF_INIT;
    bool is_move = !fl_placement_has_same_prefixes(d->table, d->wanted);
    struct found found;
    int r = fl_driver__find_clusters(d, &found);

    if (r == FL_OK && !fl_str_equal(coordinator(d->wanted)->name, coordinator(d->table)->name))
        r = fl_driver__fail(d, FL_E_INVALID, "the coordinator is %.*s, and cannot be changed",
                            FL_STR_ARGS(coordinator(d->table)->name));
    if (r < 0)
        return r;
    write_clusters(d, &found, &clusters);
    begin_version(d->table, found.token, &clusters, &text);
    fl_placement_write_prefixes(d->wanted, &d->wanted->now, false, &text);
    fl_placement_write_names(d->table, &text);
    begin_version(d->table, found.token, NULL, &old_text);
    fl_placement_write_homes(d->table, &old_text);
    if (fl_str_equal(fl_buf_str(&text), fl_buf_str(&old_text))) {
        d->wanted = NULL;
    } else {
        r = check_base(d, is_move);
        if (r == FL_OK)
            r = fl_driver__check_protection(d, d->table, &found);
        if (r == FL_OK)
            r = copy_before_change(d);
        if (r == FL_OK)
            r = is_move ? start_move(d, found.token, &clusters, d->wanted) : propose(d, &text);
        d->has_moved_prefix |= is_move;
    }
    fl_buf_deinit(&clusters);
    fl_buf_deinit(&text);
    fl_buf_deinit(&old_text);
    return r;
}

/* --- Names that stayed --- */

/* Forgets the names in demand that have moved since they were listed. */
static bool has_names_in_demand(struct driver *d)
{
    struct names names = names_sorted(&d->in_demand);
    struct fl_buf left = FL_BUF_INIT;

    for (size_t i = 0; i < names.n; i++)
        if (fl_placement_has_stayed(d->table, names.items[i]))
            fl_buf_put_str(&left, names.items[i]);
    free(names.items);
    fl_buf_deinit(&d->in_demand);
    d->in_demand = left;
    return left.len != 0;
}

/* Between regions, the requests of a move take far longer than its sleeps, and each released name
 * starts another move. So the wait also ends by the clock, but never while a move is open. An
 * operator who asks to wait gets the whole time for names in demand, which need an open move. */
static void end_overdue_wait(struct driver *d)
{
    uint64_t now_ms = d->ops->wall_ms(d->ctx);

    if (d->wait_began_ms == 0)
        d->wait_began_ms = now_ms;
    if (now_ms >= d->wait_began_ms + allowed_wait_ms(d) &&
        (d->task->wait_ms == 0 || !has_names_in_demand(d)))
        d->waited_ms = allowed_wait_ms(d);
}

/* Starts a move if some are idle, or are in demand and the operator has time. An open move shuts
 * the pools that stayed, so a name with one lasting holder is only watched. */
static int move_stayed(struct driver *d, bool *ret_continues)
{
    struct difference stayed = {.old_clusters = fl_placement_homes_of_names(&d->table->now)};
    struct fl_buf idle = FL_BUF_INIT;
    uint64_t floor = 0;
    int r;

    do {
        r = list_old_homes(d, &stayed, &d->in_demand, &idle, &floor);
        end_overdue_wait(d);
    } while (r == FL_OK && !has_names_in_demand(d) && idle.len == 0 && wait_briefly(d));
    /* Another driver, such as the timer, must not end the wait by making a version. */
    d->is_waiting = r == FL_E_STALE ? wait_briefly(d) : r == FL_OK && has_time(d);
    *ret_continues = d->is_waiting || (r == FL_OK && idle.len != 0 && !is_interrupted(d));
    if (r == FL_OK && *ret_continues)
        r = start_move(d, 0, NULL, d->table);
    fl_buf_deinit(&idle);
    return r == FL_E_STALE ? FL_OK : r;
}

/* Whether the open move only waits for the release of names that stayed. */
static bool is_draining(struct driver *d)
{
    struct difference difference;
    struct fl_buf used = FL_BUF_INIT, idle = FL_BUF_INIT;
    uint64_t floor = 0;
    bool result;

    if (d->table == NULL || !fl_placement_is_moving(d->table))
        return false;
    difference = difference_of(d->table);
    result = difference.n_prefixes == 0 &&
             list_old_homes(d, &difference, &used, &idle, &floor) == FL_OK && idle.len == 0 &&
             used.len != 0;
    free(difference.prefixes);
    fl_buf_deinit(&used);
    fl_buf_deinit(&idle);
    return result;
}

/* Closing such a move lets new holders into a pool, which would then never drain beside a frequent
 * timer. But the move's own driver may be dead, so the patience has a limit. */
static int read_table_after_drain(struct driver *d)
{
    int r = fl_driver__read_table(d);

    for (uint32_t ms = 0; r == FL_OK && ms < d->task->patience_ms && is_draining(d);
         ms += PATIENT_POLL_MS) {
        d->ops->sleep(d->ctx, PATIENT_POLL_MS);
        r = fl_driver__read_table(d);
    }
    return r;
}

/* --- All together --- */

static bool has_unwanted_cluster(const struct driver *d)
{
    return d->task->wanted != NULL && d->task->wanted->n_clusters < d->table->n_clusters;
}

/* One round. Sets *ret_done when nothing is left to do. */
static int advance(struct driver *d, bool *may_move_stayed, bool *ret_done)
{
    bool continues = false;
    int r;

    if (d->table == NULL && d->wanted == NULL) {
        fl_driver__say(d, "There is no placement table: this cluster grants all names.");
        *ret_done = true;
        return FL_OK;
    }
    if (d->table == NULL)
        return create_table(d);
    if (fl_placement_is_moving(d->table))
        return finish_move(d);
    if (has_only_synced(d))
        d->base = d->table->version;
    if (d->wanted != NULL && !is_interrupted(d))
        return approach(d);
    r = d->has_changed ? fl_driver__copy(d, UINT32_MAX) : fl_driver__copy_to_outdated(d);
    if (r == FL_OK && *may_move_stayed && d->table->now.names.n != 0 && !is_interrupted(d)) {
        r = move_stayed(d, &continues);
        *may_move_stayed = d->is_waiting;
        if (continues && d->base == d->table->version + 1 && has_unwanted_cluster(d))
            d->wanted = d->task->wanted; /* it may remove the cluster that these names leave */
    }
    *ret_done = !continues;
    return r;
}

static void name_kept_clusters(const struct driver *d)
{
    uint32_t homes = fl_placement_homes_of_prefix(&d->table->now, FL_STR(""));

    for (unsigned i = 0; i < d->table->n_clusters; i++)
        if (fl_placement_find_name(d->task->wanted, d->table->clusters[i].name) < 0)
            fl_driver__say(d, "Cluster %.*s stays in the table, because %s.",
                           FL_STR_ARGS(d->table->clusters[i].name),
                           (homes >> i & 1) != 0
                               ? "it still has locks in use: keep it running, and remove it once "
                                 "those locks are released"
                               : "your file is outdated: save the output of `fencelock placement "
                                 "show`, delete this cluster's line, and apply that file");
}

static int converge(struct driver *d)
{
    bool may_move_stayed = true, is_done = false;
    int r = read_table_after_drain(d);

    if (r == FL_OK && d->table != NULL && fl_placement_is_moving(d->table)) {
        /* `wanted` does not know the future homes of an open move, and would undo it. */
        if (d->base == d->table->version)
            d->base = UINT64_MAX;
    } else if (r == FL_OK && d->table != NULL && d->table->version == 1) {
        r = raise_first_floor(d);
    }
    for (unsigned round = 0; r == FL_OK && !is_done; round++) {
        uint32_t waited_ms = d->waited_ms;

        if (round == ROUNDS_MAX)
            r = fl_driver__fail(d, FL_E_BUSY,
                                "others keep changing the placement table: try again later");
        else
            r = advance(d, &may_move_stayed, &is_done);
        if (r == FL_OK && !is_done)
            r = fl_driver__read_table(d);
        if (d->waited_ms != waited_ms) /* the time to wait limits these rounds */
            round = 0;
    }
    if (r == FL_OK && d->table != NULL && d->task->wanted != NULL && d->wanted == NULL)
        name_kept_clusters(d);
    return r;
}

int fl_placement_drive(const struct fl_placement_ops *ops, void *ctx,
                       const struct fl_placement_task *task, char *why)
{
    const struct fl_placement *wanted = task->wanted;
    struct driver d = {.ops = ops,
                       .ctx = ctx,
                       .task = task,
                       .endpoints =
                           wanted != NULL ? coordinator(wanted)->endpoints : task->endpoints,
                       .wanted = wanted,
                       .base = wanted != NULL ? wanted->version : 0,
                       .in_demand = FL_BUF_INIT,
                       .why = why};
    int r;

    if (task->n_replacements != 0)
        r = fl_driver__replace(&d, task->replacements, task->n_replacements);
    else if (wanted != NULL && fl_driver__wants_restored(&d))
        r = fl_driver__replace(&d, wanted->clusters, wanted->n_clusters);
    else
        r = converge(&d);
    free(d.table);
    fl_buf_deinit(&d.text);
    fl_buf_deinit(&d.in_demand);
    return r;
}
