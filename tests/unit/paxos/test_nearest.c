/* SPDX-License-Identifier: Apache-2.0
 *
 * Which word a misspelt one is taken for.
 */
#include "libclient/shared/nearest.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

static void test_nearest(void **state)
{
    (void)state;
    static const char *const words[] = {"get",    "put",    "ls",      "lock",       "locks",
                                        "health", "member", "timeout", "lock-delay", "rm"};
    static const struct {
        const char *typed, *word;
    } cases[] = {
        {"gte", "get"},
        {"GET", "get"},
        {"pu", "put"},
        {"sl", "ls"},
        {"lokc", "lock"},
        {"lockss", "locks"},
        {"helth", "health"},
        {"haelht", "health"}, /* Two slips in a word of six letters. */
        {"mem", "member"},
        {"timeot", "timeout"},
        {"lock_delay", "lock-delay"},
        {"lokc-dely", "lock-delay"},
        {"", NULL},
        {"g", NULL},
        {"xyz", NULL},
        {"unlock", "lock"},
        {"hlt", NULL},
        {"mv", NULL},
        {"a-word-of-more-than-thirty-one-letters", NULL},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct nearest n = {.typed = cases[i].typed};
        for (size_t j = 0; j < sizeof words / sizeof words[0]; j++) {
            nearest_consider(&n, words[j]);
        }
        if (n.word == NULL || cases[i].word == NULL ? n.word != cases[i].word
                                                    : strcmp(n.word, cases[i].word) != 0) {
            fail_msg("\"%s\" is taken for %s", cases[i].typed, n.word);
        }
    }
}

static void test_distance(void **state)
{
    (void)state;
    static const struct {
        const char *a, *b;
        uint32_t distance;
    } cases[] = {{"", "", 0},      {"a", "", 1},      {"abc", "abc", 0}, {"abc", "acb", 1},
                 {"abcd", "b", 3}, {"abc", "xyz", 3}, {"ca", "abc", 3},  {"kitten", "sitting", 3}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const char *a = cases[i].a, *b = cases[i].b;
        assert_int_equal(nearest_distance(a, strlen(a), b, strlen(b)), cases[i].distance);
        assert_int_equal(nearest_distance(b, strlen(b), a, strlen(a)), cases[i].distance);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_nearest),
        cmocka_unit_test(test_distance),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
