/* SPDX-License-Identifier: Apache-2.0
 *
 * wrapped.c -- see wrapped.h.
 *
 * A position in a snapshot is empty or a key.  One in a wrapper is longer by PLACE_BYTES.
 */
#include "lockd/core/wrapped.h"

#include "lease/load/wrapper.h"
#include "paxos/base/hash.h"

#include "paxos/base/pure.h"

enum { PLACE_BYTES = 4 + 1 + 8 };

static_assert(RECORD_KEY_SIZE + PLACE_BYTES <= PAXOS_CURSOR_MAX, "a position fits");

bool wrapped_place_decode(const struct paxos_cursor *at, struct wrapped_place *ret_place)
{
    if (at->size != PLACE_BYTES && at->size != PLACE_BYTES + RECORD_KEY_SIZE) {
        return false;
    }
    struct reader r = reader_over(bytes_of(at->bytes, PLACE_BYTES));
    *ret_place = (struct wrapped_place){.source.size = (uint8_t)(at->size - PLACE_BYTES)};
    ret_place->number = read_u32(&r);
    ret_place->slice = read_u8(&r);
    ret_place->total = read_u64(&r);
    memcpy(ret_place->source.bytes, at->bytes + PLACE_BYTES, ret_place->source.size);
    return true;
}

static struct paxos_cursor encode(const struct wrapped_place *place)
{
    struct paxos_cursor at = {.size = 0};
    struct writer w = writer_over(at.bytes, sizeof at.bytes);
    write_u32(&w, place->number);
    write_u8(&w, place->slice);
    write_u64(&w, place->total);
    write_raw(&w, place->source.bytes, place->source.size);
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

bool wrapped_slice(const struct wrapped_place *place, struct paxos_part *part,
                   struct writer room)
{
    const struct wrapper_source source = {.rows = part->data,
                                          .number = place->number,
                                          .digest = part->digest,
                                          .level = part->members.level};
    if (!wrapper_wrap(&source, &room)) {
        return false;
    }
    struct bytes rows = bytes_of(room.data, room.size);
    for (unsigned slice = 0; slice <= place->slice; slice++) {
        part->data = cut_slice(&rows);
    }
    part->checksum = hash64(part->data.data, part->data.size);
    part->total = place->total + part->checksum;
    struct wrapped_place next = *place;
    next.total = part->total;
    if (rows.size > 0) {
        next.slice++;
        part->next = encode(&next);
    } else if (part->next.size > 0) {
        next.source = part->next;
        next.number++;
        next.slice = 0;
        part->next = encode(&next);
    }
    return part->data.size > 0;
}
