#include "net/lookup.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/error.h"
#include "base/process.h"

/* Limits the cache, for applications that connect to many names. */
#define NAMES_MAX 256

struct name {
    struct fl_list link; /* in `names` */
    char host[FL_ADDRESS_HOST_SIZE], port[8];
    struct fl_addresses *addresses; /* a reference; the last result; NULL: none */
    int error;                      /* of the last lookup */
    bool is_resolving;              /* a lookup is in progress */
    struct fl_list lookups;
};

struct fl_lookup {
    struct fl_wake wake;
    struct fl_list link; /* in its name's `lookups` */
    struct name *name;
    void (*done)(void *ctx);
    void *ctx;
};

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER; /* for the following variables */
static struct fl_list names = {&names, &names};
static unsigned n_names;

void fl_addresses_unref(struct fl_addresses *addresses)
{
    if (addresses == NULL || atomic_fetch_sub(&addresses->refs, 1) > 1)
        return;
    freeaddrinfo(addresses->first);
    free(addresses);
}

static bool has_all(const struct fl_addresses *addresses, const struct fl_addresses *wanted)
{
    for (const struct addrinfo *w = wanted->first; w != NULL; w = w->ai_next) {
        const struct addrinfo *a = addresses->first;

        while (a != NULL && (a->ai_addrlen != w->ai_addrlen ||
                             memcmp(a->ai_addr, w->ai_addr, w->ai_addrlen) != 0))
            a = a->ai_next;
        if (a == NULL)
            return false;
    }
    return true;
}

static bool are_same(const struct fl_addresses *a, const struct fl_addresses *b)
{
    return a != NULL && b != NULL && has_all(a, b) && has_all(b, a);
}

/* --- The cache: the mutex is locked --- */

/* Takes ownership of `addresses`. Keeps the old ones if the name servers are down. */
static void finish_resolving(struct name *name, struct fl_addresses *addresses, int error)
{
    /* Name servers shuffle their answers, but callers try the addresses in turn. */
    if (are_same(addresses, name->addresses)) {
        fl_addresses_unref(addresses);
    } else if (error == 0 || error == EAI_NONAME || error == EAI_NODATA) {
        fl_addresses_unref(name->addresses);
        name->addresses = addresses;
    }
    name->error = error;
    name->is_resolving = false;
    FL_LIST_EACH(link, &name->lookups)
    {
        fl_wake_send(&FL_CONTAINER_OF(link, struct fl_lookup, link)->wake);
    }
}

static void *resolve(void *arg)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_family = AF_UNSPEC};
    struct name *name = arg; /* not freed during a lookup */
    struct fl_addresses *addresses = calloc(1, sizeof *addresses);
    int error = EAI_MEMORY;

    if (addresses != NULL)
        error = getaddrinfo(name->host, name->port, &hints, &addresses->first);
    if (error == 0) {
        atomic_init(&addresses->refs, 1);
    } else {
        free(addresses);
        addresses = NULL;
    }
    pthread_mutex_lock(&mutex);
    finish_resolving(name, addresses, error);
    pthread_mutex_unlock(&mutex);
    return NULL;
}

static void start_resolving(struct name *name)
{
    pthread_t thread;

    name->is_resolving = true;
    if (fl_thread_start(&thread, resolve, name) == FL_OK)
        pthread_detach(thread);
    else
        finish_resolving(name, NULL, EAI_MEMORY);
}

/* Evicts the oldest unused name. */
static void evict_name(void)
{
    FL_LIST_EACH(link, &names)
    {
        struct name *name = FL_CONTAINER_OF(link, struct name, link);

        if (name->is_resolving || !fl_list_is_empty(&name->lookups))
            continue;
        fl_list_remove(link);
        n_names--;
        fl_addresses_unref(name->addresses);
        free(name);
        return;
    }
}

/* NULL: out of memory. */
static struct name *name_of(const struct fl_address *address)
{
    struct name *name;
    char port[8];

    snprintf(port, sizeof port, "%u", address->port);
    FL_LIST_EACH(link, &names)
    {
        name = FL_CONTAINER_OF(link, struct name, link);
        if (strcmp(name->host, address->host) == 0 && strcmp(name->port, port) == 0)
            return name;
    }
    name = calloc(1, sizeof *name);
    if (name == NULL)
        return NULL;
    if (n_names >= NAMES_MAX)
        evict_name();
    memcpy(name->host, address->host, sizeof name->host);
    memcpy(name->port, port, sizeof port);
    fl_list_init(&name->lookups);
    fl_list_append(&names, &name->link);
    n_names++;
    return name;
}

/* --- fork(): the child has only the calling thread, and runs no event loop --- */

static void before_fork(void)
{
    pthread_mutex_lock(&mutex);
}

static void after_fork(void)
{
    pthread_mutex_unlock(&mutex);
}

static void begin_child(void)
{
    FL_LIST_EACH(link, &names)
    {
        struct name *name = FL_CONTAINER_OF(link, struct name, link);

        name->is_resolving = false;
        while (!fl_list_is_empty(&name->lookups))
            fl_list_remove(name->lookups.next);
    }
    after_fork();
}

__attribute__((constructor)) static void watch_forks(void)
{
    pthread_atfork(before_fork, after_fork, begin_child);
}

/* --- Lookups --- */

static void on_answer(struct fl_wake *wake)
{
    struct fl_lookup *lookup = FL_CONTAINER_OF(wake, struct fl_lookup, wake);

    lookup->done(lookup->ctx);
}

struct fl_lookup *fl_lookup_begin(struct fl_loop *loop, const struct fl_address *address,
                                  void (*done)(void *ctx), void *ctx)
{
    struct fl_lookup *lookup = calloc(1, sizeof *lookup);

    if (lookup == NULL)
        return NULL;
    lookup->done = done;
    lookup->ctx = ctx;
    pthread_mutex_lock(&mutex);
    lookup->name = name_of(address);
    if (lookup->name != NULL) {
        fl_wake_open(loop, &lookup->wake, on_answer);
        fl_list_append(&lookup->name->lookups, &lookup->link);
        if (!lookup->name->is_resolving)
            start_resolving(lookup->name);
    }
    pthread_mutex_unlock(&mutex);
    if (lookup->name != NULL)
        return lookup;
    free(lookup);
    return NULL;
}

void fl_lookup_prepare(const char *endpoint)
{
    struct fl_address address;
    struct sockaddr_storage numeric;
    struct name *name;

    if (fl_address_parse(endpoint, &address) < 0 || address.host[0] == '\0' ||
        fl_address_numeric(&address, &numeric) == FL_OK)
        return;
    pthread_mutex_lock(&mutex);
    name = name_of(&address);
    if (name != NULL && name->addresses == NULL && name->error == 0 && !name->is_resolving)
        start_resolving(name);
    pthread_mutex_unlock(&mutex);
}

bool fl_lookup_is_cached(const struct fl_lookup *lookup)
{
    bool is_known;

    pthread_mutex_lock(&mutex);
    is_known = lookup->name->addresses != NULL;
    pthread_mutex_unlock(&mutex);
    return is_known;
}

static void on_wake_closed(struct fl_wake *wake)
{
    free(FL_CONTAINER_OF(wake, struct fl_lookup, wake));
}

struct fl_addresses *fl_lookup_end(struct fl_lookup *lookup, int *ret_error)
{
    struct fl_addresses *addresses;

    pthread_mutex_lock(&mutex);
    addresses = lookup->name->addresses;
    if (addresses != NULL)
        atomic_fetch_add(&addresses->refs, 1);
    *ret_error = lookup->name->is_resolving ? 0 : lookup->name->error;
    fl_list_remove(&lookup->link);
    pthread_mutex_unlock(&mutex);
    fl_wake_close(&lookup->wake, on_wake_closed);
    return addresses;
}
