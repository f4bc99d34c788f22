/* SPDX-License-Identifier: Apache-2.0
 *
 * twophase.h -- what the audit log shows of a transaction whose client asked another cell.
 */
#ifndef LOCKD_AUDIT_TWOPHASE_H
#define LOCKD_AUDIT_TWOPHASE_H

#include "lease/twophase/twophase.h"
#include "lockd/audit/audit.h"

/* Call it for each message that the service has accepted from `client`, which acts as `sender`.
 * If that commits a reservation, each operation that this cell will execute gets a line.  Other
 * messages change no node, and get none. */
void audit_twophase(struct audit *a, uint64_t client, const char *sender,
                    const struct lease_state *state, const struct twophase_message *message);

#endif
