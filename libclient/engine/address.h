/* SPDX-License-Identifier: Apache-2.0
 *
 * address.h -- reads the address of an endpoint, as people write it.
 */
#ifndef LIBCLIENT_ENGINE_ADDRESS_H
#define LIBCLIENT_ENGINE_ADDRESS_H

#include "libclient/engine/engine.h"

/* Returns the text without the blanks and line ends around it. */
struct bytes address_trim(struct bytes text);

/* Whether the address is a local socket, "unix:...". */
bool address_is_local(struct bytes text);

/* Copies "host[:port]" or "unix:/path" to `ret_address`, and appends the default port if there
 * is none.  Returns what is wrong with the address, or NULL if it is valid.  The reason never
 * quotes `text`, which may contain a password. */
const char *address_read(struct bytes text, char ret_address[ENGINE_ADDRESS_MAX]);

#endif
