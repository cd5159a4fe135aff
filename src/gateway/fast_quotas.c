/* Quotas (K6): how many fast locks and waits a client, a name or a prefix has at this gateway. */
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/hash.h"
#include "gateway/fast_internal.h"

enum usage_kind { OF_CLIENT, OF_PROVEN_CLIENT, OF_NAME, OF_PREFIX };

struct usage {
    uint64_t key; /* a hash of the client, name or prefix; after a collision, two would share a
                   * counter */
    uint64_t held, queued;
};

static bool has_key(const void *value, const void *key)
{
    return ((const struct usage *)value)->key == *(const uint64_t *)key;
}

static uint64_t key_of(const struct fl_fast_link *link, enum usage_kind usage_kind,
                       struct fl_str text)
{
    return fl_hash_mix64(fl_hash_siphash(link->usage_key, text.data, text.len) + usage_kind);
}

/* Identifies clients like the leader. */
static struct fl_user user_of(const struct claim *claim, enum usage_kind *ret_kind)
{
    const struct fast_session *session = claim->session;
    struct fl_user user = fl_user_of(fl_str_from(session->owner), fl_str_from(session->client));

    *ret_kind = user.is_proven ? OF_PROVEN_CLIENT : OF_CLIENT;
    return user;
}

static void add_usage(struct fl_fast_link *link, enum usage_kind usage_kind, struct fl_str text,
                      int held, int queued)
{
    uint64_t key = key_of(link, usage_kind, text);
    struct usage *usage = fl_map_find(&link->usage, key, has_key, &key);

    if (usage == NULL) {
        usage = fl_xcalloc(1, sizeof *usage);
        usage->key = key;
        fl_map_insert(&link->usage, key, usage);
    }
    usage->held += (uint64_t)held;
    usage->queued += (uint64_t)queued;
    if (usage->held + usage->queued > 0)
        return;
    fl_map_remove(&link->usage, key, usage);
    free(usage);
}

static void add_usage_to_all(const struct claim *claim, int held, int queued)
{
    struct fl_fast_link *link = claim->link;
    struct fl_str name = fl_str_from(claim->name);
    struct fl_prefix_search search = fl_quotas_search(&link->quotas, name);
    struct fl_user user;
    enum usage_kind usage_kind;

    if (!fl_quotas_are_on(&link->quotas) || (held == 0 && queued == 0))
        return;
    user = user_of(claim, &usage_kind);
    add_usage(link, usage_kind, user.name, held, queued);
    add_usage(link, OF_NAME, name, held, queued);
    for (unsigned i; fl_prefix_search_next(&search, &i);)
        add_usage(link, OF_PREFIX, fl_str_from(link->quotas.prefixes[i].prefix), held, queued);
}

void fl_claim__count(struct claim *claim, bool is_held, bool is_queued)
{
    add_usage_to_all(claim, is_held - claim->is_held, is_queued - claim->is_queued);
    claim->is_held = is_held;
    claim->is_queued = is_queued;
}

static struct usage usage_of(const struct fl_fast_link *link, enum usage_kind usage_kind,
                             struct fl_str text)
{
    uint64_t key = key_of(link, usage_kind, text);
    const struct usage *usage = fl_map_find(&link->usage, key, has_key, &key);

    return usage != NULL ? *usage : (struct usage){0};
}

static bool is_prefix_full(const struct claim *claim, const struct fl_quota_prefix *quota,
                           bool is_queued, struct fl_quota_refusal *ret_refusal)
{
    struct fl_str prefix = fl_str_from(quota->prefix);
    struct usage usage = usage_of(claim->link, OF_PREFIX, prefix);

    return is_queued ? fl_quota_is_full(FL_QUOTA_PREFIX_WAITS, usage.queued, quota->waits,
                                        quota->prefix, ret_refusal)
                     : fl_quota_is_full(FL_QUOTA_PREFIX_HOLDS, usage.held, quota->holds,
                                        quota->prefix, ret_refusal);
}

static bool is_client_full(const struct claim *claim, bool is_queued,
                           struct fl_quota_refusal *ret_refusal)
{
    const struct fl_quotas *quotas = &claim->link->quotas;
    enum usage_kind usage_kind;
    struct fl_user user = user_of(claim, &usage_kind);
    struct usage usage = usage_of(claim->link, usage_kind, user.name);

    return is_queued ? fl_quota_is_full(FL_QUOTA_CLIENT_WAITS, usage.queued, quotas->client_waits,
                                        NULL, ret_refusal)
                     : fl_quota_is_full(FL_QUOTA_CLIENT_HOLDS, usage.held, quotas->client_holds,
                                        NULL, ret_refusal);
}

bool fl_claim__is_over_quota(const struct claim *claim, bool is_queued,
                             struct fl_quota_refusal *ret_refusal)
{
    const struct fl_quotas *quotas = &claim->link->quotas;
    struct fl_prefix_search search = fl_quotas_search(quotas, fl_str_from(claim->name));
    uint64_t waits;

    if (!fl_quotas_are_on(quotas))
        return false;
    waits = usage_of(claim->link, OF_NAME, fl_str_from(claim->name)).queued;
    if (is_queued &&
        fl_quota_is_full(FL_QUOTA_NAME_WAITS, waits, quotas->name_waits, NULL, ret_refusal))
        return true;
    for (unsigned i; fl_prefix_search_next(&search, &i);)
        if (is_prefix_full(claim, &quotas->prefixes[i], is_queued, ret_refusal))
            return true;
    return is_client_full(claim, is_queued, ret_refusal);
}

/* Counts again, with the new prefixes. */
void fl_fast_link_set_quotas(struct fl_fast_link *link, const struct fl_quotas *quotas)
{
    struct claim *claim;
    size_t cursor = 0;

    if (memcmp(&link->quotas, quotas, sizeof *quotas) == 0)
        return;
    while ((claim = fl_map_next(&link->claims, &cursor)) != NULL)
        add_usage_to_all(claim, -claim->is_held, -claim->is_queued);
    link->quotas = *quotas;
    cursor = 0;
    while ((claim = fl_map_next(&link->claims, &cursor)) != NULL)
        add_usage_to_all(claim, claim->is_held, claim->is_queued);
}
