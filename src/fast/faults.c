#include "fast/faults.h"

#include <string.h>

#include "base/alloc.h"
#include "base/error.h"

static const struct fl_fast_fault faults[FL_FAST_CAUSES] = {
    [FL_FAST_CAUSE_NONE] = {"none", FL_FAST_TRY_LATER, FL_OK, ""},
    [FL_FAST_CAUSE_UNREACHABLE] = {"unreachable", FL_FAST_TRY_LATER, FL_E_UNREACHABLE, ""},
    [FL_FAST_CAUSE_TIMEOUT] = {"timeout", FL_FAST_TRY_LATER, FL_E_UNREACHABLE, "request timeout"},
    [FL_FAST_CAUSE_ADDRESS] = {"address", FL_FAST_REFUSE, FL_E_INVALID, ""},
    [FL_FAST_CAUSE_NOT_REDIS] = {"not_redis", FL_FAST_REFUSE, FL_E_PROTOCOL,
                                 "this is not a Redis server"},
    [FL_FAST_CAUSE_TLS] = {"tls", FL_FAST_REFUSE, FL_E_TLS, ""},
    [FL_FAST_CAUSE_LOGIN] =
        {"login", FL_FAST_REFUSE, FL_E_DENIED,
         "check the Redis user and its password (redis_password, FENCELOCK_REDIS_PASSWORD)"},
    [FL_FAST_CAUSE_PERMISSION] =
        {"permission", FL_FAST_REFUSE, FL_E_DENIED,
         "the Redis user needs more permissions (docs/operations/security.md)"},
    [FL_FAST_CAUSE_SENTINEL_LOGIN] =
        {"sentinel_login", FL_FAST_REFUSE, FL_E_DENIED,
         "check the user and password for Sentinel (redis_sentinel_password, "
         "FENCELOCK_REDIS_SENTINEL_PASSWORD)"},
    [FL_FAST_CAUSE_NO_PRIMARY] = {"no_primary", FL_FAST_TRY_LATER, FL_E_UNREACHABLE,
                                  "Redis Sentinel knows no primary with this name"},
    [FL_FAST_CAUSE_DATABASE] = {"database", FL_FAST_REFUSE, FL_E_UNSUPPORTED,
                                "cannot select the database (redis_database)"},
    [FL_FAST_CAUSE_EVICTION] = {"eviction", FL_FAST_REFUSE, FL_E_UNSUPPORTED,
                                "the server may evict locks: set its maxmemory-policy to "
                                "noeviction, or accept the risk with redis_allow_eviction"},
    [FL_FAST_CAUSE_MEMORY] = {"memory", FL_FAST_REFUSE, FL_E_NOSPACE,
                              "the server has reached maxmemory"},
    [FL_FAST_CAUSE_CLIENTS] = {"clients", FL_FAST_TRY_LATER, FL_E_UNREACHABLE,
                               "the server has reached maxclients"},
    [FL_FAST_CAUSE_REPLICA] = {"replica", FL_FAST_RECONNECT, FL_E_UNREACHABLE,
                               "the server is a replica"},
    [FL_FAST_CAUSE_FEW_REPLICAS] = {"few_replicas", FL_FAST_TRY_LATER, FL_E_UNREACHABLE,
                                    "the server has too few replicas"},
    [FL_FAST_CAUSE_LOADING] = {"loading", FL_FAST_TRY_LATER, FL_E_UNREACHABLE,
                               "the server is starting"},
    [FL_FAST_CAUSE_BUSY] = {"busy", FL_FAST_TRY_LATER, FL_E_UNREACHABLE,
                            "the server is busy with a long script"},
    [FL_FAST_CAUSE_DISK] = {"disk", FL_FAST_TRY_LATER, FL_E_UNREACHABLE,
                            "the server cannot write to its disk"},
    [FL_FAST_CAUSE_SLOT_MOVING] =
        {"slot_moving", FL_FAST_TRY_LATER, FL_E_UNREACHABLE,
         "in Redis Cluster, a slot is moving; if this lasts, run redis-cli --cluster fix"},
    [FL_FAST_CAUSE_CLUSTER_DOWN] = {"cluster_down", FL_FAST_TRY_LATER, FL_E_UNREACHABLE,
                                    "the Redis Cluster does not serve all slots"},
    [FL_FAST_CAUSE_MIXED_SERVERS] =
        {"mixed_servers", FL_FAST_REFUSE, FL_E_UNSUPPORTED,
         "list either nodes of one Redis Cluster, or independent primaries, but not a mix of both"},
    [FL_FAST_CAUSE_OTHER_SERVERS] =
        {"other_servers", FL_FAST_REFUSE, FL_E_UNSUPPORTED,
         "FENCELOCK_REDIS names other primaries than the gateways use, so two clients could hold "
         "one lock: unset it, or list the gateways' primaries as THEIR_NAME=HOST:PORT"},
    [FL_FAST_CAUSE_FOREIGN] =
        {"foreign", FL_FAST_REFUSE, FL_E_UNSUPPORTED,
         "this Redis server lacks the Fencelock cluster's ID. If it has just restarted, try again. "
         "Otherwise, it is not the Redis server that the gateways use"},
    [FL_FAST_CAUSE_PROXY] =
        {"proxy", FL_FAST_REFUSE, FL_E_UNSUPPORTED,
         "this Redis is a proxy for several shards: turn on the Redis Cluster API of the service"},
    [FL_FAST_CAUSE_SCRIPT] = {"script", FL_FAST_SEND_TEXT, FL_E_INTERNAL, ""},
    [FL_FAST_CAUSE_OTHER] = {"other", FL_FAST_REFUSE, FL_E_INTERNAL, ""},
};

static const struct {
    const char *first_words;
    enum fl_fast_cause cause;
} errors[] = {
    {"NOSCRIPT", FL_FAST_CAUSE_SCRIPT},
    {"READONLY", FL_FAST_CAUSE_REPLICA},
    {"MASTERDOWN", FL_FAST_CAUSE_REPLICA},
    {"LOADING", FL_FAST_CAUSE_LOADING},
    {"BUSY", FL_FAST_CAUSE_BUSY},
    {"NOREPLICAS", FL_FAST_CAUSE_FEW_REPLICAS},
    {"MISCONF", FL_FAST_CAUSE_DISK},
    {"OOM", FL_FAST_CAUSE_MEMORY},
    {"TRYAGAIN", FL_FAST_CAUSE_SLOT_MOVING},
    {"MOVED", FL_FAST_CAUSE_SLOT_MOVING},
    {"ASK", FL_FAST_CAUSE_SLOT_MOVING},
    {"CLUSTERDOWN", FL_FAST_CAUSE_CLUSTER_DOWN},
    {"CROSSSLOT", FL_FAST_CAUSE_PROXY},
    {"NOAUTH", FL_FAST_CAUSE_LOGIN},
    {"WRONGPASS", FL_FAST_CAUSE_LOGIN},
    {"ERR AUTH", FL_FAST_CAUSE_LOGIN},
    {"ERR invalid password", FL_FAST_CAUSE_LOGIN},
    {"DENIED", FL_FAST_CAUSE_LOGIN},
    {"NOPERM", FL_FAST_CAUSE_PERMISSION},
    {"ERR ACL failure in", FL_FAST_CAUSE_PERMISSION},
    {"ERR The user executing the script", FL_FAST_CAUSE_PERMISSION},
    {"ERR max number of clients", FL_FAST_CAUSE_CLIENTS},
};

/* Errors of a command inside a script have no code, and each release of Redis or Valkey begins them
 * with other words. */
static const struct {
    const char *words;
    enum fl_fast_cause cause;
} script_errors[] = {
    {"access a non local key", FL_FAST_CAUSE_SLOT_MOVING},
    {"during rehashing of", FL_FAST_CAUSE_SLOT_MOVING},
    {"access a slot not served", FL_FAST_CAUSE_CLUSTER_DOWN},
    {"while the cluster is down", FL_FAST_CAUSE_CLUSTER_DOWN},
};

struct fl_fast_fault fl_fast_fault_of(enum fl_fast_cause cause)
{
    return faults[cause];
}

enum fl_fast_cause fl_fast_cause_of_reply(const char *error)
{
    for (size_t i = 0; i < FL_ARRAY_LEN(errors); i++) {
        size_t len = strlen(errors[i].first_words);

        if (strncmp(error, errors[i].first_words, len) == 0 &&
            (error[len] == ' ' || error[len] == '\0'))
            return errors[i].cause;
    }
    for (size_t i = 0; i < FL_ARRAY_LEN(script_errors); i++) {
        if (strstr(error, script_errors[i].words) != NULL)
            return script_errors[i].cause;
    }
    return FL_FAST_CAUSE_OTHER;
}

enum fl_fast_cause fl_fast_cause_of_close(int error)
{
    switch (error) {
    case FL_E_TLS:
        return FL_FAST_CAUSE_TLS;
    case FL_E_PROTOCOL:
        return FL_FAST_CAUSE_NOT_REDIS;
    case FL_E_INVALID:
        return FL_FAST_CAUSE_ADDRESS;
    default:
        return FL_FAST_CAUSE_UNREACHABLE;
    }
}

/* Whether a line starts with `name_and_value`. */
static bool says(const char *info, const char *name_and_value)
{
    size_t len = strlen(name_and_value);

    for (const char *line = info; line != NULL; line = strchr(line, '\n')) {
        line += *line == '\n';
        if (strncmp(line, name_and_value, len) == 0)
            return true;
    }
    return false;
}

bool fl_fast_may_evict(const char *info)
{
    return !says(info, "maxmemory:0\r") && says(info, "maxmemory_policy:") &&
           !says(info, "maxmemory_policy:noeviction");
}
