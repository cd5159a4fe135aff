#include "cli/lease.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/lease.h"

#define POLL_MS        60000
#define FRESH_GRANT_MS 100

void cli_lease_time(struct cli_common *common, const struct cli_option *option, char *text)
{
    uint32_t *ms = option->value;

    if (!cli_parse_duration(text, ms) || fl_lease_fault(*ms) != NULL)
        cli_usage_error(common, "--lease: invalid value \"%s\": must be a time from 1s to 30d",
                        text);
}

static int find_lease(struct fl_client *client, const char *name, const char *id,
                      struct fl_lock **ret_lock, struct fl_error_info *error)
{
    return fl_acquire(client, name, &(struct fl_acquire_options){.lease_id = id}, ret_lock, error);
}

/* `path` may be NULL. */
static json_t *lease_json(const struct fl_lock *lock, const char *path)
{
    return json_pack("{s:s, s:s, s:I, s:I, s:o*, s:s*}", "name", fl_lock_name(lock), "lease_id",
                     fl_lock_lease_id(lock), "token", (json_int_t)fl_lock_token(lock),
                     "lease_left_ms", (json_int_t)fl_lock_remaining_ms(lock), "slot",
                     cli_slot_json(fl_lock_slot(lock)), "file", path);
}

/* ---- Acquire ---- */

static bool repeats(const struct lock_request *request, const struct keeper_record *record)
{
    return request->options.lease_ms != 0 && record->lease_id[0] != '\0' && record->token == 0 &&
           strcmp(record->name, request->members[0].name) == 0;
}

/* A name of `request` that a lost set with this token still holds. NULL: none is known. */
static const char *find_remainder(struct fl_client *client, const struct lock_request *request,
                                  uint64_t token)
{
    const char *held = NULL;

    for (size_t i = 0; i <= request->n_also && held == NULL; i++) {
        struct fl_description *described;

        if (fl_describe(client, request->members[i].name, false, 0, &described, NULL) < 0)
            break;
        for (size_t j = 0; j < described->n_holders; j++)
            if (described->holders[j].token == token)
                held = request->members[i].name;
        fl_description_free(described);
    }
    return held;
}

int cli_check_earlier_lease(struct cli_common *common, const struct lock_request *request,
                            const char *path, int file)
{
    struct keeper_record record;
    struct fl_error_info error;
    struct fl_lock *lock;
    const char *remainder;
    int r;

    if (!keeper_read(file, &record) || record.lease_id[0] == '\0' || repeats(request, &record))
        return 0;
    if (!cli_connect(common, NULL))
        return common->exit_code;
    r = find_lease(common->client, record.name, record.lease_id, &lock, &error);
    fl_lock_free(lock);
    remainder = r == FL_E_LOST ? find_remainder(common->client, request, record.token) : NULL;
    fl_client_free(common->client);
    common->client = NULL;
    if (remainder != NULL)
        return cli_error("the file %s stores a lost lease that still holds %s: release it first",
                         path, remainder);
    if (r == 0)
        return cli_error("the file %s already stores a lease on %s: extend or release that lease",
                         path, record.name);
    return r == FL_E_LOST ? 0 : cli_request_error(common, &error);
}

static void dispatch_until(void *client, uint64_t until_ms)
{
    uint64_t now_ms = fl_boot_ms(), left_ms = until_ms > now_ms ? until_ms - now_ms : 0;

    poll(&(struct pollfd){.fd = fl_client_fd(client), .events = POLLIN}, 1,
         left_ms < POLL_MS ? (int)left_ms : POLL_MS);
    fl_client_dispatch(client);
}

/* The answer to a repeated request is the rest of the first grant, but a script counts the whole
 * time from the exit of this command. After an error, the lease is released if possible. */
static int ensure_whole_time(struct fl_lock *lock, uint32_t lease_ms, struct fl_error_info *error)
{
    int r;

    if (fl_lock_remaining_ms(lock) + FRESH_GRANT_MS >= fl_lease_validity_ms(lease_ms))
        return 0;
    r = fl_extend(lock, lease_ms, error);
    if (r < 0)
        fl_release(lock, NULL);
    return r;
}

static int request_lease(struct fl_client *client, struct lock_request *request, const char *id,
                         struct fl_lock **ret_lock, struct fl_error_info *error)
{
    int r;

    request->options.lease_id = id;
    r = cli_acquire_lock(client, request, dispatch_until, client, ret_lock, error);
    request->options.lease_id = NULL;
    if (r < 0)
        return r;
    r = ensure_whole_time(*ret_lock, request->options.lease_ms, error);
    if (r < 0) {
        fl_lock_free(*ret_lock);
        *ret_lock = NULL;
    }
    return r;
}

/* The file stays while its ID may belong to a held lease. */
static int report_refusal(const struct cli_common *common, const char *path, bool is_repeat,
                          const struct fl_error_info *error)
{
    int exit_code = cli_request_error(common, error);

    if (exit_code == CLI_EXIT_UNREACHABLE || error->code == FL_E_INTERNAL ||
        (is_repeat && exit_code != CLI_EXIT_NOT_GRANTED))
        cli_error("the lease may be held: repeat this command, or run fencelock release %s", path);
    else
        unlink(path);
    return exit_code;
}

int cli_acquire_lease(struct cli_common *common, struct lock_request *request, const char *path,
                      int file)
{
    struct keeper_record record;
    struct fl_error_info error;
    struct fl_lock *lock = NULL;
    int exit_code = 0;
    bool is_repeat =
        keeper_read(file, &record) && repeats(request, &record) &&
        request_lease(common->client, request, record.lease_id, &lock, &error) != FL_E_LOST;

    if (!is_repeat) {
        record = (struct keeper_record){0};
        snprintf(record.name, sizeof record.name, "%s", request->members[0].name);
        if (fl_lease_new_id(record.lease_id) < 0 || !keeper_write_lease(file, &record))
            return cli_error("cannot write a lease ID to %s: %s", path, strerror(errno));
        request_lease(common->client, request, record.lease_id, &lock, &error);
    }
    if (lock == NULL)
        return report_refusal(common, path, is_repeat, &error);
    record.token = fl_lock_token(lock);
    cli_format_slots(request, lock, &record.slots);
    if (!keeper_add_grant(file, &record))
        exit_code = cli_error("cannot write the token to %s: %s. The lease is held: repeat this "
                              "command, or release it",
                              path, strerror(errno));
    else if (common->json)
        cli_print_json(lease_json(lock, path));
    else
        printf("token %" PRIu64 "\n", record.token);
    fl_lock_free(lock);
    return exit_code;
}

/* ---- Release and extend ---- */

int cli_release_lease(struct cli_common *common, const char *path,
                      const struct keeper_record *record)
{
    struct fl_error_info error;
    int r;

    if (!cli_connect(common, NULL))
        return common->exit_code;
    r = fl_release_lease(common->client, record->name, record->lease_id, &error);
    /* Without a token, no work has relied on the lease. With one, the file stays: after wrong
     * endpoints, it has the only ID of a lease that another cluster still holds. */
    if (r < 0 && (r != FL_E_LOST || record->token != 0))
        return cli_request_error(common, &error);
    unlink(path);
    return 0;
}

static int extend_lease(struct cli_common *common, const char *name, const char *id,
                        uint32_t lease_ms)
{
    struct fl_error_info error;
    struct fl_lock *lock;
    char left[32];
    int r;

    if (!cli_connect(common, NULL))
        return common->exit_code;
    r = find_lease(common->client, name, id, &lock, &error);
    if (r == 0 && lease_ms != 0)
        r = fl_extend(lock, lease_ms, &error);
    if (r == 0 && common->json)
        cli_print_json(lease_json(lock, NULL));
    else if (r == 0)
        printf("token %" PRIu64 ", safe for %s\n", fl_lock_token(lock),
               cli_format_duration(fl_lock_remaining_ms(lock), left));
    fl_lock_free(lock);
    return r < 0 ? cli_request_error(common, &error) : 0;
}

static int extend(struct cli_common *common, int argc, char **argv)
{
    const char *name = NULL, *id = NULL;
    uint32_t lease_ms = 0;
    const struct cli_option options[] = {{"lease", cli_lease_time, &lease_ms},
                                         {"lease-id", cli_text, (void *)&id},
                                         {"name", cli_text, (void *)&name},
                                         {0}};
    struct keeper_record record;

    if (!cli_parse(common, argc, argv, options))
        return common->exit_code;
    if ((name == NULL) != (id == NULL))
        return cli_usage_error(common, "use --lease-id and --name together");
    if (!cli_check_arguments(common, argc, argv, id == NULL, "FILE (or --lease-id and --name)"))
        return common->exit_code;
    if (id != NULL)
        return extend_lease(common, name, id, lease_ms);
    if (keeper_open(argv[optind], &record) < 0)
        return CLI_EXIT_USAGE;
    if (record.lease_id[0] == '\0')
        return cli_usage_error(common, "%s stores no lease: a background process renews its lock",
                               argv[optind]);
    return extend_lease(common, record.name, record.lease_id, lease_ms);
}

const struct cli_command cli_extend = {
    .name = "extend",
    .summary = "extend a lease, or check that it is still held",
    .help = "Usage: fencelock extend FILE [--lease TIME] [OPTIONS]\n"
            "       fencelock extend --lease-id ID --name NAME [--lease TIME] [OPTIONS]\n"
            "\n"
            "Extends the lease of \"fencelock acquire --lease\", from any host with the same\n"
            "identity. Prints how long you can rely on it: 3 % less than the cluster keeps\n"
            "it, because clocks differ. Without --lease, only checks the lease.\n"
            "\n"
            "Options:\n"
            "  --lease TIME               hold the lock at least TIME from now, 1s to 30d\n"
            "  --lease-id ID              ID of the lease, instead of FILE\n"
            "  --name NAME                one of its locks\n" CLI_COMMON_HELP "\n"
            "Exit code 76: the lease has ended.\n"
            "\n"
            "Example:\n"
            "  fencelock extend freeze.lock --lease 1d\n",
    .run = extend,
};
