/* SPDX-License-Identifier: Apache-2.0
 *
 * latencies.h -- asserts upper bounds of latencies, in virtual time.
 *
 * Links have constant delays, so the time of a put, a lock's hand-off and a linearizable get
 * follows from the protocol:
 *
 *     wide area    an operation takes a majority's round trip, the client's, and some disk time
 *     fail-over    a new master serves soon, also in a wide area with default settings
 *     slow parts   one stopped, slow, distant or lagging follower doesn't delay clients
 *     slow disk    a master with a slow disk hands over
 *
 * docs/reference/performance.md explains the results.
 */
#ifndef TESTS_SIM_EXPERIMENTS_LATENCIES_H
#define TESTS_SIM_EXPERIMENTS_LATENCIES_H

#include <stdbool.h>

/* Prints the tables.  Returns an exit status. */
int latencies_run(bool tracing);

#endif
