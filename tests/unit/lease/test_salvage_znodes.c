/* SPDX-License-Identifier: Apache-2.0
 *
 * salvage.h: whichever rows of the tree of znodes are lost, the tree is valid, keeps the other
 * znodes, and grants no right that it denied.
 */
#include "lease/loader/salvage.h"
#include "lease/state/record.h"
#include "lease/znode/znode.h"
#include "paxos/base/rng.h"
#include "tests/unit/lease/reload.h"

#include <stdio.h>

#define OPEN ZK_TEXT("\0\0\0\1\0\0\0\37\0\0\0\5world\0\0\0\6anyone")
#define OF_ANN ZK_TEXT("\0\0\0\1\0\0\0\37\0\0\0\6digest\0\0\0\5ann:x")
#define ANN ZK_TEXT("\0\0\0\6digest\0\0\0\5ann:x")

enum { SESSION = 0xa1, LARGE = LEASE_CONTENT_MAX + 1, REPORT_MAX = 4096 };

static uint8_t large[LARGE];

struct damage {
    uint64_t rows;  /* A bit for each row, in the order of the keys. */
    bool fragments; /* Their bytes are still there. */
    struct rng *garbles; /* Not NULL: some of those bytes are wrong. */
    char report[REPORT_MAX];

    struct lease_salvage *salvage;
    unsigned next, missing;
    bool loading;
};

static void request(struct lease_state *l, int32_t type, const char *path, struct bytes data,
                    struct bytes acl, int32_t number)
{
    static uint8_t packet[LARGE + 256];
    struct writer w = writer_over(packet, sizeof packet);
    write_u32(&w, /* xid= */ 1);
    write_u32(&w, (uint32_t)type);
    write_bytes(&w, text(path));
    write_bytes(&w, data);
    write_raw(&w, acl.data, acl.size);
    write_u32(&w, (uint32_t)number);
    const struct lease_command command = {.type = LEASE_CMD_ZNODE,
                                          .target.session = SESSION,
                                          .packet = bytes_of(packet, w.size),
                                          .identities = ANN};
    const struct lease_at at = {
        .slot = lease_position(l).slot + 1, .position = 1, .epoch = lease_position(l).epoch};
    struct lease_result result;
    lease_apply(l, &at, &command, &result);
    lease_slot_done(l, at.slot, /* commands= */ 1);
}

static struct zk_stat stat_of(const struct lease_state *l, const char *path)
{
    struct zk_stat stat;
    assert_true(znode_stat(l, text(path), &stat));
    return stat;
}

static bool may_read(const struct lease_state *l, const char *path, struct bytes identities)
{
    uint8_t reply[256];
    struct writer w = writer_over(reply, sizeof reply);
    const struct zk_request list = {.type = ZK_GET_CHILDREN, .path = text(path)};
    return znode_counts(l).znodes > 0 && znode_read(l, SESSION, identities, &list, &w) == ZK_OK;
}

static struct lease_state *old_cell(struct heap *heap)
{
    struct lease_state *l = state_new(heap, LEASE_LIMITS_DEFAULT);
    struct lease_command open = open_session(SESSION);
    open.principal = ZNODE_PRINCIPAL;
    must(l, open);
    request(l, ZK_CREATE, "/public", text("1"), OPEN, ZK_PERSISTENT);
    request(l, ZK_CREATE, "/secret", text("2"), OF_ANN, ZK_PERSISTENT);
    request(l, ZK_CREATE, "/vault", text("3"), OF_ANN, ZK_PERSISTENT);
    request(l, ZK_CREATE, "/vault/deep", text("4"), OF_ANN, ZK_PERSISTENT);
    request(l, ZK_CREATE, "/vault/deep/e", text("5"), OF_ANN, ZK_EPHEMERAL);
    request(l, ZK_CREATE, "/vault/deep/n", text("6"), OF_ANN, ZK_PERSISTENT_SEQUENTIAL);
    request(l, ZK_CREATE, "/large", bytes_of(large, LARGE), OF_ANN, ZK_PERSISTENT);
    assert_int_equal(znode_counts(l).znodes, 11);
    return l;
}

static void note_loss(void *context, enum lease_loss loss, struct bytes path)
{
    char *report = ((struct damage *)context)->report;
    const size_t size = strlen(report);
    snprintf(report + size, REPORT_MAX - size, "%c %.*s\n", 'a' + loss, (int)path.size,
             path.size == 0 ? "" : (const char *)path.data);
}

static bool reports(const struct damage *d, enum lease_loss loss, const char *path)
{
    char line[64];
    snprintf(line, sizeof line, "%c %s\n", 'a' + loss, path);
    return strstr(d->report, line) != NULL;
}

static void pass_fragment(struct damage *d, struct lease_row row)
{
    uint8_t value[128];
    if (d->garbles != NULL && row.key.data[0] == RECORD_ZNODE) {
        assert_in_range(row.value.size, 1, sizeof value);
        memcpy(value, row.value.data, row.value.size);
        value[8] = (uint8_t)(rng_next(d->garbles) % 16); /* The number of the parent. */
        value[rng_next(d->garbles) % row.value.size] = (uint8_t)rng_next(d->garbles);
        row.value.data = value;
    }
    lease_salvage_fragment(d->salvage, &row);
}

static void pass_row(void *context, const struct lease_row *row)
{
    struct damage *d = context;
    if ((d->rows >> d->next++ & 1) == 0) {
        (d->loading ? lease_salvage_load : lease_salvage_scan)(d->salvage, row);
    } else if (!d->loading) {
        d->missing++;
        if (d->fragments) {
            pass_fragment(d, *row);
        }
    }
}

/* In the log, a client ensures that /secret exists, and then writes to it. */
static struct lease_state *salvaged(struct heap *heap, const struct lease_state *old,
                                    struct damage *d)
{
    struct lease_state *l = state_new(heap, LEASE_LIMITS_DEFAULT);
    d->salvage = lease_salvage_new(l, note_loss, d);
    lease_rows_all(old, pass_row, d);
    d->next = 0;
    d->loading = true;
    lease_rows_all(old, pass_row, d);
    (void)lease_salvage_loaded(d->salvage, lease_position(old).slot, /* position= */ 1, d->missing);
    request(l, ZK_CREATE, "/secret", text(""), OPEN, ZK_PERSISTENT);
    request(l, ZK_SET_DATA, "/secret", text("new"), text(""), ZK_ANY_VERSION);
    lease_salvage_end(d->salvage);
    lease_check(l);
    lease_convert_to_new_cell(l, /* floor= */ 1000, /* epoch= */ 1000, /* closed_ms= */ 1);
    reload(heap, &l);
    return l;
}

struct search {
    enum record_kind kind;
    const char *part;
    uint64_t bit, found;
};

static void match_row(void *context, const struct lease_row *row)
{
    struct search *s = context;
    if (s->found == 0 && row->key.data[0] == s->kind &&
        memmem(row->value.data, row->value.size, s->part, strlen(s->part)) != NULL) {
        s->found = s->bit;
    }
    s->bit <<= 1;
}

/* The bit, for struct damage, of the first row of this kind that contains `part`. */
static uint64_t bit_of(const struct lease_state *l, enum record_kind kind, const char *part)
{
    struct search search = {.kind = kind, .part = part, .bit = 1};
    lease_rows_all(l, match_row, &search);
    assert_true(search.found != 0);
    return search.found;
}

static void test_any_rows_may_be_lost(void **state)
{
    (void)state;
    struct heap heap = heap_new();
    struct lease_state *old = old_cell(&heap);
    const char *const hidden[] = {"/secret", "/vault", "/vault/deep", "/large"};
    const uint64_t large_row = bit_of(old, RECORD_ZNODE, "large");
    struct rng rng = {.state = 1};
    for (unsigned i = 0; i < 400; i++) {
        const uint64_t some = rng_next(&rng), fewer = some & rng_next(&rng);
        struct damage d = {.rows = i < 50      ? UINT64_C(1) << i / 2
                                   : i < 100   ? UINT64_MAX << (i - 50) / 2
                                   : i % 4 < 2 ? some
                                               : fewer,
                           .fragments = i % 2 == 0,
                           .garbles = i >= 250 ? &rng : NULL};
        struct lease_state *l = salvaged(&heap, old, &d);
        for (size_t j = 0; j < sizeof hidden / sizeof hidden[0]; j++) {
            assert_false(may_read(l, hidden[j], text("")));
        }
        if ((d.rows & large_row) == 0) {
            assert_int_equal(stat_of(l, "/large").czxid, stat_of(old, "/large").czxid);
            assert_true(znode_counts(l).zxid > stat_of(l, "/large").czxid);
        }
        if (znode_counts(l).znodes > 0) {
            assert_int_equal(stat_of(l, "/zookeeper/config").size, 0);
        }
        lease_free(l);
    }
    lease_free(old);
}

static void test_lost_parents_come_back_closed(void **state)
{
    (void)state;
    struct heap heap = heap_new();
    struct lease_state *old = old_cell(&heap);
    const uint64_t rows = bit_of(old, RECORD_ZNODE, "vault") | bit_of(old, RECORD_ZNODE, "deep") |
                          bit_of(old, RECORD_ZNODE, "public");
    struct damage d = {.rows = rows, .fragments = true};
    struct lease_state *l = salvaged(&heap, old, &d);
    assert_true(may_read(l, "/vault/deep/n0000000001", ANN));
    assert_false(may_read(l, "/vault/deep", ANN));
    assert_true(may_read(l, "/vault/deep", ZNODE_SUPER));
    assert_int_equal(stat_of(l, "/vault/deep").cversion, 3); /* The next suffix is 2. */
    assert_true(reports(&d, LEASE_LOST_ZNODE_PARENT, "/vault"));
    assert_true(reports(&d, LEASE_LOST_ZNODE, "/public"));
    lease_free(l);

    d = (struct damage){.rows = rows};
    l = salvaged(&heap, old, &d);
    assert_true(may_read(l, "/lost-11/n0000000001", ANN));
    assert_true(reports(&d, LEASE_LOST_ZNODE_PARENT, "/lost-11"));
    lease_free(l);
    lease_free(old);
}

static void test_a_znode_outlives_its_acl_and_its_data(void **state)
{
    (void)state;
    struct heap heap = heap_new();
    struct lease_state *old = old_cell(&heap);
    struct damage d = {.rows =
                           bit_of(old, RECORD_ZNODE_ACL, "ann:x") | bit_of(old, RECORD_ZNODES, "")};
    struct lease_state *l = salvaged(&heap, old, &d);
    assert_int_equal(stat_of(l, "/large").size, LARGE);
    assert_false(may_read(l, "/large", ANN));
    assert_true(may_read(l, "/public", ANN));
    assert_true(reports(&d, LEASE_LOST_ZNODE_RIGHTS, "/large") && reports(&d, LEASE_LOST_ZXID, ""));
    lease_free(l);

    d = (struct damage){.rows = bit_of(old, RECORD_ZNODE_PIECE, "")};
    l = salvaged(&heap, old, &d);
    assert_true(stat_of(l, "/large").size == 0 && may_read(l, "/large", ANN));
    assert_true(reports(&d, LEASE_LOST_ZNODE_DATA, "/large"));
    assert_int_equal(stat_of(l, "/secret").size, strlen("new"));
    lease_free(l);
    lease_free(old);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_any_rows_may_be_lost),
        cmocka_unit_test(test_lost_parents_come_back_closed),
        cmocka_unit_test(test_a_znode_outlives_its_acl_and_its_data),
    };
    return cmocka_run_group_tests_name("salvage of znodes", tests, NULL, NULL);
}
