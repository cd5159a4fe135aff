#include "cli/run/descendants.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "cli/run/pipes.h"

#define DEPTH_MAX 64
/* PID_MAX_LIMIT of Linux. */
#define PIDS_MAX (4 * 1024 * 1024)
/* More processes than can be signalled in a usual grace period. Any others get only SIGKILL. */
#define NOTED_MAX (256 * 1024)
/* Not 0, which getpgid() returns for a group whose leader is outside our PID namespace. */
#define NO_GROUP (-2)
/* The time limit of one call: processes may end as fast as they are reaped. */
#define REAP_MS 20
/* Only a tree that keeps growing takes this long to walk, even with a tenth of a core. */
#define LAST_WALK_MS 60000
/* We learn of a signal to the group later than the group does, but rarely by more than this. */
#define GROUP_SIGNAL_LAG_MS 1000
/* SIGKILL waits while the pipes of this many processes are looked up. */
#define PIPE_READERS_MAX 256

/* ---- The end ---- */

bool descendants_have_ended(struct descendants *d)
{
    uint64_t until_ms = fl_boot_ms() + REAP_MS;
    int status;
    pid_t pid;

    while ((pid = waitpid(-1, &status, WNOHANG | __WALL)) > 0) {
        if (pid == d->command)
            d->status = status;
        if (fl_boot_ms() >= until_ms) {
            raise(SIGCHLD);
            break;
        }
    }
    if (pid >= 0 || errno != ECHILD)
        return false;
    if (d->cgroup[0] != '\0')
        rmdir(d->cgroup); /* not earlier: a killed process may need some time to exit */
    d->cgroup[0] = '\0';
    return true;
}

/* ---- Walking the tree ---- */

/* The processes that get a signal. */
struct roster {
    size_t n;
    uint64_t noted_ms;          /* by descendants_note() */
    pid_t pids[NOTED_MAX];      /* each after its parent */
    uint8_t bits[PIDS_MAX / 8]; /* one for each PID */
};

struct walk {
    bool (*visit)(struct walk *walk, pid_t parent, pid_t child); /* false: skip its descendants */
    uint64_t until_ms; /* the tree may grow during the walk */
    struct descendants *descendants;
    struct roster *roster;
    int signal; /* for each process that it notes; 0: none */
    char *text;
    size_t size;
    size_t n_visited;
};

static void walk_below(struct walk *walk, pid_t parent, int depth);

/* The kernel keeps one list of children for each thread. */
static void walk_thread(struct walk *walk, pid_t parent, const char *thread, int depth)
{
    char path[64];
    FILE *children;
    int child;

    snprintf(path, sizeof path, "/proc/%d/task/%.20s/children", (int)parent, thread);
    children = fopen(path, "re");
    if (children == NULL)
        return;
    while (fl_boot_ms() < walk->until_ms && fscanf(children, "%d", &child) == 1)
        if (walk->visit(walk, parent, child) && depth > 1)
            walk_below(walk, child, depth - 1);
    fclose(children);
}

/* `depth` 1: only the children. */
static void walk_below(struct walk *walk, pid_t parent, int depth)
{
    char path[32];
    struct dirent *thread;
    DIR *threads;

    snprintf(path, sizeof path, "/proc/%d/task", (int)parent);
    threads = opendir(path);
    while (threads != NULL && (thread = readdir(threads)) != NULL)
        if (thread->d_name[0] != '.')
            walk_thread(walk, parent, thread->d_name, depth);
    if (threads != NULL)
        closedir(threads);
}

bool descendants_can_be_listed(void)
{
    char path[64];

    snprintf(path, sizeof path, "/proc/self/task/%d/children", (int)getpid());
    return access(path, R_OK) == 0;
}

struct process {
    pid_t parent; /* -1: the process is gone */
    uint64_t started_ms;
};

static struct process process_of(pid_t pid)
{
    char path[32], line[512] = "", *name_end;
    unsigned long long ticks = 0;
    int parent = -1;
    FILE *file;

    snprintf(path, sizeof path, "/proc/%d/stat", (int)pid);
    file = fopen(path, "re");
    if (file == NULL)
        return (struct process){.parent = -1};
    /* Not fgets(): the name of a process may contain a line break. */
    if (fread(line, 1, sizeof line - 1, file) > 0 && (name_end = strrchr(line, ')')) != NULL)
        sscanf(name_end + 1,
               " %*c %d %*s %*s %*s %*s %*s %*s %*s %*s %*s %*s %*s %*s %*s %*s %*s "
               "%*s %*s %llu",
               &parent, &ticks); /* the fields 4 and 22 */
    fclose(file);
    return (struct process){parent, ticks * 1000 / (uint64_t)sysconf(_SC_CLK_TCK)};
}

static pid_t parent_of(pid_t pid)
{
    return process_of(pid).parent;
}

bool descendants_include(pid_t pid)
{
    for (int depth = 0; depth < DEPTH_MAX && pid > 0; depth++) {
        pid = parent_of(pid);
        if (pid == getpid())
            return true;
    }
    return false;
}

/* ---- Processes that refuse signals ---- */

/* Our own folder in the cgroup v2 hierarchy. */
static bool find_cgroup(char *out, size_t size)
{
    char line[1024], root[256], mount[256], own[256] = "";
    FILE *file = fopen("/proc/self/cgroup", "re");
    bool is_found = false;

    while (file != NULL && own[0] == '\0' && fgets(line, sizeof line, file) != NULL)
        sscanf(line, "0::%255s", own);
    if (file != NULL)
        fclose(file);
    file = fopen("/proc/self/mountinfo", "re");
    while (file != NULL && !is_found && fgets(line, sizeof line, file) != NULL) {
        if (strstr(line, " - cgroup2 ") == NULL ||
            sscanf(line, "%*s %*s %*s %255s %255s", root, mount) != 2)
            continue;
        if (strcmp(root, "/") == 0)
            root[0] = '\0';
        is_found = own[0] == '/' && strncmp(own, root, strlen(root)) == 0;
        snprintf(out, size, "%s%s", mount, own + (is_found ? strlen(root) : 0));
    }
    if (file != NULL)
        fclose(file);
    return is_found;
}

static bool write_file(const char *folder, const char *name, const char *text)
{
    char path[640];
    bool is_written;
    int fd;

    snprintf(path, sizeof path, "%s/%s", folder, name);
    fd = open(path, O_WRONLY | O_CLOEXEC);
    if (fd < 0)
        return false;
    is_written = write(fd, text, strlen(text)) > 0;
    close(fd);
    return is_written;
}

/* The owner of a cgroup may move and kill all its processes, also those of other users. A user owns
 * the cgroup of `systemd-run --user --scope` and of most desktop terminals. Elsewhere mkdir()
 * fails. */
static bool kill_by_cgroup(struct descendants *d, pid_t pid)
{
    char parent[520], number[16];

    if (d->cgroup[0] == '\0') {
        if (!find_cgroup(parent, sizeof parent))
            return false;
        snprintf(d->cgroup, sizeof d->cgroup, "%s/fencelock-%d", parent, (int)getpid());
        if (mkdir(d->cgroup, 0755) < 0 && errno != EEXIST) {
            d->cgroup[0] = '\0';
            return false;
        }
    }
    snprintf(number, sizeof number, "%d", (int)pid);
    return write_file(d->cgroup, "cgroup.procs", number) &&
           write_file(d->cgroup, "cgroup.kill", "1");
}

/* ---- Signals ---- */

static bool is_noted(const struct roster *roster, pid_t pid)
{
    return pid > 0 && (roster->bits[pid % PIDS_MAX / 8] >> pid % 8 & 1) != 0;
}

/* A PID can be reused. A pidfd that was opened before the parent was checked belongs to the right
 * process. The parent must be `parent` or in `roster` (NULL: none), which allows for a process that
 * was adopted when its parent died of the same signal.
 * Returns 0 or an errno value; ESRCH too if the process has any other parent. */
static int send_signal(pid_t parent, const struct roster *roster, pid_t child, int signal)
{
    int fd = (int)syscall(SYS_pidfd_open, child, 0); /* a sandbox may forbid pidfds */
    pid_t found = parent_of(child);
    int error = 0;

    if (found != parent && (roster == NULL || !is_noted(roster, found)))
        error = ESRCH;
    else if ((fd >= 0 ? syscall(SYS_pidfd_send_signal, fd, signal, NULL, 0) : kill(child, signal)) <
             0)
        error = errno;
    if (fd >= 0)
        close(fd);
    return error;
}

/* Our own child needs no check in /proc, where the option hidepid may hide it. */
static void signal_noted(const struct roster *roster, pid_t pid, int signal)
{
    siginfo_t info;

    if (waitid(P_PID, (id_t)pid, &info, WEXITED | WNOHANG | WNOWAIT) == 0)
        kill(pid, signal);
    else
        send_signal(getpid(), roster, pid, signal);
}

static bool visit_to_note(struct walk *walk, pid_t parent, pid_t child)
{
    struct roster *roster = walk->roster;

    (void)parent;
    if (is_noted(roster, child) || roster->n == NOTED_MAX)
        return false;
    roster->bits[child % PIDS_MAX / 8] |= (uint8_t)(1u << child % 8);
    roster->pids[roster->n++] = child;
    if (walk->signal != 0)
        signal_noted(roster, child, walk->signal);
    return true;
}

/* The processes of the last signal. Static, because a stop must not depend on an allocation. */
static struct roster signalled;

static void forget_signalled(void)
{
    signalled.n = 0;
    memset(signalled.bits, 0, sizeof signalled.bits);
}

/* The youngest first, as in a signal to a process group. A shell starts a pipeline from the left,
 * so this order protects the consumers whose input cannot be held (pipes.h). */
static void note_children(struct walk *walk, pid_t parent)
{
    struct roster *roster = walk->roster;
    size_t first = roster->n;

    walk_below(walk, parent, 1);
    for (size_t end = roster->n; first + 1 < end; first++, end--) {
        pid_t oldest = roster->pids[first];

        roster->pids[first] = roster->pids[end - 1];
        roster->pids[end - 1] = oldest;
    }
}

/* Notes our own children that are not noted yet, and their descendants, level by level. The second
 * round finds processes that became our own children because their parent exited during the first.
 * SIGKILL makes more parents exit, so its rounds go on until one finds no new process. */
static void note_new_trees(int signal, uint64_t until_ms)
{
    struct walk walk = {
        .visit = visit_to_note, .until_ms = until_ms, .roster = &signalled, .signal = signal};
    size_t next = signalled.n, n_before = 0;

    for (int round = 0; round < 2 || (signal == SIGKILL && signalled.n > n_before); round++) {
        n_before = signalled.n;
        note_children(&walk, getpid());
        while (next < signalled.n && fl_boot_ms() < until_ms)
            note_children(&walk, signalled.pids[next++]);
    }
}

/* The time limit for a step that must leave time for the signals. */
static uint64_t halfway_ms(uint64_t until_ms)
{
    uint64_t now_ms = fl_boot_ms();

    return now_ms < until_ms ? now_ms + (until_ms - now_ms) / 2 : until_ms;
}

/* Signals the noted processes that are not in `spared_group`, beginning at the index `first`. */
static void signal_roster(size_t first, pid_t spared_group, int signal, uint64_t until_ms)
{
    uint64_t hold_until_ms = signal != SIGCONT ? halfway_ms(until_ms) : 0;

    for (size_t i = first; i < signalled.n && fl_boot_ms() < hold_until_ms; i++)
        pipes_hold_input(signalled.pids[i]);
    for (size_t i = first; i < signalled.n && fl_boot_ms() < until_ms; i++)
        if (spared_group == NO_GROUP || getpgid(signalled.pids[i]) != spared_group)
            signal_noted(&signalled, signalled.pids[i], signal);
    pipes_release();
}

/* Notes all processes before the first one gets the signal. Otherwise a clean-up command that a
 * signal handler has just started would get the signal too. Parents come first, or a shell would
 * see its step end, and start the next one. Each process gets the signal once, because many
 * programs take a second SIGTERM as an order to skip their clean-up.
 *
 * The tree can grow between the note and the signal. SIGSTOP would prevent that, but others see it:
 * su(1) then suspends itself, and the kernel may send SIGHUP to the process group. */
void descendants_signal_orphans(int signal, uint64_t until_ms)
{
    size_t first = signalled.n;

    if (fl_boot_ms() >= until_ms)
        return;
    note_new_trees(0, halfway_ms(until_ms));
    signal_roster(first, NO_GROUP, signal, until_ms);
}

void descendants_signal(int signal, uint64_t until_ms)
{
    forget_signalled();
    descendants_signal_orphans(signal, until_ms); /* each of our children is new now */
}

void descendants_note(uint64_t until_ms)
{
    forget_signalled();
    signalled.noted_ms = fl_boot_ms();
    note_new_trees(0, halfway_ms(until_ms));
}

/* A young member of the group may have been started by a handler, after the signal. So it counts as
 * new, and descendants_signal_orphans() reaches it. */
void descendants_signal_outside(pid_t group, int signal, uint64_t until_ms)
{
    signal_roster(0, group, signal, until_ms);
    for (size_t i = 0; i < signalled.n && fl_boot_ms() < until_ms; i++) {
        pid_t pid = signalled.pids[i];

        if (getpgid(pid) == group &&
            process_of(pid).started_ms + GROUP_SIGNAL_LAG_MS > signalled.noted_ms)
            signalled.bits[pid % PIDS_MAX / 8] &= (uint8_t)~(1u << pid % 8);
    }
}

static bool visit_to_hold(struct walk *walk, pid_t parent, pid_t child)
{
    (void)parent;
    pipes_hold_input(child);
    if (++walk->n_visited == PIPE_READERS_MAX)
        walk->until_ms = 0;
    return walk->until_ms != 0;
}

void descendants_prepare_kill(uint32_t ttl_ms)
{
    struct walk walk = {.visit = visit_to_hold, .until_ms = fl_boot_ms() + ttl_ms / 100};

    walk_below(&walk, getpid(), DEPTH_MAX);
}

/* The PID of our own child is not reused before we reap it. */
static int kill_child(pid_t parent, pid_t child)
{
    if (parent == getpid())
        return kill(child, SIGKILL) == 0 ? 0 : errno;
    return send_signal(parent, NULL, child, SIGKILL);
}

/* A child whose parent has just died gets no signal in this turn. Its descendants must wait too, or
 * a shell would see its step end, and start the next one. */
static bool visit_to_kill(struct walk *walk, pid_t parent, pid_t child)
{
    int error = kill_child(parent, child);

    if (error == EPERM && !kill_by_cgroup(walk->descendants, child))
        walk->descendants->is_kill_denied = true;
    return error != ESRCH;
}

/* Kills only children, in a tight loop: grandchildren then become children of this process. This
 * also catches processes that fork and exit faster than a walk of the tree. Every 16th turn kills
 * the whole tree, for processes below one that cannot be killed. */
bool descendants_kill(struct descendants *d, uint64_t for_ms)
{
    struct walk walk = {
        .visit = visit_to_kill, .until_ms = fl_boot_ms() + for_ms, .descendants = d};

    for (int turn = 1; !descendants_have_ended(d); turn++) {
        if (fl_boot_ms() >= walk.until_ms)
            return false;
        walk_below(&walk, getpid(), turn % 16 == 0 ? DEPTH_MAX : 1);
        if (turn % 16 == 0)
            usleep(200);
    }
    return true;
}

/* Each process is killed before its children are listed, so it cannot start another one. */
void descendants_kill_each(uint64_t until_ms)
{
    forget_signalled();
    note_new_trees(SIGKILL, until_ms);
    pipes_release(); /* a consumer that cannot be killed may still end by itself */
}

void descendants_give_up(void)
{
    descendants_kill_each(fl_boot_ms() + LAST_WALK_MS);
}

/* ---- Listing ---- */

static bool visit_to_list(struct walk *walk, pid_t parent, pid_t child)
{
    size_t used = strlen(walk->text);
    char path[32], name[32] = "";
    FILE *file;

    (void)parent;
    if (used + 64 > walk->size) {
        snprintf(walk->text + used, walk->size - used, ", ...");
        walk->until_ms = 0;
        return false;
    }
    snprintf(path, sizeof path, "/proc/%d/comm", (int)child);
    file = fopen(path, "re");
    if (file == NULL)
        return true;
    if (fgets(name, sizeof name, file) != NULL)
        name[strcspn(name, "\n")] = '\0';
    fclose(file);
    for (char *c = name; *c != '\0'; c++)
        if (!isprint((unsigned char)*c))
            *c = '?'; /* for a terminal */
    snprintf(walk->text + used, walk->size - used, "%s%s (%d)", used > 0 ? ", " : "", name,
             (int)child);
    return true;
}

const char *descendants_list(char *out, size_t size)
{
    struct walk walk = {.visit = visit_to_list, .until_ms = UINT64_MAX, .text = out, .size = size};

    out[0] = '\0';
    walk_below(&walk, getpid(), DEPTH_MAX);
    return out;
}
