/* SPDX-License-Identifier: Apache-2.0
 *
 * event.h -- a struct lockd_event and everything it points to, in one block of memory.
 */
#ifndef LIBCLIENT_ENGINE_EVENT_H
#define LIBCLIENT_ENGINE_EVENT_H

#include "libclient/lockd.h"
#include "libclient/shared/wire/wire.h"
#include "paxos/base/list.h"

struct client_event {
    struct lockd_event public; /* First, because lockd_event_free() frees the whole block. */
    struct list at;
    size_t bytes; /* Size of the block. */
    char session[WIRE_SESSION_ID + 1];
    char data[];
};

/* NULL: out of memory. */
struct client_event *client_event_new(const struct wire_event *event);

#endif
