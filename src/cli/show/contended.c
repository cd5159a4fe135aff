#include "cli/show/contended.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cli/placement/placement_links.h"
#include "cli/show/report.h"

/* The request for one cluster's waits, and its result. */
struct survey {
    struct cli_links links;
    /* The cluster to ask. All zeros means the cluster at the command line's endpoints. */
    struct fl_placed_cluster cluster;
    pthread_t thread;
    bool has_thread;
    /* The cluster's answer, or NULL if the request failed with `error`. */
    struct fl_claim_listing *waits;
    struct fl_error_info error;
};

/* Returns the longest wait for one lock, whose items in the listing begin at the index `first`. */
static uint64_t longest_wait_ms(const struct fl_claim_listing *waits, size_t first)
{
    const struct fl_claim_item *items = waits->items;
    uint64_t longest = 0;

    for (size_t i = first; i < waits->n_items && strcmp(items[i].name, items[first].name) == 0; i++)
        if (strcmp(items[i].state, "waits") == 0 && items[i].for_ms > longest)
            longest = items[i].for_ms;
    return longest;
}

/* Returns the row for one contended lock. `first` is the lock's first item in the listing, which is
 * its oldest holder if it has one. */
static json_t *contended_json(const struct fl_claim_item *first, uint64_t wait_ms)
{
    bool is_held = first->token != 0;
    json_t *row = json_pack("{s:s, s:I, s:s, s:I, s:I, s:I}", "name", first->name, "waiters",
                            (json_int_t)first->waiters, "client", is_held ? first->client : "",
                            "held_for_ms", (json_int_t)(is_held ? first->for_ms : 0), "token",
                            (json_int_t)first->token, "longest_wait_ms", (json_int_t)wait_ms);

    return cli_mark_longer(row, is_held && first->may_be_longer);
}

/* Fetches the true number of waiters for a lock with a very long queue. The listing of waits
 * includes only the start of such a queue. */
static void count_queue(struct fl_client *client, struct fl_claim_item *item)
{
    struct fl_description *description;

    if (item->waiters < CLI_WAITS_MAX ||
        fl_describe(client, item->name, false, 0, &description, NULL) < 0)
        return;
    item->waiters = description->waiter_count;
    fl_description_free(description);
}

static bool begins_name(const struct fl_claim_listing *waits, size_t i)
{
    return i == 0 || strcmp(waits->items[i].name, waits->items[i - 1].name) != 0;
}

static void *read_waits(void *arg)
{
    struct survey *survey = arg;
    struct fl_client *client = cli_links_client(&survey->links, &survey->cluster, &survey->error);

    if (client != NULL &&
        fl_list_waits(client, CLI_WAITS_MAX, &survey->waits, &survey->error) == FL_OK)
        for (size_t i = 0; i < survey->waits->n_items; i++)
            if (begins_name(survey->waits, i))
                count_queue(client, &survey->waits->items[i]);
    cli_links_deinit(&survey->links);
    return NULL;
}

static void add_gap(json_t *document, struct fl_str cluster, const char *why)
{
    char text[1024];

    if (cluster.len != 0) {
        (void)snprintf(text, sizeof text, "cluster %.*s: %s", FL_STR_ARGS(cluster), why);
        why = text;
    }
    cli_add_gap(document, "contended", why);
}

static void add_answer(const struct survey *survey, size_t max, json_t *document)
{
    const struct fl_claim_listing *waits = survey->waits;

    if (waits == NULL) {
        add_gap(document, survey->cluster.name, survey->error.message);
        return;
    }
    for (size_t i = 0; i < waits->n_items; i++)
        if (begins_name(waits, i))
            cli_rank_row(json_object_get(document, "contended"),
                         contended_json(&waits->items[i], longest_wait_ms(waits, i)),
                         "longest_wait_ms", true, max);
    if (waits->more)
        add_gap(document, survey->cluster.name,
                "there are too many waiting requests to examine them all");
    if (!json_is_true(json_object_get(document, "has_deadlock")))
        json_object_set_new(document, "has_deadlock", json_boolean(waits->n_steps != 0));
}

/* Fetches the placement table, and stores the ID of the client's own cluster in `ret_own`. Returns
 * NULL if there is no table or it cannot be read. A read error is noted in the document. */
static struct fl_placement *read_table(struct fl_client *client, uint64_t *ret_own,
                                       json_t *document)
{
    struct fl_placement *table = NULL;
    struct fl_placement_info *info;
    struct fl_error_info error;
    int r = fl_placement_get(client, &info, &error);

    if (r == FL_OK) {
        *ret_own = strtoull(info->cluster_id, NULL, 16);
        if (info->table[0] != '\0')
            r = fl_placement_parse(fl_str_from(info->table), &table, error.message);
        fl_placement_info_free(info);
    }
    if (r < 0 && r != FL_E_UNSUPPORTED)
        cli_add_gap(document, "contended", error.message);
    return table;
}

/* The clusters are asked concurrently, because one that does not answer takes the whole timeout. */
void cli_add_contended(const struct cli_common *common, size_t max, json_t *document)
{
    struct survey surveys[1 + FL_PLACEMENT_CLUSTERS_MAX] = {{.links.common = common}};
    uint64_t own = 0;
    struct fl_placement *table = read_table(common->client, &own, document);
    size_t n = 1;

    for (unsigned i = 0; table != NULL && i < table->n_clusters; i++)
        if (table->clusters[i].instance != own)
            surveys[n++] = (struct survey){.links.common = common, .cluster = table->clusters[i]};
    for (size_t i = 1; i < n; i++)
        surveys[i].has_thread =
            pthread_create(&surveys[i].thread, NULL, read_waits, &surveys[i]) == 0;
    for (size_t i = 0; i < n; i++) {
        if (surveys[i].has_thread)
            pthread_join(surveys[i].thread, NULL);
        else
            read_waits(&surveys[i]);
        add_answer(&surveys[i], max, document);
        fl_claim_listing_free(surveys[i].waits);
    }
    free(table);
}
