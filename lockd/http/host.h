/* SPDX-License-Identifier: Apache-2.0
 *
 * host.h -- which names a browser may use for this replica.
 *
 * The owner of a web page can point a name of his own at the address of a replica.  Scripts of
 * the page could then read what only that network may see.  But the browser still sends the
 * name, so requests with a foreign one are refused.
 */
#ifndef LOCKD_HTTP_HOST_H
#define LOCKD_HTTP_HOST_H

#include "libclient/shared/tls/tls.h"
#include "lockd/config/config.h"

/* May a request have this Host header?  Numeric addresses, `localhost`, and the names of this
 * machine may.  Those are `machine`, the names in the port's `certificates` (which may be NULL),
 * and what the configuration has in `http`, in `advertise` and as this replica's address in
 * `peers`.  `header` NULL: the request has none, so no browser sent it. */
bool http_host_allowed(const struct config *config, const struct tls_context *certificates,
                       const char *machine, const char *header);

#endif
