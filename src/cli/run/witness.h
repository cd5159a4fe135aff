/* Tells whether a signal to the main process was sent to its whole process group.
 *
 * A CI runner cancels a job with one SIGTERM to the group. The command has that signal already, and
 * Terraform takes a second one for an order to exit without saving. But a signal does not say to
 * whom it was addressed. So a helper in the same group, lease-witness, reports the signals that it
 * gets. If both processes have a signal, the group has it.
 *
 * The answer needs no delay. Linux signals a group under one lock, so after a wait for that lock,
 * each member has the signal. A report for which the main process has no signal then is dropped, or
 * it would hide a later signal to the main process alone.
 *
 * `killall /usr/bin/fencelock` also signals both processes, but not the command. It differs from a
 * signal to the group in that it reaches the supervisor: see witness_rule_out_others(). */
#ifndef FL_CLI_RUN_WITNESS_H
#define FL_CLI_RUN_WITNESS_H

#include <stdint.h>

#include "cli/run/helper.h"

struct run_message;

struct witness {
    struct helper helper; /* call witness_drop_unmatched() when its socket is readable */
    int supervisor;       /* socket; no wait for the witness outlasts the supervisor */
    uint32_t reported;    /* one bit for each signal */
    unsigned n_unanswered;
};

/* Call it after the supervisor was forked. Returns false and sets errno if it fails. */
bool witness_start(struct witness *witness, const struct run_options *options, int supervisor);
/* Whether the whole group got a signal that the main process has just read. False in any doubt. */
bool witness_confirms(struct witness *witness, int signal);
/* Call it whenever the main process has read all its signals. */
void witness_drop_unmatched(struct witness *witness);
/* For the supervisor and the guard, which are outside the group. If the calling process got the
 * message's signal too, the sender chose its targets in another way, and this clears `is_to_group`.
 * Both start after the main process and before the witness, so a sender that goes by process ID
 * signals them before it has reached both of the others. */
void witness_rule_out_others(struct run_message *message);

#endif
