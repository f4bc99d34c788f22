/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/links/links_watch.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/world/sometimes.h"

static struct link_watch *find(const struct link_watches *l, uint64_t watch)
{
    for (uint32_t i = 0; i < l->count; i++) {
        if (l->all[i].watch == watch) {
            return &l->all[i];
        }
    }
    return NULL;
}

void link_watches_add(struct world *w, struct link_watches *l, const struct wire_watch *watch,
                      struct bytes path, const char *principal)
{
    link_watches_remove(l, watch->watch);
    if (l->count == l->capacity) {
        l->capacity = l->capacity == 0 ? 8 : l->capacity * 2;
        l->all = sim_resize(l->all, l->capacity * sizeof *l->all);
    }
    struct link_watch *new = &l->all[l->count++];
    *new = (struct link_watch){.watch = watch->watch,
                               .stream.scope = {.path = path,
                                                .of = (enum scope_of)watch->scope,
                                                .watched = watch->watched,
                                                .if_instance = watch->if_instance},
                               .stream.principal = bytes_of(principal, strlen(principal)),
                               .content = watch->content,
                               .old = watch->old,
                               .from = watch->from};
    if (watch->from != LEASE_ANY) {
        stream_begin(w, &new->stream, watch->from);
    }
}

void link_watch_answered(struct world *w, struct link_watches *l, uint64_t watch, bool done,
                         uint64_t revision)
{
    struct link_watch *entry = find(l, watch);
    if (entry == NULL) {
        return;
    }
    if (!done) {
        link_watches_remove(l, watch);
        return;
    }
    entry->answered = true;
    if (!entry->stream.begun) {
        stream_begin(w, &entry->stream, revision);
    }
}

void link_watches_remove(struct link_watches *l, uint64_t watch)
{
    struct link_watch *entry = find(l, watch);
    if (entry != NULL) {
        *entry = l->all[--l->count];
    }
}

void link_watches_check_order(struct world *w, struct link_watches *l, uint64_t revision,
                              const struct bytes *path, const char *what)
{
    for (uint32_t i = 0; i < l->count; i++) {
        struct link_watch *entry = &l->all[i];
        const struct lease_event *event =
            entry->answered ? stream_owes(w, &entry->stream, revision, path) : NULL;
        if (event != NULL) {
            world_fail(w, "event-order",
                       "%s at revision %" PRIu64 " comes before watch %" PRIu64
                       " gets change %d of %.*s at revision %" PRIu64,
                       what, revision, entry->watch, (int)event->change, (int)event->path.size,
                       (const char *)event->path.data, event->revision);
        }
    }
}

/* A watch gets a gap if history no longer has its next event.  Then other watches of the
 * connection may get one in the same turn. */
static void on_gap(struct world *w, const struct replica *r, struct link_watches *l,
                   struct link_watch *entry, uint64_t revision, struct link_state state)
{
    const struct lease_state *lease = service_state(r->service);
    const bool trimmed = lease_history_floor(lease) > entry->stream.revision;
    const bool ahead = entry->from != LEASE_ANY && entry->from > revision;
    const bool first = !entry->answered;
    l->trimmed_us = trimmed ? w->now_us : l->trimmed_us;
    if (l->trimmed_us != w->now_us && !ahead && !state.was_slow) {
        world_fail(w, "gap",
                   "watch %" PRIu64 " gets a gap up to %" PRIu64 " after %" PRIu64
                   ", but history goes back to %" PRIu64,
                   entry->watch, revision, entry->stream.revision, lease_history_floor(lease));
    }
    sometimes_if(trimmed && first, watch_after_trim);
    sometimes_if(ahead, watch_ahead);
    sometimes_if(!first && state.was_slow, event_gap_slow);
    entry->stream.begun = false; /* The revision may be below `from`. */
    stream_gap(w, &entry->stream, revision, "a connection");
}

static void on_change(struct world *w, const struct replica *r, struct link_watch *entry,
                      const struct service_event *event)
{
    const struct lease_event *change = event->change;
    const uint64_t floor = lease_history_floor(service_state(r->service));
    const bool together =
        entry->stream.begun && entry->stream.revision == event->revision && event->count == 1;
    struct received_event told = {.event = *change,
                                  .first_revision = event->first_revision,
                                  .count = event->count,
                                  .content = event->content,
                                  .old = event->old,
                                  .old_gone = !change->has_old && change->old_revision != 0 &&
                                              change->old_revision <= floor};
    if (event->content != entry->content || event->old != entry->old) {
        world_fail(w, "event", "watch %" PRIu64 " gets other content than it asked for",
                   entry->watch);
    }
    told.event.has_content &= event->content;
    told.event.has_old &= event->old;
    stream_take(w, &entry->stream, &told, "a connection");
    sometimes_if(event->count > 1, event_coalesced);
    sometimes_if(told.old && told.old_gone, event_old_gone);
    sometimes_if(together, events_together);
}

void link_watches_event(struct world *w, const struct replica *r, struct link_watches *l,
                        const struct service_event *event, struct link_state state)
{
    struct link_watch *entry = find(l, event->watch);
    switch (event->kind) {
    case SERVICE_EVENT_PROGRESS:
        link_watches_check_order(w, l, event->revision, NULL, "progress");
        return;
    case SERVICE_EVENT_END:
        sometimes(watch_ended);
        l->count = 0;
        return;
    case SERVICE_EVENT_MOVED:
        world_fail(w, "event", "watch %" PRIu64 " has moved, in no group", event->watch);
        return;
    case SERVICE_EVENT_CHANGE:
    case SERVICE_EVENT_GAP:
    case SERVICE_EVENT_INVALIDATE:
        break;
    }
    if (entry == NULL) {
        if (!state.removing) {
            world_fail(w, "event", "watch %" PRIu64 " gets an event, but is not set",
                       event->watch);
        }
    } else if (event->kind == SERVICE_EVENT_GAP) {
        on_gap(w, r, l, entry, event->revision, state);
    } else {
        on_change(w, r, entry, event);
    }
}

void link_watches_end(struct link_watches *l)
{
    free(l->all);
    *l = (struct link_watches){.all = NULL};
}
