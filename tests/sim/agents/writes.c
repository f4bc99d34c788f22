/* SPDX-License-Identifier: Apache-2.0
 *
 * Agents' writes with options, and transactions.
 *
 * All of them concern "q", nodes below it, a semaphore and the nodes of orders.c, which no other
 * client writes.
 * Many depend on a lock that the agent or another one has held. Each content names the call
 * that writes it, so the audit finds out where a call took effect. It also compares every
 * result with that of the model.
 */
#include <stdio.h>
#include <string.h>

#include "tests/sim/agents/agents_internal.h"
#include "tests/sim/checks/audit.h"
#include "tests/sim/world/sometimes.h"

enum {
    OPERATIONS_MAX = 4, /* The limit of operations in each branch of a transaction. */
    CONDITIONS_MAX = 2,
    TEXTS_MAX = 48,
    TEXT_SIZE = 64,
    LONG_LIFE_SEEDS = 4, /* In one of this many seeds, files may live for half a minute. */
};

static const char *const names[] = {"q/a", "q/a", "q/b", "q/c", "q", "q/d", "q/d/x", "pool"};
static const char *const prefixes[] = {"q/", "q/n-", "q/d/"};

/* The texts of one request.  The engine copies them. */
struct texts {
    char text[TEXTS_MAX][TEXT_SIZE];
    uint32_t count;
    bool sessionless; /* The request has no session, and so no locks of its own. */
};

static struct bytes keep(struct texts *t, const char *text)
{
    char *kept = t->text[t->count++];
    const int size = snprintf(kept, TEXT_SIZE, "%s", text);
    return (struct bytes){.chars = kept, .size = (size_t)size};
}

static struct bytes bytes_of_text(const char *text)
{
    return bytes_of(text, strlen(text));
}

static struct bytes name_of(struct texts *t, struct bytes path)
{
    char name[TEXT_SIZE];
    snprintf(name, sizeof name, "/ls/local/%.*s", (int)path.size, (const char *)path.data);
    return keep(t, name);
}

/* Returns one of the fixed names, or an existing node with a sequence number. */
static struct bytes any_name(struct world *w, struct texts *t)
{
    struct rng *rng = &w->agents->rng;
    const struct model *m = audit_model(w);
    const char *order = orders_any_path(w);
    if (order != NULL) {
        return name_of(t, bytes_of_text(order));
    }
    const struct model_node *node = &m->nodes[rng_below(rng, m->count)];
    if (node->path.size > LEASE_SEQUENCE_DIGITS && chance_percent(rng, 60)) {
        return name_of(t, node->path);
    }
    return name_of(t, bytes_of_text(names[rng_below(rng, sizeof names / sizeof *names)]));
}

/* Returns the model's node for the name, which may be outdated when the request is executed. */
static const struct model_node *node_of(struct world *w, struct bytes name)
{
    static const size_t prefix = sizeof "/ls/local/" - 1;
    return model_find(audit_model(w), bytes_of(name.chars + prefix, name.size - prefix));
}

/* Returns a random guard: a lock that the session may or may not hold, or some agent's newest
 * sequencer, whose lock may have been released long ago. */
static struct lease_guard any_guard(struct world *w, uint32_t agent, uint32_t seat,
                                    struct texts *t)
{
    struct rng *rng = &w->agents->rng;
    const struct seat *s = &w->agents->all[agent].seats[seat];
    const struct agent *other = &w->agents->all[rng_below(rng, w->agents->count)];
    char name[AGENT_NAME_MAX];
    if (other->sequencer.token != 0 && (t->sessionless || chance_percent(rng, 60))) {
        return (struct lease_guard){
            .path = keep(t, agent_name(agent_names[other->sequencer.name], name)),
            .mode = other->sequencer.mode,
            .token = other->sequencer.token};
    }
    if (t->sessionless) {
        return (struct lease_guard){.token = 0};
    }
    const uint32_t lock = s->locks[rng_below(rng, SEAT_LOCKS)].name;
    return (struct lease_guard){.path = keep(t, agent_name(agent_names[lock], name))};
}

static uint64_t any_ttl_ms(struct world *w)
{
    struct rng *rng = &w->agents->rng;
    return chance_percent(rng, 10) ? LEASE_TTL_NONE
           : w->seed % LONG_LIFE_SEEDS == 0 && chance_percent(rng, 40)
               ? rng_between(rng, 12000, 30000)
               : rng_between(rng, 1000, 6000);
}

static void set_content(struct world *w, struct texts *t, struct wire_request *r)
{
    char content[TEXT_SIZE];
    snprintf(content, sizeof content, "s%u.%u%.*s", w->agents->calls_count, t->count,
             (int)rng_below(&w->agents->rng, 24), "........................");
    r->has_content = true;
    r->content = keep(t, content);
}

static void set_options(struct world *w, struct texts *t, struct wire_request *r)
{
    struct rng *rng = &w->agents->rng;
    const struct model_node *node = node_of(w, r->name);
    const bool is_directory =
        node != NULL ? node->kind == LEASE_DIRECTORY : chance_percent(rng, 15);
    r->kind = is_directory ? LEASE_DIRECTORY : LEASE_FILE;
    set_content(w, t, r);
    if (r->method == OP_NODE_CREATE && chance_percent(rng, 50)) {
        r->sequential = true;
        r->name = name_of(
            t, bytes_of_text(prefixes[rng_below(rng, sizeof prefixes / sizeof *prefixes)]));
    }
    if (!is_directory && chance_percent(rng, 50)) {
        r->ttl_ms = any_ttl_ms(w);
    }
    r->parents = orders_want_parents(w);
}

static struct wire_request any_operation(struct world *w, uint32_t agent, uint32_t seat,
                                         enum operation method, struct texts *t)
{
    struct rng *rng = &w->agents->rng;
    struct wire_request r = {.method = method,
                             .name = any_name(w, t),
                             .if_generation = LEASE_ANY,
                             .if_instance = LEASE_ANY};
    const struct model_node *node = node_of(w, r.name);
    if (method == OP_NODE_GET) {
        return r;
    }
    if (method == OP_NODE_SET_ACL) {
        r.acl[LEASE_READ] = keep(t, chance_percent(rng, 60) ? "" : "x");
    } else if (method != OP_NODE_DELETE) {
        set_options(w, t, &r);
    }
    if (method != OP_NODE_CREATE && node != NULL && chance_percent(rng, 15)) {
        r.if_instance = node->instance;
    } else if (method == OP_NODE_PUT && chance_percent(rng, 20)) {
        r.if_generation = node == NULL ? 0 : node->content_generation;
    }
    if (chance_percent(rng, 35)) {
        r.guard = any_guard(w, agent, seat, t);
    }
    return r;
}

static struct lease_condition any_condition(struct world *w, uint32_t agent, uint32_t seat,
                                            struct texts *t)
{
    struct rng *rng = &w->agents->rng;
    struct lease_condition c = {
        .test = (enum lease_test)rng_between(rng, LEASE_IF_EXISTS, LEASE_IF_HELD)};
    if (c.test == LEASE_IF_HELD) {
        c.guard = any_guard(w, agent, seat, t);
        c.test = c.guard.path.data == NULL ? LEASE_IF_EXISTS : LEASE_IF_HELD;
    }
    if (c.test == LEASE_IF_HELD) {
        return c;
    }
    c.path = any_name(w, t);
    const struct model_node *node = node_of(w, c.path);
    if (c.test == LEASE_IF_INSTANCE) {
        c.number = node == NULL ? 1 : node->instance;
    } else if (c.test == LEASE_IF_GENERATION) {
        c.number = node == NULL ? 0 : node->content_generation;
    } else if (c.test == LEASE_IF_CONTENT) {
        char content[TEXT_SIZE];
        snprintf(content, sizeof content, "%.*s", node == NULL ? 0 : (int)node->content.size,
                 node == NULL ? "" : (const char *)node->content.data);
        c.content = keep(t, content);
    } else if (c.test == LEASE_IF_LOCKED || c.test == LEASE_IF_FREE) {
        char name[AGENT_NAME_MAX];
        c.path = keep(t, agent_name(agent_names[rng_below(rng, NAME_ELECTIONS)], name));
    }
    return c;
}

static void begin(struct world *w, uint32_t agent, uint32_t seat, const struct wire_request *r,
                  bool sessionless)
{
    struct agent *a = &w->agents->all[agent];
    const int timeout_ms = (int)rng_between(&w->agents->rng, 200, 8000);
    agent_call_within(w, timeout_ms);
    agent_call_begun(w,
                     engine_call(a->engine, agent_now_ms(w, a),
                                 sessionless ? NULL : a->seats[seat].session, r, timeout_ms,
                                 agent_call_done, (void *)(uintptr_t)w->agents->calls_count));
}

static void write_node(struct world *w, uint32_t agent, uint32_t seat)
{
    static const enum operation methods[] = {OP_NODE_PUT, OP_NODE_PUT, OP_NODE_CREATE,
                                             OP_NODE_DELETE};
    struct texts texts = {.count = 0};
    const enum operation method = methods[rng_below(&w->agents->rng, 4)];
    (void)agent_call_begin(w, agent, seat, 0,
                           method == OP_NODE_DELETE ? CALL_FILE : CALL_WRITE);
    const struct wire_request request = any_operation(w, agent, seat, method, &texts);
    begin(w, agent, seat, &request, /* sessionless= */ false);
}

/* The first operation always writes, so that the call is recognised. */
static void commit(struct world *w, uint32_t agent, uint32_t seat)
{
    static const enum operation methods[] = {OP_NODE_PUT,    OP_NODE_PUT, OP_NODE_CREATE,
                                             OP_NODE_DELETE, OP_NODE_GET, OP_NODE_SET_ACL};
    struct rng *rng = &w->agents->rng;
    struct texts texts = {.sessionless = chance_percent(rng, 25)};
    struct lease_condition conditions[CONDITIONS_MAX];
    struct wire_request operations[2 * OPERATIONS_MAX];
    (void)agent_call_begin(w, agent, seat, 0, CALL_COMMIT);
    struct wire_request request = {.method = OP_NODE_TXN,
                                   .if_generation = LEASE_ANY,
                                   .if_instance = LEASE_ANY,
                                   .txn.conditions = conditions,
                                   .txn.conditions_count =
                                       (uint32_t)rng_below(rng, CONDITIONS_MAX + 1),
                                   .txn.then = operations,
                                   .txn.then_count = (uint32_t)rng_between(rng, 1, OPERATIONS_MAX),
                                   .txn.otherwise_count = (uint32_t)rng_below(rng, OPERATIONS_MAX)};
    request.txn.otherwise = operations + request.txn.then_count;
    for (uint32_t i = 0; i < request.txn.conditions_count; i++) {
        conditions[i] = any_condition(w, agent, seat, &texts);
    }
    for (uint32_t i = 0; i < request.txn.then_count + request.txn.otherwise_count; i++) {
        const enum operation method = i == 0 ? OP_NODE_PUT : methods[rng_below(rng, 6)];
        operations[i] = any_operation(w, agent, seat, method, &texts);
    }
    begin(w, agent, seat, &request, texts.sessionless);
}

/* Creates a directory without content, or deletes a node. */
static void change_name(struct world *w, uint32_t agent, uint32_t seat, enum operation method,
                        struct bytes path)
{
    struct texts texts = {.count = 0};
    (void)agent_call_begin(w, agent, seat, 0, CALL_FILE);
    const struct wire_request request = {
        .method = method,
        .name = name_of(&texts, path),
        .kind = method == OP_NODE_CREATE ? LEASE_DIRECTORY : LEASE_KIND_NONE,
        .if_generation = LEASE_ANY,
        .if_instance = LEASE_ANY};
    begin(w, agent, seat, &request, /* sessionless= */ false);
}

void write_use(struct world *w, uint32_t agent, uint32_t seat)
{
    const struct model *m = audit_model(w);
    const struct model_node *litter = orders_any_litter(w);
    const struct model_node *directory = model_find(m, agent_path(NAME_ORDERS_DIRECTORY));
    if (model_find(m, bytes_of_text("q")) == NULL) {
        change_name(w, agent, seat, OP_NODE_CREATE, bytes_of_text("q"));
    } else if (litter != NULL) {
        change_name(w, agent, seat, OP_NODE_DELETE, litter->path);
    } else if (directory != NULL && directory->implicit && chance_percent(&w->agents->rng, 5)) {
        change_name(w, agent, seat, OP_NODE_CREATE, directory->path);
    } else if (chance_percent(&w->agents->rng, 45)) {
        write_node(w, agent, seat);
    } else {
        commit(w, agent, seat);
    }
}

/* ------------------------------------------------------------------- answers */

/* Encodes the results that the program got, in the form in which the model returns them. */
static struct bytes encode_answer(const struct lockd_answer *answer, struct writer *w)
{
    const bool refused = answer->rc != LOCKD_OK;
    const enum lease_section part = !refused                                    ? LEASE_SECTION_NONE
                                 : strcmp(answer->refused_part, "if") == 0   ? LEASE_SECTION_IF
                                 : strcmp(answer->refused_part, "then") == 0 ? LEASE_SECTION_THEN
                                                                             : LEASE_SECTION_ELSE;
    const bool succeeded = refused ? part == LEASE_SECTION_THEN : answer->succeeded;
    model_results_begin(w, succeeded, part, (uint32_t)answer->refused_place,
                        (uint32_t)answer->results_count);
    for (size_t i = 0; i < answer->results_count; i++) {
        const struct lockd_answer *one = answer->results[i];
        struct lease_op_result result = {
            .created = one->created, .content = bytes_of(one->content, one->content_size)};
        if (one->has_stat) {
            result.stat = agent_stat(&one->stat);
        }
        model_result_encode(w, &result);
    }
    return bytes_of(w->data, w->size);
}

void agent_committed(struct world *w, uint32_t number, const struct lockd_answer *answer)
{
    static uint8_t room[4 + OPERATIONS_MAX * (MODEL_RESULT_MAX + TEXT_SIZE)];
    struct writer results = writer_over(room, sizeof room);
    const struct history_index index = {.slot = answer->slot,
                                        .position = (uint32_t)answer->position};
    const struct model_outcome *outcome = audit_outcome_at(w, index);
    if (outcome == NULL || (answer->rc != LOCKD_OK && *answer->refused_part == '\0')) {
        return; /* The transaction was not executed, or the session had ended. */
    }
    const bool denied = answer->rc == LOCKD_E_DENIED; /* Before any condition was tested. */
    if (!denied && !bytes_equal(encode_answer(answer, &results), outcome->results)) {
        world_fail(w, "answer",
                   "call %u ended with `%s'; its results differ from those of the model",
                   number, lockd_strerror(answer->rc));
    }
    sometimes_if(answer->rc == LOCKD_OK && !answer->succeeded, txn_otherwise);
    sometimes_if(answer->rc == LOCKD_E_NOT_HELD, txn_not_held);
}
