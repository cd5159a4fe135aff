/* The daemon's options: later sources override earlier ones, and errors name their place. */
#include "../test.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/error.h"
#include "daemon/notify.h"
#include "daemon/options.h"

#define NODE "node_id = 1\ndir = /data\npeers = 1=a:1,2=b:2\n"

static char path[] = "/tmp/fl-options-XXXXXX";

/* Reads the file, then one variable and one argument (NULL: none). */
static int read_all(struct fl_options *options, const char *file, const char *variable,
                    const char *argument, char *why)
{
    char *argv[] = {(char *)"fencelockd", (char *)"--config", path, (char *)argument, NULL};
    char *environment[] = {(char *)variable, NULL};
    const struct fl_option_sources sources = {argument != NULL ? 4 : 3, argv, environment};
    FILE *f = fopen(path, "w");

    assert_non_null(f);
    fputs(file, f);
    assert_int_equal(fclose(f), 0);
    fl_options_init(options);
    return fl_options_read(options, &sources, why);
}

static void assert_refused(const char *file, const char *variable, const char *argument,
                           const char *told)
{
    struct fl_options options;
    char why[512] = "";

    assert_int_equal(read_all(&options, file, variable, argument, why), FL_E_INVALID);
    if (strstr(why, told) == NULL)
        fail_msg("\"%s\" does not tell \"%s\"", why, told);
    fl_options_deinit(&options);
}

TEST(the_command_line_wins_over_the_environment_and_that_over_the_file)
{
    struct fl_options options;
    char why[512] = "";

    assert_int_equal(read_all(&options, NODE "snapshot_every = 100\n", NULL, NULL, why), 0);
    assert_int_equal(options.snapshot_every, 100);
    assert_int_equal(options.election_timeout_ms, 500); /* nobody said */
    assert_string_equal(fl_options_peer(&options, 2), "b:2");
    fl_options_deinit(&options);

    assert_int_equal(read_all(&options, NODE "snapshot_every = 100\n",
                              "FENCELOCK_SNAPSHOT_EVERY=200", NULL, why),
                     0);
    assert_int_equal(options.snapshot_every, 200);
    fl_options_deinit(&options);

    assert_int_equal(read_all(&options, NODE "snapshot_every = 100\n",
                              "FENCELOCK_SNAPSHOT_EVERY=200", "--snapshot-every=300", why),
                     0);
    assert_int_equal(options.snapshot_every, 300);
    fl_options_deinit(&options);
}

/* Kubernetes sets an empty zone on machines without one. */
TEST(a_zone_may_be_empty)
{
    struct fl_options options;
    char why[512] = "";

    assert_int_equal(read_all(&options, NODE "zone = eu-1a\n", NULL, NULL, why), 0);
    assert_string_equal(options.zone, "eu-1a");
    fl_options_deinit(&options);
    assert_int_equal(read_all(&options, NODE, "FENCELOCK_ZONE=", NULL, why), 0);
    assert_string_equal(options.zone, "");
    fl_options_deinit(&options);
    assert_refused(NODE, NULL, "--zone=eu\n1a", "--zone must be at most 63 bytes of text");
}

TEST(errors_name_their_place)
{
    assert_refused(NODE "\ncolour = red\n", NULL, NULL, "\"colour\" in line 5 of /tmp/fl-options-");
    assert_refused(NODE "log_level = loud\nlisten = nowhere\n", NULL, NULL,
                   "\"log_level\" in line 4");
    assert_refused(NODE "log_level = loud\n", NULL, NULL, "must be debug, info, warn");
    assert_refused(NODE "listen\n", NULL, NULL, "line 4");
    assert_refused(NODE "[second]\nnode_id = 2\n", NULL, NULL, "\"node_id\" in line 5");
    assert_refused(NODE, "FENCELOCK_SNAPSHOT_EVERY=-1", NULL,
                   "FENCELOCK_SNAPSHOT_EVERY must be a number from 16 up");
    assert_refused(NODE, NULL, "--snapshot-every=x", "--snapshot-every must be");
    assert_refused(NODE, NULL, "--http-host=https://locks.example", "must be NAME or NAME:PORT");
    assert_refused("node_id = 1\ndir = /data\n", NULL, NULL, "--peer is missing");
    assert_refused(NODE "peer = 3=a:1\n", NULL, NULL, "gives two nodes the same address");
}

#define TEXT(field) offsetof(struct fl_options, field)

TEST(files_of_the_first_releases_keep_their_meaning)
{
    static const struct {
        const char *file;
        size_t field;
        const char *value;
        size_t n_warnings;
    } cases[] = {
        {NODE "redis_password = #a;b#\"c\\ ; comment", TEXT(redis_password), "#a;b#\"c\\", 0},
        {NODE "redis_password=;a", TEXT(redis_password), ";a", 0},
        {NODE "redis_password = a # b", TEXT(redis_password), "a # b", 1},
        {NODE "redis_password = \"a\"", TEXT(redis_password), "\"a\"", 1},
        {NODE "audit_log = None", TEXT(audit_log), "none", 0},
        {NODE "audit_log = ~/audit", TEXT(audit_log), "~/audit", 1},
        {NODE "zone = none", TEXT(zone), "none", 1},
        {NODE "redis = off", TEXT(redis), "off", 1},
        {NODE "zone = rack #1", TEXT(zone), "rack #1", 1},
        {NODE "zone = a\nzone: b", TEXT(zone), "b", 1},
        {NODE "strict_prefix = #chat/\n  it's;a/\n  cluster:", TEXT(strict_prefixes),
         "#chat/,it's;a/,cluster:", 0},
        {NODE "strict_prefixes = #a/, #b/", TEXT(strict_prefixes), "#a/,#b/", 1},
        {NODE "strict_prefix = a/ #ticket 12", TEXT(strict_prefixes), "a/", 1},
        {NODE "strict_prefix = a/\n zone:eu:", TEXT(strict_prefixes), "a/,zone:eu:", 1},
        {NODE "redis = a:1,\nzone=b", TEXT(zone), "b", 0},
        {NODE "strict_prefix = my things/", TEXT(strict_prefixes), "my things/", 1},
        {NODE "strict_prefixes = a b\n tenant=1/", TEXT(strict_prefixes), "a,b,tenant=1/", 1},
        {NODE "redis = a:1\n  redis:2\n\n  c=c:3", TEXT(redis), "a:1,redis:2,c=c:3", 0},
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct fl_options options;
        char why[512] = "";

        assert_int_equal(read_all(&options, cases[i].file, NULL, NULL, why), 0);
        assert_string_equal(*(char **)((char *)&options + cases[i].field), cases[i].value);
        assert_int_equal(options.warnings.n, cases[i].n_warnings);
        fl_options_deinit(&options);
    }
}

TEST(a_long_list_keeps_all_its_items)
{
    struct fl_buf file = FL_BUF_INIT, list = FL_BUF_INIT;
    struct fl_options options;
    char why[512] = "";

    fl_buf_printf(&file, NODE);
    for (unsigned i = 0; i < 3000; i++) {
        fl_buf_printf(&file, "strict_prefix = t%u/\n", i);
        fl_buf_printf(&list, "%st%u/", i != 0 ? "," : "", i);
    }
    fl_buf_put_u8(&file, 0);
    fl_buf_put_u8(&list, 0);
    assert_int_equal(read_all(&options, (const char *)file.data, NULL, NULL, why), 0);
    assert_string_equal(options.strict_prefixes, (const char *)list.data);
    fl_options_deinit(&options);
    fl_buf_deinit(&file);
    fl_buf_deinit(&list);
}

TEST(a_password_loses_only_its_final_newline)
{
    struct fl_options options;
    char why[512] = "";

    assert_int_equal(read_all(&options, NODE, "FENCELOCK_REDIS_PASSWORD='a' \r\n", NULL, why), 0);
    assert_string_equal(options.redis_password, "'a' ");
    fl_options_deinit(&options);
}

static char told[512];

static void tell(const struct fl_option_change *change)
{
    snprintf(told + strlen(told), sizeof told - strlen(told), "%s: %s, %s%s\n", change->name,
             change->before, change->after, change->needs_restart ? " (restart)" : "");
}

TEST(a_comparison_reports_changes_and_needed_restarts)
{
    struct fl_options before, after;
    char why[512] = "";

    told[0] = '\0';
    assert_int_equal(read_all(&before, NODE "require_placement = true\n", NULL, NULL, why), 0);
    assert_int_equal(read_all(&after, NODE "require_placement = yes\n", NULL, NULL, why), 0);
    assert_int_equal(fl_options_compare(&before, &after, tell), 0);
    fl_options_deinit(&after);

    assert_int_equal(read_all(&after,
                              NODE "peer = 3=c:3\nrequire_placement = 1\nname_acquires = 50\n"
                                   "http_listen = *:80\n",
                              NULL, NULL, why),
                     0);
    assert_int_equal(fl_options_compare(&before, &after, tell), 3);
    assert_string_equal(told, "http-listen: nothing, *:80 (restart)\n"
                              "peer: 1=a:1,2=b:2, 1=a:1,2=b:2,3=c:3 (restart)\n"
                              "name-acquires: 0, 50\n");
    fl_options_deinit(&before);
    fl_options_deinit(&after);
}

TEST(the_watchdog_is_notified_twice_in_its_period_unless_it_is_for_another_process)
{
    char pid[16];

    unsetenv("WATCHDOG_PID");
    setenv("WATCHDOG_USEC", "30000000", 1);
    assert_int_equal(fl_notify_watchdog_ms(), 15000);
    for (int other = 0; other <= 1; other++) {
        snprintf(pid, sizeof pid, "%d", (int)getpid() + other);
        setenv("WATCHDOG_PID", pid, 1);
        assert_int_equal(fl_notify_watchdog_ms(), other ? 0 : 15000);
    }
    unsetenv("WATCHDOG_PID");
    unsetenv("WATCHDOG_USEC");
    assert_int_equal(fl_notify_watchdog_ms(), 0);
}

int main(void)
{
    int fd = mkstemp(path), failed;

    assert_true(fd >= 0);
    close(fd);
    failed = fl_test_run("daemon_options");
    unlink(path);
    return failed;
}
