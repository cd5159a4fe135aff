/* Finding deadlocks (C80), written as "SESSION holds NAME" and "SESSION waits for NAME". */
#include "../test.h"

#include <stdio.h>
#include <string.h>

#include "gateway/cycles.h"
#include "protocol/wire.h"

struct story {
    struct fl_arena arena;
    Fencelock__V1__ListWaitsResponse response;
};

static struct story *begin(void)
{
    static struct story story;

    fl_arena_init(&story.arena);
    story.response = (Fencelock__V1__ListWaitsResponse)FENCELOCK__V1__LIST_WAITS_RESPONSE__INIT;
    return &story;
}

static void end(struct story *story)
{
    fl_arena_deinit(&story->arena);
}
FIXTURE(begin, end)

/* Of sessions by their digits. */
static size_t add(struct story *story, Fencelock__V1__ListWaitsResponse__Request ***list,
                  const char *sessions, fl_token token, enum fl_mode mode)
{
    size_t n = 0;

    for (const char *c = sessions; *c != '\0'; c++) {
        FL_WIRE_NEW(&story->arena, request, ListWaitsResponse__Request,
                    LIST_WAITS_RESPONSE__REQUEST);

        request->session_id = fl_arena_text(&story->arena, (struct fl_str){c, 1});
        request->token = token;
        request->mode = (char *)fl_mode_text(mode);
        *list = fl_arena_grow(&story->arena, *list, n);
        (*list)[n++] = request;
    }
    return n;
}

/* "L: 1 | 2 3": session 1 holds L, 2 and 3 wait for it. */
static void tell(struct story *story, const char *name, const char *holders, const char *waiters,
                 enum fl_mode mode)
{
    Fencelock__V1__ListWaitsResponse *response = &story->response;
    FL_WIRE_NEW(&story->arena, told, ListWaitsResponse__Name, LIST_WAITS_RESPONSE__NAME);

    told->name = (char *)name;
    told->n_holders = add(story, &told->holders, holders, 7, mode);
    told->n_waiters = add(story, &told->waiters, waiters, 0, mode);
    response->names = fl_arena_grow(&story->arena, response->names, response->n_names);
    response->names[response->n_names++] = told;
}

/* "1:B 2:A": session 1 waits for B, which 2 holds; cycles separated by " / ". */
static void assert_cycles(struct story *story, const char *expected)
{
    char text[256] = "";

    fl_cycles_find(&story->arena, &story->response);
    for (size_t i = 0; i < story->response.n_cycles; i++) {
        const Fencelock__V1__ListWaitsResponse__Cycle *cycle = story->response.cycles[i];

        for (size_t k = 0; k < cycle->n_steps; k++)
            snprintf(text + strlen(text), sizeof text - strlen(text), "%s%s:%s",
                     k > 0   ? " "
                     : i > 0 ? " / "
                             : "",
                     cycle->steps[k]->session_id, cycle->steps[k]->waits_for);
    }
    assert_string_equal(text, expected);
}

#define X FL_MODE_EXCLUSIVE
#define S FL_MODE_SHARED
#define C FL_MODE_COUNTED

TEST_WITH(a_deadlock_of_two_sessions_is_found, struct story *story)
{
    tell(story, "A", "1", "2", X);
    tell(story, "B", "2", "1", X);
    assert_cycles(story, "1:B 2:A");
}

TEST_WITH(a_long_cycle_is_found_without_the_sessions_behind_it, struct story *story)
{
    tell(story, "A", "1", "25", X);
    tell(story, "B", "2", "36", X);
    tell(story, "C", "3", "1", X);
    assert_cycles(story, "1:C 3:B 2:A");
}

TEST_WITH(two_cycles_are_reported_separately, struct story *story)
{
    tell(story, "A", "1", "2", X);
    tell(story, "B", "2", "1", X);
    tell(story, "C", "3", "4", X);
    tell(story, "D", "4", "3", X);
    assert_cycles(story, "1:B 2:A / 3:D 4:C");
}

/* Two paths that meet again are not a cycle. */
TEST_WITH(a_diamond_is_not_a_cycle, struct story *story)
{
    tell(story, "A", "1", "23", X);
    tell(story, "B", "2", "4", X);
    tell(story, "C", "3", "4", X);
    assert_cycles(story, "");
}

TEST_WITH(a_session_that_waits_for_itself_is_not_a_cycle, struct story *story)
{
    tell(story, "A", "1", "1", X);
    assert_cycles(story, "");
}

/* Any permit is enough: while one holder is not blocked, no waiter is. */
TEST_WITH(with_permits_one_running_holder_prevents_a_cycle, struct story *story)
{
    tell(story, "P", "13", "2", C);
    tell(story, "Q", "2", "1", X);
    assert_cycles(story, "");
}

TEST_WITH(with_permits_all_holders_must_be_blocked, struct story *story)
{
    tell(story, "P", "13", "2", C);
    tell(story, "Q", "2", "13", X);
    assert_cycles(story, "1:Q 2:P");
}

/* A writer waits for every reader. */
TEST_WITH(one_blocked_reader_is_enough_for_a_cycle, struct story *story)
{
    tell(story, "A", "31", "2", S);
    tell(story, "B", "2", "1", X);
    assert_cycles(story, "1:B 2:A");
}

/* A name with a lock-delay, or whose holder does not wait, becomes free. */
TEST_WITH(a_running_session_unblocks_the_others, struct story *story)
{
    tell(story, "A", "", "1", X);
    tell(story, "B", "1", "2", X);
    tell(story, "C", "2", "3", X);
    assert_cycles(story, "");
}

TEST_WITH(no_waits_have_no_cycle, struct story *story)
{
    assert_cycles(story, "");
}

/* The dashboard warns only of cycles that have lasted, so a passing one must not take their place.
 */
TEST_WITH(a_short_wait_does_not_hide_a_deadlock_of_the_same_session, struct story *story)
{
    tell(story, "A", "1", "23", X);
    tell(story, "B", "2", "1", X);
    tell(story, "C", "3", "1", X);
    story->response.names[1]->waiters[0]->for_ms = 60000;
    assert_cycles(story, "1:B 2:A");
}
