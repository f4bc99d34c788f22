/* SPDX-License-Identifier: Apache-2.0
 *
 * gateway.h -- translates between the client protocol and the service.
 *
 * The service takes requests as they are parsed.  The gateway translates its replies and events:
 * it builds full names, maps refusals to wire errors, and words their messages.
 */
#ifndef LOCKD_GATEWAY_GATEWAY_H
#define LOCKD_GATEWAY_GATEWAY_H

#include "libclient/shared/wire/wire.h"
#include "lockd/core/service.h"

enum { GATEWAY_WARNINGS_MAX = 20 };

enum { GATEWAY_REVOCATION_LISTS_MAX = 16 };

struct gateway_config {
    const char *cell;
    paxos_id self;
    const char *console; /* See struct wire_status; NULL or "": none. */

    /* The address at which clients with this principal reach a replica.  `principal` NULL: the
     * replica's first port.  Returns NULL or "" if the address is unknown. */
    const char *(*client_address)(void *context, paxos_id replica, const char *principal);

    /* See `unreachable` in struct wire_member.  May be NULL itself. */
    bool (*is_unreachable)(void *context, paxos_id replica);

    /* The warning `at`, from 0, for people; NULL: there are no more.  May be NULL itself. */
    const char *(*warning)(void *context, uint32_t at);

    /* See `backup_ms_ago` in struct wire_status.  May be NULL itself. */
    uint64_t (*backup_ms_ago)(void *context);

    /* Fills in the master's links to other cells, at most GROUP_CELLS_MAX, and returns their
     * number.  May be NULL itself. */
    uint32_t (*group_links)(void *context, struct wire_group_link *ret_links);

    /* Fills in the revocation lists in use, at most GATEWAY_REVOCATION_LISTS_MAX, and returns
     * their number.  May be NULL itself. */
    uint32_t (*revocation_lists)(void *context, struct wire_revocation_list *ret_lists);

    /* Returns the totals of an overview.  May be NULL itself. */
    struct wire_totals (*totals)(void *context);
    void *context;
};

struct gateway;

/* Copies the config, but borrows its strings.  NULL: no memory, or no random numbers. */
struct gateway *gateway_new(const struct gateway_config *config);
void gateway_free(struct gateway *g);

/* Completes a parsed request for the service: adds its caller and, for session.open, the new
 * session's id and secret, because the core has no randomness.  The result borrows from the
 * arguments and, until the next request or reply, from `g`. */
void gateway_request(struct gateway *g, const struct wire_request *parsed,
                     struct wire_caller caller, struct wire_request *ret_request);

/* Translates the service's reply to a client whose port has this principal, all but the id.  The
 * result borrows from `in` and, until the next reply, from `g`. */
void gateway_reply(struct gateway *g, const struct service_reply *in, const char *principal,
                   struct wire_reply *ret_reply);

/* Leaves of a status that was translated only what a client needs to find the master. */
void gateway_hide_status(struct wire_reply *reply);

/* Translates an event for a client whose port has this principal.  The result borrows from `in`
 * and, until the next event, from `g`.  The part `event` of a change depends only on in->change,
 * count, first_revision, content, old and cursor_cell. */
void gateway_event(struct gateway *g, const struct service_event *in, const char *principal,
                   struct wire_notification *ret_notification);

/* Maps a refusal to a wire error. */
enum wire_error gateway_refusal(enum lease_rc rc);

#endif
