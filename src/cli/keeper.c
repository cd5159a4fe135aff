#include "cli/keeper.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* In single quotes, as a shell reads it: ' is '\''. */
static void print_quoted(FILE *to, const char *text)
{
    fputc('\'', to);
    for (; *text != '\0'; text++) {
        if (*text == '\'')
            fputs("'\\''", to);
        else
            fputc(*text, to);
    }
    fputs("'\n", to);
}

static void unquote(const char *from, char *out, size_t size)
{
    size_t n = 0;

    for (bool is_quoted = false; *from != '\0' && *from != '\n' && n + 1 < size; from++) {
        if (*from == '\'')
            is_quoted = !is_quoted;
        else if (is_quoted || *from != '\\')
            out[n++] = *from;
        else if (*++from != '\0')
            out[n++] = *from;
        else
            break;
    }
    out[n] = '\0';
}

bool keeper_write(int file, const struct keeper_record *record)
{
    char text[4096] = "";
    FILE *to = fmemopen(text, sizeof text, "w");
    size_t size;

    if (to == NULL)
        return false;
    if (record->token != 0)
        fprintf(to, "FENCELOCK_TOKEN=%" PRIu64 "\n", record->token);
    if (record->fast_token != 0)
        fprintf(to, "FENCELOCK_FAST_TOKEN=%" PRIu64 "\n", record->fast_token);
    fprintf(to, "FENCELOCK_SESSION=%s\nFENCELOCK_KEEPER=%ld\nFENCELOCK_NAME=", record->session,
            record->pid);
    print_quoted(to, record->name);
    if (fclose(to) != 0)
        return false;
    size = strlen(text);
    return ftruncate(file, 0) == 0 && pwrite(file, text, size, 0) == (ssize_t)size;
}

void keeper_write_lost(int file, const char *why)
{
    lseek(file, 0, SEEK_END);
    dprintf(file, "FENCELOCK_LOST='%s'\n", why);
}

bool keeper_read(int file, struct keeper_record *ret_record)
{
    char text[4096];
    ssize_t n = pread(file, text, sizeof text - 1, 0);

    *ret_record = (struct keeper_record){0};
    text[n > 0 ? n : 0] = '\0';
    for (char *line = text, *next; *line != '\0'; line = next) {
        size_t length = strcspn(line, "\n");

        next = line + length + (line[length] == '\n');
        sscanf(line, "FENCELOCK_TOKEN=%" SCNu64, &ret_record->token);
        sscanf(line, "FENCELOCK_FAST_TOKEN=%" SCNu64, &ret_record->fast_token);
        sscanf(line, "FENCELOCK_SESSION=%39[^\n]", ret_record->session);
        if (strncmp(line, "FENCELOCK_NAME=", 15) == 0)
            unquote(line + 15, ret_record->name, sizeof ret_record->name);
        if (strncmp(line, "FENCELOCK_LOST=", 15) == 0)
            unquote(line + 15, ret_record->lost, sizeof ret_record->lost);
    }
    return ret_record->name[0] != '\0' && (ret_record->token != 0 || ret_record->fast_token != 0);
}

bool keeper_lock(int file)
{
    struct flock lock = {.l_type = F_WRLCK, .l_whence = SEEK_SET};

    return fcntl(file, F_OFD_SETLK, &lock) == 0;
}
