#include "daemon/standing.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "base/error.h"
#include "base/log.h"
#include "gateway/identity.h"
#include "placement/placement.h"
#include "rpc/channel.h"

#define TICK_MS      100
#define ASK_EVERY_MS 10000
/* The first acquires wait for the answers, and a gateway gives up after two seconds. */
#define ANSWER_MS  1500
#define CONNECT_MS 700

/* To one cluster: a call that expects ours. The refusal says whether its table has our ID, and
 * needs no credential. */
struct question {
    struct fl_standing_check *check;
    struct fl_rpc_channel *channel; /* owned; NULL: not asked */
    uint64_t instance;
    uint64_t version; /* of its table; 0: unknown */
    bool is_witness;  /* `replace` cannot succeed without telling that cluster */
    bool is_other;    /* another cluster answered: a stranger, a backup or a successor */
};

struct fl_standing_check {
    struct fl_loop *loop;
    struct fl_driver *driver;
    struct fl_tls *tls;
    struct fl_standing_terms terms;
    struct fl_timer timer;
    struct question questions[FL_PLACEMENT_CLUSTERS_MAX];
    unsigned n_open;
    unsigned n_silent; /* in this round: clusters that have not vouched for ours */
    bool has_witness;  /* since the start: one that is confirmed itself, or all clusters */
    uint64_t ask_at_ms;
    uint64_t asked_version; /* of the table whose clusters were asked last */
    uint64_t absent_from;   /* the newest version that is known to lack this cluster */
    char not_placed[32];    /* FL_FIELD_NOT_PLACED for our table: a stranger has another one */
    char failure[400];      /* of the last connection that failed, for the log */
    enum fl_standing standing;
};

/* --- Questions --- */

static uint64_t own_instance(void *ctx)
{
    const struct question *question = ctx;

    return fl_driver_instance(question->check->driver);
}

static bool on_cluster(void *ctx, const struct fl_lineage *cluster, uint64_t version)
{
    struct question *question = ctx;

    question->version = version;
    question->is_other = cluster->ids[0] != question->instance;
    return true;
}

static void on_connection(void *ctx, int code, const char *endpoint, const char *message)
{
    const struct question *question = ctx;

    if (code != FL_OK)
        snprintf(question->check->failure, sizeof question->check->failure, " (%s: %s)", endpoint,
                 message);
}

static void ignore_message(struct fl_rpc_client_call *call, void *ctx, const uint8_t *data,
                           size_t len)
{
    (void)call, (void)ctx, (void)data, (void)len;
}

static void on_answer(struct fl_rpc_client_call *call, void *ctx,
                      const struct fl_rpc_status *status, bool was_sent)
{
    const struct question *question = ctx;
    struct fl_standing_check *check = question->check;
    struct fl_str field = fl_str_from(status->field);
    bool is_confirmed = fl_str_equal(field, FL_STR(FL_FIELD_CONFIRMED));

    (void)call, (void)was_sent;
    check->n_open--;
    if (!question->is_other && (is_confirmed || fl_str_equal(field, FL_STR(FL_FIELD_PLACED))))
        /* Clusters that were replaced together must not confirm each other. */
        check->has_witness |= --check->n_silent == 0 || (question->is_witness && is_confirmed);
    if (fl_str_equal(field, fl_str_from(check->not_placed)) &&
        question->version > check->absent_from)
        check->absent_from = question->version;
}

static void ask(struct fl_standing_check *check, struct question *question,
                const struct fl_placed_cluster *cluster, bool is_witness)
{
    static const struct fl_rpc_call_handler handler = {.on_message = ignore_message,
                                                       .on_done = on_answer};
    char endpoints[FL_PLACEMENT_ENDPOINTS_MAX + 1], why[256];
    const struct fl_rpc_channel_config config = {.endpoints = endpoints,
                                                 .connect_timeout_ms = CONNECT_MS,
                                                 .tls = check->tls,
                                                 .is_anonymous = !check->terms.shows_certificate,
                                                 .on_state = on_connection,
                                                 .expected_cluster = own_instance,
                                                 .accepts_cluster = on_cluster,
                                                 .random_seed = check->ask_at_ms,
                                                 .ctx = question};
    struct fl_rpc_client_call *call;
    uint8_t *request;

    *question =
        (struct question){.check = check, .instance = cluster->instance, .is_witness = is_witness};
    snprintf(endpoints, sizeof endpoints, "%.*s", FL_STR_ARGS(cluster->endpoints));
    if (fl_rpc_channel_new(check->loop, &config, &question->channel, why) < 0)
        return;
    call = fl_rpc_channel_call(question->channel, "/fencelock.v1.LockService/GetFastTier",
                               ANSWER_MS, false, &handler, question);
    if (call == NULL)
        return;
    check->n_open++;
    request = fl_rpc_message_new(0);
    if (request != NULL)
        (void)fl_rpc_client_call_send(call, request, 0);
    fl_rpc_client_call_half_close(call);
}

static void hang_up(struct fl_standing_check *check)
{
    for (size_t i = 0; i < FL_ARRAY_LEN(check->questions); i++) {
        if (check->questions[i].channel != NULL)
            fl_rpc_channel_free(check->questions[i].channel);
        check->questions[i].channel = NULL;
    }
}

/* --- The result --- */

static void set_standing(struct fl_standing_check *check, enum fl_standing standing)
{
    if (standing == FL_STANDING_REPLACED && check->standing != standing)
        fl_error("daemon",
                 "this cluster was replaced or removed: version %" PRIu64
                 " of the placement table does not list it. It now refuses strict locks and ends "
                 "the sessions of its holders. Stop all nodes of this cluster",
                 check->absent_from);
    check->standing = standing;
    fl_node_set_standing(fl_driver_node(check->driver), standing);
}

static void await_witness(struct fl_standing_check *check, uint64_t now_ms)
{
    if (check->standing != FL_STANDING_UNCONFIRMED)
        fl_warn("daemon",
                "granting nothing until the other clusters of the placement table confirm that "
                "this cluster was not replaced%s. Check that they run and are reachable. If you "
                "are sure that this cluster was not replaced, restart its nodes without "
                "confirm_placement",
                check->failure);
    set_standing(check, FL_STANDING_UNCONFIRMED);
    if (check->ask_at_ms > now_ms + ANSWER_MS)
        check->ask_at_ms = now_ms + ANSWER_MS;
}

static void grant_unconfirmed(struct fl_standing_check *check)
{
    fl_warn("daemon",
            "cannot tell whether this cluster was replaced: too few clusters of the placement "
            "table answer%s. This node grants locks anyway and repeats the check. If this cluster "
            "was replaced, stop its nodes now: two clients could hold one lock",
            check->failure);
    set_standing(check, FL_STANDING_GOOD);
}

static enum fl_witness own_witness(const struct fl_standing_check *check)
{
    if (!fl_driver_has_caught_up(check->driver) || check->standing == FL_STANDING_REPLACED)
        return FL_WITNESS_NONE;
    return check->has_witness && check->standing == FL_STANDING_GOOD ? FL_WITNESS_CONFIRMED
                                                                     : FL_WITNESS_CURRENT;
}

static void on_tick(struct fl_timer *timer, uint64_t now_ms)
{
    struct fl_standing_check *check = FL_CONTAINER_OF(timer, struct fl_standing_check, timer);
    const struct fl_placement *table =
        fl_machine_placement(fl_node_machine(fl_driver_node(check->driver)));
    int self = table != NULL ? fl_placement_find(table, fl_driver_instance(check->driver)) : -1;

    FL_REQUIRE(fl_timer_set(check->loop, timer, now_ms + TICK_MS) == FL_OK);
    if (check->n_open == 0)
        hang_up(check);
    *check->terms.witness = own_witness(check);
    /* A table that comes later is new, and pauses no grant. */
    if (table == NULL && fl_driver_has_caught_up(check->driver) && !check->terms.needs_table &&
        !check->terms.needs_witness)
        set_standing(check, FL_STANDING_GOOD);
    if (self < 0)
        return;
    if (check->n_open == 0 && check->standing != FL_STANDING_GOOD &&
        table->version != check->asked_version) {
        check->has_witness = false; /* the new table may have other clusters */
        check->ask_at_ms = now_ms;
    }
    if (check->n_open == 0 && now_ms >= check->ask_at_ms) {
        check->ask_at_ms = now_ms + ASK_EVERY_MS;
        check->asked_version = table->version;
        check->n_silent = table->n_clusters - 1;
        check->has_witness |= check->n_silent == 0;
        check->failure[0] = '\0';
        snprintf(check->not_placed, sizeof check->not_placed, FL_FIELD_NOT_PLACED, table->id);
        for (unsigned i = 0; i < table->n_clusters; i++)
            if (i != (unsigned)self)
                ask(check, &check->questions[i], &table->clusters[i],
                    i == table->coordinator || (unsigned)self == table->coordinator);
    }
    if (check->absent_from > table->version) {
        set_standing(check, FL_STANDING_REPLACED);
        return;
    }
    /* A node starts with the table of its snapshot, and its log may have a newer one. */
    if (check->n_open != 0 || !fl_driver_has_caught_up(check->driver))
        return;
    if (check->has_witness || check->standing == FL_STANDING_GOOD)
        set_standing(check, FL_STANDING_GOOD);
    else if (check->terms.needs_witness)
        await_witness(check, now_ms);
    else
        grant_unconfirmed(check);
}

struct fl_standing_check *fl_standing_check_new(struct fl_loop *loop, struct fl_driver *driver,
                                                struct fl_tls *tls, struct fl_standing_terms terms)
{
    struct fl_standing_check *check = fl_xalloc(sizeof *check);
    uint64_t now_ms = fl_loop_update_now_ms(loop);

    *check = (struct fl_standing_check){.loop = loop,
                                        .driver = driver,
                                        .tls = tls,
                                        .terms = terms,
                                        .timer = FL_TIMER_INIT(on_tick)};
    /* Also with an empty directory: it may join a cluster that was replaced. */
    set_standing(check, terms.needs_table ? FL_STANDING_NEEDS_TABLE : FL_STANDING_UNCHECKED);
    on_tick(&check->timer, now_ms);
    return check;
}

void fl_standing_check_free(struct fl_standing_check *check)
{
    if (check == NULL)
        return;
    fl_timer_clear(check->loop, &check->timer);
    hang_up(check);
    free(check);
}
