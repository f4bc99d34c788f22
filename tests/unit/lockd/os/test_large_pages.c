/* SPDX-License-Identifier: Apache-2.0
 *
 * test_large_pages.c -- whether a large heap gets large pages.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "lockd/os/large_pages.h"

enum {
    BLOCK = 200,
    BLOCKS = 1000000,              /* 200 MB in all. */
    SMALL_HEAP = 16 * 1024 * 1024, /* More than this test uses before. */
};

/* Returns false where no program gets large pages: without them in the kernel, or with another
 * malloc(), such as that of AddressSanitizer. */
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
    void *volatile block = malloc(100000);
    const uintptr_t below_end = (uintptr_t)sbrk(0) - (uintptr_t)block;
    free(block);
    return below_end < SMALL_HEAP && modes[0] != '\0' && strstr(modes, "[never]") == NULL;
}

/* Returns the size of this process's large pages. */
static unsigned long large_kib(void)
{
    unsigned long kib = 0;
    char line[256];
    FILE *file = fopen("/proc/self/smaps_rollup", "r");
    assert_non_null(file);
    while (fgets(line, sizeof(line), file) != NULL &&
           sscanf(line, "AnonHugePages: %lu", &kib) != 1) {
    }
    fclose(file);
    return kib;
}

/* Grows the heap in a process of its own, and returns the size of its large pages in MiB. */
static int grow(const char *tunables)
{
    const pid_t child = fork();
    if (child == 0) {
        tunables == NULL ? unsetenv("GLIBC_TUNABLES") : setenv("GLIBC_TUNABLES", tunables, 1);
        for (int i = 0; i < BLOCKS; i++) {
            large_pages_grow_heap();
            char *volatile block = malloc(BLOCK);
            block[0] = 1;
        }
        _exit((int)(large_kib() / 1024));
    }
    int status = 0;
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFEXITED(status));
    return WEXITSTATUS(status);
}

static void a_large_heap_gets_large_pages(void **state)
{
    (void)state;
    if (!has_large_pages()) {
        print_message("# no program gets large pages here\n");
        return; /* Not skip(): meson takes that for a failure. */
    }
    assert_true(grow(/* tunables= */ NULL) >= 64);
    assert_int_equal(grow(""), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_large_heap_gets_large_pages)};
    return cmocka_run_group_tests_name("heap", tests, NULL, NULL);
}
