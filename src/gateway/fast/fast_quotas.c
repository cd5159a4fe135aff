/* Enforces quotas for fast locks (K7), by counting the locks and waits that each client, name and
 * prefix has at this gateway. */
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/hash.h"
#include "gateway/fast/fast_internal.h"

enum usage_kind { OF_CLIENT, OF_PROVEN_CLIENT, OF_NAME, OF_PREFIX };

struct usage {
    /* A hash of the client, name or prefix. Two with the same hash would share their counters. */
    uint64_t key;
    uint64_t held, queued;
};

static bool has_key(const void *value, const void *key)
{
    return ((const struct usage *)value)->key == *(const uint64_t *)key;
}

static uint64_t key_of(const struct fl_fast_sessions *all, enum usage_kind usage_kind,
                       struct fl_str text)
{
    return fl_hash_mix64(fl_hash_siphash(all->key, text.data, text.len) + usage_kind);
}

/* Returns the user whose quota the session's locks count against. The rule is the same one that the
 * leader uses for strict locks. */
static struct fl_user user_of(const struct fast_session *session, enum usage_kind *ret_kind)
{
    struct fl_user user = fl_user_of(fl_str_from(session->owner), fl_str_from(session->client));

    *ret_kind = user.is_proven ? OF_PROVEN_CLIENT : OF_CLIENT;
    return user;
}

static void add_usage(struct fl_fast_sessions *all, enum usage_kind usage_kind, struct fl_str text,
                      int held, int queued)
{
    uint64_t key = key_of(all, usage_kind, text);
    struct usage *usage = fl_map_find(&all->usage, key, has_key, &key);

    if (usage == NULL) {
        usage = fl_xcalloc(1, sizeof *usage);
        usage->key = key;
        fl_map_insert(&all->usage, key, usage);
    }
    usage->held += (uint64_t)held;
    usage->queued += (uint64_t)queued;
    if (usage->held + usage->queued > 0)
        return;
    fl_map_remove(&all->usage, key, usage);
    free(usage);
}

static void add_usage_to_all(const struct fast_session *session, struct fl_str name, int held,
                             int queued)
{
    struct fl_fast_sessions *all = session->all;
    struct fl_prefix_search search = fl_quotas_search(&all->quotas, name);
    struct fl_user user;
    enum usage_kind usage_kind;

    if (!fl_quotas_are_on(&all->quotas, all->access) || (held == 0 && queued == 0))
        return;
    user = user_of(session, &usage_kind);
    add_usage(all, usage_kind, user.name, held, queued);
    add_usage(all, OF_NAME, name, held, queued);
    for (unsigned i; fl_prefix_search_next(&search, &i);)
        add_usage(all, OF_PREFIX, fl_str_from(all->quotas.prefixes[i].prefix), held, queued);
}

void fl_fast__count(struct fast_session *session, const char *name, struct share *share,
                    struct share now)
{
    add_usage_to_all(session, fl_str_from(name), now.is_held - share->is_held,
                     now.is_queued - share->is_queued);
    *share = now;
}

static struct usage usage_of(const struct fl_fast_sessions *all, enum usage_kind usage_kind,
                             struct fl_str text)
{
    uint64_t key = key_of(all, usage_kind, text);
    const struct usage *usage = fl_map_find(&all->usage, key, has_key, &key);

    return usage != NULL ? *usage : (struct usage){0};
}

static bool is_prefix_full(const struct fast_session *session, const struct fl_quota_prefix *quota,
                           bool is_queued, struct fl_quota_refusal *ret_refusal)
{
    struct fl_str prefix = fl_str_from(quota->prefix);
    struct usage usage = usage_of(session->all, OF_PREFIX, prefix);

    return is_queued ? fl_quota_is_full(FL_QUOTA_PREFIX_WAITS, usage.queued, quota->waits,
                                        quota->prefix, ret_refusal)
                     : fl_quota_is_full(FL_QUOTA_PREFIX_HOLDS, usage.held, quota->holds,
                                        quota->prefix, ret_refusal);
}

static bool is_client_full(const struct fast_session *session, bool is_queued,
                           struct fl_quota_refusal *ret_refusal)
{
    enum usage_kind usage_kind;
    struct fl_user user = user_of(session, &usage_kind);
    struct usage usage = usage_of(session->all, usage_kind, user.name);

    return fl_quota_of_client_is_full(session->all->access, user,
                                      is_queued ? FL_TEAM_WAITS : FL_TEAM_HOLDS,
                                      is_queued ? usage.queued : usage.held, ret_refusal);
}

bool fl_fast__is_over_quota(const struct fast_session *session, const char *name, bool is_queued,
                            struct fl_quota_refusal *ret_refusal)
{
    const struct fl_quotas *quotas = &session->all->quotas;
    struct fl_prefix_search search = fl_quotas_search(quotas, fl_str_from(name));
    uint64_t waits;

    if (!fl_quotas_are_on(quotas, session->all->access))
        return false;
    waits = usage_of(session->all, OF_NAME, fl_str_from(name)).queued;
    if (is_queued &&
        fl_quota_is_full(FL_QUOTA_NAME_WAITS, waits, quotas->name_waits, NULL, ret_refusal))
        return true;
    for (unsigned i; fl_prefix_search_next(&search, &i);)
        if (is_prefix_full(session, &quotas->prefixes[i], is_queued, ret_refusal))
            return true;
    return is_client_full(session, is_queued, ret_refusal);
}

static void add_share(const struct fast_session *session, const char *name, struct share share,
                      int sign)
{
    add_usage_to_all(session, fl_str_from(name), sign * share.is_held, sign * share.is_queued);
}

static void add_all_shares(struct fl_fast_sessions *all, int sign)
{
    const struct acquire *acquire;
    const struct hold *hold;
    size_t cursor = 0;

    while ((hold = fl_map_next(&all->holds, &cursor)) != NULL)
        add_share(hold->session, hold->name, hold->share, sign);
    cursor = 0;
    while ((acquire = fl_map_next(&all->acquires, &cursor)) != NULL)
        add_share(acquire->session, acquire->order->name, acquire->share, sign);
}

/* The quotas may name other prefixes now, so all holds and waits are counted again. */
void fl_fast_sessions_set_quotas(struct fl_fast_sessions *all, const struct fl_quotas *quotas)
{
    if (memcmp(&all->quotas, quotas, sizeof *quotas) == 0)
        return;
    add_all_shares(all, -1);
    all->quotas = *quotas;
    add_all_shares(all, 1);
}

void fl_fast_sessions_set_access(struct fl_fast_sessions *all, const struct fl_access *access)
{
    bool counts_again =
        fl_quotas_are_on(&all->quotas, access) != fl_quotas_are_on(&all->quotas, all->access);

    if (counts_again)
        add_all_shares(all, -1);
    all->access = access;
    if (counts_again)
        add_all_shares(all, 1);
}
