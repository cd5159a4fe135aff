/* Notices the end of a process that is not our child, even if its PID is reused. */
#ifndef FL_CLI_RUN_EXIT_WATCH_H
#define FL_CLI_RUN_EXIT_WATCH_H

#include <sys/types.h>

/* A watch on one process. At most one of its two descriptors is open, and it stays open until our
 * own process ends. */
struct exit_watch {
    int pidfd; /* A pidfd, which becomes readable when the process ends. */
    /* The file /proc/PID/stat, used where there are no pidfds (before Linux 5.3). The caller must
     * then call exit_watch_has_ended() periodically. */
    int stat;
};
#define EXIT_WATCH_NONE ((struct exit_watch){.pidfd = -1, .stat = -1})

/* Starts watching the process `pid`. Returns false and sets errno on failure. */
bool exit_watch_open(struct exit_watch *watch, pid_t pid);
bool exit_watch_has_ended(const struct exit_watch *watch);

#endif
