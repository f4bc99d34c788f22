/* SPDX-License-Identifier: Apache-2.0
 *
 * zookeeper.h -- serves ZooKeeper's clients at the master, without I/O.
 *
 *     zookeeper_connect(), zookeeper_request()  -->  service_turn()  -->  struct zookeeper_output
 *
 * Call these functions only if `zookeeper` of struct service_config is set.  service_slow() and
 * service_disconnected() apply to these clients, too.  docs/internals/zookeeper.md has the six
 * rules that keep their locks safe.
 */
#ifndef LOCKD_CORE_ZNODE_ZOOKEEPER_H
#define LOCKD_CORE_ZNODE_ZOOKEEPER_H

#include "lease/znode/znode.h"
#include "lockd/core/access/limits.h"
#include "lockd/core/service.h"

enum {
    ZOOKEEPER_TIMEOUT_MS_MIN = 4000, /* Of a session. */
    ZOOKEEPER_TIMEOUT_MS_MAX = LEASE_SESSION_MS_MAX,
    ZOOKEEPER_REPLY_MAX = 64 * 1024 * 1024, /* A larger reply becomes ZK_MALFORMED. */
    ZOOKEEPER_SWEEP_MS = 1000, /* The interval between deletions of containers and TTL znodes. */
    ZOOKEEPER_ADDRESS_MAX = 64,
};

/* One packet of a client.  All bytes are borrowed for the call. */
struct zookeeper_request {
    uint64_t client;
    uint64_t tag;        /* Returned in struct zookeeper_answer. */
    struct bytes packet; /* Without its length. */
    /* The encoded identities that the handshake or a ZK_AUTH proves.  A ZK_AUTH fails if `data` is
     * NULL, so the core never looks at a password. */
    struct bytes proven;
};

/* What the client gets if it requests a new session. */
struct zookeeper_offer {
    uint64_t session; /* Random, and not 0. */
    uint8_t password[ZK_PASSWORD_SIZE];
    struct bytes label; /* At most LEASE_LABEL_MAX bytes. */
    struct bytes address; /* For struct zookeeper_client; ignored from ZOOKEEPER_ADDRESS_MAX on. */
};

/* Takes the first packet of a connection, and each later one. */
void zookeeper_connect(struct service *s, uint64_t now_ms, const struct zookeeper_request *request,
                       const struct zookeeper_offer *offer);
void zookeeper_request(struct service *s, uint64_t now_ms, const struct zookeeper_request *request);

/* From now on requests count against the limits of `principal`, and are delayed beyond them.  Both
 * arguments are borrowed until the last turn. */
void zookeeper_set_limits(struct service *s, struct limits *limits, struct bytes principal);

/* For tests: a stage of a turn gets only `steps` for events or for a read, and events that are left
 * wait for `rest_ms`.  So connections fall behind even under little load. */
void zookeeper_set_pace(struct service *s, uint32_t steps, uint32_t rest_ms);

/* Output for one connection. */
struct zookeeper_send {
    uint64_t client;
    struct bytes packets; /* Replies and events, with their lengths. */
    bool continues;       /* They begin inside a large reply, which leaves in pieces. */
    size_t capacity;      /* Only for the core. */
    /* The number of requests that they answer, and the size of those. */
    uint32_t answered;
    uint32_t answered_bytes;
    /* Not NULL: close the connection after these packets.  The reason is a constant.  The core
     * ignores the client from now on. */
    const char *closed;
    /* Not NULL: the client is refused, so an operator should see the reason and this address. */
    const char *refused;
};

/* A request whose result is decided, for metrics and the audit log. */
struct zookeeper_answer {
    uint64_t client;
    uint64_t tag;
    uint64_t session; /* 0: the client has none. */
    int32_t type;
    enum zk_error error;
    int64_t zxid;       /* As in the reply. */
    /* Of a write or a multiRead, with `zookeeper_replies`; otherwise empty.  The data and children
     * of a large one are left out. */
    struct bytes reply;
};

struct zookeeper_output {
    const struct zookeeper_send *sends;
    const struct zookeeper_answer *answers;
    uint32_t sends_count, answers_count;
    uint32_t events;             /* The number of events that this turn has caused. */
    struct limits_refusal limit; /* To be logged if `report` is set. */
};

/* What this replica serves now. */
struct zookeeper_counts {
    uint64_t connections;
    uint64_t outstanding; /* Requests without a result. */
    uint64_t watches;     /* Pairs of a connection and a path. */
    uint64_t watched_paths;
    uint64_t masterships_lost; /* Each loss ends all connections and watches. */
};

struct zookeeper_counts zookeeper_counts(const struct service *s);

/* One connection, for operators. */
struct zookeeper_client {
    const char *address;
    uint64_t session; /* 0: it has none. */
    uint32_t timeout_ms;
    uint32_t queued;         /* Requests without a result. */
    uint64_t received, sent; /* Packets. */
    bool has_watches;
};

/* Visitors borrow their arguments for the call, and must not change the service. */
void zookeeper_list_clients(const struct service *s,
                            void (*visit)(void *context, const struct zookeeper_client *client),
                            void *context);

/* Begins a listing of the watches, grouped by their path or by their session, and abandons the
 * previous one.  Each call of zookeeper_continue_listing() then visits some, and the service may
 * take turns in between.  A watch that exists throughout is visited, a new one isn't, and no pair
 * of a session and a path is visited twice. */
void zookeeper_begin_listing(struct service *s, bool by_path);

typedef void zookeeper_watch_visitor(void *context, uint64_t session, struct bytes path,
                                     bool begins_group);

/* False: the listing is complete. */
bool zookeeper_continue_listing(struct service *s, zookeeper_watch_visitor *visit, void *context);

/* Makes all connections count their packets from zero. */
void zookeeper_reset_clients(struct service *s);

#endif
