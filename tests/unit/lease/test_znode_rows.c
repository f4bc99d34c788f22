/* SPDX-License-Identifier: Apache-2.0
 *
 * The loader must refuse each malformed row of the tree of znodes, before any digest is compared.
 */
#include "tests/unit/lease/znode_fixture.h"

/* Offsets in a znode's row with a name of one byte; see encode_znode(). */
enum {
    PARENT = 1,
    ACL = 9,
    KIND = 17,
    TERM = 18,
    CZXID = 26,
    MZXID = 34,
    PZXID = 42,
    MTIME = 58,
    VERSION = 66,
    NAME = 82,
    SIZE = 83,
    CHECKSUM = 87,
    DATA = 95,
    LARGE = ZNODE_INLINE_MAX + 1,
    ROW_MAX = 2 * LARGE,
};

struct damage {
    enum record_kind kind;
    const char *path; /* Of the znode that has this row, or refers to it. */
    size_t at;
    unsigned bytes; /* That are overwritten with `value`.  0: the row is cut off at `at`. */
    uint64_t value;
};

struct loading {
    const struct damage *damage;
    uint64_t id;
    struct lease_state *l;
    bool is_accepted;
    uint32_t damaged;
};

static void load_damaged(void *context, const struct lease_row *row)
{
    struct loading *loading = context;
    const struct damage *damage = loading->damage;
    struct lease_row copy = *row;
    struct record_key key;
    uint8_t value[ROW_MAX];
    assert_true(record_key_decode(row->key, &key));
    if (key.kind == damage->kind && key.id == loading->id) {
        const size_t end = damage->at + damage->bytes;
        struct writer w = writer_over(value + damage->at, damage->bytes);
        assert_true(row->value.size <= sizeof value && damage->at <= row->value.size);
        memcpy(value, row->value.data, row->value.size);
        if (damage->bytes > 0) {
            write_uint(&w, damage->value, damage->bytes);
        }
        copy.value =
            bytes_of(value, damage->bytes == 0 || end > row->value.size ? end : row->value.size);
        loading->damaged++;
    }
    loading->is_accepted = loading->is_accepted && lease_row_load(loading->l, &copy);
}

static uint64_t id_of(const struct fixture *f, const struct damage *damage)
{
    const struct znode *node = znode_find(f->l->znodes, text(damage->path));
    return damage->kind == RECORD_ZNODE         ? node->record.key.id
           : damage->kind == RECORD_ZNODE_ACL   ? node->acl->record.key.id
           : damage->kind == RECORD_ZNODE_PIECE ? node->pieces
                                                : 0;
}

static bool is_accepted(struct fixture *f, const struct damage *damage)
{
    struct loading loading = {.damage = damage,
                              .id = id_of(f, damage),
                              .l = state_new(&f->heap, LEASE_LIMITS_DEFAULT),
                              .is_accepted = true};
    lease_rows_all(f->l, load_damaged, &loading);
    lease_free(loading.l);
    assert_int_equal(loading.damaged, 1);
    return loading.is_accepted;
}

static void test_malformed_rows(void **state)
{
    enum { NATIVE = 2, UNKNOWN = 99 };
    struct fixture f;
    (void)state;
    fixture_begin(&f, LEASE_LIMITS_DEFAULT);
    must(f.l, open_session(NATIVE));
    assert_int_equal(EXECUTE(&f, ZK_CREATE, "/e", .number = ZK_EPHEMERAL), ZK_OK);
    assert_int_equal(EXECUTE(&f, ZK_CREATE, "/a", .size = 3), ZK_OK);
    assert_int_equal(EXECUTE(&f, ZK_CREATE, "/l", .size = LARGE), ZK_OK);
    assert_int_equal(EXECUTE(&f, ZK_CREATE_TTL, "/t", .number = ZK_TTL, .ttl_ms = 5), ZK_OK);
    const uint64_t ephemeral = id_of(&f, &(struct damage){RECORD_ZNODE, .path = "/e"});
    const uint64_t itself = id_of(&f, &(struct damage){RECORD_ZNODE, .path = "/a"});
    const uint64_t future = (uint64_t)znode_counts(f.l).zxid + 1;
    const struct damage harmless[] = {{RECORD_ZNODE, "/a", VERSION, 4, 5},
                                      {RECORD_ZNODE, "/a", NAME, 1, 'b'},
                                      {RECORD_ZNODE, "/a", MZXID, 8, future - 1},
                                      {RECORD_ZNODE, "/t", TERM, 8, ZNODE_TTL_MS_MAX}};
    const struct damage malformed[] = {
        {RECORD_ZNODES, "/", 1, 8, ZNODE_ZXID_MAX + 1},
        {RECORD_ZNODES, "/", 9, 8, /* numbers= */ 3},
        {RECORD_ZNODES, "/", 9, 8, LEASE_NUMBER_MAX},
        {RECORD_ZNODES, "/", 12, 0, 0},
        {RECORD_ZNODE_ACL, "/a", 1, 4, /* entries= */ 0},
        {RECORD_ZNODE_ACL, "/a", 1, 4, /* entries= */ 2},
        {RECORD_ZNODE_ACL, "/a", 20, 0, 0},
        {RECORD_ZNODE_ACL, "/zookeeper/config", 5, 4, ZK_MAY_ALL}, /* A duplicate. */
        {RECORD_ZNODE_PIECE, "/l", 1, 8, /* checksum= */ 1},
        {RECORD_ZNODE_PIECE, "/l", 9, 0, 0},
        {RECORD_ZNODE, "/", PARENT, 8, 1},
        {RECORD_ZNODE, "/", KIND, 1, ZNODE_CONTAINER},
        {RECORD_ZNODE, "/a", PARENT, 8, 0},
        {RECORD_ZNODE, "/a", PARENT, 8, itself},
        {RECORD_ZNODE, "/a", PARENT, 8, ephemeral},
        {RECORD_ZNODE, "/a", ACL, 8, UNKNOWN},
        {RECORD_ZNODE, "/a", KIND, 1, ZNODE_TTL + 1},
        {RECORD_ZNODE, "/a", TERM, 8, 1},
        {RECORD_ZNODE, "/e", TERM, 8, UNKNOWN},
        {RECORD_ZNODE, "/e", TERM, 8, NATIVE},
        {RECORD_ZNODE, "/t", TERM, 8, 0},
        {RECORD_ZNODE, "/t", TERM, 8, ZNODE_TTL_MS_MAX + 1},
        {RECORD_ZNODE, "/a", CZXID, 8, future},
        {RECORD_ZNODE, "/a", MZXID, 8, future},
        {RECORD_ZNODE, "/a", PZXID, 8, UINT64_MAX},
        {RECORD_ZNODE, "/t", MTIME, 8, INT64_MAX},
        {RECORD_ZNODE, "/a", NAME, 1, 'e'},
        {RECORD_ZNODE, "/a", NAME, 1, '/'},
        {RECORD_ZNODE, "/a", NAME, 1, '.'},
        {RECORD_ZNODE, "/a", NAME, 1, '\0'},
        {RECORD_ZNODE, "/a", DATA, 1, 0xff},
        {RECORD_ZNODE, "/a", DATA + 2, 0, 0},
        {RECORD_ZNODE, "/a", DATA + 3, 1, 0},
        {RECORD_ZNODE, "/e", CHECKSUM, 8, 1},
        {RECORD_ZNODE, "/l", SIZE, 4, LARGE + 1},
        {RECORD_ZNODE, "/l", CHECKSUM, 8, UNKNOWN},
    };
    for (size_t i = 0; i < COUNT_OF(harmless); i++) {
        assert_true(is_accepted(&f, &harmless[i]));
    }
    for (size_t i = 0; i < COUNT_OF(malformed); i++) {
        if (is_accepted(&f, &malformed[i])) {
            fail_msg("damage %zu is accepted", i);
        }
    }
    fixture_end(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_malformed_rows)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
