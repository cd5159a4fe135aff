#include "documents.h"

#include <stdio.h>
#include <string.h>

#include "access/credentials.h"
#include "access/document.h"
#include "admin.pb-c.h"
#include "base/assert.h"
#include "core/access.h"
#include "lock.pb-c.h"

typedef unsigned long long ull;

#define SERIALS_MAX 2048
#define WRITERS     2
#define READER      "reader"
/* The document with the serial N has the secrets N and N - 1, and this one. */
#define LASTING_SECRET 0
#define FIRST_SERIAL   2
/* A gateway that is cut off needs seconds to notice, and then stays current for an election. */
#define IN_FORCE_AFTER_US (10 * S)

struct documents;

struct call {
    struct documents *all;
    struct conn *conn; /* NULL: free */
    uint64_t sent_us;
    uint64_t serial;  /* of the document, or of the reader's secret */
    unsigned variant; /* of the document */
};

struct documents {
    struct region *region;
    struct process admin, reader;
    struct alarm next_change, next_read;
    struct call changes[WRITERS], read;
    char authorization[32];
    uint64_t first, latest; /* the serials of the first and the last document in the log */
    struct {
        uint64_t since_us; /* at the latest */
        unsigned accepted; /* the variant of which its author was told so; 0: none */
    } serials[SERIALS_MAX];
};

static uint64_t between(struct documents *d, uint64_t low, uint64_t high)
{
    return timeline_between(d->region->time, low, high);
}

static void send_call(struct call *call, struct process *from, conn_fn hear, const char *path,
                      const ProtobufCMessage *request)
{
    struct region *g = call->all->region;
    uint8_t bytes[1024];

    call->sent_us = g->time->now_us;
    call->conn = gateway_host_call(&g->gateways[between(call->all, 0, g->options.gateways - 1)],
                                   from, hear, call, path);
    if (call->conn == NULL)
        return;
    gateway_host_say(call->conn, from, RPC_MESSAGE, bytes, protobuf_c_message_pack(request, bytes));
    gateway_host_say(call->conn, from, RPC_HALF_CLOSE, NULL, 0);
}

static void hang_up(struct call *call, struct process *from)
{
    if (call->conn != NULL)
        conn_close(call->conn, from);
    call->conn = NULL;
}

/* --- The log --- */

/* After the first document, the operator sets `rules = cluster`, but forgets some gateways. */
static void set_cluster_rules(struct region *g)
{
    for (unsigned i = 0; i < g->options.gateways; i++)
        g->gateways[i].has_cluster_rules = timeline_one_in(g->time, 2);
}

static void follow_log(struct documents *d)
{
    const struct fl_machine *machine = d->region->truth->machine;
    uint64_t serial = fl_rules_serial(fl_machine_rules(machine));
    bool has_document = fl_machine_access(machine) != NULL;

    if (has_document != (fl_machine_level(machine) >= FL_ACCESS_LEVEL))
        timeline_fail(d->region->time, "the format level does not begin with the first document");
    if (!has_document)
        return;
    if (!fl_rules_allow_all(fl_machine_rules(machine), FL_STR(RIGHTS_TEAM)))
        timeline_fail(d->region->time, "the administrator has locked itself out");
    if (d->first == 0) {
        d->first = d->latest = serial;
        set_cluster_rules(d->region);
    }
    FL_REQUIRE(serial < SERIALS_MAX);
    for (; d->latest < serial; d->region->world->happened[FAULT_DOCUMENT]++)
        d->serials[++d->latest].since_us = d->region->time->now_us;
}

/* Whether all gateways had to know this document by then. */
static bool was_in_force(const struct documents *d, uint64_t serial, uint64_t at_us)
{
    return serial > d->first && serial <= d->latest &&
           d->serials[serial].since_us + IN_FORCE_AFTER_US <= at_us;
}

/* --- The administrator --- */

static void note_acceptance(struct documents *d, const struct call *call)
{
    unsigned *accepted = &d->serials[call->serial].accepted;

    follow_log(d);
    if (d->first == 0 || d->latest < call->serial)
        timeline_fail(d->region->time, "R4: a document was accepted, and is not in the log");
    if (*accepted != 0 && *accepted != call->variant)
        timeline_fail(d->region->time, "two documents with the serial %llu were accepted",
                      (ull)call->serial);
    *accepted = call->variant;
}

static void hear_change(void *ctx, struct conn *conn, const void *data, size_t len)
{
    struct call *call = ctx;

    (void)len;
    if (conn != call->conn)
        return;
    if (data == NULL)
        call->conn = NULL;
    else if (*(const uint8_t *)data == RPC_MESSAGE)
        note_acceptance(call->all, call);
    hang_up(call, &call->all->admin);
}

static void put_secret(struct fl_buf *text, uint64_t number)
{
    uint8_t digest[FL_DIGEST_BYTES];
    char secret[24];

    snprintf(secret, sizeof secret, "secret-%llu", (ull)number);
    fl_credential_digest(fl_str_from(secret), digest);
    fl_document_put_item(text,
                         &(struct fl_access_item){.who = FL_STR(READER),
                                                  .digest = {(const char *)digest, sizeof digest}});
}

/* The variant's low bits are the guest's names, and the others its limit. */
static void put_document(struct fl_buf *text, const struct call *call, bool locks_out)
{
    fl_buf_printf(text, "serial %llu\n" RIGHTS_TEAM " %s *\n" READER " read *\n", (ull)call->serial,
                  locks_out ? "admin" : "all");
    for (unsigned name = 0; name < RIGHTS_GUEST_NAMES; name++)
        if ((call->variant >> name & 1) != 0)
            fl_buf_printf(text, RIGHTS_GUEST " acquire n%u\n", name);
    fl_buf_printf(text, RIGHTS_GUEST " limit holds=%u\n", call->variant >> RIGHTS_GUEST_NAMES);
    put_secret(text, LASTING_SECRET);
    put_secret(text, call->serial);
    put_secret(text, call->serial - 1);
    fl_buf_put_u8(text, '\0');
}

static void change(struct documents *d, struct call *call)
{
    Fencelock__V1__SetAccessRequest request = FENCELOCK__V1__SET_ACCESS_REQUEST__INIT;
    struct fl_buf text = FL_BUF_INIT;

    hang_up(call, &d->admin);
    *call = (struct call){.all = d};
    call->serial = d->first == 0 ? FIRST_SERIAL : d->latest + 1;
    call->variant = (unsigned)between(d, 1U << RIGHTS_GUEST_NAMES, 4U << RIGHTS_GUEST_NAMES);
    put_document(&text, call, timeline_one_in(d->region->time, 8));
    request.document = (char *)text.data;
    send_call(call, &d->admin, hear_change, "/fencelock.v1.AdminService/SetAccess", &request.base);
    fl_buf_deinit(&text);
}

static void on_next_change(void *ctx)
{
    struct documents *d = ctx;

    follow_log(d);
    if (!d->region->has_clients)
        return;
    for (uint64_t n = between(d, 1, WRITERS); n > 0; n--)
        change(d, &d->changes[n - 1]);
    alarm_set(&d->next_change, process_now_ms(&d->admin) + between(d, 200, 8000));
}

/* --- The reader --- */

static void check_admission(struct documents *d, const struct call *call)
{
    if (call->serial != LASTING_SECRET && was_in_force(d, call->serial + 2, call->sent_us))
        timeline_fail(d->region->time, "a secret was accepted %llu ms after its removal",
                      (ull)((call->sent_us - d->serials[call->serial + 2].since_us) / MS));
}

/* A client gives up after this answer, so a gateway that does not know must give another one. */
static void check_refusal(struct documents *d, const struct call *call,
                          const struct fl_rpc_status *status)
{
    if (call->serial == LASTING_SECRET && was_in_force(d, d->first + 1, call->sent_us))
        timeline_fail(d->region->time, "a valid secret was refused for good, with %s",
                      fl_rpc_code_text(status->code));
}

static void hear_read(void *ctx, struct conn *conn, const void *data, size_t len)
{
    struct call *call = ctx;
    const uint8_t *bytes = data;
    struct fl_rpc_status status;

    if (conn != call->conn)
        return;
    if (data == NULL)
        call->conn = NULL;
    else if (bytes[0] == RPC_MESSAGE)
        check_admission(call->all, call);
    else if (gateway_host_read_status(bytes + 1, len - 1, &status) &&
             (status.code == FL_RPC_UNAUTHENTICATED || status.code == FL_RPC_PERMISSION_DENIED))
        check_refusal(call->all, call, &status);
    hang_up(call, &call->all->reader);
}

static void read_lock(struct documents *d)
{
    Fencelock__V1__DescribeRequest request = FENCELOCK__V1__DESCRIBE_REQUEST__INIT;
    uint64_t age = between(d, 0, 6);

    hang_up(&d->read, &d->reader);
    d->read = (struct call){.all = d, .serial = LASTING_SECRET};
    if (d->latest > d->first + age && !timeline_one_in(d->region->time, 4))
        d->read.serial = d->latest - age;
    snprintf(d->authorization, sizeof d->authorization, "Bearer secret-%llu", (ull)d->read.serial);
    request.name = "n0";
    request.stale_ok = timeline_one_in(d->region->time, 2);
    send_call(&d->read, &d->reader, hear_read, "/fencelock.v1.LockService/Describe", &request.base);
}

static void on_next_read(void *ctx)
{
    struct documents *d = ctx;

    follow_log(d);
    if (!d->region->has_clients)
        return;
    if (d->first != 0)
        read_lock(d);
    alarm_set(&d->next_read, process_now_ms(&d->reader) + between(d, 20, 300));
}

/* --- The plot --- */

static void start(struct documents *d, struct process *process, const char *kind,
                  struct alarm *alarm, void (*act)(void *ctx))
{
    region_add_process(d->region, process, kind, 1);
    process->is_up = true;
    alarm_init(alarm, process, act, d);
    alarm_set(alarm, process_now_ms(process) + between(d, 500, 20000));
}

static void check_gateways(struct documents *d)
{
    struct region *g = d->region;

    follow_log(d);
    if (d->first == 0) /* faults may have hit every attempt */
        return;
    for (unsigned i = 0; i < g->options.gateways; i++)
        if (fl_rules_serial(fl_gateway_rules(g->gateways[i].gateway)) != d->latest)
            timeline_fail(g->time, "%s does not use the last document",
                          g->gateways[i].process.name);
}

void documents_play(struct world *world)
{
    static struct documents documents; /* the world refers to its processes until it is freed */
    struct documents *d = memset(&documents, 0, sizeof documents);
    struct region_options options;

    region_draw(&options, &world->time);
    options.has_rules = true;
    options.has_restore = false; /* at which the operator chooses a document anew */
    world->rights.has_administrator = true;
    d->region = world_add_region(world, &options);
    start(d, &d->admin, "admin", &d->next_change, on_next_change);
    start(d, &d->reader, READER, &d->next_read, on_next_read);
    d->reader.identity = NULL;
    d->reader.authorization = d->authorization;
    region_play(d->region);
    if (!timeline_has_failed(&world->time))
        check_gateways(d);
}
