/* SPDX-License-Identifier: Apache-2.0
 *
 * port.h -- what extensions.c and reports/ call for ZooKeeper's clients, if SERVES_ZOOKEEPER().
 */
#ifndef LOCKD_CORE_ZNODE_PORT_H
#define LOCKD_CORE_ZNODE_PORT_H

#include "lockd/core/base/core.h"

/* A macro, so that a build without the protocol links none of these functions. */
#define SERVES_ZOOKEEPER(s) (LOCKD_ZOOKEEPER && (s)->config.zookeeper)

void zookeeper_init(struct service *s);
void zookeeper_free(struct service *s);

/* Call zookeeper_lost() before sessions_lost(). */
void zookeeper_begin(struct service *s);
void zookeeper_lost(struct service *s);

struct budget_report;
uint64_t zookeeper_watch_bytes(const struct service *s); /* An estimate of their memory. */
void zookeeper_report(struct service *s, struct budget_report *report);

void zookeeper_paused(struct service *s); /* See service_paused(). */

/* In a turn, in this order: before the keeper is asked and commands are proposed; for each command
 * that the master applies, after sessions_applied(); and after all of these.  zookeeper_answer()
 * sets the output's `zookeeper`, and may set its `more`. */
void zookeeper_propose(struct service *s);
void zookeeper_applied(struct service *s, const struct lease_at *at,
                       const struct lease_command *command, const struct lease_result *result);
void zookeeper_answer(struct service *s, uint64_t confirmed, struct service_output *output);
uint64_t zookeeper_wake_ms(const struct service *s);
void zookeeper_recycle(struct service *s);

/* These ignore other clients, for which zookeeper_slow() returns false. */
void zookeeper_forget(struct service *s, uint64_t client);
bool zookeeper_slow(struct service *s, uint64_t client, bool slow);

#endif
