#include "protocol/unapplied.h"

const char *const fl_unapplied_names[FL_UNAPPLIED_KINDS] = {
    [FL_UNAPPLIED_SETTINGS] = "settings",
    [FL_UNAPPLIED_TLS] = "tls",
    [FL_UNAPPLIED_CERTIFICATE] = "certificate",
    [FL_UNAPPLIED_ACCESS] = "access",
};

char **fl_unapplied_read(const struct fl_unapplied *unapplied, struct fl_arena *arena,
                         size_t *ret_n)
{
    char **names = NULL;
    size_t n = 0;

    for (unsigned kind = 0; unapplied != NULL && kind < FL_UNAPPLIED_KINDS; kind++) {
        if (!unapplied->has[kind])
            continue;
        names = fl_arena_grow(arena, names, n);
        names[n++] = (char *)fl_unapplied_names[kind];
    }
    *ret_n = n;
    return names;
}
