#include "cli/show/losses.h"

#include <stdio.h>

#include "base/clock.h"
#include "cli/show/report.h"

#define PAGE_SIZE 1000
/* Fewer losses need no summary. */
#define MASS_LOSS_MIN 10

static const struct cli_column columns[] = {
    {"FREED", "freed"},   {"NAME", "name"},   {"TOKEN", "token"},
    {"HOLDER", "client"}, {"CAUSE", "cause"}, {"DETAILS", "details"},
};

struct loss_report {
    json_t *losses, *counts, *missing_nodes, *other_homes;
    size_t total, max;
    uint64_t complete_since_unix_ms; /* UINT64_MAX: not complete */
};

static json_t *loss_json(const struct fl_loss *loss)
{
    return json_pack("{s:o, s:I, s:s, s:I, s:s, s:s, s:s, s:s, s:I, s:I, s:s, s:s}", "freed",
                     cli_time_json(loss->at_unix_ms), "at_unix_ms", (json_int_t)loss->at_unix_ms,
                     "name", loss->name, "token", (json_int_t)loss->token, "client", loss->client,
                     "identity", loss->identity, "cause", loss->cause, "details", loss->details,
                     "ttl_ms", (json_int_t)loss->ttl_ms, "outage_ms", (json_int_t)loss->outage_ms,
                     "by", loss->by, "reason", loss->reason);
}

static json_int_t integer_of(const json_t *object, const char *key)
{
    return json_integer_value(json_object_get(object, key));
}

static void add_missing_node(json_t *nodes, const struct fl_missing_node *node)
{
    json_int_t id = (json_int_t)node->node_id;

    for (size_t i = 0; i < json_array_size(nodes); i++)
        if (integer_of(json_array_get(nodes, i), "node_id") == id)
            return;
    json_array_append_new(nodes, json_pack("{s:I, s:s}", "node_id", id, "error", node->error));
}

static void add_page(struct loss_report *report, const struct fl_loss_listing *page)
{
    for (size_t i = 0; i < page->n_items; i++) {
        const struct fl_loss *loss = &page->items[i];

        if (report->total++ < report->max)
            json_array_append_new(report->losses, loss_json(loss));
        json_object_set_new(report->counts, loss->cause,
                            json_integer(integer_of(report->counts, loss->cause) + 1));
    }
    for (size_t i = 0; i < page->n_missing_nodes; i++)
        add_missing_node(report->missing_nodes, &page->missing_nodes[i]);
    if (page->complete_since_unix_ms == 0)
        report->complete_since_unix_ms = UINT64_MAX;
    else if (page->complete_since_unix_ms > report->complete_since_unix_ms)
        report->complete_since_unix_ms = page->complete_since_unix_ms;
    if (report->other_homes == NULL)
        report->other_homes = cli_other_homes_json(&page->other_homes);
}

static int read_all_pages(struct fl_client *client, const char *prefix, uint64_t since_unix_ms,
                          struct loss_report *report, struct fl_error_info *error)
{
    struct fl_loss_listing *page = NULL;

    do {
        struct fl_loss_listing *previous = page;
        int r =
            fl_list_losses(client, prefix, since_unix_ms,
                           previous != NULL ? previous->next_page : NULL, PAGE_SIZE, &page, error);

        fl_loss_listing_free(previous);
        if (r < 0)
            return r;
        add_page(report, page);
    } while (page->more);
    fl_loss_listing_free(page);
    return 0;
}

/* Takes the report's lists. Rounds the start of the complete time up, to claim nothing more. */
static json_t *report_json(const struct loss_report *report, uint64_t since_unix_ms)
{
    uint64_t complete_ms = report->complete_since_unix_ms;

    return json_pack("{s:I, s:o, s:o, s:b, s:o, s:b, s:o, s:o, s:o*}", "total",
                     (json_int_t)report->total, "counts", report->counts, "losses", report->losses,
                     "more", report->total > report->max, "since", cli_time_json(since_unix_ms),
                     "complete", complete_ms <= since_unix_ms, "complete_since",
                     complete_ms != UINT64_MAX ? cli_time_json(complete_ms + 999) : json_null(),
                     "missing_nodes", report->missing_nodes, "other_homes", report->other_homes);
}

static void print_counts(const struct loss_report *report)
{
    static const struct cli_column count_columns[] = {{"LOST", "count"}, {"CAUSE", "cause"}};
    json_t *rows = json_array(), *count;
    const char *cause;

    json_object_foreach(report->counts, cause, count)
    {
        cli_rank_row(rows, json_pack("{s:O, s:s}", "count", count, "cause", cause), "count", true,
                     json_object_size(report->counts));
    }
    CLI_PRINT_TABLE(rows, count_columns);
    putchar('\n');
    json_decref(rows);
}

static void print_gaps(const struct loss_report *report, const json_t *document)
{
    if (report->complete_since_unix_ms == UINT64_MAX)
        puts("This list may be incomplete, because no node that answered has a working leader.");
    else if (json_is_true(json_object_get(document, "complete")))
        cli_print_field("This list is complete for strict locks since ", document, "since", ".\n");
    else
        cli_print_field("This list is complete for strict locks since ", document, "complete_since",
                        ". Earlier losses may be missing.\n");
    for (size_t i = 0; i < json_array_size(report->missing_nodes); i++) {
        const json_t *node = json_array_get(report->missing_nodes, i);

        printf("Node %" JSON_INTEGER_FORMAT " did not answer", integer_of(node, "node_id"));
        cli_print_field(", and may know more: ", node, "error", ".\n");
    }
    cli_note_other_homes(document);
}

static void print_report(const struct loss_report *report, const json_t *document)
{
    if (report->total >= MASS_LOSS_MIN || report->total > report->max)
        print_counts(report);
    if (report->total != 0)
        CLI_PRINT_TABLE(report->losses, columns);
    else
        cli_print_field("No lost locks are recorded since ", document, "since", ".\n");
    if (report->total > report->max)
        printf("These are the newest %zu of %zu losses: use --max or a prefix.\n", report->max,
               report->total);
    print_gaps(report, document);
}

int cli_show_losses(const struct cli_common *common, const char *prefix, uint64_t within_ms,
                    uint32_t max)
{
    uint64_t now_ms = fl_wall_ms(), since_unix_ms = within_ms < now_ms ? now_ms - within_ms : 0;
    struct loss_report report = {json_array(), json_object(), json_array(), .max = max};
    struct fl_error_info error;
    int r = read_all_pages(common->client, prefix, since_unix_ms, &report, &error);
    json_t *document = report_json(&report, since_unix_ms);

    if (r == 0 && common->json)
        cli_print_json(json_incref(document));
    else if (r == 0)
        print_report(&report, document);
    json_decref(document);
    if (r == FL_E_UNSUPPORTED)
        snprintf(error.message, sizeof error.message,
                 "--lost needs servers of release 0.10.0 or later");
    return r < 0 ? cli_request_error(common, &error) : 0;
}
