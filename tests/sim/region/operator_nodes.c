/* `fencelock node` and `init`, also at the wrong time or place. */
#include <stdio.h>

#include "base/alloc.h"
#include "operator.h"
#include "raft/formation.h"

#define POLL_MS     500
#define PATIENCE_MS 60000

static unsigned between(struct region *g, unsigned low, unsigned high)
{
    return (unsigned)timeline_between(g->time, low, high);
}

/* NULL: the node is down, or knows no such member. */
static const struct fl_member_info *find_member(const struct replica *r, uint64_t server,
                                                struct fl_member_list *ret_list)
{
    ret_list->n = 0;
    if (replica_is_up(r))
        *ret_list = fl_member_list_of(r->engine);
    return fl_member_list_find(ret_list, server);
}

void operator_wipe(struct replica *r)
{
    timeline_tell(r->process.time, "%s gets an empty disk", r->process.name);
    replica_crash(r, true);
    replica_renew(r);
    replica_start(r);
}

void operator_add_node(struct operator_desk *desk, struct region *g, unsigned id, unsigned at_host,
                       const char *role, unsigned replaces)
{
    Fencelock__V1__AddNodeRequest request = FENCELOCK__V1__ADD_NODE_REQUEST__INIT;
    char address[16];

    snprintf(address, sizeof address, "n%u:1", at_host);
    timeline_tell(g->time, "node add %s%u %s, role \"%s\", replaces %u", g->letter, id, address,
                  role, replaces);
    request.node_id = id;
    request.address = address;
    request.role = (char *)(uintptr_t)role;
    request.replaces = replaces;
    (void)tool_call(desk, fl_str_from(g->endpoints), g->truth->instance,
                    "/fencelock.v1.AdminService/AddNode", &request.base);
}

static void remove_node(struct operator_desk *desk, struct region *g, unsigned id)
{
    Fencelock__V1__RemoveNodeRequest request = FENCELOCK__V1__REMOVE_NODE_REQUEST__INIT;

    timeline_tell(g->time, "node remove %s%u", g->letter, id);
    request.node_id = id;
    (void)tool_call(desk, fl_str_from(g->endpoints), g->truth->instance,
                    "/fencelock.v1.AdminService/RemoveNode", &request.base);
}

void operator_form(struct operator_desk *desk, struct region *g)
{
    const struct truth *before = g->replicas[1].truth;

    timeline_tell(g->time, "init in region %s", g->letter);
    for (unsigned ms = 0; ms < 2 * FL_FORMATION_LISTEN_MS && g->replicas[1].truth == before;
         ms += POLL_MS) {
        for (unsigned id = 1; id <= g->options.replica.voters; id++)
            replica_form(&g->replicas[id]);
        operator_wait(desk, POLL_MS);
    }
}

/* One round. True: hosts 1 to `n` vote, and none is being replaced. */
static bool want_voters(struct operator_desk *desk, struct region *g, unsigned n)
{
    bool is_complete = true;

    for (unsigned id = 1; id <= n; id++) {
        const struct replica *leader = region_leader(g);
        struct replica *r = &g->replicas[id];
        const struct fl_member_info *member;
        struct fl_member_list list;

        if (leader == NULL)
            return false;
        member = find_member(leader, r->server, &list);
        if (member != NULL && member->role == FL_MEMBER_VOTER && list.n <= n)
            continue;
        is_complete = false;
        if (member == NULL && r->instance != 0) /* it was removed */
            operator_wipe(r);
        operator_add_node(desk, g, id, id, "voter", 0);
    }
    return is_complete;
}

void operator_grow(struct operator_desk *desk, struct region *g, unsigned n)
{
    uint64_t end_us = g->time->now_us + PATIENCE_MS * (uint64_t)MS;

    while (!timeline_has_failed(g->time) && !want_voters(desk, g, n)) {
        if (g->time->now_us > end_us)
            timeline_fail(g->time, "repeated `node add` does not make all nodes of %s voters",
                          g->letter);
        operator_wait(desk, POLL_MS);
    }
}

/* --- Mistakes --- */

/* Whether a further member keeps dialling node 1. */
static bool is_expected_by_member(const struct region *g)
{
    for (unsigned id = g->options.replica.voters + 1; id <= g->options.nodes; id++) {
        const struct replica *r = &g->replicas[id];
        struct fl_member_list list;

        if (r->truth == g->truth && find_member(r, r->server, &list) != NULL &&
            fl_engine_members_index(r->engine) != 0 && fl_member_list_find(&list, 1) != NULL)
            return true;
    }
    return false;
}

/* The first nodes have lost their disks, and the operator forgets that the cluster has grown. */
static void init_again(struct operator_desk *desk, struct region *g)
{
    const struct truth *cluster = g->truth;

    operator_calm(desk);
    operator_wait(desk, 2000); /* a removal of node 1 may be on its way */
    if (!is_expected_by_member(g))
        return;
    g->world->happened[FAULT_INIT_MISPLACED]++;
    desk->has_lost_disks = true;
    for (unsigned id = 1; id <= g->options.replica.voters; id++)
        operator_wipe(&g->replicas[id]);
    operator_wait(desk, between(g, 0, 1) * (uint64_t)FL_FORMATION_LISTEN_MS);
    operator_form(desk, g);
    if (g->truth != cluster)
        timeline_fail(g->time, "`init` forms a second cluster beside a running member");
}

static void want_anything(struct operator_desk *desk, struct region *g, unsigned id)
{
    static const char *const roles[] = {"voter", "voter", "standby", "same", ""};
    unsigned at_host = between(g, 0, 3) == 0 ? between(g, 0, g->options.nodes) : id;
    const char *role = roles[between(g, 0, FL_ARRAY_LEN(roles) - 1)];
    unsigned replaces = between(g, 0, 2) == 0 ? between(g, 1, g->options.nodes) : 0;

    g->world->happened[FAULT_WRONG_ADDRESS] += at_host != id;
    for (unsigned n = between(g, 1, 3); n > 0; n--) {
        operator_add_node(desk, g, id, at_host, role, replaces);
        operator_wait(desk, between(g, 0, POLL_MS));
    }
}

void operator_change_nodes(struct operator_desk *desk, struct region *g)
{
    unsigned id = between(g, 1, g->options.nodes);

    switch (between(g, 0, 7)) {
    case 0:
        g->world->happened[FAULT_DISK_LOST]++;
        desk->has_lost_disks = true;
        operator_wipe(&g->replicas[id]);
        break;
    case 1:
        remove_node(desk, g, id);
        break;
    case 2:
        init_again(desk, g);
        break;
    default:
        want_anything(desk, g, id);
    }
}
