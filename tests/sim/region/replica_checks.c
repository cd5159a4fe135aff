#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/error.h"
#include "base/hash.h"
#include "raft/message.h"
#include "replica.h"
#include "rights.h"
#include "tables.h"
#include "wish.h"

typedef unsigned long long ull;

/* --- What was told to be durable --- */

void replica__promise_vote(struct replica *r, uint64_t term, uint64_t voted_for)
{
    struct replica_promise *p = &r->promise;

    if (term < p->term || (term == p->term && p->voted_for != 0 && p->voted_for != voted_for))
        timeline_fail(r->process.time, "R3: node %u votes twice in term %llu", r->id, (ull)term);
    p->term = term;
    p->voted_for = voted_for;
}

/* A leader's append shows that it has counted its own vote. */
void replica__check_vote_is_durable(struct replica *r, const struct fl_raft_message *m)
{
    bool is_vote = m->type == FL_RAFT_VOTE_RESULT && m->is_granted && !m->is_pre_vote;
    bool acknowledges = m->type == FL_RAFT_APPEND_RESULT && m->rejected == 0 && m->log_index != 0;

    if (((is_vote || acknowledges || m->type == FL_RAFT_APPEND) && r->promise.term != m->term) ||
        (is_vote && r->promise.voted_for != m->to))
        timeline_fail(r->process.time, "R3: node %u acts in term %llu before its vote is durable",
                      r->id, (ull)m->term);
}

/* --- The log --- */

static void set_log(struct replica *r, uint64_t index, struct truth_log log)
{
    struct replica_log *l = &r->log;

    if (truth_slot(index) >= l->capacity) {
        l->capacity = fl_grow_capacity(l->capacity, truth_slot(index) + 1, sizeof *l->at);
        l->at = fl_xrealloc(l->at, l->capacity * sizeof *l->at);
    }
    l->at[truth_slot(index)] = log;
    l->last = index;
    l->has_changed = true;
}

/* Committed entries are never replaced. */
static void extend_log(struct replica *r, const struct fl_entry *entry, uint64_t old_last)
{
    struct replica_log *l = &r->log;
    uint64_t index = l->last + 1;
    struct truth_log log = truth_extend(l->at[truth_slot(l->last)], index, entry);

    if (index <= old_last && index <= r->truth->committed &&
        l->at[truth_slot(index)].chain == truth_fact(r->truth, index)->log.chain &&
        l->at[truth_slot(index)].chain != log.chain)
        timeline_fail(r->process.time, "R5: node %u replaces the committed entry %llu", r->id,
                      (ull)index);
    set_log(r, index, log);
}

void replica__note_install(struct replica *r, uint64_t index)
{
    if (index <= r->log.applied)
        timeline_fail(r->process.time, "R2: node %u installs an older snapshot, up to entry %llu",
                      r->id, (ull)index);
    else if (index <= r->truth->committed)
        set_log(r, index, truth_fact(r->truth, index)->log);
    r->log.has_changed = false; /* it uses the members of the snapshot once that is installed */
}

void replica__note_apply(struct replica *r, uint64_t index, const struct fl_entry *entry)
{
    if (index != r->log.applied + 1 || index > r->log.last)
        timeline_fail(r->process.time, "R2: node %u applies entry %llu after %llu", r->id,
                      (ull)index, (ull)r->log.applied);
    else
        truth_applies(r->truth, r->id, index, entry, r->log.at[truth_slot(index)],
                      fl_engine_term(r->engine));
    r->log.applied = index;
    r->log.has_changed = true;
}

static void tell_members(struct replica *r, const struct fl_member_info *members, unsigned n)
{
    char text[128];
    int len = 0;

    for (unsigned i = 0; i < n; i++)
        len += snprintf(text + len, sizeof text - (size_t)len, " %llu%s",
                        (ull)fl_server_node(members[i].id),
                        members[i].role == FL_MEMBER_VOTER ? "" : " (no voter)");
    timeline_tell(r->process.time, "the members are%s", text);
}

void replica__check_members(struct replica *r)
{
    struct fl_member_info members[REPLICAS_MAX];
    uint64_t change = r->log.at[truth_slot(r->log.last)].change, hash = 1;
    struct fact *fact;
    unsigned n;

    if (!r->log.has_changed || change == 0 || change > r->log.applied)
        return;
    r->log.has_changed = false;
    fact = truth_fact(r->truth, change);
    n = fl_engine_members(r->engine, members, REPLICAS_MAX);
    for (unsigned i = 0; i < n; i++)
        hash = fl_hash_mix64(hash + members[i].id * 8 + members[i].role);
    if (fact->members == 0) {
        fact->members = hash;
        tell_members(r, members, n);
    }
    if (fl_engine_members_index(r->engine) != change || fact->members != hash)
        timeline_fail(r->process.time, "R2: node %u ignores the membership change in entry %llu",
                      r->id, (ull)change);
}

/* Queued: it may truncate at any moment. */
void replica__note_append(struct replica *r, const struct fl_append *append)
{
    uint64_t old_last = r->log.last;

    if (append->index <= r->log.applied || append->index > old_last + 1) {
        timeline_fail(r->process.time,
                      "R2: node %u appends entries %llu to %llu, but already applied %llu", r->id,
                      (ull)append->index, (ull)old_last, (ull)r->log.applied);
        return;
    }
    r->log.last = append->index - 1;
    for (unsigned i = 0; i < append->n; i++)
        extend_log(r, append->entries[i], old_last);
    r->promise.queued++;
    if (append->index < r->promise.floor)
        r->promise.floor = append->index;
}

static void promise_entries(struct replica_promise *p, const struct fl_append *append)
{
    uint64_t last = append->index + append->n - 1;

    if (truth_slot(last) >= p->capacity) {
        p->capacity = fl_grow_capacity(p->capacity, truth_slot(last) + 1, sizeof *p->terms);
        p->terms = fl_xrealloc(p->terms, p->capacity * sizeof *p->terms);
    }
    for (unsigned i = 0; i < append->n; i++)
        p->terms[truth_slot(append->index + i)] = append->entries[i]->term;
    p->last = last;
}

void replica__promise_append(struct replica *r, const struct fl_append *append)
{
    struct replica_promise *p = &r->promise;

    p->queued--;
    if (p->voided > 0)
        p->voided--;
    else
        promise_entries(p, append);
    if (p->queued == 0)
        p->floor = UINT64_MAX;
}

void replica__promise_snapshot(struct replica *r, uint64_t index, bool replaces_log)
{
    struct replica_promise *p = &r->promise;

    if (index > p->installed)
        p->installed = index;
    if (replaces_log) {
        p->last = index;
        p->voided = p->queued;
    }
}

bool replica__promised(const struct replica *r, uint64_t index, uint64_t term)
{
    const struct replica_promise *p = &r->promise;

    return index <= p->installed || (index <= p->last && p->terms[truth_slot(index)] == term);
}

void replica__check_acknowledged(struct replica *r, uint64_t index)
{
    if (!replica__promised(r, index, r->log.at[truth_slot(index)].term))
        timeline_fail(r->process.time, "R4: node %u acknowledges entry %llu, which is not durable",
                      r->id, (ull)index);
}

static uint64_t found_term(const struct fl_store_recovered *found, uint64_t index)
{
    if (index < found->start_index || index >= found->start_index + found->n)
        return 0;
    return found->entries[index - found->start_index]->term;
}

void replica__check_recovered(struct replica *r, const struct fl_store_recovered *found)
{
    struct replica_promise *p = &r->promise;
    uint64_t covered = found->snapshot != NULL ? found->snapshot->index : 0;
    uint64_t last = p->last < p->floor - 1 ? p->last : p->floor - 1;

    if (found->term < p->term ||
        (found->term == p->term && p->voted_for != 0 && found->voted_for != p->voted_for))
        timeline_fail(r->process.time, "R3: node %u forgot its vote in term %llu", r->id,
                      (ull)p->term);
    if (covered != 0 && !replica__promised(r, covered, found->snapshot->term))
        last = covered; /* it ended while it installed the snapshot, which replaces the log */
    for (uint64_t i = covered + 1; i <= last; i++) {
        if (found_term(found, i) != p->terms[truth_slot(i)]) {
            timeline_fail(r->process.time, "R4: node %u lost entry %llu, which it had acknowledged",
                          r->id, (ull)i);
            return;
        }
    }
    /* Additional entries found at the start are durable now: the engine uses them. */
    p->term = found->term;
    p->voted_for = found->voted_for;
    p->floor = UINT64_MAX;
    p->last = covered;
    p->queued = p->voided = 0;
    for (unsigned i = 0; i < found->n; i++) {
        struct fl_append one = {found->start_index + i, 1, &found->entries[i], 0};

        if (one.index > covered)
            promise_entries(p, &one);
    }
    if (covered > p->installed)
        p->installed = covered;
    r->log.applied = covered;
    set_log(r, covered,
            covered > 0 && covered <= r->truth->committed ? truth_fact(r->truth, covered)->log
                                                          : (struct truth_log){0});
    for (unsigned i = 0; i < found->n; i++)
        if (found->start_index + i > covered)
            extend_log(r, found->entries[i], 0);
}

/* --- The node's judgement of sessions --- */

static struct replica_heard *heard_of(struct replica *r, uint64_t session)
{
    return &r->heard[session % REPLICA_SESSIONS];
}

void replica__note_round(struct replica *r, uint64_t round)
{
    r->round_begun_us[round % REPLICA_ROUNDS] = r->process.time->now_us;
    r->last_round = round;
}

void replica__note_confirmed(struct replica *r, uint64_t round)
{
    uint64_t begun_us = r->round_begun_us[round % REPLICA_ROUNDS];

    if (round + REPLICA_ROUNDS > r->last_round && begun_us > r->confirmed_begun_us)
        r->confirmed_begun_us = begun_us;
    while (r->confirmed_round < round)
        r->round_came_us[++r->confirmed_round % REPLICA_ROUNDS] = r->process.time->now_us;
}

void replica__note_role(struct replica *r, uint64_t term, bool is_leader)
{
    if (is_leader) {
        truth_leads(r->truth, r->id, term, r->log.at, r->log.last, r->log.applied);
        timeline_tell(r->process.time, "%s is leader of term %llu", r->process.name, (ull)term);
    }
    if (r->leads == is_leader && r->term == term)
        return;
    r->settled_ms = r->confirmed_begun_us = 0;
    r->leads = is_leader;
    r->term = term;
}

void replica__note_applied(struct replica *r, uint64_t index, uint64_t term)
{
    (void)index;
    if (!r->leads || r->term != term || r->settled_ms != 0)
        return;
    r->settled_ms = process_now_ms(&r->process);
    promises_inherited(r);
}

/* T3, with its exception: the log may know that the session is silent. */
static void check_expiry(struct replica *r, const struct fl_command *command, uint64_t index)
{
    struct replica_heard *heard = heard_of(r, command->session.low);
    uint64_t since = r->settled_ms, needed, now = process_now_ms(&r->process);
    struct fl_session_info info;

    if (command->term != r->term)
        timeline_fail(r->process.time, "T4: an expiry has another term");
    if (!fl_machine_session(fl_node_machine(r->node), command->session, &info))
        return;
    needed = info.ttl_ms;
    if (heard->term == r->term)
        since = heard->at_ms;
    else
        needed -= info.silence_ms < needed ? info.silence_ms : needed;
    if (now < since + needed)
        timeline_fail(r->process.time, "T3: an expiry is proposed %llu ms early",
                      (ull)(since + needed - now));
    else if (process_ms_at(&r->process, r->confirmed_begun_us) < since + needed)
        timeline_fail(r->process.time, "N5: an expiry is proposed without a confirmation");
    if (r->truth->condemned != NULL)
        r->truth->condemned(r->truth->ctx, command->session);
    heard->expiring_term = r->term;
    heard->expiring_index = index;
}

static void note_written(struct replica *r, const struct fl_command *command)
{
    for (struct replica_acquire *a = r->acquires; a < r->acquires + REPLICA_ACQUIRES; a++)
        if (a->request_id == command->request_id &&
            fl_session_id_equal(a->session, command->session))
            a->is_written = true;
}

static void check_refund(struct replica *r, uint64_t link, const struct fl_reply *reply)
{
    const struct replica_acquire *acquire = &r->acquires[reply->tag % REPLICA_ACQUIRES];

    if (acquire->link == link && acquire->tag == reply->tag && acquire->is_written)
        timeline_fail(r->process.time, "P11: a request that is in the log counts for no rate");
}

void replica__check_proposal(struct replica *r, const void *data, size_t len, uint64_t index)
{
    struct fl_batch batch;

    if (fl_batch_decode(data, len, &batch) != FL_OK)
        return;
    for (size_t i = 0; i < batch.n; i++) {
        if (batch.commands[i].type == FL_CMD_EXPIRE_SESSION)
            check_expiry(r, &batch.commands[i], index);
        if (batch.commands[i].type == FL_CMD_ACQUIRE)
            note_written(r, &batch.commands[i]);
    }
    fl_batch_deinit(&batch);
}

static void note_set(struct replica *r, uint64_t link, const struct fl_request *request)
{
    struct replica_set *set = &r->sets[request->tag % REPLICA_BEATS];
    struct fl_str others = request->acquire.terms.also;

    *set = (struct replica_set){link, request->tag, 1u << wish_number(request->name.data)};
    for (struct fl_part part; fl_part_next(&others, &part);)
        set->names |= 1u << wish_number(part.name.data);
}

static void check_split(struct replica *r, uint64_t link, const struct fl_reply *reply)
{
    const struct replica_set *set = &r->sets[reply->tag % REPLICA_BEATS];

    if (set->link == link && set->tag == reply->tag &&
        tables_give_one_home(fl_machine_placement(fl_node_machine(r->node)), set->names))
        timeline_fail(r->process.time, "P10: SET_SPLIT for a set whose prefixes have one home");
}

static void note_release(struct replica *r, uint64_t link, const struct fl_request *request)
{
    r->releases[r->n_releases++ % REPLICA_RELEASES] =
        (struct replica_release){link, request->tag, request->session, request->release.token};
    promises_arrived(r, request->release.token);
}

/* NULL: it is unary, or too old. */
static struct replica_release *find_release(struct replica *r, uint64_t link, uint64_t tag)
{
    for (unsigned age = 1; age <= REPLICA_RELEASES; age++) {
        struct replica_release *release = &r->releases[(r->n_releases - age) % REPLICA_RELEASES];

        if (release->link == link && release->tag == tag)
            return release;
    }
    return NULL;
}

/* N14: nothing excuses a failure at the leader that has made the promise. */
static void check_release(struct replica *r, uint64_t link, const struct fl_reply *reply)
{
    struct replica_release *release = find_release(r, link, reply->tag);

    if (release == NULL)
        return;
    if (reply->status == FL_REPLY_ANSWER && reply->answer == FL_ANS_QUEUED) {
        release->is_promised = true;
        promises_made(r, release->session, release->token);
        return;
    }
    if (reply->status == FL_REPLY_NOT_LEADER)
        promises_dropped(r, release->token);
    else if (release->is_promised &&
             (reply->status != FL_REPLY_ANSWER || reply->answer != FL_ANS_OK))
        timeline_fail(r->process.time, "N14: node %u has promised a release that fails (answer %d)",
                      r->id, (int)reply->answer);
    release->token = 0;
}

/* The node reads the request now. */
void replica__note_request(struct replica *r, uint64_t link, const void *data, size_t len)
{
    struct fl_request request;
    struct replica_heard *heard;
    uint64_t now_ms = process_now_ms(&r->process);

    if (fl_request_decode(data, len, &request) != FL_OK)
        return;
    if (request.type == FL_REQ_ACQUIRE)
        r->acquires[request.tag % REPLICA_ACQUIRES] = (struct replica_acquire){
            link, request.tag, request.session, request.acquire.request_id, false};
    if (request.type == FL_REQ_ACQUIRE && request.acquire.terms.also.len != 0)
        note_set(r, link, &request);
    if (request.type == FL_REQ_RELEASE && !request.release.is_unary)
        note_release(r, link, &request);
    if (request.type != FL_REQ_KEEP_ALIVE)
        return;
    r->beats[request.tag % REPLICA_BEATS] = (struct replica_beat){
        link, request.tag, r->process.time->now_us, request.session.low, r->last_round + 1};
    if (!r->leads || r->truth->ceiling != 0) /* a replaced cluster refuses its holders */
        return;
    if (rights_is_stranger(r->truth->machine, &request))
        return;
    heard = heard_of(r, request.session.low);
    heard->term = r->term;
    heard->at_ms = now_ms;
    heard->link = link;
}

/* N2: a leader that does not know its sessions yet loses their heartbeats with the link, and
 * their releases too. */
void replica__note_link_down(struct replica *r, uint64_t link)
{
    for (unsigned i = 0; i < REPLICA_SESSIONS && r->leads && r->settled_ms == 0; i++)
        if (r->heard[i].link == link)
            r->heard[i].term = 0;
    for (unsigned i = 0; i < REPLICA_RELEASES && r->leads && r->settled_ms == 0; i++)
        if (r->releases[i].link == link)
            promises_dropped(r, r->releases[i].token);
}

/* N8, N4: a heartbeat waits only for its confirmation, or for the end of a silence noted in the
 * log. */
static void check_promptness(struct replica *r, const struct replica_beat *beat,
                             struct replica_heard *heard)
{
    uint64_t now_us = r->process.time->now_us;
    struct fl_session_info info;

    if (!fl_machine_session(fl_node_machine(r->node), (struct fl_session_id){1, beat->session},
                            &info))
        return;
    if (heard->acked_term != r->term || now_us - heard->acked_us > info.ttl_ms * MS / 20 * 9)
        heard->freed_us = now_us;
    if (r->round_came_us[beat->round % REPLICA_ROUNDS] != now_us &&
        beat->received_us > heard->freed_us)
        timeline_fail(r->process.time,
                      "N8: a heartbeat of session %llu waited %llu us longer than for its "
                      "confirmation",
                      (ull)beat->session,
                      (ull)(now_us - r->round_came_us[beat->round % REPLICA_ROUNDS]));
    if (info.silence_ms != 0)
        timeline_fail(r->process.time,
                      "N4: acknowledged while the log notes that the session is silent");
    heard->acked_term = r->term;
    heard->acked_us = beat->received_us;
}

/* T2, T5: checked when the acknowledgement is sent. */
static void check_acknowledgement(struct replica *r, uint64_t link, const struct fl_reply *reply)
{
    const struct replica_beat *beat = &r->beats[reply->tag % REPLICA_BEATS];
    struct replica_heard *heard;

    if (beat->link != link || beat->tag != reply->tag)
        return;
    heard = heard_of(r, beat->session);
    if (r->confirmed_begun_us < beat->received_us)
        timeline_fail(r->process.time,
                      "T2: acknowledged without a confirmation after the heartbeat arrived");
    if (truth_was_deposed(r->truth, r->term, beat->received_us))
        timeline_fail(
            r->process.time,
            "T2: acknowledged by node %u, which had lost leadership before the heartbeat arrived",
            r->id);
    if (heard->expiring_term == r->term &&
        heard->expiring_index > fl_machine_index(fl_node_machine(r->node)))
        timeline_fail(r->process.time, "T5: acknowledged while an expiry is in flight");
    check_promptness(r, beat, heard);
}

void replica__check_frame(struct replica *r, uint64_t link, const uint8_t *data, size_t len)
{
    struct fl_reply reply;

    if (data[0] != FL_LINK_REPLY || fl_reply_decode(data + 1, len - 1, &reply) != FL_OK)
        return;
    if (reply.request_type == FL_REQ_KEEP_ALIVE && reply.status == FL_REPLY_ANSWER &&
        reply.answer == FL_ANS_OK)
        check_acknowledgement(r, link, &reply);
    if (reply.status == FL_REPLY_ANSWER && reply.answer == FL_ANS_SET_SPLIT)
        check_split(r, link, &reply);
    if (reply.request_type == FL_REQ_RELEASE)
        check_release(r, link, &reply);
    if (fl_reply_is_refunded(&reply))
        check_refund(r, link, &reply);
    fl_reply_deinit(&reply);
}
