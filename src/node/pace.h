/* Decides when the leader starts its next log entry (N7).
 *
 * One entry is in flight at a time, and the commands that arrive during its commit share the next
 * entry. Across three zones a commit takes 3.5 ms, which is long enough to gather a good batch. So
 * the next entry usually starts at once. In two cases, however, a busy leader pauses until almost
 * as many commands have arrived as the last entry had:
 *
 * - The commit took less than FL_PACE_CYCLE_MS. An entry costs each node about the same CPU time
 * with one command as with fifty, so fast disks would saturate the processors. The pause lasts for
 * the rest of the cycle.
 * - The clients run in a closed loop: each sends its next request as soon as it gets an answer.
 *   Without a pause, 64 such clients form two groups that take turns, and each request waits for
 *   two commits. A pause of at most FL_PACE_PAUSE_MS_MAX puts all of them into one entry.
 *
 * The leader cannot see whether its clients run in a closed loop, so it tries the long pause. If
 * hardly any command arrives during the following commit, that entry included all clients, and the
 * leader pauses again. Otherwise the clients are independent, and the pause has only delayed them.
 * The leader then waits twice as many entries before its next try.
 *
 * After a commit that took FL_PACE_SLOW_MS or more, the leader always pauses, even for one client.
 * That makes the commit at most a tenth longer, and saves a whole commit for a client that has just
 * opened its session and now requests a lock. */
#ifndef FL_NODE_PACE_H
#define FL_NODE_PACE_H

#include <stddef.h>
#include <stdint.h>

#define FL_PACE_CYCLE_MS     3
#define FL_PACE_PAUSE_MS_MAX 5
#define FL_PACE_SLOW_MS      50

struct fl_pace {
    uint32_t interval_ms; /* The value of the option commit_interval. */
    uint64_t proposed_ms, interval_end_ms, pause_end_ms;
    size_t n_awaited; /* The pause ends early once this many commands are queued. */
    /* The number of busy log entries since the leader last tried the long pause, and the number
     * that must pass before it tries again. */
    unsigned n_since_try, n_between_tries;
};

void fl_pace_proposed(struct fl_pace *pace, uint64_t now_ms, size_t n_commands);
/* Decides whether to pause after a log entry has been applied. The entry had `n_applied` commands,
 * and `n_queued` more arrived while it was being committed. */
void fl_pace_applied(struct fl_pace *pace, uint64_t now_ms, size_t n_applied, size_t n_queued);
/* Returns the earliest time at which the next log entry may start, given that `n_queued` commands
 * are waiting. An urgent entry skips the pause, but still respects commit_interval. */
uint64_t fl_pace_next_ms(const struct fl_pace *pace, size_t n_queued, bool is_urgent);

#endif
