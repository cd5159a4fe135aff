/* The recent times in which this node saw no working leader, and what they say about an expiry.
 *
 * The time of the last heartbeat does not tell whose fault an expiry was. After a stall, a leader
 * reads old heartbeats of clients that have long given up, and their sessions expire a TTL later,
 * when the cluster looks healthy again. So a node looks back two TTLs, and calls a client silent
 * only if the outages in that time were too short to cost a healthy client its lease.
 *
 * An outage counts for each session that was open before its end, whenever the lock was granted. A
 * session that its client gave up during the outage still waits in its queues, and gets grants. */
#ifndef FL_NODE_OUTAGES_H
#define FL_NODE_OUTAGES_H

#include "protocol/loss_line.h"

/* With more outages in two TTLs, no client is called silent. */
#define FL_OUTAGES_MAX 64

struct fl_outages {
    uint64_t election_timeout_ms;
    uint64_t leader_seen_ms; /* 0: not since this process started */
    uint64_t n;              /* including those that the ring has dropped */
    struct fl_outage {
        uint64_t from_ms, until_ms; /* from_ms 0: it began before this process */
        uint64_t log_ms;            /* sessions with a later log time were opened after it */
    } ring[FL_OUTAGES_MAX];
};

/* A leader worked at `seen_ms`. `log_ms` is the time of the last applied entry. */
void fl_outages_note_leader(struct fl_outages *outages, uint64_t seen_ms, uint64_t log_ms,
                            bool is_leader);
bool fl_outages_has_leader(const struct fl_outages *outages, uint64_t now_ms);
/* For a session that was opened at the log time `opened_ms`. Reads the TTL of `loss`. Sets its
 * outage, and its cause to SILENT or UNKNOWN. */
void fl_outages_judge(const struct fl_outages *outages, uint64_t now_ms, uint64_t opened_ms,
                      struct fl_loss_line *loss);
/* Whether an outage may have cost this session its lease. */
bool fl_outages_may_have_cost(const struct fl_outages *outages, uint64_t now_ms, uint64_t opened_ms,
                              uint32_t ttl_ms);
/* The time by which a session has expired, if its client gave it up during the last outage. */
uint64_t fl_outages_last_expiry_ms(const struct fl_outages *outages, uint64_t now_ms,
                                   uint32_t ttl_ms);

#endif
