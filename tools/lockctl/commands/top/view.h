/* SPDX-License-Identifier: Apache-2.0
 *
 * view.h -- draws what `lockctl top` shows.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_TOP_VIEW_H
#define TOOLS_LOCKCTL_COMMANDS_TOP_VIEW_H

#include "tools/lockctl/commands/top/data.h"
#include "tools/lockctl/commands/top/frame.h"

/* Draws a sample into a frame that has begun.  `late_ms` is how long the next sample is
 * overdue.  If there isn't enough room for all rows, the lists share it. */
void top_draw(struct frame *f, const struct top_data *data, uint64_t late_ms);

#endif
