/* A new secret, of which only the hash leaves this process. */
#ifndef FL_CLI_TEAMS_SECRET_H
#define FL_CLI_TEAMS_SECRET_H

#include "access/credentials.h"
#include "cli/cli.h"

struct cli_secret {
    char text[FL_SECRET_SIZE], id[FL_SECRET_ID_SIZE];
    uint8_t digest[FL_DIGEST_BYTES];
    bool is_stored;             /* in a file, so it is not printed */
    bool may_be_valid;          /* after a failure: the change may be in force */
    struct fl_access_item item; /* borrows from this structure, and from the identity */
};

/* False: `identity` cannot have a secret, which is reported as a usage error. */
bool cli_check_identity(struct cli_common *common, const char *identity);
/* `days` 0: it never expires. */
void cli_secret_init(struct cli_secret *secret, const char *identity, uint64_t days);
/* Flushes standard output, which has the secret, to its disk. Returns an errno, or 0. */
int cli_secret_sync(void);

#endif
