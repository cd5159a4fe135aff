#include "raft/engine.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "base/error.h"
#include "net/handshake.h"
#include "raft/engine_state.h"

#define ELECTION_TIMEOUT_MS 500
#define TICK_MS             50
#define TRAILING            4096
#define TRAILING_BYTES      (UINT64_C(32) << 20)
/* A distant server must be able to take more entries per round trip than a busy leader writes. */
#define MAX_INFLIGHT_ENTRIES 8192
/* Rule 9b. After this many election timeouts libraft checks whether the server has caught up
 * without the snapshot. Only one transfer runs at a time (rule 9), so the server may have received
 * an older snapshot than the latest, and continue from there. */
#define INSTALL_TIMEOUTS 4
/* A slow disk must finish its current write, and then the entry of the transfer. */
#define TRANSFER_TIMEOUTS 4
#define CATCH_UP_ROUND_MS 5000
/* Parts of the election timeout, for elections after a crash of the leader (rule 19). The first
 * voter waits until the others have noticed the crash, too; each other one also waits while the
 * previous one may still win: for a pre-vote, an fdatasync and a vote. */
#define NOTICE_PART 50
#define TURN_PART   20
/* A failed election is retried after this part of libraft's random timeout. */
#define RETRY_PART 5

struct fl_engine *fl_engine_new(const struct fl_engine_config *config,
                                const struct fl_engine_ops *ops, void *ctx)
{
    struct fl_engine *e = fl_xcalloc(1, sizeof *e);

    FL_REQUIRE(config->id != 0 && config->address != NULL);
    e->id = config->id;
    e->ops = ops;
    e->ctx = ctx;
    e->tick_ms = config->tick_ms != 0 ? config->tick_ms : TICK_MS;
    e->trailing = config->trailing != 0 ? config->trailing : TRAILING;
    e->trailing_bytes = config->trailing_bytes != 0 ? config->trailing_bytes : TRAILING_BYTES;
    fl_engine_log_init(&e->log);
    FL_REQUIRE(raft_init(&e->raft, NULL, NULL, config->id, config->address) == 0);
    /* The default tracer formats every message into static buffers, even when it is disabled. */
    e->raft.tracer = NULL;
    raft_seed(&e->raft, config->seed);
    raft_set_election_timeout(&e->raft, config->election_timeout_ms != 0
                                            ? config->election_timeout_ms
                                            : ELECTION_TIMEOUT_MS);
    /* With 1, each tick sends a heartbeat, and a submit also goes to servers in probe mode. */
    raft_set_heartbeat_timeout(&e->raft, 1);
    raft_set_pre_vote(&e->raft, true);
    raft_set_install_snapshot_timeout(&e->raft, INSTALL_TIMEOUTS * e->raft.election_timeout);
    raft_set_max_catch_up_round_duration(&e->raft, CATCH_UP_ROUND_MS);
    raft_set_max_inflight_entries(&e->raft, MAX_INFLIGHT_ENTRIES);
    return e;
}

void fl_engine_free(struct fl_engine *e)
{
    if (e == NULL)
        return;
    raft_close(&e->raft, NULL);
    if (e->installing != NULL)
        raft_configuration_close(&e->installing_conf);
    fl_engine_log_deinit(&e->log);
    fl_snapshot_unref(e->snapshot);
    fl_snapshot_unref(e->installing);
    free(e->configuration);
    free(e);
}

/* --- Configurations --- */

int fl_engine__configuration_decode(const void *data, uint32_t len,
                                    struct raft_configuration *ret_configuration)
{
    struct raft_buffer buf = {.base = (void *)(uintptr_t)data, .len = len};

    raft_configuration_init(ret_configuration);
    return raft_configuration_decode(&buf, ret_configuration) == 0 ? FL_OK : FL_E_MALFORMED;
}

unsigned fl_engine__voters(const struct raft_configuration *configuration)
{
    unsigned n = 0;

    for (unsigned i = 0; i < configuration->n; i++)
        n += configuration->servers[i].role == RAFT_VOTER;
    return n;
}

struct raft_server *fl_engine__server(const struct fl_engine *e, uint64_t id)
{
    for (unsigned i = 0; i < e->raft.configuration.n; i++)
        if (e->raft.configuration.servers[i].id == id)
            return &e->raft.configuration.servers[i];
    return NULL;
}

bool fl_engine__is_voter(const struct fl_engine *e, uint64_t id)
{
    const struct raft_server *server = fl_engine__server(e, id);

    return server != NULL && server->role == RAFT_VOTER;
}

struct fl_engine_peer *fl_engine__peer(struct fl_engine *e, uint64_t id)
{
    struct fl_engine_peer *peer = NULL;

    for (unsigned i = 0; i < e->n_peers; i++)
        if (e->peers[i].id == id)
            return &e->peers[i];
    if (fl_engine__server(e, id) == NULL)
        return NULL;
    if (e->n_peers < FL_RAFT_SERVERS_MAX)
        peer = &e->peers[e->n_peers++];
    for (unsigned i = 0; peer == NULL && i < e->n_peers; i++)
        if (fl_engine__server(e, e->peers[i].id) == NULL)
            peer = &e->peers[i];
    if (peer != NULL)
        *peer = (struct fl_engine_peer){.id = id};
    return peer;
}

struct fl_entry *fl_engine_bootstrap_entry(const struct fl_member_info *members, unsigned n)
{
    static const int roles[] = {RAFT_VOTER, RAFT_STANDBY, RAFT_SPARE};
    struct raft_configuration configuration;
    struct raft_buffer buf;
    struct fl_entry *entry;

    raft_configuration_init(&configuration);
    for (unsigned i = 0; i < n; i++)
        FL_REQUIRE(raft_configuration_add(&configuration, members[i].id, members[i].address,
                                          roles[members[i].role]) == 0);
    FL_REQUIRE(raft_configuration_encode(&configuration, &buf) == 0);
    entry = fl_entry_new(FL_ENTRY_CHANGE, 1, buf.base, (uint32_t)buf.len);
    raft_free(buf.base);
    raft_configuration_close(&configuration);
    return entry;
}

static void set_configuration(struct fl_engine *e, const void *data, uint32_t len, uint64_t index)
{
    free(e->configuration);
    e->configuration = fl_xmemdup(data, len);
    e->configuration_len = len;
    e->configuration_index = index;
}

/* --- Steps of libraft --- */

uint64_t fl_engine__term_at(const struct fl_engine *e, uint64_t index)
{
    const struct fl_entry *entry = fl_engine_log_get(&e->log, index);

    if (entry != NULL)
        return entry->term;
    return e->snapshot != NULL && e->snapshot->index == index ? e->snapshot->term : 0;
}

void fl_engine__fill_heads(struct raft_entry *heads, struct fl_entry **entries, unsigned n,
                           void *batch)
{
    for (unsigned i = 0; i < n; i++)
        heads[i] = (struct raft_entry){
            .term = entries[i]->term,
            .type = entries[i]->type,
            .buf = {.base = entries[i]->data, .len = entries[i]->len},
            .batch = batch,
        };
}

/* The barrier that libraft creates after an election is its only own entry. */
static struct fl_entry *barrier_from(const struct raft_entry *head)
{
    FL_REQUIRE(head->type == RAFT_BARRIER);
    return fl_entry_new(FL_ENTRY_BARRIER, head->term, head->buf.base, (uint32_t)head->buf.len);
}

static void take_entries(struct fl_engine *e, const struct raft_update *update,
                         const struct fl_engine_source *source)
{
    struct fl_append *append = fl_xcalloc(1, sizeof *append);
    bool is_ours = source != NULL && source->entries != NULL;

    FL_REQUIRE(update->entries.n != 0 && (is_ours || update->entries.n == 1));
    append->index = update->entries.index;
    append->n = update->entries.n;
    append->epoch = e->epoch;
    append->entries = fl_xcalloc(append->n, sizeof(struct fl_entry *));
    for (unsigned i = 0; i < append->n; i++)
        append->entries[i] = is_ours
                                 ? fl_entry_ref(source->entries[append->index - source->first + i])
                                 : barrier_from(&update->entries.batch[i]);
    /* libraft returns the batch with the entries: our placeholder, or the barrier's bytes. */
    raft_free(update->entries.batch[0].batch);
    FL_ASSERT(append->index > e->commit); /* a committed entry is never replaced */
    fl_engine_log_truncate(&e->log, append->index);
    FL_REQUIRE(fl_engine_log_last(&e->log) + 1 == append->index);
    for (unsigned i = 0; i < append->n; i++)
        fl_engine_log_push(&e->log, append->entries[i]);
    e->ops->append(e->ctx, append);
}

static void take_snapshot(struct fl_engine *e, const struct raft_update *update,
                          const struct fl_engine_source *source)
{
    FL_REQUIRE(source != NULL && source->snapshot != NULL && e->installing == NULL);
    FL_ASSERT(source->snapshot->index >= e->applied);
    e->installing_conf = update->snapshot.metadata.configuration;
    e->installing = fl_snapshot_ref(source->snapshot);
    e->epoch++;
    fl_engine_log_reset(&e->log, e->installing->index + 1);
    e->ops->install(e->ctx, fl_snapshot_ref(e->installing));
}

static void begin_leading(struct fl_engine *e)
{
    FL_ASSERT(e->installing == NULL && e->n_rounds == 0);
    e->term_start = fl_engine_log_last(&e->log);
    e->leading_since_ms = e->now_ms;
    if (fl_engine__term_at(e, e->term_start) == fl_engine_term(e))
        return;
    /* Rule 4: libraft creates no barrier when it knows that the whole log is committed. */
    FL_RULE_ACTED(e, OWN_ENTRY);
    e->needs_own_entry = true;
    e->term_start++;
}

static void notice_role(struct fl_engine *e)
{
    enum fl_engine_role role = fl_engine_role(e);
    uint64_t leader = fl_engine_leader(e), term = fl_engine_term(e);

    FL_ASSERT(term >= e->term);
    FL_ASSERT(role != FL_ROLE_LEADER || leader == e->id);
    if (role == e->role && leader == e->leader && term == e->term)
        return;
    if (role != e->role || term != e->term) {
        e->n_rounds = 0;
        e->promoting = 0;
        e->transfer_to = 0;
        e->needs_own_entry = false;
        fl_engine__reset_ballot(e);
        if (role != FL_ROLE_LEADER)
            e->n_peers = 0;
        if (role == FL_ROLE_LEADER)
            begin_leading(e);
    }
    e->role = role;
    e->leader = leader;
    e->term = term;
    e->ops->role(e->ctx, role, term, leader);
}

/* libraft sends every new commit index at once, in a message without entries, which each server
 * must answer: this would double the traffic. It also answers acknowledgements with such messages,
 * because its heartbeat is always due (rule 18). The next append and the next tick contain the
 * commit index, too. Membership changes are an exception, because a removed server gets no more
 * messages. */
static bool is_needless(const struct fl_engine *e, const struct raft_event *event,
                        const struct raft_update *update, const struct raft_message *message)
{
    bool is_echo = event->type == RAFT_RECEIVE &&
                   event->receive.message->type == RAFT_APPEND_ENTRIES_RESULT &&
                   event->receive.message->append_entries_result.rejected == 0;

    return message->type == RAFT_APPEND_ENTRIES && message->append_entries.n_entries == 0 &&
           event->type != RAFT_TIMEOUT &&
           (is_echo || (update->flags & RAFT_UPDATE_COMMIT_INDEX) != 0) &&
           e->raft.configuration_uncommitted_index == 0;
}

/* --- Rule 19: libraft waits for the election timeout even if the leader's process has ended.
 * Instead, the voters start elections in turn, so that they do not split the votes. --- */

/* Counts once: a message of a leader or a vote restarts libraft's timer with the full timeout. */
static void set_election_timer(struct fl_engine *e, uint64_t after_ms)
{
    e->raft.election_timer_start += e->now_ms + after_ms - raft_timeout(&e->raft);
}

/* The number of voters between the leader and this server, in the cyclic order of their IDs. */
static unsigned turn_after(const struct fl_engine *e, uint64_t leader)
{
    const struct raft_configuration *c = &e->raft.configuration;
    unsigned n = 0;

    for (unsigned i = 0; i < c->n; i++)
        n += c->servers[i].role == RAFT_VOTER && c->servers[i].id != leader &&
             c->servers[i].id - leader < e->id - leader;
    return n;
}

void fl_engine_peer_lost(struct fl_engine *e, uint64_t now_ms, uint64_t id)
{
    const uint64_t timeout_ms = e->raft.election_timeout;

    if (id == 0 || fl_engine_leader(e) != id)
        return;
    FL_RULE_ACTED(e, LOST_LEADER);
    e->now_ms = now_ms;
    e->quick_retry_until_ms = now_ms + timeout_ms;
    e->raft.follower_state.current_leader.id = 0; /* libraft refuses votes while it has a leader */
    set_election_timer(e, timeout_ms / NOTICE_PART + turn_after(e, id) * timeout_ms / TURN_PART);
    notice_role(e);
}

/* libraft has started an election, or could not because entries are not durable yet. */
static void hasten_retry(struct fl_engine *e, const struct raft_event *event)
{
    if (e->now_ms < e->quick_retry_until_ms &&
        (e->raft.state == RAFT_CANDIDATE ||
         (e->raft.state == RAFT_FOLLOWER && event->type == RAFT_TIMEOUT)))
        set_election_timer(e, (raft_timeout(&e->raft) - e->now_ms) / RETRY_PART);
}

int fl_engine__step(struct fl_engine *e, struct raft_event *event,
                    const struct fl_engine_source *source)
{
    struct raft_update update;

    event->time = e->now_ms;
    event->capacity = 0;
    if (raft_step(&e->raft, event, &update) != 0)
        return FL_E_INTERNAL;
    /* The order matters: a term must be durable before its entries. */
    if (update.flags & (RAFT_UPDATE_CURRENT_TERM | RAFT_UPDATE_VOTED_FOR))
        e->ops->set_vote(e->ctx, raft_current_term(&e->raft), raft_voted_for(&e->raft));
    if (update.flags & RAFT_UPDATE_ENTRIES)
        take_entries(e, &update, source);
    if (update.flags & RAFT_UPDATE_SNAPSHOT)
        take_snapshot(e, &update, source);
    if (update.flags & RAFT_UPDATE_MESSAGES)
        for (unsigned i = 0; i < update.messages.n; i++) {
            const struct raft_message *message = &update.messages.batch[i];

            if (!is_needless(e, event, &update, message))
                fl_engine__send(e, message);
        }
    if (update.flags & RAFT_UPDATE_TIMEOUT)
        hasten_retry(e, event);
    notice_role(e);
    if (update.flags & RAFT_UPDATE_COMMIT_INDEX) {
        if (e->installing != NULL)
            FL_RULE_ACTED(e, INSTALL_COMMIT);
        else if (raft_commit_index(&e->raft) > e->commit)
            e->commit = raft_commit_index(&e->raft);
    }
    return 0;
}

/* Returns its index, or a negative code. */
static int64_t submit_entry(struct fl_engine *e, struct fl_entry *entry)
{
    struct raft_event event = {.type = RAFT_SUBMIT};
    struct fl_engine_source source = {.entries = &entry, .first = fl_engine_log_last(&e->log) + 1};
    struct raft_entry head;

    entry->term = fl_engine_term(e);
    fl_engine__fill_heads(&head, &entry, 1, raft_malloc(1));
    event.submit.entries = &head;
    event.submit.n = 1;
    if (fl_engine__step(e, &event, &source) != 0) {
        raft_free(head.batch);
        return fl_engine__leads(e) ? FL_E_BUSY : FL_E_NOT_LEADER;
    }
    return (int64_t)source.first;
}

void fl_engine__confirm_change(struct fl_engine *e, uint64_t index, const void *data, uint32_t len)
{
    struct raft_event event = {.type = RAFT_CONFIGURATION};

    event.configuration.index = index;
    FL_REQUIRE(fl_engine__configuration_decode(data, len, &event.configuration.conf) == 0);
    FL_REQUIRE(fl_engine__step(e, &event, NULL) == 0);
}

/* --- Changes of the members --- */

static int may_change(const struct fl_engine *e)
{
    if (!fl_engine__leads(e))
        return FL_E_NOT_LEADER;
    if (e->transfer_to != 0 || raft_transferee(&e->raft) != 0)
        return FL_E_BUSY;
    if (e->needs_own_entry || e->commit < e->term_start)
        return FL_E_BUSY;
    if (e->raft.configuration_uncommitted_index != 0 || e->raft.leader_state.promotee_id != 0 ||
        e->promoting != 0)
        return FL_E_BUSY;
    return FL_OK;
}

static int submit_configuration(struct fl_engine *e, const struct raft_configuration *c)
{
    struct raft_buffer buf;
    struct fl_entry *entry;
    int64_t index;

    FL_REQUIRE(raft_configuration_encode(c, &buf) == 0);
    entry = fl_entry_new(FL_ENTRY_CHANGE, 0, buf.base, (uint32_t)buf.len);
    raft_free(buf.base);
    index = submit_entry(e, entry);
    fl_entry_unref(entry);
    return index < 0 ? (int)index : FL_OK;
}

/* libraft's address may begin with a mark: "#SERVER[,standby][,replaces=SERVER] ". It holds the
 * goal, and lets two servers share an address, which libraft refuses. Release 4a3fb76 takes each
 * mark for the goal to vote. */
#define MARK_STANDBY  ",standby"
#define MARK_REPLACES ",replaces="

static void put_mark(struct fl_buf *out, uint64_t id, struct fl_member_goal goal)
{
    fl_buf_printf(out, "#%llx%s", (unsigned long long)id, goal.votes ? "" : MARK_STANDBY);
    if (goal.replaces != 0)
        fl_buf_printf(out, MARK_REPLACES "%llu", (unsigned long long)goal.replaces);
    fl_buf_put_u8(out, ' ');
}

static struct fl_member_goal goal_of(const struct raft_server *s)
{
    bool is_marked = s->address[0] == '#';
    const char *replaces = is_marked ? strstr(s->address, MARK_REPLACES) : NULL;
    struct fl_member_goal goal = {.votes = s->role == RAFT_VOTER ||
                                           (is_marked && strstr(s->address, MARK_STANDBY) == NULL)};

    if (replaces != NULL) {
        const char *digits = replaces + strlen(MARK_REPLACES), *end = strchr(digits, ' ');

        if (end != NULL)
            (void)fl_str_to_number((struct fl_str){digits, (size_t)(end - digits)}, UINT64_MAX,
                                   &goal.replaces);
    }
    return goal;
}

static const char *plain_address(const char *address)
{
    const char *end = address[0] == '#' ? strchr(address, ' ') : NULL;

    return end != NULL ? end + 1 : address;
}

static const struct raft_server *server_at(const struct fl_engine *e, const char *address,
                                           uint64_t except)
{
    const struct raft_configuration *c = &e->raft.configuration;

    for (unsigned i = 0; i < c->n; i++)
        if (c->servers[i].id != except &&
            strcmp(plain_address(c->servers[i].address), address) == 0)
            return &c->servers[i];
    return NULL;
}

enum edit { EDIT_ADD, EDIT_MARK, EDIT_PROMOTE, EDIT_REMOVE };

/* The current configuration with one server changed. Keeps the order of the others, because libraft
 * tracks their progress by position. */
static int submit_edit(struct fl_engine *e, enum edit edit, uint64_t id, const char *address)
{
    const struct raft_configuration *now = &e->raft.configuration;
    struct raft_configuration next;
    int r = FL_OK;

    FL_ASSERT(fl_engine__leads(e) &&
              e->raft.configuration_uncommitted_index == 0); /* one at a time */
    FL_ASSERT(e->commit >= e->term_start);
    raft_configuration_init(&next);
    for (unsigned i = 0; i < now->n && r == FL_OK; i++) {
        const struct raft_server *s = &now->servers[i];
        int role = edit == EDIT_PROMOTE && s->id == id ? RAFT_VOTER : s->role;

        if (edit == EDIT_REMOVE && s->id == id)
            continue;
        if (raft_configuration_add(
                &next, s->id, edit == EDIT_MARK && s->id == id ? address : s->address, role) != 0)
            r = FL_E_INVALID;
    }
    if (r == FL_OK && edit == EDIT_ADD &&
        raft_configuration_add(&next, id, address, RAFT_STANDBY) != 0)
        r = FL_E_EXISTS;
    if (r == FL_OK)
        r = submit_configuration(e, &next);
    raft_configuration_close(&next);
    return r;
}

static void settle_promotion(struct fl_engine *e)
{
    uint64_t id = e->promoting;
    int status;

    if (fl_engine__server(e, id) == NULL || fl_engine__is_voter(e, id) ||
        raft_catch_up(&e->raft, id, &status) != 0) {
        e->promoting = 0;
        return;
    }
    if (status == RAFT_CATCH_UP_RUNNING)
        return;
    e->promoting = 0;
    /* If the catch-up was aborted, the server is still a standby, and the caller can try again. */
    if (status == RAFT_CATCH_UP_FINISHED && may_change(e) == FL_OK)
        (void)submit_edit(e, EDIT_PROMOTE, id, NULL);
}

/* Rule 17: libraft asks the successor only once to start its election, at its first
 * acknowledgement, even if its log is incomplete. */
static void settle_transfer(struct fl_engine *e)
{
    struct raft_event event = {.type = RAFT_TRANSFER, .transfer = {.server_id = e->transfer_to}};

    if (e->now_ms >= e->transfer_until || !fl_engine__is_voter(e, e->transfer_to)) {
        e->transfer_to = 0;
        return;
    }
    if (e->commit != fl_engine_last_index(e) ||
        fl_engine_match_index(e, e->transfer_to) != fl_engine_last_index(e)) {
        FL_RULE_ACTED(e, TRANSFER_WAIT);
        return;
    }
    e->transfer_to = 0;
    (void)fl_engine__step(e, &event, NULL); /* an error means that we stay leader */
}

/* Continues a promotion and a transfer. */
static void settle_membership(struct fl_engine *e)
{
    if (!fl_engine__leads(e))
        return;
    if (e->promoting != 0)
        settle_promotion(e);
    if (e->transfer_to != 0)
        settle_transfer(e);
}

/* --- What follows from a step --- */

static struct fl_entry *new_barrier(void)
{
    static const uint8_t zeros[8];

    return fl_entry_new(FL_ENTRY_BARRIER, 0, zeros, sizeof zeros);
}

static void submit_own_entry(struct fl_engine *e)
{
    struct fl_entry *barrier;
    int64_t index;

    e->needs_own_entry = false;
    if (!fl_engine__leads(e))
        return;
    barrier = new_barrier();
    index = submit_entry(e, barrier);
    if (index > 0)
        e->term_start = (uint64_t)index;
    fl_entry_unref(barrier);
}

static bool apply_next(struct fl_engine *e)
{
    struct fl_entry *entry;

    if (e->applied >= e->commit)
        return false;
    entry = fl_engine_log_get(&e->log, e->applied + 1);
    if (entry == NULL) {
        FL_REQUIRE(e->installing != NULL);
        return false;
    }
    FL_ASSERT(entry->term <= fl_engine_term(e));
    e->applied++;
    fl_entry_ref(entry); /* a change can make the engine step down and truncate the log */
    e->ops->apply(e->ctx, e->applied, entry);
    if (entry->type == FL_ENTRY_CHANGE) {
        set_configuration(e, entry->data, entry->len, e->applied);
        fl_engine__confirm_change(e, e->applied, entry->data, entry->len);
    }
    fl_entry_unref(entry);
    return true;
}

void fl_engine__settle(struct fl_engine *e)
{
    do {
        if (e->needs_own_entry)
            submit_own_entry(e);
        while (apply_next(e))
            continue;
        settle_membership(e);
    } while (e->needs_own_entry || (e->applied < e->commit && e->installing == NULL));
    FL_ASSERT(e->applied <= e->commit);
    fl_engine__confirm_settle(e);
}

/* --- Starting --- */

/* Whether the stored entries are a valid log: they continue the snapshot, and terms do not
 * decrease. */
static int check_stored(uint64_t term, const struct fl_snapshot *snapshot, uint64_t start_index,
                        struct fl_entry **entries, unsigned n)
{
    uint64_t last_term = 0;

    if (start_index == 0)
        return FL_E_CORRUPT;
    if (snapshot != NULL) {
        if (start_index > snapshot->index + 1 || start_index + n < snapshot->index + 1 ||
            fl_raft_configuration_check(snapshot->configuration, snapshot->configuration_len) < 0)
            return FL_E_CORRUPT;
    } else if (start_index != 1 || (n != 0 && entries[0]->type != FL_ENTRY_CHANGE)) {
        return FL_E_CORRUPT;
    }
    for (unsigned i = 0; i < n; i++) {
        if (entries[i]->term < last_term || entries[i]->term == 0 || entries[i]->term > term)
            return FL_E_CORRUPT;
        if (entries[i]->type == FL_ENTRY_CHANGE &&
            fl_raft_configuration_check(entries[i]->data, entries[i]->len) < 0)
            return FL_E_CORRUPT;
        last_term = entries[i]->term;
    }
    return FL_OK;
}

/* Rule 13: a single voter elects itself without a new term, but another server may have led this
 * term. So the term is raised first. */
static uint64_t raise_term_of_single_voter(struct fl_engine *e, uint64_t term, uint64_t *voted_for)
{
    const uint8_t *data = e->snapshot != NULL ? e->snapshot->configuration : NULL;
    uint32_t len = e->snapshot != NULL ? e->snapshot->configuration_len : 0;
    struct raft_configuration configuration;
    bool is_single = false;

    for (uint64_t i = fl_engine_log_last(&e->log); i >= e->log.first; i--) {
        const struct fl_entry *entry = fl_engine_log_get(&e->log, i);

        if (entry == NULL || entry->type != FL_ENTRY_CHANGE)
            continue;
        data = entry->data;
        len = entry->len;
        break;
    }
    if (data == NULL || fl_engine__configuration_decode(data, len, &configuration) < 0)
        return term;
    for (unsigned i = 0; i < configuration.n; i++)
        is_single = is_single || (configuration.servers[i].id == e->id &&
                                  configuration.servers[i].role == RAFT_VOTER);
    is_single = is_single && fl_engine__voters(&configuration) == 1;
    raft_configuration_close(&configuration);
    if (!is_single)
        return term;
    FL_RULE_ACTED(e, SINGLE_VOTER);
    *voted_for = e->id;
    e->ops->set_vote(e->ctx, term + 1, e->id);
    return term + 1;
}

int fl_engine_start(struct fl_engine *e, uint64_t now_ms, uint64_t term, uint64_t voted_for,
                    struct fl_snapshot *snapshot, uint64_t start_index, struct fl_entry **entries,
                    unsigned n)
{
    struct raft_event event = {.type = RAFT_START};
    struct raft_snapshot_metadata metadata;
    struct raft_entry *heads = NULL;
    int r;

    r = check_stored(term, snapshot, start_index, entries, n);
    if (r < 0)
        return r;
    e->now_ms = now_ms;
    e->ballot.durable_term = term;
    e->ballot.durable_vote = voted_for;
    fl_engine_log_reset(&e->log, start_index);
    for (unsigned i = 0; i < n; i++)
        fl_engine_log_push(&e->log, entries[i]);
    if (snapshot != NULL) {
        metadata = (struct raft_snapshot_metadata){
            .index = snapshot->index,
            .term = snapshot->term,
            .configuration_index = snapshot->configuration_index,
        };
        if (fl_engine__configuration_decode(snapshot->configuration, snapshot->configuration_len,
                                            &metadata.configuration) < 0)
            return FL_E_CORRUPT;
        event.start.metadata = &metadata;
        e->snapshot = fl_snapshot_ref(snapshot);
        set_configuration(e, snapshot->configuration, snapshot->configuration_len,
                          snapshot->configuration_index);
        e->applied = e->commit = snapshot->index;
    }
    event.start.term = raise_term_of_single_voter(e, term, &voted_for);
    event.start.voted_for = voted_for;
    event.start.start_index = start_index;
    event.start.n_entries = n;
    if (n != 0) {
        heads = fl_xcalloc(n, sizeof *heads);
        fl_engine__fill_heads(heads, entries, n, heads); /* read only */
        event.start.entries = heads;
    }
    r = fl_engine__step(e, &event, NULL) == 0 ? FL_OK : FL_E_CORRUPT;
    free(heads);
    if (r == FL_OK)
        fl_engine__settle(e);
    return r;
}

/* --- Inputs --- */

uint64_t fl_engine_deadline(const struct fl_engine *e)
{
    uint64_t at = raft_timeout(&e->raft);

    /* libraft's deadline can stay in the past: an event loop that used it would spin. */
    if (fl_engine__leads(e) || at <= e->last_tick_ms)
        return e->last_tick_ms + e->tick_ms;
    return at;
}

void fl_engine_tick(struct fl_engine *e, uint64_t now_ms)
{
    struct raft_event event = {.type = RAFT_TIMEOUT};

    e->now_ms = now_ms;
    e->last_tick_ms = now_ms;
    fl_engine__before_timeout(e);
    FL_REQUIRE(fl_engine__step(e, &event, NULL) == 0);
    fl_engine__settle(e);
    if (e->n_rounds != 0)
        fl_engine__ping(e);
}

void fl_engine_appended(struct fl_engine *e, uint64_t now_ms, struct fl_append *append)
{
    struct raft_event event = {.type = RAFT_PERSISTED_ENTRIES};
    uint64_t durable = 0;

    e->now_ms = now_ms;
    if (append->epoch == e->epoch && e->installing == NULL) {
        for (unsigned i = 0; i < append->n; i++) {
            uint64_t index = append->index + i;

            if (index >= e->log.first && fl_engine_log_get(&e->log, index) != append->entries[i])
                break;
            durable = index;
        }
    }
    if (durable != append->index + append->n - 1)
        FL_RULE_ACTED(e, STALE_WRITE);
    fl_append_free(append);
    if (durable == 0)
        return;
    event.persisted_entries.index = durable;
    FL_REQUIRE(fl_engine__step(e, &event, NULL) == 0);
    fl_engine__settle(e);
}

void fl_engine_installed(struct fl_engine *e, uint64_t now_ms)
{
    struct raft_event event = {.type = RAFT_PERSISTED_SNAPSHOT};
    struct raft_snapshot_metadata *metadata = &event.persisted_snapshot.metadata;

    FL_REQUIRE(e->installing != NULL);
    e->now_ms = now_ms;
    fl_snapshot_unref(e->snapshot);
    e->snapshot = e->installing;
    e->installing = NULL;
    e->applied = e->commit = e->snapshot->index;
    set_configuration(e, e->snapshot->configuration, e->snapshot->configuration_len,
                      e->snapshot->configuration_index);
    metadata->index = e->snapshot->index;
    metadata->term = e->snapshot->term;
    metadata->configuration_index = e->snapshot->configuration_index;
    metadata->configuration = e->installing_conf; /* returned to libraft */
    event.persisted_snapshot.last = true;
    FL_REQUIRE(fl_engine__step(e, &event, NULL) == 0);
    fl_engine__settle(e);
}

int64_t fl_engine_submit(struct fl_engine *e, uint64_t now_ms, struct fl_entry *entry)
{
    int64_t index;

    e->now_ms = now_ms;
    if (!fl_engine__leads(e))
        return FL_E_NOT_LEADER;
    if (e->transfer_to != 0 || raft_transferee(&e->raft) != 0)
        return FL_E_BUSY;
    index = submit_entry(e, entry);
    fl_engine__settle(e);
    return index;
}

int64_t fl_engine_submit_barrier(struct fl_engine *e, uint64_t now_ms)
{
    struct fl_entry *barrier = new_barrier();
    int64_t index = fl_engine_submit(e, now_ms, barrier);

    fl_entry_unref(barrier);
    return index;
}

/* --- Membership --- */

/* Whether the server may be down. */
static bool is_silent(struct fl_engine *e, uint64_t id)
{
    const struct fl_engine_peer *peer = fl_engine__peer(e, id);
    uint64_t heard_ms = e->leading_since_ms;

    if (peer != NULL && peer->heard_ms > heard_ms)
        heard_ms = peer->heard_ms;
    return e->now_ms >= heard_ms + 2 * (uint64_t)e->raft.election_timeout;
}

uint64_t fl_engine_heard_ms(const struct fl_engine *e, uint64_t id)
{
    for (unsigned i = 0; i < e->n_peers; i++)
        if (e->peers[i].id == id && e->peers[i].heard_ms > e->leading_since_ms)
            return e->peers[i].heard_ms;
    return 0;
}

/* A server whose disk hangs or is full still answers heartbeats. */
static bool is_overdue(struct fl_engine *e, uint64_t id)
{
    return is_silent(e, id) || fl_engine_lag_ms(e, id) >= 2 * (uint64_t)e->raft.election_timeout;
}

/* Rule 12b. Does not wait for an overdue voter, which may be the one that this change replaces, nor
 * for `leaving`. Safety needs only that the last change is committed, which may_change() checks. */
static bool voters_have_last_change(struct fl_engine *e, uint64_t leaving)
{
    const struct raft_configuration *c = &e->raft.configuration;

    for (unsigned i = 0; i < c->n; i++) {
        uint64_t id = c->servers[i].id;

        if (c->servers[i].role != RAFT_VOTER || id == e->id || id == leaving)
            continue;
        if (fl_engine_match_index(e, id) < e->raft.configuration_committed_index &&
            !is_overdue(e, id))
            return false;
    }
    return true;
}

int fl_engine_add(struct fl_engine *e, uint64_t now_ms, uint64_t id, const char *address)
{
    if (fl_engine__leads(e) && fl_engine__server(e, id) != NULL)
        return FL_E_EXISTS;
    return fl_engine_set_goal(e, now_ms, id, address, (struct fl_member_goal){0});
}

int fl_engine_set_goal(struct fl_engine *e, uint64_t now_ms, uint64_t id, const char *address,
                       struct fl_member_goal goal)
{
    struct fl_buf text = FL_BUF_INIT;
    int r;

    e->now_ms = now_ms;
    r = may_change(e);
    if (r < 0)
        return r;
    if (id == 0 || address == NULL || strlen(address) > FL_HANDSHAKE_ADDRESS_MAX ||
        e->raft.configuration.n >= FL_RAFT_SERVERS_MAX)
        return FL_E_INVALID;
    if (goal.votes || goal.replaces != 0 || server_at(e, address, id) != NULL)
        put_mark(&text, id, goal);
    fl_buf_put(&text, address, strlen(address) + 1);
    r = submit_edit(e, fl_engine__server(e, id) != NULL ? EDIT_MARK : EDIT_ADD, id,
                    (const char *)text.data);
    fl_buf_deinit(&text);
    fl_engine__settle(e);
    return r;
}

int fl_engine_promote(struct fl_engine *e, uint64_t now_ms, uint64_t id)
{
    struct raft_event event = {.type = RAFT_CATCH_UP, .catch_up = {.server_id = id}};
    int r;

    e->now_ms = now_ms;
    r = may_change(e);
    if (r < 0)
        return r;
    if (fl_engine__server(e, id) == NULL)
        return FL_E_NOT_FOUND;
    if (fl_engine__is_voter(e, id))
        return FL_E_EXISTS;
    if (!voters_have_last_change(e, 0)) {
        FL_RULE_ACTED(e, LAST_CHANGE);
        return FL_E_BUSY;
    }
    /* Rule 16: libraft's catch-up never ends for a server that is up to date already. */
    if (fl_engine_match_index(e, id) == fl_engine_last_index(e)) {
        FL_RULE_ACTED(e, CATCH_UP);
        r = submit_edit(e, EDIT_PROMOTE, id, NULL);
    } else {
        if (fl_engine__step(e, &event, NULL) != 0)
            return FL_E_BUSY;
        e->promoting = id;
    }
    fl_engine__settle(e);
    return r;
}

/* Whether a standby is about to replace this server. */
static bool has_successor(const struct fl_engine *e, uint64_t id)
{
    const struct raft_server *successor =
        server_at(e, plain_address(fl_engine__server(e, id)->address), id);

    return successor != NULL && successor->role == RAFT_STANDBY;
}

int fl_engine_remove(struct fl_engine *e, uint64_t now_ms, uint64_t id)
{
    int r;

    e->now_ms = now_ms;
    r = may_change(e);
    if (r < 0)
        return r;
    if (fl_engine__server(e, id) == NULL)
        return FL_E_NOT_FOUND;
    if (fl_engine__is_voter(e, id) &&
        fl_engine__voters(&e->raft.configuration) + has_successor(e, id) <= FL_VOTERS_MIN) {
        FL_RULE_ACTED(e, SINGLE_VOTER);
        return FL_E_INVALID;
    }
    if (!voters_have_last_change(e, id)) {
        FL_RULE_ACTED(e, LAST_CHANGE);
        return FL_E_BUSY;
    }
    r = submit_edit(e, EDIT_REMOVE, id, NULL);
    fl_engine__settle(e);
    return r;
}

int fl_engine_transfer(struct fl_engine *e, uint64_t now_ms, uint64_t id)
{
    struct fl_entry *barrier;
    int64_t index;
    int r;

    e->now_ms = now_ms;
    r = may_change(e);
    if (r < 0)
        return r;
    if (fl_engine__server(e, id) == NULL)
        return FL_E_NOT_FOUND;
    if (id == e->id)
        return FL_OK; /* a repeated request: the first answer was lost */
    if (!fl_engine__is_voter(e, id))
        return FL_E_INVALID;
    if (is_silent(e, id)) {
        FL_RULE_ACTED(e, SUCCESSOR);
        return FL_E_TIMEOUT;
    }
    /* Rule 17: an election needs disks, and one with nothing to write may hang unnoticed. */
    barrier = new_barrier();
    index = submit_entry(e, barrier);
    fl_entry_unref(barrier);
    if (index < 0)
        return (int)index;
    e->transfer_to = id;
    e->transfer_until = now_ms + TRANSFER_TIMEOUTS * (uint64_t)e->raft.election_timeout;
    fl_engine__settle(e);
    return FL_OK;
}

void fl_engine_limit_transfer(struct fl_engine *e, uint64_t within_ms)
{
    uint64_t usual_ms = TRANSFER_TIMEOUTS * (uint64_t)e->raft.election_timeout;

    e->transfer_until = e->now_ms + (within_ms < usual_ms ? within_ms : usual_ms);
}

uint64_t fl_engine_successor(const struct fl_engine *e)
{
    if (!fl_engine__leads(e))
        return 0;
    return e->transfer_to != 0 ? e->transfer_to : raft_transferee(&e->raft);
}

/* --- Own snapshots --- */

bool fl_engine_snapshot_begin(struct fl_engine *e, struct fl_snapshot **ret_snapshot)
{
    if (e->is_snapshotting || e->installing != NULL || e->configuration == NULL ||
        fl_engine_log_get(&e->log, e->applied) == NULL ||
        (e->snapshot != NULL && e->applied <= e->snapshot->index))
        return false;
    e->is_snapshotting = true;
    *ret_snapshot = fl_snapshot_new(e->applied, fl_engine__term_at(e, e->applied),
                                    e->configuration_index, e->configuration, e->configuration_len);
    return true;
}

/* On the leader: the lowest index that a reachable server has. A server that is receiving a
 * snapshot counts with the index of that snapshot. Otherwise the log after it could be gone when it
 * arrives, and the server would need another one. */
static uint64_t least_match(struct fl_engine *e)
{
    const struct raft_configuration *c = &e->raft.configuration;
    uint64_t least = UINT64_MAX;

    for (unsigned i = 0; i < c->n && fl_engine__leads(e); i++) {
        uint64_t id = c->servers[i].id, has = fl_engine_match_index(e, id);
        const struct fl_engine_peer *peer = fl_engine__peer(e, id);

        if (id == e->id || is_silent(e, id))
            continue;
        if (peer != NULL && peer->snapshot_index > has)
            has = peer->snapshot_index;
        least = has < least ? has : least;
    }
    return least;
}

/* The number of entries up to `index` to keep for servers that lag: a fixed number, and more if a
 * reachable server needs them. During a snapshot transfer the log may grow by the size of the
 * snapshot. A server that is slower than that can never catch up. */
static uint64_t trailing(struct fl_engine *e, uint64_t index, uint64_t size)
{
    uint64_t n = 0, bytes = 0, first = least_match(e);
    uint64_t bytes_max = size > e->trailing_bytes ? size : e->trailing_bytes;

    while ((n < e->trailing || index - n >= first) && n < index &&
           bytes < (n < e->trailing ? e->trailing_bytes : bytes_max)) {
        const struct fl_entry *entry = fl_engine_log_get(&e->log, index - n);

        if (entry == NULL)
            break;
        bytes += entry->len;
        n++;
    }
    return n;
}

void fl_engine_snapshot_finish(struct fl_engine *e, uint64_t now_ms, struct fl_snapshot *snapshot)
{
    struct raft_event event = {.type = RAFT_SNAPSHOT};
    struct raft_snapshot_metadata *metadata = &event.snapshot.metadata;
    uint64_t kept, first;

    e->now_ms = now_ms;
    e->is_snapshotting = false;
    if (e->installing != NULL || (e->snapshot != NULL && e->snapshot->index >= snapshot->index)) {
        FL_RULE_ACTED(e, OWN_SNAPSHOT);
        return;
    }
    metadata->index = snapshot->index;
    metadata->term = snapshot->term;
    metadata->configuration_index = snapshot->configuration_index;
    FL_REQUIRE(fl_engine__configuration_decode(snapshot->configuration, snapshot->configuration_len,
                                               &metadata->configuration) == 0);
    kept = trailing(e, snapshot->index, snapshot->size);
    event.snapshot.trailing = (unsigned)kept;
    FL_REQUIRE(fl_engine__step(e, &event, NULL) == 0);
    fl_snapshot_unref(e->snapshot);
    e->snapshot = fl_snapshot_ref(snapshot);
    first = snapshot->index - kept + 1;
    if (first > e->log.first) {
        fl_engine_log_drop_below(&e->log, first);
        e->ops->compact(e->ctx, first);
    }
    fl_engine__settle(e);
}

void fl_engine_snapshot_abort(struct fl_engine *e)
{
    e->is_snapshotting = false;
}

/* --- Status --- */

enum fl_engine_role fl_engine_role(const struct fl_engine *e)
{
    switch (e->raft.state) {
    case RAFT_LEADER:
        return FL_ROLE_LEADER;
    case RAFT_CANDIDATE:
        return FL_ROLE_CANDIDATE;
    default:
        return FL_ROLE_FOLLOWER;
    }
}

uint64_t fl_engine_term(const struct fl_engine *e)
{
    return raft_current_term(&e->raft);
}

/* libraft keeps the previous term's leader until a new one sends a message. Reporting it would show
 * one server as the leader of two terms. */
uint64_t fl_engine_leader(const struct fl_engine *e)
{
    if (e->raft.state == RAFT_LEADER)
        return e->id;
    if (e->raft.state != RAFT_FOLLOWER || e->leader_heard_term != fl_engine_term(e))
        return 0;
    return e->raft.follower_state.current_leader.id;
}

uint64_t fl_engine_commit_index(const struct fl_engine *e)
{
    return e->commit;
}

uint64_t fl_engine_leader_commit(const struct fl_engine *e)
{
    return fl_engine__leads(e) ? e->commit : e->leader_commit;
}

uint64_t fl_engine_leader_heard_ms(const struct fl_engine *e)
{
    return e->leader_heard_ms;
}

bool fl_engine_term_is_applied(const struct fl_engine *e)
{
    return fl_engine__term_at(e, e->applied) == fl_engine_term(e);
}

uint64_t fl_engine_applied_index(const struct fl_engine *e)
{
    return e->applied;
}

const struct fl_entry *fl_engine_entry(const struct fl_engine *e, uint64_t index)
{
    return fl_engine_log_get(&e->log, index);
}

uint64_t fl_engine_last_index(const struct fl_engine *e)
{
    return fl_engine_log_last(&e->log);
}

uint64_t fl_engine_stored_index(const struct fl_engine *e)
{
    return e->raft.last_stored;
}

uint64_t fl_engine_match_index(const struct fl_engine *e, uint64_t id)
{
    raft_index match;

    if (!fl_engine__leads(e) || raft_match_index(&e->raft, id, &match) != 0)
        return 0;
    return match;
}

struct fl_member_info fl_engine_describe_server(const struct raft_server *s)
{
    return (struct fl_member_info){.id = s->id,
                                   .address = plain_address(s->address),
                                   .role = s->role == RAFT_VOTER     ? FL_MEMBER_VOTER
                                           : s->role == RAFT_STANDBY ? FL_MEMBER_STANDBY
                                                                     : FL_MEMBER_SPARE,
                                   .goal = goal_of(s)};
}

unsigned fl_engine_members(const struct fl_engine *e, struct fl_member_info *out, unsigned max)
{
    const struct raft_configuration *c = &e->raft.configuration;

    for (unsigned i = 0; i < c->n && i < max; i++)
        out[i] = fl_engine_describe_server(&c->servers[i]);
    return c->n;
}

uint64_t fl_engine_members_index(const struct fl_engine *e)
{
    return e->raft.configuration_uncommitted_index == 0 ? e->raft.configuration_committed_index : 0;
}

uint64_t fl_engine_last_change(const struct fl_engine *e)
{
    return e->raft.configuration_uncommitted_index != 0 ? e->raft.configuration_uncommitted_index
                                                        : e->raft.configuration_committed_index;
}

uint64_t fl_engine_durable_commit_index(const struct fl_engine *e)
{
    return e->commit < e->raft.last_stored ? e->commit : e->raft.last_stored;
}

uint64_t fl_engine_rule_count(const struct fl_engine *e, unsigned rule)
{
    return rule < FL_RULE_COUNT ? e->rule_counts[rule] : 0;
}
