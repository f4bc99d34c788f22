/* SPDX-License-Identifier: Apache-2.0
 *
 * cells.c -- connects the event loop to the other cells of a group: sends the service's
 * two-phase commit messages, passes incoming ones to the service, and reads the other cells' maps.
 *
 * Each direction has its own connection, to the receiver's client port.  The reply to a message is
 * only a receipt; an answer, such as a vote, travels over the opposite connection.  If TLS or
 * authorisation fails on that connection, the receipt reports it.  Otherwise the sender would wait
 * for the answer without ever learning the cause.
 */
#include "lockd/loop/internal.h"

#include "lockd/audit/twophase.h"
#include "lockd/os/clock.h"
#include "lockd/os/trace.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum { ENVELOPE_BYTES = 1024 }; /* Upper bound for the JSON around a message. */

/* Messages are binary, so they are sent in base64, which takes 4 bytes for every 3. */
static_assert((TWOPHASE_MESSAGE_MAX + 2) / 3 * 4 + ENVELOPE_BYTES <= WIRE_LINE_MAX,
              "each message fits into a line");

/* ------------------------------------------------------------------- sending */

static const struct group_map *map_of_master(void *context)
{
    const struct loop *l = context;
    struct paxos_status status;
    paxos_status(service_paxos(l->service), l->polled_ms, &status);
    return status.role == PAXOS_MASTER ? lease_group_map(service_state(l->service)) : NULL;
}

/* Returns whether an endpoint in the comma-separated list ends with `suffix` or, if `exact`, is
 * equal to it. */
static bool has_endpoint(struct bytes endpoints, const char *suffix, bool exact)
{
    const size_t size = strlen(suffix);
    for (size_t from = 0, at = 0; at <= endpoints.size; at++) {
        if (at < endpoints.size && endpoints.data[at] != ',') {
            continue;
        }
        if ((exact ? at - from == size : at - from >= size) &&
            memcmp(endpoints.data + at - size, suffix, size) == 0) {
            return true;
        }
        from = at + 1;
    }
    return false;
}

/* The map may spell the host differently, or predate this replica, so a matching port number is
 * accepted if no address matches.  If nothing matches, returns 0. */
uint32_t loop_port_in_map(const struct loop *l)
{
    const struct group_map *map = lease_group_map(service_state(l->service));
    const struct bytes name = bytes_of(l->config->cell, strlen(l->config->cell));
    const struct group_cell *own = map == NULL ? NULL : group_cell_by_name(map, name);
    uint32_t port = 0;
    for (uint32_t i = l->addresses_count; own != NULL && i-- > 0;) {
        const char *address = l->addresses[i].address;
        const char *number = strrchr(address, ':');
        if (has_endpoint(own->endpoints, address, /* exact= */ true)) {
            return i;
        }
        port =
            number != NULL && has_endpoint(own->endpoints, number, /* exact= */ false) ? i : port;
    }
    return port;
}

bool loop_port_reaches_cells(const struct loop *l, uint32_t port)
{
    const struct group_map *map = lease_group_map(service_state(l->service));
    return map != NULL && map->cells_count > 1 && !l->config->other_cells.has_tls &&
           l->config->listeners[port].tls.ca[0] != '\0' && port == loop_port_in_map(l);
}

struct route_access loop_route_access(void *context)
{
    const struct loop *l = context;
    const struct config_other_cells *config = &l->config->other_cells;
    struct route_access access = {.self = l->config->cell,
                                  .certificates = l->files->other_cells,
                                  .tls_name = config->tls_name,
                                  .credential = config->credential};
    if (!config->has_tls) {
        const uint32_t port = loop_port_in_map(l);
        access.certificates = l->ports[port].certificates;
        if (access.certificates != NULL && l->config->listeners[port].tls.ca[0] == '\0') {
            access.obstacle = "this replica's port has \"tls\" without \"ca\", so it can't "
                              "verify certificates; set \"other_cells\" in lockd.conf(5)";
        }
    }
    return access;
}

static void on_failed(void *context, uint64_t cell, bool refused, const char *why)
{
    const struct loop *l = context;
    service_relay_failed(l->service, clock_boottime_ms(), cell, refused, why);
}

void loop_send_relays(struct loop *l, const struct service_output *out)
{
    const struct routes_handler handler = {.map = map_of_master,
                                           .access = loop_route_access,
                                           .failed = on_failed,
                                           .failed_event = "relay.failed",
                                           .works_event = "relay.works",
                                           .context = l};
    const struct group_map *map = lease_group_map(service_state(l->service));
    l->routes = l->routes != NULL ? l->routes : routes_new(l->ev, &handler);
    if (l->routes == NULL || map == NULL) {
        return;
    }
    for (uint32_t i = 0; i < out->relays_count; i++) {
        const struct group_cell *to = group_cell_by_id(map, out->relays[i].cell);
        if (to != NULL) {
            routes_send(l->routes, to, out->relays[i].message);
        }
    }
    routes_flush(l->routes);
}

/* ---------------------------------------------------------------------- maps */

static void on_map_read(void *context, uint64_t cell, uint32_t tag, struct bytes map)
{
    (void)tag;
    const struct loop *l = context;
    if (map.size == 0) {
        return;
    }
    if (lease_group_is_given_up_by(service_state(l->service), map)) {
        trace_event(TRACE_WARN, "group.given_up",
                    trace_text("reason", "the group has removed this cell as lost, so it serves "
                                         "no name any more; see `lockctl health`"));
    }
    service_map_read(l->service, clock_boottime_ms(), cell, map);
}

void loop_read_maps(struct loop *l)
{
    const struct routes_handler handler = {.map = map_of_master,
                                           .access = loop_route_access,
                                           .answered = on_map_read,
                                           .failed_event = "map_check.failed",
                                           .works_event = "map_check.works",
                                           .context = l};
    const struct route_question read = {.method = OP_NODE_GET, .max_age_ms = SERVICE_MAP_READ_MS};
    const struct group_map *map = lease_group_map(service_state(l->service));
    l->map_routes = l->map_routes != NULL ? l->map_routes : routes_new(l->ev, &handler);
    if (l->map_routes == NULL) {
        return;
    }
    for (uint32_t i = 0; i < map->cells_count; i++) {
        if (!group_is_word(map->cells[i].name, l->config->cell)) {
            routes_ask(l->map_routes, &map->cells[i], &read);
        }
    }
    routes_flush(l->map_routes);
}

/* ------------------------------------------------------------------- waiting */

void loop_log_waiting(struct loop *l, uint64_t now_ms)
{
    const bool is_waiting = service_gate(l->service, now_ms) == SERVICE_WAITING;
    struct service_status status;
    if (is_waiting == l->logged_waiting) {
        return;
    }
    service_status(l->service, now_ms, &status);
    if (status.report.group_waiting &&
        status.waiting_ms > SERVICE_DOUBT_MS + STEWARD_DOUBT_TICK_MS) {
        trace_event(TRACE_WARN, "group.waiting",
                    trace_text("reason", "the cell was down, and serves no client until another "
                                         "cell confirms that it is still a member"),
                    trace_text("advice", "start the other cells; or, only if nobody has begun to "
                                         "remove or replace this cell: lockctl group confirm"));
        l->logged_waiting = true;
    } else if (!is_waiting) {
        trace_event(TRACE_INFO, "group.wait_ended", trace_text("cell", l->config->cell));
        l->logged_waiting = false;
    }
}

const char *loop_line_warning(const struct loop *l)
{
    static char text[LOOP_WARNING_MAX]; /* Only the loop's thread asks for warnings. */
    const struct lease_state *state = service_state(l->service);
    const uint64_t revision = lease_position(state).revision;
    if (lease_group_map(state) == NULL || !group_is_over_line(revision, clock_wall_ms())) {
        return NULL;
    }
    /* The number leaves room for 2^41 further writes, and is rounded so that the text is stable. */
    snprintf(text, sizeof text,
             "the group's fencing tokens are ahead of the clock, so a restore of the group would "
             "lower them; check the clocks, or else note this option for the next `lockctl group` "
             "that readmits or gives up a cell: --above %" PRIu64,
             ((revision >> 40) + 3) << 40);
    return text;
}

static bool map_lists_own_port(const struct loop *l)
{
    const struct bytes name = bytes_of(l->config->cell, strlen(l->config->cell));
    const struct group_cell *own =
        group_cell_by_name(lease_group_map(service_state(l->service)), name);
    return own != NULL && has_endpoint(own->endpoints, l->addresses[loop_port_in_map(l)].address,
                                       /* exact= */ true);
}

/* Cells that wait for each other couldn't ask through balancers that had dropped them all.  The
 * same goes for the command that readmits a restored cell. */
bool loop_is_out_of_group(const struct loop *l, uint64_t now_ms)
{
    const enum service_gate gate = service_gate(l->service, now_ms);
    return gate == SERVICE_GIVEN_UP || (gate == SERVICE_WAITING && map_lists_own_port(l));
}

/* ----------------------------------------------------------------- receiving */

/* If the client is a replica that has authenticated with its certificate, returns the replica name
 * in that certificate, even if the setting `identities` maps it to a different principal.  Returns
 * NULL for any other client, including one that has identified itself with a credential. */
static const char *replica_name(struct loop *l, uint64_t client)
{
    const struct identity *identity = identities_find(clients_identities(l->clients), client);
    return identity != NULL && !identity->by_credential && identity->replica[0] != '\0'
               ? identity->replica
               : NULL;
}

static bool reads_map(const struct loop *l, const struct wire_request *request)
{
    const struct bytes name = request->name;
    return request->method == OP_NODE_GET && request->level == WIRE_STALE &&
           group_is_word(name, "/ls/local/" GROUP_FILE) &&
           lease_group_map(service_state(l->service)) != NULL;
}

static bool may_order(const struct loop *l, const char *name, const struct wire_request *request)
{
    struct group_order order;
    const bool decoded =
        group_order_decode(request->content, &order);
    return (decoded && group_is_question(&order)) ||
           (service_is_replica(l->service, bytes_of(name, strlen(name))) &&
            !(decoded && order.step == GROUP_CONFIRM));
}

/* A replica of any cell may read the map and ask the question, because a lost cell must be able to
 * learn of its removal.  Only an operator may confirm a cell.
 * The service gets the request from root, because a replica's name may be too long for a principal.
 * Reads and queries arrive every second, so only orders are audited. */
bool loop_take_from_replica(struct loop *l, uint64_t now_ms, uint64_t client, uint64_t tag,
                            const struct wire_request *request)
{
    const bool is_order = request->method == OP_GROUP_ORDER || request->method == OP_GROUP_QUERY;
    const char *name = is_order || reads_map(l, request) ? replica_name(l, client) : NULL;
    if (name == NULL || (is_order && !may_order(l, name, request))) {
        return false;
    }
    if (request->method == OP_GROUP_ORDER) {
        audit_request(l->audit, client, tag, name, request);
    } else {
        audit_ignore(l->audit, client, tag, request);
    }
    struct wire_request completed;
    gateway_request(l->gateway, request, wire_caller_of(client, tag, LEASE_ROOT), &completed);
    service_request(l->service, now_ms, &completed);
    return true;
}

/* Adds the reason to a reply that refuses another cell's message.  The reply may point into
 * `text`. */
static void explain(const struct loop *l, const char *principal, struct service_reply *reply,
                    char text[LOOP_WARNING_MAX])
{
    struct paxos_status status;
    if (reply->outcome == SERVICE_NOT_MASTER) {
        paxos_status(service_paxos(l->service), l->polled_ms, &status);
        reply->master = status.master;
    } else if (reply->outcome == SERVICE_REFUSED) {
        snprintf(text, LOOP_WARNING_MAX,
                 "the principal \"%s\" is neither a replica of the group nor an administrator",
                 principal);
        reply->rc = LEASE_DENIED;
        reply->detail = text;
    } else if (reply->outcome == SERVICE_NOT_POSSIBLE) {
        reply->detail =
            "some of its replicas are too old for cross-cell transactions; upgrade them";
    } else {
        reply->outcome = SERVICE_BAD_ORDER;
        reply->detail = "the content isn't a valid message from another cell of the group";
    }
}

void loop_take_relay(struct loop *l, uint64_t now_ms, uint64_t client, uint64_t tag,
                     const struct wire_request *request)
{
    const char *replica = replica_name(l, client);
    if (replica == NULL && loop_identify(l, client, tag, request)) {
        return;
    }
    const char *principal = replica != NULL ? replica : clients_principal(l->clients, client);
    const struct bytes content = request->content;
    struct service_reply reply = {.op = OP_GROUP_RELAY};
    struct twophase_message message;
    struct wire_reply wire;
    char text[LOOP_WARNING_MAX];
    reply.outcome =
        service_relayed(l->service, now_ms, bytes_of(principal, strlen(principal)), content);
    if (reply.outcome != SERVICE_DONE) {
        explain(l, principal, &reply, text);
        audit_request(l->audit, client, tag, principal, request);
    } else if (twophase_message_decode(content, &message)) {
        audit_twophase(l->audit, client, principal, service_state(l->service), &message);
        reply.detail = routes_heard(l->routes, message.from);
        reply.outcome = reply.detail != NULL ? SERVICE_NOT_POSSIBLE : SERVICE_DONE;
    }
    gateway_reply(l->gateway, &reply, clients_port_principal(l->clients, client), &wire);
    loop_reply(l, client, tag, &wire);
}
