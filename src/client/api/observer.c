/* Reports each change of an election's leader to the application, by watching the election's
 * lock. */
#include "client/api/watch.h"

#include <fencelock/election.h>

struct observer {
    /* Exactly one of these two callbacks is set. */
    bool (*on_leader)(void *ctx, const struct fl_leader *leader);
    void (*on_leader_async)(void *ctx, const struct fl_leader *leader);
    void *ctx;
    uint64_t token; /* the token of the leader that was reported last, or 0 for no leader */
    bool has_reported;
    bool is_current; /* The watch has confirmed `token` since it last started or restarted. */
};

/* Reports the leader, which is NULL if there is none, unless it was already reported. Returns false
 * if the application wants to stop observing. */
static bool report_leader(struct observer *o, const struct fl_leader *leader)
{
    uint64_t token = leader != NULL ? leader->token : 0;

    o->is_current = true;
    if (o->has_reported && o->token == token)
        return true;
    o->has_reported = true;
    o->token = token;
    if (o->on_leader != NULL)
        return o->on_leader(o->ctx, leader);
    o->on_leader_async(o->ctx, leader);
    return true;
}

static bool on_event(void *ctx, const struct fl_watch_event *event)
{
    struct observer *o = ctx;

    switch (event->kind) {
    case FL_WATCH_PRESENT:
    case FL_WATCH_GRANTED:
        return report_leader(o, &(struct fl_leader){.client = event->client,
                                                    .value = fl_watch_event_value(event),
                                                    .token = event->token});
    case FL_WATCH_ENDED: /* ignore the end of an earlier leader */
        return o->token != event->token || report_leader(o, NULL);
    case FL_WATCH_RESTARTED:
        o->is_current = false;
        return true;
    default: /* the event is FL_WATCH_CAUGHT_UP */
        return o->is_current || report_leader(o, NULL);
    }
}

int fl_observe_leader(struct fl_client *client, const char *name,
                      bool (*on_leader)(void *ctx, const struct fl_leader *leader), void *ctx,
                      struct fl_error_info *error)
{
    struct observer observer = {.on_leader = on_leader, .ctx = ctx};

    if (on_leader == NULL)
        return fl_error_set_null(error, "on_leader");
    return fl_watch__run(client, name, false, true, on_event, &observer, error);
}

static void on_async_event(void *ctx, const struct fl_watch_event *event)
{
    (void)on_event(ctx, event);
}

int fl_observe_leader_async(struct fl_client *client, const char *name,
                            void (*on_leader)(void *ctx, const struct fl_leader *leader),
                            fl_done_callback done, void *ctx, struct fl_error_info *error)
{
    struct observer observer = {.on_leader_async = on_leader, .ctx = ctx};

    if (done != NULL && on_leader == NULL)
        return fl_error_set_null(error, "on_leader");
    return fl_watch__start(client, name, false, on_async_event, &observer, sizeof observer, done,
                           ctx, error);
}
