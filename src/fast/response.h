/* Reads the responses of Redis. */
#ifndef FL_FAST_RESPONSE_H
#define FL_FAST_RESPONSE_H

#include <hiredis/hiredis.h>

#include "base/str.h"

/* Parts of a response that may have any form. What is missing or has another type is NULL, "" or 0,
 * also if `array` is NULL. */
const redisReply *fl_redis_element(const redisReply *array, size_t nth);
struct fl_str fl_redis_text(const redisReply *array, size_t nth); /* terminated */
uint64_t fl_redis_number(const redisReply *array, size_t nth);

#define FL_REDIS_ADDRESS_SIZE 300
/* HOST:PORT. Redis writes IPv6 addresses without brackets. */
void fl_redis_address(struct fl_str host, uint64_t port, char out[FL_REDIS_ADDRESS_SIZE]);

#endif
