#include "protocol/loss_line.h"

#include "base/alloc.h"
#include "base/hash.h"
#include "core/machine.h"

const char *const fl_loss_cause_names[FL_LOSS_CAUSES] = {
    "unknown", "outage",      "silent",        "credential",
    "gave_up", "no_progress", "force_release", "session_end"};
const char *const fl_record_outcome_names[FL_RECORD_OUTCOMES] = {"lost", "released", "leased",
                                                                 "refused", "wait_failed"};
static const char *const kind_names[] = {"begin",   "lost", "end",      "row",     "counts",
                                         "rewrite", "span", "expiring", "missing", "source"};

/* A lock's value may contain the separators. Two bytes that UTF-8 never uses stand for them. */
#define VALUE_TAB     '\xfe'
#define VALUE_NEWLINE '\xff'
/* The longest ID of a secret, and the longest host. */
#define SECRET_ID_LEN 8
#define HOST_LEN_MAX  79

static uint32_t checksum_of(uint64_t instance, const void *fields, size_t len)
{
    return fl_crc32c((uint32_t)(instance ^ instance >> 32), fields, len);
}

/* --- Writing --- */

/* This avoids printf() for speed, because one log entry can end thousands of holds. */
static void put_number(struct fl_buf *out, uint64_t number)
{
    char field[21], *end = field + sizeof field, *at = end;

    *--at = '\t';
    do
        *--at = (char)('0' + number % 10);
    while ((number /= 10) != 0);
    fl_buf_put(out, at, (size_t)(end - at));
}

/* Writes a text field, and replaces control characters with "?". The API already refuses them, but
 * no text may ever be able to end a field or a line. */
static void put_text(struct fl_buf *out, struct fl_str text)
{
    uint8_t *field = fl_buf_reserve(out, text.len + 1);

    for (size_t i = 0; i < text.len; i++)
        field[i] = (uint8_t)text.data[i] < ' ' ? '?' : (uint8_t)text.data[i];
    field[text.len] = '\t';
    fl_buf_commit(out, text.len + 1);
}

static void put_value(struct fl_buf *out, struct fl_str value)
{
    for (size_t i = 0; i < value.len; i++) {
        char c = value.data[i];

        fl_buf_put_u8(out, (uint8_t)(c == '\t' ? VALUE_TAB : c == '\n' ? VALUE_NEWLINE : c));
    }
    fl_buf_put_u8(out, '\t');
}

static void put_holder(struct fl_buf *out, const struct fl_loss_line *line)
{
    put_number(out, line->token);
    put_text(out, line->client);
    put_text(out, line->identity);
}

static void put_evidence(struct fl_buf *out, const struct fl_loss_line *line)
{
    put_text(out, fl_str_from(fl_loss_cause_names[line->cause]));
    put_text(out, line->by);
    put_text(out, line->reason);
    put_number(out, line->ttl_ms);
    put_number(out, line->outage_ms);
    put_number(out, line->stall_ms);
    put_number(out, line->voters);
    put_number(out, line->is_after_restart);
}

void fl_loss_line_put_details(struct fl_buf *out, const struct fl_loss_line *row)
{
    put_number(out, row->outcome);
    put_holder(out, row);
    put_text(out, row->address);
    put_text(out, row->secret);
    put_number(out, row->for_ms);
    put_number(out, row->end);
    put_number(out, row->mode);
    put_number(out, row->is_from_leader + 2u * row->may_be_longer);
    put_value(out, row->value);
    if (row->outcome == FL_RECORD_LOST) {
        put_evidence(out, row);
    } else if (row->outcome == FL_RECORD_RELEASED) {
        put_text(out, row->by);
        put_text(out, row->reason);
    } else {
        put_text(out, row->holder);
    }
}

static void put_counts(struct fl_buf *out, const struct fl_record_counts *counts)
{
    put_number(out, counts->missing_ms);
    put_number(out, counts->unsorted_missing_ms);
    put_number(out, counts->flood_ms);
    put_number(out, counts->events);
    put_number(out, counts->first_ms);
    put_number(out, counts->last_ms);
    put_number(out, counts->hour);
    put_number(out, counts->in_hour);
    put_number(out, counts->in_last_hour);
}

static void put_path(struct fl_buf *out, const struct fl_record_path *path)
{
    put_number(out, path->n);
    for (size_t i = 0; i < path->n; i++)
        put_number(out, path->keys[i]);
}

static bool has_row(enum fl_loss_line_kind kind)
{
    return kind == FL_LOSS_LINE_ROW || kind == FL_LOSS_LINE_SOURCE;
}

static void put_fields(struct fl_buf *out, const struct fl_loss_line *line)
{
    if (line->kind == FL_LOSS_LINE_LOST || has_row(line->kind)) {
        put_number(out, line->place.sub);
        put_text(out, line->name);
    }
    if (line->kind == FL_LOSS_LINE_LOST) {
        put_holder(out, line);
        put_evidence(out, line);
        put_number(out, line->is_from_leader);
    } else if (line->kind == FL_LOSS_LINE_SPAN) {
        put_number(out, line->place.sub);
        put_number(out, line->token);
    }
    if (has_row(line->kind))
        fl_loss_line_put_details(out, line);
    if (line->kind == FL_LOSS_LINE_COUNTS || line->kind == FL_LOSS_LINE_SOURCE)
        put_counts(out, &line->counts);
    if (line->kind == FL_LOSS_LINE_COUNTS || line->kind == FL_LOSS_LINE_ROW)
        put_path(out, &line->path);
}

void fl_loss_line_put(struct fl_buf *out, uint64_t instance, struct fl_loss_line *line)
{
    size_t start = out->len;

    put_text(out, fl_str_from(kind_names[line->kind]));
    put_number(out, line->at_unix_ms);
    put_number(out, line->place.index);
    put_fields(out, line);
    put_number(out, line->previous);
    line->checksum = checksum_of(instance, out->data + start, out->len - start);
    put_number(out, line->checksum);
    out->data[out->len - 1] = '\n';
}

/* --- Reading --- */

struct fields {
    struct fl_str rest;
    bool is_damaged;
};

static struct fl_str take_until(struct fl_str *rest, char separator)
{
    const char *end = memchr(rest->data, separator, rest->len);
    struct fl_str taken = {rest->data, end != NULL ? (size_t)(end - rest->data) : rest->len};
    size_t len = taken.len + (end != NULL);

    *rest = (struct fl_str){rest->data + len, rest->len - len};
    return taken;
}

static uint64_t take_number(struct fields *fields, uint64_t max)
{
    struct fl_str digits = take_until(&fields->rest, '\t');
    uint64_t number = 0;

    if (!fl_str_to_number(digits, max, &number) || (digits.len > 1 && digits.data[0] == '0'))
        fields->is_damaged = true;
    return number;
}

static struct fl_str take_text(struct fields *fields, size_t len_max)
{
    struct fl_str text = take_until(&fields->rest, '\t');

    if (text.len > len_max || !fl_str_is_utf8(text) || fl_str_has_control(text))
        fields->is_damaged = true;
    return text;
}

static unsigned take_choice(struct fields *fields, const char *const *names, size_t n)
{
    struct fl_str name = take_until(&fields->rest, '\t');

    for (unsigned i = 0; i < n; i++)
        if (fl_str_equal(name, fl_str_from(names[i])))
            return i;
    fields->is_damaged = true;
    return 0;
}

static void take_holder(struct fields *fields, struct fl_loss_line *line)
{
    line->token = take_number(fields, FL_TOKEN_MAX);
    line->client = take_text(fields, FL_CLIENT_MAX);
    line->identity = take_text(fields, FL_IDENTITY_MAX);
}

static void take_operator(struct fields *fields, struct fl_loss_line *line)
{
    line->by = take_text(fields, FL_CLIENT_MAX);
    line->reason = take_text(fields, FL_REASON_MAX);
}

static void take_evidence(struct fields *fields, struct fl_loss_line *line)
{
    line->cause = take_choice(fields, fl_loss_cause_names, FL_LOSS_CAUSES);
    take_operator(fields, line);
    line->ttl_ms = take_number(fields, UINT32_MAX);
    line->outage_ms = take_number(fields, FL_LOSS_PRESENT);
    line->stall_ms = take_number(fields, FL_LOSS_PRESENT);
    line->voters = take_number(fields, UINT32_MAX);
    line->is_after_restart = take_number(fields, 1);
}

static void take_details(struct fields *fields, struct fl_loss_line *row)
{
    uint64_t flags;

    row->outcome = (enum fl_record_outcome)take_number(fields, FL_RECORD_OUTCOMES - 1);
    take_holder(fields, row);
    row->address = take_text(fields, HOST_LEN_MAX);
    row->secret = take_text(fields, SECRET_ID_LEN);
    row->for_ms = take_number(fields, FL_LOSS_PRESENT);
    row->end = (uint8_t)take_number(fields, FL_CAUSE_LAST);
    row->mode = (uint8_t)take_number(fields, FL_MODE_COUNTED);
    flags = take_number(fields, 3);
    row->is_from_leader = flags & 1;
    row->may_be_longer = flags & 2;
    row->value = take_until(&fields->rest, '\t');
    fields->is_damaged |= row->value.len > FL_TERMS_VALUE_MAX;
    if (row->outcome == FL_RECORD_LOST)
        take_evidence(fields, row);
    else if (row->outcome == FL_RECORD_RELEASED)
        take_operator(fields, row);
    else
        row->holder = take_text(fields, FL_CLIENT_MAX);
}

bool fl_loss_line_parse_details(struct fl_str details, struct fl_loss_line *row)
{
    struct fields fields = {.rest = details};

    take_details(&fields, row);
    return !fields.is_damaged;
}

char *fl_loss_line_value(struct fl_arena *arena, const struct fl_loss_line *row)
{
    char *value = fl_arena_text(arena, row->value);

    for (char *at = value; *at != '\0'; at++)
        *at = *at == VALUE_TAB ? '\t' : *at == VALUE_NEWLINE ? '\n' : *at;
    return fl_str_is_utf8(fl_str_from(value)) ? value : (char *)"";
}

static void take_counts(struct fields *fields, struct fl_record_counts *counts)
{
    counts->missing_ms = take_number(fields, FL_LOSS_PRESENT);
    counts->unsorted_missing_ms = take_number(fields, FL_LOSS_PRESENT);
    counts->flood_ms = take_number(fields, FL_LOSS_PRESENT);
    counts->events = take_number(fields, FL_LOSS_PRESENT);
    counts->first_ms = take_number(fields, FL_LOSS_PRESENT);
    counts->last_ms = take_number(fields, FL_LOSS_PRESENT);
    counts->hour = (uint32_t)take_number(fields, UINT32_MAX);
    counts->in_hour = (uint32_t)take_number(fields, UINT32_MAX);
    counts->in_last_hour = (uint32_t)take_number(fields, UINT32_MAX);
}

static void take_path(struct fields *fields, struct fl_record_path *path)
{
    path->n = (size_t)take_number(fields, FL_RECORD_DEPTH_MAX);
    for (size_t i = 0; i < path->n && !fields->is_damaged; i++)
        path->keys[i] = take_number(fields, UINT64_MAX);
}

static void take_fields(struct fields *fields, struct fl_loss_line *line)
{
    if (line->kind == FL_LOSS_LINE_LOST || has_row(line->kind)) {
        line->place.sub = take_number(fields, UINT32_MAX);
        line->name = take_text(fields, FL_NAME_MAX);
    }
    if (line->kind == FL_LOSS_LINE_LOST) {
        take_holder(fields, line);
        take_evidence(fields, line);
        line->is_from_leader = take_number(fields, 1);
    } else if (line->kind == FL_LOSS_LINE_SPAN) {
        line->place.sub = take_number(fields, FL_LOSS_PRESENT);
        line->token = take_number(fields, FL_LOSS_PRESENT);
    }
    if (has_row(line->kind))
        take_details(fields, line);
    if (line->kind == FL_LOSS_LINE_COUNTS || line->kind == FL_LOSS_LINE_SOURCE)
        take_counts(fields, &line->counts);
    if (line->kind == FL_LOSS_LINE_COUNTS || line->kind == FL_LOSS_LINE_ROW)
        take_path(fields, &line->path);
}

static bool parse_line(struct fl_str text, uint64_t instance, struct fl_loss_line *line)
{
    struct fields fields = {.rest = text};
    enum fl_loss_line_kind kind = take_choice(&fields, kind_names, FL_ARRAY_LEN(kind_names));

    if (fields.is_damaged)
        return false;
    *line = (struct fl_loss_line){.kind = kind};
    line->at_unix_ms = take_number(&fields, FL_LOSS_PRESENT);
    line->place.index = take_number(&fields, FL_LOSS_PRESENT);
    take_fields(&fields, line);
    line->previous = (uint32_t)take_number(&fields, UINT32_MAX);
    line->checksum = checksum_of(instance, text.data, text.len - fields.rest.len);
    return take_number(&fields, UINT32_MAX) == line->checksum && !fields.is_damaged;
}

bool fl_loss_line_next(struct fl_str *text, uint64_t instance, struct fl_loss_line *ret_line)
{
    while (text->len != 0)
        if (parse_line(take_until(text, '\n'), instance, ret_line))
            return true;
    return false;
}

/* --- Places --- */

int fl_loss_place_compare(struct fl_loss_place a, struct fl_loss_place b)
{
    if (a.index != b.index)
        return a.index < b.index ? -1 : 1;
    return (a.sub > b.sub) - (a.sub < b.sub);
}

bool fl_loss_place_parse(const char *page_token, struct fl_loss_place *ret_place)
{
    struct fl_str rest = fl_str_from(page_token);

    *ret_place = (struct fl_loss_place){FL_LOSS_PRESENT, 0};
    return rest.len == 0 ||
           (fl_str_to_number(take_until(&rest, '.'), FL_LOSS_PRESENT, &ret_place->index) &&
            fl_str_to_number(rest, UINT32_MAX, &ret_place->sub));
}
