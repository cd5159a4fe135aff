/* The Redis server of `fencelock dev --redis`. */
#ifndef FL_CLI_DEV_DEV_REDIS_H
#define FL_CLI_DEV_DEV_REDIS_H

#include <sys/types.h>

struct dev_redis {
    bool is_wanted;
    unsigned port;
    pid_t pid; /* The server's process ID, or 0 if it is not running. */
};

/* Starts Redis or Valkey with its log in `dir`, and waits until it accepts connections. Prints an
 * error and returns false if it does not start. */
bool dev_redis_start(struct dev_redis *redis, const char *dir);
void dev_redis_stop(struct dev_redis *redis);

#endif
