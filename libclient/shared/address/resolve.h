/* SPDX-License-Identifier: Apache-2.0
 *
 * resolve.h -- resolves "host:port" to addresses without blocking the caller.
 *
 * A numeric host is converted at once.  A name is looked up on a thread of its own, because
 * getaddrinfo() blocks and has no portable alternative.  A descriptor becomes readable when the
 * result is ready.  The caller may close the lookup before that; the thread then frees it when
 * getaddrinfo() returns.
 */
#ifndef LIBCLIENT_SHARED_ADDRESS_RESOLVE_H
#define LIBCLIENT_SHARED_ADDRESS_RESOLVE_H

#include <netdb.h>
#include <stdbool.h>

enum { RESOLVE_ERROR_MAX = 160 };

struct resolve;

/* Calls getaddrinfo() with `flags` on the caller's thread, which blocks unless the flags include
 * AI_NUMERICHOST.  Returns 0 and the addresses (freeaddrinfo()), or an EAI_ code.  There is a first
 * address, and it fits a struct sockaddr_storage. */
int resolve_blocking(const char *address, int flags, struct addrinfo **ret_list);

/* True: finished.  `ret_list` has the addresses (freeaddrinfo()), or is NULL with the reason in
 * `ret_why`.  False: the lookup continues as `ret_lookup`. */
bool resolve_begin(const char *address, struct resolve **ret_lookup, struct addrinfo **ret_list,
                   char ret_why[RESOLVE_ERROR_MAX]);

/* Readable once resolve_end() has a result. */
int resolve_fd(const struct resolve *lookup);
bool resolve_is_ready(const struct resolve *lookup);

/* Whether the reason of a failed lookup is that the name service hasn't answered. */
bool resolve_is_temporary(const char *why);

/* Returns the result like resolve_begin(), and frees the lookup. */
void resolve_end(struct resolve *lookup, struct addrinfo **ret_list,
                 char ret_why[RESOLVE_ERROR_MAX]);

/* Discards the lookup before its result is ready.  Takes NULL. */
void resolve_close(struct resolve *lookup);

/* Frees the lookup in a forked child, where its thread doesn't exist.  Takes NULL. */
void resolve_abandon(struct resolve *lookup);

#endif
