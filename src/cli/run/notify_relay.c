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
#include "base/str.h"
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
         * user. may_notify() checks each sender. The sticky bit keeps systemd-tmpfiles from
         * deleting the file after ten days: with PrivateTmp=yes, it cannot see that the socket is
         * in use. */
        return (name[0] == '@' || chmod(name, S_ISVTX | 0666) == 0) &&
               setenv("NOTIFY_SOCKET", name, 1) == 0;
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

/* systemd takes each message for one from our unit, so a stranger must not get one through. Root
 * and our own user are no strangers, because they could also kill this process. */
static bool may_notify(const struct ucred *sender)
{
    return sender->uid == 0 || sender->uid == geteuid() || descendants_include(sender->pid);
}

/* Returns false if no message is queued. A message that is too large gets the length 0. */
static bool receive_message(int from, struct notification *ret_message)
{
    union control control;
    struct iovec text = {ret_message->text, sizeof ret_message->text};
    struct msghdr header = {.msg_iov = &text,
                            .msg_iovlen = 1,
                            .msg_control = &control,
                            .msg_controllen = sizeof control};
    ssize_t len = recvmsg(from, &header, MSG_CMSG_CLOEXEC);

    if (len < 0)
        return false;
    ret_message->sender = (struct ucred){.uid = (uid_t)-1};
    for (struct cmsghdr *c = CMSG_FIRSTHDR(&header); c != NULL; c = CMSG_NXTHDR(&header, c)) {
        if (c->cmsg_type == SCM_RIGHTS) {
            ret_message->n_fds = (c->cmsg_len - CMSG_LEN(0)) / sizeof(int);
            memcpy(ret_message->fds, CMSG_DATA(c), ret_message->n_fds * sizeof(int));
        } else if (c->cmsg_type == SCM_CREDENTIALS) {
            memcpy(&ret_message->sender, CMSG_DATA(c), sizeof ret_message->sender);
        }
    }
    ret_message->len = (header.msg_flags & (MSG_TRUNC | MSG_CTRUNC)) == 0 ? (size_t)len : 0;
    return true;
}

static bool starts_with(const char *line, size_t len, const char *start)
{
    return len >= strlen(start) && memcmp(line, start, strlen(start)) == 0;
}

/* Removes the lines MAINPID=, MAINPIDFDID= and MAINPIDFD=. The last one names the process by the
 * message's descriptor. Returns the value of MAINPID=, or 0 if there is none. */
static pid_t remove_main_pid(struct notification *message)
{
    const size_t key_len = strlen("MAINPID=");
    uint64_t pid = 0;
    size_t kept = 0;

    for (size_t at = 0, len; at < message->len; at += len) {
        const char *line = message->text + at, *end = memchr(line, '\n', message->len - at);

        len = end != NULL ? (size_t)(end + 1 - line) : message->len - at;
        if (starts_with(line, len, "MAINPIDFD=1")) {
            close_descriptors(message);
        } else if (starts_with(line, len, "MAINPID=")) {
            struct fl_str value = {line + key_len, len - key_len - (end != NULL)};

            if (!fl_str_to_number(value, INT32_MAX, &pid))
                pid = 0;
        } else if (!starts_with(line, len, "MAINPID")) {
            memmove(message->text + kept, line, len);
            kept += len;
        }
    }
    message->len = kept;
    return (pid_t)pid;
}

/* Returns false and sets errno if it fails. */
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
    return sendmsg(to, &header, MSG_NOSIGNAL) >= 0;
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

/* Keeps the message if systemd's queue is full. After any other failure, the message is lost, as it
 * would be without us. */
static void send_to_systemd(struct notify_relay *relay)
{
    bool is_connected = relay->to_systemd >= 0 || connect_to_systemd(relay);

    if (!is_connected || send_message(relay->to_systemd, &relay->message) || errno != EAGAIN)
        finish_message(relay);
}

/* The helper works with its own copy of the relay, and acknowledges each message with one byte. */
static void serve_as_notifier(int main_process, void *ctx)
{
    struct notify_relay *relay = ctx;

    setsid(); /* so that a SIGSTOP to the caller's process group cannot hold up later messages */
    while (receive_message(main_process, &relay->message) && relay->message.len != 0) {
        for (send_to_systemd(relay); relay->to_systemd >= 0; send_to_systemd(relay))
            poll(&(struct pollfd){.fd = relay->to_systemd, .events = POLLOUT}, 1, -1);
        send(main_process, "", 1, MSG_NOSIGNAL);
    }
}

bool notify_relay_start(struct notify_relay *relay, const struct run_options *options)
{
    return relay->from_command < 0 ||
           helper_start(&relay->notifier, options, "lease-notifier", serve_as_notifier, relay);
}

static void route_message(struct notify_relay *relay)
{
    struct notification *message = &relay->message;
    bool is_from_service =
        message->sender.pid == relay->service || message->sender.pid == relay->commands_parent;
    pid_t successor = remove_main_pid(message);

    if (is_from_service && descendants_include(successor))
        relay->service = successor;
    if (message->len == 0 || !(is_from_service || may_notify(&message->sender))) {
        finish_message(relay);
    } else if (is_from_service) {
        send_to_systemd(relay);
    } else {
        relay->is_notifier_busy = send_message(relay->notifier.socket, message);
        finish_message(relay);
    }
}

/* Returns false if there was no message to relay. */
static bool relay_message(struct notify_relay *relay)
{
    char ack;

    if (relay->is_notifier_busy)
        relay->is_notifier_busy =
            recv(relay->notifier.socket, &ack, 1, MSG_DONTWAIT) < 0 && errno == EAGAIN;
    else if (relay->to_systemd >= 0)
        send_to_systemd(relay);
    else if (receive_message(relay->from_command, &relay->message))
        route_message(relay);
    else
        return false;
    return true;
}

struct pollfd notify_relay_pollfd(const struct notify_relay *relay)
{
    if (relay->is_notifier_busy)
        return (struct pollfd){.fd = relay->notifier.socket, .events = POLLIN};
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

        if (room.fd != relay->from_command && poll(&room, 1, LAST_MESSAGE_MS) <= 0)
            break;
    }
    finish_message(relay);
    helper_stop(&relay->notifier);
    close(relay->from_command);
    relay->from_command = -1;
}
