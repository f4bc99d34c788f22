/* SPDX-License-Identifier: Apache-2.0
 *
 * fixture.h -- runs a client against the scripted cells of a group.
 *
 * The cells accept connections, and answer cell.status, reads of the map, session.open and
 * KeepAlives by themselves.  They keep all other requests for the test.  The client is given
 * the endpoint of EAST.  The map pins the directories "e", "w" and "n" to EAST, WEST and NORTH.
 */
#ifndef TESTS_UNIT_LIBCLIENT_GROUP_FIXTURE_H
#define TESTS_UNIT_LIBCLIENT_GROUP_FIXTURE_H

#include "tests/unit/libclient/engine/support.h"

enum cell_index { EAST, WEST, NORTH, CELLS };

enum { KEPT_MAX = 256 };

struct kept {
    char line[1024];
    struct wire_memory memory;
    struct wire_request request;
};

struct cell {
    struct world w; /* `engine` is NULL until the client uses the cell. */
    const char *name;
    char address[32];
    uint64_t id;
    bool down;
    bool refuses_sessions;
    /* The map of another group to which the cell belongs, and its epoch; NULL and 0: none. */
    const char *other_map;
    uint64_t other_epoch;
    void (*edit_status)(struct wire_status *status); /* May be NULL. */
    uint64_t lease_ms; /* The lease that the cell grants. */
    uint64_t bind;     /* The cell to which replies to KeepAlives ask to bind. */
    uint64_t expired;  /* The id of a session that the cell no longer has. */
    uint64_t session;  /* The id of the session opened last. */
    size_t keepalives;
    struct kept kept[KEPT_MAX];
    size_t kept_count, taken;
};

struct cells {
    struct engine *entry_engine;
    struct cell of[CELLS];
    uint64_t now_ms;
    uint64_t epoch; /* The map's epoch; 0 while EAST isn't in a group. */
    char map[512];
};

static inline struct bytes text_of(const char *text)
{
    return (struct bytes){.chars = text, .size = strlen(text)};
}

/* Publishes a new map with the cells' present ids and addresses, in which `owner` has "e". */
static inline void publish_map(struct cells *g, const char *owner)
{
    int size = snprintf(g->map, sizeof g->map, "group prod\nepoch %d\n", (int)++g->epoch);
    for (size_t i = 0; i < CELLS; i++) {
        const struct cell *c = &g->of[i];
        size += snprintf(g->map + size, sizeof g->map - (size_t)size, "cell %s %016llx 1 %s\n",
                         c->name, (unsigned long long)c->id, c->address);
    }
    snprintf(g->map + size, sizeof g->map - (size_t)size, "pin %s e\npin north n\npin west w\n",
             owner);
}

static inline struct cells *cells_new(bool only_given)
{
    static const char *const names[] = {"east", "west", "north"};
    struct cells *g = calloc(1, sizeof *g);
    assert_non_null(g);
    for (size_t i = 0; i < CELLS; i++) {
        g->of[i].name = names[i];
        g->of[i].id = 0xc0 + i;
        g->of[i].lease_ms = LEASE_MS;
        snprintf(g->of[i].address, sizeof g->of[i].address, "%s:7400", names[i]);
    }
    g->now_ms = 1000000;
    publish_map(g, "east");
    const struct engine_config config = {.endpoints = "east",
                                         .drift_ppm = 10000,
                                         .connect_ms = 1000,
                                         .only_given = only_given,
                                         .seed = 7};
    assert_int_equal(engine_new(&config, &g->entry_engine), LOCKD_OK);
    g->of[EAST].w.engine = g->entry_engine;
    return g;
}

static inline void cells_free(struct cells *g)
{
    engine_free(g->entry_engine);
    for (size_t i = 0; i < CELLS; i++) {
        wire_buffer_free(&g->of[i].w.sent);
        for (size_t k = 0; k < KEPT_MAX; k++) {
            wire_memory_free(&g->of[i].kept[k].memory);
        }
    }
    free(g);
}

/* ----------------------------------------------------------------- the cells */

static inline void serve_status(struct cells *g, struct cell *c, const struct wire_request *r)
{
    char id[17];
    snprintf(id, sizeof id, "%016llx", (unsigned long long)c->id);
    struct wire_status status = {.version = text_of("1"),
                                 .cell = text_of(c->name),
                                 .cell_id = text_of(id),
                                 .replica = 1,
                                 .role = text_of("master"),
                                 .serving = true,
                                 .epoch = 65537,
                                 .digest = text_of(id),
                                 .group = text_of(g->epoch > 0 ? "prod" : ""),
                                 .group_epoch = c->other_map != NULL ? c->other_epoch : g->epoch};
    if (c->edit_status != NULL) {
        c->edit_status(&status);
    }
    reply(&c->w, r, (struct wire_reply){.status = &status});
}

/* Answers a routine request.  Returns false if the request is left for the test. */
static inline bool serve(struct cells *g, struct cell *c, const struct wire_request *r)
{
    struct wire_reply answer = {.lease_ms = c->lease_ms, .has_position = true, .epoch = 65537};
    if (r->method == OP_CELL_STATUS) {
        serve_status(g, c, r);
        return true;
    }
    if (r->method == OP_SESSION_OPEN) {
        c->session = answer.session = c->id << 8 | ++c->w.sessions_opened;
        answer.secret = text_of(CREDENTIAL_SECRET);
        answer.cache_ms = r->cache ? LEASE_MS : 0;
        answer.error = c->refuses_sessions ? WIRE_DENIED : WIRE_OK;
    } else if (r->method == OP_SESSION_KEEPALIVE) {
        c->keepalives++;
        answer.bind = c->bind;
        answer.group_epoch = c->bind != 0 ? g->epoch : 0;
        answer.error = r->session == c->expired ? WIRE_SESSION_EXPIRED : WIRE_OK;
    } else if (r->method == OP_NODE_GET && r->name.size == strlen("/ls/local/.group")) {
        answer.has_content = answer.has_stat = true;
        answer.stat.kind = LEASE_FILE;
        answer.level = WIRE_STALE;
        answer.content = text_of(c->other_map != NULL ? c->other_map : g->map);
    } else {
        return false;
    }
    reply(&c->w, r, answer);
    return true;
}

/* Processes the client's next request to this cell.  Returns false if there is none. */
static inline bool receive(struct cells *g, struct cell *c)
{
    struct world *w = &c->w;
    flush(w);
    if (w->link == 0 || w->taken == w->sent.size) {
        return false;
    }
    const char *from = w->sent.data + w->taken;
    const size_t size = (size_t)((char *)memchr(from, '\n', w->sent.size - w->taken) - from);
    assert_true(c->kept_count < KEPT_MAX && size < sizeof c->kept[0].line);
    struct kept *k = &c->kept[c->kept_count];
    struct wire_refusal refusal;
    memcpy(k->line, from, size);
    w->taken += size + 1;
    assert_true(wire_parse_request(&k->memory, (struct bytes){.chars = k->line, .size = size},
                                   &k->request,
                                   &refusal));
    c->kept_count += serve(g, c, &k->request) ? 0 : 1;
    return true;
}

static inline struct engine *engine_at(const struct cells *g, uint32_t i)
{
    return i == 0 ? g->entry_engine : engine_subengine(g->entry_engine, i - 1);
}

/* Accepts or refuses the connection that the engine requests.  Returns false if it requests
 * none. */
static inline bool accept_link(struct cells *g, struct engine *e)
{
    const struct engine_request request = *engine_request(e);
    struct cell *c = NULL;
    for (size_t i = 0; i < CELLS; i++) {
        c = strcmp(g->of[i].address, request.address) == 0 ? &g->of[i] : c;
    }
    if (request.link != 0 && (c == NULL || c->down)) {
        engine_lost(e, g->now_ms, request.link, "Connection refused");
        return true;
    }
    if (c == NULL || (c->w.engine == e && c->w.link == request.link)) {
        return false;
    }
    c->w.engine = e;
    c->w.link = 0;
    connect_link(&c->w);
    return true;
}

/* Runs client and cells until nothing more happens at this time. */
static inline void settle(struct cells *g)
{
    for (bool busy = true; busy;) {
        busy = false;
        for (size_t i = 0; i < CELLS; i++) {
            g->of[i].w.now_ms = g->now_ms;
        }
        for (uint32_t i = 0; i <= engine_subengines_count(g->entry_engine); i++) {
            busy |= accept_link(g, engine_at(g, i));
        }
        for (size_t i = 0; i < CELLS; i++) {
            busy |= g->of[i].w.engine != NULL && receive(g, &g->of[i]);
        }
    }
}

static inline void pass(struct cells *g, uint64_t ms)
{
    const uint64_t until_ms = g->now_ms + ms;
    for (;;) {
        settle(g);
        struct engine *first = g->entry_engine;
        for (uint32_t i = 1; i <= engine_subengines_count(g->entry_engine); i++) {
            if (engine_request(engine_at(g, i))->wake_at_ms <
                engine_request(first)->wake_at_ms) {
                first = engine_at(g, i);
            }
        }
        const uint64_t wake_ms = engine_request(first)->wake_at_ms;
        if (wake_ms > until_ms) {
            break;
        }
        g->now_ms = wake_ms > g->now_ms ? wake_ms : g->now_ms;
        engine_tick(first, g->now_ms);
    }
    g->now_ms = until_ms;
    settle(g);
}

/* Ends the connection.  The cell forgets the requests that the test hasn't taken. */
static inline void cut(struct cells *g, enum cell_index i, bool down)
{
    g->of[i].down = down;
    g->of[i].taken = g->of[i].kept_count;
    if (g->of[i].w.link != 0) {
        lose_link(&g->of[i].w);
    }
    settle(g);
}

/* Returns the next request that the cell has kept for the test, and asserts its method. */
static inline const struct wire_request *got(struct cells *g, enum cell_index i,
                                             enum operation method)
{
    struct cell *c = &g->of[i];
    settle(g);
    if (c->taken == c->kept_count) {
        fail_msg("%s has no request (%s); %s was expected", c->name,
                 engine_last_error(g->entry_engine), operation_name(method));
    }
    const struct wire_request *r = &c->kept[c->taken++].request;
    assert_string_equal(operation_name(r->method), operation_name(method));
    return r;
}

/* Like got(), but waits up to ten seconds for the request. */
static inline const struct wire_request *awaited(struct cells *g, enum cell_index i,
                                                 enum operation method)
{
    settle(g);
    for (int ms = 0; ms < 10000 && g->of[i].taken == g->of[i].kept_count; ms++) {
        pass(g, 1);
    }
    return got(g, i, method);
}

static inline void assert_quiet(struct cells *g)
{
    settle(g);
    for (const struct cell *c = g->of; c < g->of + CELLS; c++) {
        if (c->taken < c->kept_count) {
            fail_msg("%s got %s", c->name, operation_name(c->kept[c->taken].request.method));
        }
    }
}

static inline void answer(struct cells *g, enum cell_index i, const struct wire_request *to,
                          struct wire_reply r)
{
    r.has_position = r.error == WIRE_OK;
    r.revision = 10;
    reply(&g->of[i].w, to, r);
    settle(g);
}

static inline void answer_ok(struct cells *g, enum cell_index i, const struct wire_request *to)
{
    reply_ok(&g->of[i].w, to);
    settle(g);
}

static inline void answer_moved(struct cells *g, enum cell_index i,
                                const struct wire_request *to, enum cell_index owner)
{
    answer(g, i, to,
           (struct wire_reply){
               .error = WIRE_MOVED, .cell = g->of[owner].id, .group_epoch = g->epoch});
}

static inline void answer_paused(struct cells *g, enum cell_index i,
                                 const struct wire_request *to, uint64_t bind)
{
    answer(g, i, to,
           (struct wire_reply){.error = WIRE_PAUSED,
                               .message = text_of("it is moving"),
                               .retry_ms = 10,
                               .bind = bind,
                               .group_epoch = g->epoch});
}

/* --------------------------------------------------------------- the program */

static inline struct lockd_session *session_in(struct cells *g, bool cache)
{
    const struct lockd_session_options options = {.size = sizeof options,
                                                  .lease_ms = LEASE_MS,
                                                  .cache = cache,
                                                  .changed = changed,
                                                  .context = &g->of[EAST].w};
    struct lockd_session *s = NULL;
    assert_int_equal(
        engine_session_open(g->entry_engine, g->now_ms, &options, 5000, NULL, NULL, &s),
        LOCKD_OK);
    settle(g);
    return s;
}

static inline struct wire_request named(enum operation method, const char *name)
{
    return (struct wire_request){.method = method,
                                 .name = text_of(name),
                                 .has_content = method == OP_NODE_PUT,
                                 .content = text_of(method == OP_NODE_PUT ? "x" : ""),
                                 .if_generation = LEASE_ANY,
                                 .if_instance = LEASE_ANY};
}

static inline void submit(struct cells *g, struct lockd_session *s, struct wire_request r,
                          struct outcome *o)
{
    assert_int_equal(
        engine_call(g->entry_engine, g->now_ms, s, &r, 5000, o != NULL ? done : NULL, o),
        LOCKD_OK);
    settle(g);
}

static inline void write_to(struct cells *g, struct lockd_session *s, const char *name,
                            struct outcome *o)
{
    submit(g, s, named(OP_NODE_PUT, name), o);
}

static inline struct lockd_lock *wait_for(struct cells *g, struct lockd_session *s,
                                          const char *name, int timeout_ms, struct outcome *o)
{
    struct lockd_lock *lock = NULL;
    assert_int_equal(
        engine_acquire(s, g->now_ms, name, NULL, timeout_ms, o != NULL ? done : NULL, o, &lock),
        LOCKD_OK);
    settle(g);
    return lock;
}

static inline struct lockd_lock *hold_at(struct cells *g, enum cell_index i,
                                         struct lockd_session *s, const char *name)
{
    struct lockd_lock *lock = wait_for(g, s, name, 1000, NULL);
    answer_ok(g, i, got(g, i, OP_LOCK_ACQUIRE));
    assert_true(engine_lock_held(lock));
    return lock;
}

static inline void assert_text(struct bytes text, const char *expected)
{
    assert_int_equal(text.size, strlen(expected));
    assert_memory_equal(text.chars, expected, text.size);
}

static inline void assert_outcome(const struct outcome *o, enum lockd_rc rc)
{
    assert_int_equal(o->times, 1);
    assert_int_equal(o->rc, rc);
}

static inline int setup_cells(void **state)
{
    *state = cells_new(/* only_given= */ false);
    return 0;
}

static inline int teardown_cells(void **state)
{
    cells_free(*state);
    return 0;
}

#define GROUP_TEST(f) cmocka_unit_test_setup_teardown(f, setup_cells, teardown_cells)

#endif
