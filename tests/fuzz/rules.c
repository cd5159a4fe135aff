/* Rules as the log has them: one content, one encoding. */
#include "fuzz.h"

#include "base/error.h"
#include "core/rules.h"

static bool visit(void *ctx, struct fl_str prefix)
{
    (void)ctx, (void)prefix;
    return true;
}

static void use(struct fl_rules *rules)
{
    struct fl_str bytes = fl_rules_bytes(rules), who = FL_STR("payments"), name = FL_STR("a/1");
    struct fl_rules *again;

    FL_REQUIRE(fl_rules_new(fl_rules_serial(rules), bytes, &again) == FL_OK);
    fuzz_same(fl_rules_bytes(again).data, fl_rules_bytes(again).len, bytes.data, bytes.len);
    FL_REQUIRE(fl_rules_compare(rules, again) == 0);
    FL_REQUIRE(!fl_rules_allow(rules, who, FL_RIGHT_ACQUIRE, name) ||
               fl_rules_know(rules, who, FL_RIGHT_ACQUIRE));
    fl_rules_each_prefix(rules, who, FL_RIGHT_READ, FL_STR("a"), visit, NULL);
    fl_rules_free(again);
    fl_rules_free(rules);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct fl_str text = {(const char *)data, size};
    struct fl_rules *rules;

    if (fl_rules_new(1, text, &rules) == FL_OK)
        use(rules);
    return 0;
}

void fuzz_seeds(void)
{
    fuzz_seed("\x1f\x01\x03ops\x00\x03\x00\x08payments\x07payout/", 26);
}
