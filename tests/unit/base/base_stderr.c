/* Each story runs in a child process, whose standard error is a pipe to the test. */
#include "../test.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/stderr.h"

#define LINE "%099d\n"
enum { LINE_BYTES = 100, FITTING = 5000, TOO_MANY = 20000 };

static bool has_no_threads;
static size_t stack_bytes; /* of the latest thread */
static char output[TOO_MANY * LINE_BYTES];
static pid_t child;
static int reader;

int __real_pthread_create(pthread_t *, const pthread_attr_t *, void *(*)(void *), void *);
int __wrap_pthread_create(pthread_t *, const pthread_attr_t *, void *(*)(void *), void *);
int __wrap_pthread_create(pthread_t *thread, const pthread_attr_t *attributes, void *(*run)(void *),
                          void *arg)
{
    pthread_attr_getstacksize(attributes, &stack_bytes);
    return has_no_threads ? EAGAIN : __real_pthread_create(thread, attributes, run, arg);
}

/* True in the child. */
static bool start_child(void)
{
    int ends[2];

    assert_int_equal(pipe(ends), 0);
    fflush(NULL);
    child = fork();
    reader = ends[0];
    if (child == 0) {
        alarm(25);
        signal(SIGPIPE, SIG_DFL);
        setrlimit(RLIMIT_CORE, &(struct rlimit){0});
        dup2(ends[1], STDERR_FILENO);
        close(reader);
    }
    close(ends[1]);
    return child == 0;
}

static int child_status(void)
{
    int status;

    assert_int_equal(waitpid(child, &status, WUNTRACED), child);
    return status;
}

static const char *read_output(void)
{
    size_t len = 0;

    for (ssize_t n; (n = read(reader, output + len, sizeof output - 1 - len)) > 0;)
        len += (size_t)n;
    output[len] = '\0';
    close(reader);
    return output;
}

static void print_lines(int n)
{
    for (int i = 0; i < n; i++)
        fl_stderr_printf(LINE, i);
}

/* Returns what follows them. */
static const char *expect_lines(const char *text, int n)
{
    for (int i = 0; i < n; i++, text += LINE_BYTES) {
        assert_int_equal(atoi(text), i);
        assert_int_equal(text[LINE_BYTES - 1], '\n');
    }
    return text;
}

TEST(a_working_reader_gets_all_lines_even_from_a_nonblocking_pipe)
{
    if (start_child()) {
        fcntl(STDERR_FILENO, F_SETFL, O_NONBLOCK);
        print_lines(FITTING);
        exit(0);
    }
    usleep(100000); /* lets the pipe fill */
    assert_string_equal(expect_lines(read_output(), FITTING), "");
    assert_int_equal(child_status(), 0);
}

TEST(a_failed_assertion_follows_the_queued_lines)
{
    if (start_child()) {
        print_lines(FITTING);
        FL_REQUIRE(child != 0);
    }
    assert_non_null(strstr(expect_lines(read_output(), FITTING), "assertion failed: child != 0"));
    assert_int_equal(WTERMSIG(child_status()), SIGABRT);
}

TEST(a_stalled_reader_blocks_neither_a_message_nor_the_exit)
{
    if (start_child()) {
        print_lines(TOO_MANY);
        fl_stderr_flush();
        _exit(fl_stderr_dropped() == 0 || (fcntl(STDERR_FILENO, F_GETFL) & O_NONBLOCK) != 0);
    }
    assert_int_equal(child_status(), 0);
    close(reader);
}

TEST(each_line_is_written_or_counted_in_a_later_line)
{
    int n_written = 0, n_dropped = 0, n;

    if (start_child()) {
        print_lines(TOO_MANY);
        raise(SIGSTOP);
        exit(0);
    }
    assert_true(WIFSTOPPED(child_status()));
    kill(child, SIGCONT);
    for (const char *line = read_output(); *line != '\0'; line = strchr(line, '\n') + 1) {
        if (*line != '0' && sscanf(line, "fencelock: dropped %d lines", &n) == 1)
            n_dropped += n;
        else
            n_written++;
    }
    assert_true(n_dropped > 0);
    assert_int_equal(n_written + n_dropped, TOO_MANY);
    assert_int_equal(child_status(), 0);
}

TEST(lines_for_a_closed_pipe_are_counted_and_end_nothing)
{
    if (start_child()) {
        int working = dup(STDERR_FILENO), ends[2];

        FL_REQUIRE(pipe(ends) == 0);
        close(ends[0]);
        dup2(ends[1], STDERR_FILENO);
        print_lines(3);
        fl_stderr_flush();
        dup2(working, STDERR_FILENO);
        print_lines(1);
        exit(0);
    }
    assert_non_null(strstr(expect_lines(read_output(), 1), "dropped 3 lines"));
    assert_int_equal(child_status(), 0);
}

/* The limit on the file's size acts as a disk that is full for a while. */
TEST(a_line_after_a_partial_write_begins_on_a_new_line)
{
    FILE *file = tmpfile();

    if (start_child()) {
        struct rlimit unlimited;

        dup2(fileno(file), STDERR_FILENO);
        getrlimit(RLIMIT_FSIZE, &unlimited);
        setrlimit(RLIMIT_FSIZE, &(struct rlimit){3, unlimited.rlim_max});
        fl_stderr_printf("first\n");
        fl_stderr_flush();
        setrlimit(RLIMIT_FSIZE, &unlimited);
        fl_stderr_printf("second\n");
        exit(0);
    }
    assert_int_equal(child_status(), 0);
    assert_int_equal(pread(fileno(file), output, 11, 0), 11);
    assert_memory_equal(output, "fir\nsecond\n", 11);
    fclose(file);
    close(reader);
}

TEST(a_forked_child_writes_only_its_own_lines)
{
    if (start_child()) {
        has_no_threads = true; /* keeps the line in the queue */
        fl_stderr_printf("parent\n");
        has_no_threads = false;
        if (fork() == 0)
            fl_stderr_printf("child\n");
        wait(NULL);
        exit(0);
    }
    assert_string_equal(read_output(), "child\nparent\n");
    assert_int_equal(child_status(), 0);
}

TEST(a_process_without_threads_writes_its_lines_at_the_exit)
{
    if (start_child()) {
        has_no_threads = true;
        print_lines(100);
        exit(0);
    }
    assert_string_equal(expect_lines(read_output(), 100), "");
    assert_int_equal(child_status(), 0);
}

TEST(a_writer_takes_little_of_the_limit_on_data)
{
    if (start_child()) {
        print_lines(1);
        exit(stack_bytes != 2u << 20);
    }
    assert_string_equal(expect_lines(read_output(), 1), "");
    assert_int_equal(child_status(), 0);
}
