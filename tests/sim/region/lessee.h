/* A client that takes leases with unary calls, as lock.proto says. It repeats calls at any gateway,
 * also after the grant, extends its lease, and releases it or lets it run out. */
#ifndef FL_TESTS_SIM_LESSEE_H
#define FL_TESTS_SIM_LESSEE_H

#include "app.h"

/* Long enough to outlast restarts of all nodes. */
#define LESSEE_LEASE_MS_MAX 40000u

struct lessee {
    struct process process;
    struct checker *checker;
    struct gateway_host *gateways;
    unsigned n_gateways;
    const struct app_config *config;

    struct alarm alarm;
    struct wish wish;
    struct fl_client_request request; /* token 0: not granted yet */
    uint32_t number;                  /* of the lease, as of a session; 0: none */
    char id[FL_SESSION_ID_TEXT_SIZE];
    unsigned n_leases;
    struct conn *call;
    enum lessee_call { LESSEE_ACQUIRE, LESSEE_EXTEND, LESSEE_RELEASE } kind;
    uint32_t extension_ms;
    uint64_t asked_us, sent_us; /* of the first call for this lease, and of the last */
};

void lessee_init(struct lessee *lessee, struct checker *checker, struct gateway_host *gateways,
                 unsigned n_gateways, const struct app_config *config);
void lessee_start(struct lessee *lessee);
/* It makes no more calls, and lets its lease run out. */
void lessee_stop(struct lessee *lessee);

#endif
