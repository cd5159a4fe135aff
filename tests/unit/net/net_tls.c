#include "../test.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <openssl/pem.h>
#include <openssl/x509.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/error.h"
#include "cli/keys/certificate.h"
#include "net/conn.h"

/* The directory has two CAs, and all kinds of certificates. */
static char dir[64], other_dir[64];

static char ca[96], other_ca[96];

static void make(const char *in, const char *name, int64_t from_s, int64_t until_s)
{
    static const char *const hosts[] = {"127.0.0.1", "a.example"};
    struct certificate certificate = {.dir = in,
                                      .name = name,
                                      .hosts = hosts,
                                      .n_hosts = 2,
                                      .from_s = time(NULL) + from_s,
                                      .until_s = time(NULL) + until_s};
    char why[CERTIFICATE_ERROR_BYTES];

    if (!certificate_make(&certificate, why))
        fail_msg("%s", why);
}

static void make_all(void)
{
    char why[CERTIFICATE_ERROR_BYTES];

    strcpy(dir, "/tmp/fencelock-tls-XXXXXX");
    strcpy(other_dir, "/tmp/fencelock-tls-XXXXXX");
    assert_non_null(mkdtemp(dir));
    assert_non_null(mkdtemp(other_dir));
    snprintf(ca, sizeof ca, "%s/ca.crt", dir);
    snprintf(other_ca, sizeof other_ca, "%s/ca.crt", other_dir);
    assert_true(certificate_make_ca(dir, "Ours", time(NULL) - 10, time(NULL) + 1000, why));
    assert_true(certificate_make_ca(other_dir, "Theirs", time(NULL) - 10, time(NULL) + 1000, why));
    make(dir, "server", -10, 900);
    make(dir, "client", -10, 900);
    make(dir, "old", -100, -10);
    make(dir, "young", 500, 900);
    make(other_dir, "client", -10, 900);
}

static void remove_all(void)
{
    char command[256];

    snprintf(command, sizeof command, "rm -r %s %s", dir, other_dir);
    assert_int_equal(system(command), 0);
}

/* Loads the named certificate from the directory; NULL: none. */
static struct fl_tls *load(const char *in, const char *name, const char *trusted)
{
    char cert[96], key[96], why[FL_TLS_WHY_BYTES];
    struct fl_tls_files files = {.ca = trusted};
    struct fl_tls *tls;

    if (name != NULL) {
        snprintf(cert, sizeof cert, "%s/%s.crt", in, name);
        snprintf(key, sizeof key, "%s/%s.key", in, name);
        files.cert = cert;
        files.key = key;
    }
    if (fl_tls_new(&files, &tls, why) < 0)
        fail_msg("%s", why);
    return tls;
}

/* --- Two ends in one loop --- */

struct end {
    struct fl_conn *conn;
    size_t received;
    uint32_t sum;
    uint8_t first[2];
    char identity[64];
    bool is_open, is_closed;
    int error;
    char why[256];
};

static void on_open(struct fl_conn *c, void *ctx)
{
    struct end *end = ctx;

    end->conn = c;
    end->is_open = true;
    snprintf(end->identity, sizeof end->identity, "%s",
             fl_conn_identity(c) != NULL ? fl_conn_identity(c) : "-");
}

static int on_read(struct fl_conn *c, void *ctx, const uint8_t *data, size_t len)
{
    struct end *end = ctx;

    (void)c;
    for (size_t i = 0; i < len && end->received + i < sizeof end->first; i++)
        end->first[end->received + i] = data[i];
    end->received += len;
    for (size_t i = 0; i < len; i++)
        end->sum = end->sum * 31 + data[i];
    return FL_OK;
}

static void on_close(struct fl_conn *c, void *ctx, int error, const char *why)
{
    struct end *end = ctx;

    (void)c;
    end->is_closed = true;
    end->error = error;
    snprintf(end->why, sizeof end->why, "%s", why);
}

static const struct fl_conn_handler handler = {
    .on_open = on_open, .on_read = on_read, .on_close = on_close};

/* A listener, and the connections that it refused. */
struct rig {
    struct fl_loop *loop;
    struct fl_conn_listener *listener;
    struct fl_tls_terms door, dial;
    struct end server, client;
    char address[32], refused[256];
    unsigned n_refused;
};

static void on_refused(void *ctx, const char *peer, const char *why)
{
    struct rig *rig = ctx;

    assert_non_null(strstr(peer, "127.0.0.1:"));
    snprintf(rig->refused, sizeof rig->refused, "%s", why);
    rig->n_refused++;
}

static void set_up(struct rig *rig, struct fl_tls *server, struct fl_tls *client)
{
    char why[256];

    *rig = (struct rig){.loop = fl_loop_new(),
                        .door = {.tls = server,
                                 .protocol = "h2",
                                 .demand = FL_TLS_OPTIONAL_CLIENT_CERT,
                                 .refused = on_refused},
                        .dial = {.tls = client, .protocol = "h2"}};
    rig->door.ctx = rig;
    assert_int_equal(
        fl_conn_listen(rig->loop, "127.0.0.1:0", &handler, &rig->server, &rig->listener, why),
        FL_OK);
    if (server != NULL)
        fl_conn_listener_use_tls(rig->listener, &rig->door);
    snprintf(rig->address, sizeof rig->address, "127.0.0.1:%u",
             fl_conn_listener_port(rig->listener));
}

static void tear_down(struct rig *rig)
{
    fl_conn_listener_close(rig->listener);
    if (rig->server.is_open && !rig->server.is_closed)
        fl_conn_close(rig->server.conn, FL_E_CLOSED, "done");
    if (!rig->client.is_closed)
        fl_conn_close(rig->client.conn, FL_E_CLOSED, "done");
    fl_loop_free(rig->loop);
    fl_tls_free(rig->door.tls);
    fl_tls_free(rig->dial.tls);
}

static void dial(struct rig *rig, const char *name)
{
    rig->client.conn = fl_conn_connect(rig->loop, rig->address, 5000, &handler, &rig->client);
    assert_non_null(rig->client.conn);
    if (rig->dial.tls != NULL)
        fl_conn_use_tls(rig->client.conn, &rig->dial, name);
}

#define RUN_UNTIL(rig, condition)                                                                  \
    while (!(condition))                                                                           \
    uv_run(fl_loop_uv((rig)->loop), UV_RUN_ONCE)

/* Both ends get the peer's identity, and exchange a megabyte. */
TEST(both_ends_get_the_identity_of_the_peer)
{
    static uint8_t data[1000000];
    struct rig rig;
    uint32_t sum = 0;

    set_up(&rig, load(dir, "server", ca), load(dir, "client", ca));
    dial(&rig, NULL);
    RUN_UNTIL(&rig, rig.server.is_open && rig.client.is_open);
    assert_string_equal(rig.server.identity, "client");
    assert_string_equal(rig.client.identity, "server");
    assert_true(fl_conn_matches_name(rig.client.conn, "127.0.0.1"));
    assert_true(fl_conn_matches_name(rig.client.conn, "a.example"));
    assert_true(fl_conn_matches_name(rig.client.conn, "a.example."));
    assert_false(fl_conn_matches_name(rig.client.conn, "a.examples"));
    assert_false(fl_conn_matches_name(rig.client.conn, "b.example"));
    assert_false(fl_conn_matches_name(rig.client.conn, "127.0.0.2"));
    assert_true(fl_tls_matches_name(rig.door.tls, "a.example"));
    assert_false(fl_tls_matches_name(rig.door.tls, "b.example"));
    for (size_t i = 0; i < sizeof data; i++) {
        data[i] = (uint8_t)(i * i);
        sum = sum * 31 + data[i];
    }
    /* A gentle close sends for only one second, so leave it no more than the kernel takes. */
    assert_int_equal(fl_conn_write(rig.client.conn, data, sizeof data - 100), FL_OK);
    RUN_UNTIL(&rig, rig.server.received == sizeof data - 100 || rig.server.is_closed);
    assert_int_equal(fl_conn_write(rig.client.conn, data + sizeof data - 100, 100), FL_OK);
    fl_conn_close_gently(rig.client.conn, "said all");
    RUN_UNTIL(&rig, rig.server.is_closed && rig.client.is_closed);
    assert_int_equal(rig.server.received, sizeof data);
    assert_int_equal(rig.server.sum, sum);
    assert_int_equal(rig.server.error, FL_E_CLOSED);
    tear_down(&rig);
}

/* Expects a refused connection, and the error messages of both sides. `server` or `client` NULL:
 * this side uses no TLS. */
static void expect_refusal(struct fl_tls *server, struct fl_tls *client, const char *name,
                           const char *at_client, const char *at_server)
{
    struct rig rig;

    set_up(&rig, server, client);
    if (server != NULL && client != NULL)
        rig.door.demand = FL_TLS_REQUIRED_CLIENT_CERT;
    dial(&rig, name);
    /* With TLS 1.3, the client learns after its handshake that its certificate was rejected. */
    RUN_UNTIL(&rig, rig.client.is_closed);
    if (strstr(rig.client.why, at_client) == NULL)
        fail_msg("\"%s\" does not say \"%s\"", rig.client.why, at_client);
    if (at_server != NULL) {
        RUN_UNTIL(&rig, rig.n_refused > 0);
        if (strstr(rig.refused, at_server) == NULL)
            fail_msg("\"%s\" does not say \"%s\"", rig.refused, at_server);
        assert_false(rig.server.is_open);
    }
    tear_down(&rig);
}

TEST(refused_connections_report_the_reason)
{
    expect_refusal(load(dir, "server", ca), load(dir, NULL, ca), NULL,
                   "requires a client certificate", "the client sent no certificate");
    expect_refusal(load(dir, "server", ca), load(other_dir, "client", ca), NULL,
                   "it does not trust the CA", "CA \"Theirs\"");
    expect_refusal(load(dir, "server", ca), load(dir, "old", ca), NULL, "which has expired",
                   "its certificate expired on 20");
    expect_refusal(load(dir, "server", ca), load(dir, "young", ca), NULL, "see its log",
                   "is a clock wrong?");
    expect_refusal(load(dir, "server", ca), load(dir, "client", other_ca), NULL,
                   "signed by the untrusted CA \"Ours\"", "CA");
    expect_refusal(load(dir, "old", ca), load(dir, "client", ca), NULL,
                   "its certificate expired on 20", "expired");
    expect_refusal(load(dir, "server", ca), load(dir, "client", ca), "b.example",
                   "is for server, 127.0.0.1, a.example, not for b.example", "certificate");
}

/* Writes the CA's certificate, and a revocation list for one certificate. */
static void write_revocation(const char *name, const char *out)
{
    char path[128];
    X509 *authority, *revoked;
    X509_REVOKED *entry = X509_REVOKED_new();
    X509_CRL *list = X509_CRL_new();
    ASN1_TIME *now = X509_time_adj_ex(NULL, 0, -5, NULL),
              *next = X509_time_adj_ex(NULL, 1, 0, NULL);
    EVP_PKEY *key;
    FILE *file;

    file = fopen(ca, "r");
    authority = PEM_read_X509(file, NULL, NULL, NULL);
    fclose(file);
    snprintf(path, sizeof path, "%s/ca.key", dir);
    file = fopen(path, "r");
    key = PEM_read_PrivateKey(file, NULL, NULL, NULL);
    fclose(file);
    snprintf(path, sizeof path, "%s/%s.crt", dir, name);
    file = fopen(path, "r");
    revoked = PEM_read_X509(file, NULL, NULL, NULL);
    fclose(file);
    assert_true(X509_REVOKED_set_serialNumber(entry, X509_get_serialNumber(revoked)));
    assert_true(X509_REVOKED_set_revocationDate(entry, now));
    assert_true(X509_CRL_add0_revoked(list, entry));
    assert_true(X509_CRL_set_version(list, 1));
    assert_true(X509_CRL_set_issuer_name(list, X509_get_subject_name(authority)));
    assert_true(X509_CRL_set1_lastUpdate(list, now) && X509_CRL_set1_nextUpdate(list, next));
    assert_true(X509_CRL_sign(list, key, EVP_sha256()));
    file = fopen(out, "w");
    assert_true(PEM_write_X509(file, authority) && PEM_write_X509_CRL(file, list));
    fclose(file);
    ASN1_TIME_free(now);
    ASN1_TIME_free(next);
    X509_CRL_free(list);
    X509_free(authority);
    X509_free(revoked);
    EVP_PKEY_free(key);
}

TEST(a_revoked_certificate_is_refused)
{
    char listed[128];
    struct rig rig;

    snprintf(listed, sizeof listed, "%s/listed.pem", dir);
    make(dir, "stolen", -10, 900);
    write_revocation("stolen", listed);
    expect_refusal(load(dir, "server", listed), load(dir, "stolen", ca), NULL, "which was revoked",
                   "its certificate was revoked");
    set_up(&rig, load(dir, "server", listed), load(dir, "client", ca));
    dial(&rig, NULL);
    RUN_UNTIL(&rig, rig.server.is_open);
    tear_down(&rig);
}

static void expect_trust(const char *in, const char *server, const char *client,
                         const char *trusted)
{
    struct rig rig;

    set_up(&rig, load(in, server, trusted), load(in, client, trusted));
    dial(&rig, NULL);
    RUN_UNTIL(&rig, (rig.server.is_open && rig.client.is_open) || rig.client.is_closed);
    if (rig.client.is_closed)
        fail_msg("%s", rig.client.why);
    tear_down(&rig);
}

/* `fencelock cert ca --renew`, then --drop-old when all certificates are from the new CA. */
TEST(a_new_ca_signs_while_both_are_trusted)
{
    char changing[80], trusted[96], why[CERTIFICATE_ERROR_BYTES];
    int64_t now_s = time(NULL);

    snprintf(changing, sizeof changing, "%s/changing", dir);
    snprintf(trusted, sizeof trusted, "%s/ca.crt", changing);
    assert_int_equal(mkdir(changing, 0700), 0);
    assert_true(certificate_make_ca(changing, "First", now_s - 10, now_s + 1000, why));
    make(changing, "old", -10, 900);
    assert_true(certificate_renew_ca(changing, "Second", now_s - 10, now_s + 1000, why));
    make(changing, "new", -10, 900);
    expect_trust(changing, "old", "new", trusted);
    expect_trust(changing, "new", "old", trusted);
    assert_true(certificate_drop_old_cas(changing, why));
    expect_trust(changing, "new", "new", trusted);
    expect_refusal(load(changing, "new", trusted), load(changing, "old", trusted), NULL,
                   "it does not trust the CA", "CA \"First\"");
}

/* ALPN: data of one protocol never reaches the handler of another. */
TEST(another_protocol_is_refused)
{
    struct rig rig;

    set_up(&rig, load(dir, "server", ca), load(dir, "client", ca));
    rig.dial.protocol = "http/1.1";
    dial(&rig, NULL);
    RUN_UNTIL(&rig, rig.client.is_closed && rig.n_refused > 0);
    assert_non_null(strstr(rig.client.why, "it speaks another protocol"));
    assert_false(rig.server.is_open);
    tear_down(&rig);

    set_up(&rig, load(dir, "server", ca), load(dir, "client", ca));
    rig.dial.protocol = NULL; /* none is named at all */
    dial(&rig, NULL);
    RUN_UNTIL(&rig, rig.client.is_closed && rig.n_refused > 0);
    assert_false(rig.server.is_open);
    tear_down(&rig);
}

/* If only one side uses TLS, both report it, and no data reaches the handler. */
TEST(a_side_without_tls_is_reported)
{
    static const char greeting[] = "PRI * HTTP/2.0";
    struct rig rig;

    set_up(&rig, load(dir, "server", ca), NULL);
    dial(&rig, NULL);
    RUN_UNTIL(&rig, rig.client.is_open);
    assert_int_equal(fl_conn_write(rig.client.conn, greeting, sizeof greeting), FL_OK);
    RUN_UNTIL(&rig, rig.client.is_closed);
    assert_non_null(strstr(rig.refused, "does not use TLS"));
    assert_true(fl_tls_is_answer(rig.client.first, rig.client.received));
    assert_false(rig.server.is_open);
    tear_down(&rig);

    set_up(&rig, NULL, load(dir, NULL, ca));
    dial(&rig, NULL);
    RUN_UNTIL(&rig, rig.server.is_open);
    assert_int_equal(fl_conn_write(rig.server.conn, greeting, sizeof greeting), FL_OK);
    RUN_UNTIL(&rig, rig.client.is_closed);
    assert_int_equal(rig.client.error, FL_E_TLS);
    assert_string_equal(rig.client.why, "it does not use TLS on this port");
    tear_down(&rig);
}

/* Connections without a handshake do not block others. */
TEST(silent_connections_do_not_block_others)
{
    enum { SILENT = 1200 };
    const struct rlimit many = {4 * SILENT, 4 * SILENT};
    static int silent[SILENT];
    struct sockaddr_in to = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    struct rig rig;

    assert_int_equal(setrlimit(RLIMIT_NOFILE, &many), 0);
    set_up(&rig, load(dir, "server", ca), load(dir, "client", ca));
    to.sin_port = htons((uint16_t)fl_conn_listener_port(rig.listener));
    for (int i = 0; i < SILENT; i++) {
        silent[i] = socket(AF_INET, SOCK_STREAM, 0);
        assert_int_equal(connect(silent[i], (struct sockaddr *)&to, sizeof to), 0);
    }
    fl_loop_budget(rig.loop)->bytes_max = SILENT * 1024;
    dial(&rig, NULL);
    RUN_UNTIL(&rig, rig.server.is_open);
    assert_true(fl_loop_budget(rig.loop)->n_evicted > 0);
    for (int i = 0; i < SILENT; i++)
        close(silent[i]);
    tear_down(&rig);
}

/* No handshake is computed for a client that has disconnected, and it does not count as refused. */
TEST(no_handshake_for_disconnected_clients)
{
    static const uint8_t begun[] = {0x16, 0x03, 0x01, 0x00, 0x02, 0x00, 0x00}; /* no hello */
    struct sockaddr_in to = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    struct rig rig;
    int fd = socket(AF_INET, SOCK_STREAM, 0);

    set_up(&rig, load(dir, "server", ca), load(dir, "client", ca));
    to.sin_port = htons((uint16_t)fl_conn_listener_port(rig.listener));
    assert_int_equal(connect(fd, (struct sockaddr *)&to, sizeof to), 0);
    assert_int_equal(write(fd, begun, sizeof begun), sizeof begun);
    close(fd);
    RUN_UNTIL(&rig, rig.server.is_closed);
    assert_string_equal(rig.server.why, "the peer closed the connection during the TLS handshake");
    assert_int_equal(rig.n_refused, 0);
    dial(&rig, NULL);
    RUN_UNTIL(&rig, rig.server.is_open);
    tear_down(&rig);
}

/* --- Files that change --- */

static void copy(const char *from, const char *to, size_t most)
{
    char in[128], out[128], text[4096];
    FILE *file;
    size_t n;

    snprintf(in, sizeof in, "%s/%s", dir, from);
    snprintf(out, sizeof out, "%s/%s", dir, to);
    file = fopen(in, "r");
    assert_non_null(file);
    n = fread(text, 1, most < sizeof text ? most : sizeof text, file);
    fclose(file);
    file = fopen(out, "w");
    assert_non_null(file);
    assert_int_equal(fwrite(text, 1, n, file), n);
    fclose(file);
}

static void link_to(const char *from, const char *to)
{
    char link[128], fresh[128];

    snprintf(link, sizeof link, "%s/%s", dir, from);
    snprintf(fresh, sizeof fresh, "%s/fresh", dir);
    assert_int_equal(symlink(to, fresh), 0);
    assert_int_equal(rename(fresh, link), 0);
}

/* Kubernetes mounts a Secret as links through a directory link, and replaces only the latter. */
TEST(a_changed_secret_of_kubernetes_is_noticed)
{
    char why[FL_TLS_WHY_BYTES];
    struct fl_tls *tls;

    link_to("..data", dir);
    link_to("tls.crt", "..data/client.crt");
    link_to("tls.key", "..data/client.key");
    tls = load(dir, "tls", ca);
    assert_int_equal(fl_tls_refresh(tls, why), 0);
    link_to("..data", other_dir);
    assert_int_equal(fl_tls_refresh(tls, why), 1);
    fl_tls_free(tls);
}

/* If the new files are incomplete or do not match, the old ones stay in use. */
TEST(invalid_files_leave_the_old_ones_in_use)
{
    char why[FL_TLS_WHY_BYTES];
    struct fl_tls_state before, after;
    struct fl_tls *tls;

    copy("server.crt", "changing.crt", SIZE_MAX);
    copy("server.key", "changing.key", SIZE_MAX);
    tls = load(dir, "changing", ca);
    fl_tls_state(tls, &before);
    assert_int_equal(fl_tls_refresh(tls, why), 0);

    copy("young.crt", "changing.crt", 200);
    assert_int_equal(fl_tls_refresh(tls, why), FL_E_INVALID);
    assert_non_null(strstr(why, "line 1 has a damaged, indented"));

    copy("young.crt", "changing.crt", SIZE_MAX);
    assert_int_equal(fl_tls_refresh(tls, why), FL_E_INVALID);
    assert_non_null(strstr(why, "does not match the certificate"));
    fl_tls_state(tls, &after);
    assert_int_equal(after.cert_from_s, before.cert_from_s);

    copy("young.key", "changing.key", SIZE_MAX);
    assert_int_equal(fl_tls_refresh(tls, why), 1);
    fl_tls_state(tls, &after);
    assert_true(after.cert_from_s > before.cert_from_s);
    fl_tls_free(tls);
}

TEST(new_files_are_read_after_a_lack_of_descriptors)
{
    char why[FL_TLS_WHY_BYTES];
    struct rlimit limit;
    struct fl_tls *tls;

    copy("server.crt", "renewed.crt", SIZE_MAX);
    copy("server.key", "renewed.key", SIZE_MAX);
    tls = load(dir, "renewed", ca);
    copy("young.crt", "renewed.crt", SIZE_MAX);
    copy("young.key", "renewed.key", SIZE_MAX);
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &limit), 0);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &(struct rlimit){0, limit.rlim_max}), 0);
    for (int i = 0; i < 3; i++)
        (void)fl_tls_refresh(tls, why);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &limit), 0);
    assert_int_equal(fl_tls_refresh(tls, why), 1);
    fl_tls_free(tls);
}

TEST(the_earliest_date_of_a_chain_counts)
{
    char command[256];
    struct fl_tls_state leaf, chain;
    struct fl_tls *tls = load(dir, "server", ca);

    fl_tls_state(tls, &leaf);
    fl_tls_free(tls);
    make(dir, "middle", -500, 100);
    snprintf(command, sizeof command, "cd %s && cat server.crt middle.crt ca.crt > chain.crt", dir);
    assert_int_equal(system(command), 0);
    copy("server.key", "chain.key", SIZE_MAX);
    tls = load(dir, "chain", ca);
    fl_tls_state(tls, &chain);
    assert_true(chain.cert_until_s < leaf.cert_until_s);
    assert_int_equal((chain.cert_until_s - chain.cert_from_s) / 10, 60);
    fl_tls_free(tls);
}

/* As while one CA replaces another. */
TEST(the_earliest_date_of_several_cas_counts_in_any_order)
{
    static const char *const orders[] = {"1 2 3", "2 1 3", "3 2 1"};
    char path[96], command[256], why[CERTIFICATE_ERROR_BYTES];
    int64_t now_s = time(NULL);

    for (int i = 1; i <= 3; i++) {
        snprintf(path, sizeof path, "%s/%d", dir, i);
        assert_int_equal(mkdir(path, 0700), 0);
        assert_true(certificate_make_ca(path, strrchr(path, '/') + 1, now_s, now_s + i * 100, why));
    }
    snprintf(path, sizeof path, "%s/several.crt", dir);
    for (size_t i = 0; i < sizeof orders / sizeof *orders; i++) {
        struct fl_tls_state state;
        struct fl_tls *tls;

        snprintf(command, sizeof command, "cd %s && for i in %s; do cat $i/ca.crt; done > %s", dir,
                 orders[i], path);
        assert_int_equal(system(command), 0);
        tls = load(dir, NULL, path);
        fl_tls_state(tls, &state);
        fl_tls_free(tls);
        assert_int_equal(state.n_cas, 3);
        assert_int_equal(state.ca_until_s, now_s + 100);
    }
}

int main(void)
{
    int failed;

    make_all();
    failed = fl_test_run("net_tls");
    remove_all();
    return failed;
}
