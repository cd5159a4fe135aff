/* Bearer tokens, called credentials here because "token" means a fencing token. The access document
 * has the hash of each, one per line:
 *
 *     payments  sha256:9f86d0...  expires=2027-01-31T12:00:00Z
 *
 * `fencelock credential payments` creates a credential and prints its line. An identity may have
 * several, so that it can get a new one before the old one expires. */
#ifndef FL_ACCESS_CREDENTIALS_H
#define FL_ACCESS_CREDENTIALS_H

#include <stdint.h>

#include "base/text.h"
#include "core/access.h"

struct fl_credentials;

struct fl_credential {
    uint8_t digest[FL_DIGEST_BYTES];
    struct fl_str identity; /* borrowed */
    uint64_t expires_ms;    /* wall clock; UINT64_MAX: never */
    size_t item;            /* its place among the items of the access document */
};

/* These two return NULL, or the rest of a sentence about the line. The identity borrows from it. */
const char *fl_identity_fault(const struct fl_text_word *who);
const char *fl_credential_read_line(struct fl_text *text, struct fl_credential *credential);
/* Borrows from the credential. */
struct fl_access_item fl_credential_item(const struct fl_credential *credential);

/* The secrets of an access document, from which they borrow. `hash_key` should be random per
 * process. */
struct fl_credentials *fl_credentials_from_access(const struct fl_access *access,
                                                  const uint64_t hash_key[2]);
void fl_credentials_free(struct fl_credentials *credentials);
size_t fl_credentials_count(const struct fl_credentials *credentials);

/* The prefix lets people and secret scanners recognize a secret. 256 random bits follow it. */
#define FL_SECRET_PREFIX "fencelock_"
#define FL_SECRET_SIZE   (sizeof FL_SECRET_PREFIX + 64)
const char *fl_secret_new(char out[FL_SECRET_SIZE]);
void fl_credential_digest(struct fl_str secret, uint8_t ret_digest[FL_DIGEST_BYTES]);
/* Takes the same time for wrong digests. NULL: unknown. */
const struct fl_credential *fl_credentials_find(const struct fl_credentials *credentials,
                                                const uint8_t digest[FL_DIGEST_BYTES]);

#endif
