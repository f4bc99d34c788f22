/* SPDX-License-Identifier: Apache-2.0
 *
 * contents.c -- fills a cell, one kind of item after the other.  A few clients share all
 * items.
 */
#include "tools/lockbench/contents.h"

#include <stdlib.h>
#include <string.h>

enum { WRITTEN_BYTES = 256 };

static const char *name_of(const struct contents *c, uint32_t item, char name[64])
{
    return fill_name(CONTENTS_FOLDER, item % c->settings->nodes, name);
}

/* --------------------------------------------------------------------- kinds */

static enum lockd_rc begin_directory(void *context, uint32_t item)
{
    struct contents *c = context;
    return fill_directory(&c->fill, item);
}

static enum lockd_rc begin_node(void *context, uint32_t item)
{
    struct contents *c = context;
    return fill_node(&c->fill, item);
}

static enum lockd_rc begin_session(void *context, uint32_t item)
{
    struct contents *c = context;
    const struct lockd_session_options options = {.size = sizeof options,
                                                  .lease_ms = CONTENTS_LEASE_MS};
    return lockd_session_open_async(clients_pick(&c->clients, item), &options, CALL_TIMEOUT_MS,
                                    clients_done, &c->clients, &c->sessions[item]);
}

static enum lockd_rc begin_lock(void *context, uint32_t item)
{
    struct contents *c = context;
    char name[64];
    return lockd_acquire_async(c->sessions[item % c->settings->sessions],
                               name_of(c, item, name), /* options= */ NULL, CALL_TIMEOUT_MS,
                               clients_done, &c->clients, &c->locks[item]);
}

static void on_wait_end(void *context, const struct lockd_answer *answer)
{
    struct contents *c = context;
    (void)answer;
    c->ended_waits++;
}

/* A waiting acquire gets no reply, so a command that changes nothing follows it.  The cell
 * executes the commands of a session in order, so the reply to the second one shows that the
 * acquire is in the queue. */
static enum lockd_rc begin_waiter(void *context, uint32_t item)
{
    struct contents *c = context;
    const struct settings *s = c->settings;
    const uint32_t lock = item % s->locks, others = s->sessions - 1;
    const uint32_t session = (lock + 1 + item / s->locks % others) % s->sessions;
    char name[64];
    const enum lockd_rc rc =
        lockd_acquire_async(c->sessions[session], name_of(c, lock, name), /* options= */ NULL,
                            /* timeout_ms= */ -1, on_wait_end, c, &c->locks[s->locks + item]);
    return rc != LOCKD_OK
               ? rc
               : lockd_create_async(clients_pick(&c->clients, session), c->sessions[session],
                                    CONTENTS_FOLDER, LOCKD_DIRECTORY, CALL_TIMEOUT_MS,
                                    clients_done, &c->clients);
}

static void on_event(void *context, struct lockd_watch *watch, const struct lockd_event *event)
{
    struct watcher *w = context;
    (void)watch;
    if (event->change == LOCKD_GAP) {
        w->contents->gaps++;
    } else {
        w->contents->changed += !w->changed;
        w->changed = true;
    }
}

static enum lockd_rc begin_watch(void *context, uint32_t item)
{
    struct contents *c = context;
    char name[64];
    struct watcher *w = &c->watchers[item];
    const struct lockd_watch_options options = {
        .size = sizeof options, .watched = LOCKD_WATCH_CONTENT, .told = on_event, .context = w};
    w->contents = c;
    return lockd_watch_async(clients_pick(&c->clients, item), name_of(c, item, name), &options,
                             CALL_TIMEOUT_MS, clients_done, &c->clients, &w->watch);
}

/* All writes go to one file.  They only make the log and the history of events longer. */
static enum lockd_rc begin_write(void *context, uint32_t item)
{
    struct contents *c = context;
    static char value[WRITTEN_BYTES];
    memset(value, 'v', sizeof value);
    return lockd_put_async(clients_pick(&c->clients, item), /* session= */ NULL,
                           CONTENTS_FOLDER "/written", value, sizeof value, LOCKD_ANY,
                           CALL_TIMEOUT_MS, clients_done, &c->clients);
}

const char *const contents_kinds[CONTENTS_KINDS] = {
    "directories", "nodes", "sessions", "locks held", "waiters", "watches", "writes"};

uint32_t contents_items(const struct contents *c, uint32_t kind)
{
    const struct settings *s = c->settings;
    const uint32_t items[CONTENTS_KINDS] = {fill_directories(&c->fill),
                                            s->nodes,
                                            s->sessions,
                                            s->locks,
                                            s->waiters,
                                            s->watches,
                                            s->writes};
    return items[kind];
}

bool contents_make(struct contents *c, uint32_t kind)
{
    static clients_begin_call *const begins[CONTENTS_KINDS] = {
        begin_directory, begin_node,  begin_session, begin_lock,
        begin_waiter,    begin_watch, begin_write};
    return clients_call_all(&c->clients, contents_kinds[kind], contents_items(c, kind),
                            begins[kind], c);
}

/* ------------------------------------------------------------- open and close */

bool contents_open(struct contents *c, const struct settings *settings, const char *endpoints,
                   uint32_t connections)
{
    static const struct sizes one_byte = {.count = 1, .of = {{.bytes = 1, .share = 1}}};
    const size_t locks = (size_t)settings->locks + settings->waiters;
    *c = (struct contents){
        .settings = settings,
        .clients.epoll = -1,
        .fill = {.clients = &c->clients,
                 .folder = CONTENTS_FOLDER,
                 .nodes = settings->nodes,
                 .sizes = &one_byte,
                 .pool = "0"},
        .sessions = calloc((size_t)settings->sessions + 1, sizeof(struct lockd_session *)),
        .locks = calloc(locks + 1, sizeof(struct lockd_lock *)),
        .watchers = calloc((size_t)settings->watches + 1, sizeof *c->watchers)};
    if (c->sessions == NULL || c->locks == NULL || c->watchers == NULL) {
        return bench_fail("no memory");
    }
    return clients_open(&c->clients, endpoints, connections);
}

void contents_close(struct contents *c)
{
    clients_close(&c->clients);
    free(c->sessions);
    free(c->locks);
    free(c->watchers);
}

struct losses contents_count_losses(const struct contents *c)
{
    struct losses lost = {.waiters = c->ended_waits};
    for (uint32_t i = 0; i < c->settings->sessions; i++) {
        const enum lockd_state state = lockd_session_state(c->sessions[i]);
        lost.sessions += state != LOCKD_SAFE && state != LOCKD_LEASE_LOW;
    }
    for (uint32_t i = 0; i < c->settings->locks; i++) {
        lost.locks += !lockd_lock_held(c->locks[i]);
    }
    return lost;
}
