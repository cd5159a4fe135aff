#include "cli/run/witness.h"

#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include "cli/run/supervisor.h"

/* A witness that is frozen or traced delays a signal by this time. The signal is then forwarded. */
#define ANSWER_MS_MAX 1000
/* Each message is one byte. The witness sends the number of each signal, and answers a question
 * with this value after it has reported all signals so far. */
#define END_OF_REPORTS 0

/* The kernel queues real-time signals, which one bit cannot count. Signals for job control cancel
 * each other, and run.c has its own rule for them. */
static bool is_witnessed(int signal)
{
    return signal < 32 && signal != SIGCONT && !run_is_suspending(signal);
}

static void send_byte(int to, int value)
{
    send(to, &(uint8_t){(uint8_t)value}, 1, MSG_NOSIGNAL);
}

/* Removes a blocked signal from this process. Returns whether it was pending. */
static bool take_pending(int signal)
{
    sigset_t set;

    sigemptyset(&set);
    sigaddset(&set, signal);
    return sigtimedwait(&set, NULL, &(struct timespec){0}) == signal;
}

/* Returns when no kill(2) is midway through a process group. That call holds the kernel's list of
 * tasks for reading. setpgid() locks the list for writing, and only then finds that no process has
 * this ID. */
static void await_group_signals(void)
{
    setpgid(INT_MAX, INT_MAX);
}

/* ---- In the witness ---- */

static void report_signals(int main_process, void *ctx)
{
    struct pollfd polled[] = {{.fd = main_process, .events = POLLIN}, {.events = POLLIN}};
    struct signalfd_siginfo info;
    uint8_t question;
    sigset_t all;

    (void)ctx;
    sigfillset(&all);
    polled[1].fd = signalfd(-1, &all, SFD_CLOEXEC | SFD_NONBLOCK);
    for (;;) {
        if (poll(polled, 2, -1) < 0)
            continue;
        if (polled[0].revents != 0 && recv(main_process, &question, 1, 0) != 1)
            return;
        while (read(polled[1].fd, &info, sizeof info) == sizeof info)
            if (is_witnessed((int)info.ssi_signo))
                send_byte(main_process, (int)info.ssi_signo);
        if (polled[0].revents != 0)
            send_byte(main_process, END_OF_REPORTS);
    }
}

/* ---- In the main process ---- */

static void read_reports(struct witness *witness)
{
    uint8_t signal;
    ssize_t n;

    while ((n = recv(witness->helper.socket, &signal, 1, MSG_DONTWAIT)) == 1) {
        if (signal == END_OF_REPORTS)
            witness->n_unanswered--;
        else
            witness->reported |= 1u << signal;
    }
    if (n == 0 || errno != EAGAIN)
        helper_stop(&witness->helper);
}

/* Returns true when all signals that the witness had before the call are in `reported`. */
static bool ask(struct witness *witness)
{
    if (send(witness->helper.socket, "?", 1, MSG_NOSIGNAL | MSG_DONTWAIT) != 1)
        return false;
    witness->n_unanswered++;
    kill(witness->helper.pid, SIGCONT); /* a SIGSTOP to the group may have reached it */
    while (witness->n_unanswered > 0 && witness->helper.socket >= 0) {
        struct pollfd polled[] = {{.fd = witness->helper.socket, .events = POLLIN},
                                  {.fd = witness->supervisor}};

        if (poll(polled, 2, ANSWER_MS_MAX) <= 0 || polled[1].revents != 0)
            return false;
        read_reports(witness);
    }
    return witness->n_unanswered == 0;
}

bool witness_start(struct witness *witness, const struct run_options *options, int supervisor)
{
    witness->supervisor = supervisor;
    if (!helper_start(&witness->helper, options, "lease-witness", report_signals, NULL))
        return false;
    ask(witness); /* the command must not start while `pkill fencelock` would match the witness */
    return true;
}

bool witness_confirms(struct witness *witness, int signal)
{
    if (!is_witnessed(signal))
        return false;
    await_group_signals();
    if (!ask(witness) || (witness->reported >> signal & 1) == 0)
        return false;
    witness->reported &= ~(1u << signal);
    /* timeout(1) signals its child and then the group, so the report may belong to a second signal.
     * The two count as one, as they would if this process had woken up a moment later. */
    await_group_signals();
    take_pending(signal);
    return true;
}

void witness_drop_unmatched(struct witness *witness)
{
    sigset_t pending;

    read_reports(witness);
    if (witness->reported == 0)
        return;
    await_group_signals();
    sigpending(&pending);
    for (int signal = 1; signal < 32; signal++)
        if (sigismember(&pending, signal) != 1)
            witness->reported &= ~(1u << signal);
}

/* ---- Outside the group ---- */

void witness_rule_out_others(struct run_message *message)
{
    if (message->type == RUN_SIGNAL && take_pending(message->signal))
        message->is_to_group = false;
}
