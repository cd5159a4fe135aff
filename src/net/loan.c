#include "net/loan.h"

#include <stdlib.h>

#if defined(__linux__) && defined(__GLIBC__)

#include <poll.h>
#include <sched.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/resource.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/process.h"

/* A turn can include a TLS handshake. */
#define STACK_FREE_BYTES ((size_t)256 << 10)
/* Without a limit, the stack of the main thread seems to include the heap. */
#define STACK_BYTES_MAX ((size_t)8 << 20)
/* 1.44.2: uv_backend_timeout() says when a new socket needs a turn. */
#define UV_VERSION_MIN 0x012c02

struct scheduling {
    int policy, nice;
    cpu_set_t cpus;
};

struct fl_loan {
    struct scheduling scheduling; /* of the lender */
    unsigned generation;
    atomic_bool is_wanted;
    atomic_bool has_borrower; /* so only two threads use the mutex */
    sigset_t signals;         /* that the borrower had blocked */
    int recall_fd;            /* wakes the borrower */

    pthread_mutex_t owner; /* of all that follows */
    struct fl_loop *loop;
    enum { NOT_OFFERED, OFFERED, LENT } state;
    int sleep_fd;      /* epoll: `alarm_fd`, and libuv's descriptor unless the loop is lent */
    int alarm_fd;      /* a timerfd, so that the borrower can shorten the lender's sleep */
    uint64_t alarm_ms; /* by uv_now(); UINT64_MAX: not set */
};

/* ---- Which threads suit ---- */

static struct scheduling own_scheduling(void)
{
    struct scheduling own = {.policy = sched_getscheduler(0), .nice = getpriority(PRIO_PROCESS, 0)};

    if (sched_getaffinity(0, sizeof own.cpus, &own.cpus) < 0)
        own.policy = -1;
    return own;
}

/* Any other thread could starve while it has the loop. */
static bool is_scheduled_as_lender(const struct fl_loan *loan)
{
    const struct scheduling own = own_scheduling(), *lender = &loan->scheduling;

    return own.policy == SCHED_OTHER && lender->policy == SCHED_OTHER && own.nice == lender->nice &&
           CPU_EQUAL(&own.cpus, &lender->cpus);
}

/* False also on a stack that is not the thread's own, such as a coroutine's. */
static bool has_free_stack(void)
{
    static _Thread_local uintptr_t bottom, top;
    uintptr_t here = (uintptr_t)__builtin_frame_address(0);
    pthread_attr_t attributes;
    void *address = NULL;
    size_t size = 0;

    if (top == 0) {
        if (pthread_getattr_np(pthread_self(), &attributes) == 0) {
            pthread_attr_getstack(&attributes, &address, &size);
            pthread_attr_destroy(&attributes);
        }
        top = (uintptr_t)address + size + 1;
        bottom = top - (size < STACK_BYTES_MAX ? size : STACK_BYTES_MAX);
    }
    return here > bottom + STACK_FREE_BYTES && here < top;
}

/* ---- For the thread that has the mutex ---- */

static int loop_fd(const struct fl_loan *loan)
{
    return uv_backend_fd(fl_loop_uv(loan->loop));
}

static bool watch(const struct fl_loan *loan, int operation, int fd, uint32_t events)
{
    struct epoll_event event = {.events = events, .data.fd = fd};

    return epoll_ctl(loan->sleep_fd, operation, fd, &event) == 0;
}

static void set_lent(struct fl_loan *loan, bool is_lent)
{
    loan->state = is_lent ? LENT : OFFERED;
    FL_REQUIRE(watch(loan, EPOLL_CTL_MOD, loop_fd(loan), is_lent ? 0 : EPOLLIN));
}

/* Negative: never. An early alarm is harmless, so most calls need no system call. */
static void wake_lender_within(struct fl_loan *loan, int ms)
{
    const struct itimerspec after = {.it_value = {ms / 1000, ms % 1000 * 1000000L + 1}};
    uint64_t at_ms = uv_now(fl_loop_uv(loan->loop)) + (uint64_t)ms;

    if (ms < 0 || at_ms >= loan->alarm_ms)
        return;
    loan->alarm_ms = at_ms;
    FL_REQUIRE(timerfd_settime(loan->alarm_fd, 0, &after, NULL) == 0);
}

/* ---- The lender ---- */

static void close_fd(int *fd)
{
    if (*fd >= 0)
        close(*fd);
    *fd = -1;
}

static bool open_fds(struct fl_loan *loan)
{
    fl_open_standard_descriptors();
    loan->sleep_fd = epoll_create1(EPOLL_CLOEXEC);
    loan->alarm_fd = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK);
    loan->recall_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    return loan->recall_fd >= 0 && watch(loan, EPOLL_CTL_ADD, loop_fd(loan), EPOLLIN) &&
           watch(loan, EPOLL_CTL_ADD, loan->alarm_fd, EPOLLIN | EPOLLET);
}

static void sleep_and_lend(struct fl_loan *loan, int sleep_ms)
{
    struct epoll_event events[2];
    int n;

    wake_lender_within(loan, sleep_ms);
    loan->state = OFFERED;
    pthread_mutex_unlock(&loan->owner);
    n = epoll_wait(loan->sleep_fd, events, 2, -1);
    pthread_mutex_lock(&loan->owner);
    for (int i = 0; i < n; i++) {
        if (events[i].data.fd == loan->alarm_fd)
            loan->alarm_ms = UINT64_MAX;
    }
    if (loan->state == LENT) {
        set_lent(loan, false);
        FL_REQUIRE(eventfd_write(loan->recall_fd, 1) == 0);
    }
    loan->state = NOT_OFFERED;
}

static void run_lending(struct fl_loan *loan)
{
    do {
        int sleep_ms = fl_loop_prepare_sleep(loan->loop);

        if (sleep_ms != 0)
            sleep_and_lend(loan, sleep_ms);
    } while (fl_loop_run_turn(loan->loop, UV_RUN_NOWAIT));
}

void fl_loan_run(struct fl_loan *loan)
{
    pthread_mutex_lock(&loan->owner);
    while (!atomic_load(&loan->is_wanted) && fl_loop_run_turn(loan->loop, UV_RUN_ONCE))
        continue;
    if (atomic_load(&loan->is_wanted) && uv_version() >= UV_VERSION_MIN && open_fds(loan))
        run_lending(loan);
    close_fd(&loan->sleep_fd);
    close_fd(&loan->alarm_fd);
    if (!atomic_exchange(&loan->has_borrower, true)) /* else it may still sleep on that one */
        close_fd(&loan->recall_fd);
    while (fl_loop_run_turn(loan->loop, UV_RUN_ONCE)) /* without descriptors */
        continue;
    pthread_mutex_unlock(&loan->owner);
}

/* ---- The borrower ---- */

/* False if the lender is awake: a busy one would make the borrower wait without end. Also
 * false in a child: a signal handler can fork during a call. */
static bool lock_in_state(struct fl_loan *loan, unsigned state)
{
    if (loan->generation != fl_process_generation() || pthread_mutex_trylock(&loan->owner) != 0)
        return false;
    if (loan->state == state)
        return true;
    pthread_mutex_unlock(&loan->owner);
    return false;
}

static void leave(struct fl_loan *loan)
{
    const sigset_t signals = loan->signals;

    atomic_store(&loan->has_borrower, false);
    pthread_sigmask(SIG_SETMASK, &signals, NULL);
}

bool fl_loan_borrow(struct fl_loan *loan)
{
    if (!has_free_stack() || !is_scheduled_as_lender(loan) ||
        atomic_exchange(&loan->has_borrower, true))
        return false;
    atomic_store(&loan->is_wanted, true);
    fl_block_signals(&loan->signals);
    /* A thread that blocks SIGPIPE may have one of its own, which must not be discarded. */
    if (sigismember(&loan->signals, SIGPIPE) || !lock_in_state(loan, OFFERED)) {
        leave(loan);
        return false;
    }
    fl_loop_end_sleep(loan->loop);
    set_lent(loan, true);
    return true;
}

/* libuv writes without MSG_NOSIGNAL. The kernel names the writer's process as the sender. */
static void discard_own_sigpipe(void)
{
    static const struct timespec at_once;
    sigset_t only;
    siginfo_t info;

    sigemptyset(&only);
    sigaddset(&only, SIGPIPE);
    if (sigtimedwait(&only, &info, &at_once) == SIGPIPE && info.si_pid != getpid())
        raise(SIGPIPE);
}

/* Runs what is queued. False: there is no reason to sleep on. */
static bool prepare_wait(struct fl_loan *loan, sem_t *answered)
{
    int sleep_ms = fl_loop_prepare_sleep(loan->loop), n_answers = 0;

    sem_getvalue(answered, &n_answers);
    wake_lender_within(loan, sleep_ms);
    if (n_answers != 0 || sleep_ms == 0)
        return false;
    wake_lender_within(loan, FL_LOAN_MS);
    return true;
}

/* Signal handlers run only here. Returns as ppoll() does. */
static int sleep_without_loop(struct fl_loan *loan)
{
    struct pollfd fds[2] = {{loop_fd(loan), POLLIN, 0}, {loan->recall_fd, POLLIN, 0}};
    sigset_t signals = loan->signals;
    eventfd_t count;
    int n_ready;

    sigaddset(&signals, SIGPIPE);
    pthread_mutex_unlock(&loan->owner);
    n_ready = ppoll(fds, 2, NULL, &signals);
    if (n_ready > 0 && fds[1].revents != 0)
        (void)eventfd_read(loan->recall_fd, &count);
    return n_ready;
}

/* False: the loop is no longer this thread's. */
static bool run_until(struct fl_loan *loan, sem_t *answered)
{
    while (prepare_wait(loan, answered)) {
        int n_ready = sleep_without_loop(loan);

        if (!lock_in_state(loan, LENT))
            return false;
        if (n_ready < 0)
            break;
        (void)fl_loop_run_turn(loan->loop, UV_RUN_NOWAIT);
    }
    return true;
}

void fl_loan_return(struct fl_loan *loan, sem_t *answered)
{
    if (run_until(loan, answered)) {
        set_lent(loan, false);
        pthread_mutex_unlock(&loan->owner);
    }
    discard_own_sigpipe();
    leave(loan);
}

/* ---- Life ---- */

struct fl_loan *fl_loan_new(struct fl_loop *loop)
{
    struct fl_loan *loan = calloc(1, sizeof *loan);

    if (loan == NULL)
        return NULL;
    loan->scheduling = own_scheduling();
    loan->generation = fl_process_generation();
    loan->loop = loop;
    loan->recall_fd = loan->sleep_fd = loan->alarm_fd = -1;
    loan->alarm_ms = UINT64_MAX;
    pthread_mutex_init(&loan->owner, NULL);
    return loan;
}

void fl_loan_free(struct fl_loan *loan)
{
    FL_NOT_CANCELLED;

    if (loan == NULL)
        return;
    close_fd(&loan->recall_fd);
    pthread_mutex_destroy(&loan->owner);
    free(loan);
}

#else

struct fl_loan {
    struct fl_loop *loop;
};

struct fl_loan *fl_loan_new(struct fl_loop *loop)
{
    struct fl_loan *loan = malloc(sizeof *loan);

    if (loan != NULL)
        loan->loop = loop;
    return loan;
}

void fl_loan_free(struct fl_loan *loan)
{
    free(loan);
}

void fl_loan_run(struct fl_loan *loan)
{
    fl_loop_run(loan->loop);
}

bool fl_loan_borrow(struct fl_loan *loan)
{
    (void)loan;
    return false;
}

void fl_loan_return(struct fl_loan *loan, sem_t *answered)
{
    (void)loan, (void)answered;
}

#endif
