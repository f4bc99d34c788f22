/* SPDX-License-Identifier: Apache-2.0
 *
 * znode.h -- the tree of ZooKeeper's clients, as a part of the replicated state.
 *
 * Znodes share the log, the store and the sessions with files, and nothing else.  The tree comes
 * into being with the first session of ZNODE_PRINCIPAL, so other cells have no record of it.
 *
 * A LEASE_CMD_ZNODE carries a client's request as it arrived, and its result is the encoded reply.
 * Rights are judged where the command is applied, by the *identities* that it carries: a sequence
 * of encoded struct zk_id.  No outcome is stored, because these clients never repeat a request.
 */
#ifndef LEASE_ZNODE_ZNODE_H
#define LEASE_ZNODE_ZNODE_H

#include "lease/lease.h"
#include "lease/znode/protocol.h"

enum {
    ZNODE_NAME_MAX = 16 * 1024, /* Bytes. */
    ZNODE_PATH_MAX = 64 * 1024,
    ZNODE_DEPTH_MAX = 256,
    ZNODE_ACL_MAX = 16 * 1024, /* Bytes of an encoded ACL. */
    ZNODE_ACL_ENTRIES_MAX = 128,
    /* Total bytes of the ACLs that a multi checks or sets.  Its further operations fail.  Without
     * this limit, a megabyte of short operations could keep all replicas busy for seconds. */
    ZNODE_MULTI_ACLS_MAX = 8 * 1024 * 1024,
    ZNODE_IDENTITIES_MAX = 32, /* Of a connection. */
    ZNODE_IDENTITIES_BYTES = 3 * 1024,
    ZNODE_SWEEP_MAX = 1024, /* Znodes that one sweep deletes at most. */
    ZNODE_PIECE_ROOM = ZK_PACKET_MAX + 1024, /* The most that a read writes without a pause. */
};

#define ZNODE_TTL_MS_MAX INT64_C(0xffffffffff)

/* The principal of these sessions.  No native client can have it, because of the '#'. */
#define ZNODE_PRINCIPAL ZK_TEXT("#zookeeper")

/* The encoded identity that has all rights. */
#define ZNODE_SUPER ZK_TEXT("\0\0\0\5super\0\0\0\0")

/* The scheme of a second spelling of a client's x509 identity, from format level 14 on.  It matches
 * x509 entries of ACLs, and is never shown or stored. */
#define ZNODE_X509_ALIAS ZK_TEXT("x509-alias")

enum znode_kind { ZNODE_PERSISTENT, ZNODE_EPHEMERAL, ZNODE_CONTAINER, ZNODE_TTL };

/* The requests of a LEASE_CMD_ZNODE without a session. */
enum znode_order {
    ZNODE_SWEEP = 1, /* From the master: deletes the containers and TTL znodes that are due. */
    ZNODE_IMPORT_BEGIN = 2, /* These come from an operator; see operator.h. */
    ZNODE_IMPORT_ADD = 3,
    ZNODE_IMPORT_END = 4,
};

/* A change that may trigger watches.  Its bytes are borrowed for the observer's call. */
struct znode_change {
    enum zk_event event; /* Never ZK_CHILDREN_CHANGED, which follows from the others. */
    int64_t zxid;
    struct bytes path;
    struct bytes acl, parent_acl;
};

/* `changed` is called while a command is applied, so it must not read the state. */
struct znode_observer {
    void (*changed)(void *context, const struct znode_change *change);
    void *context;
};

/* Borrows the observer until the next call.  NULL: there is none. */
void znode_observe(struct lease_state *l, const struct znode_observer *observer);

/* From format level 14 on, this packet raises the timeout of its session, and has no reply:
 * u32 0 | i32 ZK_CONNECT | u32 timeout in ms.  With ZNODE_FORGET_XID as the timeout, it clears the
 * xid of the session's last write instead. */
enum { ZNODE_RESUME_SIZE = 12, ZNODE_FORGET_XID = 0 };

/* All zero if the cell has no tree. */
struct znode_counts {
    int64_t zxid; /* Of the last change. */
    uint64_t znodes;
    uint64_t created; /* Those that a new tree lacks. */
    uint64_t ephemerals;
    uint64_t bytes; /* Of names, data and ACLs. */
    bool is_importing; /* An import is unfinished, so the tree is incomplete. */
};

struct znode_counts znode_counts(const struct lease_state *l);

/* For a restored cell, which must continue above all zxids that the lost cell can have used. */
void znode_raise_zxid(struct lease_state *l, uint64_t floor);

/* The wall clock from which on a ZNODE_SWEEP deletes something; INT64_MAX: never. */
int64_t znode_due_ms(const struct lease_state *l);

/* Where a listing of a session's ephemeral znodes continues, however the tree changes. */
struct znode_listing {
    uint64_t session;
    int64_t zxid;  /* Znodes that were created later are left out. */
    uint64_t from; /* Begin with 0. */
};

/* Returns the next path, which it writes to `space`.  Empty: there is none.  O(log n). */
struct bytes znode_list_ephemeral(const struct lease_state *l, struct znode_listing *listing,
                                  uint8_t space[ZNODE_PATH_MAX]);

/* False: there is no such znode. */
bool znode_stat(const struct lease_state *l, struct bytes path, struct zk_stat *ret_stat);

/* Writes the results of a request with the trait ZK_READS, without the reply's head.  If it returns
 * an error, it has written nothing.  If `w` fails, call it again with more room. */
enum zk_error znode_read(const struct lease_state *l, uint64_t session, struct bytes identities,
                         const struct zk_request *request, struct writer *w);

/* Where a read continues, while the tree has the same zxid.  Begin with only the first three. */
struct znode_cursor {
    int64_t steps;         /* The read pauses when it has used these, of some 100 ns each... */
    size_t size_max;       /* ...or when its writer has this size. */
    struct writer outline; /* Gets the results of a multiRead without data and children. */
    bool is_unfinished;
    uint32_t count; /* Of a getEphemerals.  If that has paused, its results begin with a 0. */
    const struct znode *next;
    size_t operation_at, acl_bytes;
};

/* Like znode_read(), but may pause.  Call it again with any writer while `is_unfinished`. */
enum zk_error znode_read_some(const struct lease_state *l, uint64_t session,
                              struct bytes identities, const struct zk_request *request,
                              struct znode_cursor *cursor, struct writer *w);

/* Does the ACL of a struct znode_change grant one of these bits of enum zk_permission? */
bool znode_acl_grants(struct bytes acl, struct bytes identities, unsigned permissions);

#endif
