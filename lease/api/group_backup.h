/* SPDX-License-Identifier: Apache-2.0
 *
 * group_backup.h -- what cells and lockctl share about a backup of a whole group: the answer to the
 * query GROUP_HOLD, and the endpoints in the map of a cell that is restored from such a backup.
 * docs/internals/recovery.md explains both.
 */
#ifndef LEASE_API_GROUP_BACKUP_H
#define LEASE_API_GROUP_BACKUP_H

#include "lease/api/group_order.h"

/* The longest that one GROUP_HOLD lasts, whatever duration it asks for. */
enum { GROUP_HOLD_MS_MAX = 5000 };

/* The `data` of the report that answers GROUP_HOLD. */
struct group_activity {
    /* The last number that the cell has issued.  It grows whenever the cell prepares a cross-cell
     * transaction, or begins its part of a migration or a map change. */
    uint64_t number;
    uint64_t reservations; /* Cross-cell transactions that are prepared in the cell. */
    uint64_t slot;         /* The last slot that the report includes. */
    uint64_t tables_slot;  /* A snapshot that begins at the master now includes this slot. */
};

enum { GROUP_ACTIVITY_SIZE = 4 * sizeof(uint64_t) };

static inline void group_activity_encode(const struct group_activity *activity, struct writer *w)
{
    write_u64(w, activity->number);
    write_u64(w, activity->reservations);
    write_u64(w, activity->slot);
    write_u64(w, activity->tables_slot);
}

/* Returns false if `bytes` are too few.  Ignores further bytes, which a later build may add. */
static inline bool group_activity_decode(struct bytes bytes, struct group_activity *ret_activity)
{
    struct reader r = reader_over(bytes);
    ret_activity->number = read_u64(&r);
    ret_activity->reservations = read_u64(&r);
    ret_activity->slot = read_u64(&r);
    ret_activity->tables_slot = read_u64(&r);
    return !r.failed;
}

/* A restore from a group backup replaces the endpoints of every cell in the map by this text and
 * the backup's id in 16 hexadecimal digits.  The map is then *detached* from the live group.  No
 * socket can have such a path, so even programs that don't know this text reach nothing. */
#define GROUP_DETACHED "unix:/dev/null/backup-"

static inline bool group_endpoints_detached(struct bytes endpoints)
{
    const size_t size = sizeof GROUP_DETACHED - 1;
    return endpoints.size > size && memcmp(endpoints.data, GROUP_DETACHED, size) == 0;
}

static inline bool group_map_detached(const struct group_map *map)
{
    return map->cells_count > 0 && group_endpoints_detached(map->cells[0].endpoints);
}

#endif
