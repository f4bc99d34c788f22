/* SPDX-License-Identifier: Apache-2.0
 *
 * memory.c -- see memory.h.
 */
#include "lockd/os/memory.h"

#include "lockd/os/trace.h"

#include <unistd.h>

void memory_exhausted(void)
{
    trace_event(TRACE_ERROR, "memory.exhausted",
                trace_text("consequence", "this replica stops; the others continue"));
    _exit(1);
}
