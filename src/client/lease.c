#include "client/lease.h"

#include <fencelock/lease.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "base/alloc.h"
#include "base/lease.h"
#include "client/call.h"
#include "client/clock.h"
#include "client/cluster.h"
#include "client/request.h"

#define PATH "/fencelock.v1.LockService/"

/* The margin for clock rates grows with the wait: an hour in the queue would use up a lease of a
 * minute. If the call took more than this part of the lease, a second call asks what is left. */
#define SLOW_CALL_PART 10

struct fl_lease {
    struct fl_lock *lock;
    char id[FL_LEASE_ID_SIZE];
    bool has_given_id; /* so another process may be working under this lease */
    bool is_released;
    bool takes_any_mode;
    _Atomic uint64_t until_ms;
    struct fl_timer deadline;
    struct lease_call *acquire; /* until its answer */
};

/* One call about a lease. It is a running operation, so that a closing client cancels it. */
struct lease_call {
    struct fl_query query;
    struct fl_lock *lock; /* with a reference */
    struct fl_op *caller; /* of an extension or a release; NULL: nobody waits */
    char id[FL_LEASE_ID_SIZE];
    uint64_t sent_ms; /* of the last attempt */
    unsigned attempts;
    union {
        struct fl_wire_acquire acquire;
        Fencelock__V1__ExtendLeaseRequest extend;
        Fencelock__V1__ReleaseLeaseRequest release;
    };
};

typedef void call_done(struct fl_call *call, void *response, const struct fl_error_info *error);

/* ---- Calls ---- */

static struct lease_call *lease_call_of(struct fl_call *call)
{
    return FL_CONTAINER_OF(call, struct lease_call, query.call);
}

/* NULL: out of memory; `caller` is finished then. */
static struct lease_call *new_call(struct fl_lock *lock, struct fl_op *caller)
{
    struct lease_call *c = calloc(1, sizeof *c);
    struct fl_error_info error;

    if (c == NULL) {
        fl_error_set_nomem(&error);
        if (caller != NULL)
            fl_client__finish(lock->client, caller, &error);
        return NULL;
    }
    c->lock = lock;
    c->caller = caller;
    memcpy(c->id, lock->lease->id, sizeof c->id);
    c->query.job.op.cancel = fl_query__cancel;
    fl_list_append(&lock->client->running, &c->query.job.op.link);
    atomic_fetch_add(&lock->refs, 1);
    return c;
}

static void end_call(struct fl_call *call, void *response, const struct fl_error_info *error)
{
    struct lease_call *c = lease_call_of(call);

    fl_list_remove(&c->query.job.op.link);
    if (c->caller != NULL)
        fl_client__finish(c->lock->client, c->caller, error);
    fl_unpacked_free(response);
    fl_lock__unref(c->lock);
    free(c);
}

static void note_attempt(struct fl_call *call)
{
    lease_call_of(call)->sent_ms = fl_client_now_ms();
    lease_call_of(call)->attempts++;
}

static void send_extension(struct lease_call *c, uint32_t lease_ms, call_done *done)
{
    fencelock__v1__extend_lease_request__init(&c->extend);
    c->extend.lease_id = c->id;
    c->extend.name = c->lock->name;
    c->extend.lease_ms = lease_ms;
    c->query.call = (struct fl_call){.path = PATH "ExtendLease",
                                     .request = &c->extend.base,
                                     .type = &fencelock__v1__extend_lease_response__descriptor,
                                     .is_repeatable = true,
                                     .prepare = note_attempt,
                                     .done = done};
    fl_call__start(c->lock->client, &c->query.call);
}

static void send_lease_release(struct fl_lock *lock, struct fl_op *caller, call_done *done)
{
    struct lease_call *c = new_call(lock, caller);

    if (c == NULL)
        return;
    fencelock__v1__release_lease_request__init(&c->release);
    c->release.lease_id = c->id;
    c->release.name = lock->name;
    c->release.token = lock->request.token;
    c->query.call = (struct fl_call){.path = PATH "ReleaseLease",
                                     .request = &c->release.base,
                                     .is_repeatable = true,
                                     .done = done};
    fl_call__start(lock->client, &c->query.call);
}

/* ---- The deadline ---- */

static void trust_for(const struct lease_call *c, uint32_t ms)
{
    uint64_t until_ms = c->sent_ms + fl_lease_validity_ms(ms);

    if (until_ms > c->lock->lease->until_ms)
        c->lock->lease->until_ms = until_ms;
}

static bool has_run_out(const struct fl_lock *lock)
{
    return fl_client_now_ms() >= lock->lease->until_ms;
}

static void lose_lease(struct fl_lock *lock)
{
    if (!lock->lease->is_released)
        fl_lock__lost(lock, FL_LOST_LEASE_ENDED, "", "");
    fl_lease__detach(lock);
}

static void on_deadline(struct fl_timer *timer, uint64_t now_ms)
{
    struct fl_lease *lease = FL_CONTAINER_OF(timer, struct fl_lease, deadline);

    (void)now_ms;
    if (has_run_out(lease->lock) ||
        fl_timer_set(lease->lock->client->loop, timer, lease->until_ms) < 0)
        lose_lease(lease->lock);
}

int fl_lease__attach(struct fl_lock *lock, const char *id, bool takes_any_mode)
{
    lock->lease = malloc(sizeof *lock->lease);
    if (lock->lease == NULL)
        return FL_E_NOMEM;
    *lock->lease = (struct fl_lease){.lock = lock,
                                     .has_given_id = id != NULL,
                                     .takes_any_mode = takes_any_mode,
                                     .deadline = FL_TIMER_INIT(on_deadline)};
    fl_error_copy_text(lock->lease->id, sizeof lock->lease->id, id);
    return FL_OK;
}

void fl_lease__detach(struct fl_lock *lock)
{
    if (!fl_list_is_linked(&lock->link))
        return;
    fl_list_remove(&lock->link);
    fl_timer_clear(lock->client->loop, &lock->lease->deadline);
    fl_lock__unref(lock);
}

uint64_t fl_lease__until_ms(const struct fl_lock *lock)
{
    return lock->lease->until_ms;
}

/* ---- Acquire ---- */

static bool may_be_granted(const struct lease_call *c, int code)
{
    return c->attempts > 1 || code == FL_E_UNREACHABLE || code == FL_E_NO_LEADER ||
           code == FL_E_CLOSED || code == FL_E_NOMEM || code == FL_E_INTERNAL;
}

/* `error` NULL: granted. */
static void end_acquire(struct lease_call *c, void *response, const struct fl_error_info *error)
{
    struct fl_lock *lock = c->lock;
    struct fl_lease *lease = lock->lease;
    struct fl_error_info no_memory;

    lease->acquire = NULL;
    if (error == NULL && fl_timer_set(lock->client->loop, &lease->deadline, lease->until_ms) < 0) {
        fl_error_set_nomem(&no_memory);
        error = &no_memory;
    }
    if (error == NULL) {
        fl_lock__granted(lock);
    } else {
        if (may_be_granted(c, error->code) && !lease->has_given_id && !lock->client->is_stopping)
            send_lease_release(lock, NULL, end_call); /* nobody else knows the ID */
        fl_lock__refused(lock, error);
        fl_lock__ended(lock);
    }
    end_call(&c->query.call, response, NULL);
}

/* The lease must have each name that the caller expects, in its mode. It may have more. */
static int adopt_names(struct fl_lock *lock, const Fencelock__V1__ExtendLeaseResponse *found,
                       struct fl_error_info *error)
{
    struct fl_client_request *request = &lock->request;
    struct fl_part parts[FL_TERMS_PARTS_MAX];
    unsigned n = 0, n_matched = 0;

    for (; n < found->n_locks && n < FL_TERMS_PARTS_MAX; n++) {
        const Fencelock__V1__HeldLock *held = found->locks[n];
        const struct fl_set_member *wanted = &request->members[n_matched];

        parts[n] = (struct fl_part){fl_str_from(held->name), held->mode, held->limit};
        if (n_matched == request->n_members || strcmp(wanted->name, held->name) != 0)
            continue;
        if (!lock->lease->takes_any_mode &&
            (wanted->mode != parts[n].mode || wanted->limit != held->limit))
            return fl_error_set_invalid(
                error, "lease_id",
                "belongs to a lease with another mode or limit: give those of its acquire");
        n_matched++;
    }
    if (n_matched < request->n_members)
        return fl_error_set_invalid(error, "lease_id", "belongs to a lease on other names");
    if (fl_request__set_members(lock, parts, n) < 0)
        return fl_error_set_nomem(error);
    for (unsigned i = 0; i < n; i++)
        request->members[i].slot = FL_WIRE_SLOT(found->locks[i]);
    request->token = found->token;
    return FL_OK;
}

static void on_found(struct fl_call *call, void *response, const struct fl_error_info *error)
{
    const Fencelock__V1__ExtendLeaseResponse *found = response;
    struct lease_call *c = lease_call_of(call);
    struct fl_error_info unusable;

    if (error == NULL && adopt_names(c->lock, found, &unusable) < 0)
        error = &unusable;
    if (error == NULL)
        trust_for(c, found->lease_ms);
    end_acquire(c, response, error);
}

static void on_answered(struct fl_call *call, void *response, const struct fl_error_info *error)
{
    const Fencelock__V1__AcquireResponse *grant = response;
    struct lease_call *c = lease_call_of(call);
    struct fl_wire_answer answer;
    struct fl_error_info refusal;

    if (error != NULL) {
        end_acquire(c, NULL, error);
    } else if (fl_wire_answer(&answer, grant) < 0 || !grant->granted) {
        fl_request_refusal(&c->lock->request, &answer.event, &refusal);
        end_acquire(c, response, &refusal);
    } else if (fl_client_now_ms() - c->sent_ms > grant->lease_ms / SLOW_CALL_PART) {
        fl_unpacked_free(response);
        send_extension(c, 0, on_found);
    } else {
        fl_request_note_grant(&c->lock->request, &answer.event);
        trust_for(c, grant->waited_ms + grant->lease_ms);
        end_acquire(c, response, NULL);
    }
}

static void prepare_acquire(struct fl_call *call)
{
    struct lease_call *c = lease_call_of(call);
    uint64_t until_ms = c->lock->request.wait_until_ms;

    note_attempt(call);
    c->acquire.message.wait_ms = until_ms > c->sent_ms ? (uint32_t)(until_ms - c->sent_ms) : 0;
    call->route.name = fl_wait__queues_once(c->lock) ? NULL : c->lock->name;
}

static void send_lease_acquire(struct lease_call *c)
{
    struct fl_lock *lock = c->lock;
    uint64_t timeout_ms = (uint64_t)lock->request.wait_ms + lock->client->timeout_ms;

    lock->request.wait_until_ms = fl_client_now_ms() + lock->request.wait_ms;
    fl_wire_acquire(&c->acquire, &lock->request, lock->request.wait_ms);
    c->acquire.message.lease_id = c->id;
    c->acquire.message.client = lock->client->name;
    /* A wait leaves the queue with its call, so a second call would queue again. */
    c->query.call =
        (struct fl_call){.cluster = lock->cluster,
                         .path = PATH "Acquire",
                         .request = &c->acquire.message.base,
                         .type = &fencelock__v1__acquire_response__descriptor,
                         .is_repeatable = !fl_wait__queues_once(lock),
                         .timeout_ms = timeout_ms < UINT32_MAX ? (uint32_t)timeout_ms : UINT32_MAX,
                         .prepare = prepare_acquire,
                         .done = on_answered};
    fl_call__start(lock->client, &c->query.call);
}

void fl_lease__acquire(struct fl_lock *lock)
{
    struct fl_lease *lease = lock->lease;
    bool has_id = lease->has_given_id || fl_lease_new_id(lease->id) == FL_OK;
    struct fl_error_info error;

    lease->acquire = has_id ? new_call(lock, NULL) : NULL;
    if (lease->acquire == NULL) {
        if (has_id)
            fl_error_set_nomem(&error);
        else
            fl_error_set(&error, FL_E_INTERNAL, NULL, "no lease ID: getrandom() has failed");
        fl_lock__refused(lock, &error);
        fl_lock__ended(lock);
    } else if (lock->request.terms.lease_ms == 0) {
        send_extension(lease->acquire, 0, on_found);
    } else {
        send_lease_acquire(lease->acquire);
    }
}

void fl_lease__cancel(struct fl_lock *lock, const struct fl_error_info *error)
{
    fl_call__cancel(&lock->lease->acquire->query.call, error);
}

void fl_lease__connection_error(const struct fl_lock *lock, struct fl_error_info *error)
{
    const struct fl_call *call = &lock->lease->acquire->query.call;
    bool is_waiting = call->rpc != NULL && call->cluster->connect_error == FL_OK;

    *error = is_waiting ? (struct fl_error_info){0} : call->last_error;
}

/* ---- Extend and release ---- */

static void on_lease_released(struct fl_call *call, void *response,
                              const struct fl_error_info *error)
{
    struct fl_lock *lock = lease_call_of(call)->lock;
    struct fl_error_info lost;

    if (error != NULL && error->code == FL_E_LOST)
        lose_lease(lock);
    if (error == NULL) {
        lock->lease->is_released = true;
        atomic_store(&lock->is_over, true);
    }
    fl_lock__end_error(lock, &lost);
    end_call(call, response, lost.code != 0 ? &lost : error);
}

/* Also after the client's deadline: that of the cluster is later. */
void fl_lease__release(struct fl_lock *lock, struct fl_op *op)
{
    if (lock->lease->is_released && lock->end_code == FL_OK) {
        fl_client__finish(lock->client, op, NULL);
        return;
    }
    if (has_run_out(lock))
        lose_lease(lock);
    fl_lease__detach(lock);
    send_lease_release(lock, op, on_lease_released);
}

/* A lock that was invalid for a moment stays lost. True: `error` is set. */
static bool has_ended(struct fl_lock *lock, struct fl_error_info *error)
{
    if (has_run_out(lock))
        lose_lease(lock);
    if (fl_lock_valid(lock, 0))
        return false;
    fl_error_set(error, FL_E_LOST, "LOST", "%s: %s", lock->name,
                 fl_lost_cause_text(FL_LOST_LEASE_ENDED));
    return true;
}

static void on_extended(struct fl_call *call, void *response, const struct fl_error_info *error)
{
    const Fencelock__V1__ExtendLeaseResponse *extended = response;
    struct lease_call *c = lease_call_of(call);
    struct fl_error_info lost;

    /* With another token, the lease has ended, and somebody has used its ID again. */
    if (error != NULL ? error->code == FL_E_LOST : extended->token != c->lock->request.token)
        lose_lease(c->lock);
    if (has_ended(c->lock, &lost))
        error = &lost;
    if (error == NULL)
        trust_for(c, extended->lease_ms);
    end_call(call, response, error);
}

struct extension {
    struct fl_job job;
    uint32_t lease_ms;
};

static void start_extension(struct fl_op *op, struct fl_client *client)
{
    struct fl_error_info lost;
    struct lease_call *c;

    if (has_ended(op->lock, &lost)) {
        fl_client__finish(client, op, &lost);
        return;
    }
    c = new_call(op->lock, op);
    if (c != NULL)
        send_extension(c, FL_CONTAINER_OF(op, struct extension, job.op)->lease_ms, on_extended);
}

/* ---- The application's threads ---- */

static int check_extension(const struct fl_lock *lock, uint32_t lease_ms,
                           struct fl_error_info *error)
{
    const char *why = lease_ms != 0 ? fl_lease_fault(lease_ms) : NULL;

    if (lock == NULL || lock->lease == NULL)
        return fl_error_set_invalid(error, "lock", "is not a lease: heartbeats extend it");
    return why != NULL ? fl_error_set_invalid(error, "lease_ms", why) : FL_OK;
}

static struct fl_job *new_extension(struct fl_lock *lock, uint32_t lease_ms)
{
    struct extension *extension = malloc(sizeof *extension);

    if (extension == NULL)
        return NULL;
    *extension = (struct extension){.job.op = {.start = start_extension, .lock = lock},
                                    .lease_ms = lease_ms};
    return &extension->job;
}

int fl_extend(struct fl_lock *lock, uint32_t lease_ms, struct fl_error_info *error)
{
    int r = check_extension(lock, lease_ms, error);

    if (r == FL_OK)
        (void)fl_job__run(lock->client, new_extension(lock, lease_ms), &r, error);
    return r;
}

int fl_extend_async(struct fl_lock *lock, uint32_t lease_ms, fl_done_callback done, void *ctx,
                    struct fl_error_info *error)
{
    int r = check_extension(lock, lease_ms, error);

    return r < 0 ? r : fl_job__start(lock->client, new_extension(lock, lease_ms), done, ctx, error);
}

struct release_by_id {
    struct fl_query query;
    Fencelock__V1__ReleaseLeaseRequest request;
    char texts[];
};

static struct fl_job *new_release_by_id(const char *name, const char *lease_id, uint64_t token)
{
    size_t name_size = strlen(name) + 1, id_size = strlen(lease_id) + 1;
    struct release_by_id *release = calloc(1, sizeof *release + name_size + id_size);

    if (release == NULL)
        return NULL;
    fencelock__v1__release_lease_request__init(&release->request);
    release->request.name = memcpy(release->texts, name, name_size);
    release->request.lease_id = memcpy(release->texts + name_size, lease_id, id_size);
    release->request.token = token;
    release->query.job.op = (struct fl_op){.start = fl_query__start, .cancel = fl_query__cancel};
    release->query.call = (struct fl_call){.path = PATH "ReleaseLease",
                                           .request = &release->request.base,
                                           .is_repeatable = true,
                                           .done = fl_query__finish};
    return &release->query.job;
}

int fl_release_lease_by_token(struct fl_client *client, const char *name, const char *lease_id,
                              uint64_t token, struct fl_error_info *error)
{
    int r;

    if (name == NULL || lease_id == NULL)
        return fl_error_set_null(error, name == NULL ? "name" : "lease_id");
    (void)fl_job__run(client, new_release_by_id(name, lease_id, token), &r, error);
    return r;
}

int fl_release_lease(struct fl_client *client, const char *name, const char *lease_id,
                     struct fl_error_info *error)
{
    return fl_release_lease_by_token(client, name, lease_id, 0, error);
}

int fl_release_lease_async(struct fl_client *client, const char *name, const char *lease_id,
                           fl_done_callback done, void *ctx, struct fl_error_info *error)
{
    if (name == NULL || lease_id == NULL)
        return fl_error_set_null(error, name == NULL ? "name" : "lease_id");
    return fl_job__start(client, new_release_by_id(name, lease_id, 0), done, ctx, error);
}

const char *fl_lock_lease_id(const struct fl_lock *lock)
{
    return lock != NULL && lock->lease != NULL ? lock->lease->id : "";
}

int fl_lease_new_id(char out[FL_LEASE_ID_SIZE])
{
    FL_NOT_CANCELLED;
    uint64_t bits[2];

    if (out == NULL)
        return FL_E_INVALID;
    if (getrandom(bits, sizeof bits, 0) != sizeof bits)
        return FL_E_INTERNAL;
    snprintf(out, FL_LEASE_ID_SIZE, "s_%016" PRIx64 "%016" PRIx64, bits[0], bits[1]);
    return FL_OK;
}
