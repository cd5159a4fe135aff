#include "cli/show/events.h"

#include <stdio.h>
#include <string.h>

#include "base/alloc.h"

#define PAGE_SIZE 1000

/* --- Reading --- */

json_t *cli_complete_since_json(uint64_t unix_ms)
{
    return unix_ms != UINT64_MAX ? cli_time_json(unix_ms + 999) : json_null();
}

void cli_add_missing_nodes(json_t *nodes, const struct fl_missing_node *missing, size_t n)
{
    for (const struct fl_missing_node *node = missing; node != missing + n; node++) {
        json_int_t id = (json_int_t)node->node_id;
        size_t i = 0;

        while (i < json_array_size(nodes) &&
               cli_number_of(json_array_get(nodes, i), "node_id") != id)
            i++;
        if (i == json_array_size(nodes))
            json_array_append_new(nodes,
                                  json_pack("{s:I, s:s}", "node_id", id, "error", node->error));
    }
}

static json_t *event_json(const struct fl_record_event *e)
{
    return cli_mark_longer(
        json_pack("{s:s, s:o, s:I, s:s, s:s, s:s, s:s, s:I, s:I, s:s, s:s, s:s, s:s, s:s, s:s, "
                  "s:s, s:s, s:s*}",
                  "position", e->position, "time", cli_time_json(e->at_unix_ms), "at_unix_ms",
                  (json_int_t)e->at_unix_ms, "name", e->name, "outcome", e->outcome, "cause",
                  e->cause, "details", e->details, "token", (json_int_t)e->token, "duration_ms",
                  (json_int_t)e->duration_ms, "mode", e->mode, "client", e->client, "identity",
                  e->identity, "address", e->address, "secret_id", e->secret_id, "holder",
                  e->holder, "by", e->by, "reason", e->reason, "value",
                  e->value[0] != '\0' ? e->value : NULL),
        e->may_be_longer);
}

static json_t *source_json(const struct fl_record_source *source)
{
    return json_pack("{s:s, s:s, s:s, s:o, s:I, s:o, s:s}", "identity", source->identity,
                     "secret_id", source->secret_id, "address", source->address, "first_seen",
                     cli_time_json(source->first_seen_unix_ms), "first_seen_unix_ms",
                     (json_int_t)source->first_seen_unix_ms, "last_seen",
                     cli_time_json(source->last_seen_unix_ms), "first_name", source->first_name);
}

struct reading {
    json_t *rows, *missing_nodes, *other_homes, *busy_pattern;
    size_t n_read;
    bool has_more;
    uint64_t complete_ms, releases_complete_ms; /* UINT64_MAX: unknown */
};

static void note_complete_since(uint64_t *since_ms, uint64_t of_page_ms)
{
    if (of_page_ms == 0 || of_page_ms > *since_ms)
        *since_ms = of_page_ms != 0 ? of_page_ms : UINT64_MAX;
}

static void add_record_page(struct reading *reading, const struct fl_record_listing *page,
                            size_t max)
{
    for (size_t i = 0; i < page->n_events; i++)
        json_array_append_new(reading->rows, event_json(&page->events[i]));
    for (size_t i = 0; i < page->n_sources; i++)
        cli_rank_row(reading->rows, source_json(&page->sources[i]), "first_seen_unix_ms", true,
                     max);
    reading->n_read += page->n_events + page->n_sources;
    reading->has_more = page->more || reading->n_read > max;
    cli_add_missing_nodes(reading->missing_nodes, page->missing_nodes, page->n_missing_nodes);
    note_complete_since(&reading->complete_ms, page->complete_since_unix_ms);
    note_complete_since(&reading->releases_complete_ms, page->releases_complete_since_unix_ms);
    if (reading->other_homes == NULL) {
        reading->other_homes = cli_other_homes_json(&page->other_homes);
        reading->busy_pattern = json_string(page->busy_pattern);
    }
}

/* The pages of sources are not ordered by time, so all of them are read. */
static int read_record_pages(struct fl_client *client, const struct fl_record_query *query,
                             size_t max, struct reading *reading, struct fl_error_info *error)
{
    struct fl_record_listing *page = NULL;

    do {
        struct fl_record_listing *previous = page;
        size_t wanted = query->sources ? PAGE_SIZE : max - reading->n_read;
        int r = fl_list_record(client, query, previous != NULL ? previous->next_page : NULL,
                               wanted < PAGE_SIZE ? (uint32_t)wanted : PAGE_SIZE, &page, error);

        fl_record_listing_free(previous);
        if (r < 0)
            return r;
        add_record_page(reading, page, max);
    } while (page->more && (query->sources || reading->n_read < max));
    fl_record_listing_free(page);
    return 0;
}

static json_t *document_of_reading(const struct reading *reading, bool has_sources)
{
    if (has_sources)
        return json_pack("{s:O, s:b, s:O, s:O}", "sources", reading->rows, "more",
                         reading->has_more, "missing_nodes", reading->missing_nodes, "other_homes",
                         reading->other_homes);
    return json_pack("{s:O, s:b, s:o, s:o, s:O, s:O, s:O}", "events", reading->rows, "more_events",
                     reading->has_more, "events_complete_since",
                     cli_complete_since_json(reading->complete_ms), "releases_complete_since",
                     cli_complete_since_json(reading->releases_complete_ms), "busy_pattern",
                     reading->busy_pattern, "missing_nodes", reading->missing_nodes, "other_homes",
                     reading->other_homes);
}

json_t *cli_read_events(struct fl_client *client, const struct fl_record_query *query, size_t max,
                        struct fl_error_info *error)
{
    struct reading reading = {.rows = json_array(), .missing_nodes = json_array()};
    json_t *document = NULL;

    if (read_record_pages(client, query, max, &reading, error) == 0)
        document = document_of_reading(&reading, query->sources);
    json_decref(reading.rows);
    json_decref(reading.missing_nodes);
    json_decref(reading.other_homes);
    json_decref(reading.busy_pattern);
    return document;
}

/* --- The table of events --- */

static const char *text_at(const json_t *object, const char *key)
{
    const char *text = json_string_value(json_object_get(object, key));

    return text != NULL ? text : "";
}

static json_t *outcome_cell(const json_t *event)
{
    const char *outcome = text_at(event, "outcome"), *cause = text_at(event, "cause");
    const char *at_least = json_is_true(json_object_get(event, "may_be_longer")) ? "at least " : "";
    char time[32];

    cli_format_duration((uint64_t)cli_number_of(event, "duration_ms"), time);
    /* Nodes of 0.13.0 have not recorded how long a lost lock was held. */
    if (outcome[0] == '\0' ||
        (strcmp(outcome, "lost") == 0 && cli_number_of(event, "duration_ms") == 0))
        return json_sprintf("lost: %s", cause);
    if (strcmp(outcome, "lost") == 0)
        return json_sprintf("lost after %s%s: %s", at_least, time, cause);
    if (strcmp(outcome, "released") == 0)
        return json_sprintf("%s after %s%s", cause, at_least, time);
    if (strcmp(outcome, "held") == 0)
        return json_sprintf("still held, for %s%s", at_least, time);
    if (strcmp(outcome, "wait_failed") == 0)
        return json_sprintf("waited %s: %s", time, cause);
    if (text_at(event, "holder")[0] != '\0')
        return json_sprintf("refused: held by %s", text_at(event, "holder"));
    if (strcmp(outcome, "refused") == 0 && cli_number_of(event, "token") != 0)
        return json_string("refused: held by a client without a name");
    return json_string(outcome);
}

static json_t *event_row_new(const void *events, size_t i)
{
    static const char *const optional[] = {"identity", "address", "secret_id", "details"};
    const json_t *event = json_array_get(events, i);
    json_t *row = json_copy((json_t *)event);
    bool is_release = strcmp(text_at(event, "outcome"), "released") == 0;

    json_object_set_new(row, "outcome", outcome_cell(event));
    if (json_object_get(event, "freed") != NULL)
        json_object_set(row, "time", json_object_get(event, "freed"));
    if (is_release && text_at(event, "by")[0] != '\0')
        json_object_set_new(
            row, "details",
            json_sprintf("by %s: %s", text_at(event, "by"), text_at(event, "reason")));
    for (size_t k = 0; k < FL_ARRAY_LEN(optional); k++)
        if (text_at(row, optional[k])[0] == '\0')
            json_object_del(row, optional[k]);
    if (cli_number_of(event, "token") == 0)
        json_object_del(row, "token");
    if (json_object_get(row, "address") == NULL && strcmp(text_at(event, "outcome"), "held") != 0)
        json_object_set_new(row, "address", json_string("origin unknown"));
    return row;
}

void cli_print_events(const json_t *events, bool has_names)
{
    const struct cli_column columns[] = {
        {"TIME", "time"},         {"CLUSTER", "cluster"}, {"NAME", has_names ? "name" : ""},
        {"OUTCOME", "outcome"},   {"TOKEN", "token"},     {"CLIENT", "client"},
        {"IDENTITY", "identity"}, {"FROM", "address"},    {"SECRET", "secret_id"},
        {"VALUE", "value"},       {"DETAILS", "details"}};

    cli_print_sparse_rows(&(struct cli_rows){json_array_size(events), event_row_new, events},
                          columns, FL_ARRAY_LEN(columns), 1);
}

void cli_print_missing_nodes(const json_t *document)
{
    const json_t *nodes = json_object_get(document, "missing_nodes");

    for (size_t i = 0; i < json_array_size(nodes); i++) {
        const json_t *node = json_array_get(nodes, i);

        printf("Node %" JSON_INTEGER_FORMAT, cli_number_of(node, "node_id"));
        if (text_at(node, "cluster")[0] != '\0')
            cli_print_field(" of cluster ", node, "cluster", "");
        cli_print_field(" did not answer, and may know more: ", node, "error", ".\n");
    }
}

void cli_print_record_gaps(const json_t *document)
{
    const char *since = text_at(document, "events_complete_since");

    if (json_is_true(json_object_get(document, "more_events")))
        puts("There are older events: use --max.");
    if (text_at(document, "busy_pattern")[0] != '\0')
        cli_print_field("Some names like ", document, "busy_pattern",
                        " were too busy to list, so most of their events were only counted.\n");
    if (since[0] == '\0')
        puts("This list may be incomplete, because no node that keeps this record has a working "
             "leader.");
    else
        printf("Complete since %s, for requests that reached the log.\n", since);
    puts(
        "Not recorded: fast locks, holds and waits that have not ended, and refusals for any "
        "reason\nother than a held lock. A refused set appears only under the name that was held.");
    cli_print_missing_nodes(document);
    cli_note_other_homes(document);
}

/* --- The commands --- */

static void print_events_text(const json_t *document)
{
    if (json_array_size(json_object_get(document, "events")) != 0)
        cli_print_events(json_object_get(document, "events"), true);
    else
        puts("No events are recorded.");
    cli_print_record_gaps(document);
}

static void print_sources_text(const json_t *document)
{
    static const struct cli_column columns[] = {{"SECRET", "secret_id"},
                                                {"FROM", "address"},
                                                {"FIRST SEEN", "first_seen"},
                                                {"LAST SEEN", "last_seen"},
                                                {"FIRST NAME", "first_name"}};
    const json_t *sources = json_object_get(document, "sources");

    if (json_array_size(sources) != 0)
        CLI_PRINT_TABLE(sources, columns);
    else
        puts("No sources are recorded.");
    if (json_is_true(json_object_get(document, "more")))
        puts("There are older sources: use --max.");
    puts("A source is listed once one of its strict locks has ended, been leased or been refused.");
    cli_print_missing_nodes(document);
    cli_note_other_homes(document);
}

int cli_show_events(const struct cli_common *common, const struct fl_record_query *query,
                    size_t max)
{
    struct fl_error_info error;
    json_t *document = cli_read_events(common->client, query, max, &error);

    if (document == NULL)
        return cli_request_error(common, &error);
    if (common->json)
        cli_print_json(json_incref(document));
    else if (query->sources)
        print_sources_text(document);
    else
        print_events_text(document);
    json_decref(document);
    return 0;
}
