/* Merges the nodes' records of lost locks into one page of ListLosses. Does no I/O. */
#ifndef FL_GATEWAY_LOSS_LIST_H
#define FL_GATEWAY_LOSS_LIST_H

#include "node/loss_book.h"
#include "placement/placement.h"
#include "protocol/calls.h"

struct fl_loss_list {
    struct fl_arena *arena;
    uint64_t instance;
    struct fl_str identity; /* of the caller */
    uint64_t since_unix_ms;
    size_t page_size;
    const struct fl_loss_line **records;
    struct fl_loss_span **spans;
    size_t n_records, n_spans;
    uint64_t omitted_index, omitted_unix_ms; /* the last omission that any node reports */
    uint64_t expiring_unix_ms;               /* the earliest that any node reports */
    Fencelock__V1__ListLossesResponse response;
};

/* The list lives in the arena. It copies the strings that these functions get. */
struct fl_loss_list *fl_loss_list_new(struct fl_arena *arena, uint64_t instance,
                                      const Fencelock__V1__ListLossesRequest *request,
                                      struct fl_str identity);
/* Adds the answer of one node. */
void fl_loss_list_add(struct fl_loss_list *list, struct fl_str lines);
void fl_loss_list_add_missing(struct fl_loss_list *list, uint64_t node_id, const char *error);
/* Names all other clusters of the table, which may be NULL. The losses of a name that has moved
 * stay at its former home. */
void fl_loss_list_add_clusters(struct fl_loss_list *list, const struct fl_placement *table);
/* Completes the response. Checks the rules again, because a node that is behind has old ones. */
void fl_loss_list_finish(struct fl_loss_list *list, const struct fl_rules *rules);

#endif
