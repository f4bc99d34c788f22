/* SPDX-License-Identifier: Apache-2.0
 *
 * credentials.h -- the credentials of the cell, which its files below acl/credentials/ list.
 */
#ifndef LOCKD_CORE_ACCESS_CREDENTIALS_H
#define LOCKD_CORE_ACCESS_CREDENTIALS_H

#include "lockd/core/base/core.h"

/* May the principal write and protect files in acl/, which a list protects?  Then it can give
 * itself every right. */
bool is_administrator(const struct service *s, struct bytes principal);

/* Call after each command that is applied. */
void credentials_applied(struct service *s, const struct lease_command *command,
                         const struct lease_result *result);

/* The ids of credentials that were changed or deleted since the last call of
 * credentials_recycle().  More than SERVICE_REVOKED_MAX: only the first ones. */
const uint64_t *credentials_revoked(const struct service *s, uint32_t *ret_count);
void credentials_recycle(struct service *s);
void credentials_init(struct service *s);
void credentials_free(struct service *s);

#endif
