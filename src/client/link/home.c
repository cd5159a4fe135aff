#include "client/link/home.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "client/link/clock.h"
#include "client/link/rotation.h"

/* ---- Effects of the routing ---- */

static int add_target(void *ctx, const char *endpoints, struct fl_target **ret_target)
{
    struct fl_cluster *cluster;
    int r = fl_cluster__new(ctx, endpoints, &cluster, NULL);

    *ret_target = r == FL_OK ? &cluster->target : NULL;
    return r;
}

/* For the next connections. */
static int set_endpoints(void *ctx, struct fl_target *target, const char *endpoints)
{
    const struct fl_service *service = ctx;
    struct fl_cluster *cluster = fl_cluster__of(target);
    const char *kept = cluster == service->configured ? cluster->endpoints : "";
    size_t size = strlen(kept) + strlen(endpoints) + 2;
    char *all = malloc(size), why[256];
    int r;

    if (all == NULL)
        return FL_E_NOMEM;
    snprintf(all, size, "%s%s%s", kept, kept[0] != '\0' ? "," : "", endpoints);
    r = fl_rpc_channel_set_endpoints(cluster->channel, all, why);
    if (r == FL_OK)
        r = fl_rpc_channel_set_endpoints(cluster->calls, all, why);
    free(all);
    return r;
}

static void on_table(struct fl_client_call *call, void *response, const struct fl_error_info *error)
{
    const Fencelock__V1__GetFastTierResponse *copy = response;
    struct fl_service *service = call->service;
    bool is_of_gateway = call->request == &fl_call_get_fast_tier.base;

    if (is_of_gateway && error == NULL && copy->placement[0] != '\0')
        (void)fl_cluster__learn(call->cluster, copy->cluster_id, copy->placement);
    fl_unpacked_free(response);
    /* Only a leader answers GetPlacement. Without one, the gateway's copy leads a new client to the
     * other clusters. */
    call->request = &fl_call_get_fast_tier.base;
    if (!is_of_gateway && error != NULL && service->routing.table == NULL &&
        call->cluster->target.announced != 0 && fl_call__try_start(service, call) == FL_OK)
        return;
    fl_routing_read_ended(&service->routing, &call->cluster->target, fl_client_now_ms());
    free(call);
}

static int read_table(void *ctx, struct fl_target *target)
{
    struct fl_service *service = ctx;
    struct fl_client_call *call = malloc(sizeof *call);
    int r;

    if (call == NULL)
        return FL_E_NOMEM;
    /* The rest of the timeout is for the request that waits. */
    *call = (struct fl_client_call){.cluster = fl_cluster__of(target),
                                    .request = &fl_call_get_placement.base,
                                    .reads_table = true,
                                    .timeout_ms = 1 + service->timeout_ms / 4,
                                    .done = on_table};
    r = fl_call__try_start(service, call);
    if (r < 0)
        free(call);
    return r;
}

/* Cannot fail: the timer keeps its place from fl_home__start() on. */
static void set_timer(void *ctx, uint64_t at_ms)
{
    struct fl_service *service = ctx;

    (void)fl_timer_set(service->loop, &service->routing_timer, at_ms);
}

/* ---- Events for the routing ---- */

static void on_timer(struct fl_timer *timer, uint64_t now_ms)
{
    fl_routing_tick(&FL_CONTAINER_OF(timer, struct fl_service, routing_timer)->routing, now_ms);
}

static void on_credential_timer(struct fl_timer *timer, uint64_t now_ms)
{
    struct fl_service *service = FL_CONTAINER_OF(timer, struct fl_service, credential_timer);

    /* This cannot fail, because the timer has just left its place. */
    (void)fl_timer_set(service->loop, timer, now_ms + FL_ROTATION_POLL_MS);
    if (service->is_stopping)
        return;
    fl_credential_poll(&service->credential);
    FL_LIST_EACH(link, &service->clusters)
    fl_rotation__tick(FL_CONTAINER_OF(link, struct fl_cluster, link), now_ms);
}

static void connection_error(struct fl_target *target, struct fl_error_info *error)
{
    const struct fl_cluster *cluster = fl_cluster__of(target);

    if (cluster->connect_error != FL_OK)
        error->code = FL_E_UNREACHABLE;
    fl_cluster__add_connect_error(cluster, error);
}

int fl_home__start(struct fl_service *service, const char *endpoints, uint64_t seed,
                   struct fl_error_info *error)
{
    static const struct fl_routing_effects effects = {.add_target = add_target,
                                                      .set_endpoints = set_endpoints,
                                                      .read_table = read_table,
                                                      .set_timer = set_timer,
                                                      .reconnect = fl_cluster__reconnect,
                                                      .connection_error = connection_error};
    int r;

    fl_list_init(&service->clusters);
    fl_list_init(&service->calls);
    service->routing_timer = FL_TIMER_INIT(on_timer);
    service->credential_timer = FL_TIMER_INIT(on_credential_timer);
    service->try_new_secret = fl_rotation__try_now;
    fl_random_init(&service->random, seed);
    r = fl_cluster__new(service, endpoints, &service->configured, error);
    if (r < 0)
        return r;
    service->latest = service->configured;
    fl_routing_init(&service->routing, &service->configured->target, service->timeout_ms,
                    fl_random_u64(&service->random), &effects, service);
    r = fl_timer_set(service->loop, &service->routing_timer, UINT64_MAX);
    if (r == FL_OK && service->credential.path != NULL)
        r = fl_timer_set(service->loop, &service->credential_timer,
                         fl_client_now_ms() + FL_ROTATION_POLL_MS);
    return r < 0 ? fl_error_set_nomem(error) : FL_OK;
}

void fl_home__disconnect(struct fl_service *service)
{
    FL_LIST_EACH(link, &service->clusters)
    fl_cluster__disconnect(FL_CONTAINER_OF(link, struct fl_cluster, link));
    fl_timer_clear(service->loop, &service->routing_timer);
    fl_timer_clear(service->loop, &service->credential_timer);
}

void fl_home__deinit(struct fl_service *service)
{
    if (service->configured == NULL)
        return;
    FL_LIST_EACH(link, &service->clusters)
    {
        fl_secrets__deinit(&FL_CONTAINER_OF(link, struct fl_cluster, link)->secrets);
        free(FL_CONTAINER_OF(link, struct fl_cluster, link)->direct);
        free(FL_CONTAINER_OF(link, struct fl_cluster, link));
    }
    fl_routing_deinit(&service->routing);
}

void fl_home__read(struct fl_service *service, struct fl_cluster *cluster,
                   struct fl_client_call *call)
{
    *call = (struct fl_client_call){
        .cluster = cluster != NULL ? cluster : fl_cluster__of(service->routing.source),
        .request = &fl_call_get_placement.base,
        .reads_table = true,
        .done = call->done};
    fl_call__start(service, call);
}
