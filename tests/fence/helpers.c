/* fence_sqlite.h and fence_postgresql.h as an application uses them.
 *
 *     helpers sqlite FENCE.SQL | helpers postgresql CONNINFO     (where the fence is loaded) */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <fencelock/fence_postgresql.h>
#include <fencelock/fence_sqlite.h>

static int failures;

static void expect(const char *what, int got, int wanted, const struct fl_error_info *error)
{
    bool ok = got == wanted && error->code == got && (got == 0) == (error->message[0] == '\0');

    printf("%s  %s: %d %s\n", ok ? "ok    " : "FAILED", what, got, error->message);
    failures += !ok;
}

static void exec_or_die(sqlite3 *db, const char *sql)
{
    char *error = NULL;

    if (sqlite3_exec(db, sql, NULL, NULL, &error) == SQLITE_OK)
        return;
    fprintf(stderr, "%s\n", error);
    exit(1);
}

static char *read_file(const char *path)
{
    static char text[65536];
    FILE *file = fopen(path, "r");

    if (file == NULL) {
        perror(path);
        exit(1);
    }
    text[fread(text, 1, sizeof text - 1, file)] = '\0';
    fclose(file);
    return text;
}

/* What a later holder may claim, and what that means for the lock of acquire_set(). */
static const struct {
    const char *resource;
    int code;
} later_claims[] = {{"written", FL_E_STALE},  {"read", FL_E_STALE},     {"gpu", FL_E_STALE},
                    {"gpu\0370", FL_E_STALE}, {"gpu\0379", FL_E_STALE}, {"gpu\03710", FL_E_STALE},
                    {"gpu\03711", 0}};
#define N_LATER_CLAIMS (sizeof later_claims / sizeof later_claims[0])

/* A lease, which needs no open client. Its token is above 1. */
static struct fl_lock *acquire_set(void)
{
    const struct fl_set_member members[] = {
        {.name = "written"},
        {.name = "read", .mode = FL_SHARED},
        {.name = "gpu", .mode = FL_COUNTED, .limit = 12, .take = 11}};
    struct fl_client *client;
    struct fl_lock *lock;

    if (fl_client_new(NULL, &(struct fl_client_options){.timeout_ms = 60000}, &client, NULL) < 0 ||
        fl_acquire(client, "first", NULL, &lock, NULL) < 0)
        exit(1);
    fl_lock_free(lock);
    if (fl_acquire_all(client, members, 3, &(struct fl_acquire_options){.lease_ms = 3600000}, &lock,
                       NULL) < 0)
        exit(1);
    fl_client_free(client);
    return lock;
}

/* The packages sort their claims as texts, so any other order could deadlock with them. */
static int follow_byte_order(void *last, const char *resource, uint64_t token, bool is_shared,
                             struct fl_error_info *error)
{
    (void)token, (void)is_shared, (void)error;
    if (strcmp(last, resource) >= 0)
        return FL_E_INTERNAL;
    strcpy(last, resource);
    return 0;
}

static void try_sqlite_set(sqlite3 *db)
{
    struct fl_lock *lock = acquire_set();
    struct fl_error_info error = {0}; /* only the step would write it */

    expect("byte order", fl_lock_fence(lock, follow_byte_order, (char[32]){0}, &error), 0, &error);
    expect("a set in autocommit", fl_sqlite_fence(db, lock, &error), FL_E_INVALID, &error);
    for (size_t i = 0; i < N_LATER_CLAIMS; i++) {
        exec_or_die(db, "BEGIN IMMEDIATE");
        expect("a set", fl_sqlite_fence(db, lock, &error), 0, &error);
        expect("it claims", fl_sqlite_check(db, "gpu\0370", fl_lock_token(lock), &error), 0,
               &error);
        expect("not as a reader", fl_sqlite_claim(db, "read", 1, &error), 0, &error);
        fl_sqlite_claim(db, later_claims[i].resource, fl_lock_token(lock) + 1, NULL);
        expect("after a later claim", fl_sqlite_fence(db, lock, &error), later_claims[i].code,
               &error);
        exec_or_die(db, "ROLLBACK");
    }
    fl_lock_free(lock);
}

static void try_postgresql_set(PGconn *db)
{
    struct fl_lock *lock = acquire_set();
    struct fl_error_info error;

    expect("a set in autocommit", fl_pq_fence(db, lock, &error), FL_E_INVALID, &error);
    for (size_t i = 0; i < N_LATER_CLAIMS; i++) {
        PQclear(PQexec(db, "BEGIN"));
        expect("a set", fl_pq_fence(db, lock, &error), 0, &error);
        expect("it claims", fl_pq_check(db, "written", fl_lock_token(lock), &error), 0, &error);
        expect("not a counted name", fl_pq_check_shared(db, "gpu", 1, &error), 0, &error);
        fl_pq_claim(db, later_claims[i].resource, fl_lock_token(lock) + 1, NULL);
        expect("after a later claim", fl_pq_fence(db, lock, &error), later_claims[i].code, &error);
        PQclear(PQexec(db, "ROLLBACK"));
    }
    fl_lock_free(lock);
}

static void try_sqlite(const char *fence)
{
    struct fl_error_info error;
    sqlite3 *db, *other;

    sqlite3_open("file:helpers?mode=memory&cache=shared", &db);
    sqlite3_close(db);
    sqlite3_open_v2("file:helpers?mode=memory&cache=shared", &db,
                    SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_URI, NULL);
    sqlite3_open_v2("file:helpers?mode=memory&cache=shared", &other,
                    SQLITE_OPEN_READWRITE | SQLITE_OPEN_URI, NULL);
    exec_or_die(db, "BEGIN IMMEDIATE");
    expect("no fence", fl_sqlite_claim(db, "r", 1, &error), FL_E_INTERNAL, &error);
    exec_or_die(db, "ROLLBACK");
    exec_or_die(db, read_file(fence));
    expect("claim in autocommit", fl_sqlite_claim(db, "r", 5, &error), FL_E_INVALID, &error);
    exec_or_die(db, "BEGIN IMMEDIATE");
    expect("unclaimed", fl_sqlite_check(db, "r", 5, &error), FL_E_NOT_FOUND, &error);
    expect("claim", fl_sqlite_claim(db, "r", 5, &error), 0, &error);
    exec_or_die(db, "COMMIT");
    expect("check in autocommit", fl_sqlite_check(db, "r", 5, &error), FL_E_INVALID, &error);
    exec_or_die(db, "BEGIN IMMEDIATE");
    expect("check", fl_sqlite_check(db, "r", 5, &error), 0, &error);
    expect("equal", fl_sqlite_claim(db, "r", 5, &error), 0, &error);
    expect("stale claim", fl_sqlite_claim(db, "r", 4, &error), FL_E_STALE, &error);
    expect("stale check", fl_sqlite_check(db, "r", 4, &error), FL_E_STALE, &error);
    expect("nonsense", fl_sqlite_claim(db, "r", 0, &error), FL_E_INVALID, &error);
    expect("no resource", fl_sqlite_claim(db, NULL, 9, &error), FL_E_INVALID, &error);
    exec_or_die(other, "BEGIN");
    expect("beside a writer", fl_sqlite_claim(other, "r", 6, &error), FL_E_CONFLICT, &error);
    exec_or_die(db, "ROLLBACK");
    fl_sqlite_claim(other, "r", 6, NULL);
    exec_or_die(other, "COMMIT");
    exec_or_die(db, "BEGIN IMMEDIATE");
    expect("the older one then", fl_sqlite_check(db, "r", 5, &error), FL_E_STALE, &error);
    exec_or_die(db, "ROLLBACK");
    try_sqlite_set(db);
    sqlite3_close(other);
    sqlite3_close(db);
}

/* Ends the open transaction, which may have failed, and begins the next. */
static PGconn *begin_again(PGconn *db)
{
    PQclear(PQexec(db, "COMMIT; BEGIN"));
    return db;
}

static void try_postgresql(const char *conninfo)
{
    PGconn *db = PQconnectdb(conninfo), *other = PQconnectdb(conninfo);
    struct fl_error_info error;

    if (PQstatus(db) != CONNECTION_OK) {
        fprintf(stderr, "%s", PQerrorMessage(db));
        exit(1);
    }
    PQclear(PQexec(db, "DELETE FROM fencelock.fence"));
    try_postgresql_set(db);
    expect("claim in autocommit", fl_pq_claim(db, "r", 5, &error), FL_E_INVALID, &error);
    PQclear(PQexec(db, "BEGIN"));
    expect("unclaimed", fl_pq_check(db, "r", 5, &error), FL_E_NOT_FOUND, &error);
    expect("claim", fl_pq_claim(begin_again(db), "r", 5, &error), 0, &error);
    PQclear(PQexec(db, "COMMIT"));
    expect("check in autocommit", fl_pq_check(db, "r", 5, &error), FL_E_INVALID, &error);
    expect("reader in autocommit", fl_pq_check_shared(db, "r", 6, &error), FL_E_INVALID, &error);
    PQclear(PQexec(db, "BEGIN"));
    expect("check", fl_pq_check(db, "r", 5, &error), 0, &error);
    expect("equal", fl_pq_claim(db, "r", 5, &error), 0, &error);
    expect("reader", fl_pq_check_shared(db, "r", 6, &error), 0, &error);
    expect("stale claim", fl_pq_claim(begin_again(db), "r", 4, &error), FL_E_STALE, &error);
    expect("stale check", fl_pq_check(begin_again(db), "r", 4, &error), FL_E_STALE, &error);
    expect("stale reader", fl_pq_check_shared(begin_again(db), "r", 4, &error), FL_E_STALE, &error);
    expect("nonsense", fl_pq_claim(begin_again(db), "r", 0, &error), FL_E_INVALID, &error);
    expect("no resource", fl_pq_claim(begin_again(db), NULL, 9, &error), FL_E_INVALID, &error);
    PQclear(PQexec(other, "BEGIN ISOLATION LEVEL SERIALIZABLE"));
    PQclear(PQexec(other, "SELECT count(*) FROM fencelock.fence"));
    fl_pq_claim(begin_again(db), "r", 7, NULL);
    begin_again(db);
    expect("an older snapshot", fl_pq_claim(other, "r", 8, &error), FL_E_CONFLICT, &error);
    PQclear(PQexec(other, "ROLLBACK"));
    PQclear(PQexec(other, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE pid <> "
                          "pg_backend_pid() AND backend_type = 'client backend'"));
    expect("a broken connection", fl_pq_claim(db, "r", 9, &error), FL_E_UNREACHABLE, &error);
    PQfinish(db);
    PQfinish(other);
}

int main(int argc, char **argv)
{
    if (argc == 3 && strcmp(argv[1], "sqlite") == 0)
        try_sqlite(argv[2]);
    else if (argc == 3 && strcmp(argv[1], "postgresql") == 0)
        try_postgresql(argv[2]);
    else
        return 64;
    return failures != 0;
}
