/* SPDX-License-Identifier: Apache-2.0
 *
 * handshake_thread.h -- runs TLS handshakes on a thread, so that no event loop waits for them.
 *
 *     loop:   received bytes --> handshake_begin() --> thread
 *     thread: tls_stream_receive() --> handler.done(), on the loop
 *
 * The other side chooses how much a handshake costs.  With some of the groups that OpenSSL
 * allows, a step takes over a millisecond.
 *
 * A handshake thread belongs to one loop, and only the thread of that loop may call these
 * functions.
 *
 * Reserving a part of each turn for handshakes wouldn't work, because a single handshake exceeds
 * that part.
 */
#ifndef LOCKD_OS_HANDSHAKE_THREAD_H
#define LOCKD_OS_HANDSHAKE_THREAD_H

#include <ev.h>
#include <stddef.h>

#include "libclient/shared/tls/tls.h"

enum {
    HANDSHAKE_STEP_BYTES_MAX = 16 * 1024 /* Received bytes in one step; more come in the next. */
};

struct handshake_thread;
struct handshake_step;

/* `owner` has its stream back.  `content` is what the stream has decrypted, and is valid during
 * the call. */
typedef void handshake_done(void *owner, const void *content, size_t size);

/* Has no thread before the first step.  NULL: no memory or no descriptor. */
struct handshake_thread *handshake_thread_new(struct ev_loop *loop, handshake_done *done);

/* All steps must have been abandoned, or have ended.  Takes NULL. */
void handshake_thread_free(struct handshake_thread *s);

/* Call it after many streams were freed.  Only the thread can merge the blocks that it has
 * allocated for them; see large_pages_merge_free_blocks().  Takes NULL. */
void handshake_thread_tidy(struct handshake_thread *s);

/* Gives received bytes to the stream, which only the handshake thread may use until `done` is
 * called.  NULL: out of memory. */
struct handshake_step *handshake_begin(struct handshake_thread *s, struct tls_stream *stream,
                                       const void *received, size_t size, void *owner);

/* The owner is gone.  `done` isn't called, and the handshake thread frees the stream. */
void handshake_abandon(struct handshake_step *step);

/* Steps that have begun, and whose `done` was not called yet. */
size_t handshake_steps_pending(const struct handshake_thread *s);

#endif
