/* SPDX-License-Identifier: Apache-2.0
 *
 * callers_steps.c -- the random calls of a worker; see callers.h.
 */
#include "tests/process/properties/callers.h"

#include <assert.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { DESCRIPTORS_MAX = 64, NO_SUCH_GENERATION = 1000000 };

/* Makes the call `c` in its blocking or its asynchronous form.  CALL is for functions that can
 * return an answer.  The arguments are those before the timeout. */
#define EITHER(c, blocking, async)                                                             \
    do {                                                                                       \
        struct lockd_answer *answer = NULL;                                                    \
        const bool blocks = draw((c)->worker, 2) == 0;                                         \
        const enum lockd_rc result = blocks ? (blocking) : (async);                            \
        if (blocks || result != LOCKD_OK) {                                                    \
            call_end((c), result, answer);                                                     \
        }                                                                                      \
        lockd_answer_free(answer);                                                             \
    } while (false)
#define CALL(c, function, ...)                                                                 \
    EITHER(c, function(__VA_ARGS__, (c)->timeout_ms, &answer),                                 \
           function##_async(__VA_ARGS__, (c)->timeout_ms, call_done, (c)))
#define CALL_WITHOUT_ANSWER(c, function, ...)                                                  \
    EITHER(c, function(__VA_ARGS__, (c)->timeout_ms),                                          \
           function##_async(__VA_ARGS__, (c)->timeout_ms, call_done, (c)))

/* Short timeouts end calls at every stage. */
static int draw_timeout_ms(struct worker *w)
{
    return draw(w, 4) == 0 ? (int)draw(w, 3) : LOCKD_FOR_EVER;
}

static struct call *begin_use(struct worker *w, const struct slot *slot, const char *kind)
{
    return call_begin(w, slot->acquire->session, kind, names[slot->name], slot->mode,
                      draw_timeout_ms(w), slot->acquire->id);
}

/* -------------------------------------------------------------------- locks */

static bool look_at(const struct call *acquire, const struct lockd_lock *lock)
{
    const uint64_t id =
        history_begin(acquire->session, "look", "-", "-", LOCKD_FOR_EVER, acquire->id);
    const bool valid = lockd_lock_valid_for_ms(lock) > 0;
    const uint64_t token = lockd_lock_token(lock);
    history_end(id, token == 0 ? "not_held" : valid ? "ok" : "doubtful", token);
    return token != 0;
}

static void free_lock(const struct call *acquire, struct lockd_lock *lock)
{
    const uint64_t id =
        history_begin(acquire->session, "free", "-", "-", LOCKD_FOR_EVER, acquire->id);
    lockd_lock_free(lock);
    history_end(id, "ok", 0);
}

static void empty(struct slot *slot)
{
    free_lock(slot->acquire, slot->lock);
    slot->acquire = NULL;
    slot->lock = NULL;
}

static bool was_granted(struct call *acquire)
{
    return acquire != NULL && call_has_ended(acquire) && acquire->rc == LOCKD_OK;
}

static const char *draw_mode(struct worker *w, enum name name, struct lockd_lock_options *o)
{
    if (name == NAME_PLACES && draw(w, 8) != 0) {
        o->places = PLACES;
        return "places";
    }
    const bool shared = name == NAME_KEPT || (name == NAME_LOCK && draw(w, 2) == 0);
    o->mode = shared ? LOCKD_SHARED : LOCKD_EXCLUSIVE;
    return shared ? "shared" : "exclusive";
}

/* A blocking wait must end, because this thread may hold what the holder waits for. */
static void acquire(struct worker *w, struct slot *slot)
{
    const bool by_handle = slot->name == NAME_EPHEMERAL && w->handle != NULL;
    const struct session *s = by_handle ? w->open->session : w->client->newest;
    const char *path = paths[slot->name];
    const bool blocks = draw(w, 2) == 0;
    const int ms = draw(w, 4) == 0             ? 0
                   : blocks || draw(w, 3) == 0 ? 1 + (int)draw(w, 20)
                                               : LOCKD_FOR_EVER;
    struct lockd_lock_options o = {.size = sizeof o,
                                   .create = slot->name != NAME_EPHEMERAL,
                                   .owner = draw(w, 2) == 0 ? slot : NULL};
    struct lockd_lock **lock = &slot->lock;
    enum lockd_rc rc;
    slot->mode = draw_mode(w, slot->name, &o);
    slot->owner = o.owner;
    slot->unsure_write = false;
    struct call *c = call_begin(w, s, "acquire", names[slot->name], slot->mode, ms, 0);
    slot->acquire = c;
    if (by_handle) {
        rc = blocks ? lockd_handle_acquire(w->handle, &o, ms, lock)
                    : lockd_handle_acquire_async(w->handle, &o, ms, call_done, c, lock);
    } else if (slot->name == NAME_OFFICE) {
        rc = blocks
                 ? lockd_campaign(s->session, path, "x", 1, &o, ms, lock)
                 : lockd_campaign_async(s->session, path, "x", 1, &o, ms, call_done, c, lock);
    } else {
        rc = blocks ? lockd_acquire(s->session, path, &o, ms, lock)
                    : lockd_acquire_async(s->session, path, &o, ms, call_done, c, lock);
    }
    if (blocks || rc != LOCKD_OK) {
        call_end(c, rc, NULL);
    }
}

static void on_brief_lock(void *call, const struct lockd_answer *answer)
{
    call_done(call, answer);
    if (answer->rc == LOCKD_OK) {
        (void)look_at(call, answer->lock);
        free_lock(call, answer->lock);
    }
}

/* The callback gets the lock, and frees it. */
static void acquire_briefly(struct worker *w, struct slot *slot)
{
    const struct session *s = w->client->newest;
    struct lockd_lock_options o = {.size = sizeof o, .create = slot->name != NAME_EPHEMERAL};
    const char *mode = draw_mode(w, slot->name, &o);
    struct call *c = call_begin(w, s, "acquire", names[slot->name], mode, (int)draw(w, 50), 0);
    o.owner = c;
    const enum lockd_rc rc = lockd_acquire_async(s->session, paths[slot->name], &o,
                                                 c->timeout_ms, on_brief_lock, c, NULL);
    if (rc != LOCKD_OK) {
        call_end(c, rc, NULL);
    }
}

static void cancel(struct worker *w, struct slot *slot)
{
    struct call *c = begin_use(w, slot, "cancel");
    call_end(c, lockd_acquire_cancel(slot->lock), NULL);
}

static void release(struct worker *w, struct slot *slot)
{
    struct call *c = begin_use(w, slot, "release");
    CALL_WITHOUT_ANSWER(c, lockd_release, slot->lock);
}

static void check(struct worker *w, struct slot *slot)
{
    struct call *c = begin_use(w, slot, "check");
    c->if_false = LOCKD_E_NOT_HELD;
    const enum lockd_rc rc = lockd_check_async(w->client->client, slot->former_sequencer,
                                               c->timeout_ms, call_done, c);
    assert(rc == LOCKD_OK);
    (void)call_await(c);
}

/* ------------------------------------------------------------------- writes */

/* Only the exclusive holder writes the counter, so the generation can't change after its read.
 */
static void write_fenced(struct worker *w, struct slot *slot)
{
    struct lockd_client *client = w->client->client;
    struct lockd_session *session = slot->acquire->session->session;
    const struct lockd_read_options options = {
        .size = sizeof options, .session = w->client->options.cache ? session : NULL};
    struct call *read = NULL;
    for (int i = 0; i < 2; i++) { /* The second may come from the cache. */
        read = begin_use(w, slot, "read");
        CALL(read, lockd_get, client, counters[slot->name], &options);
        (void)call_await(read);
    }
    struct lockd_op op = {.size = sizeof op, .type = LOCKD_PUT, .name = counters[slot->name]};
    op.generation_given = (read->rc == LOCKD_OK || read->rc == LOCKD_E_NO_NODE) &&
                          strcmp(slot->mode, "exclusive") == 0 && !slot->unsure_write;
    op.if_generation = op.generation_given ? read->generation : 0;
    const struct lockd_condition held = {
        .size = sizeof held, .test = LOCKD_IF_LOCK, .lock = slot->lock};
    const struct lockd_txn txn = {.size = sizeof txn,
                                  .conditions = &held,
                                  .conditions_count = 1,
                                  .then = &op,
                                  .then_count = 1};
    struct call *c = begin_use(w, slot, "write");
    if (draw(w, 2) == 0) {
        c->if_false = LOCKD_E_NOT_HELD;
        CALL(c, lockd_commit, client, session, &txn);
    } else {
        op.if_lock = slot->lock;
        CALL(c, lockd_write, client, session, &op);
    }
    slot->unsure_write |= call_await(c) == LOCKD_E_UNKNOWN;
}

static void write_late(struct worker *w, struct slot *slot)
{
    const struct session *s = w->client->newest;
    char path[2 * PATH_SIZE];
    snprintf(path, sizeof path, "%s/late", directories[draw(w, 2)]);
    const struct lockd_op op = {
        .size = sizeof op, .type = LOCKD_PUT, .name = path, .if_held = slot->former_sequencer};
    if (slot->former_id != 0) {
        struct call *c = call_begin(w, s, "late_write", names[slot->name], "-",
                                    draw_timeout_ms(w), slot->former_id);
        CALL(c, lockd_write, w->client->client, s->session, &op);
    }
}

static void proclaim(struct worker *w, struct slot *slot)
{
    if (slot->name == NAME_OFFICE) {
        struct call *c = begin_use(w, slot, "proclaim");
        CALL_WITHOUT_ANSWER(c, lockd_proclaim, slot->lock, "y", 1);
        (void)call_await(c);
    }
}

/* In any state of the slot, and for the lock's owner or a different one. */
static void delete_node(struct worker *w, struct slot *slot)
{
    enum { PLAIN, BY_HANDLE, WITH_OWNER, GUARDED, REFUSED, IN_TXN, IF_FREE, WAYS };
    const unsigned way = draw(w, WAYS);
    const bool by_handle =
        way == BY_HANDLE && slot->name == NAME_EPHEMERAL && w->handle != NULL;
    const struct session *s = by_handle ? w->open->session : w->client->newest;
    struct lockd_client *client = w->client->client;
    struct lockd_op ops[2] = {
        {.size = sizeof ops[0], .type = LOCKD_DELETE, .name = paths[slot->name]},
        {.size = sizeof ops[0], .type = LOCKD_GET, .name = counters[slot->name]}};
    const struct lockd_condition is_free = {
        .size = sizeof is_free, .test = LOCKD_IF_FREE, .name = paths[slot->name]};
    const struct lockd_txn txn = {.size = sizeof txn,
                                  .conditions = &is_free,
                                  .conditions_count = way == IF_FREE ? 1 : 0,
                                  .then = ops,
                                  .then_count = 2};
    ops[0].owner = way < WITH_OWNER ? NULL : way == GUARDED ? (const void *)w : slot->owner;
    ops[0].if_lock = way == GUARDED && was_granted(slot->acquire) ? slot->lock : NULL;
    ops[0].generation_given = way == REFUSED;
    ops[0].if_generation = way == REFUSED ? NO_SUCH_GENERATION : 0;
    const bool owns = slot->acquire != NULL &&
                      (ops[0].owner == slot->owner ||
                       (ops[0].if_lock != NULL && strcmp(slot->mode, "shared") != 0));
    struct call *c = call_begin(w, s, "delete", names[slot->name], "-", draw_timeout_ms(w),
                                owns ? slot->acquire->id : 0);
    if (by_handle) {
        CALL(c, lockd_handle_delete, w->handle);
    } else if (way < WITH_OWNER) {
        CALL(c, lockd_delete, client, s->session, paths[slot->name], LOCKD_ANY);
    } else if (way < IN_TXN) {
        CALL(c, lockd_write, client, s->session, &ops[0]);
    } else {
        c->if_false = LOCKD_E_LOCKED;
        CALL(c, lockd_commit, client, s->session, &txn);
    }
}

/* -------------------------------------------------------- handles, watches */

static void free_handle(struct worker *w)
{
    struct call *c =
        call_begin(w, w->open->session, "free_handle", "-", "-", LOCKD_FOR_EVER, w->open->id);
    lockd_handle_free(w->handle);
    w->handle = NULL;
    call_end(c, LOCKD_OK, NULL);
}

static void open_or_close(struct worker *w)
{
    const struct session *s = w->client->newest;
    const struct lockd_open_options o = {
        .size = sizeof o, .create = LOCKD_FILE, .ephemeral = true};
    if (w->handle == NULL) {
        struct call *c = w->open =
            call_begin(w, s, "open", names[NAME_EPHEMERAL], "-", draw_timeout_ms(w), 0);
        const enum lockd_rc rc = lockd_open_async(s->session, paths[NAME_EPHEMERAL], &o,
                                                  c->timeout_ms, call_done, c, &w->handle);
        if (rc != LOCKD_OK) {
            call_end(c, rc, NULL);
        } else if (draw(w, 4) == 0 || call_await(c) != LOCKD_OK) {
            free_handle(w);
        }
        return;
    }
    if (draw(w, 2) == 0) {
        struct call *c = call_begin(w, w->open->session, "close_handle", "-", "-",
                                    draw_timeout_ms(w), w->open->id);
        CALL_WITHOUT_ANSWER(c, lockd_close, w->handle);
    }
    free_handle(w);
}

static void on_event(void *newest_seen, struct lockd_watch *watch,
                     const struct lockd_event *event)
{
    uint64_t *revision = newest_seen;
    (void)watch;
    assert(event->revision >= *revision);
    *revision = event->revision;
}

static void on_leader(void *newest_seen, struct lockd_observer *observer,
                      const struct lockd_leader *leader)
{
    uint64_t *token = newest_seen;
    (void)observer;
    assert(leader->rc == LOCKD_OK && (leader->token == 0 || leader->token >= *token));
    *token = leader->token != 0 ? leader->token : *token;
}

/* A callback after the end would use freed memory. */
static void watch_or_end(struct worker *w)
{
    struct lockd_client *client = w->client->client;
    if (w->newest_seen != NULL) {
        lockd_watch_free(w->watch);
        lockd_observer_free(w->observer);
        free(w->newest_seen);
        w->watch = NULL;
        w->observer = NULL;
        w->newest_seen = NULL;
        return;
    }
    w->newest_seen = calloc(2, sizeof *w->newest_seen);
    const struct lockd_watch_options o = {.size = sizeof o,
                                          .scope = LOCKD_SCOPE_SUBTREE,
                                          .told = on_event,
                                          .context = w->newest_seen};
    struct call *c = call_begin(w, w->client->newest, "watch", "-", "-", draw_timeout_ms(w), 0);
    call_end(c, lockd_watch(client, directories[draw(w, 2)], &o, c->timeout_ms, &w->watch),
             NULL);
    const enum lockd_rc rc =
        lockd_observe(client, paths[NAME_OFFICE], on_leader, w->newest_seen + 1, &w->observer);
    assert(rc == LOCKD_OK);
}

/* Bare system calls, because ThreadSanitizer would report the race for the descriptors. */
static void break_connections(struct worker *w)
{
    struct call *c = call_begin(w, w->client->newest, "break", "-", "-", LOCKD_FOR_EVER, 0);
    for (int fd = STDERR_FILENO + 1; fd < DESCRIPTORS_MAX; fd++) {
        struct sockaddr_in peer = {.sin_family = AF_UNSPEC};
        socklen_t size = sizeof peer;
        if (syscall(SYS_getpeername, fd, &peer, &size) == 0 && peer.sin_family == AF_INET) {
            (void)syscall(SYS_shutdown, fd, SHUT_RDWR);
        }
    }
    call_end(c, LOCKD_OK, NULL);
}

/* -------------------------------------------------------------------- steps */

/* A lock object that holds nothing may stay for a while, so that freeing it hides no leak. */
static void use_slot(struct worker *w, struct slot *slot)
{
    static void (*const while_held[])(struct worker *, struct slot *) = {
        release, release, check, write_fenced, proclaim, delete_node, delete_node};
    if (slot->acquire == NULL) {
        acquire(w, slot);
        if (draw(w, 6) == 0 && !call_has_ended(slot->acquire)) {
            cancel(w, slot);
        }
    } else if (!call_has_ended(slot->acquire)) {
        const unsigned choice = draw(w, 8);
        if (choice == 0) {
            empty(slot);
        } else if (choice == 1) {
            cancel(w, slot);
        }
    } else if (slot->acquire->rc != LOCKD_OK || !look_at(slot->acquire, slot->lock) ||
               (slot->name != NAME_KEPT && draw(w, 8) == 0)) {
        empty(slot);
    } else if (slot->name != NAME_KEPT) {
        const char *sequencer = lockd_lock_sequencer(slot->lock);
        if (sequencer[0] != 0) { /* Another thread may have closed the session. */
            snprintf(slot->former_sequencer, sizeof slot->former_sequencer, "%s", sequencer);
            slot->former_id = slot->acquire->id;
            while_held[draw(w, sizeof while_held / sizeof while_held[0])](w, slot);
            (void)look_at(slot->acquire, slot->lock);
        }
    }
}

/* Prefers a lock that was granted, or most calls would be acquires that fail. */
static struct slot *draw_slot(struct worker *w)
{
    struct slot *slot = &w->slots[draw(w, NAMES)];
    for (int i = 0; i < 4 && (slot->name == NAME_KEPT || !was_granted(slot->acquire)); i++) {
        slot = &w->slots[draw(w, NAMES)];
    }
    return slot;
}

void step_at_random(struct worker *w)
{
    struct session *s = w->client->newest;
    struct slot *slot = draw_slot(w);
    const unsigned choice = draw(w, 400);
    if (choice < 1 || lockd_session_state(s->session) == LOCKD_EXPIRED) {
        step_look_at_all(w);
        client_replace_session(w, s);
    } else if (choice < 3) {
        break_connections(w);
    } else if (choice < 13) {
        watch_or_end(w);
    } else if (choice < 33) {
        open_or_close(w);
    } else if (choice < 43) {
        write_late(w, slot);
    } else if (choice < 58) {
        acquire_briefly(w, slot);
    } else if (choice < 90 && slot->name != NAME_KEPT) {
        delete_node(w, slot);
    } else {
        use_slot(w, slot);
    }
}

void step_look_at_all(struct worker *w)
{
    for (int i = 0; i < NAMES; i++) {
        if (was_granted(w->slots[i].acquire)) {
            (void)look_at(w->slots[i].acquire, w->slots[i].lock);
        }
    }
    if (was_granted(w->last)) {
        (void)look_at(w->last, w->last_lock);
    }
}
