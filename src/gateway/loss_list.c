#include "gateway/loss_list.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "protocol/loss_verdict.h"
#include "protocol/page.h"
#include "protocol/wire.h"

#define APPEND(list, items, n, item)                                                               \
    ((list)->items = fl_arena_grow((list)->arena, (list)->items, (list)->n),                       \
     (list)->items[(list)->n++] = (item))

struct fl_loss_list *fl_loss_list_new(struct fl_arena *arena, uint64_t instance,
                                      const Fencelock__V1__ListLossesRequest *request,
                                      struct fl_str identity)
{
    struct fl_loss_list *list = fl_arena_alloc(arena, sizeof *list);

    *list = (struct fl_loss_list){
        .arena = arena,
        .instance = instance,
        .identity = fl_str_from(fl_arena_text(arena, identity)),
        .since_unix_ms = request->since_unix_ms,
        .page_size = request->page_size != 0 ? request->page_size : FL_PAGE_DEFAULT,
        .expiring_unix_ms = UINT64_MAX,
        .response = FENCELOCK__V1__LIST_LOSSES_RESPONSE__INIT,
    };
    return list;
}

/* Takes in an EXPIRING or OMITTED line. Of the EXPIRING times, the earliest counts: if even one
 * node saw a leader throughout, there was no outage that could still end sessions. */
static void add_remark(struct fl_loss_list *list, const struct fl_loss_line *line)
{
    if (line->kind == FL_LOSS_LINE_EXPIRING && line->at_unix_ms < list->expiring_unix_ms)
        list->expiring_unix_ms = line->at_unix_ms;
    if (line->kind == FL_LOSS_LINE_OMITTED && line->place.index > list->omitted_index) {
        list->omitted_index = line->place.index;
        list->omitted_unix_ms = line->at_unix_ms;
    }
}

void fl_loss_list_add(struct fl_loss_list *list, struct fl_str lines)
{
    struct fl_str rest = {fl_arena_text(list->arena, lines), lines.len};
    struct fl_loss_span *span = NULL;
    struct fl_loss_line line;

    while (fl_loss_line_next(&rest, list->instance, &line)) {
        if (line.kind == FL_LOSS_LINE_LOST) {
            struct fl_loss_line *record = fl_arena_alloc(list->arena, sizeof *record);

            *record = line;
            APPEND(list, records, n_records, record);
        } else if (line.kind == FL_LOSS_LINE_BEGIN) {
            span = fl_arena_alloc(list->arena, sizeof *span);
            *span = (struct fl_loss_span){line.place.index, line.place.index, line.at_unix_ms};
            APPEND(list, spans, n_spans, span);
        } else if (line.kind != FL_LOSS_LINE_END) {
            add_remark(list, &line);
        } else if (span != NULL) {
            span->until = line.place.index;
        }
    }
}

void fl_loss_list_add_missing(struct fl_loss_list *list, uint64_t node_id, const char *error)
{
    FL_WIRE_NEW(list->arena, node, ListLossesResponse__MissingNode,
                LIST_LOSSES_RESPONSE__MISSING_NODE);

    node->node_id = node_id;
    node->error = fl_arena_text(list->arena, fl_str_from(error));
    APPEND(list, response.missing_nodes, response.n_missing_nodes, node);
}

void fl_loss_list_add_clusters(struct fl_loss_list *list, const struct fl_placement *table)
{
    for (unsigned i = 0; table != NULL && i < table->n_clusters; i++)
        if (table->clusters[i].instance != list->instance)
            APPEND(list, response.other_homes, response.n_other_homes,
                   fl_arena_text(list->arena, table->clusters[i].name));
    list->response.names_all_clusters = true;
}

static int latest_end_first(const void *left, const void *right)
{
    const struct fl_loss_span *const *a = left, *const *b = right;

    return ((*a)->until < (*b)->until) - ((*a)->until > (*b)->until);
}

/* Works out since when the list of losses is complete. It follows the nodes' spans backwards from
 * the present, until it reaches a log entry that no span covers. */
static void find_gaps(struct fl_loss_list *list)
{
    uint64_t index = FL_LOSS_PRESENT, since_ms = 0;

    if (list->n_spans != 0)
        qsort(list->spans, list->n_spans, sizeof *list->spans, latest_end_first);
    for (size_t i = 0; i < list->n_spans && list->spans[i]->until >= index; i++) {
        const struct fl_loss_span *span = list->spans[i];

        if (span->after < index)
            index = span->after;
        if (since_ms == 0 || span->since_unix_ms < since_ms)
            since_ms = span->since_unix_ms;
    }
    list->response.complete_since_unix_ms = since_ms;
    list->response.is_complete_from_start = index == 0;
    /* Report omitted losses only if they are outside the complete part. */
    if (list->omitted_index <= index && list->omitted_unix_ms >= list->since_unix_ms)
        list->response.omitted_unix_ms = list->omitted_unix_ms;
}

static void count_cause(struct fl_loss_list *list, char *cause)
{
    size_t i = 0;

    while (i < list->response.n_counts && list->response.counts[i]->cause != cause)
        i++;
    if (i == list->response.n_counts) {
        FL_WIRE_NEW(list->arena, count, ListLossesResponse__Count, LIST_LOSSES_RESPONSE__COUNT);

        count->cause = cause;
        APPEND(list, response.counts, response.n_counts, count);
    }
    list->response.counts[i]->count++;
}

static void add_loss(struct fl_loss_list *list, const struct fl_loss_verdict *verdict)
{
    const struct fl_loss_line *line = &verdict->loss;
    struct fl_buf details = FL_BUF_INIT;
    FL_WIRE_NEW(list->arena, loss, ListLossesResponse__Loss, LIST_LOSSES_RESPONSE__LOSS);

    fl_loss_verdict_explain(verdict, &details);
    loss->name = fl_arena_text(list->arena, line->name);
    loss->token = line->token;
    loss->at_unix_ms = line->at_unix_ms;
    loss->client = fl_arena_text(list->arena, line->client);
    loss->identity = fl_arena_text(list->arena, line->identity);
    loss->cause = (char *)fl_loss_cause_names[line->cause];
    loss->details = fl_arena_text(list->arena, fl_buf_str(&details));
    loss->ttl_ms = (uint32_t)line->ttl_ms;
    loss->outage_ms = verdict->has_majority ? line->outage_ms : 0;
    loss->by = fl_arena_text(list->arena, line->by);
    loss->reason = fl_arena_text(list->arena, line->reason);
    APPEND(list, response.losses, response.n_losses, loss);
    count_cause(list, loss->cause);
    fl_buf_deinit(&details);
}

static int newest_first(const void *left, const void *right)
{
    const struct fl_loss_line *const *a = left, *const *b = right;

    return fl_loss_place_compare((*b)->place, (*a)->place);
}

static char *page_token_of(struct fl_arena *arena, struct fl_loss_place place)
{
    char token[48];

    snprintf(token, sizeof token, "%" PRIu64 ".%" PRIu64, place.index, place.sub);
    return fl_arena_text(arena, fl_str_from(token));
}

void fl_loss_list_finish(struct fl_loss_list *list, const struct fl_rules *rules)
{
    const struct fl_loss_line **records = list->records;
    size_t from = 0, to = 0;

    find_gaps(list);
    if (list->expiring_unix_ms != UINT64_MAX)
        list->response.may_expire_until_unix_ms = list->expiring_unix_ms;
    if (list->n_records != 0)
        qsort(records, list->n_records, sizeof *records, newest_first);
    for (size_t n = 0; n <= list->page_size && from < list->n_records; n++, from = to) {
        struct fl_loss_verdict verdict;

        while (to < list->n_records && newest_first(&records[from], &records[to]) == 0)
            to++;
        verdict = fl_loss_verdict_of(&records[from], to - from);
        if (verdict.loss.at_unix_ms < list->since_unix_ms)
            continue;
        if (n == list->page_size)
            list->response.next_page_token = page_token_of(list->arena, records[from - 1]->place);
        else if (fl_rules_allow(rules, list->identity, FL_RIGHT_READ, verdict.loss.name))
            add_loss(list, &verdict);
    }
}
