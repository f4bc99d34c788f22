/* SPDX-License-Identifier: Apache-2.0
 *
 * notification.c -- the tables of notifications, and their JSON-RPC envelope.
 *
 * A watch.event line can be printed in two halves.  The head names the receiver's watch.  The
 * tail has the event; it is the same for all watches, so the daemon prints it only once.
 */
#include "libclient/shared/wire/fields.h"

#include "libclient/shared/wire/fields_print.h"
#include "libclient/shared/wire/json.h"

#include <assert.h>

/* Most bytes of a cache.invalidate line up to the end of its names, so that the rest still
 * fits. */
enum { NAMES_BYTES_MAX = WIRE_LINE_MAX - 64 };

/* -------------------------------------------------------------------- events */

/* Whether the event describes a node.  A gap, the end of a watch by a migration, and an event of
 * an unknown kind don't. */
static bool has_node(const void *event)
{
    const enum wire_change change = ((const struct wire_event *)event)->change;
    return change != WIRE_GAP && change != WIRE_MOVED_AWAY && change != WIRE_NO_CHANGE;
}

static bool is_coalesced(const void *event)
{
    return ((const struct wire_event *)event)->count > 1;
}

static bool has_name(const void *event)
{
    return has_node(event) || ((const struct wire_event *)event)->name.size > 0;
}

static bool is_known(const void *event, const struct wire_value *object)
{
    (void)object;
    return ((const struct wire_event *)event)->change != WIRE_NO_CHANGE;
}

static bool is_write(const void *event)
{
    const enum wire_change change = ((const struct wire_event *)event)->change;
    return change == WIRE_CREATED || change == WIRE_WRITTEN;
}

/* A directory has a generation and a size only if it has content. */
static bool has_generation(const void *record)
{
    const struct wire_event *event = record;
    return event->kind == LEASE_FILE || event->generation != 0;
}

static bool needs_generation(const void *event, const struct wire_value *object)
{
    return ((const struct wire_event *)event)->kind == LEASE_FILE ||
           wire_member(object, "generation") != NULL;
}

static bool has_token(const void *event)
{
    const enum wire_change change = ((const struct wire_event *)event)->change;
    return change == WIRE_GRANTED || change == WIRE_RELEASED;
}

static bool is_of_lock(const void *event)
{
    return has_token(event) || ((const struct wire_event *)event)->change == WIRE_CONTENDED;
}

static bool lacks_content(const void *event)
{
    return !((const struct wire_event *)event)->has_content;
}

static bool lacks_old_content(const void *event)
{
    return !((const struct wire_event *)event)->has_old;
}

/* Requires the name of an event with a node, and derives the members that the line omits. */
static bool finish_node(struct wire_input *in, const struct wire_value *object, void *record)
{
    struct wire_event *event = record;
    if (wire_member(object, "first_revision") == NULL) {
        event->first_revision = event->revision;
    }
    if (event->has_content && wire_member(object, "content_omitted") == NULL) {
        event->wants_content = true;
    }
    if (event->has_old && wire_member(object, "old_content_omitted") == NULL) {
        event->wants_old = true;
    }
    return event->name.data != NULL || wire_refuse_member(in, "name");
}

#define CHANGE_WORD(change, name) [change] = name,
static const struct wire_words changes = {WIRE_WORDS(WIRE_CHANGE_MAP(CHANGE_WORD)),
                                          .extensible = true};

#define WIRE_RECORD struct wire_event
WIRE_HOT_TABLE(static, event_node,
    .finish = finish_node,
    WIRE_ROWS(
        WIRE_FIELD(ENUM, kind, "node_kind", REQUIRED, "The node's kind.", .words = &wire_kinds),
        WIRE_FIELD(NUMBER, instance, "instance", REQUIRED, "The node's instance."),
        WIRE_FIELD(NUMBER, modified_ms, "modified_ms", REQUIRED,
                   "The Unix time of the change, for information only."),
        WIRE_FIELD(TEXT, principal, "principal", OPTIONAL, "The principal behind the change."),
        WIRE_FIELD(NUMBER, generation, "generation", REQUIRED, "The generation after a write.",
                   .when = is_write, .print_when = has_generation,
                   .parse_when = needs_generation),
        WIRE_FIELD(NUMBER, size, "size", REQUIRED, "The size of the content after a write.",
                   .when = is_write, .print_when = has_generation,
                   .parse_when = needs_generation),
        WIRE_FIELD(BOOL, ephemeral, "ephemeral", OPTIONAL, "The node is ephemeral."),
        WIRE_FIELD(BOOL, more, "more", OPTIONAL,
                   "Further changes have this revision, though perhaps none for this watch."),
        WIRE_FIELD(HEX, session, "session", REQUIRED, "The public id of the claim's session.",
                   .when = is_of_lock),
        WIRE_FIELD(MODE, mode, "mode", REQUIRED, "The claim's mode.", .when = is_of_lock),
        WIRE_FIELD(NUMBER, token, "token", REQUIRED, "The fencing token.", .when = has_token),
        WIRE_FIELD(BOOL, failed, "failed", OPTIONAL,
                   "With released: the session expired.  With deleted: the file expired."),
        WIRE_FIELD(NUMBER, delay_ms, "lock_delay_ms", OPTIONAL,
                   "The lock-delay of a holder that has failed.", .when = is_of_lock),
        WIRE_FIELD(CONTENT, content, "content", OPTIONAL, "The content after the change.",
                   WIRE_FLAG(has_content)),
        WIRE_FIELD(BOOL, wants_content, "content_omitted", OPTIONAL,
                   "The watch requested the content, but the event doesn't have it.",
                   .print_when = lacks_content),
        WIRE_FIELD(CONTENT, old, "old_content", OPTIONAL, "The content before the change.",
                   WIRE_FLAG(has_old)),
        WIRE_FIELD(BOOL, wants_old, "old_content_omitted", OPTIONAL,
                   "The watch requested the old content, but the event doesn't have it.",
                   .print_when = lacks_old_content)));

WIRE_HOT_TABLE(static, wire_event_table,
    WIRE_ROWS(
        WIRE_FIELD(ENUM, change, "kind", REQUIRED, "What happened.", .words = &changes),
        WIRE_FIELD(NUMBER, revision, "revision", REQUIRED, "The revision of the change."),
        WIRE_FIELD(NUMBER, first_revision, "first_revision", LENIENT,
                   "The revision of the first of several coalesced changes.",
                   .print_when = is_coalesced, .when = has_node),
        WIRE_FIELD(NUMBER, count, "count", OPTIONAL, "The number of coalesced changes.",
                   .unset = 1, WIRE_WITH(count), .when = has_node),
        WIRE_FIELD(TEXT, name, "name", LENIENT,
                   "The node's name.  A gap has one only after a migration: the top-level name.",
                   .print_when = has_name, .parse_when = is_known),
        WIRE_INCLUDE(event_node, "node_kind", REQUIRED, "The changed node.", .when = has_node),
        WIRE_CURSOR("If the watch has a cursor: the one that resumes it after this event.")));
#undef WIRE_RECORD

/* ------------------------------------------------------------- notifications */

#define WIRE_RECORD struct wire_notification

/* The client ignores an event of a kind that only a newer cell knows. */
static bool finish_event(struct wire_input *in, const struct wire_value *params, void *record)
{
    struct wire_notification *n = record;
    (void)in;
    (void)params;
    n->notice = n->event.change == WIRE_NO_CHANGE ? WIRE_NO_NOTICE : n->notice;
    return true;
}

static const struct wire_table watch_event = {
    .doc = "Reports a change of a watched node, or a gap in the changes.",
    .finish = finish_event,
    WIRE_ROWS(WIRE_FIELD(NUMBER, watch, "watch", REQUIRED, "The id of the client's watch."),
              WIRE_OBJECT(wire_event, event, "event", REQUIRED, "The change.")),
};

static const struct wire_table watch_progress = {
    .doc = "Reports how far the watches of a quiet connection have come.",
    WIRE_ROWS(WIRE_FIELD(NUMBER, revision, "revision", REQUIRED,
                         "The connection has received all events up to this revision."),
              WIRE_CURSOR("The new cursor of all watches that the connection has set.")),
};

static const struct wire_table watch_end = {
    .doc = "Reports that all watches of the connection have ended.",
    WIRE_ROWS(WIRE_ROW(CONSTANT, "code", UNPARSED, "Why the connection's watches have ended.",
                       .constant = "\"not_master\""),
              WIRE_FIELD(TEXT, master, "master", OPTIONAL,
                         "The master's address for clients, if known."),
              WIRE_FIELD(NUMBER, master_id, "master_id", OPTIONAL, "The master's id, if known.")),
};

static bool lists_names(const void *notification)
{
    return !((const struct wire_notification *)notification)->all;
}

/* Prints "all" instead of the names if there are none or they don't fit into the line.  A client
 * may always drop more than necessary. */
static void print_names(struct wire_output *out, const struct wire_field *field,
                        const void *record)
{
    const struct wire_notification *n = record;
    const size_t names_start = out->buffer->size;
    wire_print_member(out, field, n);
    if (n->names_count == 0 || out->buffer->size - out->start > NAMES_BYTES_MAX) {
        out->buffer->size = names_start;
        WIRE_PUT(out->buffer, ",\"all\":true");
    }
}

static const struct wire_table cache_invalidate = {
    .doc = "Makes a session drop nodes from its cache, and confirm that with cache.ack.",
    WIRE_ROWS(
        WIRE_FIELD(HEX, session, "session", REQUIRED, "The public id of the cache's session."),
        WIRE_FIELD(NUMBER, number, "number", REQUIRED, "The invalidation's number, for cache.ack."),
        WIRE_FIELD(BOOL, all, "all", OPTIONAL, "The client must drop all names."),
        WIRE_LIST(bytes, names, "names", REQUIRED, "The names that the client must drop.",
                  .min = 1, .when = lists_names, .print = print_names)),
};

static const struct wire_table client_leave = {
    .doc = "After client.forward: the client should await its replies, and then connect again.",
    .record_size = sizeof(WIRE_RECORD)};

const struct wire_table *wire_notice_params(enum wire_notice notice)
{
    static const struct wire_table *const tables[] = {
        [WIRE_WATCH_EVENT] = &watch_event,
        [WIRE_WATCH_PROGRESS] = &watch_progress,
        [WIRE_WATCH_END] = &watch_end,
        [WIRE_CACHE_INVALIDATE] = &cache_invalidate,
        [WIRE_CLIENT_LEAVE] = &client_leave,
    };
    assert((size_t)notice < sizeof tables / sizeof tables[0] && tables[notice] != NULL);
    return tables[notice];
}

/* ----------------------------------------------------------------- printing */

void wire_print_notification(struct wire_buffer *b, const struct wire_notification *n)
{
    struct wire_output out = {.buffer = b, .start = b->size};
    WIRE_PUT(b, "{\"jsonrpc\":\"2.0\",\"method\":");
    wire_put_plain_string(b, wire_word(wire_notice_name(n->notice)));
    WIRE_PUT(b, ",\"params\":{");
    wire_print_members(&out, wire_notice_params(n->notice), n);
    WIRE_PUT(b, "}}\n");
}

/* A test holds the two halves equal to what wire_print_notification() prints. */
void wire_print_event_head(struct wire_buffer *b, uint64_t watch)
{
    WIRE_PUT(b, "{\"jsonrpc\":\"2.0\",\"method\":\"watch.event\",\"params\":{\"watch\":");
    wire_put_number(b, watch);
    WIRE_PUT(b, ",");
}

void wire_print_event_tail(struct wire_buffer *b, const struct wire_event *event)
{
    assert(event->change != WIRE_NO_CHANGE);
    WIRE_PUT(b, "\"event\":");
    wire_print_object(b, &wire_event_table, event);
    WIRE_PUT(b, "}}\n");
}

/* ------------------------------------------------------------------ parsing */

static enum wire_notice notice_of(struct bytes word)
{
    WIRE_NOTICE_MAP(WIRE_RETURN_IF_NAMED)
    return WIRE_NO_NOTICE;
}

bool wire_parse_notification(struct wire_memory *m, struct bytes line,
                             struct wire_notification *ret_notification,
                             char ret_detail[WIRE_DETAIL_MAX])
{
    struct wire_json json;
    struct bytes method;
    if (wire_json_load(m, line, &json, ret_detail) != WIRE_OK) {
        return false;
    }
    /* A line with an id is a reply. */
    if (wire_member(json.root, "id") != NULL ||
        !wire_json_text(wire_member(json.root, "method"), &method)) {
        return wire_refuse_line("method", ret_detail);
    }
    struct wire_notification n = {.notice = notice_of(method)};
    if (n.notice != WIRE_NO_NOTICE &&
        wire_parse_message(m, wire_notice_params(n.notice), wire_member(json.root, "params"), &n,
                           ret_detail) == NULL) {
        return false;
    }
    *ret_notification = n;
    return true;
}
