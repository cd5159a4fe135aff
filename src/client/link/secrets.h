/* The secrets that a client has in use at one cluster. rotation.h decides when they change. */
#ifndef FL_CLIENT_LINK_SECRETS_H
#define FL_CLIENT_LINK_SECRETS_H

#include <stdint.h>

#include "client/link/credential.h"

struct fl_used_secret {
    char *header;     /* owned: "Bearer ..."; NULL: the client has no credential */
    unsigned changes; /* of `header`, so far */
};

struct fl_secrets {
    /* They differ only after a refusal: an expired secret can keep a session, but make no calls. */
    struct fl_used_secret session, calls;

    char *on_trial;         /* owned: the header that is being tried; NULL: none */
    char *identities[2];    /* owned: what the trial's two calls have answered, or NULL */
    unsigned step;          /* the index of the trial's running call */
    unsigned tried_changes; /* the file's `changes` when the last trial began */
    uint32_t pause_ms;      /* after the last refusal of that secret */
    uint64_t retry_at_ms;
};

/* Also true if `header` is NULL. */
bool fl_secrets__has(const struct fl_used_secret *secret, const char *header);
/* False: out of memory. */
bool fl_secrets__set_both(struct fl_secrets *secrets, const char *header);
/* The cluster has refused `secret`, so there is nothing to lose: reads the file, and takes its
 * secret. */
void fl_secrets__replace_refused(struct fl_secrets *secrets, struct fl_used_secret *secret,
                                 struct fl_credential_source *file);
void fl_secrets__clear_trial(struct fl_secrets *secrets);
void fl_secrets__deinit(struct fl_secrets *secrets);

#endif
