/* Checks the properties T, L and V of docs/internals/testing.md during a run. Gets the requests,
 * answers and leases of clients, and the effects of the log, in true time. The first violation ends
 * the run. Independent of how the cluster is built. */
#ifndef FL_TESTS_SIM_CHECKER_H
#define FL_TESTS_SIM_CHECKER_H

#include "core/machine.h"
#include "promises.h"
#include "timeline.h"

/* Maximum error of each clock's rate; a client relies on its lease for TTL (1 - rho) / (1 + rho).
 */
#define RHO_PPM 10000u

#define CHECKER_SESSIONS_MAX 32768
#define CHECKER_REQUESTS_MAX 256
#define CHECKER_HOLD_STATES  10
#define CHECKER_NAMES_MAX    8
#define CHECKER_HOLDERS_MAX  32
#define CHECKER_CLUSTERS_MAX 64
#define CHECKER_TABLES_MAX   256

/* What an operator vouches for when a cluster is lost. If it is false, less is promised. */
enum statement {
    OLD_IS_GONE = 1,
    HOLDERS_HAVE_STOPPED = 2,
    BACKUP_KNOWS_ALL = 4,
    CLOCK_IS_RIGHT = 8,
};
/* With one of these false, a name may have two homes. */
#define ONE_HOME (OLD_IS_GONE | BACKUP_KNOWS_ALL)

/* A run counts these, to show that it has drawn them. */
enum checker_kind {
    KIND_SET,
    KIND_LEASE,
    KIND_VALUE,
    KIND_SLOT,
    KIND_TAKE,
    KIND_SUPERSEDED,
    CHECKER_KINDS
};

/* How often the holds of clients have changed their state. */
struct hold_changes {
    uint64_t n[2][CHECKER_HOLD_STATES][CHECKER_HOLD_STATES]; /* of a session or a lease; from; to */
};

struct checker_request {
    uint64_t id; /* reused after a while, or by chance where IDs are random */
    uint64_t asked_us, wait_ms;
    fl_token token;         /* from the grant in the log */
    fl_token told_token;    /* from the first reply to the client */
    unsigned names, forced; /* one bit for each name: granted; released by an operator */
    bool is_refused;        /* the client got a final refusal */
    uint64_t entered_ms;    /* log time of its arrival; 0: it neither waits nor holds */
    bool has_lost_place;    /* it was withdrawn before its client had the time to repeat it */
};

struct checker_session {
    struct truth *cluster; /* the first whose log has it */
    bool is_in_two_logs; /* a lease was restored or repeated: its client's answers may be of either
                          */
    uint32_t ttl_ms;
    bool is_open, is_ended;
    uint64_t expired_us; /* when its expiry was committed; 0: not expired */
    uint64_t believed_until_us;
    uint64_t lasts_until_us;   /* a lease must not run out before */
    uint64_t beat_us;          /* arrival of the last heartbeat at the leader */
    uint64_t beating_since_us; /* heartbeats without a gap of about half a TTL since then */
    struct checker_request requests[CHECKER_REQUESTS_MAX];
};

struct checker_hold {
    uint32_t session;
    uint64_t request;
    fl_token token;
    enum fl_mode mode;
    uint32_t take;  /* for mode counted */
    uint32_t slots; /* as told to the client: one bit each */
    const struct truth *cluster;
    uint32_t limit; /* according to the log */
};

struct checker_name {
    struct checker_hold holders[CHECKER_HOLDERS_MAX]; /* according to the log */
    size_t n_holders;
    struct checker_hold believers[CHECKER_HOLDERS_MAX]; /* according to the clients */
    size_t n_believers;
    fl_token last_token;
    const struct truth *last_cluster; /* which has granted that token */
};

struct checker {
    struct timeline *time;
    uint64_t disturbed_until_us; /* end of faults and their consequences */
    uint64_t late_us;            /* maximum delay of an answer by the simulated network */
    bool has_cluster_rules;      /* each gateway starts with access rules */
    bool clocks_are_off; /* clocks are outside the bound: do not check T1 and its consequences */
    unsigned false_statements;                    /* of enum statement */
    struct truth *clusters[CHECKER_CLUSTERS_MAX]; /* all that ever existed */
    unsigned n_clusters;
    struct checker_table {
        uint64_t version, hash;
    } tables[CHECKER_TABLES_MAX]; /* the latest that clusters have got */
    unsigned n_tables;
    uint64_t grants, expiries, forced, kinds[CHECKER_KINDS];
    struct hold_changes hold_changes;
    struct promise_counts promises;
    struct checker_session *sessions[CHECKER_SESSIONS_MAX]; /* owned; NULL: unknown */
    struct checker_name names[CHECKER_NAMES_MAX];
};

void checker_init(struct checker *j, struct timeline *time);
void checker_deinit(struct checker *j);

/* After the last answer. */
void checker_end(struct checker *j);

/* Fails the run, unless one of these statements was false. */
void checker_broken(struct checker *j, unsigned statements, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* NULL: none has this ID. */
struct truth *checker_cluster(const struct checker *j, uint64_t instance);
/* The cluster that knows this session or lease; NULL: none, or several. */
struct truth *checker_cluster_of(struct checker *j, uint32_t session);
/* From now on, another cluster may grant the names of this one, with tokens above `floor`. */
void checker_replaced(struct checker *j, struct truth *cluster, fl_token floor);
/* A restored cluster has this lease. */
void checker_inherited(struct checker *j, uint32_t lease);

/* A client opens a session. */
void checker_session(struct checker *j, uint32_t session, uint32_t ttl_ms);

/* Session IDs are numbers in `low`; names are "n0" to "n7". */
void checker_effect(struct checker *j, struct truth *cluster, const struct fl_effect *effect);
void checker_asked(struct checker *j, uint32_t session, uint64_t request, uint32_t wait_ms);
void checker_granted(struct checker *j, uint32_t session, uint64_t request, fl_token token);
/* The client got HELD, TIMED_OUT, CANCELLED or SUPERSEDED. */
void checker_refused(struct checker *j, uint32_t session, uint64_t request, enum fl_answer answer);
/* Until now, the client has waited for this request and has not cancelled it. */
void checker_waited(struct checker *j, uint32_t session, uint64_t request);
/* The client was told that its release was committed, at this index (0: it was not told). */
void checker_released(struct checker *j, uint32_t session, fl_token token, uint64_t index,
                      uint64_t asked_us);
/* A heartbeat arrived at the leader. */
void checker_beat(struct checker *j, uint32_t session);
/* A client relies on its session until then. */
void checker_believes(struct checker *j, uint32_t session, uint64_t until_us);
/* A lease was granted or extended for `ms`, at the request of a call that was sent at `from_us`. */
void checker_lease_lasts(struct checker *j, uint32_t lease, uint64_t from_us, uint32_t ms);
void checker_lock_on(struct checker *j, unsigned name, struct checker_hold hold);
void checker_lock_off(struct checker *j, unsigned name, uint32_t session, uint64_t request);

#endif
