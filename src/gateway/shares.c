/* Refuses a team whose connections have used up its share of this process (net/shares.h), and
 * reports each team's connections to the nodes. */
#include "net/shares.h"
#include "base/alloc.h"
#include "gateway/internal.h"
#include "protocol/team_connections.h"

#define REPORT_EVERY_MS 1000
/* A report takes no further team when it has this size. */
#define REPORT_BYTES (FL_MESSAGE_STR_MAX - 512)
#define RETRY_MS     1000

/* Whether the request would keep a connection busy, or use more of this process's memory, for a
 * long time. A request that keeps or releases a lock never does. Neither does the resume of a
 * lease's wait, which may already be granted and never joins the queue. */
static bool adds_to(unsigned shortages, const struct fl_request *request)
{
    if (request->type != FL_REQ_ACQUIRE)
        return request->type == FL_REQ_OPEN_SESSION || request->type == FL_REQ_WATCH;
    if (request->acquire.terms.lease_ms != 0)
        return request->acquire.wait_ms != 0 && !request->acquire.terms.resume;
    return request->acquire.wait_ms != 0 && (shortages & FL_SHORT_OF_MEMORY) != 0;
}

bool fl_gateway__is_over_share(const struct fl_gateway *gateway, const struct fl_request *request,
                               struct fl_outcome *outcome)
{
    unsigned shortages;

    if (gateway->shares.all == NULL || request->identity.len == 0)
        return false;
    shortages = fl_shares_shortages(gateway->shares.all, request->identity);
    if (shortages == 0 || !adds_to(shortages, request))
        return false;
    fl_outcome_set_text(outcome, FL_REASON_BUSY,
                        "the connections of \"%.*s\" have used up its share of this gateway's %s: "
                        "close unused clients, sessions and watches. See `fencelock team ls`",
                        FL_STR_ARGS(request->identity),
                        (shortages & FL_SHORT_OF_DESCRIPTORS) != 0 ? "file descriptors" : "memory");
    outcome->status.retry_after_ms = RETRY_MS;
    return true;
}

static void put_teams(struct fl_buf *out, const struct fl_shares *shares, bool are_short)
{
    FL_LIST_EACH(link, &shares->teams)
    {
        const struct fl_team_share *team = FL_CONTAINER_OF(link, struct fl_team_share, in_shares);
        unsigned shortages = fl_shares_shown_shortages(shares, team);

        if ((shortages != 0) != are_short || out->len >= REPORT_BYTES || team->identity.len == 0 ||
            team->identity.len > FL_IDENTITY_MAX)
            continue;
        fl_team_connections_put(out, &(struct fl_team_connections){
                                         .identity = team->identity,
                                         .n = team->n,
                                         .bytes = team->bytes,
                                         .lacks_descriptors = shortages & FL_SHORT_OF_DESCRIPTORS,
                                         .lacks_memory = shortages & FL_SHORT_OF_MEMORY});
    }
}

void fl_gateway__shares_tick(struct fl_gateway *gateway, uint64_t now_ms)
{
    struct fl_request report = {.type = FL_REQ_REPORT_CONNECTIONS};
    struct fl_shares *shares = gateway->shares.all;
    struct fl_buf bytes = FL_BUF_INIT;

    if (shares == NULL)
        return;
    fl_shares_tick(shares, now_ms);
    if (now_ms < gateway->shares.report_at_ms || (shares->n == 0 && !gateway->shares.has_reported))
        return;
    gateway->shares.report_at_ms = now_ms + REPORT_EVERY_MS;
    gateway->shares.has_reported = shares->n != 0;
    fl_buf_put_u8(&bytes, fl_gateway__has_node(gateway));
    put_teams(&bytes, shares, true); /* first, in case the report is too long */
    put_teams(&bytes, shares, false);
    report.report.counts = fl_buf_str(&bytes);
    fl_router_tell_all(gateway->router, &report);
    fl_buf_deinit(&bytes);
}
