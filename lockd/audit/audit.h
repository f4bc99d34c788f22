/* SPDX-License-Identifier: Apache-2.0
 *
 * audit.h -- the audit log: who requested what, from where, and with what result.
 *
 * It has a line for each command, for each change of the cell by an administrator, and for each
 * request that was refused.  If the configuration says so, it also has successful reads.  See
 * docs/operating/secure.md for its contents.
 *
 *     loop:  audit_connected()
 *              audit_request() ... audit_reply()  -->  a line
 *            audit_disconnected()                 -->  a line for each unanswered command
 *            audit_flush()
 *
 * Nothing here waits for the disk.  All functions must be called on the loop's thread, and do
 * nothing if there is no log (NULL).
 */
#ifndef LOCKD_AUDIT_AUDIT_H
#define LOCKD_AUDIT_AUDIT_H

#include "lease/znode/protocol.h"
#include "libclient/shared/wire/wire.h"
#include "lockd/config/config.h"

enum {
    /* Bytes for some 500,000 requests without a reply.  Lines of further ones are dropped. */
    AUDIT_OUTSTANDING_MAX = 64 * 1024 * 1024,
    AUDIT_PROBLEM_MAX = 256,
};

struct audit;
struct audit_entry;

/* Can the log be created at the configured path?  Changes nothing.  True if there is to be none.
 * False: `ret_error` has the reason. */
bool audit_check(const struct config *config, char ret_error[CONFIG_ERROR_MAX]);

/* Opens the log.  Borrows the configuration, which must have one.  NULL: see `ret_error`. */
struct audit *audit_new(const struct config *config, char ret_error[CONFIG_ERROR_MAX]);

/* All connections have ended, and their numbers may be used again. */
void audit_all_disconnected(struct audit *a);

/* Writes what is left, which waits for the disk. */
void audit_free(struct audit *a);

/* Ends a turn of the loop: its lines go to the thread that writes them. */
void audit_flush(struct audit *a);

/* From now on all names are logged as /ls/<group>/...  "": the cell is in no group. */
void audit_set_group(struct audit *a, const char *group);

/* Opens the file again, which may have been renamed. */
void audit_reopen(struct audit *a);

/* True: lines can't be written, or get lost.  `ret_problem` says why, for the operator. */
bool audit_problem(struct audit *a, char ret_problem[AUDIT_PROBLEM_MAX]);

/* `client` is a number that is never reused. */
void audit_connected(struct audit *a, uint64_t client, const struct address *from);
/* The connection is a link of the replica `via`, for the client at `from`. */
void audit_forwarded(struct audit *a, uint64_t client, const char *from, uint16_t via);
void audit_disconnected(struct audit *a, uint64_t client);

/* `client` and `tag` identify the request until its reply.  `principal` is the one as which the
 * request is executed. */
void audit_request(struct audit *a, uint64_t client, uint64_t tag, const char *principal,
                   const struct wire_request *request);
/* Replaces audit_request() for a request that must get no line.  A reply to a request that was
 * passed to neither function counts as a dropped line. */
void audit_ignore(struct audit *a, uint64_t client, uint64_t tag,
                  const struct wire_request *request);
void audit_reply(struct audit *a, uint64_t client, uint64_t tag,
                 const struct wire_reply *reply);

/* The reply to a packet of a ZooKeeper client. */
struct audit_zk_reply {
    uint64_t session; /* 0: the client has none. */
    int32_t type;
    enum zk_error error;
    int64_t zxid;
    struct bytes packet; /* Needed only for writes and multiRead. */
};

/* Like audit_request() and audit_reply(), for a ZooKeeper client. */
void audit_zk_request(struct audit *a, uint64_t client, uint64_t tag, struct bytes packet,
                      bool is_handshake);
void audit_zk_reply(struct audit *a, uint64_t client, uint64_t tag,
                    const struct audit_zk_reply *reply);

/* A line from the client was refused before it became a request.  `method` is OP_NONE if the
 * line names none. */
void audit_refused(struct audit *a, uint64_t client, const char *principal,
                   enum operation method, enum wire_error error);

/* Logs an operation, `entry->op`, that has no request of its own.  Sets the entry's time,
 * replica and address. */
void audit_write(struct audit *a, uint64_t client, struct audit_entry *entry);

#endif
