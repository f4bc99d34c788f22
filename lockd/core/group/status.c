/* SPDX-License-Identifier: Apache-2.0
 *
 * status.c -- reports the cell's group, and how long its unfinished work has been waiting.
 * status.h has the contract.
 */
#include "lockd/core/group/status.h"

#include "paxos/base/pure.h"

/* A step of a map change or a migration.  `number` and `stage` together identify it. */
struct step {
    uint64_t number, stage;
    uint64_t since_ms;
};

struct group_status {
    struct step seal, announced, outgoing, incoming;
};

/* The result borrows from `room`. */
static struct group_report read_report(const struct service *s,
                                       uint8_t room[LEASE_GROUP_REPORT_MAX])
{
    struct writer w = writer_over(room, LEASE_GROUP_REPORT_MAX);
    struct group_report report;
    lease_group_report(s->state, s->cell_id, GROUP_DONE, &w);
    const bool decoded = group_report_decode(bytes_of(w.data, w.size), &report);
    assert(decoded);
    (void)decoded;
    return report;
}

static void update_step(const struct service *s, struct step *step, uint64_t number, uint64_t stage)
{
    if (step->number != number || step->stage != stage) {
        *step = (struct step){.number = number, .stage = stage, .since_ms = s->now_ms};
    }
}

void group_status_update(struct service *s)
{
    struct group_status *g = s->group_status;
    uint8_t room[LEASE_GROUP_REPORT_MAX];
    const struct group_report report = read_report(s, room);
    /* A seal that replaces another one isn't progress: names still can't be created. */
    update_step(s, &g->seal, report.epoch, report.seal != 0);
    update_step(s, &g->announced, report.announced_to, report.announced_count);
    update_step(s, &g->outgoing, report.outgoing.number, report.outgoing.phase);
    update_step(s, &g->incoming, report.incoming.ticket.number, report.incoming.phase);
}

/* Reports this migration, unless `r` has an older one.  The directory's name is left out, because
 * the client may have no right to list it. */
static void report_move(const struct service *s, uint64_t age_ms, const char *phase, uint64_t peer,
                        struct wire_status *r)
{
    const struct group_map *map = lease_group_map(s->state);
    const struct group_cell *cell = map == NULL ? NULL : group_cell_by_id(map, peer);
    if (r->group_move.size == 0 || age_ms > r->group_move_ms) {
        r->group_move = bytes_of(phase, strlen(phase));
        r->group_move_ms = age_ms;
        r->group_move_cell = cell != NULL ? cell->name : bytes_of("", 0);
    }
}

static void report_moves(const struct service *s, uint64_t now_ms, struct wire_status *r)
{
    const struct group_status *g = s->group_status;
    uint8_t room[LEASE_GROUP_REPORT_MAX];
    const struct group_report report = read_report(s, room);
    if (report.outgoing.phase != GROUP_IDLE) {
        report_move(s, elapsed_ms(g->outgoing.since_ms, now_ms),
                    report.outgoing.phase == GROUP_PENDING ? "frozen" : "given",
                    report.outgoing.peer, r);
    }
    if (report.incoming.phase != GROUP_IDLE) {
        report_move(s, elapsed_ms(g->incoming.since_ms, now_ms),
                    report.incoming.phase == GROUP_PENDING ? "receiving" : "received",
                    report.incoming.peer, r);
    }
    if (report.announced_count > 0 && r->group_move.size == 0) {
        report_move(s, elapsed_ms(g->announced.since_ms, now_ms), "announced",
                    report.announced_to, r);
    }
}

void group_status_report(const struct service *s, uint64_t now_ms, struct wire_status *r)
{
    const struct lease_twophase_counts twophase = lease_twophase_counts(s->state);
    struct lease_reservation oldest;
    r->group = bytes_of(s->group_name, strlen(s->group_name));
    r->group_epoch = s->group_epoch;
    r->group_sealed = s->sealed;
    r->group_restored = s->group_membership == GROUP_RESTORED;
    r->group_removed = s->group_membership == GROUP_FORMER;
    r->group_given_up = s->group_given_up;
    r->reservations = twophase.reservations;
    r->decisions = twophase.decisions;
    if (lease_reservation_next(s->state, /* after= */ 0, &oldest)) {
        r->reserved_ms = elapsed_ms(oldest.wall_ms, s->wall_ms);
        r->reserved_home = oldest.coordinator;
    }
    if (s->sealed) { /* Never 0, which stands for a build that doesn't report the age. */
        r->group_sealed_ms = elapsed_ms(s->group_status->seal.since_ms, now_ms) + 1;
    }
    if (s->in_group) {
        report_moves(s, now_ms, r);
    }
}

void group_status_init(struct service *s)
{
    s->group_status = module_new(s, sizeof *s->group_status);
}

void group_status_free(struct service *s)
{
    module_free(s, s->group_status, sizeof *s->group_status);
}
