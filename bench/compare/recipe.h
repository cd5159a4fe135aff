/* One way to lock, used as its documentation recommends. client.c runs all of them, so that they
 * meet the same tests and the same load. */
#ifndef COMPARE_RECIPE_H
#define COMPARE_RECIPE_H

#include <stdbool.h>
#include <stdint.h>

enum answer { NO_ANSWER, HELD_BY_ANOTHER, GRANTED };

struct recipe {
    const char *name;
    /* Once per process. `servers` is HOST:PORT,... (PostgreSQL: a connection string). A lock ends
     * `ttl_ms` after a crash of its holder, if the service has leases. */
    void (*setup)(const char *servers, uint32_t ttl_ms);
    /* A handle for one thread and one lock at a time. Clients that share a connection between
     * threads do so here, the others open one per handle. Never freed: the process ends first. */
    void *(*open)(void);
    /* May wait up to `wait_ms` in the service's queue, if there is one. */
    enum answer (*acquire)(void *handle, const char *name, uint32_t wait_ms);
    void (*release)(void *handle, const char *name);
    /* A write that the lock protects: `payer` pays the invoice `name`. False: refused. */
    bool (*pay)(void *handle, const char *name, const char *payer);
};

extern const struct recipe redis_recipe, redlock_recipe;
extern const struct recipe advisory_recipe, row_recipe; /* PostgreSQL */
extern const struct recipe etcd_recipe, etcd_fenced_recipe, zookeeper_recipe;
/* Fencelock */
extern const struct recipe fast_recipe, strict_recipe, fenced_recipe;

/* With the recipe of the command line: waits in its queue, or tries again and again. */
void acquire_or_exit(void *handle, const char *name);
/* Returns the exit status. */
int measure_queue(const struct recipe *recipe, const char *servers, uint32_t ttl_ms,
                  unsigned n_clients, uint64_t duration_ms);

/* The store of all recipes but those of PostgreSQL, which write to the database that locks: a
 * database at $PAYMENTS. Any write is accepted. */
bool store_pay(void *handle, const char *name, const char *payer);
/* Checks the token (fence/postgresql.sql). */
bool store_pay_fenced(const char *name, const char *payer, uint64_t token);

#endif
