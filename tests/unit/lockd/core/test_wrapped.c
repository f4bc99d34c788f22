/* SPDX-License-Identifier: Apache-2.0
 *
 * test_wrapped.c -- a snapshot becomes a valid state of level 3, and then its own rows again.
 */
#include "lease/loader/wrapper.h"
#include "lockd/core/replica/wrapped.h"
#include "paxos/base/hash.h"
#include "tests/unit/lease/support.h"

#include <stdio.h>

enum { ROOM = 8 * 1024 * 1024, ROWS_MAX = 8192, LEVEL = 42 };

static struct {
    struct heap heap;
    uint64_t digest, revision;
    struct writer snapshot, wrapper, unwrapped; /* Rows in the encoding of pieces. */
    struct lease_row rows[ROWS_MAX];            /* Of the wrapper, in order of the keys. */
    size_t count;
    uint32_t pieces, slices;
} t;

static void append_row(void *context, const struct lease_row *row)
{
    write_short(context, row->key);
    write_bytes(context, row->value);
    assert_false(((struct writer *)context)->failed);
}

static void change(struct lease_state *l, struct lease_command command)
{
    command.principal = text("owner");
    assert_int_equal(apply(l, command).rc, LEASE_OK);
}

/* A state with `small` small files, and a file and a directory with `large` bytes. */
static void take_snapshot(unsigned small, size_t large)
{
    static uint8_t snapshot[ROOM], wrapper[ROOM], unwrapped[ROOM];
    static char content[LEASE_CONTENT_MAX + 1];
    memset(&t, 0, sizeof t);
    t.heap = heap_new();
    t.snapshot = writer_over(snapshot, ROOM);
    t.wrapper = writer_over(wrapper, ROOM);
    t.unwrapped = writer_over(unwrapped, ROOM);
    for (size_t i = 0; i <= large; i++) {
        content[i] = (char)(i < large ? 1 + i % 251 : 0);
    }
    struct lease_state *l = state_new(&t.heap, LEASE_LIMITS_DEFAULT);
    change(l, open_session(7));
    change(l, create("directory", LEASE_DIRECTORY, content));
    change(l, put("directory/file", content));
    for (unsigned i = 0; i < small; i++) {
        char name[16];
        snprintf(name, sizeof name, "%u", i);
        change(l, put(name, name + i % 2));
    }
    lease_rows_all(l, append_row, &t.snapshot);
    t.digest = lease_digest(l);
    t.revision = lease_position(l).revision;
    lease_free(l);
}

/* As the store reads a piece: the rows after `at`, `bytes` of them beyond the first. */
static struct paxos_part read_piece(const struct paxos_cursor *at, size_t bytes)
{
    struct paxos_part part = {.slot = 1, .digest = t.digest, .members.level = LEVEL};
    struct reader r = reader_over(bytes_of(t.snapshot.data, t.snapshot.size));
    size_t begin = 0, end = 0, limit = SIZE_MAX;
    while (read_left(&r) > 0) {
        const struct lease_row row = wrapper_read_row(&r);
        if (bytes_compare(row.key, bytes_of(at->bytes, at->size)) <= 0) {
            begin = r.at;
        } else if (r.at <= limit) {
            limit = limit == SIZE_MAX ? r.at + bytes : limit;
            end = r.at;
            part.next.size = read_left(&r) > 0 ? (uint8_t)row.key.size : 0;
            memcpy(part.next.bytes, row.key.data, row.key.size);
        }
    }
    part.data = bytes_of(t.snapshot.data + begin, end - begin);
    return part;
}

static int compare_rows(const void *a, const void *b)
{
    return bytes_compare(((const struct lease_row *)a)->key,
                         ((const struct lease_row *)b)->key);
}

static void fetch_wrapper(size_t piece_bytes)
{
    static uint8_t room[ROOM];
    struct wrapped_cursor place = {.number = 0};
    struct paxos_part part;
    uint64_t total = 0;
    do {
        part = read_piece(&place.source, piece_bytes);
        assert_true(
            wrapped_slice(&place, &part, writer_over(room, wrapper_bound(part.data.size))));
        struct reader r = reader_over(part.data);
        (void)wrapper_read_row(&r);
        assert_true(read_left(&r) <= PAXOS_PART_BYTES);
        assert_int_equal(part.checksum, hash64(part.data.data, part.data.size));
        total += part.checksum;
        write_raw(&t.wrapper, part.data.data, part.data.size);
        t.pieces = place.number + 1;
        t.slices++;
    } while (wrapped_cursor_decode(&part.next, &place));
    assert_int_equal(part.next.size, 0);
    assert_int_equal(part.total, total);

    struct reader r = reader_over(bytes_of(t.wrapper.data, t.wrapper.size));
    while (read_left(&r) > 0) {
        assert_true(t.count < ROWS_MAX);
        t.rows[t.count++] = wrapper_read_row(&r);
    }
    qsort(t.rows, t.count, sizeof *t.rows, compare_rows);
}

static struct bytes find(void *context, struct bytes key)
{
    (void)context;
    const struct lease_row wanted = {.key = key};
    const struct lease_row *row = bsearch(&wanted, t.rows, t.count, sizeof *row, compare_rows);
    return row == NULL ? bytes_of(NULL, 0) : row->value;
}

static bool visit(void *context, const struct lease_row *row)
{
    append_row(context, row);
    return true;
}

/* True if that gives the rows of the snapshot. */
static bool unwrap(void)
{
    static struct unwrapper u;
    u.find = find;
    u.visit = visit;
    u.context = &t.unwrapped;
    u.size = t.unwrapped.size = 0;
    bool good = true;
    for (size_t i = 0; i < t.count && good; i++) {
        good = wrapper_unwrap(&u, &t.rows[i]);
    }
    return good && bytes_equal(bytes_of(t.unwrapped.data, t.unwrapped.size),
                               bytes_of(t.snapshot.data, t.snapshot.size));
}

static void check_wrapper(size_t large)
{
    struct lease_state *l = state_new(&t.heap, LEASE_LIMITS_DEFAULT);
    for (size_t i = 0; i < t.count; i++) {
        struct record_key key;
        assert_true(record_key_decode(t.rows[i].key, &key));
        assert_true(key.kind <= RECORD_SESSION && key.sub == 0);
        assert_int_equal(t.rows[i].value.data[0], RECORD_VERSION);
        assert_true(lease_row_load(l, &t.rows[i]));
    }
    assert_true(lease_loaded(l, /* slot= */ 1, /* position= */ 1, t.digest));
    assert_int_equal(lease_position(l).revision, t.revision);
    assert_int_equal(lease_position(l).epoch, LEASE_NUMBER_MAX - 1);
    struct lease_stat stat;
    struct bytes content;
    assert_int_equal(lease_get(l, text("directory/file"), &stat, &content), LEASE_OK);
    assert_int_equal(content.size, large);
    lease_free(l);

    uint32_t level = 0;
    assert_true(wrapper_begins(&t.rows[0], &level));
    assert_int_equal(level, LEVEL);
    assert_true(unwrap());
}

static void large_pieces_are_sent_in_slices(void **state)
{
    (void)state;
    take_snapshot(4000, LEASE_CONTENT_MAX);
    fetch_wrapper(PAXOS_PART_BYTES);
    assert_true(t.pieces > 2 && t.slices > t.pieces);
    check_wrapper(LEASE_CONTENT_MAX);
}

/* The directory's content is carried, so these sizes pass the end of a carrier. */
static void rows_of_any_size_are_carried(void **state)
{
    (void)state;
    for (size_t large = WRAPPER_CARRIER_BYTES - 140; large < WRAPPER_CARRIER_BYTES; large++) {
        take_snapshot(2, large);
        fetch_wrapper(/* piece_bytes= */ 0);
        check_wrapper(large);
    }
}

static void a_true_state_is_no_wrapper(void **state)
{
    (void)state;
    take_snapshot(1, 1);
    struct reader r = reader_over(bytes_of(t.snapshot.data, t.snapshot.size));
    while (read_left(&r) > 0) {
        uint32_t level = 0;
        const struct lease_row row = wrapper_read_row(&r);
        assert_false(wrapper_begins(&row, &level));
    }
}

static void a_damaged_wrapper_is_read_safely(void **state)
{
    (void)state;
    take_snapshot(2, 10);
    fetch_wrapper(PAXOS_PART_BYTES);
    size_t noticed = 0;
    for (size_t i = 0; i < t.wrapper.size; i++) {
        t.wrapper.data[i] ^= 0x81;
        noticed += !unwrap();
        t.wrapper.data[i] ^= 0x81;
    }
    assert_true(noticed > t.snapshot.size / 2); /* The others aren't part of a true row. */
    assert_true(unwrap());
}

static void a_wrong_position_or_piece_gives_no_slice(void **state)
{
    (void)state;
    static uint8_t room[ROOM];
    take_snapshot(2, 10);
    struct wrapped_cursor place = {.slice = 1};
    struct paxos_part part = read_piece(&place.source, PAXOS_PART_BYTES);
    struct paxos_part cut = part;
    assert_false(wrapped_slice(&place, &part, writer_over(room, ROOM)));
    place.slice = 0;
    cut.data.size--;
    assert_false(wrapped_slice(&place, &cut, writer_over(room, ROOM)));
    assert_false(wrapped_cursor_decode(&(struct paxos_cursor){.size = RECORD_KEY_SIZE}, &place));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(large_pieces_are_sent_in_slices),
        cmocka_unit_test(rows_of_any_size_are_carried),
        cmocka_unit_test(a_true_state_is_no_wrapper),
        cmocka_unit_test(a_damaged_wrapper_is_read_safely),
        cmocka_unit_test(a_wrong_position_or_piece_gives_no_slice),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
