/* The servers of a configuration. A node that is being replaced has two. */
#ifndef FL_RAFT_MEMBER_LIST_H
#define FL_RAFT_MEMBER_LIST_H

#include "net/handshake.h"
#include "raft/engine.h"

/* The limit for one cluster. */
#define FL_MEMBERS_MAX 16

struct fl_member_list {
    unsigned n;
    struct fl_member_info at[FL_MEMBERS_MAX]; /* in the order in which they were added */
};

/* The addresses are borrowed until the configuration changes. */
struct fl_member_list fl_member_list_of(const struct fl_engine *engine);

/* By server ID, or the oldest server of a node by its node ID. NULL: none. */
const struct fl_member_info *fl_member_list_find(const struct fl_member_list *list, uint64_t id);

/* Writes "ID=HOST:PORT,...", with server IDs or node IDs. */
void fl_member_list_write(const struct fl_member_list *list, bool has_server_ids,
                          char out[FL_HANDSHAKE_MEMBERS_MAX + 1]);

#endif
