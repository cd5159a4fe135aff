/* The requests of a hold's owner, and their timeouts. */
#include <stdlib.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "fast/tier_internal.h"

/* ---- Timeouts and retries ---- */

static void waiting_is_due(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t now_ms)
{
    char text[REFUSAL_BYTES];

    if (now_ms >= hold->give_up_ms) {
        fl_tier__note_refusal(tier, hold, text);
        fl_tier__refuse_as(tier, hold, FL_E_UNREACHABLE, text, now_ms);
        return;
    }
    if (!hold->is_last && now_ms >= hold->wait_until_ms) {
        /* A last attempt, to report the current holder. */
        hold->is_last = true;
        fl_tier__leave_queue(tier, hold);
    }
    fl_tier__send_command(tier, hold, now_ms);
}

static void held_is_due(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t now_ms)
{
    if (now_ms < hold->until_ms) {
        fl_tier__renew(tier, hold, now_ms);
        return;
    }
    tier->counts.expired_leases++;
    hold->keeps_key = hold->outlast_ms != 0;
    fl_tier__release_quietly(tier, hold, now_ms);
    hold->handler->on_lost(hold, FL_FAST_LOST_LEASE);
}

/* Whether Redis runs, but refuses the release before it looks at the key, as when it forbids
 * scripts. Others may then hold the lock, and no retry would tell us. Such a server refuses
 * renewals too, so the lock counts as lost, as it would if it had been held any longer. A full
 * server still runs releases. */
static bool refuses_to_confirm(const struct fl_tier *tier, const struct fl_fast_hold *hold)
{
    enum fl_fast_cause cause = tier->states[hold->shard].cause;

    if (cause == FL_FAST_CAUSE_NONE)
        cause = hold->cause;
    return !hold->was_ours && cause != FL_FAST_CAUSE_MEMORY &&
           fl_fast_fault_of(cause).action == FL_FAST_REFUSE;
}

static void release_is_due(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t now_ms)
{
    struct fl_fast_why why = {.code = FL_E_UNREACHABLE};
    char text[REFUSAL_BYTES];

    if (now_ms < hold->give_up_ms) {
        fl_tier__send_command(tier, hold, now_ms);
    } else if (hold->is_quiet) {
        fl_tier__finish(tier, hold);
    } else {
        fl_tier__note_refusal(tier, hold, text);
        why.text = text;
        if (refuses_to_confirm(tier, hold)) {
            why.code = FL_E_LOST;
            why.loss = FL_FAST_LOST_GONE;
        }
        fl_tier__release_quietly(tier, hold, now_ms);
        hold->handler->on_released(hold, &why);
    }
}

static void run_due(struct fl_tier *tier, uint64_t now_ms)
{
    struct fl_heap_node *node;

    while ((node = fl_heap_first(&tier->due)) != NULL && node->key <= now_ms) {
        struct fl_fast_hold *hold = FL_CONTAINER_OF(node, struct fl_fast_hold, due);

        if (hold->state == FL_FAST_WAITING)
            waiting_is_due(tier, hold, now_ms);
        else if (hold->state == FL_FAST_HELD)
            held_is_due(tier, hold, now_ms);
        else if (hold->state == FL_FAST_GUARDING)
            fl_tier__send_command(tier, hold, now_ms);
        else
            release_is_due(tier, hold, now_ms);
    }
}

void fl_tier_tick(struct fl_tier *tier, uint64_t now_ms)
{
    run_due(tier, now_ms);
    fl_tier__renew_early(tier, now_ms);
    fl_tier__tick_conns(tier, now_ms);
    fl_tier__tick_slots(tier, now_ms);
}

uint64_t fl_tier_next_ms(const struct fl_tier *tier)
{
    const struct fl_heap_node *node = fl_heap_first(&tier->due);
    uint64_t conns_ms = min_u64(fl_tier__next_conn_ms(tier), fl_tier__slots_due_ms(tier));
    uint64_t holds_ms = node != NULL ? node->key : UINT64_MAX;

    return min_u64(conns_ms, min_u64(holds_ms, fl_tier__early_renewal_ms(tier)));
}

/* ---- Requests of the owner ---- */

int fl_tier__begin_request(struct fl_tier *tier, struct fl_fast_hold *hold, unsigned bucket,
                           uint64_t now_ms)
{
    int r = fl_tier__begin(tier, hold, bucket, FL_FAST_WAITING);

    hold->is_last = hold->wait_ms == 0;
    hold->wait_until_ms = now_ms + hold->wait_ms;
    hold->give_up_ms = hold->wait_until_ms + hold->timeout_ms;
    return r;
}

int fl_tier_acquire(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t now_ms)
{
    int r = fl_tier__is_strict(tier, hold)
                ? FL_E_CONFLICT
                : fl_tier__begin_request(tier, hold, bucket_of(tier, hold), now_ms);

    if (r < 0)
        return r;
    hold->token = 0;
    fl_tier__send_command(tier, hold, now_ms);
    fl_tier_tick(tier, now_ms);
    return FL_OK;
}

static int look(struct fl_tier *tier, struct fl_fast_hold *hold, unsigned bucket,
                enum fl_fast_kind kind, uint64_t now_ms)
{
    int r;

    hold->wait_ms = 0;
    r = fl_tier__begin_request(tier, hold, bucket, now_ms);
    if (r < 0)
        return r;
    hold->kind = kind;
    if (kind == FL_FAST_KIND_SCAN && tier->shards->is_cluster && bucket == 0 &&
        hold->scan.cursor == 0) {
        /* SCAN gets no MOVED, so with old slots a listing would miss a new primary. */
        tier->needs_slots = true;
        tier->next_slots_ms = now_ms;
        fl_tier__schedule_command(tier, hold, now_ms + hold->timeout_ms / 2);
    } else {
        fl_tier__send_command(tier, hold, now_ms);
    }
    fl_tier_tick(tier, now_ms);
    return FL_OK;
}

int fl_tier_look(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t now_ms)
{
    return look(tier, hold, bucket_of(tier, hold), FL_FAST_KIND_LOOK, now_ms);
}

int fl_tier_scan(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t now_ms)
{
    return hold->scan.bucket < tier->shards->n_buckets
               ? look(tier, hold, hold->scan.bucket, FL_FAST_KIND_SCAN, now_ms)
               : FL_E_INVALID;
}

static void begin_release(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t now_ms)
{
    hold->state = FL_FAST_RELEASING;
    hold->is_quiet = false;
    hold->give_up_ms = now_ms + hold->timeout_ms;
    fl_tier__send_command(tier, hold, now_ms);
    fl_tier_tick(tier, now_ms);
}

void fl_tier_release(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t now_ms)
{
    FL_REQUIRE(hold->state == FL_FAST_HELD || hold->state == FL_FAST_RELEASING);
    begin_release(tier, hold, now_ms);
}

int fl_tier_release_by_token(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t now_ms)
{
    int r = fl_tier__begin(tier, hold, bucket_of(tier, hold), FL_FAST_RELEASING);

    hold->by_token = hold->token != 0;
    if (r == 0)
        begin_release(tier, hold, now_ms);
    return r;
}

void fl_tier_forget(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t now_ms)
{
    if (hold->state == FL_FAST_OVER)
        return;
    if (hold->state != FL_FAST_WAITING)
        fl_tier__release_quietly(tier, hold, now_ms);
    else if (fl_tier__abandon(tier, hold, now_ms))
        hold->handler->on_done(hold);
    fl_tier_tick(tier, now_ms);
}

static bool is_any(const struct fl_tier *tier, const struct fl_fast_hold *hold)
{
    (void)tier, (void)hold;
    return true;
}

void fl_tier_close(struct fl_tier *tier, uint64_t now_ms)
{
    tier->is_closing = true;
    fl_tier__stop_guards(tier);
    for (size_t i = 0; i < tier->shards->n; i++) {
        fl_tier__act_on(tier, &tier->states[i].idle, is_any, fl_tier_forget, now_ms);
        fl_tier__act_on(tier, &tier->states[i].unsent, is_any, fl_tier_forget, now_ms);
        /* Keep their order, which is the order of the responses. */
        FL_LIST_EACH(link, &tier->states[i].sent)
        {
            struct fl_fast_hold *hold = hold_of(link);

            if (hold->state == FL_FAST_GUARDING)
                continue; /* ends with its response */
            fl_tier__leave_queue(tier, hold);
            fl_tier__release_quietly(tier, hold, now_ms);
        }
    }
}

void fl_tier_abort(struct fl_tier *tier, uint64_t now_ms)
{
    struct fl_heap_node *node;

    FL_REQUIRE(tier->is_closing);
    for (unsigned i = 0; i < tier->shards->n; i++)
        fl_tier__reconnect(tier, i, "the client is being freed", now_ms);
    while ((node = fl_heap_first(&tier->due)) != NULL)
        fl_tier__finish(tier, FL_CONTAINER_OF(node, struct fl_fast_hold, due));
}

bool fl_tier_is_idle(const struct fl_tier *tier)
{
    return fl_heap_first(&tier->due) == NULL;
}

/* ---- Life ---- */

int fl_tier_init(struct fl_tier *tier, struct fl_fast_shards *shards, uint64_t seed,
                 const struct fl_tier_io *io, void *ctx)
{
    *tier = (struct fl_tier){.shards = shards, .io = io, .ctx = ctx, .due = FL_HEAP_INIT};
    tier->states = fl_tier__new_states(shards);
    if (tier->states == NULL && shards->capacity != 0)
        return FL_E_NOMEM;
    for (size_t i = 0; i < FL_TIER_CHAINS; i++)
        fl_list_init(&tier->chains[i]);
    for (size_t i = 0; i < FL_FAST_BUCKETS; i++)
        fl_list_init(&tier->renewals[i]);
    fl_list_init(&tier->pace.holds);
    fl_random_init(&tier->random, seed);
    tier->process_id = fl_random_u64(&tier->random);
    return FL_OK;
}

void fl_tier_deinit(struct fl_tier *tier)
{
    FL_REQUIRE(fl_tier_is_idle(tier));
    fl_heap_deinit(&tier->due);
    free(tier->states);
    free(tier->strict);
    free(tier->guards);
}
