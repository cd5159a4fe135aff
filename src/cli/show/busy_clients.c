#include "cli/show/busy_clients.h"

#include <string.h>

#include "base/alloc.h"
#include "base/buf.h"

#include <fencelock/inspect.h>

static double per_second(uint64_t count, uint64_t for_ms)
{
    return for_ms != 0 ? (double)count * 1000 / (double)for_ms : 0;
}

static json_t *client_json(const struct fl_busy_client *item, uint64_t for_ms)
{
    json_t *refused = json_array();

    for (size_t i = 0; i < item->n_refused; i++)
        json_array_append_new(refused,
                              json_pack("{s:s, s:f}", "limit", item->refused[i].limit, "per_s",
                                        per_second(item->refused[i].count, for_ms)));
    return json_pack("{s:s, s:b, s:f, s:o}", "client", item->client, "is_identity",
                     item->is_identity, "acquires_per_s", per_second(item->acquires, for_ms),
                     "refused", refused);
}

static bool lacks_right(const struct fl_error_info *error)
{
    return error->code == FL_E_DENIED || strcmp(error->reason, "CREDENTIAL_MISSING") == 0;
}

static const char *why_missing(const struct fl_error_info *error)
{
    return lacks_right(error) ? "this list needs the right admin" : error->message;
}

static void set_missing(json_t *document, const char *why)
{
    json_object_set_new(document, "clients_missing", json_string(why));
}

void cli_add_busy_clients(struct fl_client *client, struct fl_error_info *error, json_t *document)
{
    struct fl_busy_client_listing *listing;

    if (lacks_right(error) || fl_list_busy_clients(client, &listing, error) < 0) {
        set_missing(document, why_missing(error));
        return;
    }
    for (size_t i = 0; i < listing->n_items; i++)
        json_array_append_new(json_object_get(document, "clients"),
                              client_json(&listing->items[i], listing->counted_for_ms));
    fl_busy_client_listing_free(listing);
}

static int decimals_of(double rate)
{
    return rate > 0 && rate < 10 ? 1 : 0;
}

/* Formats a client's refusals per second, as in "486 client_acquires, 2.5 overload". */
static json_t *refusals_text(const json_t *refused)
{
    struct fl_buf text = FL_BUF_INIT;
    json_t *result;

    for (size_t i = 0; i < json_array_size(refused); i++) {
        const json_t *one = json_array_get(refused, i);
        double rate = json_real_value(json_object_get(one, "per_s"));

        fl_buf_printf(&text, "%s%.*f %s", i != 0 ? ", " : "", decimals_of(rate), rate,
                      json_string_value(json_object_get(one, "limit")));
    }
    result = text.len != 0 ? json_stringn((const char *)text.data, text.len) : json_string("-");
    fl_buf_deinit(&text);
    return result;
}

static json_t *client_row(const json_t *client)
{
    const char *name = json_string_value(json_object_get(client, "client"));
    double rate = json_real_value(json_object_get(client, "acquires_per_s"));

    return json_pack("{s:s, s:s, s:o, s:o}", "client", name[0] != '\0' ? name : "(no name)", "kind",
                     json_is_true(json_object_get(client, "is_identity")) ? "identity" : "name",
                     "acquires", json_sprintf("%.*f", decimals_of(rate), rate), "refused",
                     refusals_text(json_object_get(client, "refused")));
}

void cli_show_busy_clients(struct cli_frame *frame, size_t rows_max, const json_t *document)
{
    static const struct cli_column columns[] = {{"BUSIEST CLIENTS", "client"},
                                                {"KNOWN BY", "kind"},
                                                {"ACQUIRES/S", "acquires"},
                                                {"REFUSED/S", "refused"}};
    const json_t *clients = json_object_get(document, "clients");
    size_t rows_before = frame->rows_left;
    json_t *rows;

    if (rows_max == 0)
        return;
    rows = json_array();
    for (size_t i = 0; i < json_array_size(clients); i++)
        json_array_append_new(rows, client_row(json_array_get(clients, i)));
    (void)cli_frame_table(frame, rows_max - 1, rows, columns, FL_ARRAY_LEN(columns));
    if (frame->rows_left != rows_before)
        cli_frame_line(frame, "(direct fast locks are not counted)");
    json_decref(rows);
}
