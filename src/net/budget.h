/* A limit for the total memory and number of all unauthenticated connections of an event loop. A
 * limit per connection would not help, because anybody can open many. Over the limit, the largest
 * connection is closed first. For net/conn.c. A connection leaves the budget when it is closed, and
 * by fl_conn_trust(). */
#ifndef FL_NET_BUDGET_H
#define FL_NET_BUDGET_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>

#include "base/heap.h"
#include "base/list.h"

/* For the client ports. Enough for 10,000 connections with two sessions each, or for 200,000
 * waiting requests. A node with 1 GiB of memory keeps most of it for its state. */
#define FL_BUDGET_BYTES_MAX (384u * 1024 * 1024)
/* File descriptors reserved for the log, snapshots, nodes and gateways; at most a quarter of all.
 * New connections may take up to half of them: see fl_budget_enter(). */
#define FL_BUDGET_DESCRIPTORS_KEPT 256

/* Hosts are counted by hash. Two hosts may share an entry. */
#define FL_BUDGET_HOSTS 4096

/* A connection. */
struct fl_budget_entry {
    struct fl_heap_node by_size;
    struct fl_list link; /* in `fresh` or `idle`, while it is small and has no request */
    void (*evict)(struct fl_budget_entry *entry, const char *why); /* closes the connection */
    size_t bytes;
    uint64_t entered_ms;
    struct fl_list of_host;
    uint16_t host;
    bool was_busy;     /* it has had a request */
    bool may_be_probe; /* set by the owner: its port answers health checks */
    /* Set by the owner: teams use nearly all descriptors, and the largest one makes room if this
     * connection authenticates (net/shares.h). */
    bool may_displace;
    bool is_in_reserve; /* its descriptor */
};

struct fl_budget {
    size_t bytes_max;
    unsigned descriptors_kept;
    uint64_t n_evicted; /* connections closed to free resources */
    uint64_t n_refused; /* connections closed right after they were accepted */

    struct fl_heap by_size;
    struct fl_list fresh, idle; /* without a request so far, and after one; the oldest first */
    size_t n_fresh, n_idle;
    size_t bytes, waiting_bytes; /* of all connections, and of those in `fresh` and `idle` */
    struct fl_budget_host {
        struct fl_list entries; /* the newest first */
        size_t n, bytes;
    } hosts[FL_BUDGET_HOSTS];
    uint64_t next_log_ms, next_refusal_log_ms;
    /* The last connection that got a reserved descriptor, until it leaves. */
    const struct fl_budget_entry *in_reserve;
    size_t n_that_fit; /* connections at that time */
};

void fl_budget_init(struct fl_budget *budget);
void fl_budget_deinit(struct fl_budget *budget);
/* How many descriptors are reserved, if the process may open `limit`. */
uint64_t fl_budget_reserve(const struct fl_budget *budget, uint64_t limit);
/* Adds an accepted connection. This may evict it or another one. FL_E_NOMEM: not added. */
int fl_budget_enter(struct fl_budget *budget, struct fl_budget_entry *entry, int fd,
                    const struct sockaddr *host, uint64_t now_ms);
/* Updates the memory of a connection. is_busy: it has a request in progress. This may evict it. */
void fl_budget_update(struct fl_budget *budget, struct fl_budget_entry *entry, size_t bytes,
                      bool is_busy, uint64_t now_ms);
void fl_budget_leave(struct fl_budget *budget, struct fl_budget_entry *entry); /* safe to repeat */
static inline uint64_t fl_budget_closed(const struct fl_budget *budget)
{
    return budget->n_evicted + budget->n_refused;
}
static inline bool fl_budget_has(const struct fl_budget_entry *entry)
{
    return fl_heap_contains(&entry->by_size);
}

#endif
