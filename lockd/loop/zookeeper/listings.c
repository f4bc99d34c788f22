/* SPDX-License-Identifier: Apache-2.0
 *
 * listings.c -- the four-letter words that list connections, sessions and watches.
 *
 * The master has all connections and watches, even if a follower forwards the client.  Sessions and
 * watches can be too many for one turn, so they are listed in pieces.  The pieces don't wait for
 * the client to read them, because a hung client would then block all later listings.
 */
#include "lockd/loop/zookeeper/internal.h"

#include <inttypes.h>
#include <string.h>

enum {
    LISTING_BYTES_MAX = 8 * 1024 * 1024,
    PIECE_BYTES = 64 * 1024, /* A piece of `dump` ends at this size... */
    PIECE_STEPS = 1024,      /* ...or after this many sessions and znodes. */
};

struct listing {
    const struct word_call *call;
    bool with_sessions;
    bool by_path;
};

static bool is_full(const struct word_call *call)
{
    return call->answer->sent + call->out->size >= LISTING_BYTES_MAX;
}

/* Call it after each piece. */
static void end_piece(const struct word_call *call, bool has_more)
{
    call->answer->is_unfinished = false;
    if (is_full(call)) {
        word_print(call, "The listing is cut at %d bytes.\n", LISTING_BYTES_MAX);
    } else if (has_more && call->l->stopping) {
        word_print(call, "The listing is cut because this replica is stopping.\n");
    } else {
        call->answer->is_unfinished = has_more;
    }
}

/* A watch may name any bytes, which must not start a line or control a terminal. */
static void print_path(const struct word_call *call, const char *indent, struct bytes path)
{
    struct wire_buffer *out = call->out;
    wire_append(out, indent, strlen(indent));
    const size_t start = out->size;
    wire_append(out, path.data, path.size);
    for (char *at = out->data + start, *end = out->data + out->size; at < end; at++) {
        if ((uint8_t)*at < ' ' || *at == 0x7f) {
            *at = '?';
        }
    }
    wire_append(out, "\n", 1);
}

/* ------------------------------------------------------------- connections */

/* The number in brackets is 1 for a connection from which the server reads. */
static void print_client(void *context, const struct zookeeper_client *client)
{
    const struct listing *listing = context;
    const struct word_call *call = listing->call;
    if (is_full(call)) {
        return;
    }
    word_print(call, " /%.100s[%d](queued=%" PRIu32 ",recved=%" PRIu64 ",sent=%" PRIu64,
               client->address, client->session != 0, client->queued, client->received,
               client->sent);
    if (listing->with_sessions && client->session != 0) {
        word_print(call, ",sid=0x%" PRIx64 ",to=%" PRIu32, client->session, client->timeout_ms);
    }
    word_print(call, ")\n");
}

void word_list_clients(const struct word_call *call, bool with_sessions)
{
    struct listing listing = {.call = call, .with_sessions = with_sessions};
    const struct zookeeper_client caller = {.address = call->packet->peer->address,
                                            .received = 1};
    zookeeper_list_clients(call->l->service, print_client, &listing);
    print_client(&listing, &caller);
    end_piece(call, /* has_more= */ false);
    word_print(call, "\n");
}

/* ---------------------------------------------------------------- sessions */

/* Prints the next znode of the current session, or else goes to the next session.  False: there is
 * none. */
static bool step_through_sessions(const struct word_call *call, uint8_t space[ZNODE_PATH_MAX])
{
    const struct lease_state *state = service_state(call->l->service);
    struct znode_listing *at = &call->answer->ephemerals;
    const struct bytes path = znode_list_ephemeral(state, at, space);
    if (path.size > 0) {
        print_path(call, "\t", path);
        return true;
    }
    *at = (struct znode_listing){.session = lease_session_next(state, at->session),
                                 .zxid = at->zxid};
    struct lease_session session;
    if (at->session != 0 && lease_session_get(state, at->session, &session) &&
        bytes_equal(session.principal, ZNODE_PRINCIPAL)) {
        word_print(call, "0x%" PRIx64 "\t%" PRIu32 "ms\n", at->session, session.lease_ms);
    }
    return at->session != 0;
}

/* Newer znodes are left out, so that a path that changes its owner meanwhile isn't shown twice. */
void word_list_sessions(const struct word_call *call)
{
    uint8_t space[ZNODE_PATH_MAX];
    if (!call->answer->is_unfinished) {
        call->answer->ephemerals.zxid = znode_counts(service_state(call->l->service)).zxid;
        word_print(call, "Sessions with their timeouts and ephemeral znodes:\n");
    }
    bool has_more = true;
    for (uint32_t steps = 0;
         has_more && steps < PIECE_STEPS && call->out->size < PIECE_BYTES && !is_full(call);
         steps++) {
        has_more = step_through_sessions(call, space);
    }
    end_piece(call, has_more);
}

/* ----------------------------------------------------------------- watches */

static void print_watch(void *context, uint64_t session, struct bytes path, bool begins_group)
{
    const struct listing *listing = context;
    const struct word_call *call = listing->call;
    if (is_full(call)) {
        return;
    }
    if (listing->by_path) {
        if (begins_group) {
            print_path(call, "", path);
        }
        word_print(call, "\t0x%" PRIx64 "\n", session);
    } else {
        if (begins_group) {
            word_print(call, "0x%" PRIx64 "\n", session);
        }
        print_path(call, "\t", path);
    }
}

void word_list_watches(const struct word_call *call, bool by_path)
{
    struct listing listing = {.call = call, .by_path = by_path};
    struct service *service = call->l->service;
    if (!call->answer->is_unfinished) {
        zookeeper_begin_listing(service, by_path);
    }
    if (zookeeper_counts(service).masterships_lost != call->masterships_lost) {
        word_print(call, "The listing is cut because this replica is no longer the master.\n");
        call->answer->is_unfinished = false;
    } else {
        end_piece(call, zookeeper_continue_listing(service, print_watch, &listing));
    }
    if (!call->answer->is_unfinished) {
        word_print(call, "\n");
    }
}

static void count_watcher(void *count, const struct zookeeper_client *client)
{
    *(uint64_t *)count += client->has_watches;
}

uint64_t word_count_watchers(const struct word_call *call)
{
    uint64_t count = 0;
    zookeeper_list_clients(call->l->service, count_watcher, &count);
    return count;
}
