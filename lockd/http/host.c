/* SPDX-License-Identifier: Apache-2.0
 *
 * host.c -- see host.h.
 */
#include "lockd/http/host.h"

#include "libclient/shared/address/host_port.h"

#include <arpa/inet.h>
#include <string.h>
#include <strings.h>

/* The header without its port, and without the dot that may end a full name.  False: it is
 * malformed. */
static bool host_of(const char *header, char ret_host[ADDRESS_MAX])
{
    const struct host_port address = host_port_split(header, strlen(header));
    const size_t size = address.host_size;
    if (size == 0 || (header[0] == '[' && !address.bracketed) ||
        !host_port_copy_host(address, ret_host, ADDRESS_MAX)) {
        return false;
    }
    if (size > 1 && ret_host[size - 1] == '.') {
        ret_host[size - 1] = '\0';
    }
    return true;
}

static bool is_address(const char *host)
{
    uint8_t parsed[sizeof(struct in6_addr)];
    return inet_pton(AF_INET, host, parsed) == 1 || inet_pton(AF_INET6, host, parsed) == 1;
}

/* Is `host` the one in `address`, "host:port"? */
static bool is_host_of(const char *address, const char *host)
{
    char own[ADDRESS_MAX];
    uint16_t port = 0;
    return address_split(address, own, &port) && strcasecmp(own, host) == 0;
}

static bool is_configured(const struct config *config, const char *host)
{
    for (uint32_t i = 0; i < config->http.hosts_count; i++) {
        if (strcasecmp(config->http.hosts[i], host) == 0) {
            return true;
        }
    }
    for (uint32_t i = 0; i < config->listeners_count; i++) {
        if (is_host_of(config->listeners[i].advertise, host)) {
            return true;
        }
    }
    for (uint32_t i = 0; i < config->peers_count; i++) {
        if (config->peers[i].id == config->replica &&
            is_host_of(config->peers[i].address, host)) {
            return true;
        }
    }
    return is_host_of(config->http.listen, host);
}

bool http_host_allowed(const struct config *config, const struct tls_context *certificates,
                       const char *machine, const char *header)
{
    char host[ADDRESS_MAX];
    if (header == NULL) {
        return true;
    }
    return host_of(header, host) &&
           (is_address(host) || strcasecmp(host, "localhost") == 0 ||
            strcasecmp(host, machine) == 0 || is_configured(config, host) ||
            (certificates != NULL && tls_context_has_host(certificates, host)));
}
