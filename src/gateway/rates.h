/* Rate limits for both tiers: a token bucket for each session, name and peer. Pure.
 *
 * Off by default: only the operator knows suitable limits. Heartbeats, releases, cancels and closes
 * are never limited. */
#ifndef FL_GATEWAY_RATES_H
#define FL_GATEWAY_RATES_H

#include <stdint.h>

#include "base/str.h"

struct fl_rates;

enum fl_rate_kind {
    FL_RATE_CLIENT, /* acquires of one identity or session: a client in a busy loop */
    FL_RATE_NAME,   /* acquires of one name: a thousand clients that poll it */
    FL_RATE_PEER,   /* queries and new sessions of one identity or address */
};

/* A bucket holds the requests of two seconds: bursts are normal. */
#define FL_RATES_BURST_S 2u
/* Maximum number of buckets (80 bytes each); a new one replaces the one that was unused longest. */
#define FL_RATES_BUCKETS_MAX 100000u

/* What one request has taken from the buckets. All 0: nothing. */
struct fl_charge {
    struct fl_charge_item *items; /* owned */
    unsigned n;
};

/* `hash_key` should be random per process. */
struct fl_rates *fl_rates_new(const uint64_t hash_key[2]);
void fl_rates_free(struct fl_rates *rates);

/* Returns 0: allowed, and `n` is counted and noted in `charge`. Otherwise refused: retry after this
 * time in ms. Needs room for one, and may overdraw: a set can be larger than the burst. `per_s` 0
 * means no limit. If it changes, the bucket keeps its content, up to the new burst. */
uint32_t fl_rates_take(struct fl_rates *rates, uint64_t now_ms, enum fl_rate_kind kind,
                       struct fl_str who, uint32_t per_s, unsigned n, struct fl_charge *charge);
/* Returns all of the charge to its buckets, and empties it. */
void fl_rates_refund(struct fl_rates *rates, struct fl_charge *charge);
/* Empties the charge, which then stays counted. */
void fl_charge_deinit(struct fl_charge *charge);

#endif
