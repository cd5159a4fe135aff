/* The text of the access document. The word after the identity gives the kind of a line:
 *
 *     serial 13
 *     payments  acquire,read,watch payments/            a rule, as in rules_file.h
 *     payments  sha256:9f86... expires=2027-04-05       a secret, as in credentials.h
 *     payments  limit holds=5000 sessions=200
 *     *         limit holds=1000                        the default of each client, key by key
 *
 * The lines may come in any order, so the rules file and the credentials file of 0.13.0, joined,
 * are a document. */
#ifndef FL_ACCESS_DOCUMENT_H
#define FL_ACCESS_DOCUMENT_H

#include "base/text.h"
#include "core/access.h"

struct fl_document {
    uint64_t serial;          /* 0: the text has none */
    struct fl_rules *rules;   /* owned */
    struct fl_access *access; /* owned */
};

/* FL_E_INVALID: `why` (FL_TEXT_WHY_BYTES) has the line and the error. `warnings` may be NULL. */
int fl_document_parse(struct fl_str text, struct fl_warnings *warnings,
                      struct fl_document *ret_document, char *why);
void fl_document_deinit(struct fl_document *document);

/* Reads "KEY=N" into the limit and the value of `item`. Returns NULL, or the rest of a sentence. */
const char *fl_document_read_limit(struct fl_str text, struct fl_access_item *item);
/* The limit with this name; FL_TEAM_LIMITS: there is none. */
enum fl_team_limit fl_document_find_limit(struct fl_str name);

/* Writes the canonical text, in which each identity has its rules, its secrets and its limits
 * together. It reads back as the same document. `rules` and `access` may be NULL. */
void fl_document_put(struct fl_buf *text, uint64_t serial, const struct fl_rules *rules,
                     const struct fl_access *access);
/* These two write one line. */
void fl_document_put_rule(struct fl_buf *text, const struct fl_access_rule *rule);
void fl_document_put_item(struct fl_buf *text, const struct fl_access_item *item);

/* Visits each line that only one of two canonical texts has, apart from the serial. The line is
 * borrowed, and shows only the ID of a secret. */
typedef void fl_change_visitor(void *ctx, bool is_added, struct fl_str line);
void fl_document_each_change(struct fl_str before, struct fl_str after, fl_change_visitor *visit,
                             void *ctx);

#endif
