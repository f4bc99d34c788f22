/* SPDX-License-Identifier: Apache-2.0
 *
 * json_event.c -- prints changes of nodes and locks as JSON.
 */
#include "tools/lockctl/output/json_members.h"

#include <stdio.h>
#include <stdlib.h>

/* Adds the bytes, or `key`_omitted if the cell didn't send them. */
static void set_content(json_t *object, const char *key, const void *bytes, size_t size)
{
    if (bytes != NULL) {
        set_bytes(object, key, bytes, size);
    } else {
        char omitted_key[32];
        snprintf(omitted_key, sizeof omitted_key, "%s_omitted", key);
        set_true(object, omitted_key);
    }
}

static void set_lock_event(json_t *object, const struct lockd_event *event)
{
    set_text(object, "session", event->session);
    set_text(object, "mode", mode_text(event->mode));
    if (event->change != LOCKD_CONTENDED) {
        set_number(object, "token", event->token);
    }
    if (event->failed) {
        set_true(object, "failed");
    }
    if (event->delay_ms > 0) {
        set_number(object, "lock_delay_ms", event->delay_ms);
    }
}

static void set_content_event(json_t *object, const struct lockd_event *event, bool content,
                              bool old)
{
    const bool deleted = event->change == LOCKD_DELETED;
    if (!deleted) {
        set_number(object, "generation", event->generation);
        set_number(object, "size", event->size);
    }
    if (content && !deleted) {
        set_content(object, "content", event->content, event->content_size);
    }
    if (old && event->change != LOCKD_CREATED) {
        set_content(object, "old_content", event->old_content, event->old_size);
    }
}

/* Whether the event's node has content.  Few directories do. */
static bool has_content(const struct lockd_event *event)
{
    return event->kind == LOCKD_FILE || event->generation > 0 || event->old_content != NULL;
}

static void set_event(json_t *object, const struct lockd_event *event, bool content, bool old)
{
    if (event->count > 1) {
        set_number(object, "first_revision", event->first_revision);
        set_number(object, "count", event->count);
    }
    set_text(object, "name", event->name);
    set_text(object, "node_kind", kind_text(event->kind));
    set_number(object, "instance", event->instance);
    set_number(object, "modified_ms", event->modified_ms);
    if (event->principal[0] != 0) {
        set_text(object, "principal", event->principal);
    }
    if (event->ephemeral) {
        set_true(object, "ephemeral");
    }
    if (event->change == LOCKD_GRANTED || event->change == LOCKD_RELEASED ||
        event->change == LOCKD_CONTENDED) {
        set_lock_event(object, event);
    } else if (event->change != LOCKD_ACL_CHANGED && has_content(event)) {
        set_content_event(object, event, content, old);
    }
    if (event->change == LOCKD_DELETED && event->failed) {
        set_true(object, "failed");
    }
}

char *json_event(const struct lockd_event *event, bool content, bool old)
{
    json_t *object = json_object();
    set_text(object, "kind", change_text(event->change));
    set_number(object, "revision", event->revision);
    if (event->change != LOCKD_GAP) {
        set_event(object, event, content, old);
    }
    char *line = NULL;
    size_t size = 0;
    FILE *file = open_memstream(&line, &size);
    bool ok = file != NULL && json_dump_callback(object, put_json, file, JSON_COMPACT) == 0;
    ok = file != NULL && fclose(file) == 0 && ok;
    json_decref(object);
    if (!ok) {
        free(line);
        line = NULL;
    }
    return line;
}

void print_json_past(const struct lockd_event *event, const struct lockd_event *end,
                     uint64_t waited_ms, const char *label)
{
    json_t *object = json_object();
    set_text(object, "kind", change_text(event->change));
    set_number(object, "revision", event->revision);
    set_event(object, event, /* content= */ false, /* old= */ false);
    if (label != NULL) {
        set_text(object, "label", label);
    }
    if (waited_ms > 0) {
        set_number(object, "waited_ms", waited_ms);
    }
    if (end != NULL) {
        set_number(object, "released_revision", end->revision);
        set_number(object, "released_ms", end->modified_ms);
        if (end->failed) {
            set_true(object, "failed");
        }
        if (end->delay_ms > 0) {
            set_number(object, "lock_delay_ms", end->delay_ms);
        }
    }
    print_line(object);
}

void print_json_past_begin(uint64_t floor, uint64_t begins_ms)
{
    json_t *object = json_object();
    set_text(object, "kind", change_text(LOCKD_GAP));
    set_number(object, "revision", floor);
    if (begins_ms > 0) {
        set_number(object, "modified_ms", begins_ms);
    }
    print_line(object);
}
