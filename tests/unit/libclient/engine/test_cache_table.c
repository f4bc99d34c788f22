/* SPDX-License-Identifier: Apache-2.0
 *
 * test_cache_table.c -- a cache's table: lookups, invalidation, limits, and failing
 * allocations.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Number of the next allocation to fail, counted from now; 0: none. */
static int fail_after;

static bool fails(void)
{
    return fail_after > 0 && --fail_after == 0;
}

static void *failing_calloc(size_t count, size_t size)
{
    return fails() ? NULL : calloc(count, size);
}

static void *failing_malloc(size_t size)
{
    return fails() ? NULL : malloc(size);
}

static void *failing_realloc(void *block, size_t size)
{
    return fails() ? NULL : realloc(block, size);
}

#define calloc failing_calloc
#define malloc failing_malloc
#define realloc failing_realloc
#include "libclient/engine/answer.c"
#include "libclient/engine/cache_table.c"
#undef calloc
#undef malloc
#undef realloc

static struct bytes text(const char *word)
{
    return (struct bytes){.chars = word, .size = strlen(word)};
}

static struct answer *answer_of(const char *content, uint64_t instance)
{
    const struct wire_reply reply = {.has_position = true,
                                     .revision = 5,
                                     .has_stat = true,
                                     .stat = {.kind = LEASE_FILE, .instance = instance},
                                     .has_content = content != NULL,
                                     .content = text(content == NULL ? "" : content)};
    return answer_for_cache(LOCKD_OK, &reply);
}

static const char *content_of(struct cache_table *table, const char *name)
{
    struct answer **found = cache_table_lookup(table, text(name), /* is_get= */ true, LEASE_ANY);
    return found == NULL ? NULL : (*found)->public.content;
}

/* Long names that differ in a single byte. */
static void test_names(void **state)
{
    (void)state;
    struct cache_table table = {.bytes = 0};
    char name[41] = "/ls/local/abcdefghijklmnopqrstuvwxyz0123";
    for (size_t i = 10; i < sizeof name - 1; i++) {
        char other[sizeof name];
        memcpy(other, name, sizeof name);
        other[i] = '_';
        cache_table_put(&table, text(other), true, answer_of(other, 1));
        cache_table_check(&table);
    }
    assert_null(content_of(&table, name));
    for (size_t i = 10; i < sizeof name - 1; i++) {
        char other[sizeof name];
        memcpy(other, name, sizeof name);
        other[i] = '_';
        assert_string_equal(content_of(&table, other), other);
        other[4] = 'L'; /* Lookups don't ignore the cell's name. */
        assert_null(content_of(&table, other));
        cache_table_drop(&table, text(other));
        other[4] = 'l';
        assert_null(content_of(&table, other));
        cache_table_check(&table);
    }
    assert_int_equal(table.names.count, 0);
    cache_table_end(&table);
}

/* The root directory, and names that begin like its name. */
static void test_root(void **state)
{
    (void)state;
    struct cache_table table = {.bytes = 0};
    cache_table_put(&table, text("/ls/local"), false, answer_of(NULL, 1));
    cache_table_put(&table, text("/ls/local/ls"), false, answer_of(NULL, 2));
    cache_table_drop(&table, text("/ls/test/l"));
    cache_table_drop(&table, text("nonsense"));
    cache_table_drop(&table, text("/ls/"));
    assert_int_equal(table.names.count, 1); /* "/ls/" is the root of a cell without a name. */
    assert_non_null(cache_table_lookup(&table, text("/ls/local/ls"), false, 2));
    assert_null(cache_table_lookup(&table, text("/ls/local/ls"), false, 1));
    cache_table_put(&table, text("/ls/test"), false, answer_of(NULL, 1));
    cache_table_drop(&table, text("/ls/local"));
    assert_int_equal(table.names.count, 1);
    cache_table_end(&table);
}

static void test_replaced(void **state)
{
    (void)state;
    struct cache_table table = {.bytes = 0};
    cache_table_put(&table, text("/ls/local/f"), true, answer_of("one", 1));
    assert_non_null(cache_table_lookup(&table, text("/ls/local/f"), false, LEASE_ANY));
    cache_table_put(&table, text("/ls/local/f"), true, answer_of("two", 2));
    assert_string_equal(content_of(&table, "/ls/local/f"), "two");
    struct answer **stat = cache_table_lookup(&table, text("/ls/local/f"), false, LEASE_ANY);
    assert_int_equal((*stat)->public.stat.instance, 2);
    /* The content may have changed since, so a newer stat replaces the get. */
    cache_table_put(&table, text("/ls/local/f"), false, answer_of(NULL, 3));
    assert_null(content_of(&table, "/ls/local/f"));
    assert_int_equal(table.names.count, 1);
    cache_table_check(&table);
    cache_table_end(&table);
}

static void test_bounds(void **state)
{
    (void)state;
    struct cache_table table = {.bytes = 0};
    char name[32];
    for (int i = 0; i < CACHED_NAMES_MAX + 10; i++) {
        snprintf(name, sizeof name, "/ls/local/%d", i);
        cache_table_put(&table, text(name), true, answer_of("x", 1));
    }
    assert_int_equal(table.names.count, CACHED_NAMES_MAX);
    assert_null(content_of(&table, "/ls/local/9"));
    assert_non_null(content_of(&table, "/ls/local/10"));
    cache_table_check(&table);
    cache_table_clear(&table);
    char *large = test_calloc(1, 256 * 1024 + 1);
    memset(large, 'x', 256 * 1024);
    for (int i = 0; i < 300; i++) {
        snprintf(name, sizeof name, "/ls/local/%d", i);
        cache_table_put(&table, text(name), true, answer_of(large, 1));
        assert_true(table.bytes <= CACHED_BYTES_MAX);
    }
    assert_null(content_of(&table, "/ls/local/0"));
    assert_non_null(content_of(&table, "/ls/local/299"));
    test_free(large);
    cache_table_end(&table);
}

/* Whichever allocation fails, each answer is either cached correctly or not at all. */
static void test_out_of_memory(void **state)
{
    (void)state;
    for (int after = 1; after < 400; after++) {
        struct cache_table table = {.bytes = 0};
        char name[32];
        fail_after = after;
        for (int i = 0; i < 100; i++) {
            snprintf(name, sizeof name, "/ls/local/%d", i);
            cache_table_put(&table, text(name), true, answer_of(name, 1));
            (void)cache_table_lookup(&table, text(name), false, LEASE_ANY);
        }
        fail_after = 0;
        cache_table_check(&table);
        int missing = 0;
        for (int i = 0; i < 100; i++) {
            snprintf(name, sizeof name, "/ls/local/%d", i);
            const char *content = content_of(&table, name);
            missing += content == NULL ? 1 : 0;
            assert_true(content == NULL || strcmp(content, name) == 0);
        }
        assert_in_range(missing, 0, 1);
        cache_table_end(&table);
    }
}

/* Sharing an answer can fail if it must be copied first. */
static void test_share_out_of_memory(void **state)
{
    (void)state;
    struct answer *entry = answer_of("one", 1);
    const struct position early = {.revision = 5, .slot = 5};
    const struct position late = {.revision = 6, .slot = 6};
    struct lockd_answer *a = answer_share(&entry, &early);
    fail_after = 1;
    assert_null(answer_share(&entry, &late));
    fail_after = 0;
    assert_int_equal(a->revision, 5);
    struct lockd_answer *b = answer_share(&entry, &late);
    assert_ptr_not_equal(a, b);
    assert_string_equal(b->content, "one");
    lockd_answer_free(a);
    lockd_answer_free(b);
    answer_free(entry);
}

/* Changes of these invalidate no cache, or only a stat returns them.  Then the answer would
 * differ from that of a cached get. */
static void test_stat_without_more(void **state)
{
    (void)state;
    const struct wire_quota quota = {.name = text("/ls/local/d"), .nodes = 3};
    const struct wire_reply reply = {.has_position = true,
                                     .has_stat = true,
                                     .stat = {.kind = LEASE_DIRECTORY, .instance = 7},
                                     .owner = text("ann"),
                                     .ttl_ms = 5000,
                                     .quota = &quota,
                                     .owner_quota = &quota};
    const struct position now = {.revision = 9};
    struct answer *entry = answer_for_cache(LOCKD_OK, &reply);
    struct lockd_answer *first = answer_share(&entry, &now);
    struct answer *copy = answer_copy(entry, /* content= */ true);
    lockd_answer_free(first);
    answer_free(entry);
    assert_int_equal(copy->public.stat.instance, 7);
    assert_string_equal(copy->public.owner, "");
    assert_string_equal(copy->public.name, "");
    assert_int_equal(copy->public.ttl_ms, 0);
    assert_null(copy->public.quota);
    assert_null(copy->public.owner_quota);
    answer_free(copy);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_names),
        cmocka_unit_test(test_root),
        cmocka_unit_test(test_replaced),
        cmocka_unit_test(test_bounds),
        cmocka_unit_test(test_out_of_memory),
        cmocka_unit_test(test_share_out_of_memory),
        cmocka_unit_test(test_stat_without_more),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
