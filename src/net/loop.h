/* The event loop of a thread, based on libuv, with a heap of timers, and hooks at the end of each
 * turn. Connections use the hooks to send the output of a turn in one write, which takes a fifth of
 * the CPU time per call. */
#ifndef FL_NET_LOOP_H
#define FL_NET_LOOP_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <uv.h>

#include "base/heap.h"
#include "base/list.h"
#include "net/budget.h"

struct fl_loop;

struct fl_loop *fl_loop_new(void);       /* NULL: out of memory or descriptors */
void fl_loop_free(struct fl_loop *loop); /* close all handles before; runs until they are closed */
/* Runs until fl_loop_stop(), or until no handle is left. */
void fl_loop_run(struct fl_loop *loop);
void fl_loop_stop(struct fl_loop *loop); /* on the loop's thread only */
uv_loop_t *fl_loop_uv(struct fl_loop *loop);

/* CLOCK_BOOTTIME in milliseconds (includes the time in suspend), read at the start of each turn. */
uint64_t fl_loop_now_ms(struct fl_loop *loop);
/* Reads the clock again. */
uint64_t fl_loop_update_now_ms(struct fl_loop *loop);

/* The number of the current turn. */
uint64_t fl_loop_turn(const struct fl_loop *loop);

/* The read buffer of all connections, valid until the callback returns. It is smaller if many
 * connections read in the same turn, so that a flood does not delay small requests. */
uint8_t *fl_loop_read_buffer(struct fl_loop *loop, size_t *ret_size);

/* The memory limit for the loop's connections. */
struct fl_budget *fl_loop_budget(struct fl_loop *loop);

/* The list of the loop's open connections (net/roster.h); NULL: it keeps none. */
struct fl_roster;
struct fl_roster *fl_loop_roster(const struct fl_loop *loop);
void fl_loop_set_roster(struct fl_loop *loop, struct fl_roster *roster);

/* The teams' shares of the loop's connections (net/shares.h); NULL: teams are not limited. */
struct fl_shares;
struct fl_shares *fl_loop_shares(const struct fl_loop *loop);
void fl_loop_set_shares(struct fl_loop *loop, struct fl_shares *shares);

/* Embedded in its owner. Only the heap's array is allocated. */
struct fl_timer {
    struct fl_heap_node node;
    void (*fire)(struct fl_timer *timer, uint64_t now_ms);
};
#define FL_TIMER_INIT(callback) ((struct fl_timer){.fire = (callback)})
/* Fires once, at `at_ms` (fl_loop_now_ms) or later. Setting it again moves it. FL_E_NOMEM. */
int fl_timer_set(struct fl_loop *loop, struct fl_timer *timer, uint64_t at_ms);
void fl_timer_clear(struct fl_loop *loop, struct fl_timer *timer);

/* Wakes the loop from another thread. Embedded in its owner. */
struct fl_wake {
    struct fl_list link;
    struct fl_loop *loop;
    atomic_bool is_set;
    bool is_closed;
    void (*run)(struct fl_wake *wake);
    void (*closed)(struct fl_wake *wake);
};
/* Keeps the loop alive until it is closed. */
void fl_wake_open(struct fl_loop *loop, struct fl_wake *wake, void (*run)(struct fl_wake *wake));
/* On the loop's thread. Drops pending wakes. Calls `closed` (may be NULL) in a later turn: then the
 * memory can be reused. The loop must exist until the last fl_wake_send(). */
void fl_wake_close(struct fl_wake *wake, void (*closed)(struct fl_wake *wake));
/* From any thread. Calls `run` on the loop's thread, once for all sends before it starts. */
void fl_wake_send(struct fl_wake *wake);

/* Runs at the end of each turn in which it was marked, e.g. to flush output. */
struct fl_turn_hook {
    struct fl_list link;
    bool is_marked;
    void (*run)(struct fl_turn_hook *hook);
};
#define FL_TURN_HOOK_INIT(callback) ((struct fl_turn_hook){.run = (callback)})
void fl_turn_hook_mark(struct fl_loop *loop, struct fl_turn_hook *hook);
/* Marks a hook that is not marked yet, so that it runs before all others. A hook must not do this
 * for itself, or the others would never run. */
void fl_turn_hook_mark_first(struct fl_loop *loop, struct fl_turn_hook *hook);
void fl_turn_hook_clear(struct fl_turn_hook *hook);

/* Costly work that can wait, such as a step of a TLS handshake. Each turn runs a few chores, oldest
 * first, after it has read all input. So any number of them delays open connections only briefly.
 * Embedded in its owner, which must keep the loop alive. */
struct fl_chore {
    struct fl_list link;
    void (*run)(struct fl_chore *chore);
};
#define FL_CHORE_INIT(callback) ((struct fl_chore){.run = (callback)})
void fl_chore_queue(struct fl_loop *loop, struct fl_chore *chore); /* safe to repeat */
void fl_chore_cancel(struct fl_chore *chore);                      /* the same */

#endif
