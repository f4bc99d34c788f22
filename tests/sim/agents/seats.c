/* SPDX-License-Identifier: Apache-2.0 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/agents/agents_internal.h"
#include "tests/sim/checks/audit.h"
#include "tests/sim/faults/fail_alloc.h"
#include "tests/sim/world/sometimes.h"

enum { PLACES = 2 };

const char *const agent_names[NAMES] = {
    "l1", "l2", "a", "boss", "chief", "t", "t/e", "p", "b", "h", "pool",
    /* From NAME_ORDERS on. */
    "u/v/l", "o/d/l", "o/l", "q/d/x", "o/d"};

const char *agent_name(const char *path, char text[AGENT_NAME_MAX])
{
    return agents_name_in("local", path, text);
}

const char *agents_name_in(const char *cell, const char *path, char text[AGENT_NAME_MAX])
{
    snprintf(text, AGENT_NAME_MAX, "/ls/%s%s%s", cell, *path == '\0' ? "" : "/", path);
    return text;
}

struct bytes agent_path(uint32_t name)
{
    return bytes_of(agent_names[name], strlen(agent_names[name]));
}

bool agents_elects(struct bytes path)
{
    return bytes_equal(path, agent_path(NAME_ELECTIONS)) ||
           bytes_equal(path, agent_path(NAME_ELECTIONS + 1));
}

/* -------------------------------------------------------------------- sessions */

static bool is_ending(const struct world *w, const struct lockd_session *session)
{
    const struct model_session *s =
        model_session(audit_model(w), strtoull(engine_session_id(session), NULL, 16));
    return s != NULL && s->ending_slot != 0;
}

static void changed(void *context, struct lockd_session *session, enum lockd_state state)
{
    struct world *w = world_current;
    const uint32_t agent = (uint32_t)((uintptr_t)context / SEATS_MAX);
    struct seat *s = &w->agents->all[agent].seats[(uintptr_t)context % SEATS_MAX];
    if (s->session == session) {
        sometimes_if(s->state == LOCKD_JEOPARDY && state == LOCKD_SAFE, jeopardy_then_safe);
        s->state = state;
        if (s->must_survive && state == LOCKD_EXPIRED && !is_ending(w, session)) {
            world_fail(w, "liveness", "agent %u lost session %s after the faults had ended",
                       agent, engine_session_id(session));
        }
    }
}

/* A cell stretches only leases of the default length or more.  Where it may stretch leases,
 * some sessions ask for one of these. */
static uint32_t any_lease_ms(struct world *w)
{
    struct rng *rng = &w->agents->rng;
    if (w->plan.keepalives_busy > 0 && chance_percent(rng, 60)) {
        return (uint32_t)rng_between(rng, LEASE_SESSION_MS_DEFAULT, 14000);
    }
    return chance_percent(rng, 40) ? 1000 : (uint32_t)rng_between(rng, 1000, 5000);
}

static void open_session(struct world *w, uint32_t agent, uint32_t seat)
{
    struct agent *a = &w->agents->all[agent];
    struct seat *s = &a->seats[seat];
    const struct lockd_session_options options = {
        .size = sizeof options,
        .lease_ms = any_lease_ms(w),
        .grace_ms = (uint32_t)rng_between(&w->agents->rng, 1000, 20000),
        .changed = changed,
        .context = (void *)(uintptr_t)(agent * SEATS_MAX + seat),
        .cache = chance_percent(&w->agents->rng, w->agents->caching_percent),
    };
    *s = (struct seat){.opening = true, .caches = options.cache};
    void *context = agent_call_begin(w, agent, seat, 0, CALL_OPEN);
    agent_call_begun(w, engine_session_open(a->engine, agent_now_ms(w, a), &options, 5000,
                                            agent_call_done, context, &s->session));
}

static void free_session(struct world *w, struct agent *a, struct seat *s)
{
    for (uint32_t i = 0; i < SEAT_LOCKS; i++) {
        seat_lock_drop(w, a, s, &s->locks[i]);
    }
    for (uint32_t i = 0; i < SEAT_HANDLES; i++) {
        seat_handle_drop(w, a, &s->handles[i]);
    }
    engine_session_free(s->session, agent_now_ms(w, a));
    *s = (struct seat){.session = NULL};
}

/* ----------------------------------------------------------------------- locks */

void seat_lock_drop(struct world *w, struct agent *a, struct seat *s,
                    struct seat_lock *seat_lock)
{
    if (seat_lock->lock != NULL) {
        agents_starve(w);
        engine_lock_free(seat_lock->lock, agent_now_ms(w, a));
        s->leaked_lock |= starve_end();
    }
    *seat_lock = (struct seat_lock){.lock = NULL};
}

static int any_timeout(struct rng *rng)
{
    const uint64_t kind = rng_below(rng, 10);
    return kind < 3 ? 0 : kind < 8 ? (int)rng_between(rng, 50, 4000) : LOCKD_FOR_EVER;
}

static struct lockd_lock_options any_options(struct rng *rng)
{
    return (struct lockd_lock_options){
        .size = sizeof(struct lockd_lock_options),
        .mode = chance_percent(rng, 30) ? LOCKD_SHARED : LOCKD_EXCLUSIVE,
        .create = chance_percent(rng, 95),
        .delay_ms = chance_percent(rng, 50) ? 0 : (uint32_t)rng_between(rng, 100, 8000),
    };
}

/* Sometimes an open handle of the seat, to acquire through it; NULL: acquire by name. */
static const struct seat_handle *any_open_handle(struct rng *rng, const struct seat *s)
{
    const struct seat_handle *seat_handle = &s->handles[rng_below(rng, SEAT_HANDLES)];
    const bool open =
        seat_handle->handle != NULL && engine_handle_instance(seat_handle->handle) != 0;
    return open && chance_percent(rng, 30) ? seat_handle : NULL;
}

static void acquire(struct world *w, uint32_t agent, uint32_t seat, uint32_t index)
{
    struct agent *a = &w->agents->all[agent];
    struct seat *s = &a->seats[seat];
    struct seat_lock *seat_lock = &s->locks[index];
    struct rng *rng = &w->agents->rng;
    struct lockd_lock_options options = any_options(rng);
    const struct seat_handle *seat_handle = any_open_handle(rng, s);
    seat_lock->name =
        seat_handle != NULL ? seat_handle->name : (uint32_t)rng_below(rng, NAME_ELECTIONS);
    if (options.mode == LOCKD_SHARED && chance_percent(rng, 10)) {
        seat_lock->name = NAME_ELECTIONS; /* A session that shares this lock is no leader. */
        seat_handle = NULL;
    }
    if (seat_handle == NULL && chance_percent(rng, 25)) {
        seat_lock->name = NAME_PLACES;
        options.mode = 0;
        options.places = chance_percent(rng, 95) ? PLACES : PLACES + 1;
    }
    if (seat_handle == NULL) {
        seat_lock->name = orders_vary_lock(w, seat_lock->name, &options);
    }
    seat_lock->asking = true;
    char name[AGENT_NAME_MAX];
    agent_name(agent_names[seat_lock->name], name);
    const int timeout_ms = any_timeout(rng);
    void *context = agent_call_begin(w, agent, seat, index, CALL_ACQUIRE);
    agent_call_within(w, timeout_ms);
    agent_call_newest(w)->mode =
        options.mode == LOCKD_SHARED || options.places > 0 ? LEASE_SHARED : LEASE_EXCLUSIVE;
    agent_call_newest(w)->name = seat_lock->name;
    /* Some programs take the lock from the answer instead. */
    struct lockd_lock **lock = chance_percent(rng, 85) ? &seat_lock->lock : NULL;
    const enum lockd_rc rc =
        seat_handle != NULL
            ? engine_handle_acquire(seat_handle->handle, agent_now_ms(w, a), &options,
                                    timeout_ms, agent_call_done, context, lock)
            : engine_acquire(s->session, agent_now_ms(w, a), name, &options, timeout_ms,
                             agent_call_done, context, lock);
    agent_call_begun(w, rc);
    if (rc != LOCKD_OK) {
        *seat_lock = (struct seat_lock){.lock = NULL};
    }
}

/* Campaigns with a value that names the call. */
static void campaign(struct world *w, uint32_t agent, uint32_t seat, uint32_t index)
{
    struct agent *a = &w->agents->all[agent];
    struct seat_lock *seat_lock = &a->seats[seat].locks[index];
    struct rng *rng = &w->agents->rng;
    struct lockd_lock_options options = any_options(rng);
    options.mode = LOCKD_EXCLUSIVE;
    seat_lock->name = NAME_ELECTIONS + (uint32_t)rng_below(rng, NAME_HANDLES - NAME_ELECTIONS);
    seat_lock->asking = true;
    seat_lock->leads = true;
    char name[AGENT_NAME_MAX];
    char value[16];
    const int timeout_ms = any_timeout(rng);
    void *context = agent_call_begin(w, agent, seat, index, CALL_CAMPAIGN);
    agent_call_within(w, timeout_ms);
    agent_call_newest(w)->mode = LEASE_EXCLUSIVE;
    agent_call_newest(w)->name = seat_lock->name;
    const int size = snprintf(value, sizeof value, "s%u", w->agents->calls_count);
    const enum lockd_rc rc =
        engine_campaign(a->seats[seat].session, agent_now_ms(w, a),
                        agent_name(agent_names[seat_lock->name], name), value, (size_t)size,
                        &options, timeout_ms, agent_call_done, context, &seat_lock->lock);
    agent_call_begun(w, rc);
    if (rc != LOCKD_OK) {
        *seat_lock = (struct seat_lock){.lock = NULL};
    }
}

/* Begins a call about a lock that is held. */
static void *begin_held(struct world *w, uint32_t agent, uint32_t seat, uint32_t index,
                        enum call_kind kind)
{
    const struct seat_lock *seat_lock = &w->agents->all[agent].seats[seat].locks[index];
    void *context = agent_call_begin(w, agent, seat, index, kind);
    struct call *c = agent_call_newest(w);
    c->name = seat_lock->name;
    c->token = engine_lock_token(seat_lock->lock);
    c->mode = seat_lock->leads ? LEASE_EXCLUSIVE : 0;
    return context;
}

static void proclaim(struct world *w, uint32_t agent, uint32_t seat, uint32_t index)
{
    struct agent *a = &w->agents->all[agent];
    char value[16];
    struct seat_lock *seat_lock = &a->seats[seat].locks[index];
    void *context = begin_held(w, agent, seat, index, CALL_PROCLAIM);
    const int size = snprintf(value, sizeof value, "s%u", w->agents->calls_count);
    const int timeout_ms = (int)rng_between(&w->agents->rng, 200, 8000);
    agent_call_within(w, timeout_ms);
    agent_call_begun(w, engine_proclaim(seat_lock->lock, agent_now_ms(w, a), value,
                                        (size_t)size, timeout_ms, agent_call_done, context));
}

static void release(struct world *w, uint32_t agent, uint32_t seat, uint32_t index)
{
    struct agent *a = &w->agents->all[agent];
    struct seat_lock *seat_lock = &a->seats[seat].locks[index];
    seat_lock->releasing = true;
    const int timeout_ms = (int)rng_between(&w->agents->rng, 500, 8000);
    void *context = begin_held(w, agent, seat, index, CALL_RELEASE);
    agent_call_within(w, timeout_ms);
    const enum lockd_rc rc = engine_release(seat_lock->lock, agent_now_ms(w, a), timeout_ms,
                                            agent_call_done, context);
    agent_call_begun(w, rc);
    if (rc != LOCKD_OK) {
        seat_lock_drop(w, a, &a->seats[seat], seat_lock);
    }
}

/* A fenced resource refuses tokens below the highest it has seen.  An access at a time when
 * the client assumes to hold the lock must never be refused.  One that arrives later may be:
 * resource.c covers these. */
static void use_lock(struct world *w, const struct agent *a, const struct seat_lock *seat_lock)
{
    const uint64_t token = engine_lock_token(seat_lock->lock);
    if (engine_lock_valid_until_ms(seat_lock->lock) <= agent_now_ms(w, a) ||
        seat_lock->name == NAME_PLACES) { /* Its holders have different tokens. */
        return;
    }
    resource_use(w, seat_lock->name, token);
    if (!w->agents->timely) {
        return;
    }
    uint64_t *highest = &w->agents->highest_token[seat_lock->name];
    if (token < *highest) {
        world_fail(w, "fence", "%s is used with token %" PRIu64 " after token %" PRIu64,
                   agent_names[seat_lock->name], token, *highest);
    }
    *highest = token;
}

static void use_seat_lock(struct world *w, uint32_t agent, uint32_t seat, uint32_t index)
{
    struct agent *a = &w->agents->all[agent];
    struct seat_lock *seat_lock = &a->seats[seat].locks[index];
    struct rng *rng = &w->agents->rng;
    if (seat_lock->lock == NULL && seat_lock->asking) {
        return;
    }
    if (seat_lock->lock == NULL) {
        if (chance_percent(rng, 25)) {
            campaign(w, agent, seat, index);
        } else {
            acquire(w, agent, seat, index);
        }
    } else if (seat_lock->asking || seat_lock->releasing) {
        if (agent_abandons(w)) {
            seat_lock_drop(w, a, &a->seats[seat], seat_lock);
        } else if (seat_lock->asking && chance_percent(rng, 15)) {
            engine_acquire_cancel(seat_lock->lock, agent_now_ms(w, a));
        }
    } else {
        use_lock(w, a, seat_lock);
        if (chance_percent(rng, 40)) {
            release(w, agent, seat, index);
        } else if (chance_percent(rng, 5)) {
            seat_lock_drop(w, a, &a->seats[seat],
                           seat_lock); /* Held: released in the background. */
        } else if (seat_lock->leads && chance_percent(rng, 50)) {
            proclaim(w, agent, seat, index);
        }
    }
}

/* ----------------------------------------------------------------------- files */

static void use_file(struct world *w, uint32_t agent, uint32_t seat)
{
    struct agent *a = &w->agents->all[agent];
    struct rng *rng = &w->agents->rng;
    const int timeout_ms = (int)rng_between(rng, 200, 8000);
    const uint32_t file = 1 + (uint32_t)rng_below(rng, SEAT_FILES);
    if (chance_percent(rng, 40)) {
        read_file(w, agent, seat, file, timeout_ms);
        return;
    }
    void *context = agent_call_begin(w, agent, seat, 0, CALL_PUT);
    agent_call_within(w, timeout_ms);
    char content[16];
    char name[32];
    const int size = snprintf(content, sizeof content, "s%u", w->agents->calls_count);
    agent_call_newest(w)->file = file;
    const int name_size = snprintf(name, sizeof name, "/ls/sim/s%u", file - 1);
    const struct wire_request request = {
        .method = OP_NODE_PUT,
        .name = {.chars = name, .size = (size_t)name_size},
        .has_content = true,
        .content = {.chars = content, .size = (size_t)size},
        .if_generation = LEASE_ANY,
        .if_instance = LEASE_ANY,
    };
    agent_call_begun(w, engine_call(a->engine, agent_now_ms(w, a), a->seats[seat].session,
                                    &request, timeout_ms, agent_call_done, context));
}

/* Names that are unusual but valid, that name another cell, or that are invalid. */
static const char *any_odd_name(struct rng *rng)
{
    static const char *const names[] = {
        "/ls/local/\u00e9", "/ls/local/\u20ac", "/ls/local/\U0001d11e",
        "/ls/local/ ",      "/ls/local/..",     "/ls/local/a//b",
        "/ls/local/a/",     "/ls/elsewhere/a",  "/ls/",
        "/ls/local",        "local/a",          "x"};
    return names[rng_below(rng, sizeof names / sizeof *names)];
}

/* Creates and deletes nodes that other sessions have open, and lists nodes and locks. */
static void use_names(struct world *w, uint32_t agent, uint32_t seat)
{
    static const enum operation methods[] = {OP_NODE_CREATE, OP_NODE_DELETE, OP_NODE_DELETE,
                                             OP_LOCK_LIST, OP_NODE_LIST};
    struct agent *a = &w->agents->all[agent];
    struct rng *rng = &w->agents->rng;
    const enum operation method = methods[rng_below(rng, sizeof methods / sizeof *methods)];
    const bool reads = method == OP_LOCK_LIST || method == OP_NODE_LIST;
    const uint32_t index =
        NAME_HANDLES + (uint32_t)rng_below(rng, NAME_HANDLES_END - NAME_HANDLES);
    char text[AGENT_NAME_MAX];
    const char *name = agent_name(agent_names[index], text);
    if (chance_percent(rng, 15)) {
        name = any_odd_name(rng);
    } else if (reads && chance_percent(rng, 50)) {
        name = method == OP_LOCK_LIST ? "" : "/ls/local";
    }
    void *context = agent_call_begin(w, agent, seat, 0, CALL_FILE);
    const struct wire_request request = {
        .method = method,
        .name = {.chars = name, .size = strlen(name)},
        .kind = index == NAME_DIRECTORY ? LEASE_DIRECTORY : LEASE_FILE,
        .if_generation = LEASE_ANY,
        .if_instance = LEASE_ANY,
    };
    /* Clients without sessions (workload.c) also write "b".  Only its session identifies the
     * write of an agent. */
    const bool sessionless = strcmp(agent_names[index], "b") != 0 && chance_percent(rng, 30);
    const int timeout_ms = (int)rng_between(rng, 200, 4000);
    agent_call_within(w, timeout_ms);
    agent_call_begun(w, engine_call(a->engine, agent_now_ms(w, a),
                                    reads || sessionless ? NULL : a->seats[seat].session,
                                    &request, timeout_ms, agent_call_done, context));
}

/* Asks the cell whether the sequencer of another agent is valid, as a server would that
 * received it. */
static void check_sequencer(struct world *w, uint32_t agent, uint32_t seat)
{
    struct agent *a = &w->agents->all[agent];
    const struct agent *other = &w->agents->all[rng_below(&w->agents->rng, w->agents->count)];
    char name[AGENT_NAME_MAX];
    if (other->sequencer.token == 0) {
        return;
    }
    agent_name(agent_names[other->sequencer.name], name);
    void *context = agent_call_begin(w, agent, seat, 0, CALL_CHECK);
    struct call *c = agent_call_newest(w);
    c->name = other->sequencer.name;
    c->mode = other->sequencer.mode;
    c->token = other->sequencer.token;
    const struct wire_request request = {
        .method = OP_LOCK_CHECK,
        .name = {.chars = name, .size = strlen(name)},
        .mode = c->mode,
        .token = c->token,
        .if_generation = LEASE_ANY,
        .if_instance = LEASE_ANY,
    };
    agent_call_begun(w, engine_call(a->engine, agent_now_ms(w, a), NULL, &request, 3000,
                                    agent_call_done, context));
}

/* ---------------------------------------------------------------------- actions */

static void close_session(struct world *w, uint32_t agent, uint32_t seat)
{
    struct agent *a = &w->agents->all[agent];
    void *context = agent_call_begin(w, agent, seat, 0, CALL_CLOSE);
    const enum lockd_rc rc = engine_session_close(a->seats[seat].session, agent_now_ms(w, a),
                                                  4000, agent_call_done, context);
    agent_call_begun(w, rc);
    a->seats[seat].closing = rc == LOCKD_OK;
}

/* Sometimes closes or frees a session that is still being opened or closed. */
static void abandon_session(struct world *w, uint32_t agent, uint32_t seat)
{
    struct agent *a = &w->agents->all[agent];
    struct seat *s = &a->seats[seat];
    if (!agent_abandons(w)) {
        return;
    }
    if (!s->closing && chance_percent(&w->agents->rng, 50)) {
        close_session(w, agent, seat);
    } else {
        free_session(w, a, s);
    }
}

void seat_use(struct world *w, uint32_t agent, uint32_t seat)
{
    struct agent *a = &w->agents->all[agent];
    struct seat *s = &a->seats[seat];
    struct rng *rng = &w->agents->rng;
    if (s->session == NULL) {
        open_session(w, agent, seat);
        return;
    }
    const enum lockd_state state = engine_session_state(s->session);
    if (state == LOCKD_EXPIRED || state == LOCKD_CLOSED) {
        misuse_ended(w, a, s->session,
                     state == LOCKD_EXPIRED ? LOCKD_E_EXPIRED : LOCKD_E_CLOSED);
        free_session(w, a, s);
        return;
    }
    if (s->opening || s->closing) {
        abandon_session(w, agent, seat);
        return;
    }
    const uint64_t what = rng_below(rng, 100);
    engine_set_caller(a->engine, what % 4 == 0); /* Two threads share the session. */
    if (what < 2) {
        close_session(w, agent, seat);
    } else if (what == 2 && agent_abandons(w)) {
        free_session(w, a, s); /* It ends with its lease. */
    } else if (what < 20) {
        use_file(w, agent, seat);
    } else if (what < 25) {
        use_names(w, agent, seat);
    } else if (what < 30) {
        check_sequencer(w, agent, seat);
    } else if (what < 32) {
        seat_misuse(w, agent, seat);
    } else if (what < 44) {
        read_use(w, agent, seat);
    } else if (what < 53 && w->plan.rights) {
        rights_use(w, agent, seat);
    } else if (what < 64) {
        seat_handle_use(w, agent, seat, (uint32_t)rng_below(rng, SEAT_HANDLES));
    } else if (what < 78) {
        write_use(w, agent, seat);
    } else {
        use_seat_lock(w, agent, seat, (uint32_t)rng_below(rng, SEAT_LOCKS));
    }
}
