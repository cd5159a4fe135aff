/* Nodes that append the same entries prepare their next segment after different ones. */
#include "../test.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "raft/engine.h"
#include "store/disk.h"
#include "store/store.h"

#define NODES       5
#define MIB         (1 << 20)
#define ENTRY_BYTES 50000
#define ENTRIES     1400 /* more than the largest segment */

/* Since the last append began. */
static size_t zero_bytes;
static unsigned n_allocations;

/* Keeps only the start of each file, since nothing reads the entries. */
static long count_zeros(struct fl_disk *disk, int file, const void *data, size_t size,
                        uint64_t offset)
{
    static const char zeros[4096];

    if (size >= sizeof zeros && memcmp(data, zeros, sizeof zeros) == 0)
        zero_bytes += size;
    return offset < ENTRY_BYTES ? fl_disk_real()->write(disk, file, data, size, offset)
                                : (long)size;
}

static int count_allocation(struct fl_disk *disk, int file, uint64_t size)
{
    n_allocations++;
    return fl_disk_real()->allocate(disk, file, size);
}

static int skip_sync(struct fl_disk *disk, int file)
{
    (void)disk, (void)file;
    return 0;
}

static struct fl_store *open_store(const char *root, unsigned node_id, unsigned segment_mib)
{
    static struct fl_disk disk;
    char directory[96];
    const struct fl_store_config config = {
        .directory = directory,
        .identity = {.cluster_id = "a test cluster", .group_id = 2, .node_id = node_id},
        .segment_bytes = (uint64_t)segment_mib * MIB,
        .reserve_bytes = MIB,
        .disk = &disk,
        .synchronous = true};
    struct fl_store_recovered found;
    struct fl_store_fault fault;
    struct fl_store *store;

    disk = *fl_disk_real();
    disk.block_bytes = 0;
    disk.write = count_zeros;
    disk.allocate = count_allocation;
    disk.sync = skip_sync;
    snprintf(directory, sizeof directory, "%s/%u", root, node_id);
    assert_int_equal(fl_store_open(&config, &found, &store, &fault), 0);
    fl_store_recovered_deinit(&found);
    n_allocations = 0;
    fl_store_run(store);
    assert_int_equal(n_allocations, 1); /* so a start finds a full disk */
    return store;
}

static void append(struct fl_store *store, uint64_t index)
{
    static char text[ENTRY_BYTES];
    struct fl_append *job = fl_xcalloc(1, sizeof *job);

    memset(text, 'x', sizeof text);
    job->index = index;
    job->n = 1;
    job->entries = fl_xcalloc(1, sizeof(struct fl_entry *));
    job->entries[0] = fl_entry_new(FL_ENTRY_COMMAND, 1, text, sizeof text);
    zero_bytes = n_allocations = 0;
    fl_store_append(store, job);
    fl_store_run(store);
    assert_ptr_equal(fl_store_complete(store), job);
    fl_append_free(job);
}

static void expect_turns(unsigned segment_mib)
{
    char root[] = "/tmp/fl-store-XXXXXX", command[64];
    unsigned busy_nodes[ENTRIES + 1] = {0};

    assert_non_null(mkdtemp(root));
    for (unsigned node_id = 1; node_id <= NODES; node_id++) {
        struct fl_store *store = open_store(root, node_id, segment_mib);
        unsigned n_steps = 0;

        for (unsigned index = 1; index <= ENTRIES; index++) {
            append(store, index);
            assert_in_range(zero_bytes, 0, MIB); /* so the segment was ready in time */
            n_steps += zero_bytes != 0;
            busy_nodes[index] += zero_bytes != 0 || n_allocations != 0;
        }
        assert_true(n_steps >= ENTRIES * ENTRY_BYTES / MIB - 1);
        fl_store_close(store);
    }
    snprintf(command, sizeof command, "rm -r %s", root);
    assert_int_equal(system(command), 0);
    for (unsigned index = 1; index <= ENTRIES; index++)
        assert_in_range(busy_nodes[index], 0, 1);
}

TEST(no_two_nodes_zero_or_allocate_at_the_same_entry)
{
    expect_turns(16);
}

TEST(the_turns_also_hold_for_the_segments_of_a_larger_reserve)
{
    expect_turns(64);
}
