/* How release 0.2.0 asks and answers. It sends any call with the ID of its own cluster in the
 * header fencelock-cluster. The other cluster refuses with WRONG_CLUSTER, and its answer is in the
 * headers and in the `field` of that refusal. */
#ifndef FL_IDENTITY_REFUSAL_H
#define FL_IDENTITY_REFUSAL_H

#include "base/str.h"
#include "identity/identity.h"

/* Writes the listing and the table's ID; empty for UNKNOWN. */
void fl_refusal_write_field(const struct fl_identity_answer *answer, char *field, size_t size);
/* The reverse. Leaves the other members of `answer` alone. */
void fl_refusal_read_field(struct fl_str field, struct fl_identity_answer *answer);

#endif
