/* SPDX-License-Identifier: Apache-2.0
 *
 * frame.c -- see frame.h.
 */
#include "tools/lockctl/commands/top/frame.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <wchar.h>
#include <wctype.h>

enum { GAP = 2, ACCENTS_MAX = 2 /* On one character; more of them would reach other rows. */ };

static void put(struct frame *f, const char *text)
{
    wire_append(&f->out, text, strlen(text));
}

void frame_new(struct frame *f)
{
    /* Every Linux C library has C.UTF-8.  The user's own locale may differ or be missing, and
     * says little about the terminal. */
    *f = (struct frame){.utf8 = newlocale(LC_CTYPE_MASK, "C.UTF-8", (locale_t)0)};
}

void frame_free(struct frame *f)
{
    wire_buffer_free(&f->out);
    if (f->utf8 != (locale_t)0) {
        freelocale(f->utf8);
    }
}

void frame_begin(struct frame *f, unsigned columns, unsigned rows, bool terminal)
{
    f->out.size = 0;
    /* Leave the last column empty: a terminal that has just printed there would erase it with
     * the rest of the row. */
    f->columns = terminal && columns > 0 ? columns - 1 : columns;
    f->rows = rows;
    f->terminal = terminal;
    f->row = 0;
    f->column = 0;
    f->row_from = 0;
    f->bold = false;
    if (terminal) {
        put(f, "\x1b[H"); /* To the first row, without clearing: that would flicker. */
    }
    f->row_from = f->out.size;
}

/* --------------------------------------------------------------- characters */

/* Whether the character shows nothing, and yet changes how others are shown, for example by
 * reversing a text. */
static bool is_invisible(wchar_t c)
{
    static const struct {
        wchar_t first, last;
    } ranges[] = {{0xad, 0xad},     {0x600, 0x605},   {0x61c, 0x61c},     {0x115f, 0x1160},
                  {0x17b4, 0x17b5}, {0x180b, 0x180f}, {0x200b, 0x200f},   {0x2028, 0x202e},
                  {0x2060, 0x206f}, {0x3164, 0x3164}, {0xfe00, 0xfe0f},   {0xfeff, 0xfeff},
                  {0xffa0, 0xffa0}, {0xfff0, 0xfffb}, {0x1d173, 0x1d17a}, {0xe0000, 0xe0fff}};
    for (size_t i = 0; i < sizeof ranges / sizeof ranges[0]; i++) {
        if (c >= ranges[i].first && c <= ranges[i].last) {
            return true;
        }
    }
    return false;
}

/* Returns how many columns the next character takes, or -1 if it can't be shown.  Sets
 * `*ret_size` to its number of bytes. */
static int character_width(const char *text, size_t size, size_t *ret_size)
{
    wchar_t c = 0;
    mbstate_t state = {0};
    const size_t used = mbrtowc(&c, text, size, &state);
    if (used == 0 || used > size) {
        *ret_size = 1;
        return -1;
    }
    *ret_size = used;
    return iswprint((wint_t)c) && !is_invisible(c) ? wcwidth(c) : -1;
}

/* Prints as much of the text as fits into `width` columns.  Returns how many it takes. */
static unsigned put_clean(struct frame *f, struct bytes text, unsigned width)
{
    const locale_t before = f->utf8 == (locale_t)0 ? (locale_t)0 : uselocale(f->utf8);
    size_t last_size = f->out.size; /* Before the last character that takes a column. */
    unsigned last_used = 0;
    unsigned used = 0;
    unsigned accents = 0;
    for (size_t at = 0; at < text.size;) {
        size_t size = 0;
        const int columns = character_width(text.chars + at, text.size - at, &size);
        accents = columns == 0 ? accents + 1 : 0;
        const bool shown = columns > 0 || (columns == 0 && used > 0 && accents <= ACCENTS_MAX);
        const unsigned takes = columns > 0 ? (unsigned)columns : columns == 0 ? 0 : 1;
        if (used + takes > width) {
            f->out.size = used == width ? last_size : f->out.size;
            used = used == width ? last_used : used;
            if (width > 0) {
                put(f, ">");
                used++;
            }
            break;
        }
        if (takes > 0) {
            last_size = f->out.size;
            last_used = used;
        }
        if (shown) {
            wire_append(&f->out, text.chars + at, size);
        } else if (columns < 0) {
            put(f, "?");
        }
        used += takes;
        at += size;
    }
    if (before != (locale_t)0) {
        uselocale(before);
    }
    return used;
}

/* --------------------------------------------------------------------- rows */

unsigned frame_room(const struct frame *f)
{
    return f->column < f->columns ? f->columns - f->column : 0;
}

bool frame_has_row(const struct frame *f)
{
    return f->rows == FRAME_UNLIMITED || f->row < f->rows;
}

static void put_blanks(struct frame *f, unsigned count)
{
    for (; count > 0 && frame_room(f) > 0; count--) {
        put(f, " ");
        f->column++;
    }
}

void frame_add(struct frame *f, struct bytes text)
{
    f->column += put_clean(f, text, frame_room(f));
}

void frame_addf(struct frame *f, const char *format, ...)
{
    char text[1200];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    frame_add(f, (struct bytes){.chars = text, .size = strlen(text)});
}

void frame_text(struct frame *f, unsigned width, struct bytes text)
{
    const unsigned room = width < frame_room(f) ? width : frame_room(f);
    const unsigned used = put_clean(f, text, room);
    f->column += used;
    put_blanks(f, width - used + GAP);
}

void frame_number(struct frame *f, unsigned width, const char *format, ...)
{
    char text[64];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    const unsigned size = (unsigned)strlen(text);
    put_blanks(f, size < width ? width - size : 0);
    frame_add(f, (struct bytes){.chars = text, .size = size});
    put_blanks(f, GAP);
}

/* Returns how many bytes of the text fit into `room` columns, if it is broken at a blank. */
static size_t size_of_row(struct frame *f, struct bytes text, unsigned room)
{
    const size_t before = f->out.size;
    size_t end = 0;
    while (end < text.size) {
        const char *blank = memchr(text.chars + end + 1, ' ', text.size - end - 1);
        const size_t next = blank == NULL ? text.size : (size_t)(blank - text.chars);
        /* One column more, because a text that is too wide would be cut. */
        const bool fits =
            put_clean(f, (struct bytes){.chars = text.chars, .size = next}, room + 1) <= room;
        f->out.size = before;
        if (!fits) {
            break;
        }
        end = next;
    }
    return end;
}

void frame_wrap(struct frame *f, struct bytes text)
{
    while (text.size > 0) {
        size_t size = size_of_row(f, text, frame_room(f));
        size = size == 0 ? text.size : size; /* The first word is too long: it is cut. */
        frame_add(f, (struct bytes){.chars = text.chars, .size = size});
        frame_end_row(f);
        while (size < text.size && text.chars[size] == ' ') {
            size++;
        }
        text = (struct bytes){.chars = text.chars + size, .size = text.size - size};
        put_blanks(f, text.size > 0 ? GAP : 0);
    }
}

void frame_bold(struct frame *f)
{
    if (f->terminal) {
        f->bold = true;
        put(f, "\x1b[1m");
    }
}

void frame_end_row(struct frame *f)
{
    while (!f->terminal && f->out.size > f->row_from && f->out.data[f->out.size - 1] == ' ') {
        f->out.size--;
    }
    if (f->bold) {
        put(f, "\x1b[m");
    }
    if (!frame_has_row(f)) {
        f->out.size = f->row_from;
    } else if (f->terminal) {
        /* Each row but the last one ends with a line break.  After the last one, that would
         * scroll the page. */
        put(f, f->row + 1 == f->rows ? "\x1b[K" : "\x1b[K\r\n");
        f->row++;
    } else {
        put(f, "\n");
        f->row++;
    }
    f->bold = false;
    f->column = 0;
    f->row_from = f->out.size;
}

void frame_end(struct frame *f)
{
    f->out.size = f->row_from;
    if (f->terminal && f->row < f->rows) {
        put(f, "\x1b[J"); /* Clears the rest of the previous page. */
    }
}
