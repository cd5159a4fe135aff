/* Tracks which configuration files a process could not apply, for its status and its metrics. The
 * causes are in its log. */
#ifndef FL_PROTOCOL_UNAPPLIED_H
#define FL_PROTOCOL_UNAPPLIED_H

#include "base/arena.h"

enum fl_unapplied_kind {
    FL_UNAPPLIED_SETTINGS,    /* the last reload failed */
    FL_UNAPPLIED_TLS,         /* new TLS files are invalid */
    FL_UNAPPLIED_CERTIFICATE, /* other nodes refuse the certificate in use */
    /* The process waits for an access document. Meanwhile it serves no metrics, so this is last. */
    FL_UNAPPLIED_ACCESS,
    FL_UNAPPLIED_KINDS
};

/* The name of each kind, as it appears in StatusResponse.Node.unapplied. */
extern const char *const fl_unapplied_names[FL_UNAPPLIED_KINDS];

/* Each flag is written by only one thread. Any thread may read the flags. */
struct fl_unapplied {
    _Atomic bool has[FL_UNAPPLIED_KINDS];
};

/* Returns the names of the kinds whose flags are set. `unapplied` may be NULL. */
char **fl_unapplied_read(const struct fl_unapplied *unapplied, struct fl_arena *arena,
                         size_t *ret_n);

#endif
