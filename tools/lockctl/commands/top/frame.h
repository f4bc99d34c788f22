/* SPDX-License-Identifier: Apache-2.0
 *
 * frame.h -- a page of text for a terminal: rows with aligned columns that never wrap.
 *
 *     frame_begin(&f, columns, rows, terminal);
 *     frame_number(&f, 6, "%u", waiters);
 *     frame_text(&f, 20, label);
 *     frame_end_row(&f);
 *
 * Texts may be from anyone.  So whatever a terminal could take for a command is replaced by
 * '?', and a text that is too wide is cut, with '>' at its end.  Widths are those of the
 * characters as a terminal shows them: 0 for a combining accent, 2 for a Chinese one.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_TOP_FRAME_H
#define TOOLS_LOCKCTL_COMMANDS_TOP_FRAME_H

#include "libclient/shared/wire/wire.h"

#include <locale.h>

enum { FRAME_UNLIMITED = 0 };

struct frame {
    struct wire_buffer out; /* The owner frees it. */
    unsigned columns;
    unsigned rows; /* Further rows are left out; or FRAME_UNLIMITED. */
    bool terminal; /* The rows overwrite the terminal's page.  Headings are bold. */
    unsigned row;  /* The number of complete rows. */
    unsigned column;
    size_t row_from; /* Where the current row starts in `out`. */
    bool bold;
    locale_t utf8; /* For the widths of characters; 0: only ASCII is printed. */
};

/* Call frame_new() once, and frame_begin() for each page. */
void frame_new(struct frame *f);
void frame_free(struct frame *f);
void frame_begin(struct frame *f, unsigned columns, unsigned rows, bool terminal);

/* Prints a column of this width, and a gap of two.  A number is at the right of its column, and
 * a text at the left. */
void frame_text(struct frame *f, unsigned width, struct bytes text);
__attribute__((format(printf, 3, 4))) void frame_number(struct frame *f, unsigned width,
                                                        const char *format, ...);

/* Appends to the current row without columns, as far as there is room. */
void frame_add(struct frame *f, struct bytes text);
__attribute__((format(printf, 2, 3))) void frame_addf(struct frame *f, const char *format, ...);

/* Prints a sentence in as many rows as it needs, and ends the last one. */
void frame_wrap(struct frame *f, struct bytes text);

/* Makes the whole row stand out; call it before the first column. */
void frame_bold(struct frame *f);

/* Returns how many columns are left in the current row. */
unsigned frame_room(const struct frame *f);

void frame_end_row(struct frame *f);

/* Whether there is room for another row. */
bool frame_has_row(const struct frame *f);

/* Call after the last row. */
void frame_end(struct frame *f);

#endif
