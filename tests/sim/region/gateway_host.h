/* The real gateway in a simulated process. Simulated are the loop's clock and timers, the gRPC
 * server's functions, and connections to nodes. */
#ifndef FL_TESTS_SIM_GATEWAY_H
#define FL_TESTS_SIM_GATEWAY_H

#include "access/document.h"
#include "gateway/gateway.h"
#include "identity/lineage.h"
#include "net.h"
#include "rpc/channel.h"

#define RPC_NODES_MAX             15
#define GATEWAY_HOST_ADDRESS_SIZE 8

/* A node that a gateway can connect to; it answers `hello` when it accepts the link. */
struct gateway_host_target {
    struct process *process;
    uint64_t node_id;
    conn_fn hear; /* handles the node's end of a new link */
    void *ctx;
    const uint64_t *instance; /* the ID of its cluster; 0: none yet */
};

struct fl_loop {
    struct process *process;
    struct fl_heap timers;
    struct fl_list hooks;
    struct alarm alarm, end_of_turn;
};

struct gateway_host {
    struct process process;
    struct net *net;
    struct fl_list in_net;
    char address[GATEWAY_HOST_ADDRESS_SIZE];
    const uint64_t *instance; /* as in the target of its own node; NULL: it has no node */
    bool chooses_cluster;     /* without a node. Otherwise it stands for one that is restarted */
    uint64_t chosen, reported[RPC_NODES_MAX];
    /* An operator applies it through the peer port, until the cluster has this or a later one. */
    const struct fl_document *document; /* may be NULL */
    struct alarm apply;
    bool has_cluster_rules; /* it starts with `rules = cluster` */
    struct fl_loop loop;
    struct fl_gateway *gateway; /* NULL: down */
    struct gateway_host_target targets[RPC_NODES_MAX];
    unsigned n_targets;
    struct gateway_host_link {
        struct gateway_host *host;
        unsigned number, target;
        struct conn *conn; /* NULL: none */
        bool is_up;
        struct alarm dial; /* the next attempt, or a timeout */
    } links[RPC_NODES_MAX];
};

void gateway_host_init(struct gateway_host *host, struct net *net);
/* The gateways at "a1:1,a2:1", which must exist. Returns their number. */
unsigned gateway_host_find(struct net *net, struct fl_str endpoints,
                           struct gateway_host **ret_hosts, unsigned max);
/* Adds a node, also while the gateway runs. */
void gateway_host_add_target(struct gateway_host *host, struct gateway_host_target target);
void gateway_host_start(struct gateway_host *host, const struct fl_gateway_config *config);
/* Sets `document`, also while the gateway is down. */
void gateway_host_apply(struct gateway_host *host, const struct fl_document *document);
/* Like SIGTERM. */
void gateway_host_stop(struct gateway_host *host);
/* Like kill -9; with `is_silent`, like a failure of the machine. */
void gateway_host_end(struct gateway_host *host, bool is_silent);
/* As a proxy does at its timeout: the gateway sees a cancel, and the client a broken call. */
void gateway_host_reset_acquires(struct gateway_host *host);
void gateway_host_deinit(struct gateway_host *host);

void gateway_host__loop_init(struct fl_loop *loop, struct process *process);
/* For a process that has ended: fires the timers that free its fast tier. */
void gateway_host__loop_flush(struct fl_loop *loop);
void gateway_host__loop_deinit(struct fl_loop *loop);

/* --- An application's side of a call --- */

enum rpc_word {
    RPC_OPEN = 1,
    RPC_MESSAGE,
    RPC_HALF_CLOSE,
    RPC_STATUS,
    RPC_RESET,
    RPC_HEADERS,
};
/* The data of RPC_HEADERS. */
struct gateway_host_headers {
    struct fl_lineage cluster;
    uint64_t placement_version;
};
/* Returns the application's end; NULL: connection refused. The first byte of each message is
 * RPC_MESSAGE or RPC_STATUS. */
struct conn *gateway_host_call(struct gateway_host *host, struct process *from, conn_fn hear,
                               void *ctx, const char *path);
/* The same with the header fencelock-cluster (0: none). The response begins with RPC_HEADERS. */
struct conn *gateway_host_call_cluster(struct gateway_host *host, struct process *from,
                                       conn_fn hear, void *ctx, const char *path,
                                       uint64_t instance);
/* A connection for health checks, to a gateway that runs. The answer to each message is a bool:
 * whether the gateway serves. */
struct conn *gateway_host_connect(struct gateway_host *host, struct process *from, conn_fn hear,
                                  void *ctx);
void gateway_host_say(struct conn *conn, const struct process *from, enum rpc_word word,
                      const void *data, size_t len);
/* Strings point into `data`. False: not a status. */
bool gateway_host_read_status(const void *data, size_t len, struct fl_rpc_status *ret_status);

/* channel.c has the functions of rpc/channel.h, and these. NULL: the call has no connection. */
struct gateway_host *gateway_host_of(const struct fl_rpc_client_call *call);
struct fl_rpc_client_call *gateway_host_unary(struct fl_rpc_channel *channel, const char *path,
                                              const ProtobufCMessage *request, unsigned deadline_ms,
                                              const struct fl_rpc_call_handler *handler, void *ctx);
/* The message of a call if no process listens at the endpoint. */
#define GATEWAY_HOST_REFUSED "Connection refused"

/* The first frame of a link, in both directions. */
#define RPC_HELLO "hello"

#endif
