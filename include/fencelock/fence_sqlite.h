/* Fencing in SQLite. The functions are inline, so that libfencelock does not depend on a database.
 * Load fence/sqlite.sql first. Link with -lsqlite3.
 *
 *     sqlite3_exec(db, "BEGIN IMMEDIATE", NULL, NULL, NULL);
 *     if (fl_sqlite_claim(db, "invoice/INV-55102", fl_lock_token(lock), &error) != 0)
 *         ... "ROLLBACK", and report error.message
 *
 * Call each function inside the transaction that writes the protected data. SQLite undoes only the
 * failed statement, so roll the transaction back yourself. Returns 0, or fills `error` (NULL is
 * allowed) and returns
 *   FL_E_STALE      a higher token was seen: acquire the lock again
 *   FL_E_NOT_FOUND  the token was not claimed first: a bug in the caller
 *   FL_E_INVALID    no resource, a token of 0, or no open transaction
 *   FL_E_CONFLICT   the database is locked (SQLITE_BUSY): retry the transaction
 *   FL_E_INTERNAL   any other error of SQLite; is fence/sqlite.sql loaded? */
#ifndef FENCELOCK_FENCE_SQLITE_H
#define FENCELOCK_FENCE_SQLITE_H

#include <stdio.h>
#include <string.h>

#include <fencelock/fencelock.h>
#include <sqlite3.h>

static inline int fl_sqlite__code(int r, const char *said)
{
    if ((r & 0xff) == SQLITE_BUSY || (r & 0xff) == SQLITE_LOCKED)
        return FL_E_CONFLICT;
    if (strncmp(said, "fencelock: ", 11) != 0)
        return FL_E_INTERNAL;
    if (strstr(said, "stale token") != NULL)
        return FL_E_STALE;
    return strstr(said, "was not claimed") != NULL ? FL_E_NOT_FOUND : FL_E_INVALID;
}

static inline int fl_sqlite__insert(sqlite3 *db, const char *sql, const char *resource,
                                    uint64_t token, struct fl_error_info *error)
{
    sqlite3_stmt *statement = NULL;
    struct fl_error_info ignored;
    int r;

    if (error == NULL)
        error = &ignored;
    memset(error, 0, sizeof *error);
    if (sqlite3_get_autocommit(db)) {
        snprintf(error->reason, sizeof error->reason, "NO_TRANSACTION");
        snprintf(
            error->message, sizeof error->message,
            "a claim or check outside a transaction protects nothing: run BEGIN IMMEDIATE first");
        return error->code = FL_E_INVALID;
    }
    r = sqlite3_prepare_v2(db, sql, -1, &statement, NULL);
    if (r == SQLITE_OK)
        r = sqlite3_bind_text(statement, 1, resource, -1, SQLITE_TRANSIENT);
    if (r == SQLITE_OK)
        r = sqlite3_bind_int64(statement, 2, (sqlite3_int64)token);
    if (r == SQLITE_OK)
        r = sqlite3_step(statement);
    if (r == SQLITE_ROW) { /* of a shared check */
        error->code = FL_E_STALE;
        snprintf(error->message, sizeof error->message,
                 "fencelock: stale token: a higher one has been seen; acquire the lock again");
    } else if (r != SQLITE_DONE) {
        error->code = fl_sqlite__code(r, sqlite3_errmsg(db));
        snprintf(error->message, sizeof error->message, "%s", sqlite3_errmsg(db));
    }
    sqlite3_finalize(statement);
    return error->code;
}

/* Call it once per lock, before the first read of protected data. */
static inline int fl_sqlite_claim(sqlite3 *db, const char *resource, uint64_t token,
                                  struct fl_error_info *error)
{
    return fl_sqlite__insert(db, "INSERT INTO fencelock_claim VALUES (?, ?)", resource, token,
                             error);
}

/* For later transactions of the same holder. */
static inline int fl_sqlite_check(sqlite3 *db, const char *resource, uint64_t token,
                                  struct fl_error_info *error)
{
    return fl_sqlite__insert(db, "INSERT INTO fencelock_check VALUES (?, ?)", resource, token,
                             error);
}

static inline int fl_sqlite__step(void *db, const char *resource, uint64_t token, bool is_shared,
                                  struct fl_error_info *error)
{
    const char *sql = is_shared ? "SELECT 1 FROM fencelock_fence "
                                  "WHERE resource IN (?1, CAST(?1 AS BLOB)) AND token > ?2"
                                : "INSERT INTO fencelock_claim VALUES (?, ?)";

    return fl_sqlite__insert((sqlite3 *)db, sql, resource, token, error);
}

/* Fences any strict lock: each name by its mode, and slots (fl_lock_fence()). Call it first in each
 * transaction. */
static inline int fl_sqlite_fence(sqlite3 *db, const struct fl_lock *lock,
                                  struct fl_error_info *error)
{
    return fl_lock_fence(lock, fl_sqlite__step, db, error);
}

#endif
