/* Prints what `fencelock setup` has written, and the commands that are left. */
#include <stdio.h>
#include <string.h>

#include "cli/cli.h"
#include "cli/keys/cert.h"
#include "cli/keys/setup.h"
#include "cli/new_files.h"

static void put_node_steps(struct fl_buf *to, const struct setup *setup,
                           const struct setup_node *node)
{
    bool is_ipv6 = strchr(node->host, ':') != NULL;
    char folder[PATH_MAX];

    fl_buf_printf(to, "  scp ");
    cli_put_quoted(to, setup_node_folder(setup, node->id, folder));
    fl_buf_printf(to, is_ipv6 ? "/* 'root@[%s]:%s'\n" : "/* root@%s:%s\n", node->host,
                  SETUP_NODE_DIR);
    fl_buf_printf(to, "  ssh root@%s systemctl enable --now fencelockd\n", node->host);
}

static void put_operator_command(struct fl_buf *to, const struct setup *setup)
{
    fl_buf_printf(to, "  FENCELOCK_CLIENT_CONFIG=");
    cli_put_quoted(to, CLI_PATH(setup->dir, "client.conf"));
    fl_buf_printf(to, " fencelock ");
}

static void put_steps_of_new_cluster(struct fl_buf *to, const struct setup *setup)
{
    fl_buf_printf(to,
                  "\nForm the cluster, with the administrator ops:\n"
                  "  ssh root@%s fencelock init --config " SETUP_NODE_DIR
                  "/fencelockd.conf --admin ops >> ",
                  setup->nodes[0].host);
    cli_put_quoted(to, CLI_PATH(setup->dir, "ops.secret"));
    fl_buf_printf(to, "\n\nAdd a team, and write the folder for its application:\n");
    put_operator_command(to, setup);
    fl_buf_printf(to, "team add payments --folder payments\n");
}

static void put_steps_of_added_nodes(struct fl_buf *to, const struct setup *setup)
{
    fl_buf_printf(to, "\nAdd each node to the cluster:\n");
    for (size_t i = setup->n_old; i < setup->n_nodes; i++) {
        put_operator_command(to, setup);
        fl_buf_printf(to, "node add %u=%s\n", setup->nodes[i].id,
                      SETUP_ADDRESS(setup->nodes[i].host, FL_PORT_PEER));
    }
    fl_buf_printf(to,
                  "\nThen update the other nodes' peers and the clients' endpoints: see \"After a "
                  "change\nof members\" in docs/operations/cluster.md.\n");
}

/* All new certificates have the same CA, and the first one expires first. */
static const struct certificate *first_certificate(const struct setup *setup)
{
    return &setup->nodes[setup->n_old].certificate;
}

static void put_omitted_names(struct fl_buf *to, const struct setup *setup)
{
    const struct certificate *first = first_certificate(setup);
    struct fl_buf names = FL_BUF_INIT;

    for (size_t i = setup->n_old; i < setup->n_nodes; i++)
        if (setup->nodes[i].certificate.lacks_name)
            fl_buf_printf(&names, " %s", setup->nodes[i].name);
    for (size_t i = 0; i < first->n_optional_hosts; i++)
        if (first->left_out & 1u << i)
            fl_buf_printf(&names, " %s", first->optional_hosts[i]);
    if (names.len != 0)
        fl_buf_printf(
            to,
            "The CA forbids these names, so the certificates are not valid for them:%.*s\n"
            "The cluster works without them. Connect to a node by its host, even from "
            "that machine.\n",
            FL_STR_ARGS(fl_buf_str(&names)));
    fl_buf_deinit(&names);
}

void setup_print_steps(const struct setup *setup, bool has_new_ca)
{
    struct fl_buf text = FL_BUF_INIT;
    char until[CLI_EXPIRY_BYTES];

    fl_buf_printf(&text,
                  "%s the CA in %s. Keep %s/ca.key secret: it can sign for any identity.\n"
                  "Wrote a folder for each node to %s.\n"
                  "The certificates are valid until %s%s.\n",
                  has_new_ca ? "Created" : "Used", setup->ca_dir, setup->ca_dir, setup->dir,
                  cli_format_expiry(first_certificate(setup), until),
                  cli_explain_expiry(first_certificate(setup)));
    put_omitted_names(&text, setup);
    if (setup->shared_name[0] != '\0')
        fl_buf_printf(&text, "In DNS, give %s the addresses of all nodes.\n", setup->shared_name);
    fl_buf_printf(&text, "\nInstall fencelockd on each host. Then copy its files, and start it:\n");
    for (size_t i = setup->n_old; i < setup->n_nodes; i++)
        put_node_steps(&text, setup, &setup->nodes[i]);
    (setup->n_old == 0 ? put_steps_of_new_cluster : put_steps_of_added_nodes)(&text, setup);
    printf("%.*s", FL_STR_ARGS(fl_buf_str(&text)));
    fl_buf_deinit(&text);
}

void setup_print_json(const struct setup *setup)
{
    json_t *nodes = json_array();
    char folder[PATH_MAX], until[CLI_EXPIRY_BYTES];

    for (size_t i = setup->n_old; i < setup->n_nodes; i++) {
        const struct setup_node *node = &setup->nodes[i];

        json_array_append_new(nodes, json_pack("{s:i, s:s, s:s}", "node_id", (int)node->id, "host",
                                               node->host, "folder",
                                               setup_node_folder(setup, node->id, folder)));
    }
    cli_print_json(json_pack("{s:s, s:s, s:s, s:o}", "ca", CLI_PATH(setup->ca_dir, "ca.crt"),
                             "client_config", CLI_PATH(setup->dir, "client.conf"), "until",
                             cli_format_expiry(first_certificate(setup), until), "nodes", nodes));
}
