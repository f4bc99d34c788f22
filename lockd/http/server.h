/* SPDX-License-Identifier: Apache-2.0
 *
 * server.h -- the HTTP port of a replica, for browsers and monitoring.
 *
 * It only reads: there is GET and HEAD, and nothing a request says changes the replica.  It has
 * its own connections, so that clients of the cell and monitoring can't take each other's.
 * libmicrohttpd speaks HTTP; the loop polls its one descriptor.
 *
 * When there are as many connections as there may be, a new one replaces the oldest.  A request is
 * served as soon as it is complete, so only idle or slow connections are replaced.  A client that
 * holds all of them can't keep a probe away.
 */
#ifndef LOCKD_HTTP_SERVER_H
#define LOCKD_HTTP_SERVER_H

#include <ev.h>

#include "libclient/shared/wire/wire.h"
#include "lockd/config/config.h"

enum {
    /* Connections: a fraction of all descriptors, but within these limits.  They come out of those
     * that clients of the cell can't use. */
    HTTP_CONNECTIONS_MIN = 4,
    HTTP_CONNECTIONS_MAX = 32,
    HTTP_CONNECTIONS_PART = 32,
    HTTP_REQUEST_MAX = 16 * 1024, /* Bytes of a request's first line and headers. */
    HTTP_IDLE_S = 20,             /* Idle connections are closed. */
};

struct http_request {
    const char *path;
    bool verbose, still; /* These words are in the query. */
    bool from_here;      /* The client is on this machine. */
    const char *accept; /* The types that the client takes, as in its header; NULL: any. */
};

struct http_answer {
    unsigned status; /* 200 unless it is changed. */
    const char *type;
    struct wire_buffer body;
};

typedef void http_answer_request(void *context, const struct http_request *request,
                                 struct http_answer *answer);

struct http_handler {
    http_answer_request *answer;
    bool (*stands_by)(const void *context); /* Leave new connections waiting?  May be NULL. */
    void *context;
};

struct http;

/* Opens the port of the configuration, which must have one.  NULL: `ret_error` has the reason. */
struct http *http_open(struct ev_loop *loop, const struct config *config,
                       const struct http_handler *handler, char ret_error[CONFIG_ERROR_MAX]);

/* Opens a second server, with few connections, on the port of `first`.  NULL: out of memory or
 * descriptors. */
struct http *http_share(struct ev_loop *loop, const struct http *first,
                        const struct http_handler *handler);

void http_start(struct http *h);
void http_address(const struct http *h, char ret_text[ADDRESS_MAX]);
void http_close(struct http *h); /* Takes NULL. */

#endif
