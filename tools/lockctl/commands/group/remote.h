/* SPDX-License-Identifier: Apache-2.0
 *
 * remote.h -- connections to the masters of individual cells.
 *
 * The client library routes each request to the cell that stores the requested node.  `lockctl
 * group` can't use that, because it must address one particular cell, which may not even be in a
 * group yet.  A remote is a struct master with the rules of the group commands: which errors they
 * retry, how they word a refusal, and which exit code it has.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_GROUP_REMOTE_H
#define TOOLS_LOCKCTL_COMMANDS_GROUP_REMOTE_H

#include "libclient/shared/tls/credential.h"
#include "tools/lockctl/client/master.h"

/* The connection to one cell. */
struct remote;

struct remotes {
    const struct lockctl *ctl;
    struct remote *first;
};

void remotes_begin(struct remotes *all, const struct lockctl *ctl);
void remotes_end(struct remotes *all);

/* Returns the connection to a cell, and creates it if needed.  If remote_describe() has already
 * seen the cell with this id, that connection is reused, so that a local socket or port given by
 * the operator is used throughout.  Otherwise `endpoints` select the cell.  The result belongs to
 * `all`.  Returns NULL if the endpoints are malformed or memory runs out. */
struct remote *remote_find(struct remotes *all, uint64_t id, struct bytes endpoints);

/* The facts about a cell that remote_describe() takes from its master's status. */
struct remote_facts {
    uint64_t id;
    /* The cell's name.  The buffer holds one byte more than the longest valid name, so that an
     * overlong name is still rejected after it was truncated to fit. */
    char name[GROUP_NAME_MAX + 2];
    /* The client addresses of the cell's replicas, separated by commas.  As with `name`, the buffer
     * has a spare byte, so that an overlong list is still rejected after truncation. */
    char endpoints[GROUP_ENDPOINTS_MAX + 2];
    /* How many prepared cross-cell transactions hold locks in the cell, and the age of the
     * oldest. */
    uint64_t reservations, reserved_ms;
    char reserved_home[GROUP_NAME_MAX + 1];
};

/* Reads the cell's id, name and endpoints from its master.  Waits up to --timeout for the master to
 * answer.  Prints the reason if it fails. */
enum exit_code remote_describe(struct remote *r, struct remote_facts *ret_facts);

/* Checks that all of this connection's endpoints belong to the same cell.  Returns an endpoint at
 * which a different cell answers, or NULL if there is none.  Call remote_describe() first. */
const char *remote_foreign_endpoint(struct remote *r);

/* Asks all endpoints in parallel for up to `wait_ms`.  Returns true if one of them is the master of
 * the cell `id`, whatever answers at the others.  `ret_is_invalid`: a server there has a certificate
 * from the group's CA that isn't valid, so it can't be asked. */
bool remote_has_master(struct remote *r, uint64_t id, uint64_t wait_ms, bool *ret_is_invalid);

/* Sends a request to the cell's master, and retries across a fail-over for up to `wait_ms`, so the
 * request may be executed more than once.  The reply is valid until the next call.  Returns false
 * if no master gave a final answer; remote_trouble() then has the reason. */
bool remote_call(struct remote *r, struct wire_request *request, uint64_t wait_ms,
                 struct wire_reply *ret_reply);

/* Like remote_call(), but retries for up to --timeout even if all replicas are down, and prints the
 * reason if it fails.  EXIT_DONE means that a reply came, which may be an error reply. */
enum exit_code remote_ask(struct remote *r, struct wire_request *request,
                          struct wire_reply *ret_reply);

/* Prints a cell's error reply, with advice on what to do next, and returns the matching exit
 * code.  It may send a request, which invalidates `reply`. */
enum exit_code remote_refused(const struct remote *r, const struct wire_reply *reply);

/* Chooses whether requests to this cell present the operator's credential.  A joining cell doesn't
 * know the credential until it has the group's ACLs; until then, the TLS certificate or the port
 * identifies the operator.  Returns false if out of memory. */
bool remote_use_credential(struct remote *r, bool uses);
bool remote_withholds_credential(const struct remote *r);
/* Returns the id of the operator's credential, or 0 if the operator has none. */
uint64_t remote_credential_id(const struct remote *r);

const char *remote_endpoints(const struct remote *r);
/* Returns why the last request to this cell failed, or "" if it didn't. */
const char *remote_trouble(const struct remote *r);
/* Returns true if connecting to the cell failed for a reason that no retry can fix, such as a
 * rejected TLS certificate. */
bool remote_is_refused(const struct remote *r);
/* Returns true if the last request failed although the cell may be running: because of TLS,
 * --only-given, too many connections, or a shortage in the cell. */
bool remote_is_obstructed(const struct remote *r);
/* Prints the reason for that.  `name` is the cell's, or empty. */
void remote_report_obstruction(const struct remote *r, struct bytes name);

static inline struct wire_request remote_request(enum operation method)
{
    return (struct wire_request){
        .method = method, .if_generation = LEASE_ANY, .if_instance = LEASE_ANY};
}

static inline struct bytes bytes_of_text(const char *text)
{
    return bytes_of(text, strlen(text));
}

/* Does any replica at these endpoints respond at once, if only to refuse this client? */
bool remote_responds(const struct remotes *all, const char *endpoints);

#endif
