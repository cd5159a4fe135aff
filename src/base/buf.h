/* A growable byte buffer, and the little-endian encoding of the log, the snapshots and the peer
 * messages.
 *
 * Writing cannot fail (base/alloc.h), except in fl_buf_try_put(). Reading validates every length.
 * After an error all further reads return 0 or an empty string, so a caller reads a whole record
 * and then checks once with fl_reader_end() or fl_reader_failed(). */
#ifndef FL_BASE_BUF_H
#define FL_BASE_BUF_H

#include <endian.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "base/str.h"

struct fl_buf {
    uint8_t *data; /* owned */
    size_t len, capacity;
};

#define FL_BUF_INIT ((struct fl_buf){NULL, 0, 0})

void fl_buf_deinit(struct fl_buf *buf);
void fl_buf_clear(struct fl_buf *buf); /* keeps the memory */
/* The same, but frees memory beyond `bytes_max`. */
void fl_buf_recycle(struct fl_buf *buf, size_t bytes_max);
void fl_buf_drop(struct fl_buf *buf, size_t len);  /* from the start */
void fl_buf_grow(struct fl_buf *buf, size_t more); /* for fl_buf_reserve() */
/* Returns space for `more` bytes. Call fl_buf_commit() after writing. */
static inline uint8_t *fl_buf_reserve(struct fl_buf *buf, size_t more)
{
    if (buf->data == NULL || buf->capacity - buf->len < more)
        fl_buf_grow(buf, more);
    return buf->data + buf->len;
}
void fl_buf_commit(struct fl_buf *buf, size_t written);
/* Returns the memory, which the caller frees. The buffer is then empty. */
uint8_t *fl_buf_take(struct fl_buf *buf, size_t *ret_len);

/* Borrows the content. */
static inline struct fl_str fl_buf_str(const struct fl_buf *buf)
{
    return (struct fl_str){(const char *)buf->data, buf->len};
}

static inline void fl_buf_put(struct fl_buf *buf, const void *data, size_t len)
{
    if (len == 0)
        return;
    memcpy(fl_buf_reserve(buf, len), data, len);
    buf->len += len;
}

/* For libfencelock, where memory may run out. FL_E_NOMEM: the buffer is unchanged. */
int fl_buf_try_put(struct fl_buf *buf, const void *data, size_t len);

static inline void fl_buf_put_u8(struct fl_buf *buf, uint8_t value)
{
    fl_buf_put(buf, &value, sizeof value);
}

static inline void fl_buf_put_u16(struct fl_buf *buf, uint16_t value)
{
    value = htole16(value);
    fl_buf_put(buf, &value, sizeof value);
}

static inline void fl_buf_put_u32(struct fl_buf *buf, uint32_t value)
{
    value = htole32(value);
    fl_buf_put(buf, &value, sizeof value);
}

static inline void fl_buf_put_u64(struct fl_buf *buf, uint64_t value)
{
    value = htole64(value);
    fl_buf_put(buf, &value, sizeof value);
}

void fl_buf_put_long_varint(struct fl_buf *buf, uint64_t value); /* for fl_buf_put_varint() */
/* LEB128, 1 to 10 bytes. */
static inline void fl_buf_put_varint(struct fl_buf *buf, uint64_t value)
{
    if (value < 0x80)
        fl_buf_put_u8(buf, (uint8_t)value);
    else
        fl_buf_put_long_varint(buf, value);
}

/* A varint length, then the bytes. */
void fl_buf_put_str(struct fl_buf *buf, struct fl_str value);
void fl_buf_printf(struct fl_buf *buf, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

struct fl_reader {
    const uint8_t *data; /* borrowed */
    size_t len, at;
    bool failed;
};

static inline struct fl_reader fl_reader_from(const void *data, size_t len)
{
    return (struct fl_reader){data, len, 0, false};
}

static inline size_t fl_reader_left(const struct fl_reader *r)
{
    return r->failed ? 0 : r->len - r->at;
}

/* Borrows `len` bytes; NULL when the input is shorter. */
static inline const uint8_t *fl_reader_bytes(struct fl_reader *r, size_t len)
{
    size_t at = r->at;

    if (r->failed || len > r->len - at) {
        r->failed = true;
        return NULL;
    }
    r->at += len;
    return r->data + at;
}

/* Leaves `out` unchanged when the input is shorter. */
static inline void fl_reader_copy(struct fl_reader *r, void *out, size_t len)
{
    const uint8_t *bytes = fl_reader_bytes(r, len);

    if (bytes != NULL)
        memcpy(out, bytes, len);
}

static inline uint8_t fl_reader_u8(struct fl_reader *r)
{
    uint8_t value = 0;

    fl_reader_copy(r, &value, sizeof value);
    return value;
}

static inline uint16_t fl_reader_u16(struct fl_reader *r)
{
    uint16_t value = 0;

    fl_reader_copy(r, &value, sizeof value);
    return le16toh(value);
}

static inline uint32_t fl_reader_u32(struct fl_reader *r)
{
    uint32_t value = 0;

    fl_reader_copy(r, &value, sizeof value);
    return le32toh(value);
}

static inline uint64_t fl_reader_u64(struct fl_reader *r)
{
    uint64_t value = 0;

    fl_reader_copy(r, &value, sizeof value);
    return le64toh(value);
}

uint64_t fl_reader_long_varint(struct fl_reader *r); /* for fl_reader_varint() */
/* Fails for a longer encoding than necessary, so that equal values have equal bytes. */
static inline uint64_t fl_reader_varint(struct fl_reader *r)
{
    if (fl_reader_left(r) != 0 && r->data[r->at] < 0x80)
        return r->data[r->at++];
    return fl_reader_long_varint(r);
}

/* Borrows from the input. Fails when longer than `max`. */
struct fl_str fl_reader_str(struct fl_reader *r, size_t max);
static inline bool fl_reader_failed(const struct fl_reader *r)
{
    return r->failed;
}
/* 0 when the whole input was read without an error, else FL_E_MALFORMED. */
int fl_reader_end(const struct fl_reader *r);

#endif
