/* The secrets and limits of the access document. Together with the rules (core/rules.h) they are
 * part of the replicated state, and one command replaces all three. access/document.h has the text
 * that operators read and write. */
#ifndef FL_CORE_ACCESS_H
#define FL_CORE_ACCESS_H

#include "base/buf.h"
#include "core/rules.h"

/* The format level of the access document. It begins with a cluster's first document. */
#define FL_ACCESS_LEVEL 7
/* Of the encoded items, and of a document's text. */
#define FL_ACCESS_BYTES_MAX (4u * 1024 * 1024)
/* A secret is stored as its SHA-256 hash. */
#define FL_DIGEST_BYTES 32
/* People name a secret by the first hexadecimal digits of its hash. */
#define FL_SECRET_ID_SIZE (8 + 1)
/* The end of the year 9999, so that each expiry can be written as a date. */
#define FL_EXPIRY_S_MAX UINT64_C(253402300799)

/* Numbers are part of the log format. The last two are rates, per second and gateway. */
enum fl_team_limit {
    FL_TEAM_SESSIONS,
    FL_TEAM_HOLDS,
    FL_TEAM_WAITS,
    FL_TEAM_WATCHES,
    FL_TEAM_ACQUIRES,
    FL_TEAM_QUERIES,
    FL_TEAM_LIMITS,
};
extern const char *const fl_team_limit_names[FL_TEAM_LIMITS]; /* "sessions", ... */

/* One secret or one limit. */
struct fl_access_item {
    struct fl_str who;    /* an identity. Empty in a limit: the default for each client */
    struct fl_str digest; /* of a secret; empty in a limit */
    uint8_t limit;        /* of a limit: an enum fl_team_limit */
    uint64_t value;       /* the limit, or the secret's expiry in Unix seconds; 0: none */
};

/* An identity that a rule, a secret or a limit names exactly. */
struct fl_team {
    struct fl_str who;
    uint32_t limits[FL_TEAM_LIMITS]; /* its own, or else the defaults */
    const struct fl_access_item *secrets;
    size_t n_secrets;
};

struct fl_access;

void fl_access_item_put(struct fl_buf *buf, const struct fl_access_item *item);
/* The canonical order: by identity, and for each identity the secrets before the limits. */
int fl_access_item_compare(const struct fl_access_item *a, const struct fl_access_item *b);
const char *fl_secret_id(const struct fl_access_item *secret, char out[FL_SECRET_ID_SIZE]);

/* Reads encoded items in any order. `rules` must outlive the result. FL_E_MALFORMED: an item is
 * invalid, or a hash or a limit occurs twice. */
int fl_access_new(const struct fl_rules *rules, struct fl_str items, struct fl_access **ret_access);
void fl_access_free(struct fl_access *access);

/* The items in canonical order: encoded, their number (NULL: 0), and each of them. */
struct fl_str fl_access_bytes(const struct fl_access *access);
size_t fl_access_count(const struct fl_access *access);
const struct fl_access_item *fl_access_at(const struct fl_access *access, size_t i);

/* The teams, in the byte order of their identities. */
const struct fl_team *fl_access_teams(const struct fl_access *access, size_t *ret_n);
/* NULL: the document does not name this identity. */
const struct fl_team *fl_access_team(const struct fl_access *access, struct fl_str identity);
/* The limits of a client, by enum fl_team_limit. Its identity is empty if it has proven none. */
const uint32_t *fl_access_limits(const struct fl_access *access, struct fl_str identity);
/* Whether any client has this limit. */
bool fl_access_has_limit(const struct fl_access *access, enum fl_team_limit limit);

/* After a credential expired, its client may keep and release its locks for this time (C67). A
 * credential that is removed from the document is invalid at once. */
#define FL_CREDENTIAL_GRACE_MS (3600u * 1000)

#endif
