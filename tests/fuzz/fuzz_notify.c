/* SPDX-License-Identifier: Apache-2.0
 *
 * The variables in which a service manager names its socket and its watchdog.  Nothing is sent.
 *
 * Input: NOTIFY_SOCKET, WATCHDOG_USEC and WATCHDOG_PID, with a zero byte after each.
 */
#include "tests/fuzz/fuzz.h"

#include <stdio.h>

#include "lockd/os/notify.c" /* Its parser of addresses is static. */

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char *const names[] = {"NOTIFY_SOCKET", "WATCHDOG_USEC", "WATCHDOG_PID"};
    static char entries[3][512];
    size_t at = 0;
    /* setenv() would keep every value until the end. */
    for (size_t i = 0; i < 3; i++) {
        const char *text = at < size ? (const char *)data + at : "";
        const size_t length = at < size ? strnlen(text, size - at) : 0;
        snprintf(entries[i], sizeof entries[i], "%s=%.*s", names[i], (int)length, text);
        const int rc = length > 0 ? putenv(entries[i]) : unsetenv(names[i]);
        assert(rc == 0);
        at += length + 1;
    }
    struct sockaddr_un address;
    const socklen_t address_size = notify_wanted() ? read_address(&address) : 0;
    assert(address_size <= sizeof address);
    assert(address_size == 0 || address.sun_path[sizeof address.sun_path - 1] == '\0');
    const uint64_t watchdog_ms = notify_watchdog_ms();
    const uint64_t interval_ms = notify_interval_ms(watchdog_ms);
    assert(interval_ms > 0); /* A timer with 0 would not repeat. */
    assert(watchdog_ms == 0 || interval_ms <= watchdog_ms);
    return 0;
}
