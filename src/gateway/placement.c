/* The placement table of the cluster, for requests that no node sees: fast locks, which are in the
 * Redis of their name's home, and those that a limit stops. For all others the nodes decide.
 */
#include <stdlib.h>

#include "base/alloc.h"
#include "base/error.h"
#include "gateway/internal.h"

static void keep_newest_table(struct fl_gateway *gateway, struct fl_str text)
{
    struct fl_placement *table;
    char why[256];

    if (text.len == 0 || fl_placement_parse_copy(text, &table, why) < 0)
        return;
    if (gateway->placement != NULL && table->version <= gateway->placement->version) {
        free(table); /* from a node that is behind */
        return;
    }
    free(gateway->placement);
    gateway->placement = table;
}

/* The table follows. */
void fl_gateway__predecessors_received(void *ctx, struct fl_str ids)
{
    struct fl_gateway *gateway = ctx;
    struct fl_lineage lineage = fl_lineage_parse(ids);

    if (lineage.n != 0)
        gateway->lineage = lineage;
}

void fl_gateway__placement_received(void *ctx, uint64_t instance, struct fl_str text)
{
    struct fl_gateway *gateway = ctx;
    bool is_new = instance != 0 && instance != gateway->instance;

    if (is_new)
        gateway->instance = instance;
    if (is_new && gateway->fast != NULL)
        fl_fast_link_store_prefixes(gateway->fast);
    keep_newest_table(gateway, text);
    fl_gateway__announce(gateway);
}

bool fl_gateway__knows_placement(const struct fl_gateway *gateway, struct fl_outcome *outcome)
{
    if (gateway->instance != 0 || gateway->fast == NULL)
        return true;
    fl_outcome_set(outcome, FL_REASON_NODE_STARTING);
    return false;
}

bool fl_gateway__redirect(const struct fl_gateway *gateway, const struct fl_request *request,
                          struct fl_outcome *outcome)
{
    const struct fl_placed_cluster *home =
        fl_call_home(gateway->placement, gateway->instance, request);

    if (home != NULL)
        fl_outcome_set_home(outcome,
                            &(struct fl_reply_home){home->name, home->endpoints, home->url});
    return home != NULL;
}

void fl_gateway__not_sent(const struct fl_gateway *gateway, const struct fl_request *request,
                          int error, struct fl_outcome *outcome)
{
    if (error != FL_E_BUSY || !fl_gateway__redirect(gateway, request, outcome))
        fl_outcome_of_error(outcome, error);
}

struct fl_outcome *fl_gateway__elsewhere(const struct fl_gateway *gateway,
                                         const struct fl_request *request)
{
    const struct fl_placed_cluster *home = NULL;
    struct fl_outcome *outcome;

    if (request->type == FL_REQ_RELEASE && request->name.len != 0)
        home = fl_placement_elsewhere(gateway->placement, gateway->instance, request->name, false);
    else
        home = fl_call_home(gateway->placement, gateway->instance, request);
    if (home == NULL)
        return NULL;
    outcome = fl_xalloc(sizeof *outcome);
    fl_outcome_set_home(outcome, &(struct fl_reply_home){home->name, home->endpoints, home->url});
    return outcome;
}

void fl_gateway__prefer_home(const struct fl_outcome *elsewhere, enum fl_request_type type,
                             bool may_be_repeated, struct fl_outcome *failure)
{
    bool is_not_held =
        failure->reason == FL_REASON_SESSION_NOT_FOUND || failure->reason == FL_REASON_STALE_TOKEN;

    if (elsewhere == NULL ||
        !(type == FL_REQ_RELEASE ? is_not_held : failure->reason == FL_REASON_NO_LEADER))
        return;
    if (type != FL_REQ_ACQUIRE || !may_be_repeated) {
        failure->status = elsewhere->status;
        return;
    }
    /* WRONG_HOME is final, but a leader with a newer table may have granted an earlier attempt. */
    failure->status.home = elsewhere->status.home;
    failure->status.home_endpoints = elsewhere->status.home_endpoints;
    failure->status.home_url = elsewhere->status.home_url;
}

bool fl_gateway__is_home(const struct fl_gateway *gateway, const struct fl_request *request,
                         struct fl_outcome *outcome)
{
    if (gateway->fast == NULL || request->tier != FL_TIER_FAST ||
        !fl_call_has(request->type, FL_CALL_AT_HOME | FL_CALL_GRANTS))
        return true;
    return fl_gateway__knows_placement(gateway, outcome) &&
           !fl_gateway__redirect(gateway, request, outcome);
}
