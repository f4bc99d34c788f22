/* SPDX-License-Identifier: Apache-2.0
 *
 * page.c -- collects what the operator's page shows, and finds the page of the master.
 */
#include "lockd/loop/internal.h"

#include "lockd/http/page/page.h"
#include "lockd/os/clock.h"

#include <stdio.h>
#include <string.h>

/* Replicas tell each other their addresses for each principal.  The address of the HTTP port has
 * this name, which no principal can have, so no client is ever sent there. */
static const struct hello_client http_port = {.principal = "*"};

/* An address that others can use.  False: only the port is known. */
static bool public_address(const struct loop *l, char ret_address[ADDRESS_MAX])
{
    char listen[ADDRESS_MAX], host[ADDRESS_MAX], unused[ADDRESS_MAX];
    uint16_t port = 0, other = 0;
    http_address(l->http, listen);
    if (!address_is_wildcard(listen)) {
        memcpy(ret_address, listen, ADDRESS_MAX);
        return true;
    }
    const bool known = address_split(listen, unused, &port) &&
                       address_split(l->addresses[0].address, host, &other);
    const bool is_ipv6 = strchr(host, ':') != NULL;
    return known && snprintf(ret_address, ADDRESS_MAX, is_ipv6 ? "[%s]:%u" : "%s:%u", host,
                             port) < ADDRESS_MAX;
}

void loop_announce_http(struct loop *l)
{
    const uint32_t at = l->config->listeners_count;
    if (l->http != NULL && at < CONFIG_LISTENERS_MAX &&
        public_address(l, l->addresses[at].address)) {
        memcpy(l->addresses[at].principal, http_port.principal, sizeof http_port.principal);
        l->addresses_count = at + 1;
    }
}

/* A page on loopback is of no use for a browser elsewhere. */
static const char *master_url(const struct loop *l, paxos_id master, bool from_here,
                              char ret_url[PAGE_URL_MAX])
{
    const char *text = master == 0 ? "" : peers_client_address(l->peers, master, &http_port);
    struct address address;
    if (text[0] == '\0' ||
        (!from_here && address_numeric(text, &address) && address_is_loopback(&address))) {
        return NULL;
    }
    snprintf(ret_url, PAGE_URL_MAX, "http://%s/", text);
    return ret_url;
}

void loop_put_page(struct loop *l, const struct http_request *request, struct wire_buffer *out)
{
    const char *principal = l->config->http.principal;
    const struct bytes name = bytes_of(principal, strlen(principal));
    const uint64_t now_ms = clock_wall_ms();
    struct service_status status;
    struct wire_reply replies[2];
    char url[PAGE_URL_MAX];
    service_status(l->service, clock_boottime_ms(), &status);
    gateway_reply(l->gateway, &(struct service_reply){.op = OP_CELL_STATUS, .status = &status},
                  principal, &replies[0]);
    const bool has_state = !status.paxos.stateless;
    if (has_state) {
        gateway_reply(l->gateway,
                      &(struct service_reply){.op = OP_CELL_OVERVIEW,
                                              .overview = service_overview(
                                                  l->service, now_ms, name, PAGE_ROWS_MAX + 1)},
                      principal, &replies[1]);
    }
    const struct page page = {
        .status = replies[0].status,
        .overview = has_state ? replies[1].overview : NULL,
        .principal = principal,
        .master_url = status.paxos.serving
                          ? NULL
                          : master_url(l, status.paxos.master, request->from_here, url),
        .now_ms = now_ms,
        .space = {.memory_limit = l->headroom.limit,
                  .memory_free = l->headroom.free,
                  .has_disk = l->report.free_bytes != UINT64_MAX,
                  .disk_free = l->report.free_bytes,
                  .disk_reserve = (uint64_t)l->config->disk_reserve_mib << 20,
                  .store = store_files(l->config->data_dir).bytes},
        .still = request->still,
    };
    page_print(out, &page);
}
