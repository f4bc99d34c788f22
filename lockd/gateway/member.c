/* SPDX-License-Identifier: Apache-2.0
 *
 * member.c -- translates the replies to changes of the members, and pieces of backups.
 */
#include "lockd/gateway/internal.h"

#include <assert.h>

static_assert((int)WIRE_ADDRESS_MAX == (int)PAXOS_ADDRESS_MAX - 1,
              "paxos/ accepts what the parser accepts");
static_assert((paxos_id)WIRE_REPLICA_MAX == WIRE_REPLICA_MAX, "paxos/ accepts every id");

/* A piece has up to PAXOS_PART_BYTES beyond its first row.  ROW_MAX is the content of the
 * largest file, and far more than the other fields of a row need. */
enum { ROW_MAX = LEASE_CONTENT_MAX + 32 * 1024, REPLY_MAX = 4096 /* JSON around the data. */ };
static_assert((PAXOS_PART_BYTES + ROW_MAX + 2) / 3 * 4 + REPLY_MAX <= WIRE_LINE_MAX,
              "the largest piece fits into a line");

void gateway_put_part(struct gateway *g, const struct service_reply *in, struct wire_reply *out)
{
    const struct paxos_part *part = in->part;
    if (part == NULL) {
        return;
    }
    assert(part->slot != 0);
    g->piece = (struct wire_snapshot_piece){
        .slot = part->slot,
        .position = part->position,
        .digest = part->digest,
        .members_number = part->members.number,
        .at = part->at,
        .next = part->next,
        .total = part->total,
        .cell_level = part->members.level,
        .wrapped = in->wrapped,
        .checksum = part->checksum,
        .data = part->data,
    };
    out->piece = &g->piece;
}

static const char *reason_of(enum paxos_rc rc)
{
    switch (rc) {
#define REASON(name, value, text)                                                              \
    case name:                                                                                 \
        return text;
        PAXOS_RC_MAP(REASON)
#undef REASON
    }
    assert(false && "paxos has no other reason");
    return "";
}

/* WIRE_OVERLOADED asks the client to retry, because the condition will pass.  With any other
 * reason a retry won't help until something else changes. */
void gateway_put_not_possible(enum paxos_rc rc, struct wire_reply *out)
{
    assert(rc != PAXOS_OK);
    out->error = rc == PAXOS_CHANGING || rc == PAXOS_BUSY ? WIRE_OVERLOADED : WIRE_NOT_POSSIBLE;
    static_assert(PAXOS_MEMBERS_MAX == 8, "the message has the limit");
    out->message =
        gateway_text(rc == PAXOS_TOO_MANY ? "a cell has at most 8 members; remove one first"
                                          : reason_of(rc));
}
