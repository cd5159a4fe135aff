/* Checks the checks: each seeded bug (tests/seeded/bugs.h) must be found. */
#ifndef FL_TESTS_SIM_KILL_TABLE_H
#define FL_TESTS_SIM_KILL_TABLE_H

#include <stdbool.h>
#include <stdint.h>

#include "../../seeded/bugs.h"

/* Prints the seed that finds each bug whose name has the prefix. For bugs that this simulator
 * cannot show, runs the test that can. Returns whether there are such bugs, and all were found. */
bool kill_table_run(const char *prefix, uint64_t seeds_max);

#endif
