#include "base/reread.h"

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/background_task.h"
#include "base/file.h"

struct fl_reread {
    struct fl_background_task task;
    fl_secret_reader *read;
    char *secret; /* owned; NULL if the file could not be read */
    char path[];
};

static void read_secret(struct fl_background_task *task)
{
    struct fl_reread *reading = FL_CONTAINER_OF(task, struct fl_reread, task);
    char why[FL_FILE_WHY_BYTES];

    (void)reading->read(reading->path, &reading->secret, why);
}

static void free_reading(struct fl_background_task *task)
{
    struct fl_reread *reading = FL_CONTAINER_OF(task, struct fl_reread, task);

    free(reading->secret);
    free(reading);
}

static struct fl_reread *start_reading(const char *path, fl_secret_reader *read)
{
    size_t size = strlen(path) + 1;
    struct fl_reread *reading = calloc(1, sizeof *reading + size);

    if (reading == NULL)
        return NULL;
    memcpy(reading->path, path, size);
    reading->read = read;
    reading->task = (struct fl_background_task){.work = read_secret, .free = free_reading};
    /* If the task cannot be started, `secret` stays NULL. */
    (void)fl_background_task_start(&reading->task);
    return reading;
}

static char *take_secret(struct fl_reread **reading)
{
    char *secret;

    if (*reading == NULL || !fl_background_task_wait(&(*reading)->task))
        return NULL;
    secret = (*reading)->secret;
    (*reading)->secret = NULL;
    fl_reread_abandon(reading);
    return secret;
}

char *fl_reread(struct fl_reread **reading, const char *path, fl_secret_reader *read)
{
    /* A slow read from an earlier call may have finished long ago, so its result is only a
     * fallback. */
    char *earlier = take_secret(reading), *secret;

    if (*reading == NULL)
        *reading = start_reading(path, read);
    secret = take_secret(reading);
    if (secret == NULL)
        return earlier;
    free(earlier);
    return secret;
}

char *fl_reread_poll(struct fl_reread **reading, const char *path, fl_secret_reader *read)
{
    char *secret;

    if (*reading != NULL && !fl_background_task_is_finished(&(*reading)->task))
        return NULL;
    secret = take_secret(reading);
    *reading = start_reading(path, read);
    return secret;
}

void fl_reread_abandon(struct fl_reread **reading)
{
    if (*reading != NULL)
        fl_background_task_abandon(&(*reading)->task);
    *reading = NULL;
}
