/* The calls that ask all nodes: sends one request per link, and combines the replies. Status gets
 * the verdict, and ListLosses the merged records. */
#ifndef FL_GATEWAY_SURVEY_H
#define FL_GATEWAY_SURVEY_H

#include "gateway/gateway.h"
#include "gateway/outcome.h"
#include "protocol/calls.h"

struct fl_survey;

/* Gets the packed response, unless `failure` is set. */
typedef void fl_survey_done(void *ctx, struct fl_str response, const struct fl_rpc_status *failure);

/* Calls `done` once, and then frees itself. NULL: that has already happened. */
struct fl_survey *fl_survey_start(struct fl_gateway *gateway, const struct fl_request *request,
                                  const ProtobufCMessage *message, fl_survey_done *done, void *ctx);
/* Before `done`, which then is not called. */
void fl_survey_free(struct fl_survey *survey);

#endif
