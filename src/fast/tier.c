#include "fast/tier.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "base/hash.h"
#include "base/lease.h"
#include "fast/faults.h"
#include "fast/prefix_list.h"

/* Random, so that waiters do not poll at the same time. Limits the delay after a lost notification
 * (C42). */
#define POLL_MS_MIN 500
#define POLL_MS_MAX 900
/* Reconnects soon after the first failure, which may be a restart, then with a random backoff. */
#define BACKOFF_MS_FIRST 50
#define BACKOFF_MS_MAX   1000
/* Response timeout: a part of the ttl, so that a renewal has time for another attempt. Doubles with
 * each failure, because immediate reconnects would slow down a busy server further. */
#define RESPONSE_TIMEOUT_PART   3
#define RESPONSE_TIMEOUT_MS_MAX 5000
/* Interval to renew the strict prefixes, which expire after a minute (lua/guard.lua). It also
 * detects unreachable or unsuitable servers early. */
#define GUARD_INTERVAL_MS 20000
/* The default for fl_fast_hold.least_ms, as a part of the ttl. */
#define LEAST_LEASE_PART 10
/* Delay after a temporary error of a server. */
#define RETRY_MS_MIN 50
#define RETRY_MS_MAX 200

/* The requests of this process that wait for a lock, in order. Only the first one sends commands.
 * There is no order between processes. */
struct fl_fast_queue {
    struct fl_list bucket, link; /* by name; of the shard */
    struct fl_list waiters;      /* of fl_fast_hold.queue */
    unsigned shard;
    uint64_t hash;
    char name[];
};

static struct fl_fast_hold *hold_of(struct fl_list *link)
{
    return FL_CONTAINER_OF(link, struct fl_fast_hold, place_link);
}

static struct fl_tier_shard *state_of(struct fl_tier *tier, const struct fl_fast_hold *hold)
{
    return &tier->states[hold->shard];
}

/* Calls `act` for each hold in `list` that `is_meant` selects. Callbacks may change the list. */
static void act_on(struct fl_tier *tier, struct fl_list *list,
                   bool (*is_meant)(const struct fl_tier *tier, const struct fl_fast_hold *hold),
                   void (*act)(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t now_ms),
                   uint64_t now_ms)
{
    struct fl_list taken;

    fl_list_init(&taken);
    FL_LIST_EACH(link, list)
    {
        if (is_meant(tier, hold_of(link)))
            fl_list_move(&taken, link);
    }
    while (!fl_list_is_empty(&taken)) {
        struct fl_list *link = fl_list_first(&taken);

        fl_list_move(list, link);
        act(tier, hold_of(link), now_ms);
    }
}

/* ---- Timers of holds ---- */

static uint64_t due_ms(const struct fl_fast_hold *hold)
{
    uint64_t due = hold->place == FL_FAST_IDLE ? hold->retry_ms : UINT64_MAX;
    uint64_t end = hold->give_up_ms;

    if (hold->state == FL_FAST_GUARDING)
        return due;
    if (hold->state == FL_FAST_HELD)
        end = hold->until_ms;
    else if (hold->state == FL_FAST_WAITING && !hold->is_last)
        end = hold->wait_until_ms;
    else if (hold->is_quiet && hold->place == FL_FAST_SENT)
        end = UINT64_MAX; /* stays in the list until its response arrives */
    return due < end ? due : end;
}

/* Updates the timer. Call it after each change. */
static void plan(struct fl_tier *tier, struct fl_fast_hold *hold)
{
    /* Cannot fail: the hold is in the heap since begin(). */
    (void)fl_heap_try_set(&tier->due, &hold->due, due_ms(hold));
}

static void move_to(struct fl_list *list, struct fl_fast_hold *hold, enum fl_fast_place place)
{
    fl_list_move(list, &hold->place_link);
    hold->place = place;
}

/* ---- Sending commands ---- */

static enum fl_fast_command command_for(const struct fl_fast_hold *hold)
{
    switch (hold->state) {
    case FL_FAST_WAITING:
        return hold->is_scan ? FL_FAST_SCAN : hold->is_look ? FL_FAST_LOOK : FL_FAST_ACQUIRE;
    case FL_FAST_HELD:
        return FL_FAST_RENEW;
    case FL_FAST_GUARDING:
        return FL_FAST_GUARD;
    default:
        return FL_FAST_RELEASE;
    }
}

static void send_now(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t now_ms)
{
    bool is_text = hold->needs_text;

    hold->last_command = command_for(hold);
    hold->sent_ms = now_ms;
    hold->is_woken = hold->needs_text = false;
    move_to(&state_of(tier, hold)->sent, hold, FL_FAST_SENT);
    plan(tier, hold);
    tier->io->send(tier->ctx, hold->shard, hold, hold->last_command, is_text);
}

static void send_command(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t now_ms)
{
    struct fl_tier_shard *shard = state_of(tier, hold);

    if (hold->place == FL_FAST_IDLE) {
        hold->retry_ms = UINT64_MAX;
        move_to(&shard->unsent, hold, FL_FAST_UNSENT);
        if (shard->conns[FL_FAST_CONN_COMMANDS].state == FL_TIER_CONN_UP) {
            send_now(tier, hold, now_ms);
            return;
        }
    }
    plan(tier, hold);
}

/* Schedules the next command. No effect while a command is in progress. */
static void schedule_command(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t at_ms)
{
    hold->retry_ms = at_ms;
    plan(tier, hold);
}

/* ---- Waiting for a lock ---- */

static const struct fl_hash_key queue_key = {1, 2}; /* constant: the names are trusted */

static struct fl_fast_queue *find_queue(const struct fl_tier *tier, struct fl_str name)
{
    uint64_t hash = fl_hash_siphash(queue_key, name.data, name.len);

    FL_LIST_EACH(link, &tier->buckets[hash % FL_TIER_BUCKETS])
    {
        struct fl_fast_queue *queue = FL_CONTAINER_OF(link, struct fl_fast_queue, bucket);

        if (queue->hash == hash && fl_str_equal(fl_str_from(queue->name), name))
            return queue;
    }
    return NULL;
}

static struct fl_fast_hold *first_waiter(const struct fl_fast_queue *queue)
{
    return FL_CONTAINER_OF(queue->waiters.next, struct fl_fast_hold, queue);
}

static void append_waiter(struct fl_fast_queue *queue, struct fl_fast_hold *hold)
{
    fl_list_append(&queue->waiters, &hold->queue);
    hold->waits_in = queue;
}

static struct fl_fast_queue *begin_queue(struct fl_tier *tier, const struct fl_fast_hold *hold)
{
    struct fl_str name = fl_str_from(hold->name);
    struct fl_fast_queue *queue = calloc(1, sizeof *queue + name.len + 1);

    if (queue == NULL)
        return NULL;
    memcpy(queue->name, name.data, name.len);
    queue->hash = fl_hash_siphash(queue_key, name.data, name.len);
    queue->shard = hold->shard;
    fl_list_init(&queue->waiters);
    fl_list_append(&tier->buckets[queue->hash % FL_TIER_BUCKETS], &queue->bucket);
    fl_list_append(&tier->states[queue->shard].queues, &queue->link);
    if (tier->states[queue->shard].conns[FL_FAST_CONN_EVENTS].state == FL_TIER_CONN_UP)
        tier->io->listen(tier->ctx, queue->shard, queue->name, true);
    return queue;
}

static void end_queue(struct fl_tier *tier, struct fl_fast_queue *queue)
{
    if (tier->states[queue->shard].conns[FL_FAST_CONN_EVENTS].state == FL_TIER_CONN_UP)
        tier->io->listen(tier->ctx, queue->shard, queue->name, false);
    fl_list_remove(&queue->bucket);
    fl_list_remove(&queue->link);
    free(queue);
}

/* Joins the queue of the lock. False: the lock has no queue. */
static bool join_queue(struct fl_tier *tier, struct fl_fast_hold *hold)
{
    struct fl_fast_queue *queue = find_queue(tier, fl_str_from(hold->name));

    if (queue == NULL)
        return false;
    append_waiter(queue, hold);
    return true;
}

/* Maximum delay until the next attempt for a held lock. */
static uint64_t poll_ms(struct fl_tier *tier)
{
    return fl_random_between(&tier->random, POLL_MS_MIN, POLL_MS_MAX);
}

/* Joins the queue of the lock, or keeps its position. `lease_left_ms` is that of the current
 * holder. FL_E_NOMEM. */
static int stay_in_queue(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t lease_left_ms,
                         uint64_t now_ms)
{
    uint64_t again_ms = poll_ms(tier);

    if (hold->waits_in == NULL && !join_queue(tier, hold)) {
        struct fl_fast_queue *queue = begin_queue(tier, hold);

        if (queue == NULL)
            return FL_E_NOMEM;
        append_waiter(queue, hold);
    }
    if (hold != first_waiter(hold->waits_in))
        return FL_OK;
    /* A dead holder sends no notification: retry when its key has expired. */
    hold->retry_ms = now_ms + (lease_left_ms < again_ms ? lease_left_ms + 1 : again_ms);
    return FL_OK;
}

/* Leaves the queue. The next waiter sends its command after `next_in_ms`. */
static void leave_queue(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t next_in_ms,
                        uint64_t now_ms)
{
    struct fl_fast_queue *queue = hold->waits_in;
    bool was_first = queue != NULL && first_waiter(queue) == hold;

    if (queue == NULL)
        return;
    fl_list_remove(&hold->queue);
    hold->waits_in = NULL;
    if (fl_list_is_empty(&queue->waiters))
        end_queue(tier, queue);
    else if (was_first)
        schedule_command(tier, first_waiter(queue), now_ms + next_in_ms);
}

static void wake_queue(struct fl_tier *tier, struct fl_str name, uint64_t now_ms)
{
    struct fl_fast_queue *queue = find_queue(tier, name);

    if (queue == NULL)
        return;
    /* An attempt in progress may have reached the server before the release. */
    first_waiter(queue)->is_woken = true;
    schedule_command(tier, first_waiter(queue), now_ms);
}

/* ---- Starting and ending a hold ---- */

static int begin(struct fl_tier *tier, struct fl_fast_hold *hold, unsigned shard,
                 enum fl_fast_state state)
{
    FL_REQUIRE(hold->state == FL_FAST_OVER && hold->ttl_ms != 0);
    if (tier->is_closing)
        return FL_E_CLOSED;
    if (fl_heap_try_set(&tier->due, &hold->due, UINT64_MAX) < 0)
        return FL_E_NOMEM;
    hold->state = state;
    hold->shard = shard;
    hold->place = FL_FAST_IDLE;
    hold->is_look = hold->is_scan = hold->by_token = hold->is_last = hold->is_unsure =
        hold->needs_text = hold->is_woken = hold->is_quiet = false;
    hold->until_ms = 0;
    hold->retry_ms = UINT64_MAX;
    hold->waits_in = NULL;
    fl_list_append(&state_of(tier, hold)->idle, &hold->place_link);
    return FL_OK;
}

/* The caller must call on_done. */
static void detach(struct fl_tier *tier, struct fl_fast_hold *hold)
{
    hold->state = FL_FAST_OVER;
    fl_heap_remove(&tier->due, &hold->due);
    fl_list_remove(&hold->place_link);
}

static void finish(struct fl_tier *tier, struct fl_fast_hold *hold)
{
    detach(tier, hold);
    hold->handler->on_done(hold);
}

/* Must be the last step, because the owner may abandon the hold. */
static void tell_queued(struct fl_fast_hold *hold)
{
    if (hold->handler->on_queued != NULL)
        hold->handler->on_queued(hold);
}

/* Releases the lock without reporting the result. Gives up after one ttl, when the key has expired.
 */
static void release_quietly(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t now_ms)
{
    hold->state = FL_FAST_RELEASING;
    hold->is_quiet = true;
    hold->give_up_ms = now_ms + hold->ttl_ms;
    send_command(tier, hold, now_ms);
}

/* Ends a wait. Returns whether the hold has ended: then the caller must call on_done. */
static bool abandon(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t now_ms)
{
    leave_queue(tier, hold, 0, now_ms);
    if (hold->place == FL_FAST_SENT || hold->is_unsure) {
        release_quietly(tier, hold, now_ms);
        return false;
    }
    detach(tier, hold);
    return true;
}

static void refuse(struct fl_tier *tier, struct fl_fast_hold *hold, const struct fl_fast_why *why,
                   uint64_t now_ms)
{
    bool is_over = abandon(tier, hold, now_ms);

    hold->handler->on_acquired(hold, why);
    if (is_over)
        hold->handler->on_done(hold);
}

static void refuse_as(struct fl_tier *tier, struct fl_fast_hold *hold, int code, const char *text,
                      uint64_t now_ms)
{
    const struct fl_fast_why why = {.code = code, .text = text};

    refuse(tier, hold, &why, now_ms);
}

/* Ends a hold or a wait, because the name is now reserved for the strict tier. */
static void revoke(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t now_ms)
{
    if (hold->state == FL_FAST_WAITING) {
        refuse_as(tier, hold, FL_E_CONFLICT,
                  "fast locks are not allowed for this name: use a strict lock", now_ms);
        return;
    }
    release_quietly(tier, hold, now_ms);
    hold->handler->on_lost(hold, FL_FAST_LOST_STRICT_ONLY);
}

static void no_answer_text(struct fl_tier *tier, const struct fl_fast_hold *hold, char *out,
                           size_t size)
{
    const struct fl_tier_shard *shard = &tier->states[hold->shard];

    snprintf(out, size, "no answer from %.100s%s%s", tier->shards->all[hold->shard].name,
             shard->why_code != 0 ? ": " : "", shard->why_code != 0 ? shard->why : "");
}

static bool is_waiting(const struct fl_tier *tier, const struct fl_fast_hold *hold)
{
    (void)tier;
    return hold->state == FL_FAST_WAITING;
}

static void refuse_unanswered(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t now_ms)
{
    char text[384];

    no_answer_text(tier, hold, text, sizeof text);
    refuse_as(tier, hold, state_of(tier, hold)->why_code, text, now_ms);
}

/* ---- Connections ---- */

static uint64_t min_u64(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static bool is_wanted(const struct fl_tier_shard *shard, enum fl_fast_conn conn)
{
    if (conn == FL_FAST_CONN_EVENTS)
        return !fl_list_is_empty(&shard->queues);
    return !fl_list_is_empty(&shard->unsent) || !fl_list_is_empty(&shard->idle);
}

static uint64_t backoff_ms(struct fl_tier *tier, unsigned failures)
{
    uint64_t most = BACKOFF_MS_FIRST;

    while (failures-- > 0 && most < BACKOFF_MS_MAX)
        most *= 2;
    most = min_u64(most, BACKOFF_MS_MAX);
    return fl_random_between(&tier->random, most / 2, most);
}

/* Queues all commands without a response to be sent again, before the unsent ones. */
static void requeue_sent(struct fl_tier_shard *shard)
{
    while (!fl_list_is_empty(&shard->sent)) {
        struct fl_fast_hold *hold = hold_of(shard->sent.prev);

        fl_list_remove(&hold->place_link);
        fl_list_prepend(&shard->unsent, &hold->place_link);
        hold->place = FL_FAST_UNSENT;
        hold->is_unsure |=
            hold->last_command == FL_FAST_ACQUIRE || hold->last_command == FL_FAST_RELEASE;
    }
}

static void conn_is_down(struct fl_tier *tier, unsigned shard, enum fl_fast_conn which,
                         uint64_t now_ms)
{
    struct fl_tier_conn *conn = &tier->states[shard].conns[which];

    if (conn->state == FL_TIER_CONN_UP)
        tier->counts.disconnects++;
    conn->state = FL_TIER_CONN_DOWN;
    conn->connect_at_ms = now_ms + backoff_ms(tier, conn->failures++);
    if (which == FL_FAST_CONN_COMMANDS)
        requeue_sent(&tier->states[shard]);
}

static void set_why(struct fl_tier_shard *shard, int code, const char *why)
{
    shard->why_code = code;
    snprintf(shard->why, sizeof shard->why, "%s", why);
}

/* A single failed TLS handshake may be a restart of the server. */
static bool is_permanent_error(const struct fl_tier_shard *shard, int code)
{
    return code == FL_E_DENIED || code == FL_E_UNSUPPORTED || code == FL_E_PROTOCOL ||
           code == FL_E_INVALID || (code == FL_E_TLS && shard->why_code == FL_E_TLS);
}

static void reconnect(struct fl_tier *tier, unsigned shard, const char *why, uint64_t now_ms)
{
    for (int conn = 0; conn < FL_FAST_CONNS; conn++) {
        if (tier->states[shard].conns[conn].state == FL_TIER_CONN_DOWN)
            continue;
        tier->io->drop(tier->ctx, shard, (enum fl_fast_conn)conn, why);
        conn_is_down(tier, shard, (enum fl_fast_conn)conn, now_ms);
    }
}

/* The response timeout of the oldest command. */
static uint64_t response_due_ms(const struct fl_tier_shard *shard)
{
    const struct fl_fast_hold *oldest;
    uint64_t timeout_ms;

    if (fl_list_is_empty(&shard->sent))
        return UINT64_MAX;
    oldest = hold_of(fl_list_first(&shard->sent));
    timeout_ms = oldest->ttl_ms / RESPONSE_TIMEOUT_PART;
    for (unsigned i = shard->conns[FL_FAST_CONN_COMMANDS].failures; i > 0; i--)
        timeout_ms = min_u64(timeout_ms * 2, RESPONSE_TIMEOUT_MS_MAX);
    return oldest->sent_ms + min_u64(timeout_ms, RESPONSE_TIMEOUT_MS_MAX);
}

static void connect_if_due(struct fl_tier *tier, unsigned shard, enum fl_fast_conn which,
                           uint64_t now_ms)
{
    struct fl_tier_conn *conn = &tier->states[shard].conns[which];

    if (conn->state != FL_TIER_CONN_DOWN || !is_wanted(&tier->states[shard], which) ||
        now_ms < conn->connect_at_ms)
        return;
    conn->state = FL_TIER_CONN_CONNECTING;
    tier->io->connect(tier->ctx, shard, which);
}

static void tick_conns(struct fl_tier *tier, uint64_t now_ms)
{
    for (unsigned i = 0; i < tier->shards->n; i++) {
        struct fl_tier_shard *shard = &tier->states[i];

        if (now_ms >= response_due_ms(shard)) {
            set_why(shard, FL_E_TIMEOUT, "request timeout");
            reconnect(tier, i, shard->why, now_ms);
        }
        for (int conn = 0; conn < FL_FAST_CONNS; conn++)
            connect_if_due(tier, i, (enum fl_fast_conn)conn, now_ms);
    }
}

static uint64_t next_conn_ms(const struct fl_tier *tier)
{
    uint64_t next = UINT64_MAX;

    for (size_t i = 0; i < tier->shards->n; i++) {
        const struct fl_tier_shard *shard = &tier->states[i];

        next = min_u64(next, response_due_ms(shard));
        for (int conn = 0; conn < FL_FAST_CONNS; conn++)
            if (shard->conns[conn].state == FL_TIER_CONN_DOWN &&
                is_wanted(shard, (enum fl_fast_conn)conn))
                next = min_u64(next, shard->conns[conn].connect_at_ms);
    }
    return next;
}

void fl_tier_down(struct fl_tier *tier, unsigned shard, enum fl_fast_conn conn, int code,
                  const char *why, uint64_t now_ms)
{
    conn_is_down(tier, shard, conn, now_ms);
    if (conn == FL_FAST_CONN_COMMANDS) {
        bool is_over = is_permanent_error(&tier->states[shard], code);

        set_why(&tier->states[shard], code, why);
        if (is_over)
            act_on(tier, &tier->states[shard].unsent, is_waiting, refuse_unanswered, now_ms);
    }
    fl_tier_tick(tier, now_ms);
}

static void command_conn_is_up(struct fl_tier *tier, struct fl_tier_shard *shard, uint64_t now_ms)
{
    shard->why_code = 0;
    while (!fl_list_is_empty(&shard->unsent))
        send_now(tier, hold_of(fl_list_first(&shard->unsent)), now_ms);
    /* After a failover, the new server may not have our keys: renew them (C44). */
    FL_LIST_EACH(link, &shard->idle)
    {
        if (hold_of(link)->state == FL_FAST_GUARDING || hold_of(link)->state == FL_FAST_HELD)
            schedule_command(tier, hold_of(link), now_ms);
    }
}

void fl_tier_up(struct fl_tier *tier, unsigned shard, enum fl_fast_conn which, uint64_t now_ms)
{
    struct fl_tier_shard *state = &tier->states[shard];

    state->conns[which].state = FL_TIER_CONN_UP;
    if (which == FL_FAST_CONN_COMMANDS) {
        command_conn_is_up(tier, state, now_ms);
    } else {
        state->conns[which].failures = 0;
        FL_LIST_EACH(link, &state->queues)
        tier->io->listen(tier->ctx, shard, FL_CONTAINER_OF(link, struct fl_fast_queue, link)->name,
                         true);
    }
    fl_tier_tick(tier, now_ms);
}

void fl_tier_failover(struct fl_tier *tier, unsigned shard, uint64_t now_ms)
{
    reconnect(tier, shard, "another server is now the primary", now_ms);
    fl_tier_tick(tier, now_ms);
}

/* ---- Prefixes reserved for the strict tier ---- */

static bool is_strict(const struct fl_tier *tier, const struct fl_fast_hold *hold)
{
    return tier->strict != NULL && fl_prefix_list_matches(tier->strict, fl_str_from(hold->name));
}

static bool is_revoked(const struct fl_tier *tier, const struct fl_fast_hold *hold)
{
    return (hold->state == FL_FAST_WAITING || hold->state == FL_FAST_HELD) && is_strict(tier, hold);
}

static void ignore_done(struct fl_fast_hold *guard)
{
    (void)guard;
}

static int start_guard(struct fl_tier *tier, unsigned shard, uint64_t now_ms)
{
    static const struct fl_fast_handler handler = {.on_done = ignore_done};
    struct fl_fast_hold *guard = &tier->states[shard].guard;
    int r = FL_OK;

    if (guard->state == FL_FAST_OVER) {
        *guard =
            (struct fl_fast_hold){.name = "", .ttl_ms = GUARD_INTERVAL_MS, .handler = &handler};
        r = begin(tier, guard, shard, FL_FAST_GUARDING);
    }
    if (r < 0)
        return r;
    guard->is_quiet = false;
    schedule_command(tier, guard, now_ms);
    return FL_OK;
}

static void stop_guards(struct fl_tier *tier)
{
    for (size_t i = 0; i < tier->shards->n; i++) {
        struct fl_fast_hold *guard = &tier->states[i].guard;

        if (guard->state == FL_FAST_GUARDING && guard->place != FL_FAST_SENT)
            finish(tier, guard);
        guard->is_quiet = true; /* ends the others when their response arrives */
    }
}

static void note_why(struct fl_tier *tier, struct fl_fast_hold *hold, struct fl_fast_fault fault,
                     const char *error)
{
    struct fl_tier_shard *shard = state_of(tier, hold);

    shard->why_code = fault.code;
    snprintf(shard->why, sizeof shard->why, "%s%s%.150s", fault.remedy,
             fault.remedy[0] != '\0' ? ": " : "", error);
}

static void guard_answered(struct fl_tier *tier, struct fl_fast_hold *guard,
                           const struct fl_fast_reply *reply, uint64_t now_ms)
{
    guard->needs_text = reply->type == FL_FAST_REPLY_ERROR &&
                        fl_fast_fault_of(reply->error).action == FL_FAST_SEND_TEXT;
    if (reply->type == FL_FAST_REPLY_ERROR && !guard->needs_text)
        note_why(tier, guard, fl_fast_fault_of(reply->error), reply->error);
    if (guard->is_quiet)
        finish(tier, guard);
    else
        schedule_command(tier, guard, guard->needs_text ? now_ms : now_ms + GUARD_INTERVAL_MS);
}

int fl_tier_set_strict(struct fl_tier *tier, const char *prefixes, bool is_guard, uint64_t now_ms)
{
    struct fl_prefix_list *copy = fl_prefix_list_new(prefixes);
    int r = copy != NULL ? FL_OK : FL_E_NOMEM;

    for (unsigned i = 0; r == 0 && is_guard && i < tier->shards->n; i++)
        r = start_guard(tier, i, now_ms);
    if (r < 0) {
        free(copy);
        return r;
    }
    free(tier->strict);
    tier->strict = copy;
    for (size_t i = 0; i < tier->shards->n; i++) {
        /* Holds that wait for a response are checked when it arrives. */
        act_on(tier, &tier->states[i].idle, is_revoked, revoke, now_ms);
        act_on(tier, &tier->states[i].unsent, is_revoked, revoke, now_ms);
        tier->states[i].guard.name = copy->text;
    }
    fl_tier_tick(tier, now_ms);
    return FL_OK;
}

/* ---- Timeouts and retries ---- */

static void waiting_is_due(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t now_ms)
{
    char text[384];

    if (now_ms >= hold->give_up_ms) {
        no_answer_text(tier, hold, text, sizeof text);
        refuse_as(tier, hold, FL_E_UNREACHABLE, text, now_ms);
        return;
    }
    if (!hold->is_last && now_ms >= hold->wait_until_ms) {
        /* A last attempt, to report the current holder. */
        hold->is_last = true;
        leave_queue(tier, hold, 0, now_ms);
    }
    send_command(tier, hold, now_ms);
}

static void held_is_due(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t now_ms)
{
    if (now_ms < hold->until_ms) {
        send_command(tier, hold, now_ms);
        return;
    }
    tier->counts.expired_leases++;
    release_quietly(tier, hold, now_ms);
    hold->handler->on_lost(hold, FL_FAST_LOST_LEASE);
}

static void release_is_due(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t now_ms)
{
    struct fl_fast_why why = {.code = FL_E_UNREACHABLE};
    char text[384];

    if (now_ms < hold->give_up_ms) {
        send_command(tier, hold, now_ms);
    } else if (hold->is_quiet) {
        finish(tier, hold);
    } else {
        no_answer_text(tier, hold, text, sizeof text);
        why.text = text;
        release_quietly(tier, hold, now_ms);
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
            send_command(tier, hold, now_ms);
        else
            release_is_due(tier, hold, now_ms);
    }
}

void fl_tier_tick(struct fl_tier *tier, uint64_t now_ms)
{
    run_due(tier, now_ms);
    tick_conns(tier, now_ms);
}

uint64_t fl_tier_next_ms(const struct fl_tier *tier)
{
    const struct fl_heap_node *node = fl_heap_first(&tier->due);
    uint64_t conns_ms = next_conn_ms(tier);

    return node != NULL && node->key < conns_ms ? node->key : conns_ms;
}

/* ---- Requests of the owner ---- */

static unsigned shard_of(const struct fl_tier *tier, const struct fl_fast_hold *hold)
{
    return fl_fast_shard_of(tier->shards, fl_str_from(hold->name));
}

static int begin_request(struct fl_tier *tier, struct fl_fast_hold *hold, unsigned shard,
                         uint64_t now_ms)
{
    int r = begin(tier, hold, shard, FL_FAST_WAITING);

    hold->is_last = hold->wait_ms == 0;
    hold->wait_until_ms = now_ms + hold->wait_ms;
    hold->give_up_ms = hold->wait_until_ms + hold->timeout_ms;
    return r;
}

int fl_tier_acquire(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t now_ms)
{
    int r = is_strict(tier, hold) ? FL_E_CONFLICT
                                  : begin_request(tier, hold, shard_of(tier, hold), now_ms);

    if (r < 0)
        return r;
    hold->token = 0;
    if (hold->is_last || !join_queue(tier, hold)) {
        send_command(tier, hold, now_ms);
    } else {
        plan(tier, hold);
        tell_queued(hold);
    }
    fl_tier_tick(tier, now_ms);
    return FL_OK;
}

static int look(struct fl_tier *tier, struct fl_fast_hold *hold, unsigned shard, bool is_scan,
                uint64_t now_ms)
{
    int r;

    hold->wait_ms = 0;
    r = begin_request(tier, hold, shard, now_ms);
    if (r < 0)
        return r;
    hold->is_look = true;
    hold->is_scan = is_scan;
    send_command(tier, hold, now_ms);
    fl_tier_tick(tier, now_ms);
    return FL_OK;
}

int fl_tier_look(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t now_ms)
{
    return look(tier, hold, shard_of(tier, hold), false, now_ms);
}

int fl_tier_scan(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t now_ms)
{
    return hold->scan.shard < tier->shards->n ? look(tier, hold, hold->scan.shard, true, now_ms)
                                              : FL_E_INVALID;
}

static void begin_release(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t now_ms)
{
    hold->state = FL_FAST_RELEASING;
    hold->is_quiet = false;
    hold->give_up_ms = now_ms + hold->timeout_ms;
    send_command(tier, hold, now_ms);
    fl_tier_tick(tier, now_ms);
}

void fl_tier_release(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t now_ms)
{
    FL_REQUIRE(hold->state == FL_FAST_HELD || hold->state == FL_FAST_RELEASING);
    begin_release(tier, hold, now_ms);
}

int fl_tier_release_by_token(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t now_ms)
{
    int r = begin(tier, hold, shard_of(tier, hold), FL_FAST_RELEASING);

    hold->by_token = true;
    if (r == 0)
        begin_release(tier, hold, now_ms);
    return r;
}

void fl_tier_forget(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t now_ms)
{
    if (hold->state == FL_FAST_OVER)
        return;
    if (hold->state != FL_FAST_WAITING)
        release_quietly(tier, hold, now_ms);
    else if (abandon(tier, hold, now_ms))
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
    stop_guards(tier);
    for (size_t i = 0; i < tier->shards->n; i++) {
        act_on(tier, &tier->states[i].idle, is_any, fl_tier_forget, now_ms);
        act_on(tier, &tier->states[i].unsent, is_any, fl_tier_forget, now_ms);
        /* Keep their order, which is the order of the responses. */
        FL_LIST_EACH(link, &tier->states[i].sent)
        {
            struct fl_fast_hold *hold = hold_of(link);

            leave_queue(tier, hold, 0, now_ms);
            release_quietly(tier, hold, now_ms);
        }
    }
}

void fl_tier_abort(struct fl_tier *tier, uint64_t now_ms)
{
    struct fl_heap_node *node;

    FL_REQUIRE(tier->is_closing);
    for (unsigned i = 0; i < tier->shards->n; i++)
        reconnect(tier, i, "the client is being freed", now_ms);
    while ((node = fl_heap_first(&tier->due)) != NULL)
        finish(tier, FL_CONTAINER_OF(node, struct fl_fast_hold, due));
}

bool fl_tier_is_idle(const struct fl_tier *tier)
{
    return fl_heap_first(&tier->due) == NULL;
}

/* ---- Responses ---- */

static void granted(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t token,
                    uint64_t now_ms)
{
    const struct fl_fast_why why = {.text = ""};
    uint64_t until_ms = hold->sent_ms + fl_lease_validity_ms(hold->ttl_ms);
    uint32_t least_ms = hold->least_ms != 0 ? hold->least_ms : hold->ttl_ms / LEAST_LEASE_PART;

    if (until_ms < now_ms + least_ms) {
        tier->counts.late_grants++;
        hold->is_unsure = true; /* the key may exist, and must be released if the retry fails */
        schedule_command(tier, hold, now_ms);
        return;
    }
    leave_queue(tier, hold, poll_ms(tier), now_ms);
    hold->state = FL_FAST_HELD;
    hold->is_unsure = false;
    hold->token = token;
    hold->until_ms = until_ms;
    tier->counts.grants++;
    schedule_command(tier, hold, hold->sent_ms + hold->ttl_ms / 3);
    hold->handler->on_acquired(hold, &why);
}

static void refused(struct fl_tier *tier, struct fl_fast_hold *hold,
                    const struct fl_fast_holder *holder, uint64_t now_ms)
{
    const struct fl_fast_why why = {.code = hold->wait_ms == 0 ? FL_E_HELD : FL_E_TIMEOUT,
                                    .text = "another client holds the lock",
                                    .holder = holder};

    bool is_queued = hold->waits_in != NULL;

    hold->is_unsure = false;
    if (hold->is_last) {
        refuse(tier, hold, &why, now_ms);
    } else if (stay_in_queue(tier, hold, holder->lease_left_ms, now_ms) < 0) {
        refuse_as(tier, hold, FL_E_NOMEM, fl_error_text(FL_E_NOMEM), now_ms);
    } else {
        if (hold->is_woken)
            hold->retry_ms = now_ms;
        plan(tier, hold);
        if (!is_queued)
            tell_queued(hold);
    }
}

/* The key is gone or has another owner (X2). */
static enum fl_fast_loss count_loss(struct fl_tier *tier, const struct fl_fast_hold *hold,
                                    bool is_taken, uint64_t now_ms)
{
    if (now_ms < hold->until_ms)
        ++*(is_taken ? &tier->counts.overlaps : &tier->counts.vanished);
    return is_taken ? FL_FAST_LOST_TAKEN : FL_FAST_LOST_GONE;
}

static void renewed(struct fl_tier *tier, struct fl_fast_hold *hold,
                    const struct fl_fast_reply *reply, uint64_t now_ms)
{
    enum fl_fast_loss loss;

    if (reply->type == FL_FAST_REPLY_OURS) {
        hold->until_ms = hold->sent_ms + fl_lease_validity_ms(hold->ttl_ms);
        schedule_command(tier, hold, hold->sent_ms + hold->ttl_ms / 3);
        return;
    }
    loss = count_loss(tier, hold, reply->type == FL_FAST_REPLY_OTHERS, now_ms);
    detach(tier, hold);
    hold->handler->on_lost(hold, loss);
    hold->handler->on_done(hold);
}

static void released(struct fl_tier *tier, struct fl_fast_hold *hold,
                     const struct fl_fast_reply *reply, uint64_t now_ms)
{
    struct fl_fast_why why = {.text = ""};

    if (hold->last_command != FL_FAST_RELEASE) {
        /* The release started while another command was in progress. */
        if (hold->last_command == FL_FAST_LOOK ||
            (hold->last_command == FL_FAST_ACQUIRE && reply->type != FL_FAST_REPLY_OURS))
            finish(tier, hold);
        else
            schedule_command(tier, hold, now_ms);
        return;
    }
    if (reply->type == FL_FAST_REPLY_OURS) {
        tier->counts.releases++;
        wake_queue(tier, fl_str_from(hold->name), now_ms);
    } else if (!hold->is_unsure) { /* else an earlier release succeeded, and its response was lost
                                    */
        count_loss(tier, hold, reply->type == FL_FAST_REPLY_OTHERS, now_ms);
        why = (struct fl_fast_why){.code = FL_E_LOST, .text = "the lock had already been lost"};
    }
    detach(tier, hold);
    if (!hold->is_quiet)
        hold->handler->on_released(hold, &why);
    hold->handler->on_done(hold);
}

static void failed(struct fl_tier *tier, struct fl_fast_hold *hold, const char *error,
                   uint64_t now_ms)
{
    struct fl_fast_fault fault = fl_fast_fault_of(error);
    char text[384];

    if (fault.action == FL_FAST_SEND_TEXT) {
        hold->needs_text = true;
        schedule_command(tier, hold, now_ms);
        return;
    }
    note_why(tier, hold, fault, error);
    if (fault.action == FL_FAST_RECONNECT) {
        reconnect(tier, hold->shard, fault.remedy, now_ms);
        schedule_command(tier, hold, now_ms);
    } else if (fault.action == FL_FAST_TRY_LATER || hold->state != FL_FAST_WAITING) {
        /* Renewals and releases are retried until the lease has expired. */
        schedule_command(tier, hold,
                         now_ms + fl_random_between(&tier->random, RETRY_MS_MIN, RETRY_MS_MAX));
    } else {
        snprintf(text, sizeof text, "%s rejected the request: %s",
                 tier->shards->all[hold->shard].name, state_of(tier, hold)->why);
        refuse_as(tier, hold, fault.code, text, now_ms);
    }
}

static void scanned(struct fl_tier *tier, struct fl_fast_hold *hold, struct fl_fast_page page)
{
    hold->scan.cursor = page.cursor;
    if (page.cursor == 0)
        hold->scan.shard++;
    page.is_last = hold->scan.shard == tier->shards->n;
    detach(tier, hold);
    hold->handler->on_scanned(hold, &page);
    hold->handler->on_done(hold);
}

static void answered(struct fl_tier *tier, struct fl_fast_hold *hold,
                     const struct fl_fast_reply *reply, uint64_t now_ms)
{
    switch (reply->type) {
    case FL_FAST_REPLY_OURS:
        granted(tier, hold, reply->token, now_ms);
        break;
    case FL_FAST_REPLY_GONE:
        refuse_as(tier, hold, FL_E_NOT_FOUND, "the lock is not held", now_ms);
        break;
    case FL_FAST_REPLY_STRICT:
        revoke(tier, hold, now_ms);
        break;
    case FL_FAST_REPLY_PAGE:
        scanned(tier, hold, reply->page);
        break;
    default:
        refused(tier, hold, &reply->holder, now_ms);
    }
}

#define BIT(reply) (1u << FL_FAST_REPLY_##reply)

/* What each script can return. After anything else, the later replies on the connection cannot be
 * trusted either. */
static const unsigned replies[FL_FAST_COMMANDS] = {
    [FL_FAST_ACQUIRE] = BIT(OURS) | BIT(OTHERS) | BIT(STRICT),
    [FL_FAST_RENEW] = BIT(GONE) | BIT(OURS) | BIT(OTHERS),
    [FL_FAST_RELEASE] = BIT(GONE) | BIT(OURS) | BIT(OTHERS),
    [FL_FAST_LOOK] = BIT(GONE) | BIT(OTHERS),
    [FL_FAST_GUARD] = BIT(OURS),
    [FL_FAST_SCAN] = BIT(PAGE),
};

/* A server without memory still accepts commands that need none. */
static void note_success(struct fl_tier_shard *shard, bool is_grant)
{
    shard->conns[FL_FAST_CONN_COMMANDS].failures = 0;
    if (is_grant || shard->why_code != FL_E_NOSPACE)
        shard->why_code = 0;
}

void fl_tier_reply(struct fl_tier *tier, unsigned shard, const struct fl_fast_reply *reply,
                   uint64_t now_ms)
{
    struct fl_list *link = fl_list_first(&tier->states[shard].sent);
    struct fl_fast_hold *hold;

    if (link == NULL)
        return; /* unexpected */
    hold = hold_of(link);
    if (reply->type != FL_FAST_REPLY_ERROR &&
        (replies[hold->last_command] & (1u << reply->type)) == 0) {
        reconnect(tier, shard, "Redis sent a reply that does not match the command", now_ms);
        fl_tier_tick(tier, now_ms);
        return;
    }
    if (reply->type != FL_FAST_REPLY_ERROR)
        note_success(&tier->states[shard],
                     hold->last_command == FL_FAST_ACQUIRE && reply->type == FL_FAST_REPLY_OURS);
    move_to(&tier->states[shard].idle, hold, FL_FAST_IDLE);
    if (hold->state == FL_FAST_GUARDING)
        guard_answered(tier, hold, reply, now_ms);
    else if (reply->type == FL_FAST_REPLY_ERROR)
        failed(tier, hold, reply->error, now_ms);
    else if (hold->state == FL_FAST_RELEASING)
        released(tier, hold, reply, now_ms);
    else if (is_strict(tier, hold) && !hold->is_look) {
        hold->is_unsure = true; /* the prefix was added while the command was in progress */
        revoke(tier, hold, now_ms);
    } else if (hold->state == FL_FAST_HELD)
        renewed(tier, hold, reply, now_ms);
    else
        answered(tier, hold, reply, now_ms);
    fl_tier_tick(tier, now_ms);
}

void fl_tier_lock_released(struct fl_tier *tier, struct fl_str name, uint64_t now_ms)
{
    wake_queue(tier, name, now_ms);
    fl_tier_tick(tier, now_ms);
}

/* ---- Life ---- */

int fl_tier_init(struct fl_tier *tier, const struct fl_fast_shards *shards, uint64_t seed,
                 const struct fl_tier_io *io, void *ctx)
{
    *tier = (struct fl_tier){.shards = shards, .io = io, .ctx = ctx, .due = FL_HEAP_INIT};
    tier->states = calloc(shards->n, sizeof *tier->states);
    if (tier->states == NULL)
        return FL_E_NOMEM;
    for (size_t i = 0; i < shards->n; i++) {
        fl_list_init(&tier->states[i].idle);
        fl_list_init(&tier->states[i].unsent);
        fl_list_init(&tier->states[i].sent);
        fl_list_init(&tier->states[i].queues);
    }
    for (size_t i = 0; i < FL_TIER_BUCKETS; i++)
        fl_list_init(&tier->buckets[i]);
    fl_random_init(&tier->random, seed);
    return FL_OK;
}

void fl_tier_deinit(struct fl_tier *tier)
{
    FL_REQUIRE(fl_tier_is_idle(tier));
    fl_heap_deinit(&tier->due);
    free(tier->states);
    free(tier->strict);
}

/* ---- Invariants, for tests ---- */

static bool is_in_place(struct fl_list *holds, enum fl_fast_place place)
{
    FL_LIST_EACH(link, holds)
    {
        const struct fl_fast_hold *hold = hold_of(link);

        if (hold->place != place || hold->state == FL_FAST_OVER || !fl_heap_contains(&hold->due))
            return false;
    }
    return true;
}

/* Each idle hold has a timer (Q3). */
static bool have_timers(struct fl_list *idle)
{
    FL_LIST_EACH(link, idle)
    {
        if (hold_of(link)->due.key == UINT64_MAX)
            return false;
    }
    return true;
}

static bool is_queue_moving(const struct fl_fast_queue *queue)
{
    const struct fl_fast_hold *first;

    if (fl_list_is_empty(&queue->waiters))
        return false;
    first = first_waiter(queue);
    return first->waits_in == queue &&
           (first->place != FL_FAST_IDLE || first->retry_ms != UINT64_MAX);
}

const char *fl_tier__check(const struct fl_tier *tier)
{
    for (size_t i = 0; i < tier->shards->n; i++) {
        struct fl_tier_shard *shard = &tier->states[i];

        if (!is_in_place(&shard->idle, FL_FAST_IDLE) ||
            !is_in_place(&shard->unsent, FL_FAST_UNSENT) ||
            !is_in_place(&shard->sent, FL_FAST_SENT))
            return "Q1";
        if (!fl_list_is_empty(&shard->sent) &&
            shard->conns[FL_FAST_CONN_COMMANDS].state != FL_TIER_CONN_UP)
            return "Q2";
        if (!have_timers(&shard->idle))
            return "Q3";
        FL_LIST_EACH(link, &shard->queues)
        {
            if (!is_queue_moving(FL_CONTAINER_OF(link, struct fl_fast_queue, link)))
                return "Q4";
        }
    }
    return NULL;
}
