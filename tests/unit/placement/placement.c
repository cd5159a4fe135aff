/* The placement table: its text, and which cluster is the home of a name. */
#include "../test.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/error.h"
#include "placement/placement.h"

#define HEAD                                                                                       \
    "version 3\n"                                                                                  \
    "coordinator eu\n"                                                                             \
    "cluster eu eu-1:3362,eu-2:3362 https://eu-1:3364 id=00000000000000e1\n"                       \
    "cluster us us-1:3362\n"

static struct fl_placement *table_of(const char *text)
{
    struct fl_placement *table = NULL;
    char why[256] = "";
    int r = fl_placement_parse(fl_str_from(text), &table, why);

    assert_string_equal(why, "");
    assert_int_equal(r, FL_OK);
    return table;
}

static const char *home(const struct fl_placement *table, const struct fl_homes *homes,
                        const char *name)
{
    static char text[80];

    snprintf(text, sizeof text, "%.*s",
             FL_STR_ARGS(table->clusters[fl_placement_home(homes, fl_str_from(name))].name));
    return text;
}

static void expect_text(const struct fl_placement *table, const char *text)
{
    struct fl_buf buf = FL_BUF_INIT;

    fl_placement_write(table, &buf);
    fl_buf_put_u8(&buf, 0);
    assert_string_equal((char *)buf.data, text);
    fl_buf_deinit(&buf);
}

TEST(longest_prefix_wins_and_names_win_over_prefixes)
{
    struct fl_placement *table = table_of(HEAD "prefix us/ us\n"
                                               "prefix * eu   # all others\n"
                                               "prefix us/eu/ eu\n"
                                               "prefix us/eu/x/ us\n"
                                               "name us/42 eu\n");

    assert_string_equal(home(table, &table->now, "payout/1"), "eu");
    assert_string_equal(home(table, &table->now, "us"), "eu");
    assert_string_equal(home(table, &table->now, "us/"), "us");
    assert_string_equal(home(table, &table->now, "us/4"), "us");
    assert_string_equal(home(table, &table->now, "us/42"), "eu");
    assert_string_equal(home(table, &table->now, "us/420"), "us");
    assert_string_equal(home(table, &table->now, "us/eu/1"), "eu");
    assert_string_equal(home(table, &table->now, "us/eu/x/1"), "us");
    assert_string_equal(home(table, &table->now, "us/eu/y"), "eu");
    assert_string_equal(home(table, &table->now, "us/z"), "us");
    assert_int_equal(fl_placement_homes_of_prefix(&table->now, FL_STR("pay")), 1);
    assert_int_equal(fl_placement_homes_of_prefix(&table->now, FL_STR("us/eu/x/1")), 2);
    assert_int_equal(fl_placement_homes_of_prefix(&table->now, FL_STR("us/")), 3);
    assert_int_equal(fl_placement_homes_of_prefix(&table->now, FL_STR("us/42")), 3);
    assert_int_equal(fl_placement_homes_of_prefix(&table->now, FL_STR("")), 3);
    free(table);
}

TEST(split_prefix_spreads_names_by_its_slots)
{
    struct fl_placement *table = table_of(HEAD "prefix * eu*3 us\n");
    unsigned n_us = 0;
    char name[32];

    for (unsigned i = 0; i < 4000; i++) {
        snprintf(name, sizeof name, "thumb/%u", i);
        n_us += fl_placement_home(&table->now, fl_str_from(name));
    }
    assert_in_range(n_us, 850, 1150);
    /* Clients and clusters of all releases must agree: these homes never change. */
    assert_string_equal(home(table, &table->now, "thumb/0"), "us");
    assert_string_equal(home(table, &table->now, "thumb/1"), "eu");
    assert_string_equal(home(table, &table->now, "thumb/2"), "us");
    assert_string_equal(home(table, &table->now, "thumb/3"), "eu");
    free(table);
}

TEST(text_is_canonical)
{
    static const char canonical[] = "table 00000000000000aa\n"
                                    "version 3\n"
                                    "floor 77\n"
                                    "coordinator eu\n"
                                    "cluster eu eu-1:3362 id=00000000000000e1\n"
                                    "cluster us us-1:3362 https://us-1:3364 id=00000000000000e2\n"
                                    "prefix * eu*3 us\n"
                                    "prefix \"a b\" us\n"
                                    "prefix \"all*\" us\n"
                                    "name \"say \\\"x\\\"\" us\n"
                                    "next prefix * us\n";
    struct fl_placement *table =
        table_of("# edited\ncoordinator eu\nversion 3\nfloor 77\ntable 00000000000000aa\n"
                 "cluster eu eu-1:3362 id=00000000000000e1\n"
                 "cluster us us-1:3362 id=00000000000000e2 https://us-1:3364\n"
                 "next prefix * us\nprefix \"a b\" us\nprefix \"all*\" us\n"
                 "name \"say \\\"x\\\"\" us\n\nprefix * eu*3 us");
    struct fl_placement *again;

    assert_null(fl_placement_missing(table));
    expect_text(table, canonical);
    again = table_of(canonical);
    expect_text(again, canonical);
    free(table);
    free(again);
}

TEST(invalid_tables_are_refused_with_their_line)
{
    static const struct {
        const char *text, *why;
    } cases[] = {
        {"", "there is no coordinator: add a line `coordinator CLUSTER` with the name of a cluster "
             "in this table"},
        {HEAD,
         "no cluster is assigned to the names that match no prefix: add a line `prefix * CLUSTER`"},
        {HEAD "prefix * eu\nprefix us/ us\nprefix us/* eu\n",
         "a prefix or name is listed on two lines: the second is line 7"},
        {HEAD "prefix * mars\n",
         "line 5 names an unknown cluster: its `cluster` line must come earlier in the file"},
        {HEAD "prefix * eu*0\n", "line 5 has invalid weights: the weights of a prefix's clusters "
                                 "(such as the 3 in eu*3) must add up to between 1 and 64"},
        {HEAD "prefix * eu*60 us*5\n",
         "line 5 has invalid weights: the weights of a prefix's clusters (such as the 3 in eu*3) "
         "must add up to between 1 and 64"},
        {HEAD "cluster us x:1\n", "line 5 repeats the name of a cluster"},
        {HEAD "cluster x x:1 id=00000000000000e1\n", "line 5 repeats the ID of a cluster"},
        {HEAD "cluster x x\n", "line 5 has invalid endpoints: write HOST:PORT,HOST:PORT"},
        {HEAD "cluster x x:1 id=12\n",
         "line 5 has an invalid cluster ID: omit id= to have the ID read from the cluster"},
        {HEAD "prefix * eu\nnext prefix us/ us\n",
         "after the move, no cluster would be assigned to the names that match no prefix"},
        {"next\n", "line 1 is unknown: use version, coordinator, cluster or prefix"},
        {"version x\n", "line 1 has an invalid version"},
        {HEAD "prefix\n", "line 5 must be: prefix PREFIX CLUSTER"},
        {HEAD "name x eu us\n", "line 5 must be: name NAME CLUSTER"},
    };

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct fl_placement *table;
        char why[256] = "";

        assert_int_equal(fl_placement_parse(fl_str_from(cases[i].text), &table, why), FL_E_INVALID);
        assert_string_equal(why, cases[i].why);
    }
}

TEST(copies_may_have_lines_of_a_later_release)
{
    static const char text[] = "coordinator eu\ncluster eu e:1 weight=3\nprefix * eu\n"
                               "shade blue\nnext shade\nname x eu\n";
    struct fl_placement *table;
    char why[256];

    assert_int_equal(fl_placement_parse(fl_str_from(text), &table, why), FL_E_INVALID);
    assert_int_equal(fl_placement_parse_copy(fl_str_from(text), &table, why), FL_OK);
    assert_int_equal(fl_placement_home(&table->now, FL_STR("x")), 0);
    free(table);
}

static void add_text(void *ctx, struct fl_str text, bool is_prefix, uint32_t old_clusters)
{
    char *all = ctx;

    sprintf(all + strlen(all), "%s%.*s:%u ", is_prefix ? "" : "=", FL_STR_ARGS(text), old_clusters);
}

static const char *differences(const char *old_lines, const char *new_lines)
{
    static char all[256];
    char old_text[1024], new_text[1024];
    struct fl_placement *old_table, *new_table;

    snprintf(old_text, sizeof old_text, HEAD "%s", old_lines);
    snprintf(new_text, sizeof new_text, "coordinator us\ncluster us u:1\ncluster eu e:1\n%s",
             new_lines);
    old_table = table_of(old_text);
    new_table = table_of(new_text);
    all[0] = '\0';
    fl_placement_compare(old_table, &old_table->now, new_table, &new_table->now, add_text, all);
    free(old_table);
    free(new_table);
    return all;
}

TEST(comparison_finds_each_changed_home)
{
    assert_string_equal(differences("prefix * eu\n", "prefix * eu\nprefix us/ eu\n"), "");
    assert_string_equal(differences("prefix * eu\n", "prefix * eu\nprefix us/ us\n"), "us/:1 ");
    assert_string_equal(differences("prefix * eu\nprefix us/ us\n", "prefix * eu\n"), "us/:2 ");
    assert_string_equal(differences("prefix * eu*2 us*2\n", "prefix * eu us\n"), "");
    assert_string_equal(differences("prefix * eu*2 us*2\n", "prefix * eu us eu us\n"), ":3 ");
    assert_string_equal(differences("prefix * eu*2 us\n", "prefix * eu*3 us\n"), ":3 ");
    assert_string_equal(differences("prefix * eu\nname x us\n", "prefix * eu\n"), "=x:2 ");
    assert_string_equal(differences("prefix * eu\n", "prefix * eu\nname x us\nname y eu\n"),
                        "=x:1 ");
    /* A name that follows its prefix. */
    assert_string_equal(differences("prefix * eu\nname x eu\n", "prefix * us\n"), ":1 =x:1 ");
}
