/* An application that frees all that it gets. For each line of its input, it runs the cycle of that
 * name, and repeats the line. library_leaks.py measures it in between. */
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <fencelock/admin.h>
#include <fencelock/election.h>
#include <fencelock/fencelock.h>
#include <fencelock/inspect.h>
#include <fencelock/lease.h>

#define LONG_MS            600000
#define EXPECT(code, call) expect(code, call, #call)

static const enum fl_lock_tier tiers[] = {FL_STRICT, FL_FAST};
static const struct fl_client_options patient = {.ttl_ms = 60000, .timeout_ms = 60000};
static struct fl_client *client;
static sem_t event, ended;

static void expect(int wanted, int code, const char *what)
{
    if (code == wanted)
        return;
    fprintf(stderr, "%s: %s\n", what, fl_strerror(code));
    exit(EXIT_FAILURE);
}

static struct fl_lock *take(struct fl_client *by, const char *name, enum fl_lock_tier tier)
{
    const struct fl_acquire_options options = {.tier = tier, .wait_ms = LONG_MS};
    struct fl_lock *lock;

    EXPECT(0, fl_acquire(by, name, &options, &lock, NULL));
    return lock;
}

static void on_cancelled(void *ctx, int code, void *result, const struct fl_error_info *error)
{
    (void)ctx, (void)result, (void)error;
    EXPECT(FL_E_CLOSED, code);
    sem_post(&ended);
}

static void on_wait_cancelled(void *ctx, int code, struct fl_lock *lock,
                              const struct fl_error_info *error)
{
    on_cancelled(ctx, code, lock, error);
}

static void on_event(void *ctx, const struct fl_watch_event *change)
{
    (void)ctx;
    if (change->kind == FL_WATCH_CAUGHT_UP)
        sem_post(&event);
}

/* Three operations that never end by themselves. */
static void begin_waiting(struct fl_client *by)
{
    for (int i = 0; i < 2; i++) {
        const struct fl_acquire_options options = {.tier = tiers[i], .wait_ms = LONG_MS};

        EXPECT(0, fl_acquire_async(by, "held", &options, on_wait_cancelled, &ended, NULL));
    }
    EXPECT(0, fl_watch_async(by, "h", true, on_event, on_cancelled, &ended, NULL));
    sem_wait(&event);
}

static void await_cancellations(void)
{
    for (int i = 0; i < 3; i++)
        sem_wait(&ended);
}

static void clients(void)
{
    struct fl_client *other;
    struct fl_lock *locks[2];

    EXPECT(0, fl_client_new(NULL, &patient, &other, NULL));
    for (int i = 0; i < 2; i++)
        locks[i] = take(other, "closed", tiers[i]);
    begin_waiting(other);
    fl_client_close(other);
    await_cancellations();
    for (int i = 0; i < 2; i++)
        fl_lock_free(locks[i]);
    fl_client_free(other);
}

static void failures(void)
{
    const struct fl_client_options hasty = {.timeout_ms = 20, .dispatch = true};
    struct fl_client *other;
    struct fl_lock *lock;

    EXPECT(FL_E_INVALID, fl_client_new("localhost:port", NULL, &other, NULL));
    EXPECT(0, fl_client_new(getenv("CLOSED_PORT"), &hasty, &other, NULL));
    EXPECT(FL_E_UNREACHABLE, fl_acquire(other, "L", NULL, &lock, NULL));
    fl_client_free(other);
    EXPECT(FL_E_INVALID, fl_acquire(client, "", NULL, &lock, NULL));
}

static void locks(void)
{
    for (int i = 0; i < 2; i++) {
        struct fl_lock *lock = take(client, "L", tiers[i]);

        EXPECT(0, fl_release(lock, NULL));
        fl_lock_free(lock);
    }
}

static void leases(void)
{
    const struct fl_acquire_options options = {.lease_ms = LONG_MS, .value = "mine"};
    const struct fl_set_member members[] = {{.name = "a"}, {.name = "b"}};
    struct fl_lock *lock;

    EXPECT(0, fl_acquire_all(client, members, 2, &options, &lock, NULL));
    EXPECT(0, fl_extend(lock, LONG_MS, NULL));
    EXPECT(0, fl_release(lock, NULL));
    fl_lock_free(lock);
    EXPECT(0, fl_acquire(client, "a", &options, &lock, NULL));
    EXPECT(0, fl_release_lease(client, "a", fl_lock_lease_id(lock), NULL));
    fl_lock_free(lock);
}

static void waits(void)
{
    struct fl_lock *lock;

    EXPECT(FL_E_TIMEOUT,
           fl_acquire(client, "held", &(struct fl_acquire_options){.wait_ms = 1}, &lock, NULL));
    begin_waiting(client);
    fl_cancel(client, &ended);
    await_cancellations();
}

static void on_elected(void *ctx, struct fl_election *election, uint64_t token)
{
    (void)ctx, (void)election, (void)token;
    sem_post(&event);
}

static bool until_leader(void *ctx, const struct fl_leader *leader)
{
    (void)ctx;
    return leader == NULL;
}

static void elections(void)
{
    const struct fl_election_options options = {.on_elected = on_elected};
    struct fl_election *election;

    EXPECT(0, fl_election_new(client, "E", &options, &election, NULL));
    sem_wait(&event);
    EXPECT(0, fl_observe_leader(client, "E", until_leader, NULL, NULL));
    EXPECT(0, fl_force_release(client, "E", fl_election_token(election), "us", "test", NULL));
    sem_wait(&event);
    fl_election_free(election);
}

static int discard(void *ctx, const void *data, size_t len)
{
    (void)ctx, (void)data, (void)len;
    return 0;
}

#define QUERY(type, function, ...)                                                                 \
    do {                                                                                           \
        struct type *result;                                                                       \
                                                                                                   \
        EXPECT(0, function(__VA_ARGS__, &result, NULL));                                           \
        type##_free(result);                                                                       \
    } while (0)

static void queries(void)
{
    QUERY(fl_description, fl_describe, client, "held", false, 10);
    QUERY(fl_description, fl_describe_fast, client, "held");
    QUERY(fl_listing, fl_list_names, client, "", NULL, 10);
    QUERY(fl_listing, fl_list_fast_names, client, "", NULL, 10);
    QUERY(fl_history, fl_history, client, "held", 0, 10);
    QUERY(fl_cluster_status, fl_cluster_status, client, true);
    QUERY(fl_session_listing, fl_list_sessions, client, NULL, 10);
    QUERY(fl_claim_listing, fl_list_holds, client, NULL, NULL, 10);
    QUERY(fl_claim_listing, fl_list_waits, client, 10);
    QUERY(fl_busy_client_listing, fl_list_busy_clients, client);
    QUERY(fl_loss_listing, fl_list_losses, client, NULL, 0, NULL, 10);
    QUERY(fl_record_listing, fl_list_record, client, &(struct fl_record_query){.is_prefix = true},
          NULL, 10);
    QUERY(fl_placement_info, fl_placement_get, client);
    EXPECT(0, fl_backup(client, discard, NULL, &(struct fl_backup_info){0}, NULL));
}

int main(void)
{
    static const struct {
        const char *name;
        void (*run)(void);
    } cycles[] = {
        {"clients", clients}, {"failures", failures},   {"locks", locks},     {"leases", leases},
        {"waits", waits},     {"elections", elections}, {"queries", queries},
    };
    char name[32];

    sem_init(&event, 0, 0);
    sem_init(&ended, 0, 0);
    EXPECT(0, fl_client_new(NULL, &patient, &client, NULL));
    while (scanf("%31s", name) == 1) {
        for (size_t i = 0; i < sizeof cycles / sizeof *cycles; i++) {
            if (strcmp(name, cycles[i].name) != 0)
                continue;
            cycles[i].run();
            puts(name);
            fflush(stdout);
        }
    }
    fl_client_free(client);
    return EXIT_SUCCESS;
}
