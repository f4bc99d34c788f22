/* SPDX-License-Identifier: Apache-2.0
 *
 * Transactions, conditions on locks and numbered names on their way through a cell.
 */
#include "tests/unit/lockd/core/caching.h"

enum { RESULTS_SPACE = 16 * 1024, RESULTS = 16, W1 = 81, R1 = 71 };

/* The last replies to transactions, with copies of what they borrow. */
static struct {
    uint64_t tag;
    uint8_t results[RESULTS_SPACE];
    size_t size;
    struct lease_quota quota;
    bool has_quota;
    char refused_path[64];
} kept[RESULTS];
static uint32_t kept_count;

static uint64_t revoked[SERVICE_REVOKED_MAX];
static uint32_t revoked_count;

static void keep(void *context, uint32_t index, const struct service_output *output)
{
    (void)context;
    (void)index;
    for (uint32_t i = 0; i < output->replies_count; i++) {
        const struct service_reply *reply = &output->replies[i];
        if (reply->op != OP_NODE_TXN) {
            continue;
        }
        const uint32_t at = kept_count++ % RESULTS;
        assert_true(reply->results.size <= RESULTS_SPACE);
        kept[at].tag = reply->tag;
        kept[at].size = reply->results.size;
        if (reply->results.size > 0) {
            memcpy(kept[at].results, reply->results.data, reply->results.size);
        }
        kept[at].has_quota = reply->quota != NULL;
        if (reply->quota != NULL) {
            kept[at].quota = *reply->quota;
        }
        snprintf(kept[at].refused_path, sizeof kept[at].refused_path, "%.*s",
                 (int)reply->refused_path.size, (const char *)reply->refused_path.data);
    }
    for (uint32_t i = 0; i < output->revoked_count && i < SERVICE_REVOKED_MAX; i++) {
        revoked[revoked_count++ % SERVICE_REVOKED_MAX] = output->revoked[i];
    }
}

static uint32_t find_kept(uint64_t tag)
{
    for (uint32_t i = 0; i < RESULTS; i++) {
        if (kept[i].tag == tag) {
            return i;
        }
    }
    fail_msg("no reply to %llu", (unsigned long long)tag);
    return 0;
}

static struct lease_txn_result results_of(uint64_t tag)
{
    const uint32_t at = find_kept(tag);
    return lease_txn_result(bytes_of(kept[at].results, kept[at].size));
}

static struct cell *start(uint32_t count)
{
    struct cell *cell = cell_start(count);
    cell->look = keep;
    kept_count = revoked_count = 0;
    memset(kept, 0, sizeof kept);
    return cell;
}

/* ----------------------------------------------------------------- requests */

static struct bytes name_of(const char *name)
{
    return bytes_of(name, strlen(name));
}

static struct wire_request operation(enum operation op, const char *name,
                                     const char *content)
{
    return (struct wire_request){
        .method = op,
        .name = name_of(name),
        .kind = content == NULL ? LEASE_DIRECTORY : LEASE_FILE,
        .content = content == NULL ? bytes_of(NULL, 0) : name_of(content),
        .if_generation = LEASE_ANY,
        .if_instance = LEASE_ANY,
    };
}

static struct wire_request write_of(const char *name, const char *content)
{
    return operation(OP_NODE_PUT, name, content);
}

static struct lease_condition exists(const char *name)
{
    return (struct lease_condition){.test = LEASE_IF_EXISTS, .path = name_of(name)};
}

#define OPERATIONS(...)                                                                        \
    (const struct wire_request[]){__VA_ARGS__},                                             \
        (uint32_t)(sizeof((const struct wire_request[]){__VA_ARGS__}) /                     \
                   sizeof(struct wire_request))

/* Sends a transaction with at most one condition.  `session` may be 0. */
static void send(struct cell *cell, uint32_t m, uint64_t tag, uint64_t session,
                 const struct lease_condition *condition, const struct wire_request *then,
                 uint32_t then_count)
{
    const struct wire_txn txn = {.conditions = condition,
                                 .conditions_count = condition != NULL,
                                 .then = then,
                                 .then_count = then_count};
    struct wire_request request = request_of(OP_NODE_TXN, tag, session);
    request.txn = txn;
    submit(cell, m, &request);
}

static void execute(struct cell *cell, uint32_t m, uint64_t tag,
                    const struct wire_request *then, uint32_t then_count)
{
    send(cell, m, tag, 0, NULL, then, then_count);
    settle(cell);
    assert_int_equal(outcome_of(cell, tag), SERVICE_DONE);
}

static void assert_content(const struct cell *cell, uint32_t index, const char *path,
                           const char *wanted)
{
    struct lease_stat stat;
    struct bytes content;
    assert_int_equal(
        lease_get(service_state(cell->replica[index].s), name_of(path), &stat, &content),
        LEASE_OK);
    assert_true(bytes_equal(content, name_of(wanted)));
}

/* --------------------------------------------------------------------- names */

static void names_are_those_of_the_cell(void **state)
{
    (void)state;
    struct cell *cell = start(3);
    const uint32_t m = await_master(cell);
    struct wire_request job = operation(OP_NODE_CREATE, "/ls/local/q/", "job");
    job.sequential = true;
    execute(cell, m, 1,
            OPERATIONS(operation(OP_NODE_CREATE, "/ls/test/q", NULL), job,
                       write_of("/ls/test/f", "x"), operation(OP_NODE_GET, "/ls/test/f", "")));
    struct lease_txn_result results = results_of(1);
    assert_true(results.succeeded);
    assert_int_equal(results.count, 4);
    struct lease_op_result result;
    for (int i = 0; i < 4; i++) {
        lease_next_result(&results, &result);
    }
    assert_true(bytes_equal(result.content, name_of("x")));
    pass(cell, 1000);
    for (uint32_t i = 0; i < 3; i++) {
        assert_content(cell, i, "q/0000000000000003", "job");
    }

    const struct lease_condition root = exists("/ls/test");
    send(cell, m, 2, 0, &root, OPERATIONS(write_of("/ls/test/f", "y")));
    settle(cell);
    assert_true(results_of(2).succeeded);
    cell_free(cell);
}

static void bad_names_are_named(void **state)
{
    (void)state;
    struct cell *cell = start(1);
    const uint32_t m = await_master(cell);
    struct wire_request guarded = write_of("/ls/test/f", "");
    guarded.guard = (struct lease_guard){.path = name_of("/ls/other/lock")};
    struct wire_request no_number = operation(OP_NODE_CREATE, "/ls/test/q/", "");
    const struct lease_condition held = {.test = LEASE_IF_HELD,
                                         .guard = {.path = name_of("/ls/test/a//b")}};
    const struct lease_condition elsewhere = exists("/ls/other/f");
    const struct {
        const struct lease_condition *condition;
        struct wire_request operation;
        const char *refused;
    } cases[] = {
        {NULL, write_of("f", ""), "f"},
        {NULL, write_of("/ls/other/f", ""), "/ls/other/f"},
        {NULL, no_number, "/ls/test/q/"},
        {NULL, guarded, "/ls/other/lock"},
        {&held, write_of("/ls/test/f", ""), "/ls/test/a//b"},
        {&elsewhere, write_of("/ls/test/f", ""), "/ls/other/f"},
    };
    for (uint64_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        send(cell, m, i + 1, 0, cases[i].condition, &cases[i].operation, 1);
        settle(cell);
        assert_int_equal(outcome_of(cell, i + 1), SERVICE_BAD_NAME);
        assert_string_equal(kept[find_kept(i + 1)].refused_path, cases[i].refused);
    }
    cell_free(cell);
}

/* Whatever is too large is refused before it is in the log, where it would stop all replicas.
 */
static void large_ones_are_refused(void **state)
{
    (void)state;
    struct cell *cell = start(1);
    const uint32_t m = await_master(cell);
    char large[4096];
    memset(large, 'x', sizeof large);
    struct lease_condition condition = exists("/ls/test/f");
    condition.test = LEASE_IF_CONTENT;
    condition.content = bytes_of(large, sizeof large); /* More than an entry has. */
    const struct wire_txn only_conditions = {.conditions = &condition,
                                             .conditions_count = 1};
    struct wire_request request = request_of(OP_NODE_TXN, 1, 0);
    request.txn = only_conditions;
    submit(cell, m, &request);
    send(cell, m, 2, 0, &condition, OPERATIONS(write_of("/ls/test/f", "")));
    struct wire_request write = write_of("/ls/test/f", "");
    write.content = bytes_of(large, sizeof large);
    send(cell, m, 3, 0, NULL, &write, 1);
    write.content.size = LEASE_CONTENT_MAX + 1;
    send(cell, m, 4, 0, NULL, &write, 1);
    write = write_of("/ls/test/f", "");
    write.ttl_ms = LEASE_TTL_MS_MIN - 1;
    send(cell, m, 5, 0, NULL, &write, 1);
    struct wire_request many[LEASE_TXN_MAX + 1];
    for (size_t i = 0; i <= LEASE_TXN_MAX; i++) {
        many[i] = operation(OP_NODE_GET, "/ls/test", "");
    }
    send(cell, m, 6, 0, NULL, many, LEASE_TXN_MAX + 1);
    settle(cell);
    for (uint64_t tag = 1; tag <= 6; tag++) {
        assert_int_equal(outcome_of(cell, tag), SERVICE_TOO_LARGE);
    }
    execute(cell, m, 7, many, LEASE_TXN_MAX);
    cell_free(cell);
}

/* ------------------------------------------------------------------ outcomes */

/* One entry has several transactions. */
static void each_has_its_own_results(void **state)
{
    (void)state;
    struct cell *cell = start(3);
    const uint32_t m = await_master(cell);
    execute(cell, m, 1, OPERATIONS(write_of("/ls/test/f", "0")));
    const struct lease_condition missing = exists("/ls/test/m");
    for (uint64_t tag = 2; tag <= 5; tag++) {
        const char content[] = {(char)('0' + tag), '\0'};
        send(cell, m, tag, 0, tag == 4 ? &missing : NULL,
             OPERATIONS(operation(OP_NODE_GET, "/ls/test/f", ""),
                        write_of("/ls/test/f", content)));
    }
    settle(cell);
    static const char *const before[] = {"0", "2", NULL, "3"}; /* 4 changes nothing. */
    for (uint64_t tag = 2; tag <= 5; tag++) {
        assert_int_equal(reply_to(cell, tag)->slot, reply_to(cell, 2)->slot);
        struct lease_txn_result results = results_of(tag);
        assert_int_equal(results.succeeded, before[tag - 2] != NULL);
        assert_int_equal(results.count, before[tag - 2] != NULL ? 2 : 0);
        if (results.count > 0) {
            struct lease_op_result result;
            lease_next_result(&results, &result);
            assert_true(bytes_equal(result.content, name_of(before[tag - 2])));
        }
    }
    cell_free(cell);
}

static void a_retry_has_the_same_results(void **state)
{
    (void)state;
    struct cell *cell = start(3);
    uint32_t m = await_master(cell);
    open_session(cell, m, 1, W1);
    execute(cell, m, 2, OPERATIONS(write_of("/ls/test/f", "old")));
    send(cell, m, 3, W1, NULL,
         OPERATIONS(operation(OP_NODE_GET, "/ls/test/f", ""), write_of("/ls/test/f", "new"),
                    operation(OP_NODE_GET, "/ls/test/f", "")));
    settle(cell);
    const uint32_t first = find_kept(3);
    assert_int_equal(results_of(3).count, 3);

    /* The next master. */
    cell->replica[m].cut = true;
    pass(cell, 600);
    m = await_master(cell);
    const struct wire_request *then;
    uint32_t count;
    struct wire_request again[] = {operation(OP_NODE_GET, "/ls/test/f", ""),
                                   write_of("/ls/test/f", "new"),
                                   operation(OP_NODE_GET, "/ls/test/f", "")};
    then = again;
    count = 3;
    /* The last two are others under the old number, from a client that is wrong. */
    for (uint64_t tag = 4; tag <= 6; tag++) {
        const struct wire_txn txn = {.then = then, .then_count = count};
        struct wire_request request = request_of(OP_NODE_TXN, tag, W1);
        request.request = 3;
        request.txn = txn;
        submit(cell, m, &request);
        settle(cell);
        assert_int_equal(outcome_of(cell, tag), SERVICE_DONE);
        assert_int_equal(reply_to(cell, tag)->slot, reply_to(cell, 3)->slot);
        const uint32_t at = find_kept(tag);
        if (tag == 4) {
            assert_int_equal(kept[at].size, kept[first].size);
            assert_memory_equal(kept[at].results, kept[first].results, kept[at].size);
        } else {
            assert_int_equal(kept[at].size, 0);
        }
        count = tag == 4 ? 1 : 0;
    }
    cell_free(cell);
}

enum { READERS = 64, READ_SIZE = 1024 };

/* Large results don't keep a master from its other work for long: those of a log entry are as
 * large as the entry may be.  With a session, all are repetitions of request 5. */
static void assert_spread(struct cell *cell, uint32_t m, uint64_t first_tag, uint64_t session)
{
    cell->replica[m].stalled = true;
    put(cell, m, first_tag, "/ls/test/g", ""); /* The others are queued behind it. */
    const uint64_t slot = lease_position(service_state(cell->replica[m].s)).slot;
    const struct wire_request read = operation(OP_NODE_GET, "/ls/test/f", "");
    const struct wire_txn txn = {.then = &read, .then_count = 1};
    for (uint64_t tag = first_tag + 1; tag <= first_tag + READERS; tag++) {
        struct wire_request request = request_of(OP_NODE_TXN, tag, session);
        request.request = 5;
        request.txn = txn;
        submit(cell, m, &request);
    }
    settle(cell);
    cell->replica[m].stalled = false;
    settle(cell);
    for (uint64_t tag = first_tag + 1; tag <= first_tag + READERS; tag++) {
        assert_int_equal(outcome_of(cell, tag), SERVICE_DONE);
    }
    assert_true(lease_position(service_state(cell->replica[m].s)).slot - slot >=
                READERS * READ_SIZE / cell->value_max);
}

static void large_results_are_spread(void **state)
{
    (void)state;
    struct cell *cell = cell_start(1); /* The replies aren't kept. */
    const uint32_t m = await_master(cell);
    char large[READ_SIZE + 1] = {0};
    memset(large, 'x', READ_SIZE);
    put(cell, m, 1, "/ls/test/f", large);
    assert_spread(cell, m, 100, 0);

    /* What is stored counts, even if the file is empty now. */
    open_session(cell, m, 2, W1);
    send(cell, m, 5, W1, NULL, OPERATIONS(operation(OP_NODE_GET, "/ls/test/f", "")));
    put(cell, m, 6, "/ls/test/f", "");
    assert_spread(cell, m, 200, W1);
    cell_free(cell);
}

/* The results of a session are stored until it acknowledges them. */
static void low_memory_forbids_stored_results(void **state)
{
    (void)state;
    struct cell *cell = start(1);
    const uint32_t m = await_master(cell);
    put(cell, m, 1, "/ls/test/f", "");
    open_session(cell, m, 2, W1);
    settle(cell);
    service_set_shortages(cell->replica[m].s, PAXOS_MEMORY_LOW);
    settle(cell);
    const struct wire_request read = operation(OP_NODE_GET, "/ls/test/f", "");
    const struct wire_txn txn = {.then = &read, .then_count = 1};
    for (uint64_t tag = 3; tag <= 4; tag++) {
        struct wire_request request = request_of(OP_NODE_TXN, tag, tag == 3 ? W1 : 0);
        request.txn = txn;
        submit(cell, m, &request);
        settle(cell);
        assert_int_equal(outcome_of(cell, tag), tag == 3 ? SERVICE_LOW_MEMORY : SERVICE_DONE);
    }
    cell_free(cell);
}

static void a_quota_is_named(void **state)
{
    (void)state;
    struct cell *cell = start(1);
    const uint32_t m = await_master(cell);
    execute(cell, m, 1,
            OPERATIONS(operation(OP_NODE_CREATE, "/ls/test/d", NULL),
                       write_of("/ls/test/d/f", "")));
    struct wire_request request = request_of(OP_CELL_CONFIGURE, 2, 0);
    request.caller.principal = name_of(LEASE_ROOT);
    request.sets_quota = true;
    request.name = name_of("/ls/test/d");
    request.quota_nodes = 1;
    request.quota_bytes = LEASE_QUOTA_NONE;
    submit(cell, m, &request);
    settle(cell);
    assert_int_equal(outcome_of(cell, 2), SERVICE_DONE);
    send(cell, m, 3, 0, NULL,
         OPERATIONS(write_of("/ls/test/e", ""), write_of("/ls/test/d/g", "")));
    settle(cell);
    assert_refused(cell, 3, LEASE_QUOTA);
    const uint32_t at = find_kept(3);
    assert_true(kept[at].has_quota);
    assert_int_equal(kept[at].quota.nodes, 1);
    assert_int_equal(results_of(3).refused, LEASE_SECTION_THEN);
    assert_int_equal(results_of(3).index, 1);
    cell_free(cell);
}

/* -------------------------------------------------------------------- levels */

static void older_members_forbid_them(void **state)
{
    (void)state;
    struct cell *cell = cell_new(3);
    cell->look = keep;
    for (uint32_t i = 0; i < 3; i++) {
        struct paxos_hard *hard = &cell->replica[i].disk.hard;
        hard->promised = (struct paxos_ballot){.round = 1, .id = 1}; /* All have agreed. */
        hard->members.level = PAXOS_LEVEL_PRINCIPALS;
        for (uint32_t j = 0; j < 3; j++) {
            hard->members.member[j].identity = 1000 + j;
        }
    }
    replica_start(cell, 0); /* What the third member supports isn't known yet. */
    replica_start(cell, 1);
    const uint32_t m = await_master(cell);
    pass(cell, 500);
    const struct wire_request plain = write_of("/ls/test/f", "1");
    struct wire_request newer[7];
    for (size_t i = 0; i < 7; i++) {
        newer[i] = request_of(OP_NODE_PUT, 10 + i, 0);
        newer[i].name = name_of("/ls/test/f");
    }
    const struct wire_txn txn = {.then = &plain, .then_count = 1};
    newer[0].method = OP_NODE_TXN;
    newer[0].txn = txn;
    newer[1].guard = (struct lease_guard){.path = name_of("/ls/test/f")};
    newer[2].ttl_ms = LEASE_TTL_MS_MIN;
    newer[3].method = OP_NODE_CREATE;
    newer[3].sequential = true;
    newer[4].kind = LEASE_DIRECTORY;
    newer[5].method = OP_NODE_CREATE;
    newer[5].kind = LEASE_DIRECTORY;
    newer[5].content = name_of("x");
    newer[6].method = OP_CELL_CONFIGURE;
    newer[6].sets_quota = true;
    newer[6].caller.principal = name_of(LEASE_ROOT);
    for (size_t i = 0; i < 7; i++) {
        submit(cell, m, &newer[i]);
        settle(cell);
        assert_int_equal(outcome_of(cell, 10 + i), SERVICE_NOT_POSSIBLE);
        assert_int_equal(reply_to(cell, 10 + i)->members_rc, PAXOS_OLD_LEVEL);
    }
    /* All else goes on. */
    put(cell, m, 1, "/ls/test/f", "0");
    assert_int_equal(outcome_of(cell, 1), SERVICE_DONE);
    ask(cell, m, OP_NODE_CREATE, 1, 2, "/ls/test/d", NULL);
    settle(cell);
    assert_int_equal(outcome_of(cell, 2), SERVICE_DONE);

    replica_start(cell, 2);
    pass(cell, 1000);
    newer[0].caller.tag = 20;
    submit(cell, m, &newer[0]);
    settle(cell);
    assert_int_equal(outcome_of(cell, 20), SERVICE_DONE);
    cell_free(cell);
}

/* -------------------------------------------------------------------- caches */

static struct received_invalidations received;

static void caches_forget_what_changes(void **state)
{
    (void)state;
    static const char *const names[] = {"/ls/test",       "/ls/test/f", "/ls/test/g",
                                        "/ls/test/none",  "/ls/test/d", "/ls/test/d/f",
                                        "/ls/test/d/none"};
    struct wire_request job = operation(OP_NODE_CREATE, "/ls/test/d/", "job");
    job.sequential = true;
    const struct lease_condition condition = exists("/ls/test/f");
    const struct {
        const char *what;
        struct wire_request then[2], otherwise[1];
        const char *forgotten;
    } cases[] = {
        {"read",
         {operation(OP_NODE_GET, "/ls/test/f", ""), operation(OP_NODE_GET, "/ls/test/d", "")},
         {operation(OP_NODE_GET, "/ls/test/g", "")},
         ""},
        {"write",
         {write_of("/ls/test/f", ""), operation(OP_NODE_GET, "/ls/test/g", "")},
         {operation(OP_NODE_GET, "/ls/test/g", "")},
         "/f"},
        {"the other list",
         {operation(OP_NODE_GET, "/ls/test/g", ""), operation(OP_NODE_GET, "/ls/test/g", "")},
         {write_of("/ls/test/none", "")},
         "/ /none"},
        {"delete and create again",
         {operation(OP_NODE_DELETE, "/ls/test/d/f", ""), write_of("/ls/test/d/f", "")},
         {operation(OP_NODE_GET, "/ls/test/g", "")},
         "/d /d/f"},
        {"number",
         {job, write_of("/ls/test/g", "")},
         {operation(OP_NODE_GET, "/ls/test/g", "")},
         "/d /g"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct cell *cell = record_from(&received, cell_start(1));
        const uint32_t m = await_master(cell);
        put(cell, m, 1, "/ls/test/f", "");
        put(cell, m, 2, "/ls/test/g", "");
        ask(cell, m, OP_NODE_CREATE, 1, 3, "/ls/test/d", NULL);
        put(cell, m, 4, "/ls/test/d/f", "");
        open_cache(cell, m, 5, R1);
        for (size_t j = 0; j < sizeof names / sizeof *names; j++) {
            assert_true(may_cache(cell, m, 10 + j, R1, names[j]));
        }
        const struct wire_txn txn = {.conditions = &condition,
                                     .conditions_count = 1,
                                     .then = cases[i].then,
                                     .then_count = 2,
                                     .otherwise = cases[i].otherwise,
                                     .otherwise_count = 1};
        struct wire_request request = request_of(OP_NODE_TXN, 30, 0);
        request.txn = txn;
        submit(cell, m, &request);
        settle(cell);
        const struct invalidation *sent = invalidation_of(&received, R1, 0);
        if (strcmp(sent == NULL ? "" : sent->names, cases[i].forgotten) != 0) {
            fail_msg("%s: forgets \"%s\"", cases[i].what, sent == NULL ? "" : sent->names);
        }
        /* It is executed after the acknowledgement. */
        assert_int_equal(is_open(cell, 30), cases[i].forgotten[0] != '\0');
        acknowledge_all(cell, m, 31, R1);
        assert_int_equal(outcome_of(cell, 30), SERVICE_DONE);
        cell_free(cell);
    }
}

/* No client can be told in time that such a name exists now. */
static void absent_numbers_are_not_cached(void **state)
{
    (void)state;
    struct cell *cell = cell_start(1);
    const uint32_t m = await_master(cell);
    open_cache(cell, m, 1, R1);
    assert_true(may_cache(cell, m, 2, R1, "/ls/test/000000000000002"));
    assert_false(may_cache(cell, m, 3, R1, "/ls/test/0000000000000002"));
    assert_false(may_cache(cell, m, 4, R1, "/ls/test/q-0000000000000002"));
    assert_false(may_cache(cell, m, 5, R1, "/ls/test/q-10000000000000002"));
    acknowledge_all(cell, m, 6, R1);
    put(cell, m, 7, "/ls/test/0000000000000002", "");
    assert_true(may_cache(cell, m, 8, R1, "/ls/test/0000000000000002"));
    cell_free(cell);
}

/* The right to ask about the lock is on its way, so the write may succeed. */
static void rights_of_guards_may_change(void **state)
{
    (void)state;
    struct cell *cell = record_from(&received, cell_start(1));
    const uint32_t m = await_master(cell);
    ask(cell, m, OP_NODE_CREATE, 1, 1, "/ls/test/acl", NULL);
    put(cell, m, 2, "/ls/test/acl/p", "p");
    put(cell, m, 3, "/ls/test/f", "");
    put(cell, m, 4, "/ls/test/lock", "");
    open_session(cell, m, 5, W1);
    acquire(cell, m, 6, W1, "/ls/test/lock");
    settle(cell);
    const uint64_t token = reply_to(cell, 6)->token;
    struct wire_request protect = request_of(OP_NODE_SET_ACL, 7, 0);
    protect.name = name_of("/ls/test/lock");
    protect.acl[LEASE_READ] = name_of("p");
    submit(cell, m, &protect);
    settle(cell);
    open_cache(cell, m, 8, R1);

    struct wire_request writes[2] = {write_of("/ls/test/f", "1"),
                                     write_of("/ls/test/f", "2")};
    const struct wire_txn txn = {.then = &writes[1], .then_count = 1};
    for (int i = 0; i < 2; i++) {
        writes[i].guard = (struct lease_guard){
            .path = name_of("/ls/test/lock"), .token = token, .mode = LEASE_EXCLUSIVE};
    }
    for (uint64_t tag = 20; tag < 40; tag += 10) {
        assert_true(may_cache(cell, m, tag, R1, "/ls/test/f"));
        cell->replica[m].stalled = true;
        struct wire_request request = protect;
        request.caller.tag = tag + 1;
        request.acl[LEASE_READ] = name_of("");
        submit(cell, m, &request); /* It is under way. */
        settle(cell);
        const uint32_t from = received.count;
        request = request_of(tag == 20 ? OP_NODE_PUT : OP_NODE_TXN, tag + 2, 0);
        request.caller.principal = name_of("other");
        request.name = tag == 20 ? writes[0].name : bytes_of(NULL, 0);
        request.content = writes[0].content;
        request.guard = tag == 20 ? writes[0].guard : (struct lease_guard){.token = 0};
        request.txn = txn;
        submit(cell, m, &request);
        settle(cell);
        assert_invalidated(&received, R1, from, "/f");
        cell->replica[m].stalled = false;
        settle(cell);
        assert_true(is_open(cell, tag + 2));
        acknowledge_all(cell, m, tag + 3, R1);
        assert_int_equal(outcome_of(cell, tag + 2), SERVICE_DONE);
        protect.caller.tag = tag + 4;
        submit(cell, m, &protect);
        settle(cell);
    }
    cell_free(cell);
}

/* --------------------------------------------------------------- credentials */

#define CREDENTIAL "/ls/test/acl/credentials/1f00c4e2a9b8d7c6"

static void credentials_are_revoked(void **state)
{
    (void)state;
    struct cell *cell = start(1);
    const uint32_t m = await_master(cell);
    execute(cell, m, 1,
            OPERATIONS(operation(OP_NODE_CREATE, "/ls/test/acl", NULL),
                       operation(OP_NODE_CREATE, "/ls/test/acl/credentials", NULL),
                       write_of(CREDENTIAL, "web")));
    assert_int_equal(revoked_count, 0);
    execute(cell, m, 2, OPERATIONS(write_of("/ls/test/f", ""), write_of(CREDENTIAL, "db")));
    assert_int_equal(revoked_count, 1);
    execute(cell, m, 3, OPERATIONS(write_of("/ls/test/f", "")));
    assert_int_equal(revoked_count, 1);
    execute(cell, m, 4,
            OPERATIONS(operation(OP_NODE_DELETE, CREDENTIAL, ""), write_of(CREDENTIAL, "web")));
    assert_int_equal(revoked_count, 2);
    assert_true(revoked[0] == UINT64_C(0x1f00c4e2a9b8d7c6) && revoked[1] == revoked[0]);

    /* One that expires while its file is locked is deleted with the lock. */
    struct wire_request expires = write_of(CREDENTIAL, "web");
    expires.ttl_ms = LEASE_TTL_MS_MIN;
    execute(cell, m, 5, &expires, 1);
    assert_int_equal(revoked_count, 3);
    open_session(cell, m, 6, W1);
    acquire(cell, m, 7, W1, CREDENTIAL);
    uint64_t tag = 100;
    keep_session_alive(cell, m, &tag, W1, 3 * LEASE_TTL_MS_MIN);
    const uint32_t before = revoked_count;
    const struct wire_request close = request_of(OP_SESSION_CLOSE, 8, W1);
    submit(cell, m, &close);
    settle(cell);
    struct lease_stat stat;
    struct bytes content;
    assert_int_equal(lease_get(service_state(cell->replica[m].s),
                               name_of("acl/credentials/1f00c4e2a9b8d7c6"), &stat, &content),
                     LEASE_NO_NODE);
    assert_int_equal(revoked_count, before + 1);
    cell_free(cell);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(names_are_those_of_the_cell),
        cmocka_unit_test(bad_names_are_named),
        cmocka_unit_test(large_ones_are_refused),
        cmocka_unit_test(each_has_its_own_results),
        cmocka_unit_test(a_retry_has_the_same_results),
        cmocka_unit_test(large_results_are_spread),
        cmocka_unit_test(low_memory_forbids_stored_results),
        cmocka_unit_test(a_quota_is_named),
        cmocka_unit_test(older_members_forbid_them),
        cmocka_unit_test(caches_forget_what_changes),
        cmocka_unit_test(absent_numbers_are_not_cached),
        cmocka_unit_test(rights_of_guards_may_change),
        cmocka_unit_test(credentials_are_revoked),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
