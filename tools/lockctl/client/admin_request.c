/* SPDX-License-Identifier: Apache-2.0
 *
 * admin_request.c -- see admin_request.h.
 */
#include "tools/lockctl/client/admin_request.h"

#include "paxos/base/min_max.h"
#include "tools/lockctl/os/clock.h"
#include "tools/lockctl/client/follow.h"
#include "tools/lockctl/output/json_memory.h"

#include <inttypes.h>
#include <stdio.h>

enum { PAUSE_MS = 100 };

bool admin_request_use_endpoints(struct admin_request *a, const char *endpoints)
{
    struct cell *cell = cell_new(a->ctl, endpoints, /* with_credential= */ true);
    if (cell != NULL) {
        admin_request_end(a);
        a->cell = cell;
        a->first_master = 0;
    }
    return cell != NULL;
}

bool admin_request_begin(struct admin_request *a, const struct lockctl *ctl)
{
    json_require_memory();
    *a = (struct admin_request){.ctl = ctl};
    if (!admin_request_use_endpoints(a, ctl->endpoints)) {
        print_error(ctl, /* name= */ NULL, "out of memory");
    }
    return a->cell != NULL;
}

void admin_request_end(struct admin_request *a)
{
    cell_status_free(&a->cell_status);
    cell_free(a->cell);
}

static const struct wire_status *find_master(struct admin_request *a, uint64_t deadline_ms)
{
    for (;;) {
        cell_status_free(&a->cell_status);
        cell_status_find_master(a->cell, deadline_ms, &a->cell_status);
        const struct wire_status *master = a->cell_status.master;
        if (master == NULL) {
            return NULL;
        }
        if (a->name != NULL && master->group.size > 0) {
            follow_name(a, deadline_ms);
            master = a->cell_status.master;
        }
        if (master != NULL) {
            a->first_master = a->first_master != 0 ? a->first_master : master->replica;
            return master;
        }
        if (clock_until_ms(deadline_ms) <= PAUSE_MS || cell_is_refused(a->cell, CELL_MASTER)) {
            return NULL;
        }
        clock_sleep_ms(PAUSE_MS);
    }
}

const struct wire_status *admin_request_find_master(struct admin_request *a)
{
    return find_master(a, clock_now_ms() + a->ctl->timeout_ms);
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
const struct wire_status *admin_request_find_successor(struct admin_request *a)
{
    const uint64_t deadline_ms = clock_now_ms() + a->ctl->timeout_ms;
    const struct cell_status *s = &a->cell_status;
    const uint64_t old_epoch = s->master != NULL ? s->master->epoch : UINT64_MAX;
    if (!cell_is_local(a->cell)) {
        return find_master(a, deadline_ms);
    }
    for (;;) {
        cell_status_free(&a->cell_status);
        cell_status_take(a->cell, deadline_ms, &a->cell_status);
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

enum exit_code admin_request_no_master(const struct admin_request *a)
{
    const char *trouble = cell_trouble(a->cell, CELL_MASTER);
    if (a->followed[0] != 0 && trouble[0] == 0) {
        print_error(a->ctl, a->name,
                    "the cell %s should have this name, but doesn't serve it; see: lockctl "
                    "group show",
                    a->followed);
        return EXIT_UNAVAILABLE;
    }
    char text[GROUP_NAME_MAX + CELL_WHY_MAX + 16];
    snprintf(text, sizeof text, "the cell %s: %s", a->followed, trouble);
    return report_no_master(a->ctl, a->name, a->followed[0] != 0 ? text : trouble,
                            cell_is_refused(a->cell, CELL_MASTER));
}

/* --------------------------------------------------------------------- running */

enum exit_code admin_request_ask(struct admin_request *a, const struct wire_request *request,
                                 struct wire_reply *ret_reply)
{
    const uint64_t deadline_ms = clock_now_ms() + a->ctl->timeout_ms;
    if (a->cell_status.master == NULL && find_master(a, deadline_ms) == NULL) {
        return admin_request_no_master(a);
    }
    enum cell_outcome outcome;
    do {
        outcome = cell_call(a->cell, CELL_MASTER, request, deadline_ms, ret_reply);
    } while (outcome == CELL_LOST && clock_now_ms() < deadline_ms);
    return outcome == CELL_ANSWERED ? EXIT_DONE : admin_request_no_master(a);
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

enum exit_code admin_request_refused(const struct admin_request *a,
                                     const struct wire_reply *reply)
{
    const struct lockctl *ctl = a->ctl;
    const struct wire_status *master = a->cell_status.master;
    char why[CELL_WHY_MAX];
    snprintf(why, sizeof why, "%.*s", width(reply->message), reply->message.chars);
    const bool denied = reply->error == WIRE_DENIED && master != NULL;
    if (denied && health_is_withheld(master)) {
        print_error(ctl, /* name= */ NULL, "%s%s", why, identity_advice(ctl));
    } else if (denied && cell_status_denies_without_reason(master)) {
        print_error(ctl, /* name= */ NULL,
                    "%s; only root may do this, on the machine of the master, replica %" PRIu64
                    "%s%s: lockctl --endpoints unix:DATA_DIR/lockd.sock %s ...",
                    why, master->replica, a->followed[0] != 0 ? " of the cell " : "", a->followed,
                    command_name(ctl));
    } else {
        print_error(ctl, /* name= */ NULL, "%s%s", why,
                    reply->error == WIRE_NOT_POSSIBLE ? "; see: lockctl member list"
                    : reply->error == WIRE_METHOD_NOT_FOUND
                        ? "; the cell's version is too old for this command"
                        : "");
    }
    if (reply->error == WIRE_DENIED) {
        admin_request_note_detour(a);
    }
    return exit_code_of(reply->error);
}

void admin_request_note_detour(const struct admin_request *a)
{
    if (cell_detour(a->cell)[0] != 0) {
        print_error(a->ctl, /* name= */ NULL,
                    "this local socket belongs to a follower, so the request went to the port of "
                    "the master, %s; to be root, use the local socket on its machine",
                    cell_detour(a->cell));
    }
}

/* Do the endpoints belong to several cells?  If so, prints which one doesn't fit. */
static bool is_ambiguous(const struct admin_request *a)
{
    struct cell_status s = {.count = 0};
    bool ambiguous = false;
    if (a->followed[0] == 0 && strchr(a->ctl->endpoints, ',') != NULL) {
        cell_status_take(
            a->cell, clock_now_ms() + min_of(CELL_PATIENCE_MS, a->ctl->timeout_ms / 4), &s);
    }
    for (size_t i = 0; i < s.count && !ambiguous; i++) {
        const struct wire_status *status = s.views[i].status;
        ambiguous =
            s.views[i].answered && cell_status_is_foreign(a->cell_status.master, status);
        if (ambiguous) {
            print_error(a->ctl, /* name= */ NULL,
                        "%s belongs to another cell, %.*s; give endpoints of one cell",
                        cell_endpoint(a->cell, i), width(status->cell), status->cell.chars);
        }
    }
    cell_status_free(&s);
    return ambiguous;
}

static bool is_temporary(enum wire_error error)
{
    return error == WIRE_OVERLOADED || error == WIRE_MOVED || error == WIRE_PAUSED;
}

enum exit_code admin_request_run(struct admin_request *a, struct wire_request *request,
                                 admin_request_is_executed *is_executed)
{
    const uint64_t deadline_ms = clock_now_ms() + a->ctl->timeout_ms;
    bool unsure = false; /* An attempt may have been executed. */
    for (bool first = true; find_master(a, deadline_ms) != NULL; first = false) {
        if (first && is_ambiguous(a)) {
            return EXIT_USAGE;
        }
        if (unsure && is_executed(a, request)) {
            return EXIT_DONE;
        }
        /* A request that is sent just before the deadline needs time for its reply, too.
         * Otherwise a series of refusals would end with an unknown outcome. */
        const uint64_t least_ms =
            clock_now_ms() + min_of(CELL_PATIENCE_MS, a->ctl->timeout_ms);
        struct wire_reply reply;
        const enum cell_outcome outcome =
            cell_call(a->cell, CELL_MASTER, request,
                      deadline_ms > least_ms ? deadline_ms : least_ms, &reply);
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
            return admin_request_refused(a, &reply);
        }
        if (late) {
            break;
        }
        clock_sleep_ms(PAUSE_MS);
    }
    if (!unsure) {
        return admin_request_no_master(a);
    }
    print_error(a->ctl, /* name= */ NULL,
                "the outcome is unknown: no answer came, and it may or may not have been done; "
                "check with: lockctl status");
    return EXIT_UNKNOWN;
}
