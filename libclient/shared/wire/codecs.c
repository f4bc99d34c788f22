/* SPDX-License-Identifier: Apache-2.0
 *
 * codecs.c -- the JSON forms that requests and replies share: the strings of enums, the key of a
 * session, a ticket, and the cursors of snapshots and watches.
 */
#include "libclient/shared/wire/fields.h"

#include "libclient/shared/wire/json.h"

#include <assert.h>

#define WORD(value, word) [value] = word,

const struct wire_words wire_kinds = {
    WIRE_WORDS([LEASE_FILE] = "file", [LEASE_DIRECTORY] = "directory")};
const struct wire_words wire_modes = {
    WIRE_WORDS([LEASE_EXCLUSIVE] = "exclusive", [LEASE_SHARED] = "shared")};
const struct wire_words wire_levels = {WIRE_WORDS(WIRE_LEVEL_MAP(WORD))};

const char *wire_kind_name(enum lease_kind kind)
{
    return wire_word_of(&wire_kinds, kind);
}

const char *wire_mode_name(enum lease_mode mode)
{
    return wire_word_of(&wire_modes, mode);
}

const char *wire_level_name(enum wire_level level)
{
    return wire_word_of(&wire_levels, level);
}

const struct wire_table bytes_table = {
    .fields = &(const struct wire_field)WIRE_ROW(TEXT, "", REQUIRED, "A string."),
    .count = 1,
    .record_size = sizeof(struct bytes),
    .bare = true,
};

/* -------------------------------------------------------- the key of a session */

static void print_session_key(struct wire_buffer *b, const struct wire_field *field,
                              const void *record)
{
    const struct bytes *secret = wire_at(record, field->text);
    assert(secret->size == WIRE_SECRET);
    char key[WIRE_SESSION_KEY];
    hex_encode_u64(wire_load(record, field->member), key);
    key[WIRE_SESSION_ID] = '-';
    memcpy(key + WIRE_SESSION_ID + 1, secret->chars, WIRE_SECRET);
    wire_put_plain_string(b, bytes_of(key, sizeof key));
}

static bool parse_session_key(const struct wire_value *value, const struct wire_field *field,
                              void *record)
{
    struct bytes text;
    return wire_json_text(value, &text) &&
           wire_session_of(text, wire_at(record, field->member), wire_at(record, field->text));
}

const struct wire_codec wire_session_key_codec = {
    .print = print_session_key,
    .parse = parse_session_key,
    .schema = "{\"type\":\"string\",\"pattern\":\"^[0-9a-f]{16}-[0-9a-f]{32}$\"}",
};

/* ------------------------------------------------------------------- tickets */

static void print_ticket(struct wire_buffer *b, const struct wire_field *field,
                         const void *record)
{
    const struct group_ticket *ticket = wire_at(record, field->member);
    char digits[2 * HEX_U64_DIGITS];
    hex_encode_u64(ticket->number, digits);
    hex_encode_u64(ticket->secret, digits + HEX_U64_DIGITS);
    wire_put_plain_string(b, bytes_of(digits, sizeof digits));
}

static bool parse_ticket(const struct wire_value *value, const struct wire_field *field,
                         void *record)
{
    struct group_ticket *ticket = wire_at(record, field->member);
    struct bytes text;
    return wire_json_text(value, &text) && text.size == 2 * (size_t)HEX_U64_DIGITS &&
           wire_hex_decode(bytes_of(text.chars, HEX_U64_DIGITS), &ticket->number) &&
           wire_hex_decode(bytes_of(text.chars + HEX_U64_DIGITS, HEX_U64_DIGITS),
                           &ticket->secret) &&
           ticket->number != 0;
}

const struct wire_codec wire_ticket_codec = {
    .print = print_ticket,
    .parse = parse_ticket,
    .schema = "{\"type\":\"string\",\"pattern\":\"^[0-9a-f]{32}$\"}",
};

/* ------------------------------------------------------- cursors in a snapshot */

static void print_cursor(struct wire_buffer *b, const struct wire_field *field,
                         const void *record)
{
    const struct paxos_cursor *cursor = wire_at(record, field->member);
    assert(cursor->size <= PAXOS_CURSOR_MAX);
    char digits[2 * PAXOS_CURSOR_MAX];
    hex_encode(cursor->bytes, cursor->size, digits);
    wire_put_plain_string(b, bytes_of(digits, 2 * (size_t)cursor->size));
}

static bool parse_cursor(const struct wire_value *value, const struct wire_field *field,
                         void *record)
{
    struct paxos_cursor *cursor = wire_at(record, field->member);
    struct bytes text;
    if (!wire_json_text(value, &text) || text.size % 2 != 0 || text.size / 2 < field->min ||
        text.size / 2 > PAXOS_CURSOR_MAX) {
        return false;
    }
    *cursor = (struct paxos_cursor){.size = (uint8_t)(text.size / 2)};
    return hex_decode(text.chars, cursor->size, cursor->bytes);
}

const struct wire_codec wire_snapshot_cursor_codec = {
    .print = print_cursor,
    .parse = parse_cursor,
    .schema = "{\"type\":\"string\",\"pattern\":\"^([0-9a-f]{2}){0,32}$\"}",
};

/* --------------------------------------------------------- cursors of watches */

/* The cell, the revision and the index, in 16 hexadecimal digits each.  "" is no cursor. */
enum { WATCH_CURSOR_PARTS = 3, WATCH_CURSOR_DIGITS = WATCH_CURSOR_PARTS * HEX_U64_DIGITS };

static void print_watch_cursor(struct wire_buffer *b, const struct wire_field *field,
                               const void *record)
{
    const struct watch_cursor *cursor = wire_at(record, field->member);
    const uint64_t parts[WATCH_CURSOR_PARTS] = {cursor->cell, cursor->revision, cursor->index};
    char digits[WATCH_CURSOR_DIGITS];
    for (size_t i = 0; i < WATCH_CURSOR_PARTS; i++) {
        hex_encode_u64(parts[i], digits + i * HEX_U64_DIGITS);
    }
    wire_put_plain_string(b, bytes_of(digits, cursor->cell == 0 ? 0 : sizeof digits));
}

static bool parse_watch_cursor(const struct wire_value *value, const struct wire_field *field,
                               void *record)
{
    struct bytes text;
    uint64_t parts[WATCH_CURSOR_PARTS] = {0};
    if (!wire_json_text(value, &text) || (text.size != 0 && text.size != WATCH_CURSOR_DIGITS)) {
        return false;
    }
    for (size_t i = 0; i < text.size / HEX_U64_DIGITS; i++) {
        if (!wire_hex_decode(bytes_of(text.chars + i * HEX_U64_DIGITS, HEX_U64_DIGITS),
                             &parts[i])) {
            return false;
        }
    }
    *(struct watch_cursor *)wire_at(record, field->member) =
        (struct watch_cursor){.cell = parts[0], .revision = parts[1], .index = (uint32_t)parts[2]};
    /* Revision 0 has no changes, so a cursor can't be within it. */
    return text.size == 0 || (parts[0] != 0 && parts[1] <= WIRE_NUMBER_MAX &&
                              parts[2] <= WHOLE_REVISION &&
                              (parts[1] > 0 || parts[2] == WHOLE_REVISION));
}

const struct wire_codec wire_watch_cursor_codec = {
    .print = print_watch_cursor,
    .parse = parse_watch_cursor,
    .schema = "{\"type\":\"string\",\"pattern\":\"^([0-9a-f]{48})?$\"}",
};
