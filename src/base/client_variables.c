#include "base/client_variables.h"

#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/value.h"

#define PREFIX "FENCELOCK_"

#ifdef __APPLE__
#include <crt_externs.h>
#define fl_process_environment (*_NSGetEnviron())
#else
/* libc's other name for `environ`, which is empty in the language packages
 * (clients/native/libc_variables.c). */
extern char **fl_process_environment __asm__("__environ");
#endif

static const char *const variables[] = {
    "FENCELOCK_ENDPOINTS",
    "FENCELOCK_CLUSTER_ID",
    "FENCELOCK_CREDENTIAL",
    "FENCELOCK_CREDENTIAL_FILE",
    "FENCELOCK_CA",
    "FENCELOCK_CERT",
    "FENCELOCK_KEY",
    "FENCELOCK_SERVER_NAME",
    "FENCELOCK_REDIS",
    "FENCELOCK_REDIS_SENTINELS",
    "FENCELOCK_REDIS_USER",
    "FENCELOCK_REDIS_PASSWORD",
    "FENCELOCK_REDIS_PASSWORD_FILE",
    "FENCELOCK_REDIS_SENTINEL_USER",
    "FENCELOCK_REDIS_SENTINEL_PASSWORD",
    "FENCELOCK_REDIS_SENTINEL_PASSWORD_FILE",
    "FENCELOCK_REDIS_DATABASE",
    "FENCELOCK_REDIS_PREFIX",
    "FENCELOCK_REDIS_ALLOW_EVICTION",
    "FENCELOCK_REDIS_CA",
    "FENCELOCK_REDIS_CERT",
    "FENCELOCK_REDIS_KEY",
    "FENCELOCK_REDIS_SERVER_NAME",
    "FENCELOCK_CLIENT_CONFIG",
};

/* `name` is without the prefix. NULL: none is similar. */
static const char *meant_by(struct fl_str name)
{
    const char *similar = NULL;

    for (size_t i = 0; i < FL_ARRAY_LEN(variables); i++) {
        const char *setting = variables[i] + strlen(PREFIX);

        if (fl_value_is(name, setting))
            return variables[i];
        if (similar == NULL && fl_value_resembles(name, setting))
            similar = variables[i];
    }
    return similar;
}

static bool is_set(const char *variable)
{
    return getenv(variable) != NULL || (strcmp(variable, "FENCELOCK_CREDENTIAL") == 0 &&
                                        getenv("FENCELOCK_CREDENTIAL_FILE") != NULL);
}

void fl_client_variables_check(void (*warn)(void *ctx, const char *warning), void *ctx)
{
    static atomic_flag is_checked = ATOMIC_FLAG_INIT;

    if (atomic_flag_test_and_set(&is_checked))
        return;
    for (char **e = fl_process_environment; e != NULL && *e != NULL; e++) {
        size_t len = strcspn(*e, "=");
        const char *meant;
        char warning[200];

        if (strncmp(*e, PREFIX, strlen(PREFIX)) != 0 || fl_value_is_service_link(*e))
            continue;
        meant = meant_by((struct fl_str){*e + strlen(PREFIX), len - strlen(PREFIX)});
        if (meant == NULL || is_set(meant))
            continue;
        snprintf(warning, sizeof warning,
                 "the environment variable %.*s is no setting of clients: did you mean %s?",
                 (int)len, *e, meant);
        warn(ctx, warning);
    }
}
