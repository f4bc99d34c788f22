/* SPDX-License-Identifier: Apache-2.0
 *
 * The writes and reads of clients.
 */
#include "tests/sim/group/txns.h"

enum { BURST_MAX = 6, ADDED_FILES = 6, OPEN_TXNS_MAX = 3, LARGE_FILE_BYTES = 150 * 1024 };

struct node *files_child(struct group *g, const struct node *directory, const char *name)
{
    char path[2 * PATH_SIZE];
    snprintf(path, sizeof path, "%s/%s", directory->path, name);
    return ledger_node(g, bytes_of_string(path));
}

static struct node *child_of(struct group *g, const struct top *t, const char *name)
{
    return files_child(g, t->nodes[0], name);
}

struct node *files_node(struct group *g, const char *name)
{
    const struct top *focus = g->users->focus;
    const bool is_directory = focus != NULL && focus < g->ledger->tops + TOP_DIRECTORIES;
    return child_of(g,
                    is_directory && draw_percent(g, 90)
                        ? focus
                        : &g->ledger->tops[draw_below(g, TOP_DIRECTORIES)],
                    name);
}

struct node *files_any_directory(struct group *g)
{
    return draw_percent(g, 60) ? g->ledger->tops[TOP_SMALL].nodes[0] : files_node(g, "sub");
}

struct node *files_any(struct group *g)
{
    static const char *const names[] = {"a", "a", "b", "counter", "sub/a"};
    const struct top *focus = g->users->focus;
    const uint64_t kind = draw_below(
        g,
        focus == &g->ledger->tops[TOP_FILE] || focus == &g->ledger->tops[TOP_SMALL] ? 3 : 10);
    return kind == 0   ? g->ledger->tops[TOP_FILE].nodes[0]
           : kind == 1 ? child_of(g, &g->ledger->tops[TOP_SMALL], "a")
                       : files_node(g, names[draw_below(g, sizeof names / sizeof *names)]);
}

static struct node *any_node(struct group *g)
{
    const struct top *t = ledger_any_top(g);
    if (group_works(g, WORK_TRANSFERS) && draw_percent(g, 30)) {
        return bank_any_account(g);
    }
    return draw_percent(g, 60) ? files_any(g) : t->nodes[draw_below(g, t->nodes_count)];
}

static struct wire_request request_of(const struct op *op, enum operation method,
                                      const struct node *n, char name[NAME_SIZE])
{
    const bool writes = method == OP_NODE_PUT;
    return (struct wire_request){.method = method,
                                 .name = user_name(op->user, n, name),
                                 .has_content = writes,
                                 .content = text_of_string(writes ? op->content : ""),
                                 .if_generation = LEASE_ANY,
                                 .if_instance = LEASE_ANY};
}

static void begin(struct op *op, const struct wire_request *request)
{
    op_begun(op, engine_call(op->user->engine, user_now_ms(op->user),
                             op->seat == NULL ? NULL : op->seat->session, request,
                             op->timeout_ms, op_done, op));
}

/* ------------------------------------------------------------------ writes */

static struct op *new_write(struct user *u, struct seat *seat, const char *what, struct node *n)
{
    struct op *op = op_new(u, seat, what, n);
    op->writes = 1;
    op->ended = answers_check_write;
    return op;
}

/* If a random lock of the session is held and under the same top-level name, makes it the
 * write's guard. */
static void guard(struct op *op, const struct seat *seat, struct wire_request *request,
                  char name[NAME_SIZE])
{
    const struct hold *h = &seat->holds[draw_below(op->user->group, SEAT_HOLDS)];
    if (h->lock != NULL && h->exclusive && engine_lock_held(h->lock) &&
        h->node->top == op->node->top) {
        op->guard = h->node;
        op->token = engine_lock_token(h->lock);
        request->guard = (struct lease_guard){.path = user_name(op->user, h->node, name),
                                              .mode = LEASE_EXCLUSIVE,
                                              .token = op->token};
    }
}

static void put(struct user *u, struct seat *seat, struct node *n, uint64_t ttl_ms)
{
    struct group *g = u->group;
    char name[NAME_SIZE], lock[NAME_SIZE];
    struct op *op = new_write(u, draw_percent(g, 85) ? seat : NULL, "put", n);
    struct wire_request request = request_of(op, OP_NODE_PUT, n, name);
    request.ttl_ms = ttl_ms;
    request.parents = draw_order(g, 20);
    if (strstr(n->path, "counter") != NULL) {
        op->if_generation = request.if_generation = node_now(n)->stat.content_generation;
    }
    guard(op, seat, &request, lock);
    begin(op, &request);
}

static void put_large_file(struct user *u, struct seat *seat, struct node *n)
{
    static char content[LARGE_FILE_BYTES];
    char name[NAME_SIZE];
    struct op *op = new_write(u, seat, "put", n);
    struct wire_request request = request_of(op, OP_NODE_PUT, n, name);
    memset(content, 'a' + (int)(op->id % 26), sizeof content);
    memcpy(content, op->content, request.content.size);
    request.content = (struct bytes){.chars = content, .size = sizeof content};
    begin(op, &request);
}

void files_enlarge(struct user *u, struct seat *seat, const struct top *t)
{
    for (int i = 0; i < ADDED_FILES; i++) {
        char name[PATH_SIZE];
        snprintf(name, sizeof name, "added%d", i);
        put(u, seat, child_of(u->group, t, name), /* ttl_ms= */ 0);
    }
}

void files_make_directory(struct user *u, struct seat *seat, struct node *n)
{
    char name[NAME_SIZE];
    struct op *op = op_new(u, seat, "mkdir", n);
    struct wire_request request = request_of(op, OP_NODE_CREATE, n, name);
    request.kind = LEASE_DIRECTORY;
    op->ended = answers_check_write;
    begin(op, &request);
}

/* Checks that a node with a sequence number has a higher number than all earlier ones,
 * whichever cell created them. */
static void on_numbered(struct op *op, const struct lockd_answer *answer)
{
    if (answer->rc != LOCKD_OK) {
        return;
    }
    const struct node *made = user_node(op->user, answer->name);
    const struct top *t = made->top;
    for (uint32_t i = 0; made->versions_count > 1 && i < t->nodes_count; i++) {
        const struct node *n = t->nodes[i];
        if (strstr(n->path, "/n-") != NULL && n->versions_count > 1 &&
            n->versions[1].at_us < made->versions[1].at_us && strcmp(n->path, made->path) > 0) {
            op_fail(op, "token", "gets a lower number than an earlier node");
        }
    }
    if (made->versions_count == 1) {
        op_fail(op, "once", "returns a name that never existed");
    }
}

static void create_numbered(struct user *u, struct seat *seat)
{
    char name[NAME_SIZE];
    struct op *op = new_write(u, seat, "create numbered", files_node(u->group, "n-"));
    struct wire_request request = request_of(op, OP_NODE_PUT, op->node, name);
    request.method = OP_NODE_CREATE;
    request.kind = LEASE_FILE;
    request.sequential = true;
    op->ended = on_numbered;
    begin(op, &request);
}

static void delete_node(struct user *u, struct seat *seat, struct node *n)
{
    char name[NAME_SIZE];
    struct op *op = op_new(u, seat, "delete", n);
    const struct wire_request request = request_of(op, OP_NODE_DELETE, n, name);
    op->ended = answers_check_delete;
    begin(op, &request);
}

static void change_names(struct user *u, struct seat *seat)
{
    struct group *g = u->group;
    struct top *tops = g->ledger->tops;
    const struct top *t = &tops[draw_below(g, TOP_DIRECTORIES)];
    struct node *any = t->nodes[draw_below(g, t->nodes_count)];
    const uint64_t kind = draw_below(g, 10);
    if (draw_order(g, 40)) { /* Makes room for an implicit directory. */
        struct node *directory = files_any_directory(g);
        delete_node(u, seat, files_child(g, directory, "a"));
        delete_node(u, seat, directory);
    } else if (kind < 2 && t->nodes_count < NUMBERED_MAX) {
        create_numbered(u, seat);
    } else if (kind < 3) {
        files_make_directory(u, seat, child_of(g, t, "sub"));
    } else if (kind < 5) {
        delete_node(u, seat, strstr(any->path, "/n-0") != NULL ? any : files_any(g));
    } else if (kind < 7) {
        files_make_directory(u, seat, tops[TOP_SMALL].nodes[0]);
    } else if (kind < 8) {
        delete_node(u, seat, child_of(g, &tops[TOP_SMALL], "a"));
        delete_node(u, seat, tops[TOP_SMALL].nodes[0]);
    } else {
        delete_node(u, seat, tops[draw_percent(g, 50) ? TOP_FILE : TOP_LOCK].nodes[0]);
    }
}

static void set_quota(struct user *u)
{
    struct group *g = u->group;
    const struct top *t = &g->ledger->tops[draw_below(g, TOP_DIRECTORIES)];
    char name[NAME_SIZE];
    movers_send(g, &g->cells[t->cell],
                &(struct wire_request){
                    .method = OP_CELL_CONFIGURE,
                    .name = user_name(u, t->nodes[0], name),
                    .sets_quota = true,
                    .quota_nodes = draw_percent(g, 30) ? LEASE_ANY : draw_between(g, 8, 30),
                    .quota_bytes = LEASE_ANY,
                    .if_generation = LEASE_ANY,
                    .if_instance = LEASE_ANY});
}

/* ------------------------------------------------------------------- reads */

void files_get(struct user *u, struct seat *seat, enum work workload, struct node *n)
{
    struct group *g = u->group;
    char name[NAME_SIZE];
    const bool cached = workload == WORK_CACHES && seat->caches;
    struct op *op = op_new(u, cached ? seat : NULL, "get", n);
    const bool is_directory = strchr(op->node->path, '/') == NULL
                                  ? op->node->top - g->ledger->tops <= TOP_SMALL
                                  : strcmp(strrchr(op->node->path, '/'), "/sub") == 0;
    struct wire_request request =
        request_of(op, is_directory ? OP_NODE_STAT : OP_NODE_GET, op->node, name);
    request.cache = cached;
    if (workload == WORK_SEQUENTIAL) {
        request.level = WIRE_SEQUENTIAL;
        op->what = "get sequential";
        op->sequential = true;
        op->known = op->node->known[u->index];
    } else if (!cached && draw_percent(g, 30)) {
        request.level = WIRE_LEASE;
    }
    op->ended = answers_check_read;
    begin(op, &request);
}

static void list_root(struct user *u)
{
    char name[NAME_SIZE];
    struct op *op = op_new(u, /* seat= */ NULL, "list the root", /* n= */ NULL);
    snprintf(name, sizeof name, "/ls/%s", u->prefix);
    op->ended = answers_check_root;
    begin(op, &(struct wire_request){.method = OP_NODE_LIST,
                                     .name = text_of_string(name),
                                     .if_generation = LEASE_ANY,
                                     .if_instance = LEASE_ANY});
}

static void on_locks_listed(struct op *op, const struct lockd_answer *answer)
{
    if (answer->rc != LOCKD_OK) {
        return;
    }
    for (size_t i = 0; i < answer->locks_count; i++) {
        if (answer->locks[i].count == 0) {
            op_fail(op, "list", "has a lock without claims");
        }
    }
    if (answer->more && answer->next <= op->cursor) {
        op_fail(op, "list", "has a cursor that doesn't grow");
    }
    op->user->next_lock = answer->more ? answer->next : 0;
}

/* Requests the client's next page of the list of all locks. */
static void list_locks(struct user *u)
{
    struct op *op = op_new(u, /* seat= */ NULL, "list all locks", /* n= */ NULL);
    op->cursor = u->next_lock;
    op->ended = on_locks_listed;
    begin(op, &(struct wire_request){.method = OP_LOCK_LIST,
                                     .page_cursor = u->next_lock,
                                     .if_generation = LEASE_ANY,
                                     .if_instance = LEASE_ANY});
}

void files_act(struct user *u, struct seat *seat, enum work workload)
{
    struct group *g = u->group;
    struct top *t = &g->ledger->tops[draw_below(g, TOP_DIRECTORIES)];
    struct node *large = child_of(g, g->ledger->tops, draw_percent(g, 50) ? "big1" : "big2");
    if (!node_now(t->nodes[0])->exists) {
        files_make_directory(u, seat, t->nodes[0]);
    } else if (g->plan.large_files && !node_now(large)->exists && u->open_ops == 0) {
        put_large_file(u, seat, large);
    } else if (workload == WORK_WRITES) {
        for (uint64_t i = draw_percent(g, 30) ? draw_between(g, 2, BURST_MAX) : 1; i > 0; i--) {
            put(u, seat, files_any(g), /* ttl_ms= */ 0);
        }
    } else if (workload == WORK_TXNS || workload == WORK_TRANSFERS) {
        if (u->open_txns < OPEN_TXNS_MAX) {
            (workload == WORK_TXNS ? txns_act : bank_act)(u, seat);
        }
    } else if (workload == WORK_NAMES) {
        change_names(u, seat);
    } else if (workload == WORK_TIMERS) {
        put(u, seat,
            draw_percent(g, 80) ? files_node(g, "ttl") : g->ledger->tops[TOP_FILE].nodes[0],
            draw_between(g, 1000, 3000));
    } else if (workload == WORK_QUOTAS && draw_percent(g, 20)) {
        set_quota(u);
    } else if (workload == WORK_LISTS) {
        (g->world.seed % 4 == 3 && draw_percent(g, 50) ? list_locks : list_root)(u);
    } else if (workload != WORK_QUOTAS) {
        files_get(u, seat, workload, any_node(g));
    }
}
