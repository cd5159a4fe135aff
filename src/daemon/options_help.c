/* Prints `fencelockd --help`. The manual page is generated from this text too. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/buf.h"
#include "base/value.h"
#include "daemon/option_row.h"

#define TEXT_COLUMN 39
#define COLUMNS     100

/* The sections of the help text. The last one gets all options that no other section lists. */
static const struct group {
    const char *title, *names;
} groups[] = {
    {"Node and cluster",
     "node-id dir cluster cluster-id zone peer peers gateway require-placement confirm-placement"},
    {"Addresses", "listen peer-listen http-listen http-host"},
    {"Creating and restoring a cluster",
     "bootstrap bootstrap-wait init probe restore min-token "
     "old-cluster-stopped old-ttl leases-ended access check-backup"},
    {"TLS and access control",
     "tls-cert tls-key tls-ca tls-client-ca tls-client-certs peer-name "
     "peer-names gateway-name gateway-names rules trusted-network access-gateway"},
    {"Fast locks in Redis",
     "strict-prefix strict-prefixes redis redis-sentinels redis-user redis-password "
     "redis-password-file redis-sentinel-user redis-sentinel-password redis-sentinel-password-file "
     "redis-database redis-prefix redis-allow-eviction redis-is-separate redis-ca redis-cert "
     "redis-key redis-server-name"},
    {"Rate limits and quotas", "name-acquires name-waits lease-max prefix-holds prefix-waits"},
    {"Replication and storage",
     "election-timeout auto-replace commit-interval snapshot-every snapshot-bytes disk-reserve"},
    {"Logs and metrics", "log-level log-format audit-log metrics-prefix metrics-prefixes"},
    {"Other options", NULL},
};

struct unit {
    uint64_t size;
    const char *name;
};

static const struct unit time_units[] = {
    {86400000, "d"}, {3600000, "h"}, {60000, "m"}, {1000, "s"}, {1, "ms"}};
static const struct unit size_units[] = {
    {1 << 30, "GiB"}, {1 << 20, "MiB"}, {1 << 10, "KiB"}, {1, ""}};

static const struct group *group_of(const struct row *row)
{
    const struct group *group = groups;

    while (group->names != NULL && !fl_value_is(fl_str_from(row->name), group->names))
        group++;
    return group;
}

static void put_default(struct fl_buf *text, const struct row *row)
{
    const struct unit *unit = (row->traits & TIME) != 0 ? time_units : size_units;
    uint64_t number = (row->traits & (TIME | SIZE)) != 0 ? strtoull(row->preset, NULL, 10) : 0;

    while (number % unit->size != 0)
        unit++;
    if (number != 0)
        fl_buf_printf(text, " (default %" PRIu64 "%s)", number / unit->size, unit->name);
    else
        fl_buf_printf(text, " (default %s)", row->preset);
}

/* Returns the length of the text that must stay on one line. That is normally one word. But
 * "(default ...)" is never split, and no line may start with "--", where it would look like a new
 * option. */
static size_t unbreakable_len(const char *text)
{
    size_t len =
        strncmp(text, "(default ", strlen("(default ")) == 0 ? strlen(text) : strcspn(text, " ");

    while (strncmp(text + len, " --", 3) == 0)
        len += 1 + strcspn(text + len + 1, " ");
    return len;
}

static void print_option(const char *name, const char *text)
{
    size_t column = TEXT_COLUMN - 1;

    printf("  %-*s ", TEXT_COLUMN - 4, name);
    while (*text != '\0') {
        size_t len = unbreakable_len(text);

        if (column + 1 + len > COLUMNS) {
            column = TEXT_COLUMN - 1;
            printf("\n%*s", (int)column, "");
        }
        printf(" %.*s", (int)len, text);
        column += 1 + len;
        text += len + strspn(text + len, " ");
    }
    putchar('\n');
}

static void print_row(const struct row *row)
{
    struct fl_buf text = FL_BUF_INIT;
    char name[64];

    snprintf(name, sizeof name, "--%s %s", row->name, row->argument != NULL ? row->argument : "");
    fl_buf_printf(&text, "%s", row->help);
    if (row->preset != NULL && row->argument != NULL)
        put_default(&text, row);
    fl_buf_put_u8(&text, 0);
    print_option(name, (const char *)text.data);
    fl_buf_deinit(&text);
}

void fl_options_print_help(void)
{
    const struct row *row;

    puts("Usage: fencelockd [--config FILE] [OPTION]...\n"
         "\n"
         "Runs one node of a Fencelock cluster. Each node includes a gateway, which is the\n"
         "part that serves clients. With --gateway, only that part runs.\n"
         "\n"
         "You can set an option in the configuration file (node_id = 1), in the environment\n"
         "(FENCELOCK_NODE_ID=1), or on the command line (--node-id 1). The environment\n"
         "overrides the file, and the command line overrides both. SIGHUP reloads the\n"
         "settings.\n"
         "\n"
         "TIME is a duration such as 500ms, 1.5m or 1h30m. SIZE is a size such as 64MiB or\n"
         "2GiB. A number without a unit means milliseconds for TIME, and bytes for SIZE.\n"
         "\n"
         "General:");
    print_option("--config FILE", "read settings from FILE");
    print_option("--check-config",
                 "check the configuration, print each setting with its source, and exit");
    print_option("--version", "print the version, and exit");
    print_option("--help", "show this help");
    for (size_t g = 0; g < FL_ARRAY_LEN(groups); g++) {
        bool is_first = true;

        for (size_t i = 0; (row = fl_option_row_at(i)) != NULL; i++) {
            if (group_of(row) != &groups[g])
                continue;
            if (is_first)
                printf("\n%s:\n", groups[g].title);
            is_first = false;
            print_row(row);
        }
    }
}
