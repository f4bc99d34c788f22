/* SPDX-License-Identifier: Apache-2.0
 *
 * silence.h -- detects a replica that has stopped responding; see silence.c.
 */
#ifndef LIBCLIENT_ENGINE_SILENCE_H
#define LIBCLIENT_ENGINE_SILENCE_H

#include <stdbool.h>
#include <stdint.h>

struct engine;

enum { SILENCE_MS = 300 }; /* Silence before a probe, and the timeout of the probe. */

enum { SILENCE_ANSWER_MS = 500 };

uint64_t silence_timeout_ms(const struct engine *e, uint64_t now_ms);

/* Whether the client has a master that isn't known to be silent.  Probes it, so that a call after
 * SILENCE_ANSWER_MS returns false unless bytes have arrived. */
bool silence_is_answering(struct engine *e, uint64_t now_ms);

/* Call after sending a request. */
void silence_request_sent(struct engine *e, uint64_t now_ms);

/* Call when the link's timer expires while a request is unanswered or a watch is set. */
void silence_check(struct engine *e, uint64_t now_ms);

#endif
