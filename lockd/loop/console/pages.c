/* SPDX-License-Identifier: Apache-2.0
 *
 * pages.c -- collects what a page of the web console shows, and prints it.  Also knows where the
 * consoles of the other replicas are.
 */
#include "lockd/loop/console/internal.h"

#include "lease/znode/znode.h"
#include "lockd/os/clock.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

/* ---------------------------------------------------------------- addresses */

/* Replicas tell each other their addresses for each principal.  The address of the HTTP port has
 * this name, which no principal can have, so no client is ever sent there. */
#define HTTP_PORT_NAME "*"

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

static void print_url(const struct hello_client *port, const char *address,
                      char ret_url[LOOP_URL_MAX])
{
    snprintf(ret_url, LOOP_URL_MAX, "%s://%s/", port->tls ? "https" : "http", address);
}

void loop_announce_http(struct loop *l)
{
    const uint32_t at = l->config->listeners_count;
    struct hello_client port = {.principal = HTTP_PORT_NAME, .tls = l->config->http.tls.on};
    if (!public_address(l, port.address)) {
        return;
    }
    if (l->config->http.browse != CONFIG_BROWSE_NOBODY) {
        print_url(&port, port.address, l->console_url);
    }
    if (at < CONFIG_LISTENERS_MAX) {
        l->addresses[at] = port;
        l->addresses_count = at + 1;
    }
}

/* A page on loopback is of no use for a browser elsewhere. */
bool pages_can_open(const struct visit *visit, struct bytes url)
{
    struct bytes rest = url;
    const struct bytes scheme = group_cut(&rest, '/');
    char text[ADDRESS_MAX];
    struct address address;
    if ((!group_is_word(scheme, "http:") && !group_is_word(scheme, "https:")) ||
        group_cut(&rest, '/').size > 0 || rest.size == 0) {
        return false;
    }
    const struct bytes host = group_cut(&rest, '/');
    snprintf(text, sizeof text, "%.*s", (int)host.size, (const char *)host.data);
    return address_is_loopback(&visit->request->from) || !address_numeric(text, &address) ||
           !address_is_loopback(&address);
}

static const char *master_url(const struct visit *visit, paxos_id master,
                              char ret_url[LOOP_URL_MAX])
{
    for (int tls = 0; tls < 2 && master != 0; tls++) {
        const struct hello_client port = {.principal = HTTP_PORT_NAME, .tls = tls == 1};
        const char *address = peers_client_address(visit->console->loop->peers, master, &port);
        print_url(&port, address, ret_url);
        if (address[0] != '\0' && pages_can_open(visit, wire_word(ret_url))) {
            return ret_url;
        }
    }
    return NULL;
}

/* ------------------------------------------------------------------- search */

struct frame pages_frame(const struct visit *visit)
{
    const struct loop *l = visit->console->loop;
    struct frame frame = {.nonce = visit->answer->nonce,
                          .principal = visit->principal,
                          .identified = visit->identified,
                          .can_sign_in = visit->can_sign_in,
                          .has_views = l->config->http.browse != CONFIG_BROWSE_NOBODY,
                          .in_group = lease_group_map(service_state(l->service)) != NULL,
                          .has_znodes = znode_counts(service_state(l->service)).znodes > 0};
    /* A browser resolves links against the path as it has sent it. */
    const char *target = visit->request->target;
    for (size_t i = 1, end = strcspn(target, "?"); i < end; i++) {
        frame.depth += target[i] == '/';
    }
    return frame;
}

/* The result borrows the viewer. */
static struct view_source source_of(const struct visit *visit, struct service_viewer *ret_viewer)
{
    struct service *service = visit->console->loop->service;
    *ret_viewer = service_viewer(service, bytes_of(visit->principal, strlen(visit->principal)),
                                 visit->identified);
    return (struct view_source){.state = service_state(service),
                                .reader = service_reader(ret_viewer),
                                .is_operator = ret_viewer->is_operator,
                                .frame = pages_frame(visit),
                                .now_ms = clock_wall_ms()};
}

static void refuse_without_state(struct visit *visit)
{
    struct service_status status;
    service_status(visit->console->loop->service, clock_boottime_ms(), &status);
    if (status.paxos.stateless || status.paxos.role == PAXOS_FORMING || status.awaits_lists) {
        view_free(visit->view);
        visit->view = NULL;
        visit->answer->status = 503;
        visit->heading = "This replica has no state to show yet";
        visit->refusal = "The overview says what it is waiting for.";
    }
}

bool pages_search(struct visit *visit, uint64_t until_us)
{
    if (visit->view != NULL) {
        refuse_without_state(visit);
    }
    if (visit->view == NULL) {
        return false;
    }
    struct service_viewer viewer;
    const struct view_source source = source_of(visit, &viewer);
    const uint64_t begun_us = clock_thread_us();
    bool more = true;
    do {
        more = view_search(visit->view, &source);
    } while (more && clock_boottime_us() < until_us);
    visit->searched_us += clock_thread_us() - begun_us;
    return more && !(visit->searched_us >= CONSOLE_SEARCH_US && view_cut_short(visit->view));
}

struct view_needs pages_needs(const struct visit *visit)
{
    const bool is_overview = visit->refusal == NULL;
    return visit->view != NULL
               ? view_needs(visit->view)
               : (struct view_needs){.master = is_overview, .overview = is_overview};
}

/* ----------------------------------------------------------------- printing */

static void print_overview(struct visit *visit, const struct wire_status *own,
                           const struct briefing *briefing)
{
    const struct loop *l = visit->console->loop;
    char url[LOOP_URL_MAX];
    const struct page page = {
        .frame = pages_frame(visit),
        .status = briefing->status,
        .overview = briefing->overview,
        .trend = &briefing->trend,
        .own = briefing->status->replica != own->replica ? own : NULL,
        .master_url = master_url(visit, (paxos_id)own->master, url),
        .now_ms = clock_wall_ms(),
        .space = {.memory_limit = l->headroom.limit,
                  .memory_free = l->headroom.free,
                  .has_disk = l->report.free_bytes != UINT64_MAX,
                  .disk_free = l->report.free_bytes,
                  .disk_reserve = (uint64_t)l->config->disk_reserve_mib << 20,
                  .store = store_files(l->config->data_dir).bytes},
        .still = http_argument(visit->request, PAGE_STILL_QUERY) != NULL,
    };
    page_print(&visit->answer->body, &page);
}

static void print_view(struct visit *visit, const struct view_needs *needs,
                       const struct wire_status *own, const struct briefing *briefing)
{
    struct http_answer *answer = visit->answer;
    struct cells_reading reading = {.count = 0};
    struct service_viewer viewer;
    struct view_source source = source_of(visit, &viewer);
    cells_read(visit, needs, &reading);
    source.own = own;
    source.status = briefing->status;
    source.overview = briefing->overview;
    source.left_ms = briefing->left_ms;
    source.cells = reading.cells;
    source.cells_count = reading.count;
    const struct view_result result = view_print(visit->view, &source, &answer->body);
    cells_free(&reading);
    visitor_audit(visit, &result);
    answer->status = result.status;
    if (result.is_download) {
        answer->type = "application/octet-stream";
        answer->is_download = true;
    } else if (result.status == 303) {
        answer->location = answer->body;
        answer->body = (struct wire_buffer){.data = NULL};
    }
}

static void print_with_status(struct visit *visit)
{
    struct loop *l = visit->console->loop;
    const struct view_needs needs = pages_needs(visit);
    struct briefing briefing = {.status = NULL};
    struct service_status status;
    struct wire_reply own;
    visit->answer->body.failed |= needs.master && !briefing_read(visit, &needs, &briefing);
    service_status(l->service, clock_boottime_ms(), &status);
    gateway_reply(l->gateway, &(struct service_reply){.op = OP_CELL_STATUS, .status = &status},
                  visit->principal, &own);
    if (visit->answer->body.failed) {
        /* The connection ends. */
    } else if (visit->view != NULL) {
        print_view(visit, &needs, own.status, &briefing);
    } else {
        print_overview(visit, own.status, &briefing);
    }
    briefing_free(&briefing);
}

void pages_print(struct visit *visit)
{
    struct http_answer *answer = visit->answer;
    uint8_t nonce[(HTTP_NONCE_SIZE - 1) / 2];
    answer->type = FRAME_TYPE;
    if (getrandom(nonce, sizeof nonce, GRND_NONBLOCK) == (ssize_t)sizeof nonce) {
        hex_encode(nonce, sizeof nonce, answer->nonce);
    }
    if (visit->refusal == NULL) {
        print_with_status(visit);
        return;
    }
    const struct frame frame = pages_frame(visit);
    view_print_refusal(&answer->body, &frame, visit->heading, visit->refusal);
    if (visit->is_denied) {
        visitor_audit(
            visit, &(struct view_result){.status = answer->status, .method = OP_CLIENT_IDENTIFY});
    }
}
