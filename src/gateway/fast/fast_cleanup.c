/* Cleans up after a session has ended (K1). This deletes the keys in the session's list, including
 * the keys of calls that were undone, and then the list itself. The leader repeats its request
 * until a gateway confirms the clean-up. No list has the keys of failed acquires, so the gateway
 * that sent those remembers them itself. */
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "gateway/fast/fast_internal.h"

/* The number of failed acquires that are kept for a session. While Redis is down, every acquire
 * fails, so the oldest are kept: only they can have reached it. The others' keys would expire. */
#define STRAYS_MAX 64

/* A key that a failed acquire may have left in Redis. Its token may be unknown. */
struct stray {
    struct fl_list in_session;
    uint64_t request_id, failed_ms;
    char name[];
};

static void read_page(struct fast_session *session);

static void on_cleared(void *subject, const struct fl_fast_event *result)
{
    struct fast_session *session = subject;

    session->cleanup.n_orders--;
    if (result->code == FL_OK && session->cleanup.is_ordered && session->all->refusal == NULL)
        fl_fast__emit(session, (struct fl_fast_effect){.type = FL_FAST_FX_CLEANED_UP});
}

static void order_done(struct fast_session *session)
{
    struct cleanup *cleanup = &session->cleanup;

    if (--cleanup->n_orders != 0)
        return;
    if (cleanup->cursor != 0) {
        /* Read the next page even after a failure, because its keys may be on other servers. */
        read_page(session);
    } else if (!cleanup->has_failed) {
        cleanup->n_orders++;
        fl_fast__emit(session, (struct fl_fast_effect){.type = FL_FAST_FX_CLEAR,
                                                       .place = cleanup->place,
                                                       .subject = session,
                                                       .done = on_cleared});
    }
}

static void on_freed(void *subject, const struct fl_fast_event *result)
{
    struct fast_session *session = subject;
    int code = result->code;

    session->cleanup.has_failed |=
        code != FL_OK && code != FL_E_NOT_FOUND && code != FL_E_HELD && code != FL_E_CONFLICT;
    order_done(session);
}

struct fl_fast_effect *fl_fast__free_key(struct fast_session *session, const struct entry *entry,
                                         uint32_t delay_ms)
{
    char name[FL_NAME_MAX + 1] = "";

    FL_ASSERT(session->state == SESSION_ENDED);
    memcpy(name, entry->name.data, entry->name.len);
    return fl_fast__emit(session, (struct fl_fast_effect){.type = delay_ms != 0 ? FL_FAST_FX_RENEW
                                                                                : FL_FAST_FX_DELETE,
                                                          .name = name,
                                                          .number = entry->token,
                                                          .ttl_ms = delay_ms,
                                                          .subject = session,
                                                          .done = fl_fast__ignore_result});
}

static void on_page(void *subject, const struct fl_fast_event *result)
{
    struct fast_session *session = subject;
    struct entry entry;

    session->cleanup.cursor = result->number;
    session->cleanup.has_failed |= result->code != FL_OK;
    for (size_t i = 0; i < result->n_entries; i++) {
        if (!fl_fast__read_entry(result->entries[i], &entry))
            continue;
        fl_fast__free_key(session, &entry, session->cleanup.delay_ms)->done = on_freed;
        session->cleanup.n_orders++;
    }
    order_done(session);
}

static void read_page(struct fast_session *session)
{
    session->cleanup.n_orders++;
    fl_fast__emit(session, (struct fl_fast_effect){.type = FL_FAST_FX_READ_ALL,
                                                   .number = session->cleanup.cursor,
                                                   .place = session->cleanup.place,
                                                   .outlast_ms = session->ttl_ms != 0
                                                                     ? fl_fast__note_ms(session) +
                                                                           session->cleanup.delay_ms
                                                                     : 0,
                                                   .subject = session,
                                                   .done = on_page});
}

void fl_fast__clean_up(struct fast_session *session, struct cleanup cleanup)
{
    if (session->cleanup.n_orders != 0)
        return;
    session->cleanup = cleanup;
    read_page(session);
}

/* --- The keys of failed acquires --- */

static void forget_stray(struct fast_session *session, struct stray *stray)
{
    session->n_strays--;
    fl_list_remove(&stray->in_session);
    free(stray);
}

void fl_fast__note_stray(struct fast_session *session, const char *name, uint64_t request_id)
{
    uint64_t now_ms = session->all->now_ms, key_ms = fl_fast__note_ms(session);
    size_t size = strlen(name) + 1;
    struct stray *stray;

    FL_LIST_EACH(at, &session->strays)
    {
        stray = FL_CONTAINER_OF(at, struct stray, in_session);
        if (stray->failed_ms + key_ms <= now_ms ||
            (stray->request_id == request_id && strcmp(stray->name, name) == 0))
            forget_stray(session, stray);
    }
    if (session->n_strays == STRAYS_MAX)
        return;
    stray = fl_xalloc(sizeof *stray + size);
    *stray = (struct stray){.request_id = request_id, .failed_ms = now_ms};
    memcpy(stray->name, name, size);
    fl_list_append(&session->strays, &stray->in_session);
    session->n_strays++;
    if (session->state == SESSION_ENDED)
        fl_fast__end_strays(session, session->lock_delay_ms == 0);
}

void fl_fast__end_strays(struct fast_session *session, bool deletes)
{
    FL_LIST_EACH(at, &session->strays)
    {
        struct stray *stray = FL_CONTAINER_OF(at, struct stray, in_session);
        const struct entry entry = {.name = fl_str_from(stray->name)};

        if (deletes)
            fl_fast__free_key(session, &entry, 0)->request_id = stray->request_id;
        forget_stray(session, stray);
    }
}
