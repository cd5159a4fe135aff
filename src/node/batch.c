/* N7: commands are collected in batches. One batch is in flight at a time; commands that arrive
 * meanwhile go into the next batch (group commit). A full batch is followed by another. */
#include <stdlib.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "core/handover.h"
#include "node/internal.h"

#define BATCH_BYTES_MAX (1024u * 1024)
/* Upper bound for an encoded command without its strings. */
#define COMMAND_BYTES_MAX 80
/* How long a batch that nobody waits for can wait for a command that needs an entry. */
#define PATIENCE_MS 5
/* Each turn of the loop checks the commands again, and a larger batch is worth its entry. */
#define PATIENT_COMMANDS_MAX 16

static struct fl_str copy_text(struct batch *batch, struct fl_str s)
{
    return (struct fl_str){s.len != 0 ? fl_arena_text(&batch->texts, s) : NULL, s.len};
}

static void batch_clear(struct batch *batch)
{
    for (size_t i = 0; i < batch->n; i++) {
        if (batch->owners[i] != NULL)
            batch->owners[i]->batch = NULL;
    }
    fl_map_deinit(&batch->shares);
    fl_arena_deinit(&batch->texts);
    batch->n = batch->bytes = 0;
    batch->index = 0;
    batch->hands_over = batch->has_inherited_release = false;
}

static void batch_free(struct batch *batch)
{
    if (batch == NULL)
        return;
    batch_clear(batch);
    free(batch->commands);
    free(batch->owners);
    fl_buf_deinit(&batch->reserved);
    free(batch);
}

static struct batch *batch_append(struct fl_node *node)
{
    struct batch *batch = node->spare != NULL ? node->spare : fl_xcalloc(1, sizeof *batch);

    fl_arena_init(&batch->texts);
    fl_list_init(&batch->deferred);
    batch->serial = ++node->promises.last_serial;
    batch->patient_until_ms = node->now_ms + PATIENCE_MS;
    node->spare = NULL;
    node->n_batches++;
    fl_list_append(&node->batches, &batch->in_node);
    return batch;
}

static struct batch *first_batch(const struct fl_node *node)
{
    struct fl_list *link = fl_list_first(&node->batches);

    return link != NULL ? FL_CONTAINER_OF(link, struct batch, in_node) : NULL;
}

/* Returns the batch for a command of this size. */
static struct batch *open_batch(struct fl_node *node, size_t bytes)
{
    struct batch *last = first_batch(node);

    if (last != NULL)
        last = FL_CONTAINER_OF(node->batches.prev, struct batch, in_node);
    if (last == NULL || last == node->in_flight || last->n >= node->config.batch_commands_max ||
        (last->n > 0 && last->bytes + bytes > BATCH_BYTES_MAX))
        return batch_append(node);
    return last;
}

static void reserve_command(struct batch *batch)
{
    if (batch->n < batch->capacity)
        return;
    batch->capacity = fl_grow_capacity(batch->capacity, batch->n + 1, sizeof *batch->commands);
    batch->commands = fl_xrealloc(batch->commands, batch->capacity * sizeof *batch->commands);
    batch->owners = fl_xrealloc(batch->owners, batch->capacity * sizeof *batch->owners);
}

static size_t size_of(const struct fl_command *command)
{
    return COMMAND_BYTES_MAX + command->name.len + command->client.len + command->owner.len +
           command->rules.len + command->items.len + command->placement.len + command->actor.len +
           command->reason.len + command->terms.value.len + command->terms.also.len +
           command->redis.len;
}

bool fl_node__batch_has_reserve(const struct fl_node *node, const struct batch *batch,
                                const struct fl_command *command)
{
    uint32_t max = node->config.batch_commands_max;

    return batch->n < max + max / 2 &&
           batch->bytes + size_of(command) <= BATCH_BYTES_MAX + BATCH_BYTES_MAX / 2;
}

void fl_node__batch_add(struct fl_node *node, const struct fl_command *command,
                        struct pending *owner)
{
    fl_node__batch_add_to(node, NULL, command, owner);
}

void fl_node__batch_add_to(struct fl_node *node, struct batch *batch,
                           const struct fl_command *command, struct pending *owner)
{
    struct fl_command *copy;
    const char *why;

    if (batch == NULL)
        batch = open_batch(node, size_of(command));
    /* The command of a request has just passed this check. */
    FL_REQUIRE(owner != NULL || fl_command_fault(command, &why) == NULL);
    FL_ASSERT(node->is_leader && batch != node->in_flight);
    FL_ASSERT(owner == NULL || owner->batch == NULL);
    reserve_command(batch);
    copy = &batch->commands[batch->n];
    *copy = *command;
    copy->name = copy_text(batch, command->name);
    copy->client = copy_text(batch, command->client);
    copy->owner = copy_text(batch, command->owner);
    copy->rules = copy_text(batch, command->rules);
    copy->items = copy_text(batch, command->items);
    copy->placement = copy_text(batch, command->placement);
    copy->redis = copy_text(batch, command->redis);
    copy->actor = copy_text(batch, command->actor);
    copy->reason = copy_text(batch, command->reason);
    copy->terms.value = copy_text(batch, command->terms.value);
    copy->terms.also = copy_text(batch, command->terms.also);
    batch->owners[batch->n] = owner;
    if (owner != NULL) {
        owner->batch = batch;
        owner->slot = (uint32_t)batch->n;
    } else {
        fl_node__share_of_leader(node, batch, command->session);
    }
    batch->hands_over = batch->hands_over || fl_machine_hands_over(node->machine, command);
    fl_node__promises_note_command(node, batch, command, owner);
    batch->n++;
    batch->bytes += size_of(command);
}

uint16_t fl_node__level(const struct fl_node *node)
{
    uint16_t applied = fl_machine_level(node->machine);

    return applied > FL_FORMAT_LEVEL_MIN ? applied : FL_FORMAT_LEVEL_MIN;
}

static bool batch_has(const struct batch *batch, enum fl_command_type type)
{
    for (size_t i = 0; i < batch->n; i++)
        if (batch->commands[i].type == type)
            return true;
    return false;
}

/* Encodes the batch with the present time into node->entry. */
static void write_entry(struct fl_node *node, const struct batch *batch)
{
    uint16_t level = fl_node__level(node);

    if (level < FL_ACCESS_LEVEL && batch_has(batch, FL_CMD_SET_ACCESS))
        level = FL_ACCESS_LEVEL;
    fl_buf_clear(&node->entry);
    fl_batch_begin(&node->entry, level, fl_node__log_now(node));
    for (size_t i = 0; i < batch->n; i++)
        fl_batch_add(&node->entry, &batch->commands[i]);
}

static void batch_drop(struct fl_node *node, struct batch *batch)
{
    FL_ASSERT(node->n_batches > 0);
    fl_list_remove(&batch->in_node);
    node->n_batches--;
    node->promises.done_serial = batch->serial;
    if (node->in_flight == batch)
        node->in_flight = NULL;
    fl_node__quotas_release(node, batch);
    batch_clear(batch);
    if (node->spare == NULL)
        node->spare = batch;
    else
        batch_free(batch);
}

/* Consensus refused the batch: its commands will never be in the log. */
static void batch_refuse(struct fl_node *node, struct batch *batch)
{
    FL_ASSERT(batch->index == 0);
    fl_node__promises_refused(node, batch);
    for (size_t i = 0; i < batch->n; i++) {
        const struct fl_command *command = &batch->commands[i];

        if (batch->owners[i] != NULL)
            fl_node__answer_not_leader(node, batch->owners[i]);
        else if (command->type == FL_CMD_EXPIRE_SESSION)
            fl_node__live_expiry_refused(node, command->session);
        else if (command->type == FL_CMD_NOTE_SILENCE)
            fl_node__live_note_refused(node, command->session);
        else if (command->type == FL_CMD_DETACH)
            fl_node__call_lost(node, command->session, FL_LEASE_REQUEST_ID, command->call_id);
    }
    batch_drop(node, batch);
}

void fl_node_set_commit_interval(struct fl_node *node, uint32_t ms)
{
    node->pace.interval_ms = ms;
}

/* By the present state: the entry before may have emptied a queue, or started one. */
static bool is_awaited(const struct fl_node *node, const struct batch *batch)
{
    if (batch->n > PATIENT_COMMANDS_MAX)
        return true;
    for (size_t i = 0; i < batch->n; i++) {
        const struct fl_command *command = &batch->commands[i];
        bool is_promised = batch->owners[i] != NULL && batch->owners[i]->is_promised;

        if (is_promised ? fl_machine_hands_over(node->machine, command)
                        : !fl_machine_only_queues(node->machine, command))
            return true;
    }
    return false;
}

void fl_node__batch_end_patience(struct fl_node *node)
{
    if (node->n_batches != 0)
        FL_CONTAINER_OF(node->batches.prev, struct batch, in_node)->patient_until_ms = 0;
}

/* A queue moves by one waiter per entry, so a pause before a hand-over would delay all of them. */
uint64_t fl_node__batch_next_ms(const struct fl_node *node)
{
    const struct batch *batch = first_batch(node);
    bool is_urgent = (batch != NULL && batch->hands_over) || node->n_batches > 1 ||
                     fl_machine_has_backlog(node->machine);
    uint64_t at_ms = fl_pace_next_ms(&node->pace, batch != NULL ? batch->n : 0, is_urgent);

    if (batch == NULL || is_urgent || batch->patient_until_ms <= at_ms || is_awaited(node, batch))
        return at_ms;
    return batch->patient_until_ms;
}

void fl_node__batch_propose(struct fl_node *node, bool even_empty)
{
    struct batch *batch;

    if (node->in_flight != NULL || node->now_ms < fl_node__batch_next_ms(node))
        return;
    fl_node__liveness_expire(node);
    fl_node__lost_calls_cancel(node);
    batch = first_batch(node);
    if (batch == NULL && !even_empty)
        return;
    if (batch == NULL)
        batch = batch_append(node);
    FL_ASSERT(node->is_leader);
    FL_ASSERT(fl_node__log_now(node) >= fl_machine_now_ms(node->machine)); /* L14 */
    write_entry(node, batch);
    node->in_flight = batch;
    batch->proposed_ms = node->now_ms;
    fl_pace_proposed(&node->pace, node->now_ms, batch->n);
    batch->index = node->ops.propose(node->ctx, node->entry.data, node->entry.len);
    if (batch->index == 0)
        batch_refuse(node, batch);
}

void fl_node__batch_done(struct fl_node *node)
{
    const struct batch *batch = node->in_flight, *next;
    size_t n_applied = batch->n;

    FL_ASSERT(batch == first_batch(node) && batch->index == node->applied_index); /* N7 */
    /* Only full entries show the throughput: small ones take one round trip. */
    if (batch->n >= node->config.batch_commands_max) {
        uint32_t took_ms = (uint32_t)(node->now_ms - batch->proposed_ms);

        node->full_batch_ms = (3 * node->full_batch_ms + took_ms) / 4;
    }
    fl_node__promises_committed(node, node->in_flight);
    batch_drop(node, node->in_flight);
    next = first_batch(node);
    fl_pace_applied(&node->pace, node->now_ms, n_applied, next != NULL ? next->n : 0);
}

void fl_node__batches_clear(struct fl_node *node)
{
    struct batch *batch;

    while ((batch = first_batch(node)) != NULL)
        batch_drop(node, batch);
}

void fl_node__batches_deinit(struct fl_node *node)
{
    fl_node__batches_clear(node);
    batch_free(node->spare);
}
