#include "core/access.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/error.h"

const char *const fl_team_limit_names[FL_TEAM_LIMITS] = {"sessions", "holds",    "waits",
                                                         "watches",  "acquires", "queries"};

struct fl_access {
    struct fl_buf bytes;          /* the items' strings borrow from it */
    struct fl_access_item *items; /* owned */
    struct fl_team *teams;        /* owned */
    size_t n_items, n_teams;
    uint32_t defaults[FL_TEAM_LIMITS];
    bool has_limit[FL_TEAM_LIMITS];
};

/* --- One item --- */

void fl_access_item_put(struct fl_buf *buf, const struct fl_access_item *item)
{
    fl_buf_put_str(buf, item->who);
    fl_buf_put_str(buf, item->digest);
    fl_buf_put_u8(buf, item->limit);
    fl_buf_put_varint(buf, item->value);
}

static struct fl_access_item read_item(struct fl_reader *r)
{
    struct fl_access_item item = {.who = fl_reader_str(r, FL_IDENTITY_MAX)};

    item.digest = fl_reader_str(r, FL_DIGEST_BYTES);
    item.limit = fl_reader_u8(r);
    item.value = fl_reader_varint(r);
    return item;
}

static bool is_valid_item(const struct fl_access_item *item)
{
    if (!fl_str_is_utf8(item->who) || fl_str_has_control(item->who))
        return false;
    if (item->digest.len == 0)
        return item->limit < FL_TEAM_LIMITS && item->value <= UINT32_MAX;
    return item->digest.len == FL_DIGEST_BYTES && item->who.len != 0 && item->limit == 0 &&
           item->value <= FL_EXPIRY_S_MAX;
}

int fl_access_item_compare(const struct fl_access_item *a, const struct fl_access_item *b)
{
    int order = fl_str_compare(a->who, b->who);

    if (order == 0)
        order = (a->digest.len == 0) - (b->digest.len == 0);
    if (order == 0)
        order = fl_str_compare(a->digest, b->digest);
    return order != 0 ? order : a->limit - b->limit;
}

const char *fl_secret_id(const struct fl_access_item *secret, char out[FL_SECRET_ID_SIZE])
{
    const uint8_t *digest = (const uint8_t *)secret->digest.data;

    snprintf(out, FL_SECRET_ID_SIZE, "%02x%02x%02x%02x", digest[0], digest[1], digest[2],
             digest[3]);
    return out;
}

/* --- Reading all items --- */

static bool read_items(struct fl_access *access, struct fl_str bytes)
{
    struct fl_reader r = fl_reader_from(bytes.data, bytes.len);
    size_t capacity = 0;

    while (fl_reader_left(&r) != 0) {
        struct fl_access_item item = read_item(&r);

        if (fl_reader_failed(&r) || !is_valid_item(&item))
            return false;
        if (access->n_items == capacity) {
            capacity = fl_grow_capacity(capacity, access->n_items + 1, sizeof item);
            access->items = fl_xrealloc(access->items, capacity * sizeof item);
        }
        access->items[access->n_items++] = item;
    }
    return true;
}

static int in_canonical_order(const void *a, const void *b)
{
    return fl_access_item_compare(a, b);
}

/* Two secrets with one hash are equal, even for different identities. */
static int in_order_of_hashes(const void *a, const void *b)
{
    const struct fl_access_item *x = a, *y = b;

    if (x->digest.len == 0 && y->digest.len == 0)
        return fl_access_item_compare(x, y);
    return fl_str_compare(x->digest, y->digest);
}

/* Sorts the items. False: two of them are equal. */
static bool sort_items(struct fl_access *access, int (*compare)(const void *, const void *))
{
    if (access->n_items != 0)
        qsort(access->items, access->n_items, sizeof *access->items, compare);
    for (size_t i = 1; i < access->n_items; i++)
        if (compare(&access->items[i - 1], &access->items[i]) == 0)
            return false;
    return true;
}

/* Copies the strings into own memory. */
static void settle(struct fl_access *access)
{
    struct fl_reader r;

    for (size_t i = 0; i < access->n_items; i++)
        fl_access_item_put(&access->bytes, &access->items[i]);
    r = fl_reader_from(access->bytes.data, access->bytes.len);
    for (size_t i = 0; i < access->n_items; i++)
        access->items[i] = read_item(&r);
}

/* --- Teams --- */

static int compare_teams(const void *a, const void *b)
{
    return fl_str_compare(((const struct fl_team *)a)->who, ((const struct fl_team *)b)->who);
}

static void list_identities(struct fl_access *access, const struct fl_rules *rules)
{
    struct fl_team *teams = fl_xcalloc(fl_rules_count(rules) + access->n_items + 1, sizeof *teams);
    size_t n = 0;

    for (size_t i = 0; i < fl_rules_count(rules); i++)
        if (!fl_rules_at(rules, i)->is_who_prefix)
            teams[n++].who = fl_rules_at(rules, i)->who;
    for (size_t i = 0; i < access->n_items; i++)
        teams[n++].who = access->items[i].who;
    qsort(teams, n, sizeof *teams, compare_teams);
    for (size_t i = 0; i < n; i++)
        if (teams[i].who.len != 0 && (i + 1 == n || compare_teams(&teams[i], &teams[i + 1]) != 0))
            teams[access->n_teams++] = teams[i];
    access->teams = fl_xrealloc(teams, (access->n_teams + 1) * sizeof *teams);
}

static struct fl_team *find_team(const struct fl_access *access, struct fl_str identity)
{
    return bsearch(&(struct fl_team){.who = identity}, access->teams, access->n_teams,
                   sizeof *access->teams, compare_teams);
}

/* The defaults are the first items. */
static void assign_items(struct fl_access *access)
{
    size_t at = 0;

    for (; at < access->n_items && access->items[at].who.len == 0; at++)
        access->defaults[access->items[at].limit] = (uint32_t)access->items[at].value;
    for (size_t i = 0; i < access->n_teams; i++)
        memcpy(access->teams[i].limits, access->defaults, sizeof access->defaults);
    for (; at < access->n_items; at++) {
        const struct fl_access_item *item = &access->items[at];
        struct fl_team *team = find_team(access, item->who);

        if (item->digest.len == 0)
            team->limits[item->limit] = (uint32_t)item->value;
        else if (team->n_secrets++ == 0)
            team->secrets = item;
    }
    for (size_t i = 0; i < access->n_items; i++)
        if (access->items[i].digest.len == 0 && access->items[i].value != 0)
            access->has_limit[access->items[i].limit] = true;
}

int fl_access_new(const struct fl_rules *rules, struct fl_str items, struct fl_access **ret_access)
{
    struct fl_access *access = fl_xcalloc(1, sizeof *access);

    if (items.len > FL_ACCESS_BYTES_MAX || !read_items(access, items) ||
        !sort_items(access, in_order_of_hashes) || !sort_items(access, in_canonical_order)) {
        fl_access_free(access);
        return FL_E_MALFORMED;
    }
    settle(access);
    list_identities(access, rules);
    assign_items(access);
    *ret_access = access;
    return FL_OK;
}

void fl_access_free(struct fl_access *access)
{
    if (access == NULL)
        return;
    fl_buf_deinit(&access->bytes);
    free(access->items);
    free(access->teams);
    free(access);
}

/* --- Queries --- */

struct fl_str fl_access_bytes(const struct fl_access *access)
{
    return fl_buf_str(&access->bytes);
}

size_t fl_access_count(const struct fl_access *access)
{
    return access != NULL ? access->n_items : 0;
}

const struct fl_access_item *fl_access_at(const struct fl_access *access, size_t i)
{
    return &access->items[i];
}

const struct fl_team *fl_access_teams(const struct fl_access *access, size_t *ret_n)
{
    *ret_n = access->n_teams;
    return access->teams;
}

const struct fl_team *fl_access_team(const struct fl_access *access, struct fl_str identity)
{
    return find_team(access, identity);
}

const uint32_t *fl_access_limits(const struct fl_access *access, struct fl_str identity)
{
    const struct fl_team *team = find_team(access, identity);

    return team != NULL ? team->limits : access->defaults;
}

bool fl_access_has_limit(const struct fl_access *access, enum fl_team_limit limit)
{
    return access->has_limit[limit];
}
