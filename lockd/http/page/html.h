/* SPDX-License-Identifier: Apache-2.0
 *
 * html.h -- appends HTML to a buffer: markup, other people's text, amounts and times.
 *
 * Markup consists of literals, and of numbers that wire_printf() appends.  Everything else goes
 * through html_text(), so it stays text, whatever its bytes are.  What these functions print is
 * well-formed XML, too.
 */
#ifndef LOCKD_HTTP_PAGE_HTML_H
#define LOCKD_HTTP_PAGE_HTML_H

#include "libclient/shared/wire/text.h"

/* Appends a literal as it is.  The empty string refuses everything that isn't a literal. */
#define HTML(buffer, literal) wire_put_literal((buffer), "" literal, sizeof("" literal) - 1)

/* Appends text, for content and for attributes in double quotes.  Invalid UTF-8 becomes U+FFFD.
 * Characters that can't be seen, or that would rearrange the line, become "[U+202E]". */
void html_text(struct wire_buffer *b, struct bytes text);

/* Like html_text(), for a pre element: keeps tabs and line feeds, and shows carriage returns. */
void html_lines(struct wire_buffer *b, struct bytes text);

/* Whether html_text() would show each character as it is.  With `lines`, tabs and line ends count
 * as such characters. */
bool html_is_legible(struct bytes text, bool lines);

/* Appends text as a part of a URL's path, or as a value in its query. */
void html_url_text(struct wire_buffer *b, struct bytes text);

/* Appends text as one word of a shell command, so that pasting the command can't run anything
 * else. */
void html_shell_word(struct wire_buffer *b, struct bytes text);

/* Like html_text(), for lockd's own messages, which have commands in backticks. */
void html_advice(struct wire_buffer *b, struct bytes text);

/* Like html_text(), but also shows the blanks at both ends. */
void html_name_text(struct wire_buffer *b, struct bytes text);

/* The same as an element.  It breaks or scrolls if it is long, and its direction affects
 * nothing around it. */
void html_name(struct wire_buffer *b, struct bytes text);

/* "12,345" */
void html_count(struct wire_buffer *b, uint64_t count);

/* "1.4 GiB" */
void html_bytes(struct wire_buffer *b, uint64_t bytes);

/* "40 ms", "4.2 s", "3 min", "5 h", "2 days" */
void html_duration(struct wire_buffer *b, uint64_t ms);

/* The duration since a moment.  The moment itself, in UTC, is the element's title.  `now_ms` is
 * Unix time; 0: not known. */
void html_since(struct wire_buffer *b, uint64_t now_ms, uint64_t ms);

/* "2026-12-22 03:12:07", in UTC. */
void html_date(struct wire_buffer *b, uint64_t unix_ms);

/* "03:12:07 UTC", with the date as its title. */
void html_clock(struct wire_buffer *b, uint64_t now_ms);

#endif
