#include "client/client.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include "base/alloc.h"
#include "client/cluster.h"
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
    pthread_mutex_destroy(&client->wake_mutex);
    pthread_cond_destroy(&client->callbacks_changed);
    fl_credential_deinit(&client->credential);
    FL_LIST_EACH(link, &client->clusters)
    fl_cluster__free(FL_CONTAINER_OF(link, struct fl_cluster, link));
    free(client->placement.table);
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

int fl_client__post(struct fl_client *client, struct fl_op *op)
{
    FL_NOT_CANCELLED;
    bool is_taken;

    pthread_mutex_lock(&client->mutex);
    is_taken = !client->is_stopped;
    if (is_taken) {
        fl_list_append(&client->inbox, &op->link);
        pthread_mutex_lock(&client->wake_mutex);
    }
    pthread_mutex_unlock(&client->mutex);
    if (!is_taken)
        return FL_E_CLOSED;
    /* Release `mutex` first, since the loop locks it as soon as it wakes. */
    fl_wake_send(&client->wake);
    pthread_mutex_unlock(&client->wake_mutex);
    return FL_OK;
}

static void wake_waiter(struct fl_op *op, struct fl_client *client)
{
    pthread_mutex_lock(&client->mutex);
    op->is_done = true;
    pthread_cond_signal(op->done);
    pthread_mutex_unlock(&client->mutex);
}

int fl_client__run(struct fl_client *client, struct fl_op *op)
{
    FL_NOT_CANCELLED;
    pthread_cond_t done = PTHREAD_COND_INITIALIZER;
    int r;

    op->done = &done;
    op->finished = wake_waiter;
    r = fl_client__post(client, op);
    if (r < 0)
        return fl_error_set(op->error, r, "CLOSED",
                            "cancelled, because the program is closing this client");
    pthread_mutex_lock(&client->mutex);
    while (!op->is_done)
        pthread_cond_wait(&done, &client->mutex);
    pthread_mutex_unlock(&client->mutex);
    pthread_cond_destroy(&done);
    return op->code;
}

void fl_client__finish(struct fl_client *client, struct fl_op *op,
                       const struct fl_error_info *error)
{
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
        op->start(op, client);
    }
}

/* ---- The application's callbacks, on their own thread: a slow one delays no heartbeat (C37) ----
 */

/* NULL: the queue is empty, or with `waits`, the client is being freed. */
static struct fl_callback *next_callback(struct fl_client *client, bool waits)
{
    struct fl_list *link;

    pthread_mutex_lock(&client->mutex);
    while (waits && fl_list_is_empty(&client->callbacks) && !client->is_callback_stop)
        pthread_cond_wait(&client->callbacks_changed, &client->mutex);
    link = fl_list_first(&client->callbacks);
    if (link != NULL)
        fl_list_remove(link);
    pthread_mutex_unlock(&client->mutex);
    return link != NULL ? FL_CONTAINER_OF(link, struct fl_callback, link) : NULL;
}

static void *run_callbacks(void *arg)
{
    struct fl_callback *callback;

    while ((callback = next_callback(arg, true)) != NULL)
        callback->run(callback);
    return NULL;
}

int fl_client__need_callbacks(struct fl_client *client)
{
    int r = FL_OK;

    if (client->dispatch_pipe[0] >= 0)
        return FL_OK;
    pthread_mutex_lock(&client->mutex);
    if (!client->has_callback_thread) {
        r = fl_thread_start(&client->callback_thread, run_callbacks, client);
        client->has_callback_thread = r == 0;
    }
    pthread_mutex_unlock(&client->mutex);
    return r;
}

/* One signal is enough for all queued callbacks. */
static void signal_callbacks(struct fl_client *client)
{
    if (client->dispatch_pipe[0] >= 0)
        (void)!write(client->dispatch_pipe[1], "", 1); /* fails only when it is readable anyway */
    else
        pthread_cond_signal(&client->callbacks_changed);
}

static void signal_callbacks_of_turn(struct fl_turn_hook *turn)
{
    signal_callbacks(FL_CONTAINER_OF(turn, struct fl_client, callback_hook));
}

void fl_client__call_back(struct fl_client *client, struct fl_callback *callback)
{
    pthread_mutex_lock(&client->mutex);
    fl_list_append(&client->callbacks, &callback->link);
    pthread_mutex_unlock(&client->mutex);
    /* One signal for all callbacks of a loop iteration. */
    if (pthread_equal(pthread_self(), client->thread))
        fl_turn_hook_mark(client->loop, &client->callback_hook);
    else
        signal_callbacks(client);
}

int fl_client_fd(const struct fl_client *client)
{
    return client != NULL ? client->dispatch_pipe[0] : -1;
}

void fl_client_dispatch(struct fl_client *client)
{
    FL_NOT_CANCELLED;
    struct fl_callback *callback;
    char signals[256];

    if (!fl_client__is_usable(client) || client->dispatch_pipe[0] < 0)
        return;
    while (read(client->dispatch_pipe[0], signals, sizeof signals) == sizeof signals)
        ; /* before reading the queue */
    while ((callback = next_callback(client, false)) != NULL)
        callback->run(callback);
}

/* Runs the queued callbacks, then ends the thread or closes the descriptor. */
static void stop_callbacks(struct fl_client *client)
{
    if (client->dispatch_pipe[0] >= 0) {
        fl_client_dispatch(client);
        close(client->dispatch_pipe[0]);
        close(client->dispatch_pipe[1]);
    }
    if (!client->has_callback_thread)
        return;
    pthread_mutex_lock(&client->mutex);
    client->is_callback_stop = true;
    pthread_cond_signal(&client->callbacks_changed);
    pthread_mutex_unlock(&client->mutex);
    pthread_join(client->callback_thread, NULL);
    client->has_callback_thread = false;
}

/* ---- TLS, from the options or the environment ---- */

const char *fl_client__setting(const char *option, const char *variable)
{
    const char *value = option != NULL ? option : secure_getenv(variable);

    return value != NULL && value[0] != '\0' ? value : NULL;
}

static const char *environment(const char *prefix, const char *name)
{
    char variable[64];

    snprintf(variable, sizeof variable, "%s_%s", prefix, name);
    return fl_client__setting(NULL, variable);
}

int fl_client__load_tls(const char *prefix, const struct fl_client_tls *given,
                        struct fl_tls **ret_tls, char **ret_server_name,
                        struct fl_error_info *error)
{
    const struct fl_client_tls named = {.ca = environment(prefix, "CA"),
                                        .cert = environment(prefix, "CERT"),
                                        .key = environment(prefix, "KEY"),
                                        .server_name = environment(prefix, "SERVER_NAME")};
    const struct fl_client_tls *tls = given != NULL ? given : &named;
    struct fl_tls_files files = {.cert = tls->cert, .key = tls->key, .ca = tls->ca};
    char fault[FL_TLS_WHY_BYTES];
    int r;

    if (given == NULL && named.ca == NULL && named.cert == NULL)
        return FL_OK;
    if (files.ca != NULL && strcmp(files.ca, SYSTEM_CA) == 0)
        files.ca = NULL;
    if (tls->server_name != NULL) {
        *ret_server_name = strdup(tls->server_name);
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
    return NULL;
}

static void disconnect(struct fl_client *client)
{
    FL_LIST_EACH(link, &client->clusters)
    fl_cluster__disconnect(FL_CONTAINER_OF(link, struct fl_cluster, link));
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
        stop_callbacks(client);
        return fl_error_set_nomem(error);
    }
    fl_wake_open(client->loop, &client->wake, take_inbox);
    client->callback_hook = FL_TURN_HOOK_INIT(signal_callbacks_of_turn);
    r = fl_cluster__new(client, endpoints, &client->configured, error);
    client->latest = client->configured;
    if (r == 0 && client->on_lost != NULL && fl_client__need_callbacks(client) < 0)
        r = fl_error_set_nomem(error);
    if (r == 0 && fl_thread_start(&client->thread, run_loop, client) < 0)
        r = fl_error_set_nomem(error);
    if (r < 0) {
        stop_callbacks(client);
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

static int check_options(const struct fl_client_options *options, struct fl_error_info *error)
{
    static atomic_flag has_warned = ATOMIC_FLAG_INIT;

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
    fl_list_init(&client->async_acquires);
    pthread_mutex_init(&client->mutex, NULL);
    pthread_mutex_init(&client->wake_mutex, NULL);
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
    struct fl_client *client;
    int r;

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
    r = fl_client__load_tls("FENCELOCK", options->tls, &client->tls, &client->server_name, error);
    if (r == FL_OK)
        r = fl_direct_options__init(&client->redis, options->redis, error);
    if (r == FL_OK)
        r = fl_credential_init(&client->credential, options, error);
    if (r == FL_OK && options->dispatch && pipe2(client->dispatch_pipe, O_CLOEXEC | O_NONBLOCK) < 0)
        r = fl_error_set_nomem(error);
    if (r == FL_OK)
        r = start(client, endpoints != NULL ? endpoints : ENDPOINTS_DEFAULT, error);
    if (r < 0) {
        destroy(client);
        return r;
    }
    *ret_client = client;
    return FL_OK;
}

static void stop(struct fl_op *op, struct fl_client *client)
{
    (void)op;
    client->is_stopping = true;
    FL_LIST_EACH(link, &client->clusters)
    fl_cluster__close(FL_CONTAINER_OF(link, struct fl_cluster, link));
}

void fl_client_free(struct fl_client *client)
{
    FL_NOT_CANCELLED;
    struct fl_op op = {.start = stop};

    if (!fl_client__is_usable(client))
        return; /* after a fork, thread and sockets belong to the parent */
    pthread_mutex_lock(&client->mutex);
    fl_list_append(&client->inbox, &op.link);
    client->is_stopped = true;
    pthread_mutex_unlock(&client->mutex);
    fl_wake_send(&client->wake);
    pthread_join(client->thread, NULL);
    pthread_mutex_lock(&client->wake_mutex); /* until the last caller has woken the loop */
    pthread_mutex_unlock(&client->wake_mutex);
    fl_loop_free(client->loop);
    stop_callbacks(client);
    fl_client__unref(client);
}

int fl_client_connection_error(struct fl_client *client, struct fl_error_info *error)
{
    int code = fl_client__check(client, error);

    if (code < 0)
        return code;
    pthread_mutex_lock(&client->mutex);
    FL_LIST_EACH(link, &client->clusters)
    {
        const struct fl_cluster *cluster = FL_CONTAINER_OF(link, struct fl_cluster, link);

        if (cluster->connection_error.code == 0)
            continue;
        code = cluster->connection_error.code;
        if (error != NULL)
            *error = cluster->connection_error;
        break;
    }
    pthread_mutex_unlock(&client->mutex);
    return code;
}

const char *fl_client_session_id(struct fl_client *client, char *out)
{
    out[0] = '\0';
    if (fl_client__check(client, NULL) < 0)
        return out;
    pthread_mutex_lock(&client->mutex);
    memcpy(out, client->latest->session_id, FL_CLIENT_SESSION_ID_SIZE);
    pthread_mutex_unlock(&client->mutex);
    return out;
}
