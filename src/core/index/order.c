#include "core/index/order.h"

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "core/index/prefetch.h"
#include "core/internal.h"

#define RUN_END UINT32_MAX
/* 256 bytes. */
#define LEAF_MAX 60u
/* 488 bytes. */
#define INNER_MAX 40u
/* Of a key, for a comparison. */
#define PREFETCH_BYTES (2 * FL_CACHE_LINE_BYTES)

struct leaf {
    uint32_t parent; /* an inner node; 0: this is the root */
    uint32_t prev, next;
    uint32_t n;
    fl_handle locks[LEAF_MAX];
};

/* The separator key of a child: not above any name in the child, and above every name in the
 * children before. */
struct low {
    uint16_t len;
    char text[];
};

struct inner {
    uint32_t parent;
    uint16_t n;
    bool has_leaves;
    uint32_t children[INNER_MAX];
    struct low *lows[INNER_MAX]; /* owned; NULL for the first child */
};

static struct leaf *leaf_at(const struct order *order, uint32_t handle)
{
    return fl_slab_at(&order->leaves, handle);
}

static struct inner *inner_at(const struct order *order, uint32_t handle)
{
    return fl_slab_at(&order->inners, handle);
}

/* --- Separator keys --- */

static size_t low_memory(const struct low *low)
{
    return sizeof *low + low->len + 16; /* estimated allocator overhead */
}

/* The shortest text that is above `left` and not above `right`. */
static struct low *low_between(struct order *order, struct fl_str left, struct fl_str right)
{
    size_t len = 0;
    struct low *low;

    while (len < left.len && left.data[len] == right.data[len])
        len++;
    len++; /* `right` is above `left`, so it has at least one more byte that differs */
    FL_REQUIRE(len <= right.len);
    low = fl_xalloc(sizeof *low + len);
    low->len = (uint16_t)len;
    memcpy(low->text, right.data, len);
    order->low_memory += low_memory(low);
    return low;
}

static void low_free(struct order *order, struct low *low)
{
    if (low == NULL)
        return;
    order->low_memory -= low_memory(low);
    free(low);
}

static void free_lows_of(struct order *order, uint32_t handle)
{
    const struct inner *inner = inner_at(order, handle);

    for (unsigned i = 0; i < inner->n; i++) {
        low_free(order, inner->lows[i]);
        if (!inner->has_leaves)
            free_lows_of(order, inner->children[i]);
    }
}

/* --- Inner nodes --- */

/* The last child whose key is not above the name. In a large tree each key is a cache miss, so both
 * keys that may come next are fetched meanwhile. */
static unsigned child_for(const struct inner *inner, struct fl_str name)
{
    unsigned first = 0, end = inner->n;

    fl_prefetch(inner, sizeof *inner);
    while (end - first > 1) {
        unsigned middle = (first + end) / 2;
        const struct low *low = inner->lows[middle];

        fl_prefetch(low, PREFETCH_BYTES);
        fl_prefetch(inner->lows[(first + middle) / 2], PREFETCH_BYTES);
        fl_prefetch(inner->lows[(middle + end) / 2], PREFETCH_BYTES);
        if (fl_str_compare((struct fl_str){low->text, low->len}, name) <= 0)
            first = middle;
        else
            end = middle;
    }
    return first;
}

/* The leaf that contains the name, or would contain it. The tree must not be empty. */
static uint32_t find_leaf(const struct order *order, struct fl_str name)
{
    uint32_t at = order->root;

    for (unsigned height = order->height; height > 0; height--) {
        const struct inner *inner = inner_at(order, at);

        at = inner->children[child_for(inner, name)];
    }
    return at;
}

static unsigned child_place(const struct inner *inner, uint32_t child)
{
    unsigned i = 0;

    while (inner->children[i] != child)
        i++;
    return i;
}

/* The previous and next leaf under the same parent; 0: none. */
static void siblings(const struct order *order, uint32_t leaf, uint32_t *ret_before,
                     uint32_t *ret_after)
{
    uint32_t parent = leaf_at(order, leaf)->parent;

    *ret_before = *ret_after = 0;
    if (parent != 0) {
        const struct inner *inner = inner_at(order, parent);
        unsigned place = child_place(inner, leaf);

        if (place > 0)
            *ret_before = inner->children[place - 1];
        if (place + 1 < inner->n)
            *ret_after = inner->children[place + 1];
    }
}

static uint32_t inner_new(struct order *order, bool has_leaves)
{
    uint32_t handle = fl_slab_take(&order->inners);
    struct inner *inner = inner_at(order, handle);

    memset(inner, 0, sizeof *inner);
    inner->has_leaves = has_leaves;
    return handle;
}

static void set_parent(const struct order *order, bool is_leaf, uint32_t child, uint32_t parent)
{
    if (is_leaf)
        leaf_at(order, child)->parent = parent;
    else
        inner_at(order, child)->parent = parent;
}

/* Moves the children [from, n) to the end of another node. */
static void move_children(const struct order *order, struct inner *from, unsigned first,
                          uint32_t to_handle)
{
    struct inner *to = inner_at(order, to_handle);
    unsigned n = from->n - first;

    memcpy(to->children + to->n, from->children + first, n * sizeof from->children[0]);
    memcpy(to->lows + to->n, from->lows + first, n * sizeof from->lows[0]);
    for (unsigned i = first; i < from->n; i++)
        set_parent(order, from->has_leaves, from->children[i], to_handle);
    to->n = (uint16_t)(to->n + n);
    from->n = (uint16_t)first;
}

static void grow_root(struct order *order, uint32_t left, bool is_leaf)
{
    uint32_t root = inner_new(order, is_leaf);
    struct inner *inner = inner_at(order, root);

    inner->children[0] = left;
    inner->n = 1;
    set_parent(order, is_leaf, left, root);
    order->root = root;
    order->height++;
}

static void insert_at(struct order *order, uint32_t handle, uint32_t left, uint32_t right,
                      struct low *low);

/* Moves the second half of a full node into a new node after it. */
static uint32_t split_inner(struct order *order, uint32_t handle)
{
    struct inner *inner = inner_at(order, handle), *half;
    uint32_t next = inner_new(order, inner->has_leaves);
    struct low *low;

    move_children(order, inner, INNER_MAX / 2, next);
    half = inner_at(order, next);
    low = half->lows[0];
    half->lows[0] = NULL;
    if (inner->parent == 0)
        grow_root(order, handle, false);
    insert_at(order, inner->parent, handle, next, low);
    return next;
}

static void insert_at(struct order *order, uint32_t handle, uint32_t left, uint32_t right,
                      struct low *low)
{
    struct inner *inner = inner_at(order, handle);
    unsigned place = child_place(inner, left) + 1;

    if (inner->n == INNER_MAX) {
        uint32_t next = split_inner(order, handle);

        if (place > INNER_MAX / 2) {
            handle = next;
            place -= INNER_MAX / 2;
        }
        inner = inner_at(order, handle);
    }
    memmove(inner->children + place + 1, inner->children + place,
            (inner->n - place) * sizeof inner->children[0]);
    memmove(inner->lows + place + 1, inner->lows + place,
            (inner->n - place) * sizeof inner->lows[0]);
    inner->children[place] = right;
    inner->lows[place] = low;
    inner->n++;
    set_parent(order, inner->has_leaves, right, handle);
}

/* Adds `right`, which was split off `left`, as the next child; takes `low`. */
static void insert_child(struct order *order, uint32_t left, uint32_t right, struct low *low)
{
    if (leaf_at(order, left)->parent == 0)
        grow_root(order, left, true);
    insert_at(order, leaf_at(order, left)->parent, left, right, low);
}

static void remove_at(struct order *order, uint32_t handle, unsigned place);

/* Merges a small node with the next or previous one, if they fit into one with room to spare. */
static void join_inner(struct order *order, uint32_t handle)
{
    const struct inner *inner = inner_at(order, handle);
    uint32_t parent = inner->parent, left, right;
    struct inner *above, *first, *second;
    unsigned place;

    if (parent == 0 || inner->n >= INNER_MAX / 4)
        return;
    above = inner_at(order, parent);
    place = child_place(above, handle);
    if (above->n == 1)
        return;
    if (place + 1 == above->n)
        place--;
    left = above->children[place];
    right = above->children[place + 1];
    first = inner_at(order, left);
    second = inner_at(order, right);
    if (first->n + second->n > INNER_MAX * 3 / 4)
        return;
    second->lows[0] = above->lows[place + 1];
    above->lows[place + 1] = NULL;
    move_children(order, second, 0, left);
    fl_slab_give(&order->inners, right);
    remove_at(order, parent, place + 1);
}

/* Removes a root that has only one child. */
static void shrink_root(struct order *order)
{
    while (order->height > 0 && inner_at(order, order->root)->n == 1) {
        uint32_t root = order->root;
        const struct inner *inner = inner_at(order, root);

        order->root = inner->children[0];
        order->height--;
        set_parent(order, inner->has_leaves, order->root, 0);
        fl_slab_give(&order->inners, root);
    }
}

/* Removes the entry of a child that was freed, and its key. */
static void remove_at(struct order *order, uint32_t handle, unsigned place)
{
    struct inner *inner = inner_at(order, handle);

    low_free(order, inner->lows[place]);
    inner->n--;
    memmove(inner->children + place, inner->children + place + 1,
            (inner->n - place) * sizeof inner->children[0]);
    memmove(inner->lows + place, inner->lows + place + 1,
            (inner->n - place) * sizeof inner->lows[0]);
    if (inner->n == 0) {
        uint32_t parent = inner->parent; /* a root has two children at least */

        FL_REQUIRE(parent != 0);
        place = child_place(inner_at(order, parent), handle);
        fl_slab_give(&order->inners, handle);
        remove_at(order, parent, place);
        return;
    }
    if (place == 0) { /* the first child has no key */
        low_free(order, inner->lows[0]);
        inner->lows[0] = NULL;
    }
    join_inner(order, handle);
    shrink_root(order);
}

/* The leaf must be empty, and unlinked from the chain. */
static void free_leaf(struct order *order, uint32_t leaf)
{
    uint32_t parent = leaf_at(order, leaf)->parent;

    fl_slab_give(&order->leaves, leaf);
    if (parent == 0)
        order->root = 0;
    else
        remove_at(order, parent, child_place(inner_at(order, parent), leaf));
}

/* --- The chain of leaves --- */

static struct fl_str name_at(const struct fl_machine *m, const struct leaf *leaf, unsigned place)
{
    return fl_name_of(m, fl_lock_at(m, leaf->locks[place]));
}

/* The position of the first name that is not before `name` (with `after`: that is after `name`). */
static unsigned place_for(const struct fl_machine *m, const struct leaf *leaf, struct fl_str name,
                          bool after)
{
    unsigned first = 0, end = leaf->n;

    while (first < end) {
        unsigned middle = (first + end) / 2;
        int order;

        __builtin_prefetch(name_at(m, leaf, (first + middle) / 2).data);
        __builtin_prefetch(name_at(m, leaf, (middle + end) / 2).data);
        order = fl_str_compare(name_at(m, leaf, middle), name);
        if (order < 0 || (after && order == 0))
            first = middle + 1;
        else
            end = middle;
    }
    return first;
}

static unsigned place_of(const struct leaf *leaf, fl_handle lock)
{
    unsigned i = 0;

    while (leaf->locks[i] != lock)
        i++;
    FL_REQUIRE(i < leaf->n);
    return i;
}

static uint32_t leaf_new(struct order *order, uint32_t before)
{
    uint32_t handle = fl_slab_take(&order->leaves);
    struct leaf *leaf = leaf_at(order, handle);

    leaf->parent = leaf->next = leaf->n = 0;
    leaf->prev = before;
    if (before != 0) {
        leaf->next = leaf_at(order, before)->next;
        leaf_at(order, before)->next = handle;
    }
    if (leaf->next != 0)
        leaf_at(order, leaf->next)->prev = handle;
    return handle;
}

static void leaf_remove(struct order *order, uint32_t handle)
{
    const struct leaf *leaf = leaf_at(order, handle);

    if (leaf->prev != 0)
        leaf_at(order, leaf->prev)->next = leaf->next;
    if (leaf->next != 0)
        leaf_at(order, leaf->next)->prev = leaf->prev;
    free_leaf(order, handle);
}

/* Moves the locks [first, n) to the end of another leaf. */
static void move_locks(struct fl_machine *m, struct leaf *from, unsigned first, uint32_t to_handle)
{
    struct leaf *to = leaf_at(&m->order, to_handle);

    for (unsigned i = first; i < from->n; i++) {
        fl_lock_at(m, from->locks[i])->leaf = to_handle;
        to->locks[to->n++] = from->locks[i];
    }
    from->n = first;
}

/* --- Life --- */

void fl_order_init(struct order *order)
{
    memset(order, 0, sizeof *order);
    fl_slab_init(&order->leaves, sizeof(struct leaf));
    fl_slab_init(&order->inners, sizeof(struct inner));
}

void fl_order_deinit(struct order *order)
{
    if (order->height > 0)
        free_lows_of(order, order->root);
    fl_slab_deinit(&order->leaves);
    fl_slab_deinit(&order->inners);
}

size_t fl_order_memory(const struct order *order)
{
    return fl_slab_memory(&order->leaves) + fl_slab_memory(&order->inners) + order->low_memory;
}

/* --- Adding and removing --- */

/* Splits a full leaf for a name that belongs at *place. Returns the leaf for the name, and sets
 * *place. Names that arrive in order (from a snapshot, or rising numbers) fill their
 * leaves. */
static uint32_t split(struct fl_machine *m, uint32_t handle, struct fl_str name, unsigned *place)
{
    struct order *order = &m->order;
    struct leaf *leaf = leaf_at(order, handle);
    bool is_last = *place == leaf->n && leaf->next == 0;
    unsigned first = is_last ? leaf->n : leaf->n / 2;
    struct fl_str right = *place == first ? name : name_at(m, leaf, first);
    struct low *low = low_between(order, name_at(m, leaf, first - 1), right);
    uint32_t next = leaf_new(order, handle);

    move_locks(m, leaf, first, next);
    insert_child(order, handle, next, low);
    if (*place < first)
        return handle;
    *place -= first;
    return next;
}

static void put(struct fl_machine *m, fl_handle lock, uint32_t handle, unsigned place)
{
    struct order *order = &m->order;
    struct leaf *leaf = leaf_at(order, handle);

    if (leaf->n == LEAF_MAX) {
        handle = split(m, handle, fl_name_of(m, fl_lock_at(m, lock)), &place);
        leaf = leaf_at(order, handle);
    }
    memmove(leaf->locks + place + 1, leaf->locks + place,
            (leaf->n - place) * sizeof leaf->locks[0]);
    leaf->locks[place] = lock;
    leaf->n++;
    fl_lock_at(m, lock)->leaf = handle;
}

void fl_order_add(struct fl_machine *m, fl_handle lock)
{
    struct order *order = &m->order;
    struct fl_str name = fl_name_of(m, fl_lock_at(m, lock));
    uint32_t handle;

    if (order->root == 0)
        order->root = leaf_new(order, 0);
    handle = find_leaf(order, name);
    put(m, lock, handle, place_for(m, leaf_at(order, handle), name, false));
}

void fl_order_append(struct fl_machine *m, fl_handle lock, fl_handle last)
{
    uint32_t handle;

    if (last == 0) {
        fl_order_add(m, lock);
        return;
    }
    handle = fl_lock_at(m, last)->leaf;
    put(m, lock, handle, leaf_at(&m->order, handle)->n);
}

/* With room to spare, so that the merged leaf does not split again at once. */
static bool fit_together(const struct order *order, uint32_t a, uint32_t b)
{
    return a != 0 && b != 0 && leaf_at(order, a)->n + leaf_at(order, b)->n <= LEAF_MAX * 3 / 4;
}

static void join_small(struct fl_machine *m, uint32_t handle)
{
    struct order *order = &m->order;
    uint32_t before, next;

    siblings(order, handle, &before, &next);
    if (fit_together(order, before, handle)) {
        move_locks(m, leaf_at(order, handle), 0, before);
        leaf_remove(order, handle);
    } else if (fit_together(order, handle, next)) {
        move_locks(m, leaf_at(order, next), 0, handle);
        leaf_remove(order, next);
    }
}

void fl_order_remove(struct fl_machine *m, fl_handle lock)
{
    struct order *order = &m->order;
    uint32_t handle = fl_lock_at(m, lock)->leaf;
    struct leaf *leaf = leaf_at(order, handle);
    unsigned place = place_of(leaf, lock);

    leaf->n--;
    memmove(leaf->locks + place, leaf->locks + place + 1,
            (leaf->n - place) * sizeof leaf->locks[0]);
    if (leaf->n == 0)
        leaf_remove(order, handle);
    else if (leaf->n < LEAF_MAX / 4)
        join_small(m, handle);
}

/* --- Searching --- */

static fl_handle lock_at(const struct order *order, const struct leaf *leaf, unsigned place)
{
    if (place < leaf->n)
        return leaf->locks[place];
    return leaf->next != 0 ? leaf_at(order, leaf->next)->locks[0] : 0;
}

fl_handle fl_order_seek(const struct fl_machine *m, struct fl_str from, bool after)
{
    const struct order *order = &m->order;
    const struct leaf *leaf;

    if (order->root == 0)
        return 0;
    leaf = leaf_at(order, find_leaf(order, from));
    return lock_at(order, leaf, place_for(m, leaf, from, after));
}

fl_handle fl_order_next(const struct fl_machine *m, fl_handle lock)
{
    const struct leaf *leaf = leaf_at(&m->order, fl_lock_at(m, lock)->leaf);

    return lock_at(&m->order, leaf, place_of(leaf, lock) + 1);
}

uint32_t fl_order_run(const struct fl_machine *m, uint32_t *run, const fl_handle **ret_locks)
{
    const struct order *order = &m->order;
    const struct leaf *leaf;

    if (order->root == 0 || *run == RUN_END)
        return 0;
    leaf = leaf_at(order, *run != 0 ? *run : find_leaf(order, FL_STR("")));
    *run = leaf->next != 0 ? leaf->next : RUN_END;
    *ret_locks = leaf->locks;
    return leaf->n;
}

/* --- For tests --- */

static const char *fault_of_leaf(const struct fl_machine *m, uint32_t handle, uint32_t parent,
                                 const struct low *low)
{
    const struct leaf *leaf = leaf_at(&m->order, handle);

    if (leaf->parent != parent)
        return "a leaf has the wrong parent";
    if (leaf->n == 0)
        return "a leaf is empty";
    if (leaf->next != 0 && leaf_at(&m->order, leaf->next)->prev != handle)
        return "the chain of leaves is broken";
    for (unsigned i = 0; i < leaf->n; i++) {
        if (fl_lock_at(m, leaf->locks[i])->leaf != handle)
            return "a lock has the wrong leaf";
    }
    if (low != NULL &&
        fl_str_compare(name_at(m, leaf, 0), (struct fl_str){low->text, low->len}) < 0)
        return "a name is before the key of its leaf";
    if (low != NULL && leaf->prev != 0) {
        const struct leaf *before = leaf_at(&m->order, leaf->prev);

        if (fl_str_compare(name_at(m, before, before->n - 1),
                           (struct fl_str){low->text, low->len}) >= 0)
            return "a name belongs to the next leaf";
    }
    return NULL;
}

static const char *fault_of(const struct fl_machine *m, uint32_t handle, unsigned height,
                            uint32_t parent, const struct low *low)
{
    const struct inner *inner;
    const char *fault = NULL;

    if (height == 0)
        return fault_of_leaf(m, handle, parent, low);
    inner = inner_at(&m->order, handle);
    if (inner->parent != parent || inner->n == 0 || inner->has_leaves != (height == 1))
        return "an inner node has the wrong type or parent";
    if (inner->lows[0] != NULL)
        return "the first child has a key";
    for (unsigned i = 0; i < inner->n && fault == NULL; i++)
        fault = fault_of(m, inner->children[i], height - 1, handle, i == 0 ? low : inner->lows[i]);
    return fault;
}

const char *fl_order__fault(const struct fl_machine *m)
{
    const struct order *order = &m->order;

    if (order->root == 0)
        return order->leaves.used != 0 || order->inners.used != 0 || order->low_memory != 0
                   ? "an empty tree has nodes"
                   : NULL;
    return fault_of(m, order->root, order->height, 0, NULL);
}
