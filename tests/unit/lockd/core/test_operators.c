/* SPDX-License-Identifier: Apache-2.0
 *
 * Operators: which clients count as one, and what they may do.
 */
#include "tests/unit/lockd/core/requests.h"

#include "lease/znode/operator.h"

static uint64_t last_tag;
static char denial[512]; /* The detail of the last reply that had one. */
static uint32_t quotas_listed;

static void look(void *context, uint32_t index, const struct service_output *output)
{
    (void)context;
    (void)index;
    for (uint32_t i = 0; i < output->replies_count; i++) {
        const struct service_reply *reply = &output->replies[i];
        if (reply->detail != NULL) {
            snprintf(denial, sizeof denial, "%s", reply->detail);
        }
        quotas_listed = reply->overview != NULL ? reply->overview->quotas_count : 0;
    }
}

static struct bytes text(const char *string)
{
    return bytes_of(string, strlen(string));
}

static struct wire_request by(const char *principal, enum operation op, const char *name)
{
    struct wire_request request = request_of(op, ++last_tag, /* session= */ 0);
    request.caller.principal = text(principal);
    request.caller.identified = strcmp(principal, LEASE_ROOT) != 0;
    request.name = text(name);
    request.history_bytes = 1 << 20;
    request.replica = 1;
    return request;
}

static enum service_outcome run(struct cell *cell, uint32_t index,
                                const struct wire_request *request)
{
    *denial = '\0';
    submit(cell, index, request);
    settle(cell);
    return outcome_of(cell, request->caller.tag);
}

static void put(struct cell *cell, const char *name, const char *content)
{
    struct wire_request request = by(LEASE_ROOT, OP_NODE_PUT, name);
    request.content = text(content);
    assert_int_equal(run(cell, 0, &request), SERVICE_DONE);
}

static void protect(struct cell *cell, const char *name, const char *write, const char *change)
{
    struct wire_request request = by(LEASE_ROOT, OP_NODE_SET_ACL, name);
    request.acl[LEASE_WRITE] = text(write);
    request.acl[LEASE_CHANGE] = text(change);
    assert_int_equal(run(cell, 0, &request), SERVICE_DONE);
}

/* alice administers it.  ann is on the list "operators", and bob on a list that it includes. */
static struct cell *start(uint32_t count, const char *operators)
{
    struct cell *cell = cell_new(count);
    for (uint32_t i = 0; i < count; i++) {
        cell->replica[i].first_admin = "alice";
        cell->replica[i].operators = operators;
        replica_start(cell, i);
    }
    cell->look = look;
    last_tag = 0;
    assert_int_equal(await_master(cell), 0);
    put(cell, "/ls/test/acl/operators", "ann\nlist oncall\n");
    put(cell, "/ls/test/acl/oncall", "bob\n");
    return cell;
}

static bool may_configure(struct cell *cell, const char *principal)
{
    const struct wire_request request = by(principal, OP_CELL_CONFIGURE, "");
    return run(cell, 0, &request) == SERVICE_DONE;
}

static void assert_denial(const char *part)
{
    if (strstr(denial, part) == NULL) {
        fail_msg("\"%s\" lacks \"%s\"", denial, part);
    }
}

static void only_listed_and_identified_clients_operate(void **state)
{
    (void)state;
    static const enum operation ops[] = {OP_CELL_CONFIGURE, OP_CELL_TRANSFER, OP_MEMBER_ADD,
                                         OP_MEMBER_REMOVE, OP_CELL_BACKUP};
    static const struct {
        const char *operators, *principal;
        bool identified;
        const char *denial;
    } rows[] = {
        {NULL, "ann", true, "no \"operators\" in its configuration"},
        {"operators", "ann", false, "must identify itself over TLS"},
        {"operators", "alice", true, "to acl/operators"},
        {"missing", "ann", true, "to acl/missing"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct cell *cell = start(1, rows[i].operators);
        if (rows[i].operators != NULL && strcmp(rows[i].operators, "missing") == 0) {
            const struct wire_request gone =
                by(LEASE_ROOT, OP_NODE_DELETE, "/ls/test/acl/missing");
            assert_int_equal(run(cell, 0, &gone), SERVICE_DONE);
        }
        for (size_t k = 0; k < sizeof ops / sizeof ops[0]; k++) {
            struct wire_request request = by(rows[i].principal, ops[k], "");
            request.caller.identified = rows[i].identified;
            run(cell, 0, &request);
            assert_refused(cell, request.caller.tag, LEASE_DENIED);
            assert_denial(rows[i].denial);
        }
        assert_true(may_configure(cell, LEASE_ROOT));
        cell_free(cell);
    }
}

static void a_change_of_the_list_counts_at_once(void **state)
{
    (void)state;
    struct cell *cell = start(1, "operators");
    assert_true(may_configure(cell, "ann") && may_configure(cell, "bob"));
    put(cell, "/ls/test/acl/oncall", "eve\n");
    assert_true(!may_configure(cell, "bob") && may_configure(cell, "eve"));

    /* A later piece of a backup is no exception. */
    struct wire_request piece = by("bob", OP_CELL_BACKUP, "");
    piece.part_slot = 2;
    piece.part_at.size = 1;
    run(cell, 0, &piece);
    assert_refused(cell, piece.caller.tag, LEASE_DENIED);
    cell_free(cell);
}

static void a_piece_that_is_read_after_the_revocation_is_withheld(void **state)
{
    (void)state;
    struct cell *cell = start(1, "operators");
    const struct wire_request request = by("bob", OP_CELL_BACKUP, "");
    submit(cell, 0, &request);
    put(cell, "/ls/test/acl/oncall", "eve\n");
    assert_null(answer_to(cell, request.caller.tag));
    service_part_read(cell->replica[0].s, cell->now_ms, &(struct paxos_part_wanted){.slot = 0},
                      /* tag= */ 1, &(struct paxos_part){.slot = 5, .data = text("rows")});
    turn(cell, 0);
    assert_refused(cell, request.caller.tag, LEASE_DENIED);
    cell_free(cell);
}

static void a_list_that_others_can_change_does_not_count(void **state)
{
    (void)state;
    static const struct {
        const char *name, *write, *change;
        bool ann, bob;
    } rows[] = {
        {"/ls/test/acl/operators", "", "admins", false, false},
        {"/ls/test/acl/operators", "admins", "", false, false},
        {"/ls/test/acl/operators", "oncall", "oncall", false, false},
        {"/ls/test/acl/oncall", "oncall", "admins", true, false},
        {"/ls/test/acl", "", "admins", false, false},
        {"/ls/test/acl", "admins", "", false, false},
        {"/ls/test/acl/admins", "", "admins", false, false},
        {"/ls/test/acl/admins", "admins", "", false, false},
    };
    struct cell *cell = start(1, "operators");
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        protect(cell, rows[i].name, rows[i].write, rows[i].change);
        assert_int_equal(may_configure(cell, "ann"), rows[i].ann);
        assert_int_equal(may_configure(cell, "bob"), rows[i].bob);
        assert_denial("principals other than administrators may change it");
        protect(cell, rows[i].name, "admins", "admins");
    }
    assert_true(may_configure(cell, "bob"));
    cell_free(cell);
}

static void an_operator_is_not_root(void **state)
{
    (void)state;
    static const enum operation ops[] = {OP_NODE_GET,     OP_NODE_PUT,    OP_NODE_DELETE,
                                         OP_NODE_SET_ACL, OP_GROUP_ORDER, OP_GROUP_QUERY};
    struct cell *cell = start(1, "operators");
    for (size_t i = 0; i < sizeof ops / sizeof ops[0]; i++) {
        const struct wire_request request = by("ann", ops[i], "/ls/test/acl/oncall");
        run(cell, 0, &request);
        assert_refused(cell, request.caller.tag, LEASE_DENIED);
    }
    assert_int_equal(service_relayed(cell->replica[0].s, cell->now_ms, text("ann"), text("x")),
                     SERVICE_REFUSED);
    cell_free(cell);
}

static void only_operators_see_quotas(void **state)
{
    (void)state;
    struct cell *cell = start(1, "operators");
    struct wire_request request = by("ann", OP_CELL_CONFIGURE, "/ls/test/acl");
    request.sets_quota = true;
    request.quota_nodes = request.quota_bytes = 1000;
    assert_int_equal(run(cell, 0, &request), SERVICE_DONE);
    for (int row = 0; row < 3; row++) {
        request = by(row == 1 ? "eve" : "ann", OP_CELL_OVERVIEW, "");
        request.caller.identified = row != 2;
        assert_int_equal(run(cell, 0, &request), SERVICE_DONE);
        assert_int_equal(quotas_listed, row == 0);
    }
    cell_free(cell);
}

static void a_follower_that_lags_redirects_a_new_operator(void **state)
{
    (void)state;
    struct cell *cell = start(3, "operators");
    pass(cell, 200);
    cell->replica[1].cut = true;
    put(cell, "/ls/test/acl/oncall", "eve\n");
    const struct wire_request request = by("eve", OP_CELL_TRANSFER, "");
    assert_int_equal(run(cell, 1, &request), SERVICE_NOT_MASTER);
    assert_int_equal(reply_to(cell, request.caller.tag)->master, 1);
    cell_free(cell);
}

static enum service_outcome order_import(struct cell *cell, enum znode_order kind, uint64_t znodes)
{
    uint8_t room[64];
    struct writer w = writer_over(room, sizeof room);
    write_u8(&w, (uint8_t)kind);
    write_u64(&w, 1);
    if (kind == ZNODE_IMPORT_BEGIN) {
        znode_plan_write(&w, &(struct znode_plan){.znodes = znodes});
    } else if (kind == ZNODE_IMPORT_END) {
        write_u64(&w, znodes);
    }
    struct wire_request request = by("ann", OP_ZNODE_ORDER, "");
    request.content = bytes_of(w.data, w.size);
    return run(cell, 0, &request);
}

static void a_full_cell_imports_no_znodes_but_can_abort(void **state)
{
    (void)state;
    struct cell *cell = start(1, "operators");
    service_set_shortages(cell->replica[0].s, PAXOS_DISK_LOW);
    settle(cell);
    assert_int_equal(order_import(cell, ZNODE_IMPORT_BEGIN, 1), SERVICE_LOW_SPACE);
    assert_int_equal(order_import(cell, ZNODE_IMPORT_BEGIN, 0), SERVICE_DONE);
    assert_int_equal(order_import(cell, ZNODE_IMPORT_ADD, 0), SERVICE_LOW_SPACE);
    assert_int_equal(order_import(cell, ZNODE_IMPORT_END, 0), SERVICE_DONE);
    cell_free(cell);
}

static void a_full_cell_accepts_revocations_but_no_grants(void **state)
{
    (void)state;
    static char padded[2048] = "ann\n#";
    static const struct {
        const char *principal, *name, *before, *after;
        bool accepted;
    } rows[] = {
        {"alice", "/ls/test/acl/team", "ann\nbob\n", "ann\n", true},
        {"alice", "/ls/test/acl/team", "ann\nbob\n", "", true},
        {"alice", "/ls/test/acl/team", "ann\nbob\n", "ann\neve\n", true},
        {"alice", "/ls/test/acl/team", "ann\nbob\n", "bob\n# ann has left\n", true},
        {"alice", "/ls/test/acl/team", "*", "ann\nbob\n", true},
        {"alice", "/ls/test/acl/team", "*", "*\nbob\n", false},
        {"alice", "/ls/test/acl/team", "ann\n", "ann\nbob\n", false},
        {"alice", "/ls/test/acl/team", "ann\n", "ann # stays\n", false},
        {"alice", "/ls/test/acl/team", "ann\nbob\n", "ann\ncarol\n", false},
        {"alice", "/ls/test/acl/team", "ann\nbob\n", padded, false},
        {"bob", "/ls/test/acl/team", "ann\nbob\n", "bob\n", false},
        {"alice", "/ls/test/acl/new", NULL, "", false},
        {LEASE_ROOT, "/ls/test/aclx", "ann\nbob\n", "ann\n", false},
    };
    memset(padded + strlen(padded), '-', 2000);
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct cell *cell = start(1, "operators");
        if (rows[i].before != NULL) {
            put(cell, rows[i].name, rows[i].before);
        }
        service_set_shortages(cell->replica[0].s, PAXOS_DISK_LOW | PAXOS_DISK_CRITICAL |
                                                      PAXOS_MEMORY_LOW | PAXOS_MEMORY_CRITICAL);
        settle(cell);
        struct wire_request request = by(rows[i].principal, OP_NODE_PUT, rows[i].name);
        request.content = text(rows[i].after);
        if (run(cell, 0, &request) != (rows[i].accepted ? SERVICE_DONE : SERVICE_LOW_SPACE)) {
            fail_msg("row %zu", i);
        }
        cell_free(cell);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_listed_and_identified_clients_operate),
        cmocka_unit_test(a_change_of_the_list_counts_at_once),
        cmocka_unit_test(a_piece_that_is_read_after_the_revocation_is_withheld),
        cmocka_unit_test(a_list_that_others_can_change_does_not_count),
        cmocka_unit_test(an_operator_is_not_root),
        cmocka_unit_test(only_operators_see_quotas),
        cmocka_unit_test(a_full_cell_imports_no_znodes_but_can_abort),
        cmocka_unit_test(a_full_cell_accepts_revocations_but_no_grants),
        cmocka_unit_test(a_follower_that_lags_redirects_a_new_operator),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
