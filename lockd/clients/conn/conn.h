/* SPDX-License-Identifier: Apache-2.0
 *
 * conn.h -- client connections: reads lines with requests, sends replies and notifications.
 *
 * The memory and time that a client can use are limited:
 *
 *     a line that is too long             an error reply, then the connection is closed
 *     a line that isn't valid JSON        an error reply
 *     requests_max outstanding, or        reading pauses until one is answered, or until the
 *     CONN_COMMAND_BYTES of commands      connection is overdue; see window.c
 *     CONN_WAITING_MAX acquires waiting   further ones are refused with `overloaded`
 *     CONN_OUTPUT_PAUSE bytes of output   reading pauses until the client has read some
 *     that are unsent or expected
 *     output_max_bytes of unsent output   closed
 *     half a line for line_deadline_ms    closed
 *     a TLS handshake as long             closed
 *     CONN_HANDSHAKES_MAX TLS handshakes     further ones wait; if the oldest client has been
 *                                         silent for CONN_STALLED_MS, it is closed
 *     no traffic for idle_deadline_ms     closed if no request is outstanding; after sessions
 *                                         or watches not before CONN_SESSION_IDLE_MS
 *     no TCP acknowledgement for          closed, because its machine or network is gone
 *     CONN_SESSION_IDLE_MS
 *     clients_max connections, or as      the oldest connection without any request, or
 *     many as there are descriptors       without a principal, is closed; if there is none, the
 *                                         handler decides; see room.c
 *     buffered_max bytes in all           connections of the largest user are closed; see
 *                                         buffers.c.  One without a principal is closed if it
 *                                         needs a larger buffer at half as many
 *
 * In each turn of the event loop the time for reading clients is limited, so that messages from
 * other replicas don't wait for all client traffic.  Connections that were not read wait for the
 * next turn, in the order in which their input arrived.  Those with little input are read first.
 *
 * A turn takes at most CONN_SHARE requests of each connection, and CONN_TURN_REQUESTS of all that
 * had to wait.  So a client that floods a replica delays others by a short turn, even if its
 * requests are refused at once.
 *
 * A request is *patient* if its answer may take long by design: a KeepAlive, an acquire that
 * may wait, or a command that the service holds until caches are invalidated.  Patient requests
 * have limits of their own, and never stop later requests from being read.
 *
 * A client that shuts down its sending side still gets the replies to its requests.  Then the
 * connection is closed.
 *
 * A client of the port for ZooKeeper sends packets instead of lines, under the same limits; see
 * packets.c.
 *
 * A connection may be forwarded to the master, over a *link* of its own; see forward.h.  A link
 * counts towards clients_max at both ends.
 */
#ifndef LOCKD_CLIENTS_CONN_CONN_H
#define LOCKD_CLIENTS_CONN_CONN_H

#include <ev.h>

#include "libclient/shared/tls/credential.h"
#include "libclient/shared/tls/tls.h"
#include "libclient/shared/wire/wire.h"
#include "lockd/clients/crowd.h"
#include "lockd/config/address.h"
#include "lockd/os/certificates.h"
#include "lockd/config/config.h"
#include "lockd/core/replica/forward.h"

enum {
    CONN_READ_SIZE = 256 * 1024, /* Bytes that one read() may return. */
    CONN_TURN_MS = 10,           /* Time for reading clients in one turn. */
    CONN_SENDS_TURN = 512,       /* Connections to which one turn sends. */
    CONN_CLOSES_TURN = 256,      /* Sockets that it closes. */
    /* A connection with at most this many bytes to read may be read for twice CONN_TURN_MS. */
    CONN_SMALL_INPUT = 4096,
    CONN_SHARE = 64, /* Requests that a turn takes of one connection. */
    /* Requests that it takes of connections that had to wait; the second number applies if no
     * client has sent CONN_FEW or fewer at a time for CONN_FEW_MS. */
    CONN_TURN_REQUESTS = 256,
    CONN_BUSY_REQUESTS = 2048,
    CONN_FEW = 8,
    CONN_FEW_MS = 100,
    CONN_UNIT = 2048, /* Bytes of a line or large reply that count as another request. */
    CONN_COMMAND_BYTES = 512 * 1024, /* Outstanding commands at which reading pauses. */
    CONN_OVERDUE_MS = 500,           /* How long reading may pause for outstanding requests. */
    CONN_OVERDUE_REQUESTS = 384,     /* After that, commands taken beyond requests_max. */
    CONN_DRAIN_BYTES = 640 * 1024,   /* Bytes a second that are served or refused then. */
    /* The largest TCP segment from a client.  Linux sizes a send buffer by segments, so with
     * the 64 KiB of the loopback device a client would buffer 4 MB before a KeepAlive. */
    CONN_SEGMENT_BYTES = 15 * 1024,
    CONN_OUTPUT_PAUSE = 256 * 1024, /* Unsent bytes at which reading requests pauses. */
    CONN_REPLY_ASSUMED = 16 * 1024, /* Assumed size of a large reply until there is one. */
    CONN_EVENTS_PAUSE = 128 * 1024, /* Unsent bytes above which events are held back. */
    CONN_SMALL_BUFFER = 16 * 1024,  /* Larger input buffers are freed when empty. */
    CONN_TINY_BUFFER = 1024,        /* No connection is closed for buffers of this size. */
    /* A worker may always buffer this much, which is enough for one client that reads promptly. */
    CONN_BUFFERED_MIN = 2 * 1024 * 1024,
    CONN_LINGER_MS = 2000,          /* Time for a refused client to read the reason. */
    /* Descriptors that clients can't use: an eighth of all, but within these two limits, and at
     * most half.  An idle replica uses 25 to 45; HTTP and other cells add up to 32 each. */
    CONN_RESERVED_MIN = 64,
    CONN_RESERVED_MAX = 256,
    CONN_RESERVED_THREAD = 8, /* And so many for each of io_threads. */
    CONN_LOCAL_SPARE = 16,    /* Connections beyond clients_max, for the local socket. */
    CONN_SWEEP_MS = 500,      /* Interval between checks of the deadlines. */
    CONN_SUBJECT_MAX = 1024,
    CONN_PORTS_MAX = 16,
    CONN_PORT_PEERS = CONN_PORTS_MAX - 1, /* The port of links. */
    CONN_LINK_PLAIN = 'F', /* The first byte of a link. */
    CONN_LINK_TLS = 'T',
    CONN_HANDSHAKES_MAX = 1024,  /* TLS handshakes that wait for their clients, per worker. */
    CONN_STALLED_MS = 1000,   /* See above. */
    /* An acquire is refused when its connection has this many patient requests. */
    CONN_WAITING_MAX = 16 * 1024,
    /* A KeepAlive is refused only at this many, so that waiting acquires leave room for it. */
    CONN_PATIENT_MAX = 32 * 1024,
    /* How long a connection that has carried sessions or watches may be idle.  By then every
     * session without a KeepAlive has expired, so the client has none left, or doesn't use this
     * connection for it. */
    CONN_SESSION_IDLE_MS = 2 * LEASE_SESSION_MS_MAX,
};

struct conns;

/* A client that a follower forwards to this replica. */
struct conn_forwarded {
    paxos_id via;  /* The follower. */
    uint32_t port; /* The port of this replica whose client it is. */
    bool is_bound; /* Its listener forwards all clients, so it must not go elsewhere. */
    bool has_credential;
    struct credential_digest credential;
    struct certified who; /* Has no principal if the client has no certificate. */
    char address[ADDRESS_MAX];
};

enum conn_packet_kind { CONN_WORD, CONN_HELLO, CONN_REQUEST };

/* What a ZooKeeper client's connection shows about it. */
struct conn_peer {
    char address[ADDRESS_MAX];
    /* Of its certificate; "": it has none that fits. */
    char subject[TLS_SPELLINGS][CONN_SUBJECT_MAX];
};

/* A packet of a ZooKeeper client, without its length, or a four-letter word. */
struct conn_packet {
    enum conn_packet_kind kind;
    uint32_t number; /* On its connection, from 1. */
    struct bytes bytes;
    const struct conn_peer *peer; /* NULL for CONN_REQUEST. */
};

/* Output for a ZooKeeper client. */
struct conn_output {
    struct bytes bytes;
    uint32_t answered, answered_bytes; /* The packets that it answers, and their size. */
    bool continues;                    /* The bytes begin inside a packet. */
    const char *closed;                /* Not NULL: a constant reason to close afterwards. */
};

enum conn_standing { CONN_ORDINARY, CONN_OPERATOR, CONN_NO_RIGHT };

/* How much of its share of buffered_max a worker uses, and which user has the most. */
struct conn_buffers {
    uint64_t used, limit; /* Both 0: less than half is used. */
    uint64_t client;      /* One of that user's largest host. */
    uint64_t user_bytes;
};

/* Callbacks for requests and for the end of a connection.  `client` is a number that is never
 * reused.  The request is borrowed for the call. */
struct conns_handler {
    /* A new client, before all other calls for it.  Only from clients.h; may be NULL. */
    void (*accepted)(void *context, uint64_t client, const struct address *from);
    void (*request)(void *context, uint64_t now_ms, uint64_t client, uint64_t tag,
                    const struct wire_request *request);
    void (*packet)(void *context, uint64_t now_ms, uint64_t client,
                   const struct conn_packet *packet);
    void (*forget)(void *context, uint64_t client);
    /* The client's certificate shows who it is.  Comes before its first request. */
    void (*identified)(void *context, uint64_t client, const struct certified *who);
    /* A connection to CONN_PORT_PEERS stands for this client.  Comes before its first request. */
    void (*forwarded)(void *context, uint64_t client, const struct conn_forwarded *who);
    /* A line was refused, and isn't passed to `request`.  May be NULL. */
    void (*refused)(void *context, uint64_t client, enum operation method,
                    enum wire_error error);
    /* `slow` is true when the client has left more than CONN_EVENTS_PAUSE bytes unread, and
     * false when it has at most half of that left.  It is true again whenever a slow ZooKeeper
     * client has sent input that can't be read yet. */
    void (*slow)(void *context, uint64_t client, bool slow);
    /* The client would be `excess` connections too many, and waits for conns_place().  0: it has
     * got a free place.  If this is NULL, there are no spare places. */
    void (*crowded)(void *context, uint64_t client, int excess);
    /* `buffers` is called every CONN_SWEEP_MS while half of them are used, and once afterwards.
     * `overdrawn` precedes `forget` for a client that is closed because they are full.  Both may be
     * NULL, and clients.h handles them itself. */
    void (*buffers)(void *context, const struct conn_buffers *use);
    void (*overdrawn)(void *context, uint64_t client);
    /* Only from clients.h, which handles `crowded` itself, unless this is NULL. */
    enum conn_standing (*standing)(void *context, uint64_t client);
    void *context;
};

/* Creates the connections of one of `workers` workers, with its share of their limits.  One
 * thread at a time handles it.  Borrows the configuration.  NULL: out of memory. */
struct conns *conns_new(struct ev_loop *loop, const struct config *config, uint32_t workers,
                        const struct conns_handler *handler);
void conns_free(struct conns *all); /* Closes all connections.  Takes NULL. */

/* The calling thread handles these connections from now on.  `handler` gets their requests. */
void conns_adopt(struct conns *all, const struct conns_handler *handler);

/* A new client. */
struct conn_accepted {
    int fd;
    struct address from;
    uint32_t port;           /* Its number; below CONN_PORTS_MAX. */
    const char *principal;   /* Of the port.  Must outlive the connection. */
    struct tls_context *tls; /* A reference; NULL: the connection is plain. */
};

/* Takes ownership of the descriptor and the reference.  The client has the number `client`,
 * which is never reused. */
void conns_accept(struct conns *all, uint64_t client, const struct conn_accepted *accepted);

/* Answers conns_handler.crowded: the client stays, or is refused with `overloaded`. */
void conns_place(struct conns *all, uint64_t client, bool granted);

/* How many connections there can be, besides spare ones. */
uint32_t conns_max(const struct conns *all);

/* While `is_full`, there is no room for more connections.  Any thread may call this. */
void conns_set_full(struct conns *all, bool is_full);

/* Replaces this worker's share of config.buffered_max.  Any thread may call this. */
void conns_set_buffered_max(struct conns *all, uint64_t bytes);

/* Returns true if the buffers exceed that share.  conns_flush() then makes room. */
bool conns_are_overdrawn(const struct conns *all);

/* True if one system call reads, or writes to, many connections. */
bool conns_use_batches(const struct conns *all);

/* Prints the reply to request `tag`, with the id of the request.  Does nothing if the
 * connection has ended, like all functions for one client. */
void conns_reply(struct conns *all, uint64_t client, uint64_t tag, struct wire_reply *reply);

/* Sends an event to many clients.  conns_set_event() prints it once, and conns_tell() sends the
 * last one that was set, for one watch. */
void conns_set_event(struct conns *all, const struct wire_event *event);
void conns_tell(struct conns *all, uint64_t client, uint64_t watch);

/* Prints a whole notification. */
void conns_notify(struct conns *all, uint64_t client, const struct wire_notification *n);

void conns_send_packets(struct conns *all, uint64_t client, const struct conn_output *output);

/* Makes an outstanding request patient, so that later requests can be read. */
void conns_extend_deadline(struct conns *all, uint64_t client, uint64_t tag);

/* Closes the connection of a client.  `reason` is a constant. */
void conns_close(struct conns *all, uint64_t client, const char *reason);

/* Closes the connections to a port whose certificates `context` refuses, now and later; many take
 * several turns.  It also judges the certificates of clients that are forwarded to that port, so
 * each port with TLS needs one before a link arrives.  Takes ownership of the reference. */
void conns_revoke(struct conns *all, uint32_t port, struct tls_context *context);

/* Where connections are forwarded to. */
struct conns_master {
    struct forward_view view;
    struct paxos_members members;
    struct address address;  /* The peer port of view.master. */
    struct tls_context *tls; /* For links; NULL: they are plain. */
    bool tls_only;           /* The peer port refuses plain links. */
};

/* Call it after each change.  Takes ownership of the reference `tls`. */
void conns_set_master(struct conns *all, const struct conns_master *master);

/* When conns_resume() must be called, to forward connections or to judge them again. */
uint64_t conns_wake_ms(const struct conns *all);

/* The links that this replica has open.  Any thread may call it. */
uint32_t conns_links(const struct conns *all);

/* The principal of a listener, or of the local socket, which comes after the listeners. */
static inline const char *conns_port_principal(const struct config *config, uint32_t port)
{
    return port < config->listeners_count ? config->listeners[port].principal : LEASE_ROOT;
}

static inline bool conns_is_zookeeper(const struct config *config, uint32_t port)
{
    return LOCKD_ZOOKEEPER && port < config->listeners_count && config->listeners[port].zookeeper;
}

/* Backpressure for all clients: while paused, no request is taken. */
void conns_pause(struct conns *all, bool paused);

/* Reads the connections that have become readable since the last call. */
void conns_read(struct conns *all);

/* Call it right before the loop polls. */
void conns_polling(struct conns *all, uint64_t now_ms);

/* Every request that had arrived at this time has been taken, unless its client must first read
 * replies.  Never goes back. */
uint64_t conns_heard_ms(struct conns *all);

struct crowd_count conns_crowd(struct conns *all, uint64_t now_ms);

/* Continues to read paused connections, as long as the turn has time for clients.  True: this
 * brought requests. */
bool conns_resume(struct conns *all);

/* True if a connection is left that conns_resume() could read in the next turn. */
bool conns_has_deferred(const struct conns *all);

/* Ends the turn: sends output, and closes sockets.  If some are left, conns_wake_ms() is 0. */
void conns_flush(struct conns *all);

/* True if all output has been sent, and no dismissed client may still await replies. */
bool conns_drained(const struct conns *all);

#endif
