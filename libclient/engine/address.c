/* SPDX-License-Identifier: Apache-2.0
 *
 * address.c -- see address.h.
 */
#include "libclient/engine/address.h"

#include <string.h>

#define DEFAULT_PORT ":7400"

struct wire_text address_trim(struct wire_text text)
{
    static const char blanks[] = " \t\r\n\v\f"; /* strchr() would also find its NUL. */
    while (text.size > 0 && memchr(blanks, text.data[0], sizeof blanks - 1) != NULL) {
        text.data++;
        text.size--;
    }
    while (text.size > 0 &&
           memchr(blanks, text.data[text.size - 1], sizeof blanks - 1) != NULL) {
        text.size--;
    }
    return text;
}

bool address_is_local(struct wire_text t)
{
    const size_t prefix = sizeof ENGINE_LOCAL - 1;
    return t.size >= prefix && memcmp(t.data, ENGINE_LOCAL, prefix) == 0;
}

static const char *read_local(struct wire_text t, char ret_address[ENGINE_ADDRESS_MAX])
{
    const size_t prefix = sizeof ENGINE_LOCAL - 1;
    if (t.size <= prefix + 1 || t.data[prefix] != '/') {
        return "after unix: comes the whole path of the socket, as in unix:/PATH";
    }
    if (t.size - prefix > ENGINE_LOCAL_PATH_MAX) {
        return "the PATH of unix:/PATH has at most 107 bytes";
    }
    memcpy(ret_address, t.data, t.size);
    ret_address[t.size] = 0;
    return NULL;
}

static bool is_port(const char *text, size_t size)
{
    uint32_t port = 0;
    if (size == 0 || size > 5) {
        return false;
    }
    for (size_t i = 0; i < size; i++) {
        if (text[i] < '0' || text[i] > '9') {
            return false;
        }
        port = port * 10 + (uint32_t)(text[i] - '0');
    }
    return port > 0 && port <= 65535;
}

static uint32_t count_colons(struct wire_text t)
{
    uint32_t count = 0;
    for (size_t i = 0; i < t.size; i++) {
        count += t.data[i] == ':';
    }
    return count;
}

/* What is wrong with the characters of a host; NULL: nothing. */
static const char *check_host(struct wire_text host)
{
    for (size_t i = 0; i < host.size; i++) {
        const unsigned char c = (unsigned char)host.data[i];
        if (c >= 127 || c == '"' || c == '\'') {
            return "it has quotes or other characters that no host name has";
        }
        if (c == '[' || c == ']' || c == '/') {
            return "HOST[:PORT] or unix:/PATH is expected, without a path or brackets";
        }
    }
    return host.size > 0 ? NULL : "it has no host before the port";
}

/* In brackets stands an IPv6 address.  A name or an IPv4 address is accepted there, too, but not
 * with a port. */
static const char *check_bracketed(struct wire_text host)
{
    const char *fault = check_host(host);
    return fault == NULL && count_colons(host) == 1
               ? "only the host of an IPv6 address stands in brackets, as in [::1]:7400"
               : fault;
}

/* The size of the host with its brackets.  0: malformed, for the reason in `ret_fault`. */
static size_t host_size(struct wire_text t, const char **ret_fault)
{
    struct wire_text host = t;
    if (t.data[0] == '[') {
        const char *close = memchr(t.data, ']', t.size);
        if (close == NULL) {
            *ret_fault = "it has [ without ]";
            return 0;
        }
        host.data++;
        host.size = (size_t)(close - host.data);
        *ret_fault = check_bracketed(host);
        return *ret_fault == NULL ? host.size + 2 : 0;
    }
    const char *colon = memchr(t.data, ':', t.size);
    if (colon != NULL) {
        host.size = (size_t)(colon - t.data);
    }
    *ret_fault = check_host(host);
    return *ret_fault == NULL ? host.size : 0;
}

/* What is wrong with what comes behind the host, of which a colon and a port are expected; NULL:
 * nothing. */
static const char *check_port(struct wire_text t, size_t host)
{
    if (host == t.size || (t.data[host] == ':' && is_port(t.data + host + 1, t.size - host - 1))) {
        return NULL;
    }
    return "the port is not a number from 1 to 65535, or something follows it";
}

/* Blanks and semicolons separate the items of lists elsewhere. */
static bool has_separator(struct wire_text t)
{
    for (size_t i = 0; i < t.size; i++) {
        if ((unsigned char)t.data[i] <= ' ' || t.data[i] == ';') {
            return true;
        }
    }
    return false;
}

/* Is there a scheme, such as http:// ? */
static bool has_scheme(struct wire_text t)
{
    const char *colon = memchr(t.data, ':', t.size);
    return colon != NULL && t.data + t.size - colon > 2 && colon[1] == '/' && colon[2] == '/';
}

const char *address_read(struct wire_text t, char ret_address[ENGINE_ADDRESS_MAX])
{
    if (address_is_local(t)) {
        return read_local(t, ret_address);
    }
    if (t.size == 0) {
        return "it is empty";
    }
    /* With the default port, it would be taken for a socket. */
    if (t.size == sizeof ENGINE_LOCAL - 2 && memcmp(t.data, ENGINE_LOCAL, t.size) == 0) {
        return read_local(t, ret_address);
    }
    if (t.size + sizeof DEFAULT_PORT > ENGINE_ADDRESS_MAX) {
        return "it is too long";
    }
    if (has_scheme(t)) {
        return "leave out the scheme, such as http://; HOST[:PORT] is expected";
    }
    if (has_separator(t)) {
        return "it has a blank or semicolon inside; separate endpoints with commas";
    }
    if (t.data[0] != '[' && count_colons(t) > 1) {
        return "an IPv6 address needs brackets, as in [::1]:7400";
    }
    const char *fault = NULL;
    const size_t host = host_size(t, &fault);
    fault = fault != NULL ? fault : check_port(t, host);
    if (fault != NULL) {
        return fault;
    }
    memcpy(ret_address, t.data, t.size);
    ret_address[t.size] = 0;
    if (host == t.size) {
        memcpy(ret_address + host, DEFAULT_PORT, sizeof DEFAULT_PORT);
    }
    return NULL;
}
