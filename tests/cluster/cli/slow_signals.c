/* A library for LD_PRELOAD that pauses after each signal that ends a process, as a busy machine
 * may. It also refuses pidfds, so that each signal goes through kill(). */
#include <dlfcn.h>
#include <errno.h>
#include <signal.h>
#include <stdarg.h>
#include <sys/syscall.h>
#include <unistd.h>

__attribute__((visibility("default"))) long syscall(long number, ...)
{
    long (*real)(long, ...), args[6];
    va_list list;

    if (number == SYS_pidfd_open) {
        errno = ENOSYS;
        return -1;
    }
    va_start(list, number);
    for (int i = 0; i < 6; i++)
        args[i] = va_arg(list, long);
    va_end(list);
    *(void **)&real = dlsym(RTLD_NEXT, "syscall");
    return real(number, args[0], args[1], args[2], args[3], args[4], args[5]);
}

__attribute__((visibility("default"))) int kill(pid_t pid, int signal)
{
    long result = syscall(SYS_kill, (long)pid, (long)signal);

    if (result == 0 && (signal == SIGTERM || signal == SIGKILL))
        usleep(100000);
    return (int)result;
}
