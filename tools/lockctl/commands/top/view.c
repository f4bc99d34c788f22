/* SPDX-License-Identifier: Apache-2.0
 *
 * view.c -- see view.h.
 *
 * From the top, a page shows the cell's health and its problems, the replicas, and their load.
 * Then come the lists, beginning with the ones that show trouble.  In a group, the health and the
 * lists cover all cells, and a table of the cells precedes the replicas of the endpoints' cell.
 */
#include "tools/lockctl/commands/top/view.h"

#include "tools/lockctl/lockctl.h"

#include <inttypes.h>
#include <stdio.h>

enum {
    FINDINGS_DIVISOR = 4, /* Findings take at most a quarter of the rows. */
    CELLS_DIVISOR = 4,    /* So do the cells of a group. */
    WIDE = 100,           /* With this many columns, a row has room for another name. */
};

/* ------------------------------------------------------------------- pieces */

/* Prints a duration in at most 7 characters. */
static void print_duration(struct frame *f, uint64_t ms)
{
    enum { MINUTE = 60, HOUR = 3600, DAY = 86400 };
    const uint64_t seconds = ms / 1000;
    if (ms < 1000) {
        frame_number(f, 7, "%" PRIu64 " ms", ms);
    } else if (seconds < 10) {
        frame_number(f, 7, "%" PRIu64 ".%" PRIu64 " s", seconds, ms / 100 % 10);
    } else if (seconds < UINT64_C(2) * MINUTE) {
        frame_number(f, 7, "%" PRIu64 " s", seconds);
    } else if (seconds < UINT64_C(2) * HOUR) {
        frame_number(f, 7, "%" PRIu64 " min", seconds / MINUTE);
    } else if (seconds < UINT64_C(2) * DAY) {
        frame_number(f, 7, "%" PRIu64 " h", seconds / HOUR);
    } else {
        frame_number(f, 7, "%" PRIu64 " d", seconds / DAY);
    }
}

enum { OWNER_SIZE = LEASE_LABEL_MAX + 64 };

/* Formats a session's label or, if it has none, its id. */
static void format_owner(uint64_t session, struct bytes label, char ret_text[OWNER_SIZE])
{
    if (label.size > 0) {
        snprintf(ret_text, OWNER_SIZE, "%.*s", width(label), label.chars);
    } else {
        snprintf(ret_text, OWNER_SIZE, "session %016" PRIx64, session);
    }
}

/* ------------------------------------------------------------------- health */

/* Returns the master's status, or else any replica's, or NULL. */
static const struct wire_status *any_status(const struct top_data *data)
{
    const struct wire_status *status = data->status.master;
    for (size_t i = 0; i < data->rows_count && status == NULL; i++) {
        status = data->rows[i].status;
    }
    return status;
}

static void draw_title(struct frame *f, const struct top_data *data, uint64_t late_ms)
{
    char time[32];
    const struct wire_status *status = any_status(data);
    time_text(data->taken_wall_ms, time);
    frame_bold(f);
    frame_addf(f, "%s  ", time);
    if (late_ms > 0) {
        frame_addf(f, "waiting for answers for %" PRIu64 " s  ", late_ms / 1000);
    }
    if (data->group != NULL) {
        frame_addf(f, "group %s", data->group->name);
    } else if (status != NULL) {
        frame_addf(f, "cell ");
        frame_add(f, status->cell);
        if (status->group.size > 0) {
            frame_addf(f, " only, in the group ");
            frame_add(f, status->group);
        }
    }
    frame_addf(f, "%s", f->terminal ? "  (q: quit)" : "");
    frame_end_row(f);
}

static void draw_health(struct frame *f, const struct top_data *data)
{
    const struct health *health = data->group != NULL ? &data->group->health : &data->health;
    char text[HEALTH_TEXT_MAX + 64];
    snprintf(text, sizeof text, "%s: %s", health_word(health->verdict), health->summary);
    frame_wrap(f, text_of(text));
    const unsigned last = f->rows / FINDINGS_DIVISOR + f->row;
    for (uint32_t i = 0; i < health->count; i++) {
        const struct health_finding *finding = &health->findings[i];
        if (f->rows != FRAME_UNLIMITED && f->row >= last) {
            frame_addf(f, "and %" PRIu32 " more: see lockctl health%s", health->count - i,
                       data->group != NULL ? " --group" : "");
            frame_end_row(f);
            return;
        }
        if (data->group != NULL) {
            frame_addf(f, "%s: ", data->group->judged[finding->cell].name);
        }
        if (finding->replica != 0) {
            frame_addf(f, "replica %" PRIu64 " ", finding->replica);
        }
        frame_wrap(f, text_of(finding->text));
    }
}

/* -------------------------------------------------------------------- cells */

static void draw_age(struct frame *f, bool present, uint64_t ms)
{
    if (present) {
        print_duration(f, ms);
    } else {
        frame_number(f, 7, "-");
    }
}

static void draw_cell(struct frame *f, const struct health_cell *cell, unsigned name_width)
{
    const struct wire_status *master = cell->status;
    frame_text(f, name_width, text_of(cell->name));
    frame_text(f, 8, text_of(health_state_word(cell->state)));
    if (health_cell_has_master(cell)) {
        frame_number(f, 8, "%" PRIu64, master->survives);
        frame_number(f, 8, "%" PRIu64, master->sessions);
        frame_number(f, 7, "%" PRIu64, master->locks_held);
        frame_number(f, 7, "%" PRIu64, master->locks_waiting);
        draw_age(f, master->reservations > 0, master->reserved_ms);
        draw_age(f, master->group_move.size > 0, master->group_move_ms);
        if (master->group_move.size > 0) {
            frame_add(f, master->group_move);
        }
    } else {
        frame_add(f, text_of(health_cell_summary(cell)));
    }
    frame_end_row(f);
}

/* If the rows don't suffice for all cells, the healthy ones are left out first. */
static void draw_cells(struct frame *f, const struct top_data *data)
{
    const struct health_group *group = &data->group->group;
    const uint32_t room = f->rows == FRAME_UNLIMITED ? group->count : f->rows / CELLS_DIVISOR;
    uint32_t spare = room, shown = 0;
    size_t name_width = strlen("CELL");
    for (uint32_t i = 0; i < group->count; i++) {
        const size_t size = strlen(group->cells[i].name);
        name_width = size > name_width && size <= f->columns / 4 ? size : name_width;
        spare -= spare > 0 && group->cells[i].state != HEALTH_CELL_HEALTHY;
    }
    frame_end_row(f);
    frame_bold(f);
    frame_text(f, (unsigned)name_width, text_of("CELL"));
    frame_addf(f, "STATE     SURVIVES  SESSIONS     HELD  WAITERS RESERVED     MOVE");
    frame_end_row(f);
    for (uint32_t i = 0; i < group->count && shown < room; i++) {
        const bool healthy = group->cells[i].state == HEALTH_CELL_HEALTHY;
        if (!healthy || spare > 0) {
            draw_cell(f, &group->cells[i], (unsigned)name_width);
            spare -= healthy;
            shown++;
        }
    }
    if (shown < group->count) {
        frame_addf(f, "and %" PRIu32 " more: see lockctl health --group", group->count - shown);
        frame_end_row(f);
    }
}

/* ----------------------------------------------------------------- replicas */

/* Without a master, only the replica itself knows about its log and disk. */
static const struct wire_member *member_of(const struct cell_row *row)
{
    return row->member != NULL || row->status == NULL
               ? row->member
               : cell_status_member(row->status, row->replica);
}

static const char *state_of(const struct cell_row *row, const struct wire_member *member)
{
    if (row->status == NULL) {
        return row->trouble;
    }
    if (row->status->stateless) {
        return row->status->receiving > 0 ? "is fetching the state" : "has no state yet";
    }
    if (member != NULL && (member->low_space || member->low_memory)) {
        return member->low_space ? "its disk is nearly full" : "has little memory left";
    }
    if (member != NULL && member->learner && !member->read_replica) {
        return "is catching up, and isn't a voter yet";
    }
    if (row->status->serving) {
        return "serves";
    }
    if (row->status->master == 0) {
        return "knows no master";
    }
    return member != NULL && member->read_replica ? "follows the master as a read replica"
                                                  : "follows the master";
}

/* Returns a width that fits all endpoints, but is at most a third of the row. */
static unsigned endpoint_width(const struct frame *f, const struct top_data *data)
{
    size_t width = strlen("255.255.255.255:65535");
    for (size_t i = 0; i < data->rows_count; i++) {
        const size_t size = strlen(data->rows[i].endpoint);
        width = size > width && size <= f->columns / 3 ? size : width;
    }
    return (unsigned)width;
}

static void draw_replicas(struct frame *f, const struct top_data *data)
{
    const unsigned endpoint = endpoint_width(f, data);
    const struct wire_status *status = any_status(data);
    frame_end_row(f);
    if (data->group != NULL && status != NULL) {
        frame_addf(f, "the replicas and the load of the cell ");
        frame_add(f, status->cell);
        frame_end_row(f);
    }
    frame_bold(f);
    frame_number(f, 7, "REPLICA");
    frame_text(f, 9, text_of("ROLE"));
    frame_number(f, 7, "BEHIND");
    frame_number(f, 7, "DISK");
    frame_text(f, endpoint, text_of("ENDPOINT"));
    frame_addf(f, "STATE");
    frame_end_row(f);
    for (size_t i = 0; i < data->rows_count; i++) {
        const struct cell_row *row = &data->rows[i];
        const struct wire_member *member = member_of(row);
        if (row->replica != 0) {
            frame_number(f, 7, "%" PRIu64, row->replica);
        } else {
            frame_number(f, 7, "?");
        }
        frame_text(f, 9, row->status == NULL ? text_of("-") : cell_row_role(row));
        if (member != NULL && member->durable_slot > 0) {
            frame_number(f, 7, "%" PRIu64, member->behind);
            print_duration(f, member->disk_ms);
        } else {
            frame_number(f, 7, "-");
            frame_number(f, 7, "-");
        }
        frame_text(f, endpoint, text_of(row->endpoint));
        frame_add(f, text_of(state_of(row, member)));
        frame_end_row(f);
    }
}

/* ------------------------------------------------------------------- totals */

/* Draws the cell's load, and its recent masters. */
static void draw_totals(struct frame *f, const struct top_data *data)
{
    const struct wire_overview *o = data->overview;
    const struct top_rates *rates = &data->rates;
    const struct wire_status *status = data->status.master;
    frame_end_row(f);
    if (rates->known) {
        frame_addf(f,
                   "replica %" PRIu64 ": %.0f reads, %.0f writes, %.0f KeepAlives and %.0f "
                   "events a second",
                   o->replica, rates->reads, rates->writes, rates->keepalives, rates->events);
        frame_end_row(f);
    }
    if (status != NULL && !health_is_withheld(status)) {
        frame_addf(f,
                   "%" PRIu64 " sessions, %" PRIu64 " locks held, %" PRIu64 " awaited, %" PRIu64
                   " in lock-delay",
                   status->sessions, status->locks_held, status->locks_waiting,
                   status->locks_delayed);
        frame_end_row(f);
    }
    for (uint32_t i = 0; o != NULL && i < o->masters_count; i++) {
        char since[32];
        time_text(o->masters[i].since_ms, since);
        frame_addf(f, "%sreplica %" PRIu64 "%s%s", i == 0 ? "masters: " : ", before ",
                   o->masters[i].replica, o->masters[i].since_ms == 0 ? "" : " since ",
                   o->masters[i].since_ms == 0 ? "" : since);
    }
    if (o != NULL && o->masters_count > 0) {
        frame_end_row(f);
    }
    if (o == NULL) {
        frame_wrap(f, text_of(data->trouble));
    } else if (o->partial || data->lists.partial ||
               (o->held_count == 0 && status != NULL && status->locks_held > 0)) {
        frame_wrap(f, text_of("Access lists hide locks and sessions from you. lockctl whoami "
                              "prints your principal."));
    }
}

/* -------------------------------------------------------------------- lists */

/* The lists, in the order in which they are shown. */
enum top_list { AWAITED, HELD, SESSIONS, LISTS };

static uint32_t list_size(const struct wire_overview *o, enum top_list list)
{
    return list == AWAITED ? o->awaited_count
           : list == HELD  ? o->held_count
                           : o->sessions_count;
}

/* How the rest of a row is divided after the numbers: between a name, its owner and, in a wide
 * frame, one more column. */
struct widths {
    unsigned name, owner;
};

static struct widths widths_of(const struct frame *f)
{
    const unsigned room = frame_room(f);
    return f->columns < WIDE ? (struct widths){.name = room * 3 / 5, .owner = room}
                             : (struct widths){.name = room * 2 / 5, .owner = room * 3 / 10};
}

static void draw_list_heading(struct frame *f, enum top_list list)
{
    static const char *const headings[LISTS][6] = {
        [AWAITED] = {"WAIT", "HELD", "WAITERS", "LOCK, LONGEST WAIT FIRST", "HELD BY",
                     "FIRST WAITER"},
        [HELD] = {"HELD", "MODE", "WAITERS", "LOCK, LONGEST-HELD FIRST", "HELD BY",
                  "PRINCIPAL"},
        [SESSIONS] = {"LEFT", "HOLDS", "AWAITS", "SESSION, NEXT TO EXPIRE FIRST", "PRINCIPAL",
                      ""},
    };
    frame_bold(f);
    for (int i = 0; i < 3; i++) {
        frame_number(f, 7, "%s", headings[list][i]);
    }
    const struct widths widths = widths_of(f);
    frame_text(f, widths.name, text_of(headings[list][3]));
    frame_text(f, widths.owner, text_of(headings[list][4]));
    frame_add(f, text_of(headings[list][5]));
    frame_end_row(f);
}

/* Prints the lock's holder and how many others there are, or why there is none. */
static void print_holder(struct frame *f, unsigned columns,
                         const struct wire_overview_lock *lock)
{
    char owner[OWNER_SIZE], text[OWNER_SIZE + 64];
    format_owner(lock->holder.session, lock->holder.label, owner);
    if (!lock->has_holder) {
        snprintf(text, sizeof text, "none: all locks are closed");
    } else if (lock->holder.delayed) {
        snprintf(text, sizeof text, "none: lock-delay of %s", owner);
    } else if (lock->holders > 1) {
        snprintf(text, sizeof text, "%s and %" PRIu64 " more", owner, lock->holders - 1);
    } else {
        snprintf(text, sizeof text, "%s", owner);
    }
    frame_text(f, columns, text_of(text));
}

static void draw_lock(struct frame *f, const struct wire_overview_lock *lock, enum top_list list)
{
    const bool held = lock->has_holder && !lock->holder.delayed;
    const struct wire_overview_claim *waiter = lock->queue_count > 0 ? &lock->queue[0] : NULL;
    if (list == AWAITED) {
        print_duration(f, waiter == NULL ? 0 : waiter->for_ms);
    }
    if (held) {
        print_duration(f, lock->holder.for_ms);
    } else {
        frame_number(f, 7, "-");
    }
    if (list == HELD) {
        frame_number(f, 7, "%s", lock->holder.mode == LEASE_SHARED ? "shared" : "excl");
    }
    frame_number(f, 7, "%" PRIu64, lock->waiters);
    const struct widths widths = widths_of(f);
    frame_text(f, widths.name, lock->name);
    print_holder(f, widths.owner, lock);
    if (list == HELD) {
        frame_add(f, lock->holder.principal);
    } else if (waiter != NULL) {
        char owner[OWNER_SIZE];
        format_owner(waiter->session, waiter->label, owner);
        frame_add(f, text_of(owner));
    }
    frame_end_row(f);
}

static void draw_session(struct frame *f, const struct wire_overview_session *session)
{
    char owner[OWNER_SIZE];
    format_owner(session->session, session->label, owner);
    print_duration(f, session->left_ms);
    frame_number(f, 7, "%" PRIu64, session->held);
    frame_number(f, 7, "%" PRIu64, session->waiting);
    const struct widths widths = widths_of(f);
    frame_text(f, widths.name, text_of(owner));
    frame_text(f, widths.owner, session->principal);
    frame_end_row(f);
}

/* Gives each list a row in turn, until all are complete or no row is left. */
static void share_rows(const struct frame *f, const struct wire_overview *o,
                       uint32_t ret_rows[LISTS])
{
    enum { AROUND = 2 /* A blank row and the heading. */ };
    unsigned left = f->rows == FRAME_UNLIMITED ? UINT32_MAX : f->rows - f->row;
    bool given = true;
    for (int i = 0; i < LISTS; i++) {
        ret_rows[i] = 0;
    }
    while (given) {
        given = false;
        for (int i = 0; i < LISTS; i++) {
            const unsigned needed = ret_rows[i] == 0 ? 1 + AROUND : 1;
            if (ret_rows[i] < list_size(o, (enum top_list)i) && left >= needed) {
                ret_rows[i]++;
                left -= needed;
                given = true;
            }
        }
    }
}

static void draw_lists(struct frame *f, const struct wire_overview *o)
{
    uint32_t rows[LISTS];
    share_rows(f, o, rows);
    for (int i = 0; i < LISTS; i++) {
        if (rows[i] == 0) {
            continue;
        }
        frame_end_row(f);
        draw_list_heading(f, (enum top_list)i);
        const bool cut = rows[i] < list_size(o, (enum top_list)i) || rows[i] > TOP_LIST_SIZE;
        for (uint32_t k = 0; k < rows[i]; k++) {
            if (cut && k > 0 && k + 1 == rows[i]) {
                frame_add(f,
                          text_of(i == SESSIONS ? "and more" : "and more; see: lockctl locks"));
                frame_end_row(f);
            } else if (i == SESSIONS) {
                draw_session(f, &o->sessions[k]);
            } else {
                draw_lock(f, i == HELD ? &o->held[k] : &o->awaited[k], (enum top_list)i);
            }
        }
    }
}

void top_draw(struct frame *f, const struct top_data *data, uint64_t late_ms)
{
    draw_title(f, data, late_ms);
    draw_health(f, data);
    if (data->group != NULL) {
        draw_cells(f, data);
    }
    draw_replicas(f, data);
    draw_totals(f, data);
    if (data->group != NULL) {
        draw_lists(f, &data->lists);
    } else if (data->overview != NULL) {
        draw_lists(f, data->overview);
    }
    frame_end(f);
}
