/* SPDX-License-Identifier: Apache-2.0
 *
 * connection.h -- a connection to a replica, from its address to bytes that can be used.
 *
 *                resolved, connected          TLS agreed
 *     NONE --> OPENING ---------------> SHAKING ---------> OPEN
 *      ^         |       without TLS: OPEN |                 |
 *      '---------+-------------------------+-----------------'
 *                        failed: see `why`
 *
 * Its descriptors are registered with an epoll instance.  Nothing here blocks.
 */
#ifndef LIBCLIENT_DRIVER_CONNECTION_H
#define LIBCLIENT_DRIVER_CONNECTION_H

#include "libclient/shared/address/resolve.h"
#include "libclient/engine/engine.h"
#include "libclient/shared/tls/credential.h"
#include "libclient/shared/tls/tls.h"

#include <sys/types.h>

enum {
    CONNECTION_INPUT = 64 * 1024, /* Bytes of a buffer for input. */
    CONNECTION_WHY_MAX = CREDENTIAL_ERROR_MAX,
};

/* How a client's connections use TLS, and show who the client is. */
struct connection_tls {
    struct tls_source *certificates; /* NULL: they are plain. */
    char *name;                      /* Names all replicas; NULL: their hosts do. */
    char *credential;                /* The path of its file; NULL: none. */
    char credential_text[CREDENTIAL_TEXT + 1]; /* As it was last read. */
};

enum connection_state {
    CONNECTION_NONE,
    CONNECTION_OPENING,
    CONNECTION_SHAKING,
    CONNECTION_OPEN
};

struct connection {
    int epoll; /* Borrowed. */
    enum connection_state state;
    int socket;                    /* -1: none. */
    bool watch_write;              /* The socket is registered for EPOLLOUT. */
    struct resolve *lookup;        /* NULL: no name is being resolved. */
    struct addrinfo *addresses;    /* All addresses of the host. */
    struct addrinfo *next_address; /* The first that was not tried yet. */
    char address[ENGINE_ADDRESS_MAX];
    char host[ENGINE_ADDRESS_MAX]; /* "": it is a local socket. */
    struct tls_ticket *ticket;     /* For the next connection to this address; NULL: none. */
    struct tls_stream *tls;        /* NULL: it is plain, or has none yet. */
    char why[CONNECTION_WHY_MAX];  /* NONE: why it failed; "": it didn't. */
    bool misfit;                   /* It failed because of TLS. */
};

#define CONNECTION_CLOSED(fd) ((struct connection){.epoll = (fd), .socket = -1})

/* Registers a descriptor for input, and with `write` for output. */
bool connection_watch(int epoll, int fd, bool write);

/* `address` is that of an engine's request.  The connection must be NONE, and may be so again
 * when this returns. */
void connection_begin(struct connection *c, const char *address);
bool connection_owns(const struct connection *c, int fd);

/* OPENING, SHAKING: call it when a descriptor of the connection is ready. */
void connection_continue(struct connection *c, struct connection_tls *tls);

/* OPEN: returns the credential, "" if there is none.  If its file can't be used any more, that
 * is the last one.  NULL: it can't be sent, and the connection is closed. */
const char *connection_credential(struct connection *c, struct connection_tls *tls);

/* OPEN: like recv() into a buffer of CONNECTION_INPUT bytes.  `*ret_full`: there may be more.
 * At the end, or if TLS has failed, returns 0. */
ssize_t connection_receive(struct connection *c, char *ret_input, bool *ret_full);

/* OPEN: like send().  What is encrypted counts as sent, because the replica may receive it. */
ssize_t connection_send(struct connection *c, const char *data, size_t size);

/* OPEN: call it when all is sent, or when the socket accepts output again. */
void connection_flush(struct connection *c);

/* Why an open connection has ended; sets `misfit`. */
const char *connection_end_reason(struct connection *c);

/* Keeps the ticket that the replica may have given. */
void connection_close(struct connection *c);

/* For a connection that is NONE, or was abandoned. */
void connection_free_tls(struct connection *c);

/* Closes the descriptors in a forked child, and frees all but TLS. */
void connection_abandon(struct connection *c);

void connection_tls_free(struct connection_tls *tls);

#endif
