#include "cli/show/losses.h"

#include <stdio.h>

#include "cli/show/events.h"

/* From this number of losses on, the output begins with a summary. */
#define MASS_LOSS_MIN 10
/* The maximum number of holders that the summary lists. */
#define HOLDERS_MAX 5

/* --- The document: the records of all clusters together --- */

/* Adds the record's cluster name, if it has one, to `object`, and returns a new reference to
 * `object`. */
static json_t *with_cluster(json_t *object, const struct cli_loss_record *record)
{
    if (record->cluster != NULL)
        json_object_set_new(object, "cluster", json_string(record->cluster));
    return json_incref(object);
}

/* Merges the clusters' losses into one list of at most `max`, newest first. Timestamps decide the
 * order only between clusters. Each cluster's own losses keep the order of its log. */
static json_t *newest_losses(const struct cli_loss_records *records, size_t max)
{
    size_t n_taken[FL_ARRAY_LEN(records->at)] = {0};
    json_t *losses = json_array();

    while (json_array_size(losses) < max) {
        json_t *newest = NULL;
        size_t from = 0;

        for (size_t i = 0; i < records->n; i++) {
            json_t *loss = json_array_get(records->at[i].losses, n_taken[i]);

            if (cli_number_of(loss, "at_unix_ms") > cli_number_of(newest, "at_unix_ms") ||
                newest == NULL) {
                newest = loss;
                from = i;
            }
        }
        if (newest == NULL)
            break;
        n_taken[from]++;
        json_array_append_new(losses, with_cluster(newest, &records->at[from]));
    }
    return losses;
}

static json_t *counts_by_cause(const struct cli_loss_records *records)
{
    json_t *counts = json_object(), *count;
    const char *cause;

    for (size_t i = 0; i < records->n; i++) {
        json_object_foreach(records->at[i].counts, cause, count)
        {
            cli_add_to_number(counts, cause, json_integer_value(count));
        }
    }
    return counts;
}

static json_t *top_holders(const struct cli_loss_records *records)
{
    json_t *all = json_object(), *top = json_array(), *holder;
    const char *key;

    for (size_t i = 0; i < records->n; i++) {
        json_object_foreach(records->at[i].holders, key, holder)
        {
            json_t *sum = json_object_get(all, key);

            if (sum != NULL)
                cli_add_to_number(sum, "count", cli_number_of(holder, "count"));
            else
                json_object_set_new(all, key, json_copy(holder));
        }
    }
    json_object_foreach(all, key, holder)
    {
        cli_rank_row(top, json_incref(holder), "count", true, HOLDERS_MAX);
    }
    json_decref(all);
    return top;
}

static json_t *missing_nodes(const struct cli_loss_records *records)
{
    json_t *nodes = json_array();

    for (const struct cli_loss_record *r = records->at; r != records->at + records->n; r++)
        for (size_t i = 0; i < json_array_size(r->missing_nodes); i++)
            json_array_append_new(nodes, with_cluster(json_array_get(r->missing_nodes, i), r));
    return nodes;
}

/* Returns the names of the clusters whose losses could not be read. */
static json_t *missing_clusters(const struct cli_loss_records *records)
{
    json_t *names;

    if (records->table_error[0] != '\0')
        return json_incref(records->at[0].other_homes);
    names = json_array();
    for (size_t i = 0; i < records->n; i++)
        if (records->at[i].error.code < 0)
            json_array_append_new(names, json_string(records->at[i].cluster));
    return names;
}

static json_t *error_json(const char *message)
{
    char escaped[2048];

    return json_string(fl_str_as_utf8(message, escaped, sizeof escaped));
}

static json_t *clusters_json(const struct cli_loss_records *records)
{
    json_t *clusters = json_array();

    for (const struct cli_loss_record *r = records->at; r != records->at + records->n; r++) {
        bool is_unexplained = r->error.code < 0 && r->error.message[0] == '\0';

        if (r->cluster != NULL)
            json_array_append_new(
                clusters, json_pack("{s:s, s:o, s:o}", "name", r->cluster, "complete_since",
                                    cli_complete_since_json(r->complete_since_unix_ms), "error",
                                    error_json(is_unexplained ? fl_strerror(r->error.code)
                                                              : r->error.message)));
    }
    return clusters;
}

static uint64_t later_of(uint64_t a_ms, uint64_t b_ms)
{
    return a_ms > b_ms ? a_ms : b_ms;
}

/* Returns the fields that say whether and why the list is incomplete. "complete" and "at_least" can
 * both be false: the list of a cluster created today is not complete since yesterday, although no
 * loss is missing from it. */
static json_t *gaps_json(const struct cli_loss_records *records, uint64_t since_unix_ms)
{
    bool lacks_lines = records->table_error[0] != '\0';
    uint64_t complete_ms = lacks_lines ? UINT64_MAX : 0, omitted_ms = 0, expiring_ms = 0;

    for (const struct cli_loss_record *r = records->at; r != records->at + records->n; r++) {
        complete_ms = later_of(complete_ms, r->complete_since_unix_ms);
        omitted_ms = later_of(omitted_ms, r->omitted_unix_ms);
        expiring_ms = later_of(expiring_ms, r->may_expire_until_unix_ms);
        lacks_lines |= r->complete_since_unix_ms == UINT64_MAX ||
                       (r->has_early_gap && r->complete_since_unix_ms > since_unix_ms);
    }
    return json_pack(
        "{s:b, s:o, s:b, s:o, s:o, s:o, s:o, s:o, s:o}", "complete", complete_ms <= since_unix_ms,
        "complete_since", cli_complete_since_json(complete_ms), "at_least", lacks_lines, "omitted",
        omitted_ms != 0 ? cli_time_json(omitted_ms) : json_null(), "may_expire_until",
        expiring_ms != 0 ? cli_time_json(expiring_ms + 999) : json_null(), "missing_nodes",
        missing_nodes(records), "other_homes", missing_clusters(records), "clusters",
        clusters_json(records), "table_error", error_json(records->table_error));
}

static json_t *document_of(const struct cli_loss_records *records,
                           const struct cli_loss_query *query)
{
    json_t *document = gaps_json(records, query->since_unix_ms);
    size_t total = 0;

    for (size_t i = 0; i < records->n; i++)
        total += records->at[i].total;
    json_object_set_new(document, "total", json_integer((json_int_t)total));
    json_object_set_new(document, "counts", counts_by_cause(records));
    json_object_set_new(document, "top_holders", top_holders(records));
    json_object_set_new(document, "losses", newest_losses(records, query->max));
    json_object_set_new(document, "more", json_boolean(total > query->max));
    json_object_set_new(document, "since", cli_time_json(query->since_unix_ms));
    return document;
}

/* --- The text --- */

static bool is_true(const json_t *object, const char *key)
{
    return json_is_true(json_object_get(object, key));
}

static bool has_text(const json_t *object, const char *key)
{
    return json_string_length(json_object_get(object, key)) != 0;
}

static const char *count_prefix(const json_t *document)
{
    return is_true(document, "at_least") ? "at least " : "";
}

/* Prints a summary table whose rows each have a "count", and frees `rows`. */
static void print_counts(const json_t *document, json_t *rows, const struct cli_column *columns,
                         size_t n_columns)
{
    for (size_t i = 0; i < json_array_size(rows); i++) {
        json_t *row = json_array_get(rows, i);
        char text[48];

        snprintf(text, sizeof text, "%s%" JSON_INTEGER_FORMAT, count_prefix(document),
                 cli_number_of(row, "count"));
        json_object_set_new(row, "count", json_string(text));
        if (!has_text(row, "identity"))
            json_object_del(row, "identity");
    }
    cli_print_sparse_table(rows, columns, n_columns, 2);
    putchar('\n');
    json_decref(rows);
}

static void print_summary(const json_t *document)
{
    static const struct cli_column by_cause[] = {{"LOST", "count"}, {"CAUSE", "cause"}};
    static const struct cli_column by_holder[] = {
        {"LOST", "count"}, {"HOLDER", "client"}, {"IDENTITY", "identity"}};
    json_t *counts = json_object_get(document, "counts"), *causes = json_array(), *count;
    const char *cause;

    json_object_foreach(counts, cause, count)
    {
        cli_rank_row(causes, json_pack("{s:O, s:s}", "count", count, "cause", cause), "count", true,
                     json_object_size(counts));
    }
    print_counts(document, causes, by_cause, FL_ARRAY_LEN(by_cause));
    print_counts(document, json_deep_copy(json_object_get(document, "top_holders")), by_holder,
                 FL_ARRAY_LEN(by_holder));
}

static void print_losses(const json_t *document)
{
    const json_t *losses = json_object_get(document, "losses");

    if (json_array_size(losses) != 0)
        cli_print_events(losses, true);
    else
        cli_print_field("No lost locks are recorded since ", document, "since", ".\n");
    if (is_true(document, "more"))
        printf("These are the newest %zu of %s%" JSON_INTEGER_FORMAT
               " losses: use --max or a prefix.\n",
               json_array_size(losses), count_prefix(document), cli_number_of(document, "total"));
}

static void print_why_incomplete(const json_t *document)
{
    const json_t *clusters = json_object_get(document, "clusters");

    if (has_text(document, "table_error"))
        cli_print_field("This list may be incomplete, because the placement table, which names the "
                        "other clusters, cannot be read: ",
                        document, "table_error", ".\n");
    else if (json_array_size(clusters) == 0)
        puts("This list may be incomplete, because no node that answered has a working leader.");
    for (size_t i = 0; i < json_array_size(clusters); i++) {
        const json_t *cluster = json_array_get(clusters, i);

        if (has_text(cluster, "complete_since"))
            continue;
        cli_print_field("This list may be incomplete, because cluster ", cluster, "name", "");
        if (has_text(cluster, "error"))
            cli_print_field(" did not send its losses: ", cluster, "error", ".\n");
        else
            puts(" has no working leader, according to the nodes that answered.");
    }
}

static void print_gaps(const json_t *document)
{
    if (!has_text(document, "complete_since"))
        print_why_incomplete(document);
    else if (is_true(document, "complete"))
        cli_print_field("This list is complete for strict locks since ", document, "since", ".\n");
    else
        cli_print_field("This list is complete for strict locks since ", document, "complete_since",
                        ". Earlier losses may be missing.\n");
    if (has_text(document, "may_expire_until"))
        cli_print_field("After a recent outage or restart, more sessions may still expire until ",
                        document, "may_expire_until", ": run this command again then.\n");
    cli_print_missing_nodes(document);
    if (has_text(document, "table_error"))
        cli_note_other_homes(document);
}

static void print_text(const json_t *document)
{
    if (cli_number_of(document, "total") >= MASS_LOSS_MIN || is_true(document, "more"))
        print_summary(document);
    print_losses(document);
    print_gaps(document);
}

int cli_show_losses(const struct cli_common *common, const struct cli_loss_query *query)
{
    struct cli_loss_records records;
    struct fl_error_info error;
    json_t *document = NULL;

    if (cli_loss_records_read(common, query, &records, &error) == 0)
        document = document_of(&records, query);
    cli_loss_records_deinit(&records);
    if (document == NULL)
        return cli_request_error(common, &error);
    if (common->json)
        cli_print_json(json_incref(document));
    else
        print_text(document);
    json_decref(document);
    return 0;
}
