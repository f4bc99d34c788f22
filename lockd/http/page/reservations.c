/* SPDX-License-Identifier: Apache-2.0
 *
 * reservations.c -- the names that cross-cell transactions have reserved.
 *
 * Without reservations there is nothing, because each lasts only milliseconds.
 */
#include "lockd/http/page/internal.h"

static void put_names(struct wire_buffer *b, const struct page *page,
                      const struct wire_reservation *r)
{
    uint32_t shown = 0;
    HTML(b, "<th scope=\"row\">");
    for (; shown < r->names_count && !page_is_full(b); shown++) {
        if (shown > 0) {
            HTML(b, "<br/>");
        }
        frame_put_node(b, &page->frame, "files/", r->names[shown].name);
        wire_printf(b, " <small>%s</small>", r->names[shown].written ? "written" : "read");
    }
    const uint64_t more = r->more_names + (r->names_count - shown);
    if (more > 0) {
        HTML(b, " <small>and ");
        html_count(b, more);
        HTML(b, " more</small>");
    }
    HTML(b, "</th>");
}

static void put_reservation(struct wire_buffer *b, const struct page *page,
                            const struct wire_reservation *r)
{
    HTML(b, "<tr>");
    put_names(b, page, r);
    HTML(b, "<td>");
    if (r->label.size > 0) {
        html_name(b, r->label);
    } else {
        HTML(b, "a client");
    }
    HTML(b, " for ");
    html_since(b, page->now_ms, r->for_ms);
    frame_put_principal(b, r->principal);
    HTML(b, "</td><td>");
    html_name(b, r->home);
    HTML(b, "</td></tr>\n");
}

void page_put_reservations(struct wire_buffer *b, const struct page *page)
{
    const struct wire_overview *overview = page->overview;
    const uint32_t listed = overview != NULL ? overview->reservations_count : 0;
    if (page->status->reservations == 0) {
        return;
    }
    HTML(b, "<section>\n<h2>Reserved by cross-cell transactions</h2>\n");
    uint32_t shown = 0;
    if (listed > 0) {
        HTML(b, "<table class=\"locks\">\n<thead><tr><th scope=\"col\">Names</th>"
                "<th scope=\"col\">Reserved by</th><th scope=\"col\">Cell that decides</th>"
                "</tr></thead>\n<tbody>\n");
        while (shown < listed && shown < PAGE_ROWS_MAX && !page_is_full(b)) {
            put_reservation(b, page, &overview->reservations[shown++]);
        }
        HTML(b, "</tbody>\n</table>\n");
    }
    if (shown < page->status->reservations) {
        HTML(b, "<p>Not shown: ");
        html_count(b, page->status->reservations - shown);
        HTML(b, ". See <code>lockctl status</code></p>\n");
    }
    HTML(b, "</section>\n");
}
