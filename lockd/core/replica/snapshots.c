/* SPDX-License-Identifier: Apache-2.0
 *
 * snapshots.c -- snapshot pieces for peers and backups, and trimming of the log.
 *
 * The tables on disk hold the state after one slot.  So the thread that owns the store reads a
 * snapshot from them, piece by piece.  Paxos requests pieces for peers.  A client may request a
 * backup from any replica.  If it can't load the cell's level, it receives a wrapper.
 *
 * When a peer has received a snapshot, the log after it must still exist here.  Otherwise the
 * peer would need another snapshot, again and again.  That is still better than a full disk here.
 * Some log is also retained for members that were down for a while.  Its size is limited, because
 * some members never come back.
 */
#include "lockd/core/replica/snapshots.h"

#include "lease/loader/wrapper.h"
#include "lockd/core/access/operators.h"
#include "lockd/core/base/core.h"
#include "lockd/core/base/exceeded.h"
#include "lockd/core/base/hooks.h"
#include "lockd/core/replica/tables.h"
#include "lockd/core/replica/wrapped.h"

#include "paxos/base/min_max.h"
#include "paxos/base/pure.h"

enum {
    TAIL_MARKS = 16,      /* Parts into which the retained log is divided. */
    TAIL_MARKS_LOW = 2,   /* Parts that are retained with less free space than... */
    TAIL_FREE_MIB = 44,   /* ...this.  A member that needs a snapshot may lack the room for it. */
    TAIL_HOLD_MS = 60000, /* How long the log after a snapshot is retained once a piece was
                           * read for a peer. */
    HOLD_FREE_MIB = 128,  /* That log must leave this much disk space, because it is trimmed
                           * only at a checkpoint. */
    NO_ROOM_MS = 10000,   /* Pause after a dropped snapshot.  Paxos gives that one up meanwhile. */
    BACKUPS_MAX = 4,      /* Snapshot pieces read for backups at a time. */
    LOG_ROW_BYTES = 100,  /* Size of a log row without its data. */
    PARTS_MAX = BACKUPS_MAX + 2 * PAXOS_MEMBERS_MAX, /* Pieces requested in one turn. */
};

/* A piece of a snapshot for a client. */
struct backup {
    bool busy;       /* The piece is being read from disk. */
    bool lent;       /* A reply of this turn borrows the piece. */
    uint64_t client; /* 0: the client has disconnected. */
    uint64_t tag;
    struct paxos_cursor at; /* As requested. */
    uint8_t max_level;      /* As requested. */
    bool identified;        /* As in the request, like the principal. */
    uint8_t principal_size;
    uint8_t principal[LEASE_PRINCIPAL_MAX];
    struct paxos_part part;
    uint8_t *bytes;
    size_t capacity;
};

/* Finds the slot above which the log has its maximum size.  The marks are slots, and between
 * two of them the log grew by the same number of bytes. */
struct log_tail {
    paxos_slot marks[TAIL_MARKS]; /* Ring; the oldest is at `next`. */
    uint32_t next;
    uint64_t bytes;       /* Size of the log since the newest mark. */
    paxos_slot hold_from; /* Entries above this slot are retained until `hold_until_ms`. */
    uint64_t hold_until_ms;
    uint64_t hold_from_until_ms; /* A later snapshot may move `hold_from` from then on. */
};

struct snapshots {
    struct log_tail tail;
    struct backup backups[BACKUPS_MAX];
    bool old_builds;                      /* See service_set_old_builds(). */
    struct service_part parts[PARTS_MAX]; /* To be read after this turn. */
    uint32_t parts_count;
    uint64_t accepted_from_ms; /* See service_snapshot_dropped(). */
};

/* -------------------------------------------------------------------- the log */

void tail_grew(struct service *s, paxos_slot slot, size_t bytes)
{
    struct log_tail *tail = &s->snapshots->tail;
    tail->bytes += bytes + LOG_ROW_BYTES;
    if (s->config.log_bytes > 0 && tail->bytes >= s->config.log_bytes / TAIL_MARKS) {
        tail->bytes = 0;
        tail->marks[tail->next] = slot;
        tail->next = (tail->next + 1) % TAIL_MARKS;
    }
}

static bool holds_log(const struct service *s)
{
    const bool has_room = (s->shortages & PAXOS_DISK_LOW) == 0 &&
                          (s->free_disk == 0 || s->free_disk >> 20 >= HOLD_FREE_MIB);
    return has_room && s->now_ms < s->snapshots->tail.hold_until_ms;
}

/* The log is trimmed up to what all members have on disk, or up to what exceeds the size limit.
 * That limit is as large as the disk's reserve, so it shrinks before that is used up. */
paxos_slot tail_trim(const struct service *s, paxos_slot durable_everywhere)
{
    const struct log_tail *tail = &s->snapshots->tail;
    const bool is_tight =
        (s->shortages & PAXOS_DISK_LOW) != 0 && s->free_disk >> 20 < TAIL_FREE_MIB;
    const uint32_t kept = is_tight ? TAIL_MARKS_LOW : TAIL_MARKS;
    /* 0: the log is still short. */
    const paxos_slot exceeding = tail->marks[(tail->next + TAIL_MARKS - kept) % TAIL_MARKS];
    paxos_slot trim = durable_everywhere > exceeding ? durable_everywhere : exceeding;
    /* A member that lags by only a few slots must find them here, or it could not vote in an
     * election. */
    const paxos_slot applied = lease_position(s->state).slot;
    const paxos_slot spared = applied > PAXOS_WINDOW ? applied - PAXOS_WINDOW : 0;
    trim = trim < spared ? trim : spared;
    return holds_log(s) ? min_of(trim, max_of(tail->hold_from, durable_everywhere)) : trim;
}

/* A replica that fetches one snapshot after another must not hold the first one's log forever. */
static void hold_log(struct service *s, paxos_slot from)
{
    struct log_tail *tail = &s->snapshots->tail;
    if (s->now_ms >= tail->hold_from_until_ms || from <= tail->hold_from) {
        tail->hold_from = from;
        tail->hold_from_until_ms = s->now_ms + TAIL_HOLD_MS;
    }
    tail->hold_until_ms = s->now_ms + TAIL_HOLD_MS;
}

/* ------------------------------------------------------------------ from peers */

void service_snapshot_dropped(struct service *s, uint64_t now_ms)
{
    s->snapshots->accepted_from_ms = now_ms + NO_ROOM_MS;
}

bool snapshots_accepted(const struct service *s)
{
    return s->now_ms >= s->snapshots->accepted_from_ms;
}

/* ------------------------------------------------------------------- for peers */

static void request_part(struct service *s, const struct paxos_part_wanted *wanted,
                         uint64_t tag)
{
    assert(s->snapshots->parts_count < PARTS_MAX);
    s->snapshots->parts[s->snapshots->parts_count++] =
        (struct service_part){.wanted = *wanted, .tag = tag};
}

void pieces_for_peers(struct service *s, const struct paxos_ready *ready)
{
    for (uint32_t i = 0; i < ready->parts_count; i++) {
        if (ready->parts[i].at.size == 0) {
            /* A new snapshot.  The tables may still lack what the peer needs, for example the
             * entry that made it a member. */
            tables_hurry(s);
        }
        request_part(s, &ready->parts[i], 0);
    }
}

/* ------------------------------------------------------------------ for backups */

static struct backup *unused_backup(struct service *s)
{
    for (uint32_t i = 0; i < BACKUPS_MAX; i++) {
        if (!s->snapshots->backups[i].busy && !s->snapshots->backups[i].lent) {
            return &s->snapshots->backups[i];
        }
    }
    return NULL;
}

void backup_request(struct service *s, const struct wire_request *request)
{
    struct backup *backup = unused_backup(s);
    if (!operators_admit(s, request)) {
        return;
    }
    /* A replica that joins has no access lists yet, so any client gets this far. */
    if (s->stateless || s->closing || lease_position(s->state).slot == 0) {
        reply_to(s, request, SERVICE_NO_STATE);
        return;
    }
    if (request->stored_age_ms != 0) {
        reply_to(s, request, SERVICE_DONE)->backup_age_ms = request->stored_age_ms;
        return;
    }
    if (backup == NULL || s->snapshots->parts_count + PAXOS_MEMBERS_MAX >= PARTS_MAX) {
        exceeded_set(s, reply_to(s, request, SERVICE_OVERLOADED), SERVICE_LIMIT_METHOD_QUEUE,
                     BACKUPS_MAX);
        return;
    }
    backup->busy = true;
    backup->client = request->caller.client;
    backup->tag = request->caller.tag;
    backup->at = request->part_at;
    backup->max_level = request->max_level;
    backup->identified = request->caller.identified;
    struct writer principal = writer_over(backup->principal, sizeof backup->principal);
    write_raw(&principal, request->caller.principal.data, request->caller.principal.size);
    backup->principal_size = (uint8_t)principal.size;
    struct wrapped_cursor place = {.source = request->part_at};
    (void)wrapped_cursor_decode(&request->part_at, &place);
    /* A snapshot that is still open for an earlier reader may lack acknowledged writes. */
    const struct paxos_part_wanted wanted = {.slot = request->part_slot,
                                             .at_least = tables_slot(s),
                                             .at = place.source,
                                             .bytes = PAXOS_PART_BYTES};
    request_part(s, &wanted, (uint64_t)(backup - s->snapshots->backups) + 1);
}

void service_set_old_builds(struct service *s, bool any)
{
    s->snapshots->old_builds = any;
}

/* The highest level whose rows the snapshot may have.  A recovered cell has one member and
 * begins at the lowest level, but with the rows of the lost cell. */
static uint32_t level_of(const struct paxos_part *part)
{
    return part->members.count == 1 ? paxos_level : part->members.level;
}

/* Below PAXOS_LEVEL_TWOPHASE the level itself shows that a member can't restore a wrapper, and
 * above it that all can. */
static bool needs_wrapper(const struct service *s, const struct backup *backup, uint32_t level)
{
    return level > backup->max_level &&
           (level > PAXOS_LEVEL_TWOPHASE ||
            (level == PAXOS_LEVEL_TWOPHASE && !s->snapshots->old_builds));
}

/* Fills `backup->part`.  False: the snapshot has no piece at the requested position. */
static bool make_piece(struct service *s, struct backup *backup, const struct paxos_part *part,
                       bool *ret_wrapped)
{
    struct wrapped_cursor place = {.number = 0};
    backup->part = *part;
    backup->part.members.level = level_of(part);
    backup->part.at = backup->at;
    *ret_wrapped = backup->at.size == 0 ? needs_wrapper(s, backup, level_of(part))
                                        : wrapped_cursor_decode(&backup->at, &place);
    const size_t size = *ret_wrapped ? wrapper_bound(part->data.size) : part->data.size + 1;
    backup->bytes = table_grow(s, backup->bytes, 0, &backup->capacity, size, 1);
    struct writer room = writer_over(backup->bytes, size);
    if (*ret_wrapped) {
        return wrapped_slice(&place, &backup->part, room);
    }
    write_raw(&room, part->data.data, part->data.size);
    backup->part.data = bytes_of(backup->bytes, part->data.size);
    return true;
}

static void answer_backup(struct service *s, struct backup *backup,
                          const struct paxos_part *part)
{
    backup->busy = false;
    /* The piece may be of a later state than the one that has admitted the request. */
    const struct wire_request request = {
        .caller.client = backup->client,
        .caller.tag = backup->tag,
        .method = OP_CELL_BACKUP,
        .caller.principal = bytes_of(backup->principal, backup->principal_size),
        .caller.identified = backup->identified,
    };
    if (backup->client == 0 || !operators_admit(s, &request)) {
        return;
    }
    bool wrapped = false;
    if (part->slot == 0 || !make_piece(s, backup, part, &wrapped)) {
        reply_add(s, backup->client, backup->tag, OP_CELL_BACKUP, SERVICE_NO_STATE);
        return;
    }
    backup->lent = true;
    struct service_reply *reply =
        reply_add(s, backup->client, backup->tag, OP_CELL_BACKUP, SERVICE_DONE);
    reply->part = &backup->part;
    reply->wrapped = wrapped;
}

/* Replies borrow a piece until the turn is over, so its buffer is not reused before. */
void snapshots_recycle(struct service *s)
{
    s->snapshots->parts_count = 0;
    for (uint32_t i = 0; i < BACKUPS_MAX; i++) {
        s->snapshots->backups[i].lent = false;
    }
}

void backups_forget(struct service *s)
{
    for (uint32_t i = 0; i < BACKUPS_MAX; i++) {
        if (s->snapshots->backups[i].busy &&
            has_disconnected(s, s->snapshots->backups[i].client)) {
            s->snapshots->backups[i].client = 0;
        }
    }
}

const struct service_part *snapshots_wanted(const struct service *s, uint32_t *ret_count)
{
    *ret_count = s->snapshots->parts_count;
    return s->snapshots->parts;
}

void snapshots_init(struct service *s)
{
    s->snapshots = module_new(s, sizeof *s->snapshots);
}

void snapshots_free(struct service *s)
{
    for (uint32_t i = 0; i < BACKUPS_MAX; i++) {
        table_free(s, s->snapshots->backups[i].bytes, s->snapshots->backups[i].capacity, 1);
    }
    module_free(s, s->snapshots, sizeof *s->snapshots);
}

/* ------------------------------------------------------------------- both */

void service_part_read(struct service *s, uint64_t now_ms,
                       const struct paxos_part_wanted *wanted, uint64_t tag,
                       const struct paxos_part *part)
{
    if (tag != 0) {
        assert(tag <= BACKUPS_MAX);
        service_set_time(s, now_ms);
        answer_backup(s, &s->snapshots->backups[tag - 1], part);
        return;
    }
    service_step(s, &(struct paxos_event){.type = PAXOS_PART_READ,
                                          .now_ms = now_ms,
                                          .part_read = {.peer = wanted->peer, .part = part}});
    if (part->slot != 0) {
        hold_log(s, part->slot);
    }
}
