/* SPDX-License-Identifier: Apache-2.0
 *
 * replies.c -- the replies of a turn, and the memory that they borrow.
 */
#include "lockd/core/base/core.h"
#include "lockd/core/base/exceeded.h"
#include "lockd/core/base/resumption.h"

#include "paxos/base/pure.h"

struct service_reply *reply_add(struct service *s, uint64_t client, uint64_t tag, unsigned op,
                                enum service_outcome outcome)
{
    if (outcome == SERVICE_NOT_MASTER || (outcome == SERVICE_UNKNOWN && s->epoch == 0)) {
        resumption_interrupt(s, client, op);
    }
    s->replies = table_grow(s, s->replies, s->replies_count, &s->replies_capacity,
                            (size_t)s->replies_count + 1, sizeof *s->replies);
    struct service_reply *reply = &s->replies[s->replies_count++];
    *reply = (struct service_reply){
        .client = client,
        .tag = tag,
        .op = (enum operation)op,
        .outcome = outcome,
        .master = outcome == SERVICE_NOT_MASTER ? s->master : 0,
        .group = s->group_name,
        .group_epoch = s->group_epoch,
    };
    return reply;
}

struct service_reply *reply_to(struct service *s, const struct wire_request *request,
                               enum service_outcome outcome)
{
    struct service_reply *reply =
        reply_add(s, request->caller.client, request->caller.tag, request->method, outcome);
    if (outcome == SERVICE_OVERLOADED) {
        exceeded_by_queue(s, reply);
    } else if (outcome == SERVICE_BAD_NAME) {
        exceeded_by_name(s, request->name, reply);
    } else if (outcome == SERVICE_TOO_LARGE &&
               (request->content.size > LEASE_CONTENT_MAX || request->method == OP_NODE_TXN)) {
        /* The parser has checked the other sizes of a transaction. */
        exceeded_set(s, reply, SERVICE_LIMIT_FILE, LEASE_CONTENT_MAX);
    }
    return reply;
}

void refuse_request(struct service *s, const struct wire_request *request, enum lease_rc rc)
{
    reply_to(s, request, SERVICE_REFUSED)->rc = rc;
}

struct service_reply *reply_from_state(struct service *s, uint64_t client, uint64_t tag,
                                       unsigned op, enum lease_rc rc)
{
    const struct lease_position position = lease_position(s->state);
    struct service_reply *reply =
        reply_add(s, client, tag, op, rc == LEASE_OK ? SERVICE_DONE : SERVICE_REFUSED);
    reply->rc = rc;
    reply->epoch = position.epoch;
    reply->revision = position.revision;
    reply->slot = position.slot;
    reply->position = position.position;
    return reply;
}

void reply_is_held(struct service *s, uint64_t client, uint64_t tag)
{
    s->held = table_grow(s, s->held, s->held_count, &s->held_capacity, (size_t)s->held_count + 1,
                         sizeof *s->held);
    s->held[s->held_count++] = (struct service_held){.client = client, .tag = tag};
}

bool has_disconnected(const struct service *s, uint64_t client)
{
    uint32_t low = 0;
    uint32_t high = s->forgotten_count;
    while (low < high) {
        const uint32_t middle = low + (high - low) / 2;
        if (s->forgotten[middle] < client) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low < s->forgotten_count && s->forgotten[low] == client;
}

/* -------------------------------------------------------------- kept memory */

struct kept_bytes {
    struct kept_bytes *next;
    size_t size;
    uint64_t data[]; /* The element type aligns the data for any struct. */
};

void *keep_bytes(struct service *s, size_t size)
{
    struct kept_bytes *kept = table_new(s, 1, sizeof *kept + size);
    kept->next = s->kept;
    kept->size = size;
    s->kept = kept;
    return kept->data;
}

struct bytes keep_copy(struct service *s, struct bytes bytes)
{
    uint8_t *copy = bytes.size == 0 ? NULL : keep_bytes(s, bytes.size);
    if (copy != NULL) {
        memcpy(copy, bytes.data, bytes.size);
    }
    return bytes_of(copy, bytes.size);
}

void replies_recycle(struct service *s)
{
    s->replies_count = s->held_count = 0;
    while (s->kept != NULL) {
        struct kept_bytes *kept = s->kept;
        s->kept = kept->next;
        table_free(s, kept, 1, sizeof *kept + kept->size);
    }
}

/* ------------------------------------------------- the end of a mastership */

struct refusal {
    uint64_t client;
    uint64_t tag;
    unsigned op; /* 0: the client has disconnected. */
};

void reply_not_master(struct service *s, uint64_t client, uint64_t tag, unsigned op)
{
    if (s->replies_count < REPLIES_STEP && s->refusals_count == 0) {
        reply_add(s, client, tag, op, SERVICE_NOT_MASTER);
        return;
    }
    resumption_interrupt(s, client, op);
    s->refusals = table_grow(s, s->refusals, s->refusals_count, &s->refusals_capacity,
                             s->refusals_count + 1, sizeof *s->refusals);
    s->refusals[s->refusals_count++] = (struct refusal){.client = client, .tag = tag, .op = op};
}

static void refusals_free(struct service *s)
{
    table_free(s, s->refusals, s->refusals_capacity, sizeof *s->refusals);
    s->refusals = NULL;
    s->refusals_first = s->refusals_count = s->refusals_capacity = 0;
}

bool refusals_continue(struct service *s)
{
    for (uint32_t i = 0; i < REPLIES_STEP && s->refusals_first < s->refusals_count; i++) {
        const struct refusal *r = &s->refusals[s->refusals_first++];
        if (r->op != 0) {
            reply_add(s, r->client, r->tag, r->op, SERVICE_NOT_MASTER);
        }
    }
    if (s->refusals_first == s->refusals_count) {
        refusals_free(s);
    }
    return s->refusals_count > 0;
}

void refusals_forget(struct service *s)
{
    for (size_t i = s->refusals_first; i < s->refusals_count; i++) {
        if (has_disconnected(s, s->refusals[i].client)) {
            s->refusals[i].op = 0;
        }
    }
}

void replies_free(struct service *s)
{
    replies_recycle(s);
    refusals_free(s);
    table_free(s, s->held, s->held_capacity, sizeof *s->held);
    table_free(s, s->replies, s->replies_capacity, sizeof *s->replies);
}

/* -------------------------------------------------------------------- texts */

const char *service_outcome_text(enum service_outcome outcome)
{
    switch (outcome) {
#define OUTCOME_CASE(name, text)                                                               \
    case name:                                                                                 \
        return text;
        SERVICE_OUTCOME_MAP(OUTCOME_CASE)
#undef OUTCOME_CASE
    }
    return "no such outcome";
}
