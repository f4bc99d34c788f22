/* SPDX-License-Identifier: Apache-2.0
 *
 * once.h -- writes that the cell executes exactly once, also if its master dies meanwhile.
 */
#ifndef TOOLS_LOCKCTL_CLIENT_ONCE_H
#define TOOLS_LOCKCTL_CLIENT_ONCE_H

#include "tools/lockctl/lockctl.h"

/* As lockd_write() and lockd_commit(), within the timeout of `ctl`.  A transaction, a numbered
 * node and a write under a lock belong to the session `ctl->session`, which the first of them
 * opens. */
enum lockd_rc once_write(struct lockctl *ctl, const struct lockd_op *op,
                         struct lockd_answer **ret_answer);
enum lockd_rc once_commit(struct lockctl *ctl, const struct lockd_txn *txn,
                          struct lockd_answer **ret_answer);

/* Closes the session if there is one. */
void once_end(struct lockctl *ctl);

#endif
