/* Private parts of a channel. */
#ifndef FL_RPC_CHANNEL_INTERNAL_H
#define FL_RPC_CHANNEL_INTERNAL_H

#include "base/list.h"
#include "base/random.h"
#include "rpc/channel.h"
#include "rpc/frame.h"
#include "rpc/h2.h"
#include "rpc/response.h"

#define REQUEST_HEADERS 7 /* that each request has */

struct endpoints {
    char *text;       /* owned; `all` point into it */
    const char **all; /* owned */
    unsigned n;
};

struct fl_rpc_channel {
    struct fl_loop *loop;
    struct fl_rpc_channel_config config;
    struct endpoints endpoints;
    unsigned next_endpoint;
    unsigned rounds; /* through all endpoints; selects the first address of a host name */
    nghttp2_session_callbacks *callbacks;
    struct fl_random random;
    struct link *current;   /* connecting or ready; NULL: none */
    struct fl_list links;   /* all, including draining ones */
    struct fl_list waiting; /* calls without a connection */
    struct fl_timer redial;
    unsigned failed_rounds;
    bool is_freed;
    bool is_pinned; /* in use by a callback: freed afterwards */
    char why[384];  /* of the last failure */
    struct fl_tls_terms tls;
};

/* One connection to one endpoint. */
struct link {
    struct fl_list link;
    struct fl_rpc_channel *channel;
    struct fl_conn *conn;
    nghttp2_session *session; /* NULL until connected */
    struct fl_list calls;
    bool is_ready; /* calls can start */
    enum { PROBE_NONE, PROBE_OPEN, PROBE_OVERDUE } probe;
    bool is_probe_early;
    unsigned idle_ms;                  /* before a probe */
    struct link *probes_for;           /* it exists only to send the probe of that link; NULL: no */
    struct fl_rpc_client_call *prober; /* waits for on_alive; NULL: none */
    bool is_rival;                     /* it replaces `probes_for` if it answers first */
    uint64_t probe_at_ms;
    uint64_t asked_ms;    /* of the call or probe that awaits an answer, if is_probe_early */
    unsigned patience_ms; /* before an early probe */
    struct fl_timer alive;
    char endpoint[];
};

struct fl_rpc_client_call {
    struct fl_list link; /* in channel.waiting or link.calls */
    struct fl_rpc_channel *channel;
    struct link *on; /* NULL: waiting */
    int32_t stream_id;
    const struct fl_rpc_call_handler *handler;
    void *ctx;
    char *path; /* owned */
    bool wait_for_ready, is_half_closed, has_headers, was_sent, is_paused;
    bool is_at_stranger;   /* another cluster than the expected one answers */
    size_t unconsumed;     /* received while paused: not yet returned to the window */
    unsigned replays_left; /* retries of a call that no server has processed */
    unsigned dials_left;   /* failed connections until it fails, unless wait_for_ready */
    uint64_t deadline_ms;
    struct fl_timer timer;
    /* `sent` is kept until the first response, so that a call that the server refused unprocessed
     * can be sent again. */
    struct fl_rpc_queue out, sent;
    struct fl_deframer deframer;
    struct fl_rpc_response response;
};

/* --- channel.c --- */

void fl_rpc_link__close(struct link *link, const char *why);
struct link *fl_rpc_link__new(struct fl_rpc_channel *ch, const char *endpoint);
void fl_rpc_channel__dial(struct fl_rpc_channel *ch);
void fl_rpc_link__set_headers(const struct link *link, const char *path, nghttp2_nv *headers);

/* --- channel_probe.c --- */

void fl_rpc_probe__init(struct link *link);
void fl_rpc_probe__note_alive(struct link *link);
void fl_rpc_probe__close_silent_links(struct fl_rpc_channel *ch);
void fl_rpc_probe__watch(struct link *link, uint64_t at_ms);
void fl_rpc_probe__expect_answer(struct link *link, const struct fl_rpc_call_handler *handler);
void fl_rpc_probe__send(struct link *link);
void fl_rpc_probe__link_closed(struct link *link, const char *why);

#endif
