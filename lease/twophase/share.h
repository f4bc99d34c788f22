/* SPDX-License-Identifier: Apache-2.0
 *
 * share.h -- divides a cross-cell transaction among its cells, and joins the cells' votes into
 * one outcome.
 *
 * A cell's *share* is itself a transaction, with the conditions and operations on the names
 * that the cell serves.  An operation's guard (a lock that must be held) may be in a different
 * cell from the operation; the guard then becomes an additional condition in the lock's cell.
 * These functions use no state.
 */
#ifndef LEASE_TWOPHASE_SHARE_H
#define LEASE_TWOPHASE_SHARE_H

#include "lease/twophase/message.h"

/* Maps each element of a transaction to the cell that is responsible for it.  The elements are
 * numbered consecutively: first the conditions, then the operations of the `then` branch, and last
 * the operations of the `else` branch.  The cells are called *voters*, and are numbered from 0. */
struct twophase_layout {
    uint8_t conditions, then, otherwise;
    uint8_t voter[LEASE_TXN_MAX];
    /* For each operation with a guard (a lock that must be held), the cell that serves that lock.
     * For all other elements, the same cell as in `voter`. */
    uint8_t guard_voter[LEASE_TXN_MAX];
    /* For each branch of the transaction, a bitmap of the cells in which it writes: [0] for `else`,
     * [1] for `then`. */
    uint32_t writers[2];
};

/* Computes which cell is responsible for each condition and operation of a transaction.  The
 * callback `voter_of` returns the cell that serves a top-level name, as an index below
 * GROUP_CELLS_MAX. */
void twophase_layout_make(const struct lease_command *txn,
                          uint32_t (*voter_of)(void *context, struct bytes top), void *context,
                          struct twophase_layout *ret_layout);

/* twophase_share_encode() writes the conditions and operations that belong to the cell `voter`.
 * twophase_outline_encode() writes the whole transaction without file contents, which is enough to
 * interpret its results.  For both, `w` needs room for `txn->txn_body.size + LEASE_TXN_MAX`
 * bytes. */
void twophase_share_encode(const struct lease_command *txn,
                           const struct twophase_layout *layout, uint32_t voter,
                           struct writer *w);
void twophase_outline_encode(const struct lease_command *txn, struct writer *w);

/* Joins the votes, one from each cell, into the outcome of the whole transaction.  Returns the
 * transaction's result code, and writes its results to `w`, which needs room for the results of all
 * votes.  No vote may be LEASE_MOVED or LEASE_PAUSED. Returns LEASE_PAUSED if a vote doesn't match
 * the operations that its cell was sent. */
enum lease_rc twophase_join(const struct twophase_layout *layout,
                            const struct twophase_vote *votes, struct writer *w);

#endif
