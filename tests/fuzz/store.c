/* A node's directory at start: records, segments, votes and snapshots with any content
 * behind good checksums, and the log that consensus begins with. */
#include "fuzz.h"

#include <stdio.h>

#include "../crash/mem_disk.h"
#include "base/alloc.h"
#include "base/error.h"
#include "base/log.h"
#include "raft/engine.h"
#include "store/store_format.h"

static const struct fl_store_identity identity = {
    .cluster_id = "0123456789abcde", .node_id = 1, .directory = 1};

/* --- The files --- */

struct files {
    struct mem_disk *disk;
    struct fl_buf segment;
    struct fl_segment_header header;
    uint32_t previous_end;
};

static void write_file(const struct files *files, const char *name, const struct fl_buf *buf)
{
    struct fl_disk *disk = &files->disk->disk;
    char path[128];
    int file;

    snprintf(path, sizeof path, MEM_DIRECTORY "/%s", name);
    file = disk->open(disk, path, FL_DISK_WRITE | FL_DISK_CREATE);
    FL_REQUIRE(file >= 0 && fl_disk_write_all(disk, file, buf->data, buf->len, 0) == FL_OK);
    disk->close(disk, file);
}

static void end_segment(struct files *files)
{
    static const uint8_t zeros[512];
    uint8_t head[FL_SEGMENT_HEADER_SIZE];
    char name[64];

    if (files->header.number == 0)
        return;
    files->previous_end = (uint32_t)files->segment.len;
    fl_buf_put(&files->segment, zeros, sizeof zeros);
    files->header.size = files->segment.len;
    fl_format_segment_encode(&identity, &files->header, head);
    memcpy(files->segment.data, head, sizeof head);
    snprintf(name, sizeof name, "log-%020llu", (unsigned long long)files->header.number);
    write_file(files, name, &files->segment);
}

static void begin_segment(struct files *files, struct fl_reader *r)
{
    uint64_t number = files->header.number + 1;

    end_segment(files);
    files->header = (struct fl_segment_header){.number = number,
                                               .next_index = fl_reader_u64(r),
                                               .flags = fl_reader_u8(r),
                                               .previous_end = files->previous_end};
    fl_buf_clear(&files->segment);
    memset(fl_buf_reserve(&files->segment, FL_SEGMENT_HEADER_SIZE), 0, FL_SEGMENT_HEADER_SIZE);
    fl_buf_commit(&files->segment, FL_SEGMENT_HEADER_SIZE);
}

static void put_record(struct files *files, struct fl_reader *r)
{
    uint32_t at = (uint32_t)files->segment.len;
    uint32_t seed = fl_format_record_seed(fl_format_seed(&identity), files->header.number);
    uint8_t type = fl_reader_u8(r);
    uint64_t index = fl_reader_u64(r), term = fl_reader_u64(r);
    size_t len = fl_reader_left(r);

    if (files->header.number == 0)
        return;
    fl_format_record_put(&files->segment, type, index, term, fl_reader_bytes(r, len),
                         (uint32_t)len);
    fl_format_record_place(files->segment.data + at, seed, at, at);
}

static void write_vote(const struct files *files, struct fl_reader *r)
{
    struct fl_vote vote = {.serial = 1,
                           .term = fl_reader_u64(r),
                           .voted_for = fl_reader_u64(r),
                           .log_segment = fl_reader_u64(r),
                           .log_end = fl_reader_u64(r)};
    struct fl_buf buf = FL_BUF_INIT;

    memset(fl_buf_reserve(&buf, FL_VOTE_FILE_SIZE), 0, FL_VOTE_FILE_SIZE);
    fl_buf_commit(&buf, FL_VOTE_FILE_SIZE);
    for (unsigned slot = 0; slot < 2; slot++)
        fl_format_vote_encode(fl_format_seed(&identity), slot, &vote,
                              buf.data + slot * FL_VOTE_SLOT_SPACING);
    write_file(files, "vote", &buf);
    fl_buf_deinit(&buf);
}

/* What is left is its configuration. */
static void write_snapshot(const struct files *files, struct fl_reader *r)
{
    uint64_t index = fl_reader_u64(r), term = fl_reader_u64(r), at = fl_reader_u64(r);
    size_t len = fl_reader_left(r);
    struct fl_snapshot *meta =
        fl_snapshot_new(index, term, at, fl_reader_bytes(r, len), (uint32_t)len);
    uint32_t seed = fl_format_snapshot_seed(fl_format_seed(&identity), index, term);
    struct fl_buf buf = FL_BUF_INIT;
    uint8_t total[8] = {0};
    char name[64];

    fl_format_snapshot_encode(&identity, meta, &buf);
    fl_buf_put_u32(&buf, 0);
    fl_buf_put_u32(&buf, fl_format_chunk_checksum(seed, buf.len - 4, 0, total, sizeof total));
    fl_buf_put(&buf, total, sizeof total);
    snprintf(name, sizeof name, "snapshot-%020llu", (unsigned long long)index);
    write_file(files, name, &buf);
    fl_snapshot_unref(meta);
    fl_buf_deinit(&buf);
}

/* The first byte of a piece says what it is. */
static void put_piece(struct files *files, const uint8_t *piece, size_t len)
{
    struct fl_reader r = fl_reader_from(piece, len);

    switch (fl_reader_u8(&r)) {
    case 'r':
        put_record(files, &r);
        break;
    case 's':
        begin_segment(files, &r);
        break;
    case 'v':
        write_vote(files, &r);
        break;
    case 'n':
        write_snapshot(files, &r);
        break;
    default:
        break;
    }
}

static void write_files(struct files *files, const uint8_t *data, size_t size)
{
    struct fl_disk *disk = &files->disk->disk;
    struct fl_reader input = fl_reader_from(data, size);
    struct fl_buf buf = FL_BUF_INIT;
    const uint8_t *piece;
    size_t len;

    FL_REQUIRE(disk->make_directory(disk, MEM_DIRECTORY) == FL_OK);
    fl_format_identity_encode(&identity, fl_buf_reserve(&buf, FL_IDENTITY_SIZE));
    fl_buf_commit(&buf, FL_IDENTITY_SIZE);
    write_file(files, "identity", &buf);
    fl_buf_deinit(&buf);
    while (fuzz_piece(&input, &piece, &len))
        put_piece(files, piece, len);
    end_segment(files);
    fl_buf_deinit(&files->segment);
}

/* --- Who reads them --- */

static void set_vote(void *ctx, uint64_t term, uint64_t voted_for)
{
    fl_store_set_vote(ctx, term, voted_for);
}

static void append(void *ctx, struct fl_append *append)
{
    (void)ctx;
    fl_append_free(append);
}

static void apply(void *ctx, uint64_t index, struct fl_entry *entry)
{
    (void)ctx, (void)index, (void)entry;
}

static void role(void *ctx, enum fl_engine_role role, uint64_t term, uint64_t leader_id)
{
    (void)ctx, (void)role, (void)term, (void)leader_id;
}

static void send_message(void *ctx, const struct fl_raft_message *message)
{
    (void)ctx, (void)message;
}

static void start_engine(struct fl_store *store, const struct fl_store_recovered *found)
{
    static const struct fl_engine_ops ops = {
        .set_vote = set_vote, .append = append, .apply = apply, .role = role, .send = send_message};
    const struct fl_engine_config config = {.id = 1, .address = "a:1", .seed = 1};
    struct fl_engine *engine = fl_engine_new(&config, &ops, store);

    (void)fl_engine_start(engine, 1000, found->term, found->voted_for, found->snapshot,
                          found->start_index, found->entries, found->n);
    fl_engine_free(engine);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct files files = {.disk = mem_disk_new()};
    struct fl_store_config config = {.directory = MEM_DIRECTORY,
                                     .identity = identity,
                                     .disk = &files.disk->disk,
                                     .segment_bytes = 4096,
                                     .reserve_bytes = 4096,
                                     .synchronous = true};
    struct fl_store_recovered found;
    struct fl_store_fault fault;
    struct fl_store *store;

    fl_log_set_level(FL_LOG_NONE);
    write_files(&files, data, size);
    if (fl_store_open(&config, &found, &store, &fault) == FL_OK) {
        if (!found.is_new)
            start_engine(store, &found);
        fl_store_recovered_deinit(&found);
        fl_store_close(store);
    }
    mem_disk_free(files.disk);
    return 0;
}

/* --- Seeds --- */

static void put(struct fl_buf *input, char kind, int type, const uint64_t *numbers, size_t n,
                const struct fl_entry *content)
{
    struct fl_buf piece = FL_BUF_INIT;

    fl_buf_put_u8(&piece, (uint8_t)kind);
    if (kind == 'r')
        fl_buf_put_u8(&piece, (uint8_t)type);
    for (size_t i = 0; i < n; i++)
        fl_buf_put_u64(&piece, numbers[i]);
    if (kind == 's')
        fl_buf_put_u8(&piece, (uint8_t)type);
    if (content != NULL)
        fl_buf_put(&piece, content->data, content->len);
    fuzz_put_piece(input, piece.data, piece.len);
    fl_buf_deinit(&piece);
}

#define NUMBERS(...) (const uint64_t[]){__VA_ARGS__}, sizeof((uint64_t[]){__VA_ARGS__}) / 8

void fuzz_seeds(void)
{
    const struct fl_member_info members[] = {{1, "a:1", FL_MEMBER_VOTER},
                                             {2, "b:1", FL_MEMBER_VOTER}};
    struct fl_entry *one = fl_engine_bootstrap_entry(members, 1);
    struct fl_entry *two = fl_engine_bootstrap_entry(members, 2);
    struct fl_buf input = FL_BUF_INIT;

    put(&input, 'v', 0, NUMBERS(2, 1, 0, 0), NULL);
    put(&input, 's', FL_SEGMENT_RESET, NUMBERS(1), NULL);
    put(&input, 'r', FL_ENTRY_CHANGE, NUMBERS(1, 1), two);
    put(&input, 'r', FL_ENTRY_BARRIER, NUMBERS(2, 1), NULL);
    put(&input, 'r', FL_RECORD_MARK, NUMBERS(2, 0), NULL);
    put(&input, 'r', FL_RECORD_TRUNCATE, NUMBERS(2, 0), NULL);
    put(&input, 'r', FL_ENTRY_CHANGE, NUMBERS(2, 2), one);
    fuzz_seed(input.data, input.len);
    put(&input, 's', 0, NUMBERS(3), NULL);
    put(&input, 'r', FL_ENTRY_COMMAND, NUMBERS(3, 2), one);
    put(&input, 'n', 0, NUMBERS(2, 2, 1), one);
    fuzz_seed_buf(&input);
    fl_entry_unref(one);
    fl_entry_unref(two);
}
