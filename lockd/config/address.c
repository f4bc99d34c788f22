/* SPDX-License-Identifier: Apache-2.0
 *
 * address.c -- see address.h.
 */
#include "lockd/config/address.h"

#include "libclient/shared/address/host_port.h"
#include "libclient/shared/address/resolve.h"

#include <arpa/inet.h>
#include <assert.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>

bool address_split(const char *text, char ret_host[ADDRESS_MAX], uint16_t *ret_port)
{
    const size_t size = strlen(text);
    const struct host_port address = host_port_split(text, size);
    if (size >= ADDRESS_MAX || address.port == HOST_PORT_NONE || address.padded ||
        address.host_size == 0 || !host_port_is_printable(address, "[]/\"\\")) {
        return false;
    }
    *ret_port = (uint16_t)address.port;
    return host_port_copy_host(address, ret_host, ADDRESS_MAX);
}

static int look_up(const char *text, int flags, struct address *ret_address)
{
    char host[ADDRESS_MAX];
    uint16_t port = 0;
    if (!address_split(text, host, &port)) {
        return EAI_NONAME;
    }
    struct addrinfo *found = NULL;
    const int rc = resolve_blocking(text, flags, &found);
    if (rc != 0) {
        return rc;
    }
    *ret_address = (struct address){.size = found->ai_addrlen};
    memcpy(&ret_address->storage, found->ai_addr, found->ai_addrlen);
    freeaddrinfo(found);
    return 0;
}

bool address_numeric(const char *text, struct address *ret_address)
{
    return look_up(text, AI_NUMERICHOST, ret_address) == 0;
}

int address_lookup(const char *text, struct address *ret_address)
{
    return look_up(text, /* flags= */ 0, ret_address);
}

/* A port on [::] also accepts IPv4 clients, and reports them as ::ffff:A.B.C.D. */
static bool as_ipv4(const struct address *address, struct sockaddr_in *ret_in)
{
    struct sockaddr_in6 in6;
    memcpy(&in6, &address->storage, sizeof in6);
    if (in6.sin6_family == AF_INET6 && IN6_IS_ADDR_V4MAPPED(&in6.sin6_addr)) {
        *ret_in = (struct sockaddr_in){.sin_family = AF_INET, .sin_port = in6.sin6_port};
        memcpy(&ret_in->sin_addr, &in6.sin6_addr.s6_addr[12], sizeof ret_in->sin_addr);
    } else {
        memcpy(ret_in, &address->storage, sizeof *ret_in);
    }
    return ret_in->sin_family == AF_INET;
}

void address_format(const struct address *address, char ret_text[ADDRESS_MAX])
{
    static_assert(ADDRESS_MAX >= INET6_ADDRSTRLEN + sizeof "[]:65535",
                  "the longest numeric address fits");
    char host[INET6_ADDRSTRLEN] = "?";
    struct sockaddr_in in;
    if (as_ipv4(address, &in)) {
        inet_ntop(AF_INET, &in.sin_addr, host, sizeof host);
        snprintf(ret_text, ADDRESS_MAX, "%s:%u", host, ntohs(in.sin_port));
    } else if (address->storage.ss_family == AF_INET6) {
        struct sockaddr_in6 in6;
        memcpy(&in6, &address->storage, sizeof in6);
        inet_ntop(AF_INET6, &in6.sin6_addr, host, sizeof host);
        snprintf(ret_text, ADDRESS_MAX, "[%s]:%u", host, ntohs(in6.sin6_port));
    } else {
        snprintf(ret_text, ADDRESS_MAX,
                 address->storage.ss_family == AF_UNIX ? "local socket" : "?");
    }
}

bool address_is_loopback(const struct address *address)
{
    struct sockaddr_in in;
    if (as_ipv4(address, &in)) {
        return ntohl(in.sin_addr.s_addr) >> IN_CLASSA_NSHIFT == IN_LOOPBACKNET;
    }
    struct sockaddr_in6 in6;
    memcpy(&in6, &address->storage, sizeof in6);
    return address->storage.ss_family != AF_INET6 || IN6_IS_ADDR_LOOPBACK(&in6.sin6_addr);
}

bool address_is_wildcard(const char *text)
{
    struct address address;
    if (!address_numeric(text, &address)) {
        return false;
    }
    if (address.storage.ss_family == AF_INET) {
        struct sockaddr_in in;
        memcpy(&in, &address.storage, sizeof in);
        return in.sin_addr.s_addr == htonl(INADDR_ANY);
    }
    struct sockaddr_in6 in6;
    memcpy(&in6, &address.storage, sizeof in6);
    return memcmp(&in6.sin6_addr, &in6addr_any, sizeof in6addr_any) == 0;
}
