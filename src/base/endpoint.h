/* Turns addresses as people type them ("host", "https://host:1/") into HOST:PORT, the only form
 * that is stored, sent or dialed. HOST:PORT itself stays as it is. Handles out of memory. */
#ifndef FL_BASE_ENDPOINT_H
#define FL_BASE_ENDPOINT_H

#include "base/str.h"

#define FL_ENDPOINT_BYTES     272
#define FL_ENDPOINT_WHY_BYTES 256

/* What is at an address. The number is its default port. */
enum fl_port {
    FL_PORT_CLIENT = 3362,
    FL_PORT_PEER = 3363,
    FL_PORT_HTTP = 3364,
    FL_PORT_REDIS = 6379,
    FL_PORT_SENTINEL = 26379,
};

/* Returns the fault (base/value.h). ":1" is "*:1". Sets *needs_tls if the scheme promises TLS, and
 * never clears it. */
const char *fl_endpoint_read(struct fl_str text, enum fl_port port, char out[FL_ENDPOINT_BYTES],
                             bool *needs_tls);
/* The same for a list; the result has commas, and the caller frees it. Redis servers may have
 * NAME= before them. FL_E_INVALID: see `why`. FL_E_NOMEM. */
int fl_endpoints_read(const char *text, enum fl_port port, char **ret_list, bool *needs_tls,
                      char *why);

#endif
