/* Percent escapes in the URL of a Redis server. */
#include "../test.h"

#include <stdio.h>

#include "base/error.h"
#include "fast/config.h"

static void expect_decoded(const char *typed, const char *plain)
{
    char url[128], why[FL_FAST_WHY_BYTES];
    struct fl_fast_config config;

    snprintf(url, sizeof url, "redis://%s:%s@host:6379?prefix=%s", typed, typed, typed);
    assert_int_equal(fl_fast_config_read(&(struct fl_fast_config){.servers = url}, &config, why),
                     FL_OK);
    assert_string_equal(config.login.user, plain);
    assert_string_equal(config.login.password, plain);
    assert_string_equal(config.prefix, plain);
    fl_fast_config_deinit(&config);
}

TEST(an_escape_is_decoded_at_any_position)
{
    expect_decoded("%40ab", "@ab");
    expect_decoded("a%40b", "a@b");
    expect_decoded("ab%40", "ab@");
    expect_decoded("%40", "@");
    expect_decoded("ab%3D%3d", "ab==");
}

TEST(an_escaped_separator_separates_nothing)
{
    expect_decoded("a%3A%2F%3F%26%2Cb", "a:/?&,b");
}

TEST(an_escape_is_decoded_only_once)
{
    expect_decoded("a%2540b", "a%40b");
}

TEST(a_percent_sign_without_two_digits_stands_for_itself)
{
    expect_decoded("ab%", "ab%");
    expect_decoded("ab%4", "ab%4");
    expect_decoded("a%4xb", "a%4xb");
    expect_decoded("a%%40b", "a%@b");
}

/* It would cut the text short. */
TEST(an_escaped_zero_byte_is_not_decoded)
{
    expect_decoded("a%00b", "a%00b");
}
