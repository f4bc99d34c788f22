/* SPDX-License-Identifier: Apache-2.0
 *
 * map_check.c -- schedules the reads of the other cells' maps, and takes their answers.
 * map_check.h has the contract.
 */
#include "lockd/core/group/map_check.h"

#include "lockd/core/group/group.h"

#include "paxos/base/pure.h"

struct map_check {
    uint64_t excluded_by; /* The cell whose map gives this cell up; 0: none. */
    uint64_t read_at_ms;
};

static bool reads_maps(const struct service *s)
{
    return s->epoch != 0 && !s->closing && s->group_membership == GROUP_MEMBER &&
           !s->group_given_up && lease_group_map(s->state)->cells_count > 1;
}

bool map_check_is_excluded(const struct service *s)
{
    return s->map_check->excluded_by != 0;
}

uint64_t map_check_wake_ms(const struct service *s)
{
    return reads_maps(s) ? s->map_check->read_at_ms : UINT64_MAX;
}

bool map_check_tick(struct service *s)
{
    struct map_check *c = s->map_check;
    if (!reads_maps(s)) {
        *c = (struct map_check){.read_at_ms = 0};
    }
    if (s->now_ms < map_check_wake_ms(s)) {
        return false;
    }
    c->read_at_ms = s->now_ms + SERVICE_MAP_READ_MS;
    return true;
}

void service_map_read(struct service *s, uint64_t now_ms, uint64_t cell, struct bytes map)
{
    struct map_check *c = s->map_check;
    service_set_time(s, now_ms);
    if (!reads_maps(s)) {
        return;
    }
    if (!lease_group_is_given_up_by(s->state, map)) {
        c->excluded_by = c->excluded_by == cell ? 0 : c->excluded_by;
        return;
    }
    c->excluded_by = cell;
    /* A member of an older build couldn't apply the order, so only this master stops. */
    if (s->level >= PAXOS_LEVEL_EPHEMERAL) {
        orders_queue_own(s, (struct group_order){.step = GROUP_GIVE_UP, .give_up.map = map});
    }
}

void map_check_init(struct service *s)
{
    s->map_check = module_new(s, sizeof *s->map_check);
}

void map_check_free(struct service *s)
{
    module_free(s, s->map_check, sizeof *s->map_check);
}
