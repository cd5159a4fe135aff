/* The reference log of one cluster: each entry as reported by the first node that applied it. Its
 * own machine, a second implementation (tests/model) and the rules on effects (history.h) follow
 * this log, and each node is compared with them: R1, R2, R4, R5 and the properties in history.h. */
#ifndef FL_TESTS_SIM_TRUTH_H
#define FL_TESTS_SIM_TRUTH_H

#include "../../model/history.h"
#include "../../model/model.h"
#include "checker.h"
#include "linear.h"
#include "store/entry.h"

#define TRUTH_TERMS_MAX    8192
#define TRUTH_SESSIONS_MAX 1024

/* A log up to an index: the chained hash of its entries, the place of its last membership change,
 * and the last entry's term. Two logs with the same hash are equal up to there. */
struct truth_log {
    uint64_t chain, change, term;
};

struct fact {
    struct truth_log log;
    uint64_t members;     /* hash of the members after the change in this entry; 0: unknown yet */
    uint64_t commit_term; /* committed in this term or before */
    uint64_t effects;     /* hash of all effects up to it */
    uint64_t at_us;
};

struct truth {
    struct timeline *time;
    struct checker *checker;
    unsigned number;   /* in checker->clusters */
    uint64_t instance; /* the cluster's ID; 0: it has not formed yet */
    bool is_restored;
    uint64_t lost_us;           /* when its nodes were stopped for good; 0: they were not */
    fl_token ceiling;           /* tokens of its successor are higher; 0: it has no successor */
    uint64_t log_ms;            /* time in the last batch */
    uint32_t longest_ms;        /* of the TTLs and leases that it was asked for */
    uint64_t table_version;     /* of its own table; 0: none */
    uint64_t listed_version;    /* the newest that lists it, at any cluster */
    char line;                  /* there it is "c0" for '0'; 0: no table has listed it */
    bool is_of_another_service; /* so its table is not checked */
    struct linear linear;
    struct promise promises[PROMISES_MAX]; /* by token */
    uint32_t work, holder_scan_max;        /* limits of the machine's work per entry; 0: defaults */
    struct fl_machine *machine;
    struct model *model; /* NULL: the log has things that the model does not know */
    struct history *history;
    struct fl_buf theirs, ours; /* states as text */
    struct fact *facts;         /* by truth_slot() */
    uint64_t committed, capacity;
    uint64_t effects, model_effects; /* hashes of all effects of the machine and of the model */
    struct truth_leader {
        unsigned node;
        uint64_t at_us;
    } leaders[TRUTH_TERMS_MAX];                   /* by term */
    uint64_t last_term;                           /* of the latest leader */
    uint64_t changed_at[CHECKER_NAMES_MAX];       /* index of the last change of a name's holders */
    uint64_t sessions_opened[TRUTH_SESSIONS_MAX]; /* by the present entry */
    unsigned n_sessions_opened;
    void (*committed_entry)(struct truth *truth, uint64_t index, uint64_t term); /* for R4 */
    /* Called when a leader proposes the session's expiry. */
    void (*condemned)(void *ctx, struct fl_session_id session);
    /* Called when this node has promised a release. */
    void (*promised)(void *ctx, unsigned node);
    void *ctx;
};

/* `work`, `holder_scan_max`: limits of the machine's work per entry; 0: defaults. */
struct truth *truth_new(struct checker *checker, uint32_t work, uint32_t holder_scan_max);
void truth_free(struct truth *truth);

/* For arrays by index. A restore adds FL_RESTORE_INDEX_JUMP to the indexes. */
static inline uint64_t truth_slot(uint64_t index)
{
    return (uint32_t)index;
}

static inline struct fact *truth_fact(const struct truth *truth, uint64_t index)
{
    return &truth->facts[truth_slot(index)];
}

/* Returns the log with one more entry. */
struct truth_log truth_extend(struct truth_log log, uint64_t index, const struct fl_entry *entry);
/* A node applies the last entry of this log; `commit_term`: its present term. */
void truth_applies(struct truth *truth, unsigned node, uint64_t index, const struct fl_entry *entry,
                   struct truth_log log, uint64_t commit_term);
/* Then the hash of all its effects since the start. */
void truth_applied(struct truth *truth, unsigned node, uint64_t index, uint64_t effects);

/* The present state, for a backup. */
struct truth_backup {
    struct truth *origin;
    struct fl_buf state; /* as written by fl_machine_save() */
    struct model *model; /* may be NULL */
    uint64_t index, term, made_us;
    uint64_t clock_behind_ms; /* of the machine that has dated it */
    uint32_t longest_ms;      /* the TTL or lease on record */
    bool has_table;
};
/* Of a state that a node's directory has. */
void truth_back_up_state(struct truth *truth, const struct fl_machine *machine, uint64_t index,
                         uint64_t term, struct truth_backup *ret_backup);
void truth_backup_copy(const struct truth_backup *backup, struct truth_backup *ret_copy);
void truth_back_up(struct truth *truth, struct truth_backup *ret_backup);
struct fl_machine *truth_backup_load(const struct truth_backup *backup);
/* That release records the longest TTL, but not whether a session or a lease had it. */
void truth_backup_as_of_0_2_0(struct truth_backup *backup);
void truth_backup_deinit(struct truth_backup *backup);
/* This new cluster starts with `machine` (taken), which a restore has made of the backup. */
void truth_restored(struct truth *truth, const struct truth_backup *backup,
                    struct fl_machine *machine);

/* A node became leader with this log (by index), which ends at `last`, and had applied up to
 * `applied`. */
void truth_leads(struct truth *truth, unsigned node, uint64_t term, const struct truth_log *log,
                 uint64_t last, uint64_t applied);
/* The node of the latest leader, or 0. */
unsigned truth_leader(const struct truth *truth);
uint64_t truth_holder_hash(fl_token token, struct fl_str value);
/* The expected Describe result for "n0" to "n7" at `index`: the sum of the holders' hashes. False:
 * no longer known. */
bool truth_holders(const struct truth *truth, unsigned name, uint64_t index, fl_token *ret_sum);
/* Whether a later leader was elected before that moment. */
bool truth_was_deposed(const struct truth *truth, uint64_t term, uint64_t at_us);

#endif
