#include "identity/identity.h"

#include "base/assert.h"

#define BIT(n) (UINT32_C(1) << (n))

/* The states that may follow each state. A replaced cluster can be added to the table again. */
static const uint32_t transitions[] = {
    [FL_IDENTITY_STARTING] = BIT(FL_IDENTITY_UNCONFIRMED) | BIT(FL_IDENTITY_ASSUMED) |
                             BIT(FL_IDENTITY_CONFIRMED) | BIT(FL_IDENTITY_REPLACED),
    [FL_IDENTITY_UNCONFIRMED] = BIT(FL_IDENTITY_CONFIRMED) | BIT(FL_IDENTITY_REPLACED),
    [FL_IDENTITY_ASSUMED] = BIT(FL_IDENTITY_CONFIRMED) | BIT(FL_IDENTITY_REPLACED),
    [FL_IDENTITY_CONFIRMED] = BIT(FL_IDENTITY_REPLACED),
    [FL_IDENTITY_REPLACED] =
        BIT(FL_IDENTITY_UNCONFIRMED) | BIT(FL_IDENTITY_ASSUMED) | BIT(FL_IDENTITY_CONFIRMED),
};

/* Returns the cluster's index in the table, or -1 if the table does not list it. */
static int index_of(const struct fl_cluster_list *table, uint64_t cluster_id)
{
    for (unsigned i = 0; i < table->n; i++)
        if (table->ids[i] == cluster_id)
            return (int)i;
    return -1;
}

struct fl_identity_answer fl_identity_answer(const struct fl_identity_source *source,
                                             uint64_t asking_id)
{
    struct fl_identity_answer answer = {.cluster_id = source->cluster_id,
                                        .table_id = source->table.table_id,
                                        .version = source->table.version};

    if (source->table.n == 0)
        return answer;
    if (index_of(&source->table, asking_id) < 0)
        answer.listing = FL_LISTING_ABSENT;
    else if (source->has_leader) /* without a leader, our table may be outdated (ID5) */
        answer.listing = source->listing;
    return answer;
}

/* --- Rounds of questions --- */

static bool is_granting(const struct fl_identity *identity)
{
    return identity->state == FL_IDENTITY_ASSUMED || identity->state == FL_IDENTITY_CONFIRMED;
}

static bool is_round_due(const struct fl_identity *identity, const struct fl_identity_event *tick)
{
    const struct fl_identity_round *last = &identity->round;
    uint64_t every_ms =
        identity->state == FL_IDENTITY_UNCONFIRMED ? FL_IDENTITY_ROUND_MS : FL_IDENTITY_EVERY_MS;

    /* A new version of the table needs a new round before the node may grant (ID1). */
    if (!is_granting(identity) && last->table.version != tick->table.version)
        return true;
    return tick->now_ms >= last->began_ms + every_ms;
}

static void begin_round(struct fl_identity_round *round, const struct fl_identity_event *tick,
                        unsigned self)
{
    uint32_t others = (UINT32_MAX >> (FL_CLUSTERS_MAX - tick->table.n)) & ~BIT(self);

    FL_ASSERT(self < tick->table.n && tick->table.n <= FL_CLUSTERS_MAX);
    *round = (struct fl_identity_round){
        .number = round->number + 1,
        .began_ms = tick->now_ms,
        .table = tick->table,
        .asked = others,
        .open = others,
        .decisive = self == tick->table.coordinator ? others : BIT(tick->table.coordinator)};
}

static void note_answer(struct fl_identity *identity, const struct fl_identity_event *event)
{
    const struct fl_identity_answer *answer = &event->answer;
    struct fl_identity_round *round = &identity->round;

    FL_REQUIRE(event->index < FL_CLUSTERS_MAX);
    /* A late answer from an earlier round must not count for this one (ID1). */
    if (event->round != round->number)
        return;
    round->open &= ~BIT(event->index);
    /* Remember the newest version of our own table that lacks this cluster (ID2). */
    if (answer->listing == FL_LISTING_ABSENT && answer->table_id == round->table.table_id &&
        answer->version > identity->absent_from)
        identity->absent_from = answer->version;
    /* Only the cluster that we asked can confirm (ID4). */
    if (answer->cluster_id != round->table.ids[event->index])
        return;
    if (answer->listing == FL_LISTING_LISTED || answer->listing == FL_LISTING_CONFIRMED)
        round->listed |= BIT(event->index);
    if (answer->listing == FL_LISTING_CONFIRMED)
        round->confirmed |= BIT(event->index);
}

/* Whether the answers of a finished round confirm this cluster: all other clusters list it, or a
 * decisive one does that is confirmed itself (ID3). */
static bool confirms(const struct fl_identity_round *round)
{
    FL_ASSERT(round->open == 0);
    FL_ASSERT((round->confirmed & ~round->listed) == 0);
    return round->listed == round->asked || (round->confirmed & round->decisive) != 0;
}

/* --- States --- */

static enum fl_identity_notice enter(struct fl_identity *identity, enum fl_identity_state state)
{
    static const enum fl_identity_notice notices[] = {[FL_IDENTITY_UNCONFIRMED] = FL_NOTICE_WAITS,
                                                      [FL_IDENTITY_ASSUMED] = FL_NOTICE_ASSUMES,
                                                      [FL_IDENTITY_REPLACED] = FL_NOTICE_REPLACED};

    if (state == identity->state)
        return FL_NOTICE_NONE;
    FL_REQUIRE((transitions[identity->state] & BIT(state)) != 0);
    identity->state = state;
    return notices[state];
}

/* Returns the state to enter after a complete round of questions. */
static enum fl_identity_state next_state(const struct fl_identity *identity)
{
    if (confirms(&identity->round))
        return FL_IDENTITY_CONFIRMED;
    if (is_granting(identity))
        return identity->state;
    return identity->terms.needs_confirmation ? FL_IDENTITY_UNCONFIRMED : FL_IDENTITY_ASSUMED;
}

/* Updates the state from the last round. Call it only when the node has caught up with its log, so
 * that `table` is the newest table of its cluster. */
static void conclude(struct fl_identity *identity, const struct fl_cluster_list *table,
                     bool is_listed, struct fl_identity_effects *effects)
{
    const struct fl_identity_round *round = &identity->round;

    FL_ASSERT(identity->absent_from <= table->version); /* not replaced (ID2) */
    /* A cluster that runs without a table cannot have been replaced. It enters a granting state
     * now, so that grants do not pause when it gets its first table. A cluster that needs a table
     * has no grants to pause, so it can wait for its confirmation (ID6). */
    if (table->n == 0 && identity->state == FL_IDENTITY_STARTING &&
        !(identity->terms.needs_confirmation && identity->terms.needs_table))
        (void)enter(identity, FL_IDENTITY_ASSUMED);
    if (!is_listed)
        return;
    /* The round counts only if it is complete, and was about the current table (ID1). */
    if (round->open == 0 && round->table.version == table->version)
        effects->notice = enter(identity, next_state(identity));
    effects->listing =
        identity->state == FL_IDENTITY_CONFIRMED ? FL_LISTING_CONFIRMED : FL_LISTING_LISTED;
}

static void on_tick(struct fl_identity *identity, const struct fl_identity_event *tick,
                    struct fl_identity_effects *effects)
{
    struct fl_identity_round *round = &identity->round;
    int self = index_of(&tick->table, tick->cluster_id);

    if (tick->now_ms >= round->began_ms + FL_IDENTITY_ROUND_MS)
        round->open = 0;
    if (identity->absent_from > tick->table.version) /* a newer table lacks us (ID2) */
        effects->notice = enter(identity, FL_IDENTITY_REPLACED);
    else if (tick->has_caught_up) /* only then is the table current (ID1, ID5) */
        conclude(identity, &tick->table, self >= 0, effects);
    if (self >= 0 && is_round_due(identity, tick)) {
        begin_round(round, tick, (unsigned)self);
        effects->ask = round->asked;
    }
}

struct fl_identity_effects fl_identity_step(struct fl_identity *identity,
                                            const struct fl_identity_event *event)
{
    struct fl_identity_effects effects = {0};

    switch (event->type) {
    /* Even a node with an empty directory starts this way, because it may join a replaced
     * cluster. */
    case FL_IDENTITY_START:
        *identity = (struct fl_identity){.state = FL_IDENTITY_STARTING, .terms = event->terms};
        break;
    case FL_IDENTITY_TICK:
        on_tick(identity, event, &effects);
        break;
    case FL_IDENTITY_ANSWER:
        note_answer(identity, event);
        break;
    }
    effects.round = identity->round.open != 0 ? identity->round.number : 0;
    effects.absent_from = identity->absent_from;
    return effects;
}

enum fl_permit fl_identity_permit(const struct fl_identity *identity, bool has_table)
{
    if (!has_table) /* see ID6 in identity.h */
        return identity->terms.needs_table ? FL_PERMIT_NEEDS_TABLE : FL_PERMIT_GRANT;
    if (is_granting(identity))
        return FL_PERMIT_GRANT;
    if (identity->state == FL_IDENTITY_REPLACED)
        return FL_PERMIT_REPLACED;
    return identity->state == FL_IDENTITY_STARTING ? FL_PERMIT_STARTING : FL_PERMIT_UNCONFIRMED;
}
