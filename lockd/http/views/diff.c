/* SPDX-License-Identifier: Apache-2.0
 *
 * diff.c -- the lines in which two small contents differ.
 *
 * Equal lines at both ends are set aside.  The rest is compared by its longest common subsequence
 * if the table for that is small, and is otherwise shown as replaced.
 */
#include "lockd/http/views/internal.h"

#include "paxos/base/hash.h"

#include <stdlib.h>
#include <string.h>

enum {
    LINES_MAX = LEASE_EVENT_CONTENT_MAX,
    TABLE_MAX = 256 * 256,
    CONTEXT = 3, /* Equal lines that are shown around a change. */
};

struct lines {
    const uint8_t *text;
    uint32_t count;
    uint16_t starts[LINES_MAX + 1]; /* And the end of the last line. */
    uint32_t hashes[LINES_MAX];
};

struct diff {
    struct lines old, new;
    char edits[2 * LINES_MAX + 1]; /* For each line of the output: ' ', '-' or '+'. */
    uint32_t edits_count;
    uint16_t table[TABLE_MAX];
};

/* With its line feed, if it has one. */
static struct bytes line_at(const struct lines *lines, uint32_t at)
{
    return bytes_of(lines->text + lines->starts[at],
                    (size_t)(lines->starts[at + 1] - lines->starts[at]));
}

static void split(struct bytes text, struct lines *ret_lines)
{
    assert(text.size <= LINES_MAX);
    ret_lines->text = text.data;
    ret_lines->count = ret_lines->starts[0] = 0;
    for (size_t i = 0; i < text.size; i++) {
        if (text.data[i] == '\n' || i + 1 == text.size) {
            const uint32_t at = ret_lines->count++;
            ret_lines->starts[at + 1] = (uint16_t)(i + 1);
            const struct bytes line = line_at(ret_lines, at);
            ret_lines->hashes[at] = (uint32_t)hash64(line.data, line.size);
        }
    }
}

static bool is_same(const struct diff *d, uint32_t old, uint32_t new)
{
    return d->old.hashes[old] == d->new.hashes[new] &&
           bytes_equal(line_at(&d->old, old), line_at(&d->new, new));
}

static void add_edits(struct diff *d, char edit, uint32_t count)
{
    memset(d->edits + d->edits_count, edit, count);
    d->edits_count += count;
    d->edits[d->edits_count] = '\0';
}

/* Compares `olds` and `news` lines that both begin at the line `from`. */
static void compare(struct diff *d, uint32_t from, uint32_t olds, uint32_t news)
{
    const size_t width = (size_t)news + 1;
    uint32_t i = 0, k = 0;
    if ((olds + 1) * width <= TABLE_MAX) {
        /* table[i * width + k]: the common lines of the rests from i and k on. */
        memset(d->table, 0, (olds + 1) * width * sizeof *d->table);
        for (i = olds; i-- > 0;) {
            for (k = news; k-- > 0;) {
                uint16_t *cell = &d->table[i * width + k];
                *cell = is_same(d, from + i, from + k) ? (uint16_t)(cell[width + 1] + 1)
                        : cell[width] > cell[1]        ? cell[width]
                                                       : cell[1];
            }
        }
        for (i = k = 0; i < olds && k < news;) {
            const uint16_t *cell = &d->table[i * width + k];
            const bool same = is_same(d, from + i, from + k), removed = cell[width] >= cell[1];
            add_edits(d, (char)(same ? ' ' : removed ? '-' : '+'), 1);
            i += same || removed;
            k += same || !removed;
        }
    }
    add_edits(d, '-', olds - i);
    add_edits(d, '+', news - k);
}

static void find_edits(struct diff *d)
{
    uint32_t head = 0, tail = 0;
    while (head < d->old.count && head < d->new.count && is_same(d, head, head)) {
        head++;
    }
    while (head + tail < d->old.count && head + tail < d->new.count &&
           is_same(d, d->old.count - tail - 1, d->new.count - tail - 1)) {
        tail++;
    }
    d->edits_count = 0;
    add_edits(d, ' ', head);
    compare(d, head, d->old.count - head - tail, d->new.count - head - tail);
    add_edits(d, ' ', tail);
}

/* ------------------------------------------------------------------- output */

static struct bytes without_line_feed(struct bytes line)
{
    return bytes_of(line.data, line.size - (line.data[line.size - 1] == '\n'));
}

static bool is_in_word(char c)
{
    return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') ||
           (uint8_t)c >= 0x80;
}

/* Marks the words in which `line` differs from the one that it replaces, or is replaced by. */
static void put_marked(struct wire_buffer *b, struct bytes line, struct bytes other)
{
    size_t head = 0, tail = 0;
    while (head < line.size && head < other.size && line.chars[head] == other.chars[head]) {
        head++;
    }
    while (head > 0 && is_in_word(line.chars[head - 1])) {
        head--;
    }
    while (head + tail < line.size && head + tail < other.size &&
           line.chars[line.size - tail - 1] == other.chars[other.size - tail - 1]) {
        tail++;
    }
    while (tail > 0 && is_in_word(line.chars[line.size - tail])) {
        tail--;
    }
    if (head + tail == 0) {
        html_lines(b, line);
        return;
    }
    html_lines(b, bytes_of(line.chars, head));
    HTML(b, "<mark>");
    html_lines(b, bytes_of(line.chars + head, line.size - head - tail));
    HTML(b, "</mark>");
    html_lines(b, bytes_of(line.chars + line.size - tail, tail));
}

static void put_line(struct wire_buffer *b, char edit, struct bytes line, struct bytes other)
{
    const struct bytes text = without_line_feed(line);
    const char *begin = edit == '-'   ? "<del>- "
                        : edit == '+' ? "<ins>+ "
                                      : "<span class=\"same\">  ";
    const char *end = edit == '-' ? "</del>" : edit == '+' ? "</ins>" : "</span>";
    wire_append(b, begin, strlen(begin));
    if (other.size == 0) {
        html_lines(b, text);
    } else {
        put_marked(b, text, without_line_feed(other));
        if (text.size == line.size && other.data[other.size - 1] == '\n') {
            HTML(b, " <small>(no line feed at the end)</small>");
        }
    }
    wire_append(b, end, strlen(end));
}

static bool is_near_change(const struct diff *d, uint32_t at)
{
    for (uint32_t i = at < CONTEXT ? 0 : at - CONTEXT; i <= at + CONTEXT && i < d->edits_count;
         i++) {
        if (d->edits[i] != ' ') {
            return true;
        }
    }
    return false;
}

/* Prints the removed and added lines from the edit `at` on.  If there are as many of both, each
 * line is compared with its counterpart. */
static void put_change(struct wire_buffer *b, const struct diff *d, uint32_t at, uint32_t *old,
                       uint32_t *new)
{
    const uint32_t removed = (uint32_t)strspn(d->edits + at, "-");
    const uint32_t added = (uint32_t)strspn(d->edits + at + removed, "+");
    const struct bytes none = bytes_of(NULL, 0);
    for (uint32_t i = 0; i < removed; i++) {
        put_line(b, '-', line_at(&d->old, *old + i),
                 removed == added ? line_at(&d->new, *new + i) : none);
    }
    for (uint32_t i = 0; i < added; i++) {
        put_line(b, '+', line_at(&d->new, *new + i),
                 removed == added ? line_at(&d->old, *old + i) : none);
    }
    *old += removed;
    *new += added;
}

static void put_edits(struct wire_buffer *b, const struct diff *d)
{
    for (uint32_t at = 0, old = 0, new = 0; at < d->edits_count;) {
        if (d->edits[at] != ' ') {
            const uint32_t before = old + new;
            put_change(b, d, at, &old, &new);
            at += old + new - before;
            continue;
        }
        if (is_near_change(d, at)) {
            put_line(b, ' ', line_at(&d->old, old), bytes_of(NULL, 0));
        } else if (at == 0 || is_near_change(d, at - 1)) {
            HTML(b, "<span class=\"same more\">\xe2\x8b\xae</span>");
        }
        at++;
        old++;
        new++;
    }
}

void diff_put(struct wire_buffer *b, struct bytes old, struct bytes new)
{
    struct diff *d = malloc(sizeof *d);
    if (d == NULL) {
        b->failed = true;
        return;
    }
    split(old, &d->old);
    split(new, &d->new);
    find_edits(d);
    HTML(b, "<pre tabindex=\"0\"><code>");
    put_edits(b, d);
    HTML(b, "</code></pre>\n");
    free(d);
}
