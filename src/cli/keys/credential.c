/* `fencelock credential`: creates a bearer token for an identity, and its line for the access
 * document. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "access/document.h"
#include "base/alloc.h"
#include "base/error.h"
#include "base/file.h"
#include "base/str.h"
#include "cli/cli.h"
#include "cli/private_file.h"
#include "cli/sync.h"
#include "cli/teams/secret.h"

/* Whether the file has lines, but neither a hash nor a rule. Another line would ruin a secret. */
static bool is_other_file(const char *path)
{
    struct fl_buf content = FL_BUF_INIT;
    char why[FL_FILE_WHY_BYTES];
    bool has_line = false, has_hash = false;
    struct stat status;
    struct fl_document document;
    struct fl_text text;

    if (stat(path, &status) < 0 || !S_ISREG(status.st_mode))
        return false;
    if (fl_file_read(path, FL_ACCESS_BYTES_MAX, &content, why) == FL_E_TOO_BIG) {
        fl_buf_deinit(&content);
        return true;
    }
    if (fl_document_parse(fl_buf_str(&content), NULL, &document, why) == FL_OK) {
        fl_document_deinit(&document);
        fl_buf_deinit(&content);
        return false;
    }
    fl_text_init(&text, fl_buf_str(&content), NULL);
    while (!has_hash && fl_text_next_line(&text)) {
        has_line = true;
        has_hash = strcasestr(text.at, "sha256:") != NULL;
    }
    has_line |= fl_text_finish(&text, why) < 0; /* such as binary data */
    fl_buf_deinit(&content);
    return has_line && !has_hash;
}

/* Appends a line, after the missing newline of the last one. Returns an errno, or 0. */
static int add_line(int file, const char *line)
{
    off_t size = lseek(file, 0, SEEK_END);
    char last;
    bool needs_newline = size > 0 && pread(file, &last, 1, size - 1) == 1 && last != '\n';
    int error;

    if (dprintf(file, "%s%s\n", needs_newline ? "\n" : "", line) > 0 &&
        (fsync(file) == 0 || errno == EINVAL))
        return 0;
    error = errno;
    /* A document with half a line is invalid. */
    if (lseek(file, 0, SEEK_END) > size && ftruncate(file, size) != 0)
        cli_error("the last line of the file is incomplete: delete that line");
    return error;
}

/* `descriptor` is open for `file`, if there is one. */
static int make(const struct cli_common *common, const char *identity, uint64_t days,
                const char *file, int descriptor)
{
    struct fl_buf text = FL_BUF_INIT;
    struct cli_secret made;
    const char *secret = made.text;
    char line[512]; /* enough for an identity of 128 escaped bytes */
    int error;

    cli_secret_init(&made, identity, days);
    fl_document_put_item(&text, &made.item);
    snprintf(line, sizeof line, "%.*s", (int)text.len - 1, text.data);
    fl_buf_deinit(&text);
    if (common->json)
        cli_print_json(json_pack("{s:s, s:s}", "credential", secret, "line", line));
    else if (file != NULL)
        puts(secret);
    else
        printf("Secret credential of %s:\n  %s\n"
               "Line for the access document:\n  %s\n",
               identity, secret, line);
    error = cli_secret_sync();
    if (error != 0)
        return cli_error(
            "cannot write the secret to standard output: %s. No credential was created",
            strerror(error));
    error = file != NULL ? add_line(descriptor, line) : 0;
    if (error != 0)
        return cli_error("cannot write %s: %s. The printed secret will not work", file,
                         strerror(error));
    return 0;
}

static int credential(struct cli_common *common, int argc, char **argv)
{
    const char *file = NULL;
    uint64_t days = 0;
    const struct cli_option options[] = {
        {"days", cli_u64, &days, 1, 36500}, {"add", cli_path, &file}, {0}};
    int descriptor;

    if (!cli_parse(common, argc, argv, options) ||
        !cli_check_arguments(common, argc, argv, 1, "IDENTITY") ||
        !cli_check_identity(common, argv[optind]))
        return common->exit_code;
    if (file != NULL && is_other_file(file))
        return cli_error("%s is not an access document, or a list of hashes: give "
                         "--add such a file, or a new one",
                         file);
    if (cli_make_output_private() != 0)
        return CLI_EXIT_FAILED;
    descriptor = file != NULL ? open(file, O_RDWR | O_APPEND | O_CREAT | O_CLOEXEC, 0644) : -1;
    if (file != NULL && (descriptor < 0 || !cli_sync_parent(file)))
        return cli_error("%s: %s", file, strerror(errno));
    return make(common, argv[optind], days, file, descriptor);
}

const struct cli_command cli_credential = {
    .name = "credential",
    .summary = "create a credential for a client",
    .help = "Usage: fencelock credential IDENTITY [OPTIONS]\n"
            "\n"
            "Creates a credential, which is a secret that a client uses to authenticate as\n"
            "IDENTITY. The command prints the secret, and a line that contains its hash. Add\n"
            "that line to the file for \"fencelock access apply\". If you keep no such file,\n"
            "use \"fencelock team add\" or \"fencelock team rotate\" instead.\n"
            "\n"
            "The secret is shown only once. Give it to the client in FENCELOCK_CREDENTIAL. Or\n"
            "save it in a file, and put the path in FENCELOCK_CREDENTIAL_FILE or in the\n"
            "setting credential_file of client.conf.\n"
            "\n"
            "An identity can have several credentials. To rotate one, add the new line, give\n"
            "the clients the new secret, and then delete the old line.\n"
            "\n"
            "Options:\n"
            "  --days N                   let the credential expire after N days (default:\n"
            "                             never)\n"
            "  --add FILE                 append the line to FILE, and print only the secret\n"
            "  --json                     print the result as JSON\n"
            "  --help                     show this help\n"
            "\n"
            "Examples:\n"
            "  fencelock credential payments --days 90\n"
            "  fencelock credential payments --add access > payments.secret\n",
    .run = credential,
    .is_local = true,
};
