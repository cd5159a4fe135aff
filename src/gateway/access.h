/* The calls GetAccess and SetAccess. The gateway reads and writes the document's text, so that the
 * leader and the log see only its encoded parts. */
#ifndef FL_GATEWAY_ACCESS_H
#define FL_GATEWAY_ACCESS_H

#include "gateway/caller.h"

/* A SetAccess call whose document was read. */
struct fl_access_edit;

/* Reads and checks the document, and fills in `request`, which then borrows from the result. NULL:
 * `outcome` has the error. */
struct fl_access_edit *fl_access_edit_new(const struct fl_gateway *gateway,
                                          const struct fl_caller *caller,
                                          const Fencelock__V1__SetAccessRequest *message,
                                          struct fl_request *request, struct fl_outcome *outcome);
/* The response to the leader's reply. */
ProtobufCMessage *fl_access_edit_response(const struct fl_access_edit *edit, struct fl_arena *arena,
                                          const struct fl_reply *reply);
void fl_access_edit_free(struct fl_access_edit *edit);

/* The response to GetAccess, once the leader has answered. */
ProtobufCMessage *fl_access_response(const struct fl_gateway *gateway, struct fl_arena *arena);

#endif
