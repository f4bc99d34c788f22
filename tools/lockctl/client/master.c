/* SPDX-License-Identifier: Apache-2.0
 *
 * master.c -- see master.h.
 */
#include "tools/lockctl/client/master.h"

#include "paxos/base/min_max.h"
#include "tools/lockctl/os/clock.h"
#include "tools/lockctl/output/json_memory.h"

#include <inttypes.h>
#include <stdio.h>

enum {
    PAUSE_MS = 100,
    CALL_PAUSE_MS = 20,
    ANSWER_MS = 1500, /* The value of `answer_ms` after the first timeout. */
    HOPS_MAX = 4,     /* Cells may name each other while the map changes. */
};

bool master_begin(struct master *m, const struct lockctl *ctl)
{
    json_require_memory();
    *m = (struct master){.ctl = ctl};
    if (!master_connect(m, ctl->endpoints, /* with_credential= */ true)) {
        print_error(ctl, /* name= */ NULL, "out of memory");
    }
    return m->cell != NULL;
}

void master_end(struct master *m)
{
    cell_status_free(&m->cell_status);
    cell_free(m->cell);
}

bool master_connect(struct master *m, const char *endpoints, bool with_credential)
{
    struct cell *cell = cell_new(m->ctl, endpoints, with_credential);
    if (cell != NULL) {
        master_end(m);
        m->cell = cell;
        m->first_master = 0;
    }
    return cell != NULL;
}

/* ------------------------------------------------------------ a group's cells */

static bool ask_once(struct master *m, struct wire_request request, uint64_t deadline_ms,
                     struct wire_reply *ret_reply)
{
    request.if_generation = request.if_instance = LEASE_ANY;
    return m->cell_status.master != NULL &&
           cell_call(m->cell, CELL_MASTER, &request, deadline_ms, ret_reply) == CELL_ANSWERED;
}

/* The map is valid until the next request. */
static bool read_map(struct master *m, uint64_t deadline_ms, struct group_map *ret_map)
{
    const struct wire_request get = {.method = OP_NODE_GET,
                                     .name = text_of("/ls/local/" GROUP_FILE)};
    struct wire_reply reply;
    return ask_once(m, get, deadline_ms, &reply) && reply.error == WIRE_OK &&
           group_map_parse(reply.content, ret_map);
}

static struct master_cell copy_of(const struct group_cell *cell)
{
    struct master_cell copy = {.name = ""};
    memcpy(copy.name, cell->name.data, cell->name.size);
    memcpy(copy.endpoints, cell->endpoints.data, cell->endpoints.size);
    return copy;
}

enum exit_code master_list_cells(struct master *m, bool with_others,
                                 struct master_cells *ret_cells)
{
    const struct wire_status *status = master_find(m);
    if (status == NULL) {
        return master_unreached(m);
    }
    *ret_cells = (struct master_cells){.count = 1};
    if (status->group.size == 0) {
        return EXIT_DONE;
    }
    struct master_cell *own = &ret_cells->all[0];
    snprintf(own->name, sizeof own->name, "%.*s", width(status->cell), status->cell.data);
    ret_cells->is_partial = !with_others || cell_is_local(m->cell);
    if (ret_cells->is_partial) {
        return EXIT_DONE;
    }
    struct group_map map;
    if (!read_map(m, clock_now_ms() + m->ctl->timeout_ms, &map)) {
        return master_unreached(m);
    }
    for (uint32_t i = 0; i < map.cells_count; i++) {
        if (!group_is_word(map.cells[i].name, own->name)) {
            ret_cells->all[ret_cells->count++] = copy_of(&map.cells[i]);
        }
    }
    return EXIT_DONE;
}

bool master_go_to(struct master *m, struct master_cells *cells, uint32_t index)
{
    const char *endpoints = index == 0 ? m->ctl->endpoints : cells->all[index].endpoints;
    if (index != cells->at && !master_connect(m, endpoints, /* with_credential= */ true)) {
        print_error(m->ctl, /* name= */ NULL, "the endpoints %s can't be used", endpoints);
        return false;
    }
    cells->at = index;
    return true;
}

/* Connects to the cell `id`, and finds its master.  False: the present cell's map can't be read,
 * or lacks that cell. */
static bool follow_to(struct master *m, uint64_t id, uint64_t deadline_ms)
{
    struct group_map map;
    const struct group_cell *found =
        read_map(m, deadline_ms, &map) ? group_cell_by_id(&map, id) : NULL;
    if (found == NULL) {
        return false;
    }
    const struct master_cell next = copy_of(found);
    memcpy(m->followed, next.name, sizeof m->followed);
    if (!master_connect(m, next.endpoints, /* with_credential= */ true)) {
        return false;
    }
    cell_set_from_map(m->cell);
    cell_status_find_master(m->cell, deadline_ms, &m->cell_status);
    return true;
}

/* Follows redirections to the cell that has `m->name`.  If none is found for now, the status has
 * no master afterwards. */
static void follow_name(struct master *m, uint64_t deadline_ms)
{
    const struct wire_request stat = {.method = OP_NODE_STAT, .name = text_of(m->name)};
    struct wire_reply reply;
    for (int hop = 0; hop < HOPS_MAX && ask_once(m, stat, deadline_ms, &reply); hop++) {
        if (reply.error != WIRE_MOVED && reply.error != WIRE_PAUSED) {
            return;
        }
        const struct wire_request take = {.method = OP_GROUP_TAKE, .ticket = reply.ticket};
        if (reply.error == WIRE_PAUSED || !follow_to(m, reply.cell, deadline_ms) ||
            (take.ticket.number != 0 && !ask_once(m, take, deadline_ms, &reply))) {
            break;
        }
    }
    cell_status_free(&m->cell_status);
}

/* ------------------------------------------------------------------- finding */

static const struct wire_status *find_master(struct master *m, uint64_t deadline_ms)
{
    for (;;) {
        cell_status_free(&m->cell_status);
        cell_status_find_master(m->cell, deadline_ms, &m->cell_status);
        const struct wire_status *master = m->cell_status.master;
        if (master == NULL) {
            return NULL;
        }
        if (m->name != NULL && master->group.size > 0) {
            follow_name(m, deadline_ms);
            master = m->cell_status.master;
        }
        if (master != NULL) {
            m->first_master = m->first_master != 0 ? m->first_master : master->replica;
            return master;
        }
        if (clock_until_ms(deadline_ms) <= PAUSE_MS || cell_is_refused(m->cell, CELL_MASTER)) {
            return NULL;
        }
        clock_sleep_ms(PAUSE_MS);
    }
}

const struct wire_status *master_find(struct master *m)
{
    return find_master(m, clock_now_ms() + m->ctl->timeout_ms);
}

static bool has_answered(const struct cell_status *s, uint64_t replica)
{
    for (size_t i = 0; i < s->count; i++) {
        if (s->views[i].answered && s->views[i].status->replica == replica) {
            return true;
        }
    }
    return false;
}

/* A client without a certificate reaches only the replica of its local socket.  That replica
 * has a later epoch once it has applied the first entry of the next master. */
const struct wire_status *master_find_successor(struct master *m)
{
    const uint64_t deadline_ms = clock_now_ms() + m->ctl->timeout_ms;
    const struct cell_status *s = &m->cell_status;
    const uint64_t old_epoch = s->master != NULL ? s->master->epoch : UINT64_MAX;
    if (!cell_is_local(m->cell)) {
        return find_master(m, deadline_ms);
    }
    for (;;) {
        cell_status_free(&m->cell_status);
        cell_status_take(m->cell, deadline_ms, &m->cell_status);
        for (size_t i = 0; s->master == NULL && i < s->count; i++) {
            const struct wire_status *status = s->views[i].status;
            if (s->views[i].answered && status->epoch > old_epoch && status->master != 0 &&
                !has_answered(s, status->master)) {
                return status;
            }
        }
        if (s->master != NULL || clock_now_ms() >= deadline_ms) {
            return s->master;
        }
        clock_sleep_ms(PAUSE_MS);
    }
}

/* ------------------------------------------------------------------ failures */

enum exit_code master_unreached(const struct master *m)
{
    const char *trouble = cell_trouble(m->cell, CELL_MASTER);
    if (m->followed[0] != 0 && trouble[0] == 0) {
        print_error(m->ctl, m->name,
                    "the cell %s should have this name, but doesn't serve it; see: lockctl "
                    "group show",
                    m->followed);
        return EXIT_UNAVAILABLE;
    }
    char text[GROUP_NAME_MAX + CELL_WHY_MAX + 16];
    snprintf(text, sizeof text, "the cell %s: %s", m->followed, trouble);
    return report_no_master(m->ctl, m->name, m->followed[0] != 0 ? text : trouble,
                            cell_is_refused(m->cell, CELL_MASTER));
}

static enum exit_code exit_code_of(enum wire_error error)
{
    if (error == WIRE_OVERLOADED) {
        return EXIT_AGAIN;
    }
    if (error == WIRE_MOVED || error == WIRE_PAUSED) {
        return EXIT_UNAVAILABLE;
    }
    if (error == WIRE_NO_NODE || error == WIRE_SESSION_EXPIRED) {
        return EXIT_NO_NODE; /* Only session.end gets session_expired. */
    }
    return error == WIRE_DENIED           ? EXIT_DENIED
           : error == WIRE_INVALID_PARAMS ? EXIT_USAGE
           : error == WIRE_NOT_POSSIBLE   ? EXIT_CONFLICT
           : error == WIRE_WRONG_KIND     ? EXIT_CONFLICT
                                          : EXIT_OTHER;
}

enum exit_code master_refused(const struct master *m,
                              const struct wire_reply *reply)
{
    const struct lockctl *ctl = m->ctl;
    const struct wire_status *master = m->cell_status.master;
    char why[CELL_WHY_MAX];
    snprintf(why, sizeof why, "%.*s", width(reply->message), reply->message.data);
    const bool denied = reply->error == WIRE_DENIED && master != NULL;
    if (denied && health_is_withheld(master)) {
        print_error(ctl, /* name= */ NULL, "%s%s", why, identity_advice(ctl));
    } else if (denied && cell_status_denies_without_reason(master)) {
        print_error(ctl, /* name= */ NULL,
                    "%s; only root may do this, on the machine of the master, replica %" PRIu64
                    "%s%s: lockctl --endpoints unix:DATA_DIR/lockd.sock %s ...",
                    why, master->replica, m->followed[0] != 0 ? " of the cell " : "", m->followed,
                    command_name(ctl));
    } else {
        print_error(ctl, /* name= */ NULL, "%s%s", why,
                    reply->error == WIRE_NOT_POSSIBLE ? "; see: lockctl member list"
                    : reply->error == WIRE_METHOD_NOT_FOUND
                        ? "; the cell's version is too old for this command"
                        : "");
    }
    if (reply->error == WIRE_DENIED) {
        master_note_detour(m);
    }
    return exit_code_of(reply->error);
}

void master_note_detour(const struct master *m)
{
    if (cell_detour(m->cell)[0] != 0) {
        print_error(m->ctl, /* name= */ NULL,
                    "this local socket belongs to a follower, so the request went to the port of "
                    "the master, %s; to be root, use the local socket on its machine",
                    cell_detour(m->cell));
    }
}

/* -------------------------------------------------------------------- asking */

static bool attempt(struct master *m, const struct wire_request *request, uint64_t deadline_ms,
                    struct wire_reply *ret_reply)
{
    deadline_ms = max_of(deadline_ms, clock_now_ms() + m->answer_ms);
    const enum cell_outcome outcome =
        cell_call(m->cell, CELL_MASTER, request, deadline_ms, ret_reply);
    if (outcome == CELL_ANSWERED) {
        m->answer_ms -= m->answer_ms / 8; /* It fades once the cell is fast again. */
    } else if (outcome == CELL_LOST && clock_now_ms() >= deadline_ms) {
        m->answer_ms = min_of(2 * m->answer_ms + ANSWER_MS, m->answer_ms_max);
    } else {
        m->answer_ms = 0;
    }
    return outcome == CELL_ANSWERED;
}

bool master_call(struct master *m, const struct wire_request *request, uint64_t deadline_ms,
                 master_is_retried *is_retried, struct wire_reply *ret_reply)
{
    for (;;) {
        const bool answered = attempt(m, request, deadline_ms, ret_reply);
        const bool is_final = answered ? is_retried == NULL || !is_retried(ret_reply)
                                       : cell_is_refused(m->cell, CELL_MASTER);
        if (is_final || clock_until_ms(deadline_ms) <= UINT64_C(2) * CALL_PAUSE_MS) {
            return answered;
        }
        clock_sleep_ms(CALL_PAUSE_MS);
    }
}

enum exit_code master_ask(struct master *m, const struct wire_request *request,
                          struct wire_reply *ret_reply)
{
    const uint64_t deadline_ms = clock_now_ms() + m->ctl->timeout_ms;
    const bool answered = (m->cell_status.master != NULL || find_master(m, deadline_ms) != NULL) &&
                          master_call(m, request, deadline_ms, /* is_retried= */ NULL, ret_reply);
    return answered ? EXIT_DONE : master_unreached(m);
}

/* Do the endpoints belong to several cells?  If so, prints which one doesn't fit. */
static bool is_ambiguous(const struct master *m)
{
    struct cell_status s = {.count = 0};
    bool ambiguous = false;
    if (m->followed[0] == 0 && strchr(m->ctl->endpoints, ',') != NULL) {
        cell_status_take(
            m->cell, clock_now_ms() + min_of(CELL_PATIENCE_MS, m->ctl->timeout_ms / 4), &s);
    }
    for (size_t i = 0; i < s.count && !ambiguous; i++) {
        const struct wire_status *status = s.views[i].status;
        ambiguous =
            s.views[i].answered && cell_status_is_foreign(m->cell_status.master, status);
        if (ambiguous) {
            print_error(m->ctl, /* name= */ NULL,
                        "%s belongs to another cell, %.*s; give endpoints of one cell",
                        cell_endpoint(m->cell, i), width(status->cell), status->cell.data);
        }
    }
    cell_status_free(&s);
    return ambiguous;
}

static bool is_temporary(enum wire_error error)
{
    return error == WIRE_OVERLOADED || error == WIRE_MOVED || error == WIRE_PAUSED;
}

enum exit_code master_change(struct master *m, const struct wire_request *request,
                             master_is_executed *is_executed)
{
    const uint64_t deadline_ms = clock_now_ms() + m->ctl->timeout_ms;
    bool unsure = false; /* An attempt may have been executed. */
    for (bool first = true; find_master(m, deadline_ms) != NULL; first = false) {
        if (first && is_ambiguous(m)) {
            return EXIT_USAGE;
        }
        if (unsure && is_executed != NULL && is_executed(m, request)) {
            return EXIT_DONE;
        }
        /* A request that is sent just before the deadline needs time for its reply, too.
         * Otherwise a series of refusals would end with an unknown outcome. */
        const uint64_t least_ms =
            clock_now_ms() + min_of(CELL_PATIENCE_MS, m->ctl->timeout_ms);
        struct wire_reply reply;
        const enum cell_outcome outcome =
            cell_call(m->cell, CELL_MASTER, request, max_of(deadline_ms, least_ms), &reply);
        if (outcome == CELL_NOT_SENT && clock_now_ms() >= deadline_ms) {
            break;
        }
        if (outcome == CELL_NOT_SENT) {
            clock_sleep_ms(PAUSE_MS);
            continue;
        }
        if (outcome == CELL_ANSWERED && reply.error == WIRE_OK) {
            return EXIT_DONE;
        }
        /* If an earlier attempt was executed after all, the cell refuses later ones.  The next
         * status shows that. */
        unsure = unsure || outcome == CELL_LOST || reply.error == WIRE_UNKNOWN_OUTCOME;
        const bool late = clock_until_ms(deadline_ms) <= UINT64_C(2) * PAUSE_MS;
        if (!unsure && (late || !is_temporary(reply.error))) {
            return master_refused(m, &reply);
        }
        if (late) {
            break;
        }
        clock_sleep_ms(PAUSE_MS);
    }
    if (!unsure) {
        return master_unreached(m);
    }
    print_error(m->ctl, /* name= */ NULL,
                "the outcome is unknown: no answer came, and it may or may not have been done; "
                "check with: lockctl status");
    return EXIT_UNKNOWN;
}
