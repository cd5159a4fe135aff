/* A majority first: the leader sends a small entry at once only to the voters that its last commit
 * needed. The others get their entries later and together, which costs each one message and one
 * write. To libraft, this is only a slow network. docs/internals/consensus.md says when they get
 * them. */
#include "raft/engine_state.h"

/* A larger entry has many commands already, so deferring it saves little. */
#define ENTRY_BYTES_MAX (16 * 1024)
/* Well below the entries that libraft lets be in flight. */
#define DEFERRED_MAX 64
/* This often, an entry goes to all at once: another voter may be faster by now. */
#define TO_ALL_EVERY_MS 1000
/* The clock counts whole milliseconds, and a commit often takes less than one. */
#define LATE_MS_MIN 2
/* The average commit time is that of about this many commits. */
#define AVERAGE_OF 8

static void send_deferred(struct fl_engine *e, struct fl_engine_peer *peer)
{
    struct fl_raft_message m = {.type = FL_RAFT_APPEND,
                                .from = e->id,
                                .to = peer->id,
                                .term = fl_engine_term(e),
                                .log_index = peer->deferred_after,
                                .log_term = fl_engine__term_at(e, peer->deferred_after),
                                .commit = raft_commit_index(&e->raft)};
    unsigned n = peer->n_deferred;

    peer->n_deferred = 0;
    if (n != 0)
        fl_engine__send_append(e, &m, n);
}

void fl_engine__majority_flush(struct fl_engine *e)
{
    for (unsigned i = 0; i < e->n_peers; i++)
        send_deferred(e, &e->peers[i]);
    e->majority.deferred_index = 0;
}

void fl_engine__majority_reset(struct fl_engine *e)
{
    for (unsigned i = 0; i < e->n_peers; i++)
        e->peers[i].n_deferred = 0;
    e->majority = (struct fl_engine_majority){0};
}

/* A change of members waits for servers that commits do not need. */
static bool is_changing_members(const struct fl_engine *e)
{
    return e->promoting != 0 || e->raft.configuration_uncommitted_index != 0;
}

void fl_engine__majority_submit(struct fl_engine *e, const struct fl_entry *entry)
{
    struct fl_engine_majority *majority = &e->majority;
    uint64_t index = fl_engine_log_last(&e->log) + 1;

    majority->timed_index = index;
    majority->sent_ms = e->now_ms;
    majority->deferred_index = 0;
    if (e->now_ms >= majority->to_all_ms)
        majority->to_all_ms = e->now_ms + TO_ALL_EVERY_MS;
    else if (entry->len <= ENTRY_BYTES_MAX && e->commit + 1 == index && !is_changing_members(e))
        majority->deferred_index = index;
}

static bool may_defer(const struct fl_engine *e, const struct fl_engine_peer *peer,
                      const struct fl_raft_message *m, unsigned n)
{
    return peer->may_lag && n == 1 && m->log_index + 1 == e->majority.deferred_index &&
           peer->n_deferred < DEFERRED_MAX;
}

void fl_engine__majority_send(struct fl_engine *e, struct fl_raft_message *m, unsigned n)
{
    struct fl_engine_peer *peer = fl_engine__peer(e, m->to);

    if (peer == NULL) {
        fl_engine__send_append(e, m, n);
        return;
    }
    if (peer->deferred_after + peer->n_deferred != m->log_index) /* libraft has gone back */
        send_deferred(e, peer);
    if (peer->n_deferred == 0 && n == 0) {
        fl_engine__send_append(e, m, n);
        return;
    }
    if (peer->n_deferred == 0)
        peer->deferred_after = m->log_index;
    peer->n_deferred += n;
    if (!may_defer(e, peer, m, n))
        send_deferred(e, peer);
}

/* The voters that have the entry now were the fastest majority. If the leader's own disk was
 * slower, they are one more. */
void fl_engine__majority_committed(struct fl_engine *e)
{
    const struct raft_configuration *c = &e->raft.configuration;
    struct fl_engine_majority *majority = &e->majority;
    uint64_t took_ms = e->now_ms - majority->sent_ms;

    for (unsigned i = 0; i < c->n; i++) {
        const struct raft_server *server = &c->servers[i];
        struct fl_engine_peer *peer = server->id != e->id ? fl_engine__peer(e, server->id) : NULL;

        if (peer != NULL)
            peer->may_lag =
                server->role != RAFT_VOTER || fl_engine_match_index(e, server->id) < e->commit;
    }
    if (e->commit != majority->timed_index)
        return;
    majority->commits_ms -= majority->commits_ms / AVERAGE_OF;
    majority->commits_ms += took_ms < e->tick_ms ? took_ms : e->tick_ms;
}

uint64_t fl_engine__majority_late_ms(const struct fl_engine *e)
{
    const struct fl_engine_majority *majority = &e->majority;

    if (majority->deferred_index <= e->commit)
        return UINT64_MAX;
    return majority->sent_ms + LATE_MS_MIN + 2 * majority->commits_ms / AVERAGE_OF;
}

/* The commit time counts from now. With the wait in it, each wait would lengthen the next. */
void fl_engine__majority_late(struct fl_engine *e)
{
    e->majority.sent_ms = e->now_ms;
    fl_engine__majority_flush(e);
}
