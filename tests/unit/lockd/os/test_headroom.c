/* SPDX-License-Identifier: Apache-2.0
 *
 * How much memory a process can still use, read from trees of files like those of the kernel.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lockd/os/headroom.h"

enum { FILES_MAX = 12 };

#define MEMINFO "MemTotal:       1000 kB\nMemFree:        10 kB\nMemAvailable:    600 kB\n"
#define KIB(n) (UINT64_C(1024) * (n))

struct tree {
    const char *name;
    struct {
        const char *path, *text;
    } files[FILES_MAX];
    uint64_t configured;
    struct headroom expected;
};

static const struct tree trees[] = {
    {"nothing can be read", .expected = {UINT64_MAX, UINT64_MAX}},
    {"the machine", {{"proc/meminfo", MEMINFO}}, 0, {KIB(1000), KIB(600)}},
    {"version 2; a folder above has the lower limit",
     {{"proc/meminfo", MEMINFO},
      {"proc/self/cgroup", "0::/a/b\n"},
      {"sys/fs/cgroup/a/memory.max", "512000\n"},
      {"sys/fs/cgroup/a/memory.current", "412000\n"},
      {"sys/fs/cgroup/a/memory.stat", "anon 300000\nfile 110000\nshmem 10000\n"},
      {"sys/fs/cgroup/a/b/memory.max", "max\n"},
      {"sys/fs/cgroup/a/b/memory.current", "412000\n"},
      {"sys/fs/cgroup/a/b/memory.stat", "anon 1\n"}},
     0,
     {512000, 200000}},
    {"memory.high alone, in a folder above",
     {{"proc/self/cgroup", "0::/a/b\n"},
      {"sys/fs/cgroup/a/memory.max", "max\n"},
      {"sys/fs/cgroup/a/memory.high", "512000\n"},
      {"sys/fs/cgroup/a/memory.current", "412000\n"},
      {"sys/fs/cgroup/a/memory.stat", "file 0\n"},
      {"sys/fs/cgroup/a/b/memory.high", "max\n"}},
     0,
     {512000, 100000}},
    {"memory.high below memory.max, and exceeded",
     {{"proc/self/cgroup", "0::/\n"},
      {"sys/fs/cgroup/memory.max", "512000\n"},
      {"sys/fs/cgroup/memory.high", "400000\n"},
      {"sys/fs/cgroup/memory.current", "412000\n"},
      {"sys/fs/cgroup/memory.stat", "file 0\n"}},
     0,
     {400000, 0}},
    {"memory.high above memory.max",
     {{"proc/self/cgroup", "0::/\n"},
      {"sys/fs/cgroup/memory.max", "512000\n"},
      {"sys/fs/cgroup/memory.high", "900000\n"},
      {"sys/fs/cgroup/memory.current", "412000\n"},
      {"sys/fs/cgroup/memory.stat", "file 0\n"}},
     0,
     {512000, 100000}},
    {"a container, whose path only the host has",
     {{"proc/self/cgroup", "0::/docker/1234\n"},
      {"sys/fs/cgroup/memory.max", "512000\n"},
      {"sys/fs/cgroup/memory.current", "600000\n"},
      {"sys/fs/cgroup/memory.stat", "file 0\nshmem 0\n"}},
     0,
     {512000, 0}},
    {"version 1",
     {{"proc/self/cgroup", "5:devices:/\n4:memory:/x\n0::/\n"},
      {"sys/fs/cgroup/memory/x/memory.limit_in_bytes", "1048576\n"},
      {"sys/fs/cgroup/memory/x/memory.usage_in_bytes", "524288\n"},
      {"sys/fs/cgroup/memory/x/memory.stat", "cache 7\ntotal_cache 262144\ntotal_shmem 0\n"}},
     0,
     {1048576, 786432}},
    {"a limit of the configuration",
     {{"proc/meminfo", MEMINFO}, {"proc/self/statm", "900 20 5 1 0 1 0\n"}},
     KIB(200),
     {KIB(200), KIB(200) - 15 * 4096}},
};

static void write_file(const char *root, const char *path, const char *text)
{
    char command[2 * PATH_MAX];
    snprintf(command, sizeof command, "mkdir -p \"$(dirname '%s/%s')\"", root, path);
    assert_int_equal(system(command), 0);
    snprintf(command, sizeof command, "%s/%s", root, path);
    FILE *file = fopen(command, "w");
    assert_non_null(file);
    fputs(text, file);
    fclose(file);
}

static void the_lowest_limit_counts(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof trees / sizeof trees[0]; i++) {
        char root[] = "/tmp/lockd-headroom-XXXXXX";
        char command[64];
        assert_non_null(mkdtemp(root));
        for (size_t k = 0; k < FILES_MAX && trees[i].files[k].path != NULL; k++) {
            write_file(root, trees[i].files[k].path, trees[i].files[k].text);
        }
        const struct headroom h = headroom_read(root, trees[i].configured);
        snprintf(command, sizeof command, "rm -r %s", root);
        assert_int_equal(system(command), 0);
        if (h.limit != trees[i].expected.limit || h.free != trees[i].expected.free) {
            fail_msg("%s: limit %llu, free %llu", trees[i].name, (unsigned long long)h.limit,
                     (unsigned long long)h.free);
        }
    }
}

static void the_reserve_is_a_part_of_the_limit(void **state)
{
    (void)state;
    assert_int_equal(headroom_reserve(UINT64_C(64) << 20), UINT64_C(16) << 20);
    assert_int_equal(headroom_reserve(UINT64_C(64) << 30), UINT64_C(512) << 20);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_lowest_limit_counts),
        cmocka_unit_test(the_reserve_is_a_part_of_the_limit),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
