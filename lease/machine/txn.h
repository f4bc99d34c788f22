/* SPDX-License-Identifier: Apache-2.0
 *
 * txn.h -- the individual steps of a transaction: rights, conditions, execution and results.
 *
 * machine_txn() performs all steps in one command.  A cross-cell transaction performs the
 * checks when it is prepared, and the execution in a later command; see lease/twophase/.
 */
#ifndef LEASE_MACHINE_TXN_H
#define LEASE_MACHINE_TXN_H

#include "lease/machine/plan.h"

/* Checks that the principal has all rights that a transaction needs.  If not, also returns the
 * section (`if`, `then` or `else`) and the index of the first element that is denied. */
enum lease_rc txn_find_denied(const struct lease_state *l, const struct lease_command *c,
                              enum lease_section *ret_section, uint32_t *ret_index);

/* Returns whether a condition of a transaction holds.  `session` is NULL if the transaction has
 * no session. */
bool txn_is_met(const struct lease_state *l, const struct lease_condition *c,
                const struct session *session);

/* One branch of a transaction: the list of operations in `then`, or the one in `else`. */
struct txn_list {
    struct lease_txn_reader next; /* A reader positioned at the branch's first operation. */
    uint32_t count;
    bool succeeded;
};

struct txn_list txn_list_of(const struct lease_command *c, bool succeeded);

/* Returns whether either branch of the transaction contains a DELETE. */
bool txn_deletes(const struct lease_command *c);

/* Executes a branch that a plan has accepted, and sets `ret_result->results`.  `read_bytes` is
 * an upper bound for the content that the branch's GETs return. */
void txn_execute(struct lease_state *l, const struct lease_at *at, struct txn_list list,
                 struct session *session, size_t read_bytes, struct lease_result *ret_result);

/* Encode a transaction's results: the head that lease_txn_result() reads, and one operation's
 * result for lease_next_result().  `result->content.data` must be NULL unless the operation
 * returns content. */
void txn_write_head(struct writer *w, bool succeeded, enum lease_section refused,
                    uint32_t index, uint32_t count);
void txn_write_result(struct writer *w, const struct lease_op_result *result);

/* Builds an operation's entry in a transaction's results from the metadata and content that its
 * node has afterwards. */
struct lease_op_result txn_result_of(const struct lease_command *operation,
                                     const struct lease_result *result);

/* txn_begin_results() returns a writer for `size` bytes of the current command's results, in a
 * buffer that the next command reuses.  txn_end_results() stores the written bytes in
 * `ret_result`. */
struct writer txn_begin_results(struct lease_state *l, size_t size);
void txn_end_results(struct lease_state *l, const struct writer *w,
                     struct lease_result *ret_result);

#endif
