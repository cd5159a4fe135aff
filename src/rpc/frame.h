/* gRPC's encodings on top of HTTP/2: message prefixes, headers, timeouts, percent-encoded
 * messages. Pure functions. https://github.com/grpc/grpc/blob/master/doc/PROTOCOL-HTTP2.md */
#ifndef FL_RPC_FRAME_H
#define FL_RPC_FRAME_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define FL_RPC_PREFIX_BYTES 5

/* Assembles messages from DATA frames. */
struct fl_deframer {
    uint8_t prefix[FL_RPC_PREFIX_BYTES];
    size_t prefix_len;
    uint8_t *message; /* owned */
    size_t len, need, capacity, max;
    bool allows_compressed; /* set by the owner, which decompresses */
    bool is_compressed;     /* `message` */
};

void fl_deframer_init(struct fl_deframer *d, size_t message_bytes_max);
void fl_deframer_deinit(struct fl_deframer *d);

/* Reads `data` up to the end of the next message, and sets *ret_taken to the number of bytes used.
 * 1: d->message and d->len have a complete message, valid until the next call. 0: needs more data.
 * FL_E_TOO_BIG: the prefix exceeds the limit. FL_E_UNSUPPORTED: compressed, but not allowed.
 * FL_E_MALFORMED: invalid flag. FL_E_NOMEM. */
int fl_deframer_feed(struct fl_deframer *d, const uint8_t *data, size_t len, size_t *ret_taken);
/* Whether a message is incomplete. */
bool fl_deframer_is_inside(const struct fl_deframer *d);

/* An outgoing message in one block with its prefix, to avoid a copy. */
struct fl_rpc_block {
    struct fl_rpc_block *next;
    uint32_t at, end;   /* what is left to send, counted from the block's start */
    uint8_t padding[3]; /* so that the payload is aligned */
    uint8_t prefix[FL_RPC_PREFIX_BYTES];
    /* payload */
};
_Static_assert(sizeof(struct fl_rpc_block) % 8 == 0 &&
                   offsetof(struct fl_rpc_block, prefix) + FL_RPC_PREFIX_BYTES ==
                       sizeof(struct fl_rpc_block),
               "the prefix directly precedes the payload");

/* A queue of outgoing messages. */
struct fl_rpc_queue {
    struct fl_rpc_block *first, *last; /* owned */
    size_t bytes;
};

/* Takes ownership of a message from fl_rpc_message_new(). */
void fl_rpc_queue_put(struct fl_rpc_queue *queue, uint8_t *message, size_t len);
/* Copies up to `size` bytes to `out`, and returns the number. Moves sent messages to `sent`, or
 * frees them if it is NULL. */
size_t fl_rpc_queue_take(struct fl_rpc_queue *queue, uint8_t *out, size_t size,
                         struct fl_rpc_queue *sent);
/* Moves all of `sent` back to the queue, to be sent again. */
void fl_rpc_queue_restart(struct fl_rpc_queue *queue, struct fl_rpc_queue *sent);
void fl_rpc_queue_clear(struct fl_rpc_queue *queue);

/* grpc-timeout, e.g. "5S", "100m": milliseconds, rounded up. FL_E_MALFORMED. */
int fl_timeout_parse(const char *text, size_t len, uint64_t *ret_ms);
#define FL_TIMEOUT_TEXT_SIZE 12
void fl_timeout_format(uint64_t ms, char out[FL_TIMEOUT_TEXT_SIZE]);

/* The headers of a request. Unused headers are not stored, because HPACK can send a large one in a
 * single byte. */
struct fl_rpc_head {
    char *path, *authorization, *cluster; /* owned; NULL: absent */
    char user_agent[64];                  /* its first bytes */
    size_t bytes;                         /* of all headers */
    uint64_t timeout_ms;
    bool is_post, is_content_type_ok, is_gzip, is_encoding_bad, has_timeout, is_timeout_bad;
    bool is_over_limit; /* some headers were dropped */
};

/* FL_E_TOO_BIG: stop decoding. */
int fl_rpc_head_add(struct fl_rpc_head *head, const uint8_t *name, size_t name_len,
                    const uint8_t *value, size_t value_len);
/* Counts a trailer towards the limit. Trailers are not used. */
int fl_rpc_head_skip(struct fl_rpc_head *head, size_t name_len, size_t value_len);
size_t fl_rpc_head_kept(const struct fl_rpc_head *head); /* bytes */
void fl_rpc_head_deinit(struct fl_rpc_head *head);

/* Encodes grpc-message, truncated to one kilobyte at a character boundary: gRPC's C core drops the
 * whole status if a trailer is longer. `size` is at least 4 * FL_MESSAGE_MAX. Returns the length.
 */
#define FL_MESSAGE_MAX 1024
size_t fl_percent_encode(const char *text, char *out, size_t size);
/* In place. Keeps invalid escapes unchanged. Returns the length. */
size_t fl_percent_decode(char *text);

#endif
