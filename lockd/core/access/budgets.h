/* SPDX-License-Identifier: Apache-2.0
 *
 * budgets.h -- lets a shortage of sessions fall on its cause, and reports the use of all budgets.
 *
 * The master decides by the tables of paxos/base/shares.h, which aren't replicated.  Watches are
 * admitted by watch/budget.c and znode/budget.c, and connections by lockd/clients/places.c.
 */
#ifndef LOCKD_CORE_ACCESS_BUDGETS_H
#define LOCKD_CORE_ACCESS_BUDGETS_H

#include "lockd/core/service.h"
#include "paxos/base/shares.h"

enum { BUDGETS_MAX = 16 }; /* Rows of a report. */

struct budget_report {
    struct wire_budget rows[BUDGETS_MAX];
    uint32_t count;
};

/* Appends a row for a budget and one of its users, or none for NULL.  The row borrows the user's
 * name until the shares change. */
struct wire_budget *budget_report_add(struct budget_report *report, const char *budget,
                                      uint64_t used, uint64_t limit, const struct share *user);

/* Appends the budgets of the service, if it is the master. */
void service_budgets(struct service *s, struct budget_report *report);

/* The replica's memory that is used for clients: for their part of the state, their watches and
 * cached names, and the connections of the largest user of these. */
struct memory_use {
    uint64_t bytes;
    struct bytes largest; /* A principal, or ZNODE_PRINCIPAL.  Borrowed until the next turn. */
    uint64_t largest_bytes;
    uint64_t negligible_bytes; /* A user with less is never the cause of a shortage. */
};

struct memory_use service_memory_use(const struct service *s);
uint64_t service_local_bytes(const struct service *s); /* Of all watches and cached names. */

/* Reports the memory that this replica tries to keep free. */
void service_set_reserve(struct service *s, uint64_t bytes);

/* Reports the user with the most connections, and their memory.  Returns true if they are a cause
 * of this replica's shortage of memory, so that it should accept no more connections. */
bool service_set_connections(struct service *s, struct bytes principal, uint64_t bytes);

/* Should this replica also close some connections of that user? */
bool service_has_too_many_connections(const struct service *s);

/* May the client learn the names of other users?  `identified`: as in a request. */
bool service_shows_users(const struct service *s, struct bytes principal, bool identified);

/* Is the client root, or on the list of operators?  A cell without access lists has no other
 * clients that may use their reserve. */
bool service_has_reserve(const struct service *s, struct bytes principal, bool identified);

/* Does no node give the principal any right?  The answer may be a second old.  False also if it
 * would take too long. */
bool service_has_no_right(struct service *s, struct bytes principal);

/* ----------------------------------------------------- within the service */

/* May this SESSION_OPEN be queued?  Call budgets_session_queued() if it was, and
 * budgets_session_applied() when the master applies it. */
bool budgets_admit_session(struct service *s, const struct lease_command *open, bool identified);
void budgets_session_queued(struct service *s, const struct lease_command *open);
void budgets_session_applied(struct service *s, const struct lease_command *open);

void budgets_init(struct service *s);
void budgets_free(struct service *s);

#endif
