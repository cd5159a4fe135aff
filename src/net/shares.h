/* Shares the file descriptors and the memory of a process among the teams whose clients are
 * connected to it, by the rule of base/share.h. net/budget.h limits all other connections.
 *
 * When a team has used up its share, three things happen, in this order:
 *
 * 1. Its idle connections are closed, the longest idle first. Their clients reconnect at their next
 *    call.
 * 2. If that is not enough, the gateway refuses its new sessions. See fl_shares_shortages().
 * 3. Resumes are never refused, so the team can still grow, for example when another node is lost.
 *    Once the process is full, each new connection takes the place of one of the largest team's.
 *    Without this, the process would turn away all teams alike, or run out of memory. Sessions
 *    without locks go first, and every newcomer gets time to resume.
 *
 * This file does no I/O. net/conn.c tells it about connections, and closes them for it. */
#ifndef FL_NET_SHARES_H
#define FL_NET_SHARES_H

#include <stddef.h>

#include "base/list.h"
#include "base/map.h"
#include "base/share.h"
#include "base/str.h"

/* A client often makes several calls in a row, such as a query and then a resume. Its connection
 * counts as idle only after this time. */
#define FL_SHARES_IDLE_MS 500
/* A connection is new for this time, in which it can resume its session, even after an election. */
#define FL_SHARES_NEW_MS 2000
/* A team whose connections use less memory than this is never the cause of a shortage. */
#define FL_SHARES_LITTLE_BYTES (4 * 1024 * 1024)

/* These bits are sent from gateways to nodes. */
enum fl_shortage { FL_SHORT_OF_DESCRIPTORS = 1, FL_SHORT_OF_MEMORY = 2 };

/* A team that has connections. */
struct fl_team_share {
    struct fl_list in_shares;
    struct fl_list entries, idle; /* the oldest first */
    size_t n, bytes;
    struct fl_str identity; /* stored after the struct */
};

/* A connection. The owner zeroes it, and sets `close`. */
struct fl_share_entry {
    /* Closes the connection. Returns false instead if it has a call, unless `even_if_busy`. */
    bool (*close)(struct fl_share_entry *entry, bool even_if_busy);
    struct fl_team_share *team; /* NULL: it counts for no team */
    struct fl_list of_team, in_idle;
    size_t bytes;
    uint64_t joined_ms, idle_since_ms;
    bool is_unused; /* set by the owner: it only carries a session that has no lock or wait */
    /* Set by the owner: unary calls keep a session over this connection. If it were closed, its
     * client would not resume, but would fail at its next heartbeat. */
    bool keeps_session;
};

struct fl_shares {
    /* Measures the memory. A result with at least `enough` free may be too low. */
    struct fl_room (*measure_memory)(uint64_t enough);
    struct fl_map by_identity;
    struct fl_list teams;
    size_t n, bytes; /* of all teams */

    size_t n_sockets;                 /* accepted and still open, with or without a team */
    int64_t descriptors, n_other_fds; /* without the reserve; those in use for anything else */
    bool may_lower_count;
    struct fl_room memory;             /* as last measured */
    size_t measured_bytes;             /* `bytes` at that time */
    uint64_t measure_at_ms, log_at_ms; /* the next times */
};

void fl_shares_init(struct fl_shares *shares, struct fl_room (*measure_memory)(uint64_t enough));
void fl_shares_deinit(struct fl_shares *shares);
/* Call regularly. */
void fl_shares_tick(struct fl_shares *shares, uint64_t now_ms);

/* Counts a socket with the descriptor `fd`. The process may open `limit` descriptors, of which
 * connections must leave `reserve`. Returns true if they are nearly used up, but a team would make
 * room for this socket once it has authenticated. */
bool fl_shares_accepted(struct fl_shares *shares, int fd, uint64_t limit, uint64_t reserve);
void fl_shares_socket_closed(struct fl_shares *shares);

/* Counts the connection for this team from now on. This may close other connections. */
void fl_shares_join(struct fl_shares *shares, struct fl_share_entry *entry, struct fl_str identity,
                    uint64_t now_ms);
/* Call after any activity on the connection. `is_busy`: it has a session, a call or a watch. */
void fl_shares_update(struct fl_shares *shares, struct fl_share_entry *entry, size_t bytes,
                      bool is_busy, uint64_t now_ms);
void fl_shares_leave(struct fl_shares *shares, struct fl_share_entry *entry); /* safe to repeat */

/* Returns the bits of enum fl_shortage for which the team has used up its share. */
unsigned fl_shares_shortages(const struct fl_shares *shares, struct fl_str identity);
/* The same for operators. It includes a team that stays just below its share, because its idle
 * connections are being closed. */
unsigned fl_shares_shown_shortages(const struct fl_shares *shares,
                                   const struct fl_team_share *team);

#endif
