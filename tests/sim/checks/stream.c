/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/checks/stream.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "tests/sim/checks/audit.h"
#include "tests/sim/world/sometimes.h"

static const struct lease_event *event_at(const struct world *w, uint32_t i)
{
    return &audit_model(w)->events[i].event;
}

static uint32_t events_count(const struct world *w)
{
    return audit_model(w)->events_count;
}

static bool is_in_scope(const struct world *w, const struct stream *s, uint32_t i)
{
    return event_at(w, i)->revision > s->start && scope_reports(&s->scope, event_at(w, i));
}

/* Whether a watcher gets an event depends on the ACL at the time when the event is sent.  Only
 * if the ACL has not changed since the event is the answer certain. */
enum delivery { FORBIDDEN, ALLOWED, REQUIRED };

static enum delivery delivery_of(const struct world *w, const struct stream *s, uint32_t i)
{
    const struct model *m = audit_model(w);
    const struct lease_event *event = event_at(w, i);
    if (!is_in_scope(w, s, i)) {
        return FORBIDDEN;
    }
    if (event->acl_read.size == 0 ||
        bytes_equal(s->principal, bytes_of(LEASE_ROOT, strlen(LEASE_ROOT)))) {
        return REQUIRED;
    }
    if (!model_acl_unchanged_since(m, event->acl_read, event->revision)) {
        return ALLOWED;
    }
    const bool listed = model_acl_lists(m, event->acl_read, s->principal);
    sometimes_if(!listed, right_hides_event);
    return listed ? REQUIRED : FORBIDDEN;
}

/* Skips events that the watch did not ask for, whatever the ACLs say. */
static void skip_out_of_scope(const struct world *w, struct stream *s)
{
    while (s->next < events_count(w) && !is_in_scope(w, s, s->next)) {
        s->next++;
    }
}

/* The first event above a revision, by binary search: events are ordered by revision. */
static uint32_t first_above(const struct world *w, uint64_t revision)
{
    uint32_t low = 0, high = events_count(w);
    while (low < high) {
        const uint32_t middle = low + (high - low) / 2;
        if (event_at(w, middle)->revision <= revision) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

void stream_begin(struct world *w, struct stream *s, uint64_t revision)
{
    s->begun = true;
    s->start = revision;
    s->revision = revision;
    s->next = first_above(w, revision);
}

const struct lease_event *stream_owes(struct world *w, struct stream *s, uint64_t revision,
                                      const struct bytes *path)
{
    if (!s->begun) {
        return NULL;
    }
    skip_out_of_scope(w, s);
    for (uint32_t i = s->next; i < events_count(w); i++) {
        const struct lease_event *event = event_at(w, i);
        if (event->revision > revision) {
            break;
        }
        if ((path == NULL || bytes_equal(event->path, *path)) &&
            delivery_of(w, s, i) == REQUIRED) {
            return event;
        }
    }
    return NULL;
}

/* ------------------------------------------------------------------ comparison */

/* Bytes must be in the event if the watch asked for them and the cell still has them. */
static bool bytes_differ(bool asked, bool available, struct bytes expected, bool has,
                         struct bytes bytes)
{
    return asked ? has != available || (available && !bytes_equal(expected, bytes)) : has;
}

/* Contents are omitted if the name has got another read ACL, which may not list the client. */
static bool may_be_closed(const struct world *w, const struct lease_event *event)
{
    bool has_acls = false, replaced = false;
    for (uint32_t i = 0; i < events_count(w); i++) {
        const struct lease_event *other = event_at(w, i);
        has_acls |= other->change == LEASE_ACL_CHANGED;
        replaced |= other->revision >= event->revision && bytes_equal(other->path, event->path) &&
                    (other->change == LEASE_ACL_CHANGED || other->change == LEASE_DELETED);
    }
    return has_acls && replaced;
}

static const char *contents_difference(const struct world *w, const struct lease_event *expected,
                                       const struct lease_event *old,
                                       const struct received_event *t)
{
    const struct lease_event *e = &t->event;
    const char *what =
        bytes_differ(t->content, expected->has_content, expected->content, e->has_content,
                     e->content)
            ? "content"
        : bytes_differ(t->old && !t->old_gone, old->has_old, old->old, e->has_old, e->old)
            ? "old content"
            : NULL;
    return what != NULL && !e->has_content && !e->has_old && may_be_closed(w, expected) ? NULL
                                                                                        : what;
}

static const char *difference(const struct world *w, const struct lease_event *expected,
                              const struct lease_event *old, const struct received_event *t)
{
    const struct lease_event *e = &t->event;
    return e->revision != expected->revision                 ? "revision"
           : e->change != expected->change                   ? "kind"
           : e->kind != expected->kind                       ? "kind of node"
           : e->instance != expected->instance               ? "instance"
           : e->ephemeral != expected->ephemeral             ? "`ephemeral`"
           : e->generation != expected->generation           ? "generation"
           : e->session != expected->session                 ? "session"
           : !bytes_equal(e->principal, expected->principal) ? "principal"
           : e->mode != expected->mode                       ? "mode"
           : e->token != expected->token                     ? "token"
           : e->failed != expected->failed                   ? "`failed`"
           : e->delay_ms != expected->delay_ms               ? "lock-delay"
           : e->content_size != expected->content_size       ? "size"
                                       : contents_difference(w, expected, old, t);
}

static bool was_told(const struct world *w, const struct stream *s,
                     const struct received_event *t)
{
    for (uint32_t i = 0; i < s->next; i++) {
        const struct lease_event *event = event_at(w, i);
        if (event->revision == t->event.revision && event->change == t->event.change &&
            bytes_equal(event->path, t->event.path)) {
            return true;
        }
    }
    return false;
}

_Noreturn static void fail_told(struct world *w, const struct stream *s,
                                const struct received_event *t,
                                const struct lease_event *expected, const char *what,
                                const char *receiver)
{
    char due[WORLD_FAILURE_MAX] = "no event";
    if (expected != NULL) {
        snprintf(due, sizeof due, "change %d of %.*s at revision %" PRIu64,
                 (int)expected->change, (int)expected->path.size,
                 (const char *)expected->path.data, expected->revision);
    }
    world_fail(w, "event",
               "%s received change %d of %.*s at revision %" PRIu64 " (first revision %" PRIu64
               ", count %u)%s; its %s is wrong: %s was expected",
               receiver, (int)t->event.change, (int)t->event.path.size,
               (const char *)t->event.path.data, t->event.revision, t->first_revision, t->count,
               was_told(w, s, t) ? " a second time" : "", what, due);
}

/* Is the event the first, or the newest, of the changes that were sent as one? */
static bool is_end(const struct lease_event *event, const struct received_event *t,
                   uint64_t revision, bool newest)
{
    return event->revision == revision && bytes_equal(event->path, t->event.path) &&
           (!newest || event->change == t->event.change);
}

/* Does another event of the same command look the same, and must it be sent?  A transaction can
 * change the ACLs of a node twice, and only the first of them may hide its event.  Then the
 * received event counts as the second one, and the first as passed over: see take_hidden(). */
static bool has_required_twin(const struct world *w, const struct stream *s, uint32_t i)
{
    const struct lease_event *event = event_at(w, i);
    uint32_t next = i + 1;
    while (next < events_count(w) && event_at(w, next)->revision == event->revision &&
           delivery_of(w, s, next) != REQUIRED) {
        next++;
    }
    return next < events_count(w) && event_at(w, next)->revision == event->revision &&
           event_at(w, next)->change == event->change &&
           bytes_equal(event_at(w, next)->path, event->path);
}

/* Advances to the first change of the received event, over events that need not be sent.
 * Returns NULL if the stream may not continue there. */
static const struct lease_event *find_first(struct world *w, struct stream *s,
                                            const struct received_event *t)
{
    for (; s->next < events_count(w); s->next++) {
        const enum delivery delivery = delivery_of(w, s, s->next);
        const struct lease_event *event = event_at(w, s->next);
        if (delivery != FORBIDDEN && is_end(event, t, t->first_revision, t->count == 1) &&
            !(delivery == ALLOWED && t->count == 1 && has_required_twin(w, s, s->next))) {
            return event;
        }
        if (delivery == REQUIRED) {
            return NULL;
        }
    }
    return NULL;
}

/* Advances from there past the newest change.  Counts how many changes the received event must
 * at least stand for, and how many at most. */
static const struct lease_event *find_last(struct world *w, struct stream *s,
                                           const struct received_event *t, uint32_t *ret_least,
                                           uint32_t *ret_most)
{
    for (; s->next < events_count(w); s->next++) {
        const enum delivery delivery = delivery_of(w, s, s->next);
        const struct lease_event *event = event_at(w, s->next);
        const bool same = bytes_equal(event->path, t->event.path);
        if (delivery == REQUIRED && !same) {
            return NULL;
        }
        *ret_least += delivery == REQUIRED;
        *ret_most += delivery != FORBIDDEN && same;
        if (delivery != FORBIDDEN && is_end(event, t, t->event.revision, /* newest= */ true)) {
            s->next++;
            return event;
        }
    }
    return NULL;
}

/* Remembers the events of the newest revision that were passed over. */
static void note_hidden(struct world *w, struct stream *s, uint32_t from)
{
    const uint32_t first = first_above(w, s->revision - 1);
    if (s->hidden_from != first) {
        s->hidden_from = first;
        s->hidden = 0;
    }
    for (uint32_t i = from > first ? from : first; i + 1 < s->next && i < first + 64; i++) {
        s->hidden |= is_in_scope(w, s, i) ? UINT64_C(1) << (i - first) : 0;
    }
}

/* A client that reconnects receives the events of its newest revision again.  If an ACL hid one
 * of them the first time, and lists the client by now, that one comes after the others. */
static bool take_hidden(struct world *w, struct stream *s, const struct received_event *t)
{
    for (uint32_t k = 0; t->count == 1 && t->event.revision == s->revision && k < 64; k++) {
        const uint32_t i = s->hidden_from + k;
        if ((s->hidden >> k & 1) != 0 && delivery_of(w, s, i) == ALLOWED &&
            is_end(event_at(w, i), t, t->first_revision, /* newest= */ true) &&
            difference(w, event_at(w, i), event_at(w, i), t) == NULL) {
            s->hidden &= ~(UINT64_C(1) << k);
            return true;
        }
    }
    return false;
}

void stream_take(struct world *w, struct stream *s, const struct received_event *t,
                 const char *receiver)
{
    if (!s->begun) {
        stream_begin(w, s, t->first_revision - 1);
    }
    if (take_hidden(w, s, t)) {
        return;
    }
    const uint32_t from = s->next;
    skip_out_of_scope(w, s);
    const struct lease_event *due = s->next < events_count(w) ? event_at(w, s->next) : NULL;
    const struct lease_event *first = find_first(w, s, t);
    uint32_t least = 0, most = 0;
    const struct lease_event *last = first == NULL ? NULL : find_last(w, s, t, &least, &most);
    const char *what = first == NULL                         ? "node or first revision"
                       : last == NULL                        ? "revision"
                       : t->count < least || t->count > most ? "count"
                                                             : difference(w, last, first, t);
    if (what != NULL) {
        fail_told(w, s, t, due, what, receiver);
    }
    s->revision = last->revision;
    note_hidden(w, s, from);
}

void stream_gap(struct world *w, struct stream *s, uint64_t revision, const char *receiver)
{
    if (s->begun && revision < s->revision) {
        world_fail(w, "event", "%s received a gap up to %" PRIu64 " after revision %" PRIu64,
                   receiver, revision, s->revision);
    }
    stream_begin(w, s, revision);
}
