/* What may be handed out of a CA file. Such a file can also contain a private key, so it is never
 * copied as it is. */
#ifndef FL_CLI_CA_FILE_H
#define FL_CLI_CA_FILE_H

#include "base/buf.h"

/* The name of the file for clients that cannot read revocation lists, such as Java's. It does not
 * end in .crt, because scripts renew every NAME.crt. */
#define CA_FILE_WITHOUT_LISTS "ca_only.pem"

/* The texts are PEM, and a zero byte follows each. */
struct ca_file {
    struct fl_buf with_lists; /* the certificates, and then the revocation lists */
    struct fl_buf without_lists;
    bool has_key;
};

/* False: `why` (FL_FILE_WHY_BYTES) has the reason. Call ca_file_deinit() even then. */
bool ca_file_read(const char *path, struct ca_file *ret_file, char *why);
void ca_file_deinit(struct ca_file *file);

#endif
