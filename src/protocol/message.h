/* Messages between gateways and nodes, in one process or over the network.
 *
 * A gateway sends requests, each with its own tag. The node answers each tag exactly once while the
 * link exists, and pushes events of sessions whose stream uses the link. When a link breaks, or a
 * node answers NOT_LEADER, the gateway sends unanswered requests to the next leader, with the same
 * session and request IDs: every request here can be repeated.
 *
 * The link's handshake has the version of the encoding. Numbers are little-endian. Received data is
 * never trusted. */
#ifndef FL_PROTOCOL_MESSAGE_H
#define FL_PROTOCOL_MESSAGE_H

#include <stddef.h>
#include <stdint.h>

#include <protobuf-c/protobuf-c.h>

#include "base/buf.h"
#include "core/machine.h"

/* Maximum length of any string. Far above all limits of core/types.h, so that too long values are
 * answered with INVALID and their field, instead of closing the link. */
#define FL_MESSAGE_STR_MAX 65535
/* The strict prefixes of one node. A long list takes several FL_PUSH_STRICT: the comma at a cut
 * ends one part and also begins the next. A gateway of level 1 keeps only the last part. */
#define FL_STRICT_BYTES_MAX ((size_t)256 * 1024)

/* protocol/calls.h describes each type. Types with fields listed here have a binary encoding: they
 * are frequent, or internal to the cluster. All others, and their replies, contain the message of
 * the .proto. */
enum fl_request_type {
    FL_REQ_OPEN_SESSION = 1,      /* session, client, ttl_ms, lock_delay_ms */
    FL_REQ_RESUME_SESSION = 2,    /* session: its stream now uses this link; the reply has a page of
                                   * holds and waits, after `place` */
    FL_REQ_KEEP_ALIVE = 3,        /* session */
    FL_REQ_CLOSE_SESSION = 4,     /* session */
    FL_REQ_AWAIT_SESSION_END = 5, /* session: answered when it ended, or moved to another link */
    FL_REQ_ACQUIRE = 6, /* session, request_id, call_id, name, mode, limit, wait_ms, terms; for a
                           lease: client */
    FL_REQ_RELEASE = 7, /* session, name, token */
    FL_REQ_CANCEL = 8,  /* session, request_id, abandon, call_id */
    FL_REQ_DESCRIBE = 9,
    FL_REQ_LIST = 10,
    FL_REQ_LIST_SESSIONS = 11,
    FL_REQ_FORCE_RELEASE = 12,
    FL_REQ_END_SESSION = 13,
    FL_REQ_STATUS = 14,
    FL_REQ_WATCH = 15,   /* name or prefix, from_index: see node/watch.c. Its tag stays in use for
                            pushes until UNWATCH or FL_PUSH_WATCH_END */
    FL_REQ_UNWATCH = 16, /* request_id: the tag of the WATCH */
    FL_REQ_TRANSFER_LEADER = 17,
    FL_REQ_ADD_NODE = 18,
    FL_REQ_PROMOTE_NODE = 19,
    FL_REQ_REMOVE_NODE = 20,
    FL_REQ_LIST_WAITS = 21,
    FL_REQ_BEGIN_BACKUP = 22, /* like READ_BACKUP, answered by raft/member.c */
    FL_REQ_READ_BACKUP = 23,
    FL_REQ_SET_RULES = 24,     /* from_index: the serial of the rules; rules */
    FL_REQ_GET_SESSION = 25,   /* session: returns its client, owner and TTL */
    FL_REQ_PING = 26,          /* any node answers, with the `leader_id` and `term` that it knows */
    FL_REQ_GET_FAST_TIER = 27, /* answered by the gateway itself */
    FL_REQ_HISTORY = 28,
    FL_REQ_WATCH_MORE = 29, /* request_id: the tag of the WATCH; see FL_WATCH_WINDOW */
    FL_REQ_GET_PLACEMENT = 30,
    FL_REQ_SET_PLACEMENT = 31,
    FL_REQ_LIST_PLACED = 32,
    FL_REQ_GET_FEATURES = 33,
    FL_REQ_SET_LARGE_RULES = 34, /* as SET_RULES; a node of level 1 refuses it by its type */
    FL_REQ_LIST_HOLDS = 35,
    FL_REQ_EXTEND_LEASE = 36,
    FL_REQ_RELEASE_LEASE = 37,
    FL_REQ_HELLO = 38, /* from_index: the gateway's format level. First on a link, and not answered.
                          Without it, replies and pushes lack what level 2 adds */
};
#define FL_REQ_LAST FL_REQ_HELLO

/* A node sends a watch this many events, then waits. Each WATCH_MORE acknowledges half as many, and
 * allows as many more. */
#define FL_WATCH_WINDOW 512

/* Nodes only have the strict tier, and `tier` is never encoded. Gateways serve the fast tier from
 * Redis (gateway/fast_link.h), with the same requests, replies and pushes. */
enum fl_request_tier {
    FL_TIER_STRICT = 0,
    FL_TIER_FAST = 1,
};

struct fl_request {
    enum fl_request_type type;
    uint64_t tag; /* chosen by the gateway, unique on its link while unanswered */
    /* The authenticated identity (certificate or token) of the caller; empty: unauthenticated.
     * Nodes trust it, because only gateways may connect to their port. */
    struct fl_str identity;
    struct fl_session_id session;
    uint64_t request_id;
    struct fl_str name; /* or prefix */
    fl_token token;
    enum fl_mode mode;
    uint32_t limit, wait_ms, ttl_ms, lock_delay_ms;
    struct fl_terms terms;
    uint16_t call_id; /* core/command.h */
    bool abandon, is_prefix;
    uint64_t from_index;
    struct fl_str client;
    struct fl_request_place place;
    struct fl_str rules; /* core/rules.h */
    struct fl_str body;  /* the packed message of types without a binary encoding */

    /* Not encoded: */
    struct fl_str frame;             /* the encoded request */
    const ProtobufCMessage *message; /* `body`, unpacked and checked by fl_call_open() */
    bool stale_ok;                   /* the message's stale_ok */
    enum fl_request_tier tier;
};

void fl_request_encode(struct fl_buf *buf, const struct fl_request *request);
/* Strings point into `data`. FL_E_MALFORMED; FL_E_VERSION for a type of a later release: type, tag
 * and identity are set. Does not check ranges: the node does, and answers INVALID with the
 * field. */
int fl_request_decode(const void *data, size_t len, struct fl_request *ret_request);
/* Whether requests and replies of this type contain a message of the .proto. */
bool fl_request_has_body(enum fl_request_type type);

enum fl_reply_status {
    FL_REPLY_ANSWER = 0, /* see `answer` */
    FL_REPLY_NOT_LEADER, /* ask `leader_id` (0: unknown); the request may or may not take effect */
    FL_REPLY_INVALID,    /* `field` is invalid, `text` has the reason */
    FL_REPLY_BUSY,       /* a limit of this node is reached: retry after `retry_ms` */
    FL_REPLY_DISK_FULL,  /* no new locks; releases still work */
    FL_REPLY_NOT_READY,  /* the node is starting */
    FL_REPLY_CHANGING,   /* another change of members or of the leader is in progress */
    FL_REPLY_DENIED,     /* access denied: `text` names the missing rule, `field` the field */
    FL_REPLY_UNAUTHENTICATED, /* the same, for an unauthenticated caller */
    FL_REPLY_OVER_QUOTA,  /* a quota is used up: `text` names it; `retry_ms` if a retry may help */
    FL_REPLY_MEMORY_FULL, /* no new locks; releases still work */
    FL_REPLY_STATES_DIFFER, /* the nodes have different states: no new locks; releases still work */
    /* Another cluster grants the name: `home`. If `home` has no name, this cluster was replaced,
     * and `home` is a cluster that may know the successor. */
    FL_REPLY_WRONG_HOME,
    /* Only for the fast tier, and never encoded: */
    FL_REPLY_STRICT_ONLY, /* the name allows only strict locks */
    FL_REPLY_FAST_FAILED, /* Redis does not answer or refuses: `text` has the reason */
};
#define FL_REPLY_LAST FL_REPLY_WRONG_HOME

/* All possible fields of a reply; those that the request's type does not have are zero. The list is
 * owned by the reply (fl_reply_deinit); strings are borrowed. */
struct fl_reply {
    uint64_t tag;
    enum fl_request_type request_type;
    enum fl_request_tier tier;
    enum fl_reply_status status;
    uint64_t leader_id, term;
    struct fl_str field, text;
    uint32_t retry_ms;
    struct fl_reply_home {
        struct fl_str name, endpoints, url; /* placement/placement.h */
    } home;

    enum fl_answer answer;
    uint64_t index; /* log index of the result, or of the state that was read */
    struct fl_session_id session;
    uint64_t request_id;
    fl_token token;
    enum fl_mode mode;
    uint32_t limit, ttl_ms;
    struct fl_str holder_client;
    fl_token holder_token;
    uint32_t holder_for_ms;
    bool must_resume; /* for KEEP_ALIVE, from level 2: a stream on this link may lack news (G10) */

    struct fl_reply_request { /* for RESUME_SESSION: holds, then waits */
        struct fl_str name;
        uint64_t request_id;
        enum fl_mode mode;
        fl_token token; /* 0: waiting */
        enum fl_request_tier tier;
        bool has_slot; /* level 2 */
        uint32_t slot;
    } *requests;
    size_t n_requests;
    bool more;                     /* for RESUME_SESSION: there is another page ... */
    struct fl_request_place place; /* ... after this place */
    struct fl_str body; /* the packed response, like in a request. For ACQUIRE, from level 2: those
                           fields of it that are not above */
};

void fl_reply_encode(struct fl_buf *buf, const struct fl_reply *reply);
/* FL_E_MALFORMED; FL_E_VERSION for a type or status of a later release. On failure, *ret_reply
 * needs no free. */
int fl_reply_decode(const void *data, size_t len, struct fl_reply *ret_reply);
void fl_reply_deinit(struct fl_reply *reply);

/* Notifications from a node to a gateway. */
enum fl_push_type {
    FL_PUSH_LEADER = 1, /* leader_id (0: unknown) of `term`: after the handshake and each change */
    FL_PUSH_LOST = 2,   /* session, name, token, request_id, cause, actor, reason */
    FL_PUSH_SESSION_END = 3, /* session, cause, actor, reason: all its holds and waits ended */
    FL_PUSH_CONTENDED = 4,   /* session, name, token: another session waits for its lock */
    FL_PUSH_WATCH = 5,       /* tag: one event of a watch */
    FL_PUSH_WATCH_END = 6,   /* tag: the watch ended (reason in `text`): start it again */
    FL_PUSH_CAUGHT_UP = 7,   /* tag, index: all events up to `index` were sent */
    FL_PUSH_MEMBERS = 8,     /* text: "ID=ADDRESS,..." as of entry `index`; after the handshake and
                              * on each change */
    FL_PUSH_RULES = 9,       /* index: the serial, text: core/rules.h; after the handshake and on
                              * each change, if there are any */
    FL_PUSH_STRICT = 10,     /* text: "PREFIX,...", configured prefixes of names that allow only
                              * strict locks; after the handshake and on each change */
    FL_PUSH_PLACEMENT = 11,  /* tag: the ID of this cluster, text: placement/placement.h; after the
                              * handshake and on each change; empty: no table. A restored cluster
                              * first sends one with tag 0 and the text of identity/lineage.h, which
                              * a gateway of level 1 ignores */
    /* As RULES. A gateway of level 1 would ignore these rules: this type closes its link. */
    FL_PUSH_LARGE_RULES = 12,
    FL_PUSH_LARGE_PLACEMENT = 13, /* as PLACEMENT, for the same reason */
};
#define FL_PUSH_LAST FL_PUSH_LARGE_PLACEMENT

struct fl_push {
    enum fl_push_type type;
    enum fl_request_tier tier;
    uint64_t leader_id, term, tag, index;
    struct fl_session_id session;
    uint64_t request_id;
    struct fl_str name, client;
    fl_token token;
    enum fl_mode mode;
    enum fl_cause cause;
    uint32_t waiters;
    bool granted; /* for WATCH: a hold began (else: ended, for `cause`) */
    bool present; /* for WATCH, with granted: held already when the watch started */
    struct fl_str actor, reason, text;
    struct fl_str value; /* for WATCH, from level 2; without granted: a more exact cause */
};

/* Encodes the fields of the push's type; the others are zero. */
void fl_push_encode(struct fl_buf *buf, const struct fl_push *push);
int fl_push_decode(const void *data, size_t len, struct fl_push *ret_push);

/* The first byte of a frame on a link. */
enum fl_link_frame { FL_LINK_REQUEST = 1, FL_LINK_REPLY = 2, FL_LINK_PUSH = 3 };

#endif
