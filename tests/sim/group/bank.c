/* SPDX-License-Identifier: Apache-2.0
 *
 * Accounts in four top-level names.  The content of an account is the id of a call and a
 * balance, which may be negative.  A missing account has the balance 0, so the sum is 0 from
 * the start.  Only the loss of a cell changes it, by exactly the writes that were lost.
 */
#include "tests/sim/group/txns.h"

enum {
    ACCOUNTS = 2 * TOP_DIRECTORIES + 1,
    HOT_ACCOUNTS = 2, /* The first accounts are the hot ones. */
    TRANSFER_ACCOUNTS_MAX = 4,
    AMOUNT_MAX = 99,
};

static struct node *account_at(struct group *g, uint64_t at)
{
    return at == ACCOUNTS - 1 ? g->ledger->tops[TOP_ACCOUNT].nodes[0]
                              : files_child(g, g->ledger->tops[at % TOP_DIRECTORIES].nodes[0],
                                            at < TOP_DIRECTORIES ? "cash" : "savings");
}

static bool is_stormy(const struct group *g)
{
    return g->world.now_us < g->users->storm_until_us;
}

struct node *bank_any_account(struct group *g)
{
    const bool hot = is_stormy(g) || draw_percent(g, g->plan.hot_percent);
    return account_at(g, draw_below(g, hot ? HOT_ACCOUNTS : ACCOUNTS));
}

static int64_t balance_of(struct bytes content)
{
    char text[CONTENT_SIZE] = "";
    if (content.size == 0) {
        return 0;
    }
    assert(content.size < sizeof text);
    memcpy(text, content.data, content.size);
    return strtoll(strchr(text, '.') + 1, NULL, 10);
}

static void print_balance(const struct op *op, int64_t balance, char content[CONTENT_SIZE])
{
    snprintf(content, CONTENT_SIZE, "w%" PRIu32 ".%" PRId32, (uint32_t)op->id,
             (int32_t)balance);
}

/* ------------------------------------------------------------------- calls */

/* Adds one account to a transfer, as if the client had just read it: a condition on its
 * content, and the write of its new balance. */
static void add_account(struct txn *t, struct node *n, int64_t amount)
{
    struct group *g = t->op->user->group;
    const struct version *v = node_now(n);
    const int64_t balance = balance_of(v->content) + amount;
    if (!v->exists) {
        txn_add_test(t, (struct txn_test){.test = LEASE_IF_MISSING, .node = n});
    } else {
        txn_add_test(
            t, (struct txn_test){.test = LEASE_IF_CONTENT, .node = n, .content = v->content});
    }
    const bool closes = v->exists && balance == 0 && draw_percent(g, 80);
    struct txn_step *step = txn_add_step(t, &t->then, closes ? OP_NODE_DELETE : OP_NODE_PUT, n);
    step->amount = amount;
    if (!closes) {
        print_balance(t->op, balance, step->content);
    }
    txn_add_step(t, &t->otherwise, OP_NODE_GET, n);
}

static bool has_account(const struct txn *t, const struct node *n)
{
    bool found = false;
    for (uint32_t i = 0; i < t->then.count; i++) {
        found |= t->then.steps[i].node == n;
    }
    return found;
}

static void transfer(struct user *u, struct seat *seat)
{
    struct group *g = u->group;
    struct txn *t = txn_new(u, seat, "transfer");
    const uint64_t accounts =
        draw_percent(g, 70) ? 2 : draw_between(g, 3, TRANSFER_ACCOUNTS_MAX);
    int64_t sum = 0;
    for (uint64_t i = 1; i <= accounts; i++) {
        struct node *n = bank_any_account(g);
        while (has_account(t, n)) {
            n = account_at(g, draw_below(g, ACCOUNTS));
        }
        const int64_t amount = i == accounts         ? -sum
                               : draw_percent(g, 15) ? -balance_of(node_now(n)->content)
                                                     : (int64_t)draw_between(g, 1, AMOUNT_MAX);
        add_account(t, n, amount);
        sum += amount;
    }
    txn_add_lock(t);
    txn_begin(t);
}

static void audit(struct user *u, struct seat *seat)
{
    struct txn *t = txn_new(u, seat, "audit");
    t->audits = true;
    for (uint32_t i = 0; i < ACCOUNTS; i++) {
        txn_add_step(t, &t->then, OP_NODE_GET, account_at(u->group, i));
    }
    txn_begin(t);
}

/* Starts a plain write that keeps the balance, and so makes the transfers fail that have read
 * the account. */
static void rewrite(struct user *u, struct seat *seat)
{
    char name[NAME_SIZE];
    struct op *op = op_new(u, seat, "put", bank_any_account(u->group));
    const struct version *v = node_now(op->node);
    op->writes = 1;
    op->ended = answers_check_write;
    op->if_generation = v->stat.content_generation;
    op->if_instance = v->exists ? v->stat.instance : LEASE_ANY;
    print_balance(op, balance_of(v->content), op->content);
    const struct wire_request request = {.method = OP_NODE_PUT,
                                         .name = user_name(u, op->node, name),
                                         .has_content = true,
                                         .content = text_of_string(op->content),
                                         .if_generation = op->if_generation,
                                         .if_instance = op->if_instance};
    op_begun(op, engine_call(u->engine, user_now_ms(u), seat == NULL ? NULL : seat->session,
                             &request, op->timeout_ms, op_done, op));
}

void bank_act(struct user *u, struct seat *seat)
{
    struct group *g = u->group;
    const uint64_t kind = draw_below(g, 10);
    (kind < 7 ? transfer : kind < 9 ? audit : rewrite)(u, draw_percent(g, 80) ? seat : NULL);
}

/* Event: client `a` starts its next call of the storm, if its previous call, with the id `b`,
 * has ended. */
static void on_storm(struct world *w, const struct event *event)
{
    struct group *g = group_of(w);
    struct user *u = &g->users->all[event->a];
    struct event next = *event;
    if (!is_stormy(g) || g->users->calm) {
        return;
    }
    if (u->engine != NULL && u->stopped_until_us <= w->now_us &&
        (event->b == 0 || g->users->ops[event->b - 1]->over)) {
        const bool has_session = holds_maintain_session(u, &u->seats[0]);
        if (has_session && draw_percent(g, 15)) {
            files_get(u, &u->seats[0], WORK_READS, bank_any_account(g));
        } else if (has_session) {
            bank_act(u, &u->seats[0]);
        }
        next.b = g->users->ops_count;
        user_settle(u);
    }
    group_after(g, draw_between(g, g->plan.delay_us_min, 2 * (uint64_t)g->plan.delay_us_max),
                next);
}

void bank_storm(struct group *g, uint64_t for_us)
{
    if (is_stormy(g)) {
        return;
    }
    world_trace(&g->world, WORLD_ITSELF, "storm", "for %" PRIu64 " ms", for_us / WORLD_MS);
    g->users->storm_until_us = g->world.now_us + for_us;
    for (uint32_t i = 0; i < g->plan.users; i++) {
        group_after(g, 0, (struct event){.run = on_storm, .a = i});
    }
}

/* ------------------------------------------------------------------ checks */

void bank_restored(struct group *g, const struct node *n, struct bytes content)
{
    if (n->top == &g->ledger->tops[TOP_ACCOUNT] || strstr(n->path, "/cash") != NULL ||
        strstr(n->path, "/savings") != NULL) {
        g->ledger->total += balance_of(content) - balance_of(node_now(n)->content);
    }
}

void bank_check_audit(const struct txn *t, const struct lockd_answer *answer)
{
    int64_t sum = 0;
    for (size_t i = 0; i < answer->results_count; i++) {
        sum +=
            balance_of(bytes_of(answer->results[i]->content, answer->results[i]->content_size));
    }
    if (sum != t->total) {
        op_fail(t->op, "sum", "finds a different sum of the accounts");
    }
}

int64_t bank_sum(struct group *g, const struct lease_state *l)
{
    int64_t sum = 0;
    for (uint32_t i = 0; i < ACCOUNTS; i++) {
        struct lease_stat stat;
        struct bytes content;
        if (lease_get(l, bytes_of_string(account_at(g, i)->path), &stat, &content) == LEASE_OK) {
            sum += balance_of(content);
        }
    }
    return sum;
}

void bank_check_total(struct group *g)
{
    int64_t sum = 0;
    for (const struct cell *c = g->cells; c < g->cells + g->plan.cells; c++) {
        sum += c->fate == CELL_ALIVE ? bank_sum(g, c->state) : 0;
    }
    if (sum != g->ledger->total) {
        world_fail(&g->world, "sum", "the accounts have %" PRId64 " instead of %" PRId64, sum,
                   g->ledger->total);
    }
}
