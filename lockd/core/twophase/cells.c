/* SPDX-License-Identifier: Apache-2.0
 *
 * cells.c -- a master's view of the other cells of its group: which of them answer, and which
 * one serves a name.  Also queues the two-phase commit messages for them.
 *
 * A coordinator starts a transaction only with cells that have answered this master.  Otherwise
 * every attempt that involves a cell that is down would reserve names in all the other cells
 * until it timed out.
 */
#include "lockd/core/twophase/internal.h"

#include "paxos/base/pure.h"

enum {
    /* The shortest interval between two PINGs to the same cell. */
    PING_MS = 50,
    /* The delay before a client retries a transaction that was refused only because a participant
     * hasn't yet answered this master's first PING. */
    FIRST_RETRY_MS = 5,
    /* The most bytes that cells_explain() writes in addition to the cell's name and the reason for
     * the failure. */
    DETAIL_TEXT_MAX = 128,
};

/* ----------------------------------------------------------------- messages */

static const struct group_cell *cell_in_map(const struct service *s, uint64_t id)
{
    const struct group_map *map = lease_group_map(s->state);
    return map == NULL ? NULL : group_cell_by_id(map, id);
}

bool cells_has(const struct service *s, uint64_t cell)
{
    return cell_in_map(s, cell) != NULL;
}

void cells_send_encoded(struct service *s, uint64_t cell, struct bytes message)
{
    struct twophase *all = s->twophase;
    if (cell == s->cell_id || !cells_has(s, cell) || s->group_given_up) {
        return;
    }
    all->relays = table_grow(s, all->relays, all->relays_count, &all->relays_capacity,
                             (size_t)all->relays_count + 1, sizeof *all->relays);
    all->relays[all->relays_count++] = (struct service_relay){.cell = cell, .message = message};
}

void cells_send(struct service *s, struct twophase_message message)
{
    message.from = s->cell_id;
    cells_send_encoded(s, message.to, twophase_encode_kept(s, &message));
}

/* ------------------------------------------------------------------ answers */

/* Returns what this master knows about whether another cell answers, or NULL if the group's map
 * doesn't have that cell. */
static struct other_cell *other_cell(struct service *s, uint64_t id)
{
    const struct group_cell *known = cell_in_map(s, id);
    if (known == NULL) {
        return NULL;
    }
    struct other_cell *cell = &s->twophase->cells[known - lease_group_map(s->state)->cells];
    if (cell->id != id) {
        *cell = (struct other_cell){.id = id};
    }
    return cell;
}

bool cells_try(struct service *s, uint64_t cell)
{
    struct other_cell *other = other_cell(s, cell);
    if (other != NULL && !other->answers && s->now_ms >= other->ping_ms) {
        other->ping_ms = s->now_ms + PING_MS;
        other->pings++;
        cells_send(s, (struct twophase_message){.step = TWOPHASE_PING, .to = cell});
    }
    return other != NULL && other->answers;
}

void cells_answered(struct service *s, uint64_t cell)
{
    struct other_cell *other = other_cell(s, cell);
    if (other != NULL && !other->answers) {
        *other = (struct other_cell){.id = cell, .answers = true};
    }
}

void cells_failed(struct service *s, uint64_t cell, bool refuses, const char *why)
{
    struct other_cell *other = other_cell(s, cell);
    if (other == NULL) {
        return;
    }
    const size_t size = strlen(why) < sizeof other->why ? strlen(why) : sizeof other->why - 1;
    other->answers = false;
    other->refuses = refuses;
    other->failed_ms = s->now_ms;
    memcpy(other->why, why, size);
    other->why[size] = '\0';
    /* Drop the cached redirects that point to the failed cell, because the directories may have
     * migrated elsewhere since. */
    for (uint32_t i = 0; i < TWOPHASE_HINTS; i++) {
        struct name_hint *hint = &s->twophase->hints[i];
        hint->cell = hint->cell == cell ? 0 : hint->cell;
    }
}

static void write_text(struct writer *w, const char *text)
{
    write_raw(w, text, strlen(text));
}

void cells_explain(struct service *s, uint64_t cell, struct service_reply *reply)
{
    const struct other_cell *other = other_cell(s, cell);
    if (other == NULL) {
        return;
    }
    /* Report a permanent error only if the other cell rejected this master's messages recently.
     * The cause of an older rejection may have been repaired, which the answer to the next PING
     * will show. */
    const bool refuses = other->refuses && s->now_ms - other->failed_ms < TWOPHASE_VOTE_MS;
    const size_t size = TWOPHASE_WHY_MAX + GROUP_NAME_MAX + DETAIL_TEXT_MAX;
    struct writer w = writer_over(keep_bytes(s, size), size);
    const struct bytes name = cell_in_map(s, cell)->name;
    write_text(&w, "the transaction needs the cell ");
    write_raw(&w, name.data, name.size);
    write_text(&w, ", and was not executed: ");
    write_text(&w, other->why[0] != '\0' ? other->why : "it hasn't answered yet");
    write_u8(&w, '\0');
    assert(!w.failed);
    reply->detail = (const char *)w.data;
    if (refuses) {
        reply->outcome = SERVICE_NOT_POSSIBLE;
        reply->rc = LEASE_OK;
        reply->directions = NULL;
        reply->retry_ms = 0;
    } else if (other->answers || (other->why[0] == '\0' && other->pings <= 1)) {
        reply->retry_ms = FIRST_RETRY_MS;
    }
}

/* -------------------------------------------------------------------- names */

/* Sends a migration's ticket to the destination cell.  The ticket proves that the source cell has
 * handed the directory over.  The destination then starts serving the directory, even if the
 * program that drove the migration has died. */
static void pass_ticket(struct service *s, uint64_t cell, struct group_ticket ticket)
{
    if (ticket.number != 0 && cell == s->cell_id) {
        participant_take(s, ticket);
    } else if (ticket.number != 0) {
        cells_send(
            s, (struct twophase_message){.step = TWOPHASE_TAKE, .to = cell, .ticket = ticket});
    }
}

/* Returns the cached redirect for the top-level name with this hash or, if there is none, the
 * oldest entry in the hash's bucket.  Buckets have several entries because a transaction needs the
 * redirects for all its names at once, so two names must not evict each other. */
static struct name_hint *hint_for(struct service *s, uint64_t hash)
{
    struct name_hint *bucket =
        &s->twophase->hints[hash % (TWOPHASE_HINTS / TWOPHASE_HINT_WAYS) * TWOPHASE_HINT_WAYS];
    struct name_hint *oldest = bucket;
    for (uint32_t i = 0; i < TWOPHASE_HINT_WAYS; i++) {
        if (bucket[i].name_hash == hash) {
            return &bucket[i];
        }
        oldest = bucket[i].set_ms < oldest->set_ms ? &bucket[i] : oldest;
    }
    return oldest;
}

uint64_t cells_locate(struct service *s, struct bytes top)
{
    const struct lease_placement placement = lease_group_placement(s->state, top);
    if (placement.rc != LEASE_MOVED) {
        return s->cell_id;
    }
    pass_ticket(s, placement.cell, placement.ticket);
    const uint64_t hash = group_hash(top);
    const struct name_hint *hint = hint_for(s, hash);
    return hint->name_hash == hash && hint->cell != s->cell_id && cells_has(s, hint->cell)
               ? hint->cell
               : placement.cell;
}

void cells_follow(struct service *s, const struct twophase_vote *vote)
{
    const uint64_t hash = group_hash(vote->top);
    *hint_for(s, hash) =
        (struct name_hint){.name_hash = hash, .cell = vote->cell, .set_ms = s->now_ms};
    pass_ticket(s, vote->cell, vote->ticket);
}
