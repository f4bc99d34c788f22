/* SPDX-License-Identifier: Apache-2.0
 *
 * listings.c -- the four-letter words that list connections, sessions and watches.
 *
 * The master has all connections and watches, even if a follower forwards the client.
 */
#include "lockd/loop/zookeeper/internal.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

enum {
    LISTING_BYTES_MAX = 8 * 1024 * 1024,
    LISTING_ENTRIES_MAX = 50000, /* Watches, or sessions and znodes, that a turn has time for. */
    PIECE_BYTES = 16 * 1024,
};

struct listing {
    const struct word_call *call;
    bool with_sessions;
    bool by_path;
    uint32_t entries;
    uint64_t session;  /* Of the last watch. */
    struct bytes path; /* The same. */
};

static bool is_full(const struct listing *listing)
{
    return listing->call->out->size >= LISTING_BYTES_MAX || listing->entries >= LISTING_ENTRIES_MAX;
}

static void end_listing(const struct listing *listing)
{
    if (listing->entries >= LISTING_ENTRIES_MAX) {
        word_print(listing->call, "The listing is cut at %d entries.\n", LISTING_ENTRIES_MAX);
    } else if (is_full(listing)) {
        word_print(listing->call, "The listing is cut at %d bytes.\n", LISTING_BYTES_MAX);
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
    if (is_full(listing)) {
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
    end_listing(&listing);
    word_print(call, "\n");
}

/* ---------------------------------------------------------------- sessions */

/* `space` has room for a piece of a read. */
static void print_ephemerals(struct listing *listing, uint64_t session, uint8_t *space)
{
    const struct zk_request request = {.type = ZK_GET_EPHEMERALS, .path = ZK_TEXT("/")};
    struct znode_cursor cursor = {.steps = INT64_MAX, .size_max = PIECE_BYTES};
    do {
        const size_t start = cursor.is_unfinished ? 0 : sizeof cursor.count;
        struct writer w = writer_over(space, PIECE_BYTES + ZNODE_PIECE_ROOM);
        (void)znode_read_some(service_state(listing->call->l->service), session, ZNODE_SUPER,
                              &request, &cursor, &w);
        struct reader r = reader_over(bytes_of(space + start, w.size - start));
        for (; read_left(&r) > 0 && !is_full(listing); listing->entries++) {
            print_path(listing->call, "\t", zk_read_string(&r));
        }
    } while (cursor.is_unfinished && !is_full(listing));
}

void word_list_sessions(const struct word_call *call)
{
    const struct lease_state *state = service_state(call->l->service);
    struct listing listing = {.call = call};
    uint8_t *space = malloc(PIECE_BYTES + ZNODE_PIECE_ROOM);
    if (space == NULL) {
        word_print(call, "There is no memory for the listing.\n");
        return;
    }
    word_print(call, "Sessions with their timeouts and ephemeral znodes:\n");
    for (uint64_t id = 0; !is_full(&listing) && (id = lease_session_next(state, id)) != 0;) {
        struct lease_session session;
        listing.entries++;
        if (lease_session_get(state, id, &session) &&
            bytes_equal(session.principal, ZNODE_PRINCIPAL)) {
            word_print(call, "0x%" PRIx64 "\t%" PRIu32 "ms\n", id, session.lease_ms);
            print_ephemerals(&listing, id, space);
        }
    }
    end_listing(&listing);
    free(space);
}

/* ----------------------------------------------------------------- watches */

static bool print_watch(void *context, uint64_t session, struct bytes path)
{
    struct listing *listing = context;
    const struct word_call *call = listing->call;
    if (listing->by_path) {
        if (!bytes_equal(path, listing->path)) {
            print_path(call, "", path);
        }
        word_print(call, "\t0x%" PRIx64 "\n", session);
    } else {
        if (session != listing->session) {
            word_print(call, "0x%" PRIx64 "\n", session);
        }
        print_path(call, "\t", path);
    }
    listing->session = session;
    listing->path = path;
    listing->entries++;
    return !is_full(listing);
}

void word_list_watches(const struct word_call *call, bool by_path)
{
    struct listing listing = {.call = call, .by_path = by_path};
    zookeeper_list_watches(call->l->service, by_path, print_watch, &listing);
    end_listing(&listing);
    word_print(call, "\n");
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
