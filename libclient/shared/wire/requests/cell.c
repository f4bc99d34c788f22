/* SPDX-License-Identifier: Apache-2.0
 *
 * cell.c -- the parameters of the methods that concern a whole cell: its members, settings,
 * backups and clients, and its membership in a group, which shards the namespace.
 */
#include "libclient/shared/wire/requests/params.h"

#include "libclient/shared/address/host_port.h"

#define WIRE_RECORD struct wire_request

/* ------------------------------------------------------------------ members */

/* Is `text` a HOST:PORT without blanks?  A wrong address would stay in the cell until its member
 * is removed. */
static bool is_address(struct bytes text)
{
    const struct host_port address = host_port_split_last(text.chars, text.size);
    return address.host_end > 0 && address.port > 0 && host_port_is_printable(address, "/");
}

#define PARAM_REPLICA(name, presence, doc)                                                     \
    WIRE_FIELD(NUMBER, replica, name, presence, doc, .min = 1, .max = WIRE_REPLICA_MAX,        \
               .hint = ", the id of a replica")

WIRE_PARAMS(OP_MEMBER_ADD, "For operators: adds a replica to the cell.", /* check= */ NULL,
    PARAM_REPLICA("replica", REQUIRED, "The new id, higher than any that the cell has had."),
    WIRE_FIELD(TEXT, address, "address", REQUIRED, "HOST:PORT, where its peers reach the replica.",
               .max = WIRE_ADDRESS_MAX, .is_valid = is_address, .expected = "a HOST:PORT",
               .hint = ", where the other replicas find the new one"),
    WIRE_FIELD(BOOL, read_replica, "read_replica", OPTIONAL,
               "The replica gets no vote, unless it is promoted.  Needs format level 11."));

WIRE_PARAMS(OP_MEMBER_PROMOTE, "For operators: lets a read replica become a voter.",
    /* check= */ NULL, PARAM_REPLICA("replica", REQUIRED, "The read replica."));

WIRE_PARAMS(OP_MEMBER_REMOVE, "For operators: removes a replica from the cell.", /* check= */ NULL,
    PARAM_REPLICA("replica", REQUIRED, "The replica to remove."));

WIRE_PARAMS(OP_CELL_TRANSFER, "For operators: makes the master hand over to another replica.",
    /* check= */ NULL,
    PARAM_REPLICA("to", OPTIONAL, "The successor; by default the one with the most log on disk."));

/* ------------------------------------------------------- reports and settings */

const struct wire_table OP_CELL_STATUS_params = {
    .doc = "Returns this replica's view of the cell.", .record_size = sizeof(WIRE_RECORD)};

WIRE_PARAMS(OP_CELL_OVERVIEW, "Returns the oldest holders and waiters, and other things to watch.",
            /* check= */ NULL, PARAM_LIMIT("The length of each list; by default 20, at most 100."),
            WIRE_FIELD(NUMBER, page_cursor, "quotas_after", OPTIONAL,
                       "`quotas_next` of the previous page.", .min = 1));

WIRE_PARAMS(OP_CLIENT_IDENTIFY, "Shows a credential, or asks for the client's principal.",
    /* check= */ NULL,
    WIRE_FIELD(TEXT, credential, "credential", OPTIONAL, "A credential that the cell has issued.",
               .min = 1, .max = WIRE_CREDENTIAL_MAX));

const struct wire_table OP_CLIENT_FORWARD_params = {
    .doc = "Makes any replica pass the rest of this connection on to the master.",
    .record_size = sizeof(WIRE_RECORD)};

static bool sets_history(const void *record)
{
    return !((const struct wire_request *)record)->sets_quota;
}

static bool check_configure(struct wire_parse *p, const struct wire_value *params, void *record)
{
    struct wire_request *r = record;
    (void)params;
    r->sets_quota = r->history_bytes == 0;
    if ((r->history_bytes != 0) + (r->name.data != NULL) + (r->owner.data != NULL) != 1) {
        return wire_refuse(p, "cell.configure needs the parameter \"history_bytes\" or, for a "
                              "quota, one of \"name\" and \"principal\"");
    }
    if (r->name.data != NULL && r->name.size == 0) {
        return wire_refuse(p, "\"name\" is empty; the root directory is /ls/local");
    }
    return r->sets_quota || (r->quota_nodes == LEASE_ANY && r->quota_bytes == LEASE_ANY) ||
           wire_refuse(p, "\"nodes\" and \"bytes\" require \"name\" or \"principal\", "
                          "whose quota they are");
}

WIRE_PARAMS(OP_CELL_CONFIGURE, "For operators: sets the size of history, or a quota.",
    check_configure,
    PARAM_STRING(name, "name", "Set the quota of this directory."),
    WIRE_FIELD(NUMBER, history_bytes, "history_bytes", LENIENT, "Set the size of history.",
               .min = WIRE_HISTORY_MIN, .max = WIRE_HISTORY_MAX, .print_when = sets_history),
    PARAM_PRINCIPAL("Set the quota of this principal."),
    PARAM_OR_ANY(quota_nodes, "nodes", "The quota's limit on nodes; by default none.",
                 WIRE_WITH(sets_quota)),
    PARAM_OR_ANY(quota_bytes, "bytes", "The quota's limit on content; by default none.",
                 WIRE_WITH(sets_quota)));

/* ------------------------------------------------------------------ backups */

static bool check_backup(struct wire_parse *p, const struct wire_value *params, void *record)
{
    const struct wire_request *r = record;
    (void)params;
    if (r->stored_age_ms != 0 && (r->part_slot != 0 || r->max_level != 0)) {
        return wire_refuse(p, "\"stored_age_ms\" can't be combined with other parameters: a report "
                              "requests no piece");
    }
    return r->part_at.size == 0 || r->part_slot != 0 ||
           wire_refuse(p, "\"at\" goes only with \"slot\": a place is one of a snapshot");
}

WIRE_PARAMS(OP_CELL_BACKUP,
    "For operators: returns a piece of a snapshot, or reports that a backup is stored.",
    check_backup,
    WIRE_FIELD(NUMBER, max_level, "max_level", OPTIONAL,
               "The highest cell level whose rows the client can read.", .min = 1,
               .max = UINT8_MAX, .hint = ", the level of a cell"),
    WIRE_FIELD(NUMBER, stored_age_ms, "stored_age_ms", OPTIONAL,
               "Requests no piece: a backup that began this long ago is verified and stored.",
               .min = 1, .max = WIRE_AGE_MS_MAX),
    WIRE_FIELD(NUMBER, part_slot, "slot", OPTIONAL,
               "To continue a snapshot: `slot` of its first piece.",
               .min = 1, .expected = "the slot of the snapshot's first piece",
               .hint = "; leave it out to begin"),
    WIRE_FIELD(CUSTOM, part_at, "at", LENIENT,
               "To continue a snapshot: `next` of the previous piece.",
               WIRE_WITH(part_at.size), .codec = &wire_snapshot_cursor_codec,
               .expected = "\"next\" of the previous piece, in hexadecimal digits"));

/* ------------------------------------------------------------------- groups */

#define PARAM_MESSAGE(doc)                                                                     \
    WIRE_FIELD(CONTENT, content, "content", REQUIRED, doc, WIRE_FLAG(has_content))

WIRE_PARAMS(OP_GROUP_TAKE, "Completes the migration of a directory to this cell.",
    /* check= */ NULL,
    WIRE_FIELD(CUSTOM, ticket, "ticket", REQUIRED, "`ticket` of the error moved.",
               .codec = &wire_ticket_codec,
               .expected = "the 32 hexadecimal digits from a \"moved\" error"));

WIRE_PARAMS(OP_GROUP_ORDER, "For administrators: executes a command of `lockctl group`.",
    /* check= */ NULL,
    PARAM_MESSAGE("The encoded command."));

WIRE_PARAMS(OP_GROUP_QUERY, "For administrators: answers a query of `lockctl group`.",
    /* check= */ NULL,
    PARAM_MESSAGE("The encoded query."));

WIRE_PARAMS(OP_GROUP_RELAY, "For other cells: delivers a message of a cross-cell transaction.",
    /* check= */ NULL,
    PARAM_MESSAGE("The encoded message."));

/* ------------------------------------------------------------------- znodes */

WIRE_PARAMS(OP_ZNODE_ORDER, "For operators: executes a step of `lockctl znode import`.",
    /* check= */ NULL,
    PARAM_MESSAGE("The encoded order."));

WIRE_PARAMS(OP_ZNODE_QUERY, "For operators: answers a query of `lockctl znode`.",
    /* check= */ NULL,
    PARAM_MESSAGE("The encoded query."));
