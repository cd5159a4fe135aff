#include "promises.h"

#include "region.h"

typedef unsigned long long ull;

/* As in node/promises.c, by the leader's clock, less the rounding of that clock. */
constexpr uint64_t GRACE_MS = 1000 - 1;
/* The 100 ms of node/promises.c, on the slowest clock that any seed has. */
constexpr uint64_t FRESH_US = 110 * MS;

static struct promise *find(struct truth *cluster, fl_token token)
{
    if (cluster == nullptr || token == 0 || cluster->promises[token % PROMISES_MAX].token != token)
        return nullptr;
    return &cluster->promises[token % PROMISES_MAX];
}

/* --- Nodes --- */

static bool is_held(const struct truth *cluster, fl_token token)
{
    const struct checker_name *names = cluster->checker->names;

    for (const struct checker_name *name = names; name != names + CHECKER_NAMES_MAX; name++)
        for (size_t i = 0; i < name->n_holders; i++)
            if (name->holders[i].token == token && name->holders[i].cluster == cluster)
                return true;
    return false;
}

void promises_made(struct replica *r, struct fl_session_id session, fl_token token)
{
    struct truth *cluster = r->truth;

    if (truth_was_deposed(cluster, r->term, cluster->time->now_us - FRESH_US))
        timeline_fail(cluster->time, "N14: node %u promises a release long after it was deposed",
                      r->id);
    if (find(cluster, token) == nullptr)
        cluster->promises[token % PROMISES_MAX] =
            (struct promise){.token = token,
                             .session = (uint32_t)session.low,
                             .term = r->term,
                             .kept_term = r->term,
                             .is_open = is_held(cluster, token)};
    if (cluster->promised != nullptr)
        cluster->promised(cluster->ctx, r->id);
}

void promises_arrived(struct replica *r, fl_token token)
{
    struct promise *promise = find(r->truth, token);

    if (promise != nullptr && r->leads && r->term > promise->kept_term)
        promise->kept_term = r->term;
}

static bool is_cut(const struct process *a, const struct process *b)
{
    return a->net->cut[a->number][b->number] || a->net->cut[b->number][a->number];
}

static bool connects(const struct gateway_host *gateway, const struct app *holder,
                     const struct replica *leader)
{
    return gateway != nullptr && gateway->process.is_up && !process_is_paused(&gateway->process) &&
           !is_cut(&gateway->process, &holder->process) &&
           !is_cut(&gateway->process, &leader->process);
}

/* The likeliest reason, for the trace. It sees only the end of the grace period. */
static const char *why_missing(const struct promise *promise, const struct replica *leader)
{
    const struct region *region = leader->truth->ctx;
    const struct app *holder = promise->holder;

    if (process_is_paused(&leader->process))
        return "the leader is paused";
    if (holder->process.life != promise->holder_life)
        return "the holder has crashed";
    if (process_is_paused(&holder->process))
        return "the holder is paused";
    if (app_session_at(holder, leader->truth) != promise->session)
        return "the holder has given up its session";
    if (connects(app_gateway(holder), holder, leader))
        return "the holder's gateway has not reached the leader yet";
    for (unsigned i = 0; i < region->options.gateways; i++)
        if (connects(&region->gateways[i], holder, leader))
            return "the holder has not found a working gateway yet";
    return "no gateway connects the holder to the leader";
}

static void end_grace(void *ctx, uint64_t term, const void *, size_t)
{
    struct replica *r = ctx;
    struct truth *cluster = r->truth;

    if (!replica_is_up(r) || !r->leads || r->term != term || cluster->last_term != term ||
        cluster->time->now_us < r->grace_ends_us)
        return;
    for (struct promise *p = cluster->promises; p != cluster->promises + PROMISES_MAX; p++) {
        if (!p->is_open || p->kept_term == term || p->has_lapsed)
            continue;
        p->has_lapsed = true;
        if (p->returned_us == 0)
            continue;
        cluster->checker->promises.lapsed++;
        timeline_tell(cluster->time, "the promise for token %llu of %s lapses: %s", (ull)p->token,
                      p->holder->process.name, why_missing(p, r));
    }
}

/* It replaces a grace period that has not ended. */
static void begin_grace(struct replica *r)
{
    r->grace_ends_us = process_when_us(&r->process, process_now_ms(&r->process) + GRACE_MS);
    timeline_at(r->process.time, r->grace_ends_us, end_grace, r, r->term, nullptr, 0);
}

void promises_dropped(struct replica *r, fl_token token)
{
    struct promise *promise = find(r->truth, token);

    if (promise == nullptr || !promise->is_open || promise->kept_term != r->term)
        return;
    promise->kept_term = 0;
    promise->was_refused = true;
    if (r->leads && r->settled_ms != 0)
        begin_grace(r);
}

void promises_inherited(struct replica *r)
{
    struct truth *cluster = r->truth;

    for (struct promise *p = cluster->promises; p != cluster->promises + PROMISES_MAX; p++)
        cluster->checker->promises.inherited += p->is_open && p->returned_us != 0;
    begin_grace(r);
}

/* --- The log and the clients --- */

static void contradict(struct truth *cluster, struct promise *promise, const char *what)
{
    ull after_ms = (cluster->time->now_us - promise->returned_us) / MS;

    if (!promise->has_lapsed)
        timeline_fail(cluster->time,
                      "L21: %s meets token %llu, %llu ms after its release has returned", what,
                      (ull)promise->token, after_ms);
    if (promise->is_contradicted)
        return;
    promise->is_contradicted = true;
    cluster->checker->promises.contradicted++;
    timeline_tell(cluster->time, "%s contradicts the promise for token %llu, after %llu ms", what,
                  (ull)promise->token, after_ms);
}

/* A close ends the hold as its release would. An expiry does not wait for the grace period, because
 * its session has been silent for a whole TTL. */
void promises_hold_ended(struct truth *cluster, const struct fl_effect *effect)
{
    struct promise *promise = find(cluster, effect->token);

    if (promise == nullptr || !promise->is_open)
        return;
    promise->is_open = false;
    if (effect->cause == FL_CAUSE_RELEASED || effect->cause == FL_CAUSE_CLOSED ||
        promise->returned_us == 0)
        return;
    if (effect->cause != FL_CAUSE_EXPIRED) {
        contradict(cluster, promise, "an operator's command");
        return;
    }
    if (promise->term == cluster->last_term && !promise->was_refused)
        timeline_fail(cluster->time,
                      "N14: token %llu expires at the leader that promised its release",
                      (ull)promise->token);
    cluster->checker->promises.expired++;
    timeline_tell(cluster->time, "an expiry ends the promise for token %llu, after %llu ms",
                  (ull)promise->token, (ull)(cluster->time->now_us - promise->returned_us) / MS);
}

void promises_returned(struct truth *cluster, const struct app *holder, fl_token token)
{
    struct promise *promise = find(cluster, token);

    if (promise == nullptr || promise->returned_us != 0)
        return;
    promise->returned_us = cluster->time->now_us;
    promise->holder = holder;
    promise->holder_life = holder->process.life;
    cluster->checker->promises.returned++;
}

void promises_shown(struct truth *cluster, fl_token token, uint64_t asked_us, const char *what)
{
    struct promise *promise = find(cluster, token);

    if (promise != nullptr && promise->returned_us != 0 && promise->returned_us < asked_us)
        contradict(cluster, promise, what);
}
