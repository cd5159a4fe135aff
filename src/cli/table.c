/* Tables. Cells are escaped, so that a lock name cannot send control codes to the terminal. If the
 * terminal is too narrow, the widest columns are cut; output to a file or pipe is never cut. */
#include <limits.h>
#include <locale.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>
#include <wchar.h>

#include "base/str.h"
#include "cli/cli.h"

#define COLUMN_WIDTH_MIN 8
#define CELL_BYTES_MAX   2100 /* a name of 512 escaped bytes */

#define SHOWN_BYTES_MAX (CELL_BYTES_MAX * 4)

/* It stores no cells: they are formatted once for the widths, and again for the output. */
struct table {
    const struct cli_rows *rows;
    bool is_sparse; /* a missing value is "-", and not 0 */
    size_t n_columns;
    struct column {
        const char *head, *key;
        int width;
        bool is_used;
    } *columns; /* owned */
};

/* ---- Cells ---- */

static bool ends_with(const char *key, const char *end)
{
    return strlen(key) > strlen(end) && strcmp(key + strlen(key) - strlen(end), end) == 0;
}

json_t *cli_mark_longer(json_t *row, bool may_be_longer)
{
    if (may_be_longer)
        json_object_set_new(row, "may_be_longer", json_true());
    return row;
}

static bool is_lower_bound(const json_t *row, const char *key)
{
    return json_is_true(json_object_get(row, "may_be_longer")) &&
           (strcmp(key, "for_ms") == 0 || ends_with(key, "_for_ms"));
}

static void format_number(const json_t *row, const char *key, json_int_t number, char *out)
{
    json_int_t limit = json_integer_value(json_object_get(row, "limit"));
    json_int_t taken = json_integer_value(json_object_get(row, "permits_taken"));
    char duration[32];

    if (ends_with(key, "_ms"))
        snprintf(out, CELL_BYTES_MAX, "%s%s", is_lower_bound(row, key) ? "at least " : "",
                 cli_format_duration((uint64_t)number, duration));
    else if (ends_with(key, "_bytes"))
        snprintf(out, CELL_BYTES_MAX, "%.1f MiB", (double)number / (1 << 20));
    else if (strcmp(key, "holders") == 0 && taken > number)
        snprintf(out, CELL_BYTES_MAX,
                 "%" JSON_INTEGER_FORMAT " (%" JSON_INTEGER_FORMAT "/%" JSON_INTEGER_FORMAT ")",
                 number, taken, limit);
    else if (strcmp(key, "holders") == 0 && limit > 0)
        snprintf(out, CELL_BYTES_MAX, "%" JSON_INTEGER_FORMAT "/%" JSON_INTEGER_FORMAT, number,
                 limit);
    else if (strcmp(key, "token") == 0 && number == 0)
        format_number(row, "fast_token", json_integer_value(json_object_get(row, "fast_token")),
                      out);
    else
        snprintf(out, CELL_BYTES_MAX, "%" JSON_INTEGER_FORMAT, number);
}

static json_int_t number_at(const json_t *list, size_t i)
{
    return json_integer_value(json_array_get(list, i));
}

/* "0-3,7" */
static void format_ranges(const json_t *list, char *out)
{
    out[0] = '\0';
    for (size_t i = 0, n = json_array_size(list); i < n; i++) {
        json_int_t first = number_at(list, i);
        size_t len = strlen(out);

        while (i + 1 < n && number_at(list, i + 1) == number_at(list, i) + 1)
            i++;
        snprintf(out + len, CELL_BYTES_MAX - len, "%s%" JSON_INTEGER_FORMAT, len != 0 ? "," : "",
                 first);
        len = strlen(out);
        if (number_at(list, i) != first)
            snprintf(out + len, CELL_BYTES_MAX - len, "-%" JSON_INTEGER_FORMAT, number_at(list, i));
    }
}

/* `shown` has SHOWN_BYTES_MAX bytes. */
static const char *format_cell(const struct table *table, const json_t *row, size_t column,
                               char *shown)
{
    const char *key = table->columns[column].key;
    const char *error = json_string_value(json_object_get(row, "error"));
    const json_t *value = json_object_get(row, key);
    char text[CELL_BYTES_MAX];

    if (column > 0 && error != NULL && error[0] != '\0')
        snprintf(text, sizeof text, "%s", column == 1 ? error : "-");
    else if (value == NULL && table->is_sparse)
        return "-";
    else if (json_is_string(value))
        snprintf(text, sizeof text, "%s", json_string_value(value));
    else if (json_is_array(value))
        format_ranges(value, text);
    else if (json_is_boolean(value))
        snprintf(text, sizeof text, "%s", json_is_true(value) ? "yes" : "no");
    else
        format_number(row, key, json_integer_value(value), text);
    return fl_str_escape(fl_str_from(text), shown, SHOWN_BYTES_MAX);
}

/* ---- Widths ---- */

/* The terminal columns of the first character, and its length. Names are UTF-8 in any locale. */
static int measure_character(const char *text, size_t *ret_bytes)
{
    static locale_t utf8;
    locale_t previous;
    wchar_t character;
    size_t bytes = 1;
    int width = 1;

    while (((unsigned char)text[bytes] & 0xc0) == 0x80)
        bytes++;
    *ret_bytes = bytes;
    if (bytes > 1 && utf8 == NULL)
        utf8 = newlocale(LC_CTYPE_MASK, "C.UTF-8", NULL);
    if (bytes == 1 || utf8 == NULL)
        return 1;
    previous = uselocale(utf8);
    if (mbrtowc(&character, text, bytes, &(mbstate_t){0}) == bytes)
        width = wcwidth(character);
    uselocale(previous);
    return width < 0 ? 1 : width;
}

struct extent {
    size_t bytes;
    int width;
};

/* The longest start of the text that fits. */
static struct extent start_of(const char *text, int width_max)
{
    struct extent start = {0};

    while (text[start.bytes] != '\0') {
        size_t bytes;
        int width = measure_character(text + start.bytes, &bytes);

        if (start.width + width > width_max)
            break;
        start.bytes += bytes;
        start.width += width;
    }
    return start;
}

static int width_of(const char *text)
{
    return start_of(text, INT_MAX).width;
}

/* The longest end of the text that fits. */
static const char *end_of(const char *text, int width_max)
{
    size_t bytes;

    for (int width = width_of(text); width > width_max; text += bytes)
        width -= measure_character(text, &bytes);
    return text;
}

static void measure_columns(struct table *table)
{
    char shown[SHOWN_BYTES_MAX];

    for (size_t i = 0; i < table->rows->n; i++) {
        json_t *row = table->rows->row_new(table->rows->list, i);

        for (size_t c = 0; c < table->n_columns; c++) {
            struct column *column = &table->columns[c];
            int width = width_of(format_cell(table, row, c, shown));

            column->width = width > column->width ? width : column->width;
            column->is_used = column->is_used || json_object_get(row, column->key) != NULL;
        }
        json_decref(row);
    }
}

static void drop_unused_columns(struct table *table)
{
    size_t n_used = 0;

    for (size_t c = 0; c < table->n_columns; c++)
        if (table->columns[c].is_used)
            table->columns[n_used++] = table->columns[c];
    table->n_columns = n_used;
}

/* 0: not a terminal, cut nothing. */
static int terminal_width(void)
{
    struct winsize size;

    return isatty(STDOUT_FILENO) && ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0 ? size.ws_col : 0;
}

/* Shrinks the widest column until the row fits, or all columns have the minimum width. Tokens and
 * session IDs stay whole, to be pasted. Beside such an ID too little would be left: the row wraps.
 */
static void fit(struct table *table)
{
    struct column *columns = table->columns;
    int over = ((int)table->n_columns - 1) * 2 - terminal_width();

    if (terminal_width() == 0)
        return;
    for (size_t c = 0; c < table->n_columns; c++) {
        if (strcmp(columns[c].key, "session_id") == 0)
            return;
        over += columns[c].width;
    }
    for (; over > 0; over--) {
        size_t widest = 0;

        for (size_t c = 1; c < table->n_columns; c++)
            if (columns[c].width > columns[widest].width && strcmp(columns[c].key, "token") != 0)
                widest = c;
        if (columns[widest].width <= COLUMN_WIDTH_MIN)
            return;
        columns[widest].width--;
    }
}

/* ---- Printing ---- */

/* A name loses its middle, because names often differ only at their ends. */
static void print_cell(const struct table *table, size_t column, const char *cell)
{
    int width = table->columns[column].width;
    bool is_cut = width_of(cell) > width, is_last = column + 1 == table->n_columns;
    int room = is_cut ? width - 1 : width;
    bool keeps_end = is_cut && strcmp(table->columns[column].key, "name") == 0;
    const char *end = keeps_end ? end_of(cell, room / 2) : "";
    struct extent start = start_of(cell, room - width_of(end));

    printf("%.*s%s%s%*s", (int)start.bytes, cell, is_cut ? "\u2026" : "", end,
           is_last ? 0 : room - start.width - width_of(end) + 2, "");
    if (is_last)
        putchar('\n');
}

static void print_rows(const struct cli_rows *rows, const struct cli_column *columns,
                       size_t n_columns, size_t n_fixed, bool is_sparse)
{
    struct table table = {rows, is_sparse, n_columns, fl_xcalloc(n_columns, sizeof *table.columns)};
    char shown[SHOWN_BYTES_MAX];

    for (size_t c = 0; c < n_columns; c++)
        table.columns[c] = (struct column){columns[c].head, columns[c].key,
                                           width_of(columns[c].head), .is_used = c < n_fixed};
    measure_columns(&table);
    drop_unused_columns(&table);
    fit(&table);
    for (size_t c = 0; c < table.n_columns; c++)
        print_cell(&table, c, table.columns[c].head);
    for (size_t i = 0; i < rows->n; i++) {
        json_t *row = rows->row_new(rows->list, i);

        for (size_t c = 0; c < table.n_columns; c++)
            print_cell(&table, c, format_cell(&table, row, c, shown));
        json_decref(row);
    }
    free(table.columns);
}

static json_t *row_of_array(const void *array, size_t i)
{
    return json_incref(json_array_get(array, i));
}

void cli_print_table(const json_t *rows, const struct cli_column *columns, size_t n_columns)
{
    print_rows(&(struct cli_rows){json_array_size(rows), row_of_array, rows}, columns, n_columns,
               n_columns, false);
}

void cli_print_sparse_table(const json_t *rows, const struct cli_column *columns, size_t n_columns,
                            size_t n_fixed)
{
    cli_print_sparse_rows(&(struct cli_rows){json_array_size(rows), row_of_array, rows}, columns,
                          n_columns, n_fixed);
}

void cli_print_sparse_rows(const struct cli_rows *rows, const struct cli_column *columns,
                           size_t n_columns, size_t n_fixed)
{
    print_rows(rows, columns, n_columns, n_fixed, true);
}
