/* Access rules. Clients and the operator prove the identity "team", which has all rights. Nodes
 * have no identity and no right, also when they ask other clusters. A "guest" may only acquire some
 * of the first names, and an operator keeps changing which, in each cluster by itself. */
#ifndef FL_TESTS_SIM_RIGHTS_H
#define FL_TESTS_SIM_RIGHTS_H

#include "core/rules.h"
#include "gateway_host.h"
#include "protocol/message.h"

#define RIGHTS_TEAM         "team"
#define RIGHTS_GUEST        "guest"
#define RIGHTS_GUEST_NAMES  4
#define RIGHTS_VERSIONS_MAX 1024

/* Each version of the access document in a world; gateways borrow them. */
struct rights {
    struct fl_document versions[RIGHTS_VERSIONS_MAX];
    unsigned n;
    uint32_t limits[FL_TEAM_LIMITS]; /* of each client, in the next versions */
    bool has_administrator;          /* which makes all changes itself (documents.h) */
};

/* A new version. `names`: one bit for each name that the guest may acquire. */
const struct fl_document *rights_add(struct rights *rights, unsigned names);
/* The operator applies a new version on this gateway's machine. */
void rights_give(struct rights *rights, struct gateway_host *host, unsigned names);
/* The same, with any names. */
void rights_change(struct rights *rights, struct gateway_host *host);
void rights_deinit(struct rights *rights);
/* Whether another identity owns the session of the request. */
bool rights_is_stranger(const struct fl_machine *machine, const struct fl_request *request);
/* Whether the rules, which exist, let the session of this grant have its name. */
bool rights_allow(const struct fl_machine *machine, const struct fl_effect *grant);
/* The same bytes, which stay valid for ever: tests/model borrows them. */
struct fl_str rights_keep(struct fl_str bytes);

#endif
