/* SPDX-License-Identifier: Apache-2.0
 *
 * watches.h -- how a change of a znode reaches the connections that watch it, in bounded steps.
 *
 *     watches.c  sets and removes watches
 *     changes.c  keeps each watched change once, and makes its watches due
 *     events.c   sends the events of due watches, and the replies that must follow them
 *     listing.c  lists the watches for operators
 *
 * A change gets one notice for each path and kind that it triggers, however many connections watch
 * there.  The notices of a path form a chain, and a due watch points to the next one that it must
 * report.  A connection merges its due watches by the numbers of their changes.
 *
 *     changes           7 ---------> 8 ---------> 9
 *     /a, recursive     notice ----> notice ----> notice
 *                       ^ slow watch              ^ fast watch
 *     /a/b, data                     notice
 */
#ifndef LOCKD_CORE_ZNODE_WATCHES_H
#define LOCKD_CORE_ZNODE_WATCHES_H

#include "lockd/core/watch/steps.h"
#include "lockd/core/znode/internal.h"

enum { ZK_EVENT_HEAD = ZK_REPLY_HEAD + 3 * sizeof(int32_t) }; /* Bytes before the path. */

enum zk_watch_kind {
    ON_DATA, /* Also on creation and deletion.  This and the next trigger once. */
    ON_CHILDREN,
    PERSISTENT,
    RECURSIVE,
};

struct zk_notice {
    struct zk_change *change;
    struct zk_notice *next; /* Always NULL for the kinds that trigger once. */
};

/* One event, for all connections.  The bytes follow the notices in the same block. */
struct zk_change {
    struct zk_change *next;
    uint64_t number;
    size_t size;      /* Of the block. */
    uint32_t readers; /* Watches that point to its notices. */
    struct bytes packet;
    struct bytes acl; /* Empty: every client may read the znode. */
    struct zk_notice notices[];
};

/* A path that has watches of one kind.  All kinds of a path have the same hash. */
struct zk_watched {
    struct zk_watch *payer; /* Its connection is charged for the path. */
    struct hash_link by_path;
    struct list watches; /* The due ones first. */
    uint64_t hash;
    struct zk_notice *last; /* Valid while the change with `last_number` is kept. */
    uint64_t last_number;
    struct zk_notice *trigger;         /* Makes the watches due that aren't; NULL: none. */
    struct zk_watched *next_triggered; /* In zookeeper.triggered, while it has a trigger. */
    uint32_t count;                    /* Of the watches. */
    uint32_t size : 30, kind : 2;
    uint8_t path[];
};

/* A watch that ends while it is due leaves the index, and stays for its remaining events. */
struct zk_watch {
    union {
        struct hash_link by_pair;
        uint64_t last_number; /* After its end: of the last change that it may report. */
    };
    struct list watched_at, connection_at;
    struct zk_watched *watched; /* NULL: it has ended. */
    struct zk_connection *connection;
    struct heap_link due_at;  /* In connection.due, while it has a notice. */
    struct zk_notice *notice; /* NULL: it isn't due. */
    uint64_t number;          /* Of the notice's change. */
    uint64_t listed;          /* The listing with this number passes over it. */
};

/* A path with its hash, which continues that of the parent. */
struct zk_path {
    struct bytes bytes;
    uint64_t hash;
};

static inline struct zk_path zk_path_of(const struct zk_watched *watched)
{
    return (struct zk_path){bytes_of(watched->path, watched->size), watched->hash};
}

/* The work of this turn that `bytes` cost, if they are copied on their way to a socket. */
static inline uint64_t zk_steps_of(size_t bytes)
{
    return bytes / (STEP_BYTES / 4);
}

/* --------------------------------------------------------------- watches.c */

/* Extends `above`, which is empty or an ancestor of `path`, by the next name of `path`. */
struct zk_path zk_path_descend(const struct service *s, struct zk_path above, struct bytes path);

/* NULL: the path has no watch of this kind. */
struct zk_watched *zk_watched_find(const struct service *s, struct zk_path path,
                                   enum zk_watch_kind kind);

/* NULL: the connection has no watch there, or `watched` is NULL. */
struct zk_watch *zk_watch_find(const struct service *s, struct zk_connection *c,
                               struct zk_watched *watched);

/* Frees the watch unless it is due, and its path if that was the last watch. */
void zk_watch_end(struct service *s, struct zk_watch *watch);

/* Frees one watch of a connection that is gone.  False: there is none. */
bool zk_watch_forget(struct service *s);

/* --------------------------------------------------------------- changes.c */

void zk_event_write(struct writer *w, enum zk_event event, int64_t zxid, struct bytes path);

/* The connection's due watch with the oldest change; NULL: none is due. */
struct zk_watch *zk_first_due(const struct zk_connection *c);

/* Moves the watch to another notice.  With NULL it is no longer due, and is freed if it has
 * ended. */
void zk_watch_move(struct service *s, struct zk_watch *watch, struct zk_notice *notice);

/* Makes the watches of the triggered paths due, until the turn has used `steps_max`. */
void zk_trigger_watches(struct service *s, uint64_t steps_max);

/* Frees changes that all watches have passed, and closes the connections that keep too many.
 * True: more can be freed. */
bool zk_trim_changes(struct service *s);

/* --------------------------------------------------------------- listing.c */

/* Call it before the watch leaves its connection's list. */
void zk_listing_drop_watch(struct service *s, const struct zk_watch *watch);

#endif
