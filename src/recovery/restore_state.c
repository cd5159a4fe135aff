#include "recovery/restore_state.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "base/error.h"
#include "core/command.h"
#include "identity/token_line.h"
#include "placement/placement.h"
#include "raft/engine.h"
#include "raft/formation.h"
#include "raft/stored_state.h"

#define WHY_BYTES 512
/* Restores of releases up to 4a3fb76 added FL_TOKEN_RESTORE_JUMP, and this for each second of the
 * backup's age. They read only format level 1. */
#define EARLIER_JUMP_PER_SECOND (UINT64_C(1) << 20)
/* A backup from further in the future shows that a clock is wrong. */
#define CLOCK_SKEW_MS 60000
/* More elections than can have happened since the backup: one every 30 seconds for a year. */
#define TERM_JUMP (UINT64_C(1) << 20)

bool fl_restore_is_copy(const struct fl_restore *restore, const struct fl_restore_source *source)
{
    uint8_t id[sizeof source->cluster_id];

    fl_handshake_cluster_id(restore->cluster, id);
    return memcmp(id, source->cluster_id, sizeof id) != 0;
}

int fl_restore_floor(const struct fl_restore *restore, const struct fl_machine *machine,
                     uint64_t made_at_ms, uint64_t *ret_floor, char *why)
{
    uint64_t age_ms = restore->now_ms > made_at_ms ? restore->now_ms - made_at_ms : 0;
    uint64_t known = fl_machine_token(machine);

    if (fl_machine_level(machine) == 1)
        known += FL_TOKEN_RESTORE_JUMP + age_ms / 1000 * EARLIER_JUMP_PER_SECOND;
    else if (made_at_ms > restore->now_ms + CLOCK_SKEW_MS && known < fl_token_line(made_at_ms))
        known = fl_token_line(made_at_ms);
    return fl_token_floor(restore->now_ms, known, restore->token_floor, ret_floor, why, WHY_BYTES);
}

static bool had_address(const struct fl_restore_source *source, const char *address)
{
    char listed[FL_HANDSHAKE_ADDRESS_MAX + 1];
    uint64_t id;

    for (const char *at = source->members; fl_handshake_next_member(&at, &id, listed);)
        if (strcmp(listed, address) == 0)
            return true;
    return false;
}

/* Another name may also be a forgotten --cluster, or mean the backup of the wrong cluster. */
static bool may_be_mistaken(const struct fl_restore *restore,
                            const struct fl_restore_source *source)
{
    const struct fl_placement *table = fl_machine_placement(source->machine);

    return (table != NULL && fl_placement_find_name(table, fl_str_from(restore->cluster)) >= 0) ||
           had_address(source, restore->address) || restore->has_default_name;
}

static void record_lease_max(const struct fl_restore *restore, struct fl_restore_source *source);

int fl_restore_prepare(const struct fl_restore *restore, struct fl_restore_source *source,
                       char *why)
{
    bool is_copy = fl_restore_is_copy(restore, source);
    uint64_t floor;
    int r = fl_restore_floor(restore, source->machine, source->made_at_ms, &floor, why);

    if (r < 0)
        return r;
    if (is_copy && fl_machine_placement(source->machine) != NULL &&
        may_be_mistaken(restore, source)) {
        snprintf(
            why, WHY_BYTES,
            "this backup is not from a cluster named \"%.100s\". To restore it, pass its original "
            "name as --cluster. To make a test copy, choose an unused name and address, or clients "
            "could mistake the copy for a real cluster; nothing was changed",
            restore->cluster);
        return FL_E_INVALID;
    }
    if (is_copy)
        fl_machine_detach(source->machine);
    else
        fl_machine_add_predecessor(source->machine, source->instance);
    record_lease_max(restore, source);
    source->term = fl_restore_term(source->term);
    fl_restore_state(source->machine, source->index + FL_RESTORE_INDEX_JUMP, source->term, floor);
    return FL_OK;
}

/* A test copy takes over no locks. With a table, nothing is granted before `placement replace`,
 * which waits, but cannot know what damaged records have granted. */
static bool must_outwait_holders(const struct fl_restore *restore,
                                 const struct fl_restore_source *source)
{
    if (fl_restore_is_copy(restore, source) && !may_be_mistaken(restore, source))
        return false;
    return fl_machine_placement(source->machine) == NULL || source->is_salvaged;
}

/* The longest lease that the old cluster may have granted. The restore's own setting can only raise
 * the limit on record, because the old cluster may never have used that setting. */
static uint32_t old_lease_max_ms(const struct fl_restore *restore,
                                 const struct fl_restore_source *source)
{
    uint32_t recorded_ms = fl_machine_lease_max_ms(source->machine);

    /* The damaged records may have raised the limit. */
    if (source->is_salvaged && restore->lease_max_ms == 0)
        return FL_TERMS_LEASE_MS_MAX;
    return restore->lease_max_ms > recorded_ms ? restore->lease_max_ms : recorded_ms;
}

int fl_restore_wait_ms(const struct fl_restore *restore, const struct fl_restore_source *source,
                       char *text)
{
    struct fl_old_locks known = {.longest_ms = fl_machine_longest_ttl_ms(source->machine),
                                 .session_ms = fl_machine_longest_session_ms(source->machine)};
    int r;

    if (must_outwait_holders(restore, source))
        known.lease_max_ms = old_lease_max_ms(restore, source);
    else if (!restore->old_ttl.is_given)
        return 0;
    r = fl_old_ttl_wait_ms(restore->old_ttl, known, text, WHY_BYTES);
    if (r < 0 && fl_restore_is_copy(restore, source) && had_address(source, restore->address)) {
        char refusal[WHY_BYTES];

        memcpy(refusal, text, sizeof refusal);
        snprintf(text, WHY_BYTES, "a test copy needs an unused address. Otherwise, %.440s",
                 refusal);
    }
    return r;
}

uint64_t fl_restore_term(uint64_t term)
{
    return term + TERM_JUMP;
}

/* --- State --- */

struct session_ids {
    struct fl_session_id *ids; /* owned */
    size_t n, capacity;
};

static void collect(void *ctx, const struct fl_session_info *info)
{
    struct session_ids *sessions = ctx;

    if (sessions->n == sessions->capacity) {
        sessions->capacity =
            fl_grow_capacity(sessions->capacity, sessions->n + 1, sizeof *sessions->ids);
        sessions->ids = fl_xrealloc(sessions->ids, sessions->capacity * sizeof *sessions->ids);
    }
    sessions->ids[sessions->n++] = info->id;
}

static void ignore_effect(void *ctx, const struct fl_effect *effect)
{
    (void)ctx;
    (void)effect;
}

/* Creates the first entries of the restored cluster, which has no log yet. */
struct entries {
    struct fl_machine *machine; /* borrowed */
    uint64_t index, term;       /* of the last entry */
};

static void apply(struct entries *entries, const struct fl_buf *batch)
{
    FL_REQUIRE(fl_machine_apply(entries->machine, ++entries->index, entries->term, batch->data,
                                batch->len, ignore_effect, NULL) == FL_OK);
}

static void apply_at_level(struct entries *entries, uint16_t level,
                           const struct fl_command *command)
{
    struct fl_buf batch = FL_BUF_INIT;

    fl_batch_begin(&batch, level, fl_machine_now_ms(entries->machine));
    fl_batch_add(&batch, command);
    apply(entries, &batch);
    fl_buf_deinit(&batch);
}

static void apply_one(struct entries *entries, const struct fl_command *command)
{
    apply_at_level(entries, fl_machine_level(entries->machine), command);
}

void fl_restore_amend(struct fl_restore_source *source, uint16_t level,
                      const struct fl_command *command)
{
    apply_at_level(&(struct entries){source->machine, source->index++, source->term}, level,
                   command);
}

/* With a table, `placement replace` waits for the old leases, and learns their limit from the
 * restored cluster. So the state must have a limit that the operator has raised for the restore. */
static void record_lease_max(const struct fl_restore *restore, struct fl_restore_source *source)
{
    if (fl_machine_placement(source->machine) != NULL &&
        restore->lease_max_ms > fl_machine_lease_max_ms(source->machine))
        fl_restore_amend(source, fl_machine_level(source->machine),
                         &(struct fl_command){.type = FL_CMD_SET_LEASE_MAX,
                                              .terms.lease_ms = restore->lease_max_ms});
}

/* Other clusters may grant some of its names by now. So it grants none until `fencelock placement
 * replace` enters its new ID into the table; this one is in no table. */
#define RESTORED_INSTANCE UINT64_MAX

static void leave_placement(struct entries *entries)
{
    struct fl_command command = {.type = FL_CMD_SET_PLACEMENT,
                                 .instance = RESTORED_INSTANCE,
                                 .placement = fl_machine_placement_text(entries->machine)};

    if (command.placement.len != 0)
        apply_one(entries, &command);
}

static void collect_waiting_lease(void *ctx, const struct fl_session_info *info)
{
    if (info->is_lease && info->waits != 0)
        collect(ctx, info);
}

/* As if each session had been silent for its TTL, so lock-delays apply. Waiting leases end too,
 * because their calls are gone. All end before any lock is freed: a waiter that was granted the
 * lock would leave its minimum hold and lock-delay behind. */
static void expire_sessions(struct entries *entries)
{
    struct fl_machine *machine = entries->machine;
    struct session_ids sessions = {0};
    struct fl_buf batch = FL_BUF_INIT;

    fl_machine_each_session(machine, collect, &sessions);
    (void)fl_machine_page_sessions(machine, UINT32_MAX, &(uint32_t){0}, collect_waiting_lease,
                                   &sessions);
    for (size_t i = 0; i < sessions.n; i++)
        fl_machine_mark_expired(machine, sessions.ids[i]);
    fl_batch_begin(&batch, fl_machine_level(machine), fl_machine_now_ms(machine));
    while (fl_machine_has_backlog(machine))
        apply(entries, &batch);
    fl_buf_deinit(&batch);
    free(sessions.ids);
}

void fl_restore_state(struct fl_machine *machine, uint64_t index, uint64_t term, uint64_t floor)
{
    struct entries entries = {machine, index, term};

    expire_sessions(&entries);
    apply_one(&entries, &(struct fl_command){.type = FL_CMD_RAISE_TOKEN, .token = floor});
    leave_placement(&entries);
}

/* --- Store --- */

/* Describes a cluster with one node. */
static struct fl_snapshot *describe_snapshot(const struct fl_member_info *self,
                                             const struct fl_machine *machine, uint64_t term)
{
    struct fl_entry *configuration = fl_engine_bootstrap_entry(self, 1);
    uint64_t index = fl_machine_index(machine);
    struct fl_snapshot *meta =
        fl_snapshot_new(index, term, index, configuration->data, configuration->len);

    fl_entry_unref(configuration);
    return meta;
}

int fl_restore_write(const struct fl_store_config *config, const char *address,
                     const struct fl_machine *machine, uint64_t term, char *why)
{
    struct fl_store_recovered recovered;
    struct fl_store_fault fault = {{0}};
    struct fl_member_info self;
    struct fl_snapshot *meta;
    struct fl_store *store;
    char path[FL_STORE_PATH_MAX];
    int r = fl_store_open(config, &recovered, &store, &fault);

    if (r < 0) {
        snprintf(why, WHY_BYTES, "%s", fault.text);
        return r;
    }
    fl_store_recovered_deinit(&recovered);
    self = (struct fl_member_info){fl_store_server(store), address, FL_MEMBER_VOTER};
    fl_store_set_instance(store, fl_formation_instance(&self, 1));
    meta = describe_snapshot(&self, machine, term);
    fl_store_set_vote(store, term, 0);
    r = fl_stored_state_write(store, machine, meta, path);
    if (r == 0)
        r = fl_snapshot_file_commit(store, path, meta);
    if (r == 0)
        fl_store_reset(store, meta->index + 1);
    else
        snprintf(why, WHY_BYTES, "cannot write %.400s: %s", config->directory, fl_error_text(r));
    fl_snapshot_unref(meta);
    fl_store_close(store);
    return r;
}
