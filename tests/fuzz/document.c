/* The access document: whatever is accepted has a canonical text, which reads back as the same. */
#include "fuzz.h"

#include "access/document.h"
#include "base/error.h"

static void assert_same(struct fl_str a, struct fl_str b)
{
    fuzz_same(a.data, a.len, b.data, b.len);
}

static void refuse_change(void *ctx, bool is_added, struct fl_str line)
{
    (void)is_added, (void)line;
    FL_REQUIRE(ctx != NULL);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct fl_document first, again;
    struct fl_buf text = FL_BUF_INIT;
    char why[FL_TEXT_WHY_BYTES] = "";

    if (fl_document_parse((struct fl_str){(const char *)data, size}, NULL, &first, why) < 0) {
        FL_REQUIRE(why[0] != '\0' && memchr(why, '\0', sizeof why) != NULL);
        return 0;
    }
    fl_document_put(&text, 1, first.rules, first.access);
    FL_REQUIRE(fl_document_parse(fl_buf_str(&text), NULL, &again, why) == FL_OK);
    assert_same(fl_rules_bytes(first.rules), fl_rules_bytes(again.rules));
    assert_same(fl_access_bytes(first.access), fl_access_bytes(again.access));
    fl_document_each_change(fl_buf_str(&text), fl_buf_str(&text), refuse_change, NULL);
    fl_document_each_change(FL_STR(""), fl_buf_str(&text), refuse_change, &first);
    fl_document_deinit(&again);
    fl_document_deinit(&first);
    fl_buf_deinit(&text);
    return 0;
}

void fuzz_seeds(void)
{
    fuzz_seed_text(
        "serial 7\npayments acquire,read a/, b/\nteam-* read \"shared things/\"\n"
        "payments sha256:9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08"
        " expires=2027-04-05\n* limit holds=5 queries=0 # all\n\"limit\" limit waits=1\n"
        "anonymous read *\n");
}
