/* The tree that decides which events the record keeps in bounded memory, and that knows which ones
 * it is missing. It does no I/O. README.md has the rules, with a worked example. */
#ifndef FL_NODE_RECORD_TREE_H
#define FL_NODE_RECORD_TREE_H

#include "base/list.h"
#include "base/map.h"
#include "protocol/loss_line.h"

#define FL_RECORD_HOUR_MS UINT64_C(3600000)
#define FL_RECORD_DAY_MS  (24 * FL_RECORD_HOUR_MS)
/* Enough for the last run of a monthly job. */
#define FL_RECORD_KEPT_MS (35 * FL_RECORD_DAY_MS)
/* Enough for a week of the nightly jobs of 150 busy teams (tests/unit/node/record_week.c). */
#define FL_RECORD_BYTES_MAX ((size_t)64 << 20)
/* The most for one identity's losses, which are never a flood. A leak that has filled a node ends
 * in a mass of losses, whose rows must fit into the node's reserve. They cannot reuse the memory of
 * the ended holds, because that is freed in smaller pieces. */
#define FL_RECORD_LOSS_BYTES_MAX ((size_t)4 << 20)

/* A pattern with more events in this hour or the last is a flood. */
#define FL_RECORD_FLOOD_PER_HOUR 1000
/* An identity that adds more rows in an hour is noisy. It gets no new words, and has the lower
 * limit for floods. That bounds the writes for names that spread over thousands of patterns. */
#define FL_RECORD_NOISY_PER_HOUR       3000
#define FL_RECORD_NOISY_FLOOD_PER_HOUR 20
/* The number of different words at one place of a name. Later words share the branch "?". */
#define FL_RECORD_WORDS_MAX 64
/* The number of a new source's events that are kept, even in a flood. */
#define FL_RECORD_SOURCE_ROWS 3

struct fl_record_row {
    struct fl_list in_leaf;
    uint64_t index, at_unix_ms;
    uint32_t sub;
    uint16_t name_len, details_len;
    char text[]; /* The name, followed by details that the tree does not read. */
};

struct fl_record_branch {
    struct fl_record_counts counts;
    uint64_t key, hash; /* `hash` covers all keys from the root to here. */
    struct fl_record_branch *parent;
    struct fl_list in_parent;
    struct fl_list items; /* A leaf's rows, or another branch's children. The oldest is first. */
    uint32_t bytes;       /* The memory of this branch and of everything below it. */
    uint32_t n_children : 24, depth : 6, is_leaf : 1, is_source : 1;
};

struct fl_record_tree {
    struct fl_record_branch root;
    struct fl_map branches;
    struct fl_list walks;
    size_t bytes_max;
};

/* `seed` must be secret, so that nobody can choose names whose branches collide. */
void fl_record_tree_init(struct fl_record_tree *tree, size_t bytes_max, uint64_t seed);
void fl_record_tree_deinit(struct fl_record_tree *tree);

/* --- Adding --- */

/* What the caller must do about an event. The first element of each array is the leaf of the
 * event's pattern or NULL, and the second is the leaf of its source or NULL. */
struct fl_record_decision {
    struct fl_record_branch *keep[2]; /* Add the event's row to these leaves. */
    struct fl_record_branch *save[2]; /* Save the counts of these leaves. */
};

/* Makes room and counts the event. It reads the place-independent fields of `event`: the name,
 * identity, outcome, time, address and secret. The leaves are valid until the next call that
 * changes the tree, except fl_record_tree_keep(). */
struct fl_record_decision fl_record_tree_count(struct fl_record_tree *tree,
                                               const struct fl_loss_line *event);
/* Adds a row to a leaf, unless the leaf already has a row with the event's place. */
void fl_record_tree_keep(struct fl_record_branch *leaf, const struct fl_loss_line *event,
                         struct fl_str details);

/* --- Saving and loading --- */

struct fl_record_path fl_record_path_of(const struct fl_record_branch *branch);
/* Makes room, and returns the branch with this path, which is created if necessary. Returns NULL if
 * no branch can have the path. */
struct fl_record_branch *fl_record_tree_restore(struct fl_record_tree *tree,
                                                const struct fl_record_path *path);
/* Counts a saved event, so that a restart does not reset the limits. */
void fl_record_tree_recount(struct fl_record_branch *leaf, uint64_t at_unix_ms,
                            uint64_t now_unix_ms);
/* Merges saved counts into the branch's. A flood is saved once an hour, so it is assumed to have
 * lasted until the end of that hour, or until now. The same applies to a source. */
void fl_record_tree_merge(struct fl_record_branch *branch, const struct fl_record_counts *saved,
                          uint64_t now_unix_ms);
/* Notes that events up to this time may be missing under any name. It does not apply to losses. */
void fl_record_tree_doubt(struct fl_record_tree *tree, uint64_t until_unix_ms);
/* Drops a leaf's rows from before this time. Removes the branch if that leaves it empty and it has
 * counted nothing since, and then returns true. */
bool fl_record_tree_expire(struct fl_record_tree *tree, struct fl_record_branch *branch,
                           uint64_t before_unix_ms);

/* --- Reading --- */

struct fl_record_filter {
    struct fl_str name, identity; /* An empty identity matches all. */
    bool is_prefix, only_lost, only_sources;
};

/* A walk visits the branches that can have rows for a filter, each after its children or rows. It
 * visits a leaf's newest row first. The tree may change between two steps. */
struct fl_record_walk {
    /* The newest event that may match the filter and has no row, by enum fl_record_gap. These are
     * complete once the walk has ended. */
    uint64_t missing_ms[FL_RECORD_GAPS];

    struct fl_record_tree *tree;
    struct fl_list in_tree;
    struct fl_record_branch *at;  /* NULL after the last step */
    struct fl_list *visited;      /* The last visited item of `at`, or else its list's head. */
    struct fl_record_path wanted; /* The key at each depth. 0 matches all. */
    bool is_prefix, only_sources;
};

/* A step has visited a row of `branch`, or has finished `branch` if `row` is NULL. If both are
 * NULL, it has only moved. */
struct fl_record_step {
    struct fl_record_branch *branch;
    const struct fl_record_row *row;
};

/* The filter only selects branches, so the caller must still compare each row's name. */
void fl_record_walk_init(struct fl_record_walk *walk, struct fl_record_tree *tree,
                         const struct fl_record_filter *filter);
void fl_record_walk_deinit(struct fl_record_walk *walk);
/* Call this only while `walk->at` is not NULL. */
struct fl_record_step fl_record_walk_step(struct fl_record_walk *walk);
/* Skips the remaining rows of the leaf whose row was just visited. */
void fl_record_walk_skip_rows(struct fl_record_walk *walk);

/* Appends the name with "*" in place of each ID. */
void fl_record_put_pattern(struct fl_buf *out, struct fl_str name);

#endif
