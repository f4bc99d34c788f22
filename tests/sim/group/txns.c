/* SPDX-License-Identifier: Apache-2.0
 *
 * Random transactions on the same nodes that the other workloads use.
 */
#include "tests/sim/group/txns.h"

enum {
    RANDOM_TESTS_MAX = 2,
    RANDOM_STEPS_MAX = 3,
    NAMES_MAX = TXN_TESTS_MAX + 4 * TXN_STEPS_MAX,
};

/* ---------------------------------------------------------------- building */

struct txn *txn_new(struct user *u, struct seat *seat, const char *what)
{
    struct txn *t = sim_allocate(sizeof *t);
    *t = (struct txn){.op = op_new(u, seat, what, /* n= */ NULL), .process = u->process};
    t->op->txn = t;
    t->op->writes = 1;
    t->op->contends = true;
    return t;
}

static void mention(struct txn *t, const struct node *n)
{
    t->tops |= ledger_top_bit(t->op->user->group, n);
}

void txn_add_test(struct txn *t, struct txn_test test)
{
    assert(t->tests_count < TXN_TESTS_MAX);
    t->tests[t->tests_count++] = test;
    mention(t, test.node);
}

struct txn_step *txn_add_step(struct txn *t, struct txn_list *list, enum operation method,
                              struct node *n)
{
    assert(list->count < TXN_STEPS_MAX);
    struct txn_step *step = &list->steps[list->count++];
    *step = (struct txn_step){.method = method, .node = n};
    if (method == OP_NODE_PUT || method == OP_NODE_CREATE) {
        memcpy(step->content, t->op->content, sizeof step->content);
    }
    mention(t, n);
    return step;
}

/* Returns a condition that a lock is held: usually one of the client's own locks, otherwise the
 * latest holding of any client. */
static struct txn_test any_holding(const struct txn *t)
{
    const struct seat *seat = t->op->seat;
    struct group *g = t->op->user->group;
    for (uint32_t i = 0; seat != NULL && i < SEAT_HOLDS; i++) {
        const struct hold *h = &seat->holds[i];
        if (h->lock != NULL && h->exclusive && engine_lock_held(h->lock) &&
            draw_percent(g, 70)) {
            return (struct txn_test){.test = LEASE_IF_HELD,
                                     .node = h->node,
                                     .number = engine_lock_token(h->lock),
                                     .by_session = draw_percent(g, 50)};
        }
    }
    struct node *n = files_node(g, "lock");
    const struct holding *h =
        n->holdings_count == 0 ? NULL : &n->holdings[n->holdings_count - 1];
    if (h == NULL || h->mode != LEASE_EXCLUSIVE) {
        return (struct txn_test){.node = NULL};
    }
    return (struct txn_test){.test = LEASE_IF_HELD, .node = n, .number = h->token};
}

void txn_add_lock(struct txn *t)
{
    struct group *g = t->op->user->group;
    const struct txn_test held = any_holding(t);
    struct txn_step *step = &t->then.steps[draw_below(g, t->then.count)];
    if (held.node == NULL || draw_percent(g, 50)) {
        return;
    }
    /* With a guard, the delete could end a lock that a client still relies on. */
    const bool ends_lock = step->method == OP_NODE_DELETE && step->node == held.node;
    if (step->method != OP_NODE_GET && !ends_lock && draw_percent(g, 50)) {
        step->guard = held;
        mention(t, held.node);
    } else {
        txn_add_test(t, held);
    }
}

/* ----------------------------------------------------------------- answers */

static bool is_result(const struct txn_step *step, const struct txn_result *want,
                      const struct lockd_answer *got, const struct user *u)
{
    const struct version *v = &want->after;
    if (!v->exists) {
        return !got->has_stat && (got->rc == LOCKD_OK) == (step->method == OP_NODE_DELETE);
    }
    return got->rc == LOCKD_OK && got->has_stat && got->created == want->created &&
           got->stat.instance == v->stat.instance &&
           got->stat.generation == v->stat.content_generation &&
           got->stat.checksum == v->stat.checksum && got->stat.revision == v->stat.revision &&
           (step->method != OP_NODE_GET ||
            bytes_equal(bytes_of(got->content, got->content_size), v->content)) &&
           (!step->numbered || user_node(u, got->name) == want->node);
}

static void check_refusal(const struct txn *t, const struct lockd_answer *answer)
{
    const bool is_then = strcmp(answer->refused_part, "then") == 0;
    const struct txn_list *list = is_then ? &t->then : &t->otherwise;
    if (strcmp(answer->refused_part, "if") == 0 || answer->refused_place >= list->count) {
        op_fail(t->op, "serial", "is refused for an operation that can't be refused");
    }
    const struct node *n = list->steps[answer->refused_place].node;
    if (answer->rc == LOCKD_E_DENIED) {
        sometimes(txn_denied);
        if (n == NULL || (!n->denied && n->allowed_us < t->op->begun_us)) {
            op_fail(t->op, "serial", "is denied a right that it had during the whole call");
        }
    } else if (t->refused != (is_then ? LEASE_SECTION_THEN : LEASE_SECTION_ELSE) ||
               t->refused_index != answer->refused_place) {
        op_fail(t->op, "serial", "is refused for a different operation than its cells decided");
    }
}

static void on_answer(struct op *op, const struct lockd_answer *answer)
{
    const struct txn *t = op->txn;
    const struct txn_list *list = txn_executed(t);
    op->user->open_txns--;
    if (op->hold != NULL) {
        holds_deleted(op);
    }
    if (answer->rc != LOCKD_OK && answer->refused_part[0] != '\0') {
        check_refusal(t, answer);
    }
    if (answer->rc != LOCKD_OK || op->effects == 0) {
        return;
    }
    if (t->plain) {
        sometimes_if(t->written_tops != 0, guard_in_other_name);
        if (t->written_tops != 0 &&
            answer->stat.generation != t->results[0].after.stat.content_generation) {
            op_fail(op, "serial", "reports a different result than its operation had");
        }
        return;
    }
    if (answer->succeeded != t->succeeded || answer->results_count != list->count) {
        op_fail(op, "serial", "reports a different list than was executed");
    }
    if (t->audits && t->lost_tops == 0) {
        bank_check_audit(t, answer);
    }
    for (uint32_t i = 0; i < list->count && t->lost_tops == 0; i++) {
        if (!is_result(&list->steps[i], &t->results[i], answer->results[i], op->user)) {
            op_fail(op, "serial", "reports a different result than its operation had");
        }
        struct node *n = t->results[i].node;
        if (n != NULL && n->known[op->user->index] < t->results[i].version) {
            n->known[op->user->index] = t->results[i].version;
        }
    }
}

/* ----------------------------------------------------- starting a transaction */

struct names {
    char all[NAMES_MAX][NAME_SIZE];
    uint32_t count;
};

static struct bytes name_of(const struct txn *t, const struct node *n, struct names *names)
{
    return user_name(t->op->user, n, names->all[names->count++]);
}

static struct lease_guard guard_of(const struct txn *t, const struct txn_test *test,
                                   struct names *names)
{
    if (test->node == NULL || test->test != LEASE_IF_HELD) {
        return (struct lease_guard){.token = 0};
    }
    return (struct lease_guard){.path = name_of(t, test->node, names),
                                .mode = test->by_session ? LEASE_MODE_NONE : LEASE_EXCLUSIVE,
                                .token = test->by_session ? 0 : test->number};
}

/* Returns a nonexistent name that only carries the call's id.  The name is under the
 * transaction's first top-level name. */
static struct bytes id_name_of(const struct txn *t, struct names *names)
{
    const struct user *u = t->op->user;
    char *name = names->all[names->count++];
    snprintf(name, NAME_SIZE, "/ls/%s/%s/%s", u->prefix,
             u->group->ledger->tops[__builtin_ctz(t->tops)].name, t->op->content);
    return text_of_string(name);
}

static bool is_claimed(const struct seat *seat, const struct node *n)
{
    bool found = false;
    for (uint32_t i = 0; seat != NULL && i < SEAT_HOLDS; i++) {
        found |= seat->holds[i].node == n;
    }
    return found;
}

static void fill_list(const struct txn *t, struct txn_list *list, struct names *names,
                      struct wire_request *ret_requests)
{
    for (uint32_t i = 0; i < list->count; i++) {
        struct txn_step *s = &list->steps[i];
        s->claimed = is_claimed(t->op->seat, s->node);
        ret_requests[i] = (struct wire_request){
            .method = s->method,
            .name = s->node == NULL ? id_name_of(t, names) : name_of(t, s->node, names),
            .has_content = s->content[0] != '\0',
            .content = text_of_string(s->content),
            .kind = s->directory                  ? LEASE_DIRECTORY
                    : s->method == OP_NODE_CREATE ? LEASE_FILE
                                                  : LEASE_KIND_NONE,
            .guard = guard_of(t, &s->guard, names),
            .handle = (uintptr_t)t->op->hold, /* The owner of a delete. */
            .ttl_ms = s->ttl_ms,
            .sequential = s->numbered,
            .parents = s->parents,
            .if_generation = s->conditional ? s->if_generation : LEASE_ANY,
            .if_instance = LEASE_ANY};
    }
}

static bool has_content(const struct txn_list *list)
{
    bool found = false;
    for (uint32_t i = 0; i < list->count; i++) {
        found |= list->steps[i].content[0] != '\0';
    }
    return found;
}

void txn_begin(struct txn *t)
{
    static struct names names;
    static struct wire_request then[TXN_STEPS_MAX], otherwise[TXN_STEPS_MAX];
    struct lease_condition conditions[TXN_TESTS_MAX];
    struct op *op = t->op;
    names.count = 0;
    if (!has_content(&t->then) && !has_content(&t->otherwise)) {
        assert(t->otherwise.count < TXN_STEPS_MAX);
        t->otherwise.steps[t->otherwise.count++] = (struct txn_step){.method = OP_NODE_GET};
    }
    for (uint32_t i = 0; i < t->tests_count; i++) {
        const struct txn_test *test = &t->tests[i];
        conditions[i] = (struct lease_condition){
            .test = test->test,
            .number = test->number,
            .content = test->content,
            .guard = guard_of(t, test, &names)};
        if (test->test != LEASE_IF_HELD) {
            conditions[i].path = name_of(t, test->node, &names);
        }
    }
    fill_list(t, &t->then, &names, then);
    fill_list(t, &t->otherwise, &names, otherwise);
    const struct wire_request request = {.method = OP_NODE_TXN,
                                         .if_generation = LEASE_ANY,
                                         .if_instance = LEASE_ANY,
                                         .txn.conditions = conditions,
                                         .txn.conditions_count = t->tests_count,
                                         .txn.then = then,
                                         .txn.then_count = t->then.count,
                                         .txn.otherwise = otherwise,
                                         .txn.otherwise_count = t->otherwise.count};
    /* A cell that has just joined a group may refuse two kinds of request as a bad name: a
     * guarded write with later writes behind it, and a transaction that was waiting for cache
     * invalidations meanwhile. */
    t->in_group = cells_map(op->user->group) != NULL;
    op->may_be_bad = t->plain ? op->user->predates_group
                              : !t->in_group && group_works(op->user->group, WORK_CACHES);
    op->unordered = op->user->predates_group && (t->tops & (t->tops - 1)) != 0;
    op->ended = on_answer;
    op->user->open_txns +=
        op_begun(op, engine_call(op->user->engine, user_now_ms(op->user),
                                 op->seat == NULL ? NULL : op->seat->session,
                                 t->plain ? then : &request, op->timeout_ms, op_done, op));
}

struct txn *txn_of_body(struct group *g, struct bytes body)
{
    const struct lease_command command = {.type = LEASE_CMD_TXN, .txn_body = body};
    struct lease_txn_reader rest = lease_txn_reader_of(&command);
    for (uint32_t i = 0; i < rest.conditions; i++) {
        struct lease_condition condition;
        lease_next_condition(&rest, &condition);
    }
    for (uint32_t i = 0; i < rest.then + rest.otherwise; i++) {
        struct lease_command step;
        lease_next_operation(&rest, &step);
        struct bytes id = step.content;
        if (step.type == LEASE_CMD_GET) {
            id = step.path;
            (void)group_cut(&id, '/');
        }
        if (id.size > 0 && id.data[0] == 'w') {
            return op_of_content(g, id)->txn;
        }
    }
    return NULL;
}

/* ----------------------------------------------------- random transactions */

/* Returns a random file that other workloads write, lock, abandon or let expire. */
static struct node *any_subject(struct group *g)
{
    static const char *const names[] = {"lock", "ttl", "ephemeral"};
    const uint64_t kind = draw_below(g, 10);
    return kind < 6   ? files_any(g)
           : kind < 9 ? files_node(g, names[kind - 6])
                      : g->ledger->tops[draw_between(g, TOP_LOCK, TOP_EPHEMERAL)].nodes[0];
}

/* Adds a random condition.  Most are true when the call begins. */
static void add_any_test(struct txn *t)
{
    struct group *g = t->op->user->group;
    struct txn_test test = {.node = any_subject(g)};
    const struct version *v = node_now(test.node);
    const bool wrong = draw_percent(g, 20);
    const uint64_t kind = draw_below(g, 6);
    if (kind < 2 && strstr(test.node->path, "lock") != NULL) {
        test.test = test.node->locked != wrong ? LEASE_IF_LOCKED : LEASE_IF_FREE;
    } else if (kind < 3) {
        test.test = LEASE_IF_GENERATION;
        test.number = v->stat.content_generation + wrong;
    } else if (kind < 4 && v->exists) {
        test.test = LEASE_IF_INSTANCE;
        test.number = v->stat.instance + wrong;
    } else if (kind < 5 && v->exists) {
        test.test = LEASE_IF_CONTENT;
        test.content = wrong ? bytes_of_string("other") : v->content;
    } else {
        test.test = v->exists != wrong ? LEASE_IF_EXISTS : LEASE_IF_MISSING;
    }
    txn_add_test(t, test);
}

/* Adds operations that create a directory with its file, or delete both. */
static void add_directory(struct txn *t, struct txn_list *list)
{
    struct group *g = t->op->user->group;
    struct node *directory = files_any_directory(g);
    struct node *file = files_child(g, directory, "a");
    if (!node_now(directory)->exists || node_now(directory)->stat.ephemeral) {
        struct txn_step *step = txn_add_step(t, list, OP_NODE_CREATE, directory);
        step->directory = true;
        step->content[0] = '\0';
        txn_add_step(t, list, OP_NODE_PUT, file);
        return;
    }
    if (node_now(file)->exists) {
        txn_add_step(t, list, OP_NODE_DELETE, file);
    }
    txn_add_step(t, list, OP_NODE_DELETE, directory);
}

/* Adds a write or read of an ephemeral node, with a condition that keeps the write from
 * creating a permanent file. */
static void add_ephemeral(struct txn *t)
{
    struct node *n = files_node(t->op->user->group, "ephemeral");
    n = node_now(n)->exists ? n : files_node(t->op->user->group, "ephemeral");
    txn_add_test(t, (struct txn_test){.test = LEASE_IF_EXISTS, .node = n});
    txn_add_step(t, &t->then, draw_percent(t->op->user->group, 50) ? OP_NODE_PUT : OP_NODE_GET,
                 n);
}

static void add_any_step(struct txn *t, struct txn_list *list)
{
    struct group *g = t->op->user->group;
    struct node *n = files_any(g);
    const uint64_t kind = draw_below(g, 20);
    if (kind < 4) {
        txn_add_step(t, list, OP_NODE_GET, any_subject(g));
    } else if (kind < 7) {
        txn_add_step(t, list, node_now(n)->exists ? OP_NODE_DELETE : OP_NODE_CREATE, n);
        if (kind == 6) {
            txn_add_step(t, list, draw_percent(g, 50) ? OP_NODE_PUT : OP_NODE_GET, n);
        }
    } else if (kind < 9) {
        add_directory(t, list);
    } else if (kind < 11 && n->top->nodes_count < NUMBERED_MAX) {
        txn_add_step(t, list, OP_NODE_CREATE, files_node(g, "n-"))->numbered = true;
    } else if (kind < 12 && group_works(g, WORK_TIMERS)) {
        txn_add_step(t, list, OP_NODE_PUT, files_node(g, "ttl"))->ttl_ms =
            draw_between(g, 1000, 3000);
    } else if (kind < 13 && list == &t->then && group_works(g, WORK_HANDLES)) {
        add_ephemeral(t);
    } else if (kind < 14) {
        txn_add_step(t, list, OP_NODE_DELETE, g->ledger->tops[TOP_LOCK].nodes[0]);
    } else if (kind < 15 && group_works(g, WORK_ACLS)) {
        txn_add_step(t, list, OP_NODE_PUT, files_node(g, PROTECTED));
    } else {
        struct txn_step *step = txn_add_step(t, list, OP_NODE_PUT, n);
        step->conditional = draw_percent(g, 20);
        step->if_generation = node_now(n)->stat.content_generation;
    }
}

/* Starts a single guarded write.  If the lock is under a different top-level name, the library
 * turns the write into a transaction. */
static void put_guarded(struct txn *t)
{
    const struct txn_test held = any_holding(t);
    struct txn_step *step =
        txn_add_step(t, &t->then, OP_NODE_PUT, files_any(t->op->user->group));
    step->guard = held;
    mention(t, held.node);
    t->plain = held.node != NULL && held.node->top != step->node->top;
    txn_begin(t);
}

/* Starts writes that create their missing directories, or find implicit ones. */
static void put_with_parents(struct txn *t)
{
    struct group *g = t->op->user->group;
    for (uint64_t i = draw_between(g, 1, RANDOM_STEPS_MAX); i > 0; i--) {
        struct node *n =
            draw_percent(g, 60) ? files_child(g, files_any_directory(g), "a") : files_any(g);
        struct txn_step *step = txn_add_step(t, &t->then, OP_NODE_PUT, n);
        step->parents = draw_percent(g, 80);
        step->conditional = draw_percent(g, 20);
        step->if_generation = node_now(n)->stat.content_generation;
    }
    txn_add_lock(t);
    txn_begin(t);
}

void txns_act(struct user *u, struct seat *seat)
{
    struct group *g = u->group;
    struct top *focus = g->users->focus;
    struct txn *t = txn_new(u, draw_percent(g, 80) ? seat : NULL, "commit");
    if (draw_percent(g, 10)) {
        put_guarded(t);
        return;
    }
    if (draw_order(g, 20)) {
        put_with_parents(t);
        return;
    }
    if (focus == NULL && draw_percent(g, 20)) {
        g->users->focus = &g->ledger->tops[draw_below(g, TOP_DIRECTORIES)];
    }
    for (uint64_t i = draw_between(g, 0, RANDOM_TESTS_MAX); i > 0; i--) {
        add_any_test(t);
    }
    for (uint64_t i = draw_between(g, 1, RANDOM_STEPS_MAX); i > 0; i--) {
        add_any_step(t, &t->then);
        g->users->focus = draw_percent(g, 50) ? g->users->focus : NULL;
    }
    for (uint64_t i = draw_below(g, RANDOM_STEPS_MAX); i > 0; i--) {
        add_any_step(t, &t->otherwise);
    }
    g->users->focus = focus;
    txn_add_lock(t);
    if (t->op->seat != NULL && draw_percent(g, 15) && holds_choose_for_delete(t->op)) {
        txn_add_step(t, &t->then, OP_NODE_DELETE, t->op->hold->node);
    }
    txn_begin(t);
    if (t->op->over && t->op->hold != NULL) {
        holds_deleted(t->op);
    }
}
