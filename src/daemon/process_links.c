/* The gateway's links to the nodes: through mailboxes to the node in this process, and over the
 * network to all others. */
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "base/error.h"
#include "base/log.h"
#include "daemon/peer_list.h"
#include "daemon/process_state.h"
#include "identity/cluster_id.h"

/* Short, because a restarted node may become leader soon, and the gateway has no other way to
 * notice. */
#define REDIAL_MS_MAX 250
/* A gateway finds a running cluster well within this time. */
#define SEARCH_MS 5000
/* Output that a gateway buffers for a node that does not read; then it closes the connection. */
#define LINK_OUTPUT_BYTES_MAX (32u * 1024 * 1024)

static void gateway_send_to_node(void *ctx, const void *data, size_t len)
{
    struct gateway_thread *thread = ctx;

    fl_outbox_send(&thread->to_node, data, len);
}

void fl_process__gateway_receive_from_node(void *ctx, const uint8_t *data, size_t len)
{
    struct gateway_thread *thread = ctx;

    if (fl_gateway_link_frame(thread->gateway, thread->local_link, data, len) < 0)
        fl_error("gateway",
                 "internal error: dropped an invalid message from this node. Report this bug");
}

static void remote_send(void *ctx, const void *data, size_t len)
{
    const struct remote *remote = ctx;

    /* The router repeats lost requests on the next connection. */
    if (fl_dialer_send(remote->dialer, data, len) == FL_E_BUSY)
        fl_dialer_reset(remote->dialer, "the node reads too slowly");
}

static void remote_reset(void *ctx, const char *why)
{
    const struct remote *remote = ctx;

    fl_dialer_reset(remote->dialer, why);
}

static int check_instance(struct remote *remote, uint64_t instance)
{
    struct gateway_thread *thread = remote->thread;
    uint64_t ours = thread->driver != NULL ? fl_driver_instance(thread->driver) : 0;
    uint64_t reported[FL_ARRAY_LEN(thread->remotes)];

    remote->instance = instance;
    for (size_t i = 0; i < FL_ARRAY_LEN(reported); i++)
        reported[i] = thread->remotes[i].instance;
    if (thread->instance == 0)
        thread->instance =
            fl_cluster_id_of_majority(reported, FL_ARRAY_LEN(reported), thread->options->n_peers);
    return fl_cluster_id_admit(ours != 0 ? ours : thread->instance, instance);
}

static void remote_introduce(void *ctx, struct fl_handshake *ours)
{
    const struct remote *remote = ctx;

    ours->role = FL_SPEAKS_LINK;
    ours->to = remote->node_id;
    if (remote->thread->driver != NULL)
        fl_driver_introduce_gateway(remote->thread->driver, ours);
    fl_handshake_cluster_id(remote->thread->options->cluster, ours->cluster_id);
}

static int remote_meet(void *ctx, const struct fl_handshake *theirs, const char **ret_why)
{
    struct remote *remote = ctx;
    const struct fl_driver *driver = remote->thread->driver;
    uint64_t self = driver != NULL ? fl_driver_server(driver) : 0;
    uint8_t cluster_id[16], verdict;
    int r = FL_E_WRONG_PEER;

    fl_handshake_cluster_id(remote->thread->options->cluster, cluster_id);
    verdict = fl_handshake_check(theirs, cluster_id, self, remote->node_id);
    if (verdict == FL_PEER_WELCOME)
        verdict = theirs->verdict;
    /* A node cannot recognize our certificate before it knows the members of its cluster. */
    if (verdict == FL_PEER_UNPROVEN && (theirs->instance == 0 || theirs->members[0] == '\0'))
        return FL_E_BUSY;
    if (verdict == FL_PEER_WELCOME && theirs->level < FL_FORMAT_LEVEL_MIN)
        verdict = FL_PEER_TOO_OLD;
    if (verdict == FL_PEER_WELCOME && driver != NULL && fl_driver_meets_old_copy(driver, theirs))
        verdict = FL_PEER_ROLLED_BACK;
    if (verdict == FL_PEER_WELCOME) {
        r = check_instance(remote, theirs->instance);
        verdict = r == FL_E_WRONG_PEER ? FL_PEER_WRONG_CLUSTER : FL_PEER_WELCOME;
    }
    *ret_why = verdict == FL_PEER_REMOVED ? "it does not count this node as a member"
                                          : fl_peer_verdict_text(verdict);
    return r;
}

static void remote_up(void *ctx)
{
    const struct remote *remote = ctx;

    fl_gateway_link_up(remote->thread->gateway, remote->link);
}

static void remote_down(void *ctx)
{
    const struct remote *remote = ctx;

    fl_gateway_link_down(remote->thread->gateway, remote->link);
}

static int remote_frame(void *ctx, const uint8_t *data, size_t len)
{
    const struct remote *remote = ctx;

    return fl_gateway_link_frame(remote->thread->gateway, remote->link, data, len);
}

static const struct fl_dialer_ops remote_ops = {
    .introduce = remote_introduce,
    .meet = remote_meet,
    .up = remote_up,
    .down = remote_down,
    .frame = remote_frame,
};

static struct remote *find_remote(struct gateway_thread *thread, uint64_t node_id)
{
    for (size_t i = 0; i < FL_ARRAY_LEN(thread->remotes); i++) {
        struct remote *remote = &thread->remotes[i];

        if (node_id == 0 ? remote->dialer == NULL
                         : remote->dialer != NULL && remote->node_id == node_id)
            return remote;
    }
    return NULL;
}

static void add_remote(struct gateway_thread *thread, uint64_t node_id, const char *address)
{
    struct remote *remote = find_remote(thread, 0);
    struct fl_gateway_link link = {
        .node_id = node_id,
        .send = remote_send,
        .reset = remote_reset,
        .ctx = remote,
    };
    struct fl_dialer_config dialer = {
        .log_area = "gateway",
        .node_id = node_id,
        .tls = fl_certificates_peers(thread->certificates),
        .connect_timeout_ms = 1000,
        .greeting_timeout_ms = 2000,
        .backoff_ms_max = REDIAL_MS_MAX,
        .output_bytes_max = LINK_OUTPUT_BYTES_MAX,
    };

    FL_REQUIRE(remote != NULL); /* clusters have far fewer members */
    remote->thread = thread;
    remote->node_id = node_id;
    dialer.address = remote->address = fl_xstrdup(address);
    remote->link = fl_gateway_add_link(thread->gateway, &link);
    remote->dialer = fl_dialer_new(thread->loop, &dialer, &remote_ops, remote);
}

void fl_process__free_remote(struct remote *remote)
{
    fl_dialer_free(remote->dialer);
    free(remote->address);
    *remote = (struct remote){0};
}

/* Members were added or removed, or have a new address. */
void fl_process__gateway_on_members(void *ctx, struct fl_str members)
{
    struct gateway_thread *thread = ctx;
    struct fl_options parsed = {0};
    char *text = fl_xcalloc(members.len + 1, 1);

    memcpy(text, members.data, members.len);
    if (fl_options_parse_peers(&parsed, text)) {
        fl_timer_clear(thread->loop, &thread->search);
        if (!thread->options->access_gateway) /* Its node reviews the same list. */
            fl_peer_list_review(&thread->now->options, &parsed);
        for (size_t i = 0; i < FL_ARRAY_LEN(thread->remotes); i++) {
            struct remote *remote = &thread->remotes[i];
            const char *address = fl_options_peer(&parsed, remote->node_id);

            if (remote->dialer == NULL ||
                (address != NULL && strcmp(address, remote->address) == 0))
                continue;
            fl_gateway_retire_link(thread->gateway, remote->link);
            fl_process__free_remote(remote);
        }
        for (unsigned i = 0; i < parsed.n_peers; i++) {
            if (parsed.peers[i].id != thread->options->node_id &&
                find_remote(thread, parsed.peers[i].id) == NULL)
                add_remote(thread, parsed.peers[i].id, parsed.peers[i].address);
        }
    }
    fl_options_deinit(&parsed);
    free(text);
}

static void on_long_search(struct fl_timer *timer, uint64_t now_ms)
{
    (void)now_ms;
    fl_peer_list_explain_search(FL_CONTAINER_OF(timer, struct gateway_thread, search)->options);
}

void fl_process__add_links(struct gateway_thread *thread)
{
    const struct fl_options *options = thread->options;

    for (unsigned i = 0; i < options->n_peers; i++) {
        struct fl_gateway_link local = {
            .node_id = options->node_id,
            .is_local = true,
            .send = gateway_send_to_node,
            .ctx = thread,
        };

        if (options->peers[i].id == options->node_id)
            thread->local_link = fl_gateway_add_link(thread->gateway, &local);
        else
            add_remote(thread, options->peers[i].id, options->peers[i].address);
    }
    thread->search = FL_TIMER_INIT(on_long_search);
    if (options->gateway)
        FL_REQUIRE(fl_timer_set(thread->loop, &thread->search,
                                fl_loop_now_ms(thread->loop) + SEARCH_MS) == FL_OK);
}

void fl_process__node_send_to_gateway(void *ctx, const void *data, size_t len)
{
    struct process *p = ctx;

    fl_outbox_send(&p->to_gateway, data, len);
}

void fl_process__node_receive_from_gateway(void *ctx, const uint8_t *data, size_t len)
{
    struct process *p = ctx;

    fl_driver_link_receive(p->driver, p->link, data, len);
}
