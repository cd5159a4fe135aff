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
    /* The name is the common name, and also the first DNS name unless the CA forbids that. */
    const char *dir, *name;
    const char *const *hosts; /* more DNS names, and IP addresses; none: a client certificate */
    size_t n_hosts;
    const char *const *optional_hosts; /* like `hosts`, but left out if the CA forbids them */
    size_t n_optional_hosts;
    int64_t from_s, until_s; /* Unix time */
    bool is_renewal;         /* keeps the key, and without `hosts` the names */

    /* Results of certificate_make(). */
    int64_t expires_s; /* `until_s`, or earlier if one of its CAs expires first */
    bool lacks_name;   /* `name` was left out of the DNS names */
    uint32_t left_out; /* bit i: optional_hosts[i] was left out */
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
/* Brings DIR/CA_FILE_WITHOUT_LISTS (cli/ca_file.h) up to date with the CA's file. */
bool certificate_export_cas(const char *dir, char *error);
/* The CA in the same directory signs the certificate. It is written only if its chain accepts it.
 * Revocation lists are not checked, because a missing one can be added later. */
bool certificate_make(struct certificate *certificate, char *error);
/* Whether a new certificate would work now, including the revocation lists. Writes nothing. */
bool certificate_check(struct certificate *certificate, char *error);

#endif
