/* `fencelock credential`: creates a bearer token for an identity, and its line for the credentials
 * file. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include <openssl/sha.h>

#include "base/alloc.h"
#include "base/error.h"
#include "base/file.h"
#include "base/str.h"
#include "cli/cli.h"
#include "cli/private_file.h"
#include "cli/sync.h"

#define SECRET_BYTES 32
/* So that people and secret scanners recognize the credential. */
#define PREFIX "fencelock_"

/* Enough for an identity of 128 escaped bytes. */
#define LINE_BYTES 512
/* The largest credentials file that a node reads. */
#define FILE_BYTES_MAX (32u * 1024 * 1024)

static void put_hex(char *out, const unsigned char *bytes, size_t n)
{
    for (size_t i = 0; i < n; i++)
        sprintf(out + 2 * i, "%02x", bytes[i]);
}

static void write_line(const char *identity, const char *secret, uint64_t days,
                       char line[LINE_BYTES])
{
    unsigned char digest[SHA256_DIGEST_LENGTH];
    char hex[2 * SHA256_DIGEST_LENGTH + 1];
    struct fl_buf word = FL_BUF_INIT;
    time_t end = time(NULL) + (time_t)days * 86400;
    size_t used;
    struct tm utc;

    SHA256((const unsigned char *)secret, strlen(secret), digest);
    put_hex(hex, digest, sizeof digest);
    fl_text_put_word(&word, fl_str_from(identity), false);
    used = (size_t)snprintf(line, LINE_BYTES, "%.*s sha256:%s", (int)word.len, word.data, hex);
    fl_buf_deinit(&word);
    if (days != 0)
        strftime(line + used, LINE_BYTES - used, " expires=%Y-%m-%dT%H:%M:%SZ",
                 gmtime_r(&end, &utc));
}

/* Whether the file has lines, but no hash. Another line would ruin a secret or a rules file. */
static bool is_other_file(const char *path)
{
    struct fl_buf content = FL_BUF_INIT;
    char why[FL_FILE_WHY_BYTES];
    bool has_line = false, has_hash = false;
    struct stat status;
    struct fl_text text;

    if (stat(path, &status) < 0 || !S_ISREG(status.st_mode))
        return false;
    if (fl_file_read(path, FILE_BYTES_MAX, &content, why) == FL_E_TOO_BIG) {
        fl_buf_deinit(&content);
        return true;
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
    /* Nodes refuse a file with half a line. */
    if (lseek(file, 0, SEEK_END) > size && ftruncate(file, size) != 0)
        cli_error("the last line of the credentials file is incomplete: delete that line");
    return error;
}

/* Some file systems report a full disk only at a sync. Returns an errno, or 0. */
static int sync_output(void)
{
    int error = fl_output_flush();

    return error == 0 && fsync(STDOUT_FILENO) != 0 && errno != EINVAL ? errno : error;
}

/* `descriptor` is open for `file`, if there is one. */
static int make(const struct cli_common *common, const char *identity, uint64_t days,
                const char *file, int descriptor)
{
    unsigned char random[SECRET_BYTES];
    char secret[sizeof PREFIX + 2 * SECRET_BYTES] = PREFIX, line[LINE_BYTES];
    int error;

    if (getrandom(random, sizeof random, 0) != (ssize_t)sizeof random)
        return cli_error("cannot get random numbers: %s", strerror(errno));
    put_hex(secret + sizeof PREFIX - 1, random, sizeof random);
    write_line(identity, secret, days, line);
    if (common->json)
        cli_print_json(json_pack("{s:s, s:s}", "credential", secret, "line", line));
    else if (file != NULL)
        puts(secret);
    else
        printf("Secret credential of %s:\n  %s\n"
               "Line for the credentials file of every node and gateway:\n  %s\n",
               identity, secret, line);
    error = sync_output();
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
    struct fl_str identity;
    int descriptor;

    if (!cli_parse(common, argc, argv, options) ||
        !cli_check_arguments(common, argc, argv, 1, "IDENTITY"))
        return common->exit_code;
    identity = fl_str_from(argv[optind]);
    if (identity.len == 0 || identity.len > 128 || !fl_str_is_utf8(identity) ||
        fl_str_has_control(identity))
        return cli_usage_error(common, "IDENTITY must be 1 to 128 bytes of text");
    if (fl_has_credential(identity.data))
        return cli_usage_error(common, "IDENTITY must be a name such as payments, not a secret");
    if (file != NULL && is_other_file(file))
        return cli_error("%s is not a credentials file: give --add the file that the nodes' option "
                         "\"credentials\" names, or a new file",
                         file);
    if (cli_make_output_private() != 0)
        return CLI_EXIT_FAILED;
    descriptor = file != NULL ? open(file, O_RDWR | O_APPEND | O_CREAT | O_CLOEXEC, 0644) : -1;
    if (file != NULL && (descriptor < 0 || !cli_sync_parent(file)))
        return cli_error("%s: %s", file, strerror(errno));
    return make(common, identity.data, days, file, descriptor);
}

const struct cli_command cli_credential = {
    .name = "credential",
    .summary = "create a credential for a client",
    .help = "Usage: fencelock credential IDENTITY [OPTIONS]\n"
            "\n"
            "Creates a credential, which is a secret that a client uses to authenticate as\n"
            "IDENTITY. The command prints the secret, and a line that contains its hash. Add\n"
            "that line to the credentials file of every node and gateway.\n"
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
            "  --add FILE                 append the line to the credentials file FILE, and\n"
            "                             print only the secret\n"
            "  --json                     print the result as JSON\n"
            "  --help                     show this help\n"
            "\n"
            "Examples:\n"
            "  fencelock credential payments --days 90\n"
            "  fencelock credential payments --add /etc/fencelock/credentials > payments.secret\n",
    .run = credential,
    .is_local = true,
};
