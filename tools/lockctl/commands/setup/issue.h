/* SPDX-License-Identifier: Apache-2.0
 *
 * issue.h -- the certificates of a plan's replicas and of its administrator.
 *
 * `at` is an index into the plan's `replicas`.  Functions that fail have printed why.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_SETUP_ISSUE_H
#define TOOLS_LOCKCTL_COMMANDS_SETUP_ISSUE_H

#include "tools/lockctl/commands/setup/folders.h"

/* Issue a replica's certificate, or find its current one.  Both functions set `files[at]`.  A
 * certificate that is found must be usable, unless it is about to be `renewed`. */
enum exit_code issue_replica(struct folders *f, size_t at, int days);
enum exit_code issue_find_replica(struct folders *f, size_t at, bool renewed);

/* For a cell that was configured by hand: keeps each replica's usable certificate, and issues the
 * missing ones.  Further hosts in these certificates become names of the plan's balancers. */
enum exit_code issue_keep_replicas(struct folders *f, int days);

/* Issues the first administrator's certificate if necessary.  A new cell keeps a usable
 * certificate that its administrator has for another cell.  `renew` doesn't bring back an
 * administrator whose certificate was revoked or deleted. */
enum exit_code issue_admin(struct folders *f, int days, bool renew);

/* Revokes all certificates that these replicas were issued, and writes the lists.  The known ones
 * also get entries of their own, for older replicas and for other programs. */
bool issue_revoke(struct folders *f, struct plan_replica *replicas, size_t count);

/* Whether the replica of the plan's cell with this id has a certificate. */
bool issue_is_id_used(const struct folders *f, uint16_t id);
/* Writes the serial number of the CA that issues certificates. */
void issue_name_ca(const struct folders *f, char ret_name[PLAN_NAME_SIZE]);

#endif
