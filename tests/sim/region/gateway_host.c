#include "gateway_host.h"

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "base/error.h"
#include "gateway/internal.h"
#include "identity/cluster_id.h"

/* Time between connection attempts, and timeout of each. */
#define DIAL_AGAIN_MS   100
#define DIAL_GIVE_UP_MS 2000

/* --- Links to nodes --- */

static void dial(void *ctx);

static void dial_again(struct gateway_host_link *link)
{
    struct process *process = &link->host->process;
    uint64_t wait_ms = DIAL_AGAIN_MS + timeline_between(process->time, 0, DIAL_AGAIN_MS * 3);

    link->dial.fire = dial;
    alarm_set(&link->dial, process_now_ms(process) + wait_ms);
}

static void link_is_lost(struct gateway_host_link *link)
{
    bool was_up = link->is_up;

    link->conn = NULL;
    link->is_up = false;
    dial_again(link);
    if (was_up)
        fl_gateway_link_down(link->host->gateway, link->number);
}

static void hear_node(void *ctx, struct conn *conn, const void *data, size_t len)
{
    struct gateway_host_link *link = ctx;

    if (conn != link->conn)
        return;
    if (data == NULL) {
        link_is_lost(link);
    } else if (!link->is_up) {
        link->is_up = true;
        alarm_set(&link->dial, UINT64_MAX);
        fl_gateway_link_up(link->host->gateway, link->number);
    } else if (fl_gateway_link_frame(link->host->gateway, link->number, data, len) < 0) {
        timeline_fail(link->host->process.time, "%s received an invalid frame",
                      link->host->process.name);
    }
}

static void give_up(void *ctx)
{
    struct gateway_host_link *link = ctx;

    conn_abort(link->conn, &link->host->process);
    link_is_lost(link);
}

/* As daemon/process_links.c: a gateway keeps to the cluster of its node, or to the one it has
 * chosen. */
static bool is_foreign(struct gateway_host *host, unsigned target)
{
    uint64_t theirs = *host->targets[target].instance;

    if (!host->chooses_cluster)
        return host->instance != NULL && fl_cluster_id_admit(*host->instance, theirs) < 0;
    if (host->net->cut[host->process.number][host->targets[target].process->number])
        return true; /* it hears nothing */
    host->reported[target] = theirs;
    if (host->chosen == 0)
        host->chosen = fl_cluster_id_of_majority(host->reported, host->n_targets, host->n_targets);
    return fl_cluster_id_admit(host->chosen, theirs) < 0;
}

static void dial(void *ctx)
{
    struct gateway_host_link *link = ctx;
    struct gateway_host *host = link->host;
    const struct gateway_host_target *target = &host->targets[link->target];

    if (!target->process->is_up || is_foreign(host, link->target)) {
        dial_again(link);
        return;
    }
    link->conn = conn_new(host->net, &host->process, hear_node, link, target->process, target->hear,
                          target->ctx);
    conn_send(link->conn, &host->process, RPC_HELLO, sizeof RPC_HELLO);
    link->dial.fire = give_up;
    alarm_set(&link->dial, process_now_ms(&host->process) + DIAL_GIVE_UP_MS);
}

static void send_to_node(void *ctx, const void *data, size_t len)
{
    struct gateway_host_link *link = ctx;

    if (link->is_up && link->host->process.is_up)
        conn_send(link->conn, &link->host->process, data, len);
}

/* Must not call the router: the next turn reports the lost link. */
static void reset_link(void *ctx, const char *why)
{
    struct gateway_host_link *link = ctx;

    (void)why;
    if (!link->is_up)
        return;
    link->dial.fire = give_up;
    alarm_set(&link->dial, process_now_ms(&link->host->process));
}

/* --- Life --- */

void gateway_host_init(struct gateway_host *host, struct net *net)
{
    host->net = net;
    fl_list_append(&net->gateways, &host->in_net);
}

static struct gateway_host *host_at(struct net *net, struct fl_str address)
{
    FL_LIST_EACH(at, &net->gateways)
    {
        struct gateway_host *host = FL_CONTAINER_OF(at, struct gateway_host, in_net);

        if (fl_str_equal(address, fl_str_from(host->address)))
            return host;
    }
    return NULL;
}

unsigned gateway_host_find(struct net *net, struct fl_str endpoints,
                           struct gateway_host **ret_hosts, unsigned max)
{
    const char *at = endpoints.data, *end = at + endpoints.len;
    unsigned n = 0;

    for (; at < end; n++) {
        const char *comma = memchr(at, ',', (size_t)(end - at));
        struct fl_str address = {at, (size_t)((comma != NULL ? comma : end) - at)};

        FL_REQUIRE(n < max);
        ret_hosts[n] = host_at(net, address);
        FL_REQUIRE(ret_hosts[n] != NULL);
        at += address.len + 1;
    }
    return n;
}

static void open_link(struct gateway_host *host, unsigned target)
{
    struct gateway_host_link *link = &host->links[target];
    struct fl_gateway_link config = {.node_id = host->targets[target].node_id,
                                     .send = send_to_node,
                                     .reset = reset_link,
                                     .ctx = link};

    *link = (struct gateway_host_link){.host = host, .target = target};
    alarm_init(&link->dial, &host->process, dial, link);
    link->number = fl_gateway_add_link(host->gateway, &config);
    dial(link);
}

#define APPLY_AGAIN_MS 500

/* Sends what the CLI's private gateway would send. */
static void apply_document(void *ctx)
{
    struct gateway_host *host = ctx;
    const struct fl_document *document = host->document;
    uint64_t serial = fl_rules_serial(fl_gateway_rules(host->gateway));

    if (document == NULL || document->serial <= serial)
        return;
    fl_router_tell_leader(host->gateway->router,
                          &(struct fl_request){.type = FL_REQ_SET_ACCESS,
                                               .identity = FL_OPERATOR,
                                               .access.serial = document->serial,
                                               .access.replaces = serial,
                                               .access.rules = fl_rules_bytes(document->rules),
                                               .access.items = fl_access_bytes(document->access),
                                               .access.address = FL_STR("operator")});
    alarm_set(&host->apply, process_now_ms(&host->process) + APPLY_AGAIN_MS);
}

void gateway_host_apply(struct gateway_host *host, const struct fl_document *document)
{
    host->document = document;
    if (host->gateway != NULL)
        alarm_set(&host->apply, process_now_ms(&host->process));
}

void gateway_host_start(struct gateway_host *host, const struct fl_gateway_config *config)
{
    char why[256];

    host->process.is_up = true;
    host->process.life++;
    gateway_host__loop_init(&host->loop, &host->process);
    FL_REQUIRE(fl_gateway_new(&host->loop, config, &host->gateway, why) == FL_OK);
    fl_gateway_require_document(host->gateway, host->has_cluster_rules);
    alarm_init(&host->apply, &host->process, apply_document, host);
    if (host->document != NULL)
        gateway_host_apply(host, host->document);
    for (unsigned i = 0; i < host->n_targets; i++)
        open_link(host, i);
}

void gateway_host_add_target(struct gateway_host *host, struct gateway_host_target target)
{
    host->targets[host->n_targets++] = target;
    if (host->gateway != NULL)
        open_link(host, host->n_targets - 1);
}

void gateway_host_end(struct gateway_host *host, bool is_silent)
{
    if (host->gateway == NULL)
        return;
    host->process.is_up = false;
    host->process.life++;
    net_end_place(host->net, &host->process, is_silent);
    for (unsigned i = 0; i < host->n_targets; i++)
        alarm_set(&host->links[i].dial, UINT64_MAX);
    alarm_set(&host->apply, UINT64_MAX);
    fl_gateway_free(host->gateway);
    gateway_host__loop_flush(&host->loop);
    gateway_host__loop_deinit(&host->loop);
    host->gateway = NULL;
}

static void on_drained(void *ctx)
{
    (void)ctx;
}

void gateway_host_stop(struct gateway_host *host)
{
    if (host->gateway != NULL)
        fl_gateway_drain(host->gateway, 0, on_drained, NULL);
    gateway_host_end(host, false);
}

void gateway_host_deinit(struct gateway_host *host)
{
    gateway_host_end(host, true);
}
