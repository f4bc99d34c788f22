/* SPDX-License-Identifier: Apache-2.0
 *
 * remote.c -- see remote.h.
 */
#include "tools/lockctl/commands/group/remote.h"

#include "paxos/base/min_max.h"
#include "paxos/types.h"
#include "tools/lockctl/os/clock.h"
#include "tools/lockctl/output/json_memory.h"

#include <stdio.h>
#include <stdlib.h>

enum {
    PAUSE_MS = 20,
    ANSWER_MS_MAX = 48000, /* See struct master. */
    /* How long to retry while a cell's level (its cluster version) is too low for groups.  A new or
     * restored cell starts at a low level, and raises it right away. */
    LEVEL_MS = 3000,
};

struct remote {
    struct remote *next;
    struct master master;
    char *endpoints;
    uint64_t id; /* The cell's id; 0 until remote_describe() has read it. */
    bool withholds_credential;
    bool reached; /* The cell's master answered the previous request. */
    bool is_obstructed; /* See remote_is_obstructed(). */
    char trouble[CELL_WHY_MAX];
};

void remotes_begin(struct remotes *all, const struct lockctl *ctl)
{
    json_require_memory();
    *all = (struct remotes){.ctl = ctl};
}

static void remote_free(struct remote *r)
{
    master_end(&r->master);
    free(r->endpoints);
    free(r);
}

void remotes_end(struct remotes *all)
{
    while (all->first != NULL) {
        struct remote *r = all->first;
        all->first = r->next;
        remote_free(r);
    }
}

bool remote_use_credential(struct remote *r, bool uses)
{
    r->withholds_credential = !uses;
    return master_connect(&r->master, r->endpoints, uses);
}

bool remote_withholds_credential(const struct remote *r)
{
    return r->withholds_credential;
}

uint64_t remote_credential_id(const struct remote *r)
{
    const char *path = r->master.ctl->credential;
    char text[CREDENTIAL_TEXT + 1], error[CREDENTIAL_ERROR_MAX];
    struct credential_digest digest;
    return path != NULL && credential_read(path, text, error) &&
                   credential_parse(text, strlen(text), &digest)
               ? digest.id
               : 0;
}

struct remote *remote_find(struct remotes *all, uint64_t id, struct bytes endpoints)
{
    struct remote **end = &all->first, *found = NULL;
    for (; *end != NULL; end = &(*end)->next) {
        if (id != 0 && (*end)->id == id) {
            return *end;
        }
        found = group_is_word(endpoints, (*end)->endpoints) ? *end : found;
    }
    struct remote *r = found != NULL ? NULL : calloc(1, sizeof *r);
    if (r == NULL) {
        return found;
    }
    r->master = (struct master){.ctl = all->ctl, .answer_ms_max = ANSWER_MS_MAX};
    r->endpoints =
        strndup(endpoints.size == 0 ? "" : (const char *)endpoints.data, endpoints.size);
    if (r->endpoints == NULL || !remote_use_credential(r, /* uses= */ true)) {
        remote_free(r);
        return NULL;
    }
    if (id != 0) {
        cell_set_from_map(r->master.cell);
    }
    *end = r;
    return r;
}

const char *remote_endpoints(const struct remote *r)
{
    return r->endpoints;
}

const char *remote_trouble(const struct remote *r)
{
    return r->trouble;
}

bool remote_is_refused(const struct remote *r)
{
    return cell_is_refused(r->master.cell, CELL_MASTER);
}

bool remote_is_obstructed(const struct remote *r)
{
    return r->is_obstructed;
}

void remote_report_obstruction(const struct remote *r, struct bytes name)
{
    print_error(r->master.ctl, /* name= */ NULL,
                "can't use the cell%s%.*s: %s; once that is fixed, repeat the command",
                name.size > 0 ? " " : "", (int)name.size,
                name.size > 0 ? (const char *)name.data : "", r->trouble);
}

/* ------------------------------------------------------------------- calls */

static bool is_obstructed(const struct remote *r, size_t endpoint)
{
    return cell_is_refused(r->master.cell, endpoint) ||
           cell_was_turned_away(r->master.cell, endpoint);
}

static bool is_below_groups(const struct wire_request *request, const struct wire_reply *reply)
{
    return reply->error == WIRE_NOT_POSSIBLE ||
           (request->method == OP_CELL_STATUS && reply->error == WIRE_OK &&
            reply->status->level < PAXOS_LEVEL_GROUPS);
}

static bool is_retried(const struct wire_reply *reply)
{
    return reply->error == WIRE_UNKNOWN_OUTCOME || reply->error == WIRE_PAUSED ||
           (reply->error == WIRE_OVERLOADED && reply->quota == NULL);
}

/* Returns false, with the reason in `r->trouble`, if no final answer came. */
static bool call_master(struct remote *r, const struct wire_request *request, uint64_t wait_ms,
                        struct wire_reply *ret_reply)
{
    r->reached = master_call(&r->master, request, clock_now_ms() + wait_ms, is_retried, ret_reply);
    r->is_obstructed =
        r->reached ? ret_reply->error == WIRE_OVERLOADED : is_obstructed(r, CELL_MASTER);
    if (r->reached && is_retried(ret_reply)) {
        snprintf(r->trouble, sizeof r->trouble, "%s: %.*s", r->endpoints,
                 width(ret_reply->message), ret_reply->message.data);
        return false;
    }
    snprintf(r->trouble, sizeof r->trouble, "%s", cell_trouble(r->master.cell, CELL_MASTER));
    return r->reached;
}

static bool call_at_level(struct remote *r, const struct wire_request *request,
                          uint64_t wait_ms, struct wire_reply *ret_reply)
{
    const uint64_t raised_ms = clock_now_ms() + min_of(LEVEL_MS, r->master.ctl->timeout_ms);
    while (call_master(r, request, wait_ms, ret_reply)) {
        if (!is_below_groups(request, ret_reply) || clock_now_ms() >= raised_ms) {
            return true;
        }
        clock_sleep_ms(PAUSE_MS);
    }
    return false;
}

/* Returns true if any replica of the cell responds, even if only to refuse this client. */
static bool any_replica_responds(struct remote *r, uint64_t wait_ms)
{
    struct cell_status s;
    bool any = false;
    r->is_obstructed = false;
    cell_status_take(r->master.cell, clock_now_ms() + wait_ms, &s);
    for (size_t i = 0; i < s.count; i++) {
        any = any || s.views[i].answered || is_obstructed(r, i);
    }
    snprintf(r->trouble, sizeof r->trouble, "%.200s: %.200s", cell_endpoint(r->master.cell, 0),
             s.views[0].trouble);
    cell_status_free(&s);
    return any;
}

bool remote_call(struct remote *r, struct wire_request *request, uint64_t wait_ms,
                 struct wire_reply *ret_reply)
{
    return (r->reached || any_replica_responds(r, wait_ms)) &&
           call_at_level(r, request, wait_ms, ret_reply);
}

enum exit_code remote_ask(struct remote *r, struct wire_request *request,
                          struct wire_reply *ret_reply)
{
    if (call_at_level(r, request, r->master.ctl->timeout_ms, ret_reply)) {
        return EXIT_DONE;
    }
    if (r->reached && r->is_obstructed) {
        remote_report_obstruction(r, /* name= */ bytes_of(NULL, 0));
        return EXIT_UNAVAILABLE;
    }
    return report_no_master(r->master.ctl, /* name= */ NULL, r->trouble, remote_is_refused(r));
}

static enum exit_code refuse_old(const struct remote *r)
{
    print_error(r->master.ctl, /* name= */ NULL,
                "the cell at %s has replicas that are too old for groups; upgrade them first",
                r->endpoints);
    return EXIT_CONFLICT;
}

/* A denial doesn't show whether authentication failed or an ACL denied the request, so this asks
 * the cell for the client's principal. */
static void report_denial(const struct remote *r, const char *why)
{
    const struct lockctl *ctl = r->master.ctl;
    struct wire_request request = remote_request(OP_CLIENT_IDENTIFY);
    struct wire_reply reply;
    const enum cell_outcome outcome =
        cell_call(r->master.cell, CELL_MASTER, &request, clock_now_ms() + ctl->timeout_ms, &reply);
    if (outcome != CELL_ANSWERED || reply.error != WIRE_OK || reply.principal.size == 0) {
        print_error(ctl, /* name= */ NULL, "the cell at %s refuses: %s%s", r->endpoints, why,
                    identity_advice(ctl));
        return;
    }
    print_error(ctl, /* name= */ NULL,
                "the cell at %s refuses: %s; you are %.*s there, and only an administrator may do "
                "this (a principal on the list that the directory acl has for both write and "
                "change); use the certificate or credential of one, or have one add you to that "
                "list",
                r->endpoints, why, width(reply.principal), reply.principal.chars);
}

enum exit_code remote_refused(const struct remote *r, const struct wire_reply *reply)
{
    if (reply->error == WIRE_METHOD_NOT_FOUND || reply->error == WIRE_NOT_POSSIBLE) {
        return refuse_old(r);
    }
    char why[CELL_WHY_MAX];
    snprintf(why, sizeof why, "%.*s", width(reply->message), reply->message.chars);
    if (reply->error == WIRE_DENIED) {
        report_denial(r, why);
        return EXIT_DENIED;
    }
    print_error(r->master.ctl, /* name= */ NULL, "the cell at %s refuses: %s", r->endpoints, why);
    return reply->error == WIRE_OVERLOADED ? EXIT_AGAIN : EXIT_OTHER;
}

enum exit_code remote_describe(struct remote *r, struct remote_facts *ret_facts)
{
    struct wire_request request = remote_request(OP_CELL_STATUS);
    struct wire_reply reply;
    const enum exit_code code = remote_ask(r, &request, &reply);
    if (code != EXIT_DONE || reply.error != WIRE_OK) {
        return code != EXIT_DONE ? code : remote_refused(r, &reply);
    }
    const struct wire_status *status = reply.status;
    if (status->level < PAXOS_LEVEL_GROUPS ||
        !group_parse_number(status->cell_id, 16, &r->id) ||
        r->id == 0) {
        return refuse_old(r);
    }
    *ret_facts = (struct remote_facts){
        .id = r->id, .reservations = status->reservations, .reserved_ms = status->reserved_ms};
    if (status->reservations > 0) {
        snprintf(ret_facts->reserved_home, sizeof ret_facts->reserved_home, "%.*s",
                 width(status->reserved_home), status->reserved_home.chars);
    }
    snprintf(ret_facts->name, sizeof ret_facts->name, "%.*s", width(status->cell),
             status->cell.chars);
    for (uint32_t i = 0; i < status->members_count; i++) {
        const struct bytes client = status->members[i].client;
        const size_t used = strlen(ret_facts->endpoints);
        if (client.size > 0) {
            snprintf(ret_facts->endpoints + used, sizeof ret_facts->endpoints - used, "%s%.*s",
                     used > 0 ? "," : "", width(client), client.chars);
        }
    }
    return EXIT_DONE;
}

bool remote_responds(const struct remotes *all, const char *endpoints)
{
    struct remote r = {.master.ctl = all->ctl};
    const bool responds = master_connect(&r.master, endpoints, /* with_credential= */ false) &&
                          any_replica_responds(&r, CELL_PATIENCE_MS);
    master_end(&r.master);
    return responds;
}

/* Returns 0 if the replica hasn't answered, or hasn't joined a cell yet. */
static uint64_t cell_id_of(const struct view *view)
{
    uint64_t id = 0;
    return view->answered && group_parse_number(bytes_of(view->status->cell_id.chars,
                                                         view->status->cell_id.size),
                                                16, &id)
               ? id
               : 0;
}

const char *remote_foreign_endpoint(struct remote *r)
{
    struct cell_status s;
    const char *foreign = NULL;
    cell_status_take(r->master.cell, clock_now_ms() + r->master.ctl->timeout_ms, &s);
    for (size_t i = 0; i < s.count && foreign == NULL; i++) {
        const uint64_t id = cell_id_of(&s.views[i]);
        if (id != 0 && id != r->id) {
            foreign = cell_endpoint(r->master.cell, i);
        }
    }
    cell_status_free(&s);
    return foreign;
}

bool remote_has_master(struct remote *r, uint64_t id, uint64_t wait_ms, bool *ret_is_invalid)
{
    struct cell_status s;
    bool found = false;
    *ret_is_invalid = false;
    cell_status_take(r->master.cell, clock_now_ms() + wait_ms, &s);
    for (size_t i = 0; i < s.count && !found; i++) {
        *ret_is_invalid |= !s.views[i].answered && cell_has_invalid_certificate(r->master.cell, i);
        found = cell_id_of(&s.views[i]) == id && wire_is_master(s.views[i].status);
    }
    cell_status_free(&s);
    return found;
}
