/* The list of servers in a Raft configuration. A node whose data directory is being replaced
 * appears as two servers. */
#ifndef FL_RAFT_MEMBER_LIST_H
#define FL_RAFT_MEMBER_LIST_H

#include "net/handshake.h"
#include "raft/engine.h"
#include "raft/message.h"

struct fl_member_list {
    unsigned n;
    /* The servers, in the order in which they were added. */
    struct fl_member_info at[FL_MEMBERS_MAX];
};

/* Returns the servers of the engine's current configuration. Their addresses are valid only until
 * the configuration changes. */
struct fl_member_list fl_member_list_of(const struct fl_engine *engine);

/* Finds a server by its server ID, or by its node ID. If the node has several servers, the oldest
 * is returned. Returns NULL if there is none. */
const struct fl_member_info *fl_member_list_find(const struct fl_member_list *list, uint64_t id);

/* Writes the list in the form "ID=HOST:PORT,...". The IDs are server IDs if `has_server_ids` is
 * true, and node IDs otherwise. */
void fl_member_list_write(const struct fl_member_list *list, bool has_server_ids,
                          char out[FL_HANDSHAKE_MEMBERS_MAX + 1]);

#endif
