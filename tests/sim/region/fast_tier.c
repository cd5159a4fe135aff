#include "fast_tier.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "fake_system.h"
#include "fast/faults.h"
#include "fast/keys.h"
#include "world.h"

/* A lock that a client has, and has not begun to release. */
struct belief {
    const struct process *process;
    enum { BY_STREAM, BY_CALLS, DIRECTLY } how;
    const char *name;
    fl_token token;
    uint64_t asked_us, until_ms;
    uint64_t list_lost_us; /* only unary clients depend on their list */
};
#define BELIEFS_MAX (REGION_APPS_MAX * APP_WORKERS_MAX + FAST_CALLERS)
#define SEAL_MS     (24 * 3600 * 1000)
#define ENTRIES     0x1p44 /* the lowest score of an entry, as in list.lua */

static uint64_t between(const struct fast_tier *tier, uint64_t low, uint64_t high)
{
    return timeline_between(tier->region->time, low, high);
}

static uint64_t ttl_us(const struct fast_tier *tier)
{
    return (uint64_t)tier->region->options.app.ttl_ms * MS;
}

static uint64_t delay_us(const struct fast_tier *tier)
{
    return (uint64_t)tier->region->options.app.lock_delay_ms * MS;
}

struct redis *fast_tier_server_of(struct fast_tier *tier, const char *name)
{
    return &tier->servers[fl_fast_bucket_of(&tier->shards, fl_str_from(name))];
}

bool __real_fl_gateway__stream_names_locks(const struct fl_gateway *gateway,
                                           struct fl_session_id id);
bool __wrap_fl_gateway__stream_names_locks(const struct fl_gateway *gateway,
                                           struct fl_session_id id);

/* A third of the library's sessions wait for their list, like those of release 0.5.0 (K13). */
bool __wrap_fl_gateway__stream_names_locks(const struct fl_gateway *gateway,
                                           struct fl_session_id id)
{
    return id.low % 3 != 0 && __real_fl_gateway__stream_names_locks(gateway, id);
}

/* --- The promise --- */

static size_t collect_beliefs(const struct fast_tier *tier, struct belief *all)
{
    const struct region *g = tier->region;
    size_t n = 0;

    for (const struct app *app = g->apps; app < g->apps + g->options.apps; app++) {
        for (const struct app_worker *w = app->workers; w < app->workers + APP_WORKERS_MAX; w++) {
            if (app->process.is_up && w->state == WORKER_HOLDS && w->hold.state == FL_HOLD_HELD)
                all[n++] =
                    (struct belief){&app->process,
                                    w->hold.backend == &fl_direct_backend ? DIRECTLY : BY_STREAM,
                                    w->hold.request.name,
                                    w->hold.request.token,
                                    w->asked_us,
                                    fl_hold_trusted_until_ms(&w->hold),
                                    0};
        }
    }
    for (const struct fast_caller *c = tier->callers; c < tier->callers + FAST_CALLERS; c++)
        if (c->state == FAST_CALLER_HOLDS)
            all[n++] = (struct belief){&c->process, BY_CALLS,       wish_name(c->name), c->token,
                                       c->asked_us, c->believed_ms, c->list_lost_us};
    return n;
}

/* In true time; 0: no server has the key with this token. */
static uint64_t key_until_us(struct fast_tier *tier, const struct belief *belief)
{
    char name[FL_FAST_KEY_SIZE], token[24];

    fl_fast_key((struct fl_fast_keys){0}, 0, FL_FAST_KEY_LOCK, belief->name, name);
    snprintf(token, sizeof token, " %" PRIu64 " ", belief->token);
    for (struct redis *redis = tier->servers; redis < tier->servers + tier->n_servers; redis++) {
        const struct redis_key *key = redis_key(redis, name);

        if (key != NULL && strstr(key->value, token) != NULL)
            return process_when_us(&redis->process, key->until_ms + 1);
    }
    return 0;
}

static void check_belief(struct fast_tier *tier, const struct belief *belief)
{
    struct timeline *time = tier->region->time;
    uint64_t until_us = process_when_us(belief->process, belief->until_ms), key_us;
    uint64_t lost_us = fast_tier_server_of(tier, belief->name)->lost_us;

    if (until_us <= time->now_us || belief->asked_us < belief->list_lost_us)
        return;
    /* After a loss of data, a client must learn of its loss. A unary one cannot, if its list has
     * lost only the entry, and the granting gateway is gone. */
    if (belief->asked_us < lost_us &&
        (belief->how == BY_CALLS || until_us < lost_us + 2 * ttl_us(tier)))
        return;
    key_us = key_until_us(tier, belief);
    if (key_us == 0)
        timeline_fail(time, "K1, K4: %s relies on token %" PRIu64 " of %s, which Redis lacks",
                      belief->process->name, belief->token, belief->name);
    else if (key_us < until_us + delay_us(tier) - delay_us(tier) / 50)
        timeline_fail(time, "K2, K5: the key of %s ends too early for %s", belief->name,
                      belief->process->name);
}

void fast_tier_check(struct fast_tier *tier)
{
    struct belief all[BELIEFS_MAX];
    size_t n = tier != NULL ? collect_beliefs(tier, all) : 0;

    for (size_t i = 0; i < n; i++)
        check_belief(tier, &all[i]);
}

/* --- Faults, besides those of any region --- */

static void pause_for(struct fast_tier *tier, struct process *process, uint64_t us)
{
    uint64_t until_us = tier->region->time->now_us + us;

    timeline_tell(process->time, "%s is stopped for %" PRIu64 " ms", process->name, us / MS);
    process->paused_until_us =
        until_us > process->paused_until_us ? until_us : process->paused_until_us;
}

static void on_executed(void *ctx, const struct process *client, bool has_granted)
{
    struct fast_tier *tier = ctx;
    struct region *g = tier->region;

    fast_tier_check(tier);
    if (!has_granted || !g->has_faults || between(tier, 0, 11) != 0)
        return;
    g->world->happened[FAULT_STILL_AT_GRANT]++;
    pause_for(tier, (struct process *)(uintptr_t)client, between(tier, 0, 2 * ttl_us(tier)));
}

static void on_drained(void *ctx)
{
    (void)ctx;
}

static void drain(struct fast_tier *tier, struct gateway_host *host)
{
    if (host->gateway == NULL || process_is_paused(&host->process))
        return;
    timeline_tell(host->process.time, "%s shuts down", host->process.name);
    fake_system_enter(&host->process);
    fl_gateway_drain(host->gateway, 0, on_drained, NULL);
    region_run(tier->region, between(tier, 0, 100 * MS));
    gateway_host_end(host, false);
    region_run(tier->region, between(tier, 0, 500 * MS));
    region_start_gateway(tier->region, host);
}

void fast_tier_restart_gateways(struct fast_tier *tier)
{
    for (unsigned i = 0; i < tier->region->options.gateways; i++)
        drain(tier, &tier->region->gateways[i]);
}

void fast_tier_fail_over(struct fast_tier *tier, struct redis *redis, bool is_silent)
{
    char list[FL_FAST_KEY_SIZE];

    for (struct fast_caller *c = tier->callers; c < tier->callers + FAST_CALLERS; c++) {
        fl_fast_key((struct fl_fast_keys){0}, 0, FL_FAST_KEY_LIST, c->session, list);
        if (redis_key(redis, list) != NULL)
            c->list_lost_us = tier->region->time->now_us;
    }
    redis_fail_over(redis, is_silent);
}

/* Late heartbeats leave a key the least time. */
static void cut_redis(struct fast_tier *tier, const struct redis *redis)
{
    struct region *g = tier->region;

    g->world->happened[FAULT_CUT_REDIS]++;
    timeline_tell(g->time, "%s is disconnected from some", redis->process.name);
    for (unsigned i = 0; i < g->net->n_processes; i++)
        g->net->cut[i][redis->process.number] = g->net->cut[redis->process.number][i] =
            between(tier, 0, 3) != 0;
    region_run(g, between(tier, 0, ttl_us(tier)));
    for (unsigned i = 0; i < g->options.apps; i++)
        pause_for(tier, &g->apps[i].process, between(tier, 0, ttl_us(tier) / 2));
    region_run(g, between(tier, 0, 2 * ttl_us(tier)));
    net_heal(g->net);
}

static void fail_over(struct fast_tier *tier, struct redis *redis)
{
    struct region *g = tier->region;

    redis_replicate(redis);
    region_run(g, between(tier, 0, between(tier, 0, 1) == 0 ? 100 * MS : 2 * ttl_us(tier)));
    g->world->happened[FAULT_REDIS_FAILOVER]++;
    fast_tier_fail_over(tier, redis, between(tier, 0, 1) == 0);
}

static void play_faults(struct fast_tier *tier)
{
    struct region *g = tier->region;

    region_faults_begin(g);
    while (g->time->now_us < g->options.faults_us && !timeline_has_failed(g->time)) {
        struct redis *redis = &tier->servers[between(tier, 0, tier->n_servers - 1)];
        uint64_t choice = between(tier, 0, 3);

        region_run(g, between(tier, 0, 3 * ttl_us(tier)));
        if (choice == 0)
            cut_redis(tier, redis);
        else if (choice == 1)
            drain(tier, &g->gateways[between(tier, 0, g->options.gateways - 1)]);
        else if (choice == 2 && tier->has_failovers)
            fail_over(tier, redis);
        else if (choice == 3)
            pause_for(tier, &tier->callers[0].process, between(tier, 0, ttl_us(tier)));
    }
    region_faults_end(g);
    region_heal(g);
    region_run(g, REGION_SETTLE_US + 4 * ttl_us(tier));
    if (region_granted(g) + tier->callers[0].n_granted + tier->callers[1].n_granted == 0)
        timeline_fail(g->time, "V3: no client has got a fast lock");
}

/* --- Without faults --- */

static uint64_t n_lost(const struct fast_tier *tier)
{
    uint64_t n = tier->callers[0].n_lost + tier->callers[1].n_lost;

    for (unsigned i = 0; i < tier->region->options.apps; i++)
        n += tier->region->apps[i].counts.lost;
    return n;
}

static void check_rolling_restart(struct fast_tier *tier)
{
    struct region *g = tier->region;
    uint64_t before = n_lost(tier);

    region_enter(g, "a rolling restart");
    for (unsigned i = 1; i <= g->options.nodes; i++) {
        (void)replica_stop(&g->replicas[i]);
        region_run(g, 2 * S);
        replica_start(&g->replicas[i]);
        region_run(g, 3 * S);
        drain(tier, &g->gateways[i % g->options.gateways]);
        region_run(g, 2 * S);
    }
    if (n_lost(tier) != before)
        timeline_fail(g->time, "K1: a rolling restart has cost a fast lock");
}

static bool is_believed(const struct fast_tier *tier, const struct belief *belief)
{
    struct belief all[BELIEFS_MAX];
    size_t n = collect_beliefs(tier, all);

    for (size_t i = 0; i < n; i++)
        if (all[i].process == belief->process && all[i].token == belief->token &&
            process_when_us(belief->process, all[i].until_ms) > tier->region->time->now_us)
            return true;
    return false;
}

static void fail_over_all(struct fast_tier *tier)
{
    for (unsigned i = 0; i < tier->n_servers; i++)
        fast_tier_fail_over(tier, &tier->servers[i], false);
}

/* The replicas fall behind. Returns the locks that clients have given up since then. */
static size_t release_unreplicated(struct fast_tier *tier, struct belief *all)
{
    size_t n = collect_beliefs(tier, all), n_released = 0;

    for (unsigned i = 0; i < tier->n_servers; i++)
        redis_replicate(&tier->servers[i]);
    region_run(tier->region, between(tier, 0, ttl_us(tier)));
    for (size_t i = 0; i < n; i++)
        if (!is_believed(tier, &all[i]))
            all[n_released++] = all[i];
    return n_released;
}

static void check_lost_releases(struct fast_tier *tier)
{
    struct region *g = tier->region;
    struct belief all[BELIEFS_MAX];
    size_t n_released = 0;

    region_enter(g, "a failover loses releases");
    /* Unary clients come last in `all`, and release least often. */
    for (int i = 0; i < 10 && (n_released == 0 || all[n_released - 1].how != BY_CALLS); i++)
        n_released = release_unreplicated(tier, all);
    fail_over_all(tier);
    region_run(g, 3 * ttl_us(tier) + delay_us(tier));
    for (size_t i = 0; i < n_released; i++)
        if (key_until_us(tier, &all[i]) != 0)
            timeline_fail(g->time, "K10: %s has released %s, which stays held",
                          all[i].process->name, all[i].name);
}

static void check_lost_lists(struct fast_tier *tier)
{
    struct region *g = tier->region;
    struct belief all[BELIEFS_MAX];
    size_t n = collect_beliefs(tier, all);

    region_enter(g, "the gateways restart, then an empty Redis");
    fast_tier_restart_gateways(tier);
    for (unsigned i = 0; i < tier->n_servers; i++)
        redis_empty_replica(&tier->servers[i]);
    fail_over_all(tier);
    region_run(g, 2 * ttl_us(tier));
    for (size_t i = 0; i < n; i++)
        if (is_believed(tier, &all[i]))
            timeline_fail(g->time, "K9: %s does not learn that Redis has lost %s",
                          all[i].process->name, all[i].name);
}

/* The promise holds, although the gateway cannot learn at first that its setting is wrong. */
static void check_wrong_gateway(struct fast_tier *tier)
{
    const struct fl_fast_config other = {.servers = tier->addresses, .prefix = "other:"};
    const struct fl_fast_config *redis = between(tier, 0, 1) == 0 ? &other : NULL;
    struct region *g = tier->region;
    struct gateway_host *host = &g->gateways[between(tier, 0, g->options.gateways - 1)];
    uint64_t outage_us = between(tier, 500 * MS, 2 * S);

    region_enter(g, redis != NULL ? "a gateway gets another Redis during an outage"
                                  : "a gateway loses its Redis during an outage");
    for (unsigned i = 2; i <= g->options.nodes; i++)
        replica_crash(&g->replicas[i], false);
    region_run(g, 2 * S);
    gateway_host_end(host, false);
    gateway_host_start(host, &(struct fl_gateway_config){.address = "0.0.0.0:1", .redis = redis});
    region_run(g, outage_us / 2);
    for (unsigned i = 0; i < g->options.apps; i++) { /* new ones ask for the servers */
        if (g->apps[i].is_direct) {
            app_crash(&g->apps[i], false);
            app_start(&g->apps[i]);
        }
    }
    region_run(g, outage_us / 2);
    for (unsigned i = 2; i <= g->options.nodes; i++)
        replica_start(&g->replicas[i]);
    region_run(g, 2 * ttl_us(tier));
    drain(tier, host);
}

/* If a fault hides the answer to an unmark, the mark may live on. Its seal must then stay for the
 * day that list.lua gives it (K6). The notes of undone calls stay with it, but no entry may. */
static bool is_seal_from_before(const struct redis *redis, const struct redis_key *list,
                                uint64_t calm_since_us)
{
    return list->members[0].score == 0 && list->members[list->n_members - 1].score < ENTRIES &&
           strtoll(list->members[0].text, NULL, 10) > 0 && list->until_ms != 0 &&
           list->until_ms <= process_ms_at(&redis->process, calm_since_us) + SEAL_MS;
}

static void check_list_is_gone(struct fast_tier *tier, const char *name, uint64_t calm_since_us)
{
    for (struct redis *redis = tier->servers; redis < tier->servers + tier->n_servers; redis++) {
        const struct redis_key *list = redis_key(redis, name);

        if (list != NULL && !is_seal_from_before(redis, list, calm_since_us))
            timeline_fail(tier->region->time, "K1: %s outlives its session on %s", name,
                          redis->process.name);
    }
}

static void check_crash(struct fast_tier *tier)
{
    struct region *g = tier->region;
    struct belief all[BELIEFS_MAX];
    char lists[FAST_CALLERS][FL_FAST_KEY_SIZE];
    uint64_t calm_since_us = g->time->now_us;
    size_t n;

    region_run(g, 3 * ttl_us(tier) + delay_us(tier));
    n = collect_beliefs(tier, all);
    region_enter(g, "all clients crash");
    region_stop_clients(g);
    for (unsigned i = 0; i < FAST_CALLERS; i++) {
        fl_fast_key((struct fl_fast_keys){0}, 0, FL_FAST_KEY_LIST, tier->callers[i].session,
                    lists[i]);
        fast_caller_end(&tier->callers[i]);
    }
    region_run(g, ttl_us(tier) * 3 / 2 + delay_us(tier));
    for (size_t i = 0; i < n; i++)
        if (key_until_us(tier, &all[i]) != 0)
            timeline_fail(g->time, "K1: %s outlives the session of %s", all[i].name,
                          all[i].process->name);
    region_run(g, 4 * ttl_us(tier));
    for (unsigned i = 0; i < FAST_CALLERS; i++)
        check_list_is_gone(tier, lists[i], calm_since_us);
}

/* --- Life --- */

static void draw(struct region_options *o, struct timeline *t)
{
    region_draw(o, t);
    o->gateways = (unsigned)timeline_between(t, 2, 3);
    o->app.ttl_ms = (uint32_t)timeline_between(t, 3000, 6000);
    o->app.wait_ms_max = (uint32_t)timeline_between(t, 500, 5000);
    o->app.hold_ms_max = o->app.ttl_ms << timeline_between(t, 0, 3);
    o->app.think_ms_max = 2000;
    o->app.names = APP_NAMES;
    o->app.workers = (unsigned)timeline_between(t, 1, 2);
    o->apps = (unsigned)timeline_between(t, 2, 4);
    o->fault_every_us = timeline_between(t, 3 * S, 15 * S);
    o->router = (struct fl_router_config){0};
    o->replica.pending_max = 0;
    o->replica.transfer_ms = 100;
    o->lessees = o->app.term_one_in = 0;
    o->has_rogue = o->has_rules = o->has_limits = o->has_force = o->clocks_are_off = false;
    o->has_changes = o->has_rot = o->has_disk_errors = o->has_full_disks = false;
}

static struct fast_tier *add_tier(struct region *g)
{
    struct fast_tier *tier = g->fast = fl_xcalloc(1, sizeof *tier);
    char why[FL_FAST_WHY_BYTES];

    tier->region = g;
    tier->n_servers = (unsigned)between(tier, 1, REDIS_SERVERS_MAX);
    tier->has_failovers = between(tier, 0, 1) == 0;
    for (unsigned i = 0; i < tier->n_servers; i++) {
        struct redis *redis = &tier->servers[i];
        size_t len = strlen(tier->addresses);

        region_add_process(g, &redis->process, "Redis", i + 1);
        redis_init(redis, i);
        redis->executed = on_executed;
        redis->ctx = tier;
        snprintf(tier->addresses + len, sizeof tier->addresses - len, "%s%s", i == 0 ? "" : ",",
                 redis->address);
    }
    tier->config.servers = tier->addresses;
    FL_REQUIRE(fl_fast_shards_parse(tier->addresses, false, &tier->shards, why) == FL_OK);
    region_add_process(g, &tier->job.process, "job", 1);
    tier->job.process.is_up = true;
    for (unsigned i = 0; i < g->options.apps; i++) {
        g->apps[i].fast = tier;
        g->apps[i].is_direct = i % 3 == 1;
    }
    for (unsigned i = 0; i < FAST_CALLERS; i++) {
        region_add_process(g, &tier->callers[i].process, "unary", i + 1);
        fast_caller_start(&tier->callers[i], g);
    }
    return tier;
}

void fast_tier_play(struct world *world)
{
    struct region_options options;
    struct fast_tier *tier;

    draw(&options, &world->time);
    tier = add_tier(world_add_region(world, &options));
    region_enter(tier->region, "faults");
    region_start(tier->region);
    play_faults(tier);
    if (!timeline_has_failed(&world->time))
        check_rolling_restart(tier);
    if (!timeline_has_failed(&world->time))
        fast_tier_check_queue(tier);
    if (!timeline_has_failed(&world->time))
        fast_tier_check_outages(tier);
    if (!timeline_has_failed(&world->time))
        check_lost_releases(tier);
    if (!timeline_has_failed(&world->time))
        check_lost_lists(tier);
    if (!timeline_has_failed(&world->time))
        check_wrong_gateway(tier);
    if (!timeline_has_failed(&world->time))
        check_crash(tier);
}

void fast_tier_free(struct fast_tier *tier)
{
    if (tier == NULL)
        return;
    for (unsigned i = 0; i < FAST_CALLERS; i++)
        fast_caller_end(&tier->callers[i]);
    for (unsigned i = 0; i < tier->n_servers; i++)
        redis_deinit(&tier->servers[i]);
    fl_fast_shards_deinit(&tier->shards);
    fl_buf_deinit(&tier->job.response);
    free(tier);
}
