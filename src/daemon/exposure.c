#include "daemon/exposure.h"

#include <stdio.h>

#include "base/error.h"
#include "daemon/option_row.h"
#include "net/address.h"

static bool is_exposed(const char *address)
{
    return address != NULL && !fl_address_is_loopback(address);
}

static int refuse_port(const struct fl_options *o, const char *name, const char *lack,
                       const char *remedy, char *why)
{
    size_t i = fl_option_row_index(fl_option_row_find(fl_str_from(name)));

    snprintf(why, FL_OPTIONS_WHY_BYTES,
             "--%s %s (%.90s) is open to the network without %s, so strangers could take and "
             "release any lock. %s (docs/operations/security.md). Or, if "
             "only trusted machines can reach this one, set FENCELOCK_TRUSTED_NETWORK=yes or "
             "trusted_network = yes",
             name, o->texts[i], o->origins[i], lack, remedy);
    return FL_E_INVALID;
}

int fl_exposure_check(const struct fl_options *o, char *why)
{
    bool checks_clients =
        o->has_cluster_rules || o->tls_client_certs == FL_TLS_REQUIRED_CLIENT_CERT;
    const char *port = is_exposed(o->listen)        ? "listen"
                       : is_exposed(o->http_listen) ? "http-listen"
                                                    : NULL;

    if (o->trusted_network)
        return FL_OK;
    /* With TLS, the peer port always requires the certificate of a node or gateway. */
    if (o->tls_cert != NULL)
        return port == NULL || checks_clients
                   ? FL_OK
                   : refuse_port(
                         o, port, "access rules",
                         "Set rules = cluster. A cluster that is in use first needs its access "
                         "document: keep trusted_network until `fencelock access import`",
                         why);
    if (port == NULL && !o->gateway && is_exposed(o->peer_listen))
        port = "peer-listen";
    return port == NULL
               ? FL_OK
               : refuse_port(o, port, "TLS", "Secure the cluster with `fencelock setup`", why);
}

bool fl_exposure_faces_strangers(const struct fl_options *running, const struct fl_options *next)
{
    return (is_exposed(running->listen) || is_exposed(running->http_listen)) &&
           running->tls_client_certs != FL_TLS_REQUIRED_CLIENT_CERT && !next->trusted_network;
}

int fl_exposure_check_reload(const struct fl_options *running, const struct fl_options *next,
                             char *why)
{
    struct fl_options in_force = *running;

    if (fl_exposure_check(next, why) < 0)
        return FL_E_INVALID;
    in_force.trusted_network = next->trusted_network;
    in_force.has_cluster_rules = next->has_cluster_rules;
    if (fl_exposure_check(&in_force, why) == FL_OK)
        return FL_OK;
    snprintf(why, FL_OPTIONS_WHY_BYTES,
             "the ports are still open to strangers, because addresses and TLS change only at a "
             "start: restart this process");
    return FL_E_INVALID;
}
