/* The rules and secrets in an access document: what their lines mean, and how a fault is told. */
#include "../test.h"

#include <stdio.h>
#include <string.h>

#include "access/credentials.h"
#include "access/document.h"
#include "base/error.h"

/* Of "my-secret", as sha256sum gives it. */
#define HASH "sha256:186ef76e9d6a723ecb570d4d9c287487d001e5d35f7ed4a313350a407950318e"

static const uint64_t key[2] = {3, 4};

/* --- Rules --- */

static int parse_rules(struct fl_str text, struct fl_warnings *warnings,
                       struct fl_rules **ret_rules, char *why)
{
    struct fl_document document;
    int r = fl_document_parse(text, warnings, &document, why);

    if (r == FL_OK) {
        fl_access_free(document.access);
        *ret_rules = document.rules;
    }
    return r;
}

static bool may(const struct fl_rules *rules, const char *who, enum fl_right right,
                const char *name)
{
    return fl_rules_allow(rules, fl_str_from(who), right, fl_str_from(name));
}

TEST(rules_are_lines_of_identity_rights_and_names)
{
    static const char text[] = "# who may what\n"
                               "serial 2026121701\n"
                               "\n"
                               "payments\tacquire,read  payout/ # the settlement\r\n"
                               "team-*     watch         public/*\n"
                               "anonymous  read          status/\n"
                               "\"*\"      read          \"with \\\"quotes\\\" and spaces/\"\n"
                               "ops        all           *\n"
                               "lead       all           lead/";
    char why[256] = "";
    struct fl_rules *rules;

    if (parse_rules(fl_str_from(text), NULL, &rules, why) < 0)
        fail_msg("%s", why);
    assert_true(fl_rules_serial(rules) == 2026121701);
    assert_true(may(rules, "payments", FL_RIGHT_ACQUIRE, "payout/1"));
    assert_false(may(rules, "payments", FL_RIGHT_WATCH, "payout/1"));
    assert_true(may(rules, "team-a", FL_RIGHT_WATCH, "public/1"));
    assert_true(may(rules, "", FL_RIGHT_READ, "status/1"));
    assert_true(may(rules, "*", FL_RIGHT_READ, "with \"quotes\" and spaces/1"));
    assert_false(may(rules, "anybody", FL_RIGHT_READ, "with \"quotes\" and spaces/1"));
    assert_true(may(rules, "ops", FL_RIGHT_ADMIN, ""));
    assert_true(may(rules, "lead", FL_RIGHT_FORCE, "lead/1"));
    assert_false(may(rules, "lead", FL_RIGHT_ADMIN, ""));
    fl_rules_free(rules);
}

TEST(a_doubtful_rule_allows_no_more_than_its_text_and_gets_a_warning)
{
    static const char text[] = "serial 1\nDoe,Jo read a/\nb read x,y/\nc read \"z/*\"\nAnonymous "
                               "read *\nd read ;semi/\ne read watch\n";
    struct fl_warnings warnings = {.path = "rules"};
    struct fl_rules *rules;
    char why[256];

    assert_int_equal(parse_rules(FL_STR(text), &warnings, &rules, why), 0);
    assert_int_equal(fl_rules_count(rules), 6);
    assert_true(may(rules, "Doe,Jo", FL_RIGHT_READ, "a/1"));
    assert_false(may(rules, "b", FL_RIGHT_READ, "x"));
    assert_false(may(rules, "c", FL_RIGHT_READ, "z/1"));
    assert_false(may(rules, "", FL_RIGHT_READ, "x"));
    assert_true(may(rules, "d", FL_RIGHT_READ, ";semi/1"));
    assert_true(may(rules, "e", FL_RIGHT_READ, "watchdog"));
    assert_int_equal(warnings.n, 4);
    assert_non_null(strstr(warnings.lines[3], "rules: line 5 "));
    fl_warnings_deinit(&warnings);
    fl_rules_free(rules);
}

TEST(a_rule_that_may_mean_something_else_gets_a_warning)
{
    static const char *const doubtful[] = {"a acquire x/, !x/admin/", "a read all",
                                           "everyone read x/", "!intern read x/",
                                           "a read users/${user}/"};
    static const char plain[] = "serial 1\na read \"all\", \"!x/\"\nb all *\n";
    struct fl_warnings warnings = {.path = "rules"};
    struct fl_rules *rules;
    char text[80], why[256];

    assert_int_equal(parse_rules(FL_STR(plain), &warnings, &rules, why), 0);
    assert_int_equal(warnings.n, 0);
    fl_rules_free(rules);
    for (size_t i = 0; i < sizeof doubtful / sizeof *doubtful; i++) {
        snprintf(text, sizeof text, "serial 1\n%s\n", doubtful[i]);
        assert_int_equal(parse_rules(fl_str_from(text), &warnings, &rules, why), 0);
        if (warnings.n != 1)
            fail_msg("%zu warnings for %s", warnings.n, doubtful[i]);
        fl_warnings_deinit(&warnings);
        fl_rules_free(rules);
    }
}

#define TEN_WORDS "x x x x x x x x x x "

TEST(a_fault_in_the_rules_names_its_line)
{
    static const struct {
        const char *text, *why;
    } cases[] = {
        {"serial 0\na read x/", "line 1 must be the serial number"},
        {"serial 1a\na read x/", "line 1 must be the serial number"},
        {"serial 1", "has no rule, so"},
        {"serial 1\na read", "line 2 must be WHO RIGHTS NAMES"},
        {"serial 1\n\na read my things/", "line 3 must be WHO RIGHTS NAMES"},
        {"serial 1\na read x/ *", "line 2 must be WHO RIGHTS NAMES"},
        {"serial 1\na read x/**", "line 2 has **"},
        {"serial 1\nserial 2", "line 2 repeats the serial"},
        {"serial 1\na write x/", "line 2 has an unknown right"},
        {"serial 1\na read,,watch x/", "line 2 has an unknown right"},
        {"serial 1\na admin x/", "line 2 limits the right \"admin\" to a prefix"},
        {"serial 1\na read \"x/", "line 2 has a quote that is not closed"},
        {"serial 1\na read x\"y\"", "line 2 has a quote inside a word"},
        {"serial 1\n\"\" read x/", "line 2 has an empty identity"},
        {"serial 1\na read \xff", "line 2 is not UTF-8 text"},
        {"serial 1\n" TEN_WORDS TEN_WORDS TEN_WORDS TEN_WORDS TEN_WORDS TEN_WORDS TEN_WORDS "x",
         "line 2 has an unknown right"},
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct fl_rules *rules;
        char why[256] = "";

        assert_int_equal(parse_rules(fl_str_from(cases[i].text), NULL, &rules, why), FL_E_INVALID);
        if (strncmp(why, cases[i].why, strlen(cases[i].why)) != 0)
            fail_msg("\"%s\" does not begin with \"%s\"", why, cases[i].why);
    }
}

/* --- Credentials --- */

TEST(a_credential_is_found_by_its_hash)
{
    static const char text[] = "ops all *\n# of whom\npayments " HASH " expires=2027-01-31\n"
                               "billing sha256:"
                               "00000000000000000000000000000000000000000000000000000000000000ff\n";
    const struct fl_credential *found;
    struct fl_document document;
    struct fl_credentials *credentials;
    uint8_t digest[FL_DIGEST_BYTES];
    char why[256] = "";

    if (fl_document_parse(fl_str_from(text), NULL, &document, why) < 0)
        fail_msg("%s", why);
    credentials = fl_credentials_from_access(document.access, key);
    fl_credential_digest(FL_STR("my-secret"), digest);
    found = fl_credentials_find(credentials, digest);
    assert_non_null(found);
    assert_true(fl_str_equal(found->identity, FL_STR("payments")));
    assert_true(found->expires_ms == UINT64_C(1801353600000));
    fl_credential_digest(FL_STR("my-secreT"), digest);
    assert_null(fl_credentials_find(credentials, digest));
    fl_credentials_free(credentials);
    fl_document_deinit(&document);
}

TEST(a_fault_in_the_credentials_names_its_line)
{
    static const struct {
        const char *text, *why;
    } cases[] = {
        {"payments", "line 1 must be WHO RIGHTS NAMES"},
        {"payments my-secret", "line 1 has an unknown right"},
        {"payments " HASH "0", "line 1 has an invalid hash"},
        {"payments " HASH " tomorrow", "line 1 has an invalid date"},
        {"payments " HASH " expires=2027-02-31x", "line 1 has an invalid date"},
        {"payments " HASH " expires=2027-02-29", "line 1 has an invalid date: that month"},
        {"//payments " HASH, "line 1 begins with //"},
        {"\"a\tb\" " HASH, "line 1 has an invalid identity"},
        {"a " HASH "\nb " HASH, "line 2 has the same hash"},
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct fl_document document;
        char why[256] = "";

        assert_int_equal(fl_document_parse(fl_str_from(cases[i].text), NULL, &document, why),
                         FL_E_INVALID);
        if (strncmp(why, cases[i].why, strlen(cases[i].why)) != 0)
            fail_msg("\"%s\" does not begin with \"%s\"", why, cases[i].why);
        assert_null(strstr(why, "my-secret")); /* A5 */
    }
}
