/* Rate limits for both tiers: a token bucket for each session, name and peer. Pure.
 *
 * Off by default: only the operator knows suitable limits. Heartbeats, releases, cancels and closes
 * are never limited. */
#ifndef FL_GATEWAY_RATES_H
#define FL_GATEWAY_RATES_H

#include <stdbool.h>
#include <stdint.h>

#include "base/str.h"

struct fl_rates;

enum fl_rate_kind {
    FL_RATE_CLIENT, /* acquires of one identity or session: a client in a busy loop */
    FL_RATE_NAME,   /* acquires of one name: a thousand clients that poll it */
    FL_RATE_PEER,   /* queries and new sessions of one identity or address */
    FL_RATE_KINDS,
};

/* A bucket holds the requests of two seconds: bursts are normal. */
#define FL_RATES_BURST_S 2u
/* Maximum number of buckets (80 bytes each); a new one replaces the one that was unused longest. */
#define FL_RATES_BUCKETS_MAX 100000u

struct fl_rates_config {
    uint32_t per_s[FL_RATE_KINDS]; /* 0: no limit */
};

/* `hash_key` should be random per process. */
struct fl_rates *fl_rates_new(const struct fl_rates_config *config, const uint64_t hash_key[2]);
/* Applies to new requests; buckets keep their content. */
void fl_rates_configure(struct fl_rates *rates, const struct fl_rates_config *config);
void fl_rates_free(struct fl_rates *rates);

bool fl_rates_are_on(const struct fl_rates *rates, enum fl_rate_kind kind);
/* Returns 0: allowed, and counted. Otherwise refused: retry after this time in ms. */
uint32_t fl_rates_take(struct fl_rates *rates, uint64_t now_ms, enum fl_rate_kind kind,
                       struct fl_str who);
/* Needs room for one, and may overdraw: a set can be larger than the burst. */
uint32_t fl_rates_take_many(struct fl_rates *rates, uint64_t now_ms, enum fl_rate_kind kind,
                            struct fl_str who, unsigned n);

#endif
