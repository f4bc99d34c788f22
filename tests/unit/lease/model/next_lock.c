/* SPDX-License-Identifier: Apache-2.0
 *
 * next_lock.c -- the generator for sessions, locks and openers.  Its clients retry requests, skip
 * request ids and acknowledge outcomes in any order, and its master is sometimes an old one.
 */
#include "tests/unit/lease/model/run.h"

enum { HANDLES = 3 };

/* The node at the path, or a stand-in with the newest instance if it is missing. */
static struct model_node node_at(const struct run *run, const char *path)
{
    const struct model_node *node = model_find(&run->m, text(path));
    return node != NULL ? *node : (struct model_node){.instance = run->m.instances};
}

static uint64_t any_pin(struct run *run, const char *path)
{
    return one_in(run, 6) ? node_at(run, path).instance - below(run, 2) : LEASE_ANY;
}

/* Mostly what the other claims ask for. */
static uint32_t any_places(struct run *run, const char *path)
{
    const struct model *m = &run->m;
    const uint64_t instance = node_at(run, path).instance;
    const bool fitting = !one_in(run, 8);
    for (uint32_t i = 0; fitting && i < m->claims_count; i++) {
        if (m->claims[i].instance == instance) {
            return m->claims[i].places;
        }
    }
    return one_in(run, 2) ? 0 : 1 + (uint32_t)below(run, 3);
}

static struct lease_command any_acquire(struct run *run, const char *path)
{
    struct lease_command c = acquire(0, 0, path, LEASE_EXCLUSIVE);
    c.handle = below(run, HANDLES);
    c.places = any_places(run, path);
    c.mode = c.places > 0 || one_in(run, 2) ? LEASE_SHARED : LEASE_EXCLUSIVE;
    c.wait = percent(run, 75);
    c.create = percent(run, 50);
    c.if_instance = any_pin(run, path);
    c.delay_ms = (uint32_t)below(run, 3) * 1000;
    return c;
}

/* Mostly of a lock that the session holds. */
static struct lease_command any_release(struct run *run, uint64_t session, const char *path)
{
    const struct model *m = &run->m;
    struct lease_command c = release(0, 0, path, node_at(run, path).token);
    for (uint32_t i = 0; i < m->claims_count; i++) {
        const struct model_claim *claim = &m->claims[i];
        if (claim->session == session && claim->held && !one_in(run, 3)) {
            c.path = model_find_instance(m, claim->instance)->path;
            c.token = model_token(m, claim);
            c.handle = claim->handle;
        }
    }
    c.token -= one_in(run, 8);
    return c;
}

static struct lease_command any_open_or_close(struct run *run, const char *path)
{
    struct lease_command c = open_node(0, 0, path);
    if (one_in(run, 3)) {
        c = close_node(0, 0, path, node_at(run, path).instance + one_in(run, 8));
    } else {
        c.kind = (enum lease_kind)below(run, 3);
        if (c.kind == LEASE_FILE && strcmp(path, "d") == 0 && percent(run, 75)) {
            c.kind = LEASE_DIRECTORY; /* So that d/x can exist. */
        }
        c.ephemeral = percent(run, 75);
        c.if_instance = one_in(run, 12) ? 0 : any_pin(run, path);
    }
    return with_handle(below(run, HANDLES), c);
}

static void add_acks(struct run *run, struct lease_command *c)
{
    if (one_in(run, 3)) {
        c->ack_floor = below(run, c->request + 1) * 9 / 10;
    }
    for (uint64_t left = one_in(run, 4) ? below(run, 4) : 0; left > 0; left--) {
        const uint64_t first = below(run, c->request + 1), last = first + below(run, 3);
        if (last < c->request || one_in(run, 20)) { /* Rarely the request itself. */
            c->acks[c->acks_count++] = (struct lease_range){first, last};
        }
    }
}

static struct lease_command any_request(struct run *run, uint64_t session)
{
    /* A retry, a request that overtakes the one before it, or the next one. */
    const uint64_t order = below(run, 10);
    const uint64_t request = order == 0 ? below(run, run->requests[session] + 1)
                                        : ++run->requests[session] + (order == 1);
    const char *path = any_path(run);
    const uint64_t kind = below(run, 60);
    struct lease_command c = kind < 24   ? any_acquire(run, path)
                             : kind < 39 ? any_release(run, session, path)
                             : kind < 42 ? cancel(0, 0, below(run, request + 1))
                             : kind < 44 ? cancel(0, 0, request + 1)
                             : kind < 47 ? delete_any(path)
                             : kind < 59 ? any_open_or_close(run, path)
                                         : close_session(0, 0);
    c = by(session, request, c);
    c.principal = model_session(&run->m, session)->principal;
    add_acks(run, &c);
    return c;
}

/* Mostly for a lock-delay that runs. */
static struct lease_command any_delay_over(struct run *run, uint64_t epoch)
{
    const struct model *m = &run->m;
    uint64_t instance = below(run, m->instances + 1), number = below(run, m->claims_made + 1);
    for (uint32_t i = 0; i < m->claims_count; i++) {
        if (m->claims[i].delayed && !one_in(run, 3)) {
            instance = m->claims[i].instance;
            number = m->claims[i].number;
        }
    }
    return delay_over(instance, number, epoch);
}

struct lease_command next_lock_command(struct run *run)
{
    const uint64_t client = below(run, run->clients_count), session = run->sessions[client];
    const uint64_t epoch = run->at.epoch - one_in(run, 4);
    const uint64_t kind = below(run, 40);
    if (session == 0 || (!model_session_lives(&run->m, session) && percent(run, 70))) {
        return run_open_session(run, client);
    }
    return kind < 1   ? expire_session(session, epoch)
           : kind < 3 ? time_out(session, below(run, run->requests[session] + 1), epoch)
           : kind < 4 ? delete_any(any_path(run))
           : kind < 7 ? any_delay_over(run, epoch)
                      : any_request(run, session);
}
