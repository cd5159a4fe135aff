/* Error codes.
 *
 * There are three kinds of failure. A bug stops the process (base/assert.h). An external failure
 * (disk, network, memory, invalid input) returns a negative code from the table below. A refusal by
 * the lock service is an answer (core/machine.h), not an error. */
#ifndef FL_BASE_ERROR_H
#define FL_BASE_ERROR_H

#define FL_ERROR_TABLE(X)                                                                          \
    X(NOMEM, -1, "out of memory")                                                                  \
    X(INVALID, -2, "invalid argument")                                                             \
    X(MALFORMED, -3, "malformed data")                                                             \
    X(TOO_BIG, -4, "too large")                                                                    \
    X(CORRUPT, -5, "damaged data")                                                                 \
    X(VERSION, -6, "unknown version")                                                              \
    X(IO, -7, "input/output error")                                                                \
    X(NOSPACE, -8, "no space left")                                                                \
    X(EXISTS, -9, "already exists")                                                                \
    X(NOT_FOUND, -10, "not found")                                                                 \
    X(NOT_LEADER, -11, "not the leader")                                                           \
    X(BUSY, -12, "busy")                                                                           \
    X(AGAIN, -13, "try again")                                                                     \
    X(CLOSED, -14, "closed")                                                                       \
    X(TIMEOUT, -15, "timed out")                                                                   \
    X(UNREACHABLE, -16, "unreachable")                                                             \
    X(DENIED, -17, "denied")                                                                       \
    X(WRONG_PEER, -18, "wrong peer")                                                               \
    X(STALE, -19, "stale token")                                                                   \
    X(LOST, -20, "lock lost")                                                                      \
    X(SESSION_GONE, -21, "session does not exist")                                                 \
    X(PROTOCOL, -22, "protocol error")                                                             \
    X(UNSUPPORTED, -23, "not supported")                                                           \
    X(INTERNAL, -24, "internal error")                                                             \
    X(HELD, -25, "held by another session")                                                        \
    X(NO_LEADER, -26, "no leader")                                                                 \
    X(LIMITED, -27, "limit exceeded")                                                              \
    X(CONFLICT, -28, "in use in another mode")                                                     \
    X(FORKED, -29, "used after fork()")                                                            \
    X(CREDENTIAL, -30, "credential rejected")                                                      \
    X(TLS, -31, "TLS error")                                                                       \
    X(SUPERSEDED, -32, "superseded by a newer request")

enum fl_error {
    FL_OK = 0,
#define X(name, value, text) FL_E_##name = (value),
    FL_ERROR_TABLE(X)
#undef X
};

/* The text from the table, never NULL; "unknown error" for other numbers. */
const char *fl_error_text(int error);

/* The closest code for an errno value. */
int fl_error_from_errno(int errnum);

#endif
