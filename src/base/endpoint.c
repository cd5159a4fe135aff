#include "base/endpoint.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/buf.h"
#include "base/error.h"
#include "base/value.h"

#define HOST_BYTES_MAX 255
#define HAS_LOGIN      "has a user name or password: give these in their own settings"

static bool is_redis(enum fl_port port)
{
    return port == FL_PORT_REDIS || port == FL_PORT_SENTINEL;
}

/* Returns the text that follows "SCHEME://", or all of `text` if it has no scheme. Returns NULL if
 * the scheme is not valid for this kind of port. */
static const char *skip_scheme(const char *text, enum fl_port port, bool *needs_tls)
{
    const char *end = strstr(text, "://");
    struct fl_str scheme;

    if (end == NULL)
        return text;
    scheme = (struct fl_str){text, (size_t)(end - text)};
    if (fl_value_is(scheme, "dns") && end[3] == '/') /* gRPC's form, dns:///HOST:PORT */
        return skip_scheme(end + 4, port, needs_tls);
    if (fl_value_is(scheme, is_redis(port) ? "rediss tls" : "https grpcs tls"))
        *needs_tls = true;
    else if (!fl_value_is(scheme, is_redis(port) ? "redis tcp" : "http grpc tcp fencelock"))
        return NULL;
    return end + 3;
}

static const char *read_host_and_port(const char *host, enum fl_port port, char *out)
{
    bool has_brackets = host[0] == '[' && strchr(host, ']') != NULL;
    size_t len = has_brackets ? strcspn(host, "]") + 1 : strcspn(host, ":");
    const char *rest = host + len;
    uint64_t number;

    if (strpbrk(host, "/?") != NULL)
        return "has a path: use HOST:PORT";
    if (strpbrk(host + has_brackets, "[\"';,=#$<\\" FL_BLANKS) != NULL || len > HOST_BYTES_MAX)
        return "is not HOST:PORT";
    if (*rest == '\0') {
        if (strspn(host, "0123456789-") == len)
            return "has no host: use HOST:PORT";
        snprintf(out, FL_ENDPOINT_BYTES, "%.255s:%d", host, (int)port);
        return NULL;
    }
    if (strchr(rest + 1, ':') != NULL)
        return "has several colons: write an IPv6 address as [::1]:PORT";
    if (*rest != ':' || (is_redis(port) && strlen(rest) > 10) ||
        !fl_str_to_number(fl_str_from(rest + 1), UINT16_MAX, &number))
        return "has an invalid port: use HOST:PORT, with a number up to 65535";
    /* A Redis port is kept exactly as typed, because the text of the address decides which Redis
     * server stores a lock. */
    if (is_redis(port))
        snprintf(out, FL_ENDPOINT_BYTES, "%s%.265s", len == 0 ? "*" : "", host);
    else
        snprintf(out, FL_ENDPOINT_BYTES, "%s%.*s:%u", len == 0 ? "*" : "", (int)len, host,
                 (unsigned)number);
    return NULL;
}

const char *fl_endpoint_read(struct fl_str text, enum fl_port port, char out[FL_ENDPOINT_BYTES],
                             bool *needs_tls)
{
    /* A text that is cut off here is far too long for an address, and is refused below. */
    char copy[2 * FL_ENDPOINT_BYTES];
    const char *host;

    text = fl_value_path(fl_value_trim(text));
    if (!fl_value_is_ascii(text))
        return "has a character that is not ASCII: type the address again";
    snprintf(copy, sizeof copy, "%.*s", FL_STR_ARGS(text));
    if (strchr(copy, '@') != NULL)
        return HAS_LOGIN;
    host = skip_scheme(copy, port, needs_tls);
    return host != NULL ? read_host_and_port(host, port, out)
                        : "has an unknown scheme: use HOST:PORT";
}

static int append_endpoint(struct fl_buf *list, const char *item, enum fl_port port,
                           bool *needs_tls, char *why)
{
    size_t name_len = strcspn(item, "=?");
    char endpoint[FL_ENDPOINT_BYTES], shown[100];
    const char *fault;

    name_len = is_redis(port) && item[name_len] == '=' ? name_len + 1 : 0;
    fault = fl_endpoint_read(fl_str_from(item + name_len), port, endpoint, needs_tls);
    if (fault == NULL) /* a server's name decides which locks it stores */
        fault = fl_value_lookalike_fault((struct fl_str){item, name_len});
    /* A NAME=VALUE item without a port is probably an option of a connection string, as in
     * "host,password=x", and not a named server. */
    if (name_len != 0 && strchr(item, ':') == NULL)
        fault = "has no port: use NAME=HOST:PORT";
    if (fault != NULL) {
        fl_str_escape((struct fl_str){item, strcspn(item, "=?")}, shown, sizeof shown);
        snprintf(why, FL_ENDPOINT_WHY_BYTES, "invalid endpoint \"%s\": it %s", shown, fault);
        return FL_E_INVALID;
    }
    if ((name_len != 0 && fl_buf_try_put(list, item, name_len) < 0) ||
        fl_buf_try_put(list, endpoint, strlen(endpoint)) < 0)
        return FL_E_NOMEM;
    return fl_buf_try_put(list, ",", 1);
}

/* Returns the list without the quotes that enclose it. For client endpoints it also trims blanks.
 * It edits `text` in place. */
static char *unwrap_list(char *text, enum fl_port port)
{
    if (port == FL_PORT_CLIENT) {
        struct fl_str list = fl_value_trim(fl_str_from(text));

        text += list.data - text;
        text[list.len] = '\0';
    }
    fl_value_unquote_whole(text);
    return text;
}

int fl_endpoints_read(const char *text, enum fl_port port, char **ret_list, bool *needs_tls,
                      char *why)
{
    struct fl_buf list = FL_BUF_INIT;
    char *copy, *rest, *item;
    int r = FL_OK;

    *ret_list = NULL;
    /* Check for a login before the list is split, because a password may contain commas. */
    if (strchr(text, '@') != NULL) {
        snprintf(why, FL_ENDPOINT_WHY_BYTES, "an endpoint " HAS_LOGIN);
        return FL_E_INVALID;
    }
    copy = strdup(text);
    if (copy == NULL)
        return FL_E_NOMEM;
    rest = unwrap_list(copy, port);
    while (r == FL_OK && (item = fl_value_next_item(&rest, is_redis(port))) != NULL)
        r = append_endpoint(&list, item, port, needs_tls, why);
    free(copy);
    if (r == FL_OK && list.len == 0) {
        snprintf(why, FL_ENDPOINT_WHY_BYTES, "no endpoints: set HOST:PORT,...");
        r = FL_E_INVALID;
    }
    if (r != FL_OK) {
        fl_buf_deinit(&list);
        return r;
    }
    list.data[list.len - 1] = '\0';
    *ret_list = (char *)list.data;
    return FL_OK;
}
