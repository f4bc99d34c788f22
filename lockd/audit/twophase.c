/* SPDX-License-Identifier: Apache-2.0
 *
 * twophase.c -- writes a participant's audit lines for a cross-cell transaction.
 *
 * Audit lines are normally written with the reply to a client, but a participant sends no such
 * reply.  So it writes them when COMMIT arrives, at which point the decision is final.  The
 * operations haven't been applied yet, so the lines have no revision, and a repeated COMMIT may
 * produce them twice.
 */
#include "lockd/audit/twophase.h"

#include "libclient/shared/wire/text.h"
#include "lockd/audit/line.h"

#include <stdio.h>

static enum operation method_of(const struct lease_command *operation)
{
    return operation->type == LEASE_CMD_PUT       ? OP_NODE_PUT
           : operation->type == LEASE_CMD_CREATE  ? OP_NODE_CREATE
           : operation->type == LEASE_CMD_DELETE  ? OP_NODE_DELETE
           : operation->type == LEASE_CMD_SET_ACL ? OP_NODE_SET_ACL
                                                  : OP_NODE_GET;
}

static void write_operation(struct audit *a, uint64_t client, struct audit_entry entry,
                            const char *sender, struct bytes coordinator,
                            const struct lease_command *operation)
{
    char name[AUDIT_NAME_MAX];
    struct wire_buffer details = {.data = NULL};
    struct wire_request request = {.method = method_of(operation), .parents = operation->parents};
    for (size_t i = 0; i < LEASE_RIGHTS; i++) {
        request.acl[i] = operation->acl[i];
    }
    audit_print_details(&details, /* cell= */ "", &request);
    PUT_STRING(&details, "home", coordinator);
    PUT_STRING(&details, "sender", wire_word(sender));
    snprintf(name, sizeof name, "/ls/local/%.*s", (int)operation->path.size,
             (const char *)operation->path.data);
    entry.name = wire_word(name);
    entry.op = request.method;
    entry.if_generation = operation->if_generation;
    entry.if_instance = operation->if_instance;
    entry.details = bytes_of(details.data, details.failed ? 0 : details.size);
    audit_write(a, client, &entry);
    wire_buffer_free(&details);
}

void audit_twophase(struct audit *a, uint64_t client, const char *sender,
                    const struct lease_state *state, const struct twophase_message *message)
{
    struct lease_reservation r;
    if (a == NULL || message->step != TWOPHASE_COMMIT ||
        !lease_reservation_next(state, message->reservation - 1, &r) ||
        r.number != message->reservation || !twophase_id_equal(r.id, message->id)) {
        return;
    }
    char principal[LEASE_PRINCIPAL_MAX + 1];
    snprintf(principal, sizeof principal, "%.*s", (int)r.principal.size,
             r.principal.size > 0 ? (const char *)r.principal.data : "");
    const struct audit_entry entry = {
        .principal = principal, .method = OP_GROUP_RELAY, .result = "ok", .session = r.session};
    const struct lease_command txn = {.type = LEASE_CMD_TXN, .txn_body = r.share};
    struct lease_txn_reader body = lease_txn_reader_of(&txn);
    for (uint32_t i = 0; i < body.conditions; i++) {
        struct lease_condition condition;
        lease_next_condition(&body, &condition);
    }
    for (uint32_t i = 0; i < body.then + body.otherwise; i++) {
        struct lease_command operation;
        lease_next_operation(&body, &operation);
        if ((i < body.then) == message->succeeded) {
            write_operation(a, client, entry, sender, r.coordinator, &operation);
        }
    }
}
