/* N13: a team that floods the leader delays only itself. While several log entries wait, each has a
 * reserve of half its size. A proven identity that has few commands in an entry may use it, and so
 * passes the queue. Its own commands keep their order, and never pass a command that the leader has
 * decided about the same session, such as the cancel of a lost call. */
#include "base/alloc.h"
#include "node/internal.h"

/* An identity has few commands in an entry if they take less than this part of it. */
#define LITTLE_PART 100

/* The commands of one identity, or the leader's about one session, in one batch. */
struct share {
    uint64_t key;
    uint32_t n;
};

static bool has_key(const void *value, const void *key)
{
    return ((const struct share *)value)->key == *(const uint64_t *)key;
}

static uint64_t key_of_identity(const struct fl_node *node, struct fl_str identity)
{
    struct fl_hash_key key = {node->config.hash_key[0], node->config.hash_key[1]};

    return fl_hash_siphash(key, identity.data, identity.len);
}

static uint32_t count_of(const struct batch *batch, uint64_t key)
{
    const struct share *share = fl_map_find(&batch->shares, key, has_key, &key);

    return share != NULL ? share->n : 0;
}

static void count_command(struct batch *batch, uint64_t key)
{
    struct share *share = fl_map_find(&batch->shares, key, has_key, &key);

    if (share == NULL) {
        share = fl_arena_alloc(&batch->texts, sizeof *share);
        share->key = key;
        fl_map_insert(&batch->shares, key, share);
    }
    share->n++;
}

bool fl_node__has_queue(const struct fl_node *node)
{
    return node->n_batches > 1u + (node->in_flight != NULL);
}

/* Any caller may use a session without an owner, so its commands may come from several identities.
 */
static bool is_shared_session(const struct fl_node *node, struct fl_session_id id)
{
    struct fl_session_info info;

    return fl_machine_session(node->machine, id, &info) && info.owner.len == 0;
}

struct batch *fl_node__batch_ahead(const struct fl_node *node, struct fl_str identity,
                                   const struct fl_command *command)
{
    uint32_t little = node->config.batch_commands_max / LITTLE_PART + 1;
    uint64_t identity_key, session_key;
    struct batch *earliest = NULL;

    if (identity.len == 0 || !fl_node__has_queue(node))
        return NULL;
    identity_key = key_of_identity(node, identity);
    session_key = fl_node__session_hash(node, command->session);
    for (struct fl_list *at = node->batches.prev; at != &node->batches; at = at->prev) {
        struct batch *batch = FL_CONTAINER_OF(at, struct batch, in_node);
        uint32_t n = count_of(batch, identity_key);

        if (batch == node->in_flight)
            break;
        if (n < little && fl_node__batch_has_reserve(node, batch, command))
            earliest = batch;
        if (n != 0 || count_of(batch, session_key) != 0 || batch->has_inherited_release)
            break;
    }
    return earliest != NULL && !is_shared_session(node, command->session) ? earliest : NULL;
}

void fl_node__share_of_identity(const struct fl_node *node, struct batch *batch,
                                struct fl_str identity)
{
    if (identity.len != 0 && fl_node__has_queue(node))
        count_command(batch, key_of_identity(node, identity));
}

void fl_node__share_of_leader(const struct fl_node *node, struct batch *batch,
                              struct fl_session_id session)
{
    if (!fl_session_id_is_none(session) && fl_node__has_queue(node))
        count_command(batch, fl_node__session_hash(node, session));
}
