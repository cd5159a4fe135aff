/* Cancels running operations. */
#include "base/alloc.h"
#include "client/client.h"

struct selection {
    struct fl_op op;
    bool only_acquires, by_key;
    const void *key;
};

static bool is_selected(const struct selection *selection, const struct fl_op *op)
{
    return (!selection->only_acquires || op->lock != NULL) &&
           (!selection->by_key || (op->has_key && op->key == selection->key));
}

static void cancel_selected(struct fl_client *client, const struct selection *selection,
                            const struct fl_error_info *error)
{
    struct fl_list selected;

    fl_list_init(&selected);
    FL_LIST_EACH(link, &client->running)
    {
        if (is_selected(selection, FL_CONTAINER_OF(link, struct fl_op, link)))
            fl_list_move(&selected, link);
    }
    while (!fl_list_is_empty(&selected)) { /* a cancel can also end others, whose time is over */
        struct fl_op *op = FL_CONTAINER_OF(selected.next, struct fl_op, link);

        op->cancel(op, client, error);
    }
}

void fl_client__cancel_all(struct fl_client *client)
{
    struct fl_error_info error;

    fl_error_set(&error, FL_E_CLOSED, "CLOSED", "cancelled, because the client is closed");
    cancel_selected(client, &(struct selection){0}, &error);
}

static void start_cancel(struct fl_op *op, struct fl_client *client)
{
    const struct selection *selection = FL_CONTAINER_OF(op, struct selection, op);
    struct fl_error_info error;

    fl_error_set(&error, FL_E_CLOSED, "CANCELLED", "the %s was cancelled",
                 selection->only_acquires ? "wait for the lock" : "call");
    cancel_selected(client, selection, &error);
    fl_client__finish(client, op, NULL);
}

static void run_cancel(struct fl_client *client, struct selection selection)
{
    selection.op.start = start_cancel;
    if (fl_client__is_usable(client))
        fl_client__run(client, &selection.op);
}

void fl_acquire_cancel(struct fl_client *client, const void *ctx)
{
    run_cancel(client, (struct selection){.only_acquires = true, .by_key = true, .key = ctx});
}

void fl_cancel(struct fl_client *client, const void *ctx)
{
    run_cancel(client, (struct selection){.by_key = true, .key = ctx});
}

void fl_client_cancel_waits(struct fl_client *client)
{
    run_cancel(client, (struct selection){.only_acquires = true});
}
