/* Changes the access document, and sends it to the gateways. The gateway has read the text, and has
 * checked that the author keeps its rights. Whatever else can be refused is refused here, before
 * the log, because even a command without an effect would begin format level 7. */
#include <stdio.h>

#include "base/alloc.h"
#include "base/error.h"
#include "node/internal.h"

/* --- Gateways --- */

bool fl_node__is_outdated(const struct fl_node *node, const struct link *link)
{
    return link->level != 0 && link->level < FL_ACCESS_LEVEL &&
           fl_machine_access(node->machine) != NULL;
}

void fl_node__push_access(struct fl_node *node, struct link *link, bool is_change)
{
    const struct fl_access *access = fl_machine_access(node->machine);
    const struct fl_access_change *change = fl_machine_access_change(node->machine);
    const struct fl_rules *rules = fl_machine_rules(node->machine);
    struct fl_push push = {.type = FL_PUSH_ACCESS};

    if (fl_node__is_outdated(node, link))
        fl_node__push_leader(node, link);
    if (access == NULL || link->level < FL_ACCESS_LEVEL)
        return;
    push.access.serial = fl_rules_serial(rules);
    push.access.rules = fl_rules_bytes(rules);
    push.access.items = fl_access_bytes(access);
    if (is_change && change->index != 0) {
        push.access.replaced = change->replaced;
        push.access.author = fl_str_from(change->author);
        push.access.address = fl_str_from(change->address);
    }
    fl_node__send_push(node, link, &push);
}

/* The gateway has the document by now, because its push precedes this answer. */
FL_SERVE(get_access)
{
    fl_node__respond(node, link, request, FL_STR(""));
}

/* --- The first document --- */

static bool has_old_gateway(const struct fl_node *node)
{
    size_t cursor = 0;
    const struct link *link;

    while ((link = fl_map_next(&node->links, &cursor)) != NULL)
        if (link->level != 0 && link->level < FL_ACCESS_LEVEL)
            return true;
    return false;
}

static bool has_clients(const struct fl_node *node)
{
    struct fl_machine_stats stats;

    fl_machine_stats(node->machine, &stats);
    return stats.sessions != 0 || stats.holds != 0;
}

/* True: refused, because the cluster cannot begin to use a document in this way. */
static bool refuses_start(struct fl_node *node, struct link *link, const struct fl_request *request)
{
    bool has_files = fl_machine_rules(node->machine) != NULL || fl_node__has_access_settings(node);
    const char *field = "start", *why = NULL;

    if (request->access.start != FL_ACCESS_CHANGE && has_files) {
        why = FL_ACCESS_HAS_FILES;
    } else if (request->access.start == FL_ACCESS_NEW && has_clients(node)) {
        why = "is only for a new cluster, and this one has clients: run `fencelock access import`";
    } else if (node->supported_level < FL_ACCESS_LEVEL) {
        field = "level";
        why = "7 is needed for an access document: upgrade all nodes, and start those that are "
              "down";
    } else if (has_old_gateway(node)) {
        field = "level";
        why = "7 is needed for an access document: upgrade or stop all gateways of older releases";
    }
    if (why != NULL)
        fl_node__refuse_invalid(node, link, request, field, why);
    return why != NULL;
}

/* --- Any document --- */

static bool is_in_force(const struct fl_node *node, const struct fl_command *command)
{
    const struct fl_access *access = fl_machine_access(node->machine);
    const struct fl_rules *rules = fl_machine_rules(node->machine);

    return access != NULL && command->serial == fl_rules_serial(rules) &&
           fl_str_equal(command->rules, fl_rules_bytes(rules)) &&
           fl_str_equal(command->items, fl_access_bytes(access));
}

static void change_access(struct fl_node *node, struct link *link, const struct fl_request *request,
                          const struct fl_command *command)
{
    struct fl_reply reply = {
        .tag = request->tag, .request_type = request->type, .index = node->applied_index};
    bool is_first = fl_machine_access(node->machine) == NULL;

    if (request->access.is_dry_run)
        reply.result.body = command->items;
    if (is_in_force(node, command)) {
        fl_node__send_reply(node, link, &reply);
    } else if (!is_first && request->access.start != FL_ACCESS_CHANGE) {
        fl_node__refuse_invalid(node, link, request, "start", FL_ACCESS_EXISTS);
    } else if (is_first && refuses_start(node, link, request)) {
        return;
    } else if (request->access.replaces != fl_rules_serial(fl_machine_rules(node->machine))) {
        reply.answer = FL_ANS_OLD_RULES;
        fl_node__send_reply(node, link, &reply);
    } else if (request->access.is_dry_run) {
        fl_node__send_reply(node, link, &reply);
    } else {
        fl_node__submit_command(node, link, request, command);
    }
}

FL_SERVE(set_access)
{
    struct fl_command command = {
        .type = FL_CMD_SET_ACCESS,
        .serial = request->access.serial,
        .replaces = request->access.replaces,
        .rules = request->access.rules,
        .actor = fl_is_operator(request->identity) ? FL_STR("the peer port") : request->identity,
        .reason = request->access.address};
    struct fl_access *access;

    if (fl_access_new(NULL, request->access.items, &access) < 0) {
        fl_node__refuse_invalid(node, link, request, "document", "has an invalid secret or limit");
        return;
    }
    command.items = fl_access_bytes(access);
    change_access(node, link, request, &command);
    fl_access_free(access);
}

/* A gateway of 0.13.0 offers its rules file at each start. It must hear whether those rules are in
 * force, but it can no longer change them. */
FL_SERVE(set_rules)
{
    const struct fl_rules *rules = fl_machine_rules(node->machine);
    bool are_equal = rules != NULL && request->rules.serial == fl_rules_serial(rules) &&
                     fl_str_equal(request->rules.bytes, fl_rules_bytes(rules));

    fl_node__send_reply(node, link,
                        &(struct fl_reply){.tag = request->tag,
                                           .request_type = request->type,
                                           .index = node->applied_index,
                                           .answer = are_equal ? FL_ANS_OK : FL_ANS_OLD_RULES});
}
