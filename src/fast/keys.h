/* The names of keys and channels: [PREFIX]fencelock:[{BUCKET}:]KIND[NAME], with the bucket only in
 * a Redis Cluster. Different releases must share them (docs/operations/redis.md). */
#ifndef FL_FAST_KEYS_H
#define FL_FAST_KEYS_H

#include <inttypes.h>

#include "fast/config.h"

#define FL_FAST_NAME_MAX     512
#define FL_FAST_KEY_SIZE     (FL_FAST_PREFIX_MAX + 64 + FL_FAST_NAME_MAX)
#define FL_FAST_PATTERN_SIZE (2 * FL_FAST_KEY_SIZE)

#define FL_FAST_KEY_LOCK   "lock:"    /* + name: a held lock */
#define FL_FAST_KEY_FREE   "free:"    /* + name: the channel for its releases */
#define FL_FAST_KEY_LIST   "session:" /* + ID: its grants through gateways */
#define FL_FAST_KEY_TOKEN  "token"    /* the last token of the bucket */
#define FL_FAST_KEY_STRICT "strict"   /* the strict prefixes, with their expiry times */
/* No name has this character. It follows the name in the keys of a lock's queue (lua/queue.lua),
 * and in the channel on which a process is called. */
#define FL_FAST_KEY_SEPARATOR  "\x1f"
#define FL_FAST_PROCESS_FORMAT "%016" PRIx64

struct fl_fast_keys {
    const char *prefix; /* NULL: none */
    bool is_cluster;
    uint64_t process_id;
};

/* Returns `out`. */
const char *fl_fast_key(struct fl_fast_keys keys, unsigned bucket, const char *kind,
                        const char *name, char out[FL_FAST_KEY_SIZE]);
/* The number of bytes before the name in a key of this kind. */
size_t fl_fast_key_head_len(struct fl_fast_keys keys, const char *kind);
/* The name in a key of this kind; empty: the key is too short. */
struct fl_str fl_fast_key_name(struct fl_fast_keys keys, const char *kind, struct fl_str key);
/* For SCAN: matches the locks of all buckets whose names start with `start`. */
void fl_fast_key_pattern(struct fl_fast_keys keys, const char *start,
                         char out[FL_FAST_PATTERN_SIZE]);

#endif
