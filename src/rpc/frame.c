#include "rpc/frame.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/error.h"
#include "base/str.h"
#include "rpc/limits.h"
#include "rpc/server.h"

/* Added to the size of each header (RFC 9113 section 6.5.2). */
#define HEADER_OVERHEAD 32

void fl_deframer_init(struct fl_deframer *d, size_t message_bytes_max)
{
    memset(d, 0, sizeof *d);
    d->max = message_bytes_max;
}

void fl_deframer_deinit(struct fl_deframer *d)
{
    free(d->message);
    memset(d, 0, sizeof *d);
}

bool fl_deframer_is_inside(const struct fl_deframer *d)
{
    return d->prefix_len != 0;
}

static int read_prefix(struct fl_deframer *d)
{
    uint8_t flag = d->prefix[0];

    d->need = (size_t)d->prefix[1] << 24 | (size_t)d->prefix[2] << 16 | (size_t)d->prefix[3] << 8 |
              d->prefix[4];
    d->len = 0;
    if (flag > 1)
        return FL_E_MALFORMED;
    d->is_compressed = flag == 1;
    if (d->is_compressed && !d->allows_compressed)
        return FL_E_UNSUPPORTED;
    return d->need > d->max ? FL_E_TOO_BIG : FL_OK;
}

/* Grows with the received data, not with the announced length: clients could announce much and send
 * nothing. */
static int make_room(struct fl_deframer *d, size_t more)
{
    size_t want = d->len + more, capacity = d->capacity;
    uint8_t *message;

    if (want <= capacity)
        return FL_OK;
    if (capacity == 0)
        capacity = d->need < FL_RPC_FIRST_ALLOC_MAX ? d->need : FL_RPC_FIRST_ALLOC_MAX;
    while (capacity < want)
        capacity *= 2;
    if (capacity > d->need && d->need >= want)
        capacity = d->need;
    message = realloc(d->message, capacity);
    if (message == NULL)
        return FL_E_NOMEM;
    d->message = message;
    d->capacity = capacity;
    return FL_OK;
}

int fl_deframer_feed(struct fl_deframer *d, const uint8_t *data, size_t len, size_t *ret_taken)
{
    size_t at = 0, take;
    int r;

    while (d->prefix_len < FL_RPC_PREFIX_BYTES && at < len) {
        d->prefix[d->prefix_len++] = data[at++];
        if (d->prefix_len == FL_RPC_PREFIX_BYTES && (r = read_prefix(d)) < 0)
            return r;
    }
    *ret_taken = at;
    if (d->prefix_len < FL_RPC_PREFIX_BYTES)
        return 0;
    take = d->need - d->len < len - at ? d->need - d->len : len - at;
    if (take != 0) {
        r = make_room(d, take);
        if (r < 0)
            return r;
        memcpy(d->message + d->len, data + at, take);
        d->len += take;
    }
    *ret_taken = at + take;
    if (d->len < d->need)
        return 0;
    d->prefix_len = 0;
    return 1;
}

/* --- Outgoing messages --- */

static struct fl_rpc_block *block_of(uint8_t *message)
{
    return (struct fl_rpc_block *)(void *)(message - sizeof(struct fl_rpc_block));
}

uint8_t *fl_rpc_message_new(size_t size)
{
    struct fl_rpc_block *block;

    if (size > SIZE_MAX / 2)
        return NULL;
    block = malloc(sizeof *block + size);
    return block != NULL ? (uint8_t *)(block + 1) : NULL;
}

void fl_rpc_message_free(uint8_t *message)
{
    if (message != NULL)
        free(block_of(message));
}

/* The prefix of an uncompressed message. */
static void put_prefix(uint8_t out[FL_RPC_PREFIX_BYTES], size_t len)
{
    FL_REQUIRE(len <= UINT32_MAX);
    out[0] = 0;
    for (int i = 0; i < 4; i++)
        out[1 + i] = (uint8_t)(len >> (24 - 8 * i));
}

static void append_block(struct fl_rpc_queue *queue, struct fl_rpc_block *block)
{
    block->next = NULL;
    if (queue->last != NULL)
        queue->last->next = block;
    else
        queue->first = block;
    queue->last = block;
}

void fl_rpc_queue_put(struct fl_rpc_queue *queue, uint8_t *message, size_t len)
{
    struct fl_rpc_block *block = block_of(message);

    block->at = offsetof(struct fl_rpc_block, prefix);
    block->end = (uint32_t)(sizeof *block + len);
    put_prefix(block->prefix, len);
    append_block(queue, block);
    queue->bytes += FL_RPC_PREFIX_BYTES + len;
}

size_t fl_rpc_queue_take(struct fl_rpc_queue *queue, uint8_t *out, size_t size,
                         struct fl_rpc_queue *sent)
{
    size_t used = 0;

    while (used < size && queue->first != NULL) {
        struct fl_rpc_block *block = queue->first;
        size_t left = block->end - block->at;
        size_t n = left < size - used ? left : size - used;

        memcpy(out + used, (uint8_t *)block + block->at, n);
        used += n;
        block->at += (uint32_t)n;
        if (block->at < block->end)
            break;
        queue->first = block->next;
        if (queue->first == NULL)
            queue->last = NULL;
        if (sent != NULL)
            append_block(sent, block);
        else
            free(block);
    }
    queue->bytes -= used;
    return used;
}

void fl_rpc_queue_restart(struct fl_rpc_queue *queue, struct fl_rpc_queue *sent)
{
    if (sent->first != NULL) {
        sent->last->next = queue->first;
        queue->first = sent->first;
        queue->last = queue->last != NULL ? queue->last : sent->last;
        *sent = (struct fl_rpc_queue){0};
    }
    queue->bytes = 0;
    for (struct fl_rpc_block *block = queue->first; block != NULL; block = block->next) {
        block->at = offsetof(struct fl_rpc_block, prefix);
        queue->bytes += block->end - block->at;
    }
}

void fl_rpc_queue_clear(struct fl_rpc_queue *queue)
{
    while (queue->first != NULL) {
        struct fl_rpc_block *next = queue->first->next;

        free(queue->first);
        queue->first = next;
    }
    queue->last = NULL;
    queue->bytes = 0;
}

/* --- Timeouts --- */

int fl_timeout_parse(const char *text, size_t len, uint64_t *ret_ms)
{
    uint64_t value;

    if (len < 2 || len > 9 || !fl_str_to_number((struct fl_str){text, len - 1}, UINT64_MAX, &value))
        return FL_E_MALFORMED;
    switch (text[len - 1]) {
    case 'H':
        *ret_ms = value * 3600000;
        return FL_OK;
    case 'M':
        *ret_ms = value * 60000;
        return FL_OK;
    case 'S':
        *ret_ms = value * 1000;
        return FL_OK;
    case 'm':
        *ret_ms = value;
        return FL_OK;
    case 'u':
        *ret_ms = (value + 999) / 1000;
        return FL_OK;
    case 'n':
        *ret_ms = (value + 999999) / 1000000;
        return FL_OK;
    default:
        return FL_E_MALFORMED;
    }
}

/* At most eight digits. Longer times use a larger unit, rounded up. */
void fl_timeout_format(uint64_t ms, char out[FL_TIMEOUT_TEXT_SIZE])
{
    if (ms <= 99999999)
        snprintf(out, FL_TIMEOUT_TEXT_SIZE, "%um", (unsigned)ms);
    else if ((ms + 999) / 1000 <= 99999999)
        snprintf(out, FL_TIMEOUT_TEXT_SIZE, "%uS", (unsigned)((ms + 999) / 1000));
    else
        snprintf(out, FL_TIMEOUT_TEXT_SIZE, "99999999S");
}

/* --- Request headers --- */

static bool is_name(const uint8_t *name, size_t len, const char *expected)
{
    return len == strlen(expected) && memcmp(name, expected, len) == 0;
}

static bool is_grpc_type(const uint8_t *value, size_t len)
{
    static const char type[] = "application/grpc";
    size_t n = sizeof type - 1;

    return len >= n && memcmp(value, type, n) == 0 &&
           (len == n || value[n] == '+' || value[n] == ';');
}

/* Keeps the first header of a name. Out of memory, it is treated as absent. */
static void keep_value(char **kept, const uint8_t *value, size_t len)
{
    if (*kept == NULL)
        *kept = strndup((const char *)value, len);
}

int fl_rpc_head_add(struct fl_rpc_head *head, const uint8_t *name, size_t name_len,
                    const uint8_t *value, size_t value_len)
{
    head->bytes += name_len + value_len + HEADER_OVERHEAD;
    if (head->bytes > 4 * FL_RPC_HEADER_BYTES_MAX)
        return FL_E_TOO_BIG;
    if (head->bytes > FL_RPC_HEADER_BYTES_MAX) {
        head->is_over_limit = true;
        return FL_OK;
    }
    if (is_name(name, name_len, ":path")) {
        keep_value(&head->path, value, value_len);
    } else if (is_name(name, name_len, ":method")) {
        head->is_post = is_name(value, value_len, "POST");
    } else if (is_name(name, name_len, "content-type")) {
        head->is_content_type_ok = is_grpc_type(value, value_len);
    } else if (is_name(name, name_len, "grpc-encoding")) {
        head->is_gzip = is_name(value, value_len, "gzip");
        head->is_encoding_bad = !head->is_gzip && !is_name(value, value_len, "identity");
    } else if (is_name(name, name_len, "grpc-timeout")) {
        head->has_timeout = true;
        head->is_timeout_bad =
            fl_timeout_parse((const char *)value, value_len, &head->timeout_ms) < 0;
    } else if (is_name(name, name_len, "authorization")) {
        keep_value(&head->authorization, value, value_len);
    } else if (is_name(name, name_len, "fencelock-cluster")) {
        keep_value(&head->cluster, value, value_len);
        head->is_over_limit |= head->cluster == NULL; /* never serve it unchecked */
    } else if (is_name(name, name_len, "user-agent")) {
        snprintf(head->user_agent, sizeof head->user_agent, "%.*s", (int)value_len,
                 (const char *)value);
    }
    return FL_OK;
}

int fl_rpc_head_skip(struct fl_rpc_head *head, size_t name_len, size_t value_len)
{
    head->bytes += name_len + value_len + HEADER_OVERHEAD;
    return head->bytes > 4 * FL_RPC_HEADER_BYTES_MAX ? FL_E_TOO_BIG : FL_OK;
}

size_t fl_rpc_head_kept(const struct fl_rpc_head *head)
{
    return (head->path != NULL ? strlen(head->path) : 0) +
           (head->cluster != NULL ? strlen(head->cluster) : 0) +
           (head->authorization != NULL ? strlen(head->authorization) : 0);
}

void fl_rpc_head_deinit(struct fl_rpc_head *head)
{
    free(head->path);
    free(head->cluster);
    free(head->authorization);
}

/* --- Percent encoding --- */

static bool is_plain(unsigned char c, bool is_at_end)
{
    /* nghttp2 drops values that start or end with a blank (RFC 9113 section 8.2.1). */
    return c > 0x20 && c < 0x7f ? c != '%' : c == ' ' && !is_at_end;
}

/* The length of `text`, truncated to `max` bytes at a character boundary. */
static size_t cut_length(const char *text, size_t max)
{
    size_t len = strlen(text);

    if (len <= max)
        return len;
    while (max > 0 && ((unsigned char)text[max] & 0xc0) == 0x80)
        max--;
    return max;
}

size_t fl_percent_encode(const char *text, char *out, size_t size)
{
    static const char digits[] = "0123456789ABCDEF";
    size_t len = cut_length(text, FL_MESSAGE_MAX), used = 0;

    FL_REQUIRE(size >= 4 * FL_MESSAGE_MAX);
    for (size_t i = 0; i < len; i++) {
        unsigned char c = (unsigned char)text[i];

        if (is_plain(c, i == 0 || i + 1 == len)) {
            out[used++] = (char)c;
        } else {
            out[used++] = '%';
            out[used++] = digits[c >> 4];
            out[used++] = digits[c & 15];
        }
    }
    out[used] = '\0';
    return used;
}

size_t fl_percent_decode(char *text)
{
    char *out = text;

    for (const char *in = text; *in != '\0'; in++) {
        int byte = in[0] == '%' ? fl_hex_byte(in + 1) : -1;

        if (byte >= 0) {
            *out++ = (char)byte;
            in += 2;
        } else {
            *out++ = *in;
        }
    }
    *out = '\0';
    return (size_t)(out - text);
}
