/* SPDX-License-Identifier: Apache-2.0
 *
 * Iteration over lists that change, and the growth of hash tables.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "paxos/base/hash_table_malloc.h"
#include "paxos/base/list.h"

enum { ITEMS = 5, BUCKETS_FIRST = 2 };

struct item {
    uint64_t number;
    struct list at;
    struct hash_link link;
};

static void a_loop_continues_past_unlinked_elements(void **state)
{
    (void)state;
    struct item items[ITEMS];
    struct list head;
    list_init(&head);
    assert_null(LIST_FRONT(&head, struct item, at));
    for (unsigned i = 0; i < ITEMS; i++) {
        items[i].number = i + 1;
        list_push_back(&head, &items[i].at);
    }
    uint64_t visited = 0; /* One decimal digit for each visit. */
    LIST_FOR_EACH(item, &head, struct item, at) {
        assert_true(visited < 12345);
        visited = 10 * visited + item->number;
        if (item->number == 1) {
            list_remove(&item->at);
            list_unlink(&items[1].at);
        }
    }
    assert_int_equal(visited, 12345);
    assert_ptr_equal(LIST_FRONT(&head, struct item, at), &items[2]);
}

static uint64_t hash_of_item(const void *context, const struct hash_link *link)
{
    (void)context;
    return HASH_ELEMENT(link, const struct item, link)->number;
}

static bool is_link(const struct hash_link *link, const void *wanted)
{
    return link == wanted;
}

static void *allocate_nothing(void *context, size_t size)
{
    (void)context;
    (void)size;
    return NULL;
}

static void a_full_table_doubles_if_there_is_memory(void **state)
{
    (void)state;
    static const size_t buckets[ITEMS] = {2, 2, 4, 4, 4};
    const struct hash_allocator no_memory = {.allocate = allocate_nothing};
    struct item items[ITEMS];
    struct hash_table t = {.buckets = 0};
    assert_false(hash_table_reserve(&t, BUCKETS_FIRST, hash_of_item, no_memory));
    for (unsigned i = 0; i < ITEMS; i++) {
        const struct hash_allocator allocator = i == ITEMS - 1 ? no_memory : HASH_MALLOC;
        assert_true(hash_table_reserve(&t, BUCKETS_FIRST, hash_of_item, allocator));
        assert_int_equal(t.buckets, buckets[i]);
        items[i].number = ITEMS - i;
        hash_table_add(&t, &items[i].link, items[i].number);
    }
    for (unsigned i = 0; i < ITEMS; i++) {
        assert_non_null(hash_table_find(&t, items[i].number, is_link, &items[i].link));
    }
    free(t.first);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_loop_continues_past_unlinked_elements),
        cmocka_unit_test(a_full_table_doubles_if_there_is_memory),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
