/* SPDX-License-Identifier: Apache-2.0
 *
 * Which Host headers a replica accepts.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdio.h>
#include <string.h>

#include "lockd/http/host.h"

static const struct config config = {
    .replica = 2,
    .listeners = {{.advertise = "clients.example:7400"}, {.advertise = ""}},
    .listeners_count = 2,
    .peers = {{1, "other.example:7500"}, {2, "own.example:7500"}},
    .peers_count = 2,
    .http = {.listen = "listen.example:7600", .hosts = {"Extra.Example"}, .hosts_count = 1},
};

static void known_names_are_accepted(void **state)
{
    (void)state;
    static const char *const headers[] = {
        "127.0.0.1",        "127.0.0.1:7600",      "10.1.2.3:80",       "[::1]:7600",
        "[2001:db8::1]",    "localhost",           "LocalHost:7600",    "clients.example:7600",
        "own.example",      "own.example.:7600",   "extra.example:1",   "listen.example:7600",
        "machine-1:7600",
    };
    assert_true(http_host_allowed(&config, NULL, "machine-1", /* header= */ NULL));
    for (size_t i = 0; i < sizeof headers / sizeof headers[0]; i++) {
        if (!http_host_allowed(&config, NULL, "machine-1", headers[i])) {
            fail_msg("%s is refused", headers[i]);
        }
    }
}

static void other_names_are_refused(void **state)
{
    (void)state;
    char long_name[2 * ADDRESS_MAX];
    memset(long_name, 'a', sizeof long_name - 1);
    long_name[sizeof long_name - 1] = '\0';
    const char *const headers[] = {
        "",           ":7600",          ".",         "other.example:7500", "machine-1.evil.example",
        "127.0.0.1.evil.example:7600",  "[::1",      "evil.example",       "localhost.evil.example",
        long_name,    "own.example.evil.example",    "127.1",
    };
    for (size_t i = 0; i < sizeof headers / sizeof headers[0]; i++) {
        if (http_host_allowed(&config, NULL, "machine-1", headers[i])) {
            fail_msg("\"%s\" is accepted", headers[i]);
        }
    }
    assert_false(http_host_allowed(&config, NULL, /* machine= */ "", ""));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(known_names_are_accepted),
        cmocka_unit_test(other_names_are_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
