/* SPDX-License-Identifier: Apache-2.0
 *
 * acls.c -- schedules the passes that compare this cell's ACLs with the root cell's, and carries
 * their requests.
 *
 * After a start, the master holds its clients back until a pass has succeeded, so that a right that
 * was revoked in the meantime can't be used.  It doesn't wait for a root cell that refuses.
 */
#include "lockd/steward/internal.h"

#include "lockd/steward/acl_sync.h"

enum { RETRY_MS = 200 }; /* The interval between passes until the first one has succeeded. */

/* Returns the cell whose ACLs this cell copies, or NULL if it copies none. */
static const struct group_cell *root_cell(const struct steward *s)
{
    const struct group_map *map = lease_group_map(service_state(s->service));
    const bool copies = map != NULL && s->level >= PAXOS_LEVEL_ACL_COPIES &&
                        group_cell_by_id(map, s->cell) != NULL && map->cells[0].id != s->cell;
    return copies ? &map->cells[0] : NULL;
}

static void on_report(struct steward *s, struct call *call, struct bytes content)
{
    (void)call;
    struct group_report report;
    acl_sync_receive(s->term.acls, group_report_decode(content, &report) ? &report : NULL);
}

static void end_pass(struct steward *s, bool equal)
{
    struct term *t = &s->term;
    const bool refused = t->acls_call.refused;
    t->acls_were_equal = t->acls_were_equal || equal;
    t->acls_in_pass = t->acls_call.refused = false;
    t->acls_at_ms = refused              ? s->now_ms + STEWARD_REFUSED_MS
                    : t->acls_were_equal ? s->tick_ms
                                         : s->now_ms + RETRY_MS;
    if (equal || refused) {
        service_set_acls_in_doubt(s->service, s->now_ms, false);
    }
}

void acls_run(struct steward *s)
{
    struct term *t = &s->term;
    if (s->now_ms < acls_wake_ms(s)) {
        return;
    }
    const struct lease_state *state = service_state(s->service);
    const struct group_cell *root = root_cell(s);
    t->acls = t->acls == NULL && root != NULL ? acl_sync_create() : t->acls;
    if (root == NULL || t->acls == NULL) {
        end_pass(s, /* equal= */ true);
        return;
    }
    if (!t->acls_in_pass) {
        t->acls_in_pass = true;
        acl_sync_begin(t->acls, state, s->now_ms);
        service_set_acls_in_doubt(s->service, s->now_ms, true);
    }
    struct group_order order;
    const enum acl_sync_step step = acl_sync_next(t->acls, state, &order);
    if (step == ACL_SYNC_ASK_ROOT || step == ACL_SYNC_ASK_OWN) {
        const struct group_cell own = {.id = s->cell};
        const struct group_cell *to = step == ACL_SYNC_ASK_ROOT ? root : &own;
        order.cell = to->id;
        steward_call(s, &t->acls_call, to, &order, on_report);
    } else {
        end_pass(s, step == ACL_SYNC_EQUAL);
    }
}

uint64_t acls_wake_ms(const struct steward *s)
{
    return s->term.acls_call.number == 0 ? s->term.acls_at_ms : UINT64_MAX;
}
