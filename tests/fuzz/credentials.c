/* The operator's file of credentials. */
#include "fuzz.h"

#include "access/credentials.h"
#include "base/error.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const uint64_t hash_key[2] = {1, 2};
    struct fl_credentials *credentials;
    uint8_t digest[FL_DIGEST_BYTES];
    char why[256] = "";

    fl_credential_digest((struct fl_str){(const char *)data, size}, digest);
    if (fl_credentials_parse((struct fl_str){(const char *)data, size}, hash_key, &credentials,
                             why) != FL_OK) {
        FL_REQUIRE(why[0] != '\0' && memchr(why, '\0', sizeof why) != NULL);
        return 0;
    }
    (void)fl_credentials_find(credentials, digest);
    fl_credentials_free(credentials);
    return 0;
}

#define DIGEST "sha256:9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08"

void fuzz_seeds(void)
{
    fuzz_seed_text("# who\npayments  " DIGEST "  expires=2027-01-31T12:00:00Z\nops " DIGEST "\n");
}
