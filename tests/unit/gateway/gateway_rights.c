/* Authentication at the gateway: valid, unknown, expired and revoked credentials; the identity in
 * requests to nodes; access rules; the audit log. */
#include "../seeded.h"
#include "gateway_rig.h"

#include <time.h>

#include "access/document.h"

/* Of "my-secret". */
#define HASH "sha256:186ef76e9d6a723ecb570d4d9c287487d001e5d35f7ed4a313350a407950318e"

#define HOUR_S 3600

static char audited[4096];

static void on_audit(void *ctx, struct fl_str line)
{
    size_t used = strlen(audited);

    (void)ctx;
    snprintf(audited + used, sizeof audited - used, "%.*s\n", FL_STR_ARGS(line));
}

static const struct fl_gateway_config config = {.audit = on_audit};

static char secret_line[256];

/* The documents from now on let `who` use "my-secret" for this many more seconds. */
static void set_secret(const char *who, long seconds_left)
{
    time_t end = time(NULL) + seconds_left;
    char date[32];
    struct tm utc;

    gmtime_r(&end, &utc);
    strftime(date, sizeof date, "%Y-%m-%dT%H:%M:%SZ", &utc);
    snprintf(secret_line, sizeof secret_line, "%s " HASH " expires=%s\n", who, date);
}

static void push_rules(struct rig *rig, const char *rules)
{
    char text[512];

    snprintf(text, sizeof text, "%s%s", secret_line, rules);
    rig_push_document(rig, text);
}

static void hear_leader(struct rig *rig)
{
    rig_push(rig, 1, &(struct fl_push){.type = FL_PUSH_REDIS, .redis.term = 5});
}

struct rights {
    struct rig rig;
};

static struct rights *begin(void)
{
    static struct rights rights;

    audited[0] = '\0';
    rig_authorization = "Bearer my-secret";
    rig_init(&rights.rig, &config);
    set_secret("payments", HOUR_S);
    push_rules(&rights.rig, "* all *\nanonymous all *");
    return &rights;
}

static void end(struct rights *rights)
{
    rig_deinit(&rights->rig);
    rig_authorization = rig_certificate = NULL;
}
FIXTURE(begin, end)

static void replace_secret(struct rights *rights, const char *who, long seconds_left)
{
    set_secret(who, seconds_left);
    push_rules(&rights->rig, "* all *\nanonymous all *");
}

/* --- What the client says --- */

static struct fl_rpc_call *acquire(struct rig *rig)
{
    Fencelock__V1__AcquireRequest message = FENCELOCK__V1__ACQUIRE_REQUEST__INIT;
    struct fl_rpc_call *call = call_open(rig, "/fencelock.v1.LockService/Acquire");

    message.session_id = (char *)SESSION_TEXT;
    message.name = (char *)"payout/1";
    call_send(call, &message.base);
    return call;
}

static struct fl_rpc_call *release(struct rig *rig)
{
    Fencelock__V1__ReleaseRequest message = FENCELOCK__V1__RELEASE_REQUEST__INIT;
    struct fl_rpc_call *call = call_open(rig, "/fencelock.v1.LockService/Release");

    message.session_id = (char *)SESSION_TEXT;
    message.name = (char *)"payout/1";
    message.token = 7;
    call_send(call, &message.base);
    return call;
}

static struct fl_rpc_call *status(struct rig *rig)
{
    Fencelock__V1__StatusRequest message = FENCELOCK__V1__STATUS_REQUEST__INIT;
    struct fl_rpc_call *call = call_open(rig, "/fencelock.v1.AdminService/Status");

    call_send(call, &message.base);
    return call;
}

/* Opens a stream with the session. */
static struct fl_rpc_call *resume(struct rig *rig)
{
    Fencelock__V1__OpenSessionRequest__Resume body =
        FENCELOCK__V1__OPEN_SESSION_REQUEST__RESUME__INIT;
    Fencelock__V1__OpenSessionRequest message = FENCELOCK__V1__OPEN_SESSION_REQUEST__INIT;
    struct fl_rpc_call *call = call_open(rig, "/fencelock.v1.LockService/OpenSession");

    body.session_id = (char *)SESSION_TEXT;
    message.message_case = FENCELOCK__V1__OPEN_SESSION_REQUEST__MESSAGE_RESUME;
    message.resume = &body;
    call_send(call, &message.base);
    if (!call->is_finished)
        rig_reply(rig, rig_last(rig, FL_REQ_RESUME_SESSION),
                  (struct fl_reply){.session.id = SESSION_ID, .session.ttl_ms = 60000});
    return call;
}

static void acquire_on(struct fl_rpc_call *call)
{
    Fencelock__V1__AcquireRequest body = FENCELOCK__V1__ACQUIRE_REQUEST__INIT;
    Fencelock__V1__OpenSessionRequest message = FENCELOCK__V1__OPEN_SESSION_REQUEST__INIT;

    body.name = (char *)"payout/1";
    body.has_request_id_case = FENCELOCK__V1__ACQUIRE_REQUEST__HAS_REQUEST_ID_REQUEST_ID;
    body.request_id = 9;
    message.message_case = FENCELOCK__V1__OPEN_SESSION_REQUEST__MESSAGE_ACQUIRE;
    message.acquire = &body;
    call_send(call, &message.base);
}

static void assert_from(const struct rig_request *request, const char *who)
{
    assert_true(fl_str_equal(request->request.identity, fl_str_from(who)));
}

/* --- Credentials --- */

TEST_WITH(the_node_gets_the_callers_identity, struct rights *r)
{
    struct fl_rpc_call *stream;

    hear_leader(&r->rig);
    acquire(&r->rig);
    assert_from(rig_last(&r->rig, FL_REQ_ACQUIRE), "payments");
    stream = resume(&r->rig);
    assert_from(rig_last(&r->rig, FL_REQ_RESUME_SESSION), "payments");
    acquire_on(stream);
    assert_from(rig_last(&r->rig, FL_REQ_ACQUIRE), "payments");
    call_gone(acquire(&r->rig), FL_RPC_GONE_LOST);
    assert_from(rig_last(&r->rig, FL_REQ_CANCEL), "payments");
    rig_authorization = NULL;
    acquire(&r->rig);
    assert_from(rig_last(&r->rig, FL_REQ_ACQUIRE), "");
}

/* The certificate may belong to a proxy. */
TEST_WITH(a_credential_takes_precedence_over_a_certificate, struct rights *r)
{
    hear_leader(&r->rig);
    rig_certificate = "proxy.example";
    acquire(&r->rig);
    assert_from(rig_last(&r->rig, FL_REQ_ACQUIRE), "payments");
    rig_authorization = NULL;
    acquire(&r->rig);
    assert_from(rig_last(&r->rig, FL_REQ_ACQUIRE), "proxy.example");
}

/* Its connection is not closed in favour of others (net/budget.h). */
TEST_WITH(a_known_credential_is_trusted, struct rights *r)
{
    assert_true(acquire(&r->rig)->is_trusted);
    rig_authorization = "Bearer my-secreT";
    assert_false(acquire(&r->rig)->is_trusted);
    rig_authorization = NULL;
    assert_false(acquire(&r->rig)->is_trusted);
}

TEST_WITH(an_unknown_credential_is_refused_before_any_node_is_asked, struct rights *r)
{
    static const char *const wrong[] = {"Bearer my-secreT", "Bearer ", "Basic bXktc2VjcmV0"};

    hear_leader(&r->rig);
    for (size_t i = 0; i < FL_ARRAY_LEN(wrong); i++) {
        rig_authorization = wrong[i];
        assert_ended(acquire(&r->rig), FL_RPC_UNAUTHENTICATED, "CREDENTIAL_UNKNOWN");
        assert_ended(resume(&r->rig), FL_RPC_UNAUTHENTICATED, "CREDENTIAL_UNKNOWN");
    }
    assert_int_equal(r->rig.n_requests, 0);
    assert_null(strstr(audited, "secre")); /* A5 */
}

/* C67: locks can be kept and released for a while, but no new ones acquired. */
TEST_WITH(an_expired_credential_can_still_keep_and_release_locks, struct rights *r)
{
    struct fl_rpc_call *stream;

    replace_secret(r, "payments", -HOUR_S / 2);
    assert_ended(acquire(&r->rig), FL_RPC_UNAUTHENTICATED, "CREDENTIAL_EXPIRED");
    assert_false(release(&r->rig)->is_finished);
    stream = resume(&r->rig);
    assert_false(stream->is_finished);
    call_read(stream, &fencelock__v1__open_session_response__descriptor);
    acquire_on(stream);
    assert_false(stream->is_finished);
    assert_string_equal(((const Fencelock__V1__OpenSessionResponse *)call_read(
                             stream, &fencelock__v1__open_session_response__descriptor))
                            ->error->reason,
                        "CREDENTIAL_EXPIRED");
}

TEST_WITH(the_grace_of_an_expired_credential_ends, struct rights *r)
{
    struct fl_rpc_call *stream;

    stream = resume(&r->rig);
    replace_secret(r, "payments", -HOUR_S - 1); /* simulates later times */
    assert_ended(stream, FL_RPC_UNAUTHENTICATED, "CREDENTIAL_EXPIRED");
    assert_ended(release(&r->rig), FL_RPC_UNAUTHENTICATED, "CREDENTIAL_EXPIRED");
}

TEST_WITH(a_removed_credential_is_invalid_at_once, struct rights *r)
{
    struct fl_rpc_call *stream;

    stream = resume(&r->rig);
    replace_secret(r, "payments", 2 * HOUR_S);
    assert_false(stream->is_finished); /* renewed */
    replace_secret(r, "somebody-else", HOUR_S);
    assert_ended(stream, FL_RPC_UNAUTHENTICATED, "CREDENTIAL_UNKNOWN");
}

/* --- Rules --- */

TEST_WITH(the_status_needs_any_right, struct rights *r)
{
    hear_leader(&r->rig);
    push_rules(&r->rig, "serial 5\nops all *");
    push_rules(&r->rig, "serial 4\npayments all *"); /* by a node that is behind */
    assert_ended(status(&r->rig), FL_RPC_PERMISSION_DENIED, "PERMISSION_DENIED");
    rig_authorization = NULL;
    assert_ended(status(&r->rig), FL_RPC_UNAUTHENTICATED, "CREDENTIAL_MISSING");
    rig_authorization = "Bearer my-secret";
    push_rules(&r->rig, "serial 6\npayments acquire payout/");
    assert_false(status(&r->rig)->is_finished);
}

/* The answer has the addresses of Redis, and prefixes that name projects. */
TEST_WITH(the_fast_tiers_servers_need_any_right, struct rights *r)
{
    const Fencelock__V1__GetFastTierRequest request = FENCELOCK__V1__GET_FAST_TIER_REQUEST__INIT;
    struct fl_rpc_call *call = call_open(&r->rig, "/fencelock.v1.LockService/GetFastTier");

    call_send(call, &request.base);
    assert_ended(call, FL_RPC_OK, "");
    push_rules(&r->rig, "serial 5\npayments acquire payout/");
    call = call_open(&r->rig, "/fencelock.v1.LockService/GetFastTier");
    call_send(call, &request.base);
    assert_ended(call, FL_RPC_OK, "");
    rig_authorization = NULL;
    call = call_open(&r->rig, "/fencelock.v1.LockService/GetFastTier");
    call_send(call, &request.base);
    assert_ended(call, FL_RPC_UNAUTHENTICATED, "CREDENTIAL_MISSING");
    assert_false(call_has_message(call));
}

/* --- Rules that no leader has confirmed --- */

static struct fl_rpc_call *describe_stale(struct rig *rig)
{
    Fencelock__V1__DescribeRequest message = FENCELOCK__V1__DESCRIBE_REQUEST__INIT;
    struct fl_rpc_call *call = call_open(rig, "/fencelock.v1.LockService/Describe");

    message.name = (char *)"payout/1";
    message.stale_ok = true;
    call_send(call, &message.base);
    return call;
}

TEST_WITH(the_rules_of_a_snapshot_allow_only_the_status, struct rights *r)
{
    push_rules(&r->rig, "payments all *");
    assert_false(status(&r->rig)->is_finished);
    assert_ended(describe_stale(&r->rig), FL_RPC_UNAVAILABLE, "NODE_STARTING");
    hear_leader(&r->rig);
    assert_false(describe_stale(&r->rig)->is_finished);
}

/* The secret may have been removed, and a node that has not applied any rules would answer. */
TEST_WITH(a_gateway_that_knows_no_rules_serves_no_stale_read_for_a_secret, struct rights *r)
{
    rig_restart(&r->rig, &config);
    assert_ended(describe_stale(&r->rig), FL_RPC_UNAVAILABLE, "NODE_STARTING");
    hear_leader(&r->rig);
    assert_false(describe_stale(&r->rig)->is_finished);
}

TEST_WITH(an_open_cluster_serves_stale_reads_without_a_leader, struct rights *r)
{
    rig_authorization = NULL;
    rig_restart(&r->rig, &config);
    assert_false(describe_stale(&r->rig)->is_finished);
}

/* --- Denials that a retry may overcome --- */

static void deny(struct rig *rig, enum fl_request_type type, enum fl_reply_status status)
{
    rig_reply(rig, rig_last(rig, type),
              (struct fl_reply){.status = status, .refusal.text = FL_STR("no rule")});
}

static void push_open_document(struct rig *rig)
{
    rig_push_document(rig, "* all *\nanonymous all *");
}

TEST_WITH(a_node_with_older_rules_does_not_deny_a_stale_read_for_good, struct rights *r)
{
    struct fl_rpc_call *call;

    push_rules(&r->rig, "payments all *");
    hear_leader(&r->rig);
    call = describe_stale(&r->rig);
    deny(&r->rig, FL_REQ_DESCRIBE, FL_REPLY_DENIED);
    assert_ended(call, FL_RPC_UNAVAILABLE, "NODE_STARTING");
    call = acquire(&r->rig);
    deny(&r->rig, FL_REQ_ACQUIRE, FL_REPLY_DENIED);
    assert_ended(call, FL_RPC_PERMISSION_DENIED, "PERMISSION_DENIED");
}

TEST_WITH(a_call_whose_secret_was_ignored_is_not_denied_for_good, struct rights *r)
{
    struct rig *rig = &r->rig;
    struct fl_rpc_call *call;

    rig_restart(rig, &config);
    hear_leader(rig);
    call = acquire(rig);
    rig_push_document(rig, "payments all *");
    deny(rig, FL_REQ_ACQUIRE, FL_REPLY_UNAUTHENTICATED);
    assert_ended(call, FL_RPC_UNAVAILABLE, "NODE_STARTING");
    assert_ended(acquire(rig), FL_RPC_UNAUTHENTICATED, "CREDENTIAL_UNKNOWN");
}

/* The log may have a document with this secret. */
TEST_WITH(the_rules_of_a_snapshot_make_no_secret_unknown, struct rights *r)
{
    rig_authorization = "Bearer a-new-secret";
    push_rules(&r->rig, "payments all *");
    assert_ended(acquire(&r->rig), FL_RPC_UNAVAILABLE, "NODE_STARTING");
    hear_leader(&r->rig);
    assert_ended(acquire(&r->rig), FL_RPC_UNAUTHENTICATED, "CREDENTIAL_UNKNOWN");
}

/* The leader would refuse the session to an anonymous client. */
TEST_WITH(the_open_document_of_a_snapshot_drops_no_secret, struct rights *r)
{
    push_open_document(&r->rig);
    assert_ended(resume(&r->rig), FL_RPC_UNAVAILABLE, "NODE_STARTING");
    hear_leader(&r->rig);
    assert_false(resume(&r->rig)->is_finished);
}

/* A later document may have removed the caller's right. */
TEST_WITH(a_document_allows_no_stale_read_without_a_leader, struct rights *r)
{
    push_open_document(&r->rig);
    hear_leader(&r->rig);
    assert_false(describe_stale(&r->rig)->is_finished);
    rig_push_leader(&r->rig, 1, 0, 6);
    assert_ended(describe_stale(&r->rig), FL_RPC_UNAVAILABLE, "NO_LEADER");
}

/* --- A document that allows everybody everything --- */

static struct fl_rpc_call *release_by_token(struct rig *rig)
{
    Fencelock__V1__ReleaseRequest message = FENCELOCK__V1__RELEASE_REQUEST__INIT;
    struct fl_rpc_call *call = call_open(rig, "/fencelock.v1.LockService/Release");

    message.name = (char *)"payout/1";
    message.token = 7;
    call_send(call, &message.base);
    return call;
}

static struct fl_rpc_call *check_lease(struct rig *rig)
{
    Fencelock__V1__ExtendLeaseRequest message = FENCELOCK__V1__EXTEND_LEASE_REQUEST__INIT;
    struct fl_rpc_call *call = call_open(rig, "/fencelock.v1.LockService/ExtendLease");

    message.name = (char *)"payout/1";
    message.lease_id = (char *)SESSION_TEXT;
    call_send(call, &message.base);
    return call;
}

static bool is_finished(void *ctx)
{
    return ((const struct fl_rpc_call *)ctx)->is_finished;
}

TEST_WITH(among_strangers_an_open_document_only_lets_holders_keep_their_locks, struct rights *r)
{
    Fencelock__V1__WatchRequest message = FENCELOCK__V1__WATCH_REQUEST__INIT;
    struct fl_rpc_call *stream, *watch;
    struct rig *rig = &r->rig;

    rig_authorization = NULL;
    push_open_document(rig);
    hear_leader(rig);
    stream = resume(rig);
    watch = call_open(rig, "/fencelock.v1.LockService/Watch");
    message.name = (char *)"payout/1";
    call_send(watch, &message.base);
    assert_false(watch->is_finished);
    assert_false(release_by_token(rig)->is_finished);

    fl_gateway_set_faces_strangers(rig->gateway, true);
    assert_ended(acquire(rig), FL_RPC_UNAUTHENTICATED, "CREDENTIAL_MISSING");
    assert_ended(release_by_token(rig), FL_RPC_UNAUTHENTICATED, "CREDENTIAL_MISSING");
    rig_wait(rig, is_finished, watch);
    assert_ended(watch, FL_RPC_UNAUTHENTICATED, "CREDENTIAL_MISSING");
    assert_false(stream->is_finished);
    assert_false(resume(rig)->is_finished);
    assert_false(release(rig)->is_finished);
    assert_false(check_lease(rig)->is_finished);
    rig_certificate = "payments";
    assert_false(acquire(rig)->is_finished);
}

/* --- Before the first document (G14) --- */

static bool is_healthy(struct rig *rig)
{
    rig_pass(rig, 150); /* a tick */
    return rig_is_serving && !rig_is_closed;
}

static void assert_closed(struct rig *rig)
{
    assert_ended(acquire(rig), FL_RPC_UNAVAILABLE, "NODE_STARTING");
    assert_ended(status(rig), FL_RPC_UNAVAILABLE, "NODE_STARTING");
    assert_ended(describe_stale(rig), FL_RPC_UNAVAILABLE, "NODE_STARTING");
    assert_ended(release_by_token(rig), FL_RPC_UNAVAILABLE, "NODE_STARTING");
    assert_non_null(fl_gateway_why_closed(rig->gateway));
    assert_false(is_healthy(rig));
}

static void assert_open(struct rig *rig)
{
    assert_false(acquire(rig)->is_finished);
    assert_null(fl_gateway_why_closed(rig->gateway));
    assert_true(is_healthy(rig));
}

TEST_WITH(a_gateway_that_requires_a_document_only_lets_holders_keep_their_locks, struct rights *r)
{
    struct rig *rig = &r->rig;

    rig_authorization = NULL;
    rig_restart(rig, &config);
    hear_leader(rig);
    fl_gateway_require_document(rig->gateway, true);
    assert_closed(rig);
    assert_false(release(rig)->is_finished);
    fl_gateway_require_document(rig->gateway, false);
    assert_open(rig);
    fl_gateway_require_document(rig->gateway, true);
    push_open_document(rig);
    assert_open(rig);
}

TEST_WITH(rules_from_a_file_admit_nobody, struct rights *r)
{
    struct rig *rig = &r->rig;

    rig_restart(rig, &config);
    rig_push(rig, 1,
             &(struct fl_push){.type = FL_PUSH_RULES,
                               .rules.serial = 1,
                               .rules.bytes = FL_STR("\37\0\0\0")}); /* anonymous all * */
    hear_leader(rig);
    assert_closed(rig);
    assert_ended(resume(rig), FL_RPC_UNAVAILABLE, "NODE_STARTING"); /* the secret may be valid */
    rig_authorization = NULL;
    assert_closed(rig);
    push_open_document(rig);
    assert_open(rig);
}

/* Its node may not have applied the entry with the rules yet. */
TEST_WITH(a_gateway_is_not_ready_before_a_leader_has_reported_its_state, struct rights *r)
{
    rig_restart(&r->rig, &config);
    assert_non_null(fl_gateway_why_closed(r->rig.gateway));
    hear_leader(&r->rig);
    assert_null(fl_gateway_why_closed(r->rig.gateway));
}

/* --- The fast tier on Redis, which is not asked in these stories --- */

static struct fl_rpc_call *acquire_fast(struct rig *rig, const char *name)
{
    Fencelock__V1__AcquireRequest message = FENCELOCK__V1__ACQUIRE_REQUEST__INIT;
    struct fl_rpc_call *call = call_open(rig, "/fencelock.v1.LockService/Acquire");

    message.session_id = (char *)SESSION_TEXT;
    message.name = (char *)name;
    message.tier = FENCELOCK__V1__TIER__FAST;
    call_send(call, &message.base);
    return call;
}

static bool has_request(void *ctx)
{
    return ((const struct rig *)ctx)->n_requests > 0;
}

TEST_WITH(the_gateway_authorizes_fast_locks, struct rights *r)
{
    static const struct fl_fast_config redis = {.servers = "127.0.0.1:1"};
    static const struct fl_gateway_config with_redis = {.redis = &redis};
    struct rig *rig = &r->rig;
    struct fl_rpc_call *call;

    rig_authorization = NULL;
    rig_certificate = "payments";
    rig_restart(rig, &with_redis);
    rig_push(
        rig, 0,
        &(struct fl_push){.type = FL_PUSH_PLACEMENT, .placement.cluster_id = 0xe1}); /* no table */
    push_rules(rig, "payments acquire payout/");
    hear_leader(rig);
    call = acquire_fast(rig, "invoice/1");
    rig_wait(rig, is_finished, call);
    assert_ended(call, FL_RPC_PERMISSION_DENIED, "PERMISSION_DENIED");
    assert_non_null(strstr(call->message, "payments acquire invoice/"));
    assert_int_equal(rig->n_requests, 0);

    call = acquire_fast(rig, "payout/1");
    rig_wait(rig, has_request, rig);
    rig_reply(rig, rig_last(rig, FL_REQ_GET_SESSION),
              (struct fl_reply){.info.ttl_ms = 10000, .info.owner = FL_STR("reports")});
    rig_wait(rig, is_finished, call);
    assert_ended(call, FL_RPC_PERMISSION_DENIED, "PERMISSION_DENIED");
}

TEST_WITH(fast_locks_are_in_the_redis_of_the_names_home, struct rights *r)
{
    static const struct fl_fast_config redis = {.servers = "127.0.0.1:1"};
    static const struct fl_gateway_config with_redis = {.redis = &redis};
    struct fl_push push = {.type = FL_PUSH_PLACEMENT,
                           .placement.cluster_id = 0xe1,
                           .placement.table = FL_STR("version 1\ncoordinator eu\n"
                                                     "cluster eu eu:1 id=00000000000000e1\n"
                                                     "cluster us us:1 id=00000000000000e2\n"
                                                     "prefix * eu\nprefix payout/us/ us\n")};
    struct rig *rig = &r->rig;
    struct fl_rpc_call *call;

    rig_authorization = NULL;
    rig_certificate = "payments";
    rig_restart(rig, &with_redis);
    rig_push(rig, 0, &push);
    push_rules(rig, "payments acquire payout/");
    call = acquire_fast(rig, "payout/us/1");
    rig_wait(rig, is_finished, call);
    assert_ended(call, FL_RPC_FAILED_PRECONDITION, "WRONG_HOME");
    /* The table may be from a snapshot, and the name may have moved away since. */
    assert_ended(acquire_fast(rig, "payout/1"), FL_RPC_UNAVAILABLE, "NODE_STARTING");
    assert_int_equal(rig->n_requests, 0);
    hear_leader(rig);
    acquire_fast(rig, "payout/1");
    rig_wait(rig, has_request, rig);
}

/* --- The audit log --- */

TEST_WITH(admin_operations_are_logged_with_their_outcome, struct rights *r)
{
    Fencelock__V1__ForceReleaseRequest message = FENCELOCK__V1__FORCE_RELEASE_REQUEST__INIT;
    const Fencelock__V1__ForceReleaseRequest *asked;

    hear_leader(&r->rig);
    message.name = (char *)"payout/1";
    message.token = 17;
    message.by = (char *)"ada";
    message.reason = (char *)"it says \"stuck\"";
    call_send(call_open(&r->rig, "/fencelock.v1.AdminService/ForceRelease"), &message.base);
    /* The authenticated identity comes first. */
    asked = rig_message(rig_last(&r->rig, FL_REQ_FORCE_RELEASE));
    assert_string_equal(asked->by, "payments (ada)");
    assert_string_equal(audited, "");
    rig_reply(&r->rig, rig_last(&r->rig, FL_REQ_FORCE_RELEASE),
              (struct fl_reply){.result.token = 17});
    assert_string_equal(audited, "what=ForceRelease who=\"payments\" from=\"192.0.2.1:5000\" "
                                 "name=\"payout/1\" token=17 by=\"payments (ada)\" "
                                 "reason=\"it says \\\"stuck\\\"\" outcome=OK\n");
}

TEST_WITH(a_refused_stream_is_one_line, struct rights *r)
{
    hear_leader(&r->rig);
    rig_authorization = "Bearer wrong";
    assert_ended(resume(&r->rig), FL_RPC_UNAUTHENTICATED, "CREDENTIAL_UNKNOWN");
    assert_non_null(strstr(audited, "from=\"192.0.2.1:5000\""));
    assert_ptr_equal(strchr(audited, '\n'), audited + strlen(audited) - 1);
}

TEST_WITH(refusals_are_logged_at_a_limited_rate, struct rights *r)
{
    unsigned n = 0;

    hear_leader(&r->rig);
    rig_authorization = "Bearer wrong";
    for (int i = 0; i < 30; i++) {
        acquire(&r->rig);
        rig_authorization = "Bearer wrong";
    }
    for (const char *at = audited; (at = strstr(at, "CREDENTIAL_UNKNOWN")) != NULL; at++)
        n++;
    assert_in_range(n, 1, 2 * 10); /* the requests may be in two different seconds */
}

SEEDED_BUGS(FL_BUG_GATEWAY_CREDENTIALS_LAST, FL_BUG_GATEWAY_FAST_FOR_ALL,
            FL_BUG_GATEWAY_OPEN_BEFORE_RULES, FL_BUG_GATEWAY_USES_FILE_RULES,
            FL_BUG_GATEWAY_READY_WHILE_CLOSED, FL_BUG_GATEWAY_TOKEN_PASSES_CLOSED,
            FL_BUG_GATEWAY_WAITS_FOR_GOOD, FL_BUG_DOCUMENT_STAYS_CURRENT)
