/* SPDX-License-Identifier: Apache-2.0
 *
 * quotas.c -- the quotas of directories and principals, and how much of them is used.
 *
 * Without quotas there is nothing, because most cells have none.
 */
#include "lockd/http/page/internal.h"

#include <inttypes.h>

/* "9,000 of 10,000"; the second number is missing without a limit. */
static void put_used(struct wire_buffer *b, uint64_t used, uint64_t most,
                     void (*print)(struct wire_buffer *b, uint64_t amount))
{
    HTML(b, "<td>");
    print(b, used);
    if (most != LEASE_ANY) {
        HTML(b, " <small>of ");
        print(b, most);
        HTML(b, "</small>");
    }
    HTML(b, "</td>");
}

static void put_quota(struct wire_buffer *b, const struct page *page,
                      const struct wire_quota *quota)
{
    HTML(b, "<tr><th scope=\"row\">");
    if (quota->principal.size > 0) {
        HTML(b, "<small>principal</small> ");
        html_name(b, quota->principal);
    } else {
        frame_put_node(b, &page->frame, "files/", quota->name);
    }
    HTML(b, "</th>");
    put_used(b, quota->used_nodes, quota->nodes, html_count);
    put_used(b, quota->used_bytes, quota->bytes, html_bytes);
    HTML(b, "</tr>\n");
}

void page_put_quotas(struct wire_buffer *b, const struct page *page)
{
    const struct wire_overview *overview = page->overview;
    if (overview == NULL || overview->quotas_count == 0) {
        return;
    }
    HTML(b, "<section>\n<h2>Quotas</h2>\n<table class=\"quotas\">\n<thead><tr>"
            "<th scope=\"col\">Of</th><th scope=\"col\">Files and directories</th>"
            "<th scope=\"col\">Content</th></tr></thead>\n<tbody>\n");
    uint32_t shown = 0;
    while (shown < overview->quotas_count && shown < PAGE_ROWS_MAX && !page_is_full(b)) {
        put_quota(b, page, &overview->quotas[shown++]);
    }
    HTML(b, "</tbody>\n</table>\n");
    if (shown < overview->quotas_count) {
        HTML(b,
             "<p class=\"more\">There are more. <code>lockctl quota</code> lists all.</p>\n");
    }
    HTML(b, "</section>\n");
}
