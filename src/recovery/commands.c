#include "recovery/commands.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/backup_verdict.h"
#include "base/error.h"
#include "base/log.h"
#include "base/same_command.h"
#include "identity/token_line.h"
#include "placement/placement.h"
#include "recovery/advice.h"
#include "recovery/convert/convert.h"
#include "recovery/durability.h"
#include "recovery/piped.h"
#include "recovery/restore_access.h"
#include "recovery/succession.h"
#include "store/backup.h"
#include "store/store_files.h"

const char *fl_recovery_command_name(void)
{
    bool is_from_tool =
        fl_str_has_prefix(fl_str_from(program_invocation_name), FL_STR("fencelock "));

    return is_from_tool ? program_invocation_name : "fencelockd";
}

static int fail(const char *why)
{
    fprintf(stderr, "%s: %s\n", fl_recovery_command_name(), why);
    return EXIT_FAILURE;
}

/* Reads the source of a restore, which is a backup file, a pipe, or a data directory of any
 * release. */
static int read_source(struct fl_restore *restore, struct fl_restore_source *ret_source,
                       struct fl_store_fault *fault)
{
    int r;

    /* Keep the store from logging repairs, which it only simulates here. */
    fl_log_set_level(FL_LOG_WARN);
    r = fl_piped_take(&restore->backup, fault);
    if (r >= 0)
        r = fl_convert_adapt_restore(restore, fault);
    if (r >= 0)
        r = fl_restore_read(restore, ret_source, fault->text);
    if (r < 0)
        fl_advise_on_path(restore->backup, r, fault->text, sizeof fault->text);
    return r;
}

static void print_next_steps(const struct fl_restore *node, uint64_t token)
{
    printf("%s now holds node %" PRIu64 " of a new cluster; new tokens are above %" PRIu64 ".\n"
           "Remove cluster_id from all configurations that have it.\n"
           "Start this node. Start the other nodes with empty directories, then add each:\n"
           "  fencelock node add ID=HOST:PORT\n",
           node->directory, node->node_id, token);
    if (token > fl_token_line(node->now_ms))
        printf("Pass --min-token to any later restore, too. Without it, a restore derives\n"
               "tokens from the current time, and this cluster's tokens are already higher.\n");
}

static int print_valid_backup(const char *path, struct fl_store_fault *fault)
{
    const struct fl_backup_head *head;
    struct fl_backup *backup;
    time_t made_at;
    char text[32];
    int r = fl_backup_open(path, &backup, fault->text);

    if (r < 0)
        return r;
    head = fl_backup_head(backup);
    made_at = (time_t)(head->made_at_ms / 1000);
    strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%SZ", gmtime(&made_at));
    printf("%s is valid: made at %s by node %" PRIu64 ", entry %" PRIu64 ", %" PRIu64
           " sessions, %" PRIu64 " names, %" PRIu64 " holds, token %" PRIu64 "\n",
           path, text, head->node_id, head->index, head->sessions, head->names, head->holds,
           head->token);
    fl_backup_close(backup);
    return FL_OK;
}

/* Prints which cluster the data comes from. Its name is shown only if the placement table has it,
 * because the cluster's own name is stored only as a hash. */
static void print_origin(const struct fl_restore_source *source)
{
    const struct fl_placement *table = fl_machine_placement(source->machine);
    int self = table != NULL ? fl_placement_find(table, source->instance) : -1;

    if (source->instance == 0)
        return;
    printf("The data is from the cluster with the ID %016" PRIx64, source->instance);
    if (self >= 0)
        printf(", which the placement table names \"%.*s\"",
               FL_STR_ARGS(table->clusters[self].name));
    puts(".");
}

/* Runs all the steps of a restore that depend on the backup, and writes nothing. */
int fl_recovery_check_backup(struct fl_restore restore)
{
    struct fl_store_fault fault;
    struct fl_restore_source source;
    uint64_t floor;
    int r;

    restore.n_peers = 0; /* this is only a check, so the old cluster may still be running */
    r = read_source(&restore, &source, &fault);
    if ((r == FL_E_CORRUPT || r == FL_E_MALFORMED) && !fl_restore_reads_directory(&restore))
        printf(FL_BACKUP_DAMAGED_FORMAT, restore.backup);
    if (r < 0)
        return fail(fault.text);
    r = fl_restore_floor(&restore, source.machine, source.made_at_ms, &floor, fault.text);
    if (r == FL_OK && fl_restore_reads_directory(&restore))
        printf("%s is %s: a data directory, entry %" PRIu64 ", token %" PRIu64 "\n", restore.backup,
               source.is_salvaged ? "damaged, but can be restored up to the damage" : "valid",
               source.index, fl_machine_token(source.machine));
    else if (r == FL_OK)
        r = print_valid_backup(restore.backup, &fault);
    if (r == FL_OK)
        print_origin(&source);
    fl_machine_free(source.machine);
    return r < 0 ? fail(fault.text) : EXIT_SUCCESS;
}

/* Warns about members of the old cluster that still run. `placement replace` may miss them, because
 * it asks only the endpoints in the table, which may be mistyped or outdated. */
static void warn_of_old_members(struct fl_prober *prober, const struct fl_restore_source *source)
{
    struct fl_probed nodes[FL_PROBED_MAX];
    unsigned n = fl_succession_find_running(source, &fl_probe_ops, prober, nodes);

    for (unsigned i = 0; i < n; i++)
        fprintf(stderr,
                "Warning: the old cluster still runs at %s. Stop all its nodes before\n"
                "`placement replace`, or both clusters grant the same locks.\n",
                nodes[i].address);
}

static int fail_with_command(const char *directory, int code, struct fl_store_fault *fault,
                             char *const *argv)
{
    bool is_from_tool = argv[1] != NULL && strcmp(argv[1], "--restore") == 0;
    struct fl_buf text = FL_BUF_INIT;

    fl_advise_on_path(directory, code, fault->text, sizeof fault->text);
    fl_same_command_put(&text, fault->text, is_from_tool ? "fencelock restore" : "fencelockd",
                        argv + 1 + is_from_tool);
    (void)fail((const char *)text.data);
    fl_buf_deinit(&text);
    return EXIT_FAILURE;
}

int fl_recovery_check_restore(struct fl_restore restore, char *const *argv)
{
    struct fl_restore_source source;
    struct fl_store_fault fault;
    int r;

    restore.n_peers = 0; /* this is only a check, so the old cluster may still be running */
    if (read_source(&restore, &source, &fault) < 0)
        return fail(fault.text);
    r = fl_restore_check(&restore, &source, &fault);
    if (r == FL_OK)
        r = fl_restore_access(&restore, &source, fault.text);
    if (r == FL_OK)
        r = fl_restore_wait_ms(&restore, &source, fault.text);
    if (r >= 0)
        r = fl_restore_prepare(&restore, &source, fault.text);
    fl_machine_free(source.machine);
    if (r < 0)
        return fail_with_command(restore.directory, r, &fault, argv);
    puts("The restore can begin when the old nodes have stopped. Nothing was changed.");
    return EXIT_SUCCESS;
}

int fl_recovery_restore(struct fl_restore restore, struct fl_prober *prober, char *const *argv)
{
    struct fl_restore_source source;
    struct fl_store_fault fault;
    int r;

    if (read_source(&restore, &source, &fault) < 0)
        return fail(fault.text);
    r = fl_succession_check(&restore, &source, &fl_probe_ops, prober, &fault);
    if (r == FL_OK)
        r = fl_restore_check(&restore, &source, &fault);
    if (r == FL_OK)
        r = fl_restore_access(&restore, &source, fault.text);
    if (r == FL_OK)
        r = fl_succession_outwait(&restore, &source, &fl_probe_ops, prober, &fault);
    if (r == FL_OK)
        r = fl_restore_create(&restore, &source, fault.text);
    if (r == FL_OK)
        print_next_steps(&restore, fl_machine_token(source.machine));
    if (r == FL_OK && fl_restore_is_copy(&restore, &source))
        printf("The old cluster was not named \"%s\", so this is a separate copy. It has no "
               "placement\n"
               "table, and grants every name: keep the clients of the old cluster away from it.\n"
               "To replace that cluster instead, empty the directory, and restore with its "
               "--cluster name.\n",
               restore.cluster);
    else if (r == FL_OK && source.members[0] == '\0')
        fputs("Warning: this backup does not list the old nodes, so only the --peer addresses\n"
              "were checked. Stop all old nodes before you start this one, or both clusters\n"
              "grant the same locks.\n",
              stderr);
    else if (r == FL_OK && fl_machine_placement(source.machine) != NULL)
        warn_of_old_members(prober, &source);
    if (r == FL_OK && fl_machine_placement(source.machine) != NULL)
        puts("The new cluster grants no locks until you add it to the placement table: run\n"
             "`fencelock placement replace` with the --endpoints of another cluster.");
    if (r == FL_OK && !fl_restore_is_copy(&restore, &source) &&
        fl_machine_placement(source.machine) == NULL && !restore.needs_table)
        puts("This backup has no placement table, so the new cluster grants locks of any name.\n"
             "If the old cluster was later set up to share the lock names with other clusters,\n"
             "start all nodes with --require-placement.");
    if (r == FL_OK && fl_restore_is_copy(&restore, &source) && restore.has_redis)
        fputs("Warning: if this copy uses the old cluster's Redis, it shares its fast locks with "
              "that cluster.\n"
              "Before you start the copy, either remove `redis`, or set a different `redis_prefix` "
              "together\n"
              "with `redis_is_separate`.\n",
              stderr);
    fl_machine_free(source.machine);
    return r < 0 ? fail_with_command(restore.directory, r, &fault, argv) : EXIT_SUCCESS;
}

int fl_recovery_convert(struct fl_restore node, const char *const *sources)
{
    struct fl_converted converted;
    struct fl_store_fault fault;
    int r;

    /* Keep the store from logging repairs, which it only simulates here. */
    fl_log_set_level(FL_LOG_WARN);
    r = fl_durability_check(node.directory, &fault);
    if (r == FL_OK)
        r = fl_convert_cluster(sources, &node, &converted, &fault);
    if (r < 0) {
        fl_advise_on_path(node.directory, r, fault.text, sizeof fault.text);
        for (; *sources != NULL; sources++)
            fl_advise_on_path(*sources, r, fault.text, sizeof fault.text);
        return fail(fault.text);
    }
    printf("Converted %" PRIu64 " sessions, %" PRIu64 " holds and %" PRIu64 " waits from %s.\n"
           "The old directories are marked, so that no node starts with them. If they are copies,\n"
           "copy the file \"identity\" of each back to its original now.\n",
           converted.stats.sessions, converted.stats.holds, converted.stats.waits,
           converted.source);
    print_next_steps(&node, converted.token);
    /* The old data does not say whether the cluster had Redis. It has only the holders' sessions,
     * so warn whenever there are any. */
    if (converted.stats.sessions != 0)
        fputs("Warning: if the old cluster had no Redis, its fast locks were only in memory, and\n"
              "the new node grants them again at once. Before you start it, stop their holders,\n"
              "or wait for their TTL.\n",
              stderr);
    return EXIT_SUCCESS;
}
