/* A table that turns native objects into handles. A handle has the index of its slot, and counts
 * how often the slot was used, so a stale handle does not find the slot's next object. */
#include <stdlib.h>

#include "addon.h"

/* A handle must fit into the 53 bits of a JavaScript number. */
#define INDEX_BITS 26
#define SLOTS_MAX  (UINT32_C(1) << INDEX_BITS)
#define USES_MAX   ((UINT32_C(1) << (53 - INDEX_BITS)) - 1)

struct object {
    enum object_kind kind;
    uint32_t uses;
    union {
        void *pointer;
        uint32_t next_free;
    };
};

[[noreturn]] static void run_out_of_memory(void)
{
    napi_fatal_error("fencelock", NAPI_AUTO_LENGTH, "out of memory", NAPI_AUTO_LENGTH);
    abort();
}

void *addon_realloc(void *block, size_t size)
{
    block = realloc(block, size);
    if (block == nullptr)
        run_out_of_memory();
    return block;
}

static void grow(struct objects *objects)
{
    uint32_t n_slots = objects->n_slots > 0 ? 2 * objects->n_slots : 64;

    if (n_slots > SLOTS_MAX)
        run_out_of_memory();
    objects->slots = addon_realloc(objects->slots, n_slots * sizeof *objects->slots);
    for (uint32_t i = objects->n_slots; i < n_slots; i++)
        objects->slots[i] = (struct object){.next_free = i + 1};
    objects->n_slots = n_slots;
}

static int64_t handle_at(const struct objects *objects, uint32_t index)
{
    return (int64_t)objects->slots[index].uses << INDEX_BITS | index;
}

static uint32_t index_of(int64_t handle)
{
    return (uint32_t)handle % SLOTS_MAX;
}

int64_t objects_add(struct objects *objects, enum object_kind kind, void *pointer)
{
    uint32_t index = objects->first_free;
    struct object *slot;

    if (index == objects->n_slots)
        grow(objects);
    slot = &objects->slots[index];
    objects->first_free = slot->next_free;
    objects->n_used++;
    *slot = (struct object){.kind = kind, .uses = slot->uses % USES_MAX + 1, .pointer = pointer};
    return handle_at(objects, index);
}

void *objects_find(const struct objects *objects, enum object_kind kind, int64_t handle)
{
    uint32_t index = index_of(handle);

    if (index >= objects->n_slots || objects->slots[index].kind != kind ||
        handle_at(objects, index) != handle)
        return nullptr;
    return objects->slots[index].pointer;
}

void *objects_take(struct objects *objects, enum object_kind kind, int64_t handle)
{
    void *pointer = objects_find(objects, kind, handle);
    uint32_t index = index_of(handle);

    if (pointer == nullptr)
        return nullptr;
    objects->slots[index].kind = OBJECT_NONE;
    objects->slots[index].next_free = objects->first_free;
    objects->first_free = index;
    objects->n_used--;
    return pointer;
}

void objects_take_all(struct objects *objects, enum object_kind kind, void (*end)(void *pointer))
{
    for (uint32_t i = 0; i < objects->n_slots; i++)
        if (objects->slots[i].kind == kind)
            end(objects_take(objects, kind, handle_at(objects, i)));
}

void objects_deinit(struct objects *objects)
{
    free(objects->slots);
}
