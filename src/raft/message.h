/* Messages between engines, and their encoding (docs/internals/peer-protocol.md). The connection's
 * handshake identifies the sender, so messages do not contain it. */
#ifndef FL_RAFT_MESSAGE_H
#define FL_RAFT_MESSAGE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "store/entry.h"

#define FL_RAFT_MESSAGE_VERSION 1

/* The size limit for the entries of one append message, unless a single entry is larger. A peer
 * that lags more gets several messages, so that heartbeats are not delayed. */
#define FL_RAFT_APPEND_BYTES_MAX (1024 * 1024)
/* The largest entry that the decoder accepts. */
#define FL_RAFT_ENTRY_BYTES_MAX (16 * 1024 * 1024)
/* The maximum number of servers in a cluster, and so in a configuration from a peer. */
#define FL_MEMBERS_MAX 16
/* Limits for a stored configuration: servers, and encoded bytes. */
#define FL_RAFT_SERVERS_MAX             32
#define FL_RAFT_CONFIGURATION_BYTES_MAX (64 * 1024)

/* Numbers are part of the protocol. */
enum fl_raft_message_type {
    FL_RAFT_APPEND = 1,           /* log_index, log_term: of the entry before; commit; entries */
    FL_RAFT_APPEND_RESULT = 2,    /* log_index: last; rejected: the rejected index, or 0; is_old */
    FL_RAFT_VOTE = 3,             /* log_index, log_term: last; is_pre_vote, disrupts */
    FL_RAFT_VOTE_RESULT = 4,      /* is_granted, is_pre_vote */
    FL_RAFT_INSTALL_SNAPSHOT = 5, /* snapshot without content */
    FL_RAFT_TIMEOUT_NOW = 6,      /* log_index, log_term: last */
    FL_RAFT_PING = 7,             /* seq */
    FL_RAFT_PONG = 8,             /* term and seq of the ping */
};

struct fl_raft_message {
    uint8_t type;
    uint64_t from, to; /* not encoded */
    uint64_t term;
    uint64_t log_index, log_term;
    uint64_t commit, rejected, seq;
    bool is_old;      /* answers a request of an older term, and is valid only for that term */
    bool is_pre_vote; /* only asks whether the election could be won */
    bool disrupts;    /* the leader itself requested this election */
    bool is_granted;
    uint16_t features, capacity;
    unsigned n;
    struct fl_entry **entries;    /* n references; borrowed in messages from the engine */
    struct fl_snapshot *snapshot; /* a reference; borrowed in messages from the engine */
};

/* Appends the message to `buf`. */
void fl_raft_message_encode(struct fl_buf *buf, const struct fl_raft_message *message);
/* FL_E_MALFORMED, FL_E_VERSION, FL_E_CORRUPT (checksum), FL_E_TOO_BIG. Decoded messages have passed
 * fl_raft_message_check(). */
int fl_raft_message_decode(const void *data, size_t len, struct fl_raft_message **ret_message);
void fl_raft_message_free(struct fl_raft_message *message);

/* Whether the fields are consistent: terms do not decrease along the log, and are at most the
 * message's term; index 0 and term 0 occur only together; configurations are valid. 0 or
 * FL_E_MALFORMED. */
int fl_raft_message_check(const struct fl_raft_message *message);
/* Whether libraft can decode a configuration: distinct IDs and addresses, known roles. */
int fl_raft_configuration_check(const void *data, size_t len);

#endif
