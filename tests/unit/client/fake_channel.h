/* A double of rpc/channel.h for tests of libfencelock's threads: a lock service of a few lines
 * behind the channel, on the loop's own thread, with no socket. It grants what is free, queues the
 * rest, and answers heartbeats, unless it is told not to.
 *
 * There are two clusters: 1 has the endpoint FAKE_US, 0 has all others. */
#ifndef FL_TESTS_UNIT_FAKE_CHANNEL_H
#define FL_TESTS_UNIT_FAKE_CHANNEL_H

#include <stdatomic.h>
#include <stdbool.h>

#define FAKE_US     "us:1"
#define FAKE_NEW_US "us:2"

/* Placement tables, by version. */
enum {
    FAKE_NO_TABLE,
    FAKE_ALL_AT_0, /* cluster 0 is the home of every name */
    FAKE_US_AT_1,  /* cluster 1 is the home of names that begin with "us/" */
    FAKE_US_MOVED, /* the same, and cluster 1 can be reached only at FAKE_NEW_US */
};

struct fake {
    /* Any thread. */
    atomic_bool is_silent;       /* answers nothing */
    atomic_bool is_session_gone; /* the next heartbeat ends the stream: SESSION_NOT_FOUND */
    atomic_int gone_at;          /* the cluster of that session */
    atomic_int tables[2];        /* version of each cluster */
    atomic_bool is_down;         /* no connection can be made, unary calls fail at once */
    atomic_bool is_busy;         /* refuses acquires, and the next ones for a minute */
    atomic_bool only_promises;   /* promises releases, and never commits them */
    atomic_bool has_redis;       /* cluster 0 has a Redis that does not answer */
    atomic_int leaderless_calls; /* this many calls about no lock fail at cluster 0 */
    atomic_int timed_out_waits;  /* this many acquires time out at once */
    atomic_uint watch_ms;        /* so long after a watch began, its connection breaks */
    atomic_bool is_interrupted;  /* it ends with WATCH_INTERRUPTED instead */
    atomic_uint watch_events;    /* grants that a watch is told, as fast as it reads */
    atomic_uint lease_token;     /* each lease ID belongs to a lease on "L" with this token */
    atomic_uint told;            /* messages that calls have heard */
    atomic_uint unpauses;        /* of calls, whether or not they were paused */
    atomic_int heartbeats, opened, resumed, closed, unary_calls, table_reads, withdrawals;
    /* What the server has for each call of a watch; NULL ends the list. In "7 8a", 7 is CAUGHT_UP
     * at that index, and 8a is a grant of "a" at index 8. Events before the call's from_index are
     * left out. Each call but the last then breaks. */
    const char *const *_Atomic watch_script;
};
extern struct fake fake;

/* Nothing is held, nothing is counted. No client may live. */
void fake_reset(void);

#endif
