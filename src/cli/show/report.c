#include "cli/show/report.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/str.h"

void cli_print_field(const char *before, const json_t *object, const char *key, const char *after)
{
    struct fl_str text = fl_str_from(json_string_value(json_object_get(object, key)));
    char shown[2100];

    printf("%s%s%s", before, fl_str_escape(text, shown, sizeof shown), after);
}

/* ---- The verdict ---- */

const struct fl_node_status *cli_working_leader(const struct fl_cluster_status *status)
{
    const struct fl_verdict *verdict = fl_cluster_verdict(status);

    return verdict == NULL || verdict->leader_id != 0 ? cli_leader(status) : NULL;
}

static json_t *bare_verdict(const char *level, const char *summary)
{
    return json_pack("{s:s, s:s, s:[]}", "level", level, "summary", summary, "problems");
}

json_t *cli_verdict_json(const struct fl_cluster_status *status)
{
    const struct fl_verdict *verdict = fl_cluster_verdict(status);
    json_t *problems;

    if (status == NULL)
        return bare_verdict("critical", "no node answers");
    if (verdict == NULL && cli_leader(status) == NULL)
        return bare_verdict("critical", "this endpoint cannot reach a leader");
    if (verdict == NULL)
        return bare_verdict("unknown", "health unknown: this endpoint runs an earlier release");
    problems = json_array();
    for (size_t i = 0; i < verdict->n_problems; i++) {
        const struct fl_problem *problem = &verdict->problems[i];

        json_array_append_new(problems, json_pack("{s:s, s:s, s:s, s:s}", "level", problem->level,
                                                  "kind", problem->kind, "text", problem->text,
                                                  "next_step", problem->next_step));
    }
    return json_pack("{s:s, s:s, s:s, s:i, s:i, s:o}", "level", verdict->level, "summary",
                     verdict->summary, "cluster", verdict->cluster, "voters", (int)verdict->voters,
                     "voters_up", (int)verdict->voters_up, "problems", problems);
}

static bool has_level(const json_t *object, const char *level)
{
    return fl_str_equal(fl_str_from(json_string_value(json_object_get(object, "level"))),
                        fl_str_from(level));
}

const char *cli_problem_label(const json_t *problem)
{
    if (has_level(problem, "critical"))
        return "Critical: ";
    return has_level(problem, "notice") ? "Notice: " : "Warning: ";
}

void cli_print_verdict(const json_t *verdict)
{
    const json_t *problems = json_object_get(verdict, "problems");

    if (json_object_get(verdict, "cluster") != NULL)
        cli_print_field("Cluster ", verdict, "cluster", ": ");
    cli_print_field("", verdict, "summary", "\n");
    for (size_t i = 0; i < json_array_size(problems); i++) {
        const json_t *problem = json_array_get(problems, i);

        cli_print_field(cli_problem_label(problem), problem, "text", "\n");
        cli_print_field("  ", problem, "next_step", "\n");
    }
    putchar('\n');
}

int cli_verdict_exit_code(const json_t *verdict)
{
    static const char *const levels[] = {"ok", "warning", "critical"};
    int code = 0;

    while (code < (int)FL_ARRAY_LEN(levels) && !has_level(verdict, levels[code]))
        code++;
    return code;
}

/* ---- Lists ---- */

json_t *cli_claim_json(const struct fl_claim_item *item)
{
    json_t *row = json_pack("{s:s, s:s, s:s, s:s, s:s, s:I, s:I, s:I}", "name", item->name, "state",
                            item->state, "client", item->client, "session_id", item->session_id,
                            "mode", item->mode, "token", (json_int_t)item->token, "for_ms",
                            (json_int_t)item->for_ms, "waiters", (json_int_t)item->waiters);

    return cli_mark_longer(row, item->may_be_longer);
}

json_int_t cli_number_of(const json_t *object, const char *key)
{
    return json_integer_value(json_object_get(object, key));
}

void cli_add_to_number(json_t *object, const char *key, json_int_t n)
{
    json_object_set_new(object, key, json_integer(cli_number_of(object, key) + n));
}

void cli_rank_row(json_t *rows, json_t *row, const char *key, bool is_descending, size_t max)
{
    json_int_t number = json_integer_value(json_object_get(row, key));
    size_t place = json_array_size(rows);

    for (; place > 0; place--) {
        json_int_t before =
            json_integer_value(json_object_get(json_array_get(rows, place - 1), key));

        if (is_descending ? before >= number : before <= number)
            break;
    }
    json_array_insert_new(rows, place, row);
    if (json_array_size(rows) > max)
        json_array_remove(rows, max);
}

json_t *cli_time_json(uint64_t unix_ms)
{
    time_t then = (time_t)(unix_ms / 1000);
    char text[32];
    struct tm utc;

    strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%SZ", gmtime_r(&then, &utc));
    return json_string(text);
}

void cli_add_gap(json_t *document, const char *list, const char *why)
{
    json_array_append_new(json_object_get(document, "incomplete"),
                          json_pack("{s:s, s:s}", "list", list, "why", why));
}

json_t *cli_other_homes_json(const struct fl_other_homes *homes)
{
    json_t *names = json_array();

    for (size_t i = 0; i < homes->n; i++)
        json_array_append_new(names, json_string(homes->names[i]));
    return names;
}

void cli_note_other_homes(const json_t *document)
{
    const json_t *homes = json_object_get(document, "other_homes");

    fl_output_flush();
    for (size_t i = 0; i < json_array_size(homes); i++)
        cli_error("this list does not include cluster %s: to query that cluster, pass its "
                  "addresses in --endpoints",
                  json_string_value(json_array_get(homes, i)));
}

void cli_mark_fast_locks(struct fl_client *client, json_t *document)
{
    bool has_redis;

    if (fl_cluster_has_redis(client, &has_redis, NULL) < 0 || has_redis)
        json_object_set_new(document, "omits_fast_locks", json_true());
}

void cli_note_fast_locks(const json_t *document)
{
    fl_output_flush();
    if (json_is_true(json_object_get(document, "omits_fast_locks")))
        cli_error("this list omits fast locks: see them with fencelock ls --tier fast");
}
