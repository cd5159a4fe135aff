#include "base/terms.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { EXCLUSIVE = 1, COUNTED = 3 };

/* --- Parts --- */

enum { MODE_HAS_TAKE = 8 };

static bool has_take(struct fl_part part)
{
    return part.take > (part.mode == COUNTED ? 1 : 0);
}

void fl_part_put(struct fl_buf *also, struct fl_part part)
{
    /* An invalid mode is written as 0, which is invalid too but cannot be mistaken for
     * MODE_HAS_TAKE. */
    unsigned mode = part.mode <= COUNTED ? part.mode : 0;

    fl_buf_put_varint(also, mode | (has_take(part) ? MODE_HAS_TAKE : 0u));
    fl_buf_put_varint(also, part.limit);
    fl_buf_put_str(also, part.name);
    if (has_take(part))
        fl_buf_put_varint(also, part.take);
}

static void read_part(struct fl_reader *r, struct fl_part *part)
{
    struct fl_codec codec = {.from = r};

    *part = (struct fl_part){0};
    fl_codec_varint32(&codec, &part->mode);
    fl_codec_varint32(&codec, &part->limit);
    fl_codec_str(&codec, &part->name, SIZE_MAX);
    if (part->mode & MODE_HAS_TAKE) {
        part->mode -= MODE_HAS_TAKE;
        fl_codec_varint32(&codec, &part->take);
        r->failed |= !has_take(*part);
    }
}

bool fl_part_next(struct fl_str *also, struct fl_part *ret_part)
{
    struct fl_reader r;

    if (also->len == 0)
        return false;
    r = fl_reader_from(also->data, also->len);
    read_part(&r, ret_part);
    if (fl_reader_failed(&r))
        return false;
    *also = (struct fl_str){also->data + r.at, also->len - r.at};
    return true;
}

static int compare_parts(const void *a, const void *b)
{
    return fl_str_compare(((const struct fl_part *)a)->name, ((const struct fl_part *)b)->name);
}

unsigned fl_parts_sort(struct fl_part first, struct fl_str also,
                       struct fl_part ret_parts[FL_TERMS_PARTS_MAX])
{
    unsigned n = 1;

    ret_parts[0] = first;
    while (n < FL_TERMS_PARTS_MAX && fl_part_next(&also, &ret_parts[n]))
        n++;
    if (n > 1)
        qsort(ret_parts, n, sizeof *ret_parts, compare_parts);
    return also.len == 0 ? n : 0;
}

/* --- The check --- */

#define NAME_TWICE "has a name twice"

static const char *fault(const char *field, const char *why, const char **ret_why)
{
    *ret_why = why;
    return why != NULL ? field : NULL;
}

const char *fl_name_fault(struct fl_str name)
{
    if (name.len == 0)
        return "is empty";
    if (name.len > FL_TERMS_NAME_MAX)
        return "is longer than 512 bytes";
    if (!fl_str_is_utf8(name))
        return "is not valid UTF-8";
    return fl_str_has_control(name) ? "has a control character" : NULL;
}

const char *fl_lease_fault(uint32_t lease_ms)
{
    return lease_ms < FL_TERMS_LEASE_MS_MIN || lease_ms > FL_TERMS_LEASE_MS_MAX
               ? "must be from 1000 to 2592000000 ms (30 days)"
               : NULL;
}

static const char *part_fault(struct fl_part part, bool is_first, const char **ret_why)
{
    const char *limit = is_first ? "limit" : "locks.limit";
    const char *take = is_first ? "take" : "locks.take";

    if (part.mode < EXCLUSIVE || part.mode > COUNTED)
        return fault(is_first ? "mode" : "locks.mode", "must be EXCLUSIVE, SHARED or COUNTED",
                     ret_why);
    if (part.mode == COUNTED && (part.limit == 0 || part.limit > FL_TERMS_LIMIT_MAX))
        return fault(limit, "must be from 1 to 1000000 in mode COUNTED", ret_why);
    if (part.mode != COUNTED && part.limit != 0)
        return fault(limit, "is only valid in mode COUNTED", ret_why);
    if (part.mode != COUNTED && part.take != 0)
        return fault(take, "is only valid in mode COUNTED, with a limit", ret_why);
    if (part.take > part.limit)
        return fault(take, "must be from 1 to the limit", ret_why);
    return fault(is_first ? "name" : "locks.name", fl_name_fault(part.name), ret_why);
}

static const char *set_fault(struct fl_part first, const struct fl_terms *terms,
                             const char **ret_why)
{
    struct fl_part parts[FL_TERMS_PARTS_MAX];
    unsigned n = fl_parts_sort(first, terms->also, parts);
    uint32_t n_permits = 0;

    if (n == 0)
        return fault("locks", "has too many names: a set has at most 64", ret_why);
    for (unsigned i = 0; i < n; i++) {
        const char *field = part_fault(parts[i], false, ret_why);

        if (field != NULL)
            return field;
        if (i != 0 && fl_str_equal(parts[i - 1].name, parts[i].name))
            return fault("locks", NAME_TWICE, ret_why);
        n_permits += parts[i].mode == COUNTED ? fl_part_permits(parts[i]) : 0;
    }
    if (n_permits > FL_TERMS_RANGES_MAX)
        return fault("locks.take",
                     "must add up to at most 4000 permits for all names in one request", ret_why);
    return terms->newest_only ? fault("newest_only", "is not valid for a set", ret_why) : NULL;
}

static const char *value_fault(struct fl_str value)
{
    if (value.len > FL_TERMS_VALUE_MAX)
        return "is longer than 1024 bytes";
    if (value.len != 0 && (!fl_str_is_utf8(value) || memchr(value.data, 0, value.len) != NULL))
        return "is not valid UTF-8, or contains a zero byte";
    return NULL;
}

const char *fl_terms_fault(struct fl_part first, uint32_t wait_ms, const struct fl_terms *terms,
                           bool is_fast, const char **ret_why)
{
    const char *field;

    first.take = terms->take;
    field = part_fault(first, true, ret_why);
    if (field != NULL)
        return field;
    if (is_fast && wait_ms > FL_TERMS_BASIC_WAIT_MS_MAX)
        return fault("wait_ms", "must be at most 86400000 ms (a day) with tier FAST", ret_why);
    if (wait_ms > FL_TERMS_WAIT_MS_MAX)
        return fault("wait_ms", "must be at most 2592000000 ms (30 days)", ret_why);
    if (is_fast && first.mode != EXCLUSIVE)
        return fault("mode", "must be EXCLUSIVE with tier FAST", ret_why);
    if (is_fast)
        return fault(terms->min_hold_ms != 0 ? "min_hold_ms" : fl_terms_beyond_basic(terms),
                     "is only valid for tier STRICT", ret_why);
    if (terms->min_hold_ms > FL_TERMS_LEASE_MS_MAX)
        return fault("min_hold_ms", "must be at most 2592000000 ms (30 days)", ret_why);
    if (terms->resume && terms->lease_ms == 0)
        return fault("resume", "needs lease_ms", ret_why);
    if (terms->lease_ms != 0)
        field = fault("lease_ms", fl_lease_fault(terms->lease_ms), ret_why);
    if (field == NULL)
        field = fault("value", value_fault(terms->value), ret_why);
    return field == NULL && terms->also.len != 0 ? set_fault(first, terms, ret_why) : field;
}

const char *fl_terms_explain(struct fl_str first, const struct fl_terms *terms, const char *why,
                             char out[FL_TERMS_WHY_BYTES])
{
    struct fl_part parts[FL_TERMS_PARTS_MAX];
    unsigned n = strcmp(why, NAME_TWICE) == 0
                     ? fl_parts_sort((struct fl_part){.name = first}, terms->also, parts)
                     : 0;

    for (unsigned i = 1; i < n; i++) {
        if (fl_str_equal(parts[i - 1].name, parts[i].name)) {
            snprintf(out, FL_TERMS_WHY_BYTES, NAME_TWICE ": %.*s", FL_STR_ARGS(parts[i].name));
            return out;
        }
    }
    return why;
}

bool fl_terms_take_several(const struct fl_terms *terms)
{
    struct fl_part part = {.take = terms->take};
    struct fl_str also = terms->also;

    while (part.take <= 1)
        if (!fl_part_next(&also, &part))
            return false;
    return true;
}

const char *fl_terms_beyond_basic(const struct fl_terms *terms)
{
    if (terms->lease_ms != 0)
        return "lease_ms";
    if (terms->also.len != 0)
        return "locks";
    if (terms->value.len != 0)
        return "value";
    if (terms->newest_only)
        return "newest_only";
    if (terms->min_hold_ms > FL_TERMS_BASIC_MIN_HOLD_MS_MAX)
        return "min_hold_ms";
    if (fl_terms_take_several(terms))
        return "take";
    if (terms->resume)
        return "resume";
    if (terms->replaces_fast)
        return "tier";
    return terms->wait_for_self ? "wait_for_self" : NULL;
}

/* --- Bytes --- */

enum {
    MIN_HOLD = 1,
    LEASE = 2,
    NEWEST_ONLY = 4,
    VALUE = 8,
    ALSO = 16,
    TAKE = 32,
    WAIT_FOR_SELF = 64,
    RESUME = 128,
    REPLACES_FAST = 256
};

static uint32_t bits_of(const struct fl_terms *terms)
{
    return (terms->min_hold_ms != 0 ? MIN_HOLD : 0u) | (terms->lease_ms != 0 ? LEASE : 0u) |
           (terms->newest_only ? NEWEST_ONLY : 0u) | (terms->value.len != 0 ? VALUE : 0u) |
           (terms->also.len != 0 ? ALSO : 0u) | (terms->wait_for_self ? WAIT_FOR_SELF : 0u) |
           (terms->resume ? RESUME : 0u) | (fl_terms_take_several(terms) ? TAKE : 0u) |
           (terms->replaces_fast ? REPLACES_FAST : 0u);
}

/* Encodes or decodes the number of permits for the first name. The TAKE bit, and so this field, is
 * present even if only another name of the set takes several permits. */
static void code_take(struct fl_codec *codec, uint32_t *take)
{
    uint32_t more = *take > 1 ? *take - 1 : 0;

    fl_codec_varint32(codec, &more);
    if (codec->from != NULL) {
        codec->from->failed |= more >= FL_TERMS_LIMIT_MAX;
        *take = more != 0 ? more + 1 : 0;
    }
}

void fl_terms_code(struct fl_codec *codec, struct fl_terms *terms)
{
    uint32_t bits = bits_of(terms);

    fl_codec_varint32(codec, &bits);
    if (bits & MIN_HOLD)
        fl_codec_varint32(codec, &terms->min_hold_ms);
    if (bits & LEASE)
        fl_codec_varint32(codec, &terms->lease_ms);
    terms->newest_only = (bits & NEWEST_ONLY) != 0;
    terms->wait_for_self = (bits & WAIT_FOR_SELF) != 0;
    terms->resume = (bits & RESUME) != 0;
    terms->replaces_fast = (bits & REPLACES_FAST) != 0;
    if (bits & VALUE)
        fl_codec_str(codec, &terms->value, SIZE_MAX);
    if (bits & ALSO)
        fl_codec_str(codec, &terms->also, SIZE_MAX);
    if (bits & TAKE)
        code_take(codec, &terms->take);
    /* Decoding fails if a bit is unknown, or if it announces an option whose value is empty. */
    if (codec->from != NULL && bits != bits_of(terms))
        codec->from->failed = true;
}
