/* The leader's part in fast locks (N11, N12). It never talks to Redis. */
#include <stdio.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "node/internal.h"
#include "protocol/feature.h"

/* Time for gateways to return after a restart. Direct clients are not covered: they use the old
 * servers for as long as these run. */
#define CHANGE_WAIT_MS_MIN 10000
#define REVIEW_EVERY_MS    1000

#define ASK_AGAIN_MS 1000
#define ASKS_AT_ONCE 256
/* A follower remembers an ended session this long, in case its leader fails before the clean-up. */
#define FOLLOWER_KEEPS_MS 30000

/* A marked session whose keys may still exist. */
struct ended_session {
    struct fl_list in_queue;
    struct fl_session_id id;
    uint64_t ended_ms, ask_at_ms;
    uint32_t ttl_ms, delay_ms;
};

static struct link *link_at(struct fl_list *in_node)
{
    return FL_CONTAINER_OF(in_node, struct link, in_node);
}

static bool has_counting_redis(const struct fl_node *node, const struct link *link)
{
    return link->gateway == GATEWAY_DECLARED &&
           fl_str_equal(fl_buf_str(&link->redis), fl_machine_redis(node->machine));
}

/* --- Marks --- */

void fl_node__add_mark(const struct link *link, const struct fl_session_info *info,
                       struct fl_session_reply *reply)
{
    if (link->level < 3 || info->mark == 0)
        return;
    reply->mark = info->mark;
    reply->lock_delay_ms = info->lock_delay_ms;
}

/* A deposed leader may answer with a mark that has ended: then Redis refuses it. */
FL_SERVE(mark_session)
{
    struct fl_command command = {
        .type = request->type == FL_REQ_MARK_SESSION ? FL_CMD_MARK_SESSION : FL_CMD_UNMARK_SESSION,
        .session = request->session,
        .serial = request->mark.ended};
    struct fl_reply reply = {
        .tag = request->tag, .request_type = request->type, .index = node->applied_index};
    struct fl_session_info info = {0};

    (void)fl_machine_session(node->machine, request->session, &info);
    reply.result.token = info.mark;
    if (!fl_feature_is_available(FL_FEATURE_FAST_ROUNDS, fl_node__level(node)))
        fl_node__refuse_invalid(node, link, request, "call", "needs format level 3");
    else if (fl_machine_redis(node->machine).len != 0 && !has_counting_redis(node, link))
        fl_node__refuse(node, link, request, FL_REPLY_CHANGING);
    else if (info.mark > request->mark.ended)
        fl_node__send_reply(node, link, &reply);
    else
        fl_node__submit_command(node, link, request, &command);
}

/* --- The clean-up after a session (N11) --- */

static bool has_id(const void *value, const void *key)
{
    return fl_session_id_equal(((const struct ended_session *)value)->id,
                               *(const struct fl_session_id *)key);
}

static struct ended_session *find_ended(const struct fl_node *node, struct fl_session_id id)
{
    return fl_map_find(&node->fast.ended, fl_node__session_hash(node, id), has_id, &id);
}

static struct ended_session *first_ended(const struct fl_list *queue)
{
    struct fl_list *first = fl_list_first(queue);

    return first != NULL ? FL_CONTAINER_OF(first, struct ended_session, in_queue) : NULL;
}

static void forget_ended(struct fl_node *node, struct ended_session *ended)
{
    fl_map_remove(&node->fast.ended, fl_node__session_hash(node, ended->id), ended);
    fl_list_remove(&ended->in_queue);
    free(ended);
}

void fl_node__fast_session_ended(struct fl_node *node, const struct fl_effect *effect)
{
    struct fl_session_info info;
    struct ended_session *ended;

    if (!fl_machine_session(node->machine, effect->session, &info) || info.mark == 0 ||
        find_ended(node, info.id) != NULL)
        return;
    ended = fl_xalloc(sizeof *ended);
    *ended = (struct ended_session){.id = info.id,
                                    .ended_ms = node->now_ms,
                                    .ttl_ms = info.ttl_ms,
                                    .delay_ms =
                                        effect->cause == FL_CAUSE_EXPIRED ? info.lock_delay_ms : 0};
    fl_list_append(&node->fast.unasked, &ended->in_queue);
    fl_map_insert(&node->fast.ended, fl_node__session_hash(node, info.id), ended);
}

FL_SERVE(cleaned_up)
{
    struct ended_session *ended = find_ended(node, request->session);

    (void)link;
    if (ended != NULL)
        forget_ended(node, ended);
}

/* Takes turns, since a gateway may hang or lack its Redis. NULL: there is none. */
static struct link *next_gateway(struct fl_node *node)
{
    struct link *first = NULL;

    FL_LIST_EACH(at, &node->fast.links)
    {
        struct link *link = link_at(at);

        if (link->redis.len != 0 && has_counting_redis(node, link) &&
            (first == NULL || link->last_cleanup < first->last_cleanup))
            first = link;
    }
    if (first != NULL)
        first->last_cleanup = ++node->fast.n_cleanups;
    return first;
}

static void ask_for_cleanup(struct fl_node *node, struct ended_session *ended)
{
    uint64_t age_ms = node->now_ms - ended->ended_ms;
    struct fl_push push = {
        .type = FL_PUSH_CLEAN_UP,
        .cleanup = {ended->id, age_ms < ended->delay_ms ? ended->delay_ms - (uint32_t)age_ms : 0}};
    struct link *link = next_gateway(node);

    if (link != NULL)
        fl_node__send_push(node, link, &push);
    ended->ask_at_ms = node->now_ms + ASK_AGAIN_MS;
    fl_list_move(&node->fast.asked, &ended->in_queue);
    if (age_ms > 2 * (uint64_t)ended->ttl_ms + ended->delay_ms) /* its keys have expired */
        forget_ended(node, ended);
}

static void ask_for_cleanups(struct fl_node *node, struct fl_list *queue)
{
    struct ended_session *ended;

    for (unsigned n = 0; n < ASKS_AT_ONCE; n++) {
        if ((ended = first_ended(queue)) == NULL || ended->ask_at_ms > node->now_ms)
            return;
        ask_for_cleanup(node, ended);
    }
}

static void forget_ended_before(struct fl_node *node, struct fl_list *queue, uint64_t before_ms)
{
    struct ended_session *ended;

    while ((ended = first_ended(queue)) != NULL && ended->ended_ms < before_ms)
        forget_ended(node, ended);
}

/* --- Which Redis counts (N12) --- */

static bool has_old_gateway(const struct fl_node *node)
{
    FL_LIST_EACH(at, &node->fast.links)
    {
        if (link_at(at)->gateway == GATEWAY_OLD)
            return true;
    }
    return false;
}

bool fl_node__refuse_for_redis(struct fl_node *node, struct link *link,
                               const struct fl_request *request)
{
    struct fl_str redis = fl_machine_redis(node->machine);
    char why[FL_REDIS_SETTING_MAX + 64];

    if (redis.len == 0)
        return false;
    snprintf(why, sizeof why, "this gateway has no Redis, but the cluster uses %.*s",
             FL_STR_ARGS(redis));
    fl_node__send_reply(node, link,
                        &(struct fl_reply){.tag = request->tag,
                                           .request_type = request->type,
                                           .status = FL_REPLY_FAST_FAILED,
                                           .refusal.text = fl_str_from(why)});
    return true;
}

void fl_node__push_redis(struct fl_node *node, struct link *link)
{
    struct fl_push push = {.type = FL_PUSH_REDIS,
                           .redis = {.term = node->term,
                                     .setting = fl_machine_redis(node->machine),
                                     .is_mixed = node->fast.is_mixed}};

    if (node->is_ready && link->level >= 3)
        fl_node__send_push(node, link, &push);
}

static void push_redis_to_all(struct fl_node *node)
{
    FL_LIST_EACH(at, &node->fast.links)
    {
        fl_node__push_redis(node, link_at(at));
    }
}

static void note_mixed(struct fl_node *node)
{
    if (node->fast.is_mixed == has_old_gateway(node))
        return;
    node->fast.is_mixed = !node->fast.is_mixed;
    push_redis_to_all(node);
}

void fl_node__note_old_gateway(struct fl_node *node, struct link *link)
{
    if (link->level >= 3 || link->gateway == GATEWAY_OLD)
        return;
    link->gateway = GATEWAY_OLD;
    note_mixed(node);
}

static void note_use(struct fl_node *node, const struct link *link)
{
    if (link->gateway != GATEWAY_DECLARED || has_counting_redis(node, link))
        node->fast.used_ms = node->now_ms;
    node->fast.review_at_ms = 0;
}

FL_SERVE(declare_redis)
{
    if (link->gateway == GATEWAY_DECLARED)
        note_use(node, link);
    node->fast.review_at_ms = 0;
    link->gateway = GATEWAY_DECLARED;
    fl_buf_clear(&link->redis);
    fl_buf_put(&link->redis, request->redis.setting.data, request->redis.setting.len);
    fl_buf_clear(&link->name);
    fl_buf_put(&link->name, request->redis.gateway.data, request->redis.gateway.len);
}

void fl_node__fast_link_down(struct fl_node *node, struct link *link)
{
    note_use(node, link);
    fl_list_remove(&link->in_node);
    note_mixed(node);
}

void fl_node__fast_applied(struct fl_node *node)
{
    uint64_t changes = fl_machine_redis_changes(node->machine);

    if (!node->is_ready ||
        (node->fast.told_term == node->term && node->fast.told_changes == changes))
        return;
    node->fast.told_term = node->term;
    node->fast.told_changes = changes;
    node->fast.used_ms = node->now_ms; /* an earlier leader may have seen its gateway just now */
    node->fast.review_at_ms = 0;
    push_redis_to_all(node);
}

static void note_marked_ttl(void *ctx, const struct fl_session_info *info)
{
    uint32_t *longest_ms = ctx;

    if (info->mark != 0 && info->ttl_ms > *longest_ms)
        *longest_ms = info->ttl_ms;
}

/* No gateway has renewed the locks of the old Redis since `used_ms`. */
static bool have_old_locks_ended(const struct fl_node *node)
{
    uint32_t wait_ms = CHANGE_WAIT_MS_MIN, place = 0;

    if (node->now_ms < node->fast.used_ms + wait_ms)
        return false;
    (void)fl_machine_page_sessions(node->machine, UINT32_MAX, &place, note_marked_ttl, &wait_ms);
    return node->now_ms >= node->fast.used_ms + wait_ms;
}

static void review_redis(struct fl_node *node)
{
    bool has_redis = fl_machine_redis(node->machine).len != 0;
    struct fl_command command = {.type = FL_CMD_SET_REDIS,
                                 .serial = fl_machine_redis_changes(node->machine)};
    const char *why;

    FL_LIST_EACH(at, &node->fast.links)
    {
        const struct link *link = link_at(at);

        /* A gateway that has not declared its Redis may have the one that counts. */
        if (has_redis && (link->gateway != GATEWAY_DECLARED || has_counting_redis(node, link)))
            return;
        if (command.redis.len == 0)
            command.redis = fl_buf_str(&link->redis);
    }
    if (has_redis ? fl_list_is_empty(&node->fast.links) || !have_old_locks_ended(node)
                  : command.redis.len == 0)
        return;
    if (fl_command_fault(&command, &why) == NULL)
        fl_node__batch_add(node, &command, NULL);
}

void fl_node__fast_status(const struct fl_node *node, struct fl_arena *arena,
                          Fencelock__V1__StatusResponse__Node *status)
{
    struct fl_str redis = fl_machine_redis(node->machine);
    char text[2 * FL_REDIS_SETTING_MAX + 16], shown[sizeof text];

    status->redis = fl_arena_text(arena, redis);
    FL_LIST_EACH(at, &node->fast.links)
    {
        const struct link *link = link_at(at);
        struct fl_str other = link->redis.len != 0 ? fl_buf_str(&link->redis) : FL_STR("no Redis");

        if (!node->is_leader || redis.len == 0 || link->gateway != GATEWAY_DECLARED ||
            has_counting_redis(node, link))
            continue;
        snprintf(text, sizeof text, "%.*s has %.*s", FL_STR_ARGS(fl_buf_str(&link->name)),
                 FL_STR_ARGS(other));
        status->other_redis = fl_arena_grow(arena, status->other_redis, status->n_other_redis);
        status->other_redis[status->n_other_redis++] = fl_arena_text(
            arena, fl_str_from(fl_str_escape(fl_str_from(text), shown, sizeof shown)));
    }
}

/* --- Each turn --- */

void fl_node__fast_flush(struct fl_node *node)
{
    struct fast_tier *fast = &node->fast;

    if (!node->is_ready) {
        uint64_t before_ms =
            node->now_ms > FOLLOWER_KEEPS_MS ? node->now_ms - FOLLOWER_KEEPS_MS : 0;

        forget_ended_before(node, &fast->unasked, before_ms);
        forget_ended_before(node, &fast->asked, before_ms);
        return;
    }
    ask_for_cleanups(node, &fast->asked);
    ask_for_cleanups(node, &fast->unasked);
    if (node->now_ms < fast->review_at_ms ||
        !fl_feature_is_available(FL_FEATURE_FAST_ROUNDS, fl_node__level(node)))
        return;
    fast->review_at_ms = node->now_ms + REVIEW_EVERY_MS;
    review_redis(node);
}

void fl_node__fast_init(struct fl_node *node)
{
    fl_list_init(&node->fast.links);
    fl_list_init(&node->fast.unasked);
    fl_list_init(&node->fast.asked);
}

void fl_node__fast_deinit(struct fl_node *node)
{
    forget_ended_before(node, &node->fast.unasked, UINT64_MAX);
    forget_ended_before(node, &node->fast.asked, UINT64_MAX);
    fl_map_deinit(&node->fast.ended);
}
