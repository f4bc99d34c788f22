/* SPDX-License-Identifier: Apache-2.0
 *
 * results.c -- the table of each method's result, and the table of an error's data.  The record
 * of all these tables is a struct wire_reply.
 */
#include "libclient/shared/wire/records.h"

#include "libclient/shared/wire/fields_print.h"
#include "libclient/shared/wire/json.h"

#include <assert.h>

#define WIRE_RECORD struct wire_reply

/* ------------------------------------------------------ rows that replies share */

static void print_index(struct wire_buffer *b, const struct wire_field *field,
                        const void *record)
{
    const struct wire_reply *reply = record;
    (void)field;
    WIRE_PUT(b, "[");
    wire_put_number(b, reply->slot);
    WIRE_PUT(b, ",");
    wire_put_number(b, reply->position);
    WIRE_PUT(b, "]");
}

static bool parse_index(const struct wire_value *value, const struct wire_field *field,
                        void *record)
{
    struct wire_reply *reply = record;
    (void)field;
    return wire_json_pair(value, &reply->slot, &reply->position);
}

static const struct wire_codec index_codec = {
    .print = print_index,
    .parse = parse_index,
    .schema = "{\"type\":\"array\",\"items\":{\"type\":\"integer\",\"minimum\":0},"
              "\"minItems\":2,\"maxItems\":2}",
};

WIRE_HOT_TABLE(static, position,
    .pointer_free = true,
    WIRE_ROWS(WIRE_FIELD(NUMBER, epoch, "epoch", REQUIRED, "The master's epoch."),
              WIRE_FIELD(NUMBER, revision, "revision", REQUIRED, "The revision of the state."),
              WIRE_ROW(CUSTOM, "index", REQUIRED,
                       "The state's last command: its slot, and its position in that slot.",
                       .codec = &index_codec)));

WIRE_HOT_TABLE(static, read_level,
    .pointer_free = true,
    WIRE_ROWS(WIRE_FIELD(ENUM, level, "level", LENIENT,
                         "The read level at which the read was answered.", .words = &wire_levels),
              WIRE_FIELD(NUMBER, age_ms, "age_ms", OPTIONAL,
                         "The state contains everything that was acknowledged this long ago.",
                         WIRE_FLAG(has_age)),
              WIRE_FIELD(NUMBER, cache_number, "cached", OPTIONAL,
                         "The session may cache this answer.  The value is the number of the "
                         "last invalidation before the answer.",
                         WIRE_FLAG(cached))));

#define POSITION(presence)                                                                     \
    WIRE_INCLUDE(position, "index", presence, "The state that the reply is from.",             \
                 WIRE_WITH(has_position), WIRE_FLAG(has_position))
#define GROUP_EPOCH                                                                            \
    WIRE_FIELD(NUMBER, group_epoch, "group_epoch", OPTIONAL,                                   \
               "In a group: the epoch of this cell's map.")
#define ENDPOINTS(of)                                                                          \
    WIRE_FIELD(TEXT, endpoints, "endpoints", OPTIONAL,                                         \
               "The client addresses of the cell in " of ", separated by commas.")
/* The last rows of most results.  No result has `cell` or `ticket`, and only a KeepAlive's result
 * has `bind`. */
#define POSITION_AND_GROUP POSITION(REQUIRED), GROUP_EPOCH
#define READ_LEVEL WIRE_INCLUDE(read_level, "level", LENIENT, "How fresh the answer is.")
#define LINEARIZABLE                                                                           \
    WIRE_ROW(CONSTANT, "level", UNPARSED, "The read level.", .constant = "\"linearizable\"")
#define STAT                                                                                   \
    WIRE_OBJECT(wire_stat, stat, "stat", REQUIRED, "The node's metadata.", WIRE_FLAG(has_stat))
#define LEASE WIRE_FIELD(NUMBER, lease_ms, "lease_ms", REQUIRED, "The granted lease.")
#define CACHE_LEASE WIRE_FIELD(NUMBER, cache_ms, "cache_ms", OPTIONAL, "The cache's lease.")

WIRE_HOT_TABLE(static, only_position, WIRE_ROWS(POSITION_AND_GROUP));

static const struct wire_table unparsed_position = WIRE_TABLE(
    WIRE_INCLUDE(only_position, "index", UNPARSED, "The state that the reply is from."));

static const struct wire_table no_members = {.record_size = sizeof(struct wire_reply)};

/* -------------------------------------------------------------------- errors */

static bool is_lock_delay(const void *reply)
{
    return ((const struct wire_reply *)reply)->error == WIRE_LOCK_DELAY;
}

static bool is_weak_or_cached(const void *record)
{
    const struct wire_reply *reply = record;
    return reply->level != WIRE_LINEARIZABLE || reply->cached;
}

/* Whether the reply can direct the client to another cell of the group: the errors "moved" and
 * "paused" can, and so can the result of a KeepAlive that requests a binding. */
static bool has_directions(const void *record, const struct wire_value *object)
{
    const struct wire_reply *reply = record;
    (void)object;
    return reply->error == WIRE_MOVED || reply->error == WIRE_PAUSED || reply->error == WIRE_OK;
}

static bool has_group_epoch(const void *reply, const struct wire_value *object)
{
    return ((const struct wire_reply *)reply)->has_position || has_directions(reply, object);
}

static const struct wire_table directions = {
    .pointer_free = true,
    WIRE_ROWS(WIRE_FIELD(HEX, cell, "cell", OPTIONAL, "With moved: the id of the cell to ask.",
                         .parse_when = has_directions),
              WIRE_FIELD(HEX, bind, "bind", OPTIONAL,
                         "With paused: the cell to which the client must bind the session.",
                         .parse_when = has_directions),
              WIRE_FIELD(NUMBER, group_epoch, "group_epoch", OPTIONAL,
                         "In a group: the epoch of this cell's map.",
                         .parse_when = has_group_epoch),
              WIRE_FIELD(CUSTOM, ticket, "ticket", OPTIONAL,
                         "With moved: the ticket for group.take at that cell, before the retry.",
                         .codec = &wire_ticket_codec, WIRE_WITH(ticket.number),
                         .parse_when = has_directions)),
};

#define ERROR_WORD(error, code, name, text) [error] = name,
static const struct wire_words errors = {WIRE_WORDS(WIRE_ERROR_MAP(ERROR_WORD))};

const struct wire_table wire_error_data_table = WIRE_TABLE(
    /* reply.c parses the code, because errors from proxies have none. */
    WIRE_FIELD(ENUM, error, "code", UNPARSED, "The error's name.", .words = &errors),
    WIRE_FIELD(TEXT, master, "master", OPTIONAL,
               "With not_master: the master's address for clients, if known."),
    WIRE_FIELD(NUMBER, master_id, "master_id", OPTIONAL, "With not_master: the master's id."),
    WIRE_INCLUDE(read_level, "level", LENIENT, "How fresh the state is that refused a read.",
                 .print_when = is_weak_or_cached),
    POSITION(OPTIONAL),
    WIRE_OBJECT(wire_stat, stat, "stat", OPTIONAL, "The metadata of the node as it is.",
                WIRE_FLAG(has_stat)),
    WIRE_FIELD(NUMBER, retry_ms, "retry_ms", OPTIONAL, "How long to wait before a retry."),
    WIRE_FIELD(BOOL, ending, "ending", OPTIONAL,
               "With session_expired: an operator has ended the session."),
    WIRE_FIELD(NUMBER, left_ms, "left_ms", LENIENT,
               "With lock_delay: how long the lock stays closed.", .print_when = is_lock_delay),
    WIRE_OBJECT(wire_claim, holder, "holder", OPTIONAL, "With lock_delay: the failed holder.",
                .by_pointer = true),
    WIRE_FIELD(NUMBER, places, "places", OPTIONAL, "With conflict: the semaphore's capacity."),
    WIRE_OBJECT(wire_quota, quota, "quota", OPTIONAL,
                "With overloaded: the quota that is reached.", .by_pointer = true),
    WIRE_FIELD(TEXT, refused_part, "part", OPTIONAL,
               "The list of a transaction that caused the error: if, then or else."),
    WIRE_FIELD(NUMBER, refused_place, "place", LENIENT,
               "The index, from 0, of the condition or operation that caused the error.",
               WIRE_WITH(refused_part.size)),
    WIRE_INCLUDE(directions, "cell", LENIENT, "Directions to another cell of the group."),
    ENDPOINTS("`cell` or `bind`"),
    WIRE_INCLUDE(wire_retry_table, "retry", UNPARSED, "How the client should continue."));

/* --------------------------------------------------------------------- nodes */

WIRE_HOT_TABLE(static, node_get,
    WIRE_ROWS(WIRE_FIELD(CONTENT, content, "content", REQUIRED, "The content.",
                         WIRE_FLAG(has_content)),
              STAT, READ_LEVEL, POSITION_AND_GROUP,
              WIRE_FIELD(NUMBER, token, "leader", OPTIONAL,
                         "If requested: the fencing token of the leader, whose value is the "
                         "content.")));

WIRE_HOT_TABLE(static, node_stat,
    WIRE_ROWS(STAT, READ_LEVEL, POSITION_AND_GROUP,
              WIRE_FIELD(TEXT, owner, "owner", OPTIONAL, "The principal that created the node."),
              WIRE_OBJECT(wire_quota, owner_quota, "owner_quota", OPTIONAL, "The owner's quota.",
                          .by_pointer = true),
              WIRE_FIELD(NUMBER, ttl_ms, "ttl_ms", OPTIONAL,
                         "The time after its last write at which the file expires."),
              WIRE_FIELD(NUMBER, ttl_left_ms, "ttl_left_ms", OPTIONAL,
                         "How much of ttl_ms is left; at least 1.  Builds before 0.4.0 omit it."),
              WIRE_OBJECT(wire_quota, quota, "quota", OPTIONAL, "The directory's quota.",
                          .by_pointer = true)));

static const struct wire_table acl_names = WIRE_TABLE(
    WIRE_FIELD(TEXT, acl[0], "read", REQUIRED, "The ACL for reading."),
    WIRE_FIELD(TEXT, acl[1], "write", REQUIRED, "The ACL for writing."),
    WIRE_FIELD(TEXT, acl[2], "change", REQUIRED, "The ACL for changing the ACL names."));

static const struct wire_table node_get_acl = WIRE_TABLE(
    WIRE_ROW(OBJECT, "acl", REQUIRED, "The node's ACL names.  An empty name admits everyone.",
             .table = &acl_names, WIRE_FLAG(has_acl)),
    READ_LEVEL, POSITION_AND_GROUP);

static const struct wire_table node_list = WIRE_TABLE(
    WIRE_LIST(wire_child, children, "entries", REQUIRED, "The children, ordered by name.",
              .cut_at_bytes = WIRE_LIST_BYTES_MAX),
    WIRE_FIELD(BOOL, more, "more", REQUIRED, "Another page follows.", .reports_cut = true),
    WIRE_FIELD(NUMBER, moves, "moves", OPTIONAL,
               "For the root in a group: grows whenever a name migrates to or from this cell."),
    WIRE_FIELD(TEXT, given, "given", OPTIONAL,
               "For the root in a group: a name that has left, and may not have arrived yet."),
    READ_LEVEL, POSITION_AND_GROUP);

WIRE_HOT_TABLE(static, node_put,
    WIRE_ROWS(STAT,
              WIRE_FIELD(BOOL, created, "created", REQUIRED, "This request created the node."),
              POSITION_AND_GROUP));

WIRE_HOT_TABLE(static, node_create,
    WIRE_ROWS(STAT,
              WIRE_FIELD(TEXT, name, "name", OPTIONAL, "The name that a numbered node received."),
              POSITION_AND_GROUP));

static const struct wire_table node_txn = WIRE_TABLE(
    WIRE_FIELD(BOOL, succeeded, "succeeded", REQUIRED, "All conditions held."),
    WIRE_LIST(wire_result, results, "results", REQUIRED, "One for each executed operation."),
    POSITION_AND_GROUP);

/* -------------------------------------------------------- sessions and locks */

static const struct wire_table session_open = WIRE_TABLE(
    WIRE_FIELD(CUSTOM, session, "session", REQUIRED, "The session's key, which is secret.",
               .codec = &wire_session_key_codec, .text = WIRE_AT(secret)),
    WIRE_FIELD(HEX, session, "session_id", UNPARSED, "The session's public id."), LEASE,
    CACHE_LEASE, POSITION_AND_GROUP);

/* A request for a binding is checked like the directions of an error. */
static bool finish_keepalive(struct wire_input *in, const struct wire_value *result, void *reply)
{
    return wire_member(result, "bind") == NULL ||
           wire_parse_members(in, &directions, result, reply);
}

WIRE_HOT_TABLE(static, session_keepalive,
    .finish = finish_keepalive,
    WIRE_ROWS(LEASE, CACHE_LEASE, POSITION(REQUIRED),
              WIRE_FIELD(HEX, bind, "bind", OPTIONAL,
                         "In a group: the cell to which the client must bind the session."),
              GROUP_EPOCH, ENDPOINTS("`bind`")));

static const struct wire_table session_list =
    WIRE_TABLE(WIRE_FIELD(INLINE, sessions, "sessions", REQUIRED, "One page of sessions.",
                          .table = &wire_sessions_table, .by_pointer = true),
               POSITION_AND_GROUP);

static const struct wire_table watch_add = WIRE_TABLE(
    POSITION_AND_GROUP, WIRE_CURSOR("The first cursor of the watches that start now."));

static const struct wire_table cache_begin =
    WIRE_TABLE(WIRE_FIELD(NUMBER, cache_number, "number", REQUIRED,
                          "The number of the last invalidation before this reply."),
               CACHE_LEASE, POSITION_AND_GROUP);

WIRE_HOT_TABLE(static, lock_acquire,
    WIRE_ROWS(WIRE_FIELD(NUMBER, token, "token", REQUIRED, "The fencing token."),
              WIRE_FIELD(TEXT, sequencer, "sequencer", REQUIRED,
                         "NAME:MODE:TOKEN, for lock.check."),
              POSITION_AND_GROUP));

static const struct wire_table lock_check = WIRE_TABLE(
    WIRE_FIELD(BOOL, valid, "valid", REQUIRED, "The lock is still held with this sequencer."),
    LINEARIZABLE, POSITION_AND_GROUP);

/* If the page was cut to fit into the line, the next page begins after the last printed lock. */
static void print_next_page(struct wire_output *out, const struct wire_field *field,
                            const void *record)
{
    const struct wire_reply *reply = record;
    if (out->left_out > 0) {
        wire_print_key(out->buffer, field);
        wire_put_number(out->buffer,
                        reply->locks[reply->locks_count - out->left_out - 1].instance);
    } else if (reply->more) {
        wire_print_member(out, field, reply);
    }
}

static bool has_next_page(const void *reply, const struct wire_value *result)
{
    (void)result;
    return ((const struct wire_reply *)reply)->more;
}

static const struct wire_table lock_list = WIRE_TABLE(
    WIRE_LIST(wire_lock, locks, "locks", REQUIRED, "The named lock, or a page of all locks.",
              .cut_at_bytes = WIRE_LIST_BYTES_MAX),
    WIRE_FIELD(BOOL, more, "more", REQUIRED, "Another page follows.", .reports_cut = true),
    WIRE_FIELD(NUMBER, next_instance, "next", REQUIRED, "The parameter after for the next page.",
               .print = print_next_page, .parse_when = has_next_page),
    LINEARIZABLE, POSITION_AND_GROUP);

/* ------------------------------------------------------- the cell and its group */

static const struct wire_table cell_status =
    WIRE_TABLE(WIRE_FIELD(INLINE, status, "version", REQUIRED, "The replica's status.",
                          .table = &wire_status_table, .by_pointer = true));

/* The limit on an overview's size counts from the start of the result, not of the line. */
static void print_overview(struct wire_output *out, const struct wire_field *field,
                           const void *reply)
{
    out->start = out->buffer->size;
    wire_print_member(out, field, reply);
}

static const struct wire_table cell_overview = WIRE_TABLE(
    WIRE_FIELD(INLINE, overview, "replica", REQUIRED, "What an operator looks at first.",
               .table = &wire_overview_table, .by_pointer = true, .print = print_overview));

static bool has_no_piece(const void *reply)
{
    return ((const struct wire_reply *)reply)->piece == NULL;
}

static bool lacks_stored(const void *reply, const struct wire_value *result)
{
    (void)reply;
    return wire_member(result, "stored") == NULL;
}

static bool finish_backup(struct wire_input *in, const struct wire_value *result, void *reply)
{
    return lacks_stored(reply, result) || wire_is_bool(wire_member(result, "stored")) ||
           wire_refuse_member(in, "stored");
}

static const struct wire_table cell_backup = {
    .finish = finish_backup,
    WIRE_ROWS(WIRE_ROW(CONSTANT, "stored", UNPARSED, "The report of a backup was recorded.",
                       .constant = "true", .print_when = has_no_piece),
              WIRE_FIELD(INLINE, piece, "slot", REQUIRED, "A piece of the snapshot.",
                         .table = &wire_snapshot_piece_table, .by_pointer = true,
                         WIRE_WITH(piece), .parse_when = lacks_stored)),
};

static const struct wire_table member_change =
    WIRE_TABLE(WIRE_FIELD(NUMBER, members_number, "members_number", REQUIRED,
                          "A number that each change of the members increments."));

static const struct wire_table client_identify = WIRE_TABLE(
    WIRE_FIELD(TEXT, principal, "principal", REQUIRED, "The client's principal."),
    WIRE_FIELD(TEXT, identity, "identity", REQUIRED,
               "What determines the principal: port, certificate or credential."),
    WIRE_FIELD(BOOL, is_operator, "operator", OPTIONAL,
               "The principal is in the cell's list of operators."));

static const struct wire_table client_forward = WIRE_TABLE(
    WIRE_FIELD(NUMBER, master_id, "master_id", REQUIRED, "The master, which sends this reply."),
    WIRE_FIELD(NUMBER, via, "via", OPTIONAL, "The replica that forwards the connection, if any."));

static const struct wire_table group_report =
    WIRE_TABLE(WIRE_FIELD(CONTENT, content, "content", REQUIRED, "The cell's binary report.",
                          WIRE_FLAG(has_content)),
               POSITION_AND_GROUP);

/* ------------------------------------------------------------------- methods */

const struct wire_table *wire_method_result(enum operation method)
{
    static const struct wire_table *const tables[] = {
        [OP_NODE_GET] = &node_get,
        [OP_NODE_STAT] = &node_stat,
        [OP_NODE_GET_ACL] = &node_get_acl,
        [OP_NODE_LIST] = &node_list,
        [OP_NODE_PUT] = &node_put,
        [OP_NODE_OPEN] = &node_put,
        [OP_NODE_CREATE] = &node_create,
        [OP_NODE_SET_ACL] = &node_create,
        [OP_NODE_TXN] = &node_txn,
        [OP_NODE_DELETE] = &only_position,
        [OP_NODE_CLOSE] = &only_position,
        [OP_SESSION_OPEN] = &session_open,
        [OP_SESSION_KEEPALIVE] = &session_keepalive,
        [OP_SESSION_LIST] = &session_list,
        [OP_SESSION_CLOSE] = &only_position,
        [OP_SESSION_BIND] = &only_position,
        [OP_SESSION_END] = &only_position,
        [OP_CACHE_BEGIN] = &cache_begin,
        [OP_CACHE_ACK] = &unparsed_position,
        [OP_LOCK_ACQUIRE] = &lock_acquire,
        [OP_LOCK_CHECK] = &lock_check,
        [OP_LOCK_LIST] = &lock_list,
        [OP_LOCK_RELEASE] = &only_position,
        [OP_LOCK_CANCEL] = &only_position,
        [OP_WATCH_ADD] = &watch_add,
        [OP_WATCH_REMOVE] = &only_position,
        [OP_CELL_STATUS] = &cell_status,
        [OP_CELL_OVERVIEW] = &cell_overview,
        [OP_CELL_BACKUP] = &cell_backup,
        [OP_CELL_CONFIGURE] = &only_position,
        [OP_CELL_TRANSFER] = &no_members,
        [OP_MEMBER_ADD] = &member_change,
        [OP_MEMBER_REMOVE] = &member_change,
        [OP_MEMBER_PROMOTE] = &member_change,
        [OP_CLIENT_IDENTIFY] = &client_identify,
        [OP_CLIENT_FORWARD] = &client_forward,
        [OP_GROUP_ORDER] = &group_report,
        [OP_GROUP_QUERY] = &group_report,
        [OP_GROUP_TAKE] = &only_position,
        [OP_GROUP_RELAY] = &unparsed_position,
        [OP_ZNODE_ORDER] = &group_report,
        [OP_ZNODE_QUERY] = &group_report,
    };
    assert((size_t)method < sizeof tables / sizeof tables[0] && tables[method] != NULL);
    return tables[method];
}
