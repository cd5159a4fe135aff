#include "net/address.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>

#include "base/error.h"
#include "base/str.h"

int fl_address_parse(const char *text, struct fl_address *ret_address)
{
    const char *host = text, *colon = strrchr(text, ':');
    struct fl_address address;
    uint64_t port;
    size_t len;

    if (colon == NULL)
        return FL_E_INVALID;
    len = (size_t)(colon - text);
    if (text[0] == '[') {
        if (len < 2 || text[len - 1] != ']')
            return FL_E_INVALID;
        host++;
        len -= 2;
    } else if (memchr(text, ':', len) != NULL) {
        return FL_E_INVALID; /* an IPv6 address needs brackets */
    }
    if (len == 0 || len >= sizeof address.host)
        return FL_E_INVALID;
    memcpy(address.host, host, len);
    address.host[len] = '\0';
    if (strcmp(address.host, "*") == 0)
        address.host[0] = '\0';
    if (!fl_str_to_number(fl_str_from(colon + 1), 65535, &port))
        return FL_E_INVALID;
    address.port = (unsigned short)port;
    *ret_address = address;
    return FL_OK;
}

int fl_address_numeric(const struct fl_address *address, struct sockaddr_storage *ret_addr)
{
    struct sockaddr_in *v4 = (struct sockaddr_in *)ret_addr;
    struct sockaddr_in6 *v6 = (struct sockaddr_in6 *)ret_addr;
    const char *host = address->host[0] != '\0' ? address->host : "::";

    memset(ret_addr, 0, sizeof *ret_addr);
    if (inet_pton(AF_INET, host, &v4->sin_addr) == 1) {
        v4->sin_family = AF_INET;
        v4->sin_port = htons(address->port);
        return FL_OK;
    }
    if (inet_pton(AF_INET6, host, &v6->sin6_addr) == 1) {
        v6->sin6_family = AF_INET6;
        v6->sin6_port = htons(address->port);
        return FL_OK;
    }
    return FL_E_INVALID;
}

bool fl_address_is_loopback(const char *text)
{
    struct fl_address parsed;
    struct sockaddr_storage addr;

    if (fl_address_parse(text, &parsed) < 0 || fl_address_numeric(&parsed, &addr) < 0)
        return false;
    if (addr.ss_family == AF_INET)
        return ntohl(((struct sockaddr_in *)&addr)->sin_addr.s_addr) >> 24 == 127;
    return addr.ss_family == AF_INET6 &&
           IN6_IS_ADDR_LOOPBACK(&((struct sockaddr_in6 *)&addr)->sin6_addr);
}

const char *fl_address_format(const struct sockaddr *addr, char *out, size_t size)
{
    const struct sockaddr_in *v4 = (const struct sockaddr_in *)(const void *)addr;
    const struct sockaddr_in6 *v6 = (const struct sockaddr_in6 *)(const void *)addr;
    char host[INET6_ADDRSTRLEN];

    if (addr->sa_family == AF_INET && inet_ntop(AF_INET, &v4->sin_addr, host, sizeof host) != NULL)
        snprintf(out, size, "%s:%u", host, ntohs(v4->sin_port));
    else if (addr->sa_family == AF_INET6 && IN6_IS_ADDR_V4MAPPED(&v6->sin6_addr) &&
             inet_ntop(AF_INET, &v6->sin6_addr.s6_addr[12], host, sizeof host) != NULL)
        snprintf(out, size, "%s:%u", host, ntohs(v6->sin6_port));
    else if (addr->sa_family == AF_INET6 &&
             inet_ntop(AF_INET6, &v6->sin6_addr, host, sizeof host) != NULL)
        snprintf(out, size, "[%s]:%u", host, ntohs(v6->sin6_port));
    else
        snprintf(out, size, "?");
    return out;
}
