/* SPDX-License-Identifier: Apache-2.0
 *
 * content.c -- a file's content, as text, as JSON or as a hex dump.
 *
 * jansson checks JSON, but doesn't print it, because it would rewrite numbers and escapes.  The
 * indented form differs from the file only in white space.
 */
#include "lockd/http/views/internal.h"

#include "paxos/base/min_max.h"

#include <jansson.h>
#include <stdio.h>
#include <string.h>

enum { AUTOMATIC, AS_TEXT, AS_JSON, AS_HEX };
const char *const content_forms[] = {"", "text", "json", "hex", [CONTENT_DOWNLOAD] = "raw", NULL};

enum {
    HEX_LINE = 16,
    HEX_PAGE = 16 * 1024,
    JSON_CHECKED_MAX = 32 * 1024, /* Checking takes up to 2 ms, and can't be interrupted. */
    JSON_INDENT_MAX = 32,
    JSON_OUTPUT_MAX = 1024 * 1024,
};

/* The bytes at the start suffice to tell text from binary data. */
bool content_is_text(struct bytes content)
{
    enum { SAMPLE = 4096 };
    for (size_t i = 0; i < min_of(content.size, SAMPLE); i++) {
        if (content.data[i] < '\t' || (content.data[i] > '\r' && content.data[i] < '\033')) {
            return false;
        }
    }
    return true;
}

/* --------------------------------------------------------------------- JSON */

static bool is_blank(uint8_t c)
{
    return c == ' ' || c == '\t' || c == '\r' || c == '\n';
}

static size_t skip_blanks(struct bytes text, size_t at)
{
    while (at < text.size && is_blank(text.data[at])) {
        at++;
    }
    return at;
}

static bool is_punctuation(uint8_t c)
{
    return c == '{' || c == '}' || c == '[' || c == ']' || c == ',' || c == ':';
}

/* Returns the end of the string, punctuation mark or other word that begins at `at`. */
static size_t skip_token(struct bytes text, size_t at)
{
    if (is_punctuation(text.data[at])) {
        return at + 1;
    }
    if (text.data[at++] == '"') {
        while (at < text.size && text.data[at] != '"') {
            at += text.data[at] == '\\' ? 2 : 1;
        }
        return min_of(at + 1, text.size);
    }
    while (at < text.size && !is_blank(text.data[at]) && !is_punctuation(text.data[at])) {
        at++;
    }
    return at;
}

static void put_line_break(struct wire_buffer *b, size_t depth)
{
    const size_t size = 1 + 2 * min_of(depth, JSON_INDENT_MAX);
    char *at = wire_reserve(b, size);
    if (at != NULL) {
        memset(at, ' ', size);
        at[0] = '\n';
        b->size += size;
    }
}

/* Takes any text.  Returns false if it has stopped at JSON_OUTPUT_MAX. */
static bool put_indented(struct wire_buffer *b, struct bytes text)
{
    const size_t begin = b->size;
    size_t at = skip_blanks(text, 0), depth = 0;
    for (uint8_t before = '\0'; at < text.size && b->size - begin < JSON_OUTPUT_MAX;) {
        const uint8_t first = text.data[at];
        const size_t end = skip_token(text, at), next = skip_blanks(text, end);
        const bool opened = before == '{' || before == '[', closes = first == '}' || first == ']';
        const bool is_key = first == '"' && next < text.size && text.data[next] == ':';
        depth -= closes && depth > 0;
        if (opened != closes || before == ',') {
            put_line_break(b, depth);
        } else if (before != '\0' && !closes && first != ',' && first != ':') {
            HTML(b, " ");
        }
        if (is_key) {
            HTML(b, "<span class=\"key\">");
        }
        html_lines(b, bytes_of(text.data + at, end - at));
        if (is_key) {
            HTML(b, "</span>");
        }
        depth += first == '{' || first == '[';
        before = first;
        at = next;
    }
    return at == text.size;
}

static bool looks_like_json(struct bytes content)
{
    const size_t at = skip_blanks(content, 0);
    return at < content.size && (content.data[at] == '{' || content.data[at] == '[');
}

static bool is_json(struct bytes content, json_error_t *ret_error)
{
    json_t *value =
        json_loadb(content.size > 0 ? (const char *)content.data : "", content.size,
                   JSON_DECODE_ANY | JSON_DECODE_INT_AS_REAL | JSON_ALLOW_NUL, ret_error);
    const bool valid = value != NULL;
    json_decref(value);
    return valid;
}

static void put_json_error(struct wire_buffer *b, const json_error_t *error)
{
    wire_printf(b, "<p class=\"alert\">This isn't valid JSON. Line %d, column %d: ", error->line,
                error->column);
    html_text(b, wire_word(error->text));
    HTML(b, "</p>\n");
}

/* ---------------------------------------------------------------------- hex */

static void put_hex_line(struct wire_buffer *b, struct bytes content, size_t offset)
{
    char line[sizeof "00000  " + (size_t)3 * HEX_LINE + 1], shown[HEX_LINE];
    const size_t count = min_of(HEX_LINE, content.size - offset);
    memset(line, ' ', sizeof line);
    for (unsigned i = 0; i < 5; i++) {
        line[i] = hex_digit(offset >> 4 * (4 - i) & 0xf);
    }
    for (size_t i = 0; i < count; i++) {
        const uint8_t byte = content.data[offset + i];
        hex_encode(&byte, 1, line + 7 + 3 * i + (i >= HEX_LINE / 2));
        shown[i] = (char)(byte >= ' ' && byte <= '~' ? byte : '.');
    }
    wire_append(b, line, sizeof line);
    html_text(b, bytes_of(shown, count));
    HTML(b, "\n");
}

/* ------------------------------------------------------------------ section */

static void begin_block(struct wire_buffer *b, const char *class)
{
    wire_printf(b, "<pre class=\"%s\" tabindex=\"0\"><code>", class);
}

static void end_block(struct wire_buffer *b)
{
    HTML(b, "</code></pre>\n");
}

static void put_hex(struct wire_buffer *b, struct bytes content, size_t from, size_t size_max)
{
    begin_block(b, "hex");
    for (size_t at = from; at < content.size && at - from < size_max; at += HEX_LINE) {
        put_hex_line(b, content, at);
    }
    end_block(b);
}

static void put_text(struct wire_buffer *b, struct bytes content)
{
    begin_block(b, "text");
    html_lines(b, content);
    end_block(b);
}

void content_put_excerpt(struct wire_buffer *b, struct bytes content, size_t size_max)
{
    size_t shown = size_max / HEX_LINE;
    if (content_is_text(content)) {
        shown = wire_clip(content, size_max);
        put_text(b, bytes_of(content.data, shown));
    } else {
        put_hex(b, content, /* from= */ 0, shown);
    }
    if (shown < content.size) {
        HTML(b, "<p><small>The start of ");
        html_bytes(b, content.size);
        HTML(b, "</small></p>\n");
    }
}

static void put_hex_page(struct view *v, struct wire_buffer *b, struct bytes content,
                         uint64_t offset)
{
    put_hex(b, content, min_of(offset, content.size), HEX_PAGE);
    v->url.show = content_forms[AS_HEX];
    v->more = offset + HEX_PAGE < content.size;
    put_number_pager(v, b, offset + HEX_PAGE);
}

static void put_json(struct wire_buffer *b, struct bytes content)
{
    begin_block(b, "json");
    const bool complete = put_indented(b, content);
    end_block(b);
    if (!complete) {
        HTML(b, "<p class=\"alert\">The rest is too long to indent. The download has all.</p>\n");
    } else if (content.size > JSON_CHECKED_MAX) {
        HTML(b, "<p><small>The syntax of files above 32&#160;KiB isn't checked.</small></p>\n");
    }
}

void content_put_section(struct view *v, struct wire_buffer *b, struct bytes content,
                         unsigned show, uint64_t offset)
{
    static const char *const titles[] = {"", "Text", "JSON", "Hex", "Download"};
    json_error_t error;
    const bool wants_json = show == AS_JSON || (show == AUTOMATIC && looks_like_json(content));
    const bool checked = wants_json && content.size <= JSON_CHECKED_MAX;
    const bool malformed = checked && !is_json(content, &error);
    const unsigned form = show != AUTOMATIC       ? show
                          : !content_is_text(content)     ? AS_HEX
                          : checked && !malformed ? AS_JSON
                                                  : AS_TEXT;
    HTML(b, "<section>\n<div class=\"bar\"><h2>Content</h2><div class=\"tabs\">");
    for (unsigned i = AS_TEXT; i <= CONTENT_DOWNLOAD; i++) {
        put_show_tab(v, b, content_forms[i], titles[i], i == form);
    }
    HTML(b, "</div></div>\n");
    /* An INI file begins with a bracket, too. */
    if (malformed && (show == AS_JSON || content.data[skip_blanks(content, 0)] == '{')) {
        put_json_error(b, &error);
    }
    if (content.size == 0) {
        HTML(b, "<p>The content is empty.</p>\n");
    } else if (form == AS_HEX) {
        put_hex_page(v, b, content, offset);
    } else if (form == AS_JSON && !malformed) {
        put_json(b, content);
    } else if (content.size <= LEASE_CONTENT_MAX) {
        put_text(b, content);
    } else { /* Only a znode is this large. */
        put_text(b, bytes_of(content.data, wire_clip(content, LEASE_CONTENT_MAX)));
        HTML(b, "<p class=\"alert\">These are the first 256&#160;KiB. The download has all.</p>\n");
    }
    HTML(b, "</section>\n");
}
