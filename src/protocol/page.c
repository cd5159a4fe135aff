#include "protocol/page.h"

#include <endian.h>
#include <string.h>

#include "base/error.h"

#define VERSION 'a'

char *fl_page_token(struct fl_arena *arena, struct fl_str last)
{
    static const char digits[] = "0123456789abcdef";
    char *token = fl_arena_alloc(arena, 2 * last.len + 2), *at = token;

    *at++ = VERSION;
    for (size_t i = 0; i < last.len; i++) {
        unsigned char byte = (unsigned char)last.data[i];

        *at++ = digits[byte >> 4];
        *at++ = digits[byte & 15];
    }
    return token;
}

int fl_page_parse(const char *token, char *out, struct fl_str *ret_last)
{
    size_t len = strlen(token);

    if (len == 0) {
        *ret_last = (struct fl_str){NULL, 0};
        return FL_OK;
    }
    if (token[0] != VERSION || len % 2 == 0 || len / 2 > FL_NAME_MAX)
        return FL_E_INVALID;
    for (size_t i = 0; i < len / 2; i++) {
        int byte = fl_hex_byte(token + 1 + 2 * i);

        if (byte < 0)
            return FL_E_INVALID;
        out[i] = (char)byte;
    }
    *ret_last = (struct fl_str){out, len / 2};
    return FL_OK;
}

char *fl_page_of_place(struct fl_arena *arena, struct fl_request_place place)
{
    uint64_t key[3] = {htole64(place.key), htole64(place.rank), htole64(place.visited)};

    return fl_page_token(arena, (struct fl_str){(const char *)key, sizeof key});
}

int fl_page_parse_place(const char *token, struct fl_request_place *ret_place)
{
    char bytes[FL_NAME_MAX];
    uint64_t key[3];
    struct fl_str last;
    int r = fl_page_parse(token, bytes, &last);

    if (r < 0 || last.len != sizeof key)
        return FL_E_INVALID;
    memcpy(key, last.data, sizeof key);
    *ret_place = (struct fl_request_place){le64toh(key[0]), le64toh(key[1]), le64toh(key[2])};
    return FL_OK;
}
