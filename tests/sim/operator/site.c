#include "site.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/error.h"
#include "raft/stored_state.h"

#define TICK_MS       50
#define REDIAL_MS_MAX 1000
#define ASK_EVERY_MS  1000
#define LINK          1

const char *const site_addresses[SITE_HOSTS + 1] = {"nowhere:1", "n1:1", "n2:1",
                                                    "n3:1",      "n4:1", "n5:1"};
const uint64_t site_hash_key[2] = {1, 2};

/* --- Connections, as in raft/transport.c --- */

static struct connection *find_connection(struct host *host, uint64_t peer)
{
    for (unsigned i = 0; i < FL_MEMBERS_MAX; i++)
        if (host->connections[i].peer == peer)
            return &host->connections[i];
    return NULL;
}

static void disconnect(struct connection *c)
{
    c->is_up = false;
    fl_buf_clear(&c->frames);
}

static void disconnect_host(struct host *host)
{
    for (unsigned id = 1; id <= SITE_HOSTS; id++)
        for (unsigned i = 0; i < FL_MEMBERS_MAX; i++)
            if (id == host->id || host->site->hosts[id].connections[i].to == host)
                disconnect(&host->site->hosts[id].connections[i]);
}

static uint8_t meet(struct host *host, const struct fl_handshake *theirs,
                    const struct connection *dialled)
{
    uint8_t met, verdict = fl_handshake_check(theirs, theirs->cluster_id, host->server,
                                              dialled != NULL ? dialled->peer : 0);

    if (verdict != FL_PEER_WELCOME && verdict != FL_PEER_LOST_DATA)
        return verdict;
    met = fl_member_meet(host->member, host->site->now_ms, theirs,
                         dialled != NULL ? site_addresses[dialled->to->id] : NULL);
    return met != FL_PEER_WELCOME ? met : verdict;
}

static void dial(struct host *host, struct connection *c)
{
    struct fl_handshake greeting = {.role = FL_SPEAKS_RAFT, .from = host->server, .to = c->peer};
    struct fl_handshake answer = {
        .role = FL_SPEAKS_RAFT, .from = c->to->server, .to = host->server};

    c->dial_ms = host->site->now_ms + fl_random_below(&host->site->random, REDIAL_MS_MAX);
    if (c->to->member == NULL || c->to->is_cut_off || host->is_cut_off)
        return;
    fl_member_introduce(host->member, &greeting);
    answer.verdict = meet(c->to, &greeting, NULL);
    fl_member_introduce(c->to->member, &answer);
    if (meet(host, &answer, c) != FL_PEER_WELCOME)
        return;
    c->peer = answer.from;
    c->is_up = answer.verdict == FL_PEER_WELCOME;
    if (!c->is_up)
        fl_member_refused(host->member, answer.from, answer.verdict);
}

static void deliver_frames(struct host *host, struct connection *c)
{
    struct fl_reader frames = fl_reader_from(c->frames.data, c->frames.len);

    while (c->is_up && fl_reader_left(&frames) != 0) {
        struct fl_str frame = fl_reader_str(&frames, UINT32_MAX);

        c->is_up = fl_member_receive(c->to->member, host->site->now_ms, host->server,
                                     (const uint8_t *)frame.data, frame.len) == FL_OK;
    }
    fl_buf_clear(&c->frames);
}

static void deliver_snapshot(struct host *host, struct connection *c)
{
    struct fl_snapshot_writer *writer = NULL;
    char path[FL_STORE_PATH_MAX];

    if (c->is_up && fl_member_takes_snapshots(c->to->member))
        writer = fl_member_snapshot_begins(c->to->member, host->server, c->snapshot_header.data,
                                           c->snapshot_header.len);
    if (writer != NULL) {
        FL_REQUIRE(fl_snapshot_writer_write(writer, c->snapshot.data, c->snapshot.len) == FL_OK);
        FL_REQUIRE(fl_snapshot_writer_finish(writer, path) == FL_OK);
        fl_member_snapshot_arrived(c->to->member, host->site->now_ms, host->server, path);
    }
    fl_member_snapshot_sent(host->member, c->peer, writer != NULL, "it was not taken");
    fl_buf_clear(&c->snapshot_header);
    fl_buf_clear(&c->snapshot);
}

static void free_connection(struct connection *c)
{
    fl_buf_deinit(&c->frames);
    fl_buf_deinit(&c->snapshot_header);
    fl_buf_deinit(&c->snapshot);
    *c = (struct connection){0};
}

/* --- The member's ops --- */

static void op_set_peer(void *ctx, uint64_t peer, const char *address)
{
    struct host *host = ctx;
    struct connection *c = find_connection(host, peer);

    if (address == NULL && c != NULL) {
        if (c->snapshot.len != 0)
            fl_member_snapshot_sent(host->member, peer, false, "it was removed");
        free_connection(c);
    }
    if (address == NULL || c != NULL)
        return;
    c = find_connection(host, 0);
    FL_REQUIRE(c != NULL); /* else the member leaks connections */
    *c =
        (struct connection){.peer = peer, .to = &host->site->hosts[strtoul(address + 1, NULL, 10)]};
}

static bool op_is_reachable(void *ctx, uint64_t peer)
{
    const struct connection *c = find_connection(ctx, peer);

    return c != NULL && c->is_up;
}

static void op_send(void *ctx, uint64_t peer, const void *data, size_t len)
{
    struct connection *c = find_connection(ctx, peer);

    if (c != NULL && c->is_up)
        fl_buf_put_str(&c->frames, (struct fl_str){data, len});
}

static bool op_send_snapshot(void *ctx, uint64_t peer, const void *header, size_t len,
                             struct fl_snapshot_reader *reader)
{
    struct connection *c = find_connection(ctx, peer);
    uint8_t piece[4096];
    long n;

    if (c != NULL) {
        fl_buf_put(&c->snapshot_header, header, len);
        while ((n = fl_snapshot_reader_read(reader, piece, sizeof piece)) > 0)
            fl_buf_put(&c->snapshot, piece, (size_t)n);
    }
    fl_snapshot_reader_free(reader);
    return c != NULL;
}

static int op_write_snapshot(void *ctx, const struct fl_snapshot *snapshot)
{
    struct host *host = ctx;

    host->has_written = true;
    return fl_stored_state_write(fl_member_store(host->member),
                                 fl_node_machine(fl_member_node(host->member)), snapshot,
                                 host->written);
}

static void op_load_snapshot(void *ctx, const char *path, uint64_t index)
{
    struct host *host = ctx;

    host->loading = path;
    host->loading_index = index;
}

/* A client sends no heartbeats. Its tag is the time at which it asked for its session. */
static void op_send_to_link(void *ctx, uint64_t link, const void *data, size_t len)
{
    struct host *host = ctx;
    struct site *site = host->site;
    const uint8_t *bytes = data;
    struct fl_reply reply;

    (void)link;
    if (bytes[0] != FL_LINK_REPLY)
        return;
    FL_REQUIRE(fl_reply_decode(bytes + 1, len - 1, &reply) == FL_OK);
    if (reply.status == FL_REPLY_ANSWER && reply.request_type == FL_REQ_OPEN_SESSION)
        host->opened_ms = reply.tag;
    if (reply.status == FL_REPLY_ANSWER && reply.answer == FL_ANS_GRANTED) {
        site_require(site, site->now_ms >= site->held_until_ms, "the lock has two holders");
        site_require(site, reply.acquire.token > site->token, "a token does not rise");
        site->held_until_ms = reply.tag + SITE_TTL_MS;
        site->token = reply.acquire.token;
        site->grants++;
    }
    fl_reply_deinit(&reply);
}

static void op_confirm_snapshot(void *ctx)
{
    (void)ctx;
}

static void op_publish(void *ctx, struct fl_figures *figures)
{
    (void)ctx;
    free(figures);
}

static uint64_t op_clock(void *ctx)
{
    return site_wall_ms(((const struct host *)ctx)->site);
}

static bool op_lacks_memory(void *ctx)
{
    (void)ctx;
    return false;
}

__attribute__((noreturn)) static void op_fail(void *ctx, const char *why)
{
    fprintf(stderr, "node %u fails: %s\n", ((const struct host *)ctx)->id, why);
    abort();
}

static const struct fl_member_ops member_ops = {
    .set_peer = op_set_peer,
    .is_reachable = op_is_reachable,
    .send = op_send,
    .send_snapshot = op_send_snapshot,
    .write_snapshot = op_write_snapshot,
    .load_snapshot = op_load_snapshot,
    .send_to_link = op_send_to_link,
    .confirm_snapshot = op_confirm_snapshot,
    .publish = op_publish,
    .lacks_memory = op_lacks_memory,
    .fail = op_fail,
    .wall_ms = op_clock,
    .clock_us = op_clock,
};

/* --- Hosts --- */

struct fl_store_config host_store_config(struct host *host)
{
    uint64_t id = fl_random_u64(&host->site->random) >> FL_NODE_ID_BITS;
    struct fl_store_config config = {
        .directory = MEM_DIRECTORY,
        .identity = {.node_id = host->id, .directory = id},
        .start = id,
        .disk = &host->disk->disk,
        .segment_bytes = 8192,
        .reserve_bytes = 8192,
        .synchronous = true,
    };

    fl_handshake_cluster_id(SITE_NAME, config.identity.cluster_id);
    return config;
}

void host_start(struct host *host)
{
    struct site *site = host->site;
    struct fl_member_peer peers[SITE_HOSTS];
    struct fl_member_config config = {
        .node_id = host->id,
        .peers = peers,
        .auto_replace_ms = site->auto_replace_ms,
        .snapshot_every = 64,
        .version = "simulated",
        .store = host_store_config(host),
        .engine = {.trailing = 16, .tick_ms = 2 * TICK_MS},
    };
    char why[512];

    if (host->member != NULL)
        return;
    config.engine.seed = (unsigned)fl_random_u64(&site->random);
    for (unsigned id = 1; id <= SITE_HOSTS; id++)
        if (host->id <= site->founders ? id <= site->founders : id == 1 || id == host->id)
            peers[config.n_peers++] = (struct fl_member_peer){id, site_addresses[id]};
    if (fl_member_new(&config, &member_ops, host, site->now_ms, &host->member, why) < 0 ||
        fl_member_start(host->member, &config, site->now_ms, why) < 0)
        op_fail(host, why);
    host->server = fl_store_server(fl_member_store(host->member));
    fl_member_link_up(host->member, site->now_ms, LINK);
}

void host_stop(struct host *host)
{
    if (host->member != NULL)
        fl_member_free(host->member);
    disconnect_host(host);
    for (unsigned i = 0; i < FL_MEMBERS_MAX; i++)
        free_connection(&host->connections[i]);
    *host = (struct host){.site = host->site, .id = host->id, .disk = host->disk};
}

void host_wipe(struct host *host)
{
    host_stop(host);
    mem_disk_free(host->disk);
    host->disk = mem_disk_new();
}

void host_cut_off(struct host *host)
{
    host->is_cut_off = true;
    disconnect_host(host);
}

void host_request(struct host *host, const struct fl_request *request)
{
    struct fl_buf frame = FL_BUF_INIT;

    fl_buf_put_u8(&frame, FL_LINK_REQUEST);
    fl_request_encode(&frame, request);
    FL_REQUIRE(fl_member_link_receive(host->member, host->site->now_ms, LINK, frame.data,
                                      frame.len) == FL_OK);
    fl_buf_deinit(&frame);
}

static void run_client(struct host *host)
{
    uint64_t now_ms = host->site->now_ms;

    if (host->opened_ms != 0)
        host_request(host, &(struct fl_request){.type = FL_REQ_ACQUIRE,
                                                .tag = host->opened_ms,
                                                .session = {host->id, host->opened_ms},
                                                .acquire.request_id = 1,
                                                .name = FL_STR("job"),
                                                .acquire.mode = FL_MODE_EXCLUSIVE});
    host->opened_ms = 0;
    if (now_ms % ASK_EVERY_MS == 0)
        host_request(host, &(struct fl_request){.type = FL_REQ_OPEN_SESSION,
                                                .tag = now_ms,
                                                .session = {host->id, now_ms},
                                                .open.client = FL_STR("client"),
                                                .open.ttl_ms = SITE_TTL_MS});
}

static void run_disk(struct host *host)
{
    struct fl_store *store = fl_member_store(host->member);
    uint64_t now_ms = host->site->now_ms;
    struct fl_machine *machine = NULL;
    char why[512];

    if (!fl_store__is_idle(store))
        fl_store_run(store);
    fl_member_stored(host->member, now_ms);
    if (host->has_written)
        fl_member_snapshot_written(host->member, now_ms, host->written);
    if (host->loading != NULL) {
        (void)fl_stored_state_load(store, host->loading, host->loading_index, site_hash_key,
                                   &machine, why);
        fl_member_snapshot_loaded(host->member, now_ms, machine, why);
    }
    host->has_written = false;
    host->loading = NULL;
}

static void run_host(struct host *host)
{
    run_disk(host);
    run_client(host);
    fl_member_step(host->member, host->site->now_ms);
    for (unsigned i = 0; i < FL_MEMBERS_MAX; i++) {
        struct connection *c = &host->connections[i];

        if (c->peer != 0 && !c->is_up && host->site->now_ms >= c->dial_ms)
            dial(host, c);
        if (c->frames.len != 0)
            deliver_frames(host, c);
        if (c->snapshot.len != 0)
            deliver_snapshot(host, c);
    }
}

/* --- The site --- */

void site_init(struct site *site, uint64_t seed)
{
    *site = (struct site){.now_ms = ASK_EVERY_MS};
    fl_random_init(&site->random, seed);
    site->founders = fl_random_chance(&site->random, 1, 2) ? 1 : 3;
    site->auto_replace_ms = fl_random_chance(&site->random, 1, 2) ? 2000 : 0;
    for (unsigned id = 1; id <= SITE_HOSTS; id++)
        site->hosts[id] = (struct host){.site = site, .id = id, .disk = mem_disk_new()};
}

void site_deinit(struct site *site)
{
    for (unsigned id = 1; id <= SITE_HOSTS; id++) {
        host_stop(&site->hosts[id]);
        mem_disk_free(site->hosts[id].disk);
    }
}

void site_run(struct site *site, uint64_t for_ms)
{
    for (uint64_t end_ms = site->now_ms + for_ms; site->now_ms < end_ms;) {
        site->now_ms += TICK_MS;
        for (unsigned id = 1; id <= SITE_HOSTS; id++)
            if (site->hosts[id].member != NULL)
                run_host(&site->hosts[id]);
    }
}

void site_require(struct site *site, bool holds, const char *failure)
{
    if (!holds && site->failure == NULL)
        site->failure = failure;
}

uint64_t site_wall_ms(const struct site *site)
{
    return UINT64_C(1800000000000) + site->now_ms;
}
