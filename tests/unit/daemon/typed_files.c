/* Each of the five files is written twice from one seed: clean, and as people type it. Both must
 * mean the same. With one ambiguous character added, the message must name its line.
 *
 *     SEEDS=100000 build/tests/unit/test_typed_files */
#include "../test.h"

#include <ctype.h>
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

#include "access/document.h"
#include "base/alloc.h"
#include "base/endpoint.h"
#include "base/error.h"
#include "base/random.h"
#include "cli/placement/placement_file.h"
#include "cli/settings.h"
#include "daemon/options.h"

/* --- A typist --- */

struct typist {
    struct fl_random content, habits;
    bool is_clean;
    const char *line_end, *indent;
    struct fl_buf file;
    unsigned line, n_words;
    unsigned slip_word, slip_line; /* the word that gets an ambiguous character; 0: none */
    const char *slip;
    bool are_words_paths; /* they get none: the mistake shows when the file is opened */
};

/* The first is the clean form. */
#define FORM(t, ...)                                                                               \
    choose_form(t, (const char *[]){__VA_ARGS__}, FL_ARRAY_LEN(((const char *[]){__VA_ARGS__})))

static const char *choose_form(struct typist *t, const char **forms, size_t n)
{
    return forms[t->is_clean ? 0 : fl_random_below(&t->habits, n)];
}

static unsigned one_to(struct typist *t, unsigned max)
{
    return (unsigned)fl_random_between(&t->content, 1, max);
}

static void type(struct typist *t, const char *text)
{
    fl_buf_printf(&t->file, "%s", text);
}

static void end_line(struct typist *t)
{
    type(t, FORM(t, "", "", " ", " # it's \"so", "\t; a = b", " # \u201cx\u201d\u00a0"));
    type(t, t->line_end);
    t->line++;
}

static void begin_line(struct typist *t, const char *keyword)
{
    const char *filler = FORM(t, NULL, NULL, "", " \t", "# rules = x", ";ops all *", "  ; x");
    char letters = FORM(t, "a", "A", "C")[0];

    if (filler != NULL) {
        type(t, filler);
        end_line(t);
    }
    t->indent = FORM(t, "", "", " ", "    ", "\t");
    type(t, t->indent);
    for (const char *c = keyword; *c != '\0'; c++)
        fl_buf_put_u8(
            &t->file,
            (uint8_t)(letters == 'A' || (letters == 'C' && c == keyword) ? toupper(*c) : *c));
}

static void blank(struct typist *t)
{
    type(t, FORM(t, " ", "   ", "\t"));
}

/* `pattern` has ? for the number. A star in quotes would be a plain star. */
static void word(struct typist *t, const char *pattern, unsigned number)
{
    const char *quote = strchr(pattern, '*') == NULL ? FORM(t, "", "", "\"", "'") : "";

    if (!t->are_words_paths && ++t->n_words == t->slip_word) {
        t->slip_line = t->line;
        type(t, t->slip);
    }
    type(t, quote);
    for (; *pattern != '\0'; pattern++) {
        if (*pattern == '?')
            fl_buf_printf(&t->file, "%u", number);
        else
            fl_buf_put_u8(&t->file, (uint8_t)*pattern);
    }
    type(t, quote);
}

static void key(struct typist *t, const char *name)
{
    begin_line(t, name);
    type(t, FORM(t, " = ", "=", "\t=\t", " =", ": "));
}

static void setting(struct typist *t, const char *name, const char *pattern, unsigned number)
{
    key(t, name);
    word(t, pattern, number);
    end_line(t);
}

static void list(struct typist *t, const char *name, const char *pattern, unsigned n)
{
    key(t, name);
    for (unsigned i = 1; i < n; i++) {
        const char *separator = FORM(t, ",", ", ", " ", " , ", "key", "continue");

        word(t, pattern, i);
        if (strcmp(separator, "key") == 0 && strcmp(name, "endpoints") == 0)
            separator = "continue"; /* client.conf ignores a repeated key */
        if (strcmp(separator, "key") == 0) {
            end_line(t);
            key(t, name);
        } else if (strcmp(separator, "continue") == 0) {
            type(t, FORM(t, "", ",", ", \\"));
            end_line(t);
            type(t, t->indent);
            blank(t);
        } else {
            type(t, separator);
        }
    }
    word(t, pattern, n);
    end_line(t);
}

/* --- The files, and what is understood of them --- */

struct reading {
    struct fl_str file;
    char path[32], why[512];
    struct fl_buf meaning;
};

static void write_daemon(struct typist *t)
{
    setting(t, FORM(t, "node_id", "node-id"), "?", one_to(t, 9));
    setting(t, "dir", FORM(t, "/my data#?", "/my data#?/"), one_to(t, 99));
    list(t, FORM(t, "peers", "peer"),
         FORM(t, "?=node-?.example:3363", "?=node-?.example", "?=tcp://node-?.example/"),
         one_to(t, 16));
    setting(t, "audit_log", "/etc/audit;?", one_to(t, 99));
    list(t, FORM(t, "strict_prefixes", "strict_prefix"), FORM(t, "p?/", "p?/*"), one_to(t, 60));
    setting(t, "zone", "eu-?", one_to(t, 9));
    list(t, "prefix_holds", FORM(t, "q?/=?", "q?/*=?", "q?/* = ?"), one_to(t, 5));
    setting(t, "require_placement",
            one_to(t, 2) == 1 ? FORM(t, "yes", "True", "ON") : FORM(t, "no", "Off"), 0);
    list(t, "redis", FORM(t, "r?:6379", "r?", "redis://r?:6379"), one_to(t, 40));
    setting(t, "auto_replace", FORM(t, "?500 ms", "?500ms", "?.5s", "?s 500ms"), one_to(t, 999));
    setting(t, "snapshot_bytes", FORM(t, "?000000", "?MB", "?000 kB"), one_to(t, 999));
    setting(t, "log_level", FORM(t, "warn", "WARN"), 0);
}

static int read_daemon(struct reading *r)
{
    char *argv[] = {"fencelockd", "--config", r->path, NULL};
    struct fl_options options;
    int code;

    fl_options_init(&options);
    code = fl_options_read(&options, &(struct fl_option_sources){3, argv, &argv[3]}, r->why);
    for (size_t i = 0; i < FL_OPTIONS_MAX; i++) {
        if (options.origins[i] != NULL && options.texts[i] != NULL)
            fl_buf_printf(&r->meaning, "%zu %s\n", i, options.texts[i]);
    }
    fl_options_deinit(&options);
    return code;
}

static void write_client(struct typist *t)
{
    list(t, "endpoints", FORM(t, "n?.example:3362", "n?.example", "grpc://n?.example:3362/"),
         one_to(t, 30));
    t->are_words_paths = true;
    setting(t, "ca", "/my certs/?.crt", one_to(t, 99));
    setting(t, FORM(t, "credential_file", "credential-file"), "/secret#?", one_to(t, 99));
}

static int read_client(struct reading *r)
{
    struct fl_warnings warnings = {0};
    bool needs_tls = false;
    char *endpoints = NULL;
    int code;

    unsetenv("FENCELOCK_ENDPOINTS");
    unsetenv("FENCELOCK_CA");
    unsetenv("FENCELOCK_CREDENTIAL_FILE");
    setenv("FENCELOCK_CLIENT_CONFIG", r->path, 1);
    code = cli_read_settings(NULL, &warnings, r->why);
    if (code == FL_OK)
        code = fl_endpoints_read(getenv("FENCELOCK_ENDPOINTS"), FL_PORT_CLIENT, &endpoints,
                                 &needs_tls, r->why);
    if (code == FL_OK)
        fl_buf_printf(&r->meaning, "%s %s %s", endpoints, getenv("FENCELOCK_CA"),
                      getenv("FENCELOCK_CREDENTIAL_FILE"));
    free(endpoints);
    fl_warnings_deinit(&warnings);
    return code;
}

static void keyword_line(struct typist *t, const char *keyword, const char *pattern,
                         unsigned number)
{
    begin_line(t, keyword);
    blank(t);
    word(t, pattern, number);
}

static void write_rules(struct typist *t)
{
    keyword_line(t, "serial", "?", one_to(t, 9999));
    for (unsigned team = one_to(t, 6); team > 0; team--) {
        unsigned n = one_to(t, 90);
        bool has_all = one_to(t, 2) == 1;

        for (unsigned i = 0; i < n; i++) {
            const char *separator = FORM(t, NULL, ",", ", ", " ", " , ");

            if (i == 0 || separator == NULL) {
                end_line(t);
                begin_line(t, "");
                word(t, team % 2 != 0 ? "spiffe://example/team-?" : "team-?-*", team);
                blank(t);
                type(t, has_all ? FORM(t, "all", "ALL")
                                : FORM(t, "read,watch", "Read, Watch", "watch read",
                                       "\"read, watch\""));
                separator = " ";
            }
            type(t, separator);
            word(t, FORM(t, "p#?/", "p#?/*"), i);
        }
    }
}

static int read_document(struct reading *r)
{
    struct fl_document document;

    if (fl_document_parse(r->file, NULL, &document, r->why) < 0)
        return FL_E_INVALID;
    fl_document_put(&r->meaning, document.serial, document.rules, document.access);
    fl_document_deinit(&document);
    return FL_OK;
}

#define ZEROS "00000000000000000000000000000000000000000000000000000000000000"

static void write_credentials(struct typist *t)
{
    begin_line(t, "");
    type(t, "ops all *");
    end_line(t);
    for (unsigned i = one_to(t, 9); i > 0; i--) {
        begin_line(t, "");
        word(t, "team;?", one_to(t, 99));
        blank(t);
        word(t, FORM(t, "sha256:a?" ZEROS, "SHA256:A?" ZEROS), i);
        blank(t);
        if (one_to(t, 2) == 1)
            word(t,
                 FORM(t, "expires=203?-01-15", "Expires=203?-01-15T00:00:00Z",
                      "expires=203?-01-15T02:00:00+02:00", "expires=203?-01-14T20:30:00-0330",
                      "expires=203?-01-15T09:00:00+09"),
                 one_to(t, 9));
        end_line(t);
    }
}

static void write_placement(struct typist *t)
{
    unsigned n_clusters = one_to(t, 5);

    keyword_line(t, "version", "?", one_to(t, 99));
    end_line(t);
    keyword_line(t, "coordinator", "c?", one_to(t, n_clusters));
    for (unsigned i = 1; i <= n_clusters; i++) {
        end_line(t);
        keyword_line(t, "cluster", "c?", i);
        for (unsigned k = 0, n = one_to(t, 5); k < n; k++) {
            type(t, k == 0 ? " " : FORM(t, ",", ", ", " "));
            word(t, FORM(t, "n?:3362", "n?", "grpc://n?"), 10 * i + k);
        }
        type(t, one_to(t, 2) == 1 ? " https://n:3364" : "");
    }
    for (unsigned i = one_to(t, 9); i > 0; i--) {
        end_line(t);
        keyword_line(t, "prefix", i == 1 ? "*" : FORM(t, "p;?/", "p;?/*"), i);
        for (unsigned k = 1, n = one_to(t, n_clusters); k <= n; k++) {
            type(t, k == 1 ? " " : FORM(t, " ", ", ", ","));
            word(t, one_to(t, 2) == 1 ? "c?" : "c?*3", k);
        }
    }
}

static int read_placement(struct reading *r)
{
    struct fl_placement *table;

    if (cli_placement_file_read(r->file, false, NULL, &table, r->why) < 0)
        return FL_E_INVALID;
    fl_placement_write(table, &r->meaning);
    free(table);
    return FL_OK;
}

/* --- The property --- */

struct file_kind {
    void (*write)(struct typist *t);
    int (*read)(struct reading *r);
};

static int write_and_read(struct file_kind kind, uint64_t seed, struct typist *t, struct reading *r)
{
    int fd = memfd_create("typed", 0), code;

    fl_random_init(&t->content, seed);
    fl_random_init(&t->habits, ~seed);
    t->line = 1;
    t->line_end = FORM(t, "\n", "\n", "\r\n", "\r");
    type(t, FORM(t, "", "\ufeff"));
    if (FORM(t, NULL, "") != NULL) {
        type(t, "[fencelock]");
        end_line(t);
    }
    kind.write(t);
    r->file = fl_buf_str(&t->file);
    assert_int_equal(write(fd, r->file.data, r->file.len), r->file.len);
    snprintf(r->path, sizeof r->path, "/proc/self/fd/%d", fd);
    code = kind.read(r);
    close(fd);
    return code;
}

/* "line 7", or for a whole list "line 5, 7, 8". */
static bool names_line(const char *why, unsigned line)
{
    char *at = strstr(why, "line ");

    for (at = at != NULL ? at + strlen("line") : NULL; at != NULL;
         at = *at == ',' ? at + 1 : NULL) {
        if (strtoul(at, &at, 10) == line)
            return true;
    }
    return false;
}

static void check_seed(struct file_kind kind, unsigned seed)
{
    static const char *const slips[] = {"\u00a0", "\u201c", "\u200b"};
    enum { CLEAN, TYPED, SLIPPED, N };
    struct typist t[N] = {[CLEAN].is_clean = true, [SLIPPED].slip = slips[seed % 3]};
    struct reading r[N] = {0};
    int code;

    assert_int_equal(write_and_read(kind, seed, &t[CLEAN], &r[CLEAN]), FL_OK);
    assert_int_not_equal(r[CLEAN].meaning.len, 0);
    if (write_and_read(kind, seed, &t[TYPED], &r[TYPED]) < 0 ||
        !fl_str_equal(fl_buf_str(&r[CLEAN].meaning), fl_buf_str(&r[TYPED].meaning))) {
        fwrite(r[TYPED].file.data, 1, r[TYPED].file.len, stderr);
        fail_msg("seed %u: not read as the clean file. %s", seed, r[TYPED].why);
    }
    t[SLIPPED].slip_word = one_to(&t[TYPED], t[TYPED].n_words);
    code = write_and_read(kind, seed, &t[SLIPPED], &r[SLIPPED]);
    if (code == FL_OK || !names_line(r[SLIPPED].why, t[SLIPPED].slip_line))
        fail_msg("seed %u: expected line %u, got: %s", seed, t[SLIPPED].slip_line, r[SLIPPED].why);
    for (int i = 0; i < N; i++) {
        fl_buf_deinit(&t[i].file);
        fl_buf_deinit(&r[i].meaning);
    }
}

static void check_seeds(struct file_kind kind)
{
    uint64_t n = 300;

    fl_str_to_number(fl_str_from(getenv("SEEDS")), UINT32_MAX, &n);
    for (unsigned seed = 0; seed < n; seed++)
        check_seed(kind, seed);
}

TEST(fencelockd_conf_means_the_same_in_any_form)
{
    check_seeds((struct file_kind){write_daemon, read_daemon});
}

TEST(client_conf_means_the_same_in_any_form)
{
    check_seeds((struct file_kind){write_client, read_client});
}

TEST(a_rule_means_the_same_in_any_form)
{
    check_seeds((struct file_kind){write_rules, read_document});
}

TEST(a_secret_means_the_same_in_any_form)
{
    check_seeds((struct file_kind){write_credentials, read_document});
}

TEST(a_placement_file_means_the_same_in_any_form)
{
    check_seeds((struct file_kind){write_placement, read_placement});
}

TEST(a_lookalike_in_a_prefix_or_identity_is_named_unless_it_is_quoted)
{
    static const struct {
        int (*read)(struct reading *r);
        const char *pattern;
    } files[] = {
        {read_document, "serial 1\n\n\n? read a/\n"},
        {read_document, "serial 1\n\n\nops read a/, ?\n"},
        {read_document, "ops all *\n\n\n? sha256:a1" ZEROS "\n"},
        {read_placement, "version 1\ncoordinator eu\ncluster eu a:1\nprefix ? eu\nprefix * eu\n"},
    };

    for (size_t i = 0; i < FL_ARRAY_LEN(files); i++) {
        for (int is_quoted = 0; is_quoted < 2; is_quoted++) {
            struct typist t = {0};
            struct reading r = {0};

            for (const char *c = files[i].pattern; *c != '\0'; c++)
                type(&t, *c != '?' ? (char[]){*c, 0} : is_quoted ? "\"b\u200b/\"" : "b\u200b/");
            r.file = fl_buf_str(&t.file);
            assert_int_equal(files[i].read(&r), is_quoted ? FL_OK : FL_E_INVALID);
            assert_true(is_quoted || strstr(r.why, "line 4 has an invisible character") != NULL);
            fl_buf_deinit(&t.file);
            fl_buf_deinit(&r.meaning);
        }
    }
}

/* Lock names get into stored tables, where only " and # are special. */
TEST(a_stored_table_survives_show_and_apply)
{
    static const char stored[] =
        "version 1\ncoordinator eu\ncluster eu a:1\nprefix * eu\nprefix 'a' eu\nprefix a**b eu\n"
        "name ; eu\nname a, eu\nname a\u00a0b eu\nname \u201cq eu\n";
    struct fl_buf shown = FL_BUF_INIT;
    struct fl_placement *table;
    struct reading r = {0};

    assert_int_equal(fl_placement_parse(FL_STR(stored), &table, r.why), FL_OK);
    cli_placement_file_write(table, &shown);
    r.file = fl_buf_str(&shown);
    assert_int_equal(read_placement(&r), FL_OK);
    assert_true(fl_str_equal(fl_buf_str(&r.meaning), FL_STR(stored)));
    fl_buf_deinit(&r.meaning);
    fl_buf_deinit(&shown);
    free(table);
}

TEST(the_checksum_of_a_table_is_the_first_comment_that_has_one)
{
    static const struct {
        const char *file;
        uint64_t checksum;
    } cases[] = {
        {"version 1\n# checksum 17\n", 17},
        {"## note\r\n#checksum\t17\r\n# checksum 19\r\n", 17},
        {"# checksum follows\n# checksum 18446744073709551615", UINT64_MAX},
        {"# checksum 18446744073709551616", 0},
        {"# no checksum 17\nchecksum 17\n# checksum", 0},
        {"#", 0},
    };

    for (size_t i = 0; i < FL_ARRAY_LEN(cases); i++)
        assert_int_equal(cli_placement_file_checksum(fl_str_from(cases[i].file)),
                         cases[i].checksum);
}

/* A search that reads the rest of the file for each '#' needs an hour for this. */
TEST(the_checksum_is_found_after_millions_of_comment_signs)
{
    enum { N_SIGNS = 16 << 20 };
    struct fl_buf file = FL_BUF_INIT;

    memset(fl_buf_reserve(&file, N_SIGNS), '#', N_SIGNS);
    fl_buf_commit(&file, N_SIGNS);
    fl_buf_printf(&file, "\n# checksum 17\n");
    assert_int_equal(cli_placement_file_checksum(fl_buf_str(&file)), 17);
    fl_buf_deinit(&file);
}
