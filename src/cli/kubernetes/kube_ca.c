#include "cli/kubernetes/kube_ca.h"

#include <limits.h>
#include <stdio.h>

#include "base/file.h"
#include "cli/cli.h"
#include "cli/keys/cert.h"

/* As long as the CA, because nothing renews the certificate. */
#define VALID_S        (3650LL * 86400)
#define FILE_BYTES_MAX 65536

/* The certificate has all names of the Service, and those that `kubectl exec` and
 * `kubectl port-forward` use. */
static bool create_files(const char *release, const char *namespace, const char *directory,
                         char *error)
{
    static const char *const domains[] = {"", ".svc", ".svc.cluster.local"};
    char names[FL_ARRAY_LEN(domains)][256];
    const char *const hosts[] = {names[0], names[1], names[2], "localhost", "127.0.0.1"};
    struct certificate certificate = {
        .dir = directory, .name = release, .hosts = hosts, .n_hosts = FL_ARRAY_LEN(hosts)};

    for (size_t i = 0; i < FL_ARRAY_LEN(domains); i++)
        snprintf(names[i], sizeof names[i], "%s.%s%s", release, namespace, domains[i]);
    return cli_create_ca(directory, error) && cli_create_certificate(&certificate, VALID_S, error);
}

/* Adds the files NAME.crt and NAME.key to `data`, as KEY.crt and KEY.key. */
static bool add_pair(json_t *data, const char *key, const char *directory, const char *name,
                     char *error)
{
    static const char *const suffixes[] = {"crt", "key"};
    bool is_read = true;

    for (size_t i = 0; is_read && i < FL_ARRAY_LEN(suffixes); i++) {
        struct fl_buf content = FL_BUF_INIT;
        char path[PATH_MAX], field[16];

        snprintf(path, sizeof path, "%s/%s.%s", directory, name, suffixes[i]);
        snprintf(field, sizeof field, "%s.%s", key, suffixes[i]);
        is_read = fl_file_read(path, FILE_BYTES_MAX, &content, error) >= 0;
        if (is_read)
            json_object_set_new(data, field, json_stringn((const char *)content.data, content.len));
        fl_buf_deinit(&content);
    }
    return is_read;
}

static int store(struct kube_api *api, const char *release, json_t *data)
{
    char name[256];
    json_t *secret;

    snprintf(name, sizeof name, "%s" KUBE_CA_SUFFIX, release);
    secret = json_pack("{s:{s:s}, s:O}", "metadata", "name", name, "stringData", data);
    if (kube_succeeded(kube_call(api, "POST", secret, KUBE_CORE, "secrets"))) {
        printf("created a CA and the nodes' certificate in the Secret %s\n", name);
        return 0;
    }
    if (api->status == KUBE_CONFLICT)
        return cli_error("refused: the Secret %s exists, but this Job did not find ca.crt, tls.crt "
                         "and tls.key in it. The chart needs that name for its CA: complete or "
                         "remove the Secret, and repeat the command",
                         name);
    return cli_error("cannot create the Secret %s: %s", name, api->why);
}

int kube_ca_create(struct kube_api *api, const char *release, const char *directory)
{
    char error[CERTIFICATE_ERROR_BYTES];
    json_t *data = json_object();
    bool is_made = create_files(release, api->namespace, directory, error) &&
                   add_pair(data, "ca", directory, CERTIFICATE_CA, error) &&
                   add_pair(data, "tls", directory, release, error);
    int code = is_made ? store(api, release, data)
                       : cli_error("cannot create the nodes' certificate: %s", error);

    json_decref(data);
    return code;
}
