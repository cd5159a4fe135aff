/* A small child of the main process of `fencelock run`, which ends together with that process. It
 * blocks all signals, and has a SOCK_SEQPACKET socket to the main process. */
#ifndef FL_CLI_RUN_HELPER_H
#define FL_CLI_RUN_HELPER_H

#include <sys/types.h>

struct run_options;

struct helper {
    pid_t pid;
    int socket; /* -1: there is no helper */
};

#define HELPER_NONE {.socket = -1}

/* Calls `serve` in a new process that `ps` shows as `name`. Returns false and sets errno if the
 * process cannot be started. */
bool helper_start(struct helper *helper, const struct run_options *options, const char *name,
                  void (*serve)(int main_process, void *ctx), void *ctx);
/* Kills and reaps the process, if there is one. */
void helper_stop(struct helper *helper);

#endif
