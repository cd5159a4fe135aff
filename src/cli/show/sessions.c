#include <stdio.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "cli/show/report.h"

#define PAGE_SIZE 1000

static const struct cli_column columns[] = {
    {"SESSION", "session_id"},   {"CLIENT", "client"}, {"IDENTITY", "identity"},
    {"TTL", "ttl_ms"},           {"HOLDS", "holds"},   {"WAITS", "waits"},
    {"SILENT FOR", "silent_ms"}, {"AGE", "age_ms"},    {"ADDRESS", "address"},
};

static json_t *item_json(const struct fl_session_listing *listing, size_t i)
{
    const struct fl_session_item *item = &listing->items[i];

    return json_pack("{s:s, s:s, s:s, s:s, s:I, s:i, s:i, s:I, s:I, s:b, s:I}", "address",
                     fl_session_listing_address(listing, i), "session_id", item->session_id,
                     "client", item->client, "identity", item->identity, "ttl_ms",
                     (json_int_t)item->ttl_ms, "holds", (int)item->holds, "waits", (int)item->waits,
                     "silent_ms", (json_int_t)item->silent_ms, "age_ms", (json_int_t)item->age_ms,
                     "is_lease", (int)item->is_lease, "lease_left_ms",
                     (json_int_t)item->lease_left_ms);
}

/* The silence of a lease means nothing: its cell says what is left instead. */
static void print_sessions(json_t *rows)
{
    for (size_t i = 0; i < json_array_size(rows); i++) {
        json_t *row = json_array_get(rows, i);
        uint64_t left_ms = (uint64_t)json_integer_value(json_object_get(row, "lease_left_ms"));
        char left[32];

        if (json_is_true(json_object_get(row, "is_lease")))
            json_object_set_new(
                row, "silent_ms",
                left_ms != 0 ? json_sprintf("(lease, %s left)", cli_format_duration(left_ms, left))
                             : json_string("(lease)"));
    }
    CLI_PRINT_TABLE(rows, columns);
}

static int collect(struct fl_client *client, const char *search, json_t *document,
                   struct fl_error_info *error)
{
    json_t *array = json_object_get(document, "sessions");
    struct fl_session_listing *listing;
    char *page = fl_xstrdup("");
    int r;

    do {
        r = fl_search_sessions(client, search, page, PAGE_SIZE, &listing, error);
        if (r < 0)
            break;
        for (size_t i = 0; i < listing->n_items; i++)
            json_array_append_new(array, item_json(listing, i));
        json_object_set_new(document, "other_homes",
                            cli_other_homes_json(fl_session_listing_other_homes(listing)));
        json_object_set_new(document, "only_own",
                            json_boolean(fl_session_listing_is_only_own(listing)));
        free(page);
        page = fl_xstrdup(listing->next_page);
        fl_session_listing_free(listing);
    } while (page[0] != '\0');
    free(page);
    return r;
}

static int sessions(struct cli_common *common, int argc, char **argv)
{
    const char *search = "";
    const struct cli_option options[] = {{"search", cli_text, &search}, {0}};
    struct fl_error_info error;
    json_t *document;
    int r;

    if (!cli_parse_and_connect(common, argc, argv, options, 0, NULL))
        return common->exit_code;
    document = json_pack("{s:[]}", "sessions");
    r = collect(common->client, search, document, &error);
    if (r == 0)
        cli_mark_fast_locks(common->client, document);
    if (r == 0 && common->json) {
        cli_print_json(json_incref(document));
    } else if (r == 0) {
        print_sessions(json_object_get(document, "sessions"));
        cli_note_other_homes(document);
        cli_note_fast_locks(document);
        if (json_is_true(json_object_get(document, "only_own")))
            cli_error("only the sessions of your identity are shown, because you do not have the "
                      "\"admin\" right");
    }
    json_decref(document);
    return r < 0 ? cli_request_error(common, &error) : 0;
}

const struct cli_command cli_sessions = {
    .name = "sessions",
    .summary = "list client sessions",
    .help =
        "Usage: fencelock sessions [OPTIONS]\n"
        "\n"
        "Lists the client sessions, with the number of locks that each holds and the time\n"
        "since its last heartbeat. Unless you have the \"admin\" right, you see only the\n"
        "sessions of your own identity. To see the locks of a session, run \"fencelock\n"
        "holds SESSION\".\n"
        "\n"
        "Options:\n"
        "  --search TEXT              show only sessions whose client name or identity\n"
        "                             contains TEXT, or whose ID begins with TEXT\n" CLI_COMMON_HELP
        "\n"
        "Examples:\n"
        "  fencelock sessions\n"
        "  fencelock sessions --json | jq '.sessions[] | select(.silent_ms > 5000)'\n",
    .run = sessions,
};
