/* A program with the C names of release a5448a7. Prints what they gave. */
#include <inttypes.h>
#include <stdio.h>

#include <fencelock/admin.h>
#include <fencelock/election.h>

_Static_assert(FL_LOST_FORCED == 4 && FL_LOST_GONE == 5 && FL_LOST_TAKEN == 7, "as in a5448a7");
_Static_assert(offsetof(struct fl_fast_stats, leases_over) ==
                   offsetof(struct fl_fast_stats, expired_leases),
               "one member");
_Static_assert(offsetof(struct fl_election_options, on_trouble) ==
                   offsetof(struct fl_election_options, on_error),
               "one member");

static int use_client(void)
{
    const struct fl_client_options options = {.timeout_ms = 60000, .release_on_disconnect = true};
    const struct fl_acquire_options fast = {.tier = FL_FAST};
    struct fl_description *closed = NULL;
    struct fl_client *client = NULL;
    struct fl_lock *lock = NULL;
    bool has_large_rules;
    struct fl_why why;

    if (fl_client_new(NULL, &options, &client, &why) == 0 &&
        fl_acquire(client, "from-c", &fast, &lock, &why) == 0 &&
        fl_describe(client, "closed", false, 0, &closed, &why) == 0 &&
        fl_cluster_supports(client, "large_rules", &has_large_rules, &why) == 0 &&
        fl_client_trouble(client, &why) == 0 && !fl_election_leads(NULL, 0))
        printf("%" PRIu64 " %" PRIu64 " %" PRIu64 " %d\n", fl_lock_token(lock),
               fl_lock_fast_token(lock).value, closed->closed_for_ms, has_large_rules);
    else
        fprintf(stderr, "%s: %s\n", fl_code_text(why.code), why.message);
    fl_release(lock, NULL);
    fl_description_free(closed);
    fl_lock_free(lock);
    fl_client_free(client);
    return why.code;
}

int main(void)
{
    for (int i = 0; i < 2; i++)
        if (use_client() < 0)
            return 1;
    return 0;
}
