/* SPDX-License-Identifier: Apache-2.0
 *
 * group.c -- judges a group by the answers of its cells.  group.h has the contract.
 */
#include "libclient/shared/health/group.h"

#include "libclient/shared/health/internal.h"

#include <inttypes.h>
#include <stdio.h>

struct judgement {
    struct health *h;
    const struct health_group *group;
    bool settled;
};

/* Updates a doubt, and returns whether it counts. */
static bool counts(struct judgement *j, struct health_doubt *doubt, bool present, uint64_t value)
{
    if (doubt->present != present || doubt->value != value) {
        *doubt = (struct health_doubt){present, value, .since_ms = j->group->asked_ms};
    }
    const bool lasts = present && doubt->since_ms <= j->group->settled_ms;
    j->settled = j->settled && (lasts || !present);
    return lasts;
}

/* ------------------------------------------------------------------- states */

/* A replica that has yet to join its cell has no id. */
static bool is_other_cell(const struct health_cell *cell)
{
    return cell->status != NULL && !health_is(cell->status->cell_id, cell->id) &&
           !health_is(cell->status->cell_id, HEALTH_NO_CELL_ID);
}

/* Counts the other masters' links to `cell` that are in this state. */
static uint32_t count_links(const struct health_group *group, const struct health_cell *cell,
                            const char *state)
{
    uint32_t count = 0;
    for (const struct health_cell *from = group->cells; from < group->cells + group->count;
         from++) {
        for (uint32_t i = 0; from->status != NULL && i < from->status->group_links_count; i++) {
            const struct wire_group_link *link = &from->status->group_links[i];
            count += health_is(link->cell, cell->name) && health_is(link->state, state);
        }
    }
    return count;
}

static enum health_state state_of(const struct health_group *group, const struct health_cell *cell)
{
    const struct wire_status *status = cell->status;
    if (status == NULL) {
        /* The client's own failure to reach a cell doesn't prove that the cell is down. */
        const bool down = !cell->refused && count_links(group, cell, "silent") > 0 &&
                          count_links(group, cell, "up") == 0;
        return down ? HEALTH_CELL_DOWN : HEALTH_CELL_UNKNOWN;
    }
    if (health_is_withheld(status) && cell->own->verdict == HEALTH_UNKNOWN) {
        return HEALTH_CELL_UNKNOWN;
    }
    if (status->group_restored && health_is(status->cell, cell->name)) {
        return HEALTH_CELL_RESTORED;
    }
    if (is_other_cell(cell)) {
        return HEALTH_CELL_REPLACED;
    }
    if (status->group_given_up) {
        return HEALTH_CELL_GIVEN_UP;
    }
    if (status->group_waiting) {
        return HEALTH_CELL_WAITING;
    }
    if (status->group_removed && !cell->is_listed) {
        return HEALTH_CELL_REMOVED;
    }
    return cell->own->verdict == HEALTH_HEALTHY ? HEALTH_CELL_HEALTHY
           : cell->own->verdict == HEALTH_WEAK  ? HEALTH_CELL_WEAK
           : cell->own->verdict == HEALTH_DOWN  ? HEALTH_CELL_DOWN
                                                : HEALTH_CELL_UNKNOWN;
}

static bool serves(const struct health_cell *cell)
{
    return cell->state == HEALTH_CELL_HEALTHY || cell->state == HEALTH_CELL_WEAK;
}

/* What a cell's state means for the group.  The group doesn't depend on an unlisted cell. */
static enum health_verdict verdict_of(const struct health_cell *cell)
{
    if (cell->state == HEALTH_CELL_HEALTHY || cell->state == HEALTH_CELL_REMOVED) {
        return HEALTH_HEALTHY;
    }
    if (cell->state == HEALTH_CELL_WEAK || !cell->is_listed) {
        return HEALTH_WEAK;
    }
    return cell->state == HEALTH_CELL_UNKNOWN ? HEALTH_UNKNOWN : HEALTH_DOWN;
}

/* ----------------------------------------------------------------- findings */

static void add_map(struct judgement *j, struct health_cell *cell)
{
    const struct wire_status *master = cell->status;
    const bool differs = master->group_epoch != j->group->epoch || !cell->is_listed;
    /* A seal whose age is known explains a different map, and needs no second look. */
    const bool has_age = master->group_sealed_ms > 0;
    const bool lasts = counts(j, &cell->doubts.map, !has_age && (differs || master->group_sealed),
                              master->group_epoch);
    if (!lasts && master->group_sealed_ms < HEALTH_SETTLE_MS) {
        return;
    }
    if (master->group_sealed) {
        health_add_seal(j->h);
    } else if (cell->is_listed) {
        health_add(j->h, 0,
                   "its map has epoch %" PRIu64 " instead of %" PRIu64
                   "; run `lockctl group move`; if that fails, and the cell with the older map "
                   "runs on an old copy of its disks, stop that cell, run `lockd recover --force "
                   "--config FILE` for one replica, start that one, and readmit it: lockctl group "
                   "add ENDPOINTS",
                   master->group_epoch, j->group->epoch);
    }
    if (!cell->is_listed) {
        health_add(j->h, 0,
                   "the group's map doesn't list this cell, but the cell hasn't noticed; if it was "
                   "removed as lost, stop it at once, because two cells may grant the same lock"
                   "%s%s",
                   health_describe_znodes(master).text,
                   master->znodes > 0 ? ", so keep its stores, or first run `lockctl backup FILE`"
                                      : "");
    }
}

static void add_acls(struct judgement *j, struct health_cell *cell)
{
    const struct health_cell *root = &j->group->cells[0];
    const bool differ = cell->is_listed && cell->has_acls && serves(root) && root->has_acls &&
                        cell->acls_digest != root->acls_digest;
    if (counts(j, &cell->doubts.acls, differ, cell->acls_digest)) {
        health_add(j->h, 0,
                   "its access lists differ from the lists of the root cell %s; to copy them: "
                   "lockctl group move",
                   root->name);
    }
}

/* A link to a cell that serves nothing is left out, because that cell is reported itself. */
static bool is_broken(const struct health_group *group, const struct wire_group_link *link)
{
    for (const struct health_cell *to = group->cells; to < group->cells + group->count; to++) {
        if (to->is_listed && health_is(link->cell, to->name) && verdict_of(to) == HEALTH_DOWN) {
            return false;
        }
    }
    return !health_link_works(link);
}

static bool add_links(struct judgement *j, struct health_cell *cell)
{
    const struct wire_status *master = cell->status;
    bool broken = false;
    for (uint32_t i = 0; i < master->group_links_count; i++) {
        broken = broken || is_broken(j->group, &master->group_links[i]);
    }
    if (!counts(j, &cell->doubts.links, broken, /* value= */ 0)) {
        return false;
    }
    for (uint32_t i = 0; i < master->group_links_count; i++) {
        if (is_broken(j->group, &master->group_links[i])) {
            health_add_link(j->h, master, &master->group_links[i]);
        }
    }
    health_add_unlinked(j->h);
    return true;
}

static void add_serving(struct judgement *j, struct health_cell *cell)
{
    const uint32_t before = j->h->count;
    add_map(j, cell);
    add_acls(j, cell);
    (void)health_add_move(j->h, cell->status);
    (void)health_add_reservation(j->h, cell->status);
    if (add_links(j, cell) || j->h->count > before) {
        cell->state = HEALTH_CELL_WEAK;
    }
    health_add_group_revocations(j->h, j->group, cell->status);
}

static void add_replaced(struct health *h, const struct health_cell *cell)
{
    const struct wire_status *other = cell->status;
    health_add(h, 0,
               "that cell is %.*s with the id %.*s, but the map has the id %s; start the right "
               "cell, and if it has new endpoints: lockctl group add ENDPOINTS",
               health_width(other->cell), other->cell.chars, health_width(other->cell_id),
               other->cell_id.chars, cell->id);
}

static void add_cell(struct judgement *j, struct health_cell *cell)
{
    if (cell->is_detached) {
        health_add(j->h, 0,
                   "restore all cells of that backup, and name them in one command: lockctl group "
                   "add ENDPOINTS...");
        return;
    }
    /* The cell may be electing a master, or the other masters may be about to miss it. */
    const bool unsure = cell->state == HEALTH_CELL_DOWN || cell->state == HEALTH_CELL_WAITING
                            ? cell->status != NULL
                            : cell->state == HEALTH_CELL_UNKNOWN && !cell->refused &&
                                  (cell->status == NULL || !cell->status->serving);
    (void)counts(j, &cell->doubts.master, unsure, /* value= */ 0);
    if (serves(cell)) {
        add_serving(j, cell);
    } else {
        cell->doubts = (struct health_doubts){.master = cell->doubts.master};
    }
    if (cell->state == HEALTH_CELL_REPLACED) {
        add_replaced(j->h, cell);
        return;
    }
    if (cell->status != NULL) {
        (void)health_add_membership(j->h, cell->status);
    }
    for (uint32_t i = cell->own->group_count; i < cell->own->count; i++) {
        health_add(j->h, cell->own->findings[i].replica, "%s", cell->own->findings[i].text);
    }
    j->h->failed = j->h->failed || cell->own->failed;
}

/* ------------------------------------------------------------------ verdict */

static void summarise(struct health *h, const struct health_group *group)
{
    uint32_t listed = 0;
    for (uint32_t i = 0; i < group->count; i++) {
        listed += group->cells[i].is_listed;
    }
    snprintf(h->summary, sizeof h->summary, "group %s, epoch %" PRIu64 ", %" PRIu32 " cell%s",
             group->name, group->epoch, listed, listed == 1 ? "" : "s");
    for (const struct health_cell *cell = group->cells; cell < group->cells + group->count;
         cell++) {
        const enum health_verdict verdict = verdict_of(cell);
        const size_t used = strlen(h->summary);
        if (verdict == HEALTH_HEALTHY) {
            continue;
        }
        snprintf(h->summary + used, sizeof h->summary - used, "%s %s%s is %s",
                 h->verdict == HEALTH_HEALTHY ? ";" : ",", cell->is_listed ? "" : "the former ",
                 cell->name, health_state_word(cell->state));
        if (h->verdict != HEALTH_DOWN && (h->verdict != HEALTH_UNKNOWN || verdict == HEALTH_DOWN)) {
            h->verdict = verdict;
        }
    }
    h->is_unconfirmed = h->verdict == HEALTH_UNKNOWN;
}

bool health_judge_group(struct health *h, const struct health_group *group)
{
    struct judgement j = {.h = h, .group = group, .settled = true};
    health_begin(h, HEALTH_HEALTHY, "%s", "");
    for (uint32_t i = 0; i < group->count; i++) {
        group->cells[i].state = state_of(group, &group->cells[i]);
    }
    for (uint32_t i = 0; i < group->count; i++) {
        const uint32_t first = h->count;
        add_cell(&j, &group->cells[i]);
        for (uint32_t at = first; at < h->count; at++) {
            h->findings[at].cell = i;
        }
    }
    summarise(h, group);
    return j.settled;
}

bool health_cell_has_master(const struct health_cell *cell)
{
    return cell->status != NULL && wire_is_master(cell->status) &&
           !health_is_withheld(cell->status) && cell->state != HEALTH_CELL_REPLACED;
}

const char *health_cell_summary(const struct health_cell *cell)
{
    if (cell->is_detached) {
        return "the map is from a group backup, and has no address for this cell";
    }
    if (cell->state == HEALTH_CELL_REPLACED) {
        return "a different cell answers at its endpoints, so its names are unavailable";
    }
    if (cell->state == HEALTH_CELL_DOWN && cell->status == NULL) {
        return "no replica answers this client or the other cells, so its names are unavailable; "
               "check on its machines whether they are running";
    }
    return cell->own->summary;
}

const char *health_state_word(enum health_state state)
{
    static const char *const words[] = {
        [HEALTH_CELL_HEALTHY] = "healthy",   [HEALTH_CELL_WEAK] = "weak",
        [HEALTH_CELL_DOWN] = "down",         [HEALTH_CELL_UNKNOWN] = "unknown",
        [HEALTH_CELL_RESTORED] = "restored", [HEALTH_CELL_REPLACED] = "replaced",
        [HEALTH_CELL_GIVEN_UP] = "given up", [HEALTH_CELL_REMOVED] = "removed",
        [HEALTH_CELL_WAITING] = "waiting"};
    return words[state];
}
