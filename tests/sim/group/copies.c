/* SPDX-License-Identifier: Apache-2.0
 *
 * Writes of a file below acl/, of which each cell has a copy.  Once a write has succeeded, no
 * member may have the content of a write that had succeeded before that one began.
 *
 * The masters' orders never replace a copy by an older write, and make all copies equal without an
 * operator.  That includes a second file, which clients delete, protect or let expire.
 */
#include "tests/sim/group/users.h"

#define COPIED "acl/team"
#define RESTLESS "acl/guests"

enum { WRITES_PERCENT = 25, RESTLESS_ONE_IN = 2, RESTLESS_TTL_MS_MAX = 8000 };

static struct wire_request request_of(enum operation method, const char *name)
{
    return (struct wire_request){.method = method,
                                 .name = text_of_string(name),
                                 .kind = method == OP_NODE_CREATE ? LEASE_DIRECTORY : LEASE_FILE,
                                 .has_content = method == OP_NODE_PUT,
                                 .if_generation = LEASE_ANY,
                                 .if_instance = LEASE_ANY};
}

/* Reads the cell's copy of the ACL.  Returns its generation, or 0 if it doesn't exist. */
static uint64_t read_copy(const struct cell *c, struct bytes *ret_content)
{
    struct lease_stat stat;
    return lease_get(c->state, bytes_of_string(COPIED), &stat, ret_content) == LEASE_OK
               ? stat.content_generation
               : 0;
}

static void check_copy(struct cell *c)
{
    struct group *g = c->group;
    const struct op *newest = g->users->copied;
    const struct group_map *map = cells_map(g);
    struct bytes content;
    if (c->report.membership != GROUP_MEMBER || group_cell_by_id(map, c->id) == NULL) {
        c->outside = true;
        return;
    }
    if (c->outside) {
        c->outside = false;
        c->joined_us = g->world.now_us;
    }
    if (newest == NULL || (c->joined_us >= newest->begun_us && !g->repaired)) {
        return; /* The mover copies the ACLs again after a cell has joined. */
    }
    const struct op *has = read_copy(c, &content) == 0 ? NULL : op_of_content(g, content);
    if (has == NULL || (has->over && has->rc == LOCKD_OK && has->ended_us < newest->begun_us)) {
        world_fail(&g->world, "copies", "%s lacks the ACL that call %" PRIu64 " has written",
                   c->name, newest->id);
    }
}

void copies_check(struct group *g)
{
    for (uint32_t i = 0; g->losses == 0 && i < g->plan.cells; i++) {
        check_copy(&g->cells[i]);
    }
}

void copies_applied(struct cell *c, const struct group_order *order)
{
    struct group *g = c->group;
    const struct group_map *map = lease_group_map(c->state);
    struct bytes content;
    struct op *has = read_copy(c, &content) == 0 ? NULL : op_of_content(g, content);
    const struct op *had = c->copy;
    c->copy = has;
    if (has == had || map == NULL || g->losses > 0) {
        return;
    }
    const uint64_t root = map->cells[0].id;
    if (has != NULL && root == c->id && has->original_cell == 0) {
        has->original_cell = root;
        has->original_revision = lease_position(c->state).revision;
    }
    if (order == NULL || order->step != GROUP_COPY_ACLS) {
        return;
    }
    sometimes_if(has != NULL, steward_copies_acl);
    if (had != NULL && had->original_cell == root &&
        (has == NULL ||
         (has->original_cell == root && has->original_revision < had->original_revision))) {
        world_fail(&g->world, "copies", "the master of %s undoes the ACL of call %" PRIu64, c->name,
                   had->id);
    }
}

static bool have_same(const struct cell *a, const struct cell *b, const char *path)
{
    const struct cell *const cells[] = {a, b};
    struct lease_stat stat;
    struct bytes content[2], names[2][LEASE_RIGHTS];
    bool exists[2];
    for (size_t i = 0; i < 2; i++) {
        exists[i] =
            lease_get(cells[i]->state, bytes_of_string(path), &stat, &content[i]) == LEASE_OK &&
            lease_acl(cells[i]->state, bytes_of_string(path), names[i]) == LEASE_OK;
    }
    if (!exists[0] || !exists[1]) {
        return exists[0] == exists[1];
    }
    return bytes_equal(content[0], content[1]) &&
           bytes_equal(names[0][LEASE_READ], names[1][LEASE_READ]);
}

const char *copies_unequal(struct group *g)
{
    const struct group_map *map = cells_map(g);
    const struct cell *first = NULL;
    for (const struct cell *c = g->cells; map != NULL && c < g->cells + g->plan.cells; c++) {
        if (group_cell_by_id(map, c->id) == NULL) {
            continue;
        }
        first = first == NULL ? c : first;
        if (!have_same(c, first, COPIED) || !have_same(c, first, RESTLESS)) {
            return "the masters haven't made the ACLs equal";
        }
    }
    return NULL;
}

static void on_written(struct op *op, const struct lockd_answer *answer)
{
    struct group *g = op->user->group;
    if (answer->rc == LOCKD_OK && (g->users->copied == NULL || g->users->copied->id < op->id)) {
        g->users->copied = op;
        sometimes_if(cells_map(g) != NULL && cells_map(g)->cells_count > 1, acl_copied);
        copies_check(g);
    }
}

/* Toggles the write ACL of the protected file.  The ACL lists no principal, so setting it
 * denies all writes. */
static void protect(struct user *u, struct seat *seat)
{
    char name[NAME_SIZE];
    struct op *op = op_new(u, seat, "set the ACL of", files_node(u->group, PROTECTED));
    user_name(u, op->node, name);
    struct wire_request request = request_of(OP_NODE_SET_ACL, name);
    request.kind = LEASE_KIND_NONE;
    request.acl[LEASE_WRITE] = text_of_string(op->node->denied ? "" : "team");
    op_begun(op, engine_call(u->engine, user_now_ms(u), seat->session, &request, op->timeout_ms,
                             op_done, op));
}

/* The client may give up early, and leave the copies to the masters. */
static void maybe_hurry(struct group *g, struct op *op)
{
    if (g->plan.stewards && draw_percent(g, 60)) {
        op->timeout_ms = 1 + (int)draw_below(g, 1 + 4 * (uint64_t)g->plan.delay_us_max / 1000);
    }
}

/* The ACL "team" lists no principal, so setting it makes the file unreadable. */
static void change_restless(struct user *u, struct seat *seat)
{
    static const enum operation methods[] = {OP_NODE_PUT, OP_NODE_PUT, OP_NODE_SET_ACL,
                                             OP_NODE_SET_ACL, OP_NODE_DELETE};
    struct group *g = u->group;
    struct op *op = op_new(u, seat, "change " RESTLESS, /* n= */ NULL);
    struct wire_request request = request_of(
        methods[draw_below(g, sizeof methods / sizeof *methods)], "/ls/local/" RESTLESS);
    op->settled = false;
    maybe_hurry(g, op);
    if (request.method == OP_NODE_PUT) {
        request.content = text_of_string(draw_percent(g, 50) ? "guest" : "# none");
        request.ttl_ms = draw_percent(g, 70) ? 0 : draw_between(g, 1000, RESTLESS_TTL_MS_MAX);
    } else {
        request.kind = LEASE_KIND_NONE;
    }
    if (request.method == OP_NODE_SET_ACL) {
        request.acl[LEASE_READ] = text_of_string(draw_percent(g, 50) ? "team" : "");
    }
    op_begun(op, engine_call(u->engine, user_now_ms(u), seat->session, &request, op->timeout_ms,
                             op_done, op));
}

void copies_act(struct user *u, struct seat *seat)
{
    struct group *g = u->group;
    if (g->plan.stewards && g->world.seed % RESTLESS_ONE_IN == 0 && !g->world.healed &&
        g->users->copied != NULL && draw_percent(g, 50)) {
        change_restless(u, seat);
        return;
    }
    if (group_works(g, WORK_TXNS) && g->users->copied != NULL && draw_percent(g, 50)) {
        protect(u, seat);
        return;
    }
    if (g->world.healed || !draw_percent(g, WRITES_PERCENT)) {
        return;
    }
    const bool is_first = g->users->copied == NULL && draw_percent(g, 50);
    struct op *op = op_new(u, seat, is_first ? "mkdir acl" : "put " COPIED, /* n= */ NULL);
    struct wire_request request = is_first ? request_of(OP_NODE_CREATE, "/ls/local/acl")
                                           : request_of(OP_NODE_PUT, "/ls/local/" COPIED);
    op->settled = false; /* The outcome is unknown if the root cell is removed meanwhile. */
    if (!is_first) {
        request.content = text_of_string(op->content);
        op->ended = on_written;
        maybe_hurry(g, op);
    }
    op_begun(op, engine_call(u->engine, user_now_ms(u), seat->session, &request, op->timeout_ms,
                             op_done, op));
}

void copies_change_original(struct group *g)
{
    const struct group_map *map = cells_map(g);
    struct bytes names[LEASE_RIGHTS];
    for (struct cell *c = g->cells; map != NULL && c < g->cells + g->plan.cells; c++) {
        if (g->plan.stewards && c->id == map->cells[0].id && c->fate == CELL_ALIVE &&
            lease_acl(c->state, bytes_of_string(RESTLESS), names) == LEASE_OK) {
            struct wire_request request = request_of(OP_NODE_SET_ACL, "/ls/local/" RESTLESS);
            request.acl[LEASE_READ] = text_of_string(names[LEASE_READ].size > 0 ? "" : "team");
            movers_send(g, c, &request);
            group_run_for(g, WORLD_SECOND);
        }
    }
}

static uint64_t ttl_ms_of(const struct cell *c, struct bytes path)
{
    struct lease_stat stat;
    struct lease_origin origin;
    return lease_get_stat(c->state, path, &stat, &origin) == LEASE_OK ? origin.ttl_ms : 0;
}

/* Sends one request that brings the copy of the second file closer to the original. */
static void repair_restless(const struct cell *source, struct cell *c)
{
    const struct bytes path = bytes_of_string(RESTLESS);
    struct lease_stat stat;
    struct bytes content, copied, names[LEASE_RIGHTS];
    const bool has_original = lease_get(source->state, path, &stat, &content) == LEASE_OK;
    const bool has_copy = lease_get(c->state, path, &stat, &copied) == LEASE_OK;
    struct wire_request request = request_of(OP_NODE_DELETE, "/ls/local/" RESTLESS);
    const uint64_t ttl_ms = ttl_ms_of(source, path);
    if (has_original &&
        (!has_copy || !bytes_equal(content, copied) || ttl_ms != ttl_ms_of(c, path))) {
        request = request_of(OP_NODE_PUT, "/ls/local/" RESTLESS);
        request.content = content;
        request.ttl_ms = ttl_ms != 0 ? ttl_ms : LEASE_TTL_NONE;
    } else if (have_same(source, c, RESTLESS)) {
        return;
    } else if (lease_acl(source->state, path, names) == LEASE_OK) {
        request.method = OP_NODE_SET_ACL;
        request.acl[LEASE_READ] = text_of_string(names[LEASE_READ].size > 0 ? "team" : "");
    }
    movers_send(c->group, c, &request);
}

void copies_repair(const struct cell *source, struct cell *c)
{
    struct lease_stat stat;
    struct bytes content;
    repair_restless(source, c);
    struct wire_request request = request_of(OP_NODE_CREATE, "/ls/local/acl");
    if (lease_get(c->state, bytes_of_string("acl"), &stat, &content) == LEASE_OK) {
        request = request_of(OP_NODE_PUT, "/ls/local/" COPIED);
        request.if_generation = read_copy(c, &content);
        if (read_copy(source, &content) == 0) {
            const bool has_directory =
                lease_get(source->state, bytes_of_string("acl"), &stat, &content) == LEASE_OK;
            if (request.if_generation != 0 || !has_directory) {
                request =
                    request_of(OP_NODE_DELETE, request.if_generation != 0 ? "/ls/local/" COPIED
                                                                          : "/ls/local/acl");
                movers_send(c->group, c, &request);
            }
            return;
        }
        request.content = content;
    } else if (lease_get(source->state, bytes_of_string("acl"), &stat, &content) != LEASE_OK) {
        return;
    }
    movers_send(c->group, c, &request);
}
