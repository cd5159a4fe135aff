/* When memory is short, on a machine whose /proc and /sys are made up by the test. */
#include "../test.h"

#include <errno.h>
#include <malloc.h>
#include <stdio.h>
#include <string.h>

#include "raft/memory.h"

#define MIB       (1ull << 20)
#define POD       "/sys/fs/cgroup/pod"
#define CONTAINER POD "/container"

struct file {
    char path[64], text[256];
};

static struct file files[32];
static size_t n_files;
static unsigned spare_mib; /* freed, but kept by the allocator */

FILE *__real_fopen(const char *path, const char *mode);
FILE *__wrap_fopen(const char *path, const char *mode);
FILE *__wrap_fopen64(const char *path, const char *mode);
struct mallinfo2 __wrap_mallinfo2(void);

struct mallinfo2 __wrap_mallinfo2(void)
{
    return (struct mallinfo2){.fordblks = spare_mib * MIB};
}

FILE *__wrap_fopen(const char *path, const char *mode)
{
    if (strncmp(path, "/proc/", 6) != 0 && strncmp(path, "/sys/", 5) != 0)
        return __real_fopen(path, mode);
    for (size_t i = n_files; i-- > 0;) { /* the last version of the file */
        if (strcmp(files[i].path, path) == 0)
            return fmemopen(files[i].text, strlen(files[i].text), "r");
    }
    errno = ENOENT;
    return NULL;
}

FILE *__wrap_fopen64(const char *path, const char *mode)
{
    return __wrap_fopen(path, mode);
}

__attribute__((format(printf, 3, 4))) static void put(const char *folder, const char *name,
                                                      const char *format, ...)
{
    struct file *file = &files[n_files++];
    va_list args;

    assert_true(n_files < sizeof files / sizeof *files);
    snprintf(file->path, sizeof file->path, "%s/%s", folder, name);
    va_start(args, format);
    vsnprintf(file->text, sizeof file->text, format, args);
    va_end(args);
}

static void set_machine(unsigned free_mib, unsigned cache_mib)
{
    put("/proc", "meminfo", "MemTotal: 67108864 kB\nMemFree: %u kB\nMemAvailable: %u kB\n",
        free_mib * 1024, (free_mib + cache_mib) * 1024);
}

/* The node uses 400 MiB, so it needs 116 MiB more. The machine has plenty. */
static void start_in(const char *groups)
{
    n_files = spare_mib = 0;
    put("/proc/self", "status", "VmHWM:\t 921600 kB\nVmRSS:\t 409600 kB\n");
    put("/proc/self", "cgroup", "%s", groups);
    set_machine(30000, 0);
}

static void set_limit(const char *group, const char *name, unsigned mib)
{
    put(group, "memory.max", "max\n");
    put(group, "memory.high", "max\n");
    put(group, name, "%llu\n", mib * MIB);
}

static void set_use(const char *group, unsigned anonymous_mib, unsigned cache_mib)
{
    put(group, "memory.current", "%llu\n", (anonymous_mib + cache_mib) * MIB);
    put(group, "memory.stat", "anon %llu\nfile %llu\nshmem 0\nfile_mapped 4096\nfile_dirty 0\n",
        anonymous_mib * MIB, cache_mib * MIB);
}

/* A node's own log soon fills the rest of its container with cached pages. */
TEST(the_page_cache_of_a_container_counts_as_free)
{
    static const char *const limits[] = {"memory.max", "memory.high"};

    for (size_t i = 0; i < 2; i++) {
        start_in("0::/\n");
        set_limit("/sys/fs/cgroup", limits[i], 1000);
        set_use("/sys/fs/cgroup", 400, 600);
        assert_false(fl_memory_is_short());
        set_use("/sys/fs/cgroup", 950, 50);
        assert_true(fl_memory_is_short());
    }
}

TEST(the_page_cache_of_the_machine_counts_as_free)
{
    start_in("0::/\n");
    set_machine(10, 600);
    assert_false(fl_memory_is_short());
    set_machine(10, 50);
    assert_true(fl_memory_is_short());
}

TEST(the_reserve_is_a_quarter_of_the_process_and_16_mib)
{
    start_in("0::/pod/container\n");
    set_limit(CONTAINER, "memory.max", 400 + 116);
    set_use(CONTAINER, 400, 0);
    assert_false(fl_memory_is_short());
    set_use(CONTAINER, 401, 0);
    assert_true(fl_memory_is_short());
}

TEST(memory_that_the_allocator_keeps_counts_as_free)
{
    start_in("0::/\n");
    set_machine(50, 0);
    assert_true(fl_memory_is_short());
    spare_mib = 100;
    assert_false(fl_memory_is_short());
}

TEST(the_limit_of_a_parent_group_applies_to_all_that_it_contains)
{
    start_in("0::/pod/container\n");
    set_limit(CONTAINER, "memory.max", 1000);
    set_use(CONTAINER, 400, 0);
    set_limit(POD, "memory.max", 2000);
    set_use(POD, 1000, 1000);
    assert_false(fl_memory_is_short());
    set_use(POD, 1950, 50);
    assert_true(fl_memory_is_short());
}

TEST(a_group_above_its_limit_has_nothing_left)
{
    start_in("0::/pod\n");
    set_limit(POD, "memory.high", 1000);
    set_use(POD, 1001, 0);
    assert_true(fl_memory_is_short());
}

TEST(the_group_of_version_2_is_found_among_groups_of_version_1)
{
    start_in("10:cpu:/other\n1:name=systemd:/other\n0::/pod\n");
    set_limit(POD, "memory.max", 1000);
    set_use(POD, 400, 600);
    assert_false(fl_memory_is_short());
    set_use(POD, 950, 50);
    assert_true(fl_memory_is_short());
}

TEST(with_groups_of_version_1_the_machine_still_counts)
{
    start_in("4:memory:/pod\n1:name=systemd:/pod\n");
    assert_false(fl_memory_is_short());
    set_machine(50, 0);
    assert_true(fl_memory_is_short());
}

TEST(memory_is_not_short_without_proc)
{
    n_files = 0;
    assert_false(fl_memory_is_short());
}
