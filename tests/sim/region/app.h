/* An application on its own machine, with all of libfencelock below its threads: holds, leases,
 * sessions, calls and routing. A few workers acquire locks, write to the fenced store while they
 * hold one, and release it; sometimes they query a name. Reports its requests, answers and leases
 * to the checker. */
#ifndef FL_TESTS_SIM_APP_H
#define FL_TESTS_SIM_APP_H

#include "client/link/direct.h"
#include "client/link/home.h"
#include "client/link/lease.h"
#include "fence.h"
#include "gateway_host.h"
#include "look.h"
#include "truth.h"
#include "wish.h"

#define APP_WORKERS_MAX  6
#define APP_RELEASES_MAX 16
#define APP_NAMES        WISH_NAMES_MAX
/* Long enough to outlast restarts of all nodes. */
#define APP_LEASE_MS_MAX 40000u

struct app_config {
    uint32_t ttl_ms, hold_ms_max, think_ms_max, timeout_ms;
    uint32_t wait_ms_max; /* of a request: the "day" of a wait without a limit */
    unsigned workers;
    uint32_t lock_delay_ms;
    bool renews_often; /* as `fencelock run` does */
    unsigned cancel_one_in, look_one_in;
    unsigned names;       /* fewer names cause longer queues */
    unsigned shared;      /* this many of four acquires are shared */
    unsigned term_one_in; /* for each of: a set, a value, newest only; 0: plain locks */
    bool uses_counted;    /* for the last name */
    bool is_scripted;     /* its workers do only what the test says */
};

struct app_counts {
    uint64_t sessions, ended /* ended by others */, asked, granted, refused, lost, released,
        failed /* releases and extensions */, probes, switches /* from silent gateways */;
};

/* Observes the session of one of the client's clusters. */
struct app_session {
    struct app *app;
    struct fl_cluster *cluster;
    fl_session_emit emit;          /* of the cluster */
    uint32_t number;               /* 0: none yet */
    const struct truth *served_by; /* which has opened that session */
    uint64_t believed_ms;          /* as reported to the checker */
    uint64_t beat_ms;              /* time of its last heartbeat or opening */
    unsigned n_asked;
    struct app_release { /* by request ID; the first that was sent for it */
        uint64_t request_id, asked_us;
        fl_token token;
    } releases[APP_RELEASES_MAX];
};

struct app_worker {
    struct app *app;
    enum { WORKER_IDLE, WORKER_ASKS, WORKER_HOLDS, WORKER_RELEASES } state;
    struct alarm alarm; /* for its next action */
    struct wish wish;
    struct fl_client_request wanted;
    struct fl_hold hold;
    struct fl_lease lease;
    struct fl_direct_hold direct;
    struct alarm timer;           /* of the hold */
    enum fl_hold_state seen;      /* the last state of the hold */
    uint32_t number;              /* of the session or lease that has granted the lock */
    uint64_t asked_us;            /* of a lease with a given ID: for the first time */
    uint64_t requested_us;        /* the last request */
    uint64_t wait_until_ms;       /* UINT64_MAX: no limit */
    struct fl_hold_event refusal; /* the last one, without its pointers; `now_ms` 0: none */
    uint64_t given_up_id; /* its session cancels this request, while the hold waits for that */
    bool is_held;         /* its names, as reported to the checker */
    bool has_written;     /* so it releases next */
    bool repeats;    /* an earlier hold has used the ID of its lease, and may have cancelled it */
    bool may_repeat; /* its lease has a given ID, and was not released */
    bool is_extending;
    uint64_t extended_us;
    uint32_t extension_ms;
};

struct app {
    struct process process;
    struct checker *checker;
    struct fence *fence;
    const char *endpoints;
    const struct app_config *config;
    bool takes_leases; /* with one worker, instead of sessions; set it before the start */
    unsigned n_leases;
    struct fast_tier *fast; /* which checks its locks, all fast ones; NULL: they are strict */
    bool is_direct;
    /* Called when a release of a strict lock has returned with success; may be NULL. */
    void (*released)(void *ctx, const struct fl_client_request *request);
    void *ctx;

    struct fl_loop loop;
    struct fl_service service;
    struct app_session sessions[CHECKER_CLUSTERS_MAX]; /* the first: at its endpoints */
    unsigned n_sessions;
    struct alarm reopen; /* after the client has closed */
    struct look look;
    struct app_worker workers[APP_WORKERS_MAX];
    uint64_t lost_us, back_us; /* when a stream last broke, and when it opened another */
    uint64_t done_us;          /* when the server last answered a request */
    struct app_counts counts;
};

/* Borrows `endpoints` and `config`. */
void app_init(struct app *app, struct checker *checker, struct fence *fence, const char *endpoints,
              const struct app_config *config);
void app_start(struct app *app);
void app_crash(struct app *app, bool is_silent);
void app_deinit(struct app *app);
void app_pause(struct app *app, uint64_t until_us);
void app_wake(struct app *app); /* ends its pause */
/* The number of its live session with this cluster; 0: none. */
uint32_t app_session_at(const struct app *app, const struct truth *cluster);
/* That has the stream of its first session; NULL: none. */
struct gateway_host *app_gateway(const struct app *app);

/* An idle worker tries to take the name now, or the application reads it. */
void app_rival(struct app *app, unsigned name, int mode);

/* For scripted applications. */
void app_ask(struct app *app, unsigned worker, unsigned name, int mode, uint32_t wait_ms);
void app_ask_for_lease(struct app *app, unsigned name, uint32_t wait_ms, bool newest_only);
void app_extend_lease(struct app *app);
void app_give_back(struct app *app, unsigned worker);
void app_free_lock(struct app *app, unsigned worker); /* without waiting for its release */
void app_write(struct app *app, unsigned worker);
bool app_holds(const struct app *app, unsigned worker);

/* Between app.c and worker.c. */
/* Sometimes, and before the checker runs out of room. Another client follows. */
bool app__closes(struct app *app);
struct app_session *app__session_of(const struct fl_hold *hold);
void worker_init(struct app_worker *worker, struct app *app);
void worker_start(struct app_worker *worker);
/* The client closes. */
void worker_cancel(struct app_worker *worker);
void worker_close(struct app_worker *worker);
/* The client is gone. */
void worker_end(struct app_worker *worker);

#endif
