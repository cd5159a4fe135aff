/* Well-formed messages that belong to another history, as from a copied directory. */
#include <stdlib.h>

#include "base/alloc.h"
#include "base/error.h"
#include "base/random.h"
#include "raft_rules.h"

#define STORIES            3000
#define MESSAGES_PER_STORY 30

/* With these voters, as a bit for each ID. */
static struct fl_entry *change_to(unsigned voters, uint64_t term)
{
    struct fl_member_info members[RIG_NODES_MAX];
    struct fl_entry *change;
    unsigned n = 0;

    for (unsigned id = 1; id <= RIG_NODES_MAX; id++)
        if (voters >> id & 1)
            members[n++] = (struct fl_member_info){id, rig_address(id), FL_MEMBER_VOTER};
    change = fl_engine_bootstrap_entry(members, n);
    change->term = term;
    return change;
}

static struct fl_snapshot *snapshot_at(uint64_t index, uint64_t term, unsigned voters)
{
    struct fl_entry *change = change_to(voters, 1);
    struct fl_snapshot *snapshot = fl_snapshot_new(index, term, 1, change->data, change->len);

    fl_entry_unref(change);
    return snapshot;
}

/* A snapshot does not replace the state of other committed entries. */
RULE_STORY(OTHER_HISTORY, story_other_snapshot)
{
    struct fl_raft_message m = {.type = FL_RAFT_INSTALL_SNAPSHOT, .term = 9};
    int r;

    rig_start_led(rig, 3, 0);
    m.snapshot = snapshot_at(fl_engine_commit_index(rig_engine(rig, 2)), 9, 1u << 1);
    r = fl_engine_receive(rig_engine(rig, 2), rig->now_ms, 1, &m);
    fl_snapshot_unref(m.snapshot);
    rig_run(rig);
    return r == FL_E_WRONG_PEER && rig_is_voter(rig, 2, 2);
}

/* Its terms and indexes are near those of the receiver. */
static struct fl_raft_message *draw_message(struct fl_random *random, const struct fl_engine *to)
{
    struct fl_raft_message *m = fl_xcalloc(1, sizeof *m);
    uint64_t last = fl_engine_last_index(to), term;

    m->type = (uint8_t)fl_random_between(random, FL_RAFT_APPEND, FL_RAFT_PONG + 4);
    m->type = m->type > FL_RAFT_PONG ? FL_RAFT_APPEND : m->type;
    m->term = fl_engine_term(to) + fl_random_chance(random, 1, 4);
    m->log_index = fl_random_between(random, last > 4 ? last - 4 : 1, last + 2);
    m->log_term = term = fl_random_between(random, m->term > 2 ? m->term - 2 : 1, m->term);
    m->commit = fl_random_between(random, 0, last + 4);
    m->rejected = fl_random_between(random, 0, 1) * fl_random_between(random, 1, last + 4);
    m->seq = fl_random_between(random, 0, 3);
    m->is_granted = fl_random_chance(random, 3, 4);
    m->is_pre_vote = fl_random_chance(random, 1, 2);
    if (m->type == FL_RAFT_INSTALL_SNAPSHOT)
        m->snapshot =
            snapshot_at(m->log_index, term, 2 * (unsigned)fl_random_between(random, 1, 15));
    if (m->type != FL_RAFT_APPEND)
        return m;
    m->n = (unsigned)fl_random_between(random, 0, 3);
    m->entries = fl_xcalloc(3, sizeof(struct fl_entry *));
    for (unsigned i = 0; i < m->n; i++) {
        term = fl_random_between(random, term, m->term);
        m->entries[i] = fl_random_chance(random, 1, 4)
                            ? change_to(2 * (unsigned)fl_random_between(random, 1, 15), term)
                            : fl_entry_new(FL_ENTRY_COMMAND, term, "x", 1);
    }
    return m;
}

/* Returns the number of refused messages. */
static unsigned pester(struct rig *rig, uint64_t id, struct fl_random *random)
{
    struct fl_engine *engine = rig_engine(rig, id);
    unsigned n_refused = 0;

    for (unsigned i = 0; i < MESSAGES_PER_STORY; i++) {
        struct fl_raft_message *m = draw_message(random, engine);
        uint64_t applied = fl_engine_applied_index(engine);

        n_refused += fl_engine_receive(engine, rig->now_ms, fl_random_between(random, 1, 4), m) < 0;
        fl_raft_message_free(m);
        if (fl_random_chance(random, 1, 2))
            rig_run(rig);
        if (fl_random_chance(random, 1, 8))
            rig_pass(rig, fl_random_between(random, 1, 2 * RIG_ELECTION_MS));
        assert_true(fl_engine_applied_index(engine) >= applied);
    }
    return n_refused;
}

TEST_WITH(no_message_aborts_an_engine, struct rig *rig)
{
    unsigned n_refused = 0;

    for (uint64_t seed = 1; seed <= STORIES; seed++) {
        struct fl_random random;
        uint64_t id = 1 + seed % 2; /* the leader, or a follower */

        fl_random_init(&random, seed);
        rig_start_led(rig, 3, 0);
        rig_submit(rig, 1, 5);
        rig_beats(rig, 2);
        if (fl_random_chance(&random, 1, 2))
            rig_snapshot(rig, id);
        for (uint64_t other = 1; other <= 3; other++)
            if (other != id)
                rig_crash(rig, other);
        n_refused += pester(rig, id, &random);
        rig_stop(rig);
    }
    assert_true(n_refused > STORIES);
}
