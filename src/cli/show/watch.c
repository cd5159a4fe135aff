#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/str.h"
#include "cli/cli.h"

static const char *kind_text(int kind)
{
    switch (kind) {
    case FL_WATCH_PRESENT:
        return "held";
    case FL_WATCH_GRANTED:
        return "granted";
    case FL_WATCH_ENDED:
        return "ended";
    case FL_WATCH_CAUGHT_UP:
        return "caught-up";
    default:
        return "unknown";
    }
}

static bool print_event(void *ctx, const struct fl_watch_event *event)
{
    const struct cli_common *common = ctx;
    const char *value = fl_watch_event_value(event);
    const char *detail = event->cause[0] != '\0' ? event->cause : value;
    char name[2100], client[600], shown[4200];

    if (common->json) {
        cli_print_json(json_pack("{s:s, s:s, s:s, s:I, s:I, s:s, s:s, s:s*}", "kind",
                                 kind_text(event->kind), "name", event->name, "client",
                                 event->client, "token", (json_int_t)event->token, "index",
                                 (json_int_t)event->index, "mode", cli_mode_text(event->mode),
                                 "cause", event->cause, "value", value[0] != '\0' ? value : NULL));
    } else if (event->kind != FL_WATCH_CAUGHT_UP) {
        printf("%-8s %s  token %" PRIu64 "  %s%s%s\n", kind_text(event->kind),
               fl_str_escape(fl_str_from(event->name), name, sizeof name), event->token,
               fl_str_escape(fl_str_from(event->client), client, sizeof client),
               detail[0] != '\0' ? "  " : "",
               fl_str_escape(fl_str_from(detail), shown, sizeof shown));
    }
    fl_output_flush();
    return !ferror(stdout);
}

static int watch(struct cli_common *common, int argc, char **argv)
{
    bool is_prefix = false;
    const struct cli_option options[] = {{"prefix", cli_flag, &is_prefix}, {0}};
    struct fl_error_info error;

    if (!cli_parse_and_connect(common, argc, argv, options, 1, "NAME") ||
        (is_prefix && !cli_parse_prefix(common, argv[optind])))
        return common->exit_code;
    if (!is_prefix)
        cli_warn_about_list(argv[optind]);
    return fl_watch(common->client, argv[optind], is_prefix, print_event, common, &error) < 0
               ? cli_request_error(common, &error)
               : 0;
}

const struct cli_command cli_watch = {
    .name = "watch",
    .summary = "print each grant and release as it happens",
    .help =
        "Usage: fencelock watch NAME [--prefix] [OPTIONS]\n"
        "\n"
        "Prints the current holders of the lock NAME, and then each grant and release as\n"
        "it happens, until you press Ctrl-C.\n"
        "\n"
        "Options:\n"
        "  --prefix                   watch all locks whose names begin with NAME\n" CLI_COMMON_HELP
        "\n"
        "Examples:\n"
        "  fencelock watch payout/INV-55102\n"
        "  fencelock watch --prefix payout/ --json\n",
    .run = watch,
};
