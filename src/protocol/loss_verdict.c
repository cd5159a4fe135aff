#include "protocol/loss_verdict.h"

/* Whether `a` is the better witness of the outage, which normally means that it saw a shorter one.
 * A node that has just started is a worse witness, because it does not know how long it was
 * down. */
static bool has_seen_more(const struct fl_loss_line *a, const struct fl_loss_line *b)
{
    if (a->is_after_restart != b->is_after_restart)
        return b->is_after_restart;
    return a->outage_ms != b->outage_ms ? a->outage_ms < b->outage_ms : a->stall_ms < b->stall_ms;
}

/* Whether `a` has the more accurate time of the loss. The leader's time is best, because a follower
 * may apply an entry much later. */
static bool has_better_time(const struct fl_loss_line *a, const struct fl_loss_line *b)
{
    if (a->is_from_leader != b->is_from_leader)
        return a->is_from_leader;
    return a->at_unix_ms < b->at_unix_ms;
}

/* Whether `a` has the better cause. What a client or an operator has stated beats what a node has
 * inferred, but some nodes may have missed that statement. */
static bool has_better_cause(const struct fl_loss_line *a, const struct fl_loss_line *b)
{
    return a->cause != b->cause ? a->cause > b->cause : a->by.len > b->by.len;
}

struct fl_loss_verdict fl_loss_verdict_of(const struct fl_loss_line *const *records, size_t n)
{
    const struct fl_loss_line *cause = records[0], *outage = records[0], *time = records[0];
    struct fl_loss_verdict verdict;
    uint64_t witnesses = 0, voters = 0;

    for (size_t i = 0; i < n; i++) {
        cause = has_better_cause(records[i], cause) ? records[i] : cause;
        outage = has_seen_more(records[i], outage) ? records[i] : outage;
        time = has_better_time(records[i], time) ? records[i] : time;
        voters = records[i]->voters > voters ? records[i]->voters : voters;
        witnesses += records[i]->voters != 0;
    }
    verdict = (struct fl_loss_verdict){*cause, .has_majority = 2 * witnesses > voters};
    verdict.loss.at_unix_ms = time->at_unix_ms;
    verdict.loss.outage_ms = outage->outage_ms;
    verdict.loss.stall_ms = outage->stall_ms;
    verdict.loss.is_after_restart = outage->is_after_restart;
    if (cause->cause == FL_LOSS_UNKNOWN && verdict.has_majority &&
        outage->outage_ms >= cause->ttl_ms)
        verdict.loss.cause = FL_LOSS_OUTAGE;
    return verdict;
}

const char *fl_loss_cause_text(enum fl_loss_cause cause)
{
    static const char *const texts[FL_LOSS_CAUSES] = {
        [FL_LOSS_UNKNOWN] = "the session expired",
        [FL_LOSS_OUTAGE] = "the session could not be renewed",
        [FL_LOSS_SILENT] = "the cluster was up, but heartbeats stopped: check the client, its "
                           "network and its gateway",
        [FL_LOSS_CREDENTIAL] = "the session expired, because its secret was removed or expired",
        [FL_LOSS_GAVE_UP] = "the client stopped its work, because it could not renew in time",
        [FL_LOSS_NO_PROGRESS] = "the client gave the lock up, because its work reported no "
                                "progress within max_hold",
        [FL_LOSS_FORCE_RELEASE] = "the lock was force-released",
        [FL_LOSS_SESSION_END] = "the session was ended",
    };

    return texts[cause];
}

void fl_loss_verdict_explain(const struct fl_loss_verdict *verdict, struct fl_buf *out)
{
    const struct fl_loss_line *loss = &verdict->loss;
    const char *witness = verdict->has_majority ? "the cluster" : "at least one node";
    double ttl_s = (double)loss->ttl_ms / 1000;

    fl_buf_printf(out, "%s", fl_loss_cause_text(loss->cause));
    if (loss->by.len != 0)
        fl_buf_printf(out, " by %.*s", FL_STR_ARGS(loss->by));
    if (loss->reason.len != 0)
        fl_buf_printf(out, ": %.*s", FL_STR_ARGS(loss->reason));
    if (loss->outage_ms != 0)
        fl_buf_printf(out, "; %s had no working leader for %.1f s (TTL %g s)", witness,
                      (double)loss->outage_ms / 1000, ttl_s);
    /* Mention a stall only if it was much longer than the outage, which otherwise explains it. */
    if (loss->stall_ms > 2 * loss->outage_ms)
        fl_buf_printf(out, "; %s could not write its log for %.1f s", witness,
                      (double)loss->stall_ms / 1000);
    if (loss->is_after_restart)
        fl_buf_printf(out, "; %s had just started", verdict->has_majority ? "the nodes" : witness);
    else if (loss->cause == FL_LOSS_UNKNOWN && loss->stall_ms == 0)
        fl_buf_printf(out, "; no outage was seen, but a TTL of %g s is too short to rule one out",
                      ttl_s);
}
