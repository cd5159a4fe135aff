/* plain_holder NAME TTL_MS MAX_HOLD_MS: holds a lock until standard input ends, and reports no
 * progress. */
#include <stdio.h>
#include <stdlib.h>

#include <fencelock/fencelock.h>

#define PATIENCE_MS 60000

int main(int argc, char **argv)
{
    struct fl_client_options options = {.timeout_ms = PATIENCE_MS};
    struct fl_acquire_options wanted = {0};
    struct fl_error_info error;
    struct fl_client *client;
    struct fl_lock *lock;

    if (argc != 4)
        return EXIT_FAILURE;
    options.ttl_ms = (uint32_t)strtoul(argv[2], NULL, 10);
    wanted.max_hold_ms = (uint32_t)strtoul(argv[3], NULL, 10);
    if (fl_client_new(NULL, &options, &client, &error) < 0 ||
        fl_acquire(client, argv[1], &wanted, &lock, &error) < 0) {
        puts(error.message);
        return EXIT_FAILURE;
    }
    puts("held");
    fflush(stdout);
    (void)getchar();
    fl_lock_free(lock);
    fl_client_free(client);
    return EXIT_SUCCESS;
}
