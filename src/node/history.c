/* A ring of the most recent ends of holds, for all names. It answers repeated releases, and has the
 * last minute of a flood, which the record only counts. Each node keeps it, so that the next leader
 * also has it. This file also serves the call History, from the ring and the node's own record. */
#include <string.h>

#include "base/hash.h"
#include "node/internal.h"
#include "protocol/loss_verdict.h"
#include "protocol/page.h"
#include "protocol/wire.h"

/* The ring has two parts. When the newer one is full, the older one is cleared and becomes the
 * newer one. Together they have about 150,000 holds. */
#define PART_BYTES (10u << 20)

static struct history_moment current_moment(const struct fl_node *node)
{
    return (struct history_moment){node->now_ms, fl_machine_now_ms(node->machine)};
}

/* Both clocks can only be too low: log time stops without a leader, and our own clock has the time
 * when the entry was applied, which is late after a restart. */
static uint64_t age_ms(const struct fl_node *node, struct history_moment moment)
{
    uint64_t by_clock = node->now_ms - moment.clock_ms, log_now = fl_node__log_now(node);
    uint64_t by_log = moment.log_ms != 0 && log_now > moment.log_ms ? log_now - moment.log_ms : 0;

    return by_clock > by_log ? by_clock : by_log;
}

static uint32_t chain_of(const struct fl_node *node, struct fl_str name)
{
    struct fl_hash_key key = {node->config.hash_key[0], node->config.hash_key[1]};

    return (uint32_t)(fl_hash_siphash(key, name.data, name.len) % FL_HISTORY_CHAINS);
}

/* --- Recording --- */

struct past_hold {
    struct history_moment ended;
    uint64_t index, for_ms;
    fl_token token;
    uint32_t sub;
    uint32_t before;  /* like history_part.newest */
    uint32_t session; /* digest_of() its ID */
    uint16_t name_len, reason_len, value_len;
    uint8_t client_len, owner_len, actor_len, host_len, secret_len, mode, cause;
    bool may_be_longer, is_lease, is_broken, is_by_token;
    char texts[]; /* name, client, owner, actor, reason, value, host, secret */
};
_Static_assert(FL_CLIENT_MAX <= UINT8_MAX && FL_IDENTITY_MAX <= UINT8_MAX,
               "their lengths fit a past hold");

/* IDs are random. */
static uint32_t digest_of(struct fl_session_id id)
{
    return (uint32_t)(id.high + id.low);
}

static struct past_hold *new_hold(struct fl_buf *ends, size_t texts_len)
{
    size_t size = offsetof(struct past_hold, texts) + texts_len;
    void *hold;

    size = (size + _Alignof(struct past_hold) - 1) & ~(_Alignof(struct past_hold) - 1);
    hold = fl_buf_reserve(ends, size);
    fl_buf_commit(ends, size);
    return hold;
}

static char *put_text(char *to, struct fl_str text)
{
    if (text.len != 0)
        memcpy(to, text.data, text.len);
    return to + text.len;
}

static struct history_part *next_part(struct history_ring *ring)
{
    struct history_part *part = &ring->parts[ring->newer ^= 1];

    if (part->ends.len != 0) {
        ring->since = part->last;
        fl_buf_clear(&part->ends);
        memset(part->newest, 0, sizeof part->newest);
    }
    return part;
}

void fl_node__history_begin(struct fl_node *node)
{
    next_part(&node->history.ring);
    next_part(&node->history.ring);
    node->history.ring.since = current_moment(node);
}

void fl_node__history_set_term(struct fl_node *node, uint64_t term)
{
    struct history *history = &node->history;

    history->is_dated = history->known_term != 0 && term >= history->known_term;
    if (term != history->applied_term) {
        history->inherited_token = fl_machine_token(node->machine);
        history->inherited_ms = fl_machine_now_ms(node->machine);
    }
    history->applied_term = term;
}

static bool is_inherited(const struct fl_node *node, fl_token token)
{
    return token <= node->history.inherited_token;
}

bool fl_node__may_be_longer(const struct fl_node *node, fl_token token, uint64_t since_ms)
{
    return token != 0 ? is_inherited(node, token) : since_ms <= node->history.inherited_ms;
}

void fl_node__history_add(struct fl_node *node, const struct fl_effect *effect)
{
    struct history *history = &node->history;
    struct history_ring *ring = &history->ring;
    struct origin_texts origin = fl_node__origin(node, effect->session);
    struct history_part *part = &ring->parts[ring->newer];
    struct past_hold *hold;
    uint32_t *chain;
    char *text;

    if (!history->is_dated) {
        ring->since = current_moment(node);
        return;
    }
    if (part->ends.len >= PART_BYTES)
        part = next_part(ring);
    part->last = current_moment(node);
    chain = &part->newest[chain_of(node, effect->name)];
    hold = new_hold(&part->ends, effect->name.len + effect->client.len + effect->owner.len +
                                     effect->actor.len + effect->reason.len + effect->value.len +
                                     origin.host.len + origin.secret.len);
    *hold = (struct past_hold){
        .ended = part->last,
        .index = effect->index,
        .sub = effect->sub,
        .for_ms = effect->for_ms,
        .token = effect->token,
        .before = *chain,
        .session = digest_of(effect->session),
        .name_len = (uint16_t)effect->name.len,
        .reason_len = (uint16_t)effect->reason.len,
        .value_len = (uint16_t)effect->value.len,
        .client_len = (uint8_t)effect->client.len,
        .owner_len = (uint8_t)effect->owner.len,
        .actor_len = (uint8_t)effect->actor.len,
        .host_len = (uint8_t)origin.host.len,
        .secret_len = (uint8_t)origin.secret.len,
        .mode = (uint8_t)effect->mode,
        .cause = (uint8_t)effect->cause,
        .may_be_longer = is_inherited(node, effect->token),
        .is_lease = effect->is_lease,
        .is_broken = effect->is_broken,
        .is_by_token = effect->is_by_token,
    };
    *chain = (uint32_t)((uint8_t *)hold - part->ends.data) + 1;
    text = put_text(hold->texts, effect->name);
    text = put_text(text, effect->client);
    text = put_text(text, effect->owner);
    text = put_text(text, effect->actor);
    text = put_text(text, effect->reason);
    text = put_text(text, effect->value);
    text = put_text(text, origin.host);
    (void)put_text(text, origin.secret);
}

void fl_node__history_deinit(struct fl_node *node)
{
    for (unsigned i = 0; i < 2; i++)
        fl_buf_deinit(&node->history.ring.parts[i].ends);
}

/* --- Reading the ring --- */

/* Maximum holds visited by one request: some milliseconds, for a name that is locked all the
 * time. */
#define SCANS_MAX 50000u

/* Iterates over the past holds of one name, newest first. */
struct cursor {
    const struct history_part *parts[2]; /* the newer one first */
    struct fl_str name;
    uint32_t chain;
    unsigned part, scanned;
    uint32_t at; /* 1 + the offset of the next hold with the name's hash; 0: none */
};

static struct cursor cursor_for(const struct fl_node *node, struct fl_str name)
{
    const struct history_ring *ring = &node->history.ring;

    return (struct cursor){.parts = {&ring->parts[ring->newer], &ring->parts[!ring->newer]},
                           .name = name,
                           .chain = chain_of(node, name)};
}

/* Returns NULL after the last hold, or once `scanned` exceeds SCANS_MAX. */
static const struct past_hold *next_end(struct cursor *c)
{
    while ((c->at != 0 || c->part < 2) && ++c->scanned <= SCANS_MAX) {
        const struct past_hold *past;

        if (c->at == 0) {
            c->at = c->parts[c->part++]->newest[c->chain];
            continue;
        }
        past = (const void *)(c->parts[c->part - 1]->ends.data + c->at - 1);
        c->at = past->before;
        if (fl_str_equal((struct fl_str){past->texts, past->name_len}, c->name))
            return past;
    }
    return NULL;
}

/* A hold without an owner needs the right to its name: otherwise the answer would tell a stranger
 * that the name was in use (A4). */
static bool is_repeat_by_token(const struct fl_node *node, const struct past_hold *hold,
                               const struct fl_command *release)
{
    struct fl_str owner = {hold->texts + hold->name_len + hold->client_len, hold->owner_len};

    return hold->is_by_token &&
           (owner.len != 0 ? fl_str_equal(owner, release->owner)
                           : fl_rules_allow(fl_machine_rules(node->machine), release->owner,
                                            FL_RIGHT_ACQUIRE, release->name));
}

/* Otherwise the client released the lock, closed the session, or let its lease run out. */
static bool is_loss(const struct past_hold *hold)
{
    return (hold->cause == FL_CAUSE_EXPIRED && !hold->is_lease) || hold->cause == FL_CAUSE_ENDED ||
           hold->cause == FL_CAUSE_FORCED;
}

bool fl_node__history_has_release(struct fl_node *node, const struct fl_command *release)
{
    struct cursor c = cursor_for(node, release->name);
    const struct past_hold *end;

    while ((end = next_end(&c)) != NULL && end->token != release->token) {
    }
    fl_node__spend(node, c.scanned);
    if (end == NULL || end->is_broken || is_loss(end))
        return false;
    if (release->type == FL_CMD_RELEASE_BY_TOKEN)
        return is_repeat_by_token(node, end, release);
    return end->session == digest_of(release->session) && end->cause != FL_CAUSE_EXPIRED &&
           !end->is_by_token;
}

static struct fl_str take_text(const char **from, size_t len)
{
    *from += len;
    return (struct fl_str){*from - len, len};
}

/* The row has no time, and no evidence for a loss. */
static struct fl_loss_line row_of(const struct past_hold *past)
{
    const char *text = past->texts;
    struct fl_loss_line row = {.kind = FL_LOSS_LINE_ROW,
                               .place = {past->index, past->sub},
                               .outcome = is_loss(past) ? FL_RECORD_LOST : FL_RECORD_RELEASED,
                               .token = past->token,
                               .for_ms = past->for_ms,
                               .end = past->cause,
                               .mode = past->mode,
                               .may_be_longer = past->may_be_longer};

    row.name = take_text(&text, past->name_len);
    row.client = take_text(&text, past->client_len);
    row.identity = take_text(&text, past->owner_len);
    row.by = take_text(&text, past->actor_len);
    row.reason = take_text(&text, past->reason_len);
    row.value = take_text(&text, past->value_len);
    row.address = take_text(&text, past->host_len);
    row.secret = take_text(&text, past->secret_len);
    if (past->is_by_token)
        row.reason = FL_STR(FL_BY_TOKEN_REASON);
    return row;
}

static uint64_t unix_ms_of(const struct fl_node *node, uint64_t now_unix_ms,
                           struct history_moment moment)
{
    uint64_t ago_ms = age_ms(node, moment);

    return now_unix_ms > ago_ms ? now_unix_ms - ago_ms : 1;
}

uint64_t fl_node__history_offer(struct fl_node *node, struct fl_record_search *search)
{
    struct cursor c = cursor_for(node, search->filter.name);
    uint64_t now_unix_ms = fl_node__record_now(node);

    for (const struct past_hold *past; (past = next_end(&c)) != NULL;) {
        struct fl_loss_line row;

        if (!fl_record_search_wants(search, (struct fl_loss_place){past->index, past->sub}))
            continue;
        row = row_of(past);
        row.at_unix_ms = unix_ms_of(node, now_unix_ms, past->ended);
        if (row.outcome == FL_RECORD_RELEASED)
            fl_record_search_offer(search, &row);
    }
    fl_node__spend(node, c.scanned);
    return c.scanned > SCANS_MAX ? now_unix_ms
                                 : unix_ms_of(node, now_unix_ms, node->history.ring.since);
}

/* Returns UINT64_MAX if the names have never moved. */
static uint64_t moved_ago_ms(const struct fl_node *node, struct fl_str name, bool is_prefix)
{
    struct fl_tenure_start start = fl_tenure_start(&node->tenure, name, is_prefix);

    return start.index != 0 ? age_ms(node, (struct history_moment){start.clock_ms, start.log_ms})
                            : UINT64_MAX;
}

uint64_t fl_node__moved_unix_ms(const struct fl_node *node, struct fl_str name, bool is_prefix)
{
    uint64_t ago_ms = moved_ago_ms(node, name, is_prefix), now_unix_ms = fl_node__record_now(node);

    return now_unix_ms > ago_ms ? now_unix_ms - ago_ms : 0;
}

/* --- The call History --- */

typedef Fencelock__V1__HistoryResponse__Hold Hold;

struct history_query {
    struct fl_node *node;
    uint64_t ago_ms, now_unix_ms;
    size_t max;
    struct fl_arena arena;
    Fencelock__V1__HistoryResponse response;
};

/* NULL: it began too late, or the response is full. */
static Hold *add_hold(struct history_query *query, uint64_t held_for_ms, uint64_t ended_ago_ms)
{
    Fencelock__V1__HistoryResponse *response = &query->response;

    if (held_for_ms + ended_ago_ms < query->ago_ms)
        return NULL;
    response->more = response->n_holds == query->max;
    if (response->more)
        return NULL;
    FL_WIRE_NEW(&query->arena, hold, HistoryResponse__Hold, HISTORY_RESPONSE__HOLD);
    hold->held_for_ms = held_for_ms;
    hold->ended_ago_ms = ended_ago_ms;
    response->holds = fl_arena_grow(&query->arena, response->holds, response->n_holds);
    response->holds[response->n_holds++] = hold;
    return hold;
}

static void add_holder(void *ctx, const struct fl_request_info *info)
{
    struct history_query *query = ctx;
    Hold *hold = add_hold(query, fl_node__since_ms(query->node, info->since_ms), 0);
    struct fl_session_info session;

    if (hold == NULL || !fl_machine_session(query->node->machine, info->session, &session))
        return;
    hold->client = fl_arena_text(&query->arena, session.client);
    hold->identity = fl_arena_text(&query->arena, session.owner);
    hold->token = info->token;
    hold->may_be_longer = is_inherited(query->node, info->token);
    hold->value = fl_arena_text(&query->arena, info->value);
    hold->mode = fl_wire_mode(info->mode);
}

static void add_past_hold(struct history_query *query, const struct fl_loss_line *row,
                          uint64_t ended_ago_ms)
{
    Hold *hold = add_hold(query, row->for_ms, ended_ago_ms);
    bool is_lost = row->outcome == FL_RECORD_LOST;

    if (hold == NULL)
        return;
    hold->token = row->token;
    hold->may_be_longer = row->may_be_longer;
    hold->mode = fl_wire_mode((enum fl_mode)row->mode);
    hold->cause = fl_wire_cause((enum fl_cause)row->end);
    hold->client = fl_arena_text(&query->arena, row->client);
    hold->identity = fl_arena_text(&query->arena, row->identity);
    hold->by = fl_arena_text(&query->arena, row->by);
    hold->reason = fl_arena_text(&query->arena, row->reason);
    hold->value = fl_loss_line_value(&query->arena, row);
    if (!is_lost && row->end == FL_CAUSE_EXPIRED) /* the API has one cause for both */
        hold->reason = (char *)"lease expired";
    else if (is_lost && row->reason.len == 0 &&
             (row->end == FL_CAUSE_RELEASED || row->end == FL_CAUSE_CLOSED) && row->cause != 0)
        hold->reason = (char *)fl_loss_cause_text(row->cause);
}

static uint64_t ago_ms_of(const struct history_query *query, uint64_t unix_ms)
{
    return query->now_unix_ms > unix_ms ? query->now_unix_ms - unix_ms : 0;
}

static bool is_wanted_hold(void *ctx, const struct fl_loss_line *row)
{
    const struct history_query *query = ctx;

    return row->outcome <= FL_RECORD_RELEASED &&
           row->for_ms + ago_ms_of(query, row->at_unix_ms) >= query->ago_ms;
}

static void extend_completeness(const struct history_query *query, uint64_t *for_ms,
                                uint64_t missing_unix_ms)
{
    uint64_t since_ms = fl_node__record_complete_since(query->node, missing_unix_ms);

    if (*for_ms < ago_ms_of(query, since_ms))
        *for_ms = ago_ms_of(query, since_ms);
}

/* Adds the holds that are older than the ring's. A search that takes too long is left out. */
static void add_recorded_holds(struct history_query *query, struct fl_str name,
                               struct fl_loss_place before)
{
    struct fl_record_search search = {.filter.name = name,
                                      .before = before,
                                      .since_unix_ms = fl_node__record_oldest_ms(query->node),
                                      .max = query->max + 1,
                                      .accepts = is_wanted_hold,
                                      .ctx = query};

    fl_record_search_init(&search, &query->node->record.book.tree);
    fl_node__spend(query->node, fl_record_search_run(&search, SCANS_MAX));
    if (search.walk.at == NULL) {
        for (size_t i = 0; i < search.n_found && !query->response.more; i++) {
            struct fl_loss_line row = fl_record_search_row(&search, i);

            add_past_hold(query, &row, ago_ms_of(query, row.at_unix_ms));
        }
        extend_completeness(query, &query->response.complete_for_ms,
                            search.walk.missing_ms[FL_RECORD_GAP_RELEASES]);
        extend_completeness(query, &query->response.losses_complete_for_ms,
                            search.walk.missing_ms[FL_RECORD_GAP_LOSSES]);
    }
    fl_record_search_deinit(&search);
}

static void add_past_holds(struct history_query *query, struct fl_str name)
{
    Fencelock__V1__HistoryResponse *response = &query->response;
    struct fl_loss_place oldest = {FL_LOSS_PRESENT, 0};
    struct cursor c = cursor_for(query->node, name);
    const struct past_hold *past;

    while (!response->more && (past = next_end(&c)) != NULL) {
        struct fl_loss_line row = row_of(past);

        add_past_hold(query, &row, age_ms(query->node, past->ended));
        oldest = row.place;
    }
    fl_node__spend(query->node, c.scanned);
    response->more |= c.scanned > SCANS_MAX;
    response->complete_for_ms = age_ms(query->node, query->node->history.ring.since);
    response->losses_complete_for_ms = response->complete_for_ms;
    if (query->node->record.is_recording && !query->node->record.is_loading)
        add_recorded_holds(query, name, oldest);
}

FL_SERVE(history)
{
    const Fencelock__V1__HistoryRequest *q = FL_MESSAGE(request, HistoryRequest);
    uint64_t at_home_ms = moved_ago_ms(node, request->name, false);
    struct history_query query = {.node = node,
                                  .ago_ms = q->ago_ms,
                                  .now_unix_ms = fl_node__record_now(node),
                                  .max = q->max != 0 ? q->max : FL_PAGE_DEFAULT,
                                  .response = FENCELOCK__V1__HISTORY_RESPONSE__INIT};

    fl_arena_init(&query.arena);
    fl_machine_page_claims(node->machine, request->name, FL_HOLDERS, query.max + 1, NULL,
                           add_holder, &query);
    add_past_holds(&query, request->name);
    if (query.response.complete_for_ms > at_home_ms)
        query.response.complete_for_ms = at_home_ms;
    if (query.response.losses_complete_for_ms > at_home_ms)
        query.response.losses_complete_for_ms = at_home_ms;
    fl_node__respond(node, link, request, fl_wire_packed(&query.arena, &query.response.base));
    fl_arena_deinit(&query.arena);
}
