/* SPDX-License-Identifier: Apache-2.0
 *
 * resolve.h -- looks up host names without blocking the event loop.
 */
#ifndef LOCKD_OS_RESOLVE_H
#define LOCKD_OS_RESOLVE_H

#include <ev.h>
#include <netdb.h>
#include <stdbool.h>
#include <stdint.h>

struct resolver;

/* `error` is NULL, or the reason why there is no address. */
typedef void resolver_done(void *context, uint64_t ticket, const char *error,
                           const struct addrinfo *list);

/* NULL: out of memory. */
struct resolver *resolver_new(struct ev_loop *loop, resolver_done *done, void *context);

/* `done` isn't called after this.  Takes NULL. */
void resolver_free(struct resolver *r);

/* Looks up "host:port", and calls `done` with `ticket` later.  False: out of memory. */
bool resolver_ask(struct resolver *r, const char *address, uint64_t ticket);

#endif
