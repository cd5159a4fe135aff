#include "recovery/restore_access.h"

#include <stdio.h>
#include <string.h>

#include "access/document.h"
#include "base/error.h"
#include "base/file.h"

#define WHY_BYTES 512

static void replace_document(struct fl_restore_source *source, uint64_t serial, struct fl_str rules,
                             struct fl_str items)
{
    uint64_t replaces = fl_rules_serial(fl_machine_rules(source->machine));

    fl_restore_amend(source, FL_ACCESS_LEVEL,
                     &(struct fl_command){.type = FL_CMD_SET_ACCESS,
                                          .serial = serial > replaces ? serial : replaces + 1,
                                          .replaces = replaces,
                                          .rules = rules,
                                          .items = items,
                                          .actor = FL_STR("restore"),
                                          .reason = FL_STR("restore")});
}

static void remove_secrets(struct fl_restore_source *source)
{
    const struct fl_access *access = fl_machine_access(source->machine);
    struct fl_buf limits = FL_BUF_INIT;

    for (size_t i = 0; i < fl_access_count(access); i++)
        if (fl_access_at(access, i)->digest.len == 0)
            fl_access_item_put(&limits, fl_access_at(access, i));
    replace_document(source, 0, fl_rules_bytes(fl_machine_rules(source->machine)),
                     fl_buf_str(&limits));
    fl_buf_deinit(&limits);
}

static int use_file(const char *path, struct fl_restore_source *source, char *why)
{
    char fault[FL_FILE_WHY_BYTES + FL_TEXT_WHY_BYTES];
    struct fl_buf text = FL_BUF_INIT;
    struct fl_document document;
    int r = fl_file_read(path, FL_ACCESS_BYTES_MAX, &text, fault);

    if (r < 0)
        snprintf(why, WHY_BYTES, "--access needs a file, no-secrets or backup: %.300s", fault);
    else if ((r = fl_document_parse(fl_buf_str(&text), NULL, &document, fault)) < 0)
        snprintf(why, WHY_BYTES, "%s: %.300s; nothing was changed", FL_PATH_SHOWN(path), fault);
    fl_buf_deinit(&text);
    if (r < 0)
        return FL_E_INVALID;
    replace_document(source, document.serial, fl_rules_bytes(document.rules),
                     fl_access_bytes(document.access));
    fl_document_deinit(&document);
    return FL_OK;
}

static int refuse_without_document(char *why)
{
    snprintf(why, WHY_BYTES,
             "this data has no access document, so with \"rules = cluster\" the new cluster would "
             "accept no secret; nothing was changed. Pass --access FILE with a document");
    return FL_E_INVALID;
}

static int refuse_without_choice(bool has_document, char *why)
{
    snprintf(
        why, WHY_BYTES, "%s",
        has_document
            ? "this data has an access document, so secrets and rights that were removed since "
              "would work again; nothing was changed. Add --access FILE with today's document, "
              "--access no-secrets to keep only the old rights and limits, or --access backup to "
              "keep it all"
            : "this data has rules from a file, but no access document, so the new cluster "
              "would admit no client; nothing was changed. Add --access FILE with a document, "
              "such as the old files of rules and credentials joined, --access no-secrets to "
              "make a document of the old rules, or --access backup to run `fencelock access "
              "apply` later");
    return FL_E_INVALID;
}

int fl_restore_access(const struct fl_restore *restore, struct fl_restore_source *source, char *why)
{
    bool has_rules = fl_machine_rules(source->machine) != NULL;

    if (restore->access == NULL && has_rules)
        return refuse_without_choice(fl_machine_access(source->machine) != NULL, why);
    if (restore->access == NULL || strcmp(restore->access, "backup") == 0)
        return has_rules || !restore->needs_document ? FL_OK : refuse_without_document(why);
    if (strcmp(restore->access, "no-secrets") != 0)
        return use_file(restore->access, source, why);
    if (!has_rules) {
        snprintf(why, WHY_BYTES,
                 "this data has no access document, and so no rights to keep; nothing was changed. "
                 "Pass --access FILE with a document, or no --access for an open cluster");
        return FL_E_INVALID;
    }
    remove_secrets(source);
    return FL_OK;
}
