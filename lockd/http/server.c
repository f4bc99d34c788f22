/* SPDX-License-Identifier: Apache-2.0
 *
 * server.c -- see server.h.
 */
#include "lockd/http/server.h"

#include "lockd/http/host.h"
#include "lockd/http/page/page.h"
#include "lockd/os/listener.h"

#include <assert.h>
#include <microhttpd.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

struct http {
    struct ev_loop *loop;
    const struct config *config;
    struct http_handler handler;
    struct listener *listener;
    struct MHD_Daemon *daemon;
    ev_io ready;     /* The daemon's epoll descriptor. */
    ev_timer expiry; /* Of idle connections. */
    char machine[ADDRESS_MAX];
    int open[2 * HTTP_CONNECTIONS_MAX]; /* The descriptors of connections, the oldest first. */
    unsigned open_count, open_max;
};

/* ------------------------------------------------------------------ replies */

/* Pages show what users have named, and need nothing from elsewhere. */
static const char *const headers[][2] = {
    {"Cache-Control", "no-store"},
    {"Content-Security-Policy", PAGE_POLICY},
    {"Referrer-Policy", "no-referrer"},
    {"X-Content-Type-Options", "nosniff"},
};

/* Takes the body. */
static enum MHD_Result reply(struct MHD_Connection *connection, struct http_answer *answer)
{
    if (answer->body.failed) {
        wire_buffer_free(&answer->body);
        return MHD_NO; /* The connection ends. */
    }
    struct MHD_Response *response = MHD_create_response_from_buffer(
        answer->body.size, answer->body.data, MHD_RESPMEM_MUST_FREE);
    if (response == NULL) {
        wire_buffer_free(&answer->body);
        return MHD_NO;
    }
    for (size_t i = 0; i < sizeof headers / sizeof headers[0]; i++) {
        (void)MHD_add_response_header(response, headers[i][0], headers[i][1]);
    }
    (void)MHD_add_response_header(response, MHD_HTTP_HEADER_CONTENT_TYPE, answer->type);
    if (answer->status == MHD_HTTP_METHOD_NOT_ALLOWED) {
        (void)MHD_add_response_header(response, MHD_HTTP_HEADER_ALLOW, "GET, HEAD");
    }
    const enum MHD_Result rc = MHD_queue_response(connection, answer->status, response);
    MHD_destroy_response(response);
    return rc;
}

static enum MHD_Result refuse(struct MHD_Connection *connection, unsigned status,
                              const char *reason)
{
    struct http_answer answer = {.status = status, .type = "text/plain; charset=utf-8"};
    wire_append(&answer.body, reason, strlen(reason));
    return reply(connection, &answer);
}

/* ----------------------------------------------------------------- requests */

static const char *header_of(struct MHD_Connection *connection, const char *name)
{
    return MHD_lookup_connection_value(connection, MHD_HEADER_KIND, name);
}

static bool has_query(struct MHD_Connection *connection, const char *word)
{
    return MHD_lookup_connection_value_n(connection, MHD_GET_ARGUMENT_KIND, word, strlen(word),
                                         NULL, NULL) == MHD_YES;
}

static bool is_from_here(struct MHD_Connection *connection)
{
    const struct sockaddr *from =
        MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CLIENT_ADDRESS)->client_addr;
    struct address address = {0};
    memcpy(&address.storage, from,
           from->sa_family == AF_INET6 ? sizeof(struct sockaddr_in6)
                                       : sizeof(struct sockaddr_in));
    return address_is_loopback(&address);
}

static enum MHD_Result on_request(void *context, struct MHD_Connection *connection,
                                  const char *path, const char *method, const char *version,
                                  const char *data, size_t *data_size, void **seen)
{
    static const char marks_seen;
    const struct http *h = context;
    struct http_answer answer = {.status = MHD_HTTP_OK, .type = "text/plain; charset=utf-8"};
    (void)version;
    (void)data;
    const bool reads =
        strcmp(method, MHD_HTTP_METHOD_GET) == 0 || strcmp(method, MHD_HTTP_METHOD_HEAD) == 0;
    if (*seen == NULL && reads) { /* The first call comes before the request is complete. */
        *seen = (void *)&marks_seen;
        return MHD_YES;
    }
    *data_size = 0;
    if (!reads) {
        return refuse(connection, MHD_HTTP_METHOD_NOT_ALLOWED,
                      "this port is read-only: use GET\n");
    }
    if (!http_host_allowed(h->config, h->machine,
                           header_of(connection, MHD_HTTP_HEADER_HOST))) {
        return refuse(connection, MHD_HTTP_MISDIRECTED_REQUEST,
                      "this replica doesn't recognise the host name in the address: use its IP "
                      "address, or add the name to \"hosts\" of \"http\" in its configuration; see "
                      "lockd.conf(5)\n");
    }
    const struct http_request request = {
        .path = path,
        .verbose = has_query(connection, "verbose"),
        .still = has_query(connection, PAGE_STILL_QUERY),
        .from_here = is_from_here(connection),
        .accept = header_of(connection, MHD_HTTP_HEADER_ACCEPT),
    };
    h->handler.answer(h->handler.context, &request, &answer);
    return reply(connection, &answer);
}

/* --------------------------------------------------------------------- loop */

/* Serves what is ready, and wakes the loop when the next connection has been idle for too
 * long. */
static void run(struct http *h)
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
    run(io->data);
}

static void on_expiry(struct ev_loop *loop, ev_timer *timer, int events)
{
    (void)loop;
    (void)events;
    run(timer->data);
}

static void on_connection(void *context, struct MHD_Connection *connection, void **own,
                          enum MHD_ConnectionNotificationCode code)
{
    struct http *h = context;
    const int fd =
        MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
    (void)own;
    if (code == MHD_CONNECTION_NOTIFY_STARTED) {
        assert(h->open_count < sizeof h->open / sizeof h->open[0]);
        h->open[h->open_count++] = fd;
        return;
    }
    unsigned at = 0;
    while (h->open[at] != fd) {
        at++;
        assert(at < h->open_count);
    }
    h->open_count--;
    memmove(&h->open[at], &h->open[at + 1], (h->open_count - at) * sizeof h->open[0]);
}

static void on_accepted(void *context, int fd, const struct address *from)
{
    struct http *h = context;
    if (h->open_count >= h->open_max) {
        (void)shutdown(h->open[0], SHUT_RDWR);
        run(h); /* It finds the end of the connection, and closes it. */
    }
    /* It closes the descriptor if it can't take the connection. */
    (void)MHD_add_connection(h->daemon, fd, (const struct sockaddr *)&from->storage,
                             from->size);
    run(h);
}

/* --------------------------------------------------------------------- life */

static unsigned connections_max(void)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0 ||
        limit.rlim_cur / HTTP_CONNECTIONS_PART >= HTTP_CONNECTIONS_MAX) {
        return HTTP_CONNECTIONS_MAX;
    }
    const unsigned part = (unsigned)limit.rlim_cur / HTTP_CONNECTIONS_PART;
    return part < HTTP_CONNECTIONS_MIN ? HTTP_CONNECTIONS_MIN : part;
}

static bool open_daemon(struct http *h)
{
    const union MHD_DaemonInfo *info = NULL;
    h->daemon = MHD_start_daemon(
        MHD_USE_EPOLL | MHD_USE_NO_LISTEN_SOCKET, /* port= */ 0, NULL, NULL, on_request, h,
        MHD_OPTION_CONNECTION_LIMIT, (unsigned)(2 * HTTP_CONNECTIONS_MAX),
        MHD_OPTION_NOTIFY_CONNECTION, on_connection, h, MHD_OPTION_CONNECTION_MEMORY_LIMIT,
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

/* The caller adds the listener. */
static struct http *http_new(struct ev_loop *loop, const struct config *config,
                             const struct http_handler *handler, unsigned open_max)
{
    struct http *h = calloc(1, sizeof *h);
    if (h == NULL) {
        return NULL;
    }
    *h = (struct http){.loop = loop, .config = config, .handler = *handler, .open_max = open_max};
    (void)gethostname(h->machine, sizeof h->machine - 1);
    ev_timer_init(&h->expiry, on_expiry, 0.0, 0.0);
    if (!open_daemon(h)) {
        http_close(h);
        return NULL;
    }
    h->ready.data = h->expiry.data = h;
    return h;
}

struct http *http_open(struct ev_loop *loop, const struct config *config,
                       const struct http_handler *handler, char ret_error[CONFIG_ERROR_MAX])
{
    struct http *h = http_new(loop, config, handler, connections_max());
    if (h == NULL) {
        snprintf(ret_error, CONFIG_ERROR_MAX, "the HTTP server can't be started");
        return NULL;
    }
    h->listener = listener_open(loop, config->http.listen, on_accepted, h, ret_error);
    if (h->listener == NULL) {
        http_close(h);
        return NULL;
    }
    return h;
}

struct http *http_share(struct ev_loop *loop, const struct http *first,
                        const struct http_handler *handler)
{
    struct http *h = http_new(loop, first->config, handler, HTTP_CONNECTIONS_MIN);
    if (h == NULL) {
        return NULL;
    }
    h->listener = listener_share(loop, first->listener, on_accepted, h);
    if (h->listener == NULL) {
        http_close(h);
        return NULL;
    }
    return h;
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
    ev_timer_stop(h->loop, &h->expiry);
    if (h->daemon != NULL) {
        ev_io_stop(h->loop, &h->ready);
        MHD_stop_daemon(h->daemon);
    }
    listener_close(h->listener);
    free(h);
}
