#include "client/job.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "client/error_info.h"

void *fl_job__run(struct fl_client *client, struct fl_job *job, int *ret_code,
                  struct fl_error_info *error)
{
    void *result = NULL;

    *ret_code = job != NULL ? fl_client__check(client, error) : fl_error_set_nomem(error);
    if (job != NULL && *ret_code == FL_OK) {
        job->op.error = error;
        *ret_code = fl_client__run(client, &job->op);
        result = job->result;
    }
    free(job);
    return result;
}

static void run_done(struct fl_callback *callback)
{
    struct fl_job *job = FL_CONTAINER_OF(callback, struct fl_job, callback);

    job->done(job->ctx, job->op.code, job->result, &job->error);
    free(job);
}

static void queue_done(struct fl_op *op, struct fl_client *client)
{
    fl_client__call_back(client, &FL_CONTAINER_OF(op, struct fl_job, op)->callback);
}

static int post_job(struct fl_client *client, struct fl_job *job, struct fl_error_info *error)
{
    int r = fl_client__check(client, error);

    if (r < 0)
        return r;
    if (job->done == NULL)
        return fl_error_set_null(error, "done");
    if (fl_client__need_callbacks(client) < 0)
        return fl_error_set_nomem(error);
    return fl_client__post(client, &job->op) < 0 ? fl_error_set_closed(error) : FL_OK;
}

int fl_job__start(struct fl_client *client, struct fl_job *job, fl_done_callback done, void *ctx,
                  struct fl_error_info *error)
{
    int r;

    if (job == NULL)
        return fl_error_set_nomem(error);
    if (!job->op.has_key)
        job->op.key = ctx;
    job->op.has_key = true;
    job->op.error = &job->error;
    job->op.finished = queue_done;
    job->callback.run = run_done;
    job->done = done;
    job->ctx = ctx;
    r = post_job(client, job, error);
    if (r < 0)
        free(job);
    return r;
}

struct fl_callback *fl_job__new_success(fl_done_callback done, void *ctx)
{
    struct fl_job *job = malloc(sizeof *job);

    if (job == NULL)
        return NULL;
    *job = (struct fl_job){.callback.run = run_done, .done = done, .ctx = ctx};
    return &job->callback;
}
