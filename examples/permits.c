/* A pool of N permits for processes on any host.
 *
 *     permits NAME N      holds a permit until standard input is closed
 *
 * A permit is a counted lock. Each holder has its own token. For several writers, the store needs a
 * rule that accepts several tokens (docs/reference/stores.md). */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include <fencelock/fencelock.h>

/* Releases the lock at the end of the variable's scope. */
static void free_lock(struct fl_lock **lock)
{
    fl_lock_free(*lock);
}
#define SCOPED_LOCK __attribute__((cleanup(free_lock))) struct fl_lock *

static int hold_one(struct fl_client *client, const char *name, uint32_t limit,
                    struct fl_error_info *error)
{
    const struct fl_acquire_options options = {
        .mode = FL_COUNTED, .limit = limit, .wait_ms = 30000};
    SCOPED_LOCK permit = NULL;
    int r = fl_acquire(client, name, &options, &permit, error);

    if (r != 0)
        return r;
    printf("permit %" PRIu64 "\n", fl_lock_token(permit));
    fflush(stdout);
    while (getchar() != EOF) {
    }
    return 0;
}

int main(int argc, char **argv)
{
    struct fl_client *client = NULL;
    struct fl_error_info error = {0};
    int r;

    if (argc != 3 || atoi(argv[2]) <= 0) {
        fprintf(stderr, "usage: permits NAME N\n");
        return 64;
    }
    r = fl_client_new(NULL, NULL, &client, &error);
    if (r == 0)
        r = hold_one(client, argv[1], (uint32_t)atoi(argv[2]), &error);
    if (r != 0)
        fprintf(stderr, "permits: %s\n", error.message);
    fl_client_free(client);
    return r != 0;
}
