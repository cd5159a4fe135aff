#include "client/link/rotation.h"

#include <stdlib.h>
#include <string.h>

#include "client/link/call.h"
#include "client/link/clock.h"
#include "rpc/server.h"

#define FEATURES_PATH   "/fencelock.v1.LockService/GetFeatures"
#define KEEP_ALIVE_PATH "/fencelock.v1.LockService/KeepAlive"
/* The pause after a refused trial doubles between these limits, because each refusal is a line in
 * the cluster's audit log. */
#define PAUSE_MS_MIN 5000
#define PAUSE_MS_MAX 300000

static const Fencelock__V1__GetFeaturesRequest get_features =
    FENCELOCK__V1__GET_FEATURES_REQUEST__INIT;

static void adopt_header(struct fl_cluster *cluster, const char *header)
{
    (void)fl_secrets__set_both(&cluster->secrets, header); /* or a later tick does it */
    fl_cluster__update_stream(cluster);
    fl_call__update_watches(cluster);
}

/* Such a call says nothing about the secret, so the next tick repeats the trial. */
static bool is_unanswered(const struct fl_rpc_status *status)
{
    return status->code == FL_RPC_UNAVAILABLE || status->code == FL_RPC_DEADLINE_EXCEEDED ||
           status->code == FL_RPC_ABORTED || status->code == FL_RPC_CANCELLED;
}

static void pause_trials(struct fl_secrets *secrets)
{
    secrets->pause_ms = secrets->pause_ms == 0 ? PAUSE_MS_MIN : 2 * secrets->pause_ms;
    if (secrets->pause_ms > PAUSE_MS_MAX)
        secrets->pause_ms = PAUSE_MS_MAX;
    secrets->retry_at_ms = fl_client_now_ms() + secrets->pause_ms;
}

/* `status` is the result of the trial's last call. */
static void end_trial(struct fl_cluster *cluster, const struct fl_rpc_status *status,
                      bool is_accepted)
{
    struct fl_secrets *secrets = &cluster->secrets;
    bool is_in_file = secrets->tried_changes == cluster->service->credential.changes;

    if (is_unanswered(status))
        secrets->retry_at_ms = 0;
    else
        pause_trials(secrets);
    /* If the file has changed again, a refusal may have given the client a newer secret. */
    if (is_accepted && is_in_file && !cluster->service->is_stopping)
        adopt_header(cluster, secrets->on_trial);
    fl_cluster__trial_ended(cluster,
                            is_in_file && !fl_secrets__has(&secrets->session, secrets->on_trial));
    fl_secrets__clear_trial(secrets);
}

static const char *new_authorization(void *ctx)
{
    return ((const struct fl_cluster *)ctx)->secrets.on_trial;
}

static const char *old_authorization(void *ctx)
{
    return ((const struct fl_cluster *)ctx)->secrets.session.header;
}

/* A session's trial goes to the gateway of its stream, where the next stream will begin. False: the
 * call has not started. */
static bool start_trial_call(struct fl_cluster *cluster, const char *path,
                             const ProtobufCMessage *request,
                             const struct fl_rpc_call_handler *handler)
{
    struct fl_rpc_channel *channel =
        cluster->session.state == FL_SESSION_LIVE ? cluster->channel : cluster->calls;
    struct fl_rpc_client_call *call = NULL;
    size_t len;
    uint8_t *packed = cluster->service->is_stopping ? NULL : fl_pack(request, &len);

    if (packed != NULL)
        call = fl_rpc_channel_call(channel, path, cluster->service->timeout_ms, false, handler,
                                   cluster);
    if (call == NULL) {
        fl_rpc_message_free(packed);
        return false;
    }
    (void)fl_rpc_client_call_send(call, packed, len); /* the first message never fails */
    fl_rpc_client_call_half_close(call);
    return true;
}

static void ignore_response(struct fl_rpc_client_call *, void *, const uint8_t *, size_t)
{
}

static void note_identity(struct fl_rpc_client_call *, void *ctx, const uint8_t *data, size_t len)
{
    struct fl_secrets *secrets = &((struct fl_cluster *)ctx)->secrets;
    const struct fl_error_info *error;
    Fencelock__V1__GetFeaturesResponse *response =
        fl_unpack(&fencelock__v1__get_features_response__descriptor, data, len, &error);

    if (response != NULL && response->identity[0] != '\0' &&
        secrets->identities[secrets->step] == NULL)
        secrets->identities[secrets->step] = strdup(response->identity);
    fl_unpacked_free(response);
}

static void on_kept_alive(struct fl_rpc_client_call *, void *ctx,
                          const struct fl_rpc_status *status, bool)
{
    end_trial(ctx, status, status->code == FL_RPC_OK);
}

static void on_old_secret_checked(struct fl_rpc_client_call *, void *ctx,
                                  const struct fl_rpc_status *status, bool)
{
    struct fl_cluster *cluster = ctx;
    char *const *identities = cluster->secrets.identities;
    bool is_useless =
        status->code == FL_RPC_UNAUTHENTICATED && cluster->session.state != FL_SESSION_LIVE;

    end_trial(cluster, status,
              is_useless || (identities[1] != NULL && strcmp(identities[0], identities[1]) == 0));
}

static bool start_identity_check(struct fl_cluster *cluster)
{
    static const struct fl_rpc_call_handler of_session = {.on_message = ignore_response,
                                                          .on_done = on_kept_alive,
                                                          .authorization = new_authorization};
    static const struct fl_rpc_call_handler of_old_secret = {.on_message = note_identity,
                                                             .on_done = on_old_secret_checked,
                                                             .authorization = old_authorization};
    Fencelock__V1__KeepAliveRequest request = FENCELOCK__V1__KEEP_ALIVE_REQUEST__INIT;

    cluster->secrets.step = 1;
    request.session_id = cluster->session.id;
    if (cluster->session.state == FL_SESSION_LIVE)
        return start_trial_call(cluster, KEEP_ALIVE_PATH, &request.base, &of_session);
    /* A gateway of 0.13.0 names no identity, so the old secret stays until it is refused. */
    return cluster->secrets.identities[0] != NULL &&
           start_trial_call(cluster, FEATURES_PATH, &get_features.base, &of_old_secret);
}

static void on_new_secret_checked(struct fl_rpc_client_call *, void *ctx,
                                  const struct fl_rpc_status *status, bool)
{
    /* A gateway checks the secret before the team's limit on queries. */
    bool is_valid = status->code == FL_RPC_OK || status->code == FL_RPC_RESOURCE_EXHAUSTED;

    if (!is_valid || !start_identity_check(ctx))
        end_trial(ctx, status, false);
}

static void start_trial(struct fl_cluster *cluster)
{
    static const struct fl_rpc_call_handler handler = {.on_message = note_identity,
                                                       .on_done = on_new_secret_checked,
                                                       .authorization = new_authorization};
    const struct fl_credential_source *file = &cluster->service->credential;
    struct fl_secrets *secrets = &cluster->secrets;

    if (secrets->tried_changes != file->changes)
        secrets->pause_ms = 0;
    secrets->tried_changes = file->changes;
    secrets->on_trial = strdup(file->header);
    if (secrets->on_trial != NULL &&
        !start_trial_call(cluster, FEATURES_PATH, &get_features.base, &handler))
        fl_secrets__clear_trial(secrets);
}

/* A client that is not connected does not use its old secret, so it does not connect for a trial.
 */
static bool is_ready_for_trial(const struct fl_cluster *cluster)
{
    if (cluster->session.state == FL_SESSION_NONE)
        return fl_rpc_channel_endpoint(cluster->calls) != NULL;
    return fl_cluster__is_steady(cluster);
}

void fl_rotation__tick(struct fl_cluster *cluster, uint64_t now_ms)
{
    const struct fl_credential_source *file = &cluster->service->credential;
    const struct fl_secrets *secrets = &cluster->secrets;

    if (fl_secrets__has(&secrets->session, file->header))
        adopt_header(cluster, file->header); /* a stream or a watch may still have an earlier one */
    else if (secrets->on_trial == NULL && is_ready_for_trial(cluster) &&
             (secrets->tried_changes != file->changes || now_ms >= secrets->retry_at_ms))
        start_trial(cluster);
}

bool fl_rotation__try_now(struct fl_cluster *cluster)
{
    struct fl_credential_source *file = &cluster->service->credential;

    if (cluster->secrets.on_trial != NULL)
        return true;
    (void)fl_credential_renew(file);
    if (!fl_secrets__has(&cluster->secrets.session, file->header))
        start_trial(cluster);
    return cluster->secrets.on_trial != NULL;
}
