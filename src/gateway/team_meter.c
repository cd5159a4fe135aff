#include "gateway/team_meter.h"

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/hash.h"
#include "base/map.h"

/* A secret that is in constant use is reported this often. */
#define USE_EVERY_MS 10000
/* The rates are averages over this time, as their limits are. */
#define RATES_EVERY_MS 2000
/* A report takes no further secret or team when it has this size. */
#define REPORT_BYTES (FL_MESSAGE_STR_MAX - 256)
/* Bounds the memory for unlisted teams. A report has room for about as many. */
#define UNLISTED_MAX 4096

struct team_counts {
    uint32_t acquires, queries;
};

/* A team that only a pattern matches, so that the document does not list it. */
struct unlisted_team {
    struct team_counts counts;
    size_t len;
    char identity[];
};

struct fl_team_meter {
    const struct fl_access *access;
    const struct fl_team *teams;
    size_t n_teams;

    uint64_t *next_use_ms; /* owned; by item: when its use is worth a report again */
    struct fl_buf uses;    /* the next FL_REQ_REPORT_USES */

    struct team_counts *counts; /* owned; by team */
    struct fl_map unlisted;     /* owned values; those that were counted since the last report */
    uint64_t counted_since_ms;
    bool has_reported_rates; /* the leader may still have some */
};

struct fl_team_meter *fl_team_meter_new(const struct fl_access *access, uint64_t now_ms)
{
    struct fl_team_meter *meter = fl_xcalloc(1, sizeof *meter);

    meter->access = access;
    meter->teams = fl_access_teams(access, &meter->n_teams);
    meter->next_use_ms = fl_xcalloc(fl_access_count(access) + 1, sizeof *meter->next_use_ms);
    meter->counts = fl_xcalloc(meter->n_teams + 1, sizeof *meter->counts);
    meter->counted_since_ms = now_ms;
    meter->has_reported_rates = true;
    return meter;
}

static void forget_unlisted(struct fl_team_meter *meter)
{
    size_t cursor = 0;

    for (struct unlisted_team *team; (team = fl_map_next(&meter->unlisted, &cursor)) != NULL;)
        free(team);
    fl_map_deinit(&meter->unlisted);
    meter->unlisted = FL_MAP_INIT;
}

void fl_team_meter_free(struct fl_team_meter *meter)
{
    if (meter == NULL)
        return;
    forget_unlisted(meter);
    fl_buf_deinit(&meter->uses);
    free(meter->next_use_ms);
    free(meter->counts);
    free(meter);
}

void fl_team_meter_used(struct fl_team_meter *meter, uint64_t now_ms, size_t item,
                        const char *address)
{
    if (now_ms < meter->next_use_ms[item] || meter->uses.len >= REPORT_BYTES)
        return;
    meter->next_use_ms[item] = now_ms + USE_EVERY_MS;
    fl_buf_put(&meter->uses, fl_access_at(meter->access, item)->digest.data, sizeof(uint64_t));
    fl_buf_put_str(&meter->uses, (struct fl_str){address, strnlen(address, FL_CALLER_ADDRESS_MAX)});
}

static bool has_identity(const void *value, const void *identity)
{
    const struct unlisted_team *team = value;

    return fl_str_equal((struct fl_str){team->identity, team->len},
                        *(const struct fl_str *)identity);
}

/* Returns NULL if there is no room. The hash needs no secret key, because clients cannot choose
 * their identities. */
static struct team_counts *unlisted_counts(struct fl_team_meter *meter, struct fl_str identity)
{
    uint64_t hash = fl_hash_siphash((struct fl_hash_key){0}, identity.data, identity.len);
    struct unlisted_team *team = fl_map_find(&meter->unlisted, hash, has_identity, &identity);

    if (team == NULL && meter->unlisted.len < UNLISTED_MAX) {
        team = fl_xcalloc(1, sizeof *team + identity.len);
        team->len = identity.len;
        memcpy(team->identity, identity.data, identity.len);
        fl_map_insert(&meter->unlisted, hash, team);
    }
    return team != NULL ? &team->counts : NULL;
}

void fl_team_meter_count(struct fl_team_meter *meter, struct fl_str identity,
                         const struct fl_team *team, enum fl_team_limit limit, unsigned n)
{
    struct team_counts *counts =
        team != NULL ? &meter->counts[team - meter->teams] : unlisted_counts(meter, identity);

    if (counts != NULL)
        *(limit == FL_TEAM_ACQUIRES ? &counts->acquires : &counts->queries) += n;
}

static void report_uses(struct fl_team_meter *meter, struct fl_router *router)
{
    struct fl_request report = {.type = FL_REQ_REPORT_USES,
                                .report.counts = fl_buf_str(&meter->uses)};

    fl_router_tell_all(router, &report);
    fl_buf_clear(&meter->uses);
}

static void put_rates(struct fl_buf *bytes, struct fl_str identity, struct team_counts counts,
                      uint64_t passed_ms)
{
    if ((counts.acquires == 0 && counts.queries == 0) || bytes->len >= REPORT_BYTES)
        return;
    fl_buf_put_str(bytes, identity);
    fl_buf_put_varint(bytes, (counts.acquires * UINT64_C(1000) + passed_ms - 1) / passed_ms);
    fl_buf_put_varint(bytes, (counts.queries * UINT64_C(1000) + passed_ms - 1) / passed_ms);
}

static void report_rates(struct fl_team_meter *meter, uint64_t passed_ms, struct fl_router *router)
{
    struct fl_request report = {.type = FL_REQ_REPORT_RATES};
    struct fl_buf bytes = FL_BUF_INIT;
    size_t cursor = 0;

    for (size_t i = 0; i < meter->n_teams; i++) {
        put_rates(&bytes, meter->teams[i].who, meter->counts[i], passed_ms);
        meter->counts[i] = (struct team_counts){0};
    }
    for (struct unlisted_team *team; (team = fl_map_next(&meter->unlisted, &cursor)) != NULL;)
        put_rates(&bytes, (struct fl_str){team->identity, team->len}, team->counts, passed_ms);
    forget_unlisted(meter);
    report.report.counts = fl_buf_str(&bytes);
    if (bytes.len != 0 || meter->has_reported_rates)
        fl_router_tell_all(router, &report);
    meter->has_reported_rates = bytes.len != 0;
    fl_buf_deinit(&bytes);
}

void fl_team_meter_report(struct fl_team_meter *meter, uint64_t now_ms, struct fl_router *router)
{
    if (meter->uses.len != 0)
        report_uses(meter, router);
    if (now_ms < meter->counted_since_ms + RATES_EVERY_MS)
        return;
    report_rates(meter, now_ms - meter->counted_since_ms, router);
    meter->counted_since_ms = now_ms;
}
