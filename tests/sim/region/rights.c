#include "rights.h"

#include "base/assert.h"
#include "base/error.h"
#include "fake_system.h"
#include "wish.h"

#define CHOICES (1U << RIGHTS_GUEST_NAMES)

static struct fl_rules *rules_new(uint64_t serial, unsigned names)
{
    struct fl_buf bytes = FL_BUF_INIT;
    struct fl_rules *rules;

    fl_access_rule_put(&bytes,
                       &(struct fl_access_rule){FL_STR(RIGHTS_TEAM), FL_STR(""), FL_RIGHTS_ALL});
    for (unsigned name = 0; name < RIGHTS_GUEST_NAMES; name++)
        if ((names >> name & 1) != 0)
            fl_access_rule_put(&bytes, &(struct fl_access_rule){FL_STR(RIGHTS_GUEST),
                                                                fl_str_from(wish_name(name)),
                                                                FL_RIGHT_ACQUIRE});
    FL_REQUIRE(fl_rules_new(serial, fl_buf_str(&bytes), &rules) == FL_OK);
    fl_buf_deinit(&bytes);
    return rules;
}

const struct fl_rules *rights_add(struct rights *rights, unsigned names)
{
    rights->versions[rights->n] = rules_new(rights->n + 1, names);
    return rights->versions[rights->n++];
}

void rights_give(struct rights *rights, struct gateway_host *host, unsigned names)
{
    if (rights->n == RIGHTS_VERSIONS_MAX || host->gateway == NULL ||
        process_is_paused(&host->process))
        return;
    timeline_tell(host->process.time, "%s reads rules that give the guest the names %x",
                  host->process.name, names);
    fake_system_enter(&host->process);
    fl_gateway_offer_rules(host->gateway, rights_add(rights, names));
}

void rights_change(struct rights *rights, struct gateway_host *host)
{
    rights_give(rights, host, (unsigned)timeline_between(host->process.time, 0, CHOICES - 1));
}

void rights_deinit(struct rights *rights)
{
    while (rights->n > 0)
        fl_rules_free(rights->versions[--rights->n]);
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
    static struct fl_rules *kept[2 * CHOICES]; /* of files, and of documents */

    for (unsigned i = 0; i < 2 * CHOICES; i++) {
        if (kept[i] == NULL)
            FL_REQUIRE(fl_rules_new(1, bytes, &kept[i]) == FL_OK);
        if (fl_str_equal(fl_rules_bytes(kept[i]), bytes))
            return fl_rules_bytes(kept[i]);
    }
    FL_UNREACHABLE();
}
