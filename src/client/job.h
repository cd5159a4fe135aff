/* An operation on the heap, so that one implementation serves the blocking and the asynchronous
 * form of a call. A job is the first member of its allocation. */
#ifndef FL_CLIENT_JOB_H
#define FL_CLIENT_JOB_H

#include "client/client.h"

struct fl_job {
    struct fl_op op; /* the creator sets `start`, and `cancel` */
    struct fl_error_info error;
    fl_done_callback done;
    void *ctx;
};

/* These functions take ownership of `job`, also on failure. `job` NULL: FL_E_NOMEM. */

/* Waits for the job. `ret` is the address of a pointer for its result, as the application gave it.
 */
int fl_job__run(struct fl_client *client, struct fl_job *job, void *ret,
                struct fl_error_info *error);
/* Starts the job. fl_cancel() finds it by `ctx`, unless the creator has set op.has_key. */
int fl_job__start(struct fl_client *client, struct fl_job *job, fl_done_callback done, void *ctx,
                  struct fl_error_info *error);
/* The same for a job with its own op.callback, which frees it. `is_eager`: waits a moment. If the
 * job ends meanwhile, returns FL_AT_ONCE or its error, and the callback does not run. */
int fl_job__post(struct fl_client *client, struct fl_job *job, bool is_eager,
                 struct fl_error_info *error);
/* A callback that only calls `done` with success. NULL: out of memory. */
struct fl_callback *fl_job__new_success(fl_done_callback done, void *ctx);

/* Takes a response, and returns the result of its query. NULL: out of memory. */
typedef void *fl_query_convert(void *response);

/* A job that consists of calls, one at a time. */
struct fl_query {
    struct fl_job job;
    struct fl_client_call call;
    void *request; /* a copy, with its strings; NULL has become "". Repeated fields are borrowed */
    fl_query_convert *convert;
};

/* `size`: of a structure that begins with the query; the rest is zero. Without call.done, the query
 * ends with the converted response, or without a result if `convert` is NULL. NULL: out of memory.
 */
struct fl_job *fl_query__new(size_t size, struct fl_client_call call, fl_query_convert *convert);
/* For call.done. Neither a result nor an error: out of memory. */
void fl_query__finish(struct fl_client_call *call, void *result, const struct fl_error_info *error);
/* Waits for a new query. `ret` as for fl_job__run(), unless `convert` is NULL. */
int fl_query__run(struct fl_client *client, struct fl_client_call call, fl_query_convert *convert,
                  void *ret, struct fl_error_info *error);
/* The same for a call that is safe to repeat. */
int fl_query__get(struct fl_client *client, const ProtobufCMessage *request,
                  fl_query_convert *convert, void *ret, struct fl_error_info *error);

/* Zeroed memory for the application, whose strings point into `response`. Takes the response, which
 * may be NULL. `owner`: another result, which frees this one too, or NULL. NULL: out of memory. */
void *fl_result__new(void *owner, size_t size, void *response);
const void *fl_result__response(const void *result);
void fl_result__free(void *result);

#endif
