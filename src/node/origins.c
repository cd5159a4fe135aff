/* Where each session and lease comes from. The log does not have this, so gateways report it to
 * every node. A report can arrive before or after the log entry that opens its session. */
#include <stdlib.h>

#include "base/alloc.h"
#include "node/internal.h"

/* How long an origin is kept even if the state has no such session. That covers an election, or a
 * follower that lags. Beyond the number, the oldest reports lose that protection early. */
#define YOUNG_MS  30000
#define YOUNG_MAX 32768
/* The number of older origins that are checked in each tick: 20,000 in eight seconds. */
#define CHECKS_PER_TICK 128

struct origin {
    struct fl_session_id session;
    struct fl_list in_age;
    uint64_t reported_ms; /* 0 once it is old */
    uint8_t host_at, host_len;
    char secret[FL_SECRET_ID_SIZE];
    char address[];
};

static bool is_origin_of(const void *value, const void *key)
{
    return fl_session_id_equal(((const struct origin *)value)->session,
                               *(const struct fl_session_id *)key);
}

static struct origin *find_origin(const struct fl_node *node, struct fl_session_id id)
{
    return fl_map_find(&node->origins.by_session, fl_node__session_hash(node, id), is_origin_of,
                       &id);
}

static struct origin *first_origin(const struct fl_list *list)
{
    return FL_CONTAINER_OF(list->next, struct origin, in_age);
}

static void free_origin(struct fl_node *node, struct origin *origin)
{
    node->origins.n_young -= origin->reported_ms != 0;
    fl_map_remove(&node->origins.by_session, fl_node__session_hash(node, origin->session), origin);
    fl_list_remove(&origin->in_age);
    free(origin);
}

/* Frees the origin if its session does not exist, and otherwise makes it the last of the old. */
static void check_origin(struct fl_node *node, struct origin *origin)
{
    struct fl_session_info info;

    if (!fl_machine_session(node->machine, origin->session, &info)) {
        free_origin(node, origin);
        return;
    }
    node->origins.n_young -= origin->reported_ms != 0;
    origin->reported_ms = 0;
    fl_list_move(&node->origins.old, &origin->in_age);
}

/* Finds the host in "HOST:PORT" or "[HOST]:PORT". */
static void find_host(struct origin *origin)
{
    const char *port = strrchr(origin->address, ':');
    size_t len = port != NULL ? (size_t)(port - origin->address) : strlen(origin->address);

    origin->host_at = len >= 2 && origin->address[0] == '[';
    origin->host_len = (uint8_t)(len - 2u * origin->host_at);
}

/* A gateway of 0.13.0 does not report the secret. The record ignores its address, which would
 * otherwise look like a source without a secret. */
FL_SERVE(report_origin)
{
    struct origins *origins = &node->origins;
    struct origin *origin = find_origin(node, request->session);
    struct fl_session_info info;
    char address[FL_CALLER_ADDRESS_MAX + 1];
    size_t size = strlen(fl_str_escape(request->origin.address, address, sizeof address)) + 1;

    (void)link;
    /* A gateway reports a lease before the request is checked, and that request may be refused. */
    if (origin != NULL && fl_machine_session(node->machine, request->session, &info) &&
        info.is_lease)
        return;
    if (origin != NULL)
        free_origin(node, origin);
    if (origins->n_young == YOUNG_MAX)
        check_origin(node, first_origin(&origins->young));
    origin = fl_xcalloc(1, sizeof *origin + size);
    origin->session = request->session;
    origin->reported_ms = node->now_ms + 1;
    memcpy(origin->address, address, size);
    if (request->type == FL_REQ_REPORT_ORIGIN) {
        find_host(origin);
        fl_str_escape(request->origin.secret, origin->secret, sizeof origin->secret);
    }
    fl_list_init(&origin->in_age);
    fl_list_append(&origins->young, &origin->in_age);
    origins->n_young++;
    fl_map_insert(&origins->by_session, fl_node__session_hash(node, origin->session), origin);
}

struct origin_texts fl_node__origin(const struct fl_node *node, struct fl_session_id id)
{
    const struct origin *origin = find_origin(node, id);

    if (origin == NULL)
        return (struct origin_texts){FL_STR(""), FL_STR("")};
    return (struct origin_texts){{origin->address + origin->host_at, origin->host_len},
                                 fl_str_from(origin->secret)};
}

struct fl_str fl_node__live_address(const struct fl_node *node, struct fl_session_id id)
{
    const struct origin *origin = find_origin(node, id);

    return fl_str_from(origin != NULL ? origin->address : NULL);
}

/* A node that is catching up may not have the session yet. And while there is a backlog, a dead
 * session may still have holds whose rows need its origin. */
void fl_node__origins_tick(struct fl_node *node)
{
    struct origins *origins = &node->origins;
    size_t n_old = origins->by_session.len - origins->n_young;

    if (!node->record.is_recording || fl_machine_has_backlog(node->machine))
        return;
    for (size_t i = 0; i < n_old && i < CHECKS_PER_TICK; i++)
        check_origin(node, first_origin(&origins->old));
    while (origins->n_young != 0 &&
           first_origin(&origins->young)->reported_ms + YOUNG_MS <= node->now_ms)
        check_origin(node, first_origin(&origins->young));
}

void fl_node__origins_init(struct fl_node *node)
{
    fl_list_init(&node->origins.young);
    fl_list_init(&node->origins.old);
}

void fl_node__origins_deinit(struct fl_node *node)
{
    fl_list_move_all(&node->origins.old, &node->origins.young);
    while (!fl_list_is_empty(&node->origins.old))
        free_origin(node, first_origin(&node->origins.old));
    fl_map_deinit(&node->origins.by_session);
}
