#include "gateway/cycles.h"

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "protocol/wire.h"

#define NOBODY SIZE_MAX

/* A request that holds a name or waits for it. */
struct claim {
    const Fencelock__V1__ListWaitsResponse__Request *request;
    const Fencelock__V1__ListWaitsResponse__Name *name;
    size_t first; /* the claims of its name begin there: holders, then waiters */
    size_t session;
};

/* A session, numbered in the order of IDs. */
struct waiter {
    bool is_blocked;
    bool is_still_blocked; /* result of the current pass */
    size_t wait;           /* the blocked claim that has waited longest; its index */
    size_t next;           /* a blocked session that holds the name */
    unsigned visited_by;   /* the walk that visited it; 0: none */
};

struct search {
    size_t n, n_sessions;
    struct claim *claims;
    struct waiter *sessions;
};

/* --- Sessions as numbers --- */

static void add_claims(struct search *s, const Fencelock__V1__ListWaitsResponse__Name *name,
                       size_t first, Fencelock__V1__ListWaitsResponse__Request **requests, size_t n)
{
    for (size_t i = 0; i < n; i++)
        s->claims[s->n++] = (struct claim){.request = requests[i], .name = name, .first = first};
}

static int compare_sessions(const void *a, const void *b)
{
    return strcmp((*(const struct claim *const *)a)->request->session_id,
                  (*(const struct claim *const *)b)->request->session_id);
}

static void find_sessions(struct search *s)
{
    struct claim **sorted = fl_xcalloc(s->n, sizeof *sorted);

    for (size_t i = 0; i < s->n; i++)
        sorted[i] = &s->claims[i];
    qsort(sorted, s->n, sizeof *sorted, compare_sessions);
    for (size_t i = 0; i < s->n; i++) {
        if (i > 0 && compare_sessions(&sorted[i], &sorted[i - 1]) != 0)
            s->n_sessions++;
        sorted[i]->session = s->n_sessions;
        s->sessions[s->n_sessions].is_blocked |= sorted[i]->request->token == 0;
    }
    s->n_sessions += s->n != 0;
    free(sorted);
}

/* --- Blocked sessions: start with all that wait, and remove those whose waits can end, until
 * nothing changes --- */

/* The first blocked session that holds the name. NOBODY: the wait can end. */
static size_t blocker_of(const struct search *s, const struct claim *wait)
{
    bool must_all_be_blocked =
        strcmp(s->claims[wait->first].request->mode, fl_mode_text(FL_MODE_COUNTED)) == 0;
    size_t blocker = NOBODY;

    for (size_t i = 0; i < wait->name->n_holders && (must_all_be_blocked || blocker == NOBODY);
         i++) {
        size_t holder = s->claims[wait->first + i].session;

        if (holder == wait->session)
            continue;
        if (!s->sessions[holder].is_blocked && must_all_be_blocked)
            return NOBODY;
        if (s->sessions[holder].is_blocked && blocker == NOBODY)
            blocker = holder;
    }
    return blocker;
}

/* Whether any session is no longer blocked. */
static bool remove_unblocked(struct search *s)
{
    bool has_changed = false;

    for (size_t i = 0; i < s->n_sessions; i++)
        s->sessions[i].is_still_blocked = false;
    for (size_t i = 0; i < s->n; i++) {
        const struct claim *claim = &s->claims[i];
        struct waiter *waiter = &s->sessions[claim->session];
        size_t blocker =
            claim->request->token == 0 && !claim->request->is_reserved && waiter->is_blocked
                ? blocker_of(s, claim)
                : NOBODY;

        if (blocker == NOBODY || (waiter->is_still_blocked &&
                                  claim->request->for_ms < s->claims[waiter->wait].request->for_ms))
            continue;
        waiter->is_still_blocked = true;
        waiter->wait = i;
        waiter->next = blocker;
    }
    for (size_t i = 0; i < s->n_sessions; i++) {
        has_changed |= s->sessions[i].is_blocked != s->sessions[i].is_still_blocked;
        s->sessions[i].is_blocked = s->sessions[i].is_still_blocked;
    }
    return has_changed;
}

/* --- Cycles of blocked sessions: each has one `next`, so each walk ends in a cycle --- */

static Fencelock__V1__ListWaitsResponse__Cycle *cycle_from(struct fl_arena *arena,
                                                           const struct search *s, size_t first)
{
    size_t at = first;
    FL_WIRE_NEW(arena, cycle, ListWaitsResponse__Cycle, LIST_WAITS_RESPONSE__CYCLE);

    do {
        const struct claim *wait = &s->claims[s->sessions[at].wait];
        FL_WIRE_NEW(arena, step, ListWaitsResponse__Step, LIST_WAITS_RESPONSE__STEP);

        step->session_id = wait->request->session_id;
        step->client = wait->request->client;
        step->waits_for = wait->name->name;
        cycle->steps = fl_arena_grow(arena, cycle->steps, cycle->n_steps);
        cycle->steps[cycle->n_steps++] = step;
    } while ((at = s->sessions[at].next) != first);
    return cycle;
}

static void find_cycles(struct fl_arena *arena, struct search *s,
                        Fencelock__V1__ListWaitsResponse *response)
{
    for (size_t i = 0; i < s->n_sessions; i++) {
        unsigned walk = (unsigned)i + 1;
        size_t at = i;

        if (!s->sessions[i].is_blocked)
            continue;
        for (; s->sessions[at].visited_by == 0; at = s->sessions[at].next)
            s->sessions[at].visited_by = walk;
        if (s->sessions[at].visited_by != walk) /* an earlier walk found this cycle */
            continue;
        response->cycles = fl_arena_grow(arena, response->cycles, response->n_cycles);
        response->cycles[response->n_cycles++] = cycle_from(arena, s, at);
    }
}

void fl_cycles_find(struct fl_arena *arena, Fencelock__V1__ListWaitsResponse *response)
{
    struct search s = {0};
    size_t n = 0;

    for (size_t i = 0; i < response->n_names; i++)
        n += response->names[i]->n_holders + response->names[i]->n_waiters;
    if (n == 0)
        return;
    s.claims = fl_arena_alloc(arena, n * sizeof *s.claims);
    s.sessions = fl_arena_alloc(arena, n * sizeof *s.sessions);
    for (size_t i = 0; i < response->n_names; i++) {
        const Fencelock__V1__ListWaitsResponse__Name *name = response->names[i];
        size_t first = s.n;

        add_claims(&s, name, first, name->holders, name->n_holders);
        add_claims(&s, name, first, name->waiters, name->n_waiters);
    }
    find_sessions(&s);
    while (remove_unblocked(&s))
        ;
    find_cycles(arena, &s, response);
}
