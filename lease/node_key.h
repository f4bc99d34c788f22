/* SPDX-License-Identifier: Apache-2.0
 *
 * node_key.h -- finds a node among the stored rows of a state.
 */
#ifndef LEASE_NODE_KEY_H
#define LEASE_NODE_KEY_H

#include "lease/lease.h"

enum { LEASE_NODE_KEY_SIZE = 17 };

/* Returns the key of a node's row.  The value of that row ends with the node's content. */
enum lease_rc lease_node_key(const struct lease_state *l, struct bytes path,
                             uint8_t ret_key[LEASE_NODE_KEY_SIZE]);

#endif
