/* SPDX-License-Identifier: Apache-2.0
 *
 * lockd_uv.h -- drives a client from a libuv loop.
 *
 * "Adapters" in lockd.h has the rules that all adapters share.
 */
#ifndef LOCKD_UV_H
#define LOCKD_UV_H

#include "lockd.h"

#include <uv.h>

#ifdef __cplusplus
extern "C" {
#endif

/* =============================================================================================
 * lockd_loop(3), continued
 */

/* # The adapter for libuv
 *
 * Include lockd_uv.h and link libuv.  docs/examples/loop_uv.c is a complete program.
 *
 *     struct lockd_uv adapter;
 *     if (lockd_uv_start(loop, &adapter, client) == 0) {
 *         uv_run(loop, UV_RUN_DEFAULT);
 *     }
 *
 * To stop:
 *
 *     lockd_uv_stop(&adapter, closed);
 *     lockd_client_free(client);
 */

/* The state of the adapter.  The program allocates it, and it is in use from the start until
 * libuv has closed it. */
struct lockd_uv {
    /* The handle that polls the client's descriptor.  It keeps the loop running like any other
     * handle, unless the program passes it to uv_unref(). */
    uv_poll_t poll;
};

/* Internal: the handle's callback.  A callback in lockd_process() may free the client, so this
 * function must not touch the client afterwards. */
static inline void lockd_uv_ready(uv_poll_t *poll, int status, int events)
{
    (void)status;
    (void)events;
    lockd_process((struct lockd_client *)poll->data);
}

/* Lets the loop drive the client.  Returns 0, or libuv's negative error code.  After an error
 * there is nothing to stop. */
static inline int lockd_uv_start(uv_loop_t *loop, struct lockd_uv *adapter,
                                 struct lockd_client *client)
{
    const int error = uv_poll_init(loop, &adapter->poll, lockd_fd(client));
    if (error != 0) {
        return error;
    }
    adapter->poll.data = client;
    return uv_poll_start(&adapter->poll, UV_READABLE, lockd_uv_ready);
}

/* Removes the client from the loop.  Call it before the client is freed.  Don't free or reuse
 * the adapter until libuv has called `closed` with the adapter's `poll`, or the loop has ended.
 * `closed` may be NULL. */
static inline void lockd_uv_stop(struct lockd_uv *adapter, uv_close_cb closed)
{
    uv_close((uv_handle_t *)&adapter->poll, closed);
}

#ifdef __cplusplus
}
#endif

#endif
