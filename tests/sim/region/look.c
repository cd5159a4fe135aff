#include "look.h"

#include "base/alloc.h"
#include "lock.pb-c.h"
#include "wish.h"

typedef unsigned long long ull;

static void check_holders(const struct look *look, const struct truth *cluster,
                          const Fencelock__V1__DescribeResponse *response)
{
    fl_token sum = 0, expected;

    for (size_t i = 0; i < response->n_holders; i++)
        sum += truth_holder_hash(response->holders[i]->token,
                                 fl_str_from(response->holders[i]->value));
    for (size_t i = 0; i < response->n_holders; i++)
        promises_shown(look->cluster, response->holders[i]->token, look->asked_us, "a read");
    if (truth_holders(cluster, look->name, response->log_index, &expected) && sum != expected)
        timeline_fail(cluster->time,
                      "L13, L15: a query shows other holders of %s than at entry %llu",
                      wish_name(look->name), (ull)response->log_index);
}

static void check_other_clusters(const struct look *look, const struct truth *cluster)
{
    const struct checker_name *name = &look->checker->names[look->name];

    for (size_t i = 0; i < name->n_holders; i++)
        if (name->holders[i].cluster != cluster && name->holders[i].token <= look->last_token)
            checker_broken(look->checker, ONE_HOME | CLOCK_IS_RIGHT,
                           "P9: a cluster calls %s free, which another has granted",
                           wish_name(look->name));
}

static void check_order(const struct look *look, struct truth *cluster, uint64_t index)
{
    uint64_t committed = look->committed[cluster->number];

    if (index < committed)
        timeline_fail(cluster->time,
                      "L13: a read saw entry %llu, but started when %llu was committed", (ull)index,
                      (ull)committed);
    linear_add(&cluster->linear, index, true, look->asked_us, cluster->time->now_us);
}

static bool on_cluster(void *ctx, const struct fl_lineage *cluster, uint64_t placement_version)
{
    struct look *look = ctx;

    look->cluster = checker_cluster(look->checker, cluster->ids[0]);
    look->has_table = placement_version != 0;
    return true;
}

static void on_message(struct fl_rpc_client_call *call, void *ctx, const uint8_t *data, size_t len)
{
    struct look *look = ctx;
    struct truth *cluster = look->cluster;
    Fencelock__V1__DescribeResponse *response =
        fencelock__v1__describe_response__unpack(NULL, len, data);

    (void)call;
    if (response == NULL || cluster == NULL) {
        timeline_fail(look->checker->time, "a Describe response is invalid");
    } else {
        look->n_answers++;
        timeline_mix(cluster->time, response->log_index);
        check_order(look, cluster, response->log_index);
        check_holders(look, cluster, response);
        /* Without a table, it does not know that there are other clusters. */
        if (response->n_holders == 0 && look->has_table)
            check_other_clusters(look, cluster);
    }
    fencelock__v1__describe_response__free_unpacked(response, NULL);
}

static void on_done(struct fl_rpc_client_call *call, void *ctx, const struct fl_rpc_status *status,
                    bool was_sent)
{
    (void)call, (void)ctx, (void)status, (void)was_sent;
}

void look_init(struct look *look, struct process *process, struct checker *checker)
{
    *look = (struct look){.checker = checker};
    gateway_host__loop_init(&look->loop, process);
}

void look_deinit(struct look *look)
{
    look_cancel(look);
    gateway_host__loop_deinit(&look->loop);
}

void look_start(struct look *look, const char *endpoints, unsigned name)
{
    Fencelock__V1__DescribeRequest request = FENCELOCK__V1__DESCRIBE_REQUEST__INIT;
    static const struct fl_rpc_call_handler handler = {on_message, on_done};
    const struct fl_rpc_channel_config config = {
        .endpoints = endpoints, .accepts_cluster = on_cluster, .ctx = look};
    const struct checker *checker = look->checker;

    look_cancel(look);
    request.name = (char *)(uintptr_t)wish_name(name);
    look->name = name;
    look->asked_us = checker->time->now_us;
    look->last_token = checker->names[name].last_token;
    for (unsigned i = 0; i < checker->n_clusters; i++)
        look->committed[i] = checker->clusters[i]->committed;
    (void)fl_rpc_channel_new(&look->loop, &config, &look->channel, NULL);
    gateway_host_unary(look->channel, "/fencelock.v1.LockService/Describe", &request.base, 0,
                       &handler, look);
}

void look_cancel(struct look *look)
{
    fl_rpc_channel_free(look->channel);
    look->channel = NULL;
}
