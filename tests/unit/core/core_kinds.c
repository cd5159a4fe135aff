/* Sets, leases, slots, newest-only and blocks, as stories. After each entry the machine is checked,
 * and replaced by its own snapshot. Also runs with seeded bugs. */
#include "../seeded.h"

#include <stdio.h>
#include <stdlib.h>

#include "core/internal.h"
#include "recovery/restore_state.h"

#include "../../model/reload.h"

static const uint64_t key[2] = {7, 9};

struct story {
    struct fl_machine *m;
    uint64_t index, now_ms;
    uint16_t level;
    bool keeps_machine;
    struct fl_effect answer, wait_end; /* the last ones */
    char text[256];
};

static void note(void *ctx, const struct fl_effect *effect)
{
    struct story *s = ctx;

    if (effect->type == FL_EFF_ANSWER)
        s->answer = *effect;
    if (effect->type == FL_EFF_WAIT_END)
        s->wait_end = *effect;
}

static void apply(struct story *s, const struct fl_command *command)
{
    struct fl_buf entry = FL_BUF_INIT;

    fl_batch_begin(&entry, s->level, s->now_ms);
    if (command != NULL)
        fl_batch_add(&entry, command);
    assert_int_equal(fl_machine_apply(s->m, ++s->index, 1, entry.data, entry.len, note, s), FL_OK);
    fl_buf_deinit(&entry);
}

static enum fl_answer run(struct story *s, const struct fl_command *command)
{
    struct fl_machine *old = s->m, *loaded;
    char why[256] = "";

    apply(s, command);
    (void)fl_machine_check(old, why, sizeof why);
    assert_string_equal(why, "");
    loaded = reload(old, key);
    assert_non_null(loaded);
    s->m = s->keeps_machine ? old : loaded;
    fl_machine_free(s->keeps_machine ? loaded : old);
    return s->answer.answer;
}

#define RUN(s, TYPE, who, ...)                                                                     \
    run(s, &(struct fl_command){.type = FL_CMD_##TYPE, .session = {1, who}, __VA_ARGS__})

static void at(struct story *s, uint64_t now_ms)
{
    s->now_ms = now_ms;
    run(s, NULL);
}

/* Each character is a name. */
static enum fl_answer acquire(struct story *s, const char *names, struct fl_command command)
{
    struct fl_buf also = FL_BUF_INIT;

    command.type = FL_CMD_ACQUIRE;
    command.request_id = command.request_id != 0 ? command.request_id : 1;
    command.mode = command.limit != 0 ? FL_MODE_COUNTED : FL_MODE_EXCLUSIVE;
    command.name = (struct fl_str){names, 1};
    while (*++names != '\0')
        fl_part_put(&also,
                    (struct fl_part){{names, 1}, command.mode, command.limit, command.terms.take});
    command.terms.also = (struct fl_str){(const char *)also.data, also.len};
    run(s, &command);
    fl_buf_deinit(&also);
    return s->answer.answer;
}

#define ASK(s, who, names, ...)                                                                    \
    acquire(s, names, (struct fl_command){.session = {1, who}, __VA_ARGS__})
#define TRY(s, who, names)            ASK(s, who, names, .wait_ms = 0)
#define WAIT(s, who, names)           ASK(s, who, names, .wait_ms = 500)
#define RELEASE(s, who, lock, number) RUN(s, RELEASE, who, .name = FL_STR(lock), .token = (number))
#define SHOW(s, ...)                                                                               \
    snprintf((s)->text + strlen((s)->text), sizeof(s)->text - strlen((s)->text), __VA_ARGS__)

static void show_claim(void *ctx, const struct fl_request_info *info)
{
    struct story *s = ctx;

    SHOW(s, "%s%c", info->token == 0 ? "<" : "", (char)info->session.low);
    for (uint32_t i = 0; i < info->slots.n; i++) {
        SHOW(s, "%s%u", i != 0 ? "," : "", info->slots.at[i].first);
        if (info->slots.at[i].last != info->slots.at[i].first)
            SHOW(s, "-%u", info->slots.at[i].last);
    }
    SHOW(s, "%.*s", FL_STR_ARGS(info->value));
}

static void show_block(void *ctx, const struct fl_block_info *info)
{
    struct story *s = ctx;

    SHOW(s, "(%c)", (char)info->session.low);
}

static bool show_name(void *ctx, const struct fl_name_info *info)
{
    struct story *s = ctx;

    SHOW(s, "%s%.*s:", s->text[0] != '\0' ? " " : "", FL_STR_ARGS(info->name));
    fl_machine_each_block(s->m, info->name, 9, show_block, s);
    fl_machine_page_claims(s->m, info->name, FL_HOLDERS | FL_WAITERS, 9, NULL, show_claim, s);
    return true;
}

/* "x:(A)B1<C": A blocks x, B holds its slot 1, C waits. */
static const char *state(struct story *s)
{
    s->text[0] = '\0';
    fl_machine_list(s->m, FL_STR(""), FL_STR(""), show_name, s);
    return s->text;
}

static struct story *begin(void)
{
    struct story *s = calloc(1, sizeof *s);

    s->m = fl_machine_new(key);
    s->level = 1;
    for (uint64_t who = 'A'; who <= 'D'; who++)
        RUN(s, OPEN_SESSION, who, .ttl_ms = 10000, .lock_delay_ms = 100);
    s->level = 2;
    return s;
}

static void end(struct story *s)
{
    fl_machine_free(s->m);
    free(s);
}
FIXTURE(begin, end)

/* --- Sets --- */

/* The last set spans two chunks of claims. Its release frees the chunk with its first claim. */
TEST_WITH(thousands_of_names_in_sets_can_be_released, struct story *s)
{
    static const char names[] = "abcdefghijklmnopqrstuvwxyABCDEFGHIJKLMNOPQRSTUVWXY";
    struct fl_command command = {
        .type = FL_CMD_ACQUIRE, .session = {1, 'A'}, .name = {names, 1}, .mode = FL_MODE_SHARED};
    struct fl_buf also = FL_BUF_INIT;
    fl_token tokens[(1u << FL_SLAB_CHUNK_BITS) / (sizeof names - 1) + 1];

    for (const char *name = names + 1; *name != '\0'; name++)
        fl_part_put(&also, (struct fl_part){.name = {name, 1}, .mode = FL_MODE_SHARED});
    command.terms.also = fl_buf_str(&also);
    for (size_t i = 0; i < FL_ARRAY_LEN(tokens); i++) {
        command.request_id = i + 1;
        apply(s, &command);
        assert_int_equal(s->answer.answer, FL_ANS_GRANTED);
        tokens[i] = s->answer.token;
    }
    for (size_t i = 0; i < FL_ARRAY_LEN(tokens); i++)
        apply(s, &(struct fl_command){.type = FL_CMD_RELEASE,
                                      .session = {1, 'A'},
                                      .name = command.name,
                                      .token = tokens[i]});
    assert_string_equal(state(s), "");
    fl_buf_deinit(&also);
}

TEST_WITH(a_set_takes_its_names_in_byte_order, struct story *s)
{
    TRY(s, 'A', "b");
    assert_int_equal(TRY(s, 'D', "ab"), FL_ANS_HELD);
    WAIT(s, 'B', "cba");
    assert_int_equal(ASK(s, 'A', "c", .request_id = 2), FL_ANS_GRANTED); /* nests in byte order */
    assert_string_equal(state(s), "a:(B) b:A<B c:A");
    RELEASE(s, 'A', "b", 1);
    assert_string_equal(state(s), "a:(B) b:(B) c:A<B");
    RELEASE(s, 'A', "c", 2);
    assert_string_equal(state(s), "a:B b:B c:B");
    assert_int_equal(WAIT(s, 'B', "ab"), FL_ANS_REQUEST_REUSED);
    assert_int_equal(WAIT(s, 'B', "abc"), FL_ANS_GRANTED);
    RELEASE(s, 'B', "b", s->answer.token);
    assert_string_equal(state(s), "");
}

TEST_WITH(a_reserved_name_leaves_no_lock_delay_or_minimum_hold, struct story *s)
{
    TRY(s, 'A', "b");
    ASK(s, 'B', "ab", .wait_ms = 500, .terms.min_hold_ms = 500);
    WAIT(s, 'C', "a");
    RUN(s, EXPIRE_SESSION, 'B', .term = 1);
    assert_string_equal(state(s), "a:C b:A");
}

TEST_WITH(a_set_waits_its_turn_and_keeps_its_value, struct story *s)
{
    RUN(s, ACQUIRE, 'A', .name = FL_STR("b"), .mode = FL_MODE_SHARED);
    WAIT(s, 'B', "b");
    RUN(s, ACQUIRE, 'C', .name = FL_STR("b"), .mode = FL_MODE_SHARED, .wait_ms = 900,
        .terms = {.value = FL_STR("=v"), .also = FL_STR("\1\0\1a")});
    assert_string_equal(state(s), "a:(C) b:A<B<C=v");
    at(s, 500);
    assert_string_equal(state(s), "a:C=v b:AC=v");
}

TEST_WITH(a_set_needs_the_right_on_each_name_when_its_turn_comes, struct story *s)
{
    RUN(s, OPEN_SESSION, 'E', .ttl_ms = 10000, .owner = FL_STR("ci"));
    TRY(s, 'A', "a");
    WAIT(s, 'E', "ab");
    RUN(s, SET_RULES, 0, .serial = 1, .rules = FL_STR("\1\0\2ci\1a"));
    RELEASE(s, 'A', "a", 1);
    assert_int_equal(s->wait_end.cause, FL_CAUSE_DENIED);
    assert_string_equal(state(s), "");
}

TEST_WITH(a_broken_set_keeps_its_other_names_until_the_release, struct story *s)
{
    TRY(s, 'A', "abc");
    RUN(s, FORCE_RELEASE, 0, .name = FL_STR("a"), .token = 3);
    RUN(s, FORCE_RELEASE, 0, .name = FL_STR("c"), .token = 3);
    assert_string_equal(state(s), "b:A");
    assert_int_equal(TRY(s, 'A', "abc"), FL_ANS_ENDED);
    assert_int_equal(RELEASE(s, 'A', "a", 3), FL_ANS_STALE_TOKEN);
    assert_string_equal(state(s), "");
    assert_int_equal(RELEASE(s, 'A', "b", 3), FL_ANS_STALE_TOKEN);
}

TEST_WITH(a_set_needs_a_token_for_each_name, struct story *s)
{
    RUN(s, RAISE_TOKEN, 0, .token = FL_TOKEN_MAX - 2);
    assert_int_equal(TRY(s, 'A', "abc"), FL_ANS_TOKENS_EXHAUSTED);
    assert_int_equal(TRY(s, 'B', "ab"), FL_ANS_GRANTED);
    assert_int_equal(s->answer.token, FL_TOKEN_MAX);
    assert_int_equal(TRY(s, 'C', "c"), FL_ANS_TOKENS_EXHAUSTED);
}

TEST_WITH(a_page_may_end_inside_a_set, struct story *s)
{
    struct fl_request_place place = {0};

    TRY(s, 'A', "abcde");
    while (fl_machine_page_requests(s->m, (struct fl_session_id){1, 'A'}, 2, &place, show_claim, s))
        SHOW(s, "|");
    assert_string_equal(s->text, "AA|AA|A");
}

#define PLACE(s, version, lines)                                                                   \
    assert_int_equal(                                                                              \
        RUN(s, SET_PLACEMENT, 0, .instance = 0xe1,                                                 \
            .placement = FL_STR("table 00000000000000aa\nversion " #version                        \
                                "\ncoordinator eu\ncluster eu eu:1 id=00000000000000e1\n"          \
                                "cluster us us:1 id=00000000000000e2\nprefix * eu\n" lines)),      \
        FL_ANS_OK)

TEST_WITH(a_move_ends_the_wait_of_a_set_that_it_separates, struct story *s)
{
    PLACE(s, 1, "");
    TRY(s, 'A', "b");
    WAIT(s, 'B', "abc");
    PLACE(s, 2, "next prefix * eu\nnext prefix c us\n");
    assert_int_equal(TRY(s, 'C', "cd"), FL_ANS_NAME_MOVING);
    PLACE(s, 3, "prefix c us\n");
    assert_int_equal(s->wait_end.answer, FL_ANS_SET_SPLIT);
    assert_int_equal(TRY(s, 'C', "cd"), FL_ANS_SET_SPLIT);
    assert_string_equal(state(s), "b:A");
}

static void show_used(void *ctx, struct fl_str name, bool is_used)
{
    SHOW((struct story *)ctx, "%.*s%s", FL_STR_ARGS(name), is_used ? "" : "?");
}

TEST_WITH(a_waiting_set_keeps_its_names_only_if_all_move, struct story *s)
{
    PLACE(s, 1, "");
    TRY(s, 'A', "ab");
    WAIT(s, 'B', "bc");
    WAIT(s, 'C', "ad");
    PLACE(s, 2, "next prefix * us\nnext prefix a eu\n");
    fl_machine_each_stayed(s->m, show_used, s);
    assert_string_equal(s->text, "c");
}

/* --- Retries --- */

TEST_WITH(a_session_remembers_its_newest_requests, struct story *s)
{
    const uint64_t last = FL_REQUESTS_REMEMBERED + 10;

    s->keeps_machine = true;
    TRY(s, 'A', "a");
    for (uint64_t id = 1; id <= last; id++)
        ASK(s, 'B', "a", .request_id = id);
    RELEASE(s, 'A', "a", 1);
    for (uint64_t id = last; id > last - FL_REQUESTS_REMEMBERED; id--)
        assert_int_equal(ASK(s, 'B', "a", .request_id = id), FL_ANS_HELD);
    assert_int_equal(ASK(s, 'B', "a", .request_id = last - FL_REQUESTS_REMEMBERED), FL_ANS_GRANTED);
}

/* --- Leases --- */

TEST_WITH(a_lease_starts_at_its_grant_and_ends_one_percent_late, struct story *s)
{
    TRY(s, 'A', "a");
    ASK(s, 'L', "a", .wait_ms = 60000, .terms.lease_ms = 5000);
    at(s, 20000);
    RELEASE(s, 'A', "a", 1);
    RUN(s, EXTEND_LEASE, 'L', .terms.lease_ms = 1000); /* never shortens */
    at(s, 25049);
    assert_string_equal(state(s), "a:L");
    at(s, 25050);
    assert_int_equal(RUN(s, EXTEND_LEASE, 'L', .terms.lease_ms = 1000), FL_ANS_LEASE_NOT_FOUND);
    assert_int_equal(ASK(s, 'L', "a", .terms.lease_ms = 5000, .call_id = 2), FL_ANS_ENDED);
    assert_string_equal(state(s), "");
    at(s, 25050 + FL_LEASE_REMEMBERED_MS);
    assert_true(fl_machine_next_due(s->m) == UINT64_MAX);
}

TEST_WITH(a_lease_cannot_be_extended_while_the_work_limit_delays_its_end, struct story *s)
{
    ASK(s, 'L', "a", .terms.lease_ms = 1000);
    ASK(s, 'M', "b", .terms.lease_ms = 2000);
    fl_machine__set_work(s->m, 1, 1);
    s->now_ms = 3000;
    assert_int_equal(RUN(s, EXTEND_LEASE, 'M', .terms.lease_ms = 1000), FL_ANS_LEASE_NOT_FOUND);
    assert_string_equal(state(s), "b:M");
    at(s, 3000);
    assert_string_equal(state(s), "");
}

TEST_WITH(a_former_holder_ends_no_later_lease_with_its_id, struct story *s)
{
    ASK(s, 'L', "a", .terms.lease_ms = 1000);
    at(s, 20000);
    at(s, 20000 + FL_LEASE_REMEMBERED_MS);
    TRY(s, 'A', "a");
    ASK(s, 'L', "a", .wait_ms = 60000, .terms.lease_ms = 5000);
    assert_int_equal(RUN(s, RELEASE_LEASE, 'L', .token = 1), FL_ANS_LEASE_NOT_FOUND);
    RELEASE(s, 'A', "a", 2);
    assert_int_equal(RUN(s, RELEASE_LEASE, 'L', .token = 1), FL_ANS_LEASE_NOT_FOUND);
    assert_string_equal(state(s), "a:L");
    for (int i = 0; i < 2; i++)
        assert_int_equal(RUN(s, RELEASE_LEASE, 'L', .token = 3), FL_ANS_OK);
    assert_int_equal(RUN(s, RELEASE_LEASE, 'L', .token = 1), FL_ANS_LEASE_NOT_FOUND);
}

TEST_WITH(the_state_knows_the_longest_lease, struct story *s)
{
    RUN(s, SET_LEASE_MAX, 0, .terms.lease_ms = 60000);
    assert_int_equal(ASK(s, 'L', "a", .terms.lease_ms = 60001), FL_ANS_TOO_LONG);
    assert_int_equal(fl_machine_longest_ttl_ms(s->m), 10000);
    ASK(s, 'L', "a", .terms.lease_ms = 1000);
    assert_int_equal(fl_machine_longest_ttl_ms(s->m), 60000);
}

TEST_WITH(a_restore_keeps_held_leases_and_grants_no_waiting_one, struct story *s)
{
    ASK(s, 'L', "a", .terms.lease_ms = 1000);
    TRY(s, 'A', "b");
    ASK(s, 'M', "b", .wait_ms = 5000, .terms.lease_ms = 1000);
    fl_restore_state(s->m, s->index, 1, 100);
    s->index = fl_machine_index(s->m);
    at(s, 900);
    assert_string_equal(state(s), "a:L");
}

TEST_WITH(a_restore_leaves_no_minimum_hold_of_a_waiter, struct story *s)
{
    TRY(s, 'A', "b");
    ASK(s, 'B', "b", .wait_ms = 5000, .terms.min_hold_ms = 60000);
    ASK(s, 'M', "ab", .wait_ms = 5000, .terms.lease_ms = 1000); /* reserves "a" */
    ASK(s, 'C', "a", .wait_ms = 5000, .terms.min_hold_ms = 60000);
    fl_restore_state(s->m, s->index, 1, 100);
    s->index = fl_machine_index(s->m);
    at(s, 900);
    assert_string_equal(state(s), "");
}

TEST_WITH(only_its_owner_uses_a_lease, struct story *s)
{
    ASK(s, 'L', "a", .terms.lease_ms = 5000, .owner = FL_STR("ci"));
    assert_int_equal(ASK(s, 'L', "a", .terms.lease_ms = 5000), FL_ANS_REQUEST_REUSED);
    assert_int_equal(RUN(s, EXTEND_LEASE, 'L', .owner = FL_STR("")), FL_ANS_LEASE_NOT_FOUND);
    assert_int_equal(RUN(s, RELEASE_LEASE, 'L', .owner = FL_STR("x")), FL_ANS_LEASE_NOT_FOUND);
    for (int i = 0; i < 2; i++)
        assert_int_equal(RUN(s, RELEASE_LEASE, 'L', .owner = FL_STR("ci")), FL_ANS_OK);
}

static enum fl_answer release_by_token(struct story *s, const char *name, fl_token token,
                                       const char *identity)
{
    return run(s, &(struct fl_command){.type = FL_CMD_RELEASE_BY_TOKEN,
                                       .name = fl_str_from(name),
                                       .token = token,
                                       .owner = fl_str_from(identity)});
}

TEST_WITH(a_token_releases_the_hold_of_its_own_identity_but_no_lease, struct story *s)
{
    s->level = 4;
    RUN(s, OPEN_SESSION, 'E', .ttl_ms = 10000, .owner = FL_STR("ci"));
    TRY(s, 'E', "a");
    WAIT(s, 'A', "a");
    ASK(s, 'L', "b", .terms.lease_ms = 5000, .owner = FL_STR("ci"));
    assert_int_equal(release_by_token(s, "a", 1, "x"), FL_ANS_DENIED);
    assert_int_equal(release_by_token(s, "b", 2, "ci"), FL_ANS_DENIED);
    assert_int_equal(release_by_token(s, "a", 1, "ci"), FL_ANS_OK);
    assert_int_equal(release_by_token(s, "a", 1, "ci"), FL_ANS_STALE_TOKEN);
    assert_string_equal(state(s), "a:A b:L");
}

#define LEASE(s, who, call, ...)                                                                   \
    ASK(s, who, "a", .wait_ms = 600000, .terms.lease_ms = 600000, .call_id = (call), __VA_ARGS__)

TEST_WITH(a_lease_without_a_call_keeps_its_place_for_ten_seconds, struct story *s)
{
    s->level = 3;
    TRY(s, 'A', "a");
    for (uint64_t who = 'L'; who <= 'N'; who++) {
        LEASE(s, who, 1);
        RUN(s, DETACH, who, .call_id = 1);
    }
    at(s, 9999);
    assert_int_equal(LEASE(s, 'M', 2, .terms.resume = true), FL_ANS_QUEUED);
    LEASE(s, 'L', 2);
    assert_string_equal(state(s), "a:A<L<M<N");
    at(s, 10000);
    assert_int_equal(LEASE(s, 'N', 2, .terms.resume = true), FL_ANS_LEASE_NOT_FOUND);
    assert_string_equal(state(s), "a:A<L<M");
    RUN(s, CANCEL, 'L', .request_id = 1, .abandon = true, .call_id = 2);
    assert_string_equal(state(s), "a:A<M");
}

TEST_WITH(a_lease_is_detached_only_when_its_last_call_is_gone, struct story *s)
{
    s->level = 3;
    TRY(s, 'A', "a");
    LEASE(s, 'L', 1);
    LEASE(s, 'L', 2);
    RUN(s, DETACH, 'L', .call_id = 1);
    at(s, 20000);
    RUN(s, DETACH, 'L', .call_id = 2);
    assert_string_equal(state(s), "a:A<L");
    at(s, 30000);
    assert_string_equal(state(s), "a:A");
}

TEST_WITH(a_cancel_ends_a_lease_at_once_unless_somebody_else_uses_it, struct story *s)
{
    s->level = 3;
    LEASE(s, 'K', 1);
    LEASE(s, 'L', 1);
    LEASE(s, 'L', 2);
    LEASE(s, 'M', 1);
    RUN(s, DETACH, 'L', .call_id = 1);
    assert_int_equal(RUN(s, WITHDRAW_LEASE, 'K', .token = 0), FL_ANS_LEASE_NOT_FOUND);
    assert_int_equal(RUN(s, WITHDRAW_LEASE, 'L', .token = 0), FL_ANS_LEASE_NOT_FOUND);
    assert_string_equal(state(s), "a:K<L<M");
    RUN(s, DETACH, 'L', .call_id = 2);
    assert_int_equal(RUN(s, WITHDRAW_LEASE, 'L', .token = 0), FL_ANS_OK);
    assert_string_equal(state(s), "a:K<M");
    RUN(s, DETACH, 'K', .call_id = 1);
    assert_int_equal(RUN(s, WITHDRAW_LEASE, 'K', .token = 0), FL_ANS_OK);
    assert_string_equal(state(s), "a:M");
}

TEST_WITH(a_grant_that_nobody_fetches_is_withdrawn, struct story *s)
{
    s->level = 3;
    TRY(s, 'A', "a");
    for (uint64_t who = 'L'; who <= 'M'; who++) {
        LEASE(s, who, 1, .terms.min_hold_ms = 60000);
        at(s, s->now_ms + 1000);
        RUN(s, DETACH, who, .call_id = 0);
    }
    RELEASE(s, 'A', "a", 1);
    assert_string_equal(state(s), "a:L<M");
    at(s, 11000);
    assert_int_equal(RUN(s, EXTEND_LEASE, 'M', .terms.lease_ms = 0), FL_ANS_GRANTED);
    at(s, 60000);
    assert_string_equal(state(s), "a:M");
}

static bool lease_lacks(const struct story *s, const char *name)
{
    struct fl_str other;

    return fl_machine_lease_lacks(s->m, (struct fl_session_id){1, 'L'}, fl_str_from(name), &other);
}

TEST_WITH(a_broken_lease_knows_the_one_name_that_it_has_lost, struct story *s)
{
    s->level = 3;
    ASK(s, 'L', "abc", .request_id = FL_LEASE_REQUEST_ID, .terms.lease_ms = 5000);
    RUN(s, FORCE_RELEASE, 0, .name = FL_STR("a"), .token = 3, .reason = FL_STR("stuck"));
    assert_false(lease_lacks(s, "a") || lease_lacks(s, "b"));
    assert_true(lease_lacks(s, "d"));
    RUN(s, FORCE_RELEASE, 0, .name = FL_STR("b"), .token = 3, .reason = FL_STR("stuck"));
    assert_false(lease_lacks(s, "a") || lease_lacks(s, "b"));
}

/* --- One session in both modes --- */

#define READ(s, request, ...)                                                                      \
    RUN(s, ACQUIRE, 'A', .request_id = (request), .name = FL_STR("a"), .mode = FL_MODE_SHARED,     \
        .wait_ms = 500, __VA_ARGS__)

TEST_WITH(a_session_waits_for_itself_only_if_it_asks_to, struct story *s)
{
    s->level = 3;
    TRY(s, 'A', "a");
    assert_int_equal(READ(s, 2), FL_ANS_MODE_CONFLICT);
    assert_int_equal(READ(s, 3, .terms.wait_for_self = true), FL_ANS_QUEUED);
    assert_int_equal(ASK(s, 'A', "a", .request_id = 4, .limit = 2, .terms.wait_for_self = true),
                     FL_ANS_MODE_CONFLICT);
    RELEASE(s, 'A', "a", 1);
    assert_string_equal(state(s), "a:A");
}

TEST_WITH(a_set_fails_for_a_name_that_its_session_took_later, struct story *s)
{
    s->level = 3;
    TRY(s, 'B', "0");
    WAIT(s, 'A', "0a");
    READ(s, 2);
    RELEASE(s, 'B', "0", 1);
    assert_int_equal(s->wait_end.answer, FL_ANS_MODE_CONFLICT);
}

TEST_WITH(a_set_that_asks_to_waits_for_a_name_that_its_session_took_later, struct story *s)
{
    s->level = 3;
    TRY(s, 'B', "0");
    ASK(s, 'A', "0a", .wait_ms = 500, .terms.wait_for_self = true);
    READ(s, 2);
    RELEASE(s, 'B', "0", 1);
    assert_string_equal(state(s), "0:(A) a:A<A");
}

/* --- Slots and blocks --- */

TEST_WITH(holds_from_before_the_upgrade_get_slots_by_token, struct story *s)
{
    s->level = 1;
    ASK(s, 'B', "g", .limit = 3);
    ASK(s, 'A', "g", .limit = 3);
    assert_string_equal(state(s), "g:BA");
    s->level = 2;
    RELEASE(s, 'B', "g", 1);
    ASK(s, 'C', "g", .limit = 3);
    assert_string_equal(state(s), "g:A1C0");
}

TEST_WITH(the_lowest_of_many_slots_is_found, struct story *s)
{
    for (uint64_t i = 1; i <= 130; i++)
        apply(s, &(struct fl_command){.type = FL_CMD_ACQUIRE,
                                      .session = {1, 'A'},
                                      .request_id = i,
                                      .name = FL_STR("g"),
                                      .mode = FL_MODE_COUNTED,
                                      .limit = 200});
    s->keeps_machine = true; /* with what it has learnt about free slots */
    RELEASE(s, 'A', "g", 71);
    for (uint64_t i = 1; i <= 2; i++)
        ASK(s, 'B', "g", .limit = 200, .request_id = i);
    fl_machine_each_request(s->m, (struct fl_session_id){1, 'B'}, show_claim, s);
    assert_string_equal(s->text, "B70B130");
}

TEST_WITH(a_lock_delay_keeps_its_slot_and_the_limit_until_an_operator_ends_it, struct story *s)
{
    ASK(s, 'A', "g", .limit = 2);
    RUN(s, EXPIRE_SESSION, 'A', .term = 1);
    assert_int_equal(TRY(s, 'D', "g"), FL_ANS_MODE_CONFLICT);
    ASK(s, 'B', "g", .limit = 2);
    ASK(s, 'C', "g", .limit = 2, .wait_ms = 500);
    assert_string_equal(state(s), "g:(A)B1<C");
    assert_int_equal(RUN(s, END_SESSION, 'A', .reason = FL_STR("dead")), FL_ANS_OK);
    assert_string_equal(state(s), "g:B1C0");
}

TEST_WITH(a_withdrawn_grant_leaves_no_minimum_hold, struct story *s)
{
    ASK(s, 'A', "ab", .terms.min_hold_ms = 500);
    RUN(s, CANCEL, 'A', .request_id = 1, .abandon = true);
    assert_string_equal(state(s), "");
}

TEST_WITH(an_unused_lease_leaves_no_minimum_hold_and_is_not_granted_again, struct story *s)
{
    s->level = 5;
    LEASE(s, 'L', 1, .terms.min_hold_ms = 500, .owner = FL_STR("ci"));
    assert_int_equal(RUN(s, RETURN_LEASE, 'L', .owner = FL_STR("x")), FL_ANS_LEASE_NOT_FOUND);
    assert_string_equal(state(s), "a:L");
    assert_int_equal(RUN(s, RETURN_LEASE, 'L', .owner = FL_STR("ci")), FL_ANS_OK);
    assert_int_equal(LEASE(s, 'L', 2, .owner = FL_STR("ci")), FL_ANS_ENDED);
    assert_int_equal(RUN(s, RETURN_LEASE, 'L', .owner = FL_STR("ci")), FL_ANS_OK);
    assert_string_equal(state(s), "");
}

TEST_WITH(a_lease_that_has_expired_or_was_released_keeps_its_minimum_hold, struct story *s)
{
    s->level = 5;
    ASK(s, 'L', "a", .terms.lease_ms = 1000, .terms.min_hold_ms = 5000);
    ASK(s, 'M', "b", .terms.lease_ms = 1000, .terms.min_hold_ms = 5000);
    RUN(s, RELEASE_LEASE, 'M', .token = 0);
    at(s, 2000);
    RUN(s, RETURN_LEASE, 'L', .token = 0);
    RUN(s, RETURN_LEASE, 'M', .token = 0);
    assert_string_equal(state(s), "a:(L) b:(M)");
}

/* --- Newest only --- */

#define DEPLOY(s, who, call)                                                                       \
    ASK(s, who, "a", .wait_ms = 500, .terms.newest_only = true, .call_id = (call))

TEST_WITH(only_a_new_wait_supersedes, struct story *s)
{
    DEPLOY(s, 'A', 1);
    DEPLOY(s, 'B', 1);
    RUN(s, CANCEL, 'B', .request_id = 1, .abandon = true, .call_id = 1);
    DEPLOY(s, 'C', 1);
    ASK(s, 'A', "a", .request_id = 2, .wait_ms = 500);
    ASK(s, 'D', "a", .request_id = 2, .terms.newest_only = true);
    assert_int_equal(DEPLOY(s, 'B', 2), FL_ANS_SUPERSEDED);
    assert_string_equal(state(s), "a:A<C<A");
    DEPLOY(s, 'D', 1);
    assert_int_equal(DEPLOY(s, 'C', 2), FL_ANS_SUPERSEDED);
    assert_string_equal(state(s), "a:A<A<D");
}

TEST_WITH(the_newest_wait_takes_the_place_of_the_one_that_it_ends, struct story *s)
{
    s->level = 3;
    TRY(s, 'A', "a");
    DEPLOY(s, 'B', 1);
    ASK(s, 'C', "a", .request_id = 2, .wait_ms = 900);
    at(s, 400);
    DEPLOY(s, 'C', 1);
    assert_int_equal(s->answer.position, 0);
    DEPLOY(s, 'D', 1);
    at(s, 899); /* with its own deadline */
    assert_string_equal(state(s), "a:A<D<C");
}

/* --- Several permits --- */

#define TAKE(s, who, names, n, of, ...)                                                            \
    ASK(s, who, names, .limit = (of), .terms.take = (n), __VA_ARGS__)

TEST_WITH(several_permits_are_the_lowest_free_slots_and_one_token, struct story *s)
{
    s->level = 3;
    TAKE(s, 'A', "p", 2, 8, .wait_ms = 0);
    TAKE(s, 'B', "p", 1, 8, .wait_ms = 0);
    assert_int_equal(TAKE(s, 'C', "p", 6, 8, .wait_ms = 0), FL_ANS_HELD);
    RELEASE(s, 'A', "p", 1);
    assert_int_equal(TAKE(s, 'D', "p", 7, 8, .wait_ms = 0), FL_ANS_GRANTED);
    assert_int_equal(s->answer.token, 3);
    assert_string_equal(state(s), "p:B2D0-1,3-7");
}

TEST_WITH(a_request_for_few_permits_waits_behind_one_for_many_until_that_gives_up, struct story *s)
{
    s->level = 3;
    TAKE(s, 'A', "p", 3, 8, .wait_ms = 0);
    TAKE(s, 'B', "p", 8, 8, .wait_ms = 100);
    TAKE(s, 'C', "p", 2, 8, .wait_ms = 500);
    TAKE(s, 'D', "p", 4, 8, .wait_ms = 500);
    assert_string_equal(state(s), "p:A0-2<B<C<D");
    at(s, s->now_ms + 100);
    assert_string_equal(state(s), "p:A0-2C3-4<D");
    RELEASE(s, 'A', "p", 1);
    assert_string_equal(state(s), "p:C3-4D0-2,5");
}

TEST_WITH(a_retry_must_take_as_many_permits, struct story *s)
{
    s->level = 3;
    TAKE(s, 'A', "p", 2, 8, .wait_ms = 0);
    assert_int_equal(TAKE(s, 'A', "p", 2, 8, .wait_ms = 0), FL_ANS_GRANTED);
    assert_int_equal(TAKE(s, 'A', "p", 3, 8, .wait_ms = 0), FL_ANS_REQUEST_REUSED);
    assert_int_equal(TAKE(s, 'A', "p", 1, 8, .wait_ms = 0), FL_ANS_REQUEST_REUSED);
    TAKE(s, 'B', "p", 1, 8, .wait_ms = 0);
    assert_int_equal(TAKE(s, 'B', "p", 0, 8, .wait_ms = 0), FL_ANS_GRANTED);
}

TEST_WITH(a_minimum_hold_keeps_all_permits_of_its_hold, struct story *s)
{
    s->level = 3;
    TAKE(s, 'A', "p", 3, 4, .terms.min_hold_ms = 100);
    RELEASE(s, 'A', "p", 1);
    TAKE(s, 'B', "p", 1, 4, .wait_ms = 0);
    TAKE(s, 'C', "p", 2, 4, .wait_ms = 500);
    assert_string_equal(state(s), "p:(A)B3<C");
    at(s, s->now_ms + 100);
    assert_string_equal(state(s), "p:B3C0-1");
}

TEST_WITH(a_waiting_set_reserves_all_its_permits, struct story *s)
{
    s->level = 3;
    TAKE(s, 'A', "q", 2, 4, .wait_ms = 0);
    TAKE(s, 'B', "pq", 3, 4, .wait_ms = 500);
    assert_int_equal(TAKE(s, 'C', "p", 2, 4, .wait_ms = 0), FL_ANS_HELD);
    TAKE(s, 'D', "p", 1, 4, .wait_ms = 0);
    RELEASE(s, 'A', "q", 1);
    assert_string_equal(state(s), "p:D0B1-3 q:B0-2");
}

TEST_WITH(the_largest_pool_can_be_taken_whole, struct story *s)
{
    s->level = 3;
    TAKE(s, 'A', "p", 65, FL_LIMIT_MAX, .wait_ms = 0);
    TAKE(s, 'B', "p", FL_LIMIT_MAX, FL_LIMIT_MAX, .wait_ms = 500);
    RELEASE(s, 'A', "p", 1);
    assert_string_equal(state(s), "p:B0-999999");
}

TEST_WITH(a_request_waits_while_the_free_slots_are_too_scattered_for_a_snapshot, struct story *s)
{
    struct fl_command hold = {.type = FL_CMD_ACQUIRE,
                              .session = {1, 'A'},
                              .name = FL_STR("p"),
                              .mode = FL_MODE_COUNTED,
                              .limit = FL_LIMIT_MAX,
                              .terms.take = 120};
    struct fl_command release = {.type = FL_CMD_RELEASE, .session = {1, 'A'}, .name = FL_STR("p")};

    s->level = 3;
    while (++hold.request_id <= 2 * FL_TERMS_RANGES_MAX)
        apply(s, &hold);
    for (release.token = 1; release.token < 2 * FL_TERMS_RANGES_MAX; release.token += 2)
        apply(s, &release);
    assert_int_equal(TAKE(s, 'B', "p", 120 * FL_TERMS_RANGES_MAX + 1, FL_LIMIT_MAX, .wait_ms = 500),
                     FL_ANS_QUEUED);
    RELEASE(s, 'A', "p", 2);
    assert_int_equal(TAKE(s, 'B', "p", 120 * FL_TERMS_RANGES_MAX + 1, FL_LIMIT_MAX, .wait_ms = 500),
                     FL_ANS_GRANTED);
}

TEST_WITH(an_entry_of_level_2_cannot_take_several_permits, struct story *s)
{
    const struct fl_terms terms[] = {{.take = 2}, {.also = FL_STR("\13\2\1q\2")}};

    for (size_t i = 0; i < FL_ARRAY_LEN(terms); i++) {
        struct fl_buf entry = FL_BUF_INIT;

        fl_batch_begin(&entry, 2, 0);
        fl_batch_add(&entry, &(struct fl_command){.type = FL_CMD_ACQUIRE,
                                                  .session = {1, 'A'},
                                                  .name = FL_STR("p"),
                                                  .mode = FL_MODE_COUNTED,
                                                  .limit = 2,
                                                  .terms = terms[i]});
        assert_int_equal(fl_machine_apply(s->m, ++s->index, 1, entry.data, entry.len, note, s),
                         FL_E_MALFORMED);
        fl_buf_deinit(&entry);
    }
}

/* --- Limits that differ --- */

#define JOIN(s, who, of) ASK(s, who, "p", .limit = (of), .wait_ms = 500)

TEST_WITH(a_pool_grows_when_its_last_holder_with_the_old_limit_has_left, struct story *s)
{
    s->level = 4;
    JOIN(s, 'A', 2);
    JOIN(s, 'B', 4);
    JOIN(s, 'C', 4);
    JOIN(s, 'D', 4);
    assert_string_equal(state(s), "p:A0B1<C<D");
    RELEASE(s, 'A', "p", 1);
    assert_string_equal(state(s), "p:B1C0D2");
}

TEST_WITH(a_pool_shrinks_in_the_order_of_arrival, struct story *s)
{
    s->level = 4;
    JOIN(s, 'A', 8);
    JOIN(s, 'B', 8);
    JOIN(s, 'C', 2);
    JOIN(s, 'D', 8);
    assert_string_equal(state(s), "p:A0B1<C<D");
    RELEASE(s, 'A', "p", 1);
    assert_string_equal(state(s), "p:B1C0<D");
    RELEASE(s, 'C', "p", 3);
    assert_string_equal(state(s), "p:B1D0");
}

TEST_WITH(a_holder_gets_a_slot_below_its_limit_beside_a_higher_slot, struct story *s)
{
    s->level = 4;
    TAKE(s, 'A', "p", 7, 8, .wait_ms = 0);
    JOIN(s, 'B', 8);
    JOIN(s, 'C', 2);
    RELEASE(s, 'A', "p", 1);
    assert_string_equal(state(s), "p:B7C0");
}

TEST_WITH(a_try_conflicts_only_if_nothing_but_a_limit_is_in_its_way, struct story *s)
{
    s->level = 4;
    TAKE(s, 'A', "p", 2, 3, .wait_ms = 0);
    assert_int_equal(ASK(s, 'B', "p", .limit = 2), FL_ANS_MODE_CONFLICT);
    assert_int_equal(ASK(s, 'B', "p", .limit = 9, .request_id = 2), FL_ANS_GRANTED);
    assert_int_equal(ASK(s, 'C', "p", .limit = 9), FL_ANS_MODE_CONFLICT);
    assert_int_equal(s->answer.limit, 3);
    assert_int_equal(ASK(s, 'C', "p", .limit = 2, .request_id = 2), FL_ANS_HELD); /* it is full */
    assert_int_equal(WAIT(s, 'D', "p"), FL_ANS_MODE_CONFLICT);                    /* exclusive */
    ASK(s, 'D', "q", .limit = 1, .request_id = 2);
    assert_int_equal(TAKE(s, 'C', "pq", 4, 4, .request_id = 3), FL_ANS_HELD);
    ASK(s, 'D', "p", .limit = 9, .request_id = 3, .wait_ms = 500);
    assert_int_equal(ASK(s, 'C', "p", .limit = 9, .request_id = 4), FL_ANS_HELD); /* D is first */
}

TEST_WITH(a_minimum_hold_keeps_the_limit_of_its_hold, struct story *s)
{
    s->level = 4;
    JOIN(s, 'A', 9);
    ASK(s, 'B', "p", .limit = 2, .terms.min_hold_ms = 100);
    RELEASE(s, 'B', "p", 2);
    assert_int_equal(ASK(s, 'B', "p", .limit = 2), FL_ANS_ENDED); /* a late copy */
    JOIN(s, 'C', 9);
    assert_string_equal(state(s), "p:(B)A0<C");
    at(s, s->now_ms + 100);
    assert_string_equal(state(s), "p:A0C1");
}

TEST_WITH(a_waiting_set_keeps_its_limit_on_the_pool_that_it_has_reserved, struct story *s)
{
    s->level = 4;
    JOIN(s, 'A', 9);
    TAKE(s, 'A', "q", 2, 5, .request_id = 2);
    ASK(s, 'B', "pq", .limit = 2, .wait_ms = 500);
    JOIN(s, 'C', 9);
    assert_string_equal(state(s), "p:(B)A0<C q:A0-1<B");
    RELEASE(s, 'A', "q", 2);
    assert_string_equal(state(s), "p:A0B1<C q:B0");
}

TEST_WITH(a_retry_must_have_the_limit_of_its_own_request, struct story *s)
{
    s->level = 4;
    JOIN(s, 'A', 2);
    JOIN(s, 'B', 3);
    JOIN(s, 'C', 4);
    assert_int_equal(JOIN(s, 'B', 3), FL_ANS_GRANTED);
    assert_int_equal(JOIN(s, 'B', 2), FL_ANS_REQUEST_REUSED);
    assert_int_equal(JOIN(s, 'C', 4), FL_ANS_QUEUED);
    assert_int_equal(JOIN(s, 'C', 2), FL_ANS_REQUEST_REUSED);
}

TEST_WITH(an_entry_of_level_3_refuses_another_limit, struct story *s)
{
    s->level = 3;
    JOIN(s, 'A', 2);
    assert_int_equal(JOIN(s, 'B', 4), FL_ANS_MODE_CONFLICT);
    s->level = 4;
    assert_int_equal(JOIN(s, 'C', 4), FL_ANS_GRANTED);
}

/* --- Snapshots --- */

TEST_WITH(the_largest_waiting_set_fits_a_snapshot, struct story *s)
{
    struct fl_buf also = FL_BUF_INIT;
    char text[FL_TERMS_VALUE_MAX];

    memset(text, 'a', sizeof text);
    for (int i = 1; i < FL_TERMS_PARTS_MAX; i++) {
        text[1] = (char)('0' + i);
        fl_part_put(&also, (struct fl_part){{text, FL_NAME_MAX}, FL_MODE_COUNTED, 1000});
    }
    TRY(s, 'A', "b");
    for (uint64_t i = 1; i <= 4; i++)
        assert_int_equal(RUN(s, ACQUIRE, 'B', .request_id = i, .name = FL_STR("b"),
                             .mode = FL_MODE_SHARED, .wait_ms = 1,
                             .terms = {.value = {text, sizeof text},
                                       .also = {(const char *)also.data, also.len}}),
                         FL_ANS_QUEUED);
    fl_buf_deinit(&also);
}

static bool digests_part(struct story *s, struct story *other)
{
    for (int i = 0; i < 20; i++) {
        other->now_ms = ++s->now_ms;
        run(s, NULL);
        apply(other, NULL);
    }
    return fl_machine_digest(s->m) != fl_machine_digest(other->m);
}

TEST_WITH(the_digest_covers_each_block, struct story *s)
{
    s->keeps_machine = true;
    for (char name = 'z'; name > 'a'; name--) {
        ASK(s, (uint64_t)name, ((char[]){name, 0}),
            .terms = {.lease_ms = 1000, .min_hold_ms = 9000});
        RUN(s, RELEASE_LEASE, (uint64_t)name, .token = 0);
    }
    WAIT(s, 'A', "ab");
    for (const char *name = "abmz"; *name != '\0'; name++) {
        struct story other = *s;
        fl_handle lock;

        other.m = reload(s->m, key);
        assert_false(digests_part(s, &other));
        lock = fl_name_find(other.m, (struct fl_str){name, 1});
        assert_int_not_equal(lock, 0);
        assert_int_equal(fl_name_need_queue(other.m, lock)->n_blocks, 1);
        fl_block_of(fl_name_need_queue(other.m, lock)->blocks.next)->mode = FL_MODE_SHARED;
        assert_true(digests_part(s, &other));
        fl_machine_free(other.m);
    }
}

SEEDED_BUGS(
    FL_BUG_KIND_SET_IN_GIVEN_ORDER, FL_BUG_KIND_SET_RESERVES_NOTHING, FL_BUG_KIND_SET_OVERTAKES,
    FL_BUG_KIND_SET_TRY_RESERVES, FL_BUG_KIND_SET_WAKES_LATER, FL_BUG_KIND_SET_TOKEN_PER_NAME,
    FL_BUG_KIND_FORCE_ENDS_SET, FL_BUG_KIND_SET_NEVER_BREAKS, FL_BUG_KIND_SET_RIGHT_ON_FIRST,
    FL_BUG_KIND_SPLIT_SET_WAITS, FL_BUG_KIND_LEASE_FROM_REQUEST, FL_BUG_KIND_LEASE_WITHOUT_MARGIN,
    FL_BUG_KIND_EXTENSION_SHORTENS, FL_BUG_KIND_LEASE_ID_FORGOTTEN, FL_BUG_KIND_ANYBODYS_LEASE,
    FL_BUG_KIND_ANYBODYS_TOKEN, FL_BUG_KIND_LEASE_BY_TOKEN, FL_BUG_KIND_LEASE_ABOVE_MAX,
    FL_BUG_KIND_WITHDRAWN_BLOCKS, FL_BUG_KIND_BLOCK_WITHOUT_OWNER, FL_BUG_KIND_BLOCK_FREES_SLOT,
    FL_BUG_KIND_BLOCK_CLOSES_ALL, FL_BUG_KIND_SLOT_NOT_LOWEST, FL_BUG_KIND_OLD_HOLDS_LACK_SLOTS,
    FL_BUG_KIND_TAKE_FITS_AS_ONE, FL_BUG_KIND_TAKE_OVERTAKEN, FL_BUG_KIND_TAKE_LOST_IN_QUEUE,
    FL_BUG_KIND_TAKE_RESERVED_AS_ONE, FL_BUG_KIND_TAKE_OF_RETRY_IGNORED,
    FL_BUG_KIND_TAKE_TOO_SCATTERED, FL_BUG_KIND_VALUE_LOST_IN_QUEUE,
    FL_BUG_KIND_ANY_WAIT_SUPERSEDES, FL_BUG_KIND_RETRY_SUPERSEDES, FL_BUG_KIND_SUPERSEDED_NOT_FINAL,
    FL_BUG_KIND_RESTORE_ENDS_LEASES, FL_BUG_KIND_RESTORE_GRANTS_LEASE,
    FL_BUG_KIND_LONGEST_LEASE_UNKNOWN, FL_BUG_KIND_MOVE_SPLITS_WHOLE_SET,
    FL_BUG_KIND_NEWEST_JOINS_END, FL_BUG_KIND_OWN_HOLD_CONFLICTS, FL_BUG_KIND_REPEAT_STAYS_DETACHED,
    FL_BUG_KIND_UNANSWERED_GRANT_STAYS, FL_BUG_KIND_RESUME_QUEUES,
    FL_BUG_KIND_CANCEL_ENDS_USED_LEASE, FL_BUG_CORE_FORGETS_NEWEST_REQUESTS,
    FL_BUG_KIND_UNUSED_LEASE_BLOCKS, FL_BUG_KIND_UNUSED_LEASE_RETURNS)
