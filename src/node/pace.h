/* When the leader starts its next log entry (N7).
 *
 * One entry is in flight at a time, and the commands that arrive during its commit share the next
 * one. In three zones a commit takes 3.5 ms, which gathers enough. So the next entry usually starts
 * at once. A busy leader pauses in two cases, until almost as many commands have arrived as the
 * last entry had:
 *
 * - The commit was quicker than FL_PACE_CYCLE_MS. An entry costs each node about the same with one
 *   command as with fifty, so quick disks would use up the processors. The pause fills the cycle.
 * - The clients return: each sends a request after each answer. Without a pause, 64 such clients
 *   form two groups that take turns, and each request waits for two commits. A pause of at most
 *   FL_PACE_PAUSE_MS_MAX puts all of them into one entry.
 *
 * The leader cannot see which clients return, so it tries the long pause. If hardly any command
 * arrives during the commit that follows, that entry had all clients, and the leader pauses again.
 * Otherwise the clients are independent, and the pause has only delayed them. The leader then waits
 * twice as many entries before its next try.
 *
 * After a commit of FL_PACE_SLOW_MS or more, the leader always pauses, also for one client. That
 * adds at most a tenth to the commit, and saves a whole one for a client that has just opened its
 * session and now asks for a lock. */
#ifndef FL_NODE_PACE_H
#define FL_NODE_PACE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define FL_PACE_CYCLE_MS     3
#define FL_PACE_PAUSE_MS_MAX 5
#define FL_PACE_SLOW_MS      50

struct fl_pace {
    uint32_t interval_ms; /* the option commit_interval */
    uint64_t proposed_ms, interval_end_ms, pause_end_ms;
    size_t n_awaited; /* this many commands end the pause */
    /* Busy entries since the last long pause, and before the next try. */
    unsigned n_since_try, n_between_tries;
};

void fl_pace_proposed(struct fl_pace *pace, uint64_t now_ms, size_t n_commands);
/* The entry had `n_applied` commands, and `n_queued` more arrived meanwhile. */
void fl_pace_applied(struct fl_pace *pace, uint64_t now_ms, size_t n_applied, size_t n_queued);
/* The earliest time of an entry with `n_queued` commands. An urgent one ends the pause. */
uint64_t fl_pace_next_ms(const struct fl_pace *pace, size_t n_queued, bool is_urgent);

#endif
