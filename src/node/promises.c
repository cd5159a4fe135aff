/* N14, N15: the leader answers a release as soon as it has put the release in order. README.md
 * follows an example.
 *
 * That early answer is a *promise*. A second answer follows after the commit. Until then, both the
 * gateway and the client keep the release, and repeat it at the next leader. A lost promise only
 * keeps a lock held for longer, so mutual exclusion does not rest on this file. What rests on it is
 * that nobody is told "held" after the holder's release has returned:
 *
 * - Commands are applied in their order, so a later acquire finds the lock free.
 * - Reads and quotas use the applied state, so they wait for the releases that came before them.
 * - A new leader cannot know what the last one has promised. A session with holds is *unheard*
 *   until its gateway reports that it has repeated its releases, or until the grace period ends. A
 *   request whose answer depends on such a hold waits for that.
 *
 * A request that waits here is *deferred*. It is in the list of the batch or the session that it
 * waits for, so only that event makes the leader look at it again. */
#include <stdlib.h>

#include "base/alloc.h"
#include "base/error.h"
#include "core/handover.h"
#include "node/internal.h"

/* The leader promises only if an entry that it proposed this recently has committed. That stops a
 * leader that is cut off, was frozen, or has hung disks. It must be far below GRACE_MS. */
constexpr uint64_t FRESH_MS = 100;
/* A client with an open promise leaves a silent gateway after about 500 ms. */
constexpr uint64_t GRACE_MS = 1000;
/* Limits the work for one request. A name with more holders waits as a list of all names does. */
constexpr uint32_t HOLDERS_MAX = 64;

static void raise_to(uint64_t *serial, const struct batch *batch)
{
    if (batch->serial > *serial)
        *serial = batch->serial;
}

static bool is_pending(const struct fl_node *node, uint64_t serial)
{
    return serial > node->promises.done_serial;
}

void fl_node__promises_init(struct fl_node *node)
{
    struct promises *promises = &node->promises;

    fl_list_init(&promises->unheard);
    fl_list_init(&promises->awaiting_all);
    fl_list_init(&promises->to_check);
    fl_list_init(&promises->to_serve);
}

void fl_node_allow_promises(struct fl_node *node, bool are_allowed)
{
    node->promises.are_allowed = are_allowed;
}

FL_SERVE(ask_for_promises)
{
    link->takes_promises = true;
    fl_node__answer_ok(node, link, request);
}

/* --- Sessions whose promised releases may be missing here --- */

static bool is_unheard(const struct live_session *live)
{
    return fl_list_is_linked(&live->in_unheard);
}

void fl_node__promises_doubt(struct fl_node *node, struct live_session *live)
{
    fl_list_move(&node->promises.unheard, &live->in_unheard);
    node->promises.grace_until_ms = node->now_ms + GRACE_MS;
}

void fl_node__promises_hold_ended(struct fl_node *node, struct live_session *live)
{
    fl_list_move_all(&node->promises.to_check, &live->deferred);
}

void fl_node__promises_heard(struct fl_node *node, struct live_session *live)
{
    struct promises *promises = &node->promises;

    live->has_refused_release = false;
    fl_list_remove(&live->in_unheard);
    fl_list_move_all(&promises->to_check, &live->deferred);
    if (fl_list_is_empty(&promises->unheard))
        fl_list_move_all(&promises->to_check, &promises->awaiting_all);
}

FL_SERVE(releases_repeated)
{
    struct live_session *live = fl_node__live_session(node, request->session);

    if (live != nullptr && !live->has_refused_release)
        fl_node__promises_heard(node, live);
    fl_node__answer_ok(node, link, request);
}

/* --- Making a promise --- */

void fl_node__promises_note_command(struct fl_node *node, const struct batch *batch,
                                    const struct fl_command *command, const struct pending *owner)
{
    struct live_session *live;

    if (command->type == FL_CMD_FORCE_RELEASE || command->type == FL_CMD_RELEASE_BY_TOKEN) {
        raise_to(&node->promises.taking_serial, batch);
    } else if (command->type == FL_CMD_CLOSE_SESSION || command->type == FL_CMD_END_SESSION ||
               command->type == FL_CMD_EXPIRE_SESSION ||
               (command->type == FL_CMD_CANCEL && command->abandon) ||
               (command->type == FL_CMD_RELEASE && owner != nullptr && owner->is_unary)) {
        live = fl_node__live_session(node, command->session);
        if (live != nullptr)
            raise_to(&live->taking_serial, batch);
    }
}

static bool will_succeed(const struct fl_node *node, const struct live_session *live,
                         const struct fl_command *release)
{
    return !is_pending(node, node->promises.taking_serial) &&
           !is_pending(node, live->taking_serial) &&
           fl_machine_will_release(node->machine, release);
}

static bool may_promise(const struct fl_node *node)
{
    if (!node->promises.are_allowed || node->now_ms >= node->promises.fresh_until_ms)
        return false;
    return !fl_node__has_queue(node); /* a rival's acquire could pass the release (N13) */
}

void fl_node__promise(struct fl_node *node, struct pending *p, const struct fl_request *request,
                      const struct fl_command *release)
{
    struct live_session *live = fl_node__live_session(node, p->session);
    bool is_accepted = request->release.accepts_promise && p->link->takes_promises;
    struct fl_reply reply;

    if (live == nullptr || p->is_unary)
        return;
    p->is_promised = is_accepted && may_promise(node) && will_succeed(node, live, release) &&
                     !fl_machine_hands_over(node->machine, release); /* a wait could time out */
    /* An earlier leader may have promised the release of an unheard session. */
    if (p->is_promised || is_unheard(live)) {
        raise_to(&live->release_serial, p->batch);
        raise_to(&node->promises.release_serial, p->batch);
    }
    p->batch->has_inherited_release |= is_unheard(live);
    if (!p->is_promised)
        return;
    reply = fl_node__reply_to(node, p, FL_ANS_QUEUED);
    fl_node__send_reply(node, p->link, &reply);
}

void fl_node__promises_committed(struct fl_node *node, struct batch *batch)
{
    node->promises.fresh_until_ms = batch->proposed_ms + FRESH_MS;
    fl_list_move_all(&node->promises.to_serve, &batch->deferred);
}

/* The leader is being transferred. If that fails, the gateways repeat the releases here. A report
 * that they have done so may already be on its way, behind the releases that we refuse now. */
void fl_node__promises_refused(struct fl_node *node, struct batch *batch)
{
    node->promises.fresh_until_ms = 0;
    fl_list_move_all(&node->promises.to_check, &batch->deferred);
    for (size_t i = 0; i < batch->n; i++) {
        struct live_session *live = fl_node__live_session(node, batch->commands[i].session);

        if (live == nullptr || !is_pending(node, live->release_serial))
            continue;
        fl_node__promises_doubt(node, live);
        live->has_refused_release = true;
    }
}

/* --- What a request must wait for --- */

struct scan {
    struct fl_node *node;
    const struct fl_request *request;
    enum fl_mode mode;       /* that an acquire requests for the present name */
    struct fl_list *waiting; /* the list of an unheard session, or of all; may be nullptr */
    uint64_t serial;         /* of the last batch with a release that the answer must reflect */
};

static void scan_all(struct scan *scan)
{
    struct promises *promises = &scan->node->promises;

    if (!fl_list_is_empty(&promises->unheard))
        scan->waiting = &promises->awaiting_all;
    scan->serial = promises->release_serial;
}

static void scan_session(struct scan *scan, struct fl_session_id id)
{
    struct live_session *live = fl_node__live_session(scan->node, id);

    if (live == nullptr)
        return;
    if (is_unheard(live))
        scan->waiting = &live->deferred;
    if (live->release_serial > scan->serial)
        scan->serial = live->release_serial;
}

/* A long wait is deferred too, so that it passes no earlier request. A session's own acquires
 * follow its releases. A reader is refused only behind a queue, and the refusal then names the
 * holder. */
static bool may_refuse(const struct scan *scan, const struct fl_request_info *holder)
{
    const struct live_session *live = fl_node__live_session(scan->node, holder->session);
    struct fl_name_info info;

    if (live == nullptr || fl_session_id_equal(holder->session, scan->request->session))
        return false;
    if (holder->mode != FL_MODE_SHARED || scan->mode != FL_MODE_SHARED)
        return true;
    fl_machine_describe(scan->node->machine, holder->name, &info);
    return info.waiters != 0 || !fl_list_is_empty(&live->deferred);
}

static void scan_holder(void *ctx, const struct fl_request_info *holder)
{
    struct scan *scan = ctx;

    if (scan->request->type != FL_REQ_ACQUIRE || may_refuse(scan, holder))
        scan_session(scan, holder->session);
}

static void scan_name(struct scan *scan, struct fl_str name)
{
    if (fl_machine_page_claims(scan->node->machine, name, FL_HOLDERS, HOLDERS_MAX, nullptr,
                               scan_holder, scan))
        scan_all(scan);
}

static void scan_acquire(struct scan *scan)
{
    const struct fl_request *request = scan->request;
    struct fl_part part = {.name = request->name, .mode = request->acquire.mode};
    struct fl_str also = fl_request_also(request);

    if (fl_node__is_repeated(scan->node, request))
        return;
    do {
        scan->mode = part.mode;
        scan_name(scan, part.name);
    } while (fl_part_next(&also, &part));
}

/* A watch that continues from an index only reports changes. */
bool fl_node__shows_holds(const struct fl_request *request)
{
    return fl_call_has(request->type, FL_CALL_SHOWS_HOLDS) && !request->stale_ok &&
           (request->type != FL_REQ_WATCH || request->watch.from_index == 0);
}

static bool is_about_one_name(const struct fl_request *request)
{
    if (request->type == FL_REQ_RELEASE)
        return fl_session_id_is_none(request->session);
    if (request->type == FL_REQ_WATCH)
        return fl_node__shows_holds(request) && !request->is_prefix;
    return request->type == FL_REQ_DESCRIBE || request->type == FL_REQ_FORCE_RELEASE;
}

/* Above all, a resume and a heartbeat are missing here: they must not depend on a disk. */
static void scan_request(struct scan *scan)
{
    const struct fl_request *request = scan->request;

    if (request->type == FL_REQ_ACQUIRE)
        scan_acquire(scan);
    else if (request->type == FL_REQ_END_SESSION)
        scan_session(scan, request->session);
    else if (is_about_one_name(request))
        scan_name(scan, request->name);
    else if (fl_node__shows_holds(request))
        scan_all(scan);
}

/* --- Deferred requests --- */

/* `key` is a cancel. If it names a call, it does not concern a later call that repeats the
 * request. */
static bool is_cancelled_by(const void *value, const void *key)
{
    const struct pending *p = value, *cancel = key;
    struct fl_request request;

    if (p->request_id != cancel->request_id || !fl_session_id_equal(p->session, cancel->session))
        return false;
    return cancel->call_id == 0 || p->type != FL_REQ_ACQUIRE ||
           fl_request_decode(p->message, p->message_len, &request) < 0 ||
           fl_call_id_short(request.acquire.call_id) == fl_call_id_short(cancel->call_id);
}

static uint64_t hash_of(const struct fl_node *node, const struct pending *p)
{
    return fl_node__request_hash(node, p->session, p->request_id);
}

static struct fl_list *list_of_batch(struct fl_node *node, uint64_t serial)
{
    struct fl_list *at = node->batches.prev;

    while (FL_CONTAINER_OF(at, struct batch, in_node)->serial != serial)
        at = at->prev;
    return &FL_CONTAINER_OF(at, struct batch, in_node)->deferred;
}

static bool defer(struct link *link, const struct scan *scan)
{
    struct fl_node *node = scan->node;
    struct fl_list *list = scan->waiting;
    struct pending *p;

    if (list == nullptr && !is_pending(node, scan->serial))
        return false;
    if (list == nullptr) {
        list = list_of_batch(node, scan->serial);
        fl_node__batch_end_patience(node);
    }
    p = fl_node__hold_request(node, link, scan->request, list);
    if (p->type == FL_REQ_WATCH)
        p->request_id = p->tag;
    p->is_cancellable = p->type == FL_REQ_ACQUIRE || p->type == FL_REQ_WATCH;
    if (p->is_cancellable)
        fl_map_insert(&node->promises.cancellable, hash_of(node, p), p);
    return true;
}

void fl_node__promises_forget(struct fl_node *node, struct pending *p)
{
    fl_map_remove(&node->promises.cancellable, hash_of(node, p), p);
    p->is_cancellable = false;
}

bool fl_node__defer_for_quota(struct fl_node *node, struct link *link,
                              const struct fl_request *request)
{
    struct scan scan = {.node = node, .request = request};

    if (node->promises.is_serving || request->type != FL_REQ_ACQUIRE)
        return false;
    scan_all(&scan);
    return defer(link, &scan);
}

bool fl_node__defer_for_promises(struct fl_node *node, struct link *link,
                                 const struct fl_request *request)
{
    const struct promises *promises = &node->promises;
    bool is_read = fl_calls[request->type].way == FL_CALL_READS;
    struct scan scan = {.node = node, .request = request};

    if (promises->is_serving || request->stale_ok)
        return false;
    if (fl_list_is_empty(&promises->unheard) &&
        !(is_read && is_pending(node, promises->release_serial)))
        return false;
    scan_request(&scan);
    if (!is_read) /* a command follows the releases in the log */
        scan.serial = 0;
    return defer(link, &scan);
}

/* The time for which an acquire was deferred counts towards its wait. */
static void process(struct fl_node *node, struct pending *p)
{
    uint64_t waited_ms = node->now_ms - p->received_ms;
    struct fl_buf frame = FL_BUF_INIT;
    struct fl_request request;
    uint32_t *wait_ms = &request.acquire.wait_ms;

    if (p->type == FL_REQ_ACQUIRE &&
        fl_request_decode(p->message, p->message_len, &request) == FL_OK && *wait_ms != 0) {
        *wait_ms = *wait_ms > waited_ms ? (uint32_t)(*wait_ms - waited_ms) : 1;
        fl_request_encode(&frame, &request);
        free(p->message);
        p->message = frame.data;
        p->message_len = frame.len;
    }
    fl_node__process_pending(node, p);
}

/* A request waits for a batch only once, or a busy holder would starve it. */
static void serve(struct fl_node *node, struct pending *p)
{
    bool was_serving = node->promises.is_serving;

    node->promises.is_serving = true;
    process(node, p);
    node->promises.is_serving = was_serving;
}

void fl_node__promises_before_cancel(struct fl_node *node, struct fl_session_id session,
                                     uint64_t request_id, fl_call_id call_id)
{
    const struct pending key = {.session = session, .request_id = request_id, .call_id = call_id};
    struct pending *p;

    while (node->promises.cancellable.len != 0 &&
           (p = fl_map_find(&node->promises.cancellable, hash_of(node, &key), is_cancelled_by,
                            &key)) != nullptr)
        serve(node, p);
}

void fl_node__promises_flush(struct fl_node *node)
{
    struct promises *promises = &node->promises;
    struct fl_list *at;

    while (node->now_ms >= promises->grace_until_ms &&
           (at = fl_list_first(&promises->unheard)) != nullptr)
        fl_node__promises_heard(node, FL_CONTAINER_OF(at, struct live_session, in_unheard));
    while ((at = fl_list_first(&promises->to_serve)) != nullptr)
        serve(node, FL_CONTAINER_OF(at, struct pending, in_place));
    while ((at = fl_list_first(&promises->to_check)) != nullptr)
        process(node, FL_CONTAINER_OF(at, struct pending, in_place));
}

uint64_t fl_node__promises_next_ms(const struct fl_node *node)
{
    const struct promises *promises = &node->promises;

    if (!fl_list_is_empty(&promises->to_serve) || !fl_list_is_empty(&promises->to_check))
        return node->now_ms;
    return fl_list_is_empty(&promises->unheard) ? UINT64_MAX : promises->grace_until_ms;
}
