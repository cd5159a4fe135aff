#include "store/store.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "base/process.h"
#include "store/store_log.h"
#include "store/store_snapshot.h"

/* A start needs memory for one segment and its entries; raft/memory.c keeps this free. */
#define SEGMENT_BYTES_DEFAULT (UINT64_C(16) << 20)
#define SEGMENT_BYTES_MIN     1024u
#define RESERVE_BYTES_DEFAULT (UINT64_C(64) << 20)
/* How often a full disk is tried again. */
#define FULL_RETRY_MS 200
/* After this idle time the log gets a marker, which makes damage to its end detectable. */
#define IDLE_MARK_MS 1000
/* The reserve is released in this many parts. */
#define RESERVE_PIECES 16
/* The smallest segment that is made from the reserve. */
#define SEGMENT_BYTES_FULL_MIN 4096u

enum job_type {
    JOB_APPEND,
    JOB_COMPACT,
    JOB_RESET,
    JOB_DISCARD,
    JOB_VOTE,
    JOB_PROBE,
    JOB_COMMIT,
    JOB_UNLINK,
    JOB_TASK
};

struct job {
    enum job_type type;
    struct fl_append *append;          /* owned */
    size_t len;                        /* of its records, which follow those of the previous job */
    uint64_t index;                    /* for a compaction, a reset, or a snapshot to remove */
    struct fl_snapshot_commit *commit; /* borrowed */
    struct fl_store_task *task;        /* borrowed */
    char *path;                        /* owned: of a file to remove */
};

/* Pending work for the disk: jobs, and the records of all appends in one buffer. */
struct batch {
    struct job *jobs; /* owned */
    size_t n, capacity;
    struct fl_buf records;
};

/* Durable appends that the owner has not fetched yet. */
struct completions {
    struct fl_append **appends; /* owned, from `head` on */
    size_t head, n, capacity;
};

struct fl_store {
    struct fl_store_files files;
    int lock;
    bool synchronous;
    void (*wake)(void *ctx);
    void *wake_ctx;

    /* Used by the owner. */
    uint64_t queued_next; /* index after the last entry queued */

    /* Shared by the owner and the thread. */
    pthread_mutex_t mutex;
    pthread_cond_t work, done;
    pthread_t thread;
    struct batch queued;
    struct completions completions;
    struct fl_snapshot_list snapshots;
    struct fl_vote
        queued_vote; /* only the owner changes it, so the owner reads it without the mutex */
    uint64_t durable_term, durable_voted_for;
    struct fl_starts durable_starts;
    bool is_stopping, is_resetting;
    atomic_bool is_full;
    atomic_uint votes_done; /* jobs that the owner has not fetched yet */

    /* Used by the thread (in a synchronous store by the owner). */
    struct batch batch;  /* being written */
    size_t batch_at;     /* finished jobs */
    size_t records_from; /* start of the next job's records */
    size_t records_at;   /* end of the durable records */
    struct fl_vote_file vote;
    struct fl_log log;
    struct fl_reserve reserve;
    uint64_t segment_bytes;
    struct fl_timing write_time; /* read by the owner */
    _Atomic uint64_t written_bytes;
    bool has_background_work; /* there are files to prepare or to remove */
};

void fl_store_recovered_deinit(struct fl_store_recovered *recovered)
{
    fl_snapshot_unref(recovered->snapshot);
    for (unsigned i = 0; i < recovered->n; i++)
        fl_entry_unref(recovered->entries[i]);
    free(recovered->entries);
    *recovered = (struct fl_store_recovered){0};
}

/* --- Queue --- */

static void batch_push(struct batch *batch, struct job job)
{
    if (batch->n == batch->capacity) {
        batch->capacity = fl_grow_capacity(batch->capacity, batch->n + 1, sizeof *batch->jobs);
        batch->jobs = fl_xrealloc(batch->jobs, batch->capacity * sizeof *batch->jobs);
    }
    batch->jobs[batch->n++] = job;
}

static void batch_deinit(struct batch *batch)
{
    for (size_t i = 0; i < batch->n; i++) {
        fl_append_free(batch->jobs[i].append);
        free(batch->jobs[i].path);
    }
    free(batch->jobs);
    fl_buf_deinit(&batch->records);
    *batch = (struct batch){NULL, 0, 0, FL_BUF_INIT};
}

static void completions_push(struct completions *completions, struct fl_append *append)
{
    if (completions->n == completions->capacity) {
        completions->capacity =
            fl_grow_capacity(completions->capacity, completions->n + 1, sizeof append);
        completions->appends =
            fl_xrealloc(completions->appends, completions->capacity * sizeof append);
    }
    completions->appends[completions->n++] = append;
}

static void push_job(struct fl_store *store, struct job job)
{
    pthread_mutex_lock(&store->mutex);
    batch_push(&store->queued, job);
    pthread_cond_signal(&store->work);
    pthread_mutex_unlock(&store->mutex);
}

/* --- A full disk --- */

static void note_full(struct fl_store *store, bool is_full)
{
    uint64_t piece = store->reserve.size / RESERVE_PIECES;

    if (atomic_exchange(&store->is_full, is_full) == is_full)
        return;
    if (is_full)
        fl_warn("store", "%s: the disk is nearly full; refusing new locks until there is space",
                store->files.directory);
    else
        fl_info("store", "%s: the disk has free space again", store->files.directory);
    if (piece < SEGMENT_BYTES_FULL_MIN)
        piece = SEGMENT_BYTES_FULL_MIN;
    store->log.segment_bytes =
        is_full && piece < store->segment_bytes ? piece : store->segment_bytes;
}

/* Ends the full state if the whole reserve and a normal segment can be allocated. */
static void try_to_leave_full_state(struct fl_store *store)
{
    if (atomic_load(&store->is_full) && fl_reserve__refill(&store->files, &store->reserve) &&
        fl_spare__begin(&store->files, &store->log.spare, store->segment_bytes) == 0)
        note_full(store, false);
}

/* Releases part of the reserve; false: nothing is left. */
static bool release_reserve(struct fl_store *store)
{
    note_full(store, true);
    return fl_reserve__release(&store->files, &store->reserve, store->log.segment_bytes);
}

/* Does some background work between two groups of writes. */
static void store_background_work(struct fl_store *store)
{
    int r = 0;

    try_to_leave_full_state(store);
    if (!atomic_load(&store->is_full))
        r = fl_log__prepare(&store->log);
    if (r < 0)
        note_full(store, true);
    store->has_background_work = fl_trash__step(&store->files, &store->log.trash) || r > 0;
}

/* --- Writing a batch --- */

/* Writes the batch's records up to `end`; false: the disk is full. */
static bool write_records(struct fl_store *store, size_t end)
{
    uint8_t *records = store->batch.records.data;

    for (;;) {
        if (store->records_at < end)
            store->records_at +=
                fl_log__write(&store->log, records + store->records_at, end - store->records_at);
        if (store->records_at == end)
            return true;
        if (!release_reserve(store))
            return false;
    }
}

/* Whether a queued reset makes the pending appends obsolete, so that they need not be written. */
static bool is_overtaken(struct fl_store *store)
{
    bool is_resetting;

    pthread_mutex_lock(&store->mutex);
    is_resetting = store->is_resetting;
    pthread_mutex_unlock(&store->mutex);
    return is_resetting;
}

static void wake_owner(const struct fl_store *store)
{
    if (store->wake != NULL)
        store->wake(store->wake_ctx);
}

static void complete_appends(struct fl_store *store, size_t n)
{
    pthread_mutex_lock(&store->mutex);
    for (size_t i = 0; i < n; i++) {
        struct job *job = &store->batch.jobs[store->batch_at++];

        completions_push(&store->completions, job->append);
        job->append = NULL;
    }
    pthread_mutex_unlock(&store->mutex);
    wake_owner(store);
}

/* Notes in the vote file that the log is durable. A marker would not do: it shares a block with the
 * write, and one fault can damage both. */
static void prove_log_end(struct fl_store *store)
{
    int r = fl_vote_file__bind(&store->files, &store->vote, fl_log__number(&store->log),
                               store->log.tail);

    if (r < 0)
        fl_store__fail(&store->files, "writing", "vote", r);
    store->log.needs_proof = false;
}

/* Consecutive appends become one write. False: the disk is full. */
static bool run_appends(struct fl_store *store)
{
    const struct batch *batch = &store->batch;
    size_t end = store->records_from, n = 0;

    for (; store->batch_at + n < batch->n; n++) {
        const struct job *job = &batch->jobs[store->batch_at + n];

        if (job->type != JOB_APPEND)
            break;
        end += job->len;
    }
    if (!is_overtaken(store)) {
        uint64_t begun_us = fl_monotonic_us();

        if (!write_records(store, end))
            return false;
        if (store->log.needs_proof)
            prove_log_end(store);
        fl_timing_record(&store->write_time, fl_monotonic_us() - begun_us);
        store->written_bytes += end - store->records_from;
    }
    store->records_from = store->records_at = end;
    complete_appends(store, n);
    return true;
}

static bool run_reset(struct fl_store *store, uint64_t next_index)
{
    while (fl_log__reset(&store->log, next_index) == FL_E_NOSPACE)
        if (!release_reserve(store))
            return false;
    pthread_mutex_lock(&store->mutex);
    store->is_resetting = false;
    pthread_cond_signal(&store->done);
    pthread_mutex_unlock(&store->mutex);
    store->batch_at++;
    return true;
}

static void discard_snapshot(struct fl_store *store, uint64_t index)
{
    char name[64];
    int r = fl_trash__add(&store->files, &store->log.trash, fl_snapshot__name(index, name));

    if (r < 0)
        fl_warn("store", "cannot remove the old snapshot %s/%s (%s); it only takes space",
                store->files.directory, name, fl_error_text(r));
}

/* Writes the newest vote, starts and disk states, so later jobs may find nothing left to do. */
static void write_vote(struct fl_store *store)
{
    struct fl_vote *written = &store->vote.vote, wanted;

    pthread_mutex_lock(&store->mutex);
    wanted = store->queued_vote;
    pthread_mutex_unlock(&store->mutex);
    if (wanted.term == written->term && wanted.voted_for == written->voted_for &&
        wanted.starts.n == written->starts.n &&
        memcmp(wanted.disk_states, written->disk_states, sizeof wanted.disk_states) == 0)
        return;
    written->starts = wanted.starts;
    memcpy(written->disk_states, wanted.disk_states, sizeof wanted.disk_states);
    fl_vote_file__set(&store->files, &store->vote, wanted.term, wanted.voted_for);
    pthread_mutex_lock(&store->mutex);
    store->durable_term = wanted.term;
    store->durable_voted_for = wanted.voted_for;
    store->durable_starts = wanted.starts;
    pthread_cond_signal(&store->done);
    pthread_mutex_unlock(&store->mutex);
}

static void commit_snapshot(struct fl_store *store, struct fl_snapshot_commit *commit)
{
    commit->result = fl_snapshot_file_commit(store, commit->path, commit->meta);
    atomic_store(&commit->is_done, true);
}

static bool run_job(struct fl_store *store)
{
    struct job *job = &store->batch.jobs[store->batch_at];

    switch (job->type) {
    case JOB_APPEND:
        return run_appends(store);
    case JOB_RESET:
        return run_reset(store, job->index);
    case JOB_DISCARD:
        discard_snapshot(store, job->index);
        store->batch_at++;
        return true;
    case JOB_VOTE:
    case JOB_PROBE:
        if (job->type == JOB_VOTE)
            write_vote(store);
        else
            fl_vote_file__probe(&store->files, &store->vote);
        store->votes_done++;
        store->batch_at++;
        wake_owner(store);
        return true;
    case JOB_COMMIT:
        commit_snapshot(store, job->commit);
        store->batch_at++;
        wake_owner(store);
        return true;
    case JOB_TASK:
        job->task->run(job->task);
        store->batch_at++;
        wake_owner(store);
        return true;
    case JOB_UNLINK:
        (void)store->files.disk->unlink(store->files.disk, job->path); /* or the next start does */
        free(job->path);
        job->path = NULL;
        store->batch_at++;
        return true;
    case JOB_COMPACT:
        fl_log__compact(&store->log, job->index);
        store->batch_at++;
        return true;
    }
    FL_UNREACHABLE();
}

/* False: waiting for disk space. */
static bool run_batch(struct fl_store *store)
{
    while (store->batch_at < store->batch.n)
        if (!run_job(store))
            return false;
    store->batch.n = store->batch_at = 0;
    store->records_from = store->records_at = 0;
    fl_buf_clear(&store->batch.records);
    return true;
}

/* Call with the mutex held, after the last batch. */
static void take_queued(struct fl_store *store)
{
    struct batch empty = store->batch;

    store->batch = store->queued;
    store->queued = empty;
}

/* --- Thread --- */

/* Waits for work, at most `ms`; false: timeout. Call with the mutex held. */
static bool wait_for_work(struct fl_store *store, unsigned ms)
{
    struct timespec until;

    clock_gettime(CLOCK_MONOTONIC, &until);
    until.tv_sec += ms / 1000;
    until.tv_nsec += (long)(ms % 1000) * 1000000;
    if (until.tv_nsec >= 1000000000) {
        until.tv_sec++;
        until.tv_nsec -= 1000000000;
    }
    return pthread_cond_timedwait(&store->work, &store->mutex, &until) == 0;
}

/* Waits for work, and does background work meanwhile. Call with the mutex held. */
static void store_idle(struct fl_store *store)
{
    bool is_full = atomic_load(&store->is_full);

    if (store->has_background_work) {
        pthread_mutex_unlock(&store->mutex);
        store_background_work(store);
        pthread_mutex_lock(&store->mutex);
        return;
    }
    if (!is_full && store->log.is_marked) {
        pthread_cond_wait(&store->work, &store->mutex);
        return;
    }
    if (wait_for_work(store, is_full ? FULL_RETRY_MS : IDLE_MARK_MS) || store->queued.n != 0)
        return;
    pthread_mutex_unlock(&store->mutex);
    if (is_full)
        try_to_leave_full_state(store);
    else
        fl_log__mark(&store->log);
    pthread_mutex_lock(&store->mutex);
}

/* Writes the current batch, and retries while the disk is full. Call with the mutex held. */
static void store_write(struct fl_store *store)
{
    bool is_done;

    do {
        pthread_mutex_unlock(&store->mutex);
        is_done = run_batch(store);
        if (is_done)
            store_background_work(store);
        pthread_mutex_lock(&store->mutex);
        if (!is_done && !store->is_stopping)
            wait_for_work(store, FULL_RETRY_MS);
    } while (!is_done && !store->is_stopping);
}

static void *store_main(void *ctx)
{
    struct fl_store *store = ctx;

    store->has_background_work = true; /* finds a full disk before the first write does */
    pthread_mutex_lock(&store->mutex);
    for (;;) {
        while (store->queued.n == 0 && !store->is_stopping)
            store_idle(store);
        if (store->queued.n == 0 || store->batch.n != 0)
            break;
        take_queued(store);
        store_write(store);
    }
    pthread_mutex_unlock(&store->mutex);
    return NULL;
}

/* --- Opening --- */

struct names {
    char **names; /* owned */
    size_t n, capacity;
};

struct numbers {
    uint64_t *numbers; /* owned */
    unsigned n;
};

/* The state of fl_store_open(). */
struct opening {
    struct fl_store *store;
    struct names names;
    struct numbers segments;
    struct fl_log_content content;
    struct fl_snapshot *snapshot;
    unsigned n_damaged; /* damaged snapshots that are newer than `snapshot` */
    struct fl_store_fault damage;
    struct fl_store_fault *fault;
};

static void collect_name(void *ctx, const char *name)
{
    struct names *names = ctx;

    if (names->n == names->capacity) {
        names->capacity = fl_grow_capacity(names->capacity, names->n + 1, sizeof(char *));
        names->names = fl_xrealloc(names->names, names->capacity * sizeof(char *));
    }
    names->names[names->n++] = fl_xstrdup(name);
}

static bool ends_with(const char *name, const char *end)
{
    size_t len = strlen(name), end_len = strlen(end);

    return len >= end_len && strcmp(name + len - end_len, end) == 0;
}

static int compare_numbers(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

    return (x > y) - (x < y);
}

static int list_directory(struct opening *o)
{
    const struct fl_store_files *files = &o->store->files;
    int r = files->disk->list(files->disk, files->directory, collect_name, &o->names);

    if (r < 0)
        return fl_store__refuse_io(files, o->fault, r, "listing", "");
    o->segments.numbers = fl_xcalloc(o->names.n, sizeof(uint64_t));
    for (size_t i = 0; i < o->names.n; i++) {
        uint64_t number;

        if (fl_store__parse_name(o->names.names[i], FL_SEGMENT_PREFIX, &number))
            o->segments.numbers[o->segments.n++] = number;
        else if (fl_store__parse_name(o->names.names[i], FL_SNAPSHOT_PREFIX, &number))
            fl_snapshot_list__add(&o->store->snapshots, number);
    }
    qsort(o->segments.numbers, o->segments.n, sizeof(uint64_t), compare_numbers);
    return 0;
}

/* The width of the number in the name of a segment or a snapshot. */
#define NAME_DIGITS 20

static bool is_numbered(const char *name, const char *prefix)
{
    return strncmp(name, prefix, strlen(prefix)) == 0 &&
           strspn(name + strlen(prefix), "0123456789") == NAME_DIGITS;
}

/* The directory may also have files of other programs. */
static bool is_own_temporary_file(const char *name)
{
    if (is_numbered(name, FL_SEGMENT_PREFIX) || is_numbered(name, FL_SNAPSHOT_PREFIX))
        return ends_with(name, ".tmp");
    return strcmp(name, "identity.tmp") == 0 || strcmp(name, "vote.tmp") == 0 ||
           strcmp(name, "spare.tmp") == 0;
}

/* Removes temporary files, and damaged snapshots that a newer one has replaced. */
static int remove_leftovers(struct opening *o)
{
    const struct fl_store_files *files = &o->store->files;

    for (size_t i = 0; i < o->names.n; i++) {
        const char *name = o->names.names[i];
        bool is_damaged =
            is_numbered(name, FL_SNAPSHOT_PREFIX) && ends_with(name, FL_SNAPSHOT_DAMAGED);
        int r;

        if (!is_own_temporary_file(name) && !(is_damaged && o->n_damaged == 0))
            continue;
        r = fl_store__unlink(files, name);
        if (r < 0)
            return fl_store__refuse_io(files, o->fault, r, "removing", name);
    }
    return 0;
}

/* An interrupted first start may have left an empty segment. */
static int check_unused(struct opening *o)
{
    static const struct fl_vote none;
    const struct fl_store_files *files = &o->store->files;
    struct fl_vote_file vote;
    struct fl_log log;
    int r;

    fl_log__init(&log, files, 0);
    if (o->store->snapshots.n != 0 || o->segments.n > 1)
        goto in_use;
    if (o->segments.n == 1) {
        r = fl_log__recover(&log, &none, o->segments.numbers, 1, &o->content, o->fault);
        fl_log__deinit(&log);
        if (r < 0)
            return r;
        if (o->content.n != 0 || log.next_index != 1)
            goto in_use;
    }
    r = fl_vote_file__open(files, &vote, NULL);
    if (r == 0) {
        fl_vote_file__close(files, &vote);
        if (vote.vote.term != 0)
            goto in_use;
    }
    return 0;
in_use:
    fl_log__deinit(&log);
    return fl_store__refuse_damage(files, o->fault,
                                   "%s/identity is missing, but the directory contains data",
                                   files->directory);
}

static int create_store(struct opening *o)
{
    struct fl_store *store = o->store;
    const struct fl_store_files *files = &store->files;
    int r = check_unused(o);

    if (r < 0)
        return r;
    fl_log_content__clear(&o->content);
    r = fl_vote_file__create(files);
    if (r < 0)
        return fl_store__refuse_io(files, o->fault, r, "creating", "vote");
    if (o->segments.n == 0) {
        r = fl_log__reset(&store->log, 1);
        if (r < 0)
            return fl_store__refuse_io(files, o->fault, r, "creating", "log");
        fl_log__deinit(&store->log);
        fl_log__init(&store->log, files, store->segment_bytes);
        o->segments.numbers[0] = 1;
        o->segments.n = 1;
    }
    return fl_store__identity_write(files, o->fault);
}

static uint64_t last_index(const struct opening *o)
{
    return o->store->log.next_index - 1;
}

static uint64_t term_at(const struct opening *o, uint64_t index)
{
    uint64_t start = o->content.start_index;

    if (index < start || index >= start + o->content.n)
        return 0;
    return o->content.entries[index - start]->term;
}

static int refuse_gap(struct opening *o)
{
    uint64_t index = o->snapshot != NULL ? o->snapshot->index : 0;
    const char *directory = o->store->files.directory;

    if (o->n_damaged != 0)
        return fl_store__refuse_damage(
            &o->store->files, o->fault,
            "%.250s; this snapshot cannot be rebuilt from the log (entries %" PRIu64 " to %" PRIu64
            ") and an older snapshot",
            o->damage.text, o->content.start_index, last_index(o));
    return fl_store__refuse_damage(&o->store->files, o->fault,
                                   "%s: the newest snapshot ends at entry %" PRIu64
                                   ", but the log starts at entry %" PRIu64
                                   ": the entries between them are missing",
                                   directory, index, o->content.start_index);
}

/* Checks that the log continues the snapshot. If the node stopped while it installed a received
 * snapshot, the old log is still there: then it is dropped. */
static int join_snapshot_and_log(struct opening *o)
{
    struct fl_store *store = o->store;
    uint64_t index = o->snapshot != NULL ? o->snapshot->index : 0;

    if (o->content.start_index > index + 1)
        return refuse_gap(o);
    if (o->n_damaged != 0) {
        if (last_index(o) < store->snapshots.indexes[store->snapshots.n - 1])
            return refuse_gap(o);
        fl_error("store", "%s; using the previous snapshot and the log instead", o->damage.text);
        fl_snapshot__set_aside(&store->files, &store->snapshots, o->n_damaged);
    }
    if (index != 0 && (last_index(o) < index || (index >= o->content.start_index &&
                                                 term_at(o, index) != o->snapshot->term))) {
        int r = fl_log__reset(&store->log, index + 1);

        if (r < 0)
            return fl_store__refuse_io(&store->files, o->fault, r, "replacing", "log");
        fl_log_content__clear(&o->content);
        o->content.start_index = index + 1;
    }
    return 0;
}

/* `start`: see struct fl_store_config. */
static int recover_store(struct opening *o, uint64_t start)
{
    struct fl_store *store = o->store;
    const struct fl_store_files *files = &store->files;
    struct fl_starts *starts = &store->vote.vote.starts;
    int r = fl_vote_file__open(files, &store->vote, o->fault);

    if (r < 0)
        return r;
    if (o->segments.n == 0)
        return fl_store__refuse_damage(files, o->fault, "%s: all log files are missing",
                                       files->directory);
    r = fl_snapshot__load_newest(files, &store->snapshots, &o->snapshot, &o->n_damaged, &o->damage);
    if (r < 0)
        return fl_store__refuse(o->fault, r, "%s", o->damage.text);
    r = fl_log__recover(&store->log, &store->vote.vote, o->segments.numbers, o->segments.n,
                        &o->content, o->fault);
    if (r == 0)
        r = join_snapshot_and_log(o);
    if (r == 0)
        r = remove_leftovers(o);
    if (r < 0)
        return r;
    fl_log__mark(&store->log);
    r = fl_store__sync_directory(files);
    if (r < 0)
        return fl_store__refuse_io(files, o->fault, r, "fsync", "");
    if (start != 0)
        starts->ids[++starts->n % FL_STARTS_KEPT] = start;
    r = fl_vote_file__bind(files, &store->vote, fl_log__number(&store->log), store->log.tail);
    if (r < 0)
        return fl_store__refuse_io(files, o->fault, r, "writing", "vote");
    store->queued_next = store->log.next_index;
    store->queued_vote = store->vote.vote;
    store->durable_term = store->vote.vote.term;
    store->durable_voted_for = store->vote.vote.voted_for;
    store->durable_starts = store->vote.vote.starts;
    return 0;
}

static int open_reserve(struct opening *o, uint64_t size)
{
    struct fl_store *store = o->store;
    int r = fl_reserve__open(&store->files, &store->reserve, size);

    if (r == FL_E_NOSPACE) {
        note_full(store, true);
        return 0;
    }
    return r < 0 ? fl_store__refuse_io(&store->files, o->fault, r, "creating", "reserve") : 0;
}

/* Also syncs the parent of an existing directory, in case its creator did not. */
static int make_directory(const struct fl_store_files *files, struct fl_store_fault *fault)
{
    struct fl_disk *disk = files->disk;
    char parent[sizeof files->directory];
    int made = disk->make_directory(disk, files->directory);
    char *slash;
    int r;

    if (made < 0 && made != FL_E_EXISTS)
        return fl_store__refuse_io(files, fault, made, "mkdir", "");
    strcpy(parent, files->directory);
    slash = strrchr(parent, '/');
    if (slash == NULL)
        strcpy(parent, ".");
    else
        slash[slash == parent ? 1 : 0] = '\0';
    r = disk->sync_directory(disk, parent);
    if (r == FL_E_DENIED && made == FL_E_EXISTS)
        return 0; /* we do not own the parent, so others created the directory, long ago */
    return r < 0 ? fl_store__refuse_io(files, fault, r, "fsync of the parent directory", "") : 0;
}

static int lock_directory(struct fl_store *store, struct fl_store_fault *fault)
{
    char path[FL_STORE_PATH_MAX];

    store->lock =
        store->files.disk->lock(store->files.disk, fl_store__path(&store->files, "lock", path));
    if (store->lock == FL_E_BUSY)
        return fl_store__refuse(fault, FL_E_BUSY, "%s is in use by another process",
                                store->files.directory);
    return store->lock < 0
               ? fl_store__refuse_io(&store->files, fault, store->lock, "locking", "lock")
               : 0;
}

static int open_files(struct opening *o, const struct fl_store_config *config)
{
    int r = make_directory(&o->store->files, o->fault);

    if (r == 0)
        r = lock_directory(o->store, o->fault);
    if (r == 0)
        r = list_directory(o);
    if (r < 0)
        return r;
    r = fl_store__identity_check(&o->store->files, o->fault);
    if (r == FL_E_NOT_FOUND)
        r = create_store(o);
    if (r == 0)
        r = recover_store(o, config->start);
    if (r == 0)
        r = open_reserve(o, config->reserve_bytes != 0 ? config->reserve_bytes
                                                       : RESERVE_BYTES_DEFAULT);
    return r;
}

static struct fl_store *store_new(const struct fl_store_config *config)
{
    struct fl_store *store = fl_xcalloc(1, sizeof *store);
    pthread_condattr_t attr;

    store->files.disk = config->disk != NULL ? config->disk : fl_disk_real();
    strcpy(store->files.directory, config->directory);
    store->files.identity = config->identity;
    store->files.remedy = config->remedy;
    store->files.seed = fl_format_seed(&config->identity);
    store->lock = store->vote.file = store->reserve.file = -1;
    store->synchronous = config->synchronous;
    store->wake = config->wake;
    store->wake_ctx = config->ctx;
    store->segment_bytes =
        config->segment_bytes != 0 ? config->segment_bytes : SEGMENT_BYTES_DEFAULT;
    FL_REQUIRE(store->segment_bytes >= SEGMENT_BYTES_MIN &&
               store->segment_bytes <= FL_SEGMENT_SIZE_MAX);
    fl_log__init(&store->log, &store->files, store->segment_bytes);
    store->log.salvages = config->salvages;
    pthread_mutex_init(&store->mutex, NULL);
    pthread_condattr_init(&attr);
    pthread_condattr_setclock(&attr, CLOCK_MONOTONIC);
    pthread_cond_init(&store->work, &attr);
    pthread_cond_init(&store->done, &attr);
    pthread_condattr_destroy(&attr);
    return store;
}

void fl_store__free(struct fl_store *store)
{
    struct completions *completions = &store->completions;

    fl_log__deinit(&store->log);
    fl_reserve__close(&store->files, &store->reserve);
    fl_vote_file__close(&store->files, &store->vote);
    if (store->lock >= 0)
        store->files.disk->close(store->files.disk, store->lock);
    fl_snapshot_list__deinit(&store->snapshots);
    batch_deinit(&store->queued);
    batch_deinit(&store->batch);
    while (completions->head < completions->n)
        fl_append_free(completions->appends[completions->head++]);
    free(completions->appends);
    pthread_mutex_destroy(&store->mutex);
    pthread_cond_destroy(&store->work);
    pthread_cond_destroy(&store->done);
    free(store);
}

static void opening_hand_over(struct opening *o, struct fl_store_recovered *ret_recovered)
{
    const struct fl_vote *vote = &o->store->vote.vote;

    *ret_recovered = (struct fl_store_recovered){
        .is_new =
            o->snapshot == NULL && o->content.n == 0 && vote->term <= 1 && vote->voted_for == 0,
        .is_salvaged = o->store->log.is_salvaged,
        .term = vote->term,
        .voted_for = vote->voted_for,
        .snapshot = o->snapshot,
        .start_index = o->content.start_index,
        .entries = o->content.entries,
        .n = o->content.n,
    };
    o->snapshot = NULL;
    o->content = (struct fl_log_content){0, NULL, 0, 0};
}

static void opening_deinit(struct opening *o)
{
    for (size_t i = 0; i < o->names.n; i++)
        free(o->names.names[i]);
    free(o->names.names);
    free(o->segments.numbers);
    fl_log_content__clear(&o->content);
    fl_snapshot_unref(o->snapshot);
}

int fl_store_open(const struct fl_store_config *config, struct fl_store_recovered *ret_recovered,
                  struct fl_store **ret_store, struct fl_store_fault *ret_fault)
{
    struct opening o = {.fault = ret_fault};
    int r;

    if (strlen(config->directory) >= sizeof o.store->files.directory)
        return fl_store__refuse(ret_fault, FL_E_INVALID, "the path %.100s... is too long",
                                config->directory);
    o.store = store_new(config);
    r = open_files(&o, config);
    if (r == 0 && !config->synchronous &&
        fl_thread_start(&o.store->thread, store_main, o.store) < 0)
        r = fl_store__refuse(ret_fault, FL_E_NOMEM,
                             "%s: cannot start the thread that writes to disk", config->directory);
    if (r < 0) {
        fl_store__free(o.store);
    } else {
        opening_hand_over(&o, ret_recovered);
        *ret_store = o.store;
    }
    opening_deinit(&o);
    return r;
}

/* --- Closing --- */

/* Records the durable end of the log, in the log and in the vote file. */
static void store_finish(struct fl_store *store)
{
    int r;

    while (fl_trash__step(&store->files, &store->log.trash))
        continue;
    fl_log__mark(&store->log);
    r = fl_vote_file__bind(&store->files, &store->vote, fl_log__number(&store->log),
                           store->log.tail);
    if (r < 0 && r != FL_E_NOSPACE)
        fl_store__fail(&store->files, "writing", "vote", r);
}

void fl_store_close(struct fl_store *store)
{
    if (store == NULL)
        return;
    if (store->synchronous) {
        fl_store_run(store);
    } else {
        pthread_mutex_lock(&store->mutex);
        store->is_stopping = true;
        pthread_cond_signal(&store->work);
        pthread_mutex_unlock(&store->mutex);
        pthread_join(store->thread, NULL);
    }
    store_finish(store);
    fl_store__free(store);
}

/* --- Votes and entries --- */

void fl_store_set_disk_states(struct fl_store *store,
                              const struct fl_disk_state states[FL_DISK_STATES_MAX])
{
    pthread_mutex_lock(&store->mutex);
    memcpy(store->queued_vote.disk_states, states, sizeof store->queued_vote.disk_states);
    pthread_mutex_unlock(&store->mutex);
    push_job(store, (struct job){.type = JOB_VOTE});
}

const struct fl_disk_state *fl_store_disk_states(const struct fl_store *store)
{
    return store->queued_vote.disk_states;
}

void fl_store_repeat_start(struct fl_store *store)
{
    struct fl_starts *starts = &store->queued_vote.starts;
    uint64_t start = fl_starts_last(starts);

    pthread_mutex_lock(&store->mutex);
    starts->ids[++starts->n % FL_STARTS_KEPT] = start;
    pthread_mutex_unlock(&store->mutex);
    push_job(store, (struct job){.type = JOB_VOTE});
}

struct fl_starts fl_store_starts(struct fl_store *store)
{
    struct fl_starts starts;

    pthread_mutex_lock(&store->mutex);
    starts = store->durable_starts;
    pthread_mutex_unlock(&store->mutex);
    return starts;
}

void fl_store_queue_vote(struct fl_store *store, uint64_t term, uint64_t voted_for)
{
    const struct fl_vote *old = &store->queued_vote;

    FL_REQUIRE(term >= old->term);
    FL_REQUIRE(term > old->term || old->voted_for == 0 ||
               old->voted_for == voted_for); /* R3: one vote per term */
    pthread_mutex_lock(&store->mutex);
    store->queued_vote.term = term;
    store->queued_vote.voted_for = voted_for;
    pthread_mutex_unlock(&store->mutex);
    push_job(store, (struct job){.type = JOB_VOTE});
}

void fl_store_durable_vote(struct fl_store *store, uint64_t *ret_term, uint64_t *ret_voted_for)
{
    pthread_mutex_lock(&store->mutex);
    *ret_term = store->durable_term;
    *ret_voted_for = store->durable_voted_for;
    pthread_mutex_unlock(&store->mutex);
}

void fl_store_queue_probe(struct fl_store *store)
{
    push_job(store, (struct job){.type = JOB_PROBE});
}

unsigned fl_store_complete_votes(struct fl_store *store)
{
    return atomic_exchange(&store->votes_done, 0);
}

void fl_store_set_vote(struct fl_store *store, uint64_t term, uint64_t voted_for)
{
    fl_store_queue_vote(store, term, voted_for);
    if (store->synchronous)
        write_vote(store);
    pthread_mutex_lock(&store->mutex);
    while (store->durable_term != term || store->durable_voted_for != voted_for)
        pthread_cond_wait(&store->done, &store->mutex);
    pthread_mutex_unlock(&store->mutex);
}

/* Appends the records of `append` to the queue; returns their size. */
static size_t put_records(struct fl_store *store, const struct fl_append *append)
{
    struct fl_buf *records = &store->queued.records;
    size_t before = records->len;

    FL_REQUIRE(append->index > 0 && append->index <= store->queued_next);
    if (append->index < store->queued_next)
        fl_format_record_put(records, FL_RECORD_TRUNCATE, append->index, 0, NULL, 0);
    for (unsigned i = 0; i < append->n; i++) {
        const struct fl_entry *entry = append->entries[i];

        fl_format_record_put(records, entry->type, append->index + i, entry->term, entry->data,
                             entry->len);
    }
    store->queued_next = append->index + append->n;
    return records->len - before;
}

void fl_store_append(struct fl_store *store, struct fl_append *append)
{
    pthread_mutex_lock(&store->mutex);
    batch_push(&store->queued, (struct job){JOB_APPEND, append, .len = put_records(store, append)});
    pthread_mutex_unlock(&store->mutex); /* first, or the thread wakes only to wait for it */
    pthread_cond_signal(&store->work);
}

struct fl_append *fl_store_complete(struct fl_store *store)
{
    struct completions *completions = &store->completions;
    struct fl_append *append = NULL;

    pthread_mutex_lock(&store->mutex);
    if (completions->head < completions->n)
        append = completions->appends[completions->head++];
    if (completions->head == completions->n)
        completions->head = completions->n = 0;
    pthread_mutex_unlock(&store->mutex);
    return append;
}

void fl_store_run(struct fl_store *store)
{
    FL_REQUIRE(store->synchronous);
    try_to_leave_full_state(store);
    while (run_batch(store)) {
        do
            store_background_work(store);
        while (store->has_background_work);
        if (store->queued.n == 0)
            return;
        take_queued(store);
    }
}

void fl_store_compact(struct fl_store *store, uint64_t first)
{
    uint64_t needed;

    pthread_mutex_lock(&store->mutex);
    needed = fl_snapshot_list__log_needed(&store->snapshots);
    pthread_mutex_unlock(&store->mutex);
    push_job(store, (struct job){JOB_COMPACT, .index = first < needed ? first : needed});
}

void fl_store_queue_reset(struct fl_store *store, uint64_t next_index)
{
    pthread_mutex_lock(&store->mutex);
    batch_push(&store->queued, (struct job){JOB_RESET, .index = next_index});
    store->queued_next = next_index;
    store->is_resetting = true;
    pthread_cond_signal(&store->work);
    pthread_mutex_unlock(&store->mutex);
}

void fl_store_reset(struct fl_store *store, uint64_t next_index)
{
    fl_store_queue_reset(store, next_index);
    pthread_mutex_lock(&store->mutex);
    if (!store->synchronous)
        while (store->is_resetting)
            pthread_cond_wait(&store->done, &store->mutex);
    pthread_mutex_unlock(&store->mutex);
    if (!store->synchronous)
        return;
    fl_store_run(store);
    if (store->is_resetting)
        fl_store__fail(&store->files, "replacing", "log", FL_E_NOSPACE);
}

bool fl_store_is_full(const struct fl_store *store)
{
    return atomic_load(&store->is_full);
}

void fl_store_written(const struct fl_store *store, struct fl_timing *ret_time, uint64_t *ret_bytes)
{
    fl_timing_copy(&store->write_time, ret_time);
    *ret_bytes = store->written_bytes;
}

/* --- Snapshots --- */

const struct fl_store_files *fl_store__files(const struct fl_store *store)
{
    return &store->files;
}

/* For their removal. Call with the mutex held. */
static void queue_old_snapshots(struct fl_store *store)
{
    uint64_t old;

    while (fl_snapshot_list__take_old(&store->snapshots, &old))
        batch_push(&store->queued, (struct job){JOB_DISCARD, .index = old});
    pthread_cond_signal(&store->work);
}

void fl_store__pin_snapshot(struct fl_store *store, struct fl_snapshot_pin *pin)
{
    pthread_mutex_lock(&store->mutex);
    fl_snapshot_list__pin(&store->snapshots, pin);
    pthread_mutex_unlock(&store->mutex);
}

void fl_store__unpin_snapshot(struct fl_store *store, const struct fl_snapshot_pin *pin)
{
    pthread_mutex_lock(&store->mutex);
    fl_snapshot_list__unpin(&store->snapshots, pin);
    queue_old_snapshots(store);
    pthread_mutex_unlock(&store->mutex);
}

int fl_snapshot_file_commit(struct fl_store *store, const char *temporary_path,
                            struct fl_snapshot *meta)
{
    int r = fl_snapshot__place(&store->files, temporary_path, meta);

    if (r < 0)
        return r;
    pthread_mutex_lock(&store->mutex);
    fl_snapshot_list__add(&store->snapshots, meta->index);
    queue_old_snapshots(store);
    pthread_mutex_unlock(&store->mutex);
    return 0;
}

void fl_store_queue_commit(struct fl_store *store, struct fl_snapshot_commit *commit)
{
    atomic_store(&commit->is_done, false);
    push_job(store, (struct job){JOB_COMMIT, .commit = commit});
}

void fl_store_queue_unlink(struct fl_store *store, const char *temporary_path)
{
    push_job(store, (struct job){JOB_UNLINK, .path = fl_xstrdup(temporary_path)});
}

void fl_store_queue_task(struct fl_store *store, struct fl_store_task *task)
{
    push_job(store, (struct job){JOB_TASK, .task = task});
}

/* --- Identity --- */

uint64_t fl_store_server(const struct fl_store *store)
{
    return fl_server_id(store->files.identity.directory, store->files.identity.node_id);
}

void fl_store_set_instance(struct fl_store *store, uint64_t instance)
{
    struct fl_store_fault fault;

    if (store->files.identity.instance == instance)
        return;
    store->files.identity.instance = instance;
    if (fl_store__identity_write(&store->files, &fault) < 0)
        store->files.disk->fail(store->files.disk, fault.text);
}

uint64_t fl_store_instance(const struct fl_store *store)
{
    return store->files.identity.instance;
}

/* --- For tests --- */

bool fl_store__is_idle(const struct fl_store *store)
{
    return store->queued.n == 0 && store->batch.n == 0;
}

bool fl_store__is_marked(const struct fl_store *store)
{
    return store->log.is_marked;
}
