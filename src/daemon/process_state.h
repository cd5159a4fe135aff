/* The state of a process, and the functions that its files share. process.c starts it. */
#ifndef FL_DAEMON_PROCESS_STATE_H
#define FL_DAEMON_PROCESS_STATE_H

#include <pthread.h>

#include "daemon/certificates.h"
#include "daemon/reload.h"
#include "gateway/gateway.h"
#include "http/site.h"
#include "net/dialer.h"
#include "net/loop.h"
#include "net/mailbox.h"
#include "net/roster.h"
#include "net/shares.h"
#include "raft/driver.h"
#include "recovery/confirmation.h"

struct gateway_thread;

/* The gateway's connection to a node in another process. */
struct remote {
    struct gateway_thread *thread;
    unsigned link;
    uint64_t node_id;
    char *address;            /* owned */
    uint64_t instance;        /* the ID of its cluster, from its last handshake; 0: none */
    struct fl_dialer *dialer; /* NULL: this slot is free */
};

enum stop_report { HANDING_OVER, DRAINED };

/* The gateway's thread. */
struct gateway_thread {
    const struct fl_options *options; /* from the start */
    const struct fl_certificates *certificates;
    struct fl_unapplied *unapplied;
    struct fl_mailbox *settings; /* receives new settings on the gateway's loop */
    struct fl_mailbox *watchdog; /* receives pings on the gateway's loop */
    struct fl_settings *now;     /* a reference; the gateway uses its content */
    pthread_t pthread;
    struct fl_loop *loop;
    struct fl_roster *roster;
    struct fl_shares shares;
    struct fl_wake new_tls_files;
    struct fl_gateway *gateway;
    char operator_secret[FL_SECRET_SIZE]; /* only with --access-gateway */
    struct fl_site *site;                 /* NULL: no HTTP port */
    struct remote remotes[FL_ROUTER_LINKS_MAX];
    uint64_t instance;      /* the ID of our cluster, if this process has no node; 0: unknown */
    struct fl_timer search; /* until a separate gateway has learned the members */

    /* The node in this process, if any. */
    unsigned local_link;
    struct fl_mailbox *from_node; /* on the gateway's loop */
    struct fl_outbox to_node;     /* the node's loop */
    struct fl_driver *driver;     /* of the node, only for its metrics and cluster ID; NULL: none */
    struct fl_wake removed;       /* from its cluster */
    struct fl_timer after_removal;
    _Atomic enum fl_identity_listing listing; /* set by the node's thread */

    /* The node's thread triggers `stop` twice: first to hand the clients over and drain, then to
     * end. In between, the gateway reports "drained" and the node closes its link, so no more
     * frames arrive. */
    struct fl_wake stop;
    struct fl_timer hand_over;
    unsigned n_draining; /* how many of gateway and site still drain */
    bool is_drained;
    struct fl_mailbox *to_main; /* on the node's loop: receives an enum stop_report */
};

struct process {
    const struct fl_options *options; /* from the start */
    struct fl_reload reload;
    struct fl_certificates certificates;
    struct fl_unapplied unapplied;
    struct fl_loop *loop;     /* for the node and signals */
    struct fl_driver *driver; /* of the node; NULL: only a gateway */
    struct fl_roster *roster;
    struct fl_confirmation *confirmation;
    uint64_t link;
    struct gateway_thread gateway;
    struct fl_mailbox *from_gateway; /* frames from the gateway in this process */
    struct fl_outbox to_gateway;
    struct fl_mailbox *stop_reports;
    uv_signal_t signals[2];
    struct fl_timer watchdog;
    uint32_t watchdog_ms; /* 0: no watchdog */
    bool is_stopping;
};

/* process_links.c */
void fl_process__gateway_receive_from_node(void *ctx, const uint8_t *data, size_t len);
void fl_process__free_remote(struct remote *remote);
void fl_process__gateway_on_members(void *ctx, struct fl_str members);
void fl_process__add_links(struct gateway_thread *thread);
void fl_process__node_send_to_gateway(void *ctx, const void *data, size_t len);
void fl_process__node_receive_from_gateway(void *ctx, const uint8_t *data, size_t len);

/* process_settings.c */
void fl_process__gateway_configure(struct gateway_thread *thread, struct fl_settings *settings);
void fl_process__set_node_options(struct fl_node *node, const struct fl_options *options);
bool fl_process__shows_certificate(const struct process *p);
void fl_process__gateway_on_settings(void *ctx, const uint8_t *data, size_t len);
void fl_process__on_reloaded(void *ctx, struct fl_settings *settings);
void fl_process__gateway_on_new_tls_files(struct fl_wake *wake);
void fl_process__on_new_tls_files(void *ctx);

/* process_stop.c */
void fl_process__announce_closed_port(struct fl_timer *timer, uint64_t now_ms);
void fl_process__gateway_on_removed(struct fl_wake *removed);
void fl_process__gateway_on_stop(struct fl_wake *stop);
void fl_process__on_removed(void *ctx);
void fl_process__on_stop_report(void *ctx, const uint8_t *data, size_t len);
void fl_process__watch_signals(struct process *p);

#endif
