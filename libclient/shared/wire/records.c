/* SPDX-License-Identifier: Apache-2.0
 *
 * records.c -- the tables of the objects inside results: a node's metadata, a directory's entry,
 * the result of a transaction's operation, a lock with its claims, and a piece of a snapshot.
 */
#include "libclient/shared/wire/records.h"

#include "libclient/shared/wire/fields_print.h"
#include "libclient/shared/wire/value.h"

/* --------------------------------------------------------------------- nodes */

static bool is_directory(const void *stat)
{
    return ((const struct lease_stat *)stat)->kind == LEASE_DIRECTORY;
}

#define WIRE_RECORD struct lease_stat
WIRE_HOT_TABLE(/* extern */, wire_stat_table,
    .pointer_free = true,
    WIRE_ROWS(
        WIRE_FIELD(ENUM, kind, "kind", REQUIRED, "The node's kind.", .words = &wire_kinds),
        WIRE_FIELD(NUMBER, instance, "instance", REQUIRED,
                   "Greater than the instance of any earlier node of this name."),
        WIRE_FIELD(NUMBER, content_generation, "generation", REQUIRED, "Grows with each write."),
        WIRE_FIELD(NUMBER, lock_generation, "lock_generation", REQUIRED,
                   "Grows whenever the node's lock goes from free to held."),
        WIRE_FIELD(NUMBER, acl_generation, "acl_generation", REQUIRED,
                   "Grows with each change of the node's ACL names."),
        WIRE_FIELD(HEX, checksum, "checksum", REQUIRED, "The checksum of the content."),
        WIRE_FIELD(NUMBER, revision, "revision", REQUIRED,
                   "The revision of the last change of the content or the ACL names."),
        WIRE_FIELD(NUMBER, modified_wall_ms, "modified_ms", REQUIRED,
                   "The Unix time of that change, for information only."),
        WIRE_FIELD(NUMBER, size, "size", REQUIRED, "The size of the content."),
        WIRE_FIELD(NUMBER, children, "children", LENIENT, "The number of a directory's entries.",
                   .print_when = is_directory),
        WIRE_FIELD(NUMBER, lock_token, "lock_token", OPTIONAL,
                   "The fencing token of the current holding, if the node is locked."),
        WIRE_FIELD(BOOL, ephemeral, "ephemeral", OPTIONAL, "The node is ephemeral.")));
#undef WIRE_RECORD

static bool is_readable(const void *child)
{
    return !((const struct lease_child *)child)->denied;
}

/* "denied" is printed after "kind", so the record doesn't have it yet. */
static bool has_denied(const void *child, const struct wire_value *object)
{
    (void)child;
    return wire_is(wire_member(object, "denied"), WIRE_TYPE_TRUE);
}

#define WIRE_RECORD struct lease_child
WIRE_HOT_TABLE(/* extern */, wire_child_table,
    WIRE_ROWS(WIRE_FIELD(TEXT, name, "name", REQUIRED, "The last component of the child's name."),
              WIRE_FIELD(ENUM, stat.kind, "kind", REQUIRED, "The kind of a child that has no stat.",
                         .words = &wire_kinds, WIRE_WITH(denied), .parse_when = has_denied),
              WIRE_FIELD(BOOL, denied, "denied", OPTIONAL, "The client may not read this child."),
              WIRE_OBJECT(wire_stat, stat, "stat", REQUIRED, "The child's metadata.",
                          .when = is_readable)));
#undef WIRE_RECORD

/* -------------------------------------------------------------- transactions */

/* The contents of a transaction have 256 KiB in all.  As base64 they take no more than a third
 * more, so they fit into a line with 128 results, whatever is in them.  As a string they could
 * take twice their size, so a content with many escapes is printed as base64. */
static void print_txn_content(struct wire_output *out, const struct wire_field *field,
                              const void *result)
{
    const struct bytes content = ((const struct wire_result *)result)->content;
    size_t escapes = 0;
    for (size_t at = 0; at < content.size; at++) {
        const char c = content.chars[at];
        escapes += c == '"' || c == '\\' || c == '\n' || c == '\r' || c == '\t';
    }
    if (escapes > content.size / 3) {
        wire_put_comma(out->buffer);
        WIRE_PUT(out->buffer, "\"content_base64\":");
        wire_put_base64(out->buffer, content);
    } else {
        wire_print_member(out, field, result);
    }
}

#define WIRE_RECORD struct wire_result
const struct wire_table wire_result_table = WIRE_TABLE(
    WIRE_OBJECT(wire_stat, stat, "stat", OPTIONAL, "The node's metadata after the operation.",
                WIRE_FLAG(has_stat)),
    WIRE_FIELD(BOOL, created, "created", OPTIONAL, "The operation created the node."),
    WIRE_FIELD(TEXT, name, "name", OPTIONAL, "The name that a numbered node received."),
    WIRE_FIELD(CONTENT, content, "content", OPTIONAL, "The content that a get has read.",
               WIRE_FLAG(has_content), .print = print_txn_content));
#undef WIRE_RECORD

/* --------------------------------------------------------------------- locks */

static bool was_granted(const void *record)
{
    const struct wire_claim *claim = record;
    return claim->held || claim->delayed;
}

#define WIRE_RECORD struct wire_claim
const struct wire_table wire_claim_table = WIRE_TABLE(
    WIRE_FIELD(BOOL, held, "held", REQUIRED, "The session holds the lock."),
    WIRE_FIELD(BOOL, delayed, "delayed", OPTIONAL,
               "The holder has failed, and its lock-delay is running."),
    WIRE_FIELD(MODE, mode, "mode", REQUIRED, "The mode in which the lock is held or awaited."),
    WIRE_FIELD(NUMBER, places, "places", OPTIONAL, "The capacity, if the lock is a semaphore."),
    WIRE_FIELD(HEX, session, "session", REQUIRED, "The session's public id."),
    WIRE_FIELD(TEXT, label, "label", REQUIRED, "The session's label."),
    WIRE_FIELD(NUMBER, handle, "handle", REQUIRED, "The handle that the acquire named."),
    WIRE_FIELD(NUMBER, token, "token", REQUIRED, "The fencing token.", .when = was_granted),
    WIRE_FIELD(NUMBER, delay_ms, "lock_delay_ms", OPTIONAL, "The holder's lock-delay.",
               .print_when = was_granted),
    WIRE_FIELD(NUMBER, left_ms, "left_ms", LENIENT, "How long the lock stays closed.",
               WIRE_WITH(delayed)),
    WIRE_FIELD(NUMBER, since_ms, "since_ms", REQUIRED,
               "The Unix time since which the claim is in this state, for information only."));
#undef WIRE_RECORD

#define WIRE_RECORD struct wire_lock
const struct wire_table wire_lock_table = WIRE_TABLE(
    WIRE_FIELD(TEXT, name, "name", REQUIRED, "The name of the lock's node."),
    WIRE_FIELD(NUMBER, instance, "instance", REQUIRED, "The instance of the lock's node."),
    WIRE_LIST(wire_claim, claims, "claims", REQUIRED,
              "Holders, then failed holders in their lock-delay, then waiters in FIFO order.",
              .cut_at_bytes = WIRE_LIST_BYTES_MAX),
    WIRE_FIELD(BOOL, more, "more", REQUIRED, "The lock has more claims than these.",
               .reports_cut = true));
#undef WIRE_RECORD

/* ----------------------------------------------------------------- snapshots */

static bool is_last_piece(const void *piece)
{
    return ((const struct wire_snapshot_piece *)piece)->next.size == 0;
}

#define WIRE_RECORD struct wire_snapshot_piece
const struct wire_table wire_snapshot_piece_table = WIRE_TABLE(
    WIRE_FIELD(NUMBER, slot, "slot", REQUIRED, "The slot of the snapshot's last command."),
    WIRE_FIELD(NUMBER, position, "position", REQUIRED,
               "The position of the snapshot's last command in its slot."),
    WIRE_FIELD(HEX, digest, "digest", REQUIRED, "The digest of the snapshot's state."),
    WIRE_FIELD(NUMBER, members_number, "members_number", REQUIRED,
               "A number that each change of the members increments."),
    WIRE_FIELD(CUSTOM, at, "at", REQUIRED, "The cursor at which this piece begins.",
               .codec = &wire_snapshot_cursor_codec),
    WIRE_FIELD(CUSTOM, next, "next", OPTIONAL, "The cursor of the next piece, if there is one.",
               .codec = &wire_snapshot_cursor_codec, WIRE_WITH(next.size), .min = 1),
    WIRE_FIELD(HEX, total, "total", REQUIRED, "In the last piece: the sum of all checksums.",
               .when = is_last_piece),
    WIRE_FIELD(NUMBER, cell_level, "cell_level", OPTIONAL,
               "The cell level.  Replicas older than 0.4.0 omit it."),
    WIRE_FIELD(BOOL, wrapped, "wrapped", OPTIONAL, "The rows belong to a wrapper."),
    WIRE_FIELD(HEX, checksum, "checksum", REQUIRED, "The checksum of the data."),
    WIRE_FIELD(BASE64, data, "data", REQUIRED, "The rows of this piece."));
#undef WIRE_RECORD
