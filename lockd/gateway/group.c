/* SPDX-License-Identifier: Apache-2.0
 *
 * group.c -- translates the core's routing directions (which cell of the group to ask, or why to
 * retry later) into the fields and error messages of a reply to the client.
 */
#include "lockd/gateway/internal.h"

#include <stdio.h>

void gateway_put_directions(const struct service_directions *in, struct wire_reply *out)
{
    out->cell = in->cell;
    out->ticket = in->ticket;
    out->bind = in->bind;
    out->endpoints = in->endpoints;
    out->moves = in->moves.count;
    out->given = in->moves.in_transit;
}

static const char *pause_text(enum lease_pause pause)
{
    switch (pause) {
    case LEASE_PAUSE_UNBOUND:
        return "the directory is about to move to another cell of the group; not executed, "
               "bind the session to that cell and try again";
    case LEASE_PAUSE_SEALED:
        return "the map of the group is being changed, and this top-level name doesn't exist "
               "here; not executed, try again; if this lasts, run `lockctl health --group`";
    case LEASE_PAUSE_RESTORED:
        return "its cell was restored, and serves nothing until the group admits it again; "
               "not executed, run `lockctl group add`";
    case LEASE_PAUSE_RESERVED:
        return "a transaction between cells is using the name; not executed, try again in a "
               "moment";
    case LEASE_PAUSE_OUTRANKED:
        return "other transactions between cells go first; not executed, try again in a moment";
    case LEASE_PAUSE_UNDECIDED:
        return "a transaction between cells has reserved the name, and waits for a cell; not "
               "executed, try again; `lockctl status` shows which one";
    case LEASE_PAUSE_SILENT:
        return "another cell of the transaction doesn't answer; not executed, try again; if "
               "this lasts, run `lockctl group show`";
    case LEASE_PAUSE_MOVING:
    case LEASE_PAUSE_NONE:
        break;
    }
    return "a directory is moving to another cell of the group, or an earlier request of the "
           "session was paused; not executed, try again in a moment";
}

void gateway_put_detour(struct gateway *g, const struct service_reply *in,
                        struct wire_reply *out)
{
    const struct service_directions *directions = in->directions;
    if (in->rc == LEASE_PAUSED) {
        out->retry_ms = in->retry_ms;
        out->message = gateway_text(pause_text(directions->pause));
    } else if (directions->cell_name[0] != '\0') {
        snprintf(g->message, sizeof g->message,
                 "the cell %s of the group has this name; not executed, ask that cell, or use "
                 "a client that supports groups",
                 directions->cell_name);
        out->message = gateway_text(g->message);
    }
}
