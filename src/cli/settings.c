#include "cli/settings.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "base/client_variables.h"
#include "base/endpoint.h"
#include "base/error.h"
#include "base/file.h"
#include "base/value.h"

#define SYSTEM_FILE "/etc/fencelock/client.conf"
/* Tells a tool within `fencelock run` that its variables came from this file, not from the user. */
#define INHERITED "FENCELOCK_INHERITED_CONFIG"
/* Only against an endless pipe: the library has its own limit for each file. */
#define COPY_BYTES_MAX ((size_t)64 * 1024 * 1024)

enum { IS_PATH = 1, ANY_CLUSTER = 2, HAS_URLS = 4 };

/* The setting in the file, and the environment variable that the library reads. The CA counts for
 * any cluster: without it, a credential from the environment would be sent unencrypted. */
static const struct setting {
    const char *name, *variable;
    enum fl_conf_kind kind;
    unsigned traits;
} settings[] = {
    {"endpoints", "FENCELOCK_ENDPOINTS", FL_CONF_LIST, ANY_CLUSTER},
    {"cluster_id", "FENCELOCK_CLUSTER_ID", FL_CONF_SINGLE},
    {"credential_file", "FENCELOCK_CREDENTIAL_FILE", FL_CONF_SINGLE, IS_PATH},
    {"redis", "FENCELOCK_REDIS", FL_CONF_PAIRS, HAS_URLS},
    {"redis_sentinels", "FENCELOCK_REDIS_SENTINELS", FL_CONF_PAIRS, HAS_URLS},
    {"redis_user", "FENCELOCK_REDIS_USER", FL_CONF_SINGLE},
    {"redis_password", "FENCELOCK_REDIS_PASSWORD", FL_CONF_SECRET},
    {"redis_password_file", "FENCELOCK_REDIS_PASSWORD_FILE", FL_CONF_SINGLE, IS_PATH},
    {"redis_sentinel_user", "FENCELOCK_REDIS_SENTINEL_USER", FL_CONF_SINGLE},
    {"redis_sentinel_password", "FENCELOCK_REDIS_SENTINEL_PASSWORD", FL_CONF_SECRET},
    {"redis_sentinel_password_file", "FENCELOCK_REDIS_SENTINEL_PASSWORD_FILE", FL_CONF_SINGLE,
     IS_PATH},
    {"redis_database", "FENCELOCK_REDIS_DATABASE", FL_CONF_SINGLE},
    {"redis_prefix", "FENCELOCK_REDIS_PREFIX", FL_CONF_SINGLE},
    {"redis_allow_eviction", "FENCELOCK_REDIS_ALLOW_EVICTION", FL_CONF_SINGLE},
    {"redis_ca", "FENCELOCK_REDIS_CA", FL_CONF_SINGLE, IS_PATH | ANY_CLUSTER},
    {"redis_cert", "FENCELOCK_REDIS_CERT", FL_CONF_SINGLE, IS_PATH},
    {"redis_key", "FENCELOCK_REDIS_KEY", FL_CONF_SINGLE, IS_PATH},
    {"redis_server_name", "FENCELOCK_REDIS_SERVER_NAME", FL_CONF_SINGLE, ANY_CLUSTER},
    {"ca", "FENCELOCK_CA", FL_CONF_SINGLE, IS_PATH | ANY_CLUSTER},
    {"cert", "FENCELOCK_CERT", FL_CONF_SINGLE, IS_PATH},
    {"key", "FENCELOCK_KEY", FL_CONF_SINGLE, IS_PATH},
    {"server_name", "FENCELOCK_SERVER_NAME", FL_CONF_SINGLE, ANY_CLUSTER},
};
enum { ENDPOINTS = 0, N_SETTINGS = FL_ARRAY_LEN(settings) };

struct reader {
    const char *path;
    char *values[N_SETTINGS]; /* owned; NULL: not in the file */
    unsigned key_lines[N_SETTINGS];
    struct fl_warnings *warnings;
    char *why;
};

/* By setting: whether its variable has the value of a file, rather than a value from the user. */
static bool is_from_file[N_SETTINGS];

/* An empty variable counts as not set. */
static const char *variable_value(const char *name)
{
    const char *value = getenv(name);

    return value != NULL && value[0] != '\0' ? value : NULL;
}

/* --- Reading the file --- */

/* Also true for a broken link, and if the file's own directory is closed to us. A closed directory
 * further up, such as another user's HOME, is no sign of a file. */
static bool may_exist(const char *path)
{
    char directory[PATH_MAX];
    struct stat status;

    if (lstat(path, &status) == 0)
        return true;
    if (errno == ENOENT || errno == ENOTDIR)
        return false;
    snprintf(directory, sizeof directory, "%s", path);
    return lstat(dirname(directory), &status) == 0;
}

/* The first of: $FENCELOCK_CLIENT_CONFIG, the user's file, the system's file. NULL: none. A user
 * who names the endpoints does not need the system's file, which may be only for root. */
static const char *find_file(bool has_endpoints, char *out, size_t size)
{
    const char *named = getenv("FENCELOCK_CLIENT_CONFIG");
    const char *config = getenv("XDG_CONFIG_HOME"), *home = getenv("HOME");

    if (named != NULL && named[0] != '\0')
        return named;
    if (config != NULL && config[0] != '\0')
        snprintf(out, size, "%s/fencelock/client.conf", config);
    else
        snprintf(out, size, "%s/.config/fencelock/client.conf", home != NULL ? home : "");
    if (may_exist(out)) /* if it is unreadable, the system's file is no substitute */
        return out;
    if (has_endpoints ? access(SYSTEM_FILE, R_OK) == 0 : may_exist(SYSTEM_FILE))
        return SYSTEM_FILE;
    return NULL;
}

static int check_readable(const char *path, char *why)
{
    if (faccessat(AT_FDCWD, path, R_OK, AT_EACCESS) == 0 || errno != EACCES)
        return FL_OK; /* reading the file reports other errors */
    snprintf(why, FL_CONF_WHY_BYTES,
             "cannot read %s: %s. Give this user access to the file, or set FENCELOCK_ENDPOINTS",
             FL_PATH_SHOWN(path), strerror(EACCES));
    return FL_E_INVALID;
}

/* NULL: unknown. */
static const struct setting *find_setting(struct fl_str key)
{
    for (size_t i = 0; i < N_SETTINGS; i++)
        if (fl_value_is(key, settings[i].name))
            return &settings[i];
    return NULL;
}

static enum fl_conf_kind kind_of(struct fl_str key)
{
    const struct setting *setting = find_setting(key);

    return setting != NULL ? setting->kind : FL_CONF_UNKNOWN;
}

static int refuse_entry(const struct reader *reader, const struct fl_conf_entry *entry,
                        const char *fault)
{
    snprintf(reader->why, FL_CONF_WHY_BYTES, "%s: line %u: %s", FL_PATH_SHOWN(reader->path),
             entry->line, fault);
    return FL_E_INVALID;
}

static int refuse_unknown(const struct reader *reader, const struct fl_conf_entry *entry)
{
    char fault[320];
    size_t used = (size_t)snprintf(fault, sizeof fault,
                                   "unknown setting \"%.30s\". Valid settings:", entry->key);

    for (size_t i = 0; i < N_SETTINGS && used < sizeof fault; i++)
        used += (size_t)snprintf(fault + used, sizeof fault - used, " %s", settings[i].name);
    return refuse_entry(reader, entry, fault);
}

/* The library reads them again, but cannot name the line. */
static int check_endpoints(const struct reader *reader, const struct fl_conf_entry *entry)
{
    char fault[FL_ENDPOINT_WHY_BYTES] = "out of memory", *plain;
    bool needs_tls = false;
    int r = fl_endpoints_read(entry->value, FL_PORT_CLIENT, &plain, &needs_tls, fault);

    free(plain);
    return r < 0 ? refuse_entry(reader, entry, fault) : FL_OK;
}

static int take_entry(struct reader *reader, const struct fl_conf_entry *entry)
{
    const struct setting *setting = find_setting(fl_str_from(entry->key));
    const char *home = variable_value("HOME"), *text = entry->value;
    struct fl_buf joined = FL_BUF_INIT;
    char **value;

    if (setting == NULL)
        return refuse_unknown(reader, entry);
    value = &reader->values[setting - settings];
    if (text[0] == '\0')
        return FL_OK;
    /* Also for lists: a second one may belong to another cluster. */
    if (*value != NULL && reader->key_lines[setting - settings] != entry->key_line) {
        if (setting == &settings[ENDPOINTS] && strcmp(*value, text) != 0)
            return refuse_entry(reader, entry, "endpoints is set twice: keep only one list");
        fl_warnings_add(reader->warnings, "%s: line %u is ignored: an earlier line sets %s",
                        FL_PATH_SHOWN(reader->path), entry->line, setting->name);
        return FL_OK;
    }
    reader->key_lines[setting - settings] = entry->key_line;
    if ((setting->traits & IS_PATH) != 0 && access(entry->literal, F_OK) == 0)
        text = entry->literal; /* " #" is in the name of the file */
    if ((setting->traits & IS_PATH) != 0 && home != NULL && strncmp(text, "~/", 2) == 0)
        fl_buf_printf(&joined, "%s%s", home, text + 1);
    else if (*value != NULL)
        fl_buf_printf(&joined, "%s,%s", *value, text);
    else
        fl_buf_printf(&joined, "%s", text);
    free(*value);
    *value = fl_xstr(fl_buf_str(&joined));
    fl_buf_deinit(&joined);
    return setting == &settings[ENDPOINTS] ? check_endpoints(reader, entry) : FL_OK;
}

static int read_file(struct reader *reader)
{
    struct fl_conf conf;
    int r = fl_conf_read(reader->path, kind_of, reader->warnings, &conf, reader->why);

    for (size_t i = 0; i < conf.n && r == FL_OK; i++) {
        r = conf.entries[i].section == conf.entries[0].section
                ? take_entry(reader, &conf.entries[i])
                : refuse_entry(reader, &conf.entries[i],
                               "a second section is not allowed: use one file per cluster, and "
                               "select the file with FENCELOCK_CLIENT_CONFIG");
    }
    fl_conf_deinit(&conf);
    return r;
}

/* --- The environment --- */

static bool has_endpoint(const char *list, const char *endpoint)
{
    size_t len = strlen(endpoint);

    for (const char *at = list; (at = strcasestr(at, endpoint)) != NULL; at++) {
        if ((at == list || at[-1] == ',') && (at[len] == ',' || at[len] == '\0'))
            return true;
    }
    return false;
}

static bool are_all_listed(const char *endpoints, const char *listed)
{
    char why[FL_ENDPOINT_WHY_BYTES], *wanted = NULL, *known = NULL, *endpoint;
    bool needs_tls = false;
    bool is_listed =
        fl_endpoints_read(endpoints, FL_PORT_CLIENT, &wanted, &needs_tls, why) == FL_OK &&
        fl_endpoints_read(listed, FL_PORT_CLIENT, &known, &needs_tls, why) == FL_OK;

    for (char *rest = wanted; is_listed && (endpoint = strsep(&rest, ",")) != NULL;)
        is_listed = has_endpoint(known, endpoint);
    free(wanted);
    free(known);
    return is_listed;
}

static bool names_tls_scheme(const char *endpoints)
{
    char why[FL_ENDPOINT_WHY_BYTES], *plain = NULL;
    bool needs_tls = false;

    if (endpoints != NULL)
        (void)fl_endpoints_read(endpoints, FL_PORT_CLIENT, &plain, &needs_tls, why);
    free(plain);
    return needs_tls;
}

/* If the file turns on TLS by https:// or a certificate alone, other endpoints get TLS too. */
static void name_implied_ca(struct reader *reader)
{
    char **ca = &reader->values[find_setting(FL_STR("ca")) - settings];
    bool needs_tls = reader->values[find_setting(FL_STR("cert")) - settings] != NULL ||
                     names_tls_scheme(reader->values[ENDPOINTS]);

    if (needs_tls && *ca == NULL)
        *ca = fl_xstrdup("system");
}

/* Returns a copy of a list of Redis servers without the logins in its URLs. As in the library, a
 * login ends at the last @. The addresses must stay: a program that lacks them would silently take
 * its fast locks elsewhere. */
static char *without_logins(const char *list)
{
    char *copy = fl_xstrdup(list);

    for (char *login = copy; (login = strstr(login, "://")) != NULL;) {
        const char *next, *at;

        login += strlen("://");
        next = strstr(login, "://");
        at = memrchr(login, '@', next != NULL ? (size_t)(next - login) : strlen(login));
        if (at != NULL)
            memmove(login, at + 1, strlen(at + 1) + 1);
    }
    return copy;
}

/* Whether the variable has the file's value, except for the logins that `run` has removed. */
static bool lacks_only_logins(const struct reader *reader, size_t setting)
{
    const char *value = reader->values[setting], *set = getenv(settings[setting].variable);
    char *plain;
    bool is_same;

    if ((settings[setting].traits & HAS_URLS) == 0 || value == NULL || set == NULL ||
        variable_value(INHERITED) == NULL)
        return false;
    plain = without_logins(value);
    is_same = strcmp(plain, set) == 0;
    free(plain);
    return is_same;
}

static bool is_exported(const struct reader *reader, size_t setting)
{
    const char *value = reader->values[setting], *set = getenv(settings[setting].variable);

    return (value != NULL && set != NULL && strcmp(set, value) == 0) ||
           lacks_only_logins(reader, setting);
}

/* A value from the user stays. */
static void export_value(const struct reader *reader, size_t setting)
{
    if (getenv(settings[setting].variable) != NULL && !lacks_only_logins(reader, setting))
        return;
    setenv(settings[setting].variable, reader->values[setting], 1);
    is_from_file[setting] = true;
}

static bool is_for_other_cluster(const struct reader *reader, const char *endpoints)
{
    const char *own = reader->values[ENDPOINTS];

    return endpoints != NULL && own != NULL && !are_all_listed(endpoints, own);
}

/* The script under `fencelock run` may change its directory. */
static void export_path(const char *path)
{
    char *absolute = fl_path_anchor(path);

    setenv(INHERITED, absolute != NULL ? absolute : path, 1);
    free(absolute);
}

/* An inherited relative path still counts in a directory that has no such file. */
static bool is_outer_file(const char *path)
{
    const char *outer = variable_value(INHERITED);
    char *anchored = outer != NULL ? fl_path_anchor(path) : NULL;
    bool is_outer = false;

    if (anchored != NULL && strlen(anchored) <= strlen(outer)) {
        const char *tail = outer + strlen(outer) - strlen(anchored);

        is_outer = strcmp(tail, anchored) == 0 && (tail == outer || tail[-1] == '/');
    }
    free(anchored);
    return is_outer;
}

static void export_values(const struct reader *reader, const char *endpoints, bool is_inherited)
{
    const char *withheld = NULL;
    bool is_other = is_for_other_cluster(reader, endpoints);

    for (size_t i = 0; i < N_SETTINGS; i++) {
        const char *value = reader->values[i], *set = getenv(settings[i].variable);

        if (value == NULL)
            continue;
        if (!is_other || (settings[i].traits & ANY_CLUSTER) != 0) {
            export_value(reader, i);
            /* A template may have left it empty. An implied CA matters only for other endpoints. */
            if (set != NULL && set[0] == '\0' && (reader->key_lines[i] != 0 || is_other))
                fl_warnings_add(reader->warnings,
                                "%s is empty, which turns off the setting %s of %s: to use that "
                                "setting, unset the variable",
                                settings[i].variable, settings[i].name,
                                FL_PATH_SHOWN(reader->path));
        } else if (set == NULL || (is_inherited && is_exported(reader, i))) {
            unsetenv(settings[i].variable);
            withheld = withheld != NULL ? withheld : settings[i].name;
        }
    }
    if (withheld != NULL)
        fl_warnings_add(reader->warnings,
                        "the setting %s of %s is not used, because you are connecting to endpoints "
                        "that this file does not list",
                        withheld, FL_PATH_SHOWN(reader->path));
    export_path(reader->path);
}

/* A script within `fencelock run` may select another file. The variables of the outer file would
 * override it, and the script would take its locks in the wrong cluster. A script may set HOME for
 * other reasons, so a file that is found there only causes a warning. */
static void forget_outer_file(const char *path, struct fl_warnings *warnings)
{
    const char *named = variable_value("FENCELOCK_CLIENT_CONFIG");
    const char *set = variable_value("FENCELOCK_ENDPOINTS");
    char why[FL_CONF_WHY_BYTES];
    struct reader outer = {.path = variable_value(INHERITED), .warnings = warnings, .why = why};
    bool is_overridden;

    if (path == NULL || outer.path == NULL || is_outer_file(path))
        return;
    if (!cli_is_descriptor_path(outer.path) && read_file(&outer) == FL_OK)
        name_implied_ca(&outer);
    is_overridden = set != NULL && (named == NULL || !is_exported(&outer, ENDPOINTS));
    if (is_overridden)
        fl_warnings_add(warnings,
                        "%s is not used, because FENCELOCK_ENDPOINTS is set, perhaps by an outer "
                        "\"fencelock run\"",
                        FL_PATH_SHOWN(path));
    for (size_t i = 0; i < N_SETTINGS; i++) {
        if (named != NULL && !is_overridden && is_exported(&outer, i))
            unsetenv(settings[i].variable);
        free(outer.values[i]);
    }
}

/* For a `fencelock` within `run` that reads no file of its own, for example because the script has
 * changed HOME or its directory. It has inherited all settings except the passwords. */
static void export_outer_passwords(const char *endpoints)
{
    char why[FL_CONF_WHY_BYTES];
    struct fl_warnings repeated = {0};
    struct reader outer = {.path = variable_value(INHERITED), .warnings = &repeated, .why = why};
    bool is_usable = outer.path != NULL && !cli_is_descriptor_path(outer.path) &&
                     read_file(&outer) == FL_OK && !is_for_other_cluster(&outer, endpoints);

    for (size_t i = 0; i < N_SETTINGS; i++) {
        if (is_usable && outer.values[i] != NULL &&
            (settings[i].kind == FL_CONF_SECRET || lacks_only_logins(&outer, i)))
            export_value(&outer, i);
        free(outer.values[i]);
    }
    fl_warnings_deinit(&repeated);
}

static int check_environment(const char *endpoints, char *why)
{
    if (!fl_client_variables_check(endpoints != NULL ? "endpoints" : "", why))
        return FL_E_INVALID;
    /* An empty CA turns TLS off on purpose. */
    if ((variable_value("FENCELOCK_KEY") == NULL &&
         variable_value("FENCELOCK_SERVER_NAME") == NULL) ||
        getenv("FENCELOCK_CA") != NULL || variable_value("FENCELOCK_CERT") != NULL ||
        names_tls_scheme(endpoints != NULL ? endpoints : variable_value("FENCELOCK_ENDPOINTS")))
        return FL_OK;
    snprintf(why, FL_CONF_WHY_BYTES,
             "setting only a client key or a server name does not turn on TLS: set FENCELOCK_CA to "
             "a file or to \"system\", or unset FENCELOCK_KEY and FENCELOCK_SERVER_NAME");
    return FL_E_INVALID;
}

int cli_read_settings(const char *endpoints, struct fl_warnings *warnings, char *why)
{
    char path[PATH_MAX];
    bool has_endpoints = endpoints != NULL || variable_value("FENCELOCK_ENDPOINTS") != NULL;
    struct reader reader = {
        .path = find_file(has_endpoints, path, sizeof path), .warnings = warnings, .why = why};
    bool is_inherited =
        reader.path != NULL && is_outer_file(reader.path) && access(reader.path, R_OK) == 0;
    const char *set;
    int r = FL_OK;

    forget_outer_file(reader.path, warnings);
    set = variable_value("FENCELOCK_ENDPOINTS");
    if (set == NULL)
        unsetenv("FENCELOCK_ENDPOINTS");
    if (reader.path != NULL && (set == NULL || is_inherited)) {
        r = check_readable(reader.path, why);
        if (r == FL_OK)
            r = read_file(&reader);
        name_implied_ca(&reader);
        if (r == FL_OK)
            export_values(&reader, endpoints != NULL ? endpoints : set, is_inherited);
    } else {
        export_outer_passwords(endpoints != NULL ? endpoints : set);
    }
    for (size_t i = 0; i < N_SETTINGS; i++)
        free(reader.values[i]);
    return r == FL_OK ? check_environment(endpoints, why) : r;
}

void cli_withhold_passwords(void)
{
    for (size_t i = 0; i < N_SETTINGS; i++) {
        const char *value = is_from_file[i] ? getenv(settings[i].variable) : NULL;

        if (value != NULL && settings[i].kind == FL_CONF_SECRET) {
            unsetenv(settings[i].variable);
        } else if (value != NULL && (settings[i].traits & HAS_URLS) != 0) {
            char *plain = without_logins(value);

            setenv(settings[i].variable, plain, 1);
            free(plain);
        }
    }
}

bool cli_is_descriptor_path(const char *path)
{
    static const char *const prefixes[] = {"/dev/fd/", "/proc/self/fd/", "/dev/std"};

    for (size_t i = 0; i < FL_ARRAY_LEN(prefixes); i++)
        if (strncmp(path, prefixes[i], strlen(prefixes[i])) == 0)
            return true;
    return false;
}

/* Returns a descriptor, or -1. */
static int copy_to_memory(const char *path)
{
    struct fl_buf content = FL_BUF_INIT;
    char why[FL_FILE_WHY_BYTES];
    int copy = -1;

    if (fl_file_read(path, COPY_BYTES_MAX, &content, why) == FL_OK)
        copy = memfd_create("setting", MFD_CLOEXEC);
    if (copy >= 0 && write(copy, content.data, content.len) != (ssize_t)content.len) {
        close(copy);
        copy = -1;
    }
    fl_buf_deinit(&content);
    return copy;
}

void cli_copy_piped_config(void)
{
    const char *path = variable_value("FENCELOCK_CLIENT_CONFIG");
    char process[16] = "", copy_path[48];
    int copy;

    /* getpid() may be of another namespace than /proc. */
    if (path == NULL || !cli_is_descriptor_path(path) ||
        variable_value("FENCELOCK_ENDPOINTS") != NULL ||
        readlink("/proc/self", process, sizeof process - 1) < 0)
        return;
    copy = copy_to_memory(path);
    if (copy < 0)
        return;
    snprintf(copy_path, sizeof copy_path, "/proc/%s/fd/%d", process, copy);
    setenv("FENCELOCK_CLIENT_CONFIG", copy_path, 1);
}

size_t cli_copy_piped_settings(int ret_copies[CLI_SETTINGS_FILES_MAX])
{
    size_t n = 0;

    for (size_t i = 0; i < N_SETTINGS; i++) {
        const char *path = variable_value(settings[i].variable);
        char copy_path[32];

        if ((settings[i].traits & IS_PATH) == 0 || path == NULL || !cli_is_descriptor_path(path))
            continue;
        FL_REQUIRE(n < CLI_SETTINGS_FILES_MAX);
        ret_copies[n] = copy_to_memory(path);
        if (ret_copies[n] < 0)
            continue;
        snprintf(copy_path, sizeof copy_path, "/proc/self/fd/%d", ret_copies[n++]);
        setenv(settings[i].variable, copy_path, 1);
    }
    return n;
}
