/* An application on its own machine, with the real SDK session. A few workers acquire locks, write
 * to the fenced store while they hold one, and release it; sometimes they query a name. Reports its
 * requests, answers and leases to the checker. */
#ifndef FL_TESTS_SIM_APP_H
#define FL_TESTS_SIM_APP_H

#include "client/session.h"
#include "client/wire.h"
#include "fence.h"
#include "gateway_host.h"
#include "look.h"
#include "truth.h"
#include "wish.h"

#define APP_WORKERS_MAX 6
#define APP_NAMES       WISH_NAMES_MAX

struct app_config {
    uint32_t ttl_ms, wait_ms_max, hold_ms_max, think_ms_max, timeout_ms;
    unsigned workers;
    uint32_t lock_delay_ms;
    unsigned cancel_one_in, look_one_in;
    unsigned names;       /* fewer names cause longer queues */
    unsigned shared;      /* this many of four acquires are shared */
    unsigned term_one_in; /* for each of: a set, a value, newest only; 0: plain locks */
    bool uses_counted;    /* for the last name */
    bool is_scripted;     /* its workers do only what the test says */
};

struct app_counts {
    uint64_t sessions, ended /* ended by others */, asked, granted, refused, lost, released,
        crashes;
};

struct app {
    struct process process;
    struct net *net;
    struct checker *checker;
    struct fence *fence;
    struct gateway_host *gateways;
    unsigned n_gateways, host;
    const struct app_config *config;
    bool is_stopping; /* no new work */

    struct fl_session session;
    bool has_session;
    struct fl_wire_options wire;
    struct conn *stream, *kept;
    unsigned kept_host;
    uint64_t stream_number;
    bool is_refused;      /* the stream could not be opened */
    uint32_t number;      /* of the session; 0: none yet */
    uint64_t believed_ms; /* as reported to the checker */
    uint64_t beat_ms;     /* time of its last heartbeat or opening */
    unsigned n_asked;     /* in this session */
    bool wants_close;
    uint64_t close_by_ms; /* the session must expire by then */
    struct alarm tick;
    struct look look;
    struct app_worker {
        struct app *app;
        struct fl_client_request request;
        enum { WORKER_IDLE, WORKER_ASKS, WORKER_HOLDS, WORKER_RELEASES } state;
        struct wish wish;
        uint64_t asked_us;
        bool is_held;      /* its names, as reported to the checker */
        bool will_release; /* at the next alarm; otherwise it writes */
        struct alarm alarm;
    } workers[APP_WORKERS_MAX];
    uint64_t lost_us, back_us; /* when its stream last broke, and when it opened another */
    uint64_t done_us;          /* when the server last answered a request */
    struct app_counts counts;
};

void app_init(struct app *app, struct net *net, struct checker *checker, struct fence *fence,
              struct gateway_host *gateways, unsigned n_gateways, const struct app_config *config);
void app_start(struct app *app);
void app_crash(struct app *app, bool is_silent);
void app_deinit(struct app *app);
void app_pause(struct app *app, uint64_t until_us);
void app_wake(struct app *app); /* ends its pause */

/* For scripted applications. */
void app_ask(struct app *app, unsigned worker, unsigned name, int mode, uint32_t wait_ms);
void app_give_back(struct app *app, unsigned worker);
void app_write(struct app *app, unsigned worker);
bool app_holds(const struct app *app, unsigned worker);

#endif
