/* SPDX-License-Identifier: Apache-2.0
 *
 * host_port.h -- splits the text "HOST:PORT" into its host and port.
 *
 * Splitting never fails.  Each caller decides which hosts and ports it accepts, because released
 * versions differ between configuration, endpoints and members.
 * tests/unit/libclient/shared/address/test_host_port.c has a table of the differences.
 */
#ifndef LIBCLIENT_SHARED_ADDRESS_HOST_PORT_H
#define LIBCLIENT_SHARED_ADDRESS_HOST_PORT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

enum {
    HOST_PORT_NONE = -1,
    HOST_PORT_DIGITS = 5, /* The length of the highest port. */
};

struct host_port {
    const char *host; /* Points into the text.  Without brackets, and not terminated. */
    size_t host_size;
    size_t host_end; /* The offset in the text of what follows the host and its brackets. */
    bool bracketed;  /* The host stands between [ and ], as an IPv6 address does. */
    /* 0 to 65535, or HOST_PORT_NONE unless the rest of the text is a colon and such a number. */
    int32_t port;
    bool padded; /* Leading zeros make the port longer than HOST_PORT_DIGITS. */
};

/* Returns the number that `size` decimal digits spell, or HOST_PORT_NONE if it isn't a port. */
static inline int32_t host_port_number(const char *digits, size_t size)
{
    int32_t port = 0;
    for (size_t i = 0; i < size; i++) {
        if (digits[i] < '0' || digits[i] > '9') {
            return HOST_PORT_NONE;
        }
        port = port * 10 + (digits[i] - '0');
        if (port > UINT16_MAX) {
            return HOST_PORT_NONE;
        }
    }
    return size > 0 ? port : HOST_PORT_NONE;
}

/* Splits the text at the offset `host_end`. */
static inline struct host_port host_port_split_at(const char *text, size_t size, size_t host_end)
{
    const bool bracketed = host_end >= 2 && text[0] == '[' && text[host_end - 1] == ']';
    const bool has_colon = host_end < size && text[host_end] == ':';
    const size_t digits = has_colon ? size - host_end - 1 : 0;
    return (struct host_port){
        .host = bracketed ? text + 1 : text,
        .host_size = bracketed ? host_end - 2 : host_end,
        .host_end = host_end,
        .bracketed = bracketed,
        .port = has_colon ? host_port_number(text + host_end + 1, digits) : HOST_PORT_NONE,
        .padded = digits > HOST_PORT_DIGITS,
    };
}

/* Splits as in a URL: a host that begins with [ ends with the first ], any other host before the
 * first colon.  Without that character, the whole text is the host. */
static inline struct host_port host_port_split(const char *text, size_t size)
{
    const bool opens = size > 0 && text[0] == '[';
    const char *end = size > 0 ? memchr(text, opens ? ']' : ':', size) : NULL;
    return host_port_split_at(text, size, end == NULL ? size : (size_t)(end - text) + opens);
}

/* Splits at the last colon, for texts that must have a port.  An IPv6 address then needs no
 * brackets, and a cell may have stored a member's address in that form. */
static inline struct host_port host_port_split_last(const char *text, size_t size)
{
    size_t after_colon = size;
    while (after_colon > 0 && text[after_colon - 1] != ':') {
        after_colon--;
    }
    return host_port_split_at(text, size, after_colon == 0 ? size : after_colon - 1);
}

/* Returns whether the host contains one of `characters`. */
static inline bool host_port_has_any(struct host_port address, const char *characters)
{
    for (size_t i = 0; i < address.host_size; i++) {
        if (memchr(characters, address.host[i], strlen(characters)) != NULL) {
            return true;
        }
    }
    return false;
}

/* Returns whether the host is printable ASCII without spaces, and has none of `forbidden`. */
static inline bool host_port_is_printable(struct host_port address, const char *forbidden)
{
    for (size_t i = 0; i < address.host_size; i++) {
        if (address.host[i] <= ' ' || address.host[i] > '~') {
            return false;
        }
    }
    return !host_port_has_any(address, forbidden);
}

/* Copies the host with a terminating NUL.  False: it needs more than `capacity` bytes. */
static inline bool host_port_copy_host(struct host_port address, char *ret_host, size_t capacity)
{
    if (address.host_size >= capacity) {
        return false;
    }
    memcpy(ret_host, address.host, address.host_size);
    ret_host[address.host_size] = '\0';
    return true;
}

#endif
