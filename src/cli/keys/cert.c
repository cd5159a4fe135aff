#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#include "base/clock.h"
#include "base/value.h"
#include "cli/ca_file.h"
#include "cli/cli.h"
#include "cli/keys/cert.h"
#include "cli/sync.h"

#define DAY_S 86400
/* Ten years: a new CA must be copied to every machine. */
#define CA_VALID_S (3650LL * DAY_S)
#define VALID_S    (365LL * DAY_S)
/* The clocks of other machines may be behind. */
#define EARLIER_S 300

struct cert_request {
    struct cli_common *common;
    const char *dir, *hosts[64];
    struct certificate certificate;
    int64_t valid_s; /* 0: the default */
    bool drops_old_cas;
};

static void take_host(struct cli_common *common, const struct cli_option *option, char *text)
{
    struct cert_request *request = option->value;
    struct certificate *c = &request->certificate;
    char *host;

    while ((host = fl_value_next_item(&text, false)) != NULL) {
        if (c->n_hosts == sizeof request->hosts / sizeof request->hosts[0]) {
            cli_usage_error(common, "--host: at most 64 hosts");
            return;
        }
        if (host[0] != '\0')
            request->hosts[c->n_hosts++] = host;
    }
}

static void take_valid(struct cli_common *common, const struct cli_option *option, char *text)
{
    uint64_t ms;

    if (fl_value_lacks_unit(fl_str_from(text)))
        cli_usage_error(common, "--valid %s needs a unit: write %sd for days, or %ss for seconds",
                        text, text, text);
    else if (cli_parse_long_duration(text, &ms) && ms >= 1000 && ms / 1000 <= CA_VALID_S)
        *(int64_t *)option->value = (int64_t)(ms / 1000);
    else
        cli_usage_error(common, "--valid: invalid value \"%s\": must be a time from 1s to 3650d",
                        text);
}

/* The name must be a file name and a DNS name. */
static bool is_name(const char *name)
{
    return name[0] != '\0' && name[0] != '.' && strlen(name) <= 63 &&
           name[strspn(name, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-.")] ==
               '\0' &&
           strcmp(name, CERTIFICATE_CA) != 0;
}

/* The time makes the name unique, because TLS libraries find an issuer and its revocation list by
 * name. A script can create and renew a CA within one second. */
static const char *name_ca(char *out, size_t size)
{
    uint64_t now_ms = fl_wall_ms();
    time_t now = (time_t)(now_ms / 1000);
    size_t len = strftime(out, size, "Fencelock CA of %Y-%m-%d %H:%M:%S", gmtime(&now));

    snprintf(out + len, size - len, ".%03u", (unsigned)(now_ms % 1000));
    return out;
}

static bool fail_to_write(const char *dir, char *error)
{
    snprintf(error, CERTIFICATE_ERROR_BYTES, "cannot write %s: %s", dir, strerror(errno));
    return false;
}

bool cli_create_ca(const char *dir, char *error)
{
    int64_t now_s = (int64_t)time(NULL);
    char name[64];

    if ((mkdir(dir, 0700) < 0 && errno != EEXIST) || !cli_sync_parent(dir)) {
        snprintf(error, CERTIFICATE_ERROR_BYTES, "%s: %s", dir, strerror(errno));
        return false;
    }
    return certificate_make_ca(dir, name_ca(name, sizeof name), now_s - EARLIER_S,
                               now_s + CA_VALID_S, error);
}

static void set_times(struct certificate *c, int64_t valid_s)
{
    c->from_s = (int64_t)time(NULL) - EARLIER_S;
    c->until_s = (int64_t)time(NULL) + (valid_s != 0 ? valid_s : VALID_S);
}

bool cli_check_certificate(struct certificate *c, char *error)
{
    set_times(c, 0);
    return certificate_check(c, error);
}

bool cli_create_certificate(struct certificate *c, int64_t valid_s, char *error)
{
    set_times(c, valid_s);
    return certificate_make(c, error) && certificate_export_cas(c->dir, error) &&
           (cli_sync_directory(c->dir) || fail_to_write(c->dir, error));
}

const char *cli_format_expiry(const struct certificate *c, char out[CLI_EXPIRY_BYTES])
{
    time_t expires_s = (time_t)c->expires_s;

    strftime(out, CLI_EXPIRY_BYTES, "%Y-%m-%dT%H:%M:%SZ", gmtime(&expires_s));
    return out;
}

const char *cli_explain_expiry(const struct certificate *c)
{
    return c->expires_s < c->until_s ? ", when a CA in ca.crt expires" : "";
}

static void warn_of_missing_list(const char *dir)
{
    if (certificate_ca_lacks_list(dir))
        cli_error("warning: nodes will refuse this certificate, because %s/ca.crt has revocation "
                  "lists, but none from the current CA. Add one first: see \"Revoking\" in "
                  "docs/operations/security.md",
                  dir);
}

static bool ensure_ca(const struct cert_request *request, char *error)
{
    if (certificate_has_ca(request->dir))
        return true;
    if (request->certificate.is_renewal || request->drops_old_cas) {
        snprintf(error, CERTIFICATE_ERROR_BYTES, "no CA in %s: check --dir", request->dir);
        return false;
    }
    if (!cli_create_ca(request->dir, error))
        return false;
    if (!request->common->json)
        printf(
            "Created a CA. Copy %s/ca.crt to all nodes and clients. Keep %s/ca.key secret: it can\n"
            "sign certificates for any identity.\n",
            request->dir, request->dir);
    return true;
}

static void print_created(const struct cert_request *request)
{
    const char *dir = request->dir, *name = request->certificate.name;
    char path[PATH_MAX], key[PATH_MAX], ca[PATH_MAX], until[CLI_EXPIRY_BYTES];
    const char *cause = cli_explain_expiry(&request->certificate);

    cli_format_expiry(&request->certificate, until);
    snprintf(path, sizeof path, "%s/%s.crt", dir, name);
    snprintf(key, sizeof key, "%s/%s.key", dir, name);
    snprintf(ca, sizeof ca, "%s/ca.crt", dir);
    if (request->common->json)
        cli_print_json(
            json_pack("{s:s, s:s, s:s, s:s}", "cert", path, "key", key, "ca", ca, "until", until));
    else if (request->certificate.is_renewal)
        printf("Renewed %s, valid until %s%s. Its key is unchanged.\n"
               "If you ever revoke it, also revoke its earlier versions, %s.*\n",
               path, until, cause, path);
    else
        printf("Created %s and its key, valid until %s%s\n", path, until, cause);
}

static int change_ca(struct cert_request *request)
{
    const char *dir = request->dir;
    int64_t now_s = (int64_t)time(NULL);
    int64_t valid_s = request->valid_s != 0 ? request->valid_s : CA_VALID_S;
    char error[CERTIFICATE_ERROR_BYTES], name[64];

    if (request->certificate.n_hosts > 0)
        return cli_usage_error(request->common,
                               "--host is only for the certificates of nodes and gateways");
    if (request->certificate.is_renewal && request->drops_old_cas)
        return cli_usage_error(request->common,
                               "--renew and --drop-old are separate steps: renew the CA, then all "
                               "certificates, and then drop the old CA");
    if (!ensure_ca(request, error) ||
        !(request->drops_old_cas
              ? certificate_drop_old_cas(dir, error)
              : certificate_renew_ca(dir, name_ca(name, sizeof name), now_s - EARLIER_S,
                                     now_s + valid_s, error)) ||
        !certificate_export_cas(dir, error))
        return cli_error("%s", error);
    if (!cli_sync_directory(dir))
        return cli_error("cannot write %s: %s", dir, strerror(errno));
    if (request->common->json)
        cli_print_json(json_pack("{s:s}", "dir", dir));
    else if (request->drops_old_cas)
        printf("Removed the old CA from %s/ca.crt. Copy this file to all nodes and clients.\n"
               "Clients that use " CA_FILE_WITHOUT_LISTS " need its new version instead.\n",
               dir);
    else
        printf("Added a new CA to %s/ca.crt. Next steps:\n"
               "1. Copy this file to all nodes and clients, or " CA_FILE_WITHOUT_LISTS
               " to those that use it.\n"
               "2. Renew all certificates.\n"
               "3. Run fencelock cert ca --drop-old, which also deletes the old CA's key\n",
               dir);
    return 0;
}

/* A script that renews every DIR/NAME.crt also meets the old CAs, and must continue. */
static int skip_old_ca(const struct cert_request *request)
{
    char path[PATH_MAX];

    snprintf(path, sizeof path, "%s/%s.crt", request->dir, request->certificate.name);
    if (request->common->json)
        cli_print_json(json_pack("{s:s, s:b}", "cert", path, "skipped", 1));
    else
        printf("Skipped %s: it is an old CA, which needs no renewal\n", path);
    return 0;
}

static int cert(struct cli_common *common, int argc, char **argv)
{
    struct cert_request request = {.common = common, .dir = "certs"};
    struct certificate *c = &request.certificate;
    const struct cli_option options[] = {{"dir", cli_path, &request.dir},
                                         {"host", take_host, &request},
                                         {"valid", take_valid, &request.valid_s},
                                         {"renew", cli_flag, &c->is_renewal},
                                         {"drop-old", cli_flag, &request.drops_old_cas},
                                         {0}};
    char error[CERTIFICATE_ERROR_BYTES];

    if (!cli_parse(common, argc, argv, options) ||
        !cli_check_arguments(common, argc, argv, 1, "NAME"))
        return common->exit_code;
    c->name = argv[optind];
    if (strcmp(c->name, CERTIFICATE_CA) == 0 && (c->is_renewal || request.drops_old_cas))
        return change_ca(&request);
    if (request.drops_old_cas)
        return cli_usage_error(common,
                               "--drop-old works only with the CA: fencelock cert ca --drop-old");
    if (c->is_renewal && certificate_is_old_ca(request.dir, c->name))
        return skip_old_ca(&request);
    if (!is_name(c->name))
        return cli_usage_error(
            common,
            "invalid name \"%s\": use at most 63 letters, digits, hyphens and dots, and not \"ca\"",
            c->name);
    c->dir = request.dir;
    c->hosts = request.hosts;
    if (!ensure_ca(&request, error) || !cli_create_certificate(c, request.valid_s, error))
        return cli_error("%s", error);
    print_created(&request);
    if (c->lacks_name)
        cli_error(
            "warning: the CA forbids the DNS name %s, so that is only the common name%s", c->name,
            c->n_hosts > 0 ? ". If the certificate has a host name, that is its identity" : "");
    warn_of_missing_list(c->dir);
    return 0;
}

const struct cli_command cli_cert = {
    .name = "cert",
    .summary = "create and renew TLS certificates",
    .help = "Usage: fencelock cert NAME [OPTIONS]\n"
            "       fencelock cert ca --renew\n"
            "       fencelock cert ca --drop-old\n"
            "\n"
            "Creates a TLS certificate (DIR/NAME.crt) and its key (DIR/NAME.key). For a node\n"
            "or a gateway, pass its addresses with --host. For a client, NAME is the identity\n"
            "that it authenticates as. The first call also creates a certificate authority\n"
            "(CA). If your organisation already has a CA, use that CA instead.\n"
            "\n"
            "\"fencelock cert ca --renew\" creates a new CA and keeps the old one in ca.crt.\n"
            "Old certificates therefore stay valid until you remove the old CA with\n"
            "--drop-old. Until then, its key is kept as DIR/ca_retired_N.key, so that you can\n"
            "still revoke them. If ca.crt has revocation lists, the new CA gets an empty one,\n"
            "which is valid for a year.\n"
            "\n"
            "Each call keeps DIR/ca_only.pem up to date. It has the certificates of ca.crt,\n"
            "for clients that cannot read revocation lists, such as Java's. Other files are\n"
            "overwritten only by --renew and --drop-old. Nodes and clients reload changed\n"
            "files automatically.\n"
            "\n"
            "Options:\n"
            "  --host HOST,...            host names and IP addresses of a node or gateway\n"
            "  --dir DIR                  directory of the certificates (default certs)\n"
            "  --valid TIME               how long the certificate is valid, such as 12h or\n"
            "                             30d (default 365d)\n"
            "  --renew                    renew the certificate, keeping its key and its\n"
            "                             hosts\n"
            "  --drop-old                 remove the old CA from ca.crt, and delete its key\n"
            "  --json                     print the result as JSON\n"
            "  --help                     show this help\n"
            "\n"
            "Examples:\n"
            "  fencelock cert node-1 --host 10.0.0.1,locks-1.example\n"
            "  fencelock cert billing\n"
            "  fencelock cert node-1 --renew\n"
            "  fencelock cert ca --renew\n",
    .run = cert,
    .is_local = true,
};
