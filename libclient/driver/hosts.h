/* SPDX-License-Identifier: Apache-2.0
 *
 * hosts.h -- what one attempt to connect to "host:port" passes on to the next.
 *
 * The engine gives an attempt as little as 100 ms.  A slow lookup therefore continues after the
 * attempt, and the next attempt uses its result, or else the previous addresses.
 *
 * A name may have an address for each replica, and a frozen replica still accepts connections.  So
 * each attempt begins after the address that the last one used.
 */
#ifndef LIBCLIENT_DRIVER_HOSTS_H
#define LIBCLIENT_DRIVER_HOSTS_H

#include "libclient/shared/address/resolve.h"

#include <stdint.h>

struct host {
    struct host *next;
    bool is_entered;            /* A connection uses it. */
    struct resolve *lookup;     /* The one that this attempt awaits, or NULL. */
    struct resolve *slow;       /* The oldest that has outlasted its attempt, or NULL. */
    struct addrinfo *addresses; /* NULL: none are known. */
    /* The address that was tried last.  A name service may change the order of the addresses. */
    struct sockaddr_storage tried;
    /* The address family in which a replica answered the last attempt; AF_UNSPEC: none did. */
    int answered_family;
    char name[]; /* "host:port" */
};

struct hosts {
    struct host *first; /* The one that was entered last. */
};

/* Returns a host that no other connection uses, until host_leave().  NULL: out of memory. */
struct host *hosts_enter(struct hosts *all, const char *name);
void host_leave(struct host *h, bool has_answered);

/* False: call host_end_lookup() when the descriptor of `lookup` is readable.  After either, the
 * host has addresses, or `ret_why` has the reason. */
bool host_look_up(struct host *h, char ret_why[RESOLVE_ERROR_MAX]);
void host_end_lookup(struct host *h, char ret_why[RESOLVE_ERROR_MAX]);

uint32_t host_addresses_count(const struct host *h);

/* Returns the addresses in turn.  The host must have one. */
const struct addrinfo *host_next_address(struct host *h);

/* `end_lookup` is resolve_close(), or in a forked child resolve_abandon(). */
void hosts_free(struct hosts *all, void (*end_lookup)(struct resolve *));

#endif
