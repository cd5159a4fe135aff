#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "base/file.h"
#include "base/process.h"
#include "cli/cli.h"

static const struct cli_command *const commands[] = {
    &cli_run,
    &cli_acquire,
    &cli_extend,
    &cli_release,
    &cli_describe,
    &cli_history,
    &cli_ls,
    &cli_watch,
    &cli_sessions,
    &cli_waits,
    &cli_holds,
    &cli_status,
    &cli_top,
    &cli_bench,
    &cli_dev,
    &cli_test_node,
    &cli_force_release,
    &cli_end_session,
    &cli_transfer_leader,
    &cli_node,
    &cli_backup,
    &cli_restore,
    &cli_convert,
    &cli_init,
    &cli_cert,
    &cli_credential,
    &cli_placement,
    &cli_fence,
    &cli_kubernetes,
};

static void print_help(FILE *to)
{
    fputs("Usage: fencelock COMMAND [OPTIONS]\n"
          "\n"
          "Distributed locks with fencing tokens.\n"
          "\n"
          "Commands:\n",
          to);
    for (size_t i = 0; i < FL_ARRAY_LEN(commands); i++)
        fprintf(to, "  %-16s %s\n", commands[i]->name, commands[i]->summary);
    fputs("\n"
          "See \"fencelock COMMAND --help\" for options and examples. To try Fencelock, run\n"
          "\"fencelock dev\", and in another terminal:\n"
          "  fencelock run my-lock -- sh -c 'echo my token is $FENCELOCK_TOKEN'\n"
          "\n"
          "The client ports of the cluster come from --endpoints, FENCELOCK_ENDPOINTS, or\n"
          "endpoints in client.conf. The default is 127.0.0.1:3362. The credential comes from\n"
          "FENCELOCK_CREDENTIAL, the file FENCELOCK_CREDENTIAL_FILE, or credential_file in\n"
          "client.conf. This file is in ~/.config/fencelock or /etc/fencelock.\n"
          "\n"
          "Exit codes: 64 usage error, 69 cluster unreachable, 70 other error, 75 lock not\n"
          "granted, 76 lock lost, 77 permission denied.\n",
          to);
}

static const struct cli_command *find_command(const char *name)
{
    for (size_t i = 0; i < FL_ARRAY_LEN(commands); i++)
        if (strcmp(commands[i]->name, name) == 0)
            return commands[i];
    return NULL;
}

int main(int argc, char **argv)
{
    struct cli_common common = CLI_COMMON_INIT(NULL);
    int code;

    fl_open_standard_descriptors(); /* cron or a script may have closed them */
    signal(SIGCHLD, SIG_DFL);       /* if it is ignored, waitpid() misses children */
    if (argc < 2) {
        print_help(stderr);
        return CLI_EXIT_USAGE;
    }
    if (strcmp(argv[1], "--help") == 0 || strcmp(argv[1], "help") == 0) {
        print_help(stdout);
        return cli_finish(0);
    }
    if (strcmp(argv[1], "--version") == 0) {
        puts("fencelock " FL_VERSION);
        return cli_finish(0);
    }
    common.command = find_command(argv[1]);
    if (common.command == NULL) {
        fl_hide_credentials(argv[1]);
        fprintf(stderr, "fencelock: unknown command: %.*s%s\nSee: fencelock --help\n",
                (int)strcspn(argv[1], "="), argv[1],
                argv[1][0] == '-' ? ": put options after the command" : "");
        return CLI_EXIT_USAGE;
    }
    code = cli_finish(common.command->run(&common, argc - 1, argv + 1));
    fl_client_free(common.client);
    return code;
}
