#include "cli/causes.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define SESSION_ID_LEN 34

/* ---- Fields and options ---- */

/* What the user typed for each field of the API. */
static const struct {
    const char *field, *subject;
} subjects[] = {
    {"name", "the lock name"},
    {"names", "the set of locks (NAME and --also)"},
    {"mode", "the mode (--shared or --limit)"},
    {"client", "--client-name"},
    {"wait_ms", "--wait"},
    {"min_hold_ms", "--at-least"},
    {"lease_ms", "--lease"},
    {"ttl_ms", "--ttl"},
    {"lease_id", "--lease-id"},
    {"newest_only", "--newest-only"},
    {"take", "--take"},
    {"limit", "--limit"},
    {"value", "--value"},
    {"by", "--by"},
    {"reason", "--reason"},
    {"search", "--search"},
    {"session_id", "the session ID"},
    {"node_id", "the node"},
};

void cli_name_field(struct fl_error_info *error, const char *field, const char *subject)
{
    const struct fl_error_info original = *error;
    size_t len = strlen(field);

    if (strcmp(error->field, field) == 0 && strncmp(error->message, field, len) == 0 &&
        error->message[len] == ' ')
        snprintf(error->message, sizeof error->message, "%.60s%.320s", subject,
                 original.message + len);
}

void cli_name_options(struct fl_error_info *error)
{
    for (size_t i = 0; i < FL_ARRAY_LEN(subjects); i++)
        cli_name_field(error, subjects[i].field, subjects[i].subject);
    if (strcmp(error->reason, "REQUEST_REUSED") == 0)
        snprintf(error->message, sizeof error->message,
                 "this lease was first requested with other options");
}

/* ---- Sessions and tokens that were not found ---- */

void cli_explain_unknown_session(const char *session_id, struct fl_error_info *error)
{
    snprintf(error->message, sizeof error->message,
             "this cluster has no session with this ID%s: see fencelock sessions",
             strlen(session_id) != SESSION_ID_LEN
                 ? " (a complete ID is s_ and 32 hexadecimal digits)"
                 : "");
}

static bool is_fast_token(struct fl_client *client, const char *name, uint64_t token)
{
    struct fl_description *lock;
    bool is_fast;

    if (fl_describe_fast(client, name, &lock, NULL) < 0)
        return false;
    is_fast = lock->n_holders != 0 && lock->holders[0].fast_token.value == token;
    fl_description_free(lock);
    return is_fast;
}

static const char *state_of_strict_lock(struct fl_client *client, const char *name)
{
    struct fl_description *lock;
    bool is_in_use;

    if (fl_describe(client, name, false, 0, &lock, NULL) < 0)
        return "Check the name and the token with fencelock describe";
    is_in_use = lock->is_held || fl_description_blocker(lock, 0) != NULL;
    fl_description_free(lock);
    return is_in_use ? "The lock is in use with another token, which fencelock describe shows"
                     : "Nobody holds a strict lock of this name: check the name with fencelock ls";
}

void cli_explain_unknown_token(struct fl_client *client, const char *name, uint64_t token,
                               struct fl_error_info *error)
{
    if (is_fast_token(client, name, token))
        snprintf(error->message, sizeof error->message,
                 "nothing was released: %.180s is a fast lock, and only strict locks can be "
                 "force-released. Stop its holder, which fencelock describe --tier fast shows",
                 name);
    else
        snprintf(error->message, sizeof error->message,
                 "nothing was released: %.180s has no holder with token %" PRIu64 ". %s", name,
                 token, state_of_strict_lock(client, name));
}
