#include "client/link/secrets.h"

#include <stdlib.h>
#include <string.h>

bool fl_secrets__has(const struct fl_used_secret *secret, const char *header)
{
    return header == NULL || (secret->header != NULL && strcmp(secret->header, header) == 0);
}

/* False: out of memory, and the secret is unchanged. */
static bool set_header(struct fl_used_secret *secret, const char *header)
{
    char *copy;

    if (fl_secrets__has(secret, header))
        return true;
    copy = strdup(header);
    if (copy == NULL)
        return false;
    free(secret->header);
    secret->header = copy;
    secret->changes++;
    return true;
}

bool fl_secrets__set_both(struct fl_secrets *secrets, const char *header)
{
    return set_header(&secrets->session, header) && set_header(&secrets->calls, header);
}

void fl_secrets__replace_refused(struct fl_secrets *secrets, struct fl_used_secret *secret,
                                 struct fl_credential_source *file)
{
    (void)fl_credential_renew(file);
    if (set_header(secret, file->header))
        (void)set_header(&secrets->calls, file->header);
}

void fl_secrets__clear_trial(struct fl_secrets *secrets)
{
    free(secrets->on_trial);
    free(secrets->identities[0]);
    free(secrets->identities[1]);
    secrets->on_trial = secrets->identities[0] = secrets->identities[1] = NULL;
    secrets->step = 0;
}

void fl_secrets__deinit(struct fl_secrets *secrets)
{
    fl_secrets__clear_trial(secrets);
    free(secrets->session.header);
    free(secrets->calls.header);
}
