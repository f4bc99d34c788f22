/* SPDX-License-Identifier: Apache-2.0
 *
 * Names and texts.  The daemon's checks of UTF-8 and of paths compare ranges of bytes.  They
 * must agree with the ones here, which decode each character.  Base64 and sequencers are
 * accepted in one spelling only.
 *
 * Input: the text.
 */
#include "tests/fuzz/fuzz.h"

#include <stdio.h>

#include "lease/command.h"
#include "libclient/shared/wire/text.h"

/* Decodes the character at `at` (RFC 3629, section 4).  Returns UINT32_MAX if it is invalid. */
static uint32_t decode(struct bytes text, size_t at, size_t *ret_bytes)
{
    static const uint32_t least[] = {0, 0, 0x80, 0x800, 0x10000};
    const uint8_t lead = text.data[at];
    size_t bytes = 1;
    while (bytes < 5 && (lead << bytes & 0x80) != 0) {
        bytes++;
    }
    /* Unless the character is ASCII, `bytes` is now the number of leading 1 bits. */
    if (lead < 0x80) {
        *ret_bytes = 1;
        return lead;
    }
    if (bytes == 1 || bytes > 4 || bytes > text.size - at) {
        return UINT32_MAX;
    }
    uint32_t character = lead & (0x7fu >> bytes);
    for (size_t i = 1; i < bytes; i++) {
        if ((text.data[at + i] & 0xc0) != 0x80) {
            return UINT32_MAX;
        }
        character = character << 6 | (text.data[at + i] & 0x3fu);
    }
    if (character < least[bytes] || character > 0x10ffff ||
        (character >= 0xd800 && character < 0xe000)) {
        return UINT32_MAX;
    }
    *ret_bytes = bytes;
    return character;
}

static bool is_control(uint32_t c, const char *but)
{
    return (c < 0x20 && (c == 0 || strchr(but, (int)c) == NULL)) || (c >= 0x7f && c < 0xa0);
}

/* What a JSON string may hold here. */
static bool is_text(struct bytes text)
{
    size_t bytes = 0;
    for (size_t at = 0; at < text.size; at += bytes) {
        const uint32_t c = decode(text, at, &bytes);
        if (c == UINT32_MAX || is_control(c, "\t\n\r")) {
            return false;
        }
    }
    return true;
}

static bool is_component(struct bytes name)
{
    size_t bytes = 0;
    if (name.size == 0 || name.size > LEASE_COMPONENT_MAX ||
        bytes_equal(name, bytes_of(".", 1)) || bytes_equal(name, bytes_of("..", 2))) {
        return false;
    }
    for (size_t at = 0; at < name.size; at += bytes) {
        const uint32_t c = decode(name, at, &bytes);
        if (c == UINT32_MAX || is_control(c, "")) {
            return false;
        }
    }
    return true;
}

static bool is_path(struct bytes path)
{
    size_t from = 0;
    uint32_t depth = 0;
    for (size_t at = 0; at <= path.size && path.size > 0; at++) {
        if (at == path.size || path.data[at] == '/') {
            if (!is_component(bytes_of(path.data + from, at - from))) {
                return false;
            }
            from = at + 1;
            depth++;
        }
    }
    return path.size <= LEASE_PATH_MAX && depth <= LEASE_DEPTH_MAX;
}

static void check_base64(struct bytes text)
{
    char *bytes = malloc(wire_base64_bound(text.size) + 1);
    size_t size = 0;
    assert(bytes != NULL);
    if (wire_base64_decode(text, bytes, &size)) {
        struct wire_buffer b = {.data = NULL};
        assert(size <= wire_base64_bound(text.size));
        wire_put_base64(&b, bytes_of(bytes, size));
        assert(b.size == text.size + 2 && b.data[0] == '"');
        assert(text.size == 0 || memcmp(b.data + 1, text.chars, text.size) == 0);
        wire_buffer_free(&b);
    }
    free(bytes);
}

static void check_sequencer(struct bytes text)
{
    struct bytes name;
    enum lease_mode mode;
    uint64_t token;
    if (wire_parse_sequencer(text, &name, &mode, &token)) {
        char rest[64]; /* The text after the name. */
        const int size = snprintf(rest, sizeof rest, ":%s:%llu", wire_mode_name(mode),
                                  (unsigned long long)token);
        assert(name.chars == text.chars && token <= WIRE_NUMBER_MAX);
        assert(wire_text_is(bytes_of(text.chars + name.size, text.size - name.size), rest,
                            (size_t)size));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct bytes input = bytes_of(data, size);
    const struct bytes text = bytes_of((const char *)data, size);
    assert(wire_is_text(text) == is_text(input));
    assert((lease_path_check(input) == LEASE_OK) == is_path(input));
    for (size_t max = 0; max < size && is_text(input); max++) {
        const size_t clipped = wire_clip(text, max);
        assert(clipped <= max && max - clipped < 4 && is_text(bytes_of(data, clipped)));
    }
    check_base64(text);
    check_sequencer(text);
    return 0;
}
