#include "../test.h"

#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "../client/fake_channel.h"
#include "cli/cli.h"
#include "cli/kubernetes/kube_api.h"

static const struct cli_command command = {.name = "test", .help = "help\n", .is_local = true};

/* Kubernetes stores a size in another unit, rounded up to a thousandth of a byte. */
TEST(a_volume_has_the_same_size_in_each_unit)
{
    static const struct {
        const char *given, *stored;
        int64_t bytes;
    } cases[] = {
        {"2.5Gi", "2560Mi", 2684354560},
        {"2.8Gi", "3006477107200m", 3006477108},
        {"1.23456Gi", "1325598706238m", 1325598707},
        {"1.1Ti", "1209462790553600m", 1209462790554},
        {"4.1G", "4100M", 4100000000},
        {"2.147483648e+09", "2147483648", 2147483648},
        {"+.5Ei", "512Pi", INT64_C(1) << 59},
        {"2E", "2e18", 2000000000000000000},
    };
    static const char *const invalid[] = {"",     "Gi", "0",   "-1Gi", "2GB", "2K",  "2gi",
                                          "1.2.", "2e", "inf", "0x10", "8Ei", "1e19"};

    for (size_t i = 0; i < FL_ARRAY_LEN(cases); i++) {
        assert_int_equal(kube_bytes(cases[i].given), cases[i].bytes);
        assert_int_equal(kube_bytes(cases[i].stored), cases[i].bytes);
    }
    for (size_t i = 0; i < FL_ARRAY_LEN(invalid); i++)
        assert_int_equal(kube_bytes(invalid[i]), -1);
}

TEST(times_are_read_with_their_units)
{
    static const struct {
        const char *text;
        bool good;
        uint32_t ms;
    } cases[] = {
        {"0", true, 0},
        {"30", true, 30000},
        {"30s", true, 30000},
        {"1500ms", true, 1500},
        {"5m", true, 300000},
        {"1h", true, 3600000},
        {"49d", true, 4233600000u},
        {"", false, 0},
        {"s", false, 0},
        {"-1s", false, 0},
        {" 1s", true, 1000},
        {"1 s", true, 1000},
        {"1.5s", true, 1500},
        {"50d", false, 0},
        {"4294967296ms", false, 0},
        {"99999999999999999999", false, 0},
        {"1w", false, 0},
    };

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        uint32_t ms = 0;

        assert_int_equal(cli_parse_duration(cases[i].text, &ms), cases[i].good);
        assert_int_equal(ms, cases[i].ms);
    }
}

TEST(times_are_written_for_people)
{
    char out[32];

    assert_string_equal(cli_format_duration(0, out), "0 ms");
    assert_string_equal(cli_format_duration(999, out), "999 ms");
    assert_string_equal(cli_format_duration(12345, out), "12 s");
    assert_string_equal(cli_format_duration(61000, out), "1 min 1 s");
    assert_string_equal(cli_format_duration(3600000, out), "1 h");
    assert_string_equal(cli_format_duration(93600000, out), "1 d 2 h");
}

static bool parse(struct cli_common *common, char **argv, uint64_t *ret_own)
{
    const struct cli_option options[] = {{"own", cli_u64, ret_own, 1, 9}, {0}};
    int argc = 0;

    while (argv[argc] != NULL)
        argc++;
    *common = (struct cli_common)CLI_COMMON_INIT(&command);
    return cli_parse(common, argc, argv, options);
}

TEST(options_may_come_before_and_after_the_operand)
{
    char *argv[] = {"test", "--own", "1", "NAME", "--json", "--timeout", "2s", "--own", "2", NULL};
    struct cli_common common;
    uint64_t own;

    assert_true(parse(&common, argv, &own));
    assert_int_equal(own, 2);
    assert_int_equal(common.exit_code, -1);
    assert_true(common.json);
    assert_int_equal(common.timeout_ms, 2000);
    assert_true(cli_check_arguments(&common, 9, argv, 1, "NAME"));
}

TEST(invalid_options_are_usage_errors)
{
    char *unknown[] = {"test", "--nonsense", NULL};
    char *without[] = {"test", "--own", NULL};
    char *too_high[] = {"test", "--own", "10", NULL};
    char *timeout[] = {"test", "--timeout", "soon", NULL};
    char *zero[] = {"test", "--timeout", "0", NULL};
    char **cases[] = {unknown, without, too_high, timeout, zero};
    struct cli_common common;
    uint64_t own;

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        assert_false(parse(&common, cases[i], &own));
        assert_int_equal(common.exit_code, CLI_EXIT_USAGE);
    }
}

/* This thread is stopped for so long before each look at a clock; and in all. */
static _Thread_local time_t stopped_s, late_s;

int __real_clock_gettime(clockid_t clock, struct timespec *ret);
int __wrap_clock_gettime(clockid_t clock, struct timespec *ret);

int __wrap_clock_gettime(clockid_t clock, struct timespec *ret)
{
    int r = __real_clock_gettime(clock, ret);

    late_s += stopped_s;
    ret->tv_sec += late_s;
    return r;
}

TEST(a_stop_does_not_extend_the_lease)
{
    struct fl_client *client;
    struct fl_lock *lock;
    uint64_t until_ms;

    fake_reset();
    assert_int_equal(
        fl_client_new("127.0.0.1:1", &(struct fl_client_options){.ttl_ms = 60000}, &client, NULL),
        0);
    assert_int_equal(fl_acquire(client, "L", NULL, &lock, NULL), 0);
    until_ms = cli_lease_until_ms(lock);
    stopped_s = 5;
    assert_in_range(cli_lease_until_ms(lock), 1, until_ms);
    stopped_s = 60;
    assert_int_equal(cli_lease_until_ms(lock), 0);
    stopped_s = late_s = 0;
    fl_lock_free(lock);
    fl_client_free(client);
}
