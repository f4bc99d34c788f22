/* SPDX-License-Identifier: Apache-2.0
 *
 * proxy.c -- a TCP proxy that simulates network faults, between replicas and between clients
 * and replicas.
 *
 * It reads commands from standard input, one a line:
 *
 *     link NAME HERE THERE frames|bytes       defines a link from HERE to THERE, each HOST:PORT
 *     up NAME                                 listens at HERE
 *     down NAME                               stops listening, so connections are refused
 *     set NAME forth|back KEY=VALUE...        sets the faults of a direction; no key: none
 *     reset NAME                              resets all connections on both sides
 *     orphan NAME                             resets them on the far side only
 *     tunnel NAME NET_HERE NET_THERE PORT     joins a loopback port of two network namespaces
 *     count forwarded                         prints the three numbers of `forwarded`, and the
 *                                             names of the links that carry such a connection
 *
 * `forth` is the direction from the side that connected to the side that accepted.  On a link
 * of `frames`, the bytes forth are frames of paxos/codec.h.  The proxy handles them one by one,
 * so it can lose, repeat or corrupt single frames; their checksums must detect a flipped bit.
 * If a connection of such a link has TLS, its records take the place of frames, in both
 * directions.  Other bytes have no checksum.  They are delayed, split, stalled and cut off, but
 * never changed.  That includes a plain connection on which a follower forwards a client.
 */
#include <arpa/inet.h>
#include <assert.h>
#include <errno.h>
#include <ev.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <sched.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define RULE_MAP(X)                                                                            \
    X(delay, "delay in milliseconds")                                                          \
    X(jitter, "random additional delay in milliseconds, at most")                              \
    X(rate, "bytes a second; 0: unlimited")                                                    \
    X(split, "bytes of one send, at most; 0: unlimited")                                       \
    X(stall, "1: nothing passes")                                                              \
    X(flip, "frames in a million with a flipped bit")                                          \
    X(twice, "frames in a million that are repeated")                                          \
    X(lose, "frames in a million that are lost")

struct rule {
#define RULE_MEMBER(name, text) unsigned long name;
    RULE_MAP(RULE_MEMBER)
#undef RULE_MEMBER
};

enum {
    FORTH,
    BACK,
    NAME_SIZE = 32,
    HELD_MAX = 4 << 20, /* Buffered bytes of a flow before the proxy stops reading. */
    FRAME_MAX = 16 << 20,
    TLS_HANDSHAKE = 22, /* The first byte of a connection with TLS. */
    FORWARDED_PLAIN = 'F', /* The first byte of a follower's connection for a client. */
    FORWARDED_TLS = 'T',
    READ_SIZE = 1 << 16
};

struct chunk {
    struct chunk *next;
    double due;
    size_t size, at;
    unsigned char bytes[];
};

/* One direction of one connection. */
struct flow {
    struct pipe *pipe;
    int way;      /* FORTH or BACK. */
    int from, to; /* Descriptors. */
    ev_io reader, writer;
    ev_timer timer;
    struct chunk *head, *tail;
    size_t held;
    double free_at;  /* When the rate allows the next bytes. */
    bool ended;      /* The source has sent everything. */
    bool shut_down;  /* The target's socket is shut down for writing. */
    bool hello_done; /* The first frame, the hello, has another format. */
    unsigned char *frame;
    size_t frame_size;
};

struct pipe {
    struct pipe *next;
    struct link *link;
    int near, far; /* Sockets; -1: closed. */
    bool used, tls;
    bool forwards, hit; /* A follower has opened it for a client; a fault has hit it. */
    struct flow flows[2];
};

struct link {
    struct link *next;
    char name[NAME_SIZE];
    struct sockaddr_in here, there;
    int net_here, net_there; /* Descriptors of network namespaces. */
    bool frames;
    int listener;
    ev_io accepts;
    struct rule rules[2];
    struct pipe *pipes;
};

static struct ev_loop *loop;
static struct link *links;
static int own_net;
static struct {
    unsigned long connections, bytes, hit;
} forwarded;

static __attribute__((noreturn)) void give_up(const char *what)
{
    fprintf(stderr, "proxy: %s: %s\n", what, strerror(errno));
    exit(1);
}

static void *allocate(size_t size)
{
    void *block = calloc(1, size);
    if (block == NULL) {
        give_up("memory");
    }
    return block;
}

static bool fault_occurs(unsigned long in_a_million)
{
    return in_a_million > 0 && (unsigned long)(random() % 1000000) < in_a_million;
}

/* ------------------------------------------------------------- connections */

static int open_net(const char *path)
{
    const int net = open(path, O_RDONLY | O_CLOEXEC);
    if (net < 0) {
        give_up(path);
    }
    return net;
}

static int socket_in(int net)
{
    if (net != own_net && setns(net, CLONE_NEWNET) != 0) {
        give_up("setns");
    }
    const int fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0 || (net != own_net && setns(own_net, CLONE_NEWNET) != 0)) {
        give_up("socket");
    }
    return fd;
}

static void count_hit(struct pipe *p)
{
    forwarded.hit += p->forwards && !p->hit;
    p->hit = true;
}

static void flow_stop(struct flow *f)
{
    ev_io_stop(loop, &f->reader);
    ev_io_stop(loop, &f->writer);
    ev_timer_stop(loop, &f->timer);
    while (f->head != NULL) {
        struct chunk *next = f->head->next;
        free(f->head);
        f->head = next;
    }
    free(f->frame);
    f->frame = NULL;
}

static void close_socket(int *fd, bool reset)
{
    const struct linger no_linger = {.l_onoff = 1, .l_linger = 0};
    if (*fd >= 0) {
        if (reset) {
            (void)setsockopt(*fd, SOL_SOCKET, SO_LINGER, &no_linger, sizeof(no_linger));
        }
        close(*fd);
    }
    *fd = -1;
}

static void pipe_end(struct pipe *p, bool reset)
{
    flow_stop(&p->flows[FORTH]);
    flow_stop(&p->flows[BACK]);
    close_socket(&p->near, reset);
    close_socket(&p->far, reset);
    struct pipe **at = &p->link->pipes;
    while (*at != p) {
        at = &(*at)->next;
    }
    *at = p->next;
    free(p);
}

static void set_timer(struct flow *f, double when)
{
    ev_timer_stop(loop, &f->timer);
    ev_timer_set(&f->timer, when > ev_now(loop) ? when - ev_now(loop) : 0.0, 0.0);
    ev_timer_start(loop, &f->timer);
}

/* Sends the bytes that are due.  False: the connection has ended, and the flow is freed. */
static bool pump(struct flow *f)
{
    const struct rule *rule = &f->pipe->link->rules[f->way];
    while (f->head != NULL && rule->stall == 0) {
        struct chunk *c = f->head;
        const double when = c->due > f->free_at ? c->due : f->free_at;
        if (when > ev_now(loop)) {
            set_timer(f, when);
            return true;
        }
        size_t size = c->size - c->at;
        size = rule->split > 0 && size > rule->split ? rule->split : size;
        const ssize_t count = send(f->to, c->bytes + c->at, size, MSG_NOSIGNAL);
        if (count < 0) {
            if (errno == EAGAIN) {
                ev_io_start(loop, &f->writer);
                return true;
            }
            pipe_end(f->pipe, /* reset= */ true);
            return false;
        }
        c->at += (size_t)count;
        f->held -= (size_t)count;
        if (rule->rate > 0) {
            f->free_at = ev_now(loop) + (double)count / (double)rule->rate;
        } else if (rule->split > 0) {
            f->free_at = ev_now(loop) + 0.0005;
        }
        if (c->at == c->size) {
            f->head = c->next;
            free(c);
        }
    }
    if (f->head == NULL && f->ended && !f->shut_down) {
        f->shut_down = true;
        (void)shutdown(f->to, SHUT_WR);
        if (f->pipe->flows[1 - f->way].shut_down) {
            pipe_end(f->pipe, /* reset= */ false);
            return false;
        }
    }
    if (f->held < HELD_MAX && !f->ended && rule->stall == 0) {
        ev_io_start(loop, &f->reader);
    }
    return true;
}

static void on_timer(struct ev_loop *l, ev_timer *w, int events)
{
    (void)l, (void)events;
    (void)pump(w->data);
}

static void on_writable(struct ev_loop *l, ev_io *w, int events)
{
    (void)events;
    ev_io_stop(l, w);
    (void)pump(w->data);
}

/* ------------------------------------------------------------------ bytes */

static void append(struct flow *f, const unsigned char *bytes, size_t size)
{
    const struct rule *rule = &f->pipe->link->rules[f->way];
    struct chunk *c = allocate(sizeof(*c) + size);
    memcpy(c->bytes, bytes, size);
    c->size = size;
    c->due = ev_now(loop) + (double)rule->delay / 1000.0;
    if (rule->jitter > 0) {
        c->due += (double)(random() % (long)rule->jitter) / 1000.0;
    }
    if (f->head == NULL) {
        f->head = c;
    } else {
        c->due = c->due < f->tail->due ? f->tail->due : c->due; /* A stream keeps its order. */
        f->tail->next = c;
    }
    f->tail = c;
    f->held += size;
}

/* The size of the first frame in the buffer; 0 if its header is incomplete. */
static size_t frame_length(const struct flow *f)
{
    const unsigned char *at = f->frame;
    if (f->frame_size < 6) {
        return 0;
    }
    if (f->pipe->tls) { /* u8 type, u16 version, u16 length. */
        return 5 + (((size_t)at[3] << 8) | at[4]);
    }
    if (!f->hello_done) { /* A hello: u32 magic, u16 length. */
        return 6 + (((size_t)at[4] << 8) | at[5]);
    }
    return 4 + (((size_t)at[0] << 24) | ((size_t)at[1] << 16) | ((size_t)at[2] << 8) | at[3]);
}

static void append_frame(struct flow *f, unsigned char *frame, size_t size)
{
    const struct rule *rule = &f->pipe->link->rules[f->way];
    if (!f->hello_done) {
        f->hello_done = true;
        append(f, frame, size);
        return;
    }
    if (fault_occurs(rule->lose)) {
        return;
    }
    if (fault_occurs(rule->twice)) {
        append(f, frame, size);
    }
    if (fault_occurs(rule->flip)) {
        frame[(size_t)random() % size] ^= (unsigned char)(1 << (random() % 8));
    }
    append(f, frame, size);
}

static void gather_frames(struct flow *f, const unsigned char *bytes, size_t size)
{
    f->frame = realloc(f->frame, f->frame_size + size);
    if (f->frame == NULL) {
        give_up("memory");
    }
    memcpy(f->frame + f->frame_size, bytes, size);
    f->frame_size += size;
    size_t at = 0;
    const size_t all = f->frame_size;
    unsigned char *start = f->frame;
    for (size_t length; (length = frame_length(f)) > 0 && length <= f->frame_size;
         at += length) {
        append_frame(f, f->frame, length);
        f->frame += length;
        f->frame_size -= length;
    }
    assert(f->frame_size < FRAME_MAX && at + f->frame_size == all);
    memmove(start, start + at, f->frame_size);
    f->frame = start;
}

static void on_readable(struct ev_loop *l, ev_io *w, int events)
{
    (void)events;
    static unsigned char bytes[READ_SIZE];
    struct flow *f = w->data;
    const struct link *link = f->pipe->link;
    const ssize_t count = recv(f->from, bytes, sizeof(bytes), 0);
    if (count < 0) {
        if (errno != EAGAIN) {
            pipe_end(f->pipe, /* reset= */ true);
        }
        return;
    }
    struct pipe *p = f->pipe;
    size_t mark = 0; /* The byte before a follower's TLS records. */
    if (count > 0 && !p->used) {
        p->used = true;
        p->forwards = link->frames && (bytes[0] == FORWARDED_PLAIN || bytes[0] == FORWARDED_TLS);
        mark = p->forwards && bytes[0] == FORWARDED_TLS;
        p->tls = bytes[0] == TLS_HANDSHAKE || mark > 0;
        forwarded.connections += p->forwards;
    }
    if (mark > 0) {
        append(f, bytes, mark);
    }
    forwarded.bytes += p->forwards ? (size_t)count : 0;
    if (memcmp(&link->rules[f->way], &(struct rule){0}, sizeof(struct rule)) != 0) {
        count_hit(p);
    }
    if (count == 0) {
        f->ended = true;
        ev_io_stop(l, w);
    } else if (link->frames && (p->tls || (f->way == FORTH && !p->forwards))) {
        if ((size_t)count > mark) {
            gather_frames(f, bytes + mark, (size_t)count - mark);
        }
    } else {
        append(f, bytes, (size_t)count);
    }
    if (f->held >= HELD_MAX || link->rules[f->way].stall > 0) {
        ev_io_stop(l, w);
    }
    (void)pump(f);
}

/* ------------------------------------------------------------------- links */

static void flow_start(struct pipe *p, int way)
{
    struct flow *f = &p->flows[way];
    f->pipe = p;
    f->way = way;
    f->from = way == FORTH ? p->near : p->far;
    f->to = way == FORTH ? p->far : p->near;
    ev_io_init(&f->reader, on_readable, f->from, EV_READ);
    ev_io_init(&f->writer, on_writable, f->to, EV_WRITE);
    ev_timer_init(&f->timer, on_timer, 0.0, 0.0);
    f->reader.data = f->writer.data = f->timer.data = f;
    ev_io_start(loop, &f->reader);
}

static void on_accept(struct ev_loop *l, ev_io *w, int events)
{
    (void)l, (void)events;
    struct link *link = w->data;
    const int on = 1;
    const int near = accept4(link->listener, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
    if (near < 0) {
        return;
    }
    struct pipe *p = allocate(sizeof(*p));
    p->near = near;
    p->far = socket_in(link->net_there);
    (void)setsockopt(near, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
    (void)setsockopt(p->far, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
    /* Failure shows when bytes are sent or received. */
    (void)connect(p->far, (struct sockaddr *)&link->there, sizeof(link->there));
    p->link = link;
    p->next = link->pipes;
    link->pipes = p;
    flow_start(p, FORTH);
    flow_start(p, BACK);
}

static void link_up(struct link *link)
{
    const int on = 1;
    if (link->listener >= 0) {
        return;
    }
    link->listener = socket_in(link->net_here);
    if (setsockopt(link->listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) != 0 ||
        bind(link->listener, (struct sockaddr *)&link->here, sizeof(link->here)) != 0 ||
        listen(link->listener, 256) != 0) {
        give_up(link->name);
    }
    ev_io_init(&link->accepts, on_accept, link->listener, EV_READ);
    link->accepts.data = link;
    ev_io_start(loop, &link->accepts);
}

static void link_down(struct link *link)
{
    if (link->listener >= 0) {
        ev_io_stop(loop, &link->accepts);
        close(link->listener);
        link->listener = -1;
    }
}

static void link_reset(struct link *link)
{
    while (link->pipes != NULL) {
        count_hit(link->pipes);
        pipe_end(link->pipes, /* reset= */ true);
    }
}

/* The near side keeps an open connection on which nothing arrives any more. */
static void link_orphan(struct link *link)
{
    for (struct pipe *p = link->pipes; p != NULL; p = p->next) {
        count_hit(p);
        flow_stop(&p->flows[FORTH]);
        flow_stop(&p->flows[BACK]);
        close_socket(&p->far, /* reset= */ true);
    }
}

static void link_set(struct link *link, int way, char *words)
{
    struct rule rule = {0};
    char *rest = NULL;
    for (char *word = strtok_r(words, " ", &rest); word != NULL;
         word = strtok_r(NULL, " ", &rest)) {
        const char *value = strchr(word, '=');
        bool known = false;
#define RULE_READ(name, text)                                                                  \
    if (value != NULL && strncmp(word, #name "=", sizeof(#name)) == 0) {                       \
        rule.name = strtoul(value + 1, NULL, 10);                                              \
        known = true;                                                                          \
    }
        RULE_MAP(RULE_READ)
#undef RULE_READ
        if (!known) {
            errno = EINVAL;
            give_up(word);
        }
    }
    link->rules[way] = rule;
    for (struct pipe *p = link->pipes, *next; p != NULL; p = next) {
        next = p->next;
        if (p->far >= 0) {
            (void)pump(&p->flows[way]);
        }
    }
}

/* ---------------------------------------------------------------- commands */

static struct sockaddr_in address_of(const char *host, unsigned port)
{
    return (struct sockaddr_in){.sin_family = AF_INET,
                                .sin_port = htons((uint16_t)port),
                                .sin_addr.s_addr = inet_addr(host)};
}

static struct link *link_new(const char *name)
{
    struct link *link = allocate(sizeof(*link));
    snprintf(link->name, sizeof(link->name), "%s", name);
    link->net_here = link->net_there = own_net;
    link->listener = -1;
    link->next = links;
    links = link;
    return link;
}

static void tunnel_make(const char *name, char *words)
{
    char here[64], there[64];
    unsigned port;
    if (sscanf(words, "%63s %63s %u", here, there, &port) != 3) {
        errno = EINVAL;
        give_up(name);
    }
    struct link *link = link_new(name);
    link->here = link->there = address_of("127.0.0.1", port);
    link->net_here = open_net(here);
    link->net_there = open_net(there);
    link_up(link);
}

static void link_make(const char *name, char *words)
{
    char here[64], there[64], kind[16];
    unsigned here_port, there_port;
    if (sscanf(words, "%63[^:]:%u %63[^:]:%u %15s", here, &here_port, there, &there_port,
               kind) != 5) {
        errno = EINVAL;
        give_up(name);
    }
    struct link *link = link_new(name);
    link->here = address_of(here, here_port);
    link->there = address_of(there, there_port);
    link->frames = strcmp(kind, "frames") == 0;
}

static void print_forwarded(void)
{
    printf("%lu %lu %lu", forwarded.connections, forwarded.bytes, forwarded.hit);
    for (const struct link *link = links; link != NULL; link = link->next) {
        for (const struct pipe *p = link->pipes; p != NULL; p = p->next) {
            if (p->forwards) {
                printf(" %s", link->name);
            }
        }
    }
    printf("\n");
    fflush(stdout);
}

static void run_command(char *line)
{
    char verb[16], name[NAME_SIZE];
    int at = 0;
    if (sscanf(line, "%15s %31s %n", verb, name, &at) != 2) {
        errno = EINVAL;
        give_up(line);
    }
    if (strcmp(verb, "link") == 0) {
        link_make(name, line + at);
        return;
    }
    if (strcmp(verb, "tunnel") == 0) {
        tunnel_make(name, line + at);
        return;
    }
    if (strcmp(verb, "count") == 0) {
        print_forwarded();
        return;
    }
    struct link *link = links;
    while (link != NULL && strcmp(link->name, name) != 0) {
        link = link->next;
    }
    if (link == NULL) {
        errno = ENOENT;
        give_up(line);
    }
    if (strcmp(verb, "up") == 0) {
        link_up(link);
    } else if (strcmp(verb, "down") == 0) {
        link_down(link);
    } else if (strcmp(verb, "reset") == 0) {
        link_reset(link);
    } else if (strcmp(verb, "orphan") == 0) {
        link_orphan(link);
    } else {
        char *rest = line + at;
        const bool forth = strncmp(rest, "forth", 5) == 0;
        link_set(link, forth ? FORTH : BACK, rest + (forth ? 5 : 4));
    }
}

static void on_command(struct ev_loop *l, ev_io *w, int events)
{
    (void)events;
    static char buffer[8192];
    static size_t size;
    const ssize_t count = read(w->fd, buffer + size, sizeof(buffer) - size - 1);
    if (count <= 0) {
        ev_break(l, EVBREAK_ALL);
        return;
    }
    size += (size_t)count;
    buffer[size] = '\0';
    char *line = buffer;
    for (char *end; (end = strchr(line, '\n')) != NULL; line = end + 1) {
        *end = '\0';
        run_command(line);
    }
    size -= (size_t)(line - buffer);
    memmove(buffer, line, size + 1);
}

int main(int argc, char **argv)
{
    ev_io commands;
    srandom(argc > 1 ? (unsigned)strtoul(argv[1], NULL, 10) : 1);
    own_net = open_net("/proc/self/ns/net");
    loop = ev_default_loop(0);
    ev_io_init(&commands, on_command, STDIN_FILENO, EV_READ);
    ev_io_start(loop, &commands);
    ev_run(loop, 0);
    return 0;
}
