/* Leader election of a scheduler. Start it on several hosts and kill the leader: another host takes
 * over with a higher token.
 *
 *     leader NAME [SECONDS]
 *
 * The work is one printed line per second. Before each step, the leader checks that the lease lasts
 * long enough. A real leader also sends the token with each write. On SIGINT or SIGTERM, it
 * resigns, so that another host takes over at once. */
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <fencelock/election.h>

static volatile sig_atomic_t must_stop;

static void request_stop(int number)
{
    (void)number;
    must_stop = 1;
}

static void begin_to_lead(void *ctx, struct fl_election *election, uint64_t token)
{
    (void)ctx, (void)election;
    printf("elected, token %" PRIu64 "\n", token);
    fflush(stdout);
}

static void stop_leading(void *ctx, struct fl_election *election, enum fl_lost_cause cause)
{
    (void)ctx, (void)election;
    printf("deposed: %s\n", fl_lost_cause_text(cause));
    fflush(stdout);
}

static void complain(void *ctx, struct fl_election *election, const struct fl_error_info *error)
{
    (void)ctx, (void)election;
    fprintf(stderr, "leader: %s; trying again\n", error->message);
}

int main(int argc, char **argv)
{
    const struct fl_election_options options = {
        .on_elected = begin_to_lead, .on_deposed = stop_leading, .on_error = complain};
    const struct fl_client_options who = {.name = argc > 1 ? argv[1] : NULL};
    int seconds = argc > 2 ? atoi(argv[2]) : 3600;
    struct fl_client *client = NULL;
    struct fl_election *election = NULL;
    struct fl_error_info error = {0};

    if (argc < 2) {
        fprintf(stderr, "usage: leader NAME [SECONDS]\n");
        return 64;
    }
    signal(SIGINT, request_stop);
    signal(SIGTERM, request_stop);
    if (fl_client_new(NULL, &who, &client, &error) == 0 &&
        fl_election_new(client, "scheduler/leader", &options, &election, &error) == 0) {
        for (int i = 0; i < seconds && !must_stop; i++) {
            if (fl_election_is_leader(election, 500)) /* a step takes half a second */
                printf("scheduling with token %" PRIu64 "\n", fl_election_token(election));
            fflush(stdout);
            sleep(1);
        }
    }
    if (error.code != 0)
        fprintf(stderr, "leader: %s\n", error.message);
    fl_election_free(election); /* resigns: the next leader need not wait for the lease to end */
    fl_client_free(client);
    return error.code != 0;
}
