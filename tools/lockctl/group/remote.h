/* SPDX-License-Identifier: Apache-2.0
 *
 * remote.h -- connections to the masters of several cells.
 *
 * liblockd would route a request to the cell that has its name.  `lockctl group` must reach one
 * particular cell, also one that is in no group yet.
 */
#ifndef TOOLS_LOCKCTL_GROUP_REMOTE_H
#define TOOLS_LOCKCTL_GROUP_REMOTE_H

#include "libclient/shared/tls/credential.h"
#include "lease/api/group_map.h"
#include "tools/lockctl/client/cell_status.h"

/* One cell. */
struct remote;

struct remotes {
    const struct lockctl *ctl;
    struct remote *first;
};

void remotes_begin(struct remotes *all, const struct lockctl *ctl);
void remotes_end(struct remotes *all);

/* The cell with this id if remote_describe() has found it, so that an operator's local socket
 * or port is used throughout.  Else the cell at these endpoints.  It belongs to `all`.  NULL:
 * the endpoints are malformed, or out of memory. */
struct remote *remote_find(struct remotes *all, uint64_t id, struct bytes endpoints);

/* What a cell's master reports. */
struct remote_facts {
    uint64_t id;
    char name[GROUP_NAME_MAX + 2];           /* Cut if it is too long for a group. */
    char endpoints[GROUP_ENDPOINTS_MAX + 2]; /* The members' client addresses; the same. */
    uint64_t reservations, reserved_ms;      /* As in its status. */
    char reserved_home[GROUP_NAME_MAX + 1];
};

/* Waits up to --timeout for a master.  Prints why if it fails. */
enum exit_code remote_describe(struct remote *r, struct remote_facts *ret_facts);

/* An endpoint of a described cell at which another cell answers; NULL: there is none. */
const char *remote_foreign_endpoint(struct remote *r);

/* Sends a request to the master, and follows a fail-over for up to `wait_ms`.  The request may
 * be executed more than once.  The reply is valid until the next call.  False: no master has
 * given a lasting answer; see remote_trouble(). */
bool remote_call(struct remote *r, struct wire_request *request, uint64_t wait_ms,
                 struct wire_reply *ret_reply);

/* The same, but it waits up to --timeout also for replicas that are down, and prints why if it
 * fails.  The reply may be an error. */
enum exit_code remote_ask(struct remote *r, struct wire_request *request,
                          struct wire_reply *ret_reply);

/* Prints an error reply with the next step, and returns the exit code. */
enum exit_code remote_refused(const struct remote *r, const struct wire_reply *reply);

/* A new cell doesn't know the operator's credential until it has the group's ACLs.  Until then
 * the operator has the principal of the certificate or port.  False: out of memory. */
bool remote_use_credential(struct remote *r, bool uses);
bool remote_withholds_credential(const struct remote *r);
uint64_t remote_credential_id(const struct remote *r); /* 0: the operator has none. */

const char *remote_endpoints(const struct remote *r);
const char *remote_trouble(const struct remote *r); /* Of the last call; empty: none. */
bool remote_is_refused(const struct remote *r);     /* The cell hasn't let this client in. */

static inline struct wire_request remote_request(enum operation method)
{
    return (struct wire_request){
        .method = method, .if_generation = WIRE_ANY, .if_instance = WIRE_ANY};
}

static inline struct bytes bytes_of_text(const char *text)
{
    return bytes_of(text, strlen(text));
}

#endif
