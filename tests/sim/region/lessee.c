#include "lessee.h"

#include <sys/random.h>

#include "base/assert.h"
#include "base/lease.h"

#define PATH "/fencelock.v1.LockService/"

/* The model has room for few sessions, and remembers an ended lease for longer than a run. */
#define LEASES_MAX 32
/* Long leases have a name of their own, so that the applications get their turns. */
#define LONG_NAME          APP_NAMES
#define SHORT_LEASE_MS_MAX 2500

static uint64_t between(struct lessee *l, uint64_t low, uint64_t high)
{
    return timeline_between(l->process.time, low, high);
}

static void act_in(struct lessee *l, uint64_t least_ms, uint64_t most_ms)
{
    alarm_set(&l->alarm, process_now_ms(&l->process) + between(l, least_ms, most_ms));
}

static void hang_up(struct lessee *l)
{
    if (l->call != NULL)
        conn_close(l->call, &l->process);
    l->call = NULL;
}

static void forget(struct lessee *l)
{
    l->number = 0;
    act_in(l, 1000, 12000);
}

/* --- Answers --- */

static void trust_for(struct lessee *l, uint32_t ms)
{
    uint64_t until_ms = process_ms_at(&l->process, l->sent_us) + fl_lease_validity_ms(ms);

    timeline_tell(l->process.time, "%s has lease %u, token %llu, for %u ms from its call",
                  l->process.name, l->number, (unsigned long long)l->request.token, ms);
    if (until_ms > process_now_ms(&l->process))
        checker_believes(l->checker, l->number, process_when_us(&l->process, until_ms));
    act_in(l, 0, l->request.terms.lease_ms);
}

static void on_acquired(struct lessee *l, const Fencelock__V1__AcquireResponse *response)
{
    struct fl_wire_answer answer;

    FL_REQUIRE(fl_wire_answer(&answer, response) == FL_OK);
    if (l->request.token != 0) {
        checker_granted(l->checker, l->number, l->request.id, response->token, 0);
    } else if (response->granted) {
        fl_request_note_grant(&l->request, &answer.event);
        wish_granted(&l->request, l->checker, l->number);
        checker_lease_lasts(l->checker, l->number, l->asked_us, l->request.terms.lease_ms);
    } else {
        if (answer.event.is_superseded)
            checker_refused(l->checker, l->number, l->request.id, FL_ANS_SUPERSEDED);
        if (timeline_one_in(l->process.time, 3)) /* as if the answer was lost */
            act_in(l, 0, 1000);
        else
            forget(l);
        return;
    }
    trust_for(l, response->waited_ms + response->lease_ms);
}

static void on_extended(struct lessee *l, const Fencelock__V1__ExtendLeaseResponse *response)
{
    checker_granted(l->checker, l->number, l->request.id, response->token, 0);
    checker_lease_lasts(l->checker, l->number, l->sent_us, l->extension_ms);
    trust_for(l, response->lease_ms);
}

static void on_message(struct lessee *l, const uint8_t *data, size_t len)
{
    void *response = protobuf_c_message_unpack(
        l->kind == LESSEE_ACQUIRE ? &fencelock__v1__acquire_response__descriptor
                                  : &fencelock__v1__extend_lease_response__descriptor,
        NULL, len, data);

    FL_REQUIRE(response != NULL);
    if (l->kind == LESSEE_ACQUIRE)
        on_acquired(l, response);
    else
        on_extended(l, response);
    protobuf_c_message_free_unpacked(response, NULL);
}

static void hear(void *ctx, struct conn *conn, const void *data, size_t len)
{
    struct lessee *l = ctx;
    const uint8_t *bytes = data;
    struct fl_rpc_status status = {.code = FL_RPC_UNAVAILABLE};

    if (conn != l->call)
        return;
    if (data == NULL)
        l->call = NULL;
    if (data != NULL && bytes[0] == RPC_STATUS)
        gateway_host_read_status(bytes + 1, len - 1, &status);
    if (l->kind == LESSEE_RELEASE || status.code != FL_RPC_UNAVAILABLE)
        forget(l);
    else if (data != NULL && bytes[0] == RPC_MESSAGE)
        on_message(l, bytes + 1, len - 1);
    else
        act_in(l, 10, 500);
    hang_up(l);
}

/* --- Calls --- */

static void call(struct lessee *l, enum lessee_call kind, const ProtobufCMessage *request)
{
    static const char *const paths[] = {PATH "Acquire", PATH "ExtendLease", PATH "ReleaseLease"};
    uint8_t bytes[256];

    timeline_tell(l->process.time, "%s calls %s for lease %u", l->process.name,
                  paths[kind] + sizeof PATH - 1, l->number);
    l->kind = kind;
    l->sent_us = l->process.time->now_us;
    l->call = gateway_host_call(&l->gateways[between(l, 0, l->n_gateways - 1)], &l->process, hear,
                                l, paths[kind]);
    /* An impatient client's next call races with this one. */
    act_in(l, 1, timeline_one_in(l->process.time, 4) ? 30 : 2 * l->request.wait_ms + 3000);
    if (l->call == NULL)
        return;
    gateway_host_say(l->call, &l->process, RPC_MESSAGE, bytes,
                     protobuf_c_message_pack(request, bytes));
    gateway_host_say(l->call, &l->process, RPC_HALF_CLOSE, NULL, 0);
}

static void acquire(struct lessee *l)
{
    struct fl_wire_acquire request;

    fl_wire_acquire(&request, &l->request, l->request.wait_ms);
    request.message.lease_id = l->id;
    request.message.client = l->process.name;
    call(l, LESSEE_ACQUIRE, &request.message.base);
}

static uint32_t draw_length(struct lessee *l)
{
    bool is_long = wish_number(l->request.name) == LONG_NAME;

    return (uint32_t)between(l, FL_TERMS_LEASE_MS_MIN,
                             is_long ? LESSEE_LEASE_MS_MAX : SHORT_LEASE_MS_MAX);
}

static void extend(struct lessee *l)
{
    Fencelock__V1__ExtendLeaseRequest request = FENCELOCK__V1__EXTEND_LEASE_REQUEST__INIT;

    request.lease_id = l->id;
    request.lease_ms = l->extension_ms = timeline_one_in(l->process.time, 4) ? 0 : draw_length(l);
    call(l, LESSEE_EXTEND, &request.base);
}

static void release(struct lessee *l)
{
    Fencelock__V1__ReleaseLeaseRequest request = FENCELOCK__V1__RELEASE_LEASE_REQUEST__INIT;

    wish_given_up(&l->request, l->checker, l->number);
    request.lease_id = l->id;
    call(l, LESSEE_RELEASE, &request.base);
}

static void begin_lease(struct lessee *l)
{
    struct fl_session_id id;

    FL_REQUIRE(getrandom(&id, sizeof id, 0) == sizeof id);
    fl_session_id_format(id, l->id);
    l->number = (uint32_t)id.low;
    l->n_leases++;
    l->request = wish_draw(&l->wish, l->config, l->process.time);
    if (timeline_one_in(l->process.time, 4))
        l->request = wish_plain(&l->wish, LONG_NAME, FL_COUNTED, l->request.wait_ms);
    l->request.id = FL_LEASE_REQUEST_ID;
    l->request.terms.lease_ms = draw_length(l);
    l->asked_us = l->process.time->now_us;
    acquire(l);
}

static void act(void *ctx)
{
    struct lessee *l = ctx;
    uint64_t choice = between(l, 0, 6);

    if (l->call != NULL && timeline_one_in(l->process.time, 2))
        gateway_host_say(l->call, &l->process, RPC_RESET, NULL, 0);
    hang_up(l);
    if (l->number == 0) {
        if (l->n_leases < LEASES_MAX)
            begin_lease(l);
    } else if (choice == 0 || l->kind == LESSEE_RELEASE) {
        release(l);
    } else if (l->request.token == 0 || choice <= 2) {
        acquire(l);
    } else if (choice <= 4) {
        extend(l);
    } else {
        forget(l); /* its work goes on until the lease runs out */
    }
}

/* --- Life --- */

void lessee_init(struct lessee *lessee, struct checker *checker, struct gateway_host *gateways,
                 unsigned n_gateways, const struct app_config *config)
{
    lessee->checker = checker;
    lessee->gateways = gateways;
    lessee->n_gateways = n_gateways;
    lessee->config = config;
    alarm_init(&lessee->alarm, &lessee->process, act, lessee);
}

void lessee_start(struct lessee *lessee)
{
    lessee->process.is_up = true;
    forget(lessee);
}

void lessee_stop(struct lessee *lessee)
{
    hang_up(lessee);
    alarm_set(&lessee->alarm, UINT64_MAX);
}
