/* SPDX-License-Identifier: Apache-2.0
 *
 * txn.h -- the steps of a transaction.
 *
 * machine_txn() takes them in one command.  A transaction between cells takes the last one in a
 * later command; see twophase/.
 */
#ifndef LEASE_MACHINE_TXN_H
#define LEASE_MACHINE_TXN_H

#include "lease/machine/plan.h"

/* Like txn_check_rights(); also returns the part that lacks a right. */
enum lease_rc txn_find_denied(const struct lease_state *l, const struct lease_command *c,
                              enum lease_section *ret_section, uint32_t *ret_index);

/* `session` is NULL if the transaction has none. */
bool txn_is_met(const struct lease_state *l, const struct lease_condition *c,
                const struct session *session);

/* One of the two lists of operations. */
struct txn_list {
    struct lease_txn_reader next; /* For lease_next_operation(). */
    uint32_t count;
    bool succeeded;
};

struct txn_list txn_list_of(const struct lease_command *c, bool succeeded);

/* Has one of the lists a DELETE? */
bool txn_deletes(const struct lease_command *c);

/* Executes operations that a plan has accepted, and sets `results`.  They return at most
 * `read_bytes` of content. */
void txn_execute(struct lease_state *l, const struct lease_at *at, struct txn_list list,
                 struct session *session, size_t read_bytes, struct lease_result *ret_result);

/* Write what lease_txn_result() and lease_next_result() read.  `content.data` of a result is
 * NULL unless the operation returns content. */
void txn_write_head(struct writer *w, bool succeeded, enum lease_section refused,
                    uint32_t index, uint32_t count);
void txn_write_result(struct writer *w, const struct lease_op_result *result);

/* The result of an operation, from the node's metadata and content after it. */
struct lease_op_result txn_result_of(const struct lease_command *operation,
                                     const struct lease_result *result);

/* Memory for `results` of the current command, and the end of writing them. */
struct writer txn_begin_results(struct lease_state *l, size_t size);
void txn_end_results(struct lease_state *l, const struct writer *w,
                     struct lease_result *ret_result);

#endif
