/* libfencelock over real sockets to a real server, with the n-th allocation of the whole process
 * failing, in whatever library it is made: for n = 0, 1, 2, ... until all goes well.
 *
 *     memory ENDPOINT [STEP]
 *
 * With STEP only every STEPth allocation fails: TLS makes thousands.
 * With FENCELOCK_REDIS set it takes a lock of the fast tier, and needs no ENDPOINT that answers.
 * Says for each kind of outcome how often it came; the exit code is 1 when memory was lost or an
 * outcome is none that fencelock.h promises. A crash is what it looks for, too. */
#include <inttypes.h>
#include <openssl/crypto.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <uv.h>

#include <fencelock/fencelock.h>

#define CODES_MAX 64

/* ---- This program's malloc, which all libraries use ---- */

void *__libc_malloc(size_t size);
void *__libc_calloc(size_t count, size_t size);
void *__libc_realloc(void *old, size_t size);
void __libc_free(void *memory);

static atomic_long fail_at = -1; /* this many allocations from now; negative: none fails */
static atomic_long live;

static bool fails_now(void)
{
    return atomic_load(&fail_at) >= 0 && atomic_fetch_sub(&fail_at, 1) == 0;
}

static void *counted(void *memory)
{
    if (memory != NULL)
        atomic_fetch_add(&live, 1);
    return memory;
}

void *malloc(size_t size)
{
    return fails_now() ? NULL : counted(__libc_malloc(size));
}

void *calloc(size_t count, size_t size)
{
    return fails_now() ? NULL : counted(__libc_calloc(count, size));
}

void *realloc(void *old, size_t size)
{
    if (fails_now())
        return NULL;
    return old == NULL ? counted(__libc_realloc(NULL, size)) : __libc_realloc(old, size);
}

void free(void *memory)
{
    if (memory != NULL)
        atomic_fetch_sub(&live, 1);
    __libc_free(memory);
}

/* libuv ends the process when its table of watched descriptors cannot grow. Nothing that we could
 * do would change that; it is said in src/client/README.md. */
static void *realloc_for_uv(void *old, size_t size)
{
    return old == NULL ? counted(__libc_realloc(NULL, size)) : __libc_realloc(old, size);
}

/* OSSL_STORE_load() crashes if it cannot allocate the decoder of a key (OpenSSL 3.0 to 4.0), as
 * src/client/README.md says. So OpenSSL's allocations succeed while a client reads its files. */
static atomic_bool reads_files;

static void *realloc_for_openssl(void *old, size_t size, const char *file, int line)
{
    (void)file, (void)line;
    return atomic_load(&reads_files) ? realloc_for_uv(old, size) : realloc(old, size);
}

static void *malloc_for_openssl(size_t size, const char *file, int line)
{
    return realloc_for_openssl(NULL, size, file, line);
}

/* ---- What an application does ---- */

static void ignore_loss(void *ctx, struct fl_lock *lock, enum fl_lost_cause cause, const char *by,
                        const char *reason)
{
    (void)ctx, (void)lock, (void)cause, (void)by, (void)reason;
}

/* A set with a lease, and a newest-only wait for one of its names. The names are new each time. */
static int use_kinds(struct fl_client *client)
{
    const struct fl_acquire_options lease = {.lease_ms = 600000, .value = "mine"};
    const struct fl_acquire_options newest = {.wait_ms = 1, .newest_only = true};
    char name[FL_LEASE_ID_SIZE];
    const struct fl_set_member members[] = {{.name = name}, {.name = name + 1}};
    struct fl_lock *lock = NULL, *refused = NULL;
    int r = fl_lease_new_id(name);

    if (r == 0)
        r = fl_acquire_all(client, members, 2, &lease, &lock, NULL);
    if (r == 0)
        r = fl_acquire(client, name, &newest, &refused, NULL);
    if (r == FL_E_TIMEOUT)
        r = fl_extend(lock, 700000, NULL);
    if (r == 0)
        r = fl_release(lock, NULL);
    fl_lock_free(lock);
    return r;
}

static int use(const char *endpoint, long n)
{
    const struct fl_acquire_options wanted = {
        .tier = getenv("FENCELOCK_REDIS") != NULL ? FL_FAST : FL_STRICT};
    struct fl_client_options options = {.ttl_ms = 1000, .timeout_ms = 1000, .on_lost = ignore_loss};
    struct fl_description *description = NULL;
    struct fl_listing *listing = NULL;
    struct fl_client *client = NULL;
    struct fl_lock *lock = NULL;
    struct fl_error_info error;
    char name[32];
    int r;

    snprintf(name, sizeof name, "memory/%ld", n); /* what an earlier turn lost expires in peace */
    atomic_store(&fail_at, n);
    atomic_store(&reads_files, true);
    r = fl_client_new(endpoint, &options, &client, &error);
    atomic_store(&reads_files, false);
    if (r == 0)
        r = fl_acquire(client, name, &wanted, &lock, &error);
    if (r == 0 && wanted.tier == FL_STRICT)
        r = fl_describe(client, name, false, 3, &description, &error);
    if (r == 0 && wanted.tier == FL_STRICT)
        r = fl_list_names(client, "memory/", NULL, 3, &listing, &error);
    if (r == 0)
        r = fl_release(lock, &error);
    if (r == 0 && wanted.tier == FL_STRICT)
        r = use_kinds(client);
    fl_description_free(description);
    fl_listing_free(listing);
    fl_lock_free(lock);
    fl_client_free(client);
    return r;
}

/* The second time only if memory seems lost: a library may keep something for good when it first
 * meets an error. */
static int use_twice(const char *endpoint, long n, long *ret_lost)
{
    long before = atomic_load(&live);
    int r = use(endpoint, n);

    *ret_lost = atomic_load(&live) - before;
    if (*ret_lost <= 0)
        return r;
    before = atomic_load(&live);
    r = use(endpoint, n);
    *ret_lost = atomic_load(&live) - before;
    return r;
}

/* OpenSSL does not always tell that it was memory for which it could not verify a certificate. */
static bool is_promised(int code)
{
    return code == 0 || code == FL_E_NOMEM || code == FL_E_UNREACHABLE ||
           (code == FL_E_TLS && getenv("FENCELOCK_CA") != NULL);
}

int main(int argc, char **argv)
{
    unsigned seen[CODES_MAX] = {0};
    long n, lost, step = argc == 3 ? atol(argv[2]) : 1;
    int r, bad = 0;

    if (argc < 2 || step < 1)
        return 2;
    uv_replace_allocator(malloc, realloc_for_uv, calloc, free);
    CRYPTO_set_mem_functions(malloc_for_openssl, realloc_for_openssl, NULL);
    r = use(argv[1], -1); /* what libraries keep for good, they have after this */
    for (n = 0; r == 0 || n == 0 || atomic_load(&fail_at) < 0; n += step) {
        r = use_twice(argv[1], n, &lost);
        seen[-r < CODES_MAX ? -r : CODES_MAX - 1]++;
        if (!is_promised(r) || lost > 0) {
            printf("allocation %ld fails: %s (%d), %ld allocations are lost\n", n, fl_strerror(r),
                   r, lost);
            bad = 1;
        }
        if (atomic_load(&fail_at) >= 0) /* there were fewer allocations than that */
            break;
    }
    atomic_store(&fail_at, -1);
    for (int i = 0; i < CODES_MAX; i++)
        if (seen[i] != 0)
            printf("%u times: %s\n", seen[i], fl_strerror(-i));
    printf("%ld allocations\n", n);
    return bad;
}
