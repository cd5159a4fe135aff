#include "../test.h"

#include "base/alloc.h"
#include "cli/show/moment.h"

#define BERLIN  "CET-1CEST,M3.5.0,M10.5.0/3"
#define REFUSED (-1)

#define MINUTE INT64_C(60000)
#define HOUR   (60 * MINUTE)
#define DAY    (24 * HOUR)
/* 2027-01-02T00:00:00Z. Now is 00:30 of the next day in Berlin. */
#define JAN_2 INT64_C(1798848000000)
#define NOW   (JAN_2 + 23 * HOUR + 30 * MINUTE)

struct reading {
    const char *text;
    int64_t unix_ms;
};

static void check_readings(const char *zone, const struct reading *cases, size_t n)
{
    setenv("TZ", zone, 1);
    for (size_t i = 0; i < n; i++) {
        uint64_t ms;
        int64_t read = cli_parse_moment(cases[i].text, NOW, &ms) ? (int64_t)ms : REFUSED;

        if (read != cases[i].unix_ms)
            fail_msg("\"%s\" is %lld, not %lld", cases[i].text, (long long)read,
                     (long long)cases[i].unix_ms);
    }
}

#define CHECK(zone, ...)                                                                           \
    check_readings(zone, (struct reading[]){__VA_ARGS__},                                          \
                   sizeof((struct reading[]){__VA_ARGS__}) / sizeof(struct reading))

TEST(a_length_of_time_is_an_age)
{
    CHECK(BERLIN, {"0", NOW}, {"2027", NOW - 2027000}, {"0200", NOW - 200000},
          {" 1h 30 min\n", NOW - 90 * MINUTE}, {"99999d", 0}, {"-1h", NOW - HOUR},
          {"2 days ago", NOW - 2 * DAY}, {"1w", NOW - 7 * DAY}, {"-1.5 Weeks", NOW - 252 * HOUR},
          {"1week 2d", NOW - 9 * DAY}, {"now", NOW});
}

TEST(a_time_without_a_zone_is_local)
{
    CHECK(BERLIN, {"00:10", NOW - 20 * MINUTE}, {"2:00", NOW + 90 * MINUTE},
          {"0:5", NOW - 25 * MINUTE}, {"today", JAN_2 + 23 * HOUR}, {"Yesterday", JAN_2 - HOUR},
          {"yesterday 23:00", JAN_2 + 22 * HOUR}, {"2027-01-02", JAN_2 - HOUR},
          {"2027-1-2  02:00", JAN_2 + HOUR}, {"2027-01-02T02:00:07", JAN_2 + HOUR + 7000},
          {"2026-07-02 02:00", JAN_2 - 184 * DAY}, {"1969-01-01", 0});
    CHECK("UTC0", {"02:00", JAN_2 + 2 * HOUR}, {"today", JAN_2});
}

TEST(a_zone_decides_the_time_and_the_day)
{
    CHECK(BERLIN, {"2027-01-02T02:00:00Z", JAN_2 + 2 * HOUR},
          {"2027-01-02 02:00:00 +01:00", JAN_2 + HOUR},
          {"2027-01-02 02:00:00 -03:30", JAN_2 + 330 * MINUTE},
          {"2027-01-02T02:00:00.123456+0100", JAN_2 + HOUR + 123},
          {"2027-01-02 02:00:00,5+01", JAN_2 + HOUR + 500}, {"2027-01-02 UTC", JAN_2},
          {"02:00 utc", JAN_2 + 2 * HOUR}, {"02:00 +02:00", JAN_2 + DAY}, {"@1798848000", JAN_2});
}

TEST(a_time_at_a_change_of_the_clocks_has_its_earlier_reading)
{
    CHECK(BERLIN, {"2026-10-25 02:30", JAN_2 - 69 * DAY + 30 * MINUTE},
          {"2026-10-25 03:00", JAN_2 - 69 * DAY + 2 * HOUR},
          {"2026-03-29 02:30", JAN_2 - 279 * DAY + 30 * MINUTE},
          {"2026-03-29 01:30", JAN_2 - 279 * DAY + 30 * MINUTE},
          {"2026-03-29 03:30", JAN_2 - 279 * DAY + 90 * MINUTE});
}

TEST(nothing_else_is_guessed)
{
    static const char *const texts[] = {"",
                                        "-",
                                        "ago",
                                        "w",
                                        "@",
                                        "@1h",
                                        "night",
                                        "1M",
                                        "1w 5",
                                        "1d 1w",
                                        "-1h ago",
                                        "UTC",
                                        "24:00",
                                        "02:60",
                                        "+1h",
                                        "tomorrow",
                                        "02:00 +45",
                                        "02:00:",
                                        "02:00:00.",
                                        "2:00 pm",
                                        "02:00 CST",
                                        "02:00 +1",
                                        "02:00 +01:",
                                        "2027-02-29",
                                        "2027-00-10",
                                        "2027-01-00",
                                        "2027-13-01",
                                        "2027-01",
                                        "27-01-02",
                                        "01/02/2027",
                                        "2027-01-0202:00",
                                        "2027-01-02 02",
                                        "2027-01-02T",
                                        "2027-01-02-02:00",
                                        "todays",
                                        "99999999999999999999w"};

    for (size_t i = 0; i < FL_ARRAY_LEN(texts); i++)
        CHECK(BERLIN, {texts[i], REFUSED});
}
