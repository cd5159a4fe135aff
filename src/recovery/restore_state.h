/* The initial state of a restored cluster: a backup's state with all sessions ended and the token
 * counter raised, in the store of the first node. */
#ifndef FL_RECOVERY_RESTORE_STATE_H
#define FL_RECOVERY_RESTORE_STATE_H

#include <stdint.h>

#include "core/machine.h"
#include "identity/old_ttl.h"
#include "raft/member.h"
#include "store/store.h"

/* Far above the old cluster's indexes, so that a client's watch cannot continue by mistake. */
#define FL_RESTORE_INDEX_JUMP (UINT64_C(1) << 32)

struct fl_restore {
    const char *backup; /* a file, or the directory of a survivor */
    const char *directory, *cluster;
    bool has_default_name; /* `cluster` may have been forgotten */
    uint64_t node_id;
    const char *address;                /* the address of its peer port for other nodes */
    const struct fl_member_peer *peers; /* the --peer options */
    unsigned n_peers;
    const char *access;   /* --access; NULL: not given */
    bool needs_document;  /* the node has `rules = cluster` */
    uint64_t token_floor; /* --min-token; 0: none */
    uint64_t now_ms;      /* wall clock */
    struct fl_old_ttl old_ttl;
    bool is_old_stopped;         /* --old-cluster-stopped */
    uint32_t lease_max_ms;       /* if the operator has set it; else 0 */
    bool needs_table, has_redis; /* of the node's configuration, for the advice after a restore */
    /* Reads the backup's state; NULL: fl_machine_load(). */
    int (*load)(const uint64_t hash_key[2], fl_machine_source read, void *ctx,
                struct fl_machine **ret_machine);
};

/* What is left of the old cluster. */
struct fl_restore_source {
    struct fl_machine *machine;
    uint64_t index, term;
    uint64_t made_at_ms; /* wall clock */
    uint8_t cluster_id[16];
    uint64_t instance;                          /* 0: unknown */
    char members[FL_HANDSHAKE_MEMBERS_MAX + 1]; /* "ID=HOST:PORT,..."; empty: unknown */
    bool is_salvaged;                           /* a damaged end of its log was dropped */
};

/* Under another name, the new cluster is a copy for tests: it succeeds no cluster, and knows none.
 */
bool fl_restore_is_copy(const struct fl_restore *restore, const struct fl_restore_source *source);

/* fl_token_floor() for a state of that time. `why` has 512 bytes. */
int fl_restore_floor(const struct fl_restore *restore, const struct fl_machine *machine,
                     uint64_t made_at_ms, uint64_t *ret_floor, char *why);

/* fl_old_ttl_wait_ms() for this restore. `text` has 512 bytes. */
int fl_restore_wait_ms(const struct fl_restore *restore, const struct fl_restore_source *source,
                       char *text);

/* Applies one more entry to the source, with this command. */
void fl_restore_amend(struct fl_restore_source *source, uint16_t level,
                      const struct fl_command *command);

/* Turns the machine and the term of `source` into those of the new cluster, or refuses. */
int fl_restore_prepare(const struct fl_restore *restore, struct fl_restore_source *source,
                       char *why);

/* The first term of a cluster that is restored from a backup of `term`. It is above all terms of
 * the old cluster, because gateways that are still running follow the leader with the highest
 * term. */
uint64_t fl_restore_term(uint64_t term);

/* `machine` contains the backup's state. Ends its sessions and raises its token counter above
 * `floor`, with entries of `term` after `index`. `index` must be above all entries of the old
 * cluster. */
void fl_restore_state(struct fl_machine *machine, uint64_t index, uint64_t term, uint64_t floor);

/* Creates the store of a cluster with one node, as described by `config`. `why` (512 bytes)
 * contains the reason of a failure. */
int fl_restore_write(const struct fl_store_config *config, const char *address,
                     const struct fl_machine *machine, uint64_t term, char *why);

#endif
