/* Shared by the files that implement fast.h. */
#ifndef FL_FAST_INTERNAL_H
#define FL_FAST_INTERNAL_H

#include "fast/endpoint.h"
#include "fast/fast.h"
#include "fast/scripts.h"

/* The subscription to failovers. */
struct fl_sentinel_watch {
    struct fl_endpoint endpoint;
    struct fl_timer check;
    size_t n_due; /* addresses of primaries, in the order of the shards */
    enum { FL_WATCH_SUBSCRIBING, FL_WATCH_SUBSCRIBED, FL_WATCH_POLLING } state;
};

/* Finds out whether the listed servers are nodes of one Redis Cluster. */
struct fl_discovery {
    struct fl_endpoint *probes; /* owned; one for each listed server; NULL: not needed yet */
    struct fl_timer end;
    bool is_running;
    bool is_independent;         /* a listed server has answered as an independent one */
    struct fl_fast_shards found; /* empty: no cluster has answered */
    char node_ids[8][41];        /* of some primaries in `found` */
    enum fl_fast_cause cause;    /* why it is not used */
    char detail[FL_FAST_WHY_BYTES];
};

/* Asks the nodes of a Redis Cluster for its slots. */
struct fl_slots_query {
    struct fl_endpoint endpoint;
    size_t next_node, next_spare;
    unsigned n_answers;
    bool is_due;     /* an answer */
    bool has_failed; /* the last node gave none */
};

struct fl_fast {
    struct fl_loop *loop;
    struct fl_dialer dialer;
    struct fl_fast_shards listed;  /* in the configuration */
    struct fl_fast_shards shards;  /* in use: the same, or the primaries of a Redis Cluster */
    struct fl_endpoint *endpoints; /* owned; FL_FAST_CONNS for each shard */
    struct fl_sentinel_watch sentinel;
    struct fl_discovery discovery;
    struct fl_slots_query slots;
    struct fl_tier tier;
    struct fl_timer tick;
    struct fl_fast_hold *unwritten[2 * FL_FAST_BATCH_MAX]; /* until the end of the turn */
    unsigned n_unwritten;
    struct fl_turn_hook write;
    bool is_freeing;
    uint64_t free_by_ms;
    void (*on_freed)(void *ctx);
    void *on_freed_ctx;
};

static inline struct fl_fast_keys keys_of(const struct fl_fast *fast)
{
    return (struct fl_fast_keys){fast->dialer.config.prefix, fast->shards.is_cluster,
                                 fast->tier.process_id};
}

static inline struct fl_endpoint *endpoint_of(const struct fl_fast *fast, unsigned shard,
                                              enum fl_fast_conn conn)
{
    return &fast->endpoints[shard * FL_FAST_CONNS + conn];
}

/* --- fast.c --- */

/* Call it after each change of the tier: sets the timer for the next tick. */
void fl_fast__settle(struct fl_fast *fast);
/* Continues with other shards. Empties `shards`, also after FL_E_NOMEM. Not for callbacks of the
 * tier or of its connections. */
int fl_fast__take_shards(struct fl_fast *fast, struct fl_fast_shards *shards);
/* Uses the listed servers as independent primaries again. */
void fl_fast__leave_cluster(struct fl_fast *fast);

/* --- batches.c --- */

/* fl_tier_io.send */
void fl_fast__send(void *ctx, unsigned shard, struct fl_fast_hold *hold,
                   enum fl_fast_command command, bool is_text);
void fl_fast__write(struct fl_turn_hook *hook);
/* The connection for the shard's commands has ended. */
void fl_fast__drop_unwritten(struct fl_fast *fast, unsigned shard);
void fl_fast__read_response(struct fl_fast *fast, unsigned shard, const redisReply *response);

/* --- io.c --- */

extern const struct fl_tier_io fl_fast__io;

/* --- sentinel.c --- */

/* Does nothing without Sentinels. FL_E_NOMEM. */
int fl_fast__watch_sentinels(struct fl_fast *fast);
void fl_fast__unwatch_sentinels(struct fl_fast *fast);

/* --- discovery.c --- */

/* Leads to fl_fast__take_shards(), or to fl_tier_down() for each connection that was dropped
 * because it found a Redis Cluster. FL_E_NOMEM. */
int fl_fast__discover(struct fl_fast *fast);
void fl_fast__stop_discovery(struct fl_fast *fast);

/* --- slots.c --- */

void fl_fast__request_slots(void *ctx);
/* Assigns the buckets by the response of `asked` to CLUSTER SLOTS. `tier` uses `shards`, or is
 * NULL. */
void fl_fast__read_slots(struct fl_fast_shards *shards, struct fl_tier *tier, const char *asked,
                         const redisReply *ranges);
/* Turns the errors MOVED and ASK of `asked` into their own types of reply. */
void fl_fast__read_redirect(struct fl_fast *fast, const char *asked, struct fl_fast_reply *reply);

#endif
