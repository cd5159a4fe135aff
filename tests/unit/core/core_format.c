/* The bytes of the log and of snapshots are a promise between releases
 * (docs/internals/log-format.md): what is written is what the golden files hold, what they hold is
 * read back, and bytes that were cut or damaged are refused or give values in range.
 *
 *     test_core_format --write     writes the golden files anew, to be looked at with git diff */
#include "../test.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/error.h"
#include "base/random.h"
#include "core/command.h"
#include "core/machine.h"

static const uint64_t key[2] = {3, 4};

#define RULES {"\x1f\x01\x03ops\x00\x03\x00\x08payments\x07payout/", 26}
/* All names that the state has are at home. */
#define PLACED                                                                                     \
    FL_STR("table 00000000000000aa\nversion 1\ncoordinator eu\n"                                   \
           "cluster eu eu:1 id=00000000000000e1\ncluster us us:1 id=00000000000000e2\n"            \
           "prefix * eu\nprefix us/ us\n")
#define TABLE                                                                                      \
    FL_STR(                                                                                        \
        "table 00000000000000aa\nversion 7\nfloor 300\ncoordinator eu\n"                           \
        "cluster eu eu:1 http://eu:2 id=00000000000000e1\ncluster us us:1 id=00000000000000e2\n"   \
        "prefix * eu*3 us\nprefix \"a b\" us\nname x eu\nnext prefix * eu\n")
#define ONE {UINT64_C(0x0102030405060708), UINT64_C(0x1112131415161718)}
#define TWO {1, 2}

static const struct {
    const char *golden;
    struct fl_command command;
} commands[] = {
    {"command-open-session",
     {.type = FL_CMD_OPEN_SESSION,
      .session = ONE,
      .client = {"api-7", 5},
      .owner = {"payments", 8},
      .ttl_ms = 10000,
      .lock_delay_ms = 500}},
    {"command-close-session", {.type = FL_CMD_CLOSE_SESSION, .session = ONE}},
    {"command-expire-session", {.type = FL_CMD_EXPIRE_SESSION, .session = ONE, .term = 300}},
    {"command-end-session",
     {.type = FL_CMD_END_SESSION, .session = ONE, .actor = {"ops", 3}, .reason = {"stuck", 5}}},
    {"command-note-silence", {.type = FL_CMD_NOTE_SILENCE, .session = ONE, .silence_ms = 4000}},
    {"command-acquire",
     {.type = FL_CMD_ACQUIRE,
      .session = ONE,
      .request_id = 77,
      .call_id = 0xfe01,
      .name = {"jobs/\xc3\xa4", 7},
      .mode = FL_MODE_COUNTED,
      .limit = 200,
      .wait_ms = 30000,
      .terms.min_hold_ms = 300000}},
    {"command-release",
     {.type = FL_CMD_RELEASE, .session = ONE, .name = {"jobs/1", 6}, .token = FL_TOKEN_MAX}},
    {"command-cancel",
     {.type = FL_CMD_CANCEL,
      .session = ONE,
      .request_id = UINT64_MAX,
      .abandon = true,
      .call_id = 0xfe01}},
    {"command-force-release",
     {.type = FL_CMD_FORCE_RELEASE,
      .name = {"jobs/1", 6},
      .token = 9,
      .actor = {"ops", 3},
      .reason = {"", 0}}},
    {"command-set-rules", {.type = FL_CMD_SET_RULES, .serial = 2026121701, .rules = RULES}},
    {"command-set-placement",
     {.type = FL_CMD_SET_PLACEMENT, .instance = UINT64_C(0xe1e2e3e4e5e6e7e8), .placement = TABLE}},
    {"command-seal-placement", {.type = FL_CMD_SET_PLACEMENT, .serial = 1048583}},
    {"command-raise-token", {.type = FL_CMD_RAISE_TOKEN, .token = UINT64_C(1) << 40}},
};

static void encode(struct fl_buf *buf, uint64_t now_ms, const struct fl_command *c, size_t n)
{
    fl_batch_begin(buf, 1, now_ms);
    for (size_t i = 0; i < n; i++)
        fl_batch_add(buf, &c[i]);
}

/* --- A state with something of everything in it --- */

static int append(void *ctx, const void *data, size_t len)
{
    fl_buf_put(ctx, data, len);
    return FL_OK;
}

struct source {
    const uint8_t *data;
    size_t len, at, piece;
};

static long take(void *ctx, void *data, size_t size)
{
    struct source *s = ctx;
    size_t n = s->len - s->at;

    if (n > size)
        n = size;
    if (n > s->piece)
        n = s->piece;
    if (n != 0)
        memcpy(data, s->data + s->at, n);
    s->at += n;
    return (long)n;
}

static int load(const uint8_t *data, size_t len, size_t piece, struct fl_machine **ret_machine)
{
    struct source source = {data, len, 0, piece};

    return fl_machine_load(key, take, &source, ret_machine);
}

static struct fl_command acquire(uint64_t request, const char *name, enum fl_mode mode,
                                 uint32_t wait_ms)
{
    return (struct fl_command){.type = FL_CMD_ACQUIRE,
                               .session = TWO,
                               .request_id = request,
                               .name = fl_str_from(name),
                               .mode = mode,
                               .limit = mode == FL_MODE_COUNTED ? 2 : 0,
                               .wait_ms = wait_ms};
}

static struct fl_machine *rich_machine(void)
{
    struct fl_machine *m = fl_machine_new(key);
    struct fl_command open_two = commands[0].command;
    struct fl_buf buf = FL_BUF_INIT;
    struct fl_command of_one = acquire(1, "closed", FL_MODE_EXCLUSIVE, 0);
    struct fl_command script[] = {
        commands[0].command,
        open_two,
        of_one,
        acquire(1, "held", FL_MODE_EXCLUSIVE, 0),
        acquire(2, "held", FL_MODE_EXCLUSIVE, 5000),
        acquire(3, "held", FL_MODE_EXCLUSIVE, 0),
        acquire(4, "readers", FL_MODE_SHARED, 0),
        acquire(5, "readers", FL_MODE_SHARED, 0),
        acquire(6, "permits", FL_MODE_COUNTED, 0),
        acquire(7, "released", FL_MODE_EXCLUSIVE, 0),
        {.type = FL_CMD_RELEASE, .session = TWO, .name = {"released", 8}, .token = 6},
        {.type = FL_CMD_NOTE_SILENCE, .session = TWO, .silence_ms = 4000},
        {.type = FL_CMD_CANCEL, .session = TWO, .request_id = 8},
        {.type = FL_CMD_EXPIRE_SESSION, .session = ONE, .term = 1},
        acquire(9, "closed", FL_MODE_EXCLUSIVE, 5000),
        {.type = FL_CMD_SET_RULES, .serial = 300, .rules = RULES},
        {.type = FL_CMD_SET_PLACEMENT, .instance = 0xe1, .placement = PLACED},
        {.type = FL_CMD_SET_PLACEMENT, .serial = 9},
    };

    script[0].owner = (struct fl_str){NULL, 0};
    script[1].session = (struct fl_session_id)TWO;
    script[2].session = (struct fl_session_id)ONE;
    encode(&buf, 1000, script, FL_ARRAY_LEN(script));
    assert_int_equal(fl_machine_apply(m, 1, 1, buf.data, buf.len, NULL, NULL), FL_OK);
    fl_buf_deinit(&buf);
    return m;
}

static struct fl_buf rich_snapshot(void)
{
    struct fl_machine *m = rich_machine();
    struct fl_buf buf = FL_BUF_INIT;

    assert_int_equal(fl_machine_save(m, append, &buf), FL_OK);
    fl_machine_free(m);
    return buf;
}

/* --- Golden files --- */

static FILE *open_golden(const char *name, const char *mode)
{
    char path[512];
    FILE *file;

    snprintf(path, sizeof path, GOLDEN_DIRECTORY "/%s.hex", name);
    file = fopen(path, mode);
    if (file == NULL)
        fail_msg("%s is missing", path);
    return file;
}

static void write_golden(const char *name, const struct fl_buf *buf)
{
    FILE *file = open_golden(name, "w");

    fprintf(file, "# %s: docs/log-format.md\n", name);
    for (size_t i = 0; i < buf->len; i++)
        fprintf(file, "%02x%s", buf->data[i], i % 16 == 15 || i + 1 == buf->len ? "\n" : " ");
    fclose(file);
}

static struct fl_buf read_golden(const char *name)
{
    struct fl_buf buf = FL_BUF_INIT;
    FILE *file = open_golden(name, "r");
    unsigned byte;

    assert_int_equal(fscanf(file, "#%*[^\n]"), 0);
    while (fscanf(file, "%2x", &byte) == 1)
        fl_buf_put_u8(&buf, (uint8_t)byte);
    fclose(file);
    return buf;
}

static void assert_same(const struct fl_buf *a, const struct fl_buf *b)
{
    assert_int_equal(a->len, b->len);
    assert_memory_equal(a->data, b->data, a->len);
}

/* An entry with all that level 2 adds. */
static struct fl_buf kinds_entry(void)
{
    struct fl_buf buf = FL_BUF_INIT;
    struct fl_command script[] = {
        acquire(10, "payout/a", FL_MODE_EXCLUSIVE, 0),
        acquire(1, "b", FL_MODE_COUNTED, 900),
        acquire(1, "lease", FL_MODE_SHARED, 0),
        acquire(1, "permits", FL_MODE_COUNTED, 0),
        acquire(11, "payout/a", FL_MODE_EXCLUSIVE, 900),
        {.type = FL_CMD_EXTEND_LEASE, .session = {2, 2}, .terms.lease_ms = 9000},
        {.type = FL_CMD_RELEASE_LEASE, .session = {2, 3}},
        {.type = FL_CMD_SET_LEASE_MAX, .terms.lease_ms = 60000},
    };

    script[0].terms = (struct fl_terms){.value = FL_STR("v"), .also = FL_STR("\3\2\10payout/b")};
    script[1].terms.also = FL_STR("\1\0\4held\2\0\1z");
    script[4].terms.newest_only = true;
    for (uint64_t i = 1; i <= 3; i++) {
        script[i].session = (struct fl_session_id){2, i};
        script[i].client = FL_STR("ci");
        script[i].terms.lease_ms = script[i].terms.min_hold_ms = 2000;
    }
    fl_batch_begin(&buf, 2, 1100);
    for (size_t i = 0; i < FL_ARRAY_LEN(script); i++)
        fl_batch_add(&buf, &script[i]);
    return buf;
}

/* An entry with what level 3 adds to waits. */
static struct fl_buf waits_entry(void)
{
    struct fl_buf buf = FL_BUF_INIT;
    struct fl_command script[] = {
        acquire(10, "held", FL_MODE_SHARED, FL_WAIT_MS_MAX),
        acquire(1, "held", FL_MODE_EXCLUSIVE, 60000),
        acquire(1, "held", FL_MODE_EXCLUSIVE, 50000),
        {.type = FL_CMD_DETACH, .call_id = 7},
    };

    script[0].terms = (struct fl_terms){.newest_only = true, .wait_for_self = true};
    script[1].terms = (struct fl_terms){.newest_only = true, .lease_ms = 2000};
    script[2].terms = (struct fl_terms){.newest_only = true, .lease_ms = 2000, .resume = true};
    for (size_t i = 1; i < FL_ARRAY_LEN(script); i++) {
        script[i].session = (struct fl_session_id){2, 1};
        script[i].call_id = 7;
    }
    fl_batch_begin(&buf, 3, 1100);
    fl_batch_add(&buf, &(struct fl_command){.type = FL_CMD_SET_RULES, /* anonymous acquire * */
                                            .serial = 301,
                                            .rules = FL_STR("\1\0\0\0")});
    for (size_t i = 0; i < FL_ARRAY_LEN(script); i++)
        fl_batch_add(&buf, &script[i]);
    return buf;
}

/* Long call IDs in a claim, a further call and a remembered request. */
static struct fl_buf calls_entry(void)
{
    struct fl_buf buf = FL_BUF_INIT;
    struct fl_command script[] = {
        acquire(1, "leased", FL_MODE_EXCLUSIVE, 0),
        acquire(1, "leased", FL_MODE_EXCLUSIVE, 0),
        {.type = FL_CMD_CANCEL, .request_id = 1, .abandon = true},
        {.type = FL_CMD_DETACH},
    };

    script[0].terms.lease_ms = script[1].terms.lease_ms = 2000;
    fl_batch_begin(&buf, 6, 1100);
    fl_batch_add(&buf, &(struct fl_command){.type = FL_CMD_SET_RULES, /* anonymous acquire * */
                                            .serial = 301,
                                            .rules = FL_STR("\1\0\0\0")});
    for (uint64_t i = 0; i < FL_ARRAY_LEN(script); i++) {
        script[i].session = (struct fl_session_id){2, 1};
        script[i].call_id = (0xf1 + i) << 56 | 7;
        fl_batch_add(&buf, &script[i]);
    }
    return buf;
}

/* Scattered slots, a block, a wait and a reservation, each of several permits. */
static struct fl_buf permits_entry(void)
{
    struct fl_buf buf = FL_BUF_INIT;
    struct fl_command script[] = {
        acquire(10, "payout/p", FL_MODE_COUNTED, 0),
        acquire(11, "payout/p", FL_MODE_COUNTED, 0),
        {.type = FL_CMD_RELEASE, .session = TWO, .name = {"payout/p", 8}, .token = 7},
        {.type = FL_CMD_RELEASE, .session = TWO, .name = {"payout/p", 8}, .token = 8},
        acquire(12, "payout/p", FL_MODE_COUNTED, 0),
        acquire(13, "payout/z", FL_MODE_EXCLUSIVE, 0),
        acquire(14, "payout/z", FL_MODE_EXCLUSIVE, 900),
        acquire(15, "payout/p", FL_MODE_COUNTED, 900),
    };

    script[0].limit = script[1].limit = script[4].limit = script[7].limit = 9;
    script[1].terms = (struct fl_terms){.take = 2, .min_hold_ms = 2000};
    script[4].terms.take = script[7].terms.take = 3;
    script[6].terms.also = FL_STR("\13\11\10payout/p\2");
    fl_batch_begin(&buf, 3, 1100);
    for (size_t i = 0; i < FL_ARRAY_LEN(script); i++)
        fl_batch_add(&buf, &script[i]);
    return buf;
}

/* Other limits than the first one: of a hold, a block, a reservation and two waits. */
static struct fl_buf limits_entry(void)
{
    struct fl_buf buf = FL_BUF_INIT;
    struct fl_command script[] = {
        acquire(10, "payout/p", FL_MODE_COUNTED, 0),
        acquire(11, "payout/p", FL_MODE_COUNTED, 0),
        {.type = FL_CMD_RELEASE, .session = TWO, .name = {"payout/p", 8}, .token = 8},
        acquire(12, "payout/p", FL_MODE_COUNTED, 0),
        acquire(13, "payout/z", FL_MODE_EXCLUSIVE, 0),
        acquire(14, "payout/z", FL_MODE_EXCLUSIVE, 900),
        acquire(15, "payout/p", FL_MODE_COUNTED, 900),
        acquire(16, "payout/p", FL_MODE_COUNTED, 900),
    };

    script[0].limit = 12;
    script[1].limit = script[6].limit = 7;
    script[3].limit = script[7].limit = 200;
    script[1].terms = (struct fl_terms){.take = 2, .min_hold_ms = 2000};
    script[5].terms.also = FL_STR("\13\11\10payout/p\2");
    script[6].terms.take = 3;
    fl_batch_begin(&buf, 4, 1100);
    for (size_t i = 0; i < FL_ARRAY_LEN(script); i++)
        fl_batch_add(&buf, &script[i]);
    return buf;
}

/* A mark that has ended, one that has not, a caller, and two stand-ins. */
static struct fl_buf marks_entry(void)
{
    static const struct fl_command script[] = {
        {.type = FL_CMD_SET_REDIS, .redis = {"Redis r1:6379", 13}},
        {.type = FL_CMD_MARK_SESSION, .session = TWO},
        {.type = FL_CMD_UNMARK_SESSION, .session = TWO, .serial = 1},
        {.type = FL_CMD_MARK_SESSION, .session = TWO, .serial = 1},
        {.type = FL_CMD_OPEN_SESSION, .session = {3, 3}, .ttl_ms = 10000},
        {.type = FL_CMD_SET_CALLER, .session = {3, 3}, .owner = {"ada", 3}},
    };
    struct fl_buf buf = FL_BUF_INIT;

    fl_batch_begin(&buf, 3, 1100);
    for (size_t i = 0; i < FL_ARRAY_LEN(script); i++)
        fl_batch_add(&buf, &script[i]);
    for (uint64_t request_id = 10; request_id <= 11; request_id++) {
        struct fl_command stand_in = acquire(request_id, "payout/fast", FL_MODE_EXCLUSIVE, 900);

        stand_in.terms.replaces_fast = true;
        fl_batch_add(&buf, &stand_in);
    }
    return buf;
}

static struct fl_buf list_place_entry(void)
{
    struct fl_buf buf = FL_BUF_INIT;

    fl_batch_begin(&buf, 4, 1100);
    fl_batch_add(&buf, &(struct fl_command){
                           .type = FL_CMD_MARK_WITH_PLACE, .session = TWO, .list_place = 0xa1a2});
    return buf;
}

/* A default limit, and a team's secret and limit. */
static struct fl_buf access_entry(void)
{
    static const char items[] = "\0\0\1\350\7"
                                "\3ops\0400123456789abcdef0123456789abcdef\0\200\1"
                                "\3ops\0\4\62";
    struct fl_buf buf = FL_BUF_INIT;

    fl_batch_begin(&buf, 7, 1100);
    fl_batch_add(&buf, &(struct fl_command){.type = FL_CMD_SET_ACCESS,
                                            .serial = 301,
                                            .replaces = 300,
                                            .rules = FL_STR("\37\0\3ops\0"),
                                            .items = {items, sizeof items - 1},
                                            .actor = FL_STR("ops"),
                                            .reason = FL_STR("10.0.0.9:1")});
    return buf;
}

static struct fl_buf snapshot_after(const struct fl_buf *entry)
{
    struct fl_machine *m = rich_machine();
    struct fl_buf buf = FL_BUF_INIT;

    assert_int_equal(fl_machine_apply(m, 2, 1, entry->data, entry->len, NULL, NULL), FL_OK);
    assert_int_equal(fl_machine_save(m, append, &buf), FL_OK);
    fl_machine_free(m);
    return buf;
}

/* Takes the entry. */
static void write_pair(struct fl_buf entry, const char *entry_name, const char *state_name)
{
    struct fl_buf state = snapshot_after(&entry);

    write_golden(entry_name, &entry);
    write_golden(state_name, &state);
    fl_buf_deinit(&entry);
    fl_buf_deinit(&state);
}

static void write_goldens(void)
{
    struct fl_buf snapshot = rich_snapshot(), entry = kinds_entry(), kinds = snapshot_after(&entry);

    for (size_t i = 0; i < FL_ARRAY_LEN(commands); i++) {
        struct fl_buf buf = FL_BUF_INIT;

        encode(&buf, 1234, &commands[i].command, 1);
        write_golden(commands[i].golden, &buf);
        fl_buf_deinit(&buf);
    }
    write_golden("machine-snapshot", &snapshot);
    fl_buf_deinit(&snapshot);
    write_golden("command-kinds", &entry);
    fl_buf_deinit(&entry);
    write_golden("machine-snapshot-kinds", &kinds);
    fl_buf_deinit(&kinds);
    entry = permits_entry();
    kinds = snapshot_after(&entry);
    write_golden("command-permits", &entry);
    fl_buf_deinit(&entry);
    write_golden("machine-snapshot-permits", &kinds);
    fl_buf_deinit(&kinds);
}

TEST(encoded_commands_match_the_golden_files)
{
    for (size_t i = 0; i < FL_ARRAY_LEN(commands); i++) {
        struct fl_buf buf = FL_BUF_INIT, golden = read_golden(commands[i].golden);

        encode(&buf, 1234, &commands[i].command, 1);
        assert_same(&buf, &golden);
        fl_buf_deinit(&buf);
        fl_buf_deinit(&golden);
    }
}

TEST(commands_are_read_from_the_golden_files)
{
    for (size_t i = 0; i < FL_ARRAY_LEN(commands); i++) {
        struct fl_buf golden = read_golden(commands[i].golden);
        const struct fl_command *want = &commands[i].command, *got;
        struct fl_batch batch;

        assert_int_equal(fl_batch_decode(golden.data, golden.len, &batch), FL_OK);
        assert_int_equal(batch.now_ms, 1234);
        assert_int_equal(batch.n, 1);
        got = &batch.commands[0];
        assert_int_equal(got->type, want->type);
        assert_true(fl_session_id_equal(got->session, want->session));
        assert_int_equal(got->request_id, want->request_id);
        assert_true(fl_str_equal(got->name, want->name));
        assert_int_equal(got->token, want->token);
        assert_int_equal(got->mode, want->mode);
        assert_int_equal(got->limit, want->limit);
        assert_int_equal(got->wait_ms, want->wait_ms);
        assert_int_equal(got->terms.min_hold_ms, want->terms.min_hold_ms);
        assert_int_equal(got->abandon, want->abandon);
        assert_int_equal(got->call_id, want->call_id);
        assert_true(fl_str_equal(got->client, want->client));
        assert_true(fl_str_equal(got->owner, want->owner));
        assert_int_equal(got->serial, want->serial);
        assert_true(fl_str_equal(got->rules, want->rules));
        assert_int_equal(got->ttl_ms, want->ttl_ms);
        assert_int_equal(got->lock_delay_ms, want->lock_delay_ms);
        assert_int_equal(got->term, want->term);
        assert_int_equal(got->silence_ms, want->silence_ms);
        assert_true(fl_str_equal(got->actor, want->actor));
        assert_true(fl_str_equal(got->reason, want->reason));
        fl_batch_deinit(&batch);
        fl_buf_deinit(&golden);
    }
}

TEST(snapshots_match_the_golden_file_in_both_directions)
{
    struct fl_buf buf = rich_snapshot(), golden = read_golden("machine-snapshot"), again = {0};
    struct fl_machine *m;
    char why[256];

    assert_same(&buf, &golden);
    assert_int_equal(load(golden.data, golden.len, 7, &m), FL_OK);
    assert_int_equal(fl_machine_check(m, why, sizeof why), FL_OK);
    assert_int_equal(fl_machine_save(m, append, &again), FL_OK);
    assert_same(&again, &golden);
    fl_machine_free(m);
    fl_buf_deinit(&buf);
    fl_buf_deinit(&golden);
    fl_buf_deinit(&again);
}

/* Takes the entry. */
static void assert_golden(struct fl_buf entry, const char *entry_name, const char *state_name)
{
    struct fl_buf golden_entry = read_golden(entry_name);
    struct fl_buf state = snapshot_after(&entry), golden_state = read_golden(state_name);

    assert_same(&entry, &golden_entry);
    assert_same(&state, &golden_state);
    fl_buf_deinit(&entry);
    fl_buf_deinit(&golden_entry);
    fl_buf_deinit(&state);
    fl_buf_deinit(&golden_state);
}

TEST(level_2_matches_its_golden_files)
{
    assert_golden(kinds_entry(), "command-kinds", "machine-snapshot-kinds");
}

TEST(the_waits_of_level_3_match_their_golden_files)
{
    assert_golden(waits_entry(), "command-waits", "machine-snapshot-waits");
}

TEST(an_entry_of_level_2_has_no_waits_of_level_3)
{
    struct fl_buf entry = waits_entry();
    struct fl_batch batch;

    entry.data[0] = 2;
    assert_int_equal(fl_batch_decode(entry.data, entry.len, &batch), FL_E_MALFORMED);
    fl_buf_deinit(&entry);
}

static void assert_golden_from_level(uint8_t level, const char *file,
                                     const struct fl_command *command)
{
    struct fl_buf entry = FL_BUF_INIT, golden = read_golden(file);
    struct fl_batch batch;

    fl_batch_begin(&entry, level, 1100);
    fl_batch_add(&entry, command);
    assert_int_equal(entry.len, golden.len);
    assert_memory_equal(entry.data, golden.data, golden.len);
    entry.data[0]--;
    assert_int_equal(fl_batch_decode(entry.data, entry.len, &batch), FL_E_VERSION);
    fl_buf_deinit(&entry);
    fl_buf_deinit(&golden);
}

TEST(a_release_by_token_matches_its_golden_file_and_needs_level_4)
{
    const struct fl_command command = {
        .type = FL_CMD_RELEASE_BY_TOKEN, .name = FL_STR("L"), .token = 7, .owner = FL_STR("ada")};

    assert_golden_from_level(4, "command-release-by-token", &command);
}

TEST(the_return_of_a_lease_matches_its_golden_file_and_needs_level_5)
{
    const struct fl_command command = {
        .type = FL_CMD_RETURN_LEASE, .session = {2, 3}, .token = 7, .owner = FL_STR("ada")};

    assert_golden_from_level(5, "command-return-lease", &command);
}

TEST(long_call_ids_match_their_golden_files_and_need_level_6)
{
    struct fl_buf entry = calls_entry();
    struct fl_batch batch;

    assert_golden(calls_entry(), "command-calls", "machine-snapshot-calls");
    entry.data[0] = 5;
    assert_int_equal(fl_batch_decode(entry.data, entry.len, &batch), FL_E_VERSION);
    fl_buf_deinit(&entry);
}

TEST(the_access_document_matches_its_golden_files)
{
    struct fl_buf entry = access_entry();
    struct fl_batch batch;

    assert_golden(access_entry(), "command-access", "machine-snapshot-access");
    entry.data[0] = 6;
    assert_int_equal(fl_batch_decode(entry.data, entry.len, &batch), FL_E_VERSION);
    fl_buf_deinit(&entry);
}

TEST(the_place_of_a_list_matches_its_golden_files)
{
    assert_golden(list_place_entry(), "command-list-place", "machine-snapshot-list-place");
}

TEST(several_permits_match_their_golden_files)
{
    assert_golden(permits_entry(), "command-permits", "machine-snapshot-permits");
}

TEST(limits_that_differ_match_their_golden_files)
{
    assert_golden(limits_entry(), "command-limits", "machine-snapshot-limits");
}

TEST(marks_match_their_golden_files)
{
    assert_golden(marks_entry(), "command-marks", "machine-snapshot-marks");
}

/* --- Damage --- */

static void flip_each_bit(const char *golden)
{
    struct fl_buf buf = read_golden(golden), later = FL_BUF_INIT;
    char why[256] = "";

    fl_batch_begin(&later, 2, 1000000);
    for (size_t bit = 0; bit < buf.len * 8; bit++) {
        struct fl_machine *m;

        buf.data[bit / 8] ^= (uint8_t)(1u << bit % 8);
        if (load(buf.data, buf.len, SIZE_MAX, &m) == FL_OK) {
            (void)fl_machine_check(m, why, sizeof why);
            (void)fl_machine_apply(m, UINT64_MAX, 1, later.data, later.len, NULL, NULL);
            (void)fl_machine_check(m, why, sizeof why);
            assert_string_equal(why, "");
            fl_machine_free(m);
        }
        buf.data[bit / 8] ^= (uint8_t)(1u << bit % 8);
    }
    fl_buf_deinit(&buf);
    fl_buf_deinit(&later);
}

TEST(a_flipped_bit_in_a_later_snapshot_is_refused_or_gives_a_working_state)
{
    flip_each_bit("machine-snapshot-kinds");
    flip_each_bit("machine-snapshot-waits");
    flip_each_bit("machine-snapshot-limits");
    flip_each_bit("machine-snapshot-permits");
    flip_each_bit("machine-snapshot-marks");
}

static void all_commands(struct fl_buf *buf)
{
    fl_batch_begin(buf, fl_format_level, 5);
    for (size_t i = 0; i < FL_ARRAY_LEN(commands); i++)
        fl_batch_add(buf, &commands[i].command);
}

/* From a copy of exactly that size, so that a sanitizer detects reads beyond it. */
static int decode_copy(const uint8_t *data, size_t len)
{
    uint8_t *copy = fl_xmemdup(data, len);
    struct fl_batch batch;
    int r = fl_batch_decode(copy, len, &batch);

    if (r == FL_OK) {
        for (size_t i = 0; i < batch.n; i++) {
            const char *why;

            assert_null(fl_command_fault(&batch.commands[i], &why));
        }
        fl_batch_deinit(&batch);
    } else {
        assert_true(r == FL_E_MALFORMED || r == FL_E_VERSION);
    }
    free(copy);
    return r;
}

TEST(a_batch_cut_inside_a_command_is_malformed)
{
    for (size_t i = 0; i < FL_ARRAY_LEN(commands); i++) {
        struct fl_buf buf = FL_BUF_INIT;

        encode(&buf, 5, &commands[i].command, 1);
        for (size_t len = 0; len < buf.len; len++)
            assert_int_equal(decode_copy(buf.data, len), len == 10 ? FL_OK : FL_E_MALFORMED);
        fl_buf_deinit(&buf);
    }
}

TEST(a_flipped_bit_in_a_batch_is_refused_or_in_range)
{
    struct fl_buf buf = FL_BUF_INIT;

    all_commands(&buf);
    for (size_t bit = 0; bit < buf.len * 8; bit++) {
        buf.data[bit / 8] ^= (uint8_t)(1u << bit % 8);
        decode_copy(buf.data, buf.len);
        buf.data[bit / 8] ^= (uint8_t)(1u << bit % 8);
    }
    fl_buf_deinit(&buf);
}

TEST(a_malformed_batch_changes_nothing_but_the_index)
{
    struct fl_machine *m = rich_machine();
    fl_token before = fl_machine_token(m);

    assert_int_equal(fl_machine_apply(m, 2, 1, "\x01\0zz", 4, NULL, NULL), FL_E_MALFORMED);
    assert_int_equal(fl_machine_index(m), 2);
    assert_int_equal(fl_machine_apply(m, 3, 1, "\xff\0zz", 4, NULL, NULL), FL_E_VERSION);
    assert_int_equal(fl_machine_index(m), 2);
    assert_int_equal(fl_machine_token(m), before);
    fl_machine_free(m);
}

TEST(a_snapshot_of_a_later_level_differs_from_a_damaged_one)
{
    struct fl_buf buf = rich_snapshot();
    struct fl_machine *m;

    buf.data[4] = (uint8_t)(fl_format_level + 1);
    assert_int_equal(load(buf.data, buf.len, SIZE_MAX, &m), FL_E_VERSION);
    fl_buf_deinit(&buf);
}

TEST(a_snapshot_that_is_cut_is_malformed)
{
    struct fl_buf buf = rich_snapshot();

    for (size_t len = 0; len < buf.len; len++) {
        uint8_t *copy = fl_xmemdup(buf.data, len);
        struct fl_machine *m;

        assert_int_equal(load(copy, len, 64, &m), FL_E_MALFORMED);
        free(copy);
    }
    fl_buf_deinit(&buf);
}

/* The offset of the claim's request ID; after it are two bytes of call_id, one of bits, two of
 * time, one of token. */
static uint8_t *find_claim(struct fl_buf *buf, uint8_t request)
{
    const uint8_t id[8] = {request};

    for (size_t at = 2; at + sizeof id < buf->len; at++) {
        if (buf->data[at - 2] == 3 && memcmp(buf->data + at, id, sizeof id) == 0)
            return buf->data + at;
    }
    fail_msg("no claim of request %u", request);
    return NULL;
}

TEST(claims_that_contradict_each_other_are_refused)
{
    struct fl_buf buf = rich_snapshot();
    uint8_t *reader = find_claim(&buf, 4), *other = find_claim(&buf, 5);
    uint8_t token = other[13];
    struct fl_machine *m;

    assert_int_equal(reader[13] + 1, token);
    other[0] = 4; /* one request twice */
    assert_int_equal(load(buf.data, buf.len, SIZE_MAX, &m), FL_E_MALFORMED);
    other[0] = 5;
    other[13] = reader[13]; /* one token for two */
    assert_int_equal(load(buf.data, buf.len, SIZE_MAX, &m), FL_E_MALFORMED);
    other[13] = (uint8_t)(reader[13] - 1); /* not in their order */
    assert_int_equal(load(buf.data, buf.len, SIZE_MAX, &m), FL_E_MALFORMED);
    other[13] = token;
    assert_int_equal(load(buf.data, buf.len, SIZE_MAX, &m), FL_OK);
    fl_machine_free(m);
    fl_buf_deinit(&buf);
}

/* A loaded machine can be used: nothing in it causes invalid memory access or a failed assertion.
 */
static void use(struct fl_machine *m)
{
    struct fl_buf batch = FL_BUF_INIT, bytes = FL_BUF_INIT;
    struct fl_command c = acquire(50, "held", FL_MODE_EXCLUSIVE, 100);

    encode(&batch, fl_machine_now_ms(m), &c, 1);
    if (fl_machine_index(m) < UINT64_MAX)
        fl_machine_apply(m, fl_machine_index(m) + 1, 1, batch.data, batch.len, NULL, NULL);
    fl_machine_save(m, append, &bytes);
    fl_buf_deinit(&batch);
    fl_buf_deinit(&bytes);
    fl_machine_free(m);
}

TEST(a_damaged_snapshot_is_refused_or_can_be_used)
{
    struct fl_buf buf = rich_snapshot();
    struct fl_random random;

    fl_random_init(&random, 1);
    for (size_t bit = 0; bit < buf.len * 8; bit++) {
        size_t other = fl_random_below(&random, buf.len);
        uint8_t kept = buf.data[other];
        struct fl_machine *m;

        if (bit % 2 == 1)
            buf.data[other] = (uint8_t)fl_random_u64(&random);
        buf.data[bit / 8] ^= (uint8_t)(1u << bit % 8);
        if (load(buf.data, buf.len, SIZE_MAX, &m) == FL_OK)
            use(m);
        buf.data[bit / 8] ^= (uint8_t)(1u << bit % 8);
        buf.data[other] = kept;
    }
    fl_buf_deinit(&buf);
}

/* After a round. */
static uint64_t next_digest(struct fl_machine *m)
{
    uint64_t digest;

    for (unsigned i = 1; i <= 2; i++) { /* each accepts one of the two rules */
        struct fl_buf batch = FL_BUF_INIT;

        encode(&batch, fl_machine_now_ms(m) + 100, NULL, 0);
        assert_int_equal(
            fl_machine_apply(m, fl_machine_index(m) + 1, 1, batch.data, batch.len, NULL, NULL),
            FL_OK);
        fl_buf_deinit(&batch);
    }
    digest = fl_machine_digest(m);
    fl_machine_free(m);
    return digest;
}

/* So the digest also covers new fields of the snapshot. */
TEST(each_bit_of_a_snapshot_changes_the_digest)
{
    struct fl_buf buf = rich_snapshot();
    struct fl_machine *m;
    uint64_t digest;

    assert_int_equal(load(buf.data, buf.len, SIZE_MAX, &m), FL_OK);
    digest = next_digest(m);
    for (size_t bit = 14 * 8; bit < buf.len * 8; bit++) { /* behind the index */
        buf.data[bit / 8] ^= (uint8_t)(1u << bit % 8);
        if (load(buf.data, buf.len, SIZE_MAX, &m) == FL_OK && next_digest(m) == digest)
            fail_msg("bit %zu of byte %zu is not in the digest", bit % 8, bit / 8);
        buf.data[bit / 8] ^= (uint8_t)(1u << bit % 8);
    }
    fl_buf_deinit(&buf);
}

int main(int argc, char **argv)
{
    if (argc == 2 && strcmp(argv[1], "--write") == 0) {
        write_goldens();
        write_pair(access_entry(), "command-access", "machine-snapshot-access");
        write_pair(calls_entry(), "command-calls", "machine-snapshot-calls");
        write_pair(waits_entry(), "command-waits", "machine-snapshot-waits");
        write_pair(limits_entry(), "command-limits", "machine-snapshot-limits");
        write_pair(list_place_entry(), "command-list-place", "machine-snapshot-list-place");
        write_pair(marks_entry(), "command-marks", "machine-snapshot-marks");
        return 0;
    }
    return fl_test_run("core_format");
}
