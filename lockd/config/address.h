/* SPDX-License-Identifier: Apache-2.0
 *
 * address.h -- "host:port" as text and as a socket address.
 *
 * A host is a name, an IPv4 address, or an IPv6 address in brackets.  A port is a decimal
 * number from 0 to 65535.
 */
#ifndef LOCKD_CONFIG_ADDRESS_H
#define LOCKD_CONFIG_ADDRESS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>

#include "paxos/paxos.h"

enum { ADDRESS_MAX = PAXOS_ADDRESS_MAX }; /* Bytes of the text, including its NUL. */

struct address {
    struct sockaddr_storage storage;
    socklen_t size;
};

/* Splits "host:port".  The host is returned without brackets.  False: `text` has another
 * form. */
bool address_split(const char *text, char ret_host[ADDRESS_MAX], uint16_t *ret_port);

/* Converts a text whose host is a numeric address.  False: the host is a name, or the text is
 * malformed. */
bool address_numeric(const char *text, struct address *ret_address);

/* Asks the resolver, which may block for a long time.  Returns 0, or an EAI_ code for
 * gai_strerror(). */
int address_lookup(const char *text, struct address *ret_address);

/* Writes the address as text. */
void address_format(const struct address *address, char ret_text[ADDRESS_MAX]);

/* Can only programs on this machine connect to it?  True for a local socket. */
bool address_is_loopback(const struct address *address);

/* Does the host mean "every interface", such as 0.0.0.0?  No client can connect to such an
 * address. */
bool address_is_wildcard(const char *text);

#endif
