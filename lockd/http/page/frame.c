/* SPDX-License-Identifier: Apache-2.0
 *
 * frame.c -- see frame.h.
 */
#include "lockd/http/page/internal.h"

#include <string.h>

static const struct bytes no_path = {.chars = ""};

/* ------------------------------------------------------------------------ links */

struct bytes frame_path_of(struct bytes name)
{
    static const char prefix[] = "/ls/";
    const size_t skip = sizeof prefix - 1;
    if (name.size < skip || memcmp(name.chars, prefix, skip) != 0) {
        return name;
    }
    const char *slash = memchr(name.chars + skip, '/', name.size - skip);
    return slash == NULL ? no_path
                         : bytes_of(slash + 1, name.size - (size_t)(slash + 1 - name.chars));
}

void frame_put_url(struct wire_buffer *b, const struct frame *frame, const char *view,
                   struct bytes path)
{
    if (frame->depth == 0) {
        HTML(b, "./");
    }
    for (uint32_t i = 0; i < frame->depth; i++) {
        HTML(b, "../");
    }
    wire_append(b, view, strlen(view));
    html_url_text(b, path);
}

void frame_begin_link(struct wire_buffer *b, const struct frame *frame, const char *view,
                      struct bytes path)
{
    HTML(b, "<a href=\"");
    frame_put_url(b, frame, view, path);
    HTML(b, "\">");
}

static void put_linked(struct wire_buffer *b, const struct frame *frame, const char *view,
                       struct bytes path, struct bytes text)
{
    if (!frame->has_views) {
        html_name(b, text);
        return;
    }
    HTML(b, "<a class=\"name\" dir=\"auto\" href=\"");
    frame_put_url(b, frame, view, path);
    HTML(b, "\">");
    html_name_text(b, text);
    HTML(b, "</a>");
}

void frame_put_node(struct wire_buffer *b, const struct frame *frame, const char *view,
                    struct bytes name)
{
    put_linked(b, frame, view, frame_path_of(name), name.size > 0 ? name : wire_word("/"));
}

void frame_put_session(struct wire_buffer *b, const struct frame *frame, uint64_t session,
                       struct bytes label)
{
    char name[] = "session 0123456789abcdef";
    char *id = name + sizeof name - 1 - HEX_U64_DIGITS;
    hex_encode_u64(session, id);
    put_linked(b, frame, "session/", wire_word(id), label.size > 0 ? label : wire_word(name));
}

void frame_put_principal(struct wire_buffer *b, struct bytes principal)
{
    if (principal.size > 0) {
        HTML(b, " <small>principal ");
        html_name(b, principal);
        HTML(b, "</small>");
    }
}

/* --------------------------------------------------------------------- document */

void frame_begin_head(struct wire_buffer *b)
{
    HTML(b, "<!DOCTYPE html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\" />\n"
            "<meta name=\"viewport\" content=\"width=device-width, initial-scale=1\" />\n"
            "<meta name=\"color-scheme\" content=\"light dark\" />\n");
}

static void put_tabs(struct wire_buffer *b, const struct frame *frame, enum frame_tab current)
{
    static const char *const tabs[FRAME_TABS][2] = {
        [FRAME_OVERVIEW] = {"Overview", ""},         [FRAME_FILES] = {"Files", "files/"},
        [FRAME_LOCKS] = {"Locks", "locks"},          [FRAME_SESSIONS] = {"Sessions", "sessions"},
        [FRAME_GROUP] = {"Group", "group"},          [FRAME_ZNODES] = {"Znodes", "znodes/"},
    };
    HTML(b, "<div class=\"tabs\">");
    for (enum frame_tab tab = FRAME_OVERVIEW; tab < FRAME_TABS; tab++) {
        if ((tab != FRAME_GROUP || frame->in_group) && (tab != FRAME_ZNODES || frame->has_znodes)) {
            wire_printf(b, "<a %shref=\"", tab == current ? "aria-current=\"true\" " : "");
            frame_put_url(b, frame, tabs[tab][1], no_path);
            wire_printf(b, "\">%s</a>", tabs[tab][0]);
        }
    }
    HTML(b, "</div>\n");
}

static void put_visitor(struct wire_buffer *b, const struct frame *frame)
{
    HTML(b, "<p class=\"visitor\">");
    if (frame->principal != NULL && frame->principal[0] != '\0') {
        wire_printf(b, "%s as ", frame->identified ? "Signed in" : "Reading");
        html_name(b, wire_word(frame->principal));
    }
    if (frame->can_sign_in && !frame->identified) {
        HTML(b, " ");
        frame_begin_link(b, frame, "sign-in", no_path);
        HTML(b, "Sign in</a>");
    }
    HTML(b, "</p>\n");
}

void frame_begin_body(struct wire_buffer *b, const struct frame *frame, enum frame_tab tab)
{
    wire_printf(b, "<style nonce=\"%s\">\n", frame->nonce != NULL ? frame->nonce : "");
    for (size_t i = 0; page_style[i] != NULL; i++) {
        wire_append(b, page_style[i], strlen(page_style[i]));
    }
    HTML(b, "</style>\n</head>\n<body>\n");
    if (!frame->has_views && !frame->can_sign_in) {
        return;
    }
    HTML(b, "<nav class=\"top\" aria-label=\"Console\">\n"
            "<a class=\"skip\" href=\"#content\">Skip to the content</a>\n<b>lockd</b>\n");
    if (frame->has_views) {
        put_tabs(b, frame, tab);
    }
    put_visitor(b, frame);
    HTML(b, "</nav>\n");
}
