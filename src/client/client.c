#include "client/client.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/client_variables.h"
#include "base/value.h"
#include "client/cluster.h"
#include "client/endpoints.h"
#include "client/error_info.h"

#define TTL_MS_MIN         1000u
#define TTL_MS_MAX         3600000u
#define TTL_MS_DEFAULT     10000u
#define DELAY_MS_MAX       600000u
#define TIMEOUT_MS_DEFAULT 5000u
#define NAME_BYTES_MAX     128
#define ENDPOINTS_DEFAULT  "127.0.0.1:3362"
/* Instead of a path: use the CAs of the system. */
#define SYSTEM_CA "system"

bool fl_client__is_usable(const struct fl_client *client)
{
    return client != NULL && client->generation == fl_process_generation();
}

int fl_client__check(const struct fl_client *client, struct fl_error_info *error)
{
    if (error != NULL)
        *error = (struct fl_error_info){0};
    if (client == NULL)
        return fl_error_set_invalid(error, "client",
                                    "is NULL: check the result of fl_client_new()");
    if (!fl_client__is_usable(client))
        return fl_error_set(
            error, FL_E_FORKED, "FORKED",
            "the client was created before fork(): create a new client in this process");
    return FL_OK;
}

void fl_client__ref(struct fl_client *client)
{
    atomic_fetch_add(&client->refs, 1);
}

static void destroy(struct fl_client *client)
{
    if (client == NULL)
        return;
    pthread_mutex_destroy(&client->mutex);
    pthread_rwlock_destroy(&client->waking);
    pthread_cond_destroy(&client->callbacks_changed);
    fl_credential_deinit(&client->credential);
    FL_LIST_EACH(link, &client->clusters)
    fl_cluster__free(FL_CONTAINER_OF(link, struct fl_cluster, link));
    fl_routing_deinit(&client->routing);
    free(client->name);
    free(client->server_name);
    fl_tls_free(client->tls);
    fl_direct_options__deinit(&client->redis);
    free(client);
}

void fl_client__unref(struct fl_client *client)
{
    if (atomic_fetch_sub(&client->refs, 1) == 1)
        destroy(client);
}

/* ---- Operations ---- */

void fl_client__post_and_unlock(struct fl_client *client, struct fl_op *op)
{
    FL_NOT_CANCELLED;

    fl_list_append(&client->inbox, &op->link);
    pthread_rwlock_rdlock(&client->waking);
    /* Release `mutex` first, since the loop locks it as soon as it wakes. */
    pthread_mutex_unlock(&client->mutex);
    fl_wake_send(&client->wake);
    pthread_rwlock_unlock(&client->waking);
}

int fl_client__post(struct fl_client *client, struct fl_op *op)
{
    pthread_mutex_lock(&client->mutex);
    if (client->is_stopped) {
        pthread_mutex_unlock(&client->mutex);
        return FL_E_CLOSED;
    }
    fl_client__post_and_unlock(client, op);
    return FL_OK;
}

static void wake_waiter(struct fl_op *op, struct fl_client *client)
{
    (void)client;
    sem_post(op->done);
}

int fl_client__run(struct fl_client *client, struct fl_op *op)
{
    FL_NOT_CANCELLED;
    sem_t done;
    int r;

    sem_init(&done, 0, 0);
    op->done = &done;
    op->finished = wake_waiter;
    r = fl_client__post(client, op);
    while (r == FL_OK && sem_wait(&done) != 0)
        continue; /* a signal handler has run */
    sem_destroy(&done);
    return r < 0 ? fl_error_set_closed(op->error) : op->code;
}

void fl_client__finish(struct fl_client *client, struct fl_op *op,
                       const struct fl_error_info *error)
{
    fl_list_remove(&op->link);
    op->code = error != NULL ? error->code : FL_OK;
    if (op->error != NULL)
        *op->error = error != NULL ? *error : (struct fl_error_info){0};
    op->finished(op, client);
}

static void take_inbox(struct fl_wake *wake)
{
    struct fl_client *client = FL_CONTAINER_OF(wake, struct fl_client, wake);
    struct fl_list taken;

    fl_list_init(&taken);
    pthread_mutex_lock(&client->mutex);
    fl_list_move_all(&taken, &client->inbox);
    pthread_mutex_unlock(&client->mutex);
    while (!fl_list_is_empty(&taken)) {
        struct fl_op *op = FL_CONTAINER_OF(fl_list_first(&taken), struct fl_op, link);

        fl_list_remove(&op->link);
        if (op->cancel != NULL)
            fl_list_append(&client->running, &op->link);
        op->start(op, client);
    }
}

/* ---- TLS, from the options or the environment ---- */

const char *fl_client__setting(const char *option, const char *variable)
{
    const char *value = option != NULL ? option : secure_getenv(variable);

    return value != NULL && value[0] != '\0' ? value : NULL;
}

static const char *or_environment(const char *option, const char *prefix, const char *name)
{
    char variable[64];

    snprintf(variable, sizeof variable, "%s_%s", prefix, name);
    return option != NULL ? option : fl_client__setting(NULL, variable);
}

int fl_client__load_tls(const char *prefix, const struct fl_client_tls *given,
                        struct fl_tls **ret_tls, char **ret_server_name,
                        struct fl_error_info *error)
{
    static const struct fl_client_tls none;
    const struct fl_client_tls *tls = given != NULL ? given : &none;
    const char *server_name = or_environment(tls->server_name, prefix, "SERVER_NAME");
    struct fl_tls_files files = {.cert = or_environment(tls->cert, prefix, "CERT"),
                                 .key = or_environment(tls->key, prefix, "KEY"),
                                 .ca = or_environment(tls->ca, prefix, "CA")};
    char fault[FL_TLS_WHY_BYTES];
    int r;

    if (given == NULL && files.ca == NULL && files.cert == NULL)
        return FL_OK;
    if (files.ca != NULL && fl_value_is(fl_str_from(files.ca), SYSTEM_CA))
        files.ca = NULL;
    if (server_name != NULL) {
        *ret_server_name = strdup(server_name);
        if (*ret_server_name == NULL)
            return fl_error_set_nomem(error);
    }
    r = fl_tls_new(&files, ret_tls, fault);
    if (r == FL_E_NOMEM)
        return fl_error_set_nomem(error);
    if (r == FL_OK)
        return r;
    fl_error_set(error, FL_E_INVALID, "INVALID_ARGUMENT", "TLS: %s", fault);
    return fl_error_set_field(error, "tls");
}

/* ---- The loop thread ---- */

static void *run_loop(void *arg)
{
    struct fl_client *client = arg;

    fl_loop_run(client->loop);
    fl_client__loop_ended(client);
    return NULL;
}

static void signal_callbacks_of_turn(struct fl_turn_hook *turn)
{
    fl_client__signal_callbacks(FL_CONTAINER_OF(turn, struct fl_client, callback_hook));
}

static void disconnect(struct fl_client *client)
{
    FL_LIST_EACH(link, &client->clusters)
    fl_cluster__disconnect(FL_CONTAINER_OF(link, struct fl_cluster, link));
    fl_timer_clear(client->loop, &client->routing_timer);
    fl_wake_close(&client->wake, NULL);
}

bool fl_client__end_if_closed(struct fl_client *client)
{
    FL_LIST_EACH(link, &client->clusters)
    {
        if (!fl_cluster__is_closed(FL_CONTAINER_OF(link, struct fl_cluster, link)))
            return false;
    }
    disconnect(client);
    fl_loop_stop(client->loop);
    return true;
}

static int start(struct fl_client *client, const char *endpoints, struct fl_error_info *error)
{
    uint64_t seed;
    int r;

    if (getrandom(&seed, sizeof seed, 0) != sizeof seed)
        seed = (uint64_t)getpid() ^ (uint64_t)(uintptr_t)client;
    fl_random_init(&client->random, seed);
    client->loop = fl_loop_new();
    if (client->loop == NULL) {
        fl_client__stop_callbacks(client);
        return fl_error_set_nomem(error);
    }
    fl_wake_open(client->loop, &client->wake, take_inbox);
    client->callback_hook = FL_TURN_HOOK_INIT(signal_callbacks_of_turn);
    client->routing_timer = FL_TIMER_INIT(NULL);
    r = fl_cluster__new(client, endpoints, &client->configured, error);
    client->latest = client->configured;
    if (r == 0)
        r = fl_home__init(client, error);
    if (r == 0 && (client->on_lost != NULL || client->on_state != NULL) &&
        fl_client__need_callbacks(client) < 0)
        r = fl_error_set_nomem(error);
    if (r == 0 && fl_thread_start(&client->thread, run_loop, client) < 0)
        r = fl_error_set_nomem(error);
    if (r < 0) {
        fl_client__stop_callbacks(client);
        disconnect(client);
        fl_loop_free(client->loop);
    }
    return r;
}

/* ---- Public ---- */

static char *own_name(const char *name)
{
    char text[NAME_BYTES_MAX + 1], host[65] = "";

    if (name != NULL)
        return strdup(name);
    gethostname(host, sizeof host - 1);
    snprintf(text, sizeof text, "%s/%ld", host[0] != '\0' ? host : "client", (long)getpid());
    return strdup(text);
}

static void print_warning(void *ctx, const char *warning)
{
    (void)ctx;
    fprintf(stderr, "libfencelock: %s\n", warning);
}

static int check_options(const struct fl_client_options *options, struct fl_error_info *error)
{
    static atomic_flag has_warned = ATOMIC_FLAG_INIT;

    fl_client_variables_check(print_warning, NULL);
    if (options->release_on_disconnect && !atomic_flag_test_and_set(&has_warned))
        fputs("libfencelock: release_on_disconnect has no effect: a session ends when it is closed "
              "or its TTL expires\n",
              stderr);
    if (options->name != NULL && strlen(options->name) > NAME_BYTES_MAX)
        return fl_error_set_invalid(error, "name", "must be at most 128 bytes");
    if (options->ttl_ms != 0 && (options->ttl_ms < TTL_MS_MIN || options->ttl_ms > TTL_MS_MAX))
        return fl_error_set_invalid(error, "ttl_ms", "must be between 1,000 and 3,600,000");
    if (options->lock_delay_ms > DELAY_MS_MAX)
        return fl_error_set_invalid(error, "lock_delay_ms", "must be at most 600,000");
    for (size_t i = 0; i < FL_ARRAY_LEN(options->reserved); i++)
        if (options->reserved[i] != 0)
            return fl_error_set_invalid(error, "reserved",
                                        "must be zero: initialize the options with {0}");
    return FL_OK;
}

static struct fl_client *allocate(const struct fl_client_options *options)
{
    struct fl_client *client = calloc(1, sizeof *client);

    if (client == NULL)
        return NULL;
    client->generation = fl_process_generation();
    client->dispatch_pipe[0] = client->dispatch_pipe[1] = -1;
    client->timeout_ms = options->timeout_ms != 0 ? options->timeout_ms : TIMEOUT_MS_DEFAULT;
    client->on_lost = options->on_lost;
    client->on_state = options->on_state;
    client->on_lost_ctx = options->ctx;
    client->name = own_name(options->name);
    client->wire =
        (struct fl_wire_options){.name = client->name,
                                 .ttl_ms = options->ttl_ms != 0 ? options->ttl_ms : TTL_MS_DEFAULT,
                                 .lock_delay_ms = options->lock_delay_ms};
    atomic_init(&client->refs, 1);
    fl_list_init(&client->inbox);
    fl_list_init(&client->clusters);
    fl_list_init(&client->callbacks);
    fl_list_init(&client->after_close);
    fl_list_init(&client->running);
    fl_list_init(&client->granted);
    pthread_mutex_init(&client->mutex, NULL);
    pthread_rwlock_init(&client->waking, NULL);
    pthread_cond_init(&client->callbacks_changed, NULL);
    if (client->name != NULL)
        return client;
    destroy(client);
    return NULL;
}

int fl_client_new(const char *endpoints, const struct fl_client_options *options,
                  struct fl_client **ret_client, struct fl_error_info *error)
{
    FL_NOT_CANCELLED;
    static const struct fl_client_options defaults;
    const struct fl_client_tls *tls;
    struct fl_client *client;
    char *plain_endpoints;
    int r;

    if (ret_client == NULL)
        return fl_error_set_null(error, "ret_client");
    *ret_client = NULL;
    if (error != NULL)
        *error = (struct fl_error_info){0};
    fl_open_standard_descriptors();
    endpoints = fl_client__setting(endpoints, "FENCELOCK_ENDPOINTS");
    if (options == NULL)
        options = &defaults;
    r = check_options(options, error);
    if (r < 0)
        return r;
    client = allocate(options);
    if (client == NULL)
        return fl_error_set_nomem(error);
    tls = options->tls;
    client->redis.has_endpoints = endpoints != NULL;
    r = fl_client__read_endpoints(endpoints != NULL ? endpoints : ENDPOINTS_DEFAULT,
                                  &plain_endpoints, &tls, error);
    if (r == FL_OK)
        r = fl_client__load_tls("FENCELOCK", tls, &client->tls, &client->server_name, error);
    if (r == FL_OK)
        r = fl_direct_options__init(&client->redis, options->redis, error);
    if (r == FL_OK)
        r = fl_credential_init(&client->credential, options, error);
    if (r == FL_OK && options->dispatch && pipe2(client->dispatch_pipe, O_CLOEXEC | O_NONBLOCK) < 0)
        r = fl_error_set_nomem(error);
    if (r == FL_OK)
        r = start(client, plain_endpoints, error);
    free(plain_endpoints);
    if (r < 0) {
        destroy(client);
        return r;
    }
    *ret_client = client;
    return FL_OK;
}
