/* SPDX-License-Identifier: Apache-2.0
 *
 * test_large_pages.c -- whether a large heap gets large pages, and a small one shrinks.
 */
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "lockd/os/large_pages.h"

enum {
    BLOCK = 200,
    BLOCKS = 1000000,              /* 200 MB in all. */
    PEAK_BLOCKS = 100000,          /* 20 MB. */
    SMALL_HEAP = 16 * 1024 * 1024, /* More than this test uses before. */
};

/* Returns false if malloc() isn't glibc's, for example under AddressSanitizer. */
static bool has_usual_heap(void)
{
    void *volatile block = malloc(100000);
    const uintptr_t below_end = (uintptr_t)sbrk(0) - (uintptr_t)block;
    free(block);
    return below_end < SMALL_HEAP;
}

static bool has_large_pages(void)
{
    if (prctl(PR_GET_THP_DISABLE, 0, 0, 0, 0) != 0) {
        return false;
    }
    char modes[64] = "";
    FILE *file = fopen("/sys/kernel/mm/transparent_hugepage/enabled", "r");
    if (file != NULL) {
        (void)!fgets(modes, sizeof(modes), file);
        fclose(file);
    }
    return has_usual_heap() && modes[0] != '\0' && strstr(modes, "[never]") == NULL;
}

/* Returns one kind of this process's memory, such as "Anonymous:". */
static int mib_of(const char *kind)
{
    char line[256] = "";
    FILE *file = fopen("/proc/self/smaps_rollup", "r");
    assert_non_null(file);
    while (fgets(line, sizeof(line), file) != NULL && strstr(line, kind) != line) {
    }
    fclose(file);
    return (int)(strtoul(line + strlen(kind), /* end= */ NULL, 10) / 1024);
}

/* Runs `work` in a process with a heap of its own, and returns its result. */
static int in_child(int (*work)(void), const char *tunables)
{
    const pid_t child = fork();
    if (child == 0) {
        tunables == NULL ? unsetenv("GLIBC_TUNABLES") : setenv("GLIBC_TUNABLES", tunables, 1);
        _exit(work());
    }
    int status = 0;
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFEXITED(status));
    return WEXITSTATUS(status);
}

/* Returns the size of the large pages in MiB. */
static int grow(void)
{
    for (int i = 0; i < BLOCKS; i++) {
        large_pages_grow_heap();
        char *volatile block = malloc(BLOCK);
        block[0] = 1;
    }
    return mib_of("AnonHugePages:");
}

/* Returns 0 if nearly all of a limit on the data can be allocated. */
static int grow_to_a_limit(void)
{
    enum { LIMIT = 240 * 1024 * 1024 };
    if (setrlimit(RLIMIT_DATA, &(struct rlimit){LIMIT, LIMIT}) != 0) {
        return 2;
    }
    for (int allocated = 0; allocated < LIMIT - SMALL_HEAP; allocated += BLOCK + 8) {
        large_pages_grow_heap();
        char *volatile block = malloc(BLOCK);
        if (block == NULL) {
            return 1;
        }
    }
    return 0;
}

/* Leaves free memory below and above one block, which it returns. */
static void *peak(void *unused)
{
    (void)unused;
    static char *volatile blocks[PEAK_BLOCKS];
    for (int i = 0; i < PEAK_BLOCKS; i++) {
        blocks[i] = malloc(BLOCK);
        blocks[i][0] = 1;
    }
    for (int i = 0; i < PEAK_BLOCKS; i++) {
        if (i != PEAK_BLOCKS / 2) {
            free(blocks[i]);
        }
    }
    return blocks[PEAK_BLOCKS / 2];
}

/* Returns how many MiB remain of another thread's peak. */
static int peak_and_trim(void)
{
    const int before = mib_of("Anonymous:");
    void *volatile large = malloc(SMALL_HEAP);
    free(large); /* From now on, glibc would keep twice as much at the end of each arena. */
    large_pages_trim_small_heap();
    pthread_t thread;
    assert_int_equal(pthread_create(&thread, NULL, peak, NULL), 0);
    assert_int_equal(pthread_join(thread, NULL), 0);
    large_pages_trim_small_heap();
    const int after = mib_of("Anonymous:");
    return after > before ? after - before : 0;
}

static void a_large_heap_gets_large_pages(void **state)
{
    (void)state;
    if (!has_large_pages()) {
        print_message("# no program gets large pages here\n");
        return; /* Not skip(): meson takes that for a failure. */
    }
    assert_true(in_child(grow, /* tunables= */ NULL) >= 64);
    assert_int_equal(in_child(grow, ""), 0);
}

static void a_small_heap_returns_what_a_peak_has_left(void **state)
{
    (void)state;
    if (!has_usual_heap()) {
        print_message("# this program has another malloc()\n");
        return;
    }
    assert_in_range(in_child(peak_and_trim, /* tunables= */ NULL), 0, 7);
    assert_in_range(in_child(peak_and_trim, ""), 18, 32);
}

static void a_limit_on_the_data_can_be_used_up(void **state)
{
    (void)state;
    if (!has_usual_heap()) {
        print_message("# this program has another malloc()\n");
        return;
    }
    assert_int_equal(in_child(grow_to_a_limit, /* tunables= */ NULL), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_large_heap_gets_large_pages),
        cmocka_unit_test(a_small_heap_returns_what_a_peak_has_left),
        cmocka_unit_test(a_limit_on_the_data_can_be_used_up),
    };
    return cmocka_run_group_tests_name("heap", tests, NULL, NULL);
}
