/* An addon for ended_workers.js, which tells how much native memory the process uses. */
#include <malloc.h>
#include <node_api.h>

static napi_value bytes_in_use(napi_env env, napi_callback_info)
{
    napi_value bytes = nullptr;

    napi_create_double(env, (double)mallinfo2().uordblks, &bytes);
    return bytes;
}

NAPI_MODULE_INIT()
{
    napi_value function = nullptr;

    napi_create_function(env, nullptr, 0, bytes_in_use, nullptr, &function);
    napi_set_named_property(env, exports, "bytesInUse", function);
    return exports;
}
