#include "fast/response.h"

#include <stdio.h>

const redisReply *fl_redis_element(const redisReply *array, size_t nth)
{
    return array != NULL && array->type == REDIS_REPLY_ARRAY && nth < array->elements
               ? array->element[nth]
               : NULL;
}

struct fl_str fl_redis_text(const redisReply *array, size_t nth)
{
    const redisReply *part = fl_redis_element(array, nth);

    return part != NULL && part->type == REDIS_REPLY_STRING ? (struct fl_str){part->str, part->len}
                                                            : FL_STR("");
}

uint64_t fl_redis_number(const redisReply *array, size_t nth)
{
    const redisReply *part = fl_redis_element(array, nth);

    return part != NULL && part->type == REDIS_REPLY_INTEGER && part->integer > 0
               ? (uint64_t)part->integer
               : 0;
}

void fl_redis_address(struct fl_str host, uint64_t port, char out[FL_REDIS_ADDRESS_SIZE])
{
    bool needs_brackets = memchr(host.data, ':', host.len) != NULL && host.data[0] != '[';

    snprintf(out, FL_REDIS_ADDRESS_SIZE, needs_brackets ? "[%.*s]:%u" : "%.*s:%u",
             FL_STR_ARGS(host), (unsigned)port);
}
