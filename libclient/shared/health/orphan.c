/* SPDX-License-Identifier: Apache-2.0
 *
 * orphan.c -- the verdict and findings for a replica that a recovery has left behind.
 *
 * `lockd recover` on an orphan would make a second cell beside the recovered one.  But an orphan
 * can't prove that another cell serves, so the advice to delete its store has that condition.
 */
#include "libclient/shared/health/internal.h"

#include <inttypes.h>

/* Returns a member without addresses if the list lacks the id. */
static struct wire_member member_of(const struct wire_status *status, uint64_t id)
{
    for (uint32_t i = 0; i < status->members_count; i++) {
        if (status->members[i].id == id) {
            return status->members[i];
        }
    }
    return (struct wire_member){.id = id, .peer = {.chars = "?", .size = 1}};
}

void health_add_orphan(struct health *h, const struct wire_status *orphan)
{
    static const char rejoin[] = "run lockd init --join there, and: ";
    const struct bytes own = member_of(orphan, orphan->replica).peer;
    const struct bytes other = member_of(orphan, orphan->orphaned_by).peer;
    health_add(h, orphan->replica,
               "at %.*s is orphaned, and has only old data: it has no master, and the replica at "
               "%.*s %s; the cell was probably recovered or restored without it, or has removed it",
               health_width(own), own.chars, health_width(other), other.chars,
               health_is(orphan->orphaned, "other_cell") ? "has a different cell id"
                                                         : "doesn't accept it as a member");
    health_add(h, /* replica= */ 0,
               "if the cell serves without the orphan at %.*s, stop the orphan and delete its "
               "data_dir; to use its host again: lockctl setup --add HOST, with --remove HOST if "
               "cell.json still lists it; or with a configuration of your own, set \"replica\" to "
               "an unused id NEW, %slockctl member add NEW %.*s",
               health_width(own), own.chars, rejoin, health_width(own), own.chars);
    health_note_command(h, rejoin);
}

void health_begin_orphan(struct health *h, enum health_verdict verdict,
                         const struct wire_status *orphan)
{
    health_begin(h, verdict,
                 "replica %" PRIu64 " is orphaned; check with the cell's current endpoints whether "
                 "the cell serves; if not, keep this replica's store, and look in its log for a "
                 "wrong address or certificate",
                 orphan->replica);
}

/* Whether a replica shows that the cell has continued without the orphan. */
static bool is_successor(const struct wire_status *status, const struct wire_status *orphan)
{
    return !health_is_orphan(status) && !wire_is_forming(status) &&
           (status->serving || !health_same_text(status->cell_id, orphan->cell_id) ||
            status->members_number > orphan->members_number);
}

bool health_judge_orphans(struct health *h, const struct wire_status *master,
                          const struct health_answer *answers, size_t count)
{
    const struct wire_status *orphan = NULL;
    for (size_t i = 0; i < count && orphan == NULL; i++) {
        orphan = health_is_orphan(answers[i].status) ? answers[i].status : NULL;
    }
    if (orphan == NULL || (master != NULL && health_same_text(master->cell_id, orphan->cell_id))) {
        return false;
    }
    for (size_t i = 0; i < count; i++) {
        const struct wire_status *status = answers[i].status;
        if (status != NULL && !answers[i].learned && is_successor(status, orphan)) {
            return false;
        }
    }
    health_begin_orphan(h, HEALTH_DOWN, orphan);
    for (size_t i = 0; i < count; i++) {
        const struct health_answer *answer = &answers[i];
        if (answer->status == NULL) {
            health_add(h, 0, "%s: %s", answer->endpoint, answer->trouble);
        } else if (answer->status == master) {
            health_add(h, 0,
                       "%s is the master of a cell that is also named %.*s, but has the id %.*s",
                       answer->endpoint, health_width(master->cell), master->cell.chars,
                       health_width(master->cell_id), master->cell_id.chars);
        } else if (health_is_orphan(answer->status) && !answer->duplicate) {
            health_add_orphan(h, answer->status);
        }
    }
    return true;
}
