#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "cli/show/report.h"

#define PAGE_SIZE     1000
#define FIXED_COLUMNS 7

static const struct cli_column columns[] = {
    {"NAME", "name"},         {"MODE", "mode"},   {"HOLDERS", "holders"},
    {"WAITERS", "waiters"},   {"TOKEN", "token"}, {"HELD FOR", "held_for_ms"},
    {"HOLDER", "client"},     {"KIND", "kind"},   {"LEFT", "left_ms"},
    {"BLOCKERS", "blockers"}, {"VALUE", "value"},
};

static json_t *item_json(const struct fl_list_item *item)
{
    json_t *json =
        json_pack("{s:s, s:s, s:i, s:i, s:i, s:s, s:I, s:I, s:I}", "name", item->name, "mode",
                  cli_mode_text(item->mode), "limit", (int)item->limit, "holders",
                  (int)item->holders, "waiters", (int)item->waiters, "client", item->client,
                  "token", (json_int_t)item->token, "fast_token",
                  (json_int_t)item->fast_token.value, "held_for_ms", (json_int_t)item->held_for_ms);

    if (item->kind != FL_HOLD_SESSION) {
        json_object_set_new(json, "kind", json_string(fl_hold_kind_name(item->kind)));
        json_object_set_new(json, "left_ms", json_integer((json_int_t)item->left_ms));
    }
    if (item->limit != 0)
        json_object_set_new(json, "permits_taken", json_integer(item->permits_taken));
    if (item->blockers != 0)
        json_object_set_new(json, "blockers", json_integer(item->blockers));
    if (item->value[0] != '\0')
        json_object_set_new(json, "value", json_string(item->value));
    return json;
}

/* Adds all pages to the array, up to `max` names. */
static int collect(struct fl_client *client, enum fl_lock_tier tier, const char *prefix,
                   uint64_t max, json_t *array, struct fl_error_info *error)
{
    struct fl_listing *listing;
    char *page = fl_xstrdup("");
    uint64_t n = 0;
    int r;

    do {
        /* A small page of fast locks can cost Redis more scans than a large one. */
        uint32_t size = tier != FL_FAST && max - n < PAGE_SIZE ? (uint32_t)(max - n) : PAGE_SIZE;

        r = tier == FL_FAST ? fl_list_fast_names(client, prefix, page, size, &listing, error)
                            : fl_list_names(client, prefix, page, size, &listing, error);
        if (r < 0)
            break;
        for (size_t i = 0; i < listing->n_items && n < max; i++, n++)
            json_array_append_new(array, item_json(&listing->items[i]));
        free(page);
        page = fl_xstrdup(listing->next_page);
        fl_listing_free(listing);
    } while (page[0] != '\0' && n < max);
    free(page);
    return r;
}

static void print_names(const struct cli_common *common, enum fl_lock_tier tier, json_t *array,
                        uint64_t max)
{
    bool has_more = json_array_remove(array, max) == 0;
    json_t *document = json_pack("{s:O, s:b}", "names", array, "more", (int)has_more);

    if (tier == FL_STRICT)
        cli_mark_fast_locks(common->client, document);
    if (common->json) {
        cli_print_json(json_incref(document));
    } else {
        cli_print_sparse_table(array, columns, FL_ARRAY_LEN(columns), FIXED_COLUMNS);
        cli_note_fast_locks(document);
    }
    if (has_more)
        cli_error("there are more than these %" PRIu64
                  " locks: raise --max, or use a longer prefix",
                  max);
    json_decref(document);
}

static int ls(struct cli_common *common, int argc, char **argv)
{
    uint64_t max = 1000;
    enum fl_lock_tier tier = FL_STRICT;
    const struct cli_option options[] = {
        {"max", cli_u64, &max, 1, 100000000}, {"tier", cli_tier, &tier}, {0}};
    const char *prefix = "";
    struct fl_error_info error;
    json_t *array;

    if (!cli_parse(common, argc, argv, options) ||
        (optind < argc && !cli_parse_prefix(common, argv[optind])))
        return common->exit_code;
    if (optind < argc)
        prefix = argv[optind++];
    if (!cli_check_arguments(common, argc, argv, 0, NULL) || !cli_connect(common, NULL))
        return common->exit_code;
    array = json_array();
    common->exit_code = collect(common->client, tier, prefix, max + 1, array, &error) < 0
                            ? cli_request_error(common, &error)
                            : 0;
    if (common->exit_code == 0)
        print_names(common, tier, array, max);
    json_decref(array);
    return common->exit_code;
}

const struct cli_command cli_ls = {
    .name = "ls",
    .summary = "list locks that are held or waited for",
    .help = "Usage: fencelock ls [PREFIX] [OPTIONS]\n"
            "\n"
            "Lists the locks that are in use and whose names begin with PREFIX. This includes\n"
            "locks that have no holder but are still blocked, for example by --at-least. The\n"
            "column KIND shows what blocks them.\n"
            "\n"
            "Options:\n"
            "  --max N                    show at most N locks (default 1000)\n"
            "  --tier strict|fast         list strict locks (default), or fast locks in "
            "Redis\n" CLI_COMMON_HELP "\n"
            "Examples:\n"
            "  fencelock ls payout/\n"
            "  fencelock ls --json --max 100000 | jq -r .names[].name\n",
    .run = ls,
};
