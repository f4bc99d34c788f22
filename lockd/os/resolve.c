/* SPDX-License-Identifier: Apache-2.0
 *
 * resolve.c -- the resolver of the client library, on the daemon's event loop.
 */
#include "lockd/os/resolve.h"

#include "libclient/shared/address/resolve.h"
#include "paxos/base/list.h"

#include <stdlib.h>

struct resolver {
    struct ev_loop *loop;
    struct list lookups;
    resolver_done *done;
    void *context;
};

struct lookup {
    struct list at;
    struct resolver *resolver;
    ev_io io;
    uint64_t ticket;
    struct resolve *request; /* NULL: `list` and `error` are the result. */
    struct addrinfo *list;
    char error[RESOLVE_ERROR_MAX];
};

static void lookup_free(struct lookup *l)
{
    ev_io_stop(l->resolver->loop, &l->io);
    list_remove(&l->at);
    resolve_close(l->request);
    if (l->list != NULL) {
        freeaddrinfo(l->list);
    }
    free(l);
}

static void on_result(struct ev_loop *loop, ev_io *io, int events)
{
    (void)loop;
    (void)events;
    struct lookup *l = io->data;
    struct resolver *r = l->resolver;
    if (l->request != NULL) {
        resolve_end(l->request, &l->list, l->error);
        l->request = NULL;
    }
    r->done(r->context, l->ticket, l->list == NULL ? l->error : NULL, l->list);
    lookup_free(l);
}

struct resolver *resolver_new(struct ev_loop *loop, resolver_done *done, void *context)
{
    struct resolver *r = calloc(1, sizeof *r);
    if (r != NULL) {
        *r = (struct resolver){.loop = loop, .done = done, .context = context};
        list_init(&r->lookups);
    }
    return r;
}

void resolver_free(struct resolver *r)
{
    if (r == NULL) {
        return;
    }
    while (!list_empty(&r->lookups)) {
        lookup_free(LIST_ELEMENT(r->lookups.next, struct lookup, at));
    }
    free(r);
}

bool resolver_ask(struct resolver *r, const char *address, uint64_t ticket)
{
    struct lookup *l = calloc(1, sizeof *l);
    if (l == NULL) {
        return false;
    }
    l->resolver = r;
    l->ticket = ticket;
    list_push_back(&r->lookups, &l->at);
    const bool is_done = resolve_begin(address, &l->request, &l->list, l->error);
    ev_io_init(&l->io, on_result, is_done ? -1 : resolve_fd(l->request), EV_READ);
    l->io.data = l;
    if (is_done) {
        ev_feed_event(r->loop, &l->io, EV_CUSTOM);
    } else {
        ev_io_start(r->loop, &l->io);
    }
    return true;
}
