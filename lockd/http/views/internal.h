/* SPDX-License-Identifier: Apache-2.0
 *
 * internal.h -- shared by the views.
 *
 *     view.c       the table of views, and the document around them
 *     parts.c      what several views have: headings, forms, pagers, commands
 *     files.c      a file or directory           content.c   its content, as text, JSON or hex
 *     denied.c     what the visitor may read below a directory that it may not read
 *     history.c    its changes                   diff.c      the difference of two contents
 *     locks.c      all locks                     deadlocks.c the cycles among them
 *     lock.c       one lock                      timeline.c  its holders and waiters over time
 *     sessions.c   all sessions, and one
 *     group.c      the cells of the group, and where the names are
 *     znodes.c     a znode of ZooKeeper's clients
 */
#ifndef LOCKD_HTTP_VIEWS_INTERNAL_H
#define LOCKD_HTTP_VIEWS_INTERNAL_H

#include "lease/browse.h"
#include "lockd/http/views/view.h"

#include <inttypes.h>

enum {
    VIEW_STEP = 512,             /* Locks, claims or sessions in a step of a search. */
    VIEW_ROWS_BYTES = 512 * 1024 /* A page ends early when its rows are this large. */
};

struct view_type {
    const char *prefix; /* Of the URL's path.  If it ends with a slash, a name follows. */
    const char *title;
    enum frame_tab tab;
    enum operation method;
    bool names_node;   /* The name is a path, which the visitor must be allowed to read. */
    bool is_large;     /* See view_is_large().  Such a search can't be cut short. */
    size_t own_size;   /* Of `own` in the view. */
    /* These three may be NULL.  `begin` reads the arguments, and may call view_refuse(). */
    void (*begin)(struct view *v);
    bool (*search)(struct view *v); /* As view_search(). */
    void (*end)(struct view *v);
    void (*print)(struct view *v, struct wire_buffer *b);
    /* Follows the explanation that the visitor may not read the node.  May be NULL. */
    void (*print_denied)(struct view *v, struct wire_buffer *b);
};

extern const struct view_type files_view, history_view, locks_view, lock_view, deadlocks_view,
    sessions_view, session_view, group_view, znodes_view;

struct view {
    const struct view_type *type;
    struct view_url url;               /* No argument is NULL. */
    struct bytes name;                 /* What follows the prefix. */
    char search[VIEW_SEARCH_MAX + 1];  /* `url.q` in lower case, and without blanks around it. */
    struct bytes typed;            /* The same in its own case. */
    const struct view_source *source;  /* During a call. */
    const struct frame *frame;         /* During a call. */
    bool begun;

    struct view_result result;
    const char *heading, *refusal; /* Not NULL: the page shows only these.  The second is HTML. */
    struct wire_buffer direct;     /* With a download or a redirection: the whole output. */
    struct view_needs needs;

    struct wire_buffer rows; /* What the search has found. */
    uint32_t rows_count;
    bool more;         /* The search has ended before the last item... */
    bool is_cut;       /* ...and before the page was full. */
    void *own;         /* Of the type; zeroed at first. */
};

/* ------------------------------------------------------------------- view.c */

void view_refuse(struct view *v, unsigned status, const char *heading, const char *refusal);

/* Reads a decimal argument; an empty one is 0.  False: the view is refused. */
bool view_read_number(struct view *v, const char *text, uint64_t *ret_number);

/* Returns the index of `url.show` in the list, which begins with "" and ends with NULL.  For any
 * other word it refuses the view, and returns 0. */
unsigned view_read_show(struct view *v, const char *const *words);

/* Refuses the view for an argument that isn't valid. */
void view_refuse_argument(struct view *v);

/* For a list in byte order that is searched by the start of a name: the name after which the page
 * begins. */
struct bytes view_list_after(const struct view *v, uint8_t room[LEASE_COMPONENT_MAX]);

bool view_may_read(const struct view *v, struct bytes path);
bool view_matches(const struct view *v, struct bytes text); /* Does it contain `search`? */
bool view_matches_session(const struct view *v, uint64_t session, struct bytes label,
                          struct bytes principal);

static inline bool view_is_full(const struct view *v, uint32_t rows_max)
{
    return v->rows_count >= rows_max || v->rows.size >= VIEW_ROWS_BYTES;
}

/* ------------------------------------------------------------------ parts.c */

/* The node's path as a heading, and the tabs of its three views. */
void put_node_heading(const struct view *v, struct wire_buffer *b);

/* A tab that leads to this page with another `show`. */
void put_show_tab(const struct view *v, struct wire_buffer *b, const char *show, const char *title,
                  bool current);
void put_search_form(const struct view *v, struct wire_buffer *b, const char *label);

/* Begins a table.  `columns` has their titles, each followed by '|'. */
void begin_table(struct wire_buffer *b, const char *class, const char *columns);
void end_table(struct wire_buffer *b);
void put_rows(const struct view *v, struct wire_buffer *b);

/* Links to the first page, and to the one that begins `after`; NULL: this one is the last. */
void put_pager(const struct view *v, struct wire_buffer *b, const struct bytes *after);
void put_number_pager(const struct view *v, struct wire_buffer *b, uint64_t after);

/* Begin and end an entry of a list of facts. */
void begin_fact(struct wire_buffer *b, const char *name);
void end_fact(struct wire_buffer *b);
void put_count_fact(struct wire_buffer *b, const char *name, uint64_t count);
void put_number_fact(struct wire_buffer *b, const char *name, uint64_t number); /* To copy. */

/* The time since a moment, which may be a little ahead of this replica's clock. */
void put_age(const struct view *v, struct wire_buffer *b, uint64_t wall_ms);

/* A session in the history, which may have ended. */
void put_past_session(const struct view *v, struct wire_buffer *b, uint64_t session);

/* The section with lockctl commands.  A node's is `before`, then the name, then `after`. */
void begin_commands(struct wire_buffer *b);
void put_command(struct wire_buffer *b, const char *purpose, const char *command);
void put_node_command(struct wire_buffer *b, const char *purpose, const char *before,
                      struct bytes path, const char *after);
/* Appends nothing if the session has ended, or an operator has ended it. */
void put_end_command(const struct view *v, struct wire_buffer *b, const char *when,
                     uint64_t session);
void end_commands(struct wire_buffer *b);

/* In a group: says that the list has only the `things` of this cell. */
void put_only_this_cell(const struct view *v, struct wire_buffer *b, const char *things);

/* ---------------------------------------------------------- the other files */

/* content.c.  `show` is an index into content_forms. */
extern const char *const content_forms[];
enum { CONTENT_DOWNLOAD = 4 };
void content_put_section(struct view *v, struct wire_buffer *b, struct bytes content,
                         unsigned show, uint64_t offset);
bool content_is_text(struct bytes content);
void content_put_excerpt(struct wire_buffer *b, struct bytes content, size_t size_max);

/* denied.c */
void denied_put_readable(struct view *v, struct wire_buffer *b);

/* diff.c.  Both contents have at most LEASE_EVENT_CONTENT_MAX bytes. */
void diff_put(struct wire_buffer *b, struct bytes old, struct bytes new);

/* history.c: says how far back the history goes. */
void history_put_reach(const struct view *v, struct wire_buffer *b);

/* locks.c */
void locks_put_heading(const struct view *v, struct wire_buffer *b);
void locks_put_claimant(const struct view *v, struct wire_buffer *b,
                        const struct lease_claim *claim);

/* sessions.c.  False: the session has ended, or the visitor may not see it. */
bool sessions_find(const struct view *v, uint64_t id, struct lease_session *ret_session);

/* group.c: the page of a name that another cell stores. */
void group_put_elsewhere(const struct view *v, struct wire_buffer *b);

#endif
