/* An application's query of a name, and the checks of its answer: L13, L15 and P9. */
#ifndef FL_TESTS_SIM_LOOK_H
#define FL_TESTS_SIM_LOOK_H

#include "gateway_host.h"
#include "truth.h"

struct look {
    struct checker *checker;
    struct fl_loop loop;
    struct fl_rpc_channel *channel; /* owned; NULL: none */
    struct truth *cluster;          /* that answers */
    bool has_table;
    unsigned name;
    /* When it was sent. */
    uint64_t asked_us, committed[CHECKER_CLUSTERS_MAX];
    fl_token last_token;
    uint64_t n_answers;
};

void look_init(struct look *look, struct process *process, struct checker *checker);
void look_deinit(struct look *look);
/* Asks whichever cluster is at the endpoints. Cancels the previous query. */
void look_start(struct look *look, const char *endpoints, unsigned name);
void look_cancel(struct look *look);

#endif
