#include "client/direct.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/hash.h"
#include "base/value.h"
#include "client/client.h"
#include "client/clock.h"
#include "client/cluster.h"
#include "client/endpoints.h"
#include "client/error_info.h"
#include "lock.pb-c.h"

#define FAST_TIER_PATH "/fencelock.v1.LockService/GetFastTier"
#define RENEW_MS       60000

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
    struct fl_error_info error;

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

    fl_lock__lost(lock, causes[loss], "", "");
}

static void on_done(struct fl_fast_hold *hold)
{
    fl_lock__ended(lock_of(hold));
}

/* ---- Acquiring ---- */

static int connect_to_redis(struct fl_cluster *cluster)
{
    struct fl_client *client = cluster->client;
    struct fl_direct *direct = &cluster->direct;
    const struct fl_direct_options *options = &client->redis;
    const struct fl_fast_config config = {
        .servers = direct->servers != NULL ? direct->servers : options->servers,
        .sentinels = direct->sentinels != NULL ? direct->sentinels : options->sentinels,
        .user = options->user,
        .password = options->password,
        .tls = options->tls != NULL ? options->tls
               : direct->is_secure  ? client->tls
                                    : NULL,
        .tls_name = options->tls_name,
        .reloads_files = true};
    char fault[256];

    /* fl_direct_options__init() has checked the configuration. */
    return direct->fast != NULL ? FL_OK : fl_fast_new(client->loop, &config, &direct->fast, fault);
}

static void acquire(struct fl_lock *lock)
{
    static const struct fl_fast_handler handler = {.on_acquired = on_acquired,
                                                   .on_released = on_released,
                                                   .on_lost = on_lost,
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
    r = connect_to_redis(lock->cluster);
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

static void swap(char **a, char **b)
{
    char *old = *a;

    *a = *b;
    *b = old;
}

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

static int use_servers(struct fl_cluster *cluster, const Fencelock__V1__GetFastTierResponse *answer)
{
    struct fl_direct *direct = &cluster->direct;
    char *servers = join(answer->redis, answer->n_redis);
    char *sentinels = join(answer->sentinels, answer->n_sentinels);
    char *strict_prefixes = join(answer->strict_prefixes, answer->n_strict_prefixes);
    int r = FL_E_NOMEM;

    if (servers != NULL && sentinels != NULL && strict_prefixes != NULL) {
        swap(&direct->servers, &servers);
        if (answer->n_sentinels > 0)
            swap(&direct->sentinels, &sentinels);
        direct->is_secure = answer->tls;
        r = connect_to_redis(cluster);
    }
    if (r == 0)
        r = fl_fast_set_strict_prefixes(direct->fast, strict_prefixes);
    free(servers);
    free(sentinels);
    free(strict_prefixes);
    return r;
}

static void start(struct fl_lock *lock)
{
    if (lock->cluster->direct.uses_redis)
        acquire(lock);
    else
        fl_lock__acquire_in_session(lock); /* which reports errors */
}

static void use_answer(struct fl_cluster *cluster, const Fencelock__V1__GetFastTierResponse *answer)
{
    int r = fl_home__learn(cluster, answer->cluster_id, answer->placement);

    if (r == FL_OK)
        r = answer->n_redis > 0 ? use_servers(cluster, answer) : FL_E_NOT_FOUND;
    if (r == FL_E_NOMEM)
        return;
    cluster->direct.uses_redis = r == FL_OK;
    cluster->direct.renew_at_ms = UINT64_MAX; /* the session finds the home of each name */
}

static void on_fast_tier(struct fl_call *call, void *response, const struct fl_error_info *error)
{
    struct fl_cluster *cluster = call->cluster;
    struct fl_client *client = cluster->client;
    struct fl_direct *direct = &cluster->direct;
    struct fl_list taken;

    direct->is_asking = false;
    if (error == NULL && !client->is_stopping)
        use_answer(cluster, response);
    fl_unpacked_free(response);
    if (direct->uses_redis) /* without an answer: the same servers and table as before */
        direct->renew_at_ms = fl_client_now_ms() + RENEW_MS;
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
    /* The other half of the timeout is for the lock. */
    cluster->fast_tier_call =
        (struct fl_call){.cluster = cluster,
                         .path = FAST_TIER_PATH,
                         .request = &request.base,
                         .type = &fencelock__v1__get_fast_tier_response__descriptor,
                         .is_repeatable = true,
                         .timeout_ms = cluster->client->timeout_ms / 2,
                         .done = on_fast_tier};
    cluster->direct.is_asking =
        fl_call__try_start(cluster->client, &cluster->fast_tier_call) == FL_OK;
    return cluster->direct.is_asking;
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

    *error = (struct fl_error_info){0};
    if (fl_fast_server(lock->cluster->direct.fast, lock->fast.shard, &server) && server.code != 0)
        fl_error_set(error, server.code, reason_of(server.code), "Redis %s: %s", server.name,
                     server.why);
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

static int copy(char **to, const char *from)
{
    *to = from != NULL ? strdup(from) : NULL;
    if (*to != NULL)
        (*to)[fl_value_chomp(fl_str_from(from)).len] = '\0';
    return from == NULL || *to != NULL ? FL_OK : FL_E_NOMEM;
}

static bool uses_gateway(const struct fl_direct_options *options)
{
    return fl_value_is(fl_value_trim(fl_str_from(options->servers)), "gateway");
}

static int check(const struct fl_direct_options *options, struct fl_error_info *error)
{
    const struct fl_fast_config config = {.servers = options->servers,
                                          .sentinels = options->sentinels};
    char fault[256];
    int r = fl_fast_check(&config, fault);

    if (r == FL_E_INVALID) {
        fl_error_set(error, r, "INVALID_ARGUMENT", "invalid list of Redis servers: %s", fault);
        return fl_error_set_field(error, "redis");
    }
    return r < 0 ? fl_error_set_nomem(error) : FL_OK;
}

/* With Sentinels, `servers` has names instead of addresses. */
static int read_addresses(struct fl_direct_options *options, const struct fl_client_tls **tls,
                          struct fl_error_info *error)
{
    bool has_sentinels = options->sentinels != NULL;
    char **addresses = has_sentinels ? &options->sentinels : &options->servers, *typed = *addresses;
    int r;

    if (typed == NULL || uses_gateway(options))
        return FL_OK;
    r = fl_client__read_endpoints(typed, has_sentinels ? FL_PORT_SENTINEL : FL_PORT_REDIS,
                                  addresses, tls, error);
    free(typed);
    return r;
}

int fl_direct_options__init(struct fl_direct_options *options, const struct fl_redis_options *given,
                            struct fl_error_info *error)
{
    static const struct fl_redis_options none;
    const struct fl_client_tls *tls = given != NULL ? given->tls : NULL;
    int r;

    if (given == NULL)
        given = &none;
    r = copy(&options->servers, fl_client__setting(given->servers, "FENCELOCK_REDIS"));
    if (r == 0)
        r = copy(&options->sentinels,
                 fl_client__setting(given->sentinels, "FENCELOCK_REDIS_SENTINELS"));
    if (r == 0)
        r = copy(&options->user, fl_client__setting(given->user, "FENCELOCK_REDIS_USER"));
    if (r == 0)
        r = copy(&options->password,
                 fl_client__setting(given->password, "FENCELOCK_REDIS_PASSWORD"));
    if (r < 0)
        return fl_error_set_nomem(error);
    r = read_addresses(options, &tls, error);
    if (r == FL_OK)
        r = fl_client__load_tls("FENCELOCK_REDIS", tls, &options->tls, &options->tls_name, error);
    if (r < 0 || options->servers == NULL || uses_gateway(options))
        return r;
    return check(options, error);
}

void fl_direct_options__deinit(struct fl_direct_options *options)
{
    free(options->servers);
    free(options->sentinels);
    free(options->user);
    free(options->password);
    free(options->tls_name);
    fl_tls_free(options->tls);
}

void fl_direct__init(struct fl_direct *direct, const struct fl_direct_options *options,
                     uint64_t seed)
{
    fl_list_init(&direct->waits);
    fl_list_init(&direct->undecided);
    snprintf(direct->owner, sizeof direct->owner, "c_%016" PRIx64 "%016" PRIx64, seed,
             fl_hash_mix64(seed ^ (uint64_t)(uintptr_t)direct));
    if (options->servers == NULL)
        return;
    direct->uses_redis = !uses_gateway(options);
    direct->renew_at_ms = UINT64_MAX;
}

void fl_direct__deinit(struct fl_direct *direct)
{
    free(direct->servers);
    free(direct->sentinels);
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

    if (direct->fast == NULL)
        return;
    direct->stopped = stopped;
    fl_fast_free(direct->fast, cluster->client->timeout_ms, on_freed, cluster);
}
