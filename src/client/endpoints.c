#include "client/endpoints.h"

int fl_client__read_endpoints(const char *text, char **ret_list, const struct fl_client_tls **tls,
                              struct fl_error_info *error)
{
    static const struct fl_client_tls defaults;
    char fault[FL_ENDPOINT_WHY_BYTES];
    bool needs_tls = false;
    int r = fl_endpoints_read(text, FL_PORT_CLIENT, ret_list, &needs_tls, fault);

    if (needs_tls && *tls == NULL)
        *tls = &defaults;
    if (r != FL_E_INVALID)
        return r < 0 ? fl_error_set_nomem(error) : FL_OK;
    fl_error_set(error, r, "INVALID_ARGUMENT", "%s", fault);
    return fl_error_set_field(error, "endpoints");
}
