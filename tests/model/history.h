/* Checks the rules of locks using only the effects, without a second implementation: what a client,
 * an operator or a checker of a recorded history could see. Each rule has its number. */
#ifndef FL_TESTS_HISTORY_H
#define FL_TESTS_HISTORY_H

#include "core/machine.h"

struct history;

struct history *history_new(void);
void history_free(struct history *history);
/* Sets the log time and the format level of the next effects. */
void history_begin_entry(struct history *history, const struct fl_batch *batch);
void history_add(struct history *history, const struct fl_effect *effect);
/* A hold from before this history: a lease of a restored backup. */
void history_inherit(struct history *h, const struct fl_effect *grant);
/* The first violated rule, or NULL. */
const char *history_fault(const struct history *history);

#endif
