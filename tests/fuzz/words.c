/* What users type: names, addresses, endpoints, lists of servers, session ids, durations. */
#include "fuzz.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/error.h"
#include "base/value.h"
#include "cli/cli.h"
#include "core/types.h"
#include "fast/shards.h"
#include "net/address.h"
#include "rpc/channel.h"
#include "rpc/frame.h"

static void try_bytes(struct fl_str text)
{
    struct fl_session_id id;
    char out[FL_SESSION_ID_TEXT_SIZE], escaped[64], again[64];
    uint64_t ms;

    (void)fl_name_fault(text);
    (void)fl_client_name_fault(text);
    (void)fl_str_escape(text, escaped, sizeof escaped);
    FL_REQUIRE(fl_str_is_utf8(fl_str_from(escaped)));
    FL_REQUIRE(!fl_str_has_control(fl_str_from(escaped)));
    FL_REQUIRE(strcmp(fl_str_escape(fl_str_from(escaped), again, sizeof again), escaped) == 0);
    if (fl_session_id_parse(text, &id) == FL_OK)
        FL_REQUIRE(fl_str_equal(fl_str_from(fl_session_id_format(id, out)), text));
    (void)fl_timeout_parse(text.data, text.len, &ms);
}

static void try_endpoints(const char *text)
{
    const struct fl_rpc_channel_config config = {.endpoints = text};
    struct fl_loop *loop = fl_loop_new();
    struct fl_rpc_channel *channel;
    struct fl_fast_shards shards;
    struct fl_address address;
    char why[256];

    if (fl_address_parse(text, &address) == FL_OK) {
        struct sockaddr_storage numeric;

        (void)fl_address_numeric(&address, &numeric);
    }
    (void)fl_address_is_loopback(text);
    if (fl_rpc_channel_new(loop, &config, &channel, why) == FL_OK)
        fl_rpc_channel_free(channel);
    for (int by_sentinels = 0; by_sentinels < 2; by_sentinels++) {
        if (fl_fast_shards_parse(text, by_sentinels != 0, &shards, why) != FL_OK)
            continue;
        FL_REQUIRE(shards.owners[fl_fast_bucket_of(&shards, FL_STR("n"))] < shards.n);
        fl_fast_shards_deinit(&shards);
    }
    fl_loop_free(loop);
}

static void try_values(char *text)
{
    uint64_t value;
    uint32_t ms;
    char *decoded;

    (void)cli_parse_duration(text, &ms);
    (void)fl_value_size(fl_str_from(text), &value);
    (void)cli_parse_long_duration(text, &value);
    (void)fl_str_to_number(fl_str_from(text), UINT64_MAX, &value);
    decoded = fl_xstrdup(text);
    FL_REQUIRE(fl_percent_decode(decoded) <= strlen(text));
    free(decoded);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *text = fl_xalloc(size + 1);

    try_bytes((struct fl_str){(const char *)data, size});
    memcpy(text, data, size);
    text[size] = '\0';
    try_endpoints(text);
    try_values(text);
    free(text);
    return 0;
}

void fuzz_seeds(void)
{
    static const char *const texts[] = {
        "invoice/INV-\xc3\xa4",
        "127.0.0.1:3362,[::1]:3363,host.example:1",
        "a=10.0.0.1:6379,b=[::1]:1",
        "*:3362",
        "s_0123456789abcdef0123456789abcdef",
        "1500ms",
        "49d",
        "18446744073709551615",
        "100m",
        "%e2%82%ac 100%",
    };

    for (size_t i = 0; i < FL_ARRAY_LEN(texts); i++)
        fuzz_seed_text(texts[i]);
}
