/* A small CA and the certificates that it signs: DIR/NAME.crt, and DIR/NAME.key, which only its
 * owner can read. */
#ifndef FL_CLI_KEYS_CERTIFICATE_H
#define FL_CLI_KEYS_CERTIFICATE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define CERTIFICATE_CA          "ca"
#define CERTIFICATE_OLD_CA      "ca_retired_" /* and a number; no other name has a "_" */
#define CERTIFICATE_ERROR_BYTES 512

struct certificate {
    const char *dir, *name;   /* the name is also the first DNS name */
    const char *const *hosts; /* more DNS names, and IP addresses; none: a client certificate */
    size_t n_hosts;
    int64_t from_s, until_s; /* Unix time */
    bool is_renewal;         /* keeps the key, and without `hosts` the names */
};

/* False: `error` (CERTIFICATE_ERROR_BYTES) has the error message. Only a renewal replaces a file,
 * which is atomic. */
bool certificate_make_ca(const char *dir, const char *name, int64_t from_s, int64_t until_s,
                         char *error);
bool certificate_has_ca(const char *dir);
/* Creates a new CA that signs from now on. The old CAs stay in the file and are still trusted.
 * The files of the last one are copied to CERTIFICATE_OLD_CA. If the file has revocation lists, the
 * new CA gets an empty one. */
bool certificate_renew_ca(const char *dir, const char *name, int64_t from_s, int64_t until_s,
                          char *error);
/* Whether the file has revocation lists, but none from the CA that signs. */
bool certificate_ca_lacks_list(const char *dir);
/* Whether DIR/NAME.crt is the copy of an old CA. */
bool certificate_is_old_ca(const char *dir, const char *name);
/* Keeps only the CA that signs, and deletes the others' keys. */
bool certificate_drop_old_cas(const char *dir, char *error);
/* The CA in the same directory signs the certificate. */
bool certificate_make(const struct certificate *certificate, char *error);

#endif
