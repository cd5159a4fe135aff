/* The museum: published failures of other systems, repeated with this one. museum_words.c has the
 * helper functions of its stories. The checker checks all properties (docs/internals/testing.md) in
 * each of them. Clients do only what the story says; time is virtual. */
#ifndef FL_TESTS_SIM_MUSEUM_H
#define FL_TESTS_SIM_MUSEUM_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "../../seeded/bugs.h"
#include "world.h"

#define TTL_MS 5000u

/* The clients, and the name of the lock. */
enum { ANN, BOB, CAT, CLIENTS };
enum { L, M, N };

struct exhibit {
    const char *name;
    void (*tell)(void);
    enum fl_bug bug; /* with this seeded bug the story must fail; or NONE */
};
#define EXHIBIT(story, bug) {#story, story, FL_BUG_##bug}

/* Each list ends with a NULL name. */
extern const struct exhibit museum_clients[], museum_cluster[], museum_operator[], museum_queues[],
    museum_leaders[], museum_promises[], museum_voters[], museum_work[];

/* The region of the present story. */
extern struct region *region;

struct region_options story_options(unsigned nodes);
void story_begins(const struct region_options *options);
void a_region_of(unsigned nodes);
void ann_holds(unsigned nodes); /* L */
void after(uint64_t ms);
/* Ends all faults and clients, and checks that nothing is left of them. */
void the_end(void);

void asks(unsigned who, uint32_t wait_ms); /* for L */
void asks_as(unsigned who, unsigned worker, unsigned name, int mode, uint32_t wait_ms);
void gives_back(unsigned who);
void writes(unsigned who);
void stands_still(unsigned who, uint64_t ms);
bool holds(unsigned who);
fl_token token_of(unsigned who);
const struct app_counts *counts_of(unsigned who);
/* Each client releases its lock and takes it again. Some hundred entries a second, and a snapshot
 * for each fifty. */
void all_work(int rounds);

struct replica *leader(void);
struct replica *follower(void);
void cut(struct replica *a, struct replica *b);
void cut_off(struct replica *r);
void cut_off_from_gateways(struct replica *r);
void the_power_goes_everywhere(void);

#endif
