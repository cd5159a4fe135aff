#include "access/credentials.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <time.h>

#include <openssl/crypto.h>
#include <openssl/sha.h>

#include "base/alloc.h"
#include "base/arena.h"
#include "base/assert.h"
#include "base/error.h"
#include "base/hash.h"
#include "base/map.h"
#include "base/text.h"
#include "base/value.h"
#include "core/types.h"

struct fl_credentials {
    struct fl_arena arena; /* the credentials */
    struct fl_map by_digest;
    struct fl_hash_key hash_key;
};

/* --- One line --- */

static bool read_digest(struct fl_str text, uint8_t ret_digest[FL_DIGEST_BYTES])
{
    static const struct fl_str prefix = {"sha256:", 7};

    if (text.len != prefix.len + 2 * FL_DIGEST_BYTES ||
        !fl_value_is((struct fl_str){text.data, prefix.len}, prefix.data))
        return false;
    for (size_t i = 0; i < FL_DIGEST_BYTES; i++) {
        int byte = fl_hex_byte(text.data + prefix.len + 2 * i);

        if (byte < 0)
            return false;
        ret_digest[i] = (uint8_t)byte;
    }
    return true;
}

/* Z, +02, +0200 or +02:00; musl's strptime() lacks them. Returns the rest of the text, or NULL. */
static const char *read_zone(const char *text, long *ret_offset_s)
{
    static const char *const formats[] = {[3] = "%H", [5] = "%H%M", [6] = "%H:%M"};
    size_t len = strlen(text);
    struct tm offset = {0};
    const char *end;

    if (*text == 'Z')
        return text + 1;
    if ((*text != '+' && *text != '-') || len > strlen("+02:00") || formats[len] == NULL)
        return NULL;
    end = strptime(text + 1, formats[len], &offset);
    *ret_offset_s = (offset.tm_hour * 60L + offset.tm_min) * (*text == '-' ? -60 : 60);
    return end;
}

/* A date without a time means its first moment, in UTC. Returns NULL, or the error. */
static const char *read_expiry(char *rest, uint64_t *ret_ms)
{
    char *item = fl_value_next_item(&rest, true);
    struct tm given = {0}, day;
    const char *end = NULL;
    time_t at;

    if (item != NULL && *rest == '\0') {
        for (char *c = item; *c != '\0'; c++)
            *c = (char)toupper((unsigned char)*c);
        end = strptime(item, "EXPIRES=%Y-%m-%d", &given);
    }
    day = given;
    if (end != NULL && *end == 'T') {
        end = strptime(end, "T%H:%M:%S", &given);
        end = end != NULL ? read_zone(end, &given.tm_gmtoff) : NULL;
    }
    at = timegm(&day) + given.tm_hour * 3600L + given.tm_min * 60L + given.tm_sec - given.tm_gmtoff;
    if (end == NULL || *end != '\0' || at <= 0)
        return "has an invalid date: use expires=2027-01-31 or expires=2027-01-31T12:00:00Z";
    if (day.tm_mday != given.tm_mday) /* timegm() moved it into the next month */
        return "has an invalid date: that month has no such day";
    *ret_ms = (uint64_t)at * 1000;
    return NULL;
}

const char *fl_identity_fault(const struct fl_text_word *who)
{
    if (!who->is_quoted && fl_value_lookalike_fault(who->text) != NULL)
        return fl_value_lookalike_fault(who->text);
    if (who->has_comma)
        return "has a comma after the identity: remove the comma, or put it in quotes if it is "
               "part of the identity";
    if (who->text.len == 0 || who->text.len > FL_IDENTITY_MAX || fl_str_has_control(who->text))
        return "has an invalid identity: use 1 to 128 bytes of text in UTF-8";
    return NULL;
}

const char *fl_credential_read_line(struct fl_text *text, struct fl_credential *credential)
{
    struct fl_text_word who, hash;

    if (!fl_text_word(text, &who) || !fl_text_word(text, &hash))
        return "must be IDENTITY sha256:HASH [expires=DATE]";
    if (fl_identity_fault(&who) != NULL)
        return fl_identity_fault(&who);
    credential->identity = who.text;
    if (!read_digest(hash.text, credential->digest))
        return "has an invalid hash: use sha256: and 64 hex digits, as \"fencelock credential\" "
               "prints them";
    credential->expires_ms = UINT64_MAX;
    return fl_text_has_word(text) ? read_expiry(fl_text_rest(text), &credential->expires_ms) : NULL;
}

struct fl_access_item fl_credential_item(const struct fl_credential *credential)
{
    uint64_t expires_s = credential->expires_ms / 1000;

    return (struct fl_access_item){.who = credential->identity,
                                   .digest = {(const char *)credential->digest, FL_DIGEST_BYTES},
                                   .value = expires_s <= FL_EXPIRY_S_MAX ? expires_s : 0};
}

/* --- All of them --- */

static uint64_t hash_of(const struct fl_credentials *credentials, const uint8_t *digest)
{
    return fl_hash_siphash(credentials->hash_key, digest, FL_DIGEST_BYTES);
}

static bool has_digest(const void *value, const void *key)
{
    return CRYPTO_memcmp(((const struct fl_credential *)value)->digest, key, FL_DIGEST_BYTES) == 0;
}

struct fl_credentials *fl_credentials_from_access(const struct fl_access *access,
                                                  const uint64_t hash_key[2])
{
    struct fl_credentials *credentials = fl_xcalloc(1, sizeof *credentials);

    credentials->hash_key = (struct fl_hash_key){hash_key[0], hash_key[1]};
    fl_arena_init(&credentials->arena);
    for (size_t i = 0; i < fl_access_count(access); i++) {
        const struct fl_access_item *item = fl_access_at(access, i);
        struct fl_credential *credential;

        if (item->digest.len == 0)
            continue;
        credential = fl_arena_alloc(&credentials->arena, sizeof *credential);
        memcpy(credential->digest, item->digest.data, FL_DIGEST_BYTES);
        credential->identity = item->who;
        credential->expires_ms = item->value != 0 ? item->value * 1000 : UINT64_MAX;
        credential->item = i;
        fl_map_insert(&credentials->by_digest, hash_of(credentials, credential->digest),
                      credential);
    }
    return credentials;
}

void fl_credentials_free(struct fl_credentials *credentials)
{
    if (credentials == NULL)
        return;
    fl_map_deinit(&credentials->by_digest);
    fl_arena_deinit(&credentials->arena);
    free(credentials);
}

size_t fl_credentials_count(const struct fl_credentials *credentials)
{
    return credentials->by_digest.len;
}

const char *fl_secret_new(char out[FL_SECRET_SIZE])
{
    char *digits = stpcpy(out, FL_SECRET_PREFIX);
    uint8_t random[32];

    FL_REQUIRE(getrandom(random, sizeof random, 0) == (ssize_t)sizeof random);
    for (size_t i = 0; i < sizeof random; i++)
        sprintf(digits + 2 * i, "%02x", random[i]);
    return out;
}

void fl_credential_digest(struct fl_str secret, uint8_t ret_digest[FL_DIGEST_BYTES])
{
    SHA256((const unsigned char *)secret.data, secret.len, ret_digest);
}

const struct fl_credential *fl_credentials_find(const struct fl_credentials *credentials,
                                                const uint8_t digest[FL_DIGEST_BYTES])
{
    return fl_map_find(&credentials->by_digest, hash_of(credentials, digest), has_digest, digest);
}
