/* false_races CALL [racy]: one thread creates a descriptor with CALL, and libuv closes it. Then the
 * main thread accepts a connection, which gets the same number. With "racy", both threads also
 * access the connection's address, which is a true race. */
#define _GNU_SOURCE
#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>
#include <uv.h>

static const char *call;
static int is_racy;
static uv_loop_t loop;
static struct sockaddr address = {.sa_family = AF_UNIX};
/* Its accesses are relaxed, so that ThreadSanitizer sees no order between the threads. */
static atomic_int closed_descriptor;

static int create_descriptor(void)
{
    int ends[2];

    if (strcmp(call, "epoll_create1") == 0)
        return epoll_create1(0);
    if (strcmp(call, "eventfd") == 0)
        return eventfd(0, 0);
    if (strcmp(call, "pipe2") == 0)
        assert(pipe2(ends, 0) == 0);
    else
        assert(strcmp(call, "socketpair") == 0 && socketpair(AF_UNIX, SOCK_STREAM, 0, ends) == 0);
    close(ends[1]);
    return ends[0];
}

static void *create_and_close(void *unused)
{
    int descriptor = create_descriptor();
    uv_fs_t request;

    if (is_racy)
        address.sa_family = AF_UNSPEC;
    assert(uv_fs_close(&loop, &request, descriptor, NULL) == 0);
    atomic_store_explicit(&closed_descriptor, descriptor, memory_order_relaxed);
    return unused;
}

int main(int argc, char **argv)
{
    int listener = socket(AF_UNIX, SOCK_STREAM, 0), client = socket(AF_UNIX, SOCK_STREAM, 0);
    socklen_t size = sizeof address;
    pthread_t thread;
    int descriptor;

    call = argv[1];
    is_racy = argc > 2;
    assert(bind(listener, &address, sizeof address.sa_family) == 0); /* the kernel chooses a name */
    assert(getsockname(listener, &address, &size) == 0 && listen(listener, 1) == 0);
    assert(connect(client, &address, size) == 0 && uv_loop_init(&loop) == 0);
    assert(pthread_create(&thread, NULL, create_and_close, NULL) == 0);
    while ((descriptor = atomic_load_explicit(&closed_descriptor, memory_order_relaxed)) == 0)
        sched_yield();
    assert(accept4(listener, &address, &size, 0) == descriptor);
    return pthread_join(thread, NULL);
}
