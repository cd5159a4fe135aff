/* `fencelock init`, `restore` and `convert` run fencelockd, which reads the configuration. */
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "cli/cli.h"
#include "cli/teams/first_admin.h"

static bool asks_for_help(int argc, char **argv)
{
    for (int i = 1; i < argc; i++)
        if (strcmp(argv[i], "--help") == 0)
            return true;
    return false;
}

static int run_daemon(const struct cli_common *common, const char *option, int argc, char **argv)
{
    char program[PATH_MAX], **args = fl_xcalloc((size_t)argc + 3, sizeof *args);
    char name[32]; /* begins the messages of fencelockd */
    int n_args = 0;

    if (argc < 2 || asks_for_help(argc, argv)) {
        fputs(common->command->help, argc < 2 ? stderr : stdout);
        free(args);
        return argc < 2 ? CLI_EXIT_USAGE : 0;
    }
    snprintf(name, sizeof name, "fencelock %s", common->command->name);
    args[n_args++] = name;
    args[n_args++] = (char *)(uintptr_t)option;
    for (int i = 1; i < argc; i++)
        args[n_args++] = argv[i];
    cli_find_daemon(program);
    execvp(program, args);
    free(args);
    fprintf(stderr, "fencelock %s: cannot run fencelockd: %s\n", common->command->name,
            strerror(errno));
    return CLI_EXIT_FAILED;
}

static int restore(struct cli_common *common, int argc, char **argv)
{
    return run_daemon(common, "--restore", argc, argv);
}

const struct cli_command cli_restore = {
    .name = "restore",
    .summary = "create a new cluster from a backup",
    .help = "Usage: fencelock restore FILE|OLD_DIR [--config FILE] --node-id ID --dir DIR\n"
            "                         --peer ID=HOST:PORT [OPTIONS]\n"
            "\n"
            "Creates a new cluster from the backup FILE, after the old cluster was lost. If\n"
            "FILE is \"-\", the backup is read from standard input. Follow these steps:\n"
            "  1. Stop all nodes of the old cluster, so that they cannot grant locks.\n"
            "     Also stop the holders of leases, and confirm that with --leases-ended.\n"
            "  2. Run this command on one machine. It writes the first node's data to DIR.\n"
            "  3. Start fencelockd with the same --dir, --cluster, --node-id and --peer.\n"
            "  4. Start the other nodes with that --cluster name and empty directories.\n"
            "  5. Add each of them with \"fencelock node add\".\n"
            "\n"
            "DIR must be empty, or belong to a node that never joined a cluster. If the\n"
            "command is interrupted, run it again.\n"
            "\n"
            "If an old node has survived, stop it and pass its data directory (OLD_DIR)\n"
            "instead of FILE. That directory is usually newer than a backup. The command does\n"
            "not change it.\n"
            "\n"
            "Sessions in the backup are ended, and their locks are released. Leases in the\n"
            "backup (locks held for a fixed time) stay held. New fencing tokens are higher\n"
            "than all earlier ones.\n"
            "\n"
            "Options:\n"
            "  --config FILE              read the node's settings from this file\n"
            "  --access FILE              the access document of the new cluster. Required if\n"
            "                             the backup has one, because it may be outdated.\n"
            "                             Instead of a file, \"no-secrets\" keeps only its\n"
            "                             rights and limits, and \"backup\" keeps all of it\n"
            "  --min-token TOKEN          make sure that new fencing tokens are higher than\n"
            "                             TOKEN\n"
            "  --old-cluster-stopped      confirm that all old nodes are stopped. Use this if\n"
            "                             the restore is refused because an unrelated program\n"
            "                             now listens at an old node's address\n"
            "  --old-ttl TIME             how long to wait for the old cluster's locks to\n"
            "                             expire (default 10s). If the backup records a\n"
            "                             longer TTL, the wait is that long. 0 skips the\n"
            "                             wait, which is safe only if all old lock holders\n"
            "                             have stopped\n"
            "  --leases-ended             confirm that no client still relies on a lease from\n"
            "                             the old cluster. Use it with --old-ttl. Without\n"
            "                             it, the restore waits for the old cluster's\n"
            "                             lease_max (30 days by default), or fails if that\n"
            "                             time exceeds an hour\n"
            "  --cluster NAME             name of the new cluster (default fencelock). Pass\n"
            "                             the old name to replace the old cluster. Any other\n"
            "                             name creates a copy for testing, without checking\n"
            "                             that the old cluster has stopped\n"
            "\n"
            "All options of fencelockd are accepted: see \"fencelockd --help\".\n"
            "\n"
            "Example:\n"
            "  fencelock restore backup.flb --cluster prod --node-id 1 \\\n"
            "      --dir /var/lib/fencelock --peer 1=10.0.0.1:3363 \\\n"
            "      --leases-ended --old-ttl 10s\n",
    .run = restore,
};

static int convert(struct cli_common *common, int argc, char **argv)
{
    return run_daemon(common, "--convert", argc, argv);
}

const struct cli_command cli_convert = {
    .name = "convert",
    .summary = "create a new cluster from the data of the first release",
    .help = "Usage: fencelock convert OLD_DIR... [--config FILE] --node-id ID --dir DIR\n"
            "                         --peer ID=HOST:PORT [OPTIONS]\n"
            "\n"
            "Converts the data of a stopped cluster that ran the early release a5448a7. Pass\n"
            "the data directories of all old nodes, or of at least a majority of the voters.\n"
            "The command writes the first node of a new cluster to DIR. If it is interrupted,\n"
            "run it again.\n"
            "\n"
            "Afterwards, start fencelockd with DIR, start the other nodes with empty\n"
            "directories, and add them with \"fencelock node add\".\n"
            "\n"
            "The new cluster keeps the access rules, sessions, held locks, waiting requests\n"
            "and lock delays. New fencing tokens are higher than all earlier ones. If the old\n"
            "cluster had no Redis, its fast locks are lost, so stop their holders first.\n"
            "\n"
            "Each OLD_DIR keeps its data, but is marked so that it cannot be started or\n"
            "converted again. The mark is in the file \"identity\". If you converted a copy of\n"
            "a directory, mark the original too, by copying \"identity\" into it.\n"
            "\n"
            "Options:\n"
            "  --cluster NAME             name of the old cluster; the new cluster keeps it\n"
            "  --min-token TOKEN          make sure that new fencing tokens are higher than\n"
            "                             TOKEN\n"
            "\n"
            "All options of fencelockd are accepted: see \"fencelockd --help\".\n"
            "\n"
            "Example:\n"
            "  fencelock convert old/1 old/2 old/3 --node-id 1 --dir /var/lib/fencelock \\\n"
            "      --peer 1=10.0.0.1:3363\n",
    .run = convert,
};

static int init(struct cli_common *common, int argc, char **argv)
{
    if (cli_wants_first_admin(argc, argv) && !asks_for_help(argc, argv))
        return cli_init_with_admin(common, argc, argv);
    return run_daemon(common, "--init", argc, argv);
}

const struct cli_command cli_init = {
    .name = "init",
    .summary = "create a new cluster",
    .help =
        "Usage: fencelock init --config FILE [--admin NAME]\n"
        "       fencelock init --peer ID=HOST:PORT... [OPTIONS]\n"
        "\n"
        "Creates a new cluster, waits until it has a leader, and prints its ID. First\n"
        "start all nodes with empty directories and the same list of peers, as \"fencelock\n"
        "setup\" describes. The command prints which nodes it is still waiting for. If the\n"
        "cluster already exists, nothing changes.\n"
        "\n"
        "The first fencing token is a 15-digit number based on the current time, so it is\n"
        "higher than the tokens of any earlier cluster. If you are replacing a lost\n"
        "cluster, first stop all clients that still hold its locks.\n"
        "\n"
        "Options:\n"
        "  --config FILE              read the peers from a node's configuration file\n"
        "  --admin NAME               also create the access document, in which only NAME\n"
        "                             has rights, and print only NAME's secret. You can\n"
        "                             repeat the command until the document exists\n"
        "  --no-secret                NAME has a client certificate instead of a secret\n"
        "  --days N                   the secret expires after N days (default: never)\n"
        "  --min-token TOKEN          make sure that fencing tokens are higher than TOKEN\n"
        "\n"
        "All options of fencelockd are accepted: see \"fencelockd --help\".\n"
        "\n"
        "Examples:\n"
        "  fencelock init --config /etc/fencelock/fencelockd.conf --admin ops > ops.secret\n"
        "  fencelock init --peer 1=10.0.0.1:3363 --peer 2=10.0.0.2:3363 --peer 3=10.0.0.3:3363\n",
    .run = init,
};
