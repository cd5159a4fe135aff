/* The daemon's configuration file, and the same lines as its environment. */
#include "fuzz.h"

#include "base/error.h"
#include "daemon/options.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char name[] = "fencelockd", config[] = "--config";
    char *argv[] = {name, config, (char *)fuzz_file(data, size), NULL}, *environment[] = {NULL};
    const struct fl_option_sources sources = {3, argv, environment};
    struct fl_options options;
    char why[512] = "";

    fl_options_init(&options);
    if (fl_options_read(&options, &sources, why) != FL_OK)
        FL_REQUIRE(why[0] != '\0' && memchr(why, '\0', sizeof why) != NULL);
    fl_options_deinit(&options);
    return 0;
}

void fuzz_seeds(void)
{
    fuzz_seed_text("node_id = 1\ndir = /d\npeer = 1=a:1\npeer = 2=[::1]:2\ncluster = c\n"
                   "listen = *:3362\npeer_listen = 0.0.0.0:3363\nhttp_listen = 127.0.0.1:3364\n"
                   "log_format = json\nlog_level = debug\nrequire_placement = yes\n");
    fuzz_seed_text("gateway = yes\npeer = 1=a:1\nredis = a:1,x=b:2\nredis_password = s\n"
                   "strict_prefixes = a/,b/\nelection_timeout = 500\nsnapshot_every = 10\n"
                   "metrics_prefixes = a/,b/\nquota = a/ holds 7\n; comment\n");
    fuzz_seed_text("node_id = 1\ndir = /d\npeer = 1=a:1\ntls_cert = c\ntls_key = k\ntls_ca = a\n"
                   "tls_client_certs = required\ntls_peer_names = 1=x\ncredentials = f\n");
}
