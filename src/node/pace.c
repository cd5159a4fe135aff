#include "node/pace.h"

/* commit_interval applies after an entry with this many commands. */
#define INTERVAL_COMMANDS_MIN 3
/* With fewer requests in progress, a pause saves too little. */
#define AWAITED_MIN 6
/* A larger entry saves little more, and the disks would idle while its clients work. */
#define AWAITED_MAX 128
/* One in this many clients may be slow, or may not return. */
#define STRAGGLER_SHARE 8
/* A commit may gather one command for this many in its entry: that leaves room for stragglers.
 * Independent clients bring at least one for four, also if each releases its lock at once. */
#define GATHERED_SHARE 6
/* Tries then delay too few independent requests to decide their p99. */
#define BETWEEN_TRIES_MAX 255

void fl_pace_proposed(struct fl_pace *pace, uint64_t now_ms, size_t n_commands)
{
    pace->proposed_ms = now_ms;
    pace->interval_end_ms = n_commands >= INTERVAL_COMMANDS_MIN ? now_ms + pace->interval_ms : 0;
}

/* Counts a busy entry. Returns whether the long pause follows it. */
static bool waits_for_return(struct fl_pace *pace, size_t n_applied, size_t n_queued)
{
    bool was_try = pace->n_since_try == 0;

    if (was_try && n_queued * GATHERED_SHARE <= n_applied) {
        pace->n_between_tries /= 2; /* not 0: independent clients can look like this by chance */
        return true;
    }
    if (was_try && pace->n_between_tries < BETWEEN_TRIES_MAX)
        pace->n_between_tries = 2 * pace->n_between_tries + 1;
    pace->n_since_try = pace->n_since_try < pace->n_between_tries ? pace->n_since_try + 1 : 0;
    return pace->n_since_try == 0;
}

void fl_pace_applied(struct fl_pace *pace, uint64_t now_ms, size_t n_applied, size_t n_queued)
{
    size_t n = n_queued + n_applied - n_applied / STRAGGLER_SHARE;

    pace->n_awaited = n < AWAITED_MAX ? n : AWAITED_MAX;
    if (now_ms >= pace->proposed_ms + FL_PACE_SLOW_MS)
        pace->pause_end_ms = now_ms + FL_PACE_PAUSE_MS_MAX;
    else if (n < AWAITED_MIN)
        pace->pause_end_ms = 0;
    else if (waits_for_return(pace, n_applied, n_queued))
        pace->pause_end_ms = now_ms + FL_PACE_PAUSE_MS_MAX;
    else
        pace->pause_end_ms = pace->proposed_ms + FL_PACE_CYCLE_MS;
}

uint64_t fl_pace_next_ms(const struct fl_pace *pace, size_t n_queued, bool is_urgent)
{
    if (is_urgent || n_queued >= pace->n_awaited || pace->pause_end_ms < pace->interval_end_ms)
        return pace->interval_end_ms;
    return pace->pause_end_ms;
}
