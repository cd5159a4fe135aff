/* The files of `fencelock setup`:
 *
 *   CA_DIR/         the CA and all certificates, as `fencelock cert` keeps them
 *   DIR/node-ID/    everything for /etc/fencelock on that node
 *   DIR/client.conf for the operator, with the empty file DIR/ops.secret */
#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/conf.h"
#include "base/file.h"
#include "base/value.h"
#include "cli/ca_file.h"
#include "cli/cli.h"
#include "cli/keys/cert.h"
#include "cli/keys/setup.h"
#include "cli/new_files.h"
#include "net/address.h"

#define FILE_NAME_BYTES (FL_PEER_SETUP_NAME_BYTES + 8)
/* The name of a node's certificate, followed by `suffix`. */
#define CERT_FILE(node, suffix) cert_file(node, suffix, (char[FILE_NAME_BYTES]){0})

const char *setup_address(const char *host, enum fl_port port, char *out)
{
    snprintf(out, FL_ENDPOINT_BYTES, strchr(host, ':') != NULL ? "[%s]:%u" : "%s:%u", host,
             (unsigned)port);
    return out;
}

const char *setup_node_folder(const struct setup *setup, unsigned id, char *out)
{
    snprintf(out, PATH_MAX, "%s/node-%u", setup->dir, id);
    return out;
}

static const char *cert_file(const struct setup_node *node, const char *suffix, char *out)
{
    snprintf(out, FILE_NAME_BYTES, "%s%s", node->name, suffix);
    return out;
}

/* Call ca_file_deinit() even after an error. */
static bool read_ca(const char *dir, struct ca_file *ret_ca)
{
    char why[FL_FILE_WHY_BYTES];

    if (ca_file_read(CLI_PATH(dir, "ca.crt"), ret_ca, why))
        return true;
    cli_error("%s", why);
    return false;
}

/* ---- Reading the folders of an earlier run ---- */

/* Returns 0 if there is no folder of a node. */
static unsigned highest_folder_id(const char *dir)
{
    DIR *entries = opendir(dir);
    uint64_t highest = 0, id;

    for (const struct dirent *entry; entries != NULL && (entry = readdir(entries)) != NULL;)
        if (fl_str_has_prefix(fl_str_from(entry->d_name), FL_STR("node-")) &&
            fl_str_to_number(fl_str_from(entry->d_name + strlen("node-")), SETUP_NODE_ID_MAX,
                             &id) &&
            id > highest)
            highest = id;
    if (entries != NULL)
        closedir(entries);
    return (unsigned)highest;
}

static enum fl_conf_kind kind_of(struct fl_str key)
{
    return fl_value_is(key, "peer peers") ? FL_CONF_PAIRS : FL_CONF_SINGLE;
}

/* A node whose folder was deleted has left the cluster. False: `peer` is not ID=HOST:PORT. */
static bool take_old_node(struct setup *setup, const char *peer)
{
    size_t id_len = strcspn(peer, "=");
    struct fl_address address;
    char folder[PATH_MAX];
    uint64_t id;

    if (peer[id_len] == '\0' ||
        !fl_str_to_number((struct fl_str){peer, id_len}, SETUP_NODE_ID_MAX, &id) ||
        fl_address_parse(peer + id_len + 1, &address) < 0 || address.port != FL_PORT_PEER ||
        setup->n_nodes == SETUP_NODES_MAX)
        return false;
    if (access(setup_node_folder(setup, (unsigned)id, folder), F_OK) == 0) {
        struct setup_node *node = &setup->nodes[setup->n_nodes++];

        node->id = (unsigned)id;
        snprintf(node->host, sizeof node->host, "%.*s", SETUP_HOST_BYTES - 1, address.host);
    }
    return true;
}

static bool take_entry(struct setup *setup, const struct fl_conf_entry *entry)
{
    struct fl_str key = fl_str_from(entry->key);
    char *rest = entry->value, *item;

    if (fl_value_is(key, "cluster"))
        snprintf(setup->cluster, sizeof setup->cluster, "%s", entry->value);
    if (fl_value_is(key, "http-host") && setup->shared_name[0] == '\0')
        snprintf(setup->shared_name, sizeof setup->shared_name, "%.*s",
                 (int)strcspn(entry->value, ":, "), entry->value);
    while (fl_value_is(key, "peer peers") && (item = fl_value_next_item(&rest, true)) != NULL)
        if (!take_old_node(setup, item))
            return false;
    return true;
}

/* The newest node lists all nodes that existed before it. */
bool setup_read_old_nodes(struct setup *setup)
{
    unsigned newest = highest_folder_id(setup->dir);
    char folder[PATH_MAX], path[PATH_MAX], why[FL_CONF_WHY_BYTES];
    struct fl_warnings warnings = {0};
    struct fl_conf conf;
    bool is_read, is_valid = true;

    if (newest == 0) {
        cli_error("%s has no folder of a node: run --add where you ran \"fencelock setup\", or set "
                  "--dir",
                  FL_PATH_SHOWN(setup->dir));
        return false;
    }
    cli_join_path(setup_node_folder(setup, newest, folder), "fencelockd.conf", path);
    is_read = fl_conf_read(path, kind_of, &warnings, &conf, why) == FL_OK;
    for (size_t i = 0; is_read && is_valid && i < conf.n; i++)
        is_valid = take_entry(setup, &conf.entries[i]);
    setup->n_old = setup->n_nodes;
    if (!is_read)
        cli_error("%s", why);
    else if (!is_valid || setup->n_old == 0)
        cli_error("%s must list the cluster's nodes as \"peer = ID=HOST:3363\"",
                  FL_PATH_SHOWN(path));
    fl_conf_deinit(&conf);
    fl_warnings_deinit(&warnings);
    return is_read && is_valid && setup->n_old != 0;
}

bool setup_has_ca_of_old_nodes(const struct setup *setup)
{
    struct ca_file ours = {0}, theirs = {0};
    char folder[PATH_MAX];
    bool is_same;

    setup_node_folder(setup, highest_folder_id(setup->dir), folder);
    is_same = read_ca(setup->ca_dir, &ours) && read_ca(folder, &theirs) &&
              fl_str_equal(fl_buf_str(&ours.with_lists), fl_buf_str(&theirs.with_lists));
    ca_file_deinit(&ours);
    ca_file_deinit(&theirs);
    return is_same;
}

/* ---- Writing ---- */

static bool check_all_unused(const struct setup *setup)
{
    static const char for_folder[] =
        "To add a node to that cluster, use --add. For another cluster, use --cluster NAME";
    static const char for_cert[] =
        "If it belongs to another cluster with this CA, use --cluster NAME. If no node has ever "
        "used it, delete it and its key. Otherwise give the node an unused ID, as in 7=HOST";
    char folder[PATH_MAX];

    for (size_t i = setup->n_old; i < setup->n_nodes; i++) {
        const struct setup_node *node = &setup->nodes[i];

        if (!cli_check_unused(setup_node_folder(setup, node->id, folder), for_folder) ||
            !cli_check_unused(CLI_PATH(setup->ca_dir, CERT_FILE(node, ".crt")), for_cert) ||
            !cli_check_unused(CLI_PATH(setup->ca_dir, CERT_FILE(node, ".key")), for_cert))
            return false;
    }
    return setup->n_old != 0 ||
           (cli_check_unused(CLI_PATH(setup->dir, "client.conf"), for_folder) &&
            cli_check_unused(CLI_PATH(setup->dir, "ops.secret"), for_folder));
}

/* The cluster works without the loopback names. They are for commands on the node itself. */
static void describe_certificate(const struct setup *setup, struct setup_node *node)
{
    static const char *const loopback[] = {"localhost", "127.0.0.1"};

    node->hosts[0] = node->host;
    node->hosts[1] = setup->shared_name;
    node->certificate = (struct certificate){
        .dir = setup->ca_dir,
        .name = fl_peer_tls_setup_name(setup->cluster, node->id, node->name),
        .hosts = node->hosts,
        .n_hosts = setup->shared_name[0] != '\0' ? 2 : 1,
        .optional_hosts = loopback,
        .n_optional_hosts = FL_ARRAY_LEN(loopback),
    };
}

/* A CA that we have yet to create forbids nothing. */
static bool check_certificates(struct setup *setup)
{
    char error[CERTIFICATE_ERROR_BYTES];

    for (size_t i = setup->n_old; certificate_has_ca(setup->ca_dir) && i < setup->n_nodes; i++) {
        if (!cli_check_certificate(&setup->nodes[i].certificate, error)) {
            cli_error("%s. Nothing was written", error);
            return false;
        }
    }
    return true;
}

static bool create_certificates(struct setup *setup)
{
    char error[CERTIFICATE_ERROR_BYTES];
    bool is_done = certificate_has_ca(setup->ca_dir) || cli_create_ca(setup->ca_dir, error);

    for (size_t i = setup->n_old; is_done && i < setup->n_nodes; i++)
        is_done = cli_create_certificate(&setup->nodes[i].certificate, 0, error);
    if (!is_done)
        cli_error("%s", error);
    return is_done;
}

/* The audit log stays in the normal log, so that the same file works in a read-only container. */
static void put_node_config(struct fl_buf *to, const struct setup *setup,
                            const struct setup_node *node)
{
    fl_buf_printf(to,
                  "# Written by `fencelock setup`. For all options, see `fencelockd --help`.\n"
                  "node_id = %u\n"
                  "dir = /var/lib/fencelock\n",
                  node->id);
    if (node->zone != NULL)
        cli_put_setting(to, "zone", node->zone);
    fl_buf_printf(to, "\ncluster = %s\n", setup->cluster);
    for (size_t i = 0; i < setup->n_nodes; i++)
        fl_buf_printf(to, "peer = %u=%s\n", setup->nodes[i].id,
                      SETUP_ADDRESS(setup->nodes[i].host, FL_PORT_PEER));
    fl_buf_printf(to, "\nlisten = *:%d\npeer_listen = *:%d\nhttp_listen = *:%d\n", FL_PORT_CLIENT,
                  FL_PORT_PEER, FL_PORT_HTTP);
    if (setup->shared_name[0] != '\0')
        cli_put_setting(to, "http_host", setup->shared_name);
    fl_buf_printf(to,
                  "\ntls_ca = " SETUP_NODE_DIR "/ca.crt\n"
                  "tls_cert = " SETUP_NODE_DIR "/%s\n"
                  "tls_key = " SETUP_NODE_DIR "/%s\n"
                  "rules = cluster\n",
                  CERT_FILE(node, ".crt"), CERT_FILE(node, ".key"));
}

static bool copy_from_ca_dir(const struct setup *setup, const char *name, const char *folder,
                             mode_t mode)
{
    struct fl_buf content = FL_BUF_INIT;
    bool is_copied = cli_read_pem_file(CLI_PATH(setup->ca_dir, name), &content) &&
                     cli_create_file(CLI_PATH(folder, name), mode, fl_buf_str(&content));

    fl_buf_deinit(&content);
    return is_copied;
}

static bool write_node(const struct setup *setup, const struct setup_node *node, struct fl_str ca)
{
    struct fl_buf config = FL_BUF_INIT;
    char folder[PATH_MAX];
    bool is_written;

    put_node_config(&config, setup, node);
    is_written =
        cli_create_folder(setup_node_folder(setup, node->id, folder)) &&
        cli_create_file(CLI_PATH(folder, "ca.crt"), CLI_MODE_PUBLIC, ca) &&
        copy_from_ca_dir(setup, CERT_FILE(node, ".crt"), folder, CLI_MODE_PUBLIC) &&
        copy_from_ca_dir(setup, CERT_FILE(node, ".key"), folder, CLI_MODE_SECRET) &&
        cli_create_file(CLI_PATH(folder, "fencelockd.conf"), CLI_MODE_PUBLIC, fl_buf_str(&config));
    fl_buf_deinit(&config);
    return is_written;
}

static bool write_nodes(const struct setup *setup)
{
    struct ca_file ca;
    bool is_written = read_ca(setup->ca_dir, &ca);

    for (size_t i = setup->n_old; is_written && i < setup->n_nodes; i++)
        is_written = write_node(setup, &setup->nodes[i], fl_buf_str(&ca.with_lists));
    if (is_written && ca.has_key)
        cli_error("warning: %s/ca.crt also contains a private key, which the nodes' copies do not. "
                  "Remove the key from that file before you give it to anybody",
                  setup->ca_dir);
    ca_file_deinit(&ca);
    return is_written;
}

static void put_path_setting(struct fl_buf *to, const char *key, const char *path)
{
    char *absolute = cli_absolute_path(path);

    cli_put_setting(to, key, absolute);
    free(absolute);
}

/* ops.secret is created here, because the shell would create it readable for all users. */
static bool write_operator_files(const struct setup *setup)
{
    struct fl_buf config = FL_BUF_INIT;
    bool is_written;

    fl_buf_printf(&config, "endpoints = ");
    if (setup->shared_name[0] != '\0')
        fl_buf_printf(&config, "%s", SETUP_ADDRESS(setup->shared_name, FL_PORT_CLIENT));
    for (size_t i = 0; setup->shared_name[0] == '\0' && i < setup->n_nodes; i++)
        fl_buf_printf(&config, "%s%s", i != 0 ? "," : "",
                      SETUP_ADDRESS(setup->nodes[i].host, FL_PORT_CLIENT));
    fl_buf_put_u8(&config, '\n');
    put_path_setting(&config, "ca", CLI_PATH(setup->ca_dir, "ca.crt"));
    put_path_setting(&config, "credential_file", CLI_PATH(setup->dir, "ops.secret"));
    is_written = cli_create_file(CLI_PATH(setup->dir, "client.conf"), CLI_MODE_PUBLIC,
                                 fl_buf_str(&config)) &&
                 cli_create_file(CLI_PATH(setup->dir, "ops.secret"), 0600, FL_STR(""));
    fl_buf_deinit(&config);
    return is_written;
}

bool setup_write(struct setup *setup)
{
    for (size_t i = setup->n_old; i < setup->n_nodes; i++)
        describe_certificate(setup, &setup->nodes[i]);
    return check_all_unused(setup) && check_certificates(setup) &&
           (access(setup->dir, F_OK) == 0 || cli_create_folder(setup->dir)) &&
           create_certificates(setup) && write_nodes(setup) &&
           (setup->n_old != 0 || write_operator_files(setup));
}
