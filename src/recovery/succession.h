/* What a new cluster checks before it succeeds an old one: which addresses it probes, when, and
 * what it tells the operator. identity/predecessor.h checks each result. No I/O, except through
 * `ops`.
 *
 * Each function returns FL_E_BUSY if the old cluster may still run, and says what to do. */
#ifndef FL_RECOVERY_SUCCESSION_H
#define FL_RECOVERY_SUCCESSION_H

#include "recovery/probe.h"
#include "recovery/restore_state.h"

/* These may block. */
struct fl_succession_ops {
    void (*probe)(void *ctx, struct fl_probed *nodes, unsigned n); /* sets each result */
    void (*wait)(void *ctx, uint32_t ms, const char *text);        /* `text` is for the operator */
    uint64_t (*wall_ms)(void *ctx);
};

/* The first step of a restore. */
int fl_succession_check(const struct fl_restore *restore, const struct fl_restore_source *source,
                        const struct fl_succession_ops *ops, void *ctx,
                        struct fl_store_fault *fault);
/* The second step: waits for the old locks, and checks again, because a supervisor may have
 * restarted the old nodes. Then sets `restore->now_ms`: they may have granted until this check.
 *   FL_E_INVALID  too long to wait */
int fl_succession_outwait(struct fl_restore *restore, const struct fl_restore_source *source,
                          const struct fl_succession_ops *ops, void *ctx,
                          struct fl_store_fault *fault);
/* Fills in the members of the old cluster that answer as such, and returns their number. */
unsigned fl_succession_find_running(const struct fl_restore_source *source,
                                    const struct fl_succession_ops *ops, void *ctx,
                                    struct fl_probed ret_nodes[FL_PROBED_MAX]);

/* For data of release a5448a7: nothing may answer at the peers of `node`, or at `addresses`, which
 * end with NULL. */
int fl_succession_check_old_release(const struct fl_restore *node, const char *const *addresses,
                                    const struct fl_succession_ops *ops, void *ctx,
                                    struct fl_store_fault *fault);

/* For the only member `node_id` of the cluster `cluster_id`. Call it after the peer port is open,
 * and before the node serves. Of two nodes that start at once, at least one then finds the other.
 */
int fl_succession_check_alone(const struct fl_member_peer *peers, unsigned n_peers,
                              uint64_t node_id, uint64_t cluster_id,
                              const struct fl_succession_ops *ops, void *ctx,
                              struct fl_store_fault *fault);

#endif
