#include "node/record_book.h"

#include "base/alloc.h"
#include "core/machine.h"
#include "node/record_search.h"

/* The file is rewritten when it has doubled, but it may grow by at least the first size and at most
 * the second. A full tree takes about 100 MiB as lines, so both files together stay near 256 MiB.
 */
#define GROWTH_BYTES_MIN (UINT64_C(8) << 20)
#define GROWTH_BYTES_MAX (UINT64_C(48) << 20)
/* The least time between two rewrites for a damaged file, whose disk may still be failing. */
#define REPAIR_EVERY_MS 600000
/* One piece of a rewrite takes less than a millisecond. At a piece in each tick, the disk gets
 * about 1 MiB a second. */
#define PIECE_BYTES (64 * 1024)
#define PIECE_STEPS 2000

void fl_record_book_init(struct fl_record_book *book, size_t bytes_max, uint64_t seed)
{
    *book = (struct fl_record_book){};
    fl_record_tree_init(&book->tree, bytes_max, seed);
}

void fl_record_book_deinit(struct fl_record_book *book)
{
    fl_record_tree_deinit(&book->tree);
    fl_buf_deinit(&book->unsaved);
    fl_buf_deinit(&book->details);
}

/* --- Spans --- */

static void open_span(struct fl_record_book *book, struct fl_loss_span span)
{
    if (book->n_spans == FL_LOSS_SPANS_MAX)
        memmove(book->spans, book->spans + 1, --book->n_spans * sizeof *book->spans);
    book->spans[book->n_spans++] = span;
    book->is_span_open = true;
}

static void follow_spans(struct fl_record_book *book, const struct fl_loss_line *line)
{
    uint64_t index = line->place.index;

    book->is_span_open &= line->previous == book->checksum;
    book->checksum = line->checksum;
    if (line->kind == FL_LOSS_LINE_COUNTS)
        return;
    if (line->kind == FL_LOSS_LINE_BEGIN || !book->is_span_open)
        open_span(book, (struct fl_loss_span){index, index, line->at_unix_ms + 1});
    else if (index > book->spans[book->n_spans - 1].until) /* a row may not be its entry's last */
        book->spans[book->n_spans - 1].until = line->kind == FL_LOSS_LINE_END ? index : index - 1;
}

void fl_record_book_put_spans(const struct fl_record_book *book, uint64_t instance,
                              uint64_t open_until, uint64_t missing_unix_ms, struct fl_buf *out)
{
    for (size_t i = 0; i < book->n_spans; i++) {
        struct fl_loss_span span = book->spans[i];

        if (i == book->n_spans - 1 && open_until > span.until)
            span.until = open_until;
        span = fl_loss_span_after(span, missing_unix_ms);
        fl_loss_line_put(out, instance,
                         &(struct fl_loss_line){FL_LOSS_LINE_BEGIN, .place.index = span.after,
                                                .at_unix_ms = span.since_unix_ms});
        fl_loss_line_put(out, instance,
                         &(struct fl_loss_line){FL_LOSS_LINE_END, .place.index = span.until});
    }
}

/* --- Writing --- */

static void keep_row(struct fl_record_book *book, struct fl_record_branch *leaf,
                     const struct fl_loss_line *row)
{
    fl_buf_clear(&book->details);
    fl_loss_line_put_details(&book->details, row);
    fl_record_tree_keep(leaf, row, fl_buf_str(&book->details));
}

static void append_line(struct fl_record_book *book, uint64_t instance, struct fl_loss_line *line)
{
    size_t start = book->unsaved.len;

    line->previous = book->checksum;
    fl_loss_line_put(&book->unsaved, instance, line);
    follow_spans(book, line);
    book->file_bytes += book->unsaved.len - start;
    book->rewritten_bytes += book->is_rewriting ? book->unsaved.len - start : 0;
    book->n_lines++;
}

static struct fl_loss_line counts_line(const struct fl_record_branch *branch, uint64_t at_unix_ms)
{
    return (struct fl_loss_line){FL_LOSS_LINE_COUNTS, .at_unix_ms = at_unix_ms,
                                 .path = fl_record_path_of(branch), .counts = branch->counts};
}

void fl_record_book_write(struct fl_record_book *book, uint64_t instance, struct fl_loss_line *line)
{
    struct fl_record_decision decision;

    if (line->kind != FL_LOSS_LINE_ROW) {
        append_line(book, instance, line);
        return;
    }
    decision = fl_record_tree_count(&book->tree, line);
    for (size_t i = 0; i < FL_ARRAY_LEN(decision.keep); i++) {
        if (decision.save[i] != NULL) {
            struct fl_loss_line counts = counts_line(decision.save[i], line->at_unix_ms);

            append_line(book, instance, &counts);
        }
        if (decision.keep[i] != NULL) {
            keep_row(book, decision.keep[i], line);
            line->path = fl_record_path_of(decision.keep[i]);
            append_line(book, instance, line);
        }
    }
}

/* --- Rewriting --- */

static void put_in_new_file(struct fl_record_book *book, uint64_t instance,
                            struct fl_loss_line line)
{
    size_t start = book->unsaved.len;

    fl_buf_put_u8(&book->unsaved, FL_RECORD_ONLY_NEW);
    fl_loss_line_put(&book->unsaved, instance, &line);
    book->rewritten_bytes += book->unsaved.len - start - 1;
    book->n_lines++;
}

static bool is_rewrite_due(const struct fl_record_book *book, uint64_t now_unix_ms)
{
    uint64_t growth = book->file_bytes - book->rewritten_bytes;
    uint64_t pause_ms = book->is_file_damaged ? REPAIR_EVERY_MS : FL_RECORD_DAY_MS;

    return (growth >= GROWTH_BYTES_MIN && growth >= book->rewritten_bytes) ||
           growth >= GROWTH_BYTES_MAX || now_unix_ms >= book->rewritten_unix_ms + pause_ms ||
           book->importing_unix_ms > book->imported_unix_ms;
}

static void begin_rewrite(struct fl_record_book *book, uint64_t instance, uint64_t now_unix_ms)
{
    book->is_rewriting = true;
    book->is_file_damaged = false;
    book->rewritten_unix_ms = now_unix_ms;
    book->rewritten_bytes = book->n_lines = 0;
    if (book->imported_unix_ms < book->importing_unix_ms)
        book->imported_unix_ms = book->importing_unix_ms;
    fl_record_walk_init(&book->rewrite, &book->tree, &(struct fl_record_filter){.is_prefix = true});
    put_in_new_file(book, instance,
                    (struct fl_loss_line){FL_LOSS_LINE_REWRITE, .at_unix_ms = now_unix_ms,
                                          .place.index = book->imported_unix_ms,
                                          .previous = book->checksum});
}

static void end_rewrite(struct fl_record_book *book, uint64_t instance)
{
    for (const struct fl_loss_span *span = book->spans; span != book->spans + book->n_spans; span++)
        put_in_new_file(
            book, instance,
            (struct fl_loss_line){FL_LOSS_LINE_SPAN, .place = {span->after, span->until},
                                  .at_unix_ms = span->since_unix_ms, .token = book->n_lines});
    fl_buf_put(&book->unsaved, FL_RECORD_REPLACE, strlen(FL_RECORD_REPLACE));
    fl_record_walk_deinit(&book->rewrite);
    book->file_bytes = book->rewritten_bytes;
    book->is_rewriting = false;
}

static bool has_counts(const struct fl_record_counts *counts)
{
    return counts->missing_ms != 0 || counts->unsorted_missing_ms != 0 || counts->events != 0 ||
           counts->hour != 0;
}

/* A branch's counts follow its children. Otherwise they would inherit what it is missing. */
static void rewrite_step(struct fl_record_book *book, uint64_t instance, uint64_t oldest_unix_ms)
{
    struct fl_record_step step = fl_record_walk_step(&book->rewrite);

    if (step.row != NULL && step.row->at_unix_ms >= oldest_unix_ms) {
        struct fl_loss_line row = fl_record_row_line(step.row);

        row.path = fl_record_path_of(step.branch);
        put_in_new_file(book, instance, row);
    } else if (step.row == NULL && step.branch != NULL &&
               !fl_record_tree_expire(&book->tree, step.branch, oldest_unix_ms) &&
               has_counts(&step.branch->counts)) {
        put_in_new_file(book, instance, counts_line(step.branch, 0));
    }
}

void fl_record_book_rewrite(struct fl_record_book *book, uint64_t instance, uint64_t now_unix_ms)
{
    uint64_t oldest_ms = now_unix_ms > FL_RECORD_KEPT_MS ? now_unix_ms - FL_RECORD_KEPT_MS : 0;
    size_t until = book->unsaved.len + PIECE_BYTES;

    if (book->rewritten_unix_ms == 0) /* there was no file */
        book->rewritten_unix_ms = now_unix_ms;
    if (!book->is_rewriting && !is_rewrite_due(book, now_unix_ms))
        return;
    if (!book->is_rewriting)
        begin_rewrite(book, instance, now_unix_ms);
    for (size_t i = 0; i < PIECE_STEPS && book->unsaved.len < until && book->rewrite.at != NULL;
         i++)
        rewrite_step(book, instance, oldest_ms);
    if (book->rewrite.at == NULL)
        end_rewrite(book, instance);
}

/* --- Loading --- */

static void load_into_tree(struct fl_record_book *book, const struct fl_loss_line *line,
                           uint64_t now_unix_ms)
{
    struct fl_record_branch *branch = fl_record_tree_restore(&book->tree, &line->path);

    if (branch != NULL && line->kind == FL_LOSS_LINE_COUNTS) {
        fl_record_tree_merge(branch, &line->counts, now_unix_ms);
    } else if (branch != NULL && branch->is_leaf) {
        fl_record_tree_recount(branch, line->at_unix_ms, now_unix_ms);
        keep_row(book, branch, line);
    }
}

/* A missing line may have said that a flood lasts until the end of this hour. */
static void load_appended_line(struct fl_record_book *book, const struct fl_loss_line *line,
                               uint64_t now_unix_ms)
{
    uint64_t hour_end_ms = (line->at_unix_ms / FL_RECORD_HOUR_MS + 1) * FL_RECORD_HOUR_MS - 1;

    if (line->previous != book->checksum && line->previous != 0)
        fl_record_tree_doubt(&book->tree, hour_end_ms < now_unix_ms ? hour_end_ms : now_unix_ms);
    follow_spans(book, line);
}

static void load_span(struct fl_record_book *book, const struct fl_loss_line *line)
{
    if (book->rewritten_bytes == 0 || line->token != book->n_lines)
        book->n_spans = 0;
    book->is_span_open = false;
    if (line->token == book->n_lines)
        open_span(book,
                  (struct fl_loss_span){line->place.index, line->place.sub, line->at_unix_ms});
    book->rewritten_bytes = book->file_bytes;
    book->imported_unix_ms = book->n_spans != 0 ? book->claimed_import_unix_ms : 0;
}

/* The rows and counts that a rewrite copies have no previous line. */
static void load_line(struct fl_record_book *book, const struct fl_loss_line *line,
                      uint64_t now_unix_ms)
{
    bool is_in_tree = line->kind == FL_LOSS_LINE_ROW || line->kind == FL_LOSS_LINE_COUNTS;

    if (book->rewritten_unix_ms == 0)
        book->rewritten_unix_ms = line->at_unix_ms;
    if (is_in_tree)
        load_into_tree(book, line, now_unix_ms);
    if (line->kind == FL_LOSS_LINE_REWRITE) {
        book->checksum = line->previous;
        book->claimed_import_unix_ms = line->place.index;
    } else if (line->kind == FL_LOSS_LINE_SPAN) {
        load_span(book, line);
    } else if (is_in_tree ? line->previous != 0 : line->kind <= FL_LOSS_LINE_END) {
        load_appended_line(book, line, now_unix_ms);
    }
    book->n_lines++;
}

void fl_record_book_load(struct fl_record_book *book, uint64_t instance, struct fl_str text,
                         uint64_t now_unix_ms)
{
    uint64_t end = book->file_bytes + text.len;
    struct fl_loss_line line;

    while (fl_loss_line_next(&text, instance, &line)) {
        book->file_bytes = end - text.len;
        load_line(book, &line, now_unix_ms);
    }
    book->file_bytes = end;
}

/* Release 0.13.0 did not record how the log ended the hold. */
static enum fl_cause end_of(enum fl_loss_cause cause)
{
    if (cause == FL_LOSS_FORCE_RELEASE || cause == FL_LOSS_SESSION_END)
        return cause == FL_LOSS_FORCE_RELEASE ? FL_CAUSE_FORCED : FL_CAUSE_ENDED;
    return cause == FL_LOSS_GAVE_UP || cause == FL_LOSS_NO_PROGRESS ? FL_CAUSE_RELEASED
                                                                    : FL_CAUSE_EXPIRED;
}

/* The imported spans cover only losses. */
void fl_record_book_import(struct fl_record_book *book, uint64_t instance, struct fl_str text)
{
    struct fl_loss_line line;

    while (fl_loss_line_next(&text, instance, &line)) {
        if (line.kind > FL_LOSS_LINE_END || line.at_unix_ms <= book->imported_unix_ms)
            continue;
        if (line.kind == FL_LOSS_LINE_LOST) {
            line.end = (uint8_t)end_of(line.cause);
            line.may_be_longer = true;
            keep_row(book, fl_record_tree_count(&book->tree, &line).keep[0], &line);
        }
        follow_spans(book, &line);
        fl_record_tree_doubt(&book->tree, line.at_unix_ms);
        if (book->importing_unix_ms < line.at_unix_ms)
            book->importing_unix_ms = line.at_unix_ms;
    }
}
