#include "cli/run/notify_relay.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/alloc.h"
#include "cli/run/descendants.h"

/* How long the exit waits for room in systemd's queue. The lock is already released by then. */
#define LAST_MESSAGE_MS 1000

union control {
    struct cmsghdr alignment;
    char bytes[CMSG_SPACE(sizeof(struct ucred)) + CMSG_SPACE(NOTIFICATION_FDS_MAX * sizeof(int))];
};

/* ---- Our socket ---- */

/* The length of `text` must fit into the address. A leading @ means an abstract socket. */
static socklen_t parse_address(const char *text, struct sockaddr_un *ret_address)
{
    *ret_address = (struct sockaddr_un){.sun_family = AF_UNIX};
    memcpy(ret_address->sun_path, text, strlen(text));
    if (text[0] == '@')
        ret_address->sun_path[0] = '\0';
    return (socklen_t)(offsetof(struct sockaddr_un, sun_path) + strlen(text));
}

/* A file is better than an abstract socket, which Sidekiq and Puma cannot address, and which a
 * command in another network namespace cannot reach. But a hardened unit may have no writable
 * directory. */
static bool bind_own_socket(struct notify_relay *relay)
{
    static const char *const places[] = {"/run/", "/tmp/", "/dev/shm/", "@"};
    char name[sizeof relay->own_address.sun_path];
    uint64_t random;

    if (getrandom(&random, sizeof random, 0) != sizeof random)
        return false;
    for (size_t i = 0; i < FL_ARRAY_LEN(places); i++) {
        struct sockaddr_un address;
        socklen_t len;

        snprintf(name, sizeof name, "%sfencelock-notify-%016" PRIx64, places[i], random);
        len = parse_address(name, &address);
        if (bind(relay->from_command, (struct sockaddr *)&address, len) < 0)
            continue;
        relay->own_address = address;
        /* Like systemd's socket, ours is open to all users, because the command may change its
         * user. may_notify() checks each sender. */
        return (name[0] == '@' || chmod(name, 0666) == 0) && setenv("NOTIFY_SOCKET", name, 1) == 0;
    }
    return false;
}

bool notify_relay_open(struct notify_relay *relay)
{
    const char *name = getenv("NOTIFY_SOCKET");
    const int on = 1;

    if (name == NULL || (name[0] != '/' && name[0] != '@') ||
        strlen(name) >= sizeof relay->systemd_address.sun_path)
        return true;
    relay->systemd_address_len = parse_address(name, &relay->systemd_address);
    relay->from_command = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    return relay->from_command >= 0 &&
           setsockopt(relay->from_command, SOL_SOCKET, SO_PASSCRED, &on, sizeof on) == 0 &&
           bind_own_socket(relay);
}

/* ---- Messages ---- */

static void close_descriptors(struct notification *message)
{
    while (message->n_fds > 0)
        close(message->fds[--message->n_fds]);
}

/* systemd takes each message for our own, so a stranger must not get one through. Root and our own
 * user are no strangers, because they could also kill this process. */
static bool may_notify(const struct ucred *sender)
{
    return sender->uid == 0 || sender->uid == geteuid() || descendants_include(sender->pid);
}

/* Returns false if no message is queued. A message that must not be relayed gets the length 0. */
static bool receive_message(int from, struct notification *ret_message)
{
    union control control;
    struct iovec text = {ret_message->text, sizeof ret_message->text};
    struct msghdr header = {.msg_iov = &text,
                            .msg_iovlen = 1,
                            .msg_control = &control,
                            .msg_controllen = sizeof control};
    ssize_t len = recvmsg(from, &header, MSG_CMSG_CLOEXEC);
    bool is_allowed = false;

    if (len < 0)
        return false;
    for (struct cmsghdr *c = CMSG_FIRSTHDR(&header); c != NULL; c = CMSG_NXTHDR(&header, c)) {
        struct ucred sender;

        if (c->cmsg_type == SCM_RIGHTS) {
            ret_message->n_fds = (c->cmsg_len - CMSG_LEN(0)) / sizeof(int);
            memcpy(ret_message->fds, CMSG_DATA(c), ret_message->n_fds * sizeof(int));
        } else if (c->cmsg_type == SCM_CREDENTIALS) {
            memcpy(&sender, CMSG_DATA(c), sizeof sender);
            is_allowed = may_notify(&sender);
        }
    }
    ret_message->len =
        is_allowed && (header.msg_flags & (MSG_TRUNC | MSG_CTRUNC)) == 0 ? (size_t)len : 0;
    return true;
}

static bool starts_with(const char *line, size_t len, const char *start)
{
    return len >= strlen(start) && memcmp(line, start, strlen(start)) == 0;
}

/* Removes the lines MAINPID=, MAINPIDFDID= and MAINPIDFD=. The last one names the process by the
 * message's descriptor. */
static void remove_main_pid(struct notification *message)
{
    size_t kept = 0;

    for (size_t at = 0, len; at < message->len; at += len) {
        const char *line = message->text + at, *end = memchr(line, '\n', message->len - at);

        len = end != NULL ? (size_t)(end + 1 - line) : message->len - at;
        if (starts_with(line, len, "MAINPIDFD=1")) {
            close_descriptors(message);
        } else if (!starts_with(line, len, "MAINPID")) {
            memmove(message->text + kept, line, len);
            kept += len;
        }
    }
    message->len = kept;
}

/* Returns false if the receiver's queue is full. After any other failure, the message is lost, as
 * it would be without us. */
static bool send_message(int to, struct notification *message)
{
    union control control = {0};
    size_t fds_size = message->n_fds * sizeof(int);
    struct iovec text = {message->text, message->len};
    struct msghdr header = {.msg_iov = &text, .msg_iovlen = 1};

    if (message->n_fds != 0) {
        header.msg_control = &control;
        header.msg_controllen = CMSG_SPACE(fds_size);
        control.alignment = (struct cmsghdr){
            .cmsg_len = CMSG_LEN(fds_size), .cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS};
        memcpy(control.bytes + CMSG_LEN(0), message->fds, fds_size);
    }
    return sendmsg(to, &header, MSG_NOSIGNAL) >= 0 || errno != EAGAIN;
}

/* ---- Relaying ---- */

/* Each message gets its own connection, as in sd_notify(), so systemd may replace its socket. */
static bool connect_to_systemd(struct notify_relay *relay)
{
    relay->to_systemd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    return relay->to_systemd >= 0 &&
           connect(relay->to_systemd, (struct sockaddr *)&relay->systemd_address,
                   relay->systemd_address_len) == 0;
}

static void finish_message(struct notify_relay *relay)
{
    close_descriptors(&relay->message);
    if (relay->to_systemd >= 0)
        close(relay->to_systemd);
    relay->to_systemd = -1;
}

/* Returns false if there was no message to relay. */
static bool relay_message(struct notify_relay *relay)
{
    bool may_send = relay->to_systemd >= 0;

    if (!may_send) {
        if (!receive_message(relay->from_command, &relay->message))
            return false;
        remove_main_pid(&relay->message);
        may_send = relay->message.len != 0 && connect_to_systemd(relay);
    }
    if (!may_send || send_message(relay->to_systemd, &relay->message))
        finish_message(relay);
    return true;
}

struct pollfd notify_relay_pollfd(const struct notify_relay *relay)
{
    if (relay->to_systemd >= 0)
        return (struct pollfd){.fd = relay->to_systemd, .events = POLLOUT};
    return (struct pollfd){.fd = relay->from_command, .events = POLLIN};
}

void notify_relay_step(struct notify_relay *relay)
{
    relay_message(relay);
}

void notify_relay_close(struct notify_relay *relay)
{
    if (relay->from_command < 0)
        return;
    if (relay->own_address.sun_path[0] == '/')
        unlink(relay->own_address.sun_path);
    shutdown(relay->from_command, SHUT_RD); /* so that no sender can keep the queue filled */
    while (relay_message(relay)) {
        struct pollfd room = notify_relay_pollfd(relay);

        if (relay->to_systemd >= 0 && poll(&room, 1, LAST_MESSAGE_MS) <= 0)
            break;
    }
    finish_message(relay);
    close(relay->from_command);
    relay->from_command = -1;
}
