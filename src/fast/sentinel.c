/* Sentinels report failovers. An old primary can stay active for many seconds, and grant locks that
 * the new one grants too. */
#include "base/alloc.h"
#include "fast/internal.h"

#define RETRY_MS 1000

/* `name` has a new primary. Empty: any may have one, because we missed messages. */
static void handle_failover(struct fl_fast *fast, struct fl_str name)
{
    for (unsigned i = 0; i < fast->shards.n; i++)
        if (name.len == 0 || fl_str_equal(fl_str_from(fast->shards.all[i].name), name))
            fl_tier_failover(&fast->tier, i, fl_loop_now_ms(fast->loop));
    fl_fast__settle(fast);
}

static void subscribe(struct fl_endpoint *endpoint)
{
    fl_redis_send_words(endpoint->redis, "SUBSCRIBE", "+switch-master", NULL);
}

/* ["subscribe", CHANNEL, 1], then ["message", CHANNEL, "NAME OLD-HOST PORT NEW-HOST PORT"]. */
static void on_sentinel_message(struct fl_endpoint *endpoint, const redisReply *reply)
{
    struct fl_fast *fast = endpoint->ctx;
    struct fl_str message = fl_redis_text(reply, 2);

    if (message.len != 0) {
        handle_failover(fast, (struct fl_str){message.data, strcspn(message.data, " ")});
    } else if (fl_redis_number(reply, 2) != 0) {
        if (fast->sentinel.was_subscribed)
            handle_failover(fast, FL_STR(""));
        fast->sentinel.was_subscribed = true;
    }
}

static void on_sentinel_down(struct fl_endpoint *endpoint, enum fl_fast_cause cause,
                             const char *detail)
{
    struct fl_fast *fast = endpoint->ctx;

    (void)cause, (void)detail;
    /* Cannot fail: the timer is set. */
    (void)fl_timer_set(fast->loop, &fast->sentinel.connect, fl_loop_now_ms(fast->loop) + RETRY_MS);
}

static void connect_sentinel(struct fl_timer *timer, uint64_t now_ms)
{
    struct fl_fast *fast = FL_CONTAINER_OF(timer, struct fl_fast, sentinel.connect);

    (void)now_ms;
    (void)fl_timer_set(fast->loop, timer, UINT64_MAX); /* keeps its memory */
    fl_endpoint_connect(&fast->sentinel.endpoint, NULL);
}

int fl_fast__watch_sentinels(struct fl_fast *fast)
{
    static const struct fl_endpoint_handler handler = {
        .on_up = subscribe, .on_reply = on_sentinel_message, .on_down = on_sentinel_down};

    if (fast->dialer.sentinels.n == 0)
        return FL_OK;
    fast->sentinel = (struct fl_sentinel_watch){.endpoint = {.dialer = &fast->dialer,
                                                             .use = FL_ENDPOINT_SENTINEL,
                                                             .handler = &handler,
                                                             .ctx = fast},
                                                .connect = FL_TIMER_INIT(connect_sentinel)};
    return fl_timer_set(fast->loop, &fast->sentinel.connect, fl_loop_now_ms(fast->loop));
}

void fl_fast__unwatch_sentinels(struct fl_fast *fast)
{
    fl_timer_clear(fast->loop, &fast->sentinel.connect);
    fl_endpoint_drop(&fast->sentinel.endpoint, "the Sentinels are no longer needed");
}
