/* A unary call with retries, on the loop thread. */
#ifndef FL_CLIENT_CALL_H
#define FL_CLIENT_CALL_H

#include "client/job.h"

struct fl_call {
    /* The owner sets these, and the rest to zero. */
    struct fl_cluster *cluster; /* NULL: the home of the request's name, else the configured one */
    const char *path;
    const ProtobufCMessage *request;        /* borrowed until `done` */
    const ProtobufCMessageDescriptor *type; /* of the response; NULL: it is not needed */
    bool is_repeatable;
    bool has_one_attempt;
    bool reads_table;    /* any cluster may answer */
    uint32_t timeout_ms; /* 0: the client's; then a read of the table also tries other clusters */
    /* Runs before each attempt, and may change the request and `route.name`. May be NULL. */
    void (*prepare)(struct fl_call *call);
    /* Runs once, and may free or reuse the call. Owns `response`. `error` NULL: success. */
    void (*done)(struct fl_call *call, void *response, const struct fl_error_info *error);

    struct fl_client *client;
    struct fl_rpc_client_call *rpc; /* NULL: between two attempts */
    struct fl_client_route route;
    bool has_response;
    void *response;
    struct fl_error_info response_error;
    struct fl_error_info last_error; /* of the attempt before this one */
};

/* Retries for at most timeout_ms, as fl_call__unary() does. */
void fl_call__start(struct fl_client *client, struct fl_call *call);
/* The same, but never calls `done` before it returns. FL_E_NOMEM: `done` does not follow. */
int fl_call__try_start(struct fl_client *client, struct fl_call *call);
/* Calls `done` with this error. */
void fl_call__cancel(struct fl_call *call, const struct fl_error_info *error);

/* A job that consists of calls, one at a time. */
struct fl_query {
    struct fl_job job;
    struct fl_call call;
};

/* For job.op. */
void fl_query__start(struct fl_op *op, struct fl_client *client);
void fl_query__cancel(struct fl_op *op, struct fl_client *client,
                      const struct fl_error_info *error);
/* Ends the query of this call. Neither the expected result nor an error: out of memory. */
void fl_query__finish(struct fl_call *call, void *result, const struct fl_error_info *error);

#endif
