/* SPDX-License-Identifier: Apache-2.0
 *
 * hosts.c -- see hosts.h.
 *
 * Another thread may fork at any time, and the child frees the hosts.  So each pointer is replaced
 * before its object is freed.
 */
#include "libclient/driver/hosts.h"

#include "libclient/engine/engine.h"

#include <stdlib.h>
#include <string.h>

/* Beyond this number, the host that has been unused for the longest time is forgotten. */
enum { HOSTS_MAX = 2 * ENGINE_ENDPOINTS_MAX };

static void set_addresses(struct host *h, struct addrinfo *list)
{
    struct addrinfo *old = h->addresses;
    h->addresses = list;
    if (old != NULL) {
        freeaddrinfo(old);
    }
}

static void remove_host(struct host **link, void (*end_lookup)(struct resolve *))
{
    struct host *h = *link;
    *link = h->next;
    end_lookup(h->lookup);
    end_lookup(h->slow);
    set_addresses(h, /* list= */ NULL);
    free(h);
}

/* Takes the host out of the list if it is there, and otherwise makes room for it. */
static struct host *take_host(struct hosts *all, const char *name)
{
    struct host **oldest = NULL;
    uint32_t count = 0;
    for (struct host **link = &all->first; *link != NULL; link = &(*link)->next, count++) {
        struct host *h = *link;
        if (!h->is_entered && strcmp(h->name, name) == 0) {
            *link = h->next;
            return h;
        }
        oldest = h->is_entered ? oldest : link;
    }
    if (count >= HOSTS_MAX && oldest != NULL) {
        remove_host(oldest, resolve_close);
    }
    return NULL;
}

struct host *hosts_enter(struct hosts *all, const char *name)
{
    struct host *h = take_host(all, name);
    if (h == NULL) {
        h = calloc(1, sizeof *h + strlen(name) + 1);
        if (h == NULL) {
            return NULL;
        }
        memcpy(h->name, name, strlen(name) + 1);
    }
    h->is_entered = true;
    h->next = all->first;
    __atomic_store_n(&all->first, h, __ATOMIC_RELEASE);
    return h;
}

static struct resolve *take(struct resolve **place)
{
    struct resolve *lookup = *place;
    *place = NULL;
    return lookup;
}

void host_leave(struct host *h, bool has_answered)
{
    struct resolve *unfinished = take(&h->lookup);
    if (h->slow == NULL) {
        h->slow = unfinished;
    } else {
        resolve_close(unfinished);
    }
    h->is_entered = false;
    h->answered_family = has_answered ? h->tried.ss_family : AF_UNSPEC;
}

static void use_result(struct host *h, struct resolve *lookup, char ret_why[RESOLVE_ERROR_MAX])
{
    struct addrinfo *list = NULL;
    resolve_end(lookup, &list, ret_why);
    if (list != NULL || !resolve_is_temporary(ret_why)) {
        set_addresses(h, list);
    }
}

bool host_look_up(struct host *h, char ret_why[RESOLVE_ERROR_MAX])
{
    struct addrinfo *list = NULL;
    if (h->slow != NULL && resolve_is_ready(h->slow)) {
        use_result(h, take(&h->slow), ret_why);
        return true;
    }
    if (h->slow != NULL && h->addresses != NULL) {
        return true;
    }
    const bool is_done = resolve_begin(h->name, &h->lookup, &list, ret_why);
    if (list != NULL) { /* A name keeps its addresses if no thread can be started. */
        set_addresses(h, list);
    }
    return is_done;
}

void host_end_lookup(struct host *h, char ret_why[RESOLVE_ERROR_MAX])
{
    resolve_close(take(&h->slow));
    use_result(h, take(&h->lookup), ret_why);
}

uint32_t host_addresses_count(const struct host *h)
{
    uint32_t count = 0;
    for (const struct addrinfo *a = h->addresses; a != NULL; a = a->ai_next) {
        count++;
    }
    return count;
}

/* An order that doesn't depend on the name service. */
static bool is_below(const void *address, const struct addrinfo *other)
{
    const struct sockaddr *own = address;
    return own->sa_family != other->ai_family ? own->sa_family < other->ai_family
                                              : memcmp(own, other->ai_addr, other->ai_addrlen) < 0;
}

/* The lowest address of the family, or of any for AF_UNSPEC, that is above `floor` unless that is
 * NULL.  NULL: there is none. */
static const struct addrinfo *lowest(const struct host *h, int family, const void *floor)
{
    const struct addrinfo *best = NULL;
    for (const struct addrinfo *a = h->addresses; a != NULL; a = a->ai_next) {
        if ((family == AF_UNSPEC || a->ai_family == family) &&
            (floor == NULL || is_below(floor, a)) && (best == NULL || is_below(a->ai_addr, best))) {
            best = a;
        }
    }
    return best;
}

const struct addrinfo *host_next_address(struct host *h)
{
    const struct addrinfo *next = NULL;
    if (h->tried.ss_family != AF_UNSPEC) {
        /* After an answer, stay in its family: the other one may have no working route. */
        next = lowest(h, h->answered_family, &h->tried);
        next = next != NULL ? next : lowest(h, h->answered_family, /* floor= */ NULL);
    }
    next = next != NULL ? next : h->addresses;
    h->answered_family = AF_UNSPEC;
    h->tried = (struct sockaddr_storage){.ss_family = AF_UNSPEC};
    memcpy(&h->tried, next->ai_addr, next->ai_addrlen);
    return next;
}

void hosts_free(struct hosts *all, void (*end_lookup)(struct resolve *))
{
    while (all->first != NULL) {
        remove_host(&all->first, end_lookup);
    }
}
