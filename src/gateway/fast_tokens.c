#include "gateway/fast_tokens.h"

#include "gateway/internal.h"

#define IS(message, name) ((message)->descriptor == &fencelock__v1__##name##__descriptor)
#define AS(message, TYPE) ((const Fencelock__V1__##TYPE *)(message))

static Fencelock__V1__Tier requested_tier(const ProtobufCMessage *request)
{
    if (IS(request, acquire_request))
        return AS(request, AcquireRequest)->tier;
    if (IS(request, describe_request))
        return AS(request, DescribeRequest)->tier;
    return IS(request, list_request) ? AS(request, ListRequest)->tier : FENCELOCK__V1__TIER__STRICT;
}

bool fl_fast_tokens_are_wanted(const struct fl_gateway *gateway, const ProtobufCMessage *request)
{
    return gateway->fast == NULL && requested_tier(request) == FENCELOCK__V1__TIER__FAST;
}

#define COPY_TOKEN(message, CASE)                                                                  \
    do {                                                                                           \
        if ((message) != NULL && (message)->token != 0) {                                          \
            (message)->has_fast_token_case = FENCELOCK__V1__##CASE##__HAS_FAST_TOKEN_FAST_TOKEN;   \
            (message)->fast_token = (message)->token;                                              \
        }                                                                                          \
    } while (0)

void fl_fast_tokens_add(ProtobufCMessage *response)
{
    if (IS(response, describe_response)) {
        for (size_t i = 0; i < AS(response, DescribeResponse)->n_holders; i++)
            COPY_TOKEN(AS(response, DescribeResponse)->holders[i], HOLDER);
    } else if (IS(response, list_response)) {
        for (size_t i = 0; i < AS(response, ListResponse)->n_items; i++)
            COPY_TOKEN(AS(response, ListResponse)->items[i], LIST_RESPONSE__ITEM);
    } else if (IS(response, open_session_response__opened)) {
        for (size_t i = 0; i < AS(response, OpenSessionResponse__Opened)->n_holds; i++)
            COPY_TOKEN(AS(response, OpenSessionResponse__Opened)->holds[i],
                       OPEN_SESSION_RESPONSE__HOLD);
    } else if (IS(response, open_session_response__lost)) {
        COPY_TOKEN((Fencelock__V1__OpenSessionResponse__Lost *)response,
                   OPEN_SESSION_RESPONSE__LOST);
    } else if (IS(response, open_session_response__contended)) {
        COPY_TOKEN((Fencelock__V1__OpenSessionResponse__Contended *)response,
                   OPEN_SESSION_RESPONSE__CONTENDED);
    }
}
