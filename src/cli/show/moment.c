#include "cli/show/moment.h"

#include <ctype.h>
#include <strings.h>
#include <time.h>

#include "base/value.h"

#define DAY_MS UINT64_C(86400000)

/* --- Words. Each take_ function advances `rest` only if it succeeds. --- */

static void skip(struct fl_str *rest, size_t len)
{
    *rest = (struct fl_str){rest->data + len, rest->len - len};
}

static bool take_word(struct fl_str *rest, const char *word)
{
    size_t len = strlen(word);

    if (rest->len < len || strncasecmp(rest->data, word, len) != 0)
        return false;
    skip(rest, len);
    return true;
}

static size_t count_digits(struct fl_str text)
{
    size_t n = 0;

    while (n < text.len && text.data[n] >= '0' && text.data[n] <= '9')
        n++;
    return n;
}

/* Takes numbers in a format of strptime(), unless a further digit follows them. */
static bool take_format(struct fl_str *rest, const char *format, struct tm *fields)
{
    struct tm read = *fields;
    const char *end = count_digits(*rest) != 0 ? strptime(rest->data, format, &read) : NULL;

    if (end == NULL || isdigit((unsigned char)*end))
        return false;
    *fields = read;
    skip(rest, (size_t)(end - rest->data));
    return true;
}

/* --- Ages --- */

/* Parses a duration. Unlike the CLI's other options, this also accepts weeks. Like them, it reads a
 * bare number as seconds. */
static bool parse_length(struct fl_str text, uint64_t *ret_ms)
{
    struct fl_str number = {text.data, strspn(text.data, "0123456789.")}, rest = text;
    uint64_t weeks_ms, rest_ms = 0;

    if (fl_value_time(text, 1000, ret_ms))
        return true;
    skip(&rest, number.len);
    rest = fl_value_trim(rest);
    if (!(take_word(&rest, "weeks") || take_word(&rest, "week") || take_word(&rest, "w")) ||
        !fl_value_time(number, 7 * DAY_MS, &weeks_ms))
        return false;
    return (rest.len == 0 || fl_value_time(rest, 0, &rest_ms)) &&
           !__builtin_add_overflow(weeks_ms, rest_ms, ret_ms);
}

static bool parse_age(struct fl_str text, uint64_t now_ms, uint64_t *ret_unix_ms)
{
    uint64_t ms;

    if (!take_word(&text, "-") && text.len > 3 &&
        fl_value_is((struct fl_str){text.data + text.len - 3, 3}, "ago"))
        text.len -= 3;
    if (!parse_length(fl_value_trim(text), &ms))
        return false;
    *ret_unix_ms = ms < now_ms ? now_ms - ms : 0;
    return true;
}

/* --- Days and times --- */

struct moment {
    /* The date and the time. If tm_mday is 0, the day is today minus `days_ago`. */
    struct tm fields;
    int days_ago, ms;
    bool has_zone;
    int offset_s; /* How many seconds the time zone is ahead of UTC. */
};

static bool take_day(struct fl_str *text, struct moment *moment)
{
    moment->days_ago = take_word(text, "yesterday");
    return moment->days_ago != 0 || take_word(text, "today") ||
           (count_digits(*text) == 4 && take_format(text, "%Y-%m-%d", &moment->fields));
}

/* strptime() accepts the 31st of any month. */
static bool is_real_day(struct tm day)
{
    int month = day.tm_mon;

    (void)timegm(&day);
    return day.tm_mon == month;
}

/* Parses the digits of a fraction of a second into milliseconds. Further digits are dropped. */
static bool take_fraction(struct fl_str *rest, int *ret_ms)
{
    size_t n = count_digits(*rest);

    *ret_ms = 0;
    for (size_t i = 0; i < 3; i++)
        *ret_ms = 10 * *ret_ms + (i < n ? rest->data[i] - '0' : 0);
    skip(rest, n);
    return n != 0;
}

static bool take_time(struct fl_str *text, struct moment *moment)
{
    struct fl_str rest = *text;

    (void)take_word(&rest, "T");
    if (take_format(&rest, "%H:%M:%S", &moment->fields)) {
        if ((take_word(&rest, ".") || take_word(&rest, ",")) && !take_fraction(&rest, &moment->ms))
            return false;
    } else if (!take_format(&rest, "%H:%M", &moment->fields)) {
        return false;
    }
    *text = rest;
    return true;
}

/* Parses a time zone, such as "Z", "UTC", "+01:00", "-0500" or "+01". An empty text means local
 * time. Names such as CST are refused, because they are ambiguous. */
static bool parse_zone(struct fl_str rest, struct moment *moment)
{
    struct tm offset = {0};
    int sign;

    moment->has_zone = rest.len != 0;
    if (rest.len == 0 || fl_value_is(rest, "z utc gmt"))
        return true;
    sign = take_word(&rest, "+") ? 1 : take_word(&rest, "-") ? -1 : 0;
    if (sign == 0 || count_digits(rest) % 2 != 0 ||
        !take_format(&rest,
                     rest.len == 2   ? "%H"
                     : rest.len == 4 ? "%H%M"
                                     : "%H:%M",
                     &offset))
        return false;
    moment->offset_s = sign * (3600 * offset.tm_hour + 60 * offset.tm_min);
    return rest.len == 0;
}

static void fill_in_day(struct moment *moment, time_t now)
{
    time_t shifted = now + moment->offset_s;
    struct tm today;

    if (moment->has_zone)
        gmtime_r(&shifted, &today);
    else
        localtime_r(&now, &today);
    moment->fields.tm_year = today.tm_year;
    moment->fields.tm_mon = today.tm_mon;
    moment->fields.tm_mday = today.tm_mday - moment->days_ago;
}

/* Converts a local time to Unix time. When daylight saving time begins or ends, a local time can
 * occur twice or not at all. The earlier reading is then chosen, so that a search from this time
 * misses no event. */
static time_t from_local_time(struct tm fields)
{
    time_t readings[2];
    bool occurs[2];

    for (int is_summer = 0; is_summer < 2; is_summer++) {
        struct tm read = fields;

        read.tm_isdst = is_summer;
        readings[is_summer] = mktime(&read);
        occurs[is_summer] = readings[is_summer] != -1 && read.tm_isdst == is_summer;
    }
    if (occurs[0] != occurs[1])
        return readings[occurs[1]];
    return readings[readings[1] < readings[0]];
}

static bool parse_day_and_time(struct fl_str rest, uint64_t now_ms, uint64_t *ret_unix_ms)
{
    struct moment moment = {0};
    bool has_day = take_day(&rest, &moment);
    time_t at;

    if (moment.fields.tm_mday != 0 && !is_real_day(moment.fields))
        return false;
    rest = fl_value_trim(rest);
    /* A day without a time may not have a numeric zone, because "-02:00" there was more likely
     * meant as a time. */
    if (!take_time(&rest, &moment) &&
        (!has_day || (rest.len != 0 && !fl_value_is(rest, "z utc gmt"))))
        return false;
    if (!parse_zone(fl_value_trim(rest), &moment))
        return false;
    tzset();
    if (moment.fields.tm_mday == 0)
        fill_in_day(&moment, (time_t)(now_ms / 1000));
    at =
        moment.has_zone ? timegm(&moment.fields) - moment.offset_s : from_local_time(moment.fields);
    *ret_unix_ms = at >= 0 ? (uint64_t)at * 1000 + (uint64_t)moment.ms : 0;
    return true;
}

bool cli_parse_moment(const char *text, uint64_t now_unix_ms, uint64_t *ret_unix_ms)
{
    struct fl_str rest = fl_value_trim(fl_str_from(text));

    *ret_unix_ms = now_unix_ms;
    if (take_word(&rest, "@"))
        return fl_value_time(rest, 1000, ret_unix_ms) && count_digits(rest) == rest.len;
    return fl_value_is(rest, "now") || parse_age(rest, now_unix_ms, ret_unix_ms) ||
           parse_day_and_time(rest, now_unix_ms, ret_unix_ms);
}
