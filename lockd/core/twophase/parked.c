/* SPDX-License-Identifier: Apache-2.0
 *
 * parked.c -- holds back ("parks") linearizable reads of names that an undecided cross-cell
 * transaction may write.
 *
 * The coordinator may already have committed the transaction and answered its client while this
 * cell still has the old state.  So a linearizable read waits until no prepared transaction can
 * change what it reads.  Before parking a read, the master has confirmed that it is still master.
 * So it may answer the read from any later state, as long as it remains master.
 */
#include "lockd/core/twophase/internal.h"

#include "lockd/core/access/access.h"
#include "lockd/core/group/group.h"
#include "lockd/core/requests/reads.h"

#include "paxos/base/pure.h"

enum {
    /* After waiting this long, a read requests priority over new transactions on its path, so that
     * they can't starve it. */
    RANK_AFTER_MS = 10,
};

struct parked_read {
    struct list link;
    struct twophase_rank rank;
    uint64_t since_ms;
    struct pending_read read;
    uint8_t names[];
};

static size_t parked_size(const struct pending_read *read)
{
    return sizeof(struct parked_read) + read->path_size + read->after_size;
}

static void unpark(struct service *s, struct parked_read *p)
{
    precedence_served(s, p->rank.key);
    list_remove(&p->link);
    s->twophase->parked_count--;
    table_free(s, p, parked_size(&p->read), 1);
}

/* Returns the record number of a prepared transaction whose decision the read must wait for, or 0
 * if the read can be answered now. */
static uint64_t blocking_reservation(const struct service *s, const struct pending_read *read,
                                     const uint8_t *names)
{
    const struct bytes path = bytes_of(names, read->path_size);
    const bool names_node = read->denied_session == 0 && read->op != OP_GROUP_QUERY &&
                            read->op != OP_SESSION_LIST && read->op != OP_ZNODE_QUERY &&
                            (read->op != OP_LOCK_LIST || read->named);
    /* A cross-cell transaction can change the root's children, but not the root itself.  So a read
     * of the root has to wait only if it is a list or a stat. */
    const bool is_safe = path.size == 0 && read->op != OP_NODE_LIST && read->op != OP_NODE_STAT;
    return names_node && !is_safe ? lease_reserved(s->state, path, TWOPHASE_READS) : 0;
}

static void refuse_read(struct service *s, const struct pending_read *read)
{
    group_direct_pause(s, LEASE_PAUSE_UNDECIDED,
                       reply_from_state(s, read->client, read->tag, read->op, LEASE_PAUSED));
}

bool parked_take(struct service *s, const struct pending_read *read, const uint8_t *names)
{
    struct twophase *all = s->twophase;
    if (blocking_reservation(s, read, names) == 0) {
        return false;
    }
    /* Refuse the read at once if too many reads are waiting, or if the blocking transaction has
     * been undecided for a whole timer tick.  Holding such a read is probably futile, and the
     * server might meanwhile stop reading other requests from the same connection. */
    if (blocking_reservation(s, read, names) <= all->old_number ||
        all->parked_count == s->config.reads_max) {
        refuse_read(s, read);
        return true;
    }
    const uint64_t key = table_hash_pair(s, read->client, read->tag);
    struct parked_read *p = table_new(s, parked_size(read), 1);
    *p = (struct parked_read){
        .rank = precedence_rank_from_now(s, key), .since_ms = s->now_ms, .read = *read};
    memcpy(p->names, names, (size_t)read->path_size + read->after_size);
    list_push_back(&all->parked, &p->link);
    if (all->parked_count++ == 0) {
        all->parked_wake_ms = s->now_ms + RANK_AFTER_MS;
    }
    return true;
}

/* Handles a read that is still blocked by a prepared transaction.  Refuses the read if it has
 * waited too long.  Otherwise, after a short wait, requests priority for the read over new
 * transactions on the same path.  Priority wouldn't help if the blocking transaction's decision is
 * overdue, so it isn't requested then. */
static void keep_waiting(struct service *s, struct parked_read *p, uint64_t reservation)
{
    const uint64_t waited_ms = s->now_ms - p->since_ms;
    if (waited_ms >= TWOPHASE_READ_MS) {
        refuse_read(s, &p->read);
        unpark(s, p);
    } else if (waited_ms >= RANK_AFTER_MS && reservation > s->twophase->old_number) {
        const struct twophase_name name = {.path = bytes_of(p->names, p->read.path_size),
                                           .use = TWOPHASE_READS};
        precedence_admits(s, p->rank, &name, 1);
    }
}

bool parked_answer(struct service *s)
{
    struct twophase *all = s->twophase;
    if (all->parked_count == 0 || !(all->parked_due || s->now_ms >= all->parked_wake_ms)) {
        return true;
    }
    all->parked_wake_ms = s->now_ms + RANK_AFTER_MS;
    for (struct list *at = all->parked.next, *next; at != &all->parked; at = next) {
        next = at->next;
        struct parked_read *p = LIST_ELEMENT(at, struct parked_read, link);
        const uint64_t reservation = blocking_reservation(s, &p->read, p->names);
        if (reservation != 0) {
            keep_waiting(s, p, reservation);
        } else if (read_fits(s, &p->read)) {
            read_answer(s, &p->read, p->names);
            unpark(s, p);
        } else {
            all->parked_due = true;
            return false;
        }
    }
    all->parked_due = false;
    return true;
}

void parked_keep_principals(struct service *s)
{
    const struct list *parked = &s->twophase->parked;
    for (const struct list *at = parked->next; at != parked; at = at->next) {
        access_keep(s, LIST_ELEMENT(at, const struct parked_read, link)->read.principal);
    }
}

void parked_forget(struct service *s)
{
    struct list *parked = &s->twophase->parked;
    for (struct list *at = parked->next, *next; at != parked; at = next) {
        next = at->next;
        struct parked_read *p = LIST_ELEMENT(at, struct parked_read, link);
        if (has_disconnected(s, p->read.client)) {
            unpark(s, p);
        }
    }
}

void parked_lost(struct service *s)
{
    struct list *parked = &s->twophase->parked;
    while (!list_empty(parked)) {
        struct parked_read *p = LIST_ELEMENT(parked->next, struct parked_read, link);
        reply_add(s, p->read.client, p->read.tag, p->read.op, SERVICE_NOT_MASTER);
        unpark(s, p);
    }
}
