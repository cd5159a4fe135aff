/* Finds an element by a number. The nodes are embedded in the elements, so adding one cannot fail.
 *
 * The low bits of a key select one of several digital search trees (Knuth, TAOCP 6.3), and each
 * further bit selects a child. A million consecutive keys need 13 levels. */
#ifndef FL_CLIENT_RULES_INDEX_H
#define FL_CLIENT_RULES_INDEX_H

#include <stdint.h>

#define FL_INDEX_TREES 256

struct fl_index_node {
    uint64_t key;
    struct fl_index_node *children[2];
};

/* All zeros: empty. */
struct fl_index {
    struct fl_index_node *roots[FL_INDEX_TREES];
};

/* Borrows the node until it is removed. */
void fl_index_add(struct fl_index *index, struct fl_index_node *node, uint64_t key);
/* Any node with this key, or NULL. */
struct fl_index_node *fl_index_find(const struct fl_index *index, uint64_t key);
/* No effect if the index does not have the node. */
void fl_index_remove(struct fl_index *index, struct fl_index_node *node);

#endif
