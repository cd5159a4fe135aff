/* The store on the machine's disk, with its thread. tests/crash tests power cuts. */
#include "../test.h"

#include <fcntl.h>
#include <semaphore.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/error.h"
#include "base/hash.h"
#include "base/log.h"
#include "raft/engine.h"
#include "store/disk.h"
#include "store/store.h"
#include "store/store_format.h"

struct world {
    char root[64], directory[96];
    struct fl_store_config config;
    struct fl_store *store;
    struct fl_store_recovered found;
    struct fl_store_fault fault;
    sem_t woken;
};

static void on_wake(void *ctx)
{
    sem_post(&((struct world *)ctx)->woken);
}

static struct world *setup(void)
{
    struct world *w = fl_xcalloc(1, sizeof *w);

    snprintf(w->root, sizeof w->root, "/tmp/fl-store-XXXXXX");
    assert_non_null(mkdtemp(w->root));
    snprintf(w->directory, sizeof w->directory, "%s/n1", w->root);
    sem_init(&w->woken, 0, 0);
    w->config = (struct fl_store_config){
        .directory = w->directory,
        .identity = {.cluster_id = "a test cluster", .group_id = 2, .node_id = 1},
        .segment_bytes = 64 * 1024,
        .reserve_bytes = 64 * 1024,
        .wake = on_wake,
        .ctx = w,
    };
    return w;
}

static void teardown(struct world *w)
{
    char command[128];

    fl_store_recovered_deinit(&w->found);
    fl_store_close(w->store);
    snprintf(command, sizeof command, "rm -rf %s", w->root);
    assert_int_equal(system(command), 0);
    sem_destroy(&w->woken);
    free(w);
}
FIXTURE(setup, teardown)

static int try_open(struct world *w)
{
    fl_store_recovered_deinit(&w->found);
    fl_store_close(w->store);
    w->store = NULL;
    return fl_store_open(&w->config, &w->found, &w->store, &w->fault);
}

static void reopen(struct world *w)
{
    int r = try_open(w);

    if (r != 0)
        fail_msg("%s: %s", fl_error_text(r), w->fault.text);
}

/* Appends entries of these texts at `index`, in `term`, as one append. */
static void append(struct world *w, uint64_t index, uint64_t term, unsigned n, const char **texts)
{
    struct fl_append *append = fl_xcalloc(1, sizeof *append);

    append->index = index;
    append->n = n;
    append->entries = fl_xcalloc(n, sizeof(struct fl_entry *));
    for (unsigned i = 0; i < n; i++)
        append->entries[i] =
            fl_entry_new(FL_ENTRY_COMMAND, term, texts[i], (uint32_t)strlen(texts[i]));
    fl_store_append(w->store, append);
}

#define APPEND(w, index, term, ...)                                                                \
    append((w), (index), (term), sizeof((const char *[]){__VA_ARGS__}) / sizeof(const char *),     \
           (const char *[]){__VA_ARGS__})

/* Waits for the next durable append and returns its index. */
static uint64_t completed(struct world *w)
{
    struct fl_append *append;
    uint64_t index;

    while ((append = fl_store_complete(w->store)) == NULL)
        assert_int_equal(sem_wait(&w->woken), 0);
    index = append->index;
    fl_append_free(append);
    return index;
}

static void expect_entry(const struct world *w, uint64_t index, uint64_t term, const char *text)
{
    const struct fl_entry *entry;

    assert_in_range(index, w->found.start_index, w->found.start_index + w->found.n - 1);
    entry = w->found.entries[index - w->found.start_index];
    assert_int_equal(entry->term, term);
    assert_int_equal(entry->type, FL_ENTRY_COMMAND);
    assert_int_equal(entry->len, strlen(text));
    assert_memory_equal(entry->data, text, entry->len);
}

TEST_WITH(a_directory_is_new_until_the_first_write, struct world *w)
{
    reopen(w);
    assert_true(w->found.is_new);
    assert_int_equal(w->found.start_index, 1);
    reopen(w);
    assert_true(w->found.is_new);
    APPEND(w, 1, 1, "first");
    reopen(w);
    assert_false(w->found.is_new);
}

TEST_WITH(entries_and_the_vote_come_back, struct world *w)
{
    reopen(w);
    fl_store_set_vote(w->store, 3, 0);
    fl_store_set_vote(w->store, 3, 5);
    APPEND(w, 1, 1, "a", "b");
    APPEND(w, 3, 3, "c");
    assert_int_equal(completed(w), 1);
    assert_int_equal(completed(w), 3);
    reopen(w);
    assert_int_equal(w->found.term, 3);
    assert_int_equal(w->found.voted_for, 5);
    assert_int_equal(w->found.n, 3);
    expect_entry(w, 1, 1, "a");
    expect_entry(w, 2, 1, "b");
    expect_entry(w, 3, 3, "c");
}

/* A new leader's entries replace uncommitted ones. */
TEST_WITH(a_truncated_suffix_does_not_come_back, struct world *w)
{
    reopen(w);
    APPEND(w, 1, 1, "a", "b", "c", "d");
    APPEND(w, 2, 2, "B");
    reopen(w);
    assert_int_equal(w->found.n, 2);
    expect_entry(w, 1, 1, "a");
    expect_entry(w, 2, 2, "B");
    APPEND(w, 3, 2, "C");
    reopen(w);
    assert_int_equal(w->found.n, 3);
    expect_entry(w, 3, 2, "C");
}

TEST_WITH(a_long_log_spans_segments, struct world *w)
{
    char text[8000];

    memset(text, 'x', sizeof text - 1);
    text[sizeof text - 1] = '\0';
    reopen(w);
    for (uint64_t i = 1; i <= 50; i++)
        APPEND(w, i, 1, text);
    for (uint64_t i = 1; i <= 50; i++)
        assert_int_equal(completed(w), i);
    reopen(w);
    assert_int_equal(w->found.n, 50);
    expect_entry(w, 50, 1, text);
}

TEST_WITH(an_entry_larger_than_a_segment_fits, struct world *w)
{
    char *text = fl_xalloc(200000);

    memset(text, 'y', 199999);
    text[199999] = '\0';
    reopen(w);
    APPEND(w, 1, 1, "small", text, "small again");
    reopen(w);
    assert_int_equal(w->found.n, 3);
    expect_entry(w, 2, 1, text);
    expect_entry(w, 3, 1, "small again");
    free(text);
}

/* In a child process; waits for its end. */
static bool opens_beside_us(struct world *w)
{
    struct fl_store_recovered found;
    struct fl_store *other;
    int status;
    pid_t child = fork();

    if (child == 0) {
        int r = fl_store_open(&w->config, &found, &other, &w->fault);

        _exit(r == 0 ? 0 : r == FL_E_BUSY && strstr(w->fault.text, w->directory) != NULL ? 1 : 2);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFEXITED(status) && WEXITSTATUS(status) < 2);
    return WEXITSTATUS(status) == 0;
}

TEST_WITH(two_processes_cannot_open_the_same_store, struct world *w)
{
    reopen(w);
    assert_false(opens_beside_us(w));
}

/* It may live for a moment after its parent was killed. */
TEST_WITH(a_child_process_does_not_keep_the_store_open, struct world *w)
{
    int ends[2];
    pid_t child;

    reopen(w);
    assert_int_equal(pipe(ends), 0);
    child = fork();
    if (child == 0) {
        char end;

        close(ends[1]);
        (void)!read(ends[0], &end, 1);
        _exit(0);
    }
    fl_store_close(w->store);
    w->store = NULL;
    assert_true(opens_beside_us(w));
    close(ends[0]);
    close(ends[1]);
    assert_int_equal(waitpid(child, NULL, 0), child);
}

TEST_WITH(the_directory_of_another_node_is_refused, struct world *w)
{
    reopen(w);
    w->config.identity.node_id = 2;
    assert_int_equal(try_open(w), FL_E_WRONG_PEER);
    assert_non_null(strstr(w->fault.text, "node 1"));
    w->config.identity.node_id = 1;
    w->config.identity.cluster_id[3] = 'X';
    assert_int_equal(try_open(w), FL_E_WRONG_PEER);
}

/* Its random ID is created once; its cluster is added later. */
TEST_WITH(a_directory_keeps_its_identity, struct world *w)
{
    w->config.identity.directory = 0x5a5a;
    reopen(w);
    fl_store_set_instance(w->store, 99);
    w->config.identity.directory = 0x1234; /* only a new directory takes it */
    reopen(w);
    assert_int_equal(fl_store_server(w->store), fl_server_id(0x5a5a, 1));
    assert_int_equal(fl_store_instance(w->store), 99);
}

/* --- snapshots --- */

static struct fl_snapshot *snapshot_at(struct world *w, uint64_t index, size_t size)
{
    struct fl_snapshot *meta = fl_snapshot_new(index, 1, 1, "members", 7);
    struct fl_snapshot_writer *writer;
    char path[FL_STORE_PATH_MAX], *data = fl_xcalloc(1, size);

    memset(data, (int)('A' + index % 26), size);
    assert_int_equal(fl_snapshot_writer_new(w->store, meta, &writer), 0);
    assert_int_equal(fl_snapshot_writer_write(writer, data, size), 0);
    assert_int_equal(fl_snapshot_writer_finish(writer, path), 0);
    assert_int_equal(fl_snapshot_file_commit(w->store, path, meta), 0);
    free(data);
    return meta;
}

static void expect_content(struct world *w, const struct fl_snapshot *meta, uint64_t size)
{
    const struct fl_store_snapshot *content = meta->content;
    struct fl_snapshot_reader *reader;
    char data[10000];
    uint64_t total = 0;
    long n;

    assert_int_equal(meta->size, size);
    assert_int_equal(fl_snapshot_reader_new(w->store, content->path, &reader, &w->fault), 0);
    while ((n = fl_snapshot_reader_read(reader, data, sizeof data)) > 0) {
        for (long i = 0; i < n; i++)
            assert_int_equal(data[i], 'A' + meta->index % 26);
        total += (uint64_t)n;
    }
    assert_int_equal(n, 0);
    assert_int_equal(total, size);
    fl_snapshot_reader_free(reader);
}

static void fill(struct world *w, uint64_t from, uint64_t to)
{
    for (uint64_t i = from; i <= to; i++) {
        char text[4000];

        memset(text, 'z', sizeof text - 1);
        text[sizeof text - 1] = '\0';
        APPEND(w, i, 1, text);
        assert_int_equal(completed(w), i);
    }
}

TEST_WITH(a_snapshot_comes_back_with_its_configuration, struct world *w)
{
    struct fl_snapshot *meta;

    reopen(w);
    fill(w, 1, 3);
    meta = snapshot_at(w, 2, 1000000);
    expect_content(w, meta, 1000000);
    fl_snapshot_unref(meta);
    reopen(w);
    assert_non_null(w->found.snapshot);
    assert_int_equal(w->found.snapshot->index, 2);
    assert_int_equal(w->found.snapshot->term, 1);
    assert_int_equal(w->found.snapshot->configuration_index, 1);
    assert_int_equal(w->found.snapshot->configuration_len, 7);
    assert_memory_equal(w->found.snapshot->configuration, "members", 7);
    expect_content(w, w->found.snapshot, 1000000);
    assert_int_equal(w->found.n, 3);
}

static void flip(const char *path, off_t offset)
{
    int fd = open(path, O_RDWR);
    unsigned char byte;

    assert_true(fd >= 0);
    assert_int_equal(pread(fd, &byte, 1, offset), 1);
    byte ^= 0x10;
    assert_int_equal(pwrite(fd, &byte, 1, offset), 1);
    close(fd);
}

/* Each of its chunks is checked when it is opened. */
TEST_WITH(damage_anywhere_in_a_large_snapshot_is_detected, struct world *w)
{
    struct fl_snapshot_reader *reader;
    struct fl_snapshot *meta;
    const char *path;

    reopen(w);
    fill(w, 1, 3);
    meta = snapshot_at(w, 2, 1000000);
    path = ((struct fl_store_snapshot *)meta->content)->path;
    for (off_t offset = 0; offset < 1000000; offset += 9973) {
        flip(path, offset);
        assert_int_equal(fl_snapshot_reader_new(w->store, path, &reader, &w->fault), FL_E_CORRUPT);
        assert_non_null(strstr(w->fault.text, path));
        flip(path, offset);
    }
    expect_content(w, meta, 1000000);
    fl_snapshot_unref(meta);
}

/* The log is kept for the older of two snapshots, so the newest may be lost. */
TEST_WITH(a_damaged_snapshot_falls_back_to_the_one_before, struct world *w)
{
    char path[FL_STORE_PATH_MAX];

    reopen(w);
    fill(w, 1, 60);
    fl_snapshot_unref(snapshot_at(w, 30, 5000));
    fl_store_compact(w->store, 30);
    fill(w, 61, 90);
    fl_snapshot_unref(snapshot_at(w, 80, 5000));
    fl_store_compact(w->store, 81);
    reopen(w);
    assert_int_equal(w->found.snapshot->index, 80);
    assert_in_range(w->found.start_index, 2, 31);
    snprintf(path, sizeof path, "%s",
             ((struct fl_store_snapshot *)w->found.snapshot->content)->path);
    flip(path, 3000);
    reopen(w);
    assert_int_equal(w->found.snapshot->index, 30);
    assert_int_equal(w->found.start_index + w->found.n, 91);
    expect_content(w, w->found.snapshot, 5000);
}

TEST_WITH(the_last_two_snapshots_are_kept, struct world *w)
{
    char path[FL_STORE_PATH_MAX];

    reopen(w);
    fill(w, 1, 30);
    for (uint64_t index = 5; index <= 25; index += 5)
        fl_snapshot_unref(snapshot_at(w, index, 10));
    reopen(w);
    for (uint64_t index = 5; index <= 25; index += 5) {
        snprintf(path, sizeof path, "%s/snapshot-%020llu", w->directory, (unsigned long long)index);
        assert_int_equal(access(path, F_OK), index >= 20 ? 0 : -1);
    }
}

/* A follower that was far behind continues after the snapshot. */
TEST_WITH(an_installed_snapshot_replaces_the_log, struct world *w)
{
    reopen(w);
    fill(w, 1, 40);
    fl_snapshot_unref(snapshot_at(w, 100, 10));
    fl_store_reset(w->store, 101);
    reopen(w);
    assert_int_equal(w->found.snapshot->index, 100);
    assert_int_equal(w->found.start_index, 101);
    assert_int_equal(w->found.n, 0);
    fill(w, 101, 102);
    reopen(w);
    assert_int_equal(w->found.n, 2);
}

/* Killed between the snapshot's rename and the reset: the old log ends before the snapshot. */
TEST_WITH(an_interrupted_install_is_finished_by_the_next_start, struct world *w)
{
    reopen(w);
    fill(w, 1, 40);
    fl_snapshot_unref(snapshot_at(w, 100, 10));
    reopen(w);
    assert_int_equal(w->found.start_index, 101);
    assert_int_equal(w->found.n, 0);
    fill(w, 101, 101);
    reopen(w);
    assert_int_equal(w->found.n, 1);
}

TEST_WITH(compaction_removes_segments_that_no_snapshot_needs, struct world *w)
{
    char path[FL_STORE_PATH_MAX];

    reopen(w);
    fill(w, 1, 100);
    fl_snapshot_unref(snapshot_at(w, 50, 10));
    fl_snapshot_unref(snapshot_at(w, 90, 10));
    fl_store_compact(w->store, 91);
    reopen(w);
    assert_in_range(w->found.start_index, 30, 51);
    assert_int_equal(w->found.start_index + w->found.n, 101);
    snprintf(path, sizeof path, "%s/log-%020d", w->directory, 1);
    assert_int_equal(access(path, F_OK), -1);
}

/* Own snapshots are written by a forked child, which may outlive its parent. */
TEST_WITH(a_child_that_writes_a_snapshot_does_not_keep_the_lock, struct world *w)
{
    struct fl_snapshot *meta = fl_snapshot_new(1, 1, 1, "members", 7);
    int to_child[2], from_child[2];
    char byte;
    pid_t child;

    reopen(w);
    assert_int_equal(pipe(to_child), 0);
    assert_int_equal(pipe(from_child), 0);
    child = fork();
    if (child == 0) {
        struct fl_snapshot_writer *writer;
        ssize_t n;

        if (fl_snapshot_writer_new(w->store, meta, &writer) != 0)
            _exit(1);
        n = write(from_child[1], "x", 1);
        n += read(to_child[0], &byte, 1);
        _exit(n == 2 ? 0 : 1);
    }
    assert_int_equal(read(from_child[0], &byte, 1), 1);
    reopen(w);
    assert_int_equal(write(to_child[1], "x", 1), 1);
    assert_int_equal(waitpid(child, NULL, 0), child);
    for (int i = 0; i < 2; i++) {
        close(to_child[i]);
        close(from_child[i]);
    }
    fl_snapshot_unref(meta);
}

/* Appends without end, and reports durable entries through the pipe. */
__attribute__((noreturn)) static void append_for_ever(struct world *w, int out)
{
    uint64_t next, done;

    if (fl_store_open(&w->config, &w->found, &w->store, &w->fault) != 0)
        _exit(1);
    next = done = w->found.start_index + w->found.n;
    for (;;) {
        char text[32];

        for (; next < done + 8; next++) {
            snprintf(text, sizeof text, "entry %llu", (unsigned long long)next);
            APPEND(w, next, 1, text);
        }
        done = completed(w) + 1;
        if (write(out, &done, sizeof done) != sizeof done)
            _exit(1);
    }
}

TEST_WITH(a_killed_process_keeps_acknowledged_entries, struct world *w)
{
    uint64_t done = 1;

    w->config.segment_bytes = 4096;
    for (unsigned round = 0; round < 12; round++) {
        char text[32];
        int acks[2];
        pid_t child;

        assert_int_equal(pipe(acks), 0);
        child = fork();
        if (child == 0)
            append_for_ever(w, acks[1]);
        close(acks[1]);
        for (unsigned i = 0; i < 20 + 7 * round; i++)
            assert_int_equal(read(acks[0], &done, sizeof done), sizeof done);
        kill(child, SIGKILL);
        assert_int_equal(waitpid(child, NULL, 0), child);
        while (read(acks[0], &done, sizeof done) == sizeof done)
            continue;
        close(acks[0]);
        reopen(w);
        assert_true(w->found.start_index + w->found.n >= done);
        for (uint64_t index = 1; index <= w->found.n; index++) {
            snprintf(text, sizeof text, "entry %llu", (unsigned long long)index);
            expect_entry(w, index, 1, text);
        }
        fl_store_recovered_deinit(&w->found);
        fl_store_close(w->store);
        w->store = NULL;
    }
}

/* Waits until a mark follows this many entries of five bytes, in the first segment. */
static void await_mark(const struct world *w, uint64_t n_entries)
{
    const unsigned char mark = 0x81;
    off_t type_at = 128 + 28; /* head of the segment, type of the first record */
    char path[FL_STORE_PATH_MAX];
    unsigned char type = 0;
    int fd;

    snprintf(path, sizeof path, "%s/log-%020d", w->directory, 1);
    fd = open(path, O_RDONLY);
    assert_true(fd >= 0);
    while (n_entries != 0) {
        assert_int_equal(pread(fd, &type, 1, type_at), 1);
        n_entries -= type != mark;
        type_at += type != mark ? 40 : 32;
    }
    for (unsigned i = 0; i < 3000 && type != mark; i++) {
        assert_int_equal(pread(fd, &type, 1, type_at), 1);
        usleep(10000);
    }
    close(fd);
    assert_int_equal(type, mark);
}

/* The mark that proves the last entry durable is written even if no other entry follows. */
TEST_WITH(an_idle_log_gets_a_mark, struct world *w)
{
    reopen(w);
    APPEND(w, 1, 1, "quiet");
    assert_int_equal(completed(w), 1);
    await_mark(w, 1);
}

/* --- Direct writes --- */

static int direct_file = -1;
static atomic_uint n_direct_writes;
static int direct_error; /* of each write to `direct_file` */

static int note_direct_open(struct fl_disk *disk, const char *path, unsigned flags)
{
    int file = fl_disk_real()->open(disk, path, flags);

    if (file == FL_E_INVALID) /* /tmp may not have direct writes */
        file = fl_disk_real()->open(disk, path, flags & ~(unsigned)FL_DISK_DIRECT);
    if ((flags & FL_DISK_DIRECT) != 0 || file == direct_file)
        direct_file = (flags & FL_DISK_DIRECT) != 0 ? file : -1;
    return file;
}

static long check_direct_write(struct fl_disk *disk, int file, const void *data, size_t size,
                               uint64_t offset)
{
    if (file == direct_file) {
        assert_int_equal(((uintptr_t)data | size | offset) % disk->block_bytes, 0);
        n_direct_writes++;
        if (direct_error != 0)
            return direct_error;
    }
    return fl_disk_real()->write(disk, file, data, size, offset);
}

/* Small entries, and between them one that is too large for a direct write. */
static void write_and_read_mixed_entries(struct world *w, int error)
{
    static char large[300 * 1024];
    static struct fl_disk disk;

    disk = *fl_disk_real();
    disk.open = note_direct_open;
    disk.write = check_direct_write;
    w->config.disk = &disk;
    w->config.segment_bytes = 1024 * 1024;
    direct_error = error;
    n_direct_writes = 0;
    memset(large, 'x', sizeof large - 1);
    reopen(w);
    for (uint64_t index = 1; index <= 201; index++) {
        APPEND(w, index, 1, index == 150 ? large : "small");
        assert_int_equal(completed(w), index);
    }
    reopen(w);
    for (uint64_t index = 1; index <= 201; index++)
        expect_entry(w, index, 1, index == 150 ? large : "small");
}

TEST_WITH(small_appends_bypass_the_cache_in_whole_blocks, struct world *w)
{
    write_and_read_mixed_entries(w, 0);
    assert_true(n_direct_writes >= 200);
}

TEST_WITH(a_device_that_refuses_a_direct_write_gets_no_more, struct world *w)
{
    write_and_read_mixed_entries(w, FL_E_INVALID);
    assert_in_range(n_direct_writes, 1, 2); /* the second start tries again, for its mark */
}

static atomic_bool sync_fails; /* the store syncs its spare segment at any time */

static int failing_sync(struct fl_disk *disk, int file)
{
    return sync_fails ? FL_E_IO : fl_disk_real()->sync(disk, file);
}

/* The kernel may have dropped the pages: a retry would wrongly succeed. */
TEST_WITH(a_failed_fdatasync_ends_the_process, struct world *w)
{
    struct fl_disk disk = *fl_disk_real();
    int status;
    pid_t child = fork();

    if (child == 0) {
        struct rlimit no_core = {0, 0};

        setrlimit(RLIMIT_CORE, &no_core);
        fl_log_set_level(FL_LOG_NONE);
        disk.sync = failing_sync;
        w->config.disk = &disk;
        if (fl_store_open(&w->config, &w->found, &w->store, &w->fault) != 0)
            _exit(1);
        sync_fails = true;
        APPEND(w, 1, 1, "never durable");
        completed(w);
        _exit(0);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFSIGNALED(status));
    assert_int_equal(WTERMSIG(status), SIGABRT);
}

/* --- whole files that are missing, misplaced or too new --- */

/* Runs in the root, where n1 is the store's directory. */
static void shell(struct world *w, const char *command)
{
    char line[512];

    fl_store_close(w->store);
    w->store = NULL;
    snprintf(line, sizeof line, "cd %s && %s", w->root, command);
    assert_int_equal(system(line), 0);
}

/* Several log files, whose first entries only the snapshot has. */
static void keep_a_copy(struct world *w, const char *command)
{
    reopen(w);
    fl_store_set_vote(w->store, 1, 1);
    fl_snapshot_unref(snapshot_at(w, 100, 10));
    fl_store_reset(w->store, 101);
    fill(w, 101, 160);
    reopen(w);
    shell(w, command);
}

static void expect_refusal(struct world *w, int code, const char *text)
{
    int r = try_open(w);

    if (r != code || strstr(w->fault.text, text) == NULL)
        fail_msg("expected \"%s\", but got %s: %s", text, fl_error_text(r), w->fault.text);
}

TEST_WITH(a_directory_with_a_missing_or_foreign_file_is_refused, struct world *w)
{
    static const char *const cases[][2] = {
        {"rm n1/identity", "identity is missing"},
        {"rm n1/identity n1/snapshot-* n1/log-*", "identity is missing"},
        {"rm n1/log-*", "all log files are"},
        {"set -- n1/log-* && rm $2", "the previous log file is missing"},
        {"rm n1/snapshot-*", "snapshot"},
        {"set -- n1/snapshot-* && mv $1 ${1%0}1", "the snapshot number in its name"},
        {"cp other/log-* n1", "belongs to another node"},
        {"cp other/snapshot-* n1", "belongs to another node"},
    };

    w->config.identity.node_id = 2;
    keep_a_copy(w, "mv n1 other");
    w->config.identity.node_id = 1;
    keep_a_copy(w, "mv n1 whole");
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        shell(w, "rm -rf n1 && cp -r whole n1");
        shell(w, cases[i][0]);
        expect_refusal(w, FL_E_CORRUPT, cases[i][1]);
    }
}

/* Raises the version in the header of the file `chosen`, and corrects the header's checksum. */
static void raise_version(const struct world *w, size_t header_size)
{
    uint8_t header[FL_SEGMENT_HEADER_SIZE];
    char path[96];
    int fd;

    snprintf(path, sizeof path, "%s/chosen", w->root);
    fd = open(path, O_RDWR);
    assert_int_equal(pread(fd, header, header_size, 0), header_size);
    fl_format_store_u32(header + 8, FL_STORE_VERSION + 1);
    fl_format_store_u32(header + header_size - 4, fl_crc32c(0, header, header_size - 4));
    assert_int_equal(pwrite(fd, header, header_size, 0), header_size);
    close(fd);
}

/* If it counted as damage, the operator would be told to discard the directory. */
TEST_WITH(a_file_of_a_later_release_is_not_taken_for_damage, struct world *w)
{
    static const struct {
        const char *choose;
        size_t header_size;
    } cases[] = {{"ln -f n1/identity chosen", FL_IDENTITY_SIZE},
                 {"set -- n1/log-* && ln -f $1 chosen", FL_SEGMENT_HEADER_SIZE},
                 {"ln -f n1/snapshot-* chosen", FL_SNAPSHOT_HEADER_SIZE}};

    keep_a_copy(w, "mv n1 whole");
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        shell(w, "rm -rf n1 && cp -r whole n1");
        shell(w, cases[i].choose);
        raise_version(w, cases[i].header_size);
        expect_refusal(w, FL_E_VERSION, "written by a later release");
    }
}
