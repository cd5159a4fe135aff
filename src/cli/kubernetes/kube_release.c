#include "cli/kubernetes/kube_release.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/endpoint.h"
#include "cli/daemon.h"
#include "cli/kubernetes/kube_ca.h"
#include "cli/kubernetes/kube_zones.h"
#include "cli/show/report.h"

#define SET_TEXT(field, ...) snprintf(field, sizeof(field), __VA_ARGS__)

#define TLS_OPTION      FL_STR("--tls-cert=")
#define RULES_OPTION    FL_STR("--rules=")
#define DOCUMENT_OPTION FL_STR("--rules=cluster")

const char *kube_release_address(const struct kube_release *r, unsigned node, char *out)
{
    snprintf(out, FL_ENDPOINT_BYTES, "%s-%u.%s-nodes:%u", r->name, node, r->name, FL_PORT_PEER);
    return out;
}

const char *kube_endpoint(const char *ip, unsigned port, char *out)
{
    bool is_v6 = strchr(ip, ':') != NULL;

    snprintf(out, FL_ENDPOINT_BYTES, "%s%s%s:%u", is_v6 ? "[" : "", ip, is_v6 ? "]" : "", port);
    return out;
}

/* --- The files of the Secrets --- */

/* If `path` is a missing file of a mounted Secret, returns the file's name within the Secret.
 * Otherwise returns NULL. */
static const char *name_if_missing(const char *path)
{
    if (!fl_str_has_prefix(fl_str_from(path), FL_STR("/etc/fencelock")) || access(path, F_OK) == 0)
        return NULL;
    return strrchr(path, '/') + 1;
}

static const char *missing_file_of(const char *option)
{
    const char *value = strchr(option, '=');

    return value != NULL ? name_if_missing(value + 1) : NULL;
}

bool kube_release_has_files(const struct kube_release *r)
{
    for (const char *const *option = r->node_options; *option != NULL; option++)
        if (missing_file_of(*option) != NULL)
            return false;
    return true;
}

static void find_missing_file(struct kube_release *r)
{
    struct kube_state *s = &r->state;

    for (const char *const *option = r->node_options; *option != NULL; option++) {
        bool is_tls = fl_str_has_prefix(fl_str_from(*option), FL_STR("--tls-"));
        bool is_redis = fl_str_has_prefix(fl_str_from(*option), FL_STR("--redis-"));
        const char *missing = missing_file_of(*option);

        s->is_certificate_missing |= is_tls && missing != NULL;
        s->missing_file = is_tls && (r->is_certificate_issued || s->wants_own_ca) ? NULL : missing;
        s->missing_value = is_tls ? "tls.secret" : is_redis ? "redisSecret" : "config";
        if (s->missing_file != NULL)
            return;
    }
    s->missing_file = name_if_missing(getenv("FENCELOCK_CREDENTIAL_FILE"));
    s->missing_value = "adminKey";
}

static bool wants_option(const struct kube_release *r, struct fl_str prefix)
{
    for (const char *const *option = r->node_options; *option != NULL; option++)
        if (fl_str_has_prefix(fl_str_from(*option), prefix))
            return true;
    return false;
}

/* --- What Kubernetes knows --- */

static bool is_answered(const struct kube_release *r, const json_t *object)
{
    return object != NULL || r->api.status == KUBE_NOT_FOUND;
}

static bool fetch_objects(struct kube_release *r)
{
    r->record = kube_call(&r->api, "GET", NULL, KUBE_CORE, "configmaps/%s-cluster", r->name);
    if (!is_answered(r, r->record))
        return false;
    r->stateful_set = kube_call(&r->api, "GET", NULL, KUBE_APPS, "statefulsets/%s", r->name);
    if (!is_answered(r, r->stateful_set))
        return false;
    for (unsigned i = 1; i <= KUBE_NODES_MAX; i++) {
        r->pods[i] = kube_call(&r->api, "GET", NULL, KUBE_CORE, "pods/%s-%u", r->name, i);
        if (!is_answered(r, r->pods[i]))
            return false;
    }
    return true;
}

/* Returns the annotation fencelock/revision of a pod or pod template, or NULL if it has none. */
static const char *revision_of(const json_t *pod)
{
    return json_string_value(
        json_object_get(kube_get(pod, "metadata/annotations"), "fencelock/revision"));
}

static const json_t *find_condition(const json_t *pod, const char *type)
{
    return kube_find(kube_get(pod, "status/conditions"), "type", type);
}

/* Finds Fencelock's container in the list at the path `list`. It is found by name, because a
 * service mesh may add other containers. */
static const json_t *find_container(const json_t *object, const char *list)
{
    return kube_find(kube_get(object, list), "name", "fencelock");
}

static const json_t *container_status(const json_t *pod)
{
    return find_container(pod, "status/containerStatuses");
}

static bool has_option(const json_t *pod, struct fl_str prefix)
{
    const json_t *options = kube_get(find_container(pod, "spec/containers"), "args");

    for (size_t i = 0; i < json_array_size(options); i++)
        if (fl_str_has_prefix(fl_str_from(json_string_value(json_array_get(options, i))), prefix))
            return true;
    return false;
}

static bool mounts_own_ca(const json_t *pod, const char *release)
{
    const json_t *volume = kube_find(kube_get(pod, "spec/volumes"), "name", "config");
    char name[256];

    SET_TEXT(name, "%s" KUBE_CA_SUFFIX, release);
    return kube_find(kube_get(volume, "projected/sources"), "secret/name", name) != NULL;
}

static bool is_true(const json_t *pod, const char *condition)
{
    return strcmp(kube_text(find_condition(pod, condition), "status"), "True") == 0;
}

static bool has_crashed(const json_t *pod)
{
    return json_integer_value(kube_get(container_status(pod), "restartCount")) != 0;
}

static enum kube_phase phase_of(const json_t *pod)
{
    /* When a machine stops answering, Kubernetes clears Ready but leaves ContainersReady set. */
    if (!is_true(pod, "Ready") && is_true(pod, "ContainersReady") &&
        kube_get(pod, "spec/readinessGates") == NULL)
        return KUBE_STRANDED;
    if (pod == NULL || kube_get(pod, "metadata/deletionTimestamp") != NULL)
        return KUBE_ABSENT;
    if (is_true(pod, "Ready"))
        return KUBE_READY;
    if (kube_text(pod, "spec/nodeName")[0] == '\0')
        return KUBE_UNSCHEDULED;
    if (kube_get(container_status(pod), "state/running") != NULL)
        return KUBE_UNREADY;
    return has_crashed(pod) ? KUBE_CRASHING : KUBE_UNSTARTED;
}

static void explain_pod(struct kube_pod *view, const json_t *pod, const char *release)
{
    const char *name = kube_text(pod, "metadata/name");
    const char *unscheduled = kube_text(find_condition(pod, "PodScheduled"), "message");
    const char *waiting = kube_text(container_status(pod), "state/waiting/reason");

    if (pod == NULL)
        SET_TEXT(view->why,
                 "its pod does not exist: see the events in kubectl describe statefulset %s",
                 release);
    else if (view->phase == KUBE_ABSENT)
        SET_TEXT(view->why, "its pod is terminating");
    else if (view->phase == KUBE_STRANDED)
        SET_TEXT(view->why, "the machine %s does not answer", kube_text(pod, "spec/nodeName"));
    else if (unscheduled[0] != '\0')
        SET_TEXT(view->why, "%s", unscheduled);
    else if (has_crashed(pod))
        SET_TEXT(view->why, "it crashes: see kubectl logs %s", name);
    else if (waiting[0] != '\0')
        SET_TEXT(view->why, "%s: see kubectl describe pod %s", waiting, name);
    else
        SET_TEXT(view->why, "see kubectl logs %s", name);
}

/* Fetches a revision of the StatefulSet, and removes the --peer options from it, which depend on
 * the number of nodes. */
static json_t *fetch_revision(struct kube_release *r, const char *name)
{
    json_t *revision = kube_call(&r->api, "GET", NULL, KUBE_APPS, "controllerrevisions/%s", name);
    json_t *options =
        kube_get(find_container(revision, "data/spec/template/spec/containers"), "args");

    for (size_t i = json_array_size(options); i-- > 0;)
        if (fl_str_has_prefix(fl_str_from(json_string_value(json_array_get(options, i))),
                              FL_STR("--peer=")))
            json_array_remove(options, i);
    return revision;
}

static bool compare_revision(struct kube_release *r, struct kube_pod *view, const json_t *pod)
{
    const char *own = kube_text(pod, "metadata/labels/controller-revision-hash");
    const char *newest = kube_text(r->stateful_set, "status/updateRevision");
    json_t *from, *to = NULL;
    bool is_compared;

    if (own[0] == '\0' || newest[0] == '\0' || strcmp(own, newest) == 0)
        return true;
    from = fetch_revision(r, own);
    if (from != NULL)
        to = fetch_revision(r, newest);
    is_compared = is_answered(r, to);
    view->revision =
        json_equal(kube_get(from, "data"), kube_get(to, "data")) ? KUBE_OTHER_PEERS : KUBE_OUTDATED;
    json_decref(from);
    json_decref(to);
    return is_compared;
}

static bool read_pod(struct kube_release *r, unsigned node)
{
    const json_t *pod = r->pods[node];
    struct kube_pod *view = &r->state.pods[node];
    char key[32];

    SET_TEXT(key, "data/" KUBE_ORDER_KEY, node);
    *view = (struct kube_pod){
        .phase = phase_of(pod),
        .has_tls = has_option(pod, TLS_OPTION),
        .has_rules = has_option(pod, RULES_OPTION),
        .has_own_ca = mounts_own_ca(pod, r->name),
        .needs_document = has_option(pod, DOCUMENT_OPTION),
        .has_order = strcmp(kube_text(r->record, key), r->order) == 0,
    };
    explain_pod(view, pod, r->name);
    return compare_revision(r, view, pod);
}

/* --- The chart's other objects --- */

static const json_t *name_label(const json_t *object)
{
    return json_object_get(kube_get(object, "metadata/labels"), "app.kubernetes.io/name");
}

/* Fails if another chart has replaced the object at `path`. A missing object passes, because Argo
 * CD may create it after the Job has started. The label is compared with the StatefulSet's, and not
 * with a constant, because kustomize may change all labels. */
static int check_object(struct kube_release *r, const char *version, const char *path)
{
    char group[80];
    json_t *object;
    bool is_replaced;

    SET_TEXT(group, "/%s/%s", strchr(version, '/') != NULL ? "apis" : "api", version);
    object = kube_call(&r->api, "GET", NULL, group, "%s", path);
    if (!is_answered(r, object))
        return cli_error("%s", r->api.why);
    is_replaced = object != NULL && !json_equal(name_label(object), name_label(r->stateful_set));
    json_decref(object);
    if (!is_replaced)
        return 0;
    return cli_error(
        "another chart has replaced Fencelock's %s with an object of the same name (its label "
        "app.kubernetes.io/name differs). Rename that chart's object, and repeat the command",
        path);
}

int kube_release_check_objects(struct kube_release *r)
{
    const json_t *annotations = kube_get(r->stateful_set, "metadata/annotations");
    const char *list = json_string_value(json_object_get(annotations, "fencelock/objects"));
    char version[64], path[320];
    int code = 0, len;

    for (; list != NULL && sscanf(list, " %63[^:]:%319s%n", version, path, &len) == 2;
         list += len) {
        int result = check_object(r, version, path);

        code = result != 0 ? result : code;
    }
    return code;
}

/* --- What the nodes know --- */

/* Adds one line of the output of `fencelockd --probe` to the state. Returns the node's IP address
 * if the line says that the node has a leader, and otherwise NULL. */
static const char *read_probed(struct kube_release *r, char *line)
{
    unsigned long node = strtoul(strsep(&line, " "), NULL, 10);
    const char *finding = strsep(&line, " ");
    struct kube_state *s = &r->state;

    if (line == NULL || node == 0 || node > KUBE_NODES_MAX)
        return NULL;
    if (strcmp(finding, "unknown") == 0) {
        SET_TEXT(s->members_why, "%s", line);
        return NULL;
    }
    if (strcmp(finding, "document") == 0) {
        s->pods[node].has_document = true;
        return NULL;
    }
    if (strcmp(finding, "unreadable") == 0) {
        /* Ignore the format level of a node that belongs to a replaced cluster. */
        if (strcmp(s->pods[node].cluster_id, s->cluster_id) == 0)
            s->unreadable_level = (unsigned)strtoul(line, NULL, 10);
        return NULL;
    }
    s->pods[node].directory = strcmp(finding, "empty") == 0 ? KUBE_EMPTY : KUBE_HAS_DATA;
    if (s->pods[node].directory == KUBE_EMPTY)
        return NULL;
    SET_TEXT(s->pods[node].cluster_id, "%s", line);
    if (s->cluster_id[0] == '\0')
        SET_TEXT(s->cluster_id, "%s", line);
    if (strcmp(finding, "serving") != 0 || s->pods[node].phase == KUBE_ABSENT)
        return NULL;
    s->pods[node].has_leader = true;
    SET_TEXT(r->running_id, "%s", line);
    return kube_text(r->pods[node], "status/podIP");
}

/* Asks each node for its state. This uses the peer ports, because the client port reveals nothing
 * until the access rules are loaded. Returns the IP address of a node that has a leader, or NULL if
 * there is none. */
static const char *probe_nodes(struct kube_release *r)
{
    struct fl_buf output = FL_BUF_INIT;
    const char *serving = NULL;

    if (cli_daemon_run((const char *[]){"--probe", NULL}, r->node_options, &output) == 0)
        for (char *rest = (char *)output.data, *line; (line = strsep(&rest, "\n")) != NULL;) {
            const char *ip = read_probed(r, line);

            serving = ip != NULL && ip[0] != '\0' ? ip : serving;
        }
    fl_buf_deinit(&output);
    return serving;
}

static enum kube_role role_of(const struct fl_member_status *member)
{
    if (strcmp(member->role, "voter") != 0)
        return KUBE_STANDBY;
    if (!member->is_reachable)
        return KUBE_UNREACHABLE_VOTER;
    if (member->disk_hangs)
        return KUBE_HANGING_VOTER;
    if (member->lagging)
        return KUBE_LAGGING_VOTER;
    if (member->disk_full)
        return KUBE_FULL_VOTER;
    return member->memory_full ? KUBE_STARVED_VOTER : KUBE_VOTER;
}

static void read_member(struct kube_release *r, const struct fl_member_status *member)
{
    char pod[FL_ENDPOINT_BYTES];
    struct kube_member row = {.id = member->node_id, .role = role_of(member)};

    SET_TEXT(pod, "%s-%u.%s-nodes", r->name, (unsigned)member->node_id, r->name);
    row.names_pod = fl_str_has_prefix(fl_str_from(member->address), fl_str_from(pod));
    kube_state_add_member(&r->state, row);
}

/* Returns whether a node has a leader, but admits no client for lack of an access document. */
static bool awaits_document(const struct kube_state *s)
{
    for (const struct kube_pod *pod = s->pods + 1; pod <= s->pods + KUBE_NODES_MAX; pod++)
        if (pod->has_leader && pod->needs_document && !pod->has_document)
            return true;
    return false;
}

static void ask_for_members(struct kube_release *r, const char *ip)
{
    struct fl_cluster_status *status = NULL;
    const struct fl_node_status *leader;
    struct kube_state *s = &r->state;
    char endpoint[FL_ENDPOINT_BYTES];
    struct fl_error_info error;
    int code = fl_client_new(kube_endpoint(ip, FL_PORT_CLIENT, endpoint), NULL, &r->client, &error);

    if (code == 0)
        code = fl_cluster_status(r->client, true, &status, &error);
    if (code < 0) {
        SET_TEXT(s->members_why, "%s", error.message);
        if (code == FL_E_DENIED || code == FL_E_CREDENTIAL || code == FL_E_TLS ||
            awaits_document(s))
            s->members = KUBE_MEMBERS_HIDDEN;
        return;
    }
    leader = cli_working_leader(status);
    if (leader != NULL) {
        s->members = KUBE_MEMBERS_KNOWN;
        s->leader = leader->node_id <= KUBE_NODES_MAX ? (unsigned)leader->node_id : 0;
        for (size_t i = 0; i < leader->n_members; i++)
            read_member(r, &leader->members[i]);
    }
    fl_cluster_status_free(status);
}

/* Reads the state of the nodes' data directories, and then the leader's list of members. The order
 * matters. A node receives data only after the leader lists it, so a node that had data and is not
 * listed afterwards is certainly not a member. */
static void read_nodes(struct kube_release *r)
{
    const char *serving;

    if (!kube_release_has_files(r)) {
        r->state.members = KUBE_MEMBERS_HIDDEN;
        SET_TEXT(r->state.members_why, "a Secret of the nodes is missing or incomplete");
        return;
    }
    SET_TEXT(r->state.members_why, "the cluster has no leader");
    serving = probe_nodes(r);
    if (serving != NULL || r->restored_address != NULL)
        ask_for_members(r, serving != NULL ? serving : r->restored_address);
}

/* --- The record --- */

bool kube_release_record(struct kube_release *r, json_t *data)
{
    json_t *changed;

    if (r->record != NULL)
        changed = kube_call(&r->api, "PATCH", json_pack("{s:o}", "data", data), KUBE_CORE,
                            "configmaps/%s-cluster", r->name);
    else /* omit the release's labels, or Argo CD would prune the ConfigMap */
        changed = kube_call(
            &r->api, "POST",
            json_pack("{s:{s:s+}, s:o}", "metadata", "name", r->name, "-cluster", "data", data),
            KUBE_CORE, "configmaps");
    if (changed == NULL)
        return false;
    json_decref(r->record);
    r->record = changed;
    return true;
}

/* Saves the ID of the running cluster in the release's record. During a restore the old ID stays
 * until the restore is complete, so that an interrupted restore is repeated. */
static bool record_cluster(struct kube_release *r)
{
    struct kube_state *s = &r->state;
    const char *present = r->running_id[0] != '\0' ? r->running_id : kube_successor(s);

    if (present != NULL && !s->is_restoring)
        memcpy(s->cluster_id, present, sizeof s->cluster_id);
    return strcmp(s->cluster_id, kube_text(r->record, "data/cluster")) == 0 ||
           kube_release_record(r, json_pack("{s:s}", "cluster", s->cluster_id));
}

static bool record_formation(struct kube_release *r)
{
    bool is_recorded = kube_get(r->record, "data/forming") != NULL;

    r->state.is_forming = is_recorded && r->running_id[0] == '\0';
    return r->state.is_forming == is_recorded ||
           kube_release_record(r, json_pack("{s:n}", "forming"));
}

/* A cluster never loses its document, so the record can answer while the nodes are down. A document
 * is no longer pending once a node serves without `rules = cluster`, because clients may use it. */
static bool record_document(struct kube_release *r)
{
    const char *recorded = kube_text(r->record, "data/document"), *value = "";
    struct kube_state *s = &r->state;
    bool is_pending = strcmp(recorded, KUBE_PENDING) == 0;
    bool exists = recorded[0] != '\0' && strcmp(recorded, s->cluster_id) == 0;

    for (const struct kube_pod *pod = s->pods + 1; pod <= s->pods + KUBE_NODES_MAX; pod++) {
        exists = exists || (pod->has_document && strcmp(pod->cluster_id, s->cluster_id) == 0);
        is_pending = is_pending && (pod->phase != KUBE_READY || pod->needs_document);
    }
    if (exists || is_pending) {
        s->document = exists ? KUBE_HAS_DOCUMENT : KUBE_DOCUMENT_PENDING;
        value = exists ? s->cluster_id : KUBE_PENDING;
    }
    return strcmp(value, recorded) == 0 ||
           kube_release_record(r, json_pack("{s:s?}", "document", value[0] != '\0' ? value : NULL));
}

static void forget_objects(struct kube_release *r)
{
    json_decref(r->stateful_set);
    json_decref(r->record);
    r->stateful_set = r->record = NULL;
    for (unsigned i = 1; i <= KUBE_NODES_MAX; i++) {
        json_decref(r->pods[i]);
        r->pods[i] = NULL;
    }
    fl_client_free(r->client);
    r->client = NULL;
    r->running_id[0] = '\0';
}

bool kube_release_read(struct kube_release *r)
{
    struct kube_state *s = &r->state;

    forget_objects(r);
    if (!fetch_objects(r))
        return false;
    *s = (struct kube_state){
        .nodes = s->nodes,
        .wants_tls = wants_option(r, TLS_OPTION),
        .wants_document = wants_option(r, DOCUMENT_OPTION),
        .wants_own_ca = r->own_ca_directory != NULL,
        .is_restoring = s->is_restoring,
        .has_other_template =
            !fl_str_equal(fl_str_from(revision_of(kube_get(r->stateful_set, "spec/template"))),
                          fl_str_from(r->revision)),
        .replicas = (unsigned)json_integer_value(kube_get(r->stateful_set, "spec/replicas")),
    };
    if (kube_get(r->stateful_set, "metadata/deletionTimestamp") != NULL)
        s->stateful_set = KUBE_DELETING;
    else if (!json_equal(kube_get(r->stateful_set, "metadata/generation"),
                         kube_get(r->stateful_set, "status/observedGeneration")))
        s->stateful_set = KUBE_UNOBSERVED;
    SET_TEXT(s->cluster_id, "%s", kube_text(r->record, "data/cluster"));
    SET_TEXT(s->emptied_id, "%s", kube_text(r->record, "data/replacing"));
    for (unsigned i = 1; i <= KUBE_NODES_MAX; i++)
        if (!read_pod(r, i))
            return false;
    find_missing_file(r);
    read_nodes(r);
    /* Read the zones after probing the nodes. The DNS names under which the nodes answered come
     * from the same EndpointSlices, so the slices already list those nodes. */
    if (r->checks_zones && s->cluster_id[0] == '\0' && !kube_zones_read(&r->api, r->name, s))
        return false;
    return record_cluster(r) && record_formation(r) && record_document(r);
}

void kube_release_deinit(struct kube_release *r)
{
    forget_objects(r);
    kube_api_deinit(&r->api);
}
