/* An extra holds the data that a claim needs beyond a plain lock, such as a value or a set's names.
 * Extras are stored separately, so that they cost a plain lock only one bit. */
#include "core/internal.h"

#include <stdlib.h>
#include <string.h>

static bool is_of_claim(const void *value, const void *key)
{
    return ((const struct extra *)value)->claim == *(const fl_handle *)key;
}

static size_t memory_of(const struct extra *extra)
{
    return sizeof *extra + extra->value_len + extra->parts_len + 16;
}

struct extra *fl_extra__find(const struct fl_machine *m, fl_handle claim)
{
    return fl_map_find(&m->extras, fl_hash_mix64(claim), is_of_claim, &claim);
}

struct extra *fl_extra_add(struct fl_machine *m, fl_handle claim, struct fl_str value,
                           struct fl_str parts)
{
    struct extra *extra = fl_xcalloc(1, sizeof *extra + value.len + parts.len);

    extra->claim = claim;
    extra->permits = ONE_PERMIT;
    extra->value_len = (uint16_t)value.len;
    extra->parts_len = (uint16_t)parts.len;
    fl_list_init(&extra->reserved);
    if (value.len != 0)
        memcpy(extra->bytes, value.data, value.len);
    if (parts.len != 0)
        memcpy(extra->bytes + value.len, parts.data, parts.len);
    fl_map_insert(&m->extras, fl_hash_mix64(claim), extra);
    fl_claim_at(m, claim)->has_extra = 1;
    m->other_memory += memory_of(extra);
    fl_usage_charge(fl_claim_session(m, fl_claim_at(m, claim)), (int64_t)memory_of(extra));
    return extra;
}

struct extra *fl_extra_need(struct fl_machine *m, fl_handle claim)
{
    struct extra *extra = fl_extra(m, claim);

    return extra != NULL ? extra : fl_extra_add(m, claim, FL_STR(""), FL_STR(""));
}

struct extra *fl_extra_take(struct fl_machine *m, fl_handle claim)
{
    struct extra *extra = fl_extra__find(m, claim);

    fl_map_remove(&m->extras, fl_hash_mix64(claim), extra);
    fl_claim_at(m, claim)->has_extra = 0;
    m->other_memory -= memory_of(extra);
    fl_usage_charge(fl_claim_session(m, fl_claim_at(m, claim)), -(int64_t)memory_of(extra));
    return extra;
}

struct fl_str fl_extra_value(const struct extra *extra)
{
    return extra != NULL ? (struct fl_str){extra->bytes, extra->value_len} : FL_STR("");
}

struct fl_str fl_extra_parts(const struct extra *extra)
{
    return extra != NULL ? (struct fl_str){extra->bytes + extra->value_len, extra->parts_len}
                         : FL_STR("");
}

void fl_extras_deinit(struct fl_machine *m)
{
    size_t cursor = 0;

    for (struct extra *extra; (extra = fl_map_next(&m->extras, &cursor)) != NULL;) {
        fl_permits_deinit(&extra->permits);
        free(extra);
    }
    fl_map_deinit(&m->extras);
}
