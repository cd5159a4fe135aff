#include "base/same_command.h"

#include <string.h>

#define PLAIN "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789%+,-./:=_"

static bool may_have_password(char *const *arguments)
{
    for (; *arguments != NULL; arguments++)
        if (strchr(*arguments, '@') != NULL || strstr(*arguments, "password") != NULL ||
            strstr(*arguments, "credential") != NULL)
            return true;
    return false;
}

static void put_shell_word(struct fl_buf *out, const char *word)
{
    if (word[0] != '\0' && word[strspn(word, PLAIN)] == '\0') {
        fl_buf_printf(out, " %s", word);
        return;
    }
    fl_buf_printf(out, " '");
    for (; *word != '\0'; word++)
        fl_buf_printf(out, *word == '\'' ? "%c\\''" : "%c", *word);
    fl_buf_printf(out, "'");
}

void fl_same_command_put(struct fl_buf *out, const char *message, const char *program,
                         char *const *arguments)
{
    const char *place = strstr(message, FL_SAME_COMMAND);

    if (place != NULL && !may_have_password(arguments)) {
        fl_buf_printf(out, "%.*s%s", (int)(place - message), message, program);
        for (; *arguments != NULL; arguments++)
            put_shell_word(out, *arguments);
        message = place + strlen(FL_SAME_COMMAND);
    }
    fl_buf_put(out, message, strlen(message) + 1);
}
