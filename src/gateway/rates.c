#include "gateway/rates.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/hash.h"
#include "base/list.h"
#include "base/map.h"

/* Counts in thousandths, so that a rate of one per second adds a whole number per millisecond. */
struct bucket {
    struct fl_list in_order; /* by last use */
    uint64_t hash;           /* identifies the client or name; after a hash collision, two would
                              * share a bucket */
    int64_t millis;          /* the present content */
    uint64_t filled_ms;      /* when it was last filled */
};

struct fl_charge_item {
    uint64_t hash; /* of the bucket, which may have been replaced since */
    unsigned n;
};

struct fl_rates {
    struct fl_hash_key key;
    struct fl_map buckets;
    struct fl_list order; /* oldest use first */
};

struct fl_rates *fl_rates_new(const uint64_t hash_key[2])
{
    struct fl_rates *rates = fl_xcalloc(1, sizeof *rates);

    rates->key = (struct fl_hash_key){hash_key[0], hash_key[1]};
    fl_list_init(&rates->order);
    return rates;
}

static void bucket_free(struct fl_rates *rates, struct bucket *bucket)
{
    fl_map_remove(&rates->buckets, bucket->hash, bucket);
    fl_list_remove(&bucket->in_order);
    free(bucket);
}

void fl_rates_free(struct fl_rates *rates)
{
    if (rates == NULL)
        return;
    FL_LIST_EACH(at, &rates->order)
    bucket_free(rates, FL_CONTAINER_OF(at, struct bucket, in_order));
    fl_map_deinit(&rates->buckets);
    free(rates);
}

static bool has_hash(const void *value, const void *key)
{
    return ((const struct bucket *)value)->hash == *(const uint64_t *)key;
}

static struct bucket *bucket_of(struct fl_rates *rates, uint64_t now_ms, uint64_t hash,
                                int64_t full)
{
    struct bucket *bucket = fl_map_find(&rates->buckets, hash, has_hash, &hash);

    if (bucket != NULL) {
        fl_list_move(&rates->order, &bucket->in_order);
        return bucket;
    }
    if (rates->buckets.len >= FL_RATES_BUCKETS_MAX)
        bucket_free(rates, FL_CONTAINER_OF(rates->order.next, struct bucket, in_order));
    bucket = fl_xcalloc(1, sizeof *bucket);
    bucket->hash = hash;
    bucket->millis = full;
    bucket->filled_ms = now_ms;
    fl_map_insert(&rates->buckets, hash, bucket);
    fl_list_append(&rates->order, &bucket->in_order);
    return bucket;
}

static void charge_add(struct fl_charge *charge, uint64_t hash, unsigned n)
{
    if (charge->n % 2 == 0) /* most requests have two items: their client and their name */
        charge->items = fl_xrealloc(charge->items, (charge->n + 2) * sizeof *charge->items);
    charge->items[charge->n++] = (struct fl_charge_item){hash, n};
}

uint32_t fl_rates_take(struct fl_rates *rates, uint64_t now_ms, enum fl_rate_kind kind,
                       struct fl_str who, uint32_t per_s, unsigned n, struct fl_charge *charge)
{
    int64_t rate = per_s;
    int64_t full = rate * 1000 * FL_RATES_BURST_S;
    struct bucket *bucket;
    uint64_t passed_ms;

    if (rate == 0)
        return 0;
    bucket = bucket_of(rates, now_ms,
                       fl_hash_mix64(fl_hash_siphash(rates->key, who.data, who.len) + kind), full);
    passed_ms = now_ms - bucket->filled_ms;
    bucket->filled_ms = now_ms;
    /* A bucket is overfull after a refund, or after its rate was lowered. */
    if (bucket->millis > full || passed_ms > (uint64_t)((full - bucket->millis) / rate))
        bucket->millis = full;
    else
        bucket->millis += (int64_t)passed_ms * rate;
    if (bucket->millis < 1000)
        return (uint32_t)((1000 - bucket->millis + rate - 1) / rate);
    bucket->millis -= 1000 * (int64_t)n;
    charge_add(charge, bucket->hash, n);
    return 0;
}

/* This may overfill a bucket, which its next take corrects. */
void fl_rates_refund(struct fl_rates *rates, struct fl_charge *charge)
{
    for (unsigned i = 0; i < charge->n; i++) {
        const struct fl_charge_item *item = &charge->items[i];
        struct bucket *bucket = fl_map_find(&rates->buckets, item->hash, has_hash, &item->hash);

        if (bucket != NULL)
            bucket->millis += 1000 * (int64_t)item->n;
    }
    fl_charge_deinit(charge);
}

void fl_charge_deinit(struct fl_charge *charge)
{
    free(charge->items);
    *charge = (struct fl_charge){0};
}
