/* The museum: each exhibit holds, and fails with its seeded bug.
 *
 *     museum                 all
 *     museum NAME            one of them, or those that fail with the bug of that name
 *     TELL=1 museum NAME     with what happens, dated */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/log.h"
#include "museum.h"

static const struct exhibit *chosen;
static unsigned n_told;

static void tell_chosen(void **state)
{
    (void)state;
    chosen->tell();
}

static bool holds_up(void)
{
    const struct CMUnitTest tests[] = {{chosen->name, tell_chosen, NULL, NULL, NULL}};

    return _cmocka_run_group_tests(chosen->name, tests, 1, NULL, NULL) == 0;
}

/* In a child process: a story may end with a failed assertion, and does not free its memory. */
static bool fails_with_its_bug(void)
{
    pid_t child = fork();
    int status;

    if (child == 0) {
        if (freopen("/dev/null", "w", stdout) == NULL || freopen("/dev/null", "w", stderr) == NULL)
            _exit(0);
        fl_bug_on = chosen->bug;
        _exit(holds_up() ? 0 : 1);
    }
    return waitpid(child, &status, 0) == child && status != 0;
}

static unsigned visit(const struct exhibit *hall, const char *name)
{
    unsigned n_bad = 0;

    for (chosen = hall; chosen->name != NULL; chosen++) {
        if (name != NULL && strcmp(name, chosen->name) != 0 &&
            strcmp(name, fl_bug_names[chosen->bug]) != 0)
            continue;
        n_told++;
        n_bad += !holds_up();
        if (chosen->bug == FL_BUG_NONE || !FL_HAS_BUG_SWITCHES || fails_with_its_bug())
            continue;
        printf("%s does not fail with its seeded bug\n", chosen->name);
        n_bad++;
    }
    return n_bad;
}

int main(int argc, char **argv)
{
    const char *name = argc > 1 ? argv[1] : NULL;
    unsigned n_bad;

    fl_log_set_level(FL_LOG_NONE);
    setvbuf(stdout, NULL, _IONBF, 0);
    n_bad = visit(museum_clients, name) + visit(museum_cluster, name) +
            visit(museum_operator, name) + visit(museum_queues, name) + visit(museum_voters, name) +
            visit(museum_leaders, name) + visit(museum_promises, name) + visit(museum_work, name);
    return n_bad == 0 && n_told > 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
