/* The operations on sockets and event loops that differ between operating systems, and that libuv
 * does not cover. system.c implements them for Unix, and packaging/dist/compat/windows for
 * Windows. */
#ifndef FL_NET_SYSTEM_H
#define FL_NET_SYSTEM_H

#include <stdint.h>
#include <uv.h>

/* Wakes up an event loop from any thread. */
struct fl_waker {
    union {
        uv_handle_t handle;
        uv_poll_t poll;   /* used on Unix */
        uv_async_t async; /* used on Windows */
    };
    int fds[2]; /* on Unix, the descriptors for reading and for writing */
};

/* Fails only with FL_E_NOMEM. */
int fl_waker_init(struct fl_waker *waker, uv_loop_t *loop);
void fl_waker_send(struct fl_waker *waker);
/* The caller must close `handle` first. */
void fl_waker_deinit(struct fl_waker *waker);

/* Limits how long TCP retransmits. If the system supports it, this also limits how much unsent data
 * the kernel accepts. */
void fl_socket_set_limits(uv_os_fd_t fd, unsigned timeout_ms, unsigned unsent_bytes);
/* Whether the next read would report that the peer has closed or reset the connection. */
bool fl_socket_has_ended(uv_os_fd_t fd);
/* Returns the time since the peer's last data or acknowledgement, or 0 if this system does not
 * report it. */
unsigned fl_socket_silence_ms(uv_os_fd_t fd);
/* Returns how many descriptors the process may open, or UINT64_MAX if no limit is known. */
uint64_t fl_descriptors_max(void);

/* Converts a libuv error to the closest FL_E_* code. */
int fl_error_from_uv(int status);
/* Returns the message for an error code of getaddrinfo(). */
const char *fl_lookup_error_text(int error);

#endif
