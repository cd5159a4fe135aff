/* Every order in which one name can move between three clusters: clients lock it, two drivers run
 * at once, each of their requests can fail, tables arrive late or again, and a cluster is lost and
 * replaced. c0 is the coordinator.
 *
 * The real state machine decides what a cluster accepts, and the real driver what it sends next.
 * Each does so only once for each state of its own: a state of the world is a few numbers that
 * refer to states of clusters and drivers. A driver is stored as the answers that it got, and runs
 * again from its start to find its next request.
 *
 * A driver is followed for one round, from reading the coordinator's table to changing it. Its next
 * round is the same as the first round of another driver, which can start at any time.
 *
 * The bounds are in meson.build: VERSIONS of the table; GRANTS of the name; tables that can arrive
 * LATE, any number of times; clusters that are LOST; REPLACEMENTS that are begun. */
#include "world.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "../model/placed_names.h"
#include "../model/reload.h"
#include "arena.h"
#include "base/alloc.h"
#include "base/assert.h"
#include "base/error.h"
#include "base/hash.h"
#include "base/map.h"
#include "core/internal.h"
#include "placement/moves/driver.h"

#define CLUSTERS     3u
#define DRIVERS      2u
#define REQUESTS_MAX 64u /* of a driver in one round */
/* Clients use only the first one. The other one has the same home by its prefix. */
#define NAME      FL_STR("a")
#define IDLE_NAME FL_STR("b")

const struct world_plan world_plan = {.states_max = STATES,
                                      .bug_states_max = STATES,
                                      .is_finite = true,
                                      .first_bug = FL_BUG_PLACEMENT_FLOOR_IGNORED,
                                      .last_bug = FL_BUG_PLACEMENT_USED_NAMES_MOVE};

static char fault[256]; /* ""; nothing is broken */

static void broken(const char *what)
{
    if (fault[0] == '\0')
        snprintf(fault, sizeof fault, "%s", what);
}

/* --- What is computed once --- */

enum kind { TABLE, CLUSTER, STEP, DRIVER, SETTLED };
#define WORDS 8

struct memo {
    uint64_t words[WORDS]; /* the key; the first is an enum kind */
    uint32_t number;       /* 0: new */
    int answer;
};
static struct fl_map memos;

static bool has_words(const void *value, const void *words)
{
    return memcmp(((const struct memo *)value)->words, words, WORDS * sizeof(uint64_t)) == 0;
}

static uint64_t hash_words(const uint64_t *words, size_t n)
{
    uint64_t hash = 0;

    for (size_t i = 0; i < n; i++)
        hash = fl_hash_mix64(hash + words[i] + 0x9e3779b97f4a7c15u);
    return hash;
}

static struct memo *remember(const uint64_t words[WORDS])
{
    uint64_t hash = hash_words(words, WORDS);
    struct memo *memo = fl_map_find(&memos, hash, has_words, words);

    if (memo == NULL) {
        memo = fl_xcalloc(1, sizeof *memo);
        memcpy(memo->words, words, sizeof memo->words);
        fl_map_insert(&memos, hash, memo);
    }
    return memo;
}

/* --- Tables --- */

#define TABLES_MAX 65536u
static struct table {
    struct fl_buf text; /* owned */
    uint64_t version;
    unsigned home; /* of the name */
    bool is_moving;
} tables[TABLES_MAX]; /* 0: none */
static uint32_t n_tables;

static struct fl_str text_of(const struct fl_buf *buf)
{
    return (struct fl_str){(const char *)buf->data, buf->len};
}

static uint32_t add_table(struct fl_str text)
{
    struct memo *memo = remember(
        (uint64_t[WORDS]){TABLE, fl_hash_siphash((struct fl_hash_key){1, 2}, text.data, text.len),
                          fl_hash_siphash((struct fl_hash_key){3, 4}, text.data, text.len)});
    struct fl_placement *parsed;
    char why[256];

    if (text.len == 0 || memo->number != 0)
        return memo->number;
    FL_REQUIRE(n_tables + 1 < TABLES_MAX);
    FL_REQUIRE(fl_placement_parse(text, &parsed, why) == FL_OK);
    memo->number = ++n_tables;
    fl_buf_put(&tables[n_tables].text, text.data, text.len);
    tables[n_tables].version = parsed->version;
    tables[n_tables].home = fl_placement_home(&parsed->now, NAME);
    tables[n_tables].is_moving = fl_placement_is_moving(parsed);
    free(parsed);
    return n_tables;
}

/* Versions after a replacement are higher by a multiple of 1024. */
static bool is_within_bounds(uint32_t table)
{
    return tables[table].version % 1024 <= VERSIONS;
}

/* --- Clusters --- */

#define CLUSTER_STATES_MAX 1048576u
static struct cluster {
    struct fl_buf snapshot; /* owned */
    uint64_t instance, version_min;
    fl_token token, next_token; /* next_token: of the name, if it is granted now; 0: it is not */
    uint32_t table;
    bool is_held;     /* the name */
    bool grants_idle; /* the idle name */
    bool calls_free;  /* the name, if a client reads it */
    bool is_lost;     /* its table does not contain it */
} clusters[CLUSTER_STATES_MAX];
static uint32_t n_clusters;

static const uint64_t key[2] = {7, 9};
static const struct fl_session_id session = {1, 1};

static void note_answer(void *ctx, const struct fl_effect *effect)
{
    if (effect->type == FL_EFF_ANSWER)
        *(enum fl_answer *)ctx = effect->answer;
    if (effect->type == FL_EFF_HOLD_END && effect->cause != FL_CAUSE_RELEASED &&
        effect->cause != FL_CAUSE_EXPIRED)
        broken("P2: a hold has ended by itself");
}

static enum fl_answer apply(struct fl_machine *m, const struct fl_command *command)
{
    struct fl_buf entry = FL_BUF_INIT;
    enum fl_answer answer = FL_ANS_OK;
    char why[256] = "";

    fl_batch_begin(&entry, fl_format_level, 1);
    fl_batch_add(&entry, command);
    FL_REQUIRE(fl_machine_apply(m, fl_machine_index(m) + 1, 1, entry.data, entry.len, note_answer,
                                &answer) == FL_OK);
    fl_buf_deinit(&entry);
    if (fl_machine_check(m, why, sizeof why) != FL_OK)
        broken(why);
    return answer;
}

static bool acquire(struct fl_machine *m, struct fl_str name, uint64_t request_id)
{
    apply(m, &(struct fl_command){.type = FL_CMD_OPEN_SESSION,
                                  .session = session,
                                  .client = FL_STR("worker"),
                                  .ttl_ms = 1000});
    return apply(m, &(struct fl_command){.type = FL_CMD_ACQUIRE,
                                         .session = session,
                                         .request_id = request_id,
                                         .name = name,
                                         .mode = FL_MODE_EXCLUSIVE}) == FL_ANS_GRANTED;
}

/* Takes the machine. What a closed session leaves behind makes no other state. */
static uint32_t add_cluster(struct fl_machine *m, uint64_t instance)
{
    struct cluster new_cluster = {.instance = instance,
                                  .version_min = fl_machine_placement_min(m),
                                  .token = fl_machine_token(m),
                                  .table = add_table(fl_machine_placement_text(m)),
                                  .is_held = fl_name_find(m, NAME) != 0,
                                  .is_lost = m->placed.self < 0};
    struct memo *memo;

    memo =
        remember((uint64_t[WORDS]){CLUSTER, instance, new_cluster.is_lost, new_cluster.version_min,
                                   new_cluster.token, new_cluster.is_held, new_cluster.table});
    if (memo->number == 0) {
        FL_REQUIRE(n_clusters + 1 < CLUSTER_STATES_MAX);
        memo->number = ++n_clusters;
        (void)fl_machine_save(m, reload_put, &new_cluster.snapshot);
        /* A new cluster gets its table before its first client. */
        new_cluster.calls_free = new_cluster.table != 0 && !new_cluster.is_held &&
                                 !fl_machine_is_elsewhere(m, NAME) &&
                                 !fl_machine_may_have_left(m, NAME, false);
        if (new_cluster.table != 0 && !new_cluster.is_held && acquire(m, NAME, 1))
            new_cluster.next_token = fl_machine_token(m);
        new_cluster.grants_idle = new_cluster.table != 0 && acquire(m, IDLE_NAME, 2);
        clusters[n_clusters] = new_cluster;
    }
    fl_machine_free(m);
    return memo->number;
}

static struct fl_machine *load(const struct cluster *cluster)
{
    struct fl_reader r = fl_reader_from(cluster->snapshot.data, cluster->snapshot.len);
    struct fl_machine *m;

    FL_REQUIRE(fl_machine_load(key, reload_take, &r, &m) == FL_OK);
    return m;
}

enum step {
    NONE,
    /* Requests of drivers. */
    GET,
    SET,  /* a table */
    SEAL, /* a version */
    LIST, /* 2 * version, and 1 if not only names that stayed are listed */
    /* Others. */
    ACQUIRE,
    RELEASE,
    RESTORE, /* the new instance */
};

/* As fl_restore_state(), after all leases have ended. */
static void restore(struct fl_machine *m)
{
    struct fl_str table = fl_machine_placement_text(m);

    apply(m, &(struct fl_command){.type = FL_CMD_EXPIRE_SESSION, .session = session, .term = 1});
    apply(m, &(struct fl_command){.type = FL_CMD_RAISE_TOKEN,
                                  .token = fl_machine_token(m) + FL_TOKEN_RESTORE_JUMP});
    if (table.len != 0)
        apply(m, &(struct fl_command){
                     .type = FL_CMD_SET_PLACEMENT, .instance = UINT64_MAX, .placement = table});
}

/* Which names are listed. */
enum { USED = 1, IDLE = 2 };

static int list_names(const struct fl_machine *m, uint64_t version, bool has_prefix)
{
    struct fl_buf used = FL_BUF_INIT, idle = FL_BUF_INIT;
    int r = placed_names_list(m, version, &FL_STR(""), has_prefix, &used, &idle);

    if (r == FL_OK)
        r = (used.len != 0 ? USED : 0) | (idle.len != 0 ? IDLE : 0);
    fl_buf_deinit(&used);
    fl_buf_deinit(&idle);
    return r;
}

static void note_token(void *ctx, const struct fl_request_info *info)
{
    *(fl_token *)ctx = info->token;
}

static void release(struct fl_machine *m)
{
    fl_token token = 0;

    fl_machine_each_request(m, session, note_token, &token);
    apply(m, &(struct fl_command){
                 .type = FL_CMD_RELEASE, .session = session, .name = NAME, .token = token});
    apply(m, &(struct fl_command){.type = FL_CMD_CLOSE_SESSION, .session = session});
}

/* As of struct fl_placement_ops. */
static int set_table(struct fl_machine *m, uint64_t instance, struct fl_str table)
{
    enum fl_answer answer =
        apply(m, &(struct fl_command){
                     .type = FL_CMD_SET_PLACEMENT, .instance = instance, .placement = table});

    return answer == FL_ANS_OK              ? FL_OK
           : answer == FL_ANS_OLD_PLACEMENT ? FL_E_STALE
                                            : FL_E_CONFLICT;
}

static int take_step(struct fl_machine *m, uint64_t instance, enum step step, uint64_t arg)
{
    switch (step) {
    case NONE:
    case GET:
        break;
    case SET:
        return set_table(m, instance, text_of(&tables[arg].text));
    case SEAL:
        apply(m, &(struct fl_command){.type = FL_CMD_SET_PLACEMENT, .serial = arg});
        break;
    case LIST:
        return list_names(m, arg / 2, arg % 2 != 0);
    case ACQUIRE:
        (void)acquire(m, NAME, 1);
        break;
    case RELEASE:
        release(m);
        break;
    case RESTORE:
        restore(m);
        break;
    }
    return FL_OK;
}

/* Moves the cluster to its next state. Returns an error, or the result of list_names(). */
static int step(uint32_t *cluster, enum step step, uint64_t arg)
{
    struct memo *memo = remember((uint64_t[WORDS]){STEP, *cluster, step, arg});

    if (memo->number == 0) {
        struct fl_machine *m = load(&clusters[*cluster]);

        memo->answer = take_step(m, clusters[*cluster].instance, step, arg);
        memo->number = add_cluster(m, step == RESTORE ? arg : clusters[*cluster].instance);
        if (tables[clusters[memo->number].table].version < tables[clusters[*cluster].table].version)
            broken("P4: the version of a cluster has fallen");
    }
    *cluster = memo->number;
    return memo->answer;
}

/* --- Drivers --- */

struct request {
    enum step type; /* NONE: the round is over */
    unsigned cluster;
    uint64_t arg;
    uint64_t instance; /* that the driver expects; 0: any */
};

struct answer {
    int code; /* FL_OK or an error */
    uint32_t table;
    uint64_t instance, token, version_min;
    unsigned names; /* USED, IDLE */
};

/* What an operator wants. */
struct goal {
    enum { SYNC, MOVE, REPLACE } type;
    unsigned cluster; /* MOVE: the new home; REPLACE: the lost cluster */
    unsigned via;     /* REPLACE: another cluster; MOVE: the ID of the table, if it is the first */
    uint64_t arg;     /* MOVE: the version that is changed; REPLACE: the random number */
};

#define DRIVER_STATES_MAX 4194304u
static struct driver {
    struct goal plan;
    uint32_t parent; /* without the last answer; 0: there is none yet */
    struct answer answer;
    struct request next;
    bool has_sealed;          /* clusters */
    bool has_set;             /* a table, or has listed names */
} drivers[DRIVER_STATES_MAX]; /* 0: no driver */
static uint32_t n_drivers;

/* One call of the real driver. */
struct run {
    const struct answer *answers; /* that it got already, in this order */
    unsigned n, at;
    uint64_t wall_ms;
    uint32_t *world;     /* the clusters that answer then; NULL: none does */
    struct request next; /* after these answers */
    bool is_settled;     /* the coordinator has answered with a table that has no open move */
};

static struct answer serve(uint32_t world[CLUSTERS], const struct request *request)
{
    const struct cluster *cluster = &clusters[world[request->cluster]];
    int r;

    if (request->instance != 0 && request->instance != cluster->instance)
        return (struct answer){.code = FL_E_WRONG_PEER};
    r = request->type != GET ? step(&world[request->cluster], request->type, request->arg) : FL_OK;
    cluster = &clusters[world[request->cluster]];
    if (r < 0)
        return (struct answer){.code = r};
    if (request->type == LIST)
        return (struct answer){.names = (unsigned)r, .token = cluster->token};
    if (request->type != GET)
        return (struct answer){.code = FL_OK};
    return (struct answer){.table = cluster->table,
                           .instance = cluster->instance,
                           .token = cluster->token,
                           .version_min = cluster->version_min};
}

static struct answer ask(struct run *run, enum step type, const struct fl_placed_cluster *cluster,
                         uint64_t arg)
{
    struct request request = {.type = type,
                              .cluster = (unsigned)(cluster->endpoints.data[1] - '0'),
                              .arg = arg,
                              .instance = cluster->instance};

    if (run->at < run->n)
        return run->answers[run->at++];
    if (run->world != NULL)
        return serve(run->world, &request);
    if (run->next.type == NONE)
        run->next = request;
    return (struct answer){.code = FL_E_UNREACHABLE};
}

static int get(void *ctx, const struct fl_placed_cluster *cluster,
               struct fl_placement_copy *ret_copy, char *why)
{
    struct answer answer = ask(ctx, GET, cluster, 0);

    (void)why;
    if (answer.code == FL_OK) {
        fl_buf_put(&ret_copy->table, tables[answer.table].text.data, tables[answer.table].text.len);
        ret_copy->instance = answer.instance;
        ret_copy->token = answer.token;
        ret_copy->version_min = answer.version_min;
        if (cluster->endpoints.data[1] == '0')
            ((struct run *)ctx)->is_settled = answer.table != 0 && !tables[answer.table].is_moving;
    }
    return answer.code;
}

static int set(void *ctx, const struct fl_placed_cluster *cluster, struct fl_str table, char *why)
{
    (void)why;
    return ask(ctx, SET, cluster, add_table(table)).code;
}

static int seal(void *ctx, const struct fl_placed_cluster *cluster, uint64_t version, char *why)
{
    (void)why;
    return ask(ctx, SEAL, cluster, version).code;
}

static int list(void *ctx, const struct fl_placed_cluster *cluster, uint64_t version,
                const struct fl_str *prefixes, size_t n_prefixes, struct fl_buf *ret_used,
                struct fl_buf *ret_idle, uint64_t *ret_token, char *why)
{
    bool checks_size = n_prefixes != 0 && ((const struct run *)ctx)->is_settled;
    bool checks_right = ret_used == ret_idle;
    struct answer answer = {.code = FL_OK};

    (void)prefixes, (void)why; /* there is only "*" */
    /* These checks always pass here, so their requests would only multiply the states. */
    if (!checks_size && !checks_right)
        answer = ask(ctx, LIST, cluster, version * 2 + (n_prefixes != 0));
    if ((answer.names & USED) != 0)
        fl_buf_put_str(ret_used, NAME);
    if ((answer.names & IDLE) != 0)
        fl_buf_put_str(ret_idle, NAME);
    *ret_token = answer.token;
    return answer.code;
}

static void say(void *ctx, const char *text)
{
    (void)ctx, (void)text;
}

static int protection(void *ctx, const struct fl_placed_cluster *cluster, struct fl_str prefix,
                      struct fl_protection *ret_protection, char *why)
{
    (void)ctx, (void)cluster, (void)prefix, (void)why;
    snprintf(ret_protection->rules, sizeof ret_protection->rules, "none");
    return FL_OK;
}

/* This operator types no wrong address, and replaces only lost clusters. */
static size_t greet(void *ctx, struct fl_str endpoints, const struct fl_greeting **ret_greetings)
{
    (void)ctx, (void)endpoints;
    *ret_greetings = NULL;
    return 0;
}

static uint64_t wall_ms(void *ctx)
{
    return ((const struct run *)ctx)->wall_ms;
}

static const struct fl_placement_ops ops = {get,        set,   seal,    list,
                                            protection, greet, wall_ms, .say = say};
static const struct fl_str endpoints[CLUSTERS] = {{"c0:1", 4}, {"c1:1", 4}, {"c2:1", 4}};

static int run_plan(struct run *run, const struct goal *plan, char why[FL_PLACEMENT_WHY_BYTES])
{
    struct fl_placement *wanted = NULL;
    char text[256];
    int r;

    if (plan->type == REPLACE) {
        struct fl_placed_cluster lost = {{endpoints[plan->cluster].data, 2},
                                         endpoints[plan->cluster]};
        struct fl_placement_task task = {.endpoints = endpoints[plan->via],
                                         .replacements = &lost,
                                         .n_replacements = 1,
                                         .old_ttl.is_given = true, /* leases end with the loss */
                                         .random = plan->arg};

        run->wall_ms = UINT64_C(1800000000000) + plan->arg;
        return fl_placement_drive(&ops, run, &task, why);
    }
    if (plan->type == MOVE) {
        snprintf(text, sizeof text,
                 "version %" PRIu64 "\ncoordinator c0\ncluster c0 c0:1\ncluster c1 c1:1\n"
                 "cluster c2 c2:1\nprefix * c%u\n",
                 plan->arg, plan->cluster);
        FL_REQUIRE(fl_placement_parse(fl_str_from(text), &wanted, why) == FL_OK);
    }
    r = fl_placement_drive(&ops, run,
                           &(struct fl_placement_task){
                               .endpoints = endpoints[0], .wanted = wanted, .random = plan->via},
                           why);
    free(wanted);
    return r;
}

/* Finds the next request. */
static void replay(struct driver *driver)
{
    struct answer answers[REQUESTS_MAX];
    struct run run = {.answers = answers + REQUESTS_MAX};
    char why[FL_PLACEMENT_WHY_BYTES] = "";

    for (const struct driver *at = driver; at->parent != 0; at = &drivers[at->parent]) {
        FL_REQUIRE(run.n < REQUESTS_MAX);
        answers[REQUESTS_MAX - ++run.n] = at->answer;
        run.answers--;
    }
    (void)run_plan(&run, &driver->plan, why);
    driver->next = run.next;
    /* The next round begins by reading the table, from the coordinator or through `via`. */
    if (driver->has_set && run.next.type == GET &&
        (run.next.cluster == 0 || driver->plan.type == REPLACE))
        driver->next.type = NONE;
}

/* Returns 0 when the round is over. */
static uint32_t add_driver(const struct driver *new_driver)
{
    const struct goal *plan = &new_driver->plan;
    const struct answer *answer = &new_driver->answer;
    struct memo *memo = remember(
        new_driver->parent == 0
            ? (uint64_t[WORDS]){DRIVER, 0, plan->type, plan->cluster, plan->via, plan->arg}
            : (uint64_t[WORDS]){DRIVER, new_driver->parent, (uint64_t)(int64_t)answer->code,
                                answer->table, answer->instance, answer->token, answer->version_min,
                                answer->names});

    if (memo->number == 0) {
        FL_REQUIRE(n_drivers + 1 < DRIVER_STATES_MAX);
        memo->number = ++n_drivers;
        drivers[memo->number] = *new_driver;
        replay(&drivers[memo->number]);
    }
    return drivers[memo->number].next.type != NONE ? memo->number : 0;
}

/* Leaves out what the driver does not use, so that fewer of its states differ: tokens, unless it
 * replaces a cluster; and the texts of the tables that it reads after the first one and before it
 * changes anything, since a move only compares their IDs, and a sync asks only whether they
 * differ. */
static void reduce(const struct driver *driver, struct answer *answer)
{
    uint32_t first = 0;

    /* Who replaces the coordinator reads the tokens again after the seal, and they only rise. */
    if (driver->plan.type == REPLACE && driver->plan.cluster == 0 && !driver->has_sealed)
        answer->token = 0;
    if (driver->plan.type == REPLACE || driver->next.type != GET)
        return;
    answer->token = 0;
    for (const struct driver *at = driver; at->parent != 0; at = &drivers[at->parent])
        first = at->answer.table;
    if (first != 0 && answer->table != 0 && !driver->has_set)
        answer->table = driver->plan.type == MOVE || answer->table == first ? first : 0;
}

static uint32_t continue_driver(uint32_t number, struct answer answer)
{
    const struct driver *driver = &drivers[number];

    reduce(driver, &answer);
    return add_driver(&(struct driver){
        .plan = driver->plan,
        .parent = number,
        .answer = answer,
        .has_sealed = driver->has_sealed || driver->next.type == SEAL,
        .has_set = driver->has_set || driver->next.type == SET || driver->next.type == LIST,
    });
}

/* --- The world --- */

struct state {
    uint32_t clusters[CLUSTERS];
    uint32_t drivers[DRIVERS]; /* sorted; 0: none */
    uint32_t late[LATE + 1];   /* sorted; the cluster, and the table that can arrive; 0: none */
    uint32_t backup;           /* an earlier state of a cluster; 0: none */
    uint16_t n_lost, n_replacements;
    uint32_t n_grants;
    fl_token highest;
};
static struct state *state; /* in the arena */

enum action_type {
    FOUND, /* the first table */
    CLIENT_ACQUIRES,
    CLIENT_RELEASES,
    TABLE_ARRIVES,
    CLUSTER_IS_BACKED_UP,
    CLUSTER_IS_LOST,
    DRIVER_STARTS,
    DRIVER_CONTINUES,
    DRIVER_DIES,
};
/* How a request ends. Bits. */
enum { FAILS = 1, ARRIVES_LATER = 2 };

static struct action {
    enum action_type type;
    unsigned index; /* of a cluster, a driver or a late table */
    unsigned how;
    struct goal plan;
} actions[64];
static unsigned n_actions;

static void add_action(struct action action)
{
    FL_REQUIRE(n_actions < FL_ARRAY_LEN(actions));
    actions[n_actions++] = action;
}

static void add_actions(void)
{
    n_actions = 0;
    for (unsigned i = 0; i < 2; i++) /* c1 and c2 are alike */
        add_action((struct action){FOUND, i});
    for (unsigned i = 0; i < CLUSTERS; i++) {
        add_action((struct action){CLIENT_ACQUIRES, i});
        add_action((struct action){CLIENT_RELEASES, i});
        add_action((struct action){DRIVER_STARTS, .plan = {MOVE, i, 2}});
    }
    for (unsigned i = 0; i < CLUSTERS && LOST != 0; i++) {
        add_action((struct action){CLUSTER_IS_BACKED_UP, i});
        add_action((struct action){CLUSTER_IS_LOST, i});
        for (unsigned via = 0; via < CLUSTERS; via++)
            if (via != i)
                add_action((struct action){DRIVER_STARTS, .plan = {REPLACE, i, via}});
    }
    add_action((struct action){DRIVER_STARTS, .plan = {SYNC}});
    for (unsigned i = 0; i != LATE; i++)
        add_action((struct action){TABLE_ARRIVES, i});
    for (unsigned i = 0; i < DRIVERS; i++) {
        add_action((struct action){DRIVER_DIES, i});
        for (unsigned how = 0; how <= (LATE != 0 ? FAILS + ARRIVES_LATER : FAILS); how++)
            add_action((struct action){DRIVER_CONTINUES, i, how});
    }
}

static void keep_late(uint32_t cluster, uint32_t table)
{
    uint32_t late = cluster << 16 | table;
    unsigned i = 0;

    while (i != LATE && state->late[i] != 0 && state->late[i] != late)
        i++;
    if (i != LATE)
        state->late[i] = late;
}

/* Does all reads at once that follow. They change nothing, and the coordinator accepts the next
 * version only if the table was its newest. Only what a replacement reads after it has sealed the
 * clusters depends on the order. A read that fails has the effect of a dead driver, or of a request
 * that failed before it. */
static uint32_t read_tables(uint32_t driver)
{
    while (driver != 0 && drivers[driver].next.type == GET &&
           (drivers[driver].plan.type != REPLACE || !drivers[driver].has_sealed))
        driver = continue_driver(driver, serve(state->clusters, &drivers[driver].next));
    return driver;
}

static void start_driver(struct goal plan)
{
    const struct table *table = &tables[clusters[state->clusters[0]].table];

    if (state->drivers[0] != 0) /* they are sorted */
        return;
    if (plan.type == MOVE) {
        if (table->is_moving) /* as SYNC */
            return;
        plan.arg = table->version;
    }
    if (plan.type == REPLACE) {
        if (clusters[state->clusters[plan.cluster]].instance <= CLUSTERS ||
            state->n_replacements == REPLACEMENTS)
            return;
        plan.arg = 1024 * (uint64_t)++state->n_replacements;
    }
    state->drivers[0] = read_tables(add_driver(&(struct driver){.plan = plan}));
}

static void continue_request(uint32_t *driver, unsigned how)
{
    const struct request *next = &drivers[*driver].next;
    struct answer answer = {.code = FL_E_UNREACHABLE};

    if (*driver == 0 || (next->type == SET && !is_within_bounds((uint32_t)next->arg)))
        return;
    if (how != 0 && next->type == GET) /* the driver would give up, or read all clusters again */
        return;
    if ((how & ARRIVES_LATER) != 0) {
        if (next->type != SET)
            return;
        keep_late(next->cluster, (uint32_t)next->arg);
    }
    if ((how & FAILS) == 0)
        answer = serve(state->clusters, next);
    *driver = read_tables(continue_driver(*driver, answer));
}

static void back_up(uint32_t cluster)
{
    if (state->n_lost == LOST || state->backup != 0)
        return;
    state->backup = cluster;
    (void)step(&state->backup, RESTORE, clusters[cluster].instance + 10);
}

/* Its backup is restored. Without one, an empty cluster takes its place. */
static void lose(uint32_t *cluster)
{
    uint64_t instance = clusters[*cluster].instance + 10;

    if (state->n_lost == LOST ||
        (state->backup != 0 && clusters[state->backup].instance != instance))
        return;
    state->n_lost++;
    *cluster = state->backup != 0 ? state->backup : add_cluster(fl_machine_new(key), instance);
    state->backup = 0;
}

static void found(unsigned home)
{
    struct run run = {.world = state->clusters};
    char why[FL_PLACEMENT_WHY_BYTES] = "";

    if (run_plan(&run, &(struct goal){MOVE, home, 1}, why) != FL_OK)
        broken(why);
}

static void act(const struct action *action)
{
    uint32_t *cluster = &state->clusters[action->index % CLUSTERS];

    switch (action->type) {
    case FOUND:
        break;
    case CLIENT_ACQUIRES:
        if (clusters[*cluster].next_token == 0 || state->n_grants == GRANTS)
            return;
        state->highest = clusters[*cluster].next_token;
        state->n_grants++;
        (void)step(cluster, ACQUIRE, 0);
        break;
    case CLIENT_RELEASES:
        if (clusters[*cluster].is_held)
            (void)step(cluster, RELEASE, 0);
        break;
    case TABLE_ARRIVES:
        if (state->late[action->index] != 0)
            (void)step(&state->clusters[state->late[action->index] >> 16], SET,
                       state->late[action->index] & 0xffff);
        break;
    case CLUSTER_IS_BACKED_UP:
        back_up(*cluster);
        break;
    case CLUSTER_IS_LOST:
        lose(cluster);
        break;
    case DRIVER_STARTS:
        start_driver(action->plan);
        break;
    case DRIVER_CONTINUES:
        continue_request(&state->drivers[action->index], action->how);
        break;
    case DRIVER_DIES:
        state->drivers[action->index] = 0;
        break;
    }
}

static bool has_version(const struct cluster *cluster, uint64_t version)
{
    return version <= tables[cluster->table].version || version < cluster->version_min;
}

/* Those that have no effect any more, also not on the backup. */
static void forget_late(void)
{
    const struct cluster *backup = &clusters[state->backup];

    for (unsigned i = 0; i != LATE; i++) {
        uint64_t version = tables[state->late[i] & 0xffff].version;
        const struct cluster *cluster = &clusters[state->clusters[state->late[i] >> 16]];

        if (has_version(cluster, version) &&
            (backup->instance != cluster->instance + 10 || has_version(backup, version)))
            state->late[i] = 0;
    }
}

static void sort(uint32_t *numbers, unsigned n)
{
    for (unsigned i = 1; i < n; i++)
        for (unsigned k = i; k > 0 && numbers[k] < numbers[k - 1]; k--) {
            uint32_t number = numbers[k];

            numbers[k] = numbers[k - 1];
            numbers[k - 1] = number;
        }
}

void world_begin(void)
{
    struct memo *memo;
    size_t cursor = 0;

    while ((memo = fl_map_next(&memos, &cursor)) != NULL)
        free(memo);
    fl_map_deinit(&memos);
    memos = FL_MAP_INIT;
    for (; n_tables != 0; n_tables--)
        fl_buf_deinit(&tables[n_tables].text);
    for (; n_clusters != 0; n_clusters--)
        fl_buf_deinit(&clusters[n_clusters].snapshot);
    memset(tables, 0, sizeof tables[0]);
    n_drivers = 0;
    fault[0] = '\0';
    add_actions();
    arena_clear();
    arena_open(true);
    state = fl_xcalloc(1, sizeof *state);
    arena_open(false);
    for (unsigned i = 0; i < CLUSTERS; i++)
        state->clusters[i] = add_cluster(fl_machine_new(key), 1 + i);
}

unsigned world_actions(void)
{
    return n_actions;
}

/* One cluster can be empty again. */
static bool is_founded(void)
{
    return clusters[state->clusters[0]].table != 0 || clusters[state->clusters[1]].table != 0;
}

bool world_act(unsigned action)
{
    const struct state before = *state;

    if (is_founded() != (actions[action].type != FOUND))
        return false;
    if (is_founded())
        act(&actions[action]);
    else
        found(actions[action].index);
    forget_late();
    sort(state->late, LATE);
    sort(state->drivers, DRIVERS);
    return memcmp(&before, state, sizeof before) != 0 || fault[0] != '\0';
}

static void check_pair(const struct cluster *a, const struct cluster *b)
{
    if ((a->is_held || a->next_token != 0) && (b->is_held || b->next_token != 0))
        broken(a->is_held && b->is_held ? "P1: two clusters have granted the name"
                                        : "P1: two clusters can grant the name");
    if (a->grants_idle && b->grants_idle)
        broken("P1: two clusters can grant an idle name");
    if ((a->is_held && b->calls_free) || (b->is_held && a->calls_free))
        broken("P9: a cluster calls the name free that another has granted");
    if (a->is_lost || b->is_lost || a->table == b->table)
        return;
    if (tables[a->table].version == tables[b->table].version)
        broken("P4: a version has two contents");
    if (tables[a->table].version < tables[b->table].version ? a->is_held : b->is_held)
        if (tables[a->table].home != tables[b->table].home)
            broken("P2: the home of a name in use has changed");
}

const char *world_fault(void)
{
    for (unsigned i = 0; i < CLUSTERS; i++) {
        const struct cluster *cluster = &clusters[state->clusters[i]];

        if (cluster->next_token != 0 && cluster->next_token <= state->highest)
            broken("P3: the tokens of the name do not rise");
        for (unsigned k = 0; k < i; k++)
            check_pair(&clusters[state->clusters[k]], cluster);
    }
    return fault[0] != '\0' ? fault : NULL;
}

uint64_t world_identity(void)
{
    uint64_t words[sizeof *state / sizeof(uint64_t)];

    _Static_assert(sizeof words == sizeof *state, "no byte is left out");
    memcpy(words, state, sizeof words);
    return hash_words(words, FL_ARRAY_LEN(words));
}

/* --- What one driver makes of it --- */

static int replace(uint32_t world[CLUSTERS], unsigned lost, char *why)
{
    struct run run = {.world = world};
    unsigned via = 0;

    while (via == lost || clusters[world[via]].is_lost)
        via++;
    return run_plan(&run, &(struct goal){REPLACE, lost, via, 1024 * (REPLACEMENTS + 1)}, why);
}

/* P5: without failures, one run completes what others have left. */
const char *world_inspect(void)
{
    uint32_t world[CLUSTERS];
    struct run run = {.world = world};
    char why[FL_PLACEMENT_WHY_BYTES] = "";
    unsigned n_homes = 0, n_idle_homes = 0;
    struct memo *memo;
    int r = FL_OK;

    memcpy(world, state->clusters, sizeof world);
    memo = remember((uint64_t[WORDS]){SETTLED, world[0], world[1], world[2]});
    if (memo->number != 0)
        return NULL;
    memo->number = 1;
    for (unsigned i = 0; i < CLUSTERS && r == FL_OK; i++)
        if (clusters[world[i]].is_lost)
            r = replace(world, i, why);
    if (r == FL_OK)
        r = run_plan(&run, &(struct goal){SYNC}, why);
    if (r == FL_E_CONFLICT && strstr(why, "replace c0 ") != NULL) /* as the message says */
        r = replace(world, 0, why);
    for (unsigned i = 0; i < CLUSTERS; i++) {
        n_homes += clusters[world[i]].is_held || clusters[world[i]].next_token != 0;
        n_idle_homes += clusters[world[i]].grants_idle;
    }
    if (r != FL_OK)
        broken(why);
    else if (n_homes != 1 || n_idle_homes != 1)
        broken("P5: after `fencelock placement sync`, not exactly one cluster grants a name");
    return fault[0] != '\0' ? fault : NULL;
}

void world_reload(void)
{
}

/* --- The story --- */

static void tell_table(uint32_t table)
{
    struct fl_str text = text_of(&tables[table].text);
    const char *lines = memmem(text.data, text.len, "\nprefix", 7);

    printf("version %" PRIu64, tables[table].version);
    for (const char *at = lines; at + 1 < text.data + text.len; at++)
        printf(*at == '\n' ? "; " : "%c", *at);
}

static void tell_request(unsigned driver)
{
    static const char *const verbs[] = {[GET] = "read", "set", "seal", "list names of"};
    const struct request *request = &drivers[state->drivers[driver]].next;

    printf("driver %u: %s c%u", driver, verbs[request->type], request->cluster);
    if (request->type == SET) {
        printf(" to ");
        tell_table((uint32_t)request->arg);
    }
}

void world_tell(unsigned number)
{
    static const char *const ends[] = {"", " (fails)", " (and again later)",
                                       " (fails, but arrives later)"};
    static const char *const plans[] = {"complete changes", "move to", "replace"};
    const struct action *action = &actions[number];

    switch (action->type) {
    case FOUND:
        printf("first table: all names at c%u", action->index);
        break;
    case CLIENT_ACQUIRES:
        printf("acquire at c%u", action->index);
        break;
    case CLIENT_RELEASES:
        printf("release at c%u", action->index);
        break;
    case TABLE_ARRIVES:
        printf("c%u gets late ", state->late[action->index] >> 16);
        tell_table(state->late[action->index] & 0xffff);
        break;
    case CLUSTER_IS_BACKED_UP:
        printf("c%u is backed up", action->index);
        break;
    case CLUSTER_IS_LOST:
        printf("c%u is lost, and %s", action->index,
               state->backup != 0 ? "restored from its backup" : "replaced by an empty cluster");
        break;
    case DRIVER_STARTS:
        printf("a driver starts: %s", plans[action->plan.type]);
        if (action->plan.type != SYNC)
            printf(" c%u", action->plan.cluster);
        break;
    case DRIVER_CONTINUES:
        tell_request(action->index);
        printf("%s", ends[action->how]);
        break;
    case DRIVER_DIES:
        printf("driver %u dies", action->index);
        break;
    }
    printf("\n");
}
