/* SPDX-License-Identifier: Apache-2.0
 *
 * zookeeper.h -- decides which lines a request of a ZooKeeper client gets.
 *
 * A request is reduced to a *summary* when it arrives: the types and paths of its operations.  So
 * no data, password or ACL is kept, and none can reach the log.
 */
#ifndef LOCKD_AUDIT_ZOOKEEPER_H
#define LOCKD_AUDIT_ZOOKEEPER_H

#include "lockd/audit/audit.h"
#include "lockd/audit/line.h"

/* Appends the summary.  False: such a request never gets a line. */
bool audit_zk_summarize(struct wire_buffer *b, struct bytes packet, bool is_handshake);

struct audit_zk_output {
    void (*write)(void *context, struct audit_entry *entry);
    void *context;
    bool reads; /* Successful reads get lines, too. */
    uint64_t session;
};

/* Writes the request's lines.  `reply` NULL: the connection has ended without one. */
void audit_zk_write(const struct audit_zk_output *out, struct bytes summary,
                    const struct audit_zk_reply *reply);

#endif
