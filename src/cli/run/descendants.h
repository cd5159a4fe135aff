/* Waits for, signals and kills all descendants of this process.
 *
 * A subreaper (PR_SET_CHILD_SUBREAPER) becomes the parent of every orphan below it, also after a
 * double fork or setsid(). So waitpid() = ECHILD proves that no descendant is left. Needs no root;
 * needs /proc. */
#ifndef FL_CLI_RUN_DESCENDANTS_H
#define FL_CLI_RUN_DESCENDANTS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

struct descendants {
    pid_t command;       /* the child whose exit status counts; 0: none */
    int status;          /* its wait status; -1: it runs */
    bool is_kill_denied; /* SIGKILL was denied: the process runs as another user, e.g. under sudo */
    char cgroup[560];    /* the folder of killed processes of other users; "": none */
};

/* False: /proc does not list children, so that these functions do not work. */
bool descendants_can_be_listed(void);
/* Whether this process is a descendant. False if it has already been reaped. */
bool descendants_include(pid_t pid);
/* Reaps processes, and raises SIGCHLD (blocked, read from a signalfd) if there may be more. True:
 * no descendant is left. */
bool descendants_have_ended(struct descendants *d);
/* Sends the signal once to each descendant that exists now, as far as it gets until `until_ms`
 * (fl_boot_ms()). A process that is started meanwhile, or in response to the signal, does not get
 * it. */
void descendants_signal(int signal, uint64_t until_ms);
/* The two halves of descendants_signal(), for a signal that someone else has sent to a process
 * group. The first notes the descendants that exist now. The second signals each noted process
 * outside `group`. */
void descendants_note(uint64_t until_ms);
void descendants_signal_outside(pid_t group, int signal, uint64_t until_ms);
/* Completes the last descendants_signal(): signals each process that it did not reach and whose
 * parent has exited, with its descendants. Further calls signal no process twice. */
void descendants_signal_orphans(int signal, uint64_t until_ms);
/* Call it once before the first descendants_kill(). It holds the input of consumers open (pipes.h)
 * until descendants_kill_each(), and takes at most a hundredth of the lock's `ttl_ms`. */
void descendants_prepare_kill(uint32_t ttl_ms);
/* Kills all for at most `for_ms`. True: no descendant is left. */
bool descendants_kill(struct descendants *d, uint64_t for_ms);
/* Sends SIGKILL once to each descendant, as far as it gets until `until_ms`, and does not wait for
 * their end. Each call of descendants_kill() starts again at the first process, so short calls
 * never reach the last of many processes below one that does not die. */
void descendants_kill_each(uint64_t until_ms);
/* The same with ample time. Call it before an exit that leaves descendants. */
void descendants_give_up(void);
/* "sleep (812), sudo (813), ...". Returns `out`. */
const char *descendants_list(char *out, size_t size);

#endif
