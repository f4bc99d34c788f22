/* SPDX-License-Identifier: Apache-2.0
 *
 * simple_txn.h -- transactions without conditions, for tests of what they change.
 */
#ifndef TESTS_UNIT_LEASE_SIMPLE_TXN_H
#define TESTS_UNIT_LEASE_SIMPLE_TXN_H

#include "tests/unit/lease/support.h"

/* The command borrows `space`. */
static inline struct lease_command simple_txn(const struct lease_command *operations,
                                              uint32_t count, uint8_t *space, size_t size)
{
    struct writer w = writer_over(space, size);
    lease_txn_body_begin(&w, /* conditions= */ 0, count, /* otherwise= */ 0);
    for (uint32_t i = 0; i < count; i++) {
        lease_operation_encode(&operations[i], &w);
    }
    assert_false(w.failed);
    return (struct lease_command){.type = LEASE_CMD_TXN,
                                  .if_generation = LEASE_ANY,
                                  .if_instance = LEASE_ANY,
                                  .txn_body = bytes_of(w.data, w.size)};
}

#endif
