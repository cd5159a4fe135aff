#include "client/direct.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/hash.h"
#include "client/client.h"
#include "client/clock.h"
#include "client/cluster.h"
#include "client/error_info.h"
#include "lock.pb-c.h"

#define FAST_TIER_PATH "/fencelock.v1.LockService/GetFastTier"
/* An acquire waits for a new answer if the last one is older. */
#define RENEW_MS 60000
/* While locks are in use. Limits how long they stay on servers that the gateways have left. */
#define ASK_INTERVAL_MS 10000

/* ---- Events of the fast tier ---- */

static struct fl_lock *lock_of(struct fl_fast_hold *hold)
{
    return FL_CONTAINER_OF(hold, struct fl_lock, fast);
}

static const char *reason_of(int code)
{
    switch (code) {
    case FL_E_UNREACHABLE:
        return "REDIS_UNREACHABLE";
    case FL_E_TLS:
        return "REDIS_TLS";
    case FL_E_UNSUPPORTED:
        return "REDIS_UNFIT";
    case FL_E_DENIED:
        return "REDIS_DENIED";
    case FL_E_NOSPACE:
        return "REDIS_FULL";
    case FL_E_CONFLICT:
        return "STRICT_ONLY";
    case FL_E_LOST:
        return "LOST";
    default:
        return "REDIS_FAILED";
    }
}

static void set_error(const struct fl_lock *lock, const struct fl_fast_why *from,
                      struct fl_error_info *error)
{
    struct fl_holder holder = {.mode = FL_EXCLUSIVE};

    if (from->holder == NULL) {
        fl_error_set(error, from->code, from->code != 0 ? reason_of(from->code) : NULL, "%s: %s",
                     lock->name, from->text);
        return;
    }
    snprintf(holder.client, sizeof holder.client, "%.*s", FL_STR_ARGS(from->holder->client));
    holder.fast_token.value = from->holder->token;
    holder.held_for_ms = from->holder->held_for_ms;
    holder.lease_left_ms = from->holder->lease_left_ms;
    fl_error_set_held(error, lock->name, from->code, &holder);
}

static void on_acquired(struct fl_fast_hold *hold, const struct fl_fast_why *from)
{
    struct fl_lock *lock = lock_of(hold);
    struct fl_error_info error;

    fl_list_remove(&lock->route.link);
    if (from->code == 0) {
        fl_lock__granted(lock);
        return;
    }
    set_error(lock, from, &error);
    fl_lock__refused(lock, &error);
}

static void on_released(struct fl_fast_hold *hold, const struct fl_fast_why *from)
{
    struct fl_lock *lock = lock_of(hold);
    struct fl_error_info error = {0};

    if (from->code != 0)
        set_error(lock, from, &error);
    fl_lock__released(lock, &error);
}

static void on_lost(struct fl_fast_hold *hold, enum fl_fast_loss loss)
{
    static const enum fl_lost_cause causes[] = {[FL_FAST_LOST_LEASE] = FL_LOST_LEASE,
                                                [FL_FAST_LOST_GONE] = FL_LOST_SESSION_UNKNOWN,
                                                [FL_FAST_LOST_TAKEN] = FL_LOST_SECOND_HOLDER,
                                                [FL_FAST_LOST_STRICT_ONLY] = FL_LOST_STRICT_ONLY};
    struct fl_lock *lock = lock_of(hold);

    fl_lock__lost(lock, causes[loss], "",
                  loss == FL_FAST_LOST_LEASE ? fl_fast_fault_of(hold->cause).remedy : "");
}

/* A holder that watches its lease stops before on_lost, and would never learn why. */
static void on_renewal_refused(struct fl_fast_hold *hold, const char *why)
{
    struct fl_direct *direct = &lock_of(hold)->cluster->direct;

    if (!direct->has_warned_of_renewal)
        fprintf(stderr, "libfencelock: Redis refuses to renew %s: %s\n", hold->name, why);
    direct->has_warned_of_renewal = true;
}

static void on_done(struct fl_fast_hold *hold)
{
    fl_lock__ended(lock_of(hold));
}

/* ---- Acquiring ---- */

static int use_config(struct fl_cluster *cluster, const struct fl_fast_config *config)
{
    struct fl_direct *direct = &cluster->direct;
    char fault[FL_FAST_WHY_BYTES];

    return direct->fast != NULL ? fl_fast_configure(direct->fast, config, fault)
                                : fl_fast_new(cluster->client->loop, config, &direct->fast, fault);
}

/* Without memory, the next acquire tries again. */
static void ask_gateway_later(struct fl_cluster *cluster)
{
    struct fl_direct *direct = &cluster->direct;
    const struct fl_direct_options *options = &cluster->client->redis;

    if ((options->config.servers == NULL || options->has_endpoints) && !direct->is_asking &&
        !cluster->client->is_stopping)
        (void)fl_timer_set(cluster->client->loop, &direct->ask_timer, direct->next_ask_ms);
}

static void acquire(struct fl_lock *lock)
{
    static const struct fl_fast_handler handler = {.on_acquired = on_acquired,
                                                   .on_released = on_released,
                                                   .on_lost = on_lost,
                                                   .on_renewal_refused = on_renewal_refused,
                                                   .on_done = on_done};
    struct fl_client *client = lock->client;
    struct fl_direct *direct = &lock->cluster->direct;
    struct fl_error_info error;
    int r;

    lock->is_direct = true;
    lock->fast = (struct fl_fast_hold){.name = lock->name,
                                       .owner = direct->owner,
                                       .client = client->name,
                                       .request = ++direct->last_request,
                                       .ttl_ms = client->wire.ttl_ms,
                                       .wait_ms = lock->request.wait_ms,
                                       .timeout_ms = client->timeout_ms,
                                       .handler = &handler};
    fl_list_append(&direct->waits, &lock->route.link);
    ask_gateway_later(lock->cluster);
    r = direct->fast != NULL ? FL_OK : use_config(lock->cluster, &client->redis.config);
    if (r == 0)
        r = fl_fast_acquire(direct->fast, &lock->fast);
    if (r == 0)
        return;
    fl_list_remove(&lock->route.link);
    if (r == FL_E_CONFLICT)
        fl_error_set(&error, r, reason_of(r), "%s can be locked only on the strict tier",
                     lock->name);
    else
        fl_error_set_nomem(&error);
    fl_lock__refused(lock, &error);
    fl_lock__ended(lock);
}

/* ---- Requesting the Redis servers from a gateway ---- */

/* "a,b,"; NULL: out of memory. */
static char *join(char *const *items, size_t n)
{
    size_t size = 1;
    char *text, *end;

    for (size_t i = 0; i < n; i++)
        size += strlen(items[i]) + 1;
    text = end = calloc(1, size);
    for (size_t i = 0; text != NULL && i < n; i++) {
        end = stpcpy(end, items[i]);
        *end++ = ',';
    }
    return text;
}

/* The client's own CAs, else those of the system: a password must never travel as plain text. */
static int choose_tls(struct fl_cluster *cluster, struct fl_tls **ret_tls)
{
    struct fl_direct *direct = &cluster->direct;
    char fault[FL_TLS_WHY_BYTES];
    int r = FL_OK;

    if (cluster->client->tls == NULL && direct->system_tls == NULL)
        r = fl_tls_new(&(struct fl_tls_files){0}, &direct->system_tls, fault);
    *ret_tls = cluster->client->tls != NULL ? cluster->client->tls : direct->system_tls;
    return r;
}

/* FL_E_NOT_FOUND: this client must use the gateway. */
static int use_layout(const Fencelock__V1__GetFastTierResponse__Layout *layout,
                      struct fl_fast_config *config)
{
    config->database = layout != NULL && layout->database[0] != '\0' ? layout->database : NULL;
    config->prefix = layout != NULL ? layout->key_prefix : NULL;
    if (layout == NULL)
        return FL_OK;
    config->allows_eviction |= layout->allow_eviction != 0;
    /* A field of a later release may change the keys. */
    if (layout->base.n_unknown_fields != 0 ||
        (layout->sentinel_login && config->sentinel_login.password == NULL))
        return FL_E_NOT_FOUND;
    return FL_OK;
}

static int use_announced_servers(struct fl_cluster *cluster, struct fl_fast_config config,
                                 bool needs_tls)
{
    int r = needs_tls && config.tls == NULL ? choose_tls(cluster, &config.tls) : FL_OK;

    if (config.sentinels == NULL)
        config.sentinels = cluster->client->redis.config.sentinels;
    return r == FL_OK ? use_config(cluster, &config) : r;
}

static void warn_of_servers(struct fl_direct *direct, const char *variable, const char *own,
                            const char *announced)
{
    if (!direct->has_warned_of_servers)
        fprintf(stderr,
                "libfencelock: the gateways use %s but %s is %s: two clients can hold one lock, "
                "unless these are the same servers (then write THEIR_NAME=HOST:PORT)\n",
                announced, variable, own);
    direct->has_warned_of_servers = true;
}

static int use_own_servers(struct fl_cluster *cluster, const struct fl_fast_config *announced)
{
    struct fl_direct *direct = &cluster->direct;
    struct fl_fast_config config = cluster->client->redis.config;

    if (announced->servers[0] == '\0')
        direct->check = (struct fl_direct_check){0};
    else if (fl_direct__check(&config, announced, &direct->check) == FL_E_NOMEM)
        return FL_E_NOMEM;
    if (direct->check.is_unrelated)
        warn_of_servers(direct, "FENCELOCK_REDIS", config.servers, announced->servers);
    else if (direct->check.has_other_sentinels)
        warn_of_servers(direct, "FENCELOCK_REDIS_SENTINELS", config.sentinels,
                        announced->sentinels);
    config.needs_cluster = direct->check.has_other_shards;
    return use_config(cluster, &config);
}

static int use_servers(struct fl_cluster *cluster, const Fencelock__V1__GetFastTierResponse *answer)
{
    struct fl_fast_config config = cluster->client->redis.config;
    char *servers = answer->layout != NULL
                        ? join(answer->layout->servers, answer->layout->n_servers)
                        : join(answer->redis, answer->n_redis);
    char *nodes = answer->layout != NULL
                      ? join(answer->layout->cluster_nodes, answer->layout->n_cluster_nodes)
                      : join(NULL, 0);
    char *sentinels = join(answer->sentinels, answer->n_sentinels);
    char *strict_prefixes = join(answer->strict_prefixes, answer->n_strict_prefixes);
    int r = servers != NULL && nodes != NULL && sentinels != NULL && strict_prefixes != NULL
                ? use_layout(answer->layout, &config)
                : FL_E_NOMEM;

    config.servers = servers;
    config.cluster_nodes = nodes;
    config.sentinels = answer->n_sentinels > 0 ? sentinels : NULL;
    if (r != FL_E_NOMEM && cluster->client->redis.config.servers != NULL)
        r = use_own_servers(cluster, &config);
    else if (r == 0)
        r = use_announced_servers(cluster, config, answer->tls);
    if (r == 0)
        r = fl_fast_set_strict_prefixes(cluster->direct.fast, strict_prefixes);
    free(servers);
    free(nodes);
    free(sentinels);
    free(strict_prefixes);
    return r;
}

static void refuse_other_keys(struct fl_lock *lock)
{
    struct fl_error_info error;

    fl_error_set(&error, FL_E_UNSUPPORTED, reason_of(FL_E_UNSUPPORTED),
                 "%s: FENCELOCK_REDIS would lock other keys than the gateways: use their %s in its "
                 "URL, or unset it",
                 lock->name, lock->cluster->direct.check.unequal_setting);
    fl_lock__refused(lock, &error);
    fl_lock__ended(lock);
}

static void start(struct fl_lock *lock)
{
    if (lock->cluster->direct.check.unequal_setting != NULL)
        refuse_other_keys(lock);
    else if (lock->cluster->direct.uses_redis)
        acquire(lock);
    else
        fl_lock__acquire_in_session(lock); /* which reports errors */
}

static void use_answer(struct fl_cluster *cluster, const Fencelock__V1__GetFastTierResponse *answer)
{
    int r = fl_home__learn(cluster, answer->cluster_id, answer->placement);

    if (r == FL_OK)
        r = answer->n_redis > 0 || answer->layout != NULL ? use_servers(cluster, answer)
                                                          : FL_E_NOT_FOUND;
    if (r == FL_E_NOMEM)
        return;
    cluster->direct.uses_redis = r == FL_OK;
    cluster->direct.renew_at_ms = UINT64_MAX; /* the session finds the home of each name */
}

/* Ends the waits for names that have moved, without an answer: fl_lock__ended() then requests them
 * at their new home. */
static void withdraw_moved_waits(struct fl_cluster *cluster)
{
    struct fl_list taken;

    fl_list_init(&taken);
    fl_list_move_all(&taken, &cluster->direct.waits);
    while (!fl_list_is_empty(&taken)) {
        struct fl_lock *lock = FL_CONTAINER_OF(fl_list_first(&taken), struct fl_lock, route.link);

        fl_list_remove(&lock->route.link);
        if (lock->fast.is_last ||
            (cluster->direct.uses_redis && fl_home__of(cluster->client, lock->name) == cluster))
            fl_list_append(&cluster->direct.waits, &lock->route.link);
        else
            fl_direct__forget(lock);
    }
}

static void on_fast_tier(struct fl_call *call, void *response, const struct fl_error_info *error)
{
    struct fl_cluster *cluster = call->cluster;
    struct fl_client *client = cluster->client;
    struct fl_direct *direct = &cluster->direct;
    struct fl_list taken;

    direct->is_asking = false;
    if (client->redis.config.servers != NULL) {
        if (error == NULL && !client->is_stopping)
            (void)use_servers(cluster, response); /* without memory: as without an answer */
        direct->renew_at_ms = direct->check.unequal_setting != NULL ? 0 : UINT64_MAX;
    } else {
        if (error == NULL && !client->is_stopping) {
            use_answer(cluster, response);
            withdraw_moved_waits(cluster);
        }
        if (direct->uses_redis) /* without an answer: the same servers and table as before */
            direct->renew_at_ms = fl_client_now_ms() + RENEW_MS;
    }
    fl_unpacked_free(response);
    direct->next_ask_ms = fl_loop_now_ms(client->loop) + ASK_INTERVAL_MS;
    if (direct->fast != NULL && !fl_fast_is_idle(direct->fast))
        ask_gateway_later(cluster);
    fl_list_init(&taken);
    fl_list_move_all(&taken, &direct->undecided);
    while (!fl_list_is_empty(&taken)) {
        struct fl_lock *lock = FL_CONTAINER_OF(fl_list_first(&taken), struct fl_lock, route.link);

        fl_list_remove(&lock->route.link);
        if (fl_home__of(client, lock->name) != cluster)
            lock->route.send(&lock->route, fl_routing_home(&client->routing, lock->name));
        else
            start(lock);
    }
}

/* False: out of memory. */
static bool ask_gateway(struct fl_cluster *cluster)
{
    static const Fencelock__V1__GetFastTierRequest request =
        FENCELOCK__V1__GET_FAST_TIER_REQUEST__INIT;

    if (cluster->direct.is_asking)
        return true;
    /* The other half of the timeout is for the lock. Configured servers work without a gateway. */
    cluster->fast_tier_call =
        (struct fl_call){.cluster = cluster,
                         .path = FAST_TIER_PATH,
                         .request = &request.base,
                         .type = &fencelock__v1__get_fast_tier_response__descriptor,
                         .is_repeatable = true,
                         .has_one_attempt = cluster->client->redis.config.servers != NULL,
                         .timeout_ms = cluster->client->timeout_ms / 2,
                         .done = on_fast_tier};
    cluster->direct.is_asking =
        fl_call__try_start(cluster->client, &cluster->fast_tier_call) == FL_OK;
    return cluster->direct.is_asking;
}

static void on_ask_timer(struct fl_timer *timer, uint64_t now_ms)
{
    struct fl_cluster *cluster = FL_CONTAINER_OF(timer, struct fl_cluster, direct.ask_timer);

    cluster->direct.next_ask_ms = now_ms + ASK_INTERVAL_MS;
    if (!ask_gateway(cluster))
        ask_gateway_later(cluster);
}

/* ---- Operations of locks ---- */

void fl_direct__acquire(struct fl_lock *lock)
{
    struct fl_direct *direct = &lock->cluster->direct;

    if (fl_client_now_ms() >= direct->renew_at_ms && ask_gateway(lock->cluster))
        fl_list_append(&direct->undecided, &lock->route.link);
    else
        start(lock);
}

void fl_direct__release(struct fl_lock *lock)
{
    fl_fast_release(lock->cluster->direct.fast, &lock->fast);
}

void fl_direct__forget(struct fl_lock *lock)
{
    fl_fast_forget(lock->cluster->direct.fast, &lock->fast);
}

void fl_direct__connection_error(const struct fl_lock *lock, struct fl_error_info *error)
{
    struct fl_fast_server server;
    int code;

    *error = (struct fl_error_info){0};
    if (lock->fast.state == FL_FAST_OVER)
        return;
    server = fl_fast_server_of(lock->cluster->direct.fast, &lock->fast);
    code = fl_fast_fault_of(server.cause).code;
    if (code != FL_OK)
        fl_error_set(error, code, reason_of(code), "Redis %s: %s", server.name, server.why);
}

/* ---- Statistics ---- */

struct stats_op {
    struct fl_op op;
    struct fl_fast_stats *stats;
};

static void read_stats(struct fl_op *op, struct fl_client *client)
{
    struct fl_fast_stats *stats = FL_CONTAINER_OF(op, struct stats_op, op)->stats;

    FL_LIST_EACH(link, &client->clusters)
    {
        const struct fl_fast *fast = FL_CONTAINER_OF(link, struct fl_cluster, link)->direct.fast;
        const struct fl_fast_counts *counts = fast != NULL ? fl_fast_counts(fast) : NULL;

        if (counts == NULL)
            continue;
        stats->grants += counts->grants;
        stats->releases += counts->releases;
        stats->overlaps += counts->overlaps;
        stats->vanished += counts->vanished;
        stats->expired_leases += counts->expired_leases;
        stats->late_grants += counts->late_grants;
        stats->disconnects += counts->disconnects;
    }
    fl_client__finish(client, op, NULL);
}

void fl_client_fast_stats(struct fl_client *client, struct fl_fast_stats *ret_stats)
{
    struct stats_op asked = {.op = {.start = read_stats}, .stats = ret_stats};

    if (ret_stats == NULL)
        return;
    *ret_stats = (struct fl_fast_stats){0};
    if (fl_client__is_usable(client))
        fl_client__run(client, &asked.op);
}

/* ---- Life cycle ---- */

void fl_direct__init(struct fl_direct *direct, const struct fl_direct_options *options,
                     uint64_t seed)
{
    fl_list_init(&direct->waits);
    fl_list_init(&direct->undecided);
    snprintf(direct->owner, sizeof direct->owner, "c_%016" PRIx64 "%016" PRIx64, seed,
             fl_hash_mix64(seed ^ (uint64_t)(uintptr_t)direct));
    direct->ask_timer = FL_TIMER_INIT(on_ask_timer);
    if (options->config.servers == NULL && !options->uses_gateway)
        return;
    direct->uses_redis = !options->uses_gateway;
    direct->renew_at_ms = direct->uses_redis && options->has_endpoints ? 0 : UINT64_MAX;
}

void fl_direct__deinit(struct fl_direct *direct)
{
    fl_tls_free(direct->system_tls);
}

static void on_freed(void *ctx)
{
    struct fl_cluster *cluster = ctx;

    cluster->direct.fast = NULL;
    cluster->direct.stopped(cluster);
}

void fl_direct__stop(struct fl_cluster *cluster, void (*stopped)(struct fl_cluster *cluster))
{
    struct fl_direct *direct = &cluster->direct;

    fl_timer_clear(cluster->client->loop, &direct->ask_timer);
    if (direct->fast == NULL)
        return;
    direct->stopped = stopped;
    fl_fast_free(direct->fast, cluster->client->timeout_ms, on_freed, cluster);
}
