/* SPDX-License-Identifier: Apache-2.0
 *
 * leader.c -- see leader.h.
 *
 * A token is the revision of its grant, and a node has the revision of its last change.  That
 * change is a write unless the node's access lists have changed.  In that rare case the history
 * decides.  If the history no longer has the grant, the grant was long ago, and the holder counts
 * as the leader, because a leader writes its value at once.
 */
#include "lockd/core/requests/leader.h"

#include "paxos/base/pure.h"

enum { SEARCH_STEPS_MAX = 256 * 1024 }; /* A few milliseconds. */

/* Whether the history shows a grant at the revision `token`, and no write of the node between that
 * grant and the node's last change. */
static bool is_unwritten(const struct lease_state *state, struct bytes path,
                         const struct lease_stat *stat, uint64_t *steps)
{
    const uint64_t token = stat->lock_token;
    if (token <= lease_history_floor(state)) {
        return false;
    }
    struct lease_history_place place = lease_history_seek(state, token - 1);
    struct lease_event event;
    bool granted = false;
    for (uint32_t i = 0; i < SEARCH_STEPS_MAX; i++, ++*steps) {
        if (!lease_history_next(state, &place, &event) || event.revision > stat->revision ||
            (event.revision > token && !granted)) {
            return granted;
        }
        if (event.instance != stat->instance || !bytes_equal(event.path, path)) {
            continue;
        }
        if (event.change == LEASE_WRITTEN && event.revision > token) {
            return false;
        }
        granted = granted || (event.change == LEASE_GRANTED && event.token == token);
    }
    return false;
}

uint64_t leader_token(const struct lease_state *state, struct bytes path,
                      const struct lease_stat *stat, uint64_t *steps)
{
    const uint64_t token = stat->lock_token;
    const bool leads = token != 0 && stat->revision > token &&
                       lease_check_token(state, path, LEASE_EXCLUSIVE, token) == LEASE_OK &&
                       (stat->acl_generation == 0 || !is_unwritten(state, path, stat, steps));
    return leads ? token : 0;
}
