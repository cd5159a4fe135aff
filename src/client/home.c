#include "client/home.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "client/call.h"
#include "client/clock.h"
#include "client/cluster.h"
#include "client/error_info.h"
#include "lock.pb-c.h"

#define PLACEMENT_PATH "/fencelock.v1.LockService/GetPlacement"

#define PAUSE_MS_MIN 50
#define PAUSE_MS_MAX 1000
#define RENEW_MS     60000

/* ---- The table ---- */

static struct fl_cluster *find_cluster(const struct fl_client *client, uint64_t instance)
{
    FL_LIST_EACH(link, &client->clusters)
    {
        struct fl_cluster *cluster = FL_CONTAINER_OF(link, struct fl_cluster, link);

        if (cluster->instance == instance)
            return cluster;
    }
    return NULL;
}

/* A new cluster connects when it is used. */
static int use_cluster(struct fl_client *client, const struct fl_placed_cluster *placed,
                       struct fl_cluster **ret_cluster)
{
    struct fl_cluster *cluster = find_cluster(client, placed->instance);
    char endpoints[FL_PLACEMENT_ENDPOINTS_MAX + 1], why[256];
    int r = FL_OK;

    snprintf(endpoints, sizeof endpoints, "%.*s", FL_STR_ARGS(placed->endpoints));
    if (cluster == NULL) {
        r = fl_cluster__new(client, endpoints, &cluster, NULL);
        if (r == FL_OK)
            cluster->instance = placed->instance;
    } else if (cluster != client->configured) {
        r = fl_rpc_channel_set_endpoints(cluster->channel, endpoints, why);
        if (r == FL_OK)
            r = fl_rpc_channel_set_endpoints(cluster->calls, endpoints, why);
    }
    *ret_cluster = cluster;
    return r;
}

/* Keeps the newest table: some clusters may have an older one. */
static int use_table(struct fl_client *client, const char *text)
{
    struct fl_client_placement *current = &client->placement, new = {0};
    char why[256];
    int r = fl_placement_parse_copy(fl_str_from(text), &new.table, why);

    if (r < 0 || (current->table != NULL && new.table->version <= current->table->version)) {
        free(new.table);
        return r;
    }
    for (unsigned i = 0; r == FL_OK && i < new.table->n_clusters; i++)
        r = use_cluster(client, &new.table->clusters[i], &new.clusters[i]);
    free(r == FL_OK ? current->table : new.table);
    if (r == FL_OK)
        *current = new;
    return r;
}

int fl_home__learn(struct fl_cluster *cluster, const char *id, const char *table)
{
    uint64_t old_instance = cluster->instance;
    int r = FL_OK;

    if (id[0] != '\0')
        cluster->instance = strtoull(id, NULL, 16);
    if (table[0] != '\0')
        r = use_table(cluster->client, table);
    if (r < 0)
        cluster->instance = old_instance;
    return r == FL_E_INVALID ? FL_E_PROTOCOL : r;
}

struct fl_cluster *fl_home__of(const struct fl_client *client, const char *name)
{
    const struct fl_client_placement *placement = &client->placement;

    return placement->table == NULL || name == NULL
               ? client->configured
               : placement->clusters[fl_placement_home(&placement->table->now, fl_str_from(name))];
}

static int compare_instances(const void *a, const void *b)
{
    uint64_t first = (*(struct fl_cluster *const *)a)->instance;
    uint64_t second = (*(struct fl_cluster *const *)b)->instance;

    return (first > second) - (first < second);
}

static void list_homes(const struct fl_client *client, const char *prefix, struct fl_home_list *ret)
{
    const struct fl_client_placement *placement = &client->placement;
    uint32_t homes;

    *ret = (struct fl_home_list){.clusters = {client->configured}, .n = 1};
    if (placement->table == NULL)
        return;
    ret->n = 0;
    homes = fl_placement_homes_of_prefix(&placement->table->now, fl_str_from(prefix));
    for (unsigned i = 0; i < placement->table->n_clusters; i++)
        if ((homes >> i & 1) != 0)
            ret->clusters[ret->n++] = placement->clusters[i];
    qsort(ret->clusters, ret->n, sizeof ret->clusters[0], compare_instances);
}

/* ---- Waiting for the table ---- */

bool fl_home__is_wrong(const struct fl_error_info *error)
{
    return strcmp(error->reason, "WRONG_HOME") == 0;
}

/* `is_read`: the table was read. Requests that another cluster can serve go there; the rest waits
 * for the end of the pause, and then tries the same cluster again. */
static void resume(struct fl_cluster *cluster, bool is_read)
{
    struct fl_list ready;

    fl_list_init(&ready);
    FL_LIST_EACH(link, &cluster->home_queue.waits)
    {
        const char *name = FL_CONTAINER_OF(link, struct fl_home_wait, link)->name;

        if (!is_read || fl_home__of(cluster->client, name) != cluster)
            fl_list_move(&ready, link);
    }
    while (!fl_list_is_empty(&ready)) {
        struct fl_home_wait *wait =
            FL_CONTAINER_OF(fl_list_first(&ready), struct fl_home_wait, link);

        fl_list_remove(&wait->link);
        wait->done(wait);
    }
}

static void on_pause_over(struct fl_timer *timer, uint64_t now_ms)
{
    (void)now_ms;
    resume(FL_CONTAINER_OF(timer, struct fl_cluster, home_queue.pause), false);
}

/* Each pause is twice as long as the one before. During a move, the new home needs its table for a
 * few round trips only. */
static uint64_t next_pause_ms(struct fl_home_queue *queue, struct fl_random *random)
{
    uint64_t now_ms = fl_client_now_ms();
    bool continues = queue->pause_ms != 0 && now_ms < queue->paused_ms + 2 * PAUSE_MS_MAX;

    queue->pause_ms = continues ? 2 * queue->pause_ms : PAUSE_MS_MIN;
    if (queue->pause_ms > PAUSE_MS_MAX)
        queue->pause_ms = PAUSE_MS_MAX;
    queue->paused_ms = now_ms;
    return fl_random_between(random, queue->pause_ms / 2, queue->pause_ms);
}

static void on_table(struct fl_cluster *cluster, int code, const void *response)
{
    const Fencelock__V1__GetPlacementResponse *answer = response;
    struct fl_client *client = cluster->client;
    struct fl_home_queue *queue = &cluster->home_queue;

    (void)code;
    queue->is_reading = false;
    if (client->is_stopping)
        return;
    if (answer != NULL)
        (void)fl_home__learn(cluster, answer->cluster_id, answer->table); /* else it tries again */
    resume(cluster, true);
    if (!fl_list_is_empty(&queue->waits) && !fl_heap_contains(&queue->pause.node) &&
        fl_timer_set(client->loop, &queue->pause,
                     fl_client_now_ms() + next_pause_ms(queue, &client->random)) < 0)
        resume(cluster, false);
}

static int read_table(struct fl_cluster *cluster)
{
    const Fencelock__V1__GetPlacementRequest request = FENCELOCK__V1__GET_PLACEMENT_REQUEST__INIT;

    /* The rest of the timeout is for the request that waits. */
    if (!cluster->home_queue.is_reading &&
        fl_call__ask(cluster, PLACEMENT_PATH, cluster->client->timeout_ms / 4, &request.base,
                     &fencelock__v1__get_placement_response__descriptor, on_table) < 0)
        return FL_E_NOMEM;
    cluster->home_queue.is_reading = true;
    return FL_OK;
}

int fl_home__wait(struct fl_cluster *cluster, struct fl_home_wait *wait)
{
    if (read_table(cluster) < 0)
        return FL_E_NOMEM;
    fl_list_append(&cluster->home_queue.waits, &wait->link);
    return FL_OK;
}

void fl_home__unreachable(struct fl_cluster *cluster)
{
    struct fl_client *client = cluster->client;
    uint64_t now_ms = fl_client_now_ms();

    if (cluster == client->configured || now_ms < client->placement.renew_at_ms)
        return;
    client->placement.renew_at_ms = now_ms + RENEW_MS;
    (void)read_table(client->configured);
}

void fl_home__init(struct fl_home_queue *queue)
{
    fl_list_init(&queue->waits);
    queue->pause = FL_TIMER_INIT(on_pause_over);
}

/* ---- The homes of a prefix ---- */

void fl_home__read(struct fl_cluster *cluster, struct fl_call *call)
{
    static const Fencelock__V1__GetPlacementRequest request =
        FENCELOCK__V1__GET_PLACEMENT_REQUEST__INIT;

    *call = (struct fl_call){.cluster = cluster,
                             .path = PLACEMENT_PATH,
                             .request = &request.base,
                             .type = &fencelock__v1__get_placement_response__descriptor,
                             .is_repeatable = true,
                             .done = call->done};
    fl_call__start(cluster->client, call);
}

int fl_home__list_after(struct fl_cluster *cluster, void *response, const char *prefix,
                        struct fl_home_list *ret, struct fl_error_info *error)
{
    const Fencelock__V1__GetPlacementResponse *answer = response;
    int r = answer != NULL ? fl_home__learn(cluster, answer->cluster_id, answer->table) : FL_OK;

    fl_unpacked_free(response);
    if (r < 0)
        fl_error_set(error, r, NULL, "cannot use the placement table: %s", fl_error_text(r));
    list_homes(cluster->client, prefix, ret);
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

    if (client->configured->instance == 0)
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
