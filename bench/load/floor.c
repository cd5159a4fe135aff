/* floor NODES DURATION_MS: the least that a lone acquire can take on this machine.
 *
 * A client sends a record to a leader. The leader and just enough followers for a majority of NODES
 * write and sync it, each to a file of its own in the current directory. Then the leader answers.
 * Prints the median time in microseconds. */
#include <arpa/inet.h>
#include <inttypes.h>
#include <netinet/tcp.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sysexits.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/histogram.h"

#define NODES_MAX    9
#define RECORD_BYTES 128
#define FILE_BYTES   (1024 * 1024)

static void require(bool is_done, const char *what)
{
    if (is_done)
        return;
    perror(what);
    _exit(EXIT_FAILURE);
}

static void connect_ends(int ret_ends[2])
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof address;
    int listener = socket(AF_INET, SOCK_STREAM, 0), on = 1;

    require(listener >= 0 && bind(listener, (struct sockaddr *)&address, len) == 0 &&
                listen(listener, 1) == 0 &&
                getsockname(listener, (struct sockaddr *)&address, &len) == 0,
            "floor: cannot listen");
    ret_ends[0] = socket(AF_INET, SOCK_STREAM, 0);
    require(ret_ends[0] >= 0 && connect(ret_ends[0], (struct sockaddr *)&address, len) == 0,
            "floor: cannot connect");
    ret_ends[1] = accept(listener, NULL, NULL);
    for (int i = 0; i < 2; i++)
        require(setsockopt(ret_ends[i], IPPROTO_TCP, TCP_NODELAY, &on, sizeof on) == 0,
                "floor: cannot connect");
    close(listener);
}

static void send_record(int to, const char *record)
{
    require(write(to, record, RECORD_BYTES) == RECORD_BYTES, "floor: cannot send");
}

/* Ends the process if the other one has ended, which reports its own errors. */
static void receive_record(int from, char *record)
{
    if (recv(from, record, RECORD_BYTES, MSG_WAITALL) != RECORD_BYTES)
        _exit(EXIT_FAILURE);
}

/* Written in advance, so that a sync changes no metadata. */
static int new_file(void)
{
    static const char zeros[4096];
    char name[] = "floor-XXXXXX";
    int file = mkstemp(name);

    require(file >= 0 && unlink(name) == 0, "floor: cannot create a file");
    for (size_t at = 0; at < FILE_BYTES; at += sizeof zeros)
        require(write(file, zeros, sizeof zeros) == sizeof zeros, "floor: cannot write");
    require(fsync(file) == 0, "floor: cannot sync");
    return file;
}

static void serve(int caller, const int *followers, unsigned n_followers)
{
    int file = new_file();
    char record[RECORD_BYTES];

    for (off_t at = 0;; at = (at + RECORD_BYTES) % FILE_BYTES) {
        receive_record(caller, record);
        for (unsigned i = 0; i < n_followers; i++)
            send_record(followers[i], record);
        require(pwrite(file, record, sizeof record, at) == sizeof record && fdatasync(file) == 0,
                "floor: cannot write");
        for (unsigned i = 0; i < n_followers; i++)
            receive_record(followers[i], record);
        send_record(caller, record);
    }
}

/* Returns the connection to the new process. */
static int start_node(const int *followers, unsigned n_followers)
{
    int ends[2];
    pid_t child;

    connect_ends(ends);
    child = fork();
    require(child >= 0, "floor: cannot start a process");
    close(ends[child == 0 ? 0 : 1]);
    if (child == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        serve(ends[1], followers, n_followers);
    }
    return ends[0];
}

int main(int argc, char **argv)
{
    unsigned n_nodes = argc == 3 ? (unsigned)strtoul(argv[1], NULL, 10) : 0;
    int followers[NODES_MAX / 2], leader;
    char record[RECORD_BYTES] = "a lock";
    struct fl_histogram commits;
    uint64_t end_us;

    if (n_nodes < 1 || n_nodes > NODES_MAX) {
        fprintf(stderr, "usage: floor NODES DURATION_MS, with 1 to %d nodes\n", NODES_MAX);
        return EX_USAGE;
    }
    for (unsigned i = 0; i < n_nodes / 2; i++)
        followers[i] = start_node(NULL, 0);
    leader = start_node(followers, n_nodes / 2);
    fl_histogram_init(&commits);
    end_us = fl_monotonic_us() + strtoull(argv[2], NULL, 10) * 1000;
    do {
        uint64_t start_us = fl_monotonic_us();

        send_record(leader, record);
        receive_record(leader, record);
        fl_histogram_record(&commits, fl_monotonic_us() - start_us);
    } while (fl_monotonic_us() < end_us);
    printf("%" PRIu64 "\n", fl_histogram_at(&commits, 0.5));
    return EXIT_SUCCESS;
}
