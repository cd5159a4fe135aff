/* Decides why a lock was lost, from what the nodes recorded, and says it in words.
 *
 * A node that saw no leader for a minute cannot tell whether the cluster was down, or only the node
 * itself was cut off. So the shortest outage that any node saw counts, and it counts as the
 * cluster's only if most voters have a record. One node that saw a leader throughout is enough to
 * clear the cluster. */
#ifndef FL_PROTOCOL_LOSS_VERDICT_H
#define FL_PROTOCOL_LOSS_VERDICT_H

#include "protocol/loss_line.h"

struct fl_loss_verdict {
    struct fl_loss_line loss;
    bool has_majority; /* of the voters as witnesses of `loss.outage_ms` */
};

/* `records` has one line about the same loss from each of `n` nodes, and at least one. */
struct fl_loss_verdict fl_loss_verdict_of(const struct fl_loss_line *const *records, size_t n);
/* Appends a sentence without a capital letter or a full stop. */
void fl_loss_verdict_explain(const struct fl_loss_verdict *verdict, struct fl_buf *out);
/* The beginning of that sentence. */
const char *fl_loss_cause_text(enum fl_loss_cause cause);

#endif
