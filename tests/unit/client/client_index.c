#include "../test.h"

#include "base/random.h"
#include "client/rules/index.h"

#define NODES 20000

static struct fl_index_node nodes[NODES];

TEST(each_key_is_found_from_its_addition_until_its_removal)
{
    static bool is_added[NODES];
    struct fl_index index = {0};
    struct fl_random random;

    fl_random_init(&random, 1);
    for (unsigned step = 0; step < 20 * NODES; step++) {
        uint64_t i = fl_random_between(&random, 0, NODES - 1);
        uint64_t key = i % 2 == 0 ? i << 40 : UINT64_MAX - i;

        assert_ptr_equal(fl_index_find(&index, key), is_added[i] ? &nodes[i] : NULL);
        fl_index_remove(&index, &nodes[i]);
        is_added[i] = !is_added[i];
        if (is_added[i])
            fl_index_add(&index, &nodes[i], key);
    }
}

TEST(a_removal_leaves_the_other_nodes_with_the_same_key)
{
    struct fl_index index = {0};

    for (unsigned i = 0; i <= 100; i++)
        fl_index_add(&index, &nodes[i], 7);
    for (unsigned i = 0; i < 100; i++)
        fl_index_remove(&index, &nodes[i]);
    assert_ptr_equal(fl_index_find(&index, 7), &nodes[100]);
}

TEST(twenty_thousand_consecutive_keys_need_eight_levels)
{
    static unsigned depths[NODES];
    struct fl_index index = {0};

    for (unsigned i = 0; i < NODES; i++)
        fl_index_add(&index, &nodes[i], 123456789 + i);
    for (unsigned i = 0; i < NODES; i++) { /* a child was added after its parent */
        assert_in_range(depths[i], 0, 7);
        for (unsigned side = 0; side < 2; side++)
            if (nodes[i].children[side] != NULL)
                depths[nodes[i].children[side] - nodes] = depths[i] + 1;
    }
}
