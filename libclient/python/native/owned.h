/* SPDX-License-Identifier: Apache-2.0
 *
 * owned.h -- frees the library's objects in the right order.
 *
 * A lock belongs to a session, and a session to a client.  Freeing the client frees them all,
 * but Python may drop its objects in any order, and on any thread.  So each object has a
 * reference count here, and is freed when Python has dropped it and everything that belongs to
 * it.
 */
#ifndef LIBCLIENT_PYTHON_NATIVE_OWNED_H
#define LIBCLIENT_PYTHON_NATIVE_OWNED_H

#include "inbox.h"

#include <lockd_fence.h> /* The module offers all that this header includes. */

enum owned_kind {
    OWNED_CLIENT = 1,
    OWNED_SESSION,
    OWNED_LOCK,
    OWNED_HANDLE,
    OWNED_WATCH,
    OWNED_OBSERVER,
};

struct owned;

/* Returns a new owner with one reference, or NULL if out of memory.  `parent` may be NULL. */
struct owned *owned_new(struct owned *parent);

/* Sets what to free: the object, and then the note of its callback, which may be NULL. */
void owned_set(struct owned *owned, enum owned_kind kind, void *object, struct note *note);

void owned_drop(struct owned *owned); /* Takes NULL. */

#endif
