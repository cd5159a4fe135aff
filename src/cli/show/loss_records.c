#include "cli/show/loss_records.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "base/buf.h"
#include "base/process.h"
#include "cli/placement/placement_links.h"
#include "cli/show/events.h"

#define PAGE_SIZE 1000

/* --- One cluster --- */

static void record_init(struct cli_loss_record *record)
{
    *record = (struct cli_loss_record){.losses = json_array(),
                                       .counts = json_object(),
                                       .holders = json_object(),
                                       .missing_nodes = json_array()};
}

static void record_deinit(struct cli_loss_record *record)
{
    free(record->cluster);
    json_decref(record->losses);
    json_decref(record->counts);
    json_decref(record->holders);
    json_decref(record->missing_nodes);
    json_decref(record->other_homes);
}

static json_t *loss_json(const struct fl_loss *loss)
{
    return json_pack("{s:o, s:I, s:s, s:I, s:s, s:s, s:s, s:s, s:I, s:I, s:s, s:s, s:s, s:s, s:s}",
                     "freed", cli_time_json(loss->at_unix_ms), "at_unix_ms",
                     (json_int_t)loss->at_unix_ms, "name", loss->name, "token",
                     (json_int_t)loss->token, "client", loss->client, "identity", loss->identity,
                     "cause", loss->cause, "details", loss->details, "ttl_ms",
                     (json_int_t)loss->ttl_ms, "outage_ms", (json_int_t)loss->outage_ms, "by",
                     loss->by, "reason", loss->reason, "address", loss->address, "secret_id",
                     loss->secret_id, "position", loss->position);
}

static void count_holder(json_t *holders, const struct fl_loss *loss)
{
    struct fl_buf text = FL_BUF_INIT;
    const char *key;

    fl_buf_printf(&text, "%s\t%s", loss->client, loss->identity);
    fl_buf_put_u8(&text, 0);
    key = (const char *)text.data;
    if (json_object_get(holders, key) == NULL)
        json_object_set_new(
            holders, key,
            json_pack("{s:s, s:s}", "client", loss->client, "identity", loss->identity));
    cli_add_to_number(json_object_get(holders, key), "count", 1);
    fl_buf_deinit(&text);
}

static void add_page(struct cli_loss_record *record, const struct fl_loss_listing *page,
                     const struct cli_loss_query *query)
{
    for (size_t i = 0; i < page->n_items; i++) {
        const struct fl_loss *loss = &page->items[i];

        if (query->team != NULL && strcmp(loss->identity, query->team) != 0)
            continue;
        if (record->total++ < query->max)
            json_array_append_new(record->losses, loss_json(loss));
        cli_add_to_number(record->counts, loss->cause, 1);
        count_holder(record->holders, loss);
    }
    cli_add_missing_nodes(record->missing_nodes, page->missing_nodes, page->n_missing_nodes);
    if (page->complete_since_unix_ms == 0)
        record->complete_since_unix_ms = UINT64_MAX;
    else if (page->complete_since_unix_ms > record->complete_since_unix_ms)
        record->complete_since_unix_ms = page->complete_since_unix_ms;
    record->has_early_gap |= !page->is_complete_from_start;
    if (page->omitted_unix_ms > record->omitted_unix_ms)
        record->omitted_unix_ms = page->omitted_unix_ms;
    if (record->other_homes == NULL) { /* the first page */
        record->other_homes = cli_other_homes_json(&page->other_homes);
        record->names_all_clusters = page->names_all_clusters;
        record->may_expire_until_unix_ms = page->may_expire_until_unix_ms;
    }
}

static int read_all_pages(struct fl_client *client, const struct cli_loss_query *query,
                          struct cli_loss_record *record, struct fl_error_info *error)
{
    struct fl_loss_listing *page = NULL;

    do {
        struct fl_loss_listing *previous = page;
        int r =
            fl_list_losses(client, query->prefix, query->since_unix_ms,
                           previous != NULL ? previous->next_page : NULL, PAGE_SIZE, &page, error);

        fl_loss_listing_free(previous);
        if (r < 0)
            return r;
        add_page(record, page, query);
    } while (page->more);
    fl_loss_listing_free(page);
    return 0;
}

/* --- The other clusters --- */

struct reader {
    const struct cli_common *common;
    const struct cli_loss_query *query;
    const struct fl_placed_cluster *cluster;
    struct cli_loss_record *record;
    pthread_t thread;
    bool has_thread;
};

static void *run_reader(void *arg)
{
    struct reader *reader = arg;
    struct cli_links links = {.common = reader->common};
    struct fl_error_info error;
    struct fl_client *client = cli_links_client(&links, reader->cluster, &error);

    if (client == NULL || read_all_pages(client, reader->query, reader->record, &error) < 0) {
        reader->record->error = error;
        reader->record->complete_since_unix_ms = UINT64_MAX;
    }
    cli_links_deinit(&links);
    return NULL;
}

static char *name_new(struct fl_str name)
{
    return memcpy(fl_xcalloc(1, name.len + 1), name.data, name.len);
}

/* Reads the losses of all clusters in the table, except the one at the index `except`. They are
 * read concurrently, because a cluster that does not answer takes the whole timeout. */
static void read_clusters(const struct cli_common *common, const struct cli_loss_query *query,
                          const struct fl_placement *table, int except,
                          struct cli_loss_records *records)
{
    struct reader readers[FL_PLACEMENT_CLUSTERS_MAX] = {0};

    for (unsigned i = 0; i < table->n_clusters; i++) {
        struct reader *reader = &readers[i];

        if ((int)i == except)
            continue;
        *reader = (struct reader){common, query, &table->clusters[i],
                                  .record = &records->at[records->n++]};
        record_init(reader->record);
        reader->record->cluster = name_new(reader->cluster->name);
        reader->has_thread = fl_thread_start(&reader->thread, run_reader, reader) == FL_OK;
        if (!reader->has_thread)
            run_reader(reader);
    }
    for (unsigned i = 0; i < table->n_clusters; i++)
        if (readers[i].has_thread)
            pthread_join(readers[i].thread, NULL);
}

static bool lists_as_other(const struct cli_loss_record *record, struct fl_str cluster)
{
    for (size_t i = 0; i < json_array_size(record->other_homes); i++)
        if (fl_str_equal(fl_str_from(json_string_value(json_array_get(record->other_homes, i))),
                         cluster))
            return true;
    return false;
}

/* Reads the losses of the table's remaining clusters. `instance` is the cluster that sent the
 * table, and usually also the cluster whose losses are already in the first record. */
static void read_rest_of_table(const struct cli_common *common, const struct cli_loss_query *query,
                               const struct fl_placement *table, uint64_t instance,
                               struct cli_loss_records *records)
{
    struct cli_loss_record *first = &records->at[0];
    int place = fl_placement_find(table, instance);

    if (place < 0) {
        first->cluster = fl_xstrdup("(not in the table)");
    } else if (lists_as_other(first, table->clusters[place].name)) { /* endpoints mix clusters */
        record_deinit(first);
        records->n = 0;
        place = -1;
    } else if (table->n_clusters > 1) {
        first->cluster = name_new(table->clusters[place].name);
    }
    read_clusters(common, query, table, place, records);
}

static void read_other_clusters(const struct cli_common *common, const struct cli_loss_query *query,
                                struct cli_loss_records *records)
{
    struct fl_placement_copy copy = {.table = FL_BUF_INIT};
    struct cli_links links = {.common = common};
    struct fl_placement *table = NULL;
    char why[sizeof records->table_error] = "";
    int r = cli_placement_ops.get(&links, &(struct fl_placed_cluster){0}, &copy, why);

    if (r == FL_OK && copy.table.len != 0)
        r = fl_placement_parse_copy(fl_buf_str(&copy.table), &table, why);
    if (r < 0)
        strcpy(records->table_error, why[0] != '\0' ? why : fl_strerror(r));
    else if (table != NULL)
        read_rest_of_table(common, query, table, copy.instance, records);
    free(table);
    fl_buf_deinit(&copy.table);
    cli_links_deinit(&links);
}

/* Returns whether the placement table must be fetched to find other clusters. Unlike the list of
 * losses, the table needs a leader. So if the list is incomplete anyway, we wait for the table only
 * if other clusters are known to exist. */
static bool needs_table(const struct cli_loss_record *first)
{
    return json_array_size(first->other_homes) != 0 ||
           (!first->names_all_clusters && first->complete_since_unix_ms != UINT64_MAX);
}

int cli_loss_records_read(const struct cli_common *common, const struct cli_loss_query *query,
                          struct cli_loss_records *ret_records, struct fl_error_info *error)
{
    int r;

    *ret_records = (struct cli_loss_records){.n = 1};
    record_init(&ret_records->at[0]);
    r = read_all_pages(common->client, query, &ret_records->at[0], error);
    if (r == 0 && needs_table(&ret_records->at[0]))
        read_other_clusters(common, query, ret_records);
    return r;
}

void cli_loss_records_deinit(struct cli_loss_records *records)
{
    for (size_t i = 0; i < records->n; i++)
        record_deinit(&records->at[i]);
}
