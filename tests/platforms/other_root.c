/* For LD_PRELOAD: fopen() finds /etc and /usr below $OTHER_ROOT. chroot() would need root. */
#undef _FILE_OFFSET_BITS /* it makes both functions one */
#include <dlfcn.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

FILE *fopen(const char *path, const char *mode)
{
    FILE *(*next)(const char *, const char *) = dlsym(RTLD_NEXT, "fopen");
    char moved[PATH_MAX];

    if (strncmp(path, "/etc/", 5) != 0 && strncmp(path, "/usr/", 5) != 0)
        return next(path, mode);
    snprintf(moved, sizeof moved, "%s%s", getenv("OTHER_ROOT"), path);
    return next(moved, mode);
}

FILE *fopen64(const char *path, const char *mode)
{
    return fopen(path, mode);
}
