/* SPDX-License-Identifier: Apache-2.0
 *
 * links_watch.h -- checks the events that a master sends on one connection (G11).
 *
 * Each watch gets exactly the events that stream.h expects.  A reply must not show a state of a
 * node before the events that led to it.  A progress notice must not overtake an event.
 */
#ifndef TESTS_SIM_LINKS_LINKS_WATCH_H
#define TESTS_SIM_LINKS_LINKS_WATCH_H

#include "libclient/shared/wire/wire.h"
#include "lockd/core/service.h"
#include "tests/sim/cell/replica.h"
#include "tests/sim/checks/stream.h"

struct link_watch {
    uint64_t watch;
    struct stream stream;
    bool answered;     /* The reply to its request was sent; events may follow. */
    bool content, old; /* Asked for new or old content. */
    uint64_t from;     /* It wants events above this revision; LEASE_ANY: from now on. */
};

struct link_watches {
    struct link_watch *all;
    uint32_t count, capacity;
    uint64_t trimmed_us; /* When a watch last got a gap because history was trimmed. */
};

struct link_state {
    bool was_slow; /* The agent read too slowly at some time. */
    bool removing; /* A request to remove watches is pending. */
};

void link_watches_add(struct world *w, struct link_watches *l, const struct wire_watch *watch,
                      struct bytes path, const char *principal);
void link_watch_answered(struct world *w, struct link_watches *l, uint64_t watch, bool done,
                         uint64_t revision);
void link_watches_remove(struct link_watches *l, uint64_t watch);

/* Fails the world if an event up to `revision` has not been sent yet.  Checks the node `path`,
 * or all nodes if it is NULL.  `what` names the message that would overtake the event. */
void link_watches_check_order(struct world *w, struct link_watches *l, uint64_t revision,
                              const struct bytes *path, const char *what);

void link_watches_event(struct world *w, const struct replica *r, struct link_watches *l,
                        const struct service_event *event, struct link_state state);
void link_watches_end(struct link_watches *l);

#endif
