/* Passes requests from the router to the fast tier. */
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "base/hash.h"
#include "gateway/fast_internal.h"

/* Time to release locks when the gateway stops. */
#define RELEASE_TIMEOUT_MS 500

static void dispatch(struct fl_fast_link *link, const struct fl_request *request)
{
    const struct fast_session *session = fl_fast_link__find_session(link, request->session);

    if (session != NULL && fl_fast_link__has_other_owner(session, request->identity)) {
        fl_fast_link__answer_call(link, request->tag, request->type,
                                  (struct fl_reply){.status = FL_REPLY_DENIED,
                                                    .refusal.text = fl_str_from(ANOTHER_OWNER)});
        return;
    }
    switch (request->type) {
    case FL_REQ_ACQUIRE:
        fl_fast_link__acquire(link, request);
        break;
    case FL_REQ_RELEASE:
        fl_fast_link__release(link, request);
        break;
    case FL_REQ_CANCEL:
        fl_fast_link__cancel(link, request);
        break;
    case FL_REQ_DESCRIBE:
        fl_fast_link__describe(link, request);
        break;
    case FL_REQ_LIST:
        fl_fast_link__list(link, request);
        break;
    default: /* no other request has a tier */
        FL_REQUIRE(false);
    }
}

/* --- Requests wait for the end of the loop's turn, because the router needs answers after its call
 * --- */

void fl_fast_link_send(struct fl_fast_link *link, const void *data, size_t len)
{
    fl_buf_put_u32(&link->requests, (uint32_t)len);
    fl_buf_put(&link->requests, data, len);
    fl_turn_hook_mark(link->gateway->loop, &link->turn);
}

static void on_turn(struct fl_turn_hook *hook)
{
    struct fl_fast_link *link = FL_CONTAINER_OF(hook, struct fl_fast_link, turn);
    struct fl_buf requests = link->requests;
    struct fl_reader r = fl_reader_from(requests.data, requests.len);

    link->requests = FL_BUF_INIT;
    while (fl_reader_left(&r) > 0) {
        size_t len = fl_reader_u32(&r);
        const uint8_t *frame = fl_reader_bytes(&r, len);
        struct fl_request request;
        struct fl_arguments args = {.request = &request, .has_fast_tier = true};
        struct fl_arena arena;

        fl_arena_init(&arena);
        FL_REQUIRE(fl_request_decode(frame + 1, len - 1, &request) == FL_OK); /* encoded by our
                                                                               * router */
        if (fl_call_open(&arena, &args))
            dispatch(link, &request);
        else /* the gateway already checked all fields, except those of a later release */
            fl_fast_link__answer_call(link, request.tag, request.type,
                                      (struct fl_reply){.status = FL_REPLY_INVALID,
                                                        .refusal.field = fl_str_from(args.field),
                                                        .refusal.text = fl_str_from(args.why)});
        fl_arena_deinit(&arena);
    }
    fl_buf_deinit(&requests);
}

/* --- Life --- */

int fl_fast_link_new(struct fl_gateway *gateway, const struct fl_fast_config *config,
                     struct fl_fast_link **ret_link, char *why)
{
    struct fl_fast_link *link = fl_xcalloc(1, sizeof *link);
    int r = fl_fast_new(gateway->loop, config, &link->fast, why);
    uint64_t key[2];

    if (r < 0) {
        free(link);
        return r;
    }
    link->gateway = gateway;
    link->turn = FL_TURN_HOOK_INIT(on_turn);
    fl_gateway__new_hash_key(key);
    link->usage_key = (struct fl_hash_key){key[0], key[1]};
    fl_gateway__new_hash_key(key);
    link->last_attempt = key[0] >> 1;
    *ret_link = link;
    return FL_OK;
}

static struct claim *first_held(const struct fast_session *session)
{
    FL_LIST_EACH(at, &session->claims)
    {
        struct claim *claim = FL_CONTAINER_OF(at, struct claim, in_session);

        if (claim->hold.state == FL_FAST_HELD)
            return claim;
    }
    return NULL;
}

void fl_fast_link_stop(struct fl_fast_link *link)
{
    size_t cursor = 0;
    struct fast_session *session;
    struct claim *claim;

    while ((session = fl_map_next(&link->sessions, &cursor)) != NULL) {
        /* Start again each time: dropping one claim may free others. */
        while ((claim = first_held(session)) != NULL) {
            fl_claim__notify_lost(claim, "the gateway is stopping");
            fl_claim__drop(claim);
        }
    }
}

static void on_freed(void *ctx)
{
    struct fl_fast_link *link = ctx;

    fl_map_deinit(&link->claims);
    fl_map_deinit(&link->usage);
    fl_buf_deinit(&link->requests);
    free(link);
}

void fl_fast_link_free(struct fl_fast_link *link)
{
    if (link == NULL)
        return;
    fl_turn_hook_clear(&link->turn);
    fl_fast_link__free_sessions(link);
    fl_fast_free(link->fast, RELEASE_TIMEOUT_MS, on_freed, link);
}

/* --- Information and settings --- */

/* Also stores them in Redis, which refuses clients that do not know them. */
void fl_fast_link_set_strict(struct fl_fast_link *link, const struct fl_strict *strict)
{
    struct fl_buf text = FL_BUF_INIT;
    size_t n;
    const char *const *prefixes = fl_strict_prefixes(strict, &n);

    for (size_t i = 0; i < n; i++)
        fl_buf_printf(&text, "%s%s", i > 0 ? "," : "", prefixes[i]);
    fl_buf_put_u8(&text, 0);
    FL_REQUIRE(fl_fast_enforce_strict_prefixes(link->fast, (const char *)text.data) ==
               FL_OK); /* not out of memory */
    fl_buf_deinit(&text);
}

void fl_fast_link_add_locks(const struct fl_fast_link *link, struct fl_arena *arena,
                            struct fl_session_reply *reply)
{
    const struct fast_session *session = fl_fast_link__find_session(link, reply->id);
    size_t n = reply->n_requests;
    struct fl_reply_request *all;

    if (session == NULL)
        return;
    FL_LIST_EACH(at, &session->claims)
    {
        n++;
    }
    all = fl_arena_alloc(arena, (n + 1) * sizeof *all);
    if (reply->n_requests > 0)
        memcpy(all, reply->requests, reply->n_requests * sizeof *all);
    reply->requests = all;
    FL_LIST_EACH(at, &session->claims)
    {
        const struct claim *claim = FL_CONTAINER_OF(at, struct claim, in_session);

        if (claim->hold.state == FL_FAST_HELD || claim->hold.state == FL_FAST_WAITING)
            all[reply->n_requests++] = (struct fl_reply_request){
                .name = fl_str_from(claim->name),
                .request_id = claim->request_id,
                .mode = FL_MODE_EXCLUSIVE,
                .token = claim->hold.state == FL_FAST_HELD ? claim->hold.token : 0,
                .tier = FL_TIER_FAST};
    }
}
