#include "cli/daemon.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>

#include "cli/cli.h"

static size_t count_arguments(const char *const *list)
{
    size_t n = 0;

    while (list != NULL && list[n] != NULL)
        n++;
    return n;
}

static pid_t start_program(const char *program, const char *const *first, const char *const *rest,
                           int output, char **environment)
{
    size_t n_first = count_arguments(first), n_rest = count_arguments(rest);
    char **argv = fl_xcalloc(n_first + n_rest + 2, sizeof *argv);
    pid_t child;

    argv[0] = (char *)(uintptr_t)program;
    for (size_t i = 0; i < n_first + n_rest; i++)
        argv[1 + i] = (char *)(uintptr_t)(i < n_first ? first[i] : rest[i - n_first]);
    fl_output_flush();
    child = fork();
    if (child == 0) {
        prctl(PR_SET_PDEATHSIG, SIGTERM);
        dup2(output, STDOUT_FILENO);
        execvpe(program, argv, environment);
    }
    if (child <= 0)
        cli_error("cannot run %s: %s", basename(argv[0]), strerror(errno));
    if (child == 0)
        _exit(CLI_EXIT_NO_COMMAND);
    free(argv);
    return child;
}

static pid_t start_daemon(const char *const *first, const char *const *rest, int output,
                          char **environment)
{
    char program[PATH_MAX];

    cli_find_daemon(program);
    return start_program(program, first, rest, output, environment);
}

pid_t cli_self_start(const char *const *first, const char *const *rest, int output)
{
    return start_program("/proc/self/exe", first, rest, output, environ);
}

pid_t cli_daemon_start(const char *const *first, const char *const *rest, int output)
{
    return start_daemon(first, rest, output, environ);
}

static void read_all(int from, struct fl_buf *output)
{
    ssize_t n;

    while ((n = read(from, fl_buf_reserve(output, BUFSIZ), BUFSIZ)) > 0)
        fl_buf_commit(output, (size_t)n);
    fl_buf_put_u8(output, 0);
}

static int run_daemon(const char *const *first, const char *const *rest, struct fl_buf *output,
                      char **environment)
{
    int ends[2] = {-1, STDOUT_FILENO}, status;
    pid_t child;

    if (output != NULL && pipe2(ends, O_CLOEXEC) != 0) {
        cli_error("cannot run fencelockd: %s", strerror(errno));
        return CLI_EXIT_NOT_EXECUTABLE;
    }
    child = start_daemon(first, rest, ends[1], environment);
    if (output != NULL) {
        close(ends[1]);
        read_all(ends[0], output);
        close(ends[0]);
    }
    if (child < 0 || waitpid(child, &status, 0) < 0)
        return CLI_EXIT_NOT_EXECUTABLE;
    if (WIFSIGNALED(status))
        cli_error("fencelockd was ended by signal %d%s", WTERMSIG(status),
                  WTERMSIG(status) == SIGKILL ? ", perhaps for lack of memory" : "");
    return WIFSIGNALED(status) ? CLI_EXIT_SIGNAL + WTERMSIG(status) : WEXITSTATUS(status);
}

int cli_daemon_run(const char *const *first, const char *const *rest, struct fl_buf *output)
{
    return run_daemon(first, rest, output, environ);
}

/* The caller frees the list, but not its strings. */
static char **environment_without_settings(void)
{
    size_t n = count_arguments((const char *const *)environ), n_kept = 0;
    char **environment = fl_xcalloc(n + 1, sizeof *environment);

    for (size_t i = 0; i < n; i++)
        if (!fl_str_has_prefix(fl_str_from(environ[i]), FL_STR("FENCELOCK_")))
            environment[n_kept++] = environ[i];
    return environment;
}

int cli_daemon_run_without_settings(const char *const *arguments, struct fl_buf *output)
{
    char **environment = environment_without_settings();
    int code = run_daemon(arguments, NULL, output, environment);

    free(environment);
    return code;
}

pid_t cli_daemon_start_without_settings(const char *const *arguments, int output)
{
    char **environment = environment_without_settings();
    pid_t child = start_daemon(arguments, NULL, output, environment);

    free(environment);
    return child;
}
