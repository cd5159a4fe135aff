/* A private key must not stay in freed memory, which the application may later send or dump. */
#include "../test.h"

#include <malloc.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <string.h>

#include "base/file.h"
#include "net/tls/pem.h"

/* An Ed25519 key in PKCS #8. */
static const char key[] = "\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20"
                          "these 32 bytes must be wiped out";
static unsigned char in_base64[65];
static int n_freed, n_copies;

void __real_free(void *memory);
void __wrap_free(void *memory);

void __wrap_free(void *memory)
{
    if (memory != NULL) {
        size_t size = malloc_usable_size(memory);

        n_freed++;
        n_copies += memmem(memory, size, key, sizeof key - 1) != NULL ||
                    memmem(memory, size, in_base64, sizeof in_base64 - 1) != NULL;
    }
    __real_free(memory);
}

static void read_key(const char *before, const char *after)
{
    FILE *file = tmpfile();
    char path[64], why[FL_FILE_WHY_BYTES];
    struct fl_pem pem;

    assert_non_null(file);
    setvbuf(file, NULL, _IONBF, 0);
    fprintf(file, "%s%s\n%s", before, in_base64, after);
    snprintf(path, sizeof path, "/proc/self/fd/%d", fileno(file));
    assert_int_equal(fl_pem_read(path, &pem, why), 0);
    assert_non_null(pem.key);
    fl_pem_deinit(&pem);
    fclose(file);
}

TEST(our_copies_of_a_key_are_wiped)
{
    EVP_EncodeBlock(in_base64, (const unsigned char *)key, sizeof key - 1);
    read_key("-----BEGIN PRIVATE KEY-----\n", "-----END PRIVATE KEY-----\n");
    assert_true(n_freed > 0);
    assert_int_equal(n_copies, 0);
}
