#include "seed_order.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/assert.h"

#define FINDERS TESTS_BUILT "/sim/region/finders" /* has a file for each bug */

void seed_order_init(struct seed_order *order, enum plot plot, uint64_t n)
{
    *order = (struct seed_order){.seeds = calloc(n, sizeof *order->seeds)};
    FL_REQUIRE(order->seeds != NULL);
    for (uint64_t seed = 1; order->n < n; seed++)
        if (seed_plot(seed) == plot)
            order->seeds[order->n++] = seed;
}

void seed_order_free(struct seed_order *order)
{
    free(order->seeds);
}

/* Ignores a seed that is not in the order. */
static void move_to_front(struct seed_order *order, uint64_t seed)
{
    for (uint64_t i = 0; i < order->n; i++) {
        if (order->seeds[i] == seed) {
            memmove(order->seeds + 1, order->seeds, i * sizeof seed);
            order->seeds[0] = seed;
            return;
        }
    }
}

static FILE *open_finder(const char *bug, const char *mode)
{
    char path[1024];

    (void)mkdir(FINDERS, 0777);
    snprintf(path, sizeof path, "%s/%s", FINDERS, bug);
    return fopen(path, mode);
}

void seed_order_recall(struct seed_order *order, const char *bug)
{
    FILE *file = open_finder(bug, "rb");
    uint64_t seed;

    if (file == NULL)
        return;
    if (fread(&seed, sizeof seed, 1, file) == 1)
        move_to_front(order, seed);
    fclose(file);
}

void seed_order_remember(struct seed_order *order, const char *bug, uint64_t seed)
{
    FILE *file = open_finder(bug, "wb");

    move_to_front(order, seed);
    if (file == NULL)
        return;
    fwrite(&seed, sizeof seed, 1, file);
    fclose(file);
}
