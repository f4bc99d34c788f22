/* SPDX-License-Identifier: Apache-2.0
 *
 * transfer.c -- see transfer.h.
 */
#include "tools/lockctl/commands/backup/transfer.h"

#include "paxos/base/min_max.h"
#include "tools/lockctl/os/clock.h"

#include <string.h>

struct wire_request transfer_request(const struct transfer *t)
{
    return (struct wire_request){.method = OP_CELL_BACKUP,
                                 .max_level = t->facts.slot == 0 ? backup_max_level() : 0,
                                 .part_slot = t->facts.slot,
                                 .part_at = t->next,
                                 .if_generation = LEASE_ANY,
                                 .if_instance = LEASE_ANY};
}

bool transfer_expects(const struct transfer *t, const struct wire_snapshot_piece *piece)
{
    return piece != NULL && piece->at.size == t->next.size &&
           memcmp(piece->at.bytes, t->next.bytes, t->next.size) == 0 &&
           (t->facts.slot == 0 ||
            (piece->slot == t->facts.slot && piece->digest == t->facts.digest));
}

bool transfer_store(struct transfer *t, const struct wire_snapshot_piece *piece,
                    char ret_why[BACKUP_WHY_MAX])
{
    if (t->facts.slot == 0) {
        if (!backup_restart(t->file, ret_why)) {
            return false;
        }
        t->facts.slot = piece->slot;
        t->facts.position = (uint32_t)piece->position;
        t->facts.digest = piece->digest;
        t->facts.members_number = piece->members_number;
        t->facts.level = max_of(piece->cell_level, t->facts.level);
        t->facts.wrapped = piece->wrapped;
        t->facts.made_ms = clock_us(CLOCK_REALTIME) / 1000;
    }
    if (!backup_add(t->file, piece->data.chars, piece->data.size, piece->checksum, ret_why)) {
        return false;
    }
    t->bytes += piece->data.size;
    t->next = piece->next;
    t->facts.total = piece->total;
    return true;
}
