#include "client/home.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/value.h"
#include "client/call.h"
#include "client/clock.h"
#include "client/cluster.h"
#include "client/error_info.h"
#include "lock.pb-c.h"

#define PLACEMENT_PATH "/fencelock.v1.LockService/GetPlacement"
#define FAST_TIER_PATH "/fencelock.v1.LockService/GetFastTier"

static void prepare_read(struct fl_cluster *cluster, struct fl_call *call)
{
    static const Fencelock__V1__GetPlacementRequest request =
        FENCELOCK__V1__GET_PLACEMENT_REQUEST__INIT;

    *call = (struct fl_call){.cluster = cluster,
                             .path = PLACEMENT_PATH,
                             .request = &request.base,
                             .type = &fencelock__v1__get_placement_response__descriptor,
                             .is_repeatable = true,
                             .reads_table = true,
                             .done = call->done};
}

/* ---- Effects of the routing ---- */

static int add_target(void *ctx, const char *endpoints, struct fl_target **ret_target)
{
    struct fl_cluster *cluster;
    int r = fl_cluster__new(ctx, endpoints, &cluster, NULL);

    *ret_target = r == FL_OK ? &cluster->target : NULL;
    return r;
}

static int set_endpoints(void *ctx, struct fl_target *target, const char *endpoints)
{
    (void)ctx;
    return fl_cluster__set_endpoints(fl_cluster__of(target), endpoints);
}

static void reconnect(void *ctx, struct fl_target *target)
{
    (void)ctx;
    fl_cluster__reconnect(fl_cluster__of(target));
}

/* The rest of the time is for the request that waits. */
static uint32_t read_timeout_ms(const struct fl_client *client)
{
    return 1 + client->timeout_ms / 4;
}

static void end_read(struct fl_call *call, const char *id, const char *table)
{
    if (call->client->is_stopping)
        return;
    if (table != NULL) /* else the routing reads again */
        (void)fl_home__learn(call->cluster, id, table);
    fl_routing_read_ended(&call->client->routing, &call->cluster->target, fl_client_now_ms());
}

static void on_gateway_table(struct fl_call *call, void *response,
                             const struct fl_error_info *error)
{
    const Fencelock__V1__GetFastTierResponse *answer = response;

    if (error == NULL && answer->placement[0] != '\0')
        end_read(call, answer->cluster_id, answer->placement);
    else
        end_read(call, NULL, NULL);
    fl_unpacked_free(response);
}

/* Only a leader answers GetPlacement. Without one, the gateway's copy leads a new client to the
 * other clusters. False: not needed, or not possible. */
static bool read_gateway_table(struct fl_call *call)
{
    static const Fencelock__V1__GetFastTierRequest request =
        FENCELOCK__V1__GET_FAST_TIER_REQUEST__INIT;
    struct fl_client *client = call->client;

    if (client->is_stopping || client->routing.table != NULL ||
        call->cluster->target.announced == 0)
        return false;
    prepare_read(call->cluster, call);
    call->path = FAST_TIER_PATH;
    call->request = &request.base;
    call->type = &fencelock__v1__get_fast_tier_response__descriptor;
    call->done = on_gateway_table;
    call->timeout_ms = read_timeout_ms(client);
    return fl_call__try_start(client, call) == FL_OK;
}

static void on_table(struct fl_call *call, void *response, const struct fl_error_info *error)
{
    const Fencelock__V1__GetPlacementResponse *answer = response;

    if (error == NULL)
        end_read(call, answer->cluster_id, answer->table);
    else if (!read_gateway_table(call))
        end_read(call, NULL, NULL);
    fl_unpacked_free(response);
}

static int read_table(void *ctx, struct fl_target *target)
{
    struct fl_client *client = ctx;
    struct fl_call *call = &fl_cluster__of(target)->table_call;

    if (client->is_stopping)
        return FL_E_CLOSED;
    prepare_read(fl_cluster__of(target), call);
    call->done = on_table;
    call->timeout_ms = read_timeout_ms(client);
    return fl_call__try_start(client, call);
}

/* Cannot fail: the timer keeps its place from fl_home__init() on. */
static void set_timer(void *ctx, uint64_t at_ms)
{
    struct fl_client *client = ctx;

    (void)fl_timer_set(client->loop, &client->routing_timer, at_ms);
}

/* ---- Events for the routing ---- */

static void on_timer(struct fl_timer *timer, uint64_t now_ms)
{
    fl_routing_tick(&FL_CONTAINER_OF(timer, struct fl_client, routing_timer)->routing, now_ms);
}

static int expect_cluster(struct fl_target *target, struct fl_error_info *error)
{
    const char *text = fl_client__setting(NULL, "FENCELOCK_CLUSTER_ID");
    struct fl_lineage named;

    if (text == NULL)
        return FL_OK;
    named = fl_lineage_parse(fl_value_trim(fl_str_from(text)));
    if (named.n != 1)
        return fl_error_set_invalid(error, "FENCELOCK_CLUSTER_ID", "must be 16 hexadecimal digits");
    target->instance = named.ids[0];
    return FL_OK;
}

int fl_home__init(struct fl_client *client, struct fl_error_info *error)
{
    static const struct fl_routing_effects effects = {.add_target = add_target,
                                                      .set_endpoints = set_endpoints,
                                                      .read_table = read_table,
                                                      .set_timer = set_timer,
                                                      .reconnect = reconnect};

    fl_routing_init(&client->routing, &client->configured->target, client->timeout_ms,
                    fl_random_u64(&client->random), &effects, client);
    client->routing_timer = FL_TIMER_INIT(on_timer);
    if (fl_timer_set(client->loop, &client->routing_timer, UINT64_MAX) < 0)
        return fl_error_set_nomem(error);
    return expect_cluster(&client->configured->target, error);
}

struct fl_cluster *fl_home__of(const struct fl_client *client, const char *name)
{
    return fl_cluster__of(fl_routing_home(&client->routing, name));
}

struct fl_cluster *fl_home__source(const struct fl_client *client)
{
    return fl_cluster__of(client->routing.source);
}

int fl_home__learn(struct fl_cluster *cluster, const char *id, const char *table)
{
    return fl_routing_learn(&cluster->client->routing, &cluster->target, strtoull(id, NULL, 16),
                            table);
}

bool fl_home__retry(struct fl_cluster *cluster, struct fl_client_route *route,
                    const struct fl_error_info *error, bool was_sent)
{
    struct fl_client *client = cluster->client;
    const struct fl_route_failure failure = {.now_ms = fl_client_now_ms(),
                                             .target = &cluster->target,
                                             .error = error,
                                             .was_sent = was_sent,
                                             .has_new_credential =
                                                 error->code == FL_E_CREDENTIAL &&
                                                 fl_credential_renew(&client->credential)};

    return fl_routing_retry(&client->routing, route, &failure);
}

/* ---- The homes of a prefix ---- */

void fl_home__read(struct fl_cluster *cluster, struct fl_call *call)
{
    prepare_read(cluster, call);
    fl_call__start(cluster->client, call);
}

int fl_home__list_after(struct fl_cluster *cluster, void *response, const char *prefix,
                        struct fl_home_list *ret, struct fl_error_info *error)
{
    const Fencelock__V1__GetPlacementResponse *answer = response;
    struct fl_target *homes[FL_PLACEMENT_CLUSTERS_MAX];
    int r = answer != NULL ? fl_home__learn(cluster, answer->cluster_id, answer->table) : FL_OK;

    fl_unpacked_free(response);
    if (r < 0)
        fl_error_set(error, r, NULL, "cannot use the placement table: %s", fl_error_text(r));
    ret->n = fl_routing_homes(&cluster->client->routing, prefix, homes);
    for (size_t i = 0; i < ret->n; i++)
        ret->clusters[i] = fl_cluster__of(homes[i]);
    return r;
}

/* ---- The application's threads ---- */

struct listing {
    struct fl_query query;
    struct fl_home_list *homes;
};

static void end_listing(struct fl_call *call, void *response, const struct fl_error_info *error)
{
    struct listing *listing = FL_CONTAINER_OF(call, struct listing, query.call);
    struct fl_error_info unusable;

    if (error == NULL &&
        fl_home__list_after(call->cluster, response, "", listing->homes, &unusable) < 0)
        error = &unusable;
    fl_client__finish(call->cluster->client, &listing->query.job.op, error);
}

static void start_listing(struct fl_op *op, struct fl_client *client)
{
    struct fl_call *call = &FL_CONTAINER_OF(op, struct fl_query, job.op)->call;

    if (!client->routing.has_read)
        fl_home__read(client->configured, call);
    else
        end_listing(call, NULL, NULL);
}

int fl_home__list(struct fl_client *client, struct fl_home_list *ret, struct fl_error_info *error)
{
    struct listing listing = {
        .query.job.op = {.start = start_listing, .cancel = fl_query__cancel, .error = error},
        .query.call = {.cluster = client->configured, .done = end_listing},
        .homes = ret};

    ret->n = 0;
    return fl_client__run(client, &listing.query.job.op);
}
