#include "cli/kubernetes/kube_rehearsal.h"

#include <errno.h>
#include <ftw.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>

#include <fencelock/inspect.h>

#include "base/clock.h"
#include "cli/cli.h"
#include "cli/daemon.h"

#define ENDPOINT  "127.0.0.1:3362"
#define PAUSE_US  100000
#define UNCHANGED "; no node was stopped"

static void add_word(struct fl_buf *list, const char *word)
{
    fl_buf_put(list, &word, sizeof word);
}

static const char *const *finish_list(struct fl_buf *list)
{
    add_word(list, NULL);
    return (const char *const *)(const void *)list->data;
}

/* Adds the options of the copy's node. Of the real nodes' options, it gets only those that decide
 * who a client is, so it reaches neither these nodes nor their Redis. */
static void add_node_options(struct fl_buf *list, const char *folder,
                             const char *const *node_options)
{
    static const char *const own[] = {"--cluster=restore-rehearsal", "--node-id=1",
                                      "--peer=1=127.0.0.1:3363",     "--peer-listen=127.0.0.1:3363",
                                      ("--listen=" ENDPOINT),        "--disk-reserve=4MiB",
                                      "--log-level=error",           "--dir"};
    static const char *const inherited[] = {"--tls-", "--peer-name=", "--rules="};

    for (size_t i = 0; i < FL_ARRAY_LEN(own); i++)
        add_word(list, own[i]);
    add_word(list, folder);
    for (const char *const *option = node_options; *option != NULL; option++)
        for (size_t i = 0; i < FL_ARRAY_LEN(inherited); i++)
            if (fl_str_has_prefix(fl_str_from(*option), fl_str_from(inherited[i])))
                add_word(list, *option);
}

static bool restore_copy(const struct kube_rehearsal *rehearsal, const char *folder)
{
    struct fl_buf arguments = FL_BUF_INIT, output = FL_BUF_INIT;
    bool is_restored;

    add_word(&arguments, "--restore");
    add_word(&arguments, rehearsal->backup);
    for (const char *const *option = rehearsal->restore_options; *option != NULL; option++)
        add_word(&arguments, *option);
    add_node_options(&arguments, folder, rehearsal->node_options);
    is_restored = cli_daemon_run_without_settings(finish_list(&arguments), &output) == 0;
    fl_buf_deinit(&output);
    fl_buf_deinit(&arguments);
    return is_restored;
}

/* Makes a call that needs the right `admin`, and changes nothing. */
static int call_as_administrator(struct fl_error_info *error)
{
    struct fl_busy_client_listing *listing = NULL;
    struct fl_client *client = NULL;
    int r = fl_client_new(ENDPOINT, NULL, &client, error);

    if (r == 0)
        r = fl_list_busy_clients(client, &listing, error);
    fl_busy_client_listing_free(listing);
    fl_client_free(client);
    return r;
}

static bool has_ended(pid_t child)
{
    siginfo_t info = {0};

    return waitid(P_PID, (id_t)child, &info, WEXITED | WNOHANG | WNOWAIT) != 0 || info.si_pid != 0;
}

static int refuse_without_access(const char *why)
{
    bool has_key = getenv("FENCELOCK_CREDENTIAL_FILE") != NULL;
    bool has_certificate = getenv("FENCELOCK_CERT") != NULL;

    return cli_error("refused: the restored cluster would not let this Job add the nodes: %s. %s "
                     "the right \"admin\", as in \"Restore with an access document\" in the "
                     "manual" UNCHANGED,
                     why,
                     !has_certificate ? "Set adminKey, and pass a document that gives its secret"
                     : has_key ? "Remove adminKey, so that the Job uses the nodes' certificate, or "
                                 "pass a document that gives the secret in adminKey"
                               : "Pass a document that gives the nodes' certificate");
}

static int await_verdict(pid_t node, uint32_t wait_ms)
{
    for (uint64_t deadline_ms = fl_boot_ms() + wait_ms;; usleep(PAUSE_US)) {
        struct fl_error_info error;
        int r = call_as_administrator(&error);

        if (r == 0)
            return 0;
        if (r == FL_E_DENIED || r == FL_E_CREDENTIAL || r == FL_E_TLS)
            return refuse_without_access(error.message);
        if (has_ended(node) || fl_boot_ms() >= deadline_ms)
            return cli_error("refused: a test copy of the backup does not start: %s" UNCHANGED,
                             error.message);
    }
}

static int call_copy(const struct kube_rehearsal *rehearsal, const char *folder)
{
    struct fl_buf arguments = FL_BUF_INIT;
    pid_t node;
    int code;

    add_node_options(&arguments, folder, rehearsal->node_options);
    node = cli_daemon_start_without_settings(finish_list(&arguments), STDOUT_FILENO);
    fl_buf_deinit(&arguments);
    if (node < 0)
        return CLI_EXIT_FAILED;
    code = await_verdict(node, rehearsal->wait_ms);
    (void)kill(node, SIGKILL);
    (void)waitpid(node, NULL, 0);
    return code;
}

static int remove_entry(const char *path, const struct stat *status, int type, struct FTW *walk)
{
    (void)status, (void)type, (void)walk;
    return remove(path);
}

int kube_rehearse_restore(const struct kube_rehearsal *rehearsal)
{
    char folder[PATH_MAX];
    int code;

    snprintf(folder, sizeof folder, "%s/rehearsal", rehearsal->directory);
    cli_mark_temporary(folder);
    puts("checking this Job's access on a test copy of the backup");
    code = restore_copy(rehearsal, folder)
               ? call_copy(rehearsal, folder)
               : cli_error("refused: a test copy of the backup cannot be restored" UNCHANGED);
    if (nftw(folder, remove_entry, 16, FTW_DEPTH | FTW_PHYS) != 0 && code == 0)
        return cli_error("cannot delete %s: %s" UNCHANGED, folder, strerror(errno));
    return code;
}
