/* `fencelock run`: runs a command under a lock. This is the main process (supervisor.h): it
 * forwards signals to the command and exits as the command does. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/stderr.h"
#include "cli/cli.h"
#include "cli/printing.h"
#include "cli/run/descendants.h"
#include "cli/run/notify_relay.h"
#include "cli/run/pipes.h"
#include "cli/run/supervisor.h"
#include "cli/run/witness.h"

#define TTL_MS_DEFAULT 10000u

/* Also of the guard, which has no `signals` and no `witness`. */
struct main_process {
    const struct run_options *options;
    int supervisor; /* socket */
    pid_t child;    /* the process at its other end */
    int signals;
    struct witness witness;
    bool is_subreaper;
    bool has_forwarded_suspend; /* and no SIGCONT since */
    pid_t command;              /* 0: the lock is not granted yet */
    char session[sizeof((struct run_message *)0)->session];
};

/* ---- Signals ---- */

/* Whether a shell may be waiting to see this process stop after ^Z. That takes a terminal, and a
 * shell above us in its session. A service has no terminal, and under `ssh -t` we lead the session.
 */
static bool has_job_control(void)
{
    int terminal;

    if (getsid(0) == getpid())
        return false;
    terminal = open("/dev/tty", O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (terminal < 0)
        return errno != ENXIO;
    close(terminal);
    return true;
}

/* Blocks signals and returns a signalfd for them. Under job control, it does not block signals that
 * stop a process, since the shell must see that the main process is stopped. Elsewhere those are
 * the command's: Sidekiq, Gunicorn and HAProxy take orders by them. */
static int open_signalfd(sigset_t *ret_old_mask)
{
    static const int own[] = {SIGSEGV, SIGBUS, SIGFPE, SIGILL};
    static const int of_jobs[] = {SIGTSTP, SIGTTIN, SIGTTOU, SIGCONT};
    struct sigaction action;
    sigset_t taken;

    sigfillset(&taken);
    for (size_t i = 0; i < sizeof own / sizeof own[0]; i++)
        sigdelset(&taken, own[i]);
    if (has_job_control())
        for (size_t i = 0; i < FL_ARRAY_LEN(of_jobs); i++)
            sigdelset(&taken, of_jobs[i]);
    sigprocmask(SIG_BLOCK, &taken, ret_old_mask);
    /* A signalfd would also deliver signals that the caller ignores, as nohup does. */
    for (int i = 1; i <= SIGRTMAX; i++)
        if (sigaction(i, NULL, &action) == 0 && action.sa_handler == SIG_IGN)
            sigdelset(&taken, i);
    sigdelset(&taken, SIGPIPE); /* from send() to the supervisor */
    return signalfd(-1, &taken, SFD_CLOEXEC | SFD_NONBLOCK);
}

/* The terminal sends ^Z to the command itself. SIGCONT only has to undo a signal that we have
 * forwarded, and would otherwise follow each SIGTERM from systemd or timeout(1). */
static bool should_forward(struct main_process *process, const struct signalfd_siginfo *info)
{
    bool was_suspended = process->has_forwarded_suspend;

    if (info->ssi_signo == SIGCONT) {
        process->has_forwarded_suspend = false;
        return was_suspended;
    }
    if (!run_is_suspending((int)info->ssi_signo))
        return true;
    if (info->ssi_code == SI_KERNEL)
        return false;
    process->has_forwarded_suspend = true;
    return true;
}

static void forward_signals(struct main_process *process)
{
    struct descendants orphans = {0}; /* PID 1 of a container must reap all orphans */
    struct signalfd_siginfo info;

    while (read(process->signals, &info, sizeof info) == sizeof info) {
        int signal = (int)info.ssi_signo;
        /* The terminal sends these signals to the whole process group, which usually includes the
         * command. It sends SIGHUP only to the session leader, which may be this process. */
        bool is_from_terminal = info.ssi_code == SI_KERNEL &&
                                (signal == SIGINT || signal == SIGQUIT || signal == SIGWINCH);
        struct run_message message = {
            .type = RUN_SIGNAL, .signal = signal, .is_from_terminal = is_from_terminal};

        if (signal == SIGCHLD) {
            descendants_have_ended(&orphans);
        } else if (should_forward(process, &info)) {
            message.is_to_group = witness_confirms(&process->witness, signal) && !is_from_terminal;
            send(process->supervisor, &message, sizeof message, MSG_NOSIGNAL | MSG_DONTWAIT);
        }
    }
    witness_drop_unmatched(&process->witness);
}

/* ---- Exit ---- */

/* Dies of the same signal as the command, so that ^C also ends a loop in the calling shell, and
 * systemd treats SIGTERM as a clean exit. */
static int exit_like(int status)
{
    if (!WIFSIGNALED(status))
        return WEXITSTATUS(status);
    prctl(PR_SET_DUMPABLE, 0);
    cli_exit_by_signal(WTERMSIG(status));
}

/* So that the next client gets the lock before the session expires. */
static void close_session(const struct main_process *process)
{
    struct cli_common *common = process->options->common;

    if (process->session[0] != '\0' && cli_connect(common, NULL))
        fl_close_session(common->client, process->session, NULL);
}

/* Called when the supervisor was killed. The kernel has made its children children of this process.
 * When none is left, all processes of the command have ended. */
static int kill_command_tree(const struct main_process *process)
{
    uint64_t until_ms = fl_boot_ms() + process->options->client.ttl_ms;
    struct descendants d = {.command = process->command};
    char list[400];

    if (!process->is_subreaper) {
        if (process->command != 0)
            kill(process->command, SIGKILL);
        return cli_error(
            "the process that renews the lock was killed, so the command was killed too; processes "
            "that the command started may still run");
    }
    cli_error("the process that renews the lock was killed: also killing the command and all "
              "processes that it started");
    descendants_prepare_kill(process->options->client.ttl_ms);
    for (uint64_t for_ms = 1000; !descendants_kill(&d, for_ms); for_ms = 20) {
        pipes_release(); /* a consumer that cannot be killed may still end by itself */
        if (fl_boot_ms() >= until_ms) {
            descendants_give_up();
            return cli_error("cannot kill %s: still running after the lease on %s expired",
                             descendants_list(list, sizeof list), process->options->name);
        }
        usleep(200000);
    }
    close_session(process);
    return CLI_EXIT_FAILED;
}

/* ---- Running ---- */

/* False: the other process has ended. */
static bool receive_message(int from, struct run_message *ret_message)
{
    ssize_t n;

    /* If that process ends before it reads all messages, recv() first returns ECONNRESET and then
     * its last message. */
    do
        n = recv(from, ret_message, sizeof *ret_message, 0);
    while (n < 0 && (errno == EINTR || errno == ECONNRESET));
    return n == sizeof *ret_message;
}

/* The first process of a container often reaps no orphans. Returns the status to exit with. */
static int reap_child(const struct main_process *process, const struct run_message *ended)
{
    waitpid(process->child, NULL, 0);
    return ended->status;
}

static void note_grant(struct main_process *process, const struct run_message *ready)
{
    process->command = ready->command;
    memcpy(process->session, ready->session, sizeof process->session);
}

/* Returns the wait status to exit with. */
static int follow_supervisor(struct main_process *process, struct notify_relay *relay)
{
    const struct run_message go = {.type = RUN_GO}, flushed = {.type = RUN_FLUSHED};
    struct run_message message;

    for (;;) {
        struct pollfd polled[] = {{.fd = process->supervisor, .events = POLLIN},
                                  {.fd = process->signals, .events = POLLIN},
                                  notify_relay_pollfd(relay),
                                  {.fd = process->witness.helper.socket, .events = POLLIN}};

        if (poll(polled, FL_ARRAY_LEN(polled), -1) < 0)
            continue;
        forward_signals(process); /* first: RUN_GO and RUN_FLUSHED must not overtake a signal */
        if (polled[2].revents != 0)
            notify_relay_step(relay);
        if (polled[0].revents == 0)
            continue;
        if (!receive_message(process->supervisor, &message))
            return EXIT_STATUS(kill_command_tree(process));
        if (message.type == RUN_ENDED)
            return reap_child(process, &message);
        if (message.type == RUN_READY) {
            note_grant(process, &message);
            relay->service = message.command;
            relay->commands_parent = message.supervisor;
        }
        send(process->supervisor, message.type == RUN_READY ? &go : &flushed, sizeof go,
             MSG_NOSIGNAL);
    }
}

/* The new process closes `inherited` (-1: none), a socket by which others notice our end. False:
 * see errno. */
static bool start_child(struct main_process *process,
                        void (*run)(const struct run_options *options, int parent), int inherited)
{
    int pair[2];

    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, pair) < 0 ||
        (process->child = fork()) < 0)
        return false;
    if (process->child == 0) {
        sigset_t all;

        sigfillset(&all);
        sigprocmask(SIG_BLOCK, &all, NULL);
        if (inherited >= 0)
            close(inherited);
        close(pair[0]);
        run(process->options, pair[1]);
    }
    close(pair[1]);
    process->supervisor = pair[0];
    return true;
}

/* Returns the wait status for the main process. */
static int relay_messages(struct main_process *guard, int main_process)
{
    struct pollfd polled[] = {{.fd = guard->supervisor, .events = POLLIN},
                              {.fd = main_process, .events = POLLIN}};
    struct run_message message;

    for (;;) {
        if (poll(polled, 2, -1) < 0)
            continue;
        if (polled[0].revents != 0) {
            if (!receive_message(guard->supervisor, &message))
                return EXIT_STATUS(kill_command_tree(guard));
            if (message.type == RUN_ENDED)
                return reap_child(guard, &message);
            if (message.type == RUN_READY)
                note_grant(guard, &message);
            send(main_process, &message, sizeof message, MSG_NOSIGNAL);
        } else if (receive_message(main_process, &message)) {
            witness_rule_out_others(&message);
            send(guard->supervisor, &message, sizeof message, MSG_NOSIGNAL);
        } else {
            return SIGKILL; /* the supervisor notices our end, and stops the command */
        }
    }
}

static noreturn void run_guard(const struct run_options *options, int main_process)
{
    struct main_process guard = {.options = options,
                                 .is_subreaper = prctl(PR_SET_CHILD_SUBREAPER, 1) == 0};

    if (!start_child(&guard, supervisor_run, main_process))
        run_report_end(main_process, EXIT_STATUS(cli_error("cannot start: %s", strerror(errno))));
    setsid(); /* only now, because the command belongs in the caller's process group */
    run_rename_process(options, "lease-guard");
    run_report_end(main_process, relay_messages(&guard, main_process));
}

static bool has_children(void)
{
    siginfo_t info;

    return waitid(P_ALL, 0, &info, WEXITED | WNOHANG | WNOWAIT) == 0 || errno != ECHILD;
}

static int run_main_process(struct run_options *options)
{
    struct main_process process = {.options = options, .witness.helper = HELPER_NONE};
    struct notify_relay relay = NOTIFY_RELAY_OFF;
    bool needs_guard = has_children();
    /* A daemon that is left running outlives our socket, and is the service's real main process. */
    bool needs_relay = options->leftovers != LEFTOVERS_LEAVE;
    int status;

    if (!descendants_can_be_listed())
        return cli_error("cannot list child processes, which is necessary to stop the command if "
                         "the lock is lost: mount /proc, and use a kernel with "
                         "CONFIG_PROC_CHILDREN");
    process.signals = open_signalfd(&options->command_mask);
    process.is_subreaper = !needs_guard && prctl(PR_SET_CHILD_SUBREAPER, 1) == 0;
    if (needs_relay && !notify_relay_open(&relay))
        status =
            EXIT_STATUS(cli_error("cannot open a socket for the command's notifications to "
                                  "systemd: %s. Allow AF_UNIX in the unit, or unset NOTIFY_SOCKET",
                                  strerror(errno)));
    else if (process.signals < 0 ||
             !start_child(&process, needs_guard ? run_guard : supervisor_run, relay.from_command) ||
             !notify_relay_start(&relay, options) ||
             !witness_start(&process.witness, options, process.supervisor))
        status = EXIT_STATUS(cli_error("cannot start: %s", strerror(errno)));
    else
        status = follow_supervisor(&process, &relay);
    helper_stop(&process.witness.helper);
    notify_relay_close(&relay);
    return exit_like(status);
}

/* ---- Options ---- */

static void parse_leftovers(struct cli_common *common, const struct cli_option *option, char *text)
{
    static const char *const actions[] = {
        [LEFTOVERS_WAIT] = "wait", [LEFTOVERS_STOP] = "stop", [LEFTOVERS_LEAVE] = "leave"};

    for (unsigned i = 0; i < FL_ARRAY_LEN(actions); i++) {
        if (strcmp(text, actions[i]) == 0) {
            *(enum leftovers *)option->value = i;
            return;
        }
    }
    cli_usage_error(common, "--leftovers: invalid value \"%s\": must be wait, stop or leave", text);
}

static void parse_grace(struct cli_common *common, const struct cli_option *option, char *text)
{
    if (!cli_parse_duration(text, option->value))
        cli_usage_error(common,
                        "--grace: invalid value \"%s\": must be a time up to a third of --ttl, "
                        "such as 500ms or 2s",
                        text);
}

static int find_dashes(int argc, char **argv)
{
    int i = 1;

    while (i < argc && strcmp(argv[i], "--") != 0)
        i++;
    return i;
}

/* argv[end] is the first "--". A NAME that begins with a dash is between two "--":
 * run [OPTIONS] -- NAME -- COMMAND. */
static bool parse_arguments(struct run_options *run, int end, int argc, char **argv)
{
    if (run->under != NULL) {
        if (run->common->exit_code == -1 && optind < end)
            cli_usage_error(run->common, "--under reads the lock name from its file: remove %s",
                            argv[optind]);
        run->command = &argv[end < argc ? end + 1 : argc];
    } else if (run->common->exit_code == -1 && optind == end && end + 2 < argc &&
               strcmp(argv[end + 2], "--") == 0) {
        run->name = argv[end + 1];
        run->command = &argv[end + 3];
    } else if (!cli_check_arguments(run->common, end, argv, 1, "NAME")) {
        return false;
    } else {
        run->name = argv[optind];
        run->command = &argv[end < argc ? end + 1 : argc];
    }
    if (run->common->exit_code == -1 && run->command[0] == NULL)
        cli_usage_error(run->common, "missing COMMAND after --");
    return run->common->exit_code == -1;
}

static int check_times(struct run_options *run)
{
    uint32_t ttl_ms = run->client.ttl_ms;

    if (ttl_ms < TTL_MS_MIN || ttl_ms > CLI_TTL_MS_MAX)
        return cli_usage_error(run->common, "--ttl must be between 1s and 1h");
    /* A grant can arrive with only half of the ttl left. SIGTERM is sent 0.1 ttl plus the grace
     * before the lease ends. The difference is the margin for the next heartbeat. */
    if (run->grace_ms != GRACE_MS_UNSET && run->grace_ms > ttl_ms / 3)
        return cli_usage_error(run->common, "--grace must be at most a third of --ttl");
    return -1;
}

/* Takes the names of the request from the file of --under. */
static int read_lease(struct run_options *run)
{
    static const struct fl_acquire_options none;
    static struct keeper_names set;
    int file;

    if (memcmp(&run->request.options, &none, sizeof none) != 0 || run->request.n_also != 0 ||
        run->client.ttl_ms != TTL_MS_DEFAULT)
        return cli_usage_error(run->common,
                               "--under acquires nothing, because it uses an existing lease: "
                               "remove options such as --wait, --limit, --also and --ttl");
    file = keeper_open(run->under, &run->lease);
    if (file < 0)
        return run->common->exit_code = CLI_EXIT_USAGE;
    keeper_read_names(file, &run->lease, &set);
    close(file);
    if (run->lease.lease_id[0] == '\0')
        return cli_usage_error(
            run->common,
            "%s stores no lease: --under needs a file written by \"fencelock acquire --lease\"",
            run->under);
    run->name = set.names[0];
    run->request.n_also = set.n - 1;
    for (size_t i = 1; i < set.n; i++)
        run->request.members[i].name = set.names[i];
    return -1;
}

/* The supervisor overwrites the arguments that `ps` shows. */
static char **copy_arguments(int argc, char **argv, struct run_options *run)
{
    static char **copy; /* like the original, it lives until the process exits */

    copy = calloc((size_t)argc + 1, sizeof *copy);
    for (int i = 0; copy != NULL && i < argc; i++) {
        copy[i] = strdup(argv[i]);
        if (copy[i] == NULL)
            return NULL;
    }
    run->title = program_invocation_name;
    run->title_size = (size_t)(argv[argc - 1] + strlen(argv[argc - 1]) - run->title);
    return copy;
}

static int run(struct cli_common *common, int argc, char **argv)
{
    struct run_options run = {
        .common = common,
        .main_pid = getpid(),
        .not_granted_exit = CLI_EXIT_NOT_GRANTED,
        .lost_exit = CLI_EXIT_LOST,
        .unreachable_exit = CLI_EXIT_UNREACHABLE,
        .grace_ms = GRACE_MS_UNSET,
        .client = {.name = cli_default_client_name(), .ttl_ms = TTL_MS_DEFAULT}};
    const struct cli_option options[] = {
        {"under", cli_path, (void *)&run.under},
        {"grace", parse_grace, &run.grace_ms},
        {"leftovers", parse_leftovers, &run.leftovers},
        {"lost-exit-code", cli_u32, &run.lost_exit, 0, 255},
        {"unreachable-exit-code", cli_u32, &run.unreachable_exit, 0, 255},
        {"conflict-exit-code", cli_u32, &run.not_granted_exit, 0, 255},
        CLI_LOCK_OPTIONS(&run.request, &run.client),
        {0}};
    int end;

    argv = copy_arguments(argc, argv, &run);
    if (argv == NULL)
        return CLI_EXIT_FAILED;
    end = find_dashes(argc, argv);
    if (!cli_parse(common, end, argv, options) || !parse_arguments(&run, end, argc, argv)) {
        if (end == argc && common->exit_code == CLI_EXIT_USAGE)
            cli_print_message("Put -- before the command, as in: fencelock run NAME -- echo hi\n");
        return common->exit_code;
    }
    if ((run.under != NULL ? read_lease(&run) : check_times(&run)) != -1)
        return common->exit_code;
    if (run.under == NULL)
        cli_warn_about_list(run.name);
    cli_warn_about_request(&run.request);
    run.request.members[0].name = run.name;
    run.request.client_name = run.client.name;
    cli_limit_results(common->timeout_ms);
    fl_stderr_flush(); /* so that our warnings precede the command's output */
    return run_main_process(&run);
}

const struct cli_command cli_run = {
    .name = "run",
    .summary = "run a command under a lock",
    .help =
        "Usage: fencelock run NAME [OPTIONS] -- COMMAND [ARGUMENT...]\n"
        "       fencelock run [OPTIONS] -- NAME -- COMMAND [ARGUMENT...]\n"
        "       fencelock run --under FILE [OPTIONS] -- COMMAND [ARGUMENT...]\n"
        "\n"
        "Acquires the lock NAME, runs COMMAND, and releases the lock when COMMAND and all\n"
        "processes that it started have exited. If NAME begins with a dash, put \"--\"\n"
        "before it too.\n"
        "\n"
        "COMMAND is stopped if the lock is lost, if the cluster is unreachable for more\n"
        "than about half of --ttl, or if fencelock itself is killed. COMMAND and its\n"
        "child processes first get SIGTERM, and then SIGKILL after --grace.\n"
        "\n"
        "Signals that you send to fencelock are forwarded to COMMAND. A signal to the\n"
        "whole process group arrives only once. If you suspend COMMAND with Ctrl-Z, it\n"
        "keeps the lock.\n"
        "\n"
        "With --under, no new lock is acquired. COMMAND runs under an existing lease from\n"
        "\"fencelock acquire --lease\", which stays held afterwards. COMMAND is stopped\n"
        "just before the lease expires, or a few seconds after someone releases it.\n"
        "Several commands can run under the same lease at once.\n"
        "\n"
        "If COMMAND needs root, write \"sudo fencelock run NAME -- COMMAND\". Do not use\n"
        "sudo inside COMMAND, because fencelock could not stop those processes.\n"
        "\n"
        "COMMAND receives these environment variables:\n"
        "  FENCELOCK_TOKEN       fencing token; send it with each write to protected data\n"
        "  FENCELOCK_FAST_TOKEN  replaces FENCELOCK_TOKEN if you use --tier fast\n"
        "  FENCELOCK_NAME        name of the lock\n"
        "  FENCELOCK_SLOT        number of your permit, starting at 0 (with --limit)\n"
        "  FENCELOCK_SLOTS       numbers of all your permits, separated by spaces\n"
        "  FENCELOCK_SESSION     session ID (not set with --under)\n"
        "  FENCELOCK_LEASE_MS    milliseconds left on the lease when COMMAND started\n"
        "\n"
        "Options:\n" CLI_LOCK_HELP
        "  --under FILE               run under the lease in FILE instead of acquiring a\n"
        "                             lock\n"
        "  --grace TIME               time between SIGTERM and SIGKILL (default: a fifth\n"
        "                             of --ttl, but at most 2s)\n"
        "  --leftovers ACTION         what to do with child processes that outlive\n"
        "                             COMMAND:\n"
        "                             wait: hold the lock until they exit (default);\n"
        "                             stop: stop them;\n"
        "                             leave: release the lock and let them run, if\n"
        "                             COMMAND finished by itself. After a signal or a\n"
        "                             timeout (exit code 124), stop them\n"
        "  --quiet                    do not print notices while waiting, when the lock\n"
        "                             is not granted, or when other jobs use a\n"
        "                             different --limit\n"
        "  --conflict-exit-code N     exit code if the lock is not granted (default 75)\n"
        "  --lost-exit-code N         exit code if the lock is lost (default 76)\n"
        "  --unreachable-exit-code N  exit code if no node answers (default 69)\n" CLI_COMMON_HELP
        "\n"
        "Exit codes: fencelock normally exits with the same code or signal as COMMAND.\n"
        "Its own codes are 64 usage error, 69 cluster unreachable, 70 other error, 75\n"
        "lock not granted, 76 lock lost, 77 permission denied, 126 COMMAND is not\n"
        "executable, and 127 COMMAND not found.\n"
        "\n"
        "Examples:\n"
        "  fencelock run nightly-report --wait 5m -- ./report.sh\n"
        "  fencelock run gpu --limit 4 -- sh -c 'CUDA_VISIBLE_DEVICES=$FENCELOCK_SLOT ./train'\n"
        "  fencelock run gpu --limit 8 --take 2 --wait 1h -- ./train\n"
        "  fencelock run account/7 --also account/9 --wait 5s -- ./transfer\n"
        "  fencelock run deploy/prod --wait 1h --newest-only -- ./deploy\n"
        "  fencelock run --under freeze.lock -- ./hotfix\n"
        "  fencelock run payout/INV-55102 -- sh -c 'psql -v token=$FENCELOCK_TOKEN -f pay.sql'\n"
        "A systemd unit that keeps one copy of a service running among several hosts:\n"
        "  [Unit]\n"
        "  Wants=network-online.target\n"
        "  After=network-online.target\n"
        "  StartLimitIntervalSec=0\n"
        "  [Service]\n"
        "  Type=exec\n"
        "  KillMode=mixed\n"
        "  ExecStart=fencelock run db --wait forever --leftovers stop -- /usr/sbin/mydb\n"
        "  Restart=always\n"
        "  RestartSec=1\n"
        "  [Install]\n"
        "  WantedBy=multi-user.target\n",
    .run = run,
    .keeps_locks = true,
};
