/* glibc has this header only since 2.25. */
#ifndef FL_COMPAT_SYS_RANDOM_H
#define FL_COMPAT_SYS_RANDOM_H

#include <sys/syscall.h>
#include <unistd.h>

static inline ssize_t getrandom(void *out, size_t size, unsigned flags)
{
    return syscall(SYS_getrandom, out, size, flags);
}

#endif
