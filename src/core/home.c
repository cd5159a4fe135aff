/* The placement table in the state: decides which names this cluster grants
 * (docs/operations/placement.md). With it, a name in use has its home here (I9), and at most one
 * cluster grants a name at a time.
 */
#include "core/internal.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/error.h"

const struct fl_placement *fl_machine_placement(const struct fl_machine *m)
{
    return m->placed.table;
}

struct fl_str fl_machine_placement_text(const struct fl_machine *m)
{
    return (struct fl_str){(const char *)m->placed.text.data, m->placed.text.len};
}

uint64_t fl_machine_placement_min(const struct fl_machine *m)
{
    return m->placed.version_min;
}

/* A cluster that is not in the table is the home of no name. */
static bool is_here(const struct fl_homes *homes, int self, struct fl_str name)
{
    return self >= 0 && fl_placement_home(homes, name) == (unsigned)self;
}

const struct fl_placed_cluster *fl_machine_home(const struct fl_machine *m, struct fl_str name)
{
    return &m->placed.table->clusters[fl_placement_home(&m->placed.table->now, name)];
}

bool fl_machine_is_elsewhere(const struct fl_machine *m, struct fl_str name)
{
    return m->placed.table != NULL && !is_here(&m->placed.table->now, m->placed.self, name);
}

bool fl_machine_would_leave(const struct fl_machine *m, struct fl_str name)
{
    const struct fl_placement *table = m->placed.table;

    return table != NULL && fl_placement_is_moving(table) &&
           is_here(&table->now, m->placed.self, name) &&
           !is_here(&table->next, m->placed.self, name);
}

struct departure {
    const struct fl_machine *m;
    struct fl_str prefix;
    bool is_found;
};

static void note_departure(void *ctx, struct fl_str text, bool is_prefix, uint32_t old_clusters)
{
    struct departure *departure = ctx;

    if ((old_clusters >> departure->m->placed.self & 1) == 0)
        return;
    if (fl_str_has_prefix(text, departure->prefix))
        departure->is_found |= is_prefix || fl_name_find(departure->m, text) == 0;
    else
        departure->is_found |= is_prefix && fl_str_has_prefix(departure->prefix, text);
}

bool fl_machine_may_have_left(const struct fl_machine *m, struct fl_str name, bool is_prefix)
{
    const struct fl_placement *table = m->placed.table;
    struct departure departure = {m, name, false};

    if (!is_prefix)
        return fl_machine_would_leave(m, name) && fl_name_find(m, name) == 0;
    if (table == NULL || !fl_placement_is_moving(table) || m->placed.self < 0 ||
        fl_placement_homes_of_prefix(&table->next, name) == UINT32_C(1) << m->placed.self)
        return false;
    fl_placement_compare(table, &table->now, table, &table->next, note_departure, &departure);
    return departure.is_found;
}

bool fl_machine__is_draining(const struct fl_machine *m, struct fl_str name)
{
    return m->level >= 2 && fl_machine_would_leave(m, name) &&
           fl_placement_has_stayed(m->placed.table, name);
}

/* Whether a name that stayed may never be seen idle, because one holder follows the other. The
 * table's floor tells whether its only holder came after the last move. */
static bool is_in_demand(const struct fl_machine *m, struct fl_str name)
{
    fl_handle lock = fl_name_find(m, name), hold = lock != 0 ? fl_lock_at(m, lock)->holders : 0;
    struct fl_name_info info;

    fl_machine_describe(m, name, &info);
    return info.holders + info.waiters > 1 ||
           (hold != 0 && fl_claim_token(m, hold) > m->placed.table->floor);
}

bool fl_machine_holds_up_move(const struct fl_machine *m, struct fl_str name)
{
    if (m->placed.table == NULL)
        return true;
    if (fl_placement_is_moving(m->placed.table))
        return fl_machine_would_leave(m, name);
    if (!fl_placement_has_stayed(m->placed.table, name))
        return true;
    return m->level >= 2 && is_in_demand(m, name);
}

/* A name that a waiting set has not reached counts as used, so that the set keeps one home. Beyond
 * this many, sets end with SET_SPLIT. */
#define AWAITED_MAX 1000

struct stayed {
    const struct fl_machine *m;
    void (*visit)(void *ctx, struct fl_str name, bool is_used);
    void *ctx;
    struct fl_str awaited[AWAITED_MAX];
    size_t n_awaited;
};

static int compare_names(const void *a, const void *b)
{
    return fl_str_compare(*(const struct fl_str *)a, *(const struct fl_str *)b);
}

static void visit_stayed(void *ctx, struct fl_str name, unsigned home)
{
    const struct stayed *stayed = ctx;

    if ((int)home == stayed->m->placed.self &&
        bsearch(&name, stayed->awaited, stayed->n_awaited, sizeof name, compare_names) == NULL)
        stayed->visit(stayed->ctx, name, fl_name_find(stayed->m, name) != 0);
}

void fl_machine_each_stayed(const struct fl_machine *m,
                            void (*visit)(void *ctx, struct fl_str name, bool is_used), void *ctx)
{
    struct stayed stayed = {.m = m, .visit = visit, .ctx = ctx};

    if (m->placed.table == NULL)
        return;
    stayed.n_awaited = fl_sets_idle_names(m, stayed.awaited, AWAITED_MAX);
    qsort(stayed.awaited, stayed.n_awaited, sizeof *stayed.awaited, compare_names);
    for (size_t i = 0; i < stayed.n_awaited; i++)
        visit(ctx, stayed.awaited[i], true);
    fl_placement_each_name(&m->placed.table->now, visit_stayed, &stayed);
}

enum fl_answer fl_machine__refuse_home(const struct fl_machine *m, struct fl_str name, bool is_used)
{
    if (fl_machine_is_elsewhere(m, name))
        return FL_ANS_WRONG_HOME;
    /* A name in use never moves. An idle one waits for the end of the move. */
    return !is_used && fl_machine_would_leave(m, name) ? FL_ANS_NAME_MOVING : FL_ANS_OK;
}

/* --- New tables --- */

struct use {
    const struct fl_machine *m;
    const struct fl_placement *table;
    int self;
    bool is_elsewhere;
};

static bool check_use(void *ctx, const struct fl_name_info *info)
{
    struct use *use = ctx;

    use->is_elsewhere = !is_here(&use->table->now, use->self, info->name) &&
                        !fl_machine_is_elsewhere(use->m, info->name);
    return !use->is_elsewhere;
}

/* Skips prefixes that belong to this cluster alone: they can have millions of names. */
static void check_prefix(void *ctx, struct fl_str prefix, uint32_t clusters)
{
    struct use *use = ctx;

    if (!use->is_elsewhere && clusters != UINT32_C(1) << use->self)
        fl_machine_list(use->m, prefix, FL_STR(""), check_use, use);
}

static void check_name(void *ctx, struct fl_str name, unsigned home)
{
    struct use *use = ctx;

    use->is_elsewhere |= (int)home != use->self && fl_name_find(use->m, name) != 0;
}

static bool uses_other_names(const struct fl_machine *m, const struct fl_placement *table, int self)
{
    struct use use = {m, table, self, false};

    fl_placement_each_prefix(&table->now, check_prefix, &use);
    fl_placement_each_name(&table->now, check_name, &use);
    return use.is_elsewhere;
}

static void check_moved(void *ctx, struct fl_str text, bool is_prefix, uint32_t old_clusters)
{
    struct use *use = ctx;

    if (use->is_elsewhere || (old_clusters >> use->m->placed.self & 1) == 0)
        return;
    if (is_prefix)
        fl_machine_list(use->m, text, FL_STR(""), check_use, use);
    else
        use->is_elsewhere = fl_name_find(use->m, text) != 0;
}

static bool takes_used_names(const struct fl_machine *m, const struct fl_placement *table, int self)
{
    struct use use = {m, table, self, false};

    fl_placement_compare(m->placed.table, &m->placed.table->now, table, &table->now, check_moved,
                         &use);
    return use.is_elsewhere;
}

/* An operator has declared a cluster lost, and others may grant its names already. So such a table
 * is obeyed, whatever is in use here. */
static bool is_replacement(const struct fl_machine *m, const struct fl_placement *table)
{
    return m->level >= 2 && m->placed.table != NULL &&
           fl_placement_replaced(m->placed.table, table) != 0;
}

static bool has_claim_elsewhere(const struct fl_machine *m, const struct session *session)
{
    for (fl_handle at = session->holds != 0 ? session->holds : session->waits; at != 0;
         at = fl_claim_next(m, at))
        if (fl_machine_is_elsewhere(m, fl_name_of(m, fl_lock_at(m, fl_claim_at(m, at)->lock))))
            return true;
    return false;
}

/* All sessions end before the first is reaped, so that no waiter is granted a name. */
static void end_displaced_sessions(struct fl_machine *m)
{
    FL_LIST_EACH(at, &m->live)
    {
        struct session *session = FL_CONTAINER_OF(at, struct session, in_list);
        struct fl_effect effect = {.type = FL_EFF_SESSION_END,
                                   .cause = FL_CAUSE_ENDED,
                                   .session = session->id,
                                   .actor = FL_STR("fencelock placement replace"),
                                   .reason = FL_STR("another cluster grants these locks now")};

        if (!has_claim_elsewhere(m, session))
            continue;
        fl_machine_emit(m, &effect);
        fl_session_end(m, session, FL_CAUSE_ENDED);
    }
    fl_sessions_reap(m);
}

struct end_of_move {
    const struct fl_placement *old_table, *table;
    bool is_unsafe;
};

/* Against the move's plan, only names that were in use may differ: they stay where they are. */
static void check_stayed(void *ctx, struct fl_str text, bool is_prefix, uint32_t old_clusters)
{
    struct end_of_move *end = ctx;

    (void)old_clusters;
    end->is_unsafe =
        end->is_unsafe || is_prefix ||
        !fl_str_equal(end->old_table->clusters[fl_placement_home(&end->old_table->now, text)].name,
                      end->table->clusters[fl_placement_home(&end->table->now, text)].name);
}

/* Whether `table` may follow the current one. The coordinator decides it, because all new versions
 * go through its log. */
static bool may_follow(const struct fl_placement *old_table, const struct fl_placement *table)
{
    struct end_of_move end = {old_table, table, false};

    if (!fl_str_equal(old_table->clusters[old_table->coordinator].name,
                      table->clusters[table->coordinator].name))
        return false;
    /* An edit, the start of a move, or its abort. */
    if (fl_placement_is_same(old_table, &old_table->now, table, &table->now))
        return !fl_placement_is_moving(old_table) || !fl_placement_is_moving(table);
    if (!fl_placement_is_moving(old_table) || fl_placement_is_moving(table))
        return false;
    fl_placement_compare(old_table, &old_table->next, table, &table->now, check_stayed, &end);
    return !end.is_unsafe;
}

static bool is_coordinator(const struct fl_placement *table, uint64_t instance)
{
    return table->clusters[table->coordinator].instance == instance;
}

static enum fl_answer check_new_table(const struct fl_machine *m, const struct fl_placement *table,
                                      uint64_t instance)
{
    const struct fl_placement *old_table = m->placed.table;
    int self = fl_placement_find(table, instance);

    /* It was restored, or is new, and takes the place of a lost cluster: for drivers that do not
     * know this yet, it must not answer as that cluster. */
    if (self < 0 && m->placed.self < 0)
        return FL_ANS_OTHER_PLACEMENT;
    if (table->version < m->placed.version_min)
        return FL_ANS_OLD_PLACEMENT;
    if (old_table == NULL)
        return uses_other_names(m, table, self) ? FL_ANS_UNSAFE_PLACEMENT : FL_ANS_OK;
    if (table->id != old_table->id)
        return FL_ANS_OTHER_PLACEMENT;
    if (table->version <= old_table->version)
        return FL_ANS_OLD_PLACEMENT;
    if (is_replacement(m, table)) {
        if (self < 0)
            return FL_ANS_OK;
    } else if (m->level >= 2 && m->placed.self >= 0 && takes_used_names(m, table, self)) {
        return FL_ANS_UNSAFE_PLACEMENT;
    }
    /* While a new coordinator takes over, any version from the lowest one on may follow. */
    if (!is_coordinator(old_table, m->placed.instance) ||
        old_table->version < m->placed.version_min)
        return FL_ANS_OK;
    if (table->version != old_table->version + 1)
        return FL_ANS_OLD_PLACEMENT;
    return may_follow(old_table, table) ? FL_ANS_OK : FL_ANS_UNSAFE_PLACEMENT;
}

void fl_machine__place(struct fl_machine *m, struct fl_placement *table, uint64_t instance,
                       uint64_t version_min)
{
    if (table != m->placed.table)
        free(m->placed.table);
    m->placed.table = table;
    m->placed.instance = instance;
    m->placed.version_min = version_min;
    m->placed.self = table != NULL ? fl_placement_find(table, instance) : -1;
    fl_buf_clear(&m->placed.text);
    if (table != NULL)
        fl_placement_write(table, &m->placed.text);
    m->placed.hash = fl_hash_siphash((struct fl_hash_key){instance, version_min},
                                     m->placed.text.data, m->placed.text.len);
}

/* The tokens of this cluster were granted for names that may get another home now. */
static void raise_floor(struct fl_machine *m, struct fl_placement *table, uint64_t instance)
{
    if (is_coordinator(table, instance) && table->floor < m->token)
        table->floor = m->token;
    if (m->token < table->floor)
        m->token = table->floor;
}

/* Whether the command repeats the one that set the current table. */
static bool is_repeated(const struct fl_machine *m, struct fl_placement *table)
{
    struct fl_buf text = FL_BUF_INIT;
    bool is_same;

    if (m->placed.table == NULL || m->placed.table->version != table->version)
        return false;
    if (table->floor < m->placed.table->floor)
        table->floor = m->placed.table->floor;
    fl_placement_write(table, &text);
    is_same = fl_str_equal((struct fl_str){(const char *)text.data, text.len},
                           fl_machine_placement_text(m));
    fl_buf_deinit(&text);
    return is_same;
}

enum fl_answer fl_machine__set_placement(struct fl_machine *m, const struct fl_command *command)
{
    struct fl_placement *table;
    enum fl_answer answer;
    bool displaces;
    char why[256];

    if (command->placement.len == 0) {
        if (command->serial > m->placed.version_min)
            fl_machine__place(m, m->placed.table, m->placed.instance, command->serial);
        return FL_ANS_OK;
    }
    FL_REQUIRE(fl_placement_parse(command->placement, &table, why) == FL_OK); /* checked before */
    if (is_repeated(m, table)) {
        /* A restored cluster has a new ID, and no names until the table has it. */
        fl_machine__place(m, m->placed.table, command->instance, m->placed.version_min);
        free(table);
        return m->placed.self >= 0 ? FL_ANS_OK : FL_ANS_OTHER_PLACEMENT;
    }
    answer = check_new_table(m, table, command->instance);
    if (answer != FL_ANS_OK) {
        free(table);
        return answer;
    }
    displaces = is_replacement(m, table);
    raise_floor(m, table, command->instance);
    fl_machine__place(m, table, command->instance, m->placed.version_min);
    fl_sets_end_split(m);
    if (displaces)
        end_displaced_sessions(m);
    return FL_ANS_OK;
}
