/* `fencelock init`, `restore` and `convert` run fencelockd, which reads the configuration. */
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "cli/cli.h"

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
            "Creates the first node of a new cluster from the backup FILE, and exits. With -\n"
            "as FILE, it reads the standard input. DIR must be empty, or that of a node that\n"
            "never joined a cluster. Then start fencelockd with DIR, start the other nodes\n"
            "with empty directories, and add them with \"fencelock node add\".\n"
            "\n"
            "If a node has survived, stop it and give OLD_DIR, its data directory: that is\n"
            "usually newer than a backup, and is only read. After an interruption, repeat\n"
            "the command.\n"
            "\n"
            "The sessions of the backup end; its leases stay. New fencing tokens are higher\n"
            "than all earlier ones. Stop all nodes of the old cluster first: they would still\n"
            "grant locks.\n"
            "\n"
            "Options:\n"
            "  --min-token TOKEN          new fencing tokens are also higher than TOKEN\n"
            "  --old-cluster-stopped      what answers at an old address is no old node\n"
            "  --old-ttl TIME             wait this long (10s) for old locks, or for a longer\n"
            "                             TTL in the backup. 0 skips the wait: a holder that\n"
            "                             still runs then shares its lock\n"
            "  --leases-ended             no holder trusts an old lease any more\n"
            "  --cluster NAME             another name than the old one makes a test copy\n"
            "\n"
            "All options of fencelockd are accepted: see \"fencelockd --help\".\n"
            "\n"
            "Example:\n"
            "  fencelock restore backup.flb --node-id 1 --dir /var/lib/fencelock \\\n"
            "      --peer 1=10.0.0.1:3363\n",
    .run = restore,
};

static int convert(struct cli_common *common, int argc, char **argv)
{
    return run_daemon(common, "--convert", argc, argv);
}

const struct cli_command cli_convert = {
    .name = "convert",
    .summary = "create a new cluster from the data of release a5448a7",
    .help = "Usage: fencelock convert OLD_DIR... [--config FILE] --node-id ID --dir DIR\n"
            "                         --peer ID=HOST:PORT [OPTIONS]\n"
            "\n"
            "Creates the first node of a new cluster in DIR from a stopped cluster of release\n"
            "a5448a7, and exits. Give the data directories of all old nodes, or at least of a\n"
            "majority of the voters. Then start fencelockd with DIR, start the other nodes\n"
            "with empty directories, and add them with \"fencelock node add\".\n"
            "\n"
            "Access rules, sessions, holds, waits and lock delays are kept. New fencing tokens\n"
            "are higher than all earlier ones. Each OLD_DIR keeps its data, and is marked: it\n"
            "cannot be started or converted again. If it is a copy, copy its file \"identity\"\n"
            "back to the original afterwards. After an interruption, repeat the command.\n"
            "\n"
            "Fast locks of a cluster without Redis are not kept: stop their holders first.\n"
            "\n"
            "Options:\n"
            "  --cluster NAME             the name of the old cluster, which the new one keeps\n"
            "  --min-token TOKEN          new fencing tokens are also higher than TOKEN\n"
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
    return run_daemon(common, "--init", argc, argv);
}

const struct cli_command cli_init = {
    .name = "init",
    .summary = "create a new cluster",
    .help =
        "Usage: fencelock init --config FILE\n"
        "       fencelock init --peer ID=HOST:PORT... [OPTIONS]\n"
        "\n"
        "Creates a new cluster from running nodes with empty directories, and waits until\n"
        "it has a leader. Start all nodes with the same list of peers first; missing\n"
        "nodes are printed. If the cluster already exists, nothing changes.\n"
        "\n"
        "Fencing tokens start at the clock, with 15 digits, so they are higher than those\n"
        "of a lost cluster. If there was one, stop all holders of its locks first.\n"
        "\n"
        "Options:\n"
        "  --config FILE              read the peers from a node's configuration file\n"
        "  --min-token TOKEN          fencing tokens are also higher than TOKEN\n"
        "\n"
        "All options of fencelockd are accepted: see \"fencelockd --help\".\n"
        "\n"
        "Example:\n"
        "  fencelock init --peer 1=10.0.0.1:3363 --peer 2=10.0.0.2:3363 --peer 3=10.0.0.3:3363\n",
    .run = init,
};
