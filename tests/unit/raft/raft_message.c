#include "../test.h"

#include "base/error.h"
#include "raft/message.h"

/* A message is decoded unchanged, or refused if a byte changed or is missing. */
TEST(message_survives_its_bytes)
{
    struct fl_entry *entry = fl_entry_new(FL_ENTRY_COMMAND, 3, "abc", 3);
    struct fl_raft_message m = {.type = FL_RAFT_APPEND,
                                .term = 4,
                                .log_index = 9,
                                .log_term = 2,
                                .commit = 8,
                                .entries = &entry,
                                .n = 1};
    struct fl_raft_message *back;
    struct fl_buf buf = FL_BUF_INIT;

    fl_raft_message_encode(&buf, &m);
    assert_int_equal(fl_raft_message_decode(buf.data, buf.len, &back), FL_OK);
    assert_int_equal(back->log_index, 9);
    assert_int_equal(back->entries[0]->len, 3);
    assert_memory_equal(back->entries[0]->data, "abc", 3);
    fl_raft_message_free(back);
    for (size_t i = 0; i < buf.len; i++) {
        assert_true(fl_raft_message_decode(buf.data, i, &back) < 0);
        buf.data[i] ^= 1;
        assert_true(fl_raft_message_decode(buf.data, buf.len, &back) < 0);
        buf.data[i] ^= 1;
    }
    fl_buf_deinit(&buf);
    fl_entry_unref(entry);
}

static int check_append_of(uint8_t type, const void *data, uint32_t len, uint64_t log_term)
{
    struct fl_entry *entry = fl_entry_new(type, 3, data, len);
    int r = fl_raft_message_check(&(struct fl_raft_message){.type = FL_RAFT_APPEND,
                                                            .term = 4,
                                                            .log_index = 9,
                                                            .log_term = log_term,
                                                            .entries = &entry,
                                                            .n = 1});

    fl_entry_unref(entry);
    return r;
}

static int check_change_to(unsigned n_servers)
{
    struct fl_buf members = FL_BUF_INIT;
    int r;

    fl_buf_put_u8(&members, 1);
    fl_buf_put_u64(&members, n_servers);
    for (unsigned id = 1; id <= n_servers; id++) {
        fl_buf_put_u64(&members, id);
        fl_buf_put(&members, (const uint8_t[]){(uint8_t)('A' + id), 0, 1}, 3); /* address, role */
    }
    r = check_append_of(FL_ENTRY_CHANGE, members.data, (uint32_t)members.len, 2);
    fl_buf_deinit(&members);
    return r;
}

TEST(a_peer_cannot_send_more_members_than_a_node_has_room_for)
{
    assert_int_equal(check_change_to(FL_MEMBERS_MAX), FL_OK);
    assert_int_equal(check_change_to(FL_MEMBERS_MAX + 1), FL_E_MALFORMED);
}

/* In the log, such an entry would stop the node at each start. */
TEST(append_that_would_damage_the_log_is_refused)
{
    enum { AT_VERSION = 0, AT_COUNT = 1, AT_ID = 9, AT_ADDRESS = 17, AT_ROLE = 19 };
    static const uint8_t faults[][2] = {{AT_VERSION, 2}, {AT_COUNT, 255}, {AT_ID, 0}, {AT_ROLE, 3}};

    assert_int_equal(check_append_of(FL_ENTRY_COMMAND, "abc", 3, 2), FL_OK);
    assert_int_equal(check_append_of(FL_ENTRY_COMMAND, "abc", 3, 0), FL_E_MALFORMED);
    assert_int_equal(check_append_of(FL_ENTRY_CHANGE + 1, "abc", 3, 2), FL_E_MALFORMED);
    for (size_t i = 0; i < sizeof faults / sizeof *faults; i++) {
        uint8_t members[24] = {
            [AT_VERSION] = 1, [AT_COUNT] = 1, [AT_ID] = 1, [AT_ADDRESS] = 'a', [AT_ROLE] = 1};

        assert_int_equal(check_append_of(FL_ENTRY_CHANGE, members, sizeof members, 2), FL_OK);
        members[faults[i][0]] = faults[i][1];
        assert_int_equal(check_append_of(FL_ENTRY_CHANGE, members, sizeof members, 2),
                         FL_E_MALFORMED);
    }
}
