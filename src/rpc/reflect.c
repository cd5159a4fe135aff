#include "rpc/reflect.h"

#include <string.h>

#include "base/wire.h"

/* Field numbers of ServerReflectionRequest and ServerReflectionResponse. */
enum { ASK_FILE = 3, ASK_SYMBOL = 4, ASK_EXTENSION = 5, ASK_EXTENSIONS = 6, ASK_SERVICES = 7 };
enum { TELL_REQUEST = 2, TELL_FILES = 4, TELL_SERVICES = 6, TELL_ERROR = 7 };
/* Field numbers of FileDescriptorProto. */
enum { FILE_PACKAGE = 2, FILE_DEPENDENCY = 3, FILE_MESSAGE = 4, FILE_ENUM = 5, FILE_SERVICE = 6 };
enum { ANY_NAME = 1 };

/* Whether the file defines the service or type at the start of the symbol: "package.Service" for
 * "package.Service.Method". */
static bool file_has_symbol(struct fl_str file, struct fl_str symbol)
{
    struct fl_str package = fl_wire_find(file, FILE_PACKAGE);
    struct fl_reader r = fl_reader_from(file.data, file.len);
    struct fl_wire_field f;
    struct fl_str name;

    if (!fl_str_has_prefix(symbol, package) || symbol.len == package.len ||
        symbol.data[package.len] != '.')
        return false;
    name = (struct fl_str){symbol.data + package.len + 1, symbol.len - package.len - 1};
    for (size_t i = 0; i < name.len; i++)
        if (name.data[i] == '.')
            name.len = i;
    while (fl_wire_next(&r, &f))
        if ((f.number == FILE_SERVICE || f.number == FILE_MESSAGE || f.number == FILE_ENUM) &&
            fl_str_equal(fl_wire_find(f.bytes, ANY_NAME), name))
            return true;
    return false;
}

/* Returns a FileDescriptorProto; empty: not found. */
static struct fl_str find_file(const struct fl_rpc_reflection *s, unsigned by, struct fl_str what)
{
    struct fl_reader r = fl_reader_from(s->descriptors.data, s->descriptors.len);
    struct fl_wire_field file;

    while (fl_wire_next(&r, &file))
        if (by == ASK_FILE ? fl_str_equal(fl_wire_find(file.bytes, ANY_NAME), what)
                           : file_has_symbol(file.bytes, what))
            return file.bytes;
    return FL_STR("");
}

/* The file and those of its imports that we have. */
static void put_files(const struct fl_rpc_reflection *s, struct fl_buf *buf, struct fl_str file,
                      unsigned depth)
{
    struct fl_reader r = fl_reader_from(file.data, file.len);
    struct fl_wire_field f;

    fl_wire_put_bytes(buf, 1, file);
    while (depth != 0 && fl_wire_next(&r, &f)) {
        struct fl_str import =
            f.number == FILE_DEPENDENCY ? find_file(s, ASK_FILE, f.bytes) : FL_STR("");

        if (import.len != 0)
            put_files(s, buf, import, depth - 1);
    }
}

static void put_error(struct fl_buf *buf, enum fl_rpc_code code, const char *text)
{
    struct fl_buf error = FL_BUF_INIT;

    fl_wire_put_varint(&error, 1, code);
    fl_wire_put_bytes(&error, 2, fl_str_from(text));
    fl_wire_put_bytes(buf, TELL_ERROR, (struct fl_str){(char *)error.data, error.len});
    fl_buf_deinit(&error);
}

static void put_found(const struct fl_rpc_reflection *s, struct fl_buf *buf, unsigned by,
                      struct fl_str what)
{
    struct fl_str file = find_file(s, by, what);
    struct fl_buf files = FL_BUF_INIT;

    if (file.len == 0) {
        put_error(buf, FL_RPC_NOT_FOUND, by == ASK_FILE ? "no such file" : "no such symbol");
        return;
    }
    put_files(s, &files, file, 8);
    fl_wire_put_bytes(buf, TELL_FILES, (struct fl_str){(char *)files.data, files.len});
    fl_buf_deinit(&files);
}

/* Lists each service once: methods are sorted by path, "/package.Service/Method". */
static void put_services(const struct fl_rpc_reflection *s, struct fl_buf *buf)
{
    struct fl_buf list = FL_BUF_INIT, one = FL_BUF_INIT;
    struct fl_str last = {NULL, 0};

    for (size_t i = 0; i < s->n_methods; i++) {
        const char *path = s->methods[i]->path + 1;
        struct fl_str name = {path, strcspn(path, "/")};

        if (fl_str_equal(name, last))
            continue;
        last = name;
        fl_buf_clear(&one);
        fl_wire_put_bytes(&one, 1, name);
        fl_wire_put_bytes(&list, 1, (struct fl_str){(char *)one.data, one.len});
    }
    fl_wire_put_bytes(buf, TELL_SERVICES, (struct fl_str){(char *)list.data, list.len});
    fl_buf_deinit(&list);
    fl_buf_deinit(&one);
}

static void put_answer(const struct fl_rpc_reflection *s, struct fl_buf *buf, struct fl_str request)
{
    struct fl_reader r = fl_reader_from(request.data, request.len);
    struct fl_wire_field f = {0}, asked = {0};

    while (fl_wire_next(&r, &f)) {
        if (f.number >= ASK_FILE && f.number <= ASK_SERVICES)
            asked = f;
    }
    if (asked.number == ASK_SERVICES)
        put_services(s, buf);
    else if (asked.number == ASK_FILE || asked.number == ASK_SYMBOL)
        put_found(s, buf, asked.number, asked.bytes);
    else if (asked.number == ASK_EXTENSION || asked.number == ASK_EXTENSIONS)
        put_error(buf, FL_RPC_NOT_FOUND, "this server has no extensions");
    else
        put_error(buf, FL_RPC_INVALID_ARGUMENT, "empty reflection request");
}

static void on_message(struct fl_rpc_call *call, const uint8_t *data, size_t len)
{
    struct fl_str request = {(const char *)data, len};
    struct fl_buf buf = FL_BUF_INIT;
    uint8_t *message;

    fl_wire_put_bytes(&buf, TELL_REQUEST, request);
    put_answer(fl_rpc_call_method_ctx(call), &buf, request);
    message = fl_rpc_message_new(buf.len);
    if (message != NULL)
        memcpy(message, buf.data, buf.len);
    fl_rpc_call_send(call, message, buf.len);
    fl_buf_deinit(&buf);
}

static void on_half_close(struct fl_rpc_call *call)
{
    fl_rpc_call_finish(call, &(struct fl_rpc_status){.code = FL_RPC_OK});
}

const struct fl_rpc_handler fl_rpc_reflect = {
    .on_message = on_message,
    .on_half_close = on_half_close,
};
