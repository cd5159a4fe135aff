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

/* The whole list is read before any of it is printed, so that a failed request prints no part of
 * it. It stays in the library's pages, which are much smaller than JSON. */
struct names {
    struct fl_listing **pages; /* owned */
    size_t n_pages;
    const struct fl_list_item **items; /* within the pages */
    size_t n, capacity;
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
    return cli_mark_longer(json, item->may_be_longer);
}

static json_t *row_new(const void *names, size_t i)
{
    return item_json(((const struct names *)names)->items[i]);
}

static void names_take_page(struct names *names, struct fl_listing *page)
{
    if (names->n + page->n_items > names->capacity) {
        names->capacity =
            fl_grow_capacity(names->capacity, names->n + page->n_items, sizeof *names->items);
        names->items = fl_xrealloc(names->items, names->capacity * sizeof *names->items);
    }
    for (size_t i = 0; i < page->n_items; i++)
        names->items[names->n++] = &page->items[i];
    names->pages = fl_xrealloc(names->pages, (names->n_pages + 1) * sizeof *names->pages);
    names->pages[names->n_pages++] = page;
}

static void names_deinit(struct names *names)
{
    for (size_t i = 0; i < names->n_pages; i++)
        fl_listing_free(names->pages[i]);
    free(names->pages);
    free(names->items);
}

/* Reads pages until it has at least `wanted` names, or all. */
static int collect(struct fl_client *client, enum fl_lock_tier tier, const char *prefix,
                   uint64_t wanted, struct names *names, struct fl_error_info *error)
{
    const char *next = "";

    do {
        /* A small page of fast locks can cost Redis more scans than a large one. */
        uint64_t missing = wanted - names->n;
        uint32_t size = tier != FL_FAST && missing < PAGE_SIZE ? (uint32_t)missing : PAGE_SIZE;
        struct fl_listing *page;
        int r = tier == FL_FAST ? fl_list_fast_names(client, prefix, next, size, &page, error)
                                : fl_list_names(client, prefix, next, size, &page, error);

        if (r < 0)
            return r;
        names_take_page(names, page);
        next = page->next_page;
    } while (next[0] != '\0' && names->n < wanted);
    return 0;
}

/* Prints what cli_print_json() would, but one row at a time. */
static void print_json(const struct cli_rows *rows, bool has_more, const json_t *notes)
{
    printf("{\"more\":%s,\"names\":[", has_more ? "true" : "false");
    for (size_t i = 0; i < rows->n; i++) {
        json_t *row = rows->row_new(rows->list, i);

        if (i != 0)
            putchar(',');
        json_dumpf(row, stdout, CLI_JSON_FLAGS);
        json_decref(row);
    }
    fputs(json_object_size(notes) != 0 ? "]," : "]", stdout);
    json_dumpf(notes, stdout, CLI_JSON_FLAGS | JSON_EMBED);
    puts("}");
    fl_output_flush();
}

static void print_names(const struct cli_common *common, enum fl_lock_tier tier,
                        const struct names *names, uint64_t max)
{
    bool has_more = names->n > max;
    const struct cli_rows rows = {has_more ? (size_t)max : names->n, row_new, names};
    json_t *notes = json_object();

    if (tier == FL_STRICT)
        cli_mark_fast_locks(common->client, notes);
    if (common->json) {
        print_json(&rows, has_more, notes);
    } else {
        cli_print_sparse_rows(&rows, columns, FL_ARRAY_LEN(columns), FIXED_COLUMNS);
        cli_note_fast_locks(notes);
    }
    if (has_more)
        cli_error("there are more than these %" PRIu64
                  " locks: raise --max, or use a longer prefix",
                  max);
    json_decref(notes);
}

static int ls(struct cli_common *common, int argc, char **argv)
{
    uint64_t max = 1000;
    enum fl_lock_tier tier = FL_STRICT;
    const struct cli_option options[] = {
        {"max", cli_u64, &max, 1, 100000000}, {"tier", cli_tier, &tier}, {0}};
    const char *prefix = "";
    struct fl_error_info error;
    struct names names = {0};

    if (!cli_parse(common, argc, argv, options) ||
        (optind < argc && !cli_parse_prefix(common, argv[optind])))
        return common->exit_code;
    if (optind < argc)
        prefix = argv[optind++];
    if (!cli_check_arguments(common, argc, argv, 0, NULL) || !cli_connect(common, NULL))
        return common->exit_code;
    common->exit_code = collect(common->client, tier, prefix, max + 1, &names, &error) < 0
                            ? cli_request_error(common, &error)
                            : 0;
    if (common->exit_code == 0)
        print_names(common, tier, &names, max);
    names_deinit(&names);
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
