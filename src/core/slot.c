/* The slots of a counted name: one bit each, up to the highest that was taken. */
#include "core/internal.h"

#include <stdlib.h>
#include <string.h>

struct slots {
    struct fl_list in_machine;
    uint64_t *words; /* owned */
    uint32_t n_words, n_taken;
    uint32_t n_full; /* at least this many words at the start have no free slot */
};

#define SLOTS_MEMORY (sizeof(struct slots) + 32)

static struct slots *slots_with(struct fl_machine *m, struct lock_queue *queue, uint32_t word)
{
    struct slots *slots = queue->slots;

    if (slots == NULL) {
        slots = queue->slots = fl_xcalloc(1, sizeof *slots);
        fl_list_append(&m->slot_tables, &slots->in_machine);
        m->other_memory += SLOTS_MEMORY;
    }
    if (word >= slots->n_words) {
        uint32_t n_words = 2 * word + 1;
        size_t added = (n_words - slots->n_words) * sizeof *slots->words;

        slots->words = fl_xrealloc(slots->words, n_words * sizeof *slots->words);
        memset(slots->words + slots->n_words, 0, added);
        slots->n_words = n_words;
        m->other_memory += added;
    }
    return slots;
}

static void slots_free(struct fl_machine *m, struct slots *slots)
{
    m->other_memory -= SLOTS_MEMORY + slots->n_words * sizeof *slots->words;
    fl_list_remove(&slots->in_machine);
    free(slots->words);
    free(slots);
}

uint32_t fl_slot_take_lowest(struct fl_machine *m, struct lock_queue *queue)
{
    struct slots *slots = slots_with(m, queue, 0);
    uint32_t bit;

    while (slots_with(m, queue, slots->n_full)->words[slots->n_full] == UINT64_MAX)
        slots->n_full++;
    bit = (uint32_t)__builtin_ctzll(~slots->words[slots->n_full]);
    slots->words[slots->n_full] |= UINT64_C(1) << bit;
    slots->n_taken++;
    return 64 * slots->n_full + bit;
}

bool fl_slot_take(struct fl_machine *m, struct lock_queue *queue, uint32_t slot)
{
    uint64_t bit = UINT64_C(1) << slot % 64;

    if (slot >= queue->limit || (slots_with(m, queue, slot / 64)->words[slot / 64] & bit) != 0)
        return false;
    queue->slots->words[slot / 64] |= bit;
    queue->slots->n_taken++;
    return true;
}

void fl_slot_give(struct fl_machine *m, struct lock_queue *queue, uint32_t slot)
{
    struct slots *slots;

    if (slot == NO_SLOT)
        return;
    slots = queue->slots;
    slots->words[slot / 64] &= ~(UINT64_C(1) << slot % 64);
    if (slots->n_full > slot / 64)
        slots->n_full = slot / 64;
    if (--slots->n_taken == 0) {
        slots_free(m, slots);
        queue->slots = NULL;
    }
}

uint32_t fl_slots_taken(const struct lock_queue *queue)
{
    return queue->slots != NULL ? queue->slots->n_taken : 0;
}

void fl_slots_assign(struct fl_machine *m)
{
    if (fl_handle_set_len(&m->by_token) == 0)
        return;
    for (fl_handle name = fl_order_seek(m, FL_STR(""), false); name != 0;
         name = fl_order_next(m, name)) {
        const struct lock *lock = fl_lock_at(m, name);
        struct lock_queue *queue = fl_lock_queue(m, lock);

        if (queue == NULL || queue->limit == 0)
            continue;
        for (fl_handle at = lock->holders; at != 0;
             at = fl_ring_next(m, IN_LOCK, lock->holders, at))
            fl_extra_need(m, at)->slot = fl_slot_take_lowest(m, queue);
    }
}

void fl_slots_deinit(struct fl_machine *m)
{
    FL_LIST_EACH(at, &m->slot_tables)
    {
        slots_free(m, FL_CONTAINER_OF(at, struct slots, in_machine));
    }
}
