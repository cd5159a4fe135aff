/* The terms of an acquire: all that it asks for beyond one name and a wait. They travel as one
 * structure from the client through the gateway into the log, with one check and one encoding.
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
#define FL_TERMS_LEASE_MS_MAX 2592000000u /* 30 days; also for a minimum hold */
#define FL_TERMS_WAIT_MS_MAX  FL_TERMS_LEASE_MS_MAX
/* The longest wait of format level 2, and of the fast tier: a day. */
#define FL_TERMS_BASIC_WAIT_MS_MAX 86400000u
/* The slots of a grant are at most this many ranges, so that it fits a message and a record of a
 * snapshot. A request waits while the free slots are more scattered. A set reserves permits before
 * it gets slots, so it takes at most this many permits. */
#define FL_TERMS_RANGES_MAX 4000u
/* The longest minimum hold of format level 1. */
#define FL_TERMS_BASIC_MIN_HOLD_MS_MAX 600000u

/* One name of a request. */
struct fl_part {
    struct fl_str name;
    unsigned mode;  /* as in lock.proto: 1 exclusive, 2 shared, 3 counted */
    uint32_t limit; /* counted only */
    uint32_t take;  /* counted only: the number of permits; 0: one */
};

static inline uint32_t fl_part_permits(struct fl_part part)
{
    return part.take != 0 ? part.take : 1;
}

/* All zero: a plain lock. Strings are borrowed. */
struct fl_terms {
    uint32_t min_hold_ms; /* others are kept out for this time from the grant */
    uint32_t lease_ms;
    uint32_t take; /* of the first name */
    bool newest_only;
    bool wait_for_self; /* a hold of the same session in another mode is no conflict */
    bool resume;        /* of a lease: only continues a request that holds or waits */
    /* The client wants a fast lock, and its gateway has no Redis. This strict lock is a stand-in,
     * for as long as the cluster has none either (N12). */
    bool replaces_fast;
    struct fl_str value;
    struct fl_str also; /* the further names of a set, written by fl_part_put() */
};

void fl_part_put(struct fl_buf *also, struct fl_part part);
/* Takes the first part off `also`. False: there is none, or it is malformed. */
bool fl_part_next(struct fl_str *also, struct fl_part *ret_part);
/* All names of a request in byte order. Returns their number; 0: too many, or malformed. */
unsigned fl_parts_sort(struct fl_part first, struct fl_str also,
                       struct fl_part ret_parts[FL_TERMS_PARTS_MAX]);

/* What is invalid, as the rest of a sentence ("is empty"); NULL: the name is valid. */
const char *fl_name_fault(struct fl_str name);
/* The same for the length of a lease. */
const char *fl_lease_fault(uint32_t lease_ms);
/* The check of an acquire, for all interfaces. Returns the first invalid field, named as in
 * lock.proto, and sets `ret_why` to the rest of the sentence; NULL: valid. */
const char *fl_terms_fault(struct fl_part first, uint32_t wait_ms, const struct fl_terms *terms,
                           bool is_fast, const char **ret_why);
#define FL_TERMS_WHY_BYTES (FL_TERMS_NAME_MAX + 32)
/* Returns `why` of fl_terms_fault(), or `out` with the name that it is about added. */
const char *fl_terms_explain(struct fl_str first, const struct fl_terms *terms, const char *why,
                             char out[FL_TERMS_WHY_BYTES]);
/* Whether any name asks for several permits, which needs format level 3. */
bool fl_terms_take_several(const struct fl_terms *terms);
/* The first field that format level 1 cannot express; NULL: none. */
const char *fl_terms_beyond_basic(const struct fl_terms *terms);
/* The same for format level 2. */
const char *fl_terms_beyond_level_2(const struct fl_terms *terms);

/* A varint with one bit for each option that is set, then these options. */
void fl_terms_code(struct fl_codec *codec, struct fl_terms *terms);

#endif
