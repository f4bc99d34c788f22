/* SPDX-License-Identifier: Apache-2.0
 *
 * source.c -- a session with ZooKeeper, for pipelined reads; see internal.h.
 *
 * It receives while it sends, because a server stops reading when its replies pile up.
 */
#include "tools/lockctl/commands/znode/internal.h"

#include "libclient/shared/address/host_port.h"
#include "libclient/shared/address/resolve.h"
#include "libclient/shared/tls/tls.h"
#include "paxos/base/min_max.h"

#include <errno.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#define AUTH_VARIABLE "LOCKD_ZOOKEEPER_AUTH"
#define BYTE_ORDER_MARK "\xef\xbb\xbf"
#define BLANKS " \t"
#define BETWEEN_HOSTS ",\r\n" BLANKS

enum {
    HOST_MAX = 256,
    AUTH_MAX = 16 * 1024, /* Bytes of all credentials. */
    RECEIVE_SIZE = 64 * 1024,
    HELLO_MAX = 256,
    REPLY_MAX = 256 * 1024 * 1024, /* A list of children can be far larger than any data. */
    SESSION_MS = 30000,
    XID_AUTH = -4,
};

struct buffer {
    uint8_t *data;
    size_t at, size, capacity; /* The bytes from `at` to `size` are pending. */
};

struct source {
    const struct lockctl *ctl;
    char host[HOST_MAX], address[HOST_MAX + 16];
    int fd;
    struct tls_stream *tls; /* NULL: plain TCP. */
    struct buffer in, out;
    uint32_t asked, answered; /* The last xids. */
    const char *trouble;      /* NULL: the connection works. */
};

/* ----------------------------------------------------------------- packets */

/* Returns room for `size` more bytes. */
static uint8_t *reserve(struct buffer *b, size_t size)
{
    if (b->at > 0 && b->size + size > b->capacity) {
        memmove(b->data, b->data + b->at, b->size - b->at);
        b->size -= b->at;
        b->at = 0;
    }
    if (b->size + size > b->capacity) {
        b->capacity = 2 * (b->size + size);
        b->data = znode_resize(b->data, b->capacity);
    }
    return b->data + b->size;
}

/* The caller writes exactly `size` bytes. */
static struct writer queue_packet(struct source *s, size_t size)
{
    struct writer w = writer_over(reserve(&s->out, ZK_LENGTH_SIZE + size), ZK_LENGTH_SIZE + size);
    s->out.size += ZK_LENGTH_SIZE + size;
    write_u32(&w, (uint32_t)size);
    return w;
}

static void send_some(struct source *s, struct bytes pending)
{
    const ssize_t size = send(s->fd, pending.data, pending.size, MSG_NOSIGNAL);
    if (size < 0) {
        s->trouble = errno == EAGAIN || errno == EINTR ? NULL : strerror(errno);
    } else if (s->tls != NULL) {
        tls_stream_sent(s->tls, (size_t)size);
    } else {
        s->out.at += (size_t)size;
    }
}

static void receive_some(struct source *s)
{
    uint8_t raw[RECEIVE_SIZE], *room = reserve(&s->in, RECEIVE_SIZE + TLS_HELD_MAX);
    const ssize_t size = recv(s->fd, s->tls != NULL ? raw : room, RECEIVE_SIZE, /* flags= */ 0);
    if (size == 0) {
        s->trouble = "it has closed the connection";
    } else if (size < 0) {
        s->trouble = errno == EAGAIN || errno == EINTR ? NULL : strerror(errno);
    } else if (s->tls != NULL) {
        s->in.size += tls_stream_receive(s->tls, raw, (size_t)size, room);
        s->trouble = tls_stream_state(s->tls) == TLS_FAILED ? tls_stream_why(s->tls) : NULL;
    } else {
        s->in.size += (size_t)size;
    }
}

/* Waits up to --timeout until bytes can be sent or received, and does that. */
static void exchange(struct source *s)
{
    struct bytes pending = bytes_of(s->out.data + s->out.at, s->out.size - s->out.at);
    if (s->tls != NULL) {
        if (pending.size > 0 && tls_stream_state(s->tls) == TLS_READY &&
            tls_stream_send(s->tls, pending.data, pending.size)) {
            s->out.at = s->out.size;
        }
        pending.data = tls_stream_output(s->tls, &pending.size);
    }
    struct pollfd p = {.fd = s->fd, .events = pending.size > 0 ? POLLIN | POLLOUT : POLLIN};
    const int ready = poll(&p, 1, (int)s->ctl->timeout_ms);
    if (ready == 0) {
        s->trouble = "it hasn't answered within --timeout";
    } else if (ready < 0) {
        s->trouble = errno == EINTR ? NULL : strerror(errno);
    } else if (p.revents == POLLOUT) {
        send_some(s, pending);
    } else {
        receive_some(s);
    }
}

/* False: see `trouble`. */
static bool next_packet(struct source *s, uint32_t size_max, struct reader *ret_packet)
{
    (void)reserve(&s->in, 1); /* So that it isn't NULL. */
    while (s->trouble == NULL) {
        struct reader r = reader_over(bytes_of(s->in.data + s->in.at, s->in.size - s->in.at));
        const uint32_t size = read_u32(&r);
        if (size > size_max) {
            s->trouble = "it doesn't speak ZooKeeper's protocol";
        } else if (!r.failed && read_left(&r) >= size) {
            *ret_packet = reader_over(bytes_of(read_raw(&r, size), size));
            s->in.at += ZK_LENGTH_SIZE + size;
            return true;
        } else {
            exchange(s);
        }
    }
    return false;
}

static bool next_reply(struct source *s, uint32_t xid, struct source_reply *ret_reply)
{
    struct reader *r = &ret_reply->results;
    if (!next_packet(s, REPLY_MAX, r)) {
        return false;
    }
    const bool is_due = read_u32(r) == xid;
    ret_reply->zxid = read_u64(r);
    ret_reply->error = (enum zk_error)(int32_t)read_u32(r);
    s->trouble = is_due && !r->failed ? NULL : "it has sent an unexpected reply";
    return s->trouble == NULL;
}

void source_ask(struct source *source, enum zk_type type, struct bytes path)
{
    const bool has_watch = type != ZK_GET_ACL && type != ZK_SYNC;
    struct writer w = queue_packet(source, 3 * sizeof(uint32_t) + path.size + has_watch);
    write_u32(&w, ++source->asked);
    write_u32(&w, (uint32_t)type);
    write_bytes(&w, path);
    if (has_watch) {
        write_u8(&w, false);
    }
}

bool source_reply(struct source *source, struct source_reply *ret_reply)
{
    if (!next_reply(source, ++source->answered, ret_reply)) {
        print_error(source->ctl, source->address, "%s; import again", source->trouble);
    }
    return source->trouble == NULL;
}

/* ----------------------------------------------------------------- session */

static void connect_to(struct source *s, const struct addrinfo *to)
{
    s->fd = socket(to->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, /* protocol= */ 0);
    struct pollfd p = {.fd = s->fd, .events = POLLOUT};
    int error = ETIMEDOUT;
    socklen_t size = sizeof error;
    if (s->fd < 0 || (connect(s->fd, to->ai_addr, to->ai_addrlen) != 0 && errno != EINPROGRESS) ||
        (poll(&p, 1, (int)s->ctl->timeout_ms) > 0 &&
         getsockopt(s->fd, SOL_SOCKET, SO_ERROR, &error, &size) != 0)) {
        error = errno;
    }
    (void)setsockopt(s->fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    s->trouble = error == 0 ? NULL : strerror(error);
}

static void disconnect(struct source *s)
{
    if (s->fd >= 0) {
        close(s->fd);
    }
    tls_stream_free(s->tls);
    s->fd = -1;
    s->tls = NULL;
    s->in.at = s->in.size = s->out.at = s->out.size = 0;
}

/* Without the flag for read-only mode, so that a server without a quorum refuses the session. */
static void shake_hands(struct source *s)
{
    static const uint8_t no_password[ZK_PASSWORD_SIZE];
    struct writer w = queue_packet(s, 28 + ZK_PASSWORD_SIZE);
    struct reader r;
    write_u32(&w, 0); /* The protocol's version. */
    write_u64(&w, 0); /* The last zxid seen. */
    write_u32(&w, SESSION_MS);
    write_u64(&w, 0); /* A new session. */
    write_bytes(&w, bytes_of(no_password, sizeof no_password));
    if (next_packet(s, HELLO_MAX, &r) && (read_u32(&r) != 0 || (int32_t)read_u32(&r) <= 0)) {
        s->trouble = "it has granted no session";
    }
}

static bool try_host(struct source *s, struct tls_context *tls)
{
    struct addrinfo *list = NULL;
    const int rc = resolve_blocking(s->address, /* flags= */ 0, &list);
    s->trouble = gai_strerror(rc);
    for (const struct addrinfo *to = list; to != NULL && s->trouble != NULL; to = to->ai_next) {
        disconnect(s);
        connect_to(s, to);
    }
    if (rc == 0) {
        freeaddrinfo(list);
    }
    if (s->trouble == NULL && tls != NULL) {
        s->tls = tls_stream_connect(tls, s->host, /* uri= */ NULL, /* ticket= */ NULL);
        s->trouble = s->tls == NULL ? "out of memory" : NULL;
    }
    shake_hands(s);
    return s->trouble == NULL;
}

/* Takes the first host of `*hosts`, which is NULL after the last one.  False: it is malformed. */
static bool take_host(struct source *s, const char **hosts)
{
    const char *text = *hosts + strspn(*hosts, BETWEEN_HOSTS);
    const size_t size = strcspn(text, BETWEEN_HOSTS);
    const struct host_port parts = host_port_split(text, size);
    *hosts = text[size + strspn(text + size, BETWEEN_HOSTS)] != '\0' ? text + size : NULL;
    snprintf(s->address, sizeof s->address, "%.*s%s", (int)min_of(size, HOST_MAX), text,
             parts.host_end == size ? ":2181" : "");
    return size < HOST_MAX && parts.host_size > 0 && host_port_is_printable(parts, "/@") &&
           (parts.host_end == size || parts.port > 0) &&
           host_port_copy_host(parts, s->host, sizeof s->host);
}

static size_t size_of_mark(const char *text)
{
    const size_t size = strlen(BYTE_ORDER_MARK);
    return strncmp(text, BYTE_ORDER_MARK, size) == 0 ? size : 0;
}

static enum exit_code find_host(struct source *s, const char *hosts, struct tls_context *tls)
{
    hosts += size_of_mark(hosts);
    for (const char *rest = hosts; rest != NULL;) {
        if (!take_host(s, &rest)) {
            return usage_error(s->ctl, "HOSTS must be HOST[:PORT],... without a path");
        }
    }
    while (hosts != NULL && take_host(s, &hosts)) {
        if (try_host(s, tls)) {
            return EXIT_DONE;
        }
        print_error(s->ctl, s->address, "%s", s->trouble);
    }
    print_error(s->ctl, /* name= */ NULL,
                "no server of the source has granted a session; check that the ensemble has a "
                "quorum, and give --source-ca if, and only if, the port speaks TLS");
    return EXIT_UNAVAILABLE;
}

/* The messages name neither the file nor a line, in case that is a password. */
static enum exit_code read_credentials(const struct lockctl *ctl, const char *path,
                                       char ret_lines[AUTH_MAX])
{
    const char *variable = getenv(AUTH_VARIABLE);
    size_t size = (size_t)snprintf(ret_lines, AUTH_MAX, "%s", variable != NULL ? variable : "");
    if (path != NULL) {
        FILE *file = fopen(path, "re");
        size = file == NULL ? 0 : fread(ret_lines, 1, AUTH_MAX, file);
        const int error = file == NULL || ferror(file) ? errno : 0;
        if (file != NULL) {
            fclose(file);
        }
        if (error != 0) {
            return usage_error(ctl, "can't read the file of --source-auth: %s", strerror(error));
        }
    }
    if (size >= AUTH_MAX) {
        return usage_error(ctl, "the credentials for the source exceed 16 KiB");
    }
    if (memchr(ret_lines, '\0', size) != NULL) {
        return usage_error(ctl, "the file of --source-auth seems to be UTF-16; save it as UTF-8");
    }
    ret_lines[size] = '\0';
    return EXIT_DONE;
}

static bool send_secret(struct source *s, const char *line)
{
    const struct bytes scheme = ZK_TEXT("digest"), secret = bytes_of(line, strlen(line));
    struct source_reply reply;
    struct writer w = queue_packet(s, 5 * sizeof(uint32_t) + scheme.size + secret.size);
    write_u32(&w, (uint32_t)XID_AUTH);
    write_u32(&w, ZK_AUTH);
    write_u32(&w, 0);
    write_bytes(&w, scheme);
    write_bytes(&w, secret);
    if (!next_reply(s, (uint32_t)XID_AUTH, &reply) || reply.error != ZK_OK) {
        print_error(s->ctl, s->address, "authentication by digest has failed: %s",
                    s->trouble != NULL ? s->trouble : zk_error_name(reply.error));
        return false;
    }
    return true;
}

/* Returns the precision with which "%.*s" prints the text without its trailing blanks. */
static int trimmed_size(const char *text, size_t size)
{
    while (size > 0 && strchr(BLANKS, text[size - 1]) != NULL) {
        size--;
    }
    return (int)size;
}

/* A blank may be stray or a part of a password, so such a line is sent in both forms.  ZooKeeper
 * accepts any password. */
static enum exit_code authenticate(struct source *s, char *lines)
{
    char trimmed[AUTH_MAX];
    for (char *rest, *line = strtok_r(lines + size_of_mark(lines), "\r\n", &rest); line != NULL;
         line = strtok_r(NULL, "\r\n", &rest)) {
        const char *user = line + strspn(line, BLANKS), *colon = strchr(user, ':');
        if (*user == '\0') {
            continue;
        }
        if (colon == NULL) {
            return usage_error(s->ctl, "each line of --source-auth or " AUTH_VARIABLE
                                       " must be USER:PASSWORD");
        }
        const char *password = colon + 1 + strspn(colon + 1, BLANKS);
        snprintf(trimmed, sizeof trimmed, "%.*s:%.*s", trimmed_size(user, (size_t)(colon - user)),
                 user, trimmed_size(password, strlen(password)), password);
        if (!send_secret(s, trimmed) || (strcmp(trimmed, line) != 0 && !send_secret(s, line))) {
            return EXIT_DENIED;
        }
    }
    return EXIT_DONE;
}

enum exit_code source_open(const struct lockctl *ctl, const struct import_options *options,
                           struct source **ret_source)
{
    const struct tls_files files = {.ca = options->ca, .cert = options->cert, .key = options->key};
    char credentials[AUTH_MAX], error[TLS_ERROR_MAX];
    struct tls_context *tls = files.ca == NULL ? NULL : tls_context_new(&files, error);
    if (files.ca != NULL && tls == NULL) {
        return usage_error(ctl, "%s", error);
    }
    struct source *s = znode_resize(/* memory= */ NULL, sizeof *s);
    *s = (struct source){.ctl = ctl, .fd = -1, .trouble = "it isn't connected"};
    enum exit_code code = read_credentials(ctl, options->auth_file, credentials);
    code = code == EXIT_DONE ? find_host(s, options->hosts, tls) : code;
    code = code == EXIT_DONE ? authenticate(s, credentials) : code;
    tls_context_release(tls);
    if (code != EXIT_DONE) {
        source_close(s);
        return code;
    }
    *ret_source = s;
    return EXIT_DONE;
}

void source_close(struct source *source)
{
    if (source == NULL) {
        return;
    }
    struct source_reply reply;
    struct writer w = queue_packet(source, 2 * sizeof(uint32_t));
    write_u32(&w, ++source->asked);
    write_u32(&w, (uint32_t)ZK_CLOSE_SESSION);
    while (source->answered != source->asked && next_reply(source, ++source->answered, &reply)) {
    }
    disconnect(source);
    free(source->in.data);
    free(source->out.data);
    free(source);
}
