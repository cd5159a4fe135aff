/* handshake: the CPU time that OpenSSL and the kernel alone need for a connection with mutual TLS.
 *
 *     handshake COUNT CA SERVER_CERT SERVER_KEY CLIENT_CERT CLIENT_KEY
 *
 * Makes one connection after the other over loopback. Prints the CPU seconds per connection of the
 * client and of the server, and the group of the key exchange. */
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

static void require(bool is_done, const char *what)
{
    if (is_done)
        return;
    fprintf(stderr, "handshake: cannot %s\n", what);
    ERR_print_errors_fp(stderr);
    exit(EXIT_FAILURE);
}

/* As in Fencelock, there are no tickets, and the CA's certificate is not sent. */
static SSL_CTX *new_context(const char *ca, const char *cert, const char *key)
{
    SSL_CTX *ctx = SSL_CTX_new(TLS_method());

    require(ctx != NULL && SSL_CTX_load_verify_file(ctx, ca) == 1 &&
                SSL_CTX_use_certificate_chain_file(ctx, cert) == 1 &&
                SSL_CTX_use_PrivateKey_file(ctx, key, SSL_FILETYPE_PEM) == 1,
            "load the certificates");
    SSL_CTX_set_verify(ctx, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, NULL);
    SSL_CTX_set_mode(ctx, SSL_MODE_NO_AUTO_CHAIN);
    SSL_CTX_set_num_tickets(ctx, 0);
    SSL_CTX_set_read_ahead(ctx, 1);
    return ctx;
}

/* Returns the name of the group, which openssl.cnf may choose. */
static const char *shake_hands(SSL_CTX *ctx, int fd, int (*role)(SSL *ssl))
{
    SSL *ssl = SSL_new(ctx);
    const char *group;

    require(setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int)) == 0 && ssl != NULL &&
                SSL_set_fd(ssl, fd) == 1 && role(ssl) == 1,
            "complete a handshake");
    group = SSL_group_to_name(ssl, (int)SSL_get_negotiated_group(ssl));
    SSL_free(ssl);
    close(fd);
    return group;
}

static int dial(const struct sockaddr_in *address)
{
    int fd = socket(AF_INET, SOCK_STREAM, 0);

    require(connect(fd, (const struct sockaddr *)address, sizeof *address) == 0, "connect");
    return fd;
}

int main(int argc, char **argv)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    long count = argc == 7 ? strtol(argv[1], NULL, 10) : 0;
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    socklen_t size = sizeof address;
    SSL_CTX *server, *client;
    const char *group = NULL;
    clock_t began;
    pid_t child;

    require(count > 0, "run without COUNT CA SERVER_CERT SERVER_KEY CLIENT_CERT CLIENT_KEY");
    server = new_context(argv[2], argv[3], argv[4]);
    client = new_context(argv[2], argv[5], argv[6]);
    require(bind(listener, (struct sockaddr *)&address, size) == 0 && listen(listener, 8) == 0 &&
                getsockname(listener, (struct sockaddr *)&address, &size) == 0,
            "listen");
    child = fork();
    require(child >= 0 && prctl(PR_SET_PDEATHSIG, SIGKILL) == 0, "start the client");
    began = clock();
    for (long i = 0; i < count; i++) {
        if (child == 0)
            shake_hands(client, dial(&address), SSL_connect);
        else
            group = shake_hands(server, accept(listener, NULL, NULL), SSL_accept);
    }
    if (child != 0)
        waitpid(child, NULL, 0);
    printf("%f\n", (double)(clock() - began) / CLOCKS_PER_SEC / (double)count);
    if (group != NULL)
        puts(group);
    return EXIT_SUCCESS;
}
