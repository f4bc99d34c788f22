/* SPDX-License-Identifier: Apache-2.0
 *
 * steward.h -- the *steward* does a master's routine work for its group, so that neither an
 * operator nor a client has to:
 *
 *     - It asks the other cells whether this cell is still a member, which regains standing.
 *     - It finishes the migrations and map changes of a mover that has stopped.
 *     - It keeps the cell's ACLs equal to the root cell's ACLs.
 *     - It keeps the cell's endpoints in the map up to date.
 *
 * The steward stores nothing, and uses the same orders as `lockctl group`.  Those are safe however
 * many movers run, so its timeouts only decide when it acts.  It does no I/O.  It passes the orders
 * for its own cell to the service, and the others to its host:
 *
 *     steward_run(s, now_ms, wall_ms);
 *     out = service_turn(service, now_ms, wall_ms);
 *     ... pass each reply for SERVICE_STEWARD to steward_reply() ...
 *     ... sleep no longer than until steward_wake_ms() ...
 */
#ifndef LOCKD_STEWARD_STEWARD_H
#define LOCKD_STEWARD_STEWARD_H

#include "lease/api/group_order.h"
#include "lockd/core/service.h"

enum {
    STEWARD_TICK_MS = 1000, /* The interval at which the steward looks for work. */
    STEWARD_DOUBT_TICK_MS = 200, /* The same while the cell lacks standing. */
    /* Work that makes no progress for this long counts as abandoned. */
    STEWARD_PATIENCE_MS = 2000,
    STEWARD_PATIENCE_MS_MAX = 32000,
    STEWARD_ANSWER_MS = 2000,  /* The timeout of a call. */
    STEWARD_REFUSED_MS = 5000, /* The interval between calls to a cell that refuses them. */
};

/* A request to another cell.  Its bytes are borrowed for the callback. */
struct steward_call {
    uint32_t number;      /* Identifies the call in steward_answer(). */
    struct group_cell to; /* Only `id`, `name` and `endpoints` are set. */
    enum operation method; /* OP_GROUP_ORDER or OP_GROUP_QUERY. */
    struct bytes order;    /* An encoded struct group_order. */
};

/* The callbacks must not call the steward. */
struct steward_host {
    void (*send)(void *context, const struct steward_call *call);
    /* Returns the address at which a member of this cell serves clients, or "" if it is unknown. */
    const char *(*address)(void *context, paxos_id replica);
    void (*note)(void *context, bool failed, const char *text); /* One line for the log. */
    void *context;
};

struct steward;

/* Returns NULL if memory runs out.  `seed` must be random.  The service must outlive the steward,
 * and its cell must be in a group (lease_in_group()). */
struct steward *steward_create(struct service *service, const struct steward_host *host,
                               uint64_t seed);

/* Call before each turn of the service, on every replica. */
void steward_run(struct steward *s, uint64_t now_ms, uint64_t wall_ms);
uint64_t steward_wake_ms(const struct steward *s);

/* Returns true if the steward currently makes calls. */
bool steward_is_active(const struct steward *s);

/* Takes a reply of the service to the client SERVICE_STEWARD. */
void steward_reply(struct steward *s, uint64_t now_ms, const struct service_reply *reply);

/* Takes the content of another cell's answer to a call.  Empty content means that the cell refuses
 * such calls.  Other failures needn't be reported.  Don't call it during a turn of the service. */
void steward_answer(struct steward *s, uint64_t now_ms, uint32_t number, struct bytes content);

void steward_destroy(struct steward *s); /* `s` may be NULL. */

#endif
