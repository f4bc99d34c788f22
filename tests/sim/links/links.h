/* SPDX-License-Identifier: Apache-2.0
 *
 * links.h -- connections between agents and replicas.
 *
 * Bytes arrive in order, as with TCP, but a connection may be slow, stall in one direction,
 * deliver single bytes, garble one, or break in the middle of a line.  The other end may never
 * read, may be no replica of this cell, or may notice late that the connection is closed.  Of TLS,
 * only the duration and the refusal of a handshake are simulated.
 *
 * Replicas use the daemon's real gateway and wire code.
 */
#ifndef TESTS_SIM_LINKS_LINKS_H
#define TESTS_SIM_LINKS_LINKS_H

#include "lockd/core/service.h"
#include "tests/sim/cell/replica.h"
#include "tests/sim/world/world.h"

/* The lowest number of an agent's connection.  Other clients have lower numbers. */
#define LINKS_FIRST (UINT64_C(1) << 40)

/* The address of the front (cell/front.h). */
#define LINKS_FRONT "front:1"

struct links;

void links_start(struct world *w);
void links_stop(struct world *w);

/* Connects an agent to "rN:1", "unix:/rN" or LINKS_FRONT. */
uint64_t link_dial(struct world *w, uint32_t agent, const char *address);

/* Call when the agent closes the connection or its process dies. */
void link_close(struct world *w, uint64_t link);

/* Breaks the connection.  The agent is notified. */
void link_break(struct world *w, uint64_t link);

/* Returns how many of `size` bytes the connection accepts at once; at least one. */
size_t link_room(struct world *w, uint64_t link, size_t size);

/* Sends bytes from the agent to the replica. */
void link_send(struct world *w, uint64_t link, const void *data, size_t size);

/* Delays everything that agents send to the replica, or that it sends to them, until then. */
void links_hold_requests(struct world *w, uint32_t replica, uint64_t until_us);
void links_hold_replies(struct world *w, uint32_t replica, uint64_t until_us);

/* Ends all delays.  Delayed bytes arrive now. */
void links_heal(struct world *w);

/* Checks that the replica may propose to end the session. */
void links_expiry_proposed(struct world *w, const struct replica *r, uint64_t session);

/* Send a reply or an event of a replica to the agent. */
void links_reply(struct world *w, struct replica *r, const struct service_reply *reply);
void links_event(struct world *w, struct replica *r, const struct service_event *event);

/* Was a gap ever sent to the agent? */
bool links_told_gap(const struct world *w, uint32_t agent);

#endif
