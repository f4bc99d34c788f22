/* SPDX-License-Identifier: Apache-2.0
 *
 * cell_rows.c -- see cell_rows.h.
 */
#include "tools/lockctl/client/cell_rows.h"

#include <inttypes.h>
#include <stdio.h>

#define IN_CONTACT "the master is in contact with it"

struct bytes cell_row_role(const struct cell_row *row)
{
    const struct wire_status *status = row->status;
    const bool learner = row->member != NULL && row->member->learner;
    if (health_is_orphan(status)) {
        return text_of("orphaned");
    }
    if (!status->stateless && !learner) {
        return status->role;
    }
    return text_of(status->receiving > 0       ? "receiving"
                   : status->stateless         ? "stateless"
                   : row->member->read_replica ? "reader"
                                               : "learner");
}

static void list_endpoint(const struct cell_status *s, const struct cell *cell, size_t i,
                          struct cell_row *row)
{
    const struct view *view = &s->views[i];
    const char *endpoint = cell_endpoint(cell, i);
    *row = (struct cell_row){.replica = 0};
    snprintf(row->endpoint, sizeof row->endpoint, "%s", endpoint);
    if (!view->answered) {
        row->member = cell_status_member_at(s->master, endpoint);
        row->replica = row->member == NULL ? 0 : row->member->id;
        snprintf(row->trouble, sizeof row->trouble, "%s%.400s",
                 cell_status_is_in_contact(s->master, row->member) ? IN_CONTACT "; from here: "
                                                                   : "",
                 view->trouble);
    } else if (cell_status_is_foreign(s->master, view->status)) {
        snprintf(row->trouble, sizeof row->trouble, "belongs to another cell, %.*s",
                 width(view->status->cell), view->status->cell.chars);
    } else {
        row->status = view->status;
        row->replica = view->status->replica;
        row->member = cell_status_member(s->master, row->replica);
        if (view->status->via != 0) { /* The endpoint isn't this replica's. */
            snprintf(row->endpoint, sizeof row->endpoint, "via replica %" PRIu64,
                     view->status->via);
        }
    }
}

static bool has_row(const struct cell_row *rows, size_t count, const struct wire_member *member)
{
    for (size_t i = 0; i < count; i++) {
        if (rows[i].member == member) {
            return true;
        }
    }
    return false;
}

/* A member for which lockctl knows no endpoint. */
static void list_unreachable(const struct wire_status *master, const struct wire_member *member,
                             struct cell_row *row)
{
    const struct bytes address = member->client.size > 0 ? member->client : member->peer;
    *row = (struct cell_row){.replica = member->id, .member = member};
    snprintf(row->endpoint, sizeof row->endpoint, "%.*s", width(address), address.chars);
    snprintf(row->trouble, sizeof row->trouble, "%s",
             health_is_withheld(master)                  ? "the master withholds its state"
             : cell_status_is_in_contact(master, member) ? IN_CONTACT
                                                         : "the master has no contact with it");
}

size_t cell_rows_list(const struct cell_status *s, const struct cell *cell,
                      struct cell_row ret_rows[CELL_ROWS_MAX])
{
    size_t count = 0;
    for (size_t i = 0; i < s->count; i++) {
        const struct view *view = &s->views[i];
        if (!view->redundant &&
            (!view->duplicate || cell_status_is_foreign(s->master, view->status))) {
            list_endpoint(s, cell, i, &ret_rows[count]);
            count++;
        }
    }
    const size_t listed = count;
    for (uint32_t i = 0; s->master != NULL && i < s->master->members_count; i++) {
        const struct wire_member *member = &s->master->members[i];
        if (count < CELL_ROWS_MAX && !has_row(ret_rows, listed, member)) {
            list_unreachable(s->master, member, &ret_rows[count]);
            count++;
        }
    }
    return count;
}
