/* SPDX-License-Identifier: Apache-2.0
 *
 * Random transactions against a naive model: it executes the operations one after the other on
 * a copy of its nodes, and drops the copy if one is refused.  There are few names, so most
 * operations meet what others have left.
 *
 *     test_lease_txn_model [COMMANDS [SEED [trace]]]
 */
#include "tests/unit/lease/txn_naive.h"

#include "paxos/base/hash.h"
#include "paxos/base/rng.h"

/* ---------------------------------------------------------------- workload */

struct run {
    struct heap heap;
    struct lease_state *machine, *twin;
    struct rng rng;
    struct model model;
    uint64_t request[SESSIONS + 1];
    uint64_t executed, refused, read_only;
    uint64_t codes[LEASE_RC_LAST + 1];
};

static bool chance(struct run *run, uint64_t one_in)
{
    return rng_below(&run->rng, one_in) == 0;
}

static const char *random_word(struct run *run)
{
    static const char *const words[] = {"", "p", "q", "p\nq", "*", "ppppp"};
    return words[rng_below(&run->rng, sizeof words / sizeof words[0])];
}

static void random_path(struct run *run, const struct model *m, char *ret_path)
{
    static const char *const paths[] = {"a",   "b",     "a/a",   "a/b",   "b/a", "a/a/a",
                                        "acl", "acl/a", "acl/b", "a/a/b", ""};
    if (chance(run, 3)) {
        strcpy(ret_path, m->node[rng_below(&run->rng, (uint64_t)m->count)].path);
        return;
    }
    const char *path = paths[rng_below(&run->rng, sizeof paths / sizeof paths[0])];
    /* A name that a numbered node may get, or has. */
    if (chance(run, 8)) {
        const uint64_t number =
            (m->instances < 4 ? 0 : m->instances - 4) + rng_below(&run->rng, 12);
        snprintf(ret_path, PATH_CAPACITY, "%s%s%016llu", path,
                 path[0] != '\0' && chance(run, 2) ? "/" : "", (unsigned long long)number);
        return;
    }
    strcpy(ret_path, path);
}

static uint64_t random_number(struct run *run, uint64_t fitting)
{
    return chance(run, 8) ? rng_below(&run->rng, 3) : chance(run, 6) ? fitting : LEASE_ANY;
}

static void random_guard(struct run *run, char *ret_path, uint64_t *ret_token)
{
    struct model *m = &run->model;
    random_path(run, m, ret_path);
    for (int i = 0; i < m->count; i++) {
        if (m->node[i].holder != 0 && chance(run, 2)) {
            strcpy(ret_path, m->node[i].path);
        }
    }
    const struct node_model *node = find(m, ret_path);
    *ret_token = chance(run, 2) ? 0
                                : (node == NULL || node->token == 0 || chance(run, 4)
                                       ? rng_between(&run->rng, 1, 9)
                                       : node->token);
}

/* `m`: as the operations before it leave it. */
static void random_operation(struct run *run, struct model *m, struct operation *o)
{
    static const enum lease_command_type types[] = {
        LEASE_CMD_PUT,    LEASE_CMD_PUT,    LEASE_CMD_PUT,    LEASE_CMD_CREATE,
        LEASE_CMD_CREATE, LEASE_CMD_DELETE, LEASE_CMD_DELETE, LEASE_CMD_DELETE,
        LEASE_CMD_GET,    LEASE_CMD_SET_ACL};
    *o = (struct operation){.type = types[rng_below(&run->rng, 10)],
                            .if_generation = LEASE_ANY,
                            .if_instance = LEASE_ANY,
                            .kind = chance(run, 3) ? LEASE_DIRECTORY : LEASE_FILE};
    random_path(run, m, o->path);
    const struct node_model *node = find(m, o->path);
    if (o->type == LEASE_CMD_PUT || o->type == LEASE_CMD_CREATE) {
        strcpy(o->content, o->kind == LEASE_FILE || chance(run, 3) ? random_word(run) : "");
        o->ttl_ms = o->kind == LEASE_FILE && chance(run, 5)
                        ? (chance(run, 2) ? LEASE_TTL_NONE : LEASE_TTL_MS_MIN)
                        : 0;
        if (o->type == LEASE_CMD_CREATE && strlen(o->path) < PATH_CAPACITY - 28 &&
            chance(run, 3)) {
            o->sequential = true;
            strcat(o->path, o->path[0] != '\0' && chance(run, 2) ? "/" : "");
        }
    }
    if (o->type != LEASE_CMD_CREATE) {
        o->if_instance = random_number(run, node == NULL ? LEASE_ANY : node->instance);
    }
    if (o->type != LEASE_CMD_CREATE && o->type != LEASE_CMD_GET) {
        o->if_generation =
            random_number(run, node == NULL                   ? LEASE_ANY
                               : o->type == LEASE_CMD_SET_ACL ? node->acl_generation
                                                              : node->generation);
    }
    for (int right = 0; right < LEASE_RIGHTS && o->type == LEASE_CMD_SET_ACL; right++) {
        o->names_acl[right] = chance(run, 2);
        strcpy(o->acl[right], !o->names_acl[right] || chance(run, 2) ? ""
                              : chance(run, 2)                       ? "a"
                                                                     : "b");
    }
    if (o->type != LEASE_CMD_GET && chance(run, 8)) {
        o->has_guard = true;
        random_guard(run, o->guard, &o->token);
    }
}

static struct lease_command command_of(const struct operation *o)
{
    struct lease_command c = {.type = o->type,
                              .kind = o->kind,
                              .path = text(o->path),
                              .content = text(o->content),
                              .sequential = o->sequential,
                              .if_generation = o->if_generation,
                              .if_instance = o->if_instance,
                              .ttl_ms = o->ttl_ms};
    for (int right = 0; right < LEASE_RIGHTS; right++) {
        c.acl[right] = o->names_acl[right] ? text(o->acl[right]) : bytes_of(NULL, 0);
    }
    if (o->has_guard) {
        c.guard = guard(o->guard, o->token);
    }
    return c;
}

static void random_condition(struct run *run, struct transaction *t, uint32_t i)
{
    char *path = t->condition_path[i];
    random_path(run, &run->model, path);
    struct lease_condition *c = &t->condition[i];
    c->test = (enum lease_test)rng_between(&run->rng, LEASE_IF_EXISTS, LEASE_IF_HELD);
    if (c->test == LEASE_IF_HELD) {
        uint64_t token;
        random_guard(run, path, &token);
        c->guard = guard(path, token);
        return;
    }
    const struct node_model *node = find(&run->model, path);
    c->path = text(path);
    if (c->test == LEASE_IF_GENERATION || c->test == LEASE_IF_INSTANCE) {
        c->number = node == NULL || chance(run, 3) ? rng_below(&run->rng, 3)
                    : c->test == LEASE_IF_INSTANCE ? node->instance
                                                   : node->generation;
    } else if (c->test == LEASE_IF_CONTENT) {
        c->content = text(random_word(run));
    }
}

/* Mostly one that can be executed. */
static void fitting_operation(struct run *run, struct model *m, const struct transaction *t,
                              struct operation *o)
{
    static struct model copy;
    char path[PATH_CAPACITY];
    bool fits_well = false;
    for (int tries = 0; !fits_well && tries < 8; tries++) {
        copy = *m;
        copy.events = 0;
        random_operation(run, m, o);
        fits_well =
            operation_allowed(&run->model, o, t->principal) &&
            (!o->has_guard || guard_holds(&run->model, o->guard, o->token, t->session)) &&
            model_operation(&copy, o, t->principal, t->session, path) == LEASE_OK;
        if (chance(run, 32)) {
            return;
        }
    }
    if (fits_well) {
        *m = copy;
    }
}

static void random_transaction(struct run *run, struct transaction *t)
{
    static struct model planned;

    *t = (struct transaction){.session = rng_below(&run->rng, SESSIONS + 1)};
    t->principal = principals[t->session == 0 ? rng_below(&run->rng, PRINCIPALS)
                                              : t->session % PRINCIPALS];
    t->conditions = chance(run, 2) ? (uint32_t)rng_between(&run->rng, 1, CONDITIONS_MAX) : 0;
    for (uint32_t i = 0; i < t->conditions; i++) {
        random_condition(run, t, i);
    }
    for (int list = 0; list < 2; list++) {
        const uint64_t most = chance(run, 3) ? OPERATIONS_MAX : 3;
        t->operations[list] = (uint32_t)rng_below(&run->rng, most + 1);
        planned = run->model;
        for (uint32_t i = 0; i < t->operations[list]; i++) {
            fitting_operation(run, &planned, t, &t->operation[list][i]);
        }
    }
}

static struct lease_command encode(const struct transaction *t)
{
    struct lease_command operations[2][OPERATIONS_MAX];
    for (int list = 0; list < 2; list++) {
        for (uint32_t i = 0; i < t->operations[list]; i++) {
            operations[list][i] = command_of(&t->operation[list][i]);
        }
    }
    return txn(t->condition, t->conditions, operations[0], t->operations[0], operations[1],
               t->operations[1]);
}

/* ------------------------------------------------------------- comparisons */

static void assert_stat(const struct node_model *node, uint64_t children_count,
                        const struct lease_stat *stat)
{
    assert_int_equal(stat->instance, node->instance);
    if (node->instance == 0) {
        return;
    }
    assert_int_equal(stat->kind, node->kind);
    assert_int_equal(stat->content_generation, node->generation);
    assert_int_equal(stat->acl_generation, node->acl_generation);
    assert_int_equal(stat->revision, node->revision);
    assert_int_equal(stat->size, strlen(node->content));
    assert_int_equal(stat->children, children_count);
    assert_int_equal(stat->lock_token, node->holder == 0 ? 0 : node->token);
    assert_int_equal(stat->ephemeral, node->ephemeral);
    assert_true(stat->checksum ==
                (node->generation == 0 ? 0 : hash64(node->content, strlen(node->content))));
}

static void compare_results(const struct expected *expected, const struct transaction *t,
                            const struct lease_result *result)
{
    struct lease_txn_result results = lease_txn_result(result->results);
    assert_int_equal(results.succeeded, expected->succeeded);
    assert_int_equal(results.refused, expected->part);
    assert_int_equal(results.index, expected->place);
    const uint32_t list = expected->succeeded ? 0 : 1;
    assert_int_equal(results.count, expected->rc == LEASE_OK ? t->operations[list] : 0);
    for (uint32_t i = 0; i < results.count; i++) {
        struct lease_op_result part;
        lease_next_result(&results, &part);
        const struct node_model *node = &expected->node[i];
        assert_stat(node, expected->children[i], &part.stat);
        assert_int_equal(part.created, expected->created[i]);
        const bool has_content =
            t->operation[list][i].type == LEASE_CMD_GET && node->generation > 0;
        assert_int_equal(part.content.data != NULL, has_content);
        assert_true(bytes_equal(part.content, text(has_content ? node->content : "")));
    }
    assert_true(read_done(&results.reader));
}

static void compare_events(const struct run *run)
{
    const struct model *m = &run->model;
    struct lease_history_place place = lease_history_seek(run->machine, m->revision - 1);
    for (int i = 0; i < m->events; i++) {
        const struct event_model *expected = &m->event[i];
        struct lease_event event;
        assert_true(lease_history_next(run->machine, &place, &event));
        lease_history_fetch_old(run->machine, &event);
        assert_int_equal(event.revision, m->revision);
        assert_int_equal(event.change, expected->change);
        assert_int_equal(event.instance, expected->instance);
        assert_true(bytes_equal(event.path, text(expected->path)));
        assert_int_equal(event.has_content, expected->has_content);
        assert_true(bytes_equal(event.content, text(expected->content)));
        /* This short history may drop the event that has the old content in the same command.
         */
        if (event.old_revision == 0 || event.old_revision > lease_history_floor(run->machine)) {
            assert_int_equal(event.has_old, expected->has_old);
            assert_true(bytes_equal(event.old, text(expected->old)));
        }
    }
    struct lease_event event;
    assert_false(lease_history_next(run->machine, &place, &event));
}

static void compare_nodes(struct run *run)
{
    struct model *m = &run->model;
    assert_int_equal(lease_counts(run->machine).nodes, m->count);
    assert_int_equal(lease_position(run->machine).revision, m->revision);
    for (int i = 0; i < m->count; i++) {
        struct lease_stat stat;
        struct bytes content, names[LEASE_RIGHTS];
        struct lease_more more;
        const struct bytes path = text(m->node[i].path);
        assert_int_equal(lease_get(run->machine, path, &stat, &content), LEASE_OK);
        assert_stat(&m->node[i], children(m, m->node[i].path), &stat);
        assert_true(bytes_equal(content, text(m->node[i].content)));
        assert_int_equal(lease_acl(run->machine, path, names), LEASE_OK);
        for (int right = 0; right < LEASE_RIGHTS; right++) {
            assert_true(bytes_equal(names[right], text(m->node[i].acl[right])));
        }
        assert_int_equal(lease_get_more(run->machine, path, &more), LEASE_OK);
        assert_true(bytes_equal(more.owner, text(m->node[i].owner)));
    }
}

/* ---------------------------------------------------------------- commands */

static struct lease_result apply_decoded(struct lease_state *l, struct lease_command command)
{
    uint8_t log[8192];
    struct writer w = writer_over(log, sizeof log);
    lease_command_encode(&command, &w);
    assert_false(w.failed);
    struct reader r = reader_over(bytes_of(log, w.size));
    struct lease_command decoded;
    assert_true(lease_command_decode(&r, &decoded));
    return apply(l, decoded);
}

static bool traced; /* Print every command. */

static struct lease_result apply_both(struct run *run, struct lease_command command)
{
    if (traced) {
        static char line[8192];
        print_message("%s\n", lease_command_describe(&command, line, sizeof line));
    }
    const struct lease_result result = apply(run->machine, command);
    const struct lease_result twin = apply_decoded(run->twin, command);
    if (traced) {
        print_message("    %s\n", lease_rc_text(result.rc));
    }
    assert_same_result(&result, &twin);
    assert_true(bytes_equal(result.results, twin.results));
    assert_true(lease_digest(run->machine) == lease_digest(run->twin));
    lease_check(run->machine);
    return result;
}

/* Each request acknowledges those before it. */
static struct lease_command request_of(struct run *run, uint64_t session, const char *principal,
                                       struct lease_command command)
{
    if (session != 0) {
        command = with_ack(run->request[session], command);
        command = by(session, ++run->request[session], command);
    }
    return as(principal, command);
}

static void one_transaction(struct run *run)
{
    static struct transaction t;
    random_transaction(run, &t);
    const struct lease_command command = request_of(run, t.session, t.principal, encode(&t));
    const struct expected expected = model_txn(&run->model, &t);
    const struct lease_result result = apply_both(run, command);
    assert_int_equal(result.rc, expected.rc);
    assert_int_equal(result.revision, run->model.revision);
    compare_results(&expected, &t, &result);
    run->codes[result.rc]++;
    run->executed += result.rc == LEASE_OK && run->model.events > 0;
    run->read_only += result.rc == LEASE_OK && run->model.events == 0;
    run->refused += result.rc != LEASE_OK;
    if (run->model.events > 0 && result.rc == LEASE_OK) {
        compare_events(run);
    }
    if (t.session != 0 && chance(run, 4)) {
        const struct lease_result again = apply_both(run, command);
        assert_int_equal(again.rc, result.rc);
        compare_results(&expected, &t, &again);
    }
}

/* The same operation as a command of its own. */
static void one_operation(struct run *run)
{
    static struct transaction t;
    do {
        random_transaction(run, &t);
        t.conditions = 0;
        t.operations[1] = 0;
        t.operations[0] = 1;
        random_operation(run, &run->model, &t.operation[0][0]);
    } while (t.operation[0][0].type == LEASE_CMD_GET);
    const struct expected expected = model_txn(&run->model, &t);
    const struct lease_result result = apply_both(
        run, request_of(run, t.session, t.principal, command_of(&t.operation[0][0])));
    assert_int_equal(result.rc, expected.rc);
    assert_int_equal(result.revision, run->model.revision);
    if (result.rc == LEASE_OK) {
        assert_stat(&expected.node[0], expected.children[0], &result.stat);
    }
    if (run->model.events > 0 && result.rc == LEASE_OK) {
        compare_events(run);
    }
}

/* Locks and ephemeral nodes have models of their own, so here the machine is right. */
static void one_lock(struct run *run)
{
    struct model *m = &run->model;
    const uint64_t session = rng_between(&run->rng, 1, SESSIONS);
    const char *principal = principals[session % PRINCIPALS];
    char path[PATH_CAPACITY];
    random_path(run, m, path);
    struct node_model *node = find(m, path);
    struct lease_result result;
    switch (rng_below(&run->rng, 4)) {
    case 0:
        result = apply_both(
            run, request_of(run, session, principal, try_acquire(0, 0, path, LEASE_EXCLUSIVE)));
        if (result.rc == LEASE_OK) {
            node->holder = session;
            node->token = result.token;
        }
        break;
    case 1:
        result =
            apply_both(run, request_of(run, session, principal,
                                       release(0, 0, path, node == NULL ? 1 : node->token)));
        if (result.rc == LEASE_OK) {
            node->holder = 0;
            drop_abandoned(m, path);
        }
        break;
    case 2:
        result = apply_both(run, request_of(run, session, principal,
                                            open_ephemeral(0, 0, path, LEASE_DIRECTORY)));
        if (result.created) {
            struct node_model *directory = NULL;
            find_directory(m, path, &directory);
            node = add(m, directory, path, LEASE_DIRECTORY, "", principal);
            node->ephemeral = true;
        }
        if (result.rc == LEASE_OK && node->ephemeral) {
            node->openers |= 1u << session;
        }
        break;
    default:
        result = apply_both(
            run, request_of(run, session, principal,
                            close_node(0, 0, path, node == NULL ? 1 : node->instance)));
        if (result.rc == LEASE_OK && node != NULL) {
            node->openers &= ~(1u << session);
            drop_abandoned(m, path);
        }
        break;
    }
    m->events = 0;
    m->revision = result.revision;
}

/* A quota takes a number from the same counter. */
static void learn_instances(void *context, const struct lease_row *row)
{
    enum { COUNTERS = 1 };
    if (row->key.data[0] == COUNTERS) {
        struct reader r = reader_over(row->value);
        read_raw(&r, 1 + 8); /* The version and the revision. */
        ((struct model *)context)->instances = read_u64(&r);
    }
}

static void one_quota(struct run *run)
{
    struct model *m = &run->model;
    const bool limits = !chance(run, 3);
    const struct quota_model quota =
        limits ? (struct quota_model){rng_below(&run->rng, 8), rng_below(&run->rng, 12)}
               : no_quota;
    struct lease_command command = {
        .type = LEASE_CMD_SET_QUOTA, .quota_nodes = quota.nodes, .quota_bytes = quota.bytes};
    char path[PATH_CAPACITY];
    if (chance(run, 2)) {
        const uint64_t principal = rng_between(&run->rng, 1, 2);
        command.owner = text(principals[principal]);
        m->quota[principal] = quota;
        assert_int_equal(apply_both(run, command).rc, LEASE_OK);
        lease_rows_all(run->machine, learn_instances, m);
        return;
    }
    random_path(run, m, path);
    command.path = text(path);
    struct node_model *node = find(m, path);
    if (apply_both(run, command).rc == LEASE_OK) {
        node->quota = quota;
    }
    lease_rows_all(run->machine, learn_instances, m);
}

/* --------------------------------------------------------------------- runs */

static const struct lease_limits limits = {.nodes = NODES_MAX,
                                           .content_bytes = BYTES_MAX,
                                           .sessions = SESSIONS,
                                           .claims = 100,
                                           .waiters = 10,
                                           .opens = 100,
                                           .history_bytes = UINT64_C(16) * 1024};

struct loading {
    struct lease_state *state;
};

static void load_row(void *context, const struct lease_row *row)
{
    assert_true(lease_row_load(((struct loading *)context)->state, row));
}

/* A third state, from rows, replaces one of the two. */
static void reload(struct run *run)
{
    struct loading loading = {state_new(&run->heap, limits)};
    lease_rows_all(run->machine, load_row, &loading);
    const struct lease_position position = lease_position(run->machine);
    assert_true(lease_loaded(loading.state, position.slot, position.position,
                             lease_digest(run->machine)));
    lease_check(loading.state);
    struct lease_state **replaced = chance(run, 2) ? &run->machine : &run->twin;
    lease_free(*replaced);
    *replaced = loading.state;
}

static struct run run_seed(uint64_t seed, uint64_t commands)
{
    static struct run run;
    run = (struct run){.heap = heap_new(),
                       .rng.state = seed,
                       .model = {.count = 1,
                                 .instances = 1,
                                 .quota = {no_quota, no_quota, no_quota, no_quota}}};
    run.model.node[0] =
        (struct node_model){.kind = LEASE_DIRECTORY, .instance = 1, .quota = no_quota};
    run.machine = state_new(&run.heap, limits);
    run.twin = state_new(&run.heap, limits);
    for (uint64_t session = 1; session <= SESSIONS; session++) {
        assert_int_equal(
            apply_both(&run, as(principals[session % PRINCIPALS], open_session(session))).rc,
            LEASE_OK);
    }
    for (uint64_t i = 0; i < commands; i++) {
        switch (rng_below(&run.rng, 16)) {
        case 0:
        case 1:
        case 2:
            one_operation(&run);
            break;
        case 3:
        case 4:
            one_lock(&run);
            break;
        case 5:
            if (chance(&run, 4)) {
                one_quota(&run);
            }
            break;
        default:
            one_transaction(&run);
        }
        if (i % 8 == 0) {
            compare_nodes(&run);
        }
        if (chance(&run, 64)) {
            reload(&run);
        }
        if (chance(&run, 16)) {
            lease_rows_mark_stored(run.machine);
        }
    }
    lease_free(run.machine);
    lease_free(run.twin);
    assert_int_equal(run.heap.used, 0);
    return run;
}

static uint64_t commands_each = 4000;
static uint64_t first_seed = 1;

static void test_random_transactions(void **state)
{
    (void)state;
    uint64_t executed = 0, refused = 0, read_only = 0, codes[LEASE_RC_LAST + 1] = {0};
    for (uint64_t seed = first_seed; seed < first_seed + 8; seed++) {
        const struct run run = run_seed(seed, commands_each);
        executed += run.executed;
        refused += run.refused;
        read_only += run.read_only;
        for (int rc = 0; rc <= LEASE_RC_LAST; rc++) {
            codes[rc] += run.codes[rc];
        }
    }
    print_message("# %llu executed, %llu refused, %llu changed nothing\n",
                  (unsigned long long)executed, (unsigned long long)refused,
                  (unsigned long long)read_only);
    /* The names are few enough, and the limits low enough. */
    static const enum lease_rc wanted[] = {
        LEASE_NO_NODE, LEASE_NO_PARENT,       LEASE_EXISTS, LEASE_CONFLICT, LEASE_NOT_EMPTY,
        LEASE_IS_ROOT, LEASE_NOT_A_DIRECTORY, LEASE_LIMIT,  LEASE_LOCKED,   LEASE_NOT_HELD,
        LEASE_DENIED,  LEASE_STALE_INSTANCE,  LEASE_NO_ACL, LEASE_QUOTA,    LEASE_NOT_A_FILE};
    for (size_t i = 0; i < sizeof wanted / sizeof wanted[0]; i++) {
        assert_true(codes[wanted[i]] > 0);
    }
    assert_true(executed > refused / 2);
}

int main(int argc, char **argv)
{
    commands_each = argc > 1 ? strtoull(argv[1], NULL, 10) / 8 : commands_each;
    first_seed = argc > 2 ? strtoull(argv[2], NULL, 10) : first_seed;
    traced = argc > 3;
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_random_transactions)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
