#include "rights.h"

#include "base/assert.h"
#include "base/error.h"
#include "wish.h"

#define CHOICES (1U << RIGHTS_GUEST_NAMES)

const struct fl_document *rights_add(struct rights *rights, unsigned names)
{
    struct fl_document *document = &rights->versions[rights->n++];
    struct fl_buf text = FL_BUF_INIT;
    char why[FL_TEXT_WHY_BYTES];

    FL_REQUIRE(rights->n <= RIGHTS_VERSIONS_MAX);
    fl_buf_printf(&text, "serial %u\n" RIGHTS_TEAM " all *\n", rights->n);
    for (unsigned name = 0; name < RIGHTS_GUEST_NAMES; name++)
        if ((names >> name & 1) != 0)
            fl_buf_printf(&text, RIGHTS_GUEST " acquire %s\n", wish_name(name));
    for (enum fl_team_limit limit = 0; limit < FL_TEAM_LIMITS; limit++)
        if (rights->limits[limit] != 0)
            fl_buf_printf(&text, "* limit %s=%u\n", fl_team_limit_names[limit],
                          rights->limits[limit]);
    FL_REQUIRE(fl_document_parse(fl_buf_str(&text), NULL, document, why) == FL_OK);
    fl_buf_deinit(&text);
    return document;
}

void rights_give(struct rights *rights, struct gateway_host *host, unsigned names)
{
    /* The other half is kept for versions that change the limits. */
    if (rights->n >= RIGHTS_VERSIONS_MAX / 2 || rights->has_administrator)
        return;
    timeline_tell(host->process.time, "%s gets a document that gives the guest the names %x",
                  host->process.name, names);
    gateway_host_apply(host, rights_add(rights, names));
}

void rights_change(struct rights *rights, struct gateway_host *host)
{
    rights_give(rights, host, (unsigned)timeline_between(host->process.time, 0, CHOICES - 1));
}

void rights_deinit(struct rights *rights)
{
    while (rights->n > 0)
        fl_document_deinit(&rights->versions[--rights->n]);
}

bool rights_is_stranger(const struct fl_machine *machine, const struct fl_request *request)
{
    struct fl_str owner = fl_machine_session_owner(machine, request->session);

    return owner.len != 0 && !fl_str_equal(owner, request->identity);
}

bool rights_allow(const struct fl_machine *machine, const struct fl_effect *grant)
{
    const struct fl_rules *rules = fl_machine_rules(machine);
    struct fl_str caller = fl_machine_session_caller(machine, grant->session);

    for (size_t i = 0; i < fl_rules_count(rules); i++)
        if (fl_str_equal(fl_rules_at(rules, i)->who, caller) &&
            fl_str_has_prefix(grant->name, fl_rules_at(rules, i)->prefix))
            return true;
    return false;
}

struct fl_str rights_keep(struct fl_str bytes)
{
    static struct fl_rules *kept[2 * CHOICES]; /* with and without the reader of documents.c */

    for (unsigned i = 0; i < 2 * CHOICES; i++) {
        if (kept[i] == NULL)
            FL_REQUIRE(fl_rules_new(1, bytes, &kept[i]) == FL_OK);
        if (fl_str_equal(fl_rules_bytes(kept[i]), bytes))
            return fl_rules_bytes(kept[i]);
    }
    FL_UNREACHABLE();
}
