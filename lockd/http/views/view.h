/* SPDX-License-Identifier: Apache-2.0
 *
 * view.h -- the pages of the web console besides the overview: files, history, locks, sessions and
 * the group.
 *
 *     view_new() --> view_search() ... --> view_needs() --> view_print() --> view_free()
 *
 * A view reads this replica's own state, and shows only what its visitor may read.  A search may
 * have to look at every lock or at the whole history.  It therefore advances in short steps,
 * between which the replica serves its clients and the state changes.
 *
 * The functions do no I/O, and read no clock.
 */
#ifndef LOCKD_HTTP_VIEWS_VIEW_H
#define LOCKD_HTTP_VIEWS_VIEW_H

#include "lease/api/group_order.h"
#include "lease/api/operation.h"
#include "lease/lease.h"
#include "lockd/http/page/page.h"

enum {
    VIEW_ROWS = 50,                    /* Of a page. */
    VIEW_DEADLOCK_CLAIMS = 250 * 1000, /* Claims that the search for deadlocks collects. */
    VIEW_SEARCH_MAX = 1100,            /* Bytes of the text to search for: a full name fits. */
};

/* The parts of a URL, decoded.  An argument that is missing is NULL.  The view borrows them. */
struct view_url {
    const char *path;
    const char *q;     /* What to search for. */
    const char *show;  /* A filter, or the form of a content. */
    const char *after; /* Where the page begins. */
    const char *revision;
};

/* Another cell of the group, or this one. */
struct view_cell {
    uint64_t id;
    const struct wire_status *status;  /* Its master's; NULL: no master has answered. */
    const struct group_report *report; /* With a page of its names; NULL: not known. */
    struct bytes trouble;          /* Why one of them is missing; may be empty. */
    struct bytes console;          /* A URL that the visitor can open; empty: none. */
};

/* What a view is made from, for the duration of one call. */
struct view_source {
    const struct lease_state *state;
    struct lease_reader reader; /* The visitor's rights. */
    bool is_operator;
    struct frame frame;
    uint64_t now_ms; /* Unix time. */

    /* Only view_print() reads these: */
    const struct wire_status *own;
    /* The answers to view_needs().  The first two are the master's if it has answered. */
    const struct wire_status *status;
    const struct wire_overview *overview;
    const uint64_t *left_ms; /* For each of `sessions`; LEASE_ANY: not known. */
    const struct view_cell *cells;
    uint32_t cells_count;
};

/* What a view needs from other replicas.  It is printed without that if they don't answer. */
struct view_needs {
    bool master;              /* The master's status, and the leases of the `sessions`. */
    bool overview;            /* The master's overview too. */
    const uint64_t *sessions; /* Borrowed from the view. */
    uint32_t sessions_count;  /* At most VIEW_ROWS. */
    bool cells;               /* The status of each cell of the group, or only of `cell`. */
    uint64_t cell;
    bool names;               /* Each cell's top-level names too, from those after `after` on. */
    struct bytes after;       /* Borrowed from the view. */
};

struct view_result {
    unsigned status;  /* Of HTTP.  With 303, the output is the URL to go to, and a NUL. */
    bool is_download; /* The output is a file's content, and not a page. */
    /* The request of the client protocol that reads the same, for the audit log. */
    enum operation method;
    bool has_path;
    struct bytes path;  /* Borrowed from the view. */
    struct bytes znode; /* The path of an OP_ZNODE_QUERY; borrowed from the view. */
};

struct view;

bool view_exists(const char *path);

/* The view of `url->path` must exist.  NULL: out of memory. */
struct view *view_new(const struct view_url *url);
void view_free(struct view *v); /* Takes NULL. */

/* Whether the view's search takes so much memory that only one such view should run at a time. */
bool view_is_large(const struct view *v);

/* Takes a step of about 0.1 ms.  Returns false when the search is complete. */
bool view_search(struct view *v, const struct view_source *source);

/* Ends a search that takes too long, and returns true.  The page then has a link that continues it.
 * False: the search must be complete to be of use. */
bool view_cut_short(struct view *v);

struct view_needs view_needs(const struct view *v);
struct view_result view_print(struct view *v, const struct view_source *source,
                              struct wire_buffer *out);

/* Appends a page that only explains why there is nothing else to see.  `text` is HTML. */
void view_print_refusal(struct wire_buffer *out, const struct frame *frame, const char *heading,
                        const char *text);

#endif
