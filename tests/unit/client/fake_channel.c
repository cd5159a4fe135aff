#include "fake_channel.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/error.h"
#include "base/list.h"
#include "lock.pb-c.h"
#include "rpc/channel.h"

#define NAMES_MAX 16
#define QUEUE_MAX 64

struct fake fake;

struct fl_rpc_client_call {
    struct fl_rpc_channel *channel;
    const struct fl_rpc_call_handler *handler;
    void *ctx;
    const char *path;
    bool is_stream, is_paused, is_over;
    enum fl_rpc_code ends_with; /* with is_over */
    const char *reason;
    struct fl_list link;
    struct fl_list answers;
    struct fl_timer breaks;
};

struct answer {
    struct fl_list link;
    size_t len;
    uint8_t data[];
};

struct fl_rpc_channel {
    struct fl_loop *loop;
    struct fl_rpc_channel_config config;
    int cluster;
    bool has_new_endpoint;
    struct fl_timer turn;
    struct fl_list calls;
};

/* One per name: first the holder, then who waits. */
struct name {
    char name[64];
    struct {
        uint64_t request_id, token;
    } queue[QUEUE_MAX];
    size_t n;
    uint64_t released; /* the last token: a repeated release gets the first outcome */
};
static struct name names[2][NAMES_MAX]; /* by cluster */
static uint64_t last_token;

void fake_reset(void)
{
    memset(names, 0, sizeof names);
    memset(&fake, 0, sizeof fake);
}

/* ---- Answers go out in a turn of their own, as from a socket ---- */

static void end_call(struct fl_rpc_client_call *call)
{
    struct fl_rpc_status status = {
        .code = call->ends_with, .reason = call->reason, .message = "over"};

    fl_list_remove(&call->link);
    fl_timer_clear(call->channel->loop, &call->breaks);
    while (!fl_list_is_empty(&call->answers)) {
        struct fl_list *link = fl_list_first(&call->answers);

        fl_list_remove(link);
        free(FL_CONTAINER_OF(link, struct answer, link));
    }
    call->handler->on_done(call, call->ctx, &status, true);
    free(call);
}

/* False: the call has nothing to deliver. Its handler may cancel any call. */
static bool deliver(struct fl_rpc_client_call *call)
{
    struct fl_list *link = call->is_paused ? NULL : fl_list_first(&call->answers);

    if (link != NULL) {
        struct answer *answer = FL_CONTAINER_OF(link, struct answer, link);

        fl_list_remove(link);
        atomic_fetch_add(&fake.told, 1);
        call->handler->on_message(call, call->ctx, answer->data, answer->len);
        free(answer);
        return true;
    }
    if (!call->is_over)
        return false;
    end_call(call);
    return true;
}

static void run_turn(struct fl_timer *timer, uint64_t now_ms)
{
    struct fl_rpc_channel *channel = FL_CONTAINER_OF(timer, struct fl_rpc_channel, turn);

    (void)now_ms;
    for (struct fl_list *link = channel->calls.next; link != &channel->calls;)
        link = deliver(FL_CONTAINER_OF(link, struct fl_rpc_client_call, link)) ? channel->calls.next
                                                                               : link->next;
}

static void wake(struct fl_rpc_channel *channel)
{
    fl_timer_set(channel->loop, &channel->turn, fl_loop_now_ms(channel->loop));
}

static void end_later(struct fl_rpc_client_call *call, enum fl_rpc_code code, const char *reason)
{
    call->is_over = true;
    call->ends_with = code;
    call->reason = reason;
    wake(call->channel);
}

static void answer_with(struct fl_rpc_client_call *call, const ProtobufCMessage *message)
{
    size_t len = protobuf_c_message_get_packed_size(message);
    struct answer *answer = malloc(sizeof *answer + len);

    if (answer == NULL || fake.is_silent) { /* lost on the way */
        free(answer);
        return;
    }
    answer->len = protobuf_c_message_pack(message, answer->data);
    fl_list_append(&call->answers, &answer->link);
    wake(call->channel);
}

static void answer_stream(struct fl_rpc_client_call *call,
                          Fencelock__V1__OpenSessionResponse__MessageCase kind, void *part)
{
    Fencelock__V1__OpenSessionResponse response = FENCELOCK__V1__OPEN_SESSION_RESPONSE__INIT;

    response.message_case = kind;
    response.opened = part; /* any member of the union */
    answer_with(call, &response.base);
}

/* ---- The lock service ---- */

static struct name *find_name(const struct fl_rpc_client_call *call, const char *text)
{
    for (size_t i = 0; i < NAMES_MAX; i++) {
        struct name *name = &names[call->channel->cluster][i];

        if (name->name[0] == '\0')
            snprintf(name->name, sizeof name->name, "%s", text);
        if (strcmp(name->name, text) == 0)
            return name;
    }
    abort();
}

static bool is_home(const struct fl_rpc_client_call *call, const char *name)
{
    int version = fake.tables[call->channel->cluster];
    int home = version >= FAKE_US_AT_1 && strncmp(name, "us/", 3) == 0 ? 1 : 0;

    return version == FAKE_NO_TABLE || home == call->channel->cluster;
}

static void say_acquired(struct fl_rpc_client_call *call, uint64_t request_id, uint64_t token)
{
    Fencelock__V1__OpenSessionResponse__Acquired acquired =
        FENCELOCK__V1__OPEN_SESSION_RESPONSE__ACQUIRED__INIT;
    Fencelock__V1__AcquireResponse response = FENCELOCK__V1__ACQUIRE_RESPONSE__INIT;

    response.granted = token != 0;
    response.token = token;
    acquired.request_id = request_id;
    acquired.response = &response;
    answer_stream(call, FENCELOCK__V1__OPEN_SESSION_RESPONSE__MESSAGE_ACQUIRED, &acquired);
}

static void grant_first(struct fl_rpc_client_call *call, struct name *name)
{
    if (name->n == 0 || name->queue[0].token != 0)
        return;
    name->queue[0].token = ++last_token;
    say_acquired(call, name->queue[0].request_id, name->queue[0].token);
}

static void say_error(struct fl_rpc_client_call *call, uint64_t request_id, char *reason)
{
    Fencelock__V1__OpenSessionResponse__Error error =
        FENCELOCK__V1__OPEN_SESSION_RESPONSE__ERROR__INIT;

    error.request_id = request_id;
    error.retry_after_ms = 60000;
    error.code = FL_RPC_FAILED_PRECONDITION;
    error.reason = reason;
    answer_stream(call, FENCELOCK__V1__OPEN_SESSION_RESPONSE__MESSAGE_ERROR, &error);
}

static void acquire(struct fl_rpc_client_call *call, const Fencelock__V1__AcquireRequest *request)
{
    struct name *name = find_name(call, request->name);

    if (fake.is_busy || !is_home(call, request->name)) {
        say_error(call, request->request_id, fake.is_busy ? "BUSY" : "WRONG_HOME");
        return;
    }
    for (size_t i = 0; i < name->n; i++) {
        if (name->queue[i].request_id != request->request_id)
            continue;
        if (name->queue[i].token != 0)
            say_acquired(call, request->request_id, name->queue[i].token);
        return;
    }
    if (fake.timed_out_waits > 0 || (name->n > 0 && request->wait_ms == 0)) {
        fake.timed_out_waits -= fake.timed_out_waits > 0;
        say_acquired(call, request->request_id, 0);
        return;
    }
    name->queue[name->n].token = 0;
    name->queue[name->n++].request_id = request->request_id;
    grant_first(call, name);
}

static bool take_out(struct name *name, uint64_t request_id, uint64_t token)
{
    for (size_t i = 0; i < name->n; i++) {
        if (name->queue[i].request_id != request_id && name->queue[i].token != token)
            continue;
        memmove(&name->queue[i], &name->queue[i + 1], (name->n - i - 1) * sizeof name->queue[0]);
        name->n--;
        return true;
    }
    return false;
}

static void release(struct fl_rpc_client_call *call, const Fencelock__V1__ReleaseRequest *request)
{
    Fencelock__V1__OpenSessionResponse__Released released =
        FENCELOCK__V1__OPEN_SESSION_RESPONSE__RELEASED__INIT;
    struct name *name = find_name(call, request->name);

    if (fake.only_promises) {
        Fencelock__V1__OpenSessionResponse__Promised promised =
            FENCELOCK__V1__OPEN_SESSION_RESPONSE__PROMISED__INIT;

        promised.request_id = request->request_id;
        answer_stream(call, FENCELOCK__V1__OPEN_SESSION_RESPONSE__MESSAGE_PROMISED, &promised);
        return;
    }
    if (take_out(name, 0, request->token) || request->token == name->released) {
        name->released = request->token;
        released.request_id = request->request_id;
        answer_stream(call, FENCELOCK__V1__OPEN_SESSION_RESPONSE__MESSAGE_RELEASED, &released);
    } else {
        say_error(call, request->request_id, "STALE_TOKEN");
    }
    grant_first(call, name);
}

static void cancel(struct fl_rpc_client_call *call, uint64_t request_id)
{
    struct name *own = names[call->channel->cluster];

    for (size_t i = 0; i < NAMES_MAX; i++)
        if (take_out(&own[i], request_id, UINT64_MAX))
            grant_first(call, &own[i]);
    say_acquired(call, request_id, 0);
}

static void open_session(struct fl_rpc_client_call *call, bool is_new, uint32_t ttl_ms)
{
    Fencelock__V1__OpenSessionResponse__Opened opened =
        FENCELOCK__V1__OPEN_SESSION_RESPONSE__OPENED__INIT;
    Fencelock__V1__OpenSessionResponse__Hold holds[NAMES_MAX], *pointers[NAMES_MAX];
    struct name *own = names[call->channel->cluster];

    atomic_fetch_add(is_new ? &fake.opened : &fake.resumed, 1);
    opened.session_id = call->channel->cluster == 0 ? "s_fake" : "s_us";
    opened.ttl_ms = ttl_ms;
    opened.holds = pointers;
    for (size_t i = 0; !is_new && i < NAMES_MAX; i++) {
        if (own[i].n == 0)
            continue;
        fencelock__v1__open_session_response__hold__init(&holds[opened.n_holds]);
        holds[opened.n_holds].name = own[i].name;
        holds[opened.n_holds].token = own[i].queue[0].token;
        holds[opened.n_holds].request_id = own[i].queue[0].request_id;
        pointers[opened.n_holds] = &holds[opened.n_holds];
        opened.n_holds++;
    }
    opened.promises_releases = fake.only_promises;
    answer_stream(call, FENCELOCK__V1__OPEN_SESSION_RESPONSE__MESSAGE_OPENED, &opened);
}

static void beat(struct fl_rpc_client_call *call, uint64_t seq)
{
    Fencelock__V1__OpenSessionResponse__KeepAliveAck ack =
        FENCELOCK__V1__OPEN_SESSION_RESPONSE__KEEP_ALIVE_ACK__INIT;

    atomic_fetch_add(&fake.heartbeats, 1);
    ack.seq = seq;
    if (call->channel->cluster == fake.gone_at && atomic_exchange(&fake.is_session_gone, false))
        end_later(call, FL_RPC_NOT_FOUND, "SESSION_NOT_FOUND");
    else
        answer_stream(call, FENCELOCK__V1__OPEN_SESSION_RESPONSE__MESSAGE_KEEP_ALIVE_ACK, &ack);
}

static void break_watch(struct fl_timer *timer, uint64_t now_ms)
{
    struct fl_rpc_client_call *call = FL_CONTAINER_OF(timer, struct fl_rpc_client_call, breaks);

    (void)now_ms;
    if (fake.is_interrupted)
        end_later(call, FL_RPC_ABORTED, "WATCH_INTERRUPTED");
    else
        end_later(call, FL_RPC_UNAVAILABLE, NULL);
}

/* Nothing is held, and then so much happens as the test says. */
static void begin_watch(struct fl_rpc_client_call *call, const char *name)
{
    Fencelock__V1__WatchResponse response = FENCELOCK__V1__WATCH_RESPONSE__INIT;

    if (name[0] != '\0' && !is_home(call, name)) { /* "" is a prefix */
        end_later(call, FL_RPC_FAILED_PRECONDITION, "WRONG_HOME");
        return;
    }

    response.kind = FENCELOCK__V1__WATCH_RESPONSE__KIND__CAUGHT_UP;
    response.index = 7 + (uint64_t)call->channel->cluster;
    answer_with(call, &response.base);
    response.kind = FENCELOCK__V1__WATCH_RESPONSE__KIND__GRANTED;
    for (unsigned i = 0; i < fake.watch_events; i++)
        answer_with(call, &response.base);
    fl_timer_set(call->channel->loop, &call->breaks,
                 fl_loop_now_ms(call->channel->loop) + fake.watch_ms);
}

static void play_watch_script(struct fl_rpc_client_call *call, const uint8_t *message, size_t len)
{
    Fencelock__V1__WatchRequest *request = fencelock__v1__watch_request__unpack(NULL, len, message);
    const char *const *script = fake.watch_script;

    for (const char *at = script[0]; *at != '\0'; at += *at == ' ') {
        Fencelock__V1__WatchResponse response = FENCELOCK__V1__WATCH_RESPONSE__INIT;
        char name[2] = "", *end;

        response.index = strtoull(at, &end, 10);
        at = end;
        if (*at != ' ' && *at != '\0')
            name[0] = *at++;
        response.name = name;
        response.kind = name[0] != '\0' ? FENCELOCK__V1__WATCH_RESPONSE__KIND__GRANTED
                                        : FENCELOCK__V1__WATCH_RESPONSE__KIND__CAUGHT_UP;
        if (response.index >= request->from_index)
            answer_with(call, &response.base);
    }
    fencelock__v1__watch_request__free_unpacked(request, NULL);
    if (script[1] != NULL) {
        fake.watch_script = script + 1;
        end_later(call, FL_RPC_UNAVAILABLE, NULL);
    }
}

static void handle(struct fl_rpc_client_call *call,
                   const Fencelock__V1__OpenSessionRequest *request)
{
    switch (request->message_case) {
    case FENCELOCK__V1__OPEN_SESSION_REQUEST__MESSAGE_OPEN:
        memset(names[call->channel->cluster], 0, sizeof names[0]);
        open_session(call, true, request->open->options->ttl_ms);
        break;
    case FENCELOCK__V1__OPEN_SESSION_REQUEST__MESSAGE_RESUME:
        open_session(call, false, 1000);
        break;
    case FENCELOCK__V1__OPEN_SESSION_REQUEST__MESSAGE_KEEP_ALIVE:
        beat(call, request->keep_alive->seq);
        break;
    case FENCELOCK__V1__OPEN_SESSION_REQUEST__MESSAGE_ACQUIRE:
        acquire(call, request->acquire);
        break;
    case FENCELOCK__V1__OPEN_SESSION_REQUEST__MESSAGE_RELEASE:
        release(call, request->release);
        break;
    case FENCELOCK__V1__OPEN_SESSION_REQUEST__MESSAGE_CANCEL:
        atomic_fetch_add(&fake.withdrawals, request->cancel->withdraw);
        cancel(call, request->cancel->request_id);
        break;
    default:
        atomic_fetch_add(&fake.closed, 1);
        end_later(call, FL_RPC_OK, NULL);
    }
}

/* ---- Calls without a session ---- */

#define CLUSTERS(us)                                                                               \
    "table 0000000000000001\ncoordinator eu\ncluster eu eu:1 id=00000000000000aa\ncluster "        \
    "us " us " id=00000000000000bb\nprefix * eu\n"

static char *table_of(const struct fl_rpc_client_call *call)
{
    static const char *const tables[] = {
        [FAKE_NO_TABLE] = "",
        [FAKE_ALL_AT_0] = CLUSTERS(FAKE_US) "version 1\n",
        [FAKE_US_AT_1] = CLUSTERS(FAKE_US) "version 2\nprefix us/ us\n",
        [FAKE_US_MOVED] = CLUSTERS(FAKE_NEW_US) "version 3\nprefix us/ us\n",
    };

    return (char *)tables[fake.tables[call->channel->cluster]];
}

static char *id_of(const struct fl_rpc_client_call *call)
{
    return call->channel->cluster == 0 ? "00000000000000aa" : "00000000000000bb";
}

static void answer_placement(struct fl_rpc_client_call *call)
{
    Fencelock__V1__GetPlacementResponse response = FENCELOCK__V1__GET_PLACEMENT_RESPONSE__INIT;

    atomic_fetch_add(&fake.table_reads, 1);
    response.table = table_of(call);
    response.cluster_id = id_of(call);
    answer_with(call, &response.base);
}

static void answer_fast_tier(struct fl_rpc_client_call *call)
{
    Fencelock__V1__GetFastTierResponse response = FENCELOCK__V1__GET_FAST_TIER_RESPONSE__INIT;
    char *redis = "127.0.0.1:1";

    response.placement = table_of(call);
    response.cluster_id = id_of(call);
    response.redis = &redis;
    response.n_redis = fake.has_redis && call->channel->cluster == 0;
    answer_with(call, &response.base);
}

/* Each cluster has two names, on two pages. */
static void answer_list(struct fl_rpc_client_call *call, const uint8_t *message, size_t len)
{
    static char *const names_of[2][2] = {{"a", "b"}, {"us/a", "us/b"}};
    Fencelock__V1__ListResponse response = FENCELOCK__V1__LIST_RESPONSE__INIT;
    Fencelock__V1__ListResponse__Item item = FENCELOCK__V1__LIST_RESPONSE__ITEM__INIT;
    Fencelock__V1__ListResponse__Item *items[] = {&item};
    Fencelock__V1__ListRequest *request = fencelock__v1__list_request__unpack(NULL, len, message);
    bool is_second = request != NULL && request->page_token[0] != '\0';

    item.name = names_of[call->channel->cluster][is_second];
    response.items = items;
    response.n_items = 1;
    response.next_page_token = is_second ? "" : "a1";
    answer_with(call, &response.base);
    fencelock__v1__list_request__free_unpacked(request, NULL);
}

static void answer_describe(struct fl_rpc_client_call *call)
{
    Fencelock__V1__DescribeResponse response = FENCELOCK__V1__DESCRIBE_RESPONSE__INIT;

    response.waiter_count = 5;
    response.log_index = (uint64_t)call->channel->cluster;
    answer_with(call, &response.base);
}

static void answer_extension(struct fl_rpc_client_call *call)
{
    Fencelock__V1__ExtendLeaseResponse response = FENCELOCK__V1__EXTEND_LEASE_RESPONSE__INIT;
    Fencelock__V1__HeldLock lock = FENCELOCK__V1__HELD_LOCK__INIT, *locks[] = {&lock};

    lock.name = "L";
    lock.mode = FENCELOCK__V1__MODE__EXCLUSIVE;
    response.locks = locks;
    response.n_locks = 1;
    response.token = fake.lease_token;
    response.lease_ms = 600000;
    answer_with(call, &response.base);
}

static void close_session(struct fl_rpc_client_call *call, const char *session_id)
{
    Fencelock__V1__CloseSessionResponse response = FENCELOCK__V1__CLOSE_SESSION_RESPONSE__INIT;

    if (strcmp(session_id, call->channel->cluster == 0 ? "s_fake" : "s_us") == 0)
        answer_with(call, &response.base);
    else
        end_later(call, FL_RPC_NOT_FOUND, "SESSION_NOT_FOUND");
}

static bool fails_without_leader(const struct fl_rpc_client_call *call)
{
    return call->channel->cluster == 0 && fake.leaderless_calls > 0 &&
           (strstr(call->path, "/Get") != NULL || strstr(call->path, "Session") != NULL) &&
           atomic_fetch_sub(&fake.leaderless_calls, 1) > 0;
}

static void answer_unary(struct fl_rpc_client_call *call, const uint8_t *message, size_t len)
{
    char name[64] = ""; /* field 1 of each request that has one */

    if (len > 2 && message[0] == 0x0a)
        snprintf(name, sizeof name, "%.*s", message[1], (const char *)message + 2);
    atomic_fetch_add(&fake.unary_calls, 1);
    if (fails_without_leader(call))
        end_later(call, FL_RPC_UNAVAILABLE, "NO_LEADER");
    else if (strstr(call->path, "GetPlacement") != NULL)
        answer_placement(call);
    else if (strstr(call->path, "GetFastTier") != NULL)
        answer_fast_tier(call);
    else if (strstr(call->path, "CloseSession") != NULL)
        close_session(call, name);
    else if (strstr(call->path, "ExtendLease") != NULL)
        answer_extension(call);
    else if (strstr(call->path, "List") != NULL)
        answer_list(call, message, len);
    else if (strstr(call->path, "Watch") != NULL && fake.watch_script != NULL)
        play_watch_script(call, message, len);
    else if (strstr(call->path, "Watch") != NULL)
        begin_watch(call, name);
    else if (is_home(call, name))
        answer_describe(call);
    else
        end_later(call, FL_RPC_FAILED_PRECONDITION, "WRONG_HOME");
    if (!call->is_over && strstr(call->path, "Watch") == NULL)
        end_later(call, FL_RPC_OK, NULL);
}

/* ---- rpc/channel.h ---- */

int fl_rpc_channel_new(struct fl_loop *loop, const struct fl_rpc_channel_config *config,
                       struct fl_rpc_channel **ret_channel, char *why)
{
    struct fl_rpc_channel *channel;

    if (strchr(config->endpoints, ':') == NULL) {
        snprintf(why, 256, "has no port");
        return FL_E_INVALID;
    }
    channel = calloc(1, sizeof *channel);
    if (channel == NULL)
        return FL_E_NOMEM;
    channel->loop = loop;
    channel->config = *config;
    channel->cluster = strcmp(config->endpoints, FAKE_US) == 0;
    channel->turn = FL_TIMER_INIT(run_turn);
    fl_list_init(&channel->calls);
    *ret_channel = channel;
    return FL_OK;
}

int fl_rpc_channel_set_endpoints(struct fl_rpc_channel *channel, const char *endpoints, char *why)
{
    (void)why;
    channel->has_new_endpoint = strcmp(endpoints, FAKE_NEW_US) == 0;
    return FL_OK;
}

static void end_all(struct fl_rpc_channel *channel, enum fl_rpc_code code)
{
    while (!fl_list_is_empty(&channel->calls)) {
        struct fl_rpc_client_call *call =
            FL_CONTAINER_OF(fl_list_first(&channel->calls), struct fl_rpc_client_call, link);

        call->ends_with = code;
        call->reason = NULL;
        end_call(call);
    }
}

void fl_rpc_channel_free(struct fl_rpc_channel *channel)
{
    if (channel == NULL)
        return;
    end_all(channel, FL_RPC_CANCELLED);
    fl_timer_clear(channel->loop, &channel->turn);
    free(channel);
}

void fl_rpc_channel_switch_endpoint(struct fl_rpc_channel *channel, const char *why)
{
    (void)why;
    end_all(channel, FL_RPC_UNAVAILABLE);
}

const char *fl_rpc_channel_endpoint(const struct fl_rpc_channel *channel)
{
    return channel->cluster == 0 ? "eu:1" : FAKE_US;
}

void fl_rpc_channel_close_left(struct fl_rpc_channel *channel, const char *why)
{
    (void)channel, (void)why;
}

struct fl_rpc_client_call *fl_rpc_channel_call(struct fl_rpc_channel *channel, const char *path,
                                               unsigned deadline_ms, bool wait_for_ready,
                                               const struct fl_rpc_call_handler *handler, void *ctx)
{
    struct fl_rpc_client_call *call = calloc(1, sizeof *call);

    (void)deadline_ms, (void)wait_for_ready;
    if (call == NULL)
        return NULL;
    call->channel = channel;
    call->handler = handler;
    call->ctx = ctx;
    call->is_stream = strstr(path, "OpenSession") != NULL;
    call->path = path;
    call->breaks = FL_TIMER_INIT(break_watch);
    fl_list_init(&call->answers);
    fl_list_append(&channel->calls, &call->link);
    if (fake.is_down && !call->is_stream)
        end_later(call, FL_RPC_UNAVAILABLE, NULL);
    if (fake.tables[0] == FAKE_US_MOVED && channel->cluster == 1 && !channel->has_new_endpoint) {
        channel->config.on_state(channel->config.ctx, FL_E_UNREACHABLE, FAKE_US, "refused");
        end_later(call, FL_RPC_UNAVAILABLE, NULL);
    }
    return call;
}

int fl_rpc_client_call_send(struct fl_rpc_client_call *call, uint8_t *message, size_t len)
{
    Fencelock__V1__OpenSessionRequest *request;

    if (fake.is_down) {
        /* it goes nowhere */
    } else if (call->is_stream) {
        request = fencelock__v1__open_session_request__unpack(NULL, len, message);
        if (request != NULL) {
            handle(call, request);
            fencelock__v1__open_session_request__free_unpacked(request, NULL);
        }
    } else if (!call->is_over) {
        answer_unary(call, message, len);
    }
    fl_rpc_message_free(message);
    return FL_OK;
}

void fl_rpc_client_call_pause(struct fl_rpc_client_call *call)
{
    call->is_paused = true;
}

void fl_rpc_client_call_resume(struct fl_rpc_client_call *call)
{
    atomic_fetch_add(&fake.unpauses, 1);
    call->is_paused = false;
    wake(call->channel);
}

void fl_rpc_client_call_half_close(struct fl_rpc_client_call *call)
{
    (void)call;
}

bool fl_rpc_client_call_leave_endpoint(struct fl_rpc_client_call *call)
{
    (void)call;
    return false;
}

void fl_rpc_client_call_return_to_endpoint(struct fl_rpc_client_call *call)
{
    (void)call;
}

void fl_rpc_client_call_probe(struct fl_rpc_client_call *call)
{
    if (!fake.is_silent)
        call->handler->on_alive(call, call->ctx);
}

void fl_rpc_client_call_cancel(struct fl_rpc_client_call *call)
{
    call->ends_with = FL_RPC_CANCELLED;
    call->reason = NULL;
    end_call(call);
}

uint8_t *fl_rpc_message_new(size_t size)
{
    return malloc(size > 0 ? size : 1);
}

void fl_rpc_message_free(uint8_t *message)
{
    free(message);
}

/* ---- rpc/status.h: this double stands for the whole layer ---- */

const char *fl_rpc_code_text(enum fl_rpc_code code)
{
    return code == FL_RPC_OK ? "OK" : "an error";
}

enum fl_rpc_code fl_rpc_code_from_number(long number)
{
    return number >= 0 && number <= FL_RPC_UNAUTHENTICATED ? (enum fl_rpc_code)number
                                                           : FL_RPC_UNKNOWN;
}
