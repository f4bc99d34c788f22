/* SPDX-License-Identifier: Apache-2.0
 *
 * link_status.c -- describes a master's links to the other cells, for cell.status and the metrics.
 */
#include "lockd/loop/internal.h"

#include <string.h>

static struct bytes text_of(const char *text)
{
    return (struct bytes){.chars = text, .size = strlen(text)};
}

uint32_t loop_list_group_links(const struct loop *l, struct wire_group_link *ret_links)
{
    uint32_t count = 0;
    for (struct route_link link; count < GROUP_CELLS_MAX && loop_group_link(l, count, &link);) {
        ret_links[count++] = (struct wire_group_link){
            .cell = text_of(link.cell),
            .state = text_of(link.state == ROUTE_WORKS      ? "up"
                             : link.state == ROUTE_SILENT   ? "silent"
                             : link.state == ROUTE_STRANGER ? "stranger"
                                                            : "refused"),
            .reason = text_of(link.state == ROUTE_WORKS ? "" : link.why)};
    }
    return count;
}
