/* Passes the command's notifications (sd_notify(3)) to systemd, except for its main process ID.
 *
 * HAProxy and PHP-FPM send MAINPID= when they are ready. systemd would then take the command for
 * the service's main process. It does not wait for a main process that is not its own child, so a
 * stop would kill the service in its shutdown, and `fencelock` before it has released the lock.
 *
 * So the command gets a NOTIFY_SOCKET of ours. The main process of `fencelock run` reads each
 * message from it, removes that line, and sends the rest to systemd, with the message's
 * descriptors. The order stays the same, which is all that a barrier needs. */
#ifndef FL_CLI_RUN_NOTIFY_RELAY_H
#define FL_CLI_RUN_NOTIFY_RELAY_H

#include <limits.h>
#include <poll.h>
#include <stddef.h>
#include <sys/socket.h>
#include <sys/un.h>

/* The most descriptors that Linux passes in one message (SCM_MAX_FD). */
#define NOTIFICATION_FDS_MAX 253

struct notification {
    char text[PIPE_BUF]; /* systemd ignores a longer message */
    size_t len;
    int fds[NOTIFICATION_FDS_MAX];
    size_t n_fds;
};

struct notify_relay {
    int from_command; /* our socket, or -1 if nothing is relayed */
    struct sockaddr_un own_address, systemd_address;
    socklen_t systemd_address_len;
    /* While systemd's queue has no room for `message`, this socket waits for it. Otherwise -1. */
    int to_systemd;
    struct notification message;
};

#define NOTIFY_RELAY_OFF {.from_command = -1, .to_systemd = -1}

/* If NOTIFY_SOCKET names a Unix socket, opens our socket, and puts its address into that variable.
 * `relay` must be NOTIFY_RELAY_OFF. Returns false and sets errno if no socket can be opened. */
bool notify_relay_open(struct notify_relay *relay);
/* Returns the event after which notify_relay_step() must be called. */
struct pollfd notify_relay_pollfd(const struct notify_relay *relay);
/* Relays at most one message, and never blocks. */
void notify_relay_step(struct notify_relay *relay);
/* Relays the messages that are still queued, and removes our socket. */
void notify_relay_close(struct notify_relay *relay);

#endif
