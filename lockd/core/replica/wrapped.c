/* SPDX-License-Identifier: Apache-2.0
 *
 * wrapped.c -- see wrapped.h.
 *
 * A position in a snapshot is empty or a key.  One in a wrapper is longer by CURSOR_EXTRA_BYTES.
 */
#include "lockd/core/replica/wrapped.h"

#include "lease/loader/wrapper.h"
#include "paxos/base/hash.h"

#include "paxos/base/pure.h"

enum { CURSOR_EXTRA_BYTES = 4 + 1 + 8 };

static_assert(RECORD_KEY_SIZE + CURSOR_EXTRA_BYTES <= PAXOS_CURSOR_MAX, "a position fits");

bool wrapped_cursor_decode(const struct paxos_cursor *at, struct wrapped_cursor *ret_cursor)
{
    if (at->size != CURSOR_EXTRA_BYTES && at->size != CURSOR_EXTRA_BYTES + RECORD_KEY_SIZE) {
        return false;
    }
    struct reader r = reader_over(bytes_of(at->bytes, CURSOR_EXTRA_BYTES));
    *ret_cursor = (struct wrapped_cursor){.source.size = (uint8_t)(at->size - CURSOR_EXTRA_BYTES)};
    ret_cursor->number = read_u32(&r);
    ret_cursor->slice = read_u8(&r);
    ret_cursor->total = read_u64(&r);
    memcpy(ret_cursor->source.bytes, at->bytes + CURSOR_EXTRA_BYTES, ret_cursor->source.size);
    return true;
}

static struct paxos_cursor encode(const struct wrapped_cursor *cursor)
{
    struct paxos_cursor at = {.size = 0};
    struct writer w = writer_over(at.bytes, sizeof at.bytes);
    write_u32(&w, cursor->number);
    write_u8(&w, cursor->slice);
    write_u64(&w, cursor->total);
    write_raw(&w, cursor->source.bytes, cursor->source.size);
    assert(!w.failed);
    at.size = (uint8_t)w.size;
    return at;
}

/* Cuts one row off `rows`, and as many more as fit into PAXOS_PART_BYTES. */
static struct bytes cut_slice(struct bytes *rows)
{
    struct reader r = reader_over(*rows);
    size_t size = 0, limit = SIZE_MAX;
    while (read_left(&r) > 0) {
        (void)wrapper_read_row(&r);
        if (r.at > limit) {
            break;
        }
        limit = size == 0 ? r.at + PAXOS_PART_BYTES : limit;
        size = r.at;
    }
    const struct bytes slice = bytes_of(rows->data, size);
    *rows = bytes_of(rows->data + size, rows->size - size);
    return slice;
}

bool wrapped_slice(const struct wrapped_cursor *cursor, struct paxos_part *piece,
                   struct writer room)
{
    const struct wrapper_source source = {.rows = piece->data,
                                          .number = cursor->number,
                                          .digest = piece->digest,
                                          .level = piece->members.level};
    if (!wrapper_wrap(&source, &room)) {
        return false;
    }
    struct bytes rows = bytes_of(room.data, room.size);
    for (unsigned slice = 0; slice <= cursor->slice; slice++) {
        piece->data = cut_slice(&rows);
    }
    piece->checksum = hash64(piece->data.data, piece->data.size);
    piece->total = cursor->total + piece->checksum;
    struct wrapped_cursor next = *cursor;
    next.total = piece->total;
    if (rows.size > 0) {
        next.slice++;
        piece->next = encode(&next);
    } else if (piece->next.size > 0) {
        next.source = piece->next;
        next.number++;
        next.slice = 0;
        piece->next = encode(&next);
    }
    return piece->data.size > 0;
}
