/* The file of the record, the files of lost locks of 0.13.0, and the same lines as a node's answer
 * to a gateway. */
#include "fuzz.h"

#include "base/hash.h"
#include "gateway/record_list.h"
#include "protocol/wire.h"

#define INSTANCE 7

/* A fuzzer cannot guess checksums. */
static void put_with_checksums(struct fl_buf *out, struct fl_str text)
{
    size_t start = 0;

    for (size_t i = 0; i < text.len; i++) {
        if (text.data[i] == '\n') {
            fl_buf_printf(out, "%u", fl_crc32c(INSTANCE, text.data + start, i - start));
            start = i + 1;
        }
        fl_buf_put_u8(out, (uint8_t)text.data[i]);
    }
}

static void check_round_trips(struct fl_str text)
{
    struct fl_buf again = FL_BUF_INIT;
    struct fl_loss_line line;

    while (fl_loss_line_next(&text, INSTANCE, &line)) {
        uint32_t checksum = line.checksum;

        fl_loss_line_put(&again, INSTANCE, &line);
        FL_REQUIRE(line.checksum == checksum);
    }
    fl_buf_deinit(&again);
}

static void check_response(struct fl_str lines)
{
    Fencelock__V1__ListRecordRequest request = FENCELOCK__V1__LIST_RECORD_REQUEST__INIT;
    struct fl_record_list *list;
    struct fl_arena arena;
    struct fl_str packed;
    const char *field;

    request.page_size = 2;
    fl_arena_init(&arena);
    list = fl_record_list_new(&arena, INSTANCE, &request, FL_STR(""));
    fl_record_list_add(list, lines);
    fl_record_list_finish(list, NULL);
    FL_REQUIRE(list->record.n_events <= request.page_size);
    packed = fl_wire_packed(&arena, &list->record.base);
    FL_REQUIRE(fl_wire_unpack(&arena, list->record.base.descriptor, packed.data, packed.len,
                              &field) != NULL);
    fl_arena_deinit(&arena);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct fl_str input = {(const char *)data, size};
    struct fl_buf lines = FL_BUF_INIT;
    struct fl_record_book book;

    put_with_checksums(&lines, input);
    check_round_trips(fl_buf_str(&lines));
    fl_record_book_init(&book, 4096, 1);
    fl_record_book_load(&book, INSTANCE, input, 5000);
    fl_record_book_load(&book, INSTANCE, fl_buf_str(&lines), 5000);
    fl_record_book_import(&book, INSTANCE, fl_buf_str(&lines));
    do
        fl_record_book_rewrite(&book, INSTANCE, FL_RECORD_KEPT_MS + 2500);
    while (book.is_rewriting);
    fl_record_book_put_spans(&book, INSTANCE, FL_LOSS_PRESENT, 0, &lines);
    check_response(fl_buf_str(&lines));
    fl_record_book_deinit(&book);
    fl_buf_deinit(&lines);
    return 0;
}

void fuzz_seeds(void)
{
    fuzz_seed_text(
        "begin\t1000\t0\t0\t\n"
        "lost\t2000\t5\t1\ta/1\t3\tweb\tshop\tunknown\t\t\t5000\t8000\t8000\t3\t0\t1\t0\t\n"
        "lost\t3000\t6\t0\ta/2\t4\t\t\tforce_release\tann\tstuck\t0\t0\t0\t3\t0\t0\t0\t\n"
        "2 lines were dropped\n"
        "begin\t3000\t6\t0\t\n"
        "end\t4000\t9\t0\t\n"
        "rewrite\t4000\t0\t0\t\n"
        "row\t4000\t10\t0\ta\t3\t4\tweb\tshop\t10.0.0."
        "1\t9f86d081\t0\t0\t1\t0\t\tdb\t3\t2\t99\t19\t0\t\n"
        "counts\t4000\t0\t1\t0\t1\t0\t0\t0\t0\t5\t0\t3\t2\t99\t19\t0\t\n"
        "span\t1000\t0\t9\t8\t0\t\n"
        "missing\t3000\t1\t0\t\n"
        "expiring\t9000\t0\t0\t\n");
}
