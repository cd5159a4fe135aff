/* Breadth-first search over everything that can happen to the world: each state once, the shortest
 * ways first, until none is new or enough were seen.
 *
 *     explore [STATES]    searches; the exit code is 1 when something is broken
 *     explore --bugs      each seeded bug of the world: how soon it is found, and by what
 *     explore BUG         one, and its story
 *
 * States are not kept, only how each was reached: some 30 bytes. To go on from a layer, its states
 * are visited in the order in which they were found, each by what leads from its parent to it, so
 * that most of the way is shared. A state is told by 64 bits of a hash. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "arena.h"
#include "base/alloc.h"
#include "base/assert.h"
#include "world.h"

#define DEPTH_MAX 256u

/* How a state was reached. Its children stand together. */
struct way {
    uint32_t first_child;
    uint16_t n_children;
    uint16_t action;
};

struct search {
    uint64_t states, states_max, steps;
    struct way *ways; /* owned, in the order in which they were found */
    uint64_t *seen;   /* owned; open addressing; 0: free */
    uint64_t seen_mask;
    unsigned depth;          /* of the states to go on from */
    void *images[DEPTH_MAX]; /* owned; along the way */
    uint16_t actions[DEPTH_MAX];
    char fault[256]; /* what is broken behind actions[0..depth]; "": nothing yet */
};

/* True when it is new. */
static bool see(struct search *s, uint64_t identity)
{
    uint64_t at = identity & s->seen_mask;

    identity += identity == 0;
    while (s->seen[at] != 0) {
        if (s->seen[at] == identity)
            return false;
        at = (at + 1) & s->seen_mask;
    }
    s->seen[at] = identity;
    return true;
}

static bool is_over(const struct search *s)
{
    return s->fault[0] != '\0' || s->states >= s->states_max;
}

/* The world is in the state `way`; goes on from it in every direction. */
static void expand(struct search *s, struct way *way)
{
    uint64_t here, there;

    world_reload();
    way->first_child = (uint32_t)s->states;
    arena_save(s->images[s->depth]);
    here = world_identity();
    for (unsigned action = 0; action < world_actions() && !is_over(s); action++) {
        const char *fault;

        if (!world_act(action))
            continue;
        s->steps++;
        s->actions[s->depth] = (uint16_t)action;
        fault = world_fault();
        there = world_identity();
        if (fault == NULL && there != here && see(s, there)) {
            s->ways[s->states++] = (struct way){.action = (uint16_t)action};
            way->n_children++;
            fault = world_inspect();
        }
        if (fault != NULL)
            snprintf(s->fault, sizeof s->fault, "%s", fault);
        arena_load(s->images[s->depth]);
    }
}

/* Visits what lies below `way`. Returns whether there is anything at the depth to go on from. */
static bool visit(struct search *s, struct way *way, unsigned depth)
{
    bool leads_on = false;

    if (depth == s->depth) {
        expand(s, way);
        return way->n_children != 0;
    }
    if (way->n_children == 0)
        return false;
    world_reload();
    arena_save(s->images[depth]);
    for (uint32_t i = 0; i < way->n_children && !is_over(s); i++) {
        struct way *child = &s->ways[way->first_child + i];

        if (depth + 1 < s->depth && child->n_children == 0)
            continue;
        s->actions[depth] = child->action;
        (void)world_act(child->action);
        leads_on |= visit(s, child, depth + 1);
        arena_load(s->images[depth]);
    }
    if (!leads_on && !is_over(s))
        way->n_children = 0;
    return leads_on;
}

static void tell(const struct search *s)
{
    world_begin();
    for (unsigned i = 0; i <= s->depth; i++) {
        world_reload();
        printf("%4u  ", i + 1);
        world_tell(s->actions[i]);
        (void)world_act(s->actions[i]);
    }
    printf("      %s\n", s->fault);
}

/* Returns whether nothing is broken, and enough was seen. */
static bool search(uint64_t states_max, bool tells)
{
    struct search s = {.states = 1, .states_max = states_max};
    uint64_t capacity = 1024;
    bool is_complete = false;

    FL_REQUIRE(states_max < UINT32_MAX);
    while (capacity < states_max * 2)
        capacity *= 2;
    s.seen = fl_xcalloc(capacity, sizeof *s.seen);
    s.seen_mask = capacity - 1;
    s.ways = fl_xcalloc(states_max + 1, sizeof *s.ways);
    world_begin();
    see(&s, world_identity());
    for (; s.depth < DEPTH_MAX; s.depth++) {
        s.images[s.depth] = fl_xalloc(ARENA_IMAGE_MAX);
        is_complete = !visit(&s, &s.ways[0], 0);
        if (is_complete || is_over(&s))
            break;
    }
    is_complete = is_complete && !is_over(&s);
    printf("%" PRIu64 " states, %" PRIu64 " steps, all that are %u steps away%s%s\n", s.states,
           s.steps, s.depth,
           s.fault[0] != '\0' ? "; broken: "
           : is_complete      ? "; there are no others"
                              : "; there are others",
           s.fault);
    if (s.fault[0] != '\0' && tells)
        tell(&s);
    for (unsigned i = 0; i <= s.depth && i < DEPTH_MAX; i++)
        free(s.images[i]);
    free(s.ways);
    free(s.seen);
    return s.fault[0] == '\0' && (is_complete || !world_plan.is_finite || fl_bug_on != FL_BUG_NONE);
}

static bool is_found(enum fl_bug bug, bool tells)
{
    printf("%s: ", fl_bug_names[bug]);
    fl_bug_on = bug;
    return !search(world_plan.bug_states_max, tells);
}

static bool are_all_found(void)
{
    bool found = true;

    for (unsigned bug = world_plan.first_bug; bug <= world_plan.last_bug; bug++)
        found &= is_found((enum fl_bug)bug, false);
    return found;
}

static uint64_t states_of(const char *text)
{
    char *end;
    uint64_t states = strtoull(text, &end, 10);

    if (states == 0 || *end != '\0') {
        fprintf(stderr, "%s is neither a seeded bug nor a number of states\n", text);
        exit(2);
    }
    return states;
}

int main(int argc, char **argv)
{
    enum fl_bug bug = argc > 1 ? fl_bug_find(argv[1]) : FL_BUG_NONE;
    bool is_good;

    setvbuf(stdout, NULL, _IOLBF, 0);
    if (bug != FL_BUG_NONE)
        is_good = is_found(bug, true);
    else if (argc > 1 && strcmp(argv[1], "--bugs") == 0)
        is_good = are_all_found();
    else
        is_good = search(argc > 1 ? states_of(argv[1]) : world_plan.states_max, true);
    return is_good ? 0 : 1;
}
