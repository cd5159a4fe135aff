/* `fencelock setup`: reads and checks all arguments, before any file is written. */
#include "cli/keys/setup.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/file.h"
#include "base/value.h"
#include "cli/cli.h"
#include "cli/keys/cert.h"
#include "cli/new_files.h"

#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-."
/* A certificate's name has at most 63 bytes, and ends with "-" and the node's ID. */
#define CLUSTER_LEN_MAX 57
#define ZONE_LEN_MAX    63

struct setup_command {
    struct cli_common *common;
    struct setup setup;
    const char *cluster, *shared_name; /* as given; NULL: not given */
    const char *zones[SETUP_NODES_MAX];
    size_t n_zones;
    bool adds_nodes;
};

/* ---- Hosts ---- */

static bool is_ip_address(const char *host, bool *ret_is_wildcard)
{
    static const uint8_t zeros[16];
    uint8_t bytes[16] = {0};
    bool is_address = inet_pton(AF_INET, host, bytes) == 1 || inet_pton(AF_INET6, host, bytes) == 1;

    *ret_is_wildcard = is_address && memcmp(bytes, zeros, sizeof zeros) == 0;
    return is_address;
}

static bool is_dns_name(const char *host)
{
    return host[strspn(host, NAME_CHARACTERS "_")] == '\0' && strchr("-.", host[0]) == NULL &&
           strstr(host, "..") == NULL && host[strspn(host, "0123456789.")] != '\0';
}

/* `out` has SETUP_HOST_BYTES. */
static bool read_host(struct cli_common *common, const char *text, char *out)
{
    size_t len = strlen(text);
    bool has_brackets = text[0] == '[' && text[len - 1] == ']', is_wildcard = false;

    snprintf(out, SETUP_HOST_BYTES, "%.*s", (int)len - 2 * has_brackets, text + has_brackets);
    if (len >= SETUP_HOST_BYTES || !(is_ip_address(out, &is_wildcard) || is_dns_name(out)))
        cli_usage_error(common,
                        "\"%.100s\" is neither a host name nor an IP address: give it without a "
                        "port or a user",
                        text);
    else if (is_wildcard)
        cli_usage_error(common, "%s is no machine's address: give the one that other machines use",
                        text);
    return common->exit_code == -1;
}

static unsigned next_id(const struct setup *setup)
{
    unsigned highest = 0;

    for (size_t i = 0; i < setup->n_nodes; i++)
        highest = setup->nodes[i].id > highest ? setup->nodes[i].id : highest;
    return highest + 1;
}

/* `text` is HOST or ID=HOST. */
static bool add_node(struct cli_common *common, struct setup *setup, const char *text)
{
    const char *equals = strchr(text, '=');
    struct setup_node node = {0};
    uint64_t id = next_id(setup);

    if (equals != NULL &&
        !fl_str_to_number((struct fl_str){text, (size_t)(equals - text)}, UINT32_MAX, &id))
        id = 0;
    if (id == 0 || id > SETUP_NODE_ID_MAX)
        cli_usage_error(common, "\"%.100s\" must be HOST or ID=HOST, with an ID from 1 to %d", text,
                        SETUP_NODE_ID_MAX);
    else if (setup->n_nodes == SETUP_NODES_MAX)
        cli_usage_error(common, "too many hosts: a cluster has at most %d nodes", SETUP_NODES_MAX);
    if (common->exit_code != -1 ||
        !read_host(common, equals != NULL ? equals + 1 : text, node.host))
        return false;
    node.id = (unsigned)id;
    for (size_t i = 0; i < setup->n_nodes; i++) {
        const struct setup_node *other = &setup->nodes[i];

        if (other->id == node.id || strcasecmp(other->host, node.host) == 0) {
            cli_usage_error(
                common, "%s: node %u is on %s already. Each node needs its own ID and host%s", text,
                other->id, other->host,
                i < setup->n_old ? ". If that node was removed, delete its folder" : "");
            return false;
        }
    }
    setup->nodes[setup->n_nodes++] = node;
    return true;
}

static bool add_nodes(struct setup_command *o, int argc, char **argv)
{
    struct setup *setup = &o->setup;
    size_t n_new;

    for (int i = optind; i < argc; i++)
        for (char *rest = argv[i], *item; (item = fl_value_next_item(&rest, true)) != NULL;)
            if (!add_node(o->common, setup, item))
                return false;
    n_new = setup->n_nodes - setup->n_old;
    if (n_new == 0)
        cli_usage_error(o->common, "missing argument: the HOST of each node");
    else if (o->n_zones != 0 && o->n_zones != n_new)
        cli_usage_error(
            o->common,
            "--zones needs one zone for each host, in the same order: it has %zu, for %zu",
            o->n_zones, n_new);
    for (size_t i = 0; i < n_new; i++)
        setup->nodes[setup->n_old + i].zone = o->zones[i];
    return o->common->exit_code == -1;
}

/* ---- Options ---- */

static bool is_one_line(const char *text)
{
    return fl_str_is_utf8(fl_str_from(text)) && !fl_str_has_control(fl_str_from(text));
}

static void take_zones(struct cli_common *common, const struct cli_option *option, char *text)
{
    struct setup_command *o = option->value;

    for (const char *zone; common->exit_code == -1 && (zone = strsep(&text, ",")) != NULL;) {
        zone += strspn(zone, " ");
        if (zone[0] == '\0' || strlen(zone) > ZONE_LEN_MAX || !is_one_line(zone))
            cli_usage_error(common, "--zones: a zone must be 1 to %d bytes of text", ZONE_LEN_MAX);
        else if (o->n_zones == SETUP_NODES_MAX)
            cli_usage_error(common, "--zones: a cluster has at most %d nodes", SETUP_NODES_MAX);
        else
            o->zones[o->n_zones++] = zone;
    }
}

static bool check_cluster_name(struct cli_common *common, const char *name)
{
    if (strchr("-.", name[0]) != NULL || strlen(name) > CLUSTER_LEN_MAX ||
        name[strspn(name, NAME_CHARACTERS)] != '\0')
        cli_usage_error(
            common,
            "the cluster's name must have 1 to %d letters, digits, hyphens and dots, and "
            "begin with a letter or a digit",
            CLUSTER_LEN_MAX);
    return common->exit_code == -1;
}

static bool read_shared_name(struct setup_command *o)
{
    if (o->shared_name == NULL)
        return true;
    if (read_host(o->common, o->shared_name, o->setup.shared_name) &&
        strchr(o->setup.shared_name, ':') != NULL)
        cli_usage_error(o->common, "--name cannot be an IPv6 address: give it a name in DNS");
    return o->common->exit_code == -1;
}

/* The absolute paths go into client.conf. */
static bool check_path(struct cli_common *common, const char *path)
{
    char *absolute = cli_absolute_path(path);

    if (!is_one_line(absolute))
        cli_usage_error(common, "the paths of --dir and --ca must be one line of UTF-8 text");
    free(absolute);
    return common->exit_code == -1;
}

/* A new CA, or another cluster's, would be trusted by none of the nodes that the operator has in
 * mind. */
static bool check_ca(const struct setup_command *o, bool is_named)
{
    const struct setup *setup = &o->setup;

    if (!certificate_has_ca(setup->ca_dir) && (is_named || o->adds_nodes))
        cli_usage_error(o->common, "%s has no CA: set --ca to the directory with ca.crt and ca.key",
                        FL_PATH_SHOWN(setup->ca_dir));
    else if (o->adds_nodes && !is_named && !setup_has_ca_of_old_nodes(setup))
        cli_usage_error(
            o->common,
            "the nodes in %s have another ca.crt than certs: set --ca to the directory of their "
            "CA. If you have only renewed it or revoked a certificate, that is --ca certs",
            FL_PATH_SHOWN(setup->dir));
    return o->common->exit_code == -1;
}

/* Returns the exit code. */
static int plan(struct setup_command *o, int argc, char **argv)
{
    struct cli_common *common = o->common;
    struct setup *setup = &o->setup;
    bool is_ca_named = setup->ca_dir != NULL;

    if (o->cluster != NULL && !check_cluster_name(common, o->cluster))
        return common->exit_code;
    snprintf(setup->cluster, sizeof setup->cluster, "%s",
             o->cluster != NULL ? o->cluster : SETUP_DEFAULT_CLUSTER);
    if (setup->dir == NULL)
        setup->dir = o->cluster != NULL ? o->cluster : "cluster";
    if (!is_ca_named)
        setup->ca_dir = "certs";
    if (o->adds_nodes && !setup_read_old_nodes(setup))
        return CLI_EXIT_FAILED;
    if (o->cluster != NULL && strcmp(o->cluster, setup->cluster) != 0)
        return cli_usage_error(common, "the nodes in %s belong to the cluster \"%s\": check --dir",
                               FL_PATH_SHOWN(setup->dir), setup->cluster);
    if (!check_cluster_name(common, setup->cluster) || !check_path(common, setup->dir) ||
        !check_path(common, setup->ca_dir) || !read_shared_name(o) || !add_nodes(o, argc, argv) ||
        !check_ca(o, is_ca_named))
        return common->exit_code;
    return 0;
}

static int setup(struct cli_common *common, int argc, char **argv)
{
    struct setup_command o = {.common = common};
    const struct cli_option options[] = {{"name", cli_text, &o.shared_name},
                                         {"zones", take_zones, &o},
                                         {"cluster", cli_text, &o.cluster},
                                         {"ca", cli_path, &o.setup.ca_dir},
                                         {"dir", cli_path, &o.setup.dir},
                                         {"add", cli_flag, &o.adds_nodes},
                                         {0}};
    int code = cli_parse(common, argc, argv, options) ? plan(&o, argc, argv) : common->exit_code;
    bool has_new_ca;

    if (common->exit_code != -1 || code != 0)
        return code;
    has_new_ca = !certificate_has_ca(o.setup.ca_dir);
    if (!setup_write(&o.setup))
        return CLI_EXIT_FAILED;
    if (common->json)
        setup_print_json(&o.setup);
    else
        setup_print_steps(&o.setup, has_new_ca);
    return 0;
}

const struct cli_command cli_setup = {
    .name = "setup",
    .summary = "write the configuration and certificates of a secured cluster",
    .help = "Usage: fencelock setup HOST... [OPTIONS]\n"
            "       fencelock setup --add HOST... [OPTIONS]\n"
            "\n"
            "Writes a folder for each node, with all that belongs in its /etc/fencelock, and\n"
            "a client.conf for you. Then it prints the commands that start the cluster. It\n"
            "connects to no machine, and writes nothing if a certificate would not work. The\n"
            "only file that it overwrites is ca_only.pem (see \"fencelock cert --help\").\n"
            "\n"
            "HOST is the name or IP address at which other machines reach a node. The nodes\n"
            "get the IDs 1, 2, 3 and so on, unless you write ID=HOST.\n"
            "\n"
            "Options:\n"
            "  --name NAME                a DNS name with the addresses of all nodes. Clients\n"
            "                             then need no change when you replace a node\n"
            "  --zones ZONE,...           the zone of each HOST, in the same order\n"
            "  --cluster NAME             name of the cluster (default fencelock)\n"
            "  --ca DIR                   use the CA in DIR/ca.crt and DIR/ca.key. The default\n"
            "                             is the CA in certs, which is created if necessary\n"
            "  --dir DIR                  where to write the folders (default: the NAME of\n"
            "                             --cluster, or cluster)\n"
            "  --add                      write folders for more nodes of the cluster in DIR\n"
            "  --json                     print the result as JSON\n"
            "  --help                     show this help\n"
            "\n"
            "Examples:\n"
            "  fencelock setup 10.0.0.1 10.0.0.2 10.0.0.3\n"
            "  fencelock setup eu-1 eu-2 eu-3 --cluster eu --name locks.example --zones a,b,c\n"
            "  fencelock setup --add 10.0.0.4\n",
    .run = setup,
    .is_local = true,
};
