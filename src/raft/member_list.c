#include "raft/member_list.h"

#include <inttypes.h>
#include <stdio.h>

struct fl_member_list fl_member_list_of(const struct fl_engine *engine)
{
    struct fl_member_list list;

    list.n = fl_engine_members(engine, list.at, FL_MEMBERS_MAX);
    if (list.n > FL_MEMBERS_MAX)
        list.n = FL_MEMBERS_MAX;
    return list;
}

const struct fl_member_info *fl_member_list_find(const struct fl_member_list *list, uint64_t id)
{
    for (unsigned i = 0; i < list->n; i++)
        if (list->at[i].id == id || fl_server_node(list->at[i].id) == id)
            return &list->at[i];
    return NULL;
}

void fl_member_list_write(const struct fl_member_list *list, bool has_server_ids,
                          char out[FL_HANDSHAKE_MEMBERS_MAX + 1])
{
    const size_t size = FL_HANDSHAKE_MEMBERS_MAX + 1;
    size_t len = 0;

    out[0] = '\0';
    for (unsigned i = 0; i < list->n && len < size; i++) {
        uint64_t id = has_server_ids ? list->at[i].id : fl_server_node(list->at[i].id);

        len += (size_t)snprintf(out + len, size - len, "%s%" PRIu64 "=%s", i == 0 ? "" : ",", id,
                                list->at[i].address);
    }
}
