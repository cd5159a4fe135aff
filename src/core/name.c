#include "core/internal.h"

#include <stdlib.h>
#include <string.h>

#include "base/assert.h"

static struct fl_slab *text_slab(struct fl_machine *m, size_t len)
{
    return &m->texts[(len + 3) / 4 - 1];
}

struct fl_str fl_name_of(const struct fl_machine *m, const struct lock *lock)
{
    const struct fl_slab *slab = &m->texts[(lock->name_len + 3u) / 4 - 1];

    return (struct fl_str){fl_slab_at(slab, lock->text), lock->name_len};
}

static uint64_t hash_of_name(const struct fl_machine *m, struct fl_str name)
{
    return fl_hash_siphash(m->hash_key, name.data, name.len);
}

static uint64_t hash_of_lock(const void *owner, uint32_t handle)
{
    const struct fl_machine *m = owner;

    return hash_of_name(m, fl_name_of(m, fl_lock_at(m, handle)));
}

static bool has_name(const void *owner, uint32_t handle, const void *key)
{
    const struct fl_machine *m = owner;

    return fl_str_equal(fl_name_of(m, fl_lock_at(m, handle)), *(const struct fl_str *)key);
}

uint64_t fl_name_stable_hash(struct fl_str name)
{
    uint64_t hash = fl_hash_siphash((struct fl_hash_key){0, 0}, name.data, name.len);

    return hash != 0 ? hash : 1;
}

fl_handle fl_name_find(const struct fl_machine *m, struct fl_str name)
{
    return fl_handle_set_find(&m->by_name, hash_of_name(m, name), has_name, &name);
}

/* Creates a lock that is not in the order yet, nor in the hash table. */
static fl_handle lock_new(struct fl_machine *m, struct fl_str name)
{
    struct fl_slab *texts = text_slab(m, name.len);
    fl_handle handle = fl_slab_take(&m->locks);
    struct lock *lock = fl_lock_at(m, handle);

    FL_REQUIRE(name.len >= 1 && name.len <= FL_NAME_MAX);
    memset(lock, 0, sizeof *lock);
    lock->name_len = (uint16_t)name.len;
    lock->text = fl_slab_take(texts);
    memcpy(fl_slab_at(texts, lock->text), name.data, name.len);
    return handle;
}

fl_handle fl_name_add(struct fl_machine *m, struct fl_str name)
{
    fl_handle handle = lock_new(m, name);

    fl_order_add(m, handle);
    fl_handle_set_add(&m->by_name, handle);
    return handle;
}

fl_handle fl_name_restore(struct fl_machine *m, struct fl_str name, fl_handle last)
{
    fl_handle handle = lock_new(m, name);

    fl_order_append(m, handle, last);
    return handle;
}

void fl_names_restored(struct fl_machine *m)
{
    (void)fl_handle_set_fill(&m->by_name, m->locks.used, NULL);
}

struct lock_queue *fl_name_need_queue(struct fl_machine *m, fl_handle handle)
{
    struct lock *lock = fl_lock_at(m, handle);
    struct lock_queue *queue;

    if (lock->queue != 0)
        return fl_lock_queue_at(m, lock->queue);
    lock->queue = fl_slab_take(&m->queues);
    queue = fl_lock_queue_at(m, lock->queue);
    memset(queue, 0, sizeof *queue);
    fl_list_init(&queue->blocks);
    queue->n_holders = lock->holders != 0; /* without a lock_queue there is at most one holder */
    return queue;
}

static void free_queue(struct fl_machine *m, struct lock *lock)
{
    if (lock->queue == 0)
        return;
    fl_slab_give(&m->queues, lock->queue);
    lock->queue = 0;
}

void fl_name_drop_if_idle(struct fl_machine *m, fl_handle handle)
{
    struct lock *lock = fl_lock_at(m, handle);
    struct lock_queue *queue = fl_lock_queue(m, lock);

    if (lock->holders != 0 || (queue != NULL && queue->n_waiters + queue->n_blocks != 0))
        return;
    if (queue != NULL && queue->closing != NULL) {
        queue->limit = 0; /* a name that is only closed has no mode */
        return;
    }
    free_queue(m, lock);
    fl_order_remove(m, handle);
    fl_handle_set_remove(&m->by_name, handle);
    fl_slab_give(text_slab(m, lock->name_len), lock->text);
    fl_slab_give(&m->locks, handle);
}

void fl_names_init(struct fl_machine *m)
{
    fl_slab_init(&m->locks, sizeof(struct lock));
    fl_slab_init(&m->queues, sizeof(struct lock_queue));
    for (uint32_t i = 0; i < TEXT_CLASSES; i++)
        fl_slab_init(&m->texts[i], 4 * (i + 1));
    fl_handle_set_init(&m->by_name, hash_of_lock, m);
    fl_order_init(&m->order);
}

void fl_names_deinit(struct fl_machine *m)
{
    fl_slab_deinit(&m->locks);
    fl_slab_deinit(&m->queues);
    for (uint32_t i = 0; i < TEXT_CLASSES; i++)
        fl_slab_deinit(&m->texts[i]);
    fl_handle_set_deinit(&m->by_name);
    fl_order_deinit(&m->order);
}
