/* Stops a process: first it hands over its clients, then its node stops. A node that was removed
 * only closes its client port. */
#include <pthread.h>
#include <signal.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "base/error.h"
#include "base/log.h"
#include "base/process.h"
#include "daemon/notify.h"
#include "daemon/outputs.h"
#include "daemon/process_state.h"

/* How long running calls may take after a stop signal: waits for locks can last hours. */
#define DRAIN_MS 1000
/* The other nodes finish this many TLS handshakes within a second, even small ones. So a stop with
 * no more connections ends them all at once. */
#define FEW_CLIENTS_MAX 64
/* The last client gets its notice by then, in time for a stop of 20 s. */
#define HAND_OVER_MS 13500
/* A removed node serves for this time, so that the command which removed it can see the result. It
 * closes its client port before the members close its links, which would leave calls unanswered. */
#define REMOVED_PORT_MS (FL_REMOVED_LINK_MS - 300)
/* Health/Watch fails this long before streams end, so that gRPC libraries send their retries to
 * other nodes. It is short, because a client with no other address can make no call meanwhile. */
#define DRAIN_NOTICE_MS 250
/* A stop checks at this interval whether its clients have left. */
#define HAND_OVER_CHECK_MS 50
/* An election takes less. After that, the gateway can do nothing for the clients that are left. */
#define LEADERLESS_MS_MAX 2000

static void report_stop(struct gateway_thread *thread, enum stop_report report)
{
    fl_mailbox_send(thread->to_main, &(uint8_t){(uint8_t)report}, 1);
}

static void on_part_drained(void *ctx)
{
    struct gateway_thread *thread = ctx;

    if (--thread->n_draining > 0)
        return;
    thread->is_drained = true;
    report_stop(thread, DRAINED);
}

/* Closes all handles, so that the loop ends. */
static void gateway_thread_close(struct gateway_thread *thread)
{
    for (size_t i = 0; i < FL_ARRAY_LEN(thread->remotes); i++)
        fl_process__free_remote(&thread->remotes[i]);
    fl_timer_clear(thread->loop, &thread->after_removal);
    fl_timer_clear(thread->loop, &thread->search);
    fl_roster_free(thread->roster);
    fl_loop_set_shares(thread->loop, NULL);
    fl_shares_deinit(&thread->shares);
    fl_site_free(thread->site);
    fl_gateway_free(thread->gateway);
    fl_settings_unref(thread->now);
    fl_outbox_close(&thread->to_node);
    fl_mailbox_free(thread->from_node);
    fl_mailbox_free(thread->settings);
    fl_mailbox_free(thread->watchdog);
    fl_wake_close(&thread->removed, NULL);
    fl_wake_close(&thread->new_tls_files, NULL);
    fl_wake_close(&thread->stop, NULL);
}

static void drain(struct gateway_thread *thread)
{
    thread->n_draining = thread->site != NULL ? 2 : 1;
    if (thread->site != NULL)
        fl_site_drain(thread->site, DRAIN_MS, on_part_drained, thread);
    fl_gateway_drain(thread->gateway, DRAIN_MS, on_part_drained, thread);
}

/* Whether this gateway can still serve clients, and another one can take them. */
static bool can_hand_over(const struct gateway_thread *thread)
{
    struct fl_gateway_stats stats;

    fl_gateway_stats(thread->gateway, &stats);
    return stats.leaderless_ms < LEADERLESS_MS_MAX &&
           (thread->driver == NULL || fl_driver_has_ready_peer(thread->driver));
}

/* `timer` must not be set. */
static void announce_drain(struct gateway_thread *thread, struct fl_timer *timer,
                           void (*then)(struct fl_timer *timer, uint64_t now_ms))
{
    fl_gateway_announce_drain(thread->gateway);
    *timer = FL_TIMER_INIT(then);
    FL_REQUIRE(fl_timer_set(thread->loop, timer, fl_loop_now_ms(thread->loop) + DRAIN_NOTICE_MS) ==
               FL_OK);
}

static void end_hand_over(struct fl_timer *timer, uint64_t now_ms)
{
    (void)now_ms;
    drain(FL_CONTAINER_OF(timer, struct gateway_thread, hand_over));
}

static void check_hand_over(struct fl_timer *timer, uint64_t now_ms)
{
    struct gateway_thread *thread = FL_CONTAINER_OF(timer, struct gateway_thread, hand_over);

    if (fl_roster_is_settled(thread->roster, now_ms)) {
        announce_drain(thread, timer, end_hand_over);
    } else if (can_hand_over(thread)) {
        FL_REQUIRE(fl_timer_set(thread->loop, timer, now_ms + HAND_OVER_CHECK_MS) == FL_OK);
    } else {
        fl_info("daemon", "no other node can take over the remaining clients: closing their "
                          "connections now");
        drain(thread);
    }
}

/* The ports stay open during a hand-over: a client that knows no other endpoint comes back. */
static void begin_stop(struct gateway_thread *thread)
{
    size_t n_clients = fl_roster_count_clients(thread->roster);

    fl_gateway_begin_stop(thread->gateway);
    if (n_clients <= FEW_CLIENTS_MAX || !can_hand_over(thread)) {
        if (fl_heap_contains(&thread->after_removal.node)) /* the removal began a hand-over */
            announce_drain(thread, &thread->hand_over, end_hand_over);
        else
            drain(thread);
        return;
    }
    fl_info("daemon",
            "handing over %zu client connections gradually, which takes up to 20 s. A second "
            "signal ends the process at once",
            n_clients);
    report_stop(thread, HANDING_OVER);
    fl_roster_dismiss_clients(thread->roster, HAND_OVER_MS);
    thread->hand_over = FL_TIMER_INIT(check_hand_over);
    check_hand_over(&thread->hand_over, fl_loop_now_ms(thread->loop));
}

/* With gRPC's default policy, a client returns to the first address that accepts its connection. */
static void close_client_port(struct fl_timer *timer, uint64_t now_ms)
{
    struct gateway_thread *thread = FL_CONTAINER_OF(timer, struct gateway_thread, after_removal);

    (void)now_ms;
    if (thread->n_draining != 0) /* a stop has closed it */
        return;
    fl_warn("daemon", "this node was removed from the cluster, so its client port now refuses "
                      "connections: stop this process");
    fl_gateway_drain(thread->gateway, DRAIN_MS, NULL, NULL);
}

void fl_process__announce_closed_port(struct fl_timer *timer, uint64_t now_ms)
{
    (void)now_ms;
    announce_drain(FL_CONTAINER_OF(timer, struct gateway_thread, after_removal), timer,
                   close_client_port);
}

void fl_process__gateway_on_removed(struct fl_wake *removed)
{
    struct gateway_thread *thread = FL_CONTAINER_OF(removed, struct gateway_thread, removed);
    unsigned healthy_ms = REMOVED_PORT_MS - DRAIN_NOTICE_MS;

    fl_gateway_note_removal(thread->gateway);
    fl_roster_dismiss_clients(thread->roster, healthy_ms);
    FL_REQUIRE(fl_timer_set(thread->loop, &thread->after_removal,
                            fl_loop_now_ms(thread->loop) + healthy_ms) == FL_OK);
}

void fl_process__gateway_on_stop(struct fl_wake *stop)
{
    struct gateway_thread *thread = FL_CONTAINER_OF(stop, struct gateway_thread, stop);

    if (thread->is_drained)
        gateway_thread_close(thread);
    else
        begin_stop(thread);
}

void fl_process__on_removed(void *ctx)
{
    struct process *p = ctx;

    fl_wake_send(&p->gateway.removed);
}

static void close_loop_handles(void *ctx)
{
    struct process *p = ctx;

    fl_roster_free(p->roster);
    fl_mailbox_free(p->stop_reports);
    for (size_t i = 0; i < FL_ARRAY_LEN(p->signals); i++)
        uv_close((uv_handle_t *)&p->signals[i], NULL);
}

static void stop_after_gateway(struct process *p)
{
    fl_confirmation_free(p->confirmation);
    fl_reload_stop(&p->reload);
    fl_certificates_stop(&p->certificates);
    if (p->driver != NULL)
        fl_driver_link_close(p->driver, p->link);
    fl_outbox_close(&p->to_gateway);
    fl_wake_send(&p->gateway.stop);
    pthread_join(p->gateway.pthread, NULL);
    fl_loop_free(p->gateway.loop);
    fl_mailbox_free(p->from_gateway); /* drops frames for the closed link */
    if (p->driver != NULL)
        fl_driver_stop(p->driver, close_loop_handles, p);
    else
        close_loop_handles(p);
}

void fl_process__on_stop_report(void *ctx, const uint8_t *data, size_t len)
{
    struct process *p = ctx;

    (void)len;
    if (data[0] == DRAINED)
        stop_after_gateway(p);
    else if (p->driver != NULL)
        fl_driver_step_down(p->driver);
}

static const int stop_signals[] = {SIGTERM, SIGINT};

[[noreturn]] static void exit_immediately(int number)
{
    fl_warn("daemon", "received a second stop signal: exiting immediately");
    fl_outputs_flush();
    _exit(128 + number);
}

static void *await_signal(void *signals)
{
    int number;

    FL_REQUIRE(sigwait(signals, &number) == 0);
    exit_immediately(number);
}

static pthread_t signal_thread;

static void pass_to_signal_thread(int number)
{
    pthread_kill(signal_thread, number);
}

/* The main thread closes the store, and hears nothing while that waits for a disk that hangs. Any
 * thread of libuv's pool may get the next signal, so a handler passes it on. */
static void leave_signals_to_thread(struct process *p)
{
    static sigset_t signals;
    const struct sigaction action = {.sa_handler = pass_to_signal_thread, .sa_flags = SA_RESTART};

    sigemptyset(&signals);
    for (size_t i = 0; i < FL_ARRAY_LEN(stop_signals); i++)
        sigaddset(&signals, stop_signals[i]);
    if (fl_thread_start_small(&signal_thread, await_signal, &signals) != FL_OK)
        return;
    for (size_t i = 0; i < FL_ARRAY_LEN(stop_signals); i++) {
        uv_signal_stop(&p->signals[i]);
        sigaction(stop_signals[i], &action, nullptr);
    }
}

static void on_signal(uv_signal_t *handle, int number)
{
    struct process *p = handle->data;

    if (p->is_stopping)
        exit_immediately(number);
    p->is_stopping = true;
    leave_signals_to_thread(p);
    fl_notify("STOPPING=1");
    fl_timer_clear(p->loop, &p->watchdog);
    fl_info("daemon", "stopping: notifying clients and transferring leadership");
    if (p->driver != NULL)
        fl_driver_announce_stop(p->driver);
    fl_wake_send(&p->gateway.stop);
}

void fl_process__watch_signals(struct process *p)
{
    /* If our parent ignored SIGCHLD, we would not get the exit status of the snapshot writer. */
    signal(SIGCHLD, SIG_DFL);
    for (size_t i = 0; i < FL_ARRAY_LEN(stop_signals); i++) {
        uv_signal_init(fl_loop_uv(p->loop), &p->signals[i]);
        p->signals[i].data = p;
        uv_signal_start(&p->signals[i], on_signal, stop_signals[i]);
    }
}
