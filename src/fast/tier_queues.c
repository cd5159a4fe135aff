/* The requests of this process that wait for a lock (C42). */
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/hash.h"
#include "fast/tier_internal.h"

/* Random, so that waiters do not poll at the same time. Limits the delay after a lost notification
 * (C42). */
#define POLL_MS_MIN 500
#define POLL_MS_MAX 900
/* Each release wakes all waiting processes, and all but one try in vain. So a process that loses
 * several races in quick succession stays out of the next ones. */
#define RACES_BEFORE_REST 3
#define RACE_GAP_MS_MAX   50
#define REST_MS_MAX       100

static const struct fl_hash_key queue_key = {1, 2}; /* constant: the names are trusted */

static struct fl_fast_queue *find_queue(const struct fl_tier *tier, struct fl_str name)
{
    uint64_t hash = fl_hash_siphash(queue_key, name.data, name.len);

    FL_LIST_EACH(link, &tier->chains[hash % FL_TIER_CHAINS])
    {
        struct fl_fast_queue *queue = FL_CONTAINER_OF(link, struct fl_fast_queue, chain);

        if (queue->hash == hash && fl_str_equal(fl_str_from(queue->name), name))
            return queue;
    }
    return NULL;
}

static void append_waiter(struct fl_fast_queue *queue, struct fl_fast_hold *hold)
{
    fl_list_append(&queue->waiters, &hold->queue);
    hold->waits_in = queue;
}

static void listen_for(struct fl_tier *tier, const struct fl_fast_queue *queue, bool is_on)
{
    if (tier->states[queue->shard].conns[FL_FAST_CONN_EVENTS].state == FL_TIER_CONN_UP)
        tier->io->listen(tier->ctx, queue->shard, queue->name, is_on);
}

void fl_tier__reroute_queue(struct fl_tier *tier, struct fl_fast_queue *queue)
{
    unsigned owner = owner_of(tier, first_waiter(queue));

    if (queue->shard == owner)
        return;
    listen_for(tier, queue, false);
    queue->shard = owner;
    fl_list_move(&tier->states[owner].queues, &queue->link);
    listen_for(tier, queue, true);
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
    fl_list_append(&tier->chains[queue->hash % FL_TIER_CHAINS], &queue->chain);
    fl_list_append(&tier->states[queue->shard].queues, &queue->link);
    listen_for(tier, queue, true);
    return queue;
}

static void end_queue(struct fl_tier *tier, struct fl_fast_queue *queue)
{
    listen_for(tier, queue, false);
    fl_list_remove(&queue->chain);
    fl_list_remove(&queue->link);
    free(queue);
}

bool fl_tier__join_queue(struct fl_tier *tier, struct fl_fast_hold *hold)
{
    struct fl_fast_queue *queue = find_queue(tier, fl_str_from(hold->name));

    if (queue == NULL)
        return false;
    append_waiter(queue, hold);
    return true;
}

uint64_t fl_tier__poll_ms(struct fl_tier *tier)
{
    return fl_random_between(&tier->random, POLL_MS_MIN, POLL_MS_MAX);
}

static void set_resting(struct fl_tier *tier, struct fl_fast_queue *queue, bool is_resting)
{
    if (queue->is_resting != is_resting)
        listen_for(tier, queue, !is_resting);
    queue->is_resting = is_resting;
}

/* Returns how long to rest, or 0. The lock may be free meanwhile, so a rest is no longer than the
 * series before it. */
static uint64_t note_refusal(struct fl_tier *tier, struct fl_fast_queue *queue, uint64_t token,
                             uint64_t now_ms)
{
    if (token == queue->winner_token)
        return 0;
    if (queue->n_races == 0 ||
        (!queue->is_resting && now_ms > queue->last_race_ms + RACE_GAP_MS_MAX)) {
        queue->n_races = 0;
        queue->first_race_ms = now_ms;
    }
    queue->winner_token = token;
    queue->last_race_ms = now_ms;
    if (++queue->n_races % RACES_BEFORE_REST != 0)
        return 0;
    return fl_random_between(&tier->random, 0, min_u64(now_ms - queue->first_race_ms, REST_MS_MAX));
}

int fl_tier__stay_in_queue(struct fl_tier *tier, struct fl_fast_hold *hold,
                           const struct fl_fast_holder *holder, uint64_t now_ms)
{
    uint64_t again_ms = fl_tier__poll_ms(tier), rest_ms;

    if (hold->waits_in == NULL && !fl_tier__join_queue(tier, hold)) {
        struct fl_fast_queue *queue = begin_queue(tier, hold);

        if (queue == NULL)
            return FL_E_NOMEM;
        append_waiter(queue, hold);
    }
    if (hold != first_waiter(hold->waits_in))
        return FL_OK;
    rest_ms = note_refusal(tier, hold->waits_in, holder->token, now_ms);
    set_resting(tier, hold->waits_in, rest_ms != 0);
    if (rest_ms != 0) {
        again_ms = rest_ms;
        hold->is_woken = false;
    }
    /* A dead holder sends no notification: retry when its key has expired. */
    hold->retry_ms =
        now_ms + (holder->lease_left_ms < again_ms ? holder->lease_left_ms + 1 : again_ms);
    return FL_OK;
}

void fl_tier__leave_queue(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t next_in_ms,
                          uint64_t now_ms)
{
    struct fl_fast_queue *queue = hold->waits_in;
    bool was_first = queue != NULL && first_waiter(queue) == hold;

    if (queue == NULL)
        return;
    fl_list_remove(&hold->queue);
    hold->waits_in = NULL;
    if (fl_list_is_empty(&queue->waiters)) {
        end_queue(tier, queue);
    } else if (was_first) {
        queue->n_races = 0;
        set_resting(tier, queue, false);
        fl_tier__schedule_command(tier, first_waiter(queue), now_ms + next_in_ms);
    }
}

void fl_tier__wake_queue(struct fl_tier *tier, struct fl_str name, uint64_t now_ms)
{
    struct fl_fast_queue *queue = find_queue(tier, name);

    if (queue == NULL || queue->is_resting)
        return;
    /* An attempt in progress may have reached the server before the release. */
    first_waiter(queue)->is_woken = true;
    fl_tier__schedule_command(tier, first_waiter(queue), now_ms);
}
