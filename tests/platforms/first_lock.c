/* Takes a lock at $FENCELOCK_ENDPOINTS and prints its token, from a callback that needs as much
 * stack as an interpreter. */
#include <inttypes.h>
#include <semaphore.h>
#include <stdio.h>

#include <fencelock/fencelock.h>

static void on_acquired(void *done, int code, struct fl_lock *lock,
                        const struct fl_error_info *error)
{
    volatile char stack[1 << 20];

    for (size_t i = sizeof stack; i > 0; i--)
        stack[i - 1] = 0;
    if (code == 0)
        printf("%" PRIu64 "\n", fl_lock_token(lock));
    else
        puts(error->message);
    fl_lock_free(lock);
    sem_post(done);
}

int main(void)
{
    const struct fl_client_options patient = {.timeout_ms = 60000};
    const struct fl_acquire_options waiting = {.wait_ms = 60000};
    struct fl_error_info error;
    struct fl_client *client;
    sem_t done;

    sem_init(&done, 0, 0);
    if (fl_client_new(NULL, &patient, &client, &error) < 0 ||
        fl_acquire_async(client, "first", &waiting, on_acquired, &done, &error) < 0) {
        puts(error.message);
        return 1;
    }
    sem_wait(&done);
    fl_client_free(client);
    return 0;
}
