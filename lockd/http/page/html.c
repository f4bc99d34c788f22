/* SPDX-License-Identifier: Apache-2.0
 *
 * html.c -- see html.h.
 */
#include "lockd/http/page/html.h"

#include <inttypes.h>
#include <time.h>

/* Keeps a number and its unit on one line. */
#define BLANK "&#160;"

/* ------------------------------------------------------------------------- text */

/* Characters that can't be seen, change the order of others, or aren't allowed in HTML. */
static const struct {
    uint32_t first, last;
} hidden[] = {
    {0x7f, 0x9f},       /* Control characters, besides those below the blank. */
    {0xad, 0xad},       /* Soft hyphen. */
    {0x61c, 0x61c},     /* Arabic letter mark. */
    {0x180e, 0x180e},   /* Mongolian vowel separator. */
    {0x200b, 0x200b},   /* Zero-width space. */
    {0x200e, 0x200f},   /* Marks of direction. */
    {0x2028, 0x202e},   /* Separators; embeddings and overrides of direction. */
    {0x2060, 0x206f},   /* Word joiner, invisible operators, isolates of direction. */
    {0xfdd0, 0xfdef},   /* No characters. */
    {0xfeff, 0xfeff},   /* Byte order mark. */
    {0xfff0, 0xfffb},   /* Not assigned, and annotations. */
    {0xe0000, 0xe0fff}, /* Tags. */
};

static bool is_hidden(uint32_t point)
{
    if (point < 0x7f) {
        return point < ' ';
    }
    for (size_t i = 0; i < sizeof hidden / sizeof hidden[0]; i++) {
        if (point >= hidden[i].first && point <= hidden[i].last) {
            return true;
        }
    }
    return (point & 0xfffe) == 0xfffe; /* The last two of each plane are noncharacters. */
}

static const char *entity_of(char c)
{
    switch (c) {
    case '&':
        return "&amp;";
    case '<':
        return "&lt;";
    case '>':
        return "&gt;";
    case '"':
        return "&#34;";
    case '\'':
        return "&#39;";
    case '\t':
    case '\r':
    case '\n':
        return " ";
    default:
        return NULL;
    }
}

/* The size of the character at the start of `text`; 0: it is malformed. */
static size_t decode(const char *text, size_t left, uint32_t *ret_point)
{
    *ret_point = (uint8_t)text[0];
    return *ret_point < 0x80 ? 1 : wire_utf8_size(text, left, ret_point);
}

static bool is_layout(uint32_t point)
{
    return point == '\t' || point == '\n' || point == '\r';
}

/* A file may consist of nothing else, so this avoids printf(). */
static void put_code_point(struct wire_buffer *b, uint32_t point)
{
    char text[sizeof "[U+10FFFF]"] = "[U+";
    size_t size = 3;
    for (int shift = point > 0xfffff ? 20 : point > 0xffff ? 16 : 12; shift >= 0; shift -= 4) {
        text[size++] = "0123456789ABCDEF"[point >> shift & 0xf];
    }
    text[size++] = ']';
    wire_put_literal(b, text, size);
}

static void put_escaped(struct wire_buffer *b, struct bytes text, bool lines)
{
    if (text.size == 0) {
        return;
    }
    size_t from = 0; /* Bytes before it have been appended. */
    for (size_t at = 0; at < text.size;) {
        uint32_t point;
        const size_t size = decode(text.chars + at, text.size - at, &point);
        const char *entity = size == 1 ? entity_of(text.chars[at]) : NULL;
        if (size > 0 && (entity == NULL ? !is_hidden(point)
                                        : lines && (point == '\t' || point == '\n'))) {
            at += size;
            continue;
        }
        wire_append(b, text.chars + from, at - from);
        if (size == 0) {
            HTML(b, "\xef\xbf\xbd"); /* U+FFFD */
        } else if (lines && point == '\r') {
            HTML(b, "\xe2\x90\x8d"); /* U+240D */
        } else if (entity != NULL) {
            wire_put_literal(b, entity, strlen(entity));
        } else {
            put_code_point(b, point);
        }
        at += size > 0 ? size : 1;
        from = at;
    }
    wire_append(b, text.chars + from, text.size - from);
}

void html_text(struct wire_buffer *b, struct bytes text)
{
    put_escaped(b, text, /* lines= */ false);
}

void html_lines(struct wire_buffer *b, struct bytes text)
{
    put_escaped(b, text, /* lines= */ true);
}

bool html_is_legible(struct bytes text, bool lines)
{
    for (size_t at = 0, size = 0; at < text.size; at += size) {
        uint32_t point;
        size = decode(text.chars + at, text.size - at, &point);
        if (size == 0 || (is_hidden(point) && !(lines && is_layout(point)))) {
            return false;
        }
    }
    return true;
}

/* Such a byte has no special meaning in a URL, in HTML or in a shell. */
static bool is_unreserved(char c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '-' ||
           c == '_' || c == '.' || c == '/' || c == ':';
}

static void put_encoded(struct wire_buffer *b, struct bytes text, const char *mark)
{
    for (size_t i = 0; i < text.size; i++) {
        const uint8_t byte = (uint8_t)text.chars[i];
        if (is_unreserved(text.chars[i])) {
            wire_put_literal(b, text.chars + i, 1);
        } else {
            const char digits[] = {hex_digit(byte >> 4), hex_digit(byte & 0xf)};
            wire_put_literal(b, mark, strlen(mark));
            wire_put_literal(b, digits, sizeof digits);
        }
    }
}

void html_url_text(struct wire_buffer *b, struct bytes text)
{
    put_encoded(b, text, "%");
}

void html_shell_word(struct wire_buffer *b, struct bytes text)
{
    size_t plain = 0;
    while (plain < text.size && is_unreserved(text.chars[plain])) {
        plain++;
    }
    if (plain > 0 && plain == text.size) {
        wire_append(b, text.chars, text.size);
        return;
    }
    if (!html_is_legible(text, /* lines= */ false)) {
        HTML(b, "$'");
        put_encoded(b, text, "\\x");
        HTML(b, "'");
        return;
    }
    /* A backslash stands outside the quotes too, because fish takes it for an escape inside. */
    size_t from = 0;
    HTML(b, "'");
    for (size_t at = plain; at < text.size; at++) {
        if (text.chars[at] == '\'' || text.chars[at] == '\\') {
            html_text(b, bytes_of(text.chars + from, at - from));
            wire_printf(b, "'\\%c'", text.chars[at]);
            from = at + 1;
        }
    }
    html_text(b, bytes_of(text.chars + from, text.size - from));
    HTML(b, "'");
}

void html_advice(struct wire_buffer *b, struct bytes text)
{
    while (text.size > 0) {
        const char *end = text.chars + text.size, *open = memchr(text.chars, '`', text.size);
        const char *close = open == NULL ? NULL : memchr(open + 1, '`', (size_t)(end - open - 1));
        if (close == NULL) {
            break;
        }
        html_text(b, bytes_of(text.chars, (size_t)(open - text.chars)));
        HTML(b, "<kbd>");
        html_text(b, bytes_of(open + 1, (size_t)(close - open - 1)));
        HTML(b, "</kbd>");
        text = bytes_of(close + 1, (size_t)(end - close - 1));
    }
    html_text(b, text);
}

static void put_blanks(struct wire_buffer *b, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        HTML(b, "\xe2\x90\xa3"); /* U+2423 */
    }
}

void html_name_text(struct wire_buffer *b, struct bytes text)
{
    size_t from = 0, to = text.size;
    while (from < to && text.chars[from] == ' ') {
        from++;
    }
    while (to > from && text.chars[to - 1] == ' ') {
        to--;
    }
    put_blanks(b, from);
    if (to > from) {
        html_text(b, bytes_of(text.chars + from, to - from));
    }
    put_blanks(b, text.size - to);
}

void html_name(struct wire_buffer *b, struct bytes text)
{
    HTML(b, "<bdi class=\"name\">");
    html_name_text(b, text);
    HTML(b, "</bdi>");
}

/* ---------------------------------------------------------------------- amounts */

void html_count(struct wire_buffer *b, uint64_t count)
{
    if (count >= 1000) {
        html_count(b, count / 1000);
        wire_printf(b, ",%03" PRIu64, count % 1000);
    } else {
        wire_printf(b, "%" PRIu64, count);
    }
}

void html_bytes(struct wire_buffer *b, uint64_t bytes)
{
    static const char *const units[] = {"KiB", "MiB", "GiB", "TiB"};
    if (bytes < 1024) {
        wire_printf(b, "%" PRIu64 BLANK "byte%s", bytes, bytes == 1 ? "" : "s");
        return;
    }
    double amount = (double)bytes / 1024;
    size_t unit = 0;
    /* 1023.5 would be printed as 1024. */
    while (amount >= 1023.5 && unit + 1 < sizeof units / sizeof units[0]) {
        amount /= 1024;
        unit++;
    }
    wire_printf(b, "%.*f" BLANK "%s", amount < 9.95 ? 1 : 0, amount, units[unit]);
}

/* ------------------------------------------------------------------------ times */

enum { SECOND_MS = 1000 };

void html_duration(struct wire_buffer *b, uint64_t ms)
{
    const uint64_t seconds = ms / SECOND_MS, minutes = seconds / 60, hours = minutes / 60;
    if (seconds < 1) {
        wire_printf(b, "%" PRIu64 BLANK "ms", ms);
    } else if (seconds < 10) {
        wire_printf(b, "%" PRIu64 ".%" PRIu64 BLANK "s", seconds, ms % SECOND_MS / 100);
    } else if (minutes < 2) {
        wire_printf(b, "%" PRIu64 BLANK "s", seconds);
    } else if (hours < 2) {
        wire_printf(b, "%" PRIu64 BLANK "min", minutes);
    } else if (hours < 48) {
        wire_printf(b, "%" PRIu64 BLANK "h", hours);
    } else {
        html_count(b, hours / 24);
        HTML(b, BLANK "days");
    }
}

/* Appends the start tag of a time element.  False: the time is not known, or beyond the years
 * that HTML can express. */
static bool begin_time(struct wire_buffer *b, uint64_t unix_ms, struct tm *ret_utc)
{
    const time_t seconds = (time_t)(unix_ms / SECOND_MS);
    if (unix_ms == 0 || gmtime_r(&seconds, ret_utc) == NULL || ret_utc->tm_year > 8099) {
        return false;
    }
    char machine[32], human[32];
    strftime(machine, sizeof machine, "%Y-%m-%dT%H:%M:%SZ", ret_utc);
    strftime(human, sizeof human, "%Y-%m-%d %H:%M:%S UTC", ret_utc);
    wire_printf(b, "<time datetime=\"%s\" title=\"%s\">", machine, human);
    return true;
}

void html_since(struct wire_buffer *b, uint64_t now_ms, uint64_t ms)
{
    struct tm utc;
    const bool known = begin_time(b, now_ms > ms ? now_ms - ms : 0, &utc);
    html_duration(b, ms);
    if (known) {
        HTML(b, "</time>");
    }
}

void html_date(struct wire_buffer *b, uint64_t unix_ms)
{
    struct tm utc;
    if (begin_time(b, unix_ms, &utc)) {
        char text[32];
        strftime(text, sizeof text, "%Y-%m-%d %H:%M:%S", &utc);
        wire_printf(b, "%s</time>", text);
    }
}

void html_clock(struct wire_buffer *b, uint64_t now_ms)
{
    struct tm utc;
    if (begin_time(b, now_ms, &utc)) {
        wire_printf(b, "%02d:%02d:%02d" BLANK "UTC</time>", utc.tm_hour, utc.tm_min,
                    utc.tm_sec);
    }
}
