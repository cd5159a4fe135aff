#include "raft/memory.h"

#include <inttypes.h>
#include <malloc.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>

#include "base/log.h"

/* Keep free: this part of what the process uses, plus a fixed amount. */
#define RESERVE_PART  4
#define RESERVE_BYTES (UINT64_C(16) << 20)
/* Counts as free if the system does not say. */
#define UNKNOWN_BYTES (UINT64_C(1) << 50)

/* The plan in docs/operations/cluster.md, with the reserve. The log in memory reaches 2.4 times
 * `snapshot_bytes`. The rest is for the history, the changes for watches, and the program. */
#define PLANNED_LOGS 3
#define PLANNED_MIB  192

/* The number after `key` at the start of a line; UINT64_MAX: not found. */
static uint64_t number_in(const char *path, const char *key)
{
    FILE *file = fopen(path, "re");
    uint64_t number = UINT64_MAX;
    char line[256];

    if (file == NULL)
        return UINT64_MAX;
    while (fgets(line, sizeof line, file) != NULL) {
        if (strncmp(line, key, strlen(key)) == 0 &&
            sscanf(line + strlen(key), "%" SCNu64, &number) == 1)
            break;
    }
    fclose(file);
    return number;
}

static uint64_t kib_in(const char *path, const char *key)
{
    uint64_t kib = number_in(path, key);

    return kib > UINT64_MAX / 1024 ? UINT64_MAX : kib * 1024;
}

static uint64_t least(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint64_t left_below(uint64_t limit, uint64_t used)
{
    if (limit == UINT64_MAX || used == UINT64_MAX)
        return UINT64_MAX;
    return limit > used ? limit - used : 0;
}

static uint64_t rlimit_of(uint8_t resource)
{
    struct rlimit limit;

    if (getrlimit(resource, &limit) < 0 || limit.rlim_cur == RLIM_INFINITY)
        return UINT64_MAX;
    return limit.rlim_cur;
}

static uint64_t left_of_rlimit(uint8_t resource, const char *key)
{
    uint64_t limit = rlimit_of(resource);

    return limit == UINT64_MAX ? limit : left_below(limit, kib_in("/proc/self/status", key));
}

/* Above memory.high, the kernel stalls the process. */
static uint64_t limit_of_group(const char *group)
{
    char max[544], high[544];

    snprintf(max, sizeof max, "%s/memory.max", group);
    snprintf(high, sizeof high, "%s/memory.high", group);
    return least(number_in(max, ""), number_in(high, ""));
}

/* Does not count the page cache, which the kernel can free. */
static uint64_t left_of_group(const char *group)
{
    char path[544];
    uint64_t limit = limit_of_group(group), used, files;

    snprintf(path, sizeof path, "%s/memory.current", group);
    used = number_in(path, "");
    snprintf(path, sizeof path, "%s/memory.stat", group);
    files = number_in(path, "file ");
    return left_below(limit, files <= used ? used - files : used);
}

/* The limits of all parent groups apply, too. */
static uint64_t least_of_groups(uint64_t (*bytes_of)(const char *group))
{
    static const char root[] = "/sys/fs/cgroup";
    char group[512] = "", path[400] = "";
    FILE *file = fopen("/proc/self/cgroup", "re");
    uint64_t bytes = UINT64_MAX;

    if (file == NULL)
        return UINT64_MAX;
    while (path[0] == '\0' && fgets(group, sizeof group, file) != NULL)
        (void)!sscanf(group, "0::%399s", path);
    fclose(file);
    snprintf(group, sizeof group, "%s%s", root, strcmp(path, "/") == 0 ? "" : path);
    while (strlen(group) >= strlen(root)) {
        bytes = least(bytes, bytes_of(group));
        *strrchr(group, '/') = '\0';
    }
    return bytes;
}

static uint64_t reusable_bytes(void)
{
#if defined(HAVE_MALLINFO2) || (defined(__GLIBC__) && __GLIBC_MINOR__ >= 33)
    return mallinfo2().fordblks;
#elif defined(__GLIBC__)
    return (unsigned)mallinfo().fordblks;
#else
    return 0; /* musl does not say; it returns most freed memory to the kernel */
#endif
}

/* The reserve is `part` of what the process uses, or 0, plus RESERVE_BYTES. */
static struct fl_room room_with_reserve(unsigned part, uint64_t enough)
{
    uint64_t used = kib_in("/proc/self/status", "VmRSS:");
    uint64_t reserve = (part != 0 ? used / part : 0) + RESERVE_BYTES;
    uint64_t left = least(kib_in("/proc/meminfo", "MemAvailable:"), least_of_groups(left_of_group));

    left = least(left, left_of_rlimit(RLIMIT_DATA, "VmData:"));
    left = least(left, left_of_rlimit(RLIMIT_AS, "VmSize:"));
    if (used == UINT64_MAX || left > UNKNOWN_BYTES)
        return (struct fl_room){.free = UNKNOWN_BYTES};
    /* The allocator can reuse freed memory. Computing that is slow, so it is done only when memory
     * looks short. */
    if (left < reserve + enough)
        left += reusable_bytes();
    return (struct fl_room){(int64_t)left - (int64_t)reserve, (int64_t)reserve / 2};
}

struct fl_room fl_memory_room_of_node(uint64_t enough)
{
    return room_with_reserve(RESERVE_PART, enough);
}

struct fl_room fl_memory_room_of_gateway(uint64_t enough)
{
    return room_with_reserve(0, enough);
}

bool fl_memory_is_short(void)
{
    return fl_memory_room_of_node(0).free < 0;
}

static void warn_if_below(uint64_t planned_mib, uint64_t limit, const char *source)
{
    if (limit != UINT64_MAX && limit >> 20 < planned_mib)
        fl_warn("member",
                "%s limits this node to %" PRIu64 " MiB of memory, but it needs %" PRIu64
                " MiB under load, plus memory for held locks. It may refuse new locks: give it "
                "more memory",
                source, limit >> 20, planned_mib);
}

void fl_memory_warn_of_low_limits(uint64_t snapshot_bytes)
{
    uint64_t planned_mib = PLANNED_LOGS * (snapshot_bytes >> 20) + PLANNED_MIB;

    warn_if_below(planned_mib, kib_in("/proc/meminfo", "MemTotal:"), "the machine");
    warn_if_below(planned_mib, least_of_groups(limit_of_group),
                  "the cgroup (a container's limit, MemoryMax or MemoryHigh)");
    warn_if_below(planned_mib, rlimit_of(RLIMIT_DATA), "`ulimit -d` (LimitDATA)");
    warn_if_below(planned_mib, rlimit_of(RLIMIT_AS), "`ulimit -v` (LimitAS)");
}
