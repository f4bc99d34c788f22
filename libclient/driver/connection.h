/* SPDX-License-Identifier: Apache-2.0
 *
 * connection.h -- a connection to a replica, from its address to a usable byte stream.
 *
 *                resolved, connected               TLS agreed
 *     NONE --> OPENING ---------------> HANDSHAKING ---------> OPEN
 *      ^         |       without TLS: OPEN |                     |
 *      '---------+-------------------------+---------------------'
 *                        failed: see `why`
 *
 * Its descriptors are registered with an epoll instance.  Nothing here blocks.
 */
#ifndef LIBCLIENT_DRIVER_CONNECTION_H
#define LIBCLIENT_DRIVER_CONNECTION_H

#include "libclient/driver/hosts.h"
#include "libclient/engine/engine.h"
#include "libclient/shared/tls/credential.h"
#include "libclient/shared/tls/tls.h"

#include <sys/types.h>

enum {
    CONNECTION_INPUT = 64 * 1024, /* Bytes of a buffer for input. */
    CONNECTION_WHY_MAX = CREDENTIAL_ERROR_MAX,
};

/* How a client's connections use TLS and authenticate the client. */
struct connection_tls {
    struct tls_source *certificates; /* NULL: the connections are plain. */
    /* The name that every replica's certificate must have; NULL means the replica's host. */
    char *name;
    bool shuns_read_only; /* Skip replicas that have a read-only certificate. */
    char *credential; /* The path of the credential's file; NULL: none. */
    char credential_text[CREDENTIAL_TEXT + 1]; /* The credential as it was last read. */
};

enum connection_state {
    CONNECTION_NONE,
    CONNECTION_OPENING,
    CONNECTION_HANDSHAKING,
    CONNECTION_OPEN
};

struct connection {
    int epoll; /* Borrowed. */
    enum connection_state state;
    int socket;                    /* -1: none. */
    bool watch_write;              /* The socket is registered for EPOLLOUT. */
    struct host *target;           /* Borrowed; NULL if closed, and for a local socket. */
    bool awaits_lookup;            /* The descriptor of the target's lookup is registered. */
    uint32_t addresses_left;       /* Of the target, that this attempt hasn't tried yet. */
    bool has_received;             /* The replica has sent bytes. */
    struct tls_stream *tls;        /* NULL on a plain connection, and before the handshake. */
    char address[ENGINE_ADDRESS_MAX];
    char host[ENGINE_ADDRESS_MAX]; /* The replica's host; "" for a local socket. */
    struct tls_ticket *ticket;     /* For the next connection to this address; NULL: none. */
    /* In the state NONE: why the connection failed; "" if it didn't. */
    char why[CONNECTION_WHY_MAX];
    /* The connection failed because of TLS, the credential, or the permissions of a local
     * socket. */
    bool refused;
    bool unroutable; /* The connection failed for lack of a route or a name service. */
    enum tls_fault fault; /* If the connection failed because of TLS, the kind of failure. */
};

#define CONNECTION_CLOSED(fd) ((struct connection){.epoll = (fd), .socket = -1})

/* Registers a descriptor for input, and with `write` for output. */
bool connection_watch(int epoll, int fd, bool write);

/* Begins to connect to `address`, which comes from an engine's request.  The connection must be
 * in the state NONE, and is in that state again if the attempt fails at once. */
void connection_begin(struct connection *c, struct hosts *hosts, const char *address);
bool connection_owns(const struct connection *c, int fd);

/* Continues a connection that is OPENING or HANDSHAKING.  Call it when one of the connection's
 * descriptors is ready. */
void connection_continue(struct connection *c, struct connection_tls *tls);

/* Returns the credential to send on an OPEN connection, or "" if the client has none.  If the
 * credential's file has become unusable, returns the last good credential.  If the credential
 * must not be sent on this connection, closes the connection and returns NULL. */
const char *connection_credential(struct connection *c, struct connection_tls *tls);

/* Like recv() on an OPEN connection, into a buffer of CONNECTION_INPUT bytes.  Sets `*ret_full`
 * if more input may be waiting.  Returns 0 at the end of the stream, or if TLS has failed. */
ssize_t connection_receive(struct connection *c, char *ret_input, bool *ret_full);

/* Like send() on an OPEN connection.  Bytes count as sent once they are encrypted, because the
 * replica may then receive them. */
ssize_t connection_send(struct connection *c, const char *data, size_t size);

/* Sends buffered output of an OPEN connection.  Call it after the last connection_send(), and
 * when the socket accepts output again. */
void connection_flush(struct connection *c);

/* Returns why an open connection has ended, and sets `refused`. */
const char *connection_end_reason(struct connection *c);

/* Closes the connection, but keeps the TLS ticket that the replica may have issued. */
void connection_close(struct connection *c);

/* Frees the TLS stream and ticket of a connection that is in the state NONE, or was
 * abandoned. */
void connection_free_tls(struct connection *c);

/* In a forked child: closes the child's socket, and keeps the TLS state. */
void connection_abandon(struct connection *c);

void connection_tls_free(struct connection_tls *tls);

#endif
