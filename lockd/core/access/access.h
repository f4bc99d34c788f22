/* SPDX-License-Identifier: Apache-2.0
 *
 * access.h -- read access for reads, lists of locks and events.
 */
#ifndef LOCKD_CORE_ACCESS_ACCESS_H
#define LOCKD_CORE_ACCESS_ACCESS_H

#include "lockd/core/base/core.h"

/* Does the ACL of this name list the principal?  Decisions are cached until the next entry is
 * applied, because the same principals and ACLs are checked many times.  So don't call it while
 * one is being applied. */
bool access_listed(struct service *s, uint32_t principal, struct bytes acl);

enum access_answer { ACCESS_LISTED, ACCESS_UNLISTED, ACCESS_UNKNOWN };

/* Like access_listed(), but within a budget, from which it subtracts the cost of
 * lease_acl_search().  Returns ACCESS_UNKNOWN if the decision isn't cached and the budget is
 * used up. */
enum access_answer access_try(struct service *s, uint32_t principal, struct bytes acl,
                              int64_t *work_left);

/* Returns a small number that stands for a principal.  The number stays valid as long as a read
 * or a watch uses it: those modules call access_keep() for each number in use when unused ones
 * are collected. */
uint32_t access_principal(struct service *s, struct bytes principal);
void access_keep(struct service *s, uint32_t principal);
struct bytes access_name(const struct service *s, uint32_t principal);

/* May the principal read the node at the path, or learn that there is none?  LEASE_OK or
 * LEASE_DENIED. */
enum lease_rc access_read(const struct service *s, uint32_t principal, struct bytes path);

/* Like access_read(), for the names of the node's ACLs.  The right to change the ACLs also
 * suffices. */
enum lease_rc access_acl(const struct service *s, uint32_t principal, struct bytes path);

/* May the principal see this lock in a list of all locks? */
bool access_lock(const struct service *s, uint32_t principal, struct bytes path);
void access_init(struct service *s);
void access_free(struct service *s);

/* Whether a write, alone or in a transaction, may be a revocation, which no shortage forbids.  It
 * must replace a file in acl/, and may lengthen that file only a little, by dropping an entry. */
bool access_may_revoke(const struct service *s, struct bytes principal,
                       const struct wire_request *write);

#endif
