/* SPDX-License-Identifier: Apache-2.0
 *
 * opener.h -- which sessions have an ephemeral node open.
 *
 * An opener is a record for one session and handle that have the node open. It is also in a
 * tree of its session and in a list of its node. A permanent node has no openers: opening it
 * changes nothing.
 */
#ifndef LEASE_STATE_OPENER_H
#define LEASE_STATE_OPENER_H

#include "lease/state/node.h"
#include "lease/state/session.h"

struct opener {
    struct record record;       /* Key: the node's instance, and the opener's number. */
    struct tree_link by_handle; /* In its session's `openers`. */
    struct node *node;
    struct opener *next, **link; /* In the thin list of the node, newest first. */
    struct session *session;
    uint64_t handle;
};

/* NULL: the session doesn't have the node open under this handle. */
struct opener *opener_find(const struct session *session, uint64_t instance, uint64_t handle);
struct opener *opener_first(const struct session *session);

/* Opens the node for a session and handle that don't have it open yet. */
void opener_open(struct lease_state *l, struct node *node, struct session *session,
                 uint64_t handle);
void opener_close(struct lease_state *l, struct opener *opener);
void node_close_openers(struct lease_state *l, struct node *node);

/* opener_link() adds an opener to its session and its node. All members but the links must be
 * set. The session must not have the node open under this handle yet. */
struct opener *opener_new(struct lease_state *l);
void opener_link(struct lease_state *l, struct opener *opener);
void opener_release(struct lease_state *l, struct opener *opener);
void opener_encode(const struct opener *opener, struct writer *w);

static inline struct opener *opener_by_handle(struct tree_link *by_handle)
{
    return tree_entry(by_handle, struct opener, by_handle);
}

static inline struct opener *opener_of(struct record *record)
{
    assert(record->key.kind == RECORD_OPENER);
    return tree_entry(record, struct opener, record);
}

#endif
