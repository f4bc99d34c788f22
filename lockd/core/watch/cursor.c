/* SPDX-License-Identifier: Apache-2.0
 *
 * cursor.c -- reads changes from the history, over many turns.
 *
 * One revision may have more changes than a turn can report, such as the end of a session with
 * all its files and locks.  So a position also counts the changes within its revision.
 */
#include "lockd/core/watch/watch.h"

#include "lockd/core/base/core.h"

#include "paxos/base/pure.h"

bool cursor_is_trimmed(const struct service *s, const struct cursor *cursor)
{
    return position_complete(cursor->position) < s->watches->floor;
}

bool cursor_peek(struct service *s, struct cursor *cursor, struct change *ret_change)
{
    struct watches *all = s->watches;
    struct position *position = &cursor->position;
    if (position_complete(*position) >= all->revision) {
        return false;
    }
    if (cursor->place_revision <= all->floor) {
        assert(position->index == WHOLE_REVISION);
        cursor->place = lease_history_seek(s->state, position->revision);
        all->steps += STEPS_SEEK;
    }
    struct lease_history_place place = cursor->place;
    if (!lease_history_next(s->state, &place, &ret_change->event)) {
        *position = cursor_after(all->revision).position;
        return false;
    }
    all->steps++;
    const uint64_t revision = ret_change->event.revision;
    assert(revision > position_complete(*position));
    uint32_t index = 1;
    if (revision == position->revision) {
        index += position->index;
    } else {
        *position = cursor_after(revision - 1).position;
    }
    ret_change->after = (struct cursor){.position = {.revision = revision, .index = index},
                                        .place = place,
                                        .place_revision = revision};
    ret_change->sent = ret_change->bare = 0;
    ret_change->old_fetched = ret_change->has_guards = false;
    change_match(s, ret_change);
    return true;
}
