#include "store/store_files.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "base/error.h"
#include "base/log.h"

#define NUMBER_DIGITS 20
#define IDENTITY_NAME "identity"
#define VOTE_NAME     "vote"
#define RESERVE_NAME  "reserve"

int fl_store__files_init(struct fl_store_files *files, const char *directory,
                         struct fl_store_fault *fault)
{
    *files = (struct fl_store_files){.disk = fl_disk_real()};
    if (strlen(directory) >= sizeof files->directory)
        return fl_store__refuse(fault, FL_E_INVALID, "the path %.100s... is too long", directory);
    strcpy(files->directory, directory);
    return 0;
}

char *fl_store__path(const struct fl_store_files *files, const char *name, char *out)
{
    int n = snprintf(out, FL_STORE_PATH_MAX, "%s/%s", files->directory, name);

    FL_REQUIRE(n > 0 && n < FL_STORE_PATH_MAX);
    return out;
}

int fl_store__refuse(struct fl_store_fault *fault, int code, const char *format, ...)
{
    va_list args;

    if (fault == NULL)
        return code;
    va_start(args, format);
    vsnprintf(fault->text, sizeof fault->text, format, args);
    va_end(args);
    return code;
}

int fl_store__refuse_damage(const struct fl_store_files *files, struct fl_store_fault *fault,
                            const char *format, ...)
{
    va_list args;

    if (fault == NULL)
        return FL_E_CORRUPT;
    va_start(args, format);
    vsnprintf(fault->text, sizeof fault->text, format, args);
    va_end(args);
    if (files->remedy != NULL)
        fl_store_fault_advise(fault, files->remedy);
    return FL_E_CORRUPT;
}

void fl_store_fault_advise(struct fl_store_fault *fault, const char *advice)
{
    size_t len = strlen(fault->text);

    snprintf(fault->text + len, sizeof fault->text - len, "; %s", advice);
}

int fl_store__refuse_later(const struct fl_store_files *files, struct fl_store_fault *fault)
{
    return fl_store__refuse(fault, FL_E_VERSION,
                            "%s was written by a later release: start that release",
                            files->directory);
}

int fl_store__refuse_io(const struct fl_store_files *files, struct fl_store_fault *fault, int code,
                        const char *operation, const char *name)
{
    return fl_store__refuse(fault, code, "%s/%s: %s failed: %s", files->directory, name, operation,
                            fl_error_text(code));
}

void fl_store__fail(const struct fl_store_files *files, const char *operation, const char *name,
                    int code)
{
    char text[FL_STORE_PATH_MAX + 128];

    snprintf(text, sizeof text, "%s/%s: %s failed: %s", files->directory, name, operation,
             fl_error_text(code));
    files->disk->fail(files->disk, text);
}

int fl_store__open_file(const struct fl_store_files *files, const char *name, unsigned flags)
{
    char path[FL_STORE_PATH_MAX];

    return files->disk->open(files->disk, fl_store__path(files, name, path), flags);
}

int fl_store__rename(const struct fl_store_files *files, const char *from, const char *to)
{
    char from_path[FL_STORE_PATH_MAX], to_path[FL_STORE_PATH_MAX];

    return files->disk->rename(files->disk, fl_store__path(files, from, from_path),
                               fl_store__path(files, to, to_path));
}

int fl_store__unlink(const struct fl_store_files *files, const char *name)
{
    char path[FL_STORE_PATH_MAX];
    int r = files->disk->unlink(files->disk, fl_store__path(files, name, path));

    return r == FL_E_NOT_FOUND ? 0 : r;
}

int fl_store__sync_directory(const struct fl_store_files *files)
{
    return files->disk->sync_directory(files->disk, files->directory);
}

int fl_store__replace_file(const struct fl_store_files *files, const char *name, const void *data,
                           size_t size)
{
    struct fl_disk *disk = files->disk;
    char temporary[64];
    int file, r;

    snprintf(temporary, sizeof temporary, "%s.tmp", name);
    file = fl_store__open_file(files, temporary, FL_DISK_WRITE | FL_DISK_CREATE | FL_DISK_IN_PLACE);
    if (file < 0)
        return file;
    r = fl_disk_write_all(disk, file, data, size, 0);
    if (r == 0)
        r = disk->sync(disk, file);
    disk->close(disk, file);
    return r < 0 ? r : fl_store__rename(files, temporary, name);
}

bool fl_store__parse_name(const char *name, const char *prefix, uint64_t *ret_number)
{
    size_t prefix_len = strlen(prefix);
    uint64_t number = 0;

    if (strncmp(name, prefix, prefix_len) != 0 || strlen(name) != prefix_len + NUMBER_DIGITS)
        return false;
    for (const char *p = name + prefix_len; *p != '\0'; p++) {
        if (*p < '0' || *p > '9' || number > UINT64_MAX / 10 - 1)
            return false;
        number = number * 10 + (uint64_t)(*p - '0');
    }
    *ret_number = number;
    return true;
}

/* --- Identity --- */

static void format_identity(const struct fl_store_identity *identity, char *out, size_t size)
{
    char cluster[33];

    for (unsigned i = 0; i < 16; i++)
        snprintf(cluster + 2 * (size_t)i, 3, "%02x", identity->cluster_id[i]);
    snprintf(out, size, "node %" PRIu64 " of group %" PRIu32 " of cluster %s", identity->node_id,
             identity->group_id, cluster);
}

static int compare_identity(const struct fl_store_files *files,
                            const struct fl_store_identity *found, struct fl_store_fault *fault)
{
    char theirs[128], ours[128];

    if (memcmp(found->cluster_id, files->identity.cluster_id, 16) == 0 &&
        found->group_id == files->identity.group_id && found->node_id == files->identity.node_id)
        return 0;
    format_identity(found, theirs, sizeof theirs);
    format_identity(&files->identity, ours, sizeof ours);
    return fl_store__refuse(fault, FL_E_WRONG_PEER, "%s belongs to %s, not to %s: %s",
                            files->directory, theirs, ours,
                            memcmp(found->cluster_id, files->identity.cluster_id, 16) != 0
                                ? "it was made with another --cluster name. Use that name, or "
                                  "empty the directory if this node has never joined a cluster"
                                : "give each node its own directory");
}

int fl_store__identity_check(struct fl_store_files *files, struct fl_store_fault *fault)
{
    struct fl_store_identity found;
    uint8_t data[FL_IDENTITY_SIZE];
    int file = fl_store__open_file(files, IDENTITY_NAME, FL_DISK_READ);
    int r;

    if (file == FL_E_NOT_FOUND)
        return file;
    if (file < 0)
        return fl_store__refuse_io(files, fault, file, "opening", IDENTITY_NAME);
    r = fl_disk_read_all(files->disk, file, data, sizeof data, 0);
    files->disk->close(files->disk, file);
    if (r < 0 && r != FL_E_CORRUPT)
        return fl_store__refuse_io(files, fault, r, "reading", IDENTITY_NAME);
    if (r == 0)
        r = fl_format_identity_decode(data, &found);
    if (r == FL_E_VERSION)
        return fl_store__refuse_later(files, fault);
    if (r < 0)
        return fl_store__refuse_damage(
            files, fault, "%s/identity, offset 0: damaged (wrong checksum)", files->directory);
    r = compare_identity(files, &found, fault);
    if (r == 0)
        files->identity = found;
    return r;
}

int fl_store__identity_write(const struct fl_store_files *files, struct fl_store_fault *fault)
{
    uint8_t data[FL_IDENTITY_SIZE];
    int r;

    /* The identity must become durable after all other files. */
    r = fl_store__sync_directory(files);
    if (r == 0) {
        fl_format_identity_encode(&files->identity, data);
        r = fl_store__replace_file(files, IDENTITY_NAME, data, sizeof data);
    }
    if (r == 0)
        r = fl_store__sync_directory(files);
    return r < 0 ? fl_store__refuse_io(files, fault, r, "writing", IDENTITY_NAME) : 0;
}

/* --- Vote --- */

int fl_vote_file__create(const struct fl_store_files *files)
{
    static const struct fl_vote none;
    uint8_t data[FL_VOTE_FILE_SIZE] = {0};

    for (unsigned slot = 0; slot < 2; slot++)
        fl_format_vote_encode(files->seed, slot, &none, data + slot * FL_VOTE_SLOT_SPACING);
    return fl_store__replace_file(files, VOTE_NAME, data, sizeof data);
}

static int write_slot(const struct fl_store_files *files, const struct fl_vote_file *file,
                      unsigned slot)
{
    uint8_t data[FL_VOTE_SLOT_SIZE];
    int r;

    fl_format_vote_encode(files->seed, slot, &file->vote, data);
    r = fl_disk_write_all(files->disk, file->file, data, sizeof data, slot * FL_VOTE_SLOT_SPACING);
    return r < 0 ? r : files->disk->sync(files->disk, file->file);
}

/* One slot after the other, so that one is always intact. */
static int write_slots(const struct fl_store_files *files, const struct fl_vote_file *file)
{
    int r = write_slot(files, file, 0);

    return r < 0 ? r : write_slot(files, file, 1);
}

/* Returns the slot with the current vote. */
static int read_slots(const struct fl_store_files *files, struct fl_vote_file *file,
                      struct fl_store_fault *fault)
{
    struct fl_vote votes[2];
    bool whole[2];
    int counts;

    for (unsigned slot = 0; slot < 2; slot++) {
        uint8_t data[FL_VOTE_SLOT_SIZE];
        int r = fl_disk_read_all(files->disk, file->file, data, sizeof data,
                                 slot * FL_VOTE_SLOT_SPACING);

        if (r < 0 && r != FL_E_CORRUPT)
            return fl_store__refuse_io(files, fault, r, "reading", VOTE_NAME);
        if (r == 0 && fl_format_is_later(data, sizeof data, files->seed))
            return fl_store__refuse_later(files, fault);
        whole[slot] = r == 0 && fl_format_vote_decode(files->seed, slot, data, &votes[slot]);
    }
    if (!whole[0] && !whole[1])
        return fl_store__refuse_damage(
            files, fault,
            "%s/vote: both copies (offset 0 and %u) are damaged, so this node "
            "could vote twice in a term",
            files->directory, FL_VOTE_SLOT_SPACING);
    if (!whole[0] || !whole[1])
        fl_warn("store",
                "%s/vote: the copy at offset %u is damaged; repairing it from the other copy",
                files->directory, whole[0] ? FL_VOTE_SLOT_SPACING : 0);
    counts = !whole[0] || (whole[1] && votes[1].serial > votes[0].serial);
    file->vote = votes[counts];
    return counts;
}

/* Syncs the current slot first, because a killed process may not have done so, and then writes the
 * other slot. */
static int repair_slots(const struct fl_store_files *files, const struct fl_vote_file *file,
                        unsigned counts, struct fl_store_fault *fault)
{
    int r = files->disk->sync(files->disk, file->file);

    if (r == 0)
        r = write_slot(files, file, 1 - counts);
    return r < 0 ? fl_store__refuse_io(files, fault, r, "writing", VOTE_NAME) : 0;
}

/* A file of release 0.3.0, or one that was copied here, would refuse a vote on a full disk. If
 * there is no space for a new file, the next start tries again. */
static int renew_if_copied_on_write(const struct fl_store_files *files)
{
    struct fl_disk *disk = files->disk;
    uint8_t data[FL_VOTE_FILE_SIZE];
    bool must_renew;
    int file;

    if (disk->copies_on_write == NULL)
        return 0;
    file = fl_store__open_file(files, VOTE_NAME, FL_DISK_READ);
    if (file < 0)
        return 0;
    must_renew = disk->copies_on_write(disk, file) &&
                 fl_disk_read_all(disk, file, data, sizeof data, 0) == 0;
    disk->close(disk, file);
    if (must_renew)
        (void)fl_store__replace_file(files, VOTE_NAME, data, sizeof data);
    /* Also for a process that was killed after its rename: no vote may go to a name that a power
     * cut takes back. */
    return fl_store__sync_directory(files);
}

int fl_vote_file__open(const struct fl_store_files *files, struct fl_vote_file *ret_file,
                       struct fl_store_fault *fault)
{
    struct fl_vote_file file;
    int counts, r = renew_if_copied_on_write(files);

    if (r < 0)
        return fl_store__refuse_io(files, fault, r, "renewing", VOTE_NAME);
    file.file =
        fl_store__open_file(files, VOTE_NAME, FL_DISK_READ | FL_DISK_WRITE | FL_DISK_UNCACHED);
    if (file.file == FL_E_NOT_FOUND)
        return fl_store__refuse_damage(
            files, fault, "%s/vote is missing, so this node could vote twice in a term",
            files->directory);
    if (file.file < 0)
        return fl_store__refuse_io(files, fault, file.file, "opening", VOTE_NAME);
    counts = read_slots(files, &file, fault);
    r = counts < 0 ? counts : repair_slots(files, &file, (unsigned)counts, fault);
    if (r < 0) {
        files->disk->close(files->disk, file.file);
        return r;
    }
    *ret_file = file;
    return 0;
}

void fl_vote_file__close(const struct fl_store_files *files, struct fl_vote_file *file)
{
    if (file->file >= 0)
        files->disk->close(files->disk, file->file);
}

void fl_vote_file__set(const struct fl_store_files *files, struct fl_vote_file *file, uint64_t term,
                       uint64_t voted_for)
{
    int r;

    file->vote.serial++;
    file->vote.term = term;
    file->vote.voted_for = voted_for;
    r = write_slots(files, file);
    if (r < 0)
        fl_store__fail(files, "writing", VOTE_NAME, r);
}

/* A sync without a write may never reach the disk. */
void fl_vote_file__probe(const struct fl_store_files *files, const struct fl_vote_file *file)
{
    int r = write_slot(files, file, 0);

    if (r < 0)
        fl_store__fail(files, "writing", VOTE_NAME, r);
}

int fl_vote_file__bind(const struct fl_store_files *files, struct fl_vote_file *file,
                       uint64_t log_segment, uint64_t log_end)
{
    file->vote.serial++;
    file->vote.log_segment = log_segment;
    file->vote.log_end = log_end;
    return write_slots(files, file);
}

/* --- Reserve --- */

static void truncate_reserve(const struct fl_store_files *files, struct fl_reserve *reserve,
                             uint64_t size)
{
    int r = files->disk->truncate(files->disk, reserve->file, size);

    if (r < 0)
        fl_store__fail(files, "ftruncate", RESERVE_NAME, r);
    reserve->held = size;
}

/* Keeps the existing size: a full disk could not allocate it again. */
static int open_reserve(const struct fl_store_files *files, struct fl_reserve *reserve)
{
    int64_t size;

    reserve->file = fl_store__open_file(files, RESERVE_NAME, FL_DISK_READ | FL_DISK_WRITE);
    if (reserve->file == FL_E_NOT_FOUND)
        reserve->file =
            fl_store__open_file(files, RESERVE_NAME, FL_DISK_READ | FL_DISK_WRITE | FL_DISK_CREATE);
    if (reserve->file < 0)
        return reserve->file;
    size = files->disk->size(files->disk, reserve->file);
    if (size < 0)
        return (int)size;
    reserve->held = (uint64_t)size;
    if (reserve->held > reserve->size)
        truncate_reserve(files, reserve, reserve->size);
    return 0;
}

int fl_reserve__open(const struct fl_store_files *files, struct fl_reserve *ret_reserve,
                     uint64_t size)
{
    int r;

    *ret_reserve = (struct fl_reserve){.file = -1, .size = size};
    r = open_reserve(files, ret_reserve);
    if (r == 0 && !fl_reserve__refill(files, ret_reserve))
        r = FL_E_NOSPACE;
    return r;
}

void fl_reserve__close(const struct fl_store_files *files, struct fl_reserve *reserve)
{
    if (reserve->file >= 0)
        files->disk->close(files->disk, reserve->file);
}

bool fl_reserve__release(const struct fl_store_files *files, struct fl_reserve *reserve,
                         uint64_t size)
{
    if (reserve->held == 0)
        return false;
    truncate_reserve(files, reserve, size < reserve->held ? reserve->held - size : 0);
    return true;
}

bool fl_reserve__refill(const struct fl_store_files *files, struct fl_reserve *reserve)
{
    uint64_t held;
    int r;

    if (reserve->file < 0 && open_reserve(files, reserve) < 0)
        return false;
    held = reserve->held;
    if (held == reserve->size)
        return true;
    r = files->disk->allocate(files->disk, reserve->file, reserve->size);
    if (r == 0) {
        reserve->held = reserve->size;
        return true;
    }
    if (r != FL_E_NOSPACE)
        fl_store__fail(files, "fallocate", RESERVE_NAME, r);
    truncate_reserve(files, reserve,
                     held); /* release what was allocated before the disk was full */
    return false;
}
