/* SPDX-License-Identifier: Apache-2.0
 *
 * watch.c -- translates events.
 */
#include "lockd/gateway/internal.h"

#include <assert.h>

static_assert((int)WIRE_INVALIDATE_MAX <= (int)LEASE_LIST_MAX,
              "there is room for the names of an invalidation");

static enum wire_change change_of(enum lease_change change)
{
    switch (change) {
    case LEASE_CREATED:
        return WIRE_CREATED;
    case LEASE_WRITTEN:
        return WIRE_WRITTEN;
    case LEASE_DELETED:
        return WIRE_DELETED;
    case LEASE_ACL_CHANGED:
        return WIRE_ACL_CHANGED;
    case LEASE_GRANTED:
        return WIRE_GRANTED;
    case LEASE_RELEASED:
        return WIRE_RELEASED;
    case LEASE_CONTENDED:
        return WIRE_CONTENDED;
    case LEASE_RELOCATED:
        break;
    }
    assert(false && "watches report no other change");
    return WIRE_NO_CHANGE;
}

/* True if the node has new content, whether or not the event has it.  A directory may have
 * none, and then its generation is 0. */
static bool gives_content(const struct lease_event *e)
{
    return (e->change == LEASE_CREATED || e->change == LEASE_WRITTEN) &&
           (e->kind == LEASE_FILE || e->generation != 0);
}

/* True if the node had content before. */
static bool gives_old(const struct lease_event *e)
{
    return e->has_old || (e->change == LEASE_WRITTEN && e->generation > 1) ||
           (e->kind == LEASE_FILE &&
            (e->change == LEASE_WRITTEN || e->change == LEASE_DELETED));
}

static struct watch_cursor cursor_of(const struct service_event *in)
{
    return (struct watch_cursor){
        .cell = in->cursor_cell, .revision = in->revision, .index = in->cursor_index};
}

static struct wire_event event_of(struct gateway *g, const struct service_event *in)
{
    const struct lease_event *e = in->change;
    assert(e != NULL && in->count >= 1 && in->first_revision <= in->revision);
    return (struct wire_event){
        .change = change_of(e->change),
        .revision = in->revision,
        .first_revision = in->first_revision,
        .count = in->count,
        .more = in->more,
        .name = gateway_name(g, e->path, g->names[0]),
        .kind = e->kind,
        .instance = e->instance,
        .modified_ms = e->wall_ms,
        .generation = e->generation,
        .size = e->content_size,
        .ephemeral = e->ephemeral,
        .session = e->session,
        .mode = e->mode,
        .token = e->token,
        .failed = e->failed,
        .delay_ms = e->delay_ms,
        .wants_content = in->content && gives_content(e),
        .has_content = in->content && e->has_content,
        .content = e->content,
        .wants_old = in->old && gives_old(e),
        .has_old = in->old && e->has_old,
        .old = e->old,
        .principal = e->principal,
        .cursor = cursor_of(in),
    };
}

static void put_invalidate(struct gateway *g, const struct service_event *in,
                           struct wire_notification *out)
{
    assert(in->names_count <= WIRE_INVALIDATE_MAX);
    for (uint32_t i = 0; i < in->names_count; i++) {
        g->invalid[i] = gateway_name(g, in->names[i], g->names[i]);
    }
    out->notice = WIRE_CACHE_INVALIDATE;
    out->session = in->session;
    out->number = in->number;
    out->names = g->invalid;
    out->names_count = in->names_count;
}

void gateway_event(struct gateway *g, const struct service_event *in, const char *principal,
                   struct wire_notification *ret_notification)
{
    struct wire_notification *n = ret_notification;
    *n = (struct wire_notification){.notice = WIRE_NO_NOTICE};
    gateway_set_cell(g, in->group);
    switch (in->kind) {
    case SERVICE_EVENT_MOVED:
        n->notice = WIRE_WATCH_EVENT;
        n->watch = in->watch;
        n->event = (struct wire_event){.change = WIRE_MOVED_AWAY, .revision = in->revision};
        break;
    case SERVICE_EVENT_GAP:
        n->notice = WIRE_WATCH_EVENT;
        n->watch = in->watch;
        n->event = (struct wire_event){
            .change = WIRE_GAP, .revision = in->revision, .cursor = cursor_of(in)};
        if (in->top.size > 0) {
            n->event.name = gateway_name(g, in->top, g->names[0]);
        }
        break;
    case SERVICE_EVENT_PROGRESS:
        n->notice = WIRE_WATCH_PROGRESS;
        n->revision = in->revision;
        n->cursor = cursor_of(in);
        break;
    case SERVICE_EVENT_END:
        n->notice = WIRE_WATCH_END;
        if (in->master != 0 && in->master != g->config.self) {
            n->master = gateway_text(
                g->config.client_address(g->config.context, in->master, principal));
            n->master_id = n->master.size > 0 ? in->master : 0;
        }
        break;
    case SERVICE_EVENT_INVALIDATE:
        put_invalidate(g, in, n);
        break;
    case SERVICE_EVENT_CHANGE:
        n->notice = WIRE_WATCH_EVENT;
        n->watch = in->watch;
        n->event = event_of(g, in);
        break;
    }
}
