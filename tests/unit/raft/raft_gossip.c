/* How members use what they report to each other. */
#include "../test.h"

#include "base/buf.h"
#include "base/error.h"
#include "raft/gossip.h"

/* Three voters and a standby. */
static const struct fl_member_info members[] = {{.id = 1, .role = FL_MEMBER_VOTER},
                                                {.id = 2, .role = FL_MEMBER_VOTER},
                                                {.id = 3, .role = FL_MEMBER_VOTER},
                                                {.id = 4, .role = FL_MEMBER_STANDBY}};

/* A member reported these digests for entry 10, and the same for entry 20; 0: none. */
static enum fl_gossip_verdict compare(uint64_t self, const uint64_t digests[4])
{
    struct fl_gossip gossip = {.ours.disk.server = self};

    for (uint64_t id = 1; id <= 4; id++) {
        struct fl_gossip theirs = {.ours.disk.server = id};
        struct fl_buf buf = FL_BUF_INIT;

        if (digests[id - 1] == 0)
            continue;
        fl_gossip_note_state(&theirs.ours, 10, digests[id - 1]);
        fl_gossip_note_state(&theirs.ours, 20, digests[id - 1]);
        fl_gossip_encode(&theirs, members, 4, &buf);
        if (id == self)
            gossip.ours = theirs.ours;
        else
            assert_int_equal(fl_gossip_receive(&gossip, 1, id, buf.data, buf.len), FL_OK);
        fl_buf_deinit(&buf);
    }
    return fl_gossip_compare(&gossip, members, 4);
}

TEST(the_state_of_most_voters_is_right)
{
    assert_int_equal(compare(1, (const uint64_t[]){7, 7, 7, 7}), FL_STATES_AGREE);
    assert_int_equal(compare(1, (const uint64_t[]){7, 7, 8, 7}), FL_STATES_AGREE);
    assert_int_equal(compare(3, (const uint64_t[]){7, 7, 8, 7}), FL_STATE_WRONG);
    assert_int_equal(compare(4, (const uint64_t[]){7, 7, 7, 8}), FL_STATE_WRONG);
    assert_int_equal(compare(1, (const uint64_t[]){7, 0, 0, 8}), FL_STATES_AGREE);
}

TEST(without_a_majority_no_state_is_called_wrong)
{
    assert_int_equal(compare(1, (const uint64_t[]){7, 8, 9, 7}), FL_STATES_DIFFER);
    assert_int_equal(compare(1, (const uint64_t[]){7, 8, 0, 7}), FL_STATES_DIFFER);
    assert_int_equal(compare(2, (const uint64_t[]){7, 8, 0, 8}), FL_STATES_DIFFER);
    assert_int_equal(compare(1, (const uint64_t[]){7, 0, 0, 0}), FL_STATES_AGREE);
}

static void hear(struct fl_gossip *gossip, uint64_t now_ms, uint64_t from,
                 struct fl_gossip_news news)
{
    struct fl_gossip theirs = {.ours = news};
    struct fl_buf buf = FL_BUF_INIT;

    fl_gossip_encode(&theirs, members, 4, &buf);
    assert_int_equal(fl_gossip_receive(gossip, now_ms, from, buf.data, buf.len), FL_OK);
    fl_buf_deinit(&buf);
}

TEST(silent_voters_are_no_shortage_unless_another_one_is_full)
{
    struct fl_gossip gossip = {.ours.disk.server = 1};

    hear(&gossip, 1000, 2, (struct fl_gossip_news){0});
    hear(&gossip, 1000, 3, (struct fl_gossip_news){0});
    assert_false(fl_gossip_look(&gossip, 5000, 4900, members, 4).is_short_of_space);
    hear(&gossip, 5000, 2, (struct fl_gossip_news){.is_full = true});
    assert_true(fl_gossip_look(&gossip, 5000, 4900, members, 4).is_short_of_space);
}

TEST(only_other_voters_with_fresh_news_of_a_good_disk_can_write_for_us)
{
    const struct fl_gossip_news good = {0}, full = {.is_full = true}, hangs = {.hangs = true};
    struct fl_gossip gossip = {.ours.disk.server = 1};

    hear(&gossip, 1000, 2, good);
    hear(&gossip, 1000, 4, good);
    assert_false(fl_gossip_others_can_write(&gossip, 1000, members, 4));
    hear(&gossip, 1000, 3, full);
    assert_false(fl_gossip_others_can_write(&gossip, 1000, members, 4));
    hear(&gossip, 1000, 3, hangs);
    assert_false(fl_gossip_others_can_write(&gossip, 1000, members, 4));
    hear(&gossip, 2000, 3, good);
    assert_true(fl_gossip_others_can_write(&gossip, 3999, members, 4));
    assert_false(fl_gossip_others_can_write(&gossip, 4000, members, 4));
}

/* Node 1 has just started, and hears from its leader, node 2. */
static void hear_leader(struct fl_gossip *gossip, uint64_t now_ms, struct fl_gossip *leader)
{
    struct fl_buf buf = FL_BUF_INIT;

    fl_gossip_list_ready(leader, now_ms, true, members, 4);
    fl_gossip_encode(leader, members, 4, &buf);
    assert_int_equal(fl_gossip_receive(gossip, now_ms, 2, buf.data, buf.len), FL_OK);
    fl_buf_deinit(&buf);
}

static bool waits(const struct fl_gossip *gossip, bool reaches_node_3)
{
    return fl_gossip_lacks_ready_voter(gossip, 2, members,
                                       (const bool[]){true, true, reaches_node_3, false}, 4);
}

TEST(a_started_node_waits_for_both_connections_with_a_ready_voter)
{
    struct fl_gossip gossip = {.ours.disk.server = 1}, leader = {.ours.disk.server = 2};

    hear(&leader, 1000, 3, (struct fl_gossip_news){0});
    hear_leader(&gossip, 1000, &leader);
    assert_true(waits(&gossip, false));
    assert_true(waits(&gossip, true));
    fl_gossip_note_greeting(&gossip, 3);
    assert_true(waits(&gossip, false));
    assert_false(waits(&gossip, true));
}

TEST(a_started_node_waits_only_while_the_other_ready_voters_are_a_majority)
{
    struct fl_gossip gossip = {.ours.disk.server = 1}, leader = {.ours.disk.server = 2};

    hear(&leader, 1000, 3, (struct fl_gossip_news){.is_unready = true});
    hear_leader(&gossip, 1000, &leader);
    assert_false(waits(&gossip, true));
    hear(&leader, 2000, 3, (struct fl_gossip_news){0});
    hear_leader(&gossip, 4999, &leader);
    assert_true(waits(&gossip, true));
    hear_leader(&gossip, 5000, &leader);
    assert_false(waits(&gossip, true));
    hear(&leader, 6000, 3, (struct fl_gossip_news){0});
    leader.ours.is_unready = true;
    hear_leader(&gossip, 6000, &leader);
    assert_false(waits(&gossip, true));
}

TEST(if_the_leader_sends_no_list_a_started_node_waits_for_the_voters_that_run)
{
    struct fl_gossip gossip = {.ours.disk.server = 1};

    fl_gossip_note_greeting(&gossip, 2);
    assert_true(waits(&gossip, false)); /* a list may still come */
    hear(&gossip, 1000, 2, (struct fl_gossip_news){0});
    assert_false(waits(&gossip, false));
    assert_true(waits(&gossip, true));
}

/* A node that restarts with an empty directory has a new ID each time. */
TEST(new_servers_do_not_replace_acknowledged_entries)
{
    const struct fl_disk_state dead = {.server = 1, .term = 5, .committed = 100};
    struct fl_gossip gossip = {.ours.disk.server = 2};

    fl_gossip_note_disk_state(&gossip, &dead);
    for (uint64_t id = 1000; id < 1100; id++)
        fl_gossip_note_level(&gossip, id, id, 1);
    assert_int_equal(fl_gossip_disk_state(&gossip, 1).committed, 100);
}

/* A member that is behind has not reported the newest entries. */
TEST(only_the_same_entry_is_compared)
{
    struct fl_gossip gossip = {.ours.disk.server = 1};

    fl_gossip_note_state(&gossip.ours, 10, 7);
    fl_gossip_note_state(&gossip.ours, 20, 8);
    for (uint64_t id = 2; id <= 3; id++) {
        struct fl_gossip theirs = {.ours.disk.server = id};
        struct fl_buf buf = FL_BUF_INIT;

        fl_gossip_note_state(&theirs.ours, 5, 6);
        fl_gossip_note_state(&theirs.ours, 10, 7);
        fl_gossip_encode(&theirs, members, 4, &buf);
        assert_int_equal(fl_gossip_receive(&gossip, 1, id, buf.data, buf.len), FL_OK);
        fl_buf_deinit(&buf);
    }
    assert_int_equal(fl_gossip_compare(&gossip, members, 4), FL_STATES_AGREE);
}

/* Sends a message of `from` to `to`. */
static void tell(const struct fl_gossip *from, struct fl_gossip *to)
{
    struct fl_buf buf = FL_BUF_INIT;

    fl_gossip_encode(from, members, 4, &buf);
    assert_int_equal(fl_gossip_receive(to, 1, from->ours.disk.server, buf.data, buf.len), FL_OK);
    fl_buf_deinit(&buf);
}

TEST(members_repeat_the_latest_zone_of_a_member_that_is_down)
{
    struct fl_gossip down = {.ours.disk.server = 1, .ours.zone = {7, "old"}};
    struct fl_gossip witness = {.ours.disk.server = 2, .ours.zone = {1, "b"}};
    struct fl_gossip restarted = {.ours.disk.server = 3, .ours.zone = {2, ""}};

    tell(&down, &restarted);
    down.ours.zone = (struct fl_gossip_zone){8, "new"};
    tell(&down, &witness);
    tell(&restarted, &witness);
    assert_string_equal(fl_gossip_zone(&witness, 1).name, "new");
    tell(&witness, &restarted);
    assert_string_equal(fl_gossip_zone(&restarted, 1).name, "new");
    assert_string_equal(fl_gossip_zone(&restarted, 2).name, "b");
    assert_string_equal(fl_gossip_zone(&witness, 3).name, "");
    assert_int_equal(fl_gossip_zone(&witness, 3).start, 2);
    assert_int_equal(fl_gossip_zone(&witness, 4).start, 0); /* unknown */
}

/* Voters 1, 2, ... are in these zones, one letter each; '-': no zone, '?': not reported yet. */
static void expect_zone_warning(const char *zones, const char *warning)
{
    struct fl_gossip gossip = {.ours.disk.server = 100};
    struct fl_member_info voters[16] = {0};
    struct fl_buf text = FL_BUF_INIT;
    unsigned n = 0;

    for (; zones[n] != '\0'; n++) {
        voters[n] = (struct fl_member_info){.id = n + 1, .role = FL_MEMBER_VOTER};
        gossip.news[n].disk.server = n + 1;
        gossip.news[n].zone.start = zones[n] != '?';
        gossip.news[n].zone.name[0] = strchr("-?", zones[n]) != NULL ? '\0' : zones[n];
    }
    fl_gossip_check_zones(&gossip, voters, n, &text);
    fl_buf_put_u8(&text, '\0');
    assert_string_equal((const char *)text.data, warning);
    fl_buf_deinit(&text);
}

TEST(a_warning_if_the_voters_outside_one_zone_are_no_majority)
{
    expect_zone_warning("aabbc", "");
    expect_zone_warning("abc", "");
    expect_zone_warning("aabbccd", "");
    expect_zone_warning("abbbc",
                        "zone b has 3 of 5 voters: if this zone fails, no locks are granted. "
                        "Place at most 2 in one zone");
    expect_zone_warning("aabb", "zone a has 2 of 4 voters: if this zone fails, no locks are "
                                "granted. Place at most 1 in one zone");
    expect_zone_warning("aa-", "zone a has 2 of 3 voters: if this zone fails, no locks are "
                               "granted. Place at most 1 in one zone");
}

TEST(no_zone_warning_if_no_placement_survives_a_failure)
{
    expect_zone_warning("a", "");
    expect_zone_warning("aa", "");
    expect_zone_warning("a-", "");
}

TEST(a_warning_if_only_some_voters_have_a_zone)
{
    expect_zone_warning("-----", "");
    expect_zone_warning("aab-c", "no zone is set on node 4: set the option `zone` on every node");
    expect_zone_warning("-ab-c",
                        "no zone is set on node 1, 4: set the option `zone` on every node");
}

/* After a start, or while a node runs an older release. */
TEST(no_warning_about_unknown_zones)
{
    expect_zone_warning("a????", "");
    expect_zone_warning("aab-?", "no zone is set on node 4: set the option `zone` on every node");
}

/* A standby does not count. */
TEST(only_voters_need_zones)
{
    struct fl_gossip gossip = {.ours.disk.server = 1, .ours.zone = {1, "a"}};
    struct fl_buf text = FL_BUF_INIT;

    for (uint64_t id = 2; id <= 4; id++)
        gossip.news[id] =
            (struct fl_gossip_news){.disk.server = id, .zone = {1, {(char)('a' + id % 4)}}};
    fl_gossip_check_zones(&gossip, members, 4, &text);
    assert_int_equal(text.len, 0);
    fl_buf_deinit(&text);
}

TEST(promises_need_the_word_of_every_voter_on_its_present_connection)
{
    struct fl_gossip gossip = {.ours.disk.server = 1};

    hear(&gossip, 1000, 2, (struct fl_gossip_news){0});
    assert_false(fl_gossip_voters_honour_promises(&gossip, members, 4));
    hear(&gossip, 1000, 3, (struct fl_gossip_news){0});
    assert_true(fl_gossip_voters_honour_promises(&gossip, members, 4)); /* 4 is a standby */
    fl_gossip_note_connection_change(&gossip, 3);
    assert_false(fl_gossip_voters_honour_promises(&gossip, members, 4));
    hear(&gossip, 2000, 3, (struct fl_gossip_news){0});
    assert_true(fl_gossip_voters_honour_promises(&gossip, members, 4));
}
