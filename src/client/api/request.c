/* Checks the arguments of an acquire, and copies them into the request of a new lock. */
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/stderr.h"
#include "client/api/lock.h"

#define PART_HEAD_MAX 40 /* the longest encoding of a part without its name: four varints */

static struct fl_part part_of(const struct fl_set_member *member,
                              const struct fl_acquire_options *options)
{
    struct fl_part part = {fl_str_from(member->name), member->mode, member->limit, member->take};

    if (part.mode == 0 && part.limit == 0) {
        part.mode = options->mode;
        part.limit = options->limit;
    }
    if (part.mode == 0)
        part.mode = FL_EXCLUSIVE;
    if (part.mode == FL_COUNTED && part.take == 0)
        part.take = options->take;
    return part;
}

static bool is_lease(const struct fl_acquire_options *options)
{
    return options->lease_ms != 0 || options->lease_id != NULL;
}

static bool has_no_mode(const struct fl_set_member *members, size_t n,
                        const struct fl_acquire_options *options)
{
    for (size_t i = 0; i < n; i++)
        if (members[i].mode != 0)
            return false;
    return options->mode == 0;
}

/* Checks only the arguments that are never sent to the servers. fl_terms_fault() checks the
 * others. */
static int check_arguments(const struct fl_set_member *members, size_t n,
                           const struct fl_acquire_options *options, struct fl_error_info *error)
{
    bool has_unused_take = options->take != 0;

    if (members == NULL || n == 0 || n > FL_TERMS_PARTS_MAX)
        return fl_error_set_invalid(error, "names", "must list 1 to 64 locks");
    if (fl_error_check_reserved(error, options->reserved, sizeof options->reserved) < 0)
        return FL_E_INVALID;
    for (size_t i = 0; i < n; i++)
        has_unused_take &= members[i].take != 0 || part_of(&members[i], options).take == 0;
    if (has_unused_take)
        return fl_error_set_invalid(error, "take", "is only valid in mode COUNTED, with a limit");
    if (options->tier != FL_STRICT && options->tier != FL_FAST)
        return fl_error_set_invalid(error, "tier", "must be strict or fast");
    if (options->newest_only && options->wait_ms == FL_WAIT_FOREVER)
        return fl_error_set_invalid(error, "wait_ms", "must be at most 30 days with newest_only");
    if (is_lease(options) && options->max_hold_ms != 0)
        return fl_error_set_invalid(
            error, "max_hold_ms", "is not valid for a lease: take a shorter lease, and extend it");
    if (options->lease_id == NULL)
        return FL_OK;
    if (options->lease_id[0] == '\0' || strlen(options->lease_id) >= FL_LEASE_ID_SIZE)
        return fl_error_set_invalid(error, "lease_id", "must be 32 hexadecimal digits or a UUID");
    if (options->tier == FL_FAST)
        return fl_error_set_invalid(error, "lease_id", "is only valid for tier STRICT");
    return FL_OK;
}

static int check_terms(struct fl_part first, const struct fl_terms *terms,
                       const struct fl_acquire_options *options, struct fl_error_info *error)
{
    uint32_t wait_ms = options->wait_ms != FL_WAIT_FOREVER ? options->wait_ms : 0;
    const char *why, *field = fl_terms_fault(first, wait_ms, terms, options->tier == FL_FAST, &why);
    char explained[FL_TERMS_WHY_BYTES];

    if (field == NULL)
        return FL_OK;
    why = fl_terms_explain(first.name, terms, why, explained);
    /* Translate the field names of lock.proto, because the client libraries have no argument named
     * `locks`. */
    if (strchr(field, '.') != NULL)
        field = strchr(field, '.') + 1;
    return fl_error_set_invalid(error, strcmp(field, "locks") == 0 ? "names" : field, why);
}

/* Warns of combinations of options that are valid, but probably not what the caller meant. */
void fl_request__warn(const struct fl_lock *lock)
{
    FL_NOT_CANCELLED;
    static atomic_uint warned; /* one bit for each of `rows` that has been reported */
    const struct fl_terms *terms = &lock->hold.request.terms;
    bool has_delay = lock->client->service.wire.lock_delay_ms != 0;
    bool is_fast = lock->hold.request.tier == FL_FAST;
    bool has_deadline = lock->hold.first_backend->has_deadline;
    bool only_finds = has_deadline && terms->lease_ms == 0;
    const struct {
        bool applies;
        const char *option, *lock;
    } rows[] = {
        {is_fast && lock->warns_of_waiter, "on_waiter", "a fast lock"},
        {has_deadline && lock->warns_of_waiter, "on_waiter", "a lease"},
        {has_deadline && has_delay, "lock_delay_ms", "a lease"},
        {only_finds && terms->value.len != 0, "value", "an existing lease"},
        {only_finds && terms->min_hold_ms != 0, "min_hold_ms", "an existing lease"},
        {only_finds && terms->newest_only, "newest_only", "an existing lease"},
    };

    for (unsigned i = 0; i < FL_ARRAY_LEN(rows); i++)
        if (rows[i].applies && (atomic_fetch_or(&warned, 1u << i) >> i & 1) == 0)
            fl_stderr_printf("libfencelock: %s has no effect on %s\n", rows[i].option,
                             rows[i].lock);
}

/* A caller that waits forever evidently wants its turn, so it gets no warning. A caller with a
 * limited wait probably wants a job to run only once. */
void fl_request__warn_of_long_wait(const struct fl_client_request *request)
{
    FL_NOT_CANCELLED;
    static atomic_bool has_warned;

    if (request->terms.min_hold_ms == 0 || request->wait_ms < request->terms.min_hold_ms ||
        request->wait_ms == FL_WAIT_FOREVER || atomic_exchange(&has_warned, true))
        return;
    fl_stderr_printf(
        "fencelock: warning: the wait for %s is at least as long as the lock's minimum hold, "
        "so each waiting client can get the lock in turn and repeat the job. To run a job "
        "once, make the wait far shorter (in the CLI: --at-least 5m --wait 1m)\n",
        request->name);
}

/* Returns a new lock whose request is a copy of the arguments, or NULL if there is no memory. */
static struct fl_lock *copy_arguments(const struct fl_set_member *members, size_t n,
                                      const struct fl_acquire_options *options)
{
    const struct fl_part first = part_of(&members[0], options);
    const struct fl_str value = fl_str_from(options->value);
    /* This buffer uses memory inside the lock, because a growing buffer aborts the process if it
     * runs out of memory. */
    struct fl_buf also = {0};
    struct fl_lock *lock;
    char *value_copy;

    for (size_t i = 1; i < n; i++)
        also.capacity += fl_str_from(members[i].name).len + PART_HEAD_MAX;
    lock = calloc(1, sizeof *lock + first.name.len + 1 + value.len + 1 + also.capacity);
    if (lock == NULL)
        return NULL;
    value_copy = lock->name + first.name.len + 1;
    fl_error_copy_text(lock->name, first.name.len + 1, members[0].name);
    fl_error_copy_text(value_copy, value.len + 1, options->value);
    also.data = (uint8_t *)value_copy + value.len + 1;
    for (size_t i = 1; i < n; i++)
        fl_part_put(&also, part_of(&members[i], options));
    lock->hold.request = (struct fl_client_request){.name = lock->name,
                                                    .mode = (int)first.mode,
                                                    .limit = first.limit,
                                                    .wait_ms = options->wait_ms,
                                                    .terms = {.min_hold_ms = options->min_hold_ms,
                                                              .lease_ms = options->lease_ms,
                                                              .take = first.take,
                                                              .newest_only = options->newest_only,
                                                              .value = {value_copy, value.len},
                                                              .also = fl_buf_str(&also)}};
    return lock;
}

static void choose_backend(struct fl_lock *lock, const struct fl_acquire_options *options,
                           bool takes_any_mode)
{
    lock->hold.tier = options->tier;
    lock->hold.first_backend = options->tier == FL_FAST ? &fl_direct_backend : &fl_session_backend;
    lock->hold.backend_data = &lock->direct;
    if (is_lease(options)) {
        lock->hold.first_backend = &fl_lease_backend;
        lock->lease.has_given_id = options->lease_id != NULL;
        lock->lease.takes_any_mode = takes_any_mode;
        fl_error_copy_text(lock->lease.id, sizeof lock->lease.id, options->lease_id);
    }
}

int fl_request__new_lock(const struct fl_set_member *members, size_t n_members,
                         const struct fl_acquire_options *options, struct fl_lock **ret_lock,
                         struct fl_error_info *error)
{
    struct fl_part first, parts[FL_TERMS_PARTS_MAX];
    struct fl_lock *lock;
    int r = check_arguments(members, n_members, options, error);

    if (r < 0)
        return r;
    lock = copy_arguments(members, n_members, options);
    if (lock == NULL)
        return fl_error_set_nomem(error);
    choose_backend(lock, options, has_no_mode(members, n_members, options));
    first = part_of(&members[0], options);
    r = check_terms(first, &lock->hold.request.terms, options, error);
    if (r == FL_OK &&
        fl_hold_set_members(&lock->hold, parts,
                            fl_parts_sort(first, lock->hold.request.terms.also, parts)) < 0)
        r = fl_error_set_nomem(error);
    if (r < 0)
        free(lock);
    *ret_lock = r == FL_OK ? lock : NULL;
    return r;
}

const struct fl_set_member *fl_lock_member(const struct fl_lock *lock, size_t index)
{
    return lock != NULL && index < lock->hold.request.n_members ? &lock->hold.request.members[index]
                                                                : NULL;
}

size_t fl_lock_slots(const struct fl_lock *lock, const int32_t **ret_slots)
{
    const struct fl_set_member *member, *found = NULL;

    for (size_t i = 0; (member = fl_lock_member(lock, i)) != NULL; i++)
        if (member->slot != FL_NO_SLOT && (found == NULL || strcmp(member->name, lock->name) == 0))
            found = member;
    if (ret_slots != NULL)
        *ret_slots = found != NULL ? found->slots : NULL;
    return found != NULL ? found->take : 0;
}

int32_t fl_lock_slot(const struct fl_lock *lock)
{
    const int32_t *slots;

    return fl_lock_slots(lock, &slots) != 0 ? slots[0] : FL_NO_SLOT;
}
