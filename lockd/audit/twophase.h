/* SPDX-License-Identifier: Apache-2.0
 *
 * twophase.h -- audit lines for the operations that this cell executes as a participant in a
 * cross-cell transaction, whose client sent its request to a different cell.
 */
#ifndef LOCKD_AUDIT_TWOPHASE_H
#define LOCKD_AUDIT_TWOPHASE_H

#include "lease/twophase/twophase.h"
#include "lockd/audit/audit.h"

/* Call for each two-phase commit message that the service has accepted from the connection
 * `client`, whose principal is `sender`.  If the message commits a transaction that is prepared
 * here, writes one audit line for each operation that this cell will execute.  Other messages
 * change no node, and get no line. */
void audit_twophase(struct audit *a, uint64_t client, const char *sender,
                    const struct lease_state *state, const struct twophase_message *message);

#endif
