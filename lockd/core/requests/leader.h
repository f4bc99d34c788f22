/* SPDX-License-Identifier: Apache-2.0
 *
 * leader.h -- decides whether the file of an election has a leader.
 */
#ifndef LOCKD_CORE_REQUESTS_LEADER_H
#define LOCKD_CORE_REQUESTS_LEADER_H

#include "lease/lease.h"

/* Returns the fencing token of the exclusive holder of the file's lock, if the file was written
 * after that grant; otherwise 0.  Adds the number of changes that it reads to `*steps`. */
uint64_t leader_token(const struct lease_state *state, struct bytes path,
                      const struct lease_stat *stat, uint64_t *steps);

#endif
