/* Metrics of gateway and node, for Prometheus and for the dashboard. The number of series is
 * bounded by the settings and the access document: clients choose only the label values in lists of
 * at most twenty lock names. */
#ifndef FL_HTTP_METRICS_H
#define FL_HTTP_METRICS_H

#include <jansson.h>

#include "base/buf.h"
#include "gateway/gateway.h"
#include "http/server.h"
#include "node/meter.h"

/* The sources. All pointers are borrowed. */
struct fl_metrics {
    const char *version;
    uint64_t dropped_audit_lines;
    struct fl_gateway *gateway;
    struct fl_http_server *server;
    struct fl_tls *tls, *peer_tls;    /* of the client and the peer port; NULL: no TLS */
    const struct fl_figures *figures; /* NULL: this process has no node */
    struct fl_str identity;           /* of the reader, who sees the prefixes that it may read */
    bool is_ready;                    /* as /readyz says */
    bool with_names; /* include the busiest locks; in JSON, those that it may read */
};

/* Prometheus' text format, version 0.0.4. */
void fl_metrics_put_text(const struct fl_metrics *metrics, struct fl_buf *out);
/* The same for the dashboard, with the user's identity. Counts start with the process. Owned by the
 * caller. */
json_t *fl_metrics_to_json(const struct fl_metrics *metrics);

#endif
