/* SPDX-License-Identifier: Apache-2.0
 *
 * shaker.h -- runs TLS handshakes on a thread, so that no event loop waits for them.
 *
 *     loop:   received bytes --> shaker_begin() --> thread
 *     thread: tls_stream_receive() --> handler.done(), on the loop
 *
 * The other side chooses how much a handshake costs.  With some of the groups that OpenSSL
 * allows, a step takes over a millisecond.
 *
 * A shaker belongs to one loop, and only the thread of that loop may call these functions.
 */
#ifndef LOCKD_OS_SHAKER_H
#define LOCKD_OS_SHAKER_H

#include <ev.h>
#include <stddef.h>

#include "libclient/shared/tls/tls.h"

enum { SHAKER_BYTES_MAX = 16 * 1024 /* Received bytes in one step; more come in the next. */ };

struct shaker;
struct shaker_step;

/* `owner` has its stream back.  `content` is what the stream has decrypted, and is valid during
 * the call. */
typedef void shaker_done(void *owner, const void *content, size_t size);

/* Has no thread before the first step.  NULL: no memory or no descriptor. */
struct shaker *shaker_new(struct ev_loop *loop, shaker_done *done);

/* All steps must have been abandoned, or have ended.  Takes NULL. */
void shaker_free(struct shaker *s);

/* Gives received bytes to the stream, which only the shaker may use until `done` is called.
 * NULL: out of memory. */
struct shaker_step *shaker_begin(struct shaker *s, struct tls_stream *stream,
                                 const void *received, size_t size, void *owner);

/* The owner is gone.  `done` isn't called, and the shaker frees the stream. */
void shaker_abandon(struct shaker_step *step);

/* Steps that have begun, and whose `done` was not called yet. */
size_t shaker_count(const struct shaker *s);

#endif
