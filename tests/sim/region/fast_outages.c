/* One Redis server fails, in a region without other faults. That may cost only what depends on it.
 * Besides the region's clients, a job follows docs/reference/api.md, by unary calls or on a stream.
 */
#include <stdio.h>
#include <string.h>

#include "fast/keys.h"
#include "fast_tier.h"
#include "lock.pb-c.h"

#define SERVICE "/fencelock.v1.LockService/"
#define STEP_US (5 * MS)
#define CALL_US (10 * S)
/* Long enough for a phase without heartbeats. */
#define LONG_TTL_MS 20000
/* Long enough for a slow heartbeat, and one call that times out before the next. */
#define JOB_TTL_MS 8000
#define FAILURE_US (3 * JOB_TTL_MS * MS)

struct held {
    char name[FAST_JOB_NAME_SIZE];
    fl_token token;
};

static uint64_t ttl_us(const struct fast_tier *tier)
{
    return (uint64_t)tier->region->options.app.ttl_ms * MS;
}

/* --- The region's clients --- */

void fast_tier_note_failure(struct fast_tier *tier, const struct process *client, const char *name,
                            bool is_loss)
{
    if (tier == NULL || tier->failing == NULL)
        return;
    if (fast_tier_server_of(tier, name) != tier->failing || (tier->is_hang && is_loss))
        timeline_fail(tier->region->time, "K4, K5: %s %s %s, because %s %s", client->name,
                      is_loss ? "loses" : "is refused", name, tier->failing->process.name,
                      tier->is_hang ? "hangs briefly" : "is down");
}

/* --- A unary client that waits for each answer --- */

static void hear(void *ctx, struct conn *conn, const void *data, size_t len)
{
    struct fast_job *job = ctx;
    struct fl_rpc_status status = {.code = FL_RPC_UNAVAILABLE};
    const uint8_t *bytes = data;

    if (conn != job->conn)
        return;
    if (data != NULL && bytes[0] == RPC_MESSAGE) {
        fl_buf_put(&job->response, bytes + 1, len - 1);
        return;
    }
    job->conn = NULL;
    if (data != NULL) {
        (void)gateway_host_read_status(bytes + 1, len - 1, &status);
        conn_close(conn, &job->process);
    }
    job->code = (int)status.code;
}

/* At any gateway. Returns the status code. */
static int call(struct fast_tier *tier, const char *path, const ProtobufCMessage *request)
{
    struct region *g = tier->region;
    struct fast_job *job = &tier->job;
    struct gateway_host *host = &g->gateways[timeline_between(g->time, 0, g->options.gateways - 1)];
    uint64_t until_us = g->time->now_us + CALL_US;
    uint8_t bytes[256];

    fl_buf_clear(&job->response);
    job->code = FL_RPC_UNAVAILABLE;
    if (timeline_has_failed(g->time) ||
        (job->conn = gateway_host_call(host, &job->process, hear, job, path)) == NULL)
        return job->code;
    gateway_host_say(job->conn, &job->process, RPC_MESSAGE, bytes,
                     protobuf_c_message_pack(request, bytes));
    gateway_host_say(job->conn, &job->process, RPC_HALF_CLOSE, NULL, 0);
    while (job->conn != NULL && g->time->now_us < until_us && !timeline_has_failed(g->time))
        region_run(g, STEP_US);
    timeline_tell(g->time, "the job gets the code %d for %s", job->code, path);
    return job->code;
}

static void expect(struct fast_tier *tier, bool is_so, const char *promise)
{
    if (!is_so && !timeline_has_failed(tier->region->time))
        timeline_fail(tier->region->time, "%s (the last call had the code %d)", promise,
                      tier->job.code);
}

static void open_session(struct fast_tier *tier, uint32_t ttl_ms)
{
    Fencelock__V1__SessionOptions options = FENCELOCK__V1__SESSION_OPTIONS__INIT;
    Fencelock__V1__CreateSessionRequest request = FENCELOCK__V1__CREATE_SESSION_REQUEST__INIT;
    Fencelock__V1__CreateSessionResponse *response;
    struct fast_job *job = &tier->job;

    options.client = job->process.name;
    options.has_ttl_ms_case = FENCELOCK__V1__SESSION_OPTIONS__HAS_TTL_MS_TTL_MS;
    options.ttl_ms = ttl_ms;
    request.options = &options;
    expect(tier, call(tier, SERVICE "CreateSession", &request.base) == FL_RPC_OK, "V3: no session");
    response =
        fencelock__v1__create_session_response__unpack(NULL, job->response.len, job->response.data);
    snprintf(job->session, sizeof job->session, "%s", response->session_id);
    fencelock__v1__create_session_response__free_unpacked(response, NULL);
}

static void close_session(struct fast_tier *tier)
{
    Fencelock__V1__CloseSessionRequest request = FENCELOCK__V1__CLOSE_SESSION_REQUEST__INIT;

    request.session_id = tier->job.session;
    (void)call(tier, SERVICE "CloseSession", &request.base);
}

static int keep_alive(struct fast_tier *tier)
{
    Fencelock__V1__KeepAliveRequest request = FENCELOCK__V1__KEEP_ALIVE_REQUEST__INIT;

    request.session_id = tier->job.session;
    return call(tier, SERVICE "KeepAlive", &request.base);
}

static const char *new_name(struct fast_tier *tier, const struct redis *server)
{
    struct fast_job *job = &tier->job;

    do
        snprintf(job->name, sizeof job->name, "job/%u", ++job->n_names);
    while (fast_tier_server_of(tier, job->name) != server);
    return job->name;
}

static bool is_listed(struct fast_tier *tier, const char *name)
{
    char key[FL_FAST_KEY_SIZE];

    fl_fast_key((struct fl_fast_keys){0}, 0, FL_FAST_KEY_LIST, tier->job.session, key);
    for (unsigned i = 0; i < tier->n_servers; i++) {
        const struct redis_key *list = redis_key(&tier->servers[i], key);

        for (size_t k = 0; list != NULL && k < list->n_members; k++)
            if (strstr(list->members[k].text, name) != NULL)
                return true;
    }
    return false;
}

static const struct redis_key *key_of(struct fast_tier *tier, const char *name)
{
    char key[FL_FAST_KEY_SIZE];

    return redis_key(fast_tier_server_of(tier, name),
                     fl_fast_key((struct fl_fast_keys){0}, 0, FL_FAST_KEY_LOCK, name, key));
}

/* The job's last name. Token 0: refused. */
static struct held acquire_as(struct fast_tier *tier, uint64_t request_id)
{
    Fencelock__V1__AcquireRequest request = FENCELOCK__V1__ACQUIRE_REQUEST__INIT;
    Fencelock__V1__AcquireResponse *response;
    struct fast_job *job = &tier->job;
    struct held held;

    snprintf(held.name, sizeof held.name, "%s", job->name);
    request.has_request_id_case = FENCELOCK__V1__ACQUIRE_REQUEST__HAS_REQUEST_ID_REQUEST_ID;
    request.request_id = request_id;
    request.session_id = job->session;
    request.name = held.name;
    request.tier = FENCELOCK__V1__TIER__FAST;
    (void)call(tier, SERVICE "Acquire", &request.base);
    response = fencelock__v1__acquire_response__unpack(NULL, job->response.len, job->response.data);
    held.token = response->fast_token;
    fencelock__v1__acquire_response__free_unpacked(response, NULL);
    expect(tier, held.token == 0 || is_listed(tier, held.name), "K3: a unary grant is in no list");
    return held;
}

/* A new name on that server. */
static struct held acquire(struct fast_tier *tier, const struct redis *server)
{
    (void)new_name(tier, server);
    return acquire_as(tier, tier->job.n_names);
}

static int release(struct fast_tier *tier, struct held held)
{
    Fencelock__V1__ReleaseRequest request = FENCELOCK__V1__RELEASE_REQUEST__INIT;

    request.session_id = tier->job.session;
    request.name = held.name;
    request.has_fast_token_case = FENCELOCK__V1__RELEASE_REQUEST__HAS_FAST_TOKEN_FAST_TOKEN;
    request.fast_token = held.token;
    return call(tier, SERVICE "Release", &request.base);
}

/* --- The same client, on a stream --- */

static void check_grant(struct fast_tier *tier, fl_token token)
{
    struct fast_job *job = &tier->job;
    struct redis *server = fast_tier_server_of(tier, job->name);
    const struct redis_key *key = key_of(tier, job->name);

    job->token = token;
    job->is_granted = true;
    /* A fresh key has a TTL and a quarter left, less the answer's way to the client. */
    expect(tier,
           key != NULL &&
               key->until_ms + 100 > process_now_ms(&server->process) + job->ttl_ms * 5 / 4,
           "K3: a stream gets a grant whose key is not fresh");
}

static void note_opened(struct fast_tier *tier,
                        const Fencelock__V1__OpenSessionResponse__Opened *opened)
{
    struct fast_job *job = &tier->job;

    snprintf(job->session, sizeof job->session, "%s", opened->session_id);
    job->n_opened++;
    job->is_shown = false;
    for (size_t i = 0; i < opened->n_holds; i++) {
        if (strcmp(opened->holds[i]->name, job->name) != 0 || !job->is_granted)
            continue;
        job->is_shown = true;
        expect(tier, opened->holds[i]->fast_token == job->token,
               "K11: `opened` shows a token that Redis has not granted");
    }
}

static void hear_stream(void *ctx, struct conn *conn, const void *data, size_t len)
{
    struct fast_tier *tier = ctx;
    const uint8_t *bytes = data;
    Fencelock__V1__OpenSessionResponse *message;

    if (conn != tier->job.conn)
        return;
    if (data == NULL)
        tier->job.conn = NULL;
    if (data == NULL || bytes[0] != RPC_MESSAGE)
        return;
    message = fencelock__v1__open_session_response__unpack(NULL, len - 1, bytes + 1);
    if (message->message_case == FENCELOCK__V1__OPEN_SESSION_RESPONSE__MESSAGE_ACQUIRED &&
        message->acquired->response->granted)
        check_grant(tier, message->acquired->response->fast_token);
    if (message->message_case == FENCELOCK__V1__OPEN_SESSION_RESPONSE__MESSAGE_OPENED)
        note_opened(tier, message->opened);
    if (message->message_case == FENCELOCK__V1__OPEN_SESSION_RESPONSE__MESSAGE_KEEP_ALIVE_ACK)
        tier->job.has_early_ack |= ++tier->job.n_acks >= tier->job.n_opened;
    if (message->message_case == FENCELOCK__V1__OPEN_SESSION_RESPONSE__MESSAGE_LOST)
        fast_tier_note_failure(tier, &tier->job.process, message->lost->name, true);
    fencelock__v1__open_session_response__free_unpacked(message, NULL);
}

static void say(struct fast_job *job, Fencelock__V1__OpenSessionRequest request)
{
    uint8_t bytes[256];

    if (job->conn != NULL)
        gateway_host_say(job->conn, &job->process, RPC_MESSAGE, bytes,
                         protobuf_c_message_pack(&request.base, bytes));
}

static void beat_for(struct fast_tier *tier, unsigned tenths_of_second)
{
    Fencelock__V1__OpenSessionRequest request = FENCELOCK__V1__OPEN_SESSION_REQUEST__INIT;
    Fencelock__V1__OpenSessionRequest__Heartbeat beat =
        FENCELOCK__V1__OPEN_SESSION_REQUEST__HEARTBEAT__INIT;

    request.message_case = FENCELOCK__V1__OPEN_SESSION_REQUEST__MESSAGE_KEEP_ALIVE;
    request.keep_alive = &beat;
    for (unsigned i = 0; i < tenths_of_second; i++) {
        region_run(tier->region, 100 * MS);
        beat.seq = tier->region->time->now_us;
        say(&tier->job, request);
    }
}

static void open_stream(struct fast_tier *tier, uint32_t ttl_ms)
{
    Fencelock__V1__OpenSessionRequest request = FENCELOCK__V1__OPEN_SESSION_REQUEST__INIT;
    Fencelock__V1__OpenSessionRequest__Open open = FENCELOCK__V1__OPEN_SESSION_REQUEST__OPEN__INIT;
    Fencelock__V1__SessionOptions options = FENCELOCK__V1__SESSION_OPTIONS__INIT;

    options.client = tier->job.process.name;
    options.has_ttl_ms_case = FENCELOCK__V1__SESSION_OPTIONS__HAS_TTL_MS_TTL_MS;
    options.ttl_ms = tier->job.ttl_ms = ttl_ms;
    open.options = &options;
    request.message_case = FENCELOCK__V1__OPEN_SESSION_REQUEST__MESSAGE_OPEN;
    request.open = &open;
    tier->job.conn = gateway_host_call(&tier->region->gateways[0], &tier->job.process, hear_stream,
                                       tier, SERVICE "OpenSession");
    say(&tier->job, request);
    beat_for(tier, 3);
}

/* Names the job's last lock twice: with its token, and with another number from the key's value. */
static void resume_stream(struct fast_tier *tier)
{
    Fencelock__V1__OpenSessionRequest request = FENCELOCK__V1__OPEN_SESSION_REQUEST__INIT;
    Fencelock__V1__OpenSessionRequest__Resume resume =
        FENCELOCK__V1__OPEN_SESSION_REQUEST__RESUME__INIT;
    Fencelock__V1__OpenSessionRequest__FastHolds page =
        FENCELOCK__V1__OPEN_SESSION_REQUEST__FAST_HOLDS__INIT;
    Fencelock__V1__OpenSessionResponse__Hold right =
        FENCELOCK__V1__OPEN_SESSION_RESPONSE__HOLD__INIT;
    Fencelock__V1__OpenSessionResponse__Hold wrong, *holds[] = {&right, &wrong};
    struct fast_job *job = &tier->job;

    right.name = job->name;
    right.request_id = job->n_names;
    right.has_fast_token_case =
        FENCELOCK__V1__OPEN_SESSION_RESPONSE__HOLD__HAS_FAST_TOKEN_FAST_TOKEN;
    right.fast_token = job->token;
    wrong = right;
    wrong.fast_token = 2 * (uint64_t)job->ttl_ms;
    page.holds = holds;
    page.n_holds = 2;
    resume.session_id = job->session;
    request.message_case = FENCELOCK__V1__OPEN_SESSION_REQUEST__MESSAGE_RESUME;
    request.resume = &resume;
    request.fast_holds = &page;
    job->is_shown = job->has_early_ack = false;
    job->n_opened = job->n_acks = 0;
    job->conn = gateway_host_call(&tier->region->gateways[0], &job->process, hear_stream, tier,
                                  SERVICE "OpenSession");
    say(job, request);
}

static void ask_on_stream(struct fast_tier *tier, const struct redis *server)
{
    Fencelock__V1__OpenSessionRequest request = FENCELOCK__V1__OPEN_SESSION_REQUEST__INIT;
    Fencelock__V1__AcquireRequest acquire = FENCELOCK__V1__ACQUIRE_REQUEST__INIT;

    (void)new_name(tier, server);
    acquire.name = tier->job.name;
    acquire.tier = FENCELOCK__V1__TIER__FAST;
    acquire.has_request_id_case = FENCELOCK__V1__ACQUIRE_REQUEST__HAS_REQUEST_ID_REQUEST_ID;
    acquire.request_id = tier->job.n_names;
    request.message_case = FENCELOCK__V1__OPEN_SESSION_REQUEST__MESSAGE_ACQUIRE;
    request.acquire = &acquire;
    tier->job.is_granted = false;
    say(&tier->job, request);
}

static void take_on_stream(struct fast_tier *tier, const struct redis *server)
{
    ask_on_stream(tier, server);
    beat_for(tier, 15);
    expect(tier, tier->job.is_granted, "K3: a stream is refused a name on a healthy server");
}

static void leave_stream(struct fast_tier *tier)
{
    if (tier->job.conn != NULL)
        conn_close(tier->job.conn, &tier->job.process);
    tier->job.conn = NULL;
}

/* --- Phases --- */

/* Between the grant of Redis and the answer, the gateway waits for the session's mark. */
static void check_slow_grant(struct fast_tier *tier, struct redis *server)
{
    struct region *g = tier->region;
    char key[FL_FAST_KEY_SIZE];

    region_enter(g, "the mark of a stream's first lock takes most of its TTL");
    open_stream(tier, 2000);
    ask_on_stream(tier, server);
    fl_fast_key((struct fl_fast_keys){0}, 0, FL_FAST_KEY_LOCK, tier->job.name, key);
    for (unsigned i = 0; i < 100 && redis_key(server, key) == NULL; i++)
        region_run(g, STEP_US);
    for (unsigned i = 1; i <= g->options.nodes; i++)
        g->net->cut[g->replicas[i].process.number][g->gateways[0].process.number] = true;
    beat_for(tier, 17);
    net_heal(g->net);
    beat_for(tier, 20);
    leave_stream(tier);
    region_run(g, 2 * ttl_us(tier));
}

static void cut_off(struct fast_tier *tier, struct redis *server)
{
    struct net *net = tier->region->net;

    timeline_tell(tier->region->time, "%s is down", server->process.name);
    for (unsigned i = 0; i < net->n_processes; i++)
        net->cut[i][server->process.number] = net->cut[server->process.number][i] = true;
    tier->failing = server;
}

static void end_outage(struct fast_tier *tier)
{
    net_heal(tier->region->net);
    region_run(tier->region, 2 * ttl_us(tier));
    tier->failing = NULL;
    tier->is_hang = false;
}

static void check_short_hang(struct fast_tier *tier, struct redis *server)
{
    struct region *g = tier->region;

    region_enter(g, "a Redis server hangs for less than half of the TTL");
    tier->failing = server;
    tier->is_hang = true;
    server->process.paused_until_us = g->time->now_us + ttl_us(tier) * 45 / 100;
    end_outage(tier);
}

static void check_dead_server(struct fast_tier *tier, struct redis *dead, struct redis *healthy)
{
    struct held held;

    region_enter(tier->region, "one Redis server is down");
    open_session(tier, LONG_TTL_MS);
    cut_off(tier, dead);
    held = acquire(tier, healthy);
    expect(tier, held.token != 0, "K9: a session is refused a name on a healthy server");
    for (unsigned i = 0; i < 4; i++) {
        region_run(tier->region, ttl_us(tier));
        expect(tier, keep_alive(tier) == FL_RPC_OK,
               "K5: a heartbeat needs a server without its locks");
    }
    expect(tier, release(tier, held) == FL_RPC_OK, "K3: a release needs a server without its lock");
    close_session(tier);
    end_outage(tier);
}

static void check_stream_without_list(struct fast_tier *tier, struct redis *dead,
                                      struct redis *healthy)
{
    region_enter(tier->region, "the server of a stream's list is down");
    open_stream(tier, 2000);
    take_on_stream(tier, dead);
    take_on_stream(tier, healthy);
    cut_off(tier, dead);
    take_on_stream(tier, healthy);
    beat_for(tier, 50);
    take_on_stream(tier, healthy);
    net_heal(tier->region->net);
    beat_for(tier, 50);
    leave_stream(tier);
    end_outage(tier);
}

/* In one of the ways in which a server can fail. Returns when that should end. */
static uint64_t begin_failure(struct fast_tier *tier, struct redis *server)
{
    static const char *const words[] = {[REDIS_WORKS] = "hangs",
                                        [REDIS_DEAD] = "is dead",
                                        [REDIS_FULL] = "is full",
                                        [REDIS_REPLICA] = "is a replica",
                                        [REDIS_NO_REPLICAS] = "has too few replicas",
                                        [REDIS_LOADING] = "loads its data"};
    struct timeline *time = tier->region->time;

    tier->failing = server;
    server->failure = (enum redis_failure)timeline_between(time, REDIS_WORKS, REDIS_LOADING);
    if (server->failure == REDIS_WORKS)
        server->process.paused_until_us = time->now_us + FAILURE_US;
    timeline_tell(time, "%s %s", server->process.name, words[server->failure]);
    return time->now_us + FAILURE_US;
}

static void end_failure(struct fast_tier *tier, struct redis *server, uint64_t at_us)
{
    if (tier->region->time->now_us < at_us)
        region_run(tier->region, at_us - tier->region->time->now_us);
    server->failure = REDIS_WORKS;
    end_outage(tier);
}

/* The job's second lock gets no entry. The region's clients resume, too. */
static void check_resume_without_list(struct fast_tier *tier, struct redis *failing,
                                      struct redis *healthy)
{
    uint64_t end_us;

    region_enter(tier->region, "the server of a stream's list fails, and the gateways restart");
    open_stream(tier, JOB_TTL_MS);
    take_on_stream(tier, failing);
    end_us = begin_failure(tier, failing);
    take_on_stream(tier, healthy);
    leave_stream(tier);
    fast_tier_restart_gateways(tier);
    resume_stream(tier);
    beat_for(tier, 2 * JOB_TTL_MS / 100 + 20);
    expect(tier, tier->job.is_shown && key_of(tier, tier->job.name) != NULL,
           "K11: a resume costs a lock on a healthy server");
    expect(tier, !tier->job.has_early_ack || failing->failure == REDIS_FULL,
           "K5: without the list, an acknowledgement comes before `opened`");
    leave_stream(tier);
    close_session(tier);
    region_run(tier->region, S);
    expect(tier, key_of(tier, tier->job.name) == NULL, "K1: a named lock outlives its session");
    end_failure(tier, failing, end_us);
}

static void check_refused_calls(struct fast_tier *tier, struct redis *failing,
                                struct redis *healthy)
{
    struct timeline *time = tier->region->time;
    uint64_t id_step = timeline_between(time, 0, 1), end_us, free_us;
    struct held released;

    region_enter(tier->region, "the server of a list fails, and a unary client repeats its calls");
    open_session(tier, JOB_TTL_MS);
    (void)acquire(tier, failing);
    released = acquire(tier, healthy);
    expect(tier, released.token != 0 && keep_alive(tier) == FL_RPC_OK, "V3: no locks");
    end_us = begin_failure(tier, failing);
    free_us = time->now_us + (2 * JOB_TTL_MS + 500) * MS;
    (void)new_name(tier, healthy);
    for (uint64_t id = tier->job.n_names; time->now_us < free_us && !timeline_has_failed(time);
         id += id_step) {
        expect(tier, acquire_as(tier, id).token == 0, "K3: a unary grant needs no list");
        expect(tier, keep_alive(tier) != FL_RPC_NOT_FOUND, "V4: the job's session has ended");
        (void)release(tier, released);
        expect(tier, keep_alive(tier) != FL_RPC_NOT_FOUND, "V4: the job's session has ended");
        region_run(tier->region, 300 * MS);
    }
    expect(tier, key_of(tier, tier->job.name) == NULL, "K12: refused acquires block a name");
    expect(tier, key_of(tier, released.name) == NULL, "K4: refused releases block a name");
    close_session(tier);
    end_failure(tier, failing, end_us);
}

static void check_lost_list(struct fast_tier *tier, struct redis *emptied, struct redis *healthy)
{
    struct held first, kept;

    region_enter(tier->region, "the gateways restart, then the server of a list restarts empty");
    open_session(tier, LONG_TTL_MS);
    first = acquire(tier, emptied);
    kept = acquire(tier, healthy);
    expect(tier, release(tier, first) == FL_RPC_OK && kept.token != 0, "V3: no locks");
    fast_tier_restart_gateways(tier);
    redis_empty_replica(emptied);
    fast_tier_fail_over(tier, emptied, false);
    region_run(tier->region, 2 * S);
    first = acquire(tier, healthy);
    expect(tier, first.token != 0, "V3: no lock after a restart of Redis");
    expect(tier, keep_alive(tier) == FL_RPC_FAILED_PRECONDITION,
           "K9: an acquire hides that the list was lost, so nobody renews the job's lock");
    (void)release(tier, first);
    expect(tier, release(tier, kept) == FL_RPC_OK && keep_alive(tier) == FL_RPC_OK,
           "K9: a session does not recover after it has released all its locks");
    close_session(tier);
}

void fast_tier_check_outages(struct fast_tier *tier)
{
    unsigned nth = (unsigned)timeline_between(tier->region->time, 0, tier->n_servers - 1);
    struct redis *failing = &tier->servers[nth],
                 *other = &tier->servers[(nth + 1) % tier->n_servers];

    check_slow_grant(tier, failing);
    check_short_hang(tier, failing);
    if (other == failing)
        return;
    check_dead_server(tier, failing, other);
    check_stream_without_list(tier, failing, other);
    check_resume_without_list(tier, failing, other);
    check_refused_calls(tier, failing, other);
    check_lost_list(tier, failing, other);
}
