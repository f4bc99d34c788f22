/* SPDX-License-Identifier: Apache-2.0
 *
 * Wrong calls of the library.  It must refuse each at once with the right result.  No callback
 * may follow, and nothing may reach the cell.  The functions that only look something up are
 * checked here, too.
 */
#include <string.h>

#include "tests/sim/agents/agents_internal.h"
#include "tests/sim/faults/fail_alloc.h"

enum { TOO_LARGE = 300 * 1024 };

/* The callback of calls that the library must refuse. */
static void must_not_run(void *context, const struct lockd_answer *answer)
{
    (void)context;
    world_fail(world_current, "calls", "the callback of a refused call runs, with `%s'",
               lockd_strerror(answer->rc));
}

static void expect_rc(struct world *w, enum lockd_rc rc, enum lockd_rc expected,
                      const char *what)
{
    if (rc != expected) {
        world_fail(w, "calls", "%s: the library returns `%s', not `%s'", what,
                   lockd_strerror(rc), lockd_strerror(expected));
    }
}

static void expect(struct world *w, bool condition, const char *what)
{
    if (!condition) {
        world_fail(w, "calls", "the library returns a wrong value: %s", what);
    }
}

static void misuse_open(struct world *w, struct lockd_session *s, uint64_t now_ms)
{
    static const struct {
        struct lockd_open_options options;
        enum lockd_rc rc;
    } wrong[] = {
        {{.create = (enum lockd_kind)7}, LOCKD_E_INVALID},
        {{.ephemeral = true}, LOCKD_E_INVALID},
        {{.exclusive = true}, LOCKD_E_INVALID},
        {{.create = LOCKD_DIRECTORY, .content = "x", .content_size = 1}, LOCKD_E_INVALID},
        {{.create = LOCKD_FILE, .content_size = 1}, LOCKD_E_INVALID},
        {{.create = LOCKD_FILE, .content = "x", .content_size = TOO_LARGE}, LOCKD_E_TOO_LARGE},
    };
    struct lockd_handle *handle = NULL;
    const size_t i = rng_below(&w->agents->rng, sizeof wrong / sizeof *wrong);
    expect_rc(w,
              engine_open(s, now_ms, "/ls/local/p", &wrong[i].options, 100, must_not_run, NULL,
                          &handle),
              wrong[i].rc, "open with wrong options");
    expect_rc(w, engine_open(s, now_ms, NULL, NULL, 100, must_not_run, NULL, &handle),
              LOCKD_E_INVALID, "open without a name");
    expect_rc(w, engine_open(s, now_ms, "/ls/\xff", NULL, 100, must_not_run, NULL, &handle),
              LOCKD_E_BAD_NAME, "open a name that is not UTF-8");
}

static void misuse_lock(struct world *w, struct lockd_session *s, uint64_t now_ms)
{
    static const struct lockd_lock_options wrong[] = {
        {.mode = (enum lockd_mode)9},
        {.delay_ms = UINT32_MAX},
    };
    static const struct lockd_lock_options shared = {.mode = LOCKD_SHARED};
    struct lockd_lock *lock = NULL;
    const size_t i = rng_below(&w->agents->rng, sizeof wrong / sizeof *wrong);
    expect_rc(
        w, engine_acquire(s, now_ms, "/ls/local/l1", &wrong[i], 0, must_not_run, NULL, &lock),
        LOCKD_E_INVALID, "acquire with wrong options");
    expect_rc(w, engine_acquire(s, now_ms, NULL, NULL, 0, must_not_run, NULL, &lock),
              LOCKD_E_INVALID, "acquire without a name");
    expect_rc(w,
              engine_campaign(s, now_ms, "/ls/local/boss", "x", 1, &shared, 0, must_not_run,
                              NULL, &lock),
              LOCKD_E_INVALID, "campaign for a shared lock");
    expect_rc(w,
              engine_campaign(s, now_ms, "/ls/local/boss", NULL, 1, NULL, 0, must_not_run, NULL,
                              &lock),
              LOCKD_E_INVALID, "campaign with a size but no value");
    expect_rc(w,
              engine_campaign(s, now_ms, "/ls/local/boss", "x", TOO_LARGE, NULL, 0,
                              must_not_run, NULL, &lock),
              LOCKD_E_TOO_LARGE, "campaign with too large a value");
}

static void misuse_watch(struct world *w, struct engine *e, uint64_t now_ms)
{
    static const struct lockd_watch_options wrong[] = {
        {.watched = UINT32_MAX},
        {.scope = (enum lockd_scope)9},
        {.from_given = true, .from = UINT64_MAX},
        {.scope = LOCKD_SCOPE_SUBTREE, .instance = 5},
    };
    struct lockd_watch *watch = NULL;
    const size_t i = rng_below(&w->agents->rng, sizeof wrong / sizeof *wrong);
    expect_rc(w,
              engine_watch(e, now_ms, "/ls/local", &wrong[i], 100, must_not_run, NULL, &watch),
              LOCKD_E_INVALID, "watch with wrong options");
    expect_rc(w, engine_watch(e, now_ms, NULL, NULL, 100, must_not_run, NULL, &watch),
              LOCKD_E_INVALID, "watch without a name");
}

static void misuse_file(struct world *w, struct engine *e, struct lockd_session *s,
                        uint64_t now_ms)
{
    struct wire_request request = {
        .method = OP_NODE_GET,
        .name = {.chars = "/ls/local/p", .size = strlen("/ls/local/p")},
        .if_generation = LEASE_ANY,
        .if_instance = LEASE_ANY,
    };
    expect_rc(w, engine_call(e, now_ms, s, &request, 100, must_not_run, NULL), LOCKD_E_INVALID,
              "read in a session");
    request.method = OP_NODE_PUT;
    request.content = (struct bytes){.chars = "x", .size = TOO_LARGE};
    expect_rc(w, engine_call(e, now_ms, NULL, &request, 100, must_not_run, NULL),
              LOCKD_E_TOO_LARGE, "put too large a content");
    request.name = (struct bytes){.chars = "\xc3", .size = 1};
    expect_rc(w, engine_call(e, now_ms, NULL, &request, 100, must_not_run, NULL),
              LOCKD_E_BAD_NAME, "put to a name that is not UTF-8");
}

static void misuse_session(struct world *w, struct engine *e, uint64_t now_ms)
{
    static const struct lockd_session_options wrong[] = {{.lease_ms = 999},
                                                         {.lease_ms = 60001}};
    struct lockd_session *session = NULL;
    const size_t i = rng_below(&w->agents->rng, sizeof wrong / sizeof *wrong);
    expect_rc(w, engine_session_open(e, now_ms, &wrong[i], 100, must_not_run, NULL, &session),
              LOCKD_E_INVALID, "open a session with a wrong lease");
    expect_rc(w, engine_session_open(e, now_ms, NULL, 100, must_not_run, NULL, NULL),
              LOCKD_E_INVALID, "open a session without a place for it");
}

void misuse_ended(struct world *w, const struct agent *a, struct lockd_session *s,
                  enum lockd_rc rc)
{
    const uint64_t now_ms = agent_now_ms(w, a);
    struct lockd_lock *lock = NULL;
    struct lockd_handle *handle = NULL;
    const struct wire_request request = {
        .method = OP_NODE_PUT,
        .name = {.chars = "/ls/local/p", .size = strlen("/ls/local/p")},
        .if_generation = LEASE_ANY,
        .if_instance = LEASE_ANY,
    };
    expect_rc(w, engine_acquire(s, now_ms, "/ls/local/l1", NULL, 0, must_not_run, NULL, &lock),
              rc, "acquire in a session that has ended");
    expect_rc(w, engine_open(s, now_ms, "/ls/local/p", NULL, 100, must_not_run, NULL, &handle),
              rc, "open in a session that has ended");
    expect_rc(w, engine_call(a->engine, now_ms, s, &request, 100, must_not_run, NULL), rc,
              "put in a session that has ended");
    expect_rc(w, engine_session_close(s, now_ms, 100, must_not_run, NULL), rc,
              "close a session that has ended");
}

void misuse_closed(struct world *w, const struct agent *a)
{
    const uint64_t now_ms = agent_now_ms(w, a);
    struct lockd_session *session = NULL;
    struct lockd_watch *watch = NULL;
    struct lockd_observer *observer = NULL;
    const struct wire_request request = {
        .method = OP_NODE_GET, .if_generation = LEASE_ANY, .if_instance = LEASE_ANY};
    expect_rc(w,
              engine_session_open(a->engine, now_ms, NULL, 100, must_not_run, NULL, &session),
              LOCKD_E_CLOSED, "open a session of a closed client");
    expect_rc(
        w, engine_watch(a->engine, now_ms, "/ls/local", NULL, 100, must_not_run, NULL, &watch),
        LOCKD_E_CLOSED, "watch through a closed client");
    expect_rc(w, engine_observe(a->engine, now_ms, "/ls/local/boss", NULL, NULL, &observer),
              LOCKD_E_CLOSED, "observe through a closed client");
    expect_rc(w, engine_call(a->engine, now_ms, NULL, &request, 100, must_not_run, NULL),
              LOCKD_E_CLOSED, "read through a closed client");
    engine_close(a->engine, now_ms); /* A second close does nothing. */
}

/* ------------------------------------------------------------ without a session */

static void misuse_observer(struct world *w, struct engine *e, uint64_t now_ms)
{
    struct lockd_observer *observer = NULL;
    expect_rc(w, engine_observe(e, now_ms, NULL, NULL, NULL, &observer), LOCKD_E_INVALID,
              "observe without a name");
    expect_rc(w, engine_observe(e, now_ms, "/ls/local/boss", NULL, NULL, NULL), LOCKD_E_INVALID,
              "observe without a place for the observer");
    expect_rc(w, engine_observe(e, now_ms, "/ls/\xff", NULL, NULL, &observer), LOCKD_E_BAD_NAME,
              "observe a name that is not UTF-8");
    engine_lock_free(NULL, now_ms);
    engine_handle_free(NULL, now_ms);
    engine_watch_free(NULL, now_ms);
    engine_observer_free(NULL, now_ms);
    engine_session_free(NULL, now_ms);
}

/* A slow driver may report events of connections that the engine has given up. */
static void misuse_link(struct engine *e, uint64_t now_ms)
{
    const uint64_t past = engine_request(e)->link + 1000;
    engine_connected(e, now_ms, past);
    engine_received(e, now_ms, past, "x\n", 2);
    engine_sent(e, now_ms, past, 1);
    engine_lost(e, now_ms, past, "No route to host");
    engine_received(e, now_ms, engine_request(e)->link, "", 0);
}

/* Clients with valid and invalid endpoint lists. */
static void misuse_client(struct world *w)
{
    static const struct {
        struct engine_config config;
        enum lockd_rc rc;
    } clients[] = {
        {{.endpoints = "h", .connect_ms = 1}, LOCKD_OK},
        {{.endpoints = " h,", .connect_ms = 1}, LOCKD_OK},
        {{.endpoints = "h:1,h:1,[::1],[fe80::1]:2,10.0.0.1:65535", .connect_ms = 1}, LOCKD_OK},
        {{.endpoints = "h", .connect_ms = 1, .label = "\xc3"}, LOCKD_OK},
        {{.endpoints = "h",
          .connect_ms = 1,
          .label =
              "of more bytes than a label may have, so that it is cut, but not within its "
              "last letter: \u20ac\u20ac\u20ac\u20ac\u20ac\u20ac\u20ac\u20ac\u20ac\u20ac\u20ac"
              "\u20ac\u20ac\u20ac\u20ac\u20ac\u20ac\u20ac\u20ac\u20ac\u20ac\u20ac\u20ac"},
         LOCKD_OK},
        {{.endpoints = NULL, .connect_ms = 1}, LOCKD_E_INVALID},
        {{.endpoints = "h", .connect_ms = 0}, LOCKD_E_INVALID},
        {{.endpoints = "h", .connect_ms = 1, .drift_ppm = 500000}, LOCKD_E_INVALID},
        {{.endpoints = "", .connect_ms = 1}, LOCKD_E_INVALID},
        {{.endpoints = ",", .connect_ms = 1}, LOCKD_E_INVALID},
        {{.endpoints = "h:", .connect_ms = 1}, LOCKD_E_INVALID},
        {{.endpoints = "h:0", .connect_ms = 1}, LOCKD_E_INVALID},
        {{.endpoints = "h:65536", .connect_ms = 1}, LOCKD_E_INVALID},
        {{.endpoints = "h:123456", .connect_ms = 1}, LOCKD_E_INVALID},
        {{.endpoints = "h:1x", .connect_ms = 1}, LOCKD_E_INVALID},
        {{.endpoints = "h:-1", .connect_ms = 1}, LOCKD_E_INVALID},
        {{.endpoints = "[::1", .connect_ms = 1}, LOCKD_E_INVALID},
        {{.endpoints = "[]:1", .connect_ms = 1}, LOCKD_E_INVALID},
        {{.endpoints = "[::1]x", .connect_ms = 1}, LOCKD_E_INVALID},
        {{.endpoints = "a b", .connect_ms = 1}, LOCKD_E_INVALID},
        {{.endpoints = "a/b:1", .connect_ms = 1}, LOCKD_E_INVALID},
        {{.endpoints = "a]:1", .connect_ms = 1}, LOCKD_E_INVALID},
        {{.endpoints = "a[b", .connect_ms = 1}, LOCKD_E_INVALID},
        {{.endpoints = "\xc3\xa9", .connect_ms = 1}, LOCKD_E_INVALID},
    };
    struct engine *e = NULL;
    const size_t i = rng_below(&w->agents->rng, sizeof clients / sizeof *clients);
    agents_starve(w);
    const enum lockd_rc rc = engine_new(&clients[i].config, &e);
    if (!starve_end()) {
        expect_rc(w, rc, clients[i].rc, "make a client");
    }
    if (rc == LOCKD_OK) {
        expect(w, engine_owner(e) == NULL, "a client's owner");
        engine_free(e);
    }
}

static void check_texts(struct world *w)
{
    for (int rc = LOCKD_OK; rc <= LOCKD_E_FORKED + 1; rc++) {
        expect(w, *lockd_strerror((enum lockd_rc)rc) != '\0', "the text of a result");
    }
    for (int state = 0; state <= LOCKD_CLOSED + 1; state++) {
        expect(w, *lockd_state_text((enum lockd_state)state) != '\0', "the text of a state");
    }
    expect(w, *lockd_version() != '\0', "the version");
}

/* ------------------------------------------------------- objects of a client */

/* The client's watches and observers can be found from it, and have the right names. */
static void check_client(struct world *w, const struct agent *a)
{
    for (uint32_t i = 0; i < AGENT_WATCHES; i++) {
        const struct lockd_watch *watch = a->watches[i].watch;
        const struct lockd_watch *at = NULL;
        if (watch != NULL) {
            expect(w, strncmp(engine_watch_name(watch), "/ls/local", 9) == 0, "a watch's name");
            expect(w, engine_of_watch(watch) == a->engine, "a watch's client");
            do {
                at = engine_watch_after(a->engine, at);
            } while (at != NULL && at != watch);
            expect(w, at == watch, "a client's watch");
        }
    }
    for (uint32_t i = 0; i < AGENT_OBSERVERS; i++) {
        const struct lockd_observer *observer = a->observers[i].observer;
        expect(w, observer == NULL || engine_of_observer(observer) == a->engine,
               "an observer's client");
    }
}

/* Calls about locks that are not held and handles that are not open. */
static void misuse_unheld(struct world *w, const struct agent *a, const struct seat *s)
{
    const uint64_t now_ms = agent_now_ms(w, a);
    for (uint32_t i = 0; i < SEAT_LOCKS; i++) {
        struct lockd_lock *lock = s->locks[i].lock;
        if (lock == NULL) {
            continue;
        }
        if (engine_lock_held(lock)) {
            expect_rc(w, engine_proclaim(lock, now_ms, NULL, 1, 100, must_not_run, NULL),
                      LOCKD_E_INVALID, "proclaim with a size but no value");
            expect_rc(w, engine_acquire_cancel(lock, now_ms), LOCKD_E_NOT_HELD,
                      "cancel an acquire that was granted");
            continue;
        }
        expect_rc(w, engine_proclaim(lock, now_ms, "x", 1, 100, must_not_run, NULL),
                  LOCKD_E_NOT_HELD, "proclaim on a lock that is not held");
        /* Otherwise its session has deleted the node, and it can still be released. */
        if (s->locks[i].asking || s->locks[i].releasing) {
            expect_rc(w, engine_release(lock, now_ms, 100, must_not_run, NULL),
                      LOCKD_E_NOT_HELD, "release a lock that is not held");
        }
    }
    for (uint32_t i = 0; i < SEAT_HANDLES; i++) {
        struct lockd_handle *handle = s->handles[i].handle;
        if (handle != NULL && engine_handle_instance(handle) == 0) {
            expect_rc(w, engine_close_handle(handle, now_ms, 100, must_not_run, NULL),
                      LOCKD_E_INVALID, "close a handle that is not open");
        }
    }
}

/* The session's locks and handles can be found from it, and have the right names. */
static void check_seat(struct world *w, const struct agent *a, const struct seat *s)
{
    char name[AGENT_NAME_MAX];
    expect(w, engine_of_session(s->session) == a->engine, "a session's client");
    expect(w, *lockd_state_text(engine_session_state(s->session)) != '\0', "a session's state");
    expect(w, engine_last_error(a->engine) != NULL, "the last error");
    for (uint32_t i = 0; i < SEAT_LOCKS; i++) {
        const struct lockd_lock *lock = s->locks[i].lock;
        if (lock != NULL) {
            agent_name(agent_names[s->locks[i].name], name);
            expect(w, strcmp(engine_lock_name(lock), name) == 0, "a lock's name");
            expect(w, engine_of_lock(lock) == a->engine, "a lock's client");
            expect(w, !engine_lock_held(lock) || *engine_lock_sequencer(lock) != '\0',
                   "a lock's sequencer");
        }
    }
    for (uint32_t i = 0; i < SEAT_HANDLES; i++) {
        const struct lockd_handle *handle = s->handles[i].handle;
        const struct lockd_handle *at = NULL;
        if (handle != NULL) {
            agent_name(agent_names[s->handles[i].name], name);
            expect(w, strcmp(engine_handle_name(handle), name) == 0, "a handle's name");
            expect(w, engine_of_handle(handle) == a->engine, "a handle's client");
            do {
                at = engine_handle_next(s->session, at);
            } while (at != NULL && at != handle);
            expect(w, (at == handle) == (engine_handle_instance(handle) != 0),
                   "a session's open handle");
        }
    }
}

void seat_misuse(struct world *w, uint32_t agent, uint32_t seat)
{
    struct agent *a = &w->agents->all[agent];
    struct lockd_session *s = a->seats[seat].session;
    const uint64_t now_ms = agent_now_ms(w, a);
    check_seat(w, a, &a->seats[seat]);
    check_client(w, a);
    switch (rng_below(&w->agents->rng, 10)) {
    case 0:
        misuse_open(w, s, now_ms);
        break;
    case 1:
        misuse_lock(w, s, now_ms);
        break;
    case 2:
        misuse_watch(w, a->engine, now_ms);
        break;
    case 3:
        misuse_file(w, a->engine, s, now_ms);
        break;
    case 4:
        misuse_session(w, a->engine, now_ms);
        break;
    case 5:
        misuse_observer(w, a->engine, now_ms);
        break;
    case 6:
        misuse_link(a->engine, now_ms);
        break;
    case 7:
        misuse_unheld(w, a, &a->seats[seat]);
        break;
    case 8:
        check_texts(w);
        break;
    default:
        misuse_client(w);
        break;
    }
}
