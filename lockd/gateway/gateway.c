/* SPDX-License-Identifier: Apache-2.0
 *
 * gateway.c -- translates replies; see gateway.h.
 */
#include "lockd/gateway/internal.h"

#include "paxos/base/min_max.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct gateway *gateway_new(const struct gateway_config *config)
{
    struct gateway *g = calloc(1, sizeof *g);
    if (g == NULL) {
        return NULL;
    }
    g->config = *config;
    if (!gateway_make_key(g)) {
        free(g);
        return NULL;
    }
    return g;
}

void gateway_free(struct gateway *g)
{
    free(g);
}

/* ------------------------------------------------------------------- errors */

enum wire_error gateway_refusal(enum lease_rc rc)
{
    switch (rc) {
    case LEASE_OK:
        return WIRE_OK;
    case LEASE_NO_NODE:
    case LEASE_NO_PARENT:
        return WIRE_NO_NODE;
    case LEASE_EXISTS:
        return WIRE_EXISTS;
    case LEASE_CONFLICT:
        return WIRE_CONFLICT;
    case LEASE_NOT_EMPTY:
        return WIRE_NOT_EMPTY;
    case LEASE_NOT_A_FILE:
    case LEASE_NOT_A_DIRECTORY:
        return WIRE_WRONG_KIND;
    case LEASE_STALE_INSTANCE:
        return WIRE_STALE_HANDLE;
    case LEASE_IS_ROOT:
    case LEASE_BAD_PATH:
    case LEASE_SEVERAL_TOP_NAMES:
        return WIRE_BAD_NAME;
    case LEASE_LIMIT:
    case LEASE_OUTCOMES_FULL:
    case LEASE_QUOTA:
        return WIRE_OVERLOADED;
    case LEASE_TOO_LARGE:
        return WIRE_TOO_LARGE;
    case LEASE_NO_SESSION:
        return WIRE_SESSION_EXPIRED;
    case LEASE_LOCKED:
        return WIRE_LOCKED;
    case LEASE_NOT_HELD:
        return WIRE_NOT_HELD;
    case LEASE_OWNED:
    case LEASE_OTHER_PLACES:
        return WIRE_CONFLICT;
    case LEASE_CANCELLED:
        return WIRE_CANCELLED;
    case LEASE_ACKNOWLEDGED:
        return WIRE_UNKNOWN_OUTCOME;
    case LEASE_OLD_EPOCH:
        return WIRE_OLD_EPOCH;
    case LEASE_DENIED:
        return WIRE_DENIED;
    case LEASE_LOCK_DELAY:
        return WIRE_LOCK_DELAY;
    case LEASE_NO_ACL:
        return WIRE_NO_ACL;
    case LEASE_MOVED:
        return WIRE_MOVED;
    case LEASE_PAUSED:
        return WIRE_PAUSED;
    case LEASE_WAITING:
        break; /* Not a refusal: the service replies when the wait is over. */
    }
    assert(false && "lease/ has no other refusal");
    return WIRE_UNAVAILABLE;
}

/* True if the wire error stands for several refusals, so that only the message can tell them
 * apart. */
static bool needs_message(enum lease_rc rc)
{
    return rc == LEASE_NO_PARENT || rc == LEASE_NOT_A_FILE || rc == LEASE_NOT_A_DIRECTORY ||
           rc == LEASE_IS_ROOT || rc == LEASE_LIMIT || rc == LEASE_OUTCOMES_FULL ||
           rc == LEASE_OWNED || rc == LEASE_ACKNOWLEDGED || rc == LEASE_OTHER_PLACES ||
           rc == LEASE_QUOTA;
}

static const char *several_top_names_text(enum operation op)
{
    if (op == OP_WATCH_ADD) {
        return "the children of a group's root directory are in several cells; watch each "
               "top-level directory by itself";
    }
    if (op == OP_NODE_TXN) {
        return "in a group, a numbered name can't be top-level, and acl, .group and the root "
               "can't be in a transaction with other top-level names; number names within a "
               "directory, and give these three a request of their own";
    }
    if (op == OP_NODE_CREATE) {
        return "in a group, a numbered name can't be top-level, and a plain write can't depend "
               "on a lock below another top-level name; number names within a directory, and "
               "send such a write as a transaction";
    }
    return "in a group, a plain write can't depend on a lock below another top-level name; "
           "send it as a transaction of one operation, unless it or its lock is in acl or the "
           "root";
}

/* NULL: the method needs no right to a node. */
static const char *missing_right_text(enum operation op)
{
    if (op == OP_NODE_GET || op == OP_NODE_STAT || op == OP_NODE_LIST || op == OP_NODE_GET_ACL ||
        op == OP_WATCH_ADD || op == OP_LOCK_LIST || op == OP_LOCK_CHECK) {
        return "not allowed without the right to read the name";
    }
    if (op == OP_NODE_PUT || op == OP_NODE_CREATE || op == OP_NODE_DELETE ||
        op == OP_LOCK_ACQUIRE) {
        return "not allowed without the right to write the name";
    }
    if (op == OP_NODE_TXN || op == OP_NODE_OPEN) {
        return "not allowed without the right to read the name, or for a change to write it";
    }
    return op == OP_NODE_SET_ACL ? "not allowed without the right to change the access lists"
                                 : NULL;
}

static void put_refused(struct gateway *g, const struct service_reply *in,
                        struct wire_reply *out)
{
    assert(in->rc != LEASE_OK);
    out->error = gateway_refusal(in->rc);
    if (in->detail != NULL) {
        out->message = gateway_text(in->detail);
        out->retry_ms = in->retry_ms;
    } else if (in->ending) {
        out->ending = true;
        out->message = gateway_text("an operator has ended the session");
    } else if (in->exceeded != NULL) {
        gateway_put_exceeded(g, in->exceeded, out);
        out->retry_ms = in->retry_ms;
    } else if (in->rc == LEASE_SEVERAL_TOP_NAMES) {
        out->message = gateway_text(several_top_names_text(in->op));
    } else if (in->directions != NULL) {
        gateway_put_detour(g, in, out);
    } else if (in->rc == LEASE_DENIED && missing_right_text(in->op) != NULL) {
        out->message = gateway_text(missing_right_text(in->op));
    } else if (needs_message(in->rc)) {
        out->message = gateway_text(lease_rc_text(in->rc));
    }
    out->has_stat = in->rc == LEASE_CONFLICT && in->stat.instance != 0;
    if (in->rc == LEASE_LOCK_DELAY) {
        gateway_put_delay(g, in, out);
    }
    gateway_put_reason(g, in, out);
}

/* The client can't be redirected, because no port for its principal is known at the master. The
 * message names the master's address nevertheless, for the user. */
static void put_no_port(struct gateway *g, paxos_id master, const char *principal,
                        struct wire_reply *out)
{
    const char *address =
        g->config.client_address(g->config.context, master, /* principal= */ NULL);
    const bool known = address != NULL && *address != '\0';
    snprintf(
        g->message, sizeof g->message,
        "the master is replica %u%s%s, where no port for the principal \"%s\" is known; it "
        "was not executed",
        master, known ? " at " : "", known ? address : "", principal);
    out->error = WIRE_UNAVAILABLE;
    out->message = gateway_text(g->message);
    out->master_id = master;
}

static void put_not_master(struct gateway *g, const struct service_reply *in,
                           const char *principal, struct wire_reply *out)
{
    /* A master that is stepping down may still be recorded here as the last known one. */
    if (in->master == 0 || in->master == g->config.self) {
        out->error = WIRE_UNAVAILABLE;
        out->message = gateway_text("no master is known here; an election may be under way; "
                                    "it was not executed, try again");
        return;
    }
    const char *address = g->config.client_address(g->config.context, in->master, principal);
    if (address == NULL || *address == '\0') {
        put_no_port(g, in->master, principal, out);
        return;
    }
    out->error = WIRE_NOT_MASTER;
    out->master = gateway_text(address);
    out->master_id = in->master;
}

/* ------------------------------------------------------------------ results */

/* Sets the fields of a result, except for the status. */
static void put_done(struct gateway *g, const struct service_reply *in,
                     struct wire_reply *reply)
{
    switch (in->op) {
    case OP_NODE_GET:
        reply->has_content = true;
        reply->content = in->content;
        reply->has_stat = true;
        reply->token = in->token;
        break;
    case OP_NODE_PUT:
    case OP_NODE_OPEN:
        reply->created = in->created;
        reply->has_stat = true;
        break;
    case OP_NODE_STAT:
        reply->has_stat = true;
        reply->owner = in->origin.owner;
        reply->ttl_ms = in->origin.ttl_ms;
        if (in->more_stat != NULL) {
            gateway_put_more(g, in->more_stat, reply);
        }
        /* At least 1, because 0 isn't printed, and older builds print nothing either. */
        reply->ttl_left_ms = reply->ttl_ms == 0 ? 0 : max_of(in->origin.ttl_left_ms, 1);
        break;
    case OP_NODE_CREATE:
        reply->has_stat = true;
        if (in->numbered.data != NULL) {
            reply->name = gateway_numbered(g, in->numbered, in->stat.instance, g->names[0]);
        }
        break;
    case OP_NODE_SET_ACL:
        reply->has_stat = true;
        break;
    case OP_NODE_TXN:
        gateway_put_txn(g, in, reply);
        break;
    case OP_NODE_GET_ACL:
        reply->has_acl = true;
        for (unsigned i = 0; i < LEASE_RIGHTS; i++) {
            reply->acl[i] = in->acl[i];
        }
        break;
    case OP_NODE_LIST:
        reply->children = in->children;
        reply->children_count = in->children_count;
        reply->more = in->more;
        break;
    case OP_SESSION_OPEN:
        gateway_put_session(g, in, reply);
        break;
    case OP_SESSION_KEEPALIVE:
    case OP_CACHE_BEGIN:
        reply->lease_ms = in->lease_ms;
        reply->cache_ms = in->cache_ms;
        break;
    case OP_LOCK_ACQUIRE:
        gateway_put_acquired(g, in, reply);
        break;
    case OP_LOCK_LIST:
        gateway_put_locks(g, in, reply);
        break;
    case OP_SESSION_LIST:
        reply->sessions = in->sessions;
        break;
    case OP_WATCH_ADD:
        reply->cursor = (struct watch_cursor){
            .cell = in->cursor_cell, .revision = in->revision, .index = WHOLE_REVISION};
        break;
    case OP_LOCK_CHECK:
        reply->valid = in->valid;
        break;
    case OP_MEMBER_ADD:
    case OP_MEMBER_REMOVE:
    case OP_MEMBER_PROMOTE:
        reply->members_number = in->members_number;
        break;
    case OP_CELL_BACKUP:
        gateway_put_part(g, in, reply);
        break;
    case OP_CELL_OVERVIEW:
        gateway_put_overview(g, in->overview, reply);
        break;
    case OP_CLIENT_IDENTIFY:
        reply->principal = in->principal;
        break;
    case OP_GROUP_ORDER:
    case OP_GROUP_QUERY:
    case OP_ZNODE_ORDER:
    case OP_ZNODE_QUERY:
        reply->has_content = true;
        reply->content = in->content;
        break;
    case OP_SESSION_BIND:
    case OP_SESSION_END:
    case OP_GROUP_TAKE:
    case OP_GROUP_RELAY:
    case OP_CLIENT_FORWARD:
    case OP_CELL_TRANSFER:
    case OP_CELL_STATUS:
    case OP_NODE_DELETE:
    case OP_CELL_CONFIGURE:
    case OP_SESSION_CLOSE:
    case OP_LOCK_RELEASE:
    case OP_LOCK_CANCEL:
    case OP_NODE_CLOSE:
    case OP_WATCH_REMOVE:
    case OP_CACHE_ACK:
    case OP_NONE:
        break;
    }
}

/* True if the reply has the position of the state that it shows.  The status and a piece of a
 * snapshot have positions of their own.  Member changes don't depend on that state, and an
 * overview is for people.  The reply to a relay is only a receipt. */
static bool has_position(const struct service_reply *in)
{
    return !operation_is(in->op, OP_IS_ADMIN) && in->op != OP_GROUP_RELAY &&
           (in->outcome == SERVICE_REFUSED ||
            (in->outcome == SERVICE_DONE && in->op != OP_CACHE_ACK &&
             in->op != OP_CELL_OVERVIEW));
}

#define NAME_RULE                                                                              \
    "a full name looks like /ls/local/a/b, and has no control character and no component "     \
    "that is empty, . or .."

/* Repeats the name, because the request may have several. */
static void put_bad_name(struct gateway *g, struct bytes name, struct wire_reply *out)
{
    if (name.size < GATEWAY_NAME_MAX) {
        snprintf(g->message, sizeof g->message, "the name \"%.*s\" is not valid: " NAME_RULE,
                 (int)name.size, (const char *)name.data);
    } else {
        snprintf(g->message, sizeof g->message,
                 "a name of %zu bytes is not valid: a path has at most %d", name.size,
                 LEASE_PATH_MAX);
    }
    out->message = gateway_text(g->message);
}

void gateway_reply(struct gateway *g, const struct service_reply *in, const char *principal,
                   struct wire_reply *ret_reply)
{
    struct wire_reply *reply = ret_reply;
    *reply = (struct wire_reply){
        .method = in->op,
        .has_position = has_position(in),
        .epoch = in->epoch,
        .revision = in->revision,
        .slot = in->slot,
        .position = in->position,
        .stat = in->stat,
        .level = (enum wire_level)in->level,
        .has_age = in->has_age,
        .age_ms = in->age_ms,
        .cached = in->cached,
        .cache_number = in->cache_number,
        .group_epoch = has_position(in) ? in->group_epoch : 0,
    };
    gateway_set_cell(g, in->group);
    if (in->directions != NULL) {
        gateway_put_directions(in->directions, reply);
    }
    switch (in->outcome) {
    case SERVICE_DONE:
        if (in->op == OP_CELL_STATUS) {
            gateway_put_status(g, in->status, principal, reply);
        } else {
            put_done(g, in, reply);
        }
        break;
    case SERVICE_REFUSED:
        put_refused(g, in, reply);
        break;
    case SERVICE_NOT_MASTER:
        put_not_master(g, in, principal, reply);
        break;
    case SERVICE_BAD_NAME:
        reply->error = WIRE_BAD_NAME;
        if (in->exceeded != NULL) {
            gateway_put_exceeded(g, in->exceeded, reply);
        } else if (in->refused_path.data != NULL) {
            put_bad_name(g, in->refused_path, reply);
        } else {
            reply->message = gateway_text("the name is not valid: " NAME_RULE);
        }
        break;
    case SERVICE_TOO_LARGE:
        reply->error = WIRE_TOO_LARGE;
        if (in->exceeded != NULL) {
            gateway_put_exceeded(g, in->exceeded, reply);
        }
        break;
    case SERVICE_OVERLOADED:
        reply->error = WIRE_OVERLOADED;
        reply->retry_ms = in->retry_ms;
        /* With a time to retry, the queue is slow, not full. */
        if (in->exceeded != NULL && in->retry_ms == 0) {
            gateway_put_exceeded(g, in->exceeded, reply);
        }
        break;
    case SERVICE_LOW_SPACE:
    case SERVICE_LOW_MEMORY:
        reply->error = WIRE_OVERLOADED;
        reply->message =
            gateway_text(in->detail != NULL ? in->detail : service_outcome_text(in->outcome));
        break;
    case SERVICE_TOO_OLD:
        reply->error = WIRE_TOO_OLD;
        break;
    case SERVICE_NOT_POSSIBLE:
        if (in->detail != NULL) {
            reply->error = WIRE_NOT_POSSIBLE;
            reply->message = gateway_text(in->detail);
        } else {
            gateway_put_not_possible(in->members_rc, reply);
        }
        break;
    case SERVICE_BAD_ORDER:
        reply->error = WIRE_INVALID_PARAMS;
        reply->message =
            gateway_text(in->detail != NULL ? in->detail : service_outcome_text(in->outcome));
        break;
    case SERVICE_NO_STATE: /* Another replica has one. */
        reply->error = WIRE_UNAVAILABLE;
        reply->message = gateway_text(service_outcome_text(in->outcome));
        break;
    case SERVICE_UNKNOWN:
        reply->error = WIRE_UNKNOWN_OUTCOME;
        break;
    }
}
