/* SPDX-License-Identifier: Apache-2.0
 *
 * lock.c -- makes the keys of sessions, and translates replies about sessions and locks.
 *
 * A session's secret is a keyed hash of its id.  The key is random and belongs to this process.
 * So nothing has to be stored between session.open and its reply, and a client that has seen
 * ids with their secrets can't compute the secret of another id.  Any replica can check a
 * secret without the key, because a hash of the secret is replicated.
 */
#include "lockd/gateway/internal.h"

#include "lockd/gateway/siphash.h"
#include "paxos/base/hex.h"

#include <assert.h>
#include <stdio.h>
#include <sys/random.h>

static_assert((int)WIRE_SECRET <= (int)LEASE_SECRET_MAX,
              "lease/ accepts the secrets made here");
static_assert(SERVICE_SESSIONS_PAGE * SERVICE_SESSION_CLAIMS <= LEASE_LIST_MAX,
              "each lock in a page of sessions needs room for its name");

/* ----------------------------------------------------------------- sessions */

bool gateway_make_key(struct gateway *g)
{
    return getrandom(g->key, sizeof g->key, /* flags= */ 0) == (ssize_t)sizeof g->key;
}

/* Returns a random id.  0 is reserved for "no session". */
static uint64_t new_session(struct gateway *g)
{
    uint64_t id = 0;
    do {
        if (getrandom(&id, sizeof id, /* flags= */ 0) != (ssize_t)sizeof id) {
            /* The counter is shorter than an id, so this hash is no session's secret. */
            g->ids_derived++;
            id = siphash(&g->ids_derived, sizeof g->ids_derived, g->key[0]);
        }
    } while (id == 0);
    return id;
}

/* The session's secret in hexadecimal. */
static struct bytes secret_of(struct gateway *g, uint64_t session)
{
    uint8_t bytes[8];
    for (unsigned i = 0; i < sizeof bytes; i++) {
        bytes[i] = (uint8_t)(session >> (8 * i));
    }
    hex_encode_u64(siphash(bytes, sizeof bytes, g->key[0]), g->secret);
    hex_encode_u64(siphash(bytes, sizeof bytes, g->key[1]), g->secret + HEX_U64_DIGITS);
    return (struct bytes){.chars = g->secret, .size = WIRE_SECRET};
}

void gateway_request(struct gateway *g, const struct wire_request *parsed,
                     struct wire_caller caller, struct wire_request *ret_request)
{
    *ret_request = *parsed;
    ret_request->caller = caller;
    if (parsed->method == OP_SESSION_OPEN) {
        ret_request->session = new_session(g);
        ret_request->secret = secret_of(g, ret_request->session);
    }
}

void gateway_put_session(struct gateway *g, const struct service_reply *in,
                         struct wire_reply *out)
{
    assert(in->session != 0);
    out->session = in->session;
    out->secret = secret_of(g, in->session);
    out->lease_ms = in->lease_ms;
    out->cache_ms = in->cache_ms;
}

/* -------------------------------------------------------------------- locks */

struct bytes gateway_name(const struct gateway *g, struct bytes path,
                          char ret_name[GATEWAY_NAME_MAX])
{
    assert(path.size <= LEASE_PATH_MAX);
    const int size = path.size == 0
                         ? snprintf(ret_name, GATEWAY_NAME_MAX, "/ls/%s", g->cell)
                         : snprintf(ret_name, GATEWAY_NAME_MAX, "/ls/%s/%.*s", g->cell,
                                    (int)path.size, (const char *)path.data);
    assert(size > 0 && size < GATEWAY_NAME_MAX);
    return (struct bytes){.chars = ret_name, .size = (size_t)size};
}

void gateway_put_acquired(struct gateway *g, const struct service_reply *in,
                          struct wire_reply *out)
{
    const struct bytes name = gateway_name(g, in->path, g->sequencer);
    const int size = snprintf(g->sequencer + name.size, sizeof g->sequencer - name.size,
                              ":%s:%llu", in->mode == LEASE_SHARED ? "shared" : "exclusive",
                              (unsigned long long)in->token);
    assert(size > 0 && (size_t)size < sizeof g->sequencer - name.size);
    out->token = in->token;
    out->sequencer = (struct bytes){.chars = g->sequencer, .size = name.size + (size_t)size};
}

static struct wire_claim claim_of(const struct lease_claim *claim, uint64_t left_ms)
{
    return (struct wire_claim){
        .held = claim->held,
        .delayed = claim->delayed,
        .delay_ms = claim->delay_ms,
        .left_ms = left_ms,
        .mode = claim->mode,
        .places = claim->places,
        .session = claim->session,
        .label = claim->label,
        .handle = claim->handle,
        .token = claim->token,
        .since_ms = claim->since_wall_ms,
    };
}

void gateway_put_locks(struct gateway *g, const struct service_reply *in,
                       struct wire_reply *out)
{
    uint32_t used = 0;
    assert(in->locks_count <= LEASE_LIST_MAX);
    for (uint32_t i = 0; i < in->locks_count; i++) {
        const struct service_lock *lock = &in->locks[i];
        assert(lock->claims_count <=
               LEASE_LIST_MAX - used); /* The limit of a page is in claims. */
        g->locks[i] = (struct wire_lock){
            .name = gateway_name(g, lock->path, g->names[i]),
            .instance = lock->instance,
            .claims = &g->claims[used],
            .claims_count = lock->claims_count,
            .more = lock->more,
        };
        for (uint32_t k = 0; k < lock->claims_count; k++) {
            g->claims[used++] = claim_of(&lock->claims[k], lock->left_ms[k]);
        }
    }
    out->locks = g->locks;
    out->locks_count = in->locks_count;
    /* A list of a single lock continues with more of its claims, not with more locks. */
    out->more = in->more && in->next_cursor != 0;
    out->next_instance = in->next_cursor;
}

/* Sets how long the lock-delay still lasts, and the claim that it belongs to. */
void gateway_put_delay(struct gateway *g, const struct service_reply *in,
                       struct wire_reply *out)
{
    out->left_ms = in->left_ms;
    if (in->holder != NULL) {
        g->holder = claim_of(in->holder, in->left_ms);
        out->holder = &g->holder;
    }
}
