#include "node/record_tree.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/hash.h"

typedef struct fl_record_branch Branch;

/* The depths of branches. The root has one half for losses, and one for all other events. */
enum { HALF = 1, IDENTITY = 2, FIRST_WORD = 3 };
/* Keys are saved in the record's file, so never change them. A leaf's key is KEY_LEAF plus its
 * outcome. The keys of texts begin at KEY_TEXT. */
enum { KEY_LOSSES = 1, KEY_EVENTS, KEY_ID, KEY_OTHER, KEY_SOURCES, KEY_LEAF = 16 };
#define KEY_TEXT (UINT64_C(1) << 32)

/* Later words of a name are not part of its pattern. */
#define NAME_WORDS_MAX (FL_RECORD_DEPTH_MAX - FIRST_WORD)
/* A word of this length is an ID. The second length applies if all its letters are hexadecimal. */
#define ID_LEN_MIN     20
#define HEX_ID_LEN_MIN 4

/* A branch with malloc()'s header, and with two slots of the map. */
#define BRANCH_BYTES (sizeof(Branch) + 16 + 2 * sizeof(struct fl_map_slot))
/* One search for the heaviest identity frees up to this much, so that searches are rare and
 * short. */
#define DROPPED_BYTES_MAX (8 * 1024)
/* Below an identity, only the oldest children are weighed. Only IPv6 addresses can have more. */
#define WEIGHED_MAX 256

static void raise_to(uint64_t *value, uint64_t at_least)
{
    if (*value < at_least)
        *value = at_least;
}

/* --- Branches --- */

static Branch *branch_of(const struct fl_list *in_parent)
{
    return FL_CONTAINER_OF((struct fl_list *)in_parent, Branch, in_parent);
}

static struct fl_record_row *row_of(const struct fl_list *in_leaf)
{
    return FL_CONTAINER_OF((struct fl_list *)in_leaf, struct fl_record_row, in_leaf);
}

static uint32_t row_bytes(const struct fl_record_row *row)
{
    return (uint32_t)(sizeof *row + row->name_len + row->details_len + 8 + 15) & ~15u;
}

static void charge(Branch *branch, uint32_t added, uint32_t freed)
{
    for (; branch != NULL; branch = branch->parent)
        branch->bytes = branch->bytes + added - freed;
}

/* The hash has 64 secret bits, so it identifies a branch. */
static bool is_any(const void *, const void *)
{
    return true;
}

static Branch *find_child(const struct fl_record_tree *tree, const Branch *parent, uint64_t key)
{
    return fl_map_find(&tree->branches, fl_hash_mix64(parent->hash ^ key), is_any, NULL);
}

/* Needs one lookup, while a walk from the root would miss the CPU's caches at each level. */
static Branch *find_path(const struct fl_record_tree *tree, const struct fl_record_path *path)
{
    uint64_t hash = tree->root.hash;

    for (size_t i = 0; i < path->n; i++)
        hash = fl_hash_mix64(hash ^ path->keys[i]);
    return fl_map_find(&tree->branches, hash, is_any, NULL);
}

static bool is_leaf_key(uint64_t key)
{
    return key >= KEY_LEAF && key < KEY_LEAF + FL_RECORD_OUTCOMES;
}

/* A new branch may replace one that was removed, so it inherits what its parent is missing. */
static Branch *need_child(struct fl_record_tree *tree, Branch *parent, uint64_t key)
{
    Branch *child = find_child(tree, parent, key);

    if (child != NULL)
        return child;
    child = fl_xalloc(sizeof *child);
    *child = (Branch){.counts.missing_ms = parent->counts.missing_ms,
                      .key = key,
                      .hash = fl_hash_mix64(parent->hash ^ key),
                      .parent = parent,
                      .depth = (parent->depth + 1u) & 63,
                      .is_leaf = is_leaf_key(key),
                      .is_source = parent->is_source || key == KEY_SOURCES};
    fl_list_init(&child->items);
    fl_list_init(&child->in_parent);
    fl_list_append(&parent->items, &child->in_parent);
    fl_map_insert(&tree->branches, child->hash, child);
    parent->n_children++;
    charge(child, BRANCH_BYTES, 0);
    return child;
}

static Branch *need_path(struct fl_record_tree *tree, const struct fl_record_path *path)
{
    Branch *at = find_path(tree, path);

    if (at != NULL)
        return at;
    at = &tree->root;
    for (size_t i = 0; i < path->n; i++)
        at = need_child(tree, at, path->keys[i]);
    return at;
}

static Branch *ancestor_at(Branch *branch, unsigned depth)
{
    while (branch->depth > depth)
        branch = branch->parent;
    return branch;
}

/* Removes a child or a row from its list. Walks that have just visited it step back. */
static void unlink_item(struct fl_record_tree *tree, struct fl_list *item)
{
    FL_LIST_EACH(at, &tree->walks)
    {
        struct fl_record_walk *walk = FL_CONTAINER_OF(at, struct fl_record_walk, in_tree);

        if (walk->at != NULL && &walk->at->in_parent == item) {
            walk->at = walk->at->parent;
            walk->visited = item;
        }
        if (walk->at != NULL && walk->visited == item)
            walk->visited = walk->at->is_leaf ? item->next : item->prev;
    }
    fl_list_remove(item);
}

/* Removes an empty branch. Its parent remembers what it was missing. */
static void remove_branch(struct fl_record_tree *tree, Branch *branch)
{
    Branch *parent = branch->parent;

    raise_to(&parent->counts.missing_ms, branch->counts.missing_ms);
    if (branch->key == KEY_OTHER)
        raise_to(&parent->counts.unsorted_missing_ms, branch->counts.missing_ms);
    unlink_item(tree, &branch->in_parent);
    fl_map_remove(&tree->branches, branch->hash, branch);
    parent->n_children--;
    charge(parent, 0, BRANCH_BYTES);
    free(branch);
}

static void drop_oldest_row(struct fl_record_tree *tree, Branch *leaf)
{
    struct fl_record_row *row = row_of(leaf->items.next);

    raise_to(&leaf->counts.missing_ms, row->at_unix_ms);
    charge(leaf, 0, row_bytes(row));
    unlink_item(tree, &row->in_leaf);
    free(row);
}

void fl_record_tree_init(struct fl_record_tree *tree, size_t bytes_max, uint64_t seed)
{
    *tree = (struct fl_record_tree){.root.hash = seed, .bytes_max = bytes_max};
    fl_list_init(&tree->root.items);
    fl_list_init(&tree->walks);
    (void)need_child(tree, &tree->root, KEY_LOSSES);
    (void)need_child(tree, &tree->root, KEY_EVENTS);
}

static void free_items(Branch *branch)
{
    FL_LIST_EACH(at, &branch->items)
    {
        if (!branch->is_leaf)
            free_items(branch_of(at));
        free(branch->is_leaf ? (void *)row_of(at) : branch_of(at));
    }
}

void fl_record_tree_deinit(struct fl_record_tree *tree)
{
    free_items(&tree->root);
    fl_map_deinit(&tree->branches);
}

/* --- Making room --- */

/* Of equal children, it returns the oldest. */
static Branch *heaviest_child(const Branch *branch)
{
    Branch *heaviest = branch_of(branch->items.next);
    size_t n = 0;

    FL_LIST_EACH(at, &branch->items)
    {
        if (branch->depth >= IDENTITY && ++n > WEIGHED_MAX)
            break;
        if (branch_of(at)->bytes > heaviest->bytes)
            heaviest = branch_of(at);
    }
    return heaviest;
}

/* Drops about a sixteenth of the rows in the identity's heaviest leaf, and removes the branches
 * that are then empty. Returns false if that included the identity's own. */
static bool drop_rows(struct fl_record_tree *tree, Branch *identity)
{
    Branch *at = identity;
    uint32_t before;

    while (at->n_children != 0)
        at = heaviest_child(at);
    before = at->bytes;
    while (!fl_list_is_empty(&at->items) && before - at->bytes <= before / 16 &&
           before - at->bytes < DROPPED_BYTES_MAX)
        drop_oldest_row(tree, at);
    while (at->depth > HALF && fl_list_is_empty(&at->items)) {
        Branch *parent = at->parent;

        remove_branch(tree, at);
        at = parent;
    }
    return at->depth > HALF;
}

static void make_room(struct fl_record_tree *tree)
{
    while (tree->root.bytes > tree->bytes_max) {
        Branch *identity = heaviest_child(heaviest_child(&tree->root));
        uint32_t before = identity->bytes;

        while (drop_rows(tree, identity) && before - identity->bytes < before / 128 &&
               before - identity->bytes < DROPPED_BYTES_MAX) {
        }
    }
}

/* Makes room among the losses of the identity that `path` leads to, if it leads to losses. */
static void limit_losses(struct fl_record_tree *tree, const struct fl_record_path *path)
{
    Branch *identity;

    if (path->n < IDENTITY || path->keys[0] != KEY_LOSSES)
        return;
    identity = find_child(tree, find_child(tree, &tree->root, KEY_LOSSES), path->keys[1]);
    while (identity != NULL && identity->bytes > FL_RECORD_LOSS_BYTES_MAX &&
           drop_rows(tree, identity)) {
    }
}

bool fl_record_tree_expire(struct fl_record_tree *tree, Branch *branch, uint64_t before_unix_ms)
{
    while (branch->is_leaf && !fl_list_is_empty(&branch->items) &&
           row_of(branch->items.next)->at_unix_ms < before_unix_ms)
        drop_oldest_row(tree, branch);
    if (branch->depth <= HALF || !fl_list_is_empty(&branch->items) ||
        branch->counts.flood_ms >= before_unix_ms)
        return false;
    remove_branch(tree, branch);
    return true;
}

/* --- Paths --- */

/* FNV-1a. A collision only makes two texts share a branch. */
static uint64_t key_of(struct fl_str text)
{
    uint64_t key = 0xcbf29ce484222325u;

    for (size_t i = 0; i < text.len; i++)
        key = (key ^ (uint8_t)text.data[i]) * 0x100000001b3u;
    return key | KEY_TEXT;
}

/* Half as long in the file. */
static uint64_t short_key_of(struct fl_str text)
{
    return key_of(text) >> 32 | KEY_TEXT;
}

struct word {
    struct fl_str text; /* with its separator */
    bool is_id, has_separator;
};

static struct word take_word(struct fl_str *name)
{
    bool has_digit = false, is_hex = true;
    struct word word;
    size_t n = 0;

    for (; n < name->len; n++) {
        uint8_t c = (uint8_t)name->data[n], letter = (uint8_t)((c | 32) - 'a');
        bool is_digit = c >= '0' && c <= '9';

        if (!is_digit && letter >= 26 && c < 128)
            break;
        has_digit |= is_digit;
        is_hex &= letter < 6;
    }
    word = (struct word){.text = {name->data, n + (n < name->len)},
                         .is_id = has_digit || n >= (is_hex ? HEX_ID_LEN_MIN : ID_LEN_MIN),
                         .has_separator = n < name->len};
    *name = (struct fl_str){name->data + word.text.len, name->len - word.text.len};
    return word;
}

/* The last word of a prefix may be the start of any word, so it counts only with its separator. */
static void add_words(struct fl_record_path *path, struct fl_str name, bool is_prefix)
{
    for (size_t n = 0; name.len != 0 && n < NAME_WORDS_MAX; n++) {
        struct word word = take_word(&name);

        if (word.has_separator || !is_prefix)
            path->keys[path->n++] = word.is_id ? KEY_ID : short_key_of(word.text);
    }
}

void fl_record_put_pattern(struct fl_buf *out, struct fl_str name)
{
    while (name.len != 0) {
        struct word word = take_word(&name);
        size_t hidden = word.is_id ? word.text.len - word.has_separator : 0;

        fl_buf_put(out, "*", word.is_id);
        fl_buf_put(out, word.text.data + hidden, word.text.len - hidden);
    }
}

/* Each number of the address is a level, so that a busy network cannot push out a stranger. */
static void add_source(struct fl_record_path *path, const struct fl_loss_line *event)
{
    path->keys[0] = KEY_EVENTS; /* even for a loss, so that each source has one leaf */
    path->keys[path->n++] = KEY_SOURCES;
    path->keys[path->n++] = short_key_of(event->secret);
    for (struct fl_str rest = event->address; rest.len != 0 && path->n < FL_RECORD_DEPTH_MAX - 1;)
        path->keys[path->n++] = short_key_of(take_word(&rest).text);
    path->keys[path->n++] = KEY_LEAF;
}

struct fl_record_path fl_record_path_of(const Branch *branch)
{
    struct fl_record_path path = {.n = branch->depth};

    for (; branch->parent != NULL; branch = branch->parent)
        path.keys[branch->depth - 1] = branch->key;
    return path;
}

/* --- Adding --- */

/* Adds `n` events, and returns the higher of the counts for the latest hour and the one before. */
static uint64_t count_in_hour(struct fl_record_counts *counts, uint64_t at_unix_ms, uint32_t n)
{
    uint32_t hour = (uint32_t)(at_unix_ms / FL_RECORD_HOUR_MS);

    if (counts->hour != hour) {
        counts->in_last_hour = counts->hour + 1 == hour ? counts->in_hour : 0;
        counts->hour = hour;
        counts->in_hour = 0;
    }
    counts->in_hour += n;
    return counts->in_hour > counts->in_last_hour ? counts->in_hour : counts->in_last_hour;
}

static void count_in_total(struct fl_record_counts *counts, uint64_t at_unix_ms)
{
    counts->events++;
    if (counts->first_ms == 0 || at_unix_ms < counts->first_ms)
        counts->first_ms = at_unix_ms;
    raise_to(&counts->last_ms, at_unix_ms);
}

static bool is_noisy(Branch *identity, uint64_t at_unix_ms)
{
    return identity->parent->key == KEY_EVENTS &&
           count_in_hour(&identity->counts, at_unix_ms, 0) > FL_RECORD_NOISY_PER_HOUR;
}

/* Follows the path, but takes the branch "?" for a new word that has no room. */
static Branch *need_pattern(struct fl_record_tree *tree, const struct fl_record_path *path,
                            uint64_t at_unix_ms)
{
    Branch *at = need_child(tree, need_child(tree, &tree->root, path->keys[0]), path->keys[1]);
    size_t words_max = is_noisy(at, at_unix_ms) ? 0 : FL_RECORD_WORDS_MAX;

    for (size_t i = IDENTITY; i < path->n; i++) {
        Branch *known = find_child(tree, at, path->keys[i]);
        bool has_room = path->keys[i] < KEY_TEXT || at->n_children < words_max;

        at = known != NULL ? known : need_child(tree, at, has_room ? path->keys[i] : KEY_OTHER);
    }
    return at;
}

static bool is_flood(Branch *leaf, uint64_t at_unix_ms)
{
    uint64_t n = count_in_hour(&leaf->counts, at_unix_ms, 1);

    return n > FL_RECORD_FLOOD_PER_HOUR || (n > FL_RECORD_NOISY_FLOOD_PER_HOUR &&
                                            is_noisy(ancestor_at(leaf, IDENTITY), at_unix_ms));
}

static void count_for_pattern(Branch *leaf, const struct fl_loss_line *event,
                              struct fl_record_decision *decision)
{
    uint64_t at_ms = event->at_unix_ms;

    if (event->outcome == FL_RECORD_LOST || !is_flood(leaf, at_ms)) {
        (void)count_in_hour(&ancestor_at(leaf, IDENTITY)->counts, at_ms, 1);
        decision->keep[0] = leaf;
        return;
    }
    if (at_ms / FL_RECORD_HOUR_MS > leaf->counts.flood_ms / FL_RECORD_HOUR_MS)
        decision->save[0] = leaf;
    raise_to(&leaf->counts.flood_ms, at_ms);
    raise_to(&leaf->counts.missing_ms, at_ms);
}

static void count_for_source(Branch *leaf, uint64_t at_ms, struct fl_record_decision *decision)
{
    uint64_t last_ms = leaf->counts.last_ms;

    count_in_total(&leaf->counts, at_ms);
    if (leaf->counts.events <= FL_RECORD_SOURCE_ROWS ||
        at_ms / FL_RECORD_DAY_MS > last_ms / FL_RECORD_DAY_MS)
        decision->keep[1] = leaf;
    else if (at_ms / FL_RECORD_HOUR_MS > last_ms / FL_RECORD_HOUR_MS)
        decision->save[1] = leaf;
}

struct fl_record_decision fl_record_tree_count(struct fl_record_tree *tree,
                                               const struct fl_loss_line *event)
{
    bool is_loss = event->outcome == FL_RECORD_LOST;
    struct fl_record_path path = {2, {is_loss ? KEY_LOSSES : KEY_EVENTS, key_of(event->identity)}};
    struct fl_record_decision decision = {};
    Branch *leaf;

    limit_losses(tree, &path);
    make_room(tree);
    add_words(&path, event->name, false);
    path.keys[path.n++] = KEY_LEAF + event->outcome;
    leaf = find_path(tree, &path);
    count_for_pattern(leaf != NULL ? leaf : need_pattern(tree, &path, event->at_unix_ms), event,
                      &decision);
    if (event->address.len != 0) {
        path.n = IDENTITY;
        add_source(&path, event);
        count_for_source(need_path(tree, &path), event->at_unix_ms, &decision);
    }
    return decision;
}

static int compare_to_row(struct fl_loss_place place, const struct fl_list *in_leaf)
{
    const struct fl_record_row *row = row_of(in_leaf);

    return fl_loss_place_compare(place, (struct fl_loss_place){row->index, row->sub});
}

/* Rows are usually the newest of their leaf. In a rewritten file, they are the oldest. */
void fl_record_tree_keep(Branch *leaf, const struct fl_loss_line *event, struct fl_str details)
{
    struct fl_list *head = &leaf->items, *before = head->prev;
    struct fl_record_row *row;

    if (before != head && compare_to_row(event->place, before) < 0 &&
        compare_to_row(event->place, head->next) < 0)
        before = head;
    while (before != head && compare_to_row(event->place, before) < 0)
        before = before->prev;
    if (before != head && compare_to_row(event->place, before) == 0)
        return;
    row = fl_xalloc(sizeof *row + event->name.len + details.len);
    *row = (struct fl_record_row){.index = event->place.index,
                                  .at_unix_ms = event->at_unix_ms,
                                  .sub = (uint32_t)event->place.sub,
                                  .name_len = (uint16_t)event->name.len,
                                  .details_len = (uint16_t)details.len};
    memcpy(row->text, event->name.data, event->name.len);
    memcpy(row->text + event->name.len, details.data, details.len);
    fl_list_init(&row->in_leaf);
    fl_list_prepend(before, &row->in_leaf);
    charge(leaf, row_bytes(row), 0);
}

/* --- Loading --- */

Branch *fl_record_tree_restore(struct fl_record_tree *tree, const struct fl_record_path *path)
{
    if (path->n == 0 || (path->keys[0] != KEY_LOSSES && path->keys[0] != KEY_EVENTS))
        return NULL;
    for (size_t i = HALF; i < path->n; i++)
        if (is_leaf_key(path->keys[i]) && (i < IDENTITY || i != path->n - 1))
            return NULL;
    limit_losses(tree, path);
    make_room(tree);
    return need_path(tree, path);
}

/* Counts are saved only at the first event of each hour, so later events of that hour are lost. */
static void assume_whole_hour(struct fl_record_counts *counts, uint64_t at_unix_ms,
                              uint64_t now_unix_ms)
{
    uint64_t hour_end_ms = (at_unix_ms / FL_RECORD_HOUR_MS + 1) * FL_RECORD_HOUR_MS - 1;

    raise_to(&counts->flood_ms, hour_end_ms < now_unix_ms ? hour_end_ms : now_unix_ms);
}

void fl_record_tree_recount(Branch *leaf, uint64_t at_unix_ms, uint64_t now_unix_ms)
{
    if (leaf->is_source) {
        count_in_total(&leaf->counts, at_unix_ms);
        assume_whole_hour(&leaf->counts, at_unix_ms, now_unix_ms);
        return;
    }
    (void)count_in_hour(&leaf->counts, at_unix_ms, 1);
    (void)count_in_hour(&ancestor_at(leaf, IDENTITY)->counts, at_unix_ms, 1);
}

void fl_record_tree_merge(Branch *branch, const struct fl_record_counts *saved,
                          uint64_t now_unix_ms)
{
    struct fl_record_counts *counts = &branch->counts;

    if (saved->flood_ms != 0)
        assume_whole_hour(counts, saved->flood_ms, now_unix_ms);
    if (!branch->is_source)
        raise_to(&counts->missing_ms, counts->flood_ms);
    else if (saved->last_ms != 0)
        assume_whole_hour(counts, saved->last_ms, now_unix_ms);
    raise_to(&counts->missing_ms, saved->missing_ms);
    raise_to(&counts->unsorted_missing_ms, saved->unsorted_missing_ms);
    raise_to(&counts->events, saved->events);
    raise_to(&counts->last_ms, saved->last_ms);
    if (saved->first_ms != 0 && (counts->first_ms == 0 || saved->first_ms < counts->first_ms))
        counts->first_ms = saved->first_ms;
    if (saved->hour >= counts->hour) {
        counts->hour = saved->hour;
        counts->in_hour = saved->in_hour;
        counts->in_last_hour = saved->in_last_hour;
    }
}

void fl_record_tree_doubt(struct fl_record_tree *tree, uint64_t until_unix_ms)
{
    raise_to(&find_child(tree, &tree->root, KEY_EVENTS)->counts.unsorted_missing_ms, until_unix_ms);
}

/* --- Walks --- */

void fl_record_walk_init(struct fl_record_walk *walk, struct fl_record_tree *tree,
                         const struct fl_record_filter *filter)
{
    *walk = (struct fl_record_walk){
        .tree = tree,
        .at = &tree->root,
        .visited = &tree->root.items,
        .wanted = {2,
                   {filter->only_lost ? KEY_LOSSES : 0,
                    filter->identity.len != 0 ? key_of(filter->identity) : 0}},
        .is_prefix = filter->is_prefix,
        .only_sources = filter->only_sources};
    add_words(&walk->wanted, filter->name, filter->is_prefix);
    fl_list_init(&walk->in_tree);
    fl_list_append(&tree->walks, &walk->in_tree);
}

void fl_record_walk_deinit(struct fl_record_walk *walk)
{
    fl_list_remove(&walk->in_tree);
}

/* Returns the key that the walk wants among the children of `parent`, or 0 if it wants several. */
static uint64_t wanted_key(const struct fl_record_walk *walk, const Branch *parent)
{
    return parent->depth < walk->wanted.n ? walk->wanted.keys[parent->depth] : 0;
}

/* Whether the identity may ever have had an event with the wanted name. */
static bool may_know_name(const struct fl_record_walk *walk, const Branch *identity)
{
    uint64_t key = wanted_key(walk, identity);

    return key == 0 || identity->counts.missing_ms != 0 ||
           find_child(walk->tree, identity, key) != NULL ||
           find_child(walk->tree, identity, KEY_OTHER) != NULL;
}

static bool is_wanted(const struct fl_record_walk *walk, const Branch *child)
{
    uint64_t key = wanted_key(walk, child->parent);

    if (child->depth < FIRST_WORD)
        return key == 0 || key == child->key;
    if (child->is_source)
        return child->depth > FIRST_WORD || may_know_name(walk, child->parent);
    if (walk->only_sources)
        return false;
    if (key == 0)
        return walk->is_prefix || child->is_leaf;
    return child->key == key || (child->key == KEY_OTHER && key != KEY_ID);
}

/* Returns the newest missing event with this outcome that the branch itself answers for. That
 * includes the events of wanted children that do not exist, because they may have been removed. */
static uint64_t missing_at(const struct fl_record_walk *walk, const Branch *branch,
                           enum fl_record_outcome outcome)
{
    uint64_t key = wanted_key(walk, branch), missing_ms = branch->counts.unsorted_missing_ms;

    if (branch->is_leaf)
        return branch->key == KEY_LEAF + outcome ? branch->counts.missing_ms : 0;
    if (key == 0 && !walk->is_prefix && branch->depth >= IDENTITY) {
        key = KEY_LEAF + outcome;
        missing_ms = 0;
    }
    if (key == 0 || find_child(walk->tree, branch, key) == NULL)
        raise_to(&missing_ms, branch->counts.missing_ms);
    return missing_ms;
}

static void note_gaps(struct fl_record_walk *walk, Branch *branch)
{
    bool has_losses = ancestor_at(branch, HALF)->key == KEY_LOSSES;

    for (enum fl_record_outcome outcome = 0; outcome < FL_RECORD_OUTCOMES; outcome++)
        if (has_losses == (outcome == FL_RECORD_LOST))
            raise_to(&walk->missing_ms[fl_record_gap_of(outcome)],
                     missing_at(walk, branch, outcome));
    raise_to(&walk->missing_ms[FL_RECORD_GAP_FLOOD], branch->counts.flood_ms);
}

struct fl_record_step fl_record_walk_step(struct fl_record_walk *walk)
{
    Branch *at = walk->at;
    struct fl_list *next = at->is_leaf ? walk->visited->prev : walk->visited->next;

    if (next == &at->items) {
        if (at->parent != NULL && !at->is_source)
            note_gaps(walk, at);
        walk->at = at->parent;
        walk->visited = &at->in_parent;
        return (struct fl_record_step){.branch = at};
    }
    walk->visited = next;
    if (at->is_leaf)
        return (struct fl_record_step){at, row_of(next)};
    if (is_wanted(walk, branch_of(next))) {
        walk->at = branch_of(next);
        walk->visited = &walk->at->items;
    }
    return (struct fl_record_step){};
}

void fl_record_walk_skip_rows(struct fl_record_walk *walk)
{
    walk->visited = walk->at->items.next;
}
