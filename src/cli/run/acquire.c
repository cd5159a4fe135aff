/* `fencelock acquire`: acquires a lock for a script and exits. A background process, the keeper,
 * sends the heartbeats. Both share only the file of keeper.h and no PID, so that `fencelock
 * release` works from another container. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/inotify.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "base/file.h"
#include "base/process.h"
#include "base/stderr.h"
#include "cli/causes.h"
#include "cli/cli.h"
#include "cli/printing.h"
#include "cli/private_file.h"
#include "cli/run/exit_watch.h"
#include "cli/run/keeper.h"
#include "cli/run/lease.h"
#include "cli/run/release.h"
#include "cli/settings.h"

/* inotify does not report deleted files on network file systems: check this often. */
#define POLL_MS 2000
/* While an older request gives up the file. */
#define RETRY_MS 250
/* During the wait: whether the job still wants the lock. */
#define WAIT_POLL_MS 250

struct keeper {
    struct cli_common *common;
    const char *name, *path;
    struct lock_request request;
    struct fl_client_options client_options;
    int file, report;
    int settings[CLI_SETTINGS_FILES_MAX]; /* of cli_copy_piped_settings() */
    size_t n_settings;
    bool has_held_lease; /* the file, from an earlier job */
    pid_t while_pid;     /* 0: no such process */
    struct exit_watch process;
    struct fl_client *client;
    struct fl_lock *lock;
    struct fl_error_info error;
    unsigned release_requests; /* that were tried */
    bool is_released;          /* by fencelock release */
    bool is_asked_to_end;      /* by fencelock release, which keeps the file of a fast lock */
    char lost[128];            /* why the lock was lost; empty: it is held */
};

/* From the keeper to the command that started it. */
struct report {
    int exit_code; /* 0: granted */
    struct keeper_record record;
    size_t n_slots; /* as of fl_lock_slots(); they follow the report */
    struct fl_error_info error;
    char holder_value[FL_TERMS_VALUE_MAX + 1]; /* of `error` */
};

/* ---- The keeper ---- */

static void replace_with_null(int fd)
{
    int null = open("/dev/null", O_RDWR);

    if (null != fd) {
        dup2(null, fd);
        close(null);
    }
}

/* Otherwise a reader of the caller's pipe would see no end of file, and the caller's flock would
 * stay locked. Standard error stays open during the wait. */
static void close_callers_descriptors(const struct keeper *k)
{
    enum { N_OWN = 4 };
    int kept[N_OWN + CLI_SETTINGS_FILES_MAX] = {k->file, k->report, k->process.pidfd,
                                                k->process.stat};

    memcpy(kept + N_OWN, k->settings, sizeof k->settings);
    fl_close_other_descriptors(kept, N_OWN + k->n_settings);
    replace_with_null(STDIN_FILENO);
    replace_with_null(STDOUT_FILENO);
}

/* In the process that sends the request: the default has its PID. */
static void name_client(struct keeper *k)
{
    if (k->client_options.name == NULL)
        k->client_options.name = cli_default_client_name();
    k->request.client_name = k->client_options.name;
}

static void on_lock_lost(void *ctx, struct fl_lock *lock, enum fl_lost_cause cause, const char *by,
                         const char *reason)
{
    struct keeper *k = ctx;

    (void)lock, (void)by, (void)reason;
    if (cause == FL_LOST_CLOSED)
        k->is_released = true;
    else if (k->request.n_also != 0 &&
             (cause == FL_LOST_FORCE_RELEASE || cause == FL_LOST_SESSION_UNKNOWN))
        keeper_write_lost(k->file, fl_lost_cause_text(cause)); /* the work keeps its other names */
    else
        snprintf(k->lost, sizeof k->lost, "%s", fl_lost_cause_text(cause));
}

/* What would end the hold also ends the wait. No work has begun, so a grant is released at once. */
static void exit_if_job_has_ended(struct keeper *k)
{
    struct report report = {.exit_code = CLI_EXIT_NOT_GRANTED,
                            .error = {.code = FL_E_HELD, .reason = "CANCELLED"}};

    if (keeper_is_deleted(k->path, k->file))
        snprintf(report.error.message, sizeof report.error.message,
                 "the wait for %.300s has ended: its --hold-session file was released or deleted",
                 k->name);
    else if (exit_watch_has_ended(&k->process))
        snprintf(report.error.message, sizeof report.error.message,
                 "the wait for %.300s has ended: process %ld (--while-pid) has exited", k->name,
                 (long)k->while_pid);
    else
        return;
    keeper_delete(k->path, k->file);
    fl_client_free(k->client);
    _exit(write(k->report, &report, sizeof report) == sizeof report ? 0 : CLI_EXIT_FAILED);
}

/* Waits for the answer to the acquire. Exits if the caller was killed, or its job has ended. */
static void dispatch_or_exit(void *ctx, uint64_t until_ms)
{
    struct keeper *k = ctx;
    struct pollfd polled[] = {{.fd = fl_client_fd(k->client), .events = POLLIN}, {.fd = k->report}};
    uint64_t now_ms = fl_boot_ms(), left_ms = until_ms > now_ms ? until_ms - now_ms : 0;

    poll(polled, 2, left_ms < WAIT_POLL_MS ? (int)left_ms : WAIT_POLL_MS);
    fl_client_dispatch(k->client);
    if (polled[1].revents != 0) {
        keeper_delete(k->path, k->file);
        fl_client_free(k->client); /* leaves the queue */
        _exit(CLI_EXIT_FAILED);
    }
    exit_if_job_has_ended(k);
}

static bool record_lock(const struct keeper *k, struct keeper_record *ret_record)
{
    *ret_record = (struct keeper_record){.token = fl_lock_token(k->lock),
                                         .fast_token = fl_lock_fast_token(k->lock).value,
                                         .pid = getpid()};
    snprintf(ret_record->name, sizeof ret_record->name, "%s", k->name);
    fl_client_session_id(k->client, ret_record->session);
    cli_format_slots(&k->request, k->lock, &ret_record->slots);
    return keeper_write(k->file, ret_record, &k->request);
}

/* After a failure the lock stays held, so that `fencelock release` can be repeated. */
static void serve_release_request(struct keeper *k)
{
    struct keeper_record record;

    if (k->is_released || k->lost[0] != '\0' || !keeper_read(k->file, &record) ||
        record.release_requests == k->release_requests)
        return;
    k->release_requests = record.release_requests;
    if (record.token == 0) { /* release_fast_lock() follows */
        k->is_asked_to_end = true;
        return;
    }
    k->is_released =
        fl_release_by_token(k->client, record.session, k->name, record.token, NULL) == 0;
    if (k->is_released)
        keeper_confirm_release(k->file);
}

static bool should_hold(const struct keeper *k)
{
    return !k->is_released && !k->is_asked_to_end && k->lost[0] == '\0' &&
           !keeper_is_deleted(k->path, k->file);
}

/* Holds the lock until it is released or lost, the file is removed, or the given process ends. */
static void hold_lock(struct keeper *k)
{
    int changes = inotify_init1(IN_CLOEXEC | IN_NONBLOCK);
    struct pollfd polled[] = {{.fd = fl_client_fd(k->client), .events = POLLIN},
                              {.fd = changes, .events = POLLIN},
                              {.fd = k->process.pidfd, .events = POLLIN}};
    char event[4096];

    inotify_add_watch(changes, k->path, IN_MODIFY | IN_ATTRIB | IN_DELETE_SELF);
    while (should_hold(k)) {
        poll(polled, 3, POLL_MS);
        while (read(changes, event, sizeof event) > 0)
            ;
        fl_client_dispatch(k->client);
        serve_release_request(k);
        /* In this order: a script may delete its file just before it exits. */
        if (exit_watch_has_ended(&k->process) && should_hold(k)) {
            /* Its children may still work: let the lease expire. */
            snprintf(k->lost, sizeof k->lost, "process %ld has ended", (long)k->while_pid);
            keeper_write_lost(k->file, k->lost);
            _exit(0);
        }
    }
}

/* For a lock in Redis, which has no fencing token. Redis tells nobody when it drops a key, so the
 * release may be the first to find the loss. */
static void release_fast_lock(struct keeper *k)
{
    struct fl_error_info error;
    int r;

    if (k->lost[0] != '\0' || k->is_released || fl_lock_token(k->lock) != 0)
        return;
    r = fl_release(k->lock, &error);
    if (r == FL_E_LOST || r == FL_E_STALE || r == FL_E_SESSION_GONE)
        snprintf(k->lost, sizeof k->lost, "%.*s", (int)sizeof k->lost - 1, error.message);
}

static void send_report(const struct keeper *k, const struct report *report)
{
    const int32_t *slots;
    size_t size = fl_lock_slots(k->lock, &slots) * sizeof *slots;

    if (write(k->report, report, sizeof *report) != sizeof *report ||
        (size != 0 && write(k->report, slots, size) != (ssize_t)size)) {
        keeper_delete(k->path, k->file); /* the caller was killed */
        fl_client_free(k->client);
        _exit(CLI_EXIT_FAILED);
    }
    close(k->report);
}

static void run_keeper(struct keeper *k)
{
    struct report report = {.exit_code = CLI_EXIT_FAILED};

    setsid();
    close_callers_descriptors(k);
    signal(SIGPIPE, SIG_IGN);
    name_client(k);
    k->client_options.dispatch = true;
    k->client_options.on_lost = on_lock_lost;
    k->client_options.ctx = k;
    k->client_options.timeout_ms = k->common->timeout_ms;
    if (fl_client_new(k->common->endpoints, &k->client_options, &k->client, &k->error) < 0) {
        cli_name_field(&k->error, "name", "--client-name");
    } else if (cli_acquire_lock(k->client, &k->request, dispatch_or_exit, k, &k->lock, &k->error) ==
               0) {
        if (record_lock(k, &report.record))
            report.exit_code = 0;
        else
            snprintf(k->error.message, sizeof k->error.message, "cannot write %s: %s", k->path,
                     strerror(errno));
    }
    report.error = k->error;
    report.n_slots = fl_lock_slots(k->lock, NULL);
    memcpy(report.holder_value, k->request.holder_value, sizeof report.holder_value);
    if (report.exit_code != 0)
        keeper_delete(k->path, k->file);
    if (report.exit_code != 0 && k->lock != NULL)
        fl_release(k->lock, NULL);
    fl_stderr_flush();
    replace_with_null(STDERR_FILENO);
    send_report(k, &report);
    (void)!chdir("/"); /* so that the caller's file system can be unmounted */
    if (report.exit_code == 0) {
        hold_lock(k);
        release_fast_lock(k);
    }
    if (k->lost[0] != '\0')
        keeper_write_lost(k->file, k->lost);
    fl_client_free(k->client); /* releases the lock */
    _exit(k->lost[0] != '\0' ? CLI_EXIT_LOST : 0);
}

/* ---- The command ---- */

static json_t *token_json(uint64_t token)
{
    return token != 0 ? json_integer((json_int_t)token) : NULL;
}

static int print_report(const struct keeper *k, const struct report *report, const int32_t *slots)
{
    const struct keeper_record *record = &report->record;
    bool is_fast = record->token == 0;
    uint64_t token = is_fast ? record->fast_token : record->token;

    if (report->exit_code != 0) {
        int exit_code = cli_request_error(k->common, &report->error);

        return cli_refusal_exit_code(&k->request, &report->error,
                                     exit_code != 0 ? exit_code : report->exit_code);
    }
    if (k->common->json)
        cli_print_json(
            json_pack("{s:s, s:s, s:o*, s:o*, s:I, s:s, s:o*, s:o*}", "name", record->name,
                      "session", record->session, "token", token_json(record->token), "fast_token",
                      token_json(record->fast_token), "keeper", (json_int_t)record->pid, "file",
                      k->path, "slot", cli_slot_json(report->n_slots != 0 ? slots[0] : FL_NO_SLOT),
                      "slots", cli_slots_json(slots, report->n_slots)));
    else
        cli_print_token(is_fast ? "fast token" : "token", token);
    return 0;
}

/* Checks that the open and locked file may be overwritten. Returns the exit code. */
static int take_file(struct keeper *k, bool is_new)
{
    int exit_code;

    if (keeper_is_foreign(k->file))
        return cli_error("the file %s is damaged, or has text that \"fencelock acquire\" did not "
                         "write. --hold-session overwrites and deletes its file, so give it the "
                         "path of a new file, not the file that the lock protects",
                         k->path);
    exit_code =
        cli_check_earlier_lease(k->common, &k->request, k->path, k->file, &k->has_held_lease);
    if (exit_code != 0)
        return exit_code;
    /* A new file has the right mode, unless its file system has neither modes nor owners. */
    if (!is_new && !cli_make_private(k->file))
        return cli_error("other users could read %s and release the lock, and only the file's "
                         "owner can change its mode: give --hold-session the path of a new file",
                         k->path);
    return 0;
}

/* Returns the exit code. */
static int open_file(struct keeper *k)
{
    uint64_t until_ms = fl_boot_ms() + k->common->timeout_ms;

    for (;; close(k->file), usleep(RETRY_MS * 1000)) {
        struct stat status;
        bool is_new = access(k->path, F_OK) != 0, is_locked;

        k->file = open(k->path, O_RDWR | O_APPEND | O_CREAT | O_CLOEXEC, 0600);
        if (k->file < 0)
            return cli_error("%s: %s", k->path, strerror(errno));
        if (fstat(k->file, &status) == 0 && !S_ISREG(status.st_mode))
            return cli_error("cannot record the lock in %s, which is not a regular file: give "
                             "--hold-session the path of a new file",
                             k->path);
        is_locked = keeper_lock(k->file);
        if (!is_locked && errno != EAGAIN && errno != EACCES)
            return cli_error("cannot lock the file %s: %s. Use a file system with file locks",
                             k->path, strerror(errno));
        if (fl_boot_ms() < until_ms && keeper_is_deleted(k->path, k->file))
            continue; /* its last user has just deleted it */
        cli_exit_if_superseded(k->common, &k->request, k->file);
        if (is_locked)
            return take_file(k, is_new);
        if (fl_boot_ms() >= until_ms || !cli_displace_older_request(&k->request, k->file))
            return cli_error("the file %s already stores another lock: release that lock first",
                             k->path);
    }
}

static int start_lease(struct keeper *k)
{
    int exit_code;

    if (k->while_pid != 0 || k->client_options.ttl_ms != 0)
        return cli_usage_error(
            k->common,
            "--lease cannot be combined with --while-pid or --ttl: a lease lasts for a fixed time");
    if (k->request.options.newest_only)
        k->request.arrived_ns = keeper_now_ns();
    exit_code = open_file(k);
    if (exit_code != 0)
        return exit_code;
    name_client(k);
    k->client_options.dispatch = true;
    if (!cli_connect(k->common, &k->client_options))
        return k->common->exit_code;
    return cli_acquire_lease(k->common, &k->request, k->path, k->file, k->has_held_lease);
}

static int await_report(const struct keeper *k, int pipe)
{
    struct report report;
    int32_t *slots = NULL;
    int exit_code;

    if (cli_read_whole(pipe, &report, sizeof report))
        slots = fl_xcalloc(report.n_slots + 1, sizeof *slots);
    if (slots == NULL || !cli_read_whole(pipe, slots, report.n_slots * sizeof *slots)) {
        exit_code = cli_error("the background process ended before it acquired the lock%s",
                              k->request.options.newest_only ? "" : ". Try again");
    } else {
        if (report.error.holder.value != NULL)
            report.error.holder.value = report.holder_value;
        exit_code = print_report(k, &report, slots);
    }
    free(slots);
    return exit_code;
}

static int start_keeper(struct keeper *k)
{
    int pipe_ends[2], exit_code;
    pid_t pid;

    k->process = EXIT_WATCH_NONE;
    if (k->while_pid != 0 && !exit_watch_open(&k->process, k->while_pid))
        return cli_error("--while-pid: %s", strerror(errno));
    exit_code = open_file(k);
    if (exit_code != 0)
        return exit_code;
    if (ftruncate(k->file, 0) < 0) /* `fencelock release` recognizes a wait by its empty file */
        return cli_error("cannot write %s: %s", k->path, strerror(errno));
    if (pipe2(pipe_ends, O_CLOEXEC) < 0)
        return cli_error("cannot start: %s", strerror(errno));
    fl_stderr_flush(); /* so that our warnings precede the keeper's messages */
    pid = fork();
    if (pid == 0) {
        close(pipe_ends[0]);
        k->report = pipe_ends[1];
        run_keeper(k);
    }
    close(pipe_ends[1]);
    return await_report(k, pipe_ends[0]);
}

/* False: the lock may stay held. */
static bool release_own_lock(const struct keeper *k)
{
    struct cli_common common = *k->common;
    bool has_keeper = k->request.options.lease_ms == 0, is_released;
    int unlocked;

    if (keeper_is_deleted(k->path, k->file)) /* the path may already belong to another job */
        return has_keeper;
    unlocked = open(k->path, O_RDONLY | O_CLOEXEC);
    close(k->file);
    common.client = NULL;
    common.json = false;
    /* If the cluster is unreachable, a keeper must at least stop renewing the lock. */
    is_released =
        cli_release_file(&common, k->path) == 0 || (has_keeper && keeper_delete(k->path, unlocked));
    fl_client_free(common.client);
    return is_released;
}

/* A script does not release a lock whose acquire has failed. */
static int release_unreported(const struct keeper *k)
{
    int error = fl_output_flush();

    if (cli_result_signal() == 0)
        cli_error("cannot write the token to standard output: %s. Releasing the lock again",
                  error == EINTR ? "nothing read it within --timeout" : strerror(error));
    if (!release_own_lock(k))
        cli_error("the lock may still be held: run fencelock release %s", k->path);
    if (cli_result_signal() != 0)
        cli_exit_by_signal(cli_result_signal());
    return CLI_EXIT_FAILED;
}

static int acquire(struct cli_common *common, int argc, char **argv)
{
    struct keeper keeper = {.common = common};
    const struct cli_option options[] = {
        {"hold-session", cli_path, &keeper.path},
        {"while-pid", cli_u32, &keeper.while_pid, 1, INT32_MAX},
        {"lease", cli_lease_time, &keeper.request.options.lease_ms},
        CLI_LOCK_OPTIONS(&keeper.request, &keeper.client_options),
        {0}};
    char directory[PATH_MAX], absolute[PATH_MAX];
    int exit_code;

    if (!cli_parse(common, argc, argv, options) ||
        !cli_check_arguments(common, argc, argv, 1, "NAME"))
        return common->exit_code;
    if (keeper.path == NULL)
        return cli_usage_error(
            common,
            "missing --hold-session FILE: name a new file in which to record the lock for "
            "\"fencelock release\". To hold a lock while a command runs, use \"fencelock run\"");
    if (keeper.path[0] != '/') { /* the keeper changes its directory */
        if (getcwd(directory, sizeof directory) == NULL)
            return cli_error("cannot find the current directory: %s", strerror(errno));
        if (snprintf(absolute, sizeof absolute, "%s/%s", directory, keeper.path) >= PATH_MAX)
            return cli_usage_error(common, "path too long: %s", FL_PATH_SHOWN(keeper.path));
        keeper.path = absolute;
    }
    keeper.name = keeper.request.members[0].name = argv[optind];
    cli_warn_about_list(keeper.name);
    cli_warn_about_request(&keeper.request);
    keeper.n_settings = cli_copy_piped_settings(keeper.settings);
    cli_limit_results(common->timeout_ms);
    exit_code = keeper.request.options.lease_ms != 0 ? start_lease(&keeper) : start_keeper(&keeper);
    if (exit_code == 0 && (fl_output_flush() != 0 || cli_result_signal() != 0))
        return release_unreported(&keeper);
    return exit_code;
}

const struct cli_command cli_acquire = {
    .name = "acquire",
    .summary = "acquire a lock and hold it until \"fencelock release\"",
    .help =
        "Usage: fencelock acquire NAME --hold-session FILE [OPTIONS]\n"
        "\n"
        "Acquires the lock NAME, prints its fencing token as \"token N\", and exits. The\n"
        "lock stays held until you run \"fencelock release FILE\". Any host or container\n"
        "that has FILE can release the lock, but a fast lock needs the original FILE, not\n"
        "a copy. Give each job its own FILE, so that one job cannot release another job's\n"
        "lock. FILE must be new, empty, or left by an earlier \"fencelock acquire\".\n"
        "\n"
        "This command cannot stop your work if the lock is lost. To get that protection,\n"
        "run your whole script with \"fencelock run\". Alternatively, acquire the lock with\n"
        "--lease, and run each step with \"fencelock run --under FILE\".\n"
        "\n"
        "By default, a background process keeps renewing the lock. If that process is\n"
        "killed, the lock expires after --ttl. Deleting FILE releases the lock.\n"
        "\n"
        "With --lease TIME, there is no background process. The lock is held until TIME\n"
        "has passed or you release it, even if you delete FILE. To check that you still\n"
        "hold it, run \"fencelock extend FILE\".\n"
        "\n"
        "If a request for a lease gets no answer, the lease may still have been granted.\n"
        "To find out, repeat the command on the same host with the original FILE.\n"
        "\n"
        "With --newest-only, running the command again with the same FILE makes a new\n"
        "request instead of resuming the earlier one. An earlier request that is still\n"
        "waiting is cancelled. If it was granted, the new one waits until its lease ends.\n"
        "\n"
        "To stop waiting for a lease, delete FILE, or send SIGTERM, SIGINT or SIGHUP.\n"
        "After a signal, the command deletes FILE. If the cluster is unreachable, FILE is\n"
        "kept instead, and you should run \"fencelock release FILE\" later.\n"
        "\n"
        "FILE contains these variables, for a shell or for systemd's EnvironmentFile:\n"
        "  FENCELOCK_TOKEN     fencing token\n"
        "  FENCELOCK_NAME      name of the lock\n"
        "  FENCELOCK_SESSION   session ID (without --lease)\n"
        "  FENCELOCK_KEEPER    PID of the background process (without --lease)\n"
        "  FENCELOCK_LOST      added by the background process if the lock is lost\n"
        "  FENCELOCK_LEASE_ID  ID of the lease (with --lease)\n"
        "  FENCELOCK_SLOT      number of your permit, starting at 0 (with --limit)\n"
        "  FENCELOCK_SLOTS     numbers of all your permits, separated by spaces\n"
        "\n"
        "Options:\n"
        "  --hold-session FILE        file in which to record the lock (required)\n"
        "  --lease TIME               hold the lock for a fixed time (1s to 30d), without\n"
        "                             a background process\n"
        "  --quiet                    do not print notices while waiting, or when other\n"
        "                             jobs use a different --limit\n"
        "  --while-pid PID            stop waiting for the lock, or stop renewing it,\n"
        "                             when process PID exits. In a script, pass "
        "$$\n" CLI_LOCK_HELP CLI_COMMON_HELP "\n"
        "Examples:\n"
        "  file=$(mktemp) || exit\n"
        "  fencelock acquire deploy --lease 1h --wait 2h --hold-session \"$file\" || exit\n"
        "  code=0\n"
        "  fencelock run --under \"$file\" -- ./migrate.sh &&\n"
        "      fencelock run --under \"$file\" -- ./deploy.sh || code=$?\n"
        "  fencelock release \"$file\" && exit $code\n"
        "\n"
        "  fencelock acquire deploy/prod --lease 2d --value OPS-412 --hold-session freeze.lock\n"
        "\n"
        "For a systemd service, see \"fencelock run --help\".\n",
    .run = acquire,
    .keeps_locks = true,
};
