/* Tells the nodes which secrets of the access document are in use at this gateway, and how near the
 * teams are to their rate limits. */
#ifndef FL_GATEWAY_TEAM_METER_H
#define FL_GATEWAY_TEAM_METER_H

#include "core/access.h"
#include "gateway/router.h"

struct fl_team_meter;

/* Borrows `access`. */
struct fl_team_meter *fl_team_meter_new(const struct fl_access *access, uint64_t now_ms);
void fl_team_meter_free(struct fl_team_meter *meter);

/* A client at `address` has used the secret with this place among the document's items. */
void fl_team_meter_used(struct fl_team_meter *meter, uint64_t now_ms, size_t item,
                        const char *address);
/* Counts `n` acquires or queries of an identity. `team` is its fl_access_team(), or NULL. */
void fl_team_meter_count(struct fl_team_meter *meter, struct fl_str identity,
                         const struct fl_team *team, enum fl_team_limit limit, unsigned n);
/* Call regularly. */
void fl_team_meter_report(struct fl_team_meter *meter, uint64_t now_ms, struct fl_router *router);

#endif
