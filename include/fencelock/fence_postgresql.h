/* Fencing in PostgreSQL for users of libpq. The functions are inline, so that libfencelock does not
 * depend on a database. Load fence/postgresql.sql first. Compile with libpq's flags, link with
 * -lpq.
 *
 *     PQclear(PQexec(db, "BEGIN"));
 *     if (fl_pq_claim(db, "invoice/INV-55102", fl_lock_token(lock), &error) != 0)
 *         ... PQclear(PQexec(db, "ROLLBACK")), and report error.message
 *
 * Call each function inside the transaction that writes the protected data. After a failure, roll
 * the transaction back. Returns 0, or fills `error` (NULL is allowed) and returns
 *   FL_E_STALE        a higher token was seen: acquire the lock again
 *   FL_E_NOT_FOUND    the token was not claimed first: a bug in the caller
 *   FL_E_INVALID      no resource, a token of 0, or no open transaction
 *   FL_E_CONFLICT     serialization failure or deadlock: retry the transaction
 *   FL_E_UNREACHABLE  the connection is broken: the transaction's outcome is unknown
 *   FL_E_INTERNAL     any other error of the server; is fence/postgresql.sql loaded? */
#ifndef FENCELOCK_FENCE_POSTGRESQL_H
#define FENCELOCK_FENCE_POSTGRESQL_H

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include <fencelock/fencelock.h>
#include <libpq-fe.h>

static inline int fl_pq__code(const PGconn *db, const char *state)
{
    static const struct {
        const char *state;
        int code;
    } codes[] = {
        {"FL001", FL_E_STALE},    {"FL002", FL_E_NOT_FOUND}, {"22023", FL_E_INVALID},
        {"40001", FL_E_CONFLICT}, {"40P01", FL_E_CONFLICT},
    };

    for (size_t i = 0; state != NULL && i < sizeof codes / sizeof codes[0]; i++)
        if (strcmp(state, codes[i].state) == 0)
            return codes[i].code;
    return PQstatus(db) == CONNECTION_OK ? FL_E_INTERNAL : FL_E_UNREACHABLE;
}

static inline int fl_pq__call(PGconn *db, const char *sql, const char *resource, uint64_t token,
                              struct fl_error_info *error)
{
    const char *values[2] = {resource, NULL};
    struct fl_error_info ignored;
    char number[24];
    PGresult *result;

    if (error == NULL)
        error = &ignored;
    memset(error, 0, sizeof *error);
    if (PQtransactionStatus(db) == PQTRANS_IDLE) {
        snprintf(error->reason, sizeof error->reason, "NO_TRANSACTION");
        snprintf(error->message, sizeof error->message,
                 "a claim or check outside a transaction protects nothing: run BEGIN first");
        return error->code = FL_E_INVALID;
    }
    snprintf(number, sizeof number, "%" PRIu64, token);
    values[1] = number;
    result = PQexecParams(db, sql, 2, NULL, values, NULL, NULL, 0);
    if (PQresultStatus(result) != PGRES_TUPLES_OK) {
        const char *state = PQresultErrorField(result, PG_DIAG_SQLSTATE);
        const char *said = PQresultErrorField(result, PG_DIAG_MESSAGE_PRIMARY);

        error->code = fl_pq__code(db, state);
        snprintf(error->reason, sizeof error->reason, "%s", state != NULL ? state : "");
        snprintf(error->message, sizeof error->message, "%s",
                 said != NULL ? said : PQerrorMessage(db));
    }
    PQclear(result);
    return error->code;
}

/* Call it once per lock, before the first read of protected data. */
static inline int fl_pq_claim(PGconn *db, const char *resource, uint64_t token,
                              struct fl_error_info *error)
{
    return fl_pq__call(db, "SELECT fencelock.claim($1, $2::bigint)", resource, token, error);
}

/* For later transactions of the same holder. */
static inline int fl_pq_check(PGconn *db, const char *resource, uint64_t token,
                              struct fl_error_info *error)
{
    return fl_pq__call(db, "SELECT fencelock.\"check\"($1, $2::bigint)", resource, token, error);
}

/* For shared holders: fails if a writer has claimed the resource since. Claims nothing. */
static inline int fl_pq_check_shared(PGconn *db, const char *resource, uint64_t token,
                                     struct fl_error_info *error)
{
    return fl_pq__call(db, "SELECT fencelock.check_shared($1, $2::bigint)", resource, token, error);
}

static inline int fl_pq__step(void *db, const char *resource, uint64_t token, bool is_shared,
                              struct fl_error_info *error)
{
    if (is_shared)
        return fl_pq_check_shared((PGconn *)db, resource, token, error);
    return fl_pq_claim((PGconn *)db, resource, token, error);
}

/* Fences any strict lock: each name by its mode, and slots (fl_lock_fence()). Call it first in each
 * transaction. With a shared or counted name, call it again before COMMIT: the first claim of a
 * resource does not wait for readers. */
static inline int fl_pq_fence(PGconn *db, const struct fl_lock *lock, struct fl_error_info *error)
{
    return fl_lock_fence(lock, fl_pq__step, db, error);
}

#endif
