#include "recovery/probe.h"

#include "base/assert.h"
#include "base/error.h"
#include "net/framed.h"
#include "store/store_files.h"

/* Long enough for TCP to repeat a lost SYN twice. */
#define CONNECT_TIMEOUT_MS 4000

static void probe_on_open(struct fl_framed *c, void *ctx)
{
    bool *answers = ctx;

    *answers = true;
    fl_framed_abort(c, "the probe ended");
}

static bool accepts_connections(const char *address)
{
    static const struct fl_framed_handler handler = {.on_open = probe_on_open};
    struct fl_loop *loop = fl_loop_new();
    bool answers = false;

    FL_REQUIRE(loop != NULL);
    FL_REQUIRE(fl_framed_connect(loop, address, CONNECT_TIMEOUT_MS, &handler, &answers) != NULL);
    fl_loop_run(loop);
    fl_loop_free(loop);
    return answers;
}

int fl_probe_stopped(const char *const *addresses, struct fl_store_fault *fault)
{
    for (; *addresses != NULL; addresses++)
        if (accepts_connections(*addresses))
            return fl_store__refuse(fault, FL_E_BUSY,
                                    "a node still answers at %s: two clusters would grant the same "
                                    "locks. Stop all nodes first; nothing was changed",
                                    *addresses);
    return FL_OK;
}
