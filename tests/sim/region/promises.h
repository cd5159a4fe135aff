/* Checks promised releases (L21, N14, N15): after a release has returned, nobody who asks later is
 * told that its hold still exists, and the hold ends by that release.
 *
 * There is one excuse. A promise has *lapsed* if its leader has failed or refused the batch, and a
 * leader has then led for a whole grace period without getting the release. */
#ifndef FL_TESTS_SIM_PROMISES_H
#define FL_TESTS_SIM_PROMISES_H

#include "core/machine.h"
#include "process.h"

/* A run remembers the promises for this many of a cluster's latest tokens. */
#define PROMISES_MAX 1024

struct app;
struct replica;
struct truth;

struct promise {
    fl_token token;
    uint32_t session;
    uint64_t term;        /* of the first leader that made it */
    uint64_t kept_term;   /* of the leader that has the release now; 0: none has it */
    uint64_t returned_us; /* when the holder's call returned; 0: it has not */
    const struct app *holder;
    uint64_t holder_life;
    bool is_open;     /* the log still has the hold */
    bool was_refused; /* a leader has dropped the release, and said so */
    bool has_lapsed, is_contradicted;
};

struct promise_counts {
    uint64_t returned;  /* releases that returned with a promise */
    uint64_t inherited; /* of these, those that were still open when another leader became ready */
    uint64_t lapsed;
    uint64_t contradicted; /* lapsed ones: a rival was told "held", or an operator ended the hold */
    uint64_t expired;      /* the session expired before the release reached the next leader */
};

/* --- What a node does --- */

void promises_made(struct replica *r, struct fl_session_id session, fl_token token);
/* The leader has received the release, or has discarded it. */
void promises_arrived(struct replica *r, fl_token token);
void promises_dropped(struct replica *r, fl_token token);
/* The leader has become ready. */
void promises_inherited(struct replica *r);

/* --- What the log and the clients see --- */

void promises_hold_ended(struct truth *cluster, const struct fl_effect *effect);
/* `cluster` may be NULL in these two. */
void promises_returned(struct truth *cluster, const struct app *holder, fl_token token);
/* An answer names the holder with this token. `what` is the kind of answer, for the trace. */
void promises_shown(struct truth *cluster, fl_token token, uint64_t asked_us, const char *what);

#endif
