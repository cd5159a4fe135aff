/* Describes the gateway's Redis servers to clients, the leader, the log and the metrics. This file
 * also stores the cluster's tag and its strict-only prefixes in those servers. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/log.h"
#include "gateway/fast_link_internal.h"
#include "protocol/wire.h"

/* The interval at which the state of the Redis servers is checked and logged. It limits the number
 * of log lines about an unstable server. */
#define CHECK_EVERY_MS 5000

/* Splits a list of the form "A,B,C" into an array in the arena. A NULL `list` counts as empty. */
static char **split_list(struct fl_arena *arena, const char *list, size_t *ret_n)
{
    char *at = list != NULL ? fl_arena_text(arena, fl_str_from(list)) : NULL, *part;
    char **parts = fl_arena_alloc(arena, (strlen(list != NULL ? list : "") + 1) * sizeof *parts);

    *ret_n = 0;
    while ((part = strsep(&at, ", ")) != NULL)
        if (*part != '\0')
            parts[(*ret_n)++] = part;
    return parts;
}

static bool has_unchecked_server(const struct fl_fast *fast)
{
    struct fl_fast_server server;

    for (size_t i = 0; fl_fast_server(fast, i, &server); i++) {
        if (server.is_unchecked)
            return true;
    }
    return false;
}

/* Returns whether the Redis setting needs the `layout` field of GetFastTier. Given only the
 * plain list of servers, a client would lock the wrong keys, or be refused. */
static bool needs_layout(const struct fl_fast *fast)
{
    const struct fl_fast_config *config = fl_fast_config_of(fast);

    return config->database != NULL || config->prefix != NULL || config->allows_eviction ||
           config->sentinel_login.password != NULL || fl_fast_is_cluster(fast) ||
           has_unchecked_server(fast);
}

static char **ready_servers(const struct fl_fast *fast, struct fl_arena *arena, size_t *ret_n)
{
    char **names = fl_arena_alloc(arena, FL_FAST_SHARDS_MAX * sizeof *names);
    struct fl_fast_server server;

    *ret_n = 0;
    for (size_t i = 0; *ret_n < FL_FAST_SHARDS_MAX && fl_fast_server(fast, i, &server); i++) {
        if (server.is_ready)
            names[(*ret_n)++] = fl_arena_text(arena, fl_str_from(server.name));
    }
    return names;
}

static Fencelock__V1__GetFastTierResponse__Layout *layout_of(const struct fl_fast *fast,
                                                             struct fl_arena *arena)
{
    const struct fl_fast_config *config = fl_fast_config_of(fast);
    FL_WIRE_NEW(arena, layout, GetFastTierResponse__Layout, GET_FAST_TIER_RESPONSE__LAYOUT);

    layout->servers = split_list(arena, config->servers, &layout->n_servers);
    layout->database = fl_arena_text(arena, fl_str_from(config->database));
    layout->key_prefix = fl_arena_text(arena, fl_str_from(config->prefix));
    layout->allow_eviction = config->allows_eviction;
    layout->sentinel_login = config->sentinels != NULL && config->sentinel_login.password != NULL;
    if (fl_fast_is_cluster(fast))
        layout->cluster_nodes = ready_servers(fast, arena, &layout->n_cluster_nodes);
    return layout;
}

#define TAG_SIZE 18

/* Writes and returns the tag that identifies this cluster in Redis. The tag is the cluster's ID, in
 * the form of a prefix that no lock name can have. It is empty if the ID is not known yet, or if
 * this gateway's Redis is not known to be the one that the cluster uses. */
static const char *write_tag(const struct fl_gateway *gateway, char tag[TAG_SIZE])
{
    tag[0] = '\0';
    if (gateway->instance != 0 && gateway->redis.state == FL_REDIS_COUNTS)
        snprintf(tag, TAG_SIZE, "\x1f%016" PRIx64, gateway->instance);
    return tag;
}

void fl_fast_link_store_prefixes(struct fl_fast_link *link)
{
    struct fl_buf text = FL_BUF_INIT;
    size_t n;
    const char *const *prefixes = fl_strict_prefixes(link->gateway->strict, &n);
    char tag[TAG_SIZE];

    fl_buf_printf(&text, "%s", write_tag(link->gateway, tag));
    for (size_t i = 0; i < n; i++)
        fl_buf_printf(&text, "%s%s", text.len > 0 ? "," : "", prefixes[i]);
    fl_buf_put_u8(&text, 0);
    FL_REQUIRE(fl_fast_enforce_strict_prefixes(link->fast, (const char *)text.data) ==
               FL_OK); /* fails only if out of memory */
    fl_buf_deinit(&text);
}

static int compare_names(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

/* Appends the sorted names of the Redis servers to `text`. Returns false if no server has answered
 * yet. */
static bool write_names(const struct fl_fast *fast, struct fl_buf *text)
{
    const char *names[FL_FAST_SHARDS_MAX];
    struct fl_fast_server server;
    bool has_answered = false;
    size_t n = 0;

    for (; n < FL_FAST_SHARDS_MAX && fl_fast_server(fast, n, &server); n++) {
        names[n] = server.name;
        has_answered |= server.is_ready || server.cause == FL_FAST_CAUSE_MEMORY;
    }
    qsort(names, n, sizeof *names, compare_names);
    for (size_t i = 0; i < n; i++)
        fl_buf_printf(text, "%s%s", i == 0 ? "Redis " : ",", names[i]);
    return has_answered;
}

/* Copies the description of the Redis setting into `text`, in a form that the cluster's log
 * accepts: escaped, and of limited length. If that changes its length, a checksum of the original
 * is appended, so that different settings still differ. */
static void shorten_setting(struct fl_str all, char text[FL_REDIS_SETTING_MAX + 1])
{
    size_t len = strlen(fl_str_escape(all, text, FL_REDIS_SETTING_MAX - 16));

    if (len != all.len)
        snprintf(text + len, 16, " #%08" PRIx32, fl_crc32c(0, all.data, all.len));
}

bool fl_fast_link_setting(const struct fl_fast_link *link, char text[FL_REDIS_SETTING_MAX + 1])
{
    const struct fl_fast_config *config = fl_fast_config_of(link->fast);
    struct fl_buf all = FL_BUF_INIT;
    bool is_known = true;

    if (fl_fast_is_cluster(link->fast))
        fl_buf_printf(&all, "a Redis Cluster");
    else
        is_known = write_names(link->fast, &all);
    if (config->database != NULL)
        fl_buf_printf(&all, " with database %s", config->database);
    if (fl_str_from(config->prefix).len != 0)
        fl_buf_printf(&all, " with prefix %s", config->prefix);
    shorten_setting(fl_buf_str(&all), text);
    fl_buf_deinit(&all);
    return is_known;
}

static uint32_t hash_of_host(void)
{
    char host[128] = "";

    (void)gethostname(host, sizeof host - 1);
    return (uint32_t)fl_fast_hash_of(fl_str_from(host));
}

uint64_t fl_fast_link_local_servers(const struct fl_fast_link *link)
{
    struct fl_fast_server server;
    uint32_t names = 0, ids = 0;
    bool lacks_id = false;

    for (size_t i = 0; fl_fast_server(link->fast, i, &server); i++) {
        if (!server.is_local)
            continue;
        if (!server.is_ready)
            return 0;
        names += (uint32_t)fl_fast_hash_of(fl_str_from(server.name));
        ids += (uint32_t)server.run_id;
        lacks_id |= server.run_id == 0;
    }
    if (lacks_id)
        return FL_REDIS_BY_HOST | (uint64_t)names << 32 | hash_of_host();
    return ~FL_REDIS_BY_HOST & ((uint64_t)names << 32 | ids);
}

void fl_fast_link_announce(const struct fl_fast_link *link, struct fl_arena *arena,
                           Fencelock__V1__GetFastTierResponse *response)
{
    const struct fl_fast_config *config = fl_fast_config_of(link->fast);
    char tag[TAG_SIZE];

    response->server_tag = fl_arena_text(arena, fl_str_from(write_tag(link->gateway, tag)));
    if (needs_layout(link->fast))
        response->layout = layout_of(link->fast, arena);
    else
        response->redis = split_list(arena, config->servers, &response->n_redis);
    response->sentinels = split_list(arena, config->sentinels, &response->n_sentinels);
    response->tls = config->tls != NULL;
}

static void log_server(struct fl_fast_link *link, const struct fl_fast_server *server)
{
    if (server->cause == link->logged_causes[server->shard] ||
        (server->cause == FL_FAST_CAUSE_NONE && !server->is_ready))
        return;
    link->logged_causes[server->shard] = server->cause;
    if (server->is_ready)
        fl_info("redis", "granting fast locks on Redis server %s again", server->name);
    else
        fl_warn("redis", "this gateway's clients cannot get fast locks from Redis server %s: %s",
                server->name, server->why);
}

/* Logs how many requests have failed with this cause since the last check, even if the cause has
 * gone away in the meantime. */
static void log_refusals(struct fl_fast_link *link, enum fl_fast_cause cause)
{
    uint64_t n = fl_fast_counts(link->fast)->refusals[cause] - link->logged_refusals[cause];
    struct fl_fast_fault fault = fl_fast_fault_of(cause);

    if (n != 0)
        fl_warn("redis", "failed requests for fast locks: %" PRIu64 " with cause %s%s%s", n,
                fault.label, fault.remedy[0] != '\0' ? ": " : "", fault.remedy);
    link->logged_refusals[cause] += n;
}

void fl_fast_link_tick(struct fl_fast_link *link, uint64_t now_ms)
{
    struct fl_fast_server server;
    char warning[FL_FAST_WHY_BYTES];

    if (now_ms < link->next_check_ms)
        return;
    link->next_check_ms = now_ms + CHECK_EVERY_MS;
    for (size_t i = 0; fl_fast_server(link->fast, i, &server); i++)
        log_server(link, &server);
    if (fl_fast_take_warning(link->fast, warning))
        fl_warn("redis", "using another Sentinel: %s", warning);
    for (int cause = 0; cause < FL_FAST_CAUSES; cause++)
        log_refusals(link, (enum fl_fast_cause)cause);
    if (!link->has_logged_unchecked && has_unchecked_server(link->fast)) {
        link->has_logged_unchecked = true;
        fl_warn("redis", "cannot check whether Redis may evict locks, because it refuses INFO: "
                         "make sure that its maxmemory-policy is noeviction");
    }
}

bool fl_fast_link_server(const struct fl_fast_link *link, size_t nth,
                         struct fl_fast_server *ret_server)
{
    return fl_fast_server(link->fast, nth, ret_server);
}

const struct fl_fast_counts *fl_fast_link_counts(struct fl_fast_link *link)
{
    struct fl_fast_losses losses = fl_fast_sessions_losses(link->sessions);

    link->counts = *fl_fast_counts(link->fast);
    link->counts.overlaps = losses.overlaps;
    link->counts.vanished = losses.vanished;
    link->counts.expired_leases = losses.expired_leases;
    link->counts.late_grants = losses.late_grants;
    return &link->counts;
}
