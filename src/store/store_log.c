#include "store/store_log.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "base/error.h"
#include "base/log.h"
#include "store/store_tail.h"

/* Every segment keeps space for a marker. */
#define MARK_SIZE FL_RECORD_HEADER_SIZE
/* How much of the spare segment is prepared between two writes. Small, because appends wait. */
#define PREPARE_BYTES (UINT64_C(2) << 20)

#define SPARE_NAME       "spare.tmp"
#define READ_AHEAD_BYTES (UINT64_C(64) * 1024)
/* The step sizes for filling the spare segment with zeros, and for removing files. */
#define SPARE_STEP_BYTES (UINT64_C(1) << 20)
#define SPARE_ZERO_BYTES (UINT64_C(64) * 1024)
#define TRASH_STEP_BYTES (UINT64_C(8) << 20)
/* Nodes take turns at those steps, by their ID modulo this number. A turn lasts while the log grows
 * by that part of a step, but all turns together take at most this part of a small segment. */
#define SPARE_TURNS      8
#define SPARE_TURNS_PART 16
/* Segments are read in pieces of this size. */
#define PIECE_SIZE 65536u

#define SPARE_NONE  ((struct fl_spare){-1, 0, 0})
#define TRASH_EMPTY ((struct fl_trash){NULL, 0, 0, -1, 0})

/* --- Trash --- */

static void trash_deinit(const struct fl_store_files *files, struct fl_trash *trash)
{
    if (trash->file >= 0)
        files->disk->close(files->disk, trash->file);
    free(trash->names);
    *trash = TRASH_EMPTY;
}

int fl_trash__add(const struct fl_store_files *files, struct fl_trash *trash, const char *name)
{
    char aside[64];
    int r;

    snprintf(aside, sizeof aside, "%s.tmp", name);
    r = fl_store__rename(files, name, aside);
    if (r == FL_E_NOT_FOUND)
        return 0;
    if (r < 0)
        return r;
    if (trash->n == trash->capacity) {
        trash->capacity =
            (unsigned)fl_grow_capacity(trash->capacity, (size_t)trash->n + 1, sizeof *trash->names);
        trash->names = fl_xrealloc(trash->names, trash->capacity * sizeof *trash->names);
    }
    memcpy(trash->names[trash->n++], aside, sizeof aside);
    return 0;
}

static int open_first_trash(const struct fl_store_files *files, struct fl_trash *trash)
{
    int file = fl_store__open_file(files, trash->names[0], FL_DISK_READ | FL_DISK_WRITE);
    int64_t size;

    if (file < 0)
        return file;
    trash->file = file;
    size = files->disk->size(files->disk, file);
    if (size < 0)
        return (int)size;
    trash->size = (uint64_t)size;
    return 0;
}

/* 1: the file is removed. */
static int remove_some_trash(const struct fl_store_files *files, struct fl_trash *trash)
{
    int r = trash->file < 0 ? open_first_trash(files, trash) : 0;

    if (r < 0)
        return r;
    if (trash->size > TRASH_STEP_BYTES) {
        trash->size -= TRASH_STEP_BYTES;
        return files->disk->truncate(files->disk, trash->file, trash->size);
    }
    r = fl_store__unlink(files, trash->names[0]);
    return r < 0 ? r : 1;
}

bool fl_trash__step(const struct fl_store_files *files, struct fl_trash *trash)
{
    int r;

    if (trash->n == 0)
        return false;
    r = remove_some_trash(files, trash);
    if (r == 0)
        return true;
    if (r < 0 && r != FL_E_NOT_FOUND)
        fl_warn("store", "cannot remove %s/%s (%s); the next start will remove it",
                files->directory, trash->names[0], fl_error_text(r));
    if (trash->file >= 0)
        files->disk->close(files->disk, trash->file);
    trash->file = -1;
    memmove(trash->names, trash->names + 1, --trash->n * sizeof *trash->names);
    return trash->n != 0;
}

/* --- Spare --- */

static void spare_close(const struct fl_store_files *files, struct fl_spare *spare)
{
    if (spare->file >= 0)
        files->disk->close(files->disk, spare->file);
    *spare = SPARE_NONE;
}

static void spare_drop(const struct fl_store_files *files, struct fl_spare *spare)
{
    int r;

    if (spare->file < 0)
        return;
    spare_close(files, spare);
    r = fl_store__unlink(files, SPARE_NAME);
    if (r < 0)
        fl_store__fail(files, "removing", SPARE_NAME, r);
}

int fl_spare__begin(const struct fl_store_files *files, struct fl_spare *spare, uint64_t size)
{
    int r;

    if (spare->file >= 0 && spare->size >= size)
        return 0;
    spare_drop(files, spare);
    spare->file = fl_store__open_file(
        files, SPARE_NAME, FL_DISK_READ | FL_DISK_WRITE | FL_DISK_CREATE | FL_DISK_IN_PLACE);
    if (spare->file < 0) {
        r = spare->file;
        spare->file = -1;
    } else {
        spare->size = size;
        spare->ready = 0;
        r = files->disk->allocate(files->disk, spare->file, size);
    }
    if (r == FL_E_NOSPACE)
        spare_drop(files, spare);
    else if (r < 0)
        fl_store__fail(files, "creating", SPARE_NAME, r);
    return r < 0 ? r : 0;
}

static int spare_step(const struct fl_store_files *files, struct fl_spare *spare)
{
    static const uint8_t zeros[SPARE_ZERO_BYTES];
    uint64_t end = spare->size - spare->ready < SPARE_STEP_BYTES ? spare->size
                                                                 : spare->ready + SPARE_STEP_BYTES;
    int r;

    while (spare->ready < end) {
        size_t size =
            end - spare->ready < SPARE_ZERO_BYTES ? (size_t)(end - spare->ready) : SPARE_ZERO_BYTES;

        r = fl_disk_write_all(files->disk, spare->file, zeros, size, spare->ready);
        if (r < 0)
            return r;
        spare->ready += size;
    }
    r = files->disk->sync(files->disk, spare->file);
    if (r < 0)
        fl_store__fail(files, "fdatasync", SPARE_NAME, r);
    return 0;
}

static int spare_advance(const struct fl_store_files *files, struct fl_spare *spare, uint64_t want)
{
    int r;

    while (spare->ready < want && spare->ready < spare->size) {
        r = spare_step(files, spare);
        if (r == FL_E_NOSPACE) {
            spare_drop(files, spare);
            return r;
        }
        if (r < 0)
            fl_store__fail(files, "writing", SPARE_NAME, r);
    }
    return 0;
}

/* --- Segments --- */

static char *segment_name(uint64_t number, char *out)
{
    snprintf(out, 64, FL_SEGMENT_PREFIX "%020" PRIu64, number);
    return out;
}

void fl_log__init(struct fl_log *log, const struct fl_store_files *files, uint64_t segment_bytes)
{
    *log = (struct fl_log){
        .files = files,
        .segment_bytes = segment_bytes,
        .file = -1,
        .direct = FL_DIRECT_NONE,
        .next_index = 1,
        .spare = SPARE_NONE,
        .trash = TRASH_EMPTY,
    };
}

void fl_log__deinit(struct fl_log *log)
{
    spare_close(log->files, &log->spare);
    trash_deinit(log->files, &log->trash);
    fl_direct__close(log->files, &log->direct);
    if (log->file >= 0)
        log->files->disk->close(log->files->disk, log->file);
    log->file = -1;
    free(log->segments);
    log->segments = NULL;
}

static struct fl_segment *push_segment(struct fl_log *log, uint64_t number, uint64_t size)
{
    if (log->n == log->capacity) {
        log->capacity =
            (unsigned)fl_grow_capacity(log->capacity, log->n + 1, sizeof *log->segments);
        log->segments = fl_xrealloc(log->segments, log->capacity * sizeof *log->segments);
    }
    log->segments[log->n] = (struct fl_segment){number, size, 0};
    return &log->segments[log->n++];
}

static struct fl_segment *last_segment(struct fl_log *log)
{
    return &log->segments[log->n - 1];
}

__attribute__((noreturn)) static void fail(const struct fl_log *log, const char *operation,
                                           uint64_t number, int code)
{
    char name[64];

    fl_store__fail(log->files, operation, segment_name(number, name), code);
}

uint64_t fl_log__number(const struct fl_log *log)
{
    return log->segments[log->n - 1].number;
}

/* --- Writing --- */

/* How many bytes of `records` fit into `room`; whole records only. */
static size_t fitting(const uint8_t *records, size_t len, size_t room)
{
    size_t at = 0;

    while (at < len) {
        size_t size = fl_format_record_peek_size(records + at);

        if (size > room - at)
            break;
        at += size;
    }
    return at;
}

/* Updates the log's state after records became durable. */
static void account(struct fl_log *log, const uint8_t *records, size_t len)
{
    struct fl_segment *segment = last_segment(log);

    log->needs_proof |= fl_tail__has_blank_sector(records, len, log->tail - len);
    for (size_t at = 0; at < len; at += fl_format_record_peek_size(records + at)) {
        uint64_t index = fl_format_record_peek_index(records + at);
        uint8_t type = fl_format_record_peek_type(records + at);

        log->is_marked = type == FL_RECORD_MARK;
        if (log->is_marked)
            continue;
        log->next_index = type == FL_RECORD_TRUNCATE ? index : index + 1;
        if (type != FL_RECORD_TRUNCATE && index > segment->index_max)
            segment->index_max = index;
    }
}

/* For one write at `offset`. */
static void place_group(uint32_t seed, uint32_t offset, uint8_t *records, size_t len)
{
    for (size_t at = 0; at < len; at += fl_format_record_peek_size(records + at))
        fl_format_record_place(records + at, seed, offset + (uint32_t)at, offset);
}

/* Returns a prepared spare segment with space for the first record. */
static int spare_for(struct fl_log *log, const uint8_t *records, size_t len)
{
    uint64_t need = FL_SEGMENT_HEADER_SIZE + MARK_SIZE;
    int r;

    if (len != 0)
        need += fl_format_record_peek_size(records);
    FL_REQUIRE(need <= FL_SEGMENT_SIZE_MAX);
    r = fl_spare__begin(log->files, &log->spare,
                        need > log->segment_bytes ? need : log->segment_bytes);
    return r < 0 ? r : spare_advance(log->files, &log->spare, log->spare.size);
}

/* Renames the written spare segment: it is now part of the log. */
static int adopt_spare(struct fl_log *log, uint64_t number)
{
    char name[64];
    int r = log->files->disk->sync(log->files->disk, log->spare.file);

    if (r < 0)
        fail(log, "fdatasync", number, r);
    r = fl_store__rename(log->files, SPARE_NAME, segment_name(number, name));
    if (r == FL_E_NOSPACE)
        return r;
    if (r < 0)
        fail(log, "rename", number, r);
    r = fl_store__sync_directory(log->files);
    if (r < 0)
        fail(log, "fsync of the directory", number, r);
    if (log->file >= 0)
        log->files->disk->close(log->files->disk, log->file);
    log->file = log->spare.file;
    fl_direct__open(log->files, &log->direct, name);
    push_segment(log, number, log->spare.size);
    log->spare = SPARE_NONE;
    log->has_rotated = true;
    return 0;
}

/* Writes a header and as many records as fit to the spare segment, and makes it the last segment.
 * Negative: FL_E_NOSPACE, and nothing has changed. */
static int64_t rotate(struct fl_log *log, uint8_t *records, size_t len, uint32_t flags,
                      uint64_t next_index)
{
    struct fl_segment_header header = {.next_index = next_index, .flags = flags, .number = 1};
    uint8_t head[FL_SEGMENT_HEADER_SIZE];
    uint32_t seed;
    size_t take;
    int r = spare_for(log, records, len);

    if (r < 0)
        return r;
    if (log->n != 0) {
        header.number = last_segment(log)->number + 1;
        header.previous_end = log->tail;
    }
    header.size = log->spare.size;
    take = fitting(records, len, (size_t)(header.size - FL_SEGMENT_HEADER_SIZE - MARK_SIZE));
    seed = fl_format_record_seed(log->files->seed, header.number);
    fl_format_segment_encode(&log->files->identity, &header, head);
    r = fl_disk_write_all(log->files->disk, log->spare.file, head, sizeof head, 0);
    place_group(seed, sizeof head, records, take);
    if (r == 0)
        r = fl_disk_write_all(log->files->disk, log->spare.file, records, take, sizeof head);
    if (r < 0 && r != FL_E_NOSPACE)
        fail(log, "writing", header.number, r);
    if (r == 0)
        r = adopt_spare(log, header.number);
    if (r < 0) {
        /* Its old content must not reappear after a shorter write. */
        spare_drop(log->files, &log->spare);
        return r;
    }
    log->seed = seed;
    log->tail = FL_SEGMENT_HEADER_SIZE + (uint32_t)take;
    log->next_index = next_index;
    log->is_marked = true;
    log->is_dirty = log->owes_mark = false;
    account(log, records, take);
    return (int64_t)take;
}

/* Appends to the last segment. Negative: FL_E_NOSPACE. */
static int64_t extend(struct fl_log *log, uint8_t *records, size_t len)
{
    struct fl_disk *disk = log->files->disk;
    uint64_t number = last_segment(log)->number;
    int r;

    place_group(log->seed, log->tail, records, len);
    r = fl_direct__append(log->files, &log->direct, log->file, last_segment(log)->size, records,
                          len, log->tail);
    log->is_dirty = r == FL_E_NOSPACE;
    if (log->is_dirty)
        return r;
    if (r < 0)
        fail(log, "writing", number, r);
    r = disk->sync(disk, log->file);
    if (r < 0)
        fail(log, "fdatasync", number, r);
    log->tail += (uint32_t)len;
    account(log, records, len);
    return (int64_t)len;
}

/* Space for records except the marker. */
static size_t room(struct fl_log *log)
{
    uint64_t size = last_segment(log)->size;

    return size > (uint64_t)log->tail + MARK_SIZE ? (size_t)(size - log->tail - MARK_SIZE) : 0;
}

/* A write to part of a page waits until the page is read, and the kernel may have dropped the zeros
 * of the segment from its cache. */
static void read_ahead(const struct fl_log *log, size_t written)
{
    struct fl_disk *disk = log->files->disk;

    if (disk->read_ahead != NULL && log->direct.file < 0 && log->tail % READ_AHEAD_BYTES < written)
        disk->read_ahead(disk, log->file, log->tail, 2 * READ_AHEAD_BYTES);
}

/* False: the disk is full. A part of the marker may be on disk then, so it must be finished before
 * the next write: a power cut could leave a mix of the two, which is damage. */
static bool write_mark(struct fl_log *log)
{
    struct fl_buf buf = FL_BUF_INIT;

    fl_format_record_put(&buf, FL_RECORD_MARK, log->next_index - 1, 0, NULL, 0);
    log->owes_mark = extend(log, buf.data, buf.len) < 0;
    fl_buf_deinit(&buf);
    return !log->owes_mark;
}

size_t fl_log__write(struct fl_log *log, uint8_t *records, size_t len)
{
    size_t done = 0;

    while (done < len && (!log->owes_mark || write_mark(log))) {
        size_t take = fitting(records + done, len - done, room(log));
        int64_t n = take != 0 ? extend(log, records + done, take)
                              : rotate(log, records + done, len - done, 0, log->next_index);

        if (n < 0)
            break;
        done += (size_t)n;
    }
    read_ahead(log, done);
    return done;
}

void fl_log__mark(struct fl_log *log)
{
    if (!log->is_marked && !log->is_dirty && log->tail + MARK_SIZE <= last_segment(log)->size)
        (void)write_mark(log);
}

void fl_log__compact(struct fl_log *log, uint64_t first)
{
    unsigned gone = 0;
    char name[64];
    int r = 0;

    while (gone + 1 < log->n && log->segments[gone].index_max < first) {
        uint64_t number = log->segments[gone].number;

        r = fl_trash__add(log->files, &log->trash, segment_name(number, name));
        /* One at a time, so that a power cut cannot leave a gap. */
        if (r == 0)
            r = fl_store__sync_directory(log->files);
        if (r < 0)
            fail(log, "removing", number, r);
        gone++;
    }
    log->n -= gone;
    for (unsigned i = 0; i < log->n; i++)
        log->segments[i] = log->segments[i + gone];
}

int fl_log__reset(struct fl_log *log, uint64_t next_index)
{
    int64_t r = rotate(log, NULL, 0, FL_SEGMENT_RESET, next_index);

    if (r < 0)
        return (int)r;
    fl_log__compact(log, UINT64_MAX);
    return 0;
}

/* How much of the spare segment should be ready. Appends wait for each step, and the logs of all
 * nodes grow alike. So each node lags behind its log by a different part of a step, and the others
 * can commit meanwhile. */
static uint64_t spare_goal(struct fl_log *log)
{
    uint64_t turn = log->files->identity.node_id % SPARE_TURNS;
    uint64_t part = last_segment(log)->size / SPARE_TURNS_PART;
    uint64_t lag = (part < SPARE_STEP_BYTES ? part : SPARE_STEP_BYTES) / SPARE_TURNS * turn;

    return log->tail > lag ? log->tail - lag : 0;
}

int fl_log__prepare(struct fl_log *log)
{
    uint64_t goal = spare_goal(log), want;
    int r;

    /* The allocation waits for the node's turn too. But a start must find a full disk at once. */
    if (goal == 0 && log->has_rotated)
        return 0;
    r = fl_spare__begin(log->files, &log->spare, log->segment_bytes);
    if (r < 0)
        return r;
    want = log->spare.ready + PREPARE_BYTES;
    r = spare_advance(log->files, &log->spare, want < goal ? want : goal);
    return r < 0 ? r : log->spare.ready < goal && log->spare.ready < log->spare.size;
}

/* --- Recovery --- */

/* A segment in memory. */
struct image {
    struct fl_segment_header header;
    char name[64];
    uint8_t *data; /* owned; `size` bytes, all zero from `zero_from` on */
    size_t size, zero_from;
    uint32_t seed;
    bool is_header_damaged;
};

struct recovery {
    struct fl_log *log;
    const struct fl_vote *vote;
    struct fl_log_content *content;
    struct fl_store_fault *fault;
    struct image image;
    uint64_t last_number; /* of the segments in the directory */
    uint64_t next_index;
    bool is_marked;
};

static int refuse_segment(struct recovery *rec, size_t offset, const char *what)
{
    return fl_store__refuse_damage(rec->log->files, rec->fault, "%s/%s, offset %zu: %s",
                                   rec->log->files->directory, rec->image.name, offset, what);
}

static void content_push(struct fl_log_content *content, struct fl_entry *entry)
{
    if (content->n == content->capacity) {
        content->capacity = (unsigned)fl_grow_capacity(content->capacity, (size_t)content->n + 1,
                                                       sizeof(struct fl_entry *));
        content->entries =
            fl_xrealloc(content->entries, content->capacity * sizeof(struct fl_entry *));
    }
    content->entries[content->n++] = entry;
}

static void content_truncate(struct fl_log_content *content, uint64_t index)
{
    uint64_t keep = index > content->start_index ? index - content->start_index : 0;

    while (content->n > keep)
        fl_entry_unref(content->entries[--content->n]);
    if (index < content->start_index)
        content->start_index = index;
}

void fl_log_content__clear(struct fl_log_content *content)
{
    for (unsigned i = 0; i < content->n; i++)
        fl_entry_unref(content->entries[i]);
    free(content->entries);
    *content = (struct fl_log_content){0, NULL, 0, 0};
}

static bool is_zero(const uint8_t *data, size_t size)
{
    return data[0] == 0 && memcmp(data, data + 1, size - 1) == 0;
}

/* Copies only pieces with data. Most of a new segment is zero, and untouched memory costs
 * nothing. */
static int read_pieces(struct image *image, struct fl_disk *disk, int file, size_t size)
{
    uint8_t piece[PIECE_SIZE];
    int r = 0;

    for (size_t at = 0, n; at < size && r == 0; at += n) {
        n = size - at < sizeof piece ? size - at : sizeof piece;
        r = fl_disk_read_all(disk, file, piece, n, at);
        if (r == 0 && !is_zero(piece, n)) {
            memcpy(image->data + at, piece, n);
            image->zero_from = at + n;
        }
    }
    return r;
}

static int read_image(struct image *image, struct fl_disk *disk, int file, size_t size_max)
{
    int64_t size = disk->size(disk, file);

    if (size < 0)
        return (int)size;
    image->is_header_damaged = size < FL_SEGMENT_HEADER_SIZE;
    if (image->is_header_damaged || (uint64_t)size > FL_SEGMENT_SIZE_MAX)
        return FL_E_CORRUPT;
    free(image->data);
    image->size = (size_t)size;
    image->data = fl_xcalloc(1, image->size);
    image->zero_from = 0;
    return read_pieces(image, disk, file, image->size < size_max ? image->size : size_max);
}

static int check_size(struct recovery *rec)
{
    if (rec->image.header.size != rec->image.size)
        return refuse_segment(rec, 0, "the file size differs from the size in its header");
    return 0;
}

/* Reads the first `size_max` bytes of a segment and checks its header. */
static int read_segment(struct recovery *rec, uint64_t number, size_t size_max)
{
    const struct fl_store_files *files = rec->log->files;
    struct image *image = &rec->image;
    /* A failed sync stops the node, so it can have affected only the last segment. */
    unsigned flags = FL_DISK_READ | (number == rec->last_number ? FL_DISK_UNCACHED : 0u);
    const char *fault;
    int file, r;

    segment_name(number, image->name);
    file = fl_store__open_file(files, image->name, flags);
    if (file < 0)
        return fl_store__refuse_io(files, rec->fault, file, "opening", image->name);
    r = read_image(image, files->disk, file, size_max);
    files->disk->close(files->disk, file);
    if (r == FL_E_CORRUPT)
        return refuse_segment(rec, 0, "invalid file size");
    if (r < 0)
        return fl_store__refuse_io(files, rec->fault, r, "reading", image->name);
    if (fl_format_is_later(image->data, FL_SEGMENT_HEADER_SIZE, 0))
        return fl_store__refuse_later(files, rec->fault);
    fault = fl_format_segment_decode(&files->identity, image->data, &image->header);
    image->is_header_damaged = fault != NULL;
    image->seed = fl_format_record_seed(files->seed, number);
    if (fault == NULL && image->header.number != number)
        fault = "the file's content does not match the log number in its name";
    if (fault != NULL)
        return refuse_segment(rec, 0, fault);
    return number == rec->last_number ? 0 : check_size(rec); /* see finish_last() */
}

/* The end of the last byte that is not zero. */
static size_t used_size(const struct image *image)
{
    size_t size = image->zero_from;

    while (size >= 8 && fl_format_load_u64(image->data + size - 8) == 0)
        size -= 8;
    while (size > 0 && image->data[size - 1] == 0)
        size--;
    return size;
}

static struct fl_tail tail_from(const struct recovery *rec, size_t start)
{
    return (struct fl_tail){.segment = rec->image.data,
                            .size = rec->image.size,
                            .used = used_size(&rec->image),
                            .seed = rec->image.seed,
                            .start = start,
                            .next_index = rec->next_index};
}

static int replay_record(struct recovery *rec, size_t offset, const struct fl_record *record,
                         struct fl_segment *segment)
{
    switch (record->type) {
    case FL_RECORD_MARK:
        if (record->index + 1 != rec->next_index)
            return refuse_segment(rec, offset, "the record before this marker is missing");
        rec->is_marked = true;
        return 0;
    case FL_RECORD_TRUNCATE:
        if (record->index == 0 || record->index > rec->next_index)
            return refuse_segment(rec, offset, "invalid truncation beyond the end of the log");
        content_truncate(rec->content, record->index);
        rec->next_index = record->index;
        break;
    default:
        if (record->index != rec->next_index)
            return refuse_segment(rec, offset, "the record before this entry is missing");
        content_push(rec->content,
                     fl_entry_new(record->type, record->term, record->data, record->len));
        rec->next_index++;
        if (record->index > segment->index_max)
            segment->index_max = record->index;
    }
    rec->is_marked = false;
    return 0;
}

/* Reads the records until `end` or the first invalid one; sets *ret_end to its position. */
static int replay_segment(struct recovery *rec, struct fl_segment *segment, size_t end,
                          size_t *ret_end)
{
    const struct image *image = &rec->image;
    size_t at = FL_SEGMENT_HEADER_SIZE, group_start = 0;
    struct fl_record record;

    while (at < end && fl_format_record_decode(image->data, end, at, image->seed, &record)) {
        int r;

        if (record.group_start != at && record.group_start != group_start)
            break; /* left over from an incomplete write */
        group_start = record.group_start;
        r = replay_record(rec, at, &record, segment);
        if (r < 0)
            return r;
        at += record.size;
    }
    *ret_end = at;
    return 0;
}

/* Fills the rest of the segment with zeros: after a shorter write, old records there could become
 * valid again. Then syncs the segment, because a killed process may not have done so. */
static int clean_tail(struct recovery *rec, int file, size_t end)
{
    struct fl_disk *disk = rec->log->files->disk;
    struct image *image = &rec->image;
    size_t last = used_size(image);
    int r = 0;

    if (last > end) {
        memset(image->data + end, 0, last - end);
        r = fl_disk_write_all(disk, file, image->data + end, last - end, end);
    }
    return r < 0 ? r : disk->sync(disk, file);
}

/* Refuses a tail that may have been acknowledged. */
static int check_tail(struct recovery *rec, const struct fl_tail *tail)
{
    size_t proof = fl_tail__find_later_write(tail);

    if (rec->image.header.number == rec->vote->log_segment && tail->start < rec->vote->log_end)
        return refuse_segment(rec, tail->start,
                              "damaged record (wrong checksum); the vote file shows that this is "
                              "not an interrupted write");
    if (proof != 0) {
        char what[160];

        snprintf(what, sizeof what,
                 "damaged record (wrong checksum); the record at offset %zu shows that this is not "
                 "an interrupted write",
                 proof);
        return refuse_segment(rec, tail->start, what);
    }
    if (!fl_tail__may_be_unfinished(tail))
        return refuse_segment(rec, tail->start,
                              "damaged record (wrong checksum) at the end of the log, which may "
                              "have been acknowledged");
    if (tail->used > tail->start)
        fl_warn("store", "%s/%s: removing %zu bytes of an unfinished write at offset %zu",
                rec->log->files->directory, rec->image.name, tail->used - tail->start, tail->start);
    return 0;
}

/* Whether a restore continues without the damaged bytes from `start` on. If so, it warns. */
static bool salvage_before(const struct recovery *rec, size_t start)
{
    struct fl_tail tail = tail_from(rec, start);

    if (!rec->log->salvages || !fl_tail__is_in_last_write(&tail))
        return false;
    fl_warn("store",
            "%s/%s, offset %zu: the end of the log is damaged; a restore uses only the records "
            "before it. The restored cluster may not know the most recently granted leases, so "
            "stop their holders",
            rec->log->files->directory, rec->image.name, start);
    rec->log->is_salvaged = true;
    return true;
}

static int finish_last(struct recovery *rec, size_t end)
{
    struct fl_log *log = rec->log;
    struct fl_tail tail = tail_from(rec, end);
    int r;

    if (rec->last_number < rec->vote->log_segment)
        return refuse_segment(rec, end, "the next log file is missing");
    r = check_size(rec);
    if (r == 0)
        r = check_tail(rec, &tail);
    if (r < 0 && !salvage_before(rec, end))
        return r;
    log->file = fl_store__open_file(log->files, rec->image.name, FL_DISK_READ | FL_DISK_WRITE);
    if (log->file < 0)
        return fl_store__refuse_io(log->files, rec->fault, log->file, "opening", rec->image.name);
    r = clean_tail(rec, log->file, end);
    if (r < 0)
        return fl_store__refuse_io(log->files, rec->fault, r, "writing", rec->image.name);
    log->seed = rec->image.seed;
    fl_direct__open(log->files, &log->direct, rec->image.name);
    log->tail = (uint32_t)end;
    log->next_index = rec->next_index;
    log->is_marked = rec->is_marked;
    return 0;
}

/* Whether the segment continues the previous one. */
static int check_place(struct recovery *rec, unsigned place, size_t previous_end)
{
    const struct fl_segment_header *header = &rec->image.header;

    if (place == 0 || (header->flags & FL_SEGMENT_RESET) != 0)
        return 0;
    if (header->number != rec->log->segments[place - 1].number + 1)
        return refuse_segment(rec, 0, "the previous log file is missing");
    if (header->previous_end != previous_end)
        return fl_store__refuse_damage(
            rec->log->files, rec->fault,
            "%s/" FL_SEGMENT_PREFIX "%020" PRIu64
            ", offset %zu: damaged record (wrong checksum); the next log file "
            "shows that this is not an interrupted write",
            rec->log->files->directory, header->number - 1, previous_end);
    if (header->next_index != rec->next_index)
        return refuse_segment(rec, 0, "this log file does not continue the previous one");
    return 0;
}

/* Finds the last segment that makes all earlier ones obsolete. */
static int find_first(struct recovery *rec, const uint64_t *numbers, unsigned n,
                      unsigned *ret_first)
{
    for (unsigned i = n; i-- > 0;) {
        int r = read_segment(rec, numbers[i], FL_SEGMENT_HEADER_SIZE);

        if (r < 0)
            return r;
        if ((rec->image.header.flags & FL_SEGMENT_RESET) != 0) {
            *ret_first = i;
            return 0;
        }
    }
    *ret_first = 0;
    return 0;
}

static int recover_all(struct recovery *rec, const uint64_t *numbers, unsigned n)
{
    size_t end = 0;

    for (unsigned i = 0; i < n; i++) {
        struct fl_segment *segment;
        int r = read_segment(rec, numbers[i], SIZE_MAX);

        if (r == 0)
            r = check_place(rec, i, end);
        if (r < 0)
            return r;
        if (i == 0) {
            rec->content->start_index = rec->image.header.next_index;
            rec->next_index = rec->image.header.next_index;
        }
        segment = push_segment(rec->log, numbers[i], rec->image.size);
        rec->is_marked = true;
        r = replay_segment(rec, segment, rec->image.size, &end);
        if (r < 0)
            return r;
    }
    return finish_last(rec, end);
}

/* The first writes to a segment share their block with its header. */
static bool salvage_without_last(struct recovery *rec)
{
    return rec->log->salvages && read_segment(rec, rec->last_number, SIZE_MAX) == FL_E_CORRUPT &&
           rec->image.is_header_damaged && salvage_before(rec, 0);
}

static int recover_empty(struct recovery *rec)
{
    int r = fl_log__reset(rec->log, 1);

    rec->content->start_index = 1;
    return r < 0 ? fl_store__refuse_io(rec->log->files, rec->fault, r, "replacing", "log") : 0;
}

int fl_log__recover(struct fl_log *log, const struct fl_vote *vote, const uint64_t *numbers,
                    unsigned n, struct fl_log_content *ret_content, struct fl_store_fault *fault)
{
    struct fl_log_content content = {0, NULL, 0, 0};
    struct recovery rec = {.log = log, .vote = vote, .content = &content, .fault = fault};
    unsigned first;
    int r;

    rec.last_number = numbers[n - 1];
    if (salvage_without_last(&rec))
        n--;
    r = find_first(&rec, numbers, n, &first);
    if (r == 0)
        r = n != 0 ? recover_all(&rec, numbers + first, n - first) : recover_empty(&rec);
    for (unsigned i = 0; r == 0 && i < first; i++) {
        char name[64];

        r = fl_store__unlink(log->files, segment_name(numbers[i], name));
        if (r < 0)
            fl_store__refuse_io(log->files, fault, r, "removing", name);
    }
    free(rec.image.data);
    if (r < 0)
        fl_log_content__clear(&content);
    else
        *ret_content = content;
    return r;
}
