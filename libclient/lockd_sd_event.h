/* SPDX-License-Identifier: Apache-2.0
 *
 * lockd_sd_event.h -- drives a client from systemd's sd-event loop.
 *
 * "Adapters" in lockd.h has the rules that all adapters share.
 */
#ifndef LOCKD_SD_EVENT_H
#define LOCKD_SD_EVENT_H

#include "lockd.h"

#include <sys/epoll.h>
#include <systemd/sd-event.h>

#ifdef __cplusplus
extern "C" {
#endif

/* =============================================================================================
 * lockd_loop(3), continued
 */

/* # The adapter for sd-event
 *
 * Include lockd_sd_event.h and link libsystemd.  docs/examples/loop_sd_event.c is a complete
 * program.
 *
 *     sd_event_source *source = NULL;
 *     if (lockd_sd_event_start(event, client, &source) >= 0) {
 *         sd_event_loop(event);
 *     }
 *     lockd_sd_event_stop(source);
 *     lockd_client_free(client);
 */

/* Internal: the source's callback.  A callback in lockd_process() may free the client, so this
 * function must not touch the client afterwards. */
static inline int lockd_sd_event_ready(sd_event_source *source, int fd, uint32_t revents,
                                       void *client)
{
    (void)source;
    (void)fd;
    (void)revents;
    lockd_process((struct lockd_client *)client);
    return 0;
}

/* Lets the loop drive the client.  The source belongs to the program until
 * lockd_sd_event_stop(), and the program may set its priority and description.  Returns 0 or
 * more, or sd-event's negative errno.  After an error, `*ret_source` is unchanged, and there is
 * nothing to stop. */
static inline int lockd_sd_event_start(sd_event *event, struct lockd_client *client,
                                       sd_event_source **ret_source)
{
    return sd_event_add_io(event, ret_source, lockd_fd(client), EPOLLIN, lockd_sd_event_ready,
                           client);
}

/* Removes the client from the loop.  Call it before the client is freed.  `source` may be
 * NULL. */
static inline void lockd_sd_event_stop(sd_event_source *source)
{
    (void)sd_event_source_disable_unref(source);
}

#ifdef __cplusplus
}
#endif

#endif
