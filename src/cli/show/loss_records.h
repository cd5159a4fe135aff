/* Reads the lists of lost locks from all clusters of a service. A prefix does not say which cluster
 * to ask, because the losses of a name that has moved stay at its former home. */
#ifndef FL_CLI_SHOW_LOSS_RECORDS_H
#define FL_CLI_SHOW_LOSS_RECORDS_H

#include "base/error.h"
#include "cli/cli.h"
#include "placement/placement.h"

struct cli_loss_query {
    const char *prefix; /* or NULL */
    uint64_t since_unix_ms;
    uint32_t max; /* rows */
};

/* What one cluster has sent. */
struct cli_loss_record {
    char *cluster;  /* its name; NULL: there is only one, or the names are not known */
    json_t *losses; /* the newest `max` */
    size_t total;
    json_t *counts;  /* of all losses, by cause */
    json_t *holders; /* {client, identity, count} of all losses, under arbitrary keys */
    json_t *missing_nodes, *other_homes;
    uint64_t complete_since_unix_ms; /* UINT64_MAX: not complete */
    uint64_t omitted_unix_ms, may_expire_until_unix_ms;
    bool has_early_gap; /* before `complete_since_unix_ms` */
    bool names_all_clusters;
    struct fl_error_info error; /* with one, the other fields may cover some pages */
};

struct cli_loss_records {
    struct cli_loss_record at[FL_PLACEMENT_CLUSTERS_MAX + 1]; /* one may be in no table */
    size_t n;
    char table_error[256]; /* why no other cluster was asked; empty: all were */
};

/* Fails only if the cluster at the command's endpoints does. Call cli_loss_records_deinit() after
 * an error, too. */
int cli_loss_records_read(const struct cli_common *common, const struct cli_loss_query *query,
                          struct cli_loss_records *ret_records, struct fl_error_info *error);
void cli_loss_records_deinit(struct cli_loss_records *records);

#endif
