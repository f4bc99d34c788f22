/* SPDX-License-Identifier: Apache-2.0
 *
 * event.c -- see event.h.
 */
#include "libclient/engine/event.h"

#include <assert.h>
#include <stdlib.h>

#include "libclient/engine/block.h"

static_assert(offsetof(struct client_event, public) == 0, "lockd_event_free() frees the block");

void lockd_event_free(struct lockd_event *event)
{
    free(event); /* Its strings are in the same block. */
}

static enum lockd_change change_of(enum wire_change change)
{
    switch (change) {
    case WIRE_CREATED:
        return LOCKD_CREATED;
    case WIRE_WRITTEN:
        return LOCKD_WRITTEN;
    case WIRE_DELETED:
        return LOCKD_DELETED;
    case WIRE_ACL_CHANGED:
        return LOCKD_ACL_CHANGED;
    case WIRE_GRANTED:
        return LOCKD_GRANTED;
    case WIRE_RELEASED:
        return LOCKD_RELEASED;
    case WIRE_CONTENDED:
        return LOCKD_CONTENDED;
    case WIRE_GAP:
        return LOCKD_GAP;
    case WIRE_MOVED_AWAY: /* The program gets a gap instead. */
    case WIRE_NO_CHANGE:
        break;
    }
    assert(false); /* wire_parse_notification() returns no other change. */
    return LOCKD_GAP;
}

static bool is_of_lock(enum wire_change change)
{
    return change == WIRE_GRANTED || change == WIRE_RELEASED || change == WIRE_CONTENDED;
}

struct client_event *client_event_new(const struct wire_event *event)
{
    const size_t bytes = sizeof(struct client_event) + event->name.size + event->content.size +
                         event->old.size + event->principal.size + 4;
    struct client_event *copy = calloc(1, bytes);
    if (copy == NULL) {
        return NULL;
    }
    char *at = copy->data;
    list_init(&copy->at);
    copy->bytes = bytes;
    copy->public = (struct lockd_event){
        .change = change_of(event->change),
        .revision = event->revision,
        .first_revision = event->count > 1 ? event->first_revision : event->revision,
        .count = event->count > 1 ? event->count : 1,
        .name = block_text(&at, event->name),
        .kind = event->kind == LEASE_DIRECTORY ? LOCKD_DIRECTORY : LOCKD_FILE,
        .ephemeral = event->ephemeral,
        .more = event->more,
        .instance = event->instance,
        .modified_ms = event->modified_ms,
        .generation = event->generation,
        .size = event->size,
        .session = copy->session,
        .mode = event->mode == LEASE_SHARED ? LOCKD_SHARED : LOCKD_EXCLUSIVE,
        .token = event->token,
        .failed = event->failed,
        .delay_ms = event->delay_ms,
        .content_size = event->content.size,
        .old_size = event->old.size,
        .principal = block_text(&at, event->principal),
    };
    if (is_of_lock(event->change)) {
        print_session_id(copy->session, event->session);
    }
    const char *content = block_text(&at, event->content);
    const char *old = block_text(&at, event->old);
    copy->public.content = event->has_content ? content : NULL;
    copy->public.old_content = event->has_old ? old : NULL;
    return copy;
}
