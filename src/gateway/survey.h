/* A survey serves a call that must ask all nodes. It sends one request on each link, and combines
 * the replies. For Status it adds the verdict on the cluster's health, and for ListRecord and
 * ListLosses it merges the nodes' records. */
#ifndef FL_GATEWAY_SURVEY_H
#define FL_GATEWAY_SURVEY_H

#include "gateway/gateway.h"
#include "gateway/outcome.h"
#include "protocol/calls.h"

struct fl_survey;

/* The callback that receives a survey's result. `response` is the packed response if `failure` is
 * NULL, and is empty otherwise. */
typedef void fl_survey_done(void *ctx, struct fl_str response, const struct fl_rpc_status *failure);

/* Returns false, with the error in `outcome`, for a query of the record that asks for another
 * identity's sources without the right, or for a name that another cluster grants. */
bool fl_survey_is_allowed(const struct fl_gateway *gateway, const struct fl_request *request,
                          const ProtobufCMessage *message, struct fl_outcome *outcome);
/* Starts asking all nodes. The survey calls `done` once, and then frees itself. Returns NULL if it
 * has already done both. */
struct fl_survey *fl_survey_start(struct fl_gateway *gateway, const struct fl_request *request,
                                  const ProtobufCMessage *message, fl_survey_done *done, void *ctx);
/* Cancels and frees a survey whose `done` callback has not been called yet. It will not be
 * called. */
void fl_survey_free(struct fl_survey *survey);

#endif
