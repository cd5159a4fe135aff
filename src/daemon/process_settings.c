/* Applies new settings and TLS files on both threads of a process. */
#include <string.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "base/log.h"
#include "daemon/exposure.h"
#include "daemon/process_state.h"

/* On the gateway's thread. Takes the reference. */
void fl_process__gateway_configure(struct gateway_thread *thread, struct fl_settings *settings)
{
    fl_gateway_set_name_rate(thread->gateway, settings->options.name_acquires_per_s);
    fl_gateway_set_quotas(thread->gateway, &settings->options.quotas);
    fl_gateway_set_strict_prefixes(thread->gateway, fl_str_from(settings->options.strict_prefixes));
    fl_gateway_set_faces_strangers(
        thread->gateway, fl_exposure_faces_strangers(thread->options, &settings->options));
    fl_gateway_require_document(thread->gateway, settings->options.has_cluster_rules);
    if (thread->site != NULL)
        fl_site_set_hosts(thread->site, settings->options.http_hosts);
    fl_settings_unref(thread->now);
    thread->now = settings;
}

/* Options that can change at run time. */
void fl_process__set_node_options(struct fl_node *node, const struct fl_options *options)
{
    fl_node_set_strict_prefixes(node, fl_str_from(options->strict_prefixes));
    fl_node_set_quotas(node, &options->quotas);
    fl_node_set_commit_interval(node, options->commit_interval_ms);
}

/* To other clusters, which are assumed to have the same settings. A reload changes only the CA. */
bool fl_process__shows_certificate(const struct process *p)
{
    return p->reload.now->options.tls_client_ca == NULL ||
           p->options->tls_client_certs == FL_TLS_REQUIRED_CLIENT_CERT;
}

/* On the node's thread. Also applies settings of the whole process. */
static void node_configure(struct process *p, struct fl_settings *settings)
{
    fl_certificates_apply(&p->certificates, settings);
    fl_log_set_level((enum fl_log_level)settings->options.log_level);
    fl_log_set_json(settings->options.log_json);
    if (p->driver != NULL) {
        fl_process__set_node_options(fl_driver_node(p->driver), &settings->options);
        fl_confirmation_show_certificate(p->confirmation, fl_process__shows_certificate(p));
    }
}

/* The message is a pointer to settings, with a reference. */
void fl_process__gateway_on_settings(void *ctx, const uint8_t *data, size_t len)
{
    struct fl_settings *settings;

    FL_REQUIRE(len == sizeof settings);
    memcpy(&settings, data, sizeof settings);
    fl_process__gateway_configure(ctx, settings);
}

void fl_process__on_reloaded(void *ctx, struct fl_settings *settings)
{
    struct process *p = ctx;

    node_configure(p, settings);
    fl_settings_ref(settings);
    fl_mailbox_send(p->gateway.settings, &settings, sizeof settings);
}

void fl_process__gateway_on_new_tls_files(struct fl_wake *wake)
{
    fl_roster_recheck(FL_CONTAINER_OF(wake, struct gateway_thread, new_tls_files)->roster);
}

void fl_process__on_new_tls_files(void *ctx)
{
    struct process *p = ctx;

    fl_roster_recheck(p->roster);
    fl_wake_send(&p->gateway.new_tls_files);
}
