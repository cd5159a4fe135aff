/* Passes the command's notifications (sd_notify(3)) to systemd, except for its main process ID.
 *
 * HAProxy and PHP-FPM send MAINPID= when they are ready. systemd would then take the command for
 * the service's main process. It does not wait for a main process that is not its own child, so a
 * stop would kill the service in its shutdown, and `fencelock` before it has released the lock.
 *
 * So the command gets a NOTIFY_SOCKET of ours. The main process of `fencelock run` reads each
 * message from it, removes that line, and sends the rest to systemd, with the message's
 * descriptors. The order stays the same, which is all that a barrier needs.
 *
 * By default, systemd listens only to the main process (NotifyAccess=), so a PostgreSQL that the
 * service starts and stops cannot announce the end of the service. To keep it so, the main process
 * sends only the command's own messages. It hands all others to a helper, lease-notifier, and waits
 * until the helper has sent them. The unit's setting then decides whether they count. */
#ifndef FL_CLI_RUN_NOTIFY_RELAY_H
#define FL_CLI_RUN_NOTIFY_RELAY_H

#include <limits.h>
#include <poll.h>
#include <stddef.h>
#include <sys/socket.h>
#include <sys/un.h>

#include "cli/run/helper.h"

/* The most descriptors that Linux passes in one message (SCM_MAX_FD). */
#define NOTIFICATION_FDS_MAX 253

struct notification {
    char text[PIPE_BUF]; /* systemd ignores a longer message */
    size_t len;
    int fds[NOTIFICATION_FDS_MAX];
    size_t n_fds;
    struct ucred sender; /* the uid is -1 if the sender is unknown */
};

struct notify_relay {
    int from_command; /* our socket, or -1 if nothing is relayed */
    struct sockaddr_un own_address, systemd_address;
    socklen_t systemd_address_len;
    /* While systemd's queue has no room for `message`, this socket waits for it. Otherwise -1. */
    int to_systemd;
    struct notification message;
    /* The process that systemd would take for the main process without us. The caller sets it to
     * the command, which may name another process with MAINPID=. */
    pid_t service;
    /* If the command is root's systemd-notify, it sends in the name of this process. */
    pid_t commands_parent;
    struct helper notifier;
    bool is_notifier_busy;
};

#define NOTIFY_RELAY_OFF                                                                           \
    {.from_command = -1,                                                                           \
     .to_systemd = -1,                                                                             \
     .service = -1,                                                                                \
     .commands_parent = -1,                                                                        \
     .notifier = HELPER_NONE}

/* If NOTIFY_SOCKET names a Unix socket, opens our socket, and puts its address into that variable.
 * `relay` must be NOTIFY_RELAY_OFF. Returns false and sets errno if no socket can be opened. */
bool notify_relay_open(struct notify_relay *relay);
/* Starts the helper, if our socket is open. Returns false and sets errno if that fails. */
bool notify_relay_start(struct notify_relay *relay, const struct run_options *options);
/* Returns the event after which notify_relay_step() must be called. */
struct pollfd notify_relay_pollfd(const struct notify_relay *relay);
/* Relays at most one message, and never blocks. */
void notify_relay_step(struct notify_relay *relay);
/* Relays the messages that are still queued, removes our socket, and ends the helper. */
void notify_relay_close(struct notify_relay *relay);

#endif
