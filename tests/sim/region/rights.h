/* Access rules in a region. Its clients prove the identity "team", which has all rights, as have
 * processes without an identity. A "guest" may only acquire some of the first names, and an
 * operator keeps changing which. The second implementation checks each grant against the rules
 * (A2). */
#ifndef FL_TESTS_SIM_RIGHTS_H
#define FL_TESTS_SIM_RIGHTS_H

#include "core/rules.h"
#include "gateway_host.h"
#include "protocol/message.h"

#define RIGHTS_TEAM         "team"
#define RIGHTS_GUEST        "guest"
#define RIGHTS_VERSIONS_MAX 64

/* Each version of the rules file; gateways borrow them. */
struct rights {
    struct fl_rules *versions[RIGHTS_VERSIONS_MAX];
    unsigned n;
};

/* The operator gives a new version to this gateway, if it runs. */
void rights_change(struct rights *rights, struct gateway_host *host);
void rights_deinit(struct rights *rights);
/* Whether another identity owns the session of the request. */
bool rights_is_stranger(const struct fl_machine *machine, const struct fl_request *request);
/* The same bytes, which stay valid for ever: tests/model borrows them. */
struct fl_str rights_keep(struct fl_str bytes);

#endif
