#include "daemon/cluster_probe.h"

#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "base/error.h"
#include "daemon/certificates.h"
#include "net/dialer.h"
#include "protocol/message.h"
#include "raft/formation.h"

#define PROBE_MS 2000

struct probe {
    struct fl_loop *loop;
    struct fl_handshake ours;
    struct fl_timer timeout;
    unsigned n_open;
    bool is_late, uses_tls;
    const struct fl_probed *found;
    struct probe_peer {
        struct probe *probe;
        struct fl_probed *node;
        struct fl_framed *connection; /* NULL: closed */
        bool was_open;
    } peers[FL_PROBED_MAX];
};

static void close_all(struct probe *probe)
{
    for (size_t i = 0; i < FL_ARRAY_LEN(probe->peers); i++)
        if (probe->peers[i].connection != NULL)
            fl_framed_close(probe->peers[i].connection, "the probe ended");
}

static void on_timeout(struct fl_timer *timer, uint64_t now_ms)
{
    struct probe *probe = FL_CONTAINER_OF(timer, struct probe, timeout);

    (void)now_ms;
    probe->is_late = true;
    close_all(probe);
}

static void on_open(struct fl_framed *c, void *ctx)
{
    struct probe_peer *peer = ctx;

    peer->was_open = true;
    peer->probe->ours.to = peer->node->id;
    fl_dialer_greet(c, &peer->probe->ours);
}

static int on_greeting(struct probe_peer *peer, const uint8_t *data, size_t len)
{
    const struct fl_handshake *ours = &peer->probe->ours;
    struct fl_probe_answer *answer = &peer->node->answer;
    struct fl_handshake theirs;
    int r = fl_handshake_decode(data, len, &theirs);
    bool agrees;
    uint8_t verdict;

    if (r < 0)
        return r;
    answer->is_greeted = true;
    verdict = fl_handshake_check(&theirs, ours->cluster_id, 0, peer->node->id);
    if (verdict != FL_PEER_WRONG_CLUSTER) {
        answer->instance = theirs.instance;
        answer->is_claimed = fl_formation_is_claimed(&theirs);
    }
    agrees = theirs.instance != 0 || strcmp(theirs.members, ours->members) == 0;
    answer->may_form = verdict == FL_PEER_WELCOME && agrees;
    if (verdict == FL_PEER_WELCOME)
        verdict = theirs.verdict;
    if (verdict != FL_PEER_WELCOME)
        snprintf(answer->why, FL_PROBE_WHY_BYTES, "node %llu at %s: %s",
                 (unsigned long long)peer->node->id, peer->node->address,
                 verdict == FL_PEER_UNPROVEN && theirs.members[0] == '\0'
                     ? "it does not know the members of its cluster yet"
                     : fl_peer_verdict_text(verdict));
    else if (!agrees)
        snprintf(answer->why, FL_PROBE_WHY_BYTES,
                 "node %llu at %.150s was started with other peers: %.300s",
                 (unsigned long long)peer->node->id, peer->node->address, theirs.members);
    return verdict == FL_PEER_WELCOME ? FL_OK : FL_E_WRONG_PEER;
}

/* A node's first message to a gateway names the leader. */
static int on_frame(struct fl_framed *c, void *ctx, const uint8_t *data, size_t len)
{
    struct probe_peer *peer = ctx;
    struct fl_push push;

    (void)c;
    if (!peer->node->answer.is_greeted)
        return on_greeting(peer, data, len);
    if (len == 0 || data[0] != FL_LINK_PUSH || fl_push_decode(data + 1, len - 1, &push) < 0)
        return FL_E_PROTOCOL;
    if (push.type != FL_PUSH_LEADER)
        return FL_OK;
    if (push.leader.id == 0)
        return FL_E_CLOSED;
    peer->probe->found = peer->node;
    close_all(peer->probe);
    return FL_OK;
}

static void on_close(struct fl_framed *c, void *ctx, int error, const char *why)
{
    struct probe_peer *peer = ctx;
    const char *hint = peer->probe->uses_tls
                           ? FL_HANDSHAKE_SILENT_HINT
                           : "; if it uses TLS, pass a node's --config" FL_HANDSHAKE_SILENT_HINT;

    (void)c;
    peer->connection = NULL;
    peer->node->answer.is_silent =
        !peer->node->answer.is_greeted && (peer->probe->is_late || error == FL_E_TIMEOUT);
    if (!peer->node->answer.is_greeted && peer->probe->found == NULL)
        snprintf(peer->node->answer.why, FL_PROBE_WHY_BYTES,
                 "node %llu at %s does not answer: %s%s", (unsigned long long)peer->node->id,
                 peer->node->address, why, peer->was_open && error == FL_E_CLOSED ? hint : "");
    if (--peer->probe->n_open == 0)
        fl_timer_clear(peer->probe->loop, &peer->probe->timeout);
}

static const struct fl_framed_handler handler = {
    .on_open = on_open,
    .on_frame = on_frame,
    .on_close = on_close,
};

static void dial(struct probe_peer *peer, const struct fl_peer_tls *tls)
{
    const struct fl_probed *node = peer->node;

    peer->connection =
        fl_framed_connect(peer->probe->loop, node->address, PROBE_MS, &handler, peer);
    if (peer->connection == NULL)
        return;
    peer->probe->n_open++;
    fl_peer_tls_dial(tls, fl_framed_conn(peer->connection), node->id, node->address);
}

static void init_handshake(struct fl_handshake *ours, const struct fl_options *options, bool forms)
{
    struct fl_member_peer peers[FL_PEERS_MAX];
    struct fl_formation formation;

    for (unsigned i = 0; i < options->n_peers; i++)
        peers[i] = (struct fl_member_peer){options->peers[i].id, options->peers[i].address};
    fl_formation_init(&formation, peers, options->n_peers, 0, forms);
    *ours = (struct fl_handshake){
        .version = FL_HANDSHAKE_VERSION, .role = FL_SPEAKS_LINK, .forms = forms};
    fl_handshake_cluster_id(options->cluster, ours->cluster_id);
    snprintf(ours->members, sizeof ours->members, "%s", formation.list);
    fl_formation_deinit(&formation);
}

unsigned fl_cluster_probe_peers(const struct fl_options *options, struct fl_probed *nodes)
{
    for (unsigned i = 0; i < options->n_peers; i++) {
        nodes[i].id = options->peers[i].id;
        snprintf(nodes[i].address, sizeof nodes[i].address, "%s", options->peers[i].address);
    }
    return options->n_peers;
}

const struct fl_probed *fl_cluster_probe(const struct fl_settings *settings, bool forms,
                                         struct fl_probed *nodes, unsigned n)
{
    const struct fl_options *options = &settings->options;
    struct probe probe = {.loop = fl_loop_new(), .timeout = FL_TIMER_INIT(on_timeout)};
    struct fl_certificates certificates;

    FL_REQUIRE(probe.loop != NULL);
    init_handshake(&probe.ours, options, forms);
    fl_certificates_init(&certificates, settings);
    probe.uses_tls = fl_certificates_peers(&certificates) != NULL;
    for (unsigned i = 0; i < n; i++) {
        nodes[i].answer = (struct fl_probe_answer){0};
        probe.peers[i] = (struct probe_peer){.probe = &probe, .node = &nodes[i]};
        dial(&probe.peers[i], fl_certificates_peers(&certificates));
    }
    if (probe.n_open != 0)
        FL_REQUIRE(fl_timer_set(probe.loop, &probe.timeout,
                                fl_loop_now_ms(probe.loop) + PROBE_MS) == FL_OK);
    fl_loop_run(probe.loop);
    fl_loop_free(probe.loop);
    return probe.found;
}
