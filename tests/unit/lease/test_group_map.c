/* SPDX-License-Identifier: Apache-2.0
 *
 * test_group_map.c -- the default cells of names, and the parsing of maps.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "lease/api/group_map.h"

enum { NAMES = 10000, SPREAD_PERCENT = 5 };

#define HEAD "group prod\nepoch 7\n"
#define EAST "cell east e1 1 e:1\n"
#define WEST "cell west e2 1 w:1\n"
#define NORTH "cell north e3 1 n:1\n"
#define SOUTH "cell south e4 1 s:1\n"

static struct bytes text(const char *string)
{
    return bytes_of(string, strlen(string));
}

static struct group_map map_of(const char *string)
{
    struct group_map map;
    assert_true(group_map_parse(text(string), &map));
    return map;
}

static const struct group_cell *default_cell(const struct group_map *map, unsigned number)
{
    char name[16];
    snprintf(name, sizeof name, "n%u", number);
    return group_default_cell(map, text(name));
}

static void assert_share(unsigned count, unsigned parts, unsigned of)
{
    const unsigned fair = NAMES * parts / of;
    assert_in_range(count, fair - fair * SPREAD_PERCENT / 100,
                    fair + fair * SPREAD_PERCENT / 100);
}

/* The hashes belong to the stored format, so these results must never change. */
static void test_fixed_vectors(void **state)
{
    (void)state;
    static const struct {
        const char *name;
        uint64_t hash;
    } hashes[] = {{"", UINT64_C(0xf52a15e9a9b5e89b)},
                  {"a", UINT64_C(0x02c0bdbf481420f8)},
                  {"web", UINT64_C(0xc850f03f92a375f3)},
                  {"east", UINT64_C(0x97f4961d31b7e043)},
                  {"\xc3\xa4", UINT64_C(0xe60a42a18e381bcd)}};
    for (size_t i = 0; i < sizeof hashes / sizeof hashes[0]; i++) {
        assert_true(group_hash(text(hashes[i].name)) == hashes[i].hash);
    }
    static const char initials[] = "newnnwnwnewwnewewennwwnnwwwwnnwwnenwewww";
    const struct group_map map = map_of(HEAD EAST "cell west e2 2 w:1\n" NORTH);
    for (unsigned i = 0; initials[i] != 0; i++) {
        assert_int_equal(default_cell(&map, i)->name.data[0], initials[i]);
    }
}

static void test_a_fourth_cell_takes_a_quarter(void **state)
{
    (void)state;
    const struct group_map three = map_of(HEAD EAST WEST NORTH),
                           four = map_of(HEAD EAST WEST NORTH SOUTH);
    unsigned before[3] = {0}, after[4] = {0};
    for (unsigned i = 0; i < NAMES; i++) {
        const ptrdiff_t old = default_cell(&three, i) - three.cells,
                        now = default_cell(&four, i) - four.cells;
        assert_true(now == old || now == 3);
        before[old]++;
        after[now]++;
    }
    print_message("# three cells: %u %u %u; four: %u %u %u %u\n", before[0], before[1], before[2],
                  after[0], after[1], after[2], after[3]);
    for (size_t i = 0; i < 3; i++) {
        assert_share(before[i], 1, 3);
    }
    for (size_t i = 0; i < 4; i++) {
        assert_share(after[i], 1, 4);
    }
}

/* Neither the order of the cells nor their ids count, and weight 0 is like no cell. */
static void test_a_cell_that_leaves_moves_only_its_own(void **state)
{
    (void)state;
    const struct group_map four = map_of(HEAD EAST WEST NORTH SOUTH);
    const struct group_map drained = map_of(HEAD EAST "cell west e2 0 w:1\n" NORTH SOUTH);
    const struct group_map three = map_of(HEAD SOUTH "cell east ff 1 x:1\n" NORTH);
    unsigned taken[3] = {0};
    for (unsigned i = 0; i < NAMES; i++) {
        const struct group_cell *old = default_cell(&four, i), *now = default_cell(&three, i);
        assert_true(bytes_equal(old->name, now->name) || group_is_word(old->name, "west"));
        assert_true(bytes_equal(default_cell(&drained, i)->name, now->name));
        taken[now - three.cells] += !bytes_equal(old->name, now->name);
    }
    print_message("# the others take %u %u %u\n", taken[0], taken[1], taken[2]);
}

static void test_weights(void **state)
{
    (void)state;
    const struct group_map equal = map_of(HEAD EAST WEST NORTH);
    const struct group_map heavier = map_of(HEAD EAST WEST "cell north e3 2 n:1\n");
    const struct group_map map = map_of(HEAD EAST "cell west e2 2 w:1\ncell north e3 3 n:1\n");
    unsigned counts[3] = {0};
    for (unsigned i = 0; i < NAMES; i++) {
        const ptrdiff_t now = default_cell(&heavier, i) - heavier.cells;
        assert_true(now == default_cell(&equal, i) - equal.cells || now == 2);
        counts[default_cell(&map, i) - map.cells]++;
    }
    print_message("# weights 1, 2, 3: %u %u %u\n", counts[0], counts[1], counts[2]);
    for (unsigned i = 0; i < 3; i++) {
        assert_share(counts[i], i + 1, 6);
    }
}

static void test_pins_and_names_that_are_not_sharded(void **state)
{
    (void)state;
    const struct group_map map = map_of(HEAD "cell east e1 0 e:1\n" WEST "cell north e3 0 n:1\n"
                                             "pin north a\npin east a b\npin north web");
    static const struct {
        const char *name, *cell;
    } cases[] = {{"a", "north"},  {"a b", "east"},      {"web", "north"},
                 {"we", "west"},  {"webs", "west"},     {"", "east"},
                 {"acl", "east"}, {GROUP_FILE, "east"}, {"acls", "west"}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        assert_true(
            group_is_word(group_default_cell(&map, text(cases[i].name))->name, cases[i].cell));
    }
}

static void test_malformed_maps(void **state)
{
    (void)state;
    static const char *const texts[] = {
        "",
        HEAD,
        "epoch 7\ngroup prod\n" EAST,
        "group\nepoch 7\n" EAST,
        "group a/b\nepoch 7\n" EAST,
        "group a b\nepoch 7\n" EAST,
        "group prod\nepoch 0\n" EAST,
        "group prod\nepoch 1a\n" EAST,
        "group prod\nepoch 9007199254740992\n" EAST,
        HEAD "cell east e1 0 e:1\n",
        HEAD "cell east e1 101 e:1\n",
        HEAD "cell east e1 -1 e:1\n",
        HEAD "cell east 0 1 e:1\n",
        HEAD "cell east E1 1 e:1\n",
        HEAD "cell east 10000000000000001 1 e:1\n",
        HEAD "cell east e1 1\n",
        HEAD "cell  e1 1 e:1\n",
        HEAD EAST "cell east e2 1 w:1\n",
        HEAD EAST "cell west e1 1 w:1\n",
        HEAD EAST "\n" WEST,
        HEAD EAST "node x\n",
        HEAD EAST "pin west web\n",
        HEAD EAST "pin east\n",
        HEAD EAST "pin east acl\n",
        HEAD EAST "pin east a/b\n",
        HEAD EAST "pin east b\npin east a\n",
        HEAD EAST "pin east a\npin east a\n",
    };
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        struct group_map map;
        if (group_map_parse(text(texts[i]), &map)) {
            fail_msg("accepted: %s", texts[i]);
        }
    }
}

static bool parses_with(unsigned cells, unsigned pins)
{
    static char string[GROUP_MAP_MAX];
    struct group_map map;
    size_t size = (size_t)snprintf(string, sizeof string, HEAD);
    for (unsigned i = 0; i < cells; i++) {
        size += (size_t)snprintf(string + size, sizeof string - size,
                                 "cell %063u %x 1 %02048u\n", i, i + 1, i);
    }
    for (unsigned i = 0; i < pins; i++) {
        size +=
            (size_t)snprintf(string + size, sizeof string - size, "pin %063u %0255u\n", 0u, i);
    }
    return group_map_parse(bytes_of(string, size), &map);
}

static void test_the_largest_map(void **state)
{
    (void)state;
    assert_true(parses_with(GROUP_CELLS_MAX, GROUP_PINS_MAX));
    assert_false(parses_with(GROUP_CELLS_MAX + 1, 0));
    assert_false(parses_with(1, GROUP_PINS_MAX + 1));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_fixed_vectors),
        cmocka_unit_test(test_a_fourth_cell_takes_a_quarter),
        cmocka_unit_test(test_a_cell_that_leaves_moves_only_its_own),
        cmocka_unit_test(test_weights),
        cmocka_unit_test(test_pins_and_names_that_are_not_sharded),
        cmocka_unit_test(test_malformed_maps),
        cmocka_unit_test(test_the_largest_map),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
