/* The history of holds: who held a name, until when, and why the hold ended. In limited memory, for
 * all names. Each node keeps it, so that the next leader also has it. */
#include <string.h>

#include "base/hash.h"
#include "node/internal.h"
#include "protocol/page.h"
#include "protocol/wire.h"

/* Lost holds have their own ring: in a shared ring, thousands of releases a second would replace
 * them within a minute. A ring has two parts. When the newer one is full, the older one is cleared
 * and becomes the newer one. Both rings together have up to 32 MiB, about 300,000 holds. */
#define PART_BYTES (8u << 20)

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
    uint64_t for_ms;
    fl_token token;
    uint32_t before;  /* like history_part.newest */
    uint32_t session; /* digest_of() its ID */
    uint16_t name_len, reason_len, value_len;
    uint8_t client_len, owner_len, actor_len, mode, cause;
    bool may_be_longer, is_lease, is_broken, is_by_token;
    char texts[]; /* name, client, owner, actor, reason, value */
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

static void clear_ring(struct history_ring *ring, struct history_moment now)
{
    next_part(ring);
    next_part(ring);
    ring->since = now;
}

void fl_node__history_begin(struct fl_node *node)
{
    clear_ring(&node->history.released, current_moment(node));
    clear_ring(&node->history.lost, current_moment(node));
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

/* Otherwise the client released the lock, closed the session, or let its lease run out. */
static bool is_loss(const struct fl_effect *effect)
{
    return (effect->cause == FL_CAUSE_EXPIRED && !effect->is_lease) ||
           effect->cause == FL_CAUSE_ENDED || effect->cause == FL_CAUSE_FORCED;
}

void fl_node__history_add(struct fl_node *node, const struct fl_effect *effect)
{
    struct history *history = &node->history;
    struct history_ring *ring = is_loss(effect) ? &history->lost : &history->released;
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
                                     effect->actor.len + effect->reason.len + effect->value.len);
    *hold = (struct past_hold){
        .ended = part->last,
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
    (void)put_text(text, effect->value);
}

void fl_node__history_deinit(struct fl_node *node)
{
    for (unsigned i = 0; i < 2; i++) {
        fl_buf_deinit(&node->history.released.parts[i].ends);
        fl_buf_deinit(&node->history.lost.parts[i].ends);
    }
}

/* --- Queries --- */

struct history_query {
    const struct fl_node *node;
    unsigned scanned; /* number of visited holds */
    struct fl_str name;
    uint64_t ago_ms;
    size_t max;
    struct fl_arena arena;
    Fencelock__V1__HistoryResponse response;
};

/* NULL: it began too late, or the response is full. */
static Fencelock__V1__HistoryResponse__Hold *add_hold(struct history_query *history_query,
                                                      uint64_t held_for_ms, uint64_t ended_ago_ms)
{
    Fencelock__V1__HistoryResponse *response = &history_query->response;

    if (held_for_ms + ended_ago_ms < history_query->ago_ms)
        return NULL;
    response->more = response->n_holds == history_query->max;
    if (response->more)
        return NULL;
    FL_WIRE_NEW(&history_query->arena, hold, HistoryResponse__Hold, HISTORY_RESPONSE__HOLD);
    hold->held_for_ms = held_for_ms;
    hold->ended_ago_ms = ended_ago_ms;
    response->holds = fl_arena_grow(&history_query->arena, response->holds, response->n_holds);
    response->holds[response->n_holds++] = hold;
    return hold;
}

static void add_holder(void *ctx, const struct fl_request_info *info)
{
    struct history_query *history_query = ctx;
    Fencelock__V1__HistoryResponse__Hold *hold =
        add_hold(history_query, fl_node__since_ms(history_query->node, info->since_ms), 0);
    struct fl_session_info session;

    if (hold == NULL || !fl_machine_session(history_query->node->machine, info->session, &session))
        return;
    hold->client = fl_arena_text(&history_query->arena, session.client);
    hold->identity = fl_arena_text(&history_query->arena, session.owner);
    hold->token = info->token;
    hold->may_be_longer = is_inherited(history_query->node, info->token);
    hold->value = fl_arena_text(&history_query->arena, info->value);
    hold->mode = fl_wire_mode(info->mode);
}

static char *take_text(struct fl_arena *arena, const char **from, size_t len)
{
    *from += len;
    return fl_arena_text(arena, (struct fl_str){*from - len, len});
}

static void add_past_hold(struct history_query *history_query, const struct past_hold *past)
{
    Fencelock__V1__HistoryResponse__Hold *hold =
        add_hold(history_query, past->for_ms, age_ms(history_query->node, past->ended));
    const char *text = past->texts + past->name_len;

    if (hold == NULL)
        return;
    hold->token = past->token;
    hold->may_be_longer = past->may_be_longer;
    hold->mode = fl_wire_mode((enum fl_mode)past->mode);
    hold->cause = fl_wire_cause((enum fl_cause)past->cause);
    hold->client = take_text(&history_query->arena, &text, past->client_len);
    hold->identity = take_text(&history_query->arena, &text, past->owner_len);
    hold->by = take_text(&history_query->arena, &text, past->actor_len);
    hold->reason = take_text(&history_query->arena, &text, past->reason_len);
    hold->value = take_text(&history_query->arena, &text, past->value_len);
    if (past->is_lease && past->cause == FL_CAUSE_EXPIRED) /* the API has one cause for both */
        hold->reason = fl_arena_text(&history_query->arena, FL_STR("lease expired"));
    else if (past->is_by_token)
        hold->reason = fl_arena_text(&history_query->arena, FL_STR(FL_BY_TOKEN_REASON));
}

/* Maximum holds visited by one request: some milliseconds, for a name that is locked all the
 * time. */
#define SCANS_MAX 50000u

/* Iterates over the past holds of one name, newest first. */
struct cursor {
    const struct history_part *parts[2]; /* the newer one first */
    unsigned part;
    uint32_t at;                 /* 1 + the offset of the next hold with the name's hash; 0: none */
    const struct past_hold *end; /* NULL: no more */
};

static void next_end(struct history_query *history_query, struct cursor *c)
{
    uint32_t chain = chain_of(history_query->node, history_query->name);

    c->end = NULL;
    while (c->end == NULL && (c->at != 0 || c->part < 2)) {
        history_query->response.more =
            history_query->response.more || ++history_query->scanned > SCANS_MAX;
        if (history_query->response.more)
            return;
        const struct past_hold *past;

        if (c->at == 0) {
            c->at = c->parts[c->part++]->newest[chain];
            continue;
        }
        past = (const void *)(c->parts[c->part - 1]->ends.data + c->at - 1);
        if (fl_str_equal((struct fl_str){past->texts, past->name_len}, history_query->name))
            c->end = past;
        c->at = past->before;
    }
}

static struct cursor first_end(struct history_query *history_query, const struct history_ring *ring)
{
    struct cursor c = {.parts = {&ring->parts[ring->newer], &ring->parts[!ring->newer]}};

    next_end(history_query, &c);
    return c;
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

bool fl_node__history_has_release(struct fl_node *node, const struct fl_command *release)
{
    struct history_query history_query = {.node = node, .name = release->name};
    struct cursor c = first_end(&history_query, &node->history.released);

    while (c.end != NULL && c.end->token != release->token)
        next_end(&history_query, &c);
    fl_node__spend(node, history_query.scanned);
    if (c.end == NULL || c.end->is_broken)
        return false;
    if (release->type == FL_CMD_RELEASE_BY_TOKEN)
        return is_repeat_by_token(node, c.end, release);
    return c.end->session == digest_of(release->session) && c.end->cause != FL_CAUSE_EXPIRED &&
           !c.end->is_by_token;
}

static bool is_newer(const struct past_hold *a, const struct past_hold *b)
{
    return a->ended.log_ms != b->ended.log_ms ? a->ended.log_ms > b->ended.log_ms
                                              : a->token > b->token;
}

/* Adds the holds of both rings, newest first. */
static void add_past_holds(struct history_query *history_query, const struct history *history)
{
    struct cursor released = first_end(history_query, &history->released);
    struct cursor lost = first_end(history_query, &history->lost);

    while ((released.end != NULL || lost.end != NULL) && !history_query->response.more) {
        bool is_lost =
            released.end == NULL || (lost.end != NULL && is_newer(lost.end, released.end));
        struct cursor *newer = is_lost ? &lost : &released;

        add_past_hold(history_query, newer->end);
        next_end(history_query, newer);
    }
}

static uint64_t complete_for_ms(const struct fl_node *node, const struct history_ring *ring,
                                struct fl_str name)
{
    struct fl_tenure_start start = fl_tenure_start(&node->tenure, name, false);
    uint64_t kept_ms = age_ms(node, ring->since);
    uint64_t home_ms = age_ms(node, (struct history_moment){start.clock_ms, start.log_ms});

    return start.index != 0 && home_ms < kept_ms ? home_ms : kept_ms;
}

FL_SERVE(history)
{
    const Fencelock__V1__HistoryRequest *q = FL_MESSAGE(request, HistoryRequest);
    const struct history *history = &node->history;
    struct history_query history_query = {.node = node,
                                          .name = request->name,
                                          .ago_ms = q->ago_ms,
                                          .max = q->max != 0 ? q->max : FL_PAGE_DEFAULT,
                                          .response = FENCELOCK__V1__HISTORY_RESPONSE__INIT};

    fl_arena_init(&history_query.arena);
    fl_machine_page_claims(node->machine, request->name, FL_HOLDERS, history_query.max + 1, NULL,
                           add_holder, &history_query);
    add_past_holds(&history_query, history);
    fl_node__spend(node, history_query.scanned);
    history_query.response.complete_for_ms =
        complete_for_ms(node, &history->released, request->name);
    history_query.response.losses_complete_for_ms =
        complete_for_ms(node, &history->lost, request->name);
    fl_node__respond(node, link, request,
                     fl_wire_packed(&history_query.arena, &history_query.response.base));
    fl_arena_deinit(&history_query.arena);
}
