#include "client/link/credential.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/file.h"
#include "base/reread.h"
#include "base/value.h"
#include "client/link/settings.h"

#define SCHEME           "Bearer "
#define SECRET_BYTES_MAX 4096
#define FILE_BYTES_MAX   ((size_t)1024 * 1024)
/* A file that hangs withholds a refusal for no longer. */
#define PENDING_MS_MAX 2000
/* The secret may have been accepted again since an older refusal. */
#define FORGET_MS 10000

/* A header value has no spaces or control characters. */
static const char *secret_fault(struct fl_str secret)
{
    const char *fault = fl_value_is_text(secret) ? NULL : FL_VALUE_NOT_TEXT;

    for (size_t i = 0; i < secret.len && fault == NULL; i++) {
        if (fl_is_blank(secret.data[i]))
            fault = "has a space or line break within the secret: give only the secret itself";
        else if (secret.data[i] < ' ' || secret.data[i] > '~')
            fault = "must be one word of printable ASCII characters";
    }
    if (secret.len == 0)
        return "is empty";
    return secret.len > SECRET_BYTES_MAX ? "is longer than 4096 bytes" : fault;
}

/* FL_E_INVALID: `why` (FL_FILE_WHY_BYTES) has a sentence about `subject`. */
static int make_header(struct fl_str secret, const char *subject, char **ret_header, char *why)
{
    size_t size = sizeof SCHEME + secret.len;
    const char *fault;

    secret = fl_value_trim(secret);
    fault = secret_fault(secret);
    if (fault != NULL) {
        snprintf(why, FL_FILE_WHY_BYTES, "%s %s", subject, fault);
        return FL_E_INVALID;
    }
    *ret_header = malloc(size);
    if (*ret_header == NULL)
        return FL_E_NOMEM;
    snprintf(*ret_header, size, SCHEME "%.*s", FL_STR_ARGS(secret));
    return FL_OK;
}

/* The first line of the file that is not empty. */
static int read_header(const char *path, char **ret_header, char *why)
{
    struct fl_buf content = FL_BUF_INIT;
    int r = fl_file_read(path, FILE_BYTES_MAX, &content, why);

    if (r == FL_OK) {
        struct fl_str text = fl_value_trim(fl_buf_str(&content));
        const char *end = strpbrk(text.data, "\r\n");

        if (end != NULL)
            text.len = (size_t)(end - text.data);
        r = make_header(text, FL_PATH_SHOWN(path), ret_header, why);
    }
    fl_buf_deinit(&content);
    return r;
}

int fl_credential_init(struct fl_credential_source *source, const struct fl_client_options *options,
                       struct fl_error_info *error)
{
    const char *secret = fl_client__setting(options->credential, "FENCELOCK_CREDENTIAL");
    const char *path = fl_client__setting(options->credential_file, "FENCELOCK_CREDENTIAL_FILE");
    char why[FL_FILE_WHY_BYTES];
    int r = FL_OK;

    if (options->credential_file != NULL && options->credential == NULL)
        secret = NULL; /* options override the environment */
    if (secret != NULL) {
        r = make_header(fl_str_from(secret), "credential", &source->header, why);
    } else if (path != NULL) {
        source->path = fl_path_anchor(path);
        r = source->path != NULL ? read_header(path, &source->header, why) : FL_E_NOMEM;
    }
    if (r == FL_OK)
        return FL_OK;
    if (r == FL_E_NOMEM)
        return fl_error_set_nomem(error);
    fl_error_set(error, FL_E_INVALID, "INVALID_ARGUMENT", "%s%s",
                 secret != NULL ? "" : "credential_file: ", why);
    return fl_error_set_field(error, secret != NULL ? "credential" : "credential_file");
}

bool fl_credential_renew(struct fl_credential_source *source)
{
    char *header =
        source->path != NULL ? fl_reread(&source->reading, source->path, read_header) : NULL;
    bool has_changed;

    if (header == NULL)
        return false;
    has_changed = strcmp(header, source->header) != 0;
    source->changes += has_changed;
    if (has_changed)
        source->refused_ms = 0;
    free(source->header);
    source->header = header;
    return has_changed;
}

/* A read of a pipe or a terminal could take input that is meant for the application. */
static int read_regular_header(const char *path, char **ret_header, char *why)
{
    struct stat status;

    if (stat(path, &status) < 0 || !S_ISREG(status.st_mode))
        return FL_E_INVALID;
    return read_header(path, ret_header, why);
}

void fl_credential_poll(struct fl_credential_source *source)
{
    char *header = fl_reread_poll(&source->polling, source->path, read_regular_header);

    if (header != NULL && strcmp(header, source->header) != 0)
        (void)fl_credential_renew(source); /* `header` may be outdated by now */
    free(header);
}

bool fl_credential_is_pending(struct fl_credential_source *source, uint64_t now_ms)
{
    if (source->reading == NULL)
        return false;
    if (source->refused_ms == 0 || now_ms >= source->refused_ms + FORGET_MS)
        source->refused_ms = now_ms;
    return now_ms < source->refused_ms + PENDING_MS_MAX;
}

void fl_credential_deinit(struct fl_credential_source *source)
{
    fl_reread_abandon(&source->reading);
    fl_reread_abandon(&source->polling);
    free(source->path);
    free(source->header);
}
