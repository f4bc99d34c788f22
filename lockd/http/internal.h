/* SPDX-License-Identifier: Apache-2.0
 *
 * internal.h -- shared by server.c, which has the connections, and exchange.c, which has their
 * requests and replies.
 */
#ifndef LOCKD_HTTP_INTERNAL_H
#define LOCKD_HTTP_INTERNAL_H

#include "lockd/http/server.h"
#include "lockd/http/tunnel.h"
#include "lockd/os/listener.h"
#include "lockd/os/recent.h"
#include "paxos/base/list.h"

#include <microhttpd.h>
#include <pthread.h>

struct http {
    struct ev_loop *loop;
    const struct config *config;
    struct http_handler handler;
    struct listener *listener;
    struct MHD_Daemon *daemon;
    ev_io ready;     /* The daemon's epoll descriptor. */
    ev_timer expiry; /* Of idle connections. */
    char machine[ADDRESS_MAX];
    struct list open; /* The connections, the oldest first. */
    unsigned open_count, open_max;
    struct http_connection *adding; /* While libmicrohttpd takes it. */

    struct handshake_thread *handshakes; /* NULL: the port has no TLS. */
    struct http *first;                  /* The server that has the certificates of the port. */
    pthread_mutex_t certificates_lock;
    struct tls_context *certificates;
    struct recent refused;
};

/* Freed when both libmicrohttpd and the tunnel are done with it. */
struct http_connection {
    struct list at; /* In http.open, unless it was dropped. */
    struct http *http;
    struct MHD_Connection *served; /* NULL: libmicrohttpd doesn't have it. */
    int fd;                        /* The one that libmicrohttpd has. */
    struct tunnel *tunnel;         /* NULL: the port has no TLS, or it was dropped. */

    /* Of exchange.c: */
    enum {
        EXCHANGE_NEW,
        EXCHANGE_SEEN,
        EXCHANGE_WAITING,
        EXCHANGE_READY,
        EXCHANGE_ABANDONED
    } state;
    char *target;
    struct http_request request;
    struct http_answer answer;
};

/* Serves what is ready, and wakes the loop when the next connection has been idle for too long. */
void http_run(struct http *h);

/* The callbacks of libmicrohttpd for a request's first line, and for the request. */
void *exchange_on_target(void *context, const char *target, struct MHD_Connection *connection);
enum MHD_Result exchange_on_request(void *context, struct MHD_Connection *connection,
                                    const char *path, const char *method, const char *version,
                                    const char *data, size_t *data_size, void **own);

/* Ends the job for which the connection waits, if any, and takes no further request. */
void exchange_abandon(struct http_connection *c);
void exchange_free(struct http_connection *c);

/* Returns a reference to the port's certificates, or NULL.  Any thread may call it. */
struct tls_context *http_share_certificates(struct http *first);

#endif
