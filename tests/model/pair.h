/* Runs core/ and the model together: both apply each entry, and all effects are compared and
 * checked against the rules (history.h). */
#ifndef FL_TESTS_PAIR_H
#define FL_TESTS_PAIR_H

#include "core/machine.h"
#include "history.h"
#include "model.h"

#define STEP_COMMANDS_MAX 3

/* One log entry. */
struct step {
    uint64_t now_ms, term;
    uint16_t level;    /* of the entry; 0: the newest */
    bool reload, look; /* before it: save and load; after it: compare the queries */
    size_t n;
    struct fl_command commands[STEP_COMMANDS_MAX];
};

struct pair {
    struct fl_machine *machine;
    struct model *model;
    struct history *history;
    uint64_t left_hash, right_hash; /* of what they told */
    bool keeps_text;                /* the effects as text: */
    struct fl_buf left, right;
    fl_machine_sink hear; /* may be NULL */
    void *ctx;
    uint32_t work, holder_scan_max;
    char why[256]; /* empty: they agree */
};

/* `work` and `holder_scan_max` like in fl_machine__set_work(). */
void pair_init(struct pair *p, uint32_t work, uint32_t holder_scan_max);
void pair_deinit(struct pair *p);
/* A batch, and its encoded entry. */
void pair_apply(struct pair *p, uint64_t index, uint64_t term, const struct fl_batch *batch,
                const void *data, size_t len);
void pair_step(struct pair *p, uint64_t index, const struct step *step);
/* Saves and loads the machine, and continues with the loaded one. */
void pair_reload(struct pair *p);
/* Compares all queries, and checks the invariants. */
void pair_look(struct pair *p);
/* Ends a run with what the model lacks: a replacement gives the names that begin with "a" to
 * another cluster, and time passes. Checks the machine's invariants and snapshots meanwhile. */
void pair_displace(struct pair *p);

#endif
