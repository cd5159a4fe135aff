#include "client/link/direct.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "base/alloc.h"
#include "base/stderr.h"
#include "client/link/call.h"
#include "client/link/clock.h"
#include "client/link/direct_check.h"

/* An acquire waits for a new answer if the last one is older. */
#define RENEW_MS 60000
/* While locks are in use. Limits how long they stay on servers that the gateways have left. */
#define ASK_INTERVAL_MS 10000

struct fl_direct {
    struct fl_cluster *cluster;
    bool uses_redis;              /* else the session acquires fast locks */
    struct fl_direct_check check; /* of configured servers */
    bool has_warned_of_servers, has_warned_of_renewal;
    struct fl_client_call call; /* to the gateway; serves all requests that wait for it */
    uint64_t renew_at_ms;       /* request the servers and the table again; UINT64_MAX: never */
    struct fl_timer ask_timer;  /* requests them in the background, while Redis is in use */
    uint64_t next_ask_ms;       /* on the clock of the loop */
    struct fl_fast *fast;       /* NULL: not needed yet, or freed */
    char owner[FL_FAST_OWNER_MAX + 1];
    struct fl_list waits; /* of fl_direct_hold.link: for the gateway's answer, or for a grant */
};

/* ---- Events of the fast tier ---- */

static struct fl_direct_hold *wait_of(struct fl_fast_hold *fast)
{
    return FL_CONTAINER_OF(fast, struct fl_direct_hold, fast);
}

static struct fl_direct *direct_of(const struct fl_hold *hold)
{
    return fl_cluster__of(hold->target)->direct;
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

static void set_error(const char *name, const struct fl_fast_why *from, struct fl_error_info *error)
{
    struct fl_holder holder = {.mode = FL_EXCLUSIVE};

    if (from->holder == NULL) {
        fl_error_set(error, from->code, from->code != 0 ? reason_of(from->code) : NULL, "%s: %s",
                     name, from->text);
        return;
    }
    snprintf(holder.client, sizeof holder.client, "%.*s", FL_STR_ARGS(from->holder->client));
    holder.fast_token.value = from->holder->token;
    holder.held_for_ms = from->holder->held_for_ms;
    holder.lease_left_ms = from->holder->lease_left_ms;
    fl_error_set_held(error, name, from->code, &holder);
}

/* The gateway acquires instead, until it is asked for the servers again. */
static void avoid_servers(struct fl_direct *direct)
{
    direct->uses_redis = false;
    direct->renew_at_ms = fl_client_now_ms() + ASK_INTERVAL_MS;
}

static bool is_declined(struct fl_fast_hold *fast)
{
    return fast->cause == FL_FAST_CAUSE_FOREIGN && fast->state == FL_FAST_OVER &&
           wait_of(fast)->hold->state == FL_HOLD_REQUESTED;
}

static void use_session(struct fl_hold *hold)
{
    fl_hold_step(hold, &(struct fl_hold_event){.type = FL_HOLD_EV_DECLINED,
                                               .now_ms = fl_client_now_ms(),
                                               .backend = &fl_session_backend});
}

/* The gateway's loopback address leads nowhere on another host. But the server may also be down. */
static void suggest_gateway(const struct fl_direct *direct, const struct fl_fast_hold *fast,
                            struct fl_error_info *error)
{
    struct fl_fast_server server = fl_fast_server_of(direct->fast, fast);
    size_t len = strlen(error->message);

    if (direct->cluster->service->redis.config.servers == NULL && server.is_local &&
        server.cause == FL_FAST_CAUSE_UNREACHABLE)
        snprintf(error->message + len, sizeof error->message - len,
                 "; if that Redis is on another host, set FENCELOCK_REDIS=gateway");
}

static void on_acquired(struct fl_fast_hold *fast, const struct fl_fast_why *from)
{
    struct fl_hold *hold = wait_of(fast)->hold;
    struct fl_error_info error;
    char warning[FL_FAST_WHY_BYTES];

    if (fl_fast_take_warning(direct_of(hold)->fast, warning))
        fl_stderr_printf("libfencelock: using another Sentinel: %s\n", warning);
    fl_list_remove(&wait_of(fast)->link);
    if (from->code == 0) {
        fast->timeout_ms = hold->routing->timeout_ms; /* the release has a whole one */
        hold->request.token = fast->token;
        fl_hold__report(hold, FL_HOLD_EV_GRANTED, NULL);
        return;
    }
    if (fast->cause == FL_FAST_CAUSE_FOREIGN)
        avoid_servers(direct_of(hold));
    if (is_declined(fast))
        return; /* on_done() follows at once */
    set_error(fast->name, from, &error);
    if (from->code == FL_E_UNREACHABLE)
        suggest_gateway(direct_of(hold), fast, &error);
    fl_hold__report(hold, FL_HOLD_EV_REFUSED, &error);
}

static void on_released(struct fl_fast_hold *fast, const struct fl_fast_why *from)
{
    struct fl_error_info error = {0};

    if (from->code != 0)
        set_error(fast->name, from, &error);
    fl_hold__report(wait_of(fast)->hold,
                    from->code == FL_E_UNREACHABLE ? FL_HOLD_EV_UNRELEASED : FL_HOLD_EV_RELEASED,
                    &error);
}

static void on_lost(struct fl_fast_hold *fast, enum fl_fast_loss loss)
{
    static const enum fl_lost_cause causes[] = {[FL_FAST_LOST_LEASE] = FL_LOST_LEASE,
                                                [FL_FAST_LOST_GONE] = FL_LOST_SESSION_UNKNOWN,
                                                [FL_FAST_LOST_TAKEN] = FL_LOST_SECOND_HOLDER,
                                                [FL_FAST_LOST_STRICT_ONLY] = FL_LOST_STRICT_ONLY};
    const char *reason = NULL;

    if (loss == FL_FAST_LOST_LEASE)
        reason = fl_fast_fault_of(fast->cause).remedy;
    else if (loss == FL_FAST_LOST_GONE)
        reason = "Redis no longer has the lock";
    fl_hold__report_loss(wait_of(fast)->hold, FL_HOLD_EV_LOST, causes[loss], reason);
}

/* A holder that watches its lease stops before on_lost, and would never learn why. */
static void on_renewal_refused(struct fl_fast_hold *fast, const char *why)
{
    struct fl_direct *direct = direct_of(wait_of(fast)->hold);

    if (!direct->has_warned_of_renewal)
        fl_stderr_printf("libfencelock: Redis refuses to renew %s: %s\n", fast->name, why);
    direct->has_warned_of_renewal = true;
}

static void on_done(struct fl_fast_hold *fast)
{
    if (is_declined(fast))
        use_session(wait_of(fast)->hold);
    else
        fl_hold__report(wait_of(fast)->hold, FL_HOLD_EV_DONE, NULL);
}

/* ---- Acquiring ---- */

static int use_config(struct fl_cluster *cluster, const struct fl_fast_config *config)
{
    struct fl_direct *direct = cluster->direct;
    char fault[FL_FAST_WHY_BYTES];

    return direct->fast != NULL ? fl_fast_configure(direct->fast, config, fault)
                                : fl_fast_new(cluster->service->loop, config, &direct->fast, fault);
}

/* Without memory, the next acquire tries again. */
static void ask_gateway_later(struct fl_cluster *cluster)
{
    struct fl_direct *direct = cluster->direct;
    const struct fl_direct_options *options = &cluster->service->redis;

    if ((options->config.servers == NULL || options->has_endpoints) &&
        !fl_list_is_linked(&direct->call.link))
        (void)fl_timer_set(cluster->service->loop, &direct->ask_timer, direct->next_ask_ms);
}

/* From the kernel, each time: the clones of a machine's snapshot have the same owner, counters and
 * generators, and Redis would take the request of one for a retry by the other. */
static bool draw_request_id(uint64_t *ret_id)
{
    if (getrandom(ret_id, sizeof *ret_id, 0) != sizeof *ret_id)
        return false;
    *ret_id |= 1; /* 0 means none */
    return true;
}

/* The wait for the gateway's answer may have used up to half of it. */
static uint32_t rest_of_timeout_ms(const struct fl_hold *hold)
{
    uint64_t end_ms = fl_client_now_ms() + hold->request.wait_ms;
    uint64_t used_ms = end_ms > hold->wait_until_ms ? end_ms - hold->wait_until_ms : 0;
    uint32_t timeout_ms = hold->routing->timeout_ms;

    return timeout_ms - (used_ms < timeout_ms / 2 ? (uint32_t)used_ms : timeout_ms / 2);
}

static void acquire_at_redis(struct fl_cluster *cluster, struct fl_direct_hold *wait)
{
    static const struct fl_fast_handler handler = {.on_acquired = on_acquired,
                                                   .on_released = on_released,
                                                   .on_lost = on_lost,
                                                   .on_renewal_refused = on_renewal_refused,
                                                   .now_ms = fl_client_now_ms,
                                                   .on_done = on_done};
    struct fl_service *service = cluster->service;
    struct fl_direct *direct = cluster->direct;
    struct fl_error_info error;
    int r;

    wait->fast = (struct fl_fast_hold){.name = wait->hold->request.name,
                                       .owner = direct->owner,
                                       .client = service->wire.name,
                                       .ttl_ms = service->wire.ttl_ms,
                                       .renewal_ms = service->heartbeat_ms,
                                       .outlast_ms = service->wire.lock_delay_ms,
                                       .wait_ms = wait->hold->request.wait_ms,
                                       .timeout_ms = rest_of_timeout_ms(wait->hold),
                                       .handler = &handler};
    if (!draw_request_id(&wait->fast.request)) {
        fl_error_set(&error, FL_E_INTERNAL, NULL, "no request ID: getrandom() has failed");
        fl_hold__refuse(wait->hold, &error);
        return;
    }
    fl_list_append(&direct->waits, &wait->link);
    ask_gateway_later(cluster);
    r = direct->fast != NULL ? FL_OK : use_config(cluster, &service->redis.config);
    if (r == 0)
        r = fl_fast_acquire(direct->fast, &wait->fast);
    if (r == 0)
        return;
    fl_list_remove(&wait->link);
    if (r == FL_E_CONFLICT)
        fl_error_set(&error, r, reason_of(r), "%s can be locked only on the strict tier",
                     wait->fast.name);
    else
        fl_error_set_nomem(&error);
    fl_hold__refuse(wait->hold, &error);
}

static void start(struct fl_cluster *cluster, struct fl_direct_hold *wait)
{
    const char *unequal_setting = cluster->direct->check.unequal_setting;
    struct fl_error_info error;

    if (unequal_setting != NULL) {
        fl_error_set(&error, FL_E_UNSUPPORTED, reason_of(FL_E_UNSUPPORTED),
                     "%s: FENCELOCK_REDIS would use different Redis keys than the gateways: put "
                     "the gateways' %s in the URL, or unset FENCELOCK_REDIS",
                     wait->hold->request.name, unequal_setting);
        fl_hold__refuse(wait->hold, &error);
    } else if (cluster->direct->uses_redis) {
        acquire_at_redis(cluster, wait);
    } else { /* the session also reports why the gateway does not answer */
        use_session(wait->hold);
    }
}

static void cancel(struct fl_hold *hold)
{
    struct fl_direct_hold *wait = hold->backend_data;

    if (!fl_list_is_linked(&wait->link))
        return; /* Redis has refused, and the request ends by itself */
    fl_list_remove(&wait->link);
    if (wait->fast.state == FL_FAST_OVER)
        on_done(&wait->fast);
    else
        fl_fast_forget(direct_of(hold)->fast, &wait->fast);
}

static void withdraw(struct fl_hold *hold)
{
    const struct fl_direct_hold *wait = hold->backend_data;

    if (wait->fast.state == FL_FAST_OVER || !wait->fast.is_last)
        cancel(hold);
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
static int choose_tls(struct fl_service *service, struct fl_tls **ret_tls)
{
    char fault[FL_TLS_WHY_BYTES];
    int r = FL_OK;

    if (service->tls == NULL && service->redis.system_tls == NULL)
        r = fl_tls_new(&(struct fl_tls_files){0}, &service->redis.system_tls, fault);
    *ret_tls = service->tls != NULL ? service->tls : service->redis.system_tls;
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
                                 const Fencelock__V1__GetFastTierResponse *answer)
{
    int r = answer->tls && config.tls == NULL ? choose_tls(cluster->service, &config.tls) : FL_OK;

    config.tag = answer->server_tag[0] != '\0' ? answer->server_tag : NULL;
    if (config.sentinels == NULL)
        config.sentinels = cluster->service->redis.config.sentinels;
    return r == FL_OK ? use_config(cluster, &config) : r;
}

static void warn_of_servers(struct fl_direct *direct, const char *variable, const char *own,
                            const char *announced)
{
    if (!direct->has_warned_of_servers)
        fl_stderr_printf(
            "libfencelock: the gateways use %s but %s is %s: two clients can hold one lock if "
            "these are different servers. If they are the same servers, list each as "
            "THEIR_NAME=HOST:PORT, where THEIR_NAME is the name or address that the gateways "
            "use for it\n",
            announced, variable, own);
    direct->has_warned_of_servers = true;
}

static int use_own_servers(struct fl_cluster *cluster, const struct fl_fast_config *announced)
{
    struct fl_direct *direct = cluster->direct;
    struct fl_fast_config config = cluster->service->redis.config;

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
    struct fl_fast_config config = cluster->service->redis.config;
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
    if (r != FL_E_NOMEM && cluster->service->redis.config.servers != NULL)
        r = use_own_servers(cluster, &config);
    else if (r == 0)
        r = use_announced_servers(cluster, config, answer);
    if (r == 0)
        r = fl_fast_set_strict_prefixes(cluster->direct->fast, strict_prefixes);
    free(servers);
    free(nodes);
    free(sentinels);
    free(strict_prefixes);
    return r;
}

/* True: the cluster now grants strict locks for the names that this client has in Redis. */
static bool use_answer(struct fl_cluster *cluster, const Fencelock__V1__GetFastTierResponse *answer)
{
    int r = fl_cluster__learn(cluster, answer->cluster_id, answer->placement);

    if (r == FL_OK)
        r = answer->n_redis > 0 || answer->layout != NULL ? use_servers(cluster, answer)
                                                          : FL_E_NOT_FOUND;
    if (r == FL_E_NOMEM)
        return false;
    cluster->direct->uses_redis = r == FL_OK;
    cluster->direct->renew_at_ms = UINT64_MAX; /* the session finds the home of each name */
    return answer->cluster_has_no_redis && cluster->direct->fast != NULL;
}

static void continue_waits(struct fl_cluster *cluster)
{
    struct fl_direct *direct = cluster->direct;
    struct fl_list taken;

    fl_list_init(&taken);
    fl_list_move_all(&taken, &direct->waits);
    while (!fl_list_is_empty(&taken)) {
        struct fl_direct_hold *wait = FL_CONTAINER_OF(taken.next, struct fl_direct_hold, link);
        bool is_home =
            fl_routing_home(wait->hold->routing, wait->hold->route.name) == &cluster->target;

        fl_list_move(&direct->waits, &wait->link);
        if (is_home && wait->fast.state == FL_FAST_OVER) {
            fl_list_remove(&wait->link);
            if (wait->hold->route.give_up_ms != UINT64_MAX)
                wait->hold->request.answer_by_ms = wait->hold->route.give_up_ms;
            start(cluster, wait);
        } else if (!is_home || !direct->uses_redis) {
            withdraw(wait->hold);
        }
    }
}

/* Each host has its own Redis, which would grant the same locks as the others. Only this answer
 * says so. An error concerns one gateway, and is no reason to leave Redis. */
static bool is_redis_unshared(const Fencelock__V1__GetFastTierResponse *answer)
{
    return answer->layout != NULL && answer->layout->not_shared;
}

static void on_fast_tier(struct fl_client_call *call, void *response,
                         const struct fl_error_info *error)
{
    struct fl_cluster *cluster = call->cluster;
    struct fl_direct *direct = cluster->direct;
    bool is_redis_gone = false;

    if (error == NULL && is_redis_unshared(response)) {
        avoid_servers(direct);
    } else if (cluster->service->redis.config.servers != NULL) {
        if (error == NULL) {
            (void)use_servers(cluster, response); /* without memory: as without an answer */
            direct->uses_redis = true;
        }
        if (direct->uses_redis)
            direct->renew_at_ms = direct->check.unequal_setting != NULL ? 0 : UINT64_MAX;
    } else {
        if (error == NULL)
            is_redis_gone = use_answer(cluster, response);
        if (direct->uses_redis) /* without an answer: the same servers and table as before */
            direct->renew_at_ms = fl_client_now_ms() + RENEW_MS;
    }
    fl_unpacked_free(response);
    direct->next_ask_ms = fl_loop_now_ms(cluster->service->loop) + ASK_INTERVAL_MS;
    if (direct->fast != NULL && !fl_fast_is_idle(direct->fast))
        ask_gateway_later(cluster);
    continue_waits(cluster);
    if (is_redis_gone) /* all names are strict now; without memory, the next answer does it */
        (void)fl_fast_set_strict_prefixes(direct->fast, NULL);
}

/* False: out of memory. */
static bool ask_gateway(struct fl_cluster *cluster)
{
    if (fl_list_is_linked(&cluster->direct->call.link))
        return true;
    /* The other half of the timeout is for the lock. Configured servers work without a gateway. */
    cluster->direct->call =
        (struct fl_client_call){.cluster = cluster,
                                .request = &fl_call_get_fast_tier.base,
                                .has_one_attempt = cluster->service->redis.config.servers != NULL,
                                .timeout_ms = cluster->service->timeout_ms / 2,
                                .done = on_fast_tier};
    return fl_call__try_start(cluster->service, &cluster->direct->call) == FL_OK;
}

static void on_ask_timer(struct fl_timer *timer, uint64_t now_ms)
{
    struct fl_cluster *cluster = FL_CONTAINER_OF(timer, struct fl_direct, ask_timer)->cluster;

    cluster->direct->next_ask_ms = now_ms + ASK_INTERVAL_MS;
    if (!ask_gateway(cluster))
        ask_gateway_later(cluster);
}

/* ---- The back end ---- */

/* NULL: out of memory. */
static struct fl_direct *new_direct(struct fl_cluster *cluster)
{
    const struct fl_direct_options *options = &cluster->service->redis;
    struct fl_random *random = &cluster->service->random;
    struct fl_direct *direct = calloc(1, sizeof *direct);

    if (direct == NULL)
        return NULL;
    direct->cluster = cluster;
    fl_list_init(&direct->waits);
    snprintf(direct->owner, sizeof direct->owner, "c_%016" PRIx64 "%016" PRIx64,
             fl_random_u64(random), fl_random_u64(random));
    direct->ask_timer = FL_TIMER_INIT(on_ask_timer);
    direct->uses_redis = options->config.servers != NULL;
    if (options->uses_gateway || (direct->uses_redis && !options->has_endpoints))
        direct->renew_at_ms = UINT64_MAX;
    return direct;
}

static void acquire(struct fl_hold *hold)
{
    struct fl_cluster *cluster = fl_cluster__of(hold->target);
    struct fl_direct_hold *wait = hold->backend_data;

    wait->hold = hold;
    hold->trusted_until_ms = &wait->fast.until_ms;
    if (cluster->direct == NULL)
        cluster->direct = new_direct(cluster);
    if (cluster->direct == NULL)
        fl_hold__refuse(hold, &fl_error_nomem);
    else if (fl_client_now_ms() >= cluster->direct->renew_at_ms && ask_gateway(cluster))
        fl_list_append(&cluster->direct->waits, &wait->link);
    else
        start(cluster, wait);
}

/* The tier deletes the key of a lock that it has lost, and the result does not matter. */
static void release(struct fl_hold *hold)
{
    struct fl_direct_hold *wait = hold->backend_data;

    /* After a pause of the process, a release can come before the tier's timer (H6). */
    if (wait->fast.state == FL_FAST_HELD && fl_client_now_ms() >= wait->fast.until_ms)
        on_lost(&wait->fast, FL_FAST_LOST_LEASE);
    if (hold->state == FL_HOLD_LOST && wait->fast.state != FL_FAST_HELD)
        fl_hold__report(hold, FL_HOLD_EV_UNRELEASED, NULL);
    else
        fl_fast_release(direct_of(hold)->fast, &wait->fast);
}

static void connection_error(const struct fl_hold *hold, struct fl_error_info *error)
{
    const struct fl_direct_hold *wait = hold->backend_data;
    struct fl_fast_server server;
    int code;

    if (wait->fast.state == FL_FAST_OVER) { /* it waits for the gateway */
        *error = direct_of(hold)->call.last_error;
        return;
    }
    server = fl_fast_server_of(direct_of(hold)->fast, &wait->fast);
    code = fl_fast_fault_of(server.cause).code;
    if (code != FL_OK)
        fl_error_set(error, code, reason_of(code), "Redis %s: %s", server.name, server.why);
}

const struct fl_hold_backend fl_direct_backend = {.acquire = acquire,
                                                  .cancel = cancel,
                                                  .withdraw = withdraw,
                                                  .release = release,
                                                  .connection_error = connection_error};

/* ---- Life cycle ---- */

const struct fl_fast_counts *fl_direct__counts(const struct fl_cluster *cluster)
{
    const struct fl_direct *direct = cluster->direct;

    return direct != NULL && direct->fast != NULL ? fl_fast_counts(direct->fast) : NULL;
}

static void on_freed(void *ctx)
{
    struct fl_cluster *cluster = ctx;

    cluster->direct->fast = NULL;
    cluster->service->on_change(cluster->service);
}

void fl_direct__stop(struct fl_cluster *cluster)
{
    struct fl_direct *direct = cluster->direct;

    if (direct == NULL)
        return;
    fl_timer_clear(cluster->service->loop, &direct->ask_timer);
    if (direct->fast != NULL)
        fl_fast_free(direct->fast, cluster->service->timeout_ms, on_freed, cluster);
}
