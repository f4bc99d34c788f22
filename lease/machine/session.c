/* SPDX-License-Identifier: Apache-2.0
 *
 * session.c -- the commands that begin and end sessions, STRETCH and CONFIGURE.
 *
 * The end of a session is one command, which also deletes the nodes of all its ephemeral locks and
 * their implicit directories. With the longest paths, each node takes about 4 us, and 1 KiB of
 * memory until history is trimmed. Only quotas and the limit of nodes bound their number.
 *
 * SESSION_END is for operators only. A principal can't end its own sessions, because many programs
 * share a principal, and each could then end the others. In a group the command also ends the
 * session's binding, so that no migration hands its locks to a partner that is still renewed.
 *
 * STRETCH sets one ceiling for the cell. A ceiling for each session would cost a command for each
 * KeepAlive, and stretching all leases by a factor would ignore what clients requested.
 */
#include "lease/group/internal.h"
#include "lease/state/history.h"
#include "lease/state/lock.h"
#include "lease/machine/machine.h"
#include "lease/state/opener.h"
#include "lease/state/outcome.h"
#include "lease/znode/internal.h"
#include "paxos/base/pure.h"

static uint32_t granted_lease_ms(uint32_t requested_ms)
{
    if (requested_ms == 0) {
        return LEASE_SESSION_MS_DEFAULT;
    }
    if (requested_ms < LEASE_SESSION_MS_MIN) {
        return LEASE_SESSION_MS_MIN;
    }
    return requested_ms > LEASE_SESSION_MS_MAX ? (uint32_t)LEASE_SESSION_MS_MAX : requested_ms;
}

enum lease_rc machine_session_open(struct lease_state *l, const struct lease_at *at,
                                   const struct lease_command *c, struct session *session,
                                   struct lease_result *ret_result)
{
    if (c->target.session == 0) {
        return LEASE_NO_SESSION; /* No session ever has the id 0. */
    }
    if (session_find(l, c->target.session) != NULL) {
        return LEASE_EXISTS;
    }
    if (l->counts.sessions >= l->limits.sessions ||
        (bytes_equal(c->principal, ZNODE_PRINCIPAL) && znode_counts(l).is_importing)) {
        return LEASE_LIMIT;
    }
    session = session_new(l, c->label, c->principal);
    session->lease_ms = granted_lease_ms(c->lease_ms);
    session->cache = c->cache;
    session->opened_wall_ms = at->wall_ms;
    session->secret_hash[0] = c->secret_hash[0];
    session->secret_hash[1] = c->secret_hash[1];
    session_add(l, session, c->target.session);
    l->counts.sessions_opened++;
    if (bytes_equal(c->principal, ZNODE_PRINCIPAL)) {
        znodes_on_session_opened(l);
    }

    ret_result->session = c->target.session;
    ret_result->lease_ms = session->lease_ms;
    return LEASE_OK;
}

static void end_claim(struct lease_state *l, const struct lease_at *at, struct session *session,
                      struct claim *claim, bool expired)
{
    if (claim->state == CLAIM_WAITS) {
        outcome_settle(l, at, claim, LEASE_NO_SESSION);
    }
    if (claim->state == CLAIM_HELD && expired) {
        lock_fail_holder(l, at, session, claim);
    } else {
        lock_remove_claim(l, at, session, claim);
    }
}

static void end_claims(struct lease_state *l, const struct lease_at *at,
                       struct session *session, bool expired)
{
    struct claim *claim = claim_first(session);
    while (claim != NULL) {
        /* End all claims on one node before serving its queue, so that the lock is not granted
         * to another claim of this session. */
        struct node *node = claim->node;
        do {
            end_claim(l, at, session, claim, expired);
            claim = claim_first(session);
        } while (claim != NULL && claim->node == node);
        lock_serve_queue(l, at, node);
    }
}

static void end_openers(struct lease_state *l, const struct lease_at *at,
                        struct session *session)
{
    struct opener *opener = opener_first(session);
    while (opener != NULL) {
        struct node *node = opener->node;
        opener_close(l, opener);
        node_delete_if_abandoned(l, at, node);
        opener = opener_first(session);
    }
}

/* Ends the session's claims and openers, in order of nodes and handles. The locks that it held
 * are free then or, if it expired, may be in lock-delay. */
static void end_session(struct lease_state *l, const struct lease_at *at,
                        struct session *session, bool expired)
{
    l->counts.sessions_closed += !expired;
    l->counts.sessions_expired += expired;
    end_claims(l, at, session, expired);
    end_openers(l, at, session);
    outcome_delete(l, session, 1, UINT64_MAX);
    if (l->group != NULL) {
        binding_on_session_ended(l, session);
    }
    if (l->znodes != NULL) {
        znodes_on_session_ended(l, session->record.key.id);
    }
    session_remove(l, session);
}

enum lease_rc machine_session_close(struct lease_state *l, const struct lease_at *at,
                                    const struct lease_command *c, struct session *session,
                                    struct lease_result *ret_result)
{
    (void)c;
    (void)ret_result;
    end_session(l, at, session, /* expired= */ false);
    return LEASE_OK;
}

enum lease_rc machine_session_expire(struct lease_state *l, const struct lease_at *at,
                                     const struct lease_command *c, struct session *session,
                                     struct lease_result *ret_result)
{
    session = session_find(l, c->target.session);
    if (session == NULL) {
        return LEASE_NO_SESSION;
    }
    ret_result->was_ending = session->ending;
    machine_set_cause(l, session_principal(session));
    end_session(l, at, session, /* expired= */ true);
    return LEASE_OK;
}

/* Takes nothing from the session, because its client may rely on the lease that it has. */
enum lease_rc machine_session_end(struct lease_state *l, const struct lease_at *at,
                                  const struct lease_command *c, struct session *session,
                                  struct lease_result *ret_result)
{
    (void)at;
    session = session_find(l, c->target.session);
    if (session == NULL) {
        return LEASE_NO_SESSION;
    }
    ret_result->was_ending = session->ending;
    session->ending = true;
    record_changed(l, &session->record);
    if (l->group != NULL) {
        binding_on_session_ending(l, session);
    }
    return LEASE_OK;
}

enum lease_rc machine_stretch(struct lease_state *l, const struct lease_at *at,
                              const struct lease_command *c, struct session *session,
                              struct lease_result *ret_result)
{
    (void)at;
    (void)session;
    (void)ret_result;
    if (c->stretch_ms > LEASE_SESSION_MS_MAX) {
        return LEASE_LIMIT;
    }
    l->counters.stretch_ms = c->stretch_ms;
    l->counters_changed = true;
    return LEASE_OK;
}

enum lease_rc machine_configure(struct lease_state *l, const struct lease_at *at,
                                const struct lease_command *c, struct session *session,
                                struct lease_result *ret_result)
{
    (void)at;
    (void)session;
    (void)ret_result;
    l->counters.history_bytes = c->history_bytes;
    l->counters_changed = true;
    history_shrink(l);
    return LEASE_OK;
}

/* ----------------------------------------------------------------- effects */

/* Any node that the session has open, holds or waits for may be abandoned. */
static bool effects_add_end_of_session(const struct effects_context *f, uint64_t id)
{
    if (!f->caller->is_settled(f->caller->context, id, /* whole= */ true)) {
        return false;
    }
    const struct session *session = session_find(f->l, id);
    if (session == NULL) {
        return true;
    }
    for (struct tree_link *link = tree_first(&session->openers); link != NULL;
         link = tree_next(link)) {
        effects_add_abandonment(f, opener_by_handle(link)->node);
    }
    for (struct tree_link *link = tree_first(&session->claims); link != NULL;
         link = tree_next(link)) {
        effects_add_abandonment(f, claim_by_handle(link)->node);
    }
    return true;
}

bool effects_session_close(const struct effects_context *f, const struct lease_command *c)
{
    return effects_add_end_of_session(f, c->session);
}

bool effects_session_expire(const struct effects_context *f, const struct lease_command *c)
{
    return effects_add_end_of_session(f, c->target.session);
}
