#include "client/home.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "client/call.h"
#include "client/clock.h"
#include "client/cluster.h"
#include "client/error_info.h"
#include "lock.pb-c.h"

#define PLACEMENT_PATH "/fencelock.v1.LockService/GetPlacement"

static const Fencelock__V1__GetPlacementRequest table_request =
    FENCELOCK__V1__GET_PLACEMENT_REQUEST__INIT;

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
    struct fl_cluster *cluster = fl_cluster__of(target);
    char why[256];
    int r = fl_rpc_channel_set_endpoints(cluster->channel, endpoints, why);

    (void)ctx;
    return r < 0 ? r : fl_rpc_channel_set_endpoints(cluster->calls, endpoints, why);
}

static void on_table(struct fl_cluster *cluster, int code, const void *response)
{
    const Fencelock__V1__GetPlacementResponse *answer = response;

    (void)code;
    if (cluster->client->is_stopping)
        return;
    if (answer != NULL)
        (void)fl_home__learn(cluster, answer->cluster_id, answer->table); /* else it tries again */
    fl_routing_read_ended(&cluster->client->routing, &cluster->target, fl_client_now_ms());
}

static int read_table(void *ctx, struct fl_target *target)
{
    const struct fl_client *client = ctx;

    /* The rest of the timeout is for the request that waits. */
    return fl_call__ask(fl_cluster__of(target), PLACEMENT_PATH, client->timeout_ms / 4,
                        &table_request.base, &fencelock__v1__get_placement_response__descriptor,
                        on_table);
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

int fl_home__init(struct fl_client *client)
{
    static const struct fl_routing_effects effects = {.add_target = add_target,
                                                      .set_endpoints = set_endpoints,
                                                      .read_table = read_table,
                                                      .set_timer = set_timer};

    fl_routing_init(&client->routing, &client->configured->target, client->timeout_ms,
                    fl_random_u64(&client->random), &effects, client);
    client->routing_timer = FL_TIMER_INIT(on_timer);
    return fl_timer_set(client->loop, &client->routing_timer, UINT64_MAX);
}

struct fl_cluster *fl_home__of(const struct fl_client *client, const char *name)
{
    return fl_cluster__of(fl_routing_home(&client->routing, name));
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
    *call = (struct fl_call){.cluster = cluster,
                             .path = PLACEMENT_PATH,
                             .request = &table_request.base,
                             .type = &fencelock__v1__get_placement_response__descriptor,
                             .is_repeatable = true,
                             .done = call->done};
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

    if (client->configured->target.instance == 0)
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
