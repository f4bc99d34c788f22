/* SPDX-License-Identifier: Apache-2.0
 *
 * acl_list.h -- questions about the content of an access list, which need no state.
 */
#ifndef LEASE_ACL_LIST_H
#define LEASE_ACL_LIST_H

#include "lease/types.h"

/* Whether the content `after` only takes rights away from `before`: it drops the entry "*", or it
 * drops some entries and keeps the others in their order.  Comments and blanks don't count. */
bool lease_acl_narrows(struct bytes before, struct bytes after);

#endif
