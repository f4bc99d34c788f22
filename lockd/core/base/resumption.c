/* SPDX-License-Identifier: Apache-2.0
 *
 * resumption.c -- see resumption.h.
 */
#include "lockd/core/base/resumption.h"

#include "lease/group/group.h"

#include "paxos/base/min_max.h"
#include "paxos/base/pure.h"

/* A pipeline is shorter than this, so earlier requests aren't searched. */
enum { PREDECESSORS_MAX = 1024 };

struct interrupted {
    struct hash_link by_client;
    uint64_t client;
    uint64_t session, request; /* The session admitted last, and its highest admitted request. */
};

static uint64_t hash_of(const void *context, const struct hash_link *link)
{
    return table_hash_pair(context, HASH_ELEMENT(link, const struct interrupted, by_client)->client,
                           0);
}

static bool has_client(const struct hash_link *link, const void *key)
{
    return HASH_ELEMENT(link, const struct interrupted, by_client)->client ==
           *(const uint64_t *)key;
}

static struct interrupted *find(const struct service *s, uint64_t client)
{
    struct hash_link *link =
        hash_table_find(&s->interrupted, table_hash_pair(s, client, 0), has_client, &client);
    return link == NULL ? NULL : HASH_ELEMENT(link, struct interrupted, by_client);
}

static void drop(struct service *s, struct interrupted *c)
{
    table_remove(s, &s->interrupted, &c->by_client, hash_of);
    module_free(s, c, sizeof *c);
}

void resumption_interrupt(struct service *s, uint64_t client, unsigned op)
{
    if (!operation_is((enum operation)op, OP_IS_NUMBERED)) {
        return;
    }
    struct interrupted *c = find(s, client);
    if (c == NULL) {
        c = module_new(s, sizeof *c);
        c->client = client;
        table_insert(s, &s->interrupted, &c->by_client, hash_of);
    }
    c->session = c->request = 0;
}

static bool acknowledges(const struct wire_request *request, uint64_t number)
{
    for (uint32_t i = 0; i < request->acks_count; i++) {
        if (number >= request->acks[i].first && number <= request->acks[i].last) {
            return true;
        }
    }
    return false;
}

bool resumption_admits(struct service *s, const struct wire_request *request)
{
    struct interrupted *c = find(s, request->caller.client);
    if (c == NULL || request->session == 0 || request->method == OP_LOCK_CANCEL) {
        return true;
    }
    const uint64_t admitted = c->session == request->session ? c->request : 0;
    const uint64_t settled =
        max_of(max_of(admitted, request->ack_floor),
               request->request - min_of(request->request, PREDECESSORS_MAX));
    for (uint64_t number = request->request - 1; number > settled; number--) {
        if (!acknowledges(request, number) &&
            !lease_knows_request(s->state, request->session, number)) {
            return false;
        }
    }
    c->session = request->session;
    c->request = max_of(admitted, request->request);
    return true;
}

void resumption_forget(struct service *s, uint64_t client)
{
    struct interrupted *c = find(s, client);
    if (c != NULL) {
        drop(s, c);
    }
}

void resumption_free(struct service *s)
{
    struct hash_walk walk = {.table = &s->interrupted};
    for (struct hash_link *link; (link = hash_table_next(&walk)) != NULL;) {
        drop(s, HASH_ELEMENT(link, struct interrupted, by_client));
    }
    table_end(s, &s->interrupted);
}
