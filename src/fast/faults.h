/* Why Redis does not grant a lock, and what to do about it. */
#ifndef FL_FAST_FAULTS_H
#define FL_FAST_FAULTS_H

#include <stdbool.h>

#define FL_FAST_WHY_BYTES 256

enum fl_fast_cause {
    FL_FAST_CAUSE_NONE,
    FL_FAST_CAUSE_UNREACHABLE,
    FL_FAST_CAUSE_TIMEOUT,
    FL_FAST_CAUSE_ADDRESS,
    FL_FAST_CAUSE_NOT_REDIS,
    FL_FAST_CAUSE_TLS,
    FL_FAST_CAUSE_LOGIN,
    FL_FAST_CAUSE_PERMISSION,
    FL_FAST_CAUSE_SENTINEL_LOGIN,
    FL_FAST_CAUSE_NO_PRIMARY,
    FL_FAST_CAUSE_DATABASE,
    FL_FAST_CAUSE_EVICTION,
    FL_FAST_CAUSE_MEMORY,
    FL_FAST_CAUSE_CLIENTS,
    FL_FAST_CAUSE_REPLICA,
    FL_FAST_CAUSE_FEW_REPLICAS,
    FL_FAST_CAUSE_LOADING,
    FL_FAST_CAUSE_BUSY,
    FL_FAST_CAUSE_DISK,
    FL_FAST_CAUSE_SLOT_MOVING,
    FL_FAST_CAUSE_CLUSTER_DOWN,
    FL_FAST_CAUSE_MIXED_SERVERS,
    FL_FAST_CAUSE_OTHER_SERVERS,
    FL_FAST_CAUSE_FOREIGN,
    FL_FAST_CAUSE_PROXY,
    FL_FAST_CAUSE_SCRIPT,
    FL_FAST_CAUSE_OTHER,
};
#define FL_FAST_CAUSES (FL_FAST_CAUSE_OTHER + 1)

enum fl_fast_action {
    FL_FAST_SEND_TEXT, /* unknown script: send its text */
    FL_FAST_RECONNECT, /* not the primary */
    FL_FAST_TRY_LATER, /* temporary */
    FL_FAST_REFUSE,    /* permanent: return it to the caller */
};

struct fl_fast_fault {
    const char *label; /* in metrics and logs */
    enum fl_fast_action action;
    int code;           /* FL_E_*, for the caller */
    const char *remedy; /* explanation; "": the message of Redis or of the connection is enough */
};

struct fl_fast_fault fl_fast_fault_of(enum fl_fast_cause cause);
/* Classifies an error of Redis. */
enum fl_fast_cause fl_fast_cause_of_reply(const char *error);
/* Classifies the FL_E_* of a closed connection. */
enum fl_fast_cause fl_fast_cause_of_close(int error);
/* Checks the output of INFO. C39: an evicted lock can be granted again. */
bool fl_fast_may_evict(const char *info);

#endif
