/* What `fencelock cert` creates by default, for other commands. False: `error`
 * (CERTIFICATE_ERROR_BYTES) has the message. */
#ifndef FL_CLI_KEYS_CERT_H
#define FL_CLI_KEYS_CERT_H

#include "cli/keys/certificate.h"

/* Also creates `dir`, if necessary. */
bool cli_create_ca(const char *dir, char *error);
/* Sets the certificate's times. `valid_s` 0: the default. */
bool cli_create_certificate(struct certificate *certificate, int64_t valid_s, char *error);
/* Warns if nodes would refuse a new certificate of the CA in `dir`. */
void cli_warn_of_missing_list(const char *dir);

#endif
