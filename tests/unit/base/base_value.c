/* Values as people type them. */
#include "../test.h"

#include "base/alloc.h"
#include "base/endpoint.h"
#include "base/error.h"
#include "base/value.h"

#define REFUSED UINT64_MAX

struct quantity {
    const char *text;
    uint64_t value;
};

TEST(times_have_fractions_and_several_units)
{
    static const struct quantity cases[] = {{"7", 7000},
                                            {"500ms", 500},
                                            {"1.5m", 90000},
                                            {".5", 500},
                                            {"1h30m", 5400000},
                                            {"1 h 30 min\n", 5400000},
                                            {"2 Days", 172800000},
                                            {"0.0001s", 1},
                                            {"1h30", REFUSED},
                                            {"1m1h", REFUSED},
                                            {"1,5s", REFUSED},
                                            {"1 000", REFUSED},
                                            {"1.000ms", REFUSED},
                                            {"6M", REFUSED},
                                            {"1e3", REFUSED},
                                            {".", REFUSED},
                                            {"999999999999999999d", REFUSED}};

    for (size_t i = 0; i < FL_ARRAY_LEN(cases); i++) {
        uint64_t ms;

        assert_int_equal(fl_value_time(fl_str_from(cases[i].text), 1000, &ms) ? ms : REFUSED,
                         cases[i].value);
    }
}

TEST(sizes_are_binary_or_decimal)
{
    static const struct quantity cases[] = {
        {"70000", 70000},  {"2GiB", 2147483648}, {"1.5 gb", 1500000000},
        {"64M", 67108864}, {"64Mi", 67108864},   {"65.536", REFUSED},
        {"1G1M", REFUSED}, {"GiB", REFUSED},     {"99999999TiB", REFUSED}};

    for (size_t i = 0; i < FL_ARRAY_LEN(cases); i++) {
        uint64_t bytes;

        assert_int_equal(fl_value_size(fl_str_from(cases[i].text), &bytes) ? bytes : REFUSED,
                         cases[i].value);
    }
}

static void expect_endpoints(const char *text, enum fl_port port, const char *plain, bool has_tls)
{
    char why[FL_ENDPOINT_WHY_BYTES], *list;
    bool needs_tls = false;

    assert_int_equal(fl_endpoints_read(text, port, &list, &needs_tls, why), FL_OK);
    assert_string_equal(list, plain);
    assert_int_equal(needs_tls, has_tls);
    free(list);
}

TEST(a_backslash_escapes_only_in_double_quotes)
{
    assert_int_equal(fl_value_quoted_len("'a\\' b'"), strlen("'a\\'"));
    assert_int_equal(fl_value_quoted_len("\"a\\\" b\" c"), strlen("\"a\\\" b\""));
}

TEST(endpoints_become_host_and_port)
{
    expect_endpoints(" a:1 b,\t[::1] , [::2]:2,\n", FL_PORT_CLIENT, "a:1,b:3362,[::1]:3362,[::2]:2",
                     false);
    expect_endpoints("\"http://a:1/ dns:///b:2\"", FL_PORT_CLIENT, "a:1,b:2", false);
    expect_endpoints("HTTPS://a,b:1", FL_PORT_CLIENT, "a:3362,b:1", true);
    /* The text of a Redis server decides which names it holds. */
    expect_endpoints("Host:06379 x=rediss://b", FL_PORT_REDIS, "Host:06379,x=b:6379", true);
}

TEST(a_refused_endpoint_has_a_cause_and_no_password)
{
    static const char *const cases[][2] = {{"a 6379", "no host"},
                                           {"a:1,\u00a0b:2", "not ASCII"},
                                           {"a=b:1,\u200bc=d:2", "invisible"},
                                           {"::1", "IPv6"},
                                           {"a:70000", "port"},
                                           {"a:1;b:2", "HOST:PORT"},
                                           {"unix://a", "scheme"},
                                           {"redis://a/2", "path"},
                                           {" , ", "no endpoints"},
                                           {"redis://u:hunter2,x@a", "password"},
                                           {"redis://a?password=hunter2", "path"},
                                           {"a:1,password=hunter2", "no port"}};

    for (size_t i = 0; i < FL_ARRAY_LEN(cases); i++) {
        char why[FL_ENDPOINT_WHY_BYTES], *list;
        bool needs_tls = false;

        assert_int_equal(fl_endpoints_read(cases[i][0], FL_PORT_REDIS, &list, &needs_tls, why),
                         FL_E_INVALID);
        assert_non_null(strstr(why, cases[i][1]));
        assert_null(strstr(why, "hunter2"));
    }
}
