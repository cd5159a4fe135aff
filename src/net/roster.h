/* The roster lists the open connections of a daemon's event loop. It closes those that must not
 * stay: all clients when the process stops or its node is removed, and each peer that new TLS files
 * would not admit.
 *
 * A client that loses its connection needs a new TLS handshake, and a small node finishes only
 * about 30 of them a second. If 500 clients came at once, most leases would end in that queue. So
 * clients leave one after the other. Each first gets a notice, and its calls are served for a
 * little longer. libfencelock opens its next connection in that time, and loses no heartbeat.
 *
 * Clients also leave one at a time when an old CA is dropped. A client that was renewed weeks ago
 * still shows its old certificate on an open connection, so nearly all connections fail the check,
 * and nearly all clients can connect again. Only a revocation is known to be meant for this peer,
 * and closes its connection at once. Nothing here releases a lock: the session expires, or its
 * client resumes it. */
#ifndef FL_NET_ROSTER_H
#define FL_NET_ROSTER_H

#include <stddef.h>

#include "net/loop.h"
#include "net/tls/tls.h"

/* The time from a client's notice until its connection is closed. */
#define FL_ROSTER_NOTICE_MS 2000

/* The roster's record of one connection. net/conn.c fills it in. */
struct fl_roster_entry {
    struct fl_list link, in_queue;
    uint64_t due_ms;     /* while it is queued, the latest time for its notice */
    bool is_handed_over; /* it was dismissed, and must leave whatever the TLS files say */

    bool is_client; /* false for a link between servers */
    /* The peer's address and identity, for the log. */
    const char *peer, *identity;
    const struct fl_tls_stream *tls;                    /* NULL for a connection without TLS */
    void (*give_notice)(struct fl_roster_entry *entry); /* called only for a client */
    void (*close)(struct fl_roster_entry *entry, const char *why);
};

/* Creates a roster for the connections that the loop opens from now on. Free the roster before the
 * loop. */
struct fl_roster *fl_roster_new(struct fl_loop *loop);
void fl_roster_free(struct fl_roster *roster);

/* `roster` may be NULL in both functions. Removing an entry that was never added does nothing. */
void fl_roster_add(struct fl_roster *roster, struct fl_roster_entry *entry);
void fl_roster_remove(struct fl_roster *roster, struct fl_roster_entry *entry);

size_t fl_roster_count_clients(const struct fl_roster *roster);
/* Sends away the clients that are connected now. Each gets its notice within `within_ms`. Clients
 * that connect later may stay. */
void fl_roster_dismiss_clients(struct fl_roster *roster, unsigned within_ms);
/* Whether all dismissed clients have left, and have had time to resume their sessions. */
bool fl_roster_is_settled(const struct fl_roster *roster, uint64_t now_ms);

/* Checks the certificates of all connections again, each in a chore of its own. Call it after the
 * TLS files have changed. */
void fl_roster_recheck(struct fl_roster *roster);

#endif
