#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/file.h"
#include "base/process.h"
#include "base/value.h"
#include "cli/cli.h"

static const struct group {
    const char *title;
    const struct cli_command *commands[10]; /* ends with NULL */
} groups[] = {
    {"Take locks", {&cli_run, &cli_acquire, &cli_extend, &cli_release}},
    {"Inspect locks and clients",
     {&cli_describe, &cli_ls, &cli_history, &cli_watch, &cli_holds, &cli_waits, &cli_sessions}},
    {"Free a stuck lock", {&cli_force_release, &cli_end_session}},
    {"Develop and test", {&cli_dev, &cli_test_node, &cli_fence, &cli_bench}},
    {"Set up a cluster", {&cli_setup, &cli_init, &cli_cert, &cli_credential}},
    {"Give access", {&cli_team, &cli_access}},
    {"Operate a cluster",
     {&cli_status, &cli_top, &cli_node, &cli_transfer_leader, &cli_placement, &cli_kubernetes}},
    {"Back up and recover", {&cli_backup, &cli_restore, &cli_convert}},
};

static void print_help(FILE *to)
{
    fputs("Usage: fencelock COMMAND [OPTIONS]\n"
          "\n"
          "Distributed locks with fencing tokens.\n",
          to);
    for (size_t i = 0; i < FL_ARRAY_LEN(groups); i++) {
        fprintf(to, "\n%s:\n", groups[i].title);
        for (const struct cli_command *const *c = groups[i].commands; *c != NULL; c++)
            fprintf(to, "  %-16s %s\n", (*c)->name, (*c)->summary);
    }
    fputs("\n"
          "See \"fencelock COMMAND --help\" for options and examples. To try Fencelock, run\n"
          "\"fencelock dev\", and then run this in another terminal:\n"
          "  fencelock run my-lock -- sh -c 'echo my token is $FENCELOCK_TOKEN'\n"
          "\n"
          "Environment:\n"
          "  FENCELOCK_ENDPOINTS        client addresses of the nodes, as HOST:PORT,...\n"
          "                             (default 127.0.0.1:3362)\n"
          "  FENCELOCK_CREDENTIAL       your secret, from \"fencelock team add\"\n"
          "  FENCELOCK_CREDENTIAL_FILE  file that contains your secret\n"
          "  FENCELOCK_CA               turns on TLS. Set it to a file of CA certificates,\n"
          "                             or to \"system\" to use the system's CAs\n"
          "  FENCELOCK_CERT             file with your TLS client certificate\n"
          "  FENCELOCK_KEY              file with the private key of FENCELOCK_CERT\n"
          "  FENCELOCK_SERVER_NAME      name to expect in the nodes' certificates, if it\n"
          "                             differs from their host names\n"
          "\n"
          "You can also put the settings endpoints, credential_file, ca, cert, key and\n"
          "server_name in the file client.conf, in ~/.config/fencelock or /etc/fencelock.\n"
          "This file is ignored if FENCELOCK_ENDPOINTS is set.\n"
          "\n"
          "Exit codes: 64 usage error, 69 cluster unreachable, 70 other error, 75 lock not\n"
          "granted, 76 lock lost, 77 permission denied.\n",
          to);
}

static const struct cli_command *find_command(const char *name)
{
    for (size_t i = 0; i < FL_ARRAY_LEN(groups); i++)
        for (const struct cli_command *const *c = groups[i].commands; *c != NULL; c++)
            if (strcmp((*c)->name, name) == 0)
                return *c;
    return NULL;
}

/* Also knows the commands that people type from their habits with etcdctl and consul. */
static const char *advice_for_unknown(const char *name)
{
    static const struct {
        const char *names, *advice;
    } habits[] = {
        {"lock", ": to run a command under a lock, use \"fencelock run NAME -- COMMAND\""},
        {"unlock",
         ": use \"fencelock release\", or \"fencelock force-release\" for a stuck holder"},
        {"list", ": use \"fencelock ls\""},
        {"user role acl teams", ": use \"fencelock team\", as in \"fencelock team add payments\""},
        {"member members", ": use \"fencelock node\", as in \"fencelock node ls\""},
    };

    for (size_t i = 0; i < FL_ARRAY_LEN(habits); i++)
        if (fl_value_is(fl_str_from(name), habits[i].names))
            return habits[i].advice;
    return name[0] == '-' ? ": put options after the command" : "";
}

static void exit_as_failed(void)
{
    _exit(CLI_EXIT_FAILED);
}

/* Jansson reports a failed allocation as NULL, which its other functions accept as an empty value,
 * so a command would print a part of its result and succeed. */
static void exit_when_out_of_memory(void)
{
    fl_alloc_set_ending(exit_as_failed);
    json_set_alloc_funcs(fl_xalloc, free);
}

int main(int argc, char **argv)
{
    struct cli_common common = CLI_COMMON_INIT(NULL);
    char help[] = "--help";
    int code;

    fl_open_standard_descriptors(); /* cron or a script may have closed them */
    signal(SIGCHLD, SIG_DFL);       /* if it is ignored, waitpid() misses children */
    exit_when_out_of_memory();
    if (argc < 2) {
        print_help(stderr);
        return CLI_EXIT_USAGE;
    }
    if (strcmp(argv[1], help) == 0 || strcmp(argv[1], "help") == 0 || strcmp(argv[1], "-h") == 0) {
        common.command = argc > 2 ? find_command(argv[2]) : NULL;
        if (common.command != NULL)
            return cli_finish(common.command->run(&common, 2, (char *[]){argv[2], help, NULL}));
        print_help(stdout);
        return cli_finish(0);
    }
    if (strcmp(argv[1], "--version") == 0 || strcmp(argv[1], "version") == 0) {
        puts("fencelock " FL_VERSION);
        return cli_finish(0);
    }
    common.command = find_command(argv[1]);
    if (common.command == NULL) {
        fl_hide_credentials(argv[1]);
        fprintf(stderr, "fencelock: unknown command: %.*s%s\nSee: fencelock --help\n",
                (int)strcspn(argv[1], "="), argv[1], advice_for_unknown(argv[1]));
        return CLI_EXIT_USAGE;
    }
    code = cli_finish(common.command->run(&common, argc - 1, argv + 1));
    fl_client_free(common.client);
    return code;
}
