/* SPDX-License-Identifier: Apache-2.0
 *
 * notification.c -- prints and parses notifications.
 *
 * A watch.event line is printed in two parts.  The head names the receiver's watch.  The tail
 * has the event; it is the same for all watches, so it is printed only once.
 */
#include "libclient/shared/wire/members.h"

#include <assert.h>
#include <stdio.h>

/* Most bytes of a cache.invalidate line up to the end of its names, so that the rest still
 * fits. */
enum { NAMES_BYTES_MAX = WIRE_LINE_MAX - 64 };

/* ----------------------------------------------------------------- printing */

static void put_head(struct wire_buffer *b, enum wire_notice notice)
{
    const struct wire_text method = wire_word(wire_notice_name(notice));
    WIRE_PUT(b, "{\"jsonrpc\":\"2.0\",\"method\":\"");
    wire_append(b, method.data, method.size);
    WIRE_PUT(b, "\",\"params\":{");
}

void wire_print_event_head(struct wire_buffer *b, uint64_t watch)
{
    put_head(b, WIRE_WATCH_EVENT);
    WIRE_PUT(b, "\"watch\":");
    wire_put_number(b, watch);
    WIRE_PUT(b, ",");
}

/* The others have only a revision, and perhaps a name. */
static bool has_node(enum wire_change change)
{
    return change != WIRE_GAP && change != WIRE_MOVED_AWAY;
}

static bool is_written(enum wire_change change)
{
    return change == WIRE_CREATED || change == WIRE_WRITTEN;
}

/* Changes of a lock, which have a session and a mode. */
static bool is_of_lock(enum wire_change change)
{
    return change == WIRE_GRANTED || change == WIRE_RELEASED || change == WIRE_CONTENDED;
}

static void put_claim(struct wire_buffer *b, const struct wire_event *event)
{
    WIRE_PUT(b, ",\"session\":");
    wire_put_hex(b, event->session);
    PUT_STRING(b, "mode", wire_word(wire_mode_name(event->mode)));
    if (event->change != WIRE_CONTENDED) {
        PUT_NUMBER(b, "token", event->token);
    }
    if (event->failed) {
        PUT_BOOL(b, "failed", true);
    }
    if (event->delay_ms != 0) {
        PUT_NUMBER(b, "lock_delay_ms", event->delay_ms);
    }
}

static void put_contents(struct wire_buffer *b, const struct wire_event *event)
{
    if (event->has_content) {
        WIRE_PUT(b, ",");
        wire_put_content(b, event->content);
    } else if (event->wants_content) {
        PUT_BOOL(b, "content_omitted", true);
    }
    if (event->has_old && wire_is_text(event->old)) {
        PUT_STRING(b, "old_content", event->old);
    } else if (event->has_old) {
        WIRE_PUT(b, ",\"old_content_base64\":");
        wire_put_base64(b, event->old);
    } else if (event->wants_old) {
        PUT_BOOL(b, "old_content_omitted", true);
    }
}

/* The members that a gap does not have. */
static void put_node(struct wire_buffer *b, const struct wire_event *event)
{
    PUT_STRING(b, "name", event->name);
    PUT_STRING(b, "node_kind", wire_word(wire_kind_name(event->kind)));
    PUT_NUMBER(b, "instance", event->instance);
    PUT_NUMBER(b, "modified_ms", event->modified_ms);
    if (event->principal.size > 0) {
        PUT_STRING(b, "principal", event->principal);
    }
    if (is_written(event->change) && (event->kind == WIRE_FILE || event->generation != 0)) {
        PUT_NUMBER(b, "generation", event->generation);
        PUT_NUMBER(b, "size", event->size);
    }
    if (event->ephemeral) {
        PUT_BOOL(b, "ephemeral", true);
    }
    if (is_of_lock(event->change)) {
        put_claim(b, event);
    } else if (event->failed) {
        PUT_BOOL(b, "failed", true);
    }
    put_contents(b, event);
}

void wire_print_event_tail(struct wire_buffer *b, const struct wire_event *event)
{
    assert(event->change != WIRE_NO_CHANGE);
    WIRE_PUT(b, "\"event\":{\"kind\":");
    wire_put_string(b, wire_word(wire_change_name(event->change)));
    PUT_NUMBER(b, "revision", event->revision);
    if (has_node(event->change)) {
        if (event->count > 1) {
            PUT_NUMBER(b, "first_revision", event->first_revision);
            PUT_NUMBER(b, "count", event->count);
        }
        put_node(b, event);
    } else if (event->name.size > 0) {
        PUT_STRING(b, "name", event->name);
    }
    WIRE_PUT(b, "}}}\n");
}

/* Prints the names, or "all" if there are none or they don't fit into the line.  A client may
 * always drop more than necessary. */
static void put_invalidate(struct wire_buffer *b, const struct wire_notification *n,
                           size_t line_from)
{
    WIRE_PUT(b, "\"session\":");
    wire_put_hex(b, n->session);
    PUT_NUMBER(b, "number", n->number);
    const size_t names_from = b->size;
    WIRE_PUT(b, ",\"names\":[");
    for (uint32_t i = 0; i < n->names_count; i++) {
        wire_put_comma(b);
        wire_put_string(b, n->names[i]);
    }
    WIRE_PUT(b, "]");
    if (n->names_count == 0 || b->size - line_from > NAMES_BYTES_MAX) {
        b->size = names_from;
        PUT_BOOL(b, "all", true);
    }
}

void wire_print_notification(struct wire_buffer *b, const struct wire_notification *n)
{
    const size_t line_from = b->size;
    switch (n->notice) {
    case WIRE_WATCH_EVENT:
        wire_print_event_head(b, n->watch);
        wire_print_event_tail(b, &n->event);
        return;
    case WIRE_WATCH_PROGRESS:
        put_head(b, WIRE_WATCH_PROGRESS);
        WIRE_PUT(b, "\"revision\":");
        wire_put_number(b, n->revision);
        break;
    case WIRE_WATCH_END:
        put_head(b, WIRE_WATCH_END);
        WIRE_PUT(b, "\"code\":");
        wire_put_string(b, wire_word(wire_error_name(WIRE_NOT_MASTER)));
        if (n->master.size > 0) {
            PUT_STRING(b, "master", n->master);
        }
        if (n->master_id > 0) {
            PUT_NUMBER(b, "master_id", n->master_id);
        }
        break;
    case WIRE_CACHE_INVALIDATE:
        put_head(b, WIRE_CACHE_INVALIDATE);
        put_invalidate(b, n, line_from);
        break;
    case WIRE_NO_NOTICE:
    default:
        assert(false);
    }
    WIRE_PUT(b, "}}\n");
}

/* ------------------------------------------------------------------ parsing */

static enum wire_notice notice_of(struct wire_text word)
{
    WIRE_NOTICE_MAP(WIRE_RETURN_IF_NAMED)
    return WIRE_NO_NOTICE;
}

static enum wire_change change_of(struct wire_text word)
{
    WIRE_CHANGE_MAP(WIRE_RETURN_IF_NAMED)
    return WIRE_NO_CHANGE;
}

static bool take_claim(struct wire_input *in, const struct wire_value *object,
                       struct wire_event *e)
{
    struct wire_text mode;
    if (!wire_take_text(in, object, "mode", &mode) || !wire_mode_of(mode, &e->mode)) {
        return wire_refuse_member(in, "mode");
    }
    return wire_take_hex(in, object, "session", &e->session) &&
           (e->change == WIRE_CONTENDED || wire_take_number(in, object, "token", &e->token)) &&
           wire_maybe_bool(in, object, "failed", &e->failed) &&
           wire_maybe_number(in, object, "lock_delay_ms", &e->delay_ms);
}

static bool take_contents(struct wire_input *in, const struct wire_value *object,
                          struct wire_event *e)
{
    e->has_content =
        wire_member(object, "content") != NULL || wire_member(object, "content_base64") != NULL;
    e->has_old = wire_member(object, "old_content") != NULL ||
                 wire_member(object, "old_content_base64") != NULL;
    e->wants_content = e->has_content;
    e->wants_old = e->has_old;
    return (!e->has_content ||
            wire_take_content(in, object, "content", "content_base64", &e->content)) &&
           (!e->has_old ||
            wire_take_content(in, object, "old_content", "old_content_base64", &e->old)) &&
           wire_maybe_bool(in, object, "content_omitted", &e->wants_content) &&
           wire_maybe_bool(in, object, "old_content_omitted", &e->wants_old);
}

static bool take_node(struct wire_input *in, const struct wire_value *object,
                      struct wire_event *e)
{
    struct wire_text kind;
    if (!wire_take_text(in, object, "node_kind", &kind) || !wire_kind_of(kind, &e->kind)) {
        return wire_refuse_member(in, "node_kind");
    }
    const bool has_size = is_written(e->change) &&
                          (e->kind == WIRE_FILE || wire_member(object, "generation") != NULL);
    return wire_take_text(in, object, "name", &e->name) &&
           wire_take_number(in, object, "instance", &e->instance) &&
           wire_take_number(in, object, "modified_ms", &e->modified_ms) &&
           wire_maybe_text(in, object, "principal", &e->principal) &&
           (!has_size || (wire_take_number(in, object, "generation", &e->generation) &&
                          wire_take_number(in, object, "size", &e->size))) &&
           wire_maybe_bool(in, object, "ephemeral", &e->ephemeral) &&
           (is_of_lock(e->change) ? take_claim(in, object, e)
                                  : wire_maybe_bool(in, object, "failed", &e->failed)) &&
           take_contents(in, object, e);
}

static bool take_event(struct wire_input *in, const struct wire_value *params,
                       struct wire_notification *n)
{
    const struct wire_value *object = wire_member(params, "event");
    struct wire_event *e = &n->event;
    struct wire_text kind;
    if (!wire_take_number(in, params, "watch", &n->watch)) {
        return false;
    }
    if (!wire_is(object, WIRE_TYPE_OBJECT)) {
        return wire_refuse_member(in, "event");
    }
    if (!wire_take_text(in, object, "kind", &kind) ||
        !wire_take_number(in, object, "revision", &e->revision)) {
        return false;
    }
    e->change = change_of(kind);
    if (e->change == WIRE_NO_CHANGE) {
        n->notice = WIRE_NO_NOTICE; /* Unknown kind, from a newer cell. */
        return true;
    }
    if (!has_node(e->change)) {
        return wire_maybe_text(in, object, "name", &e->name);
    }
    e->first_revision = e->revision;
    e->count = 1;
    return wire_maybe_number(in, object, "first_revision", &e->first_revision) &&
           wire_maybe_number(in, object, "count", &e->count) && take_node(in, object, e);
}

static bool take_invalidate(struct wire_input *in, const struct wire_value *params,
                            struct wire_notification *n)
{
    const struct wire_value *array = wire_member(params, "names");
    const size_t count = wire_count(array);
    bool all = false;
    if (!wire_take_hex(in, params, "session", &n->session) ||
        !wire_take_number(in, params, "number", &n->number) ||
        !wire_maybe_bool(in, params, "all", &all)) {
        return false;
    }
    if (all) {
        return true;
    }
    struct wire_text *names = wire_take_scratch(in, count * sizeof *names);
    const struct wire_value *name = wire_first(array);
    for (size_t i = 0; i < count; i++, name = wire_next(name)) {
        if (!wire_json_text(name, &names[i])) {
            return wire_refuse_member(in, "names");
        }
    }
    n->names = names;
    n->names_count = (uint32_t)count;
    return count > 0 || wire_refuse_member(in, "names");
}

static bool take_notification(struct wire_input *in, const struct wire_value *root,
                              struct wire_notification *n)
{
    const struct wire_value *params = wire_member(root, "params");
    struct wire_text method;
    if (wire_member(root, "id") != NULL) {
        return wire_refuse_member(in, "method"); /* With an id it is a reply. */
    }
    if (!wire_take_text(in, root, "method", &method)) {
        return false;
    }
    n->notice = notice_of(method);
    switch (n->notice) {
    case WIRE_WATCH_EVENT:
        return take_event(in, params, n);
    case WIRE_WATCH_PROGRESS:
        return wire_take_number(in, params, "revision", &n->revision);
    case WIRE_WATCH_END:
        return wire_maybe_text(in, params, "master", &n->master) &&
               wire_maybe_number(in, params, "master_id", &n->master_id);
    case WIRE_CACHE_INVALIDATE:
        return take_invalidate(in, params, n);
    case WIRE_NO_NOTICE:
        break;
    }
    return true;
}

/* The most that parsing takes from the scratch block. */
static size_t scratch_needed(const struct wire_value *root)
{
    const struct wire_value *params = wire_member(root, "params");
    const struct wire_value *event = wire_member(params, "event");
    const struct wire_value *content = wire_member(event, "content_base64");
    const struct wire_value *old = wire_member(event, "old_content_base64");
    return wire_count(wire_member(params, "names")) * sizeof(struct wire_text) +
           wire_base64_bound(wire_length(content)) + wire_base64_bound(wire_length(old)) + 1;
}

bool wire_parse_notification(struct wire_memory *m, struct wire_text line,
                             struct wire_notification *ret_notification,
                             char ret_detail[WIRE_DETAIL_MAX])
{
    struct wire_json json;
    struct wire_notification n = {.notice = WIRE_NO_NOTICE};
    if (wire_json_load(m, line, &json, ret_detail) != WIRE_OK) {
        return false;
    }
    struct wire_input in = {.at = wire_scratch(m, scratch_needed(json.root)),
                            .detail = ret_detail};
    if (in.at == NULL) {
        snprintf(ret_detail, WIRE_DETAIL_MAX, "out of memory");
        return false;
    }
    if (!take_notification(&in, json.root, &n)) {
        return false;
    }
    assert(in.at <= m->scratch + m->scratch_capacity);
    *ret_notification = n;
    return true;
}
