/* SPDX-License-Identifier: Apache-2.0
 *
 * address.c -- see address.h.
 */
#include "libclient/engine/address.h"

#include "libclient/shared/address/host_port.h"

#include <string.h>

#define DEFAULT_PORT ":7400"

struct bytes address_trim(struct bytes text)
{
    /* Searched with memchr(), because strchr() would also find the NUL. */
    static const char blanks[] = " \t\r\n\v\f";
    while (text.size > 0 && memchr(blanks, text.chars[0], sizeof blanks - 1) != NULL) {
        text.chars++;
        text.size--;
    }
    while (text.size > 0 &&
           memchr(blanks, text.chars[text.size - 1], sizeof blanks - 1) != NULL) {
        text.size--;
    }
    return text;
}

bool address_is_local(struct bytes t)
{
    const size_t prefix = sizeof ENGINE_LOCAL - 1;
    return t.size >= prefix && memcmp(t.chars, ENGINE_LOCAL, prefix) == 0;
}

static const char *read_local(struct bytes t, char ret_address[ENGINE_ADDRESS_MAX])
{
    const size_t prefix = sizeof ENGINE_LOCAL - 1;
    if (t.size <= prefix + 1 || t.chars[prefix] != '/') {
        return "a local socket needs an absolute path, as in unix:/PATH";
    }
    if (t.size - prefix > ENGINE_LOCAL_PATH_MAX) {
        return "the PATH of unix:/PATH has at most 107 bytes";
    }
    memcpy(ret_address, t.chars, t.size);
    ret_address[t.size] = 0;
    return NULL;
}

static uint32_t count_colons(struct bytes t)
{
    uint32_t count = 0;
    for (size_t i = 0; i < t.size; i++) {
        count += t.chars[i] == ':';
    }
    return count;
}

/* Returns what is wrong with the host and port of an endpoint, or NULL if nothing is. */
static const char *check_host_port(struct bytes t, struct host_port address)
{
    if (t.chars[0] == '[' && !address.bracketed) {
        return "it has [ without ]";
    }
    if (host_port_has_any(address, "[]/")) {
        return "HOST[:PORT] or unix:/PATH is expected, without a path or brackets";
    }
    if (!host_port_is_printable(address, "\"'")) {
        return "it has quotes or other characters that aren't valid in a host name";
    }
    if (address.host_size == 0) {
        return "it has no host before the port";
    }
    /* Brackets may also enclose a name or an IPv4 address, but not its port. */
    if (count_colons((struct bytes){.chars = address.host, .size = address.host_size}) == 1) {
        return "only the host of an IPv6 address goes in brackets, as in [::1]:7400";
    }
    if (address.host_end < t.size && (address.port <= 0 || address.padded)) {
        return "the port is not a number from 1 to 65535, or something follows it";
    }
    return NULL;
}

/* Whether the text contains a blank or a semicolon, with which other programs separate the
 * items of a list. */
static bool has_separator(struct bytes t)
{
    for (size_t i = 0; i < t.size; i++) {
        if ((unsigned char)t.chars[i] <= ' ' || t.chars[i] == ';') {
            return true;
        }
    }
    return false;
}

/* Whether the text has a URL scheme, such as "http://". */
static bool has_scheme(struct bytes t)
{
    const char *colon = memchr(t.chars, ':', t.size);
    return colon != NULL && t.chars + t.size - colon > 2 && colon[1] == '/' && colon[2] == '/';
}

const char *address_read(struct bytes t, char ret_address[ENGINE_ADDRESS_MAX])
{
    if (address_is_local(t)) {
        return read_local(t, ret_address);
    }
    if (t.size == 0) {
        return "it is empty";
    }
    /* A bare "unix" with the default port appended would look like a local socket. */
    if (t.size == sizeof ENGINE_LOCAL - 2 && memcmp(t.chars, ENGINE_LOCAL, t.size) == 0) {
        return read_local(t, ret_address);
    }
    if (t.size + sizeof DEFAULT_PORT > ENGINE_ADDRESS_MAX) {
        return "it is too long";
    }
    if (has_scheme(t)) {
        return "leave out the scheme, such as http://; HOST[:PORT] is expected";
    }
    if (has_separator(t)) {
        return "it contains a space or semicolon; separate endpoints with commas";
    }
    if (t.chars[0] != '[' && count_colons(t) > 1) {
        return "an IPv6 address needs brackets, as in [::1]:7400";
    }
    const struct host_port address = host_port_split(t.chars, t.size);
    const char *fault = check_host_port(t, address);
    if (fault != NULL) {
        return fault;
    }
    memcpy(ret_address, t.chars, t.size);
    ret_address[t.size] = 0;
    if (address.host_end == t.size) {
        memcpy(ret_address + t.size, DEFAULT_PORT, sizeof DEFAULT_PORT);
    }
    return NULL;
}
