/* SPDX-License-Identifier: Apache-2.0
 *
 * merge.h -- joins the lists of locks and sessions of a group's cells.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_TOP_MERGE_H
#define TOOLS_LOCKCTL_COMMANDS_TOP_MERGE_H

#include "tools/lockctl/commands/top/data.h"

/* Fills `data->lists` with the first elements of all members' overviews in `data->group`. */
void top_merge_lists(struct top_data *data);

#endif
