/* SPDX-License-Identifier: Apache-2.0
 *
 * Listings of watches and ephemeral znodes take bounded steps, and stay right while clients change
 * what they list.
 */
#include "paxos/base/rng.h"
#include "tests/unit/lockd/core/zookeeping.h"

enum {
    WATCHES_MAX = 1000000,
    CLIENTS = 12,
    OLD_PATHS = 1000, /* Only these are watched when the listing begins. */
    PATHS = 6000,
    KINDS = 3,
    VISITS_MAX = 1100, /* In one call. */
};

struct pair {
    unsigned kinds, lasting; /* Sets.  The second has those that are as old as the listing. */
    bool is_old, is_listed;
};

struct model {
    struct cell *cell;
    bool by_path;
    struct pair pairs[CLIENTS + 1][PATHS];
    bool is_gone[CLIENTS + 1];
    bool has_group[PATHS];
    uint32_t client, path; /* Of the last visit. */
    uint32_t visits;
};

static void set_watch(struct model *m, uint32_t client, uint32_t path, unsigned kind, bool on)
{
    static const uint32_t removal_of[KINDS] = {2, 4, 5};
    struct pair *pair = &m->pairs[client][path];
    char name[16];
    if (m->is_gone[client]) {
        return;
    }
    snprintf(name, sizeof name, "/%u", path);
    if (!on) {
        ask(m->cell, client, ZK_REMOVE_WATCHES, name, removal_of[kind]);
    } else if (kind == 0) {
        ask(m->cell, client, ZK_EXISTS, name, /* number= */ true);
    } else {
        ask(m->cell, client, ZK_ADD_WATCH, name, kind - 1);
    }
    pair->kinds = on ? pair->kinds | 1u << kind : pair->kinds & ~(1u << kind);
    pair->lasting &= pair->kinds;
}

static void visit(void *context, uint64_t session, struct bytes name, bool begins_group)
{
    struct model *m = context;
    uint32_t path = 0;
    for (size_t i = 1; i < name.size; i++) {
        path = 10 * path + name.data[i] - '0';
    }
    assert_true(session <= CLIENTS && path < PATHS && !m->is_gone[session]);
    struct pair *pair = &m->pairs[session][path];
    assert_true(pair->is_old && pair->kinds != 0 && !pair->is_listed);
    pair->is_listed = true;

    const uint32_t group = m->by_path ? path : (uint32_t)session;
    assert_true(begins_group ? !m->has_group[group] : group == (m->by_path ? m->path : m->client));
    m->has_group[group] = true;
    m->client = (uint32_t)session;
    m->path = path;
    m->visits++;
}

static uint32_t below(struct rng *rng, uint32_t bound)
{
    return (uint32_t)rng_below(rng, bound);
}

/* Besides random changes, it ends what the listing is about to visit. */
static void change_watches(struct model *m, struct rng *rng)
{
    for (uint32_t i = 0; i < 1000; i++) {
        const bool on = below(rng, 4) > 0;
        set_watch(m, 1 + below(rng, CLIENTS), below(rng, on && i % 4 > 0 ? PATHS : OLD_PATHS),
                  below(rng, KINDS), on);
    }
    for (uint32_t i = 0; m->client != 0 && i < 4 * KINDS; i++) {
        set_watch(m, m->client, m->path + i / KINDS, i % KINDS, /* on= */ false);
    }
    settle(m->cell);
    if (m->client != 0 && !m->is_gone[m->client] && below(rng, 8) == 0) {
        m->is_gone[m->client] = true;
        service_disconnected(m->cell->s, m->client);
        settle(m->cell);
    }
}

static void run_model(uint64_t seed)
{
    struct rng rng = {.state = seed};
    struct model *m = calloc(1, sizeof *m);
    assert_non_null(m);
    m->cell = cell_start(WATCHES_MAX);
    m->by_path = seed % 2 == 1;
    for (uint32_t client = connect_clients(m->cell, CLIENTS); client <= CLIENTS; client++) {
        m->cell->clients[client].discards = true;
        for (uint32_t i = 0; i < OLD_PATHS * KINDS; i++) {
            struct pair *pair = &m->pairs[client][i / KINDS];
            if (below(&rng, 3) == 0) {
                set_watch(m, client, i / KINDS, i % KINDS, /* on= */ true);
                pair->is_old = true;
                pair->lasting = pair->kinds;
            }
        }
        settle(m->cell);
    }

    uint32_t pauses = 0;
    zookeeper_begin_listing(m->cell->s, m->by_path);
    for (; zookeeper_continue_listing(m->cell->s, visit, m); pauses++) {
        assert_in_range(m->visits, 0, VISITS_MAX);
        m->visits = 0;
        change_watches(m, &rng);
    }
    assert_true(pauses >= 5);
    for (uint32_t client = 1; client <= CLIENTS; client++) {
        for (uint32_t path = 0; path < PATHS && !m->is_gone[client]; path++) {
            assert_true(m->pairs[client][path].is_listed || m->pairs[client][path].lasting == 0);
        }
    }
    cell_free(m->cell);
    free(m);
}

static void test_watches_are_listed_once_while_they_change(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < 10; seed++) {
        run_model(seed);
    }
}

static void count_visit(void *count, uint64_t session, struct bytes path, bool begins_group)
{
    (void)session;
    (void)path;
    (void)begins_group;
    ++*(uint32_t *)count;
}

static void test_each_listing_shows_the_watch_again(void **state)
{
    (void)state;
    struct cell *cell = cell_start(WATCHES_MAX);
    ask(cell, connect_clients(cell, 1), ZK_EXISTS, "/a", /* number= */ true);
    settle(cell);
    expect_reply(&cell->clients[1], ZK_NO_NODE);
    uint32_t count = 0;
    for (uint32_t i = 1; i <= 4; i++) {
        zookeeper_begin_listing(cell->s, /* by_path= */ i > 2);
        assert_false(zookeeper_continue_listing(cell->s, count_visit, &count));
        assert_int_equal(count, i);
    }
    cell_free(cell);
}

static void expect_ephemeral(struct cell *cell, struct znode_listing *listing, const char *path)
{
    static uint8_t space[ZNODE_PATH_MAX];
    assert_true(
        bytes_equal(znode_list_ephemeral(service_state(cell->s), listing, space), text(path)));
}

static void test_ephemerals_are_listed_once_while_they_change(void **state)
{
    (void)state;
    struct cell *cell = cell_start(WATCHES_MAX);
    ask_multi(cell, connect_clients(cell, 2), ZK_CREATE, "/", 0, 4, ZK_EPHEMERAL);
    ask(cell, 2, ZK_CREATE, "/other", ZK_EPHEMERAL);
    settle(cell);
    struct znode_listing listing = {.session = 1,
                                    .zxid = znode_counts(service_state(cell->s)).zxid};
    expect_ephemeral(cell, &listing, "/000000");
    ask_multi(cell, 1, ZK_DELETE, "/", 0, 2, /* number= */ 0);
    ask_multi(cell, 1, ZK_CREATE, "/", 0, 1, ZK_EPHEMERAL);
    settle(cell);
    expect_ephemeral(cell, &listing, "/000002");
    expect_ephemeral(cell, &listing, "/000003");
    expect_ephemeral(cell, &listing, "");
    cell_free(cell);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_watches_are_listed_once_while_they_change),
        cmocka_unit_test(test_each_listing_shows_the_watch_again),
        cmocka_unit_test(test_ephemerals_are_listed_once_while_they_change),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
