/* SPDX-License-Identifier: Apache-2.0
 *
 * frame.h -- what all pages of the web console have in common: the style, the navigation, and
 * links to each other.
 *
 * Links are relative, so that a proxy can serve the console below any path.
 */
#ifndef LOCKD_HTTP_PAGE_FRAME_H
#define LOCKD_HTTP_PAGE_FRAME_H

#include "lockd/http/page/html.h"

#define FRAME_TYPE "text/html; charset=utf-8"

enum frame_tab {
    FRAME_OVERVIEW,
    FRAME_FILES,
    FRAME_ZNODES,
    FRAME_LOCKS,
    FRAME_SESSIONS,
    FRAME_GROUP,
    FRAME_TABS
};

struct frame {
    const char *nonce;     /* Of the style element. */
    uint32_t depth;        /* The slashes in the page's path, without the first. */
    const char *principal; /* As which the page reads; NULL or "": none. */
    bool identified;       /* By a certificate or a credential. */
    bool can_sign_in;      /* The port takes credentials. */
    bool has_views;        /* The configuration lets some visitors see more than the overview. */
    bool in_group;
    bool has_znodes;
};

/* The caller adds the title between these two.  The page needs an element with the id "content". */
void frame_begin_head(struct wire_buffer *b);
void frame_begin_body(struct wire_buffer *b, const struct frame *frame, enum frame_tab tab);

/* Appends the URL of a page: `view`, which is a literal such as "files/", and then `path`. */
void frame_put_url(struct wire_buffer *b, const struct frame *frame, const char *view,
                   struct bytes path);

/* Appends the start tag of a link to that URL. */
void frame_begin_link(struct wire_buffer *b, const struct frame *frame, const char *view,
                      struct bytes path);

/* These append a link if the console has views, and otherwise only its text.  `name` is a path or a
 * full name.  A session without a label is named by its id. */
void frame_put_node(struct wire_buffer *b, const struct frame *frame, const char *view,
                    struct bytes name);
void frame_put_session(struct wire_buffer *b, const struct frame *frame, uint64_t session,
                       struct bytes label);

/* Appends as whom a client acts, if that is known. */
void frame_put_principal(struct wire_buffer *b, struct bytes principal);

/* Removes "/ls/CELL/" from a full name, and returns any other text as it is. */
struct bytes frame_path_of(struct bytes name);

#endif
