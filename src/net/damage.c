#include "net/damage.h"

#include <stdatomic.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/log.h"

#define LOG_EVERY_MS 1000

struct tally {
    atomic_ullong closed, next_line_ms;
};

static void log_damage(struct tally *tally, const char *who, const char *address, const char *why)
{
    unsigned long long closed = atomic_fetch_add(&tally->closed, 1) + 1;
    unsigned long long due_ms = atomic_load(&tally->next_line_ms), now_ms = fl_boot_ms();

    if (now_ms < due_ms ||
        !atomic_compare_exchange_strong(&tally->next_line_ms, &due_ms, now_ms + LOG_EVERY_MS))
        return;
    fl_warn("net",
            "damaged data on the connection with %s at %s (%s): closing it; %llu closed so far. "
            "Check the network between the two machines",
            who, address, why, closed);
}

void fl_damage_log_client(const char *address, const char *why)
{
    static struct tally tally;

    log_damage(&tally, "the client", address, why);
}

void fl_damage_log_peer(uint64_t node_id, const char *address, const char *why)
{
    static struct tally tally;
    char who[32] = "the peer";

    if (node_id != 0)
        snprintf(who, sizeof who, "node %llu", (unsigned long long)node_id);
    log_damage(&tally, who, address, why);
}
