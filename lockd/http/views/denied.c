/* SPDX-License-Identifier: Apache-2.0
 *
 * denied.c -- helps a visitor that may not read a directory to find what it may read below it.
 *
 * A team usually has rights on its own directory, and on none above it.  Its members could
 * otherwise not get there by clicking.
 */
#include "lockd/http/views/internal.h"

#include <string.h>

enum {
    DEPTH_MAX = 4,      /* Levels below the directory that are searched... */
    CHILDREN_MAX = 100, /* ...the first names of each directory... */
    NAMES_MAX = 2000,   /* ...and names in all. */
};

struct walk {
    struct view *v;
    uint8_t path[LEASE_PATH_MAX];
    uint32_t names_left;
};

static void search_below(struct walk *w, size_t size, unsigned depth)
{
    struct view *v = w->v;
    struct lease_child children[CHILDREN_MAX];
    uint32_t count = 0;
    bool more = false;
    const char *principal = v->frame->principal;
    (void)lease_list(v->source->state, bytes_of(w->path, size), bytes_of("", 0), CHILDREN_MAX,
                     bytes_of(principal, strlen(principal)), children, &count, &more);
    w->names_left -= count < w->names_left ? count : w->names_left;
    for (uint32_t i = 0; i < count && !view_is_full(v, VIEW_ROWS); i++) {
        const struct lease_child *child = &children[i];
        const size_t start = size + (size > 0), end = start + child->name.size;
        w->path[size] = '/';
        memcpy(w->path + start, child->name.data, child->name.size);
        if (!child->denied) {
            HTML(&v->rows, "<li>");
            frame_put_node(&v->rows, v->frame, "files/", text_of(bytes_of(w->path, end)));
            HTML(&v->rows, "</li>\n");
            v->rows_count++;
        } else if (child->stat.kind == LEASE_DIRECTORY && depth < DEPTH_MAX && w->names_left > 0) {
            search_below(w, end, depth + 1);
        }
    }
}

void denied_put_readable(struct view *v, struct wire_buffer *b)
{
    struct walk w = {.v = v, .names_left = NAMES_MAX};
    memcpy(w.path, v->name.data, v->name.size);
    search_below(&w, v->name.size, /* depth= */ 1);
    HTML(b, "<section>\n<h2>What you may read below it</h2>\n");
    put_search_form(v, b, "Go to a path");
    if (v->rows_count > 0) {
        HTML(b, "<ol>\n");
        put_rows(v, b);
        HTML(b, "</ol>\n");
    }
    wire_printf(b,
                "<p class=\"more\">A short search%s has found %s. If you know a path, enter it "
                "above.</p>\n</section>\n",
                v->frame->in_group ? " of this cell" : "", v->rows_count > 0 ? "these" : "nothing");
}
