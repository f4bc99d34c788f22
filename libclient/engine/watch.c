/* SPDX-License-Identifier: Apache-2.0
 *
 * watch.c -- watches: their states, their events, and how they resume.
 *
 *              page sent             answered
 *     UNSET --------------> SETTING ----------> SET
 *      ^  ^                  |   |               |  no room for an event, or
 *      |  +-- link lost -----+---|---------------+  no longer wanted
 *      |                         | refused       v
 *      |  queue empty, retry     v            REMOVING
 *      +---------------------- IDLE <------------+ sent
 *
 * The master drops a watch when its connection ends.  So the client sets all watches again
 * over each new connection, each from where it stopped.  One request, called a page, sets many
 * of them.  A watch gets a new id each time, so notifications for an earlier id are recognized
 * and ignored.
 *
 * One command can cause several events of the same revision, and a lost connection may
 * deliver only some of them.  So the newest revision received counts as incomplete.  The
 * client resumes from the revision before it, and skips the events that it already has.  A
 * progress notification shows that a revision is complete.
 *
 * The program may take events as slowly as it likes.  If too many are queued, the client
 * removes the watch from the cell.  Further events stay in the cell's history.  When the
 * program has taken all queued events, the client sets the watch again, and it resumes from
 * there.
 *
 * In a group, a watch also changes its engine; see group/watch_follow.c.
 *
 * The client recognizes the events to skip by their hashes.  A count isn't enough, because rights
 * may have changed.  Holding events back until the next revision would delay the newest event by up
 * to 5 s.  The flag `more` doesn't help either, because replicas before 0.5.0 never set it.
 */
#include "libclient/engine/internal.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

enum { QUEUE_BYTES = 1024 * 1024 }; /* Limit of untaken events per watch. */

static_assert((int)ENGINE_WATCHES_MAX == (int)SLOTS_MAX, "each watch has a slot");

void watches_init(struct engine_watches *all)
{
    list_init(&all->all);
    list_init(&all->unset);
    list_init(&all->set);
    list_init(&all->removing);
}

/* ------------------------------------------------------------------- states */

static void destroy(struct lockd_watch *w)
{
    assert(!w->wanted && w->answer == NULL && list_empty(&w->queue));
    slots_give_back(&w->engine->watches.slots, w->slot);
    timers_forget(&w->engine->timers, &w->timer);
    list_remove(&w->at);
    free(w->hashes);
    free(w);
}

void watch_set_timer(struct lockd_watch *w)
{
    const uint64_t deadline_ms = w->answer != NULL ? w->deadline_ms : TIMER_NEVER;
    const uint64_t retry_ms = w->state == WATCH_IDLE ? w->retry_ms : TIMER_NEVER;
    timers_set(&w->engine->timers, &w->timer, retry_ms < deadline_ms ? retry_ms : deadline_ms);
}

void watch_enter(struct lockd_watch *w, enum watch_state state)
{
    struct engine_watches *all = &w->engine->watches;
    list_remove(&w->at);
    w->state = state;
    if (state == WATCH_UNSET) {
        list_push_back(&all->unset, &w->at);
    } else if (state == WATCH_SET) {
        list_push_back(&all->set, &w->at);
    } else if (state == WATCH_REMOVING) {
        list_push_back(&all->removing, &w->at);
    }
    w->retry_ms = TIMER_NEVER;
    watch_set_timer(w);
}

void watch_left_cell(struct lockd_watch *w)
{
    const bool waits_for_program = w->missed && !list_empty(&w->queue);
    w->id = 0;
    if (w->freed) {
        destroy(w);
    } else {
        watch_enter(w, w->wanted && !waits_for_program ? WATCH_UNSET : WATCH_IDLE);
    }
}

void watch_remove(struct lockd_watch *w)
{
    if (w->wanted) {
        w->wanted = false;
        w->engine->watches.wanted--;
    }
    if (w->search != NULL) {
        call_end(w->search, /* now_ms= */ 0, LOCKD_E_CLOSED);
    }
    if (w->state == WATCH_SET) {
        watch_enter(w, WATCH_REMOVING);
    } else if (w->state == WATCH_IDLE || w->state == WATCH_UNSET) {
        watch_left_cell(w);
    } /* In the other states the answer to its page, or its removal, ends it. */
}

void watch_report(struct lockd_watch *w, enum lockd_rc rc, uint64_t revision)
{
    struct answer *answer = w->answer;
    w->answer = NULL;
    watch_set_timer(w);
    if (answer != NULL) {
        answer->public.revision = revision;
        answer_report(w->engine, answer, rc);
    }
}

/* ---------------------------------------------------------------- open, free */

struct lockd_watch *watch_new(struct engine *e, const char *name,
                              const struct lockd_watch_options *options)
{
    struct slots *slots = &e->watches.slots;
    const size_t size = strlen(name) + 1;
    struct lockd_watch *w = calloc(1, sizeof *w + size);
    if (w == NULL || !slots_reserve(slots, slots_used(slots) + 1) ||
        !timers_reserve(&e->timers)) {
        free(w);
        return NULL;
    }
    list_init(&w->all);
    list_init(&w->at);
    list_init(&w->queue);
    list_init(&w->event.at);
    memcpy(w->name, name, size);
    w->entry_engine = e->entry_engine;
    w->engine = e;
    w->timer.kind = TIMER_WATCH;
    w->event.kind = EVENT_WATCH;
    w->state = WATCH_IDLE;
    w->retry_ms = TIMER_NEVER;
    w->has_revision = options->from_given;
    w->received_revision = w->taken_revision = options->from;
    w->scope = options->scope != 0 ? options->scope : LOCKD_SCOPE_NODE;
    w->watched = options->watched != 0 ? options->watched : (uint32_t)LOCKD_WATCH_ALL;
    w->instance = options->instance;
    w->content = options->content;
    w->old = options->old_content;
    w->told = options->told;
    w->ready = options->ready;
    w->context = options->context;
    w->slot = slots_take(slots, w);
    return w;
}

void watch_begin(struct lockd_watch *w)
{
    w->wanted = true;
    w->engine->watches.wanted++;
    watch_enter(w, WATCH_UNSET);
    if (w->engine->group != NULL) {
        watch_route(w);
    }
}

static enum lockd_rc check_watch(struct engine *e, const char *name,
                                 const struct lockd_watch_options *o)
{
    if (name == NULL) {
        return INVALID_NULL(name);
    }
    if (o->watched > LOCKD_WATCH_ALL) {
        return invalid("options->watched must have only bits of enum lockd_watch_kinds");
    }
    if (o->scope > LOCKD_SCOPE_SUBTREE) {
        return invalid("options->scope must be a value of enum lockd_scope, or 0");
    }
    if (o->from_given && o->from > WIRE_NUMBER_MAX) {
        return invalid("options->from must be a revision, which is below 2^53");
    }
    if (o->instance != 0 && o->scope > LOCKD_SCOPE_NODE) {
        return invalid("options->instance requires the scope LOCKD_SCOPE_NODE");
    }
    if (e->closed) {
        return LOCKD_E_CLOSED;
    }
    return e->watches.wanted < ENGINE_WATCHES_MAX
               ? check_name(name)
               : engine_refuse(e, LOCKD_E_OVERLOADED,
                               "a client has at most 1048576 watches; watch a subtree instead");
}

enum lockd_rc engine_watch(struct engine *e, uint64_t now_ms, const char *name,
                           const struct lockd_watch_options *options, int timeout_ms,
                           lockd_done *done, void *context, struct lockd_watch **ret_watch)
{
    const struct lockd_watch_options none = {.size = sizeof none};
    const struct lockd_watch_options *o = options == NULL ? &none : options;
    const enum lockd_rc rc = ret_watch == NULL ? INVALID_NULL(ret_watch) : check_watch(e, name, o);
    if (rc != LOCKD_OK) {
        return rc;
    }
    struct answer *answer = answer_new(done, context);
    struct lockd_watch *w = answer == NULL ? NULL : watch_new(e, name, o);
    if (w == NULL) {
        answer_free(answer);
        return LOCKD_E_NO_MEMORY;
    }
    w->answer = answer;
    w->deadline_ms = deadline_after(now_ms, timeout_ms);
    list_push_back(&e->watches.all, &w->all);
    watch_begin(w);
    *ret_watch = w;
    link_update(e, now_ms);
    return LOCKD_OK;
}

static void clear_queue(struct lockd_watch *w)
{
    while (!list_empty(&w->queue)) {
        struct client_event *event = LIST_ELEMENT(w->queue.next, struct client_event, at);
        list_remove(&event->at);
        lockd_event_free(&event->public);
    }
    w->queued = 0;
    w->queued_bytes = 0;
}

void watch_discard(struct lockd_watch *w)
{
    watch_report(w, LOCKD_E_CLOSED, w->received_revision);
    clear_queue(w);
    list_remove(&w->event.at);
    list_remove(&w->all);
    w->freed = true;
    watch_remove(w);
}

void engine_watch_free(struct lockd_watch *watch, uint64_t now_ms)
{
    if (watch != NULL) {
        struct engine *e = watch->entry_engine;
        watch_discard(watch);
        link_update(e, now_ms);
    }
}

void watches_close(struct engine *e)
{
    for (struct list *at = e->watches.all.next; at != &e->watches.all; at = at->next) {
        struct lockd_watch *w = LIST_ELEMENT(at, struct lockd_watch, all);
        watch_report(w, LOCKD_E_CLOSED, w->received_revision);
        watch_remove(w);
    }
}

void watches_free(struct engine *e)
{
    struct engine_watches *all = &e->watches;
    while (!list_empty(&all->all)) {
        watch_discard(LIST_ELEMENT(all->all.next, struct lockd_watch, all));
    }
    assert(all->wanted == 0 && slots_used(&all->slots) == 0);
    slots_free(&all->slots);
}

/* ------------------------------------------------------------------- events */

/* False: the queue is full, or out of memory. */
static bool enqueue(struct lockd_watch *w, const struct wire_event *event)
{
    const bool full = w->queued >= ENGINE_WATCH_EVENTS || w->queued_bytes >= QUEUE_BYTES;
    struct client_event *copy = full ? NULL : client_event_new(event);
    if (copy == NULL) {
        return false;
    }
    list_push_back(&w->queue, &copy->at);
    w->queued++;
    w->queued_bytes += copy->bytes;
    if (w->told != NULL || (w->ready != NULL && w->queued == 1)) {
        event_push(w->entry_engine, &w->event);
    }
    return true;
}

static uint64_t add_to_hash(uint64_t hash, uint64_t value)
{
    hash = (hash ^ value) * UINT64_C(0x9e3779b97f4a7c15);
    return hash ^ hash >> 32;
}

/* Distinguishes the events of one revision.  The name of the cell doesn't count, because it
 * changes when the cell becomes a group. */
static uint64_t hash_of_event(const struct wire_event *event)
{
    uint64_t hash = add_to_hash(0, event->change);
    hash = add_to_hash(hash, event->instance);
    hash = add_to_hash(hash, event->session);
    hash = add_to_hash(hash, event->token);
    for (size_t i = 0, slashes = 0; i < event->name.size; i++) {
        slashes += event->name.chars[i] == '/';
        hash = slashes < 3 ? hash : add_to_hash(hash, (unsigned char)event->name.chars[i]);
    }
    return hash;
}

/* Whether the event was received before the watch was set again.  Recognizes each event
 * once. */
static bool is_resent(struct lockd_watch *w, const struct wire_event *event)
{
    if (w->resent_count == 0 || event->change == WIRE_GAP ||
        event->revision != w->received_revision) {
        return false;
    }
    const uint64_t hash = hash_of_event(event);
    for (uint32_t i = 0; i < w->resent_count; i++) {
        if (w->hashes[i] == hash) {
            w->hashes[i] = w->hashes[--w->resent_count];
            w->hashes[w->resent_count] = hash;
            return true;
        }
    }
    return false;
}

/* Makes room for one more hash.  False: out of memory. */
static bool reserve_hash(struct lockd_watch *w)
{
    if (w->hashes_count < w->hashes_capacity) {
        return true;
    }
    const uint32_t capacity = w->hashes_capacity == 0 ? 4 : 2 * w->hashes_capacity;
    uint64_t *hashes = realloc(w->hashes, capacity * sizeof *hashes);
    if (hashes == NULL) {
        return false;
    }
    w->hashes = hashes;
    w->hashes_capacity = capacity;
    return true;
}

static void note_received(struct lockd_watch *w, const struct wire_event *event)
{
    w->has_revision = true;
    if (event->change == WIRE_GAP) {
        w->received_revision = event->revision; /* May be lower than before. */
        w->hashes_count = w->resent_count = 0;
    } else if (event->revision > w->received_revision) {
        w->received_revision = event->revision;
        w->hashes_count = 1;
        w->resent_count = 0;
        w->hashes[0] = hash_of_event(event);
    } else if (event->revision == w->received_revision) {
        w->hashes[w->hashes_count++] = hash_of_event(event);
    }
}

/* Passes an event on.  False: there is no room for it, so the cell must send it again later. */
static bool receive(struct lockd_watch *w, const struct wire_event *event)
{
    if (!reserve_hash(w) ||
        !(w->observer != NULL ? observer_event(w->observer, event) : enqueue(w, event))) {
        w->missed = true;
        if (w->state == WATCH_SET) {
            watch_enter(w, WATCH_REMOVING);
        }
        return false;
    }
    note_received(w, event);
    engine_note_revision(w->engine, event->revision);
    return true;
}

bool watch_settle(struct lockd_watch *w, uint64_t revision)
{
    const struct wire_event gap = {.change = WIRE_GAP, .revision = revision};
    if (watch_owes_gap(w) && (w->missed || !receive(w, &gap))) {
        return false;
    }
    w->source = w->engine;
    w->left_source = w->is_stranded = false;
    return true;
}

void watch_strand(struct lockd_watch *w)
{
    const struct wire_event gap = {.change = WIRE_GAP, .revision = w->received_revision};
    w->is_stranded = w->is_stranded || (!w->missed && receive(w, &gap));
}

void watches_cell_replaced(struct engine *e)
{
    for (uint32_t i = 0; i < e->watches.slots.capacity; i++) {
        struct lockd_watch *w = e->watches.slots.items[i];
        if (w != NULL) {
            w->left_source |= w->source == e;
        }
    }
}

/* A watch that is being set stays in its page until that is answered. */
static void on_moved(struct lockd_watch *w, uint64_t now_ms)
{
    w->left_source |= w->source == w->engine;
    if (w->state == WATCH_SET) {
        watch_follow(w, now_ms);
    } else {
        w->moved = true;
    }
}

static void on_event(struct engine *e, uint64_t now_ms, const struct wire_notification *n)
{
    struct lockd_watch *w = slots_find(&e->watches.slots, n->watch);
    const struct wire_event *event = &n->event;
    if (w == NULL || w->id != n->watch || !w->wanted || w->missed || w->moved) {
        return; /* Not wanted, or the cell will send it again. */
    }
    const uint64_t first = event->count > 1 ? event->first_revision : event->revision;
    if (event->change == WIRE_MOVED_AWAY) {
        on_moved(w, now_ms);
    } else if ((w->state == WATCH_SET || watch_settle(w, first > 0 ? first - 1 : 0)) &&
               !is_resent(w, event)) {
        (void)receive(w, event);
    }
}

static void on_progress(struct engine *e, uint64_t revision)
{
    for (struct list *at = e->watches.set.next; at != &e->watches.set; at = at->next) {
        struct lockd_watch *w = LIST_ELEMENT(at, struct lockd_watch, at);
        if (revision >= w->received_revision) {
            w->received_revision = revision;
            w->hashes_count = w->resent_count = 0;
        }
    }
}

void watches_notified(struct engine *e, uint64_t now_ms, const struct wire_notification *n)
{
    switch (n->notice) {
    case WIRE_WATCH_EVENT:
        on_event(e, now_ms, n);
        break;
    case WIRE_WATCH_PROGRESS:
        on_progress(e, n->revision);
        break;
    case WIRE_WATCH_END:
        watches_lost(e); /* Includes those set on this connection after an earlier watch.end. */
        link_refused(e, now_ms, n->master);
        break;
    case WIRE_CACHE_INVALIDATE: /* Not about watches. */
    case WIRE_CLIENT_LEAVE:
    case WIRE_NO_NOTICE:
        break;
    }
}

struct client_event *watch_take(struct lockd_watch *w)
{
    assert(!list_empty(&w->queue));
    struct client_event *event = LIST_ELEMENT(w->queue.next, struct client_event, at);
    list_remove(&event->at);
    w->queued--;
    w->queued_bytes -= event->bytes;
    w->taken_revision = event->public.revision;
    if (!list_empty(&w->queue)) { /* This is exact, and also works with cells before 0.5.0. */
        const struct client_event *next = LIST_ELEMENT(w->queue.next, struct client_event, at);
        event->public.more = next->public.revision == event->public.revision;
    }
    if (list_empty(&w->queue) && w->missed && w->state == WATCH_IDLE) {
        w->retry_ms = 0; /* The timer is due at once, and sets the watch again. */
        watch_set_timer(w);
    }
    return event;
}

struct lockd_event *engine_watch_next(struct lockd_watch *watch, uint64_t now_ms)
{
    if (watch->told != NULL || list_empty(&watch->queue)) {
        return NULL;
    }
    struct engine *e = watch->entry_engine;
    struct client_event *event = watch_take(watch);
    if (watch->retry_ms == 0) {
        watch_tick(watch, now_ms);
    }
    link_update(e, now_ms);
    return &event->public;
}

void watches_give_up(struct engine *e, uint64_t now_ms)
{
    for (struct list *at = e->watches.unset.next; at != &e->watches.unset; at = at->next) {
        struct lockd_watch *w = LIST_ELEMENT(at, struct lockd_watch, at);
        if (w->answer != NULL && w->deadline_ms != TIMER_NEVER) {
            w->deadline_ms = now_ms;
            watch_set_timer(w);
        }
    }
}

void watch_tick(struct lockd_watch *w, uint64_t now_ms)
{
    if (w->answer != NULL && w->deadline_ms <= now_ms) {
        watch_report(w, LOCKD_E_UNAVAILABLE, w->received_revision);
        watch_remove(w);
    } else if (w->wanted && w->search == NULL) {
        watch_enter(w, WATCH_UNSET);
    } else {
        watch_enter(w, WATCH_IDLE);
    }
}

/* ---------------------------------------------------------------- accessors */

struct engine *engine_of_watch(const struct lockd_watch *watch)
{
    return watch->entry_engine;
}

const char *engine_watch_name(const struct lockd_watch *watch)
{
    return watch->name;
}

uint64_t engine_watch_revision(const struct lockd_watch *watch)
{
    return list_empty(&watch->queue) ? watch->received_revision : watch->taken_revision;
}

bool engine_watch_current(const struct lockd_watch *watch)
{
    return watch->state == WATCH_SET;
}

struct lockd_watch *engine_watch_after(const struct engine *e, const struct lockd_watch *watch)
{
    const struct list *next = watch == NULL ? e->watches.all.next : watch->all.next;
    return next == &e->watches.all ? NULL : LIST_ELEMENT(next, struct lockd_watch, all);
}

void watches_check(const struct engine *e)
{
    const struct engine_watches *all = &e->watches;
    size_t wanted = 0;
    for (uint32_t i = 0; i < all->slots.capacity; i++) {
        const struct lockd_watch *w = all->slots.items[i];
        if (w == NULL) {
            continue;
        }
        wanted += w->wanted ? 1 : 0;
        assert(list_linked(&w->at) == (w->state != WATCH_IDLE));
        assert((w->id != 0) == (w->state != WATCH_IDLE && w->state != WATCH_UNSET));
        if (w->state == WATCH_IDLE && w->wanted) {
            /* The program or the timer will set it again. */
            assert((w->missed && !list_empty(&w->queue)) || timer_set(&w->timer) ||
                   w->search != NULL);
        }
        if (!link_connected(&e->link)) {
            assert(w->state == WATCH_IDLE || w->state == WATCH_UNSET);
        }
    }
    assert(wanted == all->wanted);
}
