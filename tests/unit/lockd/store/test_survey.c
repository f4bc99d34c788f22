/* SPDX-License-Identifier: Apache-2.0
 *
 * test_survey.c -- what lockdump and `lockd recover` read of a store with damaged pages.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "tests/unit/lockd/store/scene.h"

enum {
    PAGE = 4096,
    ROWS = 400, /* The first half is deleted again, and stays in free pages. */
    SLOTS = 60,
    SIZE = 300,
    LARGE = 10000, /* Every fiftieth row has overflow pages. */
    PER_PAGE = PAGE / SIZE,
    KEPT = ROWS / 2 + SLOTS,
};

static char dir[SCENE_PATH], kept[SCENE_PATH];
static char detail[512];

static void write_rows(struct store *store, unsigned count, bool deletes)
{
    static uint8_t keys[ROWS][2], value[LARGE];
    static struct lease_row rows[ROWS];
    memset(value, 0xee, sizeof(value));
    for (unsigned i = 0; i < count; i++) {
        keys[i][0] = (uint8_t)(i >> 8);
        keys[i][1] = (uint8_t)i;
        rows[i].key = bytes_of(keys[i], 2);
        rows[i].value =
            deletes ? bytes_of(NULL, 0) : bytes_of(value, i % 50 == 0 ? LARGE : SIZE);
    }
    const struct store_set set = {.rows = rows, .rows_count = count, .applied_slot = 1};
    assert_int_equal(store_write(store, &(struct store_batch){.set = &set}, 1), STORE_OK);
}

static int make_store(void **state)
{
    (void)state;
    scene_make_dir(dir);
    scene_make_dir(kept);
    assert_int_equal(scene_init(kept, detail, sizeof(detail)), STORE_OK);
    struct store *store = scene_open(kept);
    for (uint64_t slot = 1; slot <= SLOTS; slot++) {
        uint8_t data[SIZE];
        const struct paxos_entry entry = scene_entry(slot, 1, data, SIZE);
        const struct store_batch batch = {.entries = &entry, .entries_count = 1};
        assert_int_equal(store_write(store, &batch, 1), STORE_OK);
    }
    write_rows(store, ROWS, /* deletes= */ false);
    assert_int_equal(store_settle(store), STORE_OK);
    write_rows(store, ROWS / 2, /* deletes= */ true);
    assert_int_equal(store_finish(store), STORE_OK);
    store_close(store);
    return 0;
}

static int remove_store(void **state)
{
    (void)state;
    scene_remove_dir(dir);
    scene_remove_dir(kept);
    return 0;
}

struct found {
    unsigned rows, next_key, damages;
};

static bool see_row(void *context, const struct lease_row *row)
{
    struct found *found = context;
    const unsigned key = (unsigned)row->key.data[0] << 8 | row->key.data[1];
    assert_true(key >= found->next_key); /* In order, once, and not a deleted one. */
    found->next_key = key + 1;
    found->rows++;
    return true;
}

static bool see_entry(void *context, const struct paxos_entry *entry)
{
    (void)entry;
    ((struct found *)context)->rows++;
    return true;
}

static void see_damage(void *context, const char *what)
{
    assert_non_null(strstr(what, "store.db"));
    ((struct found *)context)->damages++;
}

/* Returns how many rows of the log and the state can be read.  No loss may be silent. */
static unsigned read_store(void)
{
    struct store *store = NULL;
    struct store_boot boot;
    struct found found = {.next_key = ROWS / 2};
    assert_int_equal(store_open(dir, STORE_INSPECT, &store, detail, sizeof(detail)), STORE_OK);
    bool good = store_boot(store, &boot) == STORE_OK;
    good &= store_visit_log(store, 1, INT64_MAX, UINT32_MAX, see_entry, &found) == STORE_OK;
    good &= store_visit_rows(store, see_row, &found) == STORE_OK;
    const bool damaged = store_visit_damage(store, see_damage, &found) != 0;
    assert_true(damaged == (found.damages > 0));
    assert_true(found.rows == KEPT || (damaged && !good));
    store_close(store);
    return found.rows;
}

/* Even an interior page: its children are found without it. */
static void a_lost_page_costs_only_its_own_rows(void **state)
{
    (void)state;
    static const uint8_t zeros[PAGE];
    unsigned lost = 0;
    for (off_t at = 0; at < scene_size(kept, "store.db"); at += PAGE) {
        scene_copy_dir(kept, dir);
        const bool is_leaf = scene_peek(dir, "store.db", at) == 13;
        scene_poke(dir, "store.db", at, zeros, PAGE);
        const unsigned rows = read_store();
        assert_in_range(rows, KEPT - (is_leaf ? PER_PAGE : 1), KEPT);
        lost += KEPT - rows;
    }
    assert_true(lost >= KEPT);
}

/* The header leads to the list of free pages, which have the deleted rows. */
static void the_header_and_all_roots_cost_no_row(void **state)
{
    (void)state;
    static const uint8_t zeros[5 * PAGE];
    scene_copy_dir(kept, dir);
    scene_poke(dir, "store.db", 0, zeros, sizeof(zeros));
    assert_int_equal(read_store(), KEPT);
}

static void a_misplaced_page_yields_no_row_twice(void **state)
{
    (void)state;
    uint8_t page[PAGE];
    const off_t last = scene_size(kept, "store.db") - PAGE;
    for (off_t i = 0; i < PAGE; i++) {
        page[i] = scene_peek(kept, "store.db", last + i);
    }
    assert_int_equal(page[0], 13);
    for (off_t at = PAGE; at < last; at += PAGE) {
        scene_copy_dir(kept, dir);
        scene_poke(dir, "store.db", at, page, PAGE);
        assert_in_range(read_store(), KEPT - PER_PAGE, KEPT);
    }
}

static void a_truncated_file_has_the_rows_before_the_cut(void **state)
{
    (void)state;
    scene_copy_dir(kept, dir);
    unsigned before = KEPT;
    for (off_t size = scene_size(kept, "store.db"); size >= 0; size -= PAGE / 2) {
        assert_int_equal(truncate(scene_path(dir, "store.db"), size), 0);
        const unsigned rows = read_store();
        assert_in_range(before - rows, 0, PER_PAGE);
        before = rows;
    }
    assert_int_equal(before, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_lost_page_costs_only_its_own_rows),
        cmocka_unit_test(the_header_and_all_roots_cost_no_row),
        cmocka_unit_test(a_misplaced_page_yields_no_row_twice),
        cmocka_unit_test(a_truncated_file_has_the_rows_before_the_cut),
    };
    return cmocka_run_group_tests_name("survey", tests, make_store, remove_store);
}
