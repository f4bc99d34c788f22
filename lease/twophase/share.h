/* SPDX-License-Identifier: Apache-2.0
 *
 * share.h -- divides a transaction into the shares of its cells, and joins their votes.
 *
 * A share is a transaction itself, with those conditions and operations that concern one cell.
 * If the lock of an operation's guard is in another cell, the guard becomes a further condition
 * of that cell.  These functions use no state.
 */
#ifndef LEASE_TWOPHASE_SHARE_H
#define LEASE_TWOPHASE_SHARE_H

#include "lease/twophase/message.h"

/* Which *voter*, numbered from 0, has each part.  Conditions come first, then both lists. */
struct twophase_layout {
    uint8_t conditions, then, otherwise;
    uint8_t voter[LEASE_TXN_MAX];
    uint8_t guard_voter[LEASE_TXN_MAX]; /* The same as `voter` if there is no guard. */
    uint32_t writers[2];                /* Sets of voters that write: [0] else, [1] then. */
};

/* `voter_of` returns a number below GROUP_CELLS_MAX for a top-level name. */
void twophase_layout_make(const struct lease_command *txn,
                          uint32_t (*voter_of)(void *context, struct bytes top), void *context,
                          struct twophase_layout *ret_layout);

/* Both need room for `txn->txn_body.size + LEASE_TXN_MAX` bytes.  The outline is the whole
 * transaction without its contents, which is enough to explain its results. */
void twophase_share_encode(const struct lease_command *txn,
                           const struct twophase_layout *layout, uint32_t voter,
                           struct writer *w);
void twophase_outline_encode(const struct lease_command *txn, struct writer *w);

/* Writes the results of the whole transaction, and returns its outcome.  `votes` has one for
 * each voter, and none of them is LEASE_MOVED or LEASE_PAUSED.  LEASE_PAUSED: a vote doesn't
 * fit its share.  `w` needs room for the results of all votes. */
enum lease_rc twophase_join(const struct twophase_layout *layout,
                            const struct twophase_vote *votes, struct writer *w);

#endif
