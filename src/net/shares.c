#include "net/shares.h"

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/hash.h"
#include "base/log.h"

/* The memory is measured at this interval, and whenever the connections have grown by this much. In
 * between, their own counts stand in for a measurement. */
#define MEASURE_EVERY_MS    500
#define MEASURE_EVERY_BYTES (4 * 1024 * 1024)
#define LOG_INTERVAL_MS     10000
/* A team with less than this part of the descriptors is never refused. */
#define SPARE_PART 8

void fl_shares_init(struct fl_shares *shares, struct fl_room (*measure_memory)(uint64_t enough))
{
    *shares = (struct fl_shares){
        .measure_memory = measure_memory, .descriptors = INT32_MAX, .memory = measure_memory(0)};
    fl_list_init(&shares->teams);
}

static struct fl_team_share *team_at(struct fl_list *link)
{
    return FL_CONTAINER_OF(link, struct fl_team_share, in_shares);
}

static struct fl_share_entry *newest_of(const struct fl_list *link)
{
    return FL_CONTAINER_OF(link->prev, struct fl_share_entry, of_team);
}

void fl_shares_deinit(struct fl_shares *shares)
{
    for (struct fl_list *link; (link = fl_list_first(&shares->teams)) != NULL;)
        fl_shares_leave(shares, newest_of(&team_at(link)->entries));
    fl_map_deinit(&shares->by_identity);
}

/* --- What is left --- */

static int64_t free_descriptors(const struct fl_shares *shares)
{
    return shares->descriptors - shares->n_other_fds - (int64_t)shares->n;
}

/* Even in a full process, a small team gets in by displacing a connection of the largest one. So it
 * must also get its sessions. */
static struct fl_room descriptor_room(const struct fl_shares *shares)
{
    return (struct fl_room){free_descriptors(shares), shares->descriptors / SPARE_PART};
}

static struct fl_room memory_room(const struct fl_shares *shares)
{
    struct fl_room room = shares->memory;

    room.free -= (int64_t)shares->bytes - (int64_t)shares->measured_bytes;
    return room;
}

static unsigned shortages_of(const struct fl_shares *shares, size_t n, size_t bytes)
{
    bool lacks_memory =
        bytes >= FL_SHARES_LITTLE_BYTES && fl_share_is_used_up(bytes, memory_room(shares));

    return (fl_share_is_used_up(n, descriptor_room(shares)) ? FL_SHORT_OF_DESCRIPTORS : 0u) |
           (lacks_memory ? FL_SHORT_OF_MEMORY : 0u);
}

static void measure(struct fl_shares *shares)
{
    shares->memory = shares->measure_memory(shares->bytes / 8 + 2 * MEASURE_EVERY_BYTES);
    shares->measured_bytes = shares->bytes;
}

/* --- Teams --- */

/* Only the holders of secrets and certificates choose the keys, so the hash needs no secret. */
static uint64_t hash_of(struct fl_str identity)
{
    return fl_hash_siphash((struct fl_hash_key){0}, identity.data, identity.len);
}

static bool has_identity(const void *value, const void *key)
{
    return fl_str_equal(((const struct fl_team_share *)value)->identity,
                        *(const struct fl_str *)key);
}

static struct fl_team_share *find_team(const struct fl_shares *shares, struct fl_str identity)
{
    return fl_map_find(&shares->by_identity, hash_of(identity), has_identity, &identity);
}

static struct fl_team_share *team_new(struct fl_shares *shares, struct fl_str identity)
{
    struct fl_team_share *team = fl_xcalloc(1, sizeof *team + identity.len);

    team->identity = (struct fl_str){memcpy(team + 1, identity.data, identity.len), identity.len};
    fl_list_init(&team->entries);
    fl_list_init(&team->idle);
    fl_list_append(&shares->teams, &team->in_shares);
    fl_map_insert(&shares->by_identity, hash_of(identity), team);
    return team;
}

unsigned fl_shares_shortages(const struct fl_shares *shares, struct fl_str identity)
{
    const struct fl_team_share *team;

    if (shortages_of(shares, shares->n, shares->bytes) == 0) /* the usual case needs no search */
        return 0;
    team = find_team(shares, identity);
    return team != NULL ? shortages_of(shares, team->n, team->bytes) : 0;
}

unsigned fl_shares_shown_shortages(const struct fl_shares *shares, const struct fl_team_share *team)
{
    return shortages_of(shares, team->n + team->n / 4, team->bytes + team->bytes / 4);
}

void fl_shares_leave(struct fl_shares *shares, struct fl_share_entry *entry)
{
    struct fl_team_share *team = entry->team;

    if (team == NULL)
        return;
    fl_shares_update(shares, entry, 0, true, 0);
    fl_list_remove(&entry->of_team);
    entry->team = NULL;
    shares->n--;
    if (--team->n != 0)
        return;
    fl_list_remove(&team->in_shares);
    fl_map_remove(&shares->by_identity, hash_of(team->identity), team);
    free(team);
}

void fl_shares_update(struct fl_shares *shares, struct fl_share_entry *entry, size_t bytes,
                      bool is_busy, uint64_t now_ms)
{
    entry->team->bytes += bytes - entry->bytes;
    shares->bytes += bytes - entry->bytes;
    entry->bytes = bytes;
    entry->idle_since_ms = now_ms;
    fl_list_remove(&entry->in_idle);
    if (!is_busy)
        fl_list_append(&entry->team->idle, &entry->in_idle);
}

/* --- Making room --- */

static void log_shortage(struct fl_shares *shares, const struct fl_team_share *team,
                         unsigned shortages, uint64_t now_ms)
{
    char shown[128];

    if (now_ms < shares->log_at_ms)
        return;
    shares->log_at_ms = now_ms + LOG_INTERVAL_MS;
    fl_warn("net",
            "a team has used up its share of %s: \"%s\" has %zu connections, which use %zu MiB. "
            "Closing its idle connections, and refusing its new sessions if that is not enough",
            (shortages & FL_SHORT_OF_DESCRIPTORS) != 0 ? "the file descriptors" : "the memory",
            fl_str_escape(team->identity, shown, sizeof shown), team->n, team->bytes >> 20);
}

static struct fl_share_entry *longest_idle(const struct fl_team_share *team)
{
    struct fl_list *link = fl_list_first(&team->idle);

    return link != NULL ? FL_CONTAINER_OF(link, struct fl_share_entry, in_idle) : nullptr;
}

/* This frees the team if it closes the team's last connection. */
static void close_idle(struct fl_shares *shares, struct fl_team_share *team, uint64_t now_ms)
{
    for (unsigned shortages; (shortages = shortages_of(shares, team->n, team->bytes)) != 0;) {
        struct fl_share_entry *entry = longest_idle(team);
        bool is_last = team->n == 1;

        log_shortage(shares, team, shortages, now_ms);
        if (entry == NULL || now_ms < entry->idle_since_ms + FL_SHARES_IDLE_MS)
            return;
        fl_list_remove(&entry->in_idle);
        if (!entry->close(entry, false))
            continue; /* a call has arrived in this turn of the loop */
        fl_shares_leave(shares, entry);
        if (is_last)
            return;
    }
}

static struct fl_team_share *find_largest(const struct fl_shares *shares, bool by_bytes)
{
    struct fl_team_share *largest = team_at(shares->teams.next);

    FL_LIST_EACH(link, &shares->teams)
    {
        struct fl_team_share *team = team_at(link);

        if (by_bytes ? team->bytes > largest->bytes : team->n > largest->n)
            largest = team;
    }
    return largest;
}

/* The largest team goes first, because the room that it frees may be enough for the others. */
static void close_all_idle(struct fl_shares *shares, uint64_t now_ms)
{
    unsigned shortages = shortages_of(shares, shares->n, shares->bytes);

    if (shortages == 0 || shares->n == 0)
        return;
    close_idle(shares, find_largest(shares, shortages == FL_SHORT_OF_MEMORY), now_ms);
    FL_LIST_EACH(link, &shares->teams)
    {
        close_idle(shares, team_at(link), now_ms);
    }
}

/* Returns the team that gives up a descriptor when none is free. If all teams are small, the
 * process is simply too small, and must not cut off a session to let another one in. */
static struct fl_team_share *find_spare_descriptor(const struct fl_shares *shares)
{
    struct fl_team_share *team = shares->n != 0 ? find_largest(shares, false) : nullptr;

    if (team == NULL || team->n == 1)
        return nullptr;
    return longest_idle(team) != NULL || (int64_t)team->n >= descriptor_room(shares).spare
               ? team
               : nullptr;
}

/* Returns the team that must make room for a new connection, or NULL if there is room. */
static struct fl_team_share *find_displaced(const struct fl_shares *shares)
{
    struct fl_room memory = memory_room(shares);
    struct fl_team_share *team;

    if (free_descriptors(shares) < 0)
        return find_spare_descriptor(shares);
    if (memory.free + memory.spare / 2 > 0) /* the other half is for the locks of small teams */
        return nullptr;
    team = find_largest(shares, true);
    return (int64_t)team->bytes >= memory.spare ? team : nullptr; /* or it is not the cause */
}

/* Returns the newest connection that has had time to resume, so that those from before the shortage
 * stay. If all are new, it returns the oldest, so that each gets as long a turn as possible. */
static struct fl_share_entry *find_replaceable(const struct fl_team_share *team, bool only_unused,
                                               uint64_t now_ms)
{
    struct fl_share_entry *found = nullptr;

    for (const struct fl_list *link = &team->entries; link->prev != &team->entries;
         link = link->prev) {
        if (only_unused && (!newest_of(link)->is_unused || newest_of(link)->keeps_session))
            continue;
        found = newest_of(link);
        if (now_ms >= found->joined_ms + FL_SHARES_NEW_MS)
            break;
    }
    return found;
}

/* Never returns the newcomer: that is the last of at least two, and neither idle nor unused yet. */
static struct fl_share_entry *choose_displaced(const struct fl_shares *shares,
                                               const struct fl_team_share *team, uint64_t now_ms)
{
    bool is_small =
        free_descriptors(shares) < 0 && (int64_t)team->n < descriptor_room(shares).spare;
    struct fl_share_entry *entry = longest_idle(team);

    if (entry != NULL && (is_small || now_ms >= entry->idle_since_ms + FL_SHARES_IDLE_MS))
        return entry;
    entry = find_replaceable(team, true, now_ms);
    return entry != NULL ? entry : find_replaceable(team, false, now_ms);
}

/* A session on the closed connection does not end, and its client resumes it. */
static void displace(struct fl_shares *shares, struct fl_team_share *team, uint64_t now_ms)
{
    struct fl_share_entry *entry;

    if (team->n == 1)
        return;
    entry = choose_displaced(shares, team, now_ms);
    if (entry->keeps_session && longest_idle(team) != NULL)
        entry = longest_idle(team);
    (void)entry->close(entry, true);
    fl_shares_leave(shares, entry);
}

void fl_shares_join(struct fl_shares *shares, struct fl_share_entry *entry, struct fl_str identity,
                    uint64_t now_ms)
{
    bool is_new = entry->team == NULL;
    struct fl_team_share *team;

    fl_shares_leave(shares, entry);
    team = find_team(shares, identity);
    entry->team = team != NULL ? team : team_new(shares, identity);
    fl_list_append(&entry->team->entries, &entry->of_team);
    fl_list_init(&entry->in_idle);
    entry->joined_ms = now_ms;
    entry->team->n++;
    shares->n++;
    if (shares->bytes >= shares->measured_bytes + MEASURE_EVERY_BYTES)
        measure(shares);
    close_all_idle(shares, now_ms);
    if (is_new && (team = find_displaced(shares)) != NULL)
        displace(shares, team, now_ms);
}

/* The kernel assigns the lowest free descriptor, so all below `fd` are in use. A descriptor that
 * fills a gap gives too low a count, so the count falls by at most one per measurement. */
bool fl_shares_accepted(struct fl_shares *shares, int fd, uint64_t limit, uint64_t reserve)
{
    int64_t n_others = fd - (int64_t)shares->n_sockets++;

    if (n_others > (int64_t)reserve) /* a flood on the peer port, which its own budget ends */
        n_others = (int64_t)reserve;
    if (n_others > shares->n_other_fds)
        shares->n_other_fds = n_others;
    else if (n_others < shares->n_other_fds && shares->n_other_fds != 0 && shares->may_lower_count)
        shares->n_other_fds--;
    shares->may_lower_count = false;
    shares->descriptors = limit < INT32_MAX ? (int64_t)(limit - reserve) : INT32_MAX;
    return free_descriptors(shares) <= (int64_t)reserve / 4 &&
           find_spare_descriptor(shares) != NULL;
}

void fl_shares_socket_closed(struct fl_shares *shares)
{
    shares->n_sockets--;
}

void fl_shares_tick(struct fl_shares *shares, uint64_t now_ms)
{
    if (now_ms >= shares->measure_at_ms) {
        shares->measure_at_ms = now_ms + MEASURE_EVERY_MS;
        shares->may_lower_count = true;
        if (shares->bytes >= FL_SHARES_LITTLE_BYTES)
            measure(shares);
    }
    close_all_idle(shares, now_ms);
}
