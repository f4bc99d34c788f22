/* SPDX-License-Identifier: Apache-2.0
 *
 * group_recovery.h -- what cells and movers share about giving up lost cells: the mark that shows
 * that those cells stayed silent, and the line that keeps counters under the clock.
 * docs/internals/recovery.md explains both.
 */
#ifndef LEASE_API_GROUP_RECOVERY_H
#define LEASE_API_GROUP_RECOVERY_H

#include "lease/api/group_map.h"

/* -------------------------------------------------------------------- marks */

enum { GROUP_MARKED_MAX = 2 * GROUP_CELLS_MAX }; /* The cells of a map and of a sealed map. */

/* The cells that an operator has declared lost.  Since it issued the number, this cell hasn't told
 * any of them that it is still a member. */
struct group_mark {
    uint64_t number; /* 0: there is no mark, and the other members are 0 too. */
    /* A GROUP_SEAL that quoted the mark has omitted the first `barred` cells.  Another cell may
     * have opened that change, so they stay marked until this cell opens one. */
    uint32_t barred, count;
    uint64_t cells[GROUP_MARKED_MAX];
};

/* Returns the cell's position in the mark, or `count` if the mark doesn't have it. */
static inline uint32_t group_mark_find(const struct group_mark *mark, uint64_t cell)
{
    uint32_t i = 0;
    while (i < mark->count && mark->cells[i] != cell) {
        i++;
    }
    return i;
}

/* Returns true if all `cells`, as in GROUP_MARK, are among the first `count` of the mark. */
static inline bool group_mark_covers(const struct group_mark *mark, uint32_t count,
                                     struct bytes cells)
{
    bool covers = true;
    for (struct reader r = reader_over(cells); covers && read_left(&r) >= sizeof(uint64_t);) {
        covers = group_mark_find(mark, read_u64(&r)) < count;
    }
    return covers;
}

static inline void group_mark_encode(const struct group_mark *mark, struct writer *w)
{
    write_u64(w, mark->number);
    write_u8(w, (uint8_t)mark->barred);
    write_u8(w, (uint8_t)mark->count);
    for (uint32_t i = 0; i < mark->count; i++) {
        write_u64(w, mark->cells[i]);
    }
}

static inline bool group_mark_decode(struct reader *r, struct group_mark *ret_mark)
{
    const uint64_t number = read_u64(r);
    const uint8_t barred = read_u8(r);
    const uint8_t count = read_u8(r);
    if (count > GROUP_MARKED_MAX || (count == 0) != (number == 0) || barred > count) {
        return false;
    }
    *ret_mark = (struct group_mark){.number = number, .barred = barred, .count = count};
    for (uint32_t i = 0; i < count; i++) {
        ret_mark->cells[i] = read_u64(r);
    }
    return !r->failed;
}

/* The `data` of the report that answers GROUP_LOOK. */
struct group_recovery {
    bool is_waiting; /* The cell serves no client, because it lacks standing. */
    uint64_t seal_known_epoch; /* `known_epoch` of the order that has sealed the cell; 0: none. */
    struct group_mark mark;
};

enum { GROUP_RECOVERY_SIZE_MAX = 1 + 8 + 8 + 2 + 8 * GROUP_MARKED_MAX };

static inline void group_recovery_encode(const struct group_recovery *recovery, struct writer *w)
{
    write_u8(w, recovery->is_waiting);
    write_u64(w, recovery->seal_known_epoch);
    group_mark_encode(&recovery->mark, w);
}

/* Returns false if `bytes` are too few.  Ignores further bytes, which a later build may add. */
static inline bool group_recovery_decode(struct bytes bytes, struct group_recovery *ret_recovery)
{
    struct reader r = reader_over(bytes);
    ret_recovery->is_waiting = read_u8(&r) != 0;
    ret_recovery->seal_known_epoch = read_u64(&r);
    return group_mark_decode(&r, &ret_recovery->mark);
}

/* ----------------------------------------------------------------- the line */

enum {
    /* The source cell's revision keeps growing while it migrates a directory.  So the destination
     * cell skips this many revisions, and its revisions then exceed any that clients saw at the
     * source.  A change of the map skips as many. */
    GROUP_REVISION_GAP = 1 << 20,
    GROUP_LARGE_REVISION_GAP = 1 << 28, /* A large directory may be frozen for many minutes. */
    GROUP_LINE_PER_SECOND = 1 << 21,    /* No cell sustains this many changes per second. */
    GROUP_CLOCKS_DIFFER_MS_MAX = 60000,
};

/* Returns the *line*: a bound for all revisions, instance numbers and fencing tokens that a group
 * has issued by this Unix time.  A recovery of release 0.4.0 added 2^40 to the counters, and the
 * constant allows for 64 of those.  The line stays below 2^53 until the year 2105. */
static inline uint64_t group_line(uint64_t wall_ms)
{
    return wall_ms * GROUP_LINE_PER_SECOND / 1000 + (UINT64_C(1) << 46);
}

/* Returns true if a counter is further over the line than a difference of clocks can explain. */
static inline bool group_is_over_line(uint64_t counter, uint64_t wall_ms)
{
    return counter > group_line(wall_ms + GROUP_CLOCKS_DIFFER_MS_MAX);
}

#endif
