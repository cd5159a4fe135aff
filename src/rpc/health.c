#include "rpc/health.h"

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/wire.h"

enum serving { SERVING = 1, NOT_SERVING = 2, SERVICE_UNKNOWN = 3 };

struct watch {
    struct fl_list link;
    struct fl_rpc_call *call;
    char *name; /* owned */
    enum serving last_sent;
};

/* `name` "": the whole server. */
static enum serving serving_of(const struct fl_rpc_health *health, struct fl_str name)
{
    bool is_known = name.len == 0;

    for (size_t i = 0; i < health->n_methods && !is_known; i++) {
        const char *path = health->methods[i].path + 1; /* "/package.Service/Method" */

        is_known = fl_str_equal(name, (struct fl_str){path, strcspn(path, "/")});
    }
    if (!is_known)
        return SERVICE_UNKNOWN;
    return health->is_serving ? SERVING : NOT_SERVING;
}

static void send_status(struct fl_rpc_call *call, enum serving serving)
{
    uint8_t *message = fl_rpc_message_new(2);

    if (message == NULL)
        return;
    message[0] = 1 << 3; /* status, a varint */
    message[1] = (uint8_t)serving;
    fl_rpc_call_send(call, message, 2);
}

static void push(struct watch *watch)
{
    enum serving serving =
        serving_of(fl_rpc_call_method_ctx(watch->call), fl_str_from(watch->name));

    if (serving == watch->last_sent)
        return;
    watch->last_sent = serving;
    send_status(watch->call, serving);
}

void fl_rpc_health_init(struct fl_rpc_health *health, const struct fl_rpc_method *methods, size_t n)
{
    *health = (struct fl_rpc_health){.is_serving = true, .methods = methods, .n_methods = n};
    fl_list_init(&health->watches);
}

void fl_rpc_health_set(struct fl_rpc_health *health, bool is_serving)
{
    health->is_serving = is_serving;
    FL_LIST_EACH(link, &health->watches)
    {
        push(FL_CONTAINER_OF(link, struct watch, link));
    }
}

/* The service name in the request. */
static struct fl_str read_name(const uint8_t *data, size_t len)
{
    return fl_wire_find((struct fl_str){(const char *)data, len}, 1);
}

static void check_on_message(struct fl_rpc_call *call, const uint8_t *data, size_t len)
{
    const struct fl_rpc_health *health = fl_rpc_call_method_ctx(call);
    enum serving serving = serving_of(health, read_name(data, len));
    bool is_stopping = health->is_stopping != NULL && *health->is_stopping;

    if (serving == SERVICE_UNKNOWN) {
        fl_rpc_call_finish(
            call, &(struct fl_rpc_status){.code = FL_RPC_NOT_FOUND, .message = "unknown service"});
        return;
    }
    send_status(call, is_stopping || health->is_closed ? NOT_SERVING : serving);
    fl_rpc_call_finish(call, &(struct fl_rpc_status){.code = FL_RPC_OK});
}

static void watch_on_message(struct fl_rpc_call *call, const uint8_t *data, size_t len)
{
    struct fl_rpc_health *health = fl_rpc_call_method_ctx(call);
    struct fl_str name = read_name(data, len);
    struct watch *watch;

    if (fl_rpc_call_data(call) != NULL)
        return;
    watch = calloc(1, sizeof *watch);
    if (watch == NULL ||
        (watch->name = strndup(name.data != NULL ? name.data : "", name.len)) == NULL) {
        free(watch);
        fl_rpc_call_finish(call, &(struct fl_rpc_status){.code = FL_RPC_RESOURCE_EXHAUSTED,
                                                         .message = "the server is out of memory"});
        return;
    }
    watch->call = call;
    fl_rpc_call_set_data(call, watch);
    fl_list_append(&health->watches, &watch->link);
    push(watch);
}

static void watch_on_gone(struct fl_rpc_call *call, enum fl_rpc_gone why)
{
    struct watch *watch = fl_rpc_call_data(call);

    (void)why;
    if (watch == NULL)
        return;
    fl_list_remove(&watch->link);
    free(watch->name);
    free(watch);
}

const struct fl_rpc_handler fl_rpc_health_check = {
    .on_message = check_on_message,
};

const struct fl_rpc_handler fl_rpc_health_watch = {
    .on_message = watch_on_message,
    .on_gone = watch_on_gone,
};
