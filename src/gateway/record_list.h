/* Merges the nodes' records into one page of ListRecord or ListLosses. Does no I/O. */
#ifndef FL_GATEWAY_RECORD_LIST_H
#define FL_GATEWAY_RECORD_LIST_H

#include "node/record_book.h"
#include "placement/placement.h"
#include "protocol/calls.h"

struct fl_record_list {
    struct fl_arena *arena;
    uint64_t instance;
    struct fl_str reader; /* The identity of the caller. */
    Fencelock__V1__ListRecordRequest request;
    const struct fl_loss_line **rows;
    struct fl_node_span **spans;
    size_t n_rows, n_spans;
    uint64_t flood_unix_ms; /* The newest event that any node has only counted. */
    /* The time until which a recent outage may still cause expiries: the earliest that any node
     * reports, or UINT64_MAX if none has. */
    uint64_t expiring_unix_ms;
    /* The two forms of the result. The second is complete only for a query of losses. */
    Fencelock__V1__ListRecordResponse record;
    Fencelock__V1__ListLossesResponse losses;
};

/* Creates an empty list in the arena. All these functions copy the strings that they are given. */
struct fl_record_list *fl_record_list_new(struct fl_arena *arena, uint64_t instance,
                                          const Fencelock__V1__ListRecordRequest *request,
                                          struct fl_str reader);
/* Adds the lines with which one node answered ListRecord or, if it runs 0.13.0, ListLosses. */
void fl_record_list_add(struct fl_record_list *list, struct fl_str lines);
void fl_record_list_add_missing(struct fl_record_list *list, uint64_t node_id, const char *error);
/* Adds the names of all other clusters in the placement table, which may be NULL. The caller may
 * need to ask all of them, because the rows of a name that has moved stay in its former cluster. */
void fl_record_list_add_clusters(struct fl_record_list *list, const struct fl_placement *table);
/* Merges the nodes' rows, and completes the results. The access rules are checked again here,
 * because a node that lags may have applied outdated ones. */
void fl_record_list_finish(struct fl_record_list *list, const struct fl_rules *rules);

#endif
