/* Handles each response of a Redis server for the hold that it answers. */
#include <string.h>

#include "base/assert.h"
#include "base/lease.h"
#include "fast/tier_internal.h"

/* A grant is accepted only if at least the TTL divided by this number is left of its lease when it
 * arrives. */
#define LEAST_LEASE_PART 10
/* The range of the delay before a retry, after a temporary error of a server. */
#define RETRY_MS_MIN   50
#define RETRY_MS_MAX   200
#define GUARD_RETRY_MS 1000

static const struct fl_fast_why success = {.text = ""};

static uint64_t lease_end_ms(const struct fl_fast_hold *hold)
{
    FL_ASSERT(hold->last_command == FL_FAST_ACQUIRE || hold->last_command == FL_FAST_RENEW);
    return hold->sent_ms + fl_lease_validity_ms(hold->ttl_ms);
}

static void granted(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t token,
                    uint64_t now_ms)
{
    uint64_t until_ms = lease_end_ms(hold);
    uint32_t least_ms = hold->ttl_ms / LEAST_LEASE_PART;

    if (until_ms < now_ms + least_ms) {
        tier->counts.late_grants++;
        hold->is_unsure = true; /* the key may exist, and must be released if the retry fails */
        fl_tier__schedule_command(tier, hold, now_ms);
        return;
    }
    fl_tier__leave_queue(tier, hold);
    hold->state = FL_FAST_HELD;
    hold->is_unsure = false;
    hold->token = token;
    hold->until_ms = until_ms;
    tier->counts.grants++;
    fl_tier__schedule_renewal(tier, hold);
    hold->handler->on_acquired(hold, &success);
}

static void refused(struct fl_tier *tier, struct fl_fast_hold *hold,
                    const struct fl_fast_reply *reply, uint64_t now_ms)
{
    const struct fl_fast_why why = {.code = hold->wait_ms == 0 ? FL_E_HELD : FL_E_TIMEOUT,
                                    .text = "another client holds the lock",
                                    .holder = &reply->holder,
                                    .waiters = takes_lock(hold) ? NULL : &reply->waiters};

    bool is_queued = hold->waits_in != NULL;

    hold->is_unsure = false;
    if (hold->is_last) {
        fl_tier__refuse(tier, hold, &why, now_ms);
    } else if (fl_tier__stay_in_queue(tier, hold, reply, now_ms) < 0) {
        fl_tier__refuse_as(tier, hold, FL_E_NOMEM, fl_error_text(FL_E_NOMEM), now_ms);
    } else {
        if (hold->is_woken)
            hold->retry_ms = now_ms;
        fl_tier__plan(tier, hold);
        /* This comes last, because the callback may abandon the hold. */
        if (!is_queued && hold->handler->on_queued != NULL)
            hold->handler->on_queued(hold);
    }
}

static void end_release(struct fl_tier *tier, struct fl_fast_hold *hold,
                        const struct fl_fast_why *why)
{
    fl_tier__detach(tier, hold);
    if (!hold->is_quiet)
        hold->handler->on_released(hold, why);
    hold->handler->on_done(hold);
}

/* Reports that our key is gone, or belongs to another owner (X2). */
static void report_loss(struct fl_tier *tier, struct fl_fast_hold *hold,
                        const struct fl_fast_reply *reply, uint64_t now_ms)
{
    bool is_taken = reply->type == FL_FAST_REPLY_OTHERS;
    const struct fl_fast_why lost = {.code = FL_E_LOST,
                                     .text = "the lock had already been lost",
                                     .loss = is_taken ? FL_FAST_LOST_TAKEN : FL_FAST_LOST_GONE};

    if (now_ms < hold->until_ms)
        ++*(is_taken ? &tier->counts.overlaps : &tier->counts.vanished);
    if (hold->state == FL_FAST_RELEASING) {
        end_release(tier, hold, &lost);
        return;
    }
    fl_tier__detach(tier, hold);
    hold->handler->on_lost(hold, lost.loss);
    hold->handler->on_done(hold);
}

static void renewed(struct fl_tier *tier, struct fl_fast_hold *hold,
                    const struct fl_fast_reply *reply, uint64_t now_ms)
{
    uint64_t until_ms = hold->until_ms;

    if (reply->type != FL_FAST_REPLY_OURS) {
        report_loss(tier, hold, reply, now_ms);
        return;
    }
    /* A renewal that arrives after the lease has ended does not revive the lock. The tick after
     * this response reports the loss. */
    if (now_ms >= until_ms)
        return;
    hold->until_ms = lease_end_ms(hold);
    if (hold->handler->now_ms != NULL && hold->handler->now_ms() >= until_ms)
        hold->until_ms = until_ms; /* this thread has stalled since `now_ms` */
    else
        fl_tier__schedule_renewal(tier, hold);
}

/* Continues after the command that leaves the server's queue. It is called even if that command has
 * failed, because the place then expires by itself. */
static void left_queue(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t now_ms)
{
    hold->ticket = 0;
    if (hold->is_unsure)
        fl_tier__schedule_command(tier, hold, now_ms);
    else
        fl_tier__finish(tier, hold);
}

static void released(struct fl_tier *tier, struct fl_fast_hold *hold,
                     const struct fl_fast_reply *reply, uint64_t now_ms)
{
    if (hold->last_command != FL_FAST_RELEASE) {
        /* This response is for an earlier command, which was in progress when the release
         * started. */
        if (!takes_lock(hold) || (hold->last_command == FL_FAST_ACQUIRE &&
                                  reply->type != FL_FAST_REPLY_OURS && hold->ticket == 0))
            fl_tier__finish(tier, hold);
        else
            fl_tier__schedule_command(tier, hold, now_ms);
        return;
    }
    if (reply->type == FL_FAST_REPLY_OURS) {
        tier->counts.releases++;
        fl_tier__wake_queue(tier, fl_str_from(hold->name), FL_STR(""), now_ms);
    }
    /* If `is_unsure` is set, assume that an earlier release succeeded, and that its response was
     * lost. */
    if (reply->type == FL_FAST_REPLY_OURS || hold->is_unsure)
        end_release(tier, hold, &success);
    else
        report_loss(tier, hold, reply, now_ms);
}

static bool has_time_for_errors(const struct fl_fast_hold *hold, uint64_t now_ms)
{
    return hold->errors_ms == 0 || now_ms < hold->wait_until_ms + hold->errors_ms;
}

/* A release that Redis rejects permanently must report that error before the key expires. A later
 * attempt would find no key, and report the loss of a lock that was held for as long as it was
 * used. This is not for temporary errors: a server that is loading may really have lost the key. */
static void end_release_with_lease(struct fl_fast_hold *hold, uint64_t now_ms)
{
    uint64_t expiry_ms = hold->until_ms + hold->outlast_ms;

    if (hold->state == FL_FAST_RELEASING && !hold->is_quiet && now_ms < hold->until_ms &&
        expiry_ms < hold->give_up_ms)
        hold->give_up_ms = expiry_ms;
}

/* lua/try.lua appends the name of the command that failed, and lua/release.lua deletes only our own
 * key. */
static bool is_failed_delete(const char *error)
{
    return strstr(error, " (DEL)") != NULL;
}

static void failed(struct fl_tier *tier, struct fl_fast_hold *hold, const char *error,
                   uint64_t now_ms)
{
    enum fl_fast_cause cause = fl_fast_cause_of_reply(error);
    struct fl_fast_fault fault = fl_fast_fault_of(cause);

    if (fault.action == FL_FAST_SEND_TEXT) {
        hold->needs_text = true;
        fl_tier__schedule_command(tier, hold, now_ms);
        return;
    }
    fl_tier__note_cause(state_of(tier, hold), cause, error);
    hold->cause = cause;
    hold->was_ours |= hold->last_command == FL_FAST_RELEASE && is_failed_delete(error);
    if (hold->state == FL_FAST_HELD && hold->last_command == FL_FAST_RENEW &&
        fault.action == FL_FAST_REFUSE && hold->handler->on_renewal_refused != NULL)
        hold->handler->on_renewal_refused(hold, state_of(tier, hold)->why);
    if (fault.action == FL_FAST_RECONNECT) {
        fl_tier__reconnect(tier, hold->shard, fault.remedy, now_ms);
        fl_tier__schedule_command(tier, hold, now_ms);
    } else if (hold->state == FL_FAST_GUARDING) {
        fl_tier__schedule_command(tier, hold, now_ms + GUARD_RETRY_MS);
    } else if (hold->last_command == FL_FAST_LEAVE) {
        left_queue(tier, hold, now_ms);
    } else if ((fault.action == FL_FAST_TRY_LATER && has_time_for_errors(hold, now_ms)) ||
               hold->state != FL_FAST_WAITING) {
        /* Renewals and releases are retried until the lease has expired. */
        if (fault.action == FL_FAST_REFUSE)
            end_release_with_lease(hold, now_ms);
        fl_tier__schedule_command(
            tier, hold, now_ms + fl_random_between(&tier->random, RETRY_MS_MIN, RETRY_MS_MAX));
    } else {
        fl_tier__refuse_for_fault(tier, hold, now_ms);
    }
}

static void scanned(struct fl_tier *tier, struct fl_fast_hold *hold, struct fl_fast_page page)
{
    hold->scan.cursor = page.cursor;
    if (page.cursor == 0)
        hold->scan.bucket = fl_fast_shards_next(tier->shards, hold->bucket);
    page.is_last = hold->scan.bucket == tier->shards->n_buckets;
    fl_tier__detach(tier, hold);
    hold->handler->on_scanned(hold, &page);
    hold->handler->on_done(hold);
}

static void answered(struct fl_tier *tier, struct fl_fast_hold *hold,
                     const struct fl_fast_reply *reply, uint64_t now_ms)
{
    FL_ASSERT(hold->state == FL_FAST_WAITING);
    switch (reply->type) {
    case FL_FAST_REPLY_OURS:
        if (is_errand(hold))
            fl_tier__end_errand(tier, hold, reply->token);
        else
            granted(tier, hold, reply->token, now_ms);
        break;
    case FL_FAST_REPLY_GONE:
        fl_tier__refuse(tier, hold,
                        &(struct fl_fast_why){.code = FL_E_NOT_FOUND,
                                              .text = "the lock is not held",
                                              .waiters = &reply->waiters},
                        now_ms);
        break;
    case FL_FAST_REPLY_STRICT:
        fl_tier__revoke(tier, hold, now_ms);
        break;
    case FL_FAST_REPLY_PAGE:
        scanned(tier, hold, reply->page);
        break;
    default:
        refused(tier, hold, reply, now_ms);
    }
}

#define BIT(reply) (1U << FL_FAST_REPLY_##reply)

/* The types of reply that each command can have. After any other reply, the later replies on the
 * connection cannot be trusted either. */
static const unsigned replies[FL_FAST_COMMANDS] = {
    [FL_FAST_ACQUIRE] = BIT(OURS) | BIT(OTHERS) | BIT(STRICT),
    [FL_FAST_RENEW] = BIT(GONE) | BIT(OURS) | BIT(OTHERS),
    [FL_FAST_RELEASE] = BIT(GONE) | BIT(OURS) | BIT(OTHERS),
    [FL_FAST_LEAVE] = BIT(OURS),
    [FL_FAST_LOOK] = BIT(GONE) | BIT(OTHERS),
    [FL_FAST_GUARD] = BIT(OURS),
    [FL_FAST_LIST] = BIT(OURS) | BIT(PAGE),
    [FL_FAST_SCAN] = BIT(PAGE),
};

/* Whether the command's success shows that the server has free memory. That is so for a granted
 * acquire, and for a guard that stores a prefix or the cluster's tag (lua/guard.lua). */
static bool needed_memory(const struct fl_fast_hold *hold, const struct fl_fast_reply *reply)
{
    if (hold->last_command == FL_FAST_GUARD)
        return hold->name[0] != '\0';
    return hold->last_command == FL_FAST_ACQUIRE && reply->type == FL_FAST_REPLY_OURS;
}

/* Clears the shard's error after a successful command. An out-of-memory error is cleared only by a
 * command that needed memory, because a full server still accepts the others. */
static void note_success(struct fl_tier_shard *shard, bool has_memory)
{
    shard->conns[FL_FAST_CONN_COMMANDS].failures = 0;
    if (has_memory || shard->cause != FL_FAST_CAUSE_MEMORY)
        shard->cause = FL_FAST_CAUSE_NONE;
}

static void succeeded(struct fl_tier *tier, struct fl_fast_hold *hold,
                      const struct fl_fast_reply *reply, uint64_t now_ms)
{
    hold->redirects = 0;
    hold->cause = FL_FAST_CAUSE_NONE;
    hold->ticket = hold->last_command == FL_FAST_ACQUIRE && reply->type == FL_FAST_REPLY_OTHERS
                       ? reply->ticket
                       : 0;
    if (hold->state == FL_FAST_GUARDING)
        fl_tier__guard_stored(tier, hold, now_ms);
    else if (hold->last_command == FL_FAST_LEAVE)
        left_queue(tier, hold, now_ms);
    else if (hold->state == FL_FAST_RELEASING)
        released(tier, hold, reply, now_ms);
    else if (fl_tier__is_strict(tier, hold) && takes_lock(hold)) {
        /* The name became strict while the command was in progress, so we may have a key to
         * release. */
        hold->is_unsure = true;
        fl_tier__revoke(tier, hold, now_ms);
    } else if (hold->state == FL_FAST_HELD)
        renewed(tier, hold, reply, now_ms);
    else
        answered(tier, hold, reply, now_ms);
}

void fl_tier_reply(struct fl_tier *tier, unsigned shard, const struct fl_fast_reply *reply,
                   uint64_t now_ms)
{
    struct fl_list *link = fl_list_first(&tier->states[shard].sent);
    bool is_error = reply->type >= FL_FAST_REPLY_ERROR;
    struct fl_fast_hold *hold;

    if (link == NULL)
        return; /* no command is waiting for a response */
    hold = hold_of(link);
    FL_ASSERT(hold->place == FL_FAST_SENT && hold->shard == shard);
    /* Skip the response to ASKING. If it has failed, the command itself gets MOVED. */
    if (hold->is_asking) {
        hold->is_asking = false;
        return;
    }
    if (!is_error && (replies[hold->last_command] & (1U << reply->type)) == 0) {
        fl_tier__reconnect(tier, shard, "Redis sent a reply that does not match the command",
                           now_ms);
        fl_tier_tick(tier, now_ms);
        return;
    }
    if (!is_error)
        note_success(&tier->states[shard], needed_memory(hold, reply));
    fl_tier__return_to_owner(tier, hold);
    if (hold->state == FL_FAST_GUARDING && tier->is_closing)
        fl_tier__finish(tier, hold);
    else if (!is_error)
        succeeded(tier, hold, reply, now_ms);
    else if (reply->type == FL_FAST_REPLY_ERROR || !fl_tier__redirect(tier, hold, reply, now_ms))
        failed(tier, hold, reply->error, now_ms);
    fl_tier_tick(tier, now_ms);
}

void fl_tier_wake(struct fl_tier *tier, struct fl_str name, struct fl_str waiter, uint64_t now_ms)
{
    fl_tier__wake_queue(tier, name, waiter, now_ms);
    fl_tier_tick(tier, now_ms);
}
