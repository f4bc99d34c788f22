/* SPDX-License-Identifier: Apache-2.0 */
#ifndef TESTS_SIM_CHECKS_MONITOR_INTERNAL_H
#define TESTS_SIM_CHECKS_MONITOR_INTERNAL_H

#include "tests/sim/checks/monitor.h"

struct monitor {
    struct world *w;
    const struct replica *r;
    const struct lease_state *state;
};

void monitor_expect_within(const struct monitor *m, const char *what, uint64_t reported,
                           uint64_t least, uint64_t most);

static inline void monitor_expect(const struct monitor *m, const char *what, uint64_t reported,
                                  uint64_t known)
{
    monitor_expect_within(m, what, reported, known, known);
}

void monitor_check_console(const struct monitor *m, struct service_viewer root);

#endif
