/* Reads the arguments of a call. ../arguments.js has already checked the application's values. */
#include <stdlib.h>

#include "addon.h"

struct call_block {
    struct call_block *next;
    max_align_t bytes[];
};

static bool succeeds(struct call *call, napi_status status)
{
    call->has_failed |= status != napi_ok;
    return status == napi_ok;
}

static napi_valuetype type_of(struct call *call, napi_value value)
{
    napi_valuetype type = napi_undefined;

    succeeds(call, napi_typeof(call->env, value, &type));
    return type == napi_null ? napi_undefined : type;
}

int64_t call_number(struct call *call, napi_value value)
{
    napi_valuetype type = type_of(call, value);
    int64_t number = 0;
    bool flag = false;

    if (type == napi_boolean)
        return succeeds(call, napi_get_value_bool(call->env, value, &flag)) && flag;
    if (type != napi_undefined)
        succeeds(call, napi_get_value_int64(call->env, value, &number));
    return number;
}

const char *call_text(struct call *call, napi_value value)
{
    size_t length;
    char *text;

    if (type_of(call, value) == napi_undefined ||
        !succeeds(call, napi_get_value_string_utf8(call->env, value, nullptr, 0, &length)))
        return nullptr;
    text = call_allocate(call, length + 1);
    if (!succeeds(call, napi_get_value_string_utf8(call->env, value, text, length + 1, nullptr)))
        return nullptr;
    return text;
}

napi_value call_property(struct call *call, napi_value object, const char *name)
{
    napi_value value = nullptr;

    succeeds(call, napi_get_named_property(call->env, object, name, &value));
    return value;
}

const struct fl_set_member *call_members(struct call *call, napi_value value, uint32_t *ret_count)
{
    struct fl_set_member *members;

    *ret_count = 0;
    if (type_of(call, value) != napi_object ||
        !succeeds(call, napi_get_array_length(call->env, value, ret_count)))
        return nullptr;
    members = call_allocate(call, *ret_count * sizeof *members);
    for (uint32_t i = 0; i < *ret_count; i++) {
        napi_value item = nullptr;

        succeeds(call, napi_get_element(call->env, value, i, &item));
        members[i] = (struct fl_set_member){
            .name = call_text(call, call_property(call, item, "name")),
            .mode = (enum fl_lock_mode)call_number(call, call_property(call, item, "mode")),
            .limit = (uint32_t)call_number(call, call_property(call, item, "limit")),
        };
    }
    return members;
}

void *call_allocate(struct call *call, size_t size)
{
    struct call_block *block = addon_realloc(nullptr, sizeof *block + size);

    block->next = call->blocks;
    call->blocks = block;
    return block->bytes;
}

void call_deinit(struct call *call)
{
    while (call->blocks != nullptr) {
        struct call_block *block = call->blocks;

        call->blocks = block->next;
        free(block);
    }
}
