/* SPDX-License-Identifier: Apache-2.0
 *
 * internal.h -- the parts of a world with ZooKeeper's clients.
 *
 *     run.c          the plan and the phases of a seed, and the restore
 *     connections.c  ordered streams between clients and replicas, and their faults
 *     clients.c      sessions, requests and watches, as in ZooKeeper's Java client
 *     recipe.c       the clients' lock
 *     multi.c        a pair of znodes that change together
 *     rights.c       identities, and a znode whose ACL changes
 *     import.c       an operator's import
 *     flood.c        native clients that fill the master's backlog
 *     judge.c        compares the replicas' output with the log
 */
#ifndef TESTS_SIM_ZOOKEEPER_INTERNAL_H
#define TESTS_SIM_ZOOKEEPER_INTERNAL_H

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "lease/znode/operator.h"
#include "lockd/core/znode/zookeeper.h"
#include "tests/sim/cell/replica.h"
#include "tests/sim/zookeeper/zookeeper.h"

enum {
    ZOO_CLIENTS_MAX = 5,
    ZOO_WATCHES_MAX = 16, /* Of a client. */
    ZOO_PATH_MAX = 48,
    ZOO_TIMEOUT_MS_MAX = 6000,
};

#define ZOO_LOCK "/lock"
#define ZOO_PAIR "/p"
#define ZOO_GUARDED "/r"

/* Its xid is its index in zoo.requests, which begins at 1. */
struct zoo_request {
    uint32_t connection;
    uint32_t next; /* Of the same connection; 0: none yet. */
    int32_t type;
    char path[ZOO_PATH_MAX];
    bool watch, is_of_recipe;
    uint32_t writes_before; /* On its connection. */
    int64_t shown_zxid;     /* zoo.shown_zxid when it was sent. */
    uint32_t readers;       /* ZK_SET_ACL: the clients that it admits, by bit. */
    uint64_t reply_hash;    /* Of a write that has taken effect; otherwise 0. */
};

enum zoo_direction { TO_REPLICA, TO_CLIENT };

/* Its number is its index in zoo.connections, which begins at 1. */
struct zoo_connection {
    uint32_t client, replica;
    uint64_t life;          /* See replica_life(). */
    uint32_t restores;      /* zoo.restores when it was dialled. */
    uint64_t session;       /* Requested or granted; 0: none. */
    uint64_t arrives_us[2]; /* When the last packet arrives, by enum zoo_direction. */
    bool is_known, is_accepted, is_closed; /* At the replica. */
    uint32_t last, unanswered;             /* Requests; 0: none. */
    uint32_t writes_sent, writes_applied;
    int64_t zxid;    /* Of the last reply. */
    uint8_t *unsent; /* Owned: the beginning of a packet that leaves in pieces. */
    size_t unsent_size;
};

/* Its id is its index in zoo.sessions, which begins at 1. */
struct zoo_session {
    uint32_t timeout_ms;
    uint32_t newest;      /* The highest connection that was accepted. */
    uint64_t promised_us; /* It must not expire before. */
    bool is_given_up;     /* Its client has requested its end. */
};

struct zoo_change {
    int64_t zxid;
    enum zk_event event;
    uint32_t readers; /* See rights.c. */
    char path[ZOO_PATH_MAX];
};

/* In the order of the lists of ZK_SET_WATCHES. */
enum zoo_watch_kind { OF_DATA, OF_MISSING, OF_CHILDREN, WATCH_KINDS };

struct zoo_watch {
    char path[ZOO_PATH_MAX];
    enum zoo_watch_kind kind;
    int64_t zxid; /* No change up to this one triggers it. */
};

enum zoo_phase { IDLE, CREATING, SEARCHING, LISTING, WAITING, HOLDING, RELEASING };

struct zoo_recipe {
    enum zoo_phase phase;
    bool is_pending; /* A request awaits its reply. */
    char own[ZOO_PATH_MAX], awaited[ZOO_PATH_MAX];
    uint64_t next_us; /* The end of IDLE or HOLDING. */
    uint32_t grants;
};

struct zoo_client {
    uint32_t index;
    uint32_t timeout_ms;
    uint64_t session; /* 0: it has none. */
    uint8_t password[ZK_PASSWORD_SIZE];
    uint32_t connection; /* 0: it has none. */
    bool is_connected;   /* Its handshake was answered. */
    bool is_closing;
    bool has_set_watches; /* Since the last reply with a zxid. */
    uint64_t sent_us, received_us, dial_us, work_us;
    uint64_t cut_until_us;    /* None of its packets arrives before. */
    uint64_t relies_until_us; /* On its session, counted from when the last reply left. */
    int64_t zxid;
    struct zoo_watch watches[ZOO_WATCHES_MAX];
    uint32_t watches_count;
    struct zoo_recipe recipe;
};

struct zoo_import {
    uint64_t id; /* 0: this seed has no import. */
    enum { IMPORT_BEGINS, IMPORT_ADDS, IMPORT_ENDS, IMPORT_READS, IMPORT_WALKS, IMPORT_DONE } phase;
    uint32_t node, offset;
    uint64_t step; /* The tag of the current request. */
    uint64_t cell_zxid;
};

/* Its number is its index in zoo_flood.puts. */
struct zoo_put {
    uint32_t first; /* The first put of its client. */
    uint32_t next;  /* Of a first put: no lower one of its client may take effect any more. */
    bool is_applied, is_answered, is_refused;
};

struct zoo_flood {
    struct zoo_put *puts;
    uint32_t count;
};

struct zoo {
    struct world world; /* First, for zoo_of(). */
    struct rng rng;     /* For clients and their connections. */

    uint32_t clients_count;
    uint32_t think_us_max;
    uint32_t trouble_every_us; /* Between faults of connections; 0: there are none. */
    uint64_t late_ends_until_us; /* Until then, the end of each connection stalls. */
    uint32_t pace_steps, pace_rest_ms; /* See zookeeper_set_pace(); 0: as in the daemon. */
    bool has_restore, has_import, has_flood;
    bool is_settled;  /* No connection may end. */
    bool is_quitting; /* The clients close their sessions. */

    struct zoo_client clients[ZOO_CLIENTS_MAX];
    struct zoo_connection *connections;
    struct zoo_request *requests;
    struct zoo_session *sessions;
    struct zoo_change *changes; /* By zxid. */
    uint32_t connections_count, requests_count, sessions_count, changes_count;

    struct lease_state *state; /* Applies each entry when the first replica does. */
    struct znode_observer observer;
    uint64_t *digests; /* By slot. */
    uint64_t cell_id;
    uint32_t masters, answered;
    int64_t shown_zxid; /* The highest in any reply. */

    struct zoo_import import;
    struct zoo_flood flood;

    struct disk backup;
    uint32_t backup_changes; /* `changes_count` at the backup. */
    uint32_t restores;
    int64_t lost_zxid; /* The last one of the cell that was lost. */
};

static inline struct zoo *zoo_of(struct world *w)
{
    return (struct zoo *)w;
}

static inline bool zoo_percent(struct zoo *z, uint32_t percent)
{
    return chance_percent(&z->rng, percent);
}

/* Returns the array with a zeroed element at index `count`.  Call it for each index in turn. */
void *zoo_grow(void *array, uint64_t count, size_t size);

/* ----------------------------------------------------------- connections.c */

/* Returns the number of a new connection to some replica. */
uint32_t zoo_dial(struct zoo *z, const struct zoo_client *c);
void zoo_transmit(struct zoo *z, uint32_t connection, struct bytes packet);
void zoo_hang_up(struct zoo *z, uint32_t connection);
void zoo_on_output(struct world *w, struct replica *r, const struct zookeeper_output *output);
void zoo_trouble_start(struct zoo *z);

/* --------------------------------------------------------------- clients.c */

void zoo_clients_start(struct zoo *z);

/* `left_us` is when the replica has sent the packet. */
void zoo_client_receive(struct zoo *z, struct zoo_client *c, struct bytes packet, uint64_t left_us);
void zoo_client_disconnect(struct zoo *z, struct zoo_client *c, const char *reason);

/* `number` is the mode of a create, or whether a read sets a watch.  The result is valid until the
 * next request. */
struct zoo_request *zoo_send(struct zoo *z, struct zoo_client *c, int32_t type, const char *path,
                             int32_t number);
void zoo_write_arguments(struct zoo *z, int32_t type, const char *path, int32_t number,
                         struct writer *w);

/* ---------------------------------------------------------------- recipe.c */

void zoo_recipe_step(struct zoo *z, struct zoo_client *c); /* Call it while connected. */
void zoo_recipe_reply(struct zoo *z, struct zoo_client *c, enum zk_error error, struct reader *r);
void zoo_recipe_event(struct zoo_client *c, const char *path);
void zoo_recipe_disconnected(struct zoo_client *c);

/* ----------------------------------------------------------------- multi.c */

/* Writes the operations of a ZK_MULTI or a ZK_MULTI_READ. */
void zoo_multi_write(struct zoo *z, int32_t type, struct writer *w);

/* Checks the results of a ZK_MULTI_READ. */
void zoo_multi_judge(struct zoo *z, int64_t zxid, struct reader results);

/* ---------------------------------------------------------------- rights.c */

/* Writes the identity that the client's ZK_CONNECT or ZK_AUTH proves. */
void zoo_rights_prove(uint32_t client, int32_t type, struct writer *w);

/* Writes the arguments of a ZK_SET_ACL, and returns its `readers`. */
uint32_t zoo_rights_write(struct zoo *z, const struct zoo_client *c, struct writer *w);
void zoo_rights_applied(struct zoo *z, const struct zoo_request *q, struct bytes reply);

/* Checks the error of a read of ZOO_GUARDED.  False: it was rightly denied. */
bool zoo_rights_judge(struct zoo *z, uint32_t client, int64_t zxid, enum zk_error error);

/* ---------------------------------------------------------------- import.c */

/* Starts the clients as soon as the import has begun. */
void zoo_import_start(struct zoo *z);
void zoo_import_read_again(struct zoo *z); /* Call it in the phase IMPORT_DONE. */
void zoo_import_reply(struct zoo *z, const struct service_reply *reply);

/* ----------------------------------------------------------------- flood.c */

void zoo_flood_start(struct zoo *z);
void zoo_flood_applied(struct zoo *z, struct bytes content); /* Of a put. */
void zoo_flood_reply(struct zoo *z, const struct service_reply *reply);

/* ----------------------------------------------------------------- judge.c */

/* The result is valid until the next change. */
struct zoo_change *zoo_note_change(struct zoo *z, int64_t zxid, enum zk_event event,
                                   struct bytes path);

/* Takes over the state, and frees the former one. */
void zoo_judge_adopt(struct zoo *z, struct lease_state *state);
void zoo_judge_entry(void *zoo, const struct paxos_entry *entry, bool in_force, uint64_t digest);
void zoo_judge_packet(struct zoo *z, uint32_t connection, struct bytes packet);

/* The last change up to `zxid` that triggers such a watch; NULL: there is none after `since`. */
const struct zoo_change *zoo_last_change(const struct zoo *z, const char *path,
                                         enum zoo_watch_kind kind, int64_t since, int64_t zxid);

/* For how long a client relies on a reply, less the drift of the replicas' clocks. */
uint64_t zoo_reliance_us(uint32_t timeout_ms);

#endif
