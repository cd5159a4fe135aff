/* Counts usage: of the live sessions of each client, and of the names under each prefix. Every
 * replica counts holds and waits when they are added or removed, so a new leader has the figures.
 * No outcome depends on them, and snapshots do not contain them. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/prefix_search.h"
#include "core/internal.h"

/* --- Clients --- */

struct fl_user fl_user_of(struct fl_str identity, struct fl_str client_name)
{
    return identity.len != 0 ? (struct fl_user){identity, true}
                             : (struct fl_user){client_name, false};
}

static uint64_t hash_of_client(const struct fl_machine *m, const struct fl_user *client)
{
    return fl_hash_siphash(m->hash_key, client->name.data, client->name.len) ^ client->is_proven;
}

static bool is_client(const void *value, const void *key)
{
    const struct client_usage *client_usage = value;
    const struct fl_user *client = key;

    return client_usage->is_proven == client->is_proven &&
           fl_str_equal((struct fl_str){client_usage->name, client_usage->name_len}, client->name);
}

static struct client_usage *account_of(const struct fl_machine *m, const struct fl_user *client)
{
    return fl_map_find(&m->client_usages, hash_of_client(m, client), is_client, client);
}

struct client_usage *fl_usage_ref(struct fl_machine *m, struct fl_user client)
{
    struct client_usage *client_usage = account_of(m, &client);

    if (client_usage == NULL) {
        client_usage = fl_xcalloc(1, sizeof *client_usage + client.name.len);
        client_usage->is_proven = client.is_proven;
        client_usage->name_len = (uint8_t)client.name.len;
        if (client.name.len != 0)
            memcpy(client_usage->name, client.name.data, client.name.len);
        fl_map_insert(&m->client_usages, hash_of_client(m, &client), client_usage);
        m->other_memory += sizeof *client_usage + client.name.len + 16;
    }
    client_usage->n_users++;
    return client_usage;
}

void fl_usage_unref(struct fl_machine *m, struct client_usage *client_usage)
{
    struct fl_user client = {{client_usage->name, client_usage->name_len}, client_usage->is_proven};

    if (--client_usage->n_users > 0)
        return;
    FL_REQUIRE(client_usage->usage.holds == 0 && client_usage->usage.waits == 0);
    m->other_memory -= sizeof *client_usage + client_usage->name_len + 16;
    fl_map_remove(&m->client_usages, hash_of_client(m, &client), client_usage);
    free(client_usage);
}

void fl_usage_began(struct fl_machine *m, struct session *session)
{
    session->client_usage =
        fl_usage_ref(m, fl_user_of(fl_session_owner(session), fl_session_client(session)));
    session->client_usage->usage.sessions += !session->is_lease;
    session->client_usage->n_leases += session->is_lease;
    fl_usage_charge(session, session->client_len + session->owner_len);
}

void fl_usage_ended(struct fl_machine *m, struct session *session)
{
    struct client_usage *client_usage = session->client_usage;

    session->client_usage = NULL;
    client_usage->usage.holds -= session->n_holds + session->n_promised;
    client_usage->usage.waits -= session->n_waits;
    client_usage->charged_bytes -= session->charged_bytes;
    client_usage->usage.sessions -= !session->is_lease;
    client_usage->n_leases -= session->is_lease;
    fl_usage_unref(m, client_usage);
}

void fl_machine_client_usage(const struct fl_machine *m, struct fl_user client,
                             struct fl_usage *ret_usage)
{
    const struct client_usage *client_usage = account_of(m, &client);

    *ret_usage = client_usage != NULL ? client_usage->usage : (struct fl_usage){0};
}

uint32_t fl_machine_client_lease_ids(const struct fl_machine *m, struct fl_user client)
{
    const struct client_usage *client_usage = account_of(m, &client);

    return client_usage != NULL ? client_usage->n_leases : 0;
}

/* A record's part of the indexes, and the allocator's overhead. */
#define OVERHEAD_BYTES 48

uint64_t fl_machine_client_memory(const struct fl_machine *m, struct fl_user client)
{
    const struct client_usage *of = account_of(m, &client);

    if (of == NULL)
        return 0;
    return of->charged_bytes +
           of->n_users * (sizeof(struct session) + sizeof(struct due) + 2 * OVERHEAD_BYTES) +
           of->usage.holds * (sizeof(struct claim) + sizeof(struct lock) + OVERHEAD_BYTES) +
           of->usage.waits * (sizeof(struct claim) + sizeof(struct due) + OVERHEAD_BYTES);
}

/* --- Prefixes --- */

/* While existing names are being counted, names after the last counted one are not included yet. */
static bool is_counted(const struct fl_machine *m, struct fl_str name)
{
    return !m->prefixes.is_counting ||
           fl_str_compare(name, (struct fl_str){m->prefixes.counted, m->prefixes.counted_len}) <= 0;
}

static struct fl_str counted_prefix_at(const void *table, unsigned row)
{
    const struct prefix_usage *list = table;

    return (struct fl_str){list[row].prefix, list[row].prefix_len};
}

static void count_in_prefixes(struct fl_machine *m, struct fl_str name, int64_t holds,
                              int64_t waits)
{
    struct fl_prefix_search search = {name, m->prefixes.list, m->prefixes.n, counted_prefix_at};

    for (unsigned i; fl_prefix_search_next(&search, &i);) {
        struct prefix_usage *counted = &m->prefixes.list[i];

        counted->usage.holds += (uint64_t)holds;
        counted->usage.waits += (uint64_t)waits;
    }
}

void fl_usage__count_name(struct fl_machine *m, fl_handle lock, bool is_wait, int by)
{
    struct fl_str name = fl_name_of(m, fl_lock_at(m, lock));

    if (is_counted(m, name))
        count_in_prefixes(m, name, is_wait ? 0 : by, is_wait ? by : 0);
}

/* The names that a waiting set has not reached are in no lock. Returns the number of all its names.
 */
static unsigned count_names_ahead(struct fl_machine *m, const struct extra *extra, int by)
{
    struct fl_str reached = fl_name_of(m, fl_lock_at(m, fl_claim_at(m, extra->claim)->lock));
    struct fl_str parts = fl_extra_parts(extra);
    unsigned n = 0;

    for (struct fl_part part; fl_part_next(&parts, &part); n++)
        if (m->prefixes.n != 0 && fl_str_compare(part.name, reached) > 0)
            count_in_prefixes(m, part.name, by, 0);
    return n;
}

void fl_usage_count_set(struct fl_machine *m, fl_handle wait, int by)
{
    struct session *session = fl_claim_session(m, fl_claim_at(m, wait));
    int64_t others = (int64_t)by * (count_names_ahead(m, fl_extra(m, wait), by) - 1);

    session->n_promised += (uint32_t)others;
    if (session->client_usage != NULL)
        session->client_usage->usage.holds += (uint64_t)others;
}

void fl_machine_set_usage_prefixes(struct fl_machine *m, const struct fl_str *prefixes, unsigned n)
{
    const struct extra *extra;
    size_t cursor = 0;

    FL_REQUIRE(n <= FL_USAGE_PREFIXES_MAX);
    free(m->prefixes.list);
    m->prefixes.list = n != 0 ? fl_xcalloc(n, sizeof *m->prefixes.list) : NULL;
    m->prefixes.n = n;
    m->prefixes.is_counting = n != 0;
    m->prefixes.counted_len = 0;
    for (unsigned i = 0; i < n; i++) {
        struct prefix_usage *counted = &m->prefixes.list[i];

        FL_REQUIRE(prefixes[i].len <= sizeof counted->prefix);
        FL_REQUIRE(i == 0 || fl_str_compare(prefixes[i - 1], prefixes[i]) < 0);
        *counted = (struct prefix_usage){.prefix_len = (uint8_t)prefixes[i].len};
        memcpy(counted->prefix, prefixes[i].data, prefixes[i].len);
    }
    while (n != 0 && (extra = fl_map_next(&m->extras, &cursor)) != NULL)
        if (extra->parts_len != 0)
            (void)count_names_ahead(m, extra, 1);
}

bool fl_machine_count_usage_prefixes(struct fl_machine *m, unsigned names_max)
{
    struct fl_str name = {m->prefixes.counted, m->prefixes.counted_len};
    fl_handle at;

    if (!m->prefixes.is_counting)
        return false;
    at = fl_order_seek(m, name, name.len != 0);
    for (; at != 0 && names_max != 0; at = fl_order_next(m, at), names_max--) {
        const struct lock *lock = fl_lock_at(m, at);
        const struct lock_queue *queue = fl_lock_queue(m, lock);

        name = fl_name_of(m, lock);
        count_in_prefixes(m, name,
                          queue != NULL ? queue->n_holders + queue->n_blocks : lock->holders != 0,
                          queue != NULL ? queue->n_waiters : 0);
    }
    m->prefixes.is_counting = at != 0;
    if (at != 0 && name.data != m->prefixes.counted) {
        memcpy(m->prefixes.counted, name.data, name.len);
        m->prefixes.counted_len = (uint16_t)name.len;
    }
    return m->prefixes.is_counting;
}

void fl_machine_prefix_usage(const struct fl_machine *m, unsigned i, struct fl_usage *ret_usage)
{
    FL_REQUIRE(i < m->prefixes.n);
    *ret_usage = m->prefixes.list[i].usage;
}

/* --- Names --- */

void fl_machine_name_usage(const struct fl_machine *m, struct fl_str name,
                           struct fl_usage *ret_usage)
{
    fl_handle handle = fl_name_find(m, name);
    const struct lock *lock = handle != 0 ? fl_lock_at(m, handle) : NULL;
    const struct lock_queue *queue = lock != NULL ? fl_lock_queue(m, lock) : NULL;

    *ret_usage = (struct fl_usage){0};
    if (lock != NULL)
        ret_usage->holds = queue != NULL ? queue->n_holders + queue->n_blocks : lock->holders != 0;
    if (queue != NULL)
        ret_usage->waits = queue->n_waiters;
}

void fl_usage_deinit(struct fl_machine *m)
{
    size_t cursor = 0;
    struct client_usage *client_usage;

    while ((client_usage = fl_map_next(&m->client_usages, &cursor)) != NULL)
        free(client_usage);
    fl_map_deinit(&m->client_usages);
    free(m->prefixes.list);
}
