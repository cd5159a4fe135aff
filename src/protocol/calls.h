/* The calls: those of the API, and the requests that processes of the cluster send each other. One
 * table has a row per call with everything that code outside of its handler needs to know. Code
 * that depends on a property of a call reads it from here and does not list request types.
 *
 * A new call needs its messages in the .proto, a type in protocol/message.h, a row, and a handler
 * in node/handlers.c.
 */
#ifndef FL_PROTOCOL_CALLS_H
#define FL_PROTOCOL_CALLS_H

#include "admin.pb-c.h"
#include "base/arena.h"
#include "lock.pb-c.h"
#include "protocol/message.h"

/* --- Arguments: converts a client's message to a request and checks every range ---
 *
 * An error names the field as in the .proto. The gateway checks first, so that a bad request costs
 * the cluster nothing; the node checks again. Zero is never a default by accident (C29): where 0
 * and absent differ, the .proto says "optional". */

struct fl_arguments {
    struct fl_request *request; /* its strings borrow from the message */
    bool has_fast_tier;         /* false: requests for FAST are served by the strict tier */
    bool in_stream;             /* of the request's session, which the message need not name */
    struct fl_buf *parts;       /* for ACQUIRE: the request borrows the names of a set from it */
    /* The error. Without a field: the session is unknown. */
    const char *field, *why;
};

/* --- The table --- */

enum fl_call_way {
    FL_CALL_WRITES,   /* the leader answers; it may change the state */
    FL_CALL_READS,    /* the leader, after a confirmation (N6); any node if stale_ok */
    FL_CALL_ANYWHERE, /* any node, at once; the gateway authorizes the caller */
};

enum fl_call_rate { FL_CALL_UNLIMITED, FL_CALL_BY_PEER, FL_CALL_BY_CLIENT_AND_NAME };

enum fl_call_trait {
    FL_CALL_USES_SESSION = 1,  /* only the session's owner may */
    FL_CALL_FOR_ANY_NAME = 2,  /* the right on any name is enough */
    FL_CALL_KEEPS = 4,         /* keeps a session alive or releases: never refused for load */
    FL_CALL_GRANTS = 8,        /* makes the state grow: refused on a full disk or under overload */
    FL_CALL_IS_ORDER = 16,     /* an operator's command: written to the audit log */
    FL_CALL_AT_HOME = 32,      /* refused if another cluster grants the name. Not ACQUIRE: there the
                                * state machine decides, at one point of the log */
    FL_CALL_IS_LARGE = 64,     /* its message can have as many bytes as a placement table */
    FL_CALL_ON_ACCESS = 128,   /* about the access document: also for FL_OPERATOR */
    FL_CALL_SHOWS_HOLDS = 256, /* a read whose answer must reflect promised releases (N14) */
};

struct fl_call {
    const char *name; /* in metrics and the audit log: "Acquire"; NULL: not sent by clients */
    const char *path; /* of the gRPC method; NULL: none */
    const ProtobufCMessageDescriptor *request, *response;
    /* Checks the message and fills in the request: all of it for a binary encoding, else what
     * routing and authorization need. */
    bool (*read)(struct fl_arguments *args, const ProtobufCMessage *message);

    enum fl_call_way way;
    enum fl_right right; /* required on the request's name or prefix; 0: none */
    enum fl_call_rate rate;
    unsigned traits; /* enum fl_call_trait */
};

extern const struct fl_call fl_calls[FL_REQ_LAST + 1]; /* by enum fl_request_type */
static inline bool fl_call_has(enum fl_request_type type, enum fl_call_trait trait)
{
    return (fl_calls[type].traits & trait) != 0;
}
/* Both the gateway and the leader refuse a SetAccess with these. */
#define FL_ACCESS_NEEDS_ALL                                                                        \
    "changing the access document needs the rule \"all *\", or a node's settings with --config"
#define FL_ACCESS_EXISTS "is not needed: the cluster already has an access document"
#define FL_ACCESS_HAS_FILES                                                                        \
    "is refused: it would drop the secrets and limits that 0.13.0 reads from its settings. "       \
    "While all nodes and gateways run 0.13.0, run `fencelock access import` without --config. "    \
    "Or write the document yourself, and run `fencelock access apply` (docs/operations/teams.md)"

/* 0: no call has this path. */
enum fl_request_type fl_call_find(const char *path);

/* Unpacks and checks the request's message, if it carries one. False: `args` has the error. */
bool fl_call_open(struct fl_arena *arena, struct fl_arguments *args);
/* Checks a client's message at a gateway. Refuses unknown fields that the node would not receive.
 */
bool fl_call_read(struct fl_arguments *args, const ProtobufCMessage *message);
/* The cluster that must serve the request; NULL: the cluster `instance` may. */
const struct fl_placed_cluster *fl_call_home(const struct fl_placement *table, uint64_t instance,
                                             const struct fl_request *request);
/* The clusters other than `instance` that grant names with the prefix. `table` may be NULL. */
char **fl_call_other_homes(struct fl_arena *arena, const struct fl_placement *table,
                           uint64_t instance, struct fl_str prefix, size_t *ret_n);
/* The placement table (NULL: none) as text in the arena, without exact names on which the caller
 * has no right. */
char *fl_call_placement(struct fl_arena *arena, const struct fl_placement *table,
                        const struct fl_rules *rules, struct fl_str identity);
/* As in the table; "" if the ID is 0, because it is not known yet. */
char *fl_call_cluster_id(struct fl_arena *arena, uint64_t instance);
/* The first name of the request on which its caller lacks the right; empty: none. */
struct fl_str fl_call_denied_name(const struct fl_rules *rules, const struct fl_request *request,
                                  enum fl_right right);
/* Returns the query of the record that answers a ListLosses. It borrows the strings. */
Fencelock__V1__ListRecordRequest
fl_call_record_of_losses(const Fencelock__V1__ListLossesRequest *q);
/* Whether `reader` may learn the address and the secret's ID of a client with the identity `owner`.
 */
bool fl_call_shows_origin(const struct fl_rules *rules, struct fl_str reader, struct fl_str owner);
/* Whether the rules allow the call. Does not check the session's owner. */
bool fl_call_is_allowed(const struct fl_rules *rules, const struct fl_request *request);

#endif
