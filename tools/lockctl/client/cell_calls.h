/* SPDX-License-Identifier: Apache-2.0
 *
 * cell_calls.h -- requests of the protocol to a cell's master, or to a chosen replica.
 *
 * Operators need the status of every replica, above all when there is no master.  So there is a
 * raw client of liblockd for each endpoint, and one that finds the master.
 */
#ifndef TOOLS_LOCKCTL_CLIENT_CELL_CALLS_H
#define TOOLS_LOCKCTL_CLIENT_CELL_CALLS_H

#include "libclient/driver/raw.h"
#include "tools/lockctl/lockctl.h"
#include "tools/lockctl/output/text.h"

enum {
    CELL_ENDPOINTS_MAX =
        ENGINE_ENDPOINTS_MAX,             /* Given by the user, or learned from replicas. */
    CELL_MASTER = CELL_ENDPOINTS_MAX + 1, /* In place of an endpoint: wherever it is. */
    CELL_ADDRESS_MAX = ENGINE_ADDRESS_MAX,
    CELL_WHY_MAX = ENGINE_ERROR_TEXT_MAX,
    CELL_PATIENCE_MS = 1000, /* For a replica's reply, if the command can do without it. */
};

struct cell;

/* Connects with the options of `ctl`, which is borrowed.  NULL: the endpoints are malformed, or
 * out of memory. */
struct cell *cell_new(const struct lockctl *ctl, const char *endpoints, bool with_credential);
void cell_free(struct cell *c);

/* Call it if the endpoints come from a group's map.  With --only-given, every request is then
 * refused. */
void cell_set_from_map(struct cell *c);

/* First those that the user gave, then those that cell_learn() and cell_add_relay() have added. */
size_t cell_endpoint_count(const struct cell *c);
size_t cell_given_count(const struct cell *c);
const char *cell_endpoint(const struct cell *c, size_t endpoint);

/* Adds the members' addresses to the endpoints, except with --only-given. */
void cell_learn(struct cell *c, const struct wire_status *status);

/* Adds a *relay*: one more connection to the address of `endpoint`.  Behind a load balancer, it
 * may reach any replica.  False: there are too many endpoints. */
bool cell_add_relay(struct cell *c, size_t endpoint);
bool cell_is_relay(const struct cell *c, size_t endpoint);

/* From now on, a relay asks to be forwarded.  The master then answers its requests or, if
 * forwarding fails, the replica that it has reached. */
void cell_set_forwarded(struct cell *c, size_t relay, bool forwarded);

/* Renumbers the learned endpoints, so no request may be under way. */
void cell_drop_relays(struct cell *c);

/* Has the user given a local socket first? */
bool cell_is_local(const struct cell *c);

enum cell_outcome {
    CELL_NOT_SENT, /* It was not executed. */
    CELL_LOST,     /* It was sent, and may have been executed. */
    CELL_ANSWERED, /* The reply is a result or an error. */
};

/* Sends a request, and waits for the reply.  A request to CELL_MASTER waits for a master until
 * the deadline, unless that is hopeless.  The reply is valid until the next one from any
 * endpoint; if there is none, see cell_trouble(). */
enum cell_outcome cell_call(struct cell *c, size_t endpoint, const struct wire_request *request,
                            uint64_t deadline_ms, struct wire_reply *ret_reply);

/* The same in steps, for several endpoints in parallel.  The request is borrowed until
 * cell_end(), which abandons it if it is still under way.  cell_await() returns an endpoint
 * whose request is over; CELL_ENDPOINTS_MAX: none by `until_ms`, or none was begun. */
void cell_begin(struct cell *c, size_t endpoint, const struct wire_request *request,
                uint64_t deadline_ms);
size_t cell_await(struct cell *c, uint64_t until_ms);
enum cell_outcome cell_end(struct cell *c, size_t endpoint, struct wire_reply *ret_reply);

/* The line that the last reply was parsed from, valid as long as the reply. */
struct bytes cell_reply_line(const struct cell *c);

/* Why the last request got no reply; empty: it got one.  For CELL_MASTER it begins with the
 * address that has failed. */
const char *cell_trouble(const struct cell *c, size_t endpoint);

/* Is the reason one that a retry doesn't remove, such as a certificate? */
bool cell_is_refused(const struct cell *c, size_t endpoint);

/* Is the reason a certificate from a trusted CA, which has expired or is invalid otherwise? */
bool cell_has_invalid_certificate(const struct cell *c, size_t endpoint);

/* Is the reason a response, such as "too many connections", which shows that a server runs? */
bool cell_was_turned_away(const struct cell *c, size_t endpoint);

/* Is the reason that this machine has no route to the endpoint? */
bool cell_is_unroutable(const struct cell *c, size_t endpoint);

/* If TLS failed at an endpoint: the options that would help, as the end of a message that begins
 * with "; ", and otherwise "".  The trouble of CELL_MASTER already includes this advice. */
const char *cell_tls_advice(const struct cell *c, size_t endpoint);

/* Whether TLS failed at an endpoint because of either side's certificate. */
bool cell_has_certificate_fault(const struct cell *c, size_t endpoint);

/* Makes a new client add that advice to its own messages about TLS. */
void add_tls_advice(struct lockd_client *client);

/* If the user has given a follower's local socket, requests to CELL_MASTER go to the master's
 * port if that lets the client in.  The client has another principal there.  Returns "replica N
 * at ADDRESS" once that has happened; otherwise "". */
const char *cell_detour(const struct cell *c);

/* Receives the master's notifications, each borrowed until this returns.  The end of the
 * connection is a WIRE_WATCH_END. */
typedef void cell_notified(void *context, const struct wire_notification *notification);
void cell_set_notified(struct cell *c, cell_notified *notified, void *context);

#endif
