/* Status of all nodes: sends one request per link, and adds the verdict to the replies. */
#ifndef FL_GATEWAY_SURVEY_H
#define FL_GATEWAY_SURVEY_H

#include "gateway/gateway.h"

struct fl_survey;

/* Calls `done` once with a packed StatusResponse, and then frees itself. NULL: that has already
 * happened. */
struct fl_survey *fl_survey_start(struct fl_gateway *gateway, const struct fl_request *request,
                                  void (*done)(void *ctx, struct fl_str response), void *ctx);
/* Before `done`, which then is not called. */
void fl_survey_free(struct fl_survey *survey);

#endif
