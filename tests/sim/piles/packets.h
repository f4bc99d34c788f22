/* SPDX-License-Identifier: Apache-2.0
 *
 * The ZooKeeper requests of piles and floods.
 */
#ifndef TESTS_SIM_PILES_PACKETS_H
#define TESTS_SIM_PILES_PACKETS_H

#include "tests/sim/piles/internal.h"

/* There is one packet at a time. */
struct writer packet_begin(int32_t type);
void packet_write_create(struct writer *w, struct bytes path, enum zk_mode mode);
void packet_send(struct client *c, const struct writer *w);

/* It sets a watch. */
void packet_send_exists(struct client *c, struct bytes path);

#endif
