/* SPDX-License-Identifier: Apache-2.0
 *
 * member.c -- the findings about a cell's part in its group that its own master reports.
 *
 * Most are only warnings in the verdict of the cell, which still survives as many failures as
 * before.  group.c counts them in the verdict of the group.
 */
#include "libclient/shared/health/internal.h"

#include <inttypes.h>
#include <stdio.h>

struct health_znodes health_describe_znodes(const struct wire_status *status)
{
    struct health_znodes znodes = {.text = ""};
    if (status->znodes > 0) {
        snprintf(znodes.text, sizeof znodes.text,
                 "; it has the only copy of %" PRIu64 " znode%s, because znodes never move",
                 status->znodes, status->znodes == 1 ? "" : "s");
    }
    return znodes;
}

bool health_add_membership(struct health *h, const struct wire_status *master)
{
    if (master->group_restored) {
        health_add_command(h,
                           "the cell was restored, and serves no name until its group adds it "
                           "again; run this with a surviving cell, if any, as --endpoints: ",
                           "lockctl group add ENDPOINTS");
    } else if (master->group_given_up && master->znodes > 0) {
        health_add(h, 0,
                   "the group %.*s has given this cell up as lost%s; stop it only after `lockctl "
                   "backup FILE`; unless a restored cell has replaced it, you get its data back if "
                   "you restore that and add it to the group",
                   health_width(master->group), master->group.chars,
                   health_describe_znodes(master).text);
    } else if (master->group_given_up) {
        health_add(h, 0,
                   "the group %.*s has given this cell up as lost: stop it; unless a restored cell "
                   "has replaced it, you get its data back if you first take a backup, and then "
                   "restore that and add it to the group",
                   health_width(master->group), master->group.chars);
    } else if (master->group_removed && !master->group_sealed && master->znodes > 0) {
        health_add(h, 0,
                   "the cell was removed from the group %.*s%s; keep it running while ZooKeeper's "
                   "clients use it; before you stop it, save its data with `lockctl backup FILE`, "
                   "or copy the znodes from its ZooKeeper port to a cell that has none: lockctl "
                   "--endpoints OTHER-CELL znode import HOST:PORT",
                   health_width(master->group), master->group.chars,
                   health_describe_znodes(master).text);
        health_note_command(h, "has none: ");
    } else if (master->group_removed && !master->group_sealed) {
        health_add(h, 0,
                   "the cell was removed from the group %.*s, and only forwards clients: stop "
                   "it when no client, load balancer or DNS name has its endpoints any more; a "
                   "client with --only-given needs the cell that now has its names",
                   health_width(master->group), master->group.chars);
    } else {
        return false;
    }
    return true;
}

void health_add_seal(struct health *h)
{
    health_add_command(h,
                       "the group's map is being changed, so top-level names can't be "
                       "created; if that lasts, finish the change: ",
                       "lockctl group move");
}

bool health_add_move(struct health *h, const struct wire_status *master)
{
    static const char next_step[] = "; if that lasts, and both cells are up, finish the move: ";
    const struct bytes phase = master->group_move, cell = master->group_move_cell;
    const bool incoming = health_is(phase, "receiving") || health_is(phase, "received");
    if (phase.size == 0 ||
        master->group_move_ms < (health_is(phase, "announced") ? ANNOUNCED_MS : HEALTH_SETTLE_MS)) {
        return false;
    }
    health_add(h, 0,
               "a move %s %s%.*s is unfinished, and has been in the phase \"%.*s\" for %.1f "
               "s%slockctl group move",
               incoming ? "from" : "to", cell.size > 0 ? "the cell " : "a lost cell",
               health_width(cell), cell.size > 0 ? cell.chars : "", health_width(phase),
               phase.chars,
               (double)master->group_move_ms / 1000, next_step);
    health_note_command(h, next_step);
    return true;
}

bool health_add_reservation(struct health *h, const struct wire_status *master)
{
    if (master->reservations == 0 || master->reserved_ms < RESERVED_MS) {
        return false;
    }
    const double seconds = (double)master->reserved_ms / 1000;
    if (health_same_text(master->reserved_home, master->cell)) {
        health_add(h, 0,
                   "a cross-cell transaction has reserved names for %.1f s, and this cell "
                   "has not logged its decision yet: check its disks and its log",
                   seconds);
        return true;
    }
    health_add(h, 0,
               "a cross-cell transaction has reserved names for %.1f s, and waits for the "
               "cell %.*s; start that cell, or let the two masters reach each other",
               seconds, health_width(master->reserved_home), master->reserved_home.chars);
    return true;
}

static void add_reason(struct health *h, const struct wire_group_link *link)
{
    health_add(h, 0, "%.*s", health_width(link->reason),
               link->reason.size > 0 ? link->reason.chars : "");
}

void health_add_link(struct health *h, const struct wire_status *master,
                     const struct wire_group_link *link)
{
    /* A transaction may have failed for the same reason, which is then among the warnings. */
    for (uint32_t i = 0; i < master->warnings_count; i++) {
        if (health_same_text(master->warnings[i], link->reason)) {
            return;
        }
    }
    add_reason(h, link);
}

void health_add_unlinked(struct health *h)
{
    health_add(h, 0,
               "while a link to another cell is missing, masters can't finish interrupted "
               "changes, copy access lists, or notice that a cell was given up, and a cell that "
               "restarts entirely may have to wait");
}

bool health_is_shut_out(const struct wire_status *master)
{
    bool found = false;
    for (uint32_t i = 0; i < master->group_links_count; i++) {
        const struct wire_group_link *link = &master->group_links[i];
        found = found || (!health_link_works(link) && !health_is(link->state, "silent"));
    }
    return found;
}

void health_judge_waiting(struct health *h, const struct wire_status *master)
{
    health_begin(h, HEALTH_DOWN,
                 "the cell %.*s was down, and waits until another cell confirms that it is still a "
                 "member of the group %.*s",
                 health_width(master->cell), master->cell.chars, health_width(master->group),
                 master->group.chars);
    for (uint32_t i = 0; i < master->group_links_count; i++) {
        if (!health_link_works(&master->group_links[i])) {
            add_reason(h, &master->group_links[i]); /* This verdict lists no warnings. */
        }
    }
    health_add_command(h,
                       "start the other cells, or repair the links to them; if you can't, and "
                       "nobody has begun to remove or replace this cell, run this with its "
                       "endpoints: ",
                       "lockctl group confirm");
}

void health_add_member(struct health *h, const struct wire_status *master)
{
    bool unlinked = false;
    if (!health_add_membership(h, master) && master->group_sealed) {
        health_add_seal(h);
    }
    (void)health_add_move(h, master);
    (void)health_add_reservation(h, master);
    for (uint32_t i = 0; i < master->group_links_count; i++) {
        if (!health_link_works(&master->group_links[i])) {
            health_add_link(h, master, &master->group_links[i]);
            unlinked = true;
        }
    }
    if (unlinked) {
        health_add_unlinked(h);
    }
    if (unlinked && master->group_never_confirmed) {
        health_add(h, 0,
                   "no other cell has ever confirmed this cell, so if you declare it lost, it must "
                   "never start again");
    }
}
