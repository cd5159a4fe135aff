#include "checker.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "truth.h"

void checker_init(struct checker *j, struct timeline *time)
{
    memset(j, 0, sizeof *j);
    j->time = time;
}

void checker_deinit(struct checker *j)
{
    for (size_t i = 0; i < CHECKER_SESSIONS_MAX; i++)
        free(j->sessions[i]);
}

void checker_end(struct checker *j)
{
    for (unsigned i = 0; i < j->n_clusters; i++)
        linear_check(&j->clusters[i]->linear, j->time);
}

struct truth *checker_cluster(const struct checker *j, uint64_t instance)
{
    for (unsigned i = 0; i < j->n_clusters && instance != 0; i++)
        if (j->clusters[i]->instance == instance)
            return j->clusters[i];
    return NULL;
}

static struct checker_session *session_of(struct checker *j, uint64_t number)
{
    struct checker_session **session = &j->sessions[number % CHECKER_SESSIONS_MAX];

    if (*session == NULL)
        *session = fl_xcalloc(1, sizeof **session);
    return *session;
}

void checker_session(struct checker *j, uint32_t number, uint32_t ttl_ms)
{
    session_of(j, number)->ttl_ms = ttl_ms;
}

struct truth *checker_cluster_of(struct checker *j, uint32_t number)
{
    const struct checker_session *session = session_of(j, number);

    return session->is_in_two_logs ? NULL : session->cluster;
}

void checker_inherited(struct checker *j, uint32_t lease)
{
    session_of(j, lease)->is_in_two_logs = true;
    session_of(j, lease)->expired_us = 0;
}

static struct checker_request *request_of(struct checker *j, uint64_t session, uint64_t request)
{
    struct checker_request *r = &session_of(j, session)->requests[request % CHECKER_REQUESTS_MAX];

    if (r->id != request)
        *r = (struct checker_request){.id = request};
    return r;
}

static struct checker_name *name_of(struct checker *j, struct fl_str name)
{
    return &j->names[(unsigned)(name.data[1] - '0') % CHECKER_NAMES_MAX];
}

static unsigned bit_of(const struct checker *j, const struct checker_name *name)
{
    return 1u << (name - j->names);
}

static bool may_share(enum fl_mode a, enum fl_mode b)
{
    return a == b && a != FL_MODE_EXCLUSIVE;
}

__attribute__((format(printf, 3, 0))) static void report(struct checker *j, bool is_excused,
                                                         const char *format, va_list args)
{
    char text[200];

    if (is_excused)
        return;
    vsnprintf(text, sizeof text, format, args);
    timeline_fail(j->time, "%s", text);
}

void checker_broken(struct checker *j, unsigned statements, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    report(j, (j->false_statements & statements) != 0, format, args);
    va_end(args);
}

/* Clocks outside the bound excuse a violation: only the fence protects then. */
__attribute__((format(printf, 2, 3))) static void lease_broken(struct checker *j,
                                                               const char *format, ...)
{
    va_list args;

    va_start(args, format);
    report(j, j->clocks_are_off, format, args);
    va_end(args);
}

/* --- The log's side --- */

/* A cluster was replaced although it still ran. The operator has then taken its outdated table as
 * the basis of another replacement, which raised its tokens and replaced its own successor. */
static bool has_returned(const struct truth *cluster)
{
    const struct fl_placement *table = fl_machine_placement(cluster->machine);

    return table != NULL && table->floor > cluster->ceiling &&
           fl_placement_find(table, cluster->instance) >= 0;
}

/* What the fence needs: a replaced cluster stays below its successor, also if it runs on. */
static void check_ceiling(struct checker *j, const struct truth *cluster, fl_token token)
{
    if (token > cluster->ceiling)
        checker_broken(
            j, CLOCK_IS_RIGHT | BACKUP_KNOWS_ALL | (has_returned(cluster) ? OLD_IS_GONE : 0),
            "L20: a cluster has granted token %llu, and its successor begins at %llu",
            (unsigned long long)token, (unsigned long long)cluster->ceiling);
}

static void check_token(struct checker *j, const struct truth *cluster, struct checker_name *name,
                        fl_token token)
{
    if (token <= name->last_token && name->last_cluster == cluster)
        timeline_fail(j->time, "L1: token %llu after %llu", (unsigned long long)token,
                      (unsigned long long)name->last_token);
    else if (token <= name->last_token)
        checker_broken(j, ONE_HOME | CLOCK_IS_RIGHT,
                       "P3, L20: token %llu after %llu of another cluster",
                       (unsigned long long)token, (unsigned long long)name->last_token);
    name->last_token = token;
    name->last_cluster = cluster;
}

static void add_holder(struct checker *j, const struct truth *cluster,
                       const struct fl_effect *effect)
{
    struct checker_name *name = name_of(j, effect->name);
    uint32_t smallest_limit = effect->limit;
    size_t n = 0;

    check_token(j, cluster, name, effect->token);
    for (size_t i = 0; i < name->n_holders; i++) {
        n += name->holders[i].cluster == cluster ? name->holders[i].take : 0;
        if (name->holders[i].cluster == cluster && name->holders[i].limit < smallest_limit)
            smallest_limit = name->holders[i].limit;
        if (name->holders[i].cluster != cluster)
            checker_broken(j, ONE_HOME, "P1, P2: two clusters have granted %.*s",
                           FL_STR_ARGS(effect->name));
        else if (!may_share(name->holders[i].mode, effect->mode))
            timeline_fail(j->time, "L3: granted although another session holds it exclusively");
    }
    if (effect->mode == FL_MODE_COUNTED && n + effect->take > smallest_limit)
        timeline_fail(j->time, "L3: more permits are held than the limit of a holder allows");
    if (name->n_holders < CHECKER_HOLDERS_MAX)
        name->holders[name->n_holders++] = (struct checker_hold){(uint32_t)effect->session.low,
                                                                 effect->request_id,
                                                                 effect->token,
                                                                 effect->mode,
                                                                 effect->take,
                                                                 0,
                                                                 cluster,
                                                                 effect->limit};
}

static void on_grant(struct checker *j, const struct truth *cluster, const struct fl_effect *effect)
{
    struct checker_request *request = request_of(j, effect->session.low, effect->request_id);
    const struct checker_session *session = session_of(j, effect->session.low);

    j->grants++;
    if (cluster->ceiling != 0) /* it may, as long as no client gets the grant */
        check_ceiling(j, cluster, effect->token);
    else
        add_holder(j, cluster, effect);
    if (session->is_in_two_logs)
        return;
    if (request->token != 0 && request->token != effect->token)
        timeline_fail(j->time, "L10: a request is granted twice");
    if (request->is_refused)
        timeline_fail(j->time, "L11, P7: granted after the client got a refusal");
    if (session->is_ended)
        timeline_fail(j->time, "L8: granted to a session that has ended");
    request->token = effect->token;
    request->names |= bit_of(j, name_of(j, effect->name));
}

/* `cluster` NULL: of any. */
static void remove_hold(struct checker_hold *holds, size_t *n, const struct truth *cluster,
                        uint64_t session, uint64_t request)
{
    for (size_t i = 0; i < *n; i++) {
        if (holds[i].session == session && holds[i].request == request &&
            (cluster == NULL || holds[i].cluster == cluster)) {
            holds[i] = holds[--*n];
            return;
        }
    }
}

static void on_expired(struct checker *j, struct checker_session *session)
{
    uint64_t now = j->time->now_us, ttl_us = (uint64_t)session->ttl_ms * MS;
    uint64_t silent = now - session->beat_us;

    j->expiries++;
    session->expired_us = now;
    if (session->believed_until_us > now)
        lease_broken(j, "T1: expired while its client relies on it for %llu us more",
                     (unsigned long long)(session->believed_until_us - now));
    if (silent < ttl_us / 2 - 300 * MS && session->beating_since_us + 2 * ttl_us < now)
        timeline_fail(j->time, "V4, T9: expired a session that sends heartbeats");
    if (session->beat_us > j->disturbed_until_us &&
        silent > ttl_us + ttl_us * RHO_PPM / 1000000 + ttl_us * RHO_PPM / 1000000 + 600 * MS)
        timeline_fail(j->time, "V2: expired only after %llu ms of silence",
                      (unsigned long long)(silent / MS));
}

/* A client that never got the answer to its open request repeats it, maybe after the session ended:
 * it held and relied on nothing, so it starts again now. */
static void on_session_open(struct checker *j, struct checker_session *session)
{
    if (session->believed_until_us == 0) {
        session->is_ended = false;
        session->expired_us = 0;
    }
    session->is_open = true;
    session->beat_us = session->beating_since_us = j->time->now_us;
}

static void on_session_end(struct checker *j, const struct fl_effect *effect)
{
    struct checker_session *session = session_of(j, effect->session.low);

    session->is_ended = true;
    if (effect->cause == FL_CAUSE_EXPIRED && !session->is_in_two_logs)
        on_expired(j, session);
}

/* A client whose lease ended has given up its lock. */
static bool still_believes(struct checker *j, const struct checker_hold *hold)
{
    return session_of(j, hold->session)->believed_until_us > j->time->now_us;
}

static void check_lease_length(struct checker *j, const struct checker_session *lease)
{
    /* Clocks are read in whole milliseconds. */
    if (lease->expired_us != 0 && lease->expired_us + 2 * (uint64_t)MS < lease->lasts_until_us)
        lease_broken(j, "T1: a lease ran out %llu us early",
                     (unsigned long long)(lease->lasts_until_us - lease->expired_us));
}

/* Except for an operator's command, a hold may only end after its client stopped relying on it. */
static void on_hold_end(struct checker *j, const struct truth *cluster,
                        const struct fl_effect *effect)
{
    struct checker_name *name = name_of(j, effect->name);
    struct checker_request *request = request_of(j, effect->session.low, effect->request_id);
    bool is_by_operator = effect->cause == FL_CAUSE_FORCED || effect->cause == FL_CAUSE_ENDED;

    remove_hold(name->holders, &name->n_holders, cluster, effect->session.low, effect->request_id);
    if (session_of(j, effect->session.low)->is_in_two_logs && effect->cause != FL_CAUSE_FORCED)
        return;
    for (size_t i = 0; i < name->n_believers && !is_by_operator; i++) {
        const struct checker_hold *believer = &name->believers[i];

        if (believer->token == effect->token && believer->cluster == cluster &&
            still_believes(j, believer))
            lease_broken(j, "T1: a hold ended (cause %d) while its client relies on it",
                         (int)effect->cause);
    }
    if (effect->cause == FL_CAUSE_FORCED) {
        j->forced++;
        request->forced |= bit_of(j, name);
        remove_hold(name->believers, &name->n_believers, NULL, effect->session.low,
                    effect->request_id);
    }
    if (effect->is_lease && effect->cause == FL_CAUSE_EXPIRED) {
        session_of(j, effect->session.low)->expired_us = j->time->now_us;
        check_lease_length(j, session_of(j, effect->session.low));
    }
    if (effect->cause == FL_CAUSE_ABANDONED) /* no client knows it: the request may be repeated */
        request->token = 0;
}

static void note_cluster(struct checker *j, struct truth *cluster, uint32_t number)
{
    struct checker_session *session = session_of(j, number);

    if (session->cluster == NULL)
        session->cluster = cluster;
    else if (session->cluster != cluster)
        checker_inherited(j, number);
}

/* L7 across calls: the order in the log is worth nothing if a request leaves its queue when a call
 * breaks. The time to repeat it may begin before it reaches the log, so half of it is demanded. */
static void follow_place(struct checker *j, const struct truth *cluster,
                         const struct fl_effect *effect)
{
    struct checker_request *request = request_of(j, effect->session.low, effect->request_id);
    uint64_t now_ms = fl_machine_now_ms(cluster->machine);

    if (effect->type == FL_EFF_ENQUEUE || effect->type == FL_EFF_GRANT) {
        if (request->entered_ms == 0)
            request->entered_ms = now_ms;
    } else if (effect->answer == FL_ANS_OK &&
               (effect->cause == FL_CAUSE_CANCELLED || effect->cause == FL_CAUSE_ABANDONED)) {
        request->has_lost_place |= now_ms < request->entered_ms + FL_REPEAT_WITHIN_MS / 2;
        request->entered_ms = 0;
    }
}

void checker_effect(struct checker *j, struct truth *cluster, const struct fl_effect *effect)
{
    if (effect->type != FL_EFF_ANSWER)
        note_cluster(j, cluster, (uint32_t)effect->session.low);
    if (effect->type == FL_EFF_ENQUEUE || effect->type == FL_EFF_GRANT ||
        effect->type == FL_EFF_WAIT_END || effect->type == FL_EFF_HOLD_END)
        follow_place(j, cluster, effect);
    switch (effect->type) {
    case FL_EFF_GRANT:
        on_grant(j, cluster, effect);
        break;
    case FL_EFF_HOLD_END:
        on_hold_end(j, cluster, effect);
        promises_hold_ended(cluster, effect);
        break;
    case FL_EFF_SESSION_OPEN:
        on_session_open(j, session_of(j, effect->session.low));
        break;
    case FL_EFF_SESSION_END:
        on_session_end(j, effect);
        break;
    default:
        break;
    }
}

static void check_believers(struct checker *j, struct checker_name *name);

void checker_replaced(struct checker *j, struct truth *cluster, fl_token floor)
{
    const struct fl_placement *table = fl_machine_placement(cluster->machine);
    /* Not if it was entered into a table that it never got. */
    bool has_names =
        cluster->line == 0 || (table != NULL && fl_placement_find(table, cluster->instance) >= 0);

    if (cluster->ceiling != 0)
        return;
    if (cluster->lost_us == 0 && has_names)
        checker_broken(j, OLD_IS_GONE, "P1, ID7: a cluster is replaced while it answers");
    timeline_tell(j->time, "the cluster %016llx is replaced; new tokens are above %llu",
                  (unsigned long long)cluster->instance, (unsigned long long)floor);
    cluster->ceiling = floor != 0 ? floor : 1;
    /* A successor drops out of the table unused if an old coordinator, which still ran, has entered
     * it. Its counter then starts above the real table's floor, but it has granted nothing. */
    if (has_names || (j->false_statements & OLD_IS_GONE) == 0)
        check_ceiling(j, cluster, fl_machine_token(cluster->machine));
    for (struct checker_name *name = j->names; name != j->names + CHECKER_NAMES_MAX; name++) {
        for (size_t i = name->n_holders; i-- > 0;)
            if (name->holders[i].cluster == cluster)
                name->holders[i] = name->holders[--name->n_holders];
        check_believers(j, name);
    }
}

/* --- The clients' side --- */

void checker_asked(struct checker *j, uint32_t session, uint64_t request, uint32_t wait_ms)
{
    struct checker_request *r = request_of(j, session, request);

    r->asked_us = j->time->now_us;
    r->wait_ms = wait_ms;
}

void checker_granted(struct checker *j, uint32_t session, uint64_t request, fl_token token)
{
    struct checker_request *r = request_of(j, session, request);

    if (session_of(j, session)->is_in_two_logs)
        return;
    if (r->token != token)
        timeline_fail(j->time, "L10: the client got token %llu, the log has %llu",
                      (unsigned long long)token, (unsigned long long)r->token);
    if (r->told_token != 0 && r->told_token != token)
        timeline_fail(j->time, "L10: the client got two tokens for one request");
    r->told_token = token;
}

void checker_refused(struct checker *j, uint32_t session, uint64_t request, enum fl_answer answer)
{
    struct checker_request *r = request_of(j, session, request);
    uint64_t waited = j->time->now_us - r->asked_us, wait_us = r->wait_ms * MS;
    uint64_t slack = wait_us * RHO_PPM / 1000000 + MS;

    r->is_refused = true;
    j->kinds[KIND_SUPERSEDED] += answer == FL_ANS_SUPERSEDED;
    if (session_of(j, session)->is_in_two_logs)
        return;
    /* A cancelled grant was released at once: only a later grant would be wrong. */
    if (r->token != 0 && answer != FL_ANS_CANCELLED)
        timeline_fail(j->time, "L11: the client got a refusal, but the lock was granted");
    if (answer != FL_ANS_TIMED_OUT || j->clocks_are_off)
        return;
    if (waited + slack < wait_us)
        timeline_fail(j->time, "L14: timed out after %llu ms of %llu",
                      (unsigned long long)(waited / MS), (unsigned long long)r->wait_ms);
    if (r->asked_us > j->disturbed_until_us && waited > wait_us + slack + j->late_us)
        timeline_fail(j->time, "L14: timed out only after %llu ms of %llu",
                      (unsigned long long)(waited / MS), (unsigned long long)r->wait_ms);
}

void checker_waited(struct checker *j, uint32_t session, uint64_t request)
{
    if (request_of(j, session, request)->has_lost_place && !session_of(j, session)->is_in_two_logs)
        timeline_fail(j->time, "L7: a request has lost its place while its client waited");
}

void checker_released(struct checker *j, uint32_t session, fl_token token, uint64_t index,
                      uint64_t asked_us)
{
    struct truth *cluster = checker_cluster_of(j, session);

    if (cluster == NULL)
        return;
    for (const struct checker_name *name = j->names; name != j->names + CHECKER_NAMES_MAX; name++)
        for (size_t i = 0; i < name->n_holders; i++)
            if (name->holders[i].session == session && name->holders[i].token == token)
                timeline_fail(j->time, "L13, R4: a release is answered before its commit");
    if (index != 0)
        linear_add(&cluster->linear, index, false, asked_us, j->time->now_us);
}

void checker_beat(struct checker *j, uint32_t number)
{
    struct checker_session *session = session_of(j, number);
    uint64_t now = j->time->now_us;

    if (now - session->beat_us > (uint64_t)session->ttl_ms * MS / 2 - 300 * MS)
        session->beating_since_us = now;
    session->beat_us = now;
}

static void check_pair(struct checker *j, const struct checker_hold *a,
                       const struct checker_hold *b)
{
    const struct truth *cluster = checker_cluster_of(j, a->session);
    const char *what = a->mode == FL_MODE_EXCLUSIVE || b->mode == FL_MODE_EXCLUSIVE ? "lock"
                       : (a->slots & b->slots) != 0                                 ? "slot"
                                                                                    : NULL;

    if (what == NULL)
        return;
    if (j->clocks_are_off || (cluster != NULL && cluster == checker_cluster_of(j, b->session)))
        lease_broken(j, "T1: two clients rely on the same %s", what);
    else
        checker_broken(j, ONE_HOME | HOLDERS_HAVE_STOPPED,
                       "T1: clients of two clusters rely on the same %s", what);
}

static void check_believers(struct checker *j, struct checker_name *name)
{
    for (size_t i = 0; i < name->n_believers; i++) {
        const struct checker_hold *believer = &name->believers[i];
        const struct truth *cluster = checker_cluster_of(j, believer->session);

        if (!still_believes(j, believer))
            continue;
        if (cluster != NULL && cluster->ceiling != 0 && !j->clocks_are_off)
            checker_broken(j, OLD_IS_GONE | HOLDERS_HAVE_STOPPED,
                           "T1: a client relies on a lock of a replaced cluster");
        for (size_t k = 0; k < i; k++)
            if (still_believes(j, &name->believers[k]))
                check_pair(j, believer, &name->believers[k]);
    }
}

void checker_believes(struct checker *j, uint32_t number, uint64_t until_us)
{
    struct checker_session *session = session_of(j, number);

    if (session->expired_us != 0 && until_us > session->expired_us)
        lease_broken(j, "T1: a heartbeat was acknowledged after the expiry");
    if (until_us > session->believed_until_us)
        session->believed_until_us = until_us;
    for (size_t i = 0; i < CHECKER_NAMES_MAX; i++)
        check_believers(j, &j->names[i]);
}

void checker_lease_lasts(struct checker *j, uint32_t number, uint64_t from_us, uint32_t ms)
{
    struct checker_session *lease = session_of(j, number);
    uint64_t until_us = from_us + (uint64_t)ms * MS;

    if (until_us > lease->lasts_until_us)
        lease->lasts_until_us = until_us;
    check_lease_length(j, lease);
}

void checker_lock_on(struct checker *j, unsigned number, struct checker_hold hold)
{
    struct checker_name *name = &j->names[number % CHECKER_NAMES_MAX];
    const struct checker_request *request = request_of(j, hold.session, hold.request);

    hold.cluster = checker_cluster_of(j, hold.session);
    if (hold.cluster != NULL && (request->names & bit_of(j, name)) == 0)
        timeline_fail(j->time, "L10: a client got a set of which n%u was not granted", number);
    if ((request->forced & bit_of(j, name)) != 0)
        return;
    for (size_t i = 0; i < name->n_believers;) {
        if (still_believes(j, &name->believers[i]))
            i++;
        else
            name->believers[i] = name->believers[--name->n_believers];
    }
    if (name->n_believers < CHECKER_HOLDERS_MAX)
        name->believers[name->n_believers++] = hold;
    check_believers(j, name);
}

void checker_lock_off(struct checker *j, unsigned number, uint32_t session, uint64_t request)
{
    struct checker_name *name = &j->names[number % CHECKER_NAMES_MAX];

    remove_hold(name->believers, &name->n_believers, NULL, session, request);
}
