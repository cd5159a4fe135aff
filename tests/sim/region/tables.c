#include "tables.h"

#include "base/error.h"
#include "base/hash.h"
#include "wish.h"

typedef unsigned long long ull;

static void check_version(struct truth *t, const struct fl_placement *table)
{
    struct checker *j = t->checker;
    struct fl_str text = fl_machine_placement_text(t->machine);
    struct checker_table seen = {table->version, fl_crc32c(0, text.data, text.len)};

    if (table->version < t->table_version)
        timeline_fail(t->time, "P4: the version of a cluster's table falls");
    t->table_version = table->version;
    for (unsigned i = 0; i < j->n_tables && i < CHECKER_TABLES_MAX; i++) {
        if (j->tables[i].version != seen.version)
            continue;
        if (j->tables[i].hash != seen.hash)
            checker_broken(j, ONE_HOME, "P4: version %llu has two contents", (ull)seen.version);
        return;
    }
    timeline_tell(t->time, "it is the first with this version:\n%.*s", FL_STR_ARGS(text));
    j->tables[j->n_tables++ % CHECKER_TABLES_MAX] = seen;
}

/* A cluster is replaced once a newer version than any that lists it gives its line to another. */
static void note_lines(struct checker *j, const struct fl_placement *table)
{
    for (unsigned i = 0; i < j->n_clusters; i++) {
        struct truth *t = j->clusters[i];
        int line = fl_placement_find(table, t->instance);

        if (table->version <= t->listed_version)
            continue;
        if (line >= 0) {
            t->line = table->clusters[line].name.data[1];
            t->listed_version = table->version;
        } else if (t->line != 0 &&
                   fl_placement_find_name(table, (struct fl_str){(char[]){'c', t->line}, 2}) >= 0) {
            checker_replaced(j, t, table->floor);
        }
    }
}

bool tables_may_grant(const struct truth *t, unsigned number)
{
    struct fl_str name = fl_str_from(wish_name(number));
    struct fl_name_info info;

    if (t->lost_us != 0 || t->ceiling != 0 || fl_machine_placement(t->machine) == NULL ||
        fl_machine_is_elsewhere(t->machine, name))
        return false;
    fl_machine_describe(t->machine, name, &info);
    return !fl_machine_would_leave(t->machine, name) || !fl_name_is_free(&info);
}

bool tables_give_one_home(const struct fl_placement *table, unsigned names)
{
    const struct fl_homes by_prefix = {.prefixes = table->now.prefixes};
    uint32_t homes = 0;

    for (unsigned i = 0; i < CHECKER_NAMES_MAX; i++)
        if ((names >> i & 1) != 0)
            homes |= UINT32_C(1) << fl_placement_home(&by_prefix, fl_str_from(wish_name(i)));
    return (homes & (homes - 1)) == 0;
}

static void check_homes(struct checker *j)
{
    for (unsigned name = 0; name < CHECKER_NAMES_MAX; name++) {
        unsigned n = 0;

        for (unsigned i = 0; i < j->n_clusters; i++)
            n += tables_may_grant(j->clusters[i], name);
        if (n > 1)
            checker_broken(j, ONE_HOME, "P1: two clusters can grant %s", wish_name(name));
    }
}

void tables_check(struct truth *t)
{
    const struct fl_placement *table = fl_machine_placement(t->machine);
    char why[128];

    if (table == NULL || table->version == t->table_version || t->is_of_another_service)
        return;
    timeline_tell(t->time, "the cluster %016llx has version %llu of the table", (ull)t->instance,
                  (ull)table->version);
    if (fl_machine_check(t->machine, why, sizeof why) != FL_OK)
        timeline_fail(t->time, "P2: %s", why);
    check_version(t, table);
    note_lines(t->checker, table);
    check_homes(t->checker);
}
