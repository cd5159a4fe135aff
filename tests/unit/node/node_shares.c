/* One identity fills the leader's queue or a pool of watches, and another still gets its share
 * (N13). */
#include "../test.h"

#include <stdio.h>
#include <stdlib.h>

#include "node_rig.h"

#define PREFIX_WATCHES_MAX 10000

static void open_session(struct rig *rig, const char *who, uint64_t session)
{
    rig_ask(rig, 1,
            (struct fl_request){.type = FL_REQ_OPEN_SESSION,
                                .identity = fl_str_from(who),
                                .session = rig_session(session),
                                .open.client = FL_STR("worker"),
                                .open.ttl_ms = 60000});
    rig_settle(rig);
}

static struct rig *setup(void)
{
    struct rig *rig = rig_new(0);

    rig_lead(rig);
    open_session(rig, "flood", 1);
    open_session(rig, "quiet", 2);
    open_session(rig, "", 3);
    return rig;
}

FIXTURE(setup, rig_free)

static uint64_t acquire(struct rig *rig, const char *who, uint64_t session)
{
    char name[32];

    snprintf(name, sizeof name, "%s/%llu", who, (unsigned long long)rig->next_tag);
    return rig_ask(rig, 1,
                   (struct fl_request){.type = FL_REQ_ACQUIRE,
                                       .identity = fl_str_from(who),
                                       .session = rig_session(session),
                                       .name = fl_str_from(name),
                                       .acquire.request_id = rig->next_tag,
                                       .acquire.mode = FL_MODE_EXCLUSIVE});
}

/* Returns the tag of the last acquire that waits in the queue. */
static uint64_t flood(struct rig *rig, unsigned n_entries)
{
    uint64_t tag = acquire(rig, "flood", 1);

    rig_flush(rig);
    for (unsigned i = 0; i < n_entries * RIG_BATCH_MAX; i++)
        tag = acquire(rig, "flood", 1);
    assert_null(rig_reply(rig, tag));
    return tag;
}

static uint64_t index_of(const struct rig *rig, uint64_t tag)
{
    assert_true(rig_has_reply(rig, tag, FL_ANS_GRANTED));
    return rig_reply(rig, tag)->index;
}

TEST_WITH(only_a_proven_identity_that_sends_little_passes_the_queue, struct rig *rig)
{
    uint64_t last = flood(rig, 4), quiet = acquire(rig, "quiet", 2);
    uint64_t unproven = acquire(rig, "", 3), own = acquire(rig, "flood", 1);

    rig_settle(rig);
    assert_true(index_of(rig, quiet) + 3 <= index_of(rig, last));
    assert_true(index_of(rig, unproven) >= index_of(rig, last));
    assert_true(index_of(rig, own) >= index_of(rig, last));
}

TEST_WITH(the_commands_of_an_identity_keep_their_order, struct rig *rig)
{
    uint64_t tags[10];

    flood(rig, 4);
    for (size_t i = 0; i < 10; i++)
        tags[i] = acquire(rig, "quiet", 2);
    rig_settle(rig);
    for (size_t i = 1; i < 10; i++)
        assert_true(rig_reply(rig, tags[i - 1])->acquire.token <
                    rig_reply(rig, tags[i])->acquire.token);
    assert_true(index_of(rig, tags[0]) + 3 <= index_of(rig, tags[9]));
}

/* Forgets the earlier frames, of which the rig keeps only a few thousand. */
static const struct fl_reply *watch_prefix(struct rig *rig, const char *who)
{
    uint64_t tag;

    while (rig->n_frames != 0)
        free(rig->frames[--rig->n_frames].data);
    tag = rig_ask(rig, 1,
                  (struct fl_request){.type = FL_REQ_WATCH,
                                      .identity = fl_str_from(who),
                                      .name = FL_STR("a/"),
                                      .is_prefix = true});
    rig_settle(rig);
    return rig_reply(rig, tag);
}

TEST_WITH(a_full_pool_of_watches_has_a_reserve_for_others, struct rig *rig)
{
    const struct fl_reply *refusal;

    for (unsigned i = 0; i < PREFIX_WATCHES_MAX; i++)
        assert_int_equal(watch_prefix(rig, "flood")->status, FL_REPLY_ANSWER);
    refusal = watch_prefix(rig, "flood");
    assert_int_equal(refusal->status, FL_REPLY_BUSY);
    assert_true(fl_str_contains(refusal->refusal.text, FL_STR("10000 watches of prefixes")));
    for (unsigned i = 0; i < PREFIX_WATCHES_MAX / 100; i++)
        assert_int_equal(watch_prefix(rig, "quiet")->status, FL_REPLY_ANSWER);
    assert_int_equal(watch_prefix(rig, "quiet")->status, FL_REPLY_BUSY);
}
