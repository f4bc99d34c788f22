/* SPDX-License-Identifier: Apache-2.0
 *
 * apply.c -- see apply.h.
 */
#include "lockd/core/apply.h"

#include "lockd/core/access/credentials.h"
#include "lockd/core/access/first_admin.h"
#include "lockd/core/cache/caches.h"
#include "lockd/core/commands/commands.h"
#include "lockd/core/extensions.h"
#include "lockd/core/replica/snapshots.h"
#include "lockd/core/replica/tables.h"
#include "lockd/core/reports/overview.h"
#include "lockd/core/requests/explain.h"
#include "lockd/core/sessions/locks.h"
#include "lockd/core/sessions/ownership.h"
#include "lockd/core/sessions/sessions.h"
#include "lockd/core/sessions/waiting.h"

#include "paxos/base/pure.h"

struct applying {
    struct service *s;
    bool ours; /* This replica has proposed the entry, so its clients wait for the outcomes. */
};

/* The reply to an acquire borrows its path from the entry.  Paxos owns that until
 * service_advance(). */
static void answer_command(struct service *s, const struct pending *asker,
                           const struct lease_at *at, const struct lease_command *command,
                           const struct lease_result *result)
{
    if (result->rc == LEASE_WAITING || result->unfinished) {
        locks_wait(s, asker, at, command);
        return;
    }
    if (result->rc == LEASE_NO_SESSION && waiting_defer(s, asker, command->session)) {
        return;
    }
    struct service_reply *reply = commands_answer(s, asker, at, result);
    if (command->type == LEASE_CMD_ACQUIRE) {
        reply->path = command->path;
        reply->mode = command->mode;
        reply->session = command->session;
    }
    explain_outcome(s, command, result, reply);
    extensions_complete_reply(s, command, result, reply);
    if (command->type == LEASE_CMD_SESSION_OPEN && command->cache && result->rc == LEASE_OK) {
        reply->cache_ms = cache_opened(s, asker->client, result->session, result->lease_ms);
    }
}

static void on_applied(void *context, const struct lease_at *at,
                       const struct lease_command *command, const struct lease_result *result)
{
    const struct applying *applying = context;
    struct service *s = applying->s;
    extensions_refresh(s, command);
    if (applying->ours) {
        const struct pending asker = commands_take(s);
        if (!extensions_take_outcome(s, &asker, command, result) && asker.op != 0) {
            answer_command(s, &asker, at, command, result);
        }
    }
    credentials_applied(s, command, result);
    if (s->keeper != NULL) {
        locks_count_delays(s, command, result);
    }
    if (s->epoch != 0) {
        sessions_applied(s, at, command, result);
        locks_settled(s, at);
        ownership_applied(s, command, result);
        extensions_applied(s, at, command, result);
    }
}

bool entry_apply(struct service *s, const struct paxos_entry *entry)
{
    const struct paxos_value *value = &entry->value;
    assert(entry->slot == lease_position(s->state).slot + 1);

    const bool in_force = lease_in_force(s->state, value->epoch);
    struct applying applying = {.s = s, .ours = in_force && commands_are_ours(s, entry)};
    const struct lease_entry applied = {
        .slot = entry->slot,
        .epoch = value->epoch,
        .wall_ms = value->wall_ms,
        .self_made = paxos_is_masters_own(value->kind),
        .commands = value->data,
    };
    extensions_before_entry(s);
    if (!lease_apply_entry(s->state, &applied, on_applied, &applying)) {
        return false;
    }
    commands_end_delay(s); /* A queued acquire may no longer have to wait for its lock. */
    if (s->awaits_lists) {
        first_admin_refresh(s);
    }
    tail_grew(s, entry->slot, value->data.size);
    overview_applied(s, value, s->paxos == NULL ? 0 : s->wall_ms);
    if (value->kind == PAXOS_CHECK) {
        s->check_slot = entry->slot;
        s->check_digest = lease_digest(s->state);
    }
    commands_settle(s, entry->slot);
    if (s->epoch != 0) {
        caches_applied(s, entry->slot);
    }
    tables_applied(s, value);
    if (s->config.observe != NULL) {
        s->config.observe(s->config.observe_context, entry, in_force, lease_digest(s->state));
    }
    return true;
}
