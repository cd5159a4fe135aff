/* The bearer token that a client is given: fixed, or read from a file that may change. rotation.h
 * decides when the client begins to send a new one.
 *
 * Only for the loop thread, except fl_credential_init(). */
#ifndef FL_CLIENT_LINK_CREDENTIAL_H
#define FL_CLIENT_LINK_CREDENTIAL_H

#include <stdbool.h>
#include <stdint.h>

#include "base/error.h" /* before the public header, which has its numbers too */

#include <fencelock/fencelock.h>

struct fl_credential_source {
    char *path;                /* owned; NULL: the credential is fixed */
    char *header;              /* owned: "Bearer ..."; NULL: none */
    struct fl_reread *reading; /* running read of the file; NULL: none */
    struct fl_reread *polling; /* the same for fl_credential_poll() */
    unsigned changes;          /* of `header`, so far */
    uint64_t refused_ms;       /* when `header` was first refused during a slow read; 0: never */
};

/* Fills a source with all zeros from the options, else the environment. FL_E_INVALID, FL_E_NOMEM.
 */
int fl_credential_init(struct fl_credential_source *source, const struct fl_client_options *options,
                       struct fl_error_info *error);
void fl_credential_deinit(struct fl_credential_source *source); /* also after an error */
/* Reads the file again. True: the credential has changed. A file that cannot be read, or hangs,
 * does not change it. */
bool fl_credential_renew(struct fl_credential_source *source);
/* Call regularly. Renews the credential if the previous call has found another one in the file. It
 * does not wait for an unchanged file, and reads no pipe or terminal. */
void fl_credential_poll(struct fl_credential_source *source);
/* After a refusal and fl_credential_renew(). True: the file is slow, and may still have another
 * credential, so look again shortly instead of reporting the refusal. */
bool fl_credential_is_pending(struct fl_credential_source *source, uint64_t now_ms);

#endif
