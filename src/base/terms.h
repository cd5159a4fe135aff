/* The terms of an acquire are all its options apart from the first lock name and the wait. The
 * client, the gateway and the log all use the same structure, validation and encoding for them.
 *
 * A new option needs a field, a line in fl_terms_fault() and a bit in fl_terms_code(). */
#ifndef FL_BASE_TERMS_H
#define FL_BASE_TERMS_H

#include "base/codec.h"

#define FL_TERMS_NAME_MAX     512 /* bytes */
#define FL_TERMS_PARTS_MAX    64
#define FL_TERMS_LIMIT_MAX    1000000u
#define FL_TERMS_VALUE_MAX    1024 /* bytes */
#define FL_TERMS_LEASE_MS_MIN 1000u
#define FL_TERMS_LEASE_MS_MAX 2592000000u /* 30 days, which also limits a minimum hold */
#define FL_TERMS_WAIT_MS_MAX  FL_TERMS_LEASE_MS_MAX
/* The longest wait in the fast tier, which is one day. core/ also applies it to old entries. */
#define FL_TERMS_BASIC_WAIT_MS_MAX 86400000u
/* The maximum number of ranges of slots in one grant, so that the grant fits into a message and
 * into a snapshot record. A request waits while the free slots are more scattered than that. A set
 * of locks may take at most this many permits, because it reserves them before it knows its
 * slots. */
#define FL_TERMS_RANGES_MAX 4000u
/* The longest minimum hold that the basic encoding of an acquire can express. */
#define FL_TERMS_BASIC_MIN_HOLD_MS_MAX 600000u

/* One of the lock names that a request asks for, with its mode. */
struct fl_part {
    struct fl_str name;
    unsigned mode;  /* as in lock.proto: 1 exclusive, 2 shared, 3 counted */
    uint32_t limit; /* the total number of permits; only for counted locks */
    uint32_t take;  /* the permits to take, where 0 means one; only for counted locks */
};

static inline uint32_t fl_part_permits(struct fl_part part)
{
    return part.take != 0 ? part.take : 1;
}

/* The options of an acquire. If all fields are zero, it asks for a plain lock. The strings are
 * borrowed. */
struct fl_terms {
    /* Other clients cannot get the lock for this long after the grant, even if it is released
     * earlier. */
    uint32_t min_hold_ms;
    uint32_t lease_ms;
    uint32_t take; /* the number of permits to take of the first name */
    bool newest_only;
    /* If the same session holds the lock in another mode, wait instead of failing with a
     * conflict. */
    bool wait_for_self;
    /* For a lease: only continue a request that already holds or waits, and never start a new
     * one. */
    bool resume;
    /* The client asked for a fast lock, but its gateway has no Redis, so it gets this strict lock
     * instead. That is allowed only while the cluster has no Redis either (N12 in node/node.h). */
    bool replaces_fast;
    struct fl_str value;
    struct fl_str also; /* the other names of a set, encoded by fl_part_put() */
};

void fl_part_put(struct fl_buf *also, struct fl_part part);
/* Decodes the first part in `also`, and advances `also` past it. Returns false if there is no part
 * left, or if it is malformed. */
bool fl_part_next(struct fl_str *also, struct fl_part *ret_part);
/* Writes all parts of a request to `ret_parts`, sorted by name in byte order. Returns their number,
 * or 0 if there are too many or `also` is malformed. */
unsigned fl_parts_sort(struct fl_part first, struct fl_str also,
                       struct fl_part ret_parts[FL_TERMS_PARTS_MAX]);

/* Returns NULL if the lock name is valid. Otherwise it returns the rest of an error sentence, such
 * as "is empty". */
const char *fl_name_fault(struct fl_str name);
/* Returns NULL if the length of a lease is valid, or else the rest of an error sentence. */
const char *fl_lease_fault(uint32_t lease_ms);
/* Validates an acquire, whichever interface it came from. Returns NULL if it is valid. Otherwise it
 * returns the name of the first invalid field, as in lock.proto, and sets `ret_why` to the rest of
 * the error sentence. */
const char *fl_terms_fault(struct fl_part first, uint32_t wait_ms, const struct fl_terms *terms,
                           bool is_fast, const char **ret_why);
#define FL_TERMS_WHY_BYTES (FL_TERMS_NAME_MAX + 32)
/* Adds detail to the `why` from fl_terms_fault(). If the error is a duplicate name, it writes `why`
 * and that name to `out`, and returns `out`. Otherwise it returns `why` unchanged. */
const char *fl_terms_explain(struct fl_str first, const struct fl_terms *terms, const char *why,
                             char out[FL_TERMS_WHY_BYTES]);
/* Whether any name asks for several permits. */
bool fl_terms_take_several(const struct fl_terms *terms);
/* Returns the name of the first field that the basic encoding of an acquire cannot express, or NULL
 * if there is none. That encoding has only a short minimum hold. */
const char *fl_terms_beyond_basic(const struct fl_terms *terms);

/* Encodes or decodes the terms. The encoding is a varint with one bit for each option that is set,
 * followed by the values of those options. */
void fl_terms_code(struct fl_codec *codec, struct fl_terms *terms);

#endif
