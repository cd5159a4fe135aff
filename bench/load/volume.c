#include "volume.h"

#include <stddef.h>

static struct volume_file *find_file(struct volume *volume, uint64_t inode)
{
    for (size_t i = 0; i < VOLUME_FILES_MAX; i++)
        if (volume->files[i].inode == inode)
            return &volume->files[i];
    return NULL;
}

static struct volume_file *oldest_file(struct volume *volume)
{
    struct volume_file *oldest = volume->files;

    for (size_t i = 1; i < VOLUME_FILES_MAX; i++)
        if (volume->files[i].written_us < oldest->written_us)
            oldest = &volume->files[i];
    return oldest;
}

void volume_write(struct volume *volume, uint64_t inode, uint64_t bytes, uint64_t now_us)
{
    struct volume_file *file = find_file(volume, inode);

    if (file == NULL) {
        file = oldest_file(volume);
        volume_flush(volume, file->inode, now_us);
        *file = (struct volume_file){.inode = inode};
    }
    file->cached_bytes += bytes;
    file->written_us = now_us;
}

uint64_t volume_flush(struct volume *volume, uint64_t inode, uint64_t now_us)
{
    struct volume_file *file = find_file(volume, inode);

    if (volume->busy_until_us < now_us)
        volume->busy_until_us = now_us;
    if (file != NULL && file->cached_bytes != 0) {
        volume->busy_until_us += file->cached_bytes * 1000000 / volume->bytes_per_s;
        file->cached_bytes = 0;
        file->flushed_us = volume->busy_until_us;
    }
    return volume->busy_until_us;
}

uint64_t volume_flushed_us(struct volume *volume, uint64_t inode)
{
    const struct volume_file *file = find_file(volume, inode);

    return file != NULL ? file->flushed_us : 0;
}
