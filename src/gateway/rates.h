/* Rate limits for both tiers: a token bucket for each session, name and peer. Pure.
 *
 * Off by default: only the operator knows suitable limits. Heartbeats, releases, cancels and closes
 * are never limited. */
#ifndef FL_GATEWAY_RATES_H
#define FL_GATEWAY_RATES_H

#include <stdbool.h>
#include <stdint.h>

#include "base/str.h"
#include "core/types.h"

struct fl_rates;

enum fl_rate_kind {
    FL_RATE_CLIENT,   /* acquires of one identity or session: a client in a busy loop */
    FL_RATE_NAME,     /* acquires of one name: a thousand clients that poll it */
    FL_RATE_PEER,     /* queries and new sessions of one identity or address */
    FL_RATE_IDENTITY, /* replaces FL_RATE_CLIENT for an identity that has its own rate */
    FL_RATE_KINDS,
};

/* A bucket holds the requests of two seconds: bursts are normal. */
#define FL_RATES_BURST_S 2u
/* Maximum number of buckets (80 bytes each); a new one replaces the one that was unused longest. */
#define FL_RATES_BUCKETS_MAX 100000u

#define FL_RATES_IDENTITIES_MAX 2048u

struct fl_identity_rate {
    char identity[FL_IDENTITY_MAX + 1];
    uint32_t per_s; /* 0: no limit */
};

struct fl_rates_config {
    uint32_t per_s[FL_RATE_KINDS];             /* 0: no limit */
    const struct fl_identity_rate *identities; /* in byte order; copied */
    size_t n_identities;
};

/* What one request has taken from the buckets. All 0: nothing. */
struct fl_charge {
    struct fl_charge_item *items; /* owned */
    unsigned n;
};

/* Searches a list in byte order. NULL: not found. */
const struct fl_identity_rate *fl_identity_rate_find(const struct fl_identity_rate *list, size_t n,
                                                     struct fl_str identity);

/* `hash_key` should be random per process. */
struct fl_rates *fl_rates_new(const struct fl_rates_config *config, const uint64_t hash_key[2]);
/* Applies to new requests; buckets keep their content, up to the new burst. */
void fl_rates_configure(struct fl_rates *rates, const struct fl_rates_config *config);
const struct fl_rates_config *fl_rates_config(const struct fl_rates *rates);
void fl_rates_free(struct fl_rates *rates);

bool fl_rates_are_on(const struct fl_rates *rates, enum fl_rate_kind kind);
/* The rate that limits this caller's acquires: FL_RATE_IDENTITY or FL_RATE_CLIENT. */
enum fl_rate_kind fl_rates_kind_of(const struct fl_rates *rates, struct fl_str identity);
/* Returns 0: allowed, and `n` is counted and noted in `charge`. Otherwise refused: retry after this
 * time in ms. Needs room for one, and may overdraw: a set can be larger than the burst. */
uint32_t fl_rates_take(struct fl_rates *rates, uint64_t now_ms, enum fl_rate_kind kind,
                       struct fl_str who, unsigned n, struct fl_charge *charge);
/* The same with a rate from the access document instead of the configured one. */
uint32_t fl_rates_take_at(struct fl_rates *rates, uint64_t now_ms, enum fl_rate_kind kind,
                          struct fl_str who, uint32_t per_s, unsigned n, struct fl_charge *charge);
/* Returns all of the charge to its buckets, and empties it. */
void fl_rates_refund(struct fl_rates *rates, struct fl_charge *charge);
/* Empties the charge, which then stays counted. */
void fl_charge_deinit(struct fl_charge *charge);

#endif
