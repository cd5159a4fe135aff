/* What daemon/process.c starts beside a node: its gateway, and the real check for a replacement. */
#include "recovery/confirmation.h"
#include "replica.h"

/* That check needs no more of raft/driver.c than these. */

struct fl_node *fl_driver_node(const struct fl_driver *driver)
{
    return ((const struct replica *)driver)->node;
}

uint64_t fl_driver_instance(const struct fl_driver *driver)
{
    return ((const struct replica *)driver)->instance;
}

bool fl_driver_has_caught_up(const struct fl_driver *driver)
{
    return fl_member_has_caught_up(((const struct replica *)driver)->member);
}

void replica__start_gateway(struct replica *r)
{
    const struct fl_confirmation_config config = {.terms = r->config->terms,
                                                  .listing = &r->listing};

    gateway_host__loop_init(&r->loop, &r->process);
    r->confirmation = fl_confirmation_new(&r->loop, (struct fl_driver *)r, &config);
    gateway_host_start(r->gateway,
                       &(struct fl_gateway_config){.address = "0.0.0.0:1", .listing = &r->listing});
}

void replica__end_gateway(struct replica *r, bool is_silent)
{
    if (r->confirmation == NULL)
        return;
    gateway_host_end(r->gateway, is_silent);
    fl_confirmation_free(r->confirmation);
    r->confirmation = NULL;
    gateway_host__loop_deinit(&r->loop);
}
