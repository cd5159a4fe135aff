/* Moves between three clusters, while clients lock, and drivers, links and clusters fail. Each
 * cluster is one state machine; consensus makes it one. Random, and repeatable from the seed:
 *
 *     SEEDS=100000 build/tests/unit/test_placement_sim
 *     SEED=4711 TRACE=1 build/tests/unit/test_placement_sim
 *
 * The operator errs: any command at any time, twice, interrupted, with a wrong address, after the
 * restore of any older backup. But the operator vouches for nothing that is false.
 *
 * Checked after each event: one holder for each name, over all clusters (P1); a hold ends only by
 * its session (P2); the tokens of a name rise (P3); a version has one content, and versions of a
 * cluster rise (P4); a request that was refused with WRONG_HOME is never granted (P7). At the end
 * of each run: once all clusters answer, `replace` and `sync` make every name grantable (P5). */
#include "seeded.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/error.h"
#include "base/random.h"
#include "core/machine.h"
#include "identity/token_line.h"
#include "placement/driver.h"

#include "../model/placed_names.h"
#include "../model/reload.h"

#define PLACED       3 /* clusters of a table */
#define CLUSTERS     4 /* and a spare one */
#define BACKUPS      2
#define CLIENTS      3
#define TTL_MS       1000
#define NAMES        6
#define STEPS        60
#define VERSIONS_MAX 400
#define LATE_MAX     16
#define REQUESTS_MAX 4096

static const uint64_t key[2] = {7, 9};
static const char *const names[NAMES] = {"a", "job/1", "job/2", "job/x/1", "job/x/2", "us"};
static const char *const prefixes[] = {"*", "job/", "job/x/", "us"};

struct cluster {
    struct fl_machine *m;
    struct fl_machine *backups[BACKUPS]; /* earlier states; NULL: none */
    uint64_t instance;
    char address[8];
    uint64_t index, version, now_ms;
    struct fl_session_id sessions[CLIENTS];
    bool is_cut_off, lacks_leader;
    enum fl_answer answer; /* of the last command */
    fl_token token;
};

struct request {
    unsigned cluster, client, name;
    struct fl_session_id session;
    uint64_t id;
    bool is_refused; /* with WRONG_HOME */
};

struct world {
    struct fl_random random;
    uint64_t seed, next_id, wall_ms;
    unsigned coordinator;
    uint64_t first_used; /* the cluster that has clients before it has a table */
    bool is_founded;     /* all clusters have had the table */
    struct cluster clusters[CLUSTERS];
    struct hold {
        unsigned cluster; /* 1 + its index; 0: not held */
        unsigned client;
        fl_token token;
    } holds[NAMES];
    fl_token highest[NAMES];
    uint64_t trusted_until_ms[NAMES]; /* by a holder whose cluster is lost */
    struct version {
        uint64_t number;
        struct fl_buf text; /* owned */
    } versions[VERSIONS_MAX];
    size_t n_versions;
    struct late { /* a message that arrives later */
        unsigned cluster;
        struct fl_buf table; /* owned; empty: unused */
    } late[LATE_MAX];
    struct request requests[REQUESTS_MAX];
    size_t n_requests;
    unsigned depth;    /* drivers that run, each within a request of the other */
    unsigned n_paused; /* requests while no cluster granted "us" */
    bool is_quiet;     /* nothing fails */
    bool is_restoring; /* what happens is no answer to anybody */
    bool is_tracing;
};

static struct fl_str text_of(const struct fl_buf *buf)
{
    return (struct fl_str){(const char *)buf->data, buf->len};
}

/* At most once in an expression: compilers evaluate operands in different orders. */
static unsigned below(struct world *w, unsigned n)
{
    return (unsigned)fl_random_between(&w->random, 0, n - 1);
}

static void trace(const struct world *w, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
static void trace(const struct world *w, const char *format, ...)
{
    va_list args;

    if (!w->is_tracing)
        return;
    va_start(args, format);
    vfprintf(stderr, format, args);
    va_end(args);
    fputc('\n', stderr);
}

static void broken(const struct world *w, const char *what)
{
    fail_msg("seed %llu: %s", (unsigned long long)w->seed, what);
}

/* --- Clusters --- */

struct applying {
    struct world *w;
    unsigned cluster;
};

static unsigned index_of(struct fl_str name)
{
    unsigned i = 0;

    while (!fl_str_equal(name, fl_str_from(names[i])))
        i++;
    return i;
}

static void check_grant(struct world *w, unsigned cluster, const struct fl_effect *effect)
{
    unsigned name = index_of(effect->name);
    struct hold *hold = &w->holds[name];

    trace(w, "  %u grants %s with token %llu", cluster, names[name],
          (unsigned long long)effect->token);
    if (hold->cluster != 0)
        broken(w, "P1: two clusters have granted a name");
    if (w->wall_ms < w->trusted_until_ms[name])
        broken(w, "P1: the holder at a lost cluster still trusts its lock");
    if (effect->token <= w->highest[name])
        broken(w, "P3: the tokens of a name do not rise");
    for (size_t i = 0; i < w->n_requests; i++)
        if (w->requests[i].is_refused && w->requests[i].cluster == cluster &&
            w->requests[i].id == effect->request_id)
            broken(w, "P7: a refused request was granted");
    *hold = (struct hold){.cluster = cluster + 1, .token = effect->token};
    w->highest[name] = effect->token;
}

static void observe(void *ctx, const struct fl_effect *effect)
{
    struct applying *applying = ctx;
    struct world *w = applying->w;
    struct cluster *cluster = &w->clusters[applying->cluster];

    if (effect->type == FL_EFF_ANSWER) {
        cluster->answer = effect->answer;
        cluster->token = effect->token;
    } else if (w->is_restoring) {
        return;
    } else if (effect->type == FL_EFF_GRANT) {
        check_grant(w, applying->cluster, effect);
    } else if (effect->type == FL_EFF_HOLD_END) {
        if (effect->cause != FL_CAUSE_RELEASED && effect->cause != FL_CAUSE_EXPIRED)
            broken(w, "P2: a hold has ended by itself");
        w->holds[index_of(effect->name)].cluster = 0;
    }
}

static void check_version(struct world *w, struct cluster *cluster)
{
    const struct fl_placement *table = fl_machine_placement(cluster->m);
    struct fl_str text = fl_machine_placement_text(cluster->m);
    size_t i = 0;

    if (table == NULL)
        return;
    if (table->version < cluster->version)
        broken(w, "P4: the version of a cluster has fallen");
    cluster->version = table->version;
    while (i < w->n_versions && w->versions[i].number != table->version)
        i++;
    if (i < w->n_versions && !fl_str_equal(text, text_of(&w->versions[i].text)))
        broken(w, "P4: a version has two contents");
    if (i < w->n_versions || i == VERSIONS_MAX)
        return;
    w->versions[w->n_versions++].number = table->version;
    fl_buf_put(&w->versions[i].text, text.data, text.len);
}

/* What a node would answer to Describe, and to List with each prefix of a held name. */
static void check_reads(const struct world *w, unsigned at)
{
    const struct fl_machine *m = w->clusters[at].m;
    const struct fl_placement *table = m != NULL ? fl_machine_placement(m) : NULL;

    for (unsigned i = 0; i < NAMES && table != NULL; i++) {
        struct fl_str name = fl_str_from(names[i]);
        bool is_refused;

        if (w->holds[i].cluster == 0 || w->holds[i].cluster == at + 1 ||
            fl_placement_elsewhere(table, w->clusters[at].instance, name, false) != NULL)
            continue;
        is_refused = fl_machine_may_have_left(m, name, false);
        for (size_t len = 0; len <= name.len; len++)
            is_refused &= fl_machine_may_have_left(m, (struct fl_str){name.data, len}, true);
        if (!is_refused)
            broken(w, "P9: a cluster calls a name free that another has granted");
    }
}

static enum fl_answer apply(struct world *w, unsigned at, const struct fl_command *command)
{
    struct cluster *cluster = &w->clusters[at];
    struct applying applying = {w, at};
    struct fl_buf entry = FL_BUF_INIT;
    char why[256] = "";

    cluster->now_ms += below(w, 200);
    w->wall_ms++;
    fl_batch_begin(&entry, w->seed % 4 == 0 ? 1 : fl_format_level, cluster->now_ms);
    fl_batch_add(&entry, command);
    if (fl_machine_apply(cluster->m, ++cluster->index, 1, entry.data, entry.len, observe,
                         &applying) != FL_OK)
        broken(w, "a command is malformed");
    fl_buf_deinit(&entry);
    if (fl_machine_check(cluster->m, why, sizeof why) != FL_OK)
        broken(w, why);
    check_version(w, cluster);
    for (unsigned i = 0; i < CLUSTERS; i++)
        check_reads(w, i);
    return cluster->answer;
}

static void open_session(struct world *w, unsigned at, unsigned client)
{
    struct cluster *cluster = &w->clusters[at];

    cluster->sessions[client] = (struct fl_session_id){1 + client, ++w->next_id};
    apply(w, at,
          &(struct fl_command){.type = FL_CMD_OPEN_SESSION,
                               .session = cluster->sessions[client],
                               .client = FL_STR("worker"),
                               .ttl_ms = TTL_MS,
                               .lock_delay_ms = below(w, 2) * 500});
}

/* --- Clients --- */

static void acquire(struct world *w, struct request *request)
{
    enum fl_answer answer =
        apply(w, request->cluster,
              &(struct fl_command){.type = FL_CMD_ACQUIRE,
                                   .session = request->session,
                                   .request_id = request->id,
                                   .name = fl_str_from(names[request->name]),
                                   .mode = FL_MODE_EXCLUSIVE,
                                   .wait_ms = (uint32_t)(request->id % 2) * 3000});

    trace(w, "%u asks %u for %s: %u", request->client, request->cluster, names[request->name],
          answer);
    request->is_refused = request->is_refused || answer == FL_ANS_WRONG_HOME;
}

static void release(struct world *w, unsigned name)
{
    const struct hold *hold = &w->holds[name];

    for (unsigned client = 0; hold->cluster != 0 && client < CLIENTS; client++) {
        unsigned at = hold->cluster - 1;

        apply(w, at,
              &(struct fl_command){.type = FL_CMD_RELEASE,
                                   .session = w->clusters[at].sessions[client],
                                   .name = fl_str_from(names[name]),
                                   .token = hold->token});
    }
}

static void note_session(void *ctx, const struct fl_session_info *info)
{
    *(struct fl_session_id *)ctx = info->id;
}

/* Also sessions that a backup contains. */
static void expire_all(struct world *w, unsigned at)
{
    struct fl_session_id id;

    do {
        id = (struct fl_session_id){0, 0};
        fl_machine_each_session(w->clusters[at].m, note_session, &id);
        if (id.high != 0)
            apply(w, at,
                  &(struct fl_command){.type = FL_CMD_EXPIRE_SESSION, .session = id, .term = 1});
    } while (id.high != 0);
}

static void expire(struct world *w, unsigned at, unsigned client)
{
    apply(w, at,
          &(struct fl_command){.type = FL_CMD_EXPIRE_SESSION,
                               .session = w->clusters[at].sessions[client],
                               .term = 1});
    open_session(w, at, client);
}

static void restart(struct world *w, unsigned at)
{
    struct fl_machine *loaded = reload(w->clusters[at].m, key);

    if (loaded == NULL)
        broken(w, "a snapshot cannot be loaded");
    fl_machine_free(w->clusters[at].m);
    w->clusters[at].m = loaded;
}

static void deliver_late(struct world *w)
{
    struct late *late = &w->late[below(w, LATE_MAX)];

    if (late->table.len == 0)
        return;
    trace(w, "a late table arrives at %u", late->cluster);
    apply(w, late->cluster,
          &(struct fl_command){.type = FL_CMD_SET_PLACEMENT,
                               .instance = w->clusters[late->cluster].instance,
                               .placement = text_of(&late->table)});
    fl_buf_clear(&late->table);
}

static void new_request(struct world *w, unsigned at, unsigned name)
{
    unsigned client = below(w, CLIENTS);

    /* A new cluster gets its table before its first client. */
    if (w->n_requests == REQUESTS_MAX || (fl_machine_placement(w->clusters[at].m) == NULL &&
                                          w->clusters[at].instance != w->first_used))
        return;
    w->requests[w->n_requests] = (struct request){.cluster = at,
                                                  .client = client,
                                                  .name = name,
                                                  .session = w->clusters[at].sessions[client],
                                                  .id = ++w->next_id};
    acquire(w, &w->requests[w->n_requests++]);
}

static void back_up(struct world *w, unsigned at)
{
    struct fl_machine **backup = &w->clusters[at].backups[below(w, BACKUPS)];

    fl_machine_free(*backup);
    *backup = reload(w->clusters[at].m, key);
}

/* The clusters that are in their own table. */
static uint32_t members(const struct world *w)
{
    uint32_t mask = 0;

    for (unsigned at = 0; at < CLUSTERS; at++) {
        const struct fl_placement *table = fl_machine_placement(w->clusters[at].m);

        if (table != NULL && fl_placement_find(table, w->clusters[at].instance) >= 0)
            mask |= 1u << at;
    }
    return mask;
}

/* All its nodes are lost. The operator at once restores a
 * backup as fl_restore_state() does, or starts an empty cluster, at the old address or a new one.
 */
static void lose(struct world *w, unsigned at)
{
    struct cluster *cluster = &w->clusters[at];
    const struct cluster *source = below(w, 4) != 0 ? cluster : &w->clusters[below(w, CLUSTERS)];
    struct fl_machine *backup = source->backups[below(w, BACKUPS)];
    struct fl_str text;

    w->is_founded |= __builtin_popcount(members(w)) == PLACED;
    if (!w->is_founded || (members(w) & ~(1u << at)) == 0)
        return;
    trace(w, "cluster %u is lost", at);
    for (unsigned name = 0; name < NAMES; name++)
        if (w->holds[name].cluster == at + 1) {
            w->holds[name].cluster = 0;
            w->trusted_until_ms[name] = w->wall_ms + TTL_MS;
        }
    fl_machine_free(cluster->m);
    cluster->m = backup != NULL ? reload(backup, key) : fl_machine_new(key);
    cluster->index = fl_machine_index(cluster->m) + 1000000;
    cluster->version = 0;
    cluster->address[3] = (char)('1' + below(w, 2));
    cluster->instance = ++w->next_id;
    w->is_restoring = true;
    expire_all(w, at);
    w->is_restoring = false;
    if (backup != NULL)
        apply(w, at,
              &(struct fl_command){.type = FL_CMD_RAISE_TOKEN, .token = fl_token_line(w->wall_ms)});
    text = fl_machine_placement_text(cluster->m);
    if (text.len != 0)
        apply(w, at,
              &(struct fl_command){
                  .type = FL_CMD_SET_PLACEMENT, .instance = UINT64_MAX, .placement = text});
    for (unsigned client = 0; client < CLIENTS; client++)
        open_session(w, at, client);
}

static void drive(struct world *w);
static void replace(struct world *w);

/* Something that happens anywhere, at any time. */
static void event(struct world *w)
{
    unsigned drawn;

    switch (below(w, 16)) {
    case 0:
        drawn = below(w, CLIENTS);
        expire(w, below(w, CLUSTERS), drawn);
        break;
    case 1:
        restart(w, below(w, CLUSTERS));
        break;
    case 2:
        drawn = below(w, 10);
        w->clusters[below(w, CLUSTERS)].is_cut_off = drawn == 0;
        drawn = below(w, 10);
        w->clusters[below(w, CLUSTERS)].lacks_leader = drawn == 0;
        break;
    case 3:
        deliver_late(w);
        break;
    case 4: /* a late copy */
        if (w->n_requests != 0)
            acquire(w, &w->requests[below(w, (unsigned)w->n_requests)]);
        break;
    case 5:
        if (w->depth < 2)
            drive(w);
        break;
    case 6:
        if (below(w, 2) == 0)
            back_up(w, below(w, CLUSTERS));
        else if (below(w, 10) == 0)
            lose(w, below(w, CLUSTERS));
        else if (w->depth < 2)
            replace(w);
        break;
    case 7:
    case 8:
    case 9:
        release(w, below(w, NAMES));
        break;
    default:
        drawn = below(w, NAMES);
        new_request(w, below(w, CLUSTERS), drawn);
    }
}

/* --- The driver's requests --- */

struct driving {
    struct world *w;
    bool is_dead;
    struct fl_greeting greetings[2];
    const struct fl_placement *rival; /* the table of another operator, who is faster */
    void (*before_second_set)(struct world *w);
    unsigned n_sets;
};

static void apply_rival(struct driving *driving);

#define ADDRESS_LEN 4u

static size_t count_addresses(struct fl_str endpoints)
{
    return (endpoints.len + 1) / (ADDRESS_LEN + 1);
}

static struct fl_str address_at(struct fl_str endpoints, size_t i)
{
    return (struct fl_str){endpoints.data + i * (ADDRESS_LEN + 1), ADDRESS_LEN};
}

/* NULL: the port is closed. */
static const struct cluster *listener(const struct world *w, struct fl_str address)
{
    const struct cluster *cluster = &w->clusters[address.data[1] - '0'];

    return fl_str_equal(address, fl_str_from(cluster->address)) ? cluster : NULL;
}

static bool is_paused(const struct world *w, struct fl_str name)
{
    for (unsigned at = 0; at < PLACED; at++) {
        const struct fl_machine *m = w->clusters[at].m;

        if (!fl_machine_is_elsewhere(m, name) && !fl_machine_would_leave(m, name))
            return false;
    }
    return true;
}

/* Events before each request. True: it fails. */
static bool fails(struct driving *driving)
{
    struct world *w = driving->w;

    w->n_paused += is_paused(w, FL_STR("us"));
    if (w->is_quiet)
        return false;
    for (unsigned n = below(w, 4); n != 0; n--)
        event(w);
    if (below(w, 60) == 0) {
        driving->is_dead = true;
        trace(w, "a driver dies");
    }
    return driving->is_dead || below(w, 60) == 0;
}

/* Picks one of the addresses. *ret_at is also set if the request may arrive later. */
static int reach(struct driving *driving, const struct fl_placed_cluster *cluster, unsigned *ret_at)
{
    struct world *w = driving->w;
    bool has_failed = fails(driving);
    size_t n = count_addresses(cluster->endpoints), first = below(w, 2);
    int r = FL_E_UNREACHABLE;

    for (size_t i = 0; i < n; i++) {
        const struct cluster *found = listener(w, address_at(cluster->endpoints, (first + i) % n));

        if (found == NULL)
            continue;
        if (cluster->instance == 0 || cluster->instance == found->instance) {
            *ret_at = (unsigned)(found - w->clusters);
            return has_failed || (!w->is_quiet && (found->is_cut_off || found->lacks_leader))
                       ? FL_E_UNREACHABLE
                       : FL_OK;
        }
        r = FL_E_WRONG_PEER;
    }
    return r;
}

static int get(void *ctx, const struct fl_placed_cluster *cluster,
               struct fl_placement_copy *ret_copy, char *why)
{
    struct driving *driving = ctx;
    unsigned at = CLUSTERS;
    int r = reach(driving, cluster, &at);
    struct fl_str text;

    (void)why;
    if (r < 0)
        return r;
    text = fl_machine_placement_text(driving->w->clusters[at].m);
    fl_buf_put(&ret_copy->table, text.data, text.len);
    ret_copy->instance = driving->w->clusters[at].instance;
    ret_copy->token = fl_machine_token(driving->w->clusters[at].m);
    ret_copy->version_min = fl_machine_placement_min(driving->w->clusters[at].m);
    return FL_OK;
}

static int set(void *ctx, const struct fl_placed_cluster *cluster, struct fl_str table, char *why)
{
    struct driving *driving = ctx;
    struct world *w = driving->w;
    unsigned at = CLUSTERS;
    int r = reach(driving, cluster, &at);
    enum fl_answer answer;

    (void)why;
    apply_rival(driving);
    if (++driving->n_sets == 2 && driving->before_second_set != NULL)
        driving->before_second_set(w);
    if (r < 0) {
        struct late *late = &w->late[below(w, LATE_MAX)];

        if (at != CLUSTERS && !driving->is_dead && late->table.len == 0) {
            late->cluster = at;
            fl_buf_put(&late->table, table.data, table.len);
        }
        return r;
    }
    answer = apply(w, at,
                   &(struct fl_command){.type = FL_CMD_SET_PLACEMENT,
                                        .instance = w->clusters[at].instance,
                                        .placement = table});
    trace(w, "%u gets a table: %u\n%.*s", at, answer, FL_STR_ARGS(table));
    if (!w->is_quiet && below(w, 20) == 0)
        return FL_E_UNREACHABLE; /* the answer is lost */
    return answer == FL_ANS_OK              ? FL_OK
           : answer == FL_ANS_OLD_PLACEMENT ? FL_E_STALE
                                            : FL_E_CONFLICT;
}

static int list(void *ctx, const struct fl_placed_cluster *cluster, uint64_t version,
                const struct fl_str *under, size_t n, struct fl_buf *ret_used,
                struct fl_buf *ret_idle, uint64_t *ret_token, char *why)
{
    struct driving *driving = ctx;
    unsigned at = CLUSTERS;
    int r = reach(driving, cluster, &at);
    const struct fl_machine *m;

    (void)why;
    if (r < 0)
        return r;
    m = driving->w->clusters[at].m;
    for (size_t i = 1; i < n; i++)
        if (fl_str_compare(under[i - 1], under[i]) >= 0 ||
            fl_str_has_prefix(under[i], under[i - 1]))
            broken(driving->w, "the prefixes are not sorted, or one is within another");
    *ret_token = fl_machine_token(m);
    return placed_names_list(m, version, under, n, ret_used, ret_idle);
}

static void say(void *ctx, const char *text)
{
    const struct driving *driving = ctx;

    trace(driving->w, "%s", text);
}

static int seal(void *ctx, const struct fl_placed_cluster *cluster, uint64_t version, char *why)
{
    struct driving *driving = ctx;
    unsigned at = CLUSTERS;
    int r = reach(driving, cluster, &at);

    (void)why;
    if (r < 0)
        return r;
    apply(driving->w, at, &(struct fl_command){.type = FL_CMD_SET_PLACEMENT, .serial = version});
    return FL_OK;
}

static int protection(void *ctx, const struct fl_placed_cluster *cluster, struct fl_str prefix,
                      struct fl_protection *ret_protection, char *why)
{
    (void)ctx, (void)cluster, (void)prefix, (void)why;
    snprintf(ret_protection->rules, sizeof ret_protection->rules, "none");
    return FL_OK;
}

static size_t greet(void *ctx, struct fl_str endpoints, const struct fl_greeting **ret_greetings)
{
    struct driving *driving = ctx;

    for (size_t i = 0; i < count_addresses(endpoints); i++) {
        const struct cluster *found = listener(driving->w, address_at(endpoints, i));
        bool is_silent = !driving->w->is_quiet &&
                         (below(driving->w, 10) == 0 || (found != NULL && found->is_cut_off));

        driving->greetings[i] = (struct fl_greeting){
            address_at(endpoints, i), found != NULL && !is_silent ? found->instance : 0, is_silent};
    }
    *ret_greetings = driving->greetings;
    return count_addresses(endpoints);
}

static uint64_t wall_ms(void *ctx)
{
    return ++((struct driving *)ctx)->w->wall_ms;
}

static void sleep_ms(void *ctx, uint32_t ms)
{
    struct world *w = ((struct driving *)ctx)->w;

    w->wall_ms += ms;
    release(w, below(w, NAMES));
}

static const struct fl_placement_ops ops = {get,   set,     seal,     list, protection,
                                            greet, wall_ms, sleep_ms, say};

/* --- The operator --- */

static int command(struct world *w, struct fl_placement_task task, char *why)
{
    struct driving driving = {.w = w};
    int r;

    task.random = fl_random_u64(&w->random);
    trace(w, "driver %u starts at %.*s", ++w->depth, FL_STR_ARGS(task.endpoints));
    for (unsigned i = 0; i < task.n_replacements; i++)
        trace(w, "  replace %.*s %.*s", FL_STR_ARGS(task.replacements[i].name),
              FL_STR_ARGS(task.replacements[i].endpoints));
    r = fl_placement_drive(&ops, &driving, &task, why);
    trace(w, "driver %u ends: %d %s", w->depth--, r, r < 0 ? why : "");
    return r;
}

static void must(struct world *w, struct fl_placement_task task)
{
    char why[FL_PLACEMENT_WHY_BYTES] = "";

    if (command(w, task, why) != FL_OK)
        broken(w, why);
}

static void apply_rival(struct driving *driving)
{
    const struct fl_placement *rival = driving->rival;

    driving->rival = NULL;
    if (rival != NULL)
        must(driving->w, (struct fl_placement_task){.wanted = rival});
}

/* A random table, based on the one that some cluster has. One line may have a wrong address. */
static struct fl_placement *some_table(struct world *w)
{
    const struct fl_placement *base = fl_machine_placement(w->clusters[below(w, PLACED)].m);
    unsigned mistyped = w->is_quiet ? PLACED : below(w, 4 * PLACED);
    struct fl_placement *wanted = NULL;
    char text[1024], why[256];
    int n = snprintf(text, sizeof text, "version %llu\ncoordinator c%u\n",
                     (unsigned long long)(base != NULL ? base->version : 0), w->coordinator);

    for (unsigned i = 0; i < PLACED; i++)
        n += snprintf(text + n, sizeof text - (size_t)n, "cluster c%u %s%s%s\n", i,
                      w->clusters[i].address, i == mistyped ? "," : "",
                      i == mistyped ? w->clusters[below(w, PLACED)].address : "");
    for (unsigned i = 0; i < sizeof prefixes / sizeof *prefixes; i++) {
        if (i != 0 && below(w, 2) != 0)
            continue;
        n += snprintf(text + n, sizeof text - (size_t)n, "prefix %s c%u", prefixes[i],
                      below(w, PLACED));
        if (below(w, 3) == 0) {
            unsigned other = below(w, PLACED);

            n += snprintf(text + n, sizeof text - (size_t)n, "*%u c%u", 1 + below(w, 3), other);
        }
        text[n++] = '\n';
        text[n] = '\0';
    }
    if (fl_placement_parse(fl_str_from(text), &wanted, why) != FL_OK)
        broken(w, why);
    return wanted;
}

static struct fl_str some_address(struct world *w)
{
    return fl_str_from(w->clusters[below(w, CLUSTERS)].address);
}

static const struct cluster *newest(const struct world *w)
{
    const struct cluster *best = w->clusters;

    for (unsigned at = 1; at < CLUSTERS; at++)
        if (w->clusters[at].version > best->version)
            best = &w->clusters[at];
    return best;
}

/* Rises with each table and each seal. 0: an earlier command has left work, or a cluster is lost.
 */
static uint64_t settled_state(const struct world *w)
{
    const struct fl_placement *table = fl_machine_placement(newest(w)->m);
    uint64_t sum = 1;

    if (table != NULL &&
        (fl_placement_is_moving(table) || __builtin_popcount(members(w)) != PLACED))
        return 0;
    for (unsigned at = 0; at < CLUSTERS; at++) {
        const struct cluster *cluster = &w->clusters[at];
        uint64_t version_min = fl_machine_placement_min(cluster->m);

        if (version_min > cluster->version ||
            ((members(w) >> at & 1) != 0 && cluster->version != newest(w)->version))
            return 0;
        sum += cluster->version + version_min;
    }
    return sum;
}

/* Sometimes without failures: an error is then a refusal. */
static void attempt(struct world *w, struct fl_placement_task task)
{
    char why[FL_PLACEMENT_WHY_BYTES] = "";

    do {
        uint64_t before = settled_state(w);

        w->is_quiet = below(w, 4) == 0;
        if (command(w, task, why) < 0 && w->is_quiet && before != 0 && settled_state(w) != before)
            broken(w, "a refused command has changed something");
        w->is_quiet = false;
    } while (below(w, 5) == 0);
}

static void drive(struct world *w)
{
    struct fl_placement *wanted = below(w, 2) == 0 ? some_table(w) : NULL;
    struct fl_placement_task task = {.endpoints = some_address(w), .wanted = wanted};

    task.wait_ms = below(w, 2) * 300;
    attempt(w, task);
    free(wanted);
}

static const struct fl_str cluster_names[PLACED] = {{"c0", 2}, {"c1", 2}, {"c2", 2}};

/* The right arguments of `replace`: the lost clusters, each with one that is in no table, and the
 * coordinator if `repeats`. Returns their number. */
static unsigned plan_replacement(const struct world *w, bool repeats,
                                 struct fl_placed_cluster *ret_clusters)
{
    const struct fl_placement *table = fl_machine_placement(newest(w)->m);
    unsigned n = 0, unused = 0;

    for (unsigned i = 0; table != NULL && i < PLACED; i++) {
        unsigned at = 0;

        while (at < CLUSTERS && w->clusters[at].instance != table->clusters[i].instance)
            at++;
        if (at == CLUSTERS) {
            while (fl_placement_find(table, w->clusters[unused].instance) >= 0)
                unused++;
            at = unused++;
        } else if (!repeats || i != table->coordinator) {
            continue;
        }
        ret_clusters[n++] =
            (struct fl_placed_cluster){cluster_names[i], fl_str_from(w->clusters[at].address)};
    }
    return n;
}

static void replace(struct world *w)
{
    struct fl_placed_cluster clusters[PLACED];
    char typed[PLACED][ADDRESS_LEN]; /* a cluster can get another address meanwhile */
    unsigned n = plan_replacement(w, below(w, 8) == 0, clusters);

    if (n == 0 || below(w, 4) == 0) {
        clusters[0] = (struct fl_placed_cluster){.name = cluster_names[below(w, PLACED)]};
        clusters[0].endpoints = some_address(w);
        n += n == 0;
    }
    for (unsigned i = 0; i < n; i++)
        clusters[i].endpoints.data = memcpy(typed[i], clusters[i].endpoints.data, ADDRESS_LEN);
    attempt(w, (struct fl_placement_task){
                   .endpoints = some_address(w), .replacements = clusters, .n_replacements = n});
}

/* As docs/placement.md says: `replace`, then `sync`. */
static void repair(struct world *w)
{
    struct fl_placed_cluster clusters[PLACED];
    struct fl_placement_task task = {.endpoints = fl_str_from(newest(w)->address),
                                     .replacements = clusters};

    task.n_replacements = plan_replacement(w, true, clusters);
    must(w, task);
    must(w, (struct fl_placement_task){.endpoints = task.endpoints});
}

/* --- Runs --- */

static void world_init(struct world *w, uint64_t seed)
{
    memset(w, 0, sizeof *w);
    w->seed = seed;
    w->wall_ms = UINT64_C(1800000000000);
    w->is_tracing = getenv("TRACE") != NULL;
    fl_random_init(&w->random, seed);
    for (unsigned at = 0; at < CLUSTERS; at++) {
        w->clusters[at].m = fl_machine_new(key);
        w->clusters[at].instance = ++w->next_id;
        snprintf(w->clusters[at].address, sizeof w->clusters[at].address, "c%u:1", at);
        for (unsigned client = 0; client < CLIENTS; client++)
            open_session(w, at, client);
    }
}

static void world_deinit(struct world *w)
{
    for (unsigned at = 0; at < CLUSTERS; at++) {
        fl_machine_free(w->clusters[at].m);
        for (unsigned i = 0; i < BACKUPS; i++)
            fl_machine_free(w->clusters[at].backups[i]);
    }
    for (size_t i = 0; i < w->n_versions; i++)
        fl_buf_deinit(&w->versions[i].text);
    for (unsigned i = 0; i < LATE_MAX; i++)
        fl_buf_deinit(&w->late[i].table);
}

/* P5: every name can be granted, by exactly one cluster. */
static void check_end(struct world *w)
{
    w->is_quiet = true;
    for (unsigned name = 0; name < NAMES; name++)
        release(w, name);
    for (unsigned at = 0; at < CLUSTERS; at++)
        for (unsigned client = 0; client < CLIENTS; client++)
            expire(w, at, client);
    repair(w);
    for (unsigned at = 0; at < CLUSTERS; at++)
        w->clusters[at].now_ms += 5000; /* lock-delays end */
    for (unsigned name = 0; name < NAMES; name++) {
        for (unsigned at = 0; at < CLUSTERS; at++)
            new_request(w, at, name);
        if (w->holds[name].cluster == 0)
            broken(w, "P5: no cluster grants a name");
    }
}

static void run(uint64_t seed)
{
    struct world *w = fl_xalloc(sizeof *w);
    struct fl_placement *first;
    unsigned used;

    world_init(w, seed);
    w->coordinator = below(w, PLACED);
    used = below(w, PLACED);
    w->first_used = w->clusters[used].instance;
    new_request(w, used, below(w, NAMES));
    w->is_quiet = below(w, 2) == 0;
    first = some_table(w);
    for (unsigned i = 0; i < 2; i++) {
        if (w->is_quiet)
            must(w, (struct fl_placement_task){.wanted = first});
        else
            attempt(w, (struct fl_placement_task){.wanted = first});
    }
    free(first);
    w->is_quiet = false;
    for (unsigned i = 0; i < STEPS; i++)
        event(w);
    check_end(w);
    world_deinit(w);
    free(w);
}

TEST(no_name_has_two_holders_while_names_move)
{
    const char *seed = getenv("SEED"), *seeds = getenv("SEEDS");
    uint64_t n = seeds != NULL ? strtoull(seeds, NULL, 10) : 400;

    if (seed != NULL)
        run(strtoull(seed, NULL, 10));
    for (uint64_t i = 1; seed == NULL && i <= n; i++)
        run(i);
}

static int apply_text(struct world *w, const char *text, const struct fl_placement *rival)
{
    struct driving driving = {.w = w, .rival = rival};
    struct fl_placement *table = NULL;
    char why[FL_PLACEMENT_WHY_BYTES] = "";
    int r;

    assert_int_equal(fl_placement_parse(fl_str_from(text), &table, why), FL_OK);
    r = fl_placement_drive(&ops, &driving,
                           &(struct fl_placement_task){.wanted = table, .random = 1}, why);
    free(table);
    return r;
}

#define TABLE "coordinator c0\ncluster c0 c0:1\ncluster c1 c1:1\ncluster c2 c2:1\nprefix * c0\n"

TEST(a_cluster_is_removed_together_with_its_prefix)
{
    struct world *w = fl_xalloc(sizeof *w);

    world_init(w, 1);
    w->is_quiet = true;
    assert_int_equal(apply_text(w, "version 0\n" TABLE "prefix us c2\n", NULL), FL_OK);
    assert_int_equal(
        apply_text(w, "version 1\ncoordinator c0\ncluster c0 c0:1\nprefix * c0\n", NULL), FL_OK);
    assert_int_equal(fl_machine_placement(w->clusters[0].m)->n_clusters, 1);
    assert_false(fl_placement_is_moving(fl_machine_placement(w->clusters[2].m)));
    world_deinit(w);
    free(w);
}

TEST(the_slower_of_two_operators_changes_nothing)
{
    struct world *w = fl_xalloc(sizeof *w);
    struct fl_placement *rival = NULL;
    const struct fl_placement *table;
    char why[256];

    world_init(w, 1);
    w->is_quiet = true;
    assert_int_equal(apply_text(w, "version 0\n" TABLE, NULL), FL_OK);
    assert_int_equal(fl_placement_parse(FL_STR("version 1\n" TABLE "prefix us c2\n"), &rival, why),
                     FL_OK);
    assert_int_equal(apply_text(w, "version 1\n" TABLE "prefix job/ c1\n", rival), FL_E_STALE);
    table = fl_machine_placement(w->clusters[0].m);
    assert_int_equal(fl_placement_home(&table->now, FL_STR("us")), 2);
    assert_int_equal(fl_placement_home(&table->now, FL_STR("job/1")), 0);
    free(rival);
    world_deinit(w);
    free(w);
}

/* Regions are far from each other: each request prolongs the pause. */
TEST(idle_names_wait_for_six_requests_of_a_move)
{
    struct world *w = fl_xalloc(sizeof *w);

    world_init(w, 1);
    w->is_quiet = true;
    assert_int_equal(apply_text(w, "version 0\n" TABLE, NULL), FL_OK);
    assert_int_equal(apply_text(w, "version 1\n" TABLE "prefix us c2\n", NULL), FL_OK);
    assert_int_equal(w->n_paused, 6);
    world_deinit(w);
    free(w);
}

/* The next version of the table, with more lines. */
static const char *next_version(const struct fl_placement *table, const char *more)
{
    static char text[2048];
    struct fl_buf buf = FL_BUF_INIT;

    fl_placement_write_head(table->id, table->version + 1, table->floor, FL_STR("c0"), &buf);
    for (unsigned i = 0; i < table->n_clusters; i++)
        fl_placement_write_cluster(&table->clusters[i], &buf);
    fl_placement_write_prefixes(table, &table->now, false, &buf);
    snprintf(text, sizeof text, "%.*s%s", (int)buf.len, (const char *)buf.data, more);
    fl_buf_deinit(&buf);
    return text;
}

/* `job/` is on its way when the second operator reads the table. */
TEST(a_change_does_not_undo_an_open_move)
{
    struct world *w = fl_xalloc(sizeof *w);
    const struct fl_placement *table;

    world_init(w, 1);
    w->is_quiet = true;
    assert_int_equal(apply_text(w, "version 0\n" TABLE, NULL), FL_OK);
    table = fl_machine_placement(w->clusters[0].m);
    assert_int_equal(
        apply(w, 0,
              &(struct fl_command){.type = FL_CMD_SET_PLACEMENT,
                                   .instance = w->clusters[0].instance,
                                   .placement = fl_str_from(next_version(
                                       table, "next prefix * c0\nnext prefix job/ c1\n"))}),
        FL_ANS_OK);
    assert_int_equal(apply_text(w, "version 2\n" TABLE "prefix us c2\n", NULL), FL_E_STALE);
    table = fl_machine_placement(w->clusters[0].m);
    assert_int_equal(fl_placement_home(&table->now, FL_STR("job/1")), 1);
    world_deinit(w);
    free(w);
}

/* Also when the coordinator itself waits for the replacement. */
TEST(a_move_that_an_interrupted_replacement_blocks_can_be_completed)
{
    struct world *w = fl_xalloc(sizeof *w);
    struct driving driving = {.w = w};
    struct fl_buf text = FL_BUF_INIT;
    const struct fl_placement *table;
    char why[FL_PLACEMENT_WHY_BYTES] = "";

    world_init(w, 1);
    w->is_quiet = true;
    assert_int_equal(apply_text(w, "version 0\n" TABLE, NULL), FL_OK);
    table = fl_machine_placement(w->clusters[0].m);
    fl_placement_write_head(table->id, 2, 0, FL_STR("c0"), &text);
    for (unsigned i = 0; i < table->n_clusters; i++)
        fl_placement_write_cluster(&table->clusters[i], &text);
    fl_buf_printf(&text, "prefix * c0\nnext prefix * c1\n");
    assert_int_equal(apply(w, 0,
                           &(struct fl_command){.type = FL_CMD_SET_PLACEMENT,
                                                .instance = w->clusters[0].instance,
                                                .placement = text_of(&text)}),
                     FL_ANS_OK);
    apply(w, 0, &(struct fl_command){.type = FL_CMD_SET_PLACEMENT, .serial = 100});
    assert_int_equal(fl_placement_drive(&ops, &driving,
                                        &(struct fl_placement_task){.endpoints = FL_STR("c0:1")},
                                        why),
                     FL_E_CONFLICT);
    assert_non_null(strstr(why, "`fencelock placement replace c0 c0:1` was interrupted"));
    repair(w); /* as the message says */
    assert_false(fl_placement_is_moving(fl_machine_placement(w->clusters[0].m)));
    fl_buf_deinit(&text);
    world_deinit(w);
    free(w);
}

/* `fencelock placement show` has `name` lines then. */
static void lose_and_replace_coordinator(struct world *w)
{
    lose(w, 0);
    repair(w);
}

TEST(no_cluster_is_entered_behind_the_back_of_a_new_coordinator)
{
    const struct fl_placed_cluster spare = {cluster_names[1], FL_STR("c3:1")};
    const struct fl_placement_task task = {
        .endpoints = FL_STR("c0:1"), .replacements = &spare, .n_replacements = 1};
    struct world *w = fl_xalloc(sizeof *w);
    struct driving driving = {.w = w, .before_second_set = lose_and_replace_coordinator};
    char why[FL_PLACEMENT_WHY_BYTES] = "";

    world_init(w, 1);
    w->is_quiet = true;
    assert_int_equal(apply_text(w,
                                "version 0\ncoordinator c0\ncluster c0 c0:1\ncluster c1 "
                                "c1:1\ncluster c2 c2:1\nprefix * c1\n",
                                NULL),
                     FL_OK);
    lose(w, 1);
    assert_int_equal(fl_placement_drive(&ops, &driving, &task, why), FL_E_EXISTS);
    assert_null(fl_machine_placement(w->clusters[3].m));
    world_deinit(w);
    free(w);
}

TEST(a_table_with_names_that_stayed_can_be_changed)
{
    struct world *w = fl_xalloc(sizeof *w);
    struct fl_buf text = FL_BUF_INIT;
    const struct fl_placement *table;

    world_init(w, 1);
    w->is_quiet = true;
    assert_int_equal(apply_text(w, "version 0\n" TABLE, NULL), FL_OK);
    new_request(w, 0, index_of(FL_STR("job/1")));
    assert_int_equal(apply_text(w, "version 1\n" TABLE "prefix job/ c1\n", NULL), FL_OK);
    table = fl_machine_placement(w->clusters[0].m);
    assert_int_equal(table->now.names.n, 1);
    fl_placement_write_changed(table, FL_STR("us"), FL_STR("c2"), &text);
    fl_buf_put_u8(&text, 0);
    assert_int_equal(apply_text(w, (const char *)text.data, NULL), FL_OK);
    table = fl_machine_placement(w->clusters[0].m);
    assert_int_equal(table->now.names.n, 1);
    assert_int_equal(fl_placement_home(&table->now, FL_STR("us")), 2);
    fl_buf_deinit(&text);
    world_deinit(w);
    free(w);
}

SEEDED_BUGS(FL_BUG_PLACEMENT_FLOOR_IGNORED, FL_BUG_PLACEMENT_GRANTS_WHILE_MOVING,
            FL_BUG_PLACEMENT_LIST_BEFORE_COPY, FL_BUG_PLACEMENT_REPLACE_WITHOUT_SEAL,
            FL_BUG_PLACEMENT_USED_NAMES_MOVE, FL_BUG_PLACEMENT_TRUSTS_ADDRESS,
            FL_BUG_PLACEMENT_FIRST_APPLY_BLIND, FL_BUG_PLACEMENT_ERROR_MEANS_LOST,
            FL_BUG_PLACEMENT_READS_WHILE_MOVING)
