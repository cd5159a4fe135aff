/* The processes of `fencelock run`:
 *
 *     caller (shell, cron, systemd)
 *     └─ fencelock run      main process (run.c): signals, notifications and exit code
 *        ├─ lease-keeper    supervisor: sends heartbeats; in its own process session (setsid)
 *        │  └─ command      in the caller's process group
 *        │     └─ ...
 *        ├─ lease-notifier  only under systemd: speaks for the command's children (notify_relay.h)
 *        └─ lease-witness   reports signals to the caller's process group (witness.h)
 *
 * The lock is released when the supervisor has no descendants (descendants.h). If the main process
 * is killed, the supervisor stops the command and its children. If the supervisor is killed, the
 * main process kills them.
 *
 * A main process that starts with children, as with `> >(tee log)`, could not tell their orphans
 * from the command's. It puts another process, lease-guard, between itself and the supervisor. That
 * guard passes on all messages, and kills the command's processes if the supervisor is killed.
 *
 * Under a lease (--under), the supervisor acquires and releases nothing. Instead of sending
 * heartbeats, it asks the cluster whether the lease is still held, and for how long.
 *
 * ^C, ^Z, fg, bg and pipes work without terminal code, since the command is in the caller's process
 * group. The command is forked before the client library opens descriptors, so it inherits none. */
#ifndef FL_CLI_RUN_SUPERVISOR_H
#define FL_CLI_RUN_SUPERVISOR_H

#include <signal.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdnoreturn.h>

#include "cli/run/keeper.h"

/* What to do with child processes that still run when the command exits. */
enum leftovers {
    LEFTOVERS_WAIT, /* hold the lock until they end */
    LEFTOVERS_STOP,
    LEFTOVERS_LEAVE, /* release the lock and let them run, if the command finished by itself */
};

#define TTL_MS_MIN     1000u
#define GRACE_MS_UNSET UINT32_MAX

struct run_options {
    struct cli_common *common;
    const char *name;
    char **command; /* ends in NULL */
    struct lock_request request;
    struct fl_client_options client;
    uint32_t grace_ms; /* GRACE_MS_UNSET: the default for the TTL */
    const char *under; /* the file of `lease`; NULL: the lock is acquired */
    struct keeper_record lease;
    enum leftovers leftovers;
    int not_granted_exit, lost_exit, unreachable_exit;

    pid_t main_pid;        /* the process that the caller started */
    sigset_t command_mask; /* the signal mask of the caller */
    char *title;           /* the arguments of this process as `ps` shows them */
    size_t title_size;
};

/* Messages between main process and supervisor, over a SOCK_SEQPACKET socket pair. */
enum run_message_type {
    /* To the main process. */
    RUN_READY = 1, /* the lock is granted: answer RUN_GO */
    RUN_FLUSH,     /* forward all pending signals, and then answer RUN_FLUSHED */
    RUN_ENDED,     /* exit like `status`, a wait status */
    /* To the supervisor. */
    RUN_GO,     /* start the command */
    RUN_SIGNAL, /* signal, is_from_terminal, is_to_group */
    RUN_FLUSHED,
};

struct run_message {
    enum run_message_type type;
    int status, signal;
    bool is_from_terminal; /* the whole process group got the signal */
    bool is_to_group;      /* the same, but from another sender */
    pid_t command, supervisor;
    char session[40];
};
/* The wait status of a process that exits with this code. */
#define EXIT_STATUS(code) ((code) << 8)

/* Whether the signal can be caught, and suspends a process that does not catch it. */
bool run_is_suspending(int signal);
/* Ends this process. The main process then exits like `status`. */
noreturn void run_report_end(int main_process, int status);
/* So that `pkill -f fencelock` kills only the main process. */
void run_rename_process(const struct run_options *options, const char *name);

/* Called in a new process with all signals blocked. `main_process` is a socket. */
noreturn void supervisor_run(const struct run_options *options, int main_process);

#endif
