/* The file of `fencelock acquire --hold-session FILE`, for scripts, `fencelock release` and
 * systemd's EnvironmentFile. It is enough to release the lock from any host.
 *
 * The keeper process holds a write lock on the file (OFD: it belongs to the open file, and testing
 * it needs no PID), and ends when the file is removed. */
#ifndef FL_CLI_KEEPER_H
#define FL_CLI_KEEPER_H

#include <stdbool.h>
#include <stdint.h>

struct keeper_record {
    char name[513], session[40];
    uint64_t token, fast_token; /* 0: none */
    long pid;                   /* of the keeper; for scripts, never read back */
    char lost[128];             /* why the lock was lost; empty: it is held */
};

bool keeper_write(int file, const struct keeper_record *record);
/* Adds a line to the file. */
void keeper_write_lost(int file, const char *why);
/* False: no lock is recorded in the file. */
bool keeper_read(int file, struct keeper_record *ret_record);
/* False: another process has locked the file. */
bool keeper_lock(int file);

#endif
