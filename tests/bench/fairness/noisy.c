/* SPDX-License-Identifier: Apache-2.0
 *
 * noisy.c -- a client that sends requests as fast as its connections take them.
 *
 *     noisy [-v BYTES] [-k] [-t CA -c CERT -p KEY] HOST PORT CONNECTIONS KIND
 *
 *     -v   the size of a value
 *     -k   each connection has a session, and sends KeepAlives behind its other requests
 *     -t   with TLS
 *
 * It waits for no reply, and ignores refusals.  KIND is put, get, list, txn (of 32 puts),
 * session (opens sessions with the shortest lease) or acquire (of a lock that another handle
 * holds, without waiting for it).  An empty line shows that the noise begins.
 *
 * At the end of its input the program prints how many replies
 * it has received, how many of them were `overloaded`, and the longest wait of a KeepAlive:
 *
 *     {"replies":N,"refused":N,"keepalive_ms":N}
 */
#include "libclient/shared/tls/tls.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

enum {
    CONNECTIONS_MAX = 1024,
    BATCH_SIZE = 16 * 1024, /* Lines are printed until they have this size. */
    VALUE_MAX = 256 * 1024,
    TXN_PUTS = 32,
    OUT_SIZE = BATCH_SIZE + VALUE_MAX + 4096,
    IN_SIZE = 1024 * 1024,
    EVENTS = 64,
    SESSION_SIZE = 16 + 1 + 32, /* ID-SECRET. */
    KEEPALIVE_MS = 200,         /* From an answer to the next KeepAlive. */
};

#define FOLDER "/ls/local/noisy"
#define REQUEST "{\"jsonrpc\":\"2.0\",\"id\":%llu,\"method\":"
#define KEEPALIVE_ID "\"id\":\"k\""

struct link {
    int fd;
    struct tls_stream *tls; /* NULL: plain. */
    uint32_t number;
    uint64_t request; /* Of the last line in `out`. */
    char session[SESSION_SIZE + 1];
    uint64_t keepalive_ms; /* When the last KeepAlive was sent, or answered. */
    bool awaits_keepalive;
    char tail[sizeof KEEPALIVE_ID]; /* The last bytes received. */
    char out[OUT_SIZE];
    size_t out_size, out_sent;
};

struct noisy {
    const char *kind;
    const char *host;
    bool keepalives;
    struct tls_context *tls; /* NULL: plain. */
    struct link *links;
    uint32_t count;
    uint64_t replies, refused, keepalive_ms;
    char value[VALUE_MAX + 1];
    char sealed[IN_SIZE];
    char in[sizeof KEEPALIVE_ID + IN_SIZE + TLS_HELD_MAX + 1];
};

static int fail(const char *what)
{
    fprintf(stderr, "noisy: %s: %s\n", what, strerror(errno));
    return EXIT_FAILURE;
}

static uint64_t now_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

/* ------------------------------------------------------------------ sending */

#define PRINT(l, ...)                                                                          \
    ((l)->out_size +=                                                                          \
     (size_t)snprintf((l)->out + (l)->out_size, OUT_SIZE - (l)->out_size, __VA_ARGS__))

static void print_txn(struct link *l, unsigned long long id)
{
    PRINT(l, REQUEST "\"node.txn\",\"params\":{\"then\":[", id);
    for (int i = 0; i < TXN_PUTS; i++) {
        PRINT(l, "%s{\"op\":\"put\",\"name\":\"" FOLDER "/%u-%d\",\"content\":\"x\"}",
              i > 0 ? "," : "", l->number, i);
    }
    PRINT(l, "]}}\n");
}

/* Appends the next request of a connection to its output. */
static void print_line(const struct noisy *n, struct link *l)
{
    const unsigned long long id = ++l->request;
    switch (n->kind[0]) {
    case 'p':
        PRINT(l,
              REQUEST "\"node.put\",\"params\":{\"name\":\"" FOLDER
                      "/%u\",\"content\":\"%s\"}}\n",
              id, l->number, n->value);
        break;
    case 'g':
        PRINT(l, REQUEST "\"node.get\",\"params\":{\"name\":\"" FOLDER "/file\"}}\n", id);
        break;
    case 'l':
        PRINT(l, REQUEST "\"node.list\",\"params\":{\"name\":\"" FOLDER "/many\"}}\n", id);
        break;
    case 't':
        print_txn(l, id);
        break;
    case 's':
        PRINT(l, REQUEST "\"session.open\",\"params\":{\"lease_ms\":1000}}\n", id);
        break;
    default: /* The first request, by handle 1, gets the lock. */
        PRINT(l,
              REQUEST "\"lock.acquire\",\"params\":{\"name\":\"" FOLDER
                      "/%u\",\"create\":true,\"wait_ms\":0,\"session\":\"%s\","
                      "\"request\":%llu,\"ack\":[%llu],\"handle\":%d}}\n",
              id, l->number, l->session, id, id - 1, id == 1 ? 1 : 2);
    }
}

static void print_batch(const struct noisy *n, struct link *l)
{
    l->out_sent = l->out_size = 0;
    if (n->keepalives && !l->awaits_keepalive && now_ms() >= l->keepalive_ms + KEEPALIVE_MS) {
        PRINT(l,
              "{\"jsonrpc\":\"2.0\"," KEEPALIVE_ID
              ",\"method\":\"session.keepalive\",\"params\":{\"session\":\"%s\"}}\n",
              l->session);
        l->awaits_keepalive = true;
        l->keepalive_ms = now_ms();
    }
    while (l->out_size < BATCH_SIZE) {
        print_line(n, l);
    }
}

/* Sends the connection's output.  False: some is left, and errno has the reason. */
static bool flush(struct link *l, int flags)
{
    if (l->tls != NULL && l->out_sent < l->out_size) {
        if (!tls_stream_send(l->tls, l->out, l->out_size)) {
            fprintf(stderr, "noisy: the replica: %s\n", tls_stream_why(l->tls));
            errno = EPROTO;
            return false;
        }
        l->out_sent = l->out_size;
    }
    while (true) {
        size_t size = l->out_size - l->out_sent;
        const void *data =
            l->tls != NULL ? tls_stream_output(l->tls, &size) : l->out + l->out_sent;
        const ssize_t sent = size > 0 ? send(l->fd, data, size, flags | MSG_NOSIGNAL) : 0;
        if (sent <= 0) {
            return sent == 0;
        }
        if (l->tls != NULL) {
            tls_stream_sent(l->tls, (size_t)sent);
        } else {
            l->out_sent += (size_t)sent;
        }
    }
}

/* Sends until the socket takes no more.  False: the connection has ended. */
static bool send_more(const struct noisy *n, struct link *l)
{
    while (flush(l, MSG_DONTWAIT)) {
        print_batch(n, l);
    }
    return errno == EAGAIN;
}

/* ---------------------------------------------------------------- receiving */

/* Returns the number of bytes in `ret_content`, or -1 with errno. */
static ssize_t take(struct noisy *n, const struct link *l, char *ret_content, int flags)
{
    const ssize_t got = recv(l->fd, l->tls != NULL ? n->sealed : ret_content, IN_SIZE, flags);
    if (got <= 0) {
        errno = got == 0 ? ECONNRESET : errno;
        return -1;
    }
    return l->tls != NULL
               ? (ssize_t)tls_stream_receive(l->tls, n->sealed, (size_t)got, ret_content)
               : got;
}

static uint64_t count(const char *text, size_t size, const char *word)
{
    const char *end = text + size;
    const size_t word_size = strlen(word);
    uint64_t times = 0;
    while ((text = memmem(text, (size_t)(end - text), word, word_size)) != NULL) {
        text += word_size;
        times++;
    }
    return times;
}

static void end_keepalive(struct noisy *n, struct link *l)
{
    const uint64_t waited_ms = l->awaits_keepalive ? now_ms() - l->keepalive_ms : 0;
    n->keepalive_ms = waited_ms > n->keepalive_ms ? waited_ms : n->keepalive_ms;
    l->awaits_keepalive = false;
    l->keepalive_ms = now_ms();
}

/* A refusal that is split between two reads isn't counted.  False: the connection has ended. */
static bool receive(struct noisy *n, struct link *l)
{
    const size_t kept = strlen(KEEPALIVE_ID) - 1;
    const ssize_t got = take(n, l, n->in + kept, MSG_DONTWAIT);
    if (got < 0) {
        return errno == EAGAIN;
    }
    n->replies += count(n->in + kept, (size_t)got, "\n");
    n->refused += count(n->in + kept, (size_t)got, "\"code\":\"overloaded\"");
    memcpy(n->in, l->tail, kept);
    if (l->awaits_keepalive && count(n->in, kept + (size_t)got, KEEPALIVE_ID) > 0) {
        end_keepalive(n, l);
    }
    memcpy(l->tail, n->in + got, kept);
    return true;
}

/* --------------------------------------------------------------------- life */

/* False: it was refused, or the connection has ended. */
static bool try_session(struct noisy *n, struct link *l)
{
    static const char member[] = "\"session\":\"";
    l->out_sent = l->out_size = 0;
    PRINT(l, REQUEST "\"session.open\",\"params\":{\"lease_ms\":60000}}\n", 0ULL);
    ssize_t got = flush(l, 0) ? 0 : -1;
    while (got == 0) { /* TLS also receives records without content. */
        got = take(n, l, n->in, 0);
    }
    n->in[got > 0 ? got : 0] = '\0';
    const char *at = strstr(n->in, member);
    if (at == NULL) {
        return false;
    }
    memcpy(l->session, at + sizeof member - 1, SESSION_SIZE);
    return true;
}

/* An earlier run may have used up the limit. */
static bool open_session(struct noisy *n, struct link *l)
{
    for (int tries = 0; tries < 200; tries++) {
        if (try_session(n, l)) {
            return true;
        }
        usleep(100000);
    }
    return false;
}

static bool shake_hands(struct noisy *n, struct link *l)
{
    l->tls = tls_stream_connect(n->tls, n->host, /* uri= */ NULL, /* ticket= */ NULL);
    while (l->tls != NULL && flush(l, 0) && tls_stream_state(l->tls) == TLS_HANDSHAKING &&
           take(n, l, n->in, 0) >= 0) {
    }
    return l->tls != NULL && tls_stream_state(l->tls) == TLS_READY;
}

static bool open_link(struct noisy *n, uint32_t number, const struct sockaddr_in *address)
{
    struct link *l = &n->links[number];
    const int on = 1;
    l->number = number;
    l->keepalive_ms = now_ms();
    l->fd = socket(AF_INET, SOCK_STREAM, 0);
    return l->fd >= 0 && connect(l->fd, (const void *)address, sizeof *address) == 0 &&
           setsockopt(l->fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on) == 0 &&
           (n->tls == NULL || shake_hands(n, l)) &&
           ((n->kind[0] != 'a' && !n->keepalives) || open_session(n, l));
}

/* Until the end of the input.  False: a connection has ended. */
static bool run(struct noisy *n, int epoll)
{
    struct epoll_event events[EVENTS];
    while (true) {
        const int ready = epoll_wait(epoll, events, EVENTS, -1);
        for (int i = 0; i < ready; i++) {
            struct link *l = events[i].data.ptr;
            if (l == NULL) {
                return true;
            }
            if (((events[i].events & ~(uint32_t)EPOLLOUT) != 0 && !receive(n, l)) ||
                ((events[i].events & EPOLLOUT) != 0 && !send_more(n, l))) {
                return false;
            }
        }
    }
}

static long number_of(const char *text)
{
    return strtol(text, NULL, 10);
}

/* False: the arguments are wrong. */
static bool read_arguments(struct noisy *n, int argc, char **argv, struct tls_files *ret_files,
                           struct sockaddr_in *ret_address)
{
    long value_size = 256;
    for (int option; (option = getopt(argc, argv, "v:kt:c:p:")) != -1;) {
        if (option == '?') {
            return false;
        }
        value_size = option == 'v' ? number_of(optarg) : value_size;
        n->keepalives = n->keepalives || option == 'k';
        ret_files->ca = option == 't' ? optarg : ret_files->ca;
        ret_files->cert = option == 'c' ? optarg : ret_files->cert;
        ret_files->key = option == 'p' ? optarg : ret_files->key;
    }
    char **rest = argv + optind;
    if (argc - optind != 4 || inet_pton(AF_INET, rest[0], &ret_address->sin_addr) != 1 ||
        number_of(rest[2]) < 1 || number_of(rest[2]) > CONNECTIONS_MAX ||
        strchr("pglats", rest[3][0]) == NULL || value_size < 0 || value_size > VALUE_MAX) {
        return false;
    }
    n->host = rest[0];
    ret_address->sin_port = htons((uint16_t)number_of(rest[1]));
    n->count = (uint32_t)number_of(rest[2]);
    n->kind = rest[3];
    memset(n->value, 'x', (size_t)value_size);
    return true;
}

int main(int argc, char **argv)
{
    static struct noisy n;
    struct sockaddr_in address = {.sin_family = AF_INET};
    struct tls_files files = {.ca = NULL};
    char error[TLS_ERROR_MAX];
    if (!read_arguments(&n, argc, argv, &files, &address)) {
        fprintf(stderr,
                "usage: noisy [-v BYTES] [-k] [-t CA -c CERT -p KEY] HOST PORT CONNECTIONS "
                "put|get|list|txn|session|acquire\n");
        return 2;
    }
    if (files.ca != NULL && (n.tls = tls_context_new(&files, error)) == NULL) {
        return fail(error);
    }
    n.links = calloc(n.count, sizeof *n.links);
    const int epoll = epoll_create1(0);
    struct epoll_event input = {.events = EPOLLIN, .data.ptr = NULL};
    if (n.links == NULL || epoll < 0 ||
        epoll_ctl(epoll, EPOLL_CTL_ADD, STDIN_FILENO, &input) != 0) {
        return fail("start");
    }
    for (uint32_t i = 0; i < n.count; i++) {
        struct epoll_event event = {.events = EPOLLIN | EPOLLOUT, .data.ptr = &n.links[i]};
        if (!open_link(&n, i, &address) ||
            epoll_ctl(epoll, EPOLL_CTL_ADD, n.links[i].fd, &event) != 0) {
            return fail("connect");
        }
    }
    if (puts("") < 0 || fflush(stdout) != 0 || !run(&n, epoll)) {
        return fail("connection");
    }
    for (uint32_t i = 0; i < n.count; i++) {
        end_keepalive(&n, &n.links[i]);
        tls_stream_free(n.links[i].tls);
    }
    printf("{\"replies\":%llu,\"refused\":%llu,\"keepalive_ms\":%llu}\n",
           (unsigned long long)n.replies, (unsigned long long)n.refused,
           (unsigned long long)n.keepalive_ms);
    tls_context_release(n.tls);
    free(n.links);
    return EXIT_SUCCESS;
}
