/* Answers a gateway's query of the record with lines of text: the spans of the book, what is
 * missing, and up to one row more than fits on the page. */
#include <stdlib.h>

#include "base/alloc.h"
#include "node/internal.h"
#include "protocol/page.h"

/* Each query copies up to two pages of rows. */
#define QUERIES_MAX 64
/* Queries take turns of this many steps, so that a long one does not delay a short one. */
#define TURN_WORK 2000

struct record_query {
    struct fl_list in_node;
    struct fl_node *node;
    struct link *link;
    struct fl_request request; /* only its type, tag and identity */
    struct fl_record_search search;
    bool is_started;
    uint64_t ring_since_unix_ms; /* The ring has offered all releases since then, unless 0. */
    struct fl_arena texts;
};

static void free_query(struct record_query *query)
{
    if (query->is_started)
        fl_record_search_deinit(&query->search);
    query->node->record.n_queries--;
    fl_list_remove(&query->in_node);
    fl_arena_deinit(&query->texts);
    free(query);
}

static bool may_read_row(void *ctx, const struct fl_loss_line *row)
{
    const struct record_query *query = ctx;

    if (row->kind == FL_LOSS_LINE_SOURCE)
        return fl_call_shows_origin(fl_machine_rules(query->node->machine), query->request.identity,
                                    row->identity);
    return fl_node__may_read(query->node, query->request.identity, row->name);
}

/* --- The answer --- */

static uint64_t recorded_until(const struct fl_node *node)
{
    if (!node->record.is_recording)
        return 0;
    return fl_outages_has_leader(&node->losses.outages, node->now_ms) ? FL_LOSS_PRESENT
                                                                      : node->applied_index;
}

static uint64_t later_of(uint64_t a_ms, uint64_t b_ms)
{
    return a_ms > b_ms ? a_ms : b_ms;
}

/* For one name, the earlier events may be at its former home. A query for a prefix names the other
 * clusters instead. */
static uint64_t missing_unix_ms(const struct record_query *query, enum fl_record_gap gap)
{
    const struct fl_record_filter *filter = &query->search.filter;
    const struct fl_record_book *book = &query->node->record.book;
    uint64_t missing_ms = query->search.walk.missing_ms[gap];
    uint64_t oldest_ms = fl_node__record_oldest_ms(query->node);

    if (gap == FL_RECORD_GAP_FLOOD)
        return missing_ms;
    if (gap == FL_RECORD_GAP_RELEASES && query->ring_since_unix_ms != 0 &&
        query->ring_since_unix_ms < missing_ms)
        missing_ms = query->ring_since_unix_ms;
    if (book->n_spans != 0 && book->spans[0].since_unix_ms < oldest_ms)
        missing_ms = later_of(missing_ms, oldest_ms);
    return filter->is_prefix
               ? missing_ms
               : later_of(missing_ms, fl_node__moved_unix_ms(query->node, filter->name, false));
}

/* A gateway of 0.13.0 reads only spans and LOST lines. */
static void answer_query(struct record_query *query)
{
    struct fl_node *node = query->node;
    bool is_old_form = query->request.type == FL_REQ_LIST_LOSSES;
    struct fl_buf lines = FL_BUF_INIT;

    for (enum fl_record_gap gap = 0; gap < FL_RECORD_GAPS && !is_old_form; gap++)
        fl_loss_line_put(&lines, node->instance,
                         &(struct fl_loss_line){FL_LOSS_LINE_MISSING, .place.index = gap,
                                                .at_unix_ms = missing_unix_ms(query, gap)});
    fl_record_book_put_spans(&node->record.book, node->instance, recorded_until(node),
                             is_old_form ? missing_unix_ms(query, FL_RECORD_GAP_LOSSES) : 0,
                             &lines);
    if (query->search.filter.only_lost && query->search.before.index == FL_LOSS_PRESENT &&
        recorded_until(node) == FL_LOSS_PRESENT)
        fl_node__losses_put_expiring(node, &lines);
    for (size_t i = 0; i < query->search.n_found; i++) {
        struct fl_loss_line row = fl_record_search_row(&query->search, i);

        if (is_old_form)
            row.kind = FL_LOSS_LINE_LOST;
        if (is_old_form && row.cause == FL_LOSS_CREDENTIAL)
            row.cause = FL_LOSS_SILENT; /* that gateway would drop a line with an unknown cause */
        fl_loss_line_put(&lines, node->instance, &row);
    }
    fl_node__spend(node, 5 * query->search.n_found);
    fl_node__respond(node, query->link, &query->request, fl_buf_str(&lines));
    fl_buf_deinit(&lines);
}

/* --- Taking turns --- */

static void take_turn(struct record_query *query)
{
    struct fl_record_search *search = &query->search;

    if (!query->is_started) {
        query->is_started = true;
        fl_record_search_init(search, &query->node->record.book.tree);
        if (!search->filter.is_prefix && !search->filter.only_lost)
            query->ring_since_unix_ms = fl_node__history_offer(query->node, search);
    }
    fl_node__spend(query->node, fl_record_search_run(search, TURN_WORK));
    fl_list_move(&query->node->record.queries, &query->in_node);
    if (search->walk.at == NULL) {
        answer_query(query);
        free_query(query);
    }
}

void fl_node__record_serve_queries(struct fl_node *node)
{
    while (node->record.n_queries != 0 && !node->record.is_loading && node->work_left != 0)
        take_turn(FL_CONTAINER_OF(node->record.queries.next, struct record_query, in_node));
}

void fl_node__record_end_queries(struct fl_node *node, const struct link *link)
{
    FL_LIST_EACH(at, &node->record.queries)
    {
        struct record_query *query = FL_CONTAINER_OF(at, struct record_query, in_node);

        if (link == NULL || query->link == link)
            free_query(query);
    }
}

static struct fl_str copy_text(struct record_query *query, struct fl_str text)
{
    return fl_str_from(fl_arena_text(&query->texts, text));
}

static void add_query(struct fl_node *node, struct link *link, const struct fl_request *request,
                      const Fencelock__V1__ListRecordRequest *q)
{
    struct record_query *query;

    if (node->record.n_queries == QUERIES_MAX) {
        fl_node__refuse_busy(node, link, request, "too many queries of the history are running");
        return;
    }
    query = fl_xalloc(sizeof *query);
    *query = (struct record_query){
        .node = node, .link = link, .request = {.type = request->type, .tag = request->tag}};
    fl_arena_init(&query->texts);
    query->request.identity = copy_text(query, request->identity);
    /* The gateway applies the query's `since_unix_ms`. A follower that was stalled has a late time
     * for an event, and only the other nodes' rows can correct that time. */
    query->search = (struct fl_record_search){
        .filter = {copy_text(query, request->name), copy_text(query, fl_str_from(q->identity)),
                   request->is_prefix, q->only_lost, q->sources},
        .since_unix_ms = fl_node__record_oldest_ms(node),
        .max = (q->page_size != 0 ? q->page_size : FL_PAGE_DEFAULT) + 1,
        .accepts = may_read_row,
        .ctx = query};
    /* protocol/calls.c has already validated the page token. */
    (void)fl_loss_place_parse(q->page_token, &query->search.before);
    fl_list_init(&query->in_node);
    fl_list_append(&node->record.queries, &query->in_node);
    node->record.n_queries++;
}

FL_SERVE(list_record)
{
    add_query(node, link, request, FL_MESSAGE(request, ListRecordRequest));
}

/* Only a gateway of 0.13.0 sends this to a node of this release. */
FL_SERVE(list_losses)
{
    Fencelock__V1__ListRecordRequest q =
        fl_call_record_of_losses(FL_MESSAGE(request, ListLossesRequest));

    add_query(node, link, request, &q);
}
