/* SPDX-License-Identifier: Apache-2.0
 *
 * path.c -- which names a node may have.
 *
 * The rules are strict on purpose. If two spellings of a name look or compare alike in one
 * program but not in another, a lock can end up with two holders. So UTF-8 must be in its
 * shortest form (Unicode 15, table 3-7). Control characters (C0, DEL and C1) are refused, so
 * that a name can't put one into a log, a terminal or a line of the protocol. Names are
 * compared byte by byte, without normalisation or case folding.
 */
#include "lease/state/node.h"
#include "paxos/base/pure.h"

static bool in_range(uint8_t byte, uint8_t low, uint8_t high)
{
    return byte >= low && byte <= high;
}

/* Bytes of the character at `at`; 0: it is malformed or a control character. */
static size_t character_size(const uint8_t *at, size_t left)
{
    const uint8_t lead = at[0];
    if (lead < 0x80) {
        return lead >= 0x20 && lead != 0x7f ? 1 : 0;
    }
    if (lead < 0xc2 || lead > 0xf4) {
        return 0;
    }
    const size_t size = lead < 0xe0 ? 2 : lead < 0xf0 ? 3 : 4;
    if (left < size) {
        return 0;
    }
    /* The range of the second byte excludes C1, overlong forms, surrogates and everything above
     * U+10FFFF. */
    const uint8_t low = lead == 0xc2 || lead == 0xe0 ? 0xa0 : lead == 0xf0 ? 0x90 : 0x80;
    const uint8_t high = lead == 0xed ? 0x9f : lead == 0xf4 ? 0x8f : 0xbf;
    if (!in_range(at[1], low, high)) {
        return 0;
    }
    for (size_t i = 2; i < size; i++) {
        if (!in_range(at[i], 0x80, 0xbf)) {
            return 0;
        }
    }
    return size;
}

/* Is it printable ASCII without a slash?  Most names are, and this loop has no branches. */
static bool is_plain(struct bytes name)
{
    unsigned plain = 1;
    for (size_t at = 0; at < name.size; at++) {
        plain &= (unsigned)in_range(name.data[at], ' ', '~') & (name.data[at] != '/');
    }
    return plain != 0;
}

bool path_component_valid(struct bytes name)
{
    if (name.size == 0 || name.size > LEASE_COMPONENT_MAX) {
        return false;
    }
    if (name.data[0] == '.' && (name.size == 1 || (name.size == 2 && name.data[1] == '.'))) {
        return false;
    }
    for (size_t at = is_plain(name) ? name.size : 0; at < name.size;) {
        const size_t size = character_size(name.data + at, name.size - at);
        if (size == 0 || name.data[at] == '/') {
            return false;
        }
        at += size;
    }
    return true;
}

struct bytes path_next(struct bytes *rest)
{
    assert(rest->size > 0);
    const uint8_t *slash = memchr(rest->data, '/', rest->size);
    const size_t size = slash == NULL ? rest->size : (size_t)(slash - rest->data);
    const struct bytes component = bytes_of(rest->data, size);
    const size_t skipped = slash == NULL ? size : size + 1;

    *rest = bytes_of(rest->data + skipped, rest->size - skipped);
    return component;
}

enum lease_rc lease_path_check(struct bytes path)
{
    if (path.size == 0) {
        return LEASE_OK; /* The root. */
    }
    if (path.size > LEASE_PATH_MAX || path.data[path.size - 1] == '/') {
        return LEASE_BAD_PATH;
    }
    unsigned depth = 0;
    while (path.size > 0) {
        depth++;
        if (!path_component_valid(path_next(&path)) || depth > LEASE_DEPTH_MAX) {
            return LEASE_BAD_PATH;
        }
    }
    return LEASE_OK;
}

struct bytes lease_directory_of(struct bytes path)
{
    size_t size = path.size;
    while (size > 0 && path.data[size - 1] != '/') {
        size--;
    }
    return bytes_of(path.data, size == 0 ? 0 : size - 1);
}
