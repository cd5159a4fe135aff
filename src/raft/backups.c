#include "raft/backups.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/error.h"
#include "base/log.h"
#include "protocol/calls.h"
#include "protocol/wire.h"
#include "raft/member_list.h"
#include "store/backup.h"

#define TAKE_MAX_MS 120000
#define IDLE_MAX_MS 60000
#define RETRY_MS    500

struct fl_backup_taking {
    uint64_t id;
    uint64_t index; /* the backup must include this entry */
    uint64_t touched_ms;
    uint64_t link, tag;                /* the client that waits for the start; link 0: started */
    struct fl_snapshot *snapshot;      /* a reference; NULL: waiting for a snapshot */
    struct fl_snapshot_reader *reader; /* owned */
    uint32_t seed;
    uint64_t offset, state_at; /* of the next piece, in the file and in the state */
    bool is_ended;             /* the piece contains the end marker */
    struct fl_buf piece;       /* the last one, in case the client requests it again */
    uint64_t piece_offset;
    uint8_t chunk[FL_BACKUP_CHUNK_SIZE];
};

static void backup_send_reply(const struct fl_backups *b, uint64_t link,
                              const struct fl_reply *reply)
{
    struct fl_buf buf = FL_BUF_INIT;

    fl_buf_put_u8(&buf, FL_LINK_REPLY);
    fl_reply_encode(&buf, reply);
    b->send(b->ctx, link, buf.data, buf.len);
    fl_buf_deinit(&buf);
}

static void backup_respond(const struct fl_backups *b, uint64_t link, uint64_t tag,
                           enum fl_request_type type, const ProtobufCMessage *response)
{
    struct fl_reply reply = {.tag = tag, .request_type = type};
    struct fl_arena arena;

    fl_arena_init(&arena);
    reply.result.body = fl_wire_packed(&arena, response);
    backup_send_reply(b, link, &reply);
    fl_arena_deinit(&arena);
}

static void backup_refuse(const struct fl_backups *b, uint64_t link, uint64_t tag,
                          enum fl_reply_status status)
{
    struct fl_reply reply = {
        .tag = tag,
        .request_type = FL_REQ_BEGIN_BACKUP,
        .status = status,
    };

    if (status == FL_REPLY_NOT_LEADER)
        reply.leader =
            (struct fl_leader_report){fl_engine_leader(b->engine), fl_engine_term(b->engine)};
    else
        reply.refusal.retry_ms = RETRY_MS;
    backup_send_reply(b, link, &reply);
}

static void backup_refuse_read(const struct fl_backups *b, uint64_t link,
                               const struct fl_request *request, const char *why)
{
    struct fl_reply reply = {
        .tag = request->tag,
        .request_type = FL_REQ_READ_BACKUP,
        .status = FL_REPLY_INVALID,
        .refusal = {.field = FL_STR("backup_id"), .text = fl_str_from(why)},
    };

    backup_send_reply(b, link, &reply);
}

void fl_backups_drop(struct fl_backups *b)
{
    struct fl_backup_taking *taking = b->taking;

    if (taking == NULL)
        return;
    b->taking = NULL;
    if (taking->link != 0)
        backup_refuse(b, taking->link, taking->tag, FL_REPLY_BUSY);
    fl_snapshot_reader_free(taking->reader);
    fl_snapshot_unref(taking->snapshot);
    fl_buf_deinit(&taking->piece);
    free(taking);
}

void fl_backups_fail(struct fl_backups *b, const char *step, const char *cause)
{
    struct fl_reply reply = {.request_type = FL_REQ_BEGIN_BACKUP, .status = FL_REPLY_INVALID};
    char text[200];

    if (b->taking == NULL || b->taking->link == 0)
        return;
    snprintf(text, sizeof text, "failed: node %llu cannot %s a snapshot: %.140s",
             (unsigned long long)b->node_id, step, cause);
    fl_error("member", "a backup %s", text);
    reply.tag = b->taking->tag;
    reply.refusal.field = FL_STR("backup");
    reply.refusal.text = fl_str_from(text);
    backup_send_reply(b, b->taking->link, &reply);
    b->taking->link = 0;
    fl_backups_drop(b);
}

void fl_backups_link_down(struct fl_backups *b, uint64_t link)
{
    if (b->taking == NULL || b->taking->link != link)
        return;
    b->taking->link = 0;
    fl_backups_drop(b);
}

bool fl_backups_want_snapshot(const struct fl_backups *b, uint64_t index)
{
    return b->taking != NULL && b->taking->snapshot == NULL && index < b->taking->index;
}

/* --- Starting --- */

static void backup_begin(struct fl_backups *b, uint64_t now_ms, uint64_t link,
                         const struct fl_request *request)
{
    if (fl_engine_role(b->engine) != FL_ROLE_LEADER) {
        backup_refuse(b, link, request->tag, FL_REPLY_NOT_LEADER);
        return;
    }
    if (!fl_node_authorize(b->node, link, request))
        return;
    /* A new request replaces a backup that has started. */
    if (b->taking != NULL && b->taking->link != 0) {
        backup_refuse(b, link, request->tag, FL_REPLY_BUSY);
        return;
    }
    fl_backups_drop(b);
    b->taking = fl_xcalloc(1, sizeof *b->taking);
    b->taking->id = ++b->last_id;
    b->taking->index = fl_engine_applied_index(b->engine);
    b->taking->touched_ms = now_ms;
    b->taking->link = link;
    b->taking->tag = request->tag;
}

static void put_members(const struct fl_backups *b, struct fl_backup_taking *taking)
{
    struct fl_member_list members = fl_member_list_of(b->engine);
    char text[FL_HANDSHAKE_MEMBERS_MAX + 1];

    fl_member_list_write(&members, false, text);
    fl_backup_put_chunk(&taking->piece, taking->seed, taking->piece.len, text,
                        (uint32_t)strlen(text));
}

/* The figures are current, so slightly newer than the state: they are for people only. A restore
 * reads the token from the state, not from this header. */
static void put_head(const struct fl_backups *b, struct fl_backup_taking *taking)
{
    const struct fl_machine *machine = fl_node_machine(b->node);
    struct fl_machine_stats stats;
    uint8_t bytes[FL_BACKUP_HEAD_SIZE];
    struct fl_backup_head head = {
        .node_id = b->node_id,
        .index = taking->snapshot->index,
        .term = taking->snapshot->term,
        .made_at_ms = b->wall_ms(b->ctx),
        .token = fl_machine_token(machine),
        .size = taking->snapshot->size,
        .instance = fl_machine_level(machine) > 1 ? fl_store_instance(b->store) : 0,
    };

    fl_machine_stats(machine, &stats);
    head.sessions = stats.sessions;
    head.names = stats.names;
    head.holds = stats.holds;
    memcpy(head.cluster_id, b->cluster_id, sizeof head.cluster_id);
    fl_backup_head_encode(&head, bytes);
    taking->seed = fl_backup_seed(bytes);
    fl_buf_put(&taking->piece, bytes, sizeof bytes);
    if (head.instance != 0)
        put_members(b, taking);
    taking->offset = taking->piece.len;
}

static void backup_report_start(const struct fl_backups *b, struct fl_backup_taking *taking)
{
    Fencelock__V1__BeginBackupResponse response = FENCELOCK__V1__BEGIN_BACKUP_RESPONSE__INIT;

    response.backup_id = taking->id;
    response.node_id = b->node_id;
    response.size =
        fl_backup_file_size(taking->snapshot->size) + taking->offset - FL_BACKUP_HEAD_SIZE;
    response.index = taking->snapshot->index;
    response.token = fl_machine_token(fl_node_machine(b->node));
    fl_info("member", "starting a backup of the state at entry %llu",
            (unsigned long long)taking->snapshot->index);
    backup_respond(b, taking->link, taking->tag, FL_REQ_BEGIN_BACKUP, &response.base);
    taking->link = 0;
}

static void open_snapshot(struct fl_backups *b, struct fl_snapshot *newest)
{
    const struct fl_store_snapshot *content = newest->content;
    struct fl_store_fault fault;

    if (fl_snapshot_reader_new_unchecked(b->store, content->path, &b->taking->reader, &fault) < 0) {
        fl_backups_fail(b, "read", fault.text);
        return;
    }
    b->taking->snapshot = fl_snapshot_ref(newest);
    put_head(b, b->taking);
    backup_report_start(b, b->taking);
}

void fl_backups_step(struct fl_backups *b, uint64_t now_ms, struct fl_snapshot *newest)
{
    struct fl_backup_taking *taking = b->taking;

    if (taking == NULL)
        return;
    if (now_ms >= taking->touched_ms + (taking->snapshot == NULL ? TAKE_MAX_MS : IDLE_MAX_MS))
        fl_backups_drop(b);
    else if (taking->snapshot == NULL && newest != NULL && newest->index >= taking->index)
        open_snapshot(b, newest);
}

/* --- Reading --- */

/* Each chunk becomes one piece; the last piece is the end marker. */
static int next_piece(struct fl_backup_taking *taking)
{
    size_t used = 0;

    taking->piece_offset = taking->offset;
    fl_buf_clear(&taking->piece);
    if (taking->is_ended)
        return 0;
    while (used < sizeof taking->chunk) {
        long n = fl_snapshot_reader_read(taking->reader, taking->chunk + used,
                                         sizeof taking->chunk - used);

        if (n < 0)
            return (int)n;
        if (n == 0)
            break;
        used += (size_t)n;
    }
    if (used != 0) {
        fl_backup_put_chunk(&taking->piece, taking->seed, taking->offset, taking->chunk,
                            (uint32_t)used);
        taking->state_at += used;
    } else {
        fl_backup_put_end(&taking->piece, taking->seed, taking->offset, taking->state_at);
        taking->is_ended = true;
    }
    taking->offset += taking->piece.len;
    return 0;
}

static void backup_read(struct fl_backups *b, uint64_t now_ms, uint64_t link,
                        const struct fl_request *request)
{
    const Fencelock__V1__ReadBackupRequest *q =
        (const Fencelock__V1__ReadBackupRequest *)request->body.message;
    Fencelock__V1__ReadBackupResponse response = FENCELOCK__V1__READ_BACKUP_RESPONSE__INIT;
    struct fl_backup_taking *taking = b->taking;

    if (!fl_node_authorize(b->node, link, request))
        return;
    if (taking == NULL || taking->snapshot == NULL || taking->id != q->backup_id) {
        backup_refuse_read(b, link, request,
                           "is unknown: another backup began, the node restarted, or the client "
                           "paused for a minute. Start a new backup");
        return;
    }
    taking->touched_ms = now_ms;
    if (q->offset == taking->offset && next_piece(taking) < 0) {
        backup_refuse_read(
            b, link, request,
            "has expired, because newer snapshots replaced its data: start a new backup");
        fl_backups_drop(b);
        return;
    }
    if (q->offset != taking->piece_offset) {
        backup_refuse_read(b, link, request, "must be read in order, without gaps");
        return;
    }
    if (taking->piece.len == 0)
        b->done_at_ms = b->wall_ms(b->ctx);
    response.data = (ProtobufCBinaryData){taking->piece.len, taking->piece.data};
    backup_respond(b, link, request->tag, FL_REQ_READ_BACKUP, &response.base);
}

bool fl_backups_request(struct fl_backups *b, uint64_t now_ms, uint64_t link, const uint8_t *data,
                        size_t len)
{
    struct fl_request request;
    struct fl_arguments args = {.request = &request};
    struct fl_arena arena;

    /* The first byte of a request is its type. */
    if (len == 0 || (data[0] != FL_REQ_BEGIN_BACKUP && data[0] != FL_REQ_READ_BACKUP) ||
        fl_request_decode(data, len, &request) < 0)
        return false;
    fl_arena_init(&arena);
    if (!fl_call_open(&arena, &args))
        backup_refuse_read(b, link, &request, args.why);
    else if (request.type == FL_REQ_BEGIN_BACKUP)
        backup_begin(b, now_ms, link, &request);
    else
        backup_read(b, now_ms, link, &request);
    fl_arena_deinit(&arena);
    return true;
}
