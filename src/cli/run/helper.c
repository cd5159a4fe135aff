#include "cli/run/helper.h"

#include <signal.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/process.h"
#include "cli/run/supervisor.h"

bool helper_start(struct helper *helper, const struct run_options *options, const char *name,
                  void (*serve)(int main_process, void *ctx), void *ctx)
{
    int pair[2];
    sigset_t all;

    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, pair) < 0)
        return false;
    helper->pid = fork();
    if (helper->pid == 0) {
        sigfillset(&all);
        sigprocmask(SIG_BLOCK, &all, NULL);
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        /* The supervisor learns of the main process's death when their socket is closed. */
        fl_close_other_descriptors(&pair[1], 1);
        run_rename_process(options, name);
        serve(pair[1], ctx);
        _exit(0);
    }
    close(pair[1]);
    if (helper->pid < 0)
        close(pair[0]);
    else
        helper->socket = pair[0];
    return helper->pid > 0;
}

void helper_stop(struct helper *helper)
{
    if (helper->socket < 0)
        return;
    /* If the helper has been reaped with other children, another process may have its ID. */
    if (waitpid(helper->pid, NULL, WNOHANG) == 0 && kill(helper->pid, SIGKILL) == 0)
        waitpid(helper->pid, NULL, 0);
    close(helper->socket);
    helper->socket = -1;
}
