/* SPDX-License-Identifier: Apache-2.0
 *
 * steps.h -- prints what the operator must do after `lockctl setup`, in that order.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_SETUP_STEPS_H
#define TOOLS_LOCKCTL_COMMANDS_SETUP_STEPS_H

#include "tools/lockctl/commands/setup/plan.h"

/* How a plan has changed.  The pointers are borrowed. */
struct plan_change {
    const struct plan_replica *removed, *added;
    size_t removed_count, added_count;
    const struct plan_replica *promoted; /* NULL: none. */
    bool is_new;                         /* The plan was made just now. */
};

/* `dir` is the cell's folder, as the operator has named it. */
void steps_print(const struct setup_plan *plan, const struct plan_change *change, const char *dir);
/* For a change that has kept no replica.  `old_plan` is the name of the earlier cell.json. */
void steps_print_restore(const struct setup_plan *plan, const char *dir, const char *old_plan);

#endif
