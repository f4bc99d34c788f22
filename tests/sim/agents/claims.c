/* SPDX-License-Identifier: Apache-2.0
 *
 * Compares the locks and places in queues that a cell has for a session with those that the
 * program knows of.  An acquire that timed out, was cancelled or was abandoned must leave no
 * claim behind; a lock that it was granted must be released.
 */
#include <stdlib.h>

#include "tests/sim/agents/agents_internal.h"
#include "tests/sim/checks/audit.h"

static uint32_t locks_of(const struct seat *s, struct bytes path)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < SEAT_LOCKS; i++) {
        const struct seat_lock *seat_lock = &s->locks[i];
        count += (seat_lock->lock != NULL || seat_lock->asking) &&
                 bytes_equal(agent_path(seat_lock->name), path);
    }
    return count;
}

static uint32_t claims_of(const struct model *m, uint64_t session, uint64_t instance)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < m->claims_count; i++) {
        const struct model_claim *claim = &m->claims[i];
        count += claim->session == session && claim->instance == instance && !claim->delayed;
    }
    return count;
}

static bool knows_claims(const struct model *m, const struct seat *s)
{
    const uint64_t session = strtoull(engine_session_id(s->session), NULL, 16);
    for (uint32_t i = 0; i < m->claims_count; i++) {
        const uint64_t instance = m->claims[i].instance;
        if (m->claims[i].session == session &&
            claims_of(m, session, instance) >
                locks_of(s, model_find_instance(m, instance)->path)) {
            return false;
        }
    }
    return true;
}

bool agents_know_claims(struct world *w)
{
    const struct agents *all = w->agents;
    for (uint32_t i = 0; i < all->count; i++) {
        for (uint32_t j = 0; j < all->seats; j++) {
            const struct seat *s = &all->all[i].seats[j];
            if (s->session != NULL && !s->closing && !s->leaked_lock &&
                engine_session_valid_until_ms(s->session) != 0 &&
                !knows_claims(audit_model(w), s)) {
                return false;
            }
        }
    }
    return true;
}
