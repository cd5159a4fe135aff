#include "rpc/response.h"

#include <nghttp2/nghttp2.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "rpc/frame.h"

static char *copy(struct fl_str value)
{
    return strndup(value.data, value.len);
}

static long read_number(struct fl_str value)
{
    uint64_t number;

    return fl_str_to_number(value, 999999999, &number) ? (long)number : -1;
}

void fl_rpc_response_add(struct fl_rpc_response *response, struct fl_str name, struct fl_str value)
{
    if (fl_str_equal(name, FL_STR(":status"))) {
        response->http_status = (int)read_number(value);
    } else if (fl_str_equal(name, FL_STR("content-type"))) {
        response->has_grpc_type = fl_str_has_prefix(value, FL_STR("application/grpc"));
    } else if (fl_str_equal(name, FL_STR("grpc-status"))) {
        response->has_status = true;
        response->status.code = fl_rpc_code_from_number(read_number(value));
    } else if (fl_str_equal(name, FL_STR("grpc-message")) && response->status.message == NULL) {
        char *message = copy(value);

        if (message != NULL)
            fl_percent_decode(message);
        response->status.message = message;
    } else if (fl_str_equal(name, FL_STR("fencelock-reason")) && response->status.reason == NULL) {
        response->status.reason = copy(value);
    } else if (fl_str_equal(name, FL_STR("fencelock-field")) && response->status.field == NULL) {
        response->status.field = copy(value);
    } else if (fl_str_equal(name, FL_STR("fencelock-cluster"))) {
        response->cluster = fl_lineage_parse(value);
    } else if (fl_str_equal(name, FL_STR("fencelock-placement"))) {
        (void)fl_str_to_number(value, UINT64_MAX, &response->placement_version);
    } else if (fl_str_equal(name, FL_STR("fencelock-retry-after-ms"))) {
        long number = read_number(value);

        response->status.retry_after_ms = number > 0 ? (uint32_t)number : 0;
    }
}

void fl_rpc_response_deinit(struct fl_rpc_response *response)
{
    free((char *)response->status.message);
    free((char *)response->status.reason);
    free((char *)response->status.field);
}

bool fl_rpc_response_is_foreign(const struct fl_rpc_response *response)
{
    return response->http_status == 200 ? !response->has_grpc_type : response->http_status > 200;
}

static enum fl_rpc_code code_of_http(int status)
{
    switch (status) {
    case 400:
        return FL_RPC_INTERNAL;
    case 401:
        return FL_RPC_UNAUTHENTICATED;
    case 403:
        return FL_RPC_PERMISSION_DENIED;
    case 404:
        return FL_RPC_UNIMPLEMENTED;
    case 429:
    case 502:
    case 503:
    case 504:
        return FL_RPC_UNAVAILABLE;
    default:
        return FL_RPC_UNKNOWN;
    }
}

static enum fl_rpc_code code_of_reset(uint32_t reset_code)
{
    switch (reset_code) {
    case NGHTTP2_REFUSED_STREAM:
        return FL_RPC_UNAVAILABLE;
    case NGHTTP2_CANCEL:
        return FL_RPC_CANCELLED;
    case NGHTTP2_ENHANCE_YOUR_CALM:
        return FL_RPC_RESOURCE_EXHAUSTED;
    case NGHTTP2_INADEQUATE_SECURITY:
        return FL_RPC_PERMISSION_DENIED;
    default:
        return FL_RPC_INTERNAL;
    }
}

struct fl_rpc_status fl_rpc_response_status(const struct fl_rpc_response *response,
                                            uint32_t reset_code, const char *endpoint, char *text,
                                            size_t text_size)
{
    struct fl_rpc_status status = {.message = text, .is_of_transport = true};

    if (response->has_status)
        return response->status;
    if (fl_rpc_response_is_foreign(response)) {
        status.code = code_of_http(response->http_status);
        snprintf(text, text_size, "%s answered HTTP %d: %s", endpoint, response->http_status,
                 status.code == FL_RPC_UNAVAILABLE
                     ? "check the proxy at that address, and the node behind it"
                     : "is this a gRPC port? If there is a proxy, check that it allows the call");
    } else {
        status.code = code_of_reset(reset_code);
        snprintf(text, text_size, "%s ended the call without a status (%s)", endpoint,
                 reset_code == NGHTTP2_ENHANCE_YOUR_CALM ? "too much load from this client"
                                                         : nghttp2_http2_strerror(reset_code));
    }
    return status;
}
