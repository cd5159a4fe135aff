/* Clients that wait for one name. Each is a process with its own session: in etcd, the threads of
 * one lease would all hold the lock at once. */
#include <inttypes.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/clock.h"
#include "recipe.h"

#define HOLD_US 100

/* In shared memory. The lock under test protects the results. */
struct queue {
    pthread_barrier_t connected;
    _Atomic uint64_t stop_us;
    _Atomic pid_t holder;
    uint64_t hand_overs, longest_wait_us;
};

static void take_turn(const struct recipe *recipe, void *handle, struct queue *queue)
{
    uint64_t asked_us = fl_monotonic_us(), now_us;
    pid_t self = getpid();

    acquire_or_exit(handle, "queue");
    now_us = fl_monotonic_us();
    if (atomic_exchange(&queue->holder, self) != self && now_us < queue->stop_us)
        queue->hand_overs++;
    if (now_us - asked_us > queue->longest_wait_us)
        queue->longest_wait_us = now_us - asked_us;
    usleep(HOLD_US);
    FL_REQUIRE(queue->holder == self);
    recipe->release(handle, "queue");
}

static void run_client(const struct recipe *recipe, struct queue *queue, uint64_t duration_ms)
{
    void *handle = recipe->open();
    char own_name[32];

    snprintf(own_name, sizeof own_name, "client-%d", (int)getpid());
    acquire_or_exit(handle, own_name);
    recipe->release(handle, own_name);
    pthread_barrier_wait(&queue->connected);
    atomic_compare_exchange_strong(&queue->stop_us, &(uint64_t){0},
                                   fl_monotonic_us() + duration_ms * 1000);
    while (fl_monotonic_us() < queue->stop_us)
        take_turn(recipe, handle, queue);
}

int measure_queue(const struct recipe *recipe, const char *servers, uint32_t ttl_ms,
                  unsigned n_clients, uint64_t duration_ms)
{
    struct queue *queue =
        mmap(NULL, sizeof *queue, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    pthread_barrierattr_t shared;
    int status;

    FL_REQUIRE(queue != MAP_FAILED);
    pthread_barrierattr_init(&shared);
    pthread_barrierattr_setpshared(&shared, PTHREAD_PROCESS_SHARED);
    FL_REQUIRE(pthread_barrier_init(&queue->connected, &shared, n_clients) == 0);
    for (unsigned i = 0; i < n_clients; i++) {
        pid_t child = fork();

        FL_REQUIRE(child >= 0);
        if (child == 0) {
            prctl(PR_SET_PDEATHSIG, SIGKILL);
            recipe->setup(servers, ttl_ms);
            run_client(recipe, queue, duration_ms);
            _exit(EXIT_SUCCESS);
        }
    }
    while (wait(&status) > 0)
        if (status != 0)
            return EXIT_FAILURE;
    printf("%" PRIu64 " %" PRIu64 "\n", queue->hand_overs, queue->longest_wait_us);
    return EXIT_SUCCESS;
}
