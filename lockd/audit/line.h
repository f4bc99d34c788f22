/* SPDX-License-Identifier: Apache-2.0
 *
 * line.h -- prints a line of the audit log.
 *
 *     {"time":"2026-11-21T10:00:00.123Z","replica":1,"from":"10.0.0.7:40112","principal":"ops",
 *      "method":"node.put","name":"/ls/a/motd","result":"ok","revision":4711}
 *
 * The names of its members are those of the client protocol, except for `member`, the replica
 * that a change of members concerns, and `owner`, the principal that a quota limits.
 */
#ifndef LOCKD_AUDIT_LINE_H
#define LOCKD_AUDIT_LINE_H

#include "libclient/shared/wire/wire.h"
#include "lockd/config/config.h"

enum {
    AUDIT_NAME_MAX = sizeof "/ls//" + STORE_CELL_MAX + LEASE_PATH_MAX, /* With a NUL. */
    /* Bytes of a line: the line of a guarded write has two names, and each byte may take six. */
    AUDIT_LINE_MAX = 16 * 1024,
    AUDIT_PATH_MAX = 64 * 1024, /* Of a znode.  Its line may be longer by six times the path. */
};

/* What is "" or 0, and conditions that are LEASE_ANY, are not printed. */
struct audit_entry {
    const char *time;
    uint64_t replica;
    uint64_t via; /* The replica that forwards the client. */
    const char *from, *principal;
    enum operation method;
    struct bytes name; /* As the client wrote it. */
    bool any_cell;         /* Its cell is replaced even if it isn't "local", as in a group. */
    const char *result;    /* "ok", or the name of an error. */
    uint64_t session;      /* Its public id. */
    enum lease_mode mode;
    enum wire_scope scope; /* Of a watch. */
    uint64_t token, revision;
    uint64_t if_generation, if_instance;
    /* NODE_TXN: the section of the transaction that the line is about ("if", "then" or "else"), the
     * index in that section, and for an operation its method. */
    const char *section; /* NULL: none. */
    uint32_t index;
    enum operation op;
    /* For a ZooKeeper client: the request's type, the type of a multi's operation at `index`,
     * the znode, and the zxid of the reply. */
    const char *zk_method, *zk_op; /* NULL: none. */
    struct bytes path;
    uint64_t zxid;
    struct bytes details; /* From audit_print_details(). */
    const char *verdict;      /* GROUP_ORDER: why the cell didn't execute it; NULL: it did. */
    uint64_t dropped;         /* So many lines are missing before this one. */
};

/* Appends the line with its newline.  `cell` replaces "local" in the name. */
void audit_print(struct wire_buffer *b, const char *cell, const struct audit_entry *entry);

/* Appends members that only few requests have: the lock on which a write depends, the access
 * lists that it sets, the replica that it adds or removes, and so on. */
void audit_print_details(struct wire_buffer *b, const char *cell,
                         const struct wire_request *request);

/* Prints the details of a transaction's condition on a lock. */
void audit_print_guard(struct wire_buffer *b, const char *cell, const struct lease_guard *guard);

/* For `verdict` of an entry. */
const char *audit_verdict(struct bytes report);

#endif
