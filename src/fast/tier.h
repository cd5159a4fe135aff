/* The logic of the fast tier: when to send which command to which server, which leases are valid,
 * and who waits. It does no I/O and has no clock or threads: events come in with the time, and
 * commands go out through `struct fl_tier_io`. fast.h runs it; tests/unit/fast/fast_tier.c tests it
 * with a fake clock.
 *
 * A shard is one Redis primary, whatever its current address. See fast/shards.h.
 *
 *   X1   Names with a strict prefix are not requested, and the server refuses them if we do not
 *        know the prefix yet. A new prefix ends matching holds and waits.
 *   X2   Only our own key is extended or deleted. Our lease ends before the key can expire: at the
 *        send time of the successful attempt + the ttl without the margin of base/lease.h.
 *   X3   A renewal that is due takes along the locks of its bucket that are at least half due.
 *        So they share a script, and stay together. Such bursts are small, and have a pace. Locks
 *        that would be due faster are renewed earlier, and none is renewed later.
 *   C33  If a server does not know a script, its text is sent.
 *   C35  A grant whose lease has (almost) expired on arrival is requested again, or released.
 *   C37  A failed renewal is repeated until the lease ends. After a reconnect, all holds are
 *        renewed at once, because of a possible failover.
 *   C42  Each waiter keeps a place in the lock's queue on the server (lua/queue.lua), which
 *        calls it when it is its turn. The oldest waiter of a process also tries again when the
 *        holder's lease can have expired, and at least once per second. The first in the queue
 *        also listens to all releases, in case no call reaches it.
 *   C44  If our key is gone, or belongs to another client, during our lease, the hold is reported
 *        as lost, and counted. */
#ifndef FL_FAST_TIER_H
#define FL_FAST_TIER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/error.h"
#include "base/heap.h"
#include "base/list.h"
#include "base/random.h"
#include "base/str.h"
#include "fast/faults.h"
#include "fast/shards.h"

/* The holder of a lock. Borrowed for the callback. */
struct fl_fast_holder {
    struct fl_str owner, client;
    uint64_t token, held_for_ms, lease_left_ms;
    uint64_t n_waiters; /* only in a page of locks */
};

/* Some of the waiters of a lock, in order. Borrowed for the callback. */
struct fl_fast_waiters {
    uint64_t count;       /* of all */
    uint64_t next_ticket; /* of the waiter after these; 0: none */
    size_t n;             /* see fl_fast_waiter() */
    const void *from;
};

enum fl_fast_loss {
    FL_FAST_LOST_LEASE = 1,   /* the lease expired without a successful renewal */
    FL_FAST_LOST_GONE,        /* the server has lost the key */
    FL_FAST_LOST_TAKEN,       /* another client has the lock: there were two holders */
    FL_FAST_LOST_STRICT_ONLY, /* the name is now reserved for the strict tier */
};

/* The result of a request. */
struct fl_fast_why {
    int code;                              /* 0, or FL_E_* */
    const char *text;                      /* the reason; "" with code 0 */
    const struct fl_fast_holder *holder;   /* FL_E_HELD, FL_E_TIMEOUT; else NULL */
    const struct fl_fast_waiters *waiters; /* of a look that was answered; else NULL */
    enum fl_fast_loss loss;                /* FL_E_LOST */
};

/* A page of locks. Borrowed for the callback. */
struct fl_fast_page {
    size_t n; /* number of locks: see fl_fast_page_lock() */
    const void *from;
    uint64_t cursor; /* of this server; 0: no more locks there */
    bool is_last;    /* the last page of the last server */
};

struct fl_fast_hold;

/* Callbacks for the owner of a hold, who may call the tier from any of them. */
struct fl_fast_handler {
    /* Once for each fl_fast_acquire(). Code 0: it is granted. */
    void (*on_acquired)(struct fl_fast_hold *hold, const struct fl_fast_why *why);
    /* Once, if the request starts to wait. May be NULL. */
    void (*on_queued)(struct fl_fast_hold *hold);
    /* Once for each fl_fast_release(). 0: released. FL_E_LOST: the lock had already been lost, or
     * Redis refuses to say whether it was. FL_E_UNREACHABLE: no response in time, or the key could
     * not be deleted. Retries continue until the key must have expired. */
    void (*on_released)(struct fl_fast_hold *hold, const struct fl_fast_why *why);
    /* At most once, for a granted lock that was not released. */
    void (*on_lost)(struct fl_fast_hold *hold, enum fl_fast_loss loss);
    /* Each time that Redis refuses a renewal with a permanent error. Must not call the tier. May be
     * NULL. */
    void (*on_renewal_refused)(struct fl_fast_hold *hold, const char *why);
    /* Reads the clock again, for an owner whose other threads read `until_ms`. May be NULL. */
    uint64_t (*now_ms)(void);
    /* For a successful fl_fast_scan(), instead of on_acquired. */
    void (*on_scanned)(struct fl_fast_hold *hold, const struct fl_fast_page *page);
    /* The last callback, called once. The owner may free the hold. */
    void (*on_done)(struct fl_fast_hold *hold);
};

/* The list of the shard that contains a hold: idle, waiting for a connection, or for a response. */
enum fl_fast_place { FL_FAST_IDLE, FL_FAST_UNSENT, FL_FAST_SENT };

enum fl_fast_state {
    FL_FAST_OVER, /* not in use by the tier; 0, for new holds */
    FL_FAST_WAITING,
    FL_FAST_HELD,
    FL_FAST_RELEASING,
    FL_FAST_GUARDING, /* not a lock: stores the strict prefixes on a server */
};

/* The scripts, in the order of meson.build. */
enum fl_fast_command {
    FL_FAST_ACQUIRE,
    FL_FAST_RENEW,
    FL_FAST_RELEASE,
    FL_FAST_LEAVE, /* gives up a place in the queue */
    FL_FAST_LOOK,
    FL_FAST_GUARD, /* hold->name: "invoice/,payout/" */
    FL_FAST_LIST,  /* hold->name: a session */
    FL_FAST_SCAN,  /* not a script; hold->name: a prefix */
};
#define FL_FAST_SCRIPTS  FL_FAST_SCAN
#define FL_FAST_COMMANDS (FL_FAST_SCAN + 1)

/* What a request is for. */
enum fl_fast_kind {
    FL_FAST_KIND_LOCK,
    FL_FAST_KIND_LOOK,
    FL_FAST_KIND_SCAN,
    FL_FAST_ERRAND_ACQUIRE, /* from here on: for fl_fast_errand() */
    FL_FAST_ERRAND_RENEW,
    FL_FAST_ERRAND_LIST,
};

/* As in lua/list.lua. A note lasts for hold->outlast_ms. */
struct fl_fast_list_order {
    const char *operation;
    uint64_t number;
    const char *text;
    uint64_t
        place; /* the list is beside the lock with this fl_fast_hash_of(); 0: of its own name */
};

/* A request for a lock, and then its grant. Embedded in the owner's data. */
struct fl_fast_hold {
    /* Set by the owner before fl_fast_acquire(), and unchanged until on_done. Strings are borrowed.
     */
    const char *name;
    const char *owner;  /* printable, no blanks, at most FL_FAST_OWNER_MAX bytes */
    const char *client; /* shown to clients that want the lock */
    uint64_t request;   /* unique for each request of the owner; retries keep the number */
    uint32_t ttl_ms, wait_ms;
    uint32_t renewal_ms; /* between renewals; 0: a third of ttl_ms */
    uint32_t timeout_ms; /* for a response, after wait_ms */
    uint32_t errors_ms;  /* for temporary errors of Redis, after wait_ms; 0: timeout_ms */
    uint32_t outlast_ms; /* the key lasts this much longer than the lease, as for a lock delay */
    const struct fl_fast_handler *handler;
    struct { /* for fl_fast_scan(): where to start, and in on_scanned where to continue */
        unsigned bucket; /* stands for its shard, in all processes */
        uint64_t cursor;
        uint32_t count; /* approximate: locks for fl_fast_scan(), keys to examine for the tier */
    } scan;
    struct { /* for fl_fast_look(): which waiters to show */
        uint64_t from_ticket;
        uint32_t count;
    } shown;
    struct fl_fast_list_order list; /* for FL_FAST_LIST */

    /* For the owner, while the lock is held. */
    uint64_t token;
    _Atomic uint64_t until_ms; /* end of the lease, CLOCK_BOOTTIME; changed by each renewal */
    enum fl_fast_cause cause;  /* of the error in its last response; 0: none */

    /* Private to the tier. */
    enum fl_fast_kind kind;
    enum fl_fast_state state;
    enum fl_fast_command last_command;
    enum fl_fast_place place;
    bool keeps_key;     /* the key expires, instead of a quiet release */
    bool by_token;      /* release by owner and token: `request` is unknown */
    bool is_last;       /* the wait has ended: this is the last attempt */
    bool is_unsure;     /* a response was lost: the state of the key is unknown */
    bool needs_text;    /* the server does not know the script */
    bool is_woken;      /* the lock may have been released since the last attempt */
    bool is_quiet;      /* do not report the result of the release */
    bool was_ours;      /* the release found our key, but was not allowed to delete it */
    bool is_asking;     /* ASKING precedes the command, and its response is due */
    unsigned batch_len; /* the holds that share the response to its command */
    unsigned redirects; /* in a row */
    unsigned bucket, shard;
    uint64_t ticket; /* its place in the queue on the server; 0: none */
    uint64_t sent_ms;
    uint64_t retry_ms; /* when idle: time of the next attempt; UINT64_MAX: none */
    uint64_t wait_until_ms, give_up_ms;
    struct fl_list place_link;   /* in one of the shard's lists, by `place` */
    struct fl_list renewal_link; /* in tier->renewals */
    struct fl_list pace_link;    /* in tier->pace.holds */
    struct fl_list queue;        /* in the waiters of waits_in */
    struct fl_fast_queue *waits_in;
    struct fl_heap_node due;
};

#define FL_FAST_OWNER_MAX  64
#define FL_FAST_CLIENT_MAX 128

/* Responses of a server. */
enum fl_fast_reply_type {
    FL_FAST_REPLY_GONE = 0,   /* the lock is not held */
    FL_FAST_REPLY_OURS = 1,   /* success, with `token` after an acquire */
    FL_FAST_REPLY_OTHERS = 2, /* held by another client, see `holder` */
    FL_FAST_REPLY_STRICT = 3, /* the name is reserved for the strict tier */
    FL_FAST_REPLY_PAGE = 4,   /* see `page` */
    FL_FAST_REPLY_ERROR,      /* see `error` */
    FL_FAST_REPLY_MOVED,      /* the bucket now belongs to `shard`; also sets `error` */
    FL_FAST_REPLY_ASK,        /* send only this command to `shard`; also sets `error` */
};

struct fl_fast_reply {
    enum fl_fast_reply_type type;
    uint64_t token;
    struct fl_fast_holder holder;
    uint64_t ticket; /* of a refused request that waits */
    bool is_first;   /* no other waiter is before it */
    struct fl_fast_waiters waiters;
    struct fl_fast_page page;
    unsigned shard;
    const char *error; /* from Redis: "READONLY You can't write against ..." */
};

/* Each shard has two connections: one for commands, and one for notifications of releases, which is
 * open while requests wait. */
enum fl_fast_conn { FL_FAST_CONN_COMMANDS, FL_FAST_CONN_EVENTS };
#define FL_FAST_CONNS 2

/* Of a lock: the calls for the waiters of this process, and all releases. */
enum fl_fast_channel { FL_FAST_CALLS, FL_FAST_RELEASES };

/* The I/O functions of the tier. They must not call the tier. */
struct fl_tier_io {
    /* Leads to fl_tier_up() or fl_tier_down(). */
    void (*connect)(void *ctx, unsigned shard, enum fl_fast_conn conn);
    /* Closes a connection. No events from it may follow. */
    void (*drop)(void *ctx, unsigned shard, enum fl_fast_conn conn, const char *why);
    /* Leads to fl_tier_reply(), in the order of the commands, or of fl_tier_written(). */
    void (*send)(void *ctx, unsigned shard, struct fl_fast_hold *hold, enum fl_fast_command command,
                 bool is_text);
    /* Subscribes to a channel, or unsubscribes. Leads to fl_tier_wake(), also after the
     * subscription itself. */
    void (*listen)(void *ctx, unsigned shard, const char *name, enum fl_fast_channel channel,
                   bool is_on);
    /* Asks a Redis Cluster for its slots. May lead to fl_tier_assign() and fl_tier_reroute(). */
    void (*request_slots)(void *ctx);
};

/* Totals of all shards. */
struct fl_fast_counts {
    uint64_t grants, releases;
    uint64_t overlaps; /* another client got the lock during our lease */
    uint64_t vanished; /* the key disappeared during our lease: evicted, deleted, or a failover */
    uint64_t expired_leases; /* no successful renewal in time */
    uint64_t late_grants;    /* the lease had (almost) expired on arrival */
    uint64_t disconnects;
    uint64_t refusals[FL_FAST_CAUSES]; /* requests that failed because of Redis */
};

/* The state of a server. */
struct fl_fast_server {
    const char *name;
    unsigned shard;
    bool is_unchecked;        /* it does not tell whether it may evict locks */
    bool is_local;            /* it has a loopback address */
    uint64_t run_id;          /* of a local one: a hash of the ID of its process; 0: unknown */
    bool is_ready;            /* connected, and can grant locks */
    enum fl_fast_cause cause; /* of the last error; 0: none since the last success */
    const char *why;          /* the error message; borrowed until the loop's next turn */
};

struct fl_tier_conn {
    enum { FL_TIER_CONN_DOWN, FL_TIER_CONN_CONNECTING, FL_TIER_CONN_UP } state;
    uint64_t connect_at_ms;
    unsigned failures; /* since the last response */
};

struct fl_tier_shard {
    struct fl_tier_conn conns[FL_FAST_CONNS];
    struct fl_list idle, unsent, sent; /* of fl_fast_hold.place_link */
    struct fl_list queues;             /* of fl_fast_queue.link */
    bool is_retired;                   /* has lost its last bucket, and may still be connected */
    enum fl_fast_cause cause;          /* of the last error; 0: none since the last success */
    char why[FL_FAST_WHY_BYTES];
};

/* Locks that were granted or renewed faster than the pace (tier_renewals.c). */
struct fl_tier_bunch {
    uint64_t excess;  /* the backlog beyond one burst; 0: no bunch */
    uint64_t sent_ms; /* of its last lock */
};

struct fl_tier_pace {
    struct fl_list holds; /* of fl_fast_hold.pace_link: as tier->renewals, but of all buckets */
    uint64_t next_us;     /* the earliest time of the next burst */
    /* How many grants and renewals would still have waited at that time, had they kept the pace. */
    uint64_t backlog, backlog_ms;
    uint64_t backlog_since_ms;           /* when the backlog was last empty */
    struct fl_tier_bunch largest, later; /* `later` stands for all that follow the largest */
};

#define FL_TIER_CHAINS 1024 /* constant, so that lookups cannot fail */

struct fl_tier {
    struct fl_fast_shards *shards; /* borrowed */
    const struct fl_tier_io *io;
    void *ctx;
    uint64_t process_id; /* random; names the channels for calls */
    bool is_closing;
    bool uses_tls;                /* for messages */
    bool needs_slots;             /* the owners of the buckets may be outdated */
    bool needs_reroute;           /* an owner has changed */
    uint64_t next_slots_ms;       /* the earliest time to request the slots again */
    struct fl_fast_hold *guards;  /* owned; one for each bucket; NULL: not a gateway */
    struct fl_tier_shard *states; /* owned; one for each of `shards` */
    struct fl_heap due;
    /* Of fl_fast_hold.renewal_link: idle held locks, in the order of their last renewal. */
    struct fl_list renewals[FL_FAST_BUCKETS];
    struct fl_tier_pace pace;
    struct fl_list chains[FL_TIER_CHAINS]; /* of fl_fast_queue.chain, by name */
    struct fl_prefix_list *strict;         /* reserved for the strict tier, owned; NULL: none */
    struct fl_fast_counts counts;
    struct fl_random random;
};

/* FL_E_NOMEM. */
int fl_tier_init(struct fl_tier *tier, struct fl_fast_shards *shards, uint64_t seed,
                 const struct fl_tier_io *io, void *ctx);
/* All holds must have ended. */
void fl_tier_deinit(struct fl_tier *tier);

/* Sets the prefixes reserved for the strict tier ("": none; NULL: all names), and ends matching
 * holds and waits. With `is_guard`, also stores them on the servers periodically. FL_E_NOMEM:
 * nothing has changed. */
int fl_tier_set_strict(struct fl_tier *tier, const char *prefixes, bool is_guard, uint64_t now_ms);

/* The following functions are described in fast.h. */
int fl_tier_acquire(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t now_ms);
int fl_tier_look(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t now_ms);
int fl_tier_scan(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t now_ms);
void fl_tier_release(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t now_ms);
int fl_tier_release_by_token(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t now_ms);
int fl_tier_errand(struct fl_tier *tier, struct fl_fast_hold *hold, enum fl_fast_kind kind,
                   uint64_t now_ms);
void fl_tier_stop_wait(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t now_ms);
void fl_tier_forget(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t now_ms);
/* Abandons all requests, and accepts no new ones. */
void fl_tier_close(struct fl_tier *tier, uint64_t now_ms);
/* Ends all remaining requests at once, without any server: calls on_done for each. */
void fl_tier_abort(struct fl_tier *tier, uint64_t now_ms);
bool fl_tier_is_idle(const struct fl_tier *tier); /* all holds have ended */

void fl_tier_up(struct fl_tier *tier, unsigned shard, enum fl_fast_conn conn, uint64_t now_ms);
/* `detail` is the message of Redis or of the connection, or "". */
void fl_tier_down(struct fl_tier *tier, unsigned shard, enum fl_fast_conn conn,
                  enum fl_fast_cause cause, const char *detail, uint64_t now_ms);
/* Another server is now the shard's primary: ignores responses of the old one. */
void fl_tier_failover(struct fl_tier *tier, unsigned shard, uint64_t now_ms);
void fl_tier_reply(struct fl_tier *tier, unsigned shard, const struct fl_fast_reply *reply,
                   uint64_t now_ms);
/* For I/O that groups commands: these holds share the response after all that are written so far.
 * May be called from fl_tier_io.send. */
void fl_tier_written(struct fl_tier *tier, struct fl_fast_hold *const *holds, unsigned n);
/* How many holds share the next response of a shard; 0: none is due. */
unsigned fl_tier_next_batch_len(const struct fl_tier *tier, unsigned shard);
/* Gives a bucket to a shard. Call fl_tier_reroute() after the last one. */
void fl_tier_assign(struct fl_tier *tier, unsigned bucket, unsigned shard);
void fl_tier_reroute(struct fl_tier *tier, uint64_t now_ms);
/* Forgets the errors of a shard without buckets, holds or connections, so that another node can
 * take its place. False: it is in use. */
bool fl_tier_recycle(struct fl_tier *tier, unsigned shard);
/* Whether the shard has buckets, and there is no sign that it fails. */
bool fl_tier_is_responsive(const struct fl_tier *tier, unsigned shard, uint64_t now_ms);
/* Drops all connections, and exchanges the tier's shards with `other`. All holds continue on the
 * new shards at the next tick. FL_E_NOMEM: nothing has changed. */
int fl_tier_swap_shards(struct fl_tier *tier, struct fl_fast_shards *other, uint64_t now_ms);
/* The lock may be free for `waiter` ("OWNER REQUEST"), or else for the first of this process. */
void fl_tier_wake(struct fl_tier *tier, struct fl_str name, struct fl_str waiter, uint64_t now_ms);
void fl_tier_tick(struct fl_tier *tier, uint64_t now_ms);
/* The time of the next tick; UINT64_MAX: none. */
uint64_t fl_tier_next_ms(const struct fl_tier *tier);
/* For tests: returns the first violated invariant, or NULL.
 *   Q1  Each hold is in the list for its `place`.
 *   Q2  Holds that wait for a response have an open connection.
 *   Q3  Each idle hold has a timer.
 *   Q4  No queue is empty, and each waiter is active or has a retry time. */
const char *fl_tier__check(const struct fl_tier *tier);

#endif
