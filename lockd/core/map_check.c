/* SPDX-License-Identifier: Apache-2.0
 *
 * map_check.c -- reads the other cells' maps in rounds, and holds clients back while the cell may
 * have been given up.  map_check.h has the contract.
 */
#include "lockd/core/map_check.h"

#include "lockd/core/commands.h"
#include "lockd/core/txn.h"

#include "paxos/base/min_max.h"
#include "paxos/base/pure.h"

enum {
    /* A master that has worked for this long has finished its own check, so its followers can
     * take over without one. */
    FOLLOWED_MS = 2 * SERVICE_MAP_READ_MS,
    /* The longest interval between confirmation rounds, whatever `heartbeat_ms` is.  A follower's
     * state may be three intervals old, and must be recent enough for other cells' reads. */
    CONFIRM_MS = SERVICE_MAP_READ_MS / 4,
    ORDER_HEAD_MAX = GROUP_MESSAGE_MAX - GROUP_PIECE_MAX, /* An encoded order without its map. */
};

struct map_check {
    /* The replica has just started, or has seen an outage, and no check has finished since. */
    bool in_doubt;
    uint64_t excluded_by; /* The cell whose map gives this cell up; 0: none. */
    uint64_t worked_ms;   /* The latest time at which the cell is known to have had a master. */
    uint64_t followed_epoch, followed_since_ms; /* The latest master, and since when it works. */
    uint64_t confirm_at_ms;

    uint32_t round; /* The number of the latest round of reads. */
    uint64_t round_ms;
    /* The latest round decides the doubt.  An earlier round can't, because its answers may be
     * from before the outage. */
    bool round_decides;
    uint32_t answered; /* Bit i: the map's cell i has answered in the latest round. */
    bool acls_in_doubt;
};

static_assert(GROUP_CELLS_MAX <= 32, "`answered` has a bit for each cell");

/* Returns true if this cell is a member of a group that has other members. */
static bool has_others(const struct service *s)
{
    return s->group_membership == GROUP_MEMBER && !s->group_given_up &&
           lease_group_map(s->state)->cells_count > 1;
}

static bool reads_maps(const struct service *s)
{
    return s->epoch != 0 && !s->closing && has_others(s);
}

/* -------------------------------------------------------------------- doubt */

void map_check_update(struct service *s, const struct paxos_status *status)
{
    struct map_check *c = s->map_check;
    uint64_t as_of_ms;
    paxos_slot slot;
    c->round_decides = c->round_decides && s->epoch != 0;
    if (!has_others(s)) {
        c->in_doubt = c->in_doubt && status->master == 0;
        c->excluded_by = 0;
        c->worked_ms = s->now_ms;
        return;
    }
    if (!paxos_staleness(s->paxos, &as_of_ms, &slot) || as_of_ms <= c->worked_ms) {
        return;
    }
    const bool had_outage = as_of_ms - c->worked_ms >= SERVICE_OUTAGE_MS;
    c->worked_ms = as_of_ms;
    if (had_outage) {
        c->in_doubt = true;
        c->round_decides = false;
    }
    if (had_outage || status->epoch != c->followed_epoch) {
        c->followed_epoch = status->epoch;
        c->followed_since_ms = as_of_ms;
    } else if (s->epoch == 0 && as_of_ms - c->followed_since_ms >= FOLLOWED_MS) {
        c->in_doubt = false;
    }
}

bool map_check_holds_back(const struct service *s)
{
    const struct map_check *c = s->map_check;
    return s->in_group && s->epoch != 0 && has_others(s) &&
           (c->in_doubt || c->excluded_by != 0 || s->now_ms - c->worked_ms >= SERVICE_OUTAGE_MS);
}

/* Stale reads promise nothing, and cells that start together need them for each other's maps. */
bool map_check_refuses(const struct service *s, const struct service_request *request)
{
    return map_check_holds_back(s) && !operation_is(request->op, OP_IS_ADMIN) &&
           request->client != SERVICE_STEWARD &&
           !(operation_is(request->op, OP_HAS_LEVEL) && request->level == SERVICE_STALE);
}

static void end_doubt(struct service *s)
{
    struct map_check *c = s->map_check;
    c->in_doubt = c->round_decides = false;
    /* Clients couldn't renew their sessions meanwhile. */
    keeper_extend_all(s->keeper, s->now_ms - c->round_ms);
}

/* ------------------------------------------------------------------- rounds */

static uint64_t next_round_ms(const struct service *s)
{
    const struct map_check *c = s->map_check;
    if (!reads_maps(s)) {
        return UINT64_MAX;
    }
    return c->in_doubt && !c->round_decides ? 0 : c->round_ms + SERVICE_MAP_READ_MS;
}

static uint64_t next_confirm_ms(const struct service *s)
{
    return reads_maps(s) && s->config.paxos.heartbeat_ms > CONFIRM_MS ? s->map_check->confirm_at_ms
                                                                      : UINT64_MAX;
}

uint64_t map_check_wake_ms(const struct service *s)
{
    return min_of(next_round_ms(s), next_confirm_ms(s));
}

void map_check_confirm(struct service *s)
{
    if (s->now_ms >= next_confirm_ms(s)) {
        uint64_t round;
        s->map_check->confirm_at_ms = s->now_ms + CONFIRM_MS;
        const enum paxos_rc rc = paxos_confirm(s->paxos, s->now_ms, /* urgent= */ true, &round);
        (void)rc; /* A master that is stepping down needs no round. */
    }
}

uint32_t map_check_tick(struct service *s)
{
    struct map_check *c = s->map_check;
    if (s->now_ms < next_round_ms(s)) {
        return 0;
    }
    if (c->round_decides) {
        end_doubt(s);
    }
    c->round = c->round % UINT32_MAX + 1;
    c->round_ms = s->now_ms;
    c->round_decides = c->in_doubt;
    c->answered = 0;
    return c->round;
}

/* If the queue is full or the mastership ends first, the next round repeats the order. */
static void queue_give_up(struct service *s, struct bytes map)
{
    const size_t size = ORDER_HEAD_MAX + map.size;
    struct writer w = writer_over(keep_bytes(s, size), size);
    group_order_encode(
        &(struct group_order){.step = GROUP_GIVE_UP, .cell = s->cell_id, .give_up.map = map}, &w);
    assert(!w.failed);
    const struct lease_command command = {.type = LEASE_CMD_GROUP,
                                          .order = bytes_of(w.data, w.size),
                                          .if_generation = LEASE_ANY,
                                          .if_instance = LEASE_ANY,
                                          .group.cell = s->cell_id};
    commands_queue_own(s, &command, /* order= */ 0);
}

static void count_answer(struct service *s, uint64_t cell)
{
    struct map_check *c = s->map_check;
    const struct group_map *map = lease_group_map(s->state);
    bool all_answered = true;
    for (uint32_t i = 0; i < map->cells_count; i++) {
        const uint32_t bit = UINT32_C(1) << i;
        c->answered |= map->cells[i].id == cell || map->cells[i].id == s->cell_id ? bit : 0;
        all_answered = all_answered && (c->answered & bit) != 0;
    }
    if (all_answered && !c->acls_in_doubt) {
        end_doubt(s);
    }
}

void service_map_read(struct service *s, uint64_t now_ms, uint64_t cell, uint32_t round,
                      struct bytes map)
{
    struct map_check *c = s->map_check;
    service_set_time(s, now_ms);
    if (!reads_maps(s)) {
        return;
    }
    if (lease_group_is_given_up_by(s->state, map)) {
        c->excluded_by = cell;
        /* A member of an older build couldn't apply the order, so only this master stops. */
        if (s->level >= PAXOS_LEVEL_EPHEMERAL) {
            queue_give_up(s, map);
        }
        return;
    }
    c->excluded_by = c->excluded_by == cell ? 0 : c->excluded_by;
    if (c->round_decides && round == c->round) {
        count_answer(s, cell);
    }
}

/* ------------------------------------------------------------------ steward */

uint64_t service_steward_epoch(const struct service *s)
{
    return s->in_group && !s->closing && !s->group_given_up ? s->epoch : 0;
}

void service_set_acls_in_doubt(struct service *s, uint64_t now_ms, bool in_doubt)
{
    struct map_check *c = s->map_check;
    service_set_time(s, now_ms);
    c->acls_in_doubt = in_doubt;
    if (reads_maps(s) && c->round_decides) {
        count_answer(s, s->cell_id);
    }
}

/* ------------------------------------------------- creation and destruction */

void map_check_init(struct service *s)
{
    s->map_check = module_new(s, sizeof *s->map_check);
    s->map_check->in_doubt = true;
}

void map_check_free(struct service *s)
{
    module_free(s, s->map_check, sizeof *s->map_check);
}
