#include "gateway/access.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "access/document.h"
#include "access/rules_file.h"
#include "base/alloc.h"
#include "base/clock.h"
#include "base/error.h"
#include "gateway/internal.h"
#include "protocol/wire.h"

/* What a cluster without rules allows. The leader refuses to import any other cluster. */
#define OPEN_RULES "* all *\nanonymous all *\n"

struct fl_access_edit {
    struct fl_document document;
    bool is_dry_run;
    char address[FL_CALLER_ADDRESS_MAX + 1]; /* of the author */
};

static char *text_of(struct fl_arena *arena, uint64_t serial, const struct fl_rules *rules,
                     const struct fl_access *access)
{
    struct fl_buf text = FL_BUF_INIT;
    char *copy;

    fl_document_put(&text, serial, rules, access);
    copy = fl_arena_text(arena, fl_buf_str(&text));
    fl_buf_deinit(&text);
    return copy;
}

/* --- GetAccess --- */

ProtobufCMessage *fl_access_response(const struct fl_gateway *gateway, struct fl_arena *arena)
{
    const struct fl_placement *table = gateway->placement;
    FL_WIRE_NEW(arena, response, GetAccessResponse, GET_ACCESS_RESPONSE);

    if (gateway->document.access != NULL)
        response->serial = fl_rules_serial(gateway->rules);
    if (gateway->rules != NULL)
        response->document = text_of(arena, fl_rules_serial(gateway->rules), gateway->rules,
                                     gateway->document.access);
    for (unsigned i = 0; table != NULL && i < table->n_clusters; i++) {
        FL_WIRE_NEW(arena, other, GetAccessResponse__Cluster, GET_ACCESS_RESPONSE__CLUSTER);

        if ((int)i == fl_placement_find(table, gateway->instance))
            continue;
        other->name = fl_arena_text(arena, table->clusters[i].name);
        other->endpoints = fl_arena_text(arena, table->clusters[i].endpoints);
        response->other_clusters =
            fl_arena_grow(arena, response->other_clusters, response->n_other_clusters);
        response->other_clusters[response->n_other_clusters++] = other;
    }
    return &response->base;
}

/* --- SetAccess --- */

static bool has_secret(const struct fl_document *document, const struct fl_caller *caller)
{
    const struct fl_team *team = fl_access_team(document->access, caller->identity);
    struct fl_str digest = {(const char *)caller->digest, FL_DIGEST_BYTES};

    for (size_t i = 0; team != NULL && i < team->n_secrets; i++)
        if (fl_str_equal(team->secrets[i].digest, digest))
            return team->secrets[i].value == 0 || team->secrets[i].value > fl_wall_ms() / 1000;
    return false;
}

/* The author must still be able to undo the change, by the proof that it has just used. */
static const char *lock_out_fault(const struct fl_document *document,
                                  const struct fl_caller *caller)
{
    if (fl_is_operator(caller->identity))
        return NULL;
    if (!fl_rules_allow_all(document->rules, caller->identity))
        return "would lock you out, because it does not give your identity the rule \"all *\". Let "
               "another administrator make this change, or make it on a node with --config";
    if (caller->has_sent_secret && !has_secret(document, caller))
        return "would lock you out, because the secret that you use would not be valid. Make this "
               "change with another secret";
    return NULL;
}

/* A rule for many identities and prefixes has many lines in the canonical text, which must remain
 * a valid document. */
static const char *size_fault(const struct fl_document *document)
{
    struct fl_buf text = FL_BUF_INIT;
    bool is_too_large;

    fl_document_put(&text, document->serial, document->rules, document->access);
    is_too_large = text.len > FL_ACCESS_BYTES_MAX;
    fl_buf_deinit(&text);
    return is_too_large ? "is larger than the limit of 4 MiB, with one line for each rule" : NULL;
}

static bool is_known_team(const struct fl_gateway *gateway, const struct fl_document *document,
                          struct fl_str who)
{
    const struct fl_access *present = gateway->document.access;

    return fl_rules_name(document->rules, who) ||
           fl_access_team(document->access, who)->n_secrets != 0 ||
           (present != NULL && fl_access_team(present, who) != NULL);
}

/* A limit for a misspelt name would limit nobody. A name that the present document has stays valid,
 * so that an old mistake does not block other changes. */
static const char *limit_fault(const struct fl_gateway *gateway, const struct fl_document *document,
                               char why[FL_TEXT_WHY_BYTES])
{
    for (size_t i = 0; i < fl_access_count(document->access); i++) {
        struct fl_str who = fl_access_at(document->access, i)->who;

        if (who.len == 0 || is_known_team(gateway, document, who))
            continue;
        snprintf(why, FL_TEXT_WHY_BYTES,
                 "has a limit for the unknown team \"%.*s\": correct the name, or give that team a "
                 "rule or a secret",
                 FL_STR_ARGS(who));
        return why;
    }
    return NULL;
}

/* Returns NULL, or what is wrong with the document. */
static const char *choose_serials(const struct fl_gateway *gateway, struct fl_document *document,
                                  uint64_t replaces, struct fl_request *request)
{
    if (replaces == 0 && gateway->document.access == NULL)
        replaces = fl_rules_serial(gateway->rules);
    else if (replaces == 0 && document->serial == 0)
        return "has no serial: add the line \"serial N\", with the next number";
    else if (replaces == 0)
        replaces = document->serial - 1;
    if (replaces >= FL_RULES_SERIAL_MAX)
        return "would have a serial with more than 18 digits";
    if (document->serial <= replaces)
        document->serial = replaces + 1;
    request->access.serial = document->serial;
    request->access.replaces = replaces;
    return NULL;
}

static bool may_edit(const struct fl_gateway *gateway, const struct fl_request *request,
                     struct fl_outcome *outcome)
{
    if (!fl_gateway__check_leader_heard(gateway, outcome))
        return false;
    /* The leader checks this too, but a stranger must not make us read a large document. */
    if (!fl_call_is_allowed(gateway->rules, request)) {
        fl_outcome_set_denied(outcome, request->identity, FL_RIGHTS_ALL, FL_STR(""));
        if (request->identity.len != 0)
            fl_outcome_set_text(outcome, outcome->reason, FL_ACCESS_NEEDS_ALL);
        return false;
    }
    if (request->access.start != FL_ACCESS_CHANGE && gateway->rules != NULL) {
        fl_outcome_set_fault(outcome, "start",
                             gateway->document.access != NULL ? FL_ACCESS_EXISTS
                                                              : FL_ACCESS_HAS_FILES);
        return false;
    }
    return true;
}

static void note_address(struct fl_access_edit *edit, const struct fl_caller *caller)
{
    char host[256] = "";

    if (fl_is_operator(caller->identity)) /* it has come through a loopback port */
        (void)gethostname(host, sizeof host - 1);
    fl_str_escape(fl_str_from(host[0] != '\0' ? host : caller->peer), edit->address,
                  sizeof edit->address);
}

struct fl_access_edit *fl_access_edit_new(const struct fl_gateway *gateway,
                                          const struct fl_caller *caller,
                                          const Fencelock__V1__SetAccessRequest *message,
                                          struct fl_request *request, struct fl_outcome *outcome)
{
    struct fl_str text =
        fl_str_from(request->access.start == FL_ACCESS_IMPORT ? OPEN_RULES : message->document);
    char why[FL_TEXT_WHY_BYTES];
    struct fl_access_edit *edit;
    const char *fault = why;

    if (!may_edit(gateway, request, outcome))
        return NULL;
    edit = fl_xcalloc(1, sizeof *edit);
    if (fl_document_parse(text, NULL, &edit->document, why) == FL_OK)
        fault = choose_serials(gateway, &edit->document, message->replaces, request);
    if (fault == NULL)
        fault = size_fault(&edit->document);
    /* The author of an outdated document must hear that first, and the leader tells it. */
    if (fault == NULL && request->access.replaces >= fl_rules_serial(gateway->rules))
        fault = lock_out_fault(&edit->document, caller);
    if (fault == NULL && request->access.replaces >= fl_rules_serial(gateway->rules))
        fault = limit_fault(gateway, &edit->document, why);
    if (fault != NULL) {
        fl_outcome_set_fault(outcome, "document", fault);
        fl_access_edit_free(edit);
        return NULL;
    }
    note_address(edit, caller);
    edit->is_dry_run = request->access.is_dry_run;
    request->access.rules = fl_rules_bytes(edit->document.rules);
    request->access.items = fl_access_bytes(edit->document.access);
    request->access.address = fl_str_from(edit->address);
    return edit;
}

ProtobufCMessage *fl_access_edit_response(const struct fl_access_edit *edit, struct fl_arena *arena,
                                          const struct fl_reply *reply)
{
    const struct fl_document *document = &edit->document;
    FL_WIRE_NEW(arena, response, SetAccessResponse, SET_ACCESS_RESPONSE);
    struct fl_access *access;

    response->serial = document->serial;
    if (edit->is_dry_run && fl_access_new(document->rules, reply->result.body, &access) == FL_OK) {
        response->document = text_of(arena, document->serial, document->rules, access);
        fl_access_free(access);
    }
    return &response->base;
}

void fl_access_edit_free(struct fl_access_edit *edit)
{
    if (edit == NULL)
        return;
    fl_document_deinit(&edit->document);
    free(edit);
}
