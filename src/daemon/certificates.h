/* Reloads the certificates of a running process: reads the files once they are the same at two
 * checks. Independent of the other settings, so that an error in the configuration file does not
 * keep an expiring certificate in use. Decides whether new files may close open connections. */
#ifndef FL_DAEMON_CERTIFICATES_H
#define FL_DAEMON_CERTIFICATES_H

#include "daemon/settings.h"
#include "net/loop.h"
#include "net/peer_tls.h"
#include "protocol/expiry.h"
#include "protocol/unapplied.h"

/* Refused connections to one port. Anybody can cause them, so only some are logged. */
struct fl_refusals {
    const char *port;   /* "client" or "peer" */
    uint64_t logged_us; /* when one was last logged; 0: never */
    uint64_t n_unlogged;
};

struct fl_certificates {
    const struct fl_settings *settings; /* from the start; its TLS objects stay in use */
    struct fl_tls_terms clients;        /* for the gRPC port and the HTTP port */
    struct fl_peer_tls peers;
    struct fl_tls *redis; /* NULL: without TLS */
    struct fl_refusals refused[2];
    /* Called on the loop when open connections must be checked again (net/roster.h). */
    void (*changed)(void *ctx);
    void *ctx;

    /* Private. */
    struct fl_settings *reloaded; /* a reference, for the present paths; NULL: no reload yet */
    struct fl_unapplied *unapplied;
    uv_timer_t timer;
    uv_work_t work;
    struct fl_certificates_result {
        uint64_t stamp;          /* at the last check */
        int code, previous_code; /* of fl_tls_refresh() */
        char why[FL_TLS_WHY_BYTES];
    } results[3];
    uint64_t swaps_checked_ms;
    bool is_loading;
    bool has_trusted_itself;     /* with these or earlier files */
    int64_t warned_of_s[3];      /* expiry times of certificates with a logged warning */
    int64_t warned_of_list_s[3]; /* the same for revocation lists */
};

/* `settings` must live as long as the process. */
void fl_certificates_init(struct fl_certificates *certificates, const struct fl_settings *settings);
/* For the configuration of ports; NULL: without TLS. */
const struct fl_tls_terms *fl_certificates_clients(const struct fl_certificates *certificates);
const struct fl_peer_tls *fl_certificates_peers(const struct fl_certificates *certificates);
struct fl_expiry_source fl_certificates_expiries(const struct fl_certificates *certificates);

/* Logs what makes connections fail, now or soon. */
void fl_certificates_warn(struct fl_certificates *certificates);
/* Set `changed` first. Starts the checks on `loop`; does nothing without TLS. They keep `unapplied`
 * up to date. */
void fl_certificates_watch(struct fl_certificates *certificates, struct fl_loop *loop,
                           struct fl_unapplied *unapplied);
/* The loop must run on until the handle is closed. */
void fl_certificates_stop(struct fl_certificates *certificates);
/* New settings may name other files. */
void fl_certificates_apply(struct fl_certificates *certificates, struct fl_settings *settings);

#endif
