#include "client/home.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "client/clock.h"

#define PLACEMENT_PATH "/fencelock.v1.LockService/GetPlacement"
#define FAST_TIER_PATH "/fencelock.v1.LockService/GetFastTier"

static void prepare_read(struct fl_cluster *cluster, struct fl_client_call *call)
{
    static const Fencelock__V1__GetPlacementRequest request =
        FENCELOCK__V1__GET_PLACEMENT_REQUEST__INIT;

    *call = (struct fl_client_call){.cluster = cluster,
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
static uint32_t read_timeout_ms(const struct fl_service *service)
{
    return 1 + service->timeout_ms / 4;
}

static void end_read(struct fl_client_call *call, const char *id, const char *table)
{
    if (table != NULL) /* else the routing reads again */
        (void)fl_home__learn(call->cluster, id, table);
    fl_routing_read_ended(&call->service->routing, &call->cluster->target, fl_client_now_ms());
    free(call);
}

static void on_gateway_table(struct fl_client_call *call, void *response,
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
static bool read_gateway_table(struct fl_client_call *call)
{
    static const Fencelock__V1__GetFastTierRequest request =
        FENCELOCK__V1__GET_FAST_TIER_REQUEST__INIT;
    struct fl_service *service = call->service;

    if (service->routing.table != NULL || call->cluster->target.announced == 0)
        return false;
    prepare_read(call->cluster, call);
    call->path = FAST_TIER_PATH;
    call->request = &request.base;
    call->type = &fencelock__v1__get_fast_tier_response__descriptor;
    call->done = on_gateway_table;
    call->timeout_ms = read_timeout_ms(service);
    return fl_call__try_start(service, call) == FL_OK;
}

static void on_table(struct fl_client_call *call, void *response, const struct fl_error_info *error)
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
    struct fl_client_call *call = malloc(sizeof *call);
    int r;

    if (call == NULL)
        return FL_E_NOMEM;
    call->done = on_table;
    prepare_read(fl_cluster__of(target), call);
    call->timeout_ms = read_timeout_ms(ctx);
    r = fl_call__try_start(ctx, call);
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

void fl_home__init(struct fl_service *service)
{
    pthread_mutex_init(&service->mutex, NULL);
    fl_list_init(&service->clusters);
    fl_list_init(&service->calls);
    service->routing_timer = FL_TIMER_INIT(on_timer);
}

int fl_home__start(struct fl_service *service, const char *endpoints, uint64_t seed,
                   struct fl_error_info *error)
{
    static const struct fl_routing_effects effects = {.add_target = add_target,
                                                      .set_endpoints = set_endpoints,
                                                      .read_table = read_table,
                                                      .set_timer = set_timer,
                                                      .reconnect = reconnect};
    int r;

    fl_random_init(&service->random, seed);
    r = fl_cluster__new(service, endpoints, &service->configured, error);
    if (r < 0)
        return r;
    service->latest = service->configured;
    fl_routing_init(&service->routing, &service->configured->target, service->timeout_ms,
                    fl_random_u64(&service->random), &effects, service);
    r = fl_timer_set(service->loop, &service->routing_timer, UINT64_MAX);
    return r < 0 ? fl_error_set_nomem(error) : FL_OK;
}

void fl_home__disconnect(struct fl_service *service)
{
    FL_LIST_EACH(link, &service->clusters)
    fl_cluster__disconnect(FL_CONTAINER_OF(link, struct fl_cluster, link));
    fl_timer_clear(service->loop, &service->routing_timer);
}

void fl_home__deinit(struct fl_service *service)
{
    FL_LIST_EACH(link, &service->clusters)
    free(FL_CONTAINER_OF(link, struct fl_cluster, link));
    fl_routing_deinit(&service->routing);
    pthread_mutex_destroy(&service->mutex);
}

struct fl_cluster *fl_home__source(const struct fl_service *service)
{
    return fl_cluster__of(service->routing.source);
}

int fl_home__learn(struct fl_cluster *cluster, const char *id, const char *table)
{
    return fl_routing_learn(&cluster->service->routing, &cluster->target, strtoull(id, NULL, 16),
                            table);
}

/* ---- The homes of a prefix ---- */

void fl_home__read(struct fl_cluster *cluster, struct fl_client_call *call)
{
    prepare_read(cluster, call);
    fl_call__start(cluster->service, call);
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
    ret->n = fl_routing_homes(&cluster->service->routing, prefix, homes);
    for (size_t i = 0; i < ret->n; i++)
        ret->clusters[i] = fl_cluster__of(homes[i]);
    return r;
}
