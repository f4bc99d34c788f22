/* SPDX-License-Identifier: Apache-2.0
 *
 * watch_pages.c -- sets and removes watches at the cell, many in one request.
 *
 * After a fail-over the client sets all its watches again at once.  So one request, a page,
 * carries up to 1,000 watches.  Only a few pages are unanswered at a time, and other calls
 * are sent between them.
 *
 * If a page is refused, the reply doesn't show which watch is the cause.  Each of its watches
 * is then sent in a page of its own.
 */
#include "libclient/engine/internal.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

enum {
    PAGES_MAX = 4, /* Unanswered pages; a limit so that other clients get their turn. */
    PAGE_BYTES = 512 * 1024, /* Longest page, in its longest encoding. */
    ENTRY_BYTES = 256,       /* Bytes per watch, without its name. */
    RETRY_MS = 1000,         /* First pause before a refused watch is set again. */
    RETRY_DOUBLINGS = 5,     /* How often it doubles if the watch itself is the cause. */
};

static_assert((int)PAGE_BYTES < (int)WIRE_LINE_MAX, "a page is one line");

/* ------------------------------------------------------------------ outcomes */

/* The pause grows, because revoked rights seldom come back within a second. */
static uint64_t pause_ms(struct lockd_watch *w)
{
    const uint64_t longest_ms = (uint64_t)RETRY_MS << w->refusals;
    w->refusals += w->refusals < RETRY_DOUBLINGS ? 1 : 0;
    return random_between(&w->engine->endpoints, longest_ms / 2, longest_ms);
}

/* When to repeat a page if the cell is the cause of its refusal. */
static uint64_t retry_at_ms(struct engine *e, uint64_t now_ms, const struct wire_reply *reply)
{
    const uint64_t least_ms = reply->retry_ms > 0 ? reply->retry_ms : RETRY_MS / 2;
    return now_ms + random_between(&e->endpoints, least_ms, 2 * least_ms);
}

/* Until the watch has been set once, a final error ends it.  Other errors lead to a retry: at
 * `retry_ms` if the cell is the cause, otherwise after the watch's own pause. */
static void refused(struct lockd_watch *w, const struct wire_reply *reply, uint64_t now_ms,
                    uint64_t retry_ms)
{
    const enum lockd_rc rc = error_rc(reply->error);
    const bool stated = reply->retry_ms > 0;
    const bool is_final = rc != LOCKD_E_UNAVAILABLE && rc != LOCKD_E_UNKNOWN &&
                          !(stated && retry_ms < w->deadline_ms);
    w->id = 0;
    watch_enter(w, WATCH_IDLE);
    if (w->answer != NULL && is_final) {
        if (rc == LOCKD_E_BAD_NAME) {
            answer_detail(w->answer, reply->message);
        }
        watch_report(w, rc, w->received_revision);
        watch_remove(w);
    } else if (!w->wanted) {
        watch_left_cell(w);
    } else {
        w->retry_ms = is_final && rc != LOCKD_E_OVERLOADED ? now_ms + pause_ms(w) : retry_ms;
        watch_set_timer(w);
    }
}

static void on_set(struct lockd_watch *w, uint64_t now_ms, uint64_t revision)
{
    if (w->moved && w->wanted) {
        watch_follow(w, now_ms);
        return;
    }
    if (w->wanted) {
        (void)watch_settle(w, revision);
    }
    if (!w->has_revision) {
        w->has_revision = true;
        w->received_revision =
            w->received_revision > revision ? w->received_revision : revision;
    }
    if (!w->was_set && list_empty(&w->queue)) {
        w->taken_revision = w->received_revision;
    }
    w->was_set = true;
    w->alone = false;
    w->refusals = w->redirects = 0;
    watch_report(w, LOCKD_OK, w->received_revision);
    watch_enter(w, w->wanted && !w->missed ? WATCH_SET : WATCH_REMOVING);
}

static void page_end(struct call *c)
{
    if (c->request.method == OP_WATCH_ADD) {
        c->engine->watches.pages--;
    }
    call_free(c);
}

static void on_lost(struct call *c, uint64_t now_ms)
{
    (void)now_ms;
    while (!list_empty(&c->watches)) {
        watch_left_cell(LIST_ELEMENT(c->watches.next, struct lockd_watch, at));
    }
    page_end(c);
}

static void on_answered(struct call *c, uint64_t now_ms, const struct wire_reply *reply)
{
    struct engine *e = c->engine;
    const enum lockd_rc rc = error_rc(reply->error);
    const uint64_t retry_ms = retry_at_ms(e, now_ms, reply);
    /* If one watch of several is the cause, each is sent alone to find it. */
    const bool is_one = c->watches.next == c->watches.prev;
    const bool applies_to_all = is_one || rc == LOCKD_E_OVERLOADED ||
                                rc == LOCKD_E_UNAVAILABLE || rc == LOCKD_E_UNKNOWN;
    if (error_is_not_master(reply->error)) {
        on_lost(c, now_ms);
        link_refused(e, now_ms, reply->master);
        return;
    }
    if (is_one) {
        engine_note_refusal(e, reply);
    }
    while (!list_empty(&c->watches)) {
        struct lockd_watch *w = LIST_ELEMENT(c->watches.next, struct lockd_watch, at);
        if (reply->error == WIRE_OK) {
            on_set(w, now_ms, reply->revision);
        } else if (applies_to_all) {
            refused(w, reply, now_ms, retry_ms);
        } else {
            w->alone = true;
            watch_left_cell(w);
        }
    }
    page_end(c);
}

/* The cell drops a connection's watches when the connection ends. */
static const struct call_kind watches_page = {
    .upkeep = true, .answered = on_answered, .lost = on_lost};

/* --------------------------------------------------------------------- pages */

static size_t entry_bytes(const struct lockd_watch *w)
{
    return ENTRY_BYTES + 2 * strlen(w->name);
}

/* The request to set a watch, from where it stopped; see watch.c. */
static struct wire_watch entry_of(struct lockd_watch *w)
{
    const bool from_now = !w->has_revision || watch_owes_gap(w);
    const bool is_incomplete = w->hashes_count > 0;
    w->resent_count = w->hashes_count;
    return (struct wire_watch){
        .watch = w->id,
        .name = {.chars = w->name, .size = strlen(w->name)},
        .scope = (enum wire_scope)w->scope,
        .watched = w->watched,
        .from = from_now ? LEASE_ANY
                         : w->received_revision -
                               (is_incomplete && w->received_revision > 0 ? 1 : 0),
        .if_instance = w->instance != 0 ? w->instance : LEASE_ANY,
        .content = w->content,
        .old = w->old,
    };
}

static_assert((int)LOCKD_SCOPE_NODE == (int)WIRE_SCOPE_NODE &&
                  (int)LOCKD_SCOPE_CHILDREN == (int)WIRE_SCOPE_CHILDREN &&
                  (int)LOCKD_SCOPE_SUBTREE == (int)WIRE_SCOPE_SUBTREE &&
                  (int)LOCKD_WATCH_ALL == (int)WIRE_WATCHED_ALL,
              "scopes and kinds have the numbers of the wire");

/* Moves as many unset watches into the call as one request can carry.  Returns their
 * number. */
static uint32_t fill_page(struct engine_watches *all, struct call *c, struct wire_watch *entries)
{
    size_t bytes = 0;
    uint32_t count = 0;
    while (count < WIRE_WATCHES_MAX && !list_empty(&all->unset)) {
        struct lockd_watch *w = LIST_ELEMENT(all->unset.next, struct lockd_watch, at);
        bytes += entry_bytes(w);
        if (count > 0 && (bytes > PAGE_BYTES || w->alone)) {
            break;
        }
        watch_enter(w, WATCH_SETTING);
        list_push_back(&c->watches, &w->at);
        w->id = slots_new_id(&all->slots, w->slot);
        w->missed = w->moved = false;
        entries[count++] = entry_of(w);
        if (w->alone) {
            break;
        }
    }
    return count;
}

/* False: out of memory. */
static bool send_page(struct engine *e, uint64_t now_ms)
{
    const struct wire_request request = request_for(OP_WATCH_ADD, /* name= */ NULL);
    struct wire_watch *entries = malloc(WIRE_WATCHES_MAX * sizeof *entries);
    struct call *c = entries == NULL ? NULL : call_new(e, &watches_page, NULL, &request, NULL);
    if (c != NULL) {
        c->request.watches_count = fill_page(&e->watches, c, entries);
        c->request.watches = entries;
        call_send(c, now_ms);
        c->request.watches = NULL;
        e->watches.pages++;
    }
    free(entries);
    return c != NULL;
}

static bool send_removals(struct engine *e, uint64_t now_ms)
{
    struct engine_watches *all = &e->watches;
    uint64_t ids[WIRE_WATCHES_MAX];
    const struct wire_request request = request_for(OP_WATCH_REMOVE, /* name= */ NULL);
    struct call *c = call_new(e, &watches_page, NULL, &request, NULL);
    if (c == NULL) {
        return false;
    }
    uint32_t count = 0;
    while (count < WIRE_WATCHES_MAX && !list_empty(&all->removing)) {
        struct lockd_watch *w = LIST_ELEMENT(all->removing.next, struct lockd_watch, at);
        ids[count++] = w->id;
        watch_left_cell(w); /* Later events for this id are ignored. */
    }
    c->request.removed_watches = ids;
    c->request.unwatch_count = count;
    call_send(c, now_ms);
    c->request.removed_watches = NULL;
    return true;
}

void watches_pump(struct engine *e, uint64_t now_ms)
{
    struct engine_watches *all = &e->watches;
    while (!list_empty(&all->removing) && send_removals(e, now_ms)) {
    }
    if (e->group != NULL && group_awaits_map(e)) {
        return;
    }
    while (!list_empty(&all->unset) && all->pages < PAGES_MAX &&
           link_unsent(&e->link) < ENGINE_OUTPUT_HIGH && send_page(e, now_ms)) {
    }
}

void watches_lost(struct engine *e)
{
    struct list *const all[] = {&e->watches.set, &e->watches.removing};
    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++) {
        while (!list_empty(all[i])) {
            watch_left_cell(LIST_ELEMENT(all[i]->next, struct lockd_watch, at));
        }
    }
}
