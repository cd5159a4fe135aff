#include "node/record.h"

#include "node/internal.h"

/* Lines are saved in each tick, or once they have this size. */
#define UNSAVED_BYTES_MAX (64 * 1024)
/* Loading ends early if more lines wait for it. That is half a minute at the design's load. */
#define DEFERRED_BYTES_MAX (16u << 20)
/* The size of one step of loading, and its share of a time slice, which then takes about 1 ms. */
#define LOADED_BYTES (16 * 1024)
#define LOADED_WORK  4000

uint64_t fl_node__record_now(const struct fl_node *node)
{
    return node->ops.wall_ms != NULL ? node->ops.wall_ms(node->ctx) : 0;
}

uint64_t fl_node__record_oldest_ms(const struct fl_node *node)
{
    uint64_t now_unix_ms = fl_node__record_now(node);

    return now_unix_ms > FL_RECORD_KEPT_MS ? now_unix_ms - FL_RECORD_KEPT_MS : 0;
}

uint64_t fl_node__record_complete_since(const struct fl_node *node, uint64_t missing_unix_ms)
{
    const struct fl_record_book *book = &node->record.book;
    uint64_t oldest_ms = fl_node__record_oldest_ms(node), since_ms;
    size_t first = book->n_spans - 1;

    while (first != 0 && book->spans[first - 1].until >= book->spans[first].after)
        first--;
    since_ms = book->spans[first].since_unix_ms;
    since_ms = since_ms > oldest_ms ? since_ms : oldest_ms;
    return since_ms > missing_unix_ms ? since_ms : missing_unix_ms + 1;
}

/* --- Lines --- */

static void save_lines(struct fl_record *record)
{
    if (record->book.unsaved.len != 0 && record->file != NULL)
        record->file->save(fl_buf_str(&record->book.unsaved));
    fl_buf_clear(&record->book.unsaved);
}

static void write_line(struct fl_node *node, struct fl_loss_line *line)
{
    fl_record_book_write(&node->record.book, node->instance, line);
    if (line->kind != FL_LOSS_LINE_ROW || node->record.book.unsaved.len >= UNSAVED_BYTES_MAX)
        save_lines(&node->record);
}

static void end_loading_early(struct fl_record *record)
{
    record->has_unread_lines = record->piece != FL_RECORD_PIECE_OLD;
    record->piece = FL_RECORD_PIECE_END;
}

void fl_node__record_add(struct fl_node *node, struct fl_loss_line *line)
{
    struct fl_record *record = &node->record;

    if (!record->is_loading) {
        write_line(node, line);
        return;
    }
    fl_loss_line_put(&record->deferred, node->instance, line);
    if (record->deferred.len > DEFERRED_BYTES_MAX && record->piece != FL_RECORD_PIECE_END) {
        record->file->warn_of_slow_load();
        end_loading_early(record);
    }
}

static void set_recording(struct fl_node *node, bool is_recording)
{
    if (node->record.is_recording == is_recording)
        return;
    node->record.is_recording = is_recording;
    fl_node__record_add(
        node, &(struct fl_loss_line){
                  .kind = is_recording ? FL_LOSS_LINE_BEGIN : FL_LOSS_LINE_END,
                  .place.index = is_recording ? node->record.missed_index : node->applied_index,
                  .at_unix_ms = fl_node__record_now(node),
              });
}

void fl_node__record_resume(struct fl_node *node)
{
    set_recording(node, true);
}

void fl_node__record_skip(struct fl_node *node, uint64_t index)
{
    set_recording(node, false);
    node->record.missed_index = index;
}

/* --- Events --- */

struct fl_loss_line fl_node__record_row(struct fl_node *node, const struct fl_effect *effect,
                                        enum fl_record_outcome outcome)
{
    struct origin_texts origin = fl_node__origin(node, effect->session);
    struct fl_record *record = &node->record;

    if (record->stamped_index != effect->index) {
        record->stamped_index = effect->index;
        record->stamp_unix_ms = fl_node__record_now(node);
    }
    return (struct fl_loss_line){
        .kind = FL_LOSS_LINE_ROW,
        .place = {effect->index, effect->sub},
        .at_unix_ms = record->stamp_unix_ms,
        .is_from_leader = node->applying != NULL,
        .outcome = outcome,
        .name = effect->name,
        .token = effect->token,
        .client = effect->client,
        .identity = effect->owner,
        .address = origin.host,
        .secret = origin.secret,
        .for_ms = effect->for_ms,
        .may_be_longer =
            effect->type == FL_EFF_HOLD_END && fl_node__may_be_longer(node, effect->token, 0),
        .end = (uint8_t)effect->cause,
        .mode = (uint8_t)effect->mode,
        .value = effect->value,
        .by = effect->actor,
        .reason = effect->is_by_token ? FL_STR(FL_BY_TOKEN_REASON) : effect->reason,
    };
}

void fl_node__record_event(struct fl_node *node, const struct fl_effect *effect,
                           enum fl_record_outcome outcome)
{
    struct fl_loss_line row = fl_node__record_row(node, effect, outcome);

    if (outcome == FL_RECORD_REFUSED) {
        row.client = fl_machine_session_client(node->machine, effect->session);
        row.identity = fl_machine_session_owner(node->machine, effect->session);
        row.holder = effect->holder_client;
        row.token = effect->holder_token;
    }
    fl_node__record_add(node, &row);
}

/* Returns FL_RECORD_OUTCOMES for an effect without a row. A wait that a move interrupts has not
 * failed, because its client continues it at the name's new home. */
static enum fl_record_outcome outcome_of(const struct fl_effect *effect)
{
    if (effect->type == FL_EFF_GRANT && effect->is_lease)
        return FL_RECORD_LEASED;
    if (effect->type == FL_EFF_WAIT_END && effect->answer != FL_ANS_NAME_MOVING)
        return FL_RECORD_WAIT_FAILED;
    if (effect->type == FL_EFF_ANSWER &&
        (effect->answer == FL_ANS_HELD || effect->answer == FL_ANS_MODE_CONFLICT))
        return FL_RECORD_REFUSED;
    return FL_RECORD_OUTCOMES;
}

void fl_node__record_request(struct fl_node *node, const struct fl_effect *effect)
{
    enum fl_record_outcome outcome = outcome_of(effect);

    if (outcome != FL_RECORD_OUTCOMES && node->record.is_recording)
        fl_node__record_event(node, effect, outcome);
    else if (outcome != FL_RECORD_OUTCOMES)
        fl_node__record_skip(node, effect->index);
}

/* --- Loading --- */

/* Takes whole lines of about LOADED_BYTES from the start of `text`. */
static struct fl_str take_lines(struct fl_str *text)
{
    const char *end = text->len > LOADED_BYTES
                          ? memchr(text->data + LOADED_BYTES, '\n', text->len - LOADED_BYTES)
                          : NULL;
    struct fl_str lines = {text->data, end != NULL ? (size_t)(end + 1 - text->data) : text->len};

    *text = (struct fl_str){text->data + lines.len, text->len - lines.len};
    return lines;
}

static void write_some_deferred(struct fl_node *node)
{
    struct fl_record *record = &node->record;
    struct fl_str rest = {(const char *)record->deferred.data + record->deferred_at,
                          record->deferred.len - record->deferred_at};
    struct fl_str lines = take_lines(&rest);
    struct fl_loss_line line;

    record->deferred_at += lines.len;
    while (fl_loss_line_next(&lines, node->instance, &line))
        write_line(node, &line);
}

static void load_some(struct fl_node *node)
{
    struct fl_record *record = &node->record;

    fl_node__spend(node, LOADED_WORK);
    if (record->piece == FL_RECORD_PIECE_END && record->deferred_at < record->deferred.len) {
        write_some_deferred(node);
    } else if (record->piece == FL_RECORD_PIECE_END) {
        fl_buf_deinit(&record->deferred);
        record->is_loading = false;
    } else if (record->unloaded.len == 0) {
        record->piece = record->file->read(&record->unloaded);
        if (record->piece == FL_RECORD_PIECE_PENDING)
            node->work_left = 0;
        if (record->piece == FL_RECORD_PIECE_FAILED)
            end_loading_early(record);
    } else if (record->piece == FL_RECORD_PIECE_SAVED) {
        fl_record_book_load(&record->book, node->instance, take_lines(&record->unloaded),
                            fl_node__record_now(node));
    } else {
        fl_record_book_import(&record->book, node->instance, take_lines(&record->unloaded));
    }
}

void fl_node_keep_record(struct fl_node *node, const struct fl_record_file *file)
{
    node->record.file = file;
    node->record.is_loading = true;
}

/* --- Time slices --- */

bool fl_node__record_has_work(const struct fl_node *node)
{
    /* Loading must not slow down the replay of the log at a start, unless somebody asks. */
    return (node->record.is_loading && node->record.is_recording) || node->record.n_queries != 0;
}

void fl_node__record_serve(struct fl_node *node)
{
    while (node->record.is_loading && fl_node__record_has_work(node) && node->work_left != 0)
        load_some(node);
    fl_node__record_serve_queries(node);
}

void fl_node__record_tick(struct fl_node *node)
{
    struct fl_record *record = &node->record;

    if (record->file != NULL && record->is_recording && !record->is_loading) {
        record->book.is_file_damaged |= record->file->has_failed();
        if (record->has_unread_lines && record->file->is_nearly_full()) {
            record->has_unread_lines = false;
            record->book.is_file_damaged = true;
        }
        if (!record->has_unread_lines && record->file->has_saved_all())
            fl_record_book_rewrite(&record->book, node->instance, fl_node__record_now(node));
    }
    save_lines(record);
}

void fl_node__record_init(struct fl_node *node)
{
    fl_record_book_init(&node->record.book, FL_RECORD_BYTES_MAX, node->config.hash_key[1]);
    fl_list_init(&node->record.queries);
}

void fl_node__record_deinit(struct fl_node *node)
{
    set_recording(node, false);
    fl_node__record_end_queries(node, NULL);
    fl_buf_deinit(&node->record.deferred);
    fl_record_book_deinit(&node->record.book);
}
