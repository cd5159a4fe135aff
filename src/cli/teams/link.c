/* For the peer port, fencelockd runs as a private gateway. It listens on a loopback port, and tells
 * only this process the secret that opens it. */
#include "cli/teams/link.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>

#include "cli/daemon.h"

void cli_peer_port_add(struct cli_peer_port *port, const char *argument)
{
    port->arguments = fl_xrealloc(port->arguments, (port->n + 2) * sizeof *port->arguments);
    port->arguments[port->n++] = argument;
    port->arguments[port->n] = NULL;
}

void cli_node_option(struct cli_common *common, const struct cli_option *option, char *text)
{
    static const char *const names[] = {"--config",   "--peer",    "--peers",  "--cluster",
                                        "--tls-cert", "--tls-key", "--tls-ca", "--peer-name"};

    for (size_t i = 0; i < FL_ARRAY_LEN(names); i++)
        if (strcmp(names[i] + 2, option->name) == 0)
            cli_peer_port_add(option->value, names[i]);
    cli_peer_port_add(option->value, text);
    common->uses_peer_port = true;
}

/* They describe the way to the client port, which is not the way to the private gateway. */
static void forget_client_variables(void)
{
    static const char *const names[] = {"FENCELOCK_CA",         "FENCELOCK_CERT",
                                        "FENCELOCK_KEY",        "FENCELOCK_SERVER_NAME",
                                        "FENCELOCK_CREDENTIAL", "FENCELOCK_CREDENTIAL_FILE",
                                        "FENCELOCK_CLUSTER_ID", "FENCELOCK_REDIS"};

    for (size_t i = 0; i < FL_ARRAY_LEN(names); i++)
        unsetenv(names[i]);
}

static int open_peer_port(struct cli_common *common, struct cli_peer_port *port)
{
    static char endpoint[64]; /* `common` keeps it */
    char line[256] = "", secret[128];
    int ends[2];
    FILE *from;

    if (common->endpoints != NULL)
        return cli_usage_error(common, "--endpoints cannot be combined with a node's settings, "
                                       "which name the peer ports");
    if (pipe2(ends, O_CLOEXEC) != 0 || (from = fdopen(ends[0], "r")) == NULL)
        return cli_error("cannot run fencelockd: %s", strerror(errno));
    port->gateway =
        cli_daemon_start((const char *const[]){"--access-gateway", NULL}, port->arguments, ends[1]);
    close(ends[1]);
    (void)!fgets(line, sizeof line, from);
    fclose(from);
    if (sscanf(line, "ready gateway grpc=%63s secret=%127s", endpoint, secret) != 2)
        return CLI_EXIT_USAGE; /* fencelockd has said why */
    forget_client_variables();
    common->endpoints = endpoint;
    return cli_connect(common, &(struct fl_client_options){.credential = secret})
               ? 0
               : common->exit_code;
}

int cli_link_open(struct cli_common *common, struct cli_peer_port *port)
{
    if (port->arguments != NULL)
        return open_peer_port(common, port);
    return cli_connect(common, NULL) ? cli_check_one_cluster(common) : common->exit_code;
}

void cli_link_close(struct cli_common *common, struct cli_peer_port *port)
{
    fl_client_free(common->client);
    common->client = NULL;
    if (port->gateway > 0) { /* it stores nothing */
        kill(port->gateway, SIGKILL);
        waitpid(port->gateway, NULL, 0);
    }
    free(port->arguments);
}
