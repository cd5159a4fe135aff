/* The addresses of nodes, as an application gives them. */
#ifndef FL_CLIENT_ENDPOINTS_H
#define FL_CLIENT_ENDPOINTS_H

#include "base/endpoint.h"
#include "client/error_info.h"

/* As fl_endpoints_read(). If a scheme promises TLS and *tls is NULL, sets it to empty options,
 * which turn TLS on. */
int fl_client__read_endpoints(const char *text, char **ret_list, const struct fl_client_tls **tls,
                              struct fl_error_info *error);

#endif
