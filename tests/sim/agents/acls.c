/* SPDX-License-Identifier: Apache-2.0
 *
 * ACLs.  Agents change them, and change which ACLs a node names.  Every answer and event that a
 * replica sends is checked against the rights of the principal that receives it.
 *
 * All principals may always read and write the root, one lock and the elections, so that agents
 * can always make progress.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "lease/state/acl_index.h"
#include "tests/sim/agents/agents_internal.h"
#include "tests/sim/checks/audit.h"
#include "tests/sim/world/sometimes.h"

static const char *const principals[AGENTS_MAX] = {"u0", "u1", "u2"};
static const char *const lists[] = {"x", "y"};

enum { LISTS = sizeof lists / sizeof *lists };

const char *agent_principal(const struct world *w, uint32_t agent)
{
    if (agent == AGENT_TOOL) {
        return principals[0];
    }
    return w->agents->root == agent + 1 ? LEASE_ROOT : principals[agent];
}

static struct bytes text(const char *text)
{
    return bytes_of(text, strlen(text));
}

/* -------------------------------------------------------------------- agents' writes */

/* Writes an ACL that lists some principals, with blanks and comments, and may include another
 * one; or deletes an ACL.  Creates the directory of ACLs if it is missing. */
static void write_acl(struct world *w, uint32_t agent, uint32_t seat)
{
    struct agent *a = &w->agents->all[agent];
    struct rng *rng = &w->agents->rng;
    enum { ONE_IN = 8, LONG_LIST_SEEDS = 4 };
    char name[AGENT_NAME_MAX];
    char content[96 + ACL_INDEXED_MIN];
    const bool creates = model_find(audit_model(w), text("acl")) == NULL;
    const bool deletes = !creates && chance_percent(rng, 5);
    void *context =
        agent_call_begin(w, agent, seat, 0, creates || deletes ? CALL_FILE : CALL_PUT);
    int size = snprintf(content, sizeof content, "s%u", w->agents->calls_count);
    for (uint32_t i = 0; i < AGENTS_MAX; i++) {
        if (chance_percent(rng, 50)) {
            size += snprintf(content + size, sizeof content - (size_t)size,
                             i % 2 == 0 ? "\n %s\t# of us\r" : "\n%s", principals[i]);
        }
    }
    size += snprintf(content + size, sizeof content - (size_t)size, "%s",
                     chance_percent(rng, 10) ? "\n*" : "\n# all");
    if (w->agents->calls_count % 3 == 0) {
        size += snprintf(content + size, sizeof content - (size_t)size, "\nList \t%s",
                         lists[w->agents->calls_count % LISTS]);
    }
    if (w->seed % ONE_IN == LONG_LIST_SEEDS && w->agents->calls_count % 2 == 0) {
        memset(content + size, ' ', ACL_INDEXED_MIN); /* So that the list gets an index. */
        size += ACL_INDEXED_MIN;
    }
    snprintf(name, sizeof name, "/ls/local/acl/%s", lists[rng_below(rng, LISTS)]);
    const struct wire_request request = {
        .method = creates   ? OP_NODE_CREATE
                  : deletes ? OP_NODE_DELETE
                            : OP_NODE_PUT,
        .name = {.chars = creates ? "/ls/local/acl" : name,
                 .size = creates ? strlen("/ls/local/acl") : strlen(name)},
        .kind = creates ? LEASE_DIRECTORY : 0,
        .has_content = !creates && !deletes,
        .content = {.chars = content, .size = creates || deletes ? 0 : (size_t)size},
        .if_generation = LEASE_ANY,
        .if_instance = LEASE_ANY,
    };
    agent_call_within(w, 4000);
    agent_call_begun(w, engine_call(a->engine, agent_now_ms(w, a), a->seats[seat].session,
                                    &request, 4000, agent_call_done, context));
}

/* In one seed of four, half of the changes are of elections instead, and only of the right to
 * change them.  The other seeds go on as they did when some of them were chosen for what
 * happens in them.  With a short history, observers could only guess whether a holder has
 * written its value. */
static void take_election(const struct world *w, struct wire_request *request,
                          char name[AGENT_NAME_MAX])
{
    enum { ONE_IN = 4, ELECTION_SEEDS = 3 };
    const uint32_t number = w->agents->calls_count;
    if (w->seed % ONE_IN != ELECTION_SEEDS || number % 2 != 0 || w->plan.history_bytes > 0) {
        return;
    }
    const char *list = number % 4 == 0 ? "" : lists[number / 4 % LISTS];
    agent_name(agent_names[NAME_ELECTIONS + number / 2 % AGENT_OBSERVERS], name);
    request->name.size = strlen(name);
    request->acl[LEASE_READ] = request->acl[LEASE_WRITE] = (struct bytes){.chars = NULL};
    request->acl[LEASE_CHANGE] = (struct bytes){.chars = list, .size = strlen(list)};
}

/* Changes which ACLs a node names. */
static void set_acls(struct world *w, uint32_t agent, uint32_t seat)
{
    static const char *const nodes[] = {"l1", "l1", "l1",  "a",  "a",   "b",     "p",  "h",
                                        "t",  "d",  "t/e", "s0", "acl", "acl/x", "q/a"};
    struct agent *a = &w->agents->all[agent];
    struct rng *rng = &w->agents->rng;
    char name[AGENT_NAME_MAX];
    agent_name(nodes[rng_below(rng, sizeof nodes / sizeof *nodes)], name);
    struct wire_request request = {
        .method = OP_NODE_SET_ACL,
        .name = {.chars = name, .size = strlen(name)},
        .if_generation = chance_percent(rng, 90) ? LEASE_ANY : rng_below(rng, 3),
        .if_instance = LEASE_ANY,
    };
    for (uint32_t right = 0; right < LEASE_RIGHTS; right++) {
        const uint64_t which = rng_below(rng, 10);
        const char *list = which < 4   ? ""
                           : which < 8 ? lists[rng_below(rng, LISTS)]
                           : which < 9 ? "none"
                                       : NULL;
        const bool open = right == LEASE_CHANGE && chance_percent(rng, 70);
        request.acl[right] = open || list == NULL
                                 ? (struct bytes){.chars = NULL}
                                 : (struct bytes){.chars = list, .size = strlen(list)};
    }
    request.acl[LEASE_READ] =
        request.acl[LEASE_READ].data == NULL && request.acl[LEASE_WRITE].data == NULL
            ? (struct bytes){.chars = ""}
            : request.acl[LEASE_READ];
    take_election(w, &request, name);
    /* "b" is changed in sessions only; see use_names() in seats.c. */
    const bool sessionless = strcmp(name, "/ls/local/b") != 0 && chance_percent(rng, 30);
    void *context = agent_call_begin(w, agent, seat, 0, CALL_RIGHTS);
    agent_call_within(w, 4000);
    agent_call_begun(w, engine_call(a->engine, agent_now_ms(w, a),
                                    sessionless ? NULL : a->seats[seat].session, &request, 4000,
                                    agent_call_done, context));
}

void rights_use(struct world *w, uint32_t agent, uint32_t seat)
{
    const bool any = model_find(audit_model(w), text("acl/x")) != NULL;
    if (!any || chance_percent(&w->agents->rng, 40)) {
        write_acl(w, agent, seat);
    } else {
        set_acls(w, agent, seat);
    }
}

/* ------------------------------------------------------- answers and events of replicas */

static void check_locks(struct world *w, const struct replica *r, const char *principal,
                        const struct service_reply *reply)
{
    /* A reply that has waited behind events shows an earlier state, whose rights are gone. */
    if (reply->revision != lease_position(service_state(r->service)).revision) {
        return;
    }
    for (uint32_t i = 0; i < reply->locks_count; i++) {
        const struct bytes path = reply->locks[i].path;
        if (lease_check_right(service_state(r->service), path, text(principal), LEASE_READ) !=
            LEASE_OK) {
            world_fail(w, "rights",
                       "replica %u lists the lock %.*s to %s, which has no right to read it",
                       r->index + 1, (int)path.size, (const char *)path.data, principal);
        }
    }
}

/* A state that is reported to be at most so old includes all that was acknowledged before. */
static void check_age(struct world *w, const struct replica *r,
                      const struct service_reply *reply)
{
    const struct history_index shown = {.slot = reply->slot, .position = reply->position};
    const uint64_t as_of_us = reads_as_of_us(w, w->now_us, reply->age_ms);
    const struct history_index required = reads_acknowledged_before(w, as_of_us);
    if (reply->has_age && history_index_compare(shown, required) < 0) {
        world_fail(w, "age",
                   "replica %u reports that its state at [%" PRIu64 ",%u] is at most %" PRIu64
                   " ms old, but [%" PRIu64 ",%u] had been acknowledged before that",
                   r->index + 1, shown.slot, shown.position, reply->age_ms, required.slot,
                   required.position);
    }
}

void audit_read(struct world *w, const struct replica *r, const char *principal,
                uint64_t min_revision, const struct service_reply *reply)
{
    if (reply->outcome != SERVICE_DONE && reply->outcome != SERVICE_REFUSED) {
        return;
    }
    if (reply->op == OP_LOCK_LIST) {
        check_locks(w, r, principal, reply);
    }
    sometimes_if(reply->outcome == SERVICE_REFUSED && reply->rc == LEASE_DENIED, right_denied);
    if (reply->level == WIRE_SEQUENTIAL && reply->revision < min_revision) {
        world_fail(w, "session-order",
                   "replica %u answers a sequential read from revision %" PRIu64
                   " after the client had seen %" PRIu64,
                   r->index + 1, reply->revision, min_revision);
    }
    if (reply->level == WIRE_SEQUENTIAL || reply->level == WIRE_STALE) {
        sometimes_if(!r->status.serving, read_of_follower);
        check_age(w, r, reply);
    }
}

/* May the principal read the name, and is it on the last read ACL that the node was given?  This
 * searches history itself instead of its index. */
static bool may_have_contents(const struct lease_state *l, const struct lease_event *event,
                              struct bytes principal)
{
    struct bytes last = event->acl_read;
    if (event->revision > lease_history_floor(l)) {
        struct lease_history_place place = lease_history_seek(l, event->revision - 1);
        for (struct lease_event later; lease_history_next(l, &place, &later);) {
            if (later.change == LEASE_ACL_CHANGED && later.instance == event->instance) {
                last = later.acl_read;
            }
        }
    }
    return lease_check_right(l, event->path, principal, LEASE_READ) == LEASE_OK &&
           lease_acl_lists(l, last, principal);
}

void audit_told(struct world *w, const struct replica *r, const char *principal,
                const struct service_event *event)
{
    if (event->kind == SERVICE_EVENT_CHANGE &&
        !lease_acl_lists(service_state(r->service), event->change->acl_read, text(principal))) {
        world_fail(w, "rights",
                   "replica %u sends %s the event at revision %" PRIu64
                   " of %.*s, which that principal may not read",
                   r->index + 1, principal, event->revision, (int)event->change->path.size,
                   (const char *)event->change->path.data);
    }
    if (event->kind == SERVICE_EVENT_CHANGE &&
        ((event->content && event->change->has_content) ||
         (event->old && event->change->has_old)) &&
        !may_have_contents(service_state(r->service), event->change, text(principal))) {
        world_fail(w, "rights",
                   "replica %u sends %s contents of %.*s from revision %" PRIu64
                   ", which has been closed to that principal",
                   r->index + 1, principal, (int)event->change->path.size,
                   (const char *)event->change->path.data, event->revision);
    }
}
