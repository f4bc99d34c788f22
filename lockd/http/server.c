/* SPDX-License-Identifier: Apache-2.0
 *
 * server.c -- the connections of the HTTP port; see server.h.  exchange.c has their requests and
 * replies.
 */
#include "lockd/http/internal.h"

#include "lockd/os/clock.h"
#include "lockd/os/trace.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <unistd.h>

enum { TUNNEL_DESCRIPTORS = 3 };

/* --------------------------------------------------------------------- loop */

void http_run(struct http *h)
{
    MHD_UNSIGNED_LONG_LONG wait_ms = 0;
    (void)MHD_run(h->daemon);
    ev_timer_stop(h->loop, &h->expiry);
    if (MHD_get_timeout(h->daemon, &wait_ms) == MHD_YES) {
        ev_timer_set(&h->expiry, (double)wait_ms / 1000, /* repeat= */ 0.0);
        ev_timer_start(h->loop, &h->expiry);
    }
}

static void on_ready(struct ev_loop *loop, ev_io *io, int events)
{
    (void)loop;
    (void)events;
    http_run(io->data);
}

static void on_expiry(struct ev_loop *loop, ev_timer *timer, int events)
{
    (void)loop;
    (void)events;
    http_run(timer->data);
}

/* -------------------------------------------------------------- connections */

static void leave_list(struct http_connection *c)
{
    if (list_linked(&c->at)) {
        list_remove(&c->at);
        c->http->open_count--;
    }
}

static void free_connection(struct http_connection *c)
{
    leave_list(c);
    exchange_free(c);
    free(c);
}

/* libmicrohttpd finds the end of the connection in its next run, and closes it. */
static void drop(struct http_connection *c)
{
    tunnel_free(c->tunnel);
    c->tunnel = NULL;
    if (c->served == NULL) {
        free_connection(c);
        return;
    }
    leave_list(c);
    (void)shutdown(c->fd, SHUT_RDWR);
    exchange_abandon(c);
}

/* Call once libmicrohttpd has closed the connection, or has failed to take it. */
static void end_connection(struct http_connection *c)
{
    exchange_abandon(c);
    if (c->tunnel != NULL) {
        tunnel_linger(c->tunnel);
    } else {
        free_connection(c);
    }
}

/* Returns our side of a connection that libmicrohttpd announces.  NULL: the announcement is too
 * late, and exchange.c refuses the connection's first request. */
static struct http_connection *claim(const struct http *h, struct MHD_Connection *connection)
{
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD);
    if (h->adding == NULL || info == NULL || info->connect_fd != h->adding->fd) {
        return NULL;
    }
    h->adding->served = connection;
    return h->adding;
}

static void on_connection(void *context, struct MHD_Connection *connection, void **own,
                          enum MHD_ConnectionNotificationCode code)
{
    const struct http *h = context;
    if (code == MHD_CONNECTION_NOTIFY_STARTED) {
        *own = claim(h, connection);
    } else if (code == MHD_CONNECTION_NOTIFY_CLOSED && *own != NULL) {
        struct http_connection *c = *own;
        c->served = NULL;
        if (c != h->adding) {
            end_connection(c);
        }
    }
}

static void on_tunnel_ended(void *owner, const char *failure)
{
    struct http_connection *c = owner;
    struct http *h = c->http;
    if (failure != NULL) {
        char from[ADDRESS_MAX];
        address_format(&c->request.from, from);
        const bool logged =
            recent_was_logged(&h->refused, clock_boottime_ms(), /* who= */ "", failure);
        trace_event(logged ? TRACE_DEBUG : TRACE_WARN, "visitor.refused", trace_text("from", from),
                    trace_text("reason", failure));
    }
    drop(c);
    http_run(h);
}

struct tls_context *http_share_certificates(struct http *first)
{
    pthread_mutex_lock(&first->certificates_lock);
    struct tls_context *certificates =
        first->certificates != NULL ? tls_context_share(first->certificates) : NULL;
    pthread_mutex_unlock(&first->certificates_lock);
    return certificates;
}

/* Sets `c->fd`.  On failure it closes `fd`, and returns false. */
static bool attach(struct http_connection *c, int fd)
{
    struct http *h = c->http;
    c->fd = fd;
    if (h->handshakes == NULL) {
        return true;
    }
    const struct tunnel_config config = {.loop = h->loop,
                                         .handshakes = h->handshakes,
                                         .certificates = http_share_certificates(h->first),
                                         .ended = on_tunnel_ended,
                                         .owner = c};
    c->tunnel = tunnel_new(&config, fd, &c->fd);
    return c->tunnel != NULL;
}

static void on_accepted(void *context, int fd, const struct address *from)
{
    struct http *h = context;
    if (h->open_count >= h->open_max) {
        drop(LIST_FRONT(&h->open, struct http_connection, at));
        http_run(h);
    }
    struct http_connection *c = calloc(1, sizeof *c);
    if (c == NULL) {
        close(fd);
        return;
    }
    c->http = h;
    c->request.from = *from;
    list_push_back(&h->open, &c->at);
    h->open_count++;
    h->adding = c;
    /* libmicrohttpd closes the descriptor if it can't take the connection.  Version 0.9 announces
     * the connection at once, and 1.0 in its next run, where it may still fail without a word. */
    if (attach(c, fd)) {
        (void)MHD_add_connection(h->daemon, c->fd, (const struct sockaddr *)&from->storage,
                                 from->size);
    }
    http_run(h);
    h->adding = NULL;
    if (c->served == NULL) {
        end_connection(c);
    }
}

/* --------------------------------------------------------------------- life */

static unsigned connections_max(bool has_tls)
{
    const unsigned share = HTTP_CONNECTIONS_PART * (has_tls ? TUNNEL_DESCRIPTORS : 1);
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur / share >= HTTP_CONNECTIONS_MAX) {
        return HTTP_CONNECTIONS_MAX;
    }
    const unsigned part = (unsigned)limit.rlim_cur / share;
    return part < HTTP_CONNECTIONS_MIN ? HTTP_CONNECTIONS_MIN : part;
}

static bool open_daemon(struct http *h)
{
    const union MHD_DaemonInfo *info = NULL;
    h->daemon = MHD_start_daemon(
        MHD_USE_EPOLL | MHD_USE_NO_LISTEN_SOCKET | MHD_ALLOW_SUSPEND_RESUME, /* port= */ 0, NULL,
        NULL, exchange_on_request, h, MHD_OPTION_CONNECTION_LIMIT,
        (unsigned)(2 * HTTP_CONNECTIONS_MAX), MHD_OPTION_NOTIFY_CONNECTION, on_connection, h,
        MHD_OPTION_URI_LOG_CALLBACK, exchange_on_target, h, MHD_OPTION_CONNECTION_MEMORY_LIMIT,
        (size_t)HTTP_REQUEST_MAX, MHD_OPTION_CONNECTION_TIMEOUT, (unsigned)HTTP_IDLE_S,
        MHD_OPTION_END);
    if (h->daemon != NULL) {
        info = MHD_get_daemon_info(h->daemon, MHD_DAEMON_INFO_EPOLL_FD);
    }
    if (info == NULL) {
        return false;
    }
    ev_io_init(&h->ready, on_ready, info->epoll_fd, EV_READ);
    return true;
}

/* The caller adds the listener and the certificates. */
static struct http *http_new(struct ev_loop *loop, const struct config *config,
                             const struct http_handler *handler, unsigned open_max)
{
    struct http *h = calloc(1, sizeof *h);
    if (h == NULL) {
        return NULL;
    }
    *h = (struct http){.loop = loop,
                       .config = config,
                       .handler = *handler,
                       .open_max = open_max,
                       .first = h,
                       .certificates_lock = PTHREAD_MUTEX_INITIALIZER,
                       .handshakes = config->http.tls.on ? tunnel_handshakes_new(loop) : NULL};
    list_init(&h->open);
    (void)gethostname(h->machine, sizeof h->machine - 1);
    ev_timer_init(&h->expiry, on_expiry, 0.0, 0.0);
    if ((config->http.tls.on && h->handshakes == NULL) || !open_daemon(h)) {
        http_close(h);
        return NULL;
    }
    h->ready.data = h->expiry.data = h;
    return h;
}

struct http *http_open(struct ev_loop *loop, const struct config *config,
                       struct tls_context *certificates, const struct http_handler *handler,
                       char ret_error[CONFIG_ERROR_MAX])
{
    assert(!config->http.tls.on || certificates != NULL);
    struct http *h = http_new(loop, config, handler, connections_max(config->http.tls.on));
    if (h == NULL) {
        snprintf(ret_error, CONFIG_ERROR_MAX, "the HTTP server can't be started");
        return NULL;
    }
    h->certificates = certificates == NULL ? NULL : tls_context_share(certificates);
    h->listener = listener_open(loop, config->http.listen, on_accepted, h, ret_error);
    if (h->listener == NULL) {
        http_close(h);
        return NULL;
    }
    return h;
}

struct http *http_share(struct ev_loop *loop, struct http *first,
                        const struct http_handler *handler)
{
    struct http *h = http_new(loop, first->config, handler, HTTP_CONNECTIONS_MIN);
    if (h == NULL) {
        return NULL;
    }
    h->first = first;
    h->listener = listener_share(loop, first->listener, on_accepted, h);
    if (h->listener == NULL) {
        http_close(h);
        return NULL;
    }
    return h;
}

void http_set_certificates(struct http *h, struct tls_context *certificates)
{
    struct tls_context *before = h->certificates;
    pthread_mutex_lock(&h->certificates_lock);
    h->certificates = tls_context_share(certificates);
    pthread_mutex_unlock(&h->certificates_lock);
    tls_context_release(before);
}

static bool stands_by(const void *context)
{
    const struct http *h = context;
    return h->handler.stands_by != NULL && h->handler.stands_by(h->handler.context);
}

void http_start(struct http *h)
{
    listener_set_busy(h->listener, stands_by);
    ev_io_start(h->loop, &h->ready);
    listener_start(h->listener);
}

void http_address(const struct http *h, char ret_text[ADDRESS_MAX])
{
    listener_address(h->listener, ret_text);
}

void http_close(struct http *h)
{
    if (h == NULL) {
        return;
    }
    LIST_FOR_EACH(c, &h->open, struct http_connection, at) {
        drop(c);
    }
    ev_timer_stop(h->loop, &h->expiry);
    if (h->daemon != NULL) {
        (void)MHD_run(h->daemon); /* It can't stop while a connection is suspended. */
        ev_io_stop(h->loop, &h->ready);
        MHD_stop_daemon(h->daemon);
    }
    listener_close(h->listener);
    handshake_thread_free(h->handshakes);
    tls_context_release(h->certificates);
    free(h);
}
