#include "gateway/team_meter.h"

#include <stdlib.h>

#include "base/alloc.h"

/* A secret that is in constant use is reported this often. */
#define USE_EVERY_MS 10000
/* The rates are averages over this time, as their limits are. */
#define RATES_EVERY_MS 2000
/* A report takes no further secret or team when it has this size. */
#define REPORT_BYTES (FL_MESSAGE_STR_MAX - 256)

struct team_counts {
    uint32_t acquires, queries;
};

struct fl_team_meter {
    const struct fl_access *access;
    const struct fl_team *teams;
    size_t n_teams;

    uint64_t *next_use_ms; /* owned; by item: when its use is worth a report again */
    struct fl_buf uses;    /* the next FL_REQ_REPORT_USES */

    struct team_counts *counts; /* owned; by team */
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

void fl_team_meter_free(struct fl_team_meter *meter)
{
    if (meter == NULL)
        return;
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

void fl_team_meter_count(struct fl_team_meter *meter, const struct fl_team *team,
                         enum fl_team_limit limit, unsigned n)
{
    struct team_counts *counts = &meter->counts[team - meter->teams];

    *(limit == FL_TEAM_ACQUIRES ? &counts->acquires : &counts->queries) += n;
}

static void report_uses(struct fl_team_meter *meter, struct fl_router *router)
{
    struct fl_request report = {.type = FL_REQ_REPORT_USES,
                                .report.counts = fl_buf_str(&meter->uses)};

    fl_router_tell_all(router, &report);
    fl_buf_clear(&meter->uses);
}

static void report_rates(struct fl_team_meter *meter, uint64_t passed_ms, struct fl_router *router)
{
    struct fl_request report = {.type = FL_REQ_REPORT_RATES};
    struct fl_buf bytes = FL_BUF_INIT;

    for (size_t i = 0; i < meter->n_teams; i++) {
        struct team_counts counts = meter->counts[i];

        meter->counts[i] = (struct team_counts){0};
        if ((counts.acquires == 0 && counts.queries == 0) || bytes.len >= REPORT_BYTES)
            continue;
        fl_buf_put_str(&bytes, meter->teams[i].who);
        fl_buf_put_varint(&bytes, (counts.acquires * UINT64_C(1000) + passed_ms - 1) / passed_ms);
        fl_buf_put_varint(&bytes, (counts.queries * UINT64_C(1000) + passed_ms - 1) / passed_ms);
    }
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
