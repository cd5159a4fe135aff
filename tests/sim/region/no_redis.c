/* The region has no Redis, so none of this is called. */
#include <stdlib.h>

#include "base/error.h"
#include "gateway/fast_link.h"

int fl_fast_link_new(struct fl_gateway *gateway, const struct fl_fast_config *config,
                     struct fl_fast_link **ret_link, char *why)
{
    (void)gateway;
    (void)config;
    (void)ret_link;
    (void)why;
    return FL_E_UNSUPPORTED;
}

void fl_fast_link_stop(struct fl_fast_link *link)
{
    (void)link;
    abort();
}

void fl_fast_link_free(struct fl_fast_link *link)
{
    if (link != NULL)
        abort();
}

void fl_fast_link_send(struct fl_fast_link *link, const void *data, size_t len)
{
    (void)link;
    (void)data;
    (void)len;
    abort();
}

void fl_fast_link_set_strict(struct fl_fast_link *link, const struct fl_strict *strict)
{
    (void)link;
    (void)strict;
    abort();
}

void fl_fast_link_set_quotas(struct fl_fast_link *link, const struct fl_quotas *quotas)
{
    (void)link;
    (void)quotas;
    abort();
}

void fl_fast_link_add_locks(const struct fl_fast_link *link, struct fl_arena *arena,
                            struct fl_session_reply *reply)
{
    (void)link;
    (void)arena;
    (void)reply;
    abort();
}

void fl_fast_link_announce(const struct fl_fast_link *link, struct fl_arena *arena,
                           Fencelock__V1__GetFastTierResponse *response)
{
    (void)link;
    (void)arena;
    (void)response;
    abort();
}

const struct fl_fast_counts *fl_fast_link_counts(const struct fl_fast_link *link)
{
    (void)link;
    return NULL;
}

bool fl_fast_link_server(const struct fl_fast_link *link, size_t nth,
                         struct fl_fast_server *ret_server)
{
    (void)link;
    (void)nth;
    (void)ret_server;
    return false;
}

void fl_fast_link_tick(struct fl_fast_link *link, uint64_t now_ms)
{
    (void)link;
    (void)now_ms;
    abort();
}
