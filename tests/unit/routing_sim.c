/* The client's real routing, while an operator moves names, loses clusters, starts empty ones at
 * their addresses, restores any backup and replaces clusters. Clusters and connections are models.
 *
 * The tokens of a name must rise. After the mistakes end, each wait must be granted, and each watch
 * must be at the home of its name. SEEDS sets the number of runs. */
#include "test.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "client/routing.h"
#include "seeded.h"

#define REGIONS 3
#define NAMES   3
#define ACTIONS 30
#define STEP_MS 100
#define CALM_MS 60000
#define FIXED   1 /* this region keeps its address: a client must be able to find one */

struct table {
    unsigned homes[NAMES];
    struct cluster *clusters[REGIONS];
};

struct cluster {
    struct fl_lineage lineage;
    unsigned address, version; /* version 0: it grants every name */
    uint64_t token;
    bool is_down, is_lost;
};

struct connection {
    struct fl_target target;
    unsigned addresses[REGIONS + 1], n, n_configured;
    unsigned at, reads_at; /* the session and other calls have a channel each */
};

struct request {
    struct fl_client_route route;
    struct fl_follower follower;
    unsigned name;
    struct connection *connection; /* NULL: the routing has it */
    const struct cluster *served_by;
};

static struct {
    struct fl_random random;
    uint64_t now_ms, timer_ms, tokens[NAMES];
    struct cluster clusters[REGIONS + ACTIONS + REGIONS];
    struct cluster *listeners[2 * REGIONS];
    struct cluster *candidates[REGIONS]; /* for the place of a lost cluster */
    struct table tables[2 + ACTIONS + REGIONS];
    unsigned n_regions, n_clusters, version, n_connections, seed;
    struct fl_routing routing;
    struct connection connections[REGIONS];
    struct request requests[2 * NAMES];
} w;

static const char *const names[NAMES] = {"a", "b", "c"};

static unsigned below(unsigned n)
{
    return (unsigned)fl_random_below(&w.random, n);
}

/* ---- Clusters and the operator ---- */

static struct cluster *cluster_of(unsigned region)
{
    return w.tables[w.version].clusters[region];
}

static struct cluster *home_of(unsigned name, unsigned version)
{
    return w.tables[version].clusters[w.tables[version].homes[name]];
}

static struct cluster *start_cluster(unsigned address)
{
    struct cluster *cluster = &w.clusters[w.n_clusters++];

    *cluster = (struct cluster){.lineage = {.n = 1, .ids = {w.n_clusters}}, .address = address};
    w.listeners[address] = cluster;
    return cluster;
}

static void raise_tokens(struct cluster *cluster)
{
    for (unsigned i = 0; i < w.n_clusters; i++)
        if (w.clusters[i].token > cluster->token)
            cluster->token = w.clusters[i].token;
}

static struct table *next_table(void)
{
    w.tables[w.version + 1] = w.tables[w.version];
    return &w.tables[++w.version];
}

static void copy_table(unsigned region)
{
    cluster_of(region)->version = w.version;
    raise_tokens(cluster_of(region));
}

/* The operator may reach an old home that the client cannot. */
static void move_name(unsigned name, unsigned region)
{
    unsigned old = w.tables[w.version].homes[name];

    if (w.version == 0 || cluster_of(old)->is_lost)
        return;
    next_table()->homes[name] = region;
    copy_table(old);
}

static void start_candidate(unsigned region, bool restores)
{
    const struct cluster *lost = cluster_of(region);
    bool moves = w.version != 0 && region != FIXED && below(2) == 0;
    struct cluster *cluster = start_cluster(moves ? REGIONS + region : region);
    unsigned age = below(lost->lineage.n); /* the backup may be that of a predecessor */

    w.candidates[region] = cluster;
    if (!restores)
        return;
    fl_lineage_add(&cluster->lineage, lost->lineage.ids + age, lost->lineage.n - age);
    cluster->version = below(lost->version + 1);
    raise_tokens(cluster);
    if (w.version == 0)
        w.tables[0].clusters[0] = cluster;
}

static void replace(unsigned region)
{
    if (w.version == 0 || w.candidates[region] == NULL)
        return;
    next_table()->clusters[region] = w.candidates[region];
    w.candidates[region] = NULL;
    copy_table(region);
}

static void act(void)
{
    unsigned region = below(w.n_regions), action = below(4);
    struct cluster *cluster = cluster_of(region);

    if (cluster->is_lost && action < 2)
        start_candidate(region, action == 0);
    else if (cluster->is_lost)
        replace(region);
    else if (action == 0)
        move_name(below(NAMES), region);
    else if (action == 1)
        copy_table(region);
    else if (action == 2)
        cluster->is_down = !cluster->is_down;
    else
        cluster->is_lost = true;
}

/* A cluster without names may stay out of reach. */
static void repair(void)
{
    for (unsigned region = 0; region < w.n_regions; region++) {
        if (cluster_of(region)->is_lost) {
            start_candidate(region, true);
            replace(region);
        }
    }
    for (unsigned region = 0; region < w.n_regions; region++)
        copy_table(region);
    for (unsigned name = 0; name < NAMES; name++)
        home_of(name, w.version)->is_down = false;
    cluster_of(FIXED % w.n_regions)->is_down = false;
}

static void write_table(unsigned version, struct fl_buf *text)
{
    const struct table *table = &w.tables[version];

    fl_buf_printf(text, "table 0000000000000001\nversion %u\ncoordinator r0\n", version);
    for (unsigned i = 0; i < REGIONS; i++)
        fl_buf_printf(text, "cluster r%u h%u:1 id=%016" PRIx64 "\n", i, table->clusters[i]->address,
                      table->clusters[i]->lineage.ids[0]);
    fl_buf_printf(text, "prefix * r0\n");
    for (unsigned i = 0; i < NAMES; i++)
        fl_buf_printf(text, "prefix %s r%u\n", names[i], table->homes[i]);
}

/* ---- The client around the routing ---- */

static struct connection *connection_of(struct fl_target *target)
{
    return FL_CONTAINER_OF(target, struct connection, target);
}

static int set_endpoints(void *ctx, struct fl_target *target, const char *endpoints)
{
    struct connection *connection = connection_of(target);

    (void)ctx;
    connection->n = connection->n_configured;
    connection->addresses[connection->n++] = (unsigned)(endpoints[1] - '0');
    return FL_OK;
}

static int add_target(void *ctx, const char *endpoints, struct fl_target **ret_target)
{
    assert_true(w.n_connections < REGIONS);
    *ret_target = &w.connections[w.n_connections++].target;
    return set_endpoints(ctx, *ret_target, endpoints);
}

/* run() answers each target that is reading. */
static int read_table(void *ctx, struct fl_target *target)
{
    (void)ctx, (void)target;
    return FL_OK;
}

static void set_timer(void *ctx, uint64_t at_ms)
{
    (void)ctx;
    w.timer_ms = at_ms;
}

static void next_endpoint(void *ctx, struct fl_target *target)
{
    (void)ctx;
    connection_of(target)->at++;
}

static void send_request(struct fl_client_route *route, struct fl_target *target)
{
    FL_CONTAINER_OF(route, struct request, route)->connection = connection_of(target);
}

static void reroute(struct fl_follower *follower)
{
    struct request *request = FL_CONTAINER_OF(follower, struct request, follower);

    if (request->connection != NULL)
        send_request(&request->route, fl_routing_home(&w.routing, request->route.name));
}

/* Tries each endpoint once, as a channel does. NULL: none answers. */
static struct cluster *dial(struct connection *connection, unsigned *at)
{
    for (unsigned i = 0; i < connection->n; i++, (*at)++) {
        struct cluster *cluster = w.listeners[connection->addresses[*at % connection->n]];

        if (!cluster->is_down && !cluster->is_lost)
            return cluster;
        fl_routing_unreachable(&w.routing, &connection->target, w.now_ms);
    }
    return NULL;
}

/* NULL: no answer that the client uses. */
static struct cluster *call(struct connection *connection, bool reads_table)
{
    unsigned *at = reads_table ? &connection->reads_at : &connection->at;
    struct cluster *cluster = dial(connection, at);

    if (cluster == NULL)
        return NULL;
    if (fl_routing_meet(&w.routing, &connection->target, &cluster->lineage,
                        reads_table ? 0 : cluster->version, w.now_ms))
        return cluster;
    (*at)++;
    return reads_table ? cluster : NULL;
}

static void answer_read(struct connection *connection)
{
    const struct cluster *cluster = call(connection, true);
    struct fl_buf text = FL_BUF_INIT;

    if (cluster != NULL && cluster->version != 0)
        write_table(cluster->version, &text);
    fl_buf_put_u8(&text, 0);
    if (cluster != NULL)
        assert_int_equal(fl_routing_learn(&w.routing, &connection->target, cluster->lineage.ids[0],
                                          (const char *)text.data),
                         FL_OK);
    fl_routing_read_ended(&w.routing, &connection->target, w.now_ms);
    fl_buf_deinit(&text);
}

static void answer_request(struct request *request)
{
    static const struct fl_error_info wrong_home = {.code = FL_E_CONFLICT, .reason = "WRONG_HOME"};
    static const struct fl_error_info unreachable = {.code = FL_E_UNREACHABLE};
    struct cluster *cluster = call(request->connection, false);
    const struct fl_route_failure failure = {.now_ms = w.now_ms,
                                             .target = &request->connection->target,
                                             .error = cluster != NULL ? &wrong_home : &unreachable};

    request->served_by = NULL;
    if (cluster == NULL ||
        (cluster->version != 0 && home_of(request->name, cluster->version) != cluster)) {
        if (fl_routing_retry(&w.routing, &request->route, &failure))
            request->connection = NULL; /* else it stays in its session */
        return;
    }
    if (++cluster->token <= w.tokens[request->name])
        fail_msg("seed %u: the token of %s fell", w.seed, request->route.name);
    if (cluster != home_of(request->name, w.version))
        fail_msg("seed %u: two clusters grant %s", w.seed, request->route.name);
    w.tokens[request->name] = cluster->token;
    request->served_by = cluster;
}

/* ---- Runs ---- */

static void run(uint64_t ms)
{
    for (uint64_t end_ms = w.now_ms + ms; w.now_ms < end_ms; w.now_ms += STEP_MS) {
        if (w.timer_ms <= w.now_ms)
            fl_routing_tick(&w.routing, w.now_ms);
        for (unsigned i = 0; i < w.n_connections; i++)
            if (w.connections[i].target.is_reading && below(2) == 0)
                answer_read(&w.connections[i]);
        for (size_t i = 0; i < FL_ARRAY_LEN(w.requests); i++)
            if (w.requests[i].connection != NULL && below(2) == 0)
                answer_request(&w.requests[i]);
    }
}

static void start_client(void)
{
    static const struct fl_routing_effects effects = {add_target, set_endpoints, read_table,
                                                      set_timer, next_endpoint};
    struct connection *configured = &w.connections[w.n_connections++];

    *configured = (struct connection){.addresses = {0, 1, 2}, .at = below(REGIONS)};
    configured->n = configured->n_configured = 1 + below(w.n_regions);
    fl_routing_init(&w.routing, &configured->target, 5000, w.seed, &effects, NULL);
    for (unsigned i = 0; i < FL_ARRAY_LEN(w.requests); i++) {
        w.requests[i] =
            (struct request){.route = {.kind = i < NAMES ? FL_ROUTE_ACQUIRE : FL_ROUTE_WATCH,
                                       .name = names[i % NAMES],
                                       .give_up_ms = UINT64_MAX,
                                       .send = send_request},
                             .follower.reroute = reroute,
                             .name = i % NAMES,
                             .connection = configured};
        fl_list_init(&w.requests[i].follower.link);
        fl_routing_follow(&w.routing, &w.requests[i].follower);
    }
}

static void play(unsigned seed, unsigned n_regions)
{
    memset(&w, 0, sizeof w);
    fl_random_init(&w.random, seed);
    w.seed = seed;
    w.n_regions = n_regions;
    w.version = n_regions > 1;
    for (unsigned region = 0; region < n_regions; region++) {
        w.tables[w.version].clusters[region] = start_cluster(region);
        copy_table(region);
    }
    start_client();
    run(5000);
    for (unsigned i = 0; i < ACTIONS; i++) {
        act();
        run(below(4) == 0 ? below(5000) : below(300));
    }
    repair();
    run(CALM_MS);
    for (size_t i = 0; i < FL_ARRAY_LEN(w.requests); i++)
        if (w.requests[i].served_by != home_of(w.requests[i].name, w.version))
            fail_msg("seed %u: request %zu has not found its home", seed, i);
    fl_routing_deinit(&w.routing);
}

static void play_seeds(unsigned n_regions)
{
    const char *text = getenv("SEEDS");
    unsigned long n = text != NULL ? strtoul(text, NULL, 10) : 300;

    for (unsigned seed = 1; seed <= n; seed++)
        play(seed, n_regions);
}

TEST(a_client_of_one_cluster_follows_only_its_restores)
{
    play_seeds(1);
}

TEST(a_client_of_several_clusters_follows_only_the_table)
{
    play_seeds(REGIONS);
}

SEEDED_BUGS(FL_BUG_CLIENT_TRUSTS_ADDRESS, FL_BUG_CLIENT_WAIT_STAYS)
