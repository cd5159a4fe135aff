/* What `fencelock cert` creates by default, for other commands. False: `error`
 * (CERTIFICATE_ERROR_BYTES) has the message. */
#ifndef FL_CLI_KEYS_CERT_H
#define FL_CLI_KEYS_CERT_H

#include "cli/keys/certificate.h"

/* Also creates `dir`, if necessary. */
bool cli_create_ca(const char *dir, char *error);
/* Sets the certificate's times. `valid_s` 0: the default. */
bool cli_create_certificate(struct certificate *certificate, int64_t valid_s, char *error);
/* Whether a certificate with the default times would work. Writes nothing. */
bool cli_check_certificate(struct certificate *certificate, char *error);

#define CLI_EXPIRY_BYTES 32
/* Returns the time at which a created certificate stops working. */
const char *cli_format_expiry(const struct certificate *certificate, char out[CLI_EXPIRY_BYTES]);
/* Returns words that follow that time if it is earlier than requested, and otherwise "". */
const char *cli_explain_expiry(const struct certificate *certificate);

#endif
