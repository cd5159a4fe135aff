#include "core/index/handle_set.h"

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "core/index/prefetch.h"

#define CAPACITY_MIN 64
/* Smaller tables are never shrunk: thousands of names that come and go with each entry would make
 * the table shrink and grow all the time. */
#define CAPACITY_KEPT 65536u
/* Slots of the old table that are moved with each change. Three would be enough, since a table
 * grows by half, but having two tables is slow. */
#define MOVE_STEP 16
/* This distance or more: the exact one is computed from the hash. Too long to be reached by
 * chance. */
#define STEPS_MAX 255u
/* The memory of moved entries is freed when it is a quarter of the rest, for tables above this
 * size. */
#define SHRINK_MIN 65536u
/* When many handles are inserted at once, their slots are prefetched this many insertions ahead. */
#define AHEAD 16u

void fl_handle_set_init(struct fl_handle_set *set,
                        uint64_t (*hash)(const void *owner, uint32_t handle), const void *owner)
{
    memset(set, 0, sizeof *set);
    set->hash = hash;
    set->owner = owner;
}

static void table_free(struct fl_handle_table *table)
{
    free(table->slots);
    free(table->steps);
    memset(table, 0, sizeof *table);
}

void fl_handle_set_deinit(struct fl_handle_set *set)
{
    table_free(&set->now);
    table_free(&set->old);
}

static size_t home_of(const struct fl_handle_table *table, uint64_t hash)
{
    return (size_t)((hash >> 32) * table->capacity >> 32);
}

static size_t next_of(const struct fl_handle_table *table, size_t i)
{
    return i + 1 < table->capacity ? i + 1 : 0;
}

static bool is_taken(const struct fl_handle_table *table, size_t i)
{
    return i < table->n_slots && table->steps[i] != 0;
}

/* Of a used slot; 1: the home slot. */
static size_t steps_at(const struct fl_handle_set *set, const struct fl_handle_table *table,
                       size_t i)
{
    size_t home;

    if (table->steps[i] < STEPS_MAX)
        return table->steps[i];
    home = home_of(table, set->hash(set->owner, table->slots[i]));
    return (i >= home ? i - home : i + table->capacity - home) + 1;
}

static void put_at(struct fl_handle_table *table, size_t i, uint32_t handle, size_t steps)
{
    table->slots[i] = handle;
    table->steps[i] = (uint8_t)(steps < STEPS_MAX ? steps : STEPS_MAX);
}

static uint32_t find_in(const struct fl_handle_set *set, const struct fl_handle_table *table,
                        uint64_t hash,
                        bool (*match)(const void *owner, uint32_t handle, const void *key),
                        const void *key)
{
    size_t i, steps = 1, there;

    if (table->len == 0)
        return 0;
    i = home_of(table, hash);
    __builtin_prefetch(&table->slots[i]);
    /* A handle nearer to its home would have been displaced. */
    for (; is_taken(table, i) && (there = steps_at(set, table, i)) >= steps; steps++) {
        if (there == steps && match(set->owner, table->slots[i], key))
            return table->slots[i];
        i = next_of(table, i);
    }
    return 0;
}

uint32_t fl_handle_set_find(const struct fl_handle_set *set, uint64_t hash,
                            bool (*match)(const void *owner, uint32_t handle, const void *key),
                            const void *key)
{
    uint32_t handle = find_in(set, &set->now, hash, match, key);

    return handle != 0 ? handle : find_in(set, &set->old, hash, match, key);
}

static void place(struct fl_handle_set *set, uint64_t hash, uint32_t handle)
{
    struct fl_handle_table *table = &set->now;
    size_t i = home_of(table, hash), steps = 1;

    while (table->steps[i] != 0) {
        size_t there = steps_at(set, table, i);

        if (there < steps) {
            uint32_t pushed = table->slots[i];

            put_at(table, i, handle, steps);
            handle = pushed;
            steps = there;
        }
        i = next_of(table, i);
        steps++;
    }
    put_at(table, i, handle, steps);
    table->len++;
}

/* Moves the following handles one slot back, until one is in its home slot. */
static void close_gap(const struct fl_handle_set *set, struct fl_handle_table *table, size_t hole)
{
    for (size_t i = next_of(table, hole); is_taken(table, i) && table->steps[i] > 1;
         i = next_of(table, i)) {
        put_at(table, hole, table->slots[i], steps_at(set, table, i) - 1);
        hole = i;
    }
    table->steps[hole] = 0;
    table->len--;
}

static bool remove_from(const struct fl_handle_set *set, struct fl_handle_table *table,
                        uint64_t hash, uint32_t handle)
{
    size_t i, steps = 1;

    if (table->len == 0)
        return false;
    i = home_of(table, hash);
    for (; is_taken(table, i) && steps_at(set, table, i) >= steps; steps++) {
        if (table->slots[i] == handle) {
            close_gap(set, table, i);
            return true;
        }
        i = next_of(table, i);
    }
    return false;
}

static void begin_resize(struct fl_handle_set *set, size_t capacity)
{
    FL_REQUIRE(set->old.slots == NULL && capacity <= UINT32_MAX);
    set->old = set->now;
    set->old_left = set->old.capacity;
    set->now.slots = fl_xcalloc(capacity, sizeof *set->now.slots);
    set->now.steps = fl_xcalloc(capacity, sizeof *set->now.steps);
    set->now.capacity = set->now.n_slots = capacity;
    set->now.len = 0;
}

FL_PREFETCHER void expect(const struct fl_handle_table *table, uint64_t hash)
{
    size_t home = home_of(table, hash);

    __builtin_prefetch(&table->steps[home], 1);
    __builtin_prefetch(&table->slots[home], 1);
}

bool fl_handle_set_fill(struct fl_handle_set *set, uint32_t n,
                        bool (*match)(const void *owner, uint32_t handle, const void *key))
{
    uint64_t hashes[AHEAD];

    FL_REQUIRE(fl_handle_set_len(set) == 0 && n < UINT32_MAX - AHEAD);
    fl_handle_set_deinit(set);
    begin_resize(set, (size_t)n / 3 * 4 + CAPACITY_MIN);
    for (uint32_t next = 1; next <= n + AHEAD; next++) {
        uint64_t *hash = &hashes[next % AHEAD];
        uint32_t handle = next - AHEAD;

        if (next > AHEAD) {
            if (match != NULL && find_in(set, &set->now, *hash, match, &handle) != 0)
                return false;
            place(set, *hash, handle);
        }
        if (next <= n) {
            *hash = set->hash(set->owner, next);
            expect(&set->now, *hash);
        }
    }
    return true;
}

static void shrink_table(struct fl_handle_table *old, size_t left)
{
    if (old->n_slots < SHRINK_MIN || left > old->n_slots / 4 * 3)
        return;
    old->n_slots = left;
    old->slots = fl_xrealloc(old->slots, left * sizeof *old->slots);
    old->steps = fl_xrealloc(old->steps, left * sizeof *old->steps);
}

/* Moves whole runs from the end, so that the rest of the old table stays searchable. */
static void move_some(struct fl_handle_set *set)
{
    struct fl_handle_table *old = &set->old;

    for (int step = 0; old->slots != NULL && step < MOVE_STEP; step++) {
        size_t i = set->old_left - 1;

        while (old->steps[i] != 0) {
            uint32_t handle = old->slots[i];

            close_gap(set, old, i);
            place(set, set->hash(set->owner, handle), handle);
        }
        if (--set->old_left == 0 || old->len == 0)
            table_free(old);
    }
    if (old->slots != NULL)
        shrink_table(old, set->old_left);
}

void fl_handle_set_add(struct fl_handle_set *set, uint32_t handle)
{
    size_t len = fl_handle_set_len(set) + 1;

    move_some(set);
    if (set->now.capacity == 0)
        begin_resize(set, CAPACITY_MIN);
    else if (len > set->now.capacity / 8 * 7 && set->old.slots == NULL)
        begin_resize(set, set->now.capacity / 2 * 3);
    place(set, set->hash(set->owner, handle), handle);
}

void fl_handle_set_remove(struct fl_handle_set *set, uint32_t handle)
{
    uint64_t hash = set->hash(set->owner, handle);

    FL_REQUIRE(remove_from(set, &set->now, hash, handle) ||
               remove_from(set, &set->old, hash, handle));
    move_some(set);
    /* Grow by half only: while the old table is moved, an eighth of it may be added. */
    if (set->old.slots == NULL && set->now.capacity > CAPACITY_KEPT &&
        set->now.len < set->now.capacity / 4)
        begin_resize(set, set->now.capacity / 2);
}

size_t fl_handle_set_len(const struct fl_handle_set *set)
{
    return set->now.len + set->old.len;
}

size_t fl_handle_set_memory(const struct fl_handle_set *set)
{
    return (set->now.n_slots + set->old.n_slots) * (sizeof(uint32_t) + sizeof(uint8_t)) + 32;
}
