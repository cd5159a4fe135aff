#include "truth.h"

#include <stdlib.h>
#include <string.h>

#include "../../model/trace.h"
#include "base/alloc.h"
#include "base/assert.h"
#include "base/error.h"
#include "base/hash.h"
#include "core/internal.h"
#include "recovery/restore_state.h"
#include "rights.h"
#include "tables.h"

typedef unsigned long long ull;

/* Number of entries between complete checks. */
#define CHECK_EVERY 256
/* Compares all queries of the machine and the model. */
#define LOOK_EVERY 24
/* More often while entries leave work to the next. */
#define LOOK_EVERY_SMALL 3

static void make_room(struct truth *t, uint64_t index)
{
    uint64_t before = t->capacity;

    if (truth_slot(index) < before)
        return;
    t->capacity = fl_grow_capacity(before, truth_slot(index) + 1, sizeof *t->facts);
    t->facts = fl_xrealloc(t->facts, t->capacity * sizeof *t->facts);
    memset(t->facts + before, 0, (t->capacity - before) * sizeof *t->facts);
}

struct truth *truth_new(struct checker *checker, uint32_t work, uint32_t holder_scan_max)
{
    struct truth *t = fl_xcalloc(1, sizeof *t);

    FL_REQUIRE(checker->n_clusters < CHECKER_CLUSTERS_MAX);
    t->number = checker->n_clusters++;
    checker->clusters[t->number] = t;
    t->time = checker->time;
    t->checker = checker;
    t->work = work;
    t->holder_scan_max = holder_scan_max;
    make_room(t, 0);
    t->machine = fl_machine_new((const uint64_t[2]){1, 2});
    t->model = work != 0 ? model_new(work, holder_scan_max)
                         : model_new(FL_MACHINE_WORK_PER_ENTRY, FL_MACHINE_HOLDER_SCAN_MAX);
    if (work != 0)
        fl_machine__set_work(t->machine, work, holder_scan_max);
    t->history = history_new();
    return t;
}

void truth_free(struct truth *t)
{
    fl_machine_free(t->machine);
    model_free(t->model);
    history_free(t->history);
    fl_buf_deinit(&t->theirs);
    fl_buf_deinit(&t->ours);
    linear_deinit(&t->linear);
    free(t->facts);
    free(t);
}

/* --- One entry --- */

/* The end of a session changes names before the effects of their holds. */
static void note_change(struct truth *t, const struct fl_effect *effect)
{
    for (unsigned i = 0; i < CHECKER_NAMES_MAX; i++)
        if (effect->type == FL_EFF_SESSION_END || (unsigned)(effect->name.data[1] - '0') == i)
            t->changed_at[i] = effect->index;
}

/* A request that does not wait is checked by the leader, maybe just before new rules. */
static void check_rights(struct truth *t, const struct fl_effect *grant)
{
    bool has_rules = fl_machine_rules(t->machine) != NULL;

    if (!has_rules && t->checker->has_cluster_rules)
        timeline_fail(t->time, "A1: a new cluster grants before it has its rules");
    if (has_rules && grant->for_ms != 0 && !rights_allow(t->machine, grant))
        timeline_fail(t->time, "A2: a waiter gets %.*s without a rule", FL_STR_ARGS(grant->name));
}

static void hear_machine(void *ctx, const struct fl_effect *effect)
{
    struct truth *t = ctx;

    t->effects = trace_hash_effect(t->effects, effect);
    timeline_mix(t->time, t->effects);
    history_add(t->history, effect);
    checker_effect(t->checker, t, effect);
    if (effect->type == FL_EFF_GRANT)
        check_rights(t, effect);
    if (effect->type == FL_EFF_GRANT || effect->type == FL_EFF_HOLD_END ||
        effect->type == FL_EFF_SESSION_END)
        note_change(t, effect);
    if (effect->type != FL_EFF_SESSION_OPEN)
        return;
    FL_REQUIRE(t->n_sessions_opened < TRUTH_SESSIONS_MAX);
    t->sessions_opened[t->n_sessions_opened++] = effect->session.low;
}

static void hear_model(void *ctx, const struct fl_effect *effect)
{
    struct truth *t = ctx;

    t->model_effects = trace_hash_effect(t->model_effects, effect);
}

static void compare_states(struct truth *t, uint64_t index)
{
    fl_buf_clear(&t->theirs);
    fl_buf_clear(&t->ours);
    trace_machine(&t->theirs, t->machine);
    model_describe(t->model, &t->ours);
    if (t->theirs.len != t->ours.len || memcmp(t->theirs.data, t->ours.data, t->ours.len) != 0)
        timeline_fail(t->time, "L9, L15: the states of machine and model differ after entry %llu",
                      (ull)index);
}

static void compare(struct truth *t, uint64_t index)
{
    const char *fault = history_fault(t->history);
    char why[128];

    if (fault != NULL)
        timeline_fail(t->time, "rule: %s", fault);
    if (t->model != NULL && t->effects != t->model_effects)
        timeline_fail(t->time, "L13: the effects of entry %llu differ between machine and model",
                      (ull)index);
    if (t->model != NULL && index % (t->work != 0 ? LOOK_EVERY_SMALL : LOOK_EVERY) == 0)
        compare_states(t, index);
    if (index % CHECK_EVERY == 0 && fl_machine_check(t->machine, why, sizeof why) != FL_OK)
        timeline_fail(t->time, "invariant: %s", why);
}

static void note_commands(struct truth *t, const struct fl_batch *batch)
{
    for (struct fl_command *c = batch->commands; c != batch->commands + batch->n; c++) {
        uint32_t ms = c->type == FL_CMD_OPEN_SESSION ? c->ttl_ms : c->terms.lease_ms;

        if (ms > t->longest_ms && c->type != FL_CMD_SET_LEASE_MAX)
            t->longest_ms = ms;
        if (c->type == FL_CMD_SET_RULES || c->type == FL_CMD_SET_ACCESS)
            c->rules = rights_keep(c->rules);
        if (c->type == FL_CMD_SET_PLACEMENT) {
            model_free(t->model);
            t->model = NULL;
        }
    }
}

static void follow(struct truth *t, uint64_t index, const struct fl_entry *entry)
{
    struct fl_batch batch;

    if (fl_batch_decode(entry->data, entry->len, &batch) != FL_OK) {
        timeline_fail(t->time, "entry %llu is not a batch", (ull)index);
        return;
    }
    history_begin_entry(t->history, &batch);
    t->n_sessions_opened = 0;
    fl_machine_apply(t->machine, index, entry->term, entry->data, entry->len, hear_machine, t);
    note_commands(t, &batch);
    if (t->model != NULL)
        model_apply(t->model, index, entry->term, &batch, hear_model, t);
    fl_batch_deinit(&batch);
    if (fl_machine_now_ms(t->machine) < t->log_ms)
        timeline_fail(t->time, "L14: log time goes back");
    t->log_ms = fl_machine_now_ms(t->machine);
    for (unsigned i = 0; i < t->n_sessions_opened; i++) {
        struct fl_session_info info;

        /* The client gets the TTL in the reply, the checker here. */
        if (fl_machine_session(t->machine, (struct fl_session_id){1, t->sessions_opened[i]}, &info))
            checker_session(t->checker, (uint32_t)t->sessions_opened[i], info.ttl_ms);
    }
    compare(t, index);
    tables_check(t);
}

struct truth_log truth_extend(struct truth_log log, uint64_t index, const struct fl_entry *entry)
{
    uint64_t content = fl_crc32c(0, entry->data, entry->len) | (uint64_t)entry->type << 32;

    log.chain = fl_hash_mix64(fl_hash_mix64(log.chain + content) + entry->term);
    log.term = entry->term;
    if (entry->type == FL_ENTRY_CHANGE)
        log.change = index;
    return log;
}

void truth_applies(struct truth *t, unsigned node, uint64_t index, const struct fl_entry *entry,
                   struct truth_log log, uint64_t commit_term)
{
    if (index <= t->committed) {
        if (truth_fact(t, index)->log.chain != log.chain)
            timeline_fail(t->time, "R2: the log of node %u differs up to entry %llu", node,
                          (ull)index);
        return;
    }
    if (index != t->committed + 1) {
        timeline_fail(t->time, "node %u applies entry %llu after %llu", node, (ull)index,
                      (ull)t->committed);
        return;
    }
    make_room(t, index);
    t->committed = index;
    if (entry->type == FL_ENTRY_COMMAND)
        follow(t, index, entry);
    *truth_fact(t, index) = (struct fact){
        .log = log, .commit_term = commit_term, .effects = t->effects, .at_us = t->time->now_us};
    if (t->committed_entry != NULL)
        t->committed_entry(t, index, entry->term);
}

void truth_applied(struct truth *t, unsigned node, uint64_t index, uint64_t effects)
{
    if (index <= t->committed && truth_fact(t, index)->effects != effects)
        timeline_fail(t->time, "R2: the effects of node %u differ up to entry %llu", node,
                      (ull)index);
}

/* --- Backups --- */

static int save_piece(void *ctx, const void *data, size_t len)
{
    fl_buf_put(ctx, data, len);
    return FL_OK;
}

static long read_state(void *reader, void *data, size_t size)
{
    size_t left = fl_reader_left(reader), n = size < left ? size : left;

    if (n > 0)
        memcpy(data, fl_reader_bytes(reader, n), n);
    return (long)n;
}

void truth_back_up_state(struct truth *t, const struct fl_machine *machine, uint64_t index,
                         uint64_t term, struct truth_backup *ret_backup)
{
    *ret_backup = (struct truth_backup){.origin = t,
                                        .state = FL_BUF_INIT,
                                        .index = index,
                                        .term = term,
                                        .made_us = t->time->now_us,
                                        .longest_ms = fl_machine_longest_ttl_ms(machine),
                                        .has_table = fl_machine_placement(machine) != NULL};
    FL_REQUIRE(fl_machine_save(machine, save_piece, &ret_backup->state) == FL_OK);
}

void truth_back_up(struct truth *t, struct truth_backup *ret_backup)
{
    truth_back_up_state(t, t->machine, t->committed, t->last_term, ret_backup);
    ret_backup->model = t->model != NULL ? model_copy(t->model) : NULL;
}

void truth_backup_copy(const struct truth_backup *backup, struct truth_backup *ret_copy)
{
    *ret_copy = *backup;
    ret_copy->state = FL_BUF_INIT;
    fl_buf_put(&ret_copy->state, backup->state.data, backup->state.len);
    ret_copy->model = backup->model != NULL ? model_copy(backup->model) : NULL;
}

struct fl_machine *truth_backup_load(const struct truth_backup *backup)
{
    struct fl_reader state = fl_reader_from(backup->state.data, backup->state.len);
    struct fl_machine *machine;

    FL_REQUIRE(fl_machine_load((const uint64_t[2]){1, 2}, read_state, &state, &machine) == FL_OK);
    if (backup->origin->work != 0)
        fl_machine__set_work(machine, backup->origin->work, backup->origin->holder_scan_max);
    return machine;
}

void truth_backup_as_of_0_2_0(struct truth_backup *backup)
{
    struct fl_machine *machine = truth_backup_load(backup);

    machine->longest_session_ms = 0;
    fl_buf_clear(&backup->state);
    FL_REQUIRE(fl_machine_save(machine, save_piece, &backup->state) == FL_OK);
    fl_machine_free(machine);
}

void truth_backup_deinit(struct truth_backup *backup)
{
    fl_buf_deinit(&backup->state);
    model_free(backup->model);
}

/* Applies a restore to the model. */
struct model_restore {
    struct truth *truth;
    uint64_t index, term, now_ms;
    struct fl_command commands[1];
    size_t n;
};

static void expire(void *ctx, const struct fl_session_info *info)
{
    struct model_restore *restore = ctx;

    model_mark_expired(restore->truth->model, info->id);
}

static void apply_to_model(struct model_restore *restore)
{
    struct truth *t = restore->truth;
    struct fl_batch batch = {.level = fl_machine_level(t->machine),
                             .now_ms = restore->now_ms,
                             .commands = restore->commands,
                             .n = restore->n};

    model_apply(t->model, ++restore->index, restore->term, &batch, hear_model, t);
    restore->n = 0;
}

static void expire_waiting_lease(void *ctx, const struct fl_session_info *info)
{
    if (info->is_lease && info->waits != 0)
        expire(ctx, info);
}

static void restore_model(struct truth *t, const struct truth_backup *backup)
{
    struct model_restore *restore = fl_xcalloc(1, sizeof *restore);
    struct fl_machine *before = truth_backup_load(backup);
    uint64_t index = backup->index + FL_RESTORE_INDEX_JUMP;

    restore->truth = t;
    t->model = model_copy(backup->model);
    restore->index = index;
    restore->term = fl_restore_term(backup->term);
    restore->now_ms = fl_machine_now_ms(before);
    fl_machine_each_session(before, expire, restore);
    fl_machine_page_sessions(before, UINT32_MAX, &(uint32_t){0}, expire_waiting_lease, restore);
    while (restore->index < index + 512) /* its names are released over several entries */
        apply_to_model(restore);
    restore->commands[0] =
        (struct fl_command){.type = FL_CMD_RAISE_TOKEN, .token = fl_machine_token(t->machine)};
    restore->n = 1;
    apply_to_model(restore);
    fl_machine_free(before);
    free(restore);
    t->model_effects = t->effects;
    compare_states(t, t->committed);
}

static void inherit_hold(void *history, const struct fl_request_info *hold)
{
    history_inherit(history, &(struct fl_effect){.session = hold->session,
                                                 .request_id = hold->request_id,
                                                 .name = hold->name,
                                                 .mode = hold->mode,
                                                 .limit = hold->limit,
                                                 .take = hold->take,
                                                 .token = hold->token});
}

static void inherit_lease(void *ctx, const struct fl_session_info *lease)
{
    struct truth *t = ctx;

    fl_machine_each_hold(t->machine, lease->id, FL_LEASE_REQUEST_ID, inherit_hold, t->history);
    checker_inherited(t->checker, (uint32_t)lease->id.low);
}

void truth_restored(struct truth *t, const struct truth_backup *backup, struct fl_machine *machine)
{
    fl_machine_free(t->machine);
    t->machine = machine;
    t->committed = fl_machine_index(machine);
    t->is_restored = true;
    t->longest_ms = backup->origin->longest_ms;
    /* Not checked: the table in a node's directory may never have been committed. */
    t->table_version = backup->has_table ? fl_machine_placement(machine)->version : 0;
    make_room(t, t->committed);
    model_free(t->model);
    t->model = NULL;
    if (backup->model != NULL)
        restore_model(t, backup);
    fl_machine_page_sessions(machine, UINT32_MAX, &(uint32_t){0}, inherit_lease, t);
}

/* --- Leaders --- */

void truth_leads(struct truth *t, unsigned node, uint64_t term, const struct truth_log *log,
                 uint64_t last, uint64_t applied)
{
    struct truth_leader *leader = &t->leaders[term % TRUTH_TERMS_MAX];
    uint64_t i = t->committed;

    if (leader->node != 0 && leader->node != node)
        timeline_fail(t->time, "R1: nodes %u and %u are both leader of term %llu", leader->node,
                      node, (ull)term);
    if (leader->node == 0)
        *leader = (struct truth_leader){node, t->time->now_us};
    if (term > t->last_term)
        t->last_term = term;
    while (i > 0 && truth_fact(t, i)->commit_term >= term)
        i--;
    if (i > applied && (i > last || log[truth_slot(i)].chain != truth_fact(t, i)->log.chain))
        timeline_fail(t->time,
                      "R5: node %u is leader of term %llu without the committed entry %llu", node,
                      (ull)term, (ull)i);
}

unsigned truth_leader(const struct truth *t)
{
    return t->leaders[t->last_term % TRUTH_TERMS_MAX].node;
}

uint64_t truth_holder_hash(fl_token token, struct fl_str value)
{
    return fl_hash_mix64(token + fl_crc32c(0, value.data, value.len));
}

static void add_holder(void *ctx, const struct fl_request_info *info)
{
    *(fl_token *)ctx += truth_holder_hash(info->token, info->value);
}

bool truth_holders(const struct truth *t, unsigned name, uint64_t index, fl_token *ret_sum)
{
    char text[] = {'n', (char)('0' + name)};

    *ret_sum = 0;
    if (t->changed_at[name] > index || index > t->committed)
        return false;
    fl_machine_page_claims(t->machine, (struct fl_str){text, 2}, FL_HOLDERS, UINT32_MAX, NULL,
                           add_holder, ret_sum);
    return true;
}

bool truth_was_deposed(const struct truth *t, uint64_t term, uint64_t at_us)
{
    for (uint64_t later = t->last_term; later > term; later--) {
        if (t->leaders[later % TRUTH_TERMS_MAX].node != 0 &&
            t->leaders[later % TRUTH_TERMS_MAX].at_us < at_us)
            return true;
    }
    return false;
}
