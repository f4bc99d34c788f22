/* SPDX-License-Identifier: Apache-2.0
 *
 * denied.c -- helps a visitor that may not read a directory to find what it may read below it.
 *
 * A team usually has rights on its own directory, and on none above it.  Its members could
 * otherwise not get there by clicking.
 *
 * The search looks at a limited number of names.  A directory lists its own children first, and
 * shares the rest equally among its subdirectories.  So a large one can't hide its siblings.
 */
#include "lockd/http/views/internal.h"

#include <string.h>

enum {
    DEPTH_MAX = 4,     /* Levels below the directory that are searched. */
    NAMES_MAX = 20000, /* Takes about two milliseconds. */
    PAGE = 50,
};

struct walk {
    struct view *v;
    uint8_t path[LEASE_PATH_MAX];
};

/* The children of the directory whose path is the first `size` bytes of the walk's. */
struct listing {
    size_t size;
    struct lease_child children[PAGE];
    uint32_t at, count;
    bool is_last;
};

/* Returns the next child, or NULL.  Its path is then the first `*ret_size` bytes of the walk's. */
static const struct lease_child *next_child(struct walk *w, struct listing *l, size_t *ret_size)
{
    if (l->at == l->count && !l->is_last) {
        const char *principal = w->v->frame->principal;
        const struct bytes after = l->count > 0 ? l->children[l->count - 1].name : bytes_of("", 0);
        bool more = false;
        l->at = l->count = 0;
        (void)lease_list(w->v->source->state, bytes_of(w->path, l->size), after, PAGE,
                         bytes_of(principal, strlen(principal)), l->children, &l->count, &more);
        l->is_last = !more;
    }
    if (l->at == l->count || view_is_full(w->v, VIEW_ROWS)) {
        return NULL;
    }
    const struct lease_child *child = &l->children[l->at++];
    const size_t start = l->size + (l->size > 0);
    w->path[l->size] = '/';
    memcpy(w->path + start, child->name.data, child->name.size);
    *ret_size = start + child->name.size;
    return child;
}

static bool is_closed_directory(const struct lease_child *child)
{
    return child->denied && child->stat.kind == LEASE_DIRECTORY;
}

/* Looks at up to `share` names.  Returns how many of them it hasn't needed. */
static uint32_t search_below(struct walk *w, size_t size, unsigned depth, uint32_t share)
{
    struct view *v = w->v;
    struct listing listing = {.size = size};
    const struct lease_child *child = NULL;
    uint32_t directories = 0;
    size_t end = 0;
    for (; share > 0 && (child = next_child(w, &listing, &end)) != NULL; share--) {
        directories += is_closed_directory(child);
        if (!child->denied) {
            HTML(&v->rows, "<li>");
            frame_put_node(&v->rows, v->frame, "files/", bytes_of(w->path, end));
            HTML(&v->rows, "</li>\n");
            v->rows_count++;
        }
    }
    listing = (struct listing){.size = size};
    while (depth < DEPTH_MAX && directories > 0 && share > 0 &&
           (child = next_child(w, &listing, &end)) != NULL) {
        if (is_closed_directory(child)) {
            const uint32_t part = (share + directories - 1) / directories;
            share -= part - search_below(w, end, depth + 1, part);
            directories--;
        }
    }
    return share;
}

void denied_put_readable(struct view *v, struct wire_buffer *b)
{
    struct walk w = {.v = v};
    memcpy(w.path, v->name.data, v->name.size);
    (void)search_below(&w, v->name.size, /* depth= */ 1, NAMES_MAX);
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
