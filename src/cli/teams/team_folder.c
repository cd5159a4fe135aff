#include "cli/teams/team_folder.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "base/endpoint.h"
#include "base/file.h"
#include "cli/ca_file.h"
#include "cli/new_files.h"

#define CA_FILE        "ca.crt"
#define SECRET_FILE    "secret"
#define VARIABLES_FILE "fencelock.env"
#define CONFIG_FILE    "client.conf"

struct contents {
    struct ca_file ca; /* empty: the folder gets none */
    struct fl_buf secret, variables, config;
};

static char *deployed_path(const struct cli_team_folder *folder)
{
    return cli_absolute_path(folder->deployed_at != NULL ? folder->deployed_at : folder->path);
}

const char *cli_team_folder_fault(const struct cli_team_folder *folder)
{
    char *path;
    bool is_one_line;

    if (folder->path == NULL)
        return folder->deployed_at != NULL ? "--deployed-at needs --folder" : NULL;
    if (folder->deployed_at != NULL && folder->deployed_at[0] != '/')
        return "--deployed-at needs an absolute path";
    path = deployed_path(folder);
    is_one_line = fl_str_is_utf8(fl_str_from(path)) && !fl_str_has_control(fl_str_from(path));
    free(path);
    return is_one_line ? NULL : "the folder's path must be one line of UTF-8 text";
}

/* An empty variable counts as not set. */
static const char *variable_or(const char *name, const char *otherwise)
{
    const char *value = getenv(name);

    return value != NULL && value[0] != '\0' ? value : otherwise;
}

static void add_setting(struct contents *contents, const char *key, const char *value)
{
    cli_put_setting(&contents->config, key, value);
    fl_buf_printf(&contents->variables, "FENCELOCK_");
    for (; *key != '\0'; key++)
        fl_buf_put_u8(&contents->variables, (uint8_t)toupper(*key));
    fl_buf_put_u8(&contents->variables, '=');
    cli_put_quoted(&contents->variables, value);
    fl_buf_put_u8(&contents->variables, '\n');
}

static bool add_endpoints(struct contents *contents, const struct cli_common *common,
                          bool *needs_tls)
{
    const char *given = common->endpoints != NULL ? common->endpoints
                                                  : variable_or("FENCELOCK_ENDPOINTS", "127.0.0.1");
    char why[FL_ENDPOINT_WHY_BYTES] = "out of memory", *endpoints = NULL;
    bool is_valid = fl_endpoints_read(given, FL_PORT_CLIENT, &endpoints, needs_tls, why) == FL_OK;

    if (is_valid)
        add_setting(contents, "endpoints", endpoints);
    else
        cli_error("%s", why);
    free(endpoints);
    return is_valid;
}

/* One PEM file may hold the CA together with the operator's own certificate and key. */
static bool read_ca(const char *path, struct ca_file *ret_ca)
{
    char why[FL_FILE_WHY_BYTES];

    if (ca_file_read(path, ret_ca, why))
        return true;
    cli_error(
        "cannot give the team a copy of FENCELOCK_CA, which must be a file and not a pipe: %s",
        why);
    return false;
}

static bool gather(struct contents *contents, const struct cli_common *common, const char *deployed)
{
    const char *server_name = variable_or("FENCELOCK_SERVER_NAME", NULL), *ca;
    const char *cluster_id = variable_or("FENCELOCK_CLUSTER_ID", NULL);
    bool needs_tls = variable_or("FENCELOCK_CERT", NULL) != NULL;

    if (!add_endpoints(contents, common, &needs_tls))
        return false;
    if (cluster_id != NULL)
        add_setting(contents, "cluster_id", cluster_id);
    ca = variable_or("FENCELOCK_CA", needs_tls ? "system" : NULL);
    if (ca != NULL && strcmp(ca, "system") != 0 && !read_ca(ca, &contents->ca))
        return false;
    if (ca != NULL)
        add_setting(contents, "ca",
                    contents->ca.with_lists.len != 0 ? CLI_PATH(deployed, CA_FILE) : ca);
    if (ca != NULL && server_name != NULL)
        add_setting(contents, "server_name", server_name);
    add_setting(contents, "credential_file", CLI_PATH(deployed, SECRET_FILE));
    return true;
}

static bool write_ca(const char *path, const struct ca_file *ca)
{
    return cli_create_file(CLI_PATH(path, CA_FILE), CLI_MODE_PUBLIC, fl_buf_str(&ca->with_lists)) &&
           cli_create_file(CLI_PATH(path, CA_FILE_WITHOUT_LISTS), CLI_MODE_PUBLIC,
                           fl_buf_str(&ca->without_lists));
}

static bool write_files(const char *path, const struct contents *contents)
{
    return (contents->ca.with_lists.len == 0 || write_ca(path, &contents->ca)) &&
           cli_create_file(CLI_PATH(path, SECRET_FILE), CLI_MODE_SECRET,
                           fl_buf_str(&contents->secret)) &&
           cli_create_file(CLI_PATH(path, VARIABLES_FILE), CLI_MODE_PUBLIC,
                           fl_buf_str(&contents->variables)) &&
           cli_create_file(CLI_PATH(path, CONFIG_FILE), CLI_MODE_PUBLIC,
                           fl_buf_str(&contents->config));
}

bool cli_team_folder_create(const struct cli_team_folder *folder, const struct cli_common *common,
                            const struct cli_secret *secret)
{
    struct contents contents = {0};
    char *deployed = deployed_path(folder);
    bool is_created = cli_check_unused(folder->path, "Give --folder a new path") &&
                      gather(&contents, common, deployed) && cli_create_folder(folder->path);

    fl_buf_printf(&contents.secret, "%s\n", secret->text);
    if (is_created && !write_files(folder->path, &contents)) {
        cli_team_folder_remove(folder);
        is_created = false;
    }
    ca_file_deinit(&contents.ca);
    fl_buf_deinit(&contents.secret);
    fl_buf_deinit(&contents.variables);
    fl_buf_deinit(&contents.config);
    free(deployed);
    return is_created;
}

void cli_team_folder_remove(const struct cli_team_folder *folder)
{
    static const char *const names[] = {CA_FILE, CA_FILE_WITHOUT_LISTS, SECRET_FILE, VARIABLES_FILE,
                                        CONFIG_FILE};

    for (size_t i = 0; i < FL_ARRAY_LEN(names); i++)
        (void)unlink(CLI_PATH(folder->path, names[i]));
    (void)rmdir(folder->path);
}
