/* SPDX-License-Identifier: Apache-2.0
 *
 * Random commands on a small tree of znodes.  A twin gets the same commands, and is often replaced
 * by a state that is loaded from a store.  That store receives only the rows that have changed, as
 * a replica's does.
 */
#include "paxos/base/rng.h"
#include "tests/unit/lease/znode_fixture.h"

enum {
    SEEDS = 30,
    STEPS = 400,
    SESSIONS = 3,
    OPERATIONS_MAX = 6,
    ROWS_MAX = 1024,
    KEY_MAX = 32,
    RELOAD_ONE_IN = 10,
};

static const char *const paths[] = {"/a", "/b", "/a/a", "/a/b", "/b/a", "/a/a/a"};

struct stored_row {
    uint8_t key[KEY_MAX];
    size_t key_size, size;
    uint8_t *value;
};

/* How often the cases occurred for which this test exists. */
struct reached {
    uint32_t late_failures, created_and_deleted, large_data, denied, swept, ended;
};

struct run {
    struct fixture f;
    struct lease_state *twin;
    struct rng rng;
    struct stored_row rows[ROWS_MAX]; /* By key. */
    size_t rows_count;
    uint32_t changes;                       /* That the last command has reported. */
    int64_t created_zxid[COUNT_OF(paths)]; /* By those reports; 0: it doesn't exist. */
    struct reached *reached;
};

/* ------------------------------------------------------------------- store */

static struct bytes key_of(const struct stored_row *row)
{
    return bytes_of(row->key, row->key_size);
}

static void store_row(void *context, const struct lease_row *row)
{
    struct run *run = context;
    struct stored_row *at = run->rows;
    while (at < run->rows + run->rows_count && bytes_compare(key_of(at), row->key) < 0) {
        at++;
    }
    size_t later = (size_t)(run->rows + run->rows_count - at);
    if (later > 0 && bytes_equal(key_of(at), row->key)) {
        free(at->value);
        memmove(at, at + 1, --later * sizeof *at);
        run->rows_count--;
    }
    if (row->value.data != NULL) {
        assert_true(++run->rows_count <= ROWS_MAX && row->key.size <= KEY_MAX);
        memmove(at + 1, at, later * sizeof *at);
        *at = (struct stored_row){
            .key_size = row->key.size, .size = row->value.size, .value = malloc(row->value.size)};
        assert_non_null(at->value);
        memcpy(at->key, row->key.data, row->key.size);
        memcpy(at->value, row->value.data, row->value.size);
    }
}

static void reload_twin(struct run *run)
{
    const struct lease_position position = lease_position(run->f.l);
    lease_rows_visit(run->twin, store_row, run);
    lease_free(run->twin);
    run->twin = state_new(&run->f.heap, LEASE_LIMITS_DEFAULT);
    for (const struct stored_row *row = run->rows; row < run->rows + run->rows_count; row++) {
        load_row(run->twin, &(struct lease_row){key_of(row), bytes_of(row->value, row->size)});
    }
    assert_true(lease_loaded(run->twin, position.slot, position.position, lease_digest(run->f.l)));
}

/* ---------------------------------------------------------------- commands */

static void on_change(void *context, const struct znode_change *change)
{
    struct run *run = context;
    run->changes++;
    for (size_t i = 0; i < COUNT_OF(paths); i++) {
        int64_t *created = &run->created_zxid[i];
        if (!bytes_equal(change->path, text(paths[i]))) {
            continue;
        }
        assert_int_equal(*created == 0, change->event == ZK_CREATED);
        if (change->event == ZK_DELETED) {
            run->reached->created_and_deleted += *created == change->zxid;
            *created = 0;
        } else if (change->event == ZK_CREATED) {
            *created = change->zxid;
        }
    }
}

/* Returns the reply, if the command has one. */
static struct bytes apply_to_both(struct run *run, struct lease_command command)
{
    run->changes = 0;
    const struct lease_result result = apply_at(run->f.l, run->f.wall_ms, command);
    const struct lease_result other = apply_at(run->twin, run->f.wall_ms, command);
    assert_true(result.rc == LEASE_OK && other.rc == LEASE_OK);
    assert_true(bytes_equal(result.znode_reply, other.znode_reply));
    assert_int_equal(lease_digest(run->f.l), lease_digest(run->twin));
    lease_check(run->f.l);
    for (size_t i = 0; i < COUNT_OF(paths); i++) {
        struct zk_stat stat = {.czxid = 0};
        (void)znode_stat(run->f.l, text(paths[i]), &stat);
        assert_int_equal(stat.czxid, run->created_zxid[i]);
        run->reached->large_data += stat.size > ZNODE_PIECE_MAX;
    }
    return result.znode_reply;
}

#define ANY_OF(run, array) (array)[rng_below(&(run)->rng, COUNT_OF(array))]

/* Most operations fit the tree as it was before the request, so that many multis get far. */
static struct operation draw_operation(struct run *run, bool in_multi)
{
    static const struct acl_entry acls[] = {{ZK_MAY_ALL, "world", "anyone"},
                                            {ZK_MAY_ALL, "auth", ""},
                                            {ZK_MAY_ALL, "digest", "v:h"},
                                            {ZK_MAY_READ, "ip", "::/0"}};
    static const struct operation creates[] = {
        {ZK_CREATE, .number = ZK_PERSISTENT},
        {ZK_CREATE2, .number = ZK_EPHEMERAL},
        {ZK_CREATE, .number = ZK_EPHEMERAL_SEQUENTIAL},
        {ZK_CREATE_CONTAINER, .number = ZK_CONTAINER},
        {ZK_CREATE_TTL, .number = ZK_TTL, .ttl_ms = 50},
        {ZK_CREATE_TTL, .number = ZK_TTL_SEQUENTIAL, .ttl_ms = 5}};
    static const size_t sizes[] = {0, 1, 1, 100, ZNODE_INLINE_MAX, ZNODE_INLINE_MAX + 1};
    const int32_t others[] = {ZK_DELETE, ZK_SET_DATA, in_multi ? ZK_CHECK : ZK_SET_ACL};
    const char *path = ANY_OF(run, paths);
    struct operation o = ANY_OF(run, creates);
    if (exists(&run->f, path) == (rng_below(&run->rng, 8) > 0)) {
        o.type = ANY_OF(run, others);
        o.number = rng_below(&run->rng, 6) == 0 ? 1 : ZK_ANY_VERSION;
    }
    o.path = path;
    o.size = ANY_OF(run, sizes);
    o.acl_count = (uint32_t)rng_between(&run->rng, 1, 2);
    o.acl = &acls[rng_below(&run->rng, COUNT_OF(acls) - 1)];
    return o;
}

static void write_at_random(struct run *run)
{
    const struct bytes identities[] = {ZK_TEXT("\0\0\0\6digest\0\0\0\3u:h"), ZNODE_SUPER,
                                       ZK_TEXT("\0\0\0\6digest\0\0\0\3v:h")};
    struct operation operations[OPERATIONS_MAX];
    const size_t count =
        rng_below(&run->rng, 2) == 0 ? 1 : rng_between(&run->rng, 2, OPERATIONS_MAX);
    for (size_t i = 0; i < count; i++) {
        operations[i] = draw_operation(run, /* in_multi= */ count > 1);
        if (i > 0 && zk_is(operations[i - 1].type, ZK_CREATES) && rng_below(&run->rng, 3) == 0) {
            operations[i] = (struct operation){ZK_DELETE, operations[i - 1].path, .number = 0};
        }
    }
    if (rng_below(&run->rng, 40) == 0) {
        operations[0].size = rng_between(&run->rng, 1, 3) * ZNODE_PIECE_MAX + count % 2;
    }
    run->f.identities = ANY_OF(run, identities);
    /* A session records the xid even of a write that fails, and all packets here have the same. */
    const struct operation in_vain = {ZK_DELETE, "/none", .number = ZK_ANY_VERSION};
    apply_to_both(run, znode_command(&run->f, packet_of(&in_vain, 1)));
    const uint64_t digest = lease_digest(run->f.l);
    struct reader reply =
        reader_over(apply_to_both(run, znode_command(&run->f, packet_of(operations, count))));
    const enum zk_error error = error_of(&reply, count > 1);
    if (error != ZK_OK) {
        assert_int_equal(lease_digest(run->f.l), digest);
        assert_int_equal(run->changes, 0);
        (void)read_raw(&reply, sizeof(int32_t) + 1);
        run->reached->late_failures += count > 1 && read_u32(&reply) == ZK_OK;
        run->reached->denied += error == ZK_NO_AUTH;
    }
}

static void step(struct run *run)
{
    const uint64_t kind = rng_below(&run->rng, 20);
    run->f.session = rng_between(&run->rng, 1, SESSIONS);
    run->f.wall_ms += rng_below(&run->rng, 5);
    if (kind == 0) {
        apply_to_both(run, expire_session(run->f.session, /* epoch= */ 0));
        run->reached->ended += run->changes > 1;
        apply_to_both(run, open_znode_session(run->f.session));
    } else if (kind == 1) {
        apply_to_both(run, sweep_command());
        assert_true(znode_due_ms(run->f.l) > (int64_t)run->f.wall_ms);
        run->reached->swept += run->changes > 1;
    } else {
        write_at_random(run);
    }
    if (rng_below(&run->rng, RELOAD_ONE_IN) == 0) {
        reload_twin(run);
    }
}

static void run_seed(uint64_t seed, struct reached *reached)
{
    struct run *run = calloc(1, sizeof *run);
    assert_non_null(run);
    const struct znode_observer observer = {.changed = on_change, .context = run};
    run->rng.state = seed;
    run->reached = reached;
    fixture_begin(&run->f, LEASE_LIMITS_DEFAULT);
    znode_observe(run->f.l, &observer);
    run->twin = state_new(&run->f.heap, LEASE_LIMITS_DEFAULT);
    must(run->twin, open_znode_session(SESSION));
    for (uint64_t session = SESSION + 1; session <= SESSIONS; session++) {
        apply_to_both(run, open_znode_session(session));
    }
    for (uint32_t i = 0; i < STEPS; i++) {
        step(run);
    }
    lease_free(run->twin);
    fixture_end(&run->f);
    for (size_t i = 0; i < run->rows_count; i++) {
        free(run->rows[i].value);
    }
    free(run);
}

static void test_random_commands(void **state)
{
    struct reached reached = {.ended = 0};
    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        run_seed(seed, &reached);
    }
    assert_true(reached.late_failures > 0 && reached.created_and_deleted > 0);
    assert_true(reached.large_data > 0 && reached.denied > 0);
    assert_true(reached.swept > 0 && reached.ended > 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_random_commands)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
