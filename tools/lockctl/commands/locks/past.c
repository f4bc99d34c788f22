/* SPDX-License-Identifier: Apache-2.0
 *
 * past.c -- see past.h.
 *
 * The cell sends all events that a connection lacks before it answers a read on that
 * connection.  So the reply to a read after watch.add shows that all past events have arrived.
 * If there are too many events at once, the cell replaces the rest with a gap; a cell of
 * version 0.3.0 also merges events.  Then a new watch continues from the last event that
 * arrived unmerged.
 *
 * In a group, a name has only the history in its current cell, since it moved there.
 */
#include "tools/lockctl/commands/locks/past.h"

#include "tools/lockctl/client/master.h"
#include "tools/lockctl/commands/tree/batch.h"
#include "tools/lockctl/os/clock.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

enum {
    PAUSE_MS_MIN = 20,
    PAUSE_MS_MAX = 9000,
    SESSION_SIZE = 17,
};

struct past_search {
    const struct lockctl *ctl;
    struct master master;
    struct past *past;
    uint64_t watch;                /* The number of the current watch. */
    uint64_t from;                 /* All events up to this revision have arrived. */
    uint64_t watch_from;           /* The revision at which the current watch began. */
    bool incomplete;               /* The current watch has omitted events after `from`. */
    char cell[GROUP_NAME_MAX + 1]; /* The cell that sent the events, as in `master.followed`. */
    bool ended;                    /* The cell has lost the current watch. */
    bool in_group;
    bool merges;     /* The master doesn't support "each". */
    bool wants_time; /* The current watch only finds the time of the oldest event. */
};

void past_free(struct past *past)
{
    for (size_t i = 0; i < past->count; i++) {
        free(past->events[i]);
    }
    free((void *)past->events);
}

/* ------------------------------------------------------------------- events */

static const char *copy_text(char **at, struct bytes text)
{
    char *copy = *at;
    if (text.size > 0) {
        memcpy(copy, text.chars, text.size);
    }
    *at += text.size + 1; /* The zeroed memory supplies the NUL. */
    return copy;
}

static enum lockd_change change_of(enum wire_change change)
{
    return change == WIRE_CREATED       ? LOCKD_CREATED
           : change == WIRE_WRITTEN     ? LOCKD_WRITTEN
           : change == WIRE_DELETED     ? LOCKD_DELETED
           : change == WIRE_ACL_CHANGED ? LOCKD_ACL_CHANGED
           : change == WIRE_GRANTED     ? LOCKD_GRANTED
           : change == WIRE_RELEASED    ? LOCKD_RELEASED
                                        : LOCKD_CONTENDED;
}

/* Copies an event and its strings into one allocation. */
static struct lockd_event *copy_event(const struct wire_event *event)
{
    struct lockd_event *copy = batch_allocate(sizeof *copy + event->name.size + 1 +
                                              event->principal.size + 1 + SESSION_SIZE);
    char *session = (char *)(copy + 1), *at = session + SESSION_SIZE;
    *copy = (struct lockd_event){
        .change = change_of(event->change),
        .revision = event->revision,
        .first_revision = event->revision,
        .count = 1,
        .name = copy_text(&at, event->name),
        .kind = event->kind == LEASE_DIRECTORY ? LOCKD_DIRECTORY : LOCKD_FILE,
        .ephemeral = event->ephemeral,
        .instance = event->instance,
        .modified_ms = event->modified_ms,
        .generation = event->generation,
        .size = event->size,
        .mode = event->mode == LEASE_SHARED ? LOCKD_SHARED : LOCKD_EXCLUSIVE,
        .token = event->token,
        .failed = event->failed,
        .delay_ms = event->delay_ms,
        .principal = copy_text(&at, event->principal),
        .session = session};
    if (event->session != 0) {
        snprintf(session, SESSION_SIZE, "%016" PRIx64, event->session);
    }
    return copy;
}

static void add_event(struct past_search *s, const struct wire_event *event)
{
    struct past *past = s->past;
    if (past->count == past->capacity) {
        const size_t capacity = past->capacity == 0 ? 256 : 2 * past->capacity;
        struct lockd_event **events = batch_allocate(capacity * sizeof *events);
        if (past->count > 0) {
            memcpy((void *)events, (void *)past->events, past->count * sizeof *events);
        }
        free((void *)past->events);
        past->events = events;
        past->capacity = capacity;
    }
    past->events[past->count++] = copy_event(event);
    s->from = event->revision;
}

/* Forgets all events.  The search continues after `floor`. */
static void begin_at(struct past_search *s, uint64_t floor)
{
    past_free(s->past);
    *s->past = (struct past){.floor = floor};
    s->from = floor;
}

/* Drops the events of the last revision, so that they are read again: a watch may break off
 * between two events of one revision.  The cell never merges the events of a watch's first
 * revision. */
static void forget_last_revision(struct past_search *s)
{
    struct past *past = s->past;
    if (s->from == s->watch_from || s->from == past->floor) {
        return;
    }
    while (past->count > 0 && past->events[past->count - 1]->revision == s->from) {
        free(past->events[--past->count]);
    }
    s->from--;
}

static void on_event(void *context, const struct wire_notification *notification)
{
    struct past_search *s = context;
    const struct wire_event *event = &notification->event;
    s->ended = s->ended || notification->notice == WIRE_WATCH_END;
    if (notification->notice != WIRE_WATCH_EVENT || notification->watch != s->watch ||
        s->incomplete) {
        return;
    }
    if (s->wants_time) {
        s->past->begins_ms = event->change == WIRE_GAP ? 0 : event->modified_ms;
        s->incomplete = true;
    } else if (event->change == WIRE_GAP && event->name.size > 0) {
        begin_at(s, event->revision);
        s->past->moved = true;
    } else if (event->change == WIRE_GAP || event->change == WIRE_MOVED_AWAY ||
               event->count > 1) {
        s->incomplete = true;
        if (event->count <= 1 || event->first_revision == s->from) {
            forget_last_revision(s);
        } else {
            s->from = event->first_revision - 1;
        }
    } else {
        add_event(s, event);
    }
}

/* ------------------------------------------------------------------ requests */

static bool call(struct past_search *s, struct wire_request *request,
                 struct wire_reply *ret_reply)
{
    struct master *m = &s->master;
    request->if_generation = request->if_instance = LEASE_ANY;
    return cell_call(m->cell, CELL_MASTER, request, clock_now_ms() + s->ctl->timeout_ms,
                     ret_reply) == CELL_ANSWERED &&
           !s->ended;
}

/* Sets a watch, waits for `pause_ms`, sends a read if `reads` is set, and removes the watch.
 * Returns false if the master or the connection was lost meanwhile. */
static bool run_watch(struct past_search *s, const char *name, enum wire_scope scope, bool reads,
                      long pause_ms, struct wire_reply *ret_reply)
{
    /* Creating or deleting a child isn't a change of the directory itself. */
    const uint32_t watched = scope == WIRE_SCOPE_NODE
                                 ? WIRE_WATCHED_ALL & ~(uint32_t)WIRE_WATCH_CHILD
                                 : WIRE_WATCHED_ALL;
    const struct wire_watch watch = {.watch = ++s->watch,
                                     .name = text_of(name),
                                     .scope = scope,
                                     .watched = watched,
                                     .from = s->from,
                                     .if_instance = LEASE_ANY,
                                     .each = !s->merges && !s->wants_time};
    struct wire_request add = {.method = OP_WATCH_ADD, .watches = &watch, .watches_count = 1};
    struct wire_request read = {.method = OP_NODE_STAT, .name = text_of(name)};
    struct wire_request drop = {
        .method = OP_WATCH_REMOVE, .removed_watches = &s->watch, .unwatch_count = 1};
    struct wire_reply reply;
    s->incomplete = s->ended = false;
    s->watch_from = s->from;
    if (!call(s, &add, ret_reply)) {
        return false;
    }
    if (ret_reply->error != WIRE_OK) {
        return true;
    }
    if (pause_ms > 0) {
        clock_sleep_ms(pause_ms);
    }
    return (!reads || call(s, &read, &reply)) && call(s, &drop, &reply);
}

/* Finds the time of the oldest change in history, if the user may read that one. */
static void find_time(struct past_search *s)
{
    struct wire_reply reply;
    s->wants_time = true;
    (void)run_watch(s, "/ls/local", WIRE_SCOPE_SUBTREE, /* reads= */ false, /* pause_ms= */ 0,
                    &reply);
    s->wants_time = false;
}

/* Finds the master.  If its history begins after the search's position, the search restarts
 * there. */
static bool begin(struct past_search *s)
{
    const struct wire_status *master = master_find(&s->master);
    if (master == NULL) {
        return false;
    }
    cell_set_notified(s->master.cell, on_event, s);
    s->in_group = master->group.size > 0;
    if (strcmp(s->cell, s->master.followed) != 0) {
        memcpy(s->cell, s->master.followed, sizeof s->cell);
        begin_at(s, /* floor= */ 0);
    }
    if (master->history_floor > s->from) {
        begin_at(s, master->history_floor);
        find_time(s);
    }
    return true;
}

static enum exit_code search(struct past_search *s, const char *name, enum wire_scope scope)
{
    const uint64_t deadline_ms = clock_now_ms() + s->ctl->timeout_ms;
    long pause_ms = 0;
    if (!begin(s)) {
        return master_unreached(&s->master);
    }
    if (s->in_group && scope == WIRE_SCOPE_SUBTREE && below_cell(text_of(name)).size == 0) {
        return usage_error(s->ctl, "each cell of a group has a history of its own; name one "
                                   "top-level directory, which lockctl ls shows");
    }
    for (;;) {
        struct wire_reply reply;
        if (!run_watch(s, name, scope, /* reads= */ true, pause_ms, &reply)) {
            forget_last_revision(s);
            if (clock_now_ms() >= deadline_ms || !begin(s)) {
                return master_unreached(&s->master);
            }
        } else if (reply.error == WIRE_INVALID_PARAMS && !s->merges) {
            s->merges = true;
        } else if (reply.error != WIRE_OK) {
            print_error(s->ctl, name, "%.*s", width(reply.message), reply.message.chars);
            return reply.error == WIRE_DENIED ? EXIT_DENIED : EXIT_OTHER;
        } else if (!s->incomplete) {
            return EXIT_DONE;
        } else if (s->from > s->watch_from) {
            pause_ms = 0;
        } else {
            /* None of the events that the cell has scanned concern the node.  The cell scans
             * more if it gets more time. */
            pause_ms = pause_ms == 0 ? PAUSE_MS_MIN : 3 * pause_ms;
            pause_ms = pause_ms > PAUSE_MS_MAX ? PAUSE_MS_MAX : pause_ms;
            if (!begin(s)) {
                return master_unreached(&s->master);
            }
        }
    }
}

enum exit_code past_read(const struct lockctl *ctl, const char *name, bool tree,
                         struct past *ret_past)
{
    struct past_search s = {.ctl = ctl, .past = ret_past};
    *ret_past = (struct past){.count = 0};
    if (!master_begin(&s.master, ctl)) {
        return EXIT_OTHER;
    }
    s.master.name = name;
    const enum exit_code code = search(&s, name, tree ? WIRE_SCOPE_SUBTREE : WIRE_SCOPE_NODE);
    master_end(&s.master);
    return code;
}
