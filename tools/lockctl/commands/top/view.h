/* SPDX-License-Identifier: Apache-2.0
 *
 * view.h -- draws what `lockctl top` shows.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_TOP_VIEW_H
#define TOOLS_LOCKCTL_COMMANDS_TOP_VIEW_H

#include "tools/lockctl/commands/top/frame.h"
#include "tools/lockctl/commands/top/data.h"

/* Fills a frame that has begun.  `late_ms`: newer data are due for so long.  If there is not
 * enough room for all, each list gets a part of it. */
void top_draw(struct frame *f, const struct top_data *data, uint64_t late_ms);

#endif
