/* `fencelock dev`: clusters on this machine, for tests and development. */
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <limits.h>
#include <netinet/in.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/buf.h"
#include "base/clock.h"
#include "base/value.h"
#include "cli/cli.h"
#include "cli/dev/dev_redis.h"
#include "cli/keys/certificate.h"

#define CLUSTERS_MAX     4
#define CLUSTER_SIZE_MAX 9
#define READY_MS_MAX     120000 /* generous, for busy machines */
#define STOP_MS_MAX      10000
#define NODE_ARGS_FIXED  26
#define NODE_ARGS_MAX    (NODE_ARGS_FIXED + 4 * CLUSTER_SIZE_MAX)
#define PORT_DEFAULT     3362
#define CERT_VALID_S     (90LL * 86400)
#define CA_VALID_S       (3650LL * 86400)
#define PORT_STEP        10  /* node 1 at 3362 to 3364, node 2 at 3372 to 3374, ... */
#define CLUSTER_STEP     100 /* cluster c1 from 3362, c2 from 3462, ... */
#define DEV_CLIENT       "developer"
#define DISK_RESERVE     "8388608" /* an eighth of the default: all nodes share one laptop's disk */

struct dev_cluster {
    char name[8];           /* "dev"; with several clusters "c1" and so on */
    struct dev_node *nodes; /* dev->cluster_size, with the IDs 1 and so on */
    char endpoints[CLUSTER_SIZE_MAX * 24];
    bool has_table; /* a placement table */
};

struct dev_node {
    const struct dev_cluster *cluster;
    unsigned id;
    char name[24]; /* "1"; with several clusters "c2-1" */
    unsigned grpc_port, peer_port, http_port;
    pid_t pid; /* 0: not running */
    int ready; /* its standard output, until it reports that it is ready; -1: it is ready */
    char dir[FL_PATH_BYTES_MAX]; /* DIR/nodes/NAME */
};

/* Directories and ports of the nodes. Saved in DIR/dev.json, so that a restart with the same
 * directory has the same ports and data. */
struct dev {
    char dir[FL_PATH_BYTES_MAX - 80]; /* nodes get paths within it */
    bool is_temporary;                /* DIR is deleted on exit */
    unsigned n_clusters, cluster_size, n_nodes;
    struct dev_cluster clusters[CLUSTERS_MAX];
    struct dev_node nodes[CLUSTERS_MAX * CLUSTER_SIZE_MAX]; /* cluster by cluster */
    bool has_tls; /* with certificates in `certs`: node-NAME of each node, and DEV_CLIENT */
    char certs[FL_PATH_BYTES_MAX]; /* DIR/certs */
};

struct dev_options {
    const char *dir;
    unsigned n_clusters, cluster_size; /* 0: not given */
    int port;                          /* -1: not given */
    bool with_tls;
};

struct dev_run {
    const struct cli_common *common;
    struct dev dev;
    struct dev_redis redis;
    const char *log_level;
    char daemon[PATH_MAX];
    int signals;
    bool is_stopping;
};

/* ---- The directory, ports and certificates ---- */

static bool report_errno(const char *what)
{
    cli_error("%s: %s", what, strerror(errno));
    return false;
}

static bool make_dir(const char *path)
{
    return mkdir(path, 0700) == 0 || errno == EEXIST ? true : report_errno(path);
}

/* Binds a socket to a loopback port (0: any free port) until this process ends, so that no other
 * process gets the port while the node is not running. SO_REUSEADDR on both sockets lets the node
 * listen on it. If the port is in use, the node reports it. */
static void reserve_port(unsigned *port)
{
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_addr.s_addr = htonl(INADDR_LOOPBACK),
                                  .sin_port = htons((uint16_t)*port)};
    socklen_t len = sizeof address;
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), on = 1;

    if (fd >= 0 && setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) == 0 &&
        bind(fd, (struct sockaddr *)&address, len) == 0 &&
        getsockname(fd, (struct sockaddr *)&address, &len) == 0)
        *port = ntohs(address.sin_port);
}

static void reserve_ports(struct dev *dev)
{
    for (unsigned i = 0; i < dev->n_nodes; i++) {
        reserve_port(&dev->nodes[i].grpc_port);
        reserve_port(&dev->nodes[i].peer_port);
        reserve_port(&dev->nodes[i].http_port);
    }
}

/* `first` is 0 for free ports. */
static void choose_ports(struct dev *dev, unsigned first)
{
    for (unsigned i = 0; i < dev->n_nodes; i++) {
        unsigned offset = i / dev->cluster_size * CLUSTER_STEP + i % dev->cluster_size * PORT_STEP;

        dev->nodes[i].grpc_port = first == 0 ? 0 : first + offset;
        dev->nodes[i].peer_port = first == 0 ? 0 : first + offset + 1;
        dev->nodes[i].http_port = first == 0 ? 0 : first + offset + 2;
    }
}

static void set_size(struct dev *dev, unsigned n_clusters, unsigned cluster_size)
{
    dev->n_clusters = n_clusters;
    dev->cluster_size = cluster_size;
    dev->n_nodes = n_clusters * cluster_size;
}

static void name_nodes(struct dev *dev)
{
    bool is_alone = dev->n_clusters == 1;

    for (unsigned i = 0; i < dev->n_clusters; i++) {
        struct dev_cluster *cluster = &dev->clusters[i];

        snprintf(cluster->name, sizeof cluster->name, is_alone ? "dev" : "c%u", i + 1);
        cluster->nodes = &dev->nodes[i * dev->cluster_size];
        for (unsigned k = 0; k < dev->cluster_size; k++) {
            struct dev_node *node = &cluster->nodes[k];
            size_t len = strlen(cluster->endpoints);

            node->cluster = cluster;
            node->id = k + 1;
            snprintf(node->name, sizeof node->name, "%s%s%u", is_alone ? "" : cluster->name,
                     is_alone ? "" : "-", node->id);
            snprintf(cluster->endpoints + len, sizeof cluster->endpoints - len, "%s127.0.0.1:%u",
                     k > 0 ? "," : "", node->grpc_port);
        }
    }
}

static bool save(const struct dev *dev)
{
    char path[PATH_MAX];
    json_t *nodes = json_array(),
           *document = json_pack("{s:i, s:o}", "clusters", (int)dev->n_clusters, "nodes", nodes);
    int r;

    for (unsigned i = 0; i < dev->n_nodes; i++)
        json_array_append_new(nodes, json_pack("{s:s, s:i, s:i, s:i}", "name", dev->nodes[i].name,
                                               "grpc_port", (int)dev->nodes[i].grpc_port,
                                               "peer_port", (int)dev->nodes[i].peer_port,
                                               "http_port", (int)dev->nodes[i].http_port));
    snprintf(path, sizeof path, "%s/dev.json", dev->dir);
    r = json_dump_file(document, path, JSON_INDENT(2));
    json_decref(document);
    return r == 0 ? true : report_errno(path);
}

static bool load_nodes(struct dev *dev, json_t *document)
{
    json_t *nodes = json_object_get(document, "nodes");
    size_t n = json_array_size(nodes);
    int n_clusters = 0;

    if (json_unpack(document, "{s:i}", "clusters", &n_clusters) < 0 || n_clusters < 1 ||
        n_clusters > CLUSTERS_MAX || n == 0 || n % (unsigned)n_clusters != 0 ||
        n / (unsigned)n_clusters > CLUSTER_SIZE_MAX)
        return false;
    set_size(dev, (unsigned)n_clusters, (unsigned)n / (unsigned)n_clusters);
    for (size_t i = 0; i < n; i++) {
        int grpc = 0, peer = 0, http = 0;

        if (json_unpack(json_array_get(nodes, i), "{s:i, s:i, s:i}", "grpc_port", &grpc,
                        "peer_port", &peer, "http_port", &http) < 0 ||
            grpc <= 0 || grpc > 65535 || peer <= 0 || peer > 65535 || http <= 0 || http > 65535)
            return false;
        dev->nodes[i].grpc_port = (unsigned)grpc;
        dev->nodes[i].peer_port = (unsigned)peer;
        dev->nodes[i].http_port = (unsigned)http;
    }
    return true;
}

/* False: `document` is not a dev.json of release a5448a7, whose nodes had an "id". */
static bool explain_conversion(const struct dev *dev, json_t *document)
{
    int id, port;

    if (json_unpack(document, "{s:[{s:i, s:i}]!}", "nodes", "id", &id, "peer_port", &port) < 0)
        return false;
    fprintf(stderr,
            "fencelock: %s was written by an earlier release (a5448a7). To keep its locks and "
            "tokens, run in that directory:\n"
            "  mkdir -p converted/nodes/1\n"
            "  fencelock convert nodes/*/data --cluster dev --node-id 1 --dir "
            "converted/nodes/1/data --peer 1=127.0.0.1:%d\n"
            "  fencelock dev --nodes 1 --dir converted --port %d\n",
            dev->dir, port, port - 1);
    return true;
}

/* 1: loaded; 0: no file; -1: an error was reported. */
static int load(struct dev *dev, const struct dev_options *options)
{
    char path[PATH_MAX];
    json_error_t error;
    json_t *document;
    bool is_good;

    snprintf(path, sizeof path, "%s/dev.json", dev->dir);
    if (access(path, F_OK) < 0)
        return 0;
    document = json_load_file(path, 0, &error);
    if (explain_conversion(dev, document)) {
        json_decref(document);
        return -1;
    }
    is_good = document != NULL && load_nodes(dev, document);
    json_decref(document);
    if (!is_good) {
        cli_error("%s is damaged: to start again, delete the directory that contains it (all locks "
                  "are lost)",
                  path);
        return -1;
    }
    if ((options->n_clusters != 0 && options->n_clusters != dev->n_clusters) ||
        (options->cluster_size != 0 && options->cluster_size != dev->cluster_size) ||
        (options->port > 0 && (unsigned)options->port != dev->nodes[0].grpc_port)) {
        cli_error("%s was created with --clusters %u --nodes %u --port %u: omit these options, or "
                  "use another --dir",
                  dev->dir, dev->n_clusters, dev->cluster_size, dev->nodes[0].grpc_port);
        return -1;
    }
    return 1;
}

static bool choose_dir(struct dev *dev, const char *dir)
{
    const char *tmp = getenv("TMPDIR");
    char path[PATH_MAX];

    if (dir == NULL) {
        snprintf(dev->dir, sizeof dev->dir, "%s/fencelock-dev-XXXXXX",
                 tmp != NULL && tmp[0] != '\0' ? tmp : "/tmp");
        dev->is_temporary = mkdtemp(dev->dir) != NULL;
        return dev->is_temporary ? true : report_errno(dev->dir);
    }
    if (!make_dir(dir))
        return false;
    if (realpath(dir, path) == NULL)
        return report_errno(dir);
    if (strlen(path) >= sizeof dev->dir) {
        errno = ENAMETOOLONG;
        return report_errno("--dir");
    }
    strcpy(dev->dir, path);
    return true;
}

/* Locks DIR until this process ends, since a second `fencelock dev` would overwrite the PID files.
 * Nodes do not inherit the lock. Do not open this file again: the first close() releases the lock.
 */
static bool lock_dir(const struct dev *dev)
{
    struct flock lock;
    char path[PATH_MAX];
    int fd;

    snprintf(path, sizeof path, "%s/lock", dev->dir);
    fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0)
        return report_errno(path);
    do { /* try again if the other process has just ended */
        lock = (struct flock){.l_type = F_WRLCK, .l_whence = SEEK_SET};
        if (fcntl(fd, F_SETLK, &lock) == 0)
            return true;
        if ((errno != EACCES && errno != EAGAIN) || fcntl(fd, F_GETLK, &lock) < 0)
            return report_errno(path);
    } while (lock.l_type == F_UNLCK);
    cli_error("%s is in use by process %ld: stop that process, or use another --dir with "
              "--port 0",
              dev->dir, (long)lock.l_pid);
    return false;
}

static bool make_dirs(struct dev *dev)
{
    char path[PATH_MAX];

    snprintf(path, sizeof path, "%s/nodes", dev->dir);
    if (!make_dir(path))
        return false;
    for (unsigned i = 0; i < dev->n_nodes; i++) {
        struct dev_node *node = &dev->nodes[i];
        int n = snprintf(path, sizeof path, "%s/nodes/%s", dev->dir, node->name);

        if (n < 0 || (size_t)n >= sizeof node->dir || !make_dir(path))
            return false;
        memcpy(node->dir, path, (size_t)n + 1);
    }
    return true;
}

/* Renewed at each start, so that an old directory still works. */
static bool make_cert(const struct dev *dev, const char *name, bool is_node, char *error)
{
    static const char *const hosts[] = {"localhost", "127.0.0.1"};
    int64_t now_s = (int64_t)time(NULL);
    struct certificate certificate = {
        .dir = dev->certs,
        .name = name,
        .hosts = hosts,
        .n_hosts = is_node ? FL_ARRAY_LEN(hosts) : 0,
        .from_s = now_s,
        .until_s = now_s + CERT_VALID_S,
    };
    char path[PATH_MAX];

    snprintf(path, sizeof path, "%s/%s.crt", dev->certs, name);
    certificate.is_renewal = access(path, F_OK) == 0;
    return certificate_make(&certificate, error);
}

static bool make_certs(struct dev *dev, bool with_tls)
{
    char error[CERTIFICATE_ERROR_BYTES] = "", name[32];
    int64_t now_s = (int64_t)time(NULL);
    bool is_made;

    snprintf(dev->certs, sizeof dev->certs, "%s/certs", dev->dir);
    dev->has_tls = with_tls || certificate_has_ca(dev->certs);
    if (!dev->has_tls)
        return true;
    if (!make_dir(dev->certs))
        return false;
    is_made = certificate_has_ca(dev->certs) ||
              certificate_make_ca(dev->certs, "fencelock dev", now_s, now_s + CA_VALID_S, error);
    is_made = is_made && make_cert(dev, DEV_CLIENT, false, error);
    for (unsigned i = 0; i < dev->n_nodes && is_made; i++) {
        snprintf(name, sizeof name, "node-%s", dev->nodes[i].name);
        is_made = make_cert(dev, name, true, error);
    }
    if (!is_made)
        cli_error("%s", error);
    return is_made;
}

/* Locks DIR. Reads DIR/dev.json, or chooses ports and writes it. A directory with certificates
 * always uses TLS. False: an error was reported. */
static bool prepare(struct dev *dev, const struct dev_options *options)
{
    int loaded;

    if (!choose_dir(dev, options->dir) || !lock_dir(dev))
        return false;
    loaded = load(dev, options);
    if (loaded < 0)
        return false;
    if (loaded == 0) {
        unsigned n_clusters = options->n_clusters != 0 ? options->n_clusters : 1;
        unsigned size_default = n_clusters == 1 ? 5 : 3;

        set_size(dev, n_clusters,
                 options->cluster_size != 0 ? options->cluster_size : size_default);
        choose_ports(dev, options->port >= 0 ? (unsigned)options->port : PORT_DEFAULT);
    }
    reserve_ports(dev);
    name_nodes(dev);
    if (loaded == 0 && !save(dev))
        return false;
    return make_dirs(dev) && make_certs(dev, options->with_tls);
}

static int remove_one(const char *path, const struct stat *status, int type, struct FTW *walk)
{
    (void)status, (void)type, (void)walk;
    return remove(path);
}

/* Removes a temporary directory. */
static void delete_temporary_dir(const struct dev *dev)
{
    if (dev->is_temporary && nftw(dev->dir, remove_one, 16, FTW_DEPTH | FTW_PHYS) < 0)
        report_errno(dev->dir);
}

/* ---- Nodes ---- */

static char *printf_new(const char *format, ...) __attribute__((format(printf, 1, 2)));
static char *printf_new(const char *format, ...)
{
    char text[PATH_MAX + 64];
    va_list args;

    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    return fl_xstrdup(text);
}

/* A node that was ready once has data. It must not start without this data: it could vote twice. */
static void started_path(const struct dev_node *node, char path[PATH_MAX])
{
    snprintf(path, PATH_MAX, "%s/begun", node->dir);
}

static bool was_ready_before(const struct dev_node *node)
{
    char path[PATH_MAX];

    started_path(node, path);
    return access(path, F_OK) == 0;
}

static void mark_ready(const struct dev_node *node)
{
    char path[PATH_MAX];
    int fd;

    started_path(node, path);
    fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    if (fd >= 0)
        close(fd);
}

static char *cert_path(const struct dev *dev, const char *name, const char *suffix)
{
    return printf_new("%s/%s%s", dev->certs, name, suffix);
}

/* Returns the new number of arguments. */
static int add_tls_args(const struct dev *dev, const struct dev_node *node, char **argv, int n)
{
    char name[32];

    snprintf(name, sizeof name, "node-%s", node->name);
    argv[n++] = "--tls-cert";
    argv[n++] = cert_path(dev, name, ".crt");
    argv[n++] = "--tls-key";
    argv[n++] = cert_path(dev, name, ".key");
    argv[n++] = "--tls-ca";
    argv[n++] = cert_path(dev, CERTIFICATE_CA, ".crt");
    for (unsigned i = 0; i < dev->cluster_size; i++) { /* all nodes have the same address */
        argv[n++] = "--peer-name";
        argv[n++] = printf_new("%u=node-%s", i + 1, node->cluster->nodes[i].name);
    }
    return n;
}

/* In the child; never returns. */
static void exec_node(const struct dev_run *run, const struct dev_node *node, int ready)
{
    char *argv[NODE_ARGS_MAX + 1];
    int n = 0, log;
    sigset_t none;

    argv[n++] = "fencelockd";
    argv[n++] = "--node-id";
    argv[n++] = printf_new("%u", node->id);
    argv[n++] = "--dir";
    argv[n++] = printf_new("%s/data", node->dir);
    argv[n++] = "--cluster";
    argv[n++] = (char *)node->cluster->name;
    argv[n++] = "--peer-listen";
    argv[n++] = printf_new("127.0.0.1:%u", node->peer_port);
    argv[n++] = "--listen";
    argv[n++] = printf_new("127.0.0.1:%u", node->grpc_port);
    argv[n++] = "--http-listen";
    argv[n++] = printf_new("127.0.0.1:%u", node->http_port);
    for (unsigned i = 0; i < run->dev.cluster_size; i++) {
        argv[n++] = "--peer";
        argv[n++] = printf_new("%u=127.0.0.1:%u", i + 1, node->cluster->nodes[i].peer_port);
    }
    if (run->dev.has_tls)
        n = add_tls_args(&run->dev, node, argv, n);
    if (run->redis.is_wanted) {
        argv[n++] = "--redis"; /* with a name, because --dir keeps the setting, but not the port */
        argv[n++] = printf_new("dev=127.0.0.1:%u", run->redis.port);
    }
    if (run->redis.is_wanted && run->dev.n_clusters > 1) {
        argv[n++] = "--redis-prefix";
        argv[n++] = printf_new("%s:", node->cluster->name);
    }
    argv[n++] = "--log-level";
    argv[n++] = (char *)run->log_level;
    if (!was_ready_before(node))
        argv[n++] = "--bootstrap";
    else
        cli_mark_temporary(printf_new("%s/data", node->dir));
    argv[n] = NULL;
    setenv("FENCELOCK_DISK_RESERVE", DISK_RESERVE, 0);
    setenv("FENCELOCK_MIN_TOKEN", "0", 0); /* never outrank production in a shared database */
    log = open(printf_new("%s/log", node->dir), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    setpgid(0, 0); /* ^C must reach only this process, which stops the nodes */
    prctl(PR_SET_PDEATHSIG, SIGTERM);
    dup2(ready, STDOUT_FILENO);
    if (log >= 0)
        dup2(log, STDERR_FILENO);
    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, NULL);
    execvp(run->daemon, argv);
    fprintf(stderr, "cannot run %s: %s\n", run->daemon, strerror(errno));
    _exit(CLI_EXIT_NO_COMMAND);
}

static bool write_pid(const struct dev_node *node)
{
    char path[PATH_MAX];
    FILE *to;

    snprintf(path, sizeof path, "%s/pid", node->dir);
    to = fopen(path, "we");
    if (to == NULL)
        return false;
    fprintf(to, "%ld\n", (long)node->pid);
    return fclose(to) == 0;
}

static bool start_node(struct dev_run *run, struct dev_node *node)
{
    int pipe_ends[2];
    pid_t pid;

    if (pipe2(pipe_ends, O_CLOEXEC) < 0)
        return false;
    fflush(NULL);
    pid = fork();
    if (pid == 0)
        exec_node(run, node, pipe_ends[1]);
    close(pipe_ends[1]);
    node->pid = pid > 0 ? pid : 0; /* for kill(), -1 means every process */
    node->ready = pipe_ends[0];
    return node->pid > 0 && write_pid(node);
}

static void report_exit(const struct dev_node *node, int status)
{
    if (WIFSIGNALED(status))
        fprintf(stderr, "node %s (process %ld) was killed by signal %d (%s)", node->name,
                (long)node->pid, WTERMSIG(status), strsignal(WTERMSIG(status)));
    else
        fprintf(stderr, "node %s (process %ld) exited with code %d", node->name, (long)node->pid,
                WEXITSTATUS(status));
    fprintf(stderr, "; it is not restarted. Log: %s/log\n", node->dir);
}

static void reap(struct dev_run *run)
{
    char path[PATH_MAX];
    int status;
    pid_t pid;

    while ((pid = waitpid(-1, &status, WNOHANG)) > 0) {
        if (pid == run->redis.pid) {
            fprintf(stderr, "Redis has ended; it is not restarted. Log: %s/redis.log\n",
                    run->dev.dir);
            run->redis.pid = 0;
        }
        for (unsigned i = 0; i < run->dev.n_nodes; i++) {
            struct dev_node *node = &run->dev.nodes[i];

            if (node->pid != pid)
                continue;
            if (!run->is_stopping)
                report_exit(node, status);
            node->pid = 0;
            snprintf(path, sizeof path, "%s/pid", node->dir);
            unlink(path);
        }
    }
}

static unsigned count_running(const struct dev_node *nodes, unsigned n_nodes)
{
    unsigned n = 0;

    for (unsigned i = 0; i < n_nodes; i++)
        n += nodes[i].pid != 0;
    return n;
}

/* ---- Waiting ---- */

/* Waits for a signal and reaps nodes. True: stop the cluster. */
static bool should_stop(struct dev_run *run, int timeout_ms)
{
    struct pollfd polled = {.fd = run->signals, .events = POLLIN};
    struct signalfd_siginfo info;
    bool stops = false;

    if (poll(&polled, 1, timeout_ms) <= 0)
        return false;
    while (read(run->signals, &info, sizeof info) == sizeof info)
        stops |= info.ssi_signo != SIGCHLD;
    reap(run);
    return stops;
}

/* A node prints its first line when it is ready. */
static bool is_ready(struct dev_node *node)
{
    struct pollfd polled = {.fd = node->ready, .events = POLLIN};
    char line[512];

    if (node->ready < 0)
        return true;
    if (poll(&polled, 1, 0) <= 0 || read(node->ready, line, sizeof line) <= 0)
        return false;
    mark_ready(node);
    node->ready = -1; /* left open: otherwise SIGPIPE could kill the node */
    return true;
}

static bool all_ready(struct dev_node *nodes, unsigned n_nodes)
{
    for (unsigned i = 0; i < n_nodes; i++)
        if (!is_ready(&nodes[i]))
            return false;
    return true;
}

/* The first node that exited before it was ready. NULL: none. */
static const struct dev_node *find_failed(struct dev_node *nodes, unsigned n_nodes)
{
    for (unsigned i = 0; i < n_nodes; i++)
        if (nodes[i].pid == 0 && !is_ready(&nodes[i]))
            return &nodes[i];
    return NULL;
}

static bool has_leader(struct fl_client *client, struct dev_cluster *cluster)
{
    struct fl_placement_info *info;

    if (fl_placement_get(client, &info, NULL) < 0)
        return false;
    cluster->has_table = info->table[0] != '\0';
    fl_placement_info_free(info);
    return true;
}

static void show_last_lines(const struct dev_node *node)
{
    char path[PATH_MAX], text[1500];
    FILE *from;
    size_t n;

    snprintf(path, sizeof path, "%s/log", node->dir);
    from = fopen(path, "re");
    if (from == NULL)
        return;
    if (fseek(from, -(long)sizeof text, SEEK_END) < 0)
        rewind(from);
    n = fread(text, 1, sizeof text, from);
    fwrite(text, 1, n, stderr);
    fclose(from);
}

/* The variables may be set for another cluster. */
static void set_tls_environment(const struct dev *dev)
{
    unsetenv("FENCELOCK_SERVER_NAME");
    unsetenv("FENCELOCK_CA");
    unsetenv("FENCELOCK_CERT");
    unsetenv("FENCELOCK_KEY");
    if (!dev->has_tls)
        return;
    setenv("FENCELOCK_CA", cert_path(dev, CERTIFICATE_CA, ".crt"), 1);
    setenv("FENCELOCK_CERT", cert_path(dev, DEV_CLIENT, ".crt"), 1);
    setenv("FENCELOCK_KEY", cert_path(dev, DEV_CLIENT, ".key"), 1);
}

/* 0: the cluster has a leader; else the exit code. */
static int await_leader(struct dev_run *run, struct dev_cluster *cluster)
{
    unsigned n_nodes = run->dev.cluster_size;
    uint64_t give_up_ms = fl_boot_ms() + READY_MS_MAX;
    struct fl_client_options options = {.name = "fencelock dev", .timeout_ms = 1000};
    struct fl_client *client = NULL;
    const struct dev_node *failed = NULL;
    bool serves = false;

    while (!serves && fl_boot_ms() < give_up_ms) {
        if (should_stop(run, 20))
            break;
        failed = find_failed(cluster->nodes, n_nodes);
        if (failed != NULL || count_running(cluster->nodes, n_nodes) <= n_nodes / 2)
            break;
        if (!all_ready(cluster->nodes, n_nodes))
            continue;
        if (client == NULL && fl_client_new(cluster->endpoints, &options, &client, NULL) < 0)
            break;
        serves = has_leader(client, cluster);
    }
    fl_client_free(client);
    if (serves)
        return 0;
    if (failed == NULL)
        failed = &cluster->nodes[0];
    cli_error("cluster %s did not start. Last lines of the log of node %s:", cluster->name,
              failed->name);
    show_last_lines(failed);
    return CLI_EXIT_FAILED;
}

/* c1 grants all names but those with the prefixes c2/ and so on. Returns the exit code. */
static int place(const struct dev_run *run)
{
    const struct dev *dev = &run->dev;
    struct cli_common common = *run->common;
    struct fl_buf table = FL_BUF_INIT;
    int exit_code;

    if (dev->n_clusters == 1)
        return 0;
    common.timeout_ms = READY_MS_MAX;
    common.endpoints = dev->clusters[0].endpoints;
    if (!cli_connect(&common, NULL))
        return common.exit_code;
    fl_buf_printf(&table, "version 0\ncoordinator c1\n");
    for (unsigned i = 0; i < dev->n_clusters; i++)
        fl_buf_printf(&table, "cluster %s %s %s://127.0.0.1:%u\n", dev->clusters[i].name,
                      dev->clusters[i].endpoints, dev->has_tls ? "https" : "http",
                      dev->clusters[i].nodes[0].http_port);
    fl_buf_printf(&table, "prefix * c1\n");
    for (unsigned i = 1; i < dev->n_clusters; i++)
        fl_buf_printf(&table, "prefix %s/ %s\n", dev->clusters[i].name, dev->clusters[i].name);
    fl_buf_put_u8(&table, 0);
    /* After a restart, the user may have changed the table. */
    exit_code = cli_apply_placement(
        &common, dev->clusters[0].has_table ? NULL : (const char *)table.data, true);
    fl_buf_deinit(&table);
    fl_client_free(common.client);
    return exit_code;
}

static void stop_all(struct dev_run *run)
{
    struct dev_node *nodes = run->dev.nodes;
    unsigned n_nodes = run->dev.n_nodes;
    uint64_t give_up_ms = fl_boot_ms() + STOP_MS_MAX;

    run->is_stopping = true;
    for (unsigned i = 0; i < n_nodes; i++)
        if (nodes[i].pid != 0)
            kill(nodes[i].pid, SIGTERM);
    while (count_running(nodes, n_nodes) > 0 && fl_boot_ms() < give_up_ms)
        should_stop(run, 100);
    for (unsigned i = 0; i < n_nodes; i++) {
        if (nodes[i].pid == 0)
            continue;
        fprintf(stderr, "node %s does not stop: killing it\n", nodes[i].name);
        kill(nodes[i].pid, SIGKILL);
    }
    while (count_running(nodes, n_nodes) > 0)
        should_stop(run, 100);
}

/* ---- Output ---- */

static void print_json(const struct dev_run *run)
{
    const struct dev *dev = &run->dev;
    json_t *clusters = json_array(), *nodes = json_array(), *document;

    for (unsigned i = 0; i < dev->n_clusters; i++)
        json_array_append_new(clusters, json_pack("{s:s, s:s}", "name", dev->clusters[i].name,
                                                  "endpoints", dev->clusters[i].endpoints));
    for (unsigned i = 0; i < dev->n_nodes; i++) {
        const struct dev_node *node = &dev->nodes[i];

        json_array_append_new(
            nodes, json_pack("{s:s, s:i, s:I, s:o, s:o, s:o, s:s}", "cluster", node->cluster->name,
                             "id", (int)node->id, "pid", (json_int_t)node->pid, "grpc",
                             json_sprintf("127.0.0.1:%u", node->grpc_port), "peer",
                             json_sprintf("127.0.0.1:%u", node->peer_port), "http",
                             json_sprintf("127.0.0.1:%u", node->http_port), "dir", node->dir));
    }
    document = json_pack("{s:s, s:s, s:o, s:o}", "endpoints", dev->clusters[0].endpoints, "dir",
                         dev->dir, "clusters", clusters, "nodes", nodes);
    if (dev->has_tls)
        json_object_update_new(document,
                               json_pack("{s:s, s:s, s:s}", "ca", getenv("FENCELOCK_CA"), "cert",
                                         getenv("FENCELOCK_CERT"), "key", getenv("FENCELOCK_KEY")));
    if (run->redis.is_wanted)
        json_object_set_new(document, "redis",
                            json_pack("{s:o, s:I}", "address",
                                      json_sprintf("127.0.0.1:%u", run->redis.port), "pid",
                                      (json_int_t)run->redis.pid));
    cli_print_json(document);
}

static void print_text(const struct dev_run *run)
{
    const struct dev *dev = &run->dev;

    for (unsigned i = 0; i < dev->n_nodes; i++)
        printf("node %s  127.0.0.1:%u  %s://127.0.0.1:%u/  process %ld\n", dev->nodes[i].name,
               dev->nodes[i].grpc_port, dev->has_tls ? "https" : "http", dev->nodes[i].http_port,
               (long)dev->nodes[i].pid);
    if (run->redis.is_wanted)
        printf("Redis   127.0.0.1:%u  process %ld\n", run->redis.port, (long)run->redis.pid);
    printf("\nData and logs: %s%s\n\n"
           "  export FENCELOCK_ENDPOINTS=%s",
           dev->dir, dev->is_temporary ? " (deleted on exit; to keep data, use --dir)" : "",
           dev->clusters[0].endpoints);
    if (dev->has_tls)
        printf(" FENCELOCK_CA=%s FENCELOCK_CERT=%s FENCELOCK_KEY=%s", getenv("FENCELOCK_CA"),
               getenv("FENCELOCK_CERT"), getenv("FENCELOCK_KEY"));
    printf("\n"
           "  fencelock run my-lock -- sh -c 'echo my token is $FENCELOCK_TOKEN'\n");
    if (run->redis.is_wanted)
        printf("  fencelock run my-lock --tier fast -- sh -c 'echo $FENCELOCK_FAST_TOKEN'\n");
    if (dev->n_clusters > 1)
        printf("  fencelock placement show    # which cluster grants which names\n");
    printf("\nPress ^C to stop.\n");
    fl_output_flush();
}

static void open_signalfd(struct dev_run *run)
{
    static const int taken[] = {SIGCHLD, SIGINT, SIGTERM, SIGQUIT};
    struct sigaction hangup;
    sigset_t set;

    sigemptyset(&set);
    for (size_t i = 0; i < FL_ARRAY_LEN(taken); i++)
        sigaddset(&set, taken[i]);
    if (sigaction(SIGHUP, NULL, &hangup) == 0 && hangup.sa_handler != SIG_IGN) /* nohup */
        sigaddset(&set, SIGHUP);
    sigprocmask(SIG_BLOCK, &set, NULL);
    run->signals = signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
}

static int run_clusters(struct dev_run *run)
{
    int exit_code = 0;

    unsetenv("FENCELOCK_CLUSTER_ID"); /* of another cluster; the nodes would read it too */
    cli_find_daemon(run->daemon);
    open_signalfd(run);
    for (unsigned i = 0; i < run->dev.n_nodes; i++) {
        if (start_node(run, &run->dev.nodes[i]))
            continue;
        exit_code = cli_error("cannot start node %s: %s", run->dev.nodes[i].name, strerror(errno));
    }
    set_tls_environment(&run->dev);
    for (unsigned i = 0; i < run->dev.n_clusters && exit_code == 0; i++)
        exit_code = await_leader(run, &run->dev.clusters[i]);
    if (exit_code == 0)
        exit_code = place(run);
    if (exit_code == 0) {
        if (run->common->json)
            print_json(run);
        else
            print_text(run);
        while (!fl_output_is_lost() && !should_stop(run, -1))
            ;
    }
    stop_all(run);
    dev_redis_stop(&run->redis);
    delete_temporary_dir(&run->dev);
    return exit_code;
}

static int dev(struct cli_common *common, int argc, char **argv)
{
    struct dev_run run = {.common = common, .log_level = "info"};
    struct dev_options given = {.port = -1};
    const struct cli_option options[] = {
        {"clusters", cli_u32, &given.n_clusters, 1, CLUSTERS_MAX},
        {"nodes", cli_u32, &given.cluster_size, 1, CLUSTER_SIZE_MAX},
        {"dir", cli_path, &given.dir},
        {"port", cli_u32, &given.port, 0, 65000},
        {"redis", cli_flag, &run.redis.is_wanted},
        {"tls", cli_flag, &given.with_tls},
        {"log-level", cli_text, &run.log_level},
        {0}};

    if (!cli_parse(common, argc, argv, options) ||
        !cli_check_arguments(common, argc, argv, 0, NULL))
        return common->exit_code;
    if (run.redis.is_wanted)
        reserve_port(&run.redis.port);
    if (!prepare(&run.dev, &given) ||
        (run.redis.is_wanted && !dev_redis_start(&run.redis, run.dev.dir))) {
        delete_temporary_dir(&run.dev);
        return CLI_EXIT_FAILED;
    }
    return run_clusters(&run);
}

const struct cli_command cli_dev = {
    .name = "dev",
    .summary = "start a cluster on this machine for testing",
    .help = "Usage: fencelock dev [OPTIONS]\n"
            "\n"
            "Starts a cluster on this machine, prints its endpoints, and runs until you press\n"
            "Ctrl-C. Nodes that exit are not restarted, so you can kill some to see how the\n"
            "cluster behaves.\n"
            "\n"
            "With --clusters 2, the clusters c1 and c2 form one lock service. c2 grants the\n"
            "locks whose names begin with \"c2/\", and c1 grants all others. Clients connect to\n"
            "c1, and find c2 automatically.\n"
            "\n"
            "Options:\n"
            "  --clusters N               number of clusters, 1 to 4 (default 1)\n"
            "  --nodes N                  nodes per cluster, 1 to 9 (default 5, or 3 if there\n"
            "                             are several clusters)\n"
            "  --dir DIR                  keep data and logs in DIR (by default, they are\n"
            "                             deleted on exit)\n"
            "  --port PORT                client port of the first node, or 0 for any free\n"
            "                             port (default 3362)\n"
            "  --redis                    also start redis-server or valkey-server, for fast\n"
            "                             locks\n"
            "  --tls                      use TLS, with certificates in DIR/certs\n"
            "  --log-level LEVEL          debug, info, warn or error (default info)\n"
            "  --json                     print endpoints, ports and PIDs as JSON\n"
            "  --help                     show this help\n"
            "\n"
            "Examples:\n"
            "  fencelock dev\n"
            "  fencelock dev --nodes 3 --dir ./cluster --port 4000\n"
            "  fencelock dev --clusters 2\n"
            "  fencelock dev --port 0 --json\n",
    .run = dev,
    .is_local = true,
};
