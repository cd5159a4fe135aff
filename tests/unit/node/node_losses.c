/* Which losses a node records when sessions end with very many locks. */
#include "../test.h"

#include "gateway/loss_list.h"
#include "node/internal.h"
#include "node_rig.h"

#define LIMIT FL_LOSS_SESSION_LINES_MAX

static struct fl_buf file;
static uint64_t entry; /* also the time of day */
static uint32_t sub;
static size_t n_reported;

static uint64_t wall_ms(void *ctx)
{
    (void)ctx;
    return entry;
}

static unsigned voters(void *ctx)
{
    (void)ctx;
    return 1;
}

static void count_loss(void *ctx, const struct fl_effect *end, const struct fl_loss_line *loss)
{
    (void)ctx, (void)end, (void)loss;
    n_reported++;
}

static void save(struct fl_str lines)
{
    fl_buf_put(&file, lines.data, lines.len);
}

static struct rig *setup(void)
{
    struct rig *rig = rig_new(0);

    entry = 10;
    sub = 0;
    n_reported = 0;
    rig->node->ops.wall_ms = wall_ms;
    rig->node->ops.voters = voters;
    rig->node->ops.lost = count_loss;
    fl_node_keep_losses(rig->node, FL_STR(""), save);
    rig_lead(rig);
    fl_node_note_leader(rig->node, rig->now_ms, rig->last);
    return rig;
}

static void teardown(struct rig *rig)
{
    rig_free(rig);
    fl_buf_deinit(&file);
}

FIXTURE(setup, teardown)

/* The session has `*holds` locks, and loses `n` of them in the present entry. */
static void lose(struct rig *rig, const char *client, enum fl_cause cause, uint32_t *holds,
                 uint32_t n)
{
    for (; n != 0; n--)
        fl_node__losses_hold_ended(
            rig->node, &(struct fl_effect){FL_EFF_HOLD_END, entry, sub++, .cause = cause,
                                           .session = rig_session((uint64_t)client[0]),
                                           .client = fl_str_from(client),
                                           .session_holds = (*holds)--, .name = FL_STR("L")});
    fl_node__losses_save(rig->node);
}

static size_t lines_of(const struct rig *rig, const char *client)
{
    struct fl_str rest = fl_buf_str(&file);
    struct fl_loss_line line;
    size_t n = 0;

    while (fl_loss_line_next(&rest, rig->node->instance, &line))
        n += line.kind == FL_LOSS_LINE_LOST && fl_str_equal(line.client, fl_str_from(client));
    return n;
}

static const Fencelock__V1__ListLossesResponse *list(struct rig *rig)
{
    Fencelock__V1__ListLossesRequest request = FENCELOCK__V1__LIST_LOSSES_REQUEST__INIT;
    struct fl_loss_list *list =
        fl_loss_list_new(&rig->arena, rig->node->instance, &request, FL_STR(""));
    uint64_t tag = rig_call(rig, "", FL_REQ_LIST_LOSSES, &request.base);

    rig_settle(rig);
    fl_loss_list_add(list, rig_reply(rig, tag)->result.body);
    fl_loss_list_finish(list, NULL);
    return &list->response;
}

TEST_WITH(a_session_at_the_limit_leaves_no_gap, struct rig *rig)
{
    uint32_t holds = LIMIT;

    entry++;
    lose(rig, "a", FL_CAUSE_EXPIRED, &holds, LIMIT);
    assert_int_equal(lines_of(rig, "a"), LIMIT);
    assert_true(list(rig)->is_complete_from_start);
    assert_int_equal(list(rig)->omitted_unix_ms, 0);
}

TEST_WITH(sessions_that_end_in_turns_each_have_their_own_limit, struct rig *rig)
{
    uint32_t a = 5000, b = 5000, c = 10;

    while (a != 0) {
        entry++;
        lose(rig, "a", FL_CAUSE_EXPIRED, &a, 500);
        lose(rig, "c", FL_CAUSE_EXPIRED, &c, 1);
        lose(rig, "b", FL_CAUSE_ENDED, &b, 500);
    }
    assert_int_equal(lines_of(rig, "a"), LIMIT);
    assert_int_equal(lines_of(rig, "b"), LIMIT);
    assert_int_equal(lines_of(rig, "c"), 10);
    assert_int_equal(n_reported, 10010);
}

TEST_WITH(a_session_that_lives_on_has_no_limit, struct rig *rig)
{
    uint32_t holds = 5000;

    lose(rig, "a", FL_CAUSE_FORCED, &holds, LIMIT + 1);
    assert_int_equal(lines_of(rig, "a"), LIMIT + 1);
}

TEST_WITH(the_list_is_complete_only_after_the_last_omitted_loss, struct rig *rig)
{
    uint32_t a = 5000, b = 1;

    entry = 20;
    lose(rig, "a", FL_CAUSE_EXPIRED, &a, LIMIT);
    entry = 30;
    lose(rig, "a", FL_CAUSE_EXPIRED, &a, 1);
    assert_int_equal(list(rig)->complete_since_unix_ms, 31);
    entry = 40;
    lose(rig, "a", FL_CAUSE_EXPIRED, &a, a);
    entry = 50;
    lose(rig, "b", FL_CAUSE_EXPIRED, &b, 1);
    assert_int_equal(list(rig)->complete_since_unix_ms, 41);
    assert_int_equal(list(rig)->omitted_unix_ms, 20);
    assert_false(list(rig)->is_complete_from_start);
}
