/* The requests of `fencelock placement`, as in cli/placement/placement_links.c. While faults
 * happen, the tool may be killed, and its requests may fail, arrive late or lose their answers. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "base/error.h"
#include "lock.pb-c.h"
#include "operator.h"

#define LOCK  "/fencelock.v1.LockService/"
#define ADMIN "/fencelock.v1.AdminService/"

#define CONNECT_MS 1000
#define ATTEMPT_MS 2500
#define TIMEOUT_MS 4000

/* --- Calls --- */

static uint64_t expected_cluster(void *ctx)
{
    return ((const struct tool *)ctx)->instance;
}

static bool on_cluster(void *ctx, const struct fl_lineage *cluster, uint64_t placement_version)
{
    (void)placement_version;
    ((struct tool *)ctx)->answered_by = cluster->ids[0];
    return true;
}

static void on_message(struct fl_rpc_client_call *call, void *ctx, const uint8_t *data, size_t len)
{
    (void)call;
    fl_buf_put(&((struct tool *)ctx)->response, data, len);
}

static void on_done(struct fl_rpc_client_call *call, void *ctx, const struct fl_rpc_status *status,
                    bool was_sent)
{
    struct tool *tool = ctx;
    struct fl_str reason = fl_str_from(status->reason);
    struct fl_error_info error = {.code = FL_OK};

    (void)call, (void)was_sent;
    if (status->code != FL_RPC_OK)
        fl_wire_error(status, &error);
    tool->is_done = true;
    tool->result = fl_str_equal(reason, FL_STR("WRONG_CLUSTER"))   ? FL_E_WRONG_PEER
                   : fl_str_equal(reason, FL_STR("OLD_PLACEMENT")) ? FL_E_STALE
                   : status->code == FL_RPC_UNAVAILABLE || status->code == FL_RPC_DEADLINE_EXCEEDED
                       ? FL_E_UNREACHABLE
                       : error.code;
    snprintf(tool->why, sizeof tool->why, "%.*s", FL_STR_ARGS(fl_str_from(status->message)));
}

static int call_once(struct tool *tool, const struct gateway_host *host, const char *path,
                     const ProtobufCMessage *request)
{
    static const struct fl_rpc_call_handler handler = {on_message, on_done};
    const struct fl_rpc_channel_config config = {.endpoints = host->address,
                                                 .connect_timeout_ms = CONNECT_MS,
                                                 .expected_cluster = expected_cluster,
                                                 .accepts_cluster = on_cluster,
                                                 .ctx = tool};
    struct fl_rpc_channel *channel;

    tool->is_done = false;
    tool->answered_by = 0;
    fl_buf_clear(&tool->response);
    (void)fl_rpc_channel_new(&tool->desk->loop, &config, &channel, NULL);
    gateway_host_unary(channel, path, request, ATTEMPT_MS, &handler, tool);
    while (!tool->is_done && !timeline_has_failed(tool->desk->time))
        operator_wait(tool->desk, 1);
    fl_rpc_channel_free(channel);
    return tool->result;
}

static bool was_refused(const struct tool *tool)
{
    return strcmp(tool->why, GATEWAY_HOST_REFUSED) == 0;
}

/* Tries the endpoints in turn, and again while one of them may still answer. */
static int call(struct tool *tool, struct fl_str endpoints, uint64_t instance, const char *path,
                const ProtobufCMessage *request)
{
    struct timeline *time = tool->desk->time;
    struct gateway_host *hosts[OPERATOR_ENDPOINTS_MAX];
    unsigned n = gateway_host_find(&tool->desk->world->net, endpoints, hosts, FL_ARRAY_LEN(hosts));
    unsigned first = (unsigned)timeline_between(time, 0, n - 1), n_hopeless = 0;
    uint64_t end_us = time->now_us + TIMEOUT_MS * (uint64_t)MS;
    int result = FL_E_UNREACHABLE;

    tool->instance = instance;
    for (unsigned i = 0; n_hopeless < n && (i < n || time->now_us < end_us); i++) {
        int r = call_once(tool, hosts[(first + i) % n], path, request);

        if ((r != FL_E_UNREACHABLE && r != FL_E_WRONG_PEER) || timeline_has_failed(time))
            return r;
        if (!was_refused(tool))
            result = r;
        n_hopeless = r == FL_E_WRONG_PEER || was_refused(tool) ? n_hopeless + 1 : 0;
        operator_wait(tool->desk, n_hopeless == 0 ? 100 : 0);
    }
    return result;
}

int tool_call(struct operator_desk *desk, struct fl_str endpoints, uint64_t instance,
              const char *path, const ProtobufCMessage *request)
{
    struct tool *tool = &desk->tools[desk->depth % OPERATOR_TOOLS];
    int r = call(tool, endpoints, instance, path, request);

    if (r < 0)
        timeline_tell(desk->time, "    %s", tool->why);
    return r;
}

static void *unpack(const struct tool *tool, const ProtobufCMessageDescriptor *type)
{
    void *response = protobuf_c_message_unpack(type, NULL, tool->response.len, tool->response.data);

    FL_REQUIRE(response != NULL);
    return response;
}

/* --- Faults of the driver's requests --- */

static bool by_chance(const struct tool *tool, unsigned one_in)
{
    return !tool->desk->is_calm && timeline_one_in(tool->desk->time, one_in);
}

static int set_table(struct tool *tool, struct fl_str endpoints, uint64_t instance, char *text)
{
    Fencelock__V1__SetPlacementRequest request = FENCELOCK__V1__SET_PLACEMENT_REQUEST__INIT;

    request.table = text;
    return call(tool, endpoints, instance, ADMIN "SetPlacement", &request.base);
}

static void deliver_late(struct tool *tool)
{
    struct operator_desk *desk = tool->desk;
    struct late_table *late = &desk->late[timeline_between(desk->time, 0, OPERATOR_LATE_MAX - 1)];

    if (late->text.len == 0)
        return;
    timeline_tell(desk->time, "a late table is on its way to %s", late->endpoints);
    (void)set_table(tool, fl_str_from(late->endpoints), late->instance, (char *)late->text.data);
    fl_buf_clear(&late->text);
}

void tool_deliver_late(struct operator_desk *desk)
{
    deliver_late(&desk->tools[desk->depth % OPERATOR_TOOLS]);
}

/* False: the request is not sent. */
static bool begin_request(struct tool *tool)
{
    struct operator_desk *desk = tool->desk;

    if (!tool->is_killed && desk->before_request != NULL)
        desk->before_request(tool);
    if (!tool->is_killed && by_chance(tool, tool->n_changes != 0 ? 16 : 100)) {
        tool->is_killed = true;
        desk->world->happened[FAULT_TOOL_KILLED]++;
        timeline_tell(desk->time, "the command is killed");
    }
    if (tool->is_killed || timeline_has_failed(desk->time))
        return false;
    if (by_chance(tool, 4))
        operator_wait(desk, timeline_between(desk->time, 0, 400));
    if (by_chance(tool, 4))
        deliver_late(tool);
    return true;
}

static int request(struct tool *tool, const struct fl_placed_cluster *cluster, const char *path,
                   const ProtobufCMessage *message, char *why)
{
    int r;

    if (!begin_request(tool) || by_chance(tool, 100))
        return FL_E_UNREACHABLE;
    r = call(tool, cluster->endpoints, cluster->instance, path, message);
    snprintf(why, 256, "%s", tool->why);
    return r;
}

/* --- The driver's ops --- */

static int op_get(void *ctx, const struct fl_placed_cluster *cluster,
                  struct fl_placement_copy *ret_copy, char *why)
{
    Fencelock__V1__GetPlacementRequest message = FENCELOCK__V1__GET_PLACEMENT_REQUEST__INIT;
    Fencelock__V1__GetPlacementResponse *response;
    int r = request(ctx, cluster, LOCK "GetPlacement", &message.base, why);

    if (r < 0)
        return r;
    response = unpack(ctx, &fencelock__v1__get_placement_response__descriptor);
    fl_buf_put(&ret_copy->table, response->table, strlen(response->table));
    ret_copy->instance = strtoull(response->cluster_id, NULL, 16);
    ret_copy->restored_from = strtoull(response->restored_from, NULL, 16);
    ret_copy->token = response->token;
    ret_copy->version_min = response->version_min;
    ret_copy->grants = response->grants;
    ret_copy->longest_ttl_ms = response->longest_ttl_ms;
    ret_copy->longest_session_ms = response->longest_session_ms;
    ret_copy->lease_max_ms = response->lease_max_ms;
    protobuf_c_message_free_unpacked(&response->base, NULL);
    return FL_OK;
}

static int op_set(void *ctx, const struct fl_placed_cluster *cluster, struct fl_str table,
                  char *why)
{
    struct tool *tool = ctx;
    struct operator_desk *desk = tool->desk;
    struct late_table *late;
    struct fl_buf text = FL_BUF_INIT;
    int r = FL_E_UNREACHABLE;

    tool->n_changes++;
    if (!begin_request(tool))
        return r;
    if (tool->has_missed)
        world_note_false(desk->world, OLD_IS_GONE);
    fl_buf_printf(&text, "%.*s%c", FL_STR_ARGS(table), '\0');
    late = &desk->late[timeline_between(desk->time, 0, OPERATOR_LATE_MAX - 1)];
    if (late->text.len == 0 && by_chance(tool, 16)) {
        desk->world->happened[FAULT_TABLE_LATE]++;
        snprintf(late->endpoints, sizeof late->endpoints, "%.*s", FL_STR_ARGS(cluster->endpoints));
        late->instance = cluster->instance;
        fl_buf_put(&late->text, text.data, text.len);
    } else {
        r = set_table(tool, cluster->endpoints, cluster->instance, (char *)text.data);
        snprintf(why, 256, "%s", tool->why);
    }
    fl_buf_deinit(&text);
    return by_chance(tool, 30) ? FL_E_UNREACHABLE : r; /* the answer is lost */
}

static int op_seal(void *ctx, const struct fl_placed_cluster *cluster, uint64_t version, char *why)
{
    Fencelock__V1__SetPlacementRequest message = FENCELOCK__V1__SET_PLACEMENT_REQUEST__INIT;

    message.version_min = version;
    return request(ctx, cluster, ADMIN "SetPlacement", &message.base, why);
}

/* The response is in the tool. */
static int list_placed(struct tool *tool, const struct fl_placed_cluster *cluster,
                       const struct fl_str *prefixes, size_t n_prefixes, char *why)
{
    Fencelock__V1__ListPlacedNamesRequest message = FENCELOCK__V1__LIST_PLACED_NAMES_REQUEST__INIT;
    char texts[CHECKER_NAMES_MAX][8], *pointers[CHECKER_NAMES_MAX];

    FL_REQUIRE(n_prefixes <= CHECKER_NAMES_MAX);
    for (size_t i = 0; i < n_prefixes; i++) {
        snprintf(texts[i], sizeof texts[i], "%.*s", FL_STR_ARGS(prefixes[i]));
        pointers[i] = texts[i];
    }
    message.prefixes = pointers;
    message.n_prefixes = n_prefixes;
    return request(tool, cluster, ADMIN "ListPlacedNames", &message.base, why);
}

static int op_list(void *ctx, const struct fl_placed_cluster *cluster, uint64_t version,
                   const struct fl_str *prefixes, size_t n_prefixes, struct fl_buf *ret_used,
                   struct fl_buf *ret_idle, uint64_t *ret_token, char *why)
{
    Fencelock__V1__ListPlacedNamesResponse *response;
    int r = list_placed(ctx, cluster, prefixes, n_prefixes, why);

    if (r < 0)
        return r;
    response = unpack(ctx, &fencelock__v1__list_placed_names_response__descriptor);
    for (size_t i = 0; i < response->n_used; i++)
        fl_buf_put_str(ret_used, fl_str_from(response->used[i]));
    for (size_t i = 0; i < response->n_idle; i++)
        fl_buf_put_str(ret_idle, fl_str_from(response->idle[i]));
    *ret_token = response->token;
    r = response->version == version ? FL_OK : FL_E_STALE;
    protobuf_c_message_free_unpacked(&response->base, NULL);
    return r;
}

static int op_protection(void *ctx, const struct fl_placed_cluster *cluster, struct fl_str prefix,
                         struct fl_protection *ret_protection, char *why)
{
    Fencelock__V1__ListPlacedNamesResponse *response;
    int r = list_placed(ctx, cluster, &prefix, 1, why);

    if (r < 0)
        return r;
    response = unpack(ctx, &fencelock__v1__list_placed_names_response__descriptor);
    snprintf(ret_protection->rules, sizeof ret_protection->rules, "%s", response->rules_digest);
    protobuf_c_message_free_unpacked(&response->base, NULL);
    return FL_OK;
}

static struct fl_sighting greet(struct tool *tool, const struct gateway_host *host)
{
    Fencelock__V1__GetFastTierRequest message = FENCELOCK__V1__GET_FAST_TIER_REQUEST__INIT;

    tool->instance = 0;
    if (call_once(tool, host, LOCK "GetFastTier", &message.base) == FL_OK)
        return (struct fl_sighting){FL_PRESENCE_NODE, tool->answered_by};
    timeline_tell(tool->desk->time, "    %s: %s", host->address, tool->why);
    return (struct fl_sighting){was_refused(tool) ? FL_PRESENCE_NONE : FL_PRESENCE_UNREACHABLE};
}

/* Whether these greetings let `replace` go on although the cluster of their region is not lost. */
static bool misses_cluster(const struct tool *tool, const struct gateway_host *host, size_t n)
{
    const struct truth *cluster = tool->desk->world->regions[host->address[0] - 'a'].truth;

    if (tool->task->n_replacements == 0 || cluster->lost_us != 0 || cluster->line == 0)
        return false;
    for (size_t i = 0; i < n; i++)
        if (tool->greetings[i].sighting.cluster_id == cluster->instance ||
            (tool->greetings[i].sighting.presence == FL_PRESENCE_UNREACHABLE &&
             !tool->task->is_old_stopped))
            return false;
    return true;
}

static size_t op_greet(void *ctx, struct fl_str endpoints, const struct fl_greeting **ret_greetings)
{
    struct tool *tool = ctx;
    struct gateway_host *hosts[OPERATOR_ENDPOINTS_MAX];
    unsigned n = gateway_host_find(&tool->desk->world->net, endpoints, hosts, FL_ARRAY_LEN(hosts));

    for (unsigned i = 0; i < n; i++)
        tool->greetings[i] =
            (struct fl_greeting){fl_str_from(hosts[i]->address), greet(tool, hosts[i])};
    tool->has_missed |= misses_cluster(tool, hosts[0], n);
    *ret_greetings = tool->greetings;
    return n;
}

static uint64_t op_wall_ms(void *ctx)
{
    return operator_wall_ms(((const struct tool *)ctx)->desk);
}

static void op_sleep(void *ctx, uint32_t ms)
{
    struct tool *tool = ctx;

    operator_wait(tool->desk, tool->is_killed ? 0 : ms);
}

static void op_say(void *ctx, const char *text)
{
    timeline_tell(((const struct tool *)ctx)->desk->time, "    %.100s", text);
}

int tool_place(struct operator_desk *desk, struct fl_placement_task task, char *why)
{
    static const struct fl_placement_ops ops = {.get = op_get,
                                                .set = op_set,
                                                .seal = op_seal,
                                                .list = op_list,
                                                .protection = op_protection,
                                                .greet = op_greet,
                                                .wall_ms = op_wall_ms,
                                                .sleep = op_sleep,
                                                .say = op_say};
    struct tool *tool = &desk->tools[desk->depth++];
    int r;

    FL_REQUIRE(desk->depth <= OPERATOR_TOOLS);
    task.random = fl_random_u64(&desk->time->random);
    tool->task = &task;
    tool->is_killed = tool->has_missed = false;
    tool->n_changes = 0;
    timeline_tell(desk->time, "placement %s, at %.*s",
                  task.n_replacements != 0 ? "replace"
                  : task.wanted != NULL    ? "apply"
                                           : "sync",
                  FL_STR_ARGS(task.endpoints));
    for (unsigned i = 0; i < task.n_replacements; i++)
        timeline_tell(desk->time, "    %.*s %.*s", FL_STR_ARGS(task.replacements[i].name),
                      FL_STR_ARGS(task.replacements[i].endpoints));
    r = fl_placement_drive(&ops, tool, &task, why);
    timeline_tell(desk->time, "the command ends: %s", r < 0 ? why : "done");
    timeline_mix(desk->time, (uint64_t)r);
    tool->task = NULL;
    desk->depth--;
    return r;
}
