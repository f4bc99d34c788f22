/* SPDX-License-Identifier: Apache-2.0
 *
 * owned.c -- see owned.h.
 */
#include "owned.h"

#include <stdlib.h>

struct owned {
    /* References: Python's, and one for each object that belongs to this one.  Atomic. */
    unsigned users;
    enum owned_kind kind;
    void *object;
    struct note *note;
    struct owned *parent;
};

struct owned *owned_new(struct owned *parent)
{
    struct owned *owned = calloc(1, sizeof *owned);
    if (owned != NULL) {
        owned->users = 1;
        owned->parent = parent;
        if (parent != NULL) {
            __atomic_add_fetch(&parent->users, 1, __ATOMIC_RELAXED);
        }
    }
    return owned;
}

void owned_set(struct owned *owned, enum owned_kind kind, void *object, struct note *note)
{
    owned->kind = kind;
    owned->object = object;
    owned->note = note;
}

static void free_object(const struct owned *owned)
{
    if (owned->object == NULL) { /* The call that creates it was refused. */
        return;
    }
    switch (owned->kind) {
    case OWNED_CLIENT:
        lockd_client_free(owned->object);
        break;
    case OWNED_SESSION:
        lockd_session_free(owned->object);
        break;
    case OWNED_LOCK:
        lockd_lock_free(owned->object);
        break;
    case OWNED_HANDLE:
        lockd_handle_free(owned->object);
        break;
    case OWNED_WATCH:
        lockd_watch_free(owned->object);
        break;
    case OWNED_OBSERVER:
        lockd_observer_free(owned->object);
        break;
    }
}

void owned_drop(struct owned *owned)
{
    while (owned != NULL && __atomic_sub_fetch(&owned->users, 1, __ATOMIC_ACQ_REL) == 0) {
        struct owned *parent = owned->parent;
        free_object(owned);
        note_free(owned->note);
        free(owned);
        owned = parent;
    }
}
