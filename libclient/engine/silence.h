/* SPDX-License-Identifier: Apache-2.0
 *
 * silence.h -- detects a replica that has stopped responding; see silence.c.
 */
#ifndef LIBCLIENT_ENGINE_SILENCE_H
#define LIBCLIENT_ENGINE_SILENCE_H

#include <stdint.h>

struct engine;

enum { SILENCE_MS = 300 }; /* Silence before a probe, and the timeout of the probe. */

enum { SILENCE_OUTAGE_MS = 1500 }; /* Longer than a failover takes. */

uint64_t silence_timeout_ms(const struct engine *e, uint64_t now_ms);

/* When the cell will count as out of reach, unless a master answers before.  Probes the master. */
uint64_t silence_outage_at_ms(struct engine *e, uint64_t now_ms);

/* Call after sending a request. */
void silence_request_sent(struct engine *e, uint64_t now_ms);

/* Call when the link's timer expires while a request is unanswered or a watch is set. */
void silence_check(struct engine *e, uint64_t now_ms);

#endif
