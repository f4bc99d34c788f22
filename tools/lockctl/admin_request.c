/* SPDX-License-Identifier: Apache-2.0
 *
 * admin_request.c -- see admin_request.h.
 */
#include "tools/lockctl/admin_request.h"

#include "tools/lockctl/clock.h"
#include "tools/lockctl/follow.h"
#include "tools/lockctl/json_memory.h"

#include <inttypes.h>

enum { PAUSE_MS = 100 };

#define DENIED "not allowed" /* The message of a replica that gives no other reason. */

bool admin_request_use_endpoints(struct admin_request *a, const char *endpoints)
{
    const struct lockctl *ctl = a->ctl;
    const struct link_tls tls = {.context = a->tls,
                                 .name = ctl->tls_name,
                                 .credential = ctl->credential != NULL ? a->credential : NULL};
    struct cell *cell = cell_new(endpoints, &tls, ctl->timeout_ms);
    if (cell != NULL) {
        cell_status_free(&a->cell_status);
        cell_free(a->cell);
        a->cell = cell;
        a->first_master = 0;
    }
    return cell != NULL;
}

bool admin_request_begin(struct admin_request *a, const struct lockctl *ctl)
{
    const struct tls_files files = {.ca = ctl->ca, .cert = ctl->cert, .key = ctl->key};
    char error[TLS_ERROR_MAX] = "out of memory";
    json_require_memory();
    *a = (struct admin_request){.ctl = ctl,
                                .tls = ctl->ca != NULL ? tls_context_new(&files, error) : NULL};
    if ((ctl->ca == NULL || a->tls != NULL) &&
        (ctl->credential == NULL || credential_read(ctl->credential, a->credential, error))) {
        (void)admin_request_use_endpoints(a, ctl->endpoints);
    }
    if (a->cell == NULL) {
        print_error(ctl, /* name= */ NULL, "%s", error);
        tls_context_release(a->tls);
    }
    return a->cell != NULL;
}

void admin_request_end(struct admin_request *a)
{
    cell_status_free(&a->cell_status);
    cell_free(a->cell);
    tls_context_release(a->tls);
}

static void update_status(struct admin_request *a, uint64_t deadline_ms)
{
    cell_status_free(&a->cell_status);
    cell_status_take(a->cell, deadline_ms, &a->cell_status);
    const struct wire_status *master = a->cell_status.master;
    if (a->name != NULL && master != NULL && master->group.size > 0) {
        follow_name(a, deadline_ms);
    }
    if (a->first_master == 0 && a->cell_status.master != NULL) {
        a->first_master = a->cell_status.master->replica;
    }
}

const struct wire_status *admin_request_find_master(struct admin_request *a)
{
    const uint64_t deadline_ms = clock_now_ms() + a->ctl->timeout_ms;
    for (;;) {
        update_status(a, deadline_ms);
        if (a->cell_status.master != NULL || clock_now_ms() >= deadline_ms) {
            return a->cell_status.master;
        }
        clock_sleep_ms(PAUSE_MS);
    }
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
    for (;;) {
        update_status(a, deadline_ms);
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
    if (a->followed[0] != 0) {
        print_error(a->ctl, a->name,
                    "the cell %s should have this name, but doesn't serve it; see: lockctl "
                    "group show",
                    a->followed);
        return EXIT_UNAVAILABLE;
    }
    print_error(a->ctl, /* name= */ NULL,
                "no master serves at any of these endpoints; see: lockctl health");
    return EXIT_UNAVAILABLE;
}

/* --------------------------------------------------------------------- running */

/* The outcome of one attempt. */
enum attempt {
    DONE,
    REFUSED, /* Not executed, and a retry wouldn't help. */
    RETRY,   /* Not executed. */
    UNSURE,  /* It may have been executed. */
};

/* The master's endpoint.  If no master is found, that of any replica that answers: its reply
 * says why this client can't reach the master.  CELL_ENDPOINTS_MAX: no replica answers. */
static size_t choose_endpoint(const struct cell_status *s)
{
    if (s->master != NULL) {
        return s->master_endpoint;
    }
    for (size_t i = 0; i < s->count; i++) {
        if (s->views[i].answered) {
            return i;
        }
    }
    return CELL_ENDPOINTS_MAX;
}

static enum attempt attempt_of(const struct wire_reply *reply)
{
    if (reply->error == WIRE_OK) {
        return DONE;
    }
    if (reply->error == WIRE_UNKNOWN_OUTCOME) {
        return UNSURE;
    }
    /* UNAVAILABLE with the id of a master means that the master has no port for this client, so
     * a retry wouldn't help. */
    const bool temporary = reply->error == WIRE_NOT_MASTER || reply->error == WIRE_OVERLOADED ||
                           reply->error == WIRE_MOVED || reply->error == WIRE_PAUSED ||
                           (reply->error == WIRE_UNAVAILABLE && reply->master_id == 0);
    return temporary ? RETRY : REFUSED;
}

static enum attempt try_once(struct admin_request *a, struct wire_request *request,
                             uint64_t deadline_ms, struct wire_reply *ret_reply)
{
    const size_t endpoint = choose_endpoint(&a->cell_status);
    *ret_reply = (struct wire_reply){.error = WIRE_UNAVAILABLE};
    if (endpoint == CELL_ENDPOINTS_MAX) {
        return RETRY;
    }
    /* A request that is sent just before the deadline needs time for its reply, too.  Otherwise
     * a series of refusals would end with an unknown outcome. */
    const uint64_t least_ms = clock_now_ms() + cell_endpoint_timeout_ms(a->cell);
    switch (cell_call(a->cell, endpoint, request,
                      deadline_ms > least_ms ? deadline_ms : least_ms, ret_reply)) {
    case CELL_NOT_SENT:
        return RETRY;
    case CELL_LOST:
        return UNSURE;
    case CELL_ANSWERED:
        break;
    }
    return attempt_of(ret_reply);
}

static enum exit_code exit_code_of(enum wire_error error)
{
    if (error == WIRE_OVERLOADED) {
        return EXIT_AGAIN;
    }
    if (error == WIRE_UNAVAILABLE || error == WIRE_NOT_MASTER || error == WIRE_MOVED ||
        error == WIRE_PAUSED) {
        return EXIT_UNAVAILABLE;
    }
    return error == WIRE_DENIED           ? EXIT_DENIED
           : error == WIRE_NO_NODE        ? EXIT_NO_NODE
           : error == WIRE_INVALID_PARAMS ? EXIT_USAGE
           : error == WIRE_NOT_POSSIBLE   ? EXIT_CONFLICT
           : error == WIRE_WRONG_KIND     ? EXIT_CONFLICT
                                          : EXIT_OTHER;
}

/* Only the master's own local socket makes this client root. */
static void name_masters_socket(const struct admin_request *a, uint64_t master)
{
    print_error(a->ctl, /* name= */ NULL,
                "only root may, on the machine of the master, replica %" PRIu64
                "%s%s: lockctl --endpoints unix:DATA_DIR/lockd.sock %s ...",
                master, a->followed[0] != 0 ? " of the cell " : "", a->followed,
                a->ctl->command->name);
}

static enum exit_code refuse(const struct admin_request *a, const struct wire_reply *reply)
{
    if (reply->message.size == 0) {
        return admin_request_no_master(a);
    }
    if (reply->error == WIRE_DENIED && text_equals(reply->message, text_of(DENIED))) {
        /* If the user has given another replica's socket, lockctl has sent the request to a
         * port of the master, and got a different principal there. */
        const struct wire_status *master = a->cell_status.master;
        name_masters_socket(a, master != NULL ? master->replica : a->first_master);
        return EXIT_DENIED;
    }
    print_error(a->ctl, /* name= */ NULL, "%.*s%s", width(reply->message), reply->message.data,
                reply->error == WIRE_NOT_POSSIBLE ? "; see: lockctl member list" : "");
    return exit_code_of(reply->error);
}

/* Do the endpoints belong to several cells?  If so, prints which one doesn't fit. */
static bool is_ambiguous(const struct admin_request *a)
{
    for (size_t i = 0; i < a->cell_status.count; i++) {
        const struct view *view = &a->cell_status.views[i];
        if (view->answered && cell_status_is_foreign(a->cell_status.master, view->status)) {
            print_error(a->ctl, /* name= */ NULL,
                        "%s belongs to another cell, %.*s; give endpoints of one cell",
                        cell_endpoint(a->cell, i), width(view->status->cell),
                        view->status->cell.data);
            return true;
        }
    }
    return false;
}

enum exit_code admin_request_run(struct admin_request *a, struct wire_request *request,
                                 admin_request_is_executed *is_executed)
{
    const uint64_t deadline_ms = clock_now_ms() + a->ctl->timeout_ms;
    const bool local = strncmp(a->ctl->endpoints, "unix:", strlen("unix:")) == 0;
    bool unsure = false;
    uint64_t unreached = 0; /* The master that the last reply has named instead. */
    for (;;) {
        struct wire_reply reply;
        update_status(a, deadline_ms);
        if (!unsure && is_ambiguous(a)) {
            return EXIT_USAGE;
        }
        if (unsure && a->cell_status.master != NULL && is_executed(a, request)) {
            return EXIT_DONE;
        }
        const enum attempt outcome = try_once(a, request, deadline_ms, &reply);
        if (outcome == DONE) {
            return EXIT_DONE;
        }
        /* If an earlier attempt was executed after all, the cell refuses later ones.  The next
         * status shows that. */
        if (outcome == REFUSED && !unsure) {
            return refuse(a, &reply);
        }
        unsure = unsure || outcome == UNSURE;
        if (reply.message.size > 0) {
            unreached = reply.error == WIRE_NOT_MASTER ? reply.master_id : 0;
        }
        if (clock_now_ms() >= deadline_ms) {
            if (!unsure && local && unreached != 0) {
                name_masters_socket(a, unreached);
                return EXIT_UNAVAILABLE;
            }
            if (!unsure) {
                return refuse(a, &reply);
            }
            print_error(a->ctl, /* name= */ NULL,
                        "the outcome is unknown: no answer came, and it may or may not have "
                        "been done; look with: lockctl status");
            return EXIT_UNKNOWN;
        }
        clock_sleep_ms(PAUSE_MS);
    }
}
