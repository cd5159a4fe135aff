/* Shared by the files that implement fast_link.h. */
#ifndef FL_GATEWAY_FAST_LINK_INTERNAL_H
#define FL_GATEWAY_FAST_LINK_INTERNAL_H

#include "base/alloc.h"
#include "gateway/fast_link.h"
#include "gateway/internal.h"

/* Timeout for Redis: the same as for a missing leader. */
#define REDIS_TIMEOUT_MS 2000
/* Shorter, so that a client learns the cause before its own timeout. It may retry. */
#define REDIS_ERRORS_MS 700

struct fl_fast_link {
    struct fl_gateway *gateway;
    struct fl_fast *fast;
    struct fl_fast_sessions *sessions; /* owned; NULL: the gateway is gone */
    struct fl_list questions;          /* to the leader */
    struct fl_buf queries;             /* received in this turn: each frame with its length */
    struct fl_turn_hook turn;
    struct fl_timer timer;
    struct fl_fast_counts counts;
    uint64_t next_check_ms;
    enum fl_fast_cause logged_causes[FL_FAST_NODES_MAX]; /* of each shard */
    uint64_t logged_refusals[FL_FAST_CAUSES];
    bool has_logged_unchecked;
};

/* --- fast_orders.c --- */

/* These lead to FL_FAST_EV_RESULT. */
void fl_fast_link__ask_leader(struct fl_fast_link *link, struct fl_fast_effect *order);
void fl_fast_link__ask_redis(struct fl_fast_link *link, struct fl_fast_effect *order);
void fl_fast_link__abandon_questions(struct fl_fast_link *link);

/* --- fast_queries.c --- */

/* A Describe or List, as the router has encoded it. */
void fl_fast_link__query(struct fl_fast_link *link, const uint8_t *frame, size_t len);

#endif
