/* SPDX-License-Identifier: Apache-2.0
 *
 * server.h -- the HTTP port of a replica, for browsers and monitoring.
 *
 * It only reads: there is GET and HEAD, and nothing a request says changes the replica.  It has
 * its own connections, so that clients of the cell and monitoring can't take each other's.
 * libmicrohttpd speaks HTTP; the loop polls its one descriptor.
 *
 * When there are as many connections as there may be, a new one replaces the oldest.  A probe is
 * served as soon as it is complete, so a client that holds all connections can't keep it away.
 */
#ifndef LOCKD_HTTP_SERVER_H
#define LOCKD_HTTP_SERVER_H

#include <ev.h>

#include "libclient/shared/tls/tls.h"
#include "libclient/shared/wire/wire.h"
#include "lockd/config/config.h"

enum {
    /* Connections: they may use a fraction of all descriptors, but within these limits.  Their
     * descriptors come out of those that clients of the cell can't use. */
    HTTP_CONNECTIONS_MIN = 4,
    HTTP_CONNECTIONS_MAX = 32,
    HTTP_CONNECTIONS_PART = 32,
    HTTP_REQUEST_MAX = 16 * 1024, /* Bytes of a request's first line and headers. */
    HTTP_IDLE_S = 20,             /* Idle connections are closed. */
    HTTP_SECRET_MAX = 128,        /* Bytes of a password or token, with its NUL. */
    HTTP_NONCE_SIZE = 33,         /* With its NUL. */
};

/* Valid until the request is answered or abandoned. */
struct http_request {
    const char *path;   /* Decoded. */
    const char *target; /* The path and the query, as they were sent. */
    const char *host;   /* NULL: the request has no such header. */
    const char *accept; /* The types that the client takes, as in its header; NULL: any. */
    struct address from;
    /* Only during the call of the handler.  NULL: the connection is plain. */
    const struct tls_stream *tls;
};

/* The decoded value of an argument in the query; "": it has no value; NULL: it is missing. */
const char *http_argument(const struct http_request *request, const char *name);

bool http_is_browser(const struct http_request *request); /* It asks for HTML. */

/* Copies the bearer token or the password of the header Authorization, without the blanks around
 * it.  A user name counts if the password is empty.  False: there is none. */
bool http_secret(const struct http_request *request, char ret_secret[HTTP_SECRET_MAX]);

struct http_answer {
    unsigned status; /* 200 unless it is changed.  401 makes a browser ask for a password. */
    const char *type;
    struct wire_buffer body;
    struct wire_buffer location; /* Of a redirection, with a NUL; empty: none. */
    char nonce[HTTP_NONCE_SIZE]; /* The one style element that the page may have; "": none. */
    bool is_download;
    /* If the handler sets this, the answer isn't complete, and waits for http_finish(). */
    void *job;
};

typedef void http_answer_request(void *context, const struct http_request *request,
                                 struct http_answer *answer);

/* Sends the answer of a request that has a `job`.  Don't call it from a handler's callback. */
void http_finish(const struct http_request *request);

struct http_handler {
    http_answer_request *answer;
    /* The connection has ended, so the job's request and answer are gone.  May be NULL. */
    void (*abandon)(void *job);
    bool (*stands_by)(const void *context); /* Leave new connections waiting?  May be NULL. */
    void *context;
};

struct http;

/* Opens the port of the configuration, which must have one.  A port without TLS uses only the
 * names in `certificates`, which may then be NULL.  Returns NULL with the reason in `ret_error`. */
struct http *http_open(struct ev_loop *loop, const struct config *config,
                       struct tls_context *certificates, const struct http_handler *handler,
                       char ret_error[CONFIG_ERROR_MAX]);

/* Opens a second server, with few connections, on the port of `first`.  It may run on another
 * thread, and must be closed first.  NULL: out of memory or descriptors. */
struct http *http_share(struct ev_loop *loop, struct http *first,
                        const struct http_handler *handler);

/* For new connections to a port that has TLS.  Takes a reference of its own. */
void http_set_certificates(struct http *h, struct tls_context *certificates);

void http_start(struct http *h);
void http_address(const struct http *h, char ret_text[ADDRESS_MAX]);
void http_close(struct http *h); /* Takes NULL. */

#endif
