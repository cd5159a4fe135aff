#include "gateway/record_list.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "protocol/loss_verdict.h"
#include "protocol/page.h"
#include "protocol/wire.h"

#define APPEND(list, items, n, item)                                                               \
    ((list)->items = fl_arena_grow((list)->arena, (list)->items, (list)->n),                       \
     (list)->items[(list)->n++] = (item))

typedef Fencelock__V1__ListRecordResponse__Event Event;
typedef Fencelock__V1__ListRecordResponse__Source Source;

/* A span, and the newest missing events of its node, by enum fl_record_gap. */
struct fl_node_span {
    struct fl_loss_span span;
    const uint64_t *missing_ms;
};
/* In `missing_ms`: the node does not record such events at all. */
#define NOT_RECORDED UINT64_MAX

static char *text_of(const struct fl_record_list *list, struct fl_str text)
{
    return fl_arena_text(list->arena, text);
}

struct fl_record_list *fl_record_list_new(struct fl_arena *arena, uint64_t instance,
                                          const Fencelock__V1__ListRecordRequest *request,
                                          struct fl_str reader)
{
    struct fl_record_list *list = fl_arena_alloc(arena, sizeof *list);

    *list = (struct fl_record_list){
        .arena = arena,
        .instance = instance,
        .reader = fl_str_from(fl_arena_text(arena, reader)),
        .request = *request,
        .expiring_unix_ms = UINT64_MAX,
        .record = FENCELOCK__V1__LIST_RECORD_RESPONSE__INIT,
        .losses = FENCELOCK__V1__LIST_LOSSES_RESPONSE__INIT,
    };
    list->request.name = text_of(list, fl_str_from(request->name));
    list->request.identity = text_of(list, fl_str_from(request->identity));
    list->request.page_token = text_of(list, fl_str_from(request->page_token));
    list->request.page_size = request->page_size != 0 ? request->page_size : FL_PAGE_DEFAULT;
    list->request.is_prefix |= request->sources;
    return list;
}

/* --- The nodes' answers --- */

static void add_row(struct fl_record_list *list, const struct fl_loss_line *line)
{
    struct fl_loss_line *row = fl_arena_alloc(list->arena, sizeof *row);

    *row = *line;
    if ((row->kind == FL_LOSS_LINE_SOURCE) == (list->request.sources != 0))
        APPEND(list, rows, n_rows, row);
}

/* Of the EXPIRING times, the earliest counts: if even one node saw a leader throughout, there was
 * no outage that could still end sessions. */
void fl_record_list_add(struct fl_record_list *list, struct fl_str lines)
{
    struct fl_str rest = {text_of(list, lines), lines.len};
    uint64_t *missing_ms = fl_arena_alloc(list->arena, FL_RECORD_GAPS * sizeof *missing_ms);
    struct fl_node_span *last = NULL;
    struct fl_loss_line line;

    missing_ms[FL_RECORD_GAP_LOSSES] = missing_ms[FL_RECORD_GAP_FLOOD] = 0;
    missing_ms[FL_RECORD_GAP_RELEASES] = missing_ms[FL_RECORD_GAP_REQUESTS] = NOT_RECORDED;
    while (fl_loss_line_next(&rest, list->instance, &line)) {
        if (line.kind == FL_LOSS_LINE_LOST || line.kind == FL_LOSS_LINE_ROW ||
            line.kind == FL_LOSS_LINE_SOURCE) {
            add_row(list, &line);
        } else if (line.kind == FL_LOSS_LINE_BEGIN) {
            last = fl_arena_alloc(list->arena, sizeof *last);
            *last = (struct fl_node_span){{line.place.index, line.place.index, line.at_unix_ms},
                                          missing_ms};
            APPEND(list, spans, n_spans, last);
        } else if (line.kind == FL_LOSS_LINE_END && last != NULL) {
            last->span.until = line.place.index;
        } else if (line.kind == FL_LOSS_LINE_MISSING && line.place.index < FL_RECORD_GAPS) {
            missing_ms[line.place.index] = line.at_unix_ms;
        } else if (line.kind == FL_LOSS_LINE_EXPIRING && line.at_unix_ms < list->expiring_unix_ms) {
            list->expiring_unix_ms = line.at_unix_ms;
        }
    }
    if (list->flood_unix_ms < missing_ms[FL_RECORD_GAP_FLOOD])
        list->flood_unix_ms = missing_ms[FL_RECORD_GAP_FLOOD];
}

void fl_record_list_add_missing(struct fl_record_list *list, uint64_t node_id, const char *error)
{
    FL_WIRE_NEW(list->arena, node, ListLossesResponse__MissingNode,
                LIST_LOSSES_RESPONSE__MISSING_NODE);

    node->node_id = node_id;
    node->error = text_of(list, fl_str_from(error));
    APPEND(list, record.missing_nodes, record.n_missing_nodes, node);
}

void fl_record_list_add_clusters(struct fl_record_list *list, const struct fl_placement *table)
{
    for (unsigned i = 0; table != NULL && list->request.is_prefix && i < table->n_clusters; i++)
        if (table->clusters[i].instance != list->instance)
            APPEND(list, record.other_homes, record.n_other_homes,
                   text_of(list, table->clusters[i].name));
    list->losses.names_all_clusters = true;
}

/* --- Since when the list is complete --- */

static int latest_end_first(const void *left, const void *right)
{
    const struct fl_node_span *const *a = left, *const *b = right;

    return ((*a)->span.until < (*b)->span.until) - ((*a)->span.until > (*b)->span.until);
}

/* Follows the nodes' spans backwards from the present, until it reaches a log entry that no span
 * covers. The result's time is 0 if no span reaches the present. */
static struct fl_loss_span complete_span(const struct fl_record_list *list, enum fl_record_gap gap)
{
    struct fl_loss_span all = {FL_LOSS_PRESENT, FL_LOSS_PRESENT, 0};

    for (size_t i = 0; i < list->n_spans && list->spans[i]->span.until >= all.after; i++) {
        uint64_t missing_ms = list->spans[i]->missing_ms[gap];
        struct fl_loss_span span;

        if (missing_ms == NOT_RECORDED)
            continue;
        span = fl_loss_span_after(list->spans[i]->span, missing_ms);
        if (span.after < all.after)
            all.after = span.after;
        if (all.since_unix_ms == 0 || span.since_unix_ms < all.since_unix_ms)
            all.since_unix_ms = span.since_unix_ms;
    }
    return all;
}

static char *busy_pattern_of(const struct fl_record_list *list)
{
    struct fl_buf pattern = FL_BUF_INIT;
    char *text;

    if (list->request.is_prefix)
        fl_buf_printf(&pattern, "%s*", list->request.name);
    else
        fl_record_put_pattern(&pattern, fl_str_from(list->request.name));
    text = text_of(list, fl_buf_str(&pattern));
    fl_buf_deinit(&pattern);
    return text;
}

static void find_gaps(struct fl_record_list *list)
{
    Fencelock__V1__ListRecordResponse *record = &list->record;
    struct fl_loss_span losses;

    if (list->n_spans != 0)
        qsort(list->spans, list->n_spans, sizeof *list->spans, latest_end_first);
    losses = complete_span(list, FL_RECORD_GAP_LOSSES);
    list->losses.is_complete_from_start = losses.after == 0;
    record->complete_since_unix_ms = record->losses_complete_since_unix_ms = losses.since_unix_ms;
    if (list->request.only_lost)
        return;
    record->releases_complete_since_unix_ms =
        complete_span(list, FL_RECORD_GAP_RELEASES).since_unix_ms;
    for (enum fl_record_gap gap = FL_RECORD_GAP_RELEASES; gap <= FL_RECORD_GAP_REQUESTS; gap++) {
        uint64_t since_ms = complete_span(list, gap).since_unix_ms;

        if (since_ms == 0 || since_ms > record->complete_since_unix_ms)
            record->complete_since_unix_ms = since_ms;
    }
    if (list->flood_unix_ms != 0 && list->flood_unix_ms >= list->request.since_unix_ms)
        record->busy_pattern = busy_pattern_of(list);
}

/* --- Events --- */

static char *position_of(const struct fl_record_list *list, struct fl_loss_place place)
{
    char position[48];

    snprintf(position, sizeof position, "%" PRIu64 ".%" PRIu64, place.index, place.sub);
    return text_of(list, fl_str_from(position));
}

static void count_cause(struct fl_record_list *list, char *cause)
{
    size_t i = 0;

    while (i < list->losses.n_counts && list->losses.counts[i]->cause != cause)
        i++;
    if (i == list->losses.n_counts) {
        FL_WIRE_NEW(list->arena, count, ListLossesResponse__Count, LIST_LOSSES_RESPONSE__COUNT);

        count->cause = cause;
        APPEND(list, losses.counts, losses.n_counts, count);
    }
    list->losses.counts[i]->count++;
}

static void add_loss(struct fl_record_list *list, Event *event,
                     const struct fl_loss_verdict *verdict)
{
    struct fl_buf details = FL_BUF_INIT;
    FL_WIRE_NEW(list->arena, loss, ListLossesResponse__Loss, LIST_LOSSES_RESPONSE__LOSS);

    fl_loss_verdict_explain(verdict, &details);
    loss->cause = event->cause = (char *)fl_loss_cause_names[verdict->loss.cause];
    loss->details = event->details = text_of(list, fl_buf_str(&details));
    loss->name = event->name;
    loss->token = event->token;
    loss->at_unix_ms = event->at_unix_ms;
    loss->client = event->client;
    loss->identity = event->identity;
    loss->ttl_ms = (uint32_t)verdict->loss.ttl_ms;
    loss->outage_ms = verdict->has_majority ? verdict->loss.outage_ms : 0;
    loss->by = event->by;
    loss->reason = event->reason;
    loss->address = event->address;
    loss->secret_id = event->secret_id;
    loss->position = event->position;
    APPEND(list, losses.losses, losses.n_losses, loss);
    count_cause(list, loss->cause);
    fl_buf_deinit(&details);
}

/* The same words as the clients have for the causes of History. */
static const char *end_text(const struct fl_loss_line *row)
{
    static const char *const texts[FL_CAUSE_LAST + 1] = {
        [FL_CAUSE_NONE] = "",
        [FL_CAUSE_RELEASED] = "released",
        [FL_CAUSE_ABANDONED] = "cancelled",
        [FL_CAUSE_CANCELLED] = "cancelled",
        [FL_CAUSE_TIMED_OUT] = "timed out",
        [FL_CAUSE_CLOSED] = "session closed",
        [FL_CAUSE_EXPIRED] = "session expired",
        [FL_CAUSE_ENDED] = "session ended by an operator",
        [FL_CAUSE_FORCED] = "taken by an operator",
        [FL_CAUSE_DENIED] = "denied",
        [FL_CAUSE_SUPERSEDED] = "superseded",
    };

    return row->outcome == FL_RECORD_RELEASED && row->end == FL_CAUSE_EXPIRED ? "lease expired"
                                                                              : texts[row->end];
}

static void add_event(struct fl_record_list *list, const struct fl_loss_verdict *verdict,
                      const struct fl_rules *rules)
{
    static const char *const modes[FL_MODE_COUNTED + 1] = {[FL_MODE_EXCLUSIVE] = "exclusive",
                                                           [FL_MODE_SHARED] = "shared",
                                                           [FL_MODE_COUNTED] = "counted"};
    const struct fl_loss_line *row = &verdict->loss;
    FL_WIRE_NEW(list->arena, event, ListRecordResponse__Event, LIST_RECORD_RESPONSE__EVENT);

    event->position = position_of(list, row->place);
    event->at_unix_ms = row->at_unix_ms;
    event->name = text_of(list, row->name);
    event->outcome = (char *)fl_record_outcome_names[row->outcome];
    event->cause = (char *)end_text(row);
    event->token = row->token;
    event->holder = text_of(list, row->holder);
    event->duration_ms = row->for_ms;
    event->may_be_longer = row->may_be_longer;
    event->client = text_of(list, row->client);
    event->identity = text_of(list, row->identity);
    event->value = fl_loss_line_value(list->arena, row);
    event->by = text_of(list, row->by);
    event->details = event->reason = text_of(list, row->reason);
    if (row->outcome <= FL_RECORD_LEASED && modes[row->mode] != NULL)
        event->mode = (char *)modes[row->mode];
    if (fl_call_shows_origin(rules, list->reader, row->identity)) {
        event->address = text_of(list, row->address);
        event->secret_id = text_of(list, row->secret);
    }
    if (row->outcome == FL_RECORD_LOST)
        add_loss(list, event, verdict);
    APPEND(list, record.events, record.n_events, event);
}

/* Combines the nodes' rows of one event. Losses come first among them: a node that has missed the
 * client's statement takes a lock that was given up for a released one. */
static struct fl_loss_verdict merge_rows(const struct fl_loss_line *const *rows, size_t n)
{
    size_t n_alike = 1;
    struct fl_loss_verdict verdict;

    while (n_alike < n && rows[n_alike]->outcome == rows[0]->outcome)
        n_alike++;
    verdict = fl_loss_verdict_of(rows, n_alike);
    for (const struct fl_loss_line *const *row = rows; row != rows + n; row++) {
        if (verdict.loss.address.len == 0 && (*row)->kind == FL_LOSS_LINE_ROW) {
            verdict.loss.address = (*row)->address;
            verdict.loss.secret = (*row)->secret;
            verdict.loss.for_ms = (*row)->for_ms;
            verdict.loss.mode = (*row)->mode;
        }
    }
    return verdict;
}

/* A node of 0.13.0 filters only by a prefix. */
static bool is_asked_for(const struct fl_record_list *list, const struct fl_loss_line *row)
{
    struct fl_str identity = fl_str_from(list->request.identity);

    return (list->request.is_prefix || fl_str_equal(row->name, fl_str_from(list->request.name))) &&
           (identity.len == 0 || fl_str_equal(row->identity, identity));
}

/* --- Sources --- */

static void add_source(struct fl_record_list *list, const struct fl_loss_line *const *rows,
                       size_t n, const struct fl_rules *rules)
{
    const struct fl_loss_line *first = rows[0];
    bool may_be_seen_since = false;
    FL_WIRE_NEW(list->arena, source, ListRecordResponse__Source, LIST_RECORD_RESPONSE__SOURCE);

    for (size_t i = 0; i < n; i++) {
        if (rows[i]->counts.first_ms < first->counts.first_ms)
            first = rows[i];
        if (source->last_seen_unix_ms < rows[i]->counts.last_ms)
            source->last_seen_unix_ms = rows[i]->counts.last_ms;
        may_be_seen_since |= rows[i]->counts.flood_ms >= list->request.since_unix_ms;
    }
    source->identity = text_of(list, first->identity);
    source->secret_id = text_of(list, first->secret);
    source->address = text_of(list, first->address);
    source->first_seen_unix_ms = first->counts.first_ms;
    if (fl_rules_allow(rules, list->reader, FL_RIGHT_READ, first->name))
        source->first_name = text_of(list, first->name);
    if ((source->last_seen_unix_ms >= list->request.since_unix_ms || may_be_seen_since) &&
        fl_call_shows_origin(rules, list->reader, first->identity))
        APPEND(list, record.sources, record.n_sources, source);
}

static int newest_source_first(const void *left, const void *right)
{
    const Source *const *a = left, *const *b = right;

    return ((*a)->first_seen_unix_ms < (*b)->first_seen_unix_ms) -
           ((*a)->first_seen_unix_ms > (*b)->first_seen_unix_ms);
}

/* --- The page --- */

static int newest_row_first(const void *left, const void *right)
{
    const struct fl_loss_line *const *a = left, *const *b = right;
    int order = fl_loss_place_compare((*b)->place, (*a)->place);

    return order != 0 ? order : (int)(*a)->outcome - (int)(*b)->outcome;
}

static void merge_page(struct fl_record_list *list, const struct fl_rules *rules)
{
    const struct fl_loss_line **rows = list->rows;
    size_t from = 0, to = 0, page_size = list->request.page_size;

    for (size_t n = 0; n <= page_size && from < list->n_rows; n++, from = to) {
        struct fl_loss_verdict verdict;

        while (to < list->n_rows && fl_loss_place_compare(rows[from]->place, rows[to]->place) == 0)
            to++;
        verdict = merge_rows(&rows[from], to - from);
        if (!list->request.sources && verdict.loss.at_unix_ms < list->request.since_unix_ms)
            continue;
        if (n == page_size)
            list->record.next_page_token = position_of(list, rows[from - 1]->place);
        else if (list->request.sources)
            add_source(list, &rows[from], to - from, rules);
        else if (is_asked_for(list, &verdict.loss) &&
                 fl_rules_allow(rules, list->reader, FL_RIGHT_READ, verdict.loss.name))
            add_event(list, &verdict, rules);
    }
}

void fl_record_list_finish(struct fl_record_list *list, const struct fl_rules *rules)
{
    const Fencelock__V1__ListRecordResponse *record = &list->record;
    Fencelock__V1__ListLossesResponse *losses = &list->losses;

    if (!list->request.sources)
        find_gaps(list);
    if (list->n_rows != 0)
        qsort(list->rows, list->n_rows, sizeof *list->rows, newest_row_first);
    merge_page(list, rules);
    if (record->n_sources != 0)
        qsort(record->sources, record->n_sources, sizeof *record->sources, newest_source_first);
    losses->next_page_token = record->next_page_token;
    losses->complete_since_unix_ms = record->losses_complete_since_unix_ms;
    losses->missing_nodes = record->missing_nodes;
    losses->n_missing_nodes = record->n_missing_nodes;
    losses->other_homes = record->other_homes;
    losses->n_other_homes = record->n_other_homes;
    if (list->expiring_unix_ms != UINT64_MAX)
        losses->may_expire_until_unix_ms = list->expiring_unix_ms;
}
