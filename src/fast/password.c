#include "fast/password.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/error.h"
#include "base/file.h"
#include "base/value.h"

/* Enough for the access tokens that cloud providers use as passwords. */
#define FILE_BYTES_MAX 16384

static const char *password_fault(struct fl_str content)
{
    struct fl_str password = fl_value_trim(content);

    if (!fl_value_is_text(content))
        return FL_VALUE_NOT_TEXT;
    if (password.len == 0)
        return "is empty";
    return memchr(password.data, '\n', password.len) != NULL
               ? "has several lines: it must have only the password"
               : NULL;
}

int fl_fast_password_read(const char *path, char **ret_password, char *why)
{
    struct fl_buf content = FL_BUF_INIT;
    int r = fl_file_read(path, FILE_BYTES_MAX, &content, why);
    const char *fault = r == FL_OK ? password_fault(fl_buf_str(&content)) : NULL;

    *ret_password = NULL;
    if (fault != NULL) {
        snprintf(why, FL_FAST_WHY_BYTES, "the password file %s %.100s", FL_PATH_SHOWN(path), fault);
        r = FL_E_INVALID;
    } else if (r == FL_OK) {
        struct fl_str password = fl_value_trim(fl_buf_str(&content));

        *ret_password = strndup(password.data, password.len);
        r = *ret_password != NULL ? FL_OK : FL_E_NOMEM;
    }
    fl_buf_deinit(&content);
    return r == FL_OK || r == FL_E_NOMEM ? r : FL_E_INVALID;
}

void fl_fast_password_renew(struct fl_fast_login *login, struct fl_reread **reading)
{
    char *password = login->password_file != NULL
                         ? fl_reread(reading, login->password_file, fl_fast_password_read)
                         : NULL;

    if (password != NULL)
        fl_fast_config__take(&login->password, password);
}
