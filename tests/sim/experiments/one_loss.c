/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/experiments/sweep.h"

/* Each run loses one message.  A frame between replicas is lost alone.  A line to or from a
 * client is lost together with its connection. */
int oneloss_run(const struct sweep_options *options)
{
    return sweep_scenarios_run(options, 1U << BREAK_LOSS, "--one-loss");
}
