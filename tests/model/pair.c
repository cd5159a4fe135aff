#include "pair.h"

#include <stdio.h>
#include <string.h>

#include "base/error.h"
#include "core/internal.h"
#include "reload.h"
#include "trace.h"

static const uint64_t hash_key[2] = {11, 13};

/* Count one name per step, while other things change (I8). */
static void count_by_prefix(struct fl_machine *m)
{
    static const struct fl_str prefixes[] = {{"a", 1}, {"a/", 2}};

    fl_machine_set_usage_prefixes(m, prefixes, FL_ARRAY_LEN(prefixes));
}

void pair_init(struct pair *p, uint32_t work, uint32_t holder_scan_max)
{
    *p = (struct pair){.machine = fl_machine_new(hash_key),
                       .model = model_new(work, holder_scan_max),
                       .history = history_new(),
                       .work = work,
                       .holder_scan_max = holder_scan_max};
    fl_machine__set_work(p->machine, work, holder_scan_max);
    count_by_prefix(p->machine);
}

void pair_deinit(struct pair *p)
{
    fl_machine_free(p->machine);
    model_free(p->model);
    history_free(p->history);
    fl_buf_deinit(&p->left);
    fl_buf_deinit(&p->right);
}

static void on_left(void *ctx, const struct fl_effect *effect)
{
    struct pair *p = ctx;

    p->left_hash = trace_hash_effect(p->left_hash, effect);
    if (p->keeps_text)
        trace_effect(&p->left, effect);
    history_add(p->history, effect);
    if (p->hear != NULL)
        p->hear(p->ctx, effect);
}

static void on_right(void *ctx, const struct fl_effect *effect)
{
    struct pair *p = ctx;

    p->right_hash = trace_hash_effect(p->right_hash, effect);
    if (p->keeps_text)
        trace_effect(&p->right, effect);
}

/* Equal states must have equal snapshots; continue with the loaded machine. */
void pair_reload(struct pair *p)
{
    struct fl_machine *loaded = reload(p->machine, hash_key);

    if (loaded == NULL) {
        snprintf(p->why, sizeof p->why,
                 "a snapshot cannot be loaded, or saving it again gives different data");
        return;
    }
    fl_machine_free(p->machine);
    p->machine = loaded;
    fl_machine__set_work(loaded, p->work, p->holder_scan_max);
    count_by_prefix(loaded);
}

void pair_look(struct pair *p)
{
    fl_buf_clear(&p->left);
    fl_buf_clear(&p->right);
    trace_machine(&p->left, p->machine);
    model_describe(p->model, &p->right);
    if (p->left.len != p->right.len || memcmp(p->left.data, p->right.data, p->left.len) != 0)
        snprintf(p->why, sizeof p->why, "the states of machine and model differ");
    else
        fl_machine_check(p->machine, p->why, sizeof p->why);
}

void pair_apply(struct pair *p, uint64_t index, uint64_t term, const struct fl_batch *batch,
                const void *data, size_t len)
{
    p->left_hash = p->right_hash = 0;
    history_begin_entry(p->history, batch);
    if (fl_machine_apply(p->machine, index, term, data, len, on_left, p) < 0)
        snprintf(p->why, sizeof p->why, "the machine refuses a valid batch");
    (void)fl_machine_count_usage_prefixes(p->machine, 1);
    model_apply(p->model, index, term, batch, on_right, p);
    if (p->why[0] == '\0' && history_fault(p->history) != NULL)
        snprintf(p->why, sizeof p->why, "%s", history_fault(p->history));
    if (p->why[0] == '\0' && p->left_hash != p->right_hash)
        snprintf(p->why, sizeof p->why, "the effects of machine and model differ");
}

void pair_step(struct pair *p, uint64_t index, const struct step *step)
{
    struct fl_batch batch = {step->level != 0 ? step->level : fl_format_level, step->now_ms,
                             (struct fl_command *)step->commands, step->n};
    struct fl_buf bytes = FL_BUF_INIT;

    if (step->reload)
        pair_reload(p);
    fl_buf_clear(&p->left);
    fl_buf_clear(&p->right);
    fl_batch_begin(&bytes, batch.level, step->now_ms);
    for (size_t i = 0; i < step->n; i++)
        fl_batch_add(&bytes, &step->commands[i]);
    pair_apply(p, index, step->term, &batch, bytes.data, bytes.len);
    fl_buf_deinit(&bytes);
    if (step->look && p->why[0] == '\0')
        pair_look(p);
}

/* --- Without the model --- */

#define TABLE(version, id_of_us, lines)                                                            \
    FL_STR("table 00000000000000aa\nversion " version "\ncoordinator us\n"                         \
           "cluster eu eu:1 id=00000000000000e1\ncluster us us:1 id=" id_of_us "\n"                \
           "prefix * eu\n" lines)

static void ignore(void *ctx, const struct fl_effect *effect)
{
    (void)ctx, (void)effect;
}

/* `table` may be empty. */
static void apply_alone(struct pair *p, uint32_t after_ms, struct fl_str table)
{
    struct fl_machine *m = p->machine;
    struct fl_buf bytes = FL_BUF_INIT;

    if (p->why[0] != '\0')
        return;
    fl_batch_begin(&bytes, fl_format_level, fl_machine_now_ms(m) + after_ms);
    if (table.len != 0)
        fl_batch_add(&bytes, &(struct fl_command){.type = FL_CMD_SET_PLACEMENT,
                                                  .instance = 0xe1,
                                                  .placement = table});
    if (fl_machine_apply(m, fl_machine_index(m) + 1, 1, bytes.data, bytes.len, ignore, NULL) < 0)
        snprintf(p->why, sizeof p->why, "the machine refuses a valid batch");
    else if (table.len != 0 && fl_machine_placement(m) == NULL)
        snprintf(p->why, sizeof p->why, "the machine refuses the placement table");
    else
        fl_machine_check(m, p->why, sizeof p->why);
    if (p->why[0] == '\0')
        pair_reload(p);
    fl_buf_deinit(&bytes);
}

void pair_displace(struct pair *p)
{
    apply_alone(p, 0, TABLE("1", "00000000000000e2", ""));
    apply_alone(p, 0, TABLE("2", "00000000000000e3", "prefix a us\n"));
    if (p->why[0] == '\0' && !fl_machine_is_elsewhere(p->machine, FL_STR("a")))
        snprintf(p->why, sizeof p->why, "the machine refuses the replacement");
    do
        apply_alone(p, FL_REPEAT_WITHIN_MS, FL_STR(""));
    while (p->why[0] == '\0' && fl_machine_has_backlog(p->machine));
}
