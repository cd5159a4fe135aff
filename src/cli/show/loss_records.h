/* Reads the lists of lost locks from all clusters of a service. Even a query for one prefix must
 * ask every cluster, because the losses of a name that has moved stay in its former cluster. */
#ifndef FL_CLI_SHOW_LOSS_RECORDS_H
#define FL_CLI_SHOW_LOSS_RECORDS_H

#include "base/error.h"
#include "cli/cli.h"
#include "placement/placement.h"

struct cli_loss_query {
    const char *prefix; /* Only locks with this prefix are listed. May be NULL. */
    const char *team;   /* Only this identity's locks are listed. May be NULL. */
    uint64_t since_unix_ms;
    uint32_t max; /* The maximum number of losses to show. */
};

/* The lost locks that one cluster has reported. */
struct cli_loss_record {
    /* The cluster's name, or NULL if there is only one cluster or the names are unknown. */
    char *cluster;
    json_t *losses; /* The newest losses, up to the query's `max`. */
    size_t total;
    json_t *counts; /* The number of losses for each cause, including those beyond `max`. */
    /* The number of losses for each holder, as objects {client, identity, count}. The keys under
     * which they are stored have no meaning. */
    json_t *holders;
    json_t *missing_nodes, *other_homes;
    /* The time since which the list is complete, or UINT64_MAX if it may lack even recent
     * losses. */
    uint64_t complete_since_unix_ms;
    uint64_t omitted_unix_ms, may_expire_until_unix_ms;
    bool has_early_gap; /* Losses before `complete_since_unix_ms` may be missing. */
    bool names_all_clusters;
    /* The error, if reading failed. The other fields may then cover only the first pages. */
    struct fl_error_info error;
};

struct cli_loss_records {
    /* The extra element is for the command's own cluster, which may not be in the placement
     * table. */
    struct cli_loss_record at[FL_PLACEMENT_CLUSTERS_MAX + 1];
    size_t n;
    /* The reason why the other clusters could not be asked, or empty if they all were. */
    char table_error[256];
};

/* Reads the losses that match `query` from every cluster. This fails only if the cluster at the
 * command's endpoints fails. Errors of other clusters are stored in their records. Call
 * cli_loss_records_deinit() afterwards, even after an error. */
int cli_loss_records_read(const struct cli_common *common, const struct cli_loss_query *query,
                          struct cli_loss_records *ret_records, struct fl_error_info *error);
void cli_loss_records_deinit(struct cli_loss_records *records);

#endif
