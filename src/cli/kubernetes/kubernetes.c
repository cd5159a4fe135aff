/* `fencelock kubernetes`, the command that the pods of the Helm chart run.
 * cli/kubernetes/kube_plan.h decides on the steps, and this file carries them out. */
#include <fcntl.h>
#include <openssl/x509v3.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <time.h>

#include "base/clock.h"
#include "base/endpoint.h"
#include "base/error.h"
#include "base/file.h"
#include "cli/cluster/backup_series.h"
#include "cli/daemon.h"
#include "cli/kubernetes/kube_ca.h"
#include "cli/kubernetes/kube_rehearsal.h"
#include "cli/kubernetes/kube_volumes.h"
#include "cli/kubernetes/kube_zones.h"
#include "core/types.h"
#include "net/tls/pem.h"

#define PAUSE_US 500000
/* A plan must keep refusing for this long before the Job fails, because during an election the
 * cluster briefly looks as if it had no leader. */
#define REFUSE_AFTER_MS     5000
#define RESTORE_OPTIONS_MAX 16
/* How long to wait after a restart before the next voter restarts (KP11). By then, a client with
 * the default TTL has either reconnected or lost its locks anyway. */
#define RECONNECT_MS 10000

struct job {
    struct kube_release release;
    uint32_t wait_ms;
    const char *volume_size, *backup_size, *storage_class;
    const char *restore_cluster, *restore_from;
    const char *restore_options[RESTORE_OPTIONS_MAX + 1]; /* The list ends with NULL. */
    unsigned n_restore_options;
    /* The identity in the nodes' certificate, which is the first administrator. */
    char admin[FL_IDENTITY_MAX + 1];
    pid_t init;           /* The process `fencelock init`, or 0 if it is not running. */
    bool has_initialized; /* That process has succeeded. */

    /* The pods that were not ready at the last check, as a mask of KUBE_BIT() values. */
    unsigned unready_pods;
    /* The time by which the clients of the last restarted node have reconnected (KP11). */
    uint64_t reconnected_ms;
};

/* --- Steps. A failed step explains itself in `why`. FL_E_AGAIN means: try again later. --- */

static int result_of_api(const struct kube_api *api, bool is_ok, char *why)
{
    if (is_ok)
        return FL_OK;
    snprintf(why, KUBE_WHY_BYTES, "%s", api->why);
    return kube_is_denied(api) ? FL_E_DENIED : FL_E_AGAIN;
}

/* Returns options that make the deletion of a pod fail if this field of its metadata has changed
 * since we read it. With "uid", it fails if another pod has replaced this one. With
 * "resourceVersion", it fails after any change, as when the pod has become ready. */
static json_t *if_unchanged(const json_t *pod, const char *field)
{
    return json_pack("{s:{s:s}}", "preconditions", field,
                     kube_text(kube_get(pod, "metadata"), field));
}

static bool delete_pod(struct kube_release *r, unsigned node, const char *field)
{
    return r->pods[node] == NULL ||
           kube_succeeded(kube_call(&r->api, "DELETE", if_unchanged(r->pods[node], field),
                                    KUBE_CORE, "pods/%s-%u", r->name, node));
}

/* Returns whether the pod is unchanged since we read it. Check this just before an eviction,
 * because Kubernetes charges the disruption budget before it checks the eviction's preconditions.
 * Evicting a pod that a drain has just replaced would fail, and still block the budget for two
 * minutes. */
static bool is_still_as_examined(struct kube_release *r, unsigned node)
{
    json_t *pod = kube_call(&r->api, "GET", NULL, KUBE_CORE, "pods/%s-%u", r->name, node);
    bool is_same = json_equal(kube_get(pod, "metadata/resourceVersion"),
                              kube_get(r->pods[node], "metadata/resourceVersion"));

    json_decref(pod);
    return is_same;
}

static int evict_pod(struct kube_release *r, unsigned node, char *why)
{
    const char *name = kube_text(r->pods[node], "metadata/name");
    json_t *eviction =
        json_pack("{s:s, s:s, s:{s:s}, s:o}", "apiVersion", "policy/v1", "kind", "Eviction",
                  "metadata", "name", name, "deleteOptions", if_unchanged(r->pods[node], "uid"));
    bool is_evicted =
        kube_succeeded(kube_call(&r->api, "POST", eviction, KUBE_CORE, "pods/%s/eviction", name));

    if (r->api.status != KUBE_NOT_NOW)
        return result_of_api(&r->api, is_evicted, why);
    snprintf(why, KUBE_WHY_BYTES, "waiting: the disruption budget does not let node %u restart",
             node);
    return FL_E_AGAIN;
}

static bool mark_updated(struct kube_release *r, unsigned node)
{
    json_t *patch = json_pack("{s:{s:{s:s}}}", "metadata", "labels", "controller-revision-hash",
                              kube_text(r->stateful_set, "status/updateRevision"));

    return kube_succeeded(
        kube_call(&r->api, "PATCH", patch, KUBE_CORE, "pods/%s-%u", r->name, node));
}

/* Records an order for `node` to set its data directory aside at its next start. If `order` is
 * NULL, withdraws any such order. */
static bool record_order(struct kube_release *r, unsigned node, const char *order)
{
    char key[32];

    snprintf(key, sizeof key, KUBE_ORDER_KEY, node);
    if (order == NULL && json_object_get(kube_get(r->record, "data"), key) == NULL)
        return true;
    return kube_release_record(r, json_pack("{s:s?}", key, order));
}

static int change_member(struct kube_release *r, enum kube_action action, unsigned node, char *why)
{
    char address[FL_ENDPOINT_BYTES];
    struct fl_error_info error;
    int code = action == KUBE_REMOVE
                   ? fl_remove_node(r->client, node, &error)
                   : fl_want_node(r->client, node, kube_release_address(r, node, address), "voter",
                                  0, &error);

    if (code == 0)
        return FL_OK;
    snprintf(why, KUBE_WHY_BYTES, "cannot %s node %u: %s", action == KUBE_REMOVE ? "remove" : "add",
             node, error.message);
    return code == FL_E_DENIED || code == FL_E_CREDENTIAL ? FL_E_DENIED : FL_E_AGAIN;
}

static bool start_formation(struct job *job)
{
    struct kube_release *r = &job->release;
    const char *const plain[] = {"init", NULL};
    const char *const with_admin[] = {"init", "--admin", job->admin, "--no-secret", NULL};
    json_t *data = json_pack("{s:s, s:s*}", "forming", r->order, "document",
                             r->state.wants_document ? KUBE_PENDING : NULL);

    if (!kube_release_record(r, data))
        return false;
    job->init = cli_self_start(r->state.wants_document ? with_admin : plain, r->node_options,
                               STDOUT_FILENO);
    return true;
}

/* Returns whether `fencelock init` must be started, or repeated because it has failed. */
static bool needs_init(struct job *job)
{
    int status;

    if (job->init > 0 && waitpid(job->init, &status, WNOHANG) == job->init) {
        job->init = 0;
        job->has_initialized = status == 0;
    }
    return job->init <= 0 && !job->has_initialized;
}

static int take_step_for(struct job *job, enum kube_action action, unsigned node, char *why)
{
    struct kube_release *r = &job->release;

    if (action == KUBE_FORM && needs_init(job))
        return result_of_api(&r->api, start_formation(job), why);
    if (action == KUBE_SCOUT)
        return result_of_api(&r->api, kube_zones_scale_scout(&r->api, r->name, 1), why);
    if (action == KUBE_EVICT && !is_still_as_examined(r, node)) {
        snprintf(why, KUBE_WHY_BYTES,
                 "the pod of node %u has changed since it was checked, so it is checked again",
                 node);
        return FL_E_AGAIN;
    }
    if (action == KUBE_EVICT)
        return evict_pod(r, node, why);
    if (action == KUBE_RESTART)
        return result_of_api(&r->api, delete_pod(r, node, "resourceVersion"), why);
    if (action == KUBE_KEEP)
        return result_of_api(&r->api, mark_updated(r, node), why);
    if (action == KUBE_SET_ASIDE)
        return result_of_api(&r->api, record_order(r, node, r->order) && delete_pod(r, node, "uid"),
                             why);
    if (action == KUBE_ADD || action == KUBE_REMOVE)
        return change_member(r, action, node, why);
    return FL_OK;
}

static int take_step(struct job *job, struct kube_step *step)
{
    int r = FL_OK;

    for (unsigned node = 1; node <= KUBE_RESTORED_NODE && r == FL_OK; node++)
        if ((step->nodes & KUBE_BIT(node)) != 0)
            r = take_step_for(job, step->action, node, step->text);
    return r;
}

/* --- Following a plan --- */

static void note_ready_pods(struct job *job)
{
    struct kube_state *s = &job->release.state;
    unsigned unready = 0;

    for (unsigned node = 1; node <= KUBE_NODES_MAX; node++)
        unready |= s->pods[node].phase != KUBE_READY ? KUBE_BIT(node) : 0;
    if ((job->unready_pods & ~unready) != 0)
        job->reconnected_ms = fl_boot_ms() + RECONNECT_MS;
    job->unready_pods = unready;
    s->has_newly_ready_pod = fl_boot_ms() < job->reconnected_ms;
}

/* Takes the next step, and describes it or its failure in `step`. */
static int advance(struct job *job, kube_plan *plan, struct kube_step *step)
{
    struct kube_release *r = &job->release;
    int code = result_of_api(&r->api, kube_release_read(r), step->text);

    step->action = KUBE_WAIT;
    if (code != FL_OK)
        return code;
    note_ready_pods(job);
    *step = plan(&r->state);
    return take_step(job, step);
}

/* Takes the plan's steps until the plan is done, refuses, or makes no progress for too long. Each
 * step that is taken for the first time counts as progress. Returns the exit code. */
static int follow(struct job *job, kube_plan *plan)
{
    uint64_t progress_ms = fl_boot_ms(), accepted_ms = progress_ms;
    unsigned taken[KUBE_ACTIONS] = {0};
    char printed[KUBE_WHY_BYTES] = "", waited[32];

    for (;; usleep(PAUSE_US)) {
        struct kube_step step = {0};

        if (advance(job, plan, &step) == FL_E_DENIED)
            return cli_error("refused: %s", step.text);
        if (step.action == KUBE_DONE)
            return 0;
        if (step.action == KUBE_REFUSE && fl_boot_ms() >= accepted_ms + REFUSE_AFTER_MS)
            return cli_error("refused: %s", step.text);
        if (step.action == KUBE_REFUSE)
            continue;
        accepted_ms = fl_boot_ms();
        if ((step.nodes & ~taken[step.action]) != 0)
            progress_ms = accepted_ms;
        taken[step.action] |= step.nodes;
        if (accepted_ms >= progress_ms + job->wait_ms)
            return cli_error("stopped after %s without progress: %s. Correct this, and repeat the "
                             "command",
                             cli_format_duration(job->wait_ms, waited), step.text);
        if (strcmp(printed, step.text) != 0)
            printf("%s%s\n", step.action == KUBE_WAIT ? "waiting: " : "", step.text);
        memcpy(printed, step.text, sizeof printed);
    }
}

/* --- Checks --- */

/* Returns whether the certificate has the name that the nodes expect, and notes its identity. */
static bool examine_certificate(struct job *job, const char *path)
{
    const char *name = job->release.name;
    char why[FL_FILE_WHY_BYTES], *identity;
    struct fl_pem pem;
    bool has_name = fl_pem_read(path, &pem, why) >= 0 && sk_X509_num(pem.certs) > 0 &&
                    X509_check_host(sk_X509_value(pem.certs, 0), name, 0, 0, NULL) == 1;

    identity = has_name ? fl_pem_identity(&pem) : NULL;
    snprintf(job->admin, sizeof job->admin, "%s", identity != NULL ? identity : name);
    free(identity);
    fl_pem_deinit(&pem);
    return has_name;
}

static int check_node_options(struct job *job)
{
    const struct kube_release *r = &job->release;
    const char *certificate = getenv("FENCELOCK_CERT");
    struct fl_buf output = FL_BUF_INIT;
    bool is_valid = cli_daemon_run((const char *[]){"--check-config", "--node-id=1", NULL},
                                   r->node_options, &output) == 0;

    fl_buf_deinit(&output);
    if (!is_valid)
        return cli_error("refused: these settings are invalid, so no node would start");
    if (certificate != NULL && !examine_certificate(job, certificate))
        return cli_error("refused: the nodes would refuse each other, because their certificate "
                         "lacks the name \"%s\"",
                         r->name);
    return 0;
}

/* Decides whether this Job must restore. The value restore.cluster names the cluster to replace, so
 * it has no further effect once that cluster has been replaced. */
static int decide_on_restore(struct job *job)
{
    struct kube_release *r = &job->release;
    const char *named = job->restore_cluster, *present = r->state.cluster_id;

    if (named[0] == '\0' || strcmp(named, kube_text(r->record, "data/replaced")) == 0)
        return 0;
    if (present[0] != '\0' && strcmp(named, present) != 0 &&
        strcmp(named, r->state.emptied_id) != 0)
        return cli_error("refused: restore.cluster is %s, but this release has cluster %s", named,
                         present);
    for (const char *const *option = r->node_options; *option != NULL; option++)
        if (fl_str_has_prefix(fl_str_from(*option), FL_STR("--cluster-id=")))
            return cli_error("refused: a restored cluster has a new ID: remove config.cluster_id");
    r->state.is_restoring = true;
    return 0;
}

/* --- Restoring. The Job's pod has the backups, but may be in a different zone than the nodes'
 * volumes. So it restores into a temporary node, from which the other nodes copy the data. --- */

static void stop_child(pid_t child)
{
    if (child > 0 && kill(child, SIGTERM) == 0)
        (void)waitpid(child, NULL, 0);
}

/* The address and the options of the temporary node that the Job runs during a restore. */
struct own_node {
    const char *ip;
    char id[32], peer[FL_ENDPOINT_BYTES + 32];
};

static struct own_node own_node_at(const char *ip)
{
    struct own_node own = {.ip = ip};
    char address[FL_ENDPOINT_BYTES];

    snprintf(own.id, sizeof own.id, "--node-id=%u", KUBE_RESTORED_NODE);
    snprintf(own.peer, sizeof own.peer, "--peer=%u=%s", KUBE_RESTORED_NODE,
             kube_endpoint(ip, FL_PORT_PEER, address));
    return own;
}

static bool run_restore(const struct job *job, const char *file, const struct own_node *own,
                        bool is_trial)
{
    const char *restore[RESTORE_OPTIONS_MAX + 6] = {"--restore", file, own->id, own->peer};

    memcpy(restore + 4, job->restore_options, sizeof job->restore_options);
    restore[4 + job->n_restore_options] = is_trial ? "--check-config" : NULL;
    return cli_daemon_run(restore, job->release.node_options, NULL) == 0;
}

static int restore_and_spread(struct job *job, const char *file, const struct own_node *own)
{
    struct kube_release *r = &job->release;
    pid_t node;
    int code;

    if (!run_restore(job, file, own, false))
        return cli_error(
            "the restore failed, and the nodes are empty. Correct this, and repeat the command");
    puts("This Job now starts that node, and adds the others.");
    node = cli_daemon_start((const char *[]){own->id, own->peer, NULL}, r->node_options,
                            STDOUT_FILENO);
    r->restored_address = own->ip;
    code = node > 0 ? follow(job, kube_plan_after) : CLI_EXIT_FAILED;
    r->restored_address = NULL;
    stop_child(node);
    return code;
}

static int record(struct kube_release *r, json_t *data)
{
    return kube_release_record(r, data) ? 0 : cli_error("%s", r->api.why);
}

static bool is_resumed(const struct job *job)
{
    return strcmp(job->restore_cluster, job->release.state.emptied_id) == 0;
}

static int empty_old_cluster(struct job *job)
{
    struct kube_release *r = &job->release;
    const char *old = job->restore_cluster;
    int code = record(
        r, json_pack("{s:s, s:s?}", "cluster", old, "replacing", is_resumed(job) ? old : NULL));

    if (code == 0)
        code = follow(job, kube_plan_emptying);
    return code == 0 ? record(r, json_pack("{s:s}", "replacing", old)) : code;
}

/* Completes an interrupted restore that has already started the new cluster. No backup is chosen,
 * because the new cluster may have written its own by now, and the old cluster's backups would then
 * be refused. */
static int complete_successor(struct job *job)
{
    int code;

    puts("continuing a restore");
    code = empty_old_cluster(job);
    return code == 0 ? follow(job, kube_plan_after) : code;
}

static int restore_file(struct job *job, const char *file)
{
    struct kube_release *r = &job->release;
    const char *ip = getenv("POD_IP"), *directory = getenv("FENCELOCK_DIR");
    struct own_node own;
    int code;

    printf("%s %s\n",
           is_resumed(job) ? "continuing a restore that was interrupted; the backup is"
                           : "restoring",
           file);
    if (ip == NULL || directory == NULL)
        return cli_error("POD_IP or FENCELOCK_DIR is not set");
    own = own_node_at(ip);
    cli_mark_temporary(directory); /* an emptyDir, which is in memory on a machine without a disk */
    if (!run_restore(job, file, &own, true))
        return cli_error(
            "refused: the restore would fail for the reason above. Correct restore.file, or put "
            "the options that the restore needs into restore.options; no node was stopped");
    code = kube_rehearse_restore(&(struct kube_rehearsal){.backup = file,
                                                          .restore_options = job->restore_options,
                                                          .node_options = r->node_options,
                                                          .directory = directory,
                                                          .wait_ms = job->wait_ms});
    if (code == 0)
        code = empty_old_cluster(job);
    if (code != 0)
        return code;
    return kube_successor(&r->state) != NULL ? follow(job, kube_plan_after)
                                             : restore_and_spread(job, file, &own);
}

/* Returns whether `path` is a directory of backups, as opposed to a single backup file or a copy of
 * a node's data directory. */
static bool is_series(const char *path)
{
    int directory = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    bool is_of_node;

    if (directory < 0)
        return false;
    is_of_node = faccessat(directory, "identity", F_OK, 0) == 0;
    close(directory);
    return !is_of_node;
}

static int restore_chosen_file(struct job *job)
{
    char *file = is_series(job->restore_from)
                     ? cli_series_newest(job->restore_from, job->restore_cluster)
                     : fl_xstrdup(job->restore_from);
    int code = file != NULL ? restore_file(job, file) : CLI_EXIT_FAILED;

    free(file);
    return code;
}

static int restore(struct job *job)
{
    struct kube_release *r = &job->release;
    const char *old = job->restore_cluster;
    int code = is_resumed(job) && kube_successor(&r->state) != NULL ? complete_successor(job)
                                                                    : restore_chosen_file(job);

    r->state.is_restoring = false;
    if (code != 0)
        return code;
    return record(
        r, json_pack("{s:s, s:s, s:n}", "cluster", r->running_id, "replaced", old, "replacing"));
}

/* --- The commands --- */

/* Withdraws all orders to set a data directory aside. An order that an interrupted Job left behind
 * would empty a node at its next start. */
static int withdraw_orders(struct kube_release *r)
{
    for (unsigned node = 1; node <= KUBE_NODES_MAX; node++)
        if (!record_order(r, node, NULL))
            return cli_error("%s", r->api.why);
    return 0;
}

/* Returns whether the StatefulSet must be deleted and created again. A manifest cannot change the
 * volume size of an existing StatefulSet. */
static bool needs_new_stateful_set(const struct job *job)
{
    const struct kube_release *r = &job->release;

    return r->stateful_set != NULL && kube_volumes_grow(r, job->volume_size);
}

/* Deletes the StatefulSet, but leaves its pods running. Helm then creates it again from the
 * manifests, and it adopts the pods. */
static int delete_stateful_set(struct job *job)
{
    struct kube_release *r = &job->release;

    if (!kube_succeeded(kube_call(&r->api, "DELETE",
                                  json_pack("{s:s}", "propagationPolicy", "Orphan"), KUBE_APPS,
                                  "statefulsets/%s", r->name)))
        return cli_error("%s", r->api.why);
    return follow(job, kube_plan_orphaning);
}

static int run_check(struct job *job)
{
    struct kube_release *r = &job->release;
    /* The options cannot be checked while a Secret is missing. If the plan accepts that, the
     * "apply" Job checks them later. */
    int code = kube_release_has_files(r) ? check_node_options(job) : 0;

    if (code == 0)
        code = follow(job, kube_plan_nothing);
    if (code == 0)
        code = decide_on_restore(job);
    if (code == 0)
        code = kube_volumes_check(r, job->volume_size, job->storage_class);
    if (code == 0)
        code = follow(job, kube_plan_before);
    if (code == 0)
        code = kube_volumes_enlarge(r, job->volume_size);
    if (code == 0 && needs_new_stateful_set(job))
        code = delete_stateful_set(job);
    /* This comes last. With kustomize, the cluster forms as soon as the Secret exists, and this Job
     * would then see an existing release. */
    if (code == 0 && r->state.wants_own_ca && r->state.is_certificate_missing)
        code = kube_ca_create(&r->api, r->name, r->own_ca_directory);
    return code;
}

static int run_apply(struct job *job)
{
    struct kube_release *r = &job->release;
    int code = check_node_options(job);

    if (code == 0)
        code = follow(job, kube_plan_arrival);
    if (code == 0)
        code = kube_release_check_objects(r);
    if (code == 0 && job->restore_cluster[0] != '\0')
        code = follow(job, kube_plan_identifying);
    if (code == 0)
        code = decide_on_restore(job);
    if (code == 0)
        code = withdraw_orders(r);
    if (code == 0 && job->backup_size != NULL)
        code = kube_volumes_provide_backups(r, job->backup_size, job->storage_class);
    if (code == 0 && r->state.is_restoring)
        code = restore(job);
    if (code == 0)
        code = follow(job, kube_plan_after);
    stop_child(job->init);
    if (r->checks_zones) /* if this fails, the next change replaces the scout pod */
        (void)kube_zones_scale_scout(&r->api, r->name, 0);
    if (code == 0)
        code = withdraw_orders(r);
    if (code == 0)
        printf("cluster %s runs on %u nodes\n", r->running_id, r->state.nodes);
    return code;
}

static int run_prepare(struct cli_common *common)
{
    const char *directory = getenv("FENCELOCK_DIR"), *node = getenv("FENCELOCK_NODE_ID"), *order;
    char key[32];

    if (directory == NULL || node == NULL)
        return cli_usage_error(common, "FENCELOCK_DIR or FENCELOCK_NODE_ID is not set");
    snprintf(key, sizeof key, KUBE_ORDER_KEY, (unsigned)strtoul(node, NULL, 10));
    order = getenv(key);
    return order != NULL ? kube_volume_set_aside(directory, order) : 0;
}

static void add_restore_option(struct cli_common *common, const struct cli_option *option,
                               char *text)
{
    struct job *job = option->value;

    if (job->n_restore_options == RESTORE_OPTIONS_MAX)
        cli_usage_error(common, "too many --restore-option");
    else
        job->restore_options[job->n_restore_options++] = text;
}

/* Prints how to recover if this Job failed during a rollback. Helm 3 and 4 do not record the
 * failure of a rollback's hook, so the release stays pending. The Job cannot repair that itself: it
 * cannot tell a rollback from an upgrade, and deleting Helm's entry would need rights on all
 * Secrets. */
static void advise_on_rollback(const struct job *job)
{
    printf("If this failure happened during a helm rollback (or --atomic), Helm will refuse "
           "further upgrades until you run: kubectl delete secret -n %s -l "
           "owner=helm,name=%s,status=pending-rollback\n",
           job->release.api.namespace, job->release.name);
}

static int run_job(struct job *job, int (*run)(struct job *job))
{
    struct kube_release *r = &job->release;
    time_t now = (time_t)(fl_wall_ms() / 1000);
    struct tm utc;
    int code;

    (void)setvbuf(stdout, NULL, _IOLBF, 0); /* keep the output in order with the errors */
    signal(SIGPIPE, SIG_IGN);
    signal(SIGTERM, _exit); /* PID 1 of a container ignores signals that have no handler */
    (void)strftime(r->order, sizeof r->order, "%Y%m%dT%H%M%SZ", gmtime_r(&now, &utc));
    code = kube_api_init(&r->api) ? run(job) : cli_error("%s", r->api.why);
    if (code != 0 && r->api.namespace != NULL)
        advise_on_rollback(job);
    kube_release_deinit(r);
    return code;
}

static int kubernetes(struct cli_common *common, int argc, char **argv)
{
    struct job job = {
        .wait_ms = 240000, .storage_class = "", .restore_cluster = "", .restore_from = "."};
    struct kube_release *r = &job.release;
    const struct cli_option options[] = {{"release", cli_text, &r->name},
                                         {"check-zones", cli_flag, &r->checks_zones},
                                         {"revision", cli_text, &r->revision},
                                         {"nodes", cli_u32, &r->state.nodes, 3, KUBE_NODES_MAX},
                                         {"cert-manager", cli_flag, &r->is_certificate_issued},
                                         {"own-ca", cli_path, &r->own_ca_directory},
                                         {"wait", cli_time, &job.wait_ms},
                                         {"volume-size", cli_text, &job.volume_size},
                                         {"backup-size", cli_text, &job.backup_size},
                                         {"storage-class", cli_text, &job.storage_class},
                                         {"restore-cluster", cli_text, &job.restore_cluster},
                                         {"restore-from", cli_path, &job.restore_from},
                                         {"restore-option", add_restore_option, &job},
                                         {0}};
    const char *verb;

    if (!cli_parse(common, argc, argv, options))
        return common->exit_code;
    verb = optind < argc ? argv[optind] : "";
    if (strcmp(verb, "prepare") == 0)
        return run_prepare(common);
    if (strcmp(verb, "check") != 0 && strcmp(verb, "apply") != 0)
        return cli_usage_error(common, "missing command: use check, apply or prepare");
    if (r->name == NULL || r->revision == NULL || r->state.nodes == 0 || job.volume_size == NULL)
        return cli_usage_error(common, "%s needs --release, --revision, --nodes and --volume-size",
                               verb);
    r->node_options = (const char *const *)argv + optind + 1;
    return run_job(&job, strcmp(verb, "check") == 0 ? run_check : run_apply);
}

const struct cli_command cli_kubernetes = {
    .name = "kubernetes",
    .summary = "apply a change of the Helm chart (used only by the chart)",
    .help = "Usage: fencelock kubernetes check|apply OPTIONS -- NODE_OPTIONS\n"
            "       fencelock kubernetes prepare\n"
            "\n"
            "The Helm chart runs these commands. You do not need to run them yourself.\n"
            "\n"
            "Commands:\n"
            "  check    runs before Helm updates the StatefulSet. It refuses a change that\n"
            "           would cause an outage, removes surplus nodes, and enlarges volumes\n"
            "  apply    runs after Helm has updated the StatefulSet. It creates or restores\n"
            "           the cluster, restarts nodes one by one, and adds new nodes\n"
            "  prepare  runs before each node starts. It moves the node's old files aside if\n"
            "           \"apply\" has requested that\n"
            "\n"
            "Options:\n"
            "  --release NAME             name of the StatefulSet\n"
            "  --check-zones              refuse to create a cluster whose nodes are spread\n"
            "                             unevenly across zones\n"
            "  --revision HASH            value of the annotation fencelock/revision on the\n"
            "                             new pods\n"
            "  --nodes N                  desired number of nodes\n"
            "  --cert-manager             accept a missing TLS Secret, because cert-manager\n"
            "                             will create it\n"
            "  --own-ca DIR               use the chart's CA. For a new release, \"check\"\n"
            "                             creates it in DIR, and stores it in a Secret\n"
            "  --wait TIME                how long one step may take (default 4m)\n"
            "  --volume-size SIZE         desired size of each node's volume\n"
            "  --backup-size SIZE         provide a volume of this size for backups\n"
            "  --storage-class NAME       storage class of all volumes\n"
            "  --restore-cluster ID       ID of the cluster that a restore replaces\n"
            "  --restore-from PATH        what to restore: a backup file, a copy of a node's\n"
            "                             data directory, or a directory of backups (the\n"
            "                             newest is used)\n"
            "  --restore-option OPTION    pass this option to \"fencelock restore\"\n"
            "  --help                     show this help\n"
            "\n"
            "Example:\n"
            "  fencelock kubernetes prepare\n",
    .run = kubernetes,
    .is_local = true,
};
