/* Which files of a process are not in force: for its status and metrics. Its log has the causes. */
#ifndef FL_PROTOCOL_UNAPPLIED_H
#define FL_PROTOCOL_UNAPPLIED_H

#include <stdbool.h>

#include "base/arena.h"

enum fl_unapplied_kind {
    FL_UNAPPLIED_SETTINGS,    /* the last reload failed */
    FL_UNAPPLIED_RULES,       /* the cluster refused the rules file */
    FL_UNAPPLIED_TLS,         /* new TLS files are invalid */
    FL_UNAPPLIED_CERTIFICATE, /* other nodes refuse the certificate in use */
    FL_UNAPPLIED_KINDS
};

/* As in StatusResponse.Node.unapplied. */
extern const char *const fl_unapplied_names[FL_UNAPPLIED_KINDS];

/* Each kind has one writer. Any thread may read. */
struct fl_unapplied {
    _Atomic bool has[FL_UNAPPLIED_KINDS];
};

/* The names of the kinds that it has. `unapplied` may be NULL. */
char **fl_unapplied_read(const struct fl_unapplied *unapplied, struct fl_arena *arena,
                         size_t *ret_n);

#endif
